//! Notices a master that all nodes have forgotten. No view shows it. While it runs, it sends a heartbeat
//! each second, so the members receive more heartbeats than they send. It also leaves a gap in the keys.

use std::time::Duration;

use slotproof_model::recipe::rebuild::missing_shard;
use slotproof_model::recipe::sighting::hears_stranger;
use slotproof_model::{SLOTS, Slot, SlotSet};

use super::{Member, Survey, set_of, within};
use crate::admin::observe::Reading;
use crate::admin::{Result, failed};

/// How long the heartbeats are counted.
const WINDOW: Duration = Duration::from_secs(4);

/// The risk that remains when slots without an owner are assigned.
pub(crate) const UNSEEN: &str = "If the cluster has forgotten a master of these slots (CLUSTER FORGET), its keys will be \
    lost. To keep them, start that master, wait a minute, and run fix with its address.";

/// Why such slots are not assigned without consent.
pub(crate) const CONSENT: &str = "no slot was assigned, because a forgotten master that is down may have keys of them. \
    If no master was forgotten, add --accept-empty-slots";

/// Whether some of these slots, which have no owner and no keys, show no trace of a node that is still known.
/// Nothing tells them from those of a forgotten master that is down.
pub(crate) fn needs_consent(survey: &Survey, keyless: &SlotSet) -> bool {
    let has_trace = |slot: u16, it: &Member| {
        it.owner_of(slot).is_some() || it.migrating.contains_key(&slot) || it.importing.contains_key(&slot)
    };
    survey.advice_without_slots().is_none()
        && keyless.iter().any(|slot| !survey.members.iter().any(|it| has_trace(slot.into(), it)))
}

/// Fails if a forgotten master may have the only copy of these slots, which have no owner and no keys. It
/// deletes their keys when it hears of a new owner.
pub(crate) fn none_is_left_out(survey: &mut Survey, keyless: &SlotSet) -> Result<()> {
    none_runs(survey)?;
    let masters = survey.masters_mut();
    let mut holders = masters.map(Member::holder).collect::<Result<Vec<_>>>()?;
    holders.retain(|it| it.used_slots > 0);
    let Some(first) = holders.first_mut() else { return Ok(()) };
    first.data.slots = set_of((0..SLOTS).filter(|slot| !keyless.contains(Slot::new(*slot))));
    missing_shard(&Vec::from_iter(&holders)).map_or(Ok(()), |slot| {
        Err(failed(format!(
            "a shard seems to be missing: no node owns a long range of slots from {slot} on, or has a key of it. So \
             these slots are not assigned.\nTo keep its keys, start its master, and run slotproof cluster fix with that \
             address. To give them up, use --fix-with-unreachable-masters"
        )))
    })
}

fn none_runs(survey: &mut Survey) -> Result<()> {
    // The sent heartbeats are counted over a longer time than the received ones, so the members'
    // own heartbeats make no surplus.
    let sent = heartbeats(survey, "sent")?;
    let received = heartbeats(survey, "received")?;
    let has_surplus = || {
        let received = heartbeats(survey, "received")?.saturating_sub(received);
        Ok(hears_stranger(heartbeats(survey, "sent")?.saturating_sub(sent), received))
    };
    match within(WINDOW, has_surplus)? {
        false => Ok(()),
        true => Err(failed(
            "a node that this tool does not see sends heartbeats to the cluster. It may be a forgotten master with \
             the only copy of the slots without an owner, so they are not assigned.\nTo keep its keys, run slotproof \
             cluster fix with the address of that master, a minute after CLUSTER FORGET. To give them up, use \
             --fix-with-unreachable-masters",
        )),
    }
}

fn heartbeats(survey: &mut Survey, direction: &str) -> Result<u64> {
    let mut sum = 0u64;
    for member in &mut survey.members {
        let reading = Reading::take(&mut member.peer)?;
        for kind in ["ping", "meet"] {
            sum = sum.saturating_add(
                reading.number(&format!("cluster_stats_messages_{kind}_{direction}")).unwrap_or(0),
            );
        }
    }
    Ok(sum)
}
