//! Measures many shapes of data or many commands, to find those in which a server is weak.

mod commands;
mod growth;
mod replica;
mod resident;
mod shapes;

use std::io;

use super::{Contestant, Plan, Report, in_rounds};
use crate::admin::resp::Connection;
use crate::lab::cluster::{Cluster, Program};

/// What a sweep measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sweep {
    /// The memory of a key in each shape with at most [`Plan::keys`] elements.
    Memory,
    /// The processor time of common commands. Each gets a tenth of [`Plan::requests`].
    Commands,
    /// The processor time of SET at a master and at its replica, for values of 1 KiB to 1 MiB.
    Replica,
    /// The resident memory after most data has gone, and with idle connections. The data has about 50 bytes
    /// for each of [`Plan::keys`].
    Resident,
    /// The time of requests that may grow with the data, at a node with [`Plan::keys`] mixed keys and at one
    /// with a hundredth of them.
    Growth,
}

/// Like [`super::compare`], for a sweep. The rows with the greatest [`super::Row::share`] come first.
/// Only shapes and commands whose names contain `only` are measured.
///
/// # Errors
/// When a server does not start or refuses a command, or when no name contains `only`.
pub fn sweep(
    contestants: Vec<Contestant>,
    plan: &Plan,
    what: Sweep,
    only: &str,
    told: impl FnMut(&str),
) -> io::Result<Report> {
    let mut report = in_rounds(contestants, plan, told, |program, plan| match what {
        Sweep::Memory => shapes::measure(&alone(program, shapes::OPTIONS)?.nodes[0], plan, only),
        Sweep::Commands => commands::measure(&alone(program, &[])?.nodes[0], plan, only),
        Sweep::Growth => growth::measure(program, plan, only),
        Sweep::Replica => replica::measure(program, plan, only),
        Sweep::Resident => resident::measure(program, plan, only),
    })?;
    if report.rows.is_empty() {
        return Err(io::Error::other(format!("no name of a shape or command contains {only:?}")));
    }
    report.rows.sort_by(|a, b| b.share().total_cmp(&a.share()));
    Ok(report)
}

/// Starts a cluster of one node.
fn alone(program: &Program, options: &[&str]) -> io::Result<Cluster> {
    let cluster = Cluster::start(1, program, options, false)?;
    cluster.form(1)?;
    Ok(cluster)
}

/// Sends `count` requests in pipelines. An error reply ends it.
fn send(to: &mut Connection, count: u64, mut push: impl FnMut(&mut Connection, u64)) -> io::Result<()> {
    const PIPELINE: u64 = 64;
    for first in (0..count).step_by(PIPELINE as usize) {
        let mut batch = first..count.min(first + PIPELINE);
        batch.clone().for_each(|n| push(to, n));
        to.flush()?;
        batch.try_for_each(|_| to.read()?.ok().map(drop))?;
    }
    Ok(())
}

/// Returns the numbers below `count` in a mixed order. The factor is a prime.
fn mixed(n: u64, count: u64) -> u64 {
    (u128::from(n) * 2_654_435_761 % u128::from(count)) as u64
}
