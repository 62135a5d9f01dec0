//! The first view of a shard. A master with slots needs the consent of each node, because until then the
//! ordinary rules can give its slots to another one (`first.spec`).

use crate::protocol::step::StepContext;
use crate::state::views::Founding;
use crate::state::{ManualFailover, NodeState};
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::view::{Stamp, View};
use crate::vocabulary::view_call::Call;

impl NodeState {
    /// Whether a move or a failover could change the owner of a slot that I know of.
    fn has_change_under_way(&self) -> bool {
        !(self.jobs().is_empty()
            && self.gives_full_copies()
            && self.migrating.is_empty()
            && self.importing.is_empty())
            || self.manual != ManualFailover::None
    }

    /// Returns why this node has the setting and no view yet.
    pub(crate) fn first_view_waits_for(&self) -> Option<String> {
        let views = self.views.as_ref().filter(|views| views.is_wanted && views.shard.is_none())?;
        let lacks_consent =
            |id: &NodeId| views.founding.as_ref().is_none_or(|it| !it.consenting.contains(id));
        Some(match self.obstacle_to_first_view() {
            Some(obstacle) => obstacle,
            None => match self.others().into_iter().find(lacks_consent) {
                Some(id) => format!("the consent of node {id}"),
                None => "the next moment".into(),
            },
        })
    }

    fn obstacle_to_first_view(&self) -> Option<String> {
        let lacks_setting = self.others().into_iter().find(|id| !self.has_setting(id));
        Some(match (self.myself().master, lacks_setting) {
            (Some(master), _) => format!("its master {master}"),
            _ if self.own_copy().copy == 0 => "its append-only file".into(),
            _ if self.has_change_under_way() => "the end of a move or of a failover".into(),
            _ if self.myself().slot_count == 0 && !self.would_give_views_up() => return None,
            (_, Some(id)) => format!("node {id}, which is out of reach or lacks the setting"),
            _ if self.peers.iter().any(|peer| peer.in_handshake()) => "the end of a handshake".into(),
            _ if self.would_give_views_up() => "the end of a move".into(),
            _ => return None,
        })
    }

    /// Begins an attempt under the name `random`, goes on with one, or ends it.
    pub(super) fn tend_first_view(&mut self, random: u64, cx: &mut StepContext<'_>) {
        let may_found =
            self.wants_views() && self.shard_view().is_none() && self.obstacle_to_first_view().is_none();
        let slots = self.myself().slots.clone();
        let views = self.views_mut();
        views.founding.take_if(|it| !may_found || it.slots != slots);
        if may_found && !views.records.contains_key(&random) {
            views.founding.get_or_insert(Founding { shard: random, slots, consenting: Default::default() });
            self.go_on_with_first_view(true, cx);
        }
    }

    fn go_on_with_first_view(&mut self, asks: bool, cx: &mut StepContext<'_>) {
        let Some(Founding { shard, slots, consenting }) = self.views_mut().founding.clone() else { return };
        if self.obstacle_to_first_view().is_some() || slots != self.myself().slots {
            return;
        }
        let mut missing = self.others();
        missing.retain(|id| !consenting.contains(id) && !slots.is_empty());
        if missing.is_empty() {
            let views = self.views_mut();
            (views.shard, views.slots, views.founding) = (Some(shard), Some(slots), None);
            let view = View::alone(Stamp { shard, number: 1 }, self.myself().config_epoch, self.own_copy());
            return self.announce_view(view, cx);
        }
        // My replicas are asked last. If I die before my first view, their consent keeps them from replacing me.
        let is_stranger = |id: &NodeId| self.peer(id).is_some_and(|peer| peer.master != Some(self.me));
        let has_stranger = missing.iter().any(is_stranger);
        missing.retain(|id| if has_stranger { asks && is_stranger(id) } else { true });
        missing
            .into_iter()
            .for_each(|id| self.call_about_view(id, Call::Founds { shard, slots: slots.clone() }));
    }

    /// Consents if I agree about the owner of the slots. The consent is durable before it is sent.
    pub(super) fn consent(&mut self, founder: NodeId, shard: u64, slots: &SlotSet) -> Option<Call> {
        let slots = self.own_sized(slots).ok().filter(|slots| !slots.is_empty())?;
        let views = self.views.as_ref().filter(|views| !views.records.contains_key(&shard))?;
        if views.consents.get(&shard).is_none_or(|(id, _)| *id != founder) {
            if slots.iter().any(|slot| self.has_consented_for(slot)) {
                // This brings the end of an earlier attempt.
                self.send_status(founder, None);
                return None;
            }
            let agrees = slots.iter().all(|slot| self.owner(slot).is_some_and(|owner| owner.id == founder));
            if !views.is_wanted
                || !agrees
                || self.has_change_under_way()
                || views.consents.contains_key(&shard)
            {
                return None;
            }
            self.views_mut().consents.insert(shard, (founder, slots));
            self.save_fsync();
        }
        Some(Call::Consents(shard))
    }

    pub(super) fn count_consent(&mut self, from: NodeId, shard: u64, cx: &mut StepContext<'_>) {
        let founding = self.views_mut().founding.as_mut().filter(|it| it.shard == shard);
        if founding.is_some_and(|it| it.consenting.insert(from)) {
            self.go_on_with_first_view(false, cx);
        }
    }

    pub(super) fn release_consent(&mut self, founder: NodeId, shard: u64) {
        let consents = &mut self.views_mut().consents;
        if consents.get(&shard).is_some_and(|(id, _)| *id == founder) {
            consents.remove(&shard);
            self.save_fsync();
        }
    }

    /// Whether a slot may have a first view of which I have not heard. I must not take it then.
    pub(super) fn has_consented_for(&self, slot: Slot) -> bool {
        self.views.iter().flat_map(|views| views.consents.values()).any(|(_, slots)| slots.contains(slot))
    }
}
