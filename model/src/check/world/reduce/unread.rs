//! Removes what no step reads, so that states count as one which differ only in that.
//!
//! - A node reads the failure reports about a peer only if it suspects the peer itself. So reports
//!   about a peer that it does not suspect, and can never suspect again, are removed. This happens
//!   if the option `keep_unread_reports` is off.
//! - A node reads its disk only when it starts. So a disk from which no start can follow is taken
//!   to be up to date. This happens if the option `keep_unread_disks` is off.

use crate::check::scenario::{End, FaultKind, Suspicion, link_bit};
use crate::check::world::World;
use crate::check::world::state::{Life, Rest};

impl World {
    /// Returns the peers that a node suspects or may still suspect, as bits. A node marks a peer
    /// FAIL only if it has marked it PFAIL before, and reads the reports only then.
    pub(crate) fn may_suspect(&self, s: &Rest, node: usize) -> u8 {
        let cuts = s.cut_in | s.cut_out;
        let (mut away, mut dazed) = (cuts | self.shape.stops, cuts);
        for (peer, cell) in s.nodes[..self.shape.nodes].iter().enumerate() {
            let bit = 1 << peer;
            away |= if cell.life == Life::Up { 0 } else { bit };
            dazed |= if cell.life == Life::Paused { bit } else { 0 };
        }
        let (mut doubts, mut apart) = (0, s.cut_links);
        for (account, left) in self.accounts.iter().zip(s.budgets) {
            match account.kind.row().suspicion {
                Suspicion::OfAny => dazed = u8::MAX,
                _ if left == 0 => {}
                Suspicion::None => {}
                Suspicion::OfNode => away |= account.nodes,
                Suspicion::OfAndByNode => (away, dazed) = (away | account.nodes, dazed | account.nodes),
                Suspicion::OfPeer => doubts |= account.links,
                Suspicion::OfEachOther => apart |= account.links,
            }
        }
        // A node that is paused or cut off may suspect all others, because it cannot hear them.
        let suspects = self.contents.facts(s.nodes[node].state).suspects;
        if dazed >> node & 1 == 1 || self.recycled || self.shape.aborts {
            return suspects | self.suspectable;
        }
        let one_sided = |peer: usize| doubts & link_bit(node, peer) != 0;
        let two_sided = |peer: usize| apart & (link_bit(node, peer) | link_bit(peer, node)) != 0;
        let linked =
            (0..self.shape.nodes).filter(|&p| one_sided(p) || two_sided(p) || self.is_split(s, node, p));
        suspects
            | self.suspectable & linked.fold(away | s.nodes[node].suspectable_after_pause, |m, p| m | 1 << p)
    }

    /// Removes what no later step reads, as far as the options allow it.
    pub(crate) fn leave_out_unread(&self, s: &mut Rest) {
        if !self.scenario.options.keep_unread_reports {
            for node in 0..self.shape.nodes {
                s.nodes[node].state = self.without_unread_reports(s, node, s.nodes[node].state);
            }
        }
        // If only a job can crash a node, the world has disks for that alone.
        let is_for_aborts =
            || self.shape.aborts && !self.accounts.iter().any(|it| it.kind.row().end == Some(End::Restarts));
        if self.shape.disks && (!self.scenario.options.keep_unread_disks || is_for_aborts()) {
            self.leave_out_unread_disks(s);
        }
    }

    fn leave_out_unread_disks(&self, s: &mut Rest) {
        for node in 0..self.shape.nodes {
            let may_strike = |kind: FaultKind| {
                let mut budgets = self.accounts.iter().zip(s.budgets);
                budgets.any(|(account, left)| {
                    left > 0 && account.kind.at_each_node() == kind && account.nodes >> node & 1 == 1
                })
            };
            if may_strike(FaultKind::Power) {
                continue;
            }
            let may_crash = may_strike(FaultKind::Crash)
                || may_strike(FaultKind::Absence)
                || self.shape.stops >> node & 1 == 1;
            let cell = &mut s.nodes[node];
            if cell.life == Life::Dead || !cell.life.has_ended() && !may_crash {
                cell.saved = self.contents.saved_of(self.contents.facts(cell.state));
            }
            cell.synced = cell.saved;
        }
    }

    /// Returns a state of a node without the reports that no later step reads.
    fn without_unread_reports(&self, s: &Rest, node: usize, state: u32) -> u32 {
        let facts = self.contents.facts(state);
        if facts.reported == 0 {
            return state;
        }
        let read = facts.reported & self.may_suspect(s, node);
        if read == facts.reported { state } else { self.contents.with_reports_about(state, read) }
    }
}
