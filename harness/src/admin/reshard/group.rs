//! Moves slots in groups. A step is done for all slots of a group before the next one begins. So a
//! SETSLOT costs one request and one durable write for the group, and not for each slot.
//!
//! For each slot the steps have the order of [`Operator::move_slot`]. If anything goes wrong, that
//! function repeats all steps for one slot after the other. So nothing is repaired here.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;

use slotproof_model::{NodeId, SLOTS, Slot, SlotSet};

use super::confirm::is_unconfirmed;
use super::keys::Migrated;
use super::waits::{is_stop, tell, tell_all};
use super::{Move, MoveStep, Moved, ONLY_MASTERS, Observer, Operator, Taken};

/// The greatest number of slots in a group.
const MAX_SLOTS: usize = 64;
/// The greatest number of keys in a group, so that no slot is open for long. A slot with more keys
/// moves alone.
const MAX_KEYS: usize = 10_000;

impl Operator {
    /// Moves these slots. Slots that follow each other with the same source and the same target form
    /// groups.
    ///
    /// The observer hears of each slot of a group when a step is done for all of them. If it stops the
    /// operator, all slots of the group may be open.
    ///
    /// # Errors
    /// As [`Self::move_slot`]. Other slots of the group may be open then. If a key has two different
    /// values, the slots without such keys are moved first.
    pub fn move_slots(&mut self, moves: &[Move], observer: Observer<'_>) -> io::Result<Moved> {
        let (mut moved, mut done) = (Moved::default(), 0);
        let mut counting = |it: &Move, step: MoveStep| {
            done += usize::from(step == MoveStep::NodeAtOthers);
            observer(it, step)
        };
        let mut rest = moves;
        while !rest.is_empty() && !moved.stopped {
            let (group, later) = rest.split_at(self.next_group(rest));
            moved.stopped = self.move_group(group, &mut moved.keys, &mut counting)?.is_break();
            rest = later;
        }
        moved.slots = done;
        Ok(moved)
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
    ) -> io::Result<ControlFlow<()>> {
        let left = match self.steps_for_all(group, keys, observer) {
            Ok(left) => left,
            Err(e) if is_stop(&e) => return Ok(ControlFlow::Break(())),
            Err(e) if is_unconfirmed(&e) => return Err(e),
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

    /// Does the steps of [`Self::move_slot`] for a group. Returns the slots that are not done.
    ///
    /// # Errors
    /// When anything is not as expected, or the observer stops the operator.
    fn steps_for_all(
        &mut self,
        group: &[Move],
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> io::Result<Vec<Move>> {
        let group: Vec<Move> = group.iter().map(|it| self.as_it_is_now(it)).collect();
        let &[Move { from, to, .. }, _, ..] = &group[..] else { return Ok(group) };
        let slots = slots_of(&group);
        self.master(&to)?.setslots(&slots, "IMPORTING", &from, "")?;
        tell_all(&group, observer, &MoveStep::Importing)?;
        self.master(&from)?.setslots(&slots, "MIGRATING", &to, "")?;
        tell_all(&group, observer, &MoveStep::Migrating)?;

        let held = self.keys_of_all(&group, &from, keys, observer)?;
        let (left, group): (Vec<Move>, Vec<Move>) =
            group.into_iter().partition(|it| held.contains_key(&it.slot));
        let Some(first) = group.first() else { return Ok(left) };
        let slots = slots_of(&group);
        self.wait_epochs(first, observer)?;
        self.master(&to)?.setslots(&slots, "NODE", &to, "")?;
        tell_all(&group, observer, &MoveStep::NodeAtTarget)?;
        self.wait_until_told(first, observer)?;
        let given = self.master(&from)?.setslots(&slots, "NODE", &to, ONLY_MASTERS)?;
        if given == Taken::Already
            && let Some(now) = self.next_source(first, observer)?
        {
            self.master(&now.from)?.setslots(&slots, "NODE", &now.to, ONLY_MASTERS)?;
        }
        tell_all(&group, observer, &MoveStep::NodeAtSource)?;
        for other in self.other_masters(first) {
            let told = self.master(&other)?.setslots(&slots, "NODE", &to, ONLY_MASTERS);
            self.or_by_gossip(other, told)?;
        }
        tell_all(&group, observer, &MoveStep::NodeAtOthers)?;
        Ok(left)
    }

    /// Moves the keys of open slots, slot by slot. Returns the slots of which the source still holds
    /// keys, for example because the target has copies of them.
    fn keys_of_all(
        &mut self,
        group: &[Move],
        from: &NodeId,
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> io::Result<BTreeMap<u16, usize>> {
        let slots: Vec<u16> = group.iter().map(|it| it.slot).collect();
        let found = self.master(from)?.some_keys_of(&slots, MAX_KEYS)?;
        for (it, found) in group.iter().zip(&found) {
            let mut rest = &found[..];
            while !rest.is_empty() {
                let (batch, later) = rest.split_at(self.batch().min(rest.len()));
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

fn slots_of(group: &[Move]) -> SlotSet {
    let mut slots = SlotSet::new(SLOTS);
    for it in group {
        slots.insert(Slot::new(it.slot));
    }
    slots
}
