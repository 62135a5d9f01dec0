//! The elements of lists and small collections. A decimal integer is stored in binary form, so its
//! text exists only while it is read.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;
use std::ops::Deref;

use ahash::RandomState;

use crate::resp::parse_i64;

/// The bytes of an element, a member, a field or a value of a collection.
#[derive(Clone, Copy)]
pub struct Element<'a> {
    stored: &'a [u8],
    digits: [u8; 20],
    /// The length of the text in `digits`, or 0 if `stored` is the text.
    len: u8,
}

/// An element in the form in which it is stored. Each text has one such form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stored<'a> {
    Text(&'a [u8]),
    Number(i64),
}

impl<'a> Stored<'a> {
    #[inline]
    pub(crate) fn new(text: &'a [u8]) -> Self {
        parse_i64(text).map_or(Self::Text(text), Self::Number)
    }

    /// Returns the length of its text.
    #[inline]
    pub(crate) fn text_len(self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Number(n) => {
                n.unsigned_abs().checked_ilog10().unwrap_or(0) as usize + 1 + usize::from(n < 0)
            }
        }
    }

    /// Calls `visit` with its text.
    #[inline]
    pub(crate) fn with_text<T>(self, visit: impl FnOnce(&[u8]) -> T) -> T {
        match self {
            Self::Text(text) => visit(text),
            Self::Number(n) => visit(itoa::Buffer::new().format(n).as_bytes()),
        }
    }
}

/// Whether no two of the items at the multiples of `step` are equal.
pub(crate) fn are_distinct(items: &[Stored<'_>], step: usize) -> bool {
    /// Up to this number, comparing all pairs is quicker than a table.
    const FEW: usize = 16;
    let all = || items.iter().step_by(step);
    if items.len() > FEW * step {
        let mut seen = HashSet::with_capacity_and_hasher(items.len() / step, RandomState::new());
        return all().all(|item| seen.insert(*item));
    }
    let differ = |a: &Stored<'_>, b: &Stored<'_>| match (a, b) {
        (Stored::Text(a), Stored::Text(b)) => a.last() != b.last() || a != b,
        _ => a != b,
    };
    all().enumerate().all(|(at, item)| all().take(at).all(|earlier| differ(item, earlier)))
}

/// Returns how many bytes a number needs with its sign: 1 to 8.
pub(crate) fn number_width(n: i64) -> usize {
    (i64::BITS - (n ^ n >> 63).leading_zeros()) as usize / 8 + 1
}

/// Reads a signed little-endian number of up to 8 bytes.
#[inline]
pub(crate) fn signed(bytes: &[u8]) -> i64 {
    let sign = bytes.last().map_or(0, |byte| i64::from(byte.cast_signed()) >> 7);
    bytes.iter().rev().fold(sign, |n, &byte| n << 8 | i64::from(byte))
}

impl<'a> Element<'a> {
    #[inline]
    pub(crate) fn text(stored: &'a [u8]) -> Self {
        Self { stored, digits: [0; 20], len: 0 }
    }

    pub(super) fn number(n: i64) -> Self {
        let (mut digits, mut buffer) = ([0; 20], itoa::Buffer::new());
        let text = buffer.format(n).as_bytes();
        digits[..text.len()].copy_from_slice(text);
        Self { stored: &[], digits, len: text.len() as u8 }
    }

    /// Returns the text for as long as the collection is borrowed, unless it is stored as a number.
    pub(crate) fn stored_text(self) -> Option<&'a [u8]> {
        (self.len == 0).then_some(self.stored)
    }
}

impl Deref for Element<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        if self.len == 0 { self.stored } else { &self.digits[..self.len.into()] }
    }
}

impl AsRef<[u8]> for Element<'_> {
    #[inline]
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl<'a> From<Element<'a>> for Cow<'a, [u8]> {
    fn from(element: Element<'a>) -> Self {
        if element.len == 0 { Self::Borrowed(element.stored) } else { Self::Owned(element.to_vec()) }
    }
}

impl<T: AsRef<[u8]>> PartialEq<T> for Element<'_> {
    fn eq(&self, other: &T) -> bool {
        **self == *other.as_ref()
    }
}

impl Eq for Element<'_> {}

impl fmt::Debug for Element<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}
