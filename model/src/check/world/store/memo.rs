//! Tables in which one thread remembers answers, by the numbers of the parts of states.

/// A value for each number, if one is known.
#[derive(Default)]
pub(crate) struct Column<T>(Vec<Option<T>>);

impl<T: Copy> Column<T> {
    pub(crate) fn get(&self, number: u32) -> Option<T> {
        self.0.get(number as usize).copied().flatten()
    }

    pub(crate) fn set(&mut self, number: u32, value: T) {
        let at = number as usize;
        if self.0.len() <= at {
            self.0.resize(at + 1, None);
        }
        self.0[at] = Some(value);
    }
}

/// A map from a number and a key to an answer. Each number has a small hash table of its own. The
/// search asks about one number many times in a row, and its table is in the processor's cache then.
#[derive(Default)]
pub(crate) struct Answers<K, T> {
    rows: Vec<Row<K, T>>,
    len: usize,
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
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(crate) fn get(&self, (number, key): (u32, K)) -> Option<T> {
        let row = self.rows.get(number as usize)?;
        let (found, answer) = row.places[row.place_of(key)?];
        (found == key).then_some(answer)
    }

    /// Adds the answer to a new question.
    pub(crate) fn insert(&mut self, (number, key): (u32, K), answer: T) {
        assert!(key != K::FREE, "a key is never the mark of a free place");
        if self.rows.len() <= number as usize {
            self.rows.resize_with(number as usize + 1, Row::default);
        }
        let row = &mut self.rows[number as usize];
        row.taken += 1;
        // At most two of three places are used.
        if 3 * row.taken > 2 * row.places.len() {
            let larger = vec![(K::FREE, T::default()); 2 * row.taken + 2].into();
            let old = std::mem::replace(&mut row.places, larger);
            old.into_iter().filter(|(key, _)| *key != K::FREE).for_each(|entry| row.put(entry));
        }
        row.put((key, answer));
        self.len += 1;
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
        assert_eq!((answers.len(), answers.get((1, 0)), answers.get((99, 0))), (5_000, None, None));
    }
}
