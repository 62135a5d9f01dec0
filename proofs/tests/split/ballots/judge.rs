//! Judges replies. Each request reads its key, and may then write it. A value is the number of its request.

use crate::split::pins::{Data, KEYS};

/// A reply that has not left yet.
pub(super) struct Reply {
    key: u8,
    /// The oldest write that explains what the request has read, unless none does.
    seen: Option<usize>,
    write: Option<usize>,
}

impl Reply {
    pub(super) fn writes(&self) -> bool {
        self.write.is_some()
    }
}

#[derive(Default)]
pub(super) struct Judge {
    /// For each key, the last write that a reply has shown or acknowledged.
    answered: [usize; KEYS as usize],
    /// The deletions that have run. One without a reply may or may not take effect.
    deletions: Vec<(u8, usize)>,
    requests: usize,
    pub(super) replies: usize,
}

impl Judge {
    /// Returns the oldest write that explains a key of this data, unless a reply has shown a later one.
    pub(super) fn explain(&self, data: &Data, key: u8) -> Option<usize> {
        let deletions = self.deletions.iter().filter(|it| it.0 == key).map(|it| it.1);
        let is_recent = |write: &usize| *write >= self.answered[usize::from(key)];
        match data.0.get(&key) {
            Some(value) => Some(*value).filter(is_recent),
            None => [0].into_iter().chain(deletions).find(is_recent),
        }
    }

    /// Runs a request. With `keeps` it is a write, after which the key exists or not.
    pub(super) fn run(&mut self, data: &mut Data, key: u8, keeps: Option<bool>) -> Reply {
        let seen = self.explain(data, key);
        self.requests += 1;
        match keeps {
            Some(true) => _ = data.0.insert(key, self.requests),
            Some(false) => {
                data.0.remove(&key);
                self.deletions.push((key, self.requests));
            }
            None => {}
        }
        Reply { key, seen, write: keeps.and(Some(self.requests)) }
    }

    /// Notes a reply that leaves. Returns whether it is right.
    pub(super) fn accepts(&mut self, reply: &Reply) -> bool {
        let answered = &mut self.answered[usize::from(reply.key)];
        *answered = reply.write.or(reply.seen).unwrap_or(0).max(*answered);
        self.replies += 1;
        reply.seen.is_some()
    }
}
