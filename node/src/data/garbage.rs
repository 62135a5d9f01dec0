//! A thread that frees large values, if the configuration asks for it (lazyfree.c). Freeing a
//! million members takes longer than a client should wait.
//!
//! The thread does nothing else. It is started for the first value that it gets.

use std::sync::atomic::{
    AtomicIsize, AtomicUsize,
    Ordering::{Acquire, Relaxed, Release},
};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::oneshot;

use super::containers::slot_map::SlotMap;
use super::field_expiry::SlotSchedule;
use super::set_aside::{SetAside, Unevictable};
use super::snapshot::rest::leave_to_snapshots;
use super::types::value::Value;
use crate::memory;

/// A value with more allocations than this is large.
const LARGE: usize = 64;

/// Which values the thread frees when a server, and not a client, deletes them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lazy {
    /// Expired values (`lazyfree-lazy-expire`).
    pub(crate) expired: bool,
    /// Values that a command overwrites or deletes as a side effect (`lazyfree-lazy-server-del`).
    pub(crate) replaced: bool,
}

#[derive(Debug)]
enum Trash {
    Value(Value),
    Slots(Vec<SlotMap>),
    Schedules(Vec<SlotSchedule>),
    /// Its receiver learns that all earlier trash is freed.
    Mark(oneshot::Sender<()>),
}

/// What the thread frees, the number of its objects, and its memory if a snapshot has kept it.
type Order = (Trash, usize, Option<SetAside>);

/// The queue of the thread, and what it has freed.
#[derive(Debug, Default)]
pub struct Garbage {
    thread: Mutex<Option<Sender<Order>>>,
    done: Arc<Done>,
    /// The memory that no eviction can free.
    pub(crate) unevictable: Unevictable,
}

#[derive(Debug, Default)]
struct Done {
    /// The number of objects that wait to be freed.
    pending: AtomicUsize,
    /// The number of objects that the thread has freed.
    freed: AtomicUsize,
    /// The number of freed bytes that [`Garbage::take_freed`] has not taken yet.
    bytes: AtomicIsize,
}

impl Garbage {
    /// Returns the number of objects that wait to be freed. The bytes of all other objects are
    /// reported by then, so that a later call of `Garbage::take_freed` includes them.
    pub fn pending(&self) -> usize {
        self.done.pending.load(Acquire)
    }

    /// Returns the number of objects that the thread has freed.
    pub(crate) fn freed(&self) -> usize {
        self.done.freed.load(Relaxed)
    }

    /// Resets the number of freed objects to 0.
    pub(crate) fn reset_stats(&self) {
        self.done.freed.store(0, Relaxed);
    }

    /// Subtracts the memory that the thread has freed since the last call from the memory of the
    /// calling thread. The thread that allocated the memory must call this.
    pub(crate) fn take_freed(&self) {
        // Usually nothing was freed, and a load is cheaper than a swap. Bytes that are freed in
        // between are taken by the next call.
        if self.done.bytes.load(Relaxed) != 0 {
            memory::freed_elsewhere(self.done.bytes.swap(0, Relaxed));
        }
    }

    /// Notes that a thread uses `more` additional bytes, or fewer if negative. The thread shares
    /// memory with the one that calls [`Garbage::take_freed`].
    pub(crate) fn report(&self, more: isize) {
        self.done.report(more);
    }

    /// Notes an object that waits to be freed, and that [`Garbage::release`] frees later.
    pub(super) fn hold(&self) {
        self.done.pending.fetch_add(1, Relaxed);
    }

    /// Lets the thread free a value that [`Garbage::hold`] has noted. It has about `size` bytes.
    pub(super) fn release(&self, value: Value, size: usize) {
        self.hand_over(Trash::Value(value), 1, Some(self.unevictable.set_aside(size)));
        self.done.pending.fetch_sub(1, Release);
    }

    /// Frees a value. With `lazy` the thread frees it, if it is large. If snapshots have not handed
    /// over all of it, it is freed after that.
    pub(crate) fn throw(self: &Arc<Self>, value: Value, lazy: bool) {
        let Some(value) = leave_to_snapshots(value, self) else { return };
        if lazy && value.pieces() > LARGE {
            self.hand_over(Trash::Value(value), 1, None);
        }
    }

    /// Lets the thread free the keys of these slots.
    pub(super) fn throw_slots(&self, slots: Vec<SlotMap>, aside: Option<SetAside>) {
        let keys = slots.iter().map(SlotMap::len).sum();
        if keys > 0 {
            self.hand_over(Trash::Slots(slots), keys, aside);
        }
    }

    /// Lets the thread free the schedules of deleted slots.
    pub(super) fn throw_schedules(&self, schedules: Vec<SlotSchedule>) {
        if !schedules.is_empty() {
            self.hand_over(Trash::Schedules(schedules), 1, None);
        }
    }

    /// Returns a future that ends when the thread has freed all that it has got until now.
    pub(crate) fn caught_up(&self) -> impl Future + use<> {
        let (sender, receiver) = oneshot::channel();
        self.hand_over(Trash::Mark(sender), 0, None);
        receiver
    }

    fn hand_over(&self, trash: Trash, objects: usize, aside: Option<SetAside>) {
        let mut thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner);
        if thread.is_none() {
            let (sender, receiver) = channel();
            let done = Arc::clone(&self.done);
            let started =
                std::thread::Builder::new().name("lazyfree".into()).spawn(move || free(&receiver, &done));
            *thread = started.is_ok().then_some(sender);
        }
        let Some(sender) = &*thread else { return };
        self.done.pending.fetch_add(objects, Relaxed);
        // If the thread has ended, `send` returns the objects, and they are freed here.
        if sender.send((trash, objects, aside)).is_err() {
            self.done.pending.fetch_sub(objects, Relaxed);
        }
    }
}

impl Done {
    fn report(&self, more: isize) {
        self.bytes.fetch_sub(more, Relaxed);
    }
}

/// Frees objects until all senders are gone.
fn free(receiver: &Receiver<Order>, done: &Done) {
    // Everything that this thread frees is counted, including the memory of the queue, which the
    // sender allocated.
    let mut before = memory::balance();
    let mut report = || {
        let now = memory::balance();
        done.report(now - std::mem::replace(&mut before, now));
    };
    for (trash, objects, aside) in receiver {
        match trash {
            Trash::Value(value) => drop(value),
            Trash::Schedules(schedules) => drop(schedules),
            Trash::Mark(sender) => drop(sender),
            // Reports the memory after each slot, so that it can be used early.
            Trash::Slots(slots) => slots.into_iter().for_each(|slot| {
                drop(slot);
                report();
            }),
        }
        report();
        drop(aside);
        done.freed.fetch_add(objects, Relaxed);
        // This comes after the bytes are reported: a thread that sees no pending objects also sees
        // the bytes.
        done.pending.fetch_sub(objects, Release);
    }
}

#[cfg(test)]
mod tests {
    use super::super::{EncodingLimits, End, Expiry, Hash, Keyspace, List, Typed};
    use super::*;

    fn hash(len: usize) -> Value {
        let mut hash = Hash::default();
        hash.convert_to_hashtable();
        for i in 0..len {
            hash.set(i.to_string().as_bytes(), b"", &EncodingLimits::default());
        }
        hash.into_value()
    }

    #[test]
    fn the_pieces_of_a_list_are_its_chunks() {
        let mut list = List::default();
        (0..100_000).for_each(|_| list.push(End::Right, b"abcde"));
        assert!((100_000 / 600..100_000 / 500).contains(&list.into_value().pieces()));
    }

    /// Waits until the thread is done, and returns the memory in use, without what it has freed.
    fn balance(garbage: &Garbage) -> isize {
        while garbage.pending() > 0 {
            std::thread::park_timeout(std::time::Duration::from_millis(1));
        }
        garbage.take_freed();
        memory::balance()
    }

    #[test]
    fn what_the_thread_frees_is_accounted_for() {
        let garbage = Arc::new(Garbage::default());
        let lazy = Lazy { expired: true, replaced: true };
        let mut keys = Keyspace::new();
        keys.set_disposal(Arc::clone(&garbage), lazy);
        // This creates the thread and all tables before the measurement.
        keys.set(b"k", hash(65), Expiry::Never, 0);
        keys.delete(b"k", 0, true);
        balance(&garbage);
        let before = memory::balance();
        keys.set(b"k", hash(100_000), Expiry::Never, 0);
        assert!(memory::balance() - before > 1_000_000);
        keys.set(b"k", hash(64), Expiry::Never, 0);
        keys.set(b"k", hash(100_000), Expiry::At(5), 0);
        assert_eq!(keys.expire_cycle(6, 10), 1);
        (0..100u8).for_each(|i| keys.set(&[i], hash(70), Expiry::Never, 0));
        keys.clear(true);
        assert!(balance(&garbage) - before < 100_000, "all but the table of slots");
        assert_eq!((garbage.freed(), garbage.pending()), (1 + 1 + 1 + 100, 0), "64 pieces are not large");
    }
}
