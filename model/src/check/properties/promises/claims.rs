//! S27: the claim with the greater config epoch gets a slot, and no other message takes one.

use super::observed::{Claim, owner, slots};
use super::{Kept, Observed, need};
use crate::effect::Effect;
use crate::message::Body;
use crate::types::slot::Slot;

/// Returns whether no claim of an equal or greater epoch stands against this one.
fn is_newer(s: &Observed<'_>, claim: &Claim<'_>, slot: Slot) -> bool {
    let rival = s.old.owner(slot).and_then(|p| s.new.peer(&p.id));
    s.old.not_claiming.contains(slot) || rival.is_none_or(|p| p.config_epoch < claim.epoch)
}

pub(super) fn newer_wins(s: &Observed<'_>) -> Kept {
    let Some(claim) = s.claim().filter(|it| it.is_current && !s.is_promoted()) else { return Ok(()) };
    let is_report = s.packet().is_none();
    let outdates_report =
        !is_report && s.old.myself().master == Some(claim.by.id) && claim.epoch > claim.by.config_epoch;
    need(
        !outdates_report || !s.new.master_reports,
        "prefers its master's report to a claim with a greater epoch",
    )?;
    // A heartbeat of its master can be older than the last report in the stream.
    let defers = !is_report
        && s.old.master_reports
        && s.old.myself().master == Some(claim.by.id)
        && claim.epoch == claim.by.config_epoch;
    for slot in slots(s.old) {
        let (had, has) = (claim.by.slots.contains(slot), owner(s.new, slot) == Some(claim.by.id));
        let is_ignored = s.rules().importing_ignores_claims && s.old.importing.contains_key(&slot);
        if claim.slots.contains(slot) && !had && is_newer(s, &claim, slot) {
            need(has != is_ignored, "does not give a slot to the claim with the greater epoch")?;
        }
        let is_marked = s.new.not_claiming.contains(slot);
        if had && has && defers {
            need(
                is_marked == s.old.not_claiming.contains(slot),
                "prefers a heartbeat to its master's report",
            )?;
        } else if has && s.rules().not_claiming && (is_report || claim.by.slots != *claim.slots) {
            need(is_marked != claim.slots.contains(slot), "does not note which slots a master still claims")?;
        }
    }
    need(!is_report || s.new.master_reports || s.follows().is_some(), "forgets that its master has reported")
}

pub(super) fn causes(s: &Observed<'_>) -> Kept {
    if s.command().is_some() || s.replaces_master() {
        return Ok(());
    }
    let rules = s.rules();
    for slot in slots(s.old) {
        let (old, new) = (owner(s.old, slot), owner(s.new, slot));
        let is_lost = old == Some(s.me()) && new != old && s.keys.keys_in_slot(slot) > 0;
        let drops = s.effects.contains(&Effect::DropKeys(slot));
        need(
            drops == (is_lost && s.new.myself().is_master()),
            "does not delete exactly the keys of lost slots",
        )?;
        if old == new {
            continue;
        }
        let is_claimed = s.claim().is_some_and(|it| {
            let epoch = s.old.owner(slot).map(|p| p.config_epoch);
            let replaces_me = rules.replaced_master_yields && old == Some(s.me()) && it.by.master == old;
            let wins = s.old.not_claiming.contains(slot)
                || epoch < Some(it.epoch)
                || replaces_me && epoch == Some(it.epoch);
            let is_update = s.packet().is_some_and(|it| it.kind.is_none());
            let is_repeated = !is_update || it.by.is_fail() && s.old.myself().master == Some(it.by.id);
            let is_read = it.epoch > it.by.config_epoch
                || it.epoch == it.by.config_epoch && is_repeated
                || rules.old_headers_move_slots && s.beat().is_some();
            let is_left_to_me =
                rules.importer_takes_unclaimed_slot && s.old.importing.get(&slot) == Some(&it.by.id);
            match it.slots.contains(slot) {
                true => new == Some(it.by.id) && wins && is_read,
                false => new == Some(s.me()) && is_left_to_me,
            }
        });
        let heir = s.packet().filter(|it| old == Some(it.header.sender)).and_then(|it| it.header.master);
        let is_left = heir.is_some() && (new.is_none() || rules.demotion_moves_slots && new == heir);
        let is_forgotten = new.is_none() && old.is_some_and(|id| s.new.peer(&id).is_none());
        need(is_claimed || is_left || is_forgotten, "changes the owner of a slot without a newer claim")?;
        let is_counted = s.new.former_owners.get(&slot) == old.as_ref();
        need(
            !is_left || new.is_some() || is_counted == rules.former_owners_count,
            "miscounts a former owner",
        )?;
    }
    Ok(())
}

pub(super) fn updates(s: &Observed<'_>) -> Kept {
    for (_, message) in s.sent() {
        let Body::Update { node, slots, .. } = &message.body else { continue };
        let is_claimed = |slot| owner(s.new, slot) == Some(*node) && !s.new.not_claiming.contains(slot);
        let has_left = s.is_promoted() || s.new.peer(node).is_none();
        need(
            has_left || slots.iter().all(is_claimed),
            "sends an UPDATE with a slot that its subject does not claim",
        )?;
    }
    let Some((packet, sender)) = s.beat().filter(|(it, _)| it.header.master.is_none()) else { return Ok(()) };
    let newest = |state: &crate::NodeState| {
        let claimed = packet.header.slots.iter().filter(|slot| !state.not_claiming.contains(*slot));
        claimed
            .filter_map(|slot| state.owner(slot))
            .filter(|p| p.id != sender.id)
            .map(|p| p.config_epoch)
            .max()
    };
    let (old, new, epoch) = (newest(s.old), newest(s.new), Some(packet.header.config_epoch));
    match s.sends(sender.id, &|it| matches!(it.body, Body::Update { .. })) {
        true => need(old.max(new) > epoch, "sends an UPDATE to a master that is not outdated"),
        false => need(old.min(new) <= epoch, "does not answer an outdated claim with an UPDATE"),
    }
}

/// A hardened master keeps a slot that it has just imported against one late claim of the source's shard.
pub(super) fn defence(s: &Observed<'_>) -> Kept {
    let is_in_time = s.packet().is_some_and(|it| !it.receipt.import_is_old);
    let Some(claim) = s.claim().filter(|it| it.is_current && is_in_time) else { return Ok(()) };
    for (&slot, &source) in &s.old.recent_imports {
        let has_left = s.old.migrating.contains_key(&slot) && s.keys.keys_in_slot(slot) == 0;
        let is_attacked = claim.slots.contains(slot) && claim.epoch > s.old.myself().config_epoch;
        if is_attacked && !has_left && (claim.by.id == source || claim.by.master == Some(source)) {
            need(
                owner(s.new, slot) == Some(s.me())
                    && s.announces()
                    && s.new.myself().config_epoch > claim.epoch,
                "does not defend a slot that it has imported",
            )?;
            need(!s.new.recent_imports.contains_key(&slot), "is ready to defend a slot twice")?;
        }
    }
    Ok(())
}

/// A failed master cannot tell its replica which slots it has, so a hardened peer does.
pub(super) fn failed_masters(s: &Observed<'_>) -> Kept {
    let Some((packet, replica)) = s.beat().filter(|(it, _)| it.header.slots.is_empty()) else {
        return Ok(());
    };
    let is_owed = packet.header.master.and_then(|id| s.old.peer(&id)).is_some_and(|p| {
        p.is_voting()
            && p.is_fail()
            && p.config_epoch >= packet.header.config_epoch
            && s.old.not_claiming.is_empty()
    });
    let is_told = s.sends(replica.id, &|it| matches!(it.body, Body::Update { .. }));
    need(
        is_told || !is_owed || !s.rules().replicas_learn_masters_slots,
        "does not tell a replica the slots of its failed master",
    )
}
