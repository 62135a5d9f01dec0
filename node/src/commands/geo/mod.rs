//! Positions on earth (geo.c). They are the scores of members of a sorted set. Searches are in
//! `search.rs`.

mod area;
mod polygon;
mod position;
mod search;
mod sort;

use std::borrow::Cow;

use super::collections::{Outcome, Refusal, float};
use super::sorted_sets::{Adding, add_members};
use super::{Spec, text};
use crate::data::Zset;
use crate::engine::Call;
use crate::resp::{Args, Reply, to_i64};
use position::Position;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("geoadd", -5, "write denyoom", "write geo slow", checked!(geoadd))
        .keys(1, 1, 1, "RW update")
        .about("geo", "3.2.0", "Adds members with positions, or changes their positions."),
    Spec::new("geodist", -4, "readonly", "read geo slow", checked!(geodist))
        .keys(1, 1, 1, "RO access")
        .about("geo", "3.2.0", "Answers the distance between two members."),
    Spec::new("geohash", -2, "readonly", "read geo slow", checked!(geohash))
        .keys(1, 1, 1, "RO access")
        .about("geo", "3.2.0", "Answers the positions of members as standard geohashes."),
    Spec::new("geopos", -2, "readonly", "read geo slow", checked!(geopos)).keys(1, 1, 1, "RO access").about(
        "geo",
        "3.2.0",
        "Answers the longitudes and latitudes of members.",
    ),
    Spec::new("georadius", -6, "write denyoom movablekeys", "write geo slow", checked!(search::georadius))
        .keys(1, 1, 1, "RO access")
        .about("geo", "3.2.0", "Finds members near a position, and can store them."),
    Spec::new("georadius_ro", -6, "readonly", "read geo slow", checked!(search::georadius_ro))
        .keys(1, 1, 1, "RO access")
        .about("geo", "3.2.10", "Finds members near a position."),
    Spec::new(
        "georadiusbymember",
        -5,
        "write denyoom movablekeys",
        "write geo slow",
        checked!(search::georadiusbymember),
    )
    .keys(1, 1, 1, "RO access")
    .about("geo", "3.2.0", "Finds members near another one, and can store them."),
    Spec::new(
        "georadiusbymember_ro",
        -5,
        "readonly",
        "read geo slow",
        checked!(search::georadiusbymember_ro),
    )
    .keys(1, 1, 1, "RO access")
    .about("geo", "3.2.10", "Finds members near another one."),
    Spec::new("geosearch", -7, "readonly", "read geo slow", checked!(search::geosearch))
        .keys(1, 1, 1, "RO access")
        .about("geo", "6.2.0", "Finds members in a circle or a rectangle."),
    Spec::new("geosearchstore", -8, "write denyoom", "write geo slow", checked!(search::geosearchstore))
        .keys(1, 2, 1, "OW update")
        .second(2, "RO access")
        .about("geo", "6.2.0", "Stores the members in a circle or a rectangle."),
];

/// Parses the longitude at `i` and the latitude after it.
fn position(args: Args<'_>, i: usize) -> Result<Position, Refusal> {
    let position = Position { longitude: float(&args[i])?, latitude: float(&args[i + 1])? };
    if position.is_valid() {
        return Ok(position);
    }
    let Position { longitude, latitude } = position;
    Err(format!("invalid longitude,latitude pair {longitude:.6},{latitude:.6}").into())
}

/// Parses a unit of length, and returns its length in metres.
fn unit(args: Args<'_>, i: usize) -> Result<f64, Refusal> {
    match () {
        () if args.is(i, "m") => Ok(1.0),
        () if args.is(i, "km") => Ok(1000.0),
        () if args.is(i, "ft") => Ok(0.3048),
        () if args.is(i, "mi") => Ok(1609.34),
        () => Err("unsupported unit provided. please use M, KM, FT, MI".into()),
    }
}

/// Returns the position of a member.
fn position_of(zset: Option<&Zset>, member: &[u8]) -> Option<Position> {
    zset?.score(member).map(Position::from_score)
}

/// Writes a distance with four digits after the point (util.c `fixedpoint_d2string`).
fn reply_distance(reply: &mut Reply, distance: f64) {
    let parts = to_i64((distance * 10_000.0).round_ties_even());
    let (sign, parts) = (if parts < 0 { "-" } else { "" }, parts.unsigned_abs());
    reply.bulk(format!("{sign}{}.{:04}", parts / 10_000, parts % 10_000));
}

/// Writes a longitude and a latitude.
fn reply_position(reply: &mut Reply, position: Position) {
    reply.array(2);
    reply.plain_double(position.longitude);
    reply.plain_double(position.latitude);
}

fn geoadd(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (mut options, mut first) = (Adding::default(), 2);
    loop {
        match () {
            () if args.is(first, "nx") => options.nx = true,
            () if args.is(first, "xx") => options.xx = true,
            () if args.is(first, "ch") => options.ch = true,
            () => break,
        }
        first += 1;
    }
    let items = args.from(first);
    if items.is_empty() || !items.len().is_multiple_of(3) || options.nx && options.xx {
        return Err(text::SYNTAX.into());
    }
    let numbers = (0..items.len()).step_by(3).map(|i| position(items, i).map(Position::number));
    let numbers: Vec<u64> = numbers.collect::<Result<_, _>>()?;
    let members = items.from(2).iter().step_by(3).zip(&numbers);
    let scored = members.clone().map(|(member, number)| (member, *number as f64));
    if add_members(call, options, scored)? && call.control.propagation.is_read() {
        // As in Redis, this is a ZADD with the key and the options of the client.
        let head = [&b"zadd"[..]].into_iter().chain(args.slice(1, first - 1).iter()).map(Cow::Borrowed);
        let pairs = members.flat_map(|(member, number)| {
            [Cow::Owned(number.to_string().into_bytes()), Cow::Borrowed(member)]
        });
        call.propagate_instead(head.chain(pairs));
    }
    Ok(())
}

fn geodist(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let unit = match args.len() {
        4 => 1.0,
        5 => unit(args, 4)?,
        _ => return Err(text::SYNTAX.into()),
    };
    let zset = call.data.find::<Zset>(&args[1])?;
    match position_of(zset, &args[2]).zip(position_of(zset, &args[3])) {
        Some((from, to)) => reply_distance(call.reply, from.distance(to) / unit),
        None => call.reply.null(),
    }
    Ok(())
}

fn geohash(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let zset = call.data.find::<Zset>(&args[1])?;
    call.reply.array(args.len() - 2);
    for member in args.from(2).iter() {
        match position_of(zset, member) {
            Some(position) => call.reply.bulk(position.geohash()),
            None => call.reply.null(),
        }
    }
    Ok(())
}

fn geopos(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let zset = call.data.find::<Zset>(&args[1])?;
    call.reply.array(args.len() - 2);
    for member in args.from(2).iter() {
        match position_of(zset, member) {
            Some(position) => reply_position(call.reply, position),
            None => call.reply.null_array(),
        }
    }
    Ok(())
}
