//! Describes a world after exchangeable nodes have changed places. The name, the address, the slots
//! and the config epoch of a node change with its place.

use std::collections::BTreeMap;

use crate::check::scenario::{MAX_NODES, Scenario, address_of};
use crate::message::{Body, GossipEntry, Header, Message};
use crate::protocol::manual_failover::ManualFailover;
use crate::state::{NodeState, Peer, Report};
use crate::types::address::Address;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};

use crate::check::world::shell::{HeaderContent, node_id};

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

    fn name(&self, id: NodeId) -> NodeId {
        self.names.get(&id).copied().unwrap_or(id)
    }

    fn epoch(&self, epoch: Epoch) -> Epoch {
        self.epochs.get(&epoch).copied().unwrap_or(epoch)
    }

    fn address(&self, address: &Address) -> Address {
        self.places.get(&address.ip).unwrap_or(address).clone()
    }

    fn slots(&self, slots: &SlotSet, capacity: u16) -> SlotSet {
        let mut renamed = SlotSet::new(capacity);
        for slot in slots.iter() {
            renamed.insert(self.slots[slot.index()]);
        }
        renamed
    }

    /// Returns the state of a node after the change.
    pub(crate) fn node(&self, s: &NodeState) -> NodeState {
        let count = s.slot_count();
        let mut peers: Vec<Peer> = s.peers().iter().map(|p| self.peer(p, count)).collect();
        peers.sort_unstable_by_key(|p| p.id);
        let mut renamed = s.clone();
        renamed.owners.iter_mut().for_each(|o| *o = crate::state::NO_OWNER);
        for (i, p) in (0u16..).zip(&peers) {
            for slot in p.slots.iter() {
                renamed.owners[slot.index()] = i;
            }
        }
        renamed.me = self.name(s.me);
        renamed.peers = peers;
        renamed.not_claiming = self.slots(&s.not_claiming, count);
        let open = |map: &BTreeMap<Slot, NodeId>| {
            map.iter().map(|(slot, id)| (self.slots[slot.index()], self.name(*id))).collect()
        };
        renamed.migrating = open(&s.migrating);
        renamed.importing = open(&s.importing);
        renamed.recent_imports = open(&s.recent_imports);
        renamed.former_owners = open(&s.former_owners);
        renamed.blacklist = s.blacklist.iter().map(|id| self.name(*id)).collect();
        renamed.voted_about = s.voted_about.iter().map(|id| self.name(*id)).collect();
        renamed.voted_for = s.voted_for.map(|id| self.name(id));
        renamed.election.votes = s.election.votes.iter().map(|id| self.name(*id)).collect();
        renamed.election.votes.sort_unstable();
        if let ManualFailover::Stopped(replica) = s.manual {
            renamed.manual = ManualFailover::Stopped(self.name(replica));
        }
        renamed.orphan = s.orphan.map(|id| self.name(id));
        renamed.rebuild_digest();
        renamed
    }

    fn peer(&self, p: &Peer, slots: u16) -> Peer {
        let mut reports: Vec<Report> =
            p.reports.iter().map(|r| Report { reporter: self.name(r.reporter), ..*r }).collect();
        reports.sort_unstable();
        let mut renamed = p.clone();
        renamed.id = self.name(p.id);
        renamed.address = self.address(&p.address);
        renamed.master = p.master.map(|m| self.name(m));
        renamed.config_epoch = self.epoch(p.config_epoch);
        renamed.slots = self.slots(&p.slots, slots);
        renamed.reports = reports;
        renamed
    }

    fn header(&self, h: &Header) -> Header {
        Header {
            sender: self.name(h.sender),
            config_epoch: self.epoch(h.config_epoch),
            slots: self.slots(&h.slots, self.slots.len() as u16),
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

    /// Returns what a heartbeat can carry after the change.
    pub(crate) fn content(&self, c: &HeaderContent) -> HeaderContent {
        HeaderContent {
            header: self.header(&c.header),
            picks: self.entries(&c.picks),
            always: self.entries(&c.always),
        }
    }

    /// Returns a message after the change.
    pub(crate) fn message(&self, m: &Message) -> Message {
        let body = match &m.body {
            Body::Fail(id) => Body::Fail(self.name(*id)),
            Body::Update { node, config_epoch, slots } => Body::Update {
                node: self.name(*node),
                config_epoch: self.epoch(*config_epoch),
                slots: self.slots(slots, self.slots.len() as u16),
            },
            Body::Heartbeat { kind, gossip, hostname } => {
                Body::Heartbeat { kind: *kind, gossip: self.entries(gossip), hostname: hostname.clone() }
            }
            other => other.clone(),
        };
        Message { header: self.header(&m.header), body }
    }
}
