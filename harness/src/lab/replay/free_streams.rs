//! Keeps replicas behind their masters in a replay without [data lines](super::data), where each stream
//! flows at once unless it is cut.

use slotproof_model::Slot;
use slotproof_model::check::properties::Copy;
use slotproof_model::check::world::{Deed, WorldState};

use super::player::Player;
use super::{Trouble, time};

impl Player<'_> {
    /// Cuts the connections of replicas that must not hear of this step at their masters. A real
    /// replica hears of it at once. In the story such a replica replaces its master without it.
    pub(super) fn cut_streams(&mut self, n: usize) -> Result<(), Trouble> {
        for replica in 0..self.stage.ids.len() {
            let Some(master) = self.master_of(n, replica) else { continue };
            let misses = self.misses(n, replica, master) || self.misses_new_master(n, replica);
            if misses && !self.cut_off.contains(&replica) {
                self.cut_stream(replica)?;
            }
        }
        Ok(())
    }

    /// Whether the stream of a replica of this master is cut in the present step.
    pub(super) fn has_cut_off_replica(&self, master: usize) -> bool {
        self.cut_off.iter().any(|&replica| self.master_of(self.begun.len() - 1, replica) == Some(master))
    }

    fn cut_stream(&mut self, replica: usize) -> Result<(), Trouble> {
        // The replica can't connect again, because the master has no password.
        self.stage.set(replica, "masterauth", "none")?;
        let node = &self.stage.cluster.nodes[replica];
        // The master may be blocked in a MIGRATE.
        node.ask("CLIENT KILL TYPE master")?;
        time::wait("the replica loses its master", || {
            let info = node.ask("INFO replication")?.text().unwrap_or_default();
            Ok(info.contains("master_link_status:down"))
        })?;
        self.cut_off.push(replica);
        Ok(())
    }

    /// Brings about replicas that have an old value of a key in all of the story. Such a replica gets
    /// the first value, is cut off, and misses the second one.
    pub(super) fn leave_replicas_behind(&mut self) -> Result<(), Trouble> {
        for key in 0..self.stage.keys.len() {
            for replica in 0..self.stage.ids.len() {
                let is_old =
                    |state: &&WorldState| self.stage.world.copies(state, key)[replica] == Some(Copy::Old);
                let Some(master) = self.master_of(0, replica).filter(|_| self.states.iter().all(is_old))
                else {
                    continue;
                };
                if !self.cut_off.contains(&replica) {
                    self.cut_stream(replica)?;
                }
                let value = format!("not at {}", self.name(replica));
                self.stage.request(master, &["SET", &self.stage.keys[key], &value], false)?.ok()?;
                self.stage.latest[key] = Vec::from_iter(self.stage.digest(master, key)?);
            }
        }
        Ok(())
    }

    /// Whether a master gets, changes or deletes a key in this step, or gets a slot, and the replica
    /// does not know of it until it replaces the master. Slots are in the stream only if the rules say
    /// so.
    fn misses(&self, n: usize, replica: usize, master: usize) -> bool {
        let world = self.stage.world;
        let Some(end) = self.promotion(n, replica) else { return false };
        let never = |knows: &dyn Fn(usize, usize) -> bool| {
            knows(n + 1, master) && !knows(n, master) && (n + 1..=end).all(|at| !knows(at, replica))
        };
        let (scenario, rules) = (world.scenario(), self.stage.rules_of(master));
        let id = self.stage.ids[master];
        let copy = |key, at: usize, node: usize| world.copies(self.states[at], key)[node];
        (0..self.stage.keys.len()).any(|key| {
            never(&|at, node| copy(key, at, node) == Some(Copy::Latest))
                || never(&|at, node| copy(key, at, node).is_none())
                || copy(key, n, replica) == Some(Copy::Latest)
                    && copy(key, n + 1, master) == Some(Copy::Latest)
                    // If the promotion excuses the lost write, the old value counts as the latest one.
                    && (n + 1..end.max(n + 2)).all(|at| copy(key, at, replica) == Some(Copy::Old))
                    && !self.copies_between(n, end, replica)
        }) || rules.replicas_know_open_slots
            && (0..scenario.slots).any(|slot| {
                never(&|at, node| {
                    let states = world.node_states(self.states[at]);
                    states[node].0.owner(Slot::new(slot)).is_some_and(|owner| owner.id == id)
                })
            })
    }

    /// Whether a replica gets another master in this step, and replaces it without having copied its data.
    fn misses_new_master(&self, n: usize, replica: usize) -> bool {
        let new = self.master_of(n + 1, replica).filter(|&it| Some(it) != self.master_of(n, replica));
        let Some((master, end)) = new.zip(self.promotion(n, replica)) else { return false };
        let mut copies =
            (0..self.stage.keys.len()).map(|key| self.stage.world.copies(self.states[n + 1], key));
        copies.any(|it| it[master] != it[replica]) && !self.copies_between(n, end, replica)
    }

    /// Returns the first state after a step in which a node runs as a master.
    fn promotion(&self, n: usize, node: usize) -> Option<usize> {
        (n + 1..self.states.len())
            .find(|&at| self.stage.world.is_up(self.states[at], node) && self.master_of(at, node).is_none())
    }

    fn copies_between(&self, first: usize, end: usize, node: usize) -> bool {
        self.deeds[first..end]
            .iter()
            .any(|it| [Deed::Copies { node }, Deed::HasAllData { node }].contains(it))
    }

    /// Notes the values that real replicas may get in a step, although the story lets them copy later or never.
    pub(super) fn note_early_values(&mut self, n: usize) {
        let early = &mut self.stage.early_values;
        early.retain(|&(node, _)| self.deeds[n] != Deed::Copies { node });
        for replica in (0..self.stage.ids.len()).filter(|it| !self.cut_off.contains(it)) {
            let Some(master) = self.master_of(n + 1, replica) else { continue };
            for key in 0..self.stage.keys.len() {
                let copies = self.stage.world.copies(self.states[n + 1], key);
                if copies[master].is_some() && copies[master] != copies[replica] {
                    self.stage.early_values.insert((replica, key));
                }
            }
        }
    }

    /// Lets a replica take a full copy, if it is to drop a key in this step that no stream deletes. Redis 7.0
    /// does not replicate the deletion of a lost slot's keys.
    pub(super) fn copy_in_full(&self, n: usize, replica: usize) -> Result<(), Trouble> {
        let (stage, after) = (&self.stage, self.states[n + 1]);
        let master = self.master_of(n, replica).filter(|&it| stage.answers(after, it));
        let Some(master) = master.filter(|&it| !stage.rules_of(it).lost_keys_stay_deleted) else {
            return Ok(());
        };
        let is_served = |key: usize| {
            let slot = Slot::new(stage.world.scenario().keys[key].slot);
            stage.world.node_states(after)[master].0.myself().slots.contains(slot)
        };
        for key in (0..stage.keys.len()).filter(|&key| stage.world.copies(after, key)[replica].is_none()) {
            if stage.servers[master].is_some() && !is_served(key) && stage.digest(replica, key)?.is_some() {
                stage.text(master, &["DEBUG", "CHANGE-REPL-ID"])?;
                return Ok(stage.text(replica, &["CLIENT", "KILL", "TYPE", "master"]).map(drop)?);
            }
        }
        Ok(())
    }

    /// Lets replicas follow a master again after they have been promoted.
    pub(super) fn mend_streams(&mut self, n: usize) -> Result<(), Trouble> {
        let is_promoted = |replica: &usize| self.master_of(n + 1, *replica).is_none();
        let promoted: Vec<usize> = self.cut_off.iter().copied().filter(is_promoted).collect();
        for &replica in &promoted {
            self.stage.cluster.nodes[replica].connect()?.ask(&["CONFIG", "SET", "masterauth", ""])?;
        }
        self.cut_off.retain(|replica| !promoted.contains(replica));
        Ok(())
    }
}
