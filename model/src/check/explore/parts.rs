//! The parts that states are made of. Each is stored once, however many states share it.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};

use super::store::fold;
use super::table::{Interner, Mix};

/// The numbers of the two parts of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Pair(pub(super) u64);

impl Pair {
    /// Makes a pair from the numbers of both parts.
    pub(crate) fn new(first: u32, second: u32) -> Self {
        Pair(u64::from(second) << 32 | u64::from(first))
    }

    /// Returns the numbers of both parts.
    pub(crate) fn halves(self) -> [u32; 2] {
        [self.0 as u32, (self.0 >> 32) as u32]
    }

    /// Returns the pair as a number that sorts states by their first part.
    pub(super) fn by_first(self) -> u64 {
        self.0.rotate_left(32)
    }

    /// Returns the share that a state belongs to, if all states are divided into this number of
    /// shares of similar size. States with the same first part belong to the same share.
    pub(super) fn share(self, shares: usize) -> usize {
        let [first, _] = self.halves();
        (((fold(first.into()) >> 32) * shares as u64) >> 32) as usize
    }
}

/// The encodings of all parts, by number. A state has two parts. It takes less memory the less one
/// part depends on the other. Several threads may add parts at once, so the order of the numbers
/// has no meaning.
pub struct Parts([Interner<Encoding, Mix>; 2]);

impl Default for Parts {
    fn default() -> Self {
        Self::new()
    }
}

impl Parts {
    /// Makes an empty store.
    pub fn new() -> Self {
        Self([Interner::new(), Interner::new()])
    }

    /// Stores a state by the encodings of its parts. The second may be empty.
    pub fn pair(&self, first: &[u8], second: &[u8]) -> Pair {
        Pair::new(self.number(0, first), self.number(1, second))
    }

    /// Returns the encodings of a state's parts.
    pub fn bytes(&self, pair: Pair) -> [&[u8]; 2] {
        let [first, second] = pair.halves();
        [self.get(0, first), self.get(1, second)]
    }

    /// Returns the number of an encoding, if it is stored already.
    pub(crate) fn known(&self, part: usize, bytes: &[u8]) -> Option<u32> {
        self.0[part].known(bytes)
    }

    /// Returns the number of an encoding of the first part (0) or the second part (1), and stores
    /// the encoding if it is new.
    pub(crate) fn number(&self, part: usize, bytes: &[u8]) -> u32 {
        self.0[part].id_of(bytes)
    }

    /// Returns the number of all parts.
    pub(super) fn count(&self) -> usize {
        self.0[0].len() + self.0[1].len()
    }

    /// Removes the first or second parts whose numbers `keep` refuses. Later parts get these numbers.
    pub(super) fn retain(&mut self, part: usize, keep: impl Fn(u32) -> bool) {
        self.0[part].retain(keep);
    }

    /// Returns the encoding with this number.
    pub(crate) fn get(&self, part: usize, number: u32) -> &[u8] {
        self.0[part].get(number).borrow()
    }
}

/// The bytes of a part. Most encodings are short, and are stored in place, which saves a memory
/// access.
enum Encoding {
    Short(u8, [u8; Self::SHORT]),
    Long(Box<[u8]>),
}

impl Encoding {
    const SHORT: usize = 46;
}

impl From<&[u8]> for Encoding {
    fn from(bytes: &[u8]) -> Self {
        let mut short = [0; Self::SHORT];
        match short.get_mut(..bytes.len()) {
            Some(here) => {
                here.copy_from_slice(bytes);
                Self::Short(bytes.len() as u8, short)
            }
            None => Self::Long(bytes.into()),
        }
    }
}

impl Borrow<[u8]> for Encoding {
    fn borrow(&self) -> &[u8] {
        match self {
            Self::Short(len, bytes) => &bytes[..usize::from(*len)],
            Self::Long(bytes) => bytes,
        }
    }
}

impl PartialEq for Encoding {
    fn eq(&self, other: &Self) -> bool {
        let (own, other): (&[u8], &[u8]) = (self.borrow(), other.borrow());
        own == other
    }
}

impl Eq for Encoding {}

impl Hash for Encoding {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let bytes: &[u8] = self.borrow();
        bytes.hash(hasher);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_have_similar_sizes_and_whole_first_parts() {
        for shares in [1, 2, 3, 16] {
            let mut sizes = vec![0_usize; shares];
            for first in 0..10_000 {
                let share = Pair::new(first, 0).share(shares);
                assert_eq!(Pair::new(first, 77).share(shares), share);
                sizes[share] += 1;
            }
            let is_fair = |size: &usize| size.abs_diff(10_000 / shares) < 100;
            assert!(sizes.iter().all(is_fair), "{sizes:?}");
        }
    }
}
