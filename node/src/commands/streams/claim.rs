//! XCLAIM and XAUTOCLAIM, which give pending entries to another consumer.

use super::ids::{id, range_start};
use super::{
    group_to_change, no_key_or_group, propagate_claim, propagate_consumer, propagate_last_id, reply_entry,
    reply_id,
};
use crate::commands::collections::{Outcome, Refusal};
use crate::commands::text;
use crate::data::{Entries, EventKind, Group, Pending, StreamEntry, StreamId};
use crate::engine::{Call, Data, Propagation};
use crate::resp::{Args, Reply, parse_i64};

/// Takes pending entries for a consumer. A request begins with a key, a group and this consumer.
struct Claims<'a> {
    args: Args<'a>,
    now: i64,
    /// Entries that were delivered less than this time ago stay where they are.
    min_idle: i64,
    just_id: bool,
    reply: &'a mut Reply,
    /// Absent if the request repeats a claim. Then it is propagated as it is.
    propagation: Option<&'a mut Propagation>,
    claimed: usize,
    has_changed: bool,
    /// Whether the consumer has been created.
    is_new: bool,
}

impl<'a> Claims<'a> {
    fn new(
        args: Args<'a>,
        now: i64,
        (min_idle, just_id): (i64, bool),
        reply: &'a mut Reply,
        propagation: Option<&'a mut Propagation>,
    ) -> Self {
        let (claimed, has_changed, is_new) = (0, false, false);
        Self { args, now, min_idle, just_id, reply, propagation, claimed, has_changed, is_new }
    }

    fn may_take(&self, pending: &Pending) -> bool {
        self.min_idle == 0
            || pending.is_released()
            || self.now.saturating_sub(pending.delivered_ms) >= self.min_idle
    }

    /// Takes an entry, and writes it to the reply.
    fn take(&mut self, group: &mut Group, entry: StreamEntry<'_>, delivered_ms: i64, count: i64) {
        if self.propagation.is_none() && self.args[3].is_empty() && delivered_ms == 0 {
            // This is how an XNACK is propagated.
            group.release(entry.id, count);
        } else if self.claimed == 0 {
            let seen_ms = if self.propagation.is_some() { self.now } else { delivered_ms };
            self.is_new = group.see_consumer(&self.args[3], seen_ms);
        }
        group.assign(entry.id, &self.args[3], delivered_ms, count);
        match self.just_id {
            true => reply_id(self.reply, entry.id),
            false => reply_entry(self.reply, entry),
        }
        self.claimed += 1;
        self.propagate(group, entry.id);
    }

    /// Ends the delivery of an entry that has been deleted, if it is pending.
    fn forget(&mut self, group: &mut Group, id: StreamId) {
        if group.get_pending(id).is_some() {
            self.propagate(group, id);
            group.acknowledge(id);
        }
    }

    fn propagate(&mut self, group: &Group, id: StreamId) {
        self.has_changed = true;
        if let Some(propagation) = &mut self.propagation {
            propagate_claim(propagation, &self.args[1], &self.args[2], group, id);
        }
    }

    /// Raises the id of the last entry that the group has delivered.
    fn raise_last_id(&mut self, entries: &Entries, group: &mut Group, id: StreamId) {
        self.has_changed = true;
        match &mut self.propagation {
            Some(propagation) => {
                group.last_id = id;
                propagate_last_id(propagation, &self.args[1], &self.args[2], group);
            }
            // XREADGROUP has delivered this entry on another server.
            None => group.note_delivered(entries, id),
        }
    }

    /// Notes that the consumer has asked, unless its claims with the time `delivered_ms` say that. A
    /// repeated claim creates no consumer without an entry: its writer either sends that separately,
    /// or has not created one.
    fn see_consumer(&mut self, group: &mut Group, delivered_ms: i64) {
        let (args, now) = (self.args, self.now);
        let Some(propagation) = &mut self.propagation else { return };
        let known_ms = match self.claimed {
            0 => group.consumer(&args[3]).map(|consumer| consumer.seen_ms),
            _ => Some(delivered_ms),
        };
        if known_ms != Some(now) {
            let is_new = group.see_consumer(&args[3], now);
            propagate_consumer(propagation, [&args[1], &args[2], &args[3]], is_new, now);
            self.is_new |= is_new;
            self.has_changed |= is_new;
        }
    }

    /// Notes the changes after all claims.
    fn finish(self, data: &mut Data) {
        if self.has_changed {
            data.db().count_change();
        }
        if self.is_new {
            data.note(EventKind::Stream, "xgroup-createconsumer", &self.args[1]);
        }
    }
}

/// The ids and the options of XCLAIM.
struct Request {
    min_idle: i64,
    ids: Vec<StreamId>,
    delivered_ms: i64,
    /// How often the entries have been delivered, if it is given (RETRYCOUNT).
    count: Option<i64>,
    /// Whether entries that are not pending are claimed too.
    force: bool,
    /// Whether FORCE stands twice in a repeated request, which is then a part of the copy of a stream.
    is_copy: bool,
    just_id: bool,
    last_id: StreamId,
}

impl Request {
    /// Parses the arguments behind the consumer. `repeats` says whether the time is that of another
    /// server, which may have another clock.
    fn parse(args: Args<'_>, now: i64, repeats: bool) -> Result<Self, Refusal> {
        let min_idle = parse_i64(&args[4]).ok_or("Invalid min-idle-time argument for XCLAIM")?;
        let ids: Vec<StreamId> = args.from(5).iter().map_while(|arg| id(arg).ok()).collect();
        let (mut delivered, mut count, mut force, mut just_id) = (None, None, false, false);
        let (mut last_id, mut is_copy, mut i) = (StreamId::MIN, false, 5 + ids.len());
        while i < args.len() {
            let value = args.get(i + 1);
            i += match value {
                _ if args.is(i, "force") => {
                    (is_copy, force) = (force && repeats, true);
                    1
                }
                _ if args.is(i, "justid") => {
                    just_id = true;
                    1
                }
                Some(value) if args.is(i, "idle") => {
                    let idle = parse_i64(value).ok_or("Invalid IDLE option argument for XCLAIM")?;
                    delivered = Some(now.saturating_sub(idle));
                    2
                }
                Some(value) if args.is(i, "time") => {
                    delivered = Some(parse_i64(value).ok_or("Invalid TIME option argument for XCLAIM")?);
                    2
                }
                Some(value) if args.is(i, "retrycount") => {
                    let given = parse_i64(value).ok_or("Invalid RETRYCOUNT option argument for XCLAIM")?;
                    count = Some(given).filter(|count| *count >= 0);
                    2
                }
                Some(value) if args.is(i, "lastid") => {
                    last_id = id(value)?;
                    2
                }
                _ => return Err([b"Unrecognized XCLAIM option '", &args[i], b"'"].concat().into()),
            };
        }
        // Clients can have a wrong clock, so a time that cannot be right is no error.
        let delivered = delivered.filter(|time| repeats || (0..=now).contains(time));
        let (min_idle, delivered_ms) = (min_idle.max(0), delivered.unwrap_or(now));
        Ok(Self { min_idle, ids, delivered_ms, count, force, is_copy, just_id, last_id })
    }

    /// Restores pending entries, even deleted ones. Without an id it restores the time of the consumer.
    fn restore(&self, group: &mut Group, consumer: &[u8]) {
        group.see_consumer(consumer, self.delivered_ms);
        self.ids
            .iter()
            .for_each(|id| group.assign(*id, consumer, self.delivered_ms, self.count.unwrap_or(1)));
    }
}

pub(super) fn xclaim(call: &mut Call<'_>) -> Outcome {
    let (args, now, repeats) = (call.args, call.data.now_ms, call.session().repeats);
    let found = group_to_change(call.data, &args[1], &args[2])?;
    let (entries, group) = found.ok_or_else(|| no_key_or_group(&args[1], &args[2]))?;
    let request = Request::parse(args, now, repeats)?;
    if request.is_copy {
        request.restore(group, &args[3]);
        call.data.db().count_change();
        call.reply.array(0);
        return Ok(());
    }
    let (mark, reply) = (call.reply.mark(), &mut *call.reply);
    let propagation = (!repeats).then_some(&mut call.control.propagation);
    let mut claims = Claims::new(args, now, (request.min_idle, request.just_id), reply, propagation);
    if request.last_id > group.last_id {
        claims.raise_last_id(entries, group, request.last_id);
    }
    for id in request.ids {
        let Some(entry) = entries.get(id) else {
            claims.forget(group, id);
            continue;
        };
        let pending = group.get_pending(id);
        if pending.map_or(request.force, |pending| claims.may_take(pending)) {
            let before = pending.map_or(1, |pending| pending.count);
            let next = if request.just_id { before } else { before.saturating_add(1) };
            claims.take(group, entry, request.delivered_ms, request.count.unwrap_or(next));
        }
    }
    claims.see_consumer(group, request.delivered_ms);
    let claimed = claims.claimed;
    claims.reply.in_front(mark, |reply| reply.array(claimed));
    claims.finish(call.data);
    Ok(())
}

/// Parses the options of XAUTOCLAIM. Returns the largest number of entries, and whether only their
/// ids are wanted.
fn auto_options(args: Args<'_>) -> Result<(i64, bool), Refusal> {
    const MOST: i64 = i64::MAX / 16;
    let (mut count, mut just_id, mut i) = (100, false, 6);
    while i < args.len() {
        if args.is(i, "justid") {
            just_id = true;
        } else if args.is(i, "count") && i + 1 < args.len() {
            i += 1;
            let given = parse_i64(&args[i]).filter(|count| (1..=MOST).contains(count));
            count = given.ok_or("COUNT must be > 0")?;
        } else {
            return Err(text::SYNTAX.into());
        }
        i += 1;
    }
    Ok((count, just_id))
}

pub(super) fn xautoclaim(call: &mut Call<'_>) -> Outcome {
    let (args, now) = (call.args, call.data.now_ms);
    let min_idle = parse_i64(&args[4]).ok_or("Invalid min-idle-time argument for XAUTOCLAIM")?.max(0);
    let start = range_start(&args[5])?;
    let (mut count, just_id) = auto_options(args)?;
    let found = group_to_change(call.data, &args[1], &args[2])?;
    let (entries, group) = found.ok_or_else(|| no_key_or_group(&args[1], &args[2]))?;
    let (mark, reply) = (call.reply.mark(), &mut *call.reply);
    let propagation = Some(&mut call.control.propagation);
    let mut claims = Claims::new(args, now, (min_idle, just_id), reply, propagation);
    let (mut next, mut deleted) = (Some(start), Vec::new());
    // To pass entries that may not be claimed yet takes time too.
    let steps = count * 10;
    for _ in 0..steps {
        let Some((id, pending)) = next.filter(|_| count > 0).and_then(|next| group.pending(next).next())
        else {
            break;
        };
        next = id.successor();
        match entries.get(id) {
            None => {
                claims.forget(group, id);
                deleted.push(id);
            }
            Some(entry) if claims.may_take(pending) => {
                let before = pending.count;
                let delivered = if just_id { before } else { before.saturating_add(1) };
                claims.take(group, entry, now, delivered);
            }
            Some(_) => continue,
        }
        count -= 1;
    }
    let next = next.and_then(|next| group.pending(next).next()).map(|(id, _)| id);
    claims.see_consumer(group, now);
    let claimed = claims.claimed;
    claims.reply.in_front(mark, |reply| {
        reply.array(3);
        reply_id(reply, next.unwrap_or_default());
        reply.array(claimed);
    });
    claims.reply.array(deleted.len());
    deleted.into_iter().for_each(|id| reply_id(claims.reply, id));
    claims.finish(call.data);
    Ok(())
}
