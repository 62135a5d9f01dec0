//! Streams (t_stream.c). Consumer groups are in `groups.rs`, `claim.rs` and `read.rs`.

mod claim;
mod entries;
mod groups;
mod ids;
mod info;
pub(super) mod producers;
mod read;
mod references;

use super::collections::Refusal;
use super::{Spec, help};
use crate::data::{Entries, Group, StrRef, Stream, StreamEntry, StreamId, WrongType};
use crate::engine::{Call, Data, Propagation};
use crate::resp::Reply;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("xack", -4, "write fast", "write stream fast", checked!(groups::xack))
        .keys(1, 1, 1, "RW update")
        .about("stream", "5.0.0", "Marks entries as processed by a consumer group."),
    Spec::new("xackdel", -6, "write fast", "write stream fast", checked!(references::xackdel))
        .keys(1, 1, 1, "RW update delete")
        .about("stream", "8.2.0", "Marks entries as processed by a consumer group, and deletes them."),
    Spec::new("xadd", -5, "write denyoom fast", "write stream fast", checked!(entries::xadd))
        .keys(1, 1, 1, "RW update")
        .tips("nondeterministic_output")
        .about("stream", "5.0.0", "Adds an entry to a stream."),
    Spec::new("xautoclaim", -6, "write fast", "write stream fast", checked!(claim::xautoclaim))
        .keys(1, 1, 1, "RW delete")
        .tips("nondeterministic_output")
        .about("stream", "6.2.0", "Gives entries that are pending for long to another consumer."),
    Spec::new("xcfgset", -2, "write fast", "write stream fast", checked!(producers::xcfgset))
        .keys(1, 1, 1, "RW update")
        .about("stream", "8.6.0", "Sets how long a stream remembers the messages of idempotent producers."),
    Spec::new("xclaim", -6, "write fast", "write stream fast", checked!(claim::xclaim))
        .keys(1, 1, 1, "RW update")
        .tips("nondeterministic_output")
        .about("stream", "5.0.0", "Gives pending entries to another consumer."),
    Spec::new("xdel", -3, "write fast", "write stream fast", checked!(entries::xdel))
        .keys(1, 1, 1, "RW delete")
        .about("stream", "5.0.0", "Deletes entries of a stream."),
    Spec::new("xdelex", -5, "write fast", "write stream fast", checked!(references::xdelex))
        .keys(1, 1, 1, "RW delete")
        .about("stream", "8.2.0", "Deletes entries of a stream with regard to its consumer groups."),
    Spec::new("xgroup", -2, "", "slow", xgroup_help)
        .about("stream", "5.0.0", "Manages consumer groups.")
        .subs(XGROUP_SUBS),
    Spec::new("xidmprecord", 5, "write denyoom fast", "write stream fast", checked!(producers::xidmprecord))
        .keys(1, 1, 1, "RW update")
        .about("stream", "8.6.0", "Remembers the message of an idempotent producer, if a master sends it."),
    Spec::new("xinfo", -2, "", "slow", xinfo_help)
        .about("stream", "5.0.0", "Describes streams and consumer groups.")
        .subs(XINFO_SUBS),
    Spec::new("xlen", 2, "readonly fast", "read stream fast", checked!(entries::xlen))
        .keys(1, 1, 1, "RO")
        .about("stream", "5.0.0", "Counts the entries of a stream."),
    Spec::new("xnack", -7, "write fast", "write stream fast", checked!(references::xnack))
        .keys(1, 1, 1, "RW update")
        .about(
            "stream",
            "8.8.0",
            "Takes pending entries from their consumers, so that others can claim them.",
        ),
    Spec::new("xpending", -3, "readonly", "read stream slow", checked!(groups::xpending))
        .keys(1, 1, 1, "RO access")
        .tips("nondeterministic_output")
        .about("stream", "5.0.0", "Answers which delivered entries are not acknowledged yet."),
    Spec::new("xrange", -4, "readonly", "read stream slow", checked!(entries::xrange))
        .keys(1, 1, 1, "RO access")
        .about("stream", "5.0.0", "Answers the entries with ids of a range."),
    Spec::new(
        "xread",
        -4,
        "readonly blocking movablekeys",
        "read stream slow blocking",
        checked!(read::xread),
    )
    .keys(0, 0, 0, "RO access")
    .about("stream", "5.0.0", "Answers entries of several streams, or waits for new ones."),
    Spec::new(
        "xreadgroup",
        -7,
        "write blocking movablekeys",
        "write stream slow blocking",
        checked!(read::xread),
    )
    .keys(0, 0, 0, "RO access")
    .about("stream", "5.0.0", "Delivers entries to a consumer of a group, or waits for new ones."),
    Spec::new("xrevrange", -4, "readonly", "read stream slow", checked!(entries::xrevrange))
        .keys(1, 1, 1, "RO access")
        .about("stream", "5.0.0", "Answers the entries with ids of a range, the last one first."),
    Spec::new("xsetid", -3, "write denyoom fast", "write stream fast", checked!(entries::xsetid))
        .keys(1, 1, 1, "RW update")
        .about("stream", "5.0.0", "Sets the last id of a stream."),
    Spec::new("xtrim", -4, "write", "write stream slow", checked!(entries::xtrim))
        .keys(1, 1, 1, "RW delete")
        .tips("nondeterministic_output")
        .about("stream", "5.0.0", "Removes the oldest entries of a stream."),
];

const XGROUP_SUBS: &[Spec] = &[
    Spec::new("create", -5, "write denyoom", "write stream slow", checked!(groups::create))
        .keys(2, 2, 1, "RW insert")
        .about(
            "stream",
            "5.0.0",
            "<key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <n>]: creates a consumer group.",
        ),
    Spec::new("createconsumer", 5, "write denyoom", "write stream slow", checked!(groups::create_consumer))
        .keys(2, 2, 1, "RW insert")
        .about("stream", "6.2.0", "<key> <group> <consumer>: creates a consumer in a group."),
    Spec::new("delconsumer", 5, "write", "write stream slow", checked!(groups::delete_consumer))
        .keys(2, 2, 1, "RW delete")
        .about("stream", "5.0.0", "<key> <group> <consumer>: deletes a consumer of a group."),
    Spec::new("destroy", 4, "write", "write stream slow", checked!(groups::destroy))
        .keys(2, 2, 1, "RW delete")
        .about("stream", "5.0.0", "<key> <group>: deletes a consumer group."),
    Spec::new("help", 2, "loading stale", "stream slow", xgroup_help).about(
        "stream",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Spec::new("setid", -5, "write", "write stream slow", checked!(groups::set_id))
        .keys(2, 2, 1, "RW update")
        .about(
            "stream",
            "5.0.0",
            "<key> <group> <id|$> [ENTRIESREAD <n>]: sets the id of the last delivered entry.",
        ),
];

const XINFO_SUBS: &[Spec] = &[
    Spec::new("consumers", 4, "readonly", "read stream slow", checked!(info::consumers))
        .keys(2, 2, 1, "RO access")
        .tips("nondeterministic_output")
        .about("stream", "5.0.0", "<key> <group>: lists the consumers of a group."),
    Spec::new("groups", 3, "readonly", "read stream slow", checked!(info::groups))
        .keys(2, 2, 1, "RO access")
        .about("stream", "5.0.0", "<key>: lists the consumer groups of a stream."),
    Spec::new("help", 2, "loading stale", "stream slow", xinfo_help).about(
        "stream",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Spec::new("stream", -3, "readonly", "read stream slow", checked!(info::stream))
        .keys(2, 2, 1, "RO access")
        .about("stream", "5.0.0", "<key> [FULL [COUNT <count>]]: describes a stream."),
];

fn xgroup_help(call: &mut Call<'_>) {
    help(call, "xgroup");
}

fn xinfo_help(call: &mut Call<'_>) {
    help(call, "xinfo");
}

fn no_group(name: &[u8], key: &[u8]) -> Refusal {
    [b"-NOGROUP No such consumer group '", name, b"' for key name '", key, b"'"].concat().into()
}

fn no_key_or_group(key: &[u8], name: &[u8]) -> Refusal {
    [b"-NOGROUP No such key '", key, b"' or consumer group '", name, b"'"].concat().into()
}

/// Finds a group for changes, which clients that watch the key do not notice. As in Redis, this
/// counts as a command that reads the key.
fn group_to_change<'d>(
    data: &'d mut Data,
    key: &[u8],
    name: &[u8],
) -> Result<Option<(&'d Entries, &'d mut Group)>, WrongType> {
    data.find::<Stream>(key)?;
    Ok(data.change_silently::<Stream>(key)?.and_then(|stream| stream.group_mut(name)))
}

fn reply_id(reply: &mut Reply, id: StreamId) {
    reply.bulk(id.to_text());
}

fn reply_entry(reply: &mut Reply, entry: StreamEntry<'_>) {
    reply.array(2);
    reply_id(reply, entry.id);
    reply.array(2 * entry.len());
    for text in entry.fields().flat_map(|(name, value)| [name, value]) {
        match text {
            StrRef::Int(n) => reply.bulk_int(n),
            StrRef::Fixed(bytes) | StrRef::Grown(bytes) => reply.bulk(bytes),
        }
    }
}

fn reply_entries<'a>(reply: &mut Reply, entries: impl Iterator<Item = StreamEntry<'a>>) {
    let (mark, mut count) = (reply.mark(), 0);
    for entry in entries {
        reply_entry(reply, entry);
        count += 1;
    }
    reply.in_front(mark, |reply| reply.array(count));
}

/// Propagates the state of a pending entry (t_stream.c `streamPropagateXCLAIM`). The reader takes the
/// time of the delivery as the time at which the consumer was last seen.
fn propagate_claim(propagation: &mut Propagation, key: &[u8], name: &[u8], group: &Group, id: StreamId) {
    let Some(pending) = group.get_pending(id).filter(|_| propagation.is_read()) else { return };
    let (id, last_id) = (id.to_text(), group.last_id.to_text());
    let (time, count) = (pending.delivered_ms.to_string(), pending.count.to_string());
    let head: [&[u8]; 6] = [b"XCLAIM", key, name, pending.consumer(), b"0", id.as_bytes()];
    let state: [&[u8]; 4] = [b"TIME", time.as_bytes(), b"RETRYCOUNT", count.as_bytes()];
    let options: [&[u8]; 4] = [b"FORCE", b"JUSTID", b"LASTID", last_id.as_bytes()];
    propagation.instead(head.into_iter().chain(state).chain(options));
}

/// Propagates which entries a group has delivered (t_stream.c `streamPropagateGroupID`).
fn propagate_last_id(propagation: &mut Propagation, key: &[u8], name: &[u8], group: &Group) {
    let (id, read) = (group.last_id.to_text(), group.entries_read.unwrap_or(-1).to_string());
    let request: [&[u8]; 7] =
        [b"XGROUP", b"SETID", key, name, id.as_bytes(), b"ENTRIESREAD", read.as_bytes()];
    propagation.instead(request);
}

/// Propagates when a consumer was last seen, and that it has been created if it `is_new`. The XCLAIM
/// has no id and says FORCE twice, so only Slotproof takes its time. Other servers use their own clock.
fn propagate_consumer(
    propagation: &mut Propagation,
    [key, name, consumer]: [&[u8]; 3],
    is_new: bool,
    seen_ms: i64,
) {
    if is_new {
        propagation.instead([b"XGROUP", &b"CREATECONSUMER"[..], key, name, consumer]);
    }
    let mut digits = itoa::Buffer::new();
    let head: [&[u8]; 5] = [b"XCLAIM", key, name, consumer, b"0"];
    let options: [&[u8]; 5] = [b"TIME", digits.format(seen_ms).as_bytes(), b"JUSTID", b"FORCE", b"FORCE"];
    propagation.instead(head.into_iter().chain(options));
}
