//! Decisions about data for which a world lacks the facts: it has no values to compare, no limit of
//! memory, and no operator who restores files. **No search covers them**, so each one destroys data only
//! if the operator has asked for that.

use crate::types::id::NodeId;

/// Which value of a key is kept if the owner of the slot and another node hold different ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Keep {
    /// Both values stay where they are.
    #[default]
    Both,
    /// The value of the owner, which clients get.
    Owners,
    /// The value of the other node, which no client gets.
    Misplaced,
}

/// What happens to a key that its receiver has already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Settlement {
    /// Both copies stay.
    Leave,
    /// The sender deletes its copy, when a replica of the receiver has the other one.
    DeleteAtSender,
    /// The copy of the sender replaces that of the receiver.
    Overwrite,
}

impl Settlement {
    /// Decides for [`Step::MoveKeys`](super::Step::MoveKeys). Clients use the copy of the sender, so
    /// only that one may stay alone. `may_replace` allows to destroy a different value.
    pub fn while_moving(are_equal: bool, may_replace: bool) -> Self {
        if are_equal || may_replace { Self::Overwrite } else { Self::Leave }
    }

    /// Decides for [`Step::GatherKeys`](super::Step::GatherKeys). Clients may change the copy of the
    /// receiver at any moment, so an equal copy does not replace it.
    pub fn while_gathering(are_equal: bool, keep: Keep) -> Self {
        match (are_equal, keep) {
            (true, _) | (false, Keep::Owners) => Self::DeleteAtSender,
            (false, Keep::Both) => Self::Leave,
            (false, Keep::Misplaced) => Self::Overwrite,
        }
    }
}

/// What happens to a move that has stopped halfway, while its source still owns the slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Course {
    /// The move is finished.
    Finish,
    /// The move is taken back.
    TakeBack,
    /// Keys are evicted in both cases. The move is finished only if the operator accepts that.
    Ask,
    /// The slot stays open, so that clients find all its keys.
    LeaveOpen,
}

impl Course {
    /// Decides by whether each master would evict keys to make room for those of the other one.
    pub fn by_room(target_evicts: bool, source_evicts: bool) -> Self {
        match (target_evicts, source_evicts) {
            (false, _) => Self::Finish,
            (true, false) => Self::TakeBack,
            (true, true) => Self::Ask,
        }
    }

    /// Decides about a move that is not finished. A source accepts the keys that have left only after it has
    /// closed the slot, and clients miss them until they are back. So keys that clients use come back only
    /// if the operator has asked for that.
    pub fn by_clients(are_keys_in_use: bool, is_asked_for: bool) -> Self {
        if are_keys_in_use && !is_asked_for { Self::LeaveOpen } else { Self::TakeBack }
    }
}

/// Why a node stays out of its cluster after a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Exclusion {
    /// Its data files are older than those that it has reported, and no running replica has more.
    OldBackup,
    /// Its `nodes.conf` is older than what peers know of it.
    OldConfig,
    /// A reason that no restored backup explains.
    Other,
    /// The journal of an import is missing. A replica that has restarted too may have it, and is not copied.
    MissingJournal,
}

/// Whether a repair lets in a node that stays out. Its replicas then copy its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Readmission {
    /// It is let in if the operator accepts that the writes which its files lack are lost.
    Ask,
    /// A repair does not deal with its reason.
    Leave,
    /// It stays out, because it is unknown whether it has a replica.
    ReplicasUnknown,
    /// It stays out, because this replica has keys of slots that the node does not know of, or has lost.
    ReplicaFirst(NodeId),
}

impl Exclusion {
    /// Decides about the node. `replicas` are its replicas that answer, or `None` if they are unknown.
    pub fn readmission(self, replicas: Option<&[NodeId]>) -> Readmission {
        match (self, replicas) {
            (Self::Other, _) => Readmission::Leave,
            (Self::OldBackup, _) | (Self::OldConfig | Self::MissingJournal, Some([])) => Readmission::Ask,
            (Self::OldConfig | Self::MissingJournal, None) => Readmission::ReplicasUnknown,
            (Self::OldConfig | Self::MissingJournal, Some([replica, ..])) => {
                Readmission::ReplicaFirst(*replica)
            }
        }
    }
}
