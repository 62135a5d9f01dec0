//! A record: a key with its value, its expiry and its last use, in one allocation behind one
//! pointer.
//!
//! A short string is stored in the record itself, so that a look-up reads memory only once after it
//! has found the pointer. A new value of similar length is written over the old one. All other
//! values are stored as a [`Value`].
//!
//! No library offers this. `Box<str>` and similar types are two words wide. Thin vectors have a
//! header of two words, which would be a quarter of the memory of a small key.

#![allow(unsafe_code)]

use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::fmt;
use std::mem::ManuallyDrop;
use std::ptr::NonNull;

use crate::data::types::value::{Str, StrRef, Value, ValueRef};
use crate::memory::prefetch;

/// The expiry of a key that never expires.
pub(crate) const NEVER: i64 = i64::MAX;

/// The start of every record.
#[derive(Clone, Copy)]
#[repr(C, align(8))]
struct Head {
    used: u32,
    /// In a short record, `key` and `value` are the lengths of the key and of the value, in bytes.
    /// In a wide record they are the lower and the upper bits of the length of the key.
    key: u16,
    value: u8,
    form: Form,
}

/// What follows the head.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum Form {
    /// The key and the bytes of a string.
    Bytes,
    /// The key and the eight bytes of a number.
    Int,
    /// The expiry, the key and the bytes of a string.
    BytesUntil,
    /// The expiry, the key and the eight bytes of a number.
    IntUntil,
    /// The other fields of [`Wide`], and the key.
    Wide,
}

/// A record whose value is not a short string, or whose key is very long. The key follows it in
/// memory.
#[repr(C)]
struct Wide {
    head: Head,
    expiry: i64,
    value: Value,
}

/// The head has room for the length of a shorter key. The length of any other key stands before the
/// key.
const LONG_KEY: usize = (1 << 24) - 1;

impl Wide {
    /// Returns the layout of a record with a key of this length, and the offset of the key.
    fn layout(key: usize) -> (Layout, usize) {
        let key_at = size_of::<Self>() + if key < LONG_KEY { 0 } else { size_of::<usize>() };
        let Ok(layout) = Layout::from_size_align(key_at + key, align_of::<Self>()) else {
            unreachable!("a key is there already, so its length is one of memory");
        };
        (layout, key_at)
    }
}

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
        let (bytes, int): (&[u8], _) = match self {
            Self::Int(n) | Self::Value(Value::Str(Str::Int(n))) => {
                *number = n.to_ne_bytes();
                (number, true)
            }
            Self::Bytes(bytes) => (bytes, false),
            Self::Value(Value::Str(Str::Fixed(bytes))) => (bytes, false),
            Self::Value(_) => return None,
        };
        let form = match (int, expires) {
            (true, false) => Form::Int,
            (true, true) => Form::IntUntil,
            (false, false) => Form::Bytes,
            (false, true) => Form::BytesUntil,
        };
        (bytes.len() <= usize::from(u8::MAX)).then_some((form, bytes))
    }
}

impl Head {
    /// Returns the offset of the key in a short record.
    fn key_at(self) -> usize {
        size_of::<Self>() + if self.expires() { size_of::<i64>() } else { 0 }
    }

    fn expires(self) -> bool {
        matches!(self.form, Form::BytesUntil | Form::IntUntil)
    }

    /// Returns the layout of a short record. Allocators round sizes up to steps of 16 bytes,
    /// including a word of their own. This asks for the whole step, so that a slightly longer value
    /// still fits later.
    fn layout(self) -> Layout {
        let size = self.key_at() + usize::from(self.key) + usize::from(self.value);
        let Ok(layout) = Layout::from_size_align((size + 7) / 16 * 16 + 8, align_of::<Self>()) else {
            unreachable!("lengths of 16 and 8 bits");
        };
        layout
    }
}

/// A pointer to the record of a key. The module documentation describes records.
///
/// This record alone owns the allocation, which begins with a `Head`. If the form is `Wide`, it
/// begins with a whole [`Wide`], has the layout of [`Wide::layout`], and the key follows. Otherwise
/// it has the layout of [`Head::layout`], and all bytes that the head announces are initialized.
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
        let len = key.len().min(LONG_KEY);
        let head = Head { used, key: len as u16, value: (len >> 16) as u8, form: Form::Wide };
        let (layout, key_at) = Wide::layout(key.len());
        // SAFETY: the size is not zero.
        let Some(memory) = NonNull::new(unsafe { alloc(layout) }) else { handle_alloc_error(layout) };
        // SAFETY: the memory is new, aligned for a `Wide`, and long enough for it, for the length
        // of a long key, and for the key.
        unsafe {
            memory.cast().write(Wide { head, expiry, value });
            if key.len() >= LONG_KEY {
                memory.add(size_of::<Wide>()).cast().write(key.len());
            }
            memory.add(key_at).copy_from_nonoverlapping(NonNull::from(key).cast(), key.len());
        }
        Self(memory.cast())
    }

    /// Returns the key of a wide record.
    fn wide_key(&self) -> &[u8] {
        let head = self.head();
        debug_assert!(head.form == Form::Wide);
        let mut len = usize::from(head.key) | usize::from(head.value) << 16;
        let memory = self.0.cast::<u8>();
        if len == LONG_KEY {
            // SAFETY: the length of a long key stands behind the `Wide`.
            len = unsafe { memory.add(size_of::<Wide>()).cast().read() };
        }
        let key_at = Wide::layout(len).1;
        // SAFETY: the key is written there, and borrowed as long as the record.
        unsafe { NonNull::slice_from_raw_parts(memory.add(key_at), len).as_ref() }
    }

    /// Creates a short record. `head` must contain the lengths of `key` and `value`.
    fn short(head: Head, expiry: i64, key: &[u8], value: &[u8]) -> Self {
        assert!(key.len() == usize::from(head.key) && value.len() == usize::from(head.value));
        let layout = head.layout();
        // SAFETY: the size is not zero.
        let Some(memory) = NonNull::new(unsafe { alloc(layout) }) else { handle_alloc_error(layout) };
        let record = Self(memory.cast());
        // SAFETY: the memory is new, aligned for a head and an expiry, and as long as the layout
        // says, which is the sum of all that is written, one behind the other.
        unsafe {
            record.0.write(head);
            if head.expires() {
                record.0.add(1).cast::<i64>().write(expiry);
            }
            let key_at = memory.add(head.key_at());
            key_at.copy_from_nonoverlapping(NonNull::from(key).cast(), key.len());
            key_at.add(key.len()).copy_from_nonoverlapping(NonNull::from(value).cast(), value.len());
        }
        record
    }

    fn head(&self) -> Head {
        // SAFETY: every record begins with a head.
        unsafe { self.0.read() }
    }

    fn wide(&self) -> Option<&Wide> {
        // SAFETY: a record of this form is a `Wide`, borrowed as long as the record.
        (self.head().form == Form::Wide).then(|| unsafe { self.0.cast().as_ref() })
    }

    fn wide_mut(&mut self) -> Option<&mut Wide> {
        // SAFETY: as above, and the record is borrowed alone.
        (self.head().form == Form::Wide).then(|| unsafe { self.0.cast().as_mut() })
    }

    /// Returns the key and the value of a short record.
    fn bytes(&self) -> (&[u8], &[u8]) {
        let head = self.head();
        debug_assert!(head.form != Form::Wide);
        let len = usize::from(head.key) + usize::from(head.value);
        // SAFETY: the key and the value are written there, and are borrowed as long as the record.
        let bytes =
            unsafe { NonNull::slice_from_raw_parts(self.0.cast::<u8>().add(head.key_at()), len).as_ref() };
        bytes.split_at(usize::from(head.key))
    }

    /// Lets the processor load the start of the record, which may cover two lines of its cache.
    pub(crate) fn prefetch(&self) {
        let start = self.0.as_ptr().cast::<u8>();
        prefetch(start);
        prefetch(start.wrapping_add(47));
    }

    pub(crate) fn key(&self) -> &[u8] {
        match self.head().form {
            Form::Wide => self.wide_key(),
            _ => self.bytes().0,
        }
    }

    pub(crate) fn value(&self) -> ValueRef<'_> {
        if let Some(wide) = self.wide() {
            return (&wide.value).into();
        }
        let bytes = self.bytes().1;
        ValueRef::Str(match (self.head().form, <[u8; 8]>::try_from(bytes)) {
            (Form::Int | Form::IntUntil, Ok(number)) => StrRef::Int(i64::from_ne_bytes(number)),
            _ => StrRef::Fixed(bytes),
        })
    }

    /// Returns the value for changes in place. A short record becomes a wide one.
    pub(crate) fn value_mut(&mut self) -> &mut Value {
        if self.head().form != Form::Wide {
            *self = Self::wide_of(self.key(), self.value().to_value(), self.expiry(), self.used());
        }
        match self.wide_mut() {
            Some(wide) => &mut wide.value,
            None => unreachable!("made so above"),
        }
    }

    pub(crate) fn into_value(self) -> Value {
        match self.head().form {
            Form::Wide => self.take_value(),
            _ => self.value().to_value(),
        }
    }

    /// Returns the value of a wide record. Returns `None` for a short one, whose value is cheap to
    /// free.
    pub(crate) fn into_long_value(self) -> Option<Value> {
        (self.head().form == Form::Wide).then(|| self.take_value())
    }

    /// Frees a wide record and returns its value.
    fn take_value(self) -> Value {
        let record = ManuallyDrop::new(self);
        let (layout, _) = Wide::layout(record.wide_key().len());
        // SAFETY: the record begins with a `Wide` and was allocated with this layout. Nothing
        // refers to it any more, and `drop` does not run: the value is read out once.
        unsafe {
            let wide: Wide = record.0.cast().read();
            dealloc(record.0.cast().as_ptr(), layout);
            wide.value
        }
    }

    /// Changes the value and the expiry. Returns the old value if it was stored as a [`Value`].
    pub(crate) fn replace(&mut self, content: Content<'_>, expiry: i64) -> Option<Value> {
        let old = self.head();
        let mut number = [0; 8];
        match content.short(expiry != NEVER, &mut number) {
            Some((form, value)) if old.form != Form::Wide => {
                let new = Head { value: value.len() as u8, form, ..old };
                if new.layout() != old.layout() || new.expires() != old.expires() {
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
                    let value_at = self.0.cast::<u8>().add(new.key_at() + usize::from(new.key));
                    value_at.copy_from_nonoverlapping(NonNull::from(value).cast(), value.len());
                }
                None
            }
            None if old.form == Form::Wide => {
                let wide = self.wide_mut()?;
                wide.expiry = expiry;
                Some(std::mem::replace(&mut wide.value, content.into_value()))
            }
            _ => {
                let new = Self::new(self.key(), content, expiry, old.used);
                std::mem::replace(self, new).into_long_value()
            }
        }
    }

    /// Returns when the key expires, as Unix time in milliseconds, or `NEVER`.
    pub(crate) fn expiry(&self) -> i64 {
        match self.wide() {
            Some(wide) => wide.expiry,
            // SAFETY: in these forms an expiry follows the head.
            None if self.head().expires() => unsafe { self.0.add(1).cast().read() },
            None => NEVER,
        }
    }

    /// Returns when the key expires, or `None` if it never does.
    pub(crate) fn expires(&self) -> Option<i64> {
        Some(self.expiry()).filter(|&when| when != NEVER)
    }

    /// Returns whether the key has expired.
    pub(crate) fn is_due(&self, now: i64) -> bool {
        self.expiry() < now
    }

    pub(crate) fn set_expiry(&mut self, expiry: i64) {
        if let Some(wide) = self.wide_mut() {
            wide.expiry = expiry;
            return;
        }
        let (head, (key, value)) = (self.head(), self.bytes());
        let form = match (head.form, expiry != NEVER) {
            (Form::Int | Form::IntUntil, false) => Form::Int,
            (Form::Int | Form::IntUntil, true) => Form::IntUntil,
            (_, false) => Form::Bytes,
            (_, true) => Form::BytesUntil,
        };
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
        let head = self.head();
        let layout = match head.form {
            Form::Wide => {
                let (layout, _) = Wide::layout(self.wide_key().len());
                // SAFETY: the record begins with a `Wide`, and nothing refers to it any more.
                unsafe { self.0.cast::<Wide>().drop_in_place() };
                layout
            }
            _ => head.layout(),
        };
        // SAFETY: it was allocated with this layout: whatever changes the head in place leaves the
        // layout as it is.
        unsafe { dealloc(self.0.cast().as_ptr(), layout) }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{Hash, Typed};

    fn content(kind: u8, len: u8, bytes: &[u8]) -> Content<'_> {
        match kind % 6 {
            0 => Content::Int(i64::from(len) - 100),
            1 | 2 => Content::Bytes(&bytes[..usize::from(len).min(bytes.len())]),
            3 => Content::Value(Value::Str(Str::Fixed(bytes.repeat(3).into()))),
            4 => Content::Value(Value::Str(Str::Grown(bytes.into()))),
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
    fn any_length_of_a_key_is_kept() {
        for len in [0, 65_535, 65_536, LONG_KEY - 1, LONG_KEY, LONG_KEY + 1] {
            let key = b"k".repeat(len);
            let mut record = Record::new(&key, Content::Value(Hash::default().into_value()), 7, 5);
            assert_eq!((record.key(), record.used(), record.expiry()), (&*key, 5, 7));
            *record.value_mut() = Value::string(b"v");
            assert!(record.clone().key() == key && record.into_value() == Value::string(b"v"));
        }
    }

    #[test]
    fn a_value_of_similar_length_is_written_over_the_old_one() {
        let mut record = Record::new(b"0123456789abcdef", Content::Bytes(b"0123456789"), NEVER, 0);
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
