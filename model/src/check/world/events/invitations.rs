//! Invitations to peers that do not know their sender (`protocol/invitation.rs`).

use crate::check::explore::StepKind;
use crate::check::world::events::sink::Events;
use crate::check::world::links::link;
use crate::check::world::shell::{In, Sent};
use crate::check::world::state::Rest;
use crate::check::world::store::edit::Only;
use crate::check::world::{Move, World};

impl World {
    /// Finds the steps in which a node invites a peer. A real node waits for a node timeout first;
    /// here it may do so at any moment. It repeats an invitation that is refused for ever, so only
    /// those are sent that the peer would accept now. One of them at most is on its way.
    pub(crate) fn invitations(&self, s: &Rest, steps: &mut Events<'_>) {
        let knows =
            |node: usize, peer: usize| self.contents.outline(s.nodes[node].state).knows >> peer & 1 == 1;
        let inviting = (0..self.shape.nodes).filter(|&n| self.contents.configs[n].rules.sends_invitations());
        for node in inviting.filter(|&n| s.runs(n)) {
            for peer in (0..self.shape.nodes).filter(|&peer| knows(node, peer) && !knows(peer, node)) {
                if !s.runs(peer) || !self.open_both(s, node, peer) || self.spares_meet(s, node, peer) {
                    continue;
                }
                let input = In::Invite(peer as u8);
                let is_accepted = |sent: &Sent| {
                    let Sent::Message { id, .. } = *sent else { return false };
                    self.contents.step(s.actor(peer), In::Message(id)).to != s.nodes[peer].state
                };
                if self.contents.step(s.actor(node), input).sent.iter().any(is_accepted) {
                    let mut next = s.next();
                    next.only(Only::Shorter(link(node, peer, false), 1));
                    if self.contents.configs[node].rules.one_sided_peers_get_meet {
                        next.only(Only::Silence);
                    }
                    let what = Move::Invite { node: node as u8, peer: peer as u8 };
                    self.take_step(next, node, input, (what, StepKind::Fair), steps);
                }
            }
        }
    }

    /// Returns whether a node sends MEET in place of invitations, and has no reason to send one now.
    /// Valkey sends it only to a peer that has this rule too. A peer that is in a handshake with the node
    /// ignores it. The MEET is due after a node timeout, which is longer than a message or the next command
    /// of an operator takes.
    fn spares_meet(&self, s: &Rest, node: usize, peer: usize) -> bool {
        let meets = |n: usize| self.contents.configs[n].rules.one_sided_peers_get_meet;
        let handshakes = &self.contents.facts(s.nodes[peer].state).handshakes;
        let is_early = || (0..self.shape.operators).any(|who| self.has_work(s, who));
        meets(node)
            && (!meets(peer) || is_early() || handshakes.iter().any(|&(_, with)| usize::from(with) == node))
    }
}
