//! The ids of a data set's history.
//!
//! A replication id names a sequence of writes. A replica that is promoted continues under a new
//! id. It remembers the old id, and the position up to which both histories are the same. So the
//! other replicas of its former master can continue from where they are (replication.c
//! `masterTryPartialResynchronization`).
//!
//! The ids of Redis are random, so only two histories that follow each other directly can be
//! compared. A cluster node puts a [`Signature`] at the start of its ids, which orders all of them.

use crate::observe::{random_hex, unix_micros};

/// The second id while there is none.
const NO_ID: &str = "0000000000000000000000000000000000000000";

/// The first digits of an id with a signature.
const SIGNED: &str = "5107";
/// How many hexadecimal digits the time of a signature has.
const TIME_DIGITS: usize = 11;
/// How many digits of the name of a node a signature has.
const NAME_DIGITS: usize = 5;

/// Who has begun a history, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Signature<'a> {
    /// Unix time in milliseconds. It is always greater than that of the history before, even if the
    /// clock was set back.
    pub(super) time: u64,
    /// The first digits of the name of the node.
    pub(super) name: &'a str,
}

impl<'a> Signature<'a> {
    /// How many digits of an id it takes. They are enough to tell histories apart.
    pub(super) const DIGITS: usize = SIGNED.len() + TIME_DIGITS + NAME_DIGITS;

    /// Reads the signature of an id.
    pub(super) fn of(id: &'a str) -> Option<Self> {
        let (time, rest) = id.strip_prefix(SIGNED)?.split_at_checked(TIME_DIGITS)?;
        Some(Self { time: u64::from_str_radix(time, 16).ok()?, name: rest.get(..NAME_DIGITS)? })
    }
}

/// The ids under which this server can continue a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    id: String,
    /// A former id, and the first offset that does not belong to it.
    second: Option<(String, i64)>,
    /// Whether the id is still the random one with which the server has started. Such an id says
    /// nothing about the data.
    is_first: bool,
    /// The name with which new ids are signed. Absent outside of a cluster.
    signer: Option<String>,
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
        Self { id: random_hex(), second: None, is_first: true, signer: None }
    }
}

impl History {
    /// Returns the current id, which has 40 hexadecimal digits.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the time in the signature of the current id, if it has one.
    pub fn time(&self) -> Option<u64> {
        Signature::of(&self.id).map(|signature| signature.time)
    }

    /// Returns the former id, or zeros if there is no former id.
    pub fn second_id(&self) -> &str {
        self.second.as_ref().map_or(NO_ID, |(id, _)| id)
    }

    /// Returns the first offset that does not belong to the former id, or -1 without a former id.
    pub fn second_offset(&self) -> i64 {
        self.second.as_ref().map_or(-1, |(_, offset)| *offset)
    }

    /// Whether this server has neither begun a history nor taken one since its start.
    pub fn is_first(&self) -> bool {
        self.is_first
    }

    /// Sets the name of the cluster node that signs new ids.
    pub fn sign_as(&mut self, name: String) {
        self.signer = Some(name);
    }

    /// Forgets all ids, as if the server had just started.
    pub fn start_again(&mut self) {
        *self = Self { signer: self.signer.take(), ..Self::default() };
    }

    /// Replaces the first id by one that comes after the history `loaded` of the files.
    pub fn begin_after(&mut self, loaded: &str) {
        (self.id, self.is_first) = (self.id_after(loaded), false);
    }

    fn id_after(&self, before: &str) -> String {
        let mut id = random_hex();
        if let Some(name) = &self.signer {
            let now = u64::try_from(unix_micros() / 1000).unwrap_or(0);
            let time = Signature::of(before).map_or(now, |before| now.max(before.time + 1));
            let time = time.min((1 << (4 * TIME_DIGITS)) - 1);
            id.replace_range(
                ..Signature::DIGITS,
                &format!("{SIGNED}{time:0TIME_DIGITS$x}{name:.NAME_DIGITS$}"),
            );
        }
        id
    }

    /// Begins a new history, which has nothing in common with the former one.
    pub fn renew(&mut self) {
        self.adopt(&self.id_after(&self.id));
    }

    /// Takes the id of another history, whose data this server has now.
    pub fn adopt(&mut self, id: &str) {
        (self.id, self.second, self.is_first) = (id.to_owned(), None, false);
    }

    /// Continues the history under another id after `position`.
    pub fn continue_as(&mut self, id: &str, position: u64) {
        let first = i64::try_from(position).unwrap_or(i64::MAX).saturating_add(1);
        let old = std::mem::replace(&mut self.id, id.to_owned());
        (self.second, self.is_first) = (Some((old, first)), false);
    }

    /// Continues the history under a new id after `position`, because this server was a replica and
    /// now accepts writes itself.
    pub fn branch(&mut self, position: u64) {
        self.continue_as(&self.id_after(&self.id), position);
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

    #[test]
    fn signed_ids_are_ordered_even_if_the_clock_is_behind() {
        let mut history = History::default();
        history.sign_as("abcdef".repeat(6));
        history.begin_after("5107f000000000012345");
        assert!(history.id().starts_with("5107f0000000001abcde"), "{}", history.id());
        history.renew();
        history.branch(7);
        assert_eq!(Signature::of(history.id()), Some(Signature { time: 0xf00_0000_0003, name: "abcde" }));
        history.begin_after("5107fffffffffff12345");
        assert_eq!(history.id().len(), 40);
        for unsigned in ["", "5107", "5107xxxxxxxxxxx12345", "5107ööööööööööööö", NO_ID] {
            assert_eq!(Signature::of(unsigned), None, "{unsigned}");
        }
    }
}
