//! Notes what a step reads of the nodes. A search of sets takes a step once for
//! all states that agree in that.

use std::cell::RefCell;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::traffic::Given;
use crate::types::id::Epoch;

/// The facts of a node that change rarely.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Outline {
    /// The nodes that it pings: they are known, not in handshake, and at their own address.
    pub(crate) knows: u8,
    /// Nodes that it looks for at the address of another: their positions, and those of the others.
    pub(crate) wrong_addresses: Vec<(u8, u8)>,
    /// Nodes of which it has no address, because another node has answered there.
    pub(crate) without_address: u8,
    /// The slots that the node claims, as bits, and its config epoch.
    pub(crate) own: u64,
    pub(crate) epoch: Epoch,
    /// The position of its master, if the node is a replica.
    pub(crate) replica_of: Option<u8>,
    /// See [`Shell::dials`](crate::check::world::shell::Shell::dials).
    pub(crate) dials: Option<u8>,
    /// Whether it has voted recently, and gives no second vote about the same failed master yet.
    pub(crate) has_voted: bool,
    pub(crate) has_jobs: bool,
    /// Whether it has a record of a hand-over.
    pub(crate) has_records: bool,
}

impl Outline {
    /// Returns the position at whose address a replica looks for its master. `None` means the right one.
    pub(crate) fn dialled_place(&self, master: u8) -> Option<u8> {
        self.dials.or_else(|| Some(self.wrong_addresses.iter().find(|(peer, _)| *peer == master)?.1))
    }
}

/// How much of a node is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    Outline,
    Header,
    /// Its answer to a query.
    Answer(Query),
    /// Its content and its `nodes.conf`.
    All,
}

/// A question about what an input would do to a node that has the keys of `mask`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Query {
    pub(crate) asks: Asks,
    pub(crate) given: Given,
    pub(crate) mask: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Asks {
    IsNews,
    OnlyTidies,
    Calls,
}

thread_local! {
    /// What this thread has read, while it is watched.
    static READS: RefCell<Option<Vec<(u32, Reading)>>> = const { RefCell::new(None) };
}

/// The number of threads whose reads are noted now.
#[derive(Default)]
pub(crate) struct Watch(AtomicUsize);

impl Watch {
    #[inline]
    pub(crate) fn note(&self, content: u32, reading: Reading) {
        if self.0.load(Ordering::Relaxed) != 0 {
            note((content, reading));
        }
    }

    /// Notes a query in place of all that its `answer` reads.
    #[inline]
    pub(crate) fn note_only_answer<T>(&self, content: u32, query: Query, answer: impl FnOnce() -> T) -> T {
        let reads = if self.0.load(Ordering::Relaxed) != 0 { READS.take() } else { None };
        let answer = answer();
        if reads.is_some() {
            READS.set(reads);
            note((content, Reading::Answer(query)));
        }
        answer
    }

    /// Runs `work`, and returns the contents that it has read, in the order of their first use.
    pub(crate) fn reads_of(&self, work: impl FnOnce()) -> Vec<(u32, Reading)> {
        READS.set(Some(Vec::with_capacity(16)));
        self.0.fetch_add(1, Ordering::Relaxed);
        work();
        self.0.fetch_sub(1, Ordering::Relaxed);
        READS.take().unwrap_or_default()
    }
}

#[cold]
fn note(read: (u32, Reading)) {
    READS.with_borrow_mut(|reads| {
        if let Some(reads) = reads.as_mut().filter(|reads| !reads.contains(&read)) {
            reads.push(read);
        }
    });
}
