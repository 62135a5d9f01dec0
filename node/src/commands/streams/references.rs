//! Deletes and releases entries with regard to the groups that refer to them: XDELEX, XACKDEL, XNACK,
//! and the options DELREF and ACKED of XADD and XTRIM (t_stream.c of Redis 8.8).
//!
//! Their effects are propagated as XACK, XDEL and XCLAIM, which Redis 7.0 and Valkey have too.

use super::ids::ids;
use super::{group_to_change, no_key_or_group, propagate_claim};
use crate::commands::collections::{Outcome, Refusal, int, number};
use crate::commands::text;
use crate::data::{EventKind, Stream, StreamId};
use crate::engine::{Call, Propagation};
use crate::resp::Args;

/// What a deletion does about the groups that refer to an entry.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum References {
    /// The entry stays pending (KEEPREF).
    #[default]
    Keep,
    /// No group has the entry pending afterwards (DELREF).
    Delete,
    /// The entry stays until all groups have read and acknowledged it (ACKED).
    Wait,
}

impl References {
    /// Returns the option at position `i`, if it is one of these.
    pub(super) fn parse(args: Args<'_>, i: usize) -> Option<Self> {
        let all = [("keepref", Self::Keep), ("delref", Self::Delete), ("acked", Self::Wait)];
        all.into_iter().find(|(word, _)| args.is(i, word)).map(|(_, option)| option)
    }

    /// Returns whether an entry may be deleted.
    pub(super) fn allow(self, stream: &Stream, id: StreamId) -> bool {
        self != Self::Wait
            || stream.groups().all(|(_, group)| id <= group.last_id && group.get_pending(id).is_none())
    }
}

/// Acknowledges an entry in all groups. Returns whether it was pending in one.
pub(super) fn acknowledge_everywhere(
    stream: &mut Stream,
    key: &[u8],
    id: StreamId,
    propagation: &mut Propagation,
) -> bool {
    let mut was_pending = false;
    for (name, group) in stream.groups_mut() {
        if group.acknowledge(id) {
            was_pending = true;
            propagation.instead([b"XACK", key, name, id.to_text().as_bytes()]);
        }
    }
    was_pending
}

/// Parses `[KEEPREF|DELREF|ACKED] IDS count id ...` in any order. The ids are not parsed yet.
fn options(args: Args<'_>) -> Result<(References, Args<'_>), Refusal> {
    let (mut references, mut named, mut i) = (None, None, 0);
    while i < args.len() {
        if let Some(option) = References::parse(args, i).filter(|_| references.is_none()) {
            references = Some(option);
            i += 1;
        } else if args.is(i, "ids") && i + 1 < args.len() {
            let count = number(&args[i + 1], 1, "Number of IDs must be a positive integer")?;
            if count > args.len() - i - 2 {
                return Err("The `numids` parameter must match the number of arguments".into());
            }
            named = Some(args.slice(i + 2, count));
            i += 2 + count;
        } else {
            return Err(text::SYNTAX.into());
        }
    }
    Ok((references.unwrap_or_default(), named.ok_or("IDS option is required")?))
}

pub(super) fn xdelex(call: &mut Call<'_>) -> Outcome {
    delete(call, None)
}

pub(super) fn xackdel(call: &mut Call<'_>) -> Outcome {
    let group = call.args.get(2);
    delete(call, group)
}

/// Deletes entries. With a `group`, only those that are pending there, after it has acknowledged them.
fn delete(call: &mut Call<'_>, group: Option<&[u8]>) -> Outcome {
    const MISSING: i64 = -1;
    const DELETED: i64 = 1;
    const REFERRED_TO: i64 = 2;
    let args = call.args;
    let (key, propagation) = (&args[1], &mut call.control.propagation);
    let stream = call.data.change_silently::<Stream>(key)?;
    let (references, named) = options(args.from(2 + usize::from(group.is_some())))?;
    let Some(stream) = stream.filter(|stream| group.is_none_or(|name| stream.group(name).is_some())) else {
        call.reply.array(named.len());
        named.iter().for_each(|_| call.reply.int(MISSING));
        return Ok(());
    };
    let (named, mut has_acknowledged, mut has_deleted) = (ids(named)?, false, false);
    call.reply.array(named.len());
    for id in named {
        if let Some(name) = group {
            if !stream.group_mut(name).is_some_and(|(_, group)| group.acknowledge(id)) {
                call.reply.int(MISSING);
                continue;
            }
            has_acknowledged = true;
            propagation.instead([b"XACK", key, name, id.to_text().as_bytes()]);
        }
        if !references.allow(stream, id) {
            call.reply.int(REFERRED_TO);
            continue;
        }
        has_acknowledged |=
            references == References::Delete && acknowledge_everywhere(stream, key, id, propagation);
        let is_deleted = stream.entries.delete(id);
        if is_deleted {
            has_deleted = true;
            propagation.instead([b"XDEL", key, id.to_text().as_bytes()]);
        }
        call.reply.int(if is_deleted || group.is_some() { DELETED } else { MISSING });
    }
    if has_deleted {
        call.data.db().changed(key);
        call.data.note(EventKind::Stream, "xdel", key);
    } else if has_acknowledged {
        call.data.db().count_change();
    }
    Ok(())
}

/// Runs `XNACK key group SILENT|FAIL|FATAL IDS count id ... [RETRYCOUNT count] [FORCE]`.
pub(super) fn xnack(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (key, name) = (&args[1], &args[2]);
    let (entries, group) =
        group_to_change(call.data, key, name)?.ok_or_else(|| no_key_or_group(key, name))?;
    let deliveries: fn(i64) -> i64 = match () {
        () if args.is(3, "silent") => |count| (count - 1).max(0),
        () if args.is(3, "fail") => |count| count,
        () if args.is(3, "fatal") => |_| i64::MAX,
        () => return Err("mode must be SILENT, FAIL, or FATAL".into()),
    };
    let (mut named, mut given, mut force, mut i) = (None, None, false, 4);
    while i < args.len() {
        i += match args.get(i + 1) {
            _ if args.is(i, "force") => {
                force = true;
                1
            }
            Some(count) if args.is(i, "retrycount") => {
                given = Some(
                    Some(int(count)?).filter(|n| *n >= 0).ok_or("Invalid RETRYCOUNT value, must be >= 0")?,
                );
                2
            }
            Some(count) if args.is(i, "ids") => {
                let count = number(count, 1, "numids must be a positive integer")?;
                if count > args.len() - i - 2 {
                    return Err("number of IDs doesn't match numids".into());
                }
                named = Some(args.slice(i + 2, count));
                2 + count
            }
            _ => return Err([b"Unrecognized XNACK option '", &args[i], b"'"].concat().into()),
        };
    }
    let (propagation, mut released) = (&mut call.control.propagation, 0);
    for id in ids(named.ok_or("syntax error, expected IDS keyword")?)? {
        let exists = entries.get(id).is_some();
        let before = group.get_pending(id).map(|pending| pending.count);
        let Some(before) = before.or((force && exists).then_some(0)) else { continue };
        let count = given.unwrap_or_else(|| deliveries(before));
        group.release(id, count);
        released += 1;
        if exists {
            propagate_claim(propagation, key, name, group, id);
        } else {
            // XCLAIM would acknowledge an entry that has been deleted.
            let (id, count) = (id.to_text(), count.to_string());
            propagation.instead([
                b"XNACK",
                key,
                name,
                b"FAIL",
                b"IDS",
                b"1",
                id.as_bytes(),
                b"RETRYCOUNT",
                count.as_bytes(),
            ]);
        }
    }
    if released > 0 {
        call.data.db().count_change();
    }
    call.reply.len(released);
    Ok(())
}
