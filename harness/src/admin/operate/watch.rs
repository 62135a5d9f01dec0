//! Follows one job of an atomic migration until neither side works on it, and cancels it where the
//! servers would go on without end.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use slotproof_model::recipe::Atomic;
use slotproof_model::{NodeId, SlotSet};

use crate::admin::manager::jobs::{self, Cancel, MAX_ATTEMPTS, Phase, Record};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{Console, JobProgress, Survey};
use crate::admin::observe::Reading;
use crate::admin::{Error, Result, failed};

/// The first and the longest pause between two looks at a job.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);
/// How often the keys at the target are counted.
const COUNT_PERIOD: Duration = Duration::from_secs(1);
/// How long a job may take to end after a cancel. The pause of a source lasts 10 s by default.
const END_LIMIT: Duration = Duration::from_secs(60);

/// Why the tool ends a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The operator has asked for it.
    Stopped,
    /// The job has made no progress in the time limit.
    Stalled,
    /// A Redis target has failed again and again.
    Repeats,
}

/// One job, and what was seen of it.
pub(super) struct Watch {
    /// It becomes the hand-over when a node says that the job is one.
    pub(super) atomic: Atomic,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) slots: SlotSet,
    /// The name of the job. Valkey does not answer a start with it, and a reply may be lost. Then the
    /// job is the one for these slots that is not in `older`.
    pub(super) id: Option<String>,
    pub(super) older: BTreeSet<String>,
    /// Whether this run has started the job. Ctrl-C cancels no other job.
    pub(super) is_own: bool,
    /// The number of keys of the slots at the source, before the job.
    pub(super) keys: usize,
    /// The number of all keys at a Redis target, before the job.
    pub(super) keys_at_target: usize,
    /// The last records of both sides. Redis replaces its reason at a cancel, so those are left out.
    pub(super) export: Option<Record>,
    pub(super) import: Option<Record>,
    /// Whether a side has not answered at some time.
    pub(super) was_silent: bool,
    pub(super) cause: Option<Cause>,
}

impl Watch {
    pub(super) fn new(atomic: Atomic, (from, to): (NodeId, NodeId), slots: &SlotSet) -> Self {
        Self {
            atomic,
            from,
            to,
            slots: slots.clone(),
            id: None,
            older: BTreeSet::new(),
            is_own: false,
            keys: 0,
            keys_at_target: 0,
            export: None,
            import: None,
            was_silent: false,
            cause: None,
        }
    }

    /// Asks both sides, and returns the records of those that still work on the job.
    pub(super) fn live_sides(&mut self, survey: &mut Survey) -> Vec<Record> {
        // The source ends a successful job after the target, so it is asked last.
        let import = self.ask(survey, self.to);
        // A Redis target tries again with the replica that has replaced the source.
        if let Some((from, _)) = import.as_ref().and_then(|import| import.sides)
            && from != self.from
        {
            (self.from, self.export) = (from, None);
        }
        let export = self.ask(survey, self.from);
        import.into_iter().chain(export).filter(Record::is_live).collect()
    }

    /// Returns a node's record of the job, and keeps it.
    fn ask(&mut self, survey: &mut Survey, at: NodeId) -> Option<Record> {
        let Ok(Ok(records)) = survey.peer(&at).and_then(|peer| peer.jobs_of(at, self.atomic)) else {
            self.was_silent = true;
            return None;
        };
        // A target that has lost the keys of a decided hand-over gets them again, in a job of another name.
        let is_second_copy = |r: &&Record| {
            let is_new = Some(&r.id) != self.id.as_ref() && !self.older.contains(&r.id);
            is_new && r.imports(&self.slots)
        };
        if let Some(copy) = records.iter().find(is_second_copy).filter(|_| self.atomic == Atomic::HandOver) {
            self.older.extend(self.id.replace(copy.id.clone()));
        }
        let record = records.into_iter().find(|r| match &self.id {
            Some(id) => r.id == *id,
            None => !self.older.contains(&r.id) && r.slots() == self.slots,
        })?;
        self.id = Some(record.id.clone());
        if record.atomic == Atomic::HandOver {
            self.atomic = Atomic::HandOver;
        }
        let kept = if record.is_import { &mut self.import } else { &mut self.export };
        let is_own_cancel = self.cause.is_some() && record.phase == Phase::Cancelled;
        if !(is_own_cancel && kept.as_ref().is_some_and(|kept| !kept.reason.is_empty())) {
            *kept = Some(record.clone());
        }
        // A target that has become a replica only tracks what its new master does.
        Some(record).filter(|r| r.phase != Phase::Tracking)
    }

    /// Returns when no side that answers works on the job. `done` has the number of slots that earlier
    /// jobs have moved, and the number of all.
    ///
    /// # Errors
    /// When the job should end and goes on.
    pub(super) fn follow(
        &mut self,
        console: &mut dyn Console,
        survey: &mut Survey,
        stall_time: Duration,
        done: (usize, usize),
    ) -> Result<()> {
        let (mut pause, mut copied, mut first_retry) = (FIRST_PAUSE, 0, None);
        let (mut phase, mut advanced, mut counted) = (Phase::Starting, Instant::now(), Instant::now());
        let (mut ending, mut looked) = (None::<Instant>, Instant::now());
        loop {
            let live = self.live_sides(survey);
            let Some(now) = live.iter().map(|r| r.phase).min() else { return Ok(()) };
            let is_new = std::mem::replace(&mut phase, now) != now;
            if is_new {
                advanced = Instant::now();
            }
            // No count delays a hand-over, because clients wait for it.
            if phase != Phase::HandingOver && (is_new || counted.elapsed() >= COUNT_PERIOD) {
                let before = std::mem::replace(&mut copied, self.copied(survey).unwrap_or(0));
                if copied > before && phase == Phase::Copying {
                    advanced = Instant::now();
                }
                counted = Instant::now();
            }
            let (from, to) = (jobs::called(survey, &self.from), jobs::called(survey, &self.to));
            let keys =
                (if phase == Phase::HandingOver { self.keys } else { copied.min(self.keys) }, self.keys);
            console.job_progress(&JobProgress {
                from: &from,
                to: &to,
                doing: phase.doing(),
                keys,
                slots: done,
            });
            let failures = live.iter().find(|r| r.is_import).map_or(0, |import| {
                let retries = import.retries.saturating_sub(*first_retry.get_or_insert(import.retries));
                retries.saturating_add(u64::from(import.phase == Phase::Failed))
            });
            // The time in which the target's shard saves the keys does not count.
            let passed = std::mem::replace(&mut looked, Instant::now()).elapsed();
            if self.atomic == Atomic::HandOver && phase > Phase::Copying && self.target_saves(survey) {
                advanced = Instant::now().min(advanced + passed);
            }
            let cause = match () {
                () if console.stopped() => Some(Cause::Stopped),
                () if failures >= MAX_ATTEMPTS => Some(Cause::Repeats),
                () => (looked.saturating_duration_since(advanced) >= stall_time).then_some(Cause::Stalled),
            };
            match (ending, cause) {
                (Some(since), _) if since.elapsed() >= END_LIMIT => {
                    return Err(self.goes_on(survey, &format!("it has not ended within {END_LIMIT:?}")));
                }
                (None, Some(cause)) => {
                    self.end(console, survey, cause)?;
                    (ending, pause) = (Some(Instant::now()), FIRST_PAUSE);
                }
                _ => {}
            }
            std::thread::park_timeout(pause);
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    fn end(&mut self, console: &mut dyn Console, survey: &mut Survey, cause: Cause) -> Result<()> {
        self.cause = Some(cause);
        if cause == Cause::Stopped && !self.is_own {
            return Err(self.goes_on(survey, "this run has not started it"));
        }
        let id = self.id.clone().unwrap_or_default();
        match jobs::cancel(survey, self.atomic, (self.from, self.to), &id, &[]) {
            Ok(Cancel::Done) => {}
            Ok(Cancel::TooLate) => console
                .say(format_args!("It is too late to cancel the job without a risk. Waiting for its end.")),
            Err(e) => {
                return Err(self.goes_on(survey, &format!("it cannot be cancelled without a risk: {e}")));
            }
        }
        Ok(())
    }

    /// Returns the error for a job that is left to the servers.
    fn goes_on(&self, survey: &Survey, why: &str) -> Error {
        let text = format!(
            "{} goes on, because {why}. {}\nThis command waits for the job if you run it again. To cancel the job: slotproof \
             cluster fix {} --take-back",
            self.named(survey),
            self.said(survey),
            quote(&survey.entry)
        );
        match self.cause {
            Some(Cause::Stopped) => Error::Interrupted(format!("stopped: {text}")),
            _ => failed(text),
        }
    }

    fn target_saves(&self, survey: &mut Survey) -> bool {
        jobs::readings(survey, &[self.to]).values().any(Reading::is_saving)
    }

    /// Returns how many keys have reached the target. Redis hides them, and counts them only in INFO.
    fn copied(&self, survey: &mut Survey) -> Result<usize> {
        let target = survey.peer(&self.to)?;
        if self.atomic == Atomic::Redis {
            return Ok(Reading::of_info(target)?.keys_so_far().saturating_sub(self.keys_at_target));
        }
        Ok(target.keys_in_each(&self.slots)?.into_values().fold(0, usize::saturating_add))
    }

    /// Returns the reasons that the sides have given for the job's failure, if there are any.
    pub(super) fn reasons(&self) -> Option<String> {
        let all: String = self.export.iter().chain(&self.import).map(|r| r.reason.as_str()).collect();
        Some(all).filter(|all| !all.is_empty())
    }

    /// Names the job, as a part of a sentence.
    pub(super) fn named(&self, survey: &Survey) -> String {
        let (from, to) = (jobs::called(survey, &self.from), jobs::called(survey, &self.to));
        format!("the job for {} from {from} to {to}", jobs::shown(&self.slots))
    }

    /// Returns what both sides have said last, a line for each.
    pub(super) fn said(&self, survey: &Survey) -> String {
        let side = |role, at, record: &Option<Record>| {
            let said = match record {
                Some(record) => jobs::with_addresses(survey, &record.said()),
                None if survey.member(at).is_none() => "it does not answer".into(),
                None => "it has no record of the job".into(),
            };
            format!("\n    {role} {}: {said}", jobs::called(survey, at))
        };
        let (source, target) =
            (side("source", &self.from, &self.export), side("target", &self.to, &self.import));
        format!("The last states were:{source}{target}")
    }
}
