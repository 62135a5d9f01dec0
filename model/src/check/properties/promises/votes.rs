//! S34 and S35: which requests get a vote, which votes count, and what the winner does.

use super::candidates::to_replace;
use super::commands::starts_claimed;
use super::observed::{master, owner, slots};
use super::{Kept, Observed, need};
use crate::effect::To;
use crate::input::Timer;
use crate::message::Body;
use crate::state::{ManualFailover, Stage};
use crate::vocabulary::command::Command;

pub(super) fn granting(s: &Observed<'_>) -> Kept {
    let (old, rules) = (s.old, s.rules());
    for id in &old.voted_about {
        let is_replaced =
            s.new.peer(id).is_none_or(|p| p.slot_count == 0 && !rules.votes_wait_after_takeover);
        let is_taken_over =
            is_replaced && s.claim().is_some() && old.peer(id).is_some_and(|p| p.slot_count > 0);
        need(
            !is_taken_over || !s.new.voted_about.contains(id) || s.has_jobs(),
            "refuses votes about a failover that is over",
        )?;
        let lasts = s.new.voted_about.contains(id) != s.fires(Timer::VoteExpires(*id));
        need(lasts || is_replaced, "does not remember a vote about a master exactly until it expires")?;
    }
    let votes = Vec::from_iter(s.sent().filter(|(_, it)| it.body == Body::AuthAck));
    let Some((request, candidate)) = s.heard().filter(|(it, _)| *it.body == Body::AuthRequest) else {
        return need(votes.is_empty(), "votes without a request");
    };
    let (header, epoch) = (request.header, request.header.current_epoch);
    let failed = candidate.master.and_then(|id| old.peer(&id)).filter(|_| candidate.is_replica());
    let is_outdated = header.slots.iter().any(|slot| {
        !old.not_claiming.contains(slot)
            && old.owner(slot).is_some_and(|p| p.config_epoch > header.config_epoch)
    });
    let leaves_slots = header.slots.is_empty()
        && failed
            .is_some_and(|p| !p.is_master() || p.slots.iter().any(|slot| !old.not_claiming.contains(slot)));
    // A candidate that has become a master has used its vote.
    let is_repeated =
        candidate.is_replica() && old.voted_for == Some(candidate.id) && epoch == old.last_vote_epoch();
    let conditions = [
        (old.myself().is_voting(), "votes although it is no master with slots"),
        (rules.starting_masters_vote || old.state_ok || !old.startup_hold, "votes right after its start"),
        (
            !(rules.slotless_claims_are_checked && leaves_slots),
            "votes for a candidate that leaves slots behind",
        ),
        (epoch >= old.current_epoch(), "votes in an epoch that is over"),
        (is_repeated || epoch > old.last_vote_epoch(), "votes twice in one epoch"),
        (
            is_repeated || failed.is_some_and(|p| p.is_fail() || header.force_ack),
            "votes against a master that has not failed",
        ),
        (
            is_repeated || failed.is_none_or(|p| !old.voted_about.contains(&p.id)),
            "votes about one master twice in a row",
        ),
    ];
    let is_entitled = conditions.into_iter().try_for_each(|(is_met, otherwise)| need(is_met, otherwise));
    match votes[..] {
        [] if is_entitled.is_err() => Ok(()),
        [] => {
            need(is_outdated && !is_repeated, "refuses a vote without a reason")?;
            let corrects = s.sends(candidate.id, &|it| matches!(it.body, Body::Update { .. }));
            need(
                corrects == rules.denial_sends_update,
                "does not correct an outdated candidate as its rules say",
            )
        }
        [(to, vote)] => {
            is_entitled?;
            need(is_repeated || !is_outdated, "votes for a candidate with outdated slots")?;
            need(
                to == To::Outbound(candidate.id) && vote.header.current_epoch == epoch,
                "sends its vote astray",
            )?;
            let waits = failed.is_some_and(|p| s.new.voted_about.contains(&p.id));
            let remembers = s.new.last_vote_epoch() == epoch
                && (is_repeated || waits == rules.second_vote_waits)
                && s.new.voted_for == rules.votes_repeat().then_some(candidate.id);
            need(remembers, "does not remember its vote")
        }
        _ => Err("sends two votes"),
    }
}

pub(super) fn counting(s: &Observed<'_>) -> Kept {
    let (old, new) = (&s.old.election, &s.new.election);
    let vote = s.heard().filter(|(it, by)| *it.body == Body::AuthAck && by.is_voting());
    let is_exact = vote.as_ref().is_some_and(|(it, by)| {
        old.stage == Stage::Asking && it.header.current_epoch == old.epoch && !old.votes.contains(&by.id)
    });
    let is_tolerated =
        s.rules().old_votes_count && vote.is_some_and(|(it, _)| it.header.current_epoch >= old.epoch);
    let given = old.votes.len() + usize::from(is_exact || is_tolerated);
    need(new.votes.len() <= given, "counts a vote that is not valid")?;
    if s.wins_election() {
        return need(
            s.majority().is_none_or(|needed| given >= needed),
            "wins without a majority of the masters that it knows",
        );
    }
    if (old.stage, old.epoch) == (Stage::Asking, new.epoch) && new.stage == Stage::Asking {
        need(new.votes.len() >= old.votes.len() + usize::from(is_exact), "does not count a valid vote")?;
        let has_majority = s.majority().is_some_and(|needed| new.votes.len() >= needed);
        need(
            !has_majority || to_replace(s).is_none_or(|p| p.slot_count == 0),
            "has a majority, and stays a replica",
        )?;
    }
    Ok(())
}

pub(super) fn taking_over(s: &Observed<'_>) -> Kept {
    need(
        !s.new.replaced_slotless || s.new.myself().is_master(),
        "is a replica, and says that it has replaced a master",
    )?;
    need(
        !s.new.replaced_slotless || !matches!(s.accepted(), Some(Command::Reset { .. })),
        "was reset, and says that it has replaced a master",
    )?;
    let Some(former) = master(s.old).filter(|_| s.replaces_master()) else { return Ok(()) };
    let (me, rules) = (s.new.myself(), s.rules());
    let least = if s.wins_election() { s.old.election.epoch } else { s.old.current_epoch() };
    need(me.is_master() && me.config_epoch >= least, "takes over without the epoch of its failover")?;
    need(s.announces(), "takes over, and does not tell all nodes")?;
    let resets = !rules.old_votes_count || rules.new_role_resets_election;
    need(
        s.new.manual == ManualFailover::None && (!resets || s.new.election.stage == Stage::None),
        "takes over, and stays a candidate",
    )?;
    need(
        s.new.replaced_by.is_none() && !s.new.master_reports,
        "takes over, and keeps notes about its former master",
    )?;
    for slot in slots(s.old).filter(|_| s.claim().is_none()) {
        let is_given_away = rules.replicas_know_open_slots && s.old.not_claiming.contains(slot);
        let is_announced = s.old.importing.get(&slot) == Some(&former.id);
        if former.slots.contains(slot) && !is_given_away || is_announced {
            starts_claimed(s, slot)?;
            let is_sole_owner = s.new.peers().iter().all(|p| p.slots.contains(slot) == (p.id == me.id));
            need(
                is_sole_owner && !s.new.importing.contains_key(&slot),
                "takes over without a slot of its master",
            )?;
        } else {
            let before = owner(s.old, slot);
            need(
                before.is_none() || !me.slots.contains(slot) || s.old.myself().slots.contains(slot),
                "takes over a slot that is not its master's",
            )?;
        }
        if is_announced && rules.target_outbids_source {
            let source = owner(s.old, slot).filter(|id| *id != former.id);
            let is_defended =
                s.new.recent_imports.get(&slot) == source.as_ref() && !s.new.not_claiming.contains(slot);
            need(is_defended, "will not defend a slot that its master was about to take")?;
        }
    }
    Ok(())
}
