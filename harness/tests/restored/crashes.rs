//! Tests of a master with default settings that is killed, and starts from its own files.

use std::path::PathBuf;
use std::{fs, io};

use slotproof::lab::cluster::{Cluster, Program};
use slotproof::lab::tools::run;

use super::{MOVED, all_have, has_copied, replica_of_first, replicate, wait_for_replica, write};
use crate::support::{LIMIT, done, key_of, slotproof, tool};

/// Returns six nodes with the value `old` in each key, and the position of the first master's replica.
/// Only the test replaces a master.
fn ordinary() -> io::Result<(Cluster, usize)> {
    let options = ["--cluster-replica-no-failover", "yes", "--repl-diskless-sync-delay", "0"];
    let mut cluster = Cluster::with_defaults(&[&options[..], &["--cluster-linearizable", "no"]].concat())?;
    (0..6).try_for_each(|_| cluster.add(&slotproof()).map(drop))?;
    let addresses = Vec::from_iter(cluster.nodes.iter().map(|node| node.address()));
    let words =
        ["create", "--replicas", "1", "--yes"].into_iter().chain(addresses.iter().map(String::as_str));
    done(&Vec::from_iter(words))?;
    let replica = replica_of_first(&cluster)?;
    replicate(&cluster, replica, "old")?;
    Ok((cluster, replica))
}

fn take_over(cluster: &Cluster, node: usize) -> io::Result<()> {
    cluster
        .wait("it has loaded its files", |c| c.nodes[node].ask("CLUSTER FAILOVER TAKEOVER").map(|_| true))?;
    cluster.wait("the new master serves", |c| all_have(c, "old").map(|()| true))
}

fn kept_files(cluster: &Cluster, node: usize) -> io::Result<Vec<String>> {
    let names = fs::read_dir(&cluster.nodes[node].dir)?.map(|it| Ok(it?.file_name().display().to_string()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| name.contains("before-sync"));
    names.sort();
    Ok(names)
}

fn incremental_file(cluster: &Cluster) -> PathBuf {
    cluster.nodes[0].dir.join("appendonlydir/appendonly.aof.1.incr.aof")
}

/// A replica that waits for a dump gets no writes, and could be elected without them.
#[test]
#[ignore = "slow"]
fn a_killed_master_continues_the_stream_of_its_replica() -> io::Result<()> {
    let (mut cluster, replica) = ordinary()?;
    for value in ["first", "second"] {
        replicate(&cluster, replica, value)?;
        // WAIT lengthens the stream, and not the file.
        let mut client = cluster.nodes[0].connect()?;
        client.ask(&["SET", &key_of(0, 0), value])?;
        client.ask(&["WAIT", "1", "0"])?;
        cluster.nodes[0].kill();
        cluster.nodes[0].restart()?;
        cluster.wait_settled()?;
        wait_for_replica(&cluster, replica)?;
        all_have(&cluster, value)?;
        let stats = cluster.nodes[0].ask("INFO stats")?.text().unwrap_or_default();
        assert!(stats.contains("sync_full:0"), "{}", cluster.nodes[0].log()?);
    }
    replicate(&cluster, replica, "last")
}

/// The file ends between two requests, so nothing shows that it is cut.
#[test]
#[ignore = "slow"]
fn a_master_whose_file_lacks_its_last_mark_copies_its_replica() -> io::Result<()> {
    let (mut cluster, replica) = ordinary()?;
    replicate(&cluster, replica, "new")?;
    cluster.nodes[0].kill();
    let text = fs::read_to_string(incremental_file(&cluster))?;
    let end = text.find("\r\nnew\r\n").expect("a new value") + "\r\nnew\r\n".len();
    fs::write(incremental_file(&cluster), &text[..end])?;
    cluster.nodes[0].restart()?;
    has_copied(cluster, replica)
}

#[test]
#[ignore = "slow"]
fn a_replaced_master_keeps_the_writes_that_its_successor_lacks() -> io::Result<()> {
    let (mut cluster, replica) = ordinary()?;
    let (mut master, mut successor) = (0, replica);
    for _ in 0..7 {
        cluster.nodes[successor].terminate()?;
        write(&cluster, "lost")?;
        cluster.nodes[master].kill();
        cluster.nodes[successor].restart()?;
        take_over(&cluster, successor)?;
        cluster.nodes[master].restart()?;
        wait_for_replica(&cluster, master)?;
        cluster.wait_settled()?;
        (master, successor) = (successor, master);
    }
    let names = ["", ".superseded-2", ".superseded-3"].map(|end| format!("dump.rdb.before-sync{end}"));
    assert_eq!(kept_files(&cluster, 0)?, names, "they do not pile up");
    let audit = run(&tool().to_string_lossy(), &["audit", &cluster.nodes[0].address()], "", LIMIT)?;
    assert!(audit.status.code() == Some(1) && audit.stdout.contains("kept-writes"), "{}", audit.text());

    let mut spare = Cluster::with_defaults(&[])?;
    spare.add(&slotproof())?;
    spare.form(1)?;
    let kept = tempfile::tempdir()?;
    fs::copy(cluster.nodes[0].dir.join(&names[0]), kept.path().join("dump.rdb"))?;
    done(&["restore", &spare.nodes[0].address(), &kept.path().to_string_lossy(), "--ranges", "0-5460"])?;
    for slot in 0..2 * MOVED {
        assert_eq!(spare.nodes[0].ask(&format!("GET {}", key_of(slot, 0)))?.text().as_deref(), Some("lost"));
    }
    Ok(())
}

/// A key expires while the master is down, so it has changed its data, and needs a dump.
#[test]
#[ignore = "slow"]
fn a_replaced_master_keeps_nothing_if_its_successor_has_all() -> io::Result<()> {
    let (mut cluster, replica) = ordinary()?;
    let expiring = key_of(2 * MOVED, 0);
    cluster.nodes[0].ask(&format!("SET {expiring} soon PX 2000"))?;
    replicate(&cluster, replica, "older")?;
    replicate(&cluster, replica, "old")?;
    cluster.nodes[0].kill();
    take_over(&cluster, replica)?;
    cluster.wait("the key has expired", |c| {
        Ok(c.nodes[replica].ask(&format!("GET {expiring}"))?.text().is_none())
    })?;
    cluster.nodes[replica].ask("CONFIG SET repl-backlog-size 16kb")?;
    cluster.nodes[replica].connect()?.ask(&["SET", &expiring, &"x".repeat(1 << 20)])?;
    cluster.wait("the backlog is short", |c| {
        c.nodes[replica].ask(&format!("SET {expiring} short"))?;
        Ok(c.nodes[replica].ask("INFO replication")?.text().is_some_and(|it| {
            slotproof_model::shard::info_field(&it, "repl_backlog_histlen").is_some_and(|len| len.len() < 7)
        }))
    })?;
    cluster.nodes[0].restart()?;
    wait_for_replica(&cluster, 0)?;
    assert!(cluster.nodes[0].log()?.contains("Loading DB in memory"), "{}", cluster.nodes[0].log()?);
    assert_eq!(kept_files(&cluster, 0)?, [""; 0]);
    Ok(())
}

/// Returns six nodes whose first master is down. Its successor lacks its last writes, and has given the last
/// slot to the second master.
fn replaced_and_moved_on() -> io::Result<Cluster> {
    let (mut cluster, successor) = ordinary()?;
    cluster.nodes[successor].terminate()?;
    write(&cluster, "lost")?;
    // The former master can hear first of this slot, or of the others. Either way as many keys remain to be saved.
    for n in 0..2 * MOVED {
        cluster.nodes[0].ask(&format!("SET {{{}}}{n} lost", key_of(5460, 0)))?;
    }
    cluster.nodes[0].kill();
    cluster.nodes[successor].restart()?;
    take_over(&cluster, successor)?;
    let (source, target) = (&cluster.nodes[successor], &cluster.nodes[1]);
    cluster.wait("the target knows the successor", |_| {
        Ok(target.ask("CLUSTER SLOTS")?.eq(&source.ask("CLUSTER SLOTS")?))
    })?;
    // A new owner waits for each master that has not failed.
    cluster.wait("it has failed", |_| {
        Ok(target.ask("CLUSTER NODES")?.text().is_some_and(|it| it.contains(",fail ")))
    })?;
    target.ask(&format!("CLUSTER SETSLOT 5460 IMPORTING {}", source.id()?))?;
    for node in [target, source] {
        node.ask(&format!("CLUSTER SETSLOT 5460 NODE {}", target.id()?))?;
    }
    Ok(cluster)
}

fn assert_keeps_lost_writes(cluster: &Cluster) -> io::Result<()> {
    assert_eq!(kept_files(cluster, 0)?, ["dump.rdb.before-sync"], "{}", cluster.nodes[0].log()?);
    let kept = fs::read(cluster.nodes[0].dir.join("dump.rdb.before-sync"))?;
    let values = kept.windows(5).filter(|bytes| bytes == b"\x04lost").count();
    assert!(values >= usize::from(4 * MOVED), "{values}: {}", cluster.nodes[0].log()?);
    Ok(())
}

/// The former master hears of its slots in two steps, and drops keys at the first one.
#[test]
#[ignore = "slow"]
fn a_replaced_master_keeps_its_writes_if_a_slot_has_moved_on() -> io::Result<()> {
    let mut cluster = replaced_and_moved_on()?;
    // So the former master first hears its successor.
    cluster.nodes[1].pause()?;
    cluster.nodes[0].restart()?;
    cluster.wait("it has saved", |c| Ok(c.nodes[0].log()?.contains("I have saved my data")))?;
    cluster.nodes[1].resume()?;
    wait_for_replica(&cluster, 0)?;
    assert_keeps_lost_writes(&cluster)
}

/// Returns the cluster while the former master slowly saves its data. The second master is paused.
fn saving_dropped_keys(options: &[&str]) -> io::Result<Cluster> {
    let mut cluster = replaced_and_moved_on()?;
    cluster.nodes[1].pause()?;
    let words = [&["node", "--rdb-key-save-delay", "20000"], options].concat();
    cluster.nodes[0]
        .restart_as(&Program::Slotproof(tool().into(), words.into_iter().map(String::from).collect()))?;
    cluster.wait("it saves", |c| {
        let info = c.nodes[0].ask("INFO persistence")?.text().unwrap_or_default();
        Ok(info.contains("rdb_bgsave_in_progress:1") || c.nodes[0].log()?.contains("I have saved my data"))
    })?;
    Ok(cluster)
}

#[test]
#[ignore = "slow"]
fn a_shutdown_waits_for_the_save_of_dropped_keys() -> io::Result<()> {
    let mut cluster = saving_dropped_keys(&[])?;
    assert!(cluster.nodes[0].terminate()?.success(), "{}", cluster.nodes[0].log()?);
    assert_keeps_lost_writes(&cluster)
}

#[test]
#[ignore = "slow"]
fn a_dump_waits_for_the_save_of_dropped_keys() -> io::Result<()> {
    for loading in ["disabled", "swapdb"] {
        let cluster = saving_dropped_keys(&["--repl-diskless-load", loading])?;
        cluster.nodes[1].resume()?;
        wait_for_replica(&cluster, 0)?;
        assert_keeps_lost_writes(&cluster)?;
    }
    Ok(())
}
