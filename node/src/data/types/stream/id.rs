//! The ids of entries.

/// The id of an entry: the Unix time of its creation in milliseconds, and its number within this
/// millisecond. Clients may choose other numbers, but the ids of a stream always grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId {
    /// The time.
    pub ms: u64,
    /// The number.
    pub seq: u64,
}

impl StreamId {
    /// The lowest id. No entry has it.
    pub(crate) const MIN: Self = Self { ms: 0, seq: 0 };
    /// The highest id.
    pub(crate) const MAX: Self = Self { ms: u64::MAX, seq: u64::MAX };

    /// Returns the id that follows this one.
    pub(crate) fn successor(self) -> Option<Self> {
        match self.seq.checked_add(1) {
            Some(seq) => Some(Self { seq, ..self }),
            None => Some(Self { ms: self.ms.checked_add(1)?, seq: 0 }),
        }
    }

    /// Returns the id before this one.
    pub(crate) fn predecessor(self) -> Option<Self> {
        match self.seq.checked_sub(1) {
            Some(seq) => Some(Self { seq, ..self }),
            None => Some(Self { ms: self.ms.checked_sub(1)?, seq: u64::MAX }),
        }
    }

    /// Returns the id as clients see it.
    pub fn to_text(self) -> String {
        let (mut ms, mut seq) = (itoa::Buffer::new(), itoa::Buffer::new());
        [ms.format(self.ms), "-", seq.format(self.seq)].concat()
    }

    /// Returns the id as files have it.
    pub(crate) fn to_bytes(self) -> [u8; 16] {
        (u128::from(self.ms) << 64 | u128::from(self.seq)).to_be_bytes()
    }

    /// Reads what [`StreamId::to_bytes`] returns.
    pub(crate) fn from_bytes(bytes: [u8; 16]) -> Self {
        let both = u128::from_be_bytes(bytes);
        Self { ms: (both >> 64) as u64, seq: both as u64 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_follow_each_other() {
        let id = |ms, seq| StreamId { ms, seq };
        for (before, after) in [(id(0, 0), id(0, 1)), (id(1, u64::MAX), id(2, 0)), (id(7, 8), id(7, 9))] {
            assert!(before < after && before.to_bytes() < after.to_bytes());
            assert_eq!((before.successor(), after.predecessor()), (Some(after), Some(before)));
            assert_eq!(StreamId::from_bytes(after.to_bytes()), after);
        }
        assert_eq!((StreamId::MAX.successor(), StreamId::MIN.predecessor()), (None, None));
        assert_eq!(StreamId::MAX.to_text(), "18446744073709551615-18446744073709551615");
    }
}
