//! The places of a slot whose keys a snapshot has not handed over yet.

const BITS: usize = u64::BITS as usize;

/// One bit for each key that the slot had when the snapshot first touched it.
#[derive(Debug)]
pub(super) struct Owed {
    words: Vec<u64>,
    /// The words before this one are 0.
    first: usize,
}

impl Owed {
    pub(super) fn all(keys: usize) -> Self {
        let mut words = vec![u64::MAX; keys.div_ceil(BITS)];
        if let Some(last) = words.last_mut() {
            *last >>= keys.next_multiple_of(BITS) - keys;
        }
        Self { words, first: 0 }
    }

    /// Removes a place, and returns whether it was owed.
    pub(super) fn take(&mut self, place: u32) -> bool {
        let bit = 1 << (place as usize % BITS);
        let word = self.words.get_mut(place as usize / BITS).filter(|word| **word & bit != 0);
        word.map(|word| *word &= !bit).is_some()
    }

    /// Removes the first place, and returns it.
    pub(super) fn take_first(&mut self) -> Option<u32> {
        self.first += self.words[self.first..].iter().position(|word| *word != 0)?;
        let place = (self.first * BITS) as u32 + self.words[self.first].trailing_zeros();
        self.take(place).then_some(place)
    }

    /// Notes that a key moves down to a place that is not owed.
    pub(super) fn moved(&mut self, from: u32, to: u32) {
        if self.take(from) {
            self.words[to as usize / BITS] |= 1 << (to as usize % BITS);
            self.first = self.first.min(to as usize / BITS);
        }
    }
}
