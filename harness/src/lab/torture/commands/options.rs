//! The command line of a sweep, and the programs that it names.

use std::io;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, value_parser};

use super::addresses::{Addresses, has_many_hosts};
use super::faults::Fault;
use super::points::Point;
use super::starts::Start;
use super::subjects::Subject;
use crate::lab::cluster::{Cluster, Program};
use crate::lab::ports::BUS_OFFSET;
use crate::lab::tools::cli_name;

pub(super) const NODE_TIMEOUT_MS: u64 = 2000;
pub(super) const TIME_LIMIT_S: u64 = 120;

/// The runs of a sweep, as the command line gives them.
#[derive(Args, Debug)]
pub struct Options {
    /// The server: valkey-server or redis-server, or the path of one. By default the nodes are
    /// Slotproof's.
    #[arg(long)]
    pub(super) server: Option<PathBuf>,
    /// Run only these commands, with commas between them. For a program of your own, this chooses
    /// the nodes and the change that is expected. The default is then `other`.
    #[arg(long, value_delimiter = ',')]
    pub(super) commands: Vec<Subject>,
    /// Begin only in these states, and try each fault at each request from all of them.
    #[arg(long, value_delimiter = ',')]
    pub(super) starts: Vec<Start>,
    /// Inject only these faults: NODE-dies, NODE-restarts, NODE-stalls, NODE-full, reply-lost,
    /// killed or second. NODE is source, target, third, source-replica, target-replica,
    /// third-replica, new or new-replica.
    #[arg(long, value_delimiter = ',')]
    pub(super) faults: Vec<Fault>,
    /// Make only the runs without a fault.
    #[arg(long, conflicts_with_all = ["faults", "at"])]
    pub(super) no_faults: bool,
    /// Strike only at this point, as a report names it: source:migrate:2, read:3:1 or end.
    #[arg(long, value_name = "POINT")]
    pub(super) at: Option<Point>,
    /// Number of requests that change nothing at which each fault strikes too, for each command.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(super) reads: u16,
    /// Number of sampled runs with a fault from other starts than `healthy`, for each command.
    #[arg(long, value_name = "N", default_value_t = 6)]
    pub(super) pairs: u16,
    /// Seed of both samples.
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Divide the runs into N shares, and run share K, from 1.
    #[arg(long, value_name = "K/N", default_value = "1/1", value_parser = parse_share)]
    pub(super) share: (u64, u64),
    /// Greatest number of runs at the same time. Fewer begin while the machine is busy.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = value_parser!(u8).range(1..))]
    pub(super) jobs: u8,
    /// The node timeout of the clusters, in milliseconds.
    #[arg(long, value_name = "MS", default_value_t = NODE_TIMEOUT_MS, value_parser = value_parser!(u64).range(500..=60_000))]
    pub(super) node_timeout: u64,
    /// Give the nodes of Slotproof their default, `cluster-linearizable auto`. Otherwise they replicate as those of
    /// the other servers do.
    #[arg(long, conflicts_with = "server")]
    pub(super) linearizable: bool,
    /// Give each node a loopback address of its own, and all nodes the same port, as in Kubernetes.
    #[arg(long)]
    pub(super) own_addresses: bool,
    /// With --own-addresses: that port, such as 6379. By default the system chooses one.
    #[arg(long, requires = "own_addresses", value_parser = value_parser!(u16).range(1..=i64::from(u16::MAX - BUS_OFFSET)))]
    pub(super) port: Option<u16>,
    /// A run fails if the program has not ended this long after a fault, or after four times as
    /// long in all.
    #[arg(long, value_name = "SECONDS", default_value_t = TIME_LIMIT_S, value_parser = value_parser!(u64).range(1..=86_400))]
    pub(super) time_limit: u64,
    /// Keep the output, the requests and the logs in this directory, for each run that is not
    /// clean. With --at, keep those of each run.
    #[arg(long, value_name = "DIR")]
    pub(super) keep: Option<PathBuf>,
    /// Print a line for each run, and list all failed runs in the report.
    #[arg(long)]
    pub(super) verbose: bool,
    /// Test this build of slotproof, in place of the one that runs the sweep.
    #[arg(long, value_name = "PATH", conflicts_with_all = ["cli", "program"])]
    pub(super) tool: Option<PathBuf>,
    /// Test `--cluster` of the valkey-cli or redis-cli beside the server.
    #[arg(long, conflicts_with = "program")]
    pub(super) cli: bool,
    /// A program of your own, with its arguments. In these, {source} stands for the address of that
    /// node, and {source-host}, {source-port} and {source-id} for its parts and its id; likewise for
    /// each other NODE.
    /// There are also {slot}, {cli}, {dir}, {user} and {password}. The environment has them all, as
    /// SWEEP_SOURCE_ID and so on.
    #[arg(last = true)]
    pub(super) program: Vec<String>,
}

impl Options {
    fn check_addresses(&self) -> io::Result<()> {
        if self.own_addresses && !has_many_hosts() {
            return Err(io::Error::other(
                "--own-addresses needs all of 127.0.0.0/8 as loopback, as on Linux",
            ));
        }
        let addresses = Addresses::new()?;
        for port in self.port.into_iter().flat_map(|port| [port, port + BUS_OFFSET]) {
            TcpListener::bind((addresses.host(1), port))
                .map_err(|e| io::Error::other(format!("the nodes cannot listen on port {port}: {e}")))?;
        }
        Ok(())
    }
}

fn parse_share(text: &str) -> Result<(u64, u64), &'static str> {
    let numbers = text.split_once('/').and_then(|(k, n)| k.parse().ok().zip(n.parse().ok()));
    numbers.filter(|(k, n)| (1..=*n).contains(k)).ok_or("use K/N, with K from 1 to N")
}

/// The command with which a server starts an atomic migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Jobs {
    MigrateSlots,
    MigrationImport,
}

/// What all runs of a sweep have in common.
pub(super) struct Setting<'a> {
    pub(super) options: &'a Options,
    pub(super) server: Program,
    pub(super) jobs: Option<Jobs>,
    pub(super) tool: PathBuf,
    pub(super) cli: PathBuf,
}

impl<'a> Setting<'a> {
    /// Starts one node to learn what the server can do.
    pub(super) fn find(own: &Path, options: &'a Options) -> io::Result<Self> {
        options.check_addresses()?;
        let named = |path: &Path, e| io::Error::other(format!("{}: {e}", path.display()));
        let path = options.server.as_deref().unwrap_or(own);
        let (server, cli) = match options.server {
            Some(_) => (Program::Compatible(path.into()), path.with_file_name(cli_name(path))),
            None => (Program::Slotproof(own.into(), vec!["node".into()]), "redis-cli".into()),
        };
        let cluster = Cluster::start(1, &server, &[], false).map_err(|e| named(path, e))?;
        let probes = [
            ("CLUSTER GETSLOTMIGRATIONS", Jobs::MigrateSlots),
            ("CLUSTER MIGRATION STATUS ALL", Jobs::MigrationImport),
        ];
        let jobs =
            probes.into_iter().find_map(|(probe, jobs)| cluster.nodes[0].ask(probe).ok().map(|_| jobs));
        if let Some(kept) = &options.keep {
            std::fs::create_dir_all(kept).map_err(|e| named(kept, e))?;
        }
        // The proxies of many runs need more than the usual 1024 descriptors. If the limit stays,
        // runs end without result.
        let files = rustix::process::Resource::Nofile;
        let mut limit = rustix::process::getrlimit(files);
        limit.current = limit.maximum;
        let _ = rustix::process::setrlimit(files, limit);
        Ok(Self { options, server, jobs, tool: options.tool.as_deref().unwrap_or(own).into(), cli })
    }

    pub(super) fn tests_tool(&self) -> bool {
        !self.options.cli && self.options.program.is_empty()
    }

    pub(super) fn node_timeout(&self) -> Duration {
        Duration::from_millis(self.options.node_timeout)
    }

    /// Returns the program and its arguments, with placeholders, if it has this command.
    pub(super) fn words(&self, subject: Subject, start: Start) -> Option<Vec<String>> {
        let line = match self.options.cli {
            _ if !self.options.program.is_empty() => return Some(self.options.program.clone()),
            true => format!("{{cli}} --cluster {} --cluster-yes", subject.line_of_cli()?),
            false if subject == Subject::PlanFix => format!("{{tool}} plan {}", subject.line_of_tool()?),
            false => format!("{{tool}} cluster {}", subject.line_of_tool()?),
        };
        Some(start.with_login(&line))
    }
}
