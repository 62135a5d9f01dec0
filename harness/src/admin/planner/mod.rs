//! Plans a change of a live cluster before anything is sent.
//!
//! The views of the nodes become the start of small worlds (`cast`), in which an operator sends the
//! commands of the change. The checker explores the orders of events in them, without faults and
//! with them. `preflight` checks the real keys. The answer says that nothing is lost, or what is lost, with the shortest way to the
//! loss and a way to avoid it. **Every proposal was explored like the change itself.**

mod answer;
mod cast;
mod crashes;
mod delays;
mod doubts;
mod draft;
mod failover;
mod faults;
mod guard;
mod members;
mod preflight;
mod remedy;
mod repair;
mod report;
mod server;
mod slots;
mod snapshot;
mod study;
#[cfg(test)]
mod tests;
mod trial;
mod words;

use std::io;
use std::time::Duration;

use crate::admin::manager::{self, Add, Health, Rebalance, Reshard, Survey};
use crate::admin::reshard::{Access, Checked, Move};

pub use answer::{Answer, Remedy};
pub use faults::Faults;
pub(crate) use guard::guard;
pub(crate) use repair::{CheckedRepair, Checker};
pub use repair::{Repair, Treatment, carry_out, plan_repair};
pub use report::Report;
pub use server::{RulesUsed, Server};
pub use snapshot::{Node, Snapshot};
use study::answer;
use trial::Trial;
pub use trial::{Cause, Finding, Harm, Tried};

/// A change that is planned.
#[derive(Clone, Debug)]
pub enum Change {
    /// Slots move to one master.
    Reshard(Reshard),
    /// Slots are distributed by weight.
    Rebalance(Rebalance),
    /// A node joins.
    AddNode(Add),
    /// The node with this name leaves.
    DelNode(String),
    /// The replica at the entry replaces its master.
    Failover(manager::Way),
}

/// The tool that sends the commands. The order of the commands depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum By {
    /// `slotproof cluster`
    #[default]
    Slotproof,
    /// `redis-cli --cluster`
    RedisCli,
}

/// What is explored, and for how long.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How often each kind of fault may happen in one run.
    pub faults: Faults,
    /// The tool that sends the commands.
    pub by: By,
    /// The time limit for all searches together.
    pub time: Duration,
}

/// How a change is made.
#[derive(Clone, Debug, Default)]
struct Way {
    by: By,
    /// The target of the slots takes a new epoch first.
    bump_first: bool,
    /// No replica may replace its master meanwhile.
    no_failover: bool,
    /// The master stops all writes before a replica replaces it.
    agreed: bool,
    /// The rules for all nodes. `None` leaves each node its own rules.
    rules: Option<&'static str>,
}

/// One part of a change, for which worlds are explored.
trait Part {
    /// Describes the part as a sentence.
    fn sentence(&self, snapshot: &Snapshot) -> String;

    /// Returns its worlds. Their number, order and faults must not depend on `way`.
    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial>;

    /// Returns other ways to do it, each with a sentence that tells an operator what to do.
    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)>;

    /// Returns what its worlds leave out of late heartbeats and slow replicas.
    fn delays_left_out(&self, _: &Snapshot) -> Vec<&'static str> {
        vec!["a slow replica"]
    }

    /// Returns what its worlds leave out, if this number of crashes may happen.
    fn left_out(&self, snapshot: &Snapshot, crashes: u8) -> Vec<&'static str>;
}

/// Like [`report`], but returns only what the worlds have shown. Checks without a result are listed in
/// [`Answer::not_tried`].
///
/// # Errors
/// As [`report`].
pub fn plan(entry: &str, access: &Access, change: &Change, limits: &Limits) -> io::Result<Answer> {
    let Report { mut answer, unchecked, .. } = report(entry, access, change, limits)?;
    answer.not_tried.extend(unchecked);
    Ok(answer)
}

/// Plans a change of the cluster that the node at `entry` (`host:port`) belongs to.
///
/// # Errors
/// When the cluster is not in order, the change is not possible, or a node does not answer.
pub fn report(entry: &str, access: &Access, change: &Change, limits: &Limits) -> io::Result<Report> {
    let (mut survey, health) = manager::wait_for_agreement(entry, access)?;
    let part: Box<dyn Part> = match change {
        Change::Reshard(wanted) => {
            in_order(&survey, &health)?;
            survey.uses_one_database()?;
            let moves = wanted.moves(&survey)?;
            return Ok(plan_moves(&mut survey, &moves, limits)?.0);
        }
        Change::Rebalance(wanted) => {
            in_order(&survey, &health)?;
            survey.uses_one_database()?;
            let moves = wanted.moves(&survey)?;
            return Ok(plan_moves(&mut survey, &moves, limits)?.0);
        }
        Change::AddNode(wanted) => {
            in_order(&survey, &health)?;
            return members::add(&mut survey, wanted, limits);
        }
        Change::DelNode(name) => Box::new(members::Leaver::find(&mut survey, name)?),
        Change::Failover(way) => Box::new(failover::Successor::find(&mut survey, *way)?),
    };
    let (snapshot, facts) = Snapshot::read_with_facts(&mut survey)?;
    answer(&snapshot, entry, &[part], limits, doubts::notes(&snapshot, &facts))
}

/// Checks and explores moves, for `slotproof plan` and `slotproof cluster` alike.
fn plan_moves(survey: &mut Survey, moves: &[Move], limits: &Limits) -> io::Result<(Report, Checked)> {
    let (mut snapshot, facts) = Snapshot::read_with_facts(survey)?;
    let mut notes = doubts::notes(&snapshot, &facts);
    doubts::assume_silent_replicas_run(&mut snapshot, &mut notes);
    notes.obstacles.extend(preflight::keys_at_targets(survey, moves)?);
    let checked = preflight::check(survey, &snapshot, &facts, moves, &mut notes)?;
    preflight::refuse(&notes.obstacles)?;
    notes.not_tried.extend(slots::not_in_worlds(&snapshot, moves, limits.by));
    let parts: Vec<_> = slots::pairs(moves).into_iter().map(|pair| Box::new(pair) as Box<dyn Part>).collect();
    Ok((answer(&snapshot, &survey.entry, &parts, limits, notes)?, checked))
}

/// Returns an error if slots cannot be moved in this cluster.
fn in_order(survey: &Survey, health: &Health) -> io::Result<()> {
    let entry = &survey.entry;
    if let Some(absent) = survey.absent.iter().find(|a| a.is_master) {
        return Err(io::Error::other(format!("a master does not answer: {}", absent.why)));
    }
    if health.is_good() {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the cluster is not in order, so this change would be refused. First: slotproof plan {entry} fix"
    )))
}
