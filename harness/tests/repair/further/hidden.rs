//! Redis 8.4 and later hides the keys of slots that it neither owns nor imports.

use std::io;

use slotproof::lab::cluster::{Cluster, wait_for};

use super::{formed, get, has, set_asking, slotproof_says};
use crate::support::{PLAN_LIMIT, checked, key_of, redis_8, refused};

const SLOT: u16 = 42;

/// Returns the statistics of SETSLOT at all nodes.
fn setslots(cluster: &Cluster) -> io::Result<Vec<String>> {
    let mut all = Vec::new();
    for node in &cluster.nodes {
        let text = node.ask("INFO commandstats")?.text().unwrap_or_default();
        all.extend(text.lines().filter(|line| line.contains("setslot")).map(String::from));
    }
    Ok(all)
}

/// Checks that all commands that only read name this number of hidden keys at a node.
fn are_named(cluster: &Cluster, holder: usize, keys: &str) -> io::Result<()> {
    let (entry, before) = (cluster.nodes[1].address(), setslots(cluster)?);
    let text = format!("{} holds {keys} that no client finds", cluster.nodes[holder].address());
    for words in [&["audit", &entry][..], &["cluster", "check", &entry], &["plan", &entry, "fix"]] {
        let out = slotproof_says(words)?;
        assert_eq!(out.status.code(), Some(1), "{}", out.text());
        has(&out, &text);
        assert!(!out.text().contains("redis-cli -e"), "{}", out.text());
    }
    assert_eq!(setslots(cluster)?, before, "nothing was changed");
    Ok(())
}

fn disown(cluster: &Cluster, slot: u16) -> io::Result<()> {
    // A node refuses DELSLOTS if it knows no owner. Until then, a late heartbeat may name one again.
    cluster.wait("no node knows an owner", |c| {
        let forgot = c.live().filter(|node| node.ask(&format!("CLUSTER DELSLOTS {slot}")).is_ok());
        Ok(forgot.count() == 0)
    })
}

fn hidden_keys_come_back(repair: impl Fn(&str) -> io::Result<()>) -> io::Result<()> {
    let cluster = formed(&vec![redis_8(); 3], &[])?;
    let (nodes, keys) = (&cluster.nodes, [0, 1, 2].map(|n| key_of(SLOT, n)));
    let entry = nodes[1].address();
    nodes[0].ask(&format!("SET {} owned", keys[0]))?;
    checked(&cluster, 1)?;

    // An import was cancelled. A node without free memory refuses the transaction that counts keys.
    nodes[2].ask(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", nodes[0].id()?))?;
    keys[1..].iter().try_for_each(|key| set_asking(&nodes[2], key, "left"))?;
    nodes[2].ask(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    nodes[2].ask("CONFIG SET maxmemory 1")?;
    are_named(&cluster, 2, "2 keys")?;
    nodes[2].ask("CONFIG SET maxmemory 0")?;
    repair(&entry)?;
    assert_eq!(get(&nodes[0], &keys[2])?.as_deref(), Some("left"));
    checked(&cluster, 3)?;

    // The master with the keys is not the one with the fewest slots.
    let key = key_of(16000, 0);
    nodes[2].ask(&format!("SET {key} precious"))?;
    disown(&cluster, 16000)?;
    are_named(&cluster, 2, "1 key")?;
    repair(&entry)?;
    cluster.wait_settled()?;
    assert_eq!(get(&nodes[2], &key)?.as_deref(), Some("precious"));
    checked(&cluster, 4)
}

#[test]
#[ignore = "needs Redis 8.8"]
fn fix_finds_hidden_keys() -> io::Result<()> {
    hidden_keys_come_back(|entry| {
        slotproof_says(&["cluster", "fix", entry, "--yes", "--accept-misplaced"])?.success().map(drop)
    })
}

#[test]
#[ignore = "long: 15 s, needs Redis 8.8"]
fn a_planned_repair_finds_hidden_keys() -> io::Result<()> {
    hidden_keys_come_back(|entry| {
        slotproof_says(&["plan", entry, "fix", "--yes", "--accept-misplaced", "--max-time", PLAN_LIMIT])?
            .success()
            .map(drop)
    })
}

#[test]
#[ignore = "needs Redis 8.8"]
fn no_master_gets_a_slot_whose_keys_a_replica_hides() -> io::Result<()> {
    let mut cluster = formed(&vec![redis_8(); 4], &["--cluster-replica-no-failover", "yes"])?;
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    cluster.nodes[0].ask(&format!("SET {} precious", key_of(SLOT, 0)))?;
    cluster.wait("the replica has the key", |c| {
        Ok(c.nodes[3].ask("INFO keyspace")?.text().is_some_and(|text| text.contains("keys=1,")))
    })?;
    cluster.nodes[0].kill();
    disown(&cluster, SLOT)?;
    let words = ["fix", &cluster.nodes[1].address(), "--yes", "--fix-with-unreachable-masters"];
    refused(&words, &format!("{} hides 1 key", cluster.nodes[3].address()));
    Ok(())
}

/// Redis would loop without end if it were asked about its keys (H84).
#[test]
#[ignore = "needs Redis 8.8"]
fn a_replica_in_a_circle_is_not_asked_about_its_keys() -> io::Result<()> {
    let mut cluster = Cluster::start(1, &redis_8(), &[], false)?;
    let node = &mut cluster.nodes[0];
    node.ask("CLUSTER ADDSLOTSRANGE 0 16383")?;
    wait_for("the node takes a key", || Ok(node.ask("SET k kept").is_ok()))?;
    node.ask("SAVE")?;
    // The other node of the circle has no address.
    let (me, other) = (node.id()?, "a".repeat(40));
    let own = format!("{me} {}@{} myself,slave {other} 0 0 0 connected\n", node.address(), node.bus_port());
    let lines = own + &format!("{other} :0@0 slave,noaddr {me} 0 0 0 disconnected\n");
    node.kill();
    std::fs::write(node.dir.join("nodes.conf"), lines + "vars currentEpoch 0 lastVoteEpoch 0\n")?;
    node.restart()?;

    let entry = node.address();
    for words in [&["audit", &entry][..], &["cluster", "check", &entry], &["plan", &entry, "fix"]] {
        assert!(!slotproof_says(words)?.status.success(), "{words:?}");
        assert!(node.ask("INFO keyspace")?.text().is_some_and(|it| it.contains("keys=1")), "{words:?}");
    }
    Ok(())
}
