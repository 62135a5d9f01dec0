//! Plans a change of a live cluster before anything is sent.
//!
//! The views of the nodes become the start of small worlds (`cast`), in which an operator sends the
//! commands of the change. The checker explores every order of events in them, without faults and
//! with them. The answer says that nothing is lost, or what is lost, with the shortest way to the
//! loss and a way to avoid it. **Every proposal was explored like the change itself.**

mod answer;
mod cast;
mod crashes;
mod draft;
mod failover;
mod faults;
mod guard;
mod members;
mod remedy;
mod repair;
mod server;
mod slots;
mod snapshot;
mod study;
#[cfg(test)]
mod tests;
mod trial;
mod words;

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use slotproof_model::NodeId;

use crate::manager::{self, Add, Health, Rebalance, Reshard, Survey};
use crate::reshard::{Access, Move};

pub use answer::{Answer, Remedy};
pub use faults::Faults;
pub(crate) use guard::guard;
pub use repair::{Repair, Treatment, carry_out, plan_repair};
pub use server::Server;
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

    /// Returns what its worlds leave out, if this number of crashes may happen.
    fn left_out(&self, snapshot: &Snapshot, crashes: u8) -> Vec<&'static str>;
}

/// Plans a change of the cluster that the node at `entry` (`host:port`) belongs to.
///
/// # Errors
/// When the cluster is not in order, the change is not possible, or a node does not answer.
pub fn plan(entry: &str, access: &Access, change: &Change, limits: &Limits) -> io::Result<Answer> {
    let (mut survey, health) = manager::wait_for_agreement(entry, access)?;
    let parts: Vec<Box<dyn Part>> = match change {
        Change::Reshard(wanted) => {
            in_order(&survey, &health)?;
            survey.uses_one_database()?;
            let wanted = wanted.moves(&survey)?;
            targets_hold_no_keys(&mut survey, &wanted)?;
            moves(&wanted)
        }
        Change::Rebalance(wanted) => {
            in_order(&survey, &health)?;
            survey.uses_one_database()?;
            let wanted = wanted.moves(&survey)?;
            targets_hold_no_keys(&mut survey, &wanted)?;
            moves(&wanted)
        }
        Change::AddNode(wanted) => {
            in_order(&survey, &health)?;
            return members::add(&mut survey, wanted, limits);
        }
        Change::DelNode(name) => vec![Box::new(members::Leaver::find(&mut survey, name)?)],
        Change::Failover(way) => vec![Box::new(failover::Successor::find(&mut survey, *way)?)],
    };
    answer(&Snapshot::read(&mut survey)?, entry, &parts, limits)
}

fn moves(moves: &[Move]) -> Vec<Box<dyn Part>> {
    slots::pairs(moves).into_iter().map(|pair| Box::new(pair) as Box<dyn Part>).collect()
}

/// Returns an error if a target has keys of a slot before the slot moves there. The worlds of a move
/// begin without such keys.
fn targets_hold_no_keys(survey: &mut Survey, moves: &[Move]) -> io::Result<()> {
    let mut slots: BTreeMap<NodeId, Vec<u16>> = BTreeMap::new();
    moves.iter().for_each(|it| slots.entry(it.to).or_default().push(it.slot));
    for (target, slots) in slots {
        let held = survey.peer(&target)?.keys_in_slots(&slots)?;
        if !held.is_empty() {
            return Err(io::Error::other(format!(
                "{} holds {} of slots that it is to get: {}. After the move clients would find these old keys, also \
                 those that they have deleted. First: slotproof plan {} fix",
                survey.called(&target),
                manager::counted(held.values().sum(), "key"),
                cast::shown(&manager::set_of(held.into_keys())),
                survey.entry
            )));
        }
    }
    Ok(())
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
