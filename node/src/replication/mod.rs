//! The parts of replication that do not need the engine: the backlog, and the ids of a history.

mod backlog;
mod history;
mod origin;
pub(crate) mod probe;

pub use backlog::Backlog;
pub use history::{History, Mismatch};
pub use origin::{Origin, ReplicaData, Start, info_field, progress};
