//! The state of the lines of the bus: their connections, the messages that were sent on each line,
//! and the answers.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use slotproof_model::check::world::Letter;
use slotproof_model::{Address, Body, Message, NodeId};

use super::frame::{Frame, MASTER_FAILED, frames};
use crate::lab::proxy::{cut, dial};

/// How long to wait for a message. Nodes open a lost connection again within a tenth of a second.
pub(super) const PATIENCE: Duration = Duration::from_secs(8);
/// The pause between two messages that show a node that others run, while its node timeout is
/// short.
const PULSE: Duration = Duration::from_millis(40);

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) names: Vec<NodeId>,
    /// The bus port of each node.
    pub(super) nodes: Vec<u16>,
    /// The port at which each line accepts connections.
    pub(super) lines: Vec<u16>,
    /// The port of the [data line](super::data) that belongs to each line, if there are any.
    pub(super) client_ports: Option<Vec<u16>>,
    pub(super) state: Mutex<State>,
    pub(super) changed: Condvar,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) lines: Vec<Line>,
    /// Whether every message passes at once.
    pub(super) is_open: bool,
    pub(super) is_closed: bool,
    /// Nodes that are told again and again that others run, each with these others.
    pub(super) pulses: Vec<(usize, Vec<usize>)>,
    /// A node, and a peer of which it is to have no connection.
    pub(super) one_sided: Option<(usize, usize)>,
    /// A message of each node that has sent one. It shows what the node understands.
    pub(super) samples: BTreeMap<usize, Frame>,
    /// For a sender and a receiver, the offset and the flag [`MASTER_FAILED`] of the last header that
    /// has arrived. A forged message repeats them, because the receiver takes them from each header.
    pub(super) told: BTreeMap<(usize, usize), (u64, bool)>,
}

#[derive(Debug, Default)]
pub(super) struct Line {
    /// The node at its end.
    pub(super) leads_to: usize,
    /// The nodes at which it has ended in place of its own.
    pub(super) wrong_ends: Vec<usize>,
    /// The connection from the node that opened it, and the one that continues it, each with a
    /// number.
    pub(super) near: Option<(u64, TcpStream)>,
    pub(super) far: Option<(u64, TcpStream)>,
    /// The number of connections so far.
    pub(super) lives: u64,
    /// Messages that were sent and have not arrived, each with the number of its connection.
    pub(super) sent: VecDeque<(u64, Frame)>,
    /// Messages that came back and have not arrived.
    pub(super) answers: VecDeque<Frame>,
    /// Whether a PING on it was lost. Then the connection must stay open.
    pub(super) is_unanswered: bool,
}

impl Shared {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn line(&self, from: usize, to: usize) -> usize {
        from * self.names.len() + to
    }

    /// Returns the lines that may have messages from one node to another: its own, and those to wrong
    /// addresses that belong to the other.
    pub(super) fn ways(&self, state: &State, from: usize, to: usize) -> Vec<usize> {
        let all = (0..self.names.len()).map(|peer| self.line(from, peer));
        let wrong = all.filter(|&line| state.lines[line].wrong_ends.contains(&to));
        std::iter::once(self.line(from, to)).chain(wrong).collect()
    }

    pub(super) fn position(&self, id: &NodeId) -> Option<usize> {
        self.names.iter().position(|name| name == id)
    }

    /// Waits until `answer` returns a value.
    pub(super) fn wait<T>(
        &self,
        what: &str,
        mut answer: impl FnMut(&mut State) -> Option<T>,
    ) -> io::Result<T> {
        let until = Instant::now() + PATIENCE;
        let mut state = self.state();
        loop {
            if let Some(found) = answer(&mut state) {
                return Ok(found);
            }
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(io::Error::new(io::ErrorKind::TimedOut, what.to_string()));
            }
            state = self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Encodes a message that is about to arrive, with the addresses at which its receiver reaches the
    /// nodes.
    fn addressed(&self, state: &mut State, message: &Frame, receiver: usize) -> Vec<u8> {
        let mut message = message.clone();
        let here = |id: &NodeId| self.position(id).filter(|&n| n != receiver);
        let lead = |address: &mut Address, node: usize| {
            let line = self.line(receiver, node);
            address.cport = self.lines[line];
            address.port = self.client_ports.as_ref().map_or(address.port, |ports| ports[line]);
        };
        if let Some(sender) = here(&message.header.sender) {
            let header = &mut message.header;
            state.told.insert((sender, receiver), (header.offset, header.flags.any(MASTER_FAILED)));
            lead(&mut header.address, sender);
        }
        if let Body::Heartbeat { gossip, .. } = &mut message.body {
            for entry in gossip {
                if let Some(node) = here(&entry.node) {
                    lead(&mut entry.address, node);
                }
            }
        }
        message.encode()
    }

    /// Delivers a message to the node at the end of a line.
    pub(super) fn deliver(
        self: &Arc<Self>,
        state: &mut State,
        line: usize,
        message: &Frame,
    ) -> io::Result<()> {
        let receiver = state.lines[line].leads_to;
        if state.lines[line].far.is_none() {
            let far = dial(self.nodes[receiver])?;
            state.lines[line].lives += 1;
            let life = state.lines[line].lives;
            state.lines[line].far = Some((life, far.try_clone()?));
            let shared = Arc::clone(self);
            thread::spawn(move || shared.read(far, line, life, false));
        }
        let bytes = self.addressed(state, message, receiver);
        let Some((_, far)) = &mut state.lines[line].far else {
            return Err(io::ErrorKind::NotConnected.into());
        };
        let written = far.write_all(&bytes);
        if written.is_err() {
            state.lines[line].far = None;
        }
        written
    }

    /// Delivers a message to the node that opened the connection.
    pub(super) fn answer(&self, state: &mut State, line: usize, message: &Frame) -> io::Result<()> {
        let bytes = self.addressed(state, message, line / self.names.len());
        match &mut state.lines[line].near {
            Some((_, near)) => near.write_all(&bytes),
            None => Err(io::Error::other("the connection is not there")),
        }
    }

    /// Reads messages from one side of a line until its connection ends.
    pub(super) fn read(self: Arc<Self>, stream: TcpStream, line: usize, life: u64, is_near: bool) {
        // Every error ends the connection.
        let _ = frames(stream, |message| self.came(message, line, life, is_near));
        let mut state = self.state();
        let side = if is_near { &mut state.lines[line].near } else { &mut state.lines[line].far };
        if let Some((_, stream)) = side.take_if(|(number, _)| *number == life) {
            cut(&stream);
        }
        self.changed.notify_all();
    }

    pub(super) fn came(
        self: &Arc<Self>,
        message: Frame,
        line: usize,
        life: u64,
        is_near: bool,
    ) -> io::Result<()> {
        let mut state = self.state();
        if let Some(sender) = self.position(&message.header.sender) {
            state.samples.entry(sender).or_insert_with(|| message.clone());
        }
        let is_open = state.is_open;
        match (is_open, is_near) {
            (true, true) => self.deliver(&mut state, line, &message)?,
            (true, false) => self.answer(&mut state, line, &message)?,
            (false, true) => state.lines[line].sent.push_back((life, message)),
            (false, false) => state.lines[line].answers.push_back(message),
        }
        self.changed.notify_all();
        Ok(())
    }

    /// Makes a new connection the one of its line.
    pub(super) fn accepted(self: &Arc<Self>, near: TcpStream, line: usize) {
        let mut state = self.state();
        let (false, Ok(copy)) = (state.is_closed, near.try_clone()) else { return };
        state.lines[line].lives += 1;
        let life = state.lines[line].lives;
        if let Some((_, old)) = state.lines[line].near.replace((life, copy)) {
            cut(&old);
        }
        let shared = Arc::clone(self);
        thread::spawn(move || shared.read(near, line, life, true));
    }

    /// Tells nodes in `pulses` again and again that others run, until the bus is closed.
    pub(super) fn pulse(self: &Arc<Self>) {
        loop {
            let mut state = self.state();
            if state.is_closed {
                return;
            }
            for (node, others) in state.pulses.clone() {
                self.assure(&mut state, node, &others);
            }
            if state.pulses.iter().all(|(_, others)| others.is_empty()) {
                drop(self.changed.wait(state));
            } else {
                drop(state);
                thread::sleep(PULSE);
            }
        }
    }

    /// Tells a node that others run.
    pub(super) fn assure(self: &Arc<Self>, state: &mut State, node: usize, others: &[usize]) {
        for &other in others {
            let line = self.line(other, node);
            if state.lines[line].leads_to == node {
                let body = Body::Publish { sharded: false, channel: [].into(), message: [].into() };
                let message = self.without_content(state, (other, node), body);
                // A node that cannot be reached now receives the next message.
                let _ = match state.one_sided == Some((node, other)) {
                    true => self.answer(state, self.line(node, other), &message),
                    false => self.deliver(state, line, &message),
                };
            }
        }
    }

    /// Returns a message from one node to another whose header contains no news about its sender.
    pub(super) fn without_content(&self, state: &State, (from, to): (usize, usize), body: Body) -> Frame {
        let mut message = Frame::forged(self.names[from], body, state.samples.get(&from));
        let (offset, master_failed) = state.told.get(&(from, to)).copied().unwrap_or_default();
        message.header.offset = offset;
        message.header.flags = message.header.flags.set(MASTER_FAILED, master_failed);
        message
    }
}

impl Shared {
    /// Whether a letter (the description of a message in the story) fits a message.
    pub(super) fn is(&self, message: &Message, letter: &Letter) -> bool {
        let about = match &message.body {
            Body::Fail(node) | Body::Update { node, .. } => self.position(node),
            _ => None,
        };
        message.type_number() == letter.kind && about == letter.about
    }

    /// Returns the positions of the last messages that fit these letters in their order, or with `oldest`
    /// of the first ones. Otherwise returns a letter for which there is no message.
    pub(super) fn places<'a>(
        &self,
        sent: &VecDeque<(u64, Frame)>,
        wanted: &[&'a Letter],
        oldest: bool,
    ) -> Result<Vec<usize>, &'a Letter> {
        let mut left = 0..sent.len();
        if oldest {
            return wanted
                .iter()
                .map(|letter| left.find(|&n| self.is(&sent[n].1, letter)).ok_or(*letter))
                .collect();
        }
        wanted
            .iter()
            .rev()
            .map(|letter| left.rfind(|&n| self.is(&sent[n].1, letter)).ok_or(*letter))
            .collect()
    }
}
