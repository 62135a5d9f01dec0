//! The gate between the client ports of the nodes in a world with jobs. It keeps each message of a
//! job, and each entry of a replication stream, until the story lets it arrive.

use std::io::BufReader;
use std::net::TcpStream;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use super::pipe::{Pipe, Purpose, Side};
use super::wire::{Piece, Said};
use crate::lab::replay::lock;

/// How long a node may take to send a message, or to open a connection.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// All connections that the [data lines](crate::lab::replay::data) have accepted.
#[derive(Clone, Debug, Default)]
pub(in crate::lab::replay) struct Gate {
    shared: Arc<Shared>,
}

/// The main connection of one attempt of a job. Redis's connection for the snapshot belongs to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stream(usize);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// All connections so far, oldest first.
    pipes: Vec<Pipe>,
    /// The replicas that get their streams at once, each with its master.
    flowing: Vec<(usize, usize)>,
    /// Whether everything passes at once.
    is_open: bool,
}

impl Gate {
    /// Takes over a connection that `opener` has opened to `acceptor`, which listens at `port`.
    pub(in crate::lab::replay) fn accept(&self, near: TcpStream, opener: usize, acceptor: usize, port: u16) {
        let (mut state, Ok(copy)) = (self.shared.state(), near.try_clone()) else { return };
        state.pipes.push(Pipe::new(copy, opener, acceptor, port));
        self.shared.read(BufReader::new(near), state.pipes.len() - 1, Side::Opener);
    }

    /// Lets a replica connect and get the stream of its master, or holds the stream back.
    pub(in crate::lab::replay) fn let_flow(&self, replica: usize, master: usize, flows: bool) {
        self.change(|state| {
            state.flowing.retain(|it| *it != (replica, master));
            state.flowing.extend(flows.then_some((replica, master)));
        });
    }

    /// Closes all connections, which ends the threads that read them.
    pub(in crate::lab::replay) fn close_all(&self) {
        self.shared.state().pipes.iter_mut().for_each(Pipe::close_both);
    }

    /// Lets everything pass from now on.
    pub(super) fn open(&self) {
        self.change(|state| {
            state.is_open = true;
            state.pipes.iter_mut().filter(|pipe| pipe.is_broken).for_each(Pipe::close_both);
        });
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.shared.state();
        change(&mut state);
        (0..state.pipes.len()).for_each(|at| self.shared.flow(&mut state, at));
    }

    /// Waits until one node has opened a new stream to another, for a job with this first slot.
    pub(super) fn new_stream(&self, opener: usize, acceptor: usize, first_slot: u16) -> Option<Stream> {
        self.shared.wait(|state| {
            let at = state.pipes.iter().position(|pipe| {
                (pipe.opener, pipe.acceptor, pipe.is_admitted) == (opener, acceptor, false)
                    && pipe.purpose == Purpose::Job { first_slot }
            })?;
            state.pipes[at].is_admitted = true;
            Some(Stream(at))
        })
    }

    /// Returns what is on its way to one side of a stream, in the order in which it is executed.
    pub(super) fn under_way(&self, stream: Stream, to: Side) -> Vec<Said> {
        self.shared.state().queued(stream, to).into_iter().map(|(_, said)| said).collect()
    }

    /// Lets the next message of a stream arrive. The error is what is there instead of `wanted`.
    pub(super) fn deliver(&self, stream: Stream, to: Side, wanted: &Said) -> Result<(), Option<Said>> {
        self.pass(to, wanted, |state| state.queued(stream, to).into_iter().next())
    }

    /// Closes the connections of a stream at one side.
    pub(super) fn close(&self, stream: Stream, side: Side) {
        let mut state = self.shared.state();
        for at in state.snapshot_of(stream).into_iter().chain([stream.0]) {
            state.pipes[at].close(side);
        }
    }

    /// Drops all that is under way on a stream, and all that follows. No node notices it.
    pub(super) fn break_stream(&self, stream: Stream) {
        let mut state = self.shared.state();
        for at in state.snapshot_of(stream).into_iter().chain([stream.0]) {
            state.pipes[at].lose_all();
        }
    }

    /// Whether the node at one side has closed the main connection of a stream.
    pub(super) fn is_closed_by(&self, stream: Stream, side: Side) -> bool {
        self.shared.state().pipes[stream.0].has_ended(side)
    }

    /// Closes the connection of a replica to its master. Its unread entries are lost.
    pub(super) fn cut_link(&self, replica: usize) {
        let mut state = self.shared.state();
        while let Some(at) = state.link_of(replica) {
            state.pipes[at].close_both();
        }
    }

    /// Returns the master of a connected replica, and the entries that the replica has not got.
    pub(super) fn unread(&self, replica: usize) -> Option<(usize, Vec<Said>)> {
        let state = self.shared.state();
        let pipe = &state.pipes[state.link_of(replica)?];
        Some((pipe.acceptor, pipe.queued(Side::Opener).collect()))
    }

    /// Lets a replica get its next entry. The error is what is there instead of `wanted`.
    pub(super) fn repeat(&self, replica: usize, wanted: &Said) -> Result<(), Option<Said>> {
        self.pass(Side::Opener, wanted, |state| {
            let at = state.link_of(replica)?;
            Some((at, state.pipes[at].queued(Side::Opener).next()?))
        })
    }

    fn pass(
        &self,
        to: Side,
        wanted: &Said,
        next: impl Fn(&State) -> Option<(usize, Said)>,
    ) -> Result<(), Option<Said>> {
        let passed = self.shared.wait(|state| {
            let (at, _) = next(state)?;
            state.pipes[at].bring_forward(to, wanted);
            let (at, said) = next(state)?;
            if said != *wanted {
                return Some(Err(Some(said)));
            }
            self.shared.pass(state, at, to);
            self.shared.flow(state, at);
            Some(Ok(()))
        });
        passed.unwrap_or(Err(None))
    }
}

impl State {
    /// Returns the position of the connection on which a replica follows its master.
    fn link_of(&self, replica: usize) -> Option<usize> {
        self.pipes.iter().rposition(|pipe| pipe.is_link_of(replica) && pipe.is_admitted)
    }

    /// Returns the position of Redis's second connection. A job keeps its name when it starts again, so
    /// that connection belongs to the last main connection before it.
    fn snapshot_of(&self, stream: Stream) -> Option<usize> {
        let opener = self.pipes[stream.0].opener;
        let later = self.pipes.iter().enumerate().skip(stream.0 + 1).filter(|(_, it)| it.opener == opener);
        let mut own = later.take_while(|(_, pipe)| !matches!(pipe.purpose, Purpose::Job { .. }));
        own.find(|(_, pipe)| pipe.purpose == Purpose::Snapshot).map(|(at, _)| at)
    }

    /// Returns the messages for one side of a stream, each with the position of its connection. A
    /// target executes the whole snapshot before the writes on the main connection.
    fn queued(&self, stream: Stream, to: Side) -> Vec<(usize, Said)> {
        let pipes = self.snapshot_of(stream).into_iter().chain([stream.0]);
        pipes.flat_map(|at| self.pipes[at].queued(to).map(move |said| (at, said))).collect()
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Waits until `answer` returns a value, for at most [`SEND_TIMEOUT`].
    fn wait<T>(&self, mut answer: impl FnMut(&mut State) -> Option<T>) -> Option<T> {
        let mut found = None;
        drop(self.changed.wait_timeout_while(self.state(), SEND_TIMEOUT, |state| {
            found = answer(state);
            found.is_none()
        }));
        found
    }

    /// Starts a thread that queues what one side of a connection sends.
    fn read(self: &Arc<Self>, mut socket: BufReader<TcpStream>, at: usize, from: Side) {
        let shared = Arc::clone(self);
        thread::spawn(move || {
            let mut is_open = true;
            while is_open {
                // Every error ends the connection.
                let piece = Piece::read(&mut socket).ok();
                is_open = piece.is_some();
                let mut state = shared.state();
                state.pipes[at].came(from, piece);
                shared.flow(&mut state, at);
                shared.changed.notify_all();
            }
        });
    }

    /// Passes on all pieces of a connection that need not wait.
    fn flow(self: &Arc<Self>, state: &mut State, at: usize) {
        let pipe = &state.pipes[at];
        let is_open = state.is_open
            || pipe.purpose == Purpose::Replication && state.flowing.contains(&(pipe.opener, pipe.acceptor));
        for to in [Side::Acceptor, Side::Opener] {
            while state.pipes[at].flows(to, is_open) {
                self.pass(state, at, to);
            }
        }
    }

    fn pass(self: &Arc<Self>, state: &mut State, at: usize, to: Side) {
        if let Some(far) = state.pipes[at].pass(to) {
            self.read(far, at, Side::Acceptor);
        }
    }
}
