//! Tests of a target that is replaced just after it has taken a slot.

use std::io;
use std::ops::ControlFlow;

use slotproof::admin::client::Access;
use slotproof::admin::manager::Move;
use slotproof::admin::reshard::{MoveStep, Operator};
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::run;

use super::{REPLICA, SOURCE, Stage, TARGET, shows, words};
use crate::support::{LIMIT, done, redis_8, tool, valkey};

const THIRD: usize = 2;
const OPTIONS: [&str; 4] = ["--cluster-replica-no-failover", "yes", "--cluster-node-timeout", "5000"];

fn agree(cluster: &Cluster) -> io::Result<()> {
    let state = |node: &Node| io::Result::Ok((node.owners()?, node.info("cluster_current_epoch")?));
    cluster.wait("equal owners and epochs", |c| c.all(|it| Ok(state(it)? == state(&c.nodes[THIRD])?)))
}

/// Moves the slots 2, 1 and 0, and replaces the target when it has taken the first one. With `has_gap`, its
/// known epoch is not the greatest, as if nobody had heard of its last one.
/// Its successor has to take a further epoch with the second slot.
fn move_and_replace(stage: &mut Stage, has_gap: bool) -> io::Result<()> {
    let cluster = &mut stage.0;
    let mut operator = Operator::connect(&cluster.nodes[SOURCE].address(), &Access::default())?;
    let to = cluster.nodes[TARGET].id()?.parse().expect("an id");
    let successor = cluster.nodes[REPLICA].id()?.parse().expect("an id");
    let replace = |cluster: &mut Cluster| {
        agree(cluster)?;
        cluster.nodes[TARGET].kill();
        if has_gap {
            cluster.nodes[THIRD].ask("CLUSTER BUMPEPOCH")?;
            agree(cluster)?;
        }
        cluster.nodes[REPLICA].ask("CLUSTER FAILOVER TAKEOVER")?;
        cluster.wait("the failover", |c| c.all(|it| Ok(!shows(it, "CLUSTER NODES", "slave")?)))
    };
    let mut observer = |it: &Move, step| {
        if step == MoveStep::NodeAtTarget && it.to == to {
            replace(cluster).expect("the fault");
        }
        if step == MoveStep::Migrating && it.slot == 1 {
            cluster.nodes[THIRD].ask("CLUSTER BUMPEPOCH").expect("an epoch");
            agree(cluster).expect("agreement");
        }
        ControlFlow::Continue(())
    };
    operator.bring(&[2, 1], None, to, &mut observer)?;
    // In the same call, this slot would move in one group with the second.
    Ok(operator.bring(&[0], None, successor, &mut observer).map(drop)?)
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn no_further_slot_moves_while_a_former_target_can_take_its_shard_back() -> io::Result<()> {
    for (program, has_gap) in [(Program::Redis, true), (redis_8(), true), (valkey(), false)] {
        let mut stage = Stage::with(&program, TARGET, &OPTIONS)?;
        let error = move_and_replace(&mut stage, has_gap).expect_err("a stop").to_string();
        let (_, removal) =
            error.split_once("Delete the nodes.conf of that node, and run slotproof cluster ").expect(&error);
        let [from, to] = [SOURCE, REPLICA].map(|n| stage.0.nodes[n].address());
        let former = stage.0.nodes[TARGET].address();
        let warning = format!("{former} was replaced while it took a slot");
        for later in [
            format!("plan reshard {from} --to {to} --ranges 0"),
            format!("cluster reshard {from} --to {to} --ranges 0 --yes --no-plan"),
        ] {
            let out = run(&tool().to_string_lossy(), &words(&later), "", LIMIT)?;
            assert!(!out.status.success() && out.text().contains(&warning), "{}", out.text());
        }
        stage.has_all_keys(SOURCE)?;
        done(&words(removal))?;
        done(&words(&format!("reshard {from} --to {to} --ranges 0 --yes --no-plan")))?;
        stage.has_all_keys(REPLICA)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_move_goes_on_if_the_last_epoch_of_a_former_target_is_known() -> io::Result<()> {
    let mut stage = Stage::with(&redis_8(), TARGET, &OPTIONS)?;
    move_and_replace(&mut stage, false)?;
    stage.has_all_keys(REPLICA)
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_later_operator_waits_for_a_former_target() -> io::Result<()> {
    let mut stage = Stage::with(&redis_8(), TARGET, &OPTIONS)?;
    move_and_replace(&mut stage, true).expect_err("a stop");
    let source = &stage.0.nodes[SOURCE];
    let mut later = Operator::connect(&source.address(), &Access::default())?;
    let to = stage.0.nodes[REPLICA].id()?.parse().expect("an id");
    let error = later.bring(&[0], None, to, &mut |_, _| ControlFlow::Continue(())).expect_err("a stop");
    assert!(error.to_string().contains("Delete the nodes.conf of that node"), "{error}");
    stage.has_all_keys(SOURCE)
}
