//! Watched keys (WATCH). Each has a version that grows with every change. EXEC compares versions,
//! so that a write does not have to find the clients that watch.
//!
//! Only creating or changing a key changes its version. EXEC notices a deleted key because it is
//! missing.

use std::collections::HashMap;

use slotproof_model::{Slot, key_slot};

use super::Keyspace;
use super::stale::Stale;

/// The versions of the keys that clients watch.
#[derive(Debug, Default)]
pub(super) struct Watched {
    keys: HashMap<Box<[u8]>, Version, ahash::RandomState>,
    /// The last version that was assigned. No version is assigned twice.
    last: u64,
    /// Present while clients cache keys.
    pub(super) stale: Option<Box<Stale>>,
}

#[derive(Debug)]
struct Version {
    number: u64,
    watchers: usize,
}

impl Watched {
    /// Assigns a new version to a key if it is watched. If no key is watched, this takes one
    /// comparison.
    pub(super) fn changed(&mut self, key: &[u8]) {
        if self.keys.is_empty() {
            return;
        }
        if let Some(version) = self.keys.get_mut(key) {
            self.last += 1;
            version.number = self.last;
        }
    }
}

impl Keyspace {
    /// Notes that one more client watches a key. Returns the version of the key, which differs
    /// after each change.
    pub(crate) fn watch(&mut self, key: &[u8]) -> u64 {
        if let Some(version) = self.watched.keys.get_mut(key) {
            version.watchers += 1;
            return version.number;
        }
        self.watched.last += 1;
        let number = self.watched.last;
        self.watched.keys.insert(key.into(), Version { number, watchers: 1 });
        number
    }

    /// Lets all watched keys of a slot count as changed, also the missing ones.
    pub(crate) fn touch_watched(&mut self, slot: Slot) {
        for (_, version) in self.watched.keys.iter_mut().filter(|(key, _)| key_slot(key) == slot) {
            self.watched.last += 1;
            version.number = self.watched.last;
        }
    }

    /// Notes that one client less watches a key.
    pub(crate) fn unwatch(&mut self, key: &[u8]) {
        if let Some(version) = self.watched.keys.get_mut(key) {
            version.watchers -= 1;
            if version.watchers == 0 {
                self.watched.keys.remove(key);
            }
        }
    }

    /// Returns the version of a watched key, or `None` if no client watches it.
    pub(crate) fn version(&self, key: &[u8]) -> Option<u64> {
        self.watched.keys.get(key).map(|v| v.number)
    }

    /// Exchanges all keys of two databases. Clients that watch or await a key stay with the number
    /// of the database. A watched key that exists in either database counts as changed. Snapshots
    /// continue with the keys that they began with.
    pub(crate) fn swap(&mut self, other: &mut Self, now: i64) {
        std::mem::swap(self, other);
        std::mem::swap(&mut self.events, &mut other.events);
        std::mem::swap(&mut self.watched, &mut other.watched);
        std::mem::swap(&mut self.dropped, &mut other.dropped);
        std::mem::swap(&mut self.dropped_fields, &mut other.dropped_fields);
        std::mem::swap(&mut self.expires_actively, &mut other.expires_actively);
        self.swap_awaited(other);
        self.note_all_stale();
        other.note_all_stale();
        let all = self.watched.keys.keys().chain(other.watched.keys.keys());
        let there = |key: &[u8]| self.exists(key, now) || other.exists(key, now);
        let touched: Vec<Box<[u8]>> = all.filter(|key| there(key)).cloned().collect();
        for key in touched {
            self.watched.changed(&key);
            other.watched.changed(&key);
        }
    }

    /// Replaces all keys by those of `new`, which gets the old ones. The counters continue.
    pub(crate) fn replace(&mut self, new: &mut Self, now: i64) {
        let (expired, changes) = (self.expired, self.changes + self.len() as u64);
        new.expired_fields = self.expired_fields;
        self.swap(new, now);
        (self.expired, self.changes) = (expired, changes + self.len() as u64);
    }

    /// Returns the number of changes since the start.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }
}
