//! XREAD and XREADGROUP, which can wait for new entries.

use std::borrow::Cow;

use super::ids::id;
use super::{
    group_to_change, propagate_claim, propagate_consumer, propagate_last_id, reply_entries, reply_entry,
    reply_id,
};
use crate::commands::collections::{Outcome, Refusal, int};
use crate::commands::text;
use crate::data::{Entries, EventKind, Group, Stream, StreamEntry, StreamId, Typed};
use crate::engine::{Awaited, Call};
use crate::resp::{Args, OwnedArgs, Protocol, Reply, parse_i64};

/// Stands for `>`: entries that the group has not delivered yet.
const NEW: StreamId = StreamId::MAX;

/// A request for the entries of several streams.
struct Request<'a> {
    keys: Args<'a>,
    /// The ids behind which the streams are read.
    ids: Args<'a>,
    /// The largest number of entries from a stream, or 0 for any number.
    count: usize,
    /// Whether the client waits if there is nothing (BLOCK), and until when.
    waits: bool,
    until_ms: Option<i64>,
    /// The group, and the consumer that gets the entries.
    group: Option<(&'a [u8], &'a [u8])>,
    /// Whether the entries do not become pending (NOACK).
    no_ack: bool,
}

fn only_with_group(option: &str) -> Refusal {
    format!("The {option} option is only supported by XREADGROUP. You called XREAD instead.").into()
}

impl<'a> Request<'a> {
    fn parse(call: &Call<'a>) -> Result<Self, Refusal> {
        const UNBALANCED: &str =
            "Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.";
        const UNBALANCED_IN_GROUP: &str =
            "Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.";
        let (args, of_group) = (call.args, call.command.full_name == "xreadgroup");
        let (keys, ids) = (args.slice(0, 0), args.slice(0, 0));
        let mut request =
            Self { keys, ids, count: 0, waits: false, until_ms: None, group: None, no_ack: false };
        let mut i = 1;
        let streams = loop {
            i += match args.get(i + 1) {
                Some(time) if args.is(i, "block") => {
                    let ms = parse_i64(time).ok_or("timeout is not an integer or out of range")?;
                    if ms < 0 {
                        return Err("timeout is negative".into());
                    }
                    // A time beyond the range of the clock means never.
                    request.until_ms =
                        Some(ms).filter(|ms| *ms > 0).and_then(|ms| ms.checked_add(call.data.now_ms));
                    request.waits = true;
                    2
                }
                Some(count) if args.is(i, "count") => {
                    request.count = usize::try_from(int(count)?).unwrap_or(0);
                    2
                }
                Some(_) if args.is(i, "streams") => break args.from(i + 1),
                Some(name) if args.is(i, "group") && i + 2 < args.len() => {
                    if !of_group {
                        return Err(only_with_group("GROUP"));
                    }
                    request.group = args.get(i + 2).map(|consumer| (name, consumer));
                    3
                }
                _ if args.is(i, "noack") => {
                    if !of_group {
                        return Err(only_with_group("NOACK"));
                    }
                    request.no_ack = true;
                    1
                }
                _ => return Err(text::SYNTAX.into()),
            };
        };
        if !streams.len().is_multiple_of(2) {
            return Err(if of_group { UNBALANCED_IN_GROUP } else { UNBALANCED }.into());
        }
        if of_group && request.group.is_none() {
            return Err("Missing GROUP option for XREADGROUP".into());
        }
        let half = streams.len() / 2;
        Ok(Self { keys: streams.slice(0, half), ids: streams.from(half), ..request })
    }

    /// Returns the ids behind which the streams are read.
    fn positions(&self, call: &mut Call<'_>) -> Result<Vec<StreamId>, Refusal> {
        const NO_LAST: &str = "The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this \
                               consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would \
                               just return an empty result set.";
        const NO_NEW: &str = "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> \
                              option.";
        let mut positions = Vec::with_capacity(self.ids.len());
        for (key, text) in self.keys.iter().zip(self.ids.iter()) {
            let stream = call.data.find::<Stream>(key)?;
            if let Some((name, _)) = self.group
                && stream.is_none_or(|stream| stream.group(name).is_none())
            {
                let (middle, end) = (b"' or consumer group '", b"' in XREADGROUP with GROUP option");
                return Err([b"-NOGROUP No such key '", key, middle, name, end].concat().into());
            }
            positions.push(match text {
                b"$" if self.group.is_some() => return Err(NO_LAST.into()),
                b"$" => stream.map(|stream| stream.entries.last_id()).unwrap_or_default(),
                b"+" if self.group.is_none() => {
                    let last = stream.and_then(|stream| stream.entries.last());
                    let before = last.and_then(|entry| entry.id.predecessor());
                    before.or(stream.map(|stream| stream.entries.last_id())).unwrap_or_default()
                }
                b">" if self.group.is_none() => return Err(NO_NEW.into()),
                b">" => NEW,
                _ => id(text)?,
            });
        }
        Ok(positions)
    }

    /// Writes the name of a stream and its entries behind `after`. Returns false if there is nothing.
    /// The consumer counts as seen even then, unless the client `has_waited`.
    fn answer(
        &self,
        call: &mut Call<'_>,
        key: &[u8],
        after: StreamId,
        has_waited: bool,
    ) -> Result<bool, Refusal> {
        let (now, propagation) = (call.data.now_ms, &mut call.control.propagation);
        let Some((name, consumer)) = self.group else {
            let stream = call.data.find::<Stream>(key)?;
            let Some(stream) = stream.filter(|stream| newest(&stream.entries) > after) else {
                return Ok(false);
            };
            name_head(call.reply, key);
            reply_entries(call.reply, behind(&stream.entries, after).take(self.most()));
            return Ok(true);
        };
        let Some((entries, group)) = group_to_change(call.data, key, name)? else { return Ok(false) };
        let has_answer = after != NEW || newest(entries) > group.last_id;
        if has_answer {
            name_head(call.reply, key);
        } else if has_waited {
            return Ok(false);
        }
        let was_seen_now = group.consumer(consumer).is_some_and(|consumer| consumer.seen_ms == now);
        let is_new = group.see_consumer(consumer, now);
        let mut delivered = 0;
        if after != NEW {
            for id in self.answer_pending(call.reply, entries, group, after) {
                group.deliver_again(id, now);
                propagate_claim(propagation, key, name, group, id);
                delivered += 1;
            }
        } else if has_answer {
            let mark = call.reply.mark();
            for entry in behind(entries, group.last_id).take(self.most()) {
                group.deliver_next(entries, entry.id);
                if !self.no_ack {
                    group.assign(entry.id, consumer, now, 1);
                    propagate_claim(propagation, key, name, group, entry.id);
                }
                reply_entry(call.reply, entry);
                delivered += 1;
            }
            call.reply.in_front(mark, |reply| reply.array(delivered));
        }
        let skips_claims = self.no_ack && after == NEW;
        if !was_seen_now && (skips_claims || delivered == 0) {
            propagate_consumer(propagation, [key, name, consumer], is_new, now);
        }
        // A replica of Redis or Valkey does not count the entries of an XCLAIM as read.
        if after == NEW && delivered > 0 {
            propagate_last_id(propagation, key, name, group);
        }
        if is_new || delivered > 0 {
            call.data.db().count_change();
        }
        if is_new {
            call.data.note(EventKind::Stream, "xgroup-createconsumer", key);
        }
        Ok(has_answer)
    }

    /// Answers entries that are pending for the consumer. Deleted ones have no fields. Returns the ids
    /// of the others.
    fn answer_pending(
        &self,
        reply: &mut Reply,
        entries: &Entries,
        group: &Group,
        after: StreamId,
    ) -> Vec<StreamId> {
        let consumer = self.group.and_then(|(_, consumer)| group.consumer(consumer));
        let pending = consumer.into_iter().flat_map(|consumer| consumer.pending(after));
        let ids: Vec<StreamId> = pending.filter(|id| *id > after).take(self.most()).collect();
        let mut delivered = Vec::with_capacity(ids.len());
        reply.array(ids.len());
        for id in ids {
            match entries.get(id) {
                Some(entry) => {
                    reply_entry(reply, entry);
                    delivered.push(id);
                }
                None => {
                    reply.array(2);
                    reply_id(reply, id);
                    reply.null_array();
                }
            }
        }
        delivered
    }

    fn most(&self) -> usize {
        if self.count == 0 { usize::MAX } else { self.count }
    }
}

/// Returns the id of the last entry that is not deleted.
fn newest(entries: &Entries) -> StreamId {
    entries.last().map_or(StreamId::MIN, |entry| entry.id)
}

/// Returns the entries behind an id.
fn behind(entries: &Entries, id: StreamId) -> impl Iterator<Item = StreamEntry<'_>> {
    entries.range(id, StreamId::MAX).filter(move |entry| entry.id > id)
}

/// Writes the head of the entries of all streams.
fn head(reply: &mut Reply, streams: usize) {
    match reply.protocol {
        Protocol::Resp2 => reply.array(streams),
        Protocol::Resp3 => reply.map(streams),
    }
}

/// Writes the head of the entries of one stream.
fn name_head(reply: &mut Reply, key: &[u8]) {
    if reply.protocol == Protocol::Resp2 {
        reply.array(2);
    }
    reply.bulk(key);
}

pub(super) fn xread(call: &mut Call<'_>) -> Outcome {
    let request = Request::parse(call)?;
    let positions = request.positions(call)?;
    let (mark, mut found) = (call.reply.mark(), 0);
    for (key, after) in request.keys.iter().zip(&positions) {
        found += usize::from(request.answer(call, key, *after, false)?);
    }
    if found > 0 {
        call.reply.in_front(mark, |reply| head(reply, found));
    } else if request.waits && call.may_wait() {
        // The streams grow while the client waits, so its request gets ids in place of `$` and `+`.
        let ids = request.ids.iter().zip(positions).map(|(text, id)| match text {
            b"$" | b"+" => Cow::Owned(id.to_text().into_bytes()),
            _ => Cow::Borrowed(text),
        });
        let others = call.args.slice(0, call.args.len() - ids.len());
        let settled = OwnedArgs::new(others.iter().map(Cow::Borrowed).chain(ids));
        let awaited = (Awaited::Stream, request.group.map(|(name, _)| name));
        call.wait_for(settled, request.keys, awaited, request.until_ms, serve);
    } else {
        call.reply.null_array();
    }
    Ok(())
}

/// Serves a waiting client after its stream has changed or has gone.
fn serve(call: &mut Call<'_>, key: &[u8]) -> bool {
    let served = try_to_serve(call, key);
    served.unwrap_or_else(|refusal| {
        call.reply.error(refusal.text());
        true
    })
}

/// Answers the entries for which a client has waited. Returns false if there are none, and an error
/// if there can be none any more (blocked.c `serveClientsBlockedOnStreamKey`).
fn try_to_serve(call: &mut Call<'_>, key: &[u8]) -> Result<bool, Refusal> {
    /// The largest number of entries if the request does not limit it.
    const MOST: usize = 1000;
    let mut request = Request::parse(call)?;
    if request.count == 0 {
        request.count = MOST;
    }
    let now = call.data.now_ms;
    let stream = call.data.db().get_unexpired(key, now).and_then(Stream::of);
    match (stream, request.group) {
        (None, None) => return Ok(false),
        (None, Some(_)) => return Err("-UNBLOCKED the stream key no longer exists".into()),
        (Some(stream), Some((name, _))) if stream.group(name).is_none() => {
            return Err("-NOGROUP the consumer group this client was blocked on no longer exists".into());
        }
        (Some(_), _) => {}
    }
    let after = match request.keys.iter().position(|name| name == key) {
        Some(at) if request.group.is_none() => id(&request.ids[at])?,
        _ => NEW,
    };
    let mark = call.reply.mark();
    let is_served = request.answer(call, key, after, true)?;
    if is_served {
        call.reply.in_front(mark, |reply| head(reply, 1));
    }
    Ok(is_served)
}
