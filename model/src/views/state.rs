//! Reads and changes what a node remembers of views.

use std::collections::BTreeSet;

use crate::effect::job::JobEffect;
use crate::effect::view::Effect;
use crate::paxos::Ballots;
use crate::state::NodeState;
use crate::state::digest::Hash;
use crate::state::value::Digested;
use crate::state::views::{Record, Views};
use crate::types::address::Flags;
use crate::types::id::NodeId;
use crate::vocabulary::view::{Member, View};
use crate::vocabulary::view_call::Call;

/// The greatest number of shards of which a node keeps a view.
pub(super) const MAX_SHARDS: usize = 2048;

impl Record {
    pub(super) fn new(view: View) -> Self {
        Self { view, promised: 0, accepted: None, lead: None, heard: BTreeSet::new() }
    }

    pub(super) fn ballots(&mut self) -> Ballots<'_, View> {
        let Self { promised, accepted, lead, heard, .. } = self;
        Ballots { promised, accepted, lead, heard }
    }
}

impl Views {
    pub(super) fn own(&self) -> Option<&Record> {
        self.records.get(&self.shard?)
    }

    pub(super) fn own_mut(&mut self) -> Option<&mut Record> {
        self.records.get_mut(&self.shard?)
    }

    /// Returns the latest views of the shards that have not returned to the ordinary rules.
    pub(super) fn live(&self) -> impl Iterator<Item = &View> {
        self.records.values().map(|record| &record.view).filter(|view| !view.is_last)
    }

    /// Makes my data a copy that no view names.
    pub(super) fn give_copy_up(&mut self) {
        (self.copy, self.boot, self.slots, self.standing) = (0, None, None, None);
        self.own_mut().into_iter().for_each(|record| record.lead = None);
    }
}

impl NodeState {
    pub(super) fn views_mut(&mut self) -> &mut Views {
        self.views.get_or_insert_default()
    }

    pub(super) fn own_record(&self) -> Option<&Record> {
        self.views.as_ref()?.own()
    }

    /// Returns the latest view that this node knows of its shard, if that is linearizable.
    pub fn shard_view(&self) -> Option<&View> {
        self.own_record().map(|record| &record.view)
    }

    /// Whether this node has the setting `cluster-linearizable`.
    pub fn wants_views(&self) -> bool {
        self.views.as_ref().is_some_and(|views| views.is_wanted)
    }

    /// Whether this node has heard of views at all.
    pub fn knows_views(&self) -> bool {
        self.views.is_some()
    }

    pub(crate) fn own_copy(&self) -> Member {
        Member { node: self.me, copy: self.views.as_ref().map_or(0, |views| views.copy) }
    }

    /// Whether the copy of this node is a member of the latest view that it knows.
    pub(crate) fn is_member(&self) -> bool {
        self.shard_view().is_some_and(|view| view.members().any(|member| member == self.own_copy()))
    }

    /// Whether my copy is the master of my view.
    pub(super) fn leads_view(&self) -> bool {
        self.shard_view().is_some_and(|view| view.master == self.own_copy())
    }

    pub(super) fn is_sole_member(&self) -> bool {
        self.leads_view() && self.shard_view().is_some_and(|view| view.replicas.is_empty())
    }

    /// Returns the view of the linearizable shard that has a copy of this node.
    pub(super) fn view_of(&self, node: NodeId) -> Option<&View> {
        self.views.as_ref()?.live().find(|view| view.names(node))
    }

    /// Whether I know a node, and do not take it for dead.
    pub(super) fn reaches(&self, node: &NodeId) -> bool {
        self.peer(node).is_some_and(|peer| !peer.is_pfail() && !peer.is_fail())
    }

    /// Whether a node replaces its master only if an operator asks for that.
    pub(super) fn never_stands(&self, node: &NodeId) -> bool {
        self.peer(node).is_some_and(|peer| peer.flags.any(Flags::NOFAILOVER))
    }

    /// Returns the other nodes of my table.
    pub(super) fn others(&self) -> Vec<NodeId> {
        self.peers
            .iter()
            .filter(|peer| peer.id != self.me && !peer.in_handshake())
            .map(|peer| peer.id)
            .collect()
    }

    pub(super) fn emit_for_view(&mut self, effect: Effect) {
        self.emit(JobEffect::View(effect));
    }

    pub(super) fn call_about_view(&mut self, to: NodeId, call: Call) {
        if to != self.me && self.peer(&to).is_some() {
            self.emit_for_view(Effect::Call(to, call));
        }
    }

    pub(super) fn log_about_view(&mut self, line: String) {
        self.emit_for_view(Effect::Log(line.into()));
    }
}

impl Digested for Box<Views> {
    fn add_to(&self, h: &mut Hash) {
        Box::<str>::from(self.to_string()).add_to(h);
        (self.resignation.map(|it| it as u8), self.own().map(|it| it.lead.is_some())).add_to(h);
        (self.standing.is_some(), self.founding.as_ref().map(|it| it.shard)).add_to(h);
        (self.rival_epoch, self.next_master).add_to(h);
    }
}
