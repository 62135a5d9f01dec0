//! Asks for [`readiness`] again directly before each step that cannot be taken back. It waits for obstacles
//! that can end by themselves, and stops the change at any other obstacle or missing answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use slotproof_model::{NodeId, Slot};

use super::owners::node_timeout;
use crate::admin::client::Access;
use crate::admin::findings::{Finding, Findings, Kind};
use crate::admin::manager::{AGREEMENT, Console, Member, Move, Survey, copies, jobs, quote, set_of, within};
use crate::admin::observe::{Checked, LargeKeys};
use crate::admin::planner::{AcceptedRisks, MoveOptions, PlanFirst, Strategy};
use crate::admin::readiness::{self, Filling, NextMove};
use crate::admin::{Error, Result, failed};

/// The time limit for one reply. A node that stands still is asked again, so this can be short.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two checks.
const PAUSE: Duration = Duration::from_millis(250);
/// The least time that a replica gets to become known and to begin its synchronisation. A master delays
/// that by 5 s by default.
const LINK_LIMIT: Duration = Duration::from_secs(15);

/// Which reasons stop a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    /// The step closes open slots, which can be the cause of a transient obstacle. Its recipe waits for replicas.
    Lasting,
    /// The operator wants no checks. The tool still starts no hand-over that must fail.
    HandOver,
}

/// The checks of one run of the tool. They have their own connections.
pub(super) struct Gate {
    scope: Scope,
    stall_time: Duration,
    /// Whether the options leave the atomic migration open.
    may_be_atomic: bool,
    accepts_evictions: bool,
    accepted: AcceptedRisks,
    access: Access,
    /// The addresses at which a survey can begin.
    entries: Vec<String>,
    /// The nodes of each master's shard at the start. One of them may replace that master.
    shards: BTreeMap<NodeId, Vec<NodeId>>,
    /// The survey of the last check, if that has passed.
    survey: Option<Survey>,
    /// The source and the target of the last move, and the memory of that target's shard.
    pair: Option<[NodeId; 2]>,
    filling: Filling,
    /// The operator's large keys, if the plan has not found them all.
    large_keys: Option<LargeKeys>,
    /// How many slots may open after the last check.
    pub(super) cleared: usize,
}

impl Gate {
    pub(super) fn new(survey: &Survey, how: &MoveOptions) -> Self {
        let others = survey.members.iter().skip(1).map(Member::address);
        Self {
            scope: if how.plan_first == PlanFirst::Nothing { Scope::HandOver } else { Scope::All },
            stall_time: how.stall_time,
            may_be_atomic: how.terms().is_ok_and(|it| it.strategy != Strategy::KeyByKey),
            accepts_evictions: how.accept_evictions,
            accepted: how.accepted,
            access: Access { patience: survey.access.patience.min(REPLY_TIMEOUT), ..survey.access.clone() },
            entries: [survey.entry.clone()].into_iter().chain(others).collect(),
            shards: jobs::all_shards(survey),
            survey: None,
            pair: None,
            filling: Filling::default(),
            large_keys: None,
            cleared: 0,
        }
    }

    /// Takes the shards in which the moves begin, and makes the checks measure the keys that the plan has left out.
    pub(super) fn after_plan(&mut self, survey: &Survey, checked: &Checked) {
        self.shards = jobs::all_shards(survey);
        self.large_keys = checked.is_sample.then(|| checked.large_keys.clone());
    }

    /// Returns this gate for finishing the moves that an earlier run has left open.
    pub(super) fn for_open_slots(self) -> Self {
        Self { scope: if self.scope == Scope::All { Scope::Lasting } else { self.scope }, ..self }
    }

    /// Waits until no transient obstacle would spoil the plan of these moves. The plan names the others.
    pub(super) fn before_plan(
        &mut self,
        console: &mut dyn Console,
        survey: &mut Survey,
        moves: &[Move],
    ) -> Result<()> {
        let pairs: BTreeSet<[NodeId; 2]> = moves.iter().map(|it| [it.from, it.to]).collect();
        let may_be_atomic = self.may_be_atomic;
        // Beside a dead replica the plan takes another way than the hand-over.
        let counts = |reason: &Finding| {
            reason.is_transient() && reason.kind != Kind::Dead && reason.concerns(may_be_atomic)
        };
        if self.scope == Scope::All && readiness::of_pairs(survey, &pairs).all.iter().any(counts) {
            self.pass(console, "No slot was moved", &counts, &mut |now| Ok(readiness::of_pairs(now, &pairs)))
                .map_err(Error::before_first_step)?;
            *survey = survey.again()?;
        }
        Ok(())
    }

    /// Checks the job for these slots. Returns whether it had to wait.
    pub(super) fn before_job(
        &mut self,
        console: &mut dyn Console,
        survey: &mut Survey,
        pair: [NodeId; 2],
        slots: &[u16],
    ) -> Result<bool> {
        if self.scope == Scope::HandOver {
            let readings = jobs::readings(survey, &pair);
            if pair.iter().filter_map(|id| readings.get(id)).any(|master| !master.is_slotproof()) {
                return Ok(false);
            }
        }
        // A job that is repeated gets the whole check again.
        self.pair = None;
        self.before_move(console, pair, slots, true)
    }

    /// Checks the next slots of a move key by key. `rest` has the moves that have not begun.
    pub(super) fn before_keys(&mut self, console: &mut dyn Console, rest: &[Move]) -> Result<()> {
        let Some(first) = rest.first().filter(|_| self.scope != Scope::HandOver) else { return Ok(()) };
        let pair = [first.from, first.to];
        let slots: Vec<u16> =
            rest.iter().take_while(|it| [it.from, it.to] == pair).map(|it| it.slot).collect();
        self.before_move(console, pair, &slots, false).map(drop)
    }

    /// Measures the target's shard after a batch of keys. Returns an error if the next batch may not fit.
    pub(super) fn after_batch(&mut self) -> Result<()> {
        let full = self.survey.as_mut().and_then(|survey| self.filling.measure(survey));
        full.map_or(Ok(()), |reason| Err(failed(format!("the move was stopped, because {reason}"))))
    }

    /// Returns an error if the keys of the last job did not fit into its target.
    pub(super) fn after_job(&self, survey: &mut Survey) -> Result<()> {
        self.filling
            .overflow(survey)
            .map_or(Ok(()), |why| Err(failed(format!("the slots have moved, but {why}"))))
    }

    /// Checks the new node of a replacement, which has the data of `source` by now.
    pub(super) fn before_replacement(&mut self, console: &mut dyn Console, nodes: [NodeId; 3]) -> Result<()> {
        if self.scope == Scope::HandOver {
            return Ok(());
        }
        let ask = &mut |now: &mut Survey| readiness::of_successor(now, nodes);
        self.pass(console, "the new node is not ready", &|_| true, ask).map(drop)
    }

    fn before_move(
        &mut self,
        console: &mut dyn Console,
        pair: [NodeId; 2],
        slots: &[u16],
        is_atomic: bool,
    ) -> Result<bool> {
        let is_first = self.pair.replace(pair) != Some(pair);
        if is_first {
            self.survey = None;
        }
        let shards = pair
            .map(|id| self.shards.values().find(|shard| shard.contains(&id)).cloned().unwrap_or_default());
        let (scope, mut filling) = (self.scope, Filling::default());
        let accepts_evictions = self.accepts_evictions;
        let (large_keys, mut cleared) = (self.large_keys.clone(), 0);
        let counts = |reason: &Finding| match scope {
            _ if accepts_evictions && reason.is_eviction() => false,
            Scope::All => reason.concerns(is_atomic),
            Scope::Lasting => !reason.is_transient(),
            Scope::HandOver => reason.fails_hand_over(),
        };
        let outcome = format!("the source still owns the {}", jobs::shown(&set_of(slots.iter().copied())));
        let has_waited = self.pass(console, &outcome, &counts, &mut |now| {
            let is_master = |id: &&NodeId| now.member(id).is_some_and(Member::is_master);
            let pair =
                [0, 1].map(|n| *[&pair[n]].into_iter().chain(&shards[n]).find(is_master).unwrap_or(&pair[n]));
            // A job that was thought to be undone may have moved the slots.
            if now
                .member(&pair[1])
                .is_some_and(|target| slots.iter().all(|slot| target.slots.contains(Slot::new(*slot))))
            {
                return Ok(Findings::default());
            }
            if scope == Scope::HandOver {
                return Ok(readiness::of_pairs(now, &[pair].into()));
            }
            let answer;
            let next = NextMove { pair, slots, is_first, is_atomic, large_keys: large_keys.as_ref() };
            (answer, filling, cleared) = readiness::of_next_move(now, next)?;
            Ok(answer)
        })?;
        if accepts_evictions {
            filling.allow_evictions();
        }
        (self.filling, self.cleared) = (filling, cleared);
        Ok(has_waited)
    }

    /// Asks until no reason counts, and returns whether it had to wait. An error begins with `outcome`.
    fn pass(
        &mut self,
        console: &mut dyn Console,
        outcome: &str,
        counts: &dyn Fn(&Finding) -> bool,
        ask: &mut dyn FnMut(&mut Survey) -> Result<Findings>,
    ) -> Result<bool> {
        let (begun, mut told) = (Instant::now(), Vec::new());
        loop {
            let is_fresh = self.survey.is_none();
            let mut survey = self.survey.take().map_or_else(|| self.look(), Ok)?;
            let mut awaited = Vec::new();
            let (kind, why) = match ask(&mut survey) {
                Ok(Findings { all: mut reasons }) => {
                    reasons.retain(|reason| reason.stops_change() && counts(reason));
                    reasons.retain(|reason| !self.accepted.covers(reason));
                    if reasons.is_empty() {
                        self.survey = Some(survey);
                        return Ok(!told.is_empty());
                    }
                    awaited.extend(reasons.iter().flat_map(|reason| &reason.ids));
                    // A transient obstacle can be the cause of the other reasons.
                    match reasons.iter().find(|reason| reason.is_transient()) {
                        Some(first) => (Some(first.kind), first.to_string()),
                        None => {
                            (None, Vec::from_iter(reasons.iter().map(Finding::to_string)).join(".\nAlso, "))
                        }
                    }
                }
                Err(e) => (Some(Kind::Silent), e.to_string()),
            };
            if !is_fresh {
                continue;
            }
            is_worth_waiting(&survey, &awaited).map_err(|e| failed(format!("{outcome}, because {e}")))?;
            let has_time =
                |kind: &Kind| !told.contains(kind) || begun.elapsed() < self.limit(&mut survey, *kind);
            let Some(kind) = kind.filter(has_time) else {
                return Err(failed(format!("{outcome}, because {why}")));
            };
            // Until slots move, Ctrl-C ends the process at once. A call of `stopped` would change that.
            if self.pair.is_some() && console.stopped() {
                return Err(Error::Interrupted(format!("stopped: {outcome}")));
            }
            if !told.contains(&kind) {
                told.push(kind);
                console.say(format_args!("The next step waits, because {why}."));
            }
            std::thread::park_timeout(PAUSE);
        }
    }

    /// Returns how long a transient obstacle may last.
    fn limit(&self, survey: &mut Survey, kind: Kind) -> Duration {
        self.stall_time.min(match kind {
            Kind::Copying => self.stall_time,
            Kind::Silent | Kind::Dead | Kind::Unsaved => node_timeout(survey),
            // A failover takes the node timeout, and an election. There may be a second election.
            Kind::NoMaster | Kind::ClusterDown => node_timeout(survey).saturating_mul(4) + LINK_LIMIT,
            _ => node_timeout(survey).max(LINK_LIMIT),
        })
    }

    /// Surveys the cluster through the first node that answers.
    pub(super) fn look(&self) -> Result<Survey> {
        let mut surveys = self.entries.iter().map(|entry| Survey::take(entry, &self.access));
        surveys.find(Result::is_ok).unwrap_or_else(|| Err(failed("no node of the cluster answers")))
    }
}

/// Fails if a wait for these nodes would cost a last copy, or could only be ended by `fix`, which
/// the claim of this run keeps out.
fn is_worth_waiting(survey: &Survey, awaited: &[NodeId]) -> Result<()> {
    copies::none_ahead(survey, &survey.sight(awaited), |_| true)?;
    // During a failover, one survey can miss both the old master and the new one.
    let is_covered = |survey: &Survey| !survey.absent.is_empty() || survey.uncovered().is_empty();
    if is_covered(survey) || within(AGREEMENT, || Ok(survey.again().iter().all(is_covered)))? {
        return Ok(());
    }
    Err(failed(format!("some slots have no owner. First: slotproof cluster fix {}", quote(&survey.entry))))
}
