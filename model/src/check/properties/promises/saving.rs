//! S29: a node saves its epochs, votes, slots and roles before it tells anybody of them.

use super::observed::{others, owner, slots};
use super::{Kept, Observed, need};
use crate::effect::Effect;
use crate::input::{Input, Link, Timer};
use crate::message::Body;
use crate::vocabulary::command::{Command, SetSlot};

pub(super) fn saves_first(s: &Observed<'_>) -> Kept {
    let votes = || s.sent().any(|(_, it)| it.body == Body::AuthAck);
    need(!(s.votes_leave_early && votes()), "sends its vote before it saves it")?;
    if !s.is_running() || s.has_jobs() {
        return Ok(());
    }
    match s.effects.first() {
        Some(Effect::Persist { fsync: true }) => Ok(()),
        Some(Effect::Persist { .. }) => {
            need(!needs_fsync(s), "saves an epoch, a vote or a slot without fsync")
        }
        _ => need(!needs_fsync(s) && !needs_saving(s), "goes on without saving its state"),
    }
}

fn needs_fsync(s: &Observed<'_>) -> bool {
    let (old, new) = (s.old.myself(), s.new.myself());
    let is_ordered = match s.accepted() {
        Some(Command::SetConfigEpoch(_)) => return false,
        Some(Command::SaveConfig | Command::Reset { .. }) => true,
        Some(Command::SetSlot { action, .. }) => {
            s.follows().is_some()
                || s.rules().setslot_fsyncs && (old.slots != new.slots || !matches!(action, SetSlot::Node(_)))
        }
        _ => false,
    };
    let is_news = s.claim().is_some_and(|claim| {
        let gets = |p: &crate::Peer| p.slots.iter_beyond(&claim.by.slots).next().is_some();
        old.slots != new.slots
            || s.new.peer(&claim.by.id).is_some_and(|p| p.config_epoch > claim.by.config_epoch || gets(p))
    });
    is_ordered
        || is_news
        || s.replaces_master()
        || s.breaks_circle()
        || s.packet().is_some()
            && s.old.shards.get(&old.id) != s.new.shards.get(&old.id)
            && !s.is_called_master()
        || !s.is_called_master()
            && (old.config_epoch != new.config_epoch || s.packet().is_some() && s.follows().is_some())
        || s.new.election.epoch > s.old.election.epoch
        || s.rules().votes_are_durable && s.old.last_vote_epoch() != s.new.last_vote_epoch()
}

/// Like Redis, a node does not save at once what it has only from gossip, or its move to an orphaned master.
fn needs_saving(s: &Observed<'_>) -> bool {
    let (me, sender) = ((s.old.myself(), s.new.myself()), s.packet().map(|it| it.header.sender));
    let has_changed = s.pairs().chain([me]).any(|(old, new)| {
        let is_first_hand = [Some(s.me()), sender, s.displaced()].contains(&Some(old.id));
        (old.is_master(), old.master, old.is_fail()) != (new.is_master(), new.master, new.is_fail())
            || is_first_hand && old.address != new.address
    });
    let is_answer = s.packet().is_some_and(|it| matches!(it.link, Link::Outbound(_)));
    let is_full_sync = s.is_from_master && matches!(s.input, Input::MasterSlots(_));
    !s.fires(Timer::ReplicaMigration)
        && (has_changed
            || me.0.config_epoch != me.1.config_epoch
            || s.old.shards != s.new.shards
            || slots(s.old).any(|slot| owner(s.old, slot) != owner(s.new, slot))
            || others(s.old).any(|p| s.new.peer(&p.id).is_none())
            || is_answer && sender.is_some_and(|id| s.old.peer(&id).is_none() && s.new.peer(&id).is_some())
            || !is_full_sync && (s.old.migrating != s.new.migrating || s.old.importing != s.new.importing))
}

/// A node that cannot save promises nothing that a restart would forget.
pub(super) fn full_disk(s: &Observed<'_>) -> Kept {
    if !s.is_unsaved || s.is_start() || s.has_jobs() {
        return Ok(());
    }
    let (old, new) = (s.old.myself(), s.new.myself());
    need(!s.effects.iter().any(|it| matches!(it, Effect::Persist { .. })), "reports a save that has failed")?;
    if s.command().is_some() {
        return need(
            s.accepted().is_none() && s.effects.len() == 1 && s.old == s.new,
            "executes a command that it cannot save",
        );
    }
    // Redis and Valkey take these epochs from the heartbeat of a demoted master, and exit at a full disk.
    if s.is_called_master() && s.packet().is_some_and(|it| it.kind.is_some()) {
        return Ok(());
    }
    let has_promised = new.config_epoch > old.config_epoch
        || s.new.last_vote_epoch() > s.old.last_vote_epoch()
        || s.new.election.epoch > s.old.election.epoch
        || s.wins_election();
    need(!has_promised, "keeps an epoch or a vote that it cannot save")?;
    let is_defended = |slot| s.new.recent_imports.contains_key(slot) || owner(s.new, *slot) != Some(new.id);
    need(
        s.old.recent_imports.keys().all(is_defended),
        "stops defending a slot although its new epoch is not saved",
    )?;
    s.sent().try_for_each(|(_, it)| {
        let is_unsaved = match it.body {
            Body::AuthAck => it.header.current_epoch > s.old.last_vote_epoch(),
            Body::AuthRequest => it.header.current_epoch > s.old.election.epoch,
            _ => it.header.master.is_none() && it.header.config_epoch > old.config_epoch,
        };
        need(!is_unsaved, "announces an epoch or a vote that it cannot save")
    })
}
