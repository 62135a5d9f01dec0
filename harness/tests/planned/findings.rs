//! Pins what a plan and `check` say about the findings that they select.

use std::io;

use slotproof::admin::manager::Survey;

use super::{LIMIT, described_with, directive, id, plan_in_time, run, tool};
use crate::support::says;
use crate::support::script::bulk;

const REDIS: &str = "redis_version:7.0.15\r\naof_enabled:1\r\n";
const VALKEY: &str = "valkey_version:9.1.2\r\naof_enabled:1\r\n";
const OWN: &str = "slotproof_version:0.1.0\r\naof_enabled:1\r\nmaster_link_status:up\r\n";
const REFUSED: &str = "-NOPERM no\r\n";

/// Returns the JSON of a plan that has no time for its worlds.
fn notes(line: &str) -> io::Result<String> {
    Ok(plan_in_time(&Vec::from_iter(line.split(' ').chain(["--json", "--max-time", "0s"])))?.text())
}

fn of_reshard(entry: &str) -> io::Result<String> {
    notes(&format!("{entry} reshard --to {} --ranges 0", id(1)))
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

#[test]
fn a_plan_names_what_a_node_does_not_show() -> io::Result<()> {
    let (entry, _) = described_with(3, &[], OWN, |node, request| match request {
        "CONFIG GET cluster-rules" | "CONFIG GET cluster-migration-barrier" if node == 0 => {
            Some(REFUSED.into())
        }
        "CLUSTER INFO" if node == 0 => Some(bulk("cluster_state:ok\r\n")),
        _ => None,
    })?;
    has(
        &of_reshard(&entry)?,
        &[
            &format!("The directive cluster-rules of {entry} is not known"),
            &format!("The current epoch of {entry} is not known"),
            &format!("CONFIG GET at {entry} does not show cluster-migration-barrier. "),
        ],
    );
    let (entry, _) = described_with(3, &[0], VALKEY, |node, request| {
        (node == 3 && request == "CLUSTER GETSLOTMIGRATIONS").then(|| REFUSED.into())
    })?;
    has(&of_reshard(&entry)?, &["whether an atomic migration is under way at 127.0.0.1:", "NOPERM no)"]);
    Ok(())
}

#[test]
fn a_plan_names_missing_replicas_and_too_few_masters() -> io::Result<()> {
    let (entry, _) = described_with(2, &[1], REDIS, |_, request| {
        (request == "CONFIG GET appendfsync").then(|| directive("everysec"))
    })?;
    has(
        &of_reshard(&entry)?,
        &[
            "1 of 2 masters have no replica to replace them",
            "With fewer than three masters, no replica is elected",
            &format!("A permanent failure of {entry} loses keys"),
            "`appendfsync` is everysec",
            "2 of 2 masters can lose writes in a restart",
        ],
    );
    let (entry, _) = described_with(2, &[0, 1], REDIS, |_, _| None)?;
    has(&of_reshard(&entry)?, &["no majority is left to elect its replica"]);
    Ok(())
}

#[test]
fn only_a_hardened_master_gets_its_writes_back_from_its_replica() -> io::Result<()> {
    let info = "slotproof_version:0.1.0\r\naof_enabled:0\r\nmaster_link_status:up\r\n";
    for (rules, exposed) in [("hardened", 2), ("redis_7_0", 3)] {
        let (entry, _) = described_with(3, &[0], info, move |_, request| {
            (request == "CONFIG GET cluster-rules").then(|| directive(rules))
        })?;
        let text = of_reshard(&entry)?;
        has(&text, &[&format!("{exposed} of 3 masters can lose writes in a restart")]);
        assert_eq!(text.contains("have the known bugs of another server"), rules != "hardened", "{text}");
    }
    Ok(())
}

#[test]
fn a_silent_replica_that_is_not_marked_as_failed_counts() -> io::Result<()> {
    let (entry, _) = described_with(3, &[0, 0, 1], OWN, |node, request| match request {
        _ if node > 3 => Some("-NOAUTH no\r\n".into()),
        "CONFIG GET cluster-rules" => Some(directive("redis_7_0")),
        _ => None,
    })?;
    let replica = Survey::take(&entry, &Default::default())?.find(&id(3)).expect("it answers").address();
    has(
        &notes(&format!("{replica} failover"))?,
        &[
            "1 of 3 masters have no replica to replace them",
            "and 1 other node. The plan assumes that a replica which is not marked as failed runs",
            &format!("The rules of {replica} and 2 other nodes have the known bugs"),
        ],
    );
    Ok(())
}

#[test]
fn a_plan_names_a_sole_member_and_refuses_a_shard_without_a_view() -> io::Result<()> {
    let (entry, _) = described_with(3, &[0], OWN, |node, request| {
        let fields = "cluster_state:ok\r\ncluster_linearizable:on\r\ncluster_view_members:a\r\n";
        (node == 0 && request == "CLUSTER INFO").then(|| bulk(fields))
    })?;
    has(&of_reshard(&entry)?, &["has cluster-linearizable yes", "is not linearizable"]);
    let removal = notes(&format!("{entry} del-node {}", id(3)))?;
    has(&removal, &["1 of 3 masters have no member among their replicas"]);
    Ok(())
}

#[test]
fn check_tells_the_links_of_replicas_apart() -> io::Result<()> {
    let (down, copying) =
        ("master_link_status:down\r\n", "master_link_status:down\r\nmaster_sync_in_progress:1\r\n");
    for (link, is_refused, line) in [
        (down, false, Some("has no link to its master at the moment.")),
        (down, true, Some("cannot copy its master: ")),
        (copying, false, None),
        (copying, true, Some("cannot copy its master: ")),
        ("", false, None),
        ("", true, Some("cannot connect again: ")),
    ] {
        let (entry, _) = described_with(3, &[0], REDIS, move |node, request| match request {
            "INFO" if node == 3 => Some(bulk(&format!("{REDIS}{link}"))),
            "CONFIG GET masterauth" if is_refused => Some(directive("secret")),
            "AUTH secret" => Some("-WRONGPASS no\r\n".into()),
            _ => None,
        })?;
        let out = run(&tool().to_string_lossy(), &["cluster", "check", &entry], "", LIMIT)?;
        assert_eq!(out.text().contains("The replica "), line.is_some(), "{}", out.text());
        says(&out, line.as_slice());
        let fails = is_refused && !link.is_empty();
        assert_eq!(out.status.success(), !fails, "{}", out.text());
        assert_eq!(out.text().contains("Give each replica a masterauth"), fails, "{}", out.text());
    }
    Ok(())
}
