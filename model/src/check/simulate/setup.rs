//! The cluster at the start of each run: from a size, from the views of live nodes, or from a world.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stateright::Model;

use super::judge::{OF_ANY_CLUSTER, is_judged};
use super::settings::{MAX_NODES, MAX_TABLE_BYTES, SimulationError, within};
use crate::check::environment::scripts::Scripts;
use crate::check::properties::KeyView;
use crate::check::questions::{Asks, Question};
use crate::check::scenario::{Expect, MoveKind, ProcessCommand, Scenario, ScriptStep};
use crate::check::world::World;
use crate::compact::{Gather, sort_by_key};
use crate::config::{Config, NoKeys};
use crate::effect::Effects;
use crate::input::Input;
use crate::mutation::Mutation;
use crate::rules::Rules;
use crate::state::{NodeState, Peer, Saved, SavedNode};
use crate::types::address::{Address, Flags};
use crate::types::id::{Epoch, NodeId};
use crate::types::shard_id::ShardId;
use crate::types::slot::{SLOTS, Slot, SlotSet};

/// A regular cluster. Its masters have equal shares of the slots, and are dealt out to the zones. The
/// replicas of a master are in the zones after its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Size {
    /// The number of masters and replicas together.
    pub nodes: usize,
    /// The number of replicas of each master. Nodes that are left over become further replicas.
    pub replicas: usize,
    /// The number of zones.
    pub zones: usize,
    /// The number of slots.
    pub slots: u16,
    /// The rules of all nodes.
    pub rules: Rules,
    /// A seeded fault of all nodes.
    pub mutation: Option<Mutation>,
}

impl Size {
    /// Returns a cluster with one replica for each master, in three zones. Above 128 nodes it has 2,048
    /// slots, because each node keeps a bitmap of all slots for each other node.
    pub fn new(nodes: usize, rules: Rules) -> Self {
        let slots = if nodes > 128 { 2_048 } else { SLOTS };
        Self { nodes, replicas: 1, zones: 3, slots, rules, mutation: None }
    }

    /// Returns the number of masters. They are the first nodes.
    pub fn masters(&self) -> usize {
        self.nodes / self.replicas.saturating_add(1)
    }

    /// Returns the master of the node at a position, if that node is a replica.
    pub fn master_of(&self, node: usize) -> Option<usize> {
        node.checked_sub(self.masters())?.checked_rem(self.masters())
    }
}

/// A node of a live cluster.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LiveNode {
    /// What it knows, as CLUSTER NODES shows it.
    pub view: Saved,
    /// The rules that it follows.
    pub rules: Rules,
    /// Whether it does not answer. It stays down in the simulation.
    pub is_down: bool,
}

impl LiveNode {
    /// Returns a node that answers.
    pub fn new(view: Saved, rules: Rules) -> Self {
        Self { view, rules, is_down: false }
    }
}

/// One node at the start.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) name: String,
    pub(super) id: NodeId,
    pub(super) zone: usize,
    pub(super) cluster: String,
    pub(super) config: Config,
    pub(super) is_down: bool,
    /// Its state, or that of another node with an equal table.
    table: Arc<NodeState>,
    /// The state on its disk, if that is older.
    pub(super) older: Option<NodeState>,
}

impl Member {
    /// Returns its entry about itself.
    pub(super) fn own(&self) -> &Peer {
        self.table.peer(&self.id).expect("a node is in its own table")
    }

    pub(super) fn state(&self) -> NodeState {
        let mut state = NodeState::clone(&self.table);
        state.scratch.has_no_offsets = false;
        if state.me != self.id {
            state.myself_mut().flags = state.myself().flags.without(Flags::MYSELF);
            state.me = self.id;
            state.myself_mut().flags = state.myself().flags.with(Flags::MYSELF);
            agree_on_shards(&mut state, &self.config);
            if !state.is_master() {
                // Only its peers record the epoch of its master for a replica.
                state.myself_mut().config_epoch = Epoch::ZERO;
            }
        }
        state
    }
}

/// What only a world has.
#[derive(Clone, Debug)]
pub(super) struct OfWorld {
    pub(super) scenario: Scenario,
    pub(super) scripts: Vec<Scripts>,
    /// The keys in each initial state.
    pub(super) keys: Vec<Vec<KeyView>>,
    pub(super) forgotten: Vec<NodeId>,
    pub(super) never: Vec<Question>,
}

/// The cluster with which each run begins, and the properties that it has to keep.
#[derive(Clone, Debug)]
pub struct Setup {
    pub(super) members: Vec<Member>,
    pub(super) properties: BTreeMap<String, Expect>,
    pub(super) size: Option<Size>,
    pub(super) world: Option<OfWorld>,
}

impl Setup {
    /// Builds a regular cluster. Its masters are called M1, M2 and so on, and its replicas R1, R2.
    ///
    /// # Errors
    /// If a number is beyond its limits.
    pub fn of_size(size: Size) -> Result<Self, SimulationError> {
        within("the number of nodes", size.nodes as u64, 2, MAX_NODES as u64)?;
        within("the number of replicas of a master", size.replicas as u64, 0, size.nodes.min(9) as u64 - 1)?;
        check_zones(size.zones)?;
        let masters = size.masters();
        within("the number of slots", size.slots.into(), masters as u64, SLOTS.into())?;
        check_memory(size.nodes, size.slots, 2)?;
        let id = |node: usize| NodeId::from_seed(node as u128 + 1);
        let address = |node: usize| {
            let ip = format!("10.0.{}.{}", node / 250, node % 250 + 1).into();
            Address { ip, port: 7000, pport: 0, cport: 17_000 }
        };
        let line = |node: usize| {
            let (master, mut slots) = (size.master_of(node), SlotSet::new(size.slots));
            let bound = |node: usize| (usize::from(size.slots) * node.min(masters) / masters) as u16;
            for slot in bound(node)..bound(node + 1) {
                slots.insert(Slot::new(slot));
            }
            SavedNode {
                id: id(node),
                address: address(node),
                hostname: None,
                flags: if master.is_some() { Flags::REPLICA } else { Flags::MASTER },
                master: master.map(id),
                config_epoch: Epoch(master.unwrap_or(node) as u64 + 1),
                slots,
            }
        };
        let config = |node: usize| Config {
            rules: size.rules,
            slots: size.slots,
            announce: address(node),
            mutation: size.mutation,
            ..Config::default()
        };
        let saved = Saved {
            me: id(0),
            current_epoch: Epoch::ZERO,
            last_vote_epoch: Epoch::ZERO,
            nodes: (0..size.nodes).map(line).collect(),
            migrating: BTreeMap::new(),
            importing: BTreeMap::new(),
        };
        let table = Arc::new(running(&saved, &config(0)));
        let member = |node: usize| Member {
            name: if node < masters { format!("M{}", node + 1) } else { format!("R{}", node - masters + 1) },
            id: id(node),
            zone: (node % masters + node / masters) % size.zones,
            cluster: String::new(),
            config: config(node),
            is_down: false,
            table: Arc::clone(&table),
            older: None,
        };
        Ok(Self { size: Some(size), ..Self::of_members((0..size.nodes).map(member).collect()) })
    }

    /// Builds a cluster from the views of live nodes, which are called by their addresses. Their hosts
    /// are dealt out to the zones. If there are fewer hosts than zones, the nodes are placed like those
    /// of a [`Size`].
    ///
    /// # Errors
    /// If there are too many nodes, or a view lacks its own node.
    pub fn of_live(
        nodes: impl ExactSizeIterator<Item = LiveNode>,
        zones: usize,
        mutation: Option<Mutation>,
    ) -> Result<Self, SimulationError> {
        within("the number of nodes", nodes.len() as u64, 1, MAX_NODES as u64)?;
        check_zones(zones)?;
        check_memory(nodes.len(), SLOTS, 3)?;
        let mut members = Vec::new();
        for LiveNode { view, rules, is_down } in nodes {
            within("the number of nodes in one view", view.nodes.len() as u64, 1, MAX_NODES as u64)?;
            let own = view.nodes.iter().find(|node| node.id == view.me);
            let own =
                own.ok_or_else(|| SimulationError(format!("the view of {} lacks that node", view.me)))?;
            let config = Config {
                rules,
                announce: own.address.clone(),
                hostname: own.hostname.clone(),
                replica_no_failover: own.flags.any(Flags::NOFAILOVER),
                mutation,
                ..Config::default()
            };
            members.push(Member {
                name: format!("{}:{}", own.address.ip, own.address.port),
                id: view.me,
                zone: 0,
                cluster: String::new(),
                table: Arc::new(running(&view, &config)),
                config,
                is_down,
                older: None,
            });
        }
        sort_by_key(&mut members, |member| member.id);
        place_in_zones(&mut members, zones);
        Ok(Self::of_members(members))
    }

    /// Builds the start of a world. Its nodes are dealt out to the zones in their order.
    ///
    /// # Errors
    /// If the scenario describes no world.
    pub fn of_world(scenario: &Scenario, zones: usize) -> Result<Self, SimulationError> {
        check_zones(zones)?;
        if scenario.linearizable {
            let why = "a simulation has no views, so it cannot run a world with `cluster-linearizable`";
            return Err(SimulationError(why.into()));
        }
        let world = World::new(scenario.clone())?;
        let starts = world.init_states();
        let first = starts.first().ok_or_else(|| SimulationError("the world has no initial state".into()))?;
        let mut members = Vec::new();
        for (node, (spec, (table, _))) in scenario.nodes.iter().zip(world.node_states(first)).enumerate() {
            let (config, older) = world.config_and_disk(node)?;
            // A node that asks its peers notices an old file. A simulated one would not.
            let older = older.filter(|_| !config.rules.start_asks_peers);
            members.push(Member {
                name: spec.name.clone(),
                id: table.me(),
                zone: node % zones,
                cluster: spec.cluster.clone(),
                config: Config { split_before_sleep: false, ..config },
                is_down: spec.down,
                table,
                older,
            });
        }
        let keys = starts.iter().map(|start| world.with_cluster(start, |it| it.keys.clone())).collect();
        let forgotten = world.with_cluster(first, |it| it.forgotten.clone());
        let never: Vec<Question> =
            world.questions().iter().filter(|q| q.asks == Asks::Never).cloned().collect();
        let mut properties = scenario.expect.clone();
        properties.retain(|name, _| is_judged(name));
        for question in &never {
            let expect = if question.expected == Some(true) { Expect::Violated } else { Expect::Holds };
            properties.insert(question.name.clone(), expect);
        }
        if scenario.nodes_told_to(ProcessCommand::Stop) != 0 {
            return Err(SimulationError("a simulated operator knows neither STOP nor START".into()));
        }
        let is_unknown =
            |step: &ScriptStep| step.settles() || step.moves(MoveKind::Journal) || step.moves(MoveKind::Drop);
        if world.scripts.iter().any(|scripts| scripts.steps().any(is_unknown)) {
            return Err(SimulationError(
                "a simulated operator knows neither `settle`, JOURNAL nor DROP".into(),
            ));
        }
        let world =
            Some(OfWorld { scenario: scenario.clone(), scripts: world.scripts, keys, forgotten, never });
        Ok(Self { members, properties, size: None, world })
    }

    fn of_members(members: Vec<Member>) -> Self {
        let properties = OF_ANY_CLUSTER.iter().map(|name| ((*name).to_owned(), Expect::Holds)).into_map();
        Self { members, properties, size: None, world: None }
    }

    /// Returns the number of nodes.
    pub fn nodes(&self) -> usize {
        self.members.len()
    }

    /// Returns the number of running masters with slots.
    pub fn masters(&self) -> usize {
        self.owners().len()
    }

    /// Returns the number of zones that have a node.
    pub fn zones(&self) -> usize {
        self.members.iter().map(|member| member.zone).into_set().len()
    }

    /// Returns the number of slots.
    pub fn slots(&self) -> u16 {
        self.members[0].config.slots
    }

    /// Returns the names of the properties that are checked.
    pub fn properties(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.properties.keys().map(String::as_str).collect();
        let number = |name: &str| name.trim_matches(char::is_alphabetic).parse().unwrap_or(u8::MAX);
        sort_by_key(&mut names, |name| (!name.starts_with('S'), number(name)));
        names
    }

    /// Returns the positions of the running masters with slots.
    pub(super) fn owners(&self) -> Vec<usize> {
        let owns = |node: &usize| !self.members[*node].is_down && self.members[*node].own().is_voting();
        (0..self.nodes()).filter(owns).collect()
    }

    /// Returns the running replicas of a master that may replace it.
    pub(super) fn successors(&self, master: usize) -> impl Iterator<Item = &Member> {
        let id = Some(self.members[master].id);
        self.members
            .iter()
            .filter(move |it| !it.is_down && !it.config.replica_no_failover && it.own().master == id)
    }
}

fn check_zones(zones: usize) -> Result<(), SimulationError> {
    within("the number of zones", zones as u64, 1, 64)
}

/// Refuses a cluster whose tables need too much memory. Each node has `copies` of its table.
fn check_memory(nodes: usize, slots: u16, copies: u64) -> Result<(), SimulationError> {
    let entry = size_of::<Peer>() as u64 + 200 + u64::from(slots) / 8;
    let bytes = (nodes * nodes) as u64 * entry * copies;
    match bytes <= MAX_TABLE_BYTES {
        true => Ok(()),
        false => Err(SimulationError(format!(
            "{nodes} nodes with {slots} slots need about {} MB, and the limit is {} MB: simulate a size with fewer \
             slots or nodes",
            bytes >> 20,
            MAX_TABLE_BYTES >> 20
        ))),
    }
}

/// Returns the state of a node that has run for a long time with this table.
fn running(saved: &Saved, config: &Config) -> NodeState {
    let mut state = NodeState::from_saved(saved, config);
    state.myself_mut().flags = state.myself().flags.with(Flags::MYSELF);
    agree_on_shards(&mut state, config);
    // nodes.conf gives a replica no epoch. A node would learn it from the first header, and save it.
    for at in (0..state.peers.len()).filter(|_| config.rules.replica_header_raises_epoch) {
        if state.peers[at].id != state.me {
            state.peer_at(at).config_epoch = state.shown_epoch(&state.peers[at]);
        }
    }
    (state.started, state.todo.update_state) = (true, true);
    state.step(config, Input::BeforeSleep, &NoKeys, &mut Effects::new());
    state
}

/// Gives each node the shard id that its master has drawn.
fn agree_on_shards(state: &mut NodeState, config: &Config) {
    if config.rules.shard_ids {
        let founders: Vec<_> = state.peers().iter().map(|p| (p.id, state.top_master(&p.id))).collect();
        for (node, founder) in founders {
            state.set_shard(&node, ShardId::first(founder, founder));
        }
    }
}

fn place_in_zones(members: &mut [Member], zones: usize) {
    let hosts: BTreeSet<Box<str>> = members.iter().map(|it| it.config.announce.ip.clone()).into_set();
    let founder = |member: &Member| member.own().master.unwrap_or(member.id);
    let shards: BTreeSet<NodeId> = members.iter().map(founder).collect();
    let mut replicas: BTreeMap<NodeId, usize> = BTreeMap::new();
    for member in members {
        let (shard, count) = (founder(member), replicas.entry(founder(member)).or_default());
        *count += usize::from(shard != member.id);
        let place = match hosts.len() >= zones {
            true => hosts.iter().take_while(|host| **host != member.config.announce.ip).count(),
            false => shards.range(..shard).count() + if shard == member.id { 0 } else { *count },
        };
        member.zone = place % zones;
    }
}
