//! Clients. Each has one request under way, follows redirections, and remembers where it was served.
//! Cuts of the network are between nodes only, so a client reaches each node that runs.

use super::data::{Truth, Value};
use super::host::host;
use super::run::{Event, Run};
use super::settings::{MILLI, Micros};
use crate::check::environment::clients::{Answer, Request};
use crate::check::environment::methods::*;
use crate::check::random::Random;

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
    request: Request,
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
        let attempt =
            Attempt { client, request: Request::new(node, key), redirections: 0, since: self.now + wait };
        self.later(wait, Event::Client(attempt));
    }

    fn any_node(&mut self, client: usize) -> usize {
        let random = &mut self.sessions[client].random;
        random.pick(&self.plan.clients[client].nodes).unwrap_or_else(|| random.index(self.nodes.len()))
    }

    pub(super) fn attempt(&mut self, attempt: Attempt) {
        let Attempt { client, request, redirections, since } = attempt;
        let spec = &self.plan.clients[client];
        if self.now > spec.until {
            return;
        }
        let held = (((self.now - since) / 50).clamp(HELD_PAUSE, RETRY_PAUSE), request, redirections);
        let (wait, request, redirections) = match request.answer(&host(), self, spec.conduct) {
            Answer::Served { counts } => return self.serve(attempt, !counts),
            Answer::Paused | Answer::Held => held,
            // The request waits in the socket of a node that executes a MIGRATE.
            Answer::Failed if self.nodes[request.node].runs() && !host().answers(self, request.node) => held,
            Answer::Redirected(next) if redirections < MAX_REDIRECTIONS => {
                (2 * self.settings.delay_us, next, redirections + 1)
            }
            _ => (RETRY_PAUSE, Request::new(self.any_node(client), request.key), 0),
        };
        self.later(wait, Event::Client(Attempt { request, redirections, ..attempt }));
    }

    fn serve(&mut self, Attempt { client, request, since, .. }: Attempt, is_foreign: bool) {
        let Request { node: at, key, asking, .. } = request;
        let (spec, slot) = (&self.plan.clients[client], self.plan.keys[key].slot);
        let session = &mut self.sessions[client];
        session.home = if asking { session.home } else { Some(at) };
        let deletes = spec.conduct.deletes && (!spec.conduct.writes || session.random.below(3) == 0);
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
}
