//! Harmless work that a release did still works. A release and this tool run each command from each
//! start of the sweep. This tool may fail only where the release fails, loses a key or shuts a client out.

use std::collections::BTreeMap;
use std::io;

use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Program};
use slotproof::lab::tools::run;

use super::{swept, wrapper};
use crate::seed::seed_or;
use crate::support::{LIMIT, redis_8, slotproof, tool, valkey};

const RELEASED: &str = "--commands create,add-master,add-replica,del-replica,del-master,reshard,\
    reshard-atomic,rebalance,fix,plan-fix,failover,replace,backup,restore";
const HARMLESS: &str = "clean, with status 0";
/// This tool takes no move back while clients use its keys.
const LEFT_OPEN: &str = "fix, full-node: clean, with an error";
/// The releases move a value that no journal has, which a failover can lose. This tool stops before it.
const WITHOUT_JOURNAL: [&str; 4] =
    ["reshard, reply-limit", "rebalance, reply-limit", "fix, reply-limit", "plan-fix, reply-limit"];

/// Returns the outcome of each run of one build.
fn outcomes(server: &Program, cases: &str, build: &str) -> io::Result<BTreeMap<String, String>> {
    let out = swept(server, cases, &["--no-faults", "--verbose", "--tool", build])?;
    assert!(matches!(out.status.code(), Some(0 | 1)) && !out.stdout.contains("NO RESULT"), "{}", out.text());
    eprintln!("{build}:\n{}", out.stderr);
    let numbered = out.stderr.lines().filter(|line| line.starts_with(char::is_numeric));
    let runs = numbered.filter_map(|line| line.split_once(' ')?.1.split_once(", no fault: "));
    Ok(runs.map(|(case, outcome)| (case.into(), outcome.into())).collect())
}

fn new_failures(server: &Program, cases: &str, old: &str, new: &str) -> io::Result<Vec<String>> {
    let (old, new) = (outcomes(server, cases, old)?, outcomes(server, cases, new)?);
    assert!(old.keys().eq(new.keys()) && old.values().any(|it| it == HARMLESS), "{old:#?} {new:#?}");
    let worse = new.iter().filter(|(case, outcome)| old[*case] == HARMLESS && *outcome != HARMLESS);
    Ok(worse.map(|(case, outcome)| format!("{case}: {outcome}")).collect())
}

/// Whether a build undoes a deletion while it takes a move back. The client of the sweep rarely hits that
/// moment, so a pause holds the keys at the target until this one has deleted its key. A paused target does not
/// say that it is full, so an option chooses the way back.
fn undoes_a_deletion(build: &str) -> io::Result<bool> {
    let cluster = Cluster::start(2, &Program::Redis, &[], false)?;
    cluster.form(2)?;
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    source.ask("MSET {06S}stays 1 {06S}moved 1")?;
    target.ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", source.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
    source.ask(&format!("MIGRATE 127.0.0.1 {} {{06S}}moved 0 60000", target.port))?;
    target.ask("CLIENT PAUSE 600000 WRITE")?;
    std::thread::scope(|scope| {
        let fix = scope
            .spawn(|| run(build, &["cluster", "fix", &source.address(), "--yes", "--take-back"], "", LIMIT));
        let is_closed = || Ok(source.ask("CLUSTER NODES")?.text().is_some_and(|it| !it.contains("->-")));
        let deleted =
            cluster.wait("the slot is closed", |_| is_closed()).and_then(|()| source.ask("DEL {06S}moved"));
        target.ask("CLIENT UNPAUSE")?;
        deleted.and(fix.join().expect("the thread"))
    })?;
    Ok(source.ask("EXISTS {06S}moved")? == Value::Int(1))
}

/// The seed chooses the server.
fn compare_with(variable: &str) -> io::Result<()> {
    let release = std::env::var(variable).unwrap_or_else(|_| {
        panic!("set {variable} to the path of that tool; scripts/build-releases makes it")
    });
    let server = [valkey, redis_8, slotproof][(seed_or(0) % 3) as usize]();
    let mut failures = new_failures(&server, RELEASED, &release, &tool().to_string_lossy())?;
    if failures.iter().any(|it| it == LEFT_OPEN) && undoes_a_deletion(&release)? {
        failures.retain(|it| it != LEFT_OPEN);
    }
    if !matches!(server, Program::Slotproof(..)) {
        let is_meant = |it: &String| WITHOUT_JOURNAL.iter().any(|case| it.starts_with(case));
        failures.retain(|it| it.contains("FAILED") || !is_meant(it));
    }
    assert!(failures.is_empty(), "{release} does these without harm on {server:?}: {failures:#?}");
    Ok(())
}

#[test]
#[ignore = "long: 700 s, needs the releases"]
fn the_harmless_work_of_3b75ccbe_still_works() -> io::Result<()> {
    compare_with("SLOTPROOF_RELEASE_3B75CCBE")
}

#[test]
#[ignore = "long: 700 s, needs the releases"]
fn the_harmless_work_of_84a72863_still_works() -> io::Result<()> {
    compare_with("SLOTPROOF_RELEASE_84A72863")
}

#[test]
#[ignore = "needs redis-server"]
fn a_new_refusal_counts_unless_the_old_tool_did_harm() -> io::Result<()> {
    let (_old_dir, careless) = wrapper(r#"exec "$tool" "$@" --discard-last-copy"#)?;
    let (_new_dir, refusing) = wrapper("exit 1")?;
    let cases = "--commands del-replica --starts killed-reshard,restarted-master";
    let failures = new_failures(&Program::Redis, cases, &careless, &refusing)?;
    assert_eq!(failures, ["del-replica, killed-reshard: refused, without a change"]);
    Ok(())
}

#[test]
#[ignore = "needs redis-server"]
fn taking_a_move_back_can_undo_a_deletion() -> io::Result<()> {
    assert!(undoes_a_deletion(&tool().to_string_lossy())?);
    Ok(())
}
