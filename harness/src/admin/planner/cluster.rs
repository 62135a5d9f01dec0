//! A snapshot together with the settings of its nodes. It decides which nodes may stand for one another
//! in a small world: only those with equal rules and equal settings.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

use slotproof_model::NodeId;

use super::settings::Settings;
use super::snapshot::{Facts, Node, Snapshot};
use crate::admin::Result;
use crate::admin::manager::Survey;

/// The greatest number of lineups of one plan. Each can have as many worlds as a uniform cluster.
pub(super) const MAX_LINEUPS: usize = 8;

/// What the protocol of a node depends on, beside its state.
pub(super) type Kind<'a> = (&'static str, &'a [(&'static str, bool)], Settings);

/// All that the worlds of a plan are built from.
#[derive(Clone, Debug, Default)]
pub(super) struct Cluster {
    pub(super) snapshot: Snapshot,
    /// The settings of the nodes that have answered.
    pub(super) settings: BTreeMap<NodeId, Settings>,
    /// The nodes that a world takes first where it has a choice.
    pub(super) preferred: BTreeSet<NodeId>,
}

impl Cluster {
    /// Asks all members of a survey. Also returns the fields that they have reported.
    pub(super) fn read(survey: &mut Survey) -> Result<(Self, Facts)> {
        let (snapshot, facts) = Snapshot::read_with_facts(survey)?;
        Ok((Self { snapshot, settings: facts.settings.clone(), preferred: BTreeSet::new() }, facts))
    }

    pub(super) fn settings_of(&self, node: &Node) -> Settings {
        let reported = self.settings.get(&node.id).copied().unwrap_or_default();
        reported.under(&node.server.all_rules())
    }

    pub(super) fn kind<'a>(&self, node: &'a Node) -> Kind<'a> {
        (node.server.rules, &node.server.switches, self.settings_of(node))
    }

    /// Returns a copy of the cluster for each kind of master with each kind of replica that such a master
    /// has. In each copy these nodes come first, so the worlds of all copies have each kind in each role.
    /// The second value counts the copies beyond [`MAX_LINEUPS`], which are left out.
    pub(super) fn lineups(&self) -> (Vec<Self>, usize) {
        let mut shards: BTreeMap<(Kind<'_>, Option<Kind<'_>>), BTreeSet<NodeId>> = BTreeMap::new();
        for replica in self.nodes.iter().filter(|n| !n.is_down) {
            if let Some(master) = replica.master.and_then(|id| self.node(&id)) {
                let kinds = (self.kind(master), Some(self.kind(replica)));
                shards.entry(kinds).or_default().extend([master.id, replica.id]);
            }
        }
        let followed: BTreeSet<NodeId> = shards.values().flatten().copied().collect();
        let is_uniform = self.nodes.iter().filter(|n| !n.is_down).map(|n| self.kind(n));
        if is_uniform.collect::<BTreeSet<_>>().len() <= 1 {
            return (vec![self.clone()], 0);
        }
        for master in self.voters().filter(|n| !followed.contains(&n.id)) {
            shards.entry((self.kind(master), None)).or_default().insert(master.id);
        }
        if shards.is_empty() {
            return (vec![self.clone()], 0);
        }
        let left_out = shards.len().saturating_sub(MAX_LINEUPS);
        let lineup = |preferred: BTreeSet<NodeId>| {
            let mut nodes = self.nodes.clone();
            nodes.sort_by_key(|n| (n.is_down, !preferred.contains(&n.id)));
            Self { snapshot: Snapshot { nodes }, settings: self.settings.clone(), preferred }
        };
        (shards.into_values().take(MAX_LINEUPS).map(lineup).collect(), left_out)
    }
}

impl Deref for Cluster {
    type Target = Snapshot;

    fn deref(&self) -> &Snapshot {
        &self.snapshot
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Snapshot {
        &mut self.snapshot
    }
}
