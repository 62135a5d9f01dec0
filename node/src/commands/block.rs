//! `RESTORE key 0 block BLOCK` stores all keys of a [block](crate::rdb::read_block), which are in the slot of `key`.
//! If the block has entries, it adds them to the stream `key`.
//!
//! An atomic migration sends this to a target that has offered to take it. Any other server refuses the option.
//! The journal and the replicas get the same request. The append-only file, and replicas that do not know blocks,
//! get requests of Redis for each key.

use super::text;
use crate::data::{EventKind, Expiry, Outline, Stream, StreamId, StreamPart, Typed, ValuePart, slot_of};
use crate::engine::{Call, Flag};
use crate::persistence::Requests;
use crate::rdb::{BadPayload, entries_of_block, read_block};

pub(super) fn restore(call: &mut Call<'_>) {
    let (args, session) = (call.args, call.session());
    // The route and the rights have been checked for one key only.
    let is_routed = call.control.cluster_enabled() && !session.repeats;
    if is_routed || session.in_script || call.command.has(Flag::Asking) || &args[2] != b"0" {
        return call.reply.error(text::SYNTAX);
    }
    if !session.has_all_rights() {
        return call.reply.error("-NOPERM Only a user with all rights may restore a block of keys");
    }
    let stored = match entries_of_block(&args[3]) {
        Some((first, listpack)) => add_entries(call, first, listpack),
        None => store_keys(call),
    };
    match stored {
        Some(()) => call.reply.ok(),
        None => call.reply.error(BadPayload::Format.to_string()),
    }
}

fn store_keys(call: &mut Call<'_>) -> Option<()> {
    let (args, now, limits) = (call.args, call.data.now_ms, call.data.encoding_limits);
    let slot = slot_of(&args[1]);
    let keys = read_block(&args[3], &limits).filter(|keys| keys.iter().all(|it| it.hashed.slot() == slot))?;
    propagate(call, |plain| {
        keys.iter().for_each(|it| plain.replaced_key(&it.key, it.value(), it.expiry, &limits))
    });
    let db = call.data.db();
    db.reserve(&keys);
    for new in keys {
        db.note(EventKind::Generic, "restore", &new.key);
        db.store(new, now);
    }
    Some(())
}

fn add_entries(call: &mut Call<'_>, first: StreamId, listpack: &[u8]) -> Option<()> {
    let (args, now) = (call.args, call.data.now_ms);
    let key = &args[1];
    if let Some(stream) = call.data.change_silently::<Stream>(key).ok()? {
        stream.entries.append_block(first, listpack)?;
        call.data.db().changed(key);
        call.data.db().note_ready(key);
    } else {
        let mut stream = Stream::default();
        stream.entries.append_block(first, listpack)?;
        call.data.db().set(key, stream.into_value(), Expiry::Never, now);
    }
    call.data.note(EventKind::Stream, "xadd", key);
    propagate(call, |plain| {
        plain.start_value(0, key, Outline::Stream(1), None);
        plain.add_part(ValuePart::Stream(StreamPart::Block { first, listpack }));
    });
    Some(())
}

/// Chooses the readers that get the block. For all others `write` writes requests with the same effect.
fn propagate(call: &mut Call<'_>, write: impl FnOnce(&mut Requests)) {
    let (for_replicas, mut plain) = (call.control.replicas_take_blocks(), Requests::in_database(0));
    if call.control.propagation.needs_plain_form(for_replicas) {
        write(&mut plain);
    }
    call.control.propagation.as_block(plain.take(), for_replicas);
    let is_of_master = call.control.replication.is_master_client(call.client);
    if is_of_master || for_replicas && call.control.propagation.is_read_by_replicas() {
        call.control.replication.expect_block();
    }
}
