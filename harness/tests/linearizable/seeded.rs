//! `torture linearizable` passes, and can fail.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use slotproof::lab::cluster::Program;
use slotproof::lab::torture::linearizable::{Fault, Plan, Summary, run};
use slotproof_model::views::Mistake;

use super::*;
use crate::support::{redis_8, valkey};

fn plan(shape: Shape, faults: &[Fault], seed: u64, (rounds, clusters): (u64, u8)) -> Plan {
    Plan {
        keeps_appendfsync: false,
        seed,
        rounds,
        time: Duration::from_secs(3000),
        faults: faults.into(),
        clusters,
        shape,
        tools: Vec::new(),
    }
}

fn torture(plan: &Plan) -> io::Result<Summary> {
    run(tool(), plan, |line| eprintln!("{line}"), |_, _, _| Ok(()))
}

/// How long an outage takes is left to the command, because tests share their machine.
fn passes(faults: &[Fault], sizes: (u64, u8), tools: Vec<PathBuf>) -> io::Result<()> {
    let plan = Plan { tools, ..plan(Shape { node_timeout_ms: 2000, ..Shape::default() }, faults, 1, sizes) };
    let Summary { illegal, failures, tools, .. } = torture(&plan)?;
    assert_eq!([illegal, failures].concat(), [""; 0]);
    assert_eq!(
        tools.reshards > 0 && tools.killed > 0 && tools.fixes > 0,
        !plan.tools.is_empty(),
        "{tools:?}"
    );
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_partition_a_power_failure_and_a_rolling_restart_leave_legal_histories() -> io::Result<()> {
    passes(&[Fault::Isolated, Fault::Power, Fault::Rolling], (3, 1), Vec::new())
}

#[test]
#[ignore = "long: 200 s"]
fn each_fault_leaves_legal_histories() -> io::Result<()> {
    passes(&[], (63, 3), Vec::new())
}

#[test]
#[ignore = "long: 150 s, needs Valkey 9.1 and Redis 8.8"]
fn each_fault_leaves_legal_histories_beside_the_reshards_of_foreign_tools() -> io::Result<()> {
    let beside = |server: Program, name: &str| match server {
        Program::Compatible(path) => path.with_file_name(name),
        _ => name.into(),
    };
    passes(&[], (21, 1), vec![beside(redis_8(), "redis-cli"), beside(valkey(), "valkey-cli")])
}

/// A series ends at its first illegal history.
fn is_found(shape: Shape, faults: &[Fault], seed: u64) -> io::Result<()> {
    assert_ne!(torture(&plan(shape, faults, seed, (20, 1)))?.illegal, [""; 0], "{shape:?}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn it_fails_without_the_setting() -> io::Result<()> {
    is_found(Shape { is_on: false, ..Shape::default() }, &[Fault::Isolated], 1)
}

#[test]
#[ignore = "long: 60 s"]
fn it_fails_for_each_seeded_fault_of_the_shell() -> io::Result<()> {
    for (mistake, fault, seed) in [
        (Mistake::ReadsSkipGate, Fault::Forced, 1),
        // With this seed each member syncs. Otherwise a restarted replica waits for the files of its master.
        (Mistake::ConfirmsBeforeFile, Fault::FullAndKilled, 2),
        (Mistake::DeposedMasterAnswers, Fault::Forced, 1),
    ] {
        is_found(Shape { mistake: Some(mistake), ..Shape::default() }, &[fault], seed)?;
    }
    Ok(())
}

/// In a round of `torture` another member always has more, and their comparison hides this fault.
#[test]
#[ignore = "slow"]
fn a_sole_member_serves_after_a_power_failure_if_its_name_survives() -> io::Result<()> {
    let mut rig =
        Rig::start(tool(), Shape { mistake: Some(Mistake::NameSurvivesPowerLoss), ..Shape::default() })?;
    rig.process(3).kill();
    has_members(&rig, &[0])?;
    insist(&rig, &["SET", &key(), "1"])?;
    rig.cut_power(0, None)?;
    rig.process(0).restart()?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"), "without the fault, the shard stops");
    Ok(())
}
