//! The short answers of `plan` and of the commands that it plans, and the arguments that they share.

use std::io;

use serde_json::Value as Json;
use slotproof::lab::tools::{Output, run};

use super::{OWN, REDIS, described, described_with, directive, id};
use crate::support::{
    LIMIT, PLAN_LIMIT, fits_a_screen, no_code_stands_alone, ours, says, slotproof, started, tool,
};

fn answer(line: &str) -> io::Result<Output> {
    run(&tool().to_string_lossy(), &Vec::from_iter(line.split_whitespace()), "", LIMIT)
}

/// Returns an answer that fits a screen, with its wrapped lines joined.
#[track_caller]
fn short(line: &str) -> io::Result<Output> {
    let mut out = answer(line)?;
    fits_a_screen(&out);
    no_code_stands_alone(&out.stdout);
    out.stdout = out.stdout.replace("\n    ", " ");
    Ok(out)
}

fn json(line: &str) -> io::Result<Json> {
    let out = answer(&format!("{line} --json"))?;
    serde_json::from_str(&out.stdout).map_err(|_| io::Error::other(out.text()))
}

fn next(out: &Output) -> &str {
    out.stdout.lines().last().and_then(|line| line.strip_prefix("  slotproof ")).expect("a command")
}

#[test]
fn the_condition_of_a_verdict_stands_below_it_also_with_sixteen_masters() -> io::Result<()> {
    let line = format!("plan reshard {} --from all --to {} --slots 4000", described(16, &[], OWN)?, id(0));
    let (out, whole) = (short(&line)?, json(&line)?);
    let verdict = whole["verdict"].as_str().expect("a verdict");
    assert!(verdict.starts_with("SAFE against one crash, if a restart keeps the data"), "{verdict}");
    let both = format!("\n{verdict}\n1. What you can remove:");
    says(
        &out,
        &[
            &both,
            "makes it (3 of 15; --verbose has all):",
            " and 15 other nodes loses keys. Add a replica to each",
            "16 of 16 masters have no replica",
            "\n  - A restart may not keep the data",
        ],
    );
    says(&out, &["\nNot covered:\n  - a loss just before or after the command"]);
    let lone = "\n    - a permanent failure of a master without a replica";
    says(&answer(&format!("{line} --verbose"))?, &[&both, "\nNot tried:\n    - ", lone]);
    Ok(())
}

#[test]
#[ignore = "long: 25 s"]
fn each_risk_has_its_line() -> io::Result<()> {
    let info = "redis_version:7.0.15\r\naof_enabled:1\r\nmaster_link_status:up\r\n";
    let (entry, _) =
        described_with(3, &[1], info, |_, it| (it == "CONFIG GET appendfsync").then(|| directive("always")))?;
    let line =
        format!("plan reshard {entry} --to {} --ranges 0 --by redis-cli --max-time {PLAN_LIMIT}", id(1));
    let (out, whole) = (short(&line)?, json(&line)?);
    says(
        &out,
        &[
            whole["verdict"].as_str().expect("a verdict"),
            ", a key can be lost (slotproof explain H",
            "permanently while keys move",
        ],
    );
    for loss in whole["migration"]["ways"][0]["losses"].as_array().expect("a list") {
        let fault = loss["fault"].as_str().expect("a fault");
        match fault.strip_suffix(" fails permanently") {
            Some(lone) => says(&out, &[&format!("\n  - A permanent failure of {lone}")]),
            None => says(&out, &[&format!("\n  - If {fault}")]),
        }
    }
    assert!(next(&out).starts_with("plan reshard") && next(&out).contains("--verbose"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn wrong_reads_are_reported_and_change_no_verdict() -> io::Result<()> {
    let entry = described(3, &[0], "redis_version:7.0.15\r\naof_enabled:1\r\nmaster_link_status:up\r\n")?;
    let line = format!("plan reshard {entry} --to {} --ranges 0 --crashes 0 --max-time", id(1));
    let out = short(&format!("{line} {PLAN_LIMIT}"))?.success()?;
    says(&out, &["\nSAFE", "reads at masters are current, and reads at replicas CAN MISS KEYS (S22)"]);
    let reads = &json(&format!("{line} 0s"))?["reads"];
    assert!(reads["at_masters"]["outcome"] == "unknown" && reads["at_replicas"]["outcome"] == "unknown");

    let entry = described(3, &[], "redis_version:8.8.0\r\naof_enabled:1\r\n")?;
    let how = format!("--by redis-cli --crashes 0 --max-time {PLAN_LIMIT}");
    let whole = json(&format!("plan reshard {entry} --to {} --ranges 0 {how}", id(1)))?;
    assert!(whole["safe"] == true && whole["reads"]["at_masters"]["outcome"] == "violated", "{whole}");
    assert!(whole["reads"]["at_replicas"].is_null());
    Ok(())
}

#[test]
fn a_search_that_was_cut_off_is_named_and_gets_more_time() -> io::Result<()> {
    // The loss of a master without a replica needs no search.
    for (replicas, verdict) in
        [(&[0, 1][..], "\nUNKNOWN against one crash"), (&[], "\nNOT SAFE against one crash")]
    {
        let change = format!(
            "plan reshard {} --to {} --ranges 0 --plan-time 0s",
            described(3, replicas, REDIS)?,
            id(1)
        );
        let out = short(&change)?;
        says(&out, &[verdict, "adds: not known", "\nWithout a full result (2 of "]);
        assert_eq!(next(&out), format!("{change} --max-time 60s"));
    }
    Ok(())
}

#[test]
fn a_refused_change_ends_with_the_next_command() -> io::Result<()> {
    const OLD: &str = "slotproof_version:0.1.0\r\nhandover_files:snapshot\r\n";
    const BROKEN: &str = "redis_version:7.0.15\r\naof_last_write_status:err\r\n";
    for (info, given, next) in
        [(REDIS, "--plan-time 0s", "--plan-time 60s "), (OLD, "", "--accept-crashes "), (BROKEN, "", "")]
    {
        let change = format!("cluster reshard {} --to {} --ranges 0", described(3, &[], info)?, id(1));
        let out = answer(&format!("{change} {given} --yes"))?;
        assert!(out.stderr.ends_with(&format!(":\n  slotproof {change} {next}--yes\n")), "{}", out.text());
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_plan_with_options_of_fix_sends_nothing() -> io::Result<()> {
    let cluster = started(&ours())?;
    cluster.form(3)?;
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    source.ask("SET {06S} value")?;
    target.ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", source.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
    let plan = format!("plan fix {}", source.address());
    let out = answer(&format!("{plan} --take-back --cluster-pipeline 5 --yes"))?;
    says(&out, &["Nothing was sent", "Not in this plan: with --take-back"]);
    assert_eq!(next(&answer(&plan)?), format!("{plan} --yes"));
    assert!(next(&answer(&format!("{plan} --node a:1 --node b:2"))?).ends_with("--node 'a:1,b:2'"));
    says(&answer(next(&out))?.success()?, &["Taking the move back"]);
    source.ask("GET {06S}").map(drop)
}

#[test]
fn a_plan_takes_each_option_of_its_command() -> io::Result<()> {
    for change in ["reshard", "rebalance", "replace", "add-node", "del-node", "failover", "fix"] {
        let (made, planned) =
            (answer(&format!("cluster {change} -h"))?, answer(&format!("plan {change} -h"))?);
        let options = made.stdout.lines().filter_map(|line| line.split_whitespace().next());
        let options = Vec::from_iter(options.filter(|word| word.starts_with("--")));
        assert!(options.contains(&"--verbose"), "{}", made.text());
        says(&planned, &options);
    }
    Ok(())
}

#[test]
fn options_choose_the_way_wherever_they_stand_and_no_other_one_is_blamed() -> io::Result<()> {
    let (entry, change) =
        (described(3, &[], OWN)?, format!("--to {} --ranges 0 --crashes 0 --max-time 0s", id(1)));
    for words in [
        format!("--migration key-by-key {entry} reshard"),
        format!("{entry} reshard --cluster-pipeline 5"),
        format!("reshard {} --timeout 60000 --yes", entry.replace(':', " ")),
    ] {
        let way = &json(&format!("plan {words} {change}"))?["migration"];
        assert!(
            way["planned"] == "key-by-key" && !way["reason"].to_string().contains("--"),
            "{words}: {way}"
        );
    }
    let error = answer(&format!("plan {entry} reshard {change} --migration atomic --replace"))?.stderr;
    assert!(error.contains("--replace is") && !error.contains("--pipeline"), "{error}");
    Ok(())
}

#[test]
fn the_next_command_has_the_login_and_no_password() -> io::Result<()> {
    let (entry, _) = described_with(3, &[], OWN, |_, it| it.starts_with("AUTH").then(|| "+OK\r\n".into()))?;
    for login in [format!("redis://ops:secret@{entry}"), format!("{entry} --user ops -a secret")] {
        let out = short(&format!("plan {login} reshard --from all --to {} --no-plan", id(1)))?;
        says(&out, &[&format!("cluster reshard {entry} --slots 1 "), "--user ops", "-a PASSWORD"]);
        says(&out, &["slotproof cluster add-node --user ops -a PASSWORD NEW_NODE"]);
        assert!(!out.text().contains("secret") && !next(&out).contains("--no-plan"), "{}", out.text());
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn thousands_of_slots_move_and_a_node_is_replaced_within_one_screen_each() -> io::Result<()> {
    let mut cluster = started(&ours())?;
    cluster.form(3)?;
    cluster.add(&slotproof())?;
    let [from, to, new] = [0, 1, 3].map(|n| cluster.nodes[n].address());
    let plan = short(&format!("plan reshard {from} --to {to} --ranges 0-3999 --yes"))?.success()?;
    let moved = short(next(&plan))?.success()?;
    says(
        &moved,
        &[&format!("4000 slots [0-3999] from {from} to {to}"), "[OK] SAFE", "[OK] Moved 4000 slots"],
    );
    short(&format!("cluster reshard {from} --to {from} --ranges 0-99 --yes --no-plan --pipeline 5"))?
        .success()?;
    says(&short(&format!("cluster rebalance {from}"))?.success()?, &["[OK] Moved 3"]);
    let replaced = short(&format!("cluster replace {from} {new} --accept-crashes --plan-time {PLAN_LIMIT}"))?;
    says(&replaced.success()?, &[&format!("Next: slotproof audit {new}")]);
    Ok(())
}
