//! These tests let loom run two threads that share a pipe, in all different orders with up to three
//! preemptions.
//!
//! A lost wake-up causes a deadlock. For each property there is a fault that breaks it, and a test
//! which shows that loom finds the fault.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use loom::sync::Notify;
use loom::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use loom::thread;

use super::parsed::ParsedRequests;
use crate::data::HashedKey;
use handover::{Batch, Fault, WakeUps, pipe};

#[path = "handover.rs"]
#[allow(clippy::duplicate_mod, reason = "it is compiled with the mutex of loom here")]
mod handover;

mod sync {
    pub(super) use loom::sync::{Mutex, MutexGuard};

    use super::{Fault, SEEDED};

    pub(super) fn is_seeded(fault: Fault) -> bool {
        SEEDED.get() == Some(fault)
    }

    /// After a panic, loom does not continue the threads.
    pub(super) fn is_unwinding() -> bool {
        std::thread::panicking()
    }
}

thread_local! {
    /// The fault of this test. loom runs all threads of a model on one thread of the system.
    static SEEDED: Cell<Option<Fault>> = const { Cell::new(None) };
}

fn explore(model: fn()) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = Some(3);
    builder.check(model);
}

fn assert_found(fault: Fault, model: fn()) {
    SEEDED.set(Some(fault));
    assert!(catch_unwind(AssertUnwindSafe(|| explore(model))).is_err(), "{fault:?} is not found");
}

/// Wakes a thread of a model.
struct Bell(Notify);

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.0.notify();
    }
}

/// Runs one task on a thread. As in the server, the task continues only if the thread finds a
/// wake-up for it.
fn run<T>(wake_ups: &WakeUps, mut task: impl FnMut(&mut Context<'_>) -> Poll<T>) -> T {
    let bell = Arc::new(Bell(Notify::new()));
    let waker = Waker::from(Arc::clone(&bell));
    let (mut cx, mut woken) = (Context::from_waker(&waker), Vec::new());
    loop {
        if let Poll::Ready(result) = task(&mut cx) {
            return result;
        }
        while wake_ups.poll_take(&cx, &mut woken).is_pending() {
            bell.0.wait();
        }
        woken.clear();
    }
}

/// One thread writes into a pipe that is too small for all bytes. Another one reads to the end.
fn transfer() {
    const SENT: &[u8] = b"abcd";
    let (here, there) = (Arc::new(WakeUps::default()), Arc::new(WakeUps::default()));
    let (writer, reader) = pipe(3, &there, &here);
    let sender = thread::spawn(move || {
        let mut rest = SENT;
        // The first two bytes are written together, so that a part of them can be put back.
        let mut most = 2;
        while !rest.is_empty() {
            let room = run(&there, |cx| writer.poll_room(cx)).expect("the reader stays");
            let (now, later) = rest.split_at(room.min(most).min(rest.len()));
            writer.write(now);
            (rest, most) = (later, 1);
        }
    });
    let (mut got, mut batch) = (Vec::new(), Batch::default());
    while run(&here, |cx| reader.poll_take(cx, &mut batch)) {
        got.extend_from_slice(&batch.bytes);
        assert!(SENT.starts_with(&got), "{got:?}");
    }
    assert_eq!(got, SENT);
    sender.join().expect("it ends");
}

/// One thread writes requests of one byte each, which it has parsed.
fn parsing() {
    let (here, there) = (Arc::new(WakeUps::default()), Arc::new(WakeUps::default()));
    let (writer, reader) = pipe(2, &there, &here);
    let sender = thread::spawn(move || {
        let mut parsed = ParsedRequests::default();
        for position in 0..2 {
            run(&there, |cx| writer.poll_room(cx)).expect("the reader stays");
            parsed.add(position, 1, &[], HashedKey::default());
            writer.write_parsed(b"a", &mut parsed);
        }
    });
    let (mut position, mut batch) = (0, Batch::default());
    while run(&here, |cx| reader.poll_take(cx, &mut batch)) {
        for _ in 0..batch.bytes.len() {
            assert!(batch.parsed.skip_to(position), "request {position} is not with its byte");
            position += 1;
        }
    }
    assert_eq!(position, 2);
    sender.join().expect("it ends");
}

/// A writer waits until the reader is done with all bytes.
fn completion() {
    let (here, there) = (Arc::new(WakeUps::default()), Arc::new(WakeUps::default()));
    let (writer, reader) = pipe(1, &there, &here);
    let done = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&done);
    let sender = thread::spawn(move || {
        for _ in 0..2 {
            assert_eq!(run(&there, |cx| writer.poll_room(cx)), Some(1));
            writer.write(b"a");
        }
        run(&there, |cx| writer.poll_done(cx));
        assert_eq!(seen.load(Relaxed), 2);
    });
    let mut batch = Batch::default();
    while run(&here, |cx| reader.poll_take(cx, &mut batch)) {
        done.fetch_add(batch.bytes.len(), Relaxed);
    }
    sender.join().expect("it ends");
}

/// A reader goes away while the writer waits for room, or for the reader to be done.
fn departure() {
    let (here, there) = (Arc::new(WakeUps::default()), Arc::new(WakeUps::default()));
    let (writer, reader) = pipe(1, &there, &here);
    let sender = thread::spawn(move || {
        while run(&there, |cx| writer.poll_room(cx)).is_some() {
            writer.write(b"a");
            run(&there, |cx| writer.poll_done(cx));
        }
    });
    assert!(run(&here, |cx| reader.poll_take(cx, &mut Batch::default())));
    drop(reader);
    sender.join().expect("it ends");
}

#[test]
fn bytes_arrive_once_and_in_order() {
    explore(transfer);
}

#[test]
fn parsed_requests_arrive_with_their_bytes() {
    explore(parsing);
}

#[test]
#[ignore = "slow"]
fn a_writer_learns_that_all_is_done() {
    explore(completion);
}

#[test]
fn a_writer_learns_that_the_reader_is_gone() {
    explore(departure);
}

#[test]
fn lost_doubled_and_reordered_bytes_are_found() {
    for fault in [Fault::Loses, Fault::Doubles, Fault::Reorders] {
        assert_found(fault, transfer);
    }
}

#[test]
fn parsed_requests_without_their_bytes_are_found() {
    assert_found(Fault::Separates, parsing);
}

#[test]
fn lost_wake_ups_are_found() {
    for fault in [Fault::ReaderSleepsLate, Fault::WriterSleepsLate, Fault::ThreadSleepsLate] {
        assert_found(fault, transfer);
    }
}
