//! Hashes (t_hash.c): fields with values. A field may have an expiry.

use std::ops::Range;

use super::value::EncodingLimits;
use crate::data::containers::bytes::Bytes;
use crate::data::containers::dict::{Dict, Encoding, Entry, ROW_BYTES};
use crate::data::containers::element::{Element, Stored, are_distinct};
use crate::data::containers::rank_tree::{Item, RankTree};
use crate::data::containers::row::{self, Pairs, Row, place};
use crate::data::has_expired;
use crate::data::snapshot::rest::Rests;
use crate::memory;
use crate::memory::defrag::Defrag;

/// The most fields of [`Form::Few`].
const FEW: usize = 32;

/// A hash. OBJECT ENCODING calls it `listpack` until it exceeds the limits or a field gets an expiry,
/// then `hashtable`.
#[derive(Clone, Debug)]
pub struct Hash(Form);

#[derive(Clone, Debug)]
enum Form {
    /// Each field, followed by its value.
    Packed(Row),
    /// A `hashtable` that is too small for a table. Each item is a [`Field`]. Those with an expiry
    /// come first, ordered by it and then by their names.
    Few(Row),
    /// Any number of fields.
    Table(Box<Table>),
}

#[derive(Clone, Debug, Default)]
struct Table {
    dict: Dict<Field>,
    /// The fields that have an expiry, ordered by it and then by their names.
    expiring: RankTree<i64>,
}

impl Table {
    /// Returns the rank that a field with this expiry has or gets in `expiring`.
    fn rank(&self, field: &[u8], when: i64) -> usize {
        self.expiring.partition_point(|Item { score, place }| {
            score < when || score == when && self.dict.entry(place as usize).member < field
        })
    }

    fn rank_at(&self, place: usize) -> Option<usize> {
        let entry = self.dict.entry(place);
        Some(self.rank(entry.member, entry.expiry?))
    }

    /// Returns whether the field is new.
    fn insert(&mut self, entry: Entry<'_>) -> bool {
        let before = self.dict.insert(entry);
        if before.flatten() != entry.expiry {
            if let Some(when) = before.flatten() {
                self.expiring.remove(self.rank(entry.member, when), 1);
            }
            if let Some(when) = entry.expiry
                && let Some(place) = self.dict.place(entry.member)
            {
                self.expiring
                    .insert(self.rank(entry.member, when), Item { score: when, place: place as u32 });
            }
        }
        before.is_none()
    }

    fn remove_at(&mut self, place: usize) {
        if let Some(rank) = self.rank_at(place) {
            self.expiring.remove(rank, 1);
        }
        let last = self.dict.len() - 1;
        if place != last
            && let Some(rank) = self.rank_at(last)
        {
            self.expiring.relocate(rank, place as u32);
        }
        self.dict.remove_at(place, |_| ());
    }
}

/// The encoding of a field with its value: the length of the field, the field, and the value. A length
/// below 254 takes one byte. Others take nine: [`Field::LONG`] and a number of 8 bytes. If the field
/// expires, [`Field::EXPIRING`] and the time in 8 bytes come first.
#[derive(Clone, Debug)]
struct Field;

// A hash without expiring fields pays nothing for them.
const _: () = assert!(size_of::<Hash>() <= 16);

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

fn decode(item: row::Item<'_>) -> Entry<'_> {
    Field::decode(item.bytes)
}

/// Stores the item of an entry in [`Form::Few`]. `old` has the bytes and the expiry that it replaces.
fn put(row: &mut Row, old: Option<(Range<usize>, Option<i64>)>, entry: Entry<'_>, item: Stored<'_>) {
    match old {
        Some((old, expiry)) if expiry == entry.expiry => return row.replace(old, item),
        Some((old, _)) => row.remove(old, 1),
        None => {}
    }
    let next = entry.expiry.and_then(|when| {
        let is_later =
            |other: Entry<'_>| other.expiry.is_none_or(|at| (at, other.member) > (when, entry.member));
        row.iter().find(|other| is_later(decode(*other)))
    });
    row.insert(next.map_or(row.end(), |next| place(next, next).start), &[item]);
}

fn pair(entry: Entry<'_>) -> (Element<'_>, Element<'_>) {
    (Element::text(entry.member), Element::text(entry.value))
}

impl Default for Hash {
    fn default() -> Self {
        Self(Form::Packed(Row::default()))
    }
}

impl Hash {
    /// Returns the hash whose fields and values take turns in `items`, or `None` if a field is there twice or
    /// has no value.
    pub(crate) fn of_items(items: &[Stored<'_>], limits: &EncodingLimits) -> Option<Self> {
        let (pairs, []) = items.as_chunks::<2>() else { return None };
        if pairs.len() <= limits.hash_entries && items.iter().all(|it| it.text_len() <= limits.hash_value) {
            return are_distinct(items, 2).then(|| Self(Form::Packed(Row::of(items))));
        }
        let mut hash = Self::default();
        hash.reserve(pairs.len());
        let mut add = |&[field, value]: &[Stored<'_>; 2]| {
            field.with_text(|field| value.with_text(|value| hash.insert(Entry::new(field, value))))
        };
        pairs.iter().all(&mut add).then_some(hash)
    }

    /// Returns the fields and values in turn, if the hash has its compact form.
    pub(crate) fn packed_items(&self) -> Option<impl Iterator<Item = Stored<'_>> + Clone> {
        let Form::Packed(row) = &self.0 else { return None };
        Some(row.iter().map(row::Item::stored))
    }

    /// Returns the number of fields.
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Packed(row) => row.len() / 2,
            Form::Few(row) => row.len(),
            Form::Table(table) => table.dict.len(),
        }
    }

    /// Returns whether the hash is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether the hash has its compact form.
    pub(crate) fn is_packed(&self) -> bool {
        matches!(self.0, Form::Packed(_))
    }

    /// Returns what snapshots have not handed over yet. A row is handed over as a whole.
    pub(crate) fn rests(&mut self) -> Option<&mut Rests> {
        match &mut self.0 {
            Form::Packed(_) | Form::Few(_) => None,
            Form::Table(table) => Some(&mut table.dict.rests),
        }
    }

    /// Returns the one buffer of a small hash.
    pub(crate) fn buffer(&mut self) -> Option<&mut Bytes> {
        match &mut self.0 {
            Form::Packed(row) | Form::Few(row) => Some(&mut row.0),
            Form::Table(_) => None,
        }
    }

    /// Returns the memory that the hash has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        match &self.0 {
            Form::Packed(row) | Form::Few(row) => row.memory(),
            Form::Table(table) => {
                memory::taken(size_of::<Table>()) + table.dict.memory() + table.expiring.memory()
            }
        }
    }

    /// Returns the value of a field, and its expiry.
    #[inline]
    fn find(&self, field: &[u8]) -> Option<(Element<'_>, Option<i64>)> {
        let entry = match &self.0 {
            Form::Packed(row) => return Some((row.find_pair(field)?.1.element(), None)),
            Form::Few(row) => row.iter().map(decode).find(|entry| entry.member == field)?,
            Form::Table(table) => table.dict.get(field)?,
        };
        Some((Element::text(entry.value), entry.expiry))
    }

    /// Returns the value of a field.
    pub(crate) fn value(&self, field: &[u8]) -> Option<Element<'_>> {
        self.find(field).map(|(value, _)| value)
    }

    /// Returns the value of a field, unless it has expired before `now`.
    #[inline]
    pub(crate) fn get_unexpired(&self, field: &[u8], now: i64) -> Option<Element<'_>> {
        let (value, expiry) = self.find(field)?;
        expiry.is_none_or(|when| !has_expired(when, now)).then_some(value)
    }

    /// Returns when a field expires: `None` if it is missing, `Some(None)` if it never expires.
    pub fn expiry(&self, field: &[u8]) -> Option<Option<i64>> {
        self.find(field).map(|(_, expiry)| expiry)
    }

    /// Returns the fields that have an expiry, each with that time, the earliest one first.
    pub fn expiring(&self) -> impl Iterator<Item = (&[u8], i64)> {
        let (few, table) = match &self.0 {
            Form::Packed(_) => (None, None),
            Form::Few(row) => (Some(row.iter().map(decode)), None),
            Form::Table(table) => {
                (None, Some(table.expiring.walk(0, false).map(|item| table.dict.entry(item.place as usize))))
            }
        };
        let entries = few.into_iter().flatten().chain(table.into_iter().flatten());
        entries.map_while(|entry| Some((entry.member, entry.expiry?)))
    }

    /// Returns the earliest expiry of a field, or `None` if no field has one.
    #[inline]
    pub fn next_expiry(&self) -> Option<i64> {
        match &self.0 {
            Form::Packed(_) => None,
            Form::Few(row) => decode(row.iter().next()?).expiry,
            Form::Table(table) => table.expiring.lowest().map(|item| item.score),
        }
    }

    /// Returns the number of fields that have expired before `now`.
    pub(crate) fn due_len(&self, now: i64) -> usize {
        match &self.0 {
            Form::Packed(_) => 0,
            Form::Few(_) => self.due(now).count(),
            Form::Table(table) => table.expiring.partition_point(|item| has_expired(item.score, now)),
        }
    }

    /// Returns whether the hash has fields, and all of them have expired before `now`.
    pub(crate) fn has_expired(&self, now: i64) -> bool {
        self.next_expiry().is_some_and(|next| has_expired(next, now)) && self.due_len(now) == self.len()
    }

    /// Returns the fields that have expired before `now`.
    pub(crate) fn due(&self, now: i64) -> impl Iterator<Item = &[u8]> {
        self.expiring().take_while(move |(_, when)| has_expired(*when, now)).map(|(field, _)| field)
    }

    /// Returns whether a field has expired before `now`.
    #[inline]
    pub(crate) fn is_due(&self, field: &[u8], now: i64) -> bool {
        self.next_expiry().is_some_and(|next| has_expired(next, now))
            && self.expiry(field).flatten().is_some_and(|when| has_expired(when, now))
    }

    /// Sets or removes the expiry of a field, if the hash has the field. A hash that is in a keyspace
    /// has to be rescheduled there.
    pub(crate) fn set_expiry(&mut self, field: &[u8], expiry: Option<i64>) {
        if let Some((value, _)) = self.find(field).filter(|(_, before)| *before != expiry) {
            let value = value.to_vec();
            self.insert(Entry { member: field, value: &value, expiry });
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
    pub(crate) fn iter_with_expiry(&self) -> impl Iterator<Item = (Element<'_>, Element<'_>, Option<i64>)> {
        let (mut items, mut places) = (row::Items::default(), 0..);
        if let Form::Packed(row) | Form::Few(row) = &self.0 {
            items = row.iter();
        }
        std::iter::from_fn(move || {
            let entry = match &self.0 {
                Form::Packed(_) => return Some((items.next()?.element(), items.next()?.element(), None)),
                Form::Few(_) => decode(items.next()?),
                Form::Table(table) => table.dict.at(places.next()?)?,
            };
            Some((Element::text(entry.member), Element::text(entry.value), entry.expiry))
        })
    }

    /// Returns the field at a place, with its value. Places have no order.
    pub(crate) fn field_at(&self, place: usize) -> Option<(Element<'_>, Element<'_>)> {
        match &self.0 {
            Form::Packed(row) => Pairs(row.iter()).nth(place).map(|(f, v)| (f.element(), v.element())),
            Form::Few(row) => row.iter().nth(place).map(decode).map(pair),
            Form::Table(table) => table.dict.at(place).map(pair),
        }
    }

    /// Returns the fields at these places, with their values.
    pub(crate) fn fields_at(&self, places: &[usize]) -> impl Iterator<Item = (Element<'_>, Element<'_>)> {
        let all: Vec<_> =
            if self.is_packed() && places.len() > 1 { self.fields().collect() } else { Vec::new() };
        places.iter().filter_map(move |&place| all.get(place).copied().or_else(|| self.field_at(place)))
    }

    /// Returns all fields with their values.
    pub fn fields(&self) -> impl Iterator<Item = (Element<'_>, Element<'_>)> {
        self.iter_with_expiry().map(|(field, value, _)| (field, value))
    }

    /// Converts the compact form to a `hashtable`.
    pub(crate) fn convert_to_hashtable(&mut self) {
        if self.is_packed() {
            self.rebuild(Form::Few(Row::default()));
        }
    }

    /// Moves all fields into another form, which is empty.
    fn rebuild(&mut self, form: Form) {
        for (field, value, expiry) in std::mem::replace(self, Self(form)).iter_with_expiry() {
            self.insert(Entry { member: &field, value: &value, expiry });
        }
    }

    /// Makes the hash a `hashtable`, and sets a field. Returns whether it is new.
    fn insert(&mut self, entry: Entry<'_>) -> bool {
        match &mut self.0 {
            Form::Table(table) => return table.insert(entry),
            Form::Packed(_) => self.convert_to_hashtable(),
            Form::Few(row) => {
                let old = row.iter().find(|item| decode(*item).member == entry.member);
                let others = row.end() - old.map_or(0, |old| old.bytes.len());
                if (old.is_some() || row.len() < FEW)
                    && others + entry.member.len() + entry.value.len() <= ROW_BYTES
                {
                    let old = old.map(|old| (place(old, old), decode(old).expiry));
                    let is_new = old.is_none();
                    Field::encode(entry, |parts| put(row, old, entry, Stored::Text(&parts.concat())));
                    return is_new;
                }
                self.rebuild(Form::Table(Box::default()));
            }
        }
        self.insert(entry)
    }

    /// Converts the hash to a `hashtable` with room for this number of fields.
    pub(crate) fn reserve(&mut self, fields: usize) {
        self.convert_to_hashtable();
        if fields > FEW && matches!(self.0, Form::Few(_)) {
            self.rebuild(Form::Table(Box::default()));
        }
        if let Form::Table(table) = &mut self.0 {
            table.dict.reserve(fields);
        }
    }

    /// Converts the compact form to a table if any of these words is too long for it (t_hash.c
    /// `hashTypeTryConversion`).
    pub(crate) fn make_room<'a>(
        &mut self,
        mut words: impl Iterator<Item = &'a [u8]>,
        limits: &EncodingLimits,
    ) {
        if self.is_packed() && words.any(|w| w.len() > limits.hash_value) {
            self.convert_to_hashtable();
        }
    }

    /// Sets a field, and removes its expiry. Returns whether it is new.
    pub fn set(&mut self, field: &[u8], value: &[u8], limits: &EncodingLimits) -> bool {
        self.make_room([field, value].into_iter(), limits);
        match &mut self.0 {
            Form::Packed(row) => {
                if let Some((_, old)) = row.find_pair(field) {
                    let old = place(old, old);
                    row.replace(old, Stored::new(value));
                    return false;
                }
                row.insert(row.end(), &[field, value].map(Stored::new));
                if self.len() > limits.hash_entries {
                    self.convert_to_hashtable();
                }
                true
            }
            Form::Few(_) | Form::Table(_) => self.insert(Entry::new(field, value)),
        }
    }

    /// Removes a field. Returns whether the hash contained it.
    pub(crate) fn remove(&mut self, field: &[u8]) -> bool {
        match &mut self.0 {
            Form::Packed(row) => {
                let Some((first, last)) = row.find_pair(field) else {
                    return false;
                };
                let both = place(first, last);
                row.remove(both, 2);
                true
            }
            Form::Few(row) => {
                let Some(item) = row.iter().find(|item| decode(*item).member == field) else { return false };
                row.remove(place(item, item), 1);
                true
            }
            Form::Table(table) => {
                let Some(place) = table.dict.place(field) else { return false };
                table.remove_at(place);
                if table.dict.is_tiny() {
                    self.rebuild(Form::Few(Row::default()));
                }
                true
            }
        }
    }

    /// See `Dict::scan`. A row is visited in one step.
    pub(crate) fn scan(&self, cursor: u64, count: usize, mut visit: impl FnMut(&[u8], &[u8])) -> u64 {
        match &self.0 {
            Form::Packed(_) | Form::Few(_) => {
                self.fields().for_each(|(f, v)| visit(&f, &v));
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
            && self
                .iter_with_expiry()
                .all(|(field, value, expiry)| other.find(&field) == Some((value, expiry)))
    }
}

impl Eq for Hash {}

impl Defrag for Hash {
    fn defrag(&mut self, part: usize) -> bool {
        match &mut self.0 {
            Form::Packed(row) | Form::Few(row) => row.0.defrag(part),
            Form::Table(table) => table.defrag(part),
        }
    }
}

impl Defrag for Table {
    fn defrag(&mut self, part: usize) -> bool {
        self.dict.defrag(part) | self.expiring.defrag(part)
    }
}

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
        assert_eq!(hash.memory(), used);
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

        fn expiries_keep_their_order_in_each_form(steps: Vec<(u8, u8, u8)>) -> bool {
            let (mut hash, mut map) = (Hash::default(), BTreeMap::new());
            for (what, first, count) in steps {
                for n in (first % 40..40).take(usize::from(count % 40)) {
                    let field = n.to_string().into_bytes();
                    if what % 2 == 0 {
                        assert_eq!(hash.remove(&field), map.remove(&field).is_some());
                        continue;
                    }
                    let value = vec![b'7'; [1, 9, 70, 900][usize::from(what / 64)]];
                    let expiry = Some(i64::from((n ^ count) % 5)).filter(|when| *when > 0);
                    hash.set_keeping_expiry(&field, &value, &EncodingLimits::default());
                    hash.set_expiry(&field, expiry);
                    map.insert(field, (value, expiry));
                }
                let all = hash.iter_with_expiry().map(|(f, v, when)| (f.to_vec(), (v.to_vec(), when)));
                assert_eq!((&all.collect::<BTreeMap<_, _>>(), hash.len()), (&map, map.len()));
                let mut order: Vec<_> = map.iter().filter_map(|(f, (_, when))| Some((&f[..], (*when)?))).collect();
                order.sort_by_key(|(_, when)| *when);
                assert_eq!(hash.next_expiry(), order.first().map(|(_, when)| *when));
                assert_eq!(hash.due_len(3), order.partition_point(|(_, when)| *when < 3));
                assert!(hash.expiring().eq(order));
            }
            true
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
            map.iter().all(|(f, v)| hash.value(f).is_some_and(|w| w == v))
                && hash.fields().all(|(f, v)| map.get(&*f).is_some_and(|w| v == w))
        }
    }
}
