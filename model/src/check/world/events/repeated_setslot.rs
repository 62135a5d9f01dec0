//! The SETSLOT of Valkey, which the online replicas execute before their master
//! (`protocol/open_slots.rs`).
//!
//! A replica is *online* if it runs and has synchronised with its master since either has started, and
//! since it has begun to follow it. A replica that repeats a command has all earlier writes of its master. If its
//! acknowledgement does not arrive, the master refuses the command, and the replica keeps the result.
//!
//! A full synchronisation brings the open slots of the master. A partial one brings none, and here it
//! does not bring the commands that the replica has missed either.

use crate::check::environment::methods::*;
use crate::check::environment::replication::held::{Acknowledgements, Follower};
use crate::check::explore::StepKind;
use crate::check::scenario::ScriptStep;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::{In, Shell};
use crate::check::world::state::{KeyCell, Label, OperatorPhase, Rest, WorldState};
use crate::check::world::{Move, Step, World};
use crate::state::NodeState;

impl World {
    /// Returns the master and the words of the command, if a replica repeats a SETSLOT in this step.
    pub fn repeated_command(&self, s: &WorldState, step: &Step) -> Option<(usize, String)> {
        let Move::Repeats { operator, .. } = step.what else { return None };
        self.replicated_setslot(s, operator.into()).map(|(master, text)| (master, text.to_owned()))
    }

    /// Returns the master and the words of the next command of an operator, if that is a SETSLOT
    /// which the master replicates.
    pub(crate) fn replicated_setslot(&self, s: &Rest, who: usize) -> Option<(usize, &str)> {
        let operator = s.operators[who];
        let step = self.scripts[who].lines[usize::from(operator.at)].as_ref()?;
        let ScriptStep::Command { at, text, input, .. } = step else { return None };
        (operator.phase == OperatorPhase::Works && self.is_repeated(s, *at, input)).then_some((*at, text))
    }

    /// Returns the input with which a replica repeats the next command of an operator.
    pub(crate) fn repetition(&self, s: &Rest, who: usize) -> In {
        In::Repeats(self.command_number(who, s.operators[who].at.into()))
    }

    /// Finds the steps in which a replica repeats the next command of an operator. Returns `None` if
    /// the master does not replicate that command.
    pub(crate) fn replicas_repeat(
        &self,
        s: &Rest,
        who: usize,
        steps: &mut Events<'_>,
    ) -> Option<Acknowledgements> {
        let (master, _) = self.replicated_setslot(s, who)?;
        let operator = s.operators[who];
        let follower = |node: usize| Follower {
            is_online: self.online_master(s, node) == Some(master),
            has_repeated: operator.repeated >> node & 1 == 1,
        };
        let command = In::Command(self.command_number(who, operator.at.into()));
        let is_refused = || self.contents.step(s.actor(master), command).refused.is_some();
        let now = self.acknowledgements(s, master, operator.repeated != 0, is_refused, follower)?;
        for node in (0..self.shape.nodes).filter(|_| now.may_send) {
            let Follower { is_online, has_repeated } = follower(node);
            let is_next = self.entries_ahead(s, node).is_none_or(<[_]>::is_empty);
            if is_online && !has_repeated && self.open_both(s, node, master) && s.runs(node) && is_next {
                let mut next = s.next();
                next.operators[who].repeated |= 1 << node;
                if !self.shape.has_traffic() {
                    self.copy_keys(&mut next, node, master);
                }
                let what = Move::Repeats { node: node as u8, operator: who as u8 };
                // The replica has executed the earlier writes, so the command sees their keys.
                let outcome = self.contents.step(next.actor(node), self.repetition(s, who));
                self.apply(next, node, outcome, (what, StepKind::Fair), steps);
            }
        }
        Some(now)
    }

    /// Lets a replica that takes a full copy acknowledge the commands that wait at its master. Its stream
    /// begins behind them, so it does not execute them.
    pub(crate) fn skip_sent_setslots(&self, s: &mut Rest, replica: usize, master: usize) {
        let shell = &self.contents.facts(s.nodes[replica].state).shell;
        for who in (0..self.shape.operators).filter(|_| shell.awaits_full_sync && !shell.may_continue) {
            let is_sent = s.operators[who].repeated != 0;
            if is_sent && self.replicated_setslot(s, who).is_some_and(|(at, _)| at == master) {
                s.operators[who].repeated |= 1 << replica;
            }
        }
    }

    /// Returns whether the stream of an online replica has a SETSLOT that only others have executed.
    pub(crate) fn lacks_setslot(&self, s: &Rest, replica: usize) -> bool {
        (0..self.shape.operators).any(|who| {
            let repeated = s.operators[who].repeated;
            repeated != 0
                && repeated >> replica & 1 == 0
                && self.replicated_setslot(s, who).map(|(master, _)| master) == self.online_master(s, replica)
        })
    }

    /// Returns the input that ends the synchronisation of a replica, if it waits for one. After a failover
    /// in its shard that is a partial one, unless the replica has a write that its master lacks.
    pub(crate) fn full_sync(&self, s: &Rest, replica: usize) -> Option<In> {
        let facts = self.contents.facts(s.nodes[replica].state);
        let master = facts.replica_of.filter(|_| facts.shell.awaits_full_sync)?;
        let slots = self.contents.own_slots_of(s.nodes[usize::from(master)].state);
        let is_ahead = |key: &KeyCell| {
            let (own, masters) = (key.memory[replica], key.memory[usize::from(master)]);
            own != masters && (matches!(own, Label::Latest | Label::Foreign) || masters == Label::Old)
        };
        if !facts.shell.may_continue || s.keys.iter().any(is_ahead) {
            return Some(In::FullSync(slots));
        }
        let mut closed = self.contents.own_slots.get(slots).clone();
        closed.migrating.clear();
        closed.importing.clear();
        Some(In::FullSync(self.contents.own_slots.id(closed)))
    }

    /// Finds the step in which a replica with a stream reads the open slots of its master.
    pub(crate) fn reads_open_slots(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        if let Some(input) = self.full_sync(s, node).filter(|_| self.stream_flows(s, node)) {
            self.take_step(s.next(), node, input, (Move::Resync { node: node as u8 }, StepKind::Fair), steps);
        }
    }

    /// Ends the commands that wait at a master whose process ends. The operators send them again.
    pub(crate) fn drop_waiting_setslots(&self, s: &mut Rest, master: usize) {
        for who in 0..self.shape.operators {
            if self.replicated_setslot(s, who).is_some_and(|(at, _)| at == master) {
                s.operators[who].repeated = 0;
            }
        }
    }

    /// Takes the replicas of a master offline that starts again. Each needs a full synchronisation.
    pub(crate) fn replicas_await_sync(&self, s: &mut Rest, master: usize) {
        let replicates = |node: usize| self.contents.configs[node].rules.setslot_is_replicated;
        for node in (0..self.shape.nodes).filter(|&node| replicates(node) && replicates(master)) {
            let cell = &mut s.nodes[node];
            if self.contents.outline(cell.state).replica_of == Some(master as u8) && !cell.life.has_ended() {
                let facts = self.contents.facts(cell.state);
                let shell = Shell { awaits_full_sync: true, may_continue: false, ..facts.shell.clone() };
                cell.state = self.contents.intern_with(NodeState::clone(&facts.state), shell);
            }
        }
    }

    fn online_master(&self, s: &Rest, replica: usize) -> Option<usize> {
        let state = s.nodes[replica].state;
        let master = self
            .contents
            .outline(state)
            .replica_of
            .filter(|&master| self.source_of_data(s, replica) == Some(master))?;
        let is_online = self.contents.configs[replica].rules.setslot_is_replicated
            && !self.contents.facts(state).shell.awaits_full_sync
            && !s.nodes[replica].life.has_ended()
            && (!self.shape.has_traffic()
                || self.online(s, replica).is_some_and(|it| it.source == usize::from(master)));
        is_online.then_some(master.into())
    }
}
