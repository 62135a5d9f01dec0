//! The `nodes.conf` of a node in a world.

use std::collections::BTreeMap;

use super::reads::Reading;
use crate::check::world::{World, WorldState};
use crate::config::Config;
use crate::migration::Handover;
use crate::state::{NodeState, Saved, SavedNode};
use crate::text::nodes_conf;
use crate::types::id::NodeId;
use crate::types::shard_id::ShardId;

/// What every server saves, and the shard ids that Redis 7.2 and Valkey save too.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct NodesConf {
    saved: Saved,
    shards: BTreeMap<NodeId, ShardId>,
    /// No file has this number. It keeps ids that are drawn after a restart apart from older ones.
    shard_draws: u32,
    /// The records of hand-overs, and a number like `shard_draws` for the names of their jobs.
    handovers: (Vec<Handover>, u8),
    replaced_by: Option<NodeId>,
    /// The line of the views, as a real file has it.
    views: Option<String>,
    /// Whether the shard of the node has a view, and whether its start has a copy to judge.
    pub(crate) has_view: bool,
    pub(crate) has_copy: bool,
}

impl NodesConf {
    pub(crate) fn of(state: &NodeState) -> Self {
        let handovers = (state.handovers().iter().map(Handover::saved).collect(), state.jobs.named);
        Self {
            saved: state.saved(),
            shards: state.shards.clone(),
            shard_draws: state.shard_draws,
            handovers,
            replaced_by: state.replaced_by,
            views: state.saved_views().and_then(|line| nodes_conf::views(line.as_bytes())),
            has_view: state.shard_view().is_some(),
            has_copy: state.shard_view().is_some() || state.has_named_copy(),
        }
    }

    pub(crate) fn peers_mut(&mut self) -> impl Iterator<Item = &mut SavedNode> {
        let me = self.saved.me;
        self.saved.nodes.iter_mut().filter(move |it| it.id != me)
    }

    /// Returns the state of a node that has read this file.
    pub(crate) fn load(&self, config: &Config) -> NodeState {
        let mut state = NodeState::from_saved(&self.saved, config);
        (state.jobs.handovers, state.jobs.named) = self.handovers.clone();
        state.replaced_by = self.replaced_by;
        if let Some(text) = &self.views {
            state.load_views(text).expect("a node reads the views that it has saved");
        }
        if config.rules.shard_ids {
            (state.shards, state.shard_draws) = (self.shards.clone(), self.shard_draws);
            state.give_replicas_their_masters_shard();
        }
        state
    }
}

impl core::ops::Deref for NodesConf {
    type Target = Saved;

    fn deref(&self) -> &Saved {
        &self.saved
    }
}

impl World {
    /// Returns the shard id that a node will read for a peer from its `nodes.conf`.
    pub fn saved_shard_of(&self, s: &WorldState, node: usize, peer: &NodeId) -> ShardId {
        self.contents.watch.note(s.nodes[node].state, Reading::All);
        match self.shape.disks {
            true => {
                self.contents.saved.get(s.nodes[node].saved).load(&self.contents.configs[node]).shard_of(peer)
            }
            false => self.contents.facts(s.nodes[node].state).state.shard_of(peer),
        }
    }
}
