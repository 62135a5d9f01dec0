//! Gives each input of the views to its rule.

use super::Setting;
use crate::input::view::Input;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::view_call::{Call, Ticket};

impl NodeState {
    pub(crate) fn view_input(&mut self, input: Input, cx: &mut StepContext<'_>) {
        if !cx.config.rules.hands_over {
            return;
        }
        match input {
            Input::Wanted(is_wanted) => self.take_setting(if is_wanted { Setting::Yes } else { Setting::No }),
            Input::Auto => self.take_setting(Setting::Auto),
            Input::Moves(peer) => self.note_mover(peer),
            Input::AcceptsLoss(heir) => self.stand_for(heir, cx),
            Input::KeepsFiles => self.keep_files(),
            Input::ClearsLosses => self.clear_losses(),
            Input::Loaded { reach, is_cut } => self.note_files(reach, is_cut),
            Input::Reaches(reach) => self.answer_askers(Some(reach)),
            Input::Started(files) => self.judge_files(files),
            Input::Named(copy) if !self.has_named_copy() => {
                self.views_mut().copy = copy;
                self.save_fsync();
            }
            Input::Named(_) => {}
            Input::Boot(boot) => {
                self.views_mut().boot = boot;
                self.save_fsync();
            }
            Input::DumpArrives => self.prepare_for_dump(),
            Input::Called(from, call) if from != self.me && self.peer(&from).is_some() => {
                self.called_about_view(from, call, cx);
            }
            Input::Called(..) => {}
            Input::Tend(random) => self.tend_views(random, cx),
            Input::Stand(plan, offset) => self.stand(plan, offset, cx),
            Input::CaughtUp(member, offset) => self.caught_up(member, offset, cx),
            Input::Impatient => self.stop_awaiting_copies(cx),
            Input::Resigns(why) => self.resign(why),
            Input::Resets(waits) => self.prepare_reset(waits),
            Input::AsksForOwners(goes_on) => self.ask_for_owners(goes_on),
            Input::Passed(Ticket::Outbid) => self.outbid_rival(cx),
            Input::Passed(Ticket::Terms(job)) => {
                self.views_mut().passed.insert(job);
                self.go_on_if_confirmed(job, cx);
            }
        }
    }

    /// Whether [`Input::Tend`] is urgent.
    pub(super) fn has_open_calls(&self) -> bool {
        let leads_ballot = self.own_record().is_some_and(|record| record.lead.is_some());
        leads_ballot
            || self.restart().is_some()
            || self.resigns_from().is_some()
            || self.view_without_members().is_some()
            || self.wants_views() && self.is_master() && self.shard_view().is_none()
    }

    fn tend_views(&mut self, random: u64, cx: &mut StepContext<'_>) {
        self.tend_first_view(random, cx);
        self.tend_loss(cx);
        self.ask_voters();
        self.ask_for_reports();
        if self.resigns_from().is_some() {
            self.tell_members();
        }
        if self.speaks_of_views() {
            let unheard: Vec<NodeId> =
                self.others().into_iter().filter(|id| self.status_of(id).is_none()).collect();
            unheard.into_iter().for_each(|id| self.send_status(id, None));
        }
    }

    fn called_about_view(&mut self, from: NodeId, call: Call, cx: &mut StepContext<'_>) {
        let answer = match call {
            Call::Status { status, asks } => return self.read_status(from, status, asks),
            Call::Chosen(view) => return self.learn_view(*view, cx),
            Call::Prepare { view, ballot } => self.vote_on_view(*view, ballot, None, cx),
            Call::Accept { view, ballot, next } => self.vote_on_view(*view, ballot, Some(*next), cx),
            Call::Promise { of, ballot, accepted } => {
                return self.count_view_promise(from, of, ballot, accepted.map(|(at, view)| (at, *view)), cx);
            }
            Call::Accepted { of, ballot } => return self.count_view_vote(from, of, ballot, cx),
            Call::Refused { of, ballot } => return self.give_way_in_view(of, ballot),
            Call::Founds { shard, slots } => self.consent(from, shard, &slots),
            Call::Consents(shard) => return self.count_consent(from, shard, cx),
            Call::Withdrawn(shard) => return self.release_consent(from, shard),
            Call::AskReach => return self.note_asker(from),
            Call::Reach(report) => return self.note_report(from, report),
            Call::Moves => return self.note_mover(self.shard_view().and(Some(from))),
            Call::Resets => {
                self.resetting.insert(from);
                None
            }
            Call::AskOwners(shard) => Some(self.tell_owners(shard)),
            Call::Owners { of, elsewhere } => return self.read_owners(from, of, &elsewhere),
        };
        answer.into_iter().for_each(|call| self.call_about_view(from, call));
    }
}
