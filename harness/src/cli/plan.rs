//! `slotproof plan`: finds out what a change of a live cluster can lose, before any command is
//! sent.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use slotproof::admin::client::Access;
use slotproof::admin::manager::{Reshard, is_doubt};
use slotproof::admin::operate::{self, FixOptions};
use slotproof::admin::planner::{
    Answer, Change, Faults, Limits, MoveOptions, MoveTerms, Repair, SavedCluster, Server, Strategy, Tool,
    plan_repair, report, report_replacement, report_slots,
};
use slotproof::admin::{Error, Result};
use slotproof::report::check::limits;

use super::changes::{Discarding, Fixing, Promotion, Rebalancing, Resharding, Role};
use super::console::Terminal;
use super::entry::{Files, Login, first_and_others};
use super::exit::Exit;
use super::next::{self, Planned, is_given};
use super::out;
use super::replace::Replacing;

/// Time limit for one reply of a node.
const PATIENCE: Duration = Duration::from_secs(5);

/// The options of `cluster fix`, each with what it does that a planned repair does not.
const OF_FIX: [(&str, Option<&str>); 11] = [
    ("accept_evictions", Some("lets a master evict keys to make room for those of an open slot")),
    ("discard_last_copy", Some("lets a node copy a master that may lack its writes")),
    ("search_multiple_owners", None),
    ("timeout", None),
    ("pipeline", None),
    ("take_back", Some("cancels jobs and takes moves back. Clients miss the moved keys until they are back")),
    ("replace", Some("destroys the value that clients do not get, if a key has two")),
    ("take_misplaced", Some("destroys the value that clients get, if a key has two")),
    ("fix_with_unreachable_masters", Some("gives the slots of a silent master to others. Its keys are lost")),
    ("restore_kept", Some("restores the keys of kept journals, also those that clients have deleted")),
    ("node", Some("first introduces the nodes at their new addresses")),
];

/// Find out whether a change of a cluster can lose keys, before any command is sent.
///
/// Write `plan` in the place of `cluster` in the command that you mean to run.
///
/// The cluster is not changed, except by `plan fix --yes`. Its state becomes the start of worlds:
/// models of a few nodes, in which the orders of messages, commands, requests of clients and faults
/// are explored. The answer lists what they leave out. A hand-over between Slotproof nodes needs no
/// search: the plan checks the assumptions of its theorem.
#[derive(Args, Debug)]
pub(crate) struct Plan {
    /// A node of the cluster, host:port. For failover, the replica that is to replace its master. For
    /// replace, the node that leaves. It may also follow the command, as for `slotproof cluster`.
    #[arg(value_name = "HOST:PORT")]
    entry: Option<String>,
    #[command(subcommand)]
    what: What,
    #[command(flatten)]
    login: Login,
    #[command(flatten)]
    files: Files,
    /// The program that the nodes of --file run: slotproof, or for example redis-7.0.15 or valkey-9.1.0.
    #[arg(long, value_name = "NAME", global = true)]
    server: Option<Server>,
    /// Number of crashes that may happen in one run, of nodes or of the operator's program.
    #[arg(long, value_name = "N", default_value_t = 1, global = true, value_parser = clap::value_parser!(u8).range(0..=3))]
    crashes: u8,
    /// Number of power failures that may happen in one run. The node starts again at once, from
    /// what was on its disk.
    #[arg(long, value_name = "N", default_value_t = 0, global = true, value_parser = clap::value_parser!(u8).range(0..=3))]
    power_failures: u8,
    /// Number of times that a node may be partitioned from the others in one run, each time for
    /// less than the node timeout.
    #[arg(long, value_name = "N", default_value_t = 0, global = true, value_parser = clap::value_parser!(u8).range(0..=3))]
    cuts: u8,
    /// The tool that would make the change: slotproof, redis-cli or valkey-cli. They send different
    /// commands.
    #[arg(long, value_name = "TOOL", default_value = "slotproof", global = true)]
    by: Tool,
    /// The method of moving slots: atomic, key-by-key, or auto. With auto the verdict is about the
    /// method that the tool would use: the hand-over between Slotproof nodes, the guarded move
    /// between masters of Valkey or Redis, and otherwise the safer of both.
    #[arg(long, value_name = "WAY", default_value = "auto", global = true)]
    migration: Strategy,
    /// Time limit for building and searching all worlds, for example 45s.
    #[arg(long, value_name = "DURATION", default_value = "55s", global = true, value_parser = limits::duration)]
    max_time: Duration,
    /// Print the steps to each harm, each world, and all that was assumed or not tried.
    #[arg(long, global = true)]
    verbose: bool,
    /// Print the answer as one JSON object.
    #[arg(long, global = true)]
    json: bool,
    /// Write the worlds of the plan as files into this directory. `slotproof check` can explore
    /// them. A hand-over has none.
    #[arg(long, value_name = "DIR", global = true)]
    worlds: Option<PathBuf>,
}

#[derive(Subcommand, Debug)]
enum What {
    /// Move slots to a node. Without --slots or --ranges, one slot moves.
    Reshard {
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        how: Resharding,
    },
    /// Move slots so that each master owns its share.
    Rebalance {
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        how: Rebalancing,
    },
    /// Add an empty node.
    AddNode {
        /// Address of the new node, host:port.
        node: String,
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        role: Role,
    },
    /// Remove a node that has no slots.
    DelNode {
        /// A node of the cluster, and the id or address of the node to remove.
        #[arg(required = true, num_args = 1..=3, value_name = "NODE")]
        words: Vec<String>,
        #[command(flatten)]
        discarding: Discarding,
    },
    /// Put a new node in the place of the node that is named first.
    Replace {
        /// Addresses of the node that leaves and of the new node, host:port.
        #[arg(required = true, num_args = 1..=2, value_name = "NODE")]
        words: Vec<String>,
        #[command(flatten)]
        how: Replacing,
    },
    /// Print the commands with which `cluster fix` would repair the cluster, and what a search says about them.
    #[command(mut_arg("yes", |it| it.help("Run `cluster fix`, unless another of its options is given")))]
    Fix {
        /// One node of the cluster, or all nodes, as for `slotproof cluster fix`.
        #[arg(value_name = "HOST:PORT")]
        at: Vec<String>,
        #[command(flatten)]
        how: Fixing,
    },
    /// Let a replica replace its master.
    Failover {
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        how: Promotion,
    },
}

#[derive(Args, Debug)]
struct At {
    /// The node to ask, unless it stands before the command: host:port, or host port.
    #[arg(num_args = 1..=2, value_name = "HOST:PORT")]
    at: Vec<String>,
}

impl Plan {
    /// Returns the node that is asked first, and the node that joins or leaves. Each may be empty.
    fn nodes(&self) -> Result<(String, &str)> {
        let (at, node) = match &self.what {
            What::Reshard { at, .. } | What::Rebalance { at, .. } | What::Failover { at, .. } => {
                (&at.at[..], "")
            }
            What::Fix { at, .. } if self.entry.is_none() => return Ok((first_and_others(at).0, "")),
            What::Fix { at, .. } => (&at[..], ""),
            What::AddNode { node, at, .. } => (&at.at[..], node.as_str()),
            What::DelNode { words, .. } | What::Replace { words, .. } => {
                words.split_last().map(|(node, at)| (at, node.as_str())).unwrap_or_default()
            }
        };
        match (&self.entry, at) {
            (Some(entry), [other, ..]) => {
                Err(Error::Failed(format!("name one node to ask, not {entry} and {other}")))
            }
            (entry, _) => Ok((entry.clone().unwrap_or_else(|| at.join(":")), node)),
        }
    }

    /// Returns the limits and the way of the plan, which the options of the planned command can set too.
    fn limits(&self) -> Result<(Limits, MoveTerms)> {
        let (time, terms) = match &self.what {
            What::Reshard { how: Resharding { plan, moves, .. }, .. }
            | What::Rebalance { how: Rebalancing { plan, moves, .. }, .. } => {
                let options = plan.options(moves);
                let mut terms = MoveTerms::from(self.migration);
                terms.accept_evictions = options.accept_evictions;
                terms.accepted = options.accepted;
                (options.plan_time, if self.by == Tool::Slotproof { options.terms()? } else { terms })
            }
            What::Replace { how, .. } => (how.plan_time, self.migration.into()),
            _ => (self.max_time, self.migration.into()),
        };
        let time = if is_given("plan_time") && !is_given("max_time") { time } else { self.max_time };
        let faults = Faults { crashes: self.crashes, power_failures: self.power_failures, cuts: self.cuts };
        Ok((Limits { faults, by: self.by, time }, terms))
    }

    /// Returns the cluster of `--file`, if that is given.
    fn saved(&self, entry: &str) -> Result<Option<SavedCluster>> {
        let Some(views) = self.files.read(entry)? else {
            let mistake =
                || Error::Failed("--server is only for saved views: live nodes name their programs".into());
            return if self.server.is_some() { Err(mistake()) } else { Ok(None) };
        };
        let mut saved = SavedCluster::default();
        (saved.views, saved.server) = (views, self.server.clone());
        saved.entry = (!entry.is_empty()).then(|| entry.into());
        Ok(Some(saved))
    }

    /// Returns the arguments of the planned command, without the options that were given.
    fn words(&self, entry: &str, node: &str) -> Vec<String> {
        let words = match &self.what {
            What::AddNode { .. } => vec![node, entry],
            What::DelNode { .. } | What::Replace { .. } => vec![entry, node],
            What::Reshard { how: Resharding { slots: None, ranges: None, .. }, .. } => {
                vec![entry, "--slots", "1"]
            }
            _ => vec![entry],
        };
        words.into_iter().map(String::from).chain(self.login.implied()).collect()
    }
}

pub(crate) fn run(args: &Plan) -> Exit {
    match work(args) {
        Ok(status) => status,
        Err(e) => {
            out::mistake(&e);
            if is_doubt(&e) { Exit::InDoubt } else { Exit::Mistake }
        }
    }
}

fn work(args: &Plan) -> Result<Exit> {
    let ((entry, node), (limits, terms)) = (args.nodes()?, args.limits()?);
    let (saved, access) = (args.saved(&entry)?, args.login.access(PATIENCE)?);
    if is_given("discard_last_copy") {
        out::aside("This plan is for the command without --discard-last-copy, which gives keys up.");
    }
    let planned = |change: Change| match &saved {
        Some(saved) => saved.report(&change, &limits, terms.strategy),
        None => report(&entry, &access, &change, &limits, terms),
    };
    let report = match &args.what {
        What::Fix { .. } | What::Replace { .. } if saved.is_some() => {
            Err(Error::Failed("saved views do not show the keys: plan this on the live cluster".into()))
        }
        What::Fix { at, how } => {
            let (mut options, mut moves) = how.options();
            moves.plan_time = limits.time;
            options.other_nodes = first_and_others(at).1;
            return fix(args, &entry, options, &access, &limits, &moves);
        }
        What::Replace { .. } => report_replacement(&entry, node, &access, &limits),
        What::Reshard { how, .. } => match (how.named_slots(), &saved) {
            (Some(slots), Some(saved)) => saved.report_slots(slots, &limits, terms.strategy),
            (Some(slots), None) => report_slots(&entry, &access, slots, &limits, terms),
            _ if how.from.is_none() || how.to.is_none() => {
                Err(Error::Failed("a plan asks no questions: give --to, and --from or --ranges".into()))
            }
            _ => planned(Change::Reshard(Reshard { slots: how.slots.or(Some(1)), ..how.wanted() })),
        },
        What::Rebalance { how, .. } => planned(Change::Rebalance(how.shares.wanted())),
        What::AddNode { role, .. } => planned(Change::AddNode(role.wanted(node, &entry))),
        What::DelNode { .. } => planned(Change::DelNode(node.into())),
        What::Failover { how, .. } => planned(Change::Failover(how.way())),
    }?;
    if is_given("no_plan") {
        out::aside(
            "This plan is for the command without --no-plan, which skips checks and may use another method.",
        );
    }
    let words = args.words(if saved.is_some() { &report.answer.entry } else { &entry }, node);
    show(args, &Planned { report: &report, words, by: args.by, time: limits.time })
}

/// Prints a report, and returns the exit status for it.
fn show(args: &Plan, planned: &Planned<'_>) -> Result<Exit> {
    let report = planned.report;
    if let Some(dir) = &args.worlds {
        write_worlds(dir, &report.answer)?;
        if report.theorem.is_some() {
            out::aside("A hand-over has no worlds to write. slotproof prove checks its theorem.");
        }
    }
    if args.json {
        out::line(serde_json::to_string_pretty(report).map_err(std::io::Error::from)?);
    } else if args.verbose {
        out::line(report);
    } else {
        out::line(format_args!("{}\n{}", report.summary(), planned.next()));
    }
    Ok(match (report.answer.safe, report.is_complete()) {
        (false, _) => Exit::Failure,
        (true, false) => Exit::InDoubt,
        (true, true) => Exit::Success,
    })
}

/// Prints the repair. With `--yes`, it then runs `cluster fix`.
fn fix(
    args: &Plan,
    entry: &str,
    mut options: FixOptions,
    access: &Access,
    limits: &Limits,
    how: &MoveOptions,
) -> Result<Exit> {
    let (others, yes) = (&options.other_nodes, how.yes);
    let given = Vec::from_iter(OF_FIX.into_iter().filter(|(id, _)| is_given(id)));
    let repair = plan_repair(entry, others, access, limits);
    // Such an option could make `fix` do the opposite of the planned commands, so it does not run then.
    if yes && given.is_empty() {
        match repair {
            Ok(repair) if !repair.is_healthy() => {
                out::line(&repair);
                repair.destroys_nothing()?;
            }
            // Nothing can be planned before `fix` has let such a node in.
            Err(Error::StaysOut(..)) if !others.is_empty() => {}
            planned => drop(planned?),
        }
        (options.search_multiple_owners, options.is_planned) = (true, true);
        operate::fix(&mut Terminal::new()?, entry, access, &options, how)?;
        return Ok(Exit::Success);
    }
    let is_needed = !repair.as_ref().is_ok_and(Repair::is_healthy);
    let mut last =
        Vec::from_iter(yes.then(|| "Nothing was sent: only cluster fix applies these options.".to_string()));
    for (id, effect) in given.iter().filter(|_| is_needed) {
        let option = id.replace('_', "-");
        last.extend(
            effect.map(|it| format!("[WARNING] Not in this plan: with --{option}, cluster fix {it}.")),
        );
    }
    let mut words = args.words(entry, "");
    words.splice(1..1, others.iter().cloned());
    match &repair {
        _ if !is_needed => {}
        Err(_) if given.is_empty() => {}
        Ok(it) if given.is_empty() && it.is_whole() => {
            last.push(next::line(", to send these commands", "plan", &words, &["--yes"]))
        }
        _ if given.iter().any(|(_, effect)| effect.is_some()) => {
            last.push(next::line(", if you accept that", "cluster", &words, &[]))
        }
        _ => last.push(next::line("", "cluster", &words, &[])),
    }
    let repair = repair.map_err(|e| Error::Failed([&[e.to_string()], &last[..]].concat().join("\n")))?;
    if args.json {
        out::line(serde_json::to_string_pretty(&repair).map_err(std::io::Error::from)?);
        last.iter().filter(|_| !given.is_empty()).for_each(out::aside);
    } else {
        out::line(&repair);
        last.iter().for_each(out::line);
    }
    Ok(match repair.is_healthy() {
        true if repair.is_in_doubt() => Exit::InDoubt,
        true => Exit::Success,
        false => Exit::Failure,
    })
}

fn write_worlds(dir: &std::path::Path, answer: &Answer) -> Result<()> {
    std::fs::create_dir_all(dir)?;
    for (n, tried) in (1..).zip(answer.trials.iter().filter(|tried| !tried.scenario.is_empty())) {
        let fault = if tried.fault.is_empty() { "no fault" } else { &tried.fault };
        let variants = (2..).zip(&tried.variants).map(|(k, text)| (format!("plan-{n}-{k}.toml"), text));
        for (name, text) in [(format!("plan-{n}.toml"), &tried.scenario)].into_iter().chain(variants) {
            // The fault has addresses from the nodes, which must not end the comment.
            let (file, comment) = (dir.join(name), fault.replace(char::is_control, " "));
            std::fs::write(&file, format!("# {comment}\n{text}"))?;
            out::aside(format_args!("slotproof check {}: {fault}", file.display()));
        }
    }
    Ok(())
}
