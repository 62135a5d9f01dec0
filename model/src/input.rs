//! Everything that can happen to a node.

pub(crate) mod job;
pub(crate) mod view;

use self::job::JobInput;
use crate::message::Message;
use crate::types::id::NodeId;
use crate::vocabulary::command::Command;

/// One thing that happened, for [`crate::NodeState::step`]. It includes what the core can't find
/// out itself: comparisons of times, and random bits.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Input {
    /// The node starts. Its configuration has been read, and its data set is loaded. This is the
    /// first input after each start of the process.
    Start,
    /// A bus message arrived.
    Receive {
        /// The connection on which it arrived.
        link: Link,
        /// The message, well formed.
        message: Box<Message>,
        /// What the shell knows about its arrival.
        receipt: Receipt,
        /// Random bits for the gossip of an answer, and for the placeholder name of an unknown
        /// sender.
        dice: Dice,
    },
    /// My connection to this peer (a placeholder name during a handshake) is established.
    LinkUp {
        /// The peer.
        peer: NodeId,
        /// Random bits for the gossip of the first PING or MEET.
        dice: Dice,
    },
    /// It is time to send a PING to this peer on my connection to it. The shell decides when, like
    /// `clusterCron` in cluster.c.
    HeartbeatDue {
        /// The peer.
        to: NodeId,
        /// Random bits for the gossip.
        dice: Dice,
    },
    /// A timer has run out.
    Timer(Timer),
    /// An operator's CLUSTER command.
    Command {
        /// The command, parsed.
        command: Command,
        /// Random bits for broadcasts, placeholder names, and the new name after RESET HARD.
        dice: Dice,
    },
    /// The configuration has changed. This step is the first with the new one.
    Reconfigured,
    /// The node does the work that earlier inputs have put off. This input exists only with
    /// [`crate::Config::split_before_sleep`]. Otherwise every step ends with this work.
    BeforeSleep,
    /// A client has published a message. This node sends it on to other nodes.
    Publish {
        /// Whether the channel is a shard channel.
        sharded: bool,
        /// Channel name.
        channel: Box<[u8]>,
        /// Payload.
        message: Box<[u8]>,
    },
    /// A replica of mine has begun to read the stream of my data, or was told of slots that I have
    /// not taken.
    ReplicaJoined,
    /// My master has reported its slots, in the stream of its data.
    MasterSlots(Box<crate::vocabulary::own_slots::OwnSlots>),
    /// The replication offset of this node has changed, or the age of its data. A master has
    /// written more to the stream of its data. A replica has executed more of its master's stream.
    Replicated {
        /// The offset of the last byte. Other nodes learn it from the header of each message.
        offset: u64,
        /// Whether I am a replica that must not replace its master. It has been without the master
        /// for too long (`cluster-replica-validity-factor`), or it does not have the data of its
        /// shard ([`crate::shard::Lineage::is_outdated`]).
        outdated: bool,
    },
    /// Something has happened to the [jobs](crate::migration) or the [views](crate::views).
    Job(JobInput),
    /// This input has arrived in the replication stream of a master with `setslot_is_replicated`. It is
    /// a SETSLOT ([`Self::Command`]), or the open slots of a full synchronisation
    /// ([`Self::MasterSlots`]). Only modelled shells give it, so a trace cannot hold it.
    #[cfg_attr(feature = "serde", serde(skip))]
    FromMaster(Box<Input>),
}

/// The connection on which a message arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Link {
    /// The connection that I opened to this peer. During a handshake the name is a placeholder.
    Outbound(NodeId),
    /// A connection that another node opened to me, and the node that [`crate::Effect::TieInbound`]
    /// has tied it to, if any.
    Inbound(Option<NodeId>),
}

/// What the shell knows about the arrival of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Receipt {
    /// The peer's address on this connection.
    pub from_ip: Box<str>,
    /// My address on this connection.
    pub local_ip: Box<str>,
    /// Whether the sender has been FAIL here for more than 2 x node timeout. This is also true for
    /// a node that was FAIL already when gossip introduced it.
    pub fail_expired: bool,
    /// Whether my last import from the claiming node ended more than one node timeout ago. The
    /// claiming node is the sender, or the subject of an UPDATE.
    pub import_is_old: bool,
    /// Whether both connections with the node that the header names are open, and that node answers.
    /// It does so if no PING of mine to it has been pending for [`Receipt::answer_millis`].
    pub name_is_in_use: bool,
    /// For each gossip entry, whether its PONG time may replace mine. That is so if no PING of mine
    /// to that node is pending, and the time is newer than mine and at most 500 ms in the future.
    /// Missing entries count as `false`.
    pub pong_news: Vec<bool>,
}

impl Receipt {
    /// Returns how long a PING may be pending while [`Self::name_is_in_use`], in milliseconds. It is
    /// less than [`Delay::Startup`], so a master that has moved is heard before it accepts writes.
    pub fn answer_millis(node_timeout_ms: u64) -> u64 {
        (node_timeout_ms / 4).min(1_000)
    }
}

/// What the shell passes along with a message: what it knows about the arrival, and random bits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival<'a> {
    pub(crate) receipt: &'a Receipt,
    pub(crate) dice: Dice,
}

/// A random choice, made by the shell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Dice {
    /// 128 random bits from the shell. Random choices and new names are computed from them.
    Roll(u128),
    /// No random choice. Gossip has no random entries, and a new name is the smallest free one of a
    /// reserved range (`hhh...00`, which no name of hex digits can equal). A world chooses the
    /// random gossip entries when it delivers a message.
    #[default]
    Least,
}

/// A named timer. The core starts and cancels it by effects, and the shell measures the time. If a
/// timer that runs is armed, it starts again from the beginning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// A PING of mine to this peer is pending and nothing has been heard from the peer, both for
    /// longer than the node timeout. No effect arms this timer. The shell has the time stamps, and
    /// fires it at each cron at which this is so. For a peer without an address a PING counts as
    /// pending: see [`Peer::owes_answers`](crate::Peer::owes_answers).
    PongOverdue(NodeId),
    /// The handshake with this placeholder is too old. Under
    /// [`Rules::sends_invitations`](crate::Rules::sends_invitations) the shell also fires it for a
    /// peer that has answered for [`Delay::Handshake`] without a connection of its own to me.
    HandshakeExpires(NodeId),
    /// A failure report is too old.
    ReportExpires {
        /// The suspected node.
        subject: NodeId,
        /// The node that reported it.
        reporter: NodeId,
    },
    /// A forgotten node may be learned again.
    BlacklistExpires(NodeId),
    /// The first two seconds after a start, in which a master keeps the cluster state at fail.
    StartupDelay,
    /// The time for which a master that was in the minority keeps the cluster state at fail.
    RejoinDelay,
    /// The delay before this node asks for votes.
    ElectionDelay,
    /// The time for votes in this node's election is over.
    ElectionTimeout,
    /// This node may be a candidate again.
    ElectionRetry,
    /// This node repeats its request to the nodes that have not voted for it.
    AskForVotesAgain,
    /// The time for a manual failover is over.
    ManualFailoverEnds,
    /// This replica moves to a master without replicas.
    ReplicaMigration,
    /// Another replica of this master may get this node's vote.
    VoteExpires(NodeId),
}

/// How long a timer runs, in terms of the node timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Delay {
    /// max(node timeout, 1000 ms).
    Handshake,
    /// 2 x node timeout (`CLUSTER_FAIL_REPORT_VALIDITY_MULT`).
    ReportValidity,
    /// 60 s (`CLUSTER_BLACKLIST_TTL`).
    Blacklist,
    /// 2000 ms (`CLUSTER_WRITABLE_DELAY`).
    Startup,
    /// Node timeout, at least 500 and at most 5000 ms.
    Rejoin,
    /// 500 ms, and one second for each replica with newer data. The shell adds a random time of up
    /// to [`Delay::spread_millis`].
    Election {
        /// How many replicas have newer data.
        rank: u16,
    },
    /// 10 ms, and half a second for each replica that asks for votes first. The shell adds a random
    /// time of up to [`Delay::spread_millis`].
    PromptElection {
        /// How many replicas ask for votes first.
        rank: u16,
    },
    /// 300 ms.
    AskAgain,
    /// One second for each further replica that has newer data, as is known by now.
    Ranks(u16),
    /// 2 x node timeout, at least 2000 ms.
    ElectionTimeout,
    /// 2 x node timeout.
    VoteValidity,
    /// 5 s (`CLUSTER_MF_TIMEOUT`).
    ManualFailover,
    /// 5 s (`CLUSTER_SLAVE_MIGRATION_DELAY`).
    ReplicaMigration,
    /// Half a second for each further replica that asks for votes first, as is known by now.
    PromptRanks(u16),
}

impl Delay {
    /// Returns the delay in milliseconds, for a node timeout in milliseconds.
    pub fn millis(self, node_timeout_ms: u64) -> u64 {
        match self {
            Self::Handshake => node_timeout_ms.max(1000),
            Self::ReportValidity => node_timeout_ms.saturating_mul(2),
            Self::Blacklist => 60_000,
            Self::Startup => 2_000,
            Self::Rejoin => node_timeout_ms.clamp(500, 5_000),
            Self::Election { rank } => 500 + Self::Ranks(rank).millis(node_timeout_ms),
            Self::Ranks(ranks) => 1000 * u64::from(ranks),
            Self::ElectionTimeout => node_timeout_ms.saturating_mul(2).max(2_000),
            Self::VoteValidity => node_timeout_ms.saturating_mul(2),
            Self::PromptElection { rank } => 10 + Self::PromptRanks(rank).millis(node_timeout_ms),
            Self::PromptRanks(ranks) => 500 * u64::from(ranks),
            Self::AskAgain => 300,
            Self::ManualFailover | Self::ReplicaMigration => 5_000,
        }
    }

    /// Returns the greatest random time that the shell adds, in milliseconds. It prevents two
    /// replicas from asking for votes at the same moment.
    pub fn spread_millis(self) -> u64 {
        match self {
            Self::Election { .. } => 500,
            Self::PromptElection { .. } => 10,
            _ => 0,
        }
    }
}
