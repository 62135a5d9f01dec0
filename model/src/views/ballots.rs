//! The choice of the next view: one instance of Paxos among the voters of the current one.
//!
//! Only a member leads a ballot, and it proposes itself as the master. Its promise ends its confirmations, so
//! the old master answers nothing that it lacks. `loss.rs` has the one exception.

use super::state::MAX_SHARDS;
use super::view::MAX_MEMBERS;
use crate::effect::view::Effect;
use crate::input::Timer;
use crate::paxos::Answer;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::state::views::{Record, Standing};
use crate::types::id::NodeId;
use crate::vocabulary::ballot::{Lead, Proposal};
use crate::vocabulary::view::{Member, Stamp, View};
use crate::vocabulary::view_call::{Call, Plan, Resignation};

impl NodeState {
    /// Begins a ballot above all that I know. My stream has the offset `fence`.
    pub(super) fn stand(&mut self, mut plan: Plan, fence: i64, cx: &mut StepContext<'_>) {
        let (me, views) = (self.me, self.views_mut().clone());
        let is_lax = mistake!(views, OutsiderStands) && views.copy != 0;
        let may_stand = self.is_member() || self.view_of_heir().is_some() || is_lax;
        // A successor in doubt would hold the moving slots, and could claim them above the epoch of their move.
        if !may_stand || self.awaits_comparison() || !self.is_master() && self.awaits_outcome(cx) {
            return;
        }
        // The terms of a hand-over must name each node that can become the master. And only the stream of
        // the master tells what a copy has.
        plan.adds.retain(|_| self.leads_view() && self.gives_full_copies());
        let Some(record) = self.views_mut().own_mut() else { return };
        let place = record.view.voters.iter().position(|id| *id == me).unwrap_or(record.view.voters.len());
        let Some(ballot) = record.ballots().begin(place) else { return };
        let (of, accepted) = (record.view.stamp, record.accepted.clone());
        self.views_mut().standing = Some(Standing { plan, fence, added: Vec::new() });
        self.end_comparison();
        self.save_fsync();
        self.count_view_promise(me, of, ballot, accepted, cx);
        self.ask_voters();
    }

    /// Adds a copy to my proposal if it has all that I have confirmed.
    pub(super) fn caught_up(&mut self, member: Member, offset: i64, cx: &mut StepContext<'_>) {
        let views = self.views_mut();
        let is_lax = mistake!(views, AddsLaggingCopy);
        let Some(standing) = views.standing.as_mut().filter(|it| offset >= it.fence || is_lax) else {
            return;
        };
        if standing.plan.adds.contains(&member.node) && member.copy != 0 {
            standing.plan.adds.retain(|id| *id != member.node);
            standing.added.push(member);
            self.propose_if_prepared(cx);
        }
    }

    pub(super) fn stop_awaiting_copies(&mut self, cx: &mut StepContext<'_>) {
        self.views_mut().standing.iter_mut().for_each(|standing| standing.plan.adds.clear());
        self.propose_if_prepared(cx);
    }

    /// Sends the request of my ballot to the voters that have not answered it.
    pub(super) fn ask_voters(&mut self) {
        let Some(record) = self.own_record() else { return };
        let (view, ballot) = (Box::new(record.view.clone()), record.promised);
        let call = match (&record.lead, &record.accepted) {
            (Some(Lead::Preparing(_)), _) => Call::Prepare { view, ballot },
            (Some(Lead::Proposing), Some((_, next))) => {
                Call::Accept { view, ballot, next: Box::new(next.clone()) }
            }
            _ => return,
        };
        let unheard: Vec<NodeId> =
            record.view.voters.iter().copied().filter(|id| !record.heard.contains(id)).collect();
        unheard.into_iter().for_each(|id| self.call_about_view(id, call.clone()));
    }

    /// Answers a leader that asks for a promise, or with `next` for a vote. A voter keeps only the latest
    /// view of a shard, and answers an older call with it.
    pub(super) fn vote_on_view(
        &mut self,
        view: View,
        ballot: u64,
        next: Option<View>,
        cx: &mut StepContext<'_>,
    ) -> Option<Call> {
        let (me, of) = (self.me, view.stamp);
        self.learn_view(view, cx);
        let record = self.views_mut().records.get_mut(&of.shard)?;
        if record.view.stamp != of {
            return Some(Call::Chosen(Box::new(record.view.clone())));
        }
        let follows =
            next.as_ref().is_none_or(|it| it.stamp.shard == of.shard && it.stamp.number > of.number);
        if !record.view.voters.contains(&me) || record.view.is_last || !follows {
            return None;
        }
        let (answer, has_changed) = record.ballots().answer(ballot, next, cx.config);
        if has_changed {
            self.save_fsync();
        }
        Some(match answer {
            Answer::Refused(ballot) => Call::Refused { of, ballot },
            Answer::Promise(it) => {
                Call::Promise { of, ballot, accepted: it.map(|(at, view)| (at, Box::new(view))) }
            }
            Answer::Accepted => Call::Accepted { of, ballot },
        })
    }

    fn ballots_of(&mut self, of: Stamp) -> Option<&mut Record> {
        self.views_mut().own_mut().filter(|record| record.view.stamp == of)
    }

    pub(super) fn give_way_in_view(&mut self, of: Stamp, ballot: u64) {
        if self.ballots_of(of).is_some_and(|record| record.ballots().give_way(ballot)) {
            self.save_fsync();
        }
    }

    pub(super) fn count_view_promise(
        &mut self,
        voter: NodeId,
        of: Stamp,
        ballot: u64,
        accepted: Option<Proposal<View>>,
        cx: &mut StepContext<'_>,
    ) {
        let accepted = accepted.filter(|_| !mistake!(self.views_mut(), IgnoresAccepted));
        if self
            .ballots_of(of)
            .and_then(|it| it.ballots().count_promise(voter, ballot, accepted, cx.config))
            .is_some()
        {
            self.propose_if_prepared(cx);
        }
    }

    fn has_quorum(&self, record: &Record) -> bool {
        let is_half = self.views.as_ref().is_some_and(|views| mistake!(views, HalfIsQuorum));
        record.view.is_quorum(|id| record.heard.contains(id))
            || is_half && 2 * record.heard.len() >= record.view.voters.len()
    }

    /// Proposes a view once a quorum has promised: the latest one that these voters have accepted, because it
    /// may have been chosen, or else my own.
    fn propose_if_prepared(&mut self, cx: &mut StepContext<'_>) {
        let Some(record) = self.own_record().filter(|record| self.has_quorum(record)) else { return };
        let standing = self.views.as_ref().and_then(|views| views.standing.as_ref());
        let next = match (&record.lead, standing) {
            (Some(Lead::Preparing(Some((_, accepted)))), _) => Some(accepted.clone()),
            (Some(Lead::Preparing(None)), Some(it)) if it.plan.adds.is_empty() => {
                self.next_view(&record.view, it)
            }
            _ => None,
        };
        let (Some(next), of) = (next, record.view.stamp) else { return };
        self.views_mut().standing = None;
        let Some(ballot) = self.ballots_of(of).map(|record| record.ballots().propose(next)) else { return };
        self.save_fsync();
        self.count_view_vote(self.me, of, ballot, cx);
        self.ask_voters();
    }

    fn next_view(&self, view: &View, standing: &Standing) -> Option<View> {
        if self.auto.is_some() && !self.is_member() {
            return self.view_of_heir();
        }
        let stamp = Stamp { number: view.stamp.number.checked_add(1)?, ..view.stamp };
        let epoch = if self.leads_view() { view.epoch } else { self.max_epoch().max(view.epoch).next()? };
        let stays = |it: &Member| {
            it.node != self.me
                && !standing.plan.drops.contains(&it.node)
                && standing.added.iter().all(|added| added.node != it.node)
        };
        let replicas =
            view.members().filter(stays).chain(standing.added.iter().copied()).take(MAX_MEMBERS - 1);
        let alone = View { is_last: standing.plan.is_last, ..View::alone(stamp, epoch, self.own_copy()) };
        Some(self.with_voters(View { replicas: replicas.collect(), ..alone }))
    }

    pub(super) fn count_view_vote(
        &mut self,
        voter: NodeId,
        of: Stamp,
        ballot: u64,
        cx: &mut StepContext<'_>,
    ) {
        let Some(next) = self.ballots_of(of).and_then(|it| it.ballots().count_vote(voter, ballot)) else {
            return;
        };
        if self.own_record().is_some_and(|record| self.has_quorum(record)) {
            self.announce_view(next, cx);
        }
    }

    /// Takes a view that I have chosen, and tells all nodes.
    pub(super) fn announce_view(&mut self, view: View, cx: &mut StepContext<'_>) {
        self.learn_view(view.clone(), cx);
        let call = Call::Chosen(Box::new(view));
        self.others().into_iter().for_each(|id| self.call_about_view(id, call.clone()));
    }

    /// Takes a chosen view, unless I know a later one of its shard. It is durable before it has any effect.
    pub(super) fn learn_view(&mut self, view: View, cx: &mut StepContext<'_>) {
        let (shard, records) = (view.stamp.shard, &mut self.views_mut().records);
        let old = records.get(&shard).map(|record| (record.view.stamp, record.view.master.node));
        if old.is_some_and(|(stamp, _)| stamp >= view.stamp) {
            return;
        }
        if old.is_none() && records.len() >= MAX_SHARDS {
            let Some(ended) = records.iter().find(|(_, it)| it.view.is_last).map(|(shard, _)| *shard) else {
                return;
            };
            records.remove(&ended);
        }
        records.insert(shard, Record::new(view.clone()));
        self.views_mut().consents.remove(&shard);
        self.save_fsync();
        if let Some((_, former)) = old.filter(|(_, former)| *former != view.master.node) {
            self.note_successor(former, &view, cx);
            // A FORGET has come just before its election. Gossip may bring it back, or nobody could follow it.
            if self.blacklist.remove(&view.master.node) {
                cx.out.push(crate::effect::Effect::Cancel(Timer::BlacklistExpires(view.master.node)));
            }
        }
        if self.views_mut().shard != Some(shard) {
            return;
        }
        old.into_iter().for_each(|(before, _)| self.note_loss(before, &view));
        let (leads, is_sole, is_unproven) = (self.leads_view(), self.is_sole_member(), self.is_unproven());
        let views = self.views_mut();
        // I have proposed this view before my restart.
        if leads && is_unproven {
            views.resignation = Some(Resignation::Restarted);
        }
        (views.standing, views.is_untold) = (None, true);
        views.resignation.take_if(|it| {
            if *it == Resignation::Leaves {
                is_sole
            } else {
                !leads || is_sole && *it == Resignation::Restarted
            }
        });
        self.routes_changed();
        if view.is_last
            && self.auto.is_some()
            && self.myself().slot_count > 0
            && !self.resetting.contains(&self.me)
        {
            let why = " It works with a node that lacks cluster-linearizable, which CLUSTER INFO names.";
            self.emit_for_view(Effect::Warn((view.in_words() + why).into()));
        } else if !view.is_last || view.master.node != self.me || self.myself().slot_count > 0 {
            // A new node ends the shard of its own when it becomes a replica.
            self.log_about_view(view.in_words());
        }
    }
}
