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
use std::fmt::Write;

use slotproof_model::{Flags, NodeId, Rules, SLOTS, Slot, SlotSet};

use super::cluster::Cluster;
use super::settings::Settings;
use super::snapshot::Node;
use super::words::Words;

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
    pub(super) fn new(snapshot: &'a Cluster, ids: &[NodeId], mark: impl Fn(u16) -> u8) -> Self {
        let mut nodes: Vec<&Node> = snapshot.nodes.iter().filter(|n| ids.contains(&n.id)).collect();
        nodes.sort_by_key(|n| n.id);
        let classes = classes(&nodes, mark);
        let epochs = scale(&nodes);
        let settings = nodes.iter().map(|n| snapshot.settings_of(n)).collect();
        Self { nodes, settings, classes, epochs, forced: Vec::new() }
    }

    /// Like [`Self::new`], but in the order of `ids` if the names of the nodes make no difference. Pairs
    /// of masters that differ only by their names then have equal worlds, which are explored once.
    ///
    /// Names decide only if two masters have one epoch. If all have different ones and know the
    /// greatest, this can happen only to nodes that take a new epoch: `rising`. They keep their order.
    pub(super) fn by_role(
        snapshot: &'a Cluster,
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
        let settings = nodes.iter().map(|n| snapshot.settings_of(n)).collect();
        Self { nodes, settings, classes, epochs, forced: Vec::new() }
    }

    /// Returns the name of a node in the small cluster.
    pub(super) fn name(&self, id: &NodeId) -> String {
        let position = self.nodes.iter().position(|n| n.id == *id);
        position.map_or_else(|| "nobody".into(), |n| format!("node_{n}"))
    }

    /// Returns the names of all nodes except these.
    pub(super) fn others(&self, not: &[NodeId]) -> Vec<String> {
        self.nodes.iter().filter(|n| !not.contains(&n.id)).map(|n| self.name(&n.id)).collect()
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

    /// Returns the tables `[[node]]` of its scenario. `rules` replaces the rules of all nodes. An
    /// `opened` slot is marked at its source and its target, and at their replicas if these know the
    /// open slots of their masters.
    pub(super) fn tables(&self, rules: Option<&str>, opened: Option<&Opened>) -> String {
        let mut text = String::new();
        for (i, node) in self.nodes.iter().enumerate() {
            self.table(&mut text, i, node, rules, opened);
        }
        text
    }

    fn table(&self, text: &mut String, i: usize, node: &Node, rules: Option<&str>, opened: Option<&Opened>) {
        let claims = |viewer: usize, owner: usize| {
            let owned = self.classes.iter().enumerate().filter(|(_, c)| c.owners[viewer] == owner as u8 + 1);
            owned.map(|(n, _)| n).collect::<Vec<_>>()
        };
        let slots = if node.is_master() { claims(i, i) } else { Vec::new() };
        let epoch = if node.is_master() { self.epoch(node.epoch) } else { 0 };
        let _ = writeln!(text, "[[node]]\nname = \"node_{i}\"\nepoch = {epoch}\nslots = {slots:?}");
        let _ = writeln!(text, "current_epoch = {}", self.epoch(node.current_epoch));
        if rules.is_none() && node.server.rules_name() != self.usual_rules() {
            let _ = writeln!(text, "rules = \"{}\"", node.server.rules_name());
        }
        if node.is_down {
            let _ = writeln!(text, "down = true");
        }
        let position = |id: &NodeId| self.nodes.iter().position(|n| n.id == *id);
        if let Some(master) = node.master.as_ref().and_then(position) {
            let _ = writeln!(text, "replica_of = \"node_{master}\"");
            if !node.is_down && self.nodes[master].is_master() && !self.nodes[master].is_down {
                let _ = writeln!(text, "has_report = true");
            }
            if node.no_failover && !self.forced.contains(&self.nodes[master].id) {
                let _ = writeln!(text, "no_failover = true");
            }
        }
        // CLUSTER NODES of a replica does not show the open slots that its master has reported.
        let master = node.master.filter(|_| knows_open_slots(node, rules));
        let shows = self.nodes.iter().find(|n| Some(n.id) == master).unwrap_or(&node);
        for (name, open) in [("migrating", &shows.migrating), ("importing", &shows.importing)] {
            let there = self.classes.iter().enumerate().filter_map(|(n, class)| {
                // A world cannot start with a slot in state MIGRATING at a node that does not own
                // it.
                if name == "migrating" && node.is_master() && !slots.contains(&n) {
                    return None;
                }
                let other = open.get(&class.example).and_then(position)?;
                Some(format!("[{n}, \"node_{other}\"]"))
            });
            let mut list: Vec<String> = there.collect();
            if let Some(Opened { slot, from, to }) = opened {
                let (at, other) = if name == "migrating" { (from, to) } else { (to, from) };
                list.extend((*at == shows.id).then(|| format!("[{slot}, \"{}\"]", self.name(other))));
            }
            if !list.is_empty() {
                let _ = writeln!(text, "{name} = [{}]", list.join(", "));
            }
        }
        let mut knows = vec![format!("\"node_{i}\"")];
        let mut believes = Vec::new();
        for (j, other) in self.nodes.iter().enumerate().filter(|(j, _)| *j != i) {
            let Some(seen) = node.view.iter().find(|seen| seen.id == other.id) else { continue };
            knows.push(format!("\"node_{j}\""));
            let mut belief = vec![format!("node = \"node_{j}\"")];
            // For a replica, CLUSTER NODES shows the epoch of its master.
            let actual = if other.is_master() { self.epoch(other.epoch) } else { 0 };
            if self.epoch(seen.epoch) != actual {
                belief.push(format!("epoch = {}", self.epoch(seen.epoch)));
            }
            let (seen_slots, own) = (claims(i, j), claims(j, j));
            let own = if other.is_master() { own } else { Vec::new() };
            if seen_slots != own {
                belief.push(format!("slots = {seen_slots:?}"));
            }
            if seen.flags.any(Flags::FAIL) {
                belief.push("flag = \"fail\"".into());
            } else if seen.flags.any(Flags::PFAIL) {
                belief.push("flag = \"pfail\"".into());
            }
            let master = seen.master.filter(|_| seen.flags.any(Flags::REPLICA));
            if master != other.master && master.is_none_or(|m| position(&m).is_some()) {
                let name = master.and_then(|m| position(&m)).map_or(String::new(), |m| format!("node_{m}"));
                belief.push(format!("replica_of = \"{name}\""));
            }
            if belief.len() > 1 {
                believes.push(format!("{{ {} }}", belief.join(", ")));
            }
        }
        if knows.len() < self.nodes.len() {
            let _ = writeln!(text, "knows = [{}]", knows.join(", "));
        }
        if !believes.is_empty() {
            let _ = writeln!(text, "believes = [{}]", believes.join(", "));
        }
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
    for slot in 0..SLOTS {
        let owners: Vec<u8> = views.iter().map(|view| view[usize::from(slot)]).collect();
        let open = nodes.iter().flat_map(|n| [n.migrating.get(&slot), n.importing.get(&slot)]);
        let open: Vec<u8> = open.map(|other| other.map_or(0, position)).collect();
        let mark = mark(slot);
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
        class.all.insert(Slot::new(slot));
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
