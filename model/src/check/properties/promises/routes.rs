//! S37 to S39: how a node answers each kind of request for each slot, whichever of the keys it has.

use super::observed::{master, owner, slots};
use super::{Kept, need};
use crate::config::Config;
use crate::route::{RequestKind, Route, RouteTable};
use crate::state::NodeState;
use crate::types::slot::Slot;

/// The promises about a cluster that is down, about a closed slot, and about an open one.
pub(crate) const CODES: [&str; 3] = ["S37", "S38", "S39"];

/// The keys of requests. The node has those with an even number.
const KEYS: [&[u8]; 7] = [&[0], &[1], &[1, 1], &[0, 2], &[0, 1], &[1, 0], &[1, 3]];

struct Request<'a> {
    state: &'a NodeState,
    config: &'a Config,
    slot: Slot,
    kind: RequestKind,
    keys: &'a [u8],
    answer: Route,
}

/// Returns the first broken clause of each promise in [`CODES`], with its slot.
pub(crate) fn judge(
    state: &NodeState,
    routes: &RouteTable,
    config: &Config,
) -> [Option<(Slot, &'static str)>; 3] {
    let mut broken = [None; 3];
    // S20 judges when a hand-over holds a slot.
    let is_handed_over = |slot: Slot| {
        state.handovers().iter().any(|it| it.terms().slots.contains(slot)) || !state.jobs().is_empty()
    };
    for slot in slots(state) {
        let mut note = |promise: usize, kept: Kept| {
            broken[promise] = broken[promise].or(kept.err().map(|why| (slot, why)))
        };
        note(1, describes(state, routes, slot));
        let is_open = state.migrating.contains_key(&slot) || state.importing.contains_key(&slot);
        for kind in kinds() {
            for &keys in if is_open { &KEYS[..] } else { &KEYS[..5] } {
                let answer = routes.route(kind, keys, |_| slot, |key| key.is_multiple_of(2));
                let request = Request { state, config, slot, kind, keys, answer };
                let is_allowed = if kind.shard_pubsub {
                    config.allow_pubsubshard_when_down
                } else {
                    config.allow_reads_when_down && !kind.write
                };
                if state.owner(slot).is_none() || !state.state_ok && !is_allowed {
                    note(0, request.is_refused());
                } else if answer != Route::TryAgain || !is_handed_over(slot) {
                    note(if is_open || kind.asking { 2 } else { 1 }, request.is_routed());
                }
            }
        }
    }
    broken
}

/// Returns reads, writes, MIGRATE and shard channels, each with and without ASKING and READONLY.
fn kinds() -> impl Iterator<Item = RequestKind> {
    (0..16).map(|bits: u8| RequestKind {
        write: matches!(bits & 3, 1 | 2),
        migrate: bits & 3 == 2,
        shard_pubsub: bits & 3 == 3,
        asking: bits & 4 != 0,
        readonly: bits & 8 != 0,
    })
}

fn describes(state: &NodeState, routes: &RouteTable, slot: Slot) -> Kept {
    let owner = owner(state, slot);
    let is_mine = owner == Some(state.me());
    let is_of_shard = is_mine || master(state).is_some_and(|p| Some(p.id) == owner);
    let is_right = (routes.is_mine(slot), routes.serves_shard(slot), routes.state_ok())
        == (is_mine, is_of_shard, state.state_ok);
    need(is_right, "publishes routes that differ from its state")?;
    let Some(other) = slots(state).find(|it| *it != slot && owner.is_some()) else { return Ok(()) };
    let answer = routes.route(RequestKind::default(), [slot, other], |it| *it, |_| true);
    need(answer == Route::CrossSlot, "does not refuse keys of two slots")
}

impl Request<'_> {
    fn is_refused(&self) -> Kept {
        let (state, slot) = (self.state, self.slot);
        if state.owner(slot).is_some() {
            let allows_reads = self.config.allow_reads_when_down && !self.kind.shard_pubsub;
            let error = if allows_reads { Route::DownForWrites } else { Route::Down };
            return need(self.answer == error, "does not answer CLUSTERDOWN while its cluster is down");
        }
        let may_wait = state.state_ok && state.former_owners.contains_key(&slot);
        match self.answer {
            Route::Moved(_, to) => {
                let former = state.former_owners.get(&slot).and_then(|id| state.peer(id));
                let is_heir = former.is_some_and(|p| p.master.unwrap_or(p.id) == to);
                need(may_wait && is_heir, "redirects a request to a node whose claim is not under way")
            }
            Route::SlotNotServed => need(
                !may_wait || !self.config.require_full_coverage,
                "refuses a request in a cluster that is ok",
            ),
            _ => Err("serves a slot without an owner"),
        }
    }

    fn is_routed(&self) -> Kept {
        let Self { state, slot, kind, keys, answer, .. } = *self;
        let Some(owner) = owner(state, slot) else { return Ok(()) };
        let has_copy = master(state).is_some_and(|p| p.id == owner) && !kind.write;
        // S22 judges when a replica has to redirect for a slot of a hand-over.
        let is_handed_over = state.handovers().iter().any(|it| it.terms().slots.contains(slot));
        let redirects = self.config.rules.replicas_redirect_missing_slots
            && (state.not_claiming.contains(slot) || is_handed_over && matches!(answer, Route::Moved(..)));
        let is_responsible =
            owner == state.me() || has_copy && (kind.readonly && !redirects || kind.shard_pubsub);
        let is_here = |key: &u8| key.is_multiple_of(2) || kind.shard_pubsub || kind.migrate;
        let has_all = keys.iter().all(is_here);
        if let Some(&target) = state.migrating.get(&slot).filter(|_| is_responsible && !has_all) {
            return match keys.iter().any(is_here) && self.config.rules.migrating_tryagain {
                true => need(answer == Route::TryAgain, "does not answer TRYAGAIN for keys on both sides"),
                false => {
                    need(answer == Route::Ask(slot, target), "does not answer ASK for keys that have left")
                }
            };
        }
        if state.importing.contains_key(&slot) && master(state).is_none() && (kind.asking || kind.migrate) {
            return match has_all || keys.iter().all(|key| *key == keys[0]) {
                true => need(answer == Route::Serve, "does not serve a slot that it imports after ASKING"),
                false => {
                    need(answer == Route::TryAgain, "does not answer TRYAGAIN for keys that have not arrived")
                }
            };
        }
        match is_responsible {
            true => need(answer == Route::Serve, "does not serve a request for its own slot"),
            false => need(
                answer == Route::Moved(slot, owner),
                "does not answer MOVED for the slot of another node",
            ),
        }
    }
}
