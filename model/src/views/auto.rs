//! With `cluster-linearizable auto`, a shard takes its last view when it has to work with nodes that have no views.
//!
//! It does so only on the word of such a node, or if that runs another server. Silence ends no guarantee.

use super::voters::LEAST_VOTERS;
use crate::input::view::Input;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::view_call::Call;

/// The value of `cluster-linearizable`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    /// The ordinary rules apply.
    No,
    /// A shard stops only while waiting can save a write.
    Auto,
    /// A shard never gives the guarantee up, and accepts no loss by itself.
    Yes,
}

impl Setting {
    /// Returns the input that gives a node this value.
    pub fn input(self) -> Input {
        if self == Self::Auto { Input::Auto } else { Input::Wanted(self == Self::Yes) }
    }
}

impl NodeState {
    /// Returns the value of `cluster-linearizable` that this node has.
    pub fn view_setting(&self) -> Setting {
        match (self.wants_views(), &self.auto) {
            (false, _) => Setting::No,
            (true, Some(_)) => Setting::Auto,
            (true, None) => Setting::Yes,
        }
    }

    pub(super) fn take_setting(&mut self, setting: Setting) {
        self.views_mut().is_wanted = setting != Setting::No;
        self.auto = (setting == Setting::Auto).then(|| self.auto.take().unwrap_or_default());
        self.save_fsync();
        self.others().into_iter().for_each(|id| self.send_status(id, None));
    }

    /// Returns an input if a move with this master has to wait for a last view.
    pub(crate) fn view_input_before_move(&self, peer: NodeId) -> Option<Input> {
        let may_end = self.auto.is_some() || self.shard_view().is_none();
        (may_end && self.is_unlike_master(peer)).then_some(Input::Moves(Some(peer)))
    }

    /// Notes the other master of a waiting move. A master without views tells it to the one that has them.
    pub(super) fn note_mover(&mut self, peer: Option<NodeId>) {
        match (peer, self.shard_view().is_some()) {
            (Some(peer), false) => self.call_about_view(peer, Call::Moves),
            _ => self.auto.iter_mut().for_each(|auto| auto.mover = peer),
        }
    }

    /// Returns the nodes that follow me.
    fn followers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.iter().filter(|peer| peer.master == Some(self.me)).map(|peer| peer.id)
    }

    /// Whether my shard has to do without views. The `foreign` nodes run another server.
    pub(super) fn gives_views_up(&self, foreign: &[NodeId]) -> bool {
        let (Some(auto), Some(views)) = (&self.auto, &self.views) else { return false };
        let lacks_setting = |id: &NodeId| self.lacks_setting(id, foreign) && self.reaches(id);
        if !self.others().iter().any(lacks_setting) {
            return false;
        }
        let may_vote = |id: &&NodeId| !self.lacks_setting(id, foreign);
        let lacks_voters = 1 + self.others().iter().filter(may_vote).count() < LEAST_VOTERS;
        // Only the ordinary rules could elect such a replica.
        let has_plain_replica = self.followers().any(|id| lacks_setting(&id) || lacks_voters);
        let is_plain =
            |id: NodeId| foreign.contains(&id) || self.has_told_shard(&id) && self.view_of(id).is_none();
        has_plain_replica && !mistake!(views, IgnoresPlainReplica) || auto.mover.is_some_and(is_plain)
    }

    /// Whether a node is known to lack the setting.
    pub(super) fn lacks_setting(&self, node: &NodeId, foreign: &[NodeId]) -> bool {
        foreign.contains(node) || self.status_of(node).is_some_and(|status| !status.is_wanted)
    }

    /// Whether a master without slots must not take the first view that it would give up again. One with slots needs
    /// the consent of each node anyway.
    pub(super) fn would_give_views_up(&self) -> bool {
        let may_lack = || self.others().iter().any(|id| !self.has_setting(id) && self.reaches(id));
        self.auto
            .as_ref()
            .is_some_and(|auto| auto.mover.is_some() || self.followers().next().is_some() && may_lack())
    }
}
