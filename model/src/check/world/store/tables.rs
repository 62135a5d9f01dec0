//! The tables of a world's contents, in a form that can leave the process. This is the one place
//! that knows which numbers in a state or a content refer to which table.
//!
//! The other tables of a world only remember answers, and can be computed again from these.
//! Exchangeable nodes are put in order by these numbers, so the state that stands for its equivalents
//! depends on the order in which the tables were filled.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::data::{Data, Entry, Shards};
use super::gates::{Gates, Keeper};
use super::messages::{Item, What};
use super::nodes_conf::NodesConf;
use super::traffic::Traffic;
use crate::check::spec::Proof;
use crate::check::world::World;
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::shell::{HeaderContent, Shell};
use crate::check::world::state::Rest;
use crate::message::Message;
use crate::mutation::Mutation;
use crate::state::NodeState;
use crate::vocabulary::own_slots::OwnSlots;

/// A table of contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Kind {
    Header,
    Message,
    Saved,
    OwnSlots,
    JobInput,
    Node,
    Data,
    Shards,
    Traffic,
    Keeper,
    Proof,
    Gates,
}

impl Kind {
    /// All tables. A content refers only to tables that come before its own, and only such tables
    /// can grow when it is added: a new node adds its header.
    pub(crate) const ALL: [Self; 12] = [
        Self::Header,
        Self::Message,
        Self::Saved,
        Self::OwnSlots,
        Self::JobInput,
        Self::Node,
        Self::Data,
        Self::Shards,
        Self::Traffic,
        Self::Keeper,
        Self::Proof,
        Self::Gates,
    ];
}

/// An entry of a table. The rule of another crate and its memory are not written with a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Content {
    Header(Box<HeaderContent>),
    Message(Box<Message>),
    Saved(Box<NodesConf>),
    OwnSlots(Box<OwnSlots>),
    JobInput(Box<ForJobs>),
    Node(#[serde(deserialize_with = "NodeState::deserialize_unchecked")] Arc<NodeState>, Shell),
    /// The data of a node, and the seeded fault of its lineage.
    Data(Box<Data>, Option<Mutation>),
    Shards(Box<Shards>),
    Traffic(Box<Traffic>),
    Keeper(Box<Keeper>),
    Proof(Box<Proof>),
    Gates(Box<Gates>),
}

/// Returns the new number for a number of a table.
pub(crate) type Renumber<'a> = &'a mut dyn FnMut(Kind, u32) -> u32;

impl Content {
    /// Returns the table to which it belongs.
    pub(crate) fn kind(&self) -> Kind {
        match self {
            Self::Header(_) => Kind::Header,
            Self::Message(_) => Kind::Message,
            Self::Saved(_) => Kind::Saved,
            Self::OwnSlots(_) => Kind::OwnSlots,
            Self::JobInput(_) => Kind::JobInput,
            Self::Node(..) => Kind::Node,
            Self::Data(..) => Kind::Data,
            Self::Shards(_) => Kind::Shards,
            Self::Traffic(_) => Kind::Traffic,
            Self::Keeper(_) => Kind::Keeper,
            Self::Proof(_) => Kind::Proof,
            Self::Gates(_) => Kind::Gates,
        }
    }
}

impl World {
    /// Returns the number of contents in a table so far.
    pub(crate) fn table_len(&self, kind: Kind) -> usize {
        match kind {
            Kind::Header => self.contents.headers.len(),
            Kind::Message => self.contents.messages.len(),
            Kind::Saved => self.contents.saved.len(),
            Kind::OwnSlots => self.contents.own_slots.len(),
            Kind::JobInput => self.contents.job_inputs.len(),
            Kind::Node => self.contents.node_count(),
            Kind::Data => self.store.data.len(),
            Kind::Shards => self.store.shards.len(),
            Kind::Traffic => self.traffics.len(),
            Kind::Keeper => self.gate_store.keepers.len(),
            Kind::Proof => self.gate_store.proofs.len(),
            Kind::Gates => self.gate_store.gates.len(),
        }
    }

    /// Returns a copy of the content with this number.
    pub(crate) fn content(&self, kind: Kind, number: u32) -> Content {
        let contents = &self.contents;
        match kind {
            Kind::Header => Content::Header(contents.headers.get(number).clone().into()),
            Kind::Message => Content::Message(contents.messages.get(number).clone().into()),
            Kind::Saved => Content::Saved(contents.saved.get(number).clone().into()),
            Kind::OwnSlots => Content::OwnSlots(contents.own_slots.get(number).clone().into()),
            Kind::JobInput => Content::JobInput(contents.job_inputs.get(number).clone().into()),
            Kind::Node => {
                let facts = contents.facts(number);
                Content::Node(Arc::clone(&facts.state), facts.shell.clone())
            }
            Kind::Data => {
                let data = self.store.data.get(number);
                Content::Data(data.clone().into(), data.lineage.mutation())
            }
            Kind::Shards => Content::Shards(self.store.shards.get(number).clone().into()),
            Kind::Traffic => Content::Traffic(self.traffics.get(number).clone().into()),
            Kind::Keeper => Content::Keeper(self.gate_store.keepers.get(number).clone().into()),
            Kind::Proof => Content::Proof(self.gate_store.proofs.get(number).clone().into()),
            Kind::Gates => Content::Gates(self.gate_store.gates.get(number).clone().into()),
        }
    }

    /// Returns the number of a content, and stores it if it is new. The numbers in it must be those
    /// of this world.
    pub(crate) fn add_content(&self, content: Content) -> u32 {
        let contents = &self.contents;
        match content {
            Content::Header(header) => contents.headers.id(*header),
            Content::Message(message) => contents.messages.id(*message),
            Content::Saved(saved) => contents.saved.id(*saved),
            Content::OwnSlots(slots) => contents.own_slots.id(*slots),
            Content::JobInput(input) => contents.job_inputs.id(*input),
            Content::Node(state, shell) => contents.intern_with(Arc::unwrap_or_clone(state), shell),
            Content::Data(data, mutation) => {
                let data = *data;
                self.store.data.id(Data { lineage: data.lineage.with_mutation(mutation), ..data })
            }
            Content::Shards(shards) => self.store.shards.id(*shards),
            Content::Traffic(traffic) => self.traffics.id(*traffic),
            Content::Keeper(keeper) => self.gate_store.keepers.id(*keeper),
            Content::Proof(proof) => self.gate_store.proofs.id(*proof),
            Content::Gates(gates) => self.gate_store.gates.id(*gates),
        }
    }

    /// Replaces each number of another content that a content contains.
    pub(crate) fn renumber_content(&self, content: &mut Content, new: Renumber<'_>) {
        match content {
            Content::Header(_)
            | Content::Message(_)
            | Content::Saved(_)
            | Content::OwnSlots(_)
            | Content::JobInput(_)
            | Content::Node(..)
            | Content::Keeper(_)
            | Content::Proof(_) => {}
            Content::Gates(gates) => {
                gates.keepers.iter_mut().for_each(|number| *number = new(Kind::Keeper, *number));
                gates.proof = gates.proof.map(|number| new(Kind::Proof, number));
            }
            Content::Data(data, _) => {
                for entry in &mut data.backlog {
                    if let Entry::Report(number) = entry {
                        *number = new(Kind::OwnSlots, *number);
                    }
                }
                data.announcement = data.announcement.map(|number| new(Kind::OwnSlots, number));
            }
            Content::Shards(shards) => {
                for number in &mut shards.data[..self.shape.nodes] {
                    *number = new(Kind::Data, *number);
                }
            }
            Content::Traffic(traffic) => {
                for call in traffic.calls.iter_mut().map(|(_, call)| call).chain(&mut traffic.late_call) {
                    *call = call.with_input(new(Kind::JobInput, call.input()));
                }
                for entry in traffic.feeds.iter_mut().flatten().flat_map(|feed| &mut feed.unread) {
                    if let Entry::Report(number) = entry {
                        *number = new(Kind::OwnSlots, *number);
                    }
                }
            }
        }
    }

    /// Replaces each number of a content in a state without its messages.
    pub(crate) fn renumber_rest(&self, rest: &mut Rest, new: Renumber<'_>) {
        for cell in &mut rest.nodes[..self.shape.nodes] {
            cell.state = new(Kind::Node, cell.state);
            if self.shape.disks {
                (cell.saved, cell.synced) = (new(Kind::Saved, cell.saved), new(Kind::Saved, cell.synced));
            }
        }
        if self.shape.streams {
            rest.shards = new(Kind::Shards, rest.shards);
        }
        if self.shape.has_traffic() {
            rest.traffic = new(Kind::Traffic, rest.traffic);
        }
        if self.shape.views {
            rest.gates = new(Kind::Gates, rest.gates);
        }
    }
}

impl Item {
    /// Replaces the number of its content.
    pub(crate) fn renumber(&mut self, new: Renumber<'_>) {
        match &mut self.what {
            What::Parked(number) | What::Pong(number) => *number = new(Kind::Header, *number),
            What::Message(number) | What::HandshakeRequest(number, _) | What::Answer(number, _) => {
                *number = new(Kind::Message, *number);
            }
        }
    }
}
