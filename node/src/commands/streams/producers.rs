//! Idempotent producers: the options IDMP and IDMPAUTO of XADD, XCFGSET and XIDMPRECORD.
//!
//! Replicas and files get the entry and its message as two requests. So they add the entry even if
//! their own clock says that the message is still recent. A server that lacks the second request would
//! discard both, and a master can't tell the version of a replica. So only Slotproof nodes get them.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use xxhash_rust::xxh3::Xxh3;

use super::ids::id;
use crate::commands::collections::{Outcome, Refusal, int};
use crate::commands::of_masters::only_for_masters;
use crate::commands::text;
use crate::data::{Producers, Stream, StreamId, Window};
use crate::engine::Call;
use crate::resp::Args;

const NO_KEY: &str = "no such key";
pub(in crate::commands) const OTHER_REPLICA: &str =
    "idempotent producers (IDMP, IDMPAUTO) need all replicas of this master to run Slotproof";

/// The option IDMP or IDMPAUTO, as the positions of its words.
#[derive(Clone, Copy)]
pub(super) struct Idempotent {
    producer: usize,
    /// Absent if the fields of the entry name the message.
    message: Option<usize>,
}

impl Idempotent {
    /// Parses the option that begins at a position, if there is one. Also returns the position of its last word.
    pub(super) fn parse(args: Args<'_>, at: usize) -> Option<Result<(Self, usize), Refusal>> {
        let (name, last) = [("IDMP", at + 2), ("IDMPAUTO", at + 1)]
            .into_iter()
            .find(|(name, last)| args[at].eq_ignore_ascii_case(name.as_bytes()) && *last < args.len())?;
        Some(match (at + 1..=last).find(|i| args[*i].is_empty()) {
            Some(empty) => {
                let what = if empty == at + 1 { "producer" } else { "idempotent" };
                Err(format!("syntax error, {name} requires a non-empty {what} ID").into())
            }
            None => Ok((Self { producer: at + 1, message: (last > at + 1).then_some(last) }, last)),
        })
    }

    /// Returns the message of a request with these fields.
    pub(super) fn message<'a>(self, args: Args<'a>, fields: Args<'_>) -> Message<'a> {
        let word = |at| args.iter().nth(at).unwrap_or_default();
        let name = self.message.map_or_else(|| digest(fields).to_vec().into(), |at| word(at).into());
        Message { key: word(1), producer: word(self.producer), name }
    }
}

/// Names a message by its fields in any order, with the same bytes as Redis (t_stream.c
/// `createIdempotencyHash`).
fn digest(fields: Args<'_>) -> [u8; 16] {
    let (mut sum_low, mut sum_high, mut xor) = (0u64, 0u64, 0u128);
    for at in (0..fields.len()).step_by(2) {
        let mut pair = Xxh3::new();
        pair.update(&fields[at]);
        pair.update(&(fields[at].len() as u64).to_le_bytes());
        pair.update(&fields[at + 1]);
        let hash = pair.digest128();
        sum_low = sum_low.wrapping_add(hash as u64);
        sum_high = sum_high.wrapping_add((hash >> 64) as u64);
        xor ^= hash;
    }
    let low = sum_low ^ ((xor >> 64) as u64).rotate_left(1);
    let high = sum_high ^ (xor as u64).rotate_left(1);
    (u128::from(high) << 64 | u128::from(low)).to_le_bytes()
}

/// A message of a producer for the stream of a key.
pub(super) struct Message<'a> {
    key: &'a [u8],
    producer: &'a [u8],
    name: Cow<'a, [u8]>,
}

impl Message<'_> {
    /// Returns the id of the entry if the message is a duplicate. That counts as a write, so that WAIT
    /// and the acknowledgement also cover the first entry. Fails if a new message cannot be replicated.
    pub(super) fn duplicate(&self, call: &mut Call<'_>) -> Result<Option<StreamId>, Refusal> {
        let now = call.data.now_ms;
        let producers = call.data.find_to_change::<Stream>(self.key)?.and_then(Stream::producers);
        let Some(id) = producers.and_then(|it| it.find(self.producer, &self.name, now)) else {
            return all_replicas_follow(call).map(|()| None);
        };
        // This request changes nothing, and each server has it.
        call.propagate_instead([b"XTRIM", self.key, b"MINID", b"0"]);
        call.data.db().count_change();
        Ok(Some(id))
    }

    /// Remembers the message of an entry. A stream without producers gets the window `usual`.
    pub(super) fn record(&self, call: &mut Call<'_>, id: StreamId, usual: Window) -> Outcome {
        let stream = call.data.change_silently::<Stream>(self.key)?.ok_or(NO_KEY)?;
        let is_first = stream.producers.is_none();
        let producers = stream.producers.get_or_insert_with(|| Producers::new(usual).into());
        producers.record(self.producer, &self.name, id);
        let window = producers.window();
        call.data.db().note_producers(self.key);
        // The XADD of a master of Redis is passed on as it came.
        if is_new_write(call) {
            keep_from_other_servers(call);
        }
        // A replica may have another usual window, or may still have the stream's last one.
        if is_first {
            propagate_window(call, self.key, window);
        }
        call.propagate_instead([
            b"XIDMPRECORD",
            self.key,
            self.producer,
            &self.name,
            id.to_text().as_bytes(),
        ]);
        Ok(())
    }
}

/// Whether the running request is a new write of this shard: that of a client, or of an import.
fn is_new_write(call: &Call<'_>) -> bool {
    !call.session().repeats || call.session().inflow.is_some()
}

/// Fails if the request would give producers to a replica of another server.
pub(in crate::commands) fn all_replicas_follow(call: &Call<'_>) -> Outcome {
    (!is_new_write(call) || call.control.replicas_take_blocks())
        .then_some(())
        .ok_or_else(|| OTHER_REPLICA.into())
}

/// Makes a replica of another server take a dump if it comes later. It refuses that if it has no producers.
pub(in crate::commands) fn keep_from_other_servers(call: &mut Call<'_>) {
    if is_new_write(call) || call.control.replication.is_master_client(call.client) {
        call.control.replication.expect_block();
    }
}

fn propagate_window(call: &mut Call<'_>, key: &[u8], window: Window) {
    let [seconds, messages] = [window.seconds, window.messages].map(|it| it.to_string());
    let options = [b"IDMP-DURATION", seconds.as_bytes(), b"IDMP-MAXSIZE", messages.as_bytes()];
    call.propagate_instead([b"XCFGSET", key].into_iter().chain(options));
}

/// Runs `XIDMPRECORD key producer message id`.
pub(super) fn xidmprecord(call: &mut Call<'_>) -> Outcome {
    only_for_masters(call)?;
    all_replicas_follow(call)?;
    let args = call.args;
    let message = Message { key: &args[1], producer: &args[2], name: args[3].into() };
    // A master names any other window before, even if this node has forgotten the default one meanwhile.
    message.record(call, id(&args[4])?, Window::default())?;
    keep_from_other_servers(call);
    call.data.db().count_change();
    call.reply.ok();
    Ok(())
}

/// Runs `XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE messages]`. Another window forgets all messages.
pub(super) fn xcfgset(call: &mut Call<'_>) -> Outcome {
    const OPTIONS: [(&str, RangeInclusive<u64>, &str); 2] =
        [("IDMP-DURATION", Window::SECONDS, "seconds"), ("IDMP-MAXSIZE", Window::MESSAGES, "entries")];
    let (args, usual) = (call.args, call.control.config.idempotence_window());
    let follow = all_replicas_follow(call);
    let stream = call.data.change_silently::<Stream>(&args[1])?.ok_or(NO_KEY)?;
    let mut given = [None; 2];
    for at in (2..args.len()).step_by(2) {
        let option = OPTIONS.iter().position(|(name, ..)| args[at].eq_ignore_ascii_case(name.as_bytes()));
        let option = option.filter(|_| at + 1 < args.len()).ok_or(text::SYNTAX)?;
        let (name, range, unit) = &OPTIONS[option];
        if given[option].is_some() {
            return Err(format!("{name} specified multiple times").into());
        }
        given[option] = u64::try_from(int(&args[at + 1])?).ok().filter(|it| range.contains(it));
        if given[option].is_none() {
            return Err(format!("{name} must be between {} and {} {unit}", range.start(), range.end()).into());
        }
    }
    if given == [None; 2] {
        return Err("At least one parameter must be specified".into());
    }
    let before = stream.producers().map(Producers::window);
    let Window { seconds, messages } = before.unwrap_or(usual);
    let window = Window { seconds: given[0].unwrap_or(seconds), messages: given[1].unwrap_or(messages) };
    if before != Some(window) {
        follow?;
        stream.producers = Some(Producers::new(window).into());
        keep_from_other_servers(call);
        call.data.db().note_producers(&args[1]);
        call.data.db().count_change();
        propagate_window(call, &args[1], window);
    }
    call.reply.ok();
    Ok(())
}
