//! Builds the small worlds for a reshard. One slot of each pair of masters moves, while clients
//! write and nodes fail.

mod crashes;
mod jobs;
mod pair;
mod reads;
mod script;

use std::collections::BTreeSet;

use slotproof_model::NodeId;
use slotproof_model::recipe::{SlotMove, Step, Wait};

use super::delays::awaited_replica;
use super::draft::Draft;
use super::harmful;
use super::snapshot::{Node, Snapshot};
use super::trial::Trial;
use super::words::shown;
use super::{Faults, Part, Tool, Way};
use crate::admin::manager::{Move, quote, set_of};
pub(super) use pair::{Pair, pairs};
pub(super) use reads::check_reads;

/// Returns what can happen in these moves, and no world has.
pub(super) fn not_in_worlds(snapshot: &Snapshot, moves: &[Move], way: &Way, faults: Faults) -> Vec<String> {
    let followed: BTreeSet<NodeId> = snapshot.nodes.iter().filter_map(|n| n.master).collect();
    let is_guarded = |it: &Move| way.tool.guards([it.from, it.to].iter().filter_map(|id| snapshot.node(id)));
    let waits = |it: &Move| {
        let is_wait = |step: &Step| matches!(step, Step::Wait(Wait::Replica(id)) if followed.contains(id));
        !is_guarded(it) && SlotMove::new(it.from, it.to).steps().iter().any(is_wait)
    };
    let pairs: Vec<&Move> =
        moves.chunk_by(|a, b| (a.from, a.to) == (b.from, b.to)).map(|it| &it[0]).collect();
    let may_be_replaced = pairs.iter().any(|it| followed.contains(&it.from) || followed.contains(&it.to));
    if let Some(atomic) = way.atomic {
        return jobs::not_in_worlds(atomic, way.tool, faults, may_be_replaced);
    }
    let keeps_notes = |it: &Move| {
        let rules = snapshot.node(&it.to).map(|n| n.server.all_rules());
        rules.is_some_and(|rules| rules.not_claiming && !rules.del_slot_clears_not_claiming)
    };
    let all = [
        (pairs.iter().any(|it| is_guarded(it) && keeps_notes(it)), harmful::OLD_NOTE),
        (pairs.iter().any(|it| is_guarded(it) && followed.contains(&it.to)), harmful::MISSED_BATCH),
        (
            pairs.iter().any(|it| is_guarded(it)),
            "the tool's waits for agreement and for replicas while no slot is open (a world goes on at once)",
        ),
        (pairs.iter().any(|it| waits(it)), "the tool's wait for a replica (WAIT; a world goes on at once)"),
        (may_be_replaced, "a master that an operator replaces while slots move (CLUSTER FAILOVER)"),
        (
            may_be_replaced,
            "what the tool does after a failover with two different copies of a key, and with the other masters",
        ),
    ];
    all.into_iter()
        .filter(|(applies, _)| *applies && way.tool == Tool::Slotproof)
        .map(|(_, text)| text.into())
        .collect()
}

/// Advice names at most this number of nodes.
const MAX_NAMED: usize = 4;

impl Part for Pair {
    fn sentence(&self, snapshot: &Snapshot) -> String {
        let slots = if self.slots.len() == 1 { "slot" } else { "slots" };
        format!(
            "{slots} {} from {} to {}",
            shown(&self.slots),
            snapshot.address(&self.from),
            snapshot.address(&self.to)
        )
    }

    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial> {
        let (observers, parts) = observers(snapshot, [&self.from, &self.to]);
        self.worlds(snapshot, faults, way, &observers, parts)
    }

    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)> {
        let mut ways = Vec::new();
        if way.tool != Tool::Slotproof {
            let text = format!(
                "Use slotproof cluster in place of {}",
                way.tool.command().trim_end_matches(" --cluster")
            );
            let command = Some(format!("slotproof cluster reshard {}", quote(snapshot.address(&self.from))));
            ways.push((text, Way { tool: Tool::Slotproof, command, ..way.clone() }));
        }
        let target = snapshot.address(&self.to);
        let (host, port) = target.rsplit_once(':').unwrap_or_default();
        let bump = format!("redis-cli -h {} -p {port} CLUSTER BUMPEPOCH", quote(host));
        ways.push((
            format!("Send CLUSTER BUMPEPOCH to {target} first, and wait until CLUSTER NODES of all masters shows its new epoch"),
            Way { bump_first: true, command: Some(bump), ..way.clone() },
        ));
        ways.extend(super::part::hardened(snapshot, way));
        // The worlds of this pair stand for those of other pairs too, so the advice is for all.
        let may_replace = |n: &&Node| n.master.is_some_and(|id| self.masters.contains(&id)) && !n.no_failover;
        let replicas: Vec<&str> =
            snapshot.nodes.iter().filter(may_replace).map(|n| n.address.as_str()).collect();
        if !replicas.is_empty() {
            let text = format!(
                "Set cluster-replica-no-failover to yes at {} meanwhile, and restart a master that \
                 crashes. A permanent failure stays NOT SAFE",
                if replicas.len() > MAX_NAMED {
                    "each replica of these masters".into()
                } else {
                    replicas.join(", ")
                }
            );
            ways.push((text, Way { no_failover: true, ..way.clone() }));
        }
        ways
    }

    fn delays_left_out(&self, snapshot: &Snapshot, way: &Way) -> Vec<&'static str> {
        let masters = [self.from, self.to];
        let mut all = Vec::new();
        if !self.given_before.is_empty() && self.empties_source(snapshot) {
            all.push("a stale heartbeat when a source with several targets gives its last slot away");
        }
        if self.delays_lack_clients(snapshot, way) {
            all.push("requests of clients together with a delay, when a source gives its last slot away");
        }
        // No job waits for a replica, and a replica is slow in each of its worlds.
        if way.atomic.is_some() {
            return all;
        }
        if masters.iter().any(|id| awaited_replica(snapshot, id).is_some()) {
            all.extend([
                "a slow replica that is marked as failed, for which its master stops waiting",
                "a slow replica together with a fault other than the permanent failure of its master",
                "a slow replica together with messages under way, when the target takes the slot and fails \
                 permanently",
            ]);
        }
        if masters
            .iter()
            .any(|id| snapshot.replica_of(id).is_some() && awaited_replica(snapshot, id).is_none())
        {
            all.push("commands that wait for a slow replica, at masters that hold no reply for it");
        }
        all
    }

    fn left_out(&self, snapshot: &Snapshot, crashes: u8, way: &Way) -> Vec<&'static str> {
        let mut all = vec![
            "requests of clients while the target is replaced, or a replica restarts",
            "requests of clients together with commands, while another master is replaced",
        ];
        if way.atomic.is_some() {
            all.push("requests of clients while the source is replaced");
        } else if snapshot.voters().all(|n| n.id != self.to) && snapshot.replica_of(&self.from).is_some() {
            all.push(
                "the commands after an empty target has taken its first slot, while the source is replaced",
            );
        }
        let has_replica = |id: &NodeId| snapshot.replica_of(id).is_some();
        if snapshot.voters().all(|n| n.id != self.to) && !has_replica(&self.to) {
            all.push(harmful::NEW_LONE_MASTER);
        }
        let voters = snapshot.voters().count();
        if voters <= 2 && (has_replica(&self.from) || has_replica(&self.to)) {
            all.push(harmful::ONE_OF_TWO_MASTERS);
        }
        if snapshot
            .nodes
            .iter()
            .any(|n| n.is_down && n.master.is_some_and(|id| id == self.from || id == self.to))
        {
            all.push("the return of a replica that is marked as failed");
        }
        all.push("what the operator does after an error, such as fix");
        if crashes > 1 {
            all.push("requests of clients together with commands, while a replica and something else crash");
            all.push(harmful::NEW_MASTER_ENDS);
            all.push("crashes whose world would need more than seven nodes");
        }
        all
    }
}

impl Pair {
    /// Whether the source gives its last slot away.
    fn empties_source(&self, snapshot: &Snapshot) -> bool {
        snapshot.node(&self.from).is_some_and(|n| n.slots.len() == self.slots.len() + self.given_before.len())
    }

    /// Whether the source has several slots, and gives all of them to this target.
    fn takes_all_of_several(&self, snapshot: &Snapshot) -> bool {
        self.slots.len() > 1 && self.given_before.is_empty() && self.empties_source(snapshot)
    }

    /// Whether only the first slot meets clients and a delay together. At the last slot, a client
    /// makes worlds of millions of states. A test in `stored` compares them with those without one.
    fn delays_lack_clients(&self, snapshot: &Snapshot, way: &Way) -> bool {
        let masters = [self.from, self.to].into_iter().filter_map(|id| snapshot.node(&id));
        way.atomic.is_none() && way.tool.guards(masters) && self.takes_all_of_several(snapshot)
    }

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
        trials.extend(crashes::Worlds::new(self, snapshot, way, observers, present).all(faults.crashes));
        trials.extend(faults.power(&quiet, ""));
        if self.with_others && faults.power_failures > 0 {
            let later = self.after_another_slot(snapshot, &ids);
            let cast = self.cast(&later, &ids);
            trials.extend(faults.power(&self.draft(&cast, way), " after other slots have moved"));
        }
        trials.extend(faults.cut(&quiet));
        if self.takes_all_of_several(snapshot) {
            let first = Self { slots: set_of(self.slots.iter().take(1).map(u16::from)), ..self.clone() };
            trials.extend(first.with_delays(snapshot, way, &ids[2..]));
        }
        trials.extend(self.with_delays(snapshot, way, &ids[2..]));
        if let Some(atomic) = way.atomic {
            trials.extend(self.job_worlds(snapshot, &quiet, faults, (way, atomic)));
        }
        trials
    }

    /// Returns the worlds with a late heartbeat or a slow replica, and no fault. Each has one of these
    /// observers or one replica, because a further node would make it many times as large.
    fn with_delays(&self, snapshot: &Snapshot, way: &Way, observers: &[NodeId]) -> Vec<Trial> {
        // If the source loses its last slot, a late heartbeat makes a world of millions of states.
        let alone = Self { given_before: set_of([]), ..self.clone() };
        let cast = |third: Option<NodeId>| {
            alone.cast(snapshot, &[self.from, self.to].into_iter().chain(third).collect::<Vec<_>>())
        };
        let clients = usize::from(!self.delays_lack_clients(snapshot, way));
        let thirds = observers.iter().copied().map(Some).chain(observers.is_empty().then_some(None));
        let late =
            thirds.map(|third| Trial::late_heartbeat(&Draft { clients, ..self.draft(&cast(third), way) }));
        let replicas =
            [self.from, self.to].into_iter().filter_map(|master| awaited_replica(snapshot, &master));
        let slow = replicas
            .filter(|_| way.atomic.is_none())
            .map(|it| Trial::slow_replica(&Draft { clients, ..self.draft(&cast(Some(it.id)), way) }, it));
        late.chain(slow).collect()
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
        Snapshot::of(nodes)
    }
}

/// Returns the masters with slots that take no part in a move, and how many of them a world needs.
/// A world needs one master of each kind: they differ by whether they have the epoch of one of the two
/// moving masters. These masters come first in the list. Of each kind, the preferred master with the
/// greatest epoch is chosen. Masters with other rules or settings are preferred in other lineups.
pub(super) fn observers<'a>(snapshot: &'a Snapshot, not: [&NodeId; 2]) -> (Vec<&'a Node>, usize) {
    let epochs = not.map(|id| snapshot.node(id).map_or(0, |n| n.epoch));
    let mut all: Vec<&Node> = snapshot.voters().filter(|n| !not.contains(&&n.id)).collect();
    all.sort_by_key(|n| {
        std::cmp::Reverse((epochs.contains(&n.epoch), snapshot.preferred.contains(&n.id), n.epoch))
    });
    let part = |n: &Node| epochs.contains(&n.epoch);
    let (mut parts, mut first, mut others) = (Vec::new(), Vec::new(), Vec::new());
    for node in all {
        if parts.contains(&part(node)) {
            others.push(node);
        } else {
            parts.push(part(node));
            first.push(node);
        }
    }
    let count = first.len();
    first.extend(others);
    (first, count)
}
