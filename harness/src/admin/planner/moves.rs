//! Checks and explores moves of slots in each way that is possible, for `slotproof plan` and
//! `slotproof cluster` alike.

use std::collections::BTreeSet;
use std::io;
use std::time::Instant;

use slotproof_model::recipe::Atomic;

use super::cluster::Cluster;
use super::comparison::{Comparison, Outcome, Safer, compare};
use super::notes::Notes;
use super::preflight::ByWay;
use super::report::Report;
use super::snapshot::Facts;
use super::strategy::{Strategy, Tool};
use super::{Answer, Faults, Limits, Part, Way, doubts, handover, preflight, slots, study, unforwarded};
use crate::admin::manager::{Survey, jobs};
use crate::admin::readiness;
use crate::admin::reshard::{Checked, Move};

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
    cluster: Cluster,
    moves: &'a [Move],
    tool: Tool,
    wanted: Strategy,
    /// The atomic migration that is possible, or the reason why none is.
    atomic: Result<Atomic, String>,
    notes: Notes,
    /// Whether a way is explored that is not taken in any case.
    compares: bool,
}

impl<'a> Moves<'a> {
    /// Reads the nodes, and finds out which ways are possible.
    ///
    /// # Errors
    /// When a node does not answer, or the atomic migration is wanted and not possible.
    pub(super) fn read(
        survey: &mut Survey,
        moves: &'a [Move],
        tool: Tool,
        wanted: Strategy,
    ) -> io::Result<(Self, Facts)> {
        let (mut cluster, facts) = Cluster::read(survey)?;
        let mut notes = doubts::notes(&cluster, &facts);
        doubts::assume_silent_replicas_run(&mut cluster, &mut notes);
        Ok((Self::new(survey, (cluster, notes), moves, tool, wanted)?, facts))
    }

    /// Like [`Self::read`], for nodes that have been read.
    pub(super) fn new(
        survey: &mut Survey,
        (cluster, mut notes): (Cluster, Notes),
        moves: &'a [Move],
        tool: Tool,
        wanted: Strategy,
    ) -> io::Result<Self> {
        let mut atomic = tool.atomic(&cluster, moves);
        // Other programs start a job without these checks, and may have another login.
        if atomic.is_ok() && tool == Tool::Slotproof && wanted != Strategy::KeyByKey && !survey.is_saved() {
            atomic = jobs::obstacle(survey, moves, &mut notes.warnings)?.map_or(atomic, Err);
        }
        if let (Err(why), Strategy::Atomic, [_, ..]) = (&atomic, wanted, moves) {
            return Err(io::Error::other(format!("these slots cannot move by atomic migration: {why}")));
        }
        Ok(Self { entry: survey.entry.clone(), cluster, moves, tool, wanted, atomic, notes, compares: true })
    }

    /// Returns these moves for a plan that only has to permit them.
    pub(super) fn without_comparison(self) -> Self {
        Self { compares: false, ..self }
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
    pub(super) fn without_plan(self, survey: &mut Survey) -> io::Result<Option<Atomic>> {
        let Ok(atomic) = self.atomic else { return Ok(None) };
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
    pub(super) fn plan(
        mut self,
        survey: &mut Survey,
        facts: &Facts,
        limits: &Limits,
    ) -> io::Result<(Report, Choice)> {
        let only_hands_over = self.atomic == Ok(Atomic::HandOver)
            && (self.wanted == Strategy::Atomic
                || self.wanted == Strategy::Auto && self.tool.usual_way().is_none());
        let effort = if only_hands_over { readiness::BRIEF } else { readiness::THOROUGH };
        let (ready, checked) = readiness::of_moves(survey, self.moves, effort)?;
        let mut by_way = ByWay::default();
        if self.wanted != Strategy::Atomic {
            by_way.key_by_key = unforwarded::unrouted(survey, &self.cluster, self.moves)?;
        }
        if let (Ok(atomic), Strategy::Auto | Strategy::Atomic) = (&self.atomic, self.wanted) {
            by_way.atomic = unforwarded::check(survey, &self.cluster, self.moves, *atomic)?;
            handover::check(
                survey,
                (&self.cluster, facts, &ready),
                self.moves,
                limits.faults,
                &mut by_way.atomic,
            )?;
        }
        preflight::note(ready, self.atomic == Ok(Atomic::HandOver), &mut self.notes, &mut by_way);
        let (report, atomic) = self.explore(&by_way, limits)?;
        Ok((report, Choice { atomic, checked }))
    }

    /// Like [`Self::plan`], without the checks that ask a node.
    pub(super) fn plan_saved(mut self, survey: &mut Survey, limits: &Limits) -> io::Result<Report> {
        let takes_part = |master| self.moves.iter().any(|it| it.from == master || it.to == master);
        let failed = self.cluster.nodes.iter().find(|n| n.is_down && n.master.is_some_and(takes_part));
        if let Some(replica) = failed.filter(|_| self.atomic == Ok(Atomic::HandOver)) {
            self.atomic = Err(format!("the replica {} is marked as failed", replica.address));
        }
        let mut by_way = ByWay::default();
        handover::check(
            survey,
            (&self.cluster, &Facts::default(), &Default::default()),
            self.moves,
            limits.faults,
            &mut by_way.atomic,
        )?;
        Ok(self.explore(&by_way, limits)?.0)
    }

    /// Returns the report of the way that is taken, with its atomic migration.
    fn explore(&self, by_way: &ByWay, limits: &Limits) -> io::Result<(Report, Option<Atomic>)> {
        let (mut report, atomic) = self.choose_way(by_way, limits)?;
        // Reads come last, so that they take no time from the searches that permit a move.
        let way = Way { tool: self.tool, atomic, ..Way::default() };
        let reads = slots::check_reads(&self.cluster, self.moves, &way, limits.time);
        report.reads = reads.map(|reads| reads.beside(report.answer.without_faults));
        Ok((report, atomic))
    }

    fn choose_way(&self, by_way: &ByWay, limits: &Limits) -> io::Result<(Report, Option<Atomic>)> {
        let asked = Some(self.wanted).filter(|wanted| *wanted != Strategy::Auto);
        let fixed = asked.or(self.tool.usual_way());
        let atomic = self.atomic.as_ref().ok().copied();
        let needs_migrate = atomic.is_none() || fixed == Some(Strategy::KeyByKey);
        let obstacles =
            self.notes.obstacles.iter().chain(by_way.key_by_key.obstacles.iter().filter(|_| needs_migrate));
        preflight::refuse(&obstacles.cloned().collect::<Vec<_>>())?;
        let only = match (&self.atomic, asked, by_way.key_by_key.obstacles.first()) {
            (Err(why), ..) => Some((None, why.clone())),
            (Ok(_), Some(way), _) => Some((
                atomic.filter(|_| way == Strategy::Atomic),
                "the options allow only this method".into(),
            )),
            (Ok(Atomic::HandOver), None, _) if fixed.is_none() => Some((
                atomic,
                "these nodes use the hand-over. To plan a move key by key, add --migration key-by-key".into(),
            )),
            (Ok(_), None, Some(why)) => {
                Some((atomic, format!("key by key it would be refused, because {why}")))
            }
            (Ok(_), None, None) if self.is_guarded() && !self.compares => {
                Some((None, "the guarded move is the default on these servers".into()))
            }
            (Ok(_), None, None) => None,
        };
        if let Some((atomic, reason)) = only {
            let report = self.one_way(atomic, by_way, limits)?;
            let ways = vec![report.outcome(strategy(atomic))];
            return Ok((self.with_comparison(report, atomic, (Safer::NotCompared, reason), ways), atomic));
        }
        let fixed = fixed.or(self.is_guarded().then_some(Strategy::KeyByKey));
        // An operator that accepts a crash still gets the way in which it costs less.
        let crashes = limits.faults.crashes.max(u8::from(fixed.is_none() && !self.compares));
        let limits = &Limits { faults: Faults { crashes, ..limits.faults }, ..*limits };
        // The way that a program takes in any case comes first, and gets most of the time.
        let (first, second) = if fixed == Some(Strategy::KeyByKey) { (None, atomic) } else { (atomic, None) };
        let (begun, share) =
            (Instant::now(), if fixed.is_some() { limits.time / 4 * 3 } else { limits.time / 2 });
        let one = self.one_way(first, by_way, &Limits { time: share, ..*limits })?;
        let time = limits.time.saturating_sub(begun.elapsed());
        let other = self.one_way(second, by_way, &Limits { time, ..*limits })?;
        let (by_job, by_keys) = if first.is_some() { (one, other) } else { (other, one) };
        let ways = [by_job.outcome(Strategy::Atomic), by_keys.outcome(Strategy::KeyByKey)];
        let (safer, reason, better) = compare(&ways[0], &ways[1]);
        let (report, atomic) = match fixed.unwrap_or(better) {
            Strategy::Atomic => (by_job, atomic),
            _ => (by_keys, None),
        };
        Ok((self.with_comparison(report, atomic, (safer, reason), ways.into()), atomic))
    }

    fn one_way(&self, atomic: Option<Atomic>, by_way: &ByWay, limits: &Limits) -> io::Result<Report> {
        let way = Way { tool: self.tool, atomic, ..Way::default() };
        let own = if atomic.is_some() { &by_way.atomic } else { &by_way.key_by_key };
        let mut notes = self.notes.clone().and(own.clone());
        let mut pairs = slots::pairs(self.moves);
        let change = pairs.iter().map(|pair| pair.sentence(&self.cluster)).collect();
        pairs.retain(|pair| atomic.is_none() || !handover::is_between(&self.cluster, [pair.from, pair.to]));
        let mut report = if pairs.is_empty() && notes.theorem.is_some() {
            let not_tried = limits.faults.beyond_theorem();
            Report::new(Answer::new(&self.cluster, &self.entry, limits, self.tool, not_tried), notes)
        } else {
            notes.not_tried.extend(slots::not_in_worlds(&self.cluster, self.moves, &way, limits.faults));
            let parts: Vec<_> = pairs.into_iter().map(|pair| Box::new(pair) as Box<dyn Part>).collect();
            study::answer(&self.cluster, &self.entry, &parts, (limits, way), notes)?
        };
        report.answer.change = change;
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
        report.migration = Some(Comparison {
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
