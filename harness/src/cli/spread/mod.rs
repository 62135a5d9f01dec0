//! `slotproof check --processes N` and `--hosts FILE --process N`: one search in several processes.

mod children;
mod connect;
mod dataflow;

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use clap::Args;
use serde::Serialize;
use slotproof::input::read_text;
use slotproof::report::check::limits::Limits;
use slotproof::report::check::{Method, News, Run};
use slotproof_model::check::explore::{Division, Mesh, Spread, Work};
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::World;

use super::out;
use children::Children;
use connect::{Hosts, MAX_PROCESSES};
use dataflow::Dataflow;

/// The greatest size of a file of hosts.
const MAX_HOSTS_BYTES: usize = 1 << 16;
/// The options of `check` that run several searches.
const SEVERAL_SEARCHES: [&str; 4] = ["all", "list", "compare", "sweep"];

/// The options that divide a search.
#[derive(Args, Debug)]
pub(super) struct Processes {
    /// Divide the search of one scenario among this number of processes on this machine. They talk
    /// only over the loopback address.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=MAX_PROCESSES as i64))]
    #[arg(conflicts_with_all = SEVERAL_SEARCHES, conflicts_with = "hosts")]
    processes: Option<u16>,
    /// Divide the search of one scenario among the processes whose addresses this file lists, one
    /// `host:port` on each line. Start each of them with its own --process. The connections are
    /// neither encrypted nor authenticated, so they belong on a trusted network.
    #[arg(long, value_name = "FILE", requires = "process", conflicts_with_all = SEVERAL_SEARCHES)]
    hosts: Option<PathBuf>,
    /// The number of this process: it listens at this address of --hosts, counted from 0.
    #[arg(long, value_name = "N", requires = "hosts")]
    process: Option<usize>,
}

/// How a search was divided, and what each process has needed.
#[derive(Serialize)]
pub(super) struct Divided {
    #[serde(flatten)]
    division: Division,
    /// The greatest resident memory of each process.
    rss_bytes: Vec<u64>,
}

/// The line of JSON for a scenario.
#[derive(Serialize)]
pub(super) struct Json<'a> {
    #[serde(flatten)]
    pub(super) run: &'a Run,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) division: Option<&'a Divided>,
}

impl Processes {
    pub(super) fn is_wanted(&self) -> bool {
        self.processes.is_some() || self.hosts.is_some()
    }

    /// Explores a scenario together with the other processes. A process that `--processes` has
    /// started prints nothing, and ends here: its parent reports for it.
    pub(super) fn check(
        &self,
        scenario: &Scenario,
        without: &[String],
        settings: &Spread,
        limits: &Limits,
        tell: &mut dyn FnMut(News<'_>),
    ) -> Result<(Run, Divided), ScenarioError> {
        // A mistake in the world is reported before any process waits for this one.
        World::new(scenario.clone())?;
        let search = Search { scenario, without, settings, limits };
        let result = match (&self.hosts, self.processes) {
            (Some(file), _) => {
                let hosts = read_text(file, MAX_HOSTS_BYTES).map_err(|e| e.to_string());
                let hosts = hosts.and_then(|text| Hosts::parse(&text, self.process.unwrap_or(0)));
                let hosts = hosts.map_err(|e| ScenarioError(format!("{}: {e}", file.display())))?;
                out::passing(format_args!("{} waits for the others", hosts.name(hosts.process)));
                hosts.listen().and_then(|listener| search.run(&hosts, listener, &mut || Ok(()), tell))
            }
            (None, processes) => children::inherited().and_then(|inherited| {
                if let Some((hosts, listener)) = inherited {
                    let result = search.run(&hosts, listener, &mut || Ok(()), &mut |_| ());
                    std::process::exit(if result.is_ok() { 0 } else { 2 });
                }
                let (mut children, hosts, listener) = Children::start(processes.unwrap_or(1).into())?;
                let result = search.run(&hosts, listener, &mut || children.all_run(), tell)?;
                children.wait();
                Ok(result)
            }),
        };
        result.map_err(|e| ScenarioError(format!("no verdict: {e}")))
    }
}

/// What is explored, and how.
struct Search<'a> {
    scenario: &'a Scenario,
    without: &'a [String],
    settings: &'a Spread,
    limits: &'a Limits,
}

impl Search<'_> {
    fn run(
        &self,
        hosts: &Hosts,
        listener: std::net::TcpListener,
        give_up: connect::GiveUp<'_>,
        tell: &mut dyn FnMut(News<'_>),
    ) -> io::Result<(Run, Divided)> {
        let is_interrupted = || self.limits.interrupted.as_ref().is_some_and(|it| it.load(Ordering::Relaxed));
        let give_up = &mut || if is_interrupted() { Err(io::Error::other("interrupted")) } else { give_up() };
        let sockets = hosts.connect(&listener, Spread::build()?, give_up)?;
        drop(listener);
        let names: Vec<String> = (0..sockets.len()).map(|process| hosts.name(process)).collect();
        let mut mesh = Dataflow::new(sockets, &names, hosts.process)?;
        let result = Run::new(
            self.scenario,
            self.without,
            Method::Together(&mut mesh, self.settings),
            self.limits,
            tell,
        );
        let result = result.map_err(io::Error::other).and_then(|mut run| {
            let division = run.division.take().expect("a search that has ended well was divided");
            let all = mesh.exchange(vec![run.checked.rss_bytes.to_le_bytes().into(); names.len()])?;
            let rss_bytes = all.into_iter().map(|it| it.try_into().map_or(0, u64::from_le_bytes)).collect();
            Ok((run, Divided { division, rss_bytes }))
        });
        mesh.close();
        result
    }
}

impl Divided {
    /// Prints how the states were divided, and what that has cost.
    pub(super) fn tell(&self) {
        let Division { processes, resumed_at, stopped_by, .. } = &self.division;
        let shares = || processes.iter().map(Work::states);
        let states = shares().sum::<usize>().max(1) as f64;
        out::line(format_args!(
            "  {} processes: {} to {} states and at most {} MB each, {:.1} bytes sent for each state",
            processes.len(),
            shares().min().unwrap_or(0),
            shares().max().unwrap_or(0),
            self.rss_bytes.iter().max().unwrap_or(&0) >> 20,
            processes.iter().map(|work| work.bytes_sent).sum::<u64>() as f64 / states,
        ));
        if let Some(level) = resumed_at {
            out::line(format_args!("  resumed at depth {level}"));
        }
        if let Some(process) = stopped_by {
            out::line(format_args!("  process {process} has ended the search"));
        }
    }
}
