//! What all nodes have to agree on before and after a guarded move. Each known loss of keys in a move key by
//! key that needs no fault begins with a node that has not heard of an owner, an epoch or a role.

use crate::state::{Saved, SavedNode};
use crate::types::id::NodeId;

/// The condition that [`Dissent::between`] finds nothing, for a world.
pub(super) const AGREED: &str = "nodes.all(n, nodes.all(m, !n.up || !m.up || n == m || \
    n.sees(m).known && n.sees(m).replica_of == m.replica_of && slots.all(s, (n.owner(s) == m) == m.claims(s)) && \
    (!slots.exists(s, m.claims(s)) || \
    n.sees(m).epoch == m.epoch && (n.epoch != m.epoch || !slots.exists(s, n.claims(s))))))";

/// What is not settled about a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Dissent {
    /// One view lacks it.
    Membership,
    /// The views differ in whom it follows.
    Role,
    /// The views differ in its slots.
    Slots,
    /// It has slots, and the views differ in its config epoch.
    Epoch,
    /// Another master with slots has its config epoch, so one of them is about to take a new one.
    Collision,
}

impl Dissent {
    /// Compares what two views say of the nodes that run, and returns the first that is not settled.
    pub fn between(one: &Saved, other: &Saved, running: &[NodeId]) -> Option<(NodeId, Self)> {
        fn find<'a>(view: &'a Saved, id: &NodeId) -> Option<&'a SavedNode> {
            view.nodes.iter().find(|node| node.id == *id)
        }
        let mut epochs = std::collections::BTreeSet::new();
        running.iter().find_map(|id| {
            let dissent = match find(one, id).zip(find(other, id)) {
                None => Self::Membership,
                Some((a, b)) if a.master != b.master => Self::Role,
                Some((a, b)) if a.slots != b.slots => Self::Slots,
                Some((a, _)) if a.slots.is_empty() => return None,
                Some((a, b)) if a.config_epoch != b.config_epoch => Self::Epoch,
                Some((a, _)) if !epochs.insert(a.config_epoch) => Self::Collision,
                Some(_) => return None,
            };
            Some((*id, dissent))
        })
    }
}
