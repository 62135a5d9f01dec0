//! S33: a replica asks for votes exactly if it may replace its master, and replicas with newer data go first.

use super::observed::{master, others};
use super::{Kept, Observed, need};
use crate::effect::Effect;
use crate::input::{Delay, Input, Timer};
use crate::message::{Body, Heartbeat};
use crate::state::{ManualFailover, Peer, Stage};
use crate::types::address::Flags;

/// Returns the master of a replica that has a reason to replace it, and is allowed to.
pub(super) fn to_replace<'a>(s: &Observed<'a>) -> Option<&'a Peer> {
    let may_stand = !s.config.replica_no_failover && (!s.new.outdated || s.new.stands_without_data);
    master(s.new).filter(|p| p.is_fail() && may_stand || s.new.manual == ManualFailover::Ready)
}

fn siblings<'a>(s: &Observed<'a>) -> impl Iterator<Item = &'a Peer> {
    others(s.new).filter(|p| p.is_replica() && p.master == s.new.myself().master)
}

pub(super) fn requests(s: &Observed<'_>) -> Kept {
    let (old, new, rules) = (&s.old.election, &s.new.election, s.rules());
    let is_manual = s.new.manual == ManualFailover::Ready
        || rules.old_votes_count && s.new.manual != ManualFailover::None;
    for (_, request) in s.sent().filter(|(_, it)| it.body == Body::AuthRequest) {
        let may_ask = to_replace(s).is_some_and(|p| p.slot_count > 0 || rules.slotless_masters_are_replaced);
        need(may_ask, "asks for votes although it may not replace its master")?;
        need(
            new.stage == Stage::Asking && request.header.current_epoch == new.epoch,
            "asks for votes outside its election",
        )?;
        let may_force =
            rules.best_replica_asks_at_once && siblings(s).all(|p| s.new.saw_master_fail.contains(&p.id));
        need(
            request.header.force_ack == is_manual || may_force && !is_manual,
            "misstates whether its failover is forced",
        )?;
    }
    let is_current = new.stage == Stage::Asking && new.epoch == s.new.current_epoch();
    let is_empty =
        |p: &Peer| rules.slotless_masters_are_replaced && p.is_master() && s.new.former_owners.is_empty();
    let is_candidate = to_replace(s).is_some_and(|p| p.slot_count > 0 || is_empty(p));
    let begins = new.stage == Stage::Asking && (old.stage != Stage::Asking || new.epoch != old.epoch);
    if begins {
        need(is_current && new.epoch > s.old.current_epoch(), "asks for votes in an epoch that is not new")?;
        let has_waited = s.fires(Timer::ElectionDelay) || matches!(old.stage, Stage::Due | Stage::Asking);
        need(has_waited || is_manual, "asks for votes without a delay")?;
        let is_planned = matches!(old.stage, Stage::Delayed | Stage::Due);
        need(
            new.votes.is_empty() || rules.old_votes_count && is_planned,
            "keeps the votes of an earlier election",
        )?;
    }
    if begins || is_current && is_candidate && s.fires(Timer::AskForVotesAgain) {
        let is_asked = |p: &Peer| s.sends(p.id, &|it| it.body == Body::AuthRequest);
        need(
            others(s.new).all(|p| is_asked(p) != new.votes.contains(&p.id)),
            "does not ask exactly the nodes that have not voted",
        )?;
    }
    need(
        !(is_current && is_candidate) || new.repeats == rules.vote_requests_repeat(),
        "does not repeat requests as its rules say",
    )?;
    need(!new.repeats || new.stage == Stage::Asking, "repeats requests after its election")?;
    need(!is_candidate || !matches!(new.stage, Stage::None | Stage::Due), "does not stand for election")
}

pub(super) fn stages(s: &Observed<'_>) -> Kept {
    let (old, new, rules) = (&s.old.election, &s.new.election, s.rules());
    need(
        !s.fires(Timer::ElectionTimeout) || new.stage == Stage::Over,
        "goes on with an election that has expired",
    )?;
    need(!s.fires(Timer::ElectionRetry) || new.stage != Stage::Over, "never stands again")?;
    if !matches!(old.stage, Stage::Asking | Stage::Over) || matches!(s.input, Input::Timer(_)) {
        return Ok(());
    }
    let goes_on = (old.stage, old.epoch) == (new.stage, new.epoch);
    let is_outbid = s.heard().is_some_and(|(it, by)| {
        let epoch = it.header.config_epoch;
        rules.newer_claim_resets_election
            && it.header.master.is_none()
            && epoch > by.config_epoch
            && epoch >= old.epoch
    });
    let is_outrun = !rules.old_votes_count
        && old.stage == Stage::Asking
        && to_replace(s).is_some_and(|p| p.config_epoch >= old.epoch);
    let is_ready = s.new.manual == ManualFailover::Ready && s.old.manual != ManualFailover::Ready;
    let must_end = is_outbid || is_ready && rules.manual_failover_resets_election;
    let is_futile = is_outrun && master(s.new).is_some_and(|p| p.slot_count > 0);
    need(!goes_on || !must_end && !is_futile, "goes on with an election that it has to give up")?;
    let may_end = is_outrun
        || s.accepted().is_some()
        || s.is_promoted()
        || s.follows().is_some()
        || s.displaced().is_some();
    need(goes_on || must_end || may_end, "gives up an election, or the wait after it, without a cause")
}

pub(super) fn ranks(s: &Observed<'_>) -> Kept {
    let (old, new, me) = (&s.old.election, &s.new.election, s.new.myself());
    let is_rival = |p: &&Peer| {
        !p.flags.any(Flags::NOFAILOVER.with(Flags::FAIL)) && !s.new.false_offsets.contains_key(&p.id)
    };
    let breaks_ties = s.rules().names_break_ties || s.rules().ranks_are_unique();
    let is_ahead = |p: &&Peer| p.offset > me.offset || breaks_ties && p.offset == me.offset && p.id < me.id;
    let failed = others(s.new).filter(|p| p.is_fail() && p.is_voting() && Some(p.id) < me.master);
    let shards = if s.rules().ranks_are_unique() { failed.count() } else { 0 };
    let ranks = siblings(s).filter(is_ahead).filter(is_rival).count() + shards
        ..=siblings(s).filter(is_ahead).count() + shards;
    if s.fires(Timer::ElectionDelay) && me.is_replica() {
        return match new.stage {
            Stage::Delayed => need(
                new.rank > old.rank && ranks.contains(&new.rank.into()),
                "waits longer than its rank demands",
            ),
            _ => need(usize::from(old.rank) >= *ranks.start(), "goes ahead of a replica with newer data"),
        };
    }
    if new.stage != Stage::Delayed || old.stage == Stage::Delayed {
        return Ok(());
    }
    need(
        to_replace(s).is_some() && new.votes.is_empty(),
        "plans an election without a cause, or with old votes",
    )?;
    need(ranks.contains(&new.rank.into()), "takes a rank that the offsets do not give it")?;
    need(
        siblings(s).all(|p| s.sends(p.id, &|it| it.is_heartbeat(Heartbeat::Pong))),
        "hides its offset from other replicas",
    )?;
    let is_prompt = s.effects.contains(&Effect::Arm { timer: Timer::ElectionDelay, delay: Delay::Ranks(0) });
    let is_best =
        s.rules().best_replica_asks_at_once && new.rank == 0 && s.new.saw_master_fail.contains(&me.id);
    let has_data = me.offset > 0 || s.new.scratch.has_no_offsets && !s.new.outdated;
    let is_alone = siblings(s).next().is_none() && others(s.new).filter(|p| p.is_fail()).count() == 1;
    need(
        is_prompt == (is_best && has_data) || !is_prompt && !is_alone,
        "does not skip the delay exactly as the best replica",
    )
}

/// Ranks rest on the offsets, and under the rules of Valkey on who has seen its master fail.
pub(super) fn offsets(s: &Observed<'_>) -> Kept {
    let me = s.new.myself();
    if let Input::Replicated { offset, outdated } = *s.input {
        let is_noted =
            me.offset == offset && s.new.outdated == outdated && (outdated || !s.new.stands_without_data);
        need(is_noted, "misjudges its own data")?;
    }
    let sees_failure =
        s.pairs().any(|(old, new)| Some(old.id) == me.master && new.is_fail() && !old.is_fail());
    let has_seen =
        s.old.saw_master_fail.contains(&me.id) || sees_failure && s.rules().best_replica_asks_at_once;
    need(
        s.new.saw_master_fail.contains(&me.id) == has_seen || s.is_promoted(),
        "misstates whether its master has failed",
    )?;
    if let (Input::MasterSlots(told), Some(_), None) = (s.input, s.claim(), s.follows()) {
        let is_noted = others(s.new).all(|p| told.false_offsets.get(&p.id) == s.new.false_offsets.get(&p.id));
        need(is_noted, "believes an offset that its master has refused")?;
    }
    let Some((packet, sender)) = s.beat().filter(|_| s.follows().is_none()) else { return Ok(()) };
    let (header, Some(new)) = (packet.header, s.new.peer(&sender.id)) else { return Ok(()) };
    let has_seen = s.rules().best_replica_asks_at_once && header.flags.any(Flags::MASTER_FAILED);
    need(
        s.new.saw_master_fail.contains(&sender.id) == has_seen,
        "does not record who has seen its master fail",
    )?;
    let is_master = s.old.myself().is_master();
    let is_false = is_master && header.master == Some(me.id) && header.offset > me.offset;
    need(
        new.offset == if is_false { 0 } else { header.offset },
        "does not record exactly the offsets that can be true",
    )?;
    need(
        !is_master || s.new.false_offsets.contains_key(&sender.id) == is_false,
        "does not warn exactly of false offsets",
    )
}
