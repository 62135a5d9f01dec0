//! `slotproof check`: lists and runs scenarios.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::Args;
use slotproof::input::read_text;
use slotproof::report::check::limits::{self, Limit, Limits};
use slotproof::report::check::{Method, News, Run, Status, property_as_subject, violation_in_words};
use slotproof_model::Rules;
use slotproof_model::check::explore::Reduction;
use slotproof_model::check::limits::MAX_WORLD_BYTES;
use slotproof_model::check::scenario::{
    BUILT_IN, Evidence, Expect, Scenario, ScenarioError, basic_properties,
};
use slotproof_model::check::world::LEGEND;
use slotproof_model::check::{language, retrace};

use super::exit::Exit;
use super::files::{RunFiles, stories};
use super::pages::Shown;
use super::spread::{Divided, Json, Processes, is_child};
use super::storage::DiskOptions;
use super::table::{self, Sweep};
use super::{explain, interrupt, out, pages, slips, switched};

/// Says how a world can count the writes that replication lag loses.
pub(super) const HOW_TO_COUNT_LAG: &str = "They count if [expect] asks whether clients find every key (S6), \
    and not whether only replication lag loses writes (S6m).";

/// From this number of states on, a verdict mentions the settled start.
const MANY_STATES: usize = 10_000;

/// Explore all states of worlds, and compare the results with the expected ones. A world is a model of a few
/// nodes. To check a running cluster, use `slotproof audit`.
///
/// The tables of --compare and --sweep show what was found, and are not compared with what a file expects.
/// To see the counterexample of a property that --switch calls unlisted, add the property to `[expect]`.
#[derive(Args, Debug)]
pub(crate) struct Check {
    /// Names of built-in worlds, or world files. Without any, all built-in worlds run,
    /// except for the long ones, which need --all.
    #[arg(value_name = "WORLDS")]
    scenarios: Vec<String>,
    /// Take the built-in worlds of a family: gossip, failure-detection, slot-migration, failover,
    /// linearizable, or the first words of their names, such as atomic-valkey. The long ones need --all.
    #[arg(long, value_name = "NAME", conflicts_with = "scenarios")]
    family: Option<String>,
    /// List the worlds, and do not run them.
    #[arg(long)]
    list: bool,
    /// Explore each world also with the greater bounds that it lists in `also_with`, and include
    /// the long worlds. This takes long and needs gigabytes of memory.
    #[arg(long)]
    pub(super) all: bool,
    /// Explain a key of world files in one line; `all` lists every key. `slotproof
    /// explain` says more.
    #[arg(long, value_name = "KEY")]
    explain: Option<String>,
    /// Use these rules of the protocol instead of those that the world names: redis_7_0, redis_8,
    /// valkey_9_1, hardened, or those of a release, such as valkey_8_0_2.
    #[arg(long, value_name = "NAME")]
    pub(super) rules: Option<String>,
    /// Explore each world under several sets of rules, and print one table: `--compare
    /// redis_7_0,redis_8,valkey_9_1,hardened`.
    #[arg(long, value_name = "RULES", value_delimiter = ',', conflicts_with_all = ["rules", "list", "all"])]
    pub(super) compare: Vec<String>,
    /// Explore each world with several values of one key of its file, and print one table:
    /// `--sweep stale_headers=0..2`, `--sweep crashes=1,3` or `--sweep node.A.epoch=1..4`.
    /// `--sweep epoch_order=all` tries each order of the epochs with which the masters begin.
    #[arg(long, value_name = "KEY=VALUES", value_parser = table::sweep, conflicts_with_all = ["list", "all"])]
    pub(super) sweep: Option<Sweep>,
    /// Explore each world also with this value of a switch, and say what is fixed, what is newly broken,
    /// and what was only sampled: `--switch votes_repeat=true`. May be given several times.
    #[arg(long, value_name = "NAME=BOOL", value_parser = switched::switch)]
    #[arg(conflicts_with_all = ["list", "compare", "sweep", "svg", "html", "checkpoint", "first"])]
    pub(super) switch: Vec<(String, bool)>,
    /// Leave out all steps whose description contains this text. This shows whether a property can
    /// also be violated in another way. May be given several times.
    #[arg(long, value_name = "TEXT")]
    pub(super) without: Vec<String>,
    /// Number of threads that explore states.
    #[arg(long, default_value_t = 1)]
    pub(super) threads: usize,
    #[command(flatten)]
    processes: Processes,
    /// Deliver the messages that can no longer change a node in one order only. The verdicts stay the
    /// same, and a counterexample may not be the shortest. It works with --svg, and not with --html.
    #[arg(long, conflicts_with_all = ["list", "html"])]
    partial_order: bool,
    /// Search a large world state by state, with the options of its file. Without this flag, the search begins
    /// again with the reductions that keep its verdicts, or as sets, and a counterexample may not be the shortest.
    #[arg(long, conflicts_with = "list")]
    as_written: bool,
    /// Stop exploring a world at its first violation. In a large world, a random walk may find it.
    #[arg(long)]
    first: bool,
    /// Stop exploring a world when this number of states is stored.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    max_states: Option<u32>,
    /// Stop exploring a world after this time, for example `90s` or `5m`.
    #[arg(long, value_name = "DURATION", value_parser = limits::duration)]
    max_time: Option<Duration>,
    /// Keep the process within this amount of memory, for example `500M` or `2G`. States that do not
    /// fit go to the directory of --checkpoint, or else to $TMPDIR. The search stops if that is not
    /// enough.
    #[arg(long, value_name = "SIZE", value_parser = limits::size)]
    max_memory: Option<u64>,
    #[command(flatten)]
    pub(super) disk: DiskOptions,
    /// Print JSON instead of text, one line for each world.
    #[arg(long)]
    pub(super) json: bool,
    /// Draw the counterexample into this SVG file. If there are several, each gets a file of its
    /// own, with the names of world and property added, and a number if these are the same.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["all", "list", "compare", "sweep"])]
    svg: Option<PathBuf>,
    /// Write the counterexample into this file in the Informal Trace Format of Apalache and Quint. Its name
    /// ends with `.itf.json`. Several files are named like those of --svg.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["all", "list", "compare", "sweep", "switch"])]
    itf: Option<PathBuf>,
    /// Write a report into this directory: `index.html` lists all worlds, and each has a page
    /// with pictures. With `--all` or `--compare` the sets of rules stand side by side.
    #[arg(long, value_name = "DIR", conflicts_with = "list")]
    pub(super) html: Option<PathBuf>,
    /// Print neither counterexamples nor a message for each violation that is found.
    #[arg(long)]
    quiet: bool,
}

pub(crate) fn run(args: &Check) -> Exit {
    if is_child() {
        out::mute();
    }
    if let Some(advice) = slips::node_as_world(&args.scenarios, args.json) {
        out::mistake(advice);
        return Exit::Mistake;
    }
    let result = args.explain.as_deref().map_or_else(|| all(args), explain_key);
    args.processes.close();
    match result {
        Ok(status) => status,
        Err(e) => {
            out::mistake(e);
            Exit::Mistake
        }
    }
}

fn explain_key(name: &str) -> Result<Exit, ScenarioError> {
    let keys = if name == "all" { language::keys() } else { language::explain(language::current_name(name)) };
    if keys.is_empty() {
        return Err(ScenarioError(format!("no key {name:?}: `slotproof check --explain all` lists them")));
    }
    for key in &keys {
        out::line(format_args!("{} {} ({}): {}", key.table, key.name, key.kind, key.text));
    }
    if ["script", "resume"].contains(&name) {
        out::line(language::script_lines());
    }
    Ok(Exit::Success)
}

fn all(args: &Check) -> Result<Exit, ScenarioError> {
    let names: Vec<String> = if let Some(family) = &args.family {
        Scenario::built_in_family(family)?.into_iter().map(|it| it.name).collect()
    } else if args.scenarios.is_empty() {
        BUILT_IN.iter().map(|(n, _)| (*n).to_string()).collect()
    } else {
        args.scenarios.clone()
    };
    let wanted = names.len();
    args.disk.fit(wanted)?;
    let (names, mut scenarios): (Vec<String>, Vec<Scenario>) = names.into_iter().filter_map(read).unzip();
    let mut mistaken = scenarios.len() < wanted;
    if scenarios.is_empty() {
        return Ok(Exit::Mistake);
    }
    let changes_rules = args.rules.is_some() || !args.switch.is_empty() || !args.compare.is_empty();
    if changes_rules && args.scenarios.is_empty() && args.family.is_none() {
        // Only the hardened rules have views.
        scenarios.retain(|s| !s.linearizable);
    }
    let wanted = scenarios.len();
    if let Some(rules) = &args.rules {
        for s in &mut scenarios {
            s.rules.clone_from(rules);
            s.rules_of(None)?;
        }
    }
    if args.scenarios.is_empty() && !args.all && !args.list {
        scenarios.retain(|s| !s.long);
        if scenarios.is_empty() {
            return Err(ScenarioError("this family has only long worlds, which need --all".into()));
        }
        if (args.family.is_some() || !args.switch.is_empty()) && scenarios.len() < wanted {
            out::aside(format_args!("long worlds are left out without --all: {}", wanted - scenarios.len()));
        }
    }
    if args.list {
        for s in &scenarios {
            out::line(format_args!("{:<30} {:<18} {}", s.name, format!("{:?}", s.family), s.about));
        }
        return Ok(if mistaken { Exit::Mistake } else { Exit::Success });
    }
    if args.all {
        let further = |s: &Scenario| {
            let s = s.clone();
            s.also_with.clone().into_iter().map(move |stale_headers| Scenario { stale_headers, ..s.clone() })
        };
        scenarios = scenarios.iter().flat_map(|s| std::iter::once(s.clone()).chain(further(s))).collect();
    }
    if args.scenarios.is_empty() && args.family.is_none() && !args.quiet {
        let worlds = scenarios.len();
        out::aside(format_args!(
            "exploring {worlds} built-in worlds, which takes some minutes; slotproof check FILE explores one of your own"
        ));
    }
    let interrupted = interrupt::flag().map_err(|e| ScenarioError(format!("can't handle signals: {e}")))?;
    let limits = Limits {
        states: args.max_states.map(|n| n as usize),
        time: args.max_time,
        memory: args.max_memory,
        first_violation: args.first,
        interrupted: Some(interrupted.clone()),
    };
    if !args.switch.is_empty() {
        let status = switched::run(args, &scenarios, &limits)?;
        return Ok(if mistaken { Exit::Mistake } else { status });
    }
    if args.sweep.is_some() || !args.compare.is_empty() {
        let names: Vec<String> = if args.scenarios.is_empty() {
            scenarios.iter().map(|s| s.name.clone()).collect()
        } else {
            names
        };
        let status = table::run(args, &names, &limits)?;
        return Ok(if mistaken { Exit::Mistake } else { status });
    }
    let (mut good, mut finished) = (true, true);
    let mut told_steps = false;
    let (mut reported, mut evidence) = (Vec::new(), Vec::new());
    let mut named: Option<String> = None;
    let mut files = RunFiles::of(scenarios.len());
    for scenario in &scenarios {
        if interrupted.load(Ordering::Relaxed) {
            out::aside(format_args!("{} and what comes after it are left out", scenario.name));
            break;
        }
        let explored = explore(args, scenario, &limits, &mut |news| tell_news(args, scenario, news));
        let (run, division) = match explored {
            Ok(explored) => explored,
            Err(e) => {
                out::mistake(format_args!("{}: {e}", scenario.name));
                mistaken = true;
                if args.processes.have_parted() {
                    break;
                }
                continue;
            }
        };
        let checked = &run.checked;
        evidence.push(run.findings.evidence);
        finished &= checked.is_finished();
        good &= matches!(run.status, Status::AsExpected | Status::NotFinished);
        if args.json {
            match serde_json::to_string(&Json { run: &run, division: division.as_ref() }) {
                Ok(text) => out::line(text),
                Err(e) => return Err(ScenarioError(e.to_string())),
            }
        } else {
            tell(&run, args);
            division.iter().for_each(Divided::tell);
            run.reduction.iter().for_each(tell_reduction);
            told_steps |= !args.quiet && stories(checked).next().is_some();
        }
        if let Some(file) = args.svg.as_ref().filter(|_| !is_child()) {
            files.draw(file, &run)?;
        }
        if let Some(file) = args.itf.as_ref().filter(|_| !is_child()) {
            files.write_traces(file, &run)?;
        }
        let violated = checked.properties.iter().find(|p| p.steps.is_some());
        named = named.or(violated.or(checked.properties.first()).map(|p| p.name.clone()));
        if args.html.is_some() {
            let others = under_other_sets(args, scenario, checked.states, &limits)?;
            reported.extend([run].into_iter().chain(others).map(|run| Shown { run, swept: None }));
        }
    }
    if let Some(directory) = args.html.as_ref().filter(|_| !is_child()) {
        pages::report(directory, &reported)?;
    }
    if told_steps {
        out::line(format_args!("{LEGEND}\n{}\n", retrace::version_line()));
    }
    if evidence.len() > 1 && !args.json {
        out::line(format_args!("{} searches: {}", evidence.len(), Evidence::totals(&evidence)));
    }
    if let Some(text) = explain::hint(named.as_deref()).filter(|_| !args.json) {
        out::line(text);
    }
    if mistaken {
        return Ok(Exit::Mistake);
    }
    Ok(match (good, finished) {
        (false, _) => Exit::Failure,
        (true, false) => Exit::InDoubt,
        (true, true) => Exit::Success,
    })
}

/// Explores one world, in this process alone or together with others.
fn explore(
    args: &Check,
    scenario: &Scenario,
    limits: &Limits,
    tell: &mut dyn FnMut(News<'_>),
) -> Result<(Run, Option<Divided>), ScenarioError> {
    let explored = args.processes.check(scenario, limits, |mesh| {
        let mut method = Method::threads(args.threads);
        (method.disk, method.mesh, method.is_reduced) = (args.disk.on_disk(), mesh, args.partial_order);
        method.is_compared = !args.switch.is_empty();
        method.judges_reads = !method.is_compared;
        // A built-in world is known to end, so a hunt would only delay its result.
        method.hunts = is_own(args, scenario);
        // A table compares numbers of states.
        method.adapts = !args.as_written && args.sweep.is_none() && args.compare.is_empty();
        Run::new(scenario, &args.without, method, limits, tell)
    });
    out::passed();
    explored
}

/// Whether the user has written or changed this world.
fn is_own(args: &Check, scenario: &Scenario) -> bool {
    !args.scenarios.is_empty() && Scenario::built_in(&scenario.name).as_ref() != Ok(scenario)
}

fn tell_reduction(reduction: &Reduction) {
    let passes: Vec<String> = reduction.passes.iter().map(ToString::to_string).collect();
    match reduction.not_applied {
        Some(why) => out::line(format_args!("  The partial-order reduction is not applied: {why}")),
        None => out::line(format_args!(
            "  States in each pass of the partial-order reduction: {}",
            passes.join(", ")
        )),
    }
}

/// Explores a world under the other sets of rules too, for the report of `--all`. What the world expects
/// is meant for its own rules, so the results do not change the exit status.
fn under_other_sets(
    args: &Check,
    scenario: &Scenario,
    states: usize,
    limits: &Limits,
) -> Result<Vec<Run>, ScenarioError> {
    if !args.all || args.rules.is_some() || scenario.linearizable {
        return Ok(Vec::new());
    }
    let limits = for_other_rules(limits, states);
    let under =
        |set: &&str| explore_quietly(args, &Scenario { rules: (*set).into(), ..scenario.clone() }, &limits);
    Rules::SETS.iter().filter(|set| **set != scenario.rules).map(under).collect()
}

/// Returns the limits of a search under other rules than those of its world. The bounds of a world are meant
/// for its own rules, so the search ends if it grows far beyond the `states` under these.
pub(super) fn for_other_rules(limits: &Limits, states: usize) -> Limits {
    Limits { states: limits.states.or(Some((4 * states).max(1_000_000))), ..limits.clone() }
}

/// Explores one world, and shows only the progress.
pub(super) fn explore_quietly(
    args: &Check,
    scenario: &Scenario,
    limits: &Limits,
) -> Result<Run, ScenarioError> {
    Ok(explore(args, scenario, limits, &mut |news| progress(scenario, &news))?.0)
}

/// Shows progress in a line that the next one overwrites. Ignores violations.
fn progress(scenario: &Scenario, news: &News<'_>) {
    let name = &scenario.name;
    match news {
        News::Progress { at, .. } if at.frontier == 0 => {
            out::passing(format_args!("{name}: {} states, all expanded; judging where they end", at.states));
        }
        News::Progress { at, memory, .. } if at.depth == 0 => {
            out::passing(format_args!("{name}: {} states as sets, {} MB", at.states, memory >> 20));
        }
        News::Progress { at, took, memory, violations } => {
            let rate = at.states as f64 / took.as_secs_f64().max(1e-3);
            out::passing(format_args!(
                "{name}: {} states, {rate:.0} states/s, depth {}, frontier {}, {} MB, {violations} violations",
                at.states,
                at.depth,
                at.frontier,
                memory >> 20
            ));
        }
        News::Violation { .. } => {}
    }
}

/// Shows progress in a line that the next one overwrites, and a violation in a line that stays.
fn tell_news(args: &Check, scenario: &Scenario, news: News<'_>) {
    let name = &scenario.name;
    match news {
        News::Progress { .. } => progress(scenario, &news),
        // A question is answered at the end; only a property is violated.
        News::Violation { property, .. }
            if !scenario.expect.contains_key(property) && basic_properties().all(|it| it != property) => {}
        News::Violation { property, steps } if !args.quiet => {
            let expected = scenario.expect.get(property) == Some(&Expect::Violated);
            let expected = if expected { "expected" } else { "NOT EXPECTED" };
            let goes_on = if args.first { "ends" } else { "goes on" };
            out::aside(format_args!(
                "{name}: violated in {steps} steps: {} ({expected}); the search {goes_on}",
                violation_in_words(property)
            ));
        }
        News::Violation { .. } => {}
    }
}

/// Returns the text of a built-in world or of a file.
pub(super) fn text_of(name: &str) -> Result<String, ScenarioError> {
    let path = Path::new(name);
    let is_file = path.extension().is_some_and(|e| e == "toml") || path.is_file();
    if !is_file {
        return Scenario::built_in_text(name).map(str::to_string);
    }
    read_text(path, MAX_WORLD_BYTES).map_err(|e| ScenarioError(format!("{name}: {e}")))
}

/// Reads a world, and returns it with its name. If it has a mistake, prints the mistake and returns
/// `None`.
fn read(name: String) -> Option<(String, Scenario)> {
    let located = |e| ScenarioError(format!("{name}: {e}"));
    match text_of(&name).and_then(|text| Scenario::parse(&text).map_err(located)) {
        Ok(scenario) => Some((name, scenario)),
        Err(e) => {
            out::mistake(e);
            None
        }
    }
}

/// Says how the world could be made smaller.
fn advise(scenario: &Scenario) {
    let advice = scenario.smaller();
    out::line(match advice.as_slice() {
        [] => {
            "  The file has every key that makes such a world smaller. It could only have fewer nodes, clients or faults"
        }
        _ => {
            "  A smaller world ends sooner. docs/check/scenarios.md explains what this file does not have yet:"
        }
    });
    advice.iter().for_each(|change| out::line(format_args!("    {change}")));
    if let Some(name) = scenario.similar_built_in() {
        out::line(format_args!("  The built-in world {name} is similar: slotproof explain {name}"));
    }
}

/// Prints a summary, the result of each property, and the counterexamples.
fn tell(run: &Run, args: &Check) {
    let (c, quiet) = (&run.checked, args.quiet);
    out::line(summary(run));
    for (word, properties) in run.groups() {
        for property in properties {
            let note = if property.is_expected { "" } else { ", NOT EXPECTED" };
            out::line(format_args!("  {word}: {}{note}", Run::title(property)));
        }
    }
    if args.rules.is_some() && !quiet && stories(c).next().is_some() {
        // `slotproof replay` reads this line.
        out::line(format_args!("rules: {}", run.scenario.rules_in_words()));
    }
    if matches!(run.stopped_by, Some(Limit::States | Limit::Time | Limit::Memory)) {
        advise(&run.scenario);
    }
    if c.states >= MANY_STATES && is_own(args, &run.scenario) && run.scenario.can_settle() == Ok(true) {
        out::line(
            "  The nodes begin as if they had just read their nodes.conf, which multiplies the states. \
             For a cluster that has been running, write `settled = true` in the first line",
        );
    }
    run.notes().iter().for_each(|(label, text)| out::line(format_args!("  {label}: {text}")));
    if c.questions.iter().any(|q| q.leaves_out_excused) {
        out::line("           The answers below leave such writes out where they say so.");
        out::line(format_args!("           {HOW_TO_COUNT_LAG}"));
    }
    for question in &c.questions {
        let note = if question.expected { "" } else { "NOT EXPECTED: " };
        out::line(format_args!("  {note}{}", question.sentence()));
        if let Some(story) = question.own_story().filter(|_| !quiet) {
            out::line(format_args!("  {}", story.steps().to_string().replace('\n', "\n  ")));
        }
    }
    for run in c.properties.iter().filter(|p| !quiet && p.story.is_some()) {
        // Each property that this run violates, then its steps once.
        for p in &c.properties {
            let same = p.name == run.name || p.same_run_as.as_ref() == Some(&run.name);
            if let Some(complaint) = p.complaint.as_ref().filter(|_| same) {
                let note = if p.expected { "expected" } else { "NOT EXPECTED" };
                out::line(format_args!(
                    "  ({note}) {} is violated: {complaint}",
                    property_as_subject(&p.name)
                ));
            }
        }
        let steps = run.story.as_ref().map_or(String::new(), |story| story.steps().to_string());
        out::line(format_args!("  {}", steps.replace('\n', "\n  ")));
    }
}

/// Returns the size, the evidence and the status of a search, in one line.
pub(crate) fn summary(run: &Run) -> String {
    let c = &run.checked;
    format!(
        "{:<30} {:>9} states, depth {:>2}, {} at stale_headers={}, {:.1} s, {} MB: {}",
        c.scenario,
        c.states,
        if run.adapted.as_sets { "-".into() } else { c.depth.to_string() },
        run.evidence_in_words(),
        c.stale_headers,
        c.seconds,
        c.rss_bytes >> 20,
        if c.is_finished() { run.status.to_string() } else { so_far(run) },
    )
}

/// Says what is certain after a search that a limit has ended.
fn so_far(Run { checked: c, status, findings, .. }: &Run) -> String {
    let other = if c.violated().next().is_some() { "other " } else { "" };
    let (depth, steps) = (c.complete_depth, c.complete_steps());
    let whole = if findings.sampled_by.is_empty() { ", which is complete" } else { " in the sample" };
    format!("{status}, no {other}violation up to depth {depth}{whole} (runs of up to {steps} steps)")
}
