//! Votes that leave before they are saved (`votes_leave_early`, H27).
//!
//! The step of such a vote leaves `nodes.conf` as it was. The node saves it in a step of its own, and
//! at the latest before its state changes again. Only a crash in between shows a difference.

use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::world::ballots::Ballot;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::Outcome;
use crate::check::world::state::{Disk, Life, Rest};
use crate::check::world::{Move, World};

impl World {
    /// Corrects the file of a node after its step from the state `s`.
    pub(crate) fn delay_save_of_vote(&self, s: &Rest, next: &mut Rest, node: usize, outcome: &Outcome) {
        if !self.contents.votes_leave_early[node] || outcome.to == s.nodes[node].state {
            return;
        }
        let (old, cell) = (s.nodes[node], &mut next.nodes[node]);
        let (saved, synced) =
            self.file_with_unsaved_vote(s, node).map_or((old.saved, old.synced), |file| (file, file));
        match outcome.persist.filter(|_| !matches!(outcome.ballot, Some(Ballot::Voted(..)))) {
            None => (cell.saved, cell.synced) = (saved, synced),
            Some(false) => cell.synced = synced,
            Some(true) => {}
        }
    }

    /// Finds the step in which a node saves the vote that it has sent.
    pub(crate) fn saves_vote(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        if let Some(file) = self.file_with_unsaved_vote(s, node) {
            let mut next = s.next();
            (next.nodes[node].saved, next.nodes[node].synced) = (file, file);
            steps.add(Move::WriteBack { node: node as u8 }, StepKind::Fair, &mut next);
        }
    }

    /// Returns the `nodes.conf` that a running node is about to write, if its last vote is not saved.
    fn file_with_unsaved_vote(&self, s: &Rest, node: usize) -> Option<u32> {
        let cell = &s.nodes[node];
        let is_unsaved = self.contents.votes_leave_early[node]
            && self.shape.disks
            && (cell.life, cell.disk) == (Life::Up, Disk::Free)
            && self.contents.saved.get(cell.saved).last_vote_epoch < self.core(s, node).last_vote_epoch();
        is_unsaved.then(|| self.contents.saved_of(self.contents.facts(cell.state)))
    }
}
