//! `slotproof demo`: checks the protocol, runs a real cluster, moves slots under load, and replays
//! the traces. At last it shows what `cluster-linearizable` prevents.

use std::thread::{Scope, ScopedJoinHandle};

use clap::Args;
use slotproof::admin::planner::Strategy;
use slotproof::lab::demo::{self, DemoReport, Plan};
use slotproof::lab::torture::linearizable::lost_in_partition;
use slotproof::report::check::limits::Limits;
use slotproof::report::check::{Method, News, Run, Status, property_in_words};
use slotproof_model::check::scenario::{Evidence, Scenario};

use super::exit::Exit;
use super::out;

/// Small worlds of the families. Each has a description for a newcomer, and the property whose result
/// is printed. The world's other properties are checked too.
const WORLDS: [(&str, &str, &str); 6] = [
    ("gossip-2", "Two new nodes meet, and each takes a slot (a share of the keys).", "L2"),
    (
        "gossip-collision",
        "Three masters have the same config epoch (the version of their claim to slots), and must resolve the tie.",
        "L3",
    ),
    (
        "fd-5-crash",
        "One of five masters fails permanently, and the others have to declare it failed (FAIL).",
        "S5",
    ),
    ("failover-manual", "An operator lets a replica replace its master, with CLUSTER FAILOVER.", "S12"),
    (
        "migration-crash",
        "A slot moves with SETSLOT and MIGRATE while a client writes the key k. One master crashes and restarts.",
        "S8",
    ),
    (
        "abort-during-ask",
        "An operator aborts the move of a slot from node A to node B, while a client creates the key k.",
        "S6",
    ),
];

/// Sizes of the run.
#[derive(Args, Debug)]
pub(crate) struct Demo {
    /// Number of keys to load.
    #[arg(long, default_value_t = 100_000)]
    keys: u32,
    /// Number of slots to move.
    #[arg(long, default_value_t = 200)]
    slots: u16,
    /// Number of clients that send requests while the slots move.
    #[arg(long, default_value_t = 4)]
    clients: u32,
    /// How the slots move: atomic (by hand-over), or key-by-key.
    #[arg(long, value_name = "METHOD", default_value_t = Strategy::Atomic)]
    migration: Strategy,
    /// Seed of the random requests.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Copy the traces of the nodes into this directory.
    #[arg(long)]
    keep: Option<std::path::PathBuf>,
}

pub(crate) fn run(args: &Demo) -> Exit {
    match std::thread::scope(|scope| all(args, scope)) {
        Ok(true) => Exit::Success,
        Ok(false) => Exit::Failure,
        Err(e) => {
            out::mistake(e);
            Exit::Failure
        }
    }
}

fn result_of<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn all<'a>(args: &'a Demo, scope: &'a Scope<'a, '_>) -> Result<bool, Box<dyn std::error::Error>> {
    // The real clusters wait for their timers much of the time, so they run beside the searches.
    let partitions =
        [false, true].map(|is_on| scope.spawn(move || lost_in_partition(&std::env::current_exe()?, is_on)));
    let plan =
        Plan { keys: args.keys, slots: args.slots.max(3), clients: args.clients.max(1), seed: args.seed };
    let (tell, told) = std::sync::mpsc::channel();
    let reshard = scope.spawn(move || {
        demo::run(&std::env::current_exe()?, plan, args.migration, |text| drop(tell.send(text.to_owned())))
    });
    let mut good = true;
    out::line(
        "1. Model-check the cluster protocol of Redis 7.0: try every order of events in small clusters.",
    );
    for (name, description, property) in WORLDS {
        let scenario = Scenario::built_in(name)?;
        let run = Run::new(&scenario, &[], Method::threads(2), &Limits::default(), |news| {
            if let News::Progress { at, .. } = news {
                out::passing(format_args!("{name}: {} states, depth {}", at.states, at.depth));
            }
        })?;
        out::passed();
        out::line(format_args!("   {description}\n      {}", verdict(&run, property)));
        good &= run.status == Status::AsExpected;
    }
    out::line(
        "\n2. Check the specification of the hand-over, Slotproof's own protocol that replaces SETSLOT moves.",
    );
    good &= super::prove::in_short()?;
    out::line(format_args!(
        "\n3. Reshard real Slotproof servers with cluster-linearizable no under load, and kill processes (seed {}).",
        args.seed
    ));
    told.iter().for_each(|text| out::line(format_args!("   {text}")));
    let report = result_of(reshard)?;
    out::line(format_args!(
        "   {} slots with {} keys moved in {:.1} s, while clients sent {:.0} requests a second.",
        report.slots_at_target, report.keys_moved, report.reshard_seconds, report.load_rate
    ));
    tell_clients(&report);
    good &= report.verdict.violations.is_empty() && report.slots_at_target == usize::from(plan.slots);
    out::line(
        "\n4. Compare the servers with the model: each server has recorded its protocol steps in a trace.",
    );
    let found = report.traces()?;
    if let Some(keep) = &args.keep {
        std::fs::create_dir_all(keep)?;
        for trace in &found {
            std::fs::copy(trace, keep.join(trace.file_name().unwrap_or_default()))?;
        }
    }
    match slotproof::lab::conform::conform(&found) {
        Ok(replayed) => {
            good &= replayed.violations.is_empty();
            // `slotproof conform` also lists the rules that the traces exercise.
            let text = replayed.to_string();
            let first = text.split("\nrules exercised:").next().unwrap_or_default();
            out::line(format_args!("   {}", first.trim_end().replace('\n', "\n   ")));
        }
        Err(difference) => {
            good = false;
            out::line(format_args!("   MISMATCH: {difference}"));
        }
    }
    out::line(
        "\n5. Separate a master from five other servers while a client writes to it, until its replica takes over.",
    );
    const OFF: &str = "cluster-linearizable no:";
    for (setting, result) in [OFF, "default settings:       "].into_iter().zip(partitions.map(result_of)) {
        let (acknowledged, lost) = result?;
        good &= lost == 0 || setting == OFF;
        out::line(format_args!("   {setting} {lost} of {acknowledged} acknowledged writes were lost."));
    }
    out::line(if good { "\nEverything is as expected." } else { "\nNOT everything is as expected." });
    let tool = if std::env::var_os("CARGO").is_some() { "cargo run -p slotproof --" } else { "slotproof" };
    out::line(format_args!("To read about a code such as (L3), run: {tool} explain L3"));
    out::line(format_args!("To see the steps that lose the key k, run: {tool} check abort-during-ask"));
    out::line("Then follow docs/start/tutorial.md, which finds a lost write in Redis 8.8 and checks a fix.");
    Ok(good)
}

/// Returns the result for one property of a world, or says that any result of the world is a surprise.
fn verdict(run: &Run, property: &str) -> String {
    let states = run.checked.states;
    let is_expected = run.status == Status::AsExpected && run.findings.evidence == Evidence::Explored;
    let result = run.checked.properties.iter().find(|result| result.name == property);
    match result.filter(|_| is_expected).map(|result| &result.complaint) {
        Some(Some(complaint)) => {
            format!("KNOWN BUG of SETSLOT moves, found among {states} states: {complaint}.")
        }
        Some(None) if run.checked.violated().next().is_none() => {
            format!("OK in all {states} states: {}.", property_in_words(property))
        }
        _ => format!("NOT AS EXPECTED: `slotproof check {}` shows the details.", run.scenario.name),
    }
}

/// Prints what the clients did and whether they lost data.
fn tell_clients(report: &DemoReport) {
    let (verdict, detours) = (&report.verdict, report.detours);
    out::line(format_args!(
        "   In all, clients made {} writes, {} deletions and {} reads. {} were redirected, and {} got no reply.",
        verdict.writes,
        verdict.deletions,
        verdict.reads,
        detours.moved + detours.asked,
        verdict.unknown
    ));
    if !verdict.violations.is_empty() {
        verdict.violations.iter().take(10).for_each(|v| out::line(format_args!("   VIOLATED: {v}")));
        return;
    }
    out::line(format_args!(
        "   For a sample of {} writes and deletions, a replica confirmed them (WAIT). None of these was lost.\n   No deleted key came back, and no read returned values out of order.",
        verdict.confirmed
    ));
    out::line(match verdict.excused.changes {
        0 => "   The killed master lost no unconfirmed write either, although asynchronous replication allows that.".into(),
        n => format!(
            "   The killed master lost {n} unconfirmed write(s) that had not reached its replica, as Redis would."
        ),
    });
}
