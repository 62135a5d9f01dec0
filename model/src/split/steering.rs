//! Which calls a shard makes and accepts. Only progress depends on the table of slots and the marks:
//! no command and no heartbeat changes a role, or deletes a key.

use super::{Call, Role, Shard, Split};

/// What the commands of an operator and the heartbeats have told a shard about the slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Steering<S> {
    /// The owner in its table of slots.
    pub owner: Option<S>,
    /// The target of MIGRATING if it is the owner, and else the source of IMPORTING.
    pub mark: Option<S>,
}

/// The next step of a MIGRATE. It fails if one of its calls is refused. At its time limit it answers
/// IOERR, and its call goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Migration {
    /// The shard has called KEYS, and the verdict on that is the result.
    Sent,
    /// The shard has called HOME. MIGRATE asks again after the verdict.
    Offered,
    /// MIGRATE asks again after the open call, or after the split with a third shard.
    Wait,
    /// MIGRATE waits likewise, and each peer gets [`WantHome`](super::Message::WantHome). That ends the
    /// split with a third shard, if this has no keys.
    WantHome,
    /// The shard serves none of the keys.
    NoKey,
}

impl<S: Copy + Ord, K: Clone + Ord> Split<S, K> {
    /// Takes a new owner or mark.
    pub fn steer(&mut self, steering: Steering<S>) {
        self.steering = steering;
        // A founder answers no inquiry, so it would block the new owner.
        if !self.claims() && !mistake!(self, FoundsWithoutClaim) {
            self.founding = None;
        }
    }

    /// Returns the owner and the mark.
    pub fn steering(&self) -> Steering<S> {
        self.steering
    }

    /// Returns the shard that CLUSTER NODES shows as the source of an import. A shard that has a role and
    /// no claim shows one without a mark too, so that `fix` finds each unfinished move.
    pub fn shown_source(&self) -> Option<S> {
        let unmarked = self.record.peer().or(self.record.role.and(self.steering.owner));
        let unmarked = unmarked.filter(|_| !mistake!(self, HidesSplit));
        self.steering.mark.or(unmarked).filter(|_| !self.claims())
    }

    /// Makes the call that needs no request: an empty guest leaves, a home offers its role to the shard
    /// that is to have the slot, and an owner without a role begins to found the slot.
    pub fn advance(&mut self, shard: &impl Shard<S, K>) {
        match self.record.role {
            None if self.claims() && self.record.call.is_none() => self.begin_founding(shard),
            Some(Role::Guest(home)) if shard.is_empty() || mistake!(self, LeavesWithKeys) => {
                self.call(home, Call::Done);
            }
            _ => {
                let heir = self.heir().filter(|heir| shard.peers().contains(heir));
                if let Some(heir) = heir.filter(|_| !mistake!(self, UnwantedHomeStays)) {
                    self.offer(heir);
                }
            }
        }
    }

    /// Takes the next step of a MIGRATE of these keys to a peer.
    pub fn migrate(&mut self, to: S, keys: &[K], shard: &impl Shard<S, K>) -> Migration {
        let mut keys = Vec::from_iter(keys.iter().filter(|key| shard.has(key)).cloned());
        keys.sort_unstable();
        keys.dedup();
        let (is_called, step) = match self.record.role.filter(|_| !keys.is_empty()) {
            None => return Migration::NoKey,
            Some(Role::Guest(home)) if home == to => (self.call(to, Call::Keys(keys)), Migration::Sent),
            Some(Role::Guest(_)) if !mistake!(self, GuestKeepsThirdWaiting) => return Migration::WantHome,
            Some(_) => (self.offer(to), Migration::Offered),
        };
        if is_called { step } else { Migration::Wait }
    }

    pub(super) fn claims(&self) -> bool {
        self.steering.owner == Some(self.me)
    }

    pub(super) fn imports(&self) -> bool {
        !self.claims() && self.steering.mark.is_some()
    }

    /// An owner that migrates the slot takes it back only from a third shard.
    pub(super) fn wants_slot_from(&self, peer: S) -> bool {
        self.imports() || self.claims() && self.steering.mark != Some(peer)
    }

    /// Returns the other shard that is to have the slot.
    fn heir(&self) -> Option<S> {
        match self.steering {
            Steering { mark, .. } if self.claims() => mark,
            Steering { owner, mark: None } => owner,
            _ => None,
        }
    }
}
