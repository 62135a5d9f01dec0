//! What a promotion does to the writes that the replica lacks, in a world that excuses lag (S6m).

use crate::check::scenario::ScriptStep;
use crate::check::world::World;
use crate::check::world::state::{KeyCell, Label, Rest};
use crate::input::Input;
use crate::protocol::manual_failover::ManualFailover;
use crate::types::slot::Slot;
use crate::vocabulary::command::{Command, Failover};

impl World {
    /// Excuses the writes that a replica did not have when it replaced its master, because
    /// replication is asynchronous. From then on the data of the replica counts as what clients
    /// were told. Nothing is excused if the master had stopped all writes for the replica, or if a
    /// replica of the slot's former owner had the write.
    pub(crate) fn excuse_lag(&self, before: &Rest, next: &mut Rest, node: usize) {
        let (old, new) =
            (self.contents.facts(before.nodes[node].state), self.contents.facts(next.nodes[node].state));
        let Some(master) = old.replica_of.map(usize::from).filter(|_| new.replica_of.is_none()) else {
            return;
        };
        let forces = |step: &Option<ScriptStep>| {
            let Some(ScriptStep::Command { input: Input::Command { command, .. }, .. }) = step else {
                return false;
            };
            matches!(command, Command::Failover(Failover::Force | Failover::Takeover))
        };
        let is_agreed =
            old.manual == ManualFailover::Ready && !self.scripts.iter().flat_map(|it| &it.lines).any(forces);
        // The master may have had the only copy of a key whose slot it was importing.
        let last = &self.contents.facts(before.nodes[master].state).state;
        let imported = |slot: u16| last.importing().contains_key(&Slot::new(slot));
        let elsewhere =
            |key: &KeyCell| (0..self.shape.nodes).any(|n| n != master && key.memory[n] == Label::Latest);
        let taken = |slot: u16| new.own >> slot & 1 == 1;
        for (k, spec) in self.scenario.keys.iter().enumerate() {
            let is_moved = self.shape.jobs && !self.may_be_lag(before, next, (master, node), k);
            let key = &mut next.keys[k];
            if is_moved || !(taken(spec.slot) || imported(spec.slot) && !elsewhere(key)) {
                continue;
            }
            let (there, here) = (key.memory[master], key.memory[node]);
            let was_last = there == if key.written { Label::Latest } else { Label::None };
            if is_agreed || !was_last || there == here || key.confirmed {
                continue;
            }
            self.tried.write_excused();
            // The target of a job may have the lost change, and take the slot later. A master with a greater
            // epoch keeps the slot. So both the change and the data of the replica are right from now on.
            let stays = before.runs(master)
                && last.myself().slots.contains(Slot::new(spec.slot))
                && last.myself().config_epoch > new.state.myself().config_epoch;
            let may_last = self.shape.jobs || stays;
            key.written = here != Label::None && (key.written || !may_last);
            let relabel = |copy: Label| match copy {
                Label::Latest if !may_last => Label::Old,
                copy if copy == here && copy != Label::None => Label::Latest,
                copy => copy,
            };
            key.memory.iter_mut().chain(&mut key.disk).for_each(|copy| *copy = relabel(*copy));
            key.memory[node] = if here == Label::None { Label::None } else { Label::Latest };
            if self.shape.jobs {
                self.relabel(next, k, &relabel);
            }
            // The excuse is for the last write, and not for the moved value, which only a journal still has.
            if here == Label::None && next.journalled(k).next().is_some() {
                next.journalled(k).for_each(|copy| *copy = Label::Latest);
                next.keys[k].written = true;
            }
        }
    }

    /// Returns whether lag can explain that a promoted replica differs from its master in a key. It
    /// cannot if the master had given the slot away, or if the promotion itself deletes the key.
    fn may_be_lag(&self, before: &Rest, after: &Rest, (master, replica): (usize, usize), key: usize) -> bool {
        let spec = &self.scenario.keys[key];
        let facts = self.contents.facts(before.nodes[master].state);
        let had_slot =
            facts.own >> spec.slot & 1 == 1 || facts.state.importing().contains_key(&Slot::new(spec.slot));
        had_slot && before.keys[key].memory[replica] == after.keys[key].memory[replica]
    }
}
