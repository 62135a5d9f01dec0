//! Turning the setting on and off in a running cluster.

use std::io;

use slotproof::lab::cluster::{Cluster, PATIENCE, Program};
use slotproof::lab::tools::run;
use slotproof::lab::torture::linearizable::{Traffic, first_slot};

use super::*;
use crate::foreign_input;

fn start_ordinary() -> io::Result<Rig> {
    Rig::start(tool(), Shape { is_on: false, ..Shape::default() })
}

fn switch(rig: &mut Rig, is_on: bool) -> io::Result<()> {
    rig.shape.is_on = is_on;
    rig.cluster
        .nodes
        .iter_mut()
        .try_for_each(|node| node.set("cluster-linearizable", if is_on { "yes" } else { "no" }))
}

#[test]
#[ignore = "slow"]
fn a_cluster_is_switched_on_and_off_and_then_holds_ordinary_elections() -> io::Result<()> {
    let (mut rig, key) = (start_ordinary()?, key());
    assert_eq!(rig.node(0).ask(&format!("INCR {key}"))?, Value::Int(1));
    switch(&mut rig, true)?;
    rig.wait_ready()?;
    assert_eq!(rig.node(0).ask(&format!("INCR {key}"))?, Value::Int(2));
    // A shard keeps its views while it has a part in a split.
    split::open(&rig, 0, 1)?;
    switch(&mut rig, false)?;
    wait_for("the third shard has no view", || Ok(rig.node(2).info("cluster_linearizable")? == "off"))?;
    [0, 1].into_iter().try_for_each(|at| shows(&rig, at, "linearizable", "on"))?;
    (0..2).try_for_each(|at| rig.node(at).ask("CLUSTER SETSLOT 0 STABLE").map(drop))?;
    let is_plain = |node: &slotproof::lab::cluster::Node| {
        Ok(!node.ask("CLUSTER INFO")?.text().unwrap().contains("cluster_view"))
    };
    rig.cluster.wait("no node has a view", |all| all.all(is_plain))?;
    rig.process(0).kill();
    assert_eq!(insist(&rig, &["GET", &key])?, bulk("2"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_shard_without_a_view_is_reported_and_still_elects_its_replica() -> io::Result<()> {
    let mut rig = start_ordinary()?;
    rig.network.block_only(Traffic::Bus, &[2, 3], &[2, 3]);
    switch(&mut rig, true)?;
    [0, 1].into_iter().try_for_each(|at| shows(&rig, at, "linearizable", "on"))?;
    shows(&rig, 2, "linearizable", "waiting")?;
    let (_, text) = foreign_input::run(&["audit", &rig.node(0).address()]);
    assert!(text.contains("not-linearizable") && text.contains("waits for"), "{text}");
    rig.process(2).kill();
    insist(&rig, &["SET", &tag_of(first_slot(2)), "1"])?;
    rig.network.heal(true);
    rig.process(2).restart()?;
    rig.wait_ready()
}

#[test]
#[ignore = "long: 5 s, needs the releases"]
fn a_release_without_views_refuses_their_file() -> io::Result<()> {
    let old = std::env::var("SLOTPROOF_RELEASE_84A72863").expect("scripts/build-releases sets it");
    let program = Program::Slotproof(tool().into(), vec!["node".into()]);
    let mut cluster = Cluster::start(1, &program, &["--cluster-linearizable", "yes"], false)?;
    cluster.wait("the node has a view", |all| Ok(all.nodes[0].info("cluster_linearizable")? == "on"))?;
    cluster.nodes[0].terminate()?;
    let (directory, port) = (cluster.nodes[0].dir.to_string_lossy(), cluster.nodes[0].port.to_string());
    let words = [
        "node",
        "--cluster-enabled",
        "yes",
        "--dir",
        &directory,
        "--port",
        &port,
        "--cluster-port",
        &cluster.nodes[0].bus_port().to_string(),
    ];
    let out = run(&old, &words, "", PATIENCE)?;
    assert!(out.text().contains("corrupted cluster config file") && out.success().is_err());
    Ok(())
}
