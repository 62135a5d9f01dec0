//! Consumer groups: XGROUP, XACK and XPENDING.

use super::ids::{id, id_or_end, ids, range_end, range_start};
use super::{group_to_change, no_group, no_key_or_group, propagate_consumer, reply_id};
use crate::commands::collections::{Outcome, Refusal, int};
use crate::commands::{text, wrong_subcommand};
use crate::data::{Entries, EventKind, Group, Pending, Stream, StreamId};
use crate::engine::{Call, Data};
use crate::resp::{Args, Reply};

const NO_STREAM: &str = "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the \
                         MKSTREAM option to create an empty stream automatically.";

/// Finds the group that an XGROUP request names.
fn named<'d>(data: &'d mut Data, args: Args<'_>) -> Result<(&'d Entries, &'d mut Group), Refusal> {
    let stream = data.change_silently::<Stream>(&args[2])?.ok_or(NO_STREAM)?;
    stream.group_mut(&args[3]).ok_or_else(|| no_group(&args[3], &args[2]))
}

/// Notes a change of a group. Clients that watch the key do not notice it.
fn note(call: &mut Call<'_>, event: &'static str) {
    let args = call.args;
    call.data.db().count_change();
    call.data.note(EventKind::Stream, event, &args[2]);
}

/// Parses the options after the id: MKSTREAM, which only CREATE has, and ENTRIESREAD.
fn options(args: Args<'_>, creates: bool) -> Result<(bool, Option<i64>), Refusal> {
    let (mut may_create, mut entries_read, mut i) = (false, None, 5);
    while i < args.len() {
        if creates && args.is(i, "mkstream") {
            may_create = true;
            i += 1;
        } else if args.is(i, "entriesread") && i + 1 < args.len() {
            let read = int(&args[i + 1])?;
            if read < -1 {
                return Err("value for ENTRIESREAD must be positive or -1".into());
            }
            entries_read = Some(read).filter(|read| *read >= 0);
            i += 2;
        } else {
            return Err(wrong_subcommand(args).into());
        }
    }
    if args.len() > 8 { Err(wrong_subcommand(args).into()) } else { Ok((may_create, entries_read)) }
}

pub(super) fn create(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (may_create, entries_read) = options(args, true)?;
    let last_id = call.data.find_to_change::<Stream>(&args[2])?.map(|stream| stream.entries.last_id());
    if last_id.is_none() && !may_create {
        return Err(NO_STREAM.into());
    }
    let id = if &args[4] == b"$" { last_id.unwrap_or_default() } else { id(&args[4])? };
    if last_id.is_none() {
        call.data.change_or_new::<Stream>(&args[2])?;
    }
    let stream = call.data.change_silently::<Stream>(&args[2])?;
    if !stream.is_some_and(|stream| stream.add_group(&args[3], Group::new(id, entries_read))) {
        return Err("-BUSYGROUP Consumer Group name already exists".into());
    }
    note(call, "xgroup-create");
    call.reply.ok();
    Ok(())
}

pub(super) fn set_id(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (_, entries_read) = options(args, false)?;
    let (entries, group) = named(call.data, args)?;
    group.last_id = if &args[4] == b"$" { entries.last_id() } else { id_or_end(&args[4], 0)? };
    group.entries_read = entries_read;
    note(call, "xgroup-setid");
    call.reply.ok();
    Ok(())
}

pub(super) fn destroy(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let stream = call.data.change_silently::<Stream>(&args[2])?.ok_or(NO_STREAM)?;
    let is_destroyed = stream.remove_group(&args[3]);
    if is_destroyed {
        note(call, "xgroup-destroy");
        // Consumers that wait have to know it.
        call.data.db().note_ready(&args[2]);
    }
    call.reply.int(is_destroyed.into());
    Ok(())
}

pub(super) fn create_consumer(call: &mut Call<'_>) -> Outcome {
    let (args, now) = (call.args, call.data.now_ms);
    let is_new = named(call.data, args)?.1.add_consumer(&args[4], now);
    if is_new {
        propagate_consumer(&mut call.control.propagation, [&args[2], &args[3], &args[4]], true, now);
        note(call, "xgroup-createconsumer");
    }
    call.reply.int(is_new.into());
    Ok(())
}

pub(super) fn delete_consumer(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let pending = named(call.data, args)?.1.remove_consumer(&args[4]);
    if pending.is_some() {
        note(call, "xgroup-delconsumer");
    }
    call.reply.len(pending.unwrap_or(0));
    Ok(())
}

pub(super) fn xack(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let mut acknowledged = 0;
    if let Some((_, group)) = group_to_change(call.data, &args[1], &args[2])? {
        acknowledged = ids(args.from(3))?.into_iter().filter(|id| group.acknowledge(*id)).count();
    }
    if acknowledged > 0 {
        call.data.db().count_change();
    }
    call.reply.len(acknowledged);
    Ok(())
}

/// Which pending entries XPENDING answers.
struct Filter<'a> {
    min_idle: i64,
    start: StreamId,
    end: StreamId,
    count: usize,
    consumer: Option<&'a [u8]>,
}

impl<'a> Filter<'a> {
    /// Parses `[IDLE min-idle] start end count [consumer]`, from the fourth argument on.
    fn parse(args: Args<'a>) -> Result<Self, Refusal> {
        let (mut min_idle, mut at) = (0, 3);
        if args.is(3, "idle") {
            min_idle = int(&args[4])?;
            if args.len() < 8 {
                return Err(text::SYNTAX.into());
            }
            at = 5;
        }
        Ok(Self {
            min_idle,
            count: usize::try_from(int(&args[at + 2])?).unwrap_or(0),
            start: range_start(&args[at])?,
            end: range_end(&args[at + 1])?,
            consumer: args.get(at + 3),
        })
    }

    fn reply(&self, reply: &mut Reply, group: &Group, now: i64) {
        let found: Box<dyn Iterator<Item = (StreamId, &Pending)>> = match self.consumer {
            None => Box::new(group.pending(self.start)),
            Some(name) => {
                let ids = group.consumer(name).into_iter().flat_map(|consumer| consumer.pending(self.start));
                Box::new(ids.filter_map(|id| Some((id, group.get_pending(id)?))))
            }
        };
        let idle = |pending: &Pending| now.saturating_sub(pending.delivered_ms);
        let found = found.take_while(|(id, _)| *id <= self.end).filter(|(_, pending)| {
            self.min_idle == 0 || pending.is_released() || idle(pending) >= self.min_idle
        });
        let (mark, mut count) = (reply.mark(), 0);
        for (id, pending) in found.take(self.count) {
            reply.array(4);
            reply_id(reply, id);
            reply.bulk(pending.consumer());
            reply.int(if pending.is_released() { -1 } else { idle(pending).max(0) });
            reply.int(pending.count);
            count += 1;
        }
        reply.in_front(mark, |reply| reply.array(count));
    }
}

pub(super) fn xpending(call: &mut Call<'_>) -> Outcome {
    let (args, now) = (call.args, call.data.now_ms);
    let filter = match args.len() {
        3 => None,
        6..=9 => Some(Filter::parse(args)?),
        _ => return Err(text::SYNTAX.into()),
    };
    let stream = call.data.find::<Stream>(&args[1])?;
    let group = stream.and_then(|stream| stream.group(&args[2]));
    let group = group.ok_or_else(|| no_key_or_group(&args[1], &args[2]))?;
    match filter {
        Some(filter) => filter.reply(call.reply, group, now),
        None => summary(call.reply, group),
    }
    Ok(())
}

/// Answers how many entries are pending, the first and the last one, and who has them.
fn summary(reply: &mut Reply, group: &Group) {
    reply.array(4);
    reply.len(group.pending_len());
    let Some((first, last)) = group.pending_ends() else {
        reply.null();
        reply.null();
        return reply.null_array();
    };
    reply_id(reply, first);
    reply_id(reply, last);
    let busy = || group.real_consumers().filter(|(_, consumer)| consumer.pending_len() > 0);
    reply.array(busy().count());
    for (name, consumer) in busy() {
        reply.array(2);
        reply.bulk(name);
        reply.bulk_int(consumer.pending_len() as i64);
    }
}
