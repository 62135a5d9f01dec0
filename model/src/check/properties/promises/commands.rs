//! S42: the other CLUSTER commands do what they say, and a refused command changes nothing.

use super::observed::{other, owner, slots};
use super::roles::share_shard;
use super::{Kept, Observed, need};
use crate::effect::{Effect, Reply};
use crate::state::ManualFailover;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;
use crate::vocabulary::command::{Command, SlotList};

pub(super) fn is_being_replaced(s: &Observed<'_>) -> bool {
    s.rules().stopped_master_keeps_slots && matches!(s.old.manual, ManualFailover::Stopped(_))
}

pub(super) fn are_distinct_slots(s: &Observed<'_>, named: &[Slot]) -> bool {
    slots(s.old).filter(|slot| named.contains(slot)).count() == named.len()
}

pub(super) fn refusals(s: &Observed<'_>) -> Kept {
    let (Some(command), me, rules) = (s.command(), s.old.myself(), s.rules()) else { return Ok(()) };
    need(
        s.effects.iter().filter(|it| matches!(it, Effect::Reply(_))).count() == 1,
        "does not answer a command once",
    )?;
    let is_unchanged = s.old.peers() == s.new.peers()
        && s.old.migrating == s.new.migrating
        && s.old.importing == s.new.importing;
    need(s.accepted().is_some() || is_unchanged, "refuses a command, and changes its state")?;
    let has_own_keys = me.is_master() && s.keys.total_keys() > 0;
    let are = |list: &SlotList, owned: bool| {
        list.then.is_none()
            && !is_being_replaced(s)
            && are_distinct_slots(s, &list.slots)
            && list.slots.iter().all(|slot| s.old.owner(*slot).is_some() == owned)
    };
    let is_valid = match command {
        Command::AddSlots(list) => are(list, false) && (me.is_master() || !rules.replicas_refuse_slots),
        Command::DelSlots(list) => are(list, true),
        Command::FlushSlots => s.keys.total_keys() == 0 && !is_being_replaced(s),
        Command::Forget(Ok(id)) if s.old.peer(id).is_some() => *id != me.id && me.master != Some(*id),
        Command::Forget(Ok(id)) => rules.forget_tolerates_blacklisted && s.old.blacklist.contains(id),
        Command::Replicate(Ok(id)) => {
            other(s.old, *id).is_some_and(|p| !p.is_replica()) && me.slot_count == 0 && !has_own_keys
        }
        Command::ReplicateNoOne => rules.replicate_no_one,
        Command::SetConfigEpoch(epoch) => {
            *epoch >= 0 && s.old.peers().len() == 1 && me.config_epoch == Epoch::ZERO
        }
        Command::Reset { .. } => !has_own_keys,
        Command::BumpEpoch | Command::SaveConfig => true,
        Command::Forget(Err(_)) | Command::Replicate(Err(_)) | Command::BadSetSlot(_) => false,
        Command::Meet { .. } | Command::SetSlot { .. } | Command::Failover(_) => return Ok(()),
    };
    match s.accepted() {
        Some(_) => need(is_valid, "accepts a command that it has to refuse"),
        None => need(!is_valid, "refuses a valid command"),
    }
}

pub(super) fn results(s: &Observed<'_>) -> Kept {
    let (Some(command), old, new) = (s.accepted(), s.old.myself(), s.new.myself()) else { return Ok(()) };
    match command {
        Command::AddSlots(list) => assigns(s, &list.slots, Some(new.id)),
        Command::DelSlots(list) => assigns(s, &list.slots, None),
        Command::FlushSlots => assigns(s, &Vec::from_iter(old.slots.iter()), None),
        Command::Forget(Ok(id)) => {
            let Some(peer) = s.old.peer(id) else { return Ok(()) };
            let still_counts = s.rules().former_owners_count && !peer.is_fail();
            need(
                peer.slots.iter().all(|it| s.new.former_owners.contains_key(&it) == still_counts),
                "miscounts a forgotten master",
            )?;
            need(s.new.expired_handshakes.is_empty(), "lets a forgotten node invite itself back")?;
            assigns(s, &Vec::from_iter(peer.slots.iter()), None)
        }
        Command::Replicate(Ok(id)) => {
            let may_join_circle = old.is_replica() && s.old.peer(id).is_some_and(|p| p.slot_count == 0);
            let needs_epoch = s.rules().empty_circles_break && may_join_circle;
            need(
                s.new.has_left_master || !needs_epoch,
                "forgets that its peers know it by its master's epoch",
            )?;
            need(new.is_replica() && new.master == Some(*id), "does not follow the named master")
        }
        Command::ReplicateNoOne => {
            old.master.map_or(need(old == new, "changes although it follows nobody"), |former| {
                need(
                    !share_shard(s.new, new.id, former) && s.announces(),
                    "does not leave its shard, and say so",
                )?;
                is_empty_master(s)
            })
        }
        Command::SetConfigEpoch(epoch) => need(
            i64::try_from(new.config_epoch.0) == Ok(*epoch) && s.new.current_epoch() >= new.config_epoch,
            "does not take the given epoch",
        ),
        Command::BumpEpoch => {
            let greatest =
                s.old.peers().iter().map(|p| p.config_epoch).fold(s.old.current_epoch(), Epoch::max);
            let is_needed = old.config_epoch < greatest || old.config_epoch == Epoch::ZERO;
            let reply = format!("{} {}", if is_needed { "BUMPED" } else { "STILL" }, new.config_epoch);
            need(s.effects.contains(&Effect::Reply(Reply::Status(reply.into()))), "misreports its epoch")?;
            need(
                (new.config_epoch > old.config_epoch) == is_needed,
                "does not bump exactly an epoch that is not the greatest",
            )
        }
        Command::Reset { hard } => is_reset(s, *hard),
        _ => Ok(()),
    }
}

fn assigns(s: &Observed<'_>, named: &[Slot], to: Option<NodeId>) -> Kept {
    for slot in slots(s.old).filter(|_| !s.wins_election()) {
        let wanted = if named.contains(&slot) { to } else { owner(s.old, slot) };
        need(owner(s.new, slot) == wanted, "does not change exactly the named slots")?;
    }
    for slot in named {
        need(to.is_none() || !s.new.importing.contains_key(slot), "imports a slot that it has added")?;
        starts_claimed(s, *slot)?;
    }
    Ok(())
}

fn is_empty_master(s: &Observed<'_>) -> Kept {
    let is_idle =
        s.new.manual == ManualFailover::None && s.new.migrating.is_empty() && s.new.importing.is_empty();
    let flushes = s.effects.contains(&Effect::FlushAll);
    need(
        s.new.myself().is_master() && is_idle && flushes == s.old.myself().is_replica(),
        "does not become an empty master",
    )
}

fn is_reset(s: &Observed<'_>, hard: bool) -> Kept {
    let (old, new, rules) = (s.old, s.new, s.rules());
    is_empty_master(s)?;
    let is_alone = new.peers().len() == 1 && new.myself().slot_count == 0;
    need(
        is_alone && new.former_owners.is_empty() && new.expired_handshakes.is_empty(),
        "remembers its cluster after a reset",
    )?;
    need(
        new.blacklist.len() == if rules.reset_clears_blacklist { 0 } else { old.blacklist.len() },
        "has the wrong bans after a reset",
    )?;
    let epochs = |it: &crate::NodeState| [it.current_epoch(), it.last_vote_epoch(), it.myself().config_epoch];
    if hard {
        return need(
            new.me() != old.me() && epochs(new) == [Epoch::ZERO; 3] && new.shards.is_empty(),
            "is no new node after a hard reset",
        );
    }
    need(new.me() == old.me() && epochs(new) == epochs(old), "loses its name or its epochs in a soft reset")?;
    let needs_epoch = rules.reset_nodes_rejoin && (old.has_left_master || old.myself().is_replica());
    need(new.has_left_master == needs_epoch, "forgets that its peers know it by its master's epoch")?;
    let leaves = new.shards.get(&new.me()) != old.shards.get(&old.me());
    need(leaves == (rules.shard_ids && rules.soft_reset_leaves_shard), "has the wrong shard id after a reset")
}

/// A slot that changes its owner must not stay open to any claim, unless the server has that bug.
pub(super) fn starts_claimed(s: &Observed<'_>, slot: Slot) -> Kept {
    let is_cleared = match s.old.owner(slot) {
        None => s.rules().successors_cover_slots && s.old.former_owners.contains_key(&slot),
        Some(_) => s.rules().del_slot_clears_not_claiming,
    };
    need(!is_cleared || !s.new.not_claiming.contains(slot), "lets any claim take a slot from its next owner")
}
