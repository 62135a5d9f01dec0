//! S40: CLUSTER SETSLOT does what it says, or is refused for one of its reasons.

use super::commands::{are_distinct_slots, is_being_replaced, starts_claimed};
use super::observed::{DOWN, master, others, owner, slots};
use super::{Kept, Observed, need};
use crate::effect::Effect;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;
use crate::vocabulary::command::{Command, SetSlot};

pub(super) fn refusals(s: &Observed<'_>) -> Kept {
    let Some(Command::SetSlot { slots, action }) = s.command() else { return Ok(()) };
    let is_master = |node: &Result<NodeId, _>| {
        node.as_ref().is_ok_and(|id| s.old.peer(id).is_some_and(|p| !p.is_replica()))
    };
    let is_partner = |node| is_master(node) && !(s.rules().setslot_refuses_myself && *node == Ok(s.me()));
    let fits = |slot: &Slot| {
        let is_mine = owner(s.old, *slot) == Some(s.me());
        match action {
            SetSlot::Migrating(to) => (is_mine || s.old.myself().is_replica()) && is_partner(to),
            SetSlot::Importing(from) => !is_mine && is_partner(from),
            SetSlot::Stable => true,
            SetSlot::Node(to) => {
                is_master(to) && (!is_mine || *to == Ok(s.me()) || s.keys.keys_in_slot(*slot) == 0)
            }
        }
    };
    let is_valid = (s.old.myself().is_master() || s.is_from_master)
        && !is_being_replaced(s)
        && are_distinct_slots(s, slots)
        && slots.iter().all(fits);
    match s.accepted() {
        Some(_) => need(is_valid, "accepts a SETSLOT that it has to refuse"),
        None => need(!is_valid, "refuses a valid SETSLOT"),
    }
}

pub(super) fn results(s: &Observed<'_>) -> Kept {
    let Some(Command::SetSlot { slots: named, action }) = s.accepted() else { return Ok(()) };
    let (me, head) = (s.me(), master(s.old).unwrap_or(s.old.myself()));
    for slot in slots(s.old) {
        let (mut to, mut from) = (s.old.migrating.get(&slot), s.old.importing.get(&slot));
        let mut owned_by = owner(s.old, slot);
        match action {
            _ if !named.contains(&slot) => {}
            SetSlot::Migrating(node) => to = node.as_ref().ok(),
            SetSlot::Importing(node) => from = node.as_ref().ok(),
            SetSlot::Stable => (to, from) = (None, None),
            SetSlot::Node(node) => {
                owned_by = node.clone().ok();
                to = to.filter(|_| s.keys.keys_in_slot(slot) > 0);
                from = from.filter(|_| owned_by != Some(head.id));
            }
        }
        let marks = if s.follows().is_some() { (None, None) } else { (to, from) };
        need(
            (s.new.migrating.get(&slot), s.new.importing.get(&slot)) == marks,
            "has the wrong open slots after SETSLOT",
        )?;
        need(!s.effects.contains(&Effect::DropKeys(slot)), "deletes keys in SETSLOT")?;
        if matches!(action, SetSlot::Migrating(_)) && s.rules().reopened_imports_are_defended {
            need(
                s.old.recent_imports == s.new.recent_imports,
                "stops defending a slot whose keys it may still have",
            )?;
        }
        if owned_by != owner(s.old, slot) {
            starts_claimed(s, slot)?;
        }
        let is_recorded = s.new.peers().iter().all(|p| p.slots.contains(slot) == (Some(p.id) == owned_by));
        need(is_recorded, "records the wrong owner after SETSLOT")?;
        if owned_by == Some(me) && owner(s.old, slot) != owned_by {
            takes(s, slot)?;
        }
    }
    if let (SetSlot::Migrating(Ok(target)), Some(command)) = (action, s.command()) {
        let is_told = s.old.own_slots_before(command, s.rules()).map(|it| it.migrating);
        let must_tell = s.rules().migrations_reach_replicas && *target != me && s.old.successor().is_none();
        need(
            is_told.as_ref() == must_tell.then_some(&s.new.migrating),
            "does not tell its replicas first as its rules say",
        )?;
    }
    let is_emptied = head.slot_count > 0 && s.new.peer(&head.id).is_some_and(|p| p.slot_count == 0);
    let follows = is_emptied && s.config.allow_replica_migration && s.rules().setslot_last_slot_follows;
    need(
        head.is_replica() || s.follows().is_some() == follows,
        "does not follow the owner exactly after its last slot",
    )
}

/// The new owner of a slot needs an epoch with which its claim wins.
fn takes(s: &Observed<'_>, slot: Slot) -> Kept {
    let (epoch, source) = (s.new.myself().config_epoch, s.old.importing.get(&slot).copied());
    if source.is_some() || !s.rules().setslot_bumps_only_if_importing {
        need(
            epoch > Epoch::ZERO && epoch >= s.old.current_epoch(),
            "takes a slot without the greatest epoch",
        )?;
        need(s.announces(), "takes a slot, and does not tell all nodes")?;
    }
    if let Some(command) = s.command() {
        let asked = s.old.masters_to_ask_before(command, s.rules());
        let mut masters = others(s.old).filter(|p| p.is_master() && !p.flags.any(DOWN) && !p.no_address());
        need(
            masters.all(|p| asked.contains(&p.id) == s.rules().new_owners_ask_epochs),
            "does not ask for epochs as its rules say",
        )?;
        let is_told = s
            .old
            .own_slots_before(command, s.rules())
            .is_some_and(|it| it.importing.get(&slot) == Some(&s.me()));
        need(
            is_told == s.rules().new_slots_reach_replicas,
            "does not tell its replicas first as its rules say",
        )?;
    }
    if !s.rules().target_outbids_source {
        return need(!s.new.recent_imports.contains_key(&slot), "defends a slot against its rules");
    }
    let is_above = s.old.owner(slot).is_none_or(|p| p.config_epoch < epoch);
    need(is_above || s.rules().setslot_bumps_only_if_importing, "takes a slot without outbidding its owner")?;
    let is_defended = s.new.recent_imports.get(&slot).copied() == source.or(owner(s.old, slot));
    need(is_defended && !s.new.not_claiming.contains(slot), "takes a slot that it will not defend")
}
