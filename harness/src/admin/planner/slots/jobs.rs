//! Builds the worlds that only an atomic migration has, and names what its worlds leave out.
//!
//! Crashes, power failures and cuts strike a job as they strike a move key by key. The pause of the writes
//! may run out in those worlds whenever the masters cannot hear each other.

use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;

use super::pair::Pair;
use crate::admin::planner::draft::Draft;
use crate::admin::planner::harmful;
use crate::admin::planner::snapshot::Snapshot;
use crate::admin::planner::trial::{Round, Trial};
use crate::admin::planner::{Faults, Tool, Way};

impl Pair {
    /// Returns the worlds in which a job fails or is slow although no node ends. `quiet` has no fault.
    pub(super) fn job_worlds(
        &self,
        cluster: &Snapshot,
        quiet: &Draft<'_>,
        faults: Faults,
        (way, atomic): (&Way, Atomic),
    ) -> Vec<Trial> {
        let healthy =
            |fault: &str, draft: &Draft<'_>| Trial { round: Round::Delays, ..Trial::new(fault, draft) };
        // A full output buffer ends the connection in a healthy cluster too.
        let mut trials = vec![healthy(
            "the connection of the job breaks",
            &quiet.with_short_fault(|it| &mut it.job_losses, 1),
        )];
        // Before the grant, a cancel at the source of Valkey has the effect of a broken connection.
        if atomic == Atomic::Redis {
            let script = [quiet.script.clone(), self.commands(quiet.cast).cancellation()].concat();
            trials.push(healthy("the job is cancelled at the target", &Draft { script, ..quiet.clone() }));
        }
        for replica in [self.from, self.to].iter().filter_map(|master| cluster.replica_of(master)) {
            let cast = self.cast(cluster, &[self.from, self.to, replica.id]);
            trials
                .push(healthy(&format!("the replica {} is slow", replica.address), &self.draft(&cast, way)));
        }
        if faults.cuts > 0 {
            let fault = "the hand-over is so slow that the pause of the writes expires";
            let world = quiet.with_short_fault(|it| &mut it.expired_pauses, faults.cuts);
            trials.push(Trial { hazard: Some("H03"), ..Trial::new(fault, &world) });
        }
        if faults.cuts > 0 && atomic == Atomic::Redis {
            let fault = "the source stalls until the pause of the writes has expired";
            let world = quiet.with_short_fault(|it| &mut it.stalled_handoffs, faults.cuts);
            trials.push(Trial { hazard: Some("H04"), ..Trial::new(fault, &world) });
        }
        trials
    }

    /// Returns the hazard that explains a loss if this master is replaced while a job runs.
    pub(super) fn hazard_of_failover(&self, master: NodeId) -> &'static str {
        if master == self.to { "H02" } else { "H01" }
    }
}

/// Returns what no world of an atomic migration has. `has_replicas` is about the masters of the moves.
pub(super) fn not_in_worlds(atomic: Atomic, tool: Tool, faults: Faults, has_replicas: bool) -> Vec<String> {
    let all = [
        (faults.cuts == 0, harmful::EXPIRED_PAUSE),
        (atomic == Atomic::Valkey, harmful::LATE_CANCEL),
        (atomic == Atomic::Redis, "a cancel at the source alone"),
        (true, "more than one write of a client in a run"),
        (true, "a broken connection of the job together with another fault"),
        (true, "the time and the memory that the snapshot and large keys take"),
        (has_replicas, "a running replica that loses its connection to its master"),
        (has_replicas, "a master that an operator replaces while slots move (CLUSTER FAILOVER)"),
        (
            tool == Tool::Slotproof && faults.crashes > 0,
            "the new job that the tool starts after a master has crashed",
        ),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.into()).collect()
}
