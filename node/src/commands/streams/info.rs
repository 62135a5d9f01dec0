//! XINFO (t_stream.c `xinfoCommand`).

use super::{no_group, reply_entries, reply_entry, reply_id};
use crate::commands::collections::{Outcome, Refusal, int};
use crate::commands::wrong_subcommand;
use crate::data::{Consumer, Group, Stream, StreamId};
use crate::engine::{Call, Data};
use crate::resp::{Args, Reply};

fn find<'d>(data: &'d mut Data, args: Args<'_>) -> Result<&'d Stream, Refusal> {
    data.find::<Stream>(&args[2])?.ok_or_else(|| "no such key".into())
}

fn reply_int(reply: &mut Reply, name: &str, n: usize) {
    reply.bulk(name);
    reply.len(n);
}

/// Writes a number that may be unknown.
fn reply_count(reply: &mut Reply, name: &str, count: Option<i64>) {
    reply.bulk(name);
    match count {
        Some(count) => reply.int(count),
        None => reply.null(),
    }
}

fn reply_named_id(reply: &mut Reply, name: &str, id: StreamId) {
    reply.bulk(name);
    reply_id(reply, id);
}

pub(super) fn consumers(call: &mut Call<'_>) -> Outcome {
    let (args, now) = (call.args, call.data.now_ms);
    let group = find(call.data, args)?.group(&args[3]).ok_or_else(|| no_group(&args[3], &args[2]))?;
    let reply = &mut *call.reply;
    reply.array(group.real_consumers().count());
    for (name, consumer) in group.real_consumers() {
        reply.map(3);
        reply.bulk("name");
        reply.bulk(name);
        reply_int(reply, "pending", consumer.pending_len());
        reply.bulk("idle");
        reply.int(now.saturating_sub(consumer.seen_ms).max(0));
    }
    Ok(())
}

pub(super) fn groups(call: &mut Call<'_>) -> Outcome {
    let stream = find(call.data, call.args)?;
    let reply = &mut *call.reply;
    reply.array(stream.groups().len());
    for (name, group) in stream.groups() {
        reply.map(6);
        reply.bulk("name");
        reply.bulk(name);
        reply_int(reply, "consumers", group.real_consumers().count());
        reply_int(reply, "pending", group.pending_len());
        reply_named_id(reply, "last-delivered-id", group.last_id);
        reply_count(reply, "entries-read", group.entries_read);
        reply_count(reply, "lag", group.lag(&stream.entries));
    }
    Ok(())
}

/// Parses `[FULL [COUNT count]]`. Returns the largest number of entries in each list, or `None`
/// without FULL.
fn full(args: Args<'_>) -> Result<Option<usize>, Refusal> {
    const USUAL: usize = 10;
    let is_full = args.is(3, "full");
    Ok(match args.len() {
        3 => None,
        4 if is_full => Some(USUAL),
        6 if is_full && args.is(4, "count") => Some(match int(&args[5])? {
            0 => usize::MAX,
            count => usize::try_from(count).unwrap_or(USUAL),
        }),
        _ => return Err(wrong_subcommand(args).into()),
    })
}

pub(super) fn stream(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let stream = find(call.data, args)?;
    let full = full(args)?;
    let (reply, entries) = (&mut *call.reply, &stream.entries);
    reply.map(if full.is_some() { 9 } else { 10 });
    reply_int(reply, "length", entries.len());
    reply_int(reply, "radix-tree-keys", entries.blocks());
    // Redis has another number if the ids of the blocks have little in common.
    reply_int(reply, "radix-tree-nodes", entries.blocks() + 1);
    reply_named_id(reply, "last-generated-id", entries.last_id());
    reply_named_id(reply, "max-deleted-entry-id", entries.max_deleted());
    reply_count(reply, "entries-added", Some(entries.added()));
    reply_named_id(reply, "recorded-first-entry-id", entries.first_id());
    if let Some(most) = full {
        reply.bulk("entries");
        reply_entries(reply, entries.range(StreamId::MIN, StreamId::MAX).take(most));
        reply.bulk("groups");
        reply.array(stream.groups().len());
        stream.groups().for_each(|(name, group)| full_group(reply, stream, name, group, most));
        return Ok(());
    }
    reply_int(reply, "groups", stream.groups().len());
    let first = entries.range(StreamId::MIN, StreamId::MAX).next();
    for (name, entry) in [("first-entry", first), ("last-entry", entries.last())] {
        reply.bulk(name);
        match entry {
            Some(entry) => reply_entry(reply, entry),
            None => reply.null(),
        }
    }
    Ok(())
}

fn full_group(reply: &mut Reply, stream: &Stream, name: &[u8], group: &Group, most: usize) {
    reply.map(7);
    reply.bulk("name");
    reply.bulk(name);
    reply_named_id(reply, "last-delivered-id", group.last_id);
    reply_count(reply, "entries-read", group.entries_read);
    reply_count(reply, "lag", group.lag(&stream.entries));
    reply_int(reply, "pel-count", group.pending_len());
    reply.bulk("pending");
    reply.array(group.pending_len().min(most));
    for (id, pending) in group.pending(StreamId::MIN).take(most) {
        reply.array(4);
        reply_id(reply, id);
        reply.bulk(pending.consumer());
        reply.int(pending.delivered_ms);
        reply.int(pending.count);
    }
    reply.bulk("consumers");
    reply.array(group.real_consumers().count());
    group.real_consumers().for_each(|(name, consumer)| full_consumer(reply, group, name, consumer, most));
}

fn full_consumer(reply: &mut Reply, group: &Group, name: &[u8], consumer: &Consumer, most: usize) {
    reply.map(4);
    reply.bulk("name");
    reply.bulk(name);
    reply_count(reply, "seen-time", Some(consumer.seen_ms));
    reply_int(reply, "pel-count", consumer.pending_len());
    reply.bulk("pending");
    reply.array(consumer.pending_len().min(most));
    for id in consumer.pending(StreamId::MIN).take(most) {
        let (delivered_ms, count) =
            group.get_pending(id).map_or((0, 0), |pending| (pending.delivered_ms, pending.count));
        reply.array(3);
        reply_id(reply, id);
        reply.int(delivered_ms);
        reply.int(count);
    }
}
