//! The ids of a data set's history.
//!
//! A replication id names a sequence of writes. A replica that is promoted continues under a new
//! id. It remembers the old id, and the position up to which both histories are the same. So the
//! other replicas of its former master can continue from where they are (replication.c
//! `masterTryPartialResynchronization`).
//!
//! The ids of Redis are random, so only two histories that follow each other directly can be
//! compared. A cluster node puts a [`Signature`] at the start of its ids, which orders all of them.

use crate::types::id::NodeId;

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

/// The clock and the random bits from which a new id is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Seed {
    now_ms: u64,
    random: u128,
}

impl Seed {
    /// `now_ms` is Unix time in milliseconds. It is greater than 0, and may have been set back. No two
    /// seeds of a shard may have the same `random`, unless their ids differ in their signatures.
    pub const fn new(now_ms: u64, random: u128) -> Self {
        Self { now_ms, random }
    }

    /// Returns a seed whose time is after that of the history `id`, even if the clock was set back.
    pub(super) fn after(self, id: &str) -> Self {
        Signature::of(id).map_or(self, |before| self.after_time(before.time))
    }

    pub(super) fn after_time(self, time: u64) -> Self {
        Self { now_ms: self.now_ms.max(time.saturating_add(1)), ..self }
    }

    /// Returns 40 hexadecimal digits.
    fn digits(self) -> String {
        NodeId::from_seed(self.random).to_string()
    }
}

/// The ids under which this server can continue a stream.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Mismatch {
    /// The replica has another history.
    Id,
    /// The replica has more of the former history than this server. It could continue up to this
    /// offset.
    Offset(i64),
}

impl History {
    /// Returns the history of a server that has just started.
    pub fn new(seed: Seed) -> Self {
        Self { id: seed.digits(), second: None, is_first: true, signer: None }
    }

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
    pub(crate) fn is_first(&self) -> bool {
        self.is_first
    }

    /// Sets the name of the cluster node that signs new ids.
    pub fn sign_as(&mut self, name: String) {
        self.signer = Some(name);
    }

    /// Whether this cluster node has begun the history with this id.
    pub(super) fn is_own(&self, id: &str) -> bool {
        Signature::of(id).zip(self.signer.as_ref()).is_some_and(|(it, name)| name.starts_with(it.name))
    }

    /// Forgets all ids, as if the server had just started.
    pub(crate) fn start_again(&mut self, seed: Seed) {
        *self = Self { signer: self.signer.take(), ..Self::new(seed) };
    }

    /// Replaces the first id by one that comes after the history `loaded` of the files.
    pub fn begin_after(&mut self, loaded: &str, seed: Seed) {
        (self.id, self.is_first) = (self.id_after(loaded, seed), false);
    }

    fn id_after(&self, before: &str, seed: Seed) -> String {
        let mut id = seed.digits();
        if let Some(name) = &self.signer {
            let time = seed.after(before).now_ms.min((1 << (4 * TIME_DIGITS)) - 1);
            id.replace_range(
                ..Signature::DIGITS,
                &format!("{SIGNED}{time:0TIME_DIGITS$x}{name:.NAME_DIGITS$}"),
            );
        }
        id
    }

    /// Begins a new history, which has nothing in common with the former one.
    pub fn renew(&mut self, seed: Seed) {
        self.adopt(&self.id_after(&self.id, seed));
    }

    /// Takes the id of another history, whose data this server has now.
    pub fn adopt(&mut self, id: &str) {
        (self.id, self.second, self.is_first) = (id.to_owned(), None, false);
    }

    /// Continues the history under another id after `position`.
    pub(crate) fn continue_as(&mut self, id: &str, position: u64) {
        let first = i64::try_from(position).unwrap_or(i64::MAX).saturating_add(1);
        let old = std::mem::replace(&mut self.id, id.to_owned());
        (self.second, self.is_first) = (Some((old, first)), false);
    }

    /// Continues the history under a new id after `position`, because this server was a replica and
    /// now accepts writes itself.
    pub fn branch(&mut self, position: u64, seed: Seed) {
        self.continue_as(&self.id_after(&self.id, seed), position);
    }

    /// Remembers that the loaded data belonged to another history up to `position`.
    pub(crate) fn remember(&mut self, id: &str, position: u64) {
        let first = i64::try_from(position).unwrap_or(i64::MAX).saturating_add(1);
        self.second = Some((id.to_owned(), first));
    }

    /// Takes the former id again, if it belongs to all of the stream up to `position`. Returns
    /// whether it does.
    pub(crate) fn return_at(&mut self, position: u64) -> bool {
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
