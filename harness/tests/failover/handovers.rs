//! Runs a few rounds of `slotproof torture --handovers`.

use std::io;
use std::time::Duration;

use slotproof::lab::torture::handover::{self, Phase};
use slotproof::lab::torture::{AnyFault, Fault, Plan};

#[test]
fn hand_overs_lose_nothing_and_end_without_an_operator() -> io::Result<()> {
    const SEED: u64 = 1;
    let plan = Plan { seed: SEED, time: Duration::MAX, rounds: 3, node_timeout_ms: 1000, faults: Vec::new() };
    let faults = [Fault::MasterKilled, Fault::LinksCut].map(AnyFault::Basic);
    let summary = handover::run(crate::support::tool(), &plan, &faults, 1, |_| (), |_, _, _| Ok(()))?;
    assert_eq!(summary.violations, [""; 0], "seed {SEED}");
    assert_eq!(summary.rounds.values().sum::<u64>(), 3, "seed {SEED}");
    assert!(summary.rounds.keys().any(|(_, phase)| *phase != Phase::Outside), "seed {SEED}: {summary:?}");
    assert!(summary.changes > 0 && summary.steps > 0, "seed {SEED}: {summary:?}");
    Ok(())
}
