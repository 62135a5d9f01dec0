//! Tells a counterexample as a story: what happens in each step, on which connection, and what it
//! changes. The transcript and the pictures are made from it.

mod fixed_names;
mod itf;
pub(super) mod sequence;

use std::collections::HashSet;
use std::fmt;

use super::super::explore::{Counterexample, Explorable, Path, PathStep, StepKind, Taken};
use super::describe::Arrow;
use super::{Move, World, WorldState};
use crate::check::meanings::property_as_subject;
use crate::check::world::describe::facts::{Change, Fact, Scene, Topic};
use crate::check::world::links::{is_reply, link, source, target};

/// An explanation of the words in a transcript.
pub const LEGEND: &str = "\
How to read the steps
  => 7         the deciding step: from here on the property stays violated, in each order of messages that was tried
  (fault)      a fault that the world allows; everything else happens without one
  3 -> 4       a value before and after the step; what is not shown has not changed
  B: epoch     config epoch of B, as B knows it; \"B: A's epoch\" is what B has recorded of A
  unclaimed    the owner of these slots has stopped claiming them in its heartbeats
  connection   each node opens one to each other node: PINGs go out on it, and PONGs come back on it";

/// The greatest number of states that are searched for an end without violation.
pub(super) const MAX_SEARCHED: usize = 20_000;

/// A counterexample in words.
#[derive(Clone, Debug)]
pub struct Story {
    /// The property that is violated.
    pub property: String,
    /// What is wrong at the end, as a sentence.
    pub complaint: String,
    /// The names of the nodes, in the order of the scenario.
    pub nodes: Vec<String>,
    /// The facts at the start.
    pub start: Scene,
    /// The steps, in order.
    pub events: Vec<Event>,
    /// The number of events before the cycle, if the last events repeat forever.
    pub repeats_from: Option<usize>,
}

/// One step of a story.
#[derive(Clone, Debug)]
pub struct Event {
    /// What happens.
    pub text: String,
    /// The message that arrives, if the step delivers one.
    pub arrow: Option<Arrow>,
    /// Whether the step is a fault.
    pub is_fault: bool,
    /// Whether it is the deciding step: from here on the property is violated for good.
    pub is_deciding: bool,
    /// The changes, for each node, key or operator that the step changes.
    pub changes: Vec<(String, Vec<Change>)>,
    /// The messages that the step sends, and the old ones that it leaves on their way.
    pub sent: Vec<String>,
    /// The facts after the step.
    pub scene: Scene,
}

impl World {
    /// Tells how a counterexample violates a property.
    pub fn story(&self, property: &str, found: &Counterexample<Self>) -> Story {
        let fixed = self.with_fixed_names(found);
        let found = fixed.as_ref().unwrap_or(found);
        let deciding = self.deciding_step(property, &found.path, &|_| true);
        let mut events = Vec::new();
        let start = self.scene_at_start(&found.path.start);
        self.tell_path(&found.path, &mut events);
        if let Some(event) = deciding.and_then(|step| events.get_mut(step)) {
            event.is_deciding = true;
        }
        let repeats_from = found.lasso.as_ref().map(|lasso| {
            let first = events.len();
            self.tell_path(lasso, &mut events);
            first
        });
        Story {
            property: property.to_string(),
            complaint: self.complaint_about(property, &found.path),
            nodes: self.scenario.nodes.iter().map(|n| n.name.clone()).collect(),
            start,
            events,
            repeats_from,
        }
    }

    /// Tells what happens on a path. The story has no property and no complaint.
    pub fn story_so_far(&self, path: &Path<Self>) -> Story {
        let mut events = Vec::new();
        self.tell_path(path, &mut events);
        Story {
            property: String::new(),
            complaint: String::new(),
            nodes: self.scenario.nodes.iter().map(|n| n.name.clone()).collect(),
            start: self.scene_at_start(&path.start),
            events,
            repeats_from: None,
        }
    }

    /// Says what is wrong at the end of a path that violates a property.
    fn complaint_about(&self, property: &str, path: &Path<Self>) -> String {
        let by_step = path.steps.last().and_then(|last| {
            let from = path.steps.len().checked_sub(2).map_or(&path.start, |i| &path.steps[i].state);
            self.step_complaint(property, from, &last.action, &last.state)
        });
        by_step.or_else(|| self.complaint(property, path.end())).unwrap_or_default()
    }

    fn tell_path(&self, path: &Path<Self>, events: &mut Vec<Event>) {
        let mut from = &path.start;
        for step in &path.steps {
            events.push(self.event(from, step));
            from = &step.state;
        }
    }

    /// Describes what happens in a step, as a story has it.
    pub(crate) fn text_of(&self, from: &WorldState, step: &super::Step) -> String {
        let waited = match step.what {
            Move::Parked { link, .. } | Move::Message { link, .. } | Move::Lose { link, .. } => {
                format!(", on {}", self.connection_of(link))
            }
            _ => String::new(),
        };
        format!("{}{waited}", self.tell(from, step.what))
    }

    /// Describes a step with its changes and messages.
    pub(crate) fn event(&self, from: &WorldState, step: &PathStep<Self>) -> Event {
        let scene = self.scene(&step.state);
        let (mut changes, sent) = self.scene(from).changes(&scene);
        self.add_job_ends((from, &step.state), step.action.what, &mut changes);
        Event {
            text: self.text_of(from, &step.action),
            arrow: match step.action.what {
                Move::Job(step) => self.arrow_of_job(from, step),
                what => arrow(from, what),
            },
            is_fault: step.kind == StepKind::Fault,
            is_deciding: false,
            changes,
            sent,
            scene,
        }
    }

    /// Judges a path by a property. Returns a sentence that says what is violated, or as an error
    /// the reason why the property is not violated.
    pub fn judge_run(&self, property: &str, path: &Path<Self>) -> Result<String, String> {
        let complaint = self.complaint_about(property, path);
        if complaint.is_empty() {
            return Err(format!("{} is not violated after the last step", property_as_subject(property)));
        }
        if self.is_judged_at_rest(property) && self.may_end_well(property, path.end()) {
            return Err(format!(
                "{} is violated for the moment, but the cluster can still recover",
                property_as_subject(property)
            ));
        }
        Ok(complaint)
    }

    /// Returns the position of the deciding step, from which on a property is violated for good. It
    /// is violated there, and at every end that can be reached without further faults and requests
    /// of clients. `None` if that is so from the start. Where there are too many states to tell, `may_recover` is asked.
    pub(crate) fn deciding_step(
        &self,
        property: &str,
        path: &Path<Self>,
        may_recover: &dyn Fn(&WorldState) -> bool,
    ) -> Option<usize> {
        let last = path.steps.len().checked_sub(1)?;
        if self.complaint(property, path.end()).is_none() || !self.is_judged_at_rest(property) {
            return Some(last);
        }
        let is_well = |s: &WorldState| self.complaint(property, s).is_none();
        let (mut hopeless, mut is_large) = (HashSet::new(), false);
        for step in (0..=last).rev() {
            let before = step.checked_sub(1).map_or(&path.start, |i| &path.steps[i].state);
            if is_well(before) {
                return Some(step);
            }
            let answer = (!is_large)
                .then(|| self.can_rest_where(is_well, before, self.max_searched, &mut hopeless))
                .flatten();
            is_large = answer.is_none();
            if answer.unwrap_or_else(|| may_recover(before)) {
                return Some(step);
            }
        }
        None
    }

    /// Returns whether fair steps lead from a state to a state at rest in which a property holds.
    /// After [`MAX_SEARCHED`] states the answer is yes.
    fn may_end_well(&self, property: &str, from: &WorldState) -> bool {
        let is_well = |s: &WorldState| self.complaint(property, s).is_none();
        self.can_rest_where(is_well, from, self.max_searched, &mut HashSet::new()).unwrap_or(true)
    }

    /// Returns whether fair steps lead from a state to a state at rest that `is_well` accepts, or `None`
    /// if that is still open after `most` states. States that cannot reach such an end are added to `hopeless`.
    pub(super) fn can_rest_where(
        &self,
        is_well: impl Fn(&WorldState) -> bool,
        from: &WorldState,
        most: usize,
        hopeless: &mut HashSet<WorldState>,
    ) -> Option<bool> {
        let mut seen = HashSet::new();
        let mut open = vec![from.clone()];
        while let Some(state) = open.pop() {
            if hopeless.contains(&state) || !seen.insert(state.clone()) {
                continue;
            }
            if seen.len() + hopeless.len() > most {
                return None;
            }
            let mut moves = false;
            self.for_each_step(&state, &mut |_, Taken { to, kind, .. }| {
                if let Some(to) = to.filter(|to| kind == StepKind::Fair && **to != state) {
                    moves = true;
                    open.push(to.clone());
                }
            });
            if self.is_quiescent(&state, moves) && is_well(&state) {
                return Some(true);
            }
        }
        hopeless.extend(seen);
        Some(false)
    }
}

/// Returns the message that a step delivers.
fn arrow(s: &WorldState, what: Move) -> Option<Arrow> {
    let of_link = |l: u8| {
        let (from, to) = (source(l), target(l));
        Arrow { from, to, opener: if is_reply(l) { to } else { from }, is_migrate: false }
    };
    let of_transfer = |transfer: u8| {
        let transfer = s.transfers[usize::from(transfer)];
        let (from, to) = (transfer.from.into(), transfer.to.into());
        Arrow { from, to, opener: from, is_migrate: true }
    };
    match what {
        Move::Heartbeat { from, to, reply, .. } => Some(of_link(link(from.into(), to.into(), reply))),
        Move::Parked { link, .. } | Move::Message { link, .. } => Some(of_link(link)),
        Move::WrongName { node, there, .. } if node != there => {
            Some(of_link(link(there.into(), node.into(), true)))
        }
        Move::Restore { transfer } => Some(of_transfer(transfer)),
        Move::Answer { transfer } => {
            let request = of_transfer(transfer);
            Some(Arrow { from: request.to, to: request.from, ..request })
        }
        _ => None,
    }
}

impl Story {
    /// Returns the facts at the start, and then the events as numbered steps.
    pub fn steps(&self) -> impl fmt::Display + '_ {
        Steps(self)
    }
}

impl Event {
    /// Returns the changes and the sent messages, with a line for each subject and each message.
    pub(crate) fn details(&self) -> Vec<String> {
        let changes = self.changes.iter().map(|(subject, changes)| {
            let changes: Vec<String> = changes.iter().map(Change::to_string).collect();
            format!("{subject}: {}", changes.join(", "))
        });
        changes.chain(self.sent.iter().cloned()).collect()
    }
}

struct Steps<'a>(&'a Story);

impl fmt::Display for Steps<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:>6}  start", 0)?;
        for line in self.0.start.in_full(&self.0.nodes) {
            writeln!(f, "        {line}")?;
        }
        for (n, event) in self.0.events.iter().enumerate() {
            if self.0.repeats_from == Some(n) {
                writeln!(f, "        then forever:")?;
            }
            let mark = if event.is_deciding { "=>" } else { "" };
            let fault = if event.is_fault { "  (fault)" } else { "" };
            writeln!(f, "{mark:>2}{:>4}  {}{fault}", n + 1, event.text)?;
            for line in event.details() {
                writeln!(f, "          {line}")?;
            }
        }
        match self.0.repeats_from {
            Some(n) => writeln!(f, "        and so on from step {}", n + 1),
            None => Ok(()),
        }
    }
}

impl Scene {
    /// Returns all facts as lines. What a node has recorded of a peer is left out if the peer says
    /// the same of itself.
    pub fn in_full(&self, nodes: &[String]) -> Vec<String> {
        let own =
            |name: &str| self.subjects.iter().find(|(subject, _)| subject == name).map(|(_, facts)| facts);
        let mut lines = Vec::new();
        let shared: Vec<&Fact> = own(&nodes[0])
            .into_iter()
            .flatten()
            .filter(|fact| {
                fact.topic == Topic::Whole && nodes.iter().all(|n| own(n).is_some_and(|of| of.contains(fact)))
            })
            .collect();
        for (subject, facts) in &self.subjects {
            let is_node = nodes.contains(subject);
            let is_news = |fact: &&Fact| match &fact.topic {
                _ if !is_node => fact.value != "no copy",
                Topic::Whole => !shared.contains(fact) && fact.value != "none",
                Topic::Peer(peer) => {
                    let itself = own(peer)
                        .and_then(|of| of.iter().find(|f| f.topic == Topic::Own && f.name == fact.name));
                    itself.is_none_or(|itself| itself.value != fact.value)
                }
                Topic::Own => !matches!(fact.name.as_str(), "status" | "failure reports"),
                Topic::Condition => true,
            };
            let mut told: Vec<String> = facts.iter().filter(is_news).map(Fact::to_string).collect();
            let knows =
                |name: &String| name == subject || facts.iter().any(|f| f.topic == Topic::Peer(name.clone()));
            told.extend(
                nodes
                    .iter()
                    .filter(|name| is_node && !knows(name))
                    .map(|name| format!("does not know {name}")),
            );
            if !told.is_empty() {
                lines.push(format!("{subject}: {}", told.join(", ")));
            }
        }
        let shared: Vec<String> =
            shared.into_iter().filter(|f| f.value != "none").map(Fact::to_string).collect();
        if !shared.is_empty() {
            lines.insert(nodes.len().min(lines.len()), format!("all nodes: {}", shared.join(", ")));
        }
        lines.extend(self.messages.iter().cloned());
        lines
    }
}
