//! Runs a round of `slotproof torture` for each fault that strains a node.

use std::io;
use std::time::Duration;

use clap::ValueEnum;
use slotproof::lab::torture::{AnyFault, Plan, Strain, run_among};

use crate::seed::seed_or;
#[test]
#[ignore = "long: 20 s"]
fn a_strained_node_confirms_only_what_it_keeps() -> io::Result<()> {
    let seed = seed_or(3);
    let plan = Plan { seed, time: Duration::MAX, rounds: 1, node_timeout_ms: 1000, faults: Vec::new() };
    for &strain in Strain::value_variants() {
        let fault = AnyFault::Strain(strain);
        let outcome = run_among(crate::support::tool(), &plan, &[fault], |_| ())?;
        assert_eq!(outcome.report.violations, [""; 0], "{strain:?}, seed {seed}");
        assert_eq!(outcome.rounds, [(fault, 1)].into());
        assert!(outcome.report.changes > 0, "{strain:?}, seed {seed}");
        let replayed = slotproof::lab::conform::conform(&outcome.report.traces).map_err(io::Error::other)?;
        assert_eq!(replayed.violations, [""; 0], "{strain:?}, seed {seed}");
    }
    Ok(())
}
