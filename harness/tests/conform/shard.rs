//! Real nodes move a slot, restart and fail over. Their traces must conform with the protocol of the
//! shard, and must not conform once a decision in them is falsified.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use slotproof::admin::resp::info_field;
use slotproof::lab::cluster::{Cluster, Node};
use slotproof::lab::conform::{SHARD_RULES, conform};
use slotproof_model::shard::confirmation::Acknowledged;
use slotproof_model::shard::{Event, NameReply, Seed};
use slotproof_model::{Admission, NodeId};
use slotproof_node::trace::{Entry, ShardEvent, TraceReader, TraceWriter};

use crate::support::{key_of, slotproof};

/// Waits until a node is a replica that takes the stream of its master.
fn follows(cluster: &Cluster, node: usize) -> io::Result<()> {
    cluster.wait("the replica is connected", |c| {
        let info = c.nodes[node].ask("INFO replication")?.text().unwrap_or_default();
        Ok(info_field(&info, "master_link_status") == Some("up"))
    })
}

/// Repeats a command until it has no error. On a busy machine a replica may confirm too late.
fn insist(cluster: &Cluster, node: usize, command: &str) -> io::Result<()> {
    cluster.wait(command, |c| c.nodes[node].ask(command).map(|_| true))
}

/// Runs three masters, of which the first has the replica 3. Returns the cluster after its end.
fn run() -> io::Result<Cluster> {
    let options = ["--repl-diskless-sync-delay", "0", "--cluster-replica-no-failover", "yes"];
    let mut cluster = Cluster::start(4, &slotproof(), &options, true)?;
    cluster.form(3)?;
    let ids = cluster.nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {}", ids[0]))?;
    follows(&cluster, 3)?;
    cluster
        .wait("all know the replica", |c| c.all(|n| Ok(n.view()?.iter().any(|it| it.master == ids[0]))))?;

    // A slot moves to the master that has a replica.
    let (slot, key) = (6000, key_of(6000, 0));
    cluster.nodes[1].ask(&format!("SET {key} v"))?;
    cluster.nodes[0].ask(&format!("CLUSTER SETSLOT {slot} IMPORTING {}", ids[1]))?;
    cluster.nodes[1].ask(&format!("CLUSTER SETSLOT {slot} MIGRATING {}", ids[0]))?;
    insist(&cluster, 1, &format!("MIGRATE 127.0.0.1 {} {key} 0 60000 REPLACE", cluster.nodes[0].port))?;
    for node in 0..3 {
        insist(&cluster, node, &format!("CLUSTER SETSLOT {slot} NODE {}", ids[0]))?;
    }
    cluster.wait_settled()?;

    // That master starts again without its data, and copies its replica.
    assert!(cluster.nodes[0].terminate()?.success());
    cluster.nodes[0].restart()?;
    insist(&cluster, 0, &format!("GET {key}"))?;
    follows(&cluster, 3)?;

    // It is killed. Its replica is elected, and gives it the data when it is back.
    cluster.nodes[0].kill();
    for node in &mut cluster.nodes[1..] {
        node.set("cluster-node-timeout", "1000")?;
        node.set("cluster-replica-no-failover", "no")?;
    }
    insist(&cluster, 3, &format!("APPEND {key} w"))?;
    cluster.nodes[0].restart()?;
    follows(&cluster, 0)?;
    for node in &mut cluster.nodes {
        assert!(node.terminate()?.success());
    }
    Ok(cluster)
}

/// Changes a record about the shard, or removes it. Returns whether it has done so.
pub(super) type Forgery = fn(&mut Option<ShardEvent>) -> bool;

/// Copies a trace, with the first record changed that `forge` applies to. Returns whether there is one.
pub(super) fn forged(from: &Path, to: &Path, forge: Forgery) -> io::Result<bool> {
    let (first, mut reader) =
        TraceReader::new(BufReader::new(File::open(from)?)).map_err(io::Error::other)?;
    let path = to.to_string_lossy();
    let mut writer = TraceWriter::create(&path, 0, first.node_timeout_ms, &first.config, &first.state)?;
    let mut is_forged = false;
    while let Some(Ok(entry)) = reader.next_entry() {
        match entry {
            Entry::Bus(record) => writer.write(record.what)?,
            Entry::Shard(_, event) => {
                let mut event = Some(event);
                is_forged = is_forged || forge(&mut event);
                event.iter().try_for_each(|event| writer.shard(event))?;
            }
            other => panic!("{other:?}"),
        }
    }
    writer.flush().map(|()| is_forged)
}

/// Each forgery, with words of the difference that it causes.
const FORGERIES: [(&str, Forgery); 8] = [
    // The node has changed its history outside of the core.
    ("the result of", |record| {
        let Some(ShardEvent::Step { event: Event::Succeeds(_), after, .. }) = record else { return false };
        let (stream, lineage) = &mut **after;
        lineage.step(stream, Event::Renamed(Seed::new(1, 1)));
        true
    }),
    // The stream has gone back.
    ("the offset of the stream differs", |record| {
        let Some(ShardEvent::Step { event: Event::Succeeds(_), stream, .. }) = record else { return false };
        std::mem::take(&mut stream.offset) > 0
    }),
    // A master continues the stream of another history.
    ("the answer to PSYNC differs", |record| {
        let Some(ShardEvent::Continuation { result: result @ Err(_), .. }) = record else { return false };
        *result = Ok(0);
        true
    }),
    // A reply has left before a replica had the key.
    ("the verdict on a held reply differs", |record| {
        let Some(ShardEvent::Reply { wait, .. }) = record else { return false };
        let informed = wait.replicas.iter_mut().filter(|it| it.acknowledged == Acknowledged::Yes);
        informed.map(|it| it.acknowledged = Acknowledged::NotYet).count() > 0
    }),
    // A master has not waited for a replica that its table has.
    ("the list of replicas of a held reply differs", |record| {
        let Some(ShardEvent::Reply { wait, .. }) = record else { return false };
        !std::mem::take(&mut wait.replicas).is_empty()
    }),
    // A replica takes the data of another node.
    ("the check of the master's name differs", |record| {
        let Some(ShardEvent::Name { reply, .. }) = record else { return false };
        *reply = NameReply::Name(NodeId::from_seed(1));
        true
    }),
    // A master joins although its replica has newer data.
    ("the decision to join differs", |record| {
        let Some(ShardEvent::Admission { decision, .. }) = record else { return false };
        std::mem::replace(&mut decision.admission, Admission::Join) != Admission::Join
    }),
    // A node joins without a decision.
    ("no decision has admitted it", |record| {
        let joins = |it: &mut _| matches!(it, ShardEvent::Admission { decision, .. } if decision.admission == Admission::Join);
        record.take_if(joins).is_some()
    }),
];

#[test]
#[ignore = "slow"]
fn a_move_a_restart_and_a_failover_conform_and_false_decisions_do_not() -> io::Result<()> {
    let cluster = run()?;
    let traces = cluster.traces()?;
    let report = conform(&traces).unwrap_or_else(|difference| panic!("{difference}"));
    for rule in [
        "lineage: a master wrote",
        "lineage: a replica repeated a write",
        "lineage: a replica was promoted",
        "lineage: a master copied its replica",
        "lineage: a replica told how far its data goes",
        "sync: a master continued a stream",
        "sync: a replica continued its stream",
        "sync: a replica loaded a dump",
        "name: the master was accepted",
        "admission: peers were asked",
        "admission: the node had to copy its replica",
        "held reply: confirmed by a replica",
    ] {
        assert!(SHARD_RULES.contains(&rule) && report.coverage.0.contains_key(rule), "{rule}: {report}");
    }

    let copy: [PathBuf; 1] = [cluster.dir().join("copy")];
    for trace in &traces {
        forged(trace, &copy[0], |_| false)?;
        conform(&copy).unwrap_or_else(|difference| panic!("an unchanged copy: {difference}"));
    }
    for (words, forge) in FORGERIES {
        let applies = |trace: &PathBuf| forged(trace, &copy[0], forge).expect("a copy");
        assert!(traces.iter().any(applies), "no record for: {words}");
        let difference = conform(&copy).expect_err(words);
        assert!(difference.problem.contains(words), "{words}: {difference}");
    }
    Ok(())
}
