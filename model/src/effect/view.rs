//! What the views of linearizable shards can ask a shell to do.

use crate::types::id::NodeId;
use crate::vocabulary::view_call::{Call, Ticket};

/// One thing that the shell has to do for views.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Effect {
    /// Send a call to a peer on the bus. It may be lost, repeated or late.
    Call(NodeId, Call),
    /// Write a mark behind all earlier effects, and give [`Input::Passed`](crate::views::Input::Passed) when it has passed the gate.
    AwaitGate(Ticket),
    /// Write a line to the log.
    Log(Box<str>),
    /// A line for the log about a guarantee that has ended, or about a loss.
    Warn(Box<str>),
}
