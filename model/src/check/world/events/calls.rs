//! The steps of hand-overs that need no connection of a job: calls, time limits, and the end of records.
//!
//! In a world with `[streams]`, each call that a node emits waits in a queue for its receiver. It may be
//! lost when a message of the bus may. A node repeats its requests when its calls have arrived, and a
//! request or its answer would change something. With the budget `late_calls`, a call leaves its queue or
//! is repeated at any moment, and arrives at any later one or never.
//!
//! Other worlds have no queues: one step repeats a request and delivers it, or the answer to it. There a call
//! can outlive the state that it came from only with `late_calls`.

use std::cell::OnceCell;
use std::ops::Range;

use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::FaultKind;
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::sink::Events;
use crate::check::world::links::{is_reply, source, target};
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::shell::{In, Outcome, position_of};
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::edit::{Next, Only};
use crate::check::world::store::reads::Reading;
use crate::check::world::store::traffic::Given;
use crate::check::world::{Move, World};
use crate::migration::{Call, Handover, JobEffect, JobInput};

/// The kinds of inputs that would change a node now.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Due {
    /// A call that arrives sooner or later, or the input that repeats it.
    Repeated,
    /// A step that only leads to the end of a record.
    Tidying,
}

/// Some senders of requests, and some of their receivers.
type Pairs = [Range<usize>; 2];

/// The first link of one state on which a heartbeat has news, once it is known.
#[derive(Default)]
pub(crate) struct FirstNews(OnceCell<Option<u8>>);

impl World {
    /// Finds the steps of the calls from [`Events::nodes`] to [`Events::peers`], and of the answers to them.
    pub(crate) fn call_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        let mut pairs = [steps.nodes.clone(), steps.peers.clone()];
        let is_wanted = |node: usize| pairs.iter().all(|it| it.contains(&node));
        if let Some(late) = self.traffic(s).late_call.filter(|it| s.runs(it.node.into()))
            && is_wanted(late.node.into())
        {
            let mut next = s.next();
            self.change_traffic(&mut next, |traffic| traffic.late_call = None);
            self.take_job_step(next, JobStep::ArrivesLate(late), StepKind::Neither, steps);
        }
        let (one_order, mut due) = (self.scenario.options.one_order, Vec::new());
        // The first of all calls is found together with those of the first node.
        match (one_order, is_wanted(0)) {
            (true, true) => pairs = self.all_pairs(),
            (true, false) => return,
            (false, _) => {}
        }
        self.find_due(s, pairs.clone(), &mut |kind, given| {
            let is_known = self.shape.streams && due.contains(&(kind, given));
            due.extend((!is_known).then_some((kind, given)));
            false
        });
        let of_kind = |kind| due.iter().filter(move |it| it.0 == kind).map(|it| (it.1, StepKind::Fair));
        // An outcome is sent once, so nothing may rely on it.
        let [senders, receivers] = pairs;
        let senders =
            senders.filter(|&it| !self.shape.streams && s.runs(it) && self.has_records(s, it..it + 1));
        let outcomes = senders.flat_map(|from| self.outcomes(s, from));
        let outcomes = outcomes.filter(|it| receivers.contains(&it.node.into()) && self.is_news(s, *it));
        let calls = of_kind(Due::Repeated).chain(outcomes.map(|it| (it, StepKind::Neither)));
        let tidying = of_kind(Due::Tidying).filter(|_| self.scenario.options.early_tidy);
        for (given, kind) in calls.take(if one_order { 1 } else { usize::MAX }).chain(tidying) {
            self.give(s.next(), given, kind, steps);
        }
    }

    /// Finds the time limits of records that end without a fault, which is when nothing else can go on.
    pub(crate) fn overdue_records(&self, s: &Rest, steps: &mut Events<'_>) {
        if !self.has_records(s, steps.nodes.clone()) || self.feeds_are_busy(s) || self.jobs_are_busy(s) {
            return;
        }
        // A ballot without a majority cannot end, and two leaders would outbid each other for ever.
        let can_end = |node, it: &Handover| self.is_in_job(s, node, it) || self.has_majority(s, node, it);
        let overdue = self.overdue(s, steps.nodes.clone(), can_end);
        if !overdue.is_empty() && !self.has_due_call(s) {
            overdue.into_iter().for_each(|given| self.give(s.next(), given, StepKind::Fair, steps));
        }
    }

    /// Finds the first step towards the end of a record, when the cluster is quiet.
    pub(crate) fn late_tidying(&self, s: &Rest, steps: &mut Events<'_>) {
        if self.scenario.options.early_tidy
            || !self.has_records(s, 0..self.shape.nodes)
            || self.feeds_are_busy(s)
            || self.jobs_are_busy(s)
            || self.heartbeats_have_news(s)
        {
            return;
        }
        let mut first = None;
        let has_due_call = self.find_due(s, self.all_pairs(), &mut |kind, given| {
            first = first.or((kind == Due::Tidying).then_some(given));
            kind == Due::Repeated
        });
        if let Some(first) = first.filter(|_| !has_due_call) {
            let mut next = s.next();
            next.only(Only::Silence);
            self.give(next, first, StepKind::Fair, steps);
        }
    }

    fn give(&self, mut next: Next, given: Given, kind: StepKind, steps: &mut Events<'_>) {
        self.dequeue(&mut next, given);
        self.take_job_step(next, JobStep::Gets(given), kind, steps);
    }

    fn all_pairs(&self) -> Pairs {
        [0..self.shape.nodes, 0..self.shape.nodes]
    }

    fn has_records(&self, s: &Rest, nodes: Range<usize>) -> bool {
        s.nodes[nodes].iter().any(|cell| self.contents.outline(cell.state).has_records)
    }

    fn has_due_call(&self, s: &Rest) -> bool {
        self.find_due(s, self.all_pairs(), &mut |kind, _| kind == Due::Repeated)
    }

    /// Finds the time limits that end early, and the calls that are lost or held up.
    pub(crate) fn call_faults(&self, s: &Rest, steps: &mut Events<'_>) {
        let can_pay = |node, _: &Handover| self.can_spend_on_node(s, FaultKind::ExpiredPause, node);
        for given in self.overdue(s, 0..self.shape.nodes, can_pay) {
            for next in self.spend_on_node(s, FaultKind::ExpiredPause, given.node.into()) {
                self.take_job_step(next, JobStep::Gets(given), StepKind::Fault, steps);
            }
        }
        for &(from, last) in self.call_queues(s).filter_map(<[_]>::last) {
            let (from, to) = (usize::from(from), usize::from(last.node));
            let is_up =
                [from, to].iter().all(|&end| s.nodes[end].life == Life::Up) && self.open_both(s, from, to);
            if !is_up {
                let mut next = s.next();
                self.dequeue(&mut next, last);
                steps.add(Move::Job(JobStep::IsLost(last)), StepKind::Neither, &mut next);
            }
        }
        let is_free = self.traffic(s).late_call.is_none();
        for from in (0..self.shape.nodes).filter(|&node| is_free && s.runs(node)) {
            if !self.can_spend_on_node(s, FaultKind::LateCall, from) {
                continue;
            }
            let queued = self.traffic(s).calls.iter().filter(|(it, _)| usize::from(*it) == from);
            for given in self.calls_of(s, from).into_iter().chain(queued.map(|(_, call)| *call)) {
                for mut next in self.spend_on_node(s, FaultKind::LateCall, from) {
                    self.dequeue(&mut next, given);
                    self.change_traffic(&mut next, |traffic| traffic.late_call = Some(given));
                    steps.add(Move::Job(JobStep::IsHeldUp(given)), StepKind::Fault, &mut next);
                }
            }
        }
    }

    /// Queues the calls among the effects of a step. A queue has each call once.
    pub(crate) fn send_calls(&self, s: &mut Rest, from: usize, effects: &[JobEffect]) {
        for effect in effects.iter().filter(|_| self.shape.streams) {
            if let Some(call) = self.call_in(from, effect)
                && !s.nodes[usize::from(call.node)].life.has_ended()
                && !self.traffic(s).calls.contains(&(from as u8, call))
            {
                self.change_traffic(s, |traffic| traffic.calls.push((from as u8, call)));
            }
        }
    }

    /// Empties the queues to a node: that of one sender, or all.
    pub(crate) fn lose_calls(&self, s: &mut Rest, from: Option<usize>, to: usize) {
        for &(sender, call) in &self.traffic(s).calls {
            if usize::from(call.node) == to && from.is_none_or(|from| from == usize::from(sender)) {
                self.dequeue(s, call);
            }
        }
    }

    pub(super) fn dequeue(&self, s: &mut Rest, call: Given) {
        if let Some(at) = self.traffic(s).calls.iter().position(|(_, it)| *it == call) {
            self.change_traffic(s, |traffic| traffic.calls.remove(at));
        }
    }

    fn call_queues(&self, s: &Rest) -> impl Iterator<Item = &[(u8, Given)]> {
        self.traffic(s).calls.chunk_by(|a, b| (a.0, a.1.node) == (b.0, b.1.node))
    }

    /// Returns whether a replica that has lost an election waits until some node has learned the outcome
    /// of a hand-over. A target votes only when it knows that it has slots, so every election could be lost
    /// before that. Only a world with `one_at_a_time` waits.
    pub(crate) fn awaits_outcome(&self, s: &Rest) -> bool {
        let can_learn = |node, record: &Handover| self.has_majority(s, node, record);
        self.scenario.options.one_at_a_time
            && self.shape.jobs
            && (!self.overdue(s, 0..self.shape.nodes, can_learn).is_empty() || self.has_due_call(s))
    }

    /// Returns whether a routine heartbeat may arrive on a link: see the option `one_order`.
    pub(crate) fn is_next_heartbeat(&self, s: &Rest, link: u8, first: &FirstNews) -> bool {
        let has_news = |&l: &u8| self.has_news_for(s, source(l), target(l), is_reply(l));
        !(self.scenario.options.one_order && self.shape.jobs)
            || s.nodes[target(link)].suspectable_after_pause != 0
            || (first.0.get().is_some() || has_news(&link))
                && *first.0.get_or_init(|| self.links_in_use(s).find(has_news)) == Some(link)
                && !self.jobs_are_busy(s)
                && !self.feeds_are_busy(s)
                && !self.has_due_call(s)
    }

    pub(crate) fn records(&self, s: &Rest, node: usize) -> &[Handover] {
        let (contents, id) = (&self.contents, s.nodes[node].state);
        if contents.outline(id).has_records { contents.facts(id).state.handovers() } else { &[] }
    }

    /// Returns the calls that a node may send now: its requests, and its answers to those of other nodes.
    fn calls_of(&self, s: &Rest, from: usize) -> Vec<Given> {
        let mut all: Vec<Given> = self.requests(s, from).map(|(_, request)| request).collect();
        if self.shape.views {
            all.extend(self.contents.statuses(s.nodes[from].state));
        }
        for asker in (0..self.shape.nodes).filter(|&node| s.runs(node)) {
            let asked = self
                .requests(s, asker)
                .map(|(_, request)| request)
                .filter(|given| usize::from(given.node) == from);
            for request in asked.filter(|request| !self.is_news(s, *request)) {
                all.extend(self.sent_after(s, request));
            }
        }
        all
    }

    /// Returns whether `is_sought` accepts an input that is due between these nodes. It reads no node beyond that.
    fn find_due(
        &self,
        s: &Rest,
        [senders, receivers]: Pairs,
        is_sought: &mut dyn FnMut(Due, Given) -> bool,
    ) -> bool {
        let is_for_them = |call: &Given| receivers.contains(&call.node.into());
        let heads = || {
            let heads = self.call_queues(s).map(|queue| queue[0]);
            heads.filter(|(from, it)| self.reaches(s, (*from).into(), it.node.into()))
        };
        let mut queued =
            heads().filter(|(from, call)| senders.contains(&(*from).into()) && is_for_them(call));
        if queued.any(|(_, call)| is_sought(Due::Repeated, call)) {
            return true;
        }
        for from in senders.filter(|&node| s.runs(node) && self.has_records(s, node..node + 1)) {
            let tidying = self.tidying(s, from).into_iter().map(|input| self.given(from, input));
            if tidying.filter(is_for_them).any(|it| self.is_news(s, it) && is_sought(Due::Tidying, it)) {
                return true;
            }
            if heads().any(|(sender, call)| [sender, call.node].contains(&(from as u8))) {
                continue;
            }
            for (repetition, request) in self.requests(s, from).filter(|it| is_for_them(&it.1)) {
                let mut is_it =
                    |kind, call| is_sought(kind, if self.shape.streams { repetition } else { call });
                let is_found = match self.is_news(s, request) {
                    true => is_it(Due::Repeated, request),
                    false => self.sent_after(s, request).filter(|it| self.is_news(s, *it)).any(|answer| {
                        is_it(if self.only_tidies(s, answer) { Due::Tidying } else { Due::Repeated }, answer)
                    }),
                };
                if is_found {
                    return true;
                }
            }
        }
        false
    }

    /// Returns the requests of a node that can arrive now, each behind the input that makes the node send it.
    fn requests<'a>(&'a self, s: &'a Rest, from: usize) -> impl Iterator<Item = (Given, Given)> {
        let inputs = [JobInput::Repeat].into_iter().chain(self.tidying(s, from));
        let inputs = inputs.map(move |input| self.given(from, input));
        inputs.flat_map(move |input| self.sent_after(s, input).map(move |request| (input, request)))
    }

    /// Returns the calls that a node sends when it gets an input, as far as they can arrive now.
    pub(super) fn sent_after<'a>(&'a self, s: &'a Rest, given: Given) -> impl Iterator<Item = Given> {
        let sent = self.calls_after(s, given).iter().copied();
        sent.filter(move |call| self.reaches(s, given.node.into(), call.node.into()))
    }

    /// Returns the outcomes that a node may tell the voters, as far as they can arrive now. Only a leader
    /// tells all voters. Here any node that knows the outcome may.
    fn outcomes<'a>(&'a self, s: &'a Rest, from: usize) -> impl Iterator<Item = Given> {
        self.contents.watch.note(s.nodes[from].state, Reading::All);
        let told = self.contents.outcomes.answer(s.nodes[from].state, |_| {
            let mut all = Vec::new();
            for record in self.records(s, from) {
                let Some(outcome) = record.outcome() else { continue };
                let call = Call::Decided { job: record.terms().job, outcome };
                all.extend(record.terms().voters().filter_map(|id| self.call_to(from, &id, &call)));
            }
            all
        });
        told.iter().copied().filter(move |call| self.reaches(s, from, call.node.into()))
    }

    /// Returns the time limits of the chosen records whose end would change their nodes.
    fn overdue(
        &self,
        s: &Rest,
        nodes: Range<usize>,
        is_chosen: impl Fn(usize, &Handover) -> bool,
    ) -> Vec<Given> {
        let mut all = Vec::new();
        for node in nodes.filter(|&node| s.runs(node)) {
            let open =
                self.records(s, node).iter().filter(|it| it.outcome().is_none() && is_chosen(node, it));
            all.extend(open.map(|record| self.given(node, JobInput::Overdue(record.terms().job))));
        }
        all.retain(|given| self.is_news(s, *given));
        all
    }

    /// Returns whether the time limit of a record ends a job, and begins no ballot.
    fn is_in_job(&self, s: &Rest, node: usize, record: &Handover) -> bool {
        let effects = &self.outcome_of(s, self.given(node, JobInput::Overdue(record.terms().job))).jobs;
        effects.iter().any(|effect| matches!(effect, JobEffect::Ended { .. }))
    }

    fn has_majority(&self, s: &Rest, node: usize, record: &Handover) -> bool {
        let voters = record.terms().voters().filter_map(|id| position_of(&id));
        voters.filter(|&voter| self.reaches(s, node, voter.into())).count() >= record.terms().majority()
    }

    pub(super) fn reaches(&self, s: &Rest, from: usize, to: usize) -> bool {
        to == from || to < self.shape.nodes && s.runs(to) && self.open_both(s, from, to)
    }

    /// Returns whether a running replica can execute an entry of its stream.
    pub(super) fn feeds_are_busy(&self, s: &Rest) -> bool {
        self.traffic(s).feeds.iter().enumerate().any(|(node, feed)| {
            feed.as_ref()
                .is_some_and(|it| !it.unread.is_empty() && s.runs(node) && self.open_both(s, node, it.source))
        })
    }

    pub(super) fn outcome_of(&self, s: &Rest, given: Given) -> &Outcome {
        self.contents.step(s.actor(given.node.into()), In::Job(given.input()))
    }

    pub(crate) fn given(&self, node: usize, input: JobInput) -> Given {
        Given::new(node, self.contents.job_inputs.id(ForJobs::Input(input)))
    }
}
