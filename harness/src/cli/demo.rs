//! `slotproof demo`: checks the protocol, runs a real cluster, moves slots under load, and replays
//! the traces.

use std::process::ExitCode;
use std::time::Instant;

use clap::Args;
use slotproof::admin::planner::Strategy;
use slotproof::lab::demo::{DemoReport, Plan, run_with};
use slotproof::report::check::limits::Limits;
use slotproof::report::check::{Method, News, Run, Status};
use slotproof_model::check::scenario::Scenario;

use super::out;

/// Small worlds of the families. `slotproof check` runs all worlds.
const WORLDS: [&str; 9] = [
    "gossip-2",
    "gossip-collision",
    "fd-3-crash",
    "fd-5-crash",
    "fd-3-cut-out",
    "migration-crash",
    "setslot-node-without-importing",
    "migration-last-slot",
    "failover-manual",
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
    #[arg(long, value_name = "WAY", default_value_t = Strategy::Atomic)]
    migration: Strategy,
    /// Seed of the random requests.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Copy the traces of the nodes into this directory.
    #[arg(long)]
    keep: Option<std::path::PathBuf>,
}

pub(crate) fn run(args: &Demo) -> ExitCode {
    match all(args) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(e) => {
            out::mistake(e);
            ExitCode::FAILURE
        }
    }
}

fn all(args: &Demo) -> Result<bool, Box<dyn std::error::Error>> {
    let begun = Instant::now();
    let mut good = true;
    out::line("1. Explore the protocol to the end. Expected violations are known hazards of Redis 7.0.");
    for name in WORLDS {
        let scenario = Scenario::built_in(name)?;
        let run = Run::new(&scenario, &[], Method::threads(2), &Limits::default(), |news| {
            if let News::Progress { at, .. } = news {
                out::passing(format_args!("{name}: {} states, depth {}", at.states, at.depth));
            }
        })?;
        out::passed();
        tell_world(&run);
        good &= run.status == Status::AsExpected;
    }
    out::line(
        "2. Prove the hand-over of slots, and check the node against it. `slotproof prove` runs all parts.",
    );
    good &= super::prove::in_short()?;
    out::line(format_args!("3. Run a real cluster on this protocol (seed {}).", args.seed));
    let plan =
        Plan { keys: args.keys, slots: args.slots.max(3), clients: args.clients.max(1), seed: args.seed };
    let tool = std::env::current_exe()?;
    let report = run_with(&tool, plan, args.migration, |text| out::line(format_args!("   {text}")))?;
    out::line(format_args!(
        "   {} slots with {} keys moved in {:.1} s, while clients sent {:.0} requests/s",
        report.slots_at_target, report.keys_moved, report.reshard_seconds, report.load_rate
    ));
    tell_clients(&report);
    good &= report.verdict.violations.is_empty() && report.slots_at_target == usize::from(plan.slots);
    out::line("4. Replay through the model what the nodes did.");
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
    let verdict = if good { "Everything is as expected" } else { "NOT everything is as expected" };
    out::line(format_args!(
        "{verdict}, after {:.0} s. `slotproof check migration-crash` prints the steps to a violation.",
        begun.elapsed().as_secs_f64()
    ));
    Ok(good)
}

/// Prints the verdict of a world, and each violation in words.
fn tell_world(run: &Run) {
    let checked = &run.checked;
    out::line(format_args!(
        "   {}: {} states, {}, {}",
        checked.scenario,
        checked.states,
        run.evidence_in_words(),
        run.status
    ));
    out::line(format_args!("      {}", run.scenario.about));
    for property in &checked.properties {
        if let Some(complaint) = &property.complaint {
            out::line(format_args!("      violated: {complaint} ({})", property.name));
        }
    }
}

/// Prints what the clients did and whether they lost data.
fn tell_clients(report: &DemoReport) {
    let (verdict, detours) = (&report.verdict, report.detours);
    out::line(format_args!(
        "   clients made {} writes, {} deletions and {} reads, and followed {} MOVED and {} ASK; {} answers are missing",
        verdict.writes, verdict.deletions, verdict.reads, detours.moved, detours.asked, verdict.unknown
    ));
    if !verdict.violations.is_empty() {
        verdict.violations.iter().take(10).for_each(|v| out::line(format_args!("   VIOLATED: {v}")));
        return;
    }
    out::line(format_args!(
        "   none of the {} changes that a replica had confirmed was lost, no deleted key came back, no read was out of order",
        verdict.confirmed
    ));
    out::line(match verdict.excused.changes {
        0 => "   no other change was lost with the master either".into(),
        n => format!(
            "   {n} of the other changes were lost with the master, because they had not reached its replica"
        ),
    });
}
