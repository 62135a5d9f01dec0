//! Builds the worlds of a hand-over, and names what they leave out.
//!
//! The replicas of both shards confirm and vote, so most worlds have one replica of each shard that has any.
//! Those in which a master is away have only its own replica, and the masters that an election needs.

use slotproof_model::NodeId;

use super::{Pair, crashes};
use crate::admin::planner::cast::Cast;
use crate::admin::planner::cluster::Cluster;
use crate::admin::planner::draft::{Draft, SCHEDULES};
use crate::admin::planner::snapshot::Node;
use crate::admin::planner::trial::{Round, Trial};
use crate::admin::planner::{Faults, Tool, Way};

impl Pair {
    /// Whether its slots move by hand-over. Its masters agree on that, whatever other pairs use.
    pub(super) fn hands_over(&self, cluster: &Cluster, way: &Way) -> bool {
        let has_it = |id: &NodeId| cluster.node(id).is_some_and(|n| n.server.hands_over());
        way.atomic.is_some() && has_it(&self.from) && has_it(&self.to)
    }

    /// Like [`Self::hands_over`], for the nodes of a world.
    pub(super) fn hands_over_in(&self, cast: &Cast<'_>, way: &Way) -> bool {
        let mut masters = cast.nodes.iter().filter(|n| [self.from, self.to].contains(&n.id));
        way.atomic.is_some() && masters.all(|n| n.server.hands_over())
    }

    /// Like [`Self::worlds`], for a hand-over.
    pub(super) fn handover_worlds(
        &self,
        cluster: &Cluster,
        faults: Faults,
        way: &Way,
        observers: &[&Node],
        present: usize,
    ) -> Vec<Trial> {
        let masters = [self.from, self.to];
        let replicas = masters.iter().filter_map(|master| cluster.replica_of(master)).map(|n| n.id);
        let others: Vec<NodeId> = observers.iter().map(|n| n.id).take(present).collect();
        let shards = self.cast(cluster, &masters.into_iter().chain(replicas).collect::<Vec<_>>());
        let witnessed = self.cast(cluster, &[&masters[..], &others].concat());
        let mut trials = vec![Trial::new("", &self.draft(&witnessed, way))];
        let has_replicas = shards.nodes.len() > masters.len();
        let quiet = self.draft(if has_replicas { &shards } else { &witnessed }, way);
        trials.extend(has_replicas.then(|| Trial::new("", &quiet)));
        trials.extend(crashes::Worlds::new(self, cluster, way, observers, present).all(faults.crashes));
        trials.extend(faults.power(&quiet, ""));
        trials.extend(faults.cut(&quiet));
        trials.extend(self.with_delays(cluster, way, &others));
        let healthy =
            |fault: &str, draft: &Draft<'_>| Trial { round: Round::Delays, ..Trial::new(fault, draft) };
        trials.push(healthy("the connection of the job breaks", &quiet.with_short_fault("job_losses", 1)));
        let script =
            [quiet.script.clone(), vec![format!("{}?: CANCELSLOTMIGRATIONS", quiet.cast.name(&self.from))]];
        trials.push(healthy("the job is cancelled", &Draft { script: script.concat(), ..quiet.clone() }));
        trials
    }
}

/// Returns what no world of a hand-over has. `has_replicas` is about the masters of the moves.
pub(super) fn not_in_worlds(tool: Tool, has_replicas: bool) -> Vec<String> {
    let orders = format!(
        "all orders of the steps in worlds with replicas: each is explored under {SCHEDULES} schedules, and faults strike between any two steps"
    );
    let all = [
        (true, "more than one write of a client in a run"),
        (true, "a broken connection of the job or a cancel together with another fault"),
        (true, "the time and the memory that the snapshot and large keys take"),
        (true, "the state that earlier jobs of this change leave: each job is tried as the first one"),
        (true, "CANCELSLOTMIGRATIONS FORCE, which decides without the voters and can lose writes"),
        (
            true,
            "all orders of the calls of a hand-over and of routine heartbeats: they arrive in one order, and faults strike between any two",
        ),
        (has_replicas, orders.as_str()),
        (
            has_replicas,
            "the replicas of both shards together with a late heartbeat, or the replica of the other shard while a master is away",
        ),
        (
            has_replicas,
            "a master that ends for long while a message of the bus is under way, and an election that is repeated before a hand-over is decided",
        ),
        (has_replicas, "a running replica that loses its connection to its master"),
        (has_replicas, "a master that an operator replaces while slots move (CLUSTER FAILOVER)"),
        (tool == Tool::Slotproof, "the new job that the tool starts after one was undone"),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.into()).collect()
}
