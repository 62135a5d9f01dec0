//! The properties of reads. A read changes nothing, so it is no step of a world: each state is
//! judged by what its nodes would answer.
//!
//! A write is executed and acknowledged in one step, so the writes of a key have one order. The
//! key is then linearizable if each read returns the last of them. A world with `cluster-linearizable`
//! holds its replies, so there reads are steps (`events/gate.rs`).

use std::ops::Range;

use crate::check::environment::clients::{Answer, Request};
use crate::check::environment::methods::*;
use crate::check::explore::Property;
use crate::check::properties::Violation;
use crate::check::scenario::reads::{OF_READS, S21};
use crate::check::world::state::{Label, Rest};
use crate::check::world::{World, WorldState};
use crate::route::{RequestKind, Route};

/// The answer to a GET.
#[derive(Clone, Copy)]
struct Read {
    request: Request,
    /// The node that answers, which is another one after ASK.
    server: usize,
    value: Label,
}

impl World {
    /// Returns the properties of reads that the scenario does not name. If a search has them too,
    /// [`Findings::reads`](crate::check::world::Findings::reads) has their results. They need no
    /// further state, and do not change a verdict.
    pub fn read_properties(&self) -> Vec<Property<Self>> {
        let judged = self.unasked_reads().filter(|name| self.scenario.lacks_for_reads(name).is_none());
        judged.filter_map(|name| Some(self.property_of_reads(name)?.harmless(true))).collect()
    }

    pub(super) fn unasked_reads(&self) -> impl Iterator<Item = &'static str> {
        OF_READS
            .into_iter()
            .filter(|name| !self.scenario.expect.contains_key(*name) && self.is_of_reads(name))
    }

    /// A question or a property of another crate may have had such a name first, and keeps it.
    pub(super) fn is_of_reads(&self, name: &str) -> bool {
        OF_READS.contains(&name)
            && self.questions.iter().all(|question| question.name != name)
            && self.own_properties().all(|property| property.name() != name)
    }

    pub(super) fn property_of_reads(&self, name: &str) -> Option<Property<Self>> {
        let (name, lasting) = (OF_READS.into_iter().find(|it| *it == name)?, self.scenario.lasting_keys());
        let holds = move |w: &Self, s: &WorldState, nodes| w.wrong_read(name, s, nodes, &lasting).is_none();
        let at_node = holds.clone();
        let property = Property::always(name, move |w: &Self, s| holds(w, s, 0..w.shape.nodes));
        Some(property.at_each_node(move |w, s, node| at_node(w, s, node..node + 1)).of_first_part())
    }

    pub(super) fn complaint_about_reads(&self, name: &str, s: &Rest) -> Violation {
        self.wrong_read(name, s, 0..self.shape.nodes, &self.scenario.lasting_keys())
    }

    /// Judges the reads that are sent to these nodes.
    fn wrong_read(&self, name: &str, s: &Rest, nodes: Range<usize>, lasting: &[usize]) -> Violation {
        match name {
            S21 if self.shape.views => self.wrong_reply(s),
            S21 => self.s21_linearizable(s, nodes),
            _ => self.s22_replica_finds_key(s, nodes, lasting),
        }
    }

    /// S21 LinearizableKey: each GET without READONLY that gets an answer returns the last write.
    fn s21_linearizable(&self, s: &Rest, nodes: Range<usize>) -> Violation {
        let new = (0..self.shape.keys).flat_map(|key| self.requests_for(key));
        // A GET may follow its ASK as late as the write of a client does.
        let redirected = s.redirects.iter().flatten().map(|redirect| redirect.request());
        let requests = new.chain(redirected).filter(|request| nodes.contains(&request.node));
        let mut reads = requests.filter_map(|request| self.answer_to_get(s, request, false));
        reads.find_map(|read| {
            let is_written = s.keys[read.request.key].written;
            let found = match read.value {
                Label::None if is_written => "nil",
                Label::None | Label::Latest => return self.second_writer(s, read),
                Label::Old => "an older value",
                Label::Foreign => "a value that the owner of its slot has not acknowledged",
            };
            let key = self.key(read.request.key as u8);
            let change = if is_written { "written" } else { "deleted" };
            Some(format!("{key} was {change}; a GET at {} returns {found}", self.path_of(read)))
        })
    }

    /// Names a node that would acknowledge a write beside the legitimate owner. Such a write makes
    /// no other copy old, so the stale reads after it would go unnoticed.
    fn second_writer(&self, s: &Rest, Read { request, server, .. }: Read) -> Violation {
        let slot = self.scenario.keys[request.key].slot;
        let claims = |node: usize| self.contents.outline(s.nodes[node].state).own >> slot & 1 == 1;
        // These cheap cases cover most states: the write is redirected, or it counts.
        if server != request.node
            || request.is_vouched
            || (0..self.shape.nodes).all(|node| claims(node) == (node == server))
        {
            return None;
        }
        let client = self.clients.iter().find(|client| client.keys >> request.key & 1 == 1)?;
        let answer = request.answer(self, s, client.conduct);
        (matches!(answer, Answer::Served { counts: false }) && self.may_write(s)).then(|| {
            let node = self.name(request.node as u8);
            let key = self.key(request.key as u8);
            format!("{node} accepts writes of {key}, although it is not the legitimate owner of the slot")
        })
    }

    /// S22 ReplicaFindsKey: no GET with READONLY at a replica returns nil for one of these keys.
    fn s22_replica_finds_key(&self, s: &Rest, nodes: Range<usize>, lasting: &[usize]) -> Violation {
        let existing = lasting.iter().filter(|&&key| s.keys[key].written);
        let read = existing
            .flat_map(|&key| self.requests_for(key))
            .filter(|request| nodes.contains(&request.node))
            .filter(|request| self.contents.outline(s.nodes[request.node].state).replica_of.is_some())
            .filter(|request| !self.shape.views || self.shows_data(s, request.node))
            .filter_map(|request| self.answer_to_get(s, request, true))
            .find(|read| read.value == Label::None)?;
        let key = self.key(read.request.key as u8);
        Some(format!("{key} has always existed; a GET at the replica {} returns nil", self.path_of(read)))
    }

    /// Returns a request for each node of the cluster that a key belongs to.
    fn requests_for(&self, key: usize) -> impl Iterator<Item = Request> {
        let nodes = &self.scenario.nodes;
        let home = nodes.iter().find(|node| node.name == self.scenario.keys[key].at);
        (0..nodes.len())
            .filter(move |&node| home.is_none_or(|home| home.cluster == nodes[node].cluster))
            .map(move |node| Request::new(node, key))
    }

    /// Returns `None` if the client waits or gets an error. MOVED and a second ASK are not
    /// followed, because they lead to a request that is judged by itself.
    fn answer_to_get(&self, s: &Rest, request: Request, readonly: bool) -> Option<Read> {
        let Request { node, key, asking, .. } = request;
        if !self.executes_reads(s, node) {
            return None;
        }
        match self.route(s, node, key, RequestKind { asking, readonly, ..RequestKind::default() }) {
            Route::Serve => Some(Read { request, server: node, value: s.keys[key].memory[node] }),
            // Only a master holds an ASK back.
            Route::Ask(_, to) if !asking && (readonly || !self.holds_ask(s, node, key)) => {
                let next = Request { node: self.node_named(s, &to)?, asking: true, ..request };
                Some(Read { request, ..self.answer_to_get(s, next, readonly)? })
            }
            _ => None,
        }
    }

    fn path_of(&self, Read { request, server, .. }: Read) -> String {
        let first = self.name(request.node as u8);
        if server != request.node {
            format!("{first} follows ASK to {} and", self.name(server as u8))
        } else if request.asking {
            format!("{first} after an earlier ASK")
        } else {
            first.into()
        }
    }
}
