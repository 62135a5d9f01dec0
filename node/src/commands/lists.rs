//! Lists (t_list.c). The blocking commands are in `blocking.rs`.

use super::collections::{Outcome, Refusal, counted_keys, int, number, pop_count, span};
use super::{Spec, text};
use crate::data::{Element, End, EventKind, List};
use crate::engine::Call;
use crate::resp::Args;

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[
        Spec::new("lpush", -3, "write denyoom fast", "write list fast", checked!(lpush))
            .keys(1, 1, 1, "RW insert")
            .about("list", "1.0.0", "Adds elements at the head of a list."),
        Spec::new("rpush", -3, "write denyoom fast", "write list fast", checked!(rpush))
            .keys(1, 1, 1, "RW insert")
            .about("list", "1.0.0", "Adds elements at the tail of a list."),
        Spec::new("lpushx", -3, "write denyoom fast", "write list fast", checked!(lpushx))
            .keys(1, 1, 1, "RW insert")
            .about("list", "2.2.0", "Adds elements at the head of a list that exists."),
        Spec::new("rpushx", -3, "write denyoom fast", "write list fast", checked!(rpushx))
            .keys(1, 1, 1, "RW insert")
            .about("list", "2.2.0", "Adds elements at the tail of a list that exists."),
        Spec::new("lpop", -2, "write fast", "write list fast", checked!(lpop))
            .keys(1, 1, 1, "RW access delete")
            .about("list", "1.0.0", "Takes elements from the head of a list."),
        Spec::new("rpop", -2, "write fast", "write list fast", checked!(rpop))
            .keys(1, 1, 1, "RW access delete")
            .about("list", "1.0.0", "Takes elements from the tail of a list."),
        Spec::new("llen", 2, "readonly fast", "read list fast", checked!(llen)).keys(1, 1, 1, "RO").about(
            "list",
            "1.0.0",
            "Counts the elements of a list.",
        ),
        Spec::new("lindex", 3, "readonly", "read list slow", checked!(lindex))
            .keys(1, 1, 1, "RO access")
            .about("list", "1.0.0", "Answers the element at an index."),
        Spec::new("lset", 4, "write denyoom", "write list slow", checked!(lset))
            .keys(1, 1, 1, "RW update")
            .about("list", "1.0.0", "Replaces the element at an index."),
        Spec::new("linsert", 5, "write denyoom", "write list slow", checked!(linsert))
            .keys(1, 1, 1, "RW insert")
            .about("list", "2.2.0", "Adds an element before or behind another one."),
        Spec::new("lrange", 4, "readonly", "read list slow", checked!(lrange))
            .keys(1, 1, 1, "RO access")
            .about("list", "1.0.0", "Answers the elements of a range."),
        Spec::new("lrem", 4, "write", "write list slow", checked!(lrem)).keys(1, 1, 1, "RW delete").about(
            "list",
            "1.0.0",
            "Removes elements that equal a value.",
        ),
        Spec::new("ltrim", 4, "write", "write list slow", checked!(ltrim)).keys(1, 1, 1, "RW delete").about(
            "list",
            "1.0.0",
            "Keeps the elements of a range only.",
        ),
        Spec::new("lpos", -3, "readonly", "read list slow", checked!(lpos)).keys(1, 1, 1, "RO access").about(
            "list",
            "6.0.6",
            "Answers where in a list a value is.",
        ),
        Spec::new("lmove", 5, "write denyoom", "write list slow", checked!(lmove))
            .keys(1, 2, 1, "RW access delete")
            .second(2, "RW insert")
            .about("list", "6.2.0", "Moves an element from an end of a list to an end of another."),
        Spec::new("rpoplpush", 3, "write denyoom", "write list slow", checked!(rpoplpush))
            .keys(1, 2, 1, "RW access delete")
            .second(2, "RW insert")
            .about("list", "1.2.0", "Moves the tail of a list to the head of another."),
        Spec::new("lmpop", -4, "write movablekeys", "write list slow", checked!(lmpop))
            .counted(1, "RW access delete")
            .about("list", "7.0.0", "Takes elements from the first list that has any."),
    ];

fn push(call: &mut Call<'_>, end: End) -> Outcome {
    let args = call.args;
    let list: &mut List = call.data.change_or_new(&args[1])?;
    args.from(2).iter().for_each(|element| list.push(end, element));
    call.reply.len(list.len());
    call.data.note(EventKind::List, pushed(end), &args[1]);
    Ok(())
}

/// Returns the name of the event for adding an element at this end.
fn pushed(end: End) -> &'static str {
    if end == End::Left { "lpush" } else { "rpush" }
}

/// Returns the name of the event for removing an element from this end.
fn popped(end: End) -> &'static str {
    if end == End::Left { "lpop" } else { "rpop" }
}

fn lpush(call: &mut Call<'_>) -> Outcome {
    push(call, End::Left)
}

fn rpush(call: &mut Call<'_>) -> Outcome {
    push(call, End::Right)
}

fn push_if_there(call: &mut Call<'_>, end: End) -> Outcome {
    let args = call.args;
    if call.data.find_to_change::<List>(&args[1])?.is_none() {
        call.reply.int(0);
        return Ok(());
    }
    push(call, end)
}

fn lpushx(call: &mut Call<'_>) -> Outcome {
    push_if_there(call, End::Left)
}

fn rpushx(call: &mut Call<'_>) -> Outcome {
    push_if_there(call, End::Right)
}

fn pop(call: &mut Call<'_>, end: End, name: &str) -> Outcome {
    let args = call.args;
    if args.len() > 3 {
        return Err(format!("wrong number of arguments for '{name}' command").into());
    }
    let count = args.get(2).map(pop_count).transpose()?;
    if call.data.find_to_change::<List>(&args[1])?.is_none() {
        match count {
            Some(_) => call.reply.null_array(),
            None => call.reply.null(),
        }
        return Ok(());
    }
    match count {
        Some(0) => call.reply.array(0),
        Some(count) => pop_some(call, &args[1], end, count)?,
        None => {
            if let Some(element) = call.data.change::<List>(&args[1])?.and_then(|l| l.pop(end)) {
                call.reply.bulk(element);
            }
            call.data.note(EventKind::List, popped(end), &args[1]);
            call.data.drop_if_empty(&args[1]);
        }
    }
    Ok(())
}

/// Removes elements from one end, and answers them as an array.
fn pop_some(call: &mut Call<'_>, key: &[u8], end: End, count: usize) -> Outcome {
    if let Some(list) = call.data.change::<List>(key)? {
        let count = count.min(list.len());
        call.reply.array(count);
        for element in (0..count).map_while(|_| list.pop(end)) {
            call.reply.bulk(element);
        }
    }
    call.data.note(EventKind::List, popped(end), key);
    call.data.drop_if_empty(key);
    Ok(())
}

fn lpop(call: &mut Call<'_>) -> Outcome {
    pop(call, End::Left, "lpop")
}

fn rpop(call: &mut Call<'_>) -> Outcome {
    pop(call, End::Right, "rpop")
}

fn llen(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let len = call.data.find::<List>(&args[1])?.map_or(0, List::len);
    call.reply.len(len);
    Ok(())
}

fn lindex(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let found = match call.data.find::<List>(&args[1])? {
        Some(list) => list.element(int(&args[2])?),
        None => None,
    };
    match found {
        Some(element) => call.reply.bulk(element),
        None => call.reply.null(),
    }
    Ok(())
}

fn lset(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let repeats = call.session().repeats;
    let list = call.data.find_to_change::<List>(&args[1])?.ok_or("no such key")?;
    let mut index = int(&args[2])?;
    if repeats && list.element(index).is_none() {
        // Redis 8 and Valkey use only the low 32 bits, and propagate the whole number.
        index = (index as i32).into();
    }
    list.element(index).ok_or("index out of range")?;
    if let Some(list) = call.data.change::<List>(&args[1])? {
        list.set(index, &args[3]);
    }
    call.data.note(EventKind::List, "lset", &args[1]);
    call.reply.ok();
    Ok(())
}

fn linsert(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let behind = match () {
        () if args.is(2, "after") => 1,
        () if args.is(2, "before") => 0,
        () => return Err(text::SYNTAX.into()),
    };
    let Some(list) = call.data.find_to_change::<List>(&args[1])? else {
        call.reply.int(0);
        return Ok(());
    };
    let Some(place) = list.elements().position(|e| *e == args[3]) else {
        call.reply.int(-1);
        return Ok(());
    };
    if let Some(list) = call.data.change::<List>(&args[1])? {
        list.insert(place + behind, &args[4]);
        call.reply.len(list.len());
    }
    call.data.note(EventKind::List, "linsert", &args[1]);
    Ok(())
}

fn lrange(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (start, end) = (int(&args[2])?, int(&args[3])?);
    let list = call.data.find::<List>(&args[1])?;
    let (from, to) = span(start, end, list.map_or(0, List::len));
    call.reply.array(to - from);
    list.into_iter().flat_map(|l| l.elements_in(from, to)).for_each(|element| call.reply.bulk(element));
    Ok(())
}

fn lrem(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let count = int(&args[2])?;
    let (from, most) = match count {
        0 => (End::Left, usize::MAX),
        ..0 => (End::Right, usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX)),
        _ => (End::Left, usize::try_from(count).unwrap_or(usize::MAX)),
    };
    let any =
        call.data.find_to_change::<List>(&args[1])?.is_some_and(|l| l.elements().any(|e| *e == args[3]));
    let mut gone = 0;
    if any && let Some(list) = call.data.change::<List>(&args[1])? {
        gone = list.remove_equal(&args[3], from, most);
        call.data.note(EventKind::List, "lrem", &args[1]);
        call.data.drop_if_empty(&args[1]);
    }
    call.reply.len(gone);
    Ok(())
}

fn ltrim(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (start, end) = (int(&args[2])?, int(&args[3])?);
    if let Some(list) = call.data.change::<List>(&args[1])? {
        let (from, to) = span(start, end, list.len());
        list.keep(from, to);
        call.data.note(EventKind::List, "ltrim", &args[1]);
        call.data.drop_if_empty(&args[1]);
    }
    call.reply.ok();
    Ok(())
}

fn lpos(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (mut rank, mut count, mut max_len) = (1, None, 0);
    let mut i = 3;
    while i < args.len() {
        let value = args.get(i + 1).ok_or(text::SYNTAX)?;
        if args.is(i, "rank") {
            rank = int(value)?;
            if rank == 0 {
                return Err(
                    "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use \
                            negative to start from the end of the list"
                        .into(),
                );
            }
            if rank == i64::MIN {
                return Err("value is out of range".into());
            }
        } else if args.is(i, "count") {
            count = Some(number(value, 0, "COUNT can't be negative")?);
        } else if args.is(i, "maxlen") {
            max_len = number(value, 0, "MAXLEN can't be negative")?;
        } else {
            return Err(text::SYNTAX.into());
        }
        i += 2;
    }
    let looks = if max_len == 0 { usize::MAX } else { max_len };
    let most = match count {
        None => 1,
        Some(0) => usize::MAX,
        Some(n) => n,
    };
    let skip = usize::try_from(rank.unsigned_abs() - 1).unwrap_or(usize::MAX);
    let mut places: Vec<usize> = Vec::new();
    if let Some(list) = call.data.find::<List>(&args[1])? {
        let is = |(_, element): &(usize, Element<'_>)| **element == args[2];
        if rank > 0 {
            let matches = list.elements().enumerate().take(looks).filter(is);
            places.extend(matches.skip(skip).take(most).map(|(i, _)| i));
        } else {
            let matches = list.elements().rev().enumerate().take(looks).filter(is);
            places.extend(matches.skip(skip).take(most).map(|(i, _)| list.len() - 1 - i));
        }
    }
    match count {
        Some(_) => {
            call.reply.array(places.len());
            places.into_iter().for_each(|place| call.reply.len(place));
        }
        None => match places.first() {
            Some(&place) => call.reply.len(place),
            None => call.reply.null(),
        },
    }
    Ok(())
}

/// Parses an argument that names an end.
pub(super) fn end(args: Args<'_>, at: usize) -> Result<End, Refusal> {
    match () {
        () if args.is(at, "left") => Ok(End::Left),
        () if args.is(at, "right") => Ok(End::Right),
        () => Err(text::SYNTAX.into()),
    }
}

/// Moves an element from list `args[1]` to list `args[2]`, and answers it.
pub(super) fn move_one(call: &mut Call<'_>, from: End, to: End) -> Outcome {
    let args = call.args;
    if call.data.find_to_change::<List>(&args[1])?.is_none() {
        call.reply.null();
        return Ok(());
    }
    call.data.find_to_change::<List>(&args[2])?;
    let Some(element) = call.data.change::<List>(&args[1])?.and_then(|l| l.pop(from)) else {
        return Ok(());
    };
    let name = |end| if end == End::Left { &b"LEFT"[..] } else { b"RIGHT" };
    // As in Redis, replicas get the command without blocking.
    match call.command.full_name {
        "rpoplpush" | "brpoplpush" => call.propagate_instead([b"RPOPLPUSH", &args[1], &args[2]]),
        _ => call.propagate_instead([b"LMOVE", &args[1], &args[2], name(from), name(to)]),
    }
    call.reply.bulk(&element);
    call.data.change_or_new::<List>(&args[2])?.push(to, element);
    call.data.note(EventKind::List, pushed(to), &args[2]);
    call.data.note(EventKind::List, popped(from), &args[1]);
    call.data.drop_if_empty(&args[1]);
    Ok(())
}

fn lmove(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    move_one(call, end(args, 3)?, end(args, 4)?)
}

fn rpoplpush(call: &mut Call<'_>) -> Outcome {
    move_one(call, End::Right, End::Left)
}

/// Reads the keys, the end and the count of a request like LMPOP. `at` is the position of the
/// number of keys.
pub(super) fn wanted_elements(args: Args<'_>, at: usize) -> Result<(Args<'_>, End, usize), Refusal> {
    let (keys, at) = counted_keys(args, at)?;
    Ok((keys, end(args, at)?, pop_option(args, at + 1)?))
}

/// Removes elements from an existing list. Answers the key and the elements.
pub(super) fn pop_many(call: &mut Call<'_>, key: &[u8], end: End, count: usize) -> Outcome {
    let count = count.min(call.data.find_to_change::<List>(key)?.map_or(0, List::len));
    call.propagate_instead([pop_name(end), key, count.to_string().as_bytes()]);
    call.reply.array(2);
    call.reply.bulk(key);
    pop_some(call, key, end, count)
}

/// Removes an element from an existing list. Answers the key and the element.
pub(super) fn pop_one(call: &mut Call<'_>, key: &[u8], end: End) -> Outcome {
    call.propagate_instead([pop_name(end), key]);
    if let Some(element) = call.data.change::<List>(key)?.and_then(|list| list.pop(end)) {
        call.reply.array(2);
        call.reply.bulk(key);
        call.reply.bulk(element);
    }
    call.data.note(EventKind::List, popped(end), key);
    call.data.drop_if_empty(key);
    Ok(())
}

/// Returns the command that removes elements from this end.
fn pop_name(end: End) -> &'static [u8] {
    if end == End::Left { b"LPOP" } else { b"RPOP" }
}

fn lmpop(call: &mut Call<'_>) -> Outcome {
    let (keys, end, count) = wanted_elements(call.args, 1)?;
    for key in keys.iter() {
        if call.data.find_to_change::<List>(key)?.is_some() {
            return pop_many(call, key, end, count);
        }
    }
    call.reply.null_array();
    Ok(())
}

/// Reads the option COUNT of LMPOP and ZMPOP, which must be the last one.
pub(super) fn pop_option(args: Args<'_>, at: usize) -> Result<usize, Refusal> {
    match args.get(at + 1) {
        None if args.len() <= at => Ok(1),
        Some(count) if args.is(at, "count") => {
            let count = number(count, 1, "count should be greater than 0")?;
            if args.len() > at + 2 { Err(text::SYNTAX.into()) } else { Ok(count) }
        }
        _ => Err(text::SYNTAX.into()),
    }
}
