//! The cluster's files: nodes.conf, its durable copy, and the reports of peers.

pub(super) mod durable;
pub(super) mod persist;
pub(super) mod reports;
