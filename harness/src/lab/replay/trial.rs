//! Replays many stories at once while they are still being found, and writes each as a text that
//! `slotproof replay` reads.

use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::{fs, io, thread};

use slotproof_model::check::retrace::{Departure, Told, follow, read, version_line};
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::{Story, World};

use super::{Servers, Verdict, live, lock, scenario, walk, with_rules_alone};

/// The line of a text whose world has lost its own rules, switches and seeded faults.
const RULES_ALONE: &str = "all nodes follow these rules alone";

/// How many stories are replayed, and by which servers.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Trials {
    /// The name of the rules that the nodes follow.
    pub rules: String,
    /// The servers. Without them the stories are only found.
    pub servers: Option<Servers>,
    /// The number of stories that are replayed at the same time.
    pub jobs: usize,
    /// How often a story is tried while the nodes differ from it. A replay needs real time in some
    /// steps, so a busy machine can spoil it.
    pub attempts: usize,
    /// The directory that gets each story from which the nodes differ, with its log.
    pub keep: Option<PathBuf>,
}

/// A story, and the result of its replay.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Trial {
    /// The name of its world.
    pub world: String,
    /// The property that it violates, the question that it answers, or the number of the walk.
    pub title: String,
    /// Whether it violates a property or a `[[never]]`.
    pub is_counterexample: bool,
    /// The number of its steps.
    pub steps: usize,
    /// The result of the last attempt. `None` if there were no servers.
    pub verdict: Option<Verdict>,
    /// The results of the attempts before it.
    pub earlier: Vec<Verdict>,
    /// The file in which the story was kept.
    pub kept: Option<PathBuf>,
}

/// A story that waits for its replay.
pub(super) struct Case {
    pub(super) scenario: Scenario,
    pub(super) title: String,
    pub(super) is_counterexample: bool,
    pub(super) text: String,
}

impl Trial {
    /// Whether the real nodes did the same as the model.
    pub fn is_same(&self) -> bool {
        self.verdict.as_ref().is_some_and(Verdict::is_same)
    }

    /// Whether the real nodes did something else than the model.
    pub fn differs(&self) -> bool {
        matches!(self.verdict, Some(Verdict::Differs { .. }))
    }
}

impl Trials {
    /// Returns the options for one attempt at each story under these rules, four at a time.
    pub fn new(rules: &str, servers: Option<Servers>) -> Self {
        Self { rules: rules.into(), servers, jobs: 4, attempts: 1, keep: None }
    }

    /// Returns a world under the rules. A mixed world in which some node has them stays as it is.
    pub(super) fn world_of(&self, scenario: &Scenario) -> Scenario {
        let rules = || scenario.nodes.iter().map(|node| node.rules.as_ref().unwrap_or(&scenario.rules));
        let is_mixed = rules().any(|name| *name == self.rules) && rules().any(|name| *name != self.rules);
        if is_mixed { scenario.clone() } else { with_rules_alone(scenario, &self.rules) }
    }

    /// Replays the cases that `find` gives to its argument, and returns the results in their order.
    pub(super) fn run(
        &self,
        find: impl FnOnce(&mut dyn FnMut(Case)) -> io::Result<()>,
        tell: &(dyn Fn(&Trial) + Sync),
    ) -> io::Result<Vec<Trial>> {
        let (sender, cases) = channel::<(usize, Case)>();
        let (cases, done) = (Mutex::new(cases), Mutex::new(Vec::new()));
        let next = || lock(&cases).recv().ok();
        thread::scope(|scope| {
            for _ in 0..self.jobs.max(1) {
                thread::Builder::new().spawn_scoped(scope, || {
                    while let Some((number, case)) = next() {
                        let trial = self.replay(case).inspect(tell);
                        lock(&done).push((number, trial));
                    }
                })?;
            }
            let (sender, mut number) = (sender, 0);
            find(&mut |case| {
                number += 1;
                // The receiver outlives this function.
                let _ = sender.send((number, case));
            })
        })?;
        let mut done = std::mem::take(&mut *lock(&done));
        done.sort_by_key(|(number, _)| *number);
        done.into_iter().map(|(_, trial)| trial).collect()
    }

    fn replay(&self, Case { scenario, title, is_counterexample, text }: Case) -> io::Result<Trial> {
        let name = scenario.name.clone();
        let world = World::new(scenario).map_err(io::Error::other)?;
        let told = read(&text).map_err(io::Error::other)?.pop().unwrap_or_default();
        let (path, departure) = follow(&world, &told);
        let departure = departure.filter(|it| !is_end_of_walk(&text, it));
        let (mut verdicts, mut log) = (Vec::new(), String::new());
        while let Some(servers) = self.servers.as_ref().filter(|_| verdicts.len() < self.attempts.max(1)) {
            let verdict = match &departure {
                Some(it) => Verdict::Impossible { step: it.step().unwrap_or(0), why: it.to_string() },
                None => live(&world, &told, &path, servers, &mut |line| log += &format!("{line}\n")),
            };
            log += &format!("\n{verdict}\n\n");
            verdicts.push(verdict);
            if !matches!(verdicts.last(), Some(Verdict::Differs { .. })) {
                break;
            }
        }
        let (steps, verdict) = (told.steps.len(), verdicts.pop());
        let mut trial =
            Trial { world: name, title, is_counterexample, steps, verdict, earlier: verdicts, kept: None };
        if let Some(directory) = self.keep.as_ref().filter(|_| trial.differs() || !trial.earlier.is_empty()) {
            let file = directory.join(file_name(&format!("{}-{}-{}", self.rules, trial.world, trial.title)));
            fs::create_dir_all(directory)?;
            fs::write(file.with_extension("log"), log)?;
            fs::write(trial.kept.insert(file.with_extension("txt")), text)?;
        }
        Ok(trial)
    }
}

/// Returns a name for a file that has only letters, digits, `_` and `-` of a text.
pub(super) fn file_name(text: &str) -> String {
    text.chars().take(120).map(|c| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' }).collect()
}

/// Returns the text of a story. `heading` says what it shows.
pub(super) fn text(scenario: &Scenario, heading: &str, story: &Story) -> String {
    let (name, rules) = (&scenario.name, scenario.rules_in_words());
    let is_alone = rules == scenario.rules && scenario.nodes.iter().all(|node| node.mutation.is_none());
    let alone = if is_alone && scenario.mutation.is_none() { RULES_ALONE } else { "" };
    let about = scenario.about.replace('\n', " ");
    format!("{name}: {about}\nrules: {rules}\n{alone}\n{}\n\n{heading}\n\n{}", version_line(), story.steps())
}

/// Like [`scenario`], for a story in `text`. If [`Trials`] has kept the text, the world is changed as it
/// was for that story.
///
/// # Errors
/// Like [`scenario`].
pub fn scenario_in(
    text: &str,
    told: &Told,
    file: Option<&str>,
    rules: Option<&str>,
) -> Result<Scenario, ScenarioError> {
    let alone = told.rules.as_deref().filter(|_| text.lines().any(|line| line == RULES_ALONE));
    let found = scenario(told, file, rules.or(alone))?;
    let found = if alone.is_some() { with_rules_alone(&found, &found.rules) } else { found };
    Ok(if walk::is_walk(text) { walk::without_merged_steps(found) } else { found })
}

/// Whether a story departs from its world only because it is a random walk, which violates no property.
pub fn is_end_of_walk(text: &str, departure: &Departure) -> bool {
    *departure == Departure::NoProperty && walk::is_walk(text)
}
