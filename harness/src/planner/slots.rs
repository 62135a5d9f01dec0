//! Builds the small worlds for a reshard. One slot of each pair of masters moves, while clients
//! write and nodes fail.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::{NodeId, SlotSet};

use super::cast::{Cast, Opened, shown};
use super::draft::{Draft, Key, REPLACEMENT, budget};
use super::snapshot::{Node, Snapshot};
use super::trial::Trial;
use super::{By, Faults, Part, Way};
use crate::manager::set_of;
use crate::reshard::Move;

/// Slots that move from one master to another.
#[derive(Clone, Debug)]
pub(super) struct Pair {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) slots: SlotSet,
    /// Whether the nodes of its worlds stand in the order of their roles. A test compares both ways.
    pub(super) by_role: bool,
    /// Whether several slots move to the target.
    with_others: bool,
    /// All masters that give or take slots in the whole change.
    masters: BTreeSet<NodeId>,
}

/// The mark of the slot that moves.
const MOVES: u8 = 1;

/// The properties that are checked in each world.
const PROPERTIES: [&str; 5] = ["L1", "L2", "L5", "S7", "S8"];

/// With this number of masters, a replica can be elected without the vote of the target.
const MANY_VOTERS: usize = 5;

/// Groups moves by their pairs of masters.
pub(super) fn pairs(moves: &[Move]) -> Vec<Pair> {
    let mut slots: BTreeMap<(NodeId, NodeId), Vec<u16>> = BTreeMap::new();
    moves.iter().for_each(|it| slots.entry((it.from, it.to)).or_default().push(it.slot));
    let several = |to: NodeId| moves.iter().filter(|it| it.to == to).nth(1).is_some();
    let masters: BTreeSet<NodeId> = moves.iter().flat_map(|it| [it.from, it.to]).collect();
    let pair = |((from, to), slots)| Pair {
        from,
        to,
        slots: set_of(slots),
        by_role: true,
        with_others: several(to),
        masters: masters.clone(),
    };
    slots.into_iter().map(pair).collect()
}

impl Part for Pair {
    fn sentence(&self, snapshot: &Snapshot) -> String {
        let called = |id| snapshot.node(id).map_or_else(|| id.to_string(), |n: &Node| n.address.clone());
        let slots = if self.slots.len() == 1 { "slot" } else { "slots" };
        format!("{slots} {} from {} to {}", shown(&self.slots), called(&self.from), called(&self.to))
    }

    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial> {
        let (observers, parts) = observers(snapshot, [&self.from, &self.to]);
        self.worlds(snapshot, faults, way, &observers, parts)
    }

    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)> {
        let called = |id| snapshot.node(id).map_or("?", |n: &Node| &n.address);
        let mut ways = Vec::new();
        if way.by != By::Slotproof {
            let text = "Use slotproof cluster in place of redis-cli: it waits until the target knows the epoch of the source, and goes on if a replica replaces a master";
            ways.push((text.to_string(), Way { by: By::Slotproof, ..way.clone() }));
        }
        let target = called(&self.to);
        ways.push((
            format!("Send CLUSTER BUMPEPOCH to {target} first, and wait until CLUSTER NODES of all masters shows its new epoch"),
            Way { bump_first: true, ..way.clone() },
        ));
        ways.extend(super::remedy::hardened(snapshot, way));
        // The worlds of this pair stand for those of other pairs too, so the advice is for all.
        let may_replace = |n: &&Node| n.master.is_some_and(|id| self.masters.contains(&id)) && !n.no_failover;
        let replicas: Vec<&str> =
            snapshot.nodes.iter().filter(may_replace).map(|n| n.address.as_str()).collect();
        if !replicas.is_empty() {
            let text = format!(
                "Set cluster-replica-no-failover to yes at {} while the slots move. If a master ends meanwhile, start it again: \
                 its slots are not served until then",
                replicas.join(", ")
            );
            ways.push((text, Way { no_failover: true, ..way.clone() }));
        }
        ways
    }

    fn left_out(&self) -> Vec<&'static str> {
        vec![
            "requests of clients while the target is replaced, or a replica starts again",
            "requests of clients together with commands, while another master is replaced",
        ]
    }
}

impl Pair {
    /// Returns its worlds. Those in which no master is replaced include the first `present`
    /// observers.
    pub(super) fn worlds(
        &self,
        snapshot: &Snapshot,
        faults: Faults,
        way: &Way,
        observers: &[&Node],
        present: usize,
    ) -> Vec<Trial> {
        let mut ids = vec![self.from, self.to];
        ids.extend(observers.iter().map(|n| n.id).take(present));
        let cast = self.cast(snapshot, &ids);
        let quiet = self.draft(&cast, way);
        let mut trials = vec![Trial::new("", &quiet)];
        let crashes = faults.crashes;
        if crashes > 0 {
            let stops = Draft { deaths: crashes, again: self.script(&cast, way, true), ..quiet.clone() };
            trials.push(Trial::new("the operator's program ends at any moment", &stops));
            let restarts = quiet.with_short_fault("crashes", crashes);
            trials.push(Trial::new("a master ends and starts again at once", &restarts));
            for master in [&self.from, &self.to] {
                trials.extend(self.replacement(
                    snapshot,
                    master,
                    &observers[..observers.len().min(1)],
                    crashes,
                    way,
                ));
            }
            if snapshot.voters().count() >= MANY_VOTERS {
                trials.extend(self.replacement(
                    snapshot,
                    &self.from,
                    &observers[..MAX_OBSERVERS],
                    crashes,
                    way,
                ));
            }
            trials.extend(self.replica_ends(snapshot, crashes, way));
            trials.extend(self.observer_ends(snapshot, observers, crashes, way));
        }
        trials.extend(faults.power(&quiet, ""));
        if self.with_others && faults.power_failures > 0 {
            let later = self.after_another_slot(snapshot, &ids);
            let cast = self.cast(&later, &ids);
            trials.extend(faults.power(&self.draft(&cast, way), " after other slots have moved"));
        }
        trials.extend(faults.cut(&quiet));
        trials
    }

    /// Returns worlds in which a replica of the source or of the target ends. It may be away for any
    /// time, or for good. Replicas of other masters need no world: the move waits for none of them,
    /// and they do not vote.
    fn replica_ends(&self, snapshot: &Snapshot, crashes: u8, way: &Way) -> Vec<Trial> {
        let replicas = [&self.from, &self.to].into_iter().filter_map(|master| snapshot.replica_of(master));
        let trials = |replica: &Node| {
            let cast = self.cast(snapshot, &[self.from, self.to, replica.id]);
            // With clients, the world with a restart would take as long as all others together.
            [("deaths", 1, "for good"), ("crashes", 0, "and starts again")].map(|(kind, clients, end)| {
                let mut draft = Draft { clients, ..self.draft(&cast, way) };
                draft.faults = vec![budget(kind, crashes, &[cast.name(&replica.id)])];
                // No master acts on the suspicion of a replica.
                draft.options.push("pauses_below_timeout = true");
                Trial::new(format!("the replica {} ends {end}", replica.address), &draft)
            })
        };
        replicas.flat_map(trials).collect()
    }

    /// Returns worlds in which a master that neither gives nor takes slots ends for good: one with a
    /// replica, which takes a new epoch while the target does, and one without.
    fn observer_ends(&self, snapshot: &Snapshot, observers: &[&Node], crashes: u8, way: &Way) -> Vec<Trial> {
        let successor =
            |master: &Node| snapshot.replica_of(&master.id).filter(|replica| !replica.no_failover);
        let trial = |is_replaced: bool| {
            let master = observers.iter().find(|master| successor(master).is_some() == is_replaced)?;
            let replica =
                successor(master).filter(|_| !way.no_failover || !self.masters.contains(&master.id));
            let mut ids = vec![self.from, self.to, master.id];
            ids.extend(replica.map(|replica| replica.id));
            let cast = self.cast(snapshot, &ids);
            let mut draft = self.draft(&cast, way);
            if replica.is_some() {
                draft.clients = 0;
                draft.properties.push("L4");
            }
            let end = if is_replaced { "and its replica replaces it" } else { "and is not replaced" };
            let fault = format!("another master ends for good, {end}");
            Some(Trial::new(fault, &draft.with_death(&[master.id], crashes)))
        };
        [true, false].into_iter().filter_map(trial).collect()
    }

    /// Whether a line of the script is the wait for the epoch of the source, and the target knows
    /// that epoch already. A world without this line is smaller.
    fn is_needless_wait(&self, snapshot: &Snapshot, line: &str, way: &Way) -> bool {
        let Some((from, to)) = snapshot.node(&self.from).zip(snapshot.node(&self.to)) else { return false };
        line.starts_with("wait")
            && !way.bump_first
            && to.current_epoch >= from.epoch
            && to.epoch != from.epoch
    }

    /// Returns these nodes as they are when another slot has moved to the target. The target has
    /// taken the greatest epoch, and the others may not have heard of it. So the target takes the
    /// next slot without a new epoch. In Redis this step is then not forced to the disk.
    fn after_another_slot(&self, snapshot: &Snapshot, ids: &[NodeId]) -> Snapshot {
        let greatest = snapshot.nodes.iter().map(|n| n.current_epoch).max().unwrap_or(0);
        let mut nodes: Vec<Node> = snapshot.nodes.iter().filter(|n| ids.contains(&n.id)).cloned().collect();
        for target in nodes.iter_mut().filter(|n| n.id == self.to) {
            target.epoch = greatest.saturating_add(1);
            target.current_epoch = target.epoch;
        }
        Snapshot { nodes }
    }

    fn cast<'a>(&self, snapshot: &'a Snapshot, ids: &[NodeId]) -> Cast<'a> {
        let moves = |slot: u16| self.slots.contains(slotproof_model::Slot::new(slot));
        let mark = |slot| if moves(slot) { MOVES } else { 0 };
        let rises = |id: &NodeId| *id == self.to || snapshot.node(id).is_some_and(|n| !n.is_master());
        let rising: Vec<NodeId> = ids.iter().copied().filter(rises).collect();
        if self.by_role {
            Cast::by_role(snapshot, ids, &rising, mark)
        } else {
            Cast::new(snapshot, ids, mark)
        }
    }

    /// Returns worlds in which one master of the pair fails for good and its replica replaces it. If
    /// the replica may not do so, or `way` forbids it, the master starts again later. The commands are
    /// split between two worlds: those until the keys have moved, and the others. If the source
    /// fails, a third world has clients in place of the commands.
    fn replacement(
        &self,
        snapshot: &Snapshot,
        master: &NodeId,
        observers: &[&Node],
        crashes: u8,
        way: &Way,
    ) -> Vec<Trial> {
        let Some(replica) = snapshot.replica_of(master) else { return Vec::new() };
        let many = observers.len() > 1;
        let returns = way.no_failover || replica.no_failover;
        let mut ids = vec![self.from, self.to];
        ids.extend((!returns).then_some(replica.id));
        ids.extend(observers.iter().map(|n| n.id));
        let mut cast = self.cast(snapshot, &ids);
        if many {
            // The other masters are a majority without the target. So the target is included as a
            // node that does not vote.
            cast = cast.without_own_slots(&self.to);
        }
        let slot = cast.marked(MOVES).unwrap_or(0);
        let mut draft = self.draft(&cast, way);
        draft.opened = Some(Opened { slot, from: self.from, to: self.to });
        draft.options = REPLACEMENT.to_vec();
        let kind = if returns { "crashes" } else { "deaths" };
        draft.faults = vec![budget(kind, crashes, &[cast.name(master)])];
        // Without the replica in the world, L4 has no subject.
        draft.properties.extend((!returns).then_some("L4"));
        draft.properties.iter_mut().filter(|p| **p == "S6").for_each(|p| *p = "S6m");
        let address = snapshot.node(master).map(|n| n.address.clone()).unwrap_or_default();
        // The commands may end in the middle of the move.
        draft.properties.retain(|property| *property != "L5");
        let script = std::mem::take(&mut draft.script);
        let is_move = |line: &String| line.contains(" -> ");
        let moved = script.iter().position(is_move).map_or(0, |n| n + 1);
        let (opens, goes_on) = self.afterwards(&cast, master, &replica.id);
        let trial = |when: &str, hazard: &'static str, mut draft: Draft<'_>| {
            draft.script.retain(|line| !self.is_needless_wait(snapshot, line, way));
            draft.afterwards.retain(|_| !returns);
            draft.forget_views_of(&[cast.name(master)]);
            let fault = match replica.no_failover {
                true => format!("{address} ends {when}, and starts again"),
                false => {
                    format!("{address} ends for good {when}, and its replica {} replaces it", replica.address)
                }
            };
            Trial { hazard: (!returns).then_some(hazard), ..Trial::new(fault, &draft) }
        };
        let is_target = *master == self.to;
        let afterwards = if way.by == By::Slotproof { [&opens[..], &goes_on].concat() } else { Vec::new() };
        let first =
            Draft { script: script[..moved].to_vec(), afterwards, opened: None, clients: 0, ..draft.clone() };
        let mut last = Draft { script: script[moved..].to_vec(), opened: draft.opened, ..first.clone() };
        last.keys.iter_mut().for_each(|key| key.at = cast.name(&self.to));
        if many {
            // With all commands this world has twice as many states. The world with one observer has them.
            let owns = last.script.iter().position(|line| line.contains(" NODE "));
            last.script.truncate(owns.map_or(0, |n| n + 1));
        }
        // A target that has all keys and becomes the owner does not need its source any more.
        last.afterwards.retain(|_| is_target);
        let mut trials = vec![
            trial("while keys move", if is_target { "H47" } else { "H11" }, first),
            trial("when the slot gets its new owner", if is_target { "H05" } else { "H01" }, last),
        ];
        if !is_target {
            trials.push(trial(
                "while clients change keys of an open slot",
                "H48",
                Draft { afterwards: opens, ..draft },
            ));
        }
        trials
    }

    /// Returns the commands with which `slotproof cluster` goes on when a replica has replaced a
    /// master that ended: it moves the slot again, from or to the replica (`reshard/replaced.rs`).
    /// The first list opens the slot, and the second one has the rest.
    fn afterwards(&self, cast: &Cast<'_>, ended: &NodeId, replica: &NodeId) -> (Vec<String>, Vec<String>) {
        let slot = cast.marked(MOVES).unwrap_or(0);
        let now = |id: &NodeId| cast.name(if id == ended { replica } else { id });
        let (a, b, new) = (now(&self.from), now(&self.to), cast.name(replica));
        let other = if *ended == self.from { &b } else { &a };
        let mut script = vec![format!("wait {new}.is_master && {other}.sees({new}).is_master")];
        script.extend((*ended == self.from).then(|| format!("{b}?: SETSLOT {slot} NODE {a}")));
        script.extend([
            format!("{b}?: SETSLOT {slot} IMPORTING {a}"),
            format!("{a}?: SETSLOT {slot} MIGRATING {b}"),
        ]);
        let rest = vec![
            // The tool compares both copies of a key. Without clients they are equal.
            format!("{a} -> {b}: MOVE {slot} REPLACE"),
            wait_epochs(&a, &b),
            format!("{b}: SETSLOT {slot} NODE {b}"),
            format!("{a}?: SETSLOT {slot} NODE {b}"),
        ];
        (script, rest)
    }

    fn draft<'a>(&self, cast: &'a Cast<'a>, way: &Way) -> Draft<'a> {
        let slot = cast.marked(MOVES).unwrap_or(0);
        Draft {
            clients: 1,
            keys: vec![Key { name: "key", slot, at: cast.name(&self.from), exists: true }],
            script: self.script(cast, way, false),
            properties: ["S6"].into_iter().chain(PROPERTIES).collect(),
            rules: way.rules,
            ..Draft::new(cast, "A slot moves, as slotproof plan was asked.")
        }
    }

    /// Returns the commands for one slot. With `again`, they follow an interrupted attempt, so a
    /// node may refuse steps that it has done already.
    fn script(&self, cast: &Cast<'_>, way: &Way, again: bool) -> Vec<String> {
        let (a, b) = (cast.name(&self.from), cast.name(&self.to));
        let slot = cast.marked(MOVES).unwrap_or(0);
        let masters = |not: &[NodeId]| {
            let replicas = cast.nodes.iter().filter(|n| !n.is_master()).map(|n| n.id);
            cast.others(&replicas.chain(not.iter().copied()).collect::<Vec<_>>())
        };
        let mut script = Vec::new();
        if way.bump_first {
            script.push(format!("{b}: BUMPEPOCH"));
            script
                .extend(masters(&[self.to]).iter().map(|n| format!("wait {n}.sees({b}).epoch >= {b}.epoch")));
        }
        let may = if again { "?" } else { "" };
        script.push(format!("{b}{may}: SETSLOT {slot} IMPORTING {a}"));
        script.push(format!("{a}{may}: SETSLOT {slot} MIGRATING {b}"));
        script.push(format!("{a} -> {b}: MOVE {slot}"));
        if way.by == By::Slotproof {
            script.push(wait_epochs(&a, &b));
        }
        script.push(format!("{b}: SETSLOT {slot} NODE {b}"));
        script.push(format!("{a}?: SETSLOT {slot} NODE {b}"));
        script
            .extend(masters(&[self.from, self.to]).iter().map(|n| format!("{n}?: SETSLOT {slot} NODE {b}")));
        script
    }
}

/// Returns the line with which `slotproof cluster` waits until the claim of the target will win
/// against that of the source.
fn wait_epochs(from: &str, to: &str) -> String {
    format!("wait {to}.current_epoch >= {from}.epoch && ({to}.epoch != {from}.epoch || {to}.epoch == 0)")
}

/// The greatest number of masters in a world that neither give nor take slots.
const MAX_OBSERVERS: usize = 2;

/// Returns the masters with slots that take no part in a move, and how many of them a world needs.
/// A world needs one master of each kind: they differ by their rules, and by whether they have the
/// epoch of one of the two moving masters. These masters come first in the list. Of each kind, the
/// master with the greatest epoch is chosen.
pub(super) fn observers<'a>(snapshot: &'a Snapshot, not: [&NodeId; 2]) -> (Vec<&'a Node>, usize) {
    let epochs = not.map(|id| snapshot.node(id).map_or(0, |n| n.epoch));
    let mut all: Vec<&Node> = snapshot.voters().filter(|n| !not.contains(&&n.id)).collect();
    all.sort_by_key(|n| std::cmp::Reverse((epochs.contains(&n.epoch), n.epoch)));
    let part = |n: &Node| (n.server.rules, epochs.contains(&n.epoch));
    let (mut parts, mut first, mut others) = (Vec::new(), Vec::new(), Vec::new());
    for node in all {
        if parts.contains(&part(node)) {
            others.push(node);
        } else {
            parts.push(part(node));
            first.push(node);
        }
    }
    let count = first.len().min(MAX_OBSERVERS);
    first.extend(others);
    (first, count)
}
