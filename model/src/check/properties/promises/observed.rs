//! One step of a node as an observer sees it, and the terms in which the promises speak of it.

use crate::config::{Config, Keyspace};
use crate::effect::{Effect, Reply, To};
use crate::input::{Input, Link, Receipt, Timer};
use crate::message::{Body, GossipEntry, Header, Heartbeat, Message};
use crate::rules::Rules;
use crate::state::{NodeState, Peer, Stage};
use crate::types::address::Flags;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::command::{Command, Failover};

pub(super) const DOWN: Flags = Flags::PFAIL.with(Flags::FAIL);

pub(crate) struct Observed<'a> {
    pub(crate) config: &'a Config,
    /// For a start, this is the state at the end of the last process.
    pub(crate) old: &'a NodeState,
    pub(crate) input: &'a Input,
    pub(crate) new: &'a NodeState,
    pub(crate) effects: &'a [Effect],
    pub(crate) keys: &'a dyn Keyspace,
    /// The state had to be saved, but the disk is full.
    pub(crate) is_unsaved: bool,
    /// The shell may send a vote before it has saved the state.
    pub(crate) votes_leave_early: bool,
    /// The input is a SETSLOT or a list of open slots in the stream of a Valkey master.
    pub(crate) is_from_master: bool,
}

/// A message that has arrived.
pub(super) struct Packet<'a> {
    pub(super) link: Link,
    pub(super) header: &'a Header,
    pub(super) body: &'a Body,
    pub(super) kind: Option<Heartbeat>,
    pub(super) gossip: &'a [GossipEntry],
    pub(super) receipt: &'a Receipt,
}

/// The slots of a known master, by its heartbeat, an UPDATE or its replication stream.
pub(super) struct Claim<'a> {
    /// The master, as it was recorded before the step.
    pub(super) by: &'a Peer,
    pub(super) epoch: Epoch,
    pub(super) slots: &'a SlotSet,
    /// Whether the claim is new enough that the node must not ignore it.
    pub(super) is_current: bool,
}

/// Returns the other nodes in a table whose names are known.
pub(super) fn others(state: &NodeState) -> impl Iterator<Item = &Peer> {
    state.peers().iter().filter(|p| p.id != state.me() && !p.in_handshake())
}

pub(super) fn other(state: &NodeState, id: NodeId) -> Option<&Peer> {
    state.peer(&id).filter(|p| p.id != state.me() && !p.in_handshake())
}

pub(super) fn slots(state: &NodeState) -> impl Iterator<Item = Slot> + use<> {
    (0..state.slot_count()).map(Slot::new)
}

pub(super) fn owner(state: &NodeState, slot: Slot) -> Option<NodeId> {
    state.owner(slot).map(|p| p.id)
}

/// Returns the node that a replica follows.
pub(super) fn master(state: &NodeState) -> Option<&Peer> {
    state.peer(&state.myself().master?).filter(|_| state.myself().is_replica())
}

pub(super) fn voters(state: &NodeState) -> usize {
    state.peers().iter().filter(|p| p.is_voting()).count()
}

impl<'a> Observed<'a> {
    pub(super) fn rules(&self) -> &'a Rules {
        &self.config.rules
    }

    pub(super) fn me(&self) -> NodeId {
        self.new.me()
    }

    pub(super) fn is_start(&self) -> bool {
        matches!(self.input, Input::Start)
    }

    pub(super) fn is_running(&self) -> bool {
        !self.is_start() && !self.is_unsaved
    }

    pub(super) fn has_jobs(&self) -> bool {
        [self.old, self.new].iter().any(|it| !it.jobs().is_empty() || !it.handovers().is_empty())
    }

    pub(super) fn fires(&self, timer: Timer) -> bool {
        matches!(self.input, Input::Timer(it) if *it == timer)
    }

    pub(super) fn command(&self) -> Option<&'a Command> {
        if let Input::Command { command, .. } = self.input { Some(command) } else { None }
    }

    /// Returns the command, if the node has not answered it with an error.
    pub(super) fn accepted(&self) -> Option<&'a Command> {
        self.command().filter(|_| !self.effects.iter().any(|it| matches!(it, Effect::Reply(Reply::Error(_)))))
    }

    pub(super) fn packet(&self) -> Option<Packet<'a>> {
        let Input::Receive { link, message, receipt, .. } = self.input else { return None };
        let (kind, gossip) = match &message.body {
            Body::Heartbeat { kind, gossip, .. } => (Some(*kind), &gossip[..]),
            _ => (None, &[][..]),
        };
        Some(Packet { link: *link, header: &message.header, body: &message.body, kind, gossip, receipt })
    }

    /// Returns whether the message has the name of a peer that still answers at another address.
    pub(super) fn is_from_second_node(&self) -> bool {
        self.packet().is_some_and(|it| {
            it.link == Link::Inbound(None)
                && it.receipt.name_is_in_use
                && other(self.old, it.header.sender).is_some_and(|p| p.address.ip != it.header.address.ip)
        })
    }

    /// Returns the message and the old record of its sender, if a known node has sent it on its connection.
    pub(super) fn heard(&self) -> Option<(Packet<'a>, &'a Peer)> {
        let packet = self.packet()?;
        let sender = other(self.old, packet.header.sender)?;
        let is_its_link = match packet.link {
            Link::Outbound(id) | Link::Inbound(Some(id)) => id == sender.id,
            Link::Inbound(None) => !self.is_from_second_node(),
        };
        is_its_link.then_some((packet, sender))
    }

    /// Returns a heartbeat that the node has to read to its end. Valkey drops one in which a master calls
    /// itself a replica, if it knows a greater epoch in that shard.
    pub(super) fn beat(&self) -> Option<(Packet<'a>, &'a Peer)> {
        let (packet, sender) = self.heard().filter(|(it, _)| it.kind.is_some())?;
        let heir = packet.header.master.and_then(|id| self.old.peer(&id));
        let is_stale = heir.is_some_and(|heir| {
            self.rules().stale_demotions_are_dropped
                && sender.is_master()
                && sender.config_epoch.max(self.old.shown_epoch(heir)) > packet.header.config_epoch
        });
        (!is_stale).then_some((packet, sender))
    }

    /// Returns the peer whose address another node has, as an answer has just shown.
    pub(super) fn displaced(&self) -> Option<NodeId> {
        let packet = self.packet().filter(|it| it.kind.is_some())?;
        let Link::Outbound(id) = packet.link else { return None };
        other(self.old, id).map(|p| p.id).filter(|id| *id != packet.header.sender)
    }

    pub(super) fn claim(&self) -> Option<Claim<'a>> {
        if let Input::MasterSlots(told) = self.input {
            let is_read = self.rules().replicas_know_open_slots && !self.is_from_master;
            let by = master(self.old).filter(|p| is_read && p.id == told.node && p.is_master())?;
            let epoch = told.config_epoch;
            return Some(Claim { by, epoch, slots: &told.slots, is_current: epoch >= by.config_epoch });
        }
        let (Packet { header, body, .. }, by) = self.heard()?;
        match body {
            Body::Update { node, config_epoch: epoch, slots } => {
                let known = other(self.old, *node)?;
                let is_current = *epoch > known.config_epoch && known.id != by.id;
                Some(Claim { by: known, epoch: *epoch, slots, is_current })
            }
            Body::Heartbeat { .. } if header.master.is_none() => {
                let epoch = header.config_epoch;
                Some(Claim { by, epoch, slots: &header.slots, is_current: epoch >= by.config_epoch })
            }
            _ => None,
        }
    }

    /// Returns the old and the new record of each peer that stays in the table.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (&'a Peer, &'a Peer)> {
        others(self.old).filter_map(|old| Some((old, self.new.peer(&old.id)?)))
    }

    pub(super) fn sent(&self) -> impl Iterator<Item = (To, &'a Message)> + use<'a> {
        self.effects.iter().filter_map(|effect| match effect {
            Effect::Send { to, message } => Some((*to, &**message)),
            _ => None,
        })
    }

    pub(super) fn sends(&self, peer: NodeId, is_it: &dyn Fn(&Message) -> bool) -> bool {
        self.sent().any(|(to, message)| to == To::Outbound(peer) && is_it(message))
    }

    /// Returns whether each peer gets a PONG that answers no PING.
    pub(super) fn announces(&self) -> bool {
        self.pairs().all(|(p, _)| self.sends(p.id, &|it| it.is_heartbeat(Heartbeat::Pong)))
    }

    pub(super) fn is_promoted(&self) -> bool {
        self.old.myself().is_replica() && self.new.myself().is_master()
    }

    /// Returns whether a message makes this node a master, without an election.
    pub(super) fn is_called_master(&self) -> bool {
        self.packet().is_some_and(|it| match it.body {
            Body::Update { node, .. } => *node == self.me(),
            Body::Heartbeat { .. } if it.header.sender == self.me() => self.rules().own_heartbeat_sets_role,
            Body::Heartbeat { .. } => {
                self.rules().demotion_is_failover && it.header.master == Some(self.me())
            }
            _ => false,
        })
    }

    /// Returns whether this node ends a circle of replicas, in which nobody has slots.
    pub(super) fn breaks_circle(&self) -> bool {
        let above = |id: &NodeId| self.new.peer(id)?.master;
        let mut chain = std::iter::successors(self.old.myself().master, above).take(self.new.peers().len());
        self.rules().empty_circles_break
            && self.is_promoted()
            && self.beat().is_some()
            && self.new.myself().slot_count == 0
            && chain.any(|id| id == self.me())
    }

    pub(super) fn wins_election(&self) -> bool {
        self.is_promoted()
            && self.old.election.stage == Stage::Asking
            && !matches!(
                self.accepted(),
                Some(
                    Command::Failover(Failover::Takeover)
                        | Command::Reset { .. }
                        | Command::Replicate(_)
                        | Command::ReplicateNoOne
                )
            )
            && !self.is_called_master()
            && !self.breaks_circle()
    }

    pub(super) fn replaces_master(&self) -> bool {
        self.wins_election() || self.accepted() == Some(&Command::Failover(Failover::Takeover))
    }

    /// Returns the node that this one begins to follow.
    pub(super) fn follows(&self) -> Option<&'a Peer> {
        master(self.new).filter(|p| Some(p.id) != self.old.myself().master)
    }

    /// Returns how many masters with slots are a majority, unless that number is in doubt: a slot has no
    /// owner, or the node has not counted the masters since they changed.
    pub(super) fn majority(&self) -> Option<usize> {
        let count = voters(self.old);
        let is_settled =
            |it: &NodeState| voters(it) == count && slots(it).all(|slot| it.owner(slot).is_some());
        let is_counted = self.rules().majority_is_counted || self.old.size as usize == count;
        (is_counted && is_settled(self.old) && is_settled(self.new)).then_some(count / 2 + 1)
    }
}
