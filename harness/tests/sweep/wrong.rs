//! The sweep catches each wrong script in `scripts/` for its own reason, and passes the right one.

use std::io;

use slotproof::lab::cluster::Program;
use slotproof::lab::ports::ReservedPort;
use slotproof::lab::tools::Output;

use super::sweep;
use crate::support::says;

const FULL_TARGET: &str = "reshard --starts healthy --faults target-full --at source:migrate:2";
const EMPTIED_TARGET: &str =
    "reshard --starts default-files --faults target-restarts --at source:cluster-setslot-node:1";
const PLAIN_MOVE: &str = "reshard --starts healthy --no-faults";

/// Runs a script, and checks whether it loses nothing, reports what is lost, and ends.
fn judged(script: &str, case: &str, verdicts: [&str; 3], status: i32) -> io::Result<Output> {
    let path = format!("{}/tests/sweep/scripts/{script}.sh", env!("CARGO_MANIFEST_DIR"));
    let out = sweep(&Program::Redis, &format!("--commands {case}"), &["--", &path], status)?;
    for (claim, verdict) in ["Loses nothing", "Reports what is lost", "Ends"].into_iter().zip(verdicts) {
        says(&out, &[&format!("{claim}: {verdict}")]);
    }
    Ok(out)
}

macro_rules! caught {
    ($($script:ident: $case:expr, $verdicts:expr, $reason:expr;)*) => {$(
        #[test]
        #[ignore = "needs redis-server"]
        fn $script() -> io::Result<()> {
            says(&judged(&stringify!($script).replace('_', "-"), $case, $verdicts, 1)?, &[$reason]);
            Ok(())
        }
    )*};
}

caught! {
    closes_after_error: FULL_TARGET, ["NO", "yes", "yes"], "lost, although no node has failed";
    logs_with_tee: FULL_TARGET, ["yes", "NO", "yes"], "the change is not made";
    retries_forever: &format!("{FULL_TARGET} --time-limit 5"), ["yes", "yes", "NO"], "did not end";
    trusts_the_target: EMPTIED_TARGET, ["NO", "NO", "yes"], "status 0, but writes are lost";
    drops_expiries: PLAIN_MOVE, ["NO", "NO", "yes"], "1 with another expiry";
    moves_one_batch: PLAIN_MOVE, ["NO", "NO", "yes"], "reshard, crowded-slot, no fault";
    reverses_lists: PLAIN_MOVE, ["NO", "NO", "yes"], "2 with a value that no client has written";
    resets_last_copy: "del-replica --starts restarted-master --no-faults",
        ["NO", "NO", "yes"], "destroyed the last copy";
    cannot_resume: "del-replica --starts healthy --faults killed --at source:cluster-forget:1",
        ["yes", "yes", "yes"], "its repetition did not finish";
    forgets_users: "failover --starts unlike-users --no-faults", ["NO", "NO", "yes"], "can no longer log in";
    skips_a_shard: "backup --starts healthy --faults source-dies --at source:sync:1",
        ["NO", "NO", "yes"], "its backup lacks writes";
}

#[test]
#[ignore = "needs redis-server"]
fn the_right_script_passes_and_may_refuse() -> io::Result<()> {
    judged("right", FULL_TARGET, ["yes"; 3], 0)?;
    let out = judged("right", "reshard --starts healthy,default-files --no-faults", ["yes"; 3], 0)?;
    says(&out, &["| reshard | 3 | 2 | 0 | 1 | 0 | 0 | 0 |"]);
    Ok(())
}

/// So it is the fault or the start that shows their bugs.
#[test]
#[ignore = "long: 10 s, needs redis-server"]
fn the_scripts_that_keep_values_pass_on_a_healthy_cluster() -> io::Result<()> {
    for (command, scripts) in [
        ("reshard", "closes-after-error logs-with-tee retries-forever trusts-the-target"),
        ("del-replica", "resets-last-copy cannot-resume"),
        ("failover", "forgets-users"),
        ("backup", "skips-a-shard"),
    ] {
        for script in scripts.split(' ') {
            judged(script, &format!("{command} --starts healthy --no-faults"), ["yes"; 3], 0)?;
        }
    }
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "needs redis-server")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_program_can_assume_one_port_for_all_nodes() -> io::Result<()> {
    let reserved = ReservedPort::for_node()?;
    let port = reserved[0].number;
    let case = format!(
        "--commands add-master --starts healthy,default-files --no-faults --own-addresses --port {port}"
    );
    let meet = format!("{{cli}} -e -h {{new-host}} -p {port} CLUSTER MEET {{third-host}} {port}");
    sweep(&Program::Redis, &case, &["--", "sh", "-c", &meet], 0).map(drop)
}
