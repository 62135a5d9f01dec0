//! What the [splits](slotproof_model::split) of a linearizable shard ask of the engine: their records in the
//! stream, and the commit of their batches. `cluster/splits` takes their steps.
//!
//! Replicas and the append-only file get records as a PING, inside the transaction that has their keys.

use std::collections::VecDeque;
use std::rc::Rc;

use slotproof_model::split::{Keys, Records, Splits};
use slotproof_model::{Pin, Slot};
use tokio::sync::Notify;

use super::moves::{SPLIT_RECORDS, ping_text};
use super::propagate::Mark;
use super::{Call, Control, Server};
use crate::data::Keyspace;
use crate::resp::OwnedArgs;

/// The capability of REPLCONF with which a replica says that it keeps records.
pub(crate) const SPLITS_CAPABILITY: &str = "slotproof-splits";
/// The first byte of stored records.
const VERSION: u8 = 1;
/// The greatest number of batches that wait. A further one takes the place of the last.
const MAX_BATCHES: usize = 4096;

/// The splits, and what waits for them.
#[derive(Debug, Default)]
pub(crate) struct SplitWork {
    pub(crate) table: Splits,
    /// The mark of each batch that waits for the gate, and its number.
    pub(super) batches: VecDeque<(u64, u64)>,
    /// Whether the routes have changed since the task of the splits has last looked.
    pub(crate) is_due: bool,
    /// Wakes that task.
    pub(crate) wake: Rc<Notify>,
}

/// The data as a step of the core sees it.
#[derive(Clone, Copy)]
pub(crate) struct CoreKeys<'a>(&'a Keyspace, &'a Splits);

impl slotproof_model::Keyspace for CoreKeys<'_> {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        self.0.slot_len(slot) as u64
    }

    fn total_keys(&self) -> u64 {
        self.0.len() as u64
    }

    fn pin(&self, slot: Slot) -> Option<Pin> {
        Some(self.1.pin(slot))
    }
}

impl Keys for Keyspace {
    fn has(&self, key: &[u8]) -> bool {
        self.get_even_expired(key).is_some()
    }

    fn has_any(&self, slot: Slot) -> bool {
        self.slot_len(slot) > 0
    }
}

/// Returns records as a field of a dump has them.
pub(crate) fn records_bytes(records: &Records) -> Vec<u8> {
    postcard::to_vec(&(VERSION, records)).unwrap_or_default()
}

/// Reads what [`records_bytes`] has written.
pub(crate) fn parse_records(bytes: &[u8]) -> Result<Records, &'static str> {
    let records = bytes.strip_prefix(&[VERSION]).and_then(|rest| postcard::from_bytes_exact(rest).ok());
    records.ok_or("the records of split slots are damaged, or of a later version")
}

/// Returns the request that carries records to replicas and files.
pub(crate) fn records_request(records: &Records) -> OwnedArgs {
    OwnedArgs::new([&b"PING"[..], &[SPLIT_RECORDS, &records_bytes(records)].concat()])
}

impl Call<'_> {
    /// Takes the records in a PING of a master or of a file. Returns `None` for any other PING.
    pub(crate) fn repeat_records(&mut self) -> Option<Result<(), &'static str>> {
        let (args, session) = (self.args, self.session());
        let text = ping_text(args).filter(|_| session.repeats && session.inflow.is_none())?;
        Some(parse_records(text.strip_prefix(SPLIT_RECORDS)?).map(|records| {
            self.control.splits.table.read(&records);
            self.propagate_instead(args.iter());
        }))
    }
}

impl Control {
    /// Whether the splits say which shard serves the keys of a slot.
    pub(crate) fn is_pinned(&self, slot: Slot) -> bool {
        self.splits.table.pin(slot) != Pin::Absent && self.commit.gate.has_view()
    }

    /// Takes the records of a dump that has replaced all data.
    pub(crate) fn load_records(&mut self, records: Option<&Records>) {
        self.splits.table = Splits::default();
        self.splits.batches.clear();
        records.into_iter().for_each(|records| self.splits.table.read(records));
    }

    /// Whether the splits wait for the upgrade of a replica.
    pub(crate) fn splits_await_upgrade(&self) -> bool {
        let has_old = || self.replicas().any(|(session, _)| session.node.is_some() && !session.reads_splits);
        self.splits.table.awaits_upgrade(has_old)
    }

    /// Tells the splits which batches have passed the gate. Returns whether any has.
    pub(crate) fn commit_batches(&mut self) -> bool {
        let ((passed, _), mut last) = (self.commit.gate.passed(), None);
        while let Some((_, batch)) = self.splits.batches.pop_front_if(|(mark, _)| *mark <= passed) {
            last = Some(batch);
        }
        last.map(|batch| self.splits.table.commit(batch)).is_some()
    }
}

impl Server<'_> {
    /// Returns what a step of the core may ask about.
    pub(crate) fn core_keys(&self) -> CoreKeys<'_> {
        CoreKeys(&self.data.dbs[0], &self.control.splits.table)
    }

    /// Whether the splits may take steps, which add to the stream.
    pub(crate) fn may_change_splits(&mut self) -> bool {
        let control = &*self.control;
        !control.stopping
            && !control.standstill.holds_writes
            && !control.splits_await_upgrade()
            && self.may_extend_stream()
            && !self.writes_wait()
    }

    /// Returns the position at which the writes of a turn of the splits begin.
    pub(crate) fn begin_split_turn(&mut self) -> Mark {
        self.hand_over();
        self.data.selected = 0;
        self.control.propagation.mark()
    }

    /// Makes one transaction of the writes since `first` and of the changed records, and asks for their commit.
    pub(crate) fn end_split_turn(&mut self, first: Mark) {
        let changes = self.control.splits.table.take_changes();
        if let Some(records) = &changes.records {
            self.propagate_dropped();
            self.control.propagation.add(0, records_request(records).args());
            self.data.dbs[0].count_change();
        }
        self.control.propagation.group(first);
        for slot in changes.left {
            self.data.dbs[0].touch_watched(slot);
            self.invalidate_slot(slot);
        }
        for slot in changes.lost {
            self.control.log.warning(&format!(
                "Slot {slot} was split with a shard that is forgotten now. Its keys there are lost, and some here may be old."
            ));
        }
        self.publish_events();
        self.hand_over();
        if let Some(batch) = self.control.splits.table.close_batch() {
            let mark = self.control.next_mark(false);
            self.control.splits.batches.truncate(MAX_BATCHES - 1);
            self.control.splits.batches.push_back((mark, batch));
        }
    }

    /// Deletes keys that the home has taken.
    pub(crate) fn delete_moved_keys(&mut self, keys: &[Box<[u8]>]) {
        let now = self.data.now_ms;
        for key in keys {
            if self.data.dbs[0].delete_replaced(key, now) {
                self.data.dbs[0].note(crate::data::EventKind::Generic, "del", key);
                self.propagate_dropped_key(0, key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shard 7 is the guest of the shard 9 in slot 3, and has sent it the key `k`. Slots 4 and 300 have numbers.
    const STORED: &[u8] = b"\x01\x07\x02\x00\x02\x00\x00\x00\x02\x04\xac\x02\
        \x01\x02\x09\x05\x01\x09\x01\x01\x01k\x01\x09\x06\x01\x01\x01\x03";

    #[test]
    fn stored_records_of_version_1_open_whole_and_a_cut_or_later_one_is_refused() {
        let mut table = Splits::default();
        table.read(&parse_records(STORED).expect("records"));
        assert!(table.freezes(Slot::new(3), &[b"k"]) && table.pin(Slot::new(300)) == Pin::Absent);
        assert_eq!(table.records().map(|it| records_bytes(&it)).as_deref(), Some(STORED));
        assert!((0..STORED.len()).all(|len| parse_records(&STORED[..len]).is_err()));
        assert!(parse_records(&[&[2], &STORED[1..]].concat()).is_err());
    }
}
