//! What becomes of the request of a client: where it is served, which redirection the client
//! follows, and whether the properties hold the cluster to its write.

use crate::check::questions::{Moment, States};
use crate::check::scenario::Conduct;
use crate::route::{RequestKind, Route, RouteTable};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

pub(crate) const WRITE: RequestKind =
    RequestKind { write: true, migrate: false, shard_pubsub: false, asking: false, readonly: false };

/// The nodes at one moment, as clients and operators meet them. Nodes and keys are positions.
pub(crate) trait Servers: Moment + States + Sized {
    /// Whether a node runs, and does not wait in a MIGRATE.
    fn answers(&self, node: usize) -> bool;
    /// Whether a node holds back all writes, because a replica or the target of a job is taking over.
    fn holds_writes(&self, node: usize) -> bool;
    /// Whether a node holds back an ASK until a replica knows that the key has left.
    fn holds_ask(&self, node: usize, key: usize) -> bool;
    fn routes(&self, node: usize) -> &RouteTable;
    fn slot(&self, key: usize) -> Slot;
    fn has(&self, node: usize, key: usize) -> bool;
    fn redirects_to(&self, id: &NodeId) -> Option<usize>;
    /// Returns the config epoch with which a running or paused node claims a slot for itself.
    fn claim(&self, node: usize, slot: Slot) -> Option<Epoch>;
    /// Whether slots move by jobs here, and two nodes are of different shards.
    fn has_jobs_between(&self, node: usize, other: usize) -> bool;

    fn route(&self, node: usize, key: usize, kind: RequestKind) -> Route {
        self.routes(node).route(kind, [key], |_| self.slot(key), |_| self.has(node, key))
    }

    /// Whether a running node would execute a write without ASKING.
    fn serves(&self, node: usize, key: usize) -> bool {
        !self.holds_writes(node) && self.route(node, key, WRITE) == Route::Serve
    }

    /// Returns the legitimate node for a slot: the one that claims it with the greatest config epoch.
    fn legitimate(&self, slot: Slot) -> Option<usize> {
        (0..self.count()).filter_map(|node| Some((self.claim(node, slot)?, node))).max().map(|it| it.1)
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

    pub(crate) fn answer(self, servers: &impl Servers, client: Conduct) -> Answer {
        let Self { node, key, asking, is_vouched } = self;
        if !servers.answers(node) {
            return Answer::Failed;
        }
        let legitimate = || servers.legitimate(servers.slot(key));
        // A job must not lose a write, whichever side has the greater epoch. Only a master that its
        // own replica has replaced may lose writes.
        let is_liable = |owner| owner == node || servers.has_jobs_between(owner, node);
        let redirect = |to: NodeId, asking: bool| {
            let is_vouched = asking && legitimate() == Some(node);
            let next = servers.redirects_to(&to).map(|node| Self { node, key, asking, is_vouched });
            next.map_or(Answer::Failed, Answer::Redirected)
        };
        match servers.route(node, key, RequestKind { asking, ..WRITE }) {
            Route::Serve if servers.holds_writes(node) => Answer::Paused,
            Route::Serve => Answer::Served { counts: is_vouched || legitimate().is_some_and(is_liable) },
            Route::TryAgain if servers.routes(node).holds(servers.slot(key)) => Answer::Held,
            Route::Ask(..) if servers.holds_ask(node, key) => Answer::Held,
            Route::Ask(_, to) if client.follows_ask => redirect(to, true),
            Route::Moved(_, to) if client.follows_moved => redirect(to, false),
            _ => Answer::Failed,
        }
    }
}
