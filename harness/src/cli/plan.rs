//! `slotproof plan`: finds out what a change of a live cluster can lose, before any command is
//! sent.

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use slotproof::admin::manager::{Add, Reshard, Way};
use slotproof::admin::planner::{
    Answer, By, Change, Faults, Limits, Report, Strategy, Tool, carry_out, plan_repair, report_for,
    report_replacement, report_slots,
};
use slotproof::admin::reshard::Access;
use slotproof::report::check::limits;

use super::cluster::{Shares, SlotList, slot_ranges};
use super::console::Terminal;
use super::entry::Login;
use super::out;

/// Time limit for one reply of a node.
const PATIENCE: Duration = Duration::from_secs(5);

const STATUSES: &str = "\
Exit status:
  0  safe: clients find every key that they have written
  1  not safe
  2  wrong arguments, the change is not possible, or a node does not answer
  3  nothing was found, but the time was over, a node has refused a check, or the theorem of the hand-over does not apply";

/// The exit status if not everything was explored.
const NOT_FINISHED: u8 = 3;

/// Find out whether a change of a cluster can lose keys, before any command is sent.
///
/// The cluster is not changed. Its state becomes the start of small models, in which the orders of
/// messages, commands, requests of clients and faults are explored. The answer lists what they leave out.
/// A hand-over between Slotproof nodes needs no search: the plan checks the assumptions of its theorem.
#[derive(Args, Debug)]
#[command(after_help = STATUSES)]
pub(crate) struct Plan {
    /// A node of the cluster, host:port. For failover, the replica that is to replace its master. For
    /// replace, the node that leaves.
    #[arg(value_name = "HOST:PORT")]
    entry: String,
    #[command(subcommand)]
    what: What,
    #[command(flatten)]
    login: Login,
    /// Number of crashes that may happen in one run, of nodes or of the operator's program.
    #[arg(long, value_name = "N", default_value_t = 1, global = true, value_parser = clap::value_parser!(u8).range(0..=3))]
    crashes: u8,
    /// Number of power failures that may happen in one run. The node starts again at once, from
    /// what was on its disk.
    #[arg(long, value_name = "N", default_value_t = 0, global = true, value_parser = clap::value_parser!(u8).range(0..=3))]
    power_failures: u8,
    /// Number of times that a node may be cut off from the others in one run, each time for less
    /// than the node timeout.
    #[arg(long, value_name = "N", default_value_t = 0, global = true, value_parser = clap::value_parser!(u8).range(0..=3))]
    cuts: u8,
    /// The tool that would make the change: slotproof, redis-cli or valkey-cli. They send different
    /// commands.
    #[arg(long, value_name = "TOOL", default_value = "slotproof", global = true)]
    by: Tool,
    /// The way in which slots move: atomic, key-by-key, or auto. With auto the verdict is about the way
    /// that the tool would take: the hand-over between Slotproof nodes, and otherwise the safer of both.
    #[arg(long, value_name = "WAY", default_value = "auto", global = true)]
    migration: Strategy,
    /// Time limit for all searches together, for example 45s.
    #[arg(long, value_name = "DURATION", default_value = "55s", global = true, value_parser = limits::duration)]
    max_time: Duration,
    /// Print the answer as one JSON object.
    #[arg(long, global = true)]
    json: bool,
    /// Write the small models as scenario files into this directory. `slotproof check` can explore
    /// them. A hand-over has none.
    #[arg(long, value_name = "DIR", global = true)]
    worlds: Option<PathBuf>,
}

#[derive(Subcommand, Debug)]
enum What {
    /// Move slots to a node.
    Reshard {
        /// Ids or addresses of the nodes that give slots, separated by commas, or all.
        #[arg(long, alias = "cluster-from", value_name = "IDS", required_unless_present = "ranges")]
        from: Option<String>,
        /// Id or address of the node that receives the slots.
        #[arg(long, alias = "cluster-to", value_name = "ID")]
        to: String,
        /// Number of slots to move.
        #[arg(long, alias = "cluster-slots", value_name = "N", default_value_t = 1)]
        slots: usize,
        /// The slots to move, in place of --from and --slots: 0-99,200.
        #[arg(long, value_name = "RANGES", conflicts_with_all = ["from", "slots"], value_parser = slot_ranges)]
        ranges: Option<SlotList>,
    },
    /// Move slots so that each master owns its share.
    Rebalance {
        #[command(flatten)]
        shares: Shares,
    },
    /// Add an empty node.
    AddNode {
        /// Address of the new node, host:port.
        node: String,
        /// Add it as a replica, by default of the master with slots that has the fewest.
        #[arg(long, aliases = ["cluster-slave", "replica"])]
        slave: bool,
        /// Add it as a replica of this master.
        #[arg(long, alias = "cluster-master-id", value_name = "ID")]
        master_id: Option<String>,
    },
    /// Remove a node that has no slots.
    DelNode {
        /// Id or address of the node.
        node: String,
    },
    /// Put a new node in the place of the node that is named first.
    Replace {
        /// Address of the new node, host:port.
        node: String,
    },
    /// Find the shortest list of commands that repairs the cluster without losing a key.
    Fix {
        /// Send the commands. Without this option they are printed for redis-cli.
        #[arg(long, alias = "cluster-yes")]
        yes: bool,
    },
    /// Let a replica replace its master.
    Failover {
        /// Do not wait for the master. The other masters must still vote for the replica.
        #[arg(long, conflicts_with = "takeover")]
        force: bool,
        /// Do not wait for the master, and do not ask the other masters for votes.
        #[arg(long)]
        takeover: bool,
    },
}

pub(crate) fn run(args: &Plan) -> ExitCode {
    match work(args) {
        Ok(status) => status,
        Err(e) => {
            out::mistake(e);
            ExitCode::from(2)
        }
    }
}

fn work(args: &Plan) -> io::Result<ExitCode> {
    let access = args.login.access(PATIENCE)?;
    let faults = Faults { crashes: args.crashes, power_failures: args.power_failures, cuts: args.cuts };
    let by = if args.by == Tool::Slotproof { By::Slotproof } else { By::RedisCli };
    let limits = Limits { faults, by, time: args.max_time };
    let change = match &args.what {
        What::Fix { yes } => return fix(args, &access, &limits, *yes),
        What::Replace { node } => {
            return show(args, &report_replacement(&args.entry, node, &access, &limits)?);
        }
        What::Reshard { to, ranges: Some(SlotList(slots)), .. } => {
            return show(
                args,
                &report_slots(&args.entry, &access, (slots, to), &limits, args.by, args.migration)?,
            );
        }
        What::Reshard { from, to, slots, .. } => {
            Change::Reshard(Reshard { from: from.clone(), to: Some(to.clone()), slots: Some(*slots) })
        }
        What::Rebalance { shares } => Change::Rebalance(shares.wanted()),
        What::AddNode { node, slave, master_id } => Change::AddNode(Add {
            node: node.clone(),
            entry: args.entry.clone(),
            replica: *slave || master_id.is_some(),
            master: master_id.clone(),
        }),
        What::DelNode { node } => Change::DelNode(node.clone()),
        What::Failover { force: true, .. } => Change::Failover(Way::Force),
        What::Failover { takeover: true, .. } => Change::Failover(Way::Takeover),
        What::Failover { .. } => Change::Failover(Way::Agreed),
    };
    show(args, &report_for(&args.entry, &access, &change, &limits, args.by, args.migration)?)
}

/// Prints a report, and returns the exit status for it.
fn show(args: &Plan, report: &Report) -> io::Result<ExitCode> {
    if let Some(dir) = &args.worlds {
        write_worlds(dir, &report.answer)?;
        if report.theorem.is_some() {
            out::aside("A hand-over has no worlds to write. slotproof prove checks its theorem.");
        }
    }
    if args.json {
        out::line(serde_json::to_string_pretty(report)?);
    } else {
        out::line(report);
    }
    Ok(match (report.answer.safe, report.is_complete()) {
        (false, _) => ExitCode::FAILURE,
        (true, false) => ExitCode::from(NOT_FINISHED),
        (true, true) => ExitCode::SUCCESS,
    })
}

/// Prints the repair, or carries it out.
fn fix(args: &Plan, access: &Access, limits: &Limits, yes: bool) -> io::Result<ExitCode> {
    if yes {
        carry_out(&mut Terminal::new()?, &args.entry, access, limits, true)?;
        return Ok(ExitCode::SUCCESS);
    }
    let repair = plan_repair(&args.entry, access, limits)?;
    if args.json {
        out::line(serde_json::to_string_pretty(&repair)?);
    } else {
        out::line(&repair);
    }
    Ok(if repair.is_healthy() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn write_worlds(dir: &std::path::Path, answer: &Answer) -> io::Result<()> {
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
