//! The fault `taken_addresses`: a new, empty node gets the address of a node that is down (hazards
//! H55 and H56 in `docs/reference/hazards.md`).
//!
//! The new node has no place in the state. It knows no other node, so only a MEET would change it,
//! and a world with this fault has none. It answers each PING with the same header.

use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, Incident};
use crate::check::world::events::sink::Events;
use crate::check::world::shell::{HeaderContent, In};
use crate::check::world::state::{Disk, Label, Life, Rest};
use crate::check::world::{Move, World};
use crate::state::NodeState;
use crate::types::id::{NODE_ID_LEN, NodeId};

const KIND: FaultKind = FaultKind::TakenAddress;
/// The later steps in the row of the fault.
pub(crate) const HEARS_PONG: u8 = 1;
pub(crate) const COPIES_DATA: u8 = 2;

impl World {
    /// Finds the steps in which an address is taken, and those in which a node meets the new node.
    pub(crate) fn taken_addresses(&self, s: &Rest, steps: &mut Events<'_>) {
        for old in (0..self.shape.nodes).filter(|&old| s.nodes[old].life.has_ended()) {
            if s.has_mark(KIND, old) {
                (0..self.shape.nodes).for_each(|node| self.meets_new_node(s, node, old, steps));
                continue;
            }
            for mut next in self.spend_on_node(s, KIND, old) {
                next.set_mark(KIND, old, true);
                (next.nodes[old].life, next.nodes[old].disk) = (Life::Dead, Disk::Free);
                steps.add(Move::Fault(KIND.at(old)), StepKind::Fault, &mut next);
            }
        }
    }

    /// Finds the steps of a node that connects to the address of `old`: on the bus, and as a replica.
    fn meets_new_node(&self, s: &Rest, node: usize, old: usize, steps: &mut Events<'_>) {
        let facts = self.contents.facts(s.nodes[node].state);
        if !s.runs(node) || facts.knows >> old & 1 == 0 || !self.open_both(s, node, old) {
            return;
        }
        let hears = KIND.on(node, old).then(HEARS_PONG);
        if let Some((_, pong)) = self.pong_of_new_node(hears) {
            self.take_step(s.next(), node, pong, (Move::Fault(hears), StepKind::Fair), steps);
        }
        let takes_any = facts.state.required_name_of_master(&self.contents.configs[node].rules).is_none();
        if takes_any && facts.replica_of == Some(old as u8) {
            let mut next = s.next();
            for key in &mut next.keys {
                (key.memory[node], key.disk[node]) = (Label::None, Label::None);
            }
            steps.add(Move::Fault(hears.then(COPIES_DATA)), StepKind::Fair, &mut next);
        }
    }

    /// Returns the node that hears the new node in this step, and the PONG that it hears.
    pub(crate) fn pong_of_new_node(&self, incident: Incident) -> Option<(usize, In)> {
        if incident.event != HEARS_PONG {
            return None;
        }
        let config = &self.contents.configs[usize::from(incident.peer)];
        let name = NodeId::parse(&[b'n'; NODE_ID_LEN]).expect("forty letters");
        let header = NodeState::new(name, config).header(config);
        let header = self.contents.headers.id(HeaderContent {
            header,
            picks: Vec::new(),
            always: Vec::new(),
            extensions: Default::default(),
        });
        Some((incident.node.into(), In::WrongName(header, incident.peer)))
    }
}
