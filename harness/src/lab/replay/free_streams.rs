//! Keeps replicas behind their masters in a replay without [data lines](super::data), where each stream
//! flows at once unless it is cut.

use slotproof_model::Slot;
use slotproof_model::check::properties::Copy;
use slotproof_model::check::world::WorldState;

use super::player::Player;
use super::{Trouble, time};

impl Player<'_> {
    /// Cuts the connections of replicas that must not hear of this step at their masters. A real
    /// replica hears of it at once. In the story such a replica replaces its master without it.
    pub(super) fn cut_streams(&mut self, n: usize) -> Result<(), Trouble> {
        for replica in 0..self.stage.ids.len() {
            let Some(master) = self.master_of(n, replica) else { continue };
            if self.cut_off.contains(&replica) || !self.misses(n, replica, master) {
                continue;
            }
            self.cut_stream(replica, master)?;
        }
        Ok(())
    }

    fn cut_stream(&mut self, replica: usize, master: usize) -> Result<(), Trouble> {
        // The replica can't connect again, because the master has no password.
        self.stage.set(replica, "masterauth", "none")?;
        self.stage.cluster.nodes[master].ask("CLIENT KILL TYPE replica")?;
        let node = &self.stage.cluster.nodes[replica];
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
                    self.cut_stream(replica, master)?;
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
        let promotion = (n + 1..self.states.len())
            .find(|&at| world.is_up(self.states[at], replica) && self.master_of(at, replica).is_none());
        let Some(end) = promotion else { return false };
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
                    && (n + 1..=end).all(|at| copy(key, at, replica) == Some(Copy::Old))
        }) || rules.replicas_know_open_slots
            && (0..scenario.slots).any(|slot| {
                never(&|at, node| {
                    let states = world.node_states(self.states[at]);
                    states[node].0.owner(Slot::new(slot)).is_some_and(|owner| owner.id == id)
                })
            })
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
