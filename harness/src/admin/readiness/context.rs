//! What all checks read, and how they word their results.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;

use super::keys::Keys;
use super::nodes::{Node, Nodes};
use crate::admin::findings::Findings;
use crate::admin::manager::Survey;

/// A check that is being made.
pub(super) struct Check<'a> {
    pub(super) survey: &'a mut Survey,
    pub(super) nodes: &'a Nodes,
    pub(super) answer: Findings,
    /// Whether the owner of the slots stays in the cluster with its users.
    pub(super) owner_stays: bool,
    /// The end of the time that all replicas together get to catch up.
    pub(super) lag_deadline: Option<Instant>,
    /// The version of the dumps that each node writes, as far as it was asked.
    pub(super) versions: BTreeMap<NodeId, Option<u16>>,
}

/// The keys that move from one master to another.
pub(super) struct Transfer<'a> {
    pub(super) source: &'a Node,
    pub(super) target: &'a Node,
    pub(super) keys: Keys,
    /// The node timeout of the source, if it is known.
    pub(super) node_timeout: Option<Duration>,
}

impl<'a> Check<'a> {
    pub(super) fn new(survey: &'a mut Survey, nodes: &'a Nodes) -> Self {
        Self {
            survey,
            nodes,
            answer: Findings::default(),
            owner_stays: false,
            lag_deadline: None,
            versions: BTreeMap::new(),
        }
    }
}

/// Returns the name of a key for a message.
pub(crate) fn key_name(key: &[u8]) -> String {
    format!("\"{}\"", crate::admin::client::short(&key[..key.len().min(1000)].escape_ascii().to_string()))
}
