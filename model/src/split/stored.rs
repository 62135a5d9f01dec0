//! The records of all slots, as the stream and the files of a shard have them.

use std::collections::BTreeMap;

use super::table::Pinned;
use super::{Key, Record, Splits};
use crate::config::Pin;
use crate::state::NodeState;
use crate::types::slot::Slot;

/// The records of some slots, as the stream and the files have them. Each replaces the earlier one of its slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Records {
    shard: u64,
    /// Each record, whether it is a pin, and the slots that have it.
    groups: Vec<(Record<u64, Key>, bool, Vec<Slot>)>,
}

impl Splits {
    /// Whether any slot is pinned.
    #[inline]
    pub fn has_pins(&self) -> bool {
        !self.pinned.is_empty()
    }

    /// Whether a slot has a record.
    pub fn has_records(&self) -> bool {
        self.has_pins() || !self.numbers.is_empty()
    }

    /// Whether the confirmations of a replica count. Release 0.1.3 skips records, so it is no member once there
    /// are any.
    pub fn counts_replica(&self, reads_records: bool) -> bool {
        reads_records || !self.has_records()
    }

    /// Whether this master takes no step. Its first record would drop a replica that skips records.
    pub fn awaits_upgrade(&self, has_old_replica: impl FnOnce() -> bool) -> bool {
        !self.has_records() && has_old_replica()
    }

    /// Returns what the core asks about a slot.
    pub fn pin(&self, slot: Slot) -> Pin {
        match self.pinned.get(&slot) {
            None => Pin::Absent,
            Some(it) if it.since <= self.committed => Pin::Firm,
            Some(_) => Pin::Uncommitted,
        }
    }

    /// Returns all records, for a dump.
    pub fn records(&self) -> Option<Records> {
        self.records_of(self.pinned.keys().chain(self.numbers.keys()).copied())
    }

    pub(super) fn records_of(&self, slots: impl Iterator<Item = Slot>) -> Option<Records> {
        let (mut groups, none) = (BTreeMap::<_, Vec<Slot>>::new(), Record::default());
        for slot in slots {
            let pinned = self.pinned.get(&slot).map(|it| (it.split.record(), true));
            let record = pinned.unwrap_or_else(|| (self.numbers.get(&slot).unwrap_or(&none), false));
            groups.entry(record).or_default().push(slot);
        }
        let groups =
            Vec::from_iter(groups.into_iter().map(|((it, is_pin), slots)| (it.clone(), is_pin, slots)));
        (!groups.is_empty()).then_some(Records { shard: self.shard, groups })
    }

    /// Takes records from the stream or from a file. Those of another shard replace all earlier ones.
    pub fn read(&mut self, records: &Records) {
        if records.shard != self.shard {
            *self = Self::of(records.shard);
        }
        for (record, is_pin, slots) in &records.groups {
            for &slot in slots {
                self.pinned.remove(&slot);
                self.numbers.remove(&slot);
                match is_pin {
                    true => {
                        drop(self.pinned.insert(slot, Pinned::new(self.shard, record.clone(), self.batch())))
                    }
                    false => self.keep_numbers(slot, record.clone()),
                }
            }
        }
    }

    pub(super) fn keep_numbers(&mut self, slot: Slot, record: Record<u64, Key>) {
        if record.sent > 0 || !record.seen.is_empty() {
            self.numbers.insert(slot, Record { role: None, call: None, ..record });
        }
    }

    /// Forgets all but the records, because the node has another role. No message that waits may leave.
    pub fn restart(&mut self) {
        let records = self.records();
        *self = Self::default();
        records.iter().for_each(|records| self.read(records));
    }

    /// Drops the records of a shard to which the data no longer belongs. The shell calls it after each step of the core.
    pub fn follow(&mut self, core: &NodeState) {
        let led = core.led_shard();
        if led.is_some_and(|shard| shard != self.shard) || core.has_ended(self.shard) {
            *self = Self::of(led.unwrap_or(0));
        }
    }

    /// Has all records written again, for a replica that may have skipped them as an earlier release.
    pub fn rewrite(&mut self) {
        self.unwritten.extend(self.pinned.keys().chain(self.numbers.keys()));
    }
}
