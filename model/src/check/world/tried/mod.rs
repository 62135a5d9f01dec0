//! Records what has happened in a run. A world in which nothing happens satisfies every property,
//! so a verdict must say what never happened.

mod notes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};

use super::ballots::Ballot;
use crate::check::scenario::{MAX_BUDGETS, MAX_CLIENTS, MAX_NODES, MAX_OPERATORS};
use crate::check::world::World;
use crate::protocol::manual_failover::ManualFailover;

/// Properties that hold for no good reason if an event never happens, each with a sentence that
/// says so.
pub(super) const PREMISES: [(&str, &str); 15] = [
    ("L4", "no master with a replica fails permanently in any run while a majority of the masters runs"),
    ("L5", "no slot with one owner is open in any run"),
    ("L8", "no replica is behind its master or without a connection in any run"),
    ("L9", "no master with slots loses its majority in any run by a permanent failure or partition"),
    ("L10", "no node fails permanently or is cut off permanently in any run"),
    ("L11", "no run has a moment at which all owners run and a write is not served"),
    ("L13", "each shard is ready in each state"),
    ("S21", "no reply leaves in any run"),
    ("S44", "no write is answered in any run"),
    ("S17", "no replica connects or gets an entry of a stream in any run"),
    ("S18", "no write is confirmed in any run"),
    ("S19", "no write is confirmed in any run"),
    ("S2", "no master votes in any run"),
    ("S3", "no replica wins an election in any run"),
    ("S5", "no node suspects another in any run"),
];

/// The notes of a run. They are only set and never cleared, so that threads can share them.
#[derive(Default)]
pub(crate) struct Tried {
    /// Operators that have come to the end of a script.
    pub(super) finished: [AtomicBool; MAX_OPERATORS],
    /// Clients that have changed a key.
    pub(super) acted: [AtomicBool; MAX_CLIENTS],
    /// Fault budgets that have paid for a fault.
    pub(super) spent: [AtomicBool; MAX_BUDGETS],
    /// Whether an acknowledged write was lost that S6m excuses.
    excused: AtomicBool,
    /// Whether the target of an atomic migration has taken slots.
    pub(super) handed_over: AtomicBool,
    /// Whether a replica has asked for votes.
    asked: AtomicBool,
    /// Whether a replica has won an election.
    elected: AtomicBool,
    /// Replicas that have begun an election after one that they have lost.
    retried: [AtomicBool; MAX_NODES],
    /// Masters that have become replicas.
    demoted: [AtomicBool; MAX_NODES],
    /// Replicas that have won an election without a manual failover.
    elected_alone: [AtomicBool; MAX_NODES],
    /// For each of [`PREMISES`], whether the property was put to the test, or is not asked for.
    pub(super) tested: [AtomicBool; PREMISES.len()],
    /// Steps of scripts that have moved a key, or waited until their condition was true. They are
    /// numbered like commands.
    pub(super) moved: Vec<AtomicBool>,
    /// For each step of a script that moves keys: the first error with which a node has refused one.
    pub(super) refused: Vec<OnceLock<String>>,
    /// Steps of scripts at which an operator has waited. They are numbered in the same way.
    pub(super) waited: Vec<AtomicBool>,
    /// How nodes have answered commands in other processes.
    answers: Mutex<notes::OwnedAnswers>,
}

impl Tried {
    /// Makes room for this number of script steps. `is_asked` says whether the scenario asks for a
    /// property.
    pub(crate) fn new(steps: usize, is_asked: impl Fn(&str) -> bool) -> Self {
        let flags = || (0..steps).map(|_| AtomicBool::new(false)).collect();
        let tested = PREMISES.map(|(property, _)| AtomicBool::new(!is_asked(property)));
        let refused = (0..steps).map(|_| OnceLock::new()).collect();
        Self { moved: flags(), refused, waited: flags(), tested, ..Self::default() }
    }

    pub(crate) fn operator_finished(&self, operator: usize) {
        set(&self.finished[operator]);
    }

    pub(crate) fn client_acted(&self, client: usize) {
        set(&self.acted[client]);
    }

    pub(crate) fn budget_spent(&self, budget: usize) {
        set(&self.spent[budget]);
    }

    pub(crate) fn slots_handed_over(&self) {
        set(&self.handed_over);
    }

    pub(crate) fn write_excused(&self) {
        set(&self.excused);
    }

    /// Notes what a node did in an election. `manual` was its part in a manual failover.
    pub(crate) fn ballot(&self, node: usize, ballot: Ballot, manual: ManualFailover) {
        match ballot {
            Ballot::Asked => set(&self.asked),
            Ballot::Voted(..) => {}
            Ballot::Won(_) => {
                set(&self.elected);
                if manual != ManualFailover::Ready {
                    set(&self.elected_alone[node]);
                }
            }
        }
    }

    pub(crate) fn retries(&self, node: usize) {
        set(&self.retried[node]);
    }

    pub(crate) fn demoted(&self, node: usize) {
        set(&self.demoted[node]);
    }

    /// Returns the replicas that have begun an election after one that they have lost, as bits.
    pub(crate) fn retried(&self) -> u8 {
        bits(&self.retried)
    }

    /// Returns the nodes that have become replicas, and have been elected without an operator, as bits.
    pub(crate) fn former_masters_elected(&self) -> u8 {
        bits(&self.demoted) & bits(&self.elected_alone)
    }

    /// Notes that a property was put to the test.
    pub(crate) fn property_tested(&self, property: &str) {
        let all = PREMISES.iter().zip(&self.tested);
        all.filter(|((name, _), _)| *name == property).for_each(|(_, tested)| set(tested));
    }

    pub(crate) fn step_waits(&self, step: usize) {
        set(&self.waited[step]);
    }

    pub(crate) fn step_done(&self, step: usize) {
        set(&self.moved[step]);
    }

    /// Notes the error with which a node refuses to move a key.
    pub(crate) fn move_refused(&self, step: usize, error: impl FnOnce() -> Option<String>) {
        self.refused[step].get_or_init(|| error().unwrap_or_default());
    }
}

/// Sets a flag. It reads the flag first, so that threads do not write again to memory that others
/// read.
pub(super) fn set(flag: &AtomicBool) {
    if !flag.load(Ordering::Relaxed) {
        flag.store(true, Ordering::Relaxed);
    }
}

pub(super) fn is(flag: &AtomicBool) -> bool {
    flag.load(Ordering::Relaxed)
}

fn bits(flags: &[AtomicBool; MAX_NODES]) -> u8 {
    (0..).zip(flags).fold(0, |bits, (n, flag)| bits | u8::from(is(flag)) << n)
}

impl World {
    /// Returns whether an acknowledged write was lost in some run, because the replica that
    /// replaced its master did not have it yet. S6m excuses that.
    pub fn excused_writes(&self) -> bool {
        is(&self.tried.excused)
    }

    /// Returns whether a replica has won an election in some run.
    pub(crate) fn has_winner(&self) -> bool {
        is(&self.tried.elected)
    }

    /// Returns whether replicas have asked for votes, and none has won an election in any run.
    pub fn elections_fail(&self) -> bool {
        is(&self.tried.asked) && !is(&self.tried.elected)
    }
}

/// For each command that was given, by its number: whether a node has ever accepted it, and all
/// refusals.
pub(crate) type Answers<'a> = BTreeMap<u16, (bool, BTreeSet<&'a str>)>;
