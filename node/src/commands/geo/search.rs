//! Searches for members in an area (geo.c `georadiusGeneric`).

use super::area::{Area, Shape};
use super::polygon::Polygon;
use super::position::Position;
use super::sort::sort_first;
use super::{position, position_of, reply_distance, reply_position, unit};
use crate::commands::collections::{Outcome, Refusal, float, int, propagate_stored};
use crate::commands::text;
use crate::data::{Element, EventKind, Zset};
use crate::engine::Call;
use crate::resp::{Args, Reply, shortest_text, to_i64};

/// What a command expects behind its key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// A position and a radius.
    Position,
    /// A member and a radius.
    Member,
    /// Only options, which also describe the area.
    Options,
}

/// The order of the members by their distance.
#[derive(Clone, Copy)]
enum Order {
    Nearest,
    Farthest,
}

/// A search.
#[derive(Default)]
struct Request<'a> {
    /// The centre of the area, and whether it was given as a member.
    centre: Option<(Position, bool)>,
    /// The shape of the area, and the length of its unit in metres.
    shape: Option<(Shape, f64)>,
    /// The polygon, which gives the area its centre and its shape.
    polygon: Option<Polygon>,
    /// How many members are wanted at most, or 0 for all.
    count: usize,
    /// Whether the first members that are found will do, and not only the nearest ones.
    any: bool,
    order: Option<Order>,
    with_distance: bool,
    with_score: bool,
    with_position: bool,
    /// The key under which the members are stored.
    target: Option<&'a [u8]>,
    /// Whether the members get their distances as scores there.
    stores_distances: bool,
}

/// A member that was found.
struct Found<'z> {
    member: Element<'z>,
    score: f64,
    position: Position,
    /// The distance from the centre in metres.
    distance: f64,
}

/// Returns the position of a member, which must exist. Without a sorted set nothing will be found,
/// so any position will do.
fn centre(zset: Option<&Zset>, member: &[u8]) -> Result<Position, Refusal> {
    match zset {
        None => Ok(Position { longitude: 0.0, latitude: 0.0 }),
        Some(_) => position_of(zset, member).ok_or_else(|| "could not decode requested zset member".into()),
    }
}

/// Parses a radius and its unit.
fn circle(args: Args<'_>, i: usize) -> Result<(Shape, f64), Refusal> {
    let radius = float(&args[i]).map_err(|_| "need numeric radius")?;
    if radius < 0.0 {
        return Err("radius cannot be negative".into());
    }
    Ok((Shape::Circle { radius }, unit(args, i + 1)?))
}

/// Parses a width, a height and their unit.
fn rectangle(args: Args<'_>, i: usize) -> Result<(Shape, f64), Refusal> {
    let width = float(&args[i]).map_err(|_| "need numeric width")?;
    let height = float(&args[i + 1]).map_err(|_| "need numeric height")?;
    if width < 0.0 || height < 0.0 {
        return Err("height or width cannot be negative".into());
    }
    Ok((Shape::Box { width, height }, unit(args, i + 2)?))
}

impl<'a> Request<'a> {
    /// Parses a request. `stores` says that the command can store what it finds.
    fn parse(args: Args<'a>, form: Form, stores: bool, zset: Option<&Zset>) -> Result<Self, Refusal> {
        let mut request = Self::default();
        let mut i = match form {
            Form::Position => {
                request.centre = Some((position(args, 2)?, false));
                request.shape = Some(circle(args, 4)?);
                6
            }
            Form::Member => {
                if zset.is_some() {
                    request.centre = Some((centre(zset, &args[2])?, true));
                    request.shape = Some(circle(args, 3)?);
                }
                5
            }
            Form::Options if stores => {
                request.target = args.get(1);
                3
            }
            Form::Options => 2,
        };
        while i < args.len() {
            i += match request.option(args, i, form, stores)? {
                0 if form == Form::Options => request.area_option(args, i, zset)?,
                0 => return Err(text::SYNTAX.into()),
                words => words,
            };
        }
        request.check(&args[0], form)?;
        Ok(request)
    }

    /// Parses an option that does not describe the area. Returns the number of its words, or 0 if
    /// it is no such option.
    fn option(&mut self, args: Args<'a>, i: usize, form: Form, stores: bool) -> Result<usize, Refusal> {
        let is_search = form == Form::Options;
        let has_value = i + 1 < args.len();
        match () {
            () if args.is(i, "withdist") => self.with_distance = true,
            () if args.is(i, "withhash") => self.with_score = true,
            () if args.is(i, "withcoord") => self.with_position = true,
            () if args.is(i, "any") => self.any = true,
            () if args.is(i, "asc") => self.order = Some(Order::Nearest),
            () if args.is(i, "desc") => self.order = Some(Order::Farthest),
            () if args.is(i, "count") && has_value => {
                let count = usize::try_from(int(&args[i + 1])?).ok().filter(|count| *count > 0);
                self.count = count.ok_or("COUNT must be > 0")?;
                return Ok(2);
            }
            () if !stores => return Ok(0),
            () if is_search && args.is(i, "storedist") => self.stores_distances = true,
            () if !is_search && has_value && (args.is(i, "store") || args.is(i, "storedist")) => {
                self.target = args.get(i + 1);
                self.stores_distances = args.is(i, "storedist");
                return Ok(2);
            }
            () => return Ok(0),
        }
        Ok(1)
    }

    /// Parses an option that describes the area. Returns the number of its words.
    fn area_option(&mut self, args: Args<'_>, i: usize, zset: Option<&Zset>) -> Result<usize, Refusal> {
        let words = args.len() - i;
        // An option may be repeated, but it excludes the one that could stand in its place.
        let by_member = self.centre.is_none_or(|(_, is_member)| is_member);
        let by_position = self.centre.is_none_or(|(_, is_member)| !is_member);
        let by_radius = !matches!(self.shape, Some((Shape::Box { .. }, _)));
        let by_box = !matches!(self.shape, Some((Shape::Circle { .. }, _)));
        match () {
            () if self.polygon.is_some() => Err(text::SYNTAX.into()),
            () if self.centre.is_none() && self.shape.is_none() && words > 2 && args.is(i, "bypolygon") => {
                let polygon = self.polygon.insert(Polygon::parse(args, i + 1)?);
                (self.centre, self.shape) = (Some((polygon.centre(), false)), Some((polygon.frame(), 1.0)));
                Ok(polygon.words())
            }
            () if by_member && words > 1 && args.is(i, "frommember") => {
                self.centre = Some((centre(zset, &args[i + 1])?, true));
                Ok(2)
            }
            () if by_position && words > 2 && args.is(i, "fromlonlat") => {
                self.centre = Some((position(args, i + 1)?, false));
                Ok(3)
            }
            () if by_radius && words > 2 && args.is(i, "byradius") => {
                self.shape = Some(circle(args, i + 1)?);
                Ok(3)
            }
            () if by_box && words > 3 && args.is(i, "bybox") => {
                self.shape = Some(rectangle(args, i + 1)?);
                Ok(4)
            }
            () => Err(text::SYNTAX.into()),
        }
    }

    /// Checks that the options are complete and fit together.
    fn check(&self, name: &[u8], form: Form) -> Result<(), Refusal> {
        let is_search = form == Form::Options;
        if self.target.is_some() && (self.with_distance || self.with_score || self.with_position) {
            let what = if is_search { "GEOSEARCHSTORE" } else { "STORE option in GEORADIUS" };
            return Err(
                format!("{what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options").into()
            );
        }
        let missing = match (self.centre, self.shape) {
            (None, _) if is_search => Some("FROMMEMBER or FROMLONLAT"),
            (_, None) if is_search => Some("BYRADIUS and BYBOX"),
            _ => None,
        };
        if let Some(options) = missing {
            let text = format!("exactly one of {options} can be specified for ");
            return Err([text.as_bytes(), name].concat().into());
        }
        if self.any && self.count == 0 {
            return Err("the ANY argument requires COUNT argument".into());
        }
        Ok(())
    }

    /// Finds the members in the area.
    fn find<'z>(&self, zset: &'z Zset, area: &Area) -> Vec<Found<'z>> {
        let mut found =
            members_in(area, self.polygon.as_ref(), zset, if self.any { self.count } else { usize::MAX });
        let order = match self.order {
            // The nearest members are wanted, unless any will do.
            None if self.count > 0 && !self.any => Order::Nearest,
            None => return found,
            Some(order) => order,
        };
        let compare = |a: &Found<'_>, b: &Found<'_>| match order {
            Order::Nearest => a.distance.total_cmp(&b.distance),
            Order::Farthest => b.distance.total_cmp(&a.distance),
        };
        if self.count == 0 || found.len() <= self.count {
            found.sort_by(compare);
        } else {
            sort_first(&mut found, self.count, compare);
            found.truncate(self.count);
        }
        found
    }

    /// Answers members with what the client wants to know about them. `unit` is the length of the
    /// unit of distances in metres.
    fn answer(&self, reply: &mut Reply, found: &[Found<'_>], unit: f64) {
        let parts = [self.with_distance, self.with_score, self.with_position];
        let parts = parts.into_iter().filter(|part| *part).count();
        reply.array(found.len());
        for one in found {
            if parts > 0 {
                reply.array(1 + parts);
            }
            reply.bulk(one.member);
            if self.with_distance {
                reply_distance(reply, one.distance / unit);
            }
            if self.with_score {
                reply.int(to_i64(one.score));
            }
            if self.with_position {
                reply_position(reply, one.position);
            }
        }
    }
}

/// Returns the members in an area, at most `most` of them. The cells of the area are ranges of
/// scores.
fn members_in<'z>(area: &Area, polygon: Option<&Polygon>, zset: &'z Zset, most: usize) -> Vec<Found<'z>> {
    let mut found = Vec::new();
    for cell in area.cells() {
        let (from, to) = cell.scores();
        let first = zset.partition_point(|_, score| score < from);
        for (member, score) in zset.members_in(first, zset.len(), false).take_while(|(_, score)| *score < to)
        {
            let position = Position::from_score(score);
            if let Some(distance) =
                area.distance(position).filter(|_| polygon.is_none_or(|it| it.has(position)))
            {
                found.push(Found { member, score, position, distance });
                if found.len() == most {
                    return found;
                }
            }
        }
    }
    found
}

fn search(call: &mut Call<'_>, form: Form, stores: bool) -> Outcome {
    let (args, limits) = (call.args, call.data.encoding_limits);
    let source = if stores && form == Form::Options { 2 } else { 1 };
    let zset = call.data.find::<Zset>(&args[source])?;
    let request = Request::parse(args, form, stores, zset)?;
    let (mut found, mut unit) = (Vec::new(), 1.0);
    if let (Some(zset), Some((centre, _)), Some((shape, metres))) = (zset, request.centre, request.shape) {
        unit = metres;
        found = request.find(zset, &Area { centre, shape, unit });
    }
    let Some(target) = request.target else {
        request.answer(call.reply, &found, unit);
        return Ok(());
    };
    let mut result = Zset::default();
    for one in &found {
        let score = if request.stores_distances { one.distance / unit } else { one.score };
        result.insert(&one.member, score, &limits);
    }
    // The last digits of a distance depend on the mathematical library, which differs between systems.
    let words =
        result.members().flat_map(|(member, score)| [shortest_text(score).into_bytes(), member.to_vec()]);
    propagate_stored(&mut call.control.propagation, b"ZADD", target, words);
    call.reply.len(found.len());
    let event = if form == Form::Options { "geosearchstore" } else { "georadiusstore" };
    call.data.store(target, result, (EventKind::Zset, event));
    Ok(())
}

pub(super) fn georadius(call: &mut Call<'_>) -> Outcome {
    search(call, Form::Position, true)
}

pub(super) fn georadius_ro(call: &mut Call<'_>) -> Outcome {
    search(call, Form::Position, false)
}

pub(super) fn georadiusbymember(call: &mut Call<'_>) -> Outcome {
    search(call, Form::Member, true)
}

pub(super) fn georadiusbymember_ro(call: &mut Call<'_>) -> Outcome {
    search(call, Form::Member, false)
}

pub(super) fn geosearch(call: &mut Call<'_>) -> Outcome {
    search(call, Form::Options, false)
}

pub(super) fn geosearchstore(call: &mut Call<'_>) -> Outcome {
    search(call, Form::Options, true)
}
