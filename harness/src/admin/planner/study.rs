//! Explores the worlds of all parts of a change in an order that uses the time well, and finds the
//! cause of each loss. Worlds with one fault come first, and ways to avoid what they have found. Then
//! follow worlds in which something is slow or a node returns late, and those with more and more crashes.

use std::collections::{BTreeSet, HashSet};

use slotproof_model::check::scenario::Scenario;

use super::crashes::{End, includes};
use super::faults::REPLICATION_STREAM;
use super::laboratory::{BeforeSearch, Laboratory};
use super::notes::Notes;
use super::report::Report;
use super::rules_used::RulesUsed;
use super::snapshot::{MAX_LINEUPS, Snapshot};
use super::trial::{Round, Trial};
use super::tried::{Cause, Harm, Tried};
use super::{Answer, Limits, Part, Way, remedy, stored};
use crate::admin::Result;

/// A world of one part of the change.
struct World {
    /// The position of the lineup that it was built from.
    lineup: usize,
    /// The position of its part, and its own position among the worlds of that part.
    part: usize,
    number: usize,
    trial: Trial,
}

/// A plan that is being made.
struct Study<'a> {
    /// The cluster, once for each kind of its shards.
    lineups: Vec<Snapshot>,
    parts: &'a [Box<dyn Part>],
    limits: &'a Limits,
    way: Way,
    laboratory: Laboratory<'a>,
    answer: Answer,
    rules: BTreeSet<RulesUsed>,
    /// The number of parts for which no time was left.
    left_out: usize,
}

/// Explores the worlds of all parts. Where something is lost, explores other ways too.
pub(super) fn answer(
    snapshot: &Snapshot,
    entry: &str,
    parts: &[Box<dyn Part>],
    how: (&Limits, Way),
    notes: Notes,
) -> Result<Report> {
    answer_with(snapshot, entry, parts, how, notes, None)
}

/// Like [`answer`]. With `before_search`, only the worlds without a stored verdict are explored.
pub(super) fn answer_with(
    snapshot: &Snapshot,
    entry: &str,
    parts: &[Box<dyn Part>],
    (limits, way): (&Limits, Way),
    mut notes: Notes,
    before_search: Option<BeforeSearch<'_>>,
) -> Result<Report> {
    let (lineups, left_out) = snapshot.lineups();
    if lineups.len() > 1 {
        notes.not_tried.push(
            "every combination of different rules and settings at the nodes that take no part (each is tried in each role)"
                .into(),
        );
    }
    notes.unchecked.extend((left_out > 0).then(|| {
        format!(
            "what happens with {left_out} further combinations of rules and settings in a shard: a plan tries {MAX_LINEUPS}"
        )
    }));
    let mut study = Study {
        lineups,
        parts,
        limits,
        laboratory: Laboratory::new(limits.time),
        answer: Answer::new(snapshot, entry, limits, way.tool, limits.faults.not_tried()),
        way,
        rules: BTreeSet::new(),
        left_out: 0,
    };
    // The replicas in the worlds of an atomic migration read an ordered stream.
    study.answer.not_tried.retain(|event| study.way.atomic.is_none() || event != REPLICATION_STREAM);
    let mut worlds = study.worlds();
    if before_search.is_some() {
        study.laboratory.before_search = before_search;
        study.answer.decided += keep_one_stored_loss(&mut worlds);
    }
    for group in worlds.chunk_by(|a, b| a.trial.round == b.trial.round) {
        study.explore(group)?;
    }
    notes.rules.extend(study.rules);
    notes.losses.extend((study.left_out > 0).then(|| Tried::left_out(study.left_out)));
    Ok(Report::new(study.answer, notes))
}

/// If a crash is known to lose a key, removes the other worlds with crashes, which can show nothing
/// worse. Returns their number.
fn keep_one_stored_loss(worlds: &mut Vec<World>) -> usize {
    let loses = |World { trial, .. }: &World| {
        matches!(trial.crashes[..], [("master", End::Restart)])
            && stored::verdict(trial, &trial.scenario).is_some_and(|it| it.harm() == Harm::KeyLost)
    };
    let place = |world: &World| (world.lineup, world.part, world.number);
    let before = worlds.len();
    if let Some(kept) = worlds.iter().find(|world| loses(world)).map(place) {
        worlds.retain(|world| world.trial.crashes.is_empty() || place(world) == kept);
    }
    before - worlds.len()
}

impl Study<'_> {
    /// Describes the parts in the answer, and returns their worlds in the order in which they are
    /// explored.
    fn worlds(&mut self) -> Vec<World> {
        let (mut worlds, mut known) = (Vec::new(), HashSet::new());
        let all = self.lineups.iter().enumerate();
        for ((lineup, cluster), (position, part)) in
            all.flat_map(|it| self.parts.iter().enumerate().map(move |part| (it, part)))
        {
            self.answer.change.extend((lineup == 0).then(|| part.sentence(cluster)));
            // A large cluster has thousands of parts, and the worlds that exist should be searched too.
            if position > 0 && self.laboratory.left() <= self.limits.time / 4 {
                self.left_out += 1;
                continue;
            }
            self.answer.add_not_tried(part.delays_left_out(cluster, &self.way));
            if self.limits.faults.crashes > 0 {
                self.answer.add_not_tried(part.left_out(cluster, self.limits.faults.crashes, &self.way));
            }
            for (number, trial) in part.trials(cluster, self.limits.faults, &self.way).into_iter().enumerate()
            {
                self.rules.extend(trial.rules.iter().cloned());
                // Pairs of masters that differ only by their names have equal worlds.
                let unknown = trial.guesses.last().map(|guess| guess.tables.clone());
                match known.insert((trial.scenario.clone(), unknown)) {
                    true => worlds.push(World { lineup, part: position, number, trial }),
                    false => self.answer.alike += 1,
                }
            }
        }
        // Small worlds come first, because they leave the rest of their time to the large ones.
        worlds.sort_by_key(|it| (it.trial.round, it.trial.words.nodes.len(), it.number));
        worlds
    }

    /// Explores the worlds of one round.
    fn explore(&mut self, worlds: &[World]) -> Result<()> {
        let is_decided = |world: &&World| self.is_known(&world.trial, Harm::Unreachable);
        let (decided, worlds): (Vec<&World>, Vec<&World>) = worlds.iter().partition(is_decided);
        self.answer.decided += decided.len();
        let trials: Vec<Trial> = worlds.iter().map(|world| world.trial.clone()).collect();
        // A part of the time is kept for other ways.
        let results = self.laboratory.explore(&trials, self.laboratory.left() / 4)?;
        let mut results: Vec<(&World, Tried)> = worlds.into_iter().zip(results).collect();
        results.sort_by_key(|(world, _)| world.number);
        for (world, tried) in results {
            // The search of a world's variants ends at the first loss. If the verdict leaves that loss out,
            // the change may still cause one in another variant.
            let rest = &world.trial.guesses[tried.variants.len()..];
            if self.record(world, tried)? == Cause::Cluster {
                let variants = Vec::from_iter(rest.iter().map(|guess| world.trial.variant(guess)));
                for tried in self.laboratory.explore(&variants, self.laboratory.left() / 4 * 3)? {
                    self.record(world, tried)?;
                }
            }
        }
        Ok(())
    }

    /// Adds a result to the answer, with its cause and a way to avoid its harm. Returns that cause.
    fn record(&mut self, world: &World, mut tried: Tried) -> Result<Cause> {
        let cause = self.cause(&world.trial, &tried)?;
        tried.cause = cause;
        if tried.harm() >= Harm::Unreachable && tried.cause == Cause::Change && !tried.is_stored {
            let (part, place) = (&*self.parts[world.part], (world.number, tried.fault.as_str()));
            let found = remedy::find(
                &mut self.laboratory,
                &self.lineups[world.lineup],
                part,
                place,
                self.limits.faults,
                &self.way,
            )?;
            if let Some((remedy, search)) = found {
                (tried.remedy, tried.remedy_evidence) = (Some(self.answer.avoid(remedy)), search.evidence);
                tried.cure = search.cure;
            }
        }
        self.answer.trials.push(tried);
        Ok(cause)
    }

    /// Whether the change does this harm already with a part of the faults of a trial.
    fn is_known(&self, trial: &Trial, harm: Harm) -> bool {
        let is_simpler = |known: &&Tried| {
            let is_part = match known.kinds.is_empty() {
                true => known.fault.is_empty() && trial.round == Round::Delays,
                false => includes(&trial.crashes, &known.kinds),
            };
            is_part && known.round < trial.round
        };
        let mut simpler = self.answer.trials.iter().filter(is_simpler);
        simpler.any(|known| known.cause != Cause::Cluster && known.harm() >= harm)
    }

    /// Returns the cause of the harm that was found in a trial.
    fn cause(&mut self, trial: &Trial, tried: &Tried) -> Result<Cause> {
        let harm = tried.harm();
        if harm == Harm::None {
            return Ok(Cause::Change);
        }
        if self.is_known(trial, harm) {
            return Ok(Cause::FewerFaults);
        }
        let (Some(unchanged), Some(world)) = (&trial.without_change, &tried.world) else {
            return Ok(Cause::Change);
        };
        // The comparison needs the values of unknown directives with which the harm was found.
        let scenario = Scenario { directives: world.directives.clone(), ..unchanged.clone() };
        let unchanged = Trial { scenario, guesses: Vec::new(), ..trial.clone() };
        let unchanged = self.laboratory.one(&unchanged, self.laboratory.left() / 4)?;
        Ok(if unchanged.harm() >= harm { Cause::Cluster } else { Cause::Change })
    }
}
