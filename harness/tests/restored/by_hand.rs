//! Tests of a restore by hand: an operator stops nodes, puts backups in place, and starts the nodes.

use std::{fs, io};

use super::{
    APPEND_ONLY, all_have, copy, created_with, log_of, logs, replicate, wait_for_replica,
    wait_until_rewritten, without_failover, write,
};
use crate::support::{done, refused, slotproof};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::Node;

const SNAPSHOTS: [&str; 2] = ["--save", "3600 1"];

/// The replica has a mistaken FLUSHALL, and the master copies it. The step that `fix` names works.
#[test]
#[ignore = "slow"]
fn a_backup_outlives_the_copy_of_an_empty_replica() -> io::Result<()> {
    for (options, name) in [(SNAPSHOTS, "dump.rdb"), (APPEND_ONLY, "appendonlydir")] {
        let (mut cluster, replica) = without_failover(&slotproof(), &options)?;
        let (entry, backup) = (cluster.nodes[1].address(), tempfile::tempdir()?);
        let (place, kept) =
            (cluster.nodes[0].dir.join(name), cluster.nodes[0].dir.join(format!("{name}.kept-1")));
        let remove = || fs::remove_file(&place).or_else(|_| fs::remove_dir_all(&place));
        replicate(&cluster, replica, "saved")?;
        cluster.nodes[0].ask("SAVE")?;
        copy(&cluster.nodes[0].dir, backup.path())?;
        cluster.nodes[0].ask("FLUSHALL")?;
        cluster.wait("the replica is empty", |c| Ok(c.nodes[replica].ask("DBSIZE")? == Value::Int(0)))?;
        cluster.nodes[0].terminate()?;
        remove()?;
        fs::rename(backup.path().join(name), &place)?;
        cluster.nodes[0].restart()?;
        logs(&cluster, 0, "I join the cluster now")?;
        let out = refused(&["fix", &entry, "--yes"], &format!("{name}.kept-1, because"));
        assert!(out.text().contains("cluster-start-asks-peers no"), "{}", out.text());

        cluster.nodes[0].set("cluster-start-asks-peers", "no")?;
        [replica, 0].into_iter().try_for_each(|node| cluster.nodes[node].terminate().map(drop))?;
        remove()?;
        fs::rename(kept, &place)?;
        [0, replica].into_iter().try_for_each(|node| cluster.nodes[node].restart())?;
        cluster.wait_settled()?;
        all_have(&cluster, "saved")?;
        crate::support::in_doubt(&["fix", &entry, "--yes"], "kept-writes")?;
        fs::remove_file(cluster.nodes[replica].dir.join("dump.rdb.before-sync"))?;
        done(&["fix", &entry, "--yes"])?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_master_that_crashes_often_keeps_its_two_latest_snapshots() -> io::Result<()> {
    let (mut cluster, replica) = without_failover(&slotproof(), &SNAPSHOTS)?;
    let (dir, mut snapshots) = (cluster.nodes[0].dir.clone(), Vec::new());
    for round in 1..=4 {
        write(&cluster, "saved")?;
        cluster.nodes[0].ask("SAVE")?;
        snapshots.push(fs::read(dir.join("dump.rdb")).ok().filter(|_| round > 2));
        replicate(&cluster, replica, &round.to_string())?;
        cluster.nodes[0].restart()?;
        logs(&cluster, 0, &format!("dump.rdb.superseded-{round}"))?;
        cluster.wait_settled()?;
        wait_for_replica(&cluster, replica)?;
    }
    assert!((1..=4).map(|n| fs::read(dir.join(format!("dump.rdb.superseded-{n}"))).ok()).eq(snapshots));
    assert!(!dir.join("dump.rdb.kept-1").exists());
    all_have(&cluster, "4")
}

#[test]
#[ignore = "slow"]
fn fix_names_a_snapshot_that_the_append_only_file_hides() -> io::Result<()> {
    let mut cluster = created_with(&APPEND_ONLY, &vec![slotproof(); 3])?;
    let (place, fix) = (cluster.nodes[1].dir.join("dump.rdb"), ["fix", &cluster.nodes[0].address(), "--yes"]);
    cluster.nodes[0].ask("SAVE")?;
    cluster.nodes[1].terminate()?;
    fs::copy(cluster.nodes[0].dir.join("dump.rdb"), &place)?;
    cluster.nodes[1].restart()?;
    cluster.wait_settled()?;
    refused(&fix, "dump.rdb, because appendonly is yes");
    fs::remove_file(place)?;
    done(&fix).map(drop)
}

/// The backup goes to a node that is a replica by now. Its own files are replaced without a trace.
#[test]
#[ignore = "slow"]
fn a_replica_keeps_a_backup_and_not_its_own_files() -> io::Result<()> {
    let (mut cluster, replica) = without_failover(&slotproof(), &APPEND_ONLY)?;
    let (from, dir) = (cluster.nodes[1].dir.join("appendonlydir"), cluster.nodes[replica].dir.clone());
    for has_backup in [false, true] {
        wait_until_rewritten(&cluster, replica)?;
        cluster.nodes[replica].terminate()?;
        if has_backup {
            fs::remove_dir_all(dir.join("appendonlydir"))?;
            copy(&from, &dir.join("appendonlydir"))?;
        }
        cluster.nodes[replica].restart()?;
        wait_for_replica(&cluster, replica)?;
        assert_eq!(dir.join("appendonlydir.kept-1").exists(), has_backup);
        assert!(!dir.join("dump.rdb.kept-1").exists());
    }
    Ok(())
}

/// The first master waits for a witness, and the others stay out because of what it has told them.
#[test]
#[ignore = "slow"]
fn a_master_does_not_say_that_peers_are_down_when_they_stay_out() -> io::Result<()> {
    let mut cluster = created_with(&SNAPSHOTS, &vec![slotproof(); 3])?;
    write(&cluster, "new")?;
    for (node, key) in [(2, "a"), (1, "c"), (0, "b")] {
        cluster.nodes[node].ask(&format!("SET {key} 1"))?;
        cluster.nodes[node].ask("SAVE")?;
        let question = format!("CLUSTER FILES {}", cluster.nodes[node].id()?);
        cluster.wait("the first has the report", |c| {
            Ok(c.nodes[0].ask(&question)? == c.nodes[node].ask(&question)?)
        })?;
    }
    cluster.nodes.iter_mut().rev().try_for_each(|node| node.terminate().map(drop))?;
    cluster.nodes[1..].iter().try_for_each(|node| fs::remove_file(node.dir.join("dump.rdb")))?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "No other node runs")?;
    cluster.nodes[1..].iter_mut().try_for_each(Node::restart)?;
    cluster.wait("its last reason is true", |c| {
        let log = log_of(&c.nodes[0]);
        Ok(log
            .lines()
            .rfind(|line| line.contains("I do not join"))
            .is_some_and(|it| it.contains("stays out itself")))
    })
}
