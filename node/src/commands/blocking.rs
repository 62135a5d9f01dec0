//! Blocking commands, which wait until a list or a sorted set has an element (t_list.c
//! `blockingPopGenericCommand`, t_zset.c `blockingGenericZpopCommand`).
//!
//! Each command has a function that takes an element from a key that exists. It runs at once if one
//! of the keys exists. Otherwise the engine calls it as soon as one of them is created.

use super::Spec;
use super::collections::{Outcome, Refusal};
use super::lists::{end, move_one, pop_many, pop_one, wanted_elements};
use super::sorted_sets::{take_many, take_one, wanted_members};
use crate::data::{End, List, Stream, Zset};
use crate::engine::{Awaited, Call, Serve};
use crate::resp::{Args, LongDouble};

/// Creates a function that takes an element from one key, and writes the error if that fails.
macro_rules! serve {
    ($take:expr) => {
        |call: &mut Call<'_>, key: &[u8]| {
            let take: fn(&mut Call<'_>, &[u8]) -> Outcome = $take;
            if let Err(refusal) = take(call, key) {
                call.reply.error(refusal.text());
            }
            true
        }
    };
}

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("blpop", -3, "write blocking", "write list slow blocking", checked!(blpop))
        .keys(1, -2, 1, "RW access delete")
        .about("list", "2.0.0", "Takes the head of the first list that has any element, or waits for one."),
    Spec::new("brpop", -3, "write blocking", "write list slow blocking", checked!(brpop))
        .keys(1, -2, 1, "RW access delete")
        .about("list", "2.0.0", "Takes the tail of the first list that has any element, or waits for one."),
    Spec::new("blmove", 6, "write denyoom blocking", "write list slow blocking", checked!(blmove))
        .keys(1, 2, 1, "RW access delete")
        .second(2, "RW insert")
        .about("list", "6.2.0", "Moves an element from a list to another, or waits for one."),
    Spec::new("brpoplpush", 4, "write denyoom blocking", "write list slow blocking", checked!(brpoplpush))
        .keys(1, 2, 1, "RW access delete")
        .second(2, "RW insert")
        .about("list", "2.2.0", "Moves the tail of a list to the head of another, or waits for one."),
    Spec::new("blmpop", -5, "write blocking movablekeys", "write list slow blocking", checked!(blmpop))
        .counted(2, "RW access delete")
        .about("list", "7.0.0", "Takes elements from the first list that has any, or waits for one."),
    Spec::new("bzpopmin", -3, "write blocking fast", "write sortedset fast blocking", checked!(bzpopmin))
        .keys(1, -2, 1, "RW access delete")
        .about("sorted-set", "5.0.0", "Takes the member with the lowest score, or waits for one."),
    Spec::new("bzpopmax", -3, "write blocking fast", "write sortedset fast blocking", checked!(bzpopmax))
        .keys(1, -2, 1, "RW access delete")
        .about("sorted-set", "5.0.0", "Takes the member with the highest score, or waits for one."),
    Spec::new("bzmpop", -5, "write blocking movablekeys", "write sortedset slow blocking", checked!(bzmpop))
        .counted(2, "RW access delete")
        .about(
            "sorted-set",
            "7.0.0",
            "Takes members from the first sorted set that has any, or waits for one.",
        ),
];

/// Returns when a command with this timeout in seconds stops waiting, or `None` for never
/// (timeout.c `getTimeoutFromObjectOrReply`).
fn until(call: &Call<'_>, timeout: &[u8]) -> Result<Option<i64>, Refusal> {
    let seconds = LongDouble::parse(timeout).ok_or("timeout is not a float or out of range")?;
    let ms = (seconds.to_f64() * 1000.0).ceil();
    match ms {
        ..0.0 => Err("timeout is negative".into()),
        0.0 => Ok(None),
        _ if ms >= i64::MAX as f64 => Err("timeout is out of range".into()),
        // A time beyond the range of the clock means never.
        _ => Ok(call.data.now_ms.checked_add(ms as i64)),
    }
}

/// Serves the client from the first key that has a value, or lets it wait for one.
fn take_or_wait(
    call: &mut Call<'_>,
    keys: Args<'_>,
    until_ms: Option<i64>,
    awaited: Awaited,
    serve: Serve,
) -> Outcome {
    for key in keys.iter() {
        let there = match awaited {
            Awaited::List => call.data.find_to_change::<List>(key)?.is_some(),
            Awaited::Zset => call.data.find_to_change::<Zset>(key)?.is_some(),
            Awaited::Stream => call.data.find_to_change::<Stream>(key)?.is_some(),
        };
        if there {
            serve(call, key);
            return Ok(());
        }
    }
    if call.may_wait() {
        call.wait_for(call.args.to_owned(), keys, (awaited, None), until_ms, serve);
    } else {
        call.reply.null_array();
    }
    Ok(())
}

/// Returns the keys of a request and the end of its timeout, which is the last argument.
fn keys_and_until<'c>(call: &Call<'c>) -> Result<(Args<'c>, Option<i64>), Refusal> {
    let last = call.args.len() - 1;
    Ok((call.args.slice(1, last - 1), until(call, &call.args[last])?))
}

fn blpop(call: &mut Call<'_>) -> Outcome {
    let (keys, until_ms) = keys_and_until(call)?;
    take_or_wait(call, keys, until_ms, Awaited::List, serve!(|call, key| pop_one(call, key, End::Left)))
}

fn brpop(call: &mut Call<'_>) -> Outcome {
    let (keys, until_ms) = keys_and_until(call)?;
    take_or_wait(call, keys, until_ms, Awaited::List, serve!(|call, key| pop_one(call, key, End::Right)))
}

fn blmpop(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (keys, ..) = wanted_elements(args, 2)?;
    let until_ms = until(call, &args[1])?;
    let serve = serve!(|call, key| {
        let (_, end, count) = wanted_elements(call.args, 2)?;
        pop_many(call, key, end, count)
    });
    take_or_wait(call, keys, until_ms, Awaited::List, serve)
}

fn blmove(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let _ends = (end(args, 3)?, end(args, 4)?);
    let until_ms = until(call, &args[5])?;
    let serve = serve!(|call, _| {
        let (from, to) = (end(call.args, 3)?, end(call.args, 4)?);
        move_one(call, from, to)
    });
    move_or_wait(call, until_ms, serve)
}

fn brpoplpush(call: &mut Call<'_>) -> Outcome {
    let until_ms = until(call, &call.args[3])?;
    move_or_wait(call, until_ms, serve!(|call, _| move_one(call, End::Right, End::Left)))
}

fn move_or_wait(call: &mut Call<'_>, until_ms: Option<i64>, serve: Serve) -> Outcome {
    let source = call.args.slice(1, 1);
    if !call.may_wait() && call.data.find_to_change::<List>(&source[0])?.is_none() {
        call.reply.null();
        return Ok(());
    }
    take_or_wait(call, source, until_ms, Awaited::List, serve)
}

fn bzpopmin(call: &mut Call<'_>) -> Outcome {
    let (keys, until_ms) = keys_and_until(call)?;
    take_or_wait(call, keys, until_ms, Awaited::Zset, serve!(|call, key| take_one(call, key, false)))
}

fn bzpopmax(call: &mut Call<'_>) -> Outcome {
    let (keys, until_ms) = keys_and_until(call)?;
    take_or_wait(call, keys, until_ms, Awaited::Zset, serve!(|call, key| take_one(call, key, true)))
}

fn bzmpop(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (keys, ..) = wanted_members(args, 2)?;
    let until_ms = until(call, &args[1])?;
    let serve = serve!(|call, key| {
        let (_, highest, count) = wanted_members(call.args, 2)?;
        take_many(call, key, count, highest)
    });
    take_or_wait(call, keys, until_ms, Awaited::Zset, serve)
}
