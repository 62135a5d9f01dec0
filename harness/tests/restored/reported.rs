//! Tests in which no replica runs, so that a master learns from its own earlier reports whether its files
//! are an old backup.

use std::io;
use std::path::Path;

use super::{
    APPEND_ONLY, all_have, copy, created, created_with, has_copied, logs, replicate, wait_until_rewritten,
    without_failover, write,
};
use crate::support::{key_of, slotproof};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof_model::{FileReport, Progress};

/// Waits until the other masters know that the files of the first one have its last write.
fn is_reported(cluster: &Cluster) -> io::Result<()> {
    let question = format!("CLUSTER FILES {}", cluster.nodes[0].id()?);
    cluster.wait("the other masters have the last report", |c| {
        let own = c.nodes[0].ask(&question)?;
        c.nodes[1..3].iter().try_fold(true, |all, node| Ok(all && node.ask(&question)? == own))
    })
}

const OLD_DATA: &str = "My data files are an old backup, or are missing";

/// Replaces all files of the first master, which has ended.
fn restore(cluster: &Cluster, files: &Path) -> io::Result<()> {
    let dir = &cluster.nodes[0].dir;
    std::fs::remove_dir_all(dir.join("appendonlydir"))
        .or_else(|_| std::fs::remove_file(dir.join("dump.rdb")))?;
    copy(files, dir)
}

/// Starts a cluster without replicas, in which the first master has ended after writes that its backup
/// lacks. Returns the backup and the latest files.
fn with_both_files(options: &[&str]) -> io::Result<(Cluster, [tempfile::TempDir; 2])> {
    let mut cluster = created_with(options, &vec![slotproof(); 3])?;
    let files = [tempfile::tempdir()?, tempfile::tempdir()?];
    cluster.nodes[0].ask("SAVE")?;
    copy(&cluster.nodes[0].dir, files[0].path())?;
    write(&cluster, "new")?;
    if options.contains(&"--appendonly") {
        is_reported(&cluster)?;
        cluster.nodes[0].kill();
    } else {
        // It saves at its end, and has to report that too.
        cluster.nodes[0].terminate()?;
    }
    copy(&cluster.nodes[0].dir, files[1].path())?;
    Ok((cluster, files))
}

/// The first master must refuse clients because of its backup. With its latest files it joins.
fn stays_out_until_restored(mut cluster: Cluster, latest: &Path) -> io::Result<()> {
    logs(&cluster, 0, OLD_DATA)?;
    let reply = cluster.nodes[0].connect()?.call(&["GET", &key_of(0, 0)])?;
    assert!(matches!(&reply, Value::Error(e) if e.starts_with("LOADING")), "{reply:?}");
    cluster.nodes[0].terminate()?;
    restore(&cluster, latest)?;
    cluster.nodes[0].restart()?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")
}

/// Neither an epoch has changed since the backup, nor has any other node the data.
#[test]
#[ignore = "slow"]
fn a_master_without_a_replica_does_not_join_with_old_data() -> io::Result<()> {
    let fsync = |when| ["--appendonly", "yes", "--appendfsync", when];
    for options in [&fsync("everysec")[..], &fsync("always"), &fsync("no"), &["--save", "3600 1"]] {
        let (mut cluster, [backup, latest]) = with_both_files(options)?;
        restore(&cluster, backup.path())?;
        cluster.nodes[0].restart()?;
        stays_out_until_restored(cluster, latest.path())?;
    }
    Ok(())
}

/// After a power failure only the durable part of a report counts, so it must follow the calls of fsync.
#[test]
#[ignore = "slow"]
fn only_writes_that_were_made_durable_are_reported_as_durable() -> io::Result<()> {
    let cluster = created_with(&["--appendonly", "yes", "--appendfsync", "no"], &vec![slotproof(); 3])?;
    let master = &cluster.nodes[0];
    let question = format!("CLUSTER FILES {}", master.id()?);
    let report = || master.ask(&question)?.text().unwrap_or_default().parse().map_err(io::Error::other);
    let unsynced: FileReport = report()?;
    assert!(unsynced.written > Progress::default() && unsynced.durable == Progress::default(), "{unsynced}");
    master.ask("CONFIG SET appendfsync everysec")?;
    cluster.wait("the writes are durable", |_| Ok(report()?.durable == unsynced.written))?;
    master.ask("CONFIG SET appendfsync always")?;
    write(&cluster, "new")?;
    let synced = report()?;
    assert!(synced.written > unsynced.written && synced.durable == synced.written, "{synced}");
    Ok(())
}

/// All nodes end, and the one with the backup starts first.
#[test]
#[ignore = "slow"]
fn old_data_is_noticed_after_the_whole_cluster_was_down() -> io::Result<()> {
    let (mut cluster, [backup, latest]) = with_both_files(&APPEND_ONLY)?;
    cluster.nodes[1..].iter_mut().try_for_each(|node| node.terminate().map(drop))?;
    restore(&cluster, backup.path())?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "Ready to accept connections")?;
    logs(&cluster, 0, "No other node runs that could tell")?;
    assert_eq!(cluster.nodes[0].info("cluster_state")?, "fail");
    let reply = cluster.nodes[0].connect()?.call(&["GET", &key_of(0, 0)])?;
    assert!(matches!(&reply, Value::Error(e) if e.starts_with("CLUSTERDOWN")), "{reply:?}");
    // A health check is no node.
    drop(std::net::TcpStream::connect(("127.0.0.1", cluster.nodes[0].port + 10_000))?);
    cluster.nodes[1..].iter_mut().try_for_each(Node::restart)?;
    stays_out_until_restored(cluster, latest.path())
}

/// After a failure of the network, each nodes.conf says that all other nodes are down.
#[test]
#[ignore = "slow"]
fn masters_that_have_suspected_each_other_start_again() -> io::Result<()> {
    let mut cluster = created("15000", 3)?;
    for node in &mut cluster.nodes {
        node.terminate()?;
        let path = node.dir.join("nodes.conf");
        std::fs::write(&path, std::fs::read_to_string(&path)?.replace(" master ", " master,fail? "))?;
    }
    cluster.nodes.iter_mut().try_for_each(Node::restart)?;
    cluster.wait_settled()?;
    all_have(&cluster, "old")
}

/// The copy of a replica's data is in no file, so the master must not promise it.
#[test]
#[ignore = "slow"]
fn a_shard_without_files_starts_empty_after_a_copy() -> io::Result<()> {
    let (mut cluster, replica) = without_failover(&slotproof(), &["--repl-diskless-load", "swapdb"])?;
    replicate(&cluster, replica, "new")?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "I have copied the data of my replica")?;
    cluster.wait_settled()?;
    is_reported(&cluster)?;
    super::crashes_without(&mut cluster, replica)?;
    cluster.wait_settled()
}

/// The other nodes may be gone for good, or have new addresses.
#[test]
#[ignore = "slow"]
fn an_operator_ends_the_wait_for_a_first_other_node() -> io::Result<()> {
    let (mut cluster, _) = with_both_files(&APPEND_ONLY)?;
    let others = [cluster.nodes[1].id()?, cluster.nodes[2].id()?];
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "No other node runs that could tell")?;
    others.iter().try_for_each(|id| cluster.nodes[0].ask(&format!("CLUSTER FORGET {id}")).map(drop))?;
    cluster.nodes[0].ask("CLUSTER ADDSLOTSRANGE 5461 16383")?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")
}

/// Without the password of its peers a master cannot ask them. That must not keep it out.
#[test]
#[ignore = "slow"]
fn a_master_joins_peers_that_refuse_its_questions() -> io::Result<()> {
    let (mut cluster, _) = with_both_files(&APPEND_ONLY)?;
    cluster.nodes[1..].iter().try_for_each(|node| node.ask("CONFIG SET requirepass secret").map(drop))?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "No peer has told me whether my files are up to date")?;
    cluster.wait("it serves clients", |c| Ok(c.nodes[0].info("cluster_state")? == "ok"))
}

/// A crash loses the writes since the last snapshot. The files are the latest ones all the same.
#[test]
#[ignore = "slow"]
fn a_crash_is_not_taken_for_a_backup() -> io::Result<()> {
    let options = ["--save", "3600 1", "--enable-protected-configs", "yes"];
    let mut cluster = created_with(&options, &vec![slotproof(); 3])?;
    cluster.nodes[0].ask("SAVE")?;
    for _ in 0..2 {
        write(&cluster, "new")?;
        // A start does not load this file.
        for request in ["CONFIG SET dbfilename backup.rdb", "SAVE"] {
            cluster.nodes[0].ask(request)?;
        }
        is_reported(&cluster)?;
        cluster.nodes[0].restart()?;
        cluster.wait_settled()?;
        all_have(&cluster, "old")?;
    }
    Ok(())
}

/// The master has deleted all keys, and a power failure has left its new file without a mark.
#[test]
fn an_empty_shard_is_not_taken_for_missing_files() -> io::Result<()> {
    let mut cluster = created("15000", 3)?;
    ["FLUSHALL", "BGREWRITEAOF"].iter().try_for_each(|request| cluster.nodes[0].ask(request).map(drop))?;
    wait_until_rewritten(&cluster, 0)?;
    is_reported(&cluster)?;
    cluster.nodes[0].kill();
    std::fs::write(cluster.nodes[0].dir.join("appendonlydir/appendonly.aof.2.incr.aof"), "")?;
    cluster.nodes[0].restart()?;
    cluster.wait_settled()
}

/// After a backup was restored on purpose, its files are the latest ones.
#[test]
#[ignore = "slow"]
fn an_operator_may_prefer_the_backup_of_a_master_without_a_replica() -> io::Result<()> {
    let (mut cluster, [backup, _]) = with_both_files(&APPEND_ONLY)?;
    restore(&cluster, backup.path())?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, OLD_DATA)?;
    cluster.nodes[0].ask("CONFIG SET cluster-start-asks-peers no")?;
    cluster.wait_settled()?;
    is_reported(&cluster)?;
    cluster.nodes[0].restart()?;
    cluster.wait_settled()?;
    all_have(&cluster, "old")
}

/// The replica is down when its master starts from the backup. The other masters know enough.
fn waits_for_its_replica(replicas: &Program, options: &[&str]) -> io::Result<()> {
    let (mut cluster, replica) = without_failover(replicas, options)?;
    replicate(&cluster, replica, "old")?;
    let backup = tempfile::tempdir()?;
    cluster.nodes[0].ask("SAVE")?;
    copy(&cluster.nodes[0].dir, backup.path())?;
    replicate(&cluster, replica, "new")?;
    // A message is in the stream, but in no file.
    cluster.nodes[0].ask("PUBLISH channel message")?;
    cluster.nodes[0].terminate()?;
    wait_until_rewritten(&cluster, replica)?;
    cluster.nodes[replica].terminate()?;
    restore(&cluster, backup.path())?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, OLD_DATA)?;
    cluster.nodes[replica].restart()?;
    has_copied(cluster, replica)
}

#[test]
#[ignore = "slow"]
fn a_master_with_old_data_waits_for_a_replica_that_is_down() -> io::Result<()> {
    [&APPEND_ONLY, &["--save", "3600 1"]].iter().try_for_each(|it| waits_for_its_replica(&slotproof(), *it))
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_master_with_old_data_waits_for_a_redis_server_that_is_down() -> io::Result<()> {
    waits_for_its_replica(&Program::Redis, &["--save", "3600 1"])
}
