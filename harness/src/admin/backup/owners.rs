//! Finds out from each server's nodes.conf which keys of its files count, and whose files are
//! missing.
//!
//! A node rewrites nodes.conf at once, but its dump only at the next save. So a dump may still have
//! the keys of slots that have moved away, and a server deletes them when it starts.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::{Epoch, NodeId, SLOTS, SavedNode, Slot, SlotSet, nodes_conf};

use super::folders::Server;
use crate::admin::manager::{counted, ranges_text, set_of};

/// A nodes.conf.
pub(super) struct Conf {
    pub(super) text: Vec<u8>,
    pub(super) id: NodeId,
    /// The master of the node, if it is a replica.
    pub(super) master: Option<NodeId>,
    lines: Vec<Line>,
    /// Each open slot, and the master that it was moving to.
    moves: Vec<(Slot, NodeId)>,
}

/// A node in a nodes.conf. It has ranges, because a set for each line of each file would take
/// gigabytes.
struct Line {
    id: NodeId,
    address: String,
    epoch: Epoch,
    ranges: Vec<(Slot, Slot)>,
}

/// The greatest config epoch with which a server of the backup claims each slot, and its shard.
type Claims = BTreeMap<Slot, (Epoch, NodeId)>;

/// What the nodes.conf files of a backup say together. The default says nothing.
#[derive(Default)]
pub(super) struct Owners {
    /// One entry for each server, in the order of the servers.
    shares: Vec<Share>,
    missing: Vec<Missing>,
    /// The slots that were importing or migrating.
    pub(super) open: BTreeSet<Slot>,
}

/// The slots of one server.
struct Share {
    /// The slots that its shard owns, if it has a nodes.conf.
    owned: Option<SlotSet>,
    /// The slots whose keys count.
    kept: SlotSet,
}

/// Slots that a nodes.conf gives to one master, and that none of the servers owns.
struct Missing {
    master: String,
    slots: SlotSet,
    /// Whether the keys could be in the files anyway: one has no nodes.conf, or the master is
    /// there.
    may_be_there: bool,
}

impl Conf {
    pub(super) fn parse(text: Vec<u8>) -> Option<Self> {
        let saved = nodes_conf::parse(&text).ok()??.saved;
        let (id, master) = (saved.me, saved.nodes.iter().find(|it| it.id == saved.me)?.master);
        let imports = saved.importing.into_keys().map(|slot| (slot, master.unwrap_or(id)));
        let moves = imports.chain(saved.migrating).collect();
        Some(Self { text, id, master, lines: saved.nodes.iter().map(Line::of).collect(), moves })
    }

    /// Returns the slots of the node's shard.
    pub(super) fn slots(&self) -> SlotSet {
        set_of(self.own_line().into_iter().flat_map(Line::slots).map(u16::from))
    }

    /// Returns the node, or its master.
    fn shard(&self) -> NodeId {
        self.master.unwrap_or(self.id)
    }

    fn own_line(&self) -> Option<&Line> {
        self.lines.iter().find(|line| line.id == self.shard())
    }
}

impl Line {
    fn of(node: &SavedNode) -> Self {
        let address = format!("{}:{}", node.address.ip, node.address.port);
        Self { id: node.id, address, epoch: node.config_epoch, ranges: node.slots.ranges().collect() }
    }

    fn slots(&self) -> impl Iterator<Item = Slot> {
        self.ranges.iter().flat_map(|&(first, last)| u16::from(first)..=last.into()).map(Slot::new)
    }
}

impl Owners {
    pub(super) fn of(servers: &[Server]) -> Self {
        let share = |_| Share { owned: None, kept: set_of(0..SLOTS) };
        let mut owners = Self { shares: servers.iter().map(share).collect(), ..Self::default() };
        let has_unknown = servers.iter().any(|server| server.conf.is_none());
        for cluster in clusters(servers) {
            let claims = claims(&cluster);
            owners.divide(&cluster, &claims);
            owners.find_missing(&cluster, &claims, has_unknown);
        }
        owners
    }

    /// Gives each server of one cluster its slots.
    fn divide(&mut self, cluster: &[(usize, &Conf)], claims: &Claims) {
        // A replica of Redis does not know what its master imports, but the source does.
        let moves = BTreeSet::from_iter(cluster.iter().flat_map(|(_, conf)| &conf.moves));
        self.open.extend(moves.iter().map(|(slot, _)| *slot));
        for (position, conf) in cluster {
            let (share, shard, mut owned) = (&mut self.shares[*position], conf.shard(), conf.slots());
            // Of two claims the one with the greater config epoch wins, as it would after a start.
            let epoch = conf.own_line().map(|line| line.epoch);
            let is_lost =
                |slot: &Slot| claims.get(slot).is_some_and(|it| Some(it.0) > epoch && it.1 != shard);
            let mut foreign = Vec::from_iter(owned.iter().filter(is_lost));
            foreign.iter().for_each(|slot| _ = owned.remove(*slot));
            // With the record of a hand-over, the loader decides which keys a master keeps.
            if conf.master.is_some() || nodes_conf::handovers(&conf.text).is_empty() {
                foreign.extend(conf.lines.iter().filter(|line| line.id != shard).flat_map(Line::slots));
            }
            foreign.retain(|slot| !moves.contains(&(*slot, shard)));
            foreign.iter().for_each(|slot| _ = share.kept.remove(*slot));
            share.owned = Some(owned);
        }
    }

    fn find_missing(&mut self, cluster: &[(usize, &Conf)], claims: &Claims, has_unknown: bool) {
        let given = BTreeSet::from_iter(cluster.iter().map(|(_, conf)| conf.shard()));
        let mut found = set_of([]);
        for (conf, line) in cluster.iter().flat_map(|(_, conf)| conf.lines.iter().map(move |it| (conf, it))) {
            let is_given = given.contains(&line.id);
            // The files of a master that was replaced don't stand for those of its successor.
            let owned =
                line.slots().filter(|slot| claims.get(slot).is_none_or(|it| !is_given && it.0 < line.epoch));
            let imports =
                conf.moves.iter().filter(|(_, target)| *target == line.id && !is_given && !has_unknown);
            let slots = owned.chain(imports.map(|(slot, _)| *slot)).filter(|slot| found.insert(*slot));
            let slots = set_of(slots.map(u16::from));
            if !slots.is_empty() {
                let may_be_there = has_unknown || is_given;
                self.missing.push(Missing { master: line.address.clone(), slots, may_be_there });
            }
        }
    }

    /// Returns the ranges of slots whose keys count, for each server.
    pub(super) fn kept_ranges(&self) -> impl Iterator<Item = Vec<(u16, u16)>> {
        let ends = |(first, last): (Slot, Slot)| (first.into(), last.into());
        self.shares.iter().map(move |share| share.kept.ranges().map(ends).collect())
    }

    /// Whether each server has a nodes.conf, and each of these slots was at rest in one of the
    /// servers.
    pub(super) fn cover(&self, wanted: &SlotSet) -> bool {
        self.shares.iter().all(|share| share.owned.is_some())
            && wanted.iter().all(|slot| self.owner(slot).is_some() && !self.open.contains(&slot))
    }

    /// Names the wanted slots of a master whose files are missing. The files have keys in the slots
    /// `used`.
    pub(super) fn gap(&self, wanted: &SlotSet, used: &SlotSet) -> Option<String> {
        let has_keys = |slot| used.contains(slot) && !self.open.contains(&slot);
        let mut gaps = self.missing.iter().filter_map(|it| {
            let slots = set_of(it.slots.iter().filter(|slot| wanted.contains(*slot)).map(u16::from));
            let is_there = slots.is_empty() || it.may_be_there && slots.iter().any(has_keys);
            (!is_there).then_some((slots, &it.master))
        });
        let (slots, master) = gaps.next()?;
        let more = match gaps.count() {
            0 => String::new(),
            others => format!(", or those of {}", counted(others, "other master")),
        };
        Some(format!("no file has the slots {} that nodes.conf gives to {master}{more}", ranges_text(&slots)))
    }

    fn owner(&self, slot: Slot) -> Option<&Share> {
        self.shares.iter().find(|share| share.owned.as_ref().is_some_and(|owned| owned.contains(slot)))
    }
}

fn claims(cluster: &[(usize, &Conf)]) -> Claims {
    let mut claims = Claims::new();
    for line in cluster.iter().filter_map(|(_, conf)| conf.own_line()) {
        let claim = (line.epoch, line.id);
        for slot in line.slots() {
            claims.entry(slot).and_modify(|best| *best = claim.max(*best)).or_insert(claim);
        }
    }
    claims
}

/// Groups the nodes.conf files that name a common node. Each comes with the position of its server.
fn clusters(servers: &[Server]) -> Vec<Vec<(usize, &Conf)>> {
    let mut groups: Vec<(BTreeSet<NodeId>, Vec<_>)> = Vec::new();
    for (position, server) in servers.iter().enumerate() {
        let Some(conf) = &server.conf else { continue };
        let mut ids = BTreeSet::from_iter(conf.lines.iter().map(|line| line.id));
        let mut members = vec![(position, conf)];
        for (known, others) in Vec::from_iter(groups.extract_if(.., |(known, _)| !known.is_disjoint(&ids))) {
            ids.extend(known);
            members.extend(others);
        }
        groups.push((ids, members));
    }
    groups.into_iter().map(|(_, members)| members).collect()
}
