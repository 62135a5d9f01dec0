//! Areas on earth, and the cells in which their positions are (geohash_helper.c).

use super::position::{Cell, DEGREE, EARTH, MOST_BITS, Position};

/// The shape of an area. The unit of its lengths belongs to the area.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Circle {
        radius: f64,
    },
    /// A rectangle between two lines of latitude.
    Box {
        width: f64,
        height: f64,
    },
    /// The longitudes and latitudes around a polygon, which itself decides what is inside.
    Frame {
        west: f64,
        east: f64,
        south: f64,
        north: f64,
    },
}

/// The area of a search.
#[derive(Clone, Copy, Debug)]
pub(super) struct Area {
    pub(super) centre: Position,
    pub(super) shape: Shape,
    /// The length of the unit in metres.
    pub(super) unit: f64,
}

/// The longitudes and latitudes between which an area lies.
struct Bounds {
    west: f64,
    east: f64,
    south: f64,
    north: f64,
}

/// The neighbours of a cell, as steps to the east and to the north, in the order in which they are
/// searched.
const NEIGHBOURS: [(i32, i32); 8] = [(0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];

impl Area {
    /// Returns the distance of a position from the centre in metres, or `None` if the position is
    /// outside.
    pub(super) fn distance(&self, to: Position) -> Option<f64> {
        let (centre, unit) = (self.centre, self.unit);
        match self.shape {
            Shape::Circle { radius } => {
                let distance = centre.distance(to);
                let is_outside = distance > radius * unit;
                (!is_outside).then_some(distance)
            }
            Shape::Box { width, height } => {
                let beside = Position { longitude: centre.longitude, ..to };
                let is_outside = to.distance_north(centre) > height * unit / 2.0
                    || to.distance(beside) > width * unit / 2.0;
                (!is_outside).then(|| centre.distance(to))
            }
            Shape::Frame { .. } => Some(centre.distance(to)),
        }
    }

    /// Returns the cells to search: the one of the centre, and those of its neighbours that the
    /// area can reach.
    ///
    /// These are the cells that Redis searches, in its order. Near the poles they may not have all
    /// positions of the area.
    pub(super) fn cells(&self) -> Vec<Cell> {
        let (bounds, bits) = (self.bounds(), self.bits());
        let mut middle = Cell::of(self.centre, bits);
        if bits > 1 && bounds.exceed_neighbours(middle) {
            middle = Cell::of(self.centre, bits - 1);
        }
        let mut cells = vec![middle];
        for (east, north) in NEIGHBOURS {
            let cell = middle.neighbour(east, north);
            // On a grid of two columns and rows, neighbours on opposite sides are one cell.
            let is_repeated = cells.last() == Some(&cell);
            if !is_repeated && (middle.bits < 2 || bounds.reach_beyond(middle, east, north)) {
                cells.push(cell);
            }
        }
        cells
    }

    /// Returns the bounds of the area. Degrees of longitude are shortest at the side that is nearer
    /// to a pole, so this side determines the longitudes.
    fn bounds(&self) -> Bounds {
        let Position { longitude, latitude } = self.centre;
        let (width, height) = match self.shape {
            Shape::Circle { radius } => (radius, radius),
            Shape::Box { width, height } => (width / 2.0, height / 2.0),
            Shape::Frame { west, east, south, north } => return Bounds { west, east, south, north },
        };
        let north = height * self.unit / EARTH / DEGREE;
        let side = if latitude < 0.0 { latitude - north } else { latitude + north };
        let east = width * self.unit / EARTH / (side * DEGREE).cos() / DEGREE;
        Bounds {
            west: longitude - east,
            east: longitude + east,
            south: latitude - north,
            north: latitude + north,
        }
    }

    /// Returns the bits of a grid whose cells are about as large as the area.
    fn bits(&self) -> u32 {
        /// Half of the equator on maps in the Mercator projection, in metres.
        const HALF_EQUATOR: f64 = 20037726.37;
        let mut reach = match self.shape {
            Shape::Circle { radius } => radius,
            Shape::Box { width, height } => {
                let (east, north) = (width / 2.0, height / 2.0);
                (east * east + north * north).sqrt()
            }
            Shape::Frame { west, east, south, north } => {
                let corners = [(west, south), (west, north), (east, south), (east, north)];
                let distances = corners
                    .map(|(longitude, latitude)| self.centre.distance(Position { longitude, latitude }));
                distances.into_iter().fold(0.0, f64::max)
            }
        } * self.unit;
        if reach == 0.0 {
            return MOST_BITS;
        }
        let mut bits = -1i32;
        while reach < HALF_EQUATOR {
            reach *= 2.0;
            bits += 1;
        }
        // Cells are narrower near the poles.
        let latitude = self.centre.latitude.abs();
        bits -= i32::from(latitude > 66.0) + i32::from(latitude > 80.0);
        bits.clamp(1, MOST_BITS as i32) as u32
    }
}

impl Bounds {
    /// Returns whether the area reaches beyond the neighbours of a cell.
    fn exceed_neighbours(&self, cell: Cell) -> bool {
        cell.neighbour(0, 1).latitudes().1 < self.north
            || cell.neighbour(0, -1).latitudes().0 > self.south
            || cell.neighbour(1, 0).longitudes().1 < self.east
            || cell.neighbour(-1, 0).longitudes().0 > self.west
    }

    /// Returns whether the area reaches beyond a cell on the side of a neighbour.
    fn reach_beyond(&self, cell: Cell, east: i32, north: i32) -> bool {
        let (longitudes, latitudes) = (cell.longitudes(), cell.latitudes());
        let ends_within = (north < 0 && latitudes.0 < self.south)
            || (north > 0 && latitudes.1 > self.north)
            || (east < 0 && longitudes.0 < self.west)
            || (east > 0 && longitudes.1 > self.east);
        !ends_within
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        /// This holds for areas of up to 1,000 km that are not near the poles.
        fn all_positions_of_an_area_are_in_its_cells(
            centre: (i32, i32),
            size: (u32, u32),
            to: (i32, i32),
            is_circle: bool
        ) -> bool {
            let share = |number: i32| f64::from(number) / 2f64.powi(31);
            // Small sizes are as frequent as large ones.
            let size = [size.0, size.1].map(|number| 10f64.powf(f64::from(number) / 2f64.powi(32) * 6.0));
            let [width, height] = size;
            let shape = if is_circle { Shape::Circle { radius: width } } else { Shape::Box { width, height } };
            let centre = Position { longitude: 180.0 * share(centre.0), latitude: 60.0 * share(centre.1) };
            let reach = width.max(height) / 111_000.0;
            let longitude = centre.longitude + 1.5 * reach * share(to.0);
            let to = Position {
                longitude: (longitude + 180.0).rem_euclid(360.0) - 180.0,
                latitude: centre.latitude + reach * share(to.1),
            };
            let score = to.number() as f64;
            let area = Area { centre, shape, unit: 1.0 };
            let is_found = area.cells().iter().any(|cell| (cell.scores().0..cell.scores().1).contains(&score));
            is_found || area.distance(Position::from_score(score)).is_none()
        }
    }
}
