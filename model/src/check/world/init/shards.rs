//! The shard ids with which a world starts. A scenario does not name them: they follow from who
//! replicates whom.
//!
//! A master and its replicas are one shard. If some node still takes a master for a replica, that
//! master was promoted, and is in the shard of its former master. Two masters that own different
//! slots are never one shard. A shard has the id of its oldest master, and all nodes have heard it.

use crate::check::scenario::{NodeSpec, Scenario, node_id};
use crate::state::NodeState;
use crate::types::shard_id::ShardId;

/// Gives a node the shard ids of all nodes that it knows.
pub(super) fn record_shards(scenario: &Scenario, state: &mut NodeState) {
    let founders = founders(scenario);
    for (node, &founder) in founders.iter().enumerate() {
        let Some(peer) = state.peer(&node_id(node)) else { continue };
        // A master that has moved to another shard is in its old one for a node that has not heard that.
        let master = top_master(scenario, node);
        let has_moved = master != node
            && peer.slot_count > 0
            && state.peer(&node_id(master)).is_some_and(|master| master.slot_count > 0);
        let founder = if has_moved { node } else { founder };
        // For a server that sends no id, each node draws one.
        let rules = scenario.rules_of(scenario.nodes[if has_moved { node } else { master }].rules.as_deref());
        let drawn_by = if rules.is_ok_and(|rules| rules.shard_ids) { node_id(founder) } else { state.me() };
        state.set_shard(&node_id(node), ShardId::first(node_id(founder), drawn_by));
    }
    state.give_replicas_their_masters_shard();
}

/// Returns the founder of each node's shard, by their positions.
fn founders(scenario: &Scenario) -> Vec<usize> {
    let nodes = &scenario.nodes;
    let mut founders: Vec<usize> = (0..nodes.len()).map(|node| top_master(scenario, node)).collect();
    let disks: Vec<NodeSpec> = nodes.iter().filter_map(NodeSpec::on_disk).collect();
    for observer in nodes.iter().chain(&disks) {
        for (node, spec) in nodes.iter().enumerate().filter(|(_, spec)| spec.replica_of.is_none()) {
            let seen = observer.master_seen_of(if observer.name == spec.name { observer } else { spec });
            let Some(former) = seen.and_then(|name| scenario.position(name).ok()) else { continue };
            let other = &nodes[top_master(scenario, former)].slots;
            if other.is_empty() || spec.slots.is_empty() || spec.slots.iter().any(|slot| other.contains(slot))
            {
                let (from, to) = (founders[node], founders[former]);
                founders.iter_mut().filter(|founder| **founder == from).for_each(|founder| *founder = to);
            }
        }
    }
    founders
}

/// Returns the master at the top of a node's chain of replicas, or the first node of a circle.
fn top_master(scenario: &Scenario, node: usize) -> usize {
    let master_of = |node: &usize| scenario.position(scenario.nodes[*node].replica_of.as_ref()?).ok();
    let chain: Vec<usize> =
        core::iter::successors(Some(node), master_of).take(2 * scenario.nodes.len()).collect();
    let circle = chain.iter().skip(scenario.nodes.len()).min();
    circle.or(chain.last()).copied().unwrap_or(node)
}
