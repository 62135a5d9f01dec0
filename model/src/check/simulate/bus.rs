//! The connections of the bus. Like TCP, each keeps the order of its packets in both directions.

use std::collections::BTreeMap;

use super::node::{Contact, Life};
use super::run::{Cargo, Event, Run};
use super::settings::{Micros, SECOND};
use super::setup::Setup;
use crate::compact::Gather;
use crate::effect::To;
use crate::input::{Input, Link, Receipt};
use crate::message::{Body, Heartbeat, Message};
use crate::migration::{Call, JobInput};
use crate::protocol::manual_failover::ManualFailover;
use crate::types::address::Address;
use crate::types::id::NodeId;
use crate::wire;

/// The place of a connection, and how many connections have had that place before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionId(u32, core::num::NonZeroU32);

/// One end of a connection: [`OPENER`] or [`ACCEPTOR`].
#[derive(Clone, Copy, Debug)]
pub(super) struct End(pub(super) ConnectionId, pub(super) usize);

pub(super) const OPENER: usize = 0;
const ACCEPTOR: usize = 1;

pub(super) enum Packet {
    Connect,
    Accepted,
    Frame(Box<Message>),
    /// The other end is closed, or has refused the connection.
    Closed,
}

pub(super) struct Connection {
    id: ConnectionId,
    nodes: [u16; 2],
    /// For each end, the number of the name by which it knows the other one.
    peers: [Option<u32>; 2],
    is_open: [bool; 2],
    pub(super) is_established: bool,
    /// The number of PINGs and MEETs whose PONG has not arrived.
    pub(super) unanswered: u32,
    pub(super) opened: crate::pace::Millis,
    /// When the last packet for each end arrives.
    arrivals: [Micros; 2],
    /// The frames that wait until the connection is established.
    waiting: Vec<Message>,
}

pub(super) struct Connections {
    all: Vec<Connection>,
    free: Vec<ConnectionId>,
    /// The node that listens at each IP address and bus port.
    listeners: BTreeMap<(Box<str>, u16), usize>,
    pub(super) flying_bytes: u64,
}

impl Connections {
    pub(super) fn new(setup: &Setup) -> Self {
        let addresses = setup.members.iter().map(|member| &member.config.announce);
        let listeners = addresses.enumerate().map(|(at, it)| ((it.ip.clone(), it.cport), at)).into_map();
        let all = Vec::with_capacity(setup.nodes() * setup.nodes());
        Self { all, free: Vec::new(), listeners, flying_bytes: 0 }
    }

    pub(super) fn get(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        Some(&mut self.all[id.0 as usize]).filter(|it| it.id == id && it.is_open != [false; 2])
    }

    fn listener(&self, address: &Address) -> Option<usize> {
        self.listeners.get(&(address.ip.clone(), address.cport)).copied()
    }

    fn add(&mut self, [from, to]: [usize; 2], peer: usize, opened: crate::pace::Millis) -> &mut Connection {
        let reused = self.free.pop().map(|old| ConnectionId(old.0, old.1.saturating_add(1)));
        let id = reused.unwrap_or(ConnectionId(self.all.len() as u32, core::num::NonZeroU32::MIN));
        let connection = Connection {
            id,
            nodes: [from as u16, to as u16],
            peers: [Some(peer as u32), None],
            is_open: [true, false],
            is_established: false,
            unanswered: 0,
            opened,
            arrivals: [0; 2],
            waiting: Vec::new(),
        };
        match self.all.get_mut(id.0 as usize) {
            Some(place) => *place = connection,
            None => self.all.push(connection),
        }
        &mut self.all[id.0 as usize]
    }
}

impl Run<'_> {
    /// Gives a node the connections and the time stamps of one that has run for a while.
    pub(super) fn begin_connections(&mut self, at: usize) {
        let (clock, timeout, me) = (self.clock(), self.settings.node_timeout_ms, self.nodes[at].core.me());
        for position in 0..self.nodes[at].core.peers().len() {
            let peer = &self.nodes[at].core.peers()[position];
            let (id, name, is_fail) = (peer.id, self.names.number(&peer.id), peer.is_fail());
            let there = self.setup.members.get(name).filter(|it| it.config.announce == peer.address);
            let is_linked = there.is_some_and(|it| !it.is_down) && id != me && self.nodes[at].runs();
            let age = self.nodes[at].random.below(timeout / 2);
            let stamps = &mut self.nodes[at].contact_mut(name).clock;
            (stamps.pong_received, stamps.data_received) = (clock - age, clock - age);
            stamps.failed = if is_fail { clock } else { 0 };
            if is_linked {
                let is_known = self.nodes[name].core.peer(&me).is_some();
                let connection = self.connections.add([at, name], name, clock - 2 * timeout);
                (connection.is_open, connection.is_established) = ([true; 2], true);
                connection.peers[ACCEPTOR] = is_known.then_some(at as u32);
                self.nodes[at].contact_mut(name).outbound = Some(connection.id);
                self.nodes[name].contact_mut(at).inbound = is_known.then_some(connection.id);
            }
        }
        for source in self.nodes[at].core.recent_imports().values().copied().collect::<Vec<_>>() {
            self.nodes[at].contact_mut(self.names.number(&source)).clock.took_over = clock;
        }
    }

    /// Opens a connection to a peer, if it has an address and no connection.
    pub(super) fn connect(&mut self, at: usize, name: usize) {
        let (clock, node) = (self.clock(), &mut self.nodes[at]);
        if node.contact(name).outbound.is_some() {
            return;
        }
        let Some(peer) = node.core.peer(&self.names.id(name)) else { return };
        if peer.id == node.core.me() || peer.no_address() || peer.address.cport == 0 {
            return;
        }
        let to = self.connections.listener(&peer.address);
        let id = self.connections.add([at, to.unwrap_or(at)], name, clock).id;
        node.contact_mut(name).outbound = Some(id);
        if to.is_some() {
            self.transmit(End(id, OPENER), Packet::Connect);
        }
    }

    /// Handles that a connection could not be opened.
    pub(super) fn connect_failed(&mut self, at: usize, name: usize) {
        let (clock, node) = (self.clock(), &mut self.nodes[at]);
        if node.config.rules.failed_connection_counts(true) {
            node.contact_mut(name).clock.await_pong(clock);
        }
        self.disconnect(at, &self.names.id(name));
    }

    fn transmit(&mut self, End(id, side): End, packet: Packet) {
        let Some(connection) = self.connections.get(id) else { return };
        let (nodes, not_before) = (connection.nodes.map(usize::from), connection.arrivals[1 - side]);
        if let Packet::Frame(message) = &packet {
            let bytes = wire::encoded_len(message) as u64;
            self.connections.flying_bytes += bytes;
            self.meter.count_message(self.now, bytes);
        }
        let cargo = Cargo::Bus(End(id, 1 - side), packet);
        let arrival = self.ship((nodes[side], nodes[1 - side]), not_before, cargo);
        self.connections.all[id.0 as usize].arrivals[1 - side] = arrival;
    }

    pub(super) fn send(&mut self, at: usize, to: To, mut message: Box<Message>, origin: Option<End>) {
        let (clock, node) = (self.clock(), &mut self.nodes[at]);
        let end = match to {
            To::SameLink => origin,
            To::Outbound(id) => node.contact(self.names.number(&id)).outbound.map(|id| End(id, OPENER)),
        };
        let Some(end) = end else { return };
        let Some(connection) = self.connections.get(end.0).filter(|it| it.is_open[end.1]) else { return };
        if let Body::Heartbeat { kind, gossip, .. } = &mut message.body {
            // An entry that carries an extension has no address, and keeps its numbers.
            for (stamps, entry) in node.clocks(&mut self.names, gossip).iter().zip(gossip) {
                if !entry.flags.any(crate::Flags::HANDSHAKE) {
                    stamps.fill_in(entry);
                }
            }
            connection.unanswered += u32::from(*kind != Heartbeat::Pong);
            if let (Heartbeat::Ping, To::Outbound(id)) = (*kind, to) {
                node.contact_mut(self.names.number(&id)).clock.await_pong(clock);
            }
        }
        if connection.is_established || end.1 == ACCEPTOR {
            self.transmit(end, Packet::Frame(message));
        } else {
            connection.waiting.push(*message);
        }
    }

    pub(super) fn packet_arrives(&mut self, end: End, packet: Packet) {
        if let Packet::Frame(message) = &packet {
            self.connections.flying_bytes -= wire::encoded_len(message) as u64;
        }
        let Some(connection) = self.connections.get(end.0) else { return };
        let (at, from) = (usize::from(connection.nodes[end.1]), usize::from(connection.nodes[1 - end.1]));
        let (life, peer) = (self.nodes[at].life, connection.peers[end.1].map(|name| name as usize));
        match packet {
            Packet::Connect if life == Life::Silent => {
                self.later(SECOND, Event::Arrives { from, to: at, what: Cargo::Bus(end, packet) });
            }
            Packet::Connect if life == Life::Up => {
                connection.is_open[ACCEPTOR] = true;
                self.transmit(end, Packet::Accepted);
            }
            Packet::Closed if !connection.is_open[end.1] => {}
            _ if life == Life::Silent => {}
            _ if !connection.is_open[end.1] => self.transmit(end, Packet::Closed),
            Packet::Closed => match peer.filter(|_| end.1 == OPENER && !connection.is_established) {
                Some(name) => self.connect_failed(at, name),
                None => self.close(end),
            },
            Packet::Connect | Packet::Accepted => {
                connection.is_established = true;
                for message in core::mem::take(&mut connection.waiting) {
                    self.transmit(end, Packet::Frame(Box::new(message)));
                }
                if let Some(peer) = peer.map(|name| self.names.id(name)) {
                    let dice = self.nodes[at].random.dice();
                    self.step(at, Input::LinkUp { peer, dice }, Some(end));
                }
            }
            Packet::Frame(message) => {
                if end.1 == OPENER && message.is_heartbeat(Heartbeat::Pong) {
                    connection.unanswered = connection.unanswered.saturating_sub(1);
                    let (node, header) = (&mut self.nodes[at], &message.header);
                    if let Some(waking) = &mut node.waking
                        && peer.map(|name| self.names.id(name)) == Some(header.sender)
                    {
                        waking.note_pong(header.sender);
                    }
                }
                self.receive((from, at), end, peer, message);
                self.judge_waking(at);
            }
        }
    }

    fn receive(&mut self, (from, at): (usize, usize), end: End, peer: Option<usize>, message: Box<Message>) {
        let (tied, sender) = (peer.map(|name| self.names.id(name)), message.header.sender);
        if let Some(call) = Call::from_body(&message.body) {
            if let (Ok(call), true) = (call, tied == Some(sender)) {
                self.input(at, Input::Job(JobInput::Called { from: sender, call }));
            }
            return;
        }
        let core = &self.nodes[at].core;
        if matches!(message.body, Body::AuthAck | Body::ManualFailoverStart)
            || core.manual_failover() != ManualFailover::None
            || core.is_ahead_of_me(&message.header)
        {
            self.report_replication(at);
        }
        let link = tied.filter(|_| end.1 == OPENER).map_or(Link::Inbound(tied), Link::Outbound);
        let (clock, timeout) = (self.clock(), self.settings.node_timeout_ms);
        let (node, names) = (&mut self.nodes[at], &mut self.names);
        let speaker = node.core.speaker(link, &sender, &node.config.rules);
        let claimer = message.tells_slots_of(speaker);
        let its_master = claimer.and_then(|id| node.core.peer(&id)?.master);
        let [speaking, claiming, followed, named] = [speaker, claimer, its_master, Some(sender)]
            .map(|id| id.map(|id| *node.contact(names.number(&id))).unwrap_or_default());
        let gossip = if let Body::Heartbeat { gossip, .. } = &message.body { &gossip[..] } else { &[] };
        let clocks = node.clocks(names, gossip);
        let receipt = Receipt {
            from_ip: self.setup.members[from].config.announce.ip.clone(),
            local_ip: node.config.announce.ip.clone(),
            fail_expired: speaking.clock.fail_expired(clock, timeout),
            import_is_old: claiming.clock.import_is_old(&followed.clock, clock, timeout),
            name_is_in_use: named.clock.answers(clock, timeout)
                && named.inbound.and(named.outbound).is_some(),
            pong_news: clocks.iter().zip(gossip).map(|(it, entry)| it.pong_is_news(entry, clock)).collect(),
        };
        let speaker = speaker.map(|id| names.number(&id));
        if let Some(name) = speaker {
            node.contact_mut(name).clock.data_received = clock;
        }
        let dice = node.random.dice();
        self.step(at, Input::Receive { link, message, receipt, dice }, Some(end));
        if let Some(name) = speaker.filter(|_| tied.is_none()) {
            self.connect(at, name);
        }
        if matches!(self.nodes[at].core.manual_failover(), ManualFailover::CatchingUp(_)) {
            self.report_replication(at);
        }
    }

    /// Closes one end of a connection. The other end hears of it, unless this machine is silent.
    pub(super) fn close(&mut self, end: End) {
        let End(id, side) = end;
        let Some(connection) = self.connections.get(id).filter(|it| it.is_open[side]) else { return };
        let (node, is_last) =
            (&mut self.nodes[usize::from(connection.nodes[side])], !connection.is_open[1 - side]);
        connection.is_open[side] = false;
        if let Some(name) = connection.peers[side].map(|name| name as usize) {
            let Contact { outbound, inbound, .. } = node.contact_mut(name);
            (*outbound, *inbound) = (outbound.filter(|it| *it != id), inbound.filter(|it| *it != id));
            node.watch(name);
        }
        if is_last {
            self.connections.free.push(id);
        } else if node.life != Life::Silent {
            self.transmit(end, Packet::Closed);
        }
    }

    pub(super) fn close_all(&mut self, at: usize) {
        let ends = |it: &Connection| {
            [OPENER, ACCEPTOR].map(|side| (usize::from(it.nodes[side]) == at).then_some(End(it.id, side)))
        };
        let mine: Vec<End> = self.connections.all.iter().flat_map(ends).flatten().collect();
        mine.into_iter().for_each(|end| self.close(end));
    }

    pub(super) fn disconnect(&mut self, at: usize, id: &NodeId) {
        if let Some(outbound) = self.nodes[at].contact(self.names.number(id)).outbound {
            self.close(End(outbound, OPENER));
        }
    }

    pub(super) fn tie(&mut self, End(id, side): End, peer: &NodeId) {
        let name = self.names.number(peer);
        let Some(connection) = self.connections.get(id).filter(|it| it.is_open[side]) else { return };
        let node = &mut self.nodes[usize::from(connection.nodes[side])];
        if let Some(former) = connection.peers[side].replace(name as u32) {
            node.contact_mut(former as usize).inbound = None;
            node.watch(former as usize);
        }
        if let Some(older) = node.contact_mut(name).inbound.replace(id) {
            self.close(End(older, ACCEPTOR));
        }
    }

    pub(super) fn rename(&mut self, at: usize, from: &NodeId, to: &NodeId) {
        let (from, to, node) = (self.names.number(from), self.names.number(to), &mut self.nodes[at]);
        let contact = core::mem::take(node.contact_mut(from));
        *node.contact_mut(to) = contact;
        for (id, side) in [(contact.outbound, OPENER), (contact.inbound, ACCEPTOR)] {
            if let Some(connection) = id.and_then(|id| self.connections.get(id)) {
                connection.peers[side] = Some(to as u32);
            }
        }
    }

    pub(super) fn forget(&mut self, at: usize, id: &NodeId) {
        self.disconnect(at, id);
        if let Some(inbound) = core::mem::take(self.nodes[at].contact_mut(self.names.number(id))).inbound {
            self.close(End(inbound, ACCEPTOR));
        }
    }
}
