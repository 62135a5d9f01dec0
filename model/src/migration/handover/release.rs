//! What a node does when it knows the outcome of a hand-over.
//!
//! A master acts at once. A replica changes only its table of slots: the keys and the slots of its
//! shard come with the stream. If it is promoted before the stream has brought [`Notice::Settled`], it
//! acts in place of its master.

use std::collections::BTreeSet;

use super::event::Event;
use crate::config::NoKeys;
use crate::effect::job::JobEffect;
use crate::effect::{Effect, Stamp};
use crate::input::{Arrival, Dice, Receipt};
use crate::migration::Refusal;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::state::jobs::Handover;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::handover::{Call, Outcome, Terms};
use crate::vocabulary::job::{End, JobName, Role, Stage};
use crate::vocabulary::stream::{Message, Notice};

impl NodeState {
    /// Handles the outcome of a hand-over. A job that is undone ends here, and one that moves ends in
    /// [`Self::apply_handovers`].
    pub(super) fn learn(&mut self, name: JobName, outcome: Outcome, cx: &mut StepContext<'_>) {
        if self.record(name).is_some_and(|record| record.outcome.is_none()) {
            self.note_outcome(name, outcome, cx);
            self.save_fsync();
        }
        let outcome = self.record(name).map_or(Some(outcome), |record| record.outcome);
        if outcome == Some(Outcome::Stayed) {
            self.handover_event(name, Event::Undone, cx);
        }
    }

    /// Notes the outcome, and does all that a node does for it in any role.
    pub(super) fn note_outcome(&mut self, job: JobName, outcome: Outcome, cx: &mut StepContext<'_>) {
        let Some(record) = self.record_mut(job) else { return };
        (record.outcome, record.promised, record.accepted, record.lead) = (Some(outcome), 0, None, None);
        record.heard.clear();
        record.is_applied |= outcome == Outcome::Stayed || record.side.is_none();
        let (Some(side), terms) = (record.side, record.terms.clone()) else { return };
        self.routes_changed();
        if self.job(&job).is_some_and(|own| own.role == Role::Target) {
            self.emit(JobEffect::Send { job, message: Message::Decided(outcome) });
        }
        match outcome {
            Outcome::Moved(epoch) => {
                self.current_epoch = self.current_epoch.max(epoch);
                // My master may claim its slots at this epoch, so I could not replace it at an earlier one.
                if side == Role::Target && self.election.epoch != Epoch::ZERO && self.election.epoch <= epoch
                {
                    self.end_election(cx);
                }
                if side == Role::Source {
                    self.slots_leave_copy(&terms);
                }
                self.rebind(&terms, epoch, cx);
                self.note_masters_claim(job);
            }
            // A master that has stopped its writes adds nothing to its stream. Its replica asks.
            Outcome::Stayed if self.reports_slots(&cx.config.rules) => {
                self.emit(JobEffect::TellReplicas(Notice::Settled { job, outcome }));
            }
            Outcome::Stayed => {}
        }
    }

    /// Gives the slots to the master of the target's shard in my table, as its claim would. If all nodes of
    /// that shard were forgotten, the source has the only copy, and keeps the slots.
    fn rebind(&mut self, terms: &Terms, epoch: Epoch, cx: &mut StepContext<'_>) {
        let is_left = |slot: &Slot| self.owner(*slot).is_none_or(|owner| terms.source.contains(&owner.id));
        let slots: Vec<Slot> = terms.slots.iter().filter(is_left).collect();
        let known = || terms.target.iter().filter_map(|id| self.peer(id));
        let mut masters =
            known().filter_map(|peer| if peer.is_master() { Some(peer) } else { self.peer(&peer.master?) });
        let Some(heir) = masters.find(|peer| peer.is_master()) else {
            if known().next().is_some() {
                slots.iter().for_each(|&slot| self.del_slot(slot, cx));
                self.own_slots_changed(cx);
            }
            return;
        };
        let (heir, mut claimed) = (heir.id, heir.slots.clone());
        if heir == self.me || slots.is_empty() {
            return;
        }
        for slot in self.not_claiming.iter() {
            claimed.remove(slot);
        }
        for slot in slots {
            claimed.insert(slot);
            // The source has given the slot up, so its own epoch does not matter.
            self.set_not_claiming(slot, true);
        }
        // My keys stay until the target has claimed the slots.
        let cx = &mut StepContext { config: cx.config, keys: &NoKeys, out: cx.out };
        self.claim(heir, epoch, &claimed, Arrival { receipt: &Receipt::default(), dice: Dice::Least }, cx);
    }

    /// Lets a master act on the moves that it knows of. In the target's shard it takes the slots, and in the
    /// source's shard it deletes their keys, once they are taken. A replica does so when it is
    /// promoted.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-target-dies`, `handover-source-dies`
    /// - **Seeded faults**: `SuccessorTakesNoSlots` (S6m), `SuccessorKeepsOldCopy` (L5)
    pub(crate) fn apply_handovers(&mut self, cx: &mut StepContext<'_>) {
        if self.handovers().is_empty() {
            return;
        }
        self.follow_new_target(cx);
        self.act_on_moves(cx);
        self.end_moved_exports(cx);
        self.propose_waiting_moves(cx);
    }

    /// Lets a target remember and follow the replica that has replaced it. That node may claim only the moved
    /// slots, which were never mine, so the rules of the bus do not notice it.
    fn follow_new_target(&mut self, cx: &mut StepContext<'_>) {
        let imports = self.handovers().iter().filter(|it| it.terms.target[0] == self.me && self.is_master());
        let was_mine = |id: &&NodeId| [self.scratch.successor, self.replaced_by].contains(&Some(**id));
        let mut replicas =
            imports.flat_map(|it| &it.terms.target[1..]).filter(was_mine).filter_map(|id| self.peer(id));
        let Some(new) = replicas.find(|it| it.is_master() && it.config_epoch > self.myself().config_epoch)
        else {
            return;
        };
        let (id, has_slots) = (new.id, new.is_voting());
        if self.handovers().iter().any(|it| it.is_open() && it.terms.members().all(|member| member != id)) {
            return;
        }
        if has_slots && self.myself().slot_count == 0 {
            self.scratch.successor = Some(id);
            self.turn_to(id, cx);
        } else if self.replaced_by.replace(id) != Some(id) {
            self.save_fsync();
        }
    }

    fn act_on_moves(&mut self, cx: &mut StepContext<'_>) {
        if !self.is_master() || self.successor().is_some() || self.has_lost_view() {
            return;
        }
        for record in self.handovers().iter().filter(|it| it.is_open()).cloned().collect::<Vec<_>>() {
            let (Some(side), Some(outcome @ Outcome::Moved(epoch))) = (record.side, record.outcome) else {
                continue;
            };
            let (job, is_successor) = (record.terms.job, record.terms.shard(side).first() != Some(&self.me));
            match side {
                Role::Source if !self.is_taken(&record) => continue,
                // The target's shard was forgotten, so this may be the only copy.
                Role::Source if record.terms.target.iter().all(|id| self.peer(id).is_none()) => {}
                Role::Source if is_successor && mutation!(cx.config, SuccessorKeepsOldCopy) => {}
                Role::Source => self.drop_moved_keys(&record.terms.slots, cx),
                _ if self.awaits_second_copy(&record, cx) => {
                    // A promotion has given me the slots with those of my master.
                    for slot in record.terms.slots.iter() {
                        if self.myself().slots.contains(slot) {
                            self.del_slot(slot, cx);
                        }
                    }
                    self.copy_takes_own_slots();
                    continue;
                }
                _ if is_successor && mutation!(cx.config, SuccessorTakesNoSlots) => {
                    record.terms.slots.iter().for_each(|slot| self.del_slot(slot, cx));
                }
                _ => self.take_handed_slots(&record.terms, epoch, cx),
            }
            if let Some(record) = self.record_mut(job) {
                record.is_applied = true;
                record.heard.retain(|id| record.terms.target.contains(id));
            }
            self.routes_changed();
            self.save_fsync();
            // A replica must have its new slots when it closes the record, and must not see the end of the
            // import before that.
            self.tell_shard();
            self.emit(JobEffect::TellReplicas(Notice::Settled { job, outcome }));
            self.handover_event(job, Event::Done, cx);
            if side == Role::Target {
                self.call_unheard(vec![record.terms.source[0]], &Call::Settled(job));
            }
        }
    }

    /// Ends my exports that have nothing left to do: those whose slots have moved if I am a replica, and
    /// second copies that are not needed any more.
    fn end_moved_exports(&mut self, cx: &mut StepContext<'_>) {
        let moved =
            self.handovers().iter().filter(|it| it.side == Some(Role::Source) && it.moved_at().is_some());
        for (job, is_open) in moved.map(|it| (it.terms.job, it.is_open())).collect::<Vec<_>>() {
            if !self.is_master() {
                self.handover_event(job, Event::Done, cx);
            }
            if let Some(copy) = self.job(&job.of_second_copy()).filter(|_| !is_open).cloned() {
                self.end_export(&copy, End::Success, "");
            }
        }
    }

    /// Whether I may delete the keys of a move: a node of the target's shard has said that it has acted on
    /// it, and I have heard the new epoch.
    fn is_taken(&self, record: &Handover) -> bool {
        !self.awaits_taker(record) && self.has_heard_claim(record)
    }

    /// Whether I am the master of the source's shard, and no node of the target's has said SETTLED yet.
    pub(super) fn awaits_taker(&self, record: &Handover) -> bool {
        self.is_master()
            && record.is_moving(Role::Source)
            && record.heard.is_empty()
            && record.terms.target.iter().any(|id| self.peer(id).is_some())
    }

    /// Whether the owners of the slots have announced the epoch of the move, or no such claim will come. Until
    /// then, an old claim of the source could win in my table.
    pub(super) fn has_heard_claim(&self, record: &Handover) -> bool {
        let Some(Outcome::Moved(epoch)) = record.outcome else { return true };
        let mut known = record.terms.target.iter().filter_map(|id| self.peer(id)).peekable();
        let is_announced = known.peek().is_none() || known.any(|peer| peer.config_epoch >= epoch);
        record.terms.slots.iter().all(|slot| match self.owner(slot) {
            Some(owner) if owner.config_epoch >= epoch => true,
            // An operator may have given the slot to any node since.
            owner => is_announced && owner.is_none_or(|it| !record.terms.target.contains(&it.id)),
        })
    }

    /// Takes the slots of a hand-over at its epoch, except those that have moved on since.
    fn take_handed_slots(&mut self, terms: &Terms, epoch: Epoch, cx: &mut StepContext<'_>) {
        let me = self.my_index();
        self.promises_all(cx.out);
        self.myself_mut().config_epoch = self.myself().config_epoch.max(epoch);
        let source = terms.source.first().copied().filter(|id| self.peer(id).is_some());
        let source = source.filter(|_| cx.config.rules.target_outbids_source && self.shard_view().is_none());
        for slot in terms.slots.iter() {
            let is_stranger = |id: NodeId| terms.members().all(|member| member != id);
            if self.owner(slot).is_some_and(|it| is_stranger(it.id) && it.config_epoch > epoch)
                && self.shard_view().is_none()
            {
                continue;
            }
            self.del_slot(slot, cx);
            self.bind(slot, me);
            self.set_not_claiming(slot, false);
            // A node that has not heard of the move can pass on the old claim with a new epoch of the source.
            self.set_recent_import(slot, source);
        }
        self.copy_takes_own_slots();
        cx.out.0.extend(source.map(|node| Effect::Stamp { node, stamp: Stamp::TookOver }));
        self.todo.update_state = true;
        self.own_slots_changed(cx);
        self.broadcast_pong(Dice::Least, cx);
    }

    /// Deletes the keys of slots that have left my shard, unless they are on their way back.
    fn drop_moved_keys(&mut self, slots: &SlotSet, cx: &mut StepContext<'_>) {
        let dropped =
            cx.out.0.iter().filter_map(|it| if let Effect::DropKeys(slot) = it { Some(*slot) } else { None });
        let dropped: BTreeSet<Slot> = dropped.collect();
        let is_awaited = |slot: Slot| {
            let is_import = |it: &Handover| it.is_open() && it.side == Some(Role::Target);
            self.importing.contains_key(&slot)
                || self.imports().any(|job| job.slots.contains(slot))
                || self.handovers().iter().any(|it| is_import(it) && it.terms.slots.contains(slot))
        };
        for slot in self.foreign_slots(slots) {
            let is_old =
                cx.keys.keys_in_slot(slot) > 0 && !is_awaited(slot) && !self.is_pinned(slot, cx.keys);
            if is_old && !dropped.contains(&slot) {
                cx.out.push(Effect::DropKeys(slot));
            }
        }
    }

    /// Deletes moved keys again that old data files have brought back, at a start or a promotion.
    pub(in crate::migration) fn drop_old_copies(&mut self, cx: &mut StepContext<'_>) {
        for record in self
            .handovers()
            .iter()
            .filter(|it| !it.is_open() && !self.has_lost_view())
            .cloned()
            .collect::<Vec<_>>()
        {
            let (Some(side), Some(outcome)) = (record.side, record.outcome) else { continue };
            let has_target = record.terms.target.iter().any(|id| self.peer(id).is_some());
            if side == Role::Source && outcome != Outcome::Stayed && has_target {
                self.drop_moved_keys(&record.terms.slots, cx);
            }
        }
    }

    /// Tells my replicas again what I have settled and copied. A replica may join behind the first notice: a former
    /// master that has copied my data before its start continues from that copy.
    pub(in crate::migration) fn repeat_notices(&mut self) {
        let settled = self.handovers().iter().filter(|it| it.side.is_some() && !it.is_open());
        let notice = |it: &Handover| Some(Notice::Settled { job: it.terms.job, outcome: it.outcome? });
        let copied = self.jobs().iter().filter(|job| {
            (Stage::CatchingUp..=Stage::Confirming).contains(&job.stage)
                || job.is_handover && job.stage == Stage::WaitingForPaused
        });
        let copied = copied.map(|job| Notice::Copied(job.name));
        for notice in settled.filter_map(notice).chain(copied).collect::<Vec<_>>() {
            self.emit(JobEffect::TellReplicas(notice));
        }
    }

    /// CANCELSLOTMIGRATIONS FORCE: decides all hand-overs without the voters, in favour of the copy that
    /// this node has, even if it has lost the keys. Writes are lost if another node has decided otherwise.
    pub(in crate::migration) fn decide_alone(&mut self, cx: &mut StepContext<'_>) -> Result<(), Refusal> {
        let undecided = self.handovers().iter().filter(|it| it.outcome.is_none() || self.lacks_data(it));
        let undecided: Vec<_> = undecided.map(|record| (record.terms.job, record.side)).collect();
        if undecided.is_empty() {
            return Err("No hand-over is undecided".into());
        }
        for (job, side) in undecided {
            match (side, self.max_epoch().next()) {
                (None, _) => self.forget_record(job),
                (Some(Role::Target), Some(epoch)) => {
                    self.learn(job, Outcome::Moved(epoch), cx);
                    self.do_without_second_copy(job, cx);
                }
                _ => self.learn(job, Outcome::Stayed, cx),
            }
        }
        Ok(())
    }
}
