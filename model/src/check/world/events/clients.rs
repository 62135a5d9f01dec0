//! The steps of clients. A client may send any operation on any key to any node at any moment,
//! unless the scenario limits it. This covers every outdated table of routes. Only a pending
//! redirection is part of the state.
//!
//! Written values are not told apart. A write or a deletion that a *legitimate* node acknowledges
//! makes all other copies old: in memory, on disk and in MIGRATE requests under way. What another
//! node writes is called foreign. So the number of writes needs no bound.

use crate::check::environment::clients::{Answer, Request};
use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::world::events::sink::Events;
use crate::check::world::state::{Label, Op, PendingRedirect, Rest};
use crate::check::world::store::data::Value;
use crate::check::world::store::edit::Next;
use crate::check::world::{Move, World};
use crate::route::{RequestKind, Route};

impl PendingRedirect {
    /// Returns the request with which the client follows this redirection.
    pub(crate) fn request(self) -> Request {
        Request {
            node: self.to.into(),
            key: self.key.into(),
            asking: !self.moved,
            is_vouched: self.legitimate,
        }
    }
}

impl World {
    /// Finds the steps of all clients. Of equal clients with the same pending redirection, or with
    /// none, only one acts.
    pub(crate) fn client_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        for (client, who) in self.clients.iter().enumerate() {
            if self.shape.equal_clients >> client & 1 == 1 && s.redirects[client - 1] == s.redirects[client] {
                continue;
            }
            if let Some(redirect) = s.redirects[client] {
                self.request_moves(s, client, redirect.request(), steps);
                continue;
            }
            for key in (0..self.shape.keys).filter(|key| who.keys >> key & 1 == 1) {
                for node in (0..self.shape.nodes).filter(|node| who.at >> node & 1 == 1) {
                    self.request_moves(s, client, Request::new(node, key), steps);
                }
            }
        }
    }

    /// Finds the steps in which a request arrives. A redirected client that is not served may give up.
    fn request_moves(&self, s: &Rest, client: usize, request: Request, steps: &mut Events<'_>) {
        if !steps.nodes.contains(&request.node) {
            return;
        }
        let (who, is_new) = (&self.clients[client], s.redirects[client].is_none());
        let mut add = |mut next: Next, op, redirect| {
            next.redirects[client] = redirect;
            let (client, key, node) = (client as u8, request.key as u8, request.node as u8);
            let what = match redirect {
                _ if is_new => Move::Client { client, op, key, node },
                Some(_) => Move::RedirectedAgain { client },
                None => Move::FollowsRedirect { client, op },
            };
            steps.add(what, StepKind::Neither, &mut next);
        };
        if who.conduct.reads && self.may_write(s) && self.takes_read(s, request) {
            self.tried.client_acted(client);
            add(self.executed(s, client, request, Op::Read), Some(Op::Read), None);
        }
        match request.answer(self, s, who.conduct) {
            Answer::Served { .. } if self.may_write(s) && self.shape.views => {
                // The deletion of a missing key is a read.
                let deletes = who.conduct.deletes && self.has_key(s, request.node, request.key);
                for (op, _) in
                    [(Op::Write, who.conduct.writes), (Op::Delete, deletes)].into_iter().filter(|it| it.1)
                {
                    self.tried.client_acted(client);
                    add(self.executed(s, client, request, op), Some(op), None);
                }
            }
            Answer::Served { counts } if self.may_write(s) => {
                self.tried.client_acted(client);
                let ops = [(Op::Write, who.conduct.writes), (Op::Delete, who.conduct.deletes)];
                for (op, _) in ops.into_iter().filter(|(_, does)| *does) {
                    add(self.served(s, request.node, request.key, op, counts), Some(op), None);
                }
            }
            Answer::Served { .. } | Answer::Paused => {}
            // A client that asks any node first may also reach the next node by a new request.
            Answer::Redirected(Request { node, key, asking, is_vouched }) if is_new || !who.anywhere => {
                let (to, key) = (node as u8, key as u8);
                add(
                    s.next(),
                    None,
                    Some(PendingRedirect { to, key, legitimate: is_vouched, moved: !asking }),
                );
            }
            _ if is_new => {}
            Answer::Redirected(_) | Answer::Held | Answer::Failed => add(s.next(), None, None),
        }
    }

    fn takes_read(&self, s: &Rest, Request { node, key, asking, .. }: Request) -> bool {
        self.executes_reads(s, node)
            && self.route(s, node, key, RequestKind { asking, ..RequestKind::default() }) == Route::Serve
    }

    pub(crate) fn executes_reads(&self, s: &Rest, node: usize) -> bool {
        let is_loading = self.shape.streams && self.data(s, node).is_loading();
        let is_paused = self.holds_writes(s, node)
            && (self.scenario.pauses_reads(node) || self.core(s, node).holds_reads(self.config(s, node)));
        s.runs(node) && !is_loading && !is_paused
    }

    /// Returns the world after the node has executed and acknowledged the operation.
    fn served(&self, s: &Rest, at: usize, key: usize, op: Op, legitimate: bool) -> Next {
        let mut next = s.next();
        let cell = &mut next.keys[key];
        if legitimate {
            cell.written = op == Op::Write;
            cell.confirmed = self.excuses && op == Op::Delete && self.is_left_at_replica(s, at, key);
            let old = |l: &mut Label| {
                if *l != Label::None {
                    *l = Label::Old;
                }
            };
            cell.memory.iter_mut().for_each(old);
            cell.disk.iter_mut().for_each(old);
            next.transfers.iter_mut().filter(|t| usize::from(t.key) == key).for_each(|t| old(&mut t.label));
            next.journalled(key).for_each(old);
        }
        self.pay_for_write(&mut next, key, legitimate);
        let own = match (op, legitimate) {
            (Op::Delete, _) => Label::None,
            (_, true) => Label::Latest,
            (_, false) => Label::Foreign,
        };
        self.put_as(&mut next, at, key, own, legitimate);
        next
    }

    /// Whether a master has imported a key of which a replica of another master still has a copy. If that replica
    /// is promoted, a deletion here is undone, although the master that has acknowledged it has not failed.
    fn is_left_at_replica(&self, s: &Rest, at: usize, key: usize) -> bool {
        let follows = |node: usize| self.contents.outline(s.nodes[node].state).replica_of.map(usize::from);
        let keeps = |node: usize| self.has_key(s, node, key) && follows(node).is_some_and(|it| it != at);
        let is_deleted_again = s.keys[key].confirmed && !s.keys[key].written;
        (self.has_key(s, at, key) || is_deleted_again)
            && self.core(s, at).importing().contains_key(&self.slot_of(s, key))
            && (0..self.shape.nodes).any(keeps)
    }

    /// Changes a key at a master, for no client.
    pub(crate) fn put(&self, s: &mut Rest, at: usize, key: usize, label: Label) {
        self.put_as(s, at, key, label, false);
    }

    fn put_as(&self, s: &mut Rest, at: usize, key: usize, label: Label, is_acknowledged: bool) {
        // A deletion also takes a key from a disk if the memory lacks it.
        s.keys[key].disk[at] = Label::None;
        // A linearizable world gets here only for the values at its start.
        let seen = (self.shape.views && label == Label::Latest).into();
        self.write(s, at, key, Value { label, seen }, is_acknowledged);
    }

    /// Sets the copy of a key at a node, in memory and on disk.
    pub(crate) fn set_copy(&self, s: &mut Rest, at: usize, key: usize, label: Label) {
        s.keys[key].memory[at] = label;
        if self.shape.disks {
            s.keys[key].disk[at] = label;
        }
    }
}
