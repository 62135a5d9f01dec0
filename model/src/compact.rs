//! Collects and sorts with little machine code, which shortens the build.
//!
//! `collect` compiles a whole sort for each iterator that becomes a B-tree, and `sort_by_key` one for
//! each closure. That is about 10 kB each time. Use these only where the time of a large input does
//! not count.

use core::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// Collects an iterator by inserting each item.
pub(crate) trait Gather: Iterator + Sized {
    /// The last value of a key stays, as with `collect`.
    fn into_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        map.extend(self);
        map
    }

    fn into_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        set.extend(self);
        set
    }
}

impl<I: Iterator> Gather for I {}

/// Does what the slice's `sort_by_key` does, with one sort for all types.
pub(crate) fn sort_by_key<T, K: Ord>(items: &mut [T], mut key: impl FnMut(&T) -> K) {
    let swaps = swaps_that_sort(items.len(), &mut |a, b| key(&items[a]).cmp(&key(&items[b])));
    for (at, other) in swaps.into_iter().enumerate() {
        items.swap(at, other);
    }
}

/// Returns the position with which each position is to be swapped, from the first one on.
#[inline(never)]
fn swaps_that_sort(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut from = Vec::from_iter(0..len);
    from.sort_by(|&a, &b| compare(a, b));
    for at in 0..len {
        // An earlier swap has moved the item that belongs here.
        while from[at] < at {
            from[at] = from[from[at]];
        }
    }
    from
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_short_list_is_sorted_and_collected_as_by_the_standard_library() {
        for len in 0..=5 {
            for digits in 0..5_usize.pow(len) {
                let list = Vec::from_iter((0..len).map(|at| (digits / 5_usize.pow(at) % 5, at)));
                assert_eq!(list.iter().copied().into_map(), BTreeMap::from_iter(list.clone()));
                let (mut own, mut standard) = (list.clone(), list);
                sort_by_key(&mut own, |it| it.0);
                standard.sort_by_key(|it| it.0);
                assert_eq!(own, standard);
            }
        }
    }
}
