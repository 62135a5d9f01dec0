//! Sorted sets (t_zset.c): members with scores.

use super::value::EncodingLimits;
use crate::data::containers::rank_list::{RankList, order};
use crate::data::containers::row::{Item, Pairs, Row, place};
use crate::data::snapshot::rest::Rests;

/// A sorted set. Its members are ordered by score and then by their bytes.
#[derive(Clone, Debug, Default)]
pub struct Zset(Form);

#[derive(Clone, Debug)]
enum Form {
    /// A few short members, in order, each followed by its score. OBJECT ENCODING calls this
    /// `listpack`.
    Packed(Row),
    /// Any number of members. OBJECT ENCODING calls this `skiplist`.
    Ranked(Box<RankList>),
}

impl Default for Form {
    fn default() -> Self {
        Self::Packed(Row::default())
    }
}

/// A score as an item of a row. Whole numbers that fit into 16 or 32 bits are stored as such.
struct Packed([u8; 8], usize);

impl Packed {
    fn new(score: f64) -> Self {
        let whole = score as i32;
        let mut bytes = score.to_le_bytes();
        let mut len = bytes.len();
        // This turns negative zero into zero, as in Redis, which also stores whole numbers as
        // integers.
        if f64::from(whole) == score {
            bytes[..4].copy_from_slice(&whole.to_le_bytes());
            len = if i16::try_from(whole).is_ok() { 2 } else { 4 };
        }
        Self(bytes, len)
    }

    fn bytes(&self) -> &[u8] {
        &self.0[..self.1]
    }
}

fn unpacked(score: &[u8]) -> f64 {
    if let Ok(bytes) = <[u8; 2]>::try_from(score) {
        i16::from_le_bytes(bytes).into()
    } else if let Ok(bytes) = <[u8; 4]>::try_from(score) {
        i32::from_le_bytes(bytes).into()
    } else {
        score.first_chunk().map_or(0.0, |bytes| f64::from_le_bytes(*bytes))
    }
}

fn member<'a>((member, score): (Item<'a>, Item<'a>)) -> (&'a [u8], f64) {
    (member.bytes, unpacked(score.bytes))
}

impl Zset {
    /// Returns the number of members.
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Packed(row) => row.len() / 2,
            Form::Ranked(list) => list.len(),
        }
    }

    /// Returns whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether the set has its compact form.
    pub fn is_packed(&self) -> bool {
        matches!(self.0, Form::Packed(_))
    }

    /// See [`crate::data::Hash::rests`].
    pub(crate) fn rests(&mut self) -> Option<&mut Rests> {
        match &mut self.0 {
            Form::Packed(_) => None,
            Form::Ranked(list) => Some(&mut list.rests),
        }
    }

    /// Returns the score of a member.
    pub fn score(&self, member: &[u8]) -> Option<f64> {
        match &self.0 {
            Form::Packed(row) => {
                Pairs(row.iter()).find(|(m, _)| m.bytes == member).map(|(_, score)| unpacked(score.bytes))
            }
            Form::Ranked(list) => list.score(member),
        }
    }

    /// Returns the rank of a member, from 0.
    pub fn rank(&self, member: &[u8]) -> Option<usize> {
        match &self.0 {
            Form::Packed(row) => Pairs(row.iter()).position(|(m, _)| m.bytes == member),
            Form::Ranked(list) => list.rank(member),
        }
    }

    /// Returns the member at a place, with its score. Places have no order.
    pub fn at(&self, place: usize) -> Option<(&[u8], f64)> {
        match &self.0 {
            Form::Packed(row) => Pairs(row.iter()).nth(place).map(member),
            Form::Ranked(list) => list.at(place),
        }
    }

    /// Returns the number of members, from the lowest on, for which `ahead` holds. `ahead` must
    /// hold up to some rank and for no member after it.
    pub fn partition_point(&self, mut ahead: impl FnMut(&[u8], f64) -> bool) -> usize {
        match &self.0 {
            Form::Packed(row) => Pairs(row.iter()).map(member).take_while(|(m, s)| ahead(m, *s)).count(),
            Form::Ranked(list) => list.partition_point(ahead),
        }
    }

    /// Returns the members with ranks `from..to`, upwards, or downwards from the last of them.
    pub fn range(&self, from: usize, to: usize, down: bool) -> Box<dyn Iterator<Item = (&[u8], f64)> + '_> {
        let to = to.min(self.len());
        if from >= to {
            return Box::new(std::iter::empty());
        }
        match &self.0 {
            Form::Packed(row) => {
                let part = Pairs(row.iter()).map(member).skip(from).take(to - from);
                match down {
                    true => Box::new(part.collect::<Vec<_>>().into_iter().rev()),
                    false => Box::new(part),
                }
            }
            Form::Ranked(list) => Box::new(list.walk(if down { to - 1 } else { from }, down).take(to - from)),
        }
    }

    /// Returns all members, upwards.
    pub fn iter(&self) -> Box<dyn Iterator<Item = (&[u8], f64)> + '_> {
        self.range(0, self.len(), false)
    }

    /// Converts the compact form to the one for any number of members.
    pub fn convert_to_hashtable(&mut self) {
        if let Form::Packed(row) = &self.0 {
            let mut list = RankList::new();
            for (member, score) in Pairs(row.iter()).map(member) {
                list.insert(member, score);
            }
            self.0 = Form::Ranked(Box::new(list));
        }
    }

    /// Adds a member, or changes its score and returns the old one.
    pub fn insert(&mut self, member: &[u8], score: f64, limits: &EncodingLimits) -> Option<f64> {
        if let Form::Packed(row) = &mut self.0 {
            let mut old = None;
            if let Some((name, before)) = Pairs(row.iter()).find(|(m, _)| m.bytes == member) {
                let (both, before) = (place(name, before), unpacked(before.bytes));
                row.remove(both, 2);
                old = Some(before);
            }
            if old.is_some() || row.len() / 2 < limits.zset_entries && member.len() <= limits.zset_value {
                let behind = |(m, s): &(Item<'_>, Item<'_>)| {
                    order((unpacked(s.bytes), m.bytes), (score, member)).is_gt()
                };
                let next = Pairs(row.iter()).find(behind);
                let at = next.map_or(row.end(), |(name, _)| place(name, name).start);
                row.insert(at, &[member, Packed::new(score).bytes()]);
                return old;
            }
            self.convert_to_hashtable();
        }
        match &mut self.0 {
            Form::Ranked(list) => list.insert(member, score),
            Form::Packed(_) => None,
        }
    }

    /// Removes a member and returns its score.
    pub fn remove(&mut self, member: &[u8]) -> Option<f64> {
        match &mut self.0 {
            Form::Packed(row) => {
                let (name, score) = Pairs(row.iter()).find(|(m, _)| m.bytes == member)?;
                let (both, score) = (place(name, score), unpacked(score.bytes));
                row.remove(both, 2);
                Some(score)
            }
            Form::Ranked(list) => list.remove(member),
        }
    }

    /// Removes the members with ranks `from..to`. Returns their number.
    pub fn remove_range(&mut self, from: usize, to: usize) -> usize {
        let to = to.min(self.len());
        if from >= to {
            return 0;
        }
        match &mut self.0 {
            Form::Packed(row) => {
                let mut part = Pairs(row.iter()).skip(from).take(to - from);
                if let Some((first, mut last)) = part.next() {
                    part.for_each(|(_, score)| last = score);
                    let all = place(first, last);
                    row.remove(all, 2 * (to - from));
                }
            }
            Form::Ranked(list) => list.remove_range(from, to),
        }
        to - from
    }

    /// See `Dict::scan`. The compact form is visited in one step.
    pub fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(&[u8], f64)) -> u64 {
        match &self.0 {
            Form::Packed(_) => {
                self.iter().for_each(|(m, s)| visit(m, s));
                0
            }
            Form::Ranked(list) => list.scan(cursor, count, visit),
        }
    }
}

impl PartialEq for Zset {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

/// Sorted sets have full equality, because scores are never NaN.
impl Eq for Zset {}
