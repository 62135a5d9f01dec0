//! Serves the ready clients together (`io-uring`). A *round* reads from all of them with one system call,
//! runs their requests, and sends their replies with a second call.
//!
//! It handles only the usual case. A client that waits, has more to read or to send, or whose connection
//! ends goes back to its task. Both run requests with [`Connection::execute`], and both send only what the
//! outbox has released.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::time::Instant;

use tokio::io::Interest;
use tokio::task::{spawn_local, unconstrained, yield_now};

use super::connection::{Connection, after_woken_tasks};
use super::parking;
use super::turn::TURN;
use crate::config::key;
use crate::engine::{Close, Shared};
use crate::net::Ring;
use crate::resp::keys_ahead;

/// The most clients of a round.
const CLIENTS: usize = 64;
/// The buffer that the clients of a round share for reading, and the largest part of one client, in bytes.
const BUFFER: usize = 256 * 1024;
const LARGEST_PART: usize = 32 * 1024;

type Round = [Rc<RefCell<Connection>>];

/// Starts the rounds, if the directives ask for them and the system allows io_uring.
pub(crate) fn start_rounds(shared: &Shared) {
    let control = &mut shared.borrow_mut().control;
    if !control.config.yes(key::IO_URING) || control.config.int(key::IO_THREADS) > 1 {
        return;
    }
    match Ring::new(CLIENTS) {
        Ok(ring) => {
            control.has_ring = true;
            parking::open();
            // The task yields by itself. The runtime's budget would make ready sockets look idle.
            spawn_local(unconstrained(
                Rounds { shared: Rc::clone(shared), ring, buffer: vec![0; BUFFER] }.run(),
            ));
        }
        Err(e) => control.log.notice(&fallback(&e)),
    }
}

fn fallback(error: &io::Error) -> String {
    format!("io_uring is not available: {error}. Each client is served with its own system calls.")
}

struct Rounds {
    shared: Shared,
    ring: Ring,
    buffer: Vec<u8>,
}

impl Rounds {
    async fn run(mut self) {
        let mut round = Vec::with_capacity(CLIENTS);
        let line = loop {
            poll_fn(parking::poll_ready).await;
            let has_more = parking::take_ready(&mut round, CLIENTS);
            self.serve(&round).await;
            round.clear();
            if let Some(e) = self.ring.failure() {
                break fallback(e);
            }
            if has_more {
                yield_now().await;
            }
        };
        parking::close();
        let control = &mut self.shared.borrow_mut().control;
        control.has_ring = false;
        control.log.warning(&line);
    }

    /// While this yields, the task of a client may take its connection back, or end it. So each step looks
    /// only at connections that are still parked.
    async fn serve(&mut self, mut round: &Round) {
        self.read(round);
        while !round.is_empty() {
            let (count, has_woken_replicas) = execute(round);
            if has_woken_replicas {
                after_woken_tasks().await;
            }
            let (done, rest) = round.split_at(count);
            self.write(done);
            done.iter().for_each(|connection| connection.borrow_mut().end_round());
            round = rest;
            if !round.is_empty() {
                yield_now().await;
            }
        }
    }

    /// Reads requests into [`crate::engine::Session::ahead`]. If a script of an earlier client takes long,
    /// `busy.rs` finds them there.
    fn read(&mut self, round: &Round) {
        let engine = &mut *self.shared.borrow_mut();
        let (control, mut lens) = (&mut engine.control, [0; CLIENTS]);
        let part = (BUFFER / round.len().max(1)).min(LARGEST_PART);
        if let [only] = round {
            // For one socket the ordinary call is cheaper.
            lens[0] = only.borrow().stream.borrow_mut().read_now(&mut self.buffer[..part]).unwrap_or(0);
        } else {
            let sockets = round.iter().map(|connection| control.clients[connection.borrow().client].fd);
            self.ring.read(sockets.zip(self.buffer.chunks_mut(part)), &mut lens);
        }
        let arrived = self.buffer.chunks(part).zip(&lens[..round.len()]).map(|(part, len)| &part[..*len]);
        if round.len() > 1 {
            engine.data.dbs[0].prefetch_hashed(round.iter().zip(arrived.clone()).filter_map(
                |(it, bytes)| Some(it.borrow_mut().first_key.replace(keys_ahead(bytes).next()?)),
            ));
        }
        for (connection, bytes) in round.iter().zip(arrived).filter(|(_, bytes)| !bytes.is_empty()) {
            let connection = connection.borrow();
            control.clients[connection.client].ahead.extend_from_slice(bytes);
            control.stats.input_bytes += bytes.len() as u64;
            control.stats.reads += 1;
            if bytes.len() < part
                && let Some(socket) = connection.stream.borrow_mut().plain_socket()
            {
                // This tells the runtime that the socket is empty. Any other socket stays ready, so its
                // connection cannot park, and its task reads the rest, the end or the error.
                let _ = socket.try_io(Interest::READABLE, || Err::<(), _>(ErrorKind::WouldBlock.into()));
            }
        }
    }

    /// Sends the output that may be sent now, as far as the sockets take it.
    fn write(&mut self, round: &Round) {
        let mut engine = self.shared.borrow_mut();
        let mut server = engine.server();
        let (mut writers, mut lens) = (Vec::with_capacity(round.len()), [0; CLIENTS]);
        for connection in round.iter().map(|it| it.borrow()).filter(|it| it.is_parked) {
            server.control.release_output(connection.client);
            let session = &server.control.clients[connection.client];
            if session.close != Close::Now && !session.outbox.released().is_empty() {
                writers.push(connection);
            }
        }
        let clients = &server.control.clients;
        if let [only] = &writers[..] {
            lens[0] = only.stream.borrow_mut().try_write(clients[only.client].outbox.released()).unwrap_or(0);
        } else {
            let sessions = writers.iter().map(|connection| &clients[connection.client]);
            self.ring.write(sessions.map(|session| (session.fd, session.outbox.released())), &mut lens);
        }
        for (connection, len) in writers.iter().zip(lens) {
            server.control.clients[connection.client].outbox.advance(len);
            server.note_sent(connection.client, len);
        }
    }
}

/// Runs the requests of clients until a turn is over, so that slow requests do not hold up the replies of
/// a whole round. Returns the number of these clients, and whether they have added to the stream of
/// replicas.
fn execute(round: &Round) -> (usize, bool) {
    let (mut end, mut has_woken_replicas) = (None, false);
    for (count, connection) in round.iter().enumerate() {
        let now = Instant::now();
        if now >= *end.get_or_insert_with(|| now + TURN) {
            return (count, has_woken_replicas);
        }
        has_woken_replicas |= connection.borrow_mut().execute_in_round(now);
    }
    (round.len(), has_woken_replicas)
}
