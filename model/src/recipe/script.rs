//! Writes steps as lines of the script of an operator in a world.

use super::agreement::AGREED;
use super::{Atomic, Epochs, Refusal, SlotMove, Step, Wait};
use crate::types::id::NodeId;

/// What has happened before a script begins. It decides which refusals the script tolerates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Attempt {
    /// Each refusal stops the operator, as it stops a shell script.
    Strict,
    /// No step was done before. A master can only refuse because it has become a replica.
    First,
    /// An earlier attempt was interrupted.
    Again,
    /// A replica has replaced a master, so a key may be at both masters. The tool compares such copies,
    /// and replaces that of the target if they are equal. **The script replaces it in any case**, so it
    /// stands for the tool only while no client changes the key.
    AfterReplacement,
}

/// Writes the steps for one slot of a world.
#[derive(Clone, Copy)]
pub struct Script<'a> {
    slot: usize,
    name: &'a dyn Fn(&NodeId) -> String,
    attempt: Attempt,
}

impl<'a> Script<'a> {
    /// Takes the number of the slot in the world, and a function that gives the name of a node there.
    pub fn new(slot: usize, name: &'a dyn Fn(&NodeId) -> String, attempt: Attempt) -> Self {
        Self { slot, name, attempt }
    }

    /// Returns the lines of these steps, without those for which [`Self::line`] has none.
    pub fn lines(&self, steps: &[Step]) -> Vec<String> {
        steps.iter().filter_map(|step| self.line(step)).collect()
    }

    /// Returns the line of a step. A wait for replication has none: the operator of a world goes on at once,
    /// so the world has all orders of events that the wait allows, and more.
    pub fn line(&self, step: &Step) -> Option<String> {
        let (slot, name) = (self.slot, self.name);
        Some(match step {
            Step::Send { at, command, tolerated } => {
                let may_refuse = tolerated.is_some_and(|refusal| match self.attempt {
                    Attempt::Strict => false,
                    Attempt::First => refusal == Refusal::NotMaster,
                    Attempt::Again | Attempt::AfterReplacement => true,
                });
                let mark = if may_refuse { "?" } else { "" };
                format!("{}{mark}: {}", name(at), command.text(&slot.to_string(), name))
            }
            Step::MoveKeys { from, to }
            | Step::MoveKeysWithJournal { from, to }
            | Step::GatherKeys { from, to } => {
                let option = if self.attempt == Attempt::AfterReplacement { " REPLACE" } else { "" };
                let journal = if matches!(step, Step::MoveKeysWithJournal { .. }) { " JOURNAL" } else { "" };
                format!("{} -> {}: MOVE {slot}{option}{journal}", name(from), name(to))
            }
            Step::DeleteOldCopies { .. } if self.attempt != Attempt::AfterReplacement => return None,
            Step::DeleteOldCopies { from, to } => format!("{} -> {}: DROP {slot}", name(from), name(to)),
            Step::Wait(Wait::Agreement) => format!("settle {AGREED}"),
            Step::Wait(wait) => format!("wait {}", self.condition(wait)?),
        })
    }

    /// Returns the line that starts a job. After an interrupted attempt the slot may have moved already, so
    /// the command may be refused.
    pub fn start(&self, atomic: Atomic, from: NodeId, to: NodeId) -> String {
        let (slot, name) = (self.slot, self.name);
        let mark = if matches!(self.attempt, Attempt::Strict | Attempt::First) { "" } else { "?" };
        let command = atomic.start(&format!("{slot} {slot}"), &name(&to));
        format!("{}{mark}: {command}", name(&atomic.asks(from, to)))
    }

    /// Returns the condition of a wait, if a world has one for it.
    pub fn condition(&self, wait: &Wait) -> Option<String> {
        let name = self.name;
        Some(match wait {
            Wait::Epochs { from, to } => {
                let (from, to) = (name(from), name(to));
                format!("{from}.up && {to}.up && {}", Epochs::condition(&from, &to))
            }
            Wait::Replica(_) | Wait::AllReplicas(_) => return None,
            Wait::Agreement => AGREED.into(),
            Wait::KnowsOwner { by, owner } => {
                let (by, owner, slot) = (name(by), name(owner), self.slot);
                let errs =
                    format!("{by}.owner({slot}) != {owner} || {by}.sees({owner}).epoch < {owner}.epoch");
                format!("{owner}.up && !({by}.up && ({errs}))")
            }
            Wait::KnowsMaster { by, master } => {
                format!("{0}.is_master && {1}.sees({0}).is_master", name(master), name(by))
            }
            Wait::Demoted(master) => format!("{0}.up && !{0}.is_master", name(master)),
            Wait::Up(master) => format!("{}.cluster_ok", name(master)),
        })
    }

    /// Returns the condition under which [`SlotMove::slots_to_correct`] has the slot.
    pub fn needs_correction(&self, recipe: &SlotMove) -> String {
        let (from, to, slot) = ((self.name)(&recipe.from), (self.name)(&recipe.to), self.slot);
        format!("{to}.importing({slot}) != null && {from}.claims({slot}) && {to}.owner({slot}) != {from}")
    }
}
