//! `torture linearizable` passes, and can fail.

use std::io;
use std::time::Duration;

use slotproof::lab::torture::linearizable::{Fault, Plan, Summary, run};
use slotproof_model::views::Mistake;

use super::*;

fn torture(shape: Shape, faults: &[Fault], (rounds, clusters): (u64, u8)) -> io::Result<Summary> {
    let plan =
        Plan { seed: 1, rounds, time: Duration::from_secs(3000), faults: faults.into(), clusters, shape };
    run(tool(), &plan, |line| eprintln!("{line}"), |_, _, _| Ok(()))
}

/// How long an outage takes is left to the command, because tests share their machine.
fn passes(faults: &[Fault], sizes: (u64, u8)) -> io::Result<()> {
    let Summary { illegal, failures, .. } =
        torture(Shape { node_timeout_ms: 2000, ..Shape::default() }, faults, sizes)?;
    assert_eq!([illegal, failures].concat(), [""; 0]);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_partition_a_power_failure_and_a_rolling_restart_leave_legal_histories() -> io::Result<()> {
    passes(&[Fault::Isolated, Fault::Power, Fault::Rolling], (3, 1))
}

#[test]
#[ignore = "long: 200 s"]
fn each_fault_leaves_legal_histories() -> io::Result<()> {
    passes(&[], (63, 3))
}

/// A series ends at its first illegal history.
fn is_found(shape: Shape, faults: &[Fault]) -> io::Result<()> {
    assert_ne!(torture(shape, faults, (20, 1))?.illegal, [""; 0], "{shape:?}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn it_fails_without_the_setting() -> io::Result<()> {
    is_found(Shape { is_on: false, ..Shape::default() }, &[Fault::Isolated])
}

#[test]
#[ignore = "long: 60 s"]
fn it_fails_for_each_seeded_fault_of_the_shell() -> io::Result<()> {
    for (mistake, fault) in [
        (Mistake::ReadsSkipGate, Fault::Forced),
        (Mistake::ConfirmsBeforeFile, Fault::FullAndKilled),
        (Mistake::DeposedMasterAnswers, Fault::Forced),
        (Mistake::NameSurvivesPowerLoss, Fault::ShardPower),
    ] {
        is_found(Shape { mistake: Some(mistake), ..Shape::default() }, &[fault])?;
    }
    Ok(())
}
