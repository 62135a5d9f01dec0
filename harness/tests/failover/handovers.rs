//! Runs a round of `slotproof torture --handovers`.

use std::io;
use std::time::Duration;

use slotproof::lab::torture::handover::{self, Phase};
use slotproof::lab::torture::{Fault, Files, Plan};

#[test]
#[ignore = "slow"]
fn hand_overs_lose_nothing_and_end_without_an_operator() -> io::Result<()> {
    // This seed chooses snapshots, a replica, steady writes, disturbed calls, and a crash after the decision.
    const SEED: u64 = 6283;
    let faults = vec![Fault::AllNodesKilled];
    let plan = Plan { seed: SEED, time: Duration::MAX, rounds: 1, node_timeout_ms: 2000, faults };
    let summary = handover::run(crate::support::tool(), &plan, 1, |_| (), |_, _, _| Ok(()))?;
    assert_eq!(summary.violations, [""; 0], "seed {SEED}");
    assert_eq!(summary.rounds.values().sum::<u64>(), 1, "seed {SEED}");
    assert!(summary.rounds.keys().any(|(_, phase)| *phase == Phase::Release), "seed {SEED}: {summary:?}");
    assert!(summary.changes > 0 && summary.steps > 0, "seed {SEED}: {summary:?}");
    assert!(summary.setups.keys().all(|it| (it.files, it.replicas) == (Files::Snapshots, 1)), "seed {SEED}");
    assert!(
        summary.saved_keys > 0 && summary.appends > 0 && summary.calls.sent > 0,
        "seed {SEED}: {summary:?}"
    );
    Ok(())
}
