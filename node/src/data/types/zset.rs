//! Sorted sets (t_zset.c): members with scores.

use super::value::EncodingLimits;
use crate::data::containers::bytes::Bytes;
use crate::data::containers::element::{Element, Stored, are_distinct, number_width, signed};
use crate::data::containers::rank_list::RankList;
use crate::data::containers::row::{Item, Pairs, Row, place};
use crate::data::snapshot::rest::Rests;
use crate::memory::defrag::Defrag;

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

/// Returns the item for a score, with its bytes in `room`. A whole number is stored as an integer.
/// A text of fewer than 8 bytes counts thousandths.
fn packed(score: f64, room: &mut [u8; 8]) -> Stored<'_> {
    if score as i64 as f64 == score {
        return Stored::Number(score as i64);
    }
    let thousandths = (score * 1000.0).round() as i64;
    let is_short = number_width(thousandths) < 8 && thousandths as f64 / 1000.0 == score;
    *room = if is_short { thousandths.to_le_bytes() } else { score.to_le_bytes() };
    Stored::Text(&room[..if is_short { number_width(thousandths) } else { 8 }])
}

#[inline]
fn unpacked(score: Item<'_>) -> f64 {
    match score.stored() {
        Stored::Number(whole) => whole as f64,
        Stored::Text(bytes) => bytes
            .first_chunk()
            .map_or_else(|| signed(bytes) as f64 / 1000.0, |bytes| f64::from_le_bytes(*bytes)),
    }
}

fn member<'a>((member, score): (Item<'a>, Item<'a>)) -> (Element<'a>, f64) {
    (member.element(), unpacked(score))
}

fn ranked((member, score): (&[u8], f64)) -> (Element<'_>, f64) {
    (Element::text(member), score)
}

impl Zset {
    /// Returns the set with these members, or `None` if one is there twice. No score may be NaN.
    pub(crate) fn of_members(members: &[(Stored<'_>, f64)], limits: &EncodingLimits) -> Option<Self> {
        let is_small = members.len() <= limits.zset_entries;
        let is_before = |(a, low): &(Stored<'_>, f64), (b, high): &(Stored<'_>, f64)| {
            low < high || low == high && a.with_text(|a| b.with_text(|b| a < b))
        };
        if is_small
            && members.iter().all(|it| it.0.text_len() <= limits.zset_value)
            && members.is_sorted_by(is_before)
        {
            let (mut rooms, mut items) = (vec![[1; 8]; members.len()], Vec::with_capacity(2 * members.len()));
            for ((member, score), room) in members.iter().zip(&mut rooms) {
                items.extend([*member, packed(*score, room)]);
            }
            return are_distinct(&items, 2).then(|| Self(Form::Packed(Row::of(&items))));
        }
        let mut zset = Self::default();
        if !is_small {
            zset.convert_to_hashtable();
        }
        let mut add = |(member, score): &(Stored<'_>, f64)| {
            member.with_text(|it| zset.insert(it, *score, limits).is_none())
        };
        members.iter().all(&mut add).then_some(zset)
    }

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
    pub(crate) fn is_packed(&self) -> bool {
        matches!(self.0, Form::Packed(_))
    }

    /// See [`crate::data::Hash::rests`].
    pub(crate) fn rests(&mut self) -> Option<&mut Rests> {
        match &mut self.0 {
            Form::Packed(_) => None,
            Form::Ranked(list) => Some(&mut list.rests),
        }
    }

    /// Returns the one buffer of a small set.
    pub(crate) fn buffer(&mut self) -> Option<&mut Bytes> {
        match &mut self.0 {
            Form::Packed(row) => Some(&mut row.0),
            Form::Ranked(_) => None,
        }
    }

    /// Returns the memory that the set has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        match &self.0 {
            Form::Packed(row) => row.memory(),
            Form::Ranked(list) => crate::memory::taken(size_of::<RankList>()) + list.memory(),
        }
    }

    /// Returns the score of a member.
    pub(crate) fn score(&self, member: &[u8]) -> Option<f64> {
        match &self.0 {
            Form::Packed(row) => row.find_pair(member).map(|(_, score)| unpacked(score)),
            Form::Ranked(list) => list.score(member),
        }
    }

    /// Returns the rank of a member, from 0.
    pub(crate) fn rank(&self, member: &[u8]) -> Option<usize> {
        match &self.0 {
            Form::Packed(row) => {
                let wanted = Stored::new(member);
                Pairs(row.iter()).position(|(m, _)| m.is(wanted))
            }
            Form::Ranked(list) => list.rank(member),
        }
    }

    /// Returns the member with a rank, and its score.
    pub(crate) fn member_at(&self, rank: usize) -> Option<(Element<'_>, f64)> {
        match &self.0 {
            Form::Packed(row) => Pairs(row.iter()).nth(rank).map(member),
            Form::Ranked(list) => list.walk(rank, false).next().map(ranked),
        }
    }

    /// Returns the number of members, from the lowest on, for which `ahead` holds. `ahead` must
    /// hold up to some rank and for no member after it.
    pub(crate) fn partition_point(&self, mut ahead: impl FnMut(&[u8], f64) -> bool) -> usize {
        match &self.0 {
            Form::Packed(row) => Pairs(row.iter()).map(member).take_while(|(m, s)| ahead(m, *s)).count(),
            Form::Ranked(list) => list.partition_point(ahead),
        }
    }

    /// Returns the members with ranks `from..to`, upwards, or downwards from the last of them.
    pub(crate) fn members_in(
        &self,
        from: usize,
        to: usize,
        down: bool,
    ) -> Box<dyn Iterator<Item = (Element<'_>, f64)> + '_> {
        let to = to.min(self.len());
        if from >= to {
            return Box::new(std::iter::empty());
        }
        match &self.0 {
            Form::Packed(row) => {
                let part = Pairs(row.iter()).skip(from).take(to - from).map(member);
                match down {
                    true => Box::new(part.collect::<Vec<_>>().into_iter().rev()),
                    false => Box::new(part),
                }
            }
            Form::Ranked(list) => {
                Box::new(list.walk(if down { to - 1 } else { from }, down).take(to - from).map(ranked))
            }
        }
    }

    /// Returns all members, upwards.
    pub fn members(&self) -> Box<dyn Iterator<Item = (Element<'_>, f64)> + '_> {
        self.members_in(0, self.len(), false)
    }

    /// Converts the compact form to the one for any number of members.
    pub(crate) fn convert_to_hashtable(&mut self) {
        if let Form::Packed(row) = &self.0 {
            let mut list = RankList::new();
            for (member, score) in Pairs(row.iter()).map(member) {
                list.insert(&member, score);
            }
            self.0 = Form::Ranked(Box::new(list));
        }
    }

    /// Adds a member, or changes its score and returns the old one. Negative zero becomes zero,
    /// because the compact form cannot store it, and a copy of the set may have that form.
    pub fn insert(&mut self, member: &[u8], score: f64, limits: &EncodingLimits) -> Option<f64> {
        let score = if score == 0.0 { 0.0 } else { score };
        if let Form::Packed(row) = &mut self.0 {
            let mut old = None;
            if let Some((name, before)) = row.find_pair(member) {
                let (both, before) = (place(name, before), unpacked(before));
                row.remove(both, 2);
                old = Some(before);
            }
            if old.is_some() || row.len() / 2 < limits.zset_entries && member.len() <= limits.zset_value {
                let behind = |(m, s): &(Item<'_>, Item<'_>)| {
                    let other = unpacked(*s);
                    other > score || other == score && *m.element() > *member
                };
                let next = Pairs(row.iter()).find(behind);
                let at = next.map_or(row.end(), |(name, _)| place(name, name).start);
                row.insert(at, &[Stored::new(member), packed(score, &mut [0; 8])]);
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
    pub(crate) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        match &mut self.0 {
            Form::Packed(row) => {
                let (name, score) = row.find_pair(member)?;
                let (both, score) = (place(name, score), unpacked(score));
                row.remove(both, 2);
                Some(score)
            }
            Form::Ranked(list) => list.remove(member),
        }
    }

    /// Removes the members with ranks `from..to`. Returns their number.
    pub(crate) fn remove_range(&mut self, from: usize, to: usize) -> usize {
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
    pub(crate) fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(&[u8], f64)) -> u64 {
        match &self.0 {
            Form::Packed(_) => {
                self.members().for_each(|(m, s)| visit(&m, s));
                0
            }
            Form::Ranked(list) => list.scan(cursor, count, visit),
        }
    }
}

impl PartialEq for Zset {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.members().eq(other.members())
    }
}

/// Sorted sets have full equality, because scores are never NaN.
impl Eq for Zset {}

impl Defrag for Zset {
    fn defrag(&mut self, part: usize) -> bool {
        match &mut self.0 {
            Form::Packed(row) => row.0.defrag(part),
            Form::Ranked(list) => list.defrag(part),
        }
    }
}
