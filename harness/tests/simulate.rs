//! `slotproof simulate`, as a user runs it.

use std::process::{Command, Output};

use serde_json::Value;
use slotproof::lab::cluster::{Cluster, Program};

const TOOL: &str = env!("CARGO_BIN_EXE_slotproof");
const SMALL: &str = "--nodes 6 --slots 64 --node-timeout 2000";

fn tool(args: &str) -> Output {
    Command::new(TOOL).arg("simulate").args(args.split_whitespace()).output().expect("the tool runs")
}

/// Returns the report without its processor times, which are all that may differ between two calls.
fn report(args: &str, status: i32) -> Value {
    let output = tool(&format!("{args} --json"));
    assert_eq!(output.status.code(), Some(status), "{args}: {output:?}");
    let mut report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    for study in report["studies"].as_array_mut().expect("studies") {
        study["processor_seconds"] = Value::Null;
    }
    report
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

fn samples(study: &Value, name: &str) -> Vec<f64> {
    let figure = list(&study["figures"]).iter().find(|it| it["name"] == name).expect("the figure");
    assert_eq!(figure["missing"], 0, "{figure}");
    list(&figure["samples"]).iter().map(|it| it.as_f64().expect("a number")).collect()
}

fn violation<'a>(report: &'a Value, property: &str) -> &'a Value {
    let found = list(&report["studies"][0]["violations"]).iter().find(|it| it["property"] == property);
    found.unwrap_or_else(|| panic!("{property} is not violated: {report}"))
}

#[test]
fn a_seed_repeats_its_run() {
    let args = |seed: u64, runs: u64| format!("{SMALL} --loss 1 --seed {seed} --runs {runs}");
    let (both, second) = (report(&args(7, 2), 0), report(&args(8, 1), 0));
    assert_eq!(list(&both["studies"]).len(), 6);
    assert_eq!(both, report(&args(7, 2), 0));
    let [both, second] = [&both, &second].map(|it| samples(&it["studies"][1], "first_write"));
    assert_eq!(both[1], second[0]);
    assert_ne!(both[0], both[1]);
}

/// A node that saved its state would hold back its messages for the time of the fsync.
#[test]
fn a_cluster_starts_at_rest() {
    for rules in ["hardened", "redis_7_0", "redis_8", "valkey_9_1"] {
        let quiet = |fsync: u64| {
            report(&format!("{SMALL} --experiment quiet --runs 1 --rules {rules} --fsync {fsync}"), 0)
        };
        assert_eq!(quiet(0)["studies"], quiet(1_000)["studies"], "{rules}");
    }
}

#[test]
fn a_failover_takes_what_the_timers_of_its_rules_say() {
    for (rules, election) in [("hardened", 10.0..150.0), ("redis_7_0", 500.0..1_250.0)] {
        let report = report(&format!("{SMALL} --experiment failover --runs 5 --rules {rules}"), 0);
        let study = &report["studies"][0];
        for (fail, write) in samples(study, "time_to_fail").into_iter().zip(samples(study, "first_write")) {
            assert!((2_000.0..4_300.0).contains(&fail), "{rules}: FAIL after {fail} ms");
            assert!(
                election.contains(&(write - fail)),
                "{rules}: FAIL after {fail} ms, a write after {write}"
            );
        }
    }
}

#[test]
fn a_lost_zone_has_a_third_of_the_masters_and_each_is_replaced() {
    let report = report("--nodes 18 --slots 64 --node-timeout 2000 --experiment zone --runs 2", 0);
    let study = &report["studies"][0];
    assert_eq!(samples(study, "lost_masters"), [3.0; 2]);
    assert_eq!(samples(study, "first_write").len(), 2);
    assert_eq!(list(&study["timeline"]).iter().filter_map(|it| it["victories"].as_u64()).sum::<u64>(), 3);
}

#[test]
fn a_rebalance_takes_at_least_the_time_of_its_bytes() {
    for (experiment, rules) in [("rebalance", "redis_7_0"), ("handover", "hardened"), ("handover", "redis_8")]
    {
        let args = format!("{SMALL} --experiment {experiment} --rules {rules} --runs 1 --bandwidth 100");
        // A sixth of a million keys of 100 bytes takes 1.33 s.
        let duration = samples(&report(&args, 0)["studies"][0], "duration")[0];
        assert!((1_333.0..4_000.0).contains(&duration), "{args}: {duration} ms");
    }
}

/// A ballot takes longer here than a node waits at first, and six nodes can lead one.
#[test]
#[ignore = "slow"]
fn rival_ballots_end_on_slow_disks_and_links() {
    let cluster = "--nodes 9 --replicas 2 --slots 64 --keys 1000 --node-timeout 2000 --runs 8";
    for slow in ["--fsync 250", "--zone-delay 100"] {
        let study = &report(&format!("{cluster} --experiment handover {slow}"), 0)["studies"][0];
        assert!(list(&study["restless_seeds"]).is_empty(), "{slow}");
        let waits = samples(study, "longest_wait");
        assert!(waits.iter().all(|ms| (500.0..5_000.0).contains(ms)), "{slow}: {waits:?}");
    }
}

/// Both sides have the keys during a copy. At this node timeout, 74 seconds without a change count as rest.
const LONG_COPY: &str = "--nodes 2 --replicas 0 --slots 64 --node-timeout 500 --clients 1 --runs 1";

#[test]
#[ignore = "slow"]
fn a_long_copy_is_no_violation() {
    let report = report(&format!("{LONG_COPY} --experiment handover --bandwidth 1 --keys 2500000"), 0);
    let study = &report["studies"][0];
    assert!(
        samples(study, "duration")[0] > 333_000.0 && list(&study["restless_seeds"]).is_empty(),
        "{study}"
    );
}

#[test]
#[ignore = "slow"]
fn a_key_that_stays_on_both_sides_after_a_long_copy_violates_s7() {
    let fault = "--rules redis_8 --mutation takes_slots_after_snapshot";
    let report = report(&format!("{LONG_COPY} --experiment handover --bandwidth 1 {fault}"), 1);
    let end = list(&violation(&report, "S7")["story"]["lines"]).last().expect("a line");
    assert!(end["at_us"].as_u64() > Some(133_000_000), "the copy had not ended: {end}");
}

#[test]
#[ignore = "long: 100 s"]
fn a_failover_among_a_thousand_nodes_ends() {
    let report = report("--nodes 1000 --experiment failover --runs 1", 0);
    let study = &report["studies"][0];
    assert!((15_000.0..16_000.0).contains(&samples(study, "first_write")[0]), "{study}");
    assert!(study["simulated_us"].as_u64() < Some(35_000_000), "{study}");
}

#[test]
fn seeded_faults_are_caught() {
    // With equal delays all masters have voted before the first vote arrives, so S3 would hold.
    for (fault, experiment, property) in [
        ("quorum_one_less", "failover", "S5"),
        ("one_vote_is_enough", "failover", "S3"),
        ("never_asks_for_votes", "failover", "L4"),
    ] {
        let report = report(
            &format!("{SMALL} --experiment {experiment} --runs 3 --zone-delay 10 --mutation {fault}"),
            1,
        );
        assert_eq!(violation(&report, property)["is_expected"], false);
    }
}

#[test]
fn a_violation_is_shrunk_to_a_short_story() {
    let args =
        "--nodes 14 --slots 64 --node-timeout 2000 --experiment faults --faults 8 --mutation fail_forever";
    let report = report(&format!("{args} --runs 2"), 1);
    let story = &violation(&report, "L6")["story"];
    let parts =
        |name: &str| ["nodes", "faults", "clients"].map(|part| story[name][part].as_u64().expect("a count"));
    assert_eq!((parts("found_with"), parts("shrunk_to")), ([14, 8, 4], [6, 1, 0]), "{story}");
    let lines: Vec<&str> = list(&story["lines"]).iter().filter_map(|line| line["text"].as_str()).collect();
    assert!(lines.len() <= 15 && lines.iter().any(|line| line.ends_with(" FAIL")), "{lines:#?}");
    assert!(
        lines[lines.len() - 1]
            .starts_with("the property that no running node stays suspected (L6) is violated: "),
        "{lines:#?}"
    );
}

#[test]
#[ignore = "slow"]
fn a_new_owner_asks_for_epochs_on_a_bus_that_loses_packets() {
    let runs = "hardened-round-trip --loss 20 --seed 1 --runs 300";
    report(runs, 0);
    violation(&report(&format!("{runs} --switch new_owners_ask_epochs=off"), 1), "L1");
}

#[test]
fn a_world_brings_its_scripts_and_its_budgets() {
    let of_script = report("abort-during-ask --node-timeout 500 --runs 40", 0);
    let found = violation(&of_script, "S6");
    assert!(found["is_expected"] == true && found["story"].to_string().contains("SETSLOT"), "{found}");
    let of_budget = report("fd-3-pause --node-timeout 500 --runs 20 --mutation fail_forever", 1);
    assert!(violation(&of_budget, "L6")["story"].to_string().contains("is paused"));
}

#[test]
fn a_live_cluster_brings_its_nodes_and_its_node_timeout() -> std::io::Result<()> {
    let program = Program::Slotproof(TOOL.into(), vec!["node".into()]);
    let cluster = Cluster::start(4, &program, &["--cluster-node-timeout", "9000"], false)?;
    cluster.form(3)?;
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    let knows_it =
        |node: &slotproof::lab::cluster::Node| Ok(node.view()?.iter().any(|it| it.flags.contains("slave")));
    cluster.wait("all know the replica", |it| it.all(knows_it))?;
    let report = report(&format!("--live {} --experiment failover --runs 1", cluster.nodes[1].address()), 0);
    assert_eq!([&report["nodes"], &report["masters"], &report["settings"]["node_timeout_ms"]], [4, 3, 9_000]);
    assert!((9_000.0..9_500.0).contains(&samples(&report["studies"][0], "first_write")[0]), "{report}");
    Ok(())
}

#[test]
fn text_and_plots_show_the_figures_and_the_text_says_what_is_left_out() -> std::io::Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("plots.svg");
    let output = tool(&format!("{SMALL} --rules redis_7_0 --faults 0 --runs 2 --svg {}", file.display()));
    let (text, svg) = (String::from_utf8_lossy(&output.stdout), std::fs::read_to_string(file)?);
    for title in
        ["time to FAIL (ms)", "time to the first write (ms)", "elections begun", "time of the rebalance"]
    {
        assert!(text.contains(title) && svg.contains(title), "{title}: {text}");
    }
    assert!(text.contains("SKIPPED handover") && text.contains("The simulation leaves out:"), "{text}");
    assert!(svg.contains("<polyline") && !svg.contains("NaN"));
    Ok(())
}

#[test]
fn bad_input_gets_a_clear_error() {
    for (args, error) in [
        ("", "required"),
        ("no-such-world", "no-such-world"),
        ("--nodes 1025", "from 2 to 1024"),
        ("--nodes 6 --replicas 18446744073709551615", "from 0 to 5"),
        ("--nodes 6 --zones 0", "from 1 to 64"),
        ("--nodes 6 --slots 2", "from 3 to 16384"),
        ("--nodes 6 --runs 0", "from 1 to 100000"),
        ("--nodes 6 --loss 100", "from 0 to 500000"),
        ("--nodes 6 --delay nan", "a time like"),
        ("--nodes 6 --rules mine", "no rules \"mine\""),
        ("--nodes 6 --switch mine=on", "no switch \"mine\""),
        ("--nodes 6 --replicas 0 --experiment failover", "no master has a replica"),
        ("--nodes 302 --experiment zone", "limited to 300 nodes"),
        (
            "--nodes 6 --experiment handover --keys 1000000000 --key-bytes 1000000 --bandwidth 1",
            "from 0 to 30",
        ),
        ("--nodes 7 --real 1", "an even number"),
    ] {
        let output = tool(args);
        let told = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && told.contains(error), "{args}: {told}");
    }
}

#[test]
#[ignore = "slow"]
fn a_source_may_delete_keys_that_the_shard_of_a_crashed_target_has() {
    for world in ["handover-journal", "handover-streams-death"] {
        report(&format!("{world} --runs 200"), 0);
    }
}
