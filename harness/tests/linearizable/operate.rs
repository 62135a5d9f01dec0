//! What the tool knows of the guarantee.

use std::io;

use slotproof::lab::cluster::Cluster;
use slotproof::lab::torture::linearizable::lost_in_partition;

use super::*;
use crate::foreign_input;
use crate::support::{done, refused, slotproof};

fn said(line: &str) -> String {
    let (_, text) = foreign_input::run(&Vec::from_iter(line.split(' ')));
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
#[ignore = "slow"]
fn a_plan_knows_the_guarantee_and_its_limits() -> io::Result<()> {
    const GUARANTEE: &str = "The shards are linearizable";
    let rig = start_patient()?;
    // The theorem needs each node to know the roles of the others.
    let knows_replicas = |view: String| view.matches("slave").count() == 3;
    rig.cluster.wait("all know the roles", |it| {
        it.all(|node| Ok(node.ask("CLUSTER NODES")?.text().is_some_and(knows_replicas)))
    })?;
    let (master, replica) = (rig.node(0).address(), rig.node(3).address());
    let reshard = format!("reshard {master} --to {} --ranges 0-9", rig.network.name(1));
    for line in [reshard.clone(), format!("failover {replica}"), format!("failover {replica} --force")] {
        let text = said(&format!("plan {line}"));
        let has_excuse = text.contains("had not sent") || text.contains("A failover loses");
        assert!(
            text.contains(" SAFE against")
                && !text.contains("NOT SAFE")
                && text.contains(GUARANTEE)
                && !has_excuse,
            "{text}"
        );
    }
    let text = said(&format!("plan failover {replica} --takeover --crashes 0"));
    assert!(
        text.contains("NOT SAFE") && text.contains("gives the guarantee") && !text.contains(GUARANTEE),
        "{text}"
    );
    for by in ["slotproof", "redis-cli"] {
        let text = said(&format!("plan {reshard} --migration key-by-key --by {by}"));
        assert!(text.contains("theorem of the split") && !text.contains("NOT SAFE"), "{text}");
    }
    let json = said(&format!("plan {reshard} --migration key-by-key --json"));
    assert!(json.replace(' ', "").contains(r#""evidence":"sampled""#), "{json}");
    let text = said(&format!("cluster {} --migration key-by-key --yes", reshard.replace("0-9", "10-19")));
    assert!(text.contains("SAFE against") && text.contains("[OK]"), "{text}");

    rig.node(3).ask("CONFIG SET cluster-linearizable no")?;
    rig.network.isolate(&[3]);
    insist(&rig, &["SET", &key(), "1"])?;
    rig.network.heal(false);
    shows(&rig, 3, "view_is_member", "0")?;
    wait_for("the audit finds the replica", || {
        Ok(said(&format!("audit {master}")).contains("replica-not-member"))
    })?;
    assert!(said(&format!("plan failover {replica} --force")).contains("no member of its shard"));
    assert!(said(&format!("plan {reshard}")).contains("before a replica is a member"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn plans_for_members_follow_the_rules_of_their_shards() -> io::Result<()> {
    let rig = start_patient()?;
    rig.cluster.wait_settled()?;
    let master = rig.node(0).address();
    let other =
        Cluster::start(1, &slotproof(), &["--cluster-linearizable", "auto", "--appendonly", "yes"], false)?;
    let new = other.nodes[0].address();
    // Only the last replica of a master is missed.
    for (line, is_safe) in [
        (format!("add-node {new} {master} --replica"), true),
        (format!("replace {master} {new}"), true),
        (format!("del-node {master} {}", rig.network.name(3)), false),
    ] {
        let text = said(&format!("plan {line} --verbose --max-time 1h"));
        assert!(text.contains("Worlds: 0 explored to the end") && text.contains(" 0 cut off"), "{text}");
        assert!(text.contains("SAFE against") && text.contains("NOT SAFE") != is_safe, "{text}");
        assert!(
            !text.contains("follow the ordinary rules") && !text.contains("clients do not find"),
            "{text}"
        );
    }

    rig.node(0).ask(&format!("SET {} 1", key()))?;
    split::open(&rig, 0, 1)?;
    for line in ["plan fix @", "cluster fix @ --yes"] {
        let text = said(&line.replace('@', &master));
        assert!(text.contains("by the theorem of the split") && !text.contains("explored"), "{text}");
    }
    assert_eq!(rig.node(1).ask(&format!("GET {}", key()))?, bulk("1"));

    // The theorem says nothing about a slot whose home may be lost.
    rig.cluster.wait("no master knows an owner", |_| {
        Ok((0..3).filter(|at| rig.node(*at).ask("CLUSTER DELSLOTS 16383").is_ok()).count() == 0)
    })?;
    let text = said(&format!("plan fix {master}"));
    assert!(text.contains("16383") && !text.contains("theorem of the split"), "{text}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_same_partition_loses_writes_only_without_the_setting() -> io::Result<()> {
    let [(_, without), (acknowledged, with)] =
        [lost_in_partition(tool(), false)?, lost_in_partition(tool(), true)?];
    assert!(without > 0 && with == 0 && acknowledged > 0, "{without}, {with} of {acknowledged}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_pair_fails_over_by_hand_and_the_tool_names_what_a_new_node_lacks() -> io::Result<()> {
    let mut cluster = Cluster::start(
        2,
        &slotproof(),
        &["--cluster-linearizable", "yes", "--repl-diskless-sync-delay", "0"],
        false,
    )?;
    cluster.form(1)?;
    let other = Cluster::start(1, &slotproof(), &["--appendonly", "yes"], false)?;
    let [master, new] = [&cluster.nodes[0], &other.nodes[0]].map(|it| it.address());
    cluster.nodes[1].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    wait_for("the replica says why", || {
        Ok(cluster.nodes[1].info("cluster_view_waits_for")?.contains("third node"))
    })?;
    wait_for("the master serves", || cluster.nodes[0].ask("SET k 0").map(|_| true))?;
    for (at, count) in [(1, 1), (0, 2)] {
        let node = &cluster.nodes[at];
        wait_for("it is outside", || Ok(node.info("cluster_view_joins_for_failover")? == "1"))?;
        assert!(node.ask("CLUSTER FAILOVER FORCE").unwrap_err().to_string().contains("no member"));
        done(&["failover", &node.address()])?;
        assert_eq!(node.ask("INCR k")?, Value::Int(count));
    }
    refused(&["replace", &master, &new, "--yes"], "lacks cluster-linearizable");
    assert!(done(&["add-node", &new, &master])?.text().contains("lacks cluster-linearizable"));
    refused(
        &["reshard", &master, "--to", &new, "--ranges", "0-9", "--yes"],
        &format!("the shard of {new} is not"),
    );
    assert!(said(&format!("audit {master}")).contains(&format!("the master {new} lacks the setting")));

    other.nodes[0].ask("CONFIG SET cluster-linearizable yes")?;
    cluster.wait("the replica is a member", |it| Ok(it.nodes[1].info("cluster_view_ready")? == "1"))?;
    assert!(
        !said(&format!("audit {master}")).contains("master-not-replaceable"),
        "one master needs no majority of masters"
    );
    cluster.nodes[0].terminate()?;
    cluster.nodes[1].ask("SET k 1").map(drop)
}
