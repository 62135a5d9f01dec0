//! `slotproof check --processes N` and `--hosts FILE --process N`: searches in several processes.

mod children;
mod connect;
mod dataflow;

use std::cell::{Cell, RefCell};
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use clap::Args;
use serde::Serialize;
use slotproof::input::read_text;
use slotproof::report::check::Run;
use slotproof::report::check::limits::Limits;
use slotproof_model::check::explore::{Division, Mesh, Work, build_digest};
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::World;

use super::out;
use children::Children;
pub(super) use children::is_child;
use connect::{Hosts, MAX_PROCESSES};
use dataflow::Dataflow;

/// The greatest size of a file of hosts.
const MAX_HOSTS_BYTES: usize = 1 << 16;
/// What each process sends ahead of a search.
const GOES_ON: u64 = 1;

/// The options that divide a search.
#[derive(Args, Debug)]
pub(super) struct Processes {
    /// Divide each search among this number of processes on this machine. They talk
    /// only over the loopback address.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=MAX_PROCESSES as i64))]
    #[arg(conflicts_with_all = ["list", "hosts"])]
    processes: Option<u16>,
    /// Divide each search among the processes whose addresses this file lists, one
    /// `host:port` on each line. Start each of them with its own --process. The connections are
    /// neither encrypted nor authenticated, so they belong on a trusted network.
    #[arg(long, value_name = "FILE", requires = "process", conflicts_with = "list")]
    hosts: Option<PathBuf>,
    /// The number of this process: it listens at this address of --hosts, counted from 0.
    #[arg(long, value_name = "N", requires = "hosts")]
    process: Option<usize>,
    /// The connections, from the first search on.
    #[arg(skip)]
    team: RefCell<Option<Box<Team>>>,
    /// Whether the processes can run no further search together.
    #[arg(skip)]
    have_parted: Cell<bool>,
}

/// The processes, which all run the same searches in the same order.
struct Team {
    mesh: Dataflow,
    children: Children,
}

impl fmt::Debug for Team {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} of {}", self.mesh.process(), self.mesh.processes())
    }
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
    /// Runs the search of a scenario. It gets the connections to the other processes, if there are any.
    pub(super) fn check(
        &self,
        scenario: &Scenario,
        limits: &Limits,
        search: impl FnOnce(Option<&mut dyn Mesh>) -> Result<Run, ScenarioError>,
    ) -> Result<(Run, Option<Divided>), ScenarioError> {
        if self.processes.is_none() && self.hosts.is_none() {
            return Ok((search(None)?, None));
        }
        // A mistake in the world is reported before any process waits for this one.
        World::new(scenario.clone())?;
        let together = || -> io::Result<_> {
            self.have_parted.set(true);
            let mut team = self.team.take().map_or_else(|| self.connect(limits), Ok)?;
            if let Some(process) = team.gather(GOES_ON)?.iter().position(|it| *it != GOES_ON) {
                team.close();
                return Err(io::Error::other(format!("process {process} runs no further search")));
            }
            let run = search(Some(&mut team.mesh));
            let rss_bytes = team.gather(run.as_ref().map_or(0, |run| run.checked.rss_bytes));
            self.have_parted.set(rss_bytes.is_err());
            self.team.replace(rss_bytes.is_ok().then_some(team));
            let (mut run, rss_bytes) = (run.map_err(io::Error::other)?, rss_bytes?);
            let divided = run.division.take().map(|division| Divided { division, rss_bytes });
            Ok((run, divided))
        };
        together().map_err(|e| ScenarioError(format!("no verdict: {e}")))
    }

    pub(super) fn have_parted(&self) -> bool {
        self.have_parted.get()
    }

    /// Tells the other processes that this one runs no further search, and closes the connections.
    pub(super) fn close(&self) {
        if let Some(mut team) = self.team.take()
            && team.gather(!GOES_ON).is_ok()
        {
            team.close();
        }
    }

    fn connect(&self, limits: &Limits) -> io::Result<Box<Team>> {
        let (mut children, hosts, listener) = if let Some(file) = &self.hosts {
            let hosts = read_text(file, MAX_HOSTS_BYTES).map_err(|e| e.to_string());
            let hosts = hosts.and_then(|text| Hosts::parse(&text, self.process.unwrap_or(0)));
            let hosts = hosts.map_err(|e| io::Error::other(format!("{}: {e}", file.display())))?;
            out::passing(format_args!("{} waits for the others", hosts.name(hosts.process)));
            let listener = hosts.listen()?;
            (Children::default(), hosts, listener)
        } else if let Some((hosts, listener)) = children::inherited()? {
            (Children::default(), hosts, listener)
        } else {
            Children::start(self.processes.unwrap_or(1).into())?
        };
        let is_interrupted = || limits.interrupted.as_ref().is_some_and(|it| it.load(Ordering::Relaxed));
        let give_up =
            &mut || if is_interrupted() { Err(io::Error::other("interrupted")) } else { children.all_run() };
        let sockets = hosts.connect(&listener, build_digest()?, give_up)?;
        let names: Vec<String> = (0..sockets.len()).map(|process| hosts.name(process)).collect();
        Ok(Box::new(Team { mesh: Dataflow::new(sockets, &names, hosts.process)?, children }))
    }
}

impl Team {
    /// Sends a number to all processes, and returns that of each.
    fn gather(&mut self, own: u64) -> io::Result<Vec<u64>> {
        let all = self.mesh.exchange(vec![own.to_le_bytes().into(); self.mesh.processes()])?;
        Ok(all.into_iter().map(|it| it.try_into().map_or(0, u64::from_le_bytes)).collect())
    }

    fn close(mut self) {
        self.mesh.close();
        self.children.wait();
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
