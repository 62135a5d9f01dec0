//! Replays all counterexamples of a directory in parallel, and makes a table of the results.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use slotproof_model::check::limits::MAX_COUNTEREXAMPLE_BYTES;
use slotproof_model::check::meanings::property_in_words;
use slotproof_model::check::retrace::{Told, follow, read};
use slotproof_model::check::world::{Deed, World};

use super::{Servers, Setup, Verdict, departure_with_advice, live, lock, scenario};
use crate::input::{files_below, read_text};

/// How often a story is tried in which a node suspects another. The node has a short node timeout then, so a
/// machine that stalls for that long makes it suspect all its peers.
const ATTEMPTS: usize = 3;

/// A counterexample, and the results of its replays.
#[derive(Clone, Debug)]
pub struct Row {
    /// The name of its world.
    pub world: String,
    /// The property that it violates.
    pub property: String,
    /// The number of its steps.
    pub steps: usize,
    /// The result for each server, in the order of the setups.
    pub verdicts: Vec<Verdict>,
    /// The log of each replay.
    pub logs: Vec<String>,
}

/// Returns the files of all counterexamples below a directory, sorted by name.
///
/// # Errors
/// If it can't be read, or is beyond the limits of [`crate::input`].
pub fn files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    files_below(directory, "txt")
}

/// Replays these files with the nodes of each setup, `jobs` files at a time. Without a setup only
/// the model is checked.
///
/// # Errors
/// If a file is no counterexample, or does not fit its world.
pub fn replay_all(
    files: &[PathBuf],
    setups: &[Setup],
    jobs: usize,
    tell: impl Fn(&Row) + Sync,
) -> io::Result<Vec<Row>> {
    replay_all_on(files, &setups.iter().map(Servers::from).collect::<Vec<_>>(), jobs, tell)
}

/// Like [`replay_all`], with several servers for the nodes of mixed worlds.
///
/// # Errors
/// If a file is no counterexample, or does not fit its world.
pub fn replay_all_on(
    files: &[PathBuf],
    setups: &[Servers],
    jobs: usize,
    tell: impl Fn(&Row) + Sync,
) -> io::Result<Vec<Row>> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(BTreeMap::new());
    let failed = Mutex::new(None);
    std::thread::scope(|scope| {
        for _ in 0..jobs.clamp(1, files.len().max(1)) {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(file) = files.get(at) else { return };
                    match replay_file(file, setups) {
                        Ok(rows) => {
                            rows.iter().for_each(&tell);
                            lock(&done).insert(at, rows);
                        }
                        Err(e) => {
                            next.store(files.len(), Ordering::Relaxed);
                            *lock(&failed) = Some(io::Error::other(format!("{}: {e}", file.display())));
                        }
                    }
                }
            });
        }
    });
    match lock(&failed).take() {
        Some(e) => Err(e),
        None => Ok(std::mem::take(&mut *lock(&done)).into_values().flatten().collect()),
    }
}

fn replay_file(file: &Path, setups: &[Servers]) -> io::Result<Vec<Row>> {
    let text = read_text(file, MAX_COUNTEREXAMPLE_BYTES)?;
    let stories = read(&text).map_err(io::Error::other)?;
    if stories.is_empty() {
        return Err(io::Error::other("there is no counterexample in it"));
    }
    stories.iter().map(|told| replay_story(told, setups)).collect()
}

fn replay_story(told: &Told, setups: &[Servers]) -> io::Result<Row> {
    let world =
        World::new(scenario(told, None, None).map_err(io::Error::other)?).map_err(io::Error::other)?;
    let (path, departure) = follow(&world, told);
    if let Some(departure) = departure {
        return Err(io::Error::other(departure_with_advice(&departure, world.scenario())));
    }
    let mut row = Row {
        world: world.scenario().name.clone(),
        property: told.properties.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" "),
        steps: told.steps.len(),
        verdicts: Vec::new(),
        logs: Vec::new(),
    };
    let states = std::iter::once(&path.start).chain(path.steps.iter().map(|step| &step.state));
    let mut deeds = states.zip(&path.steps).map(|(from, step)| world.deed(from, &step.action));
    let attempts = if deeds.any(|deed| matches!(deed, Deed::Suspects { .. })) { ATTEMPTS } else { 1 };
    for setup in setups {
        let mut log = String::new();
        for attempt in 1..=attempts {
            let verdict = live(&world, told, &path, setup, &mut |line| log += &format!("{line}\n"));
            if attempt == attempts || !matches!(verdict, Verdict::Differs { .. }) {
                row.verdicts.push(verdict);
                break;
            }
            log += &format!("\n{verdict}\nThe run needs real time, so it is tried again.\n\n");
        }
        row.logs.push(log);
    }
    Ok(row)
}

/// Returns the rows as a Markdown table. `servers` are the headings of its last columns.
pub fn table(rows: &[Row], servers: &[String]) -> String {
    let columns: String = servers.iter().map(|server| format!(" {server} |")).collect();
    let mut text =
        format!("| world | property | steps |{columns}\n|---|---|---|{}\n", "---|".repeat(servers.len()));
    for row in rows {
        let cells: String = row.verdicts.iter().map(|verdict| format!(" {} |", cell(verdict))).collect();
        let Row { world, property, steps, .. } = row;
        let words = property_in_words(property);
        let _ = writeln!(
            text,
            "| `{world}` | [{words}](../counterexamples/{world}/{property}.txt) | {steps} |{cells}"
        );
    }
    text
}

pub(super) fn cell(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Same => "the same".into(),
        Verdict::SameWithEarlierEnd(step) => {
            format!("the same, but the node with the full disk exits at step {step}")
        }
        Verdict::SameUnderRedis => "the same, under its own rules".into(),
        Verdict::HoldsUnderRedis => "nothing to replay: holds under its own rules".into(),
        Verdict::Differs { step, why } => format!("**not the same**, step {step}: {}", why.replace('|', "/")),
        Verdict::Impossible { why, .. } => format!("not tried: {}", why.replace('|', "/")),
    }
}
