//! The lines that the core writes to the log, most of them about elections. Where tools read a
//! line, its text is that of Redis.

use core::fmt;

use crate::types::address::Address;
use crate::types::id::{Epoch, NodeId};

/// A line for the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Note {
    /// This replica will ask for votes after a delay.
    ElectionDelayed {
        /// How many other replicas ask for votes first.
        rank: u16,
        /// How much of its master's data this replica has.
        offset: u64,
    },
    /// This replica asks for votes.
    ElectionStarted(Epoch),
    /// Too few votes have come in time.
    ElectionExpired(Epoch),
    /// A majority has voted for this replica.
    ElectionWon(Epoch),
    /// This node has voted.
    Voted {
        /// The replica that it has voted for.
        candidate: NodeId,
        /// The epoch of the vote.
        epoch: Epoch,
    },
    /// This node has refused its vote.
    VoteDenied {
        /// The replica that has asked for it.
        candidate: NodeId,
        /// Why not.
        why: Denial,
    },
    /// An operator wants this replica to replace its master.
    ManualFailover {
        /// Whether the replica does not wait for its master.
        forced: bool,
    },
    /// An operator wants this replica to replace its master without a vote.
    TakesOver,
    /// A replica wants to replace this master, which stops all writes.
    FailoverAsked(NodeId),
    /// This replica has all data of its master, which has stopped all writes.
    CaughtUp,
    /// The time for a manual failover is over.
    ManualFailoverExpired,
    /// This replica moves to a master without replicas.
    Migrates(NodeId),
    /// A vote for this candidate does not count.
    VoteIgnored {
        /// The node that has voted.
        voter: NodeId,
        /// Why not.
        why: Invalid,
    },
    /// A node says that this one has failed.
    CalledFailed(NodeId),
    /// A node speaks from another address than before.
    AddressChanged(NodeId, Address),
    /// A node at this address uses the name of another one that runs.
    SecondNode(NodeId, Address),
    /// The master of this replica has refused the offset of another replica.
    FalseOffset(NodeId),
    /// A message has the name of this node as its sender.
    OwnName,
    /// A replica of this master announces more data than the master has written.
    OffsetAhead {
        /// The replica.
        replica: NodeId,
        /// The offset that it announces.
        offset: u64,
        /// The offset of this master.
        own: u64,
    },
    /// A master with slots opens a connection, and has a lower config epoch than before.
    EpochWentBack {
        /// The master.
        node: NodeId,
        /// The epoch that it announces.
        epoch: Epoch,
        /// The epoch that is recorded for it.
        known: Epoch,
    },
    /// The master of this replica is FAIL, and the replica does not ask for votes.
    NoCandidate {
        /// Whether its data is the reason. Otherwise a directive forbids it.
        outdated: bool,
    },
}

/// Why a vote does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Invalid {
    /// The node is not a master with slots.
    NoVoter,
    /// It is for another epoch than that of the election.
    OtherEpoch {
        /// The epoch of the vote.
        voted: Epoch,
        /// The epoch of the election.
        asked: Epoch,
    },
    /// The node has voted already.
    Twice,
}

/// Why a node gives no vote (cluster.c `clusterSendFailoverAuthIfNeeded`, 7.0:3335).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Denial {
    /// The request is from an epoch that is over.
    OldEpoch {
        /// The epoch of the request.
        asked: Epoch,
        /// The current epoch.
        current: Epoch,
    },
    /// This node has voted in this epoch.
    HasVoted(Epoch),
    /// The candidate is not a replica.
    IsMaster,
    /// The master that is to be replaced is unknown.
    UnknownMaster,
    /// The master that is to be replaced is not FAIL.
    MasterIsUp,
    /// This node has voted for another replica of this master a short time ago.
    VotedAboutMaster,
    /// The replica claims a slot that was given to a newer owner.
    OutdatedSlots {
        /// The first of those slots.
        slot: u16,
        /// The epoch of its owner.
        owner: Epoch,
        /// The epoch at which the replica claims it.
        asked: Epoch,
    },
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ElectionDelayed { rank, offset } => {
                write!(f, "My master is FAIL. I ask for votes soon (rank {rank}, offset {offset}).")
            }
            Self::ElectionStarted(epoch) => write!(f, "I ask the masters for their votes in epoch {epoch}."),
            Self::ElectionExpired(epoch) => {
                write!(f, "No majority has voted for me in epoch {epoch}. I will ask again later.")
            }
            Self::ElectionWon(epoch) => {
                write!(f, "I am elected in epoch {epoch}, and take over the slots of my master.")
            }
            Self::Voted { candidate, epoch } => {
                write!(f, "Failover auth granted to {candidate} for epoch {epoch}")
            }
            Self::VoteDenied { candidate, why } => write!(f, "Failover auth denied to {candidate}: {why}"),
            Self::ManualFailover { forced: false } => {
                f.write_str("An operator wants me to replace my master. I ask it to stop all writes.")
            }
            Self::ManualFailover { forced: true } => {
                f.write_str("An operator wants me to replace my master, whatever state it is in.")
            }
            Self::TakesOver => {
                f.write_str("An operator wants me to take over the slots of my master without a vote.")
            }
            Self::FailoverAsked(replica) => {
                write!(f, "The replica {replica} is to replace me. I stop all writes.")
            }
            Self::CaughtUp => f.write_str("I have all data of my master, and ask for votes."),
            Self::ManualFailoverExpired => {
                f.write_str("The time for the failover that an operator wanted is over.")
            }
            Self::Migrates(master) => write!(f, "I follow {master} now, which has no replica."),
            Self::VoteIgnored { voter, why } => write!(f, "The vote of {voter} does not count: {why}"),
            Self::CalledFailed(node) => {
                write!(f, "The node {node} says that I have failed. I run, so this changes nothing here.")
            }
            Self::AddressChanged(node, address) => {
                write!(f, "Address updated for node {node}, now {}:{}", address.ip, address.port)
            }
            Self::SecondNode(node, address) => write!(
                f,
                "A node at {}:{} uses the name {node}, whose owner still answers at another address. I ignore \
                 the second node. It may run with a copy of nodes.conf: stop it.",
                address.ip, address.port
            ),
            Self::FalseOffset(replica) => write!(
                f,
                "The replica {replica} announces more data than our master has written. In an election I do \
                 not wait for it."
            ),
            Self::OwnName => f.write_str(
                "A message has my own name as its sender, and changes nothing. Either I have met myself, or \
                 another node runs with a copy of my nodes.conf.",
            ),
            Self::OffsetAhead { replica, offset, own } => write!(
                f,
                "The replica {replica} announces the offset {offset}, and I have written only {own} bytes. Its \
                 offset does not count until it has my data."
            ),
            Self::EpochWentBack { node, epoch, known } => write!(
                f,
                "The node {node} announces the config epoch {epoch}, and had {known} before. Either this message \
                 was delayed, or the node has started from an old backup. `slotproof audit` shows any harm."
            ),
            Self::NoCandidate { outdated: true } => f.write_str(
                "My master is FAIL, but I do not ask for votes: I have not got its data, or it is too old \
                 (cluster-replica-validity-factor). CLUSTER FAILOVER FORCE promotes me all the same.",
            ),
            Self::NoCandidate { outdated: false } => f.write_str(
                "My master is FAIL, but I do not ask for votes: cluster-replica-no-failover is yes.",
            ),
        }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoVoter => f.write_str("it is not a master with slots"),
            Self::OtherEpoch { voted, asked } => {
                write!(f, "it is for epoch {voted}, and I have asked in epoch {asked}")
            }
            Self::Twice => f.write_str("it has voted already"),
        }
    }
}

impl fmt::Display for Denial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OldEpoch { asked, current } => write!(f, "reqEpoch ({asked}) < curEpoch({current})"),
            Self::HasVoted(epoch) => write!(f, "already voted for epoch {epoch}"),
            Self::IsMaster => f.write_str("it is a master node"),
            Self::UnknownMaster => f.write_str("I don't know its master"),
            Self::MasterIsUp => f.write_str("its master is up"),
            Self::VotedAboutMaster => f.write_str("can't vote about this master yet, I have just done so"),
            Self::OutdatedSlots { slot, owner, asked } => {
                write!(f, "slot {slot} epoch ({owner}) > reqEpoch ({asked})")
            }
        }
    }
}
