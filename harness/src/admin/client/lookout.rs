//! Tells a node that has vanished from one that is busy. Both are silent and close no connection, so
//! the other nodes are asked.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use slotproof_model::{Flags, NodeId, SavedNode};

use super::{Access, Peer};
use crate::admin::resp::{HasVanished, SILENCE};

/// How long a node without a successor may be silent, in addition to three node timeouts.
const MARGIN: Duration = Duration::from_secs(15);
/// The least speed of a MIGRATE with a large key, in bytes of memory for each second.
const SLOWEST: u64 = 1 << 20;

/// The place where all copies of an [`Access`] find the lookout of the current run. A run learns its
/// nodes only after it has made such copies.
#[derive(Clone, Debug, Default)]
pub struct SharedLookout(Arc<Mutex<Weak<Lookout>>>);

impl SharedLookout {
    /// Returns the lookout, if it watches the node at this address.
    pub(super) fn of(&self, address: &str) -> Option<Arc<Lookout>> {
        lock(&self.0).upgrade().filter(|it| it.nodes.contains_key(address))
    }

    /// Notes that a source is about to send at most this number of bytes in large keys.
    pub(crate) fn expect_work(&self, address: String, bytes: u64) {
        if let Some(it) = self.of(&address) {
            lock(&it.state).work.insert(address, Duration::from_secs(bytes / SLOWEST));
        }
    }

    /// Returns the question that a connection to this address asks during a silence.
    pub(super) fn question(&self, address: String) -> HasVanished {
        let shared = self.clone();
        Box::new(move |silence| shared.of(&address).and_then(|it| it.judge(&address, silence)) == Some(true))
    }
}

/// The nodes of one cluster. While this value lives, new connections to them notice if they vanish.
pub(crate) struct Lookout {
    access: Access,
    /// The name of the node at each address, and the master of its shard at the start.
    nodes: BTreeMap<String, [NodeId; 2]>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The number of witnesses that have not answered. It chooses the next one.
    turn: usize,
    /// How long the last MIGRATE of each source may take because of its size.
    work: BTreeMap<String, Duration>,
    /// When a wait for each node was last given up.
    given_up: BTreeMap<NodeId, Instant>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Lookout {
    pub(crate) fn start(nodes: BTreeMap<String, [NodeId; 2]>, access: &Access) -> Arc<Self> {
        // With this time limit, the wait for a witness asks no further witness.
        let access = Access { patience: SILENCE, ..access.clone() };
        let it = Arc::new(Self { access, nodes, state: Mutex::default() });
        *lock(&it.access.lookout.0) = Arc::downgrade(&it);
        it
    }

    fn judge(&self, address: &str, silence: Duration) -> Option<bool> {
        let [id, shard] = *self.nodes.get(address)?;
        let Some((view, node_timeout)) = self.ask_witness(id) else {
            lock(&self.state).turn += 1;
            return None;
        };
        let node = view.iter().find(|it| it.id == id && it.flags.any(Flags::PFAIL.with(Flags::FAIL)))?;
        let leads =
            |it: &SavedNode| !it.slots.is_empty() && self.nodes.values().any(|ids| *ids == [it.id, shard]);
        // Nothing that a replaced master still does counts, however busy it is.
        let is_replaced = node.master.is_none() && node.slots.is_empty() && view.iter().any(leads);
        let mut state = lock(&self.state);
        let work = state.work.get(address).copied().unwrap_or_default();
        let has_vanished = is_replaced
            || silence.saturating_sub(work + MARGIN) / 3 > node_timeout
            || state.given_up.get(&id).is_some_and(|at| at.elapsed() < MARGIN);
        state.given_up.extend(has_vanished.then(|| (id, Instant::now())));
        Some(has_vanished)
    }

    /// Returns the view and the node timeout of another node.
    fn ask_witness(&self, silent: NodeId) -> Option<(Vec<SavedNode>, Duration)> {
        let others = Vec::from_iter(self.nodes.iter().filter(|(_, [id, _])| *id != silent));
        let turn = lock(&self.state).turn.checked_rem(others.len())?;
        let mut witness = Peer::at(others[turn].0, &self.access).ok()?;
        Some((witness.view().ok()?.saved.nodes, witness.node_timeout_or_usual()))
    }
}
