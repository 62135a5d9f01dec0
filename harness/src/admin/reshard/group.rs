//! Moves slots in groups. A step is done for all slots of a group before the next one begins. So a
//! SETSLOT costs one request and one durable write for the group, and not for each slot.
//!
//! A group follows the recipe of a single slot. If anything goes wrong, [`Operator::move_slot`] repeats
//! all steps for one slot after the other. So nothing is repaired here.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use slotproof_model::NodeId;

use super::keys::Migrated;
use super::waits::{or_stopped, stopped_if, tell};
use super::{MoveStep, Moved, Observer, Operator};
use crate::admin::manager::Move;
use crate::admin::{Error, Result};

/// The greatest number of slots in a group.
const MAX_SLOTS: usize = 64;
/// The greatest number of keys in a group, so that no slot is open for long. A slot with more keys
/// moves alone.
const MAX_KEYS: usize = 10_000;

impl Operator {
    /// Moves these slots. Slots that follow each other with the same source and the same target form
    /// groups, except between masters of Redis or Valkey with replicas.
    ///
    /// The observer hears of each slot of a group when a step is done for all of them. If it stops the
    /// operator, all slots of the group may be open.
    ///
    /// # Errors
    /// As [`Self::move_slot`]. Other slots of the group may be open then. If a key has two different
    /// values, the slots without such keys are moved first.
    pub fn move_slots(&mut self, moves: &[Move], observer: Observer<'_>) -> Result<Moved> {
        let (mut moved, mut done) = (Moved::default(), 0);
        let mut counting = |it: &Move, step: MoveStep| {
            done += usize::from(step == MoveStep::NodeAtOthers);
            observer(it, step)
        };
        let ended = self.move_groups(moves, &mut moved.keys, &mut counting);
        self.guard.has_next_slot = false;
        self.forget_ahead();
        moved.stopped = or_stopped(ended)?.is_break();
        moved.slots = done;
        Ok(moved)
    }

    fn move_groups(
        &mut self,
        mut rest: &[Move],
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        while let Some(first) = rest.first() {
            self.prepare(first, observer)?;
            // After a failover of Redis or Valkey, each open slot can lose writes.
            let (group, later) =
                rest.split_at(if self.guard.has_replicas() { 1 } else { self.next_group(rest) });
            self.guard.has_next_slot =
                later.first().is_some_and(|it| (it.from, it.to) == (first.from, first.to));
            stopped_if(self.move_group(group, keys, observer)?)?;
            rest = later;
        }
        self.conclude(observer).map(ControlFlow::Continue)
    }

    /// Returns how many of these moves the next group has.
    fn next_group(&mut self, moves: &[Move]) -> usize {
        let Some(first) = moves.first() else { return 0 };
        let is_alike = |it: &&Move| (it.from, it.to) == (first.from, first.to);
        let slots: Vec<u16> = moves.iter().take(MAX_SLOTS).take_while(is_alike).map(|it| it.slot).collect();
        let source = self.as_it_is_now(first).from;
        // If the source does not answer, its replica may replace it. `move_slot` waits for that.
        let Ok(held) = self.master(&source).and_then(|source| source.keys_in_slots(&slots)) else { return 1 };
        let mut keys = 0usize;
        let fits = slots.iter().take_while(|slot| {
            keys = keys.saturating_add(held.get(*slot).copied().unwrap_or(0));
            keys <= MAX_KEYS
        });
        fits.count().max(1)
    }

    fn move_group(
        &mut self,
        group: &[Move],
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        let now: Vec<Move> = group.iter().map(|it| self.as_it_is_now(it)).collect();
        let followed = if now.len() > 1 { self.follow(now, keys, observer) } else { Ok(now) };
        let left = match followed {
            Ok(left) => left,
            Err(Error::Interrupted(_)) => return Ok(ControlFlow::Break(())),
            Err(e @ Error::Unconfirmed(_)) => return Err(e),
            // Every step can be repeated.
            Err(_) => {
                self.checked.targets_were_empty = false;
                group.to_vec()
            }
        };
        for it in &left {
            if self.move_slot(it, keys, observer)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Moves the keys of open slots, slot by slot. Returns the slots of which the source still holds
    /// keys, because the target has copies of them or they are in another database than 0.
    pub(super) fn keys_of_all(
        &mut self,
        group: &[Move],
        from: &NodeId,
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> Result<BTreeMap<u16, usize>> {
        let slots: Vec<u16> = group.iter().map(|it| it.slot).collect();
        let found = self.master(from)?.some_keys_of(&slots, MAX_KEYS)?;
        for (it, found) in group.iter().zip(&found) {
            let mut rest = &found[..];
            while !rest.is_empty() {
                let most = self.batch().min(rest.len());
                let (batch, later) = rest.split_at(self.fit_batch(it, &rest[..most])?);
                if self.try_migrate(it, batch, observer)? == Migrated::SomeAreThere {
                    break;
                }
                *keys += batch.len();
                tell(it, observer, MoveStep::Keys(batch.len()))?;
                rest = later;
            }
        }
        self.master(from)?.keys_in_slots(&slots)
    }
}
