//! What becomes of the request of a client: where it is served, which redirection the client
//! follows, and whether the properties hold the cluster to its write.

use super::host::{Host, Keys, Process};
use crate::check::questions::Condition;
use crate::check::scenario::Conduct;
use crate::route::{RequestKind, Route, RouteTable};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

pub(crate) const WRITE: RequestKind =
    RequestKind { write: true, migrate: false, shard_pubsub: false, asking: false, readonly: false };

/// A host as clients and operators meet it.
pub(crate) trait Serving<K: Keys>: Host<K> {
    /// Whether a node holds back all writes, because a replica or the target of a job is taking over.
    fn holds_writes(&self, s: &Self::State, node: usize) -> bool;
    /// Whether a master holds back the writes of clients after a standstill.
    fn is_waking(&self, s: &Self::State, node: usize) -> bool;
    /// Whether a node holds back an ASK until a replica knows that the key has left.
    fn holds_ask(&self, s: &Self::State, node: usize, key: usize) -> bool;
    fn routes<'a>(&'a self, s: &'a Self::State, node: usize) -> &'a RouteTable;
    /// Whether slots move by jobs here, and two nodes are of different shards.
    fn has_jobs_between(&self, s: &Self::State, node: usize, other: usize) -> bool;
    /// Whether a node runs, and does not wait in a MIGRATE.
    fn answers(&self, s: &Self::State, node: usize) -> bool;
    /// Whether a condition holds. Conditions do not read the messages under way.
    fn is_so(&self, s: &Self::State, condition: &Condition) -> bool;
    /// Whether a write may be lost with a master that is replaced before its replica has the write (S6m).
    fn excuses_lag(&self, s: &Self::State) -> bool;

    fn has_key(&self, s: &Self::State, node: usize, key: usize) -> bool {
        self.value(s, node, key) != K::Value::default()
    }

    fn route(&self, s: &Self::State, node: usize, key: usize, kind: RequestKind) -> Route {
        self.routes(s, node).route(kind, [key], |_| self.slot_of(s, key), |_| self.has_key(s, node, key))
    }

    /// Whether a running node would execute a write without ASKING.
    fn serves(&self, s: &Self::State, node: usize, key: usize) -> bool {
        !self.holds_writes(s, node)
            && !self.is_waking(s, node)
            && self.route(s, node, key, WRITE) == Route::Serve
    }

    /// Returns the config epoch of a node, if it claims a slot for itself.
    fn claim(&self, s: &Self::State, node: usize, slot: Slot) -> Option<Epoch> {
        let core = self.core(s, node);
        Some(core.owner(slot).filter(|it| it.id == core.me())?.config_epoch)
    }

    /// Returns the legitimate node for a slot. Of the running and paused nodes that claim the slot for
    /// themselves, it is the one with the greatest config epoch.
    fn legitimate(&self, s: &Self::State, slot: Slot) -> Option<usize> {
        let claims = (0..self.node_count(s)).filter_map(|node| Some((self.claim(s, node, slot)?, node)));
        let lives = |node| matches!(self.process(s, node), Process::Runs | Process::Silent);
        claims.filter(|(_, node)| lives(*node)).max().map(|(_, node)| node)
    }

    /// Whether a node has not heard that one of its replicas is a master now, with a greater epoch.
    fn is_replaced(&self, s: &Self::State, node: usize) -> bool {
        let core = self.core(s, node);
        let replicas = core.peers().iter().filter(|peer| peer.master == Some(core.me()));
        replicas.filter_map(|peer| self.node_named(s, &peer.id)).filter(|it| *it < self.node_count(s)).any(
            |it| {
                let other = self.core(s, it);
                matches!(self.process(s, it), Process::Runs | Process::Silent)
                    && other.is_master()
                    && other.myself().config_epoch > core.myself().config_epoch
            },
        )
    }
}

/// A write or a deletion on its way to a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) node: usize,
    pub(crate) key: usize,
    pub(crate) asking: bool,
    /// Whether the legitimate node has sent the client here with ASK.
    pub(crate) is_vouched: bool,
}

pub(crate) enum Answer {
    /// The node executes the request. If that `counts`, all other copies of the key become old.
    /// Otherwise the value is foreign.
    Served { counts: bool },
    /// The node would execute the request, but holds back all writes.
    Paused,
    /// The node waits for a replica, or for the outcome of a hand-over.
    Held,
    /// The client follows a redirection.
    Redirected(Request),
    /// The client gets no answer, an error, or a redirection that it does not follow.
    Failed,
}

impl Request {
    pub(crate) fn new(node: usize, key: usize) -> Self {
        Self { node, key, asking: false, is_vouched: false }
    }

    pub(crate) fn answer<K: Keys, H: Serving<K>>(self, host: &H, s: &H::State, client: Conduct) -> Answer {
        let Self { node, key, asking, is_vouched } = self;
        if !host.answers(s, node) {
            return Answer::Failed;
        }
        let legitimate = || host.legitimate(s, host.slot_of(s, key));
        // A job must not lose a write, whichever side has the greater epoch. Only a master that its
        // own replica has replaced may lose writes.
        let is_liable = |owner| owner == node || host.has_jobs_between(s, owner, node);
        // It makes no difference who has sent the client, if the legitimate node would send it here too.
        let sends_here = |owner| matches!(host.route(s, owner, key, WRITE), Route::Ask(_, to) if host.node_named(s, &to) == Some(node));
        // The successor of a replaced target lacks each further write, as it lacks the last ones before.
        let is_lag = || host.excuses_lag(s) && host.is_replaced(s, node);
        let is_imported = || asking && (is_vouched || legitimate().is_some_and(sends_here)) && !is_lag();
        let redirect = |to: NodeId, asking: bool| {
            let is_vouched = asking && legitimate() == Some(node);
            let next = host.node_named(s, &to).map(|node| Self { node, key, asking, is_vouched });
            next.map_or(Answer::Failed, Answer::Redirected)
        };
        match host.route(s, node, key, RequestKind { asking, ..WRITE }) {
            Route::Serve if host.holds_writes(s, node) || host.is_waking(s, node) => Answer::Paused,
            Route::Serve => Answer::Served { counts: is_imported() || legitimate().is_some_and(is_liable) },
            Route::TryAgain if host.routes(s, node).holds(host.slot_of(s, key)) => Answer::Held,
            Route::Ask(..) if host.holds_ask(s, node, key) => Answer::Held,
            Route::Ask(_, to) if client.follows_ask => redirect(to, true),
            Route::Moved(_, to) if client.follows_moved => redirect(to, false),
            _ => Answer::Failed,
        }
    }
}
