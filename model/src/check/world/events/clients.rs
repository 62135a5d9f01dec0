//! The steps of clients. A client may send any operation on any key to any node at any moment,
//! unless the scenario limits it. This covers every outdated table of routes. Only a pending
//! redirection is part of the state.
//!
//! Written values are not told apart. A write or a deletion that a *legitimate* node acknowledges
//! makes all other copies old: in memory, on disk and in MIGRATE requests under way. What another
//! node writes is called foreign. So the number of writes needs no bound.

use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::Client;
use crate::check::world::events::held_replies::Reply;
use crate::check::world::state::{Label, Life, Op, PendingRedirect, Rest};
use crate::check::world::store::edit::Next;
use crate::check::world::store::successors::Events;
use crate::check::world::{Move, World};
use crate::route::{RequestKind, Route};
use crate::types::slot::Slot;

impl World {
    /// Returns how node `at` routes a request for a key.
    pub(crate) fn route(&self, s: &Rest, at: usize, key: usize, kind: RequestKind) -> Route {
        let facts = self.contents.facts(s.nodes[at].state);
        let slot = Slot::new(self.scenario.keys[key].slot);
        facts.routes.route(kind, [key], |_| slot, |&k| s.keys[k].memory[at] != Label::None)
    }

    /// Returns whether a node holds back all writes, because a replica or the target of a job is taking over.
    pub(crate) fn holds_writes(&self, s: &Rest, node: usize) -> bool {
        let facts = self.contents.facts(s.nodes[node].state);
        facts.writes_stopped || facts.writes_paused
    }

    /// Returns the legitimate node for a slot. Of all nodes that claim the slot for themselves, it
    /// is the one with the greatest config epoch. A paused node counts too.
    pub(crate) fn legitimate(&self, s: &Rest, slot: Slot) -> Option<usize> {
        let running = (0..self.shape.nodes).filter(|&n| matches!(s.nodes[n].life, Life::Up | Life::Paused));
        let facts = running.map(|n| (self.contents.facts(s.nodes[n].state), n));
        let claims = facts.filter(|(facts, _)| facts.own >> slot.index() & 1 == 1);
        claims.map(|(facts, n)| (facts.epoch, n)).max().map(|(_, n)| n)
    }

    /// Finds the steps of all clients. Of equal clients with the same pending redirection, or with
    /// none, only one acts.
    pub(crate) fn client_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        let redirects = &s.redirects[..self.shape.clients];
        for (client, redirect) in redirects.iter().enumerate() {
            if self.shape.equal_clients >> client & 1 == 1 && redirects[client - 1] == *redirect {
                continue;
            }
            match redirect {
                Some(redirect) => self.redirected(s, client, *redirect, steps),
                None => self.fresh(s, client, steps),
            }
        }
    }

    fn fresh(&self, s: &Rest, client: usize, steps: &mut Events<'_>) {
        let kind = RequestKind { write: true, ..RequestKind::default() };
        let who = &self.clients[client];
        for key in (0..self.shape.keys).filter(|k| who.keys >> k & 1 == 1) {
            let slot = Slot::new(self.scenario.keys[key].slot);
            for at in (0..self.shape.nodes).filter(|&n| who.at >> n & 1 == 1 && s.runs(n)) {
                let what = |op| Move::Client { client: client as u8, op, key: key as u8, node: at as u8 };
                let route = self.route(s, at, key, kind);
                if route == Route::Serve && (self.holds_writes(s, at) || !self.may_write(s)) {
                    continue;
                }
                if route == Route::Serve {
                    self.tried.client_acted(client);
                    let legitimate = self.legitimate(s, slot) == Some(at);
                    for op in who.does() {
                        let mut next = self.served(s, at, key, op, legitimate);
                        steps.add(what(Some(op)), StepKind::Neither, &mut next);
                    }
                } else if let Some(redirect) = self.sent_on(s, at, key, route, who) {
                    let mut next = s.next();
                    next.redirects[client] = Some(redirect);
                    steps.add(what(None), StepKind::Neither, &mut next);
                }
            }
        }
    }

    /// Returns the redirection that node `at` answers with, if the client follows it. An ASK may
    /// have to wait for a replica.
    fn sent_on(
        &self,
        s: &Rest,
        at: usize,
        key: usize,
        route: Route,
        who: &Client,
    ) -> Option<PendingRedirect> {
        let (to, moved) = match route {
            Route::Ask(_, to) if who.follows_ask && self.may_reply(s, at, Reply::Ask(key)) => (to, false),
            Route::Moved(_, to) if who.follows_moved => (to, true),
            _ => return None,
        };
        let to = (0..self.shape.nodes).find(|&n| crate::check::world::node_id(n) == to)?;
        let slot = Slot::new(self.scenario.keys[key].slot);
        let legitimate = !moved && self.legitimate(s, slot) == Some(at);
        Some(PendingRedirect { to: to as u8, key: key as u8, legitimate, moved })
    }

    /// Finds the steps of a client that has a pending redirection: it follows it, or gives up.
    fn redirected(&self, s: &Rest, client: usize, redirect: PendingRedirect, steps: &mut Events<'_>) {
        let (at, key) = (usize::from(redirect.to), usize::from(redirect.key));
        let who = &self.clients[client];
        let what = |op| Move::FollowsRedirect { client: client as u8, op };
        let kind = RequestKind { write: true, asking: !redirect.moved, ..RequestKind::default() };
        let route = if s.runs(at) { self.route(s, at, key, kind) } else { Route::Down };
        if route == Route::Serve && (self.holds_writes(s, at) || !self.may_write(s)) {
            return;
        }
        if route == Route::Serve {
            self.tried.client_acted(client);
            let slot = Slot::new(self.scenario.keys[key].slot);
            let legitimate = redirect.legitimate || self.legitimate(s, slot) == Some(at);
            for op in who.does() {
                let mut next = self.served(s, at, key, op, legitimate);
                next.redirects[client] = None;
                steps.add(what(Some(op)), StepKind::Neither, &mut next);
            }
            return;
        }
        // A client that asks any node first may also reach the next node by a new request.
        let on = self.sent_on(s, at, key, route, who).filter(|_| !who.anywhere);
        let mut next = s.next();
        next.redirects[client] = on;
        let what = if on.is_some() { Move::RedirectedAgain { client: client as u8 } } else { what(None) };
        steps.add(what, StepKind::Neither, &mut next);
    }

    /// Returns the world after the node has executed and acknowledged the operation.
    fn served(&self, s: &Rest, at: usize, key: usize, op: Op, legitimate: bool) -> Next {
        let legitimate = legitimate || self.counts_across_shards(s, at, key);
        let mut next = s.next();
        let cell = &mut next.keys[key];
        if legitimate {
            cell.written = op == Op::Write;
            cell.confirmed = false;
            let old = |l: &mut Label| {
                if *l != Label::None {
                    *l = Label::Old;
                }
            };
            cell.memory.iter_mut().for_each(old);
            cell.disk.iter_mut().for_each(old);
            next.transfers.iter_mut().filter(|t| usize::from(t.key) == key).for_each(|t| old(&mut t.label));
        }
        self.pay_for_write(&mut next, key, legitimate);
        let own = match (op, legitimate) {
            (Op::Delete, _) => Label::None,
            (Op::Write, true) => Label::Latest,
            (Op::Write, false) => Label::Foreign,
        };
        self.put_as(&mut next, at, key, own, legitimate);
        next
    }

    /// Changes a key at a master, for no client.
    pub(crate) fn put(&self, s: &mut Rest, at: usize, key: usize, label: Label) {
        self.put_as(s, at, key, label, false);
    }

    fn put_as(&self, s: &mut Rest, at: usize, key: usize, label: Label, is_acknowledged: bool) {
        // A deletion also takes a key from a disk if the memory lacks it.
        s.keys[key].disk[at] = Label::None;
        self.write(s, at, key, label, is_acknowledged);
    }

    /// Sets the copy of a key at a node, in memory and on disk.
    pub(crate) fn set_copy(&self, s: &mut Rest, at: usize, key: usize, label: Label) {
        s.keys[key].memory[at] = label;
        if self.shape.disks {
            s.keys[key].disk[at] = label;
        }
    }
}

impl Client {
    /// Returns the operations that the client may do.
    fn does(&self) -> impl Iterator<Item = Op> {
        let (writes, deletes) = (self.writes, self.deletes);
        Op::ALL.into_iter().filter(move |op| if *op == Op::Write { writes } else { deletes })
    }
}
