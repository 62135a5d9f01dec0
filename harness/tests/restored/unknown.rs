//! Tests of a master that does not know what its replica has: the replica refuses, is silent or
//! dead, or lacks a write. And what a master that stays out tells its clients.

use std::io;

use super::{
    APPEND_ONLY, copy, created_with, has_copied, logs, replica_of_first, replicate, wait_for_replica,
    with_backup, without_failover, write,
};
use crate::support::{key_of, redis_8, slotproof, valkey};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node};

/// Returns a field of INFO.
fn field(node: &Node, name: &str) -> io::Result<Option<String>> {
    let info = node.ask("INFO")?.text().unwrap_or_default();
    Ok(info.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.to_owned())))
}

/// Returns the error with which a node answers a request, or an empty text.
fn error(node: &Node, line: &str) -> io::Result<String> {
    let words: Vec<&str> = line.split(' ').collect();
    Ok(if let Value::Error(text) = node.connect()?.call(&words)? { text } else { String::new() })
}

/// Waits until the first node stays out for this kind of cause.
fn stays_out(cluster: &Cluster, kind: &str) -> io::Result<()> {
    cluster.wait(kind, |c| Ok(field(&c.nodes[0], "cluster_stays_out")?.as_deref() == Some(kind)))
}

#[test]
#[ignore = "slow"]
fn a_master_waits_for_a_replica_that_refuses() -> io::Result<()> {
    let (mut cluster, replica) = without_failover(&slotproof(), &[])?;
    for (directive, refuses, accepts, told) in
        [("maxclients", "1", "100", "refuses my questions"), ("requirepass", "secret", "", "masterauth")]
    {
        replicate(&cluster, replica, "new")?;
        let mut held = cluster.nodes[replica].connect()?;
        held.ask(&["CONFIG", "SET", directive, refuses])?;
        cluster.nodes[0].kill();
        let _ = std::fs::remove_file(cluster.nodes[0].dir.join("dump.rdb"));
        cluster.nodes[0].restart()?;
        stays_out(&cluster, "replica-refuses")?;
        logs(&cluster, 0, told)?;
        held.ask(&["CONFIG", "SET", directive, accepts])?;
        cluster.wait("it has the data", |c| Ok(c.nodes[0].ask("DBSIZE")? == Value::Int(100)))?;
        wait_for_replica(&cluster, replica)?;
    }
    cluster.nodes[0].ask("SAVE")?;
    has_copied(cluster, replica)
}

/// No peer answers a master without `masterauth`. The bus tells it that it has been replaced.
#[test]
#[ignore = "slow"]
fn a_master_without_the_password_joins_when_its_replica_has_replaced_it() -> io::Result<()> {
    let mut cluster = created_with(&["--cluster-node-timeout", "1500"], &vec![slotproof(); 6])?;
    let replica = replica_of_first(&cluster)?;
    replicate(&cluster, replica, "new")?;
    let mut held = cluster.nodes[1..].iter().map(Node::connect).collect::<io::Result<Vec<_>>>()?;
    held.iter_mut().try_for_each(|it| it.ask(&["CONFIG", "SET", "requirepass", "secret"]).map(drop))?;
    cluster.nodes[0].restart()?;
    cluster.wait("it is a replica", |c| Ok(field(&c.nodes[0], "role")?.as_deref() == Some("slave")))?;
    assert_eq!(held[replica - 1].ask(&["DBSIZE"])?, Value::Int(100));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_master_with_an_old_backup_names_the_cause_and_the_way_out() -> io::Result<()> {
    let (mut cluster, backup) = with_backup("15000", 3)?;
    write(&cluster, "new")?;
    cluster.nodes[0].terminate()?;
    std::fs::remove_dir_all(cluster.nodes[0].dir.join("appendonlydir"))?;
    copy(backup.path(), &cluster.nodes[0].dir)?;
    cluster.nodes[0].restart()?;
    stays_out(&cluster, "old-backup")?;
    let node = &cluster.nodes[0];
    let reason = field(node, "cluster_stays_out_reason")?.unwrap_or_default();
    for words in ["an old backup", "slotproof cluster fix", "CONFIG SET cluster-start-asks-peers no"] {
        assert!(reason.contains(words), "{reason}");
        logs(&cluster, 0, words)?;
    }
    assert!(error(node, "GET k")?.starts_with("LOADING My data files are an old backup"));
    node.ask("CONFIG SET cluster-start-asks-peers no")?;
    cluster.wait_settled()?;
    assert_eq!((field(node, "cluster_stays_out")?, field(node, "cluster_stays_out_reason")?), (None, None));
    Ok(())
}

/// Stops the replica of the first master, and leaves it the record of a write that it lacks.
fn with_incomplete_replica(options: &[&str]) -> io::Result<(Cluster, usize)> {
    let mut cluster = created_with(options, &vec![slotproof(); 6])?;
    let replica = replica_of_first(&cluster)?;
    replicate(&cluster, replica, "old")?;
    assert!(cluster.nodes[replica].terminate()?.success());
    std::fs::write(cluster.nodes[replica].dir.join("dump.rdb.unapplied"), "MSETEX: ERR unknown command")?;
    Ok((cluster, replica))
}

#[test]
#[ignore = "slow"]
fn a_replica_that_lacks_a_write_is_neither_promoted_nor_copied() -> io::Result<()> {
    let options = ["--cluster-node-timeout", "1500", "--cluster-replica-validity-factor", "0"];
    let (mut cluster, replica) = with_incomplete_replica(&[&options[..], &APPEND_ONLY].concat())?;
    cluster.nodes[0].kill();
    cluster.nodes[replica].restart()?;
    logs(&cluster, replica, "My master is FAIL, but I do not ask for votes")?;
    for request in ["CLUSTER FAILOVER", "CLUSTER FAILOVER FORCE", "CLUSTER FAILOVER TAKEOVER"] {
        assert!(
            error(&cluster.nodes[replica], request)?.contains("lacks a write of its master"),
            "{request}"
        );
    }
    std::fs::remove_dir_all(cluster.nodes[0].dir.join("appendonlydir"))?;
    cluster.nodes[0].restart()?;
    stays_out(&cluster, "incomplete-replica")?;

    // The operator accepts the loss.
    cluster.nodes[0].kill();
    cluster.nodes[replica].kill();
    std::fs::remove_file(cluster.nodes[replica].dir.join("dump.rdb.unapplied"))?;
    cluster.nodes[replica].restart()?;
    let get = format!("GET {}", key_of(0, 0));
    cluster.wait("it serves its data", |c| Ok(c.nodes[replica].ask(&get)?.text().as_deref() == Some("old")))
}

#[test]
#[ignore = "slow"]
fn an_import_waits_for_a_replica_that_is_not_connected_until_it_is_fail() -> io::Result<()> {
    let mut cluster = created_with(&["--cluster-node-timeout", "600000"], &vec![slotproof(); 6])?;
    let replica = replica_of_first(&cluster)?;
    cluster.nodes[replica].kill();
    let (source, target) = (&cluster.nodes[1], &cluster.nodes[0]);
    let (slot, key) = (6000, key_of(6000, 0));
    source.ask(&format!("SET {key} v"))?;
    target.ask(&format!("CLUSTER SETSLOT {slot} IMPORTING {}", source.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT {slot} MIGRATING {}", target.id()?))?;
    let migrate = format!("MIGRATE 127.0.0.1 {} {key} 0 60000", target.port);
    assert!(error(source, &migrate)?.contains("NOREPLICAS"));
    assert_eq!(source.ask(&format!("GET {key}"))?.text().as_deref(), Some("v"));
    cluster.live().try_for_each(|node| node.ask("CONFIG SET cluster-node-timeout 1500").map(drop))?;
    cluster.wait("the key moves", |_| Ok(error(source, &migrate)?.is_empty()))?;
    assert_eq!(target.ask(&format!("CLUSTER COUNTKEYSINSLOT {slot}"))?, Value::Int(1));
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_replica_of_valkey_confirms_the_writes_that_redis_7_lacks() -> io::Result<()> {
    let cluster = created_with(&[], &[vec![valkey(); 3], vec![slotproof(); 3]].concat())?;
    let (replica, key) = (replica_of_first(&cluster)?, key_of(0, 0));
    let mut client = cluster.nodes[0].connect()?;
    // Valkey sends this command to its replicas, and waits for their acknowledgement.
    client.ask(&["CLUSTER", "SETSLOT", "0", "STABLE", "TIMEOUT", "20000"])?;
    client.ask(&["MSETEX", "1", &key, "new", "EX", "900"])?;
    assert_eq!(client.ask(&["WAIT", "1", "20000"])?, Value::Int(1));
    let mut reader = cluster.nodes[replica].connect()?;
    reader.ask(&["READONLY"])?;
    assert_eq!(reader.ask(&["GET", &key])?.text().as_deref(), Some("new"));
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_replica_of_redis_8_confirms_nothing_after_an_unknown_write_until_it_starts_again() -> io::Result<()> {
    let mut cluster = created_with(&[], &[vec![redis_8(); 3], vec![slotproof(); 3]].concat())?;
    let (replica, key) = (replica_of_first(&cluster)?, key_of(0, 0));
    let mut client = cluster.nodes[0].connect()?;
    client.ask(&["DEL", &key])?;
    client.ask(&["ARSET", &key, "0", "value"])?;
    client.ask(&["DEL", &key])?;
    cluster.wait("the replica names the write", |c| {
        Ok(field(&c.nodes[replica], "slave_unapplied_write")?.is_some_and(|it| it.starts_with("ARSET: ")))
    })?;
    assert_eq!(client.ask(&["WAIT", "1", "1200"])?, Value::Int(0));
    cluster.nodes[replica].restart()?;
    wait_for_replica(&cluster, replica)?;
    assert_eq!(field(&cluster.nodes[replica], "slave_unapplied_write")?, None);
    cluster.wait("it confirms again", |c| {
        let mut client = c.nodes[0].connect()?;
        client.ask(&["SET", &key_of(0, 1), "v"])?;
        Ok(client.ask(&["WAIT", "1", "1000"])? == Value::Int(1))
    })
}

/// A node that stands still at the address in nodes.conf may have the name in that file.
#[test]
#[ignore = "long: 12 s"]
fn a_copy_of_a_node_that_stands_still_does_not_start() -> io::Result<()> {
    let mut cluster = created_with(&[], &vec![slotproof(); 3])?;
    let second = cluster.add(&slotproof())?;
    cluster.nodes[second].kill();
    cluster.nodes[0].ask("CLUSTER SAVECONFIG")?;
    cluster.nodes[0].pause()?;
    copy(&cluster.nodes[0].dir, &cluster.nodes[second].dir)?;
    let refusal = cluster.nodes[second].restart().expect_err("it does not start").to_string();
    assert!(refusal.contains("accepts connections and does not answer"), "{refusal}");
    Ok(())
}

/// The first master waits for its paused replica, so its bus stays as silent as during any start.
#[test]
#[ignore = "slow"]
fn a_starting_node_at_the_former_address_stops_only_its_own_copy() -> io::Result<()> {
    let mut cluster = created_with(&["--cluster-node-timeout", "600000"], &vec![slotproof(); 6])?;
    let (replica, spare) = (replica_of_first(&cluster)?, cluster.add(&slotproof())?);
    cluster.nodes[spare].kill();
    cluster.nodes[..2].iter().try_for_each(|node| node.ask("CLUSTER SAVECONFIG").map(drop))?;
    cluster.nodes[replica].pause()?;
    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    let (first, second) = (cluster.nodes[0].dir.clone(), cluster.nodes[1].dir.clone());
    copy(&first, &cluster.nodes[spare].dir)?;
    cluster.nodes[0].restart()?;
    stays_out(&cluster, "replica-silent")?;
    let refusal = cluster.nodes[spare].restart().expect_err("a copy does not start").to_string();
    assert!(refusal.contains("Two nodes with one name"), "{refusal}");

    // The first two nodes swap their addresses.
    cluster.nodes[0].kill();
    (cluster.nodes[0].dir, cluster.nodes[1].dir) = (second, first);
    cluster.nodes[1].restart()?;
    cluster.nodes[0].restart()?;
    assert!(field(&cluster.nodes[1], "cluster_starts_as")?.is_some());
    Ok(())
}
