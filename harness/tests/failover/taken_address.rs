//! A master dies, and a new node without its files starts at its address (H55, H56). That happens
//! when a container loses its volume.

use std::io;

use super::{created, logged, role};
use crate::support::{key_of, slotproof};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};

/// The positions of the master and of its replica.
const MASTER: usize = 0;
const REPLICA: usize = 3;

/// Starts a cluster in which the replica has confirmed one key.
fn with_one_key(kinds: [&Program; 2]) -> io::Result<Cluster> {
    let cluster = created(kinds)?;
    cluster.wait("the replica has confirmed a write", |c| {
        let mut client = c.nodes[MASTER].connect()?;
        client.ask(&["SET", &key_of(0, 0), "kept"])?;
        Ok(client.ask(&["WAIT", "1", "1000"])? == Value::Int(1))
    })?;
    Ok(cluster)
}

/// Replaces the master by a new node, and returns the name of the master. The replica hears no PONG
/// from then on, so it connects to the new node before the bus tells it of the wrong name. No node is
/// suspected before [`begin_to_suspect`].
fn replace_master(cluster: &mut Cluster) -> io::Result<String> {
    let name = cluster.nodes[MASTER].id()?;
    for node in &mut cluster.nodes {
        node.set("cluster-node-timeout", "600000")?;
    }
    cluster.nodes[REPLICA].set("cluster-replica-validity-factor", "0")?;
    cluster.nodes[REPLICA].ask("DEBUG DROP-CLUSTER-PACKET-FILTER 1")?;
    restart_without_files(&mut cluster.nodes[MASTER])?;
    Ok(name)
}

/// Kills a node, and starts a new one at its address.
pub(super) fn restart_without_files(node: &mut Node) -> io::Result<()> {
    node.kill();
    std::fs::remove_dir_all(&node.dir)?;
    std::fs::create_dir(&node.dir)?;
    node.restart()
}

/// Waits until all nodes have dropped the address of the master, and gives them a short node timeout.
fn begin_to_suspect(cluster: &mut Cluster, master: &str) -> io::Result<()> {
    cluster
        .wait("the voters have dropped the address", |c| all_see(&c.nodes[1..REPLICA], master, "noaddr"))?;
    cluster.nodes[REPLICA].ask("DEBUG DROP-CLUSTER-PACKET-FILTER -1")?;
    // The replica still waits for the PONG that it has dropped. It opens another connection after the
    // node timeout.
    cluster.nodes[REPLICA].set("cluster-node-timeout", "2000")?;
    cluster.wait("all have dropped the address", |c| all_see(&c.nodes[1..], master, "noaddr"))?;
    cluster.nodes[1..].iter_mut().try_for_each(|node| node.set("cluster-node-timeout", "2000"))
}

/// Whether each of these nodes shows a flag for a peer.
fn all_see(nodes: &[Node], peer: &str, flag: &str) -> io::Result<bool> {
    nodes.iter().try_fold(true, |all, node| {
        let view = node.view()?;
        Ok(all && view.iter().any(|seen| seen.id == peer && seen.flags.split(',').any(|it| it == flag)))
    })
}

#[test]
fn a_master_whose_address_is_taken_is_replaced_with_its_data() -> io::Result<()> {
    let mut cluster = with_one_key([&slotproof(), &slotproof()])?;
    let master = replace_master(&mut cluster)?;
    cluster
        .wait("the replica has met the new node", |c| Ok(logged(&c.nodes[REPLICA], "I keep my data")? > 0))?;
    begin_to_suspect(&mut cluster, &master)?;
    cluster.wait("the replica serves the key", |c| {
        let replica = &c.nodes[REPLICA];
        Ok(replica.connect()?.ask(&["GET", &key_of(0, 0)])?.text().as_deref() == Some("kept"))
    })?;
    cluster.wait("the master is FAIL for all", |c| all_see(&c.nodes[1..], &master, "fail"))?;
    assert_eq!(cluster.nodes[MASTER].view()?.len(), 1, "the new node stays outside");
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn redis_loses_the_data_of_a_master_whose_address_is_taken_and_never_replaces_it() -> io::Result<()> {
    let mut cluster = with_one_key([&Program::Redis, &Program::Redis])?;
    let master = replace_master(&mut cluster)?;
    cluster.wait("the replica is empty", |c| Ok(c.nodes[REPLICA].ask("DBSIZE")? == Value::Int(0)))?;
    begin_to_suspect(&mut cluster, &master)?;
    // The death of another node shows that there was enough time to notice one.
    let other = cluster.nodes[5].id()?;
    cluster.nodes[5].kill();
    cluster.wait("the other node is FAIL", |c| all_see(&c.nodes[1..5], &other, "fail"))?;
    for node in &cluster.nodes[1..REPLICA] {
        assert!(node.view()?.iter().any(|seen| seen.id == master && seen.flags == "master,noaddr"));
    }
    assert_eq!(role(&cluster.nodes[REPLICA])?.as_deref(), Some("slave"));
    Ok(())
}

/// The manual of Redis gives the user of replicas only these three commands.
#[test]
#[ignore = "needs redis-server 7.0"]
fn a_master_of_redis_that_hides_its_name_is_copied() -> io::Result<()> {
    let cluster = with_one_key([&Program::Redis, &slotproof()])?;
    let (master, replica) = (&cluster.nodes[MASTER], &cluster.nodes[REPLICA]);
    master.ask("ACL SETUSER replicas on >secret +psync +replconf +ping")?;
    replica.ask("CONFIG SET masteruser replicas masterauth secret")?;
    master.ask("CLIENT KILL TYPE replica")?;
    master.ask(&format!("SET {} new", key_of(0, 1)))?;
    cluster.wait("the replica has both keys", |_| Ok(replica.ask("DBSIZE")? == Value::Int(2)))?;
    assert!(logged(replica, "does not tell its name")? > 0);
    Ok(())
}
