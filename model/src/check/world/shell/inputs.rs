//! The inputs of a node as small keys, and the inputs of the core that they stand for.

use super::names::{bit, placeholder, position_of};
use crate::check::scenario::{MAX_NODES, address_of, node_id};
use crate::check::world::state::Actor;
use crate::check::world::store::contents::Contents;
use crate::input::{Dice, Input, Link, Receipt, Timer};
use crate::message::{Body, GossipEntry, Heartbeat, Message};
use crate::types::address::Flags;
use crate::types::id::Epoch;

/// The nodes that the gossip of a heartbeat names: the position of one of [`HeaderContent::picks`](super::HeaderContent::picks),
/// or with `gossip_sets` a set of them as bits. An `Option` would make each step larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Pick(pub(crate) u8);

impl Pick {
    /// The heartbeat names none of them.
    pub(crate) const NONE: Self = Self(u8::MAX);

    fn is_none(self) -> bool {
        self == Self::NONE
    }
}

/// An input of a node, as a small key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum In {
    /// A heartbeat with this header.
    Header { header: u32, reply: bool, pick: Pick, expired: bool },
    /// FAIL or UPDATE.
    Message(u32),
    /// A FAIL about the node at this position; the sender does not matter.
    Fail(u8),
    /// The MEET or PING of a handshake, with the sender's placeholder.
    HandshakeRequest(u32, u8),
    /// The PONG on a placeholder's connection.
    Answer(u32, u8),
    /// A PONG with this header that another node sends on the connection to the node at this
    /// position.
    WrongName(u32, u8),
    /// The connection to a node in handshake has been opened.
    LinkUp(u8),
    /// A timer, by its position in [`Facts::timers`](crate::check::world::store::contents::Facts::timers).
    Timer(u8),
    /// The PONG of the node at this position is overdue.
    Overdue(u8),
    /// The node at this position answers, and does not connect.
    Invite(u8),
    /// The command with this number.
    Command(u16),
    /// The command with this number, in the stream of the node's master.
    Repeats(u16),
    /// A full synchronisation with a master that has these slots.
    FullSync(u32),
    /// The node starts with this `nodes.conf`.
    Restart(u32),
    /// The work that the node does before its event loop sleeps.
    BeforeSleep,
    /// The node is a replica, and has all data of its master.
    HasAllData,
    /// The node's master has told it which slots it has.
    MasterSlots(u32),
    /// The stream of the node has this offset.
    Replicated { offset: u32, outdated: bool },
    /// A replica has begun to read the stream of the node.
    ReplicaJoined,
    /// A PING with this header, on a new connection from an address at which no node of the world is.
    SecondNode { header: u32, name_is_in_use: bool },
    /// The node is a replica, and has been without its master for too long.
    Outdated,
    /// It is time to send a PING to the node at this position. Of what the step sends, only messages
    /// beside that PING are queued.
    HeartbeatDue(u8),
    /// The input of jobs with this number.
    Job(u32),
}

/// The replication offset of a master that has stopped all writes, and of a replica that has all of
/// its data. Worlds without streams use no other offset but 0.
pub(crate) const ALL_DATA: u64 = 1;

impl In {
    /// Returns the input as one number, which is a key of the tables.
    pub(crate) fn packed(self) -> u64 {
        let (kind, id, of) = match self {
            Self::Header { header, reply, pick, expired } => {
                (0, header, u64::from(pick.0) | u64::from(reply) << 8 | u64::from(expired) << 9)
            }
            Self::Message(id) => (1, id, 0),
            Self::HandshakeRequest(id, of) => (2, id, of.into()),
            Self::Answer(id, of) => (3, id, of.into()),
            Self::LinkUp(of) => (4, 0, of.into()),
            Self::Timer(n) => (5, 0, n.into()),
            Self::Overdue(peer) => (6, 0, peer.into()),
            Self::Invite(peer) => (14, 0, peer.into()),
            Self::Command(n) => (7, 0, n.into()),
            Self::Repeats(n) => (60, 0, n.into()),
            Self::FullSync(id) => (61, id, 0),
            Self::Restart(saved) => (8, saved, 0),
            Self::BeforeSleep => (9, 0, 0),
            Self::WrongName(header, peer) => (10, header, peer.into()),
            Self::Fail(subject) => (11, 0, subject.into()),
            Self::HasAllData => (12, 0, 0),
            Self::MasterSlots(id) => (13, id, 0),
            Self::SecondNode { header, name_is_in_use } => (21, header, name_is_in_use.into()),
            Self::Outdated => (22, 0, 0),
            Self::HeartbeatDue(peer) => (23, 0, peer.into()),
            Self::Replicated { offset, outdated } => (30, offset, outdated.into()),
            Self::Job(id) => (70, id, 0),
            Self::ReplicaJoined => (31, 0, 0),
        };
        u64::from(id) << 32 | kind << 16 | of
    }

    /// Returns the number of the command, if this packed input is one.
    pub(crate) fn command_of(packed: u64) -> Option<u16> {
        let number = packed as u16;
        (packed == Self::Command(number).packed()).then_some(number)
    }
}

impl Contents {
    pub(super) fn input(&self, Actor { at, state, .. }: Actor, key: In) -> Input {
        let receive = |link: Link, message: Message, expired: bool| {
            let from = position_of(&message.header.sender).map_or(0, usize::from);
            let receipt = Receipt {
                from_ip: address_of(from).0.into(),
                local_ip: address_of(at).0.into(),
                fail_expired: expired,
                import_is_old: self.import_is_old(at, state, link, &message),
                // Only a message on a new connection reads this.
                name_is_in_use: false,
                pong_news: Vec::new(),
            };
            Input::Receive { link, message: Box::new(message), receipt, dice: Dice::Least }
        };
        match key {
            In::Header { header, reply, pick, expired } => {
                let content = self.headers.get(header);
                let sender = content.header.sender;
                let picked = content.picks.iter().enumerate().filter(|(n, _)| self.is_picked(pick, *n));
                let mut gossip: Vec<GossipEntry> = picked.map(|(_, entry)| entry.clone()).collect();
                gossip.extend(content.always.iter().cloned());
                gossip.extend(content.extensions.entries());
                let kind = if reply { Heartbeat::Pong } else { Heartbeat::Ping };
                let body = Body::Heartbeat { kind, gossip, hostname: None };
                let link = if reply { Link::Outbound(sender) } else { Link::Inbound(Some(sender)) };
                receive(link, Message { header: content.header.clone(), body }, expired)
            }
            In::Message(id) | In::HandshakeRequest(id, _) => {
                let message = self.messages.get(id).clone();
                receive(Link::Inbound(Some(message.header.sender)), message, true)
            }
            In::Fail(subject) => {
                // The sender is any node that the receiver knows. Its epochs are zero, so they
                // teach nothing.
                let node = &self.facts(state).state;
                let known = node.peers().iter().find(|p| p.id != node.me() && !p.in_handshake());
                let mut header = self.headers.get(self.facts(state).header).header.clone();
                header.sender = known.map_or(node.me(), |p| p.id);
                (header.current_epoch, header.config_epoch) = (Epoch::ZERO, Epoch::ZERO);
                header.flags =
                    header.flags.set(Flags::MASTER_FAILED, node.saw_master_fail.contains(&header.sender));
                let message = Message { header, body: Body::Fail(node_id(subject.into())) };
                receive(Link::Inbound(Some(message.header.sender)), message, true)
            }
            In::Answer(id, of) => {
                receive(Link::Outbound(placeholder(of)), self.messages.get(id).clone(), true)
            }
            In::WrongName(header, peer) => {
                let header = self.headers.get(header).header.clone();
                let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
                receive(Link::Outbound(node_id(peer.into())), Message { header, body }, true)
            }
            In::LinkUp(of) => Input::LinkUp { peer: placeholder(of), dice: Dice::Least },
            In::Timer(n) => Input::Timer(self.facts(state).timers[usize::from(n)]),
            In::Invite(peer) => Input::Timer(Timer::HandshakeExpires(node_id(peer.into()))),
            In::Overdue(peer) => Input::Timer(Timer::PongOverdue(node_id(peer.into()))),
            In::Command(n) | In::Repeats(n) => self.commands[usize::from(n)].clone(),
            In::Restart(_) => Input::Start,
            In::BeforeSleep => Input::BeforeSleep,
            In::Job(id) => self.job_inputs.get(id).first_input(),
            In::ReplicaJoined => Input::ReplicaJoined,
            In::SecondNode { header, name_is_in_use } => {
                let mut header = self.headers.get(header).header.clone();
                header.address.ip = address_of(MAX_NODES).0.into();
                let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
                let mut input = receive(Link::Inbound(None), Message { header, body }, true);
                if let Input::Receive { receipt, .. } = &mut input {
                    receipt.name_is_in_use = name_is_in_use;
                }
                input
            }
            In::Outdated => {
                Input::Replicated { offset: self.facts(state).state.myself().offset, outdated: true }
            }
            In::HeartbeatDue(peer) => Input::HeartbeatDue { to: node_id(peer.into()), dice: Dice::Least },
            In::MasterSlots(id) | In::FullSync(id) => {
                Input::MasterSlots(Box::new(self.own_slots.get(id).clone()))
            }
            In::HasAllData => Input::Replicated { offset: ALL_DATA, outdated: false },
            In::Replicated { offset, outdated } => Input::Replicated { offset: offset.into(), outdated },
        }
    }

    /// Returns [`Receipt::import_is_old`] for a message. If a replica has replaced its master, an import
    /// from that master counts as one from the replica.
    fn import_is_old(&self, at: usize, state: u32, link: Link, message: &Message) -> bool {
        let facts = self.facts(state);
        let speaker = facts.state.speaker(link, &message.header.sender, &self.configs[at].rules);
        let claimer = message.tells_slots_of(speaker);
        let master = claimer.and_then(|id| facts.state.peer(&id)?.master);
        [claimer, master].iter().flatten().all(|id| facts.fresh_imports() & bit(id) == 0)
    }

    /// Returns whether a heartbeat's pick names the candidate at this position.
    pub(crate) fn is_picked(&self, pick: Pick, candidate: usize) -> bool {
        if self.gossip_sets {
            !pick.is_none() && pick.0 >> candidate & 1 == 1
        } else {
            usize::from(pick.0) == candidate
        }
    }
}
