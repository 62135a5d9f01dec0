//! What the properties mean in a world with jobs. There, a slot changes its owner without an election,
//! and nodes keep copies of keys that they do not serve.

use crate::check::environment::methods::*;
use crate::check::properties::Violation;
use crate::check::world::World;
use crate::check::world::state::{Label, Life, Rest};
use crate::types::slot::Slot;

impl World {
    /// The part of L5 that is about jobs. If exactly one running node claims a slot, no running node
    /// has a job for it. No replica keeps a key that its master lacks, and no master keeps a key of a
    /// slot that it neither owns nor imports. No job has crashed its node, and no record of a hand-over is left.
    pub(crate) fn left_by_jobs(&self, s: &Rest) -> Violation {
        if let Some(node) = (0..self.shape.nodes as u8).find(|node| self.traffic(s).aborted >> node & 1 == 1)
        {
            return Some(format!(
                "{} has crashed, because an assertion about a job has failed",
                self.name(node)
            ));
        }
        let running = || (0..self.shape.nodes).filter(|&node| s.nodes[node].life == Life::Up);
        let facts = |node: usize| self.contents.facts(s.nodes[node].state);
        let claims = |node: usize, slot: Slot| facts(node).own >> slot.index() & 1 == 1;
        let is_settled = |slot: &Slot| running().filter(|&node| claims(node, *slot)).count() == 1;
        // A replica hears nothing more from a master that is gone. L4 asks for its promotion.
        let is_orphan = |node: usize| {
            facts(node).replica_of.is_some_and(|master| s.nodes[usize::from(master)].life != Life::Up)
        };
        running().filter(|&node| !is_orphan(node)).find_map(|node| {
            let (name, state) = (self.name(node as u8), &facts(node).state);
            // Redis keeps a failed export, which does nothing any more.
            let mut jobs = state.jobs().iter().filter(|job| !is_only_listed(job));
            let open = jobs.find_map(|job| Some((job.slots.iter().find(is_settled)?, job.stage.name())));
            if let Some((slot, stage)) = open {
                return Some(format!("{name} still has a job for slot {slot}, in the state `{stage}`"));
            }
            // A record that is not open stays for a dead node, until that node is forgotten.
            let is_left =
                |it: &&crate::migration::Handover| it.is_open() || running().count() == self.shape.nodes;
            if let Some(slot) =
                state.handovers().iter().filter(is_left).find_map(|it| it.terms().slots.iter().next())
            {
                return Some(format!("{name} still has the record of a hand-over of slot {slot}"));
            }
            self.scenario.keys.iter().zip(&s.keys).find_map(|(spec, key)| {
                let slot = Slot::new(spec.slot);
                let belongs = match facts(node).replica_of {
                    Some(master) => key.memory[usize::from(master)] != Label::None,
                    None => claims(node, slot) || state.importing().contains_key(&slot),
                };
                (key.memory[node] != Label::None && !belongs && is_settled(&slot)).then(|| {
                    format!("{name} keeps {}, a key of slot {slot}, which it does not serve", spec.name)
                })
            })
        })
    }

    /// Returns the copy of a key in the memory of a node. With streams, a node that is down has that of its files.
    fn kept(&self, s: &Rest, node: usize, key: usize) -> Label {
        if !self.shape.streams || !s.nodes[node].life.has_ended() {
            return s.keys[key].memory[node];
        }
        self.shards(s).value(self.data(s, node).keys, key)
    }

    /// S10 for a step in which a node deletes keys. It may delete the latest value of a key only if a
    /// node has it that claims the slot, or that can replace a dead node which does. A node that cleans
    /// up after an import is not to blame if the shard of the owner is dead.
    pub(crate) fn deletes_needed_key(&self, from: &Rest, to: &Rest, node: usize) -> Violation {
        let facts = |s: &Rest, n: usize| self.contents.facts(s.nodes[n].state);
        let lives = |n: usize| to.nodes[n].life != Life::Dead;
        let nodes = || 0..self.shape.nodes;
        if facts(from, node).replica_of.is_some() && facts(to, node).replica_of.is_some() {
            return None;
        }
        self.scenario.keys.iter().enumerate().find_map(|(k, spec)| {
            let was_down = from.nodes[node].life.has_ended();
            let had = if was_down && !self.shape.streams {
                from.keys[k].disk[node]
            } else {
                self.kept(from, node, k)
            };
            if had != Label::Latest || to.keys[k].memory[node] != Label::None || !to.keys[k].written {
                return None;
            }
            let claims = |s: &Rest, n: usize| facts(s, n).own >> spec.slot & 1 == 1;
            let mut owners = nodes().filter(|&n| claims(to, n));
            let is_kept =
                self.owner_keeps(to, Slot::new(spec.slot), &lives, &|n| self.kept(to, n, k) == Label::Latest);
            let is_other_shard = |owner: usize| facts(from, node).replica_of != Some(owner as u8);
            let is_cleanup = !claims(from, node)
                && owners.clone().next().is_some()
                && owners.all(|owner| !lives(owner) && is_other_shard(owner));
            (!is_kept && !is_cleanup).then(|| {
                let (name, slot) = (self.name(node as u8), spec.slot);
                format!("{name} deletes {}, whose latest value is not where slot {slot} is served", spec.name)
            })
        })
    }
}

/// Returns whether a job has ended, and stays only so that an operator can read its error.
fn is_only_listed(job: &crate::migration::Job) -> bool {
    job.stage == crate::migration::Stage::Failed && job.role == crate::migration::Role::Source
}
