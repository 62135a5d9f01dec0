//! Tests of the tool with the hand-over between Slotproof nodes. A target that has paused its writes reads
//! nothing of a job, so no test depends on speed.

mod default_files;
mod measured;

use std::io::{self, BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value as Json;
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Process, Program};
use slotproof::lab::tools::{Output, run};

use crate::support::{
    LIMIT, PLAN_LIMIT, checked, done, key_of, refused, says, slotproof, started, tool, valkey,
    with_rules_of_redis,
};

fn slotproof_says(words: &[&str]) -> io::Result<Output> {
    run(&tool().to_string_lossy(), words, "", LIMIT)
}

/// Starts three masters. The first has a key in each of the slots 0 and 1. Also returns its address, and
/// that of the second.
fn masters(programs: &[Program]) -> io::Result<(Cluster, String, String)> {
    let cluster = started(programs)?;
    cluster.form(3)?;
    (0..2).try_for_each(|slot| cluster.nodes[0].ask(&format!("SET {} value", key_of(slot, 0))).map(drop))?;
    let (from, to) = (cluster.nodes[0].address(), cluster.nodes[1].address());
    Ok((cluster, from, to))
}

fn moving<'a>(from: &'a str, to: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    [&["reshard", from, "--to", to, "--ranges", "0-1", "--yes", "--no-plan"], more].concat()
}

fn planned(from: &str, to: &str) -> io::Result<Json> {
    let options = ["--crashes", "0", "--max-time", PLAN_LIMIT, "--json"];
    let out =
        slotproof_says(&[&["plan", from, "reshard", "--ranges", "0-1", "--to", to][..], &options].concat())?;
    serde_json::from_str(&out.stdout).map_err(|_| io::Error::other(out.text()))
}

#[test]
#[ignore = "slow"]
fn a_job_outlives_the_tool_and_the_same_command_finishes_the_work() -> io::Result<()> {
    let (cluster, from, to) = masters(&[slotproof(), slotproof(), slotproof()])?;
    let begin = |text: &str| -> io::Result<_> {
        let mut command = Command::new(tool());
        command
            .args(["cluster", "--verbose"])
            .args(moving(&from, &to, &[]))
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let mut child = Process(command.spawn()?);
        let mut lines = BufReader::new(child.0.stdout.take().expect("piped")).lines();
        assert!(lines.any(|line| line.is_ok_and(|line| line.contains(text))), "no line with {text:?}");
        Ok((child, lines))
    };
    cluster.nodes[1].ask("CLIENT PAUSE 600000 WRITE")?;
    drop(begin("Job from")?);
    let out = slotproof_says(&["audit", &from, "--json", "--timeout", "60s"])?;
    let audit: Json = serde_json::from_str(&out.stdout)?;
    assert!(
        audit["migrations"][0]["status"] == "running" && audit["migrations"][0]["target"] == *to,
        "{audit}"
    );
    assert!(!audit["findings"].to_string().contains("\"fault\""), "{audit}");
    says(&done(&["fix", &from, "--yes"])?, &["No slot needs a repair"]);
    says(&done(&["fix", &from, "--yes", "--take-back"])?, &["Cancelling job"]);
    assert_eq!(cluster.nodes[0].ask("DBSIZE")?, Value::Int(2));

    drop(begin("Job from")?);
    let (mut second, lines) = begin("1 job must end first")?;
    cluster.nodes[1].ask("CLIENT UNPAUSE")?;
    let said: Vec<String> = lines.collect::<io::Result<_>>()?;
    assert!(second.wait()?.success(), "{said:#?}");
    says(&done(&moving(&from, &to, &[]))?, &["owns the 2 slots [0-1] already"]);
    assert_eq!(cluster.nodes[1].ask("DBSIZE")?, Value::Int(2));
    assert!(!cluster.nodes[0].ask("INFO commandstats")?.text().unwrap_or_default().contains("setslot"));
    checked(&cluster, 2)
}

#[test]
fn a_plan_takes_the_hand_over_and_says_what_is_left_of_its_promise() -> io::Result<()> {
    let (cluster, from, to) = masters(&[slotproof(), slotproof(), with_rules_of_redis()])?;
    cluster.nodes[0].ask("CONFIG SET appendonly yes")?;
    let plan = planned(&from, &to)?;
    assert!(
        plan["migration"]["protocol"] == "handover" && plan["safe"] == true && plan["complete"] == true,
        "{plan}"
    );
    let replica = format!("add-node NEW_NODE {to} --master-id {to}");
    assert!(plan["risks"]["removable"].to_string().contains(&replica), "{plan}");
    for text in ["so a decision needs both".into(), format!("and {to} has none")] {
        assert!(plan["warnings"].to_string().contains(&text), "no {text:?} in {plan}");
    }
    let plain = cluster.nodes[2].address();
    assert_eq!(planned(&from, &plain)?["migration"]["planned"], "key-by-key");
    refused(&moving(&from, &plain, &["--migration", "atomic"]), "which has no atomic migration");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_replica_that_is_not_in_sync_or_down_is_named() -> io::Result<()> {
    let (mut cluster, from, to) = masters(&[slotproof(), slotproof(), slotproof(), slotproof()])?;
    let (replica, id) = (cluster.nodes[3].address(), cluster.nodes[3].id()?);
    cluster.nodes[1].ask("CONFIG SET repl-diskless-sync-delay 3600")?;
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[1].id()?))?;
    cluster.wait("all know the replica", |c| {
        c.all(|n| Ok(n.view()?.iter().any(|seen| seen.flags.contains("slave"))))
    })?;
    let why = format!("because the replica {replica} of {to} is not in sync");
    assert!(planned(&from, &to)?["verdict"].to_string().contains(&why));
    let out = refused(&moving(&from, &to, &["--stall-time", "1s"]), &why);
    assert!(!out.stdout.contains("Starting a job"), "{}", out.text());
    cluster.nodes[3].kill();
    let out =
        refused(&moving(&from, &to, &["--migration", "atomic"]), &format!("the replica {replica} of {to}"));
    assert!(out.stderr.contains(&format!("del-node {from} {id}")), "{}", out.text());
    done(&["del-node", &from, &id])?;
    says(&done(&moving(&from, &to, &[]))?, &["Starting a job for 2 slots"]);
    checked(&cluster, 2)
}

/// The source has given its last slot away and follows the target, which has ended before it took that slot.
#[test]
fn a_source_that_may_have_the_only_copy_is_not_removed() -> io::Result<()> {
    let (mut cluster, entry, _) = masters(&[slotproof(), slotproof(), slotproof(), slotproof()])?;
    let (source, target) = (cluster.nodes[3].id()?, cluster.nodes[1].id()?);
    cluster.nodes[3].set("cluster-replica-no-failover", "yes")?;
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {target}"))?;
    cluster.nodes[3].terminate()?;
    cluster.nodes[1].kill();
    let file = cluster.nodes[3].dir.join("nodes.conf");
    let record = format!("source/0/-/moved99/0/{}/6000-6000/{source}/{target}/", "f".repeat(40));
    std::fs::write(&file, format!("{} handovers {record}\n", std::fs::read_to_string(&file)?.trim_end()))?;
    cluster.nodes[3].restart()?;
    refused(&["del-node", &entry, &source], "may have the only copy");
    assert!(cluster.all(|node| Ok(node.view()?.len() == 4))?, "no node is forgotten");
    Ok(())
}

#[test]
fn a_job_that_fails_twice_for_one_reason_is_not_repeated() -> io::Result<()> {
    let (cluster, from, to) = masters(&[slotproof(), slotproof(), slotproof()])?;
    cluster.nodes[0].ask("CONFIG SET masterauth wrong")?;
    refused(&moving(&from, &to, &["--migration", "atomic"]), "refuses the masterauth");
    // Now the tool cannot see the cause beforehand.
    cluster.nodes[0].ask("ACL SETUSER default -config|get")?;
    let out = refused(&moving(&from, &to, &[]), &format!("source {from}: failed, \""));
    assert_eq!(out.stdout.matches("Starting a job").count(), 2, "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_slotproof_node_and_a_valkey_node_use_the_protocol_of_valkey() -> io::Result<()> {
    let (cluster, from, to) = masters(&[slotproof(), valkey(), slotproof()])?;
    let plan = planned(&from, &to)?;
    assert_eq!(plan["migration"]["protocol"], "valkey", "{plan}");
    assert!(plan["warnings"].to_string().contains("no majority decides"), "{plan}");
    for (node, address) in [(1, &to), (0, &from)] {
        says(&done(&moving(&from, address, &[]))?, &["Starting a job for 2 slots"]);
        assert_eq!(cluster.nodes[node].ask("DBSIZE")?, Value::Int(2));
    }
    Ok(())
}
