//! Sorted integers. All of them have the width that the widest one so far needs (intset.c).

use super::bytes::Bytes;

/// Different integers, ascending. The first byte is the width of each: 2, 4 or 8 bytes. The width
/// never shrinks, because DUMP shows it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ints(pub(in crate::data) Bytes);

/// Returns the number of bytes that an integer needs.
fn width_of(n: i64) -> u8 {
    match n {
        _ if i16::try_from(n).is_ok() => 2,
        _ if i32::try_from(n).is_ok() => 4,
        _ => 8,
    }
}

impl Ints {
    /// Stores integers, which must be ascending, with at least this width.
    pub(crate) fn new(ints: &[i64], width: u8) -> Self {
        let width = ints.iter().map(|&n| width_of(n)).fold(width, u8::max);
        let numbers = ints.iter().flat_map(|n| n.to_le_bytes().into_iter().take(width.into()));
        Self([width].into_iter().chain(numbers).collect::<Vec<_>>().into())
    }

    pub(crate) fn width(&self) -> u8 {
        self.0.first().copied().unwrap_or(2)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len().saturating_sub(1) / usize::from(self.width())
    }

    pub(crate) fn get(&self, place: usize) -> Option<i64> {
        let width = usize::from(self.width());
        let bytes = self.0.get(1 + place * width..1 + (place + 1) * width)?;
        Some(match *bytes {
            [a, b] => i16::from_le_bytes([a, b]).into(),
            [a, b, c, d] => i32::from_le_bytes([a, b, c, d]).into(),
            _ => i64::from_le_bytes(bytes.try_into().ok()?),
        })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = i64> {
        (0..self.len()).filter_map(|place| self.get(place))
    }

    /// Returns the place of an integer, or as an error the place where it would be inserted.
    pub(crate) fn find(&self, n: i64) -> Result<usize, usize> {
        let (mut from, mut to) = (0, self.len());
        while from < to {
            let middle = from.midpoint(to);
            match self.get(middle).cmp(&Some(n)) {
                std::cmp::Ordering::Less => from = middle + 1,
                std::cmp::Ordering::Greater => to = middle,
                std::cmp::Ordering::Equal => return Ok(middle),
            }
        }
        Err(from)
    }

    /// Inserts an integer at the place that [`Ints::find`] returned.
    pub(crate) fn insert(&mut self, place: usize, n: i64) {
        if self.0.is_empty() || width_of(n) > self.width() {
            *self = Self::new(&self.iter().collect::<Vec<_>>(), width_of(n));
        }
        let width = usize::from(self.width());
        let at = 1 + place * width;
        self.0.splice(at..at, width).copy_from_slice(&n.to_le_bytes()[..width]);
    }

    /// Removes the integer at a place.
    pub(crate) fn remove(&mut self, place: usize) {
        let width = usize::from(self.width());
        self.0.splice(1 + place * width..1 + (place + 1) * width, 0);
    }

    pub(crate) fn memory(&self) -> usize {
        self.0.memory()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        fn ints_behave_like_a_set(steps: Vec<(bool, i8, u8)>) -> bool {
            let (mut ints, mut plain) = (Ints::default(), std::collections::BTreeSet::new());
            for (add, n, shift) in steps {
                let n = i64::from(n) << (shift % 57);
                match (add, ints.find(n)) {
                    (true, Err(at)) => {
                        assert!(plain.insert(n));
                        ints.insert(at, n);
                    }
                    (false, Ok(at)) => {
                        assert!(plain.remove(&n));
                        ints.remove(at);
                    }
                    (add, found) => assert_eq!(add, found.is_ok() && plain.contains(&n)),
                }
            }
            ints.len() == plain.len() && ints.iter().eq(plain)
        }
    }
}
