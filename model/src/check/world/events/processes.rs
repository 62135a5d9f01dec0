//! The steps in which a script stops a node or starts it again, as in a rolling update.

use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::{DataFiles, FaultKind, ProcessCommand, address_of, former_place_of};
use crate::check::world::events::sink::Events;
use crate::check::world::shell::{Shell, by_ip};
use crate::check::world::state::{Disk, Life, Rest};
use crate::check::world::store::edit::{Next, Only};
use crate::check::world::{Move, World};
use crate::state::NodeState;
use crate::types::address::Address;

impl World {
    /// Finds the steps of an operator whose next line is STOP, SHUTDOWN or START.
    pub(super) fn process_moves(
        &self,
        s: &Rest,
        who: usize,
        (node, command): (usize, ProcessCommand),
        steps: &mut Events<'_>,
    ) {
        let what = Move::Process { operator: who as u8, node: node as u8, command };
        let mut next = s.next();
        self.goes_to(&mut next, who, self.scripts[who].place(usize::from(s.operators[who].at) + 1));
        let life = &mut next.nodes[node].life;
        match (command, *life) {
            (ProcessCommand::Stop, Life::Up | Life::Paused) => {
                return self.crash(next, node, FaultKind::Crash, (what, StepKind::Fair), steps);
            }
            (ProcessCommand::Shutdown, Life::Up | Life::Paused) => {
                if self.gets_ready_to_end(s, &mut next, node) {
                    self.crash(next, node, FaultKind::Crash, (what, StepKind::Fair), steps);
                }
                return;
            }
            (ProcessCommand::Stop | ProcessCommand::Shutdown, Life::Down | Life::Absent) => {
                *life = Life::Stopped
            }
            // The node loads its files and joins in later steps, as after a crash.
            (ProcessCommand::Start, Life::Stopped) => *life = Life::Down,
            (ProcessCommand::StartAtNewAddress, Life::Stopped) => {
                *life = Life::Down;
                self.outdate_address(&mut next, node);
            }
            (_, Life::Stopped | Life::Dead)
            | (ProcessCommand::Start | ProcessCommand::StartAtNewAddress, _) => {}
        }
        steps.add(what, StepKind::Fair, &mut next);
    }

    /// Saves the data of a node that shuts down. Returns false while it has to wait.
    fn gets_ready_to_end(&self, s: &Rest, next: &mut Next, node: usize) -> bool {
        if !s.runs(node) || (0..self.shape.nodes).any(|replica| self.is_catching_up(s, replica, node)) {
            return false;
        }
        if self.shape.streams && self.data(s, node).files.is_some() && !self.data(s, node).is_loading() {
            match self.stream_spec().files {
                // A server that cannot save its snapshot does not end.
                DataFiles::Snapshot if s.nodes[node].disk != Disk::Free => return false,
                DataFiles::Snapshot => self.save(next, node, self.core(s, node).job_notices()),
                _ => self.make_durable(next, node),
            }
            self.end_views(next, node);
        }
        true
    }

    /// Returns whether a replica reads the stream of a node, and lacks a part of it. For any other one a
    /// server does not wait, or only until its `shutdown-timeout`.
    fn is_catching_up(&self, s: &Rest, replica: usize, source: usize) -> bool {
        if replica == source || !s.runs(replica) || !self.open_both(s, replica, source) {
            return false;
        }
        if self.shape.has_traffic() {
            return self.source(s, replica) == Some(source)
                && self.entries_ahead(s, replica).is_some_and(|unread| !unread.is_empty());
        }
        let is_connected = || {
            let facts = self.contents.facts(s.nodes[replica].state);
            !facts.shell.awaits_full_sync && !facts.state.is_outdated()
        };
        self.source_of_data(s, replica) == Some(source as u8)
            && is_connected()
            && !self.has_all_data(s, replica, source as u8)
    }

    /// Gives a node a new address. A position always has the same one, so the tables and files of all other nodes get
    /// an address in its place at which nothing answers. No message may be under way, because gossip has addresses.
    fn outdate_address(&self, next: &mut Next, node: usize) {
        let (contents, former) = (&self.contents, address_of(former_place_of(node)).0);
        let outdate = |address: &mut Address| {
            if by_ip(address) == Some(node as u8) {
                address.ip = former.as_str().into();
            }
        };
        next.only(Only::Silence);
        for cell in &mut next.nodes[..self.shape.nodes] {
            let facts = contents.facts(cell.state);
            let mut state = NodeState::clone(&facts.state);
            for at in (0..state.peers().len()).filter(|&at| facts.state.peers()[at].id != facts.state.me()) {
                outdate(&mut state.peer_at(at).address);
            }
            let dials = facts.dials.map(|it| if it == node as u8 { former_place_of(node) as u8 } else { it });
            cell.state = contents.intern_with(state, Shell { dials, ..facts.shell.clone() });
            for number in [&mut cell.saved, &mut cell.synced] {
                let mut file = contents.saved.get(*number).clone();
                file.peers_mut().for_each(|peer| outdate(&mut peer.address));
                *number = contents.saved.id(file);
            }
        }
    }
}
