//! Repeats the steps of a counterexample in its world, as the text of the counterexample tells
//! them.
//!
//! A step is found by its text among the possible steps. Several steps may have the same text, for
//! example because the text does not say which fault budget pays. So all matching worlds are
//! followed until the end.

mod text;

use std::fmt;

pub use text::{TextError, Told, ToldStep, VERSION, read, version_line};

use super::explore::{Explorable, Path, PathStep};
use super::world::{World, WorldState};

/// The first place at which a text does not agree with its world.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Departure {
    /// The world has another start.
    Start {
        /// Lines that only the text has.
        told: Vec<String>,
        /// Lines that only the world has.
        is: Vec<String>,
    },
    /// A step of the text is not possible in the world.
    NotPossible {
        /// The number of the step.
        step: usize,
        /// The step in the words of the text.
        text: String,
        /// The steps that are possible at this place.
        possible: Vec<String>,
    },
    /// A step is possible, but changes or sends something else.
    Otherwise {
        /// The number of the step.
        step: usize,
        /// The step in the words of the text.
        text: String,
        /// Lines that only the text has.
        told: Vec<String>,
        /// Lines that only the world has.
        is: Vec<String>,
    },
    /// All steps are possible, but the property is not violated. The text says why.
    NotViolated(String),
    /// The text names no property and no question of this world.
    NoProperty,
}

/// The worlds that agree with the text up to one step. Each has the position of its predecessor in
/// the level before, and the step between them.
type Level = Vec<(usize, Option<PathStep<World>>, WorldState)>;

/// Follows a text through its world. Returns the path up to the first difference, and the
/// difference if there is one.
pub fn follow(world: &World, told: &Told) -> (Path<World>, Option<Departure>) {
    let names: Vec<String> = world.scenario().nodes.iter().map(|n| n.name.clone()).collect();
    let starts: Vec<WorldState> = stateright::Model::init_states(world);
    let begins = |s: &WorldState| world.scene_at_start(s).in_full(&names);
    let fitting: Vec<&WorldState> = starts.iter().filter(|s| begins(s) == told.start).collect();
    if fitting.is_empty() {
        let is = starts.first().map(begins).unwrap_or_default();
        let (told, is) = apart(&told.start, &is);
        let path = Path { start: starts.into_iter().next().unwrap_or_default(), steps: Vec::new() };
        return (path, Some(Departure::Start { told, is }));
    }
    let mut levels: Vec<Level> = vec![fitting.into_iter().map(|s| (0, None, s.clone())).collect()];
    for (n, step) in told.steps.iter().enumerate() {
        match advance(world, &levels[n], n + 1, step) {
            Ok(level) => levels.push(level),
            Err(departure) => return (path_to(&levels, 0), Some(departure)),
        }
    }
    let question = world.questions().iter().find(|question| told.question.as_ref() == Some(&question.name));
    if told.properties.is_empty() && question.is_none() {
        return (path_to(&levels, 0), Some(Departure::NoProperty));
    }
    let mut why = None;
    for end in 0..levels[levels.len() - 1].len() {
        let path = path_to(&levels, end);
        let unmet = question.filter(|question| !world.meets(path.end(), &question.state));
        let unmet =
            unmet.map(|question| format!("the last step does not reach this state: {}", question.name));
        match unmet
            .or_else(|| told.properties.iter().find_map(|(name, _)| world.judge_run(name, &path).err()))
        {
            None => return (path, None),
            Some(reason) => why = why.or(Some(reason)),
        }
    }
    (path_to(&levels, 0), Some(Departure::NotViolated(why.unwrap_or_default())))
}

/// Returns the worlds after one more step of the text.
fn advance(world: &World, level: &Level, number: usize, told: &ToldStep) -> Result<Level, Departure> {
    let (mut next, mut possible) = (Level::new(), Vec::new());
    let mut otherwise = None;
    for (at, (_, _, from)) in level.iter().enumerate() {
        let mut compare = |action, kind, to: &WorldState| {
            let text = world.text_of(from, &action);
            if text != told.text {
                possible.push(text);
                return;
            }
            let step = PathStep { action, kind, state: to.clone() };
            let details = world.event(from, &step).details();
            if details != told.details {
                otherwise.get_or_insert(details);
            } else if !next.iter().any(|(_, _, known)| known == to) {
                next.push((at, Some(step), to.clone()));
            }
        };
        for step in world.steps_with_fixed_names(from) {
            compare(step.action, step.kind, &step.state);
        }
        // With `symmetric`, these are the steps of version 1, after which nodes change places.
        world.for_each_step(from, &mut |action, taken| {
            if let Some(to) = taken.to.filter(|to| *to != from) {
                compare(action, taken.kind, to);
            }
        });
    }
    let text = told.text.clone();
    match otherwise {
        _ if !next.is_empty() => Ok(next),
        Some(details) => {
            let (told, is) = apart(&told.details, &details);
            Err(Departure::Otherwise { step: number, text, told, is })
        }
        None => {
            possible.sort();
            possible.dedup();
            Err(Departure::NotPossible { step: number, text, possible })
        }
    }
}

/// Returns the path to the world at this position of the last level.
fn path_to(levels: &[Level], end: usize) -> Path<World> {
    let (mut at, mut steps) = (end, Vec::new());
    for level in levels[1..].iter().rev() {
        let (before, step, _) = &level[at];
        steps.extend(step.iter().map(|s| PathStep {
            action: s.action,
            kind: s.kind,
            state: s.state.clone(),
        }));
        at = *before;
    }
    steps.reverse();
    Path { start: levels[0][at].2.clone(), steps }
}

/// Returns the lines that only the first list has, and those that only the second has.
fn apart(told: &[String], is: &[String]) -> (Vec<String>, Vec<String>) {
    let without = |a: &[String], b: &[String]| a.iter().filter(|line| !b.contains(line)).cloned().collect();
    (without(told, is), without(is, told))
}

impl Departure {
    /// Returns the number of the step that does not agree, or 0 for the start. `None` if all steps
    /// are possible.
    pub fn step(&self) -> Option<usize> {
        match self {
            Self::Start { .. } => Some(0),
            Self::NotPossible { step, .. } | Self::Otherwise { step, .. } => Some(*step),
            Self::NotViolated(_) | Self::NoProperty => None,
        }
    }
}

impl fmt::Display for Departure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let both = |f: &mut fmt::Formatter<'_>, told: &[String], is: &[String]| {
            told.iter().try_for_each(|line| write!(f, "\n    the file says:  {line}"))?;
            is.iter().try_for_each(|line| write!(f, "\n    the model says: {line}"))
        };
        match self {
            Self::Start { told, is } => {
                write!(f, "The world has another initial state.")?;
                both(f, told, is)
            }
            Self::NotPossible { step, text, possible } => {
                write!(f, "Step {step} is not possible: {text}\n  What is possible instead:")?;
                possible.iter().try_for_each(|other| write!(f, "\n    {other}"))
            }
            Self::Otherwise { step, text, told, is } => {
                write!(f, "Step {step} has other consequences: {text}")?;
                both(f, told, is)
            }
            Self::NotViolated(why) => write!(f, "All steps are possible, but {why}."),
            Self::NoProperty => f.write_str("The file does not say which property is violated."),
        }
    }
}
