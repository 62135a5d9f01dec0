//! Reductions: they let several states count as one. `proofs/tests/abstraction.rs`,
//! `exchangeable.rs` and `partial_order.rs` compare worlds with and without them.

pub(super) mod fails;
pub(super) mod order;
pub(super) mod outdated;
pub(super) mod renaming;
pub(super) mod symmetry;
pub(super) mod unread;
