//! What an operator sends to move a slot or to repair one, as data.
//!
//! A recipe is a list of [`Step`]s for one slot. **Each order of commands stands here once.** A tool
//! sends the steps to real nodes or prints them, and [`Script`] turns the same steps into the script
//! of a world.
//!
//! | subject | item |
//! |---|---|
//! | the move of a slot, and what follows when a master is replaced | [`SlotMove`] |
//! | the move of slots by the atomic migration of a server | [`Atomic`] |
//! | the guards for Redis and Valkey | [`Method::Guarded`], [`Dissent`], [`Fate`], [`OldCopies`] |
//! | the wait for epochs | [`Epochs`] |
//! | the repair of a slot | [`Trouble`] |
//! | decisions for which a world lacks the facts | [`Settlement`], [`Course`], [`Exclusion`], [`LastCopy`] |
//!
//! ```
//! use slotproof_model::NodeId;
//! use slotproof_model::recipe::{Attempt, Script, SlotMove};
//!
//! let (a, b) = (NodeId::from_seed(1), NodeId::from_seed(2));
//! let name = |id: &NodeId| if *id == a { "A" } else { "B" }.to_string();
//! let lines = Script::new(0, &name, Attempt::First).lines(&SlotMove::new(a, b).steps());
//! assert_eq!(lines[..3], ["B: SETSLOT 0 IMPORTING A", "A: SETSLOT 0 MIGRATING B", "A -> B: MOVE 0"]);
//! ```

mod agreement;
mod atomic;
pub mod broken;
mod choices;
mod epochs;
mod journal;
pub mod membership;
mod old_copies;
pub mod outcome;
pub mod rebuild;
mod removal;
mod repair;
pub mod restart;
mod script;
pub mod sighting;
mod slot_move;

pub use agreement::Dissent;
pub use atomic::Atomic;
pub use choices::{Course, Exclusion, Keep, Readmission, Settlement};
pub use epochs::Epochs;
pub use journal::{Fate, is_replicated};
pub use old_copies::OldCopies;
pub use removal::{Holding, LastCopy};
pub use repair::{Diagnosis, Masters, Need, Trouble, share_out, split_at_recovery};
pub use script::{Attempt, Script};
pub use slot_move::{Method, Reaction, SlotMove, Stage};

use crate::types::id::NodeId;

/// One step of a recipe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// Sends a CLUSTER command to a master.
    Send {
        /// The master.
        at: NodeId,
        /// The command.
        command: Command,
        /// The refusal that is no error, because it shows that a later step is done already.
        tolerated: Option<Refusal>,
    },
    /// Repeats GETKEYSINSLOT and MIGRATE until `from` has no key of the slot. Clients use a key at
    /// `from` as long as it is there.
    MoveKeys {
        /// The master that has the keys.
        from: NodeId,
        /// The master that imports the slot.
        to: NodeId,
    },
    /// Like [`Step::MoveKeys`], to a master that owns the slot. Clients use the keys at `to`.
    GatherKeys {
        /// The master that has the keys.
        from: NodeId,
        /// The owner.
        to: NodeId,
    },
    /// Waits for a condition.
    Wait(Wait),
    /// Like [`Step::MoveKeys`]. The operator keeps each batch in a journal until it [is
    /// replicated](is_replicated) at `to`, and gives it to a successor of `to` that [has missed it](Fate).
    MoveKeysWithJournal {
        /// The master that has the keys.
        from: NodeId,
        /// The master that imports the slot.
        to: NodeId,
    },
    /// Deletes the [`OldCopies`] at `from`, if it has replaced the source while the slot was open.
    DeleteOldCopies {
        /// The present source.
        from: NodeId,
        /// The master that imports the slot.
        to: NodeId,
    },
}

/// A CLUSTER command about a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Command {
    /// `SETSLOT slot IMPORTING source`
    Importing(NodeId),
    /// `SETSLOT slot MIGRATING target`
    Migrating(NodeId),
    /// `SETSLOT slot NODE owner`
    Node(NodeId),
    /// `SETSLOT slot STABLE`
    Stable,
    /// `ADDSLOTS slot`
    Add,
    /// `DELSLOTS slot`
    Delete,
    /// `BUMPEPOCH`
    Bump,
}

/// A refusal that a recipe expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// The node owns the slot that it is told to import.
    AlreadyOwner,
    /// The node does not own the slot that it is told to migrate.
    NotOwner,
    /// The node is a replica. It has lost its last slot, or was replaced.
    NotMaster,
}

/// A condition for which an operator waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wait {
    /// The claim of `to` will win against that of `from`: see [`Epochs::claim_wins`].
    Epochs {
        /// The source.
        from: NodeId,
        /// The target.
        to: NodeId,
    },
    /// A replica of this master has all that the master has written so far, or the master has no
    /// replica that could get it.
    Replica(NodeId),
    /// A node is a master, and another node knows that.
    KnowsMaster {
        /// The node that has to know it.
        by: NodeId,
        /// The master.
        master: NodeId,
    },
    /// The cluster is ok for this master. Until then it refuses MIGRATE and RESTORE.
    Up(NodeId),
    /// There is no [`Dissent`] among the nodes that run, and each older message between them has arrived.
    Agreement,
    /// All that this master has written so far [is replicated](is_replicated).
    AllReplicas(NodeId),
    /// A replica knows that its master owns the slot, and at which epoch, or it has failed.
    KnowsOwner {
        /// The replica.
        by: NodeId,
        /// Its master.
        owner: NodeId,
    },
    /// A former master runs as a replica, or is forgotten.
    Demoted(NodeId),
}

impl Step {
    /// Returns a command that must be accepted.
    pub fn send(at: NodeId, command: Command) -> Self {
        Self::Send { at, command, tolerated: None }
    }

    /// Returns the sender and the receiver, if the step moves keys.
    pub fn keys(&self) -> Option<(NodeId, NodeId)> {
        match *self {
            Self::MoveKeys { from, to }
            | Self::MoveKeysWithJournal { from, to }
            | Self::GatherKeys { from, to } => Some((from, to)),
            Self::Send { .. } | Self::Wait(_) | Self::DeleteOldCopies { .. } => None,
        }
    }
}

impl Command {
    /// Returns the words after CLUSTER, with spaces between them. `name` gives the word for a node.
    pub fn text(&self, slot: &str, name: &dyn Fn(&NodeId) -> String) -> String {
        self.spelled(["SETSLOT", "ADDSLOTS", "DELSLOTS"], slot, name)
    }

    /// Like [`Self::text`], for several slots. `bounds` has the first and the last slot of each range.
    /// Only Slotproof nodes know SETSLOTSRANGE.
    pub fn text_for_ranges(&self, bounds: &str, name: &dyn Fn(&NodeId) -> String) -> String {
        self.spelled(["SETSLOTSRANGE", "ADDSLOTSRANGE", "DELSLOTSRANGE"], bounds, name)
    }

    fn spelled(
        &self,
        [set, add, delete]: [&str; 3],
        slots: &str,
        name: &dyn Fn(&NodeId) -> String,
    ) -> String {
        match self {
            Self::Importing(node) => format!("{set} {slots} IMPORTING {}", name(node)),
            Self::Migrating(node) => format!("{set} {slots} MIGRATING {}", name(node)),
            Self::Node(node) => format!("{set} {slots} NODE {}", name(node)),
            Self::Stable => format!("{set} {slots} STABLE"),
            Self::Add => format!("{add} {slots}"),
            Self::Delete => format!("{delete} {slots}"),
            Self::Bump => "BUMPEPOCH".into(),
        }
    }
}

impl Refusal {
    /// Reads the error reply of a node to SETSLOT. Returns `None` for any other error.
    pub fn parse(reply: &str) -> Option<Self> {
        let known = [
            ("ERR I'm already the owner of hash slot ", Self::AlreadyOwner),
            ("ERR I'm not the owner of hash slot ", Self::NotOwner),
            ("ERR Please use SETSLOT only with masters.", Self::NotMaster),
        ];
        known.into_iter().find(|(text, _)| reply.starts_with(text)).map(|(_, refusal)| refusal)
    }
}
