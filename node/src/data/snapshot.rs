//! Snapshots: all keys of a database as they were at one moment, handed over step by step while
//! clients continue.
//!
//! Nothing is copied at the start. Before a key changes, it is handed over. So a snapshot contains
//! exactly the keys of its start, and a write pays only for its own keys. If the receiver gets more
//! than it may hold, the snapshot ends.
//!
//! A snapshot survives FLUSHALL and SWAPDB: the deleted keys stay in memory until they are handed
//! over.
//!
//! Large values are handed over in parts, and clients may change them between two parts:
//!
//! - **Hashes, sets and sorted sets**: members are copied before they change (see `rest.rs`).
//! - **Lists and streams**: the snapshot has a copy that shares its memory with the value.
//! - **Strings**: before a string changes, the rest of it is copied.

pub(super) mod large;
mod owed;
pub(super) mod rest;

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};

use ahash::RandomState;
use slotproof_model::{Slot, SlotSet, key_slot};

use super::containers::record::Record;
use super::containers::slot_map::SlotMap;
use super::set_aside::{SetAside, Unevictable};
use super::{Keyspace, Str, StreamParts, Usage, UseNote, Value, ValueRef};
use large::{LargeValue, Outline, ValuePart};
use owed::Owed;
use rest::lock;

/// The receiver of the keys of a snapshot.
pub(crate) trait SnapshotSink: std::fmt::Debug + Send {
    /// Takes a key with its value, its expiry (Unix time in milliseconds, possibly in the past),
    /// and its last use.
    fn add_key(&mut self, key: &[u8], value: ValueRef<'_>, expiry: Option<i64>, used: Option<UseNote>);

    /// Takes a key whose value is large. The value follows in parts. Other keys may come between
    /// them, but no second large value.
    fn start_value(&mut self, key: &[u8], outline: Outline, expiry: Option<i64>, used: Option<UseNote>);

    /// Sees a large stream just before [`SnapshotSink::start_value`], and may take some of its parts out.
    fn before_stream(&mut self, _key: &[u8], _parts: &mut StreamParts) {}

    /// Takes the next part of the large value.
    fn add_part(&mut self, part: ValuePart<'_>);

    /// Takes a key like [`SnapshotSink::start_value`]. Its value is a large hash of `len` fields, of
    /// which some expire, none before `earliest`.
    fn start_expiring_hash(
        &mut self,
        key: &[u8],
        len: usize,
        earliest: i64,
        expiry: Option<i64>,
        used: Option<UseNote>,
    ) {
        let _ = earliest;
        self.start_value(key, Outline::Hash(len), expiry, used);
    }

    /// Takes a field of such a hash that expires at a Unix time in milliseconds. A receiver that does
    /// not implement this gets the field without its expiry.
    fn add_expiring_field(&mut self, field: &[u8], value: &[u8], when: i64) {
        let _ = when;
        self.add_part(ValuePart::Field(field, value));
    }

    /// Notes that the large value is complete.
    fn end_value(&mut self);

    /// Notes that `more` additional bytes are kept in memory because clients have changed them, or
    /// fewer if negative. The receiver gets them later.
    fn note_kept(&mut self, more: isize);

    /// Returns whether so much is kept in memory that the receiver wants it before other keys.
    fn wants_kept(&self) -> bool;

    /// Returns whether the receiver has enough keys for now.
    fn is_full(&self) -> bool;

    /// Returns whether the receiver was given more than it may hold. It then takes no more keys,
    /// and the snapshot ends.
    fn is_cut(&self) -> bool;
}

/// The progress of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// There are more keys to hand over.
    More,
    /// All keys have been handed over.
    Done,
    /// The receiver was given too much, or the snapshot was ended. The rest of the keys is lost.
    Lost,
}

/// A running snapshot.
#[derive(Debug)]
pub(super) struct Snapshot {
    id: u64,
    /// Slots that are not handed over completely.
    pending: SlotSet,
    /// Those of them that have changed, or are partly handed over. The others still owe all their keys.
    touched: HashMap<Slot, Owed, RandomState>,
    /// Large values. The first one may be handed over partly.
    large: VecDeque<LargeValue>,
    /// When the snapshot began, if it includes the use of keys.
    began: Option<i64>,
    to: Arc<Mutex<dyn SnapshotSink>>,
    unevictable: Unevictable,
}

impl Snapshot {
    /// Returns the slot that comes next, or `None` if the first large value does. Usually these
    /// come last, because keys that change while one is handed over have to wait in memory.
    fn next_slot(&mut self) -> Option<Slot> {
        let slot = self.pending.iter().next().filter(|_| !self.is_within_value())?;
        if !self.large.is_empty() && lock(&self.to).wants_kept() {
            let kept = |at: &usize| self.large[*at].kept();
            let most = (0..self.large.len()).max_by_key(kept).filter(|at| kept(at) > 0);
            if let Some(at) = most {
                self.large.swap(0, at);
                return None;
            }
        }
        Some(slot)
    }

    /// Returns whether a large value is handed over partly.
    fn is_within_value(&self) -> bool {
        self.large.front().is_some_and(|large| large.is_begun)
    }

    /// Returns the keys that a slot still owes, unless it is handed over completely.
    fn owed(&mut self, slot: Slot, map: &SlotMap) -> Option<&mut Owed> {
        self.pending.contains(slot).then(|| self.touched.entry(slot).or_insert_with(|| Owed::all(map.len())))
    }

    /// Hands over one key. A large value is only set aside.
    fn hand_over_key(&mut self, record: &mut Record, usage: Usage, to: &mut dyn SnapshotSink) {
        let used = self.began.map(|began| usage.note(record.used(), began));
        match LargeValue::new(record, used, &self.to, &self.unevictable) {
            Some(large) => self.large.push_back(large),
            None => to.add_key(record.key(), record.value(), record.expires(), used),
        }
    }

    /// Hands over the rest of a slot. With `bounded` it stops when the receiver has enough for now.
    fn hand_over(&mut self, slot: Slot, map: &mut SlotMap, usage: Usage, bounded: bool) {
        let mut owed = self.touched.remove(&slot).unwrap_or_else(|| Owed::all(map.len()));
        let receiver = Arc::clone(&self.to);
        let mut to = lock(&receiver);
        while let Some(at) = owed.take_first().filter(|_| !to.is_cut()) {
            map.prefetch_from(at as usize);
            map.record_mut(at).into_iter().for_each(|record| self.hand_over_key(record, usage, &mut *to));
            if bounded && to.is_full() {
                self.touched.insert(slot, owed);
                return;
            }
        }
        self.pending.remove(slot);
    }

    /// Copies the long strings that wait, and are about to change. `text_of` returns such a string of a key.
    fn keep_strings<'t>(&mut self, text_of: impl Fn(&[u8]) -> Option<&'t [u8]>) {
        self.large.iter_mut().for_each(|large| large.keep_string(&text_of, &self.to));
    }

    /// Hands over some parts of the first large value. Returns false if that is impossible.
    fn hand_over_large(&mut self, keys: &Keys<'_>) -> bool {
        let Some(large) = self.large.front_mut() else { return true };
        let has_more = large.hand_over(|key| keys.find(key), &mut *lock(&self.to));
        if has_more == Some(false) {
            self.large.pop_front();
        }
        has_more.is_some()
    }
}

/// The keys to which some snapshots belong.
struct Keys<'k> {
    slots: &'k mut [SlotMap],
    hasher: &'k RandomState,
    usage: Usage,
}

impl Keys<'_> {
    fn find(&self, key: &[u8]) -> Option<ValueRef<'_>> {
        let map = self.slots.get(key_slot(key).index())?;
        map.record(map.find(self.hasher.hash_one(key), key)?).map(Record::value)
    }
}

/// The deleted keys of a database that some snapshots have not handed over yet.
#[derive(Debug)]
pub(super) struct DeletedSlots {
    slots: Vec<SlotMap>,
    snapshots: Vec<Snapshot>,
    /// Their memory is not known. It is at most all that was in use when they were deleted.
    aside: SetAside,
}

/// Continues the snapshot `id` of these keys, or returns `None` if it is not in `snapshots`.
fn go_on(snapshots: &mut [Snapshot], keys: &mut Keys<'_>, id: u64) -> Option<Progress> {
    let snapshot = snapshots.iter_mut().find(|s| s.id == id)?;
    loop {
        let slot = snapshot.next_slot();
        if lock(&snapshot.to).is_cut() {
            return Some(Progress::Lost);
        }
        if slot.is_none() && snapshot.large.is_empty() {
            return Some(Progress::Done);
        }
        if lock(&snapshot.to).is_full() {
            return Some(Progress::More);
        }
        match slot {
            Some(slot) => snapshot.hand_over(slot, &mut keys.slots[slot.index()], keys.usage, true),
            None if snapshot.hand_over_large(keys) => {}
            None => return Some(Progress::Lost),
        }
    }
}

impl Keyspace {
    /// Starts a snapshot of all keys, with the number `id`. If `began` has the current time, the
    /// snapshot includes the use of keys.
    pub(crate) fn start_snapshot(&mut self, id: u64, to: Arc<Mutex<dyn SnapshotSink>>, began: Option<i64>) {
        let snapshot = self.new_snapshot(id, to);
        self.snapshots.push(Snapshot { began, ..snapshot });
    }

    /// Starts a snapshot of the keys of some slots, with the number `id`.
    pub(crate) fn start_snapshot_of(&mut self, slots: &SlotSet, id: u64, to: Arc<Mutex<dyn SnapshotSink>>) {
        let both = slots.words().iter().zip(self.occupied.words()).map(|(a, b)| a & b);
        let (pending, snapshot) = (SlotSet::from_words(both.collect()), self.new_snapshot(id, to));
        self.snapshots.push(Snapshot { pending, ..snapshot });
    }

    fn new_snapshot(&self, id: u64, to: Arc<Mutex<dyn SnapshotSink>>) -> Snapshot {
        let (pending, large) = (self.occupied.clone(), VecDeque::new());
        let unevictable = self.garbage.unevictable.clone();
        Snapshot { id, pending, touched: HashMap::default(), large, began: None, to, unevictable }
    }

    /// Hands over more keys, until the receiver has enough for now.
    pub(crate) fn go_on_with_snapshot(&mut self, id: u64) -> Progress {
        let (hasher, usage) = (&self.hasher, self.usage);
        let mut keys = Keys { slots: &mut self.slots, hasher, usage };
        let progress = go_on(&mut self.snapshots, &mut keys, id).or_else(|| {
            self.deleted_slots.iter_mut().find_map(|deleted| {
                let mut keys = Keys { slots: &mut deleted.slots, hasher, usage };
                go_on(&mut deleted.snapshots, &mut keys, id)
            })
        });
        let progress = progress.unwrap_or(Progress::Lost);
        if progress != Progress::More {
            self.end_snapshot(id);
        }
        progress
    }

    /// Returns whether a snapshot still has to hand over keys of this database. With
    /// `within_value` it must have handed over a part of a large value.
    pub(crate) fn has_snapshot(&self, id: u64, within_value: bool) -> bool {
        let all = self.deleted_slots.iter().flat_map(|deleted| &deleted.snapshots).chain(&self.snapshots);
        all.into_iter().any(|s| s.id == id && (!within_value || s.is_within_value()))
    }

    /// Ends a snapshot before all keys are handed over.
    pub(crate) fn end_snapshot(&mut self, id: u64) {
        self.snapshots.retain(|s| s.id != id);
        self.deleted_slots.iter_mut().for_each(|deleted| deleted.snapshots.retain(|s| s.id != id));
        self.drop_deleted_slots();
    }

    /// Removes and returns all slots. If a snapshot still needs them, they are set aside instead.
    pub(super) fn take_slots(&mut self) -> Vec<SlotMap> {
        let (slots, snapshots) = (std::mem::take(&mut self.slots), std::mem::take(&mut self.snapshots));
        if snapshots.is_empty() {
            return slots;
        }
        let unevictable = &self.garbage.unevictable;
        let aside = unevictable.set_aside(crate::memory::used().saturating_sub(unevictable.bytes()));
        self.deleted_slots.push(DeletedSlots { slots, snapshots, aside });
        Vec::new()
    }

    /// Frees deleted slots that no snapshot needs any more. They may hold all keys of a database,
    /// so another thread frees them.
    fn drop_deleted_slots(&mut self) {
        while let Some(i) = self.deleted_slots.iter().position(|deleted| deleted.snapshots.is_empty()) {
            let deleted = self.deleted_slots.swap_remove(i);
            self.garbage.throw_slots(deleted.slots, Some(deleted.aside));
        }
    }

    /// Hands over the key at a place to all snapshots, before its expiry changes. Without a place, a key
    /// is about to be added.
    pub(super) fn preserve_key(&mut self, slot: Slot, at: Option<u32>) {
        for snapshot in &mut self.snapshots {
            let Some(map) = self.slots.get_mut(slot.index()) else { return };
            if let Some(owed) = snapshot.owed(slot, map)
                && let Some(record) = at.filter(|at| owed.take(*at)).and_then(|at| map.record_mut(at))
            {
                let receiver = Arc::clone(&snapshot.to);
                snapshot.hand_over_key(record, self.usage, &mut *lock(&receiver));
            }
        }
    }

    /// Does what [`Self::preserve_key`] does, before the value changes. Without snapshots this takes one
    /// comparison.
    #[inline]
    pub(super) fn preserve_value(&mut self, slot: Slot, at: Option<u32>) {
        if self.snapshots.is_empty() {
            return;
        }
        self.preserve_key(slot, at);
        if let Some(record) = at.and_then(|at| self.slots[slot.index()].record(at))
            && let Some(text) = large::long_string(record.value())
        {
            let text_of = |key: &[u8]| (key == record.key()).then_some(text);
            self.snapshots.iter_mut().for_each(|snapshot| snapshot.keep_strings(text_of));
        }
    }

    /// Does what [`Self::preserve_value`] does, before the key is removed and others take new places.
    #[inline]
    pub(super) fn preserve_removed(&mut self, slot: Slot, at: u32) {
        self.preserve_value(slot, Some(at));
        for owed in self.snapshots.iter_mut().filter_map(|snapshot| snapshot.touched.get_mut(&slot)) {
            self.slots[slot.index()].moves_at_removal(at, |from, to| owed.moved(from, to));
        }
    }

    /// Hands over the rest of a deleted slot, and leaves its large values to the snapshots that need them.
    pub(super) fn preserve_slot(&mut self, slot: Slot, map: &mut SlotMap) {
        for snapshot in &mut self.snapshots {
            if snapshot.pending.contains(slot) {
                snapshot.hand_over(slot, map, self.usage, false);
            }
            snapshot.keep_strings(|key| {
                large::long_string(map.record(map.find(self.hasher.hash_one(key), key)?)?.value())
            });
        }
        let large = self.snapshots.iter().flat_map(|snapshot| &snapshot.large);
        for key in large.filter_map(LargeValue::place).filter(|key| key_slot(key) == slot) {
            if let Some(at) = map.find(self.hasher.hash_one(&*key), &key)
                && let Some(record) = map.record_mut(at)
            {
                let value = std::mem::replace(record.value_mut(), Value::Str(Str::Int(0)));
                self.garbage.throw(value, self.lazy.replaced);
            }
        }
    }
}

#[cfg(test)]
mod tests;
