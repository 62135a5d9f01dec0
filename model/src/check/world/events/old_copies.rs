//! The steps of an operator that [deletes old copies](crate::recipe::Step::DeleteOldCopies).
//!
//! It may begin to track a key at any time while the node is a replica, or never. Only the promoted replica
//! matters, so it chooses one. Each key is a batch of its own, and a node reports each write to it.

use crate::check::environment::clients::WRITE;
use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::{MoveKind, ScriptStep, node_id};
use crate::check::world::events::sink::Events;
use crate::check::world::state::departed::{CopyStep, Departed, keys_of};
use crate::check::world::state::{Label, Rest, TransferCell};
use crate::check::world::{Move, World};
use crate::route::{RequestKind, Route};

impl World {
    /// Notes that the source of a MIGRATE has answered, and has deleted the key.
    pub(super) fn note_departure(&self, s: &mut Rest, t: TransferCell) {
        let drops = |who: &usize| self.scripts[*who].steps().any(|step| step.moves(MoveKind::Drop));
        if let Some(who) = t.operator.map(usize::from).filter(drops) {
            let first = Departed { source: t.from, target: Some(t.to), ..Departed::default() };
            let it = s.operators[who].departed.get_or_insert(first);
            if it.source == t.from && it.batches[usize::from(t.key)] == 0 {
                it.batches[usize::from(t.key)] = it.batches.into_iter().max().unwrap_or(0) + 1;
            }
        }
    }

    /// Adds the steps in which an operator begins to track a key at a replica.
    pub(super) fn tracking_moves(&self, s: &Rest, who: usize, steps: &mut Events<'_>) {
        let Some(it) = s.operators[who].departed.filter(|it| it.found.is_none()) else { return };
        let source = node_id(it.source.into());
        let follows = |n: &usize| s.runs(*n) && self.core(s, *n).myself().master == Some(source);
        let is_chosen = |n: &usize| it.replica.is_none_or(|chosen| usize::from(chosen) == *n);
        for node in (0..self.shape.nodes).filter(is_chosen).filter(follows) {
            for key in keys_of(!it.tracked & s.key_mask(node)).filter(|key| it.batches[usize::from(*key)] > 0)
            {
                let (mut next, operator, node) = (s.next(), who as u8, node as u8);
                next.operators[who].departed =
                    Some(Departed { replica: Some(node), tracked: it.tracked | 1 << key, ..it });
                let what = Move::OldCopy { operator, node, step: CopyStep::Tracks { key } };
                steps.add(what, StepKind::Neither, &mut next);
            }
        }
    }

    /// Adds the steps of a line with DROP.
    pub(super) fn drops(&self, s: &Rest, who: usize, line: usize, steps: &mut Events<'_>) {
        let scripts = &self.scripts[who];
        let Some(ScriptStep::Move { from, to, slot, replace: is_forced, .. }) = scripts.lines[line] else {
            return;
        };
        let what = |node: usize, step| Move::OldCopy { operator: who as u8, node: node as u8, step };
        let serves = |node: usize, key: u8| {
            self.has_key(s, node, key.into())
                && self.route(s, node, key.into(), RequestKind { asking: true, ..WRITE }) == Route::Serve
        };
        let it = s.operators[who].departed.filter(|it| it.replica == Some(from as u8)).unwrap_or_default();
        let keys = || keys_of(it.tracked).filter(|key| u16::from(self.slot_of(s, (*key).into())) == slot);
        if keys().next().is_none() {
            let mut next = s.next();
            next.operators[who].departed.take_if(|it| usize::from(it.source) != from);
            self.goes_to(&mut next, who, scripts.place(line + 1));
            steps.add(what(from, CopyStep::Ends), StepKind::Fair, &mut next);
        } else if it.found.is_none() && s.runs(to) {
            let (mut next, found) = (s.next(), keys().filter(|key| serves(to, *key)));
            let found = found.fold(0, |bits, key| bits | 1 << key) & !it.written;
            next.operators[who].departed = Some(Departed { found: Some(found), ..it });
            steps.add(what(to, CopyStep::Asks), StepKind::Fair, &mut next);
        }
        for key in keys().filter(|_| it.found.is_some()) {
            let (mut next, mut step) = (s.next(), CopyStep::Keeps { key });
            if serves(from, key) && (is_forced || it.deletes(key, to)) {
                self.put(&mut next, from, key.into(), Label::None);
                self.tried.step_done(self.command_number(who, line).into());
                step = CopyStep::Deletes { key };
            }
            next.operators[who].departed.iter_mut().for_each(|it| it.forget(1 << key));
            steps.add(what(from, step), StepKind::Fair, &mut next);
        }
    }
}
