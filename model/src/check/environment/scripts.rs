//! What the scripts of an operator mean: when a line can be executed, and where the operator goes
//! after it, after a refusal and after its death. A MOVE sends one [`Migrate`] for each key.

use super::clients::{Serving, WRITE};
use super::host::Keys;
use crate::check::scenario::{MoveKind, OperatorSpec, Refusal, Scenario, ScenarioError, ScriptStep};
use crate::config::Config;
use crate::migrate::{AfterFailure, AfterReply, Failure, SourceClaim, Transfer};
use crate::route::{RequestKind, Route};
use crate::shard::confirmation::may_migrate;
use crate::types::id::Epoch;
use crate::types::slot::Slot;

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
    goes_on: bool,
    /// Where the scripts of `resume` begin.
    resumes: Vec<usize>,
    /// Where the scripts of `recover` begin. They come last.
    recoveries: Vec<usize>,
}

impl Scripts {
    pub(crate) fn read(scenario: &Scenario, spec: &OperatorSpec) -> Result<Self, ScenarioError> {
        let (mut lines, mut starts) = (Vec::new(), Vec::new());
        for script in [&spec.script].into_iter().chain(&spec.resume).chain(&spec.recover) {
            starts.push(lines.len());
            lines.extend(scenario.script(script)?.into_iter().map(Some));
            lines.push(None);
        }
        let recoveries = starts.split_off(1 + spec.resume.len());
        Ok(Self { lines, goes_on: spec.goes_on, resumes: starts.split_off(1), recoveries })
    }

    /// Returns the steps of all its scripts.
    pub(crate) fn steps(&self) -> impl Iterator<Item = &ScriptStep> {
        self.lines.iter().flatten()
    }

    /// Whether the step at this line is a `Move` of this kind.
    pub(crate) fn moves_at(&self, line: usize, kind: MoveKind) -> bool {
        self.lines[line].as_ref().is_some_and(|step| step.moves(kind))
    }

    /// Returns the place of an operator that comes to a line. At the end of a script it is done.
    pub(crate) fn place(&self, line: usize) -> Place {
        (if self.lines[line].is_some() { OperatorPhase::Works } else { OperatorPhase::Done }, line)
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
}

/// What the nodes of a host let an operator do.
pub(crate) trait Operating<K: Keys>: Serving<K> {
    /// `held` counts the answers to MIGRATE that a node holds back.
    fn turn(&self, s: &Self::State, line: &Option<ScriptStep>, held: impl Fn(usize) -> usize) -> Turn {
        // An operator repeats a command that is answered with LOADING.
        let is_loading = |at| self.has_histories(s) && self.data(s, at).is_loading();
        let can_send = |at| self.takes_writes(s, at) && may_migrate(held(at));
        match *line {
            Some(ScriptStep::Wait { ref condition, .. }) if self.is_so(s, condition) => Turn::WaitIsOver,
            Some(ScriptStep::Command { at, .. }) if self.answers(s, at) && !is_loading(at) => {
                Turn::Command(at)
            }
            Some(ScriptStep::Move { from, to, slot, replace, .. }) if can_send(from) => {
                let keys = (0..self.key_count(s)).filter(|&key| u16::from(self.slot_of(s, key)) == slot);
                let left = keys.filter(|&key| self.has_key(s, from, key));
                let claim = self.core(s, from).source_claim(Slot::new(slot), &self.config(s, from).rules);
                let claimed_epoch = claim.map(|it| it.epoch);
                Turn::Move(left.map(|key| Migrate { from, to, key, replace, claimed_epoch }).collect())
            }
            _ => Turn::Waits,
        }
    }

    /// Returns the recoveries whose `wait` is over. The operator may go on behind any of these lines.
    fn ways_to_recover(&self, s: &Self::State, scripts: &Scripts, place: Place) -> Vec<usize> {
        let is_over = |at: &usize| matches!(self.turn(s, &scripts.lines[*at], |_| 0), Turn::WaitIsOver);
        scripts.recoveries(place).filter(is_over).collect()
    }

    /// Whether a node reads MIGRATE or RESTORE-ASKING now.
    fn takes_writes(&self, s: &Self::State, node: usize) -> bool {
        self.answers(s, node) && !self.holds_writes(s, node)
    }

    /// Returns the route with which the source refuses a MIGRATE, if it does.
    fn refusal_of_source(&self, s: &Self::State, Migrate { from, key, .. }: Migrate) -> Option<Route> {
        let route = self.route(s, from, key, RequestKind { migrate: true, ..WRITE });
        (route != Route::Serve).then_some(route)
    }

    /// Returns the route with which the target refuses the key. [`Route::Serve`] stands for
    /// [`Self::error_of_restore`].
    fn refusal_of_target(&self, s: &Self::State, migrate: Migrate) -> Option<Route> {
        let route = self.route(s, migrate.to, migrate.key, RequestKind { asking: true, ..WRITE });
        (route != Route::Serve || self.error_of_restore(s, migrate).is_some()).then_some(route)
    }

    /// Returns the error with which a target that serves the slot refuses the key, if it does.
    fn error_of_restore(&self, s: &Self::State, migrate: Migrate) -> Option<&'static str> {
        let Migrate { from, to, key, replace, claimed_epoch } = migrate;
        let of_claim = claimed_epoch.and_then(|epoch| {
            let claim = SourceClaim { node: self.core(s, from).me(), epoch };
            self.core(s, to).refusal_of_claim(claim, self.slot_of(s, key), &self.config(s, to).rules)
        });
        of_claim.or((self.has_key(s, to, key) && !replace).then_some(BUSY_KEY))
    }
}

impl<K: Keys, H: Serving<K>> Operating<K> for H {}

/// The MIGRATE of one key. Its source answers nothing else until it ends.
#[derive(Clone, Copy)]
pub(crate) struct Migrate {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) key: usize,
    pub(crate) replace: bool,
    /// The epoch of the [`SourceClaim`], if the source has sent one.
    pub(crate) claimed_epoch: Option<Epoch>,
}

impl Migrate {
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

const BUSY_KEY: &str = "BUSYKEY Target key name already exists.";
