//! The elements of a long list. Both ends are reached directly, and any other element through the
//! number of elements in each chunk. Only the chunks at the ends have much free room.

use std::collections::VecDeque;

use super::chunk::{Chunk, SPARE, extent, size};
use super::element::Stored;
use crate::data::types::list::End;
use crate::memory::defrag::{self, Defrag};

#[derive(Clone, Default)]
pub(crate) struct Chunks {
    /// No chunk is empty.
    pub(crate) chunks: VecDeque<Chunk>,
    pub(crate) len: usize,
}

impl From<Chunk> for Chunks {
    fn from(chunk: Chunk) -> Self {
        Self { len: chunk.count(), chunks: VecDeque::from([chunk]) }
    }
}

impl Chunks {
    /// Returns the free room that a chunk at an end gets when it grows, in bytes.
    pub(crate) fn spare(&self) -> usize {
        SPARE * self.chunks.len().saturating_sub(1).max(1)
    }

    /// Returns the chunk that contains an element, and the position of the element in it. A place
    /// after the tail is in a chunk after the last one.
    pub(crate) fn find(&self, place: usize) -> (usize, usize) {
        if place <= self.len / 2 {
            let mut before = 0;
            for (i, chunk) in self.chunks.iter().enumerate() {
                if place < before + chunk.count() {
                    return (i, place - before);
                }
                before += chunk.count();
            }
        } else {
            let mut behind = self.len;
            for (i, chunk) in self.chunks.iter().enumerate().rev().take_while(|_| place < self.len) {
                behind -= chunk.count();
                if place >= behind {
                    return (i, place - behind);
                }
            }
        }
        (self.chunks.len(), 0)
    }

    /// Replaces the element at a place.
    pub(crate) fn set(&mut self, place: usize, element: Stored<'_>) {
        let (i, nth) = self.find(place);
        let chunk = &mut self.chunks[i];
        let at = chunk.offset(nth);
        if extent(chunk.bytes()[at..].iter()) == size(element) {
            return chunk.overwrite(at, element);
        }
        let mut nth_now = 0;
        chunk.retain(|_| {
            nth_now += 1;
            nth_now != nth + 1
        });
        if chunk.count() == 0 {
            self.chunks.remove(i);
        }
        self.len -= 1;
        self.join_around(i);
        self.insert(place, element);
        self.shrink();
    }

    /// Adds an element at one end.
    fn push(&mut self, end: End, element: Stored<'_>) {
        let spare = self.spare();
        let chunk = match end {
            End::Left => self.chunks.front_mut(),
            End::Right => self.chunks.back_mut(),
        };
        self.len += 1;
        match chunk {
            Some(chunk) if chunk.takes(size(element)) => {
                return chunk.insert(if end == End::Left { 0 } else { chunk.used() }, element, spare);
            }
            Some(full) => full.fit(SPARE),
            None => {}
        }
        self.add(if end == End::Left { 0 } else { self.chunks.len() }, element);
    }

    /// Inserts a chunk with one element at position `i` of the chunks.
    fn add(&mut self, i: usize, element: Stored<'_>) {
        if self.chunks.len() < 4 {
            self.chunks.reserve_exact(1);
        }
        self.chunks.insert(i, Chunk::new(element));
    }

    /// Inserts an element at a place, or after the tail.
    pub(crate) fn insert(&mut self, place: usize, element: Stored<'_>) {
        if place == 0 || place == self.len {
            return self.push(if place == 0 { End::Left } else { End::Right }, element);
        }
        let (mut i, nth) = self.find(place);
        self.len += 1;
        let (size, chunk) = (size(element), &mut self.chunks[i]);
        let at = chunk.offset(nth);
        if chunk.takes(size) {
            return chunk.insert(at, element, SPARE);
        }
        if nth > 0 {
            let behind = chunk.split_off(at, chunk.count() - nth);
            i += 1;
            self.chunks.insert(i, behind);
        }
        // The element belongs between two chunks.
        if self.chunks[i - 1].takes(size) {
            let chunk = &mut self.chunks[i - 1];
            chunk.insert(chunk.used(), element, SPARE);
        } else if self.chunks[i].takes(size) {
            self.chunks[i].insert(0, element, SPARE);
        } else {
            self.add(i, element);
        }
        self.join_around(i);
        self.shrink();
    }

    /// Removes `gone` elements that equal `element`, after the first `skip` of them.
    pub(crate) fn remove_equal(&mut self, element: &[u8], skip: usize, gone: usize) {
        let mut seen = 0;
        let chunks = std::mem::take(&mut self.chunks);
        self.chunks.reserve_exact(chunks.len());
        for mut chunk in chunks {
            chunk.retain(|e| {
                if e != element {
                    return true;
                }
                seen += 1;
                !(skip + 1..=skip + gone).contains(&seen)
            });
            match self.chunks.back_mut() {
                Some(before) if before.joins(&chunk) => before.append(&chunk),
                _ if chunk.count() > 0 => self.chunks.push_back(chunk),
                _ => {}
            }
        }
        self.len -= gone;
        self.shrink();
    }

    /// Keeps only the elements at `from..to`.
    pub(crate) fn keep(&mut self, from: usize, to: usize) {
        while self.len > to {
            match self.chunks.back_mut() {
                Some(chunk) if self.len - chunk.count() < to => {
                    let count = chunk.count() - (self.len - to);
                    chunk.truncate(chunk.offset(count), count);
                    self.len = to;
                }
                Some(chunk) => {
                    self.len -= chunk.count();
                    self.chunks.pop_back();
                }
                None => return,
            }
        }
        let mut out = from;
        while out > 0 {
            match self.chunks.front_mut() {
                Some(chunk) if chunk.count() > out => {
                    chunk.skip(chunk.offset(out), chunk.count() - out);
                    self.len -= out;
                    break;
                }
                Some(chunk) => {
                    (self.len, out) = (self.len - chunk.count(), out - chunk.count());
                    self.chunks.pop_front();
                }
                None => return,
            }
        }
        self.shrink();
    }

    /// Joins a chunk and its neighbours if they are small, so that many changes do not leave many
    /// small chunks.
    fn join_around(&mut self, i: usize) {
        for i in (i.saturating_sub(2)..=i + 1).rev() {
            if let (Some(before), Some(behind)) = (self.chunks.get(i), self.chunks.get(i + 1))
                && before.joins(behind)
                && let Some(behind) = self.chunks.remove(i + 1)
            {
                self.chunks[i].append(&behind);
            }
        }
    }

    fn shrink(&mut self) {
        let (len, capacity) = (self.chunks.len(), self.chunks.capacity());
        let spare = self.spare();
        self.chunks.front_mut().into_iter().for_each(|chunk| chunk.fit(spare));
        self.chunks.back_mut().into_iter().for_each(|chunk| chunk.fit(spare));
        if len < capacity / 3 {
            self.chunks.shrink_to(len * 2);
        }
    }
}

impl Defrag for Chunks {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::deque(&mut self.chunks);
        }
        if let Some(chunk) = self.chunks.get_mut(part) {
            chunk.defrag(0);
        }
        part + 1 < self.chunks.len()
    }
}
