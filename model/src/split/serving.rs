//! Which shard runs a request. A shard serves the keys that it has, with or without ASKING. Only the
//! home serves a missing key, so a late ASK cannot create a second copy.

use super::{Call, Message, Role, Shard, Split};

/// The greatest number of keys that a home remembers as missing at its guest, besides those of the
/// last answer.
const MAX_LACKS: usize = 4096;

/// A client's request for keys of the slot.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a, K> {
    /// The keys that it reads or writes.
    pub keys: &'a [K],
    /// Whether it follows ASKING.
    pub is_asking: bool,
    /// Whether the guest has answered its [`Route::Question`].
    pub has_asked_guest: bool,
}

/// What happens to a request. One that waits is routed again, and gets TRYAGAIN at its time limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route<S, K> {
    /// It runs here.
    Serve,
    /// It waits for the answer to the shard's call.
    Wait,
    /// It waits for this guest's answer to a [`Message::Question`] about these keys.
    Question(S, Vec<K>),
    /// It waits for an offer, for which each peer gets [`Message::WantHome`].
    WantHome,
    /// It gets ASK.
    Ask(S),
    /// It gets MOVED, or CLUSTERDOWN if the slot has no owner.
    Moved(Option<S>),
    /// It gets TRYAGAIN, because only some of its keys are here.
    TryAgain,
}

impl<S: Copy + Ord, K: Clone + Ord> Split<S, K> {
    /// Decides whether a request may run now.
    pub fn route(&self, request: Request<'_, K>, shard: &impl Shard<S, K>) -> Route<S, K> {
        let asks_for_home = request.is_asking && self.imports();
        let Some(role) = self.record.role else {
            return match (self.claims(), self.steering.mark) {
                (true, Some(target)) => Route::Ask(target),
                (false, _) if !asks_for_home => Route::Moved(self.steering.owner),
                _ => Route::WantHome,
            };
        };
        if request.keys.iter().any(|key| self.is_frozen(key)) && !mistake!(self, ServesFrozenKeys) {
            return Route::Wait;
        }
        let missing = || request.keys.iter().filter(|key| !shard.has(key));
        let redirect = |peer, elsewhere: usize| match elsewhere == request.keys.len() {
            true => Route::Ask(peer),
            false if mistake!(self, ServesPartOfKeys) => Route::Serve,
            false => Route::TryAgain,
        };
        match role {
            _ if missing().next().is_none() => Route::Serve,
            Role::Guest(_) if asks_for_home && mistake!(self, GuestCreatesKeys) => Route::Serve,
            Role::Guest(_) if asks_for_home => Route::WantHome,
            Role::Guest(home) => redirect(home, missing().count()),
            Role::Sole => Route::Serve,
            Role::Home(guest) => {
                let unknown = Vec::from_iter(missing().filter(|key| !self.lacks.contains(key)).cloned());
                match (unknown.is_empty() || mistake!(self, HomeDoesNotAsk), request.has_asked_guest) {
                    (true, _) => Route::Serve,
                    (false, true) => redirect(guest, unknown.len()),
                    (false, false) => Route::Question(guest, unknown),
                }
            }
        }
    }

    /// Whether a key is on its way to the home, which may be serving it already.
    pub fn is_frozen(&self, key: &K) -> bool {
        matches!(&self.record.call, Some((_, Call::Keys(keys))) if keys.binary_search(key).is_ok())
    }

    /// A guest gets no new keys, so its answer is true until it accepts an offer. A frozen key counts even if it has
    /// expired, because the home may still get it. A shard whose own offer has
    /// no answer yet still creates keys, so it is silent, and the new home waits.
    pub(super) fn answer_question(
        &self,
        from: S,
        keys: &[K],
        shard: &impl Shard<S, K>,
    ) -> Option<Message<S, K>> {
        let lacks =
            |key: &&K| if self.is_frozen(key) { mistake!(self, LacksFrozenKeys) } else { !shard.has(key) };
        let is_guest = self.record.role == Some(Role::Guest(from)) || mistake!(self, HomeAnswersQuestion);
        let sent = self.record.sent;
        is_guest.then(|| Message::Lacks { keys: keys.iter().filter(lacks).cloned().collect(), sent })
    }

    /// An answer from before the guest's last call does not count. That call may have been an offer,
    /// before which the guest could create keys.
    pub(super) fn note_lacks(&mut self, from: S, keys: &[K], sent: u64) {
        let is_old = self.record.seen.get(&from).is_some_and(|last| sent < last.number);
        if self.record.role == Some(Role::Home(from)) && (!is_old || mistake!(self, CountsOldLacks)) {
            if self.lacks.len() > MAX_LACKS {
                self.lacks.clear();
            }
            self.lacks.extend(keys.iter().cloned());
        }
    }
}
