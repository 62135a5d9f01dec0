//! Reductions: they let several states count as one. `proofs/tests/abstraction.rs`
//! and `exchangeable.rs` compare worlds with and without them.

pub(super) mod fails;
pub(super) mod outdated;
pub(super) mod renaming;
pub(in crate::check) mod symmetry;
pub(super) mod unread;
