//! What the scripts of an operator mean: when a line can be executed, and where the operator goes
//! after it, after a refusal and after its death. A MOVE sends one [`Migrate`] for each key.

use std::collections::BTreeMap;

use super::clients::{Servers, WRITE};
use crate::check::scenario::{OperatorSpec, Refusal, Scenario, ScenarioError, ScriptStep};
use crate::config::Config;
use crate::migrate::{AfterFailure, AfterReply, Failure, Transfer};
use crate::migration::JobCommand;
use crate::route::{RequestKind, Route};
use crate::shard::confirmation::may_migrate;
use crate::types::id::NodeId;

/// What an operator does next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum OperatorPhase {
    #[default]
    Works,
    /// The operator waits for the answer of a MIGRATE.
    Waits,
    /// The operator has died, and will return.
    Dead,
    /// The operator has died, and never returns.
    Gone,
    /// The operator has stopped, because a command was refused.
    Stopped,
    /// The operator has come to the end of a script.
    Done,
}

impl OperatorPhase {
    /// Returns whether the operator may still do something.
    pub(crate) fn is_busy(self) -> bool {
        matches!(self, Self::Works | Self::Waits | Self::Dead)
    }

    /// Returns the phase after a death, if the operator can die now. A MIGRATE goes on without it.
    pub(crate) fn after_death(self, returns: bool) -> Option<Self> {
        matches!(self, Self::Works | Self::Waits).then_some(if returns { Self::Dead } else { Self::Gone })
    }
}

/// The phase of an operator, and the position of its next line.
pub(crate) type Place = (OperatorPhase, usize);

/// What has become of an attempt to execute a line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    Refused,
    /// The line is executed again. A MOVE is, after a MIGRATE that was accepted or got no answer.
    Again,
}

/// What an operator can do with its next line now.
pub(crate) enum Turn {
    Waits,
    WaitIsOver,
    /// It sends the command to this node.
    Command(usize),
    /// It sends one of these. If there is none, the MOVE is done.
    Move(Vec<Migrate>),
}

/// All scripts of one operator.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scripts {
    /// The scripts, one behind the other. `None` ends each of them.
    pub(crate) lines: Vec<Option<ScriptStep>>,
    /// The commands of the lines that start or cancel a job.
    pub(crate) jobs: BTreeMap<usize, JobCommand>,
    goes_on: bool,
    /// Where the scripts of `resume` begin.
    resumes: Vec<usize>,
    /// Where the scripts of `recover` begin. They come last.
    recoveries: Vec<usize>,
}

impl Scripts {
    pub(crate) fn read(
        scenario: &Scenario,
        spec: &OperatorSpec,
        id: fn(usize) -> NodeId,
    ) -> Result<Self, ScenarioError> {
        let (mut lines, mut starts, mut jobs) = (Vec::new(), Vec::new(), BTreeMap::new());
        for script in [&spec.script].into_iter().chain(&spec.resume).chain(&spec.recover) {
            starts.push(lines.len());
            for step in scenario.script(script)? {
                if let (ScriptStep::Command { text, .. }, true) = (&step, step.is_job_command()) {
                    jobs.insert(lines.len(), scenario.job_command(text, id)?);
                }
                lines.push(Some(step));
            }
            lines.push(None);
        }
        let recoveries = starts.split_off(1 + spec.resume.len());
        Ok(Self { lines, jobs, goes_on: spec.goes_on, resumes: starts.split_off(1), recoveries })
    }

    /// Returns the place of an operator that comes to a line. At the end of a script it is done.
    pub(crate) fn place(&self, line: usize) -> Place {
        (if self.lines[line].is_some() { OperatorPhase::Works } else { OperatorPhase::Done }, line)
    }

    /// `keys` is the number of keys. `held_imports` counts the answers to MIGRATE that a node holds back.
    pub(crate) fn turn(
        &self,
        line: usize,
        servers: &impl Servers,
        keys: usize,
        held_imports: impl Fn(usize) -> usize,
    ) -> Turn {
        let can_send = |at| servers.answers(at) && !servers.holds_writes(at) && may_migrate(held_imports(at));
        match self.lines[line] {
            Some(ScriptStep::Wait(ref condition)) if condition.holds(servers) => Turn::WaitIsOver,
            Some(ScriptStep::Command { at, .. }) if servers.answers(at) => Turn::Command(at),
            Some(ScriptStep::Move { from, to, slot, replace, .. }) if can_send(from) => {
                let left =
                    (0..keys).filter(|&key| u16::from(servers.slot(key)) == slot && servers.has(from, key));
                Turn::Move(left.map(|key| Migrate { from, to, key, replace }).collect())
            }
            _ => Turn::Waits,
        }
    }

    pub(crate) fn refusal(&self, line: usize) -> Refusal {
        match self.lines[line] {
            Some(ScriptStep::Move { refusal, .. } | ScriptStep::Command { refusal, .. }) => refusal,
            _ => Refusal::Stops,
        }
    }

    pub(crate) fn after(&self, line: usize, outcome: Outcome) -> Place {
        match (outcome, self.refusal(line)) {
            (Outcome::Done, _) | (Outcome::Refused, Refusal::Tolerated) => self.place(line + 1),
            (Outcome::Again, _) | (Outcome::Refused, Refusal::Waits) => self.place(line),
            (Outcome::Refused, Refusal::Stops) => (OperatorPhase::Stopped, line),
        }
    }

    /// Returns the lines at which an operator that has died at this one may return.
    pub(crate) fn returns(&self, line: usize) -> impl Iterator<Item = usize> {
        self.goes_on.then_some(line).into_iter().chain(self.resumes.iter().copied())
    }

    /// Returns the first lines of the scripts of `recover` that are still ahead of an operator.
    pub(crate) fn recoveries(&self, (phase, line): Place) -> impl Iterator<Item = usize> {
        let listens = matches!(phase, OperatorPhase::Works | OperatorPhase::Stopped);
        self.recoveries.iter().copied().filter(move |start| listens && *start > line)
    }

    /// Returns those of them whose `wait` is over. The operator may go on behind any of these lines.
    pub(crate) fn ways_to_recover(
        &self,
        place: Place,
        servers: &impl Servers,
    ) -> impl Iterator<Item = usize> {
        let holds = |at: &usize| matches!(&self.lines[*at], Some(ScriptStep::Wait(it)) if it.holds(servers));
        self.recoveries(place).filter(holds)
    }
}

/// The MIGRATE of one key. Its source answers nothing else until it ends.
#[derive(Clone, Copy)]
pub(crate) struct Migrate {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) key: usize,
    pub(crate) replace: bool,
}

impl Migrate {
    /// Returns the route with which the source refuses the command, if it does.
    pub(crate) fn refusal_of_source(self, servers: &impl Servers) -> Option<Route> {
        let route = servers.route(self.from, self.key, RequestKind { migrate: true, ..WRITE });
        (route != Route::Serve).then_some(route)
    }

    /// Whether the target reads RESTORE-ASKING now, if the network lets it arrive.
    pub(crate) fn is_read(self, servers: &impl Servers) -> bool {
        servers.answers(self.to) && !servers.holds_writes(self.to)
    }

    /// Returns the route with which the target refuses the key, if it does. With [`Route::Serve`] the
    /// error is [`BUSY_KEY`].
    pub(crate) fn refusal_of_target(self, servers: &impl Servers) -> Option<Route> {
        let route = servers.route(self.to, self.key, RequestKind { asking: true, ..WRITE });
        (route != Route::Serve || servers.has(self.to, self.key) && !self.replace).then_some(route)
    }

    /// Returns whether the source deletes its key when the answer arrives, and what the operator hears.
    pub(crate) fn answered(source: &Config, is_taken: bool) -> (bool, Outcome) {
        let mut transfer = Transfer::new(1, false, false).with_mutation(source.mutation);
        transfer.requests(false);
        let after = transfer.on_reply(if is_taken { Ok(()) } else { Err("refused") });
        (after != AfterReply::Nothing, transfer.finish().map_or(Outcome::Refused, |()| Outcome::Again))
    }

    /// Returns what the operator hears after an attempt without an answer, or `None` if the source
    /// tries once more on a new connection. The source keeps its key.
    pub(crate) fn broken_off(is_second: bool, timed_out: bool) -> Option<Outcome> {
        let mut transfer = Transfer::new(1, false, false);
        transfer.requests(false);
        if is_second {
            transfer.on_failure(Failure::Read { timed_out: false });
            transfer.requests(false);
        }
        (transfer.on_failure(Failure::Read { timed_out }) != AfterFailure::Retry).then_some(Outcome::Again)
    }
}

pub(crate) const BUSY_KEY: &str = "BUSYKEY Target key name already exists.";
