//! A master reports its slots to its replicas, in the stream of its data.
//!
//! The cluster bus does not carry open slots, and a new owner can become known there later than the
//! keys arrive in the stream. Without these reports, a replica that replaces its master in the
//! middle of a migration has a wrong view. It has keys of a slot that it does not serve, or it
//! serves a slot without the keys that have left it (H05, H11). In the stream, each change of a
//! slot comes before the keys that move because of it.
//!
//! - **Source**: none, Redis has no such rule. Valkey repeats SETSLOT at the replicas since 8.0
//!   (`clusterCommandSetSlot`).
//! - **Switches**: `replicas_know_open_slots`
//! - **Worlds**: `failover-target`, `failover-source-open`, `hardened-target`,
//!   `hardened-source-open`
//! - **Seeded faults**: `IgnoresOpenSlots` (S41)

use core::fmt;
use std::collections::BTreeMap;

use crate::effect::{Effect, Stamp};
use crate::input::{Arrival, Dice, Input, Receipt};
use crate::note::Note;
use crate::protocol::step::{StepContext, mutation};
use crate::rules::Rules;
use crate::state::NodeState;
use crate::text::nodes_conf;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;
use crate::vocabulary::command::{Command, SetSlot};
use crate::vocabulary::own_slots::OwnSlots;

/// Writes the node, its config epoch, and its slots with the open ones, as in a line of nodes.conf.
/// Each false offset follows as `!replica:offset`.
impl fmt::Display for OwnSlots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.node, self.config_epoch)?;
        crate::text::node_line::write_slots(&self.slots, Some((&self.migrating, &self.importing)), f)?;
        self.false_offsets.iter().try_for_each(|(replica, offset)| write!(f, " !{replica}:{offset}"))
    }
}

impl OwnSlots {
    /// Whether two reports differ at most in the config epoch. Heartbeats carry a new epoch, so it
    /// needs no report.
    pub(crate) fn equals_but_for_epoch(&self, other: &Self) -> bool {
        let Self { node, config_epoch: _, slots, migrating, importing, false_offsets } = self;
        (node, slots, migrating, importing, false_offsets)
            == (&other.node, &other.slots, &other.migrating, &other.importing, &other.false_offsets)
    }

    /// Reads a text that `to_string` has written. The error says what is wrong.
    pub fn parse(text: &[u8]) -> Result<Self, String> {
        let mut words = text.split(|&b| b == b' ');
        let node = words.next().and_then(|word| NodeId::parse(word).ok()).ok_or("no name of a node")?;
        let epoch = words.next().and_then(|word| core::str::from_utf8(word).ok()?.parse().ok());
        let config_epoch = Epoch(epoch.ok_or("no config epoch")?);
        let (offsets, words): (Vec<&[u8]>, Vec<&[u8]>) = words.partition(|word| word.starts_with(b"!"));
        let (slots, migrating, importing) = nodes_conf::parse_slots(words.into_iter())?;
        let false_offset = |word: &[u8]| {
            let (replica, offset) = core::str::from_utf8(&word[1..]).ok()?.split_once(':')?;
            Some((NodeId::parse(replica.as_bytes()).ok()?, offset.parse().ok()?))
        };
        let false_offsets =
            offsets.into_iter().map(false_offset).collect::<Option<_>>().ok_or("a bad offset")?;
        Ok(Self { node, config_epoch, slots, migrating, importing, false_offsets })
    }
}

impl NodeState {
    /// Returns what this node, as a master, reports to its replicas.
    pub fn own_slots(&self) -> OwnSlots {
        let me = self.myself();
        let mut importing = self.importing.clone();
        // SETSLOT IMPORTING accepts the name of this node too. That would announce a new slot.
        importing.retain(|_, source| *source != me.id);
        OwnSlots {
            node: me.id,
            config_epoch: me.config_epoch,
            slots: me.slots.clone(),
            migrating: self.migrating.clone(),
            importing,
            false_offsets: self.false_offsets.clone(),
        }
    }

    /// Returns what this master reports to its replicas before it executes a command. The result is
    /// `None` if the command neither gives it slots by SETSLOT NODE nor begins to migrate some.
    ///
    /// Without this report, the master could fail after it has taken a slot, and before any other
    /// node knows that. Its replica would replace it without the slot, and continue the import. When
    /// the master returned, it would win the slot with its old data. The report names the master
    /// itself as the source of the new slots. A replica that replaces it takes them too.
    ///
    /// A successor that did not know of a migration would take new keys into a slot that the script has
    /// seen empty, and gives away.
    ///
    /// - **Source**: none, Redis has no such rule. Valkey repeats SETSLOT at the replicas first since
    ///   8.0 (`clusterCommandSetSlot`)
    /// - **Switches**: `new_slots_reach_replicas`, `migrations_reach_replicas`
    /// - **Worlds**: `failover-unheard-owner`, `hardened-unheard-owner`, `hardened-unheard-migration`
    pub fn own_slots_before(&self, command: &Command, rules: &Rules) -> Option<OwnSlots> {
        let Command::SetSlot { slots, action } = command else { return None };
        if !self.is_master() || self.successor().is_some() || self.shard_view().is_some() {
            return None;
        }
        match action {
            SetSlot::Node(Ok(node)) if rules.new_slots_reach_replicas && *node == self.me => {
                let new: Vec<Slot> = self.new_slots(slots).collect();
                let mut told = self.own_slots();
                told.importing.extend(new.iter().map(|&slot| (slot, self.me)));
                (!new.is_empty()).then_some(told)
            }
            SetSlot::Migrating(Ok(target)) if rules.migrations_reach_replicas && *target != self.me => {
                let mut told = self.own_slots();
                told.migrating.extend(slots.iter().map(|&slot| (slot, *target)));
                let are_mine = slots.iter().all(|slot| told.slots.contains(*slot));
                (are_mine && self.peer(target)?.is_master()).then_some(told)
            }
            _ => None,
        }
    }

    /// Returns those of these slots that exist and are not mine.
    pub(crate) fn new_slots(&self, slots: &[Slot]) -> impl Iterator<Item = Slot> {
        let mine = Some(self.my_index());
        let is_new = move |slot: &Slot| slot.index() < self.owners.len() && self.owner_index(*slot) != mine;
        slots.iter().copied().filter(is_new)
    }

    /// Returns the epoch in which this replica asks for votes next.
    ///
    /// A master that has announced new slots may have taken the next epoch with them, unheard. At an equal
    /// epoch, its last heartbeat could leave a node with a failed owner, or make the two follow each other.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `elections_skip_unheard_epoch`
    /// - **Worlds**: `hardened-equal-successor`
    pub(crate) fn election_epoch(&self, rules: &Rules) -> Option<Epoch> {
        let is_announced = self.importing.values().any(|source| Some(*source) == self.myself().master);
        let next = self.current_epoch.next()?;
        if rules.elections_skip_unheard_epoch && is_announced { next.next() } else { Some(next) }
    }

    /// Takes the slots that my former master was about to take when it failed.
    pub(crate) fn take_announced_slots(&mut self, master: &NodeId, cx: &mut StepContext<'_>) {
        let me = self.my_index();
        let announced = self.importing.iter().filter(|(_, source)| *source == master);
        for slot in announced.map(|(&slot, _)| slot).collect::<Vec<_>>() {
            let owner = self.owner(slot).map(|owner| owner.id).filter(|id| id != master);
            self.del_slot(slot, cx);
            self.bind(slot, me);
            self.set_importing(slot, None);
            self.set_not_claiming(slot, false);
            if let Some(node) = owner.filter(|_| cx.config.rules.target_outbids_source) {
                self.set_recent_import(slot, Some(node));
                cx.out.push(Effect::Stamp { node, stamp: Stamp::TookOver });
            }
        }
    }

    /// Reports my slots to my replicas, because one was opened or closed, or has changed its owner.
    /// The replicas have to know that before keys move.
    ///
    /// While a replica prepares to replace me, I report nothing: the replica continues the stream of
    /// my data at the offset at which I have stopped all writes. If I had written more, I could only
    /// follow the replica after a full synchronisation. If I stay master, I report my slots later.
    pub(crate) fn own_slots_changed(&self, cx: &mut StepContext<'_>) {
        if self.reports_slots(&cx.config.rules) && !cx.out.0.contains(&Effect::TellReplicas) {
            cx.out.push(Effect::TellReplicas);
        }
    }

    /// Returns my last report, if an input can change it on the side. FORGET and RESET close slots, and
    /// an open slot follows the node that replaces its source or target. The step compares the report
    /// at its end, so that no such rule has to remember my replicas.
    pub(crate) fn report_that_may_change(&self, input: &Input, rules: &Rules) -> Option<OwnSlots> {
        let may_change = match input {
            Input::Command { .. } => true,
            Input::Receive { .. } | Input::Timer(_) => {
                !self.migrating.is_empty() || !self.importing.is_empty()
            }
            _ => false,
        };
        (may_change && self.reports_slots(rules)).then(|| self.own_slots())
    }

    /// Whether I am a master that keeps its replicas informed of its slots now.
    pub(crate) fn reports_slots(&self, rules: &Rules) -> bool {
        rules.replicas_know_open_slots && self.is_master() && self.successor().is_none()
    }

    /// A greater config epoch of a node has arrived on the bus. If the node is my master, its last
    /// report is older than that. Until the next report, heartbeats decide again which slots it
    /// claims.
    pub(crate) fn report_is_older(&mut self, node: &NodeId) {
        self.master_reports &= self.myself().master != Some(*node);
    }

    /// Takes over what my master reports about its slots. Its claim is handled like the claim in a
    /// heartbeat. Its open slots become open here too, in case I replace it.
    pub(crate) fn told_by_master(&mut self, told: &OwnSlots, cx: &mut StepContext<'_>) {
        let me = self.myself();
        let is_my_master = me.is_replica() && me.master == Some(told.node);
        if !is_my_master || !cx.config.rules.replicas_know_open_slots {
            return;
        }
        let Some(master) = self.index(&told.node).filter(|&i| self.peers[i].is_master()) else { return };
        self.left_open.clear();
        self.current_epoch = self.current_epoch.max(told.config_epoch);
        let mut false_offsets = told.false_offsets.clone();
        false_offsets.retain(|id, _| *id != self.me && self.index(id).is_some());
        for replica in false_offsets.keys().filter(|id| !self.false_offsets.contains_key(id)) {
            cx.out.push(Effect::Log(Note::FalseOffset(*replica)));
        }
        self.false_offsets = false_offsets;
        if told.config_epoch >= self.peers[master].config_epoch {
            if told.config_epoch > self.peers[master].config_epoch {
                self.peer_at(master).config_epoch = told.config_epoch;
                self.save_fsync();
            }
            if self.peers[master].slots != told.slots {
                let arrival = Arrival { receipt: &Receipt::default(), dice: Dice::Least };
                self.claim(told.node, told.config_epoch, &told.slots, arrival, cx);
            }
            // From now on heartbeats do not change which of its slots the master claims: they may be
            // older than this report. Otherwise a slot that has just arrived would be left with the
            // master if the master died, and a slot that it has given away would be taken back.
            self.master_reports = true;
            if cx.config.rules.not_claiming {
                let recorded: Vec<Slot> = self.peers[master].slots.iter().collect();
                for slot in recorded {
                    self.set_not_claiming(slot, !told.slots.contains(slot));
                }
            }
        }
        let differs = self.migrating != told.migrating || self.importing != told.importing;
        if differs && !mutation!(cx.config, IgnoresOpenSlots) {
            self.close_all_slots();
            let known =
                |slot: &Slot, node: &NodeId| slot.index() < self.owners.len() && self.index(node).is_some();
            let open = |all: &BTreeMap<Slot, NodeId>| -> Vec<(Slot, NodeId)> {
                all.iter()
                    .filter(|(slot, node)| known(slot, node))
                    .map(|(&slot, &node)| (slot, node))
                    .collect()
            };
            let (migrating, importing) = (open(&told.migrating), open(&told.importing));
            migrating.into_iter().for_each(|(slot, to)| self.set_migrating(slot, Some(to)));
            importing.into_iter().for_each(|(slot, from)| self.set_importing(slot, Some(from)));
            self.save();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::slot::SlotSet;
    use crate::{Address, Body, Config, Effects, Flags, Heartbeat, Input, Link, Message, NoKeys, Peer};

    /// The master gets slot 2, reports it, and dies. A heartbeat from before arrives after the
    /// report, and must not keep the replica from taking the slot over. The same holds the other way
    /// round for slot 1, which the master has given away.
    #[test]
    fn a_late_heartbeat_does_not_change_what_the_master_has_reported() {
        let id = NodeId::from_seed;
        let config = Config { slots: 4, rules: Rules::hardened(), ..Config::default() };
        let mut state = NodeState::new(id(1), &config);
        for n in [2, 3, 4] {
            state.insert_peer(Peer::new(id(n), Address::default(), Flags::MASTER, config.slots));
        }
        for (slot, owner) in [(0, 2), (1, 2), (2, 3), (3, 4)] {
            let at = state.index(&id(owner)).expect("known");
            state.bind(Slot::new(slot), at);
        }
        let me = state.myself_mut();
        (me.flags, me.master) = (Flags::MYSELF.with(Flags::REPLICA), Some(id(2)));
        let mut step = |input| state.step(&config, input, &NoKeys, &mut Effects::new());
        let set = |slots: &[u16]| {
            let mut set = SlotSet::new(config.slots);
            for slot in slots {
                set.insert(Slot::new(*slot));
            }
            set
        };
        let report = OwnSlots {
            node: id(2),
            config_epoch: Epoch(5),
            slots: set(&[0, 2]),
            migrating: BTreeMap::new(),
            importing: BTreeMap::new(),
            false_offsets: BTreeMap::new(),
        };
        let mut header = NodeState::new(id(2), &config).header(&config);
        (header.config_epoch, header.slots) = (Epoch(5), set(&[0, 1]));
        let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
        let message = Box::new(Message { header, body });
        step(Input::MasterSlots(report.into()));
        step(Input::Receive {
            link: Link::Inbound(None),
            message,
            receipt: Receipt::default(),
            dice: Dice::Least,
        });
        let mut out = Effects::new();
        state.replace_master(&id(2), &mut StepContext { config: &config, keys: &NoKeys, out: &mut out });
        assert_eq!(state.own_slots().slots, set(&[0, 2]));
    }

    /// The master is about to take slot 1 from another node. Its replica takes the slot if it
    /// replaces the master then, but not if the master has changed its mind.
    #[test]
    fn a_replica_takes_the_slots_that_its_master_was_about_to_take() {
        let id = NodeId::from_seed;
        let config = Config { slots: 2, rules: Rules::hardened(), ..Config::default() };
        let [master, mut replica] = [1, 2].map(|me| {
            let mut state = NodeState::new(id(me), &config);
            for n in [1, 2, 3] {
                state.insert_peer(Peer::new(id(n), Address::default(), Flags::MASTER, config.slots));
            }
            for (slot, owner) in [(0, 1), (1, 3)] {
                let at = state.index(&id(owner)).expect("known");
                state.bind(Slot::new(slot), at);
            }
            state
        });
        let me = replica.myself_mut();
        (me.flags, me.master) = (Flags::MYSELF.with(Flags::REPLICA), Some(id(1)));
        let takes = |slot, node| {
            let command =
                Command::SetSlot { slots: vec![Slot::new(slot)], action: SetSlot::Node(Ok(id(node))) };
            master.own_slots_before(&command, &config.rules)
        };
        assert!([takes(0, 1), takes(0, 3), takes(1, 3), takes(2, 1)].iter().all(Option::is_none));
        let told = takes(1, 1).expect("a new slot");
        for (reports, slots) in [(vec![told.clone()], 2), (vec![told, master.own_slots()], 1)] {
            let (mut replica, mut out) = (replica.clone(), Effects::new());
            for report in reports {
                replica.step(&config, Input::MasterSlots(report.into()), &NoKeys, &mut out);
                assert_eq!(replica.owner(Slot::new(1)).map(|owner| owner.id), Some(id(3)));
            }
            let mut cx = StepContext { config: &config, keys: &NoKeys, out: &mut out };
            replica.replace_master(&id(1), &mut cx);
            assert_eq!(replica.own_slots().slots.len(), slots);
        }
    }

    #[test]
    fn a_written_report_of_slots_is_read_again() {
        let id = NodeId::from_seed;
        let mut slots = SlotSet::new(crate::SLOTS);
        for slot in [0, 1, 2, 7, 16_383] {
            slots.insert(Slot::new(slot));
        }
        let told = OwnSlots {
            node: id(1),
            config_epoch: Epoch(7),
            slots,
            migrating: [(Slot::new(2), id(2))].into(),
            importing: [(Slot::new(9), id(3))].into(),
            false_offsets: [(id(4), 99)].into(),
        };
        let text = told.to_string();
        assert_eq!(text, format!("{} 7 0-2 7 16383 [2->-{}] [9-<-{}] !{}:99", id(1), id(2), id(3), id(4)));
        assert_eq!(OwnSlots::parse(text.as_bytes()), Ok(told));
        for wrong in [
            "",
            "x 7",
            &format!("{} x", id(1)),
            &format!("{} 7 99999", id(1)),
            &format!("{} 7 !x:1", id(1)),
            &format!("{} 7 [2->-x]", id(1)),
        ] {
            assert!(OwnSlots::parse(wrong.as_bytes()).is_err(), "{wrong:?}");
        }
    }
}
