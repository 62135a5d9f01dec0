//! The steps of operators and of their MIGRATEs: each choice that [`Scripts`] leaves open, and each
//! moment at which an operator can die or an answer can be lost.
//!
//! [`Scripts`]: crate::check::environment::scripts::Scripts

use crate::check::environment::methods::*;
use crate::check::environment::scripts::{Migrate, Outcome, Place, Turn};
use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, MoveKind, Refusal, ScriptStep};
use crate::check::world::events::held_replies::{Reply, TimeLimit};
use crate::check::world::events::sink::Events;
use crate::check::world::shell::In;
use crate::check::world::state::{
    Journal, Label, Life, OperatorCell, OperatorPhase, Rest, Stage, TransferCell,
};
use crate::check::world::store::edit::{Bound, Next};
use crate::check::world::{Move, World};
use crate::input::Input;
use crate::shard::confirmation::{Phase, Subject, Verdict};
use crate::types::id::{Epoch, NodeId};
use crate::vocabulary::command::Command;

impl World {
    pub(crate) fn operator_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        for (who, scripts) in self.scripts.iter().enumerate() {
            let (operator, phase, line) = (who as u8, s.operators[who].phase, s.operators[who].at.into());
            if let Some(journal) = s.operators[who].journal {
                for (what, mut next) in self.journal_moves(s, who, journal) {
                    steps.add(what, StepKind::Fair, &mut next);
                }
            }
            self.tracking_moves(s, who, steps);
            if phase == OperatorPhase::Works && !self.awaits_journal(s, who) {
                self.works(s, who, line, steps);
            }
            for at in self.ways_to_recover(s, scripts, (phase, line)) {
                self.tried.step_done(self.command_number(who, at).into());
                self.passes(s, who, at, Move::OperatorRecovers { operator, at: at as u8 }, steps);
            }
            for at in scripts.returns(line).filter(|_| phase == OperatorPhase::Dead) {
                self.jumps(s, who, at, Move::OperatorReturns { operator, at: at as u8 }, steps);
            }
            for returns in [true, false] {
                let Some(phase) = phase.after_death(returns).filter(|_| s.operators[who].deaths > 0) else {
                    break;
                };
                let mut next = s.next();
                next.operators[who].deaths -= 1;
                self.goes_to(&mut next, who, (phase, line));
                next.transfers.iter_mut().for_each(|t| t.operator = t.operator.filter(|it| *it != operator));
                steps.add(Move::OperatorDies { operator, returns }, StepKind::Fault, &mut next);
            }
        }
    }

    fn works(&self, s: &Rest, who: usize, line: usize, steps: &mut Events<'_>) {
        let (operator, scripts, number) = (who as u8, &self.scripts[who], self.command_number(who, line));
        if let Some(ScriptStep::Process { at, command }) = scripts.lines[line] {
            return self.process_moves(s, who, (at, command), steps);
        }
        let held = |at| s.transfers.iter().filter(|t| t.unconfirmed && usize::from(t.to) == at).count();
        match self.turn(s, &scripts.lines[line], held) {
            Turn::Waits if matches!(scripts.lines[line], Some(ScriptStep::Wait { .. })) => {
                self.tried.step_waits(number.into())
            }
            Turn::Waits => {}
            Turn::WaitIsOver => {
                self.tried.step_done(number.into());
                self.passes(s, who, line, Move::WaitIsOver { operator }, steps);
            }
            Turn::Command(_) if s.operators[who].awaited.is_some() || self.awaits_view(s, who, steps) => {}
            Turn::Command(node) => self.sends_command(s, who, node, steps),
            Turn::Move(_) if scripts.moves_at(line, MoveKind::Drop) => self.drops(s, who, line, steps),
            Turn::Move(all) if all.is_empty() => {
                if self.lets_depart(s, who, None, steps) {
                    self.jumps(s, who, line + 1, Move::Migrate { operator, key: None }, steps);
                }
            }
            Turn::Move(all) => all.into_iter().for_each(|it| self.sends_migrate(s, who, line, it, steps)),
        }
    }

    pub(super) fn sends_command(&self, s: &Rest, who: usize, node: usize, steps: &mut Events<'_>) {
        let line = usize::from(s.operators[who].at);
        let (operator, repeats) = (who as u8, self.scripts[who].refusal(line) == Refusal::Waits);
        let held = self.told_before(s, who).map(|(_, subject, told)| Reply::SetSlot(subject, told));
        let acks = self.replicas_repeat(s, who, steps);
        if !repeats && held.is_some_and(|reply| self.may_refuse(s, node, reply))
            || acks.is_some_and(|acks| acks.may_time_out)
        {
            let mut next = s.next();
            self.ends_attempt(&mut next, who, Outcome::Refused);
            steps.add(Move::TimeLimit(TimeLimit::SetSlot { operator }), StepKind::Fair, &mut next);
        }
        if held.is_some_and(|it| !self.may_reply(s, node, it)) || acks.is_some_and(|it| !it.may_execute) {
            return;
        }
        let step = self.contents.step(s.actor(node), In::Command(self.command_number(who, line)));
        let outcome = if step.refused.is_some() { Outcome::Refused } else { Outcome::Done };
        if outcome == Outcome::Done || !repeats || step.unsaved || acks.is_some() {
            let mut next = s.next();
            self.ends_attempt(&mut next, who, outcome);
            self.apply(next, node, step, (Move::Command { operator }, StepKind::Fair), steps);
        }
    }

    fn sends_migrate(&self, s: &Rest, who: usize, line: usize, migrate: Migrate, steps: &mut Events<'_>) {
        let Migrate { from, to, key, replace, claimed_epoch } = migrate;
        let (what, mut next) = (Move::Migrate { operator: who as u8, key: Some(key as u8) }, s.next());
        if let Some(route) = self.refusal_of_source(s, migrate) {
            let step = self.command_number(who, line).into();
            self.tried.move_refused(step, || self.error(s, from as u8, route));
            self.ends_attempt(&mut next, who, Outcome::Refused);
            steps.add(what, StepKind::Fair, &mut next);
        } else if self.lets_depart(s, who, Some(key), steps)
            && !s.nodes[to].life.has_ended()
            && self.open_both(s, from, to)
        {
            let (label, operator) = (s.keys[key].memory[from], Some(who as u8));
            let claimed_epoch = claimed_epoch.and_then(|epoch| epoch.0.try_into().ok());
            let sent = TransferCell { label, replace, claimed_epoch, operator, ..TransferCell::default() };
            next.transfers.push(TransferCell { from: from as u8, to: to as u8, key: key as u8, ..sent });
            next.operators[who].phase = OperatorPhase::Waits;
            self.finish_step(next, &[from], &[], (what, StepKind::Fair), steps);
        }
    }

    /// Returns the receiver of the next command of an operator, how the command waits, and what that master
    /// tells its replicas before it executes the command. `None` if it tells them nothing.
    pub(crate) fn told_before(&self, s: &Rest, who: usize) -> Option<(usize, Subject, In)> {
        let operator = &s.operators[who];
        let step = self.scripts[who].lines[usize::from(operator.at)].as_ref()?;
        let ScriptStep::Command { at, input, .. } = step else { return None };
        if operator.phase != OperatorPhase::Works {
            return None;
        }
        let (subject, told) = self.announcement(s, *at, input)?;
        Some((*at, subject, In::MasterSlots(self.contents.own_slots.id(told))))
    }

    /// Adds a step that only brings an operator to another line.
    fn jumps(&self, s: &Rest, who: usize, line: usize, what: Move, steps: &mut Events<'_>) {
        let mut next = s.next();
        self.goes_to(&mut next, who, self.scripts[who].place(line));
        steps.add(what, StepKind::Fair, &mut next);
    }

    /// Adds the step in which the wait at this line is over.
    fn passes(&self, s: &Rest, who: usize, line: usize, what: Move, steps: &mut Events<'_>) {
        let usual = steps.needs_silence;
        steps.needs_silence |= self.scripts[who].lines[line].as_ref().is_some_and(ScriptStep::settles);
        self.jumps(s, who, line + 1, what, steps);
        steps.needs_silence = usual;
    }

    fn ends_attempt(&self, s: &mut Rest, who: usize, outcome: Outcome) {
        self.goes_to(s, who, self.scripts[who].after(s.operators[who].at.into(), outcome));
    }

    /// Stores the place of an operator. If it has ended, its line and its deaths no longer matter.
    pub(crate) fn goes_to(&self, s: &mut Rest, who: usize, (phase, line): Place) {
        if phase == OperatorPhase::Done {
            self.tried.operator_finished(who);
        }
        // At the line 0, a stopped operator would have all scripts of `recover` ahead of it again.
        let goes_on = phase.is_busy() || self.scripts[who].recoveries((phase, 0)).next().is_some();
        let (at, deaths) = if goes_on { (line as u8, s.operators[who].deaths) } else { (0, 0) };
        let journal = s.operators[who].journal.filter(|_| phase == OperatorPhase::Works);
        let departed = s.operators[who].departed.filter(|_| goes_on && phase != OperatorPhase::Dead);
        s.operators[who] = OperatorCell { at, phase, deaths, repeated: 0, journal, departed, awaited: None };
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
            let (operator, script) = (s.operators[who], &self.scripts[who].lines);
            match operator.phase {
                OperatorPhase::Works | OperatorPhase::Waits => {
                    script[usize::from(operator.at)..].iter().take_while(|step| step.is_some()).any(forgets)
                }
                OperatorPhase::Dead => script.iter().any(forgets),
                OperatorPhase::Gone | OperatorPhase::Stopped | OperatorPhase::Done => false,
            }
        })
    }

    /// Returns whether an operator has something to do with the nodes that run. It has not if it waits
    /// for a condition, or repeats a command until that is accepted.
    pub(crate) fn has_work(&self, s: &Rest, who: usize) -> bool {
        let (scripts, phase, line) = (&self.scripts[who], s.operators[who].phase, s.operators[who].at.into());
        let tries = |node: usize| scripts.refusal(line) != Refusal::Waits && s.runs(node);
        let can_go_on = match (phase, &scripts.lines[line]) {
            _ if self.awaits_journal(s, who) => {
                s.operators[who].journal.is_some_and(|it| !self.journal_moves(s, who, it).is_empty())
            }
            (OperatorPhase::Works, Some(ScriptStep::Process { .. })) => true,
            (OperatorPhase::Works, Some(ScriptStep::Wait { condition, .. })) => self.is_so(s, condition),
            (OperatorPhase::Works, Some(ScriptStep::Command { at, .. })) => tries(*at),
            (OperatorPhase::Works, Some(ScriptStep::Move { from, to, .. })) => tries(*from) && tries(*to),
            _ => phase.is_busy(),
        };
        can_go_on || !self.ways_to_recover(s, scripts, (phase, line)).is_empty()
    }

    /// Finds the steps of the MIGRATE with this number.
    pub(crate) fn transfer_moves(&self, s: &Rest, n: usize, steps: &mut Events<'_>) {
        let t = s.transfers[n];
        let (from, to, key) = (usize::from(t.from), usize::from(t.to), usize::from(t.key));
        let what = n as u8;
        match t.stage {
            Stage::Sent | Stage::Orphaned => {
                if self.takes_writes(s, to) && self.open_both(s, from, to) {
                    let mut next = s.next();
                    let taken = self.refusal_of_target(s, t.migrate()).is_none();
                    if taken {
                        // An older value may replace a newer one. Then no node has the latest value.
                        self.put(&mut next, to, key, t.label);
                    }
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
                            && self.listed_replicas(s, to).any(|(replica, _)| self.can_be_slow(replica));
                        next.transfers[n] = TransferCell { stage, unconfirmed, has_replaced, ..t };
                        steps.add(Move::Restore { transfer: what }, StepKind::Fair, &mut next);
                        for mut next in self.spend_on_node(s, FaultKind::RefusedMigrate, to).filter(|_| taken)
                        {
                            next.transfers[n].stage = Stage::Refused;
                            steps.add(
                                Move::Fault(FaultKind::RefusedMigrate.on(to, from)),
                                StepKind::Fault,
                                &mut next,
                            );
                        }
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
        let (deletes, outcome) = Migrate::answered(&self.contents.configs[from], is_ok);
        let mut next = s.next();
        if deletes {
            let latest = |node: usize| s.keys[key].memory[node] == Label::Latest;
            let is_replicated = || self.listed_replicas(s, from).any(|(n, _)| s.runs(n) && latest(n));
            next.keys[key].confirmed |= self.excuses && latest(from) && is_replicated();
            self.put(&mut next, from, key, Label::None);
            self.note_departure(&mut next, t);
            let keeps =
                |who: &usize| self.scripts[*who].moves_at(s.operators[*who].at.into(), MoveKind::Journal);
            if let Some(who) = t.operator.map(usize::from).filter(keeps) {
                next.operators[who].journal = Some(Journal { at: t.to, key: t.key, label: t.label });
            }
        }
        self.ends_transfer(next, n, outcome)
    }

    fn ends_transfer(&self, mut next: Next, n: usize, outcome: Outcome) -> Next {
        if let Some(who) = next.transfers[n].operator {
            self.ends_attempt(&mut next, who.into(), outcome);
        }
        next.transfers.remove(n);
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
        if let Some(outcome) = Migrate::broken_off(t.retried, timed_out) {
            return self.finish_step(self.ends_transfer(next, n, outcome), &[], &[], (what, kind), steps);
        }
        next.transfers[n] =
            TransferCell { stage: Stage::Sent, retried: true, unconfirmed: false, has_replaced: false, ..t };
        steps.add(what, kind, &mut next);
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

    /// Returns the error with which the target of a MIGRATE refuses the key, if it does.
    pub(crate) fn restore_error(&self, s: &Rest, t: TransferCell) -> Option<String> {
        let route = self.refusal_of_target(s, t.migrate())?;
        self.error(s, t.to, route).or_else(|| self.error_of_restore(s, t.migrate()).map(Into::into))
    }

    pub(crate) fn command_number(&self, who: usize, at: usize) -> u16 {
        let before: usize = self.scripts[..who].iter().map(|it| it.lines.len()).sum();
        (before + at) as u16
    }
}

impl TransferCell {
    fn migrate(self) -> Migrate {
        Migrate {
            from: self.from.into(),
            to: self.to.into(),
            key: self.key.into(),
            replace: self.replace,
            claimed_epoch: self.claimed_epoch.map(|epoch| Epoch(epoch.into())),
        }
    }
}
