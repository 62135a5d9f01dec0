//! Describes a world after exchangeable nodes have changed places. The name, the address, the slots
//! and the config epoch of a node change with its place.

use std::collections::BTreeMap;

use crate::check::scenario::{MAX_NODES, Scenario, address_of, node_id};
use crate::message::{Body, GossipEntry, Header, Message};
use crate::protocol::extensions::Extensions;
use crate::state::NodeState;
use crate::state::value::{Renamed, Renaming as _};
use crate::types::address::Address;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};

use crate::check::world::shell::HeaderContent;

/// One way in which nodes change places.
pub(crate) struct Renaming {
    /// For each old position, the new position of the node.
    pub(crate) to: [u8; MAX_NODES],
    /// For each new position, the old position of the node.
    pub(crate) from: [u8; MAX_NODES],
    slots: Vec<Slot>,
    epochs: BTreeMap<Epoch, Epoch>,
    names: BTreeMap<NodeId, NodeId>,
    places: BTreeMap<Box<str>, Address>,
}

impl Renaming {
    /// Moves the node at position `i` to position `to[i]`. Returns `None` if nodes that change
    /// places have different numbers of slots or equal epochs. For two masters with one epoch, the
    /// names decide which takes a new epoch.
    pub(crate) fn new(scenario: &Scenario, to: [u8; MAX_NODES]) -> Option<Self> {
        let mut from = [0; MAX_NODES];
        (0u8..).zip(&to).for_each(|(i, &j)| from[usize::from(j)] = i);
        let mut slots: Vec<Slot> = (0..scenario.slots).map(Slot::new).collect();
        let mut epochs = BTreeMap::new();
        let mut names = BTreeMap::new();
        let mut places = BTreeMap::new();
        for (i, spec) in scenario.nodes.iter().enumerate() {
            let j = usize::from(to[i]);
            let other = &scenario.nodes[j];
            if spec.slots.len() != other.slots.len() {
                return None;
            }
            for (&s, &t) in spec.slots.iter().zip(&other.slots) {
                slots[usize::from(s)] = Slot::new(t);
            }
            if epochs.insert(Epoch(spec.epoch), Epoch(other.epoch)).is_some() && i != j {
                return None;
            }
            names.insert(node_id(i), node_id(j));
            let (ip, port) = address_of(j);
            places.insert(
                address_of(i).0.into(),
                Address { ip: ip.into(), port, pport: 0, cport: port + 10_000 },
            );
        }
        Some(Self { to, from, slots, epochs, names, places })
    }

    /// Returns the state of a node after the change.
    pub(crate) fn node(&self, s: &NodeState) -> NodeState {
        s.renamed(self)
    }

    fn header(&self, h: &Header) -> Header {
        Header {
            sender: self.name(h.sender),
            config_epoch: self.config_epoch(h.config_epoch),
            slots: self.slots(&h.slots),
            master: h.master.map(|m| self.name(m)),
            address: self.address(&h.address),
            ..h.clone()
        }
    }

    fn entries(&self, entries: &[GossipEntry]) -> Vec<GossipEntry> {
        let renamed = entries.iter().map(|e| GossipEntry {
            node: self.name(e.node),
            address: self.address(&e.address),
            ..e.clone()
        });
        let mut renamed: Vec<GossipEntry> = renamed.collect();
        renamed.sort_by_key(|e| e.node);
        renamed
    }

    fn extensions(&self, e: &Extensions) -> Extensions {
        Extensions { shard: e.shard.renamed(self), forgotten: e.forgotten.renamed(self) }
    }

    /// Returns what a heartbeat can carry after the change.
    pub(crate) fn content(&self, c: &HeaderContent) -> HeaderContent {
        HeaderContent {
            header: self.header(&c.header),
            picks: self.entries(&c.picks),
            always: self.entries(&c.always),
            extensions: self.extensions(&c.extensions),
        }
    }

    /// Returns a message after the change.
    pub(crate) fn message(&self, m: &Message) -> Message {
        let body = match &m.body {
            Body::Fail(id) => Body::Fail(self.name(*id)),
            Body::Update { node, config_epoch, slots } => Body::Update {
                node: self.name(*node),
                config_epoch: self.config_epoch(*config_epoch),
                slots: self.slots(slots),
            },
            Body::Heartbeat { kind, gossip, hostname } => {
                let (gossip, extensions) = Extensions::split(gossip);
                let mut gossip = self.entries(gossip);
                gossip.extend(self.extensions(&extensions).entries());
                Body::Heartbeat { kind: *kind, gossip, hostname: hostname.clone() }
            }
            other => other.clone(),
        };
        Message { header: self.header(&m.header), body }
    }
}

impl crate::state::value::Renaming for Renaming {
    fn name(&self, id: NodeId) -> NodeId {
        self.names.get(&id).copied().unwrap_or(id)
    }

    fn address(&self, address: &Address) -> Address {
        self.places.get(&address.ip).unwrap_or(address).clone()
    }

    fn slot(&self, slot: Slot) -> Slot {
        self.slots[slot.index()]
    }

    fn slots(&self, slots: &SlotSet) -> SlotSet {
        let mut renamed = SlotSet::new(self.slots.len() as u16);
        for slot in slots.iter() {
            renamed.insert(self.slot(slot));
        }
        renamed
    }

    fn config_epoch(&self, epoch: Epoch) -> Epoch {
        self.epochs.get(&epoch).copied().unwrap_or(epoch)
    }
}
