//! With `cluster-linearizable auto`, a shard goes on with its best data once no waiting can save a write.
//!
//! That is so when each member is forgotten, or is back and has lost writes that had no fsync. Each node of the
//! shard then asks where its slots are, and *offers* its data. The first member leads a ballot for the best offer.
//! Unlike a TAKEOVER, that cannot overrule a later view.

use super::commands::{TAKEOVERS, view_after_loss};
use crate::effect::view::Effect;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::state::views::{Remains, Salvage, Stop};
use crate::types::files::Progress;
use crate::types::id::NodeId;
use crate::vocabulary::view::{Member, Stamp, View};
use crate::vocabulary::view_call::{Offer, Plan};

/// Whether a view follows an accepted loss, and no TAKEOVER. That would have bits of its node's name.
pub(crate) fn follows_loss(view: Stamp) -> bool {
    view.number >> TAKEOVERS > 0 && (view.number >> (TAKEOVERS - 16)) as u16 == 0
}

impl NodeState {
    /// Returns how often the shard of this node has accepted a loss since an operator has cleared that number.
    pub fn accepted_losses(&self) -> u64 {
        self.auto.as_ref().map_or(0, |auto| auto.losses)
    }

    /// Notes how far my files go, after a start has judged them. The data in memory would claim more, because a
    /// master begins a new history at each start.
    pub(super) fn note_remains(&mut self, lacks_files: bool) {
        let goes_on = self.goes_on_with_files();
        let Some(auto) = &mut self.auto else { return };
        let reach = auto.loaded.take();
        if !goes_on {
            let earlier = auto.remains.unwrap_or(Remains { reach, lacks_files });
            auto.remains = Some(Remains {
                reach: earlier.reach.min(reach),
                lacks_files: earlier.lacks_files || lacks_files,
            });
            self.save_fsync();
        }
    }

    /// Whether my shard waits for other files of mine, which have all that my copy has confirmed.
    pub(super) fn awaits_files(&self) -> bool {
        self.auto.as_ref().and_then(|auto| auto.remains).is_some_and(|it| it.lacks_files)
    }

    /// Notes that an operator has put my files in place on purpose, so that no other data is better.
    pub(super) fn keep_files(&mut self) {
        if let Some(remains) = self.auto.as_mut().and_then(|auto| auto.remains.as_mut()) {
            *remains = Remains { reach: Some(Progress { history: u64::MAX, offset: 0 }), lacks_files: false };
            self.save_fsync();
        }
    }

    /// Whether my data is that of a member which waits for no other one, or is outside a linearizable shard.
    fn goes_on_with_files(&self) -> bool {
        self.shard_view().is_none() || self.is_member() && self.restart().is_none()
    }

    /// Notes that my data goes on from the files of my last start.
    pub(super) fn forget_remains(&mut self) {
        if self.auto.as_mut().and_then(|auto| auto.remains.take()).is_some() {
            self.save_fsync();
        }
    }

    /// Returns my view, if nothing that I know of could bring one of its members back.
    pub(super) fn view_without_members(&self) -> Option<&View> {
        let (views, view) = (self.auto.as_ref().and(self.views.as_ref())?, self.shard_view()?);
        let is_lost = match self.lack_of_members(view)? {
            Stop::NoMember(_) => true,
            _ => mistake!(views, LossBesideDownMember),
        };
        let may_return = self.is_member() || view.names(self.me) && self.awaits_files();
        (is_lost && !may_return && !view.is_last).then_some(view)
    }

    /// Asks the other shards for their slots. Once they have answered, I save those that I would take.
    pub(super) fn tend_loss(&mut self, cx: &StepContext<'_>) {
        let (Some(of), inquiry) = (self.view_without_members().map(View::stamp), self.new_inquiry()) else {
            return;
        };
        let Some(auto) = &mut self.auto else { return };
        let salvage = auto.salvage.get_or_insert(Salvage { of, inquiry, has_keys: None, heir: None });
        let (None, inquiry) = (salvage.has_keys, salvage.inquiry.clone()) else { return };
        match self.slots_after_loss(&inquiry).ok().filter(|_| self.has_heard_all(&inquiry)) {
            None => self.ask_unheard(&inquiry),
            Some(slots) => {
                self.views_mut().slots = Some(slots);
                let has_keys = Some(cx.keys.total_keys() > 0);
                self.salvage_mut().into_iter().for_each(|salvage| salvage.has_keys = has_keys);
                self.save_fsync();
            }
        }
    }

    pub(super) fn salvage_mut(&mut self) -> Option<&mut Salvage> {
        self.auto.as_mut()?.salvage.as_mut()
    }

    /// Returns my offer. The data in my memory goes up to `reach`.
    pub(super) fn offer(&self, reach: Option<Progress>) -> Option<Offer> {
        let auto = self.auto.as_ref().filter(|_| self.has_named_copy())?;
        let reach = auto.remains.map_or(reach, |it| it.reach);
        Some(Offer { copy: self.name_of_copy(), has_keys: auto.salvage.as_ref()?.has_keys?, reach })
    }

    /// Returns the other nodes of my shard that have to make an offer, if I am the member that leads the ballot.
    pub(super) fn bidders(&self) -> Option<Vec<NodeId>> {
        let view = self.view_without_members()?;
        let is_lax = self.views.as_ref().is_some_and(|views| mistake!(views, LossBesideDownMember));
        let is_there = |id: &NodeId| self.peer(id).is_some() && (!is_lax || self.reaches(id));
        view.members().map(|member| member.node).find(is_there).filter(|id| *id == self.me)?;
        let follows = |id: &NodeId| self.peer(id).is_some_and(|peer| peer.master == Some(view.master.node));
        let bids = |id: &NodeId| view.names(*id) && is_there(id) || follows(id) && self.reaches(id);
        Some(self.others().into_iter().filter(bids).collect())
    }

    /// Returns the copy with the best data, once each offer is there.
    pub(super) fn best_offer(&self, reach: Progress, foreign: &[NodeId]) -> Option<Member> {
        let (mut bidders, views, view) = (self.bidders()?, self.views.as_ref()?, self.shard_view()?);
        bidders.retain(|id| view.names(*id) || !self.lacks_setting(id, foreign));
        let of = |id: NodeId| Some((id, self.report_of(&id).filter(|it| it.of == view.stamp)?.offer?));
        let mine = self.offer(Some(reach)).map(|offer| (self.me, offer));
        let offers = bidders.into_iter().map(of).chain([mine]).collect::<Option<Vec<_>>>()?;
        // A file that has lost its last mark does not say how far it goes. That of a member lacks only its end.
        let of_outsiders =
            offers.iter().filter(|(id, _)| !view.names(*id)).filter_map(|(_, it)| it.reach).max();
        let rank = |(id, offer): &(NodeId, Offer)| {
            let reach = offer.reach.or(of_outsiders.filter(|_| view.names(*id)));
            (offer.has_keys, reach, view.names(*id), *id == view.master.node, *id)
        };
        let best = match mistake!(views, LossTakesOldData) {
            true => offers.into_iter().min_by_key(rank),
            false => offers.into_iter().max_by_key(rank),
        };
        best.map(|(node, offer)| Member { node, copy: offer.copy })
    }

    pub(super) fn stand_for(&mut self, heir: Member, cx: &mut StepContext<'_>) {
        if let Some(salvage) = self.salvage_mut().filter(|_| heir.copy != 0) {
            salvage.heir = Some(heir);
            self.stand(Plan::default(), 0, cx);
        }
    }

    /// Returns the view that I propose as a node that is no member.
    pub(super) fn view_of_heir(&self) -> Option<View> {
        let (heir, view) = (self.auto.as_ref()?.salvage.as_ref()?.heir?, self.shard_view()?);
        view_after_loss(view, 0, self.max_epoch(), heir)
    }

    /// Reports it if a new view of my shard follows a loss that the view before did not.
    pub(super) fn note_loss(&mut self, before: Stamp, view: &View) {
        let is_new = follows_loss(view.stamp) && before.number >> TAKEOVERS < view.stamp.number >> TAKEOVERS;
        let has_slots = self.views_mut().slots.as_ref().is_none_or(|slots| !slots.is_empty());
        if let Some(auto) = self.auto.as_mut().filter(|_| is_new && has_slots) {
            auto.losses = auto.losses.saturating_add(1);
            let line = format!(
                "This shard may have lost acknowledged writes, because no member has kept its copy. It goes on with the \
                 data of node {}. CLUSTER INFO reports that until CONFIG RESETSTAT.",
                view.master.node
            );
            self.emit_for_view(Effect::Warn(line.into()));
        }
    }

    pub(super) fn clear_losses(&mut self) {
        if self.auto.as_mut().is_some_and(|auto| core::mem::take(&mut auto.losses) > 0) {
            self.save_fsync();
        }
    }

    /// Drops what is not needed any more, so that equal states are equal bit by bit.
    pub(super) fn tidy_loss(&mut self) {
        let of = self.view_without_members().map(View::stamp);
        self.auto.iter_mut().for_each(|auto| _ = auto.salvage.take_if(|it| Some(it.of) != of));
        if self.goes_on_with_files() {
            self.forget_remains();
        }
    }
}
