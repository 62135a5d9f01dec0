//! S41: a slot stays open until its move ends, and a master hides no key in a slot that is closed.

use super::commands::starts_claimed;
use super::observed::{owner, slots};
use super::roles::share_shard;
use super::{Kept, Observed, need};
use crate::effect::Effect;
use crate::input::Input;
use crate::types::id::NodeId;
use crate::types::slot::Slot;
use crate::vocabulary::command::Command;
use crate::vocabulary::own_slots::OwnSlots;

pub(super) fn changes(s: &Observed<'_>) -> Kept {
    if let Some(Command::SetSlot { slots, .. }) = s.accepted().filter(|_| !s.is_from_master) {
        let mut moving =
            s.old.jobs().iter().filter(|job| job.forwards_writes()).flat_map(|job| job.slots.iter());
        need(
            !moving.any(|slot| slots.contains(&slot)),
            "lets SETSLOT change a slot that an atomic migration exports",
        )?;
    }
    if s.is_running() && s.claim().is_some() {
        let is_lost = |slot| s.old.myself().slots.contains(slot) && claimer(s, slot).is_some();
        let mut exports = s.new.jobs().iter().filter(|job| job.forwards_writes());
        need(
            !exports.any(|job| job.slots.iter().any(is_lost)),
            "goes on exporting a slot that a claim has taken",
        )?;
    }
    if !s.is_running() || s.has_jobs() {
        return Ok(());
    }
    if let Input::MasterSlots(told) = s.input {
        return follows_report(s, told);
    }
    if let Some(master) = s.follows().filter(|_| !s.is_called_master()) {
        let may_keep = s.rules().shard_follows_its_master && share_shard(s.old, s.me(), master.id);
        return need(
            may_keep || s.new.migrating.is_empty() && s.new.importing.is_empty(),
            "takes open slots to a new master",
        );
    }
    if s.command().is_some() || s.is_promoted() {
        return Ok(());
    }
    slots(s.old).try_for_each(|slot| migration(s, slot).and(import(s, slot)))
}

/// A replaced source doubts that a slot is empty, but only until it knows better.
pub(super) fn doubts(s: &Observed<'_>) -> Kept {
    let knows = s.new.is_master() || matches!(s.input, Input::MasterSlots(_)) && s.claim().is_some();
    need(!knows || s.new.left_open.is_empty(), "does not say that a slot is empty although it knows that")
}

fn follows_report(s: &Observed<'_>, told: &OwnSlots) -> Kept {
    let is_read = s.is_from_master || s.claim().is_some();
    let all = [
        (&told.migrating, &s.old.migrating, &s.new.migrating),
        (&told.importing, &s.old.importing, &s.new.importing),
    ];
    for (told, old, new) in all {
        for slot in slots(s.old) {
            let reported = told.get(&slot).filter(|id| is_read && s.old.peer(id).is_some());
            let kept = old.get(&slot).filter(|_| s.claim().is_none());
            need(new.get(&slot) == reported.or(kept), "does not have the open slots of its master")?;
        }
    }
    Ok(())
}

/// Returns the node that has replaced a master in this step, if the rules let open slots follow it.
fn successor(s: &Observed<'_>, id: NodeId) -> Option<NodeId> {
    let (old, new, rules) = (s.old.peer(&id)?, s.new.peer(&id)?, s.rules());
    let taker = old.slots.iter().find_map(|slot| owner(s.new, slot)).filter(|_| new.slot_count == 0);
    match rules.open_slots_follow_shards {
        true => taker.filter(|it| share_shard(s.old, *it, id)),
        false => taker.or(new.master.filter(|_| old.is_master())).filter(|_| rules.replicas_know_open_slots),
    }
}

/// Returns the node whose claim has taken a slot in this step.
fn claimer(s: &Observed<'_>, slot: Slot) -> Option<NodeId> {
    s.claim()
        .map(|it| it.by.id)
        .filter(|id| owner(s.new, slot) == Some(*id) && owner(s.old, slot) != Some(*id))
}

fn migration(s: &Observed<'_>, slot: Slot) -> Kept {
    let new = s.new.migrating.get(&slot).copied();
    let Some(&target) = s.old.migrating.get(&slot) else {
        return need(new.is_none(), "opens a slot by itself");
    };
    let has_left = s.rules().open_slots_follow_shards
        && claimer(s, slot).is_some_and(|id| !share_shard(s.old, id, s.me()));
    if has_left || s.new.peer(&target).is_none() {
        return need(new.is_none(), "goes on with a migration that has ended");
    }
    let is_claimed =
        s.rules().open_slots_follow_shards && s.claim().is_some_and(|it| it.slots.contains(slot));
    if let Some(heir) = successor(s, target).filter(|id| *id != s.me() && !is_claimed) {
        return need(new == Some(heir), "goes on sending clients to a target that has been replaced");
    }
    let is_heir = |id: NodeId| {
        share_shard(s.old, id, target) || s.old.peer(&id).is_some_and(|p| p.master == Some(target))
    };
    need(new.is_some_and(is_heir) || successor(s, target).is_some(), "changes a migration without a cause")
}

fn import(s: &Observed<'_>, slot: Slot) -> Kept {
    let (new, rules) = (s.new.importing.get(&slot).copied(), s.rules());
    let Some(&source) = s.old.importing.get(&slot) else {
        return need(new.is_none(), "opens a slot by itself");
    };
    if let Some(id) = claimer(s, slot) {
        let goes_on = if rules.open_slots_follow_shards {
            share_shard(s.old, id, source)
        } else {
            s.old.myself().master != Some(id)
        };
        return need(new == goes_on.then_some(id), "does not adapt an import to the new owner of its slot");
    }
    let release = s.claim().filter(|it| it.by.id == source && !it.slots.contains(slot));
    if let Some(claim) = release.filter(|_| rules.importer_takes_unclaimed_slot && s.old.myself().is_master())
    {
        let has_taken =
            new.is_none() && s.new.peers().iter().all(|p| p.slots.contains(slot) == (p.id == s.me()));
        if has_taken {
            starts_claimed(s, slot)?;
        }
        let is_owed = claim.is_current && claim.by.slots.contains(slot);
        return need(
            !is_owed || has_taken && s.new.myself().config_epoch >= s.new.current_epoch(),
            "does not take a slot that its source has left",
        );
    }
    match successor(s, source).filter(|_| rules.open_slots_follow_shards && s.claim().is_none()) {
        Some(heir) => need(new == Some(heir), "goes on importing from a source that has been replaced"),
        None => need(
            new.is_some_and(|id| share_shard(s.old, id, source)) || s.new.peer(&source).is_none(),
            "changes an import without a cause",
        ),
    }
}

pub(super) fn foreign_keys(s: &Observed<'_>) -> Kept {
    let (me, rules) = (s.new.myself(), s.rules());
    need(
        !(me.is_replica() && rules.replicas_refuse_slots) || me.slot_count == 0,
        "is a replica, and owns slots",
    )?;
    if s.is_unsaved || s.has_jobs() || !(s.is_start() || s.replaces_master()) {
        return Ok(());
    }
    let checks =
        me.is_master() && if s.is_start() { rules.restart_opens_slots } else { rules.promotion_checks_keys };
    for slot in slots(s.new) {
        let is_hidden =
            s.keys.keys_in_slot(slot) > 0 && !me.slots.contains(slot) && !s.new.importing.contains_key(&slot);
        match s.effects.contains(&Effect::DropKeys(slot)) {
            true => {
                need(checks && is_hidden && rules.foreign_keys_are_deleted, "deletes keys without a cause")?
            }
            false => need(!(checks && is_hidden), "keeps keys of a slot that it neither owns nor imports")?,
        }
    }
    Ok(())
}
