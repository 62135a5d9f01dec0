//! The requests of a linearizable world, and the steps of its gates. Each node has the real
//! [`Gate`](crate::views::Gate) and [`Confirmer`]. Executing a request and answering it are two steps, and so are
//! sending a confirmation and hearing it.

use crate::check::environment::clients::Request;
use crate::check::environment::connections::Item;
use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::Outcome;
use crate::check::world::state::{Disk, Label, Op, Rest};
use crate::check::world::store::data::{Change, Entry, Value, Write};
use crate::check::world::store::edit::Next;
use crate::check::world::store::gates::{Held, Keeper, Seen, is_prefix};
use crate::check::world::{Move, World};
use crate::migration::JobEffect;
use crate::shard::commit::{CommitPoint, LeastReplicas, Requirement};
use crate::views::{self, Confirmation, Confirmer};

/// A world has `min-replicas-to-write 0`.
pub(super) const NO_LEAST: LeastReplicas = LeastReplicas { count: 0, max_lag_s: 0 };

/// A step of one node's gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum GateStep {
    /// The reply to the request with this number leaves.
    Answers(u8),
    Marks,
    /// A master hears a confirmation of this node.
    Hears(u8),
}

impl GateStep {
    fn at(self, node: usize) -> Move {
        Move::Gate { node: node as u8, step: self }
    }
}

impl World {
    /// Returns the number that the next request gets.
    pub(crate) fn next_request(&self, s: &Rest) -> u8 {
        1 + self.stream_spec().writes - self.traffic(s).writes_left
    }

    /// Returns the world after a node has executed a request, whose reply it holds.
    pub(super) fn executed(
        &self,
        s: &Rest,
        client: usize,
        Request { node, key, .. }: Request,
        op: Op,
    ) -> Next {
        let (mut next, request, floor) = (s.next(), self.next_request(s), self.gates(s).answered[key].0);
        let (before, is_write) = (self.value(s, node, key), op != Op::Read);
        self.pay_for_write(&mut next, key, false);
        let seen = before.seen | Seen::from(is_write) << request;
        let exists = op == Op::Write || op == Op::Read && before.label != Label::None;
        let value = Value { label: label_of(exists, seen, floor), seen };
        if is_write {
            self.write(&mut next, node, key, value, true);
        }
        let group = self.last_group(&next, node);
        self.change_keeper(&mut next, node, |keeper| {
            let (mark, written) = (keeper.gate.next_mark(is_write), if is_write { group } else { 0 });
            let needs = Requirement { written, seen: group, mark, is_write, ..Requirement::default() };
            keeper.held.push(Held {
                request,
                client: client as u8,
                op,
                key: key as u8,
                needs,
                result: seen,
                exists,
                floor,
            });
        });
        // The specification has each read in the stream at once, also that of a sole member.
        if !is_write && self.view_spec.is_some() {
            let read = Write { request, is_read: true, ..Write::of(key, value) };
            let read = self.numbered(&mut next, read);
            self.write_mark(&mut next, node, Some(read));
        }
        next
    }

    /// Finds the step in which the first reply leaves that may. A later one would demand less of all others.
    pub(crate) fn reply_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        let free = |node: usize| {
            let keeper = self.keeper(s, node);
            let point = || CommitPoint::new(&self.log(s, node), keeper.gate.passed(), false);
            Some((node, *keeper.held.iter().find(|it| s.runs(node) && point().meets(&it.needs))?))
        };
        let Some((node, reply)) = (0..self.shape.nodes).find_map(free) else { return };
        let (mut next, key) = (s.next(), usize::from(reply.key));
        self.change_keeper(&mut next, node, |keeper| keeper.held.retain(|it| *it != reply));
        let (longest, result) = (self.gates(s).answered[key].0, reply.result);
        let is_right =
            is_prefix(reply.floor, result) && (is_prefix(longest, result) || is_prefix(result, longest));
        self.change_gates(&mut next, |gates| {
            gates.wrongs.reply = gates.wrongs.reply.or((!is_right).then_some((node as u8, reply, longest)));
            gates.answered[key] = gates.answered[key].max((result, reply.exists));
        });
        if result > longest {
            self.age_values(&mut next, key, result);
            self.tried.property_tested("S44");
        }
        self.tried.property_tested("S21");
        steps.add(GateStep::Answers(reply.request).at(node), StepKind::Fair, &mut next);
    }

    /// Gives each value of a key the label that it has now that these writes are answered.
    pub(super) fn age_values(&self, s: &mut Rest, of: usize, answered: Seen) {
        let label = |old: Label, seen| label_of(old != Label::None, seen, answered);
        self.change_shards(s, |all| {
            let writes = all.writes.iter_mut().filter(|it| usize::from(it.key) == of);
            writes.for_each(|it| it.label = label(it.label, it.seen));
        });
        self.change_connections(s, |all| {
            for item in all.iter_mut().flat_map(|it| &mut it.ends).flat_map(|end| &mut end.inbox) {
                match item {
                    Item::Key(key, value) if *key == of => value.label = label(value.label, value.seen),
                    _ => {}
                }
            }
        });
        for node in 0..self.shape.nodes {
            if !s.nodes[node].life.has_ended() {
                self.show_keys(s, node);
            }
        }
    }

    /// Finds the steps in which a master writes a mark, or tells its core that one has passed.
    pub(crate) fn mark_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        if self.owes_mark(s, node) {
            let mut next = s.next();
            self.write_mark(&mut next, node, None);
            steps.add(GateStep::Marks.at(node), StepKind::Fair, &mut next);
        }
        if let Some(ticket) = self.passed_ticket(s, node) {
            let mut next = s.next();
            self.change_keeper(&mut next, node, |keeper| keeper.tickets.remove(0));
            self.give_view(next, node, views::Input::Passed(ticket), StepKind::Fair, steps);
        }
    }

    /// A master that has stopped its writes for a successor adds nothing to its stream.
    fn owes_mark(&self, s: &Rest, node: usize) -> bool {
        self.keeper(s, node).gate.is_due() && !self.contents.facts(s.nodes[node].state).writes_stopped
    }

    fn passed_ticket(&self, s: &Rest, node: usize) -> Option<views::Ticket> {
        let Keeper { gate, tickets, .. } = self.keeper(s, node);
        tickets.first().filter(|(mark, _)| *mark <= gate.passed().0).map(|(_, ticket)| *ticket)
    }

    fn write_mark(&self, s: &mut Rest, node: usize, read: Option<Change>) {
        let (before, group) = (self.data(s, node).stream.offset as i64, self.last_group(s, node));
        if self.keeper(s, node).gate.has_other_members() || read.is_some() {
            self.propagate(s, node, Entry::Mark(read));
            self.tell_core(s, node);
        }
        self.change_keeper(s, node, |keeper| keeper.gate.write_mark(before, group));
    }

    /// Finds the steps in which a node hears the next confirmation of another.
    pub(crate) fn ack_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        for (from, confirmation) in
            (0..self.shape.nodes).filter_map(|it| Some((it, self.next_ack(s, it, node)?)))
        {
            let mut next = s.next();
            self.change_keeper(&mut next, node, |keeper| {
                let oldest = keeper.acks.iter().position(|(it, _)| usize::from(*it) == from);
                oldest.into_iter().for_each(|at| _ = keeper.acks.remove(at));
                keeper.gate.hear(self.core(s, from).me(), confirmation);
            });
            steps.add(GateStep::Hears(from as u8).at(node), StepKind::Fair, &mut next);
        }
    }

    /// Returns the confirmation that can arrive now. A replica repeats its last one, until its master has it.
    pub(crate) fn next_ack(&self, s: &Rest, from: usize, to: usize) -> Option<Confirmation> {
        let Keeper { gate, acks, .. } = self.keeper(s, to);
        let sent =
            acks.iter().find(|(it, _)| usize::from(*it) == from).map(|(_, confirmation)| *confirmation);
        let repeated = || {
            let last = self.keeper(s, from).confirmer.confirmation()?;
            let is_awaited = self.source(s, from) == Some(to) && s.runs(from) && gate.holds_output();
            (is_awaited && gate.confirmation_of(&self.core(s, from).me()) != Some(last)).then_some(last)
        };
        sent.or_else(repeated).filter(|_| self.open_both(s, from, to))
    }

    /// Returns whether a running node has a step of its gate to take.
    pub(super) fn gate_is_busy(&self, s: &Rest, node: usize) -> bool {
        self.owes_mark(s, node)
            || self.passed_ticket(s, node).is_some()
            || (0..self.shape.nodes).any(|from| self.next_ack(s, from, node).is_some())
    }

    /// Gives the gate the result of a step of the core, before any other effect of that step.
    pub(crate) fn pass_duty_on(&self, s: &mut Rest, node: usize, outcome: Option<&Outcome>) {
        let facts = self.contents.facts(s.nodes[node].state);
        let duty = match s.nodes[node].disk {
            Disk::Behind => &facts.state.duty(false),
            Disk::Free | Disk::Full => &**facts.duty.get_or_init(|| Box::new(facts.state.duty(true))),
        };
        let tickets = outcome.iter().flat_map(|it| &it.jobs).filter_map(|effect| match effect {
            JobEffect::View(views::Effect::AwaitGate(ticket)) => Some(*ticket),
            _ => None,
        });
        if tickets.clone().next().is_some() || !self.keeper(s, node).gate.has_duty(duty) {
            self.change_keeper(s, node, |keeper| {
                if keeper.gate.set_duty(duty.clone()) {
                    (keeper.held, keeper.tickets) = Default::default();
                }
                keeper.tickets.extend(tickets.map(|ticket| (keeper.gate.next_mark(false), ticket)));
            });
        }
        if outcome.is_some_and(|it| it.leaves_views_unsaved) {
            self.change_gates(s, |gates| gates.wrongs.unsaved = gates.wrongs.unsaved.or(Some(node as u8)));
        }
    }

    /// Ends a step of a linearizable world: each gate advances, and each replica confirms what is new.
    pub(super) fn tend_gates(&self, from: &Rest, next: &mut Rest, what: Move) {
        let mut has_changed = [false; crate::check::scenario::MAX_NODES];
        for (node, has_changed) in has_changed.iter_mut().enumerate().take(self.shape.nodes) {
            let source = self.source(from, node).filter(|it| self.source(next, node) != Some(*it));
            if let Some(source) = source {
                self.change_keeper(next, node, |keeper| keeper.confirmer = Confirmer::default());
                self.change_keeper(next, source, |keeper| keeper.gate.forget(self.core(from, node).me()));
            }
            *has_changed = from.nodes[node] != next.nodes[node]
                || !std::ptr::eq(self.data(from, node), self.data(next, node))
                || !std::ptr::eq(self.keeper(from, node), self.keeper(next, node));
        }
        for node in (0..self.shape.nodes).filter(|&node| has_changed[node]) {
            if next.nodes[node].life.has_ended() {
                self.change_keeper(next, node, |keeper| {
                    let Keeper { filed_name, is_cut, losses, foundings, .. } = *keeper;
                    *keeper = Keeper { filed_name, is_cut, losses, foundings, ..Keeper::default() };
                });
                continue;
            }
            self.pass_duty_on(next, node, None);
            self.advance_gate(next, node);
            self.follow_copy(from, next, node, what);
            self.follow_loss(from, next, node);
        }
        self.drop_old_calls(next);
        (0..self.shape.keys).for_each(|key| next.keys[key].written = self.exists_for_clients(next, key));
    }

    fn advance_gate(&self, s: &mut Rest, node: usize) {
        let (log, group, offset) =
            (self.log(s, node), self.last_group(s, node), self.data(s, node).stream.offset);
        let master = self.online(s, node).map(|feed| feed.source);
        let confirmation = self.change_keeper(s, node, |Keeper { gate, confirmer, .. }| {
            gate.advance(&log, NO_LEAST);
            let is_new = master.is_some() && confirmer.advance(gate, &log, group, offset as i64);
            confirmer.confirmation().filter(|_| is_new)
        });
        if let Some((master, confirmation)) = master.zip(confirmation) {
            self.change_keeper(s, master, |Keeper { acks, .. }| {
                // A greater offset lets no fewer marks pass, so the earlier one adds no run that matters.
                let is_replaced =
                    |it: &Confirmation| (it.view, it.copy) == (confirmation.view, confirmation.copy);
                acks.retain(|(from, it)| usize::from(*from) != node || !is_replaced(it));
                acks.insert(
                    acks.partition_point(|(it, _)| usize::from(*it) <= node),
                    (node as u8, confirmation),
                );
            });
        }
    }

    /// A write without a reply may or may not take effect. The owner decides that, if it has all answered ones.
    fn exists_for_clients(&self, s: &Rest, key: usize) -> bool {
        let (answered, existed) = self.gates(s).answered[key];
        let value = self.legitimate(s, self.slot_of(s, key)).map(|owner| self.value(s, owner, key));
        value.filter(|it| is_prefix(answered, it.seen)).map_or(existed, |it| it.label != Label::None)
    }

    /// Returns whether a master would answer a read, if only its members and their streams went on.
    pub(crate) fn gate_is_open(&self, s: &Rest, master: usize) -> bool {
        let (mut gate, offset) =
            (self.keeper(s, master).gate.clone(), self.data(s, master).stream.offset as i64);
        let mark = gate.next_mark(false);
        gate.write_mark(offset, self.last_group(s, master));
        for node in (0..self.shape.nodes).filter(|&it| self.source(s, it) == Some(master) && s.runs(it)) {
            let Keeper { gate: own, confirmer, .. } = self.keeper(s, node);
            let mut confirmer = confirmer.clone();
            confirmer.advance(own, &self.log(s, node), self.last_group(s, node), offset + 1);
            let confirmation = confirmer.confirmation().filter(|_| self.stream_flows(s, node));
            confirmation.into_iter().for_each(|it| gate.hear(self.core(s, node).me(), it));
        }
        gate.advance(&self.log(s, master), NO_LEAST);
        gate.passed().0 >= mark
    }
}

/// A value that has all answered writes is the latest one, also if further writes wait for their replies.
fn label_of(exists: bool, seen: Seen, answered: Seen) -> Label {
    match exists {
        false => Label::None,
        true if is_prefix(answered, seen) => Label::Latest,
        true => Label::Old,
    }
}
