//! Records what has happened in a run. A world in which nothing happens satisfies every property,
//! so a verdict must say what never happened.

mod notes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};

use super::ballots::Ballot;
use crate::check::meanings::property_as_subject;
use crate::check::scenario::{MAX_BUDGETS, MAX_CLIENTS, MAX_NODES, MAX_OPERATORS, ScriptStep};
use crate::check::world::World;
use crate::check::world::state::Rest;
use crate::protocol::manual_failover::ManualFailover;

/// Properties that hold for no good reason if an event never happens, each with a sentence that
/// says so.
const PREMISES: [(&str, &str); 12] = [
    ("L4", "no master with a replica fails permanently in any run while a majority of the masters runs"),
    ("L5", "no slot with one owner is open in any run"),
    ("L8", "no replica is behind its master or without a connection in any run"),
    ("L9", "no master with slots loses its majority in any run by a permanent failure or partition"),
    ("L10", "no node fails permanently or is cut off permanently in any run"),
    ("L11", "no run has a moment at which all owners run and a write is not served"),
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
    finished: [AtomicBool; MAX_OPERATORS],
    /// Clients that have changed a key.
    acted: [AtomicBool; MAX_CLIENTS],
    /// Fault budgets that have paid for a fault.
    spent: [AtomicBool; MAX_BUDGETS],
    /// Whether an acknowledged write was lost that S6m excuses.
    excused: AtomicBool,
    /// Whether the target of an atomic migration has taken slots.
    handed_over: AtomicBool,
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
    tested: [AtomicBool; PREMISES.len()],
    /// Steps of scripts that have moved a key, or waited until their condition was true. They are
    /// numbered like commands.
    moved: Vec<AtomicBool>,
    /// For each step of a script that moves keys: the first error with which a node has refused one.
    refused: Vec<OnceLock<String>>,
    /// Steps of scripts at which an operator has waited. They are numbered in the same way.
    waited: Vec<AtomicBool>,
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
fn set(flag: &AtomicBool) {
    if !flag.load(Ordering::Relaxed) {
        flag.store(true, Ordering::Relaxed);
    }
}

fn is(flag: &AtomicBool) -> bool {
    flag.load(Ordering::Relaxed)
}

fn bits(flags: &[AtomicBool; MAX_NODES]) -> u8 {
    (0..).zip(flags).fold(0, |bits, (n, flag)| bits | u8::from(is(flag)) << n)
}

impl World {
    /// Notes whether a state puts a property of liveness to the test. It does so if it violates the
    /// property for the moment.
    pub(crate) fn test_liveness(&self, s: &Rest) {
        let open = PREMISES.iter().zip(&self.tried.tested).filter(|(_, tested)| !is(tested));
        for ((property, _), tested) in open {
            let may_test =
                *property != "L4" || s.partitions != 0 || s.nodes.iter().any(|cell| cell.life.stays_down());
            if may_test && self.violates(s, property) {
                set(tested);
            }
        }
    }

    /// Returns what the scenario contains but no run has tried. Each entry has a sentence, and the
    /// name with which the key `untried` allows it. The list is right only if the world was
    /// explored to its end.
    pub fn untried(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        if self.scenario.expect.is_empty() && self.questions.is_empty() {
            let what = "no property is asked for: the table [expect] is empty, and there is no question";
            all.insert("expect".into(), what.into());
        }
        let premises = PREMISES.iter().zip(&self.tried.tested);
        for ((property, why), _) in premises.filter(|(_, tested)| !is(tested)) {
            all.insert(
                (*property).into(),
                format!("{} is never put to the test: {why}", property_as_subject(property)),
            );
        }
        for question in &self.questions {
            if let Some(event) = question.state.impossible_fault(&self.scenario) {
                let name = &question.name;
                let what = format!(
                    "the question `{name}` is about {event}, and [faults] has nothing that causes this"
                );
                all.insert(name.clone(), what);
            }
        }
        if self.shape.jobs && !is(&self.tried.handed_over) {
            all.insert("atomic migration".into(), "no atomic migration moves a slot in any run".into());
        }
        self.untried_steps(&mut all);
        for operator in (0..self.shape.operators).filter(|&n| !is(&self.tried.finished[n])) {
            let name = format!("operator {}", operator + 1);
            let what = format!("{name} comes to the end of a script in no run");
            all.insert(name, what);
        }
        for (n, spec) in self.scenario.operators.iter().enumerate() {
            if !spec.resume.is_empty() && spec.deaths == 0 {
                let (name, operator) = (format!("resume {}", n + 1), n + 1);
                let what = format!(
                    "operator {operator} begins no script of `resume`, because it never crashes (`deaths`)"
                );
                all.insert(name, what);
            }
        }
        self.untried_clients(&mut all);
        let given = self.scenario.accounts().unwrap_or_default();
        let is_given = |n: usize| given.get(n).is_some_and(|(_, times)| *times > 0);
        let unspent = |(n, _): &(usize, _)| is_given(*n) && !is(&self.tried.spent[*n]);
        for (budget, account) in self.accounts.iter().enumerate().filter(unspent) {
            let earlier = self.accounts[..budget].iter().filter(|a| a.kind == account.kind).count();
            let nth = if earlier == 0 { String::new() } else { format!(" {}", earlier + 1) };
            let name = format!("{}{nth}", account.kind.key());
            let what = format!(
                "the fault budget `{name}` is never spent: there is no moment at which it can strike"
            );
            all.insert(name, what);
        }
        all
    }

    /// Returns whether an acknowledged write was lost in some run, because the replica that
    /// replaced its master did not have it yet. S6m excuses that.
    pub fn excused_writes(&self) -> bool {
        is(&self.tried.excused)
    }

    /// Returns whether a replica has won an election in some run.
    pub(super) fn has_winner(&self) -> bool {
        is(&self.tried.elected)
    }

    /// Returns whether replicas have asked for votes, and none has won an election in any run.
    pub fn elections_fail(&self) -> bool {
        is(&self.tried.asked) && !is(&self.tried.elected)
    }

    /// Adds commands that were always refused, moves that never found a key, and conditions that
    /// operators wait for without end.
    fn untried_steps(&self, all: &mut BTreeMap<String, String>) {
        let answers = self.all_answers();
        let drops = self.scripts.iter().flat_map(|it| (0..it.lines.len()).map(|at| it.drops.contains(&at)));
        let drops = Vec::from_iter(drops);
        let mut waits_in_vain = false;
        for (number, step) in self.scripts.iter().flat_map(|it| &it.lines).enumerate() {
            let Some(step) = step else {
                waits_in_vain = false;
                continue;
            };
            match step {
                // No operator comes to the steps behind such a condition.
                _ if waits_in_vain => {}
                ScriptStep::Wait(condition)
                    if is(&self.tried.waited[number]) && !is(&self.tried.moved[number]) =>
                {
                    waits_in_vain = true;
                    let line = format!("wait {}", condition.text);
                    let what = format!("`{line}` lets no operator go on in any run");
                    all.insert(line, what);
                }
                ScriptStep::Command { at, text, .. } => {
                    let Some((false, refusals)) = answers.get(&(number as u16)) else { continue };
                    let line = format!("{}: {text}", self.scenario.nodes[*at].name);
                    let why = refusals.iter().cloned().collect::<Vec<_>>().join("; or ");
                    let what = format!("the command `{line}` is refused in every run: {why}");
                    all.insert(line, what);
                }
                ScriptStep::Move { from, to, slot, .. } if !is(&self.tried.moved[number]) => {
                    let name = |n: &usize| &self.scenario.nodes[*n].name;
                    let (word, does) = if drops[number] { ("DROP", "deletes") } else { ("MOVE", "moves") };
                    let line = format!("{} -> {}: {word} {slot}", name(from), name(to));
                    let error = self.tried.refused[number].get().map(|error| format!(": {error}"));
                    let what = format!("`{line}` {does} no key in any run{}", error.unwrap_or_default());
                    all.insert(line, what);
                }
                ScriptStep::Move { .. } | ScriptStep::Wait(_) => {}
            }
        }
    }

    /// Adds clients that never acted. Of equal clients only the first is named, because one acts
    /// for all of them.
    fn untried_clients(&self, all: &mut BTreeMap<String, String>) {
        let mut first = 0;
        for next in 1..=self.clients.len() {
            if next < self.clients.len() && self.clients[next] == self.clients[first] {
                continue;
            }
            if !self.tried.acted[first..next].iter().any(is) {
                let name = format!("client {}", first + 1);
                let what = format!("{name} never changes a key");
                all.insert(name, what);
            }
            first = next;
        }
    }
}

/// For each command that was given, by its number: whether a node has ever accepted it, and all
/// refusals.
pub(crate) type Answers<'a> = BTreeMap<u16, (bool, BTreeSet<&'a str>)>;
