//! Tests of `slotproof cluster create` and `add-node`, stopped after any step. The next run must
//! detect the unfinished work, explain it, and finish it.

use std::fmt;
use std::io;

use crate::support::{
    self, Kinds, checked, done, mixed, operate, ours, refused, says, slotproof, started, theirs,
};
use slotproof::admin::Error;
use slotproof::admin::client::Access;
use slotproof::admin::manager::{Console, Progress};
use slotproof::admin::operate::{Create, create};
use slotproof::lab::cluster::{Cluster, Node};

/// A console that stops the work after `steps` steps, and keeps the output.
struct Stopping {
    steps: usize,
    said: String,
}

impl Console for Stopping {
    fn say(&mut self, text: fmt::Arguments<'_>) {
        self.said += &format!("{text}\n");
    }

    fn ask(&mut self, question: &str) -> io::Result<String> {
        unreachable!("{question}")
    }

    fn progress(&mut self, _: &Progress<'_>) {}

    fn stopped(&mut self) -> bool {
        self.steps = self.steps.saturating_sub(1);
        self.steps == 0
    }
}

fn addresses(cluster: &Cluster) -> Vec<String> {
    cluster.nodes.iter().map(Node::address).collect()
}

/// Runs `create` and stops it at the `steps`-th time that it asks whether to continue. Returns
/// whether it was stopped.
fn stop_create(nodes: &[String], replicas: usize, steps: usize) -> io::Result<bool> {
    let mut console = Stopping { steps, said: String::new() };
    let wanted = Create { nodes: nodes.to_vec(), replicas, yes: true };
    match create(&mut console, &wanted, &Access::default()) {
        Ok(()) => Ok(false),
        Err(e) => {
            assert!(matches!(e, Error::Interrupted(_)), "{e}\n{}", console.said);
            assert!(e.to_string().contains("To go on: run this command again"), "{e}");
            Ok(true)
        }
    }
}

/// Resets all nodes, so that each is alone and empty.
fn reset(cluster: &Cluster) -> io::Result<()> {
    for node in &cluster.nodes {
        node.ask("CLUSTER RESET HARD")?;
    }
    cluster.wait("each is alone", |c| c.all(|node| Ok(node.view()?.len() == 1)))
}

/// The points at which `create` can be stopped: before any change, after ADDSLOTS and
/// SET-CONFIG-EPOCH on each of three nodes, after each of two MEETs, and while it first checks
/// which nodes know each other.
const STEPS: usize = 1 + 3 + 3 + 2 + 1;

fn finished_by_the_same_command(kinds: &Kinds, after: impl Iterator<Item = usize>) -> io::Result<()> {
    let cluster = started(kinds)?;
    let nodes = addresses(&cluster);
    let words = ["create", &nodes[0], &nodes[1], &nodes[2], "--yes"];
    for steps in after {
        assert!(stop_create(&nodes, 0, steps)?, "{steps} steps were too many");
        let out = done(&words)?;
        if (2..STEPS).contains(&steps) {
            let begun = (steps - 1).min(3);
            says(&out, &[&format!("has configured {begun} of these nodes already")]);
        }
        checked(&cluster, 0)?;
        let mut epochs: Vec<u64> = cluster.nodes[0].view()?.iter().map(|n| n.epoch).collect();
        epochs.sort_unstable();
        assert_eq!(epochs, [1, 2, 3], "after {steps} steps");
        reset(&cluster)?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_create_stopped_before_a_meet_is_finished_by_the_same_command() -> io::Result<()> {
    finished_by_the_same_command(&ours(), 1..=STEPS / 2)
}

#[test]
#[ignore = "slow"]
fn a_create_stopped_later_is_finished_by_the_same_command() -> io::Result<()> {
    finished_by_the_same_command(&ours(), STEPS / 2 + 1..=STEPS)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_create_of_redis_that_was_stopped_is_finished_by_the_same_command() -> io::Result<()> {
    finished_by_the_same_command(&theirs(), [2, 6, STEPS - 2].into_iter())?;
    finished_by_the_same_command(&mixed(), [3, STEPS - 1].into_iter())
}

#[test]
#[ignore = "slow"]
fn a_create_with_replicas_is_finished() -> io::Result<()> {
    let cluster = Cluster::start(6, &slotproof(), &[], false)?;
    let nodes = addresses(&cluster);
    // It stops after the second of five MEETs. Later, one node still has to become a replica.
    assert!(stop_create(&nodes, 1, 1 + 3 + 6 + 2)?);
    let words: Vec<&str> =
        ["create", "--replicas", "1", "--yes"].into_iter().chain(nodes.iter().map(String::as_str)).collect();
    done(&words)?;
    let replica = &cluster.nodes[4];
    replica.ask("CLUSTER RESET SOFT")?;
    let out = done(&words)?;
    says(&out, &["has configured 5 of these nodes already"]);
    let master = cluster.nodes[1].id()?;
    assert!(replica.view()?.iter().any(|n| n.flags.contains("myself") && n.master == master));
    checked(&cluster, 0)
}

#[test]
#[ignore = "slow"]
fn what_another_run_left_is_not_taken_for_this_one_s() -> io::Result<()> {
    let mut cluster = started(&ours())?;
    let nodes = addresses(&cluster);
    assert!(stop_create(&nodes, 0, 1 + 3)?);
    // Only the same command can finish this. If `fix` gave all slots to one of these nodes, the
    // clusters could not be joined.
    let explained = "it looks like an interrupted create";
    refused(&["check", &nodes[1]], explained);
    refused(&["check", &nodes[1]], "1 of 3 masters have their slots");
    let out = refused(&["fix", &nodes[1], "--yes"], explained);
    assert!(out.text().contains("CLUSTER ADDSLOTSRANGE"), "{}", out.text());
    // Now two of the nodes have met, and `fix` still refuses.
    cluster.nodes[1].ask(&format!("CLUSTER MEET 127.0.0.1 {}", cluster.nodes[0].port))?;
    cluster.wait("two know each other", |c| {
        Ok(c.nodes[0].owners()?.len() == 2 && c.nodes[1].owners()?.len() == 2)
    })?;
    refused(&["fix", &nodes[0], "--yes"], "2 of 3 masters have their slots");
    // In another order the nodes would get other slots.
    let other = ["create", &nodes[1], &nodes[0], &nodes[2], "--yes"];
    let out = refused(&other, &format!("[ERR] Node {} is not empty.", nodes[1]));
    assert!(
        out.text().contains("An interrupted run of this command did not leave it like this"),
        "{}",
        out.text()
    );
    // With one more node the slots would be divided differently.
    cluster.add(&slotproof())?;
    let fourth = cluster.nodes[3].address();
    refused(&["create", &nodes[0], &nodes[1], &nodes[2], &fourth, "--yes"], "is not empty.");
    done(&["create", &nodes[0], &nodes[1], &nodes[2], "--yes"])?;
    // A complete cluster is left as it is. `create` refuses nodes that have keys or know other
    // nodes.
    let whole = operate(&["create", &nodes[0], &nodes[1], &nodes[2]], "yes\n")?.success()?;
    says(&whole, &["has configured 3 of these nodes already"]);
    done(&["add-node", &fourth, &nodes[0]])?;
    refused(&["create", &nodes[0], &nodes[1], &nodes[2], "--yes"], "is not empty.");
    done(&["del-node", &nodes[0], &cluster.nodes[3].id()?])?;
    let key = support::key_of(0, 0);
    cluster.nodes[0].ask(&format!("SET {key} v"))?;
    refused(&["create", &nodes[0], &nodes[1], &nodes[2], "--yes"], "is not empty.");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_node_that_was_added_is_not_added_again() -> io::Result<()> {
    let mut cluster = started(&ours())?;
    let nodes = addresses(&cluster);
    done(&["create", &nodes[0], &nodes[1], &nodes[2], "--yes"])?;
    cluster.add(&slotproof())?;
    let fourth = cluster.nodes[3].address();
    // This is the state after `add-node` stopped after MEET.
    cluster.nodes[3].ask(&format!("CLUSTER MEET 127.0.0.1 {}", cluster.nodes[0].port))?;
    cluster.wait("all know it", |c| c.all(|node| Ok(node.view()?.len() == 4)))?;
    says(&done(&["add-node", &fourth, &nodes[1]])?, &["[OK] Nothing was left to do."]);
    checked(&cluster, 0)?;
    // This is the state after `add-node` stopped before REPLICATE.
    let out = done(&["add-node", &fourth, &nodes[1], "--slave"])?;
    says(
        &out,
        &[&format!(">>> {fourth} is part of this cluster already."), ">>> Configure node as replica of"],
    );
    cluster.wait("it is a replica", |c| {
        Ok(c.nodes[0].view()?.iter().any(|n| n.address.starts_with(&fourth) && n.flags.contains("slave")))
    })?;
    let out = done(&["add-node", &fourth, &nodes[1], "--slave"])?;
    says(&out, &["[OK] Nothing was left to do."]);
    let replica = cluster.nodes[3].view()?.into_iter().find(|n| n.flags.contains("myself"));
    let master = replica.map(|n| n.master).unwrap_or_default();
    let ids = cluster.nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    let other = ids[..3].iter().find(|id| **id != master).expect("there are three");
    let words = ["add-node", &fourth, &nodes[1], "--slave", "--master-id", other];
    refused(&words, "is part of this cluster already, as a replica of");
    Ok(())
}
