//! Repeats with real nodes what the worlds with streams have found. A live replay cannot drive their steps.

use std::io;

use crate::support::{key_of, slotproof};
use slotproof::lab::cluster::{Cluster, Node};

/// The positions of the replicas of the first master.
const REPLICA: usize = 3;
const OTHER_REPLICA: usize = 4;

fn replication(node: &Node) -> io::Result<String> {
    Ok(node.ask("INFO replication")?.text().unwrap_or_default())
}

fn follows(cluster: &Cluster, replica: usize, master: usize) -> io::Result<()> {
    let port = format!("master_port:{}\r", cluster.nodes[master].port);
    cluster.wait("the replica has the data of its master", |c| {
        let info = replication(&c.nodes[replica])?;
        Ok(info.contains(&port) && info.contains("master_link_status:up"))
    })
}

fn value(node: &Node) -> io::Result<Option<String>> {
    let mut client = node.connect()?;
    client.ask(&["READONLY"])?;
    Ok(client.ask(&["GET", &key_of(0, 0)])?.text())
}

/// Writes the key at the first master, and waits until this number of replicas has confirmed that.
fn write(cluster: &Cluster, value: &str, replicas: &str) -> io::Result<()> {
    let mut client = cluster.nodes[0].connect()?;
    client.ask(&["SET", &key_of(0, 0), value])?;
    client.ask(&["WAIT", replicas, "0"]).map(drop)
}

/// Starts three masters, and replicas of the first one. They have the value `old`.
fn with_replicas(replicas: usize, options: &[&str]) -> io::Result<Cluster> {
    let options = [options, &["--repl-diskless-sync-delay", "0"]].concat();
    let cluster = Cluster::start(3 + replicas, &slotproof(), &options, false)?;
    cluster.form(3)?;
    let master = cluster.nodes[0].id()?;
    for replica in 3..3 + replicas {
        cluster.nodes[replica].ask(&format!("CLUSTER REPLICATE {master}"))?;
        follows(&cluster, replica, 0)?;
    }
    let knows_roles =
        |node: &Node| Ok(node.view()?.iter().filter(|it| it.master == master).count() == replicas);
    cluster.wait("all nodes know the replicas", |c| c.all(knows_roles))?;
    write(&cluster, "old", &replicas.to_string())?;
    Ok(cluster)
}

/// Ends the stream of a replica. The master has no password, so the replica can't connect again.
fn cut_off(cluster: &mut Cluster, replica: usize) -> io::Result<()> {
    cluster.nodes[replica].set("masterauth", "none")?;
    cluster.nodes[0].ask("CLIENT KILL TYPE replica").map(drop)
}

fn is_master(node: &Node) -> io::Result<bool> {
    Ok(replication(node)?.contains("role:master"))
}

fn all_have(cluster: &Cluster, nodes: [usize; 2], wanted: &str) -> io::Result<()> {
    let has_it = |node: &Node| value(node).is_ok_and(|it| it.as_deref() == Some(wanted));
    cluster.wait("both nodes have the value", |c| Ok(nodes.iter().all(|&n| has_it(&c.nodes[n]))))
}

/// `shard-two-replicas-any-order` (H61): the replica that has confirmed a write is slow, so the other one
/// is elected without that write.
#[test]
fn a_replica_without_a_confirmed_write_is_elected_if_the_other_one_is_slow() -> io::Result<()> {
    let mut cluster =
        with_replicas(2, &["--cluster-node-timeout", "3000", "--cluster-replica-validity-factor", "0"])?;
    cut_off(&mut cluster, REPLICA)?;
    write(&cluster, "new", "1")?;
    assert_eq!(value(&cluster.nodes[OTHER_REPLICA])?.as_deref(), Some("new"));

    cluster.nodes[OTHER_REPLICA].pause()?;
    cluster.nodes[0].kill();
    cluster.wait("the replica is elected", |c| is_master(&c.nodes[REPLICA]))?;
    cluster.nodes[OTHER_REPLICA].resume()?;
    follows(&cluster, OTHER_REPLICA, REPLICA)?;
    all_have(&cluster, [REPLICA, OTHER_REPLICA], "old")
}

/// `shard-restart-after-promotion` (H63): the former master has not heard of the promotion, so the new
/// master does not take it for its replica, and joins with its old snapshot.
#[test]
fn a_promoted_replica_joins_with_old_files_and_the_former_master_keeps_its_writes() -> io::Result<()> {
    let mut cluster = with_replicas(1, &["--cluster-node-timeout", "600000", "--save", "3600 1"])?;
    cluster.nodes[REPLICA].ask("SAVE")?;
    write(&cluster, "new", "1")?;
    cluster.nodes[0].pause()?;
    cluster.nodes[REPLICA].ask("CLUSTER FAILOVER TAKEOVER")?;
    cluster.nodes[REPLICA].restart()?;
    cluster.wait("it serves clients", |c| Ok(c.nodes[REPLICA].info("cluster_state")? == "ok"))?;
    cluster.nodes[0].resume()?;
    follows(&cluster, 0, REPLICA)?;
    all_have(&cluster, [0, REPLICA], "old")?;
    let kept = std::fs::read(cluster.nodes[0].dir.join("dump.rdb.before-sync"))?;
    assert!(kept.windows(4).any(|bytes| bytes == b"\x03new"));
    Ok(())
}

/// `shard-manual-failover-restart`: after its start the master has the offset 0, and the replica has a
/// greater one of the history before.
#[test]
#[ignore = "slow"]
fn a_replica_that_is_not_connected_does_not_take_over_from_a_master_that_has_started_again() -> io::Result<()>
{
    let mut cluster = with_replicas(1, &["--cluster-node-timeout", "600000", "--appendonly", "yes"])?;
    cut_off(&mut cluster, REPLICA)?;
    cluster.nodes[0].restart()?;
    cluster.wait("it serves clients", |c| Ok(c.nodes[0].info("cluster_state")? == "ok"))?;
    write(&cluster, "new", "0")?;
    let replica = &cluster.nodes[REPLICA];
    replica.ask("CLUSTER FAILOVER")?;
    let has_timed_out = || {
        Ok(std::fs::read_to_string(replica.dir.join("log-1"))?
            .contains("The time for the failover that an operator wanted is over"))
    };
    cluster.wait("the failover ends", |_| if is_master(replica)? { Ok(true) } else { has_timed_out() })?;
    assert!(!is_master(replica)?);

    replica.connect()?.ask(&["CONFIG", "SET", "masterauth", ""])?;
    follows(&cluster, REPLICA, 0)?;
    all_have(&cluster, [0, REPLICA], "new")
}
