//! The copies that a late replica of the source has of moved keys. After its promotion they hide what clients
//! have written at the target (H48).
//!
//! The operator deletes such a copy if nothing has written it since a moment when the node was a replica. That is
//! the deletion of the source, delivered late. **No world has this step**, and plans still count H48 as a risk:
//! clients get the old value until then.

use std::collections::BTreeSet;

use super::Fate;

/// The keys that have left a source, and that one of its replicas has kept unchanged.
#[derive(Clone, Debug, Default)]
pub struct OldCopies {
    keys: BTreeSet<Vec<u8>>,
    bytes: usize,
}

impl OldCopies {
    /// The memory for names. Further keys are not noted, and so never deleted.
    pub const MAX_BYTES: usize = 16 << 20;
    const BYTES_PER_KEY: usize = 64;

    /// Notes a key that the node had while it was a replica, after the key had left the source. The node must
    /// report each later write to it. Returns false if there is no room.
    pub fn add(&mut self, key: &[u8]) -> bool {
        self.bytes = self.bytes.saturating_add(key.len() + Self::BYTES_PER_KEY);
        let fits = self.bytes <= Self::MAX_BYTES;
        self.keys.extend(fits.then(|| key.to_vec()));
        fits
    }

    /// Notes a write to a key, also one of the same value. `None` stands for any key.
    pub fn written(&mut self, key: Option<&[u8]>) {
        match key {
            Some(key) => drop(self.keys.remove(key)),
            None => self.keys.clear(),
        }
    }

    /// Returns the keys without a write.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.keys.iter().map(Vec::as_slice)
    }

    /// Whether the operator deletes a copy. It may be the last one if the target has restarted, or has dropped the
    /// slot. So the target must have received the moved keys, and still have one of [`Self::keys`].
    pub fn deletes(&self, key: &[u8], target: Fate, target_has_one: bool) -> bool {
        self.keys.contains(key) && target == Fate::Received && target_has_one
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_stays_if_it_may_be_new_or_the_last_one() {
        let mut copies = OldCopies::default();
        assert!(copies.add(b"a") && copies.add(b"b"));
        copies.written(Some(b"b"));
        assert!(!copies.add(&vec![0; OldCopies::MAX_BYTES]) && !copies.add(b"c"));
        assert_eq!(
            [b"a", b"b", b"c"].map(|key| copies.deletes(key, Fate::Received, true)),
            [true, false, false]
        );
        for (fate, has_one) in [(Fate::Received, false), (Fate::Missed, true), (Fate::Unknown, true)] {
            assert!(!copies.deletes(b"a", fate, has_one));
        }
        copies.written(None);
        assert!(!copies.deletes(b"a", Fate::Received, true));
    }
}
