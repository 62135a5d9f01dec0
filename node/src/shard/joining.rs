//! What a starting master knows while it does not join its cluster.

use slotproof_model::shard::Wait;

use super::Replication;

/// At most this number of replicas may connect during one attempt.
pub(crate) const MOST_LENDERS: usize = 64;

/// The replica whose data is to be copied.
#[derive(Debug)]
pub(crate) struct Lender {
    pub(crate) wait: Wait,
    /// The ids of the clients that were let in. Other replicas with the same data are let in too.
    pub(crate) clients: Vec<u64>,
}

/// Why a node does not join its cluster.
#[derive(Debug)]
pub(crate) struct StaysOut {
    /// A name of the cause, for programs.
    pub(crate) kind: &'static str,
    /// The cause and the way out, in one line.
    pub(crate) reason: String,
}

impl Replication {
    /// Notes why this node does not join its cluster, or that it joins.
    pub(crate) fn set_stays_out(&mut self, why: Option<(&'static str, &str)>) {
        let line = |text: &str| text.replace(char::is_control, "?");
        self.stays_out = why.map(|(kind, reason)| StaysOut { kind, reason: line(reason) });
    }
}
