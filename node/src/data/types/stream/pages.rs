//! A sorted map whose keys are ids of entries. Its items are on pages, which copies share until one
//! of them changes. So a snapshot gets a copy quickly, and a write after that copies only the pages
//! that it concerns.
//!
//! `BTreeMap` has no such copies. Most items are added at the end and removed from the start, so two
//! levels are enough.

use std::collections::VecDeque;
use std::sync::Arc;

use super::StreamId;
use crate::memory;
use crate::memory::defrag::{self, Defrag};

/// The largest number of items on a page.
const MOST: usize = 128;

type Page<T> = Vec<(StreamId, T)>;

/// A sorted map.
#[derive(Debug)]
pub(super) struct Pages<T> {
    /// No page is empty.
    pages: VecDeque<Arc<Page<T>>>,
    len: usize,
}

impl<T> Default for Pages<T> {
    fn default() -> Self {
        Self { pages: VecDeque::new(), len: 0 }
    }
}

/// A clone has pages of its own.
impl<T: Clone> Clone for Pages<T> {
    fn clone(&self) -> Self {
        Self { pages: self.pages.iter().map(|page| Arc::new(page.to_vec())).collect(), len: self.len }
    }
}

impl<T: PartialEq> PartialEq for Pages<T> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.from(StreamId::MIN).eq(other.from(StreamId::MIN))
    }
}

impl<T: Eq> Eq for Pages<T> {}

impl<T> Pages<T> {
    /// Returns a copy that shares the pages of this map.
    pub(super) fn share(&self) -> Self {
        Self { pages: self.pages.clone(), len: self.len }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the memory in bytes that a copy made by [`Pages::share`] shares with this map.
    pub(super) fn shared(&self) -> usize {
        self.pages.iter().map(memory::of_shared).sum()
    }

    /// Returns the number of pages.
    pub(super) fn pages(&self) -> usize {
        self.pages.len()
    }

    /// Returns the page and the place of the first item from `id` on. If there is none, the page is
    /// the one after the last.
    fn seek(&self, id: StreamId) -> (usize, usize) {
        let page = self.pages.partition_point(|page| page.last().is_some_and(|(last, _)| *last < id));
        let place = self.pages.get(page).map_or(0, |page| page.partition_point(|(key, _)| *key < id));
        (page, place)
    }

    /// Returns the items from `id` on.
    pub(super) fn from(&self, id: StreamId) -> impl Iterator<Item = (StreamId, &T)> {
        let (page, place) = self.seek(id);
        let items = self.pages.range(page..).flat_map(|page| page.iter()).skip(place);
        items.map(|(key, item)| (*key, item))
    }

    /// Returns the items up to `id`, the last one first.
    pub(super) fn up_to(&self, id: StreamId) -> impl Iterator<Item = (StreamId, &T)> {
        let (page, place) = match id.successor() {
            Some(next) => self.seek(next),
            None => (self.pages.len(), 0),
        };
        let part = self.pages.get(page).map(|page| &page[..place]).unwrap_or_default();
        let whole = self.pages.range(..page).rev().flat_map(|page| page.iter().rev());
        part.iter().rev().chain(whole).map(|(key, item)| (*key, item))
    }

    pub(super) fn first(&self) -> Option<(StreamId, &T)> {
        self.pages.front()?.first().map(|(key, item)| (*key, item))
    }

    pub(super) fn last(&self) -> Option<(StreamId, &T)> {
        self.pages.back()?.last().map(|(key, item)| (*key, item))
    }

    pub(super) fn get(&self, id: StreamId) -> Option<&T> {
        let (page, place) = self.seek(id);
        let (key, item) = self.pages.get(page)?.get(place)?;
        (*key == id).then_some(item)
    }

    /// Removes and returns the first page.
    pub(super) fn pop_page(&mut self) -> Option<Arc<Page<T>>> {
        let page = self.pages.pop_front()?;
        self.len -= page.len();
        Some(page)
    }
}

impl<T: Clone> Pages<T> {
    pub(super) fn get_mut(&mut self, id: StreamId) -> Option<&mut T> {
        let (page, place) = self.seek(id);
        let page = self.pages.get_mut(page)?;
        if page.get(place)?.0 != id {
            return None;
        }
        Arc::make_mut(page).get_mut(place).map(|(_, item)| item)
    }

    pub(super) fn last_mut(&mut self) -> Option<(StreamId, &mut T)> {
        let (key, item) = Arc::make_mut(self.pages.back_mut()?).last_mut()?;
        Some((*key, item))
    }

    /// Returns all items.
    pub(super) fn items_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.pages.iter_mut().flat_map(Arc::make_mut).map(|(_, item)| item)
    }

    /// Sets the item of a key. Returns the old one.
    pub(super) fn insert(&mut self, id: StreamId, item: T) -> Option<T> {
        let (mut page, mut place) = self.seek(id);
        if page == self.pages.len() {
            match self.pages.back() {
                Some(last) if last.len() < MOST => (page, place) = (page - 1, last.len()),
                _ => {
                    // Most maps need only one page.
                    self.pages.reserve_exact(usize::from(self.pages.is_empty()));
                    self.pages.push_back(Arc::new(vec![(id, item)]));
                    self.len += 1;
                    return None;
                }
            }
        }
        if let Some((_, old)) =
            Arc::make_mut(&mut self.pages[page]).get_mut(place).filter(|(key, _)| *key == id)
        {
            return Some(std::mem::replace(old, item));
        }
        if self.pages[page].len() == MOST {
            let behind = Arc::make_mut(&mut self.pages[page]).split_off(MOST / 2);
            self.pages.insert(page + 1, Arc::new(behind));
            if place > MOST / 2 {
                (page, place) = (page + 1, place - MOST / 2);
            }
        }
        Arc::make_mut(&mut self.pages[page]).insert(place, (id, item));
        self.len += 1;
        None
    }

    pub(super) fn pop_first(&mut self) -> Option<(StreamId, T)> {
        let page = Arc::make_mut(self.pages.front_mut()?);
        let item = page.remove(0);
        self.len -= 1;
        if page.is_empty() {
            self.pages.pop_front();
        }
        Some(item)
    }

    pub(super) fn remove(&mut self, id: StreamId) -> Option<T> {
        let (page, place) = self.seek(id);
        if self.pages.get(page)?.get(place)?.0 != id {
            return None;
        }
        let (_, item) = Arc::make_mut(&mut self.pages[page]).remove(place);
        self.len -= 1;
        self.join_around(page);
        Some(item)
    }

    /// Removes a page if it is empty. Joins it with its neighbours if they are small, so that many
    /// changes do not leave many small pages.
    fn join_around(&mut self, page: usize) {
        if self.pages[page].is_empty() {
            self.pages.remove(page);
            let (len, capacity) = (self.pages.len(), self.pages.capacity());
            if capacity > 64 && len < capacity / 8 {
                self.pages.shrink_to(len * 2);
            }
            return;
        }
        for first in [Some(page), page.checked_sub(1)].into_iter().flatten() {
            if let (Some(one), Some(other)) = (self.pages.get(first), self.pages.get(first + 1))
                && one.len() + other.len() <= MOST / 2
                && let Some(behind) = self.pages.remove(first + 1)
            {
                Arc::make_mut(&mut self.pages[first]).extend(Arc::unwrap_or_clone(behind));
            }
        }
    }
}

impl<T: Defrag> Defrag for Pages<T> {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::deque(&mut self.pages);
        }
        let Some(page) = self.pages.get_mut(part) else { return false };
        defrag::shared(page);
        for (_, item) in Arc::get_mut(page).into_iter().flatten() {
            item.defrag(0);
        }
        part + 1 < self.pages.len()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn id(n: u16) -> StreamId {
        StreamId { ms: u64::from(n / 8), seq: u64::from(n % 8) }
    }

    crate::seeded::quickcheck! {
        #[ignore = "slow"]
        fn pages_behave_like_a_map(steps: Vec<(u8, u16, u16)>) -> bool {
            let (mut pages, mut map) = (Pages::default(), BTreeMap::new());
            let mut copies = Vec::new();
            for (what, n, many) in steps {
                let n = n % 3000;
                match what % 8 {
                    0..3 => for n in n..n + many % 600 {
                        assert_eq!(pages.insert(id(n), what), map.insert(id(n), what));
                    },
                    3 | 4 => for n in (n..n + many % 900).step_by(usize::from(what % 3) + 1) {
                        assert_eq!(pages.remove(id(n)), map.remove(&id(n)));
                    },
                    5 => {
                        let (item, other) = (pages.get_mut(id(n)), map.get_mut(&id(n)));
                        assert_eq!(item.as_deref(), other.as_deref());
                        item.into_iter().chain(other).for_each(|item| *item = 255);
                    }
                    6 => copies.push((pages.share(), map.clone())),
                    _ if many % 2 == 0 => assert_eq!(pages.pop_first(), map.pop_first()),
                    _ => if let Some(page) = pages.pop_page() {
                        assert!(page.iter().all(|(id, item)| map.pop_first() == Some((*id, *item))));
                    },
                }
                assert!(pages.from(id(n)).eq(map.range(id(n)..).map(|(id, item)| (*id, item))));
                assert!(pages.up_to(id(n)).eq(map.range(..=id(n)).rev().map(|(id, item)| (*id, item))));
                assert_eq!((pages.len(), pages.get(id(n))), (map.len(), map.get(&id(n))));
                let ends = (map.first_key_value(), map.last_key_value());
                assert_eq!((pages.first(), pages.last()), (ends.0.map(|(id, item)| (*id, item)), ends.1.map(|(id, item)| (*id, item))));
                assert!(pages.pages.iter().all(|page| (1..=MOST).contains(&page.len())));
                assert!(pages.pages() <= pages.len() * 4 / MOST + 2, "{} pages for {} items", pages.pages(), pages.len());
            }
            copies.iter().all(|(copy, map)| copy.from(StreamId::MIN).eq(map.iter().map(|(id, item)| (*id, item))))
        }
    }
}
