//! `slotproof cluster`: accepts the arguments of `redis-cli --cluster`, also in the spelling of
//! redis-trib.

use std::io;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use slotproof::admin::manager::{
    self, Add, Create, MoveOptions, NodeFilter, PlanFirst, Rebalance, Reshard, Way,
};
use slotproof::admin::operate::{self, Fix, FixOptions, MigrationOptions};
use slotproof::admin::planner::Strategy;
use slotproof::report::check::limits;

use super::console::{INTERRUPTED, Terminal};
use super::entry::{Entry, Login};
use super::out;
use super::replace::Replace;

/// Time limit for one reply of a node, except for MIGRATE.
const PATIENCE: Duration = Duration::from_secs(15);

/// Create, check, change and repair a cluster of Slotproof or Redis nodes.
#[derive(Args, Debug)]
pub(crate) struct Cluster {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    login: Login,
}

#[derive(Args, Debug)]
struct Moves {
    /// Time limit of one MIGRATE, in milliseconds. The default is 60000.
    #[arg(long, alias = "cluster-timeout", value_name = "MS",
          value_parser = clap::value_parser!(u64).range(1..=86_400_000))]
    timeout: Option<u64>,
    /// Number of keys that one MIGRATE moves. By default it begins with 10, and grows up to 1000
    /// while a MIGRATE takes few milliseconds.
    #[arg(long, alias = "cluster-pipeline", value_name = "KEYS",
          value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pipeline: Option<u32>,
    /// If two nodes hold different values of a key, keep the value that clients get, and destroy
    /// the other one.
    #[arg(long, alias = "cluster-replace")]
    replace: bool,
    /// Answer all questions with yes.
    #[arg(long, alias = "cluster-yes")]
    yes: bool,
}

impl From<&Moves> for MoveOptions {
    fn from(m: &Moves) -> Self {
        let timeout_ms = m.timeout.unwrap_or(Self::default().timeout_ms);
        let pipeline = m.pipeline.map(|keys| keys as usize);
        Self { timeout_ms, pipeline, replace: m.replace, yes: m.yes, ..Self::default() }
    }
}

// How slots move, and what is explored before. (A doc comment would replace the text of the commands.)
#[derive(Args, Debug)]
struct Planning {
    /// How slots move: atomic, key-by-key, or auto. Atomic is the hand-over of Slotproof, or the migration
    /// of Valkey 9 or Redis 8.4. With auto, slots move by hand-over if all their nodes have it, and
    /// otherwise in the way that the plan prefers. --timeout, --pipeline and --replace choose key-by-key.
    #[arg(long, value_name = "WAY", default_value_t = Strategy::Auto)]
    migration: Strategy,
    /// Cancel a job of an atomic migration that makes no progress for this time.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = limits::duration)]
    stall_time: Duration,
    /// Move the slots even if one crash meanwhile can lose keys or hide them from clients.
    #[arg(long)]
    accept_crashes: bool,
    /// Move the slots without checking the keys and exploring the moves in a model first.
    #[arg(long, conflicts_with = "accept_crashes")]
    no_plan: bool,
    /// Time limit for exploring the moves, for example 1m.
    #[arg(long, value_name = "DURATION", default_value = "20s", value_parser = limits::duration)]
    plan_time: Duration,
}

impl Planning {
    fn options(&self, moves: &Moves) -> MigrationOptions {
        let plan_first = match (self.accept_crashes, self.no_plan) {
            (true, _) => PlanFirst::WithoutFaults,
            (_, true) => PlanFirst::Nothing,
            _ => PlanFirst::default(),
        };
        let mut options = MigrationOptions::default();
        options.moves = MoveOptions { plan_first, plan_time: self.plan_time, ..moves.into() };
        options.stall_time = self.stall_time;
        // The library cannot tell a timeout that was given from its default.
        let has_timeout = self.migration == Strategy::Auto && moves.timeout.is_some();
        options.strategy = if has_timeout { Strategy::KeyByKey } else { self.migration };
        options
    }
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Create a cluster from empty nodes. If it was interrupted, the same command finishes it.
    Create {
        /// Addresses of the nodes, host:port. At least three masters are needed.
        #[arg(required = true, value_name = "HOST:PORT")]
        nodes: Vec<String>,
        /// Number of replicas for each master.
        #[arg(long, alias = "cluster-replicas", default_value_t = 0)]
        replicas: usize,
        /// Answer all questions with yes.
        #[arg(long, alias = "cluster-yes")]
        yes: bool,
    },
    /// Report what is wrong with a cluster. The exit status is 0 only if nothing is.
    Check {
        #[command(flatten)]
        at: Entry,
        /// Also look for slots that several masters own.
        #[arg(long, alias = "cluster-search-multiple-owners")]
        search_multiple_owners: bool,
    },
    /// Print the keys, slots and replicas of each master.
    Info {
        #[command(flatten)]
        at: Entry,
    },
    /// Add an empty node to a cluster.
    AddNode {
        /// Address of the new node, host:port.
        node: String,
        /// A node of the cluster, host:port.
        entry: String,
        /// Add it as a replica, by default of the master with slots that has the fewest.
        #[arg(long, aliases = ["cluster-slave", "replica"])]
        slave: bool,
        /// Add it as a replica of this master.
        #[arg(long, alias = "cluster-master-id", value_name = "ID")]
        master_id: Option<String>,
    },
    /// Remove a node without slots from a cluster.
    DelNode {
        /// A node of the cluster (host:port, or host port), and the id or address of the node to
        /// remove.
        #[arg(required = true, num_args = 2..=3, value_names = ["HOST:PORT", "ID"])]
        words: Vec<String>,
    },
    /// Move slots to a node. Asks for --from, --to and --slots if they are missing.
    Reshard {
        #[command(flatten)]
        at: Entry,
        /// Ids or addresses of the nodes that give slots, separated by commas, or all.
        #[arg(long, alias = "cluster-from", value_name = "IDS")]
        from: Option<String>,
        /// Id or address of the node that receives the slots.
        #[arg(long, alias = "cluster-to", value_name = "ID")]
        to: Option<String>,
        /// Number of slots to move.
        #[arg(long, alias = "cluster-slots", value_name = "N")]
        slots: Option<usize>,
        /// The slots to move, in place of --from and --slots: 0-99,200. Those that the target owns already
        /// are left out, so the same command finishes an interrupted run.
        #[arg(long, value_name = "RANGES", requires = "to", conflicts_with_all = ["from", "slots"], value_parser = slot_ranges)]
        ranges: Option<SlotList>,
        #[command(flatten)]
        plan: Planning,
        #[command(flatten)]
        moves: Moves,
    },
    /// Move slots so that each master owns its share.
    Rebalance {
        #[command(flatten)]
        at: Entry,
        #[command(flatten)]
        shares: Shares,
        #[command(flatten)]
        plan: Planning,
        /// Print the moves, and do not make them.
        #[arg(long, alias = "cluster-simulate")]
        simulate: bool,
        #[command(flatten)]
        moves: Moves,
    },
    /// Repair a cluster: finish or close open slots, assign slots without an owner, correct
    /// outdated views, and bring keys to the owners of their slots. Take back a move that cannot be
    /// finished, cancel an atomic migration that is stuck, and let in nodes that were restored from
    /// backups.
    Fix {
        #[command(flatten)]
        at: Entry,
        /// Also repair slots that several masters own.
        #[arg(long, alias = "cluster-search-multiple-owners")]
        search_multiple_owners: bool,
        /// Also repair slots while masters do not answer. Their slots are given to other masters,
        /// and their keys are lost.
        #[arg(long, alias = "cluster-fix-with-unreachable-masters")]
        fix_with_unreachable_masters: bool,
        /// If the owner of a slot and another node hold different values of a key, keep the other
        /// node's value. The value that clients get is destroyed.
        #[arg(long, conflicts_with = "replace")]
        take_misplaced: bool,
        /// Take interrupted moves back without trying to finish them, and cancel atomic migrations.
        #[arg(long)]
        take_back: bool,
        /// The new address of a node that its peers know at another one. May be given several
        /// times, or with commas.
        #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
        node: Vec<String>,
        #[command(flatten)]
        moves: Moves,
    },
    /// Let the given replica replace its master. No acknowledged write is lost, unless --force or
    /// --takeover is given.
    Failover {
        /// The replica: host:port, or host port.
        #[command(flatten)]
        at: Entry,
        /// Do not wait for the master, which may have failed. The other masters must still vote for
        /// the replica.
        #[arg(long, conflicts_with = "takeover")]
        force: bool,
        /// Do not wait for the master, and do not ask the other masters for votes.
        #[arg(long)]
        takeover: bool,
    },
    /// Put a new node in the place of a master or a replica, while clients write. If it was interrupted, the
    /// same command finishes it.
    Replace(Replace),
    /// Send a command to all nodes, and print their replies.
    Call {
        /// Send it to masters only.
        #[arg(long, alias = "cluster-only-masters", conflicts_with = "only_replicas")]
        only_masters: bool,
        /// Send it to replicas only.
        #[arg(long, alias = "cluster-only-replicas")]
        only_replicas: bool,
        /// A node of the cluster, host:port.
        entry: String,
        /// The command to send, and its arguments.
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<String>,
    },
}

pub(crate) fn run(args: &Cluster) -> ExitCode {
    match Terminal::new().and_then(|mut terminal| work(&mut terminal, args)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            out::mistake(&e);
            let stopped = e.kind() == io::ErrorKind::Interrupted;
            if stopped { ExitCode::from(INTERRUPTED) } else { ExitCode::FAILURE }
        }
    }
}

fn work(console: &mut Terminal, args: &Cluster) -> io::Result<()> {
    let access = args.login.access(PATIENCE)?;
    match &args.command {
        Command::Create { nodes, replicas, yes } => {
            let wanted = Create { nodes: nodes.clone(), replicas: *replicas, yes: *yes };
            manager::create(console, &wanted, &access)
        }
        Command::Check { at, search_multiple_owners } => {
            manager::check(console, &at.address(), &access, *search_multiple_owners)
        }
        Command::Info { at } => manager::info(console, &at.address(), &access),
        Command::AddNode { node, entry, slave, master_id } => {
            let replica = *slave || master_id.is_some();
            let wanted = Add { node: node.clone(), entry: entry.clone(), replica, master: master_id.clone() };
            manager::add_node(console, &wanted, &access)
        }
        Command::DelNode { words } => match &words[..] {
            [entry @ .., node] => manager::del_node(console, &entry.join(":"), node, &access),
            [] => Ok(()),
        },
        Command::Reshard { at, to: Some(to), ranges: Some(SlotList(slots)), plan, moves, .. } => {
            operate::move_slots(console, &at.address(), &access, (slots, to), &plan.options(moves))
        }
        Command::Reshard { at, from, to, slots, plan, moves, .. } => {
            let wanted = Reshard { from: from.clone(), to: to.clone(), slots: *slots };
            let how = plan.options(moves);
            operate::reshard_with(console, &at.address(), &access, &wanted, &how)
        }
        Command::Rebalance { at, shares, plan, simulate, moves } => {
            let wanted = Rebalance { simulate: *simulate, ..shares.wanted() };
            let how = plan.options(moves);
            operate::rebalance_with(console, &at.address(), &access, &wanted, &how)
        }
        Command::Fix {
            at,
            search_multiple_owners,
            fix_with_unreachable_masters,
            take_misplaced,
            take_back,
            node,
            moves,
        } => {
            let mut options = FixOptions::default();
            options.take_back = *take_back;
            options.new_addresses.clone_from(node);
            options.wanted = Fix {
                search_multiple_owners: *search_multiple_owners,
                with_unreachable_masters: *fix_with_unreachable_masters,
            };
            let how = MoveOptions { take_misplaced: *take_misplaced, ..moves.into() };
            operate::fix_with(console, &at.address(), &access, &options, &how)
        }
        Command::Failover { at, force, takeover } => {
            let way = match (force, takeover) {
                (true, _) => Way::Force,
                (_, true) => Way::Takeover,
                _ => Way::Agreed,
            };
            manager::failover(console, &at.address(), way, &access)
        }
        Command::Replace(wanted) => wanted.run(console, &access),
        Command::Call { only_masters, only_replicas, entry, words } => {
            let (options, words): (Vec<&String>, Vec<&String>) =
                words.iter().partition(|w| w.starts_with("--cluster-only-"));
            let has = |option: &str| options.iter().any(|o| *o == option);
            let which = match () {
                () if *only_masters || has("--cluster-only-masters") => NodeFilter::Masters,
                () if *only_replicas || has("--cluster-only-replicas") => NodeFilter::Replicas,
                () => NodeFilter::All,
            };
            let words: Vec<String> = words.into_iter().cloned().collect();
            if words.is_empty() {
                return Err(io::Error::other("which command?"));
            }
            manager::call(console, entry, &words, which, &access)
        }
    }
}

/// The share of the slots that each master is to own.
#[derive(Args, Debug)]
pub(super) struct Shares {
    /// Weights of masters, ID=WEIGHT. Other masters have the weight 1.
    #[arg(long, alias = "cluster-weight", num_args = 1.., value_name = "ID=WEIGHT", value_parser = weight)]
    weight: Vec<(String, f64)>,
    /// Also give slots to masters that have none.
    #[arg(long, alias = "cluster-use-empty-masters")]
    use_empty_masters: bool,
    /// Greatest difference from its share that a master may have, in percent.
    #[arg(long, alias = "cluster-threshold", default_value_t = 2.0)]
    threshold: f64,
}

impl Shares {
    /// Returns the parameters of `rebalance`.
    pub(super) fn wanted(&self) -> Rebalance {
        Rebalance {
            weights: self.weight.clone(),
            use_empty_masters: self.use_empty_masters,
            threshold: self.threshold,
            simulate: false,
        }
    }
}

/// The slots of `--ranges`.
#[derive(Clone, Debug)]
pub(super) struct SlotList(pub(super) Vec<u16>);

pub(super) fn slot_ranges(text: &str) -> Result<SlotList, String> {
    let slots = slotproof::admin::reshard::ranges(text);
    slots.map(SlotList).ok_or_else(|| "ranges of slots from 0 to 16383 are wanted, such as 0-99,200".into())
}

/// Reads `ID=WEIGHT`.
fn weight(text: &str) -> Result<(String, f64), String> {
    let (name, weight) = text.split_once('=').ok_or("ID=WEIGHT is wanted")?;
    let weight: f64 = weight.parse().map_err(|_| format!("{weight:?} is no number"))?;
    if weight.is_finite() && weight >= 0.0 {
        Ok((name.into(), weight))
    } else {
        Err("a weight is 0 or more".into())
    }
}
