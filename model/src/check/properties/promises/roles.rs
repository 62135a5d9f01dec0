//! S28: a node records the roles of its peers, and follows the node that has replaced its master.

use super::commands::starts_claimed;
use super::observed::{Claim, DOWN, master, others, owner, slots};
use super::{Kept, Observed, need};
use crate::input::Timer;
use crate::state::{ManualFailover, NodeState, Peer, Stage};
use crate::types::address::Flags;
use crate::types::id::NodeId;
use crate::types::shard_id::ShardId;
use crate::vocabulary::command::Command;

/// Returns whether two nodes have the same recorded shard id. Without shard ids no two have.
pub(super) fn share_shard(state: &NodeState, a: NodeId, b: NodeId) -> bool {
    shard_id(state, a) == shard_id(state, b)
}

fn shard_id(state: &NodeState, of: NodeId) -> ShardId {
    state.shards.get(&of).copied().unwrap_or(ShardId::first(of, state.me()))
}

pub(super) fn of_peers(s: &Observed<'_>) -> Kept {
    if let Some(claim) = s.claim().filter(|it| it.is_current)
        && let Some(new) = s.new.peer(&claim.by.id)
    {
        need(new.is_master() && !new.is_replica(), "does not record that a node is a master")?;
        need(
            claim.by.master.is_none() || new.flags.any(Flags::MIGRATE_TO),
            "forgets that a shard had a replica",
        )?;
    }
    let Some((packet, old)) = s.beat() else { return Ok(()) };
    let (Some(new), Some(named)) = (s.new.peer(&old.id), packet.header.master) else { return Ok(()) };
    need(new.is_replica() && !new.is_master(), "does not record that a node is a replica")?;
    let Some((before, heir)) = s.old.peer(&named).zip(s.new.peer(&named)) else { return Ok(()) };
    need(new.master == Some(named), "does not record the master of a replica")?;
    let is_news = old.master != new.master && heir.is_master();
    need(!is_news || heir.flags.any(Flags::MIGRATE_TO), "does not note that a master has a replica")?;
    let rules = s.rules();
    if !old.is_master() {
        Ok(())
    } else if !rules.demotion_is_failover || !share_shard(s.old, old.id, named) {
        need(
            new.slot_count == 0 || !rules.demotion_unbinds_slots,
            "leaves slots with a master that has left its shard",
        )
    } else if before.is_replica() && old.config_epoch <= packet.header.config_epoch {
        let has_slots = !rules.demotion_moves_slots || old.slots.iter().all(|slot| heir.slots.contains(slot));
        if rules.demotion_moves_slots {
            old.slots.iter().try_for_each(|slot| starts_claimed(s, slot))?;
        }
        let is_promoted = heir.is_master() && heir.config_epoch >= packet.header.config_epoch;
        need(
            is_promoted && has_slots && (new.slot_count == 0 || !rules.demotion_moves_slots),
            "misses a failover in a shard",
        )
    } else {
        Ok(())
    }
}

/// Only a master whose replicas have failed attracts a spare one, and not one whose replicas have left.
pub(super) fn former_masters(s: &Observed<'_>) -> Kept {
    let moved =
        s.pairs().chain([(s.old.myself(), s.new.myself())]).filter(|(old, new)| old.master != new.master);
    for left in moved.filter_map(|(old, _)| s.new.peer(&old.master?)) {
        let has_replica = s.new.peers().iter().any(|p| p.master == Some(left.id));
        need(
            has_replica || !left.flags.any(Flags::MIGRATE_TO),
            "takes a master for orphaned whose last replica has left",
        )?;
    }
    Ok(())
}

/// A master announces the id of its shard, and its replicas take that id.
pub(super) fn shard_ids(s: &Observed<'_>) -> Kept {
    let Some((packet, sender)) = s.beat().filter(|_| s.rules().shard_ids) else { return Ok(()) };
    if let Some(named) = packet.header.master {
        let has_joined = sender.master != Some(named) && s.new.peer(&named).is_some_and(Peer::is_master);
        let is_owed = has_joined && s.rules().replicas_have_masters_shard_id;
        return need(
            !is_owed || share_shard(s.new, sender.id, named),
            "leaves a replica in its former shard",
        );
    }
    let [.., founder, by] = packet.gossip else { return Ok(()) };
    let told = ShardId { founder: founder.node, drawn_by: by.node, number: founder.ping_sent };
    if !by.flags.any(Flags::HANDSHAKE) || told == shard_id(s.old, sender.id) {
        return Ok(());
    }
    let takes_it = |p: &&Peer| {
        p.id == sender.id
            || p.master == Some(sender.id) && (p.id == s.me() || s.rules().shard_id_reaches_all_replicas)
    };
    need(
        s.new.peers().iter().filter(takes_it).all(|p| shard_id(s.new, p.id) == told),
        "does not record a new shard id",
    )
}

pub(super) fn following(s: &Observed<'_>) -> Kept {
    let (me, rules) = (s.new.myself(), s.rules());
    need(
        me.is_master() != me.is_replica() && (me.is_replica() || me.master.is_none()),
        "has two roles or none",
    )?;
    let before = master(s.old).unwrap_or(s.old.myself());
    let Some(head) = s.new.peer(&before.id).filter(|_| s.command().is_none() && !s.is_promoted()) else {
        return Ok(());
    };
    if s.follows().is_some() {
        let is_heir = |it: Claim<'_>| {
            let was_ours =
                |slot| before.slots.contains(slot) || s.old.former_owners.get(&slot) == Some(&head.id);
            it.slots.iter().any(was_ours)
                || it.by.master == Some(head.id)
                || share_shard(s.old, it.by.id, me.id)
                || s.old.manual == ManualFailover::Stopped(it.by.id)
        };
        let has_cause = head.slot_count == 0 && s.claim().is_some_and(is_heir)
            || head.is_replica() && s.packet().is_some();
        return need(
            has_cause || s.fires(Timer::ReplicaMigration),
            "leaves a master that has not been replaced",
        );
    }
    if let Some(claim) =
        s.claim().filter(|it| it.by.master == Some(head.id) && s.old.former_owners.is_empty())
    {
        let heir = (rules.stopped_master_stays_in_shard && head.slot_count < before.slot_count)
            .then_some(claim.by.id);
        need(
            s.new.replaced_by == heir.or(s.old.replaced_by),
            "does not remember which replica has taken slots of its shard",
        )?;
    }
    if let Some(claim) = s.claim().filter(|it| it.by.id != head.id) {
        let takes = before.slots.iter().any(|slot| owner(s.new, slot) == Some(claim.by.id));
        let is_successor = rules.follow_if_all_slots_came && *claim.slots == before.slots
            || rules.shard_follows_its_master && share_shard(s.old, claim.by.id, me.id);
        let is_due = takes
            && me.slot_count == 0
            && head.slot_count == 0
            && (s.config.allow_replica_migration || is_successor);
        need(!is_due, "does not follow the node that has taken the last slot of its shard")?;
        let is_announced = s.beat().is_some_and(|(it, _)| {
            rules.slotless_shards_follow && it.header.flags.any(Flags::REPLACED_SLOTLESS)
        });
        let is_known = rules.promotion_is_a_claim
            && share_shard(s.old, claim.by.id, me.id)
            && claim.epoch > head.config_epoch;
        let is_promoted = claim.by.master == Some(head.id)
            && claim.is_current
            && claim.slots.is_empty()
            && claim.epoch >= head.config_epoch;
        need(
            !(is_promoted && head.slot_count == 0 && (is_announced || is_known)),
            "misses the failover of a shard without slots",
        )?;
    }
    let above = head.master.and_then(|id| s.new.peer(&id)).filter(|p| head.is_replica() && p.is_voting());
    let is_due = s.beat().is_some_and(|(packet, sender)| {
        rules.any_heartbeat_moves_replicas
            || rules.role_changes_move_replicas
                && sender.id == head.id
                && sender.master != packet.header.master
    });
    need(!is_due || above.is_none() || me.slot_count > 0, "goes on following a replica")
}

/// A node that follows another master leaves behind what belonged to its former place.
pub(super) fn new_master(s: &Observed<'_>) -> Kept {
    let (Some(new), rules) = (s.follows().filter(|_| !s.is_called_master()), s.rules()) else {
        return Ok(());
    };
    need(s.new.myself().slot_count == 0, "becomes a replica, and keeps slots")?;
    need(s.new.manual == ManualFailover::None, "goes on with a manual failover under a new master")?;
    let resets = !rules.old_votes_count || rules.new_role_resets_election;
    need(
        !resets || matches!(s.new.election.stage, Stage::None | Stage::Delayed),
        "goes on with an old election",
    )?;
    let is_clean = !s.new.master_reports && s.new.false_offsets.is_empty() && s.new.replaced_by.is_none();
    need(is_clean || s.packet().is_none() && s.command().is_none(), "keeps notes about its former shard")?;
    need(
        new.flags.any(Flags::MIGRATE_TO) || !new.is_master(),
        "does not note that its master has a replica",
    )?;
    need(
        !rules.shard_ids || !new.is_master() || share_shard(s.new, s.me(), new.id),
        "keeps its old shard id",
    )?;
    // In the model, the PONGs with which a replica plans an election stand for those of `changes_are_announced`.
    let is_owed =
        rules.new_replicas_announce || rules.changes_are_announced && s.new.election.stage != Stage::Delayed;
    need(!is_owed || s.announces(), "does not announce its master")?;
    let head = master(s.old).map_or(s.me(), |p| p.id);
    let (stays, leaves) = match rules.shard_ids {
        true => (share_shard(s.old, s.me(), new.id), !share_shard(s.old, s.me(), new.id)),
        false => (
            s.old.peer(&new.id).is_some_and(|p| p.master == Some(head))
                && s.claim().is_some_and(|it| it.by.id == new.id),
            s.packet().is_none(),
        ),
    };
    let stays = stays || s.claim().is_some() && new.is_voting() && s.old.replaced_by == Some(new.id);
    need(!stays || s.new.outdated == s.old.outdated, "distrusts its data after a failover in its shard")?;
    if leaves && (rules.new_shard_needs_data || rules.new_shard_resets_offset) {
        need(s.new.outdated && s.new.myself().offset == 0, "takes its data for that of another shard")?;
        need(
            s.old.outdated || s.new.stands_without_data != rules.new_shard_needs_data,
            "misjudges whether it may stand",
        )?;
    }
    Ok(())
}

pub(super) fn promotion(s: &Observed<'_>) -> Kept {
    if s.breaks_circle() {
        let is_harmless = s.keys.total_keys() == 0 && slots(s.new).all(|slot| s.new.owner(slot).is_some());
        need(is_harmless, "ends a circle of replicas although data is at stake")?;
        need(
            s.new.manual == ManualFailover::None && s.new.election.stage == Stage::None,
            "is a master, and still a candidate",
        )?;
        let (announced, own) = (s.old.shown_epoch(s.old.myself()), s.new.myself().config_epoch);
        let is_enough = if s.old.has_left_master {
            own > s.old.current_epoch() && others(s.old).all(|p| p.config_epoch < own)
        } else {
            own >= announced
        };
        return need(is_enough, "becomes a master with a lower epoch than its peers have recorded");
    }
    let is_ordered = matches!(s.accepted(), Some(Command::Reset { .. } | Command::ReplicateNoOne));
    need(
        !s.is_promoted() || is_ordered || s.replaces_master() || s.is_called_master(),
        "becomes a master without an election",
    )
}

/// One spare replica moves to a master that has lost all its replicas.
pub(super) fn orphans(s: &Observed<'_>) -> Kept {
    if s.fires(Timer::ReplicaMigration) {
        return need(
            s.old.orphan.is_none_or(|id| s.new.myself().master == Some(id)),
            "does not move to an orphaned master",
        );
    }
    let replicas = |of: NodeId, without: Flags| {
        s.new.peers().iter().filter(move |p| p.is_replica() && p.master == Some(of) && !p.flags.any(without))
    };
    let count =
        |p: &Peer| if p.is_master() && !p.is_fail() { replicas(p.id, Flags::FAIL).count() } else { 0 };
    let is_orphan =
        |p: &Peer| p.is_voting() && !p.is_fail() && p.flags.any(Flags::MIGRATE_TO) && count(p) == 0;
    let spare_of = master(s.new).filter(|p| {
        s.config.allow_replica_migration
            && count(p) > 1
            && replicas(p.id, DOWN).count() as u64 > s.config.migration_barrier
            && replicas(p.id, Flags::NONE).all(|it| it.id >= s.me())
    });
    match s.new.orphan {
        Some(id) => need(
            spare_of.is_some() && s.new.peer(&id).is_some_and(is_orphan),
            "wants to leave its master without need",
        ),
        None => {
            let has_most =
                spare_of.is_some_and(|mine| others(s.new).all(|p| p.id == mine.id || count(p) < count(mine)));
            need(
                !(has_most && s.old.state_ok && others(s.new).any(is_orphan)),
                "leaves a master without a replica",
            )
        }
    }
}
