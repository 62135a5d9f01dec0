//! Clients. Each has one request under way, follows redirections, and remembers where it was served.
//! Cuts of the network are between nodes only, so a client reaches each node that runs.

use super::data::{Truth, Value};
use super::random::Random;
use super::run::{Event, Run};
use super::settings::{MILLI, Micros};
use crate::route::{RequestKind, Route};
use crate::types::slot::Slot;

/// How long a client waits after an error, before it asks a random node.
const RETRY_PAUSE: Micros = 10 * MILLI;
/// How often a request that a node holds back is looked at.
const HELD_PAUSE: Micros = MILLI / 2;
/// How many redirections a client follows before it treats them as an error.
const MAX_REDIRECTIONS: u8 = 5;

pub(super) struct Session {
    random: Random,
    /// The node that has served its last request.
    home: Option<usize>,
}

/// A request on its way to a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    client: usize,
    key: usize,
    node: usize,
    asking: bool,
    redirections: u8,
    /// When the request first reached a node.
    since: Micros,
}

impl Run<'_> {
    pub(super) fn begin_clients(&mut self) {
        for (number, client) in self.plan.clients.iter().enumerate() {
            self.sessions
                .push(Session { random: Random::new(self.plan.seed, (1 << 32) + client.number), home: None });
            self.next_request(number);
        }
    }

    fn next_request(&mut self, client: usize) {
        let (spec, any) = (&self.plan.clients[client], self.any_node(client));
        let session = &mut self.sessions[client];
        let key = spec.keys[session.random.index(spec.keys.len())];
        let wait = spec.pause / 2 + session.random.below(spec.pause) + 2 * self.settings.delay_us;
        let node = session.home.filter(|_| spec.nodes.is_empty()).unwrap_or(any);
        let attempt = Attempt { client, key, node, asking: false, redirections: 0, since: self.now + wait };
        self.later(wait, Event::Client(attempt));
    }

    fn any_node(&mut self, client: usize) -> usize {
        let random = &mut self.sessions[client].random;
        random.pick(&self.plan.clients[client].nodes).unwrap_or_else(|| random.index(self.nodes.len()))
    }

    pub(super) fn attempt(&mut self, attempt: Attempt) {
        let Attempt { client, key, node: at, asking, .. } = attempt;
        let spec = &self.plan.clients[client];
        if self.now > spec.until {
            return;
        }
        let (slot, kind) =
            (self.plan.keys[key].slot, RequestKind { write: true, asking, ..RequestKind::default() });
        let route = if self.nodes[at].runs() { self.route(at, key, kind) } else { Route::Down };
        let is_held = match route {
            Route::Serve => self.nodes[at].holds_writes() || self.is_migrating_a_key(at),
            Route::TryAgain => self.nodes[at].routes().holds(slot),
            Route::Ask(..) => !self.is_confirmed(at, self.nodes[at].data.last_move),
            _ => false,
        };
        let next = match route {
            _ if is_held => {
                let pause = HELD_PAUSE.max((self.now - attempt.since) / 50).min(RETRY_PAUSE);
                return self.later(pause, Event::Client(attempt));
            }
            Route::Serve => return self.serve(attempt),
            Route::Moved(_, to) if spec.conduct.follows_moved => self.position(&to),
            Route::Ask(_, to) if spec.conduct.follows_ask => self.position(&to),
            _ => None,
        };
        match next.filter(|_| attempt.redirections < MAX_REDIRECTIONS) {
            Some(node) => {
                let (asking, redirections) = (matches!(route, Route::Ask(..)), attempt.redirections + 1);
                self.later(
                    2 * self.settings.delay_us,
                    Event::Client(Attempt { node, asking, redirections, ..attempt }),
                );
            }
            None => {
                let node = self.any_node(client);
                self.later(
                    RETRY_PAUSE,
                    Event::Client(Attempt { node, asking: false, redirections: 0, ..attempt }),
                );
            }
        }
    }

    pub(super) fn route(&mut self, at: usize, key: usize, kind: RequestKind) -> Route {
        let (slot, exists) = (self.plan.keys[key].slot, self.nodes[at].data.keys.contains_key(&key));
        self.nodes[at].routes().route(kind, [key], |_| slot, |_| exists)
    }

    fn serve(&mut self, Attempt { client, key, node: at, asking, since, .. }: Attempt) {
        let (spec, slot) = (&self.plan.clients[client], self.plan.keys[key].slot);
        let session = &mut self.sessions[client];
        session.home = if asking { session.home } else { Some(at) };
        let deletes = spec.conduct.deletes && (!spec.conduct.writes || session.random.below(3) == 0);
        let is_foreign = !self.is_legitimate(at, slot, asking);
        let value = (!deletes).then_some(Value { slot, version: self.next_serial(), is_foreign });
        if !is_foreign {
            self.truths[key] = Truth::of(value.as_ref());
        }
        self.write(at, key, value);
        self.note_write(at, key, self.now - since);
        self.tell_write(key, |run| {
            let (verb, name) = (if deletes { "deletes" } else { "writes" }, &run.plan.keys[key].name);
            let remark = if is_foreign { ", which is not legitimate for the slot" } else { "" };
            format!("a client {verb} {name} at {}{remark}", run.name(at))
        });
        self.next_request(client);
    }

    /// Whether a node has the best claim to a slot, or is asked in place of the node that has it.
    fn is_legitimate(&self, at: usize, slot: Slot, asking: bool) -> bool {
        let alive = self.nodes.iter().filter(|node| !node.life.has_ended()).map(|node| &node.core);
        let claimers = alive.filter(|core| core.owner(slot).is_some_and(|owner| owner.id == core.me()));
        let me = self.nodes[at].core.me();
        let best = claimers.max_by_key(|core| (core.myself().config_epoch, core.me()));
        best.is_some_and(|best| best.me() == me || asking && best.migrating().get(&slot) == Some(&me))
    }
}
