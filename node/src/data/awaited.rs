//! Keys that clients wait for. The keyspace notes when one of them is created, and the engine
//! serves the clients after the command. Clients also wait for further entries of a stream, and some
//! have to know that it has gone.

use std::collections::HashMap;

use slotproof_model::{Slot, key_slot};

use super::{Keyspace, ValueRef};

/// The keys that clients wait for.
#[derive(Debug, Default)]
pub(super) struct Awaited {
    keys: HashMap<Box<[u8]>, Wait, ahash::RandomState>,
    /// Awaited keys that were noted since the last call of [`Keyspace::take_ready`], in order.
    ready: Vec<Box<[u8]>>,
}

#[derive(Debug, Default)]
struct Wait {
    clients: usize,
    /// Whether the key is in `ready`.
    listed: bool,
}

impl Awaited {
    /// Returns whether clients wait for any key.
    pub(super) fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Notes that there may be something for the clients that wait for a key. If no client waits
    /// for any key, this takes one comparison.
    #[inline]
    pub(super) fn note_ready(&mut self, key: &[u8]) {
        if self.has_keys() {
            self.list(key);
        }
    }

    #[cold]
    fn list(&mut self, key: &[u8]) {
        if let Some(wait) = self.keys.get_mut(key)
            && !std::mem::replace(&mut wait.listed, true)
        {
            self.ready.push(key.into());
        }
    }
}

impl Keyspace {
    /// Notes that one more client waits for a key.
    pub(crate) fn add_waiting(&mut self, key: &[u8]) {
        match self.awaited.keys.get_mut(key) {
            Some(wait) => wait.clients += 1,
            None => drop(self.awaited.keys.insert(key.into(), Wait { clients: 1, listed: false })),
        }
    }

    /// Notes that one client less waits for a key.
    pub(crate) fn end_waiting(&mut self, key: &[u8]) {
        if let Some(wait) = self.awaited.keys.get_mut(key) {
            wait.clients -= 1;
            if wait.clients == 0 {
                self.awaited.keys.remove(key);
            }
        }
    }

    /// Notes that a stream has got something for clients that wait for its key.
    pub(crate) fn note_ready(&mut self, key: &[u8]) {
        self.awaited.note_ready(key);
    }

    /// Notes the awaited streams that are about to be deleted with all other keys, or with those of
    /// a slot.
    pub(super) fn note_lost_streams(&mut self, slot: Option<Slot>) {
        let is_stream = |key: &[u8]| matches!(self.get_even_expired(key), Some((ValueRef::Stream(_), _)));
        let awaited = &self.awaited.keys;
        let lost: Vec<Box<[u8]>> = match slot {
            // A node can lose thousands of slots at once, while thousands of clients wait.
            Some(slot) if self.slot_len(slot) < awaited.len() => {
                let keys = self.keys_in_slot(slot).filter(|key| awaited.contains_key(*key));
                keys.filter(|key| is_stream(key)).map(Into::into).collect()
            }
            _ => {
                let keys = awaited.keys().filter(|key| slot.is_none_or(|slot| key_slot(key) == slot));
                keys.filter(|key| is_stream(key)).cloned().collect()
            }
        };
        lost.iter().for_each(|key| self.awaited.note_ready(key));
    }

    /// Returns whether [`Keyspace::take_ready`] has any key to return.
    pub(crate) fn has_ready(&self) -> bool {
        !self.awaited.ready.is_empty()
    }

    /// Returns the awaited keys that were noted since the last call, in order: they were created, or
    /// they are or were streams. They may be deleted again by now.
    pub(crate) fn take_ready(&mut self) -> Vec<Box<[u8]>> {
        let ready = std::mem::take(&mut self.awaited.ready);
        for key in &ready {
            if let Some(wait) = self.awaited.keys.get_mut(key) {
                wait.listed = false;
            }
        }
        ready
    }

    /// Exchanges the awaited keys with another database, and then notes the awaited keys that exist
    /// in either of them, even if they have expired.
    pub(super) fn swap_awaited(&mut self, other: &mut Self) {
        std::mem::swap(&mut self.awaited, &mut other.awaited);
        let there =
            |key: &[u8]| self.get_even_expired(key).is_some() || other.get_even_expired(key).is_some();
        let noted = |awaited: &Awaited| -> Vec<Box<[u8]>> {
            awaited.keys.keys().filter(|key| there(key)).cloned().collect()
        };
        let (ours, theirs) = (noted(&self.awaited), noted(&other.awaited));
        ours.iter().for_each(|key| self.awaited.note_ready(key));
        theirs.iter().for_each(|key| other.awaited.note_ready(key));
    }
}
