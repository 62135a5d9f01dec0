//! A sorted set for the expiries of one slot. Most slots have few keys, and a B-tree of rising times
//! would be half empty.

use std::collections::VecDeque;

use crate::memory::defrag::{self, Defrag};
use crate::memory::of_array;

/// The most items of a page.
const PAGE: usize = 256;

#[derive(Debug)]
pub(crate) enum Ordered<T> {
    Few(VecDeque<T>),
    Many(Box<Pages<T>>),
}

#[derive(Debug)]
pub(crate) struct Pages<T> {
    /// There are at least two, and none is empty.
    pages: VecDeque<VecDeque<T>>,
    len: usize,
}

impl<T> Default for Ordered<T> {
    fn default() -> Self {
        Self::Few(VecDeque::new())
    }
}

impl<T: Ord> Ordered<T> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Few(items) => items.len(),
            Self::Many(many) => many.len,
        }
    }

    pub(crate) fn first(&self) -> Option<&T> {
        match self {
            Self::Few(items) => items.front(),
            Self::Many(many) => many.pages[0].front(),
        }
    }

    /// Returns whether the item is new.
    pub(crate) fn insert(&mut self, item: T) -> bool {
        match self {
            Self::Few(items) => {
                let is_new = insert(items, item);
                if let Some(upper) = split(items) {
                    let pages = [std::mem::take(items), upper].into();
                    *self = Self::Many(Box::new(Pages { pages, len: PAGE + 1 }));
                }
                is_new
            }
            Self::Many(many) => {
                let at = many.page_of(&item);
                let is_new = insert(&mut many.pages[at], item);
                many.len += usize::from(is_new);
                if let Some(upper) = split(&mut many.pages[at]) {
                    many.pages.insert(at + 1, upper);
                }
                is_new
            }
        }
    }

    /// Returns whether the set had the item.
    pub(crate) fn remove(&mut self, item: &T) -> bool {
        let many = match self {
            Self::Few(items) => return remove(items, item),
            Self::Many(many) => many,
        };
        let at = many.page_of(item);
        let had = remove(&mut many.pages[at], item);
        many.len -= usize::from(had);
        if many.pages[at].is_empty() {
            many.pages.remove(at);
            if many.pages.len() == 1 {
                *self = Self::Few(std::mem::take(&mut many.pages[0]));
            } else if many.pages.len() < many.pages.capacity() / 4 {
                many.pages.shrink_to_fit();
            }
        }
        had
    }

    /// Returns about how many bytes the set has allocated.
    pub(crate) fn memory(&self) -> usize {
        match self {
            Self::Few(items) => of_array::<T>(items.capacity()),
            Self::Many(many) => {
                of_array::<T>(many.len + many.len / 16) + of_array::<VecDeque<T>>(many.pages.capacity())
            }
        }
    }
}

impl<T: Ord> Pages<T> {
    /// Returns the page that has or gets an item. Most new items belong on the last one.
    fn page_of(&self, item: &T) -> usize {
        let last = self.pages.len() - 1;
        match self.pages[last][0] <= *item {
            true => last,
            false => self.pages.partition_point(|page| page[0] <= *item).saturating_sub(1),
        }
    }
}

fn insert<T: Ord>(page: &mut VecDeque<T>, item: T) -> bool {
    let is_last = page.back().is_none_or(|last| *last < item);
    let Err(at) = (if is_last { Err(page.len()) } else { page.binary_search(&item) }) else {
        return false;
    };
    if page.len() == page.capacity() {
        page.reserve_exact(page.len() / 8 + 2);
    }
    page.insert(at, item);
    true
}

fn remove<T: Ord>(page: &mut VecDeque<T>, item: &T) -> bool {
    let Ok(at) = page.binary_search(item) else { return false };
    page.remove(at);
    if page.capacity() > page.len() + page.len() / 4 + 4 {
        page.shrink_to_fit();
    }
    true
}

/// Removes and returns the upper half of a page that is too long.
fn split<T>(page: &mut VecDeque<T>) -> Option<VecDeque<T>> {
    let upper = (page.len() > PAGE).then(|| page.split_off(PAGE / 2))?;
    page.shrink_to_fit();
    Some(upper)
}

impl<T> Defrag for Ordered<T> {
    fn defrag(&mut self, part: usize) -> bool {
        match self {
            Self::Few(few) if part == 0 => {
                defrag::deque(few);
                false
            }
            Self::Few(_) => false,
            Self::Many(pages) => pages.defrag(part),
        }
    }
}

impl<T> Defrag for Pages<T> {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            defrag::deque(&mut self.pages);
        }
        self.pages.get_mut(part).into_iter().for_each(defrag::deque);
        part + 1 < self.pages.len()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    crate::seeded::quickcheck! {
        fn it_behaves_like_a_tree(steps: Vec<(bool, u16)>) -> bool {
            let (mut ordered, mut tree) = (Ordered::default(), BTreeSet::new());
            for (add, first) in steps {
                for n in (first % 600..).take(20) {
                    match add {
                        true => assert_eq!(ordered.insert(n), tree.insert(n)),
                        false => assert_eq!(ordered.remove(&n), tree.remove(&n)),
                    }
                    assert_eq!((ordered.first(), ordered.len()), (tree.first(), tree.len()));
                }
            }
            tree.iter().all(|n| ordered.first() == Some(n) && ordered.remove(n)) && ordered.first().is_none()
        }
    }
}
