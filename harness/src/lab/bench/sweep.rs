//! Measures many shapes of data or many commands, to find those in which a server is weak.

mod commands;
mod shapes;

use std::io;

use super::{Contestant, Plan, Report, in_rounds};
use crate::admin::resp::Connection;
use crate::lab::cluster::Cluster;

/// What a sweep measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sweep {
    /// The memory of a key in each shape with at most [`Plan::keys`] elements.
    Memory,
    /// The processor time of common commands. Each gets a tenth of [`Plan::requests`].
    Commands,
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
    let mut report = in_rounds(contestants, plan, told, |program, plan| {
        let options: &[&str] = if what == Sweep::Memory { shapes::OPTIONS } else { &[] };
        let alone = Cluster::start(1, program, options, false)?;
        alone.form(1)?;
        match what {
            Sweep::Memory => shapes::measure(&alone.nodes[0], plan, only),
            Sweep::Commands => commands::measure(&alone.nodes[0], plan, only),
        }
    })?;
    if report.rows.is_empty() {
        return Err(io::Error::other(format!("no name of a shape or command contains {only:?}")));
    }
    report.rows.sort_by(|a, b| b.share().total_cmp(&a.share()));
    Ok(report)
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
