//! The steps in which the core of a linearizable node gets an input of its views.
//!
//! The real [`Watch`] decides when a node leads a ballot. What it does at once can happen at any moment. Its time
//! limits end when no message, stream or file can go on. With the budget `early_ballots` a member also stands at any
//! moment. A status is never queued: like a heartbeat, it arrives as its sender would write it now.

use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::{DataFiles, FaultKind, FirstViews, ScriptStep, node_id};
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::shell::{FoundFiles, In, position_of};
use crate::check::world::state::{Disk, OperatorPhase, Rest};
use crate::check::world::store::edit::Next;
use crate::check::world::store::traffic::Given;
use crate::check::world::{Move, World};
use crate::input::Input;
use crate::migration::JobInput;
use crate::pace::{CRON_MS, Millis};
use crate::shard::durability::Fsync;
use crate::views::{self, Call, Facts, Feed, Mistake, Plan, Watch};

/// A world has no clock, so only the order of the time limits matters.
const NODE_TIMEOUT_MS: Millis = 1000;
/// Each time limit of a watch ends within this time.
const LONGEST_WAIT_MS: Millis = 3 * NODE_TIMEOUT_MS;
/// The longest time between two looks that a watch does not take for a standstill.
const BETWEEN_LOOKS_MS: Millis = 4 * CRON_MS;

impl World {
    /// Finds the steps of the views and gates of all running nodes, except for those of time limits.
    pub(crate) fn view_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        for node in (0..self.shape.nodes).filter(|&node| s.runs(node)) {
            self.mark_moves(s, node, steps);
            self.ack_moves(s, node, steps);
            self.name_moves(s, node, steps);
            self.repetition_moves(s, node, steps);
            self.status_moves(s, node, steps);
            for input in self.inputs_of_watch(s, node, 0) {
                self.obey_watch(s, node, input, steps);
            }
            // Each ballot that adds no copy leads to another one, so this needs a limit.
            if self.limits_ballots(s) && !self.core(s, node).awaited_copies().is_empty() {
                self.give_view(s.next(), node, views::Input::Impatient, StepKind::Neither, steps);
            }
        }
    }

    /// Finds the steps in which a time limit of the views ends.
    pub(crate) fn view_limits(&self, s: &Rest, steps: &mut Events<'_>) {
        for node in (0..self.shape.nodes).filter(|&node| s.runs(node)) {
            for input in self.late_inputs(s, node) {
                self.obey_watch(s, node, input, steps);
            }
            let askers = (0..self.shape.operators)
                .filter(|&who| self.awaited_at(s, who).is_some_and(|it| it.0 == node));
            let askers = Vec::from_iter(askers);
            match self.keeper(s, node).withdrawal.clone() {
                Some(input) if askers.is_empty() => {
                    let mut next = s.next();
                    self.change_keeper(&mut next, node, |keeper| keeper.withdrawal = None);
                    self.give_view(next, node, input, StepKind::Fair, steps);
                }
                Some(_) => askers.into_iter().for_each(|who| self.sends_command(s, who, node, steps)),
                None => {}
            }
        }
    }

    /// Finds the ballots that begin although no time limit has ended. Each drops one member, or keeps all and adds
    /// the replicas that read the stream.
    pub(super) fn early_ballots(&self, s: &Rest, steps: &mut Events<'_>) {
        let is_lax = self.scenario.mistake == Some(Mistake::OutsiderStands);
        for node in (0..self.shape.nodes)
            .filter(|&it| s.runs(it) && self.can_spend_on_node(s, FaultKind::EarlyBallot, it))
        {
            let core = self.core(s, node);
            let Some(view) = core.shard_view().filter(|_| core.is_member() || is_lax) else { continue };
            let others = view.members().map(|member| member.node).filter(|id| *id != core.me());
            let readers = (0..self.shape.nodes).filter(|&it| self.source(s, it) == Some(node)).map(node_id);
            let adds = Plan { adds: readers.filter(|id| !view.names(*id)).collect(), ..Plan::default() };
            for plan in others.map(|id| Plan { drops: vec![id], ..Plan::default() }).chain([adds]) {
                let input = views::Input::Stand(plan, self.data(s, node).stream.offset as i64);
                let has_effect = self.is_news(s, self.given(node, JobInput::View(input.clone())));
                for next in self.spend_on_node(s, FaultKind::EarlyBallot, node).filter(|_| has_effect) {
                    self.give_view(next, node, input.clone(), StepKind::Fault, steps);
                }
            }
        }
    }

    /// Finds the steps in which a node names its copy, or saves its boot id.
    pub(crate) fn name_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let (core, facts) = (self.core(s, node), self.view_facts(s, node, &[]));
        if Watch::needs_name(core, &facts) {
            let (mut next, name) = (s.next(), self.name_of_data(s, node));
            if self.stream_spec().files == DataFiles::AppendOnly {
                self.make_durable(&mut next, node);
                self.change_keeper(&mut next, node, |keeper| keeper.filed_name = name);
            }
            self.give_view(next, node, views::Input::Named(name), StepKind::Fair, steps);
        }
        if let Some(input) = Watch::boot_change(core, &facts) {
            self.give_view(s.next(), node, input, StepKind::Fair, steps);
        }
    }

    /// Finds the step in which a node tells another how far its data goes. It does so as soon as it is asked.
    pub(crate) fn report_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        if self.core(s, node).owes_report() {
            let reach = self.view_facts(s, node, &[]).reach;
            self.give_view(s.next(), node, views::Input::Reaches(reach), StepKind::Fair, steps);
        }
    }

    /// Finds the step in which a node repeats its calls, or goes on with a first view.
    pub(crate) fn repetition_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        if !self.core(s, node).speaks_of_views() || self.gates(s).leads_to == Some(FirstViews::None) {
            return;
        }
        let name = 1 + node + self.shape.nodes * usize::from(self.keeper(s, node).foundings);
        let input = views::Input::Tend(name as u64);
        let given = self.given(node, JobInput::View(input.clone()));
        let mut next = s.next();
        if self.is_news(s, given) {
            self.change_keeper(&mut next, node, |keeper| keeper.foundings += 1);
        } else if !self.calls_help(s, given) {
            return;
        }
        self.give_view(next, node, input, StepKind::Fair, steps);
    }

    /// Returns whether an input makes its node send a call that changes something, or whose answer does. A node
    /// waits with that while its earlier calls and their answers are under way.
    fn calls_help(&self, s: &Rest, given: Given) -> bool {
        let node = usize::from(given.node);
        let is_under_way = |&(from, call): &(u8, Given)| {
            [from, call.node].contains(&given.node) && self.reaches(s, from.into(), call.node.into())
        };
        let helps = |call: Given| match self.view_call(call) {
            Some(Call::AskReach) if self.core(s, call.node.into()).peer(&node_id(node)).is_some() => {
                let to = usize::from(call.node);
                let report = self.core(s, to).report(Some(self.view_facts(s, to, &[]).reach));
                self.call_about_view(to, &node_id(node), &Call::Reach(report))
                    .is_some_and(|it| self.is_news(s, it))
            }
            _ => self.is_news(s, call) || self.sent_after(s, call).any(|answer| self.is_news(s, answer)),
        };
        !self.traffic(s).calls.iter().any(is_under_way) && self.sent_after(s, given).any(helps)
    }

    /// Finds the steps in which the status of a node arrives, or the status with which a peer answers it.
    pub(crate) fn status_moves(&self, s: &Rest, from: usize, steps: &mut Events<'_>) {
        for status in self.contents.statuses(s.nodes[from].state).iter().copied() {
            let to = status.node.into();
            if !self.reaches(s, from, to) || self.has_call_between(s, from, to) {
                continue;
            }
            let is_heeded = |it: &Given| {
                self.is_news(s, *it) && !self.repeats_reset(s, *it)
                    || self.sent_after(s, *it).any(|call| self.is_news(s, call))
            };
            let answers = self.outcome_of(s, status).statuses.iter().copied();
            if let Some(given) = std::iter::once(status).chain(answers).find(is_heeded) {
                self.take_job_step(s.next(), JobStep::Gets(given), StepKind::Fair, steps);
            }
        }
    }

    /// Returns whether a status would only take back the news of a RESET, which the call behind it brings again.
    fn repeats_reset(&self, s: &Rest, given: Given) -> bool {
        let Some(JobInput::View(views::Input::Called(from, Call::Status { status, .. }))) =
            self.contents.job_inputs.get(given.input()).input()
        else {
            return false;
        };
        let resets = position_of(from).is_some_and(|it| self.core(s, it.into()).resetting.contains(from));
        resets && self.core(s, given.node.into()).status_of(from) == Some(status)
    }

    /// Returns whether a call is under way between two nodes, in either direction.
    pub(crate) fn has_call_between(&self, s: &Rest, a: usize, b: usize) -> bool {
        let mut ends = self.traffic(s).calls.iter().map(|(from, call)| [*from, call.node].map(usize::from));
        ends.any(|ends| ends == [a, b] || ends == [b, a])
    }

    /// Returns the node at which the next command of an operator waits for the views, with the input that it causes.
    fn awaited_at(&self, s: &Rest, who: usize) -> Option<(usize, views::Input)> {
        let operator = s.operators[who];
        let line = self.scripts[who].lines[usize::from(operator.at)].as_ref();
        let ScriptStep::Command { at, input: Input::Command { command, .. }, .. } = line? else {
            return None;
        };
        let keys = self.contents.keyspace(s.key_mask(*at));
        let input = self.core(s, *at).view_input_before(command, self.config(s, *at), &keys)?;
        (operator.phase == OperatorPhase::Works).then_some((*at, input))
    }

    /// Finds the step in which a command asks the views for what it waits for. Returns whether it waits.
    pub(super) fn awaits_view(&self, s: &Rest, who: usize, steps: &mut Events<'_>) -> bool {
        let Some((node, input)) = self.shape.views.then(|| self.awaited_at(s, who)).flatten() else {
            return false;
        };
        let (given, withdrawal) = (self.given(node, JobInput::View(input.clone())), input.withdrawal());
        if self.keeper(s, node).withdrawal != withdrawal
            || self.is_news(s, given)
            || self.calls_help(s, given)
        {
            let mut next = s.next();
            self.change_keeper(&mut next, node, |keeper| keeper.withdrawal = withdrawal);
            self.give_view(next, node, input, StepKind::Fair, steps);
        }
        true
    }

    /// Adds the step in which a node gets an input of its views, after the fsync that this may need.
    pub(super) fn give_view(
        &self,
        mut next: Next,
        node: usize,
        input: views::Input,
        kind: StepKind,
        steps: &mut Events<'_>,
    ) {
        let s = steps.from;
        let is_ballot = matches!(input, views::Input::Stand(..));
        let input = match is_ballot
            && Watch::syncs_before(&input, self.core(s, node), &self.view_facts(s, node, &[]))
        {
            true => {
                self.make_durable(&mut next, node);
                ForJobs::AfterFsync(JobInput::View(input))
            }
            false => ForJobs::Input(JobInput::View(input)),
        };
        let given = Given::new(node, self.contents.job_inputs.id(input));
        self.take_job_step(next, JobStep::Gets(given), kind, steps);
    }

    fn obey_watch(&self, s: &Rest, node: usize, input: views::Input, steps: &mut Events<'_>) {
        let next = match input {
            _ if input.begins_ballot() && !self.may_stand(s, node, &input) => None,
            _ if input.begins_ballot() && self.limits_ballots(s) => {
                self.spend_on_node(s, FaultKind::Ballot, node).next()
            }
            _ => Some(s.next()),
        };
        next.into_iter().for_each(|next| self.give_view(next, node, input.clone(), StepKind::Fair, steps));
    }

    /// A node that is cut off from its quorum, and has not noticed that, would stand again without end.
    fn may_stand(&self, s: &Rest, node: usize, input: &views::Input) -> bool {
        let core = self.core(s, node);
        let answers = |id: &crate::NodeId| position_of(id).is_some_and(|it| self.reaches(s, node, it.into()));
        let can_end = || core.shard_view().is_some_and(|view| view.is_quorum(answers));
        let given = self.given(node, JobInput::View(input.clone()));
        self.gates(s).leads_to != Some(FirstViews::Alone)
            && (!core.is_choosing_view() || can_end())
            && (self.is_news(s, given) || self.calls_help(s, given))
    }

    fn limits_ballots(&self, s: &Rest) -> bool {
        !self.scenario.faults.ballots.0.is_empty() && self.gates(s).leads_to.is_none()
    }

    /// Returns whether a node would lead a ballot, and only the budget `ballots` forbids that.
    pub(crate) fn lacks_ballot(&self, s: &Rest) -> bool {
        let stands = |node: usize| {
            let mut inputs = self.inputs_of_watch(s, node, LONGEST_WAIT_MS).into_iter();
            inputs.any(|it| it.begins_ballot() && self.may_stand(s, node, &it))
        };
        let is_barred = |&node: &usize| s.runs(node) && !self.can_spend_on_node(s, FaultKind::Ballot, node);
        self.limits_ballots(s) && (0..self.shape.nodes).filter(is_barred).any(stands)
    }

    fn late_inputs(&self, s: &Rest, node: usize) -> Vec<views::Input> {
        match self.inputs_of_watch(s, node, 0).is_empty() {
            true => self.inputs_of_watch(s, node, LONGEST_WAIT_MS),
            false => Vec::new(),
        }
    }

    /// Returns the first inputs about ballots that the watch of a node gives if nothing happens for this time.
    fn inputs_of_watch(&self, s: &Rest, node: usize, wait_ms: Millis) -> Vec<views::Input> {
        let core = self.core(s, node);
        let is_barred = self.limits_ballots(s) && !self.can_spend_on_node(s, FaultKind::Ballot, node);
        let may_lead = core.is_member() || core.view_setting() == views::Setting::Auto;
        if !may_lead || wait_ms == 0 && is_barred && core.awaited_copies().is_empty() {
            return Vec::new();
        }
        let mut watch = Watch::default();
        let look = |waited_ms: Millis| {
            let feed = |reader: usize| Feed {
                node: node_id(reader),
                is_online: self.online(s, reader).is_some(),
                silent_ms: if self.reaches(s, node, reader) { 0 } else { waited_ms },
            };
            let feeds = Vec::from_iter(
                (0..self.shape.nodes).filter(|&it| self.source(s, it) == Some(node)).map(feed),
            );
            let facts = Facts { now: LONGEST_WAIT_MS + waited_ms, ..self.view_facts(s, node, &feeds) };
            let mut inputs = watch.look(core, self.config(s, node), &facts);
            inputs.retain(|it| {
                !matches!(it, views::Input::Tend(_) | views::Input::Boot(_) | views::Input::Reaches(_))
            });
            inputs
        };
        let times = (0..=wait_ms).step_by(BETWEEN_LOOKS_MS as usize);
        times.map(look).find(|inputs| !inputs.is_empty()).unwrap_or_default()
    }

    /// Returns what the shell of a node knows, except for the time.
    fn view_facts<'a>(&'a self, s: &'a Rest, node: usize, feeds: &'a [Feed]) -> Facts<'a> {
        let (data, keeper) = (self.data(s, node), self.keeper(s, node));
        let (log, offset) = (self.log(s, node), data.stream.offset as i64);
        Facts {
            now: 0,
            node_timeout_ms: NODE_TIMEOUT_MS,
            random: 0,
            boot: data.files.as_ref().map_or(0, |files| files.boot),
            log: (log, self.last_group(s, node)),
            syncs_each_write: log.syncs_always,
            syncs_as_master: log.is_on && Fsync::of(self.appendfsync(s), true) == Fsync::Always,
            reach: data.lineage.progress(&data.stream),
            is_saved: s.nodes[node].disk != Disk::Behind,
            lacks_write: data.lineage.lacks_write(),
            is_replaced: data.dump.is_some() || data.lineage.is_emptied(),
            takes_old_files: !self.config(s, node).rules.start_asks_peers,
            offset,
            has_confirmed_all: keeper.confirmer.confirmation().is_some_and(|it| it.offset == offset),
            has_open_split: false,
            gate: &keeper.gate,
            feeds,
            foreign: &[],
        }
    }

    /// Returns what the views of a node that starts hear of its files.
    pub(super) fn found_files(&self, s: &Rest, node: usize) -> Option<FoundFiles> {
        let (saved, keeper) = (self.contents.saved.get(s.nodes[node].saved), self.keeper(s, node));
        let are_old = saved.has_view && views::joins_at_once(&self.inquire(s, node).1) == Some(true);
        let boot = self.data(s, node).files.as_ref()?.boot;
        saved.has_copy.then(|| FoundFiles {
            reach: self.own(s, node, false).loaded,
            is_cut: keeper.is_cut,
            files: views::Files { copy: keeper.filed_name, boot, are_old },
        })
    }

    /// Lets a node that shuts down tell its next start that no write is without its fsync.
    pub(super) fn end_views(&self, next: &mut Next, node: usize) {
        if self.core(next, node).has_named_copy() && self.stream_spec().files == DataFiles::AppendOnly {
            let given = self.given(node, JobInput::View(views::Input::Boot(None)));
            let outcome = self.contents.step(next.actor(node), In::Job(given.input()));
            self.land(next, node, outcome);
        }
    }

    /// Returns whether a ballot, a mark or a file can go on. The time limits of jobs and of manual failovers are
    /// longer than that takes.
    pub(super) fn views_are_busy(&self, s: &Rest) -> bool {
        let is_busy = |node: usize| {
            let may_begin = |it: &views::Input| !it.begins_ballot() || self.may_stand(s, node, it);
            self.gate_is_busy(s, node)
                || self.data(s, node).files.as_ref().is_some_and(|files| files.buffered.is_some())
                || self.inputs_of_watch(s, node, 0).iter().any(may_begin)
        };
        let can_arrive = |&(from, call): &(u8, Given)| self.reaches(s, from.into(), call.node.into());
        self.shape.views
            && (self.traffic(s).calls.iter().any(can_arrive)
                || self.feeds_are_busy(s)
                || (0..self.shape.nodes).any(|node| s.runs(node) && is_busy(node)))
    }

    /// Drops the calls about views that can change nothing any more.
    pub(super) fn drop_old_calls(&self, s: &mut Rest) {
        let is_old = |s: &Rest, call: Given| {
            self.view_call(call).is_some_and(|it| !self.core(s, call.node.into()).may_heed(it))
        };
        for &(_, call) in &self.traffic(s).calls {
            if is_old(s, call) {
                self.dequeue(s, call);
            }
        }
    }

    /// Returns the call about views that an input delivers.
    pub(crate) fn view_call(&self, given: Given) -> Option<&Call> {
        match self.contents.job_inputs.get(given.input()).input()? {
            JobInput::View(views::Input::Called(_, call)) => Some(call),
            _ => None,
        }
    }

    pub(super) fn call_about_view(&self, from: usize, to: &crate::NodeId, call: &Call) -> Option<Given> {
        self.contents.call_about_view(node_id(from), to, call)
    }

    /// Returns the input of the views that a step gives to a node.
    pub(crate) fn view_input_of(&self, what: Move) -> Option<&views::Input> {
        let Move::Job(JobStep::Gets(given)) = what else { return None };
        match self.contents.job_inputs.get(given.input()).input()? {
            JobInput::View(input) => Some(input),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
