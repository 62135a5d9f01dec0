//! Chooses a small cluster that stands for a large one. One node represents all nodes with the same
//! role in a change. One slot represents all slots that the chosen nodes treat alike.
//!
//! This is enough for two reasons. A slot is moved, claimed and served without regard to other
//! slots. A master that takes no part in a change only receives messages, answers and votes.
//! `tests.rs` compares the answers with those of whole small clusters.
//!
//! `slotproof cluster` moves slots in groups: each step is done for all slots of a group before the
//! next one. For each slot these are the steps of the small cluster in the same order, only with
//! more time in between, and every delay is explored. If one command changes all slots of a group
//! (SETSLOTSRANGE), they stay alike. `proofs/tests/abstraction.rs` compares one such slot with two.
//!
//! Both reasons hold if nodes are cut off: then messages are late or lost, and each message tells
//! of all slots. They also hold if nodes lose power, with one exception. A node of Redis forces the
//! result of SETSLOT to the disk only if it takes a new epoch. It does so for the first of several
//! slots, so a later one has a world of its own (`slots.rs`). What the nodes know at the start
//! counts as on disk.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::check::scenario::{Belief, NodeSpec};
use slotproof_model::{Flags, NodeId, Rules, SLOTS, Slot, SlotSet};

use super::snapshot::{Node, Snapshot};
use super::words::Words;
use crate::admin::manager::Seen;
use crate::admin::manager::settings::Settings;

/// The greatest number of classes of slots in one small cluster.
const MAX_CLASSES: usize = 16;

/// The mark of slots that are left out.
pub(super) const LEFT_OUT: u8 = u8::MAX;

/// The number of new epochs that a small cluster has room for, beyond those of its nodes. One
/// change does not need more. If it does, the search reports that it was cut off.
const NEW_EPOCHS: u64 = 8;

/// Slots that all nodes of the small cluster treat alike.
#[derive(Clone, Debug)]
pub(super) struct Class {
    /// One of them.
    pub(super) example: u16,
    /// All of them.
    pub(super) all: SlotSet,
    /// The mark of these slots in [`Cast::new`].
    pub(super) mark: u8,
    /// For each node, the owner of the slots in its view: the position in the cast, counted from 1.
    /// 0 if it knows no owner.
    owners: Vec<u8>,
}

/// A slot that is open between two masters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Opened {
    /// Its number in the small world.
    pub(super) slot: usize,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

/// The nodes and classes of slots of a small cluster.
#[derive(Clone, Debug)]
pub(super) struct Cast<'a> {
    /// Sorted by name, because names decide which node takes a new epoch if two epochs collide. See
    /// also [`Self::by_role`].
    pub(super) nodes: Vec<&'a Node>,
    /// The settings of each of these nodes.
    pub(super) settings: Vec<Settings>,
    pub(super) classes: Vec<Class>,
    epochs: BTreeMap<u64, u64>,
    /// Masters that end for good, so that the operator promotes a replica in spite of
    /// `cluster-replica-no-failover`.
    pub(super) forced: Vec<NodeId>,
}

impl<'a> Cast<'a> {
    /// Creates a cast of these nodes. `mark` separates slots that the change treats differently.
    /// Slots with a mark above 0 are included even if no node owns them.
    pub(super) fn new(snapshot: &'a Snapshot, ids: &[NodeId], mark: impl Fn(u16) -> u8) -> Self {
        let mut nodes: Vec<&Node> = snapshot.nodes.iter().filter(|n| ids.contains(&n.id)).collect();
        nodes.sort_by_key(|n| n.id);
        let classes = classes(&nodes, mark);
        let epochs = scale(&nodes);
        let settings = nodes.iter().map(|n| n.effective_settings()).collect();
        Self { nodes, settings, classes, epochs, forced: Vec::new() }
    }

    /// Like [`Self::new`], but in the order of `ids` if the names of the nodes make no difference. Pairs
    /// of masters that differ only by their names then have equal worlds, which are explored once.
    ///
    /// Names decide only if two masters have one epoch. If all have different ones and know the
    /// greatest, this can happen only to nodes that take a new epoch: `rising`. They keep their order.
    pub(super) fn by_role(
        snapshot: &'a Snapshot,
        ids: &[NodeId],
        rising: &[NodeId],
        mark: impl Fn(u16) -> u8,
    ) -> Self {
        let mut rising = rising.to_vec();
        rising.sort_unstable();
        let mut next = rising.iter();
        let order = ids.iter().filter_map(|id| if rising.contains(id) { next.next() } else { Some(id) });
        let nodes: Vec<&Node> = order.filter_map(|id| snapshot.node(id)).collect();
        let masters: Vec<u64> = nodes.iter().filter(|n| n.is_master()).map(|n| n.epoch).collect();
        let is_alone = |epoch: &u64| masters.iter().filter(|other| *other == epoch).count() == 1;
        if !masters.iter().all(|epoch| is_alone(epoch) && nodes.iter().all(|n| n.current_epoch >= *epoch)) {
            return Self::new(snapshot, ids, mark);
        }
        let mut classes = classes(&nodes, mark);
        classes.sort_by(|a, b| (b.mark, &a.owners).cmp(&(a.mark, &b.owners)));
        let epochs = scale(&nodes);
        let settings = nodes.iter().map(|n| n.effective_settings()).collect();
        Self { nodes, settings, classes, epochs, forced: Vec::new() }
    }

    /// Returns the cast of a change of members: the nodes with `roles`, and then the other `ids` by
    /// their epochs. It is `None` if two masters can get one epoch, because names decide then.
    ///
    /// The `outsider` is fresh or gets reset, so it has the epoch 0. If a master has that epoch too,
    /// these two keep the order of their names. Otherwise only an election gives a new epoch.
    pub(super) fn of_members(
        snapshot: &'a Snapshot,
        roles: &[NodeId],
        ids: &[NodeId],
        outsider: Option<NodeId>,
    ) -> Option<Self> {
        let mut nodes = Vec::from_iter(snapshot.nodes.iter().filter(|n| ids.contains(&n.id)));
        nodes.sort_by_key(|n| (roles.iter().position(|id| *id == n.id).unwrap_or(roles.len()), n.epoch));
        let is_fresh = |n: &Node| n.view.len() == 1 && n.current_epoch == 0 && n.slots.is_empty();
        let members = Vec::from_iter(nodes.iter().copied().filter(|n| !is_fresh(n)));
        let mut taken = BTreeSet::new();
        let is_known = |master: &Node| members.iter().all(|n| n.current_epoch >= master.epoch);
        if !members
            .iter()
            .filter(|n| n.is_master())
            .all(|n| !n.slots.is_empty() && is_known(n) && taken.insert(n.epoch))
        {
            return None;
        }
        let collides = |n: &Node| Some(n.id) == outsider || n.is_master() && n.epoch == 0;
        match Vec::from_iter((0..nodes.len()).filter(|&at| collides(nodes[at])))[..] {
            [first, second] if nodes[first].id > nodes[second].id => nodes.swap(first, second),
            [_, _, _, ..] => return None,
            _ => {}
        }
        let mut classes = classes(&nodes, |_| 0);
        classes.sort_by(|a, b| a.owners.cmp(&b.owners));
        let settings = nodes.iter().map(|n| n.effective_settings()).collect();
        // A fresh node learns the current epoch before it can take one, so no gap below matters.
        Some(Self { nodes, settings, classes, epochs: scale(&members), forced: Vec::new() })
    }

    /// Returns the name of a node in the small cluster.
    pub(super) fn name(&self, id: &NodeId) -> String {
        self.known_name(id).unwrap_or_else(|| "nobody".into())
    }

    fn known_name(&self, id: &NodeId) -> Option<String> {
        self.nodes.iter().position(|n| n.id == *id).map(|n| format!("node_{n}"))
    }

    /// Returns the number of the first slot with this mark.
    pub(super) fn marked(&self, mark: u8) -> Option<usize> {
        self.classes.iter().position(|c| c.mark == mark)
    }

    /// Returns the number of a slot without a mark that this master owns.
    pub(super) fn owned_by(&self, id: &NodeId) -> Option<usize> {
        let position = self.nodes.iter().position(|n| n.id == *id && n.is_master())?;
        self.classes.iter().position(|c| c.mark == 0 && c.owners[position] == position as u8 + 1)
    }

    /// Whether the node with this name in the small cluster owns a slot of it.
    pub(super) fn owns(&self, name: &str, slot: usize) -> bool {
        let position = self.nodes.iter().position(|n| self.name(&n.id) == name);
        position.zip(self.classes.get(slot)).is_some_and(|(n, class)| class.owners[n] == n as u8 + 1)
    }

    /// Removes the slots of a node, except those with a mark. Then the node takes part, but does
    /// not vote.
    pub(super) fn without_own_slots(mut self, id: &NodeId) -> Self {
        let position = self.nodes.iter().position(|n| n.id == *id);
        self.classes.retain(|c| c.mark > 0 || position.is_none_or(|p| c.owners[p] != p as u8 + 1));
        self
    }

    /// Returns the names and slots of the real cluster for those of the cast.
    pub(super) fn words(&self) -> Words {
        Words {
            nodes: self.nodes.iter().map(|n| n.address.clone()).collect(),
            slots: self.classes.iter().map(|c| (c.example, c.all.clone())).collect(),
        }
    }

    /// Returns the rules of the scenario. Only nodes with other rules name their own, so that
    /// `slotproof check --rules` can replace these.
    pub(super) fn usual_rules(&self) -> String {
        let mut all = self.nodes.iter().map(|n| n.server.rules_name());
        let first = all.next();
        first.filter(|first| all.all(|other| other == *first)).unwrap_or_else(|| "redis_7_0".into())
    }

    /// Returns the names of the nodes that run, each with its settings.
    pub(super) fn running(&self) -> Vec<(String, Settings)> {
        let all = self.nodes.iter().zip(&self.settings).filter(|(node, _)| !node.is_down);
        all.map(|(node, settings)| (self.name(&node.id), *settings)).collect()
    }

    fn epoch(&self, epoch: u64) -> u64 {
        self.epochs.get(&epoch).copied().unwrap_or(epoch)
    }

    /// Returns the nodes of its scenario. `rules` replaces the rules of all nodes. An
    /// `opened` slot is marked at its source and its target, and at their replicas if these know the
    /// open slots of their masters.
    pub(super) fn specs(&self, rules: Option<&str>, opened: Option<&Opened>) -> Vec<NodeSpec> {
        (0..self.nodes.len()).map(|position| self.spec(position, rules, opened)).collect()
    }

    fn spec(&self, position: usize, rules: Option<&str>, opened: Option<&Opened>) -> NodeSpec {
        let (node, (epoch, slots)) = (self.nodes[position], self.claim(position));
        let master = self.nodes.iter().copied().find(|n| Some(n.id) == node.master);
        // CLUSTER NODES of a replica does not show the open slots that its master has reported.
        let shows = master.filter(|_| knows_open_slots(node, rules)).unwrap_or(node);
        let (mut migrating, mut importing) = (self.open(&shows.migrating), self.open(&shows.importing));
        // A world cannot start with a slot in state MIGRATING at a node that does not own it.
        migrating.retain(|(slot, _)| !node.is_master() || slots.contains(slot));
        if let Some(&Opened { slot, from, to }) = opened {
            migrating.extend((from == shows.id).then(|| (slot as u16, self.name(&to))));
            importing.extend((to == shows.id).then(|| (slot as u16, self.name(&from))));
        }
        let (mut knows, mut believes) = (vec![self.name(&node.id)], Vec::new());
        for (about, other) in self.nodes.iter().enumerate().filter(|(n, _)| *n != position) {
            let Some(seen) = node.view.iter().find(|seen| seen.id == other.id) else { continue };
            knows.push(self.name(&other.id));
            believes.extend(self.belief(position, about, seen));
        }
        NodeSpec {
            name: self.name(&node.id),
            epoch,
            slots,
            current_epoch: Some(self.epoch(node.current_epoch)),
            rules: Some(node.server.rules_name()).filter(|own| rules.is_none() && *own != self.usual_rules()),
            down: node.is_down,
            replica_of: master.map(|it| self.name(&it.id)),
            has_report: master.is_some_and(|it| !node.is_down && it.is_master() && !it.is_down),
            no_failover: master.is_some_and(|it| node.no_failover && !self.forced.contains(&it.id)),
            migrating,
            importing,
            knows: (knows.len() < self.nodes.len()).then_some(knows),
            believes,
            ..NodeSpec::default()
        }
    }

    /// Returns the config epoch and the slots of the node at a position. A replica has none: CLUSTER
    /// NODES shows the epoch of its master.
    fn claim(&self, position: usize) -> (u64, Vec<u16>) {
        match self.nodes[position] {
            node if node.is_master() => (self.epoch(node.epoch), self.slots_seen(position, position)),
            _ => (0, Vec::new()),
        }
    }

    fn slots_seen(&self, viewer: usize, owner: usize) -> Vec<u16> {
        let owned = (0..).zip(&self.classes).filter(|(_, class)| class.owners[viewer] == owner as u8 + 1);
        owned.map(|(slot, _)| slot).collect()
    }

    /// Translates the open slots of a real node, as far as the cast has their other nodes.
    fn open(&self, real: &BTreeMap<u16, NodeId>) -> Vec<(u16, String)> {
        let other = |class: &Class| self.known_name(real.get(&class.example)?);
        (0..).zip(&self.classes).filter_map(|(slot, class)| Some((slot, other(class)?))).collect()
    }

    /// Returns how the view of one node differs from what another one is, if it does.
    fn belief(&self, viewer: usize, about: usize, seen: &Seen) -> Option<Belief> {
        let (epoch, slots) = self.claim(about);
        let flag =
            [(Flags::FAIL, "fail"), (Flags::PFAIL, "pfail")].into_iter().find(|it| seen.flags.any(it.0));
        let differences = Belief {
            epoch: Some(self.epoch(seen.epoch)).filter(|it| *it != epoch),
            slots: Some(self.slots_seen(viewer, about)).filter(|it| *it != slots),
            flag: flag.map(|(_, word)| word.into()),
            replica_of: match seen.master.filter(|_| seen.flags.any(Flags::REPLICA)) {
                master if master == self.nodes[about].master => None,
                Some(master) => self.known_name(&master),
                None => Some(String::new()),
            },
            ..Belief::default()
        };
        (differences != Belief::default()).then(|| Belief { node: self.name(&seen.id), ..differences })
    }

    /// Returns the greatest epoch that the small cluster has room for.
    pub(super) fn epoch_capacity(&self) -> u64 {
        self.epochs.values().max().copied().unwrap_or(0) + NEW_EPOCHS
    }
}

/// Returns the rules of a node in a world. `rules` replaces the rules of all nodes.
pub(super) fn rules_of(node: &Node, rules: Option<&str>) -> Rules {
    rules.and_then(Rules::named).unwrap_or_else(|| node.server.all_rules())
}

/// Whether a replica is told of the open slots of its master.
fn knows_open_slots(node: &Node, rules: Option<&str>) -> bool {
    let rules = rules_of(node, rules);
    rules.replicas_know_open_slots || rules.setslot_is_replicated
}

/// Returns the classes of all slots that these nodes own, or that have a mark.
fn classes(nodes: &[&Node], mark: impl Fn(u16) -> u8) -> Vec<Class> {
    let views: Vec<Vec<u8>> = nodes.iter().map(|node| owners(node, nodes)).collect();
    let position = |id: &NodeId| nodes.iter().position(|n| n.id == *id).map_or(0, |p| p as u8 + 1);
    let mut found: BTreeMap<Vec<u8>, Class> = BTreeMap::new();
    let marks = Vec::from_iter((0..SLOTS).map(mark));
    // Most slots are like the one before them, so each run of such slots is looked at once.
    let mut bounds = BTreeSet::from([0, SLOTS]);
    for values in views.iter().chain([&marks]) {
        bounds.extend((1..SLOTS).filter(|&slot| values[usize::from(slot)] != values[usize::from(slot) - 1]));
    }
    let opened = nodes.iter().flat_map(|n| n.migrating.keys().chain(n.importing.keys()));
    bounds.extend(opened.flat_map(|&slot| [slot, slot + 1]));
    for (&slot, &end) in bounds.iter().zip(bounds.iter().skip(1)) {
        let owners: Vec<u8> = views.iter().map(|view| view[usize::from(slot)]).collect();
        let open = nodes.iter().flat_map(|n| [n.migrating.get(&slot), n.importing.get(&slot)]);
        let open: Vec<u8> = open.map(|other| other.map_or(0, position)).collect();
        let mark = marks[usize::from(slot)];
        if mark == LEFT_OUT {
            continue;
        }
        if mark == 0 && owners.iter().chain(&open).all(|n| *n == 0) {
            continue;
        }
        let signature: Vec<u8> = owners.iter().chain(&open).chain([&mark]).copied().collect();
        let class = found.entry(signature).or_insert_with(|| Class {
            example: slot,
            all: SlotSet::new(SLOTS),
            mark,
            owners,
        });
        for slot in slot..end {
            class.all.insert(Slot::new(slot));
        }
    }
    let mut classes: Vec<Class> = found.into_values().collect();
    classes.sort_by_key(|c| (c.mark == 0, std::cmp::Reverse(c.all.len())));
    classes.truncate(MAX_CLASSES);
    classes.sort_by_key(|c| c.example);
    classes
}

/// Returns for each slot the position of its owner in this node's view, counted from 1.
fn owners(node: &Node, nodes: &[&Node]) -> Vec<u8> {
    let mut owners = vec![0; usize::from(SLOTS)];
    for seen in &node.view {
        if let Some(position) = nodes.iter().position(|n| n.id == seen.id) {
            seen.slots.iter().for_each(|slot| owners[slot.index()] = position as u8 + 1);
        }
    }
    owners
}

/// Maps the epochs of these nodes to small numbers in the same order. The distance between two
/// epochs matters only where a node could still take one in between, because it does not know the
/// greater one. Only there it is kept.
fn scale(nodes: &[&Node]) -> BTreeMap<u64, u64> {
    let seen = nodes.iter().flat_map(|n| {
        let known = n.view.iter().filter(|seen| nodes.iter().any(|n| n.id == seen.id));
        known.map(|seen| seen.epoch).chain([n.epoch, n.current_epoch])
    });
    let epochs: BTreeSet<u64> = seen.collect();
    let known_to_all = nodes.iter().map(|n| n.current_epoch).min().unwrap_or(0);
    let (mut last, mut small) = (0, 0);
    let mut scale = BTreeMap::new();
    for epoch in epochs {
        let gap = epoch - last;
        small += if epoch <= known_to_all { gap.min(1) } else { gap.min(NEW_EPOCHS) };
        last = epoch;
        scale.insert(epoch, small);
    }
    scale
}
