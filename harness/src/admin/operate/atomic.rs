//! Moves slots by the atomic migration of the servers: one job for each pair of masters, one job after
//! the other.
//!
//! A job has succeeded when all nodes that answer name the target as the owner (`owners.rs`). A failed
//! job is started again if a master has ended or was replaced meanwhile. A hand-over is also repeated
//! after other failures, because its nodes undo it whenever one of them is slow. It starts only when all
//! its nodes are ready, and is given up when two jobs in a row fail for the same reasons.

use std::collections::BTreeSet;
use std::time::Duration;

use slotproof_model::recipe::{Atomic, Epochs};
use slotproof_model::{NodeId, SlotSet};

use super::gate::Gate;
use super::kept::with_doubts;
use super::owners::{Place, Transfer};
use super::watch::{Cause, Watch};
use crate::admin::manager::jobs::{self, Job, MAX_ATTEMPTS, Phase, called, shown};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{AGREEMENT, Console, Move, Progress, Survey, counted, set_of, within};
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// The greatest number of jobs for the same slots.
const MAX_JOBS: usize = 5;
/// The pause before a hand-over is repeated for the first time. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// How long the target may take to learn the epoch of the source.
const EPOCH_LIMIT: Duration = Duration::from_secs(15);

/// The jobs of one run of the tool.
pub(super) struct Migration<'a> {
    console: &'a mut dyn Console,
    survey: &'a mut Survey,
    stall_time: Duration,
    /// The number of slots that have moved, and the number of all.
    done: (usize, usize),
    /// The check before each job. A run that only waits for a job has none.
    gate: Option<Gate>,
    /// Why slots that have moved may lack keys.
    doubts: Vec<String>,
}

impl<'a> Migration<'a> {
    pub(super) fn new(console: &'a mut dyn Console, survey: &'a mut Survey, stall_time: Duration) -> Self {
        Self { console, survey, stall_time, done: (0, 0), gate: None, doubts: Vec::new() }
    }

    pub(super) fn behind(self, gate: Gate) -> Self {
        Self { gate: Some(gate), ..self }
    }

    /// Makes these moves. `targets_were_empty` says that a plan has found no old keys at the targets.
    ///
    /// # Errors
    /// When a job fails, or the operator stops the run. The error says where the slots are.
    pub(super) fn run(mut self, atomic: Atomic, moves: &[Move], targets_were_empty: bool) -> Result<()> {
        let mut pairs: Vec<(NodeId, NodeId)> = moves.iter().map(|it| (it.from, it.to)).collect();
        let mut seen = BTreeSet::new();
        pairs.retain(|pair| seen.insert(*pair));
        let transfer = |&(from, to): &(NodeId, NodeId)| {
            let slots = moves.iter().filter(|it| (it.from, it.to) == (from, to)).map(|it| it.slot);
            Transfer::new(self.survey, from, to, set_of(slots))
        };
        let transfers: Vec<Transfer> = pairs.iter().map(transfer).collect();
        self.done = (0, moves.len());
        let ended = transfers.iter().enumerate().try_for_each(|(n, transfer)| {
            self.transfer(atomic, transfer, targets_were_empty, n > 0).map_err(|e| {
                let (done, all) = self.done;
                e.and_line(format!("{done} of {all} slots are known to have moved"))
            })
        });
        with_doubts(ended, &self.doubts)
    }

    /// Waits for a job that this run has not started.
    ///
    /// # Errors
    /// As [`Self::run`].
    pub(super) fn wait_for(mut self, job: &Job) -> Result<()> {
        let Some(from) = job.from else { return Ok(()) };
        let transfer = Transfer::new(self.survey, from, job.to, job.slots.clone());
        let mut watch = Watch::new(job.atomic, (from, job.to), &job.slots);
        (watch.id, self.done) = (Some(job.id.clone()), (0, job.slots.len()));
        // From here on Ctrl-C gets an answer that says what becomes of the job.
        self.console.stopped();
        // The numbers only serve the display of progress.
        let _ = self.count(&mut watch);
        match self.until_settled(&mut watch, &transfer)? {
            Place::Target(owner) => {
                self.succeeded(&watch, owner)?;
                // The moves of this run have not begun, so a doubt is a failure.
                self.doubts.pop().map_or(Ok(()), |text| Err(failed(text)))
            }
            Place::Source { .. } if watch.atomic == Atomic::HandOver && !self.console.stopped() => {
                let (job, said) = (watch.named(self.survey), watch.said(self.survey));
                self.console.warn(format_args!("The nodes have undone {job}. {said}"));
                Ok(())
            }
            Place::Source { from, .. } => Err(self.failure(&watch, from)),
        }
    }

    fn transfer(
        &mut self,
        atomic: Atomic,
        transfer: &Transfer,
        target_was_empty: bool,
        is_fresh: bool,
    ) -> Result<()> {
        let (mut place, mut jobs) = (transfer.settle(self.console, self.survey, is_fresh)?, 0);
        place = self.until_ready(transfer, place)?;
        let mut last_reasons = None;
        while let Place::Source { from, to } = place {
            if self.console.stopped() {
                return Err(Error::Interrupted("stopped: no job is under way".into()));
            }
            let mut watch = Watch::new(atomic, (from, to), &transfer.slots);
            let started = self.start(&mut watch, target_was_empty);
            // A start without a reply may have had its effect.
            place = self.until_settled(&mut watch, transfer)?;
            jobs += 1;
            let is_disturbed = watch.was_silent || place != Place::Source { from, to };
            let reasons = watch.reasons().filter(|_| !is_disturbed);
            let is_lasting = reasons.is_some() && reasons == last_reasons;
            last_reasons = reasons;
            match (place, started) {
                (Place::Target(owner), _) => return self.succeeded(&watch, owner),
                (_, started)
                    if is_repeated(&watch) && !is_lasting && jobs < MAX_JOBS && !self.console.stopped() =>
                {
                    let job = watch.named(self.survey);
                    let why = match started {
                        Err(e) if watch.id.is_none() => format!("It was not possible to start {job}: {e}"),
                        _ => format!("The nodes have undone {job}. {}", watch.said(self.survey)),
                    };
                    self.console.warn(format_args!("{why}\nThe slots have not moved, so a new job follows."));
                    std::thread::park_timeout(FIRST_PAUSE * (1 << (jobs - 1)));
                    place = transfer.settle(self.console, self.survey, false)?;
                    place = self.until_ready(transfer, place)?;
                    // A master that has started again may have learned the decision only now.
                    if let Place::Target(owner) = place {
                        return self.succeeded(&watch, owner);
                    }
                }
                _ if is_disturbed && jobs < MAX_JOBS && !self.console.stopped() => {
                    self.console.warn(format_args!(
                        "A master has crashed or was replaced during {}. The slots have not \
                         moved, so a new job follows.",
                        watch.named(self.survey)
                    ));
                    place = self.until_ready(transfer, place)?;
                }
                (_, Err(e)) if watch.id.is_none() => {
                    return Err(failed(format!("{} was not started: {e}", watch.named(self.survey))));
                }
                (Place::Source { from, .. }, _) => return Err(self.failure(&watch, from)),
            }
        }
        // Someone else has moved them meanwhile.
        self.done.0 += transfer.slots.len();
        Ok(())
    }

    /// Waits until both shards are ready for the job. Returns where the slots are then.
    ///
    /// # Errors
    /// When a node is not ready in time. The error names it.
    fn until_ready(&mut self, transfer: &Transfer, place: Place) -> Result<Place> {
        let (Place::Source { from, to }, Some(gate)) = (place, &mut self.gate) else { return Ok(place) };
        let slots: Vec<u16> = transfer.slots.iter().map(u16::from).collect();
        let has_waited = gate.before_job(self.console, self.survey, [from, to], &slots)?;
        if has_waited { transfer.settle(self.console, self.survey, false) } else { Ok(place) }
    }

    fn start(&mut self, watch: &mut Watch, target_was_empty: bool) -> Result<()> {
        let (atomic, asked) = (watch.atomic, watch.atomic.asks(watch.from, watch.to));
        for at in [watch.from, watch.to] {
            let records = self.survey.peer(&at)?.jobs_of(at, atomic)?;
            let records = records.map_err(|why| failed(format!("{}: {why}", self.survey.called(&at))))?;
            if let Some(other) = records.iter().find(|r| r.is_live()) {
                // If it is for the same slots, it must not be taken for the new job.
                watch.older.insert(other.id.clone());
                return Err(failed(format!("{} has begun the job {}", self.survey.called(&at), other.id)));
            }
            watch.older.extend(records.into_iter().map(|r| r.id));
        }
        if atomic != Atomic::Redis || !target_was_empty {
            self.target_is_empty(watch)?;
        }
        self.count(watch)?;
        self.wait_for_epochs(watch)?;
        let bounds: Vec<String> =
            watch.slots.ranges().map(|(first, last)| format!("{first} {last}")).collect();
        let request = format!("CLUSTER {}", atomic.start(&bounds.join(" "), watch.to.as_str()));
        let words: Vec<&str> = request.split(' ').collect();
        let (from, to) = (self.survey.called(&watch.from), self.survey.called(&watch.to));
        let (slots, keys) = (shown(&watch.slots), counted(watch.keys, "key"));
        self.console.step_detail(format_args!("Starting a job for {slots} with {keys} from {from} to {to}"));
        watch.is_own = true;
        let peer = self.survey.peer(&asked)?;
        match peer.call(&words)? {
            Value::Status(_) => {}
            Value::Bulk(id) => watch.id = Some(String::from_utf8_lossy(&id).into_owned()),
            other => {
                watch.is_own = false;
                return Err(peer.unexpected(&words, &other));
            }
        }
        Ok(())
    }

    /// Checks that the target has no old keys of the slots. A Valkey target or its replica would end
    /// with a failed assertion, a Redis target would delete the keys, and a Slotproof target would refuse.
    fn target_is_empty(&mut self, watch: &Watch) -> Result<()> {
        let mut holder = String::new();
        // The deletions of an earlier job may still be under way.
        let is_empty = within(AGREEMENT, || {
            for node in self.survey.members.iter_mut().filter(|m| m.master.unwrap_or(m.id) == watch.to) {
                let holds = match watch.atomic {
                    Atomic::Redis => node.is_master() && node.peer.hidden_keys()? > 0,
                    _ => !node.peer.keys_in_each(&watch.slots)?.is_empty(),
                };
                if holds {
                    holder = node.address();
                    return Ok(false);
                }
            }
            Ok(true)
        })?;
        let harm = match watch.atomic {
            _ if is_empty => return Ok(()),
            Atomic::Redis => {
                "hides keys of slots that it does not own, and the job would delete those of its slots"
            }
            Atomic::HandOver => "holds old keys of these slots",
            _ => "holds old keys of these slots, and would crash when the job begins",
        };
        Err(failed(format!(
            "{holder} {harm}. First: slotproof cluster fix {}. A replica drops such keys at a full synchronisation",
            quote(&self.survey.entry)
        )))
    }

    fn count(&mut self, watch: &mut Watch) -> Result<()> {
        watch.keys = sum(self.survey, &watch.from, &watch.slots)?;
        watch.keys_at_target = Reading::of_info(self.survey.peer(&watch.to)?)?.keys_so_far();
        Ok(())
    }

    /// Waits until the claim of the target will have a greater config epoch than the source has.
    fn wait_for_epochs(&mut self, watch: &Watch) -> Result<()> {
        let claim_wins = || {
            let [source, _] = self.survey.peer(&watch.from)?.epochs()?;
            let [target, current] = self.survey.peer(&watch.to)?.epochs()?;
            Ok(Epochs::new(source, target, current).claim_wins())
        };
        match within(EPOCH_LIMIT, claim_wins)? {
            true => Ok(()),
            false => Err(failed(
                "the target does not hear of the source's config epoch, so it would lose the slots again",
            )),
        }
    }

    /// Follows a job to its end, and waits until the nodes agree on the owner of its slots.
    fn until_settled(&mut self, watch: &mut Watch, transfer: &Transfer) -> Result<Place> {
        let is_begun = watch.is_own || watch.id.is_some();
        for _ in 0..MAX_JOBS {
            if is_begun {
                watch.follow(self.console, self.survey, self.stall_time, self.done)?;
            }
            let place = transfer.settle(self.console, self.survey, false).map_err(|e| {
                let (job, said) = (watch.named(self.survey), watch.said(self.survey));
                e.and_line(format!("The result of {job} is not known. {said}"))
            })?;
            // A side that did not answer for a moment may still work on the job, or have finished it.
            let was_done = is_done(watch);
            if !is_begun || watch.live_sides(self.survey).is_empty() && is_done(watch) == was_done {
                return Ok(place);
            }
        }
        Err(failed(format!(
            "the nodes of {} answer only intermittently. {}",
            watch.named(self.survey),
            watch.said(self.survey)
        )))
    }

    /// Reports the slots of a job that the target owns.
    ///
    /// # Errors
    /// When the source has given up the job before it heard of the new owner.
    fn succeeded(&mut self, watch: &Watch, owner: NodeId) -> Result<()> {
        let (from, to) = (called(self.survey, &watch.from), called(self.survey, &owner));
        let held = self.survey.peer(&owner).and_then(|target| target.keys_in_each(&watch.slots));
        let held = held.unwrap_or_default();
        let progress = |slot: u16| {
            self.done.0 += 1;
            let keys = held.get(&slot).copied().unwrap_or(0);
            Progress { slot, from: &from, to: &to, keys, done: true, slots: self.done }
        };
        self.console.job_done(&watch.slots.iter().map(u16::from).map(progress).collect::<Vec<_>>());
        let slots = shown(&watch.slots);
        let ended = watch.export.as_ref().map(|export| export.phase);
        // The voters of a hand-over have decided, whatever has become of its two jobs.
        let may_lose = watch.atomic != Atomic::HandOver;
        if may_lose && matches!(ended, Some(Phase::Failed | Phase::Cancelled)) {
            return Err(failed(format!(
                "{to} owns the {slots}, but {from} has ended the job before it heard of that. Writes that it has accepted \
                 in between are lost (slotproof explain H03). {}",
                watch.said(self.survey)
            )));
        }
        if may_lose && (owner != watch.to || watch.was_silent && ended != Some(Phase::Done)) {
            self.doubts.push(format!(
                "A master has crashed or was replaced while it handed over or took the {slots}. \
                 This can lose keys (slotproof explain H01 H02 H03). The slots had {} before, and have {} \
                 at {to}. Only the files of that master may have another copy",
                counted(watch.keys, "key"),
                held.into_values().fold(0, usize::saturating_add)
            ));
        }
        self.console.ok_detail(format_args!("All nodes that answer agree that {to} owns the {slots}."));
        self.gate
            .iter()
            .filter(|_| may_lose && watch.keys > 0)
            .try_for_each(|gate| gate.after_job(self.survey))
    }

    /// Returns the error for a job after which `owner`, a master of the source's shard, has the slots.
    fn failure(&mut self, watch: &Watch, owner: NodeId) -> Error {
        if let Some(export) = watch.export.as_ref().filter(|export| export.is_left_over()) {
            // If this fails, the next run and `fix` find the export.
            let _ = jobs::remove_left_over(self.survey, &export.at, &export.id);
        }
        let job = watch.named(self.survey);
        let state = format!(
            "All nodes that answer agree that {} still owns these slots",
            called(self.survey, &owner)
        );
        let end = match watch.cause {
            Some(Cause::Stopped) => {
                let text = format!("stopped: {job} was cancelled. {state}. To go on: run this command again");
                return Error::Interrupted(text);
            }
            Some(Cause::Stalled) => {
                format!(
                    "was cancelled, because it has made no progress for {:?} (--stall-time)",
                    self.stall_time
                )
            }
            Some(Cause::Repeats) => format!("was cancelled, because it has failed {MAX_ATTEMPTS} times"),
            None => "has failed".into(),
        };
        failed(format!(
            "{job} {end}. {}\n{state}. Remove the cause and run this command again, or use --migration key-by-key",
            watch.said(self.survey)
        ))
    }
}

/// Whether a job that has not moved its slots is a hand-over that may succeed next time. That does not hold
/// if the tool or an operator has cancelled it, or if the target has no room.
fn is_repeated(watch: &Watch) -> bool {
    let is_final = |r: &jobs::Record| r.phase == Phase::Cancelled || r.reason.contains("memory");
    watch.atomic == Atomic::HandOver
        && watch.cause.is_none()
        && !watch.export.iter().chain(&watch.import).any(is_final)
}

/// Whether the target has said that it has taken the slots.
fn is_done(watch: &Watch) -> bool {
    watch.import.as_ref().is_some_and(|import| import.phase == Phase::Done)
}

/// Returns the number of keys that a node has of these slots.
fn sum(survey: &mut Survey, at: &NodeId, slots: &SlotSet) -> Result<usize> {
    Ok(survey.peer(at)?.keys_in_each(slots)?.into_values().fold(0, usize::saturating_add))
}
