//! Everything a node can ask its shell to do.

pub(crate) mod job;
pub(crate) mod view;

use self::job::JobEffect;
use crate::input::{Delay, Timer};
use crate::message::Message;
use crate::note::Note;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

/// One thing to do. Effects are executed in order, before the next input is taken.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Effect {
    /// Write nodes.conf, with the state after the step ([`crate::NodeState::saved`]). With `fsync`
    /// the file is durable before any later effect is executed. A step has at most one such effect,
    /// ahead of all others.
    Persist {
        /// Whether the file must survive a power failure, and not only the end of the process.
        fsync: bool,
    },
    /// Queue a message. If there is no such connection, the message is dropped silently. A PING on
    /// an outbound connection starts the wait for its PONG.
    Send {
        /// The connection.
        to: To,
        /// The message.
        message: Box<Message>,
    },
    /// Close my connection to this peer, if there is one. The cron opens it again as long as the
    /// peer is in the table.
    Disconnect(NodeId),
    /// Close the connection of this input after [`crate::Receipt::answer_millis`]. Its peer then opens
    /// another one, and sends a new PING.
    Refuse,
    /// Tie the inbound connection of this input to this node, and close an older inbound connection
    /// of the node.
    TieInbound(NodeId),
    /// A node in handshake has got its real name. Move its connection and time stamps to that name.
    Rename {
        /// The placeholder.
        from: NodeId,
        /// The real name.
        to: NodeId,
    },
    /// The node has left the table: drop its connections and time stamps.
    Removed(NodeId),
    /// Start a timer, or start it again from the beginning.
    Arm {
        /// The timer.
        timer: Timer,
        /// How long it runs.
        delay: Delay,
    },
    /// Stop a timer.
    Cancel(Timer),
    /// Record a time stamp about a node.
    Stamp {
        /// The node.
        node: NodeId,
        /// The time stamp.
        stamp: Stamp,
    },
    /// Delete all keys of a slot that was lost to another node (cluster.c `delKeysInSlot`). The
    /// keyspace has reported that the slot has keys. [`crate::Rules::lost_keys_stay_deleted`] says
    /// whether replicas and the append-only file hear of it.
    DropKeys(Slot),
    /// Delete the whole data set (RESET of a replica).
    FlushAll,
    /// Replicate the data of this master, or of none.
    Replicate(Option<NodeId>),
    /// The master of the last [`Effect::Replicate`] belongs to another shard than my data. Until the
    /// data of this master is here, [`crate::Input::Replicated`] has the offset 0 and is `outdated`.
    JoinedShard,
    /// The part of the state that [`crate::RouteTable`] is built from has changed.
    RoutesChanged,
    /// Report my slots ([`crate::NodeState::own_slots`]) to my replicas in the stream of the data,
    /// after all earlier writes and before all later ones.
    TellReplicas,
    /// Stop all writes of clients, expiry and eviction (`true`), or let them go on (`false`). They
    /// are stopped while a replica prepares to replace this master. Only [`Effect::DropKeys`] may
    /// add to the stream of the data meanwhile.
    StopWrites(bool),
    /// Write a line to the log.
    Log(Note),
    /// The cluster state, as this node sees it, changed.
    StateChanged {
        /// Whether it is ok now, or fail.
        ok: bool,
    },
    /// Deliver a message, which another node has sent on, to the local subscribers.
    Deliver {
        /// Whether the channel is a shard channel.
        sharded: bool,
        /// Channel name.
        channel: Box<[u8]>,
        /// Payload.
        message: Box<[u8]>,
    },
    /// Answer the command of this input.
    Reply(Reply),
    /// Something for the [jobs](crate::migration) or the [views](crate::views). Any input can cause it,
    /// because the bus ends jobs too. These effects come after all others of their step.
    Job(JobEffect),
}

impl Effect {
    /// Returns the content of an [`Effect::Job`].
    pub fn as_job(&self) -> Option<&JobEffect> {
        if let Self::Job(effect) = self { Some(effect) } else { None }
    }
}

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum To {
    /// My connection to this peer.
    Outbound(NodeId),
    /// The connection on which the message of this input arrived.
    SameLink,
}

/// A time stamp that the shell keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Stamp {
    /// A PONG has just arrived, and no PING is pending any more.
    PongReceived,
    /// Gossip has brought a newer PONG time, in seconds.
    PongAdopted(u32),
    /// The node has just been marked FAIL.
    Failed,
    /// I have just finished an import from the node, or the node has just replaced the source of an
    /// import.
    TookOver,
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Reply {
    /// `+OK`.
    Ok,
    /// A status line, without the `+`.
    Status(Box<str>),
    /// An error, without `-ERR `.
    Error(Box<str>),
}

/// The effects of one step, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Effects(pub Vec<Effect>);

impl Effects {
    /// Returns an empty list.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the reply, if the input was a command.
    pub fn reply(&self) -> Option<&Reply> {
        self.0.iter().find_map(|e| if let Effect::Reply(r) = e { Some(r) } else { None })
    }

    /// Returns the effects for jobs and views, in order.
    pub fn of_jobs(&self) -> impl Iterator<Item = &JobEffect> {
        self.0.iter().filter_map(Effect::as_job)
    }

    pub(crate) fn push(&mut self, effect: Effect) {
        self.0.push(effect);
    }
}
