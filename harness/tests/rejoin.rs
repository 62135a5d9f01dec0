//! Tests with real nodes of the hardened rules about one-sided knowledge and circles of replicas
//! (H58 to H60 in `docs/reference/hazards.md`).

use std::io;

use slotproof::lab::cluster::{Cluster, Node, wait_for};
use slotproof::lab::gate::{Passage, gates_before};
use slotproof_model::{Input, Timer};
use slotproof_node::trace::{Event, Record, TraceReader};

use crate::hardened::replayed;
use crate::support::{done, operate, redis_8, refused, says, slotproof, valkey};

/// Starts nodes that do not know each other.
fn started(nodes: usize) -> io::Result<Cluster> {
    let options = [
        ["--cluster-node-timeout", "2000"],
        ["--repl-diskless-sync-delay", "0"],
        ["--enable-debug-command", "yes"],
    ];
    Cluster::start(nodes, &slotproof(), &options.concat(), true)
}

/// Returns the number of nodes that a node knows by name, itself included.
fn known(node: &Node) -> io::Result<usize> {
    Ok(node.view()?.iter().filter(|seen| !seen.flags.contains("handshake")).count())
}

/// Makes a node drop the messages of one type on the bus. -1 means none.
fn drop_type(node: &Node, kind: i32) -> io::Result<()> {
    node.ask(&format!("DEBUG DROP-CLUSTER-PACKET-FILTER {kind}")).map(drop)
}

/// Returns how often a node has invited a peer, as far as its trace is written.
fn invitations(cluster: &Cluster, node: usize, peer: &str) -> io::Result<usize> {
    let path = cluster.traces()?.into_iter().find(|path| path.starts_with(&cluster.nodes[node].dir));
    let bytes = std::fs::read(path.expect("a trace"))?;
    let (_, records) = TraceReader::new(&bytes[..]).map_err(io::Error::other)?;
    let invites = |record: &Record| {
        let Event::Step { input: Input::Timer(Timer::HandshakeExpires(id)), .. } = &record.what else {
            return false;
        };
        id.as_str() == peer
    };
    Ok(records.map_while(Result::ok).filter(invites).count())
}

fn conforms(cluster: Cluster) -> io::Result<()> {
    assert_eq!(replayed(cluster)?.violations, Vec::<String>::new());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_reset_node_that_is_not_forgotten_joins_again() -> io::Result<()> {
    let cluster = started(3)?;
    cluster.form(2)?;
    cluster.nodes[2].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    cluster.nodes[2].ask("CLUSTER RESET SOFT")?;
    cluster.wait("all know each other", |c| c.all(|node| Ok(known(node)? == 3)))?;
    cluster.wait_settled()?;
    conforms(cluster)
}

#[test]
fn a_reset_node_with_slots_of_its_own_stays_apart() -> io::Result<()> {
    let cluster = started(2)?;
    cluster.form(1)?;
    let mut own = cluster.nodes[1].connect()?;
    for request in ["MULTI", "CLUSTER RESET SOFT", "CLUSTER ADDSLOTSRANGE 0 16383", "EXEC"] {
        own.ask(&request.split(' ').collect::<Vec<_>>())?;
    }
    let id = cluster.nodes[1].id()?;
    cluster.wait("it was invited twice", |c| Ok(invitations(c, 0, &id)? >= 2))?;
    assert_eq!(cluster.nodes[1].view()?.len(), 1);
    Ok(())
}

/// The master has a peer and slots, so only its expired handshake lets it accept the invitation.
#[test]
fn a_handshake_that_has_expired_on_one_side_is_resumed() -> io::Result<()> {
    let mut cluster = started(2)?;
    cluster.form(1)?;
    cluster.add(&slotproof())?;
    let (master, new) = (&cluster.nodes[0], &cluster.nodes[2]);
    // Messages of type 1 are PONGs.
    drop_type(master, 1)?;
    // The new node learns of the second node by gossip, and that one does not know it either.
    cluster.wait("the new node knows the master", |_| {
        new.ask(&format!("CLUSTER MEET 127.0.0.1 {}", master.port))?;
        Ok(known(new)? > 1)
    })?;
    cluster.wait("the master has given up", |_| Ok(master.view()?.len() == 2))?;
    drop_type(master, -1)?;
    cluster.wait("all know each other", |c| c.all(|node| Ok(known(node)? == 3)))?;
    conforms(cluster)
}

/// The last node is forgotten and not reset, so it invites the others again and again.
#[test]
#[ignore = "slow"]
fn removed_nodes_stay_out() -> io::Result<()> {
    let mut cluster = started(4)?;
    cluster.form(1)?;
    let ids: Vec<String> = cluster.nodes.iter().map(Node::id).collect::<io::Result<_>>()?;
    done(&["del-node", &cluster.nodes[0].address(), &ids[2]])?;
    for node in &cluster.nodes[..2] {
        node.ask(&format!("CLUSTER FORGET {}", ids[3]))?;
    }
    // A restart empties the blacklist, as the end of its minute does.
    for node in &mut cluster.nodes[..2] {
        assert!(node.terminate()?.success());
        node.restart()?;
    }
    for id in &ids[..2] {
        let before = invitations(&cluster, 3, id)?;
        cluster.wait("the forgotten node has invited twice", |c| Ok(invitations(c, 3, id)? >= before + 2))?;
    }
    let sizes = [0, 1, 2].map(|node| cluster.nodes[node].view().map(|view| view.len()).ok());
    assert_eq!(sizes, [Some(2), Some(2), Some(1)]);
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_node_that_was_just_removed_is_told_why_it_cannot_join() -> io::Result<()> {
    let mut cluster = Cluster::start(3, &valkey(), &["--cluster-blacklist-ttl", "3600"], false)?;
    cluster.form(2)?;
    let (entry, removed) = (cluster.nodes[0].address(), cluster.nodes[2].address());
    done(&["del-node", &entry, &removed])?;
    let meets = cluster.nodes[0].info("cluster_stats_messages_meet_received").ok();
    let add = ["add-node", &removed, &entry];
    refused(&add, "when cluster-blacklist-ttl has passed");
    assert_eq!(cluster.nodes[0].info("cluster_stats_messages_meet_received").ok(), meets);
    // A restart empties the blacklist. All nodes end first, because gossip would fill it again.
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.iter_mut().try_for_each(Node::restart)?;
    wait_for("it joins", || Ok(operate(&add, "")?.status.success()))
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_node_that_was_just_removed_joins_when_the_blacklist_ends() -> io::Result<()> {
    let cluster = Cluster::start(3, &redis_8(), &[], false)?;
    cluster.form(2)?;
    let (entry, removed) = (cluster.nodes[0].address(), cluster.nodes[2].address());
    done(&["del-node", &entry, &removed])?;
    done(&["add-node", &removed, &entry])?;
    assert!(cluster.all(|node| Ok(known(node)? == 3))?);
    Ok(())
}

#[test]
fn a_user_who_cannot_see_the_blacklist_is_warned() -> io::Result<()> {
    let mut cluster = started(1)?;
    cluster.form(1)?;
    cluster.add(&slotproof())?;
    cluster.nodes[0].ask("ACL SETUSER default -cluster|forget")?;
    let out = done(&["add-node", &cluster.nodes[1].address(), &cluster.nodes[0].address()])?;
    says(&out, &["[WARNING] CLUSTER FORGET is denied", "[OK] New node added correctly."]);
    Ok(())
}

#[test]
fn empty_nodes_that_follow_each_other_get_a_master() -> io::Result<()> {
    let mut cluster = started(4)?;
    cluster.form(1)?;
    let ids: Vec<String> = cluster.nodes.iter().map(Node::id).collect::<io::Result<_>>()?;
    // The node with the greater name stays a replica, so its own replica has to move.
    let (first, second) = if ids[1] < ids[2] { (1, 2) } else { (2, 1) };
    let gates = gates_before(&mut cluster)?;
    gates.iter().for_each(|gate| gate.set(Passage::Held));
    for (replica, master) in [(3, second), (first, second), (second, first)] {
        cluster.nodes[replica].ask(&format!("CLUSTER REPLICATE {}", ids[master]))?;
    }
    gates.iter().for_each(|gate| gate.set(Passage::Open));
    // Both may leave the circle at once, if one has not heard that the offset of the other has risen.
    cluster.wait("each of the three is a master, or is connected to one", |c| {
        let info = |at: usize| Ok(c.nodes[at].ask("INFO replication")?.text().unwrap_or_default());
        let infos = [first, second, 3].into_iter().map(info).collect::<io::Result<Vec<String>>>()?;
        let masters = infos.iter().filter(|info| info.contains("role:master"));
        let with_replicas: usize = masters.map(|info| 1 + info.matches("state=online").count()).sum();
        Ok(with_replicas == infos.len() && infos[2].contains("master_link_status:up"))
    })?;
    conforms(cluster)
}
