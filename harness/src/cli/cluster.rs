//! `slotproof cluster`: accepts the arguments of `redis-cli --cluster`, also in the spelling of
//! redis-trib.

use std::time::Duration;

use clap::{Args, Subcommand};
use slotproof::admin;
use slotproof::admin::manager::{self, Console, NodeFilter, Rebalance, WayOn};
use slotproof::admin::operate::{self, Create};
use slotproof::admin::{Error, Result};

use super::audit::{self, Audit};
use super::backup::{Backup, Restore};
use super::changes::{Discarding, Fixing, Promotion, Rebalancing, Resharding, Role};
use super::console::{Terminal, handle_signals};
use super::entry::{Entry, Login, NoQuestion, first_and_others};
use super::exit::Exit;
use super::json::{self, JsonLines};
use super::replace::Replace;
use super::{next, out};

/// Time limit for one reply of a node, except for MIGRATE.
const PATIENCE: Duration = Duration::from_secs(15);

/// Create, check, change and repair a cluster of Slotproof, Valkey or Redis nodes.
#[derive(Args, Debug)]
pub(crate) struct Cluster {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    login: Login,
    /// Print each step of a change, and all that its plan rests on.
    #[arg(long, global = true)]
    verbose: bool,
    /// Print each event, and then the exit status, as a line of JSON.
    #[arg(long, global = true)]
    json: bool,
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
    /// Check that all nodes answer and agree, that each slot has an owner and is not open, and that
    /// no key is misplaced and no job is stuck. The exit status is 0 if these checks find no
    /// problem. `slotproof audit` checks more, such as the links and the data of replicas.
    Check {
        #[command(flatten)]
        at: Entry,
        /// Also look for slots that several masters own.
        #[arg(long, alias = "cluster-search-multiple-owners")]
        search_multiple_owners: bool,
    },
    Audit(Audit),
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
        #[command(flatten)]
        role: Role,
        #[command(flatten)]
        _yes: NoQuestion,
    },
    /// Remove a node without slots from a cluster.
    DelNode {
        /// A node of the cluster (host:port, or host port), and the id or address of the node to
        /// remove.
        #[arg(required = true, num_args = 2..=3, value_names = ["HOST:PORT", "ID"])]
        words: Vec<String>,
        #[command(flatten)]
        discarding: Discarding,
        #[command(flatten)]
        _yes: NoQuestion,
    },
    /// Move slots to a node. Asks for --from, --to and --slots if they are missing.
    Reshard {
        #[command(flatten)]
        at: Entry,
        #[command(flatten)]
        how: Resharding,
    },
    /// Move slots so that each master owns its share.
    Rebalance {
        #[command(flatten)]
        at: Entry,
        #[command(flatten)]
        how: Rebalancing,
    },
    /// Repair a cluster: finish or close open slots, assign slots without an owner, correct
    /// outdated views, and bring keys to the owners of their slots. Take back a move that cannot be
    /// finished, cancel an atomic migration that is stuck, and let in nodes that were restored from
    /// backups.
    ///
    /// With the addresses of all nodes it also corrects changed addresses, replaces recreated nodes,
    /// makes empty nodes replicas, spreads masters and replicas over the hosts, and rebuilds a
    /// cluster whose nodes have lost their nodes.conf.
    Fix {
        /// One node of the cluster, or all nodes: host:port, host port, or a URL.
        #[arg(required = true, value_name = "HOST:PORT")]
        at: Vec<String>,
        #[command(flatten)]
        how: Fixing,
    },
    /// Let the given replica replace its master. No acknowledged write is lost, unless one of the
    /// two crashes meanwhile, or --force or --takeover is given.
    Failover {
        /// The replica: host:port, or host port.
        #[command(flatten)]
        at: Entry,
        #[command(flatten)]
        how: Promotion,
        #[command(flatten)]
        _yes: NoQuestion,
    },
    /// Put a new node in the place of a master or a replica, while clients write. If it was interrupted, the
    /// same command finishes it.
    Replace(Replace),
    /// Save the data of each master and the map of slots in a directory, while clients write. It fails if
    /// slots move meanwhile.
    Backup(Backup),
    /// Fill an empty cluster of any size from a backup of this tool or of redis-cli, or from dumps, and
    /// verify each key. It can also restore only some slots. If it was interrupted, the same command finishes it.
    Restore(Restore),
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

impl Cluster {
    fn is_verbose(&self) -> bool {
        match &self.command {
            Command::Create { .. }
            | Command::AddNode { .. }
            | Command::Fix { .. }
            | Command::Reshard { .. }
            | Command::Replace(_) => self.verbose,
            // The list of all moves is what a simulation is for.
            Command::Rebalance { how, .. } => self.verbose || how.simulate,
            _ => true,
        }
    }

    /// Returns the lines with the next command after a refusal.
    fn next(&self, way: WayOn) -> Option<String> {
        let (nodes, time) = match &self.command {
            Command::Reshard { at, how: Resharding { plan, .. } }
            | Command::Rebalance { at, how: Rebalancing { plan, .. } } => {
                (vec![at.address()], plan.plan_time)
            }
            Command::Replace(Replace { old, new, how }) => (vec![old.clone(), new.clone()], how.plan_time),
            _ => return None,
        };
        Some(next::after_refusal(way, &[nodes, self.login.implied()].concat(), time))
    }
}

pub(crate) fn run(args: &Cluster) -> Exit {
    if let Command::Audit(wanted) = &args.command {
        return audit::run(wanted);
    }
    let ended = match args.json {
        true => handle_signals()
            .map_err(Error::from)
            .and_then(|()| work(&mut JsonLines::new(args.is_verbose()), args)),
        false => Terminal::new().map_err(Error::from).and_then(|mut terminal| {
            terminal.verbose = args.is_verbose();
            work(&mut terminal, args)
        }),
    };
    let error = ended.err();
    let status = match &error {
        None => Exit::Success,
        Some(Error::Interrupted(_)) => Exit::Interrupted,
        Some(Error::Doubt(_)) => Exit::InDoubt,
        Some(_) => Exit::Failure,
    };
    let next = error.as_ref().and_then(WayOn::of).and_then(|way| args.next(way));
    if args.json {
        json::end(status as u8, &error.map(|e| e.to_string()).unwrap_or_default(), next.as_deref());
    } else {
        error.into_iter().for_each(out::mistake);
        next.into_iter().for_each(out::aside);
    }
    status
}

fn work(console: &mut dyn Console, args: &Cluster) -> Result<()> {
    let access = args.login.access(PATIENCE)?;
    match &args.command {
        Command::Create { nodes, replicas, yes } => {
            let wanted = Create { nodes: nodes.clone(), replicas: *replicas, yes: *yes };
            operate::create(console, &wanted, &access)
        }
        Command::Check { at, search_multiple_owners } => {
            admin::audit::check(console, &at.address(), &access, *search_multiple_owners)
        }
        Command::Audit(_) => unreachable!("an audit has its own output, so `run` starts it"),
        Command::Info { at } => admin::audit::info(console, &at.address(), &access),
        Command::AddNode { node, entry, role, .. } => {
            operate::add_node(console, &role.wanted(node, entry), &access)
        }
        Command::DelNode { words, discarding, .. } => match &words[..] {
            [entry @ .., node] => {
                operate::del_node(console, &entry.join(":"), node, &access, &discarding.options())
            }
            [] => Ok(()),
        },
        Command::Reshard { at, how } => {
            let options = how.plan.options(&how.moves);
            match how.named_slots() {
                Some(slots) => operate::move_slots(console, &at.address(), &access, slots, &options),
                None => operate::reshard(console, &at.address(), &access, &how.wanted(), &options),
            }
        }
        Command::Rebalance { at, how: Rebalancing { shares, plan, simulate, moves } } => {
            let wanted = Rebalance { simulate: *simulate, ..shares.wanted() };
            let how = plan.options(moves);
            operate::rebalance(console, &at.address(), &access, &wanted, &how)
        }
        Command::Fix { at, how } => {
            let ((mut options, how), (entry, others)) = (how.options(), first_and_others(at));
            options.other_nodes = others;
            operate::fix(console, &entry, &access, &options, &how)
        }
        Command::Failover { at, how, .. } => {
            operate::failover(console, &at.address(), how.way(), &access, &how.discarding.options())
        }
        Command::Replace(wanted) => wanted.run(console, &access),
        Command::Backup(wanted) => wanted.run(console, &access),
        Command::Restore(wanted) => wanted.run(console, &access),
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
                return Err(Error::Failed("which command?".into()));
            }
            manager::call(console, entry, &words, which, &access)
        }
    }
}
