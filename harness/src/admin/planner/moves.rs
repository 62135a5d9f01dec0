//! Checks and explores moves of slots in each way that is possible, for `slotproof plan` and
//! `slotproof cluster` alike.

use std::collections::BTreeSet;
use std::time::Instant;

use slotproof_model::recipe::Atomic;

use super::accepted::{AcceptedRisks, Risk};
use super::comparison::{Comparison, Outcome, Safer, clients_notice, compare};
use super::estimate::{Costs, Estimate, Load, round_trip};
use super::exposure::Removable;
use super::laboratory::BeforeSearch;
use super::notes::Notes;
use super::preflight::ByWay;
use super::report::Report;
use super::request::MoveTerms;
use super::snapshot::Snapshot;
use super::strategy::{Strategy, Tool};
use super::tried::{Harm, Tried};
use super::{
    Answer, Evidence, Faults, Limits, Part, Way, doubts, handover, preflight, slots, study, unforwarded,
    unmodified,
};
use crate::admin::findings::{Findings, Kind};
use crate::admin::manager::{Move, Survey};
use crate::admin::observe::Checked;
use crate::admin::{Error, Result, failed, readiness};

/// How the slots of a change move.
#[derive(Debug, Default)]
pub(crate) struct Choice {
    /// The atomic migration that moves them. With `None` they move key by key.
    pub(crate) atomic: Option<Atomic>,
    pub(crate) checked: Checked,
}

/// Moves on a cluster that has been read.
pub(super) struct Moves<'a> {
    entry: String,
    cluster: Snapshot,
    moves: &'a [Move],
    tool: Tool,
    wanted: Strategy,
    terms: MoveTerms,
    /// What moves, once the keys are counted.
    load: Option<Load>,
    /// The atomic migration that is possible, or the reason why none is.
    atomic: Result<Atomic, String>,
    notes: Notes,
    /// Present if the report is only the permit for a move, and not the answer of `slotproof plan`.
    before_search: Option<BeforeSearch<'a>>,
    /// The risks to accept, if the slots can move in spite of all obstacles.
    to_pass: Option<AcceptedRisks>,
    /// The warning that clients read at replicas. A move without a plan has it too.
    pub(super) reads: Option<String>,
}

const BESIDE_SPLIT: [&str; 2] = [
    "the split together with the ballots of its shards (only tests of real nodes join them)",
    "the split beside a TAKEOVER and how claims follow its roles (explored or sampled, and not proved)",
];

impl<'a> Moves<'a> {
    /// Reads the nodes, and finds out which ways are possible.
    ///
    /// # Errors
    /// When a node does not answer, or the atomic migration is wanted and not possible.
    pub(super) fn read(survey: &mut Survey, moves: &'a [Move], tool: Tool, terms: MoveTerms) -> Result<Self> {
        let mut cluster = Snapshot::read(survey)?;
        let found = Findings::of_setup(survey);
        let mut notes = doubts::notes(&cluster, survey, &found);
        doubts::assume_silent_replicas_run(&mut cluster, &found, &mut notes);
        let reads = unmodified::reads_at_replicas(survey, &cluster, moves)?;
        notes.warnings.splice(..0, reads.clone());
        Ok(Self { reads, ..Self::new(survey, (cluster, notes), moves, tool, terms)? })
    }

    /// Like [`Self::read`], for nodes that have been read.
    pub(super) fn new(
        survey: &mut Survey,
        (cluster, mut notes): (Snapshot, Notes),
        moves: &'a [Move],
        tool: Tool,
        terms: MoveTerms,
    ) -> Result<Self> {
        let wanted = terms.strategy;
        notes.exposure.narrow_to(moves.iter().flat_map(|it| [it.from, it.to]));
        let mut atomic = tool.atomic(&cluster, moves);
        if let Some(unlike) = notes.exposure.of_unlike_shards().filter(|_| !moves.is_empty()) {
            notes.warnings.push(unlike.map_err(failed)?);
        }
        // Other programs start a job without these checks, and may have another login.
        if atomic.is_ok() && tool == Tool::Slotproof && wanted != Strategy::KeyByKey && !survey.is_saved() {
            atomic = readiness::obstacle_to_jobs(survey, moves, &mut notes.warnings)?.map_or(atomic, Err);
        }
        if let (Err(why), Strategy::Atomic, [_, ..]) = (&atomic, wanted, moves) {
            return Err(failed(format!("these slots cannot move by atomic migration: {why}")));
        }
        Ok(Self {
            entry: survey.entry.clone(),
            cluster,
            moves,
            tool,
            wanted,
            terms,
            load: None,
            atomic,
            notes,
            before_search: None,
            to_pass: None,
            reads: None,
        })
    }

    /// Returns these moves for a plan that only has to permit them.
    pub(super) fn without_comparison(self, before_search: BeforeSearch<'a>) -> Self {
        Self { before_search: Some(before_search), ..self }
    }

    fn compares(&self) -> bool {
        self.before_search.is_none()
    }

    /// Returns the risks that an operator can remove, as far as they are known without a plan.
    pub(super) fn removable(&self) -> Vec<Removable> {
        self.notes.exposure.removable(&self.entry, Faults::default())
    }

    fn is_guarded(&self) -> bool {
        let masters = BTreeSet::from_iter(self.moves.iter().flat_map(|it| [it.from, it.to]));
        self.tool.guards(masters.iter().filter_map(|id| self.cluster.node(id)))
    }

    /// Returns the atomic migration that is used without a plan. Unless it is chosen by hand, it is not used
    /// in place of a guarded move, or where clients may send writes that it loses.
    ///
    /// # Errors
    /// When a source does not answer.
    pub(super) fn without_plan(self, survey: &mut Survey) -> Result<Option<Atomic>> {
        let (Ok(atomic), Strategy::Auto | Strategy::Atomic) = (self.atomic.clone(), self.wanted) else {
            return Ok(None);
        };
        if self.wanted == Strategy::Atomic {
            return Ok(Some(atomic));
        }
        if self.is_guarded() {
            return Ok(None);
        }
        let notes = unforwarded::check(survey, &self.cluster, self.moves, atomic)?;
        Ok((notes.losses.is_empty() && notes.unchecked.is_empty()).then_some(atomic))
    }

    /// Checks the real keys, and explores each way that is possible.
    ///
    /// # Errors
    /// When a node does not answer, or a check finds an obstacle to the way that would be taken.
    pub(super) fn plan(mut self, survey: &mut Survey, limits: &Limits) -> Result<(Report, Choice)> {
        let only_hands_over = self.atomic == Ok(Atomic::HandOver)
            && (self.wanted == Strategy::Atomic
                || self.wanted == Strategy::Auto && self.tool.usual_way().is_none());
        let effort = if only_hands_over { readiness::BRIEF } else { readiness::THOROUGH };
        let (mut ready, mut checked) = readiness::of_moves(survey, self.moves, effort)?;
        if self.terms.accept_evictions {
            let evicting =
                BTreeSet::from_iter(ready.all.iter().filter(|it| it.is_eviction()).map(|it| it.ids[0]));
            ready.all.retain(|reason| !reason.is_eviction());
            self.notes.evicts = !evicting.is_empty();
            let warning =
                |node| format!("{} can evict keys to make room, also moved ones", survey.called(node));
            self.notes.warnings.extend(evicting.iter().map(warning));
        }
        let sources = BTreeSet::from_iter(self.moves.iter().map(|it| it.from));
        for source in
            Vec::from_iter(sources.iter().filter(|id| self.notes.exposure.has(**id, Kind::FullCache)))
        {
            self.notes.evicts = true;
            self.notes.warnings.push(format!(
                "{} is nearly full. It can evict keys for the buffers of each client, also of this plan and of the move",
                survey.called(source)
            ));
        }
        self.load = Some(Load {
            pairs: self.moves.chunk_by(|a, b| (a.from, a.to) == (b.from, b.to)).count(),
            slots: self.moves.len(),
            keys: checked.keys,
            bytes: checked.bytes.unwrap_or(0),
            round_trip: self
                .moves
                .first()
                .and_then(|it| survey.peer(&it.from).ok())
                .map(round_trip)
                .unwrap_or_default(),
            max_rate: self.terms.max_rate,
        });
        let mut by_way = ByWay::default();
        if self.wanted != Strategy::Atomic {
            by_way.key_by_key = unforwarded::unrouted(survey, &self.cluster, self.moves)?;
        }
        if let (Ok(atomic), Strategy::Auto | Strategy::Atomic) = (&self.atomic, self.wanted) {
            by_way.atomic = unforwarded::check(survey, &self.cluster, self.moves, *atomic)?;
            by_way.atomic.exposure = self.notes.exposure.clone();
            handover::check(survey, (&self.cluster, &ready), self.moves, limits.faults, &mut by_way.atomic)?;
        }
        self.notes.conditions.extend(self.terms.accepted.waive(&mut ready));
        // A job must look for old keys itself then, because they would crash its target.
        checked.targets_were_empty &= !self.terms.accepted.has(Risk::Data);
        self.to_pass = AcceptedRisks::to_pass(&ready);
        preflight::note(ready, self.atomic == Ok(Atomic::HandOver), &mut self.notes, &mut by_way);
        let may_move = self.notes.obstacles.is_empty() && by_way.key_by_key.obstacles.is_empty();
        if may_move && self.is_guarded() && self.wanted != Strategy::Atomic {
            // The atomic migration is no substitute here, because it has no journal at all.
            self.notes.obstacles = unmodified::oversized_values(survey, self.moves, &checked)?;
            self.to_pass = self.to_pass.filter(|_| self.notes.obstacles.is_empty());
        }
        let (report, atomic) = self.explore(&by_way, limits)?;
        Ok((report, Choice { atomic, checked }))
    }

    /// Like [`Self::plan`], without the checks that ask a node.
    pub(super) fn plan_saved(mut self, survey: &mut Survey, limits: &Limits) -> Result<Report> {
        let takes_part = |master| self.moves.iter().any(|it| it.from == master || it.to == master);
        let failed = self.cluster.nodes.iter().find(|n| n.is_down && n.master.is_some_and(takes_part));
        if let Some(replica) = failed.filter(|_| self.atomic == Ok(Atomic::HandOver)) {
            self.atomic = Err(format!("the replica {} is marked as failed", replica.address));
        }
        let mut by_way = ByWay::default();
        handover::check(
            survey,
            (&self.cluster, &Default::default()),
            self.moves,
            limits.faults,
            &mut by_way.atomic,
        )?;
        Ok(self.explore(&by_way, limits)?.0)
    }

    /// Returns the report of the way that is taken, with its atomic migration.
    fn explore(&self, by_way: &ByWay, limits: &Limits) -> Result<(Report, Option<Atomic>)> {
        // Reads refuse no move, and those of a linearizable shard need no worlds.
        if !self.compares() || self.notes.has_guarantee() {
            return self.choose_way(by_way, limits);
        }
        let begun = Instant::now();
        // Reads come last, and have only a small part of the time for certain.
        let (mut report, atomic) =
            self.choose_way(by_way, &Limits { time: limits.time / 20 * 19, ..*limits })?;
        let time = limits.time.saturating_sub(begun.elapsed()).max(limits.time / 20);
        let way = Way { tool: self.tool, atomic, ..Way::default() };
        let reads = slots::check_reads(&self.cluster, self.moves, &way, time);
        report.reads = reads.map(|reads| reads.beside(report.answer.without_faults));
        Ok((report, atomic))
    }

    fn choose_way(&self, by_way: &ByWay, limits: &Limits) -> Result<(Report, Option<Atomic>)> {
        let asked = Some(self.wanted).filter(|wanted| *wanted != Strategy::Auto);
        let fixed = asked.or(self.tool.usual_way());
        let atomic = self.atomic.as_ref().ok().copied();
        let needs_migrate = atomic.is_none() || fixed == Some(Strategy::KeyByKey);
        let obstacles =
            self.notes.obstacles.iter().chain(by_way.key_by_key.obstacles.iter().filter(|_| needs_migrate));
        preflight::refuse(&obstacles.cloned().collect::<Vec<_>>())
            .map_err(|e| self.with_way_past(e, by_way))?;
        // The way, why it is the only one, and whether that is what an operator expects.
        let only = match (&self.atomic, asked, by_way.key_by_key.obstacles.first()) {
            (Err(why), ..) => Some((None, why.clone(), asked.is_some())),
            (Ok(_), Some(way), _) => Some((
                atomic.filter(|_| way == Strategy::Atomic),
                "the options allow only this method".into(),
                true,
            )),
            (Ok(Atomic::HandOver), None, _) if fixed.is_none() => Some((
                atomic,
                "these nodes use the hand-over. To plan a move key by key, add --migration key-by-key".into(),
                true,
            )),
            (Ok(_), None, Some(why)) if !needs_migrate => {
                Some((atomic, format!("key by key it would be refused, because {why}"), false))
            }
            _ => None,
        };
        if let Some((atomic, reason, is_plain)) = only {
            let report = self.one_way(atomic, by_way, limits)?;
            let ways = vec![report.outcome(strategy(atomic))];
            let mut report = self.with_comparison(report, atomic, (Safer::NotCompared, reason), ways);
            report.migration.iter_mut().for_each(|it| it.is_plain = is_plain);
            return Ok((report, atomic));
        }
        if let Some(way) = fixed.or(self.is_guarded().then_some(Strategy::KeyByKey)) {
            return self.usual_way(way, by_way, limits);
        }
        // An operator that accepts a crash still gets the way in which it costs less.
        let crashes = limits.faults.crashes.max(u8::from(!self.compares()));
        let limits = &Limits { faults: Faults { crashes, ..limits.faults }, ..*limits };
        let begun = Instant::now();
        let by_job = self.one_way(atomic, by_way, &Limits { time: limits.time / 2, ..*limits })?;
        let time = limits.time.saturating_sub(begun.elapsed());
        let by_keys = self.one_way(None, by_way, &Limits { time, ..*limits })?;
        let ways = [by_job.outcome(Strategy::Atomic), by_keys.outcome(Strategy::KeyByKey)];
        let (safer, reason, better) = compare(&ways[0], &ways[1]);
        let (report, atomic) = if better == Strategy::Atomic { (by_job, atomic) } else { (by_keys, None) };
        Ok((self.with_comparison(report, atomic, (safer, reason), ways.into()), atomic))
    }

    /// Adds to the error of some obstacles the options with which the slots move in spite of them.
    fn with_way_past(&self, error: Error, by_way: &ByWay) -> Error {
        let Some(mut risks) = self.to_pass.filter(|_| self.tool == Tool::Slotproof) else { return error };
        let is_atomic = self.wanted == Strategy::Atomic;
        let own = if is_atomic { &by_way.atomic } else { &by_way.key_by_key };
        if own.losses.iter().any(|it| it.is_without_fault() && it.harm() >= Harm::Unreachable) {
            risks = risks.with(Risk::LostWrites);
        }
        if !self.notes.unchecked.is_empty() || !own.unchecked.is_empty() {
            risks = risks.with(Risk::Unchecked);
        }
        // No crash has been explored, so only these two methods are known to need no consent.
        let hands_over = self.atomic == Ok(Atomic::HandOver) && self.wanted != Strategy::KeyByKey;
        let is_free = hands_over && by_way.atomic.losses.is_empty() || self.is_guarded() && !is_atomic;
        let crashes = if is_free { "" } else { " --accept-crashes" };
        failed(format!("{error}\nWith --accept-risk {risks}{crashes} the slots are moved nevertheless."))
    }

    /// Explores the way that the program takes in any case. The other one gets only what is known without a search.
    fn usual_way(&self, way: Strategy, by_way: &ByWay, limits: &Limits) -> Result<(Report, Option<Atomic>)> {
        let (atomic, other, of_other) = match way {
            Strategy::Atomic => (self.atomic.as_ref().ok().copied(), Strategy::KeyByKey, &by_way.key_by_key),
            _ => (None, Strategy::Atomic, &by_way.atomic),
        };
        let report = self.one_way(atomic, by_way, limits)?;
        let answer = Answer::new(&self.cluster, &self.entry, limits, self.tool, Vec::new());
        let known = Notes { losses: of_other.losses.clone(), ..Notes::default() };
        let mut unexplored = Outcome {
            complete: false,
            evidence: Evidence::None,
            ..Report::new(answer, known).outcome(other)
        };
        let hint = format!("--migration {other} plans it");
        unexplored.not_tried = vec![format!("each world of this method: {hint}")];
        if unexplored.safe {
            unexplored.verdict = format!("UNKNOWN: this method was not explored. {hint}.");
        }
        let is_known_worse = unexplored.without_faults > report.answer.without_faults;
        let mut ways = [unexplored, report.outcome(way)];
        ways.sort_by_key(|it| it.way != Strategy::Atomic);
        let (safer, reason) = match compare(&ways[0], &ways[1]) {
            (safer, reason, _) if is_known_worse => (safer, reason),
            _ => (Safer::NotCompared, hint),
        };
        let mut report = self.with_comparison(report, atomic, (safer, reason), ways.into());
        if let Some(comparison) = &mut report.migration {
            comparison.is_plain = !is_known_worse;
            let has_choice = atomic.is_none()
                && of_other.obstacles.is_empty()
                && of_other.unchecked.is_empty()
                && of_other.losses.iter().map(Tried::harm).all(|it| it < Harm::Unreachable);
            comparison.atomic_advice = has_choice.then(|| self.atomic_advice());
        }
        Ok((report, atomic))
    }

    fn atomic_advice(&self) -> String {
        let time = self
            .estimate(self.atomic.as_ref().ok().copied())
            .map(|it| format!(" takes about {}, and", it.time()));
        format!(
            "If they do not retry, or time matters most, use --migration atomic --accept-crashes. It{} can lose keys \
             in a crash at its end (slotproof explain H02 H03)",
            time.unwrap_or_default()
        )
    }

    fn estimate(&self, atomic: Option<Atomic>) -> Option<Estimate> {
        let followed = BTreeSet::from_iter(self.cluster.nodes.iter().filter_map(|n| n.master));
        let has_replicas =
            self.moves.iter().any(|it| followed.contains(&it.from) || followed.contains(&it.to));
        Some(self.load?.estimate(match atomic {
            Some(_) => Costs::ATOMIC,
            None if self.tool != Tool::Slotproof => Costs::OF_CLI,
            None if has_replicas && self.is_guarded() => Costs::WITH_JOURNAL,
            None => Costs::IN_GROUPS,
        }))
    }

    fn one_way(&self, atomic: Option<Atomic>, by_way: &ByWay, limits: &Limits) -> Result<Report> {
        let way = Way { tool: self.tool, atomic, ..Way::default() };
        // No result of a crash stops a guarded move, so its command explores none.
        let skips_crashes = !self.compares() && atomic.is_none() && self.is_guarded();
        let limits =
            &Limits { faults: if skips_crashes { Faults::default() } else { limits.faults }, ..*limits };
        let own = if atomic.is_some() { &by_way.atomic } else { &by_way.key_by_key };
        let mut notes = self.notes.clone().and(own.clone());
        let mut pairs = slots::pairs(self.moves);
        let change = pairs.iter().map(|pair| pair.sentence(&self.cluster)).collect();
        pairs.retain(|pair| atomic.is_none() || !handover::is_between(&self.cluster, [pair.from, pair.to]));
        let masters = pairs.iter().flat_map(|pair| [pair.from, pair.to]).collect();
        notes.losses.extend(notes.exposure.losses_of_move(&masters, limits.faults));
        let is_split = atomic.is_none() && notes.has_guarantee() && !pairs.is_empty();
        let mut report = if is_split || pairs.is_empty() && notes.theorem.is_some() {
            let mut not_tried = limits.faults.beyond_theorem();
            not_tried.splice(..0, BESIDE_SPLIT.into_iter().filter(|_| is_split).map(String::from));
            Report::new(Answer::new(&self.cluster, &self.entry, limits, self.tool, not_tried), notes)
        } else {
            notes.not_tried.extend(slots::not_in_worlds(&self.cluster, self.moves, &way, limits.faults));
            let parts: Vec<_> = pairs.into_iter().map(|pair| Box::new(pair) as Box<dyn Part>).collect();
            study::answer_with(&self.cluster, &self.entry, &parts, (limits, way), notes, self.before_search)?
        };
        (report.answer.change, report.is_split) = (change, is_split);
        if is_split && report.evidence == Evidence::Proved {
            report.evidence = Evidence::Sampled;
        }
        Ok(report)
    }

    fn with_comparison(
        &self,
        mut report: Report,
        atomic: Option<Atomic>,
        (safer, reason): (Safer, String),
        ways: Vec<Outcome>,
    ) -> Report {
        let planned = strategy(atomic);
        report.is_guarded = atomic.is_none() && self.is_guarded();
        report.estimate = self.estimate(atomic);
        // What a crash can do to a guarded move is the least on these servers, and a cluster without
        // replicas risks more. A refusal would only teach operators to accept every risk.
        report.needs_accept_crashes &= !report.is_guarded;
        report.migration = Some(Comparison {
            clients_notice: clients_notice(atomic),
            atomic_advice: None,
            is_plain: false,
            planned,
            protocol: atomic.map(Atomic::name),
            safer,
            reason,
            program: self.tool.assumption(planned, self.atomic.is_ok()),
            ways,
            is_trivial: self.moves.is_empty()
                || self.cluster.nodes.iter().all(|n| n.server.atomic().is_none()),
        });
        report
    }
}

fn strategy(atomic: Option<Atomic>) -> Strategy {
    if atomic.is_some() { Strategy::Atomic } else { Strategy::KeyByKey }
}
