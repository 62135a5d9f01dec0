//! The option BYPOLYGON of Valkey 9. The edges are straight lines on a map of longitudes and latitudes.

use super::area::Shape;
use super::position;
use super::position::{DEGREE, Position};
use crate::commands::collections::{Refusal, int};
use crate::resp::Args;

/// The corners of a polygon.
pub(super) struct Polygon(Vec<Position>);

impl Polygon {
    /// Parses the number of corners at position `i`, and the corners after it.
    pub(super) fn parse(args: Args<'_>, i: usize) -> Result<Self, Refusal> {
        let count = int(&args[i]).map_err(|_| "invalid number of vertices")?;
        let count =
            usize::try_from(count).ok().filter(|count| (3..=(args.len() - i - 1) / 2).contains(count));
        let count = count.ok_or("GEOSEARCH BYPOLYGON must have at least 3 vertices")?;
        (0..count).map(|corner| position(args, i + 1 + 2 * corner)).collect::<Result<_, _>>().map(Self)
    }

    /// Returns the number of words that the option has.
    pub(super) fn words(&self) -> usize {
        2 + 2 * self.0.len()
    }

    /// Returns the position from which distances are measured: the mean direction of the corners.
    pub(super) fn centre(&self) -> Position {
        let (x, y, z) = self.0.iter().fold((0.0, 0.0, 0.0), |(x, y, z): (f64, f64, f64), corner| {
            let (longitude, latitude) = (corner.longitude * DEGREE, corner.latitude * DEGREE);
            (x + latitude.cos() * longitude.cos(), y + latitude.cos() * longitude.sin(), z + latitude.sin())
        });
        Position { longitude: y.atan2(x) / DEGREE, latitude: z.atan2((x * x + y * y).sqrt()) / DEGREE }
    }

    /// Returns the longitudes and latitudes between which the polygon lies.
    pub(super) fn frame(&self) -> Shape {
        let ends = |of: fn(&Position) -> f64| {
            self.0
                .iter()
                .map(of)
                .fold((f64::MAX, f64::MIN), |(least, most), it| (least.min(it), most.max(it)))
        };
        let ((west, east), (south, north)) = (ends(|it| it.longitude), ends(|it| it.latitude));
        Shape::Frame { west, east, south, north }
    }

    /// Returns whether a position is inside: a ray from it to the east crosses an odd number of edges.
    pub(super) fn has(&self, at: Position) -> bool {
        let ends = self.0.iter().cycle().skip(1);
        let crossed = self.0.iter().zip(ends).filter(|(from, to)| {
            let rise = (from.longitude - to.longitude) * (at.latitude - to.latitude);
            (from.latitude > at.latitude) != (to.latitude > at.latitude)
                && at.longitude < rise / (from.latitude - to.latitude) + to.longitude
        });
        !crossed.count().is_multiple_of(2)
    }
}
