//! Only a view promotes or demotes a node of its shard, and a copy has its own set of slots.
//!
//! The table of nodes follows both. So no heartbeat and no UPDATE makes a node serve a slot, give it up, or
//! delete its keys.

use crate::effect::job::JobEffect;
use crate::effect::{Effect, view};
use crate::input::Dice;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::state::views::Views;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::handover::Terms;
use crate::vocabulary::job::Role;
use crate::vocabulary::stream::Notice;
use crate::vocabulary::view::View;
use crate::vocabulary::view_call::{Resignation, Ticket};

impl NodeState {
    /// Makes my role and my table agree with my view and my copy. Each step ends with this.
    pub(crate) fn follow_view(&mut self, cx: &mut StepContext<'_>) {
        let Some(views) = &self.views else { return self.tidy_comparison() };
        if views.shard.is_none() {
            let of_master = views.live().find(|view| Some(view.master.node) == self.myself().master);
            if let Some(shard) = of_master.map(|view| view.stamp.shard) {
                self.views_mut().shard = Some(shard);
                self.end_election(cx);
                self.routes_changed();
                self.save_fsync();
            }
        }
        if let Some(view) = self.shard_view().cloned() {
            let is_promoted = self.take_role(&view, cx);
            if self.is_master() {
                self.own_slots_of_copy(cx);
            }
            if is_promoted {
                self.apply_handovers(cx);
                self.broadcast_pong(Dice::Least, cx);
            }
            self.tell_shard();
            let departs = !self.is_master() && !self.is_member() && self.views_mut().next_master.is_some();
            // A deposed master stays stopped until it knows its successor, and that must have taken over.
            let is_free =
                self.is_master() == (view.master.node == self.me) || !self.is_master() && !self.is_member();
            if view.is_last && is_free || departs {
                self.depart(cx);
            }
        }
        if !self.wants_views() && self.has_named_copy() && !self.is_member() && !self.has_lost_view() {
            self.views_mut().give_copy_up();
            self.save_fsync();
        }
        self.forget_what_has_ended();
        self.tidy_comparison();
        self.tidy_loss();
        self.note_stop();
    }

    /// Returns whether the view has promoted me.
    fn take_role(&mut self, view: &View, cx: &mut StepContext<'_>) -> bool {
        let (master, was_master) = (view.master.node, self.is_master());
        if master == self.me && !was_master && self.leads_view() {
            // The terms of a hand-over can arrive during my ballot. I must not claim its slots in doubt.
            if self.awaits_outcome(cx) {
                return false;
            }
            let (me, former) = (self.my_index(), self.myself().master);
            let of_table = former.and_then(|id| self.peer(&id)).map(|peer| peer.slots.clone());
            if mistake!(self.views_mut(), TakesSlotsOfTable) {
                self.views_mut().slots.clone_from(&of_table);
            }
            of_table.iter().flat_map(SlotSet::iter).for_each(|slot| self.del_slot(slot, cx));
            self.set_node_as_master(me);
            self.replaced_by = None;
            cx.out.push(Effect::Replicate(None));
            self.raise_epoch_of(me, view.epoch);
        } else if master != self.me
            && self.myself().master != Some(master)
            && let Some(at) = self.index(&master)
        {
            self.set_node_as_master(at);
            self.raise_epoch_of(at, view.epoch);
            self.pass_slots_on(self.me, Some(at), cx);
            // My data is that of its shard.
            self.scratch.successor = Some(master);
            self.follow(master, cx);
        } else {
            return false;
        }
        if was_master != self.is_master() && self.views_mut().next_master.take().is_some() {
            self.views_mut().resignation = None;
        }
        self.end_manual_failover(cx);
        self.end_election(cx);
        self.save_fsync();
        self.todo.update_state = true;
        self.is_master()
    }

    fn raise_epoch_of(&mut self, at: usize, epoch: Epoch) {
        self.current_epoch = self.current_epoch.max(epoch);
        let peer = self.peer_at(at);
        peer.config_epoch = peer.config_epoch.max(epoch);
    }

    fn pass_slots_on(&mut self, from: NodeId, to: Option<usize>, cx: &StepContext<'_>) {
        for slot in self.peer(&from).map_or(Vec::new(), |peer| peer.slots.iter().collect()) {
            self.del_slot(slot, cx);
            to.into_iter().for_each(|at| self.bind(slot, at));
        }
        self.save_update();
    }

    /// Leaves no slot of my table with a deposed master. A node that follows it could else be elected for them.
    pub(super) fn note_successor(&mut self, former: NodeId, view: &View, cx: &StepContext<'_>) {
        if ![former, view.master.node].contains(&self.me)
            && self.peer(&former).is_some_and(|it| it.slot_count > 0)
        {
            let successor = self.index(&view.master.node);
            if let Some(at) = successor {
                self.set_node_as_master(at);
                self.raise_epoch_of(at, view.epoch);
            }
            self.pass_slots_on(former, successor, cx);
        }
    }

    /// Makes the slots of my copy mine in my table, and no others.
    fn own_slots_of_copy(&mut self, cx: &StepContext<'_>) {
        // A successor acts on the moves that its master has not settled.
        for record in self
            .handovers()
            .iter()
            .filter(|it| it.is_open() && it.moved_at().is_some())
            .cloned()
            .collect::<Vec<_>>()
        {
            if record.side() == Some(Role::Source) {
                self.slots_leave_copy(record.terms());
            }
        }
        let Some(slots) = self.views.as_ref().and_then(|views| views.slots.as_ref()) else { return };
        let (me, differing) = (self.my_index(), Vec::from_iter(slots.iter_differing(&self.myself().slots)));
        for slot in differing {
            let was_mine = self.myself().slots.contains(slot);
            self.del_slot(slot, cx);
            if !was_mine {
                self.bind(slot, me);
            }
            self.save_update();
        }
    }

    /// Takes the slots of a decided move from the copy of a master. If all nodes of the target's shard were
    /// forgotten, it has the only data, and keeps them.
    pub(crate) fn slots_leave_copy(&mut self, terms: &Terms) {
        let Some(heir) = terms.target.iter().copied().find(|id| self.peer(id).is_some()) else { return };
        let is_master = self.is_master();
        let Some(views) = self.views.as_mut().filter(|views| is_master && views.shard.is_some()) else {
            return;
        };
        let Some(slots) = &mut views.slots else { return };
        if terms.slots.iter().filter(|slot| slots.remove(*slot)).count() > 0 {
            (views.next_master, views.is_untold) = (slots.is_empty().then_some(heir), true);
            self.save_fsync();
        }
    }

    /// Makes my slots in my table those of my copy, after a hand-over or an operator has changed them.
    pub(crate) fn copy_takes_own_slots(&mut self) {
        if self.shard_view().is_some() && self.is_master() {
            let slots = Some(self.myself().slots.clone());
            let views = self.views_mut();
            (views.slots, views.next_master, views.is_untold) = (slots, None, true);
            self.save_fsync();
        }
    }

    /// Writes my view and my slots into my stream, if it lacks them. A master that has stopped its writes adds
    /// nothing to it, and changes no slot that its successor could miss.
    pub(crate) fn tell_shard(&mut self) {
        let Some(Views { is_untold: true, slots: Some(slots), .. }) = self.views.as_deref() else { return };
        let writes = self.is_master() && self.leads_view() && self.successor().is_none();
        if let Some(view) = self.shard_view().filter(|_| writes) {
            let notice = Notice::View { view: Box::new(view.clone()), slots: slots.clone() };
            self.emit(JobEffect::TellReplicas(notice));
            self.views_mut().is_untold = false;
        }
    }

    /// Notes that a replica has begun to read my stream.
    pub(crate) fn view_has_new_reader(&mut self) {
        self.views.iter_mut().for_each(|views| views.is_untold = true);
    }

    /// Takes the view and the slots that the stream of my master has brought.
    pub(crate) fn read_view(&mut self, view: View, slots: &SlotSet, cx: &mut StepContext<'_>) {
        let (shard, master) = (view.stamp.shard, view.master.node);
        let (true, Ok(slots)) = (self.myself().master == Some(master), self.own_sized(slots)) else { return };
        self.learn_view(view.clone(), cx);
        self.forget_remains();
        let views = self.views_mut();
        if views.shard != Some(shard) {
            if views.records.get(&shard).is_none_or(|record| record.view.is_last) {
                return;
            }
            if views.shard.is_some() {
                views.give_copy_up();
            }
            views.shard = Some(shard);
            self.end_election(cx);
            self.routes_changed();
        }
        if self.views_mut().slots.replace(slots.clone()) != Some(slots) {
            self.save_fsync();
        }
    }

    /// Leaves my shard. The ordinary rules decide my role from now on.
    pub(super) fn leave_shard(&mut self) {
        let views = self.views_mut();
        views.give_copy_up();
        (views.shard, views.resignation, views.inquiry, views.rival_epoch) = (None, None, None, None);
        views.next_master = None;
        self.routes_changed();
        self.save_fsync();
    }

    /// Leaves my shard, and follows the master that has taken my last slot or lacks a replica.
    fn depart(&mut self, cx: &mut StepContext<'_>) {
        let next = self.views_mut().next_master.filter(|_| cx.config.allow_replica_migration);
        self.leave_shard();
        if let Some(master) = next.map(|id| self.top_master(&id)).filter(|id| self.peer(id).is_some()) {
            self.turn_to(master, cx);
        }
    }

    /// Begins to move this replica to a master without replicas. Returns false outside a linearizable shard.
    pub(crate) fn resigns_for(&mut self, orphan: NodeId) -> bool {
        let is_in_shard = self.shard_view().is_some();
        if is_in_shard {
            self.views_mut().next_master = Some(orphan);
            self.resign(Some(Resignation::Leaves));
        }
        is_in_shard
    }

    /// Whether a claim must leave a slot with me, because my copy has it. If the claim wins elsewhere, I take a
    /// greater epoch, but only after my gate has shown that I am not deposed.
    pub(crate) fn defends(&mut self, slot: Slot, epoch: Epoch) -> bool {
        let slots = self.views.as_ref().and_then(|views| views.slots.as_ref()).filter(|_| self.is_master());
        if !slots.is_some_and(|slots| slots.contains(slot)) {
            return false;
        }
        if epoch >= self.myself().config_epoch {
            let rival = &mut self.views_mut().rival_epoch;
            if core::mem::replace(rival, (*rival).max(Some(epoch))).is_none() {
                self.emit_for_view(view::Effect::AwaitGate(Ticket::Outbid));
            }
        }
        true
    }

    pub(super) fn outbid_rival(&mut self, cx: &mut StepContext<'_>) {
        let Some(epoch) = self.views_mut().rival_epoch.take() else { return };
        self.current_epoch = self.current_epoch.max(epoch);
        if self.leads_view() && epoch >= self.myself().config_epoch && self.take_next_epoch() {
            self.broadcast_pong(Dice::Least, cx);
        }
    }

    fn forget_what_has_ended(&mut self) {
        let (Some(mut views), is_master) = (self.views.take(), self.is_master()) else { return };
        let consents = views.consents.len();
        views.consents.retain(|_, (founder, _)| self.peer(founder).is_some());
        views.statuses.retain(|id, _| self.peer(id).is_some());
        views.passed.retain(|job| self.job(job).is_some());
        views.rival_epoch.take_if(|_| !is_master);
        if views.own().is_none_or(|record| record.lead.is_none()) {
            views.standing = None;
        }
        if views.consents.len() < consents {
            self.save_fsync();
        }
        self.views = Some(views);
    }
}
