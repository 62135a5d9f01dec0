//! Builds the worlds in which something is only slow: a heartbeat arrives late, or a replica does not
//! confirm a step in time. No option asks for them, because they can happen in any healthy cluster.

use slotproof_model::NodeId;
use slotproof_model::check::scenario::BudgetSpec;

use super::draft::Draft;
use super::snapshot::{Node, Snapshot};
use super::trial::{Round, Trial};

/// Returns the replica for which a master holds its replies during a move, if it has one. Other masters
/// have no time limit that could end, and their replicas may lack any write in all worlds.
pub(super) fn awaited_replica<'a>(snapshot: &'a Snapshot, master: &NodeId) -> Option<&'a Node> {
    let rules = snapshot.node(master)?.server.all_rules();
    snapshot.replica_of(master).filter(|_| rules.imports_reach_replicas || rules.setslot_is_replicated)
}

impl Trial {
    /// Returns the trial of a world without faults, with one late heartbeat.
    pub(super) fn late_heartbeat(quiet: &Draft<'_>) -> Self {
        let trial = Self::new("a heartbeat arrives after a newer one", &Draft { d: 1, ..quiet.clone() });
        Self { round: Round::Delays, ..trial }
    }

    /// Returns the trial of a world without faults, with a slow replica.
    pub(super) fn slow_replica(quiet: &Draft<'_>, replica: &Node) -> Self {
        let fault = format!("the replica {} is slow", replica.address);
        let trial = Self::new(fault, &quiet.without_suspicions().with_slow_replica(replica));
        Self { round: Round::Delays, ..trial }
    }

    /// Returns a trial like this one of the world `draft`, in which the replica that replaces a master is
    /// slow too.
    pub(super) fn and_slow_replica(&self, draft: &Draft<'_>, replica: &Node) -> Self {
        let fault = format!("{}, and that replica is slow", self.fault);
        let trial = Self::new(fault, &draft.with_slow_replica(replica));
        Self { round: Round::Delays, hazard: self.hazard, crashes: self.crashes.clone(), ..trial }
    }
}

impl Draft<'_> {
    /// Returns this scenario with one pause of a replica, if the scenario has that node. The time limit
    /// of each reply that waits for the replica may end meanwhile.
    fn with_slow_replica(&self, replica: &Node) -> Self {
        let mut draft = self.clone();
        if self.cast.nodes.iter().any(|node| node.id == replica.id) {
            let nodes = Some(vec![self.cast.name(&replica.id)]);
            draft.faults.pauses.0.push(BudgetSpec { times: 1, nodes, links: None });
        }
        // The operator may give up after an error, so the slot may stay open.
        draft.properties.retain(|name| *name != "L5");
        draft
    }
}
