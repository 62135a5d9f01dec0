//! Drives [`Waking`] for nodes with the key `long_pauses`. Their worlds have no stale headers, so each
//! PONG that arrives after a pause answers a new PING.

use std::collections::BTreeSet;

use crate::check::environment::methods::*;
use crate::check::scenario::node_id;
use crate::check::world::World;
use crate::check::world::shell::position_of;
use crate::check::world::state::{Rest, WakingCell};
use crate::shard::Waking;
use crate::types::id::NodeId;

impl World {
    /// Handles that the pause of a node is over.
    pub(crate) fn wake(&self, s: &mut Rest, node: usize) {
        if self.scenario.has_long_pauses(node) {
            let waking = Waking::after_standstill(self.core(s, node), &self.config(s, node).rules, |_| 0);
            s.wakings[node] = waking.as_ref().map(cell_of).unwrap_or_default();
        }
    }

    /// Returns what a node has heard after a PONG of this peer.
    pub(crate) fn waking_after_pong(&self, s: &Rest, node: usize, peer: usize) -> WakingCell {
        let Some(mut waking) = self.waking(s, node) else { return WakingCell::default() };
        waking.note_pong(node_id(peer));
        cell_of(&waking)
    }

    /// Ends the waits that are over. The time for the replicas ends as soon as each has answered that
    /// can. A later end would only leave out writes.
    pub(crate) fn end_wakings(&self, s: &mut Rest) {
        for node in 0..self.shape.nodes {
            let Some(waking) = self.waking(s, node) else { continue };
            let WakingCell { heard, replicas } = s.wakings[node];
            let awaited = replicas & !heard & self.contents.outline(s.nodes[node].state).knows;
            let answers = |peer| s.runs(peer) && self.open_both(s, node, peer) && !s.ping_lost(node, peer);
            let is_late = !(0..self.shape.nodes).any(|peer| awaited >> peer & 1 == 1 && answers(peer));
            if s.nodes[node].life.has_ended() || waking.is_over(self.core(s, node), is_late) {
                s.wakings[node] = WakingCell::default();
            }
        }
    }

    fn waking(&self, s: &Rest, node: usize) -> Option<Waking> {
        let WakingCell { heard, replicas } = s.wakings[node];
        let names = |bits: u8| (0..self.shape.nodes).filter(|n| bits >> n & 1 == 1).map(node_id).collect();
        (heard != 0).then(|| Waking::with(self.core(s, node), names(heard), names(replicas)))
    }
}

fn cell_of(waking: &Waking) -> WakingCell {
    let bits = |names: &BTreeSet<NodeId>| names.iter().filter_map(position_of).fold(0, |all, n| all | 1 << n);
    WakingCell { heard: bits(&waking.heard), replicas: bits(&waking.replicas) }
}
