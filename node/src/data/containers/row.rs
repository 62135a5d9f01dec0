//! Small collections: all items are in one allocation, each with its length before it. Items are
//! found by walking, which is quick while there are few.
//!
//! Format: the number of items (4 bytes), then each item: its length, and its bytes. A length below
//! [`LONG`] takes one byte. Others take five: [`LONG`] itself and a number of 4 bytes. An empty row
//! has no bytes at all.

use std::ops::Range;

const HEAD: usize = 4;
const LONG: u8 = 255;

/// A row of items.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row(Box<[u8]>);

/// An item of a [`Row`]: its bytes, and the offset where it begins, including its length.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Item<'a> {
    start: usize,
    pub(crate) bytes: &'a [u8],
}

/// Goes through the items of a row.
#[derive(Clone, Debug)]
pub(crate) struct Items<'a> {
    all: &'a [u8],
    at: usize,
}

impl<'a> Iterator for Items<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        let start = self.at;
        let len = match *self.all.get(start)? {
            LONG => {
                let len = self.all[start + 1..].first_chunk().map_or(0, |len| u32::from_le_bytes(*len));
                self.at = start + 5;
                len as usize
            }
            len => {
                self.at = start + 1;
                usize::from(len)
            }
        };
        let bytes = &self.all[self.at..self.at + len];
        self.at += len;
        Some(Item { start, bytes })
    }
}

impl Item<'_> {
    fn end(&self) -> usize {
        self.start + size(self.bytes)
    }
}

/// Returns the number of bytes that an item takes.
fn size(item: &[u8]) -> usize {
    item.len() + if item.len() < usize::from(LONG) { 1 } else { 5 }
}

/// Writes an item to the start of `room`, and returns the rest of `room`.
fn write<'r>(room: &'r mut [u8], item: &[u8]) -> &'r mut [u8] {
    let (own, rest) = room.split_at_mut(size(item));
    let head = own.len() - item.len();
    if head == 1 {
        own[0] = item.len() as u8;
    } else {
        own[0] = LONG;
        own[1..head].copy_from_slice(&(item.len() as u32).to_le_bytes());
    }
    own[head..].copy_from_slice(item);
    rest
}

impl Row {
    /// Returns the number of items.
    pub(crate) fn len(&self) -> usize {
        self.0.first_chunk().map_or(0, |len| u32::from_le_bytes(*len)) as usize
    }

    pub(crate) fn iter(&self) -> Items<'_> {
        Items { all: &self.0, at: HEAD }
    }

    /// Returns the offset where an item added at the end begins.
    pub(crate) fn end(&self) -> usize {
        self.0.len().max(HEAD)
    }

    /// Replaces `count` old items, which take the bytes `old`, by new ones.
    fn splice(&mut self, old: Range<usize>, count: usize, new: &[&[u8]]) {
        let items = self.len() + new.len() - count;
        if items == 0 {
            *self = Self::default();
            return;
        }
        let mut bytes = std::mem::take(&mut self.0).into_vec();
        let end = bytes.len().max(HEAD);
        let grown: usize = new.iter().map(|item| size(item)).sum();
        let behind = old.start + grown;
        if behind > old.end {
            bytes.reserve_exact((end + behind - old.end).saturating_sub(bytes.len()));
            bytes.resize(end + behind - old.end, 0);
        }
        if behind != old.end {
            bytes.copy_within(old.end..end, behind);
            bytes.truncate(end + behind - old.end);
        }
        bytes[..HEAD].copy_from_slice(&(items as u32).to_le_bytes());
        let room = &mut bytes[old.start..behind];
        new.iter().fold(room, |room, item| write(room, item));
        self.0 = bytes.into_boxed_slice();
    }

    /// Inserts items at an offset where an item begins, or at the end.
    pub(crate) fn insert(&mut self, at: usize, new: &[&[u8]]) {
        self.splice(at..at, 0, new);
    }

    /// Replaces an item.
    pub(crate) fn replace(&mut self, old: Range<usize>, new: &[u8]) {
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
                let item = vec![what; usize::from(len % 300)];
                let at = usize::from(at) % (plain.len() + 1);
                let found = row.iter().nth(at).map(|item| place(item, item));
                match (what % 3, found) {
                    (0, Some(old)) => {
                        row.replace(old, &item);
                        plain[at] = item;
                    }
                    (1, Some(old)) => {
                        row.remove(old, 1);
                        plain.remove(at);
                    }
                    (_, found) => {
                        row.insert(found.map_or(row.end(), |old| old.start), &[&item, b"x"]);
                        plain.splice(at..at, [item, b"x".to_vec()]);
                    }
                }
                assert_eq!(row.len(), plain.len());
                assert!(row.iter().map(|item| item.bytes).eq(&plain));
            }
            true
        }
    }
}
