//! The ids of a data set's history.
//!
//! A replication id names a sequence of writes. A replica that is promoted continues under a new
//! id. It remembers the old id, and the position up to which both histories are the same. So the
//! other replicas of its former master can continue from where they are (replication.c
//! `masterTryPartialResynchronization`).

use crate::observe::random_hex;

/// The second id while there is none.
const NO_ID: &str = "0000000000000000000000000000000000000000";

/// The ids under which this server can continue a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    id: String,
    /// A former id, and the first offset that does not belong to it.
    second: Option<(String, i64)>,
}

/// Why a stream cannot continue where a replica asks for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The replica has another history.
    Id,
    /// The replica has more of the former history than this server. It could continue up to this
    /// offset.
    Offset(i64),
}

impl Default for History {
    fn default() -> Self {
        Self { id: random_hex(), second: None }
    }
}

impl History {
    /// Returns the current id, which has 40 hexadecimal digits.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the former id, or zeros if there is no former id.
    pub fn second_id(&self) -> &str {
        self.second.as_ref().map_or(NO_ID, |(id, _)| id)
    }

    /// Returns the first offset that does not belong to the former id, or -1 without a former id.
    pub fn second_offset(&self) -> i64 {
        self.second.as_ref().map_or(-1, |(_, offset)| *offset)
    }

    /// Begins a new history, which has nothing in common with the former one.
    pub fn renew(&mut self) {
        *self = Self::default();
    }

    /// Takes the id of another history, whose data this server has now.
    pub fn adopt(&mut self, id: &str) {
        *self = Self { id: id.to_owned(), second: None };
    }

    /// Continues the history under another id after `position`.
    pub fn continue_as(&mut self, id: &str, position: u64) {
        let first = i64::try_from(position).unwrap_or(i64::MAX).saturating_add(1);
        let old = std::mem::replace(&mut self.id, id.to_owned());
        self.second = Some((old, first));
    }

    /// Continues the history under a new id after `position`, because this server was a replica and
    /// now accepts writes itself.
    pub fn branch(&mut self, position: u64) {
        self.continue_as(&random_hex(), position);
    }

    /// Remembers that the loaded data belonged to another history up to `position`.
    pub fn remember(&mut self, id: &str, position: u64) {
        let first = i64::try_from(position).unwrap_or(i64::MAX).saturating_add(1);
        self.second = Some((id.to_owned(), first));
    }

    /// Takes the former id again, if it belongs to all of the stream up to `position`. Returns
    /// whether it does.
    pub fn return_at(&mut self, position: u64) -> bool {
        let former = self.second.take_if(|(_, first)| u64::try_from(*first - 1) == Ok(position));
        former.map(|(id, _)| self.id = id).is_some()
    }

    /// Checks whether a replica with the history `id` can continue at `offset`.
    pub fn check(&self, id: &[u8], offset: i64) -> Result<(), Mismatch> {
        if id.eq_ignore_ascii_case(self.id.as_bytes()) {
            return Ok(());
        }
        match &self.second {
            Some((second, first)) if id.eq_ignore_ascii_case(second.as_bytes()) => {
                if offset <= *first {
                    Ok(())
                } else {
                    Err(Mismatch::Offset(*first))
                }
            }
            _ => Err(Mismatch::Id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_promoted_replica_continues_the_history_of_its_master() {
        let mut history = History::default();
        let old = history.id().to_owned();
        assert_eq!((history.second_id(), history.second_offset()), (NO_ID, -1));
        assert_eq!(history.check(NO_ID.as_bytes(), 1), Err(Mismatch::Id), "no id is no former id");
        history.branch(50);
        assert_ne!(history.id(), old);
        assert_eq!((history.second_id(), history.second_offset()), (&old[..], 51));
        assert_eq!(history.check(old.to_uppercase().as_bytes(), 51), Ok(()));
        assert_eq!(history.check(old.as_bytes(), 52), Err(Mismatch::Offset(51)));
        assert_eq!(history.check(history.id().as_bytes(), 1000), Ok(()), "the backlog decides");
        let id = history.id().to_owned();
        history.adopt(&old);
        assert_eq!(history.check(id.as_bytes(), 1), Err(Mismatch::Id));
        history.renew();
        assert_eq!(history.check(old.as_bytes(), 1), Err(Mismatch::Id));
    }
}
