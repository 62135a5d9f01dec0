//! What a client can wait for. `postponed.rs` handles the waits before a command, and `blocked.rs` those
//! that a command begins.

use std::collections::BTreeSet;

use slotproof_model::split::Transfer;

use super::{Call, Command};
use crate::data::ValueRef;
use crate::resp::OwnedArgs;

/// Why a client waits, and until when.
#[derive(Debug)]
pub(crate) struct Blocked {
    /// What the client waits for.
    pub(crate) why: Waiting,
    /// Unix time in milliseconds, or `None` to wait forever.
    pub(crate) until_ms: Option<i64>,
}

impl Blocked {
    /// Returns the memory that the waiting request takes, in bytes. The names of its keys are
    /// counted in the session.
    pub(super) fn memory(&self) -> usize {
        match &self.why {
            Waiting::Keys(wait) => wait.request.size(),
            Waiting::Postponed(_) | Waiting::Replicas { .. } | Waiting::Disk { .. } | Waiting::Shutdown => 0,
        }
    }
}

/// What a client waits for.
#[derive(Debug)]
pub(crate) enum Waiting {
    /// A time at which its next request may run. That request has not begun.
    Postponed(Reason),
    /// The acknowledgements of replicas that WAIT or WAITAOF asks for.
    Replicas {
        /// The offset after the client's last write.
        offset: i64,
        /// How many replicas are to acknowledge it.
        wanted: i64,
    },
    /// The end of a save, of a load, or of the freeing of flushed keys.
    Disk {
        /// Whether the reply is OK even if that fails.
        ignores_errors: bool,
    },
    /// The end of the server.
    Shutdown,
    /// A value in one of several keys.
    Keys(Box<KeyWait>),
}

/// Why a request is postponed. `postponed.rs` has the time limit of each reason. Times are Unix times in
/// milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// CLIENT PAUSE is in force, or a pause for a failover, a shutdown or a slow save.
    Pause { until_ms: i64 },
    /// The request may use a slot whose hand-over is not decided yet.
    HeldSlot,
    /// A job or a standstill stops all writes.
    StoppedWrites,
    /// The request writes to the slot of a MIGRATE that waits for a replica.
    Migrate { until_ms: i64 },
    /// A linearizable master cannot add to its stream what the request needs, or has stopped.
    Stream,
    /// A replica of a linearizable shard has asked its master for a lease.
    Lease,
    /// The node has asked other masters for their epochs, or waits for a view.
    Epochs,
    /// The request waits for the other shard of a split slot.
    Peer,
    /// The request is a MIGRATE or a command about slots, and waits for a call or a commit of the splits.
    Split { until_ms: i64 },
    /// The request is a MIGRATE, and no replica has confirmed the keys that this node has imported.
    Imports,
    /// The request is a step of a move, and no replica has the stream up to this offset.
    Replica { offset: i64, until_ms: i64 },
    /// The request belongs to the stream of an import, and the node cannot take a write now.
    Room,
}

impl Reason {
    /// Whether the wait belongs to a transfer between nodes. The limit of a linearizable shard does not
    /// shorten it, and neither does a client that stops sending.
    pub(super) fn is_transfer(self) -> bool {
        matches!(self, Self::Imports | Self::Replica { .. } | Self::Room | Self::Split { .. })
    }
}

/// What a request remembers that is postponed for the splits. Times are Unix times in milliseconds.
#[derive(Clone, Debug, Default)]
pub(crate) struct SplitWait {
    /// Since when it has waited without progress.
    pub(crate) since_ms: i64,
    /// When its last message has left, and whether the guest has answered.
    pub(crate) asked_ms: Option<i64>,
    pub(crate) is_answered: bool,
    /// What its MIGRATE has done, and which linearizable shard has its target, once that is known.
    pub(crate) transfer: Transfer,
    pub(crate) target: Option<Option<u64>>,
}

/// A type of value that clients can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Awaited {
    /// A list.
    List,
    /// A sorted set.
    Zset,
    /// A stream. Its clients are also asked when the key has no stream any more.
    Stream,
}

impl Awaited {
    pub(super) fn of(value: ValueRef<'_>) -> Option<Self> {
        match value {
            ValueRef::List(_) => Some(Self::List),
            ValueRef::Zset(_) => Some(Self::Zset),
            ValueRef::Stream(_) => Some(Self::Stream),
            ValueRef::Str(_) | ValueRef::Hash(_) | ValueRef::Set(_) => None,
        }
    }
}

/// Serves a waiting client from a key that has a value of the awaited type, and writes the reply.
/// Returns false if the key has nothing for this client. Then nothing is written or changed.
pub(crate) type Serve = fn(&mut Call<'_>, &[u8]) -> bool;

/// A request that waits for one of its keys.
#[derive(Debug)]
pub(crate) struct KeyWait {
    pub(super) command: &'static Command,
    pub(super) request: OwnedArgs,
    pub(super) db: usize,
    pub(super) keys: BTreeSet<Box<[u8]>>,
    pub(super) awaited: Awaited,
    pub(super) group: Option<Box<[u8]>>,
    pub(super) serve: Serve,
    /// The position of this request in the order of arrival.
    pub(super) number: u64,
}

/// What WAITAOF asks of this server's own file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileWait {
    /// The group with the last write of the client.
    pub(crate) group: u64,
    /// Whether the client waits for that group.
    pub(crate) local: bool,
}
