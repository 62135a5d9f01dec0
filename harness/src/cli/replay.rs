//! `slotproof replay`: repeats a counterexample in the model and with real nodes.

mod many;

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use slotproof::input::read_text;
use slotproof::lab::cluster::Program;
use slotproof::lab::replay::{
    Row, Servers, Setup, Verdict, departure_with_advice, files, is_end_of_walk, live, replay_all_on,
    scenario_in, table,
};
use slotproof_model::check::explore::Counterexample;
use slotproof_model::check::limits::{MAX_COUNTEREXAMPLE_BYTES, MAX_WORLD_BYTES};
use slotproof_model::check::meanings::{property_as_subject, violation_in_words};
use slotproof_model::check::retrace::{Told, follow, read};
use slotproof_model::check::world::World;

use super::exit::Exit;
use super::out;

/// The value of `--server` that stands for the nodes of this tool.
const OWN: &str = "slotproof";

/// Repeat a counterexample step by step: in the model, and with --live also with real nodes.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("found").args(["worlds", "walks"]).multiple(true).conflicts_with_all(["all", "world"]))]
#[command(group = ArgGroup::new("many").args(["all", "worlds", "walks"]).multiple(true))]
pub(crate) struct Replay {
    /// A file with the text of a counterexample: one from proofs/counterexamples, or the saved output
    /// of `slotproof check`.
    #[arg(required_unless_present = "many", conflicts_with = "many")]
    file: Option<PathBuf>,
    /// The world file of the counterexample, if it is not a built-in world.
    #[arg(long, value_name = "FILE", conflicts_with = "all")]
    world: Option<PathBuf>,
    /// The rules of the protocol that were given to `slotproof check --rules`, if the file does not name
    /// them. With `--worlds` and `--walks`: the rules of the nodes, unless the server has its own.
    #[arg(long, value_name = "NAME", conflicts_with = "all")]
    rules: Option<String>,
    /// Also start real nodes, and repeat the counterexample with them.
    #[arg(long)]
    live: bool,
    /// The server that the real nodes run: `slotproof`, `redis-server` or the path of another one.
    /// If several are given, they are tried in turn. A server runs the nodes that have its rules.
    /// Servers that are joined by `+` run the nodes of a mixed world together.
    #[arg(long, value_name = "SERVER", value_delimiter = ',', default_value = OWN, requires = "live")]
    server: Vec<String>,
    /// The rules of the real Slotproof nodes, if they shall differ from those of the
    /// counterexample. This shows whether other rules prevent the violation.
    #[arg(long, value_name = "NAME", requires = "live")]
    cluster_rules: Option<String>,
    /// Write the counterexample, its world and a log for each server into this directory. With
    /// `--worlds` and `--walks`: each run from which the nodes differ, and its log [default:
    /// slotproof-stories in the temporary directory].
    #[arg(long, value_name = "DIR", requires = "live", conflicts_with = "all")]
    keep: Option<PathBuf>,
    /// Repeat all counterexamples of a directory, and print a table.
    #[arg(long, value_name = "DIR", num_args = 0..=1, default_missing_value = "proofs/counterexamples")]
    all: Option<PathBuf>,
    /// Explore these worlds (files or built-in ones; default: all built-in ones) under the rules of the
    /// server, and repeat each counterexample.
    #[arg(long, value_name = "WORLD", num_args = 0..)]
    worlds: Option<Vec<String>>,
    /// With `--worlds`: end the search of a world at this number of states.
    #[arg(long, value_name = "N", default_value_t = 300_000, requires = "worlds", conflicts_with = "walks")]
    max_states: usize,
    /// With `--worlds`: keep the runs in this directory, and do not explore a world again while they
    /// fit it. Empty it after a change of the model, so that new counterexamples are found.
    #[arg(long, value_name = "DIR", requires = "worlds", conflicts_with = "walks")]
    cache: Option<PathBuf>,
    /// Repeat this number of random walks through the worlds under the rules of the server.
    #[arg(long, value_name = "N")]
    walks: Option<usize>,
    /// With `--walks`: the number of steps after which a walk ends.
    #[arg(long, value_name = "N", default_value_t = 30, requires = "walks", value_parser = clap::value_parser!(u16).range(1..=1000))]
    steps: u16,
    /// With `--walks`: the seed of the random numbers [default: the time].
    #[arg(long, value_name = "N", requires = "walks")]
    seed: Option<u64>,
    /// With `--worlds` or `--walks`: how often a run is tried while the nodes differ from it.
    #[arg(long, value_name = "N", default_value_t = 2, requires = "found", value_parser = clap::value_parser!(u8).range(1..))]
    attempts: u8,
    /// With `--all`, `--worlds` or `--walks`: only take worlds whose names begin with this text.
    #[arg(long, value_name = "TEXT", requires = "many", default_value = "", hide_default_value = true)]
    only: String,
    /// With `--all`, `--worlds` or `--walks`: number of runs that are repeated at the same time.
    #[arg(long, value_name = "N", default_value_t = 4, requires = "many")]
    jobs: usize,
    /// Also write the results into this Markdown file, between a mark and `<!-- end -->`. The mark is
    /// `<!-- replayed -->` for `--all`, `<!-- counterexamples RULES -->` for `--worlds`, and
    /// `<!-- walks RULES -->` for `--walks`.
    #[arg(long, value_name = "FILE", requires = "many")]
    page: Option<PathBuf>,
}

pub(crate) fn run(args: &Replay) -> Exit {
    let result = match (&args.all, &args.file) {
        (Some(directory), _) => all(args, directory),
        (None, Some(file)) => one(args, file),
        (None, None) => setups(args).and_then(|servers| many::run(args, servers)),
    };
    match result {
        Ok(true) => Exit::Success,
        Ok(false) => Exit::Failure,
        Err(e) => {
            out::mistake(e);
            Exit::Mistake
        }
    }
}

type Failure = Box<dyn std::error::Error>;

fn setups(args: &Replay) -> Result<Vec<Servers>, Failure> {
    let own = Setup { tool: std::env::current_exe()?, server: None, rules: args.cluster_rules.clone() };
    let setup = |names: &String| {
        // The path of a server may contain the sign that joins servers.
        let names = if Path::new(names).exists() { vec![names.as_str()] } else { names.split('+').collect() };
        names.into_iter().fold(Servers::from(&own), |servers, name| match name {
            OWN => servers,
            "redis-server" => servers.and(&Program::Redis),
            path => servers.and(&Program::Compatible(path.into())),
        })
    };
    Ok(if args.live { args.server.iter().map(setup).collect() } else { Vec::new() })
}

fn one(args: &Replay, file: &Path) -> Result<bool, Failure> {
    let text = contents(file, MAX_COUNTEREXAMPLE_BYTES)?;
    let stories = read(&text).map_err(|e| format!("{}: {e}", file.display()))?;
    if stories.is_empty() {
        return Err(format!("{}: there is no counterexample in it", file.display()).into());
    }
    let world = args.world.as_deref().map(|file| contents(file, MAX_WORLD_BYTES)).transpose()?;
    let setups = setups(args)?;
    let mut good = true;
    for told in &stories {
        let scenario = scenario_in(&text, told, world.as_deref(), args.rules.as_deref())?;
        if let Some(directory) = &args.keep {
            std::fs::create_dir_all(directory)?;
            let of_world = match &world {
                Some(text) => text.clone(),
                None => super::check::text_of(&scenario.name)?,
            };
            std::fs::write(directory.join("world.toml"), of_world)?;
            std::fs::write(directory.join("counterexample.txt"), &text)?;
        }
        good &= story(args, &text, told, &World::new(scenario)?, &setups)?;
    }
    Ok(good)
}

fn contents(file: &Path, max_bytes: usize) -> Result<String, Failure> {
    read_text(file, max_bytes).map_err(|e| format!("{}: {e}", file.display()).into())
}

fn story(args: &Replay, text: &str, told: &Told, world: &World, setups: &[Servers]) -> Result<bool, Failure> {
    let name = &world.scenario().name;
    let (path, departure) = follow(world, told);
    let found = Counterexample { path, lasso: None };
    let property = told.properties.first().map_or("", |(name, _)| name.as_str());
    let is_walk = departure.as_ref().is_some_and(|it| is_end_of_walk(text, it));
    let story = if is_walk { world.story_so_far(&found.path) } else { world.story(property, &found) };
    out::line(format_args!("{name} (rules: {})\n", world.scenario().rules_in_words()));
    out::line(story.steps());
    if let Some(departure) = departure.filter(|_| !is_walk) {
        out::line(departure_with_advice(&departure, world.scenario()));
        return Ok(false);
    }
    for (property, _) in &told.properties {
        if let Ok(complaint) = world.judge_run(property, &found.path) {
            out::line(format_args!(
                "The model does the same, and {} is violated: {complaint}",
                property_as_subject(property)
            ));
        }
    }
    if let Some(question) = &told.question {
        out::line(format_args!("The model does the same. This happens: {question}"));
    }
    let mut good = true;
    for (setup, server) in setups.iter().zip(&args.server) {
        out::line(format_args!("\nBetween real nodes ({server}):\n"));
        let mut log = format!("{name} on {server}\n\n");
        let verdict = live(world, told, &found.path, setup, &mut |line| {
            out::line(line);
            log += &format!("{line}\n");
        });
        out::line(format_args!("\n{verdict}"));
        log += &format!("\n{verdict}\n");
        if let Some(directory) = &args.keep {
            let server = Path::new(server).file_name().unwrap_or_default().to_string_lossy().into_owned();
            std::fs::write(directory.join(format!("{server}.log")), log)?;
        }
        good &= verdict.is_same();
    }
    Ok(good)
}

fn all(args: &Replay, directory: &Path) -> Result<bool, Failure> {
    let mut files = files(directory).map_err(|e| format!("{}: {e}", directory.display()))?;
    let world =
        |file: &Path| file.parent().and_then(Path::file_name).map(|n| n.to_string_lossy().into_owned());
    files.retain(|file| world(file).is_some_and(|name| name.starts_with(&args.only)));
    let setups = setups(args)?;
    let servers: Vec<String> = args.server.iter().take(setups.len()).cloned().collect();
    let rows = replay_all_on(&files, &setups, args.jobs, |row| {
        let verdicts: Vec<String> = row
            .verdicts
            .iter()
            .zip(&servers)
            .map(|(verdict, server)| format!("{server}: {verdict}"))
            .collect();
        out::aside(format_args!(
            "{}, {}: {}",
            row.world,
            violation_in_words(&row.property),
            verdicts.join(" ")
        ));
    })?;
    let shown = table(&rows, &servers);
    out::line(&shown);
    let summary = summary(&rows, &servers);
    out::line(&summary);
    if let Some(page) = &args.page {
        write(page, BEGIN, &format!("{summary}\n\n{shown}"))?;
    }
    Ok(rows.iter().flat_map(|row| &row.verdicts).all(|verdict| !matches!(verdict, Verdict::Differs { .. })))
}

/// Says how many counterexamples could be repeated on each server.
fn summary(rows: &[Row], servers: &[String]) -> String {
    let count = |server: usize, of: fn(&Verdict) -> bool| {
        rows.iter().filter_map(|row| row.verdicts.get(server)).filter(|v| of(v)).count()
    };
    let line = |(n, name): (usize, &String)| {
        let same = count(n, Verdict::is_same);
        let differs = count(n, |v| matches!(v, Verdict::Differs { .. }));
        let holds = count(n, |v| *v == Verdict::HoldsUnderRedis);
        let untried = rows.len() - same - differs - holds;
        format!(
            "- **{name}**: {same} the same, {differs} not the same, {holds} with nothing to replay, {untried} not tried."
        )
    };
    if servers.is_empty() {
        return format!("The model does what all {} files say.", rows.len());
    }
    servers.iter().enumerate().map(line).collect::<Vec<_>>().join("\n")
}

const BEGIN: &str = "<!-- replayed -->";
const END: &str = "<!-- end -->";

/// Replaces the text of a page between a mark and the next end.
fn write(page: &Path, begin: &str, text: &str) -> Result<(), Failure> {
    let old = contents(page, MAX_COUNTEREXAMPLE_BYTES)?;
    let parts = old.split_once(begin).and_then(|(head, rest)| Some((head, rest.split_once(END)?.1)));
    let (head, tail) =
        parts.ok_or_else(|| format!("{}: it has no {begin} with an {END} behind it", page.display()))?;
    let new = format!("{head}{begin}\n\n{text}\n{END}{tail}");
    Ok(std::fs::write(page, new).map_err(|e| format!("{}: {e}", page.display()))?)
}
