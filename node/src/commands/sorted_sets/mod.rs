//! Sorted sets (t_zset.c): commands for members and their scores. Ranges and set operations are in
//! `range.rs` and `algebra.rs`.

mod algebra;
mod range;

pub(super) use algebra::SPECS as ALGEBRA_SPECS;
pub(super) use range::SPECS as RANGE_SPECS;

use super::collections::{
    Outcome, Picks, Refusal, counted_keys, float, pair_head, pairs_head, pop_count, scan_members,
};
use super::lists::pop_option;
use super::{Spec, text};
use crate::data::{EncodingLimits, EventKind, Zset, random_below};
use crate::engine::Call;
use crate::resp::{Args, Protocol, Reply, double_text, shortest_text};

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[
        Spec::new("zadd", -4, "write denyoom fast", "write sortedset fast", checked!(zadd))
            .keys(1, 1, 1, "RW update")
            .about("sorted-set", "1.2.0", "Adds members with scores, or changes their scores."),
        Spec::new("zincrby", 4, "write denyoom fast", "write sortedset fast", checked!(zincrby))
            .keys(1, 1, 1, "RW access update")
            .about("sorted-set", "1.2.0", "Adds to the score of a member."),
        Spec::new("zrem", -3, "write fast", "write sortedset fast", checked!(zrem))
            .keys(1, 1, 1, "RW delete")
            .about("sorted-set", "1.2.0", "Removes members from a sorted set."),
        Spec::new("zcard", 2, "readonly fast", "read sortedset fast", checked!(zcard))
            .keys(1, 1, 1, "RO")
            .about("sorted-set", "1.2.0", "Counts the members of a sorted set."),
        Spec::new("zscore", 3, "readonly fast", "read sortedset fast", checked!(zscore))
            .keys(1, 1, 1, "RO access")
            .about("sorted-set", "1.2.0", "Answers the score of a member."),
        Spec::new("zmscore", -3, "readonly fast", "read sortedset fast", checked!(zmscore))
            .keys(1, 1, 1, "RO access")
            .about("sorted-set", "6.2.0", "Answers the scores of several members."),
        Spec::new("zrank", -3, "readonly fast", "read sortedset fast", checked!(zrank))
            .keys(1, 1, 1, "RO access")
            .about("sorted-set", "2.0.0", "Answers the rank of a member from the lowest score."),
        Spec::new("zrevrank", -3, "readonly fast", "read sortedset fast", checked!(zrevrank))
            .keys(1, 1, 1, "RO access")
            .about("sorted-set", "2.0.0", "Answers the rank of a member from the highest score."),
        Spec::new("zpopmin", -2, "write fast", "write sortedset fast", checked!(zpopmin))
            .keys(1, 1, 1, "RW access delete")
            .about("sorted-set", "5.0.0", "Takes out the members with the lowest scores."),
        Spec::new("zpopmax", -2, "write fast", "write sortedset fast", checked!(zpopmax))
            .keys(1, 1, 1, "RW access delete")
            .about("sorted-set", "5.0.0", "Takes out the members with the highest scores."),
        Spec::new("zmpop", -4, "write movablekeys", "write sortedset slow", checked!(zmpop))
            .counted(1, "RW access delete")
            .about("sorted-set", "7.0.0", "Takes members from the first sorted set that has any."),
        Spec::new("zrandmember", -2, "readonly", "read sortedset slow", checked!(zrandmember))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output")
            .about("sorted-set", "6.2.0", "Answers some members of a sorted set."),
        Spec::new("zscan", -3, "readonly", "read sortedset slow", checked!(zscan))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output")
            .about("sorted-set", "2.8.0", "Goes through the members of a sorted set step by step."),
    ];

/// The options of ZADD.
#[derive(Clone, Copy, Default)]
pub(super) struct Adding {
    pub(super) nx: bool,
    pub(super) xx: bool,
    gt: bool,
    lt: bool,
    pub(super) ch: bool,
    incr: bool,
}

/// The result of adding a member.
enum Added {
    New(f64),
    Changed(f64),
    Same(f64),
    Refused,
}

const NAN: &str = "resulting score is not a number (NaN)";

/// Returns what ZADD does with a member (t_zset.c `zsetAdd`).
fn judge(old: Option<f64>, score: f64, options: Adding) -> Result<Added, &'static str> {
    let Some(old) = old else {
        return Ok(if options.xx { Added::Refused } else { Added::New(score) });
    };
    if options.nx {
        return Ok(Added::Refused);
    }
    let score = if options.incr { old + score } else { score };
    if score.is_nan() {
        return Err(NAN);
    }
    if options.lt && score >= old || options.gt && score <= old {
        return Ok(Added::Refused);
    }
    Ok(if score == old { Added::Same(score) } else { Added::Changed(score) })
}

fn zadd(call: &mut Call<'_>) -> Outcome {
    add(call, Adding::default())
}

fn zincrby(call: &mut Call<'_>) -> Outcome {
    add(call, Adding { incr: true, ..Adding::default() })
}

fn add(call: &mut Call<'_>, mut options: Adding) -> Outcome {
    let args = call.args;
    let mut i = 2;
    loop {
        match () {
            () if args.is(i, "nx") => options.nx = true,
            () if args.is(i, "xx") => options.xx = true,
            () if args.is(i, "gt") => options.gt = true,
            () if args.is(i, "lt") => options.lt = true,
            () if args.is(i, "ch") => options.ch = true,
            () if args.is(i, "incr") => options.incr = true,
            () => break,
        }
        i += 1;
    }
    let pairs = args.from(i);
    if pairs.is_empty() || !pairs.len().is_multiple_of(2) {
        return Err(text::SYNTAX.into());
    }
    if options.nx && options.xx {
        return Err("XX and NX options at the same time are not compatible".into());
    }
    if options.nx && (options.gt || options.lt) || options.gt && options.lt {
        return Err("GT, LT, and/or NX options at the same time are not compatible".into());
    }
    if options.incr && pairs.len() > 2 {
        return Err("INCR option supports a single increment-element pair".into());
    }
    let scores: Vec<f64> = pairs.iter().step_by(2).map(float).collect::<Result<_, _>>()?;
    let members = pairs.from(1).iter().step_by(2);
    add_members(call, options, members.zip(scores))?;
    Ok(())
}

/// Adds members to the sorted set that the first argument names, and answers as ZADD does. Returns
/// whether that has changed anything.
pub(super) fn add_members<'m>(
    call: &mut Call<'_>,
    options: Adding,
    members: impl Iterator<Item = (&'m [u8], f64)>,
) -> Result<bool, Refusal> {
    let args = call.args;
    let limits = call.data.encoding_limits;
    let (mut added, mut changed, mut last) = (0, 0, None);
    for (member, score) in members {
        let old = call.data.find_to_change::<Zset>(&args[1])?.and_then(|z| z.score(member));
        last = match judge(old, score, options)? {
            Added::New(score) => {
                added += 1;
                insert(call, &args[1], member, score, &limits)?
            }
            Added::Changed(score) => {
                changed += 1;
                insert(call, &args[1], member, score, &limits)?
            }
            Added::Same(score) => Some(score),
            Added::Refused => None,
        };
    }
    if added + changed > 0 {
        let event = if options.incr { "zincr" } else { "zadd" };
        call.data.note(EventKind::Zset, event, &args[1]);
    }
    match last {
        Some(score) if options.incr => call.reply.double(score),
        None if options.incr => call.reply.null(),
        _ => call.reply.int(if options.ch { added + changed } else { added }),
    }
    Ok(added + changed > 0)
}

fn insert(
    call: &mut Call<'_>,
    key: &[u8],
    member: &[u8],
    score: f64,
    limits: &EncodingLimits,
) -> Result<Option<f64>, Refusal> {
    call.data.change_or_new::<Zset>(key)?.insert(member, score, limits);
    Ok(Some(score))
}

fn zrem(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let members = args.from(2);
    let any = call
        .data
        .find_to_change::<Zset>(&args[1])?
        .is_some_and(|z| members.iter().any(|m| z.score(m).is_some()));
    let mut gone = 0;
    if any && let Some(zset) = call.data.change::<Zset>(&args[1])? {
        gone = members.iter().filter(|m| zset.remove(m).is_some()).count();
        call.data.note(EventKind::Zset, "zrem", &args[1]);
        call.data.drop_if_empty(&args[1]);
    }
    call.reply.len(gone);
    Ok(())
}

fn zcard(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let len = call.data.find::<Zset>(&args[1])?.map_or(0, Zset::len);
    call.reply.len(len);
    Ok(())
}

fn zscore(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    match call.data.find::<Zset>(&args[1])?.and_then(|z| z.score(&args[2])) {
        Some(score) => call.reply.double(score),
        None => call.reply.null(),
    }
    Ok(())
}

fn zmscore(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let zset = call.data.find::<Zset>(&args[1])?;
    call.reply.array(args.len() - 2);
    for member in args.from(2).iter() {
        match zset.and_then(|z| z.score(member)) {
            Some(score) => call.reply.double(score),
            None => call.reply.null(),
        }
    }
    Ok(())
}

fn rank(call: &mut Call<'_>, down: bool) -> Outcome {
    let args = call.args;
    let with_score = args.is(3, "withscore");
    if args.len() != 3 + usize::from(with_score) {
        return Err(format!("wrong number of arguments for '{}' command", call.command.full_name).into());
    }
    let zset = call.data.find::<Zset>(&args[1])?;
    let score = zset.filter(|_| with_score).and_then(|z| z.score(&args[2]));
    match zset.and_then(|z| z.rank(&args[2]).map(|rank| if down { z.len() - 1 - rank } else { rank })) {
        Some(rank) => match score {
            Some(score) => {
                call.reply.array(2);
                call.reply.len(rank);
                call.reply.double(score);
            }
            None => call.reply.len(rank),
        },
        None if with_score => call.reply.null_array(),
        None => call.reply.null(),
    }
    Ok(())
}

fn zrank(call: &mut Call<'_>) -> Outcome {
    rank(call, false)
}

fn zrevrank(call: &mut Call<'_>) -> Outcome {
    rank(call, true)
}

/// Removes members from one end and answers them, the outermost first. `head` gets their number, and
/// writes what stands before them. With `nested` each member is a pair of its own. Returns their number,
/// or 0 without any reply if the key is missing.
fn take(
    call: &mut Call<'_>,
    key: &[u8],
    count: usize,
    highest: bool,
    nested: bool,
    head: impl FnOnce(&mut Reply, usize),
) -> Result<usize, Refusal> {
    let Some(zset) = call.data.change::<Zset>(key)? else { return Ok(0) };
    let (len, count) = (zset.len(), count.min(zset.len()));
    let (from, to) = if highest { (len - count, len) } else { (0, count) };
    head(call.reply, count);
    for (member, score) in zset.members_in(from, to, highest) {
        if nested {
            call.reply.array(2);
        }
        call.reply.bulk(&*member);
        call.reply.double(score);
    }
    zset.remove_range(from, to);
    call.data.note(EventKind::Zset, if highest { "zpopmax" } else { "zpopmin" }, key);
    if count == len {
        call.data.drop_if_empty(key);
    }
    Ok(count)
}

fn pop(call: &mut Call<'_>, highest: bool) -> Outcome {
    let args = call.args;
    if args.len() > 3 {
        return Err(text::SYNTAX.into());
    }
    let count = args.get(2).map(pop_count).transpose()?;
    // In RESP3, and only with a count, each member is a pair of its own.
    let nested = call.reply.protocol == Protocol::Resp3 && count.is_some();
    let head = |reply: &mut Reply, count: usize| reply.array(if nested { count } else { 2 * count });
    let taken = match count.unwrap_or(1) {
        0 => call.data.find_to_change::<Zset>(&args[1]).map(|_| 0)?,
        count => take(call, &args[1], count, highest, nested, head)?,
    };
    if taken == 0 {
        call.reply.array(0);
    }
    Ok(())
}

fn zpopmin(call: &mut Call<'_>) -> Outcome {
    pop(call, false)
}

fn zpopmax(call: &mut Call<'_>) -> Outcome {
    pop(call, true)
}

/// Reads the keys, the end and the count of a request like ZMPOP. `at` is the position of the
/// number of keys. The boolean says whether the members with the highest scores are wanted.
pub(super) fn wanted_members(args: Args<'_>, at: usize) -> Result<(Args<'_>, bool, usize), Refusal> {
    let (keys, at) = counted_keys(args, at)?;
    let highest = match () {
        () if args.is(at, "max") => true,
        () if args.is(at, "min") => false,
        () => return Err(text::SYNTAX.into()),
    };
    Ok((keys, highest, pop_option(args, at + 1)?))
}

/// Removes members from an existing sorted set. Answers the key and the members.
pub(super) fn take_many(call: &mut Call<'_>, key: &[u8], count: usize, highest: bool) -> Outcome {
    let taken = take(call, key, count, highest, true, |reply, count| {
        reply.array(2);
        reply.bulk(key);
        reply.array(count);
    })?;
    call.propagate_instead([pop_name(highest), key, taken.to_string().as_bytes()]);
    Ok(())
}

/// Removes a member from an existing sorted set. Answers the key, the member and its score.
pub(super) fn take_one(call: &mut Call<'_>, key: &[u8], highest: bool) -> Outcome {
    call.propagate_instead([pop_name(highest), key]);
    take(call, key, 1, highest, false, |reply, _| {
        reply.array(3);
        reply.bulk(key);
    })?;
    Ok(())
}

/// Returns the command that removes members from this end.
fn pop_name(highest: bool) -> &'static [u8] {
    if highest { b"ZPOPMAX" } else { b"ZPOPMIN" }
}

fn zmpop(call: &mut Call<'_>) -> Outcome {
    let (keys, highest, count) = wanted_members(call.args, 1)?;
    for key in keys.iter() {
        if call.data.find_to_change::<Zset>(key)?.is_some() {
            return take_many(call, key, count, highest);
        }
    }
    call.reply.null_array();
    Ok(())
}

fn zrandmember(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let Some(count) = args.get(2) else {
        match call.data.find::<Zset>(&args[1])?.and_then(|z| z.member_at(random_below(z.len()))) {
            Some((member, _)) => call.reply.bulk(member),
            None => call.reply.null(),
        }
        return Ok(());
    };
    let scores = args.len() > 3;
    let picks = Picks::parse(count, scores && args.is(3, "withscores"))?;
    if args.len() > 4 || scores && !args.is(3, "withscores") {
        return Err(text::SYNTAX.into());
    }
    let zset = call.data.find::<Zset>(&args[1])?;
    let places = picks.places(zset.map_or(0, Zset::len))?;
    let picked = zset.iter().flat_map(|z| places.iter().filter_map(|&i| z.member_at(i)));
    reply_members(call.reply, places.len(), picked, scores);
    Ok(())
}

/// Writes members, with their scores if `scores` is true.
fn reply_members(
    reply: &mut Reply,
    count: usize,
    members: impl Iterator<Item = (impl AsRef<[u8]>, f64)>,
    scores: bool,
) {
    match scores {
        true => pairs_head(reply, count),
        false => reply.array(count),
    }
    for (member, score) in members {
        if scores {
            pair_head(reply);
        }
        reply.bulk(member);
        if scores {
            reply.double(score);
        }
    }
}

fn zscan(call: &mut Call<'_>) -> Outcome {
    scan_members::<Zset>(call, |zset, cursor, options, words| {
        // Redis and Valkey still write 17 digits for a large sorted set.
        let score_of = if zset.is_packed() { shortest_text } else { double_text };
        zset.scan(cursor, options.count, |member, score| {
            if options.matches(member) {
                words.extend([member.to_vec(), score_of(score).into_bytes()]);
            }
        })
    })
}
