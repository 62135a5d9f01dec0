//! The keys of a MIGRATE that has broken off. Both masters may have them, and a client deletes only the
//! copy of the source (H13). No operator can prevent that, but it must not report success then.

use std::collections::BTreeSet;

/// The keys of one MIGRATE that are not known to have left the source by a later one.
#[derive(Clone, Debug)]
pub struct BrokenBatch {
    keys: BTreeSet<Vec<u8>>,
    /// The process of the source, as long as the MIGRATE may have succeeded and only lost its reply.
    unanswered_by: Option<String>,
}

impl BrokenBatch {
    /// Notes a MIGRATE. `unanswered_by` is the `run_id` of a source whose reply has not arrived.
    pub fn new(keys: &[Vec<u8>], unanswered_by: Option<String>) -> Self {
        Self { keys: keys.iter().cloned().collect(), unanswered_by }
    }

    /// Whether a key needs a MIGRATE of its own. Only then does the reply show that the source had it.
    pub fn has(&self, key: &[u8]) -> bool {
        self.keys.contains(key)
    }

    /// Notes that the source still had this key, and that its value has replaced any other.
    pub fn note_moved(&mut self, key: &[u8]) {
        if self.keys.remove(key) {
            self.unanswered_by = None;
        }
    }

    /// Returns the keys that a client may have deleted at the source, once that node has none left.
    /// `source` is its present `run_id`. Those that the target has may have come back.
    pub fn unaccounted(&self, source: Option<&str>) -> impl Iterator<Item = &Vec<u8>> {
        let has_succeeded = source.is_some() && source == self.unanswered_by.as_deref();
        self.keys.iter().filter(move |_| !has_succeeded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_reply_is_harmless_unless_the_source_has_restarted_or_has_kept_a_key() {
        let mut batch = BrokenBatch::new(&[b"a".into(), b"b".into()], Some("first".into()));
        assert_eq!([Some("first"), Some("second"), None].map(|it| batch.unaccounted(it).count()), [0, 2, 2]);
        batch.note_moved(b"a");
        assert_eq!(Vec::from_iter(batch.unaccounted(Some("first"))), [b"b"]);
    }
}
