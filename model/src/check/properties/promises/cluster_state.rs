//! S32: a node calls the cluster ok exactly if it reaches a majority and each slot has a working owner.

use super::observed::{DOWN, slots, voters};
use super::{Kept, Observed, need};
use crate::input::Timer;
use crate::state::{NodeState, Rejoin};

fn reaches_majority(state: &NodeState) -> bool {
    2 * state.peers().iter().filter(|p| p.is_voting() && !p.flags.any(DOWN)).count() > voters(state)
}

fn is_starting(state: &NodeState) -> bool {
    state.myself().is_master() && state.startup_hold && !state.state_ok
}

pub(super) fn follows_view(s: &Observed<'_>) -> Kept {
    let new = s.new;
    // A step that takes a promise back leaves this work to the next one.
    if s.is_unsaved || is_starting(new) {
        return Ok(());
    }
    need(new.size as usize == voters(new), "miscounts the masters with slots")?;
    let is_served = |slot| !s.config.require_full_coverage || new.owner(slot).is_some_and(|p| !p.is_fail());
    if !new.state_ok {
        let waits = new.myself().is_master() && new.rejoin == Rejoin::Waiting;
        return need(
            waits || !reaches_majority(new) || !slots(new).all(is_served),
            "calls a working cluster down",
        );
    }
    need(reaches_majority(new), "calls the cluster ok, and reaches no majority")?;
    let is_awaited = |slot| {
        let former = new.former_owners.get(&slot).and_then(|id| new.peer(id));
        let heir = former.and_then(|p| new.peer(&p.master.unwrap_or(p.id)));
        let is_denied = |id| s.beat().is_some_and(|(it, by)| by.id == id && !it.header.slots.contains(slot));
        s.rules().successors_cover_slots
            && !new.not_claiming.contains(slot)
            && heir.is_some_and(|p| !p.is_fail() && !is_denied(p.id))
    };
    need(
        slots(new).all(|slot| is_served(slot) || is_awaited(slot)),
        "calls the cluster ok, and a slot has no working owner",
    )
}

/// A master that starts, or that returns from a minority, may have been replaced. It listens before it serves.
pub(super) fn waits(s: &Observed<'_>) -> Kept {
    let (old, new) = (s.old, s.new);
    if s.is_unsaved {
        return Ok(());
    }
    if s.is_start() {
        return need(
            new.startup_hold && (is_starting(new) || new.myself().is_replica()),
            "serves right after its start",
        );
    }
    let still_starts = old.startup_hold && !s.fires(Timer::StartupDelay);
    need(new.startup_hold == still_starts, "does not wait for exactly the delay after its start")?;
    let has_waited = old.rejoin != Rejoin::Waiting || s.fires(Timer::RejoinDelay);
    let rejoins = reaches_majority(new) && !(has_waited && reaches_majority(old));
    if !old.startup_hold {
        need(
            rejoins == (new.rejoin == Rejoin::Waiting),
            "does not wait for exactly the delay after a minority",
        )?;
    }
    let resumes = new.myself().is_master() && new.state_ok && !old.state_ok;
    need(!resumes || !still_starts && new.rejoin != Rejoin::Waiting, "serves again before its delay is over")
}
