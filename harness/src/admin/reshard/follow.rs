//! Executes the steps of a recipe on real nodes, for one slot or for a group of slots.

use slotproof_model::NodeId;
use slotproof_model::recipe::{Reaction, Refusal, SlotMove, Stage, Step, Wait};

use super::ahead::EPOCHS;
use super::confirm::{RETRY_PAUSE, Retries, lacks_replica};
use super::setslot::{outcome, words};
use super::waits::{pause, stopped_if, tell_all};
use super::{MoveStep, Observer, Operator};
use crate::admin::manager::{Move, set_of};
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

impl Operator {
    /// Follows the recipe of a move for slots with one source and one target. Returns the slots that are
    /// not done, because a group leaves out those whose keys need a closer look.
    ///
    /// # Errors
    /// When anything is not as expected, or the observer stops the operator.
    pub(super) fn follow(
        &mut self,
        group: Vec<Move>,
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> Result<Vec<Move>> {
        let ended = self.follow_stages(group, keys, observer);
        if ended.is_err() || !self.keep_only_next_slot() {
            self.forget_ahead();
        }
        ended
    }

    fn follow_stages(
        &mut self,
        mut group: Vec<Move>,
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> Result<Vec<Move>> {
        let Some(first) = group.first().cloned() else { return Ok(group) };
        self.pace.turn_to(&first);
        let prepared = self.guard.prepared.take().filter(|(it, _)| *it == first);
        let recipe = prepared
            .map_or_else(|| self.recipe(&first), |(_, recipe)| Ok(recipe))?
            .with_others(self.other_masters(&first));
        if group.len() > 1 && self.guard.has_replicas() {
            return Ok(group);
        }
        let (mut refusals, mut left, mut next_stage) = (Vec::new(), Vec::new(), None);
        let keys_before = *keys;
        // A wait before the keys would leave their list outdated.
        let lists_early = matches!(recipe.steps_of(&[Stage::Keys])[..], [Step::DeleteOldCopies { .. }, _]);
        for (stage, steps) in recipe.stages() {
            if next_stage.is_some_and(|next| next != stage) {
                continue;
            }
            next_stage = None;
            // The first check leaves no slot open. After the second one, no key can be new at the source.
            match stage {
                Stage::Importing => self.require_databases(&first)?,
                Stage::NodeAtTarget => self.require_empty_source(&first.from, &group)?,
                _ => {}
            }
            if stage == Stage::NodeAtTarget && !recipe.replicas.is_empty() {
                self.guard.claimants.insert(first.to);
            }
            if stage == Stage::Migrating {
                self.close_journal(&first, observer)?;
            }
            if let ([it], true) = (&group[..], self.guard.covers(&first)) {
                self.ask_ahead_of_stage(it, stage, &steps);
                // The source answers in order, so it lists the keys when no new one can arise.
                if stage == Stage::Migrating && lists_early {
                    self.ask_ahead_of_keys(it);
                }
            }
            for step in steps {
                match (step, &group[..]) {
                    _ if recipe.skips(&step, &refusals, *keys > keys_before) => {}
                    (Step::DeleteOldCopies { .. }, _) => self.delete_old_copies(&first, observer)?,
                    (Step::MoveKeysWithJournal { .. }, [it]) => {
                        stopped_if(self.with_journal(it, |operator| operator.all_keys(it, keys, observer))?)?;
                    }
                    (Step::MoveKeys { .. }, [it]) => stopped_if(self.all_keys(it, keys, observer)?)?,
                    (Step::MoveKeys { from, .. }, _) => {
                        let held = self.keys_of_all(&group, &from, keys, observer)?;
                        (left, group) = group.into_iter().partition(|it| held.contains_key(&it.slot));
                        if group.is_empty() {
                            return Ok(left);
                        }
                    }
                    (Step::Send { at, .. }, _) if stage == Stage::NodeAtOthers => {
                        let told = self.step(&group, &step, observer);
                        self.or_by_gossip(at, told.map(drop))?;
                    }
                    _ => {
                        if let Some(refusal) = self.step(&group, &step, observer)? {
                            self.forget_ahead();
                            next_stage = self.react(&group, recipe.reaction(stage, &refusals), observer)?;
                            refusals.push(refusal);
                        }
                    }
                }
            }
            match stage {
                Stage::Migrating | Stage::NodeAtOthers => {}
                Stage::Keys => self.forget_ahead_but(&EPOCHS),
                _ => self.forget_ahead(),
            }
            if stage == Stage::Keys {
                group.iter().try_for_each(|it| self.account_for_broken(it))?;
            }
            if stage == Stage::NodeAtTarget {
                self.note_departure(&first);
            }
            if stage == Stage::NodeAtSource {
                self.guard.claimants.remove(&first.to);
            }
            reported(stage).map_or(Ok(()), |done| tell_all(&group, observer, &done))?;
        }
        Ok(left)
    }

    /// Sends the first requests of a guarded stage to all its nodes at the same time.
    fn ask_ahead_of_stage(&mut self, it: &Move, stage: Stage, steps: &[Step]) {
        match (stage, steps) {
            (Stage::Migrating, [_]) => self.send_ahead(it, steps),
            (Stage::NodeAtTarget, [Step::Wait(Wait::Epochs { from, to }), ..]) => {
                for id in [from, to] {
                    let master = self.masters.get_mut(id).filter(|it| !it.has_asked_ahead(&EPOCHS));
                    master.into_iter().for_each(|it| it.ask_ahead(&[EPOCHS.into()]));
                }
            }
            (Stage::NodeAtSource, [Step::Wait(Wait::KnowsOwner { by, owner }), ..]) => {
                let view = [vec!["CLUSTER", "NODES"]];
                self.ask_ahead(owner, &view);
                self.guard.watched.get_mut(by).into_iter().for_each(|replica| replica.ask_ahead(&view));
            }
            // The other masters learn the owner by gossip too, so their order does not matter.
            (Stage::NodeAtOthers, _) => {
                self.send_ahead(it, steps);
                self.ask_ahead_between_slots(it);
            }
            _ => {}
        }
    }

    fn send_ahead(&mut self, it: &Move, steps: &[Step]) {
        for step in steps {
            if let Step::Send { at, command, .. } = step {
                self.ask_ahead(at, &[words(command, it.slot).iter().map(String::as_str).collect()]);
            }
        }
    }

    /// Acts on a tolerated refusal. Returns the next stage, if some are skipped.
    fn react(&mut self, group: &[Move], reaction: Reaction, observer: Observer<'_>) -> Result<Option<Stage>> {
        let Some(it @ Move { from, to, .. }) = group.first() else { return Ok(None) };
        match reaction {
            Reaction::SkipIfSourceFollows(stage) if self.follows_target(it) => {
                self.close_at_successor(group, observer)?;
                return Ok(Some(stage));
            }
            Reaction::CancelUnlessInherited(step) if !self.inherits(it) => {
                self.step(group, &step, observer)?;
                return Err(failed(format!("neither {from} nor {to} owns it")));
            }
            Reaction::CloseAtSuccessor => self.close_at_successor(group, observer)?,
            Reaction::GoOn | Reaction::SkipIfSourceFollows(_) | Reaction::CancelUnlessInherited(_) => {}
            other => return Err(unknown(&other)),
        }
        Ok(None)
    }

    /// Closes moved slots at the replica that has replaced the source, if there is one.
    fn close_at_successor(&mut self, group: &[Move], observer: Observer<'_>) -> Result<()> {
        let Some(first) = group.first() else { return Ok(()) };
        if let Some(now) = self.next_source(first, observer)? {
            let group: Vec<Move> = group.iter().map(|it| Move { slot: it.slot, ..now }).collect();
            self.step(&group, &SlotMove::new(now.from, now.to).closing(), observer)?;
        }
        Ok(())
    }

    /// Sends a command for these slots, or waits. Returns the refusal if the step tolerates it.
    pub(super) fn step(
        &mut self,
        group: &[Move],
        step: &Step,
        observer: Observer<'_>,
    ) -> Result<Option<Refusal>> {
        let Some(it) = group.first() else { return Ok(None) };
        match *step {
            // A refusal that is about one slot says nothing about the others.
            Step::Send { at, command, tolerated } if group.len() > 1 => {
                let tolerated = tolerated.filter(|refusal| *refusal == Refusal::NotMaster);
                self.master(&at)?.send_for_all(&set_of(group.iter().map(|it| it.slot)), &command, tolerated)
            }
            Step::Send { at, command, tolerated } => {
                let (master, words) = (self.master(&at)?, words(&command, it.slot));
                let (takes_part, mut retries) = (at == it.from || at == it.to, Retries::default());
                loop {
                    match master.call_until_replaced(&words, &mut |time| pause(it, observer, time))? {
                        Value::Error(e) if takes_part && lacks_replica(&e) => {
                            retries.allow(master, &words[1..words.len().min(4)].join(" "), &e)?;
                            pause(it, observer, RETRY_PAUSE)?;
                        }
                        reply => return outcome(master, &words, &reply, &command, tolerated),
                    }
                }
            }
            Step::Wait(wait) => self.wait(it, wait, observer).map(|()| None),
            other => Err(unknown(&other)),
        }
    }

    /// Waits for a condition of a recipe. The observer hears of it as a wait of `it`.
    pub(super) fn wait(&mut self, it: &Move, wait: Wait, observer: Observer<'_>) -> Result<()> {
        match wait {
            Wait::Epochs { from, to } => self.wait_epochs(&Move { slot: it.slot, from, to }, observer),
            Wait::Replica(master) => self.wait_for_replica(&master, it, observer),
            Wait::KnowsMaster { by, master } => self.wait_until_known(&master, &by, it, observer),
            Wait::Demoted(master) => self.wait_until_demoted(master, it, observer),
            Wait::Agreement => self.wait_for_agreement(it, true, observer),
            Wait::AllReplicas(master) => self.wait_for_all_replicas(master, it, observer),
            Wait::KnowsOwner { by, owner } => self.wait_until_owner_is_known((by, owner), it, observer),
            other => Err(unknown(&other)),
        }
    }

    /// Ignores that a master without a part in the move is loading data or waits for a replica. It
    /// hears of the new owner from other nodes.
    fn or_by_gossip(&mut self, other: NodeId, told: Result<()>) -> Result<()> {
        match told.as_ref().err().and_then(Error::reply) {
            Some(reply) if reply.starts_with("LOADING ") => Ok(()),
            Some(reply) if lacks_replica(reply) => {
                self.left_to_gossip.insert(other);
                Ok(())
            }
            _ => told,
        }
    }

    /// Returns the masters that are told of a new owner. They neither give nor take the slot, and were
    /// not replaced.
    fn other_masters(&self, it: &Move) -> Vec<NodeId> {
        let is_other = |id: &&NodeId| **id != it.from && **id != it.to && !self.replaced.contains_key(*id);
        self.masters.keys().filter(is_other).filter(|id| !self.left_to_gossip.contains(id)).copied().collect()
    }
}

/// Returns what the observer hears at the end of a stage. It hears of keys while they move.
fn reported(stage: Stage) -> Option<MoveStep> {
    match stage {
        Stage::Importing => Some(MoveStep::Importing),
        Stage::Migrating => Some(MoveStep::Migrating),
        Stage::NodeAtTarget => Some(MoveStep::NodeAtTarget),
        Stage::NodeAtSource => Some(MoveStep::NodeAtSource),
        Stage::NodeAtOthers => Some(MoveStep::NodeAtOthers),
        _ => None,
    }
}

/// Returns the error for a part of a recipe that the operator cannot execute. It is never skipped.
pub(super) fn unknown(part: &dyn std::fmt::Debug) -> Error {
    failed(format!("this part of a recipe cannot be executed here: {part:?}"))
}
