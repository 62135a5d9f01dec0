//! Tests of masters with replicas in a cluster: their data while slots move, and after all
//! processes were killed.

use std::io;
use std::time::Duration;

use crate::support::{checked, done, key_of, slotproof};
use redis::Commands;
use redis::cluster::{ClusterClientBuilder, ClusterConnection};
use redis::cluster_read_routing::RandomReplicaStrategy;
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::redis_cli;

const KEYS: usize = 300;

/// Starts three masters, followed by a replica of each in this order.
fn created(kinds: [&Program; 2]) -> io::Result<Cluster> {
    let mut cluster =
        Cluster::new(&["--cluster-node-timeout", "5000", "--enable-debug-command", "yes"], false)?;
    for n in 0..6 {
        cluster.add(kinds[n / 3])?;
    }
    let nodes: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
    let words = ["create", "--replicas", "1", "--yes"].into_iter().chain(nodes.iter().map(String::as_str));
    done(&words.collect::<Vec<_>>())?;
    Ok(cluster)
}

fn client(cluster: &Cluster, reads_from_replicas: bool) -> io::Result<ClusterConnection> {
    let mut client = ClusterClientBuilder::new([format!("redis://{}/", cluster.nodes[0].address())]);
    if reads_from_replicas {
        client = client.read_routing_strategy(RandomReplicaStrategy);
    }
    client.build().and_then(|client| client.get_connection()).map_err(io::Error::other)
}

fn fill(cluster: &Cluster) -> io::Result<()> {
    let mut client = client(cluster, false)?;
    for n in 0..KEYS {
        let () = client.set(format!("key:{n}"), n).map_err(io::Error::other)?;
        let () = client.rpush(format!("list:{n}"), &["a", "b"]).map_err(io::Error::other)?;
    }
    Ok(())
}

fn found(cluster: &Cluster, reads_from_replicas: bool) -> io::Result<()> {
    let mut client = client(cluster, reads_from_replicas)?;
    for n in 0..KEYS {
        let value: Option<usize> = client.get(format!("key:{n}")).map_err(io::Error::other)?;
        assert_eq!(value, Some(n), "key:{n}");
    }
    Ok(())
}

/// Waits until each replica has the data of its master.
fn wait_for_equal_data(cluster: &Cluster) -> io::Result<()> {
    cluster.wait("replicas have the data of their masters", |c| {
        let digest = |node: &Node| node.ask("DEBUG DIGEST");
        (0..3).try_fold(true, |equal, n| Ok(equal && digest(&c.nodes[n])? == digest(&c.nodes[n + 3])?))
    })
}

/// Returns whether CLUSTER SLOTS of a node names a replica of each master.
fn names_replicas(node: &Node) -> io::Result<bool> {
    let Value::Array(ranges) = node.ask("CLUSTER SLOTS")? else { return Ok(false) };
    Ok(ranges.iter().all(|range| matches!(range, Value::Array(fields) if fields.len() == 4)))
}

/// Waits until CLUSTER SLOTS of all nodes names a replica of each master.
fn wait_for_announced_replicas(cluster: &Cluster) -> io::Result<()> {
    cluster.wait("CLUSTER SLOTS names the replicas", |c| c.all(names_replicas))
}

/// Moves some slots of the first master to the second.
fn move_slots(cluster: &Cluster, slots: u16) -> io::Result<()> {
    let [from, to] = [cluster.nodes[0].id()?, cluster.nodes[1].id()?];
    let (any, slots) = (cluster.nodes[2].address(), slots.to_string());
    let words = ["reshard", &any, "--from", &from, "--to", &to, "--slots", &slots];
    done(&[&words[..], &["--yes", "--accept-crashes", "--migration", "key-by-key"]].concat())?;
    Ok(())
}

fn replicas_follow(kinds: [&Program; 2]) -> io::Result<()> {
    let mut cluster = created(kinds)?;
    fill(&cluster)?;
    wait_for_equal_data(&cluster)?;
    wait_for_announced_replicas(&cluster)?;
    found(&cluster, true)?;
    let keys = |node: &Node| node.ask("DBSIZE");
    let before = keys(&cluster.nodes[3])?;
    // A third of the slots of the first master leave it, and their keys leave its replica.
    move_slots(&cluster, 1800)?;
    wait_for_equal_data(&cluster)?;
    assert_ne!(keys(&cluster.nodes[3])?, before);
    checked(&cluster, 2 * KEYS)?;
    // All processes are killed at once. The saved data must be there again.
    for node in &cluster.nodes {
        node.ask("SAVE")?;
    }
    cluster.nodes.iter_mut().for_each(Node::kill);
    for node in &mut cluster.nodes {
        node.restart()?;
    }
    cluster.wait_settled()?;
    found(&cluster, false)?;
    let () = client(&cluster, false)?.set("key:0", 0).map_err(io::Error::other)?;
    wait_for_equal_data(&cluster)?;
    wait_for_announced_replicas(&cluster)?;
    checked(&cluster, 2 * KEYS)
}

#[test]
#[ignore = "slow"]
fn replicas_follow_while_slots_move_and_after_all_were_killed() -> io::Result<()> {
    replicas_follow([&slotproof(), &slotproof()])
}

#[test]
#[ignore = "long: 30 s, needs redis-server 7.0"]
fn replicas_follow_masters_of_redis() -> io::Result<()> {
    replicas_follow([&Program::Redis, &slotproof()])
}

#[test]
#[ignore = "long: 10 s, needs redis-server 7.0"]
fn replicas_of_redis_follow() -> io::Result<()> {
    replicas_follow([&slotproof(), &Program::Redis])
}

/// `redis-cli` gives each master a replica, adds another one, and reads from them. Then all processes
/// are killed, and the data must be there again.
#[test]
#[ignore = "needs redis-cli 7.0"]
fn redis_cli_makes_replicas_and_reads_from_them() -> io::Result<()> {
    const LIMIT: Duration = Duration::from_secs(120);
    let options = ["--appendonly", "yes", "--repl-diskless-sync-delay", "0"];
    let mut cluster = Cluster::start(7, &slotproof(), &options, false)?;
    let nodes: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
    let mut words = vec!["--cluster", "create"];
    words.extend(nodes[..6].iter().map(String::as_str));
    words.extend(["--cluster-replicas", "1", "--cluster-yes"]);
    redis_cli(&words, "", LIMIT)?.success()?;
    let first = cluster.nodes[0].id()?;
    let words =
        ["--cluster", "add-node", &nodes[6], &nodes[0], "--cluster-slave", "--cluster-master-id", &first];
    redis_cli(&words, "", LIMIT)?.success()?;
    cluster.wait_settled()?;
    let key = key_of(0, 0);
    cluster.nodes[0].ask(&format!("SET {key} here"))?;
    let reads = |node: &Node| -> io::Result<bool> {
        let out = redis_cli(&["-p", &node.port.to_string()], &format!("readonly\nget {key}\n"), LIMIT)?;
        Ok(out.stdout.lines().any(|line| line == "here"))
    };
    let wait = |cluster: &Cluster| {
        cluster.wait("the master and its two replicas have the key", |c| {
            let have = c.nodes.iter().map(&reads).collect::<io::Result<Vec<bool>>>()?;
            Ok(have.into_iter().filter(|has| *has).count() == 3)
        })
    };
    wait(&cluster)?;
    cluster.nodes.iter_mut().for_each(Node::kill);
    for node in &mut cluster.nodes {
        node.restart()?;
    }
    cluster.wait_settled()?;
    wait(&cluster)
}

/// A master that gives away its last slot becomes a replica of the new owner, with its data.
#[test]
#[ignore = "long: 15 s"]
fn a_master_without_slots_copies_the_new_owner() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &["--enable-debug-command", "yes"], false)?;
    cluster.form_up_to(&[1000, 8000, 16384])?;
    fill(&cluster)?;
    move_slots(&cluster, 1000)?;
    cluster.wait("the first node has the data of the second", |c| {
        let role = c.nodes[0].ask("ROLE")?;
        let follows = matches!(&role, Value::Array(fields) if fields[0].text().as_deref() == Some("slave"));
        Ok(follows && c.nodes[0].ask("DEBUG DIGEST")? == c.nodes[1].ask("DEBUG DIGEST")?)
    })?;
    checked(&cluster, 2 * KEYS)
}

/// An operator lets a replica replace its master, which has an open slot. The old master continues
/// where it is and needs no dump. A key that has left it does not come back.
#[test]
fn a_master_that_an_operator_replaces_needs_no_dump() -> io::Result<()> {
    let cluster = Cluster::start(4, &slotproof(), &["--repl-diskless-sync-delay", "0"], false)?;
    cluster.form(3)?;
    let [source, target, replica] = [0, 1, 3].map(|n: usize| &cluster.nodes[n]);
    replica.ask(&format!("CLUSTER REPLICATE {}", source.id()?))?;
    let is_linked = |node: &Node| {
        let info = node.ask("INFO replication")?.text().unwrap_or_default();
        Ok::<_, io::Error>(info.contains("master_link_status:up"))
    };
    cluster.wait("the replica has the data of its master", |_| is_linked(replica))?;
    let [moved, kept] = [0, 1].map(|n| key_of(0, n));
    source.ask(&format!("MSET {moved} 1 {kept} 1"))?;
    target.ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", source.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
    source.ask(&format!("MIGRATE 127.0.0.1 {} {moved} 0 60000", target.port))?;
    done(&["failover", &replica.address()])?;
    cluster.wait("the old master follows the new one", |_| is_linked(source))?;
    let stats = replica.ask("INFO stats")?.text().unwrap_or_default();
    assert!(stats.lines().any(|line| line == "sync_full:0"), "{stats}");
    for node in [source, target, replica] {
        assert_eq!(node.ask("DBSIZE")?, Value::Int(1), "each has one key");
    }
    Ok(())
}

/// A replica that copies all data of its master again is hidden from clients until it has the data.
#[test]
fn cluster_slots_hides_a_replica_that_is_loading() -> io::Result<()> {
    let cluster = Cluster::start(2, &slotproof(), &["--repl-diskless-sync-delay", "0"], false)?;
    cluster.form(1)?;
    let [master, replica] = [&cluster.nodes[0], &cluster.nodes[1]];
    master.ask("SET key:0 x")?;
    replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    wait_for_announced_replicas(&cluster)?;
    // Each key takes so long to load that loading cannot end before the delay is removed.
    replica.ask("CONFIG SET key-load-delay 100000")?;
    master.ask("CONFIG SET repl-backlog-size 100")?;
    let mut client = master.connect()?;
    client.ask(&["MULTI"])?;
    client.ask(&["CLIENT", "KILL", "TYPE", "replica"])?;
    for n in 0..1000 {
        client.ask(&["SET", &format!("{{key}}:{n}"), &"x".repeat(100)])?;
    }
    client.ask(&["EXEC"])?;
    // The replica itself answers LOADING.
    cluster.wait("the master does not name the replica", |_| Ok(!names_replicas(master)?))?;
    let info = replica.ask("INFO replication")?.text().unwrap_or_default();
    assert!(info.contains("master_sync_in_progress:1"), "it has not got the data yet: {info}");
    replica.ask("CONFIG SET key-load-delay 0")?;
    wait_for_announced_replicas(&cluster)
}
