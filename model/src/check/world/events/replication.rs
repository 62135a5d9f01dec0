//! The steps in which a replica gets data from the server at the address of its master.

use crate::check::explore::StepKind;
use crate::check::world::shell::In;
use crate::check::world::state::Rest;
use crate::check::world::store::successors::Events;
use crate::check::world::{Move, World};
use crate::protocol::manual_failover::ManualFailover;

impl World {
    /// Finds the step in which a replica replaces its data by that of its master, or by that of a
    /// node that it takes for its master.
    pub(crate) fn copies_data(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let Some(source) = self.source_of_data(s, node) else { return };
        let mut next = s.next();
        // In a world with jobs, keys come only with the stream.
        if !self.shape.jobs {
            self.copy_keys(&mut next, node, source.into());
        }
        let at = node as u8;
        if self.contents.facts(s.nodes[node].state).replica_of != Some(source) {
            return steps.add(Move::WrongResync { node: at, there: source }, StepKind::Fair, &mut next);
        }
        self.skip_sent_setslots(&mut next, node, source.into());
        let doing = (Move::Resync { node: at }, StepKind::Fair);
        match self.full_sync(s, node).or_else(|| self.told_of_slots(s, source)) {
            Some(told) => self.take_step(next, node, told, doing, steps),
            None => steps.add(doing.0, doing.1, &mut next),
        }
    }

    /// Gives a replica the keys of another node.
    pub(crate) fn copy_keys(&self, s: &mut Rest, node: usize, source: usize) {
        for key in &mut s.keys {
            key.memory[node] = key.memory[source];
            if self.shape.disks {
                key.disk[node] = key.memory[node];
            }
        }
    }

    /// Returns the running node from which a replica accepts data now.
    pub(crate) fn source_of_data(&self, s: &Rest, node: usize) -> Option<u8> {
        let facts = self.contents.facts(s.nodes[node].state);
        let master = facts.replica_of.filter(|master| facts.without_address >> master & 1 == 0)?;
        let Some(&(_, there)) = facts.wrong_addresses.iter().find(|(peer, _)| *peer == master) else {
            return s.runs(master.into()).then_some(master);
        };
        let takes_any = facts.state.required_name_of_master(&self.contents.configs[node].rules).is_none();
        let other = usize::from(there);
        (takes_any && other != node && other < self.shape.nodes && s.runs(other)).then_some(there)
    }

    /// Finds the step in which a replica that waits for all data of its master has them.
    pub(crate) fn catches_up(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let (cell, facts) = (s.nodes[node], self.contents.facts(s.nodes[node].state));
        // The replication stream also contains the slots of the master.
        let has_all = |master: u8| {
            let changes = |told| self.contents.step(s.actor(node), told).changes(cell.state);
            let is_told = self.told_of_slots(s, master).is_none_or(|told| !changes(told));
            is_told
                && !facts.shell.awaits_full_sync
                && !self.lacks_setslot(s, node)
                && s.keys.iter().all(|k| k.memory[node] == k.memory[usize::from(master)])
        };
        let waits = matches!(facts.manual, ManualFailover::CatchingUp(_))
            || facts.state.is_outdated() && facts.replica_of.is_some_and(|m| s.runs(usize::from(m)));
        if waits && facts.replica_of.is_some_and(has_all) {
            let doing = (Move::HasAllData { node: node as u8 }, StepKind::Fair);
            self.take_step(s.next(), node, In::HasAllData, doing, steps);
        }
    }

    /// Returns what a master tells its replicas of its slots, if its rules say so. If an operator is
    /// about to give it slots, these are included. A real master that has stopped all writes does
    /// not report a slot that it loses then. Here its replica hears of the loss.
    pub(crate) fn told_of_slots(&self, s: &Rest, master: u8) -> Option<In> {
        let master = usize::from(master);
        if !self.contents.configs[master].rules.replicas_know_open_slots {
            return None;
        }
        let mut before_commands = (0..self.shape.operators).filter_map(|who| self.told_before(s, who));
        let before = before_commands.find(|(at, _)| *at == master).map(|(_, told)| told);
        Some(before.unwrap_or_else(|| In::MasterSlots(self.contents.own_slots_of(s.nodes[master].state))))
    }
}
