//! Whether the server at an address is the node whose data a server wants to copy.
//!
//! [`crate::NodeState::required_name_of_master`] says whether a replica asks at all.

use crate::types::id::NodeId;

/// What a server has answered to CLUSTER MYID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum NameReply {
    /// It has this name.
    Name(NodeId),
    /// An operator has renamed the command, or allows the user of replicas only the commands for
    /// replication.
    Hidden,
    /// Any other answer.
    Other,
}

impl NameReply {
    /// Reads the text of the reply, or the line of its error.
    pub fn parse(line: &str) -> Self {
        let is_hidden = ["-NOPERM", "-ERR unknown command"].iter().any(|start| line.starts_with(start));
        if is_hidden { Self::Hidden } else { line.parse().map_or(Self::Other, Self::Name) }
    }
}

/// What a PING to a port of the cluster bus has shown. The bus has no password and no limit of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Bus {
    /// A node has answered.
    Node {
        /// Its name.
        name: NodeId,
        /// The node that it follows.
        master: Option<NodeId>,
    },
    /// The connection was refused.
    Closed,
    /// The connection was accepted, and no answer came within [`super::Limit::Answer`].
    Silent,
    /// Anything else has happened.
    Unknown,
}

/// What a server does after CLUSTER MYID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum NameCheck {
    /// It goes on with PSYNC.
    Accept,
    /// It asks the port of the bus that it knows of the wanted node, and checks again with the result.
    AskBus,
    /// It keeps its data, and tries again later.
    Refuse,
}

/// Decides whether a server has shown that it is the node `wanted`. `bus` is absent until the bus was asked.
pub fn check_name(wanted: NodeId, reply: NameReply, bus: Option<Bus>) -> NameCheck {
    match (reply, bus) {
        (NameReply::Hidden, None) => NameCheck::AskBus,
        (NameReply::Name(name), _) | (NameReply::Hidden, Some(Bus::Node { name, .. })) if name == wanted => {
            NameCheck::Accept
        }
        _ => NameCheck::Refuse,
    }
}
