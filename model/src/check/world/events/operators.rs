//! The steps of operators. They run scripts of CLUSTER commands and MIGRATE, and may die between
//! two steps.

use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, Refusal, ScriptStep};
use crate::check::world::events::held_replies::{Reply, TimeLimit};
use crate::check::world::shell::In;
use crate::check::world::state::{Label, Life, OperatorPhase, Rest, Stage, TransferCell};
use crate::check::world::store::edit::{Bound, Next};
use crate::check::world::store::successors::Events;
use crate::check::world::{Move, World};
use crate::input::Input;
use crate::migrate::{AfterFailure, AfterReply, Failure, Transfer};
use crate::protocol::command::Command;
use crate::route::{RequestKind, Route};
use crate::shard::confirmation::{Phase, Verdict, may_migrate};
use crate::types::id::NodeId;

impl World {
    pub(crate) fn operator_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        for who in 0..self.shape.operators {
            match s.operators[who].phase {
                OperatorPhase::Works => {
                    self.works(s, who, steps);
                    self.recovers(s, who, steps);
                    self.dies(s, who, steps);
                }
                OperatorPhase::Waits => self.dies(s, who, steps),
                OperatorPhase::Dead => self.returns(s, who, steps),
                OperatorPhase::Stopped => self.recovers(s, who, steps),
                OperatorPhase::Gone | OperatorPhase::Done => {}
            }
        }
    }

    fn works(&self, s: &Rest, who: usize, steps: &mut Events<'_>) {
        let at = usize::from(s.operators[who].at);
        match &self.scripts[who][at] {
            Some(ScriptStep::Wait(condition)) if self.is_so(s, condition) => {
                let mut next = s.next();
                self.tried.step_done(self.command_number(who, at).into());
                self.goes_to(&mut next, who, at + 1);
                steps.add(Move::WaitIsOver { operator: who as u8 }, StepKind::Fair, &mut next);
            }
            None => {}
            Some(ScriptStep::Wait(_)) => self.tried.step_waits(self.command_number(who, at).into()),
            Some(ScriptStep::Command { at: node, refusal, .. }) => {
                let number = self.command_number(who, at);
                if !s.runs(*node) {
                    return;
                }
                let held = self.told_before(s, who).map(|(_, announcement)| Reply::SetSlot(announcement));
                let acks = self.replicas_repeat(s, who, steps);
                if *refusal != Refusal::Waits && held.is_some_and(|reply| self.may_refuse(s, *node, reply))
                    || acks.is_some_and(|acks| acks.may_time_out)
                {
                    let mut next = s.next();
                    self.refused(&mut next, who);
                    let what = Move::TimeLimit(TimeLimit::SetSlot { operator: who as u8 });
                    steps.add(what, StepKind::Fair, &mut next);
                }
                if held.is_some_and(|reply| !self.may_reply(s, *node, reply))
                    || acks.is_some_and(|acks| !acks.may_execute)
                {
                    return;
                }
                let outcome = self.contents.step(s.actor(*node), In::Command(number));
                let mut next = s.next();
                next.operators[who].repeated = 0;
                match (&outcome.refused, refusal) {
                    (Some(_), Refusal::Waits) if !outcome.unsaved && acks.is_none() => return,
                    (Some(_), Refusal::Waits) => {}
                    (Some(_), Refusal::Stops) => self.stops(&mut next, who),
                    (Some(_), Refusal::Tolerated) | (None, _) => self.goes_to(&mut next, who, at + 1),
                }
                let doing = (Move::Command { operator: who as u8 }, StepKind::Fair);
                self.apply(next, *node, outcome, doing, steps);
            }
            Some(ScriptStep::Move { from, to, slot, replace, .. }) => {
                let (from, to) = (*from, *to);
                let held = s.transfers.iter().filter(|t| t.unconfirmed && usize::from(t.to) == from);
                if !s.runs(from) || self.holds_writes(s, from) || !may_migrate(held.count()) {
                    return;
                }
                let in_slot = |k: &usize| self.scenario.keys[*k].slot == *slot;
                let keys: Vec<usize> = (0..self.shape.keys)
                    .filter(in_slot)
                    .filter(|&k| s.keys[k].memory[from] != Label::None)
                    .collect();
                let what = |key| Move::Migrate { operator: who as u8, key };
                let mut next = s.next();
                if keys.is_empty() {
                    self.goes_to(&mut next, who, at + 1);
                    steps.add(what(None), StepKind::Fair, &mut next);
                    return;
                }
                for key in keys {
                    let kind = RequestKind { write: true, migrate: true, ..RequestKind::default() };
                    let mut next = s.next();
                    let route = self.route(s, from, key, kind);
                    if route != Route::Serve {
                        let step = self.command_number(who, at).into();
                        self.tried.move_refused(step, || self.error(s, from as u8, route));
                        self.refused(&mut next, who);
                        steps.add(what(Some(key as u8)), StepKind::Fair, &mut next);
                    } else if matches!(s.nodes[to].life, Life::Up | Life::Paused)
                        && self.open_both(s, from, to)
                    {
                        let label = s.keys[key].memory[from];
                        let (operator, stage) = (Some(who as u8), Stage::Sent);
                        let cell = TransferCell {
                            from: from as u8,
                            to: to as u8,
                            key: key as u8,
                            label,
                            replace: *replace,
                            operator,
                            retried: false,
                            unconfirmed: false,
                            has_replaced: false,
                            stage,
                        };
                        next.transfers.push(cell);
                        next.operators[who].phase = OperatorPhase::Waits;
                        self.finish_step(next, &[from], &[], (what(Some(key as u8)), StepKind::Fair), steps);
                    }
                }
            }
        }
    }

    /// Returns the master that gets slots by the next command of an operator, and what it tells its
    /// replicas before it executes the command. `None` if it tells them nothing.
    pub(crate) fn told_before(&self, s: &Rest, who: usize) -> Option<(usize, In)> {
        let operator = &s.operators[who];
        let step = self.scripts[who][usize::from(operator.at)].as_ref()?;
        let ScriptStep::Command { at, input: Input::Command { command, .. }, .. } = step else { return None };
        if operator.phase != OperatorPhase::Works {
            return None;
        }
        Some((*at, self.contents.told_before(*at, s.nodes[*at].state, command)?))
    }

    /// Lets an operator react to a step that was refused.
    fn refused(&self, s: &mut Rest, who: usize) {
        s.operators[who].repeated = 0;
        let at = usize::from(s.operators[who].at);
        let refusal = match &self.scripts[who][at] {
            Some(ScriptStep::Move { refusal, .. } | ScriptStep::Command { refusal, .. }) => *refusal,
            _ => Refusal::Stops,
        };
        match refusal {
            Refusal::Stops => self.stops(s, who),
            Refusal::Tolerated => self.goes_to(s, who, at + 1),
            Refusal::Waits => s.operators[who].phase = OperatorPhase::Works,
        }
    }

    /// Stops an operator after a refusal. If it may still recover, it remembers the last script of
    /// `recover` that it has begun.
    fn stops(&self, s: &mut Rest, who: usize) {
        let operator = &mut s.operators[who];
        if self.recoveries[who].last().is_none_or(|&last| last <= operator.at) {
            operator.ends(OperatorPhase::Stopped);
        }
        operator.phase = OperatorPhase::Stopped;
    }

    /// Moves an operator to this step of its scripts. At the end of a script the operator is done.
    pub(crate) fn goes_to(&self, s: &mut Rest, who: usize, at: usize) {
        let operator = &mut s.operators[who];
        if self.scripts[who][at].is_none() {
            self.tried.operator_finished(who);
            return operator.ends(OperatorPhase::Done);
        }
        (operator.at, operator.repeated) = (at as u8, 0);
        operator.phase = OperatorPhase::Works;
    }

    /// Returns whether some operator may still tell a node to forget this one.
    pub(crate) fn still_forgets(&self, s: &Rest, id: &NodeId) -> bool {
        let forgets = |step: &Option<ScriptStep>| {
            let Some(ScriptStep::Command { input: Input::Command { command, .. }, .. }) = step else {
                return false;
            };
            matches!(command, Command::Forget(Ok(node)) if node == id)
        };
        (0..self.shape.operators).any(|who| {
            let (operator, script) = (s.operators[who], &self.scripts[who]);
            match operator.phase {
                OperatorPhase::Works | OperatorPhase::Waits => {
                    script[usize::from(operator.at)..].iter().take_while(|step| step.is_some()).any(forgets)
                }
                OperatorPhase::Dead => script.iter().any(forgets),
                OperatorPhase::Gone | OperatorPhase::Stopped | OperatorPhase::Done => false,
            }
        })
    }

    fn dies(&self, s: &Rest, who: usize, steps: &mut Events<'_>) {
        let operator = &s.operators[who];
        if operator.deaths == 0 {
            return;
        }
        for returns in [true, false] {
            let mut next = s.next();
            if returns {
                next.operators[who].deaths -= 1;
                next.operators[who].repeated = 0;
                next.operators[who].phase = OperatorPhase::Dead;
            } else {
                next.operators[who].ends(OperatorPhase::Gone);
            }
            next.transfers
                .iter_mut()
                .filter(|t| t.operator == Some(who as u8))
                .for_each(|t| t.operator = None);
            steps.add(Move::OperatorDies { operator: who as u8, returns }, StepKind::Fault, &mut next);
        }
    }

    /// Returns the positions of the later scripts of `recover` whose conditions hold.
    fn ways_to_recover(&self, s: &Rest, who: usize) -> impl Iterator<Item = u8> {
        let holds = move |at: u8| matches!(&self.scripts[who][usize::from(at)], Some(ScriptStep::Wait(it)) if self.is_so(s, it));
        self.recoveries[who].iter().copied().filter(move |&at| at > s.operators[who].at && holds(at))
    }

    fn recovers(&self, s: &Rest, who: usize, steps: &mut Events<'_>) {
        for at in self.ways_to_recover(s, who) {
            let mut next = s.next();
            self.tried.step_done(self.command_number(who, at.into()).into());
            self.goes_to(&mut next, who, usize::from(at) + 1);
            steps.add(Move::OperatorRecovers { operator: who as u8, at }, StepKind::Fair, &mut next);
        }
    }

    /// Returns whether an operator has something to do with the nodes that run. It has not if it waits
    /// for a condition, or repeats a command until that is accepted.
    pub(crate) fn has_work(&self, s: &Rest, who: usize) -> bool {
        let can_go_on = || match &self.scripts[who][usize::from(s.operators[who].at)] {
            Some(ScriptStep::Wait(condition)) => self.is_so(s, condition),
            Some(ScriptStep::Command { at, refusal, .. }) => *refusal != Refusal::Waits && s.runs(*at),
            Some(ScriptStep::Move { from, to, refusal, .. }) => {
                *refusal != Refusal::Waits && s.runs(*from) && s.runs(*to)
            }
            None => false,
        };
        let can_recover = || self.ways_to_recover(s, who).next().is_some();
        match s.operators[who].phase {
            OperatorPhase::Works => can_go_on() || can_recover(),
            OperatorPhase::Stopped => can_recover(),
            OperatorPhase::Waits | OperatorPhase::Dead => true,
            OperatorPhase::Gone | OperatorPhase::Done => false,
        }
    }

    fn returns(&self, s: &Rest, who: usize, steps: &mut Events<'_>) {
        let spec = &self.scenario.operators[who];
        let here = spec.goes_on.then_some(s.operators[who].at);
        for at in here.into_iter().chain(self.resumes[who].iter().copied()) {
            let mut next = s.next();
            self.goes_to(&mut next, who, at.into());
            steps.add(Move::OperatorReturns { operator: who as u8, at }, StepKind::Fair, &mut next);
        }
    }

    /// Finds the steps of the MIGRATE with this number.
    pub(crate) fn transfer_moves(&self, s: &Rest, n: usize, steps: &mut Events<'_>) {
        let t = s.transfers[n];
        let (from, to, key) = (usize::from(t.from), usize::from(t.to), usize::from(t.key));
        let what = n as u8;
        match t.stage {
            Stage::Sent | Stage::Orphaned => {
                if s.runs(to) && self.open_both(s, from, to) && !self.holds_writes(s, to) {
                    let mut next = s.next();
                    let taken = self.restore(&mut next, to, key, t);
                    self.note_restore(s, t, taken);
                    if t.stage == Stage::Orphaned {
                        next.transfers.remove(n);
                        steps.add(Move::Restore { transfer: what }, StepKind::Neither, &mut next);
                    } else {
                        let unconfirmed =
                            taken && self.verdict(&next, to, Reply::Import(key), Phase::Due) != Verdict::Send;
                        let stage = if taken { Stage::Taken } else { Stage::Refused };
                        let has_replaced = unconfirmed
                            && s.keys[key].memory[to] != Label::None
                            && self.listed_replicas(s, to).any(|replica| self.can_be_slow(replica));
                        next.transfers[n] = TransferCell { stage, unconfirmed, has_replaced, ..t };
                        steps.add(Move::Restore { transfer: what }, StepKind::Fair, &mut next);
                    }
                }
            }
            Stage::Taken if t.unconfirmed && !(s.runs(to) && self.import_verdict(s, t) == Verdict::Send) => {}
            Stage::Taken | Stage::Refused => {
                let next = self.answered(s, n, t.stage == Stage::Taken);
                self.finish_step(next, &[], &[], (Move::Answer { transfer: what }, StepKind::Fair), steps);
            }
        }
        if t.unconfirmed {
            self.import_is_overdue(s, n, steps);
        }
        if t.stage != Stage::Orphaned {
            self.breaks_off(s, n, true, steps);
            self.breaks_off(s, n, false, steps);
        }
    }

    /// Returns the world after the source of a MIGRATE has heard the answer.
    pub(crate) fn answered(&self, s: &Rest, n: usize, is_ok: bool) -> Next {
        let t = s.transfers[n];
        let (from, key) = (usize::from(t.from), usize::from(t.key));
        let mut transfer = Transfer::new(1, false, false).with_mutation(self.contents.configs[from].mutation);
        transfer.requests(false);
        let mut next = s.next();
        if let AfterReply::Delete(_) = transfer.on_reply(if is_ok { Ok(()) } else { Err("refused") }) {
            let latest = |node: usize| s.keys[key].memory[node] == Label::Latest;
            let is_replicated = || self.listed_replicas(s, from).any(|n| s.runs(n) && latest(n));
            next.keys[key].confirmed |= self.excuses && latest(from) && is_replicated();
            self.put(&mut next, from, key, Label::None);
        }
        next.transfers.remove(n);
        if let Some(who) = t.operator {
            match transfer.finish() {
                Ok(()) => next.operators[usize::from(who)].phase = OperatorPhase::Works,
                Err(_) => self.refused(&mut next, who.into()),
            }
        }
        next
    }

    /// Returns what the target of a MIGRATE does with the answer that it holds.
    pub(crate) fn import_verdict(&self, s: &Rest, t: TransferCell) -> Verdict {
        self.verdict(s, t.to.into(), Reply::Import(t.key.into()), Phase::Held)
    }

    /// Ends an attempt of MIGRATE whose time is over or whose connection broke. The target may
    /// still execute the request later. The source tries once more on a new connection, or gives up
    /// and keeps its key.
    fn breaks_off(&self, s: &Rest, n: usize, timed_out: bool, steps: &mut Events<'_>) {
        let t = s.transfers[n];
        let (from, to) = (usize::from(t.from), usize::from(t.to));
        // If the target cannot be reached, only the timeout ends the attempt. A refused connection
        // has the same result.
        let is_replaced = t.unconfirmed && self.import_verdict(s, t) == Verdict::Disconnect;
        let away = is_replaced || s.nodes[to].life != Life::Up || !self.open_both(s, from, to);
        if !away {
            for next in self.spend_on_link(s, FaultKind::LostReply, from, to) {
                self.gives_up(next, n, timed_out, StepKind::Fault, steps);
            }
        } else if timed_out {
            self.gives_up(s.next(), n, timed_out, StepKind::Fair, steps);
        }
    }

    /// Lets the source try again or give up.
    fn gives_up(&self, mut next: Next, n: usize, timed_out: bool, kind: StepKind, steps: &mut Events<'_>) {
        let s = steps.from;
        let t = s.transfers[n];
        let to = usize::from(t.to);
        let what = Move::BreaksOff { transfer: n as u8, timed_out };
        let gone = s.nodes[to].life.has_ended();
        if t.stage == Stage::Sent && !gone {
            if s.stray_requests() >= self.scenario.options.stray_capacity.into() {
                return steps.cut(what, kind, Bound::AbandonedRequests, &next);
            }
            next.transfers.push(TransferCell {
                stage: Stage::Orphaned,
                operator: None,
                retried: false,
                unconfirmed: false,
                ..t
            });
        }
        let mut transfer = Transfer::new(1, false, false);
        transfer.requests(false);
        if t.retried {
            transfer.on_failure(Failure::Read { timed_out: false });
            transfer.requests(false);
        }
        match transfer.on_failure(Failure::Read { timed_out }) {
            AfterFailure::Retry => {
                next.transfers[n] = TransferCell {
                    stage: Stage::Sent,
                    retried: true,
                    unconfirmed: false,
                    has_replaced: false,
                    ..t
                };
                steps.add(what, kind, &mut next);
            }
            AfterFailure::GiveUp(_) => {
                if let Some(who) = t.operator {
                    next.operators[usize::from(who)].phase = OperatorPhase::Works;
                }
                next.transfers.remove(n);
                self.finish_step(next, &[], &[], (what, kind), steps);
            }
        }
    }

    /// Executes RESTORE-ASKING at the target. Returns whether the target has taken the key.
    fn restore(&self, next: &mut Rest, to: usize, key: usize, t: TransferCell) -> bool {
        let is_taken = self.restore_route(next, t) == Route::Serve && !is_busy(next, t);
        if is_taken {
            // An older value may replace a newer one. Then no node has the latest value any more.
            self.put(next, to, key, t.label);
        }
        is_taken
    }

    /// Notes that the target has taken a key of a script's step, or why it has refused the key.
    fn note_restore(&self, s: &Rest, t: TransferCell, taken: bool) {
        let Some(who) = t.operator.map(usize::from) else { return };
        let step = self.command_number(who, s.operators[who].at.into()).into();
        if taken {
            self.tried.step_done(step);
        } else {
            self.tried.move_refused(step, || self.restore_error(s, t));
        }
    }

    /// Returns how the target of a MIGRATE routes RESTORE-ASKING.
    fn restore_route(&self, s: &Rest, t: TransferCell) -> Route {
        let kind = RequestKind { write: true, asking: true, ..RequestKind::default() };
        self.route(s, t.to.into(), t.key.into(), kind)
    }

    /// Returns the error with which the target of a MIGRATE refuses the key, if it does.
    pub(crate) fn restore_error(&self, s: &Rest, t: TransferCell) -> Option<String> {
        let busy = || is_busy(s, t).then(|| "BUSYKEY Target key name already exists.".to_string());
        self.error(s, t.to, self.restore_route(s, t)).or_else(busy)
    }

    pub(crate) fn command_number(&self, who: usize, at: usize) -> u16 {
        let before: usize = self.scripts[..who].iter().map(Vec::len).sum();
        (before + at) as u16
    }
}

/// Returns whether the target of a MIGRATE has the key already, and must not replace it.
fn is_busy(s: &Rest, t: TransferCell) -> bool {
    s.keys[usize::from(t.key)].memory[usize::from(t.to)] != Label::None && !t.replace
}
