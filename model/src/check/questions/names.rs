//! The names that a condition may use, with their types and explanations.

/// The type of a value in a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Type {
    /// True or false.
    Bool,
    /// A whole number.
    Number,
    /// A node, or `null`.
    Node,
    /// A watched key.
    Key,
    /// A slot.
    Slot,
    /// An operator.
    Operator,
    /// What one node has recorded of another.
    Opinion,
    /// How current a copy of a key is: one of the texts in `COPIES`.
    Copy,
    /// The result of a GET: one of the texts in `FOUND`.
    Found,
    /// A set of nodes.
    Nodes,
    /// A set of keys.
    Keys,
    /// A set of slots.
    Slots,
}

/// The texts for a copy of a key. The position of a text is its number in a condition.
const COPIES: &[&str] = &["none", "latest", "old", "foreign"];
/// The texts for the result of a GET. The position of a text is its number in a condition.
const FOUND: &[&str] = &["nil", "latest", "old", "foreign", "no answer"];

impl Type {
    /// Returns the type in words.
    pub(crate) fn in_words(self) -> &'static str {
        match self {
            Self::Bool => "true or false",
            Self::Number => "number",
            Self::Node => "node",
            Self::Key => "key",
            Self::Slot => "slot",
            Self::Operator => "operator",
            Self::Opinion => "opinion",
            Self::Copy | Self::Found => "text",
            Self::Nodes => "nodes",
            Self::Keys => "keys",
            Self::Slots => "slots",
        }
    }

    /// Returns the texts that a value of this type can be compared with.
    pub(super) fn texts(self) -> &'static [&'static str] {
        match self {
            Self::Copy => COPIES,
            Self::Found => FOUND,
            _ => &[],
        }
    }

    /// Returns the type of the members, if this is the type of a set.
    pub(super) fn member(self) -> Option<Self> {
        match self {
            Self::Nodes => Some(Self::Node),
            Self::Keys => Some(Self::Key),
            Self::Slots => Some(Self::Slot),
            _ => None,
        }
    }
}

/// A fact that a condition can read. [`NAMES`] explains each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fact {
    Up,
    Paused,
    Down,
    DiskFull,
    Epoch,
    CurrentEpoch,
    LastVoteEpoch,
    IsMaster,
    IsReplica,
    ReplicaOf,
    Shard,
    ClusterOk,
    Claims,
    Owner,
    Importing,
    Migrating,
    HasJob,
    PausesWrites,
    HasMember,
    Has,
    Copy,
    Serves,
    Get,
    Sees,
    SeenKnown,
    SeenEpoch,
    SeenMaster,
    SeenReplica,
    SeenReplicaOf,
    SeenShard,
    SeenPfail,
    SeenFail,
    SeenAddress,
    Written,
    SlotOf,
    Done,
    Stopped,
    Gone,
}

/// A name that follows a dot in a condition.
#[derive(Clone, Copy, Debug)]
pub struct Name {
    /// The type of the value before the dot.
    pub of: Type,
    /// The name.
    pub name: &'static str,
    /// The type of the value in brackets, if the name takes one.
    pub takes: Option<Type>,
    /// The type of the result.
    pub gives: Type,
    /// The explanation of the name.
    pub text: &'static str,
    pub(super) fact: Fact,
}

const fn name(
    of: Type,
    name: &'static str,
    takes: Option<Type>,
    gives: Type,
    fact: Fact,
    text: &'static str,
) -> Name {
    Name { of, name, takes, gives, text, fact }
}

/// All names that follow a dot.
pub const NAMES: &[Name] = {
    use Type::{Bool, Key, Node, Number, Operator, Opinion, Slot};
    &[
        name(Node, "up", None, Bool, Fact::Up, "The node runs. A paused node does not."),
        name(Node, "paused", None, Bool, Fact::Paused, "The node is paused, and will go on."),
        name(Node, "down", None, Bool, Fact::Down, "The node has crashed or has failed permanently."),
        name(Node, "disk_full", None, Bool, Fact::DiskFull, "The disk of the node is full."),
        name(Node, "epoch", None, Number, Fact::Epoch, "Its own config epoch."),
        name(Node, "current_epoch", None, Number, Fact::CurrentEpoch, "Its current epoch."),
        name(Node, "last_vote_epoch", None, Number, Fact::LastVoteEpoch, "The epoch of its last vote."),
        name(Node, "is_master", None, Bool, Fact::IsMaster, "The node takes itself for a master."),
        name(Node, "is_replica", None, Bool, Fact::IsReplica, "The node takes itself for a replica."),
        name(Node, "replica_of", None, Node, Fact::ReplicaOf, "The master that it follows."),
        name(
            Node,
            "shard",
            None,
            Number,
            Fact::Shard,
            "Its own shard id, as a number that is only good for `==` and `!=` with another shard id. The rules of the node must have `shard_ids`.",
        ),
        name(
            Node,
            "cluster_ok",
            None,
            Bool,
            Fact::ClusterOk,
            "The cluster is ok for the node, not in the state `fail`.",
        ),
        name(Node, "claims", Some(Slot), Bool, Fact::Claims, "The node takes the slot for its own."),
        name(
            Node,
            "owner",
            Some(Slot),
            Node,
            Fact::Owner,
            "The node that owns the slot in the view of this node.",
        ),
        name(
            Node,
            "importing",
            Some(Slot),
            Node,
            Fact::Importing,
            "The source, if the slot is open as importing at this node.",
        ),
        name(
            Node,
            "migrating",
            Some(Slot),
            Node,
            Fact::Migrating,
            "The target, if the slot is open as migrating at this node.",
        ),
        name(
            Node,
            "has_job",
            Some(Slot),
            Bool,
            Fact::HasJob,
            "The node has a job of an atomic migration for the slot. A job of Redis stays after a failure.",
        ),
        name(
            Node,
            "pauses_writes",
            None,
            Bool,
            Fact::PausesWrites,
            "The node has paused all writes for an atomic migration.",
        ),
        name(
            Node,
            "has_member",
            Some(Node),
            Bool,
            Fact::HasMember,
            "The latest view that this node knows of its linearizable shard names the other node.",
        ),
        name(Node, "has", Some(Key), Bool, Fact::Has, "The node has a copy of the key."),
        name(
            Node,
            "copy",
            Some(Key),
            Type::Copy,
            Fact::Copy,
            "What its copy of the key is worth: \"none\", \"latest\" (the last acknowledged value), \"old\" (an earlier value, or a deleted one) or \"foreign\" (written at a node that did not own the slot).",
        ),
        name(
            Node,
            "serves",
            Some(Key),
            Bool,
            Fact::Serves,
            "The node runs, and would execute a write of the key for a client that does not say ASKING.",
        ),
        name(
            Node,
            "get",
            Some(Key),
            Type::Found,
            Fact::Get,
            "What a GET finds that starts at this node and follows redirections: \"nil\", \"latest\", \"old\", \"foreign\" or \"no answer\".",
        ),
        name(
            Node,
            "sees",
            Some(Node),
            Opinion,
            Fact::Sees,
            "What this node thinks of another. One of the names below follows.",
        ),
        name(Opinion, "known", None, Bool, Fact::SeenKnown, "The other node is in the table of this node."),
        name(
            Opinion,
            "epoch",
            None,
            Number,
            Fact::SeenEpoch,
            "The config epoch of the other node, as far as this node has heard.",
        ),
        name(
            Opinion,
            "is_master",
            None,
            Bool,
            Fact::SeenMaster,
            "This node takes the other node for a master.",
        ),
        name(
            Opinion,
            "is_replica",
            None,
            Bool,
            Fact::SeenReplica,
            "This node takes the other node for a replica.",
        ),
        name(
            Opinion,
            "replica_of",
            None,
            Node,
            Fact::SeenReplicaOf,
            "The master that the other node follows, as far as this node has heard.",
        ),
        name(
            Opinion,
            "shard",
            None,
            Number,
            Fact::SeenShard,
            "The shard id that this node has recorded for the other node, or 0 if it does not know that node.",
        ),
        name(
            Opinion,
            "pfail",
            None,
            Bool,
            Fact::SeenPfail,
            "This node alone suspects the other node (flag PFAIL).",
        ),
        name(
            Opinion,
            "fail",
            None,
            Bool,
            Fact::SeenFail,
            "The other node has failed for this node (flag FAIL).",
        ),
        name(
            Opinion,
            "right_address",
            None,
            Bool,
            Fact::SeenAddress,
            "This node has the address that the other node has.",
        ),
        name(
            Key,
            "written",
            None,
            Bool,
            Fact::Written,
            "The last change that was acknowledged to a client was a write, not a deletion.",
        ),
        name(Key, "slot", None, Slot, Fact::SlotOf, "The slot of the key."),
        name(Operator, "done", None, Bool, Fact::Done, "The operator came to the end of a script."),
        name(
            Operator,
            "stopped",
            None,
            Bool,
            Fact::Stopped,
            "A command was refused, and the operator stopped.",
        ),
        name(Operator, "gone", None, Bool, Fact::Gone, "The operator has failed permanently."),
    ]
};

/// Names that stand alone, and expressions over sets of nodes, keys or slots; each with its
/// explanation.
pub(crate) const GLOBALS: &[(&str, &str)] = &[
    ("A", "The node with this name. A name that is no plain word is written `node(\"a-1\")`."),
    ("k", "The key with this name, or `key(\"k\")`."),
    ("operator(1)", "The first operator."),
    ("nodes, keys, slots", "All nodes, keys or slots of the world."),
    ("null", "No node."),
    ("nodes.exists(n, CONDITION)", "The condition holds for some node `n`."),
    ("nodes.all(n, CONDITION)", "The condition holds for each node `n`."),
    ("nodes.filter(n, CONDITION).size()", "The number of nodes for which the condition holds."),
];
