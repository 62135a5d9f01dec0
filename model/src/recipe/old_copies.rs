//! The copies that a late replica of the source has of moved keys. After its promotion they hide what clients
//! have written at the target (H48).
//!
//! The operator deletes such a copy if nothing has written it since a moment when the node was a replica. That is
//! the deletion of the source, delivered late. H48 stays a risk, because clients get the old value until then.

use std::collections::{BTreeMap, BTreeSet};

use super::Fate;

/// The types of which a server reports each write. XACK changes a stream without a report, and a module may do so.
const TRACKED_TYPES: [&str; 5] = ["string", "list", "set", "hash", "zset"];

/// The keys that have left a source, and that one of its replicas has kept unchanged.
#[derive(Clone, Debug, Default)]
pub struct OldCopies {
    /// Each key with the number of its batch.
    keys: BTreeMap<Vec<u8>, usize>,
    batches: usize,
    /// The batches of which the target still has a key.
    at_target: BTreeSet<usize>,
    bytes: usize,
}

impl OldCopies {
    const MAX_BYTES: usize = 16 << 20;
    const BYTES_PER_KEY: usize = 64;

    /// Notes a batch that has left the source. Each key comes with the reply to TYPE that the node gave afterwards,
    /// while it was a replica. The node must report each later write.
    pub fn add<'a>(&mut self, batch: impl IntoIterator<Item = (&'a [u8], String)>) {
        self.batches += 1;
        for (key, _) in batch.into_iter().filter(|(_, kind)| TRACKED_TYPES.contains(&kind.as_str())) {
            self.bytes = self.bytes.saturating_add(key.len() + Self::BYTES_PER_KEY);
            if !self.is_full() {
                self.keys.insert(key.to_vec(), self.batches);
            }
        }
    }

    /// Whether the names have taken 16 MiB. Further keys are not noted, and so never deleted.
    pub fn is_full(&self) -> bool {
        self.bytes > Self::MAX_BYTES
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
        self.keys.keys().map(Vec::as_slice)
    }

    /// Notes that the target has a key. No key may have moved since the promotion.
    pub fn found_at_target(&mut self, key: &[u8]) {
        self.at_target.extend(self.keys.get(key));
    }

    /// Whether the operator deletes a copy. It may be the last one if the target has restarted, or has dropped the
    /// slot. So the target must have received the batch, and still have a key of it or of an earlier one.
    pub fn deletes(&self, key: &[u8], target: Fate) -> bool {
        target == Fate::Received
            && self
                .keys
                .get(key)
                .is_some_and(|batch| self.at_target.first().is_some_and(|kept| kept <= batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_stays_if_it_may_be_new_or_the_last_one() {
        let (mut copies, huge) = (OldCopies::default(), "k".repeat(OldCopies::MAX_BYTES));
        copies.add([(&b"flushed"[..], "set".into())]);
        copies.add([(&b"found"[..], "set".into())]);
        let batch = ["deleted", "written", "stream", &huge, "late"];
        copies.add(batch.map(|key| (key.as_bytes(), if key == "stream" { key } else { "hash" }.into())));
        copies.written(Some(b"written"));
        copies.found_at_target(b"found");
        let deleted = |copies: &OldCopies, fate| {
            Vec::from_iter(
                batch
                    .into_iter()
                    .chain(["flushed", "found"])
                    .filter(|key| copies.deletes(key.as_bytes(), fate)),
            )
        };
        assert_eq!(deleted(&copies, Fate::Received), ["deleted", "found"]);
        assert!(deleted(&copies, Fate::Missed).is_empty() && deleted(&copies, Fate::Unknown).is_empty());
        copies.written(None);
        assert!(deleted(&copies, Fate::Received).is_empty() && copies.is_full());
    }
}
