//! A linearizable master answers requests, and is deposed while it holds a reply. Its trace must conform, and must
//! not once a record about its gate is falsified.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use slotproof::lab::cluster::wait_for;
use slotproof::lab::conform::conform;
use slotproof::lab::torture::linearizable::{Client, Rig, Shape, tag_of};
use slotproof_node::trace::{GateEvent, ShardEvent};

use super::shard::{Forgery, forged};
use crate::support::tool;

/// Returns the cluster after its end. Node 3 has replaced node 0.
fn run() -> io::Result<Rig> {
    let mut rig = Rig::start(tool(), Shape { node_timeout_ms: 120_000, ..Shape::default() })?;
    let key = tag_of(0);
    let requests = |rig: &Rig| -> io::Result<()> {
        let mut client = Client::new(rig, 0, Duration::from_millis(500));
        [["INCR", &key], ["GET", &key]].iter().try_for_each(|it| client.insist(it).map(drop))
    };
    requests(&rig)?;
    // The master cannot drop its replica without the other voters.
    (1..6).try_for_each(|at| rig.node(at).pause())?;
    let error = rig.node(0).ask(&format!("INCR {key}")).expect_err("no member confirms the write");
    assert!(error.to_string().contains("INDOUBT"), "{error}");
    (1..6).try_for_each(|at| rig.node(at).resume())?;
    wait_for("the replica takes over", || {
        drop(rig.node(3).ask("CLUSTER FAILOVER FORCE"));
        Ok(rig.node(0).ask("INFO replication")?.text().is_some_and(|it| it.contains("role:slave")))
    })?;
    rig.wait_ready()?;
    requests(&rig)?;
    for node in &mut rig.cluster.nodes {
        assert!(node.terminate()?.success());
    }
    Ok(rig)
}

fn event(record: &mut Option<ShardEvent>) -> Option<&mut GateEvent> {
    if let Some(ShardEvent::Gate(event)) = record { Some(event) } else { None }
}

/// Each forgery, with words of the difference that it causes.
const FORGERIES: [(&str, Forgery); 6] = [
    // The write in doubt gets its reply, and no error.
    ("a reply has left", |record| {
        record.take_if(|it| matches!(it, ShardEvent::Gate(GateEvent::Replaced { .. }))).is_some()
    }),
    // A reply waits for an earlier mark.
    ("the mark for which a reply waits differs", |record| {
        let Some(GateEvent::Holds { mark, .. }) = event(record) else { return false };
        *mark -= 1;
        true
    }),
    // A mark passes, and the file of the master lacks its writes.
    ("the last mark that has passed the gate differs", |record| {
        let Some(GateEvent::Marks { group, .. }) = event(record) else { return false };
        *group = u64::MAX;
        true
    }),
    // A replica confirms more than it has.
    ("the confirmation of a replica differs", |record| {
        let Some(GateEvent::Confirms { confirmation: Some(it), .. }) = event(record) else { return false };
        it.offset += 1;
        true
    }),
    // A deposed master keeps its held replies.
    ("whether the master is deposed differs", |record| {
        let Some(GateEvent::Duty { is_deposed, .. }) = event(record) else { return false };
        std::mem::take(is_deposed)
    }),
    // A mark does not cover the writes before it.
    ("a mark stands before a write", |record| {
        let Some(GateEvent::Marks { before, .. }) = event(record) else { return false };
        *before = -1;
        true
    }),
];

#[test]
#[ignore = "slow"]
fn each_reply_has_its_reason_and_a_false_one_is_found() -> io::Result<()> {
    let rig = run()?;
    let mut traces = rig.cluster.traces()?;
    let report = conform(&traces).unwrap_or_else(|difference| panic!("{difference}"));
    let rules = report.coverage.0.keys().filter(|rule| rule.starts_with("gate: "));
    assert!(report.violations.is_empty() && rules.count() == 4, "{report}");

    let copy: [PathBuf; 1] = [rig.cluster.dir().join("copy")];
    for (words, forge) in FORGERIES {
        let is_found = |trace: &PathBuf| {
            forged(trace, &copy[0], forge).expect("a copy")
                && conform(&copy).is_err_and(|difference| difference.problem.contains(words))
        };
        assert!(traces.iter().any(is_found), "no difference says: {words}");
    }

    // A master counts a confirmation that its replica has not made.
    let invent: Forgery = |record| {
        let Some(GateEvent::Hears(_, it)) = event(record) else { return false };
        it.offset -= 1_000_000;
        true
    };
    let master = traces.iter().position(|trace| forged(trace, &copy[0], invent).expect("a copy"));
    traces[master.expect("a master")].clone_from(&copy[0]);
    match conform(&traces) {
        Ok(report) => assert!(report.violations.iter().any(|it| it.contains("never made")), "{report}"),
        Err(difference) => assert!(difference.problem.contains("has passed the gate"), "{difference}"),
    }
    Ok(())
}
