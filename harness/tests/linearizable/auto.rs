//! When `cluster-linearizable auto` gives the guarantee up or accepts a loss, and when it does not.

use std::io;

use slotproof::lab::cluster::{Cluster, Node};

use super::*;
use crate::foreign_input;
use crate::support::{checked, done, key_of, slotproof, valkey};

const AUTO: [&str; 2] = ["--cluster-linearizable", "auto"];

fn start_with(options: &'static [&'static str]) -> io::Result<Rig> {
    Rig::start(tool(), Shape { options, ..Shape::default() })
}

fn audit(node: &Node) -> String {
    foreign_input::run(&["audit", &node.address()]).1
}

fn has_state(node: &Node, state: &str) -> io::Result<()> {
    wait_for(&format!("{} is {state}", node.port), || Ok(node.info("cluster_linearizable")? == state))
}

#[test]
#[ignore = "slow"]
fn after_a_power_failure_of_all_members_the_best_data_goes_on_and_the_loss_is_reported() -> io::Result<()> {
    for best in [0, 3] {
        let mut rig = start_with(&["--cluster-linearizable", "auto", "--cluster-node-timeout", "2000"])?;
        let mut sizes = Vec::new();
        for _ in 0..3 {
            rig.node(0).ask(&format!("INCR {}", key()))?;
            // The file says how far it goes behind each write that the members have confirmed.
            rig.node(0).ask(&format!("GET {}", key()))?;
            sizes.push([rig.written(best)?, rig.written(3 - best)?]);
        }
        rig.network.isolate(&[0, 3]);
        rig.cut_power(best, Some(sizes[1][0]))?;
        rig.cut_power(3 - best, Some(sizes[0][1]))?;
        rig.network.heal(true);
        rig.process(3 - best).restart()?;
        shows(&rig, 3 - best, "view_stop", "member-down")?;
        rig.process(best).restart()?;
        assert_eq!(insist(&rig, &["GET", &key()])?, bulk("2"));
        rig.wait_ready()?;
        assert!(
            rig.node(best)
                .log()?
                .contains(&format!("goes on with the data of node {}", rig.network.name(best)))
        );

        rig.process(3 - best).terminate()?;
        rig.process(3 - best).restart()?;
        rig.wait_ready()?;
        shows(&rig, 3 - best, "view_losses", "1")?;
        assert!(audit(rig.node(1)).contains("accepted-loss"));
        done(&["call", &rig.node(1).address(), "CONFIG", "RESETSTAT"])?;
        assert!(!audit(rig.node(1)).contains("accepted-loss"));
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_shard_whose_synced_files_are_missing_stays_stopped() -> io::Result<()> {
    let mut rig = start_with(&["--cluster-linearizable", "auto", "--appendfsync", "auto"])?;
    insist(&rig, &["SET", &key(), "1"])?;
    rig.network.isolate(&[0, 3]);
    rig.cut_power(3, None)?;
    rig.lose_disk(0, false)?;
    rig.network.heal(true);
    // The second start must remember what the first has found.
    for at in [0, 3, 0] {
        rig.process(at).kill();
        rig.process(at).restart()?;
    }
    [0, 3].into_iter().try_for_each(|at| shows(&rig, at, "view_stop", "no-member"))?;
    // A whole failover of another shard takes longer than the ballot would.
    rig.process(1).kill();
    has_members(&rig, &[4])?;
    shows(&rig, 0, "view_stop", "no-member")?;
    done(&["failover", &rig.node(3).address(), "--takeover"])?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
    assert!(rig.node(3).info("cluster_view_losses").is_err());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_pair_without_files_goes_on_with_the_data_of_the_replica() -> io::Result<()> {
    let mut cluster = Cluster::start(2, &slotproof(), &AUTO, true)?;
    cluster.form(1)?;
    cluster.nodes[1].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    has_state(&cluster.nodes[1], "on")?;
    wait_for("the replica has a write", || {
        let mut client = cluster.nodes[0].connect()?;
        client.ask(&["SET", "k", "1"])?;
        Ok(client.ask(&["WAIT", "1", "100"])? == Value::Int(1))
    })?;
    cluster.nodes[0].kill();
    cluster.nodes[0].restart()?;
    wait_for("the replica serves", || Ok(cluster.nodes[1].ask("GET k")? == bulk("1")))?;
    assert_eq!(cluster.nodes[1].info("cluster_view_losses")?, "1");

    // Now nothing is left, as in a cache.
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.iter_mut().try_for_each(Node::restart)?;
    wait_for("the shard serves", || Ok(cluster.nodes.iter().any(|it| it.ask("SET k 2").is_ok())))
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn only_the_shards_that_work_with_valkey_give_the_guarantee_up_and_they_get_it_back() -> io::Result<()> {
    let options = [&AUTO[..], &["--cluster-node-timeout", "2000"]].concat();
    let cluster = Cluster::start(3, &slotproof(), &options, false)?;
    cluster.form(3)?;
    cluster.nodes.iter().try_for_each(|node| has_state(node, "on"))?;
    let other = Cluster::start(2, &valkey(), &options[2..], false)?;
    let ([a, b, c], [replica, master]) =
        ([0, 1, 2].map(|at| &cluster.nodes[at]), [0, 1].map(|at| &other.nodes[at]));
    let far = key_of(16383, 0);
    wait_for("the first write", || c.ask(&format!("SET {far} v")).map(|_| true))?;

    done(&["add-node", &master.address(), &a.address()])?;
    done(&["add-node", &replica.address(), &a.address(), "--replica", "--master-id", &a.id()?])?;
    has_state(a, "waiting")?;
    assert!(audit(b).contains("without-guarantee") && a.log()?.contains("not linearizable any more"));
    [b, c].into_iter().try_for_each(|node| has_state(node, "on"))?;

    for to in [master, c] {
        done(&["reshard", &a.address(), "--ranges", "16383", "--to", &to.id()?, "--no-plan", "--yes"])?;
        assert_eq!(to.ask(&format!("GET {far}"))?, bulk("v"));
        assert_eq!([b.info("cluster_linearizable")?, c.info("cluster_linearizable")?], ["on", "waiting"]);
    }
    [replica, master]
        .into_iter()
        .try_for_each(|node| done(&["del-node", &a.address(), &node.id()?]).map(drop))?;
    cluster.nodes.iter().try_for_each(|node| has_state(node, "on"))?;
    checked(&cluster, 1)
}

#[test]
#[ignore = "slow"]
fn an_ordinary_target_asks_its_source_for_a_last_view_which_only_auto_takes() -> io::Result<()> {
    let mut cluster = Cluster::start(3, &slotproof(), &["--cluster-linearizable", "yes"], true)?;
    cluster.form(3)?;
    cluster.nodes.iter().try_for_each(|node| has_state(node, "on"))?;
    let at = cluster.add(&slotproof())?;
    cluster.nodes[at].set("cluster-linearizable", "no")?;
    done(&["add-node", &cluster.nodes[at].address(), &cluster.nodes[0].address()])?;
    cluster.nodes[at].ask("CLUSTER RESET")?;
    cluster.nodes[0].set("cluster-linearizable", "auto")?;
    cluster.meet()?;
    let [a, b, target] = [0, 1, at].map(|at| &cluster.nodes[at]);
    wait_for("the target has heard of the views", || {
        let refusal = target.ask(&format!("CLUSTER SETSLOT 6000 IMPORTING {}", b.id()?));
        target.ask("CLUSTER SETSLOT 6000 STABLE")?;
        Ok(refusal.is_err_and(|e| e.to_string().contains("is not linearizable")))
    })?;
    // A move that is refused for another reason ends no guarantee.
    for line in ["SETSLOT 6000 MIGRATING", "SETSLOT 0 IMPORTING", "MIGRATESLOTS SLOTSRANGE 6000 6000 NODE"] {
        let refusal = a.ask(&format!("CLUSTER {line} {}", target.id()?)).expect_err(line);
        assert!(!refusal.to_string().contains("linearizable"), "{line}: {refusal}");
        assert_eq!(a.info("cluster_linearizable")?, "on", "{line}");
    }
    target.ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", a.id()?))?;
    a.ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
    assert_eq!([a.info("cluster_linearizable")?, b.info("cluster_linearizable")?], ["waiting", "on"]);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn files_that_an_operator_restores_on_purpose_replace_later_data() -> io::Result<()> {
    let mut rig = Rig::start(tool(), Shape::of_defaults())?;
    let [dump, backup] = ["dump.rdb", "backup"].map(|name| rig.node(0).dir.join(name));
    insist(&rig, &["SET", &key(), "old"])?;
    rig.node(0).ask("SAVE")?;
    std::fs::copy(&dump, &backup)?;
    insist(&rig, &["SET", &key(), "new"])?;
    rig.process(0).set("cluster-start-asks-peers", "no")?;
    [3, 0].into_iter().try_for_each(|at| rig.process(at).terminate().map(drop))?;
    rig.lose_disk(0, false)?;
    std::fs::copy(&backup, &dump)?;
    [0, 3].into_iter().try_for_each(|at| rig.process(at).restart())?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("old"));
    rig.wait_ready()
}
