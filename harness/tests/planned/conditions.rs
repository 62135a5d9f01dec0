//! A verdict SAFE has a condition if the cluster may differ from its worlds. A known difference is a risk.

use std::io;

use serde_json::Value as Json;
use slotproof::admin::manager::Survey;
use slotproof::lab::cluster::Cluster;

use super::{LIMIT, described_with, directive, plan, run, tool};
use crate::support::script::bulk;
use crate::support::slotproof;

const REDIS: &str = "redis_version:7.0.15\r\naof_enabled:1\r\n";
const VALKEY: &str = "redis_version:7.2.4\r\nvalkey_version:9.1.2\r\naof_enabled:1\r\n";
const OWN: &str = "redis_version:7.0.15\r\nslotproof_version:0.1.0\r\naof_enabled:1\r\n";
const REWRITING: &str = "slotproof_version:0.1.0\r\naof_enabled:1\r\naof_rewrite_in_progress:1\r\n";
const SCHEDULED: &str = "slotproof_version:0.1.0\r\naof_enabled:1\r\naof_rewrite_scheduled:1\r\n";
const FAILED: &str = "slotproof_version:0.1.0\r\naof_enabled:1\r\naof_last_bgrewrite_status:err\r\n";
const CONDITION: &str = ", if a restart keeps the data";

/// Returns the verdict, and the warnings together with the risks that can be removed.
fn answer(line: &str) -> io::Result<(String, String)> {
    let out = plan(&Vec::from_iter(line.split(' ').chain(["--json"])))?;
    let json: Json = serde_json::from_str(&out.stdout).map_err(|_| io::Error::other(out.text()))?;
    let warnings = format!("{} {}", json["warnings"], json["risks"]["removable"]);
    Ok((json["verdict"].as_str().expect("a verdict").into(), warnings))
}

#[test]
#[ignore = "slow"]
fn weak_files_are_a_loss_and_unknown_files_are_a_condition() -> io::Result<()> {
    let (slow_disk, power) = (Some("on a slow disk"), Some("A power failure of"));
    let (lost, unless, plain) = ("NOT SAFE", "SAFE against one crash, if a restart keeps the data", "SAFE");
    // Under other rules than the hardened ones, a master without a replica is a loss in any case.
    for (info, policy, faults, expected, warning) in [
        (REDIS, Some("everysec"), "--crashes 1", lost, slow_disk),
        (VALKEY, Some("everysec"), "--crashes 1", lost, slow_disk),
        (REDIS, None, "--crashes 1", lost, Some("`appendfsync` is not shown")),
        (REWRITING, Some("always"), "--crashes 1", unless, Some("awaits a rewrite")),
        (SCHEDULED, Some("always"), "--crashes 1", unless, Some("awaits a rewrite")),
        (FAILED, Some("always"), "--crashes 1", unless, Some("awaits a rewrite")),
        (OWN, Some("always, except in a rewrite"), "--crashes 0 --power-failures 1", lost, power),
        (REDIS, Some("everysec"), "--crashes 0", plain, slow_disk),
        (REDIS, Some("always"), "--crashes 1", lost, None),
        (REDIS, Some("no"), "--crashes 1", lost, None),
        (OWN, Some("everysec"), "--crashes 1", plain, None),
        (OWN, Some("everysec"), "--crashes 0 --power-failures 1", lost, power),
        (OWN, Some("no"), "--crashes 0 --power-failures 1", lost, power),
        (OWN, Some("always"), "--crashes 0 --power-failures 1", plain, None),
    ] {
        let (entry, _) = described_with(3, &[], info, move |_, request| match request {
            "CONFIG GET appendfsync" => policy?.split(',').next().map(directive),
            "CONFIG GET no-appendfsync-on-rewrite" => {
                Some(directive(if policy?.contains(',') { "yes" } else { "no" }))
            }
            _ => None,
        })?;
        let to = super::id(1);
        let (verdict, warnings) =
            answer(&format!("{entry} reshard --to {to} --ranges 0 --migration key-by-key {faults}"))?;
        let case = format!("{info:?} {policy:?} {faults}: {verdict} {warnings}");
        assert!(verdict.starts_with(expected), "{case}");
        assert_eq!(verdict.contains(CONDITION), expected == unless, "{case}");
        assert_eq!(warnings.contains("append"), warning.is_some(), "{case}");
        assert!(warning.is_none_or(|text| warnings.contains(text)), "{case}");
    }
    Ok(())
}

#[test]
#[ignore = "long: 20 s"]
fn a_replica_without_a_file_is_named_before_it_is_promoted() -> io::Result<()> {
    for has_file in [true, false] {
        let (entry, _) = described_with(3, &[0], OWN, move |node, request| match request {
            "INFO replication" => Some(bulk("master_link_status:up\r\n")),
            "INFO" if node == 3 => {
                let info = format!("{OWN}master_link_status:up\r\n");
                Some(bulk(&if has_file { info } else { info.replace("aof_enabled:1", "aof_enabled:0") }))
            }
            _ => None,
        })?;
        let survey = Survey::take(&entry, &Default::default())?;
        let replica = survey.find(&super::id(3)).expect("it answers").address();
        let (verdict, warnings) = answer(&format!("{replica} failover"))?;
        assert!(verdict.starts_with(if has_file { "SAFE" } else { "NOT SAFE" }), "{verdict}");
        assert!(!verdict.contains(CONDITION), "{verdict}");
        assert_eq!(warnings.contains(&format!("A restart of {replica} can lose")), !has_file, "{warnings}");
    }
    Ok(())
}

#[test]
#[ignore = "long: 20 s"]
fn the_files_of_a_replica_that_does_not_answer_are_not_trusted() -> io::Result<()> {
    let alone = Cluster::start(1, &slotproof(), &["--appendonly", "yes"], false)?;
    for is_silent in [false, true] {
        let (entry, _) = described_with(3, &[1], OWN, move |node, request| match request {
            _ if is_silent && node == 3 => Some("-NOAUTH no\r\n".into()),
            "CONFIG GET appendfsync" => Some(directive("always")),
            _ => None,
        })?;
        let to = super::id(2);
        let reshard = format!("reshard --to {to} --ranges 0 --migration key-by-key");
        for change in [&reshard, &format!("add-node {}", alone.nodes[0].address())] {
            let (verdict, warnings) = answer(&format!("{entry} {change}"))?;
            assert!(verdict.starts_with("SAFE"), "{change}: {verdict}");
            assert_eq!(verdict.contains(CONDITION), is_silent, "{change}: {verdict}");
            assert_eq!(warnings.contains("no answer shows the files"), is_silent, "{change}: {warnings}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_file_of_a_node_that_joins_counts() -> io::Result<()> {
    let (entry, _) = described_with(3, &[], OWN, |_, request| match request {
        "CONFIG GET appendfsync" => Some(directive("always")),
        "CONFIG GET no-appendfsync-on-rewrite" => Some(directive("no")),
        _ => None,
    })?;
    for policy in ["always", "everysec"] {
        let alone =
            Cluster::start(1, &slotproof(), &["--appendonly", "yes", "--appendfsync", policy], false)?;
        let new = alone.nodes[0].address();
        let (verdict, warnings) =
            answer(&format!("{entry} add-node {new} --slave --crashes 0 --power-failures 1"))?;
        assert_eq!(verdict.contains("without this change too"), policy != "always", "{policy}: {verdict}");
        let risk = format!("A power failure of {new}");
        assert_eq!(warnings.contains(&risk), policy != "always", "{policy}: {warnings}");
    }
    Ok(())
}

#[test]
#[ignore = "long: 20 s"]
fn a_failover_names_the_nodes_that_do_not_answer() -> io::Result<()> {
    for silent in [&[][..], &[1], &[5], &[1, 5]] {
        let (entry, _) = described_with(4, &[0, 1], OWN, move |node, request| match request {
            _ if silent.contains(&node) => Some("-NOAUTH no\r\n".into()),
            "INFO" => Some(bulk(&format!("{OWN}master_link_status:up\r\n"))),
            _ => None,
        })?;
        let survey = Survey::take(&entry, &Default::default())?;
        let replica = survey.find(&super::id(4)).expect("it answers").address();
        let (verdict, warnings) = answer(&format!("{replica} failover --crashes 0"))?;
        for text in ["as far as it could be checked", "are not lost already"] {
            assert_eq!(verdict.contains(text), silent.contains(&1), "{silent:?}: {verdict}");
        }
        assert_eq!(warnings.contains("is not marked as failed runs"), silent.contains(&5), "{warnings}");
        let removal = plan(&[&entry, "del-node", &replica, "--crashes", "0"])?;
        assert_eq!(
            removal.stderr.contains("no other node suspects it"),
            !silent.is_empty(),
            "{}",
            removal.text()
        );
    }
    Ok(())
}

#[test]
fn a_replica_without_a_link_is_compared_with_its_master_before_it_leaves() -> io::Result<()> {
    for (history, keys, text) in [
        ("old", 1, "SAFE without a fault: "),
        ("new", 1, "may have the only copy"),
        ("new", 2, "may have the only copy"),
    ] {
        let (entry, _) = described_with(3, &[0], VALKEY, move |node, request| {
            let (history, keys) = if node == 3 { ("old", 2) } else { (history, keys) };
            let fields = format!("master_replid:{history}\r\nmaster_repl_offset:9\r\ndb1:keys={keys}\r\n");
            (request == "INFO").then(|| bulk(&format!("{VALKEY}master_link_status:down\r\n{fields}")))
        })?;
        let out = plan(&[&entry, "del-node", &super::id(3), "--crashes", "0"])?;
        assert!(out.text().contains(text), "{history} {keys}: {}", out.text());
    }
    Ok(())
}

#[test]
fn only_info_shows_that_the_replica_of_a_silent_master_is_empty() -> io::Result<()> {
    for (has_info, is_silent, expected) in [
        (false, true, "as a user with +info"),
        (true, true, "no other node suspects it"),
        (false, false, "as a user with +info"),
    ] {
        let (entry, _) = described_with(3, &[1], VALKEY, move |node, request| match request {
            _ if is_silent && node == 1 => Some("-NOAUTH no\r\n".into()),
            "INFO" if node == 3 && !has_info => Some("-NOPERM no\r\n".into()),
            _ => None,
        })?;
        let words = ["cluster", "del-node", &entry, &super::id(3)];
        let text = run(&tool().to_string_lossy(), &words, "", LIMIT)?.text();
        assert!(text.contains(expected), "{has_info} {is_silent}: {text}");
    }
    Ok(())
}

#[test]
fn a_reshard_has_the_conditions_of_its_cluster() -> io::Result<()> {
    let (entry, _) = described_with(3, &[], REDIS, |node, request| {
        let fields =
            "cluster_state:ok\r\ncluster_current_epoch:3\r\ncluster_stats_messages_auth-req_sent:2\r\n";
        (node == 1 && request == "CLUSTER INFO").then(|| bulk(fields))
    })?;
    let (verdict, _) = answer(&format!("{entry} reshard --to {} --ranges 0 --crashes 0", super::id(1)))?;
    assert!(verdict.starts_with("SAFE without a fault, if no election has begun at "), "{verdict}");
    Ok(())
}
