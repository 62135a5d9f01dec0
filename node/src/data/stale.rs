//! Records which keys have changed or gone, so that clients can drop them from their caches.

use slotproof_model::Slot;

use super::Keyspace;

/// If the recorded keys take more bytes than this, all keys count as changed.
const MAX_BYTES: usize = 64 << 20;

/// Why a key has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Command,
    Expiry,
}

/// What has changed since the record was last taken.
#[derive(Debug, Default)]
pub(crate) struct Stale {
    pub(crate) keys: Vec<(Box<[u8]>, Cause)>,
    /// The slots that have lost all their keys at once.
    pub(crate) slots: Vec<Slot>,
    /// Whether all keys count as changed. The lists are empty then.
    pub(crate) is_all: bool,
    bytes: usize,
}

impl Stale {
    fn add(&mut self, key: &[u8], cause: Cause) {
        if self.is_all || self.keys.last().is_some_and(|last| (&*last.0, last.1) == (key, cause)) {
            return;
        }
        self.bytes += key.len() + size_of::<(Box<[u8]>, Cause)>();
        match self.bytes > MAX_BYTES {
            true => *self = Self::all(),
            false => self.keys.push((key.into(), cause)),
        }
    }

    fn all() -> Self {
        Self { is_all: true, ..Self::default() }
    }
}

impl Keyspace {
    /// Turns the record on or off.
    pub(crate) fn record_stale(&mut self, on: bool) {
        self.watched.stale = on.then(Box::default);
    }

    /// Returns what has changed since the last call, or `None` if nothing has.
    pub(crate) fn take_stale(&mut self) -> Option<Stale> {
        let stale = self.watched.stale.as_deref_mut()?;
        (stale.is_all || !stale.keys.is_empty() || !stale.slots.is_empty()).then(|| std::mem::take(stale))
    }

    #[inline]
    pub(super) fn note_stale(&mut self, key: &[u8], cause: Cause) {
        if let Some(stale) = &mut self.watched.stale {
            stale.add(key, cause);
        }
    }

    pub(super) fn note_stale_slot(&mut self, slot: Slot) {
        let has_keys = self.slot_len(slot) > 0;
        if let Some(stale) = self.watched.stale.as_mut().filter(|stale| has_keys && !stale.is_all) {
            stale.slots.push(slot);
        }
    }

    pub(super) fn note_all_stale(&mut self) {
        if let Some(stale) = &mut self.watched.stale {
            **stale = Stale::all();
        }
    }
}
