//! What a node with a large table remembers, so that a heartbeat need not search that table.
//!
//! None of this is part of the state, and no step has another result because of it. A small table
//! has no shortcuts.

use std::sync::Arc;

use super::Peer;
use crate::message::GossipEntry;
use crate::types::id::NodeId;

/// The sizes of the tables that have shortcuts. Each new node costs a pass over the table, so a
/// table that is flooded with names has none.
const SIZES: core::ops::RangeInclusive<usize> = 32..=2_048;
/// The number of places for positions. A name whose place another name has taken is searched.
const PLACES: usize = 1 << 15;

#[derive(Clone, Debug, Default)]
pub(crate) struct Shortcuts {
    /// The position of each node, by the hash of its name. Copies of a state share it.
    positions: Option<Arc<[u16; PLACES]>>,
    /// Whether the table gives this replica no master to move to, and no entry has changed since.
    has_no_orphan: bool,
    /// The positions of the suspected nodes, if no entry has changed since they were listed.
    suspects: Option<Box<[u16]>>,
}

impl Shortcuts {
    pub(super) fn of(peers: &[Peer]) -> Self {
        let positions = SIZES.contains(&peers.len()).then(|| positions(peers));
        Self { positions, ..Self::default() }
    }

    /// Returns where a node probably is. The caller has to compare the name there.
    #[inline]
    pub(super) fn guess(&self, id: &NodeId) -> Option<usize> {
        Some(self.positions.as_ref()?[place(id)].into())
    }

    /// Reads the entries that a gossip section names, so that they are in the cache. In this short
    /// loop the processor waits for the memory of many entries at once.
    pub(crate) fn preload_named(&self, peers: &[Peer], entries: &[GossipEntry]) {
        if let Some(positions) = &self.positions {
            let named: Vec<usize> = entries.iter().map(|it| positions[place(&it.node)].into()).collect();
            preload(peers, &named, |peer| peer.reports.len());
        }
    }

    /// Does that for the entries of which a gossip section is made, and for their addresses.
    pub(crate) fn preload_drawn(&self, peers: &[Peer], drawn: impl Iterator<Item = usize>) {
        if self.positions.is_some() {
            let drawn: Vec<usize> = drawn.collect();
            preload(peers, &drawn, |peer| peer.address.ip.len());
            preload(peers, &drawn, |peer| peer.address.ip.as_bytes().first().map_or(0, |it| (*it).into()));
        }
    }

    /// Lists the suspected nodes, which each heartbeat names.
    pub(crate) fn list_suspects(&mut self, peers: &[Peer]) {
        if self.positions.is_some() && self.suspects.is_none() {
            self.suspects = Some((0..).zip(peers).filter(|(_, p)| p.is_pfail()).map(|(at, _)| at).collect());
        }
    }

    /// Returns the suspected nodes of the table, in its order.
    pub(crate) fn suspects<'a>(&'a self, peers: &'a [Peer]) -> impl Iterator<Item = &'a Peer> {
        let searched = if self.suspects.is_some() { &[] } else { peers };
        let listed = self.suspects.iter().flatten().map(|at| &peers[usize::from(*at)]);
        listed.chain(searched.iter().filter(|p| p.is_pfail()))
    }

    pub(crate) fn has_no_orphan(&self) -> bool {
        self.has_no_orphan
    }

    pub(crate) fn note_no_orphan(&mut self) {
        self.has_no_orphan = self.positions.is_some();
    }

    #[inline]
    pub(super) fn entry_changes(&mut self) {
        (self.has_no_orphan, self.suspects) = (false, None);
    }
}

fn preload(peers: &[Peer], positions: &[usize], more: impl Fn(&Peer) -> usize) {
    for &at in positions {
        if let Some(peer) = peers.get(at) {
            let [first, .., last] = *peer.id.as_bytes();
            core::hint::black_box(usize::from(first ^ last) ^ usize::from(peer.flags.0) ^ more(peer));
        }
    }
}

#[cold]
fn positions(peers: &[Peer]) -> Arc<[u16; PLACES]> {
    let mut positions = [0; PLACES];
    (0..).zip(peers).for_each(|(at, peer)| positions[place(&peer.id)] = at);
    Arc::new(positions)
}

#[inline]
fn place(id: &NodeId) -> usize {
    id.quick_hash() as usize % PLACES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Address, Config, Effects, Flags, Input, NoKeys, NodeState, Slot};

    /// A replica has 40 peers, of which four change at random. Its twin forgets its shortcuts.
    #[test]
    fn shortcuts_change_no_step() {
        let config = Config { slots: 1, require_full_coverage: false, ..Config::default() };
        let mut ids: Vec<NodeId> = (0..41).map(NodeId::from_seed).collect();
        ids.sort();
        let peer = |n: usize| Peer::new(ids[n], Address::default(), Flags::MASTER, config.slots);
        let mut state = NodeState::new(ids[0], &config);
        (1..41).for_each(|n| state.insert_peer(peer(n)));
        let me = state.myself_mut();
        (me.flags, me.master) = (Flags::MYSELF.with(Flags::REPLICA), Some(ids[40]));
        state.state_ok = true;
        let (mut moves, mut skips) = (0, 0);
        for round in 0..2_000 {
            let [what, node, ..] = crate::types::id::mix64(round).to_le_bytes().map(usize::from);
            let (node, slot) = (1 + node % 4, Slot::new(0));
            match (state.index(&ids[node]), what % 6) {
                (None, _) => state.insert_peer(peer(node)),
                (Some(_), 0) => state.remove_peer(&ids[node], &mut Effects::new()),
                (Some(at), 1 | 2) => {
                    let peer = state.peer_at(at);
                    (peer.flags, peer.master) = (Flags::REPLICA, Some(ids[38 + what % 6]));
                }
                (_, 3) if !state.unbind(slot) => state.bind(slot, state.peers.len() - 2),
                (Some(at), 4) => state.peer_at(at).flags.0 ^= Flags::PFAIL.0,
                _ => {}
            }
            let mut twin = state.clone();
            twin.scratch.shortcuts = Shortcuts::default();
            skips += usize::from(state.scratch.shortcuts.has_no_orphan);
            for it in [&mut state, &mut twin] {
                it.step(&config, Input::BeforeSleep, &NoKeys, &mut Effects::new());
            }
            assert_eq!(state, twin);
            state.scratch.shortcuts.list_suspects(&state.peers);
            assert!(state.gossip_pfail(&config.rules).eq(twin.gossip_pfail(&config.rules)));
            assert!(ids.iter().all(|id| state.index(id) == twin.index(id)));
            moves += usize::from(state.orphan.is_some());
        }
        assert!(moves > 20 && skips > 20, "{moves} {skips}");
    }
}
