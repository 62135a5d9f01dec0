//! Dumps without a manifest: copies of the `dump.rdb` of each master, or of a single server.
//!
//! Without a nodes.conf, nothing says which slots such a file should have. So its keys have to show
//! whether a file is there twice, or one is missing.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::path::Path;

use slotproof_model::{Slot, SlotSet};

use super::file;
use super::manifest::{self, Shard};
use super::progress::Meter;
use crate::admin::manager::Console;
use crate::admin::readiness::key_name;
use crate::admin::{Result, failed};

/// The greatest number of keys that are remembered in the search for a key in two files.
const MAX_COMPARED: usize = 10_000_000;
/// A range of slots without keys stands for a missing file if chance explains it less often than this.
const CHANCE: f64 = 1e-6;

/// Fails if two files have one key. Only the keys of these slots can be such. The slots `open` were
/// moving.
pub(super) fn require_distinct_keys(
    console: &mut dyn Console,
    directory: &Path,
    shards: &[Shard],
    shared: &SlotSet,
    open: &BTreeSet<Slot>,
) -> Result<()> {
    let mut meter = Meter::start(console, "Looking for keys that are in two files", manifest::size(shards));
    let (mut holders, hasher) = (HashMap::new(), RandomState::new());
    for (position, shard) in shards.iter().enumerate() {
        file::read(directory, shard, shared, &mut meter, &mut |database, batch| {
            for entry in batch {
                let first = *holders.entry(hasher.hash_one((database, &entry.key))).or_insert(position);
                if first != position {
                    let advice = match open.contains(&Slot::new(entry.slot as u16)) {
                        true => {
                            "Its slot was being moved. Name each file in a run of its own with --ranges and \
                                 --keep-existing, the newer one first"
                        }
                        false => "Keep one dump of each shard, and none of its replicas",
                    };
                    return Err(failed(format!(
                        "{} and {} both have the key {}. {advice}",
                        shards[first].file,
                        shard.file,
                        key_name(&entry.key)
                    )));
                }
            }
            match holders.len() > MAX_COMPARED {
                true => Err(failed(format!(
                    "more than {MAX_COMPARED} keys are in slots that several files have. Keep one dump of each shard"
                ))),
                false => Ok(()),
            }
        })?;
    }
    Ok(())
}

/// Returns the ends of the longest run of wanted slots without keys, if the keys of one master seem
/// to be missing there.
pub(super) fn find_gap(wanted: &SlotSet, used: &SlotSet) -> Option<(Slot, Slot)> {
    let slots = Vec::from_iter(wanted.iter());
    let gap = slots.split(|slot| used.contains(*slot)).max_by_key(|run| run.len())?;
    let (others, outside) = (used.len() as f64, 1.0 - gap.len() as f64 / slots.len() as f64);
    let is_unlikely = (others + 1.0) * outside.powf(others) < CHANCE;
    gap.first().copied().zip(gap.last().copied()).filter(|_| is_unlikely)
}

#[cfg(test)]
mod tests {
    use slotproof_model::{SLOTS, key_slot};

    use super::*;
    use crate::admin::manager::set_of;

    #[test]
    fn a_missing_third_is_noticed_and_few_keys_are_not_taken_for_that() {
        for keys in [0, 1, 5, 300, 20_000, 200_000] {
            let slots = || (0..keys).map(|n| u16::from(key_slot(format!("user:{n}").as_bytes())));
            assert_eq!(find_gap(&set_of(0..SLOTS), &set_of(slots())), None, "{keys}");
            let gap = find_gap(&set_of(0..SLOTS), &set_of(slots().filter(|slot| *slot > 5460)));
            assert_eq!(gap.is_some(), keys >= 300, "{keys}");
        }
    }
}
