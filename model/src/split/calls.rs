//! The calls. A shard makes one at a time, and no time limit ends it. A home calls only HOME, and a
//! guest only KEYS and DONE. So keys move only towards the home.
//!
//! A TAKEOVER can undo committed steps, and leave two homes or none. A new call then finds a role that it
//! could not find otherwise, and sets that right.

use super::{Call, Effects, Message, Role, Shard, Split, Verdict};

impl<S: Copy + Ord, K: Clone + Ord> Split<S, K> {
    /// Makes a call, unless the last one has no answer yet.
    pub(super) fn call(&mut self, to: S, call: Call<K>) -> bool {
        let is_free = self.record.call.is_none() || mistake!(self, ReplacesOpenCall);
        if is_free {
            self.record.sent += 1;
            self.record.call = Some((to, call));
        }
        is_free
    }

    /// Offers the role of the home. A third shard would not know that the guest has keys.
    pub(super) fn offer(&mut self, to: S) -> bool {
        let may_offer = match self.record.role {
            Some(Role::Sole) => true,
            Some(Role::Home(guest)) => guest == to || mistake!(self, OffersToThirdShard),
            Some(Role::Guest(_)) | None => false,
        };
        may_offer && self.call(to, Call::Home)
    }

    /// Applies a peer's call once, and repeats the verdict for a duplicate.
    pub(super) fn apply(
        &mut self,
        from: S,
        number: u64,
        call: &Call<K>,
        shard: &impl Shard<S, K>,
    ) -> Effects<S, K> {
        let last = self.record.seen.get(&from).filter(|last| number <= last.number);
        if let Some(last) = last.filter(|_| !mistake!(self, AppliesCallTwice)) {
            return Effects::reply(Some(Message::Answer(*last)));
        }
        // The late answer to the shard's own call would undo the offer, or delete a key of the new
        // home. KEYS and DONE never wait, so two calls cannot wait for each other.
        let is_busy = *call == Call::Home && self.record.call.is_some() && !mistake!(self, OfferDoesNotWait);
        // The offers of two homes could, so there it is refused.
        if is_busy && !shard.may_have_lost_steps() {
            return Effects::NONE;
        }
        let is_willing = !is_busy && self.wants_slot_from(from) && shard.has_room();
        let is_from_guest = self.record.role == Some(Role::Home(from));
        let has_no_other_peer = self.record.peer().is_none_or(|peer| peer == from);
        let is_accepted = match (call, self.record.role) {
            // Keys without a role are left from other rules, and may be old.
            (Call::Home, None) => is_willing && (shard.is_empty() || mistake!(self, AdoptsStrayKeys)),
            (Call::Home, Some(_)) => is_willing && has_no_other_peer,
            (Call::Keys(_), _) => {
                is_willing && (is_from_guest || has_no_other_peer && self.record.call.is_none())
            }
            (Call::Done, _) => true,
        };
        match call {
            Call::Home if is_accepted => self.take_role(Some(Role::Home(from))),
            Call::Keys(_) if is_accepted && !is_from_guest => self.take_role(Some(Role::Home(from))),
            // The home of a guest that has called DONE may have passed the slot on.
            Call::Done if is_from_guest || self.record.peer() == Some(from) && self.record.call.is_none() => {
                self.take_role(Some(Role::Sole))
            }
            _ => {}
        }
        let verdict = Verdict { number, is_accepted };
        self.record.seen.insert(from, verdict);
        let stores = is_accepted && matches!(call, Call::Keys(_));
        Effects { stores, ..Effects::reply(Some(Message::Answer(verdict))) }
    }

    /// Ends the shard's own call.
    pub(super) fn finish(&mut self, from: S, verdict: Verdict) -> Effects<S, K> {
        // The peer has seen a later call, which a TAKEOVER has made this shard forget.
        let is_forgotten = verdict.number > self.record.sent;
        let verdict = Verdict { is_accepted: verdict.is_accepted && !is_forgotten, ..verdict };
        let fits = verdict.number >= self.record.sent || mistake!(self, CountsAnyAnswer);
        let Some((_, call)) = self.record.call.take_if(|(to, _)| *to == from && fits) else {
            return Effects::NONE;
        };
        let mut effects = Effects { is_accepted: Some(verdict.is_accepted), ..Effects::NONE };
        match call {
            Call::Home if verdict.is_accepted || mistake!(self, LeavesAfterRefusal) => {
                self.take_role(Some(Role::Guest(from)));
            }
            Call::Keys(keys) if verdict.is_accepted || mistake!(self, DeletesRefusedKeys) => {
                effects.deletes = keys;
            }
            Call::Done if verdict.is_accepted => self.take_role(None),
            _ => {}
        }
        effects
    }

    /// Accepts that a shard is lost forever, before it leaves [`Shard::peers`]. Returns whether that can
    /// lose data: the keys that it had are gone, and those that were frozen here may be old.
    pub fn forget(&mut self, lost: S) -> bool {
        self.record.seen.remove(&lost);
        // A round may be waiting only for the lost shard.
        self.founding = None;
        match self.record.call.take_if(|(to, _)| *to == lost) {
            // The lost shard may have applied DONE, and given the slot to a third one.
            Some((_, Call::Done)) if !mistake!(self, EachSurvivorOwns) => self.take_role(None),
            None if self.record.peer() != Some(lost) => return false,
            _ => self.take_role(Some(Role::Sole)),
        }
        true
    }

    pub(super) fn take_role(&mut self, role: Option<Role<S>>) {
        self.record.role = role;
        self.founding = None;
        if !mistake!(self, KeepsOldLacks) {
            self.lacks.clear();
        }
        if role.is_none() && mistake!(self, NumbersEndWithSplit) {
            self.record.seen.clear();
        }
    }
}
