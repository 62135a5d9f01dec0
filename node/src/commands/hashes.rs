//! Hashes (t_hash.c). A command first deletes the expired fields that it uses. Where this server may
//! not delete them, they count as missing.

use std::collections::HashSet;

use super::collections::{Outcome, Picks, Refusal, int, pair_head, pairs_head, scan_members};
use super::field_expiry::propagate_expiry;
use super::{Spec, text};
use crate::data::{Element, EventKind, Hash, WrongType, has_expired, random_below};
use crate::engine::{Call, Data};
use crate::resp::{LongDouble, Reply, parse_i64};

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[
        Spec::new("hset", -4, "write denyoom fast", "write hash fast", checked!(hset))
            .keys(1, 1, 1, "RW update")
            .about("hash", "2.0.0", "Sets fields of a hash."),
        Spec::new("hsetnx", 4, "write denyoom fast", "write hash fast", checked!(hsetnx))
            .keys(1, 1, 1, "RW insert")
            .about("hash", "2.0.0", "Sets a field of a hash if it is missing."),
        Spec::new("hget", 3, "readonly fast", "read hash fast", checked!(hget))
            .keys(1, 1, 1, "RO access")
            .about("hash", "2.0.0", "Answers the value of a field."),
        Spec::new("hmset", -4, "write denyoom fast", "write hash fast", checked!(hmset))
            .keys(1, 1, 1, "RW update")
            .about("hash", "2.0.0", "Sets fields of a hash."),
        Spec::new("hmget", -3, "readonly fast", "read hash fast", checked!(hmget))
            .keys(1, 1, 1, "RO access")
            .about("hash", "2.0.0", "Answers the values of several fields."),
        Spec::new("hgetall", 2, "readonly", "read hash slow", checked!(hgetall))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output_order")
            .about("hash", "2.0.0", "Answers all fields with their values."),
        Spec::new("hdel", -3, "write fast", "write hash fast", checked!(hdel))
            .keys(1, 1, 1, "RW delete")
            .about("hash", "2.0.0", "Deletes fields of a hash."),
        Spec::new("hlen", 2, "readonly fast", "read hash fast", checked!(hlen)).keys(1, 1, 1, "RO").about(
            "hash",
            "2.0.0",
            "Counts the fields of a hash.",
        ),
        Spec::new("hexists", 3, "readonly fast", "read hash fast", checked!(hexists))
            .keys(1, 1, 1, "RO")
            .about("hash", "2.0.0", "Answers whether a hash has a field."),
        Spec::new("hkeys", 2, "readonly", "read hash slow", checked!(hkeys))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output_order")
            .about("hash", "2.0.0", "Answers the fields of a hash."),
        Spec::new("hvals", 2, "readonly", "read hash slow", checked!(hvals))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output_order")
            .about("hash", "2.0.0", "Answers the values of a hash."),
        Spec::new("hincrby", 4, "write denyoom fast", "write hash fast", checked!(hincrby))
            .keys(1, 1, 1, "RW access update")
            .about("hash", "2.0.0", "Adds to a number in a field."),
        Spec::new("hincrbyfloat", 4, "write denyoom fast", "write hash fast", checked!(hincrbyfloat))
            .keys(1, 1, 1, "RW access update")
            .about("hash", "2.6.0", "Adds to a floating point number in a field."),
        Spec::new("hstrlen", 3, "readonly fast", "read hash fast", checked!(hstrlen))
            .keys(1, 1, 1, "RO")
            .about("hash", "3.2.0", "Answers the length of a field's value."),
        Spec::new("hrandfield", -2, "readonly", "read hash slow", checked!(hrandfield))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output")
            .about("hash", "6.2.0", "Answers some fields of a hash."),
        Spec::new("hscan", -3, "readonly", "read hash slow", checked!(hscan))
            .keys(1, 1, 1, "RO access")
            .tips("nondeterministic_output")
            .about("hash", "2.8.0", "Goes through the fields of a hash step by step."),
    ];

/// Finds a hash of which a command reads some fields. Also returns the time before which an expiry
/// hides its field.
#[inline]
pub(super) fn read<'d, 'f>(
    data: &'d mut Data,
    key: &[u8],
    fields: impl IntoIterator<Item = &'f [u8]>,
) -> Result<(Option<&'d Hash>, i64), WrongType> {
    let now = data.now_ms;
    data.db().expire_fields(key, fields.into_iter(), false, now);
    let clock = data.db().field_clock(now);
    Ok((data.find(key)?, clock))
}

/// Like [`read`], for a command that reads all fields.
fn read_all<'d>(data: &'d mut Data, key: &[u8]) -> Result<(Option<&'d Hash>, i64), WrongType> {
    let now = data.now_ms;
    data.db().expire_all_fields(key, now);
    read(data, key, [])
}

/// Returns the number of fields that have not expired, and these fields with their values.
fn unexpired(hash: Option<&Hash>, clock: i64) -> (usize, impl Iterator<Item = (Element<'_>, Element<'_>)>) {
    let due = hash.map_or(0, |hash| hash.due_len(clock));
    let all = hash.into_iter().flat_map(Hash::iter_with_expiry);
    let fields = all.filter(move |(.., expiry)| expiry.is_none_or(|when| !has_expired(when, clock)));
    (hash.map_or(0, Hash::len) - due, fields.map(|(field, value, _)| (field, value)))
}

/// Deletes those of the fields of a write that have expired.
#[inline]
pub(super) fn prepare_write<'f>(call: &mut Call<'_>, fields: impl IntoIterator<Item = &'f [u8]>) {
    let (args, now) = (call.args, call.data.now_ms);
    call.data.db().expire_fields(&args[1], fields.into_iter(), true, now);
}

/// Lets `f` change the hash of the request's key. A missing key gets an empty hash.
#[inline]
pub(super) fn change<T>(call: &mut Call<'_>, f: impl FnOnce(&mut Hash) -> T) -> Result<T, WrongType> {
    let args = call.args;
    let hash: &mut Hash = call.data.change_or_new(&args[1])?;
    let before = hash.next_expiry();
    let result = f(hash);
    if hash.next_expiry() != before {
        call.data.db().reschedule(&args[1]);
    }
    Ok(result)
}

/// Sets the fields of HSET and HMSET. Returns the number of new fields.
fn set_all(call: &mut Call<'_>, name: &str) -> Result<usize, Refusal> {
    let args = call.args;
    if !args.len().is_multiple_of(2) {
        return Err(format!("wrong number of arguments for '{name}' command").into());
    }
    let limits = call.data.encoding_limits;
    prepare_write(call, args.from(2).iter().step_by(2));
    let added = change(call, |hash| {
        hash.make_room(args.from(2).iter(), &limits);
        (2..args.len()).step_by(2).filter(|&i| hash.set(&args[i], &args[i + 1], &limits)).count()
    })?;
    call.data.note(EventKind::Hash, "hset", &args[1]);
    Ok(added)
}

fn hset(call: &mut Call<'_>) -> Outcome {
    let added = set_all(call, "hset")?;
    call.reply.len(added);
    Ok(())
}

fn hmset(call: &mut Call<'_>) -> Outcome {
    set_all(call, "hmset")?;
    call.reply.ok();
    Ok(())
}

fn hsetnx(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let limits = call.data.encoding_limits;
    prepare_write(call, [&args[2]]);
    let old = call.data.find_to_change::<Hash>(&args[1])?;
    let there = old.is_some_and(|h| h.value(&args[2]).is_some());
    if !there {
        call.data.change_or_new::<Hash>(&args[1])?.set(&args[2], &args[3], &limits);
        call.data.note(EventKind::Hash, "hset", &args[1]);
    }
    call.reply.int(i64::from(!there));
    Ok(())
}

pub(super) fn reply_value(reply: &mut Reply, value: Option<Element<'_>>) {
    match value {
        Some(value) => reply.bulk(value),
        None => reply.null(),
    }
}

fn hget(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (hash, clock) = read(call.data, &args[1], [&args[2]])?;
    reply_value(call.reply, hash.and_then(|h| h.get_unexpired(&args[2], clock)));
    Ok(())
}

fn hmget(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (hash, clock) = read(call.data, &args[1], args.from(2).iter())?;
    call.reply.array(args.len() - 2);
    for field in args.from(2).iter() {
        reply_value(call.reply, hash.and_then(|h| h.get_unexpired(field, clock)));
    }
    Ok(())
}

fn hgetall(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (hash, clock) = read_all(call.data, &args[1])?;
    let (len, fields) = unexpired(hash, clock);
    call.reply.map(len);
    for (field, value) in fields {
        call.reply.bulk(field);
        call.reply.bulk(value);
    }
    Ok(())
}

fn hkeys(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (hash, clock) = read_all(call.data, &args[1])?;
    let (len, fields) = unexpired(hash, clock);
    call.reply.array(len);
    fields.for_each(|(field, _)| call.reply.bulk(field));
    Ok(())
}

fn hvals(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (hash, clock) = read_all(call.data, &args[1])?;
    let (len, fields) = unexpired(hash, clock);
    call.reply.array(len);
    fields.for_each(|(_, value)| call.reply.bulk(value));
    Ok(())
}

fn hdel(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let fields = args.from(2);
    prepare_write(call, fields.iter());
    let any = call
        .data
        .find_to_change::<Hash>(&args[1])?
        .is_some_and(|h| fields.iter().any(|f| h.value(f).is_some()));
    let mut gone = 0;
    if any {
        gone = change(call, |hash| fields.iter().filter(|field| hash.remove(field)).count())?;
        call.data.note(EventKind::Hash, "hdel", &args[1]);
        call.data.drop_if_empty(&args[1]);
    }
    call.reply.len(gone);
    Ok(())
}

fn hlen(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (hash, clock) = read_all(call.data, &args[1])?;
    call.reply.len(unexpired(hash, clock).0);
    Ok(())
}

fn hexists(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (hash, clock) = read(call.data, &args[1], [&args[2]])?;
    let there = hash.is_some_and(|h| h.get_unexpired(&args[2], clock).is_some());
    call.reply.int(i64::from(there));
    Ok(())
}

fn hstrlen(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (hash, clock) = read(call.data, &args[1], [&args[2]])?;
    call.reply.len(hash.and_then(|h| h.get_unexpired(&args[2], clock)).map_or(0, |value| value.len()));
    Ok(())
}

fn hincrby(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let by = int(&args[3])?;
    prepare_write(call, [&args[2]]);
    let old = match call.data.find_to_change::<Hash>(&args[1])?.and_then(|h| h.value(&args[2])) {
        Some(value) => parse_i64(&value).ok_or("hash value is not an integer")?,
        None => 0,
    };
    let sum = old.checked_add(by).ok_or("increment or decrement would overflow")?;
    let limits = call.data.encoding_limits;
    let text = itoa::Buffer::new().format(sum).to_owned();
    call.data.change_or_new::<Hash>(&args[1])?.set_keeping_expiry(&args[2], text.as_bytes(), &limits);
    call.data.note(EventKind::Hash, "hincrby", &args[1]);
    call.reply.int(sum);
    Ok(())
}

fn hincrbyfloat(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let by = LongDouble::parse(&args[3]).ok_or("value is not a valid float")?;
    if !by.is_finite() {
        return Err("value is NaN or Infinity".into());
    }
    prepare_write(call, [&args[2]]);
    let old = match call.data.find_to_change::<Hash>(&args[1])?.and_then(|h| h.value(&args[2])) {
        Some(value) => LongDouble::parse(&value).ok_or("hash value is not a float")?,
        None => LongDouble::ZERO,
    };
    let sum = old + by;
    if !sum.is_finite() {
        return Err("increment would produce NaN or Infinity".into());
    }
    let limits = call.data.encoding_limits;
    let text = sum.to_text();
    let expiry = change(call, |hash| hash.set_keeping_expiry(&args[2], text.as_bytes(), &limits))?;
    call.data.note(EventKind::Hash, "hincrbyfloat", &args[1]);
    call.propagate_instead([b"HSET", &args[1], &args[2], text.as_bytes()]);
    if expiry.is_some() {
        propagate_expiry(call, &args[1], &[&args[2]], expiry);
    }
    call.reply.bulk(text);
    Ok(())
}

/// Returns random places of fields that have not expired.
fn pick(hash: Option<&Hash>, clock: i64, picks: Picks) -> Result<Vec<usize>, Refusal> {
    let Some(hash) = hash else { return Ok(Vec::new()) };
    let left = hash.len() - hash.due_len(clock);
    let places = picks.places(left)?;
    if left == hash.len() || places.is_empty() {
        return Ok(places);
    }
    let is_left = |place: &usize| hash.field_at(*place).is_some_and(|(field, _)| !hash.is_due(&field, clock));
    if places.len() > left / 2 {
        let all: Vec<usize> = (0..hash.len()).filter(is_left).collect();
        return Ok(places.into_iter().map(|nth| all[nth]).collect());
    }
    // Drawing again after an expired field takes fewer steps than a walk through the hash.
    let mut seen = HashSet::new();
    let drawn = std::iter::repeat_with(|| random_below(hash.len())).filter(is_left);
    Ok(drawn
        .filter(|place| matches!(picks, Picks::Repeated(_)) || seen.insert(*place))
        .take(places.len())
        .collect())
}

fn hrandfield(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let Some(count) = args.get(2) else {
        let (hash, clock) = read_all(call.data, &args[1])?;
        let picked = pick(hash, clock, Picks::Repeated(1))?.pop().and_then(|place| hash?.field_at(place));
        reply_value(call.reply, picked.map(|(field, _)| field));
        return Ok(());
    };
    let values = args.len() > 3;
    let picks = Picks::parse(count, values && args.is(3, "withvalues"))?;
    if args.len() > 4 || values && !args.is(3, "withvalues") {
        return Err(text::SYNTAX.into());
    }
    let (hash, clock) = read_all(call.data, &args[1])?;
    let places = pick(hash, clock, picks)?;
    let reply = &mut *call.reply;
    match values {
        true => pairs_head(reply, places.len()),
        false => reply.array(places.len()),
    }
    for (field, value) in hash.into_iter().flat_map(|hash| hash.fields_at(&places)) {
        if values {
            pair_head(reply);
        }
        reply.bulk(field);
        if values {
            reply.bulk(value);
        }
    }
    Ok(())
}

fn hscan(call: &mut Call<'_>) -> Outcome {
    let now = call.data.now_ms;
    let clock = call.data.db().field_clock(now);
    scan_members::<Hash>(call, |hash, cursor, options, words| {
        hash.scan(cursor, options.count, |field, value| {
            if options.matches(field) && !hash.is_due(field, clock) {
                words.push(field.to_vec());
                words.extend((!options.no_values).then(|| value.to_vec()));
            }
        })
    })
}
