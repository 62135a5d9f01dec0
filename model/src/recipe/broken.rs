//! The keys of a MIGRATE that has broken off. Both masters may have them, and a client deletes only the
//! copy of the source (H13). No operator can prevent that, but it must not report success then.

use std::collections::BTreeSet;

/// What the source says about itself. `None` stands for a fact that is not known.
#[derive(Clone, Debug, Default)]
pub struct Source {
    /// The name of its process.
    pub run_id: Option<String>,
    /// How many writes of clients that process has executed.
    pub writes: Option<u64>,
}

/// The keys of one MIGRATE that are not known to have left the source by a later one.
#[derive(Clone, Debug)]
pub struct BrokenBatch {
    keys: BTreeSet<Vec<u8>>,
    before: Source,
    /// Whether nothing shows that more than the reply was lost.
    may_have_succeeded: bool,
}

impl BrokenBatch {
    /// Notes a MIGRATE that has failed, with what its source had said before it.
    pub fn failed(keys: &[Vec<u8>], before: Source) -> Self {
        Self { keys: keys.iter().cloned().collect(), before, may_have_succeeded: false }
    }

    /// Like [`Self::failed`], for a MIGRATE whose reply has not arrived.
    pub fn unanswered(keys: &[Vec<u8>], before: Source) -> Self {
        Self { may_have_succeeded: true, ..Self::failed(keys, before) }
    }

    /// Whether each key has moved since.
    pub fn is_settled(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether a key needs a MIGRATE of its own. Only then does the reply show that the source had it.
    pub fn has(&self, key: &[u8]) -> bool {
        self.keys.contains(key)
    }

    /// Notes that the source still had this key, and that its value has replaced any other.
    pub fn note_moved(&mut self, key: &[u8]) {
        if self.keys.remove(key) {
            self.may_have_succeeded = false;
        }
    }

    /// Returns the keys that a client may have deleted at the source, once that node has none left.
    /// Those that the target has may have come back.
    pub fn unaccounted(&self, now: &Source) -> impl Iterator<Item = &Vec<u8>> {
        let is_same_process = now.run_id.is_some() && now.run_id == self.before.run_id;
        let was_idle = now.writes.is_some() && now.writes == self.before.writes;
        let is_harmless = is_same_process && (was_idle || self.may_have_succeeded);
        self.keys.iter().filter(move |_| !is_harmless)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_idle_source_or_a_lost_reply_is_harmless_and_only_without_a_restart() {
        let source = |run_id: &str, writes| Source { run_id: Some(run_id.into()), writes: Some(writes) };
        let later = [source("first", 1), source("first", 2), source("second", 1), Source::default()];
        let mut batch = BrokenBatch::unanswered(&[b"a".into(), b"b".into()], source("first", 1));
        assert_eq!(later.each_ref().map(|now| batch.unaccounted(now).count()), [0, 0, 2, 2]);
        batch.note_moved(b"a");
        assert_eq!(later.each_ref().map(|now| batch.unaccounted(now).count()), [0, 1, 1, 1]);
    }
}
