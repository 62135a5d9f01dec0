//! The records of a trace about the [gate](slotproof_model::views::Gate) of a linearizable shard, and about the
//! output that waits for it.

use serde::{Deserialize, Serialize};
use slotproof_model::NodeId;
use slotproof_model::shard::commit::LeastReplicas;
use slotproof_model::shard::durability::Log;
use slotproof_model::views::Confirmation;

/// A change of the gate, or of a client's output. A position counts the bytes of that output.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are the arguments and results of the function that is named")]
pub enum GateEvent {
    /// `Gate::set_duty`, with `NodeState::duty` of the present state.
    Duty { is_saved: bool, is_deposed: bool },
    /// `Gate::next_mark`, for the first time since the last mark.
    Asks { is_write: bool },
    /// `Gate::write_mark`.
    Marks { before: i64, group: u64 },
    /// `Gate::hear`.
    Hears(NodeId, Confirmation),
    /// `Gate::forget`.
    Forgets(NodeId),
    /// `Gate::advance`, if it has changed the gate, with `Gate::passed` after it.
    Advances { log: Log, least: LeastReplicas, passed: (u64, u64) },
    /// The output of a client waits for a mark, from a position on.
    Holds { client: u64, from: u64, mark: u64, is_write: bool },
    /// The socket of a client has taken its output up to a position.
    Sent { client: u64, until: u64 },
    /// Errors have replaced held replies of a client.
    Replaced { client: u64 },
    /// A replica begins with a new `Confirmer`.
    Connects,
    /// `Confirmer::advance`, if it has changed the confirmer, with `Confirmer::confirmation` after it.
    Confirms { log: Log, group: u64, offset: i64, confirmation: Option<Confirmation> },
}
