//! Operators in time. [`Scripts`] says what their lines mean. This file draws among the choices, and
//! says how long each attempt takes. An operator that can do nothing looks again later.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::data::Report;
use super::host::host;
use super::rebalance::Gate;
use super::run::{Event, Run};
use super::settings::{MILLI, Micros};
use crate::check::environment::methods::*;
use crate::check::environment::replication::held::{Acknowledgements, Follower};
use crate::check::environment::scripts::{Migrate, OperatorPhase, Outcome, Place, Scripts, Turn};
use crate::check::random::Random;
use crate::check::scenario::{Refusal, ScriptStep};
use crate::effect::Reply;
use crate::input::Input;
use crate::migration::JobInput;
use crate::pace::Millis;
use crate::route::Route;
use crate::shard::confirmation::{Phase, Subject, Verdict};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;
use crate::vocabulary::command::{Command, Failover};

/// How many keys one MIGRATE of a rebalance sends.
const BATCH_KEYS: u64 = 1_000;
/// The longest time between two looks of an operator that waits.
const LONGEST_POLL: Micros = 50 * MILLI;

#[derive(Clone, Debug, Default)]
pub(super) struct Operator {
    pub(super) scripts: Scripts,
    /// The waits of a rebalance, each with the line before which it stands.
    pub(super) gates: Vec<(usize, Gate)>,
    /// The longest time that it thinks before a line.
    pub(super) thinks: Micros,
    /// Whether the shrinker has taken it out of the plan.
    pub(super) is_absent: bool,
}

/// How far an operator has come.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) phase: OperatorPhase,
    line: usize,
    passed_gates: usize,
    /// The offset that the replicas of a master need before the line goes on.
    pub(super) mark: Option<u64>,
    /// The MIGRATE whose key the target has taken, and the offset that its answer waits for.
    pub(super) transfer: Option<(Migrate, u64)>,
    /// The masters that were asked for their epochs at this line, each with the time and its epoch then.
    asked: BTreeMap<NodeId, (Millis, Epoch)>,
    /// When it has last come to another line.
    pub(super) moved_at: Micros,
    random: Random,
}

/// The outcome of an attempt and its duration, or `None` if the operator has to wait.
type Attempt = Option<(Outcome, Micros)>;

impl Run<'_> {
    pub(super) fn begin_operators(&mut self) {
        for (who, operator) in self.plan.operators.iter().enumerate() {
            let random = Random::new(self.plan.seed, (2 << 32) + who as u64);
            self.operators.push(Progress { random, ..Progress::default() });
            let place = if operator.is_absent { (OperatorPhase::Gone, 0) } else { operator.scripts.place(0) };
            let wait = self.go_to(who, place, self.plan.begin);
            self.later(wait, Event::Operator(who));
        }
    }

    pub(super) fn operator_dies(&mut self, who: usize, returns: bool) {
        let phase = &mut self.operators[who].phase;
        *phase = phase.after_death(returns).unwrap_or(*phase);
    }

    pub(super) fn operator_returns(&mut self, who: usize) {
        let (progress, scripts) = (&mut self.operators[who], &self.plan.operators[who].scripts);
        if progress.phase == OperatorPhase::Dead {
            let line = progress.random.pick(&scripts.returns(progress.line).collect::<Vec<_>>());
            self.go_to(who, line.map_or((OperatorPhase::Gone, 0), |line| scripts.place(line)), 0);
            self.tell_cause(|_| format!("operator {} returns", who + 1));
        }
    }

    /// Whether an operator has lines or waits before it.
    pub(super) fn is_busy(&self, who: usize) -> bool {
        self.operators[who].phase.is_busy() || self.gate(who).is_some()
    }

    fn gate(&self, who: usize) -> Option<Gate> {
        let Progress { phase, line, passed_gates, .. } = self.operators[who];
        let (before, gate) = *self.plan.operators[who].gates.get(passed_gates)?;
        (before == line && phase != OperatorPhase::Gone).then_some(gate)
    }

    /// Brings an operator to a place, after work that takes `time`. Returns how soon it goes on.
    fn go_to(&mut self, who: usize, place: Place, time: Micros) -> Micros {
        let progress = &mut self.operators[who];
        let wait = time + progress.random.below(self.plan.operators[who].thinks);
        ((progress.phase, progress.line), progress.mark, progress.moved_at) = (place, None, self.now + wait);
        progress.asked.clear();
        self.judge.note_work(self.now, wait);
        wait
    }

    pub(super) fn operate(&mut self, who: usize) {
        let Progress { phase, moved_at, .. } = self.operators[who];
        if phase == OperatorPhase::Done && !self.is_busy(who) {
            self.meter.finished_at.get_or_insert(self.now);
        }
        let poll = (self.now.saturating_sub(moved_at) / 20).clamp(MILLI / 2, LONGEST_POLL);
        let wait = self.look(who).unwrap_or(poll);
        self.later(wait, Event::Operator(who));
    }

    /// Lets an operator do what it can. Returns how long that takes, if it gets further.
    fn look(&mut self, who: usize) -> Option<Micros> {
        let Progress { phase, line, transfer, .. } = self.operators[who];
        let scripts = &self.plan.operators[who].scripts;
        let ways = host().ways_to_recover(self, scripts, (phase, line));
        let (outcome, time) = if let Some((migrate, mark)) = transfer {
            self.end_migrate(who, migrate, mark).filter(|_| phase == OperatorPhase::Waits)?
        } else if let Some(gate) = self.gate(who) {
            self.operators[who].passed_gates += self.has_passed(who, gate).then_some(1)?;
            return Some(self.go_to(who, (phase, line), self.round_trip()));
        } else if !ways.is_empty() {
            let start = self.operators[who].random.pick(&ways)?;
            return Some(self.go_to(who, scripts.after(start, Outcome::Done), self.round_trip()));
        } else {
            (phase == OperatorPhase::Works).then(|| self.take_turn(who, line))??
        };
        match scripts.after(line, outcome) {
            (OperatorPhase::Works, next) if next == line => {
                let is_sent = self.operators[who].transfer.is_some();
                self.operators[who].phase = if is_sent { OperatorPhase::Waits } else { OperatorPhase::Works };
                (outcome == Outcome::Again).then_some(time)
            }
            place => Some(self.go_to(who, place, time)),
        }
    }

    fn round_trip(&self) -> Micros {
        2 * self.settings.zone_delay_us
    }

    fn take_turn(&mut self, who: usize, line: usize) -> Attempt {
        let Scripts { lines, .. } = &self.plan.operators[who].scripts;
        let held = |at| self.operators.iter().filter_map(|it| it.transfer).filter(|it| it.0.to == at).count();
        match (host().turn(self, &lines[line], held), lines[line].as_ref()?) {
            (Turn::WaitIsOver, _) => Some((Outcome::Done, self.round_trip())),
            (
                Turn::Command(at),
                ScriptStep::Command { input: Input::Job(JobInput::Command { command, .. }), .. },
            ) => {
                let (command, dice) = (command.clone(), self.nodes[at].random.dice());
                self.order(who, at, Input::Job(JobInput::Command { command, dice }))
            }
            (Turn::Command(at), ScriptStep::Command { input, .. }) => self.command(who, at, input.clone()),
            (Turn::Move(all), &ScriptStep::Move { from, to, slot, .. }) => {
                let slot = Slot::new(slot);
                let waits = self.nodes[from].core.confirms_departures(slot, &self.nodes[from].config.rules);
                let ready: Vec<_> =
                    all.iter().copied().filter(|it| !waits || self.replica_agrees(from, &[it.key])).collect();
                if !all.is_empty() {
                    let migrate = self.operators[who].random.pick(&ready)?;
                    return self.begin_migrate(who, migrate);
                }
                if let Some(why) = self.nodes[from].core.refusal_of_empty_list(slot, self.is_linked(from)) {
                    return self.refused(who, why);
                }
                let of_slot = || (0..self.plan.keys.len()).filter(|key| self.plan.keys[*key].slot == slot);
                (!waits || self.replica_agrees(from, &of_slot().collect::<Vec<_>>())).then_some(())?;
                // The time for the keys that the run does not follow passes at the end. Each batch takes
                // GETKEYSINSLOT, MIGRATE, RESTORE, and a wait at each end that has a replica.
                let (keys, trips) = (
                    self.unfollowed_keys(1),
                    3 + u64::from(!self.is_confirmed(to, Subject::Import, u64::MAX))
                        + u64::from(waits && !self.is_confirmed(from, Subject::Departure, u64::MAX)),
                );
                let trips = (keys.div_ceil(BATCH_KEYS) * trips).max(1);
                Some((Outcome::Done, self.settings.copy_time(keys) + trips * self.round_trip()))
            }
            _ => None,
        }
    }

    /// Whether a master waits for no replica, or one has the same values of these keys.
    fn replica_agrees(&self, at: usize, keys: &[usize]) -> bool {
        let has_values =
            |replica| keys.iter().all(|&key| host().value(self, replica, key) == host().value(self, at, key));
        let describe = |(replica, is_fail)| (is_fail, self.has_stream(replica, at, 0) && has_values(replica));
        host().held_reply(self, at, (Subject::Departure, Phase::Due), describe) == Verdict::Send
    }

    /// Sends a CLUSTER command. The replicas of the node hear of some commands first.
    fn command(&mut self, who: usize, at: usize, mut input: Input) -> Attempt {
        if let Input::Command { command, dice } = &mut input {
            *dice = self.nodes[at].random.dice();
            if let Command::Failover(Failover::Agreed { connected }) = command {
                *connected = self.is_linked(at);
            }
        }
        (!self.awaits_epochs(who, at, &input)).then_some(())?;
        if let Some(now) = self.repetitions(who, at, &input) {
            self.tell_replicas(who, at, now.may_send, Report::Command(input.clone()))?;
            self.repetitions(who, at, &input).filter(|now| now.may_execute && !now.needs_timeout)?;
        } else if let Some((subject, slots)) = host().announcement(self, at, &input) {
            let mark =
                self.tell_replicas(who, at, !host().holds_writes(self, at), Report::Slots(slots.into()))?;
            self.is_confirmed(at, subject, mark).then_some(())?;
        }
        self.order(who, at, input)
    }

    /// Returns whether a command waits for the epochs of other masters. Its node sends each one PING.
    fn awaits_epochs(&mut self, who: usize, at: usize, input: &Input) -> bool {
        let Input::Command { command, .. } = input else { return false };
        let (now, mut waits) = (self.clock(), false);
        for id in self.nodes[at].core.masters_to_ask_before(command, &self.nodes[at].config.rules) {
            let (name, Some(master)) = (self.names.number(&id), self.position(&id)) else { continue };
            let epoch = self.nodes[master].core.myself().config_epoch;
            if let Entry::Vacant(entry) = self.operators[who].asked.entry(id) {
                entry.insert((now, epoch));
                self.ping(at, id);
                self.nodes[at].contact_mut(name).clock.await_pong(now);
            }
            let (asked_at, epoch_then) = self.operators[who].asked[&id];
            let clock = self.nodes[at].contact(name).clock;
            // The PONG of an earlier PING may come first, and lack the epoch.
            let is_known =
                self.nodes[at].core.peer(&id).is_some_and(|it| it.config_epoch >= epoch_then.min(epoch));
            let has_answered = is_known && !(1..=asked_at).contains(&clock.ping_sent);
            waits |= !has_answered && !clock.is_silent(now, self.settings.node_timeout_ms);
        }
        waits
    }

    /// Puts a report into the stream of a master, once for a line. Returns its offset when it is there.
    fn tell_replicas(&mut self, who: usize, at: usize, may_send: bool, report: Report) -> Option<u64> {
        if self.operators[who].mark.is_none() && may_send {
            self.propagate(at, report);
            self.operators[who].mark = Some(self.nodes[at].data.offset());
        }
        self.operators[who].mark
    }

    /// Returns how a command stands that the replicas of a node repeat.
    fn repetitions(&self, who: usize, at: usize, input: &Input) -> Option<Acknowledgements> {
        let (node, mark) = (&self.nodes[at], self.operators[who].mark);
        let is_refused = || {
            let mut out = crate::Effects::new();
            node.core.clone().step(&node.config, input.clone(), &node.data, &mut out);
            out.reply() != Some(&Reply::Ok)
        };
        let follower = |replica| Follower {
            is_online: self.has_stream(replica, at, 0),
            has_repeated: mark.is_some_and(|mark| self.has_stream(replica, at, mark)),
        };
        host().is_repeated(self, at, input).then_some(())?;
        host().acknowledgements(self, at, mark.is_some(), is_refused, follower)
    }

    fn order(&mut self, who: usize, at: usize, input: Input) -> Attempt {
        let told = self.chronicle.len();
        self.tell_cause(|run| run.line_in_words(who));
        if let Some(Reply::Error(why)) = self.input(at, input) {
            self.chronicle.truncate(told);
            return self.refused(who, &why);
        }
        Some((Outcome::Done, self.round_trip() + self.nodes[at].busy_until.saturating_sub(self.now)))
    }

    fn refused(&mut self, who: usize, why: &str) -> Attempt {
        if self.plan.operators[who].scripts.refusal(self.operators[who].line) != Refusal::Waits {
            self.tell_cause(|run| format!("{} is refused: {why}", run.line_in_words(who)));
        }
        Some((Outcome::Refused, self.round_trip()))
    }

    fn line_in_words(&self, who: usize) -> String {
        let line = match &self.plan.operators[who].scripts.lines[self.operators[who].line] {
            Some(ScriptStep::Command { at, text, .. }) => format!("{}: {text}", self.name(*at)),
            Some(ScriptStep::Move { from, slot, .. }) => format!("{}: MOVE {slot}", self.name(*from)),
            _ => String::new(),
        };
        format!("operator {}: {line}", who + 1)
    }

    /// The request arrives at once. The answer takes the time of both ways.
    fn begin_migrate(&mut self, who: usize, migrate: Migrate) -> Attempt {
        let Migrate { from, to, key, .. } = migrate;
        if let Some(route) = host().refusal_of_source(self, migrate) {
            return self.refuses_key(who, migrate, from, route);
        }
        if !host().takes_writes(self, to) || !host().is_open(self, from, to) {
            return None;
        }
        if let Some(route) = host().refusal_of_target(self, migrate) {
            self.read_answer(migrate, false);
            return self.refuses_key(who, migrate, to, route);
        }
        self.tell_cause(|run| {
            format!("{} sends {} to {} by MIGRATE", run.name(from), run.plan.keys[key].name, run.name(to))
        });
        self.write(to, key, host().value(self, from, key));
        self.operators[who].transfer = Some((migrate, self.nodes[to].data.offset()));
        Some((Outcome::Again, self.round_trip()))
    }

    fn refuses_key(&mut self, who: usize, migrate: Migrate, at: usize, route: Route) -> Attempt {
        let error = self.nodes[at].routes().error_text(route, false);
        let error = error.as_deref().or(host().error_of_restore(self, migrate));
        self.refused(who, error.unwrap_or_default())
    }

    fn end_migrate(&mut self, who: usize, migrate: Migrate, mark: u64) -> Attempt {
        let Migrate { from, to, .. } = migrate;
        let is_broken =
            [from, to].iter().any(|at| self.nodes[*at].life.has_ended() || !self.nodes[*at].core.is_master());
        if !(is_broken || self.nodes[from].runs() && self.is_confirmed(to, Subject::Import, mark)) {
            return None;
        }
        self.operators[who].transfer = None;
        let is_lost = is_broken || self.loses_reply(from, to);
        Some((if is_lost { Migrate::broken_off(false, true)? } else { self.read_answer(migrate, true) }, 0))
    }

    fn read_answer(&mut self, Migrate { from, key, .. }: Migrate, is_taken: bool) -> Outcome {
        let (deletes, outcome) = Migrate::answered(&self.nodes[from].config, is_taken);
        if deletes {
            self.write(from, key, None);
        }
        outcome
    }
}
