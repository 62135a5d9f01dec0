//! The actions of an operator in a round, including mistakes.

use std::io;
use std::thread;
use std::time::Duration;

use super::fault::Striker;
use super::repair::{fix, masters_and_replicas, spread};
use super::{finished, with_role};
use crate::lab::cluster::{Node, wait_for};

/// The greatest number of slots whose owners a node is told to forget.
const MAX_DROPPED: u64 = 50;

impl Striker<'_> {
    /// Gives a master the replica of a second one. Then kills the replica of a third master, and
    /// waits until one of the two replicas moves to a master without any.
    pub(super) fn lose_replica(&mut self) -> io::Result<()> {
        let shards = masters_and_replicas(self.cluster)?;
        let [(_, given), (taker, _), (_, victim)] = shards.as_slice() else { return Ok(()) };
        let ([given], [victim]) = (given.as_slice(), victim.as_slice()) else { return Ok(()) };
        let (given, taker, victim) = (*given, *taker, *victim);
        let master = self.cluster.nodes[taker].id()?;
        insist(&self.cluster.nodes[given], &format!("CLUSTER REPLICATE {master}"))?;
        self.cluster.wait("all nodes know that a master has two replicas", |c| {
            // On a busy machine this master may be replaced meanwhile. Then the new one has both.
            let has_two = |node: &Node| {
                let view = node.view()?;
                let replicas = |id: &String| view.iter().filter(|seen| seen.master == *id).count();
                Ok(view.iter().any(|seen| replicas(&seen.id) >= 2))
            };
            c.all(has_two)
        })?;
        self.cluster.nodes[victim].kill();
        // On a busy machine roles may change meanwhile, so this wait has a time limit. An error is
        // returned after the restart.
        let moved =
            || Ok(masters_and_replicas(self.cluster)?.iter().filter(|(_, of)| !of.is_empty()).count() == 2);
        let has_moved = wait_for("a replica goes to the master that has none", moved);
        self.cluster.nodes[victim].restart()?;
        has_moved?;
        spread(self.cluster)
    }

    /// Raises the config epochs of masters, in any order and often at the same time.
    pub(super) fn raise_epochs(&mut self) -> io::Result<()> {
        for _ in 0..=self.random.below(5) {
            let master = self.one_of(with_role(self.cluster, true)?);
            insist(&self.cluster.nodes[master], "CLUSTER BUMPEPOCH")?;
            thread::park_timeout(Duration::from_millis(self.random.below(50)));
        }
        Ok(())
    }

    /// Removes the owners of some slots at a random node, and repairs the cluster. If this node
    /// owned the slots, no node serves them until then.
    pub(super) fn drop_slots(&mut self) -> io::Result<()> {
        let node = self.random.below(self.cluster.nodes.len() as u64) as usize;
        let first = self.random.below(u64::from(slotproof_model::SLOTS) - MAX_DROPPED);
        let last = first + self.random.below(MAX_DROPPED);
        insist(&self.cluster.nodes[node], &format!("CLUSTER DELSLOTSRANGE {first} {last}"))?;
        self.wait(self.node_timeout_ms);
        let entry = self.cluster.nodes[0].address();
        wait_for("the slots have owners again", || Ok(fix(self.tool, &entry).is_ok()))
    }

    /// Removes a replica from the cluster, and adds it again as a new node.
    pub(super) fn replace_replica(&mut self) -> io::Result<()> {
        let replica = self.one_of(with_role(self.cluster, false)?);
        let entry = self.cluster.nodes[(replica + 1) % self.cluster.nodes.len()].address();
        let node = &self.cluster.nodes[replica];
        let leaves = ["cluster".into(), "del-node".into(), entry.clone(), node.id()?];
        wait_for("a replica leaves", || Ok(finished(self.tool, &leaves).is_ok()))?;
        // The other nodes refuse its old name for a minute, so it gets a new one.
        insist(node, "CLUSTER RESET HARD")?;
        let joins = ["cluster".into(), "add-node".into(), node.address(), entry, "--slave".into()];
        wait_for("it joins again", || Ok(finished(self.tool, &joins).is_ok()))
    }
}

/// Repeats a command until it is accepted. A node refuses some while a hand-over is being decided.
fn insist(node: &Node, line: &str) -> io::Result<()> {
    wait_for(line, || node.ask(line).map(|_| true))
}
