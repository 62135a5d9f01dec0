//! Restarted members compare how far their files go.
//!
//! A copy that has confirmed writes without an fsync keeps its name through a crash if the boot id is the same.
//! But a volume can lose such writes while the machine runs on. So that copy is *unproven*, and leads no ballot
//! before it has heard that no other member has more (`compare.spec`).

use crate::state::NodeState;
use crate::state::views::{Comparison, Restart};
use crate::types::files::Progress;
use crate::types::id::NodeId;
use crate::vocabulary::view::{Stamp, View};
use crate::vocabulary::view_call::{Call, Report};

impl NodeState {
    pub(super) fn comparison_mut(&mut self) -> &mut Comparison {
        self.comparison.get_or_insert_default()
    }

    pub(super) fn restart(&self) -> Option<Restart> {
        self.comparison.as_ref()?.restart
    }

    pub(super) fn report_of(&self, node: &NodeId) -> Option<&Report> {
        self.comparison.as_ref()?.reports.get(node)
    }

    /// Whether only the boot id says that my files have all that my copy has confirmed.
    pub(crate) fn is_unproven(&self) -> bool {
        self.restart().is_some_and(|it| !it.is_proven)
    }

    /// Notes how far the loaded files go. A cut end is harmless only if each confirmed write has had its fsync.
    pub(super) fn note_files(&mut self, reach: Option<Progress>, is_cut: bool) {
        let views = self.views_mut();
        let is_proven = views.boot.is_none();
        if is_cut && !is_proven && !mistake!(views, NameSurvivesCut) {
            views.boot = Some(0);
            self.save_fsync();
        }
        self.auto.iter_mut().for_each(|auto| auto.loaded = reach);
        if self.is_member() && !self.is_sole_member() {
            let earlier = self.restart().unwrap_or(Restart { reach, is_proven });
            self.comparison_mut().restart =
                Some(Restart { reach: reach.min(earlier.reach), is_proven: is_proven && earlier.is_proven });
            self.save_fsync();
        }
    }

    /// Returns the other members that may have more than I have loaded. A running replica may get more after
    /// its report, and its master may answer that.
    pub(super) fn members_ahead(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.restart().zip(self.shard_view()).into_iter().flat_map(move |(mine, view)| {
            self.other_copies(view).filter(move |id| {
                let is_final = |it: &&Report| it.has_restarted || [*id, self.me].contains(&view.master.node);
                self.report_of(id)
                    .filter(is_final)
                    .is_none_or(|it| it.of != view.stamp || it.reach > mine.reach)
            })
        })
    }

    fn other_copies<'a>(&'a self, view: &'a View) -> impl Iterator<Item = NodeId> + 'a {
        let has_copy = |id: &NodeId| self.peer(id).is_some() && !self.has_lost_copy(id, view.stamp);
        view.members().map(|member| member.node).filter(move |id| *id != self.me && has_copy(id))
    }

    /// Whether I may lack an acknowledged write that another member has. My ballot would drop that member.
    pub(super) fn awaits_comparison(&self) -> bool {
        self.is_unproven()
            && self.members_ahead().next().is_some()
            && !self.views.as_ref().is_some_and(|views| mistake!(views, TrustsBootId))
    }

    /// Whether a member has restarted too, with files that end before mine.
    pub(super) fn has_shorter_files(&self, node: &NodeId, view: Stamp) -> bool {
        let both = self.restart().zip(self.report_of(node));
        both.is_some_and(|(mine, it)| it.of == view && it.has_restarted && it.reach < mine.reach)
    }

    /// Asks the other members again and again, because each may start once more with less.
    pub(super) fn ask_for_reports(&mut self) {
        let mut asked = self.nodes_to_ask_for_weights();
        asked.extend(self.restart().and(self.shard_view()).into_iter().flat_map(|it| self.other_copies(it)));
        asked.extend(self.bidders().into_iter().flatten());
        asked.into_iter().for_each(|id| self.call_about_view(id, Call::AskReach));
    }

    pub(super) fn note_report(&mut self, node: NodeId, report: Report) {
        self.comparison_mut().reports.insert(node, report);
    }

    pub(super) fn note_asker(&mut self, node: NodeId) {
        self.comparison_mut().askers.insert(node);
    }

    pub(crate) fn owes_report(&self) -> bool {
        self.comparison.as_ref().is_some_and(|it| !it.askers.is_empty())
    }

    /// Returns my report. The data in my memory goes up to `reach`.
    pub(crate) fn report(&self, reach: Option<Progress>) -> Report {
        Report {
            of: self.shard_view().map(View::stamp).unwrap_or_default(),
            reach: self.restart().map_or(reach, |it| it.reach).filter(|_| self.is_member()),
            has_restarted: self.restart().is_some(),
            offer: self.offer(reach),
        }
    }

    pub(super) fn answer_askers(&mut self, reach: Option<Progress>) {
        let call = Call::Reach(self.report(reach));
        for id in core::mem::take(&mut self.comparison_mut().askers) {
            self.call_about_view(id, call.clone());
        }
    }

    pub(super) fn end_comparison(&mut self) {
        if self.comparison.as_mut().and_then(|it| it.restart.take()).is_some() {
            self.save_fsync();
        }
    }

    /// Drops what is not needed any more, so that equal states are equal bit by bit.
    pub(super) fn tidy_comparison(&mut self) {
        if self.restart().is_some() && (!self.is_member() || self.is_sole_member()) {
            self.end_comparison();
        }
        let Some(mut it) = self.comparison.take() else { return };
        it.reports.retain(|id, _| self.peer(id).is_some());
        self.comparison = Some(it).filter(|it| **it != Comparison::default());
    }
}
