//! Builds the worlds that judge reads. Each has a source, its target, at most one of their
//! replicas, and no fault.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;

use super::pair::{Pair, pairs};
use crate::admin::manager::Move;
use crate::admin::planner::draft::Draft;
use crate::admin::planner::part::Way;
use crate::admin::planner::reads::{AT_MASTERS, AT_REPLICAS, ReadCheck, Reads};
use crate::admin::planner::snapshot::Snapshot;
use crate::admin::planner::trial::Trial;

/// Judges the reads during these moves within this time. Returns `None` if no slot moves.
pub(in crate::admin::planner) fn check_reads(
    cluster: &Snapshot,
    moves: &[Move],
    way: &Way,
    time: Duration,
) -> Option<Reads> {
    let until = Instant::now() + time;
    let pairs = pairs(moves);
    let search = |property, casts: Vec<(&Pair, Option<NodeId>)>| {
        let mut kinds = HashSet::new();
        let mut trials = casts
            .into_iter()
            .filter(|(pair, replica)| kinds.insert(pair.kind(cluster, *replica)))
            .map(|(pair, replica)| pair.world_of_reads(cluster, way, property, replica));
        ReadCheck::search(property, &mut trials, until)
    };
    let with_replicas = pairs.iter().flat_map(|pair| {
        let replicas = [cluster.replicas_of(&pair.from), cluster.replicas_of(&pair.to)].concat();
        replicas.into_iter().map(move |replica| (pair, Some(replica.id)))
    });
    Some(Reads {
        at_masters: search(AT_MASTERS, pairs.iter().map(|pair| (pair, None)).collect())?,
        at_replicas: search(AT_REPLICAS, with_replicas.collect()),
    })
}

/// What sets a node of such a world apart. One world stands for all with equal kinds of nodes,
/// because a rebalance can have hundreds of pairs.
#[derive(PartialEq, Eq, Hash)]
struct Kind {
    rules: String,
    follows_source: bool,
    has_other_slots: bool,
    /// Whether its config epoch is above that of the source, and above that of the target.
    outranks: [bool; 2],
    knows_greater_epoch: bool,
}

impl Pair {
    fn kind(&self, cluster: &Snapshot, replica: Option<NodeId>) -> Vec<Kind> {
        let masters = [self.from, self.to];
        let epochs = masters.map(|id| cluster.node(&id).map_or(0, |node| node.epoch));
        let leaving = |id| if id == self.from { self.slots.len() + self.given_before.len() } else { 0 };
        let nodes = masters.iter().chain(&replica).filter_map(|id| cluster.node(id));
        nodes
            .map(|node| Kind {
                rules: node.server.rules_name(),
                follows_source: node.master == Some(self.from),
                has_other_slots: node.slots.len() > leaving(node.id),
                outranks: epochs.map(|epoch| node.epoch > epoch),
                knows_greater_epoch: node.current_epoch > node.epoch,
            })
            .collect()
    }

    fn world_of_reads(
        &self,
        cluster: &Snapshot,
        way: &Way,
        property: &'static str,
        replica: Option<NodeId>,
    ) -> Trial {
        let cast = self.cast(cluster, &Vec::from_iter([self.from, self.to].into_iter().chain(replica)));
        let mut draft = Draft {
            // Whether a replica has a key does not depend on the key's value.
            clients: usize::from(replica.is_none()),
            properties: vec![property],
            goal: Some(self.commands(&cast).has_moved()),
            ..self.draft(&cast, way)
        };
        // The nodes know each other, and none is suspected.
        draft.options.gossip = false;
        let mut trial = Trial::new("", &draft);
        trial.scenario.never.clear();
        trial
    }
}
