//! Commands for the fields of hashes that expire (t_hash.c of Redis 8 and Valkey 9).
//!
//! The grammar is that of both servers together. Where they answer differently, the replies are
//! those of Redis. Writes are propagated as HSET, HDEL, HPEXPIREAT and HPERSIST, which Redis has
//! since 7.4 and Valkey since 9.0.

use super::Spec;
use super::collections::{Outcome, Refusal, int};
use super::expire::{Unit, absolute};
use super::hashes::{change, prepare_write, read, reply_value};
use crate::data::{EventKind, Hash, has_expired};
use crate::engine::Call;
use crate::resp::{Args, parse_i64};

const fn writing(name: &'static str, arity: i32, run: crate::engine::Handler) -> Spec {
    Spec::new(name, arity, "write fast", "write hash fast", run).keys(1, 1, 1, "RW update")
}

const fn reading(name: &'static str, run: crate::engine::Handler) -> Spec {
    Spec::new(name, -5, "readonly fast", "read hash fast", run).keys(1, 1, 1, "RO access")
}

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    writing("hexpire", -6, checked!(hexpire)).about(
        "hash",
        "7.4.0",
        "Lets fields expire after some seconds.",
    ),
    writing("hpexpire", -6, checked!(hexpire)).about(
        "hash",
        "7.4.0",
        "Lets fields expire after some milliseconds.",
    ),
    writing("hexpireat", -6, checked!(hexpire)).about(
        "hash",
        "7.4.0",
        "Lets fields expire at a time in seconds.",
    ),
    writing("hpexpireat", -6, checked!(hexpire)).about(
        "hash",
        "7.4.0",
        "Lets fields expire at a time in milliseconds.",
    ),
    writing("hpersist", -5, checked!(hpersist)).about("hash", "7.4.0", "Removes the expiry of fields."),
    reading("httl", checked!(httl)).tips("nondeterministic_output").about(
        "hash",
        "7.4.0",
        "Answers how long fields will live, in seconds.",
    ),
    reading("hpttl", checked!(httl)).tips("nondeterministic_output").about(
        "hash",
        "7.4.0",
        "Answers how long fields will live, in milliseconds.",
    ),
    reading("hexpiretime", checked!(httl)).about("hash", "7.4.0", "Answers when fields expire, in seconds."),
    reading("hpexpiretime", checked!(httl)).about(
        "hash",
        "7.4.0",
        "Answers when fields expire, in milliseconds.",
    ),
    writing("hgetex", -5, checked!(hgetex)).keys(1, 1, 1, "RW access update").about(
        "hash",
        "8.0.0",
        "Answers the values of fields and changes their expiry.",
    ),
    writing("hgetdel", -5, checked!(hgetdel)).keys(1, 1, 1, "RW access delete").about(
        "hash",
        "8.0.0",
        "Answers the values of fields and deletes the fields.",
    ),
    Spec::new("hsetex", -6, "write denyoom fast", "write hash fast", checked!(hsetex))
        .keys(1, 1, 1, "RW update")
        .about("hash", "8.0.0", "Sets fields of a hash, if asked with conditions and an expiry."),
];

/// The latest expiry that a client may give, in milliseconds. Redis accepts no later one.
const LATEST: i64 = (1 << 46) - 1;

/// The replies for a field that is missing, and for one without an expiry.
const NO_FIELD: i64 = -2;
const NO_EXPIRY: i64 = -1;

/// What a command does to the expiry of its fields.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Keep,
    Remove,
    At(i64),
}

/// Parses a time, and returns it as Unix time in milliseconds.
fn time(call: &Call<'_>, word: &[u8], unit: Unit, is_relative: bool) -> Result<i64, Refusal> {
    let time = int(word)?;
    if time < 0 {
        return Err("invalid expire time, must be >= 0".into());
    }
    // A master that is Valkey accepts any time.
    absolute(time, unit, if is_relative { call.data.now_ms } else { 0 })
        .filter(|when| *when <= LATEST || call.session().repeats)
        .ok_or_else(|| format!("invalid expire time in '{}' command", call.command.full_name).into())
}

/// Parses `FIELDS count field ...` as the only arguments after the key.
fn only_fields<'a>(call: &Call<'a>) -> Result<Args<'a>, Refusal> {
    let args = call.args;
    // Valkey does not check this word, and passes it on.
    if !args.is(2, "fields") && !call.session().repeats {
        return Err("Mandatory argument FIELDS is missing or not at the right position".into());
    }
    match parse_i64(&args[3]) {
        Some(count @ 1..) if count as usize == args.len() - 4 => Ok(args.from(4)),
        Some(1..) => Err("The `numfields` parameter must match the number of arguments".into()),
        _ => Err("Number of fields must be a positive integer".into()),
    }
}

/// Parses options and `FIELDS count ...` in any order, from the position `first` on. Each field has
/// `width` words. `option` parses the option at a position, and returns its number of words, or 0 if
/// it is unknown. `bad_count` is the error for a count that is not positive.
fn fields_and_options<'a>(
    args: Args<'a>,
    (first, width): (usize, usize),
    bad_count: &'static str,
    mut option: impl FnMut(usize) -> Result<usize, Refusal>,
) -> Result<Args<'a>, Refusal> {
    let (mut fields, mut i) = (None, first);
    while i < args.len() {
        if !args.is(i, "fields") {
            i += match option(i)? {
                0 => return Err([b"unknown argument: ", &args[i][..args[i].len().min(128)]].concat().into()),
                words => words,
            };
            continue;
        }
        if fields.is_some() {
            return Err("FIELDS keyword specified multiple times".into());
        }
        let count = args.get(i + 1).and_then(parse_i64).filter(|count| *count > 0).ok_or(bad_count)?;
        let words = (count as usize).saturating_mul(width);
        if words > args.len() - i - 2 {
            return Err("wrong number of arguments".into());
        }
        fields = Some(args.slice(i + 2, words));
        i += 2 + words;
    }
    fields.ok_or_else(|| "missing FIELDS argument".into())
}

/// Parses EX, PX, EXAT or PXAT with its time at position `i`, or the word of `other`. Returns the
/// number of words, or 0 for another option.
fn expiry_option(
    call: &Call<'_>,
    i: usize,
    other: (&str, Change),
    found: &mut Option<Change>,
) -> Result<usize, Refusal> {
    const TIMES: [(&str, Unit, bool); 4] = [
        ("ex", Unit::Seconds, true),
        ("px", Unit::Millis, true),
        ("exat", Unit::Seconds, false),
        ("pxat", Unit::Millis, false),
    ];
    let (args, timed) = (call.args, TIMES.iter().find(|(name, ..)| call.args.is(i, name)));
    if timed.is_none() && !args.is(i, other.0) {
        return Ok(0);
    }
    if found.is_some() {
        let last = other.0.to_ascii_uppercase();
        return Err(format!("Only one of EX, PX, EXAT, PXAT or {last} arguments can be specified").into());
    }
    let Some(&(_, unit, is_relative)) = timed else {
        *found = Some(other.1);
        return Ok(1);
    };
    *found = Some(Change::At(time(call, args.get(i + 1).ok_or("missing expire time")?, unit, is_relative)?));
    Ok(2)
}

/// Propagates that fields of a hash get an expiry, or lose it.
pub(super) fn propagate_expiry(call: &mut Call<'_>, key: &[u8], fields: &[&[u8]], expiry: Option<i64>) {
    let (when, count) = (expiry.map(|when| when.to_string()), fields.len().to_string());
    let name: &[u8] = if when.is_some() { b"HPEXPIREAT" } else { b"HPERSIST" };
    let head = [name, key].into_iter().chain(when.as_ref().map(String::as_bytes));
    call.propagate_instead(head.chain([&b"FIELDS"[..], count.as_bytes()]).chain(fields.iter().copied()));
}

/// Deletes fields that exist, and the key if none is left.
fn delete(call: &mut Call<'_>, fields: &[&[u8]]) -> Outcome {
    let args = call.args;
    if !fields.is_empty() {
        change(call, |hash| fields.iter().filter(|field| hash.remove(field)).count())?;
        call.data.note(EventKind::Hash, "hdel", &args[1]);
        call.data.drop_if_empty(&args[1]);
        call.propagate_instead([&b"HDEL"[..], &args[1]].iter().chain(fields));
    }
    Ok(())
}

/// Sets or removes the expiry of fields that exist. A time in the past deletes them.
fn set_expiry(call: &mut Call<'_>, fields: &[&[u8]], expiry: Option<i64>) -> Outcome {
    let args = call.args;
    if expiry.is_some_and(|when| is_past(call, when)) {
        return delete(call, fields);
    }
    if !fields.is_empty() {
        change(call, |hash| fields.iter().for_each(|field| hash.set_expiry(field, expiry)))?;
        call.data.note(EventKind::Hash, if expiry.is_some() { "hexpire" } else { "hpersist" }, &args[1]);
        propagate_expiry(call, &args[1], fields, expiry);
    }
    Ok(())
}

fn is_past(call: &mut Call<'_>, when: i64) -> bool {
    let now = call.data.now_ms;
    call.data.db().expires_at_once(when, now)
}

/// The fields that a request has changed so far. A request may name a field twice.
#[derive(Default)]
struct Chosen<'a> {
    fields: Vec<&'a [u8]>,
    known: std::collections::HashSet<&'a [u8], ahash::RandomState>,
}

impl<'a> Chosen<'a> {
    /// Adds a field. Returns whether it is new.
    fn add(&mut self, field: &'a [u8]) -> bool {
        let is_new = self.known.insert(field);
        self.fields.extend(is_new.then_some(field));
        is_new
    }
}

/// Runs HEXPIRE, HPEXPIRE, HEXPIREAT or HPEXPIREAT.
fn hexpire(call: &mut Call<'_>) -> Outcome {
    let (args, name) = (call.args, call.command.full_name);
    let unit = if name.starts_with("hp") { Unit::Millis } else { Unit::Seconds };
    call.data.find_to_change::<Hash>(&args[1])?;
    let when = time(call, &args[2], unit, !name.ends_with("at"))?;
    let mut conditions = [false; 4];
    let fields = fields_and_options(args, (3, 1), "Parameter `numFields` should be greater than 0", |i| {
        let known = ["nx", "xx", "gt", "lt"].iter().position(|word| args.is(i, word));
        known.inspect(|at| conditions[*at] = true);
        Ok(usize::from(known.is_some()))
    })?;
    // Valkey allows XX beside GT or LT.
    let [nx, xx, gt, lt] = conditions;
    if nx && (xx || gt || lt) || gt && lt {
        return Err("Multiple condition flags specified".into());
    }
    prepare_write(call, fields.iter());
    let (deletes, mut chosen) = (is_past(call, when), Chosen::default());
    let hash = call.data.find_to_change::<Hash>(&args[1])?;
    call.reply.array(fields.len());
    for field in fields.iter() {
        let old = match chosen.known.contains(field) {
            true => (!deletes).then_some(Some(when)),
            false => hash.and_then(|hash| hash.expiry(field)),
        };
        // A missing expiry counts as later than any other.
        let is_refused = |old: Option<i64>| match old {
            Some(old) => nx || gt && when <= old || lt && when >= old,
            None => xx || gt,
        };
        call.reply.int(match old {
            None => NO_FIELD,
            Some(old) if is_refused(old) => 0,
            Some(_) => {
                chosen.add(field);
                1 + i64::from(deletes)
            }
        });
    }
    set_expiry(call, &chosen.fields, Some(when))
}

fn hpersist(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    call.data.find_to_change::<Hash>(&args[1])?;
    let (fields, mut chosen) = (only_fields(call)?, Chosen::default());
    prepare_write(call, fields.iter());
    let hash = call.data.find_to_change::<Hash>(&args[1])?;
    call.reply.array(fields.len());
    for field in fields.iter() {
        call.reply.int(match hash.and_then(|hash| hash.expiry(field)) {
            None => NO_FIELD,
            Some(Some(_)) if chosen.add(field) => 1,
            Some(_) => NO_EXPIRY,
        });
    }
    set_expiry(call, &chosen.fields, None)
}

/// Runs HTTL, HPTTL, HEXPIRETIME or HPEXPIRETIME. Seconds are rounded up.
fn httl(call: &mut Call<'_>) -> Outcome {
    let (args, name) = (call.args, call.command.full_name);
    let base = if name.ends_with("ttl") { call.data.now_ms } else { 0 };
    let fields = only_fields(call);
    let (hash, clock) = read(call.data, &args[1], fields.iter().flat_map(Args::iter))?;
    let fields = fields?;
    call.reply.array(fields.len());
    for field in fields.iter() {
        call.reply.int(match hash.and_then(|hash| hash.expiry(field)) {
            Some(None) => NO_EXPIRY,
            Some(Some(when)) if !has_expired(when, clock) && name.starts_with("hp") => when - base,
            Some(Some(when)) if !has_expired(when, clock) => (when - base).saturating_add(999) / 1000,
            _ => NO_FIELD,
        });
    }
    Ok(())
}

/// Answers the values of fields. Returns those fields that exist and whose expiry `wants` accepts.
/// If the command `deletes`, a field is missing when it is named again.
fn answer_values<'a>(
    call: &mut Call<'a>,
    fields: Args<'a>,
    deletes: bool,
    wants: impl Fn(Option<i64>) -> bool,
) -> Result<Vec<&'a [u8]>, Refusal> {
    let (args, mut chosen) = (call.args, Chosen::default());
    prepare_write(call, fields.iter());
    let hash = call.data.find::<Hash>(&args[1])?;
    call.reply.array(fields.len());
    for field in fields.iter() {
        let is_wanted = hash.and_then(|hash| hash.expiry(field)).is_some_and(&wants);
        let is_gone = is_wanted && !chosen.add(field) && deletes;
        reply_value(call.reply, hash.and_then(|hash| hash.value(field)).filter(|_| !is_gone));
    }
    Ok(chosen.fields)
}

fn hgetdel(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    call.data.find_to_change::<Hash>(&args[1])?;
    let found = answer_values(call, only_fields(call)?, true, |_| true)?;
    delete(call, &found)
}

fn hgetex(call: &mut Call<'_>) -> Outcome {
    let (args, mut asked) = (call.args, None);
    call.data.find_to_change::<Hash>(&args[1])?;
    let fields = fields_and_options(args, (2, 1), "invalid number of fields", |i| {
        expiry_option(call, i, ("persist", Change::Remove), &mut asked)
    })?;
    let expiry = if let Some(Change::At(when)) = asked { Some(when) } else { None };
    let deletes = expiry.is_some_and(|when| is_past(call, when));
    let found = answer_values(call, fields, deletes, |old| asked.is_some() && old.or(expiry).is_some())?;
    set_expiry(call, &found, expiry)
}

fn hsetex(call: &mut Call<'_>) -> Outcome {
    let (args, mut asked) = (call.args, None);
    // Whether all fields must exist or be missing. Valkey has such a condition for the key too.
    let (mut fields_exist, mut key_exists) = (None, None);
    let pairs = fields_and_options(args, (2, 2), "invalid number of fields", |i| {
        let (condition, text) = match () {
            () if args.is(i, "fxx") || args.is(i, "fnx") => {
                (&mut fields_exist, "Only one of FXX or FNX arguments can be specified")
            }
            () if args.is(i, "xx") || args.is(i, "nx") => {
                (&mut key_exists, "Only one of XX or NX arguments can be specified")
            }
            () => return expiry_option(call, i, ("keepttl", Change::Keep), &mut asked),
        };
        let exists = args.is(i, "fxx") || args.is(i, "xx");
        condition.replace(exists).map_or(Ok(1), |_| Err(text.into()))
    })?;
    let (key, asked) = (&args[1], asked.unwrap_or(Change::Remove));
    let fields: Vec<&[u8]> = pairs.iter().step_by(2).collect();
    prepare_write(call, fields.iter().copied());
    // A master propagates the request only if its conditions hold. Its expired fields are missing there.
    let is_decided = call.session().repeats;
    let hash = call.data.find_to_change::<Hash>(key)?;
    let has = |field: &[u8]| hash.is_some_and(|hash| hash.value(field).is_some());
    let holds = key_exists.is_none_or(|exists| exists == hash.is_some())
        && fields_exist.is_none_or(|exists| fields.iter().all(|field| has(field) == exists));
    call.reply.int(i64::from(holds || is_decided));
    if !holds && !is_decided {
        return Ok(());
    }
    let limits = call.data.encoding_limits;
    let kept = change(call, |hash| {
        let mut kept = Vec::new();
        for (field, value) in fields.iter().zip(pairs.from(1).iter().step_by(2)) {
            if asked == Change::Keep {
                kept.extend(hash.set_keeping_expiry(field, value, &limits).map(|when| (*field, when)));
            } else {
                hash.set(field, value, &limits);
            }
        }
        kept
    })?;
    call.data.note(EventKind::Hash, "hset", key);
    call.propagate_instead([&b"HSET"[..], key].into_iter().chain(pairs.iter()));
    kept.into_iter().for_each(|(field, when)| propagate_expiry(call, key, &[field], Some(when)));
    match asked {
        Change::At(when) => set_expiry(call, &fields, Some(when)),
        Change::Keep | Change::Remove => Ok(()),
    }
}
