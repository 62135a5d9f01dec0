//! The connections whose tasks leave the next requests to the rounds (`rounds.rs`).
//!
//! A *parked* connection waits for nothing but requests. When its socket is ready, the runtime puts the
//! client into a queue, and does not wake its task.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use super::connection::Connection;
use crate::engine::Place;

thread_local! {
    /// Present while the rounds run. It belongs to the thread, because a waker may not hold an `Rc`. The
    /// runtime has one thread, so it calls wakers there.
    static PARKING: RefCell<Option<Parking>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Parking {
    /// The connections by their places.
    spots: Vec<Spot>,
    /// The clients whose sockets have become ready, each at most once.
    ready: VecDeque<Place>,
    /// The task of the rounds, while it waits.
    rounds: Option<Waker>,
}

#[derive(Default)]
struct Spot {
    connection: Weak<RefCell<Connection>>,
    is_queued: bool,
}

struct Enqueue(Place);

impl Wake for Enqueue {
    fn wake(self: Arc<Self>) {
        with(|parking| {
            if !std::mem::replace(&mut parking.spots[self.0.index()].is_queued, true) {
                parking.ready.push_back(self.0);
            }
            parking.rounds.take().into_iter().for_each(Waker::wake);
        });
    }
}

fn with<T>(action: impl FnOnce(&mut Parking) -> T) -> Option<T> {
    PARKING.with_borrow_mut(|parking| parking.as_mut().map(action))
}

/// Lets new connections park.
pub(super) fn open() {
    PARKING.set(Some(Parking::default()));
}

/// Leaves all connections to their tasks, for ever.
pub(super) fn close() {
    let spots = PARKING.take().into_iter().flat_map(|parking| parking.spots);
    for connection in spots.filter_map(|spot| spot.connection.upgrade()) {
        let mut connection = connection.borrow_mut();
        connection.enqueue = None;
        connection.unpark();
    }
}

/// Returns the waker that puts a connection into the queue, or `None` if there are no rounds.
pub(super) fn register(client: Place, connection: &Rc<RefCell<Connection>>) -> Option<Waker> {
    with(|parking| {
        parking.spots.resize_with(parking.spots.len().max(client.index() + 1), Spot::default);
        parking.spots[client.index()].connection = Rc::downgrade(connection);
        Arc::new(Enqueue(client)).into()
    })
}

/// Waits until the queue has a client.
pub(super) fn poll_ready(cx: &mut Context<'_>) -> Poll<()> {
    let waits = with(|parking| {
        parking.rounds = parking.ready.is_empty().then(|| cx.waker().clone());
        parking.ready.is_empty()
    });
    if waits == Some(false) { Poll::Ready(()) } else { Poll::Pending }
}

/// Moves up to `most` parked connections from the queue to `round`. Returns whether the queue has more.
pub(super) fn take_ready(round: &mut Vec<Rc<RefCell<Connection>>>, most: usize) -> bool {
    let has_more = with(|Parking { spots, ready, .. }| {
        for client in ready.drain(..most.min(ready.len())) {
            let spot = &mut spots[client.index()];
            spot.is_queued = false;
            round.extend(spot.connection.upgrade().filter(|connection| connection.borrow().is_parked));
        }
        !ready.is_empty()
    });
    has_more == Some(true)
}
