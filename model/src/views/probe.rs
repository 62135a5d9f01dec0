//! What the checker reads of the views.

use crate::effect::job::JobEffect;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::Slot;
use crate::vocabulary::view::View;
use crate::vocabulary::view_call::Call;

/// What a voter has saved of one shard.
#[derive(Clone, Copy)]
pub(crate) struct Vote<'a> {
    pub(crate) view: &'a View,
    pub(crate) promised: u64,
    pub(crate) accepted: Option<&'a (u64, View)>,
}

impl NodeState {
    /// Gives this node a seeded fault.
    #[doc(hidden)]
    pub fn seed_mistake(&mut self, mistake: super::Mistake) {
        self.views_mut().mistake = Some(mistake);
    }

    pub(crate) fn vote_about(&self, shard: u64) -> Option<Vote<'_>> {
        let record = self.views.as_ref()?.records.get(&shard)?;
        Some(Vote { view: &record.view, promised: record.promised, accepted: record.accepted.as_ref() })
    }

    pub(crate) fn votes(&self) -> impl Iterator<Item = Vote<'_>> {
        self.views.iter().flat_map(|views| views.records.keys()).filter_map(|shard| self.vote_about(*shard))
    }

    /// Returns the status with which I would answer the PONG of each peer.
    pub(crate) fn statuses_for_peers(&self) -> Vec<JobEffect> {
        let mut node = self.clone();
        self.others().into_iter().for_each(|peer| node.view_hears_pong(peer));
        node.scratch.jobs.effects
    }

    /// Returns the replicas for which my ballot waits.
    pub(crate) fn awaited_copies(&self) -> &[NodeId] {
        self.views.as_ref().and_then(|views| views.standing.as_ref()).map_or(&[], |it| &it.plan.adds)
    }

    /// Whether the files of my last start do not say how far they go.
    pub(crate) fn has_unknown_remains(&self) -> bool {
        self.auto.as_ref().and_then(|auto| auto.remains).is_some_and(|it| it.reach.is_none())
    }

    pub(crate) fn has_boot_id(&self) -> bool {
        self.views.as_ref().is_some_and(|views| views.boot.is_some())
    }

    pub(crate) fn is_volatile(&self) -> bool {
        self.views.as_ref().is_some_and(|views| views.boot == Some(0))
    }

    pub(crate) fn copy_has(&self, slot: Slot) -> bool {
        self.views.as_ref().and_then(|views| views.slots.as_ref()).is_some_and(|slots| slots.contains(slot))
    }

    /// Whether a call may change this node, now or later. An answer to an old call only repeats a chosen view.
    pub(crate) fn may_heed(&self, call: &Call) -> bool {
        let record = |shard: u64| self.views.as_ref().and_then(|views| views.records.get(&shard));
        match call {
            Call::Chosen(view) => record(view.stamp.shard).is_none_or(|it| it.view.stamp < view.stamp),
            Call::Prepare { view, .. } | Call::Accept { view, .. } => {
                record(view.stamp.shard).is_none_or(|it| it.view.stamp <= view.stamp)
            }
            Call::Promise { of, .. } | Call::Accepted { of, .. } | Call::Refused { of, .. } => {
                record(of.shard).is_some_and(|it| it.view.stamp == *of && it.lead.is_some())
            }
            _ => true,
        }
    }
}
