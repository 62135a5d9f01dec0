//! Positions on earth, and their numbers in sorted sets (geohash.c).
//!
//! Grids divide the earth into cells. The number of a cell consists of the bits of its column and
//! its row in turn. So all cells of a finer grid that lie in one cell have successive numbers. A
//! sorted set stores a position as the number of its cell on the finest grid, which has 2^26
//! columns and rows.

use crate::resp::to_i64;

/// One degree in radians.
pub(super) const DEGREE: f64 = std::f64::consts::PI / 180.0;
/// The radius of the earth in metres.
pub(super) const EARTH: f64 = 6372797.560856;
/// The bits of a column or a row on the finest grid.
pub(super) const MOST_BITS: u32 = 26;

/// A range of degrees, which the columns or rows of a grid divide.
struct Axis {
    from: f64,
    to: f64,
}

const LONGITUDES: Axis = Axis { from: -180.0, to: 180.0 };
/// The range of maps in the Mercator projection (EPSG:3857).
const LATITUDES: Axis = Axis { from: -85.05112878, to: 85.05112878 };
/// The range of standard geohashes.
const ALL_LATITUDES: Axis = Axis { from: -90.0, to: 90.0 };

impl Axis {
    fn has(&self, degrees: f64) -> bool {
        (self.from..=self.to).contains(&degrees)
    }

    /// Returns the column or row of a coordinate, if there are 2^bits of them. The upper end of the
    /// range has one of its own.
    fn place(&self, degrees: f64, bits: u32) -> u32 {
        ((degrees - self.from) / (self.to - self.from) * f64::from(1u32 << bits)) as u32
    }

    /// Returns the range of a column or row.
    fn range(&self, place: u32, bits: u32) -> (f64, f64) {
        let start =
            |place: u32| self.from + f64::from(place) / f64::from(1u32 << bits) * (self.to - self.from);
        (start(place), start(place.wrapping_add(1)))
    }

    /// Returns the middle of a column or row of the finest grid.
    fn middle(&self, place: u32) -> f64 {
        let (from, to) = self.range(place, MOST_BITS);
        ((from + to) / 2.0).clamp(self.from, self.to)
    }
}

/// A position in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Position {
    pub(super) longitude: f64,
    pub(super) latitude: f64,
}

impl Position {
    /// Returns whether a sorted set can store the position.
    pub(super) fn is_valid(self) -> bool {
        LONGITUDES.has(self.longitude) && LATITUDES.has(self.latitude)
    }

    /// Returns the number that stands for the position in a sorted set.
    pub(super) fn number(self) -> u64 {
        Cell::of(self, MOST_BITS).number()
    }

    /// Returns the position that a score stands for, which is the middle of its cell. Each score
    /// stands for a position.
    pub(super) fn from_score(score: f64) -> Self {
        const HALF: f64 = (1u64 << 63) as f64;
        // This converts scores that are no numbers of cells as x86 does.
        let number = match score < HALF {
            true => to_i64(score) as u64,
            false => to_i64(score - HALF) as u64 ^ 1 << 63,
        };
        let (column, row) = (every_other_bit(number >> 1), every_other_bit(number));
        Self { longitude: LONGITUDES.middle(column), latitude: LATITUDES.middle(row) }
    }

    /// Returns the standard geohash of 11 letters. A score has only the bits of ten, so the last
    /// one is always 0.
    pub(super) fn geohash(self) -> [u8; 11] {
        const LETTERS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let row = ALL_LATITUDES.place(self.latitude, MOST_BITS);
        let number = Cell { row, ..Cell::of(self, MOST_BITS) }.number();
        std::array::from_fn(|i| match i {
            0..10 => LETTERS[(number >> (47 - 5 * i) & 31) as usize],
            _ => b'0',
        })
    }

    /// Returns the distance to another position in metres (haversine formula).
    pub(super) fn distance(self, to: Self) -> f64 {
        let sine_of_half = |from: f64, to: f64| ((to * DEGREE - from * DEGREE) / 2.0).sin();
        let east = sine_of_half(self.longitude, to.longitude);
        if east == 0.0 {
            return self.distance_north(to);
        }
        let north = sine_of_half(self.latitude, to.latitude);
        let narrowing = (self.latitude * DEGREE).cos() * (to.latitude * DEGREE).cos();
        2.0 * EARTH * (north * north + narrowing * east * east).sqrt().asin()
    }

    /// Returns the distance to the latitude of another position in metres.
    pub(super) fn distance_north(self, to: Self) -> f64 {
        EARTH * (to.latitude * DEGREE - self.latitude * DEGREE).abs()
    }
}

/// A cell of a grid with 2^bits columns and rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cell {
    column: u32,
    row: u32,
    pub(super) bits: u32,
}

impl Cell {
    /// Returns the cell of a position.
    pub(super) fn of(position: Position, bits: u32) -> Self {
        let column = LONGITUDES.place(position.longitude, bits);
        Self { column, row: LATITUDES.place(position.latitude, bits), bits }
    }

    /// Returns a neighbour of the cell. The last column lies beside the first one, and the last row
    /// beside the first row.
    pub(super) fn neighbour(self, east: i32, north: i32) -> Self {
        let moved = |place: u32, by| match by {
            0 => place,
            _ => place.wrapping_add_signed(by) & ((1 << self.bits) - 1),
        };
        Self { column: moved(self.column, east), row: moved(self.row, north), ..self }
    }

    /// Returns the longitudes of the cell.
    pub(super) fn longitudes(self) -> (f64, f64) {
        LONGITUDES.range(self.column, self.bits)
    }

    /// Returns the latitudes of the cell.
    pub(super) fn latitudes(self) -> (f64, f64) {
        LATITUDES.range(self.row, self.bits)
    }

    fn number(self) -> u64 {
        with_gaps(self.row) | with_gaps(self.column) << 1
    }

    /// Returns the scores of the positions in the cell. The second score belongs to the next cell.
    pub(super) fn scores(self) -> (f64, f64) {
        let finer = 2 * (MOST_BITS - self.bits);
        ((self.number() << finer) as f64, ((self.number() + 1) << finer) as f64)
    }
}

/// Puts a zero in front of each bit.
fn with_gaps(number: u32) -> u64 {
    let mut bits = u64::from(number);
    for (shift, kept) in [
        (16, 0x0000_ffff_0000_ffff),
        (8, 0x00ff_00ff_00ff_00ff),
        (4, 0x0f0f_0f0f_0f0f_0f0f),
        (2, 0x3333_3333_3333_3333),
        (1, 0x5555_5555_5555_5555),
    ] {
        bits = (bits | bits << shift) & kept;
    }
    bits
}

/// Returns the bits that [`with_gaps`] has separated.
fn every_other_bit(number: u64) -> u32 {
    let mut bits = number & 0x5555_5555_5555_5555;
    for (shift, kept) in [
        (1, 0x3333_3333_3333_3333),
        (2, 0x0f0f_0f0f_0f0f_0f0f),
        (4, 0x00ff_00ff_00ff_00ff),
        (8, 0x0000_ffff_0000_ffff),
        (16, 0x0000_0000_ffff_ffff),
    ] {
        bits = (bits | bits >> shift) & kept;
    }
    bits as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    const PALERMO: Position = Position { longitude: 13.361389, latitude: 38.115556 };

    #[test]
    fn positions_have_the_numbers_of_redis() {
        let corner = Position { longitude: 180.0, latitude: 85.05112878 };
        let other = Position { longitude: -180.0, latitude: -85.05112878 };
        for (position, number) in [(PALERMO, 3479099956230698), (corner, 13510798882111488), (other, 0)] {
            assert_eq!(position.number(), number);
            assert!(Position::from_score(number as f64).distance(position) < 1.0);
        }
        assert_eq!(&PALERMO.geohash(), b"sqc8b49rny0");
    }

    crate::seeded::quickcheck! {
        fn bits_are_separated_and_joined(number: u32) -> bool {
            with_gaps(number) & 0xaaaa_aaaa_aaaa_aaaa == 0 && every_other_bit(with_gaps(number)) == number
        }

        fn any_score_stands_for_a_valid_position(score: f64) -> bool {
            Position::from_score(score).is_valid()
        }
    }
}
