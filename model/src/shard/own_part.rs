//! Keeps the requests that only Slotproof has from replicas that run another server.
//!
//! These are the blocks of an import, and the messages of idempotent producers. Redis and Valkey discard a
//! request that they lack, with all other writes of its transaction, and still confirm its offset.

/// Where a replication stream has such requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct OwnPart {
    /// The stream has none behind this offset.
    end: u64,
}

impl OwnPart {
    /// Whether a node may add such a request to its stream. A replica passes on all that its master sends.
    pub fn may_grow(is_replica: bool, feeds_other_server: bool) -> bool {
        is_replica || !feeds_other_server
    }

    /// Notes that such a request ends at this offset. A replica notes that too, because it may be promoted.
    pub fn note(&mut self, offset: u64) {
        self.end = offset;
    }

    /// Whether a replica that has the stream up to `offset` must not get the rest. It gets a dump instead,
    /// which it refuses if it lacks a form of data.
    pub fn bars(self, is_slotproof: bool, offset: u64) -> bool {
        !is_slotproof && offset < self.end
    }
}
