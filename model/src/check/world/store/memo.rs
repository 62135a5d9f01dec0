//! Tables in which one thread remembers answers, by the numbers of the parts of states.

/// The number of values in a page.
const PAGE: usize = 256;
/// About this number of bytes is what the allocator adds to an allocation.
const OVERHEAD: usize = 16;

/// A value for each number. A search asks about few of its old parts, so only the pages that were
/// written take memory.
#[derive(Default)]
struct Pages<T> {
    pages: Vec<Option<Box<[T; PAGE]>>>,
    bytes: usize,
}

impl<T: Default> Pages<T> {
    #[inline(always)]
    fn get(&self, number: u32) -> Option<&T> {
        Some(&self.pages.get(number as usize / PAGE)?.as_ref()?[number as usize % PAGE])
    }

    fn get_mut(&mut self, number: u32) -> &mut T {
        let page = number as usize / PAGE;
        if self.pages.len() <= page {
            self.pages.resize_with(page + 1, || None);
        }
        let page = self.pages[page].get_or_insert_with(|| {
            self.bytes += size_of::<[T; PAGE]>();
            Box::new(std::array::from_fn(|_| T::default()))
        });
        &mut page[number as usize % PAGE]
    }
}

/// A value for each number, if one is known.
#[derive(Default)]
pub(crate) struct Column<T>(Pages<Option<T>>);

impl<T: Copy> Column<T> {
    #[inline(always)]
    pub(crate) fn get(&self, number: u32) -> Option<T> {
        *self.0.get(number)?
    }

    pub(crate) fn set(&mut self, number: u32, value: T) {
        *self.0.get_mut(number) = Some(value);
    }

    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes
    }
}

/// A map from a number and a key to an answer. Each number has a small hash table of its own. The
/// search asks about one number many times in a row, and its table is in the processor's cache then.
#[derive(Default)]
pub(crate) struct Answers<K, T> {
    rows: Pages<Row<K, T>>,
    /// The memory of the places in all rows.
    bytes: usize,
}

/// A table with open addressing, which always has a free place unless it has none at all.
#[derive(Default)]
struct Row<K, T> {
    places: Box<[(K, T)]>,
    taken: usize,
}

/// A key of [`Answers`].
pub(crate) trait Key: Copy + Default + Eq + Into<u64> {
    /// The mark of a free place. No question has this key.
    const FREE: Self;
}

impl Key for u32 {
    const FREE: Self = Self::MAX;
}

impl Key for u64 {
    const FREE: Self = Self::MAX;
}

impl<K: Key, T: Copy + Default> Answers<K, T> {
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.rows.bytes
    }

    #[inline]
    pub(crate) fn get(&self, (number, key): (u32, K)) -> Option<T> {
        let row = self.rows.get(number)?;
        let (found, answer) = row.places[row.place_of(key)?];
        (found == key).then_some(answer)
    }

    /// Adds the answer to a new question.
    pub(crate) fn insert(&mut self, (number, key): (u32, K), answer: T) {
        assert!(key != K::FREE, "a key is never the mark of a free place");
        let row = self.rows.get_mut(number);
        row.taken += 1;
        // At most two of three places are used.
        if 3 * row.taken > 2 * row.places.len() {
            let larger = vec![(K::FREE, T::default()); 2 * row.taken + 2].into();
            let old = std::mem::replace(&mut row.places, larger);
            self.bytes +=
                size_of_val(&*row.places) - size_of_val(&*old) + usize::from(old.is_empty()) * OVERHEAD;
            old.into_iter().filter(|(key, _)| *key != K::FREE).for_each(|entry| row.put(entry));
        }
        row.put((key, answer));
    }
}

impl<K: Key, T> Row<K, T> {
    /// Returns the place that has this key, or the free place for it.
    #[inline]
    fn place_of(&self, key: K) -> Option<usize> {
        let hash = key.into().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let mut at = (hash.wrapping_mul(self.places.len() as u64) >> 32) as usize;
        loop {
            let (there, _) = self.places.get(at)?;
            if *there == key || *there == K::FREE {
                return Some(at);
            }
            at = if at + 1 == self.places.len() { 0 } else { at + 1 };
        }
    }

    fn put(&mut self, entry: (K, T)) {
        if let Some(at) = self.place_of(entry.0) {
            self.places[at] = entry;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_found_again_after_their_rows_have_grown() {
        let mut answers = Answers::<u32, u32>::default();
        let question = |n: u32| (n % 7 * 3, n / 7 * 64);
        for n in 0..5_000 {
            assert_eq!(answers.get(question(n)), None);
            answers.insert(question(n), n);
        }
        assert!((0..5_000).all(|n| answers.get(question(n)) == Some(n)));
        assert_eq!((answers.get((1, 0)), answers.get((999, 0))), (None, None));
        assert!((5_000 * 12..5_000 * 18).contains(&answers.bytes()), "{}", answers.bytes());
    }
}
