//! Finds the keys that a file has of another master's slots, and that no file of their owner has.
//!
//! The owner may have saved before such a key arrived, or a client may have deleted it there. No file
//! shows which, so the operator decides.

use std::collections::HashMap;
use std::path::Path;

use slotproof_model::{Slot, SlotSet, key_slot};
use slotproof_node::rdb::Item;

use super::RestoreOptions;
use super::file::{self, Source, name_hash, visit_items};
use super::manifest::{self, Shard, at};
use super::progress::Meter;
use crate::admin::Result;
use crate::admin::manager::{Console, counted, set_of};

/// The greatest number of misplaced keys that are looked for.
const MAX_KEYS: usize = 10_000_000;

/// Lets the shards at the positions `holders` [take](Shard::taken) their keys of the `wanted` slots that no
/// other file has. Keys that have expired at `now_ms` do not count.
///
/// # Errors
/// If there are such keys, unless the options say to take them.
pub(super) fn settle(
    console: &mut dyn Console,
    directory: &Path,
    (shards, holders): (&mut [Shard], &[usize]),
    (wanted, now_ms): (&SlotSet, i64),
    options: &RestoreOptions,
) -> Result<()> {
    let mut strays: HashMap<u64, Stray> = HashMap::new();
    for &holder in holders {
        let (path, own) = (directory.join(&shards[holder].file), shards[holder].slot_set());
        let read = visit_items(&mut Source::of_shard(&path, &shards[holder])?, &mut |item| {
            if let Item::Key { db, key, expiry, .. } = item
                && let slot = key_slot(key)
                && wanted.contains(slot)
                && !own.contains(slot)
                && expiry.is_none_or(|at| at > now_ms)
                && strays.len() <= MAX_KEYS
            {
                let stray = Stray { holder, slot, has_twin: false };
                strays.entry(name_hash(*db, key)).and_modify(|it| it.has_twin = true).or_insert(stray);
            }
        });
        read.ok_or_else(|| at(&path, "it can no longer be read"))?;
        if strays.len() > MAX_KEYS {
            let why = format!(
                "more than {MAX_KEYS} keys are in slots of other masters. --skip-misplaced leaves them out"
            );
            return Err(at(&path, why));
        }
    }
    if strays.is_empty() {
        return Ok(());
    }
    let slots = set_of(strays.values().map(|it| it.slot.into()));
    let mut meter =
        Meter::start(console, "Looking for misplaced keys at their owners", manifest::size(shards));
    for shard in shards.iter() {
        file::read(directory, shard, &slots, &mut meter, &mut |database, batch| {
            batch.iter().for_each(|entry| _ = strays.remove(&name_hash(database, &entry.key)));
            Ok(())
        })?;
    }
    let is_refused = |it: &&Stray| !options.take_misplaced || it.has_twin;
    let Some(first) = strays.values().filter(is_refused).min_by_key(|it| (it.holder, it.slot)) else {
        strays.iter().for_each(|(name, it)| _ = shards[it.holder].taken.insert(*name));
        return Ok(());
    };
    let why = match options.take_misplaced {
        true => format!(
            "another file also has misplaced keys of slot {} with the same names. Move the nodes.conf beside the \
             newer file away, and add --skip-misplaced",
            first.slot
        ),
        false => format!(
            "it may have the only copy of {} in slots that another master owns, such as slot {}. Either that master's \
             files are from before the keys arrived, or clients have deleted them there.\nAdd later files of that \
             master, or decide: --take-misplaced restores these keys, and --skip-misplaced leaves them out",
            counted(strays.values().filter(|it| it.holder == first.holder).count(), "key"),
            first.slot
        ),
    };
    Err(at(&directory.join(&shards[first.holder].file), why))
}

/// A misplaced key.
struct Stray {
    /// The position of the first shard whose file has it.
    holder: usize,
    slot: Slot,
    /// Whether it is misplaced in a further file too.
    has_twin: bool,
}
