//! The hand-over: an atomic migration whose end a majority decides (switch `hands_over`).
//! `docs/handover.md` explains why it is safe.
//!
//! | phase | what happens | file |
//! |---|---|---|
//! | copy | Valkey's stream, up to REQUEST-PAUSE. Either side may give up | `export.rs`, `import.rs` |
//! | announce | the source and all its replicas save a *record* of the job | `phases.rs` |
//! | freeze | the source holds the slots. The target and all its replicas get the last write, and the record | `phases.rs` |
//! | decide | one instance of Paxos among the voters that the record names | `ballots.rs` |
//! | release | the target takes the slots, and the source deletes its keys | `release.rs` |
//! | forget | the records go when no node of the two shards needs them | `forget.rs` |
//!
//! `guards.rs` has what the rules of the bus ask the records.

mod ballots;
mod call;
mod forget;
mod guards;
mod phases;
mod record;
mod release;
mod text;

pub use call::Call;
pub use record::{Handover, MAX_RECORDS, MAX_VOTERS, MAX_WITNESSES, Outcome, Terms};
