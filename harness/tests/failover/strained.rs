//! Runs a round of `slotproof torture` for each fault that strains a node.

use std::io;
use std::time::Duration;

use slotproof::lab::torture::Fault::{
    AddressTaken, Crowd, FullCache, LongScript, ReplicaStalled, Terminated,
};
use slotproof::lab::torture::{Plan, run};

use crate::seed::seed_or;
#[test]
#[ignore = "long: 20 s"]
fn a_strained_node_confirms_only_what_it_keeps() -> io::Result<()> {
    let seed = seed_or(3);
    for strain in [ReplicaStalled, Terminated, LongScript, Crowd, FullCache, AddressTaken] {
        let plan = Plan { seed, time: Duration::MAX, rounds: 1, node_timeout_ms: 1000, faults: vec![strain] };
        let (report, _cluster) = run(crate::support::tool(), &plan, |_| ())?;
        assert_eq!(report.violations, [""; 0], "{strain:?}, seed {seed}");
        assert_eq!(report.rounds, [(strain, 1)].into());
        assert!(report.changes > 0, "{strain:?}, seed {seed}");
        let replayed = slotproof::lab::conform::conform(&report.traces).map_err(io::Error::other)?;
        assert_eq!(replayed.violations, [""; 0], "{strain:?}, seed {seed}");
    }
    Ok(())
}
