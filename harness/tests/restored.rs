//! Tests of a node that is started without its data, with an old backup of its own files, or with a
//! copy of another node's files.

mod by_hand;
mod crashes;
mod journal;
mod reported;
mod unknown;

use std::io;
use std::path::Path;

use crate::support::{LIMIT, PLAN_LIMIT, checked, done, key_of, operate, refused, says, slotproof, tool};
use slotproof::admin::audit::{Kind, audit};
use slotproof::admin::client::Access;
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node, Program, Seen, wait_for};
use slotproof::lab::tools::{Output, run};

/// The number of slots that leave the node after the backup.
const MOVED: u16 = 50;

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name());
        // A running node may rename a temporary file before it is copied.
        let is_skipped = name.to_str().is_some_and(|it| it.starts_with("log-") || it.contains(".tmp"));
        if path.is_dir() {
            copy(&path, &to.join(name))?;
        } else if !is_skipped {
            std::fs::copy(&path, to.join(name))?;
        }
    }
    Ok(())
}

/// Starts a cluster with three masters, and writes keys to some slots of the first.
fn created(timeout: &str, nodes: usize) -> io::Result<Cluster> {
    created_with(&["--cluster-node-timeout", timeout, "--appendonly", "yes"], &vec![slotproof(); nodes])
}

/// Like [`created`], with these options, and a node for each program.
fn created_with(options: &[&str], programs: &[Program]) -> io::Result<Cluster> {
    let mut cluster = Cluster::new(&[options, &["--repl-diskless-sync-delay", "0"]].concat(), false)?;
    programs.iter().try_for_each(|program| cluster.add(program).map(drop))?;
    let nodes = programs.len();
    let addresses: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
    let replicas = (nodes / 3 - 1).to_string();
    let words =
        ["create", "--replicas", &replicas, "--yes"].into_iter().chain(addresses.iter().map(String::as_str));
    done(&words.collect::<Vec<_>>())?;
    for slot in 0..2 * MOVED {
        cluster.nodes[0].ask(&format!("SET {} old", key_of(slot, 0)))?;
    }
    Ok(cluster)
}

/// Like [`created`], and takes a backup of the files of the first master.
fn with_backup(timeout: &str, nodes: usize) -> io::Result<(Cluster, tempfile::TempDir)> {
    let cluster = created(timeout, nodes)?;
    let backup = tempfile::tempdir()?;
    copy(&cluster.nodes[0].dir, backup.path())?;
    Ok((cluster, backup))
}

/// Writes this value to each key.
fn write(cluster: &Cluster, value: &str) -> io::Result<()> {
    let mut client = Client::new(&cluster.live().map(Node::address).collect::<Vec<_>>())?;
    for slot in 0..2 * MOVED {
        let key = key_of(slot, 0);
        client.call(key.as_bytes(), &["SET", &key, value]).done()?;
    }
    Ok(())
}

fn all_have(cluster: &Cluster, value: &str) -> io::Result<()> {
    let mut client = Client::new(&cluster.live().map(Node::address).collect::<Vec<_>>())?;
    for slot in 0..2 * MOVED {
        let key = key_of(slot, 0);
        let found = client.call(key.as_bytes(), &["GET", &key]).done()?;
        assert_eq!(found.text().as_deref(), Some(value), "slot {slot}");
    }
    Ok(())
}

/// An operator restores the backup on purpose. The node claims slots that it gave away after the backup,
/// and the other nodes know newer claims.
#[test]
#[ignore = "slow"]
fn an_old_backup_takes_no_slot_back() -> io::Result<()> {
    let (mut cluster, backup) = with_backup("15000", 3)?;
    let (from, to) = (cluster.nodes[0].id()?, cluster.nodes[1].id()?);
    let entry = cluster.nodes[2].address();
    done(&["reshard", &entry, "--from", &from, "--to", &to, "--slots", &MOVED.to_string(), "--yes"])?;
    let mut client = Client::new(&[entry])?;
    for slot in 0..MOVED {
        let key = key_of(slot, 0);
        client.call(key.as_bytes(), &["SET", &key, "new"]).done()?;
    }
    cluster.nodes[0].set("cluster-start-asks-peers", "no")?;
    cluster.nodes[0].kill();
    copy(backup.path(), &cluster.nodes[0].dir)?;
    cluster.nodes[0].restart()?;
    cluster.wait("all nodes agree that the slots have moved", |c| {
        let is_right = |node: &Node| Ok(node.owners()?.contains(&(format!("0-{}", MOVED - 1), to.clone())));
        c.all(is_right)
    })?;
    cluster.wait_settled()?;
    for slot in 0..2 * MOVED {
        let key = key_of(slot, 0);
        let found = client.call(key.as_bytes(), &["GET", &key]).done()?;
        let value = if slot < MOVED { "new" } else { "old" };
        assert_eq!(found.text().as_deref(), Some(value), "slot {slot}");
    }
    checked(&cluster, usize::from(2 * MOVED))
}

/// The node was replaced after the backup. It must become a replica of its replacement, and take
/// its data.
#[test]
#[ignore = "slow"]
fn an_old_backup_replaces_no_new_master() -> io::Result<()> {
    let (mut cluster, backup) = with_backup("1500", 6)?;
    // A replica that has never had the data of its master is not elected (H50).
    replica_of_first(&cluster)?;
    cluster.nodes[0].kill();
    cluster.wait("its replica serves the slots", |c| write(c, "new").map(|()| true))?;
    copy(backup.path(), &cluster.nodes[0].dir)?;
    cluster.nodes[0].restart()?;
    wait_for_replica(&cluster, 0)?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")?;
    checked(&cluster, usize::from(2 * MOVED))
}

/// Waits until a node is a replica that has the data of its master.
fn wait_for_replica(cluster: &Cluster, node: usize) -> io::Result<()> {
    cluster.wait("the node is a replica with all data", |c| {
        let info = c.nodes[node].ask("INFO replication")?.text().unwrap_or_default();
        Ok(info.contains("role:slave") && info.contains("master_link_status:up"))
    })
}

/// Returns the position of the replica of the first master, when it has the data.
fn replica_of_first(cluster: &Cluster) -> io::Result<usize> {
    let first = cluster.nodes[0].id()?;
    let follows_it = |seen: &Seen| seen.flags.contains("myself") && seen.master == first;
    let other = (3..cluster.nodes.len())
        .find(|n| cluster.nodes[*n].view().is_ok_and(|view| view.iter().any(follows_it)));
    let other = other.ok_or_else(|| io::Error::other("the first master has no replica"))?;
    wait_for_replica(cluster, other).map(|()| other)
}

/// Writes a value to each key, and waits until this replica has it.
fn replicate(cluster: &Cluster, replica: usize, value: &str) -> io::Result<()> {
    write(cluster, value)?;
    cluster.wait("the replica has the last value", |c| {
        let mut client = c.nodes[replica].connect()?;
        client.ask(&["READONLY"])?;
        Ok(client.ask(&["GET", &key_of(2 * MOVED - 1, 0)])?.text().as_deref() == Some(value))
    })
}

/// Returns what a node has logged in all its lives.
fn log_of(node: &Node) -> String {
    (1..).map_while(|life| std::fs::read_to_string(node.dir.join(format!("log-{life}"))).ok()).collect()
}

/// Waits until a node has logged this text.
fn logs(cluster: &Cluster, node: usize, text: &str) -> io::Result<()> {
    cluster.wait(text, |c| Ok(log_of(&c.nodes[node]).contains(text)))
}

/// Starts the first node again. It must copy the data of its replica, and stay the master. The replica
/// needs no dump afterwards, and the copy is in the files of the master.
fn copies_its_replica(mut cluster: Cluster, replica: usize) -> io::Result<()> {
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "has writes that are not in my files. I do not join")?;
    has_copied(cluster, replica)
}

fn has_copied(mut cluster: Cluster, replica: usize) -> io::Result<()> {
    cluster.wait("it has copied the data", |c| {
        let text = format!("I have copied the data of my replica {}", c.nodes[replica].id()?);
        Ok(log_of(&c.nodes[0]).contains(&text))
    })?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")?;
    assert_eq!(replica_of_first(&cluster)?, replica);
    let stats = cluster.nodes[0].ask("INFO stats")?.text().unwrap_or_default();
    assert!(stats.contains("sync_full:0"), "{stats}");
    checked(&cluster, usize::from(2 * MOVED))?;
    crashes_without(&mut cluster, replica)?;
    all_have(&cluster, "new")
}

/// Kills the first master and its replica, and starts only the master. If that has no append-only file, it
/// serves when an operator has given the replica up.
fn crashes_without(cluster: &mut Cluster, replica: usize) -> io::Result<()> {
    let name = cluster.nodes[replica].id()?;
    let appends =
        cluster.nodes[0].ask("INFO persistence")?.text().is_some_and(|it| it.contains("aof_enabled:1"));
    cluster.nodes[replica].kill();
    cluster.nodes[0].restart()?;
    if !appends {
        stays_out(cluster, "replica-down")?;
        cluster.nodes[0].ask(&format!("CLUSTER FORGET {name}"))?;
    }
    cluster.wait("it serves clients", |c| Ok(c.nodes[0].info("cluster_state")? == "ok"))
}

/// Starts a cluster in which no replica may replace its master. Returns the replica of the first master.
fn without_failover(replicas: &Program, options: &[&str]) -> io::Result<(Cluster, usize)> {
    let programs = [vec![slotproof(); 3], vec![replicas.clone(); 3]].concat();
    let cluster = created_with(&[&["--cluster-replica-no-failover", "yes"], options].concat(), &programs)?;
    let replica = replica_of_first(&cluster)?;
    Ok((cluster, replica))
}

const APPEND_ONLY: [&str; 2] = ["--appendonly", "yes"];

/// The first master starts again at once, without a file or with an old snapshot (H40e).
fn lost_data_comes_back(replicas: &Program, has_snapshot: bool) -> io::Result<()> {
    // Such a replica refuses most commands while its master is down.
    let (cluster, replica) = without_failover(replicas, &["--replica-serve-stale-data", "no"])?;
    if has_snapshot {
        cluster.nodes[0].ask("SAVE")?;
    }
    replicate(&cluster, replica, "new")?;
    copies_its_replica(cluster, replica)
}

#[test]
#[ignore = "slow"]
fn a_master_without_its_data_copies_that_of_its_replica() -> io::Result<()> {
    lost_data_comes_back(&slotproof(), false)
}

#[test]
#[ignore = "slow"]
fn a_master_with_an_old_snapshot_copies_the_data_of_its_replica() -> io::Result<()> {
    lost_data_comes_back(&slotproof(), true)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_master_copies_the_data_of_a_redis_server() -> io::Result<()> {
    [false, true].into_iter().try_for_each(|has_snapshot| lost_data_comes_back(&Program::Redis, has_snapshot))
}

/// The replica is elected while its master waits for the dump.
#[test]
#[ignore = "slow"]
fn an_election_may_end_the_copy() -> io::Result<()> {
    let mut cluster = created_with(&["--cluster-node-timeout", "1500"], &vec![slotproof(); 6])?;
    let replica = replica_of_first(&cluster)?;
    replicate(&cluster, replica, "new")?;
    cluster.nodes[replica].set("repl-diskless-sync-delay", "1000")?;
    cluster.nodes[0].restart()?;
    cluster.wait("the replica is elected", |c| {
        Ok(log_of(&c.nodes[replica]).contains("I am elected in epoch"))
    })?;
    cluster.nodes[replica].set("repl-diskless-sync-delay", "0")?;
    wait_for_replica(&cluster, 0)?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")?;
    checked(&cluster, usize::from(2 * MOVED))
}

/// The operator decides while the master waits for the dump.
#[test]
#[ignore = "slow"]
fn an_operator_may_prefer_the_backup() -> io::Result<()> {
    let (mut cluster, replica) = with_old_backup(&slotproof(), &APPEND_ONLY)?;
    cluster.nodes[replica].set("repl-diskless-sync-delay", "1000")?;
    cluster.nodes[0].restart()?;
    logs(&cluster, replica, "Delay next BGSAVE")?;
    cluster.nodes[0].ask("CONFIG SET cluster-start-asks-peers no")?;
    logs(&cluster, replica, "I have saved my data in dump.rdb.before-sync")?;
    cluster.wait_settled()?;
    let (entry, kept) = (cluster.nodes[0].address(), cluster.nodes[replica].dir.join("dump.rdb.before-sync"));
    wait_for_replica(&cluster, replica)?;
    cluster.nodes[replica].terminate()?;
    cluster.nodes[replica].restart()?;
    wait_for_replica(&cluster, replica)?;
    crate::support::in_doubt(&["fix", &entry, "--yes"], "kept-writes")?;
    let plan = run(&tool().to_string_lossy(), &["plan", "fix", &entry], "", LIMIT)?;
    assert!(plan.status.code() == Some(3) && plan.stdout.contains("kept-writes"), "{}", plan.text());
    let audit = run(&tool().to_string_lossy(), &["audit", &entry], "", LIMIT)?;
    assert!(audit.status.code() == Some(1) && audit.stdout.contains("before-sync"), "{}", audit.text());
    std::fs::remove_file(kept)?;
    done(&["fix", &entry, "--yes"])?;
    all_have(&cluster, "old")
}

/// Takes a backup of the first master, and lets it begin three further histories. Then it gets new
/// writes, ends, and has its files replaced by the backup.
fn with_old_backup(replicas: &Program, options: &[&str]) -> io::Result<(Cluster, usize)> {
    let (mut cluster, replica) = without_failover(replicas, options)?;
    replicate(&cluster, replica, "old")?;
    let backup = tempfile::tempdir()?;
    for life in 0..3 {
        cluster.nodes[0].ask("SAVE")?;
        cluster.nodes[0].terminate()?;
        if life == 0 {
            copy(&cluster.nodes[0].dir, backup.path())?;
        }
        cluster.nodes[0].restart()?;
        cluster.wait_settled()?;
        replicate(&cluster, replica, &format!("of life {life}"))?;
    }
    assert!(!log_of(&cluster.nodes[0]).contains("not in my files"));
    replicate(&cluster, replica, "new")?;
    cluster.nodes[0].kill();
    copy(backup.path(), &cluster.nodes[0].dir)?;
    Ok((cluster, replica))
}

#[test]
#[ignore = "long: 10 s"]
fn a_backup_from_several_starts_ago_is_noticed() -> io::Result<()> {
    for options in [&APPEND_ONLY, &["--save", "3600 1"]] {
        let (cluster, replica) = with_old_backup(&slotproof(), options)?;
        copies_its_replica(cluster, replica)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_backup_from_several_starts_ago_is_noticed_beside_a_redis_server() -> io::Result<()> {
    let (cluster, replica) = with_old_backup(&Program::Redis, &["--save", "3600 1"])?;
    copies_its_replica(cluster, replica)
}

/// The master had no stream of writes when the backup was taken.
#[test]
#[ignore = "slow"]
fn a_backup_from_before_the_first_replica_is_noticed() -> io::Result<()> {
    for appends in ["yes", "no"] {
        let options = ["--appendonly", appends, "--cluster-replica-no-failover", "yes"];
        let mut cluster = created_with(&options, &vec![slotproof(); 3])?;
        cluster.nodes[0].ask("SAVE")?;
        let backup = tempfile::tempdir()?;
        copy(&cluster.nodes[0].dir, backup.path())?;
        let replica = cluster.add(&slotproof())?;
        let (new, old) = (cluster.nodes[replica].address(), cluster.nodes[0].address());
        done(&["add-node", &new, &old, "--replica", "--master-id", &cluster.nodes[0].id()?])?;
        replicate(&cluster, replica, "new")?;
        cluster.nodes[0].kill();
        copy(backup.path(), &cluster.nodes[0].dir)?;
        copies_its_replica(cluster, replica)?;
    }
    Ok(())
}

fn wait_until_rewritten(cluster: &Cluster, node: usize) -> io::Result<()> {
    cluster.wait("the node has written its base", |c| {
        let info = c.nodes[node].ask("INFO persistence")?.text().unwrap_or_default();
        Ok(info.contains("aof_rewrite_in_progress:0"))
    })
}

/// Master and replica start at the same time, and the replica needs longer for its files.
#[test]
#[ignore = "slow"]
fn a_master_waits_for_a_replica_that_loads_its_files() -> io::Result<()> {
    let (mut cluster, replica) = with_old_backup(&slotproof(), &APPEND_ONLY)?;
    wait_until_rewritten(&cluster, replica)?;
    // Only the keys of a base are delayed.
    cluster.nodes[replica].ask("BGREWRITEAOF")?;
    wait_until_rewritten(&cluster, replica)?;
    cluster.nodes[replica].set("key-load-delay", "1000000")?;
    cluster.nodes[replica].restart()?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "has not told me whether it has newer data")?;
    cluster.nodes[replica].set("key-load-delay", "0")?;
    has_copied(cluster, replica)
}

#[test]
#[ignore = "slow"]
fn a_master_waits_for_a_silent_replica() -> io::Result<()> {
    let (mut cluster, replica) = without_failover(&slotproof(), &["--cluster-node-timeout", "600000"])?;
    replicate(&cluster, replica, "new")?;
    cluster.nodes[replica].pause()?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "has not told me whether it has newer data")?;
    cluster.nodes[replica].resume()?;
    has_copied(cluster, replica)
}

/// The master has crashed before it has saved its last writes, and starts before the replica that has them.
#[test]
#[ignore = "slow"]
fn a_crashed_master_waits_for_a_replica_that_is_down() -> io::Result<()> {
    let (mut cluster, replica) = without_failover(&slotproof(), &["--save", "3600 1"])?;
    replicate(&cluster, replica, "new")?;
    cluster.nodes[0].kill();
    cluster.nodes[replica].terminate()?;
    // Neither a clean end of the wait nor another start makes the master trust its files.
    for _ in 0..2 {
        cluster.nodes[0].restart()?;
        stays_out(&cluster, "replica-down")?;
        let read = cluster.nodes[0].ask(&format!("GET {}", key_of(0, 0)));
        assert!(read.is_err_and(|e| ["CLUSTERDOWN", "LOADING"].iter().any(|it| e.to_string().contains(it))));
        cluster.nodes[0].terminate()?;
    }
    cluster.nodes[0].restart()?;
    cluster.nodes[replica].restart()?;
    has_copied(cluster, replica)
}

/// Files that have each acknowledged write need no replica: those of the default settings, and those of a
/// clean shutdown.
#[test]
#[ignore = "slow"]
fn a_master_with_all_its_writes_joins_without_its_replica() -> io::Result<()> {
    for (options, crashes) in [(["--appendonly", "yes"], true), (["--save", "3600 1"], false)] {
        let (mut cluster, replica) = without_failover(&slotproof(), &options)?;
        cluster.nodes[replica].kill();
        write(&cluster, "new")?;
        match crashes {
            true => cluster.nodes[0].kill(),
            false => drop(cluster.nodes[0].terminate()?),
        }
        cluster.nodes[0].restart()?;
        cluster.wait("it serves clients", |c| Ok(c.nodes[0].info("cluster_state")? == "ok"))?;
        all_have(&cluster, "new")?;
    }
    Ok(())
}

fn stays_out(cluster: &Cluster, cause: &str) -> io::Result<()> {
    cluster
        .wait(cause, |c| Ok(c.nodes[0].ask("INFO persistence")?.text().is_some_and(|it| it.contains(cause))))
}

/// The master has crashed before it has saved its last writes, and an operator lets it join without its
/// replica. The replica keeps them in a file.
#[test]
#[ignore = "slow"]
fn a_replica_that_comes_too_late_keeps_its_writes_in_a_file() -> io::Result<()> {
    for way in ["disabled", "swapdb"] {
        let (mut cluster, replica) =
            without_failover(&slotproof(), &["--save", "3600 1", "--repl-diskless-load", way])?;
        cluster.nodes[0].ask("SAVE")?;
        replicate(&cluster, replica, "new")?;
        cluster.nodes[0].kill();
        let kept = cluster.nodes[replica].dir.join("dump.rdb.before-sync");
        assert!(!kept.exists(), "the master has lost nothing so far");
        cluster.nodes[replica].terminate()?;
        cluster.nodes[0].restart()?;
        stays_out(&cluster, "replica-down")?;
        cluster.nodes[0].ask("CONFIG SET cluster-start-asks-peers no")?;
        cluster.wait("it serves clients", |c| Ok(c.nodes[0].info("cluster_state")? == "ok"))?;
        cluster.nodes[replica].restart()?;
        logs(&cluster, replica, "I have saved my data in dump.rdb.before-sync")?;
        wait_for_replica(&cluster, replica)?;
        all_have(&cluster, "old")?;
        // An operator who prefers these writes gives the file to the master.
        cluster.nodes[0].set("cluster-start-asks-peers", "no")?;
        cluster.nodes[0].kill();
        std::fs::copy(kept, cluster.nodes[0].dir.join("dump.rdb"))?;
        cluster.nodes[0].restart()?;
        cluster.wait_settled()?;
        all_have(&cluster, "new")?;
    }
    Ok(())
}

/// The node has taken slots since the backup, and no replica has its data.
#[test]
fn a_master_without_a_replica_does_not_join_with_an_old_nodes_conf() -> io::Result<()> {
    let (mut cluster, backup) = with_backup("15000", 3)?;
    let (from, to) = (cluster.nodes[2].id()?, cluster.nodes[0].id()?);
    done(&["reshard", &cluster.nodes[1].address(), "--from", &from, "--to", &to, "--slots", "1", "--yes"])?;
    cluster.wait_settled()?;
    write(&cluster, "new")?;
    cluster.nodes[0].kill();
    let latest = tempfile::tempdir()?;
    copy(&cluster.nodes[0].dir, latest.path())?;
    copy(backup.path(), &cluster.nodes[0].dir)?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "start me with my latest files")?;
    cluster.nodes[0].kill();
    copy(latest.path(), &cluster.nodes[0].dir)?;
    cluster.nodes[0].restart()?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")
}

/// Nothing but the data has changed since the backup. With its own files the master copies nothing.
#[test]
#[ignore = "slow"]
fn a_master_with_an_old_append_only_file_copies_the_data_of_its_replica() -> io::Result<()> {
    let (mut cluster, replica) = without_failover(&slotproof(), &APPEND_ONLY)?;
    replicate(&cluster, replica, "older")?;
    // The request for the offset of the replica is in the stream, but not in the file.
    let mut client = cluster.nodes[0].connect()?;
    client.ask(&["SET", &key_of(0, 0), "confirmed"])?;
    client.ask(&["WAIT", "1", "0"])?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "DB loaded from append only file")?;
    cluster.wait_settled()?;
    assert!(!log_of(&cluster.nodes[0]).contains("not in my files"));
    replicate(&cluster, replica, "old")?;
    let backup = tempfile::tempdir()?;
    copy(&cluster.nodes[0].dir, backup.path())?;
    replicate(&cluster, replica, "new")?;
    cluster.nodes[0].kill();
    copy(backup.path(), &cluster.nodes[0].dir)?;
    copies_its_replica(cluster, replica)
}

/// Ends the first master, lets `damage` change its append-only directory, and starts it twice. The second
/// start must not take the files that the first one has left for good ones.
fn stays_out_twice(damage: impl Fn(&Path) -> io::Result<()>) -> io::Result<()> {
    let (mut cluster, replica) = without_failover(&slotproof(), &APPEND_ONLY)?;
    ["old", "new"].into_iter().try_for_each(|value| replicate(&cluster, replica, value))?;
    cluster.nodes[replica].set("repl-diskless-sync-delay", "1000")?;
    cluster.nodes[0].kill();
    damage(&cluster.nodes[0].dir.join("appendonlydir"))?;
    for starts in [1, 2] {
        cluster.nodes[0].restart()?;
        cluster
            .wait("it stays out", |c| Ok(log_of(&c.nodes[0]).matches("not in my files").count() == starts))?;
    }
    cluster.nodes[replica].set("repl-diskless-sync-delay", "0")?;
    has_copied(cluster, replica)
}

#[test]
#[ignore = "slow"]
fn a_master_without_its_append_only_file_stays_out() -> io::Result<()> {
    stays_out_twice(|dir| std::fs::remove_dir_all(dir))
}

/// The file ends within a mark, as after a power failure.
#[test]
#[ignore = "slow"]
fn a_master_with_a_torn_append_only_file_stays_out() -> io::Result<()> {
    stays_out_twice(|dir| {
        let path = dir.join("appendonly.aof.1.incr.aof");
        let text = std::fs::read_to_string(&path)?;
        let first = text.find("\r\nnew\r\n#AT").ok_or_else(|| io::Error::other("no mark"))?;
        std::fs::write(path, &text[..first + 10])
    })
}

/// Lets the first node follow its replica and replace it again. Then it ends, and gets a backup from
/// the time in between. Returns the position of its replica, which has the newest data.
fn with_backup_of_replica(timeout: &str) -> io::Result<(Cluster, usize)> {
    let mut cluster = created(timeout, 6)?;
    let other = replica_of_first(&cluster)?;
    done(&["failover", &cluster.nodes[other].address()])?;
    wait_for_replica(&cluster, 0)?;
    let backup = tempfile::tempdir()?;
    cluster.nodes[0].kill();
    copy(&cluster.nodes[0].dir, backup.path())?;
    cluster.nodes[0].restart()?;
    wait_for_replica(&cluster, 0)?;
    done(&["failover", &cluster.nodes[0].address()])?;
    wait_for_replica(&cluster, other)?;
    cluster.wait_settled()?;
    replicate(&cluster, other, "new")?;
    cluster.nodes[0].kill();
    copy(backup.path(), &cluster.nodes[0].dir)?;
    Ok((cluster, other))
}

#[test]
#[ignore = "slow"]
fn a_master_with_a_backup_from_its_time_as_a_replica_stays_out() -> io::Result<()> {
    let (mut cluster, _) = with_backup_of_replica("2000")?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "My files are an old backup")?;
    wait_for_replica(&cluster, 0)?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")?;
    checked(&cluster, usize::from(2 * MOVED))
}

/// H51: the other masters are paused, so the replica gets no majority while its master starts again.
#[test]
#[ignore = "slow"]
fn a_master_that_starts_during_a_manual_failover_waits_for_its_end() -> io::Result<()> {
    let mut cluster = created("15000", 6)?;
    let replica = replica_of_first(&cluster)?;
    replicate(&cluster, replica, "new")?;
    cluster.nodes[1..3].iter().try_for_each(Node::pause)?;
    // A manual failover ends after five seconds, and a busy machine may need longer for the restart.
    wait_for("the master waits for the failover", || {
        cluster.nodes[replica].ask("CLUSTER FAILOVER FORCE")?;
        cluster.nodes[0].restart()?;
        wait_for("it has decided", || {
            let log = log_of(&cluster.nodes[0]);
            Ok(log.contains("I do not join") || cluster.nodes[0].id().is_ok())
        })?;
        Ok(log_of(&cluster.nodes[0]).contains("to replace me. I do not join"))
    })?;
    cluster.nodes[1..3].iter().try_for_each(Node::resume)?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")
}

/// A replica ends, and a copy of it starts at another address. Then the first one starts again.
#[test]
#[ignore = "slow"]
fn a_node_stays_out_while_its_copy_runs() -> io::Result<()> {
    let mut cluster = created("15000", 6)?;
    let (name, second) = (cluster.nodes[3].id()?, cluster.add(&slotproof())?);
    [3, second].into_iter().for_each(|node| cluster.nodes[node].kill());
    copy(&cluster.nodes[3].dir, &cluster.nodes[second].dir)?;
    let is_seen_at = |cluster: &Cluster, node: usize| {
        let is_there =
            |seen: &Seen| seen.id == name && seen.address.starts_with(&cluster.nodes[node].address());
        cluster.wait("all masters know the address", |c| {
            c.nodes[..3].iter().try_fold(true, |all, node| Ok(all && node.view()?.iter().any(is_there)))
        })
    };
    cluster.nodes[second].restart()?;
    is_seen_at(&cluster, second)?;
    cluster.nodes[3].restart()?;
    logs(&cluster, 3, &format!("Another node with my name runs at {}", cluster.nodes[second].address()))?;
    cluster.nodes[second].kill();
    is_seen_at(&cluster, 3)
}

/// An operator lets the node with the backup of a replica join all the same. Each of the two nodes
/// follows the other then. Returns the position of the one with the newest data.
fn without_master() -> io::Result<(Cluster, usize)> {
    let (mut cluster, other) = with_backup_of_replica("15000")?;
    cluster.nodes[0].restart()?;
    logs(&cluster, 0, "To join anyway: CONFIG SET cluster-start-asks-peers no")?;
    cluster.nodes[0].ask("CONFIG SET cluster-start-asks-peers no")?;
    cluster.wait("it has joined", |c| c.nodes[0].id().map(|_| true))?;
    let (first, second) = (cluster.nodes[0].id()?, cluster.nodes[other].id()?);
    cluster.wait("all nodes know that the two follow each other", |c| {
        let has =
            |view: &[Seen], id: &str, master: &str| view.iter().any(|n| n.id == id && n.master == master);
        c.all(|node| {
            let view = node.view()?;
            Ok(has(&view, &first, &second) && has(&view, &second, &first))
        })
    })?;
    Ok((cluster, other))
}

/// Repairs a shard without a master. Only the node with the newest data may become the master.
fn gets_a_master(repair: impl Fn(&str) -> io::Result<Output>) -> io::Result<()> {
    let (cluster, newest) = without_master()?;
    let (entry, newest) = (cluster.nodes[1].address(), cluster.nodes[newest].address());
    let out = refused(&["check", &entry], "is not in order");
    let first = cluster.nodes[0].address();
    says(&out, &["[ERR] A shard has no master: ", &format!("{first} follows {newest}")]);
    let report = audit(&entry, &Access::default())?;
    assert!(report.findings.iter().any(|f| f.kind == Kind::ShardWithoutMaster.about().name), "{report}");
    let out = operate(&["fix", &entry], "no\n")?;
    assert_eq!(out.status.code(), Some(1), "{}", out.text());
    says(&out, &[&format!("{newest} has the newest data.")]);
    repair(&entry)?;
    cluster.wait_settled()?;
    all_have(&cluster, "new")?;
    checked(&cluster, usize::from(2 * MOVED))
}

#[test]
#[ignore = "slow"]
fn fix_gives_a_master_to_nodes_that_follow_each_other() -> io::Result<()> {
    gets_a_master(|entry| done(&["fix", entry, "--yes"]))
}

#[test]
#[ignore = "slow"]
fn a_planned_repair_gives_a_master_to_nodes_that_follow_each_other() -> io::Result<()> {
    let plan = |words: &[&str]| run(&tool().to_string_lossy(), words, "", LIMIT);
    gets_a_master(|entry| {
        let out = plan(&["plan", entry, "fix", "--max-time", PLAN_LIMIT])?;
        assert_eq!(out.status.code(), Some(1), "{}", out.text());
        says(&out, &["cluster FAILOVER TAKEOVER\n", "cluster ADDSLOTSRANGE 0 5460\n"]);
        plan(&["plan", entry, "fix", "--yes", "--max-time", PLAN_LIMIT])?.success()
    })
}
