//! The hand-over: an atomic migration whose end a majority decides (switch `hands_over`).
//! `docs/design/handover.md` explains why it is safe.
//!
//! | file | what it holds |
//! |---|---|
//! | `source.rs`, `target.rs`, `replica.rs` | one total function for each role, of its stage and an event (`event.rs`) |
//! | `master.rs` | what source and target have in common |
//! | `record.rs`, `call.rs`, `text.rs` | what a voter saves, and what it sends |
//! | `ballots.rs` | the decision: one instance of Paxos among the voters that the record names |
//! | `release.rs` | the target takes the slots, and the source deletes its keys |
//! | `second_copy.rs` | a target that has lost the keys asks for them again |
//! | `forget.rs` | the records go when no node of the two shards needs them |
//! | `guards.rs` | what the bus, routing and replication ask the records |

mod ballots;
mod call;
mod event;
mod forget;
mod guards;
mod master;
mod record;
mod release;
mod replica;
mod second_copy;
mod source;
mod target;
mod text;

pub(super) use event::Event;
pub use record::{MAX_RECORDS, MAX_VOTERS, MAX_WITNESSES};
