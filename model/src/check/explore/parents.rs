//! The state from which each state was reached first. It takes three bits for each state.

/// The parents of all states. States have numbers in the order in which they are found, and are
/// expanded in the same order. So it is enough to know how many states each one has led to first:
/// as many ones are stored, and then a zero. The initial states come first, as if some state ahead
/// of all others had led to them.
#[derive(Default)]
pub(super) struct Parents {
    words: Vec<u64>,
    /// For each word, the number of ones in all words before it.
    before: Vec<u32>,
    /// The number of bits, and of ones among them.
    bits: u64,
    ones: u32,
}

impl Parents {
    /// Adds the next state. The next one that is expanded has led to it, or it is an initial state.
    pub(super) fn add_state(&mut self) {
        self.push(1);
        self.ones += 1;
    }

    /// Notes that a state is expanded, or that there is no further initial state.
    pub(super) fn end_parent(&mut self) {
        self.push(0);
    }

    /// Returns the number of bits.
    pub(super) fn bits(&self) -> usize {
        self.bits as usize
    }

    /// Returns whether a bit was added by [`Self::add_state`].
    pub(super) fn bit(&self, at: usize) -> bool {
        self.words[at / 64] >> (at % 64) & 1 == 1
    }

    fn push(&mut self, bit: u64) {
        let at = self.bits % 64;
        if at == 0 {
            self.words.push(0);
            self.before.push(self.ones);
        }
        if let Some(word) = self.words.last_mut() {
            *word |= bit << at;
        }
        self.bits += 1;
    }

    /// Returns the parent of a state, or `None` for an initial state.
    pub(super) fn get(&self, number: u32) -> Option<u32> {
        // The one of this state is in the last word that does not begin behind it.
        let at = self.before.partition_point(|before| *before <= number) - 1;
        let mut word = self.words[at];
        for _ in self.before[at]..number {
            // This clears the lowest one.
            word &= word - 1;
        }
        let place = at as u64 * 64 + u64::from(word.trailing_zeros());
        let ended = place - u64::from(number);
        ended.checked_sub(1).map(|parent| parent as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parents_are_found_again() {
        let mut parents = Parents::default();
        let mut expected = vec![None; 3];
        (0..3).for_each(|_| parents.add_state());
        parents.end_parent();
        // Some states lead to no new state, and some to more than a word has bits.
        for parent in 0..10_000 {
            let children = if parent % 1_000 == 0 { 200 } else { parent % 3 };
            for _ in 0..children {
                parents.add_state();
                expected.push(Some(parent));
            }
            parents.end_parent();
        }
        for (number, parent) in (0..).zip(expected) {
            assert_eq!(parents.get(number), parent, "of {number}");
        }
    }
}
