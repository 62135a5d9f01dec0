//! Checks and explores moves of slots in each way that is possible, for `slotproof plan` and
//! `slotproof cluster` alike.

use std::io;
use std::time::Instant;

use slotproof_model::recipe::Atomic;

use super::cluster::Cluster;
use super::comparison::{Comparison, Outcome, Safer, compare};
use super::report::{Notes, Report};
use super::snapshot::Facts;
use super::strategy::{Strategy, Tool};
use super::{Limits, Part, Way, doubts, preflight, slots, study};
use crate::admin::manager::Survey;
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
    pub(super) entry: String,
    pub(super) cluster: Cluster,
    pub(super) moves: &'a [Move],
    pub(super) tool: Tool,
    pub(super) wanted: Strategy,
    /// The atomic migration that is possible, or the reason why none is.
    pub(super) atomic: Result<Atomic, String>,
    pub(super) notes: Notes,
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
        let atomic = tool.atomic(&cluster, moves);
        if let (Err(why), Strategy::Atomic, [_, ..]) = (&atomic, wanted, moves) {
            return Err(io::Error::other(format!("these slots cannot move by atomic migration: {why}")));
        }
        Ok((Self { entry: survey.entry.clone(), cluster, moves, tool, wanted, atomic, notes }, facts))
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
        self.notes.obstacles.extend(preflight::keys_at_targets(survey, self.moves)?);
        let mut of_migrate = Notes::default();
        let checked =
            preflight::check(survey, &self.cluster, facts, self.moves, &mut self.notes, &mut of_migrate)?;
        let (report, atomic) = self.explore(of_migrate, limits)?;
        Ok((report, Choice { atomic, checked }))
    }

    /// Returns the report of the way that is taken, with its atomic migration. `of_migrate` has the
    /// results of the checks that concern only a move key by key.
    pub(super) fn explore(&self, of_migrate: Notes, limits: &Limits) -> io::Result<(Report, Option<Atomic>)> {
        let asked = Some(self.wanted).filter(|wanted| *wanted != Strategy::Auto);
        let fixed = asked.or(self.tool.usual_way());
        let atomic = self.atomic.as_ref().ok().copied();
        let needs_migrate = atomic.is_none() || fixed == Some(Strategy::KeyByKey);
        let obstacles =
            self.notes.obstacles.iter().chain(of_migrate.obstacles.iter().filter(|_| needs_migrate));
        preflight::refuse(&obstacles.cloned().collect::<Vec<_>>())?;
        let only = match (&self.atomic, asked, of_migrate.obstacles.first()) {
            (Err(why), ..) => Some((None, why.clone())),
            (Ok(_), Some(way), _) => {
                Some((atomic.filter(|_| way == Strategy::Atomic), format!("--migration {way} was given")))
            }
            (Ok(_), None, Some(why)) => {
                Some((atomic, format!("key by key it would be refused, because {why}")))
            }
            (Ok(_), None, None) => None,
        };
        if let Some((atomic, reason)) = only {
            let report = self.one_way(atomic, &of_migrate, limits)?;
            let ways = vec![Outcome::new(strategy(atomic), &report)];
            return Ok((self.with_comparison(report, atomic, (Safer::NotCompared, reason), ways), atomic));
        }
        // The way that a program takes in any case comes first, and gets most of the time.
        let (first, second) = if fixed == Some(Strategy::KeyByKey) { (None, atomic) } else { (atomic, None) };
        let (begun, share) =
            (Instant::now(), if fixed.is_some() { limits.time / 4 * 3 } else { limits.time / 2 });
        let one = self.one_way(first, &of_migrate, &Limits { time: share, ..*limits })?;
        let time = limits.time.saturating_sub(begun.elapsed());
        let other = self.one_way(second, &of_migrate, &Limits { time, ..*limits })?;
        let (by_job, by_keys) = if first.is_some() { (one, other) } else { (other, one) };
        let ways = [Outcome::new(Strategy::Atomic, &by_job), Outcome::new(Strategy::KeyByKey, &by_keys)];
        let (safer, reason, better) = compare(&ways[0], &ways[1]);
        let (report, atomic) = match fixed.unwrap_or(better) {
            Strategy::Atomic => (by_job, atomic),
            _ => (by_keys, None),
        };
        Ok((self.with_comparison(report, atomic, (safer, reason), ways.into()), atomic))
    }

    fn one_way(&self, atomic: Option<Atomic>, of_migrate: &Notes, limits: &Limits) -> io::Result<Report> {
        let way = Way { tool: self.tool, atomic, ..Way::default() };
        let mut notes = self.notes.clone();
        if atomic.is_none() {
            notes.warnings.extend_from_slice(&of_migrate.warnings);
            notes.unchecked.extend_from_slice(&of_migrate.unchecked);
        } else {
            notes.unchecked.push("what the atomic migration can lose, because no world has it".into());
        }
        notes.not_tried.extend(slots::not_in_worlds(&self.cluster, self.moves, &way));
        let pairs = slots::pairs(self.moves).into_iter().filter(|_| atomic.is_none());
        let parts: Vec<_> = pairs.map(|pair| Box::new(pair) as Box<dyn Part>).collect();
        study::answer(&self.cluster, &self.entry, &parts, (limits, way), notes)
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
