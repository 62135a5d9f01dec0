//! A master that runs again after a *standstill*: it has not served the bus for longer than the node
//! timeout. It may have been replaced meanwhile, and its clients can reach it before that news does.

use std::collections::{BTreeMap, BTreeSet};

use crate::compact::Gather;
use crate::input::Delay;
use crate::pace::{CRON_MS, Millis};
use crate::rules::Rules;
use crate::state::{NodeState, Peer, Rejoin};
use crate::types::id::NodeId;
use crate::types::slot::SlotSet;

/// What a master has heard since a standstill. The shell keeps it until [`Waking::judge`] ends it.
/// Another standstill begins a new one.
#[derive(Clone, Debug)]
pub struct Waking {
    /// The nodes that have answered a new PING, and the master itself.
    pub(crate) heard: BTreeSet<NodeId>,
    /// The replicas that the master had when it woke.
    pub(crate) replicas: BTreeSet<NodeId>,
    /// How many PONGs of each peer may still answer earlier PINGs.
    stale: BTreeMap<NodeId, u32>,
    slots: SlotSet,
    majority_since: Option<Millis>,
}

/// What the shell does with the writes of clients after a standstill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WakingVerdict {
    /// New writes wait, and so do the replies to those that have run.
    pub holds_writes: bool,
    /// The writes that have run may be lost, so errors replace their replies.
    pub drops_replies: bool,
    /// The [`Waking`] is over.
    pub is_over: bool,
}

impl Waking {
    /// Returns the longest time without a turn of the bus that is no standstill, or `None` if these rules
    /// ignore standstills. An idle node has a turn only at each cron, however short its node timeout is.
    pub fn longest_gap_ms(rules: &Rules, node_timeout: Millis) -> Option<Millis> {
        rules.woken_masters_wait.then_some(node_timeout.max(3 * CRON_MS))
    }

    /// Begins the wait of a master that has stalled, if it owns or imports a slot. It confirms no write
    /// until a majority of the masters has answered a PING that it has sent since. Other messages do not
    /// count, because they may have waited in a socket. `unanswered` returns the number of PINGs and MEETs
    /// without a PONG on the connection to a peer.
    ///
    /// The PONG of a voter does not name the winner of an election, and its UPDATE takes the other
    /// connection. A replica that still follows may be about to win. So a master with replicas then waits
    /// for news as long as one that is back from the minority.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `woken_masters_wait`
    /// - **Worlds**: `hardened-woken-master`
    pub fn after_standstill(
        core: &NodeState,
        rules: &Rules,
        mut unanswered: impl FnMut(&NodeId) -> u32,
    ) -> Option<Self> {
        let serves = core.myself().slot_count > 0 || !core.importing.is_empty();
        let replicas = core.peers().iter().filter(|peer| peer.master == Some(core.me()));
        (rules.woken_masters_wait && core.is_master() && serves).then(|| Self {
            stale: core.peers().iter().map(|peer| (peer.id, unanswered(&peer.id))).into_map(),
            ..Self::with(core, BTreeSet::from([core.me()]), replicas.map(|peer| peer.id).collect())
        })
    }

    pub(crate) fn with(core: &NodeState, heard: BTreeSet<NodeId>, replicas: BTreeSet<NodeId>) -> Self {
        let slots = core.myself().slots.clone();
        Self { heard, replicas, stale: BTreeMap::new(), slots, majority_since: None }
    }

    /// Returns the peers that get a PING at each cron, unless one is pending.
    pub fn unheard(&self, core: &NodeState) -> Vec<NodeId> {
        let counts = |peer: &&Peer| peer.is_voting() || self.replicas.contains(&peer.id);
        core.peers().iter().filter(counts).map(|peer| peer.id).filter(|id| !self.heard.contains(id)).collect()
    }

    /// Notes a PONG of a peer on the connection to it.
    pub fn note_pong(&mut self, peer: NodeId) {
        if let Some(stale @ 1..) = self.stale.get_mut(&peer) {
            *stale -= 1;
            return;
        }
        self.heard.insert(peer);
    }

    /// Decides over the writes. The shell asks at each cron, and after the core has handled a message.
    pub fn judge(&mut self, core: &NodeState, now: Millis, node_timeout: Millis) -> WakingVerdict {
        self.majority_since = self.has_majority(core).then(|| self.majority_since.unwrap_or(now));
        let waited = self.majority_since.map_or(0, |since| now.saturating_sub(since));
        let is_over = self.is_over(core, waited >= Delay::Rejoin.millis(node_timeout));
        // The routes refuse writes then, so no client waits without end.
        let is_cut_off = core.rejoin == Rejoin::InMinority;
        let has_lost = !core.is_master() || self.slots.iter_beyond(&core.myself().slots).next().is_some();
        WakingVerdict {
            holds_writes: !is_over && !is_cut_off,
            drops_replies: has_lost || is_cut_off,
            is_over,
        }
    }

    /// `is_late` says that the time for the replicas is over.
    pub(crate) fn is_over(&self, core: &NodeState, is_late: bool) -> bool {
        !core.is_master() || self.has_majority(core) && (self.replicas.is_empty() || is_late)
    }

    fn has_majority(&self, core: &NodeState) -> bool {
        let voters = || core.peers().iter().filter(|peer| peer.is_voting());
        voters().filter(|peer| self.heard.contains(&peer.id)).count() > voters().count() / 2
    }
}
