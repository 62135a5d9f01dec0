//! The cluster bus between the nodes of a live replay. Each node reaches every other node through a
//! separate line. A line is a proxy that keeps each message until the story (the counterexample)
//! lets it arrive.
//!
//! All messages on a line come from real nodes, with two exceptions: a FAIL that a world
//! presupposes, and messages without content, which show a node that another one runs and what it
//! understands. Addresses in heartbeats are changed, so that nodes keep using their lines.

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

use slotproof_model::check::world::Letter;
use slotproof_model::{Body, Flags, GossipEntry, Heartbeat, Message, NodeId};

use super::data::DataLines;
use super::frame::{Frame, frames};
use super::lines::{Line, PATIENCE, Shared, State};
use crate::lab::proxy::{Proxy, cut, dial};

/// All lines. A line is identified by the node that opens the connection, and the node that it
/// wants to reach.
#[derive(Debug)]
pub(super) struct Bus {
    shared: Arc<Shared>,
    _proxies: Vec<Proxy>,
}

impl Bus {
    /// Creates the lines between nodes with these names, which listen at these ports.
    pub(super) fn new(names: Vec<NodeId>, nodes: Vec<u16>, data: Option<&DataLines>) -> io::Result<Self> {
        let all = names.len() * names.len();
        let client_ports =
            data.map(|data| (0..all).map(|n| data.port(n / names.len(), n % names.len())).collect());
        let proxies: Vec<Proxy> = (0..all).map(|_| Proxy::listen()).collect::<io::Result<_>>()?;
        let lines = proxies.iter().map(Proxy::port).collect();
        let line = |n: usize| Line { leads_to: n % names.len(), ..Line::default() };
        let state = State { lines: (0..all).map(line).collect(), ..State::default() };
        let shared = Arc::new(Shared {
            names,
            nodes,
            lines,
            client_ports,
            state: Mutex::new(state),
            changed: Condvar::new(),
        });
        let proxies = proxies.into_iter().enumerate().map(|(line, proxy)| {
            let shared = Arc::clone(&shared);
            proxy.serve(move |near| shared.accepted(near, line))
        });
        let proxies = proxies.collect();
        let pulse = Arc::clone(&shared);
        thread::spawn(move || pulse.pulse());
        Ok(Self { shared, _proxies: proxies })
    }

    /// Returns the port at which a node reaches another one.
    pub(super) fn port(&self, from: usize, to: usize) -> u16 {
        self.shared.lines[self.shared.line(from, to)]
    }

    /// Waits until a node has opened its connection to another one. From then on, messages that it
    /// sends to all nodes go there too.
    pub(super) fn is_connected(&self, from: usize, to: usize) -> io::Result<()> {
        let line = self.shared.line(from, to);
        self.shared.wait("the connection was not opened", |state| state.lines[line].near.as_ref().map(|_| ()))
    }

    /// Makes a line lead to another node from now on, because an address may belong to a different
    /// node.
    pub(super) fn lead(&self, from: usize, to: usize, there: usize) {
        let mut state = self.shared.state();
        let line = &mut state.lines[self.shared.line(from, to)];
        if std::mem::replace(&mut line.leads_to, there) != there {
            line.far = None;
            line.wrong_ends.extend((there != to).then_some(there));
        }
    }

    /// Returns the node at the end of a line.
    pub(super) fn leads_to(&self, from: usize, to: usize) -> usize {
        self.shared.state().lines[self.shared.line(from, to)].leads_to
    }

    /// Makes a node send a new PING, and returns it. For this its connection is closed, and the
    /// node opens it again. A node that repeats its MEET sends that first, with the contents of a PING.
    pub(super) fn ping(&self, from: usize, to: usize) -> io::Result<Frame> {
        let line = self.shared.line(from, to);
        let old = {
            let mut state = self.shared.state();
            let line = &mut state.lines[line];
            line.sent.retain(|(_, message)| !message.is_heartbeat(Heartbeat::Ping));
            if let Some((_, near)) = line.near.take() {
                cut(&near);
            }
            line.lives
        };
        self.shared.wait("the node sent no PING", |state| {
            let sent = &mut state.lines[line].sent;
            let is_first = |m: &Frame| m.is_heartbeat(Heartbeat::Ping) || m.is_heartbeat(Heartbeat::Meet);
            let at = sent.iter().position(|(life, message)| *life > old && is_first(message))?;
            sent.remove(at).map(|(_, message)| message.into_heartbeat(Heartbeat::Ping))
        })
    }

    /// Makes a node send a new PONG, and returns it. The node answers a PING from an unknown node,
    /// from which it learns nothing.
    pub(super) fn pong(&self, from: usize) -> io::Result<Frame> {
        let mut stream = dial(self.shared.nodes[from])?;
        stream.set_read_timeout(Some(PATIENCE))?;
        let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
        let mut ping = self.shared.without_content(&self.shared.state(), (from, from), body);
        ping.header.sender = NodeId::from_seed(u128::MAX);
        stream.write_all(&ping.encode())?;
        let mut pong = None;
        let read = frames(stream, |message| {
            pong = Some(message).filter(|m| m.is_heartbeat(Heartbeat::Pong));
            if pong.is_some() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
        });
        pong.ok_or_else(|| read.err().unwrap_or_else(|| io::Error::other("the node sent no PONG")))
    }

    /// Delivers a message to the node at the end of a line. For a PING or MEET, returns the PONG
    /// that answers it.
    pub(super) fn deliver(&self, from: usize, to: usize, message: &Frame) -> io::Result<Option<Frame>> {
        let line = self.shared.line(from, to);
        let mut state = self.shared.state();
        let before = state.lines[line].answers.len();
        self.shared.deliver(&mut state, line, message)?;
        drop(state);
        if !message.is_heartbeat(Heartbeat::Ping) && !message.is_heartbeat(Heartbeat::Meet) {
            return Ok(None);
        }
        self.shared
            .wait("the node did not answer a PING", |state| {
                let answers = &mut state.lines[line].answers;
                let at = answers.iter().skip(before).position(|m| m.is_heartbeat(Heartbeat::Pong))?;
                answers.remove(before + at)
            })
            .map(Some)
    }

    /// Delivers a message to the node that opened a connection.
    pub(super) fn answer(&self, opener: usize, other: usize, message: &Frame) -> io::Result<()> {
        let line = self.shared.line(opener, other);
        self.shared
            .wait("the connection was not opened", |state| state.lines[line].near.as_ref().map(|_| ()))?;
        self.shared.answer(&mut self.shared.state(), line, message)
    }

    /// Keeps an answer until the story lets it arrive.
    pub(super) fn keep_answer(&self, opener: usize, other: usize, message: Frame) {
        self.shared.state().lines[self.shared.line(opener, other)].answers.push_back(message);
    }

    /// Removes a message from its line, and returns it.
    pub(super) fn take(&self, letter: &Letter) -> io::Result<Frame> {
        let shared = &self.shared;
        let what = format!("no {} came", kind_name(letter.kind));
        if letter.reply {
            let line = shared.line(letter.to, letter.from);
            return shared.wait(&what, |state| state.lines[line].answers.pop_front());
        }
        shared.wait(&what, |state| {
            shared.ways(state, letter.from, letter.to).into_iter().find_map(|line| {
                let sent = &mut state.lines[line].sent;
                let at = sent.iter().position(|(_, message)| shared.is(message, letter))?;
                sent.remove(at).map(|(_, message)| message)
            })
        })
    }

    /// Puts a message back, because the story lets it arrive again.
    pub(super) fn put_back(&self, letter: &Letter, message: Frame) {
        let mut state = self.shared.state();
        if letter.reply {
            state.lines[self.shared.line(letter.to, letter.from)].answers.push_front(message);
        } else {
            let line = &mut state.lines[self.shared.line(letter.from, letter.to)];
            let life = line.lives;
            line.sent.push_front((life, message));
        }
    }

    /// Puts a message on its line, behind the others.
    pub(super) fn send(&self, letter: &Letter, message: Frame) {
        let mut state = self.shared.state();
        let line = &mut state.lines[self.shared.line(letter.from, letter.to)];
        line.sent.push_back((line.lives, message));
    }

    /// Drops the messages from one node to another, except the first `keep` ones.
    pub(super) fn lose(&self, from: usize, to: usize, is_reply: bool, keep: usize) {
        let mut state = self.shared.state();
        if is_reply {
            state.lines[self.shared.line(to, from)].answers.truncate(keep);
        } else {
            state.lines[self.shared.line(from, to)].sent.truncate(keep);
        }
    }

    /// Waits until all these messages have been sent. With `forgets`, other messages are dropped,
    /// because they contain nothing new. Only a MEET stays, because a node may send it earlier than
    /// the story does. Of messages that fit equally, the newest stay, or with `oldest` the oldest.
    ///
    /// A story does not say which line a message to a wrong address takes. Such lines stay as they are.
    pub(super) fn expect(&self, letters: &[Letter], forgets: bool, oldest: bool) -> Result<(), Letter> {
        let shared = &self.shared;
        let n = shared.names.len();
        let is_plain = |&line: &usize| {
            let state = shared.state();
            state.lines[line].wrong_ends.is_empty() && shared.ways(&state, line / n, line % n).len() == 1
        };
        for line in (0..n * n).filter(is_plain) {
            let wanted: Vec<&Letter> =
                letters.iter().filter(|l| !l.reply && shared.line(l.from, l.to) == line).collect();
            let mut missing = None;
            let found = shared.wait("a message", |state| {
                match shared.places(&state.lines[line].sent, &wanted, oldest) {
                    Ok(places) => {
                        let mut at = 0;
                        state.lines[line].sent.retain(|(_, message)| {
                            at += 1;
                            !forgets || message.is_heartbeat(Heartbeat::Meet) || places.contains(&(at - 1))
                        });
                        Some(())
                    }
                    Err(letter) => {
                        missing = Some(letter.clone());
                        None
                    }
                }
            });
            if let (Err(_), Some(letter)) = (found, missing) {
                return Err(letter);
            }
        }
        Ok(())
    }

    /// Delivers a FAIL message about `subject`, as `teller` has sent it or would send it.
    pub(super) fn fail(&self, to: usize, subject: usize, teller: usize) -> io::Result<()> {
        let body = Body::Fail(self.shared.names[subject]);
        let message = self.shared.without_content(&self.shared.state(), (teller, to), body);
        self.deliver(teller, to, &message).map(drop)
    }

    /// Closes a connection, and drops all messages on it.
    pub(super) fn break_line(&self, from: usize, to: usize) {
        let mut state = self.shared.state();
        let line = &mut state.lines[self.shared.line(from, to)];
        line.sent.clear();
        line.answers.clear();
        for (_, stream) in [line.near.take(), line.far.take()].into_iter().flatten() {
            cut(&stream);
        }
    }

    /// Drops connections to a node that has ended. Of its answers only those among `letters` still arrive.
    pub(super) fn ended(&self, node: usize, letters: &[Letter]) {
        let (mut state, nodes) = (self.shared.state(), self.shared.names.len());
        for (at, line) in state.lines.iter_mut().enumerate().filter(|(_, line)| line.leads_to == node) {
            let is_on_it =
                |it: &&Letter| it.reply && !it.is_routine && (it.from, it.to) == (node, at / nodes);
            line.far = None;
            line.answers.truncate(letters.iter().filter(is_on_it).count());
        }
    }

    /// Treats the current PING of a connection as lost. The connection stays open.
    pub(super) fn lose_ping(&self, from: usize, to: usize) {
        self.shared.state().lines[self.shared.line(from, to)].is_unanswered = true;
    }

    /// Tells a node from now on, again and again, that these other nodes run, and no others.
    pub(super) fn assure(&self, node: usize, others: Vec<usize>) {
        let mut state = self.shared.state();
        self.shared.assure(&mut state, node, &others);
        state.pulses.retain(|(known, _)| *known != node);
        state.pulses.push((node, others));
        self.shared.changed.notify_all();
    }

    /// Tells a node once that these other nodes run and what they understand. It then has a connection
    /// of each of them, as a member of a running cluster has.
    pub(super) fn greet(&self, node: usize, others: &[usize]) {
        self.shared.assure(&mut self.shared.state(), node, others);
    }

    /// Closes the connection of a peer to a node. Until the next call, the node hears on its own connection
    /// that the peer runs.
    pub(super) fn set_one_sided(&self, pair: Option<(usize, usize)>) {
        let mut state = self.shared.state();
        state.one_sided = pair;
        let far = pair.and_then(|(node, peer)| state.lines[self.shared.line(peer, node)].far.take());
        far.iter().for_each(|(_, stream)| cut(stream));
    }

    /// Waits until a MEET is on a line.
    pub(super) fn has_sent_meet(&self, from: usize, to: usize) -> io::Result<()> {
        let line = self.shared.line(from, to);
        self.shared.wait("the node sent no MEET", |state| {
            state.lines[line]
                .sent
                .iter()
                .any(|(_, message)| message.is_heartbeat(Heartbeat::Meet))
                .then_some(())
        })
    }

    /// Waits until a node has sent a message, which shows what it understands.
    pub(super) fn has_spoken(&self, node: usize) -> io::Result<()> {
        self.shared.wait("the node sent no PING", |state| state.samples.get(&node).map(|_| ()))
    }

    /// Sets the replication offset that forged messages of a node carry.
    pub(super) fn set_offset(&self, node: usize, offset: u64) {
        let all = (0..self.shared.names.len()).map(|to| ((node, to), (offset, false)));
        self.shared.state().told.extend(all);
    }

    /// Lets every message pass from now on. Connections are closed, so that nodes open them again
    /// and hear each other at once.
    pub(super) fn open(&self) {
        let mut state = self.shared.state();
        state.is_open = true;
        state.pulses.clear();
        for line in &mut state.lines {
            line.sent.clear();
            line.answers.clear();
            if !line.is_unanswered
                && let Some((_, near)) = line.near.take()
            {
                cut(&near);
            }
        }
    }
}

/// Returns the name of a type of message.
pub(super) fn kind_name(kind: u16) -> &'static str {
    slotproof_model::wire::TYPE_NAMES.get(usize::from(kind)).copied().unwrap_or("message")
}

/// Removes gossip entries from a heartbeat, except those about the wanted nodes and about suspected
/// ones, which every heartbeat contains. Returns false if an entry about a wanted node is missing.
/// Servers write the entries in any order, so they get that of the model.
pub(super) fn names_only(message: &mut Message, wanted: &[NodeId]) -> bool {
    let Body::Heartbeat { gossip, .. } = &mut message.body else { return true };
    gossip.retain(|entry: &GossipEntry| entry.flags.any(Flags::PFAIL) || wanted.contains(&entry.node));
    gossip.sort_by_key(|entry| (entry.flags.any(Flags::PFAIL), entry.node));
    wanted.iter().all(|node| gossip.iter().any(|entry| entry.node == *node))
}

impl Drop for Bus {
    fn drop(&mut self) {
        let mut state = self.shared.state();
        state.is_closed = true;
        for line in &mut state.lines {
            for (_, stream) in [line.near.take(), line.far.take()].into_iter().flatten() {
                cut(&stream);
            }
        }
        drop(state);
        self.shared.changed.notify_all();
    }
}
