//! Explores worlds under one set of rules, and replays each counterexample on the server of that set.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use slotproof_model::check::limits::MAX_COUNTEREXAMPLE_BYTES;
use slotproof_model::check::meanings::{property_as_subject, property_in_words};
use slotproof_model::check::questions::Asks;
use slotproof_model::check::retrace::{follow, read};
use slotproof_model::check::scenario::{Expect, Scenario};
use slotproof_model::check::world::World;

use super::all::cell;
use super::trial::{self, Case, Trial, Trials};
use crate::input::read_text;

/// The results of [`replay_worlds`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Replayed {
    /// The counterexamples, and the runs that answer a `[[reach]]`.
    pub trials: Vec<Trial>,
    /// The number of worlds that were explored, now or for the cache.
    pub explored: usize,
    /// How many of them were taken from the cache.
    pub cached: usize,
    /// The number of worlds that equal an earlier one under these rules.
    pub repeated: usize,
    /// The worlds whose search the limit of states has ended.
    pub cut_off: Vec<String>,
    /// The worlds that are not possible under these rules, each with the reason.
    pub impossible: Vec<(String, String)>,
    max_states: usize,
}

/// The runs of one world, as the cache has them.
#[derive(Serialize, Deserialize)]
struct Found {
    is_finished: bool,
    stories: Vec<FoundStory>,
}

#[derive(Serialize, Deserialize)]
struct FoundStory {
    title: String,
    is_counterexample: bool,
    text: String,
}

/// Explores each world up to `max_states` states, and replays its stories. A world is not explored again
/// if the directory `cache` has its stories and the model still follows them.
///
/// # Errors
/// If a file cannot be written.
pub fn replay_worlds(
    scenarios: &[Scenario],
    trials: &Trials,
    max_states: usize,
    cache: Option<&Path>,
    tell: impl Fn(&Trial) + Sync,
) -> io::Result<Replayed> {
    let mut replayed = Replayed { max_states, ..Replayed::default() };
    let find = |add: &mut dyn FnMut(Case)| {
        let mut known = BTreeSet::new();
        for scenario in scenarios.iter().map(|scenario| trials.world_of(scenario)) {
            let fingerprint = fingerprint(&scenario);
            if !known.insert(fingerprint) {
                replayed.repeated += 1;
                continue;
            }
            let world = match World::new(scenario.clone()) {
                Ok(world) => world,
                Err(e) => {
                    replayed.impossible.push((scenario.name, e.0));
                    continue;
                }
            };
            let name = trial::file_name(&scenario.name);
            let file = cache.map(|cache| cache.join(format!("{name}-{max_states}-{fingerprint:016x}.json")));
            let cached = file.as_deref().and_then(|file| from_cache(&world, file));
            replayed.explored += 1;
            replayed.cached += usize::from(cached.is_some());
            let found = cached.map_or_else(|| store(explore(&world, max_states), file.as_deref()), Ok)?;
            replayed.cut_off.extend((!found.is_finished).then(|| scenario.name.clone()));
            for FoundStory { title, is_counterexample, text } in found.stories {
                add(Case { scenario: scenario.clone(), title, is_counterexample, text });
            }
        }
        Ok(())
    };
    let all = trials.run(find, &tell)?;
    Ok(Replayed { trials: all, ..replayed })
}

/// Returns a number that is equal for worlds with equal runs and questions.
pub(super) fn fingerprint(scenario: &Scenario) -> u64 {
    let mut bare = Scenario { name: String::new(), about: String::new(), long: false, ..scenario.clone() };
    bare.expect.values_mut().for_each(|expect| *expect = Expect::Violated);
    bare.untried.clear();
    bare.also_with.clear();
    let mut hasher = DefaultHasher::new();
    format!("{bare:?}").hash(&mut hasher);
    hasher.finish()
}

fn explore(world: &World, max_states: usize) -> Found {
    let names: Vec<String> = world.all_properties().iter().map(|property| property.name().into()).collect();
    let report = world.search().max_states(max_states).run().expect("a search in memory");
    let story = |title: String| {
        let story = world.story(&title, world.telling_counterexample(&report, &title)?);
        let (steps, question) = (story.events.len(), world.questions().iter().find(|it| it.name == title));
        let heading = match question.map(|question| question.asks) {
            None => format!("{} is violated: {}", property_as_subject(&title), story.complaint),
            Some(Asks::Reach) => format!("can happen, after {steps} steps: {title}"),
            Some(Asks::Never) => format!("must not happen and does, after {steps} steps: {title}"),
        };
        let is_counterexample = question.is_none_or(|question| question.asks == Asks::Never);
        Some(FoundStory { text: trial::text(world.scenario(), &heading, &story), title, is_counterexample })
    };
    Found { is_finished: report.finished(), stories: names.into_iter().filter_map(story).collect() }
}

fn from_cache(world: &World, file: &Path) -> Option<Found> {
    let found: Found = serde_json::from_str(&read_text(file, MAX_COUNTEREXAMPLE_BYTES).ok()?).ok()?;
    let still_happens = |story: &FoundStory| {
        read(&story.text).is_ok_and(|all| all.len() == 1 && follow(world, &all[0]).1.is_none())
    };
    found.stories.iter().all(still_happens).then_some(found)
}

fn store(found: Found, file: Option<&Path>) -> io::Result<Found> {
    if let Some(file) = file {
        file.parent().map(fs::create_dir_all).transpose()?;
        fs::write(file, serde_json::to_vec(&found)?)?;
    }
    Ok(found)
}

impl Replayed {
    /// Returns the figures as a Markdown list.
    pub fn summary(&self) -> String {
        let mut text = String::new();
        for (is_counterexample, what) in [(true, "Counterexamples"), (false, "Answers to `[[reach]]`")] {
            let of_kind = self.trials.iter().filter(|trial| trial.is_counterexample == is_counterexample);
            let _ = writeln!(text, "- {what}: {}", share(&of_kind.collect::<Vec<_>>()));
        }
        let Self { explored, repeated, max_states, .. } = self;
        let _ = writeln!(
            text,
            "- Worlds: {explored} explored up to {max_states} states each. {repeated} more equal one of them under these rules."
        );
        if self.cached > 0 {
            let _ = writeln!(text, "- The runs of {} worlds come from the cache.", self.cached);
        }
        if !self.cut_off.is_empty() {
            let (count, names) = (self.cut_off.len(), self.cut_off.join("`, `"));
            let _ = writeln!(
                text,
                "- {count} worlds reached the limit, and may have more counterexamples: `{names}`."
            );
        }
        for (name, why) in &self.impossible {
            let _ =
                writeln!(text, "- `{name}` is not possible under these rules: {}", why.replace('\n', " "));
        }
        text
    }

    /// Returns a Markdown table with a row for each world.
    pub fn table(&self) -> String {
        let mut text = "| explored world | the same [steps] | the others |\n|---|---|---|\n".to_string();
        for trials in self.trials.chunk_by(|a, b| a.world == b.world) {
            let name = |trial: &Trial| {
                format!("{} [{}]", property_in_words(&trial.title).replace('|', "/"), trial.steps)
            };
            let same: Vec<String> = trials.iter().filter(|trial| trial.is_same()).map(name).collect();
            let other = |trial: &Trial| {
                let result = trial.verdict.as_ref().map_or("not tried".into(), cell);
                format!("{}: {}", name(trial), result.replace('\n', " "))
            };
            let others: Vec<String> = trials.iter().filter(|trial| !trial.is_same()).map(other).collect();
            let _ =
                writeln!(text, "| `{}` | {} | {} |", trials[0].world, same.join(", "), others.join("<br>"));
        }
        text
    }
}

/// Says how many stories have happened step by step. The share is rounded down, and one that was not
/// tried counts against it.
pub(super) fn share(trials: &[&Trial]) -> String {
    let count = |fits: fn(&Trial) -> bool| trials.iter().filter(|trial| fits(trial)).count();
    let (all, same, differ) = (trials.len(), count(Trial::is_same), count(Trial::differs));
    let Some(per_mille) = (same * 1000).checked_div(all) else { return "none.".into() };
    let repeated = count(|trial| trial.is_same() && !trial.earlier.is_empty());
    format!(
        "**{same} of {all} ({}.{} %) happen step by step**, {repeated} of them not at the first attempt. {differ} differ, and {} were not tried.",
        per_mille / 10,
        per_mille % 10,
        all - same - differ
    )
}
