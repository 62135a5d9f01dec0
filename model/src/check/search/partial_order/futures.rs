//! What each node can still become, as far as the passes of a search have shown.

use std::collections::{BTreeMap, BTreeSet};

use crate::check::world::state::{Actor, Rest};
use crate::compact::Gather;

/// All that the effect of a message depends on at its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub(super) struct Local {
    node: u8,
    pub(super) state: u32,
    mask: u8,
    /// The peers that the node may suspect until it hears from them, as bits.
    pub(super) suspectable: u8,
    pub(super) has_ended: bool,
}

impl Local {
    pub(super) fn of(s: &Rest, node: usize) -> Self {
        let (Actor { state, mask, .. }, cell) = (s.actor(node), s.nodes[node]);
        let (suspectable, has_ended) = (cell.suspectable_after_pause, cell.life.has_ended());
        Self { node: node as u8, state, mask, suspectable, has_ended }
    }

    pub(super) fn actor(self) -> Actor {
        Actor { at: self.node.into(), state: self.state, mask: self.mask }
    }
}

/// How far the future of a node is followed.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Span {
    /// To its next crash, which empties the links to it.
    ThisLife,
    AllLives,
}

/// The changes that steps have made to single nodes. Any change may follow any other, so the graph has more
/// paths than the world has runs.
#[derive(Clone, Default)]
pub(super) struct Futures(BTreeMap<Local, BTreeSet<Local>>);

impl Futures {
    pub(super) fn add(&mut self, from: Local, to: Local) {
        self.0.entry(from).or_default().insert(to);
    }

    pub(super) fn changes(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    /// Returns what a node is and can become, the nearest first.
    pub(super) fn of(&self, now: Local, span: Span) -> Vec<Local> {
        let (mut all, mut seen, mut at) = (vec![now], [now].into_iter().into_set(), 0);
        while let Some(&local) = all.get(at) {
            let next = self.0.get(&local).filter(|_| span == Span::AllLives || !local.has_ended);
            all.extend(next.into_iter().flatten().filter(|next| seen.insert(**next)));
            at += 1;
        }
        all
    }
}
