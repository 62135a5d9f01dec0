//! The map from a real node to all of `job.spec` but its ballots.

use super::explain::Question;
use super::{Cause, Moment, Seen, happening, majority_for};
use crate::check::spec::finite::{Bits, Finite};
use crate::check::spec::part::NODES;
use crate::migration::{
    Call, End, Handover, Job, JobEffect, JobInput, Lead, Message, Notice, Outcome, Role, Stage, Wait,
};
use crate::state::{NodeState, Peer};
use crate::types::slot::SlotSet;

/// What a node has known, although a crash or the end of its record may have made it forget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::check::spec) struct History {
    pub(in crate::check::spec) stays: bool,
    pub(in crate::check::spec) moves: bool,
    pub(in crate::check::spec) acted: bool,
    pub(in crate::check::spec) abandoned: bool,
    pub(in crate::check::spec) past: bool,
    /// The slots have moved on, so only an open record still concerns them.
    pub(in crate::check::spec) is_superseded: bool,
}

/// What a message or a record also says if it says the first fact. The sender must know these too.
const IMPLIED: [(&str, &[&str]); 5] = [
    ("moves", &["offered"]),
    ("offered", &["frozen", "retired"]),
    ("frozen", &["announced"]),
    ("announced", &["copied"]),
    ("stays", &["acted"]),
];

/// The state of the node and some facts, while they are collected.
struct Picture<'a> {
    seen: &'a Seen<'a>,
    finite: &'a Finite,
    bits: Bits,
}

impl Seen<'_> {
    /// Returns the new history and the actions, or `None` if the input is impossible.
    pub(super) fn check_shards(&self, chosen: Option<Outcome>) -> Result<Option<(History, u64)>, String> {
        let finite = &Finite::new(&NODES, &[self.terms.voters().count()], &[("T", self.target())]);
        let history = self.history.unwrap_or_default();
        let [mut before, mut after] =
            [self.before, self.after].map(|moment| Picture::of(self, finite, moment));
        before.history(history);
        before.input();
        after.outputs();
        let past = history.past || self.forgets() && self.before.saved.is_some_and(|it| it.side.is_some());
        after.of_node("past", self.me, past);

        let me = self.me;
        let mut may = self.optional_events();
        may.extend(chosen.map(majority_for));
        let must = self.events();
        let question = Question { me, before: before.bits, after: after.bits, may, must };
        let answer = question.answer(finite);
        if self.history.is_some() && !answer.is_possible {
            return Ok(None);
        }
        let complaint = |question: &Question| question.complaint(finite, &|_, at| self.node_name(at));
        let (end, mut actions) = answer.explained.ok_or_else(|| complaint(&question))?;
        self.check_epochs()?;
        let [stays, moves, acted, abandoned] =
            ["stays", "moves", "acted", "abandoned"].map(|it| end.get(finite.bit(it, &[])));
        let must = self.services();
        if !must.is_empty() {
            let question = Question { me, before: end.clone(), after: end, may: Vec::new(), must };
            actions |= question.answer(finite).explained.ok_or_else(|| complaint(&question))?.1;
        }
        Ok(Some((History { stays, moves, acted, abandoned, past, ..history }, actions)))
    }

    /// Returns what the shell says with the input, and what the step has done that an action needs.
    fn optional_events(&self) -> Vec<&'static str> {
        let (Self { before, after, .. }, name) = (self, self.terms.job);
        let input = self.step.cause.job_input();
        let is_stored = |job| {
            (input == Some(&JobInput::ProceedAll) || input == Some(&JobInput::Proceed(job)))
                && before.memory.job(&job).is_some_and(|it| it.waits_for() == Some(Wait::Durable))
        };
        let brings_data = matches!(self.step.cause, Cause::Restart)
            || matches!(input, Some(JobInput::FromMaster(_) | JobInput::Loaded(_)));
        // The target saves its record only with its proposal.
        let has_terms =
            self.me == self.target() || matches!(input, Some(JobInput::FromMaster(Notice::Handover(_))));
        let has_moved = before.record.is_some_and(|it| it.moved_at().is_some());
        let has_old_copy =
            self.side() == Some(Role::Source) && has_moved && after.has_keys && self.history.is_some();
        let is_snapshot = |effect: &JobEffect| match effect {
            JobEffect::SendSnapshot { job, slots } => *job == name && self.are_all_slots(slots),
            _ => false,
        };
        happening([
            ("snapshot", self.step.job_effects().any(is_snapshot)),
            ("promotion", !before.memory.is_master() && after.memory.is_master()),
            ("demotion", before.memory.is_master() && !after.memory.is_master()),
            (
                "import",
                brings_data
                    || before.job.is_some()
                    || self.has_second_copy(*before) && is_stored(name.of_second_copy()),
            ),
            ("durable", is_stored(name)),
            ("terms", has_terms),
            ("take", self.takes_slots()),
            ("no_keys", !before.has_keys || !before.record.is_some_and(Handover::is_open)),
            (
                "tidy",
                [Some(&JobInput::Tidy), Some(&JobInput::TidyUp(name))].contains(&input) && !has_old_copy,
            ),
        ])
    }

    /// Returns what the step has done that an action must allow.
    fn events(&self) -> Vec<&'static str> {
        let is_restart = matches!(self.step.cause, Cause::Restart);
        let node = self.before.memory;
        let loads = matches!(self.step.cause.job_input(), Some(JobInput::Loaded(_)))
            && node.started
            && !node.is_master();
        happening([
            ("restart", is_restart),
            ("loaded", loads && self.side().is_some()),
            ("votes_lost", self.forgets()),
            ("offer", self.offer(self.terms.job).is_some()),
            ("delete", self.deletes_keys() || self.goes_on_without_keys()),
            ("new_epoch", self.side() == Some(Role::Source) && !is_restart && self.claims_at_new_epoch()),
        ])
    }

    /// Returns what the node does for others until its next step.
    fn services(&self) -> Vec<&'static str> {
        let node = self.after.memory;
        let mut events = self.served_requests();
        if node.is_master() && (node.gives_full_copies() || node.may_feed(self.step.config, None, true)) {
            events.push("full_copy");
        }
        events
    }

    fn forgets(&self) -> bool {
        self.before.saved.is_some() && self.after.saved.is_none()
    }

    fn are_all_slots(&self, slots: &SlotSet) -> bool {
        slots.iter().eq(self.terms.slots.iter())
    }

    /// Checks the conditions of `freeze` and `offer` about epochs, and that a node keeps the epochs
    /// that it `knows` until then.
    fn check_epochs(&self) -> Result<(), String> {
        let (known, current) = (self.before.memory.max_epoch(), self.after.memory.current_epoch);
        let tells_less = |it: &JobEffect| matches!(it, JobEffect::Send { message: Message::Frozen { epoch, .. }, .. } if *epoch < known);
        let is_told_more = matches!(self.step.cause.job_input(), Some(JobInput::Received { job, message: Message::Frozen { epoch, .. } })
            if *job == self.terms.job && *epoch > current && self.after.job.is_some_and(|it| it.stage == Stage::Securing));
        let is_too_low = self.offer(self.terms.job).is_some_and(|epoch| epoch <= known || current < epoch);
        let [old, new] = [self.before.memory, self.after.memory];
        let goes_back = self.after.job.is_some_and(Job::may_give_up)
            && (current < old.current_epoch || new.myself().config_epoch < old.myself().config_epoch);
        match self.step.job_effects().any(tells_less) || goes_back || is_told_more || is_too_low {
            true => Err("The epoch of the move is not above each epoch that source and target know.".into()),
            false => Ok(()),
        }
    }

    /// The shard of the node, unless it is a witness or another job may concern the slots.
    pub(super) fn side(&self) -> Option<Role> {
        let is_open = self.before.record.into_iter().chain(self.after.record).any(Handover::is_open);
        let side = if self.me < self.target() { Role::Source } else { Role::Target };
        (self.me < self.terms.members().count()
            && (is_open || self.history.is_some_and(|it| !it.is_superseded)))
        .then_some(side)
    }

    fn claims(&self, node: &NodeState) -> bool {
        node.is_master() && self.terms.slots.iter().any(|slot| node.myself().slots.contains(slot))
    }

    /// An import counts when it is proposed, because the node takes that epoch later.
    fn claims_at_new_epoch(&self) -> bool {
        let (before, after) = (self.before.memory, self.after.memory);
        let epoch = after.myself().config_epoch;
        let mut imports = after.handovers().iter().filter(|record| record.side == Some(Role::Target));
        let has_risen =
            epoch > before.myself().config_epoch && imports.clone().all(|it| it.moved_at() != Some(epoch));
        self.claims(after)
            && (!self.claims(before) || has_risen || imports.any(|it| self.offer(it.terms.job).is_some()))
    }

    /// Whether the disk has the slots at this node and at the epoch of the move, unless they have moved on.
    fn takes_slots(&self) -> bool {
        let (node, Some(epoch)) = (self.after.disk, self.after.saved.and_then(Handover::moved_at)) else {
            return false;
        };
        let is_placed = |slot| {
            node.owner(slot).is_some_and(|it| {
                it.config_epoch >= epoch && (it.id == node.me() || self.terms.members().all(|id| id != it.id))
            })
        };
        node.is_master() && self.terms.slots.iter().all(is_placed)
    }

    /// Whether the job deletes keys. Those of a slot that a claim from outside the job or of a successor
    /// has taken do not count, and neither do those of a broken second copy.
    fn deletes_keys(&self) -> bool {
        let is_early = self.before.job.is_some_and(|job| job.role == Role::Source && job.may_give_up());
        let is_foreign = |slot| {
            self.after.memory.owner(slot).is_some_and(|it| {
                let is_successor = it.id != self.after.memory.me()
                    && self.terms.source.contains(&it.id) == (self.me < self.target())
                    && (self.claims(self.before.memory)
                        || self.before.record.is_some_and(|it| !it.is_open()));
                is_successor || self.terms.members().all(|id| id != it.id)
            })
        };
        self.side().is_some()
            && self.step.deleted().any(|slot| self.terms.slots.contains(slot) && !is_foreign(slot))
            && !(is_early && self.step.cause.is_of_bus() || self.has_second_copy(self.before))
    }

    /// Whether source or target loses keys for any reason, and keeps a job that it could give up.
    fn goes_on_without_keys(&self) -> bool {
        self.after.job.is_some_and(Job::may_give_up)
            && (matches!(self.step.cause.job_input(), Some(JobInput::Flushed))
                || self.step.deleted().any(|slot| self.terms.slots.contains(slot)))
    }

    fn has_second_copy(&self, moment: Moment<'_>) -> bool {
        moment.memory.jobs().iter().any(|it| {
            it.role != Role::Source && it.name != self.terms.job && it.name == self.terms.job.of_second_copy()
        })
    }
}

impl<'a> Picture<'a> {
    /// Returns what is given, the state of the node, and the facts that it remembers.
    fn of(seen: &'a Seen<'a>, finite: &'a Finite, moment: Moment<'_>) -> Self {
        let (mut picture, terms) = (Self { seen, finite, bits: finite.nothing() }, seen.terms);
        for node in 0..terms.members().count() {
            picture.of_node("named", node, true);
            picture.of_node(if node < seen.target() { "source" } else { "target" }, node, true);
        }
        let (saved, stage) = (moment.saved.filter(|it| it.side.is_some()), moment.job.map(|job| job.stage));
        // A source that has given its last slots away joins the target's shard, and can be elected there.
        let is_later = |it: &Peer| {
            it.id != moment.disk.me()
                && saved.and_then(Handover::moved_at).is_some_and(|epoch| it.config_epoch > epoch)
        };
        let is_at_source =
            |slot| moment.disk.owner(slot).is_some_and(|it| terms.source.contains(&it.id) && !is_later(it));
        let has_import =
            || moment.has_keys && saved.is_some_and(Handover::is_open) && !seen.has_second_copy(moment);
        let is_late = matches!(stage, None | Some(Stage::Frozen | Stage::Withdrawing | Stage::Deciding));
        for (name, holds) in [
            ("record", saved.is_some()),
            ("doubt", saved.is_some_and(|it| it.outcome.is_none())),
            ("open", saved.is_some_and(|it| !it.is_applied)),
            ("owns", seen.side() == Some(Role::Source) && terms.slots.iter().any(is_at_source)),
            ("master", moment.memory.is_master()),
            (
                "forwards",
                moment.job.is_some_and(|job| job.forwards_writes() && seen.are_all_slots(&job.slots)),
            ),
            ("early", !is_late && moment.job.is_some_and(|job| job.role != Role::Tracking)),
            ("imports", terms.target.contains(&moment.memory.me()) && (moment.job.is_some() || has_import())),
            ("stored", matches!(stage, Some(Stage::Confirming | Stage::Deciding | Stage::Saved))),
        ] {
            picture.of_node(name, seen.me, holds);
        }
        stage.into_iter().for_each(|stage| picture.stage(stage));
        moment.record.into_iter().for_each(|record| picture.record(record, stage));
        let has_taken = seen.side() == Some(Role::Target) && seen.claims(moment.memory);
        picture.fact("moves", has_taken);
        picture.fact("acted", has_taken);
        picture
    }

    fn stage(&mut self, stage: Stage) {
        match stage {
            Stage::Enlisting | Stage::CatchingUp | Stage::WaitingForPaused | Stage::Saving => {
                self.fact("copied", true)
            }
            Stage::WaitingToFreeze => {
                (0..self.seen.target()).for_each(|node| self.of_node("confirmed", node, true))
            }
            Stage::Frozen | Stage::Withdrawing => self.fact("frozen", true),
            _ => {}
        }
    }

    fn record(&mut self, record: &Handover, stage: Option<Stage>) {
        self.fact("announced", true);
        self.fact("frozen", record.side == Some(Role::Target));
        self.fact("acted", record.side.is_some() && record.is_applied);
        self.outcome(record.outcome);
        self.proposal(record.accepted());
        if let Some(Lead::Preparing(Some((_, latest)))) = record.lead {
            self.proposal(Some(latest));
        }
        for node in record.heard.iter().filter_map(|id| self.seen.position(id)) {
            match (stage, record.side, record.outcome) {
                (Some(Stage::Announcing | Stage::Securing | Stage::Confirming), ..) => {
                    self.of_node("confirmed", node, true)
                }
                (_, Some(_), None) => {}
                (_, Some(Role::Target), _) if !record.is_applied => self.fact("gone", true),
                _ => self.settled(node),
            }
        }
    }

    /// Adds what the node knows from its disk and from earlier steps.
    fn history(&mut self, history: History) {
        let Seen { before, me, .. } = *self.seen;
        if let Some(saved) = before.saved.filter(|_| self.seen.history.is_some()) {
            self.record(saved, None);
        }
        let History { stays, moves, acted, abandoned, past, .. } = history;
        for (name, holds) in [("stays", stays), ("moves", moves), ("acted", acted), ("abandoned", abandoned)]
        {
            self.fact(name, holds);
        }
        self.of_node("past", me, past);
    }

    fn input(&mut self) {
        let seen = self.seen;
        seen.received().into_iter().for_each(|(from, call)| self.call(from, seen.me, call));
        let has_record = seen.before.record.is_some_and(|record| record.side.is_some());
        match seen.step.cause.job_input() {
            Some(JobInput::Received { job, message }) if *job == seen.terms.job => self.message(message),
            Some(JobInput::FromMaster(notice)) => self.notice(notice, has_record),
            // Only a master that has acted gives a full copy, or executes FLUSHALL.
            Some(JobInput::Loaded(_) | JobInput::Flushed) => self
                .fact("acted", has_record && seen.before.memory.started && !seen.before.memory.is_master()),
            _ => {}
        }
    }

    fn outputs(&mut self) {
        let seen = self.seen;
        seen.sent().for_each(|(to, call)| self.call(seen.me, to, call));
        for effect in seen.step.job_effects() {
            match effect {
                JobEffect::Send { job, message } if *job == seen.terms.job => self.message(message),
                JobEffect::TellReplicas(notice) => {
                    self.notice(notice, seen.after.record.is_some_and(|it| it.side.is_some()))
                }
                JobEffect::Ended { job, end, .. }
                    if job.name == seen.terms.job && job.role == Role::Source =>
                {
                    self.fact(if *end == End::Success { "moves" } else { "stays" }, true)
                }
                _ => {}
            }
        }
    }

    fn call(&mut self, from: usize, to: usize, call: &Call) {
        self.fact("announced", true);
        match *call {
            Call::Confirm(_) | Call::Prepare { .. } | Call::Accepted { .. } | Call::Refused { .. } => {}
            Call::Confirmed(_) => self.of_node("confirmed", from, true),
            Call::Promise { accepted, .. } => self.proposal(accepted.map(|(_, outcome)| outcome)),
            Call::Accept { outcome, .. } => self.proposal(Some(outcome)),
            Call::Decided { outcome, .. } => self.outcome(Some(outcome)),
            Call::Inquire { outcome, .. } => {
                self.outcome(outcome);
                self.fact("retired", to != 0 && to != self.seen.target());
            }
            Call::Settled(_) => self.settled(from),
            Call::Lacks(_) => self.fact("moves", true),
            Call::Gone(_) => self.fact("gone", from < self.seen.target()),
        }
    }

    fn message(&mut self, message: &Message) {
        match message {
            Message::SnapshotEof | Message::RequestPause => self.fact("copied", true),
            Message::Frozen { .. } => self.fact("frozen", true),
            Message::Decided(outcome) => self.outcome(Some(*outcome)),
            _ => {}
        }
    }

    fn notice(&mut self, notice: &Notice, has_record: bool) {
        let name = self.seen.terms.job;
        match notice {
            Notice::Copied(job) => self.fact("copied", *job == name),
            Notice::Handover(terms) => self.fact(
                if self.seen.me < self.seen.target() { "announced" } else { "frozen" },
                terms.job == name,
            ),
            Notice::Settled { job, outcome } if *job == name => {
                self.outcome(Some(*outcome));
                self.fact("acted", true);
            }
            Notice::Finished { job, .. } => self.fact("acted", *job == name && has_record),
            _ => {}
        }
    }

    fn settled(&mut self, node: usize) {
        let is_member = (1..self.seen.terms.members().count()).contains(&node);
        self.fact("over", node == 0);
        self.of_node("settled", node, is_member);
        self.fact("retired", is_member);
    }

    fn proposal(&mut self, outcome: Option<Outcome>) {
        self.fact("offered", outcome.is_some_and(|it| it != Outcome::Stayed));
    }

    fn outcome(&mut self, outcome: Option<Outcome>) {
        self.fact(if outcome == Some(Outcome::Stayed) { "stays" } else { "moves" }, outcome.is_some());
    }

    fn fact(&mut self, name: &str, holds: bool) {
        if holds {
            self.bits.set(self.finite.bit(name, &[]), true);
            let implied = IMPLIED.iter().filter(|(first, _)| *first == name).flat_map(|(_, rest)| *rest);
            implied.for_each(|name| self.fact(name, true));
        }
    }

    fn of_node(&mut self, name: &str, node: usize, holds: bool) {
        if holds {
            self.bits.set(self.finite.bit(name, &[node]), true);
        }
    }
}
