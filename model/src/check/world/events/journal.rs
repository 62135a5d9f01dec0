//! The steps of an operator that holds a key in its [journal](crate::recipe::Step::MoveKeysWithJournal).
//!
//! A world takes the worse case twice. The journal ends with the operator, and the operator never knows the
//! offset of its batch, so each successor counts as having [missed](crate::recipe::Fate::Missed) it.

use crate::check::environment::clients::WRITE;
use crate::check::environment::methods::*;
use crate::check::scenario::ScriptStep;
use crate::check::world::state::{Journal, Rest};
use crate::check::world::store::edit::Next;
use crate::check::world::{Move, World};
use crate::recipe::is_replicated;
use crate::route::{RequestKind, Route};

impl World {
    /// Returns the step that empties the journal, and those that give its key to a successor.
    pub(super) fn journal_moves(&self, s: &Rest, who: usize, journal: Journal) -> Vec<(Move, Next)> {
        let (operator, at, key) = (who as u8, usize::from(journal.at), usize::from(journal.key));
        let (mut all, memory) = (Vec::new(), &s.keys[key].memory);
        // After the end of a replica, an operator that is started again goes on without it.
        let living = || self.listed_replicas(s, at).filter(|(node, _)| !s.nodes[*node].life.has_ended());
        let replicas = living().map(|(node, is_fail)| (is_fail, memory[node] == memory[at]));
        if s.runs(at) && self.core(s, at).is_master() && is_replicated(living().next().is_some(), replicas) {
            let mut next = s.next();
            next.operators[who].journal = None;
            all.push((Move::Journal { operator, restores_at: None }, next));
        }
        for node in (0..self.shape.nodes).filter(|&node| self.has_replaced(s, node, at)) {
            let route = self.route(s, node, key, RequestKind { asking: true, ..WRITE });
            if self.takes_writes(s, node) && route == Route::Serve {
                let mut next = s.next();
                next.operators[who].journal = Some(Journal { at: node as u8, ..journal });
                if !self.has_key(s, node, key) {
                    self.put(&mut next, node, key, journal.label);
                }
                all.push((Move::Journal { operator, restores_at: Some(node as u8) }, next));
            }
        }
        all
    }

    /// Whether the journal holds up the next line. Only a successor gets commands, which open its slot.
    pub(super) fn awaits_journal(&self, s: &Rest, who: usize) -> bool {
        let operator = s.operators[who];
        operator.journal.is_some_and(|journal| match self.scripts[who].lines[usize::from(operator.at)] {
            Some(ScriptStep::Command { at, .. } | ScriptStep::Process { at, .. }) => {
                !self.has_replaced(s, at, journal.at.into())
            }
            _ => true,
        })
    }

    /// Whether a node is another master of the shard in which `old` has begun.
    fn has_replaced(&self, s: &Rest, node: usize, old: usize) -> bool {
        let [a, b] =
            [node, old].map(|n| &self.scenario.nodes[n]).map(|it| it.replica_of.as_ref().unwrap_or(&it.name));
        node != old && a == b && self.core(s, node).is_master()
    }
}
