//! A sorted set for the expiries of one slot. Most slots have few keys, and a B-tree of rising times
//! would be half empty.

use std::collections::{BTreeSet, VecDeque};

/// The most items of the form without a tree.
const FEW: usize = 256;

#[derive(Debug)]
pub(crate) enum Ordered<T> {
    Few(VecDeque<T>),
    Many(BTreeSet<T>),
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
            Self::Many(items) => items.len(),
        }
    }

    pub(crate) fn first(&self) -> Option<&T> {
        match self {
            Self::Few(items) => items.front(),
            Self::Many(items) => items.first(),
        }
    }

    /// Returns whether the item is new.
    pub(crate) fn insert(&mut self, item: T) -> bool {
        let items = match self {
            Self::Few(items) => items,
            Self::Many(items) => return items.insert(item),
        };
        let is_last = items.back().is_none_or(|last| *last < item);
        let Err(at) = (if is_last { Err(items.len()) } else { items.binary_search(&item) }) else {
            return false;
        };
        if items.len() == items.capacity() {
            items.reserve_exact(items.len() / 8 + 2);
        }
        items.insert(at, item);
        if items.len() > FEW {
            *self = Self::Many(items.drain(..).collect());
        }
        true
    }

    /// Returns whether the set had the item.
    pub(crate) fn remove(&mut self, item: &T) -> bool {
        let items = match self {
            Self::Few(items) => items,
            Self::Many(items) => return items.remove(item),
        };
        let Ok(at) = items.binary_search(item) else { return false };
        items.remove(at);
        if items.capacity() > items.len() + items.len() / 4 + 4 {
            items.shrink_to_fit();
        }
        true
    }

    /// Returns about how many bytes the set has allocated.
    pub(crate) fn memory(&self) -> usize {
        match self {
            Self::Few(items) => crate::memory::of_array::<T>(items.capacity()),
            Self::Many(items) => 2 * items.len() * size_of::<T>(),
        }
    }
}

#[cfg(test)]
mod tests {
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
            true
        }
    }
}
