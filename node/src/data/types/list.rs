//! Lists (t_list.c). A short list is one buffer without free room, and a long one consists of chunks.

use std::collections::vec_deque;
use std::fmt;

use crate::data::containers::bytes::Bytes;
use crate::data::containers::chunk::{Chunk, offset, size, split_first, split_last, write};
use crate::data::containers::chunks::Chunks;
use crate::data::containers::element::{Element, Stored};
use crate::memory;
use crate::memory::defrag::Defrag;

/// The largest size of a short list, in bytes.
const SHORT: usize = 2048;
/// The number of bytes before the elements of a short list.
const COUNT: usize = size_of::<u16>();

/// A list of elements.
#[derive(Clone)]
pub struct List(Form);

#[derive(Clone)]
enum Form {
    /// The number of elements, and the elements as a chunk has them.
    Short(Bytes),
    Long(Box<Chunks>),
}

impl Default for List {
    fn default() -> Self {
        Self(Form::Short(Bytes::Inline(COUNT as u8, Default::default())))
    }
}

/// One of the two ends of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The head.
    Left,
    /// The tail.
    Right,
}

/// An iterator over the elements of a list, from both ends.
struct Iter<'a> {
    /// The number of elements that are left. It says where the two ends meet.
    left: usize,
    /// The unread part of the chunk that each end has reached, and the chunks that it comes to.
    head: &'a [u8],
    after_head: vec_deque::Iter<'a, Chunk>,
    tail: &'a [u8],
    before_tail: vec_deque::Iter<'a, Chunk>,
}

impl<'a> Iterator for Iter<'a> {
    type Item = Element<'a>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        if self.head.is_empty() {
            self.head = self.after_head.next()?.bytes();
        }
        let (element, others) = split_first(self.head);
        self.head = others;
        Some(element)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl DoubleEndedIterator for Iter<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        if self.tail.is_empty() {
            self.tail = self.before_tail.next_back()?.bytes();
        }
        let (element, others) = split_last(self.tail);
        self.tail = others;
        Some(element)
    }
}

impl ExactSizeIterator for Iter<'_> {}

impl PartialEq for List {
    fn eq(&self, other: &Self) -> bool {
        self.elements().eq(other.elements())
    }
}

impl Eq for List {}

impl fmt::Debug for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.elements()).finish()
    }
}

impl List {
    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Short(bytes) => u16::from_le_bytes([bytes[0], bytes[1]]).into(),
            Form::Long(long) => long.len,
        }
    }

    /// Returns whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of parts that [`List::pop_chunk`] returns. Each is one allocation.
    pub(crate) fn pieces(&self) -> usize {
        match &self.0 {
            Form::Short(_) => self.len().min(1),
            Form::Long(long) => long.chunks.len(),
        }
    }

    /// Returns the number of bytes that the elements take.
    pub(crate) fn bytes(&self) -> usize {
        match &self.0 {
            Form::Short(bytes) => bytes.len() - COUNT,
            Form::Long(long) => long.chunks.iter().map(Chunk::used).sum(),
        }
    }

    /// Returns the one buffer of a small list.
    pub(crate) fn buffer(&mut self) -> Option<&mut Bytes> {
        match &mut self.0 {
            Form::Short(bytes) => Some(bytes),
            Form::Long(_) => None,
        }
    }

    /// Returns the memory that the list has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        match &self.0 {
            Form::Short(bytes) => bytes.memory(),
            Form::Long(long) => {
                let buffers: usize = long.chunks.iter().map(Chunk::memory).sum();
                memory::taken(size_of::<Chunks>())
                    + memory::of_array::<Chunk>(long.chunks.capacity())
                    + buffers
            }
        }
    }

    /// Returns a copy that shares the memory of this list. A change of either list copies only the
    /// chunk that it concerns.
    pub(crate) fn share(&mut self) -> Self {
        let Form::Long(long) = &mut self.0 else { return self.clone() };
        let chunks = long.chunks.iter_mut().map(Chunk::share).collect();
        Self(Form::Long(Box::new(Chunks { chunks, len: long.len })))
    }

    /// Removes the first chunk, and returns its elements as a list of their own.
    pub(crate) fn pop_chunk(&mut self) -> Option<Self> {
        let long = self.long();
        let chunk = long.chunks.pop_front()?;
        long.len -= chunk.count();
        Some(Self(Form::Long(Box::new(chunk.into()))))
    }

    /// Returns all elements, from head to tail.
    pub fn elements(&self) -> impl DoubleEndedIterator<Item = Element<'_>> + ExactSizeIterator {
        self.iter_from(0)
    }

    /// Returns the elements at `from..to`.
    ///
    /// # Panics
    /// If `from..to` is not a range within the list.
    pub(crate) fn elements_in(&self, from: usize, to: usize) -> impl DoubleEndedIterator<Item = Element<'_>> {
        assert!(from <= to && to <= self.len(), "a range of the list");
        self.iter_from(from).take(to - from)
    }

    fn iter_from(&self, place: usize) -> Iter<'_> {
        let left = self.len() - place;
        match &self.0 {
            Form::Short(bytes) => {
                let (tail, none) = (&bytes[COUNT..], vec_deque::Iter::default);
                let head = &tail[offset(tail, self.len(), place)..];
                Iter { left, head, after_head: none(), tail, before_tail: none() }
            }
            Form::Long(long) => {
                let (first, nth) = long.find(place);
                let mut after_head = long.chunks.range(first..);
                let head = after_head.next().map_or(&[][..], |chunk| &chunk.bytes()[chunk.offset(nth)..]);
                Iter { left, head, after_head, tail: &[], before_tail: long.chunks.iter() }
            }
        }
    }

    /// Returns the element at an index. Negative indexes count from the tail.
    pub(crate) fn element(&self, index: i64) -> Option<Element<'_>> {
        self.iter_from(self.place(index)?).next()
    }

    fn place(&self, index: i64) -> Option<usize> {
        let from_head = if index < 0 { index.checked_add(self.len() as i64)? } else { index };
        usize::try_from(from_head).ok().filter(|&i| i < self.len())
    }

    /// Replaces the element at an index. Returns false if there is none.
    pub(crate) fn set(&mut self, index: i64, element: &[u8]) -> bool {
        let Some(place) = self.place(index) else { return false };
        let element = Stored::new(element);
        if !self.splice(place, place + 1, Some(element)) {
            self.long().set(place, element);
            self.shorten();
        }
        true
    }

    /// Adds elements at the tail.
    pub(crate) fn extend(&mut self, elements: &[Stored<'_>]) {
        let len = COUNT + elements.iter().copied().map(size).sum::<usize>();
        if !self.is_empty() || len > SHORT {
            return elements.iter().for_each(|it| it.with_text(|element| self.push(End::Right, element)));
        }
        let (mut bytes, mut at) = (Bytes::zeros(len), COUNT);
        bytes[..COUNT].copy_from_slice(&(elements.len() as u16).to_le_bytes());
        for &element in elements {
            write(&mut bytes[at..][..size(element)], element);
            at += size(element);
        }
        self.0 = Form::Short(bytes);
    }

    /// Adds an element at one end.
    pub fn push(&mut self, end: End, element: impl AsRef<[u8]>) {
        self.insert(if end == End::Left { 0 } else { self.len() }, element.as_ref());
    }

    /// Removes an element from one end and returns it.
    pub(crate) fn pop(&mut self, end: End) -> Option<Box<[u8]>> {
        let (index, from) = if end == End::Left { (0, 1) } else { (-1, 0) };
        let element = Box::from(&*self.element(index)?);
        self.keep(from, from + self.len() - 1);
        Some(element)
    }

    /// Inserts an element at a place. The elements from there on move towards the tail.
    ///
    /// # Panics
    /// If the place is after the tail.
    pub(crate) fn insert(&mut self, place: usize, element: &[u8]) {
        assert!(place <= self.len(), "a place of the list");
        let element = Stored::new(element);
        if !self.splice(place, place, Some(element)) {
            self.long().insert(place, element);
        }
    }

    /// Removes up to `most` elements that equal `element`, starting at the end `from`. Returns the
    /// number of removed elements.
    pub(crate) fn remove_equal(&mut self, element: &[u8], from: End, most: usize) -> usize {
        let total = self.elements().filter(|e| *e == element).count();
        let gone = total.min(most);
        if gone > 0 {
            self.long().remove_equal(element, if from == End::Right { total - gone } else { 0 }, gone);
            self.shorten();
        }
        gone
    }

    /// Keeps only the elements at `from..to`.
    pub fn keep(&mut self, from: usize, to: usize) {
        let to = to.min(self.len());
        let from = from.min(to);
        if !(self.splice(to, self.len(), None) && self.splice(0, from, None)) {
            self.long().keep(from, to);
            self.shorten();
        }
    }

    /// Replaces the elements at `from..to` if the list is short and stays so. Returns whether it did.
    fn splice(&mut self, from: usize, to: usize, new: Option<Stored<'_>>) -> bool {
        let (len, size) = (self.len(), new.map_or(0, size));
        let Form::Short(bytes) = &mut self.0 else { return false };
        let [start, end] = [from, to].map(|place| COUNT + offset(&bytes[COUNT..], len, place));
        if bytes.len() - (end - start) + size > SHORT {
            return false;
        }
        let room = bytes.splice(start..end, size);
        if let Some(new) = new {
            write(room, new);
        }
        let len = len - (to - from) + usize::from(new.is_some());
        bytes[..COUNT].copy_from_slice(&(len as u16).to_le_bytes());
        true
    }

    /// Converts a short list to a long one.
    fn long(&mut self) -> &mut Chunks {
        if let Form::Short(bytes) = &self.0 {
            let chunk = (!self.is_empty()).then(|| Chunk::of(bytes[COUNT..].to_vec(), self.len()));
            self.0 = Form::Long(Box::new(chunk.map(Chunks::from).unwrap_or_default()));
        }
        match &mut self.0 {
            Form::Long(long) => long,
            Form::Short(_) => unreachable!("converted above"),
        }
    }

    /// Converts a long list that has shrunk to a short one.
    fn shorten(&mut self) {
        if let Form::Long(long) = &self.0
            && long.chunks.len() <= 3
            && self.bytes() <= SHORT * 7 / 8
        {
            let mut bytes = (long.len as u16).to_le_bytes().to_vec();
            long.chunks.iter().for_each(|chunk| bytes.extend_from_slice(chunk.bytes()));
            self.0 = Form::Short(bytes.into());
        }
    }
}

impl Defrag for List {
    fn defrag(&mut self, part: usize) -> bool {
        match &mut self.0 {
            Form::Short(bytes) => bytes.defrag(part),
            Form::Long(chunks) => chunks.defrag(part),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::data::containers::chunk::SPARE;

    fn list(text: &str) -> List {
        let mut list = List::default();
        text.bytes().for_each(|b| list.push(End::Right, [b]));
        list
    }

    fn text(list: &List) -> String {
        list.elements().map(|e| e[0] as char).collect()
    }

    #[test]
    fn equal_elements_are_removed_from_either_end() {
        for (from, most, left) in [
            (End::Left, 2, "bcab"),
            (End::Right, 2, "abcb"),
            (End::Left, usize::MAX, "bcb"),
            (End::Left, 0, "abacab"),
        ] {
            let mut l = list("abacab");
            let gone = l.remove_equal(b"a", from, most);
            assert_eq!((text(&l).as_str(), gone), (left, 6 - left.len()));
        }
    }

    #[test]
    fn indexes_count_from_both_ends() {
        let l = list("abc");
        assert_eq!(l.element(0).as_deref(), Some(&b"a"[..]));
        assert_eq!(l.element(-1).as_deref(), Some(&b"c"[..]));
        assert_eq!(l.element(3).as_deref(), None);
        assert_eq!(l.element(-4).as_deref(), None);
        assert_eq!(l.element(i64::MIN).as_deref(), None);
    }

    #[test]
    #[ignore = "slow"]
    fn small_elements_take_little_and_all_of_it_is_given_back() {
        const COUNT: usize = 100_000;
        let before = memory::used();
        for end in [End::Left, End::Right] {
            let mut list = List::default();
            (0..COUNT).for_each(|_| list.push(end, b"abcde"));
            assert!(memory::used() - before < COUNT * 15 / 2);
            // A queue that stays short stays small.
            (0..COUNT).for_each(|_| drop(list.pop(end)));
            for _ in 0..COUNT {
                list.push(End::Left, b"abcde");
                list.push(End::Left, b"abcde");
                list.pop(End::Right);
                if list.len() > 10 {
                    list.keep(1, 5);
                }
                assert!(memory::used() - before < 8192, "{}", memory::used() - before);
            }
            (0..COUNT).for_each(|_| list.push(end, b"abcde"));
            list.keep(COUNT / 2, COUNT / 2 + 1);
            assert!(memory::used() - before < 8192, "{}", memory::used() - before);
            drop(list);
            assert_eq!(memory::used(), before);
        }
    }

    /// Lengths around all limits: the bytes of a length, a short list, and a whole chunk.
    const LENGTHS: [usize; 20] = [
        0, 1, 5, 5, 20, 126, 127, 128, 600, 1000, 2039, 2040, 2041, 4081, 4082, 4083, 4088, 16383, 16384,
        30000,
    ];

    fn check(list: &List, model: &VecDeque<Vec<u8>>) {
        if let Form::Long(long) = &list.0 {
            for (i, chunk) in long.chunks.iter().enumerate() {
                chunk.check(if i == 0 || i + 1 == long.chunks.len() { long.spare() } else { SPARE });
            }
            assert_eq!(long.chunks.iter().map(Chunk::count).sum::<usize>(), list.len());
        }
        assert_eq!((list.len(), list.is_empty()), (model.len(), model.is_empty()));
        assert!(list.elements().eq(model.iter().map(|e| &e[..])));
        assert!(list.elements().rev().eq(model.iter().rev().map(|e| &e[..])));
        assert_eq!(list.element(0).as_deref(), model.front().map(|e| &e[..]));
        assert_eq!(list.element(-1).as_deref(), model.back().map(|e| &e[..]));
    }

    crate::seeded::quickcheck! {
        /// A copy that shares the memory of a list does not change with it.
        #[ignore = "slow"]
        fn a_shared_copy_stays_as_it_was(len: u16, steps: Vec<(u8, u16)>) -> bool {
            let mut list = List::default();
            (0..len % 3000).for_each(|i| list.push(End::Right, i.to_string()));
            let (before, mut copy) = (list.clone(), list.share());
            for (what, at) in steps {
                let place = usize::from(at) % (list.len() + 1);
                match what % 6 {
                    0 => list.push(End::Left, b"left"),
                    1 => drop(list.pop(if at % 2 == 0 { End::Left } else { End::Right })),
                    2 => list.insert(place, b"x"),
                    3 => assert_eq!(list.set(place as i64, b"7"), place < list.len()),
                    4 => list.keep(place / 9, usize::MAX),
                    _ => assert!(list.remove_equal(b"x", End::Left, 1) < 2),
                }
                assert_eq!(copy, before);
            }
            let mut all = List::default();
            while let Some(chunk) = copy.pop_chunk() {
                chunk.elements().for_each(|element| all.push(End::Right, element));
            }
            copy.is_empty() && all == before
        }

        fn a_list_behaves_like_a_queue(steps: Vec<(u8, u8, u16, u16)>) -> bool {
            let before = memory::balance();
            let (mut list, mut model) = (List::default(), VecDeque::<Vec<u8>>::new());
            for &(what, kind, a, b) in &steps {
                let (element, len) = (vec![b'a' + kind % 3; LENGTHS[usize::from(kind) % LENGTHS.len()]], model.len());
                let (end, place) = (if a % 2 == 0 { End::Left } else { End::Right }, usize::from(a) % (len + 1));
                let from_tail = if place < len { place as i64 - len as i64 } else { -1 - len as i64 };
                let index = if b % 2 == 0 { place as i64 } else { from_tail };
                match what % 12 {
                    // Small elements are added many at a time.
                    0..=3 => for _ in 0..if element.len() < 128 { b % 200 } else { b % 3 } {
                        list.push(end, &element);
                        match end {
                            End::Left => model.push_front(element.clone()),
                            End::Right => model.push_back(element.clone()),
                        }
                    },
                    4 => for _ in 0..=b % 200 {
                        let popped = if end == End::Left { model.pop_front() } else { model.pop_back() };
                        assert_eq!(list.pop(end).as_deref(), popped.as_deref());
                    },
                    5 | 6 => for _ in 0..=b % 20 {
                        list.insert(place, &element);
                        model.insert(place, element.clone());
                    },
                    7 | 8 => {
                        assert_eq!(list.set(index, &element), place < len, "{index} of {len}");
                        if place < len {
                            model[place] = element;
                        }
                    },
                    9 => {
                        let equal = model.get(place).cloned().unwrap_or(element);
                        let total = model.iter().filter(|e| **e == equal).count();
                        let gone = total.min(usize::from(b % 64));
                        assert_eq!(list.remove_equal(&equal, end, usize::from(b % 64)), gone);
                        for _ in 0..gone {
                            let found = match end {
                                End::Left => model.iter().position(|e| *e == equal),
                                End::Right => model.iter().rposition(|e| *e == equal),
                            };
                            found.and_then(|i| model.remove(i)).expect("one more");
                        }
                    },
                    10 => {
                        let to = place + usize::from(b) % 3000;
                        if b % 4 == 0 {
                            list.keep(place / 16, to);
                            model.truncate(to);
                            drop(model.drain(..(place / 16).min(model.len())));
                        }
                    },
                    _ => {
                        let to = (place + usize::from(b)).min(len);
                        assert!(list.elements_in(place, to).eq(model.range(place..to).map(|e| &e[..])));
                        assert!(list.elements_in(place, to).rev().eq(model.range(place..to).rev().map(|e| &e[..])));
                        assert_eq!(list.element(index).as_deref(), model.get(place).map(|e| &e[..]));
                        let copy = list.clone();
                        check(&copy, &model);
                        assert_eq!(copy, list);
                    },
                }
                check(&list, &model);
            }
            drop((list, model));
            memory::balance() == before
        }
    }
}
