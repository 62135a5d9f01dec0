//! Short lists that need no allocation. They hold the messages and transfers of a state.

use core::ops::{Deref, DerefMut};

/// A short list in an array. So a state is copied as one piece of memory, which happens at the
/// beginning of each step. A list that is longer than the array is on the heap. `SmallVec` copies item
/// by item, and takes about twice as long for a copy with one change.
#[derive(Clone, Debug)]
pub(crate) struct Few<T, const N: usize> {
    here: [T; N],
    len: u8,
    longer: Option<Box<[T]>>,
}

impl<T: Copy + Default, const N: usize> Few<T, N> {
    fn of(all: &[T]) -> Self {
        let mut few = Self::default();
        match few.here.get_mut(..all.len()) {
            Some(here) => {
                here.copy_from_slice(all);
                few.len = all.len() as u8;
            }
            None => few.longer = Some(all.into()),
        }
        few
    }

    #[inline]
    pub(crate) fn push(&mut self, item: T) {
        match self.here.get_mut(usize::from(self.len)) {
            Some(free) if self.longer.is_none() => (*free, self.len) = (item, self.len + 1),
            _ => self.insert(self.len(), item),
        }
    }

    pub(crate) fn insert(&mut self, at: usize, item: T) {
        let len = usize::from(self.len);
        if self.longer.is_none() && len < N {
            self.here.copy_within(at..len, at + 1);
            self.here[at] = item;
            self.len += 1;
        } else {
            let mut all = self.to_vec();
            all.insert(at, item);
            *self = Self::of(&all);
        }
    }

    pub(crate) fn remove(&mut self, at: usize) {
        let mut n = 0;
        self.retain(|_| {
            n += 1;
            n != at + 1
        });
    }

    /// Keeps the items for which `keep` returns true. `keep` may change them.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&mut T) -> bool) {
        if self.longer.is_some() {
            let mut all = self.to_vec();
            all.retain_mut(keep);
            *self = Self::of(&all);
            return;
        }
        let mut kept = 0;
        for n in 0..usize::from(self.len) {
            if keep(&mut self.here[n]) {
                self.here[kept] = self.here[n];
                kept += 1;
            }
        }
        self.len = kept as u8;
    }
}

impl<T: Copy + Default, const N: usize> Default for Few<T, N> {
    fn default() -> Self {
        Self { here: [T::default(); N], len: 0, longer: None }
    }
}

impl<T, const N: usize> Deref for Few<T, N> {
    type Target = [T];

    #[inline]
    fn deref(&self) -> &[T] {
        self.longer.as_deref().unwrap_or(&self.here[..usize::from(self.len)])
    }
}

impl<T, const N: usize> DerefMut for Few<T, N> {
    fn deref_mut(&mut self) -> &mut [T] {
        self.longer.as_deref_mut().unwrap_or(&mut self.here[..usize::from(self.len)])
    }
}

impl<T: PartialEq, const N: usize> PartialEq for Few<T, N> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Eq, const N: usize> Eq for Few<T, N> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_list_is_a_list_of_any_length() {
        let (mut few, mut all) = (Few::<u8, 3>::default(), Vec::new());
        for n in 0..8 {
            few.insert(usize::from(n) / 2, n);
            all.insert(usize::from(n) / 2, n);
            assert_eq!(*few, *all);
        }
        few.push(9);
        few.remove(2);
        all.push(9);
        all.remove(2);
        assert_eq!((&*few, few == few.clone()), (&*all, true));
        while !few.is_empty() {
            let length = all.len() as u8;
            let keep = |n: &mut u8| {
                *n ^= 1;
                *n % 3 != length % 3
            };
            let before = few.len();
            few.retain(keep);
            let mut rest = all.clone();
            rest.retain_mut(keep);
            assert_eq!(*few, *rest);
            if few.len() == before {
                few.remove(0);
                rest.remove(0);
            }
            all = rest;
        }
        assert_eq!(few, Few::default());
    }
}
