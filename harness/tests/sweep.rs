//! Runs `slotproof torture commands`: it must find seeded bugs, and none in the tool.

mod wrong;

use std::os::unix::fs::{PermissionsExt, symlink};
use std::time::Duration;
use std::{fs, io};

use slotproof::lab::cluster::Program;
use slotproof::lab::tools::{Output, run};

use crate::manual::{assert_shows, blocks, docs, workplace};
use crate::seed::seed_or;
use crate::support::{LIMIT, redis_8, says, slotproof, tool, valkey};

/// Beside other tests, the plan of a command can outlast the default limit of a run.
const AMPLE_TIME: [&str; 2] = ["--time-limit", "180"];

/// Runs a sweep, which must end with this status.
fn sweep(server: &Program, options: &str, more: &[&str], status: i32) -> io::Result<Output> {
    let out = swept(server, options, more)?;
    assert_eq!(out.status.code(), Some(status), "{server:?} {options} {more:?}: {}", out.text());
    Ok(out)
}

fn swept(server: &Program, options: &str, more: &[&str]) -> io::Result<Output> {
    let server = match server {
        Program::Slotproof(..) => None,
        Program::Redis => Some("--server=redis-server".into()),
        Program::Compatible(path) => Some(format!("--server={}", path.display())),
    };
    let mut words = vec!["torture", "commands"];
    words.extend(server.as_deref().into_iter().chain(options.split(' ')).chain(more.iter().copied()));
    run(&tool().to_string_lossy(), &words, "", Duration::from_secs(4 * 3600))
}

/// Writes a script around `$tool`, and returns its directory and its path.
fn wrapper(script: &str) -> io::Result<(tempfile::TempDir, String)> {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("wrapper");
    fs::write(&path, format!("#!/bin/sh\ntool='{}'\n{script}\n", tool().display()))?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    Ok((dir, path.display().to_string()))
}

/// Runs one case with the tool, which passes, and with a script around `$tool`, which must fail.
fn finds(case: &str, script: &str, failure: &str) -> io::Result<()> {
    let (_dir, wrapper) = wrapper(script)?;
    sweep(&valkey(), case, &[], 0)?;
    says(&sweep(&valkey(), case, &["--tool", &wrapper], 1)?, &[failure]);
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn the_judge_finds_that_the_guard_of_a_last_copy_is_off() -> io::Result<()> {
    let case = "--commands del-replica --starts restarted-master --no-faults";
    finds(case, r#"exec "$tool" "$@" --discard-last-copy"#, "destroyed the last copy")
}

/// The killed run has left a slot without an owner, which must not look like that of a forgotten master.
#[test]
#[ignore = "needs Valkey 9.1"]
fn a_rebuild_that_is_killed_after_its_masters_have_met_can_be_repeated() -> io::Result<()> {
    let case = "--commands fix-conf --starts healthy --faults killed --at source-replica:cluster-meet:1";
    sweep(&valkey(), case, &AMPLE_TIME, 0).map(drop)
}

/// The repetition marks the last slot at a master that does not get it.
#[test]
#[ignore = "needs redis-server"]
fn a_rebuild_that_is_killed_before_its_last_master_joins_can_be_repeated() -> io::Result<()> {
    let case = "--commands fix-conf --starts healthy --faults killed --at third:cluster-meet:1";
    sweep(&Program::Redis, case, &AMPLE_TIME, 0).map(drop)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn the_judge_finds_that_a_restart_is_not_reported() -> io::Result<()> {
    let case =
        "--commands fix --starts default-files --faults target-restarts --at source:cluster-setslot-node:1";
    finds(case, r#""$tool" "$@"; exit 0"#, "status 0, but writes are lost")
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn the_judge_finds_a_plan_that_always_says_safe() -> io::Result<()> {
    let case = "--commands del-replica --starts healthy --faults source-dies --at end";
    finds(case, r#""$tool" "$@" || [ "$1" = plan ]"#, "the plan says SAFE")
}

#[test]
#[ignore = "needs redis-server"]
fn a_program_that_does_nothing_does_not_pass() -> io::Result<()> {
    let case = "--commands failover --starts healthy --no-faults -- sh -c";
    says(&sweep(&Program::Redis, case, &["false"], 1)?, &["refused or failed on a healthy cluster"]);
    let only_reads = "{cli} -p $SWEEP_SOURCE_REPLICA_PORT ROLE";
    says(&sweep(&Program::Redis, case, &[only_reads], 1)?, &["the change is not made"]);
    Ok(())
}

#[test]
#[ignore = "needs redis-server"]
fn the_careless_script_of_the_tutorial_is_caught_and_the_careful_one_passes() -> io::Result<()> {
    let dir = workplace()?;
    symlink(docs(), dir.path().join("docs"))?;
    let shell = |line: &str| {
        let script = format!("cd \"$0\" || exit; PATH=\"$0:$PATH\"; {line}");
        run("sh", &["-c", &script, &dir.path().to_string_lossy()], "", LIMIT)
    };
    let page = fs::read_to_string(docs().join("operate/own-script.md"))?;
    let mut outputs = Vec::new();
    for (line, shown) in blocks(&page, "sh\n").zip(blocks(&page, "text\n")) {
        let out = shell(line)?;
        assert_shows(&out.stdout, shown);
        outputs.push(out);
    }
    assert_eq!(Vec::from_iter(outputs.iter().map(|it| it.status.code())), [Some(1), Some(0)]);
    let repeat =
        outputs[0].stdout.lines().find_map(|line| line.strip_prefix("  repeat:")).expect("a command");
    says(&shell(repeat)?, &["1 of 1 run failed."]);
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8 and redis-server"]
fn runs_that_have_shown_a_bug_pass() -> io::Result<()> {
    for (server, case) in [
        (redis_8(), "--commands fix,plan-fix --starts restarted-master --no-faults"),
        (Program::Redis, "--commands replace --starts healthy --no-faults"),
    ] {
        sweep(&server, case, &AMPLE_TIME, 0)?;
    }
    Ok(())
}

/// Such a master is replaced at once, by the very replica that is to leave.
#[test]
#[ignore = "slow"]
fn a_linearizable_master_may_restart_while_its_replica_is_removed() -> io::Result<()> {
    let case = "--linearizable --commands del-replica --starts healthy --faults source-restarts";
    sweep(&slotproof(), case, &AMPLE_TIME, 0).map(drop)
}

#[test]
#[ignore = "needs Valkey 9.1 and Redis 8.8"]
fn only_the_rebalance_of_valkey_cli_hides_a_failed_move() -> io::Result<()> {
    let case = "--cli --commands rebalance --starts full-node --no-faults";
    says(&sweep(&valkey(), case, &[], 1)?, &["status 0, but the change is not made"]);
    sweep(&redis_8(), case, &[], 0).map(drop)
}

/// The number of commits chooses the server, some commands and a share of their runs.
#[test]
#[ignore = "needs Valkey 9.1, Redis 8.8 and redis-server"]
fn a_share_of_the_sweep_finds_nothing() -> io::Result<()> {
    const SHARES: u64 = 29;
    let commits = run("git", &["rev-list", "--count", "HEAD"], "", LIMIT).ok();
    let turn = seed_or(commits.and_then(|out| out.stdout.trim().parse().ok()).unwrap_or(0));
    let server = &[valkey(), redis_8(), Program::Redis, slotproof()][(turn % 4) as usize];
    let commands = [
        "reshard,add-master,failover,plan-fix",
        "reshard-atomic,create,del-replica",
        "rebalance,del-master,restore",
        "replace,fix,add-replica",
        "backup,fix-addresses,fix-recreated",
        "fix-replica,fix-spread,fix-conf",
    ][(turn / 4 % 6) as usize];
    let options = format!("--commands {commands} --share {}/{SHARES} --jobs 8", turn % SHARES + 1);
    sweep(server, &options, &AMPLE_TIME, 0).map(drop)
}

fn whole(server: &Program) -> io::Result<()> {
    sweep(server, &format!("--seed {}", seed_or(1)), &[], 0).map(drop)
}

#[test]
#[ignore = "long: 2400 s, needs Valkey 9.1"]
fn the_whole_sweep_finds_nothing_on_valkey() -> io::Result<()> {
    whole(&valkey())
}

#[test]
#[ignore = "long: 2400 s, needs Redis 8.8"]
fn the_whole_sweep_finds_nothing_on_redis_8() -> io::Result<()> {
    whole(&redis_8())
}

#[test]
#[ignore = "long: 2200 s, needs redis-server"]
fn the_whole_sweep_finds_nothing_on_redis_7() -> io::Result<()> {
    whole(&Program::Redis)
}

#[test]
#[ignore = "long: 3500 s"]
fn the_whole_sweep_finds_nothing_on_slotproof() -> io::Result<()> {
    whole(&slotproof())
}
