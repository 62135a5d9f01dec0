//! Sets (t_set.c, intset.c). A set of integers is stored as sorted numbers, until another member is
//! added.

use std::borrow::Cow;

use super::value::EncodingLimits;
use crate::data::containers::bytes::Bytes;
use crate::data::containers::dict::{Bare, Dict, ROW_BYTES};
use crate::data::containers::element::{Stored, are_distinct};
use crate::data::containers::ints::Ints;
use crate::data::containers::row::{Row, place};
use crate::data::snapshot::rest::Rests;
use crate::memory::defrag::Defrag;
use crate::resp::parse_i64;

/// A set of members.
#[derive(Clone, Debug)]
pub struct Set(Form);

#[derive(Clone, Debug)]
enum Form {
    /// Integers, ascending. OBJECT ENCODING calls this `intset`.
    Ints(Ints),
    /// A few members. OBJECT ENCODING calls this `hashtable`, because Redis 7.0 has no such
    /// form.
    Packed(Row),
    /// Any number of members of any kind. OBJECT ENCODING calls this `hashtable`.
    Table(Box<Dict<Bare>>),
}

/// The largest number of members in a row, and the largest length of each beyond [`ROW_BYTES`].
/// Later versions of Redis have these limits.
const PACKED_MEMBERS: usize = 128;
const PACKED_LEN: usize = 64;

impl Default for Set {
    fn default() -> Self {
        Self(Form::Ints(Ints::default()))
    }
}

impl Set {
    /// Creates a set of integers, which must be ascending. `width` is the number of bytes that
    /// Redis takes for each.
    pub(crate) fn of_ints(ints: &[i64], width: u8) -> Self {
        Self(Form::Ints(Ints::new(ints, width)))
    }

    /// Returns the set with these members, or `None` if one is there twice.
    pub(crate) fn of_members(members: &[Stored<'_>], limits: &EncodingLimits) -> Option<Self> {
        let is_row = matches!(members.first(), Some(Stored::Text(_)))
            && members.len() <= PACKED_MEMBERS
            && members.iter().all(|it| it.text_len() <= PACKED_LEN);
        if is_row {
            return are_distinct(members, 1).then(|| Self(Form::Packed(Row::of(members))));
        }
        let mut set = Self::default();
        members.iter().all(|it| it.with_text(|member| set.add(member, limits))).then_some(set)
    }

    /// Returns the integers, ascending, and the number of bytes that Redis takes for each. Returns
    /// `None` if the set is not an `intset`.
    pub(crate) fn ints(&self) -> Option<(Vec<i64>, u8)> {
        match &self.0 {
            Form::Ints(ints) => Some((ints.iter().collect(), ints.width())),
            _ => None,
        }
    }

    /// Returns whether the set is an `intset`.
    pub(crate) fn is_ints(&self) -> bool {
        matches!(self.0, Form::Ints(_))
    }

    /// Returns whether the members are allocated one by one.
    pub(crate) fn is_table(&self) -> bool {
        matches!(self.0, Form::Table(_))
    }

    /// See [`crate::data::Hash::rests`].
    pub(crate) fn rests(&mut self) -> Option<&mut Rests> {
        match &mut self.0 {
            Form::Ints(_) | Form::Packed(_) => None,
            Form::Table(dict) => Some(&mut dict.rests),
        }
    }

    /// Returns the number of members.
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Ints(ints) => ints.len(),
            Form::Packed(row) => row.len(),
            Form::Table(dict) => dict.len(),
        }
    }

    /// Returns whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether the set contains a member.
    pub(crate) fn contains(&self, member: &[u8]) -> bool {
        match &self.0 {
            Form::Ints(ints) => parse_i64(member).is_some_and(|n| ints.find(n).is_ok()),
            Form::Packed(row) => row.find(member).is_some(),
            Form::Table(dict) => dict.get(member).is_some(),
        }
    }

    /// Returns the member at a place. Places have no order.
    pub(crate) fn at(&self, place: usize) -> Option<Cow<'_, [u8]>> {
        match &self.0 {
            Form::Ints(ints) => ints.get(place).map(text),
            Form::Packed(row) => row.iter().nth(place).map(|item| item.element().into()),
            Form::Table(dict) => dict.at(place).map(|entry| Cow::Borrowed(entry.member)),
        }
    }

    /// Returns all members. Those of an `intset` are in order.
    pub fn iter(&self) -> Box<dyn Iterator<Item = Cow<'_, [u8]>> + '_> {
        match &self.0 {
            Form::Ints(ints) => Box::new(ints.iter().map(text)),
            Form::Packed(row) => Box::new(row.iter().map(|item| item.element().into())),
            Form::Table(dict) => Box::new(dict.iter().map(|entry| Cow::Borrowed(entry.member))),
        }
    }

    /// Adds a member. Returns whether it is new.
    pub fn add(&mut self, member: &[u8], limits: &EncodingLimits) -> bool {
        if let Form::Ints(ints) = &mut self.0 {
            if let Some(n) = parse_i64(member) {
                let Err(at) = ints.find(n) else { return false };
                ints.insert(at, n);
                if ints.len() > limits.set_ints {
                    self.convert_to_hashtable();
                }
                return true;
            }
            self.convert_to_hashtable();
        }
        if let Form::Packed(row) = &mut self.0 {
            if row.find(member).is_some() {
                return false;
            }
            if row.len() < PACKED_MEMBERS
                && (member.len() <= PACKED_LEN || row.end() + member.len() <= ROW_BYTES)
            {
                row.insert(row.end(), &[Stored::new(member)]);
                return true;
            }
            self.make_table();
        }
        match &mut self.0 {
            Form::Table(dict) => dict.add(member),
            Form::Ints(_) | Form::Packed(_) => false,
        }
    }

    /// Converts an `intset` to a form for any members.
    pub(crate) fn convert_to_hashtable(&mut self) {
        let Form::Ints(ints) = &self.0 else { return };
        if ints.len() > PACKED_MEMBERS {
            return self.make_table();
        }
        self.make_row();
    }

    fn make_row(&mut self) {
        let mut row = Row::default();
        let all: Vec<_> = self.iter().collect();
        row.insert(0, &all.iter().map(|member| Stored::new(member)).collect::<Vec<_>>());
        self.0 = Form::Packed(row);
    }

    /// Converts the set to a table with room for this number of members.
    pub(crate) fn reserve(&mut self, members: usize) {
        self.make_table();
        if let Form::Table(dict) = &mut self.0 {
            dict.reserve(members);
        }
    }

    fn make_table(&mut self) {
        let mut dict = Dict::default();
        for member in self.iter() {
            dict.add(&member);
        }
        self.0 = Form::Table(Box::new(dict));
    }

    /// Removes a member. Returns whether the set contained it.
    pub(crate) fn remove(&mut self, member: &[u8]) -> bool {
        match &mut self.0 {
            Form::Ints(ints) => match parse_i64(member).map(|n| ints.find(n)) {
                Some(Ok(at)) => {
                    ints.remove(at);
                    true
                }
                _ => false,
            },
            Form::Packed(row) => {
                let found = row.find(member).map(|item| place(item, item));
                found.map(|item| row.remove(item, 1)).is_some()
            }
            Form::Table(dict) => dict.remove(member).map(|_| self.shrink()).is_some(),
        }
    }

    /// Removes the member at a place and returns it.
    ///
    /// # Panics
    /// If there is no member at this place.
    pub(crate) fn remove_at(&mut self, at: usize) -> Vec<u8> {
        match &mut self.0 {
            Form::Table(dict) => {
                let member = dict.remove_at(at, |entry| entry.member.to_vec());
                self.shrink();
                member
            }
            Form::Ints(_) | Form::Packed(_) => {
                let Some(member) = self.at(at).map(Cow::into_owned) else { panic!("no member at {at}") };
                self.remove(&member);
                member
            }
        }
    }

    fn shrink(&mut self) {
        if matches!(&self.0, Form::Table(dict) if dict.is_tiny()) {
            self.make_row();
        }
    }

    /// Returns the one buffer of a small set.
    pub(crate) fn buffer(&mut self) -> Option<&mut Bytes> {
        match &mut self.0 {
            Form::Ints(Ints(bytes)) | Form::Packed(Row(bytes)) => Some(bytes),
            Form::Table(_) => None,
        }
    }

    /// Returns the memory that the set has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        match &self.0 {
            Form::Ints(ints) => ints.memory(),
            Form::Packed(row) => row.memory(),
            Form::Table(dict) => crate::memory::taken(size_of::<Dict<Bare>>()) + dict.memory(),
        }
    }

    /// Visits all members. Unlike [`Set::iter`], it allocates nothing for numbers.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&[u8])) {
        match &self.0 {
            Form::Ints(ints) => ints.iter().for_each(|n| visit(itoa::Buffer::new().format(n).as_bytes())),
            Form::Packed(row) => row.iter().for_each(|item| visit(&item.element())),
            Form::Table(dict) => dict.iter().for_each(|entry| visit(entry.member)),
        }
    }

    /// See `Dict::scan`. A set that is not a table is visited in one step.
    pub(crate) fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(&[u8])) -> u64 {
        match &self.0 {
            Form::Table(dict) => dict.scan(cursor, count, |entry| visit(entry.member)),
            Form::Ints(_) | Form::Packed(_) => {
                self.for_each(visit);
                0
            }
        }
    }
}

fn text<'a>(n: i64) -> Cow<'a, [u8]> {
    Cow::Owned(itoa::Buffer::new().format(n).as_bytes().to_vec())
}

impl PartialEq for Set {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().all(|m| other.contains(&m))
    }
}

impl Eq for Set {}

impl Defrag for Set {
    fn defrag(&mut self, part: usize) -> bool {
        match &mut self.0 {
            Form::Ints(Ints(bytes)) | Form::Packed(Row(bytes)) => bytes.defrag(part),
            Form::Table(dict) => dict.defrag(part),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    crate::seeded::quickcheck! {
        fn a_set_behaves_like_a_model(steps: Vec<(bool, i16, bool)>, word_after: usize, many: bool) -> bool {
            let limits = EncodingLimits { set_ints: 8, ..EncodingLimits::default() };
            let (mut set, mut model) = (Set::default(), BTreeSet::new());
            let steps = (0..if many { 200 } else { 0 }).map(|i| (true, i + 100, false)).chain(steps);
            for (i, (add, n, long)) in steps.enumerate() {
                let word = if long { "w".repeat(65) } else { "word".into() };
                let member = if i == word_after % 30 { word } else { (n % 320).to_string() };
                let same = if add {
                    set.add(member.as_bytes(), &limits) == model.insert(member)
                } else {
                    set.remove(member.as_bytes()) == model.remove(&member)
                };
                if !same || set.len() != model.len() {
                    return false;
                }
            }
            let members: BTreeSet<_> =
                set.iter().map(|m| String::from_utf8_lossy(&m).into_owned()).collect();
            members == model
        }
    }
}
