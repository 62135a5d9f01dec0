//! Decides which node serves a client's request.
//!
//! - **Source**: `getNodeByQuery` (7.0:6656)
//! - **Switches**: `migrating_tryagain`
//! - **Worlds**: `abort-during-ask`, `migration-2-keys`, `migration-2-keys-old`,
//!   `migration-power-2-keys`, `migration-clients`
//! - **Seeded faults**: `ServesWithMissingKeys` (S14), `ImportingServesWithoutAsking` (S6),
//!   `ServesWhileDown` (S37), `ReplicaServesWrites` (S38), `AskingOpensAnySlot` (S39)
//!
//! A server does not read a [`NodeState`] for this. It uses a [`RouteTable`], which is built when
//! the state has changed. The world uses this table and its function too.

use std::collections::BTreeMap;

use crate::config::{Config, EndpointType};
use crate::state::{NO_OWNER, NodeState};
use crate::types::address::Address;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};

/// A copy of the parts of a node's state that routing needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteTable {
    owners: Box<[u16]>,
    me: u16,
    /// The position of my master, if I am a replica with a known one.
    my_master: Option<u16>,
    nodes: Vec<RouteNode>,
    /// Slots that are migrating or importing. One look-up shows that a slot is not open, which is
    /// the common case.
    open: SlotSet,
    /// Slots whose commands wait for the outcome of a hand-over. They count as open too.
    held: SlotSet,
    /// Slots whose keys this replica may lack, whichever node owns them.
    without_copy: SlotSet,
    redirects_missing_slots: bool,
    migrating: BTreeMap<Slot, NodeId>,
    importing: BTreeMap<Slot, NodeId>,
    /// Slots without an owner, each with the node that is about to claim it.
    awaited_claims: BTreeMap<Slot, NodeId>,
    /// Whether every request for a slot that is not open goes to the owner of the slot. That is so
    /// if the cluster state is ok, and this node does not serve reads for a master.
    owner_serves: bool,
    /// My slots among those. Most requests need only this set, which is a sixteenth of `owners`.
    served: SlotSet,
    state_ok: bool,
    /// Why a linearizable shard has stopped, and whether I am its master.
    stop: Option<(Box<str>, bool)>,
    /// Whether I am a replica that may lack acknowledged writes of a linearizable shard.
    is_outside_view: bool,
    allow_reads_when_down: bool,
    allow_pubsubshard_when_down: bool,
    migrating_tryagain: bool,
    endpoint: EndpointType,
    #[cfg(feature = "check")]
    mutation: Option<crate::mutation::Mutation>,
}

/// A node as a redirection names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteNode {
    /// Its name.
    pub id: NodeId,
    /// Its address.
    pub address: Address,
    /// Its hostname.
    pub hostname: Option<Box<str>>,
}

/// The properties of a request that matter for routing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RequestKind {
    /// Whether the command, or one that MULTI has queued, writes.
    pub write: bool,
    /// Whether it is MIGRATE.
    pub migrate: bool,
    /// Whether it is SPUBLISH, SSUBSCRIBE or SUNSUBSCRIBE.
    pub shard_pubsub: bool,
    /// Whether the client has sent ASKING, or the command is RESTORE-ASKING.
    pub asking: bool,
    /// Whether the client has sent READONLY.
    pub readonly: bool,
}

/// What the stream of its master has brought a replica.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Copied<'a> {
    /// Whether it has data of its shard, however old.
    pub has_data: bool,
    /// The slots in the last report of its master. A master that is not hardened reports none.
    pub reported: Option<&'a SlotSet>,
}

impl<'a> Copied<'a> {
    /// Describes the data of a replica.
    pub const fn new(has_data: bool, reported: Option<&'a SlotSet>) -> Self {
        Self { has_data, reported }
    }

    /// Whether the data has the keys of a slot. A master reports a new slot behind its keys.
    fn has(&self, slot: Slot) -> bool {
        self.has_data && self.reported.is_none_or(|slots| slots.contains(slot))
    }
}

/// Where a request goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Route {
    /// This node serves the request.
    Serve,
    /// `-MOVED`: the named node owns the slot.
    Moved(Slot, NodeId),
    /// `-ASK`: the client is to send this one request to the named node.
    Ask(Slot, NodeId),
    /// `-TRYAGAIN`. If the table [holds](RouteTable::holds) the slot, the request waits instead.
    TryAgain,
    /// `-CROSSSLOT`.
    CrossSlot,
    /// `-CLUSTERDOWN Hash slot not served`.
    SlotNotServed,
    /// `-CLUSTERDOWN The cluster is down`.
    Down,
    /// `-CLUSTERDOWN The cluster is down and only accepts read commands`.
    DownForWrites,
}

impl NodeState {
    /// Builds the routing table of this state.
    pub fn route_table(&self, config: &Config) -> RouteTable {
        let mut open = SlotSet::new(self.slot_count());
        for &slot in self.migrating.keys().chain(self.importing.keys()) {
            open.insert(slot);
        }
        let mut held = SlotSet::new(self.slot_count());
        for slot in self.held_slots(config) {
            held.insert(slot);
            open.insert(slot);
        }
        let mut without_copy = SlotSet::new(self.slot_count());
        for slot in self.slots_without_copy(config).into_iter().filter(|it| it.index() < self.owners.len()) {
            without_copy.insert(slot);
        }
        let me = self.myself();
        let position = |id: &NodeId| self.index(id).map(|i| i as u16);
        let my_master = me.master.filter(|_| me.is_replica()).and_then(|m| position(&m));
        let stop = self.stop_for_clients().map(|(why, is_mine)| (why.to_string().into(), is_mine));
        let owner_serves = self.state_ok && my_master.is_none() && !matches!(stop, Some((_, true)));
        let closed = me.slots.words().iter().zip(open.words()).map(|(mine, open)| mine & !open);
        let served = SlotSet::from_words(closed.map(|word| if owner_serves { word } else { 0 }).collect());
        let table = RouteTable {
            owners: self.owners.clone(),
            me: self.my_index() as u16,
            my_master,
            nodes: self
                .peers
                .iter()
                .map(|p| RouteNode { id: p.id, address: p.address.clone(), hostname: p.hostname.clone() })
                .collect(),
            open,
            held,
            without_copy,
            redirects_missing_slots: config.rules.replicas_redirect_missing_slots,
            migrating: self.migrating.clone(),
            // In a linearizable shard only the split lets a request in.
            importing: if self.shard_view().is_some() { BTreeMap::new() } else { self.importing.clone() },
            awaited_claims: self.awaited_claims(&config.rules).map(|(slot, node)| (slot, node.id)).collect(),
            owner_serves,
            served,
            state_ok: self.state_ok,
            stop,
            is_outside_view: self.is_outside_view(),
            allow_reads_when_down: config.allow_reads_when_down,
            allow_pubsubshard_when_down: config.allow_pubsubshard_when_down,
            migrating_tryagain: config.rules.migrating_tryagain,
            endpoint: config.endpoint,
            #[cfg(feature = "check")]
            mutation: config.mutation,
        };
        #[cfg(feature = "check")]
        let table = table.with_seeded_fault(self);
        table
    }
}

impl RouteTable {
    /// Seeds these faults into the table, so that they cost a request nothing.
    #[cfg(feature = "check")]
    fn with_seeded_fault(self, state: &NodeState) -> Self {
        use crate::mutation::Mutation;
        match self.mutation {
            Some(Mutation::ServesWhileDown) => Self { served: state.myself().slots.clone(), ..self },
            Some(Mutation::ReplicaServesWrites) => Self { me: self.my_master.unwrap_or(self.me), ..self },
            Some(Mutation::AskingOpensAnySlot) => {
                let importing = (0..state.slot_count()).map(|slot| (Slot::new(slot), state.me())).collect();
                let open = SlotSet::from_words(self.open.words().iter().map(|_| u64::MAX).collect());
                Self { importing, open, ..self }
            }
            _ => self,
        }
    }

    /// Decides where a request on `keys` goes. `slot_of` returns the slot of a key, and is called
    /// at most once for each key. `exists` returns whether a key exists on this node, and is called
    /// only if the slot is open. An expired key does not exist.
    #[inline]
    pub fn route<K: PartialEq>(
        &self,
        kind: RequestKind,
        keys: impl IntoIterator<Item = K>,
        mut slot_of: impl FnMut(&K) -> Slot,
        exists: impl FnMut(&K) -> bool,
    ) -> Route {
        let mut keys = keys.into_iter();
        let Some(first) = keys.next() else { return Route::Serve };
        let slot = slot_of(&first);
        if self.served.contains(slot) {
            return if keys.any(|key| slot_of(&key) != slot) { Route::CrossSlot } else { Route::Serve };
        }
        let owner = self.owners.get(slot.index()).copied().unwrap_or(NO_OWNER);
        if owner == NO_OWNER {
            return self.route_without_owner(slot);
        }
        if self.owner_serves && !self.open.contains(slot) {
            let crosses = keys.any(|key| slot_of(&key) != slot);
            return if crosses { Route::CrossSlot } else { self.to_owner(slot, owner) };
        }
        self.route_with_state(kind, (slot, owner), first, keys, slot_of, exists)
    }

    #[cold]
    fn route_without_owner(&self, slot: Slot) -> Route {
        match self.awaited_claims.get(&slot) {
            Some(successor) if self.state_ok => Route::Moved(slot, *successor),
            _ => Route::SlotNotServed,
        }
    }

    /// The rest of [`RouteTable::route`], for open slots, for a cluster that is down, and for
    /// replicas.
    #[inline(never)]
    fn route_with_state<K: PartialEq>(
        &self,
        kind: RequestKind,
        (slot, owner): (Slot, u16),
        first: K,
        keys: impl Iterator<Item = K>,
        mut slot_of: impl FnMut(&K) -> Slot,
        mut exists: impl FnMut(&K) -> bool,
    ) -> Route {
        let mine = owner == self.me;
        let open = self.open.contains(slot);
        let has_copy = !self.is_outside_view && !self.without_copy.contains(slot);
        let kind = RequestKind { readonly: kind.readonly && has_copy, ..kind };
        // A replica has the keys of its master, and lacks those that have left it.
        let reads = kind.readonly && !kind.write && self.my_master == Some(owner);
        let migrating = if open && (mine || reads) { self.migrating.get(&slot) } else { None };
        let is_master = self.my_master.is_none();
        let importing = open && is_master && migrating.is_none() && self.importing.contains_key(&slot);
        let count = (migrating.is_some() || importing) && !kind.shard_pubsub;
        let (mut missing, mut existing, mut multi) = (0u64, 0u64, false);
        let mut tally = |key: &K| {
            if count {
                if exists(key) { existing += 1 } else { missing += 1 }
            }
        };
        tally(&first);
        for key in keys {
            if slot_of(&key) != slot {
                return Route::CrossSlot;
            }
            multi |= key != first;
            tally(&key);
        }
        if mine && self.own_stop().is_some() {
            return Route::Down;
        }
        if !self.state_ok {
            if kind.shard_pubsub {
                if !self.allow_pubsubshard_when_down {
                    return Route::Down;
                }
            } else if !self.allow_reads_when_down {
                return Route::Down;
            } else if kind.write {
                return Route::DownForWrites;
            }
        }
        let waits = self.holds(slot);
        #[cfg(feature = "check")]
        let waits = match self.mutation {
            Some(crate::mutation::Mutation::ServesFrozenSlot) => false,
            Some(crate::mutation::Mutation::ReadsFrozenSlot) => waits && kind.write,
            _ => waits,
        };
        if waits {
            return Route::TryAgain;
        }
        if kind.migrate && (migrating.is_some() || importing) {
            return Route::Serve;
        }
        if let Some(target) = migrating
            && missing > 0
        {
            let some_here = existing > 0 && self.migrating_tryagain;
            return if some_here { Route::TryAgain } else { Route::Ask(slot, *target) };
        }
        #[cfg(feature = "check")]
        let asking =
            kind.asking || self.mutation == Some(crate::mutation::Mutation::ImportingServesWithoutAsking);
        #[cfg(not(feature = "check"))]
        let asking = kind.asking;
        if importing && asking {
            #[cfg(feature = "check")]
            let missing = if self.mutation == Some(crate::mutation::Mutation::ServesWithMissingKeys) {
                0
            } else {
                missing
            };
            return if multi && missing > 0 { Route::TryAgain } else { Route::Serve };
        }
        if !mine && self.my_master == Some(owner) && (kind.readonly || kind.shard_pubsub) && !kind.write {
            return Route::Serve;
        }
        self.to_owner(slot, owner)
    }

    #[inline]
    fn to_owner(&self, slot: Slot, owner: u16) -> Route {
        if owner == self.me { Route::Serve } else { Route::Moved(slot, self.nodes[usize::from(owner)].id) }
    }

    /// Whether READONLY counts for a slot at a replica with this data. Otherwise the request is routed
    /// without it. The bus can name the master as the owner of a slot before the stream has brought its keys.
    pub fn may_read_copy(&self, slot: Slot, copied: Copied<'_>) -> bool {
        !self.redirects_missing_slots || copied.has(slot)
    }

    /// The node that owns a slot, if one does.
    pub fn owner(&self, slot: Slot) -> Option<&RouteNode> {
        self.owners.get(slot.index()).filter(|&&o| o != NO_OWNER).map(|&o| &self.nodes[usize::from(o)])
    }

    /// Whether all commands for a slot wait until the routes change, because a hand-over of the slot is
    /// being decided. Their route is [`Route::TryAgain`].
    pub fn holds(&self, slot: Slot) -> bool {
        self.held.contains(slot)
    }

    /// Whether a slot is recorded as mine.
    pub fn is_mine(&self, slot: Slot) -> bool {
        self.owners.get(slot.index()).is_some_and(|&o| o == self.me)
    }

    /// Whether this node serves the shard channels of a slot. The slot must be its own, or that of
    /// its master.
    pub fn serves_shard(&self, slot: Slot) -> bool {
        let owner = self.owners.get(slot.index()).copied().unwrap_or(NO_OWNER);
        owner != NO_OWNER && (owner == self.me || self.my_master == Some(owner))
    }

    /// A node by name.
    pub fn node(&self, id: &NodeId) -> Option<&RouteNode> {
        self.nodes.binary_search_by(|n| n.id.cmp(id)).ok().map(|i| &self.nodes[i])
    }

    /// Returns why this master of a linearizable shard serves no request for data.
    pub fn own_stop(&self) -> Option<&str> {
        self.stop.as_ref().filter(|(_, is_mine)| *is_mine).map(|(why, _)| &**why)
    }

    /// Whether the node saw the cluster as ok.
    pub fn state_ok(&self) -> bool {
        self.state_ok
    }

    /// Returns the error line of a redirection or refusal without the leading `-`, and `None` for
    /// [`Route::Serve`]. In a TLS cluster, a client without TLS (`tls` is false) is told the
    /// plain-text port.
    pub fn error_text(&self, route: Route, tls: bool) -> Option<String> {
        let at = |word: &str, slot: Slot, id: &NodeId| {
            let Some(node) = self.node(id) else { return "CLUSTERDOWN Hash slot not served".to_string() };
            let host = self.endpoint.endpoint(&node.address.ip, node.hostname.as_deref()).unwrap_or("");
            format!("{word} {slot} {host}:{}", node.client_port(tls))
        };
        match route {
            Route::Serve => None,
            Route::Moved(slot, id) => Some(at("MOVED", slot, &id)),
            Route::Ask(slot, id) => Some(at("ASK", slot, &id)),
            Route::TryAgain => Some("TRYAGAIN Multiple keys request during rehashing of slot".into()),
            Route::CrossSlot => Some("CROSSSLOT Keys in request don't hash to the same slot".into()),
            Route::SlotNotServed => Some("CLUSTERDOWN Hash slot not served".into()),
            Route::Down => Some(format!(
                "CLUSTERDOWN {}",
                self.stop.as_ref().map_or("The cluster is down", |(why, _)| why)
            )),
            Route::DownForWrites => {
                Some("CLUSTERDOWN The cluster is down and only accepts read commands".into())
            }
        }
    }
}

impl RouteNode {
    /// The port a client is told.
    pub fn client_port(&self, tls: bool) -> u16 {
        self.address.client_port(tls)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::Peer;
    use crate::{Effects, Flags, Input, NoKeys, Timer};

    /// Routes without the short way of [`RouteTable::route`].
    fn route_the_long_way(table: &RouteTable, kind: RequestKind, keys: &[u16]) -> Route {
        let slot = Slot::new(keys[0] % 4);
        let Some(owner) = table.owners.get(slot.index()).copied().filter(|&o| o != NO_OWNER) else {
            return Route::SlotNotServed;
        };
        let rest = keys[1..].iter().copied();
        table.route_with_state(kind, (slot, owner), keys[0], rest, |k| Slot::new(k % 4), |&k| k < 4)
    }

    /// Slot 0 is mine, slot 1 another node's; slot 2 is mine and migrates, slot 3 is imported. Keys
    /// below 4 exist.
    #[test]
    fn the_short_way_for_closed_slots_changes_no_answer() {
        let config = Config { slots: 4, ..Config::default() };
        let mut state = NodeState::new(NodeId::from_seed(1), &config);
        let other = NodeId::from_seed(2);
        state.insert_peer(Peer::new(other, Address::default(), Flags::MASTER, config.slots));
        for (slot, owner) in [(0, state.me), (1, other), (2, state.me), (3, other)] {
            let owner = state.index(&owner).expect("both are known");
            state.bind(Slot::new(slot), owner);
        }
        state.set_migrating(Slot::new(2), Some(other));
        state.set_importing(Slot::new(3), Some(other));
        let mut tables = vec![state.route_table(&config)];
        for input in [Input::Start, Input::Timer(Timer::StartupDelay)] {
            state.step(&config, input, &NoKeys, &mut Effects::new());
        }
        tables.push(state.route_table(&config));
        assert_eq!(tables.iter().map(|t| t.owner_serves).collect::<Vec<_>>(), [false, true]);
        for table in tables {
            for bits in 0..32 {
                let bit = |i: u32| bits >> i & 1 == 1;
                let kind = RequestKind {
                    write: bit(0),
                    migrate: bit(1),
                    shard_pubsub: bit(2),
                    asking: bit(3),
                    readonly: bit(4),
                };
                let pairs = (0..8).flat_map(|a| (0..8).map(move |b| vec![a, b]));
                for keys in (0..8).map(|a| vec![a]).chain(pairs) {
                    let short = table.route(kind, keys.iter().copied(), |k| Slot::new(k % 4), |&k| k < 4);
                    assert_eq!(short, route_the_long_way(&table, kind, &keys), "{kind:?} {keys:?}");
                }
            }
        }
    }
}
