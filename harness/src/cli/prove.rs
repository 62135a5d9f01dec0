//! `slotproof prove`: runs the three checks of the hand-over and of linearizable shards, and says what each has shown.

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use slotproof::lab::solver::Solver;
use slotproof::report::check::limits::Limits;
use slotproof::report::check::{Method, Run, Status};
use slotproof_model::check::language::VIEWS;
use slotproof_model::check::scenario::{BUILT_IN, Evidence, Scenario};
use slotproof_model::check::spec::{Part, RoleSearch};
use slotproof_model::mutation::Mutation;
use slotproof_model::views::Mistake;

use super::exit::Exit;
use super::out;

const NO_SOLVER: &str = "LEFT OUT: z3 was not found. Install it, or name another solver with --solver.";

/// What a reader might take for proved, although no solver checks it.
const LIMITS: [&str; 2] = [
    "It is assumed, and only tested, that the server's streams and files carry each write whole and in order.",
    "Without cluster-linearizable, a failover or a restart within one shard can still lose writes. A read at a replica may be old.",
];

/// The worlds that the whole proof compares with the specification of the views. The others would take minutes each.
const COMPARED_WORLDS: [&str; 8] =
    ["gate", "ballot", "two-views", "four-voters", "three-members", "joining", "restart", "power"];

/// Prove theorems about the specifications of the hand-over and of a linearizable shard, and check the code of the node against them.
#[derive(Args, Debug)]
pub(crate) struct Prove {
    /// The SMT solver with its options, such as "cvc5 --finite-model-find". The default is z3, if it is installed.
    #[arg(long, value_name = "COMMAND")]
    solver: Option<String>,
    /// Run only one of the three checks.
    #[arg(long, value_name = "CHECK")]
    only: Option<Check>,
    /// Check a node with this seeded fault, such as promise_is_not_saved, and print its broken step.
    #[arg(long, value_name = "NAME", value_parser = fault, conflicts_with_all = ["only", "solver"])]
    fault: Option<Mutation>,
    /// How many disturbances a run of a role may have, such as failovers and other moves. Two take many minutes.
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u8).range(0..=i64::from(RoleSearch::MOST_DISTURBANCES)))]
    disturbances: u8,
    /// Explore only this world of a linearizable cluster, such as gate. A wrong name lists them all.
    #[arg(long, value_name = "NAME", value_parser = world, conflicts_with_all = ["only", "solver", "fault", "disturbances"])]
    world: Option<Box<Scenario>>,
    /// Give the nodes of that world this seeded fault, such as ConfirmsBeforeFile, and print the run that it breaks.
    #[arg(long, value_name = "NAME", requires = "world", value_parser = mistake)]
    mistake: Option<Mistake>,
    /// Write the specification, its form for Ivy and its obligations (SMT-LIB) into this directory, and check nothing.
    #[arg(long, value_name = "DIR", exclusive = true)]
    write: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Check {
    Induction,
    Exploration,
    Refinement,
}

fn fault(name: &str) -> Result<Mutation, &'static str> {
    serde_json::from_value(name.replace('-', "_").into())
        .map_err(|_| "there is no such seeded fault: proofs/results/rules.md names them")
}

fn world(name: &str) -> Result<Box<Scenario>, String> {
    let names = Vec::from_iter(BUILT_IN.iter().filter_map(|(name, _)| name.strip_prefix(VIEWS))).join(", ");
    let name = format!("{VIEWS}{}", name.trim_start_matches(VIEWS));
    Scenario::built_in(&name).map(Box::new).map_err(|_| format!("the worlds are {names}"))
}

pub(super) fn mistake(name: &str) -> serde_json::Result<Mistake> {
    serde_json::from_value(name.into())
}

pub(crate) fn run(args: &Prove) -> Exit {
    if let Some(world) = &args.world {
        let tell = |(verdict, notes): (String, Vec<String>)| {
            [verdict].iter().chain(&notes).for_each(|line| out::line(format_args!("   {line}")));
        };
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let explore = |scenario: &Scenario| explore_views(scenario, threads);
        let holds = in_parallel(&[Scenario { mistake: args.mistake, ..*world.clone() }], explore, tell);
        return if holds { Exit::Success } else { Exit::Failure };
    }
    match args.write.as_deref().map_or_else(|| prove(args), |directory| write(directory).map(|()| true)) {
        Ok(true) => Exit::Success,
        Ok(false) => Exit::Failure,
        Err(e) => {
            out::mistake(e);
            Exit::Mistake
        }
    }
}

fn prove(args: &Prove) -> io::Result<bool> {
    let only = args.fault.map(|_| Check::Refinement).or(args.only);
    let mut left_out = Vec::new();
    for check in Check::value_variants() {
        let holds = match check {
            _ if only.is_some_and(|it| it != *check) => None,
            Check::Induction => {
                let solver = solver(args.solver.as_deref().or(only.map(|_| "z3")))?;
                out::line(
                    "Induction: a solver checks the specification of a whole job and that of a series of jobs, and those of a linearizable shard, its first view and its restarts, for any number of replicas, witnesses, writes, ballots and crashes.",
                );
                induction(solver.as_ref(), &all_parts())
            }
            Check::Exploration => {
                out::line(
                    "Exploration: Stateright tries all orders for a small cluster. Its views of the job leave out single writes and epochs.",
                );
                Some(exploration(&Part::all()))
            }
            Check::Refinement => {
                out::line(
                    "Refinement: the code of each role gets its inputs in all orders, and is compared with the specification of the job.",
                );
                Some(
                    refinement(&RoleSearch::all(), args.disturbances, args.fault)
                        && (args.fault.is_some() || refinement_of_views(args.disturbances)),
                )
            }
        };
        match holds {
            Some(true) => {}
            Some(false) => {
                out::line("NOT PROVED.");
                return Ok(false);
            }
            None => left_out.push(format!("the {check:?}").to_lowercase()),
        }
    }
    left_out.extend((args.disturbances == 0).then(|| "all disturbances".into()));
    left_out.extend(args.fault.map(|_| "runs with more --disturbances, which this fault may need".into()));
    out::line(match left_out.is_empty() {
        true => format!(
            "PROVED: under their assumptions the theorems hold for any size, and the code follows the specifications of the job and of the views within its bounds (--disturbances {}).",
            args.disturbances
        ),
        false => format!(
            "Nothing has failed, but this is not the whole proof. Left out: {}.",
            left_out.join(" and ")
        ),
    });
    LIMITS.iter().for_each(out::line);
    out::line(
        "After the proposal the keys are as safe as the target's shard makes them: a shard without files loses them in a crash.",
    );
    out::line(
        "docs/design/handover.md and docs/design/views.md have all assumptions, and what is not proved.",
    );
    Ok(true)
}

/// Runs a share of the proof that takes seconds. Returns whether it holds.
pub(super) fn in_short() -> io::Result<bool> {
    let job: Vec<Part> = Part::specifications().into_iter().filter(|part| part.name() == "job").collect();
    let mut searches = RoleSearch::all();
    let shape = searches[0].shape();
    searches.retain(|search| search.shape() == shape);
    let say = |line: &str| out::line(format_args!("   {line}"));
    let solver = solver(None)?;
    let check = |part: &Part| {
        let theorems = part.theorems().count();
        let result = match &solver {
            Some(solver) => solver.prove(part).map(|_| {
                format!("The solver z3 proved {theorems} theorems about how two shards move a slot, for any number of replicas.")
            }),
            None => part.small_model().explore().map_err(|story| story.to_string()).map(|states| {
                let explored = part.explored_theorems().count();
                format!("Nothing is proved without the solver z3. Of {theorems} theorems, {explored} were tried, and hold in {states} states of a small cluster.")
            }),
        };
        result.map_err(|why| format!("The specification {} is NOT PROVED:\n{why}", part.name()))
    };
    if !in_parallel(&job, check, |line: String| say(&line)) {
        return Ok(false);
    }
    say(match solver {
        Some(_) => {
            "The two shards never both accept writes, and a slot moves only with each write of the exporting master."
        }
        None => "One of them says that the old and the new owner of a slot never both accept writes.",
    });
    let compare = |search: &RoleSearch| {
        let report = search.with_disturbances(0).run(None);
        report.map_err(|story| format!("The code of the {} is BROKEN:\n{story}", search.role()))
    };
    let mut steps = 0;
    if !in_parallel(&searches, compare, |report| steps += report.steps) {
        return Ok(false);
    }
    say(&format!(
        "The node's code follows the specification in all {steps} steps of a small move without failovers."
    ));
    say("Among the assumptions: nodes do not lie, and the saved cluster configuration survives a crash.");
    LIMITS.into_iter().for_each(say);
    Ok(true)
}

/// Only the default solver may be missing.
fn solver(named: Option<&str>) -> io::Result<Option<Solver>> {
    match Solver::new(named.unwrap_or("z3")) {
        Err(e) if e.kind() == io::ErrorKind::NotFound && named.is_none() => Ok(None),
        found => found.map(Some),
    }
}

fn induction(solver: Option<&Solver>, parts: &[Part]) -> Option<bool> {
    let Some(solver) = solver else {
        out::line(format_args!("   {NO_SOLVER}"));
        return None;
    };
    let prove = |part: &Part| {
        let (name, theorems) = (part.name(), part.theorems().collect::<Vec<_>>().join("\n      - "));
        let count = solver.prove(part).map_err(|why| format!("{name}: {why}"))?;
        let assumed = part.assumptions().collect::<Vec<_>>().join("\n      - ");
        Ok(format!(
            "{name}: proved by {count} obligations, and each action is possible\n      - {theorems}\n   Assumed:\n      - {assumed}"
        ))
    };
    Some(in_parallel(parts, prove, |line| out::line(format_args!("   {line}"))))
}

fn exploration(parts: &[Part]) -> bool {
    let explore = |part: &Part| {
        let (name, model) = (part.name(), part.small_model());
        let about = model.about();
        let states = model.explore().map_err(|story| format!("{name} is BROKEN:\n{story}"))?;
        Ok(format!(
            "{name}: {states} states, explored to the end ({about})\n      - these theorems hold: {}\n      - in the end {}",
            part.explored_theorems().collect::<Vec<_>>().join(", "),
            part.goal().unwrap_or_default()
        ))
    };
    each(
        parts,
        explore,
        "in shards and keys, the voters choose as the induction shows; to reach the end, faults and new ballots stop, and each node takes the steps that stay possible",
    )
}

fn refinement(searches: &[RoleSearch], disturbances: u8, fault: Option<Mutation>) -> bool {
    let search = |search: &RoleSearch| {
        let name = format!("{} ({})", search.role(), search.shape());
        let report = search
            .with_disturbances(disturbances)
            .run(fault)
            .map_err(|story| format!("{name} is BROKEN:\n{story}"))?;
        Ok(format!("{name}: {} steps from {} states follow the specification", report.steps, report.states))
    };
    let assumed = format!(
        "the server around the protocol keeps its promises about files and streams.\n   Bounds: a run has at most {disturbances} of the disturbances (failovers, other moves, ballots, lost data); {}",
        RoleSearch::BOUNDS
    );
    each(searches, search, &assumed)
}

fn all_parts() -> Vec<Part> {
    [Part::specifications(), Part::of_views()].concat()
}

/// Without disturbances, one small world stands for all.
fn refinement_of_views(disturbances: u8) -> bool {
    out::line(
        "The cores and gates of small linearizable clusters are compared with the specification of the views.",
    );
    let names = &COMPARED_WORLDS[..if disturbances == 0 { 1 } else { COMPARED_WORLDS.len() }];
    let explore = |name: &&str| explore_views(&*world(name)?, 1).map(|(verdict, _)| verdict);
    let assumed = "a stream continues only from a prefix, files keep what the system has promised, and nobody sends TAKEOVER. With --world, a verdict lists all that its world leaves out";
    each(names, explore, assumed)
}

/// Explores a linearizable world. Returns its verdict, and what was assumed or not tried.
fn explore_views(scenario: &Scenario, threads: usize) -> Result<(String, Vec<String>), String> {
    let name =
        format!("{} ({})", scenario.name.trim_start_matches(VIEWS), scenario.about.trim_end_matches('.'));
    let limits = Limits { first_violation: true, ..Limits::default() };
    let run = Run::new(scenario, &[], Method::threads(threads), &limits, |_| {})
        .map_err(|e| format!("{name}: {e}"))?;
    if let Some(story) = run.findings.violations.first() {
        return Err(format!("{name} is BROKEN:\n{}\n{}", story.complaint, story.steps()));
    }
    let notes = Vec::from_iter(run.notes().iter().map(|(label, text)| format!("{label}: {text}")));
    if run.status != Status::AsExpected {
        return Err(format!("{name} is {}:\n   {}", run.status, notes.join("\n   ")));
    }
    let (states, sampled_by) = (run.findings.states, run.findings.sampled_by.join(", "));
    let extent = match run.findings.evidence {
        Evidence::Explored => format!("all {states} states"),
        _ => format!("a sample of {states} states ({sampled_by})"),
    };
    let holds = match run.findings.untried_parts.contains_key("S21") {
        true => "the linearizable nodes get no request, and no property is violated",
        false => "each reply is linearizable",
    };
    let follows =
        if scenario.is_compared_with_views() { ", and each step follows the specification" } else { "" };
    Ok((format!("{name}: {holds} in {extent}{follows}"), notes))
}

/// Prints the results of checks up to the first failure, or else with their assumptions.
fn each<T: Sync>(items: &[T], check: impl Fn(&T) -> Result<String, String> + Sync, assumed: &str) -> bool {
    let holds = in_parallel(items, check, |line| out::line(format_args!("   {line}")));
    if holds {
        out::line(format_args!("   Assumed: {assumed}."));
    }
    holds
}

/// Runs checks on all processors, and passes their results to `take` in order. Prints the first
/// failure, and returns whether there was none.
fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    check: impl Fn(&T) -> Result<R, String> + Sync,
    mut take: impl FnMut(R),
) -> bool {
    items.chunks(std::thread::available_parallelism().map_or(1, usize::from)).all(|items| {
        std::thread::scope(|scope| {
            let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| check(item))).collect();
            threads.into_iter().all(|thread| {
                let result = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                result.map(&mut take).map_err(|why| out::line(format_args!("   {why}"))).is_ok()
            })
        })
    })
}

fn write(directory: &Path) -> io::Result<()> {
    let named = |e: io::Error| io::Error::new(e.kind(), format!("{}: {e}", directory.display()));
    std::fs::create_dir_all(directory).map_err(named)?;
    for part in [all_parts(), Part::of_split()].concat() {
        std::fs::write(directory.join(format!("{}.ivy", part.name())), part.ivy()).map_err(named)?;
        std::fs::write(directory.join(format!("{}.spec", part.name())), part.text()).map_err(named)?;
        for it in part.obligations() {
            let answer = if it.is_satisfiable { "sat" } else { "unsat" };
            std::fs::write(directory.join(format!("{}-{}.{answer}.smt2", part.name(), it.action)), it.text)
                .map_err(named)?;
        }
    }
    out::line(format_args!(
        "{} has the specifications, also for Ivy. The name of each obligation has its expected answer.",
        directory.display()
    ));
    Ok(())
}
