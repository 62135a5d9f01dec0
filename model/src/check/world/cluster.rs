//! Shows a state of a world as the cluster that properties and conditions read.

use super::World;
use super::state::{Label, Life, Rest};
use super::store::contents::Facts;
use crate::check::properties::{Cluster, Copy, KeyView, NodeView};
use crate::types::slot::Slot;

impl World {
    /// Passes a state to `f` as a cluster.
    pub(crate) fn with_cluster<T>(&self, s: &Rest, f: impl FnOnce(&Cluster<'_>) -> T) -> T {
        let facts: Vec<&Facts> = self.cells(s).map(|c| self.contents.facts(c)).collect();
        let nodes: Vec<NodeView<'_>> = facts
            .iter()
            .enumerate()
            .map(|(i, facts)| NodeView {
                name: &self.scenario.nodes[i].name,
                cluster: &self.scenario.nodes[i].cluster,
                shard: self.scenario.shard_of(i),
                state: &facts.state,
                routes: &facts.routes,
                live: s.nodes[i].life == Life::Up,
            })
            .collect();
        let keys = self.scenario.keys.iter().enumerate().map(|(k, spec)| KeyView {
            name: spec.name.clone(),
            slot: Slot::new(spec.slot),
            written: s.keys[k].written,
            copies: s.keys[k].memory[..self.shape.nodes].iter().map(|l| copy(*l)).collect(),
        });
        let dead = (0..self.shape.nodes).filter(|&i| s.nodes[i].life.stays_down());
        let dead = dead.map(|i| facts[i].state.me()).collect();
        let forgotten = self.forgotten.clone();
        f(&Cluster { nodes, keys: keys.collect(), dead, forgotten })
    }

    fn cells<'a>(&'a self, s: &'a Rest) -> impl Iterator<Item = u32> + 'a {
        s.nodes[..self.shape.nodes].iter().map(|c| c.state)
    }
}

pub(crate) fn copy(label: Label) -> Option<Copy> {
    match label {
        Label::None => None,
        Label::Latest => Some(Copy::Latest),
        Label::Old => Some(Copy::Old),
        Label::Foreign => Some(Copy::Foreign),
    }
}
