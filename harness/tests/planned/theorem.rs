//! Tests the plan of a hand-over, which checks the assumptions of its theorem and explores nothing.

use std::io;
use std::sync::OnceLock;

use serde_json::Value as Json;
use slotproof::admin::resp::Connection;

use super::{OWN, REDIS, VALKEY, described, described_with, directive, id, plan, plan_in_time};
use crate::support::script::bulk;
use crate::support::{LIMIT, operate, refused, says};

/// Plans a move from the first master to the second, and checks the verdict and the exit status.
#[track_caller]
fn judged(entry: &str, options: &[&str], verdict: &str) -> io::Result<Json> {
    let out = plan(&[&[entry, "reshard", "--from", &id(0), "--to", &id(1), "--json"], options].concat())?;
    let json: Json = serde_json::from_str(&out.stdout).map_err(|_| io::Error::other(out.text()))?;
    let status = [("SAFE", 0), ("NOT SAFE", 1), ("UNKNOWN", 3)].into_iter().find(|it| it.0 == verdict);
    assert!(json["verdict"].as_str().is_some_and(|it| it.starts_with(verdict)), "{json}");
    assert_eq!(out.status.code(), status.map(|it| it.1), "{json}");
    assert_eq!(json["safe"] == true && json["complete"] == true, verdict == "SAFE", "{json}");
    Ok(json)
}

/// Starts three masters with these replicas. In INFO of the node `odd`, a text is replaced.
fn with_info(replicas: &[usize], odd: usize, old: &'static str, new: &'static str) -> io::Result<String> {
    let reply =
        move |node, request: &str| (node == odd && request == "INFO").then(|| bulk(&OWN.replace(old, new)));
    Ok(described_with(3, replicas, OWN, reply)?.0)
}

fn address(entry: &str, node: usize) -> io::Result<String> {
    let survey = slotproof::admin::manager::Survey::take(entry, &Default::default())?;
    Ok(survey.find(&id(node)).expect("it answers").address())
}

#[test]
#[ignore = "slow"]
fn many_masters_and_faults_need_no_search() -> io::Result<()> {
    let entry = described(16, &Vec::from_iter(0..16), OWN)?;
    let words = [&entry, "reshard", "--from", "all", "--to", &id(0), "--slots", "15", "--max-time", "0s"];
    let out =
        plan_in_time(&[&words[..], &["--crashes", "3", "--power-failures", "3", "--cuts", "3"]].concat())?;
    says(
        &out.success()?,
        &[
            "\nSAFE against 3 crashes",
            "\nProved of",
            "\n    yes: ",
            "no plan can check",
            "If the whole shard of",
        ],
    );
    let json = judged(&entry, &[], "SAFE")?;
    assert!(json["evidence"] == "proved" && json["trials"] == Json::Array(Vec::new()), "{json}");
    assert_eq!(
        judged(&entry, &["--crashes", "0", "--migration", "key-by-key"], "SAFE")?["evidence"],
        "explored"
    );
    Ok(())
}

#[test]
#[ignore = "slow"]
fn an_assumption_that_fails_or_cannot_be_read_names_its_node() -> io::Result<()> {
    for (node, old, new, assumption) in [
        (0, "handover_version", "other", "version"),
        (4, "handover_version", "other", "version"),
        (1, "handover_version:2", "handover_version:3", "version"),
        (3, "open_records:0", "open_records:1", "slots-at-rest"),
        (1, "handover_open_records", "other", "slots-at-rest"),
        (3, "link_status:up", "link_status:down", "nodes-ready"),
        (4, "master_link_status", "other", "nodes-ready"),
        (4, "files:snapshot", "files:snapshot\r\nrdb_last_bgsave_status:err", "nodes-ready"),
    ] {
        let entry = with_info(&[0, 1], node, old, new)?;
        let json = judged(&entry, &[], "UNKNOWN")?;
        assert!(json["verdict"].to_string().contains(&address(&entry, node)?), "{json}");
        assert!(json["evidence"] == "none" && json["theorem"]["applies"] == false, "{json}");
        for it in json["theorem"]["checked"].as_array().expect("a list") {
            assert_eq!(it["failures"][0].is_string(), it["name"] == assumption, "{json}");
        }
    }
    // `valkey-cli` starts a job although a replica does not answer.
    let (entry, _) = described_with(3, &[1], OWN, |node, _| (node == 3).then(|| "-NOAUTH no\r\n".into()))?;
    judged(&entry, &["--by", "valkey-cli", "--migration", "atomic"], "UNKNOWN")?;
    Ok(())
}

#[test]
fn a_replica_that_its_master_does_not_know_is_named() -> io::Result<()> {
    static VIEW: OnceLock<String> = OnceLock::new();
    let (entry, _) = described_with(3, &[2], OWN, |node, request| {
        VIEW.get().filter(|_| node == 3 && request == "CLUSTER NODES").map(|view| bulk(view))
    })?;
    let replica = address(&entry, 3)?;
    let view = Connection::open(&replica, LIMIT)?.ask(&["CLUSTER", "NODES"])?.text().unwrap_or_default();
    VIEW.get_or_init(|| view.replace(&format!("slave {}", id(2)), &format!("slave {}", id(0))));
    let known = &judged(&entry, &[], "UNKNOWN")?["theorem"]["checked"][1];
    assert!(known["name"] == "replicas-known" && known["failures"].to_string().contains(&replica), "{known}");
    Ok(())
}

#[test]
fn an_older_node_matters_only_in_the_two_shards_and_its_risk_can_be_accepted() -> io::Result<()> {
    judged(&with_info(&[], 2, "handover_version", "other")?, &[], "SAFE")?;
    let entry = with_info(&[], 0, "handover_version", "other")?;
    refused(&["reshard", &entry, "--to", &id(1), "--ranges", "0", "--yes"], "With --accept-crashes");
    let out = operate(&["reshard", &entry, "--to", &id(1), "--ranges", "0"], "yes\nno\n")?;
    says(&out, &[&format!("Upgrade {entry} first"), "decided twice", "Do you want to proceed"]);
    assert!(!out.stdout.contains("Proved") && !out.stdout.contains("SAFE"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn crashes_are_counted_against_the_targets_nodes_and_the_voters() -> io::Result<()> {
    for (masters, replicas, survived, harm, text) in [
        (5, &[0, 0, 1][..], 1, "key-lost", "has 1 replica, and"),
        (5, &[0], 1, "key-lost", "does not fail permanently"),
        (3, &[0, 1, 2], 2, "unreachable", "unless the crashes would harm these keys"),
        (2, &[0, 1], 1, "unreachable", "while fewer than three have slots"),
    ] {
        let entry = described(masters, replicas, OWN)?;
        let json = judged(&entry, &["--crashes", &survived.to_string()], "SAFE")?;
        assert!(json.to_string().contains(text), "{json}");
        assert_eq!(
            judged(&entry, &["--crashes", &(survived + 1).to_string()], "NOT SAFE")?["with_faults"],
            harm
        );
    }
    // Redis has no vote, so two replicas are half of the voters.
    judged(&with_info(&[0, 1], 2, OWN, REDIS)?, &["--crashes", "2"], "NOT SAFE")?;
    let json = judged(&described(3, &[0, 1, 2], OWN)?, &["--slots", "5461"], "SAFE")?;
    assert!(json["warnings"].to_string().contains("gives its last slot away"), "{json}");
    Ok(())
}

#[test]
fn a_target_with_weaker_files_is_named() -> io::Result<()> {
    let entry = with_info(&[], 1, "files:snapshot", "files:none")?;
    judged(&entry, &[], "NOT SAFE")?;
    judged(&entry, &["--crashes", "0", "--power-failures", "1"], "NOT SAFE")?;
    let json = judged(&with_info(&[0, 1], 4, "files:snapshot", "files:none")?, &[], "SAFE")?;
    assert!(json["warnings"].to_string().contains("has none"), "{json}");
    for without_files in [1, 4] {
        judged(
            &with_info(&[0, 1], without_files, "files:snapshot", "files:none")?,
            &["--crashes", "2"],
            "NOT SAFE",
        )?;
    }
    let (entry, _) = described_with(3, &[], OWN, |node, request| match request {
        "INFO" => Some(bulk(&OWN.replace("files:snapshot", "files:aof"))),
        "CONFIG GET appendfsync" => Some(directive(if node == 0 { "always" } else { "no" })),
        _ => None,
    })?;
    let json = judged(&entry, &[], "SAFE")?;
    assert!(json["warnings"].to_string().contains("with appendfsync no"));
    assert!(json["verdict"].to_string().contains("does not restart from its weaker files"), "{json}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_theorem_does_not_cover_a_pair_with_valkey_in_the_same_change() -> io::Result<()> {
    let entry = with_info(&[], 2, OWN, VALKEY)?;
    let words = [&entry, "reshard", "--from", "all", "--to", &id(1), "--slots", "4", "--migration", "atomic"];
    says(&plan(&words)?, &["\nNOT SAFE against one crash", "\nProved of the hand-over", "\nExplored:"]);
    let drain = [&words[..7], &["10922", "--migration", "atomic", "--crashes", "0"]].concat();
    says(&plan(&drain)?, &["NO:  all nodes of both shards run this version", "may become a replica of"]);
    Ok(())
}
