//! Small collections: all items are in one allocation, each with its length before it. Items are
//! found by walking, which is quick while there are few.
//!
//! Format: each item has a head, and its bytes. The head is twice their length, plus one if they are
//! a number. From [`LONG`] bytes on, four further bytes have the length. If the items take more than
//! [`UNCOUNTED`] bytes, their number stands before them in 4 bytes.

use std::ops::Range;

use super::bytes::Bytes;
use super::element::{Element, Stored, number_width, signed};

const COUNT: usize = 4;
const UNCOUNTED: usize = 40;
const LONG: usize = 127;

/// A row of items.
#[derive(Clone, Debug, Default)]
pub(crate) struct Row(pub(in crate::data) Bytes);

/// An item of a [`Row`]: its bytes, and the offset where it begins, including its head.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Item<'a> {
    start: usize,
    is_number: bool,
    pub(crate) bytes: &'a [u8],
}

/// Goes through the items of a row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Items<'a> {
    all: &'a [u8],
    at: usize,
}

impl<'a> Iterator for Items<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        let start = self.at;
        let head = *self.all.get(start)?;
        let mut len = usize::from(head >> 1);
        self.at += 1;
        if len == LONG {
            len = u32::from_le_bytes(*self.all[self.at..].first_chunk()?) as usize;
            self.at += 4;
        }
        let bytes = &self.all[self.at..][..len];
        self.at += len;
        Some(Item { start, is_number: head & 1 == 1, bytes })
    }
}

impl<'a> Item<'a> {
    #[inline]
    pub(crate) fn stored(self) -> Stored<'a> {
        if self.is_number { Stored::Number(signed(self.bytes)) } else { Stored::Text(self.bytes) }
    }

    #[inline]
    pub(crate) fn element(self) -> Element<'a> {
        if self.is_number { Element::number(signed(self.bytes)) } else { Element::text(self.bytes) }
    }

    /// Compares the item with an element. One byte tells most of them apart.
    #[inline]
    pub(crate) fn is(self, other: Stored<'_>) -> bool {
        let may_be = match other {
            Stored::Text(text) => self.bytes.last() == text.last(),
            Stored::Number(n) => self.bytes.first() == Some(&(n as u8)),
        };
        may_be && self.stored() == other
    }

    fn end(&self) -> usize {
        self.start + size(Stored::Text(self.bytes))
    }
}

/// Returns the number of bytes that an item takes.
fn size(item: Stored<'_>) -> usize {
    match item {
        Stored::Text(text) => text.len() + if text.len() < LONG { 1 } else { 5 },
        Stored::Number(n) => 1 + number_width(n),
    }
}

/// Writes an item to the start of `room`, and returns the rest of `room`.
fn write<'r>(room: &'r mut [u8], item: Stored<'_>) -> &'r mut [u8] {
    let (own, rest) = room.split_at_mut(size(item));
    let (bytes, is_number) = match item {
        Stored::Text(text) => (text, false),
        Stored::Number(n) => (&n.to_le_bytes()[..number_width(n)], true),
    };
    let head = own.len() - bytes.len();
    own[0] = (bytes.len().min(LONG) as u8) << 1 | u8::from(is_number);
    if head > 1 {
        own[1..head].copy_from_slice(&(bytes.len() as u32).to_le_bytes());
    }
    own[head..].copy_from_slice(bytes);
    rest
}

impl Row {
    /// Returns a row with these items.
    pub(crate) fn of(items: &[Stored<'_>]) -> Self {
        let len: usize = items.iter().copied().map(size).sum();
        let start = if len > UNCOUNTED { COUNT } else { 0 };
        let mut bytes = Bytes::zeros(start + len);
        bytes[..start].copy_from_slice(&(items.len() as u32).to_le_bytes()[..start]);
        items.iter().copied().fold(&mut bytes[start..], write);
        Self(bytes)
    }

    /// Returns the number of items.
    pub(crate) fn len(&self) -> usize {
        match self.0[..self.start()].first_chunk() {
            Some(count) => u32::from_le_bytes(*count) as usize,
            None => self.iter().count(),
        }
    }

    /// Returns the number of bytes before the first item.
    #[inline]
    fn start(&self) -> usize {
        if self.0.len() > UNCOUNTED { COUNT } else { 0 }
    }

    #[inline]
    pub(crate) fn iter(&self) -> Items<'_> {
        Items { all: &self.0[self.start()..], at: 0 }
    }

    /// Returns the item with this text.
    pub(crate) fn find(&self, text: &[u8]) -> Option<Item<'_>> {
        let wanted = Stored::new(text);
        self.iter().find(|item| item.is(wanted))
    }

    /// Returns the pair whose first item has this text.
    pub(crate) fn find_pair(&self, text: &[u8]) -> Option<(Item<'_>, Item<'_>)> {
        let wanted = Stored::new(text);
        Pairs(self.iter()).find(|(first, _)| first.is(wanted))
    }

    /// Returns the offset where an item added at the end begins.
    pub(crate) fn end(&self) -> usize {
        self.0.len() - self.start()
    }

    pub(crate) fn memory(&self) -> usize {
        self.0.memory()
    }

    /// Replaces `count` old items, which take the bytes `old`, by new ones.
    fn splice(&mut self, old: Range<usize>, count: usize, new: &[Stored<'_>]) {
        let (items, start) = (self.len() + new.len() - count, self.start());
        let room = self.0.splice(start + old.start..start + old.end, new.iter().copied().map(size).sum());
        new.iter().copied().fold(room, write);
        if self.0.len() - start > UNCOUNTED {
            self.0.splice(0..start, COUNT).copy_from_slice(&(items as u32).to_le_bytes());
        } else {
            self.0.splice(0..start, 0);
        }
    }

    /// Inserts items at an offset where an item begins, or at the end.
    pub(crate) fn insert(&mut self, at: usize, new: &[Stored<'_>]) {
        self.splice(at..at, 0, new);
    }

    /// Replaces an item.
    pub(crate) fn replace(&mut self, old: Range<usize>, new: Stored<'_>) {
        self.splice(old, 1, &[new]);
    }

    /// Removes `count` items, which take the bytes `old`.
    pub(crate) fn remove(&mut self, old: Range<usize>, count: usize) {
        self.splice(old, count, &[]);
    }
}

/// Returns the bytes that the items from `first` to `last` take.
pub(crate) fn place(first: Item<'_>, last: Item<'_>) -> Range<usize> {
    first.start..last.end()
}

/// An iterator over pairs of items.
#[derive(Clone, Debug)]
pub(crate) struct Pairs<'a>(pub(crate) Items<'a>);

impl<'a> Iterator for Pairs<'a> {
    type Item = (Item<'a>, Item<'a>);

    #[inline]
    fn next(&mut self) -> Option<(Item<'a>, Item<'a>)> {
        Some((self.0.next()?, self.0.next()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        fn a_row_behaves_like_a_vector(steps: Vec<(u8, u8, u16)>) -> bool {
            let (mut row, mut plain) = (Row::default(), Vec::<Vec<u8>>::new());
            for (what, at, len) in steps {
                let item = match len % 2 {
                    0 => vec![what; usize::from(len / 2 % 300)],
                    _ => (i64::from(len.cast_signed()) << 48 >> (what % 64)).to_string().into_bytes(),
                };
                let at = usize::from(at) % (plain.len() + 1);
                let found = row.iter().nth(at).map(|item| place(item, item));
                match (what % 3, found) {
                    (0, Some(old)) => {
                        row.replace(old, Stored::new(&item));
                        plain[at] = item;
                    }
                    (1, Some(old)) => {
                        row.remove(old, 1);
                        plain.remove(at);
                    }
                    (_, found) => {
                        row.insert(found.map_or(row.end(), |old| old.start), &[&item[..], b"x"].map(Stored::new));
                        plain.splice(at..at, [item, b"x".to_vec()]);
                    }
                }
                assert_eq!(row.len(), plain.len());
                assert!(row.iter().map(Item::element).eq(&plain));
            }
            true
        }
    }
}
