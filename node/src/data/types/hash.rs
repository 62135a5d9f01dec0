//! Hashes (t_hash.c): fields with values. A field may have an expiry, and then the hash is a table.

use std::collections::BTreeSet;

use super::value::EncodingLimits;
use crate::data::containers::dict::{Dict, Encoding, Entry};
use crate::data::containers::row::{Pairs, Row, place};
use crate::data::snapshot::rest::Rests;
use crate::memory;

/// Fields with their times of expiry, the earliest one first.
type ByExpiry = BTreeSet<(i64, Box<[u8]>)>;

/// A hash. OBJECT ENCODING calls it `listpack` until it exceeds the limits, then `hashtable`.
#[derive(Clone, Debug)]
pub struct Hash(Form);

#[derive(Clone, Debug)]
enum Form {
    /// Each field, followed by its value.
    Packed(Row),
    /// Any number of fields.
    Table(Box<Table>),
}

#[derive(Clone, Debug, Default)]
struct Table {
    dict: Dict<Field>,
    /// Present if a field has an expiry.
    expiring: Option<Box<Expiring>>,
}

/// The names of the fields that have an expiry, the earliest one first.
#[derive(Clone, Debug, Default)]
struct Expiring(ByExpiry);

impl Table {
    /// Notes that the expiry of a field has changed.
    #[inline]
    fn reorder(&mut self, field: &[u8], before: Option<i64>, after: Option<i64>) {
        if before == after {
            return;
        }
        let order = &mut self.expiring.get_or_insert_default().0;
        if let Some(when) = before {
            order.remove(&(when, field.into()));
        }
        order.extend(after.map(|when| (when, field.into())));
        if order.is_empty() {
            self.expiring = None;
        }
    }
}

/// The encoding of a field with its value: the length of the field, the field, and the value. A length
/// below 254 takes one byte. Others take nine: [`Field::LONG`] and a number of 8 bytes. If the field
/// expires, [`Field::EXPIRING`] and the time in 8 bytes come first.
#[derive(Clone, Debug)]
struct Field;

// A hash without expiring fields pays nothing for them.
const _: () = assert!(size_of::<Hash>() == 2 * size_of::<usize>());

impl Field {
    const EXPIRING: u8 = 254;
    const LONG: u8 = 255;
}

impl Encoding for Field {
    fn encode(Entry { member, value, expiry }: Entry<'_>, store: impl FnOnce(&[&[u8]])) {
        let mut long = [Self::LONG; 9];
        long[1..].copy_from_slice(&(member.len() as u64).to_le_bytes());
        let len = if member.len() < usize::from(Self::EXPIRING) { &long[1..2] } else { &long[..] };
        match expiry {
            Some(when) => store(&[&[Self::EXPIRING], &when.to_le_bytes(), len, member, value]),
            None => store(&[len, member, value]),
        }
    }

    #[inline]
    fn decode(mut bytes: &[u8]) -> Entry<'_> {
        let mut number_after = |mark: u8| {
            let (number, rest) = bytes.strip_prefix(&[mark])?.split_first_chunk()?;
            bytes = rest;
            Some(i64::from_le_bytes(*number))
        };
        let expiry = number_after(Self::EXPIRING);
        let (member, value) = match number_after(Self::LONG) {
            Some(len) => bytes.split_at(len as usize),
            None => bytes[1..].split_at(bytes[0].into()),
        };
        Entry { member, value, expiry }
    }
}

fn pair(entry: Entry<'_>) -> (&[u8], &[u8]) {
    (entry.member, entry.value)
}

impl Default for Hash {
    fn default() -> Self {
        Self(Form::Packed(Row::default()))
    }
}

impl Hash {
    /// Returns the number of fields.
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Packed(row) => row.len() / 2,
            Form::Table(table) => table.dict.len(),
        }
    }

    /// Returns whether the hash is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether the hash has its compact form.
    pub fn is_packed(&self) -> bool {
        matches!(self.0, Form::Packed(_))
    }

    /// Returns what snapshots have not handed over yet. The compact form is handed over as a whole.
    pub(crate) fn rests(&mut self) -> Option<&mut Rests> {
        match &mut self.0 {
            Form::Packed(_) => None,
            Form::Table(table) => Some(&mut table.dict.rests),
        }
    }

    /// Returns the memory of the table in bytes, or `None` for the compact form. Only the names of
    /// expiring fields are copied to measure them.
    pub(crate) fn table_memory(&self) -> Option<usize> {
        let Form::Table(table) = &self.0 else { return None };
        let before = memory::balance();
        let _copy = std::hint::black_box(table.expiring.clone());
        let expiring = usize::try_from(memory::balance() - before).unwrap_or(0);
        Some(memory::taken(size_of::<Table>()) + table.dict.memory() + expiring)
    }

    /// Returns the value of a field.
    pub fn get(&self, field: &[u8]) -> Option<&[u8]> {
        match &self.0 {
            Form::Packed(row) => Pairs(row.iter()).find(|(f, _)| f.bytes == field).map(|(_, v)| v.bytes),
            Form::Table(table) => table.dict.get(field).map(|entry| entry.value),
        }
    }

    /// Returns the value of a field, unless it has expired before `now`.
    #[inline]
    pub(crate) fn get_unexpired(&self, field: &[u8], now: i64) -> Option<&[u8]> {
        self.get(field).filter(|_| !self.is_due(field, now))
    }

    /// Returns when a field expires: `None` if it is missing, `Some(None)` if it never expires.
    pub fn expiry(&self, field: &[u8]) -> Option<Option<i64>> {
        match &self.0 {
            Form::Packed(_) => self.get(field).map(|_| None),
            Form::Table(table) => table.dict.get(field).map(|entry| entry.expiry),
        }
    }

    /// Returns the fields that have an expiry, each with that time, the earliest one first.
    pub fn expiring(&self) -> impl Iterator<Item = (&[u8], i64)> {
        self.order().into_iter().flatten().map(|(when, field)| (&**field, *when))
    }

    fn order(&self) -> Option<&ByExpiry> {
        match &self.0 {
            Form::Packed(_) => None,
            Form::Table(table) => table.expiring.as_ref().map(|expiring| &expiring.0),
        }
    }

    /// Returns the earliest expiry of a field, or `None` if no field has one.
    #[inline]
    pub fn next_expiry(&self) -> Option<i64> {
        self.order()?.first().map(|(when, _)| *when)
    }

    /// Returns the fields that have expired before `now`.
    pub(crate) fn due(&self, now: i64) -> impl Iterator<Item = &[u8]> {
        self.expiring().take_while(move |(_, when)| *when < now).map(|(field, _)| field)
    }

    /// Returns whether a field has expired before `now`.
    #[inline]
    pub(crate) fn is_due(&self, field: &[u8], now: i64) -> bool {
        self.next_expiry().is_some_and(|next| next < now)
            && self.expiry(field).flatten().is_some_and(|when| when < now)
    }

    /// Sets or removes the expiry of a field, if the hash has the field. A hash that is in a keyspace
    /// has to be rescheduled there.
    pub(crate) fn set_expiry(&mut self, field: &[u8], expiry: Option<i64>) {
        let Some(before) = self.expiry(field).filter(|before| *before != expiry) else { return };
        self.convert_to_hashtable();
        if let Form::Table(table) = &mut self.0
            && let Some(value) = table.dict.get(field).map(|entry| entry.value.to_vec())
        {
            table.dict.insert(Entry { member: field, value: &value, expiry });
            table.reorder(field, before, expiry);
        }
    }

    /// Sets a field like [`Hash::set`], but its expiry stays. Returns that expiry.
    pub(crate) fn set_keeping_expiry(
        &mut self,
        field: &[u8],
        value: &[u8],
        limits: &EncodingLimits,
    ) -> Option<i64> {
        let expiry = self.next_expiry().and_then(|_| self.expiry(field)?);
        self.set(field, value, limits);
        expiry.inspect(|_| self.set_expiry(field, expiry))
    }

    /// Returns all fields with their values and their expiry.
    pub(crate) fn iter_with_expiry(&self) -> impl Iterator<Item = (&[u8], &[u8], Option<i64>)> {
        self.iter().enumerate().map(|(place, (field, value))| match &self.0 {
            Form::Packed(_) => (field, value, None),
            Form::Table(table) => (field, value, table.dict.at(place).and_then(|entry| entry.expiry)),
        })
    }

    /// Returns the field at a place, with its value. Places have no order.
    pub fn at(&self, place: usize) -> Option<(&[u8], &[u8])> {
        match &self.0 {
            Form::Packed(row) => Pairs(row.iter()).nth(place).map(|(f, v)| (f.bytes, v.bytes)),
            Form::Table(table) => table.dict.at(place).map(pair),
        }
    }

    /// Returns the fields at these places, with their values.
    pub fn pick(&self, places: &[usize]) -> Vec<(&[u8], &[u8])> {
        match &self.0 {
            Form::Packed(_) => {
                let all: Vec<_> = self.iter().collect();
                places.iter().filter_map(|&place| all.get(place).copied()).collect()
            }
            Form::Table(_) => places.iter().filter_map(|&place| self.at(place)).collect(),
        }
    }

    /// Returns all fields with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let (packed, table) = match &self.0 {
            Form::Packed(row) => (Some(Pairs(row.iter())), None),
            Form::Table(table) => (None, Some(table.dict.iter())),
        };
        let packed = packed.into_iter().flatten().map(|(f, v)| (f.bytes, v.bytes));
        packed.chain(table.into_iter().flatten().map(pair))
    }

    /// Converts the compact form to a table.
    pub fn convert_to_hashtable(&mut self) {
        if let Form::Packed(row) = &self.0 {
            let mut dict = Dict::default();
            for (field, value) in Pairs(row.iter()) {
                dict.insert(Entry::new(field.bytes, value.bytes));
            }
            self.0 = Form::Table(Box::new(Table { dict, expiring: None }));
        }
    }

    /// Converts the hash to a table with room for this number of fields.
    pub fn reserve(&mut self, fields: usize) {
        self.convert_to_hashtable();
        if let Form::Table(table) = &mut self.0 {
            table.dict.reserve(fields);
        }
    }

    /// Converts the compact form to a table if any of these words is too long for it (t_hash.c
    /// `hashTypeTryConversion`).
    pub fn make_room<'a>(&mut self, mut words: impl Iterator<Item = &'a [u8]>, limits: &EncodingLimits) {
        if self.is_packed() && words.any(|w| w.len() > limits.hash_value) {
            self.convert_to_hashtable();
        }
    }

    /// Sets a field, and removes its expiry. Returns whether it is new.
    pub fn set(&mut self, field: &[u8], value: &[u8], limits: &EncodingLimits) -> bool {
        self.make_room([field, value].into_iter(), limits);
        match &mut self.0 {
            Form::Packed(row) => {
                if let Some((_, old)) = Pairs(row.iter()).find(|(f, _)| f.bytes == field) {
                    let old = place(old, old);
                    row.replace(old, value);
                    return false;
                }
                row.insert(row.end(), &[field, value]);
                if self.len() > limits.hash_entries {
                    self.convert_to_hashtable();
                }
                true
            }
            Form::Table(table) => match table.dict.insert(Entry::new(field, value)) {
                Some(before) => {
                    table.reorder(field, before, None);
                    false
                }
                None => true,
            },
        }
    }

    /// Removes a field. Returns whether the hash contained it.
    pub fn remove(&mut self, field: &[u8]) -> bool {
        match &mut self.0 {
            Form::Packed(row) => {
                let Some((first, last)) = Pairs(row.iter()).find(|(f, _)| f.bytes == field) else {
                    return false;
                };
                let both = place(first, last);
                row.remove(both, 2);
                true
            }
            Form::Table(table) => {
                table.dict.remove(field).inspect(|before| table.reorder(field, *before, None)).is_some()
            }
        }
    }

    /// See `Dict::scan`. The compact form is visited in one step.
    pub fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(&[u8], &[u8])) -> u64 {
        match &self.0 {
            Form::Packed(_) => {
                self.iter().for_each(|(f, v)| visit(f, v));
                0
            }
            Form::Table(table) => table.dict.scan(cursor, count, |entry| visit(entry.member, entry.value)),
        }
    }
}

/// Hashes are equal if they have equal fields with equal values and equal expiry, in any order.
impl PartialEq for Hash {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len()
            && self.iter().all(|(f, v)| other.get(f) == Some(v))
            && self.order() == other.order()
    }
}

impl Eq for Hash {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn short_and_long_values_replace_each_other() {
        let mut dict = Dict::<Field>::default();
        for field in [0, 5, 253, 254, 255, 256].map(|len| vec![Field::LONG; len]) {
            for (n, len) in [0, 249, 249, 250, 250, 249, 1].into_iter().enumerate() {
                for expiry in [None, Some(-1), None] {
                    let entry = Entry { member: &field, value: &vec![n as u8; len], expiry };
                    dict.insert(entry);
                    assert_eq!(dict.get(&field), Some(entry));
                }
            }
        }
    }

    #[test]
    fn a_field_of_a_large_hash_takes_few_bytes_beyond_its_own() {
        const FIELDS: usize = 32_000;
        // The first use of the hash function allocates its keys.
        crate::data::containers::dict::hash(b"");
        let (before, mut hash) = (memory::balance(), Hash::default());
        for i in 0..FIELDS {
            hash.set(format!("{i:016}").as_bytes(), &[0; 40], &EncodingLimits::default());
        }
        let used = (memory::balance() - before) as usize;
        assert_eq!(hash.table_memory(), Some(used));
        assert!(used < FIELDS * (56 + 28), "{} bytes", used / FIELDS);
    }

    crate::seeded::quickcheck! {
        fn a_field_keeps_its_value(field: Vec<u8>, times: u16, first: Vec<u8>, second: Vec<u8>) -> bool {
            let (mut dict, field) = (Dict::<Field>::default(), field.repeat(usize::from(times % 300)));
            [first, second].iter().all(|value| {
                dict.insert(Entry::new(&field, value));
                dict.iter().eq([Entry::new(&field, value)])
            })
        }

        fn a_hash_behaves_like_a_map(steps: Vec<(bool, u8, u16)>) -> bool {
            let limits = EncodingLimits { hash_entries: 10, ..EncodingLimits::default() };
            let (mut hash, mut map) = (Hash::default(), BTreeMap::new());
            for (add, field, len) in steps {
                let (field, value) = (vec![b'f', field % 20], vec![b'v'; usize::from(len % 70)]);
                let same = match add {
                    true => hash.set(&field, &value, &limits) == map.insert(field, value).is_none(),
                    false => hash.remove(&field) == map.remove(&field).is_some(),
                };
                assert!(same && hash.len() == map.len());
            }
            map.iter().all(|(f, v)| hash.get(f) == Some(v)) && hash.iter().all(|(f, v)| map.get(f).is_some_and(|w| w == v))
        }
    }
}
