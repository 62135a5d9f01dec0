//! A record: a key with its value, its expiry and its last use, in one allocation behind one
//! pointer.
//!
//! A short string is stored in the record itself, so that a look-up reads memory only once after it
//! has found the pointer. A new value of similar length is written over the old one. A
//! collection is stored as its own type, which is smaller than a [`Value`]. The bytes of a small one
//! are embedded behind the key. They are detached for a change, until [`Record::compact`] is called.
//!
//! No library offers this. `Box<str>` and similar types are two words wide. Thin vectors have a
//! header of two words, which would be a quarter of the memory of a small key.

#![allow(unsafe_code)]

mod head;
mod wide;

use std::alloc::Layout;
use std::any::Any;
use std::fmt;
use std::ptr::NonNull;

use super::bytes::Bytes;
use super::element::{number_width, signed};
use crate::data::{Hash, List, Set, Str, StrRef, Stream, Typed, Value, ValueRef, Zset, has_expired};
use crate::memory::defrag::{self, Defrag};
use crate::memory::{cells, of_array, prefetch, taken};
use head::{Form, Head, LONG_KEY, allocate, allocated, free, kind, wide_key_at};
use wide::{Wide, embeddable, kind_and_words};

/// The expiry of a key that never expires.
pub(crate) const NEVER: i64 = i64::MAX;

/// A new value for a key.
#[derive(Debug)]
pub(crate) enum Content<'a> {
    Int(i64),
    /// A string, which is copied.
    Bytes(&'a [u8]),
    Value(Value),
}

impl Content<'_> {
    fn into_value(self) -> Value {
        match self {
            Self::Int(n) => Value::Str(Str::Int(n)),
            Self::Bytes(bytes) => Value::Str(Str::Fixed(bytes.into())),
            Self::Value(value) => value,
        }
    }

    /// Returns the form and the bytes of a short value, or `None` for any other. The bytes of an
    /// integer are written to `number`.
    fn short<'b>(&'b self, expires: bool, number: &'b mut [u8; 8]) -> Option<(Form, &'b [u8])> {
        let (bytes, form): (&[u8], _) = match self {
            Self::Int(n) | Self::Value(Value::Str(Str::Int(n))) => {
                *number = n.to_le_bytes();
                (&number[..number_width(*n)], Form::Int)
            }
            Self::Bytes(bytes) => (bytes, Form::Bytes),
            Self::Value(Value::Str(Str::Fixed(bytes))) => (bytes, Form::Bytes),
            // An empty one is about to be filled.
            Self::Value(Value::Str(Str::Grown(bytes))) if !bytes.is_empty() => (bytes, Form::Grown),
            Self::Value(_) => return None,
        };
        (bytes.len() <= usize::from(u8::MAX)).then_some((form.until(expires), bytes))
    }
}

/// A pointer to the record of a key. The module documentation describes records.
///
/// This record alone owns the allocation, which begins with a `Head`. If the form is wide, it
/// has the layout of [`Head::wide_layout`], with all that the form announces. Otherwise
/// it has the layout of [`Head::layout`], and all bytes that the head announces are initialized.
///
/// Embedded bytes point into the allocation. So no `&mut` to their collection leaves this module
/// before they are detached, and they follow if the allocation moves.
pub(crate) struct Record(NonNull<Head>);

// SAFETY: a record owns what it points to, as a box does, and there is nothing in it but bytes and
// a `Value`.
unsafe impl Send for Record where Value: Send {}

impl Record {
    pub(crate) fn new(key: &[u8], content: Content<'_>, expiry: i64, used: u32) -> Self {
        if let Ok(len) = u16::try_from(key.len())
            && let Some((form, value)) = content.short(expiry != NEVER, &mut [0; 8])
        {
            return Self::short(Head { used, key: len, value: value.len() as u8, form }, expiry, key, value);
        }
        Self::wide_of(key, content.into_value(), expiry, used)
    }

    fn wide_of(key: &[u8], value: Value, expiry: i64, used: u32) -> Self {
        match value {
            Value::Str(_) => Self::holding(key, value, expiry, used),
            Value::Hash(hash) => Self::holding(key, hash, expiry, used),
            Value::List(list) => Self::holding(key, *list, expiry, used),
            Value::Set(set) => Self::holding(key, set, expiry, used),
            Value::Zset(zset) => Self::holding(key, zset, expiry, used),
            Value::Stream(stream) => Self::holding(key, stream, expiry, used),
        }
    }

    /// Creates a wide record.
    fn holding<T: Wide>(key: &[u8], mut value: T, expiry: i64, used: u32) -> Self {
        const { assert!(align_of::<T>() <= align_of::<Head>()) };
        let mut head = Head {
            used,
            key: key.len().min(LONG_KEY) as u16,
            value: 0,
            form: Form::Wide.until(expiry != NEVER),
        };
        let end = head.body_at() + size_of::<T>();
        let key_at = wide_key_at(end, key.len());
        head.value = kind_and_words(&mut value, key_at + key.len());
        let memory = allocate(head.wide_layout(key_at + key.len()), key);
        // SAFETY: the memory is new, aligned and long enough for the head, the expiry, a `Wide`, the
        // length of a long key, and for the key.
        unsafe {
            memory.cast().write(head);
            if head.expires() {
                memory.add(size_of::<Head>()).cast().write(expiry);
            }
            memory.add(head.body_at()).cast().write(value);
            if key.len() >= LONG_KEY {
                memory.add(end).cast::<usize>().write_unaligned(key.len());
            }
            memory.add(key_at).copy_from_nonoverlapping(NonNull::from(key).cast(), key.len());
        }
        let mut record = Self(memory.cast());
        record.embed();
        record
    }

    /// Gives a record its smallest form again, after a change in place.
    pub(crate) fn compact(&mut self) {
        if matches!(self.as_value(), Some(Value::Str(Str::Grown(bytes))) if bytes.len() <= usize::from(u8::MAX))
        {
            let value = Content::Value(self.take());
            *self = Self::new(self.key(), value, self.expiry(), self.used());
        } else if self.head().is_wide() {
            self.embed();
        }
    }

    /// Fits a wide record to the bytes that should be embedded, and moves them into it.
    fn embed(&mut self) {
        let (old, key_end) = (self.head(), self.wide_key_end());
        let Some(value) = self.wide_mut() else { return };
        let new = Head { value: kind_and_words(value, key_end), ..old };
        if new.value != old.value {
            let memory = allocate(new.wide_layout(key_end), self.key());
            // SAFETY: the record has the old layout, and `wide_mut` has detached what pointed into it.
            // Both sizes cover all up to the end of the key.
            unsafe {
                memory.copy_from_nonoverlapping(self.0.cast(), key_end);
                free(self.0.cast(), old.wide_layout(key_end));
            }
            self.0 = memory.cast();
            // SAFETY: every record begins with a head.
            unsafe { self.0.write(new) };
        }
        let start = self.0.cast::<u8>();
        if let Some(bytes) = self.wide_mut().and_then(embeddable) {
            // SAFETY: `kind_and_words` has counted room for these bytes behind the key. It stays
            // until `wide_mut` detaches them, or the record is dropped.
            unsafe { bytes.embed(start.add(key_end)) };
        }
    }

    /// Moves the record itself, if that can free a page.
    fn move_allocation(&mut self) {
        let (old, layout) = (self.0.cast(), self.layout());
        let is_cell = layout.size() <= cells::LARGEST;
        // SAFETY: a record of this size is a cell.
        if layout.size() > defrag::LARGEST || is_cell && !unsafe { cells::should_move(old, layout.size()) } {
            return;
        }
        let new = match is_cell {
            true => defrag::counted(allocate(layout, self.key())),
            false => defrag::in_gap(layout.size(), || allocate(layout, self.key())),
        };
        // SAFETY: both allocations have this layout. Only embedded bytes point into the old one, and
        // they get the address of their copy before it is freed.
        unsafe {
            new.copy_from_nonoverlapping(old, layout.size());
            self.0 = new.cast();
            if let Some(bytes) = self.wide_in_place().and_then(Wide::bytes_mut) {
                bytes.follow_record(old, new);
            }
            free(old, layout);
        }
    }

    fn wide_key_end(&self) -> usize {
        let len = self.wide_key().len();
        wide_key_at(self.wide_end(), len) + len
    }

    /// Returns the key of a wide record.
    fn wide_key(&self) -> &[u8] {
        let head = self.head();
        debug_assert!(head.is_wide());
        let (mut len, end) = (usize::from(head.key), self.wide_end());
        let memory = self.0.cast::<u8>();
        if len == LONG_KEY {
            // SAFETY: the length of a long key stands behind the `Wide`.
            len = unsafe { memory.add(end).cast::<usize>().read_unaligned() };
        }
        let key_at = wide_key_at(end, len);
        // SAFETY: the key is written there, and borrowed as long as the record.
        unsafe { NonNull::slice_from_raw_parts(memory.add(key_at), len).as_ref() }
    }

    /// Creates a short record. `head` must contain the lengths of `key` and `value`.
    fn short(head: Head, expiry: i64, key: &[u8], value: &[u8]) -> Self {
        assert!(key.len() == usize::from(head.key) && value.len() == usize::from(head.value));
        let memory = allocate(head.layout(), key);
        let record = Self(memory.cast());
        // SAFETY: the memory is new, aligned for a head and an expiry, and as long as the layout
        // says, which is the sum of all that is written, one behind the other.
        unsafe {
            record.0.write(head);
            if head.expires() {
                record.0.add(1).cast::<i64>().write(expiry);
            }
            let key_at = memory.add(head.body_at());
            key_at.copy_from_nonoverlapping(NonNull::from(key).cast(), key.len());
            key_at.add(key.len()).copy_from_nonoverlapping(NonNull::from(value).cast(), value.len());
        }
        record
    }

    fn head(&self) -> Head {
        // SAFETY: every record begins with a head.
        unsafe { self.0.read() }
    }

    /// Returns the address of the value of a wide record.
    #[inline]
    fn body(&self) -> Option<NonNull<dyn Wide>> {
        let head = Some(self.head()).filter(|head| head.is_wide())?;
        // SAFETY: the value is a part of the allocation.
        let body = unsafe { self.0.byte_add(head.body_at()) };
        Some(match head.kind() {
            kind::HASH => body.cast::<Hash>(),
            kind::LIST => body.cast::<List>(),
            kind::SET => body.cast::<Set>(),
            kind::ZSET => body.cast::<Zset>(),
            kind::STREAM => body.cast::<Box<Stream>>(),
            _ => body.cast::<Value>(),
        })
    }

    fn wide(&self) -> Option<&dyn Wide> {
        // SAFETY: a value of this type is written there, and is borrowed as long as the record.
        self.body().map(|body| unsafe { body.as_ref() })
    }

    /// Returns the value of a wide record, which then owns all of its bytes.
    fn wide_mut(&mut self) -> Option<&mut dyn Wide> {
        let value = self.wide_in_place()?;
        if let Some(bytes) = value.bytes_mut() {
            bytes.detach();
        }
        Some(value)
    }

    /// Returns the value of a wide record. A collection must not be moved out of it.
    fn wide_in_place(&mut self) -> Option<&mut dyn Wide> {
        // SAFETY: as above, and the record is borrowed alone.
        self.body().map(|mut body| unsafe { body.as_mut() })
    }

    /// Returns the offset at which the value of a wide record ends.
    fn wide_end(&self) -> usize {
        self.head().body_at() + self.wide().map_or(0, size_of_val)
    }

    /// Returns the value if it is stored as a [`Value`].
    fn as_value(&mut self) -> Option<&mut Value> {
        <dyn Any>::downcast_mut(self.wide_in_place()?)
    }

    /// Returns the value. A wide record is left with an empty one.
    fn take(&mut self) -> Value {
        self.wide_mut().map(Wide::take).unwrap_or_else(|| self.value().to_value())
    }

    /// Returns the key and the value of a short record.
    #[inline]
    fn bytes(&self) -> (&[u8], &[u8]) {
        let head = self.head();
        debug_assert!(!head.is_wide());
        let len = usize::from(head.key) + usize::from(head.value);
        // SAFETY: the key and the value are written there, and are borrowed as long as the record.
        let bytes =
            unsafe { NonNull::slice_from_raw_parts(self.0.cast::<u8>().add(head.body_at()), len).as_ref() };
        bytes.split_at(usize::from(head.key))
    }

    /// Lets the processor load the start of the record, which may cover two lines of its cache.
    pub(crate) fn prefetch(&self) {
        let start = self.0.as_ptr().cast::<u8>();
        prefetch(start);
        prefetch(start.wrapping_add(47));
    }

    /// Like [`Self::prefetch`], and also for the lines of a short value.
    pub(crate) fn prefetch_with_value(&self) {
        let start = self.0.as_ptr().cast::<u8>();
        [0, 64, 112].into_iter().for_each(|at| prefetch(start.wrapping_add(at)));
    }

    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        match self.head().form {
            Form::Wide | Form::WideUntil => self.wide_key(),
            _ => self.bytes().0,
        }
    }

    pub(crate) fn value(&self) -> ValueRef<'_> {
        if let Some(wide) = self.wide() {
            return wide.value();
        }
        let bytes = self.bytes().1;
        ValueRef::Str(match self.head().form {
            Form::Int | Form::IntUntil => StrRef::Int(signed(bytes)),
            Form::Grown | Form::GrownUntil => StrRef::Grown(bytes),
            _ => StrRef::Fixed(bytes),
        })
    }

    /// Returns the value for changes in place. It is then stored as a [`Value`].
    pub(crate) fn value_mut(&mut self) -> &mut Value {
        if self.as_value().is_none() {
            let value = self.take();
            *self = Self::holding(self.key(), value, self.expiry(), self.used());
        }
        self.as_value().unwrap_or_else(|| unreachable!("made so above"))
    }

    /// Returns a collection of this type for changes in place. The record keeps its form.
    pub(crate) fn typed_mut<T: Typed>(&mut self) -> Option<&mut T> {
        match self.head().kind() {
            kind::VALUE => T::of_mut(self.as_value()?),
            kind::STREAM => T::of_any(&mut **<dyn Any>::downcast_mut::<Box<Stream>>(self.wide_mut()?)?),
            _ => T::of_any(self.wide_mut()?),
        }
    }

    pub(crate) fn into_value(mut self) -> Value {
        self.take()
    }

    /// Returns the value of a wide record. Returns `None` for a short or an embedded value, which is
    /// cheap to free.
    pub(crate) fn into_long_value(mut self) -> Option<Value> {
        if matches!(self.wide_in_place()?.bytes_mut(), Some(Bytes::Embedded(_))) {
            return None;
        }
        self.wide_mut().map(Wide::take)
    }

    fn layout(&self) -> Layout {
        let head = self.head();
        if head.is_wide() { head.wide_layout(self.wide_key_end()) } else { head.layout() }
    }

    /// Returns the memory that the record has allocated with its value, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let stored = self.wide().and_then(|wide| <dyn Any>::downcast_ref::<Value>(wide));
        let value = match (self.value(), stored) {
            (_, Some(Value::Str(Str::Fixed(bytes)))) => of_array::<u8>(bytes.len()),
            (_, Some(Value::Str(Str::Grown(bytes)))) => of_array::<u8>(bytes.capacity()),
            (ValueRef::Str(_), _) => 0,
            (ValueRef::Hash(hash), _) => hash.memory(),
            (ValueRef::List(list), _) => list.memory(),
            (ValueRef::Set(set), _) => set.memory(),
            (ValueRef::Zset(zset), _) => zset.memory(),
            (ValueRef::Stream(stream), _) => taken(size_of::<Stream>()) + stream.memory(),
        };
        allocated(self.layout()) + value
    }

    /// Changes the value and the expiry. Returns the old value of a wide record, unless it was overwritten.
    #[inline]
    pub(crate) fn replace(&mut self, content: Content<'_>, expiry: i64) -> Option<Value> {
        let old = self.head();
        let mut number = [0; 8];
        match content.short(expiry != NEVER, &mut number) {
            Some((form, value)) if !old.is_wide() => {
                let new = Head { value: value.len() as u8, form, ..old };
                let is_alike = (new.value, new.form) == (old.value, old.form);
                if !is_alike && (new.layout() != old.layout() || new.expires() != old.expires()) {
                    *self = Self::short(new, expiry, self.key(), value);
                    return None;
                }
                // SAFETY: the new value fits where the old one is, behind the key, which stays;
                // `content` cannot refer to this record, which is borrowed alone.
                unsafe {
                    self.0.write(new);
                    if new.expires() {
                        self.0.add(1).cast::<i64>().write(expiry);
                    }
                    let value_at = self.0.cast::<u8>().add(new.body_at() + usize::from(new.key));
                    value_at.copy_from_nonoverlapping(NonNull::from(value).cast(), value.len());
                }
                None
            }
            short => {
                let is_short = short.is_some();
                self.replace_wide(content, is_short, expiry)
            }
        }
    }

    /// Does [`Self::replace`] if the record is wide or becomes so.
    #[inline(never)]
    fn replace_wide(&mut self, content: Content<'_>, is_short: bool, expiry: i64) -> Option<Value> {
        if !is_short && self.as_value().is_some() && matches!(self.value(), ValueRef::Str(_)) {
            self.set_expiry(expiry);
            return match (self.as_value()?, content) {
                (Value::Str(Str::Fixed(old)), Content::Bytes(new)) if old.len() == new.len() => {
                    old.copy_from_slice(new);
                    None
                }
                (old, content) => Some(std::mem::replace(old, content.into_value())),
            };
        }
        let new = Self::new(self.key(), content, expiry, self.used());
        std::mem::replace(self, new).into_long_value()
    }

    /// Returns when the key expires, as Unix time in milliseconds, or `NEVER`.
    pub(crate) fn expiry(&self) -> i64 {
        match self.head().expires() {
            // SAFETY: in these forms an expiry follows the head.
            true => unsafe { self.0.add(1).cast().read() },
            false => NEVER,
        }
    }

    /// Returns when the key expires, or `None` if it never does.
    pub(crate) fn expires(&self) -> Option<i64> {
        Some(self.expiry()).filter(|&when| when != NEVER)
    }

    /// Returns whether the key has expired.
    pub(crate) fn is_due(&self, now: i64) -> bool {
        has_expired(self.expiry(), now)
    }

    pub(crate) fn set_expiry(&mut self, expiry: i64) {
        match (self.head().expires(), expiry != NEVER) {
            // SAFETY: in these forms an expiry follows the head, and the record is borrowed alone.
            (true, true) => return unsafe { self.0.add(1).cast().write(expiry) },
            (false, false) => return,
            _ => {}
        }
        if let Some(value) = self.wide_mut().map(Wide::take) {
            *self = Self::wide_of(self.key(), value, expiry, self.used());
            return;
        }
        let (head, (key, value)) = (self.head(), self.bytes());
        let form = head.form.until(expiry != NEVER);
        *self = Self::short(Head { form, ..head }, expiry, key, value);
    }

    /// Returns when or how often the key was used: see [`crate::data::usage`].
    pub(crate) fn used(&self) -> u32 {
        self.head().used
    }

    pub(crate) fn set_used(&mut self, used: u32) {
        // The value rarely changes, and unchanged memory does not have to be written back.
        if self.used() != used {
            // SAFETY: every record begins with a head, and this one is borrowed alone.
            unsafe { self.0.as_mut() }.used = used;
        }
    }
}

impl Clone for Record {
    fn clone(&self) -> Self {
        Self::new(self.key(), Content::Value(self.value().to_value()), self.expiry(), self.used())
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        let layout = self.layout();
        if let Some(wide) = self.wide_in_place() {
            // SAFETY: nothing reads the value any more.
            unsafe { std::ptr::drop_in_place(wide) };
        }
        // SAFETY: it was allocated with this layout: whatever changes the head in place leaves the
        // layout as it is.
        unsafe { free(self.0.cast(), layout) }
    }
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Record")
            .field("key", &self.key())
            .field("value", &self.value())
            .finish_non_exhaustive()
    }
}

impl Defrag for Record {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            self.move_allocation();
        }
        self.wide_in_place().is_some_and(|value| value.defrag(part))
    }
}

#[cfg(test)]
mod tests {
    use super::head::STEP;
    use super::wide::EMBEDDED;
    use super::*;
    use crate::data::End;

    fn content(kind: u8, len: u8, bytes: &[u8]) -> Content<'_> {
        match kind % 10 {
            0 => Content::Int((i64::from(len) - 100) << (len % 57)),
            2 if len > 128 => Content::Bytes(if len > 192 { &[1; 300] } else { &[2; 300] }),
            1 | 2 => Content::Bytes(&bytes[..usize::from(len).min(bytes.len())]),
            3 => Content::Value(Value::Str(Str::Fixed(bytes.repeat(3).into()))),
            4 => Content::Value(Value::Str(Str::Grown(bytes[usize::from(len)..].into()))),
            5 => {
                let mut list = List::default();
                list.push(End::Left, &bytes[usize::from(len)..]);
                Content::Value(list.into_value())
            }
            6 => Content::Value(Set::default().into_value()),
            7 => Content::Value(Zset::default().into_value()),
            8 => Content::Value(Stream::default().into_value()),
            _ => Content::Value(Hash::default().into_value()),
        }
    }

    crate::seeded::quickcheck! {
        /// A record keeps its key, value and expiry through any sequence of changes.
        fn a_record_keeps_its_parts(key: Vec<u8>, long_key: bool, steps: Vec<(u8, u8, Option<i64>)>) -> bool {
            let key = if long_key { b"k".repeat(70_000) } else { key };
            let bytes: Vec<u8> = (0..=255).collect();
            let (mut value, mut expiry) = (Value::Str(Str::Int(7)), NEVER);
            let mut record = Record::new(&key, Content::Int(7), expiry, 5);
            for (what, len, when) in steps {
                match what % 8 {
                    0 => {
                        expiry = when.unwrap_or(NEVER);
                        record.set_expiry(expiry);
                    }
                    1 => {
                        value = content(what / 8, len, &bytes).into_value();
                        *record.value_mut() = value.clone();
                    }
                    2 => record = record.clone(),
                    3 => record.compact(),
                    4 => assert!(!record.defrag(0)),
                    _ => {
                        expiry = when.unwrap_or(NEVER);
                        value = content(what / 8, len, &bytes).into_value();
                        record.replace(content(what / 8, len, &bytes), expiry);
                    }
                }
                assert_eq!((record.key(), record.used(), record.expiry()), (&*key, 5, expiry));
                assert_eq!(record.value(), (&value).into());
            }
            record.into_value() == value
        }
    }

    #[test]
    fn a_small_collection_is_embedded_between_its_changes() {
        for key in (0..STEP).chain([LONG_KEY]).map(|len| b"k".repeat(len)) {
            let before = crate::memory::used();
            let mut record = Record::new(&key, Content::Value(List::default().into_value()), 7, 5);
            for len in (0..150).chain((0..150).rev()) {
                let mut list = List::default();
                list.push(End::Left, vec![b'e'; len]);
                let old = std::mem::replace(record.typed_mut().expect("a list"), list.clone());
                let copy = old.clone();
                record.compact();
                assert_eq!((record.key(), record.value(), old), (&*key, ValueRef::List(&list), copy));
                assert_eq!(record.memory() == allocated(record.layout()), len + 4 <= EMBEDDED);
                drop(list);
                assert_eq!(record.memory(), crate::memory::used() - before);
            }
        }
    }

    #[test]
    fn short_records_are_counted_and_freed_by_any_thread() {
        let key = |n: usize| vec![n as u8; n % 90];
        let new = |n: usize| (n, Record::new(&key(n), Content::Int(n as i64), NEVER, 0));
        let mut all = Vec::with_capacity(20_000);
        let before = crate::memory::used();
        all.extend((0..20_000).map(new));
        assert_eq!(crate::memory::used() - before, all.iter().map(|it| it.1.memory()).sum::<usize>());
        std::thread::scope(|scope| {
            for part in all.chunks_mut(5000) {
                scope.spawn(move || (0..5000).for_each(|n| part[n * 7 % 5000] = new(n)));
            }
        });
        for (n, record) in all {
            assert_eq!((record.key(), record.value()), (&*key(n), ValueRef::Str(StrRef::Int(n as i64))));
        }
    }

    #[test]
    fn any_length_of_a_key_is_kept() {
        for len in [0, LONG_KEY - 1, LONG_KEY, LONG_KEY + 1, 1 << 24] {
            let key = b"k".repeat(len);
            let mut record = Record::new(&key, Content::Value(Hash::default().into_value()), 7, 5);
            assert_eq!((record.key(), record.used(), record.expiry()), (&*key, 5, 7));
            *record.value_mut() = Value::string(b"v");
            assert!(record.clone().key() == key && record.into_value() == Value::string(b"v"));
        }
    }

    #[test]
    fn a_value_of_similar_length_is_written_over_the_old_one() {
        let mut record = Record::new(b"01234567", Content::Bytes(b"0123456789"), NEVER, 0);
        let place = record.key().as_ptr();
        for value in ["1", "longer", "sixteen of them!"] {
            record.replace(Content::Bytes(value.as_bytes()), NEVER);
            assert_eq!(
                (record.key().as_ptr(), record.value()),
                (place, ValueRef::Str(StrRef::Fixed(value.as_bytes())))
            );
        }
    }
}
