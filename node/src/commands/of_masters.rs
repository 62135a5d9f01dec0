//! Writes that only a master of Redis 8 or Valkey 9 may send, or its append-only file. A client gets
//! an error.

use slotproof_model::{SLOTS, Slot};

use super::collections::{Outcome, Refusal};
use super::{Spec, text};
use crate::engine::Call;
use crate::resp::parse_i64;

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[Spec::new("trimslots", -5, "write", "keyspace write slow dangerous", checked!(trimslots)).about(
        "server",
        "8.4.0",
        "Deletes the keys of slots that a master of Redis has given away.",
    )];

/// The subcommand of CLUSTER.
pub(super) const FLUSHSLOT: Spec = Spec::new(
    "flushslot",
    -3,
    "write admin no_async_loading",
    "keyspace write admin slow dangerous",
    checked!(flushslot),
)
.about(
    "cluster",
    "9.0.0",
    "<slot> [ASYNC|SYNC]: deletes the keys of a slot, if a master of Valkey sends it.",
);

pub(super) fn only_for_masters(call: &Call<'_>) -> Outcome {
    let name = call.command.full_name;
    call.session()
        .repeats
        .then_some(())
        .ok_or_else(|| format!("only a master may send '{name}' to this server").into())
}

pub(super) fn slot(word: &[u8]) -> Result<u16, Refusal> {
    let number = parse_i64(word).and_then(|number| u16::try_from(number).ok());
    number.filter(|number| *number < SLOTS).ok_or_else(|| "Invalid or out of range slot".into())
}

fn drop_slots(call: &mut Call<'_>, slots: impl Iterator<Item = u16>) {
    for slot in slots.map(Slot::new) {
        for db in call.data.dbs.iter_mut().filter(|db| db.slot_len(slot) > 0) {
            db.drop_slot_silently(slot);
        }
    }
    call.reply.ok();
}

/// Runs `CLUSTER FLUSHSLOT slot [ASYNC|SYNC]`.
fn flushslot(call: &mut Call<'_>) -> Outcome {
    only_for_masters(call)?;
    let slot = slot(&call.args[2])?;
    drop_slots(call, slot..=slot);
    Ok(())
}

/// Runs `TRIMSLOTS RANGES count first last ...`.
fn trimslots(call: &mut Call<'_>) -> Outcome {
    only_for_masters(call)?;
    let args = call.args;
    let ends = args.from(3).iter().map(slot).collect::<Result<Vec<u16>, _>>()?;
    match ends.as_chunks::<2>() {
        (ranges, []) if args.is(1, "ranges") && parse_i64(&args[2]) == Some(ranges.len() as i64) => {
            drop_slots(call, ranges.iter().flat_map(|&[first, last]| first..=last));
            Ok(())
        }
        _ => Err(text::SYNTAX.into()),
    }
}
