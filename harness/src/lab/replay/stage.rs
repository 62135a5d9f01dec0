//! Starts real nodes in the initial state of a world.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use slotproof_model::check::properties::Copy;
use slotproof_model::check::scenario::DataFiles;
use slotproof_model::check::world::{Deed, StreamProgress, World, WorldState};
use slotproof_model::{Address, Flags, Heartbeat, NoStamps, NodeId, Rules, Saved, Timer, nodes_conf};

use super::bus::{Bus, names_only};
use super::data::DataLines;
use super::frame::Frame;
use super::jobs::Gate;
use super::reading::{self, Names, key_name};
use super::server::{Server, Servers};
use super::storage::data_files;
use super::time::Pace;
use super::{Trouble, time};
use crate::admin::resp::{Connection, Value, info_field};
use crate::lab::cluster::{Cluster, Node};

/// The usual `cluster-node-timeout`, in milliseconds. It is so long that no node suspects another
/// one by itself.
pub(super) const CALM: &str = "3600000";
/// The directive that says how old the data of a candidate may be. It is 0 for most nodes: a world
/// assumes that a replica has had a master which is down from the start, and the real replica has not.
pub(super) const VALIDITY_FACTOR: &str = "cluster-replica-validity-factor";
/// A validity factor with which only a replica is outdated that has never reached its master.
pub(super) const LONG_VALIDITY: &str = "1000";
/// The directive that says how many replicas a master keeps, and a value with which none moves.
const BARRIER: &str = "cluster-migration-barrier";
const NO_MIGRATION: &str = "1000";
/// How long a node may take to reach the state of the model.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);
/// Like [`PATIENCE`], for nodes that must wait for a timer, or for the data of their master.
pub(super) const LONG_PATIENCE: Duration = Duration::from_secs(15);

/// The nodes of a world.
pub(super) struct Stage<'a> {
    pub(super) world: &'a World,
    pub(super) cluster: Cluster,
    /// The server of each node. `None` stands for Slotproof.
    pub(super) servers: Vec<Option<Server>>,
    pub(super) bus: Bus,
    /// Present if replicas get data only when the story says so.
    pub(super) data: Option<DataLines>,
    pub(super) ids: Vec<NodeId>,
    /// The connection on which each node is read.
    readers: RefCell<Vec<Option<Connection>>>,
    /// The nodes whose cron is held, so that their failed imports do not start again.
    pub(super) held_crons: RefCell<Vec<usize>>,
    /// The real names of the keys.
    pub(super) keys: Vec<String>,
    /// The digest of the latest value of each key. After an excused loss there may be several.
    pub(super) latest: Vec<Vec<String>>,
    /// The replicas that may have a value of a key from their stream before the story copies it, each with that key.
    pub(super) early_values: BTreeSet<(usize, usize)>,
}

impl<'a> Stage<'a> {
    /// Starts the nodes in the initial state of the world. `deeds` are the steps of the story.
    pub(super) fn start(
        world: &'a World,
        start: &WorldState,
        deeds: &[Deed],
        servers: &Servers,
    ) -> Result<Self, Trouble> {
        let mut stage = Self::stopped(world, start, servers)?;
        let (scenario, states) = (world.scenario(), world.node_states(start));
        let running: Vec<usize> = (0..states.len()).filter(|&n| !world.is_down(start, n)).collect();
        // A master that is down from the start runs for a moment, so that its replicas get its data.
        let has_copied = |replica: &&usize| stage.data.is_some() && !scenario.nodes[**replica].outdated;
        let masters: Vec<usize> =
            running.iter().filter(has_copied).filter_map(|&n| stage.master_of(start, n)).collect();
        let visitors: Vec<usize> =
            (0..states.len()).filter(|n| masters.contains(n) && !running.contains(n)).collect();
        for (node, (state, _)) in states.iter().enumerate() {
            stage.replace_file(node, &state.saved(), &|peer| state.shard_of(peer).to_string())?;
        }
        let started = [&running[..], &visitors].concat();
        for &node in &started {
            stage.launch(start, node)?;
            stage.configure(node, deeds)?;
        }
        let launched = Instant::now();
        running.iter().try_for_each(|&node| stage.connects(start, node))?;
        let serves = |node: &&usize| states[**node].0.state_ok();
        started.iter().filter(serves).try_for_each(|&node| stage.is_ok(node))?;
        // Valkey does not vote in its first two seconds, whatever the cluster state is.
        let is_awake = |node: &usize| states[*node].0.state_ok() || scenario.nodes[*node].just_started;
        if stage.data.is_some() && !running.iter().all(is_awake) {
            std::thread::sleep(time::STARTUP.saturating_sub(launched.elapsed()));
        }
        stage.fill(start, &started)?;
        for &node in &started {
            if stage.data.is_some() && states[node].0.peers().len() > 1 {
                stage.bus.has_spoken(node)?;
                stage.bus.set_offset(node, stage.offset(node)?);
            }
        }
        for &node in &visitors {
            stage.cluster.nodes[node].kill();
            stage.bus.ended(node, &[]);
            let state = &states[node].0;
            stage.replace_file(node, &state.saved(), &|peer| state.shard_of(peer).to_string())?;
        }
        running.iter().for_each(|&node| stage.greet(start, node));
        stage.tell_epochs_of_replicas(start)?;
        stage.look(&[start], LONG_PATIENCE)?;
        Ok(stage)
    }

    /// Lets each node hear the replicas whose epochs it knows at the start. A server reads none from `nodes.conf`.
    fn tell_epochs_of_replicas(&self, start: &WorldState) -> Result<(), Trouble> {
        let states = self.world.node_states(start);
        let running = Vec::from_iter((0..states.len()).filter(|&node| self.answers(start, node)));
        for (&from, &to) in running.iter().flat_map(|from| running.iter().map(move |to| (from, to))) {
            let is_known = states[to]
                .0
                .peer(&self.ids[from])
                .is_some_and(|it| it.is_replica() && it.config_epoch.0 != 0);
            if from != to && is_known && !self.world.would_tell(start, from, to) {
                let mut ping = self.ping(from, to)?;
                names_only(&mut ping, &[]);
                self.bus.deliver(from, to, &ping)?;
            }
        }
        Ok(())
    }

    /// Creates the nodes and the lines between them. No node runs yet.
    fn stopped(world: &'a World, start: &WorldState, all: &Servers) -> Result<Self, Trouble> {
        let scenario = world.scenario();
        let nodes = 0..scenario.nodes.len();
        let servers: Vec<Option<Server>> = nodes.clone().map(|n| all.of_node(scenario, n).cloned()).collect();
        let holds_data = all.hold_streams_of(scenario);
        let mut options = vec![
            ("--cluster-node-timeout", CALM),
            ("--appendonly", if data_files(scenario) == DataFiles::AppendOnly { "yes" } else { "no" }),
            ("--appendfsync", "always"),
            // Only the slots of the world have owners.
            ("--cluster-require-full-coverage", "no"),
            ("--cluster-replica-validity-factor", "0"),
            // The story decides when a replica asks for votes.
            ("--cluster-replica-no-failover", "yes"),
            ("--repl-diskless-sync-delay", "0"),
            ("--enable-debug-command", "yes"),
        ];
        if holds_data {
            // A stream that is held back must neither grow by itself nor time out.
            options.extend([("--repl-ping-replica-period", "3600"), ("--repl-timeout", "7200")]);
        }
        let words: Vec<&str> = options.iter().flat_map(|(name, value)| [*name, *value]).collect();
        let mut cluster = Cluster::new(&words, false)?;
        for node in nodes.clone() {
            cluster.add_stopped(&all.program(scenario, node)?)?;
        }
        let ids: Vec<NodeId> = world.node_states(start).iter().map(|(state, _)| state.me()).collect();
        let gate = world.has_jobs().then(Gate::default);
        let data = holds_data.then(|| DataLines::new(cluster.nodes.iter().map(|n| n.port).collect(), gate));
        let data = data.transpose()?;
        let bus = Bus::new(ids.clone(), cluster.nodes.iter().map(Node::bus_port).collect(), data.as_ref())?;
        let keys: Vec<String> = scenario.keys.iter().map(|k| key_name(&k.name, k.slot)).collect();
        let (latest, readers) = (vec![Vec::new(); keys.len()], RefCell::new(nodes.map(|_| None).collect()));
        Ok(Self {
            world,
            cluster,
            servers,
            bus,
            data,
            ids,
            readers,
            held_crons: RefCell::default(),
            keys,
            latest,
            early_values: BTreeSet::new(),
        })
    }

    /// Starts a node that is to be in this state.
    ///
    /// A master takes migrating replicas if nodes.conf has a replica in an earlier line, and servers
    /// write the lines in any order. So they are put into an order that gives the flags of the state.
    pub(super) fn launch(&mut self, state: &WorldState, node: usize) -> Result<(), Trouble> {
        let known = &self.world.node_states(state)[node].0;
        let place = |line: &&str| match known.peers().iter().find(|peer| line.starts_with(peer.id.as_str())) {
            Some(peer) if peer.is_replica() => 1,
            Some(peer) if known.peers().iter().any(|other| other.master == Some(peer.id)) => 0,
            Some(peer) if !peer.flags.any(Flags::MIGRATE_TO) => 0,
            _ => 2,
        };
        if self.servers[node].is_some() {
            let text = std::fs::read_to_string(self.file(node))?;
            let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
            lines.sort_by_key(place);
            std::fs::write(self.file(node), lines.concat())?;
        }
        Ok(self.cluster.nodes[node].restart()?)
    }

    /// Sets the directives that only some nodes have.
    fn configure(&mut self, node: usize, deeds: &[Deed]) -> io::Result<()> {
        let scenario = self.world.scenario();
        if !scenario.allows_replica_migration(node) {
            self.cluster.nodes[node].set("cluster-allow-replica-migration", "no")?;
        }
        if self.data.is_some() {
            self.cluster.nodes[node].set(BARRIER, NO_MIGRATION)?;
        } else {
            self.let_migrate(node, true)?;
        }
        if scenario.nodes[node].outdated {
            self.set(node, VALIDITY_FACTOR, LONG_VALIDITY)?;
        }
        let ends = deeds.contains(&Deed::Timer { node, timer: Timer::ManualFailoverEnds });
        if self.is_valkey_since(node, 8, 1) && !ends {
            self.cluster.nodes[node].set("cluster-manual-failover-timeout", CALM)?;
        }
        self.configure_jobs(node)
    }

    /// Lets a replica move to a master without replicas, or holds it back if the replay has data lines.
    pub(super) fn let_migrate(&self, node: usize, may: bool) -> io::Result<()> {
        let scenario = self.world.scenario();
        let mut own = scenario.directives.iter().filter(|it| it.nodes.contains(&scenario.nodes[node].name));
        match own.find_map(|it| it.migration_barrier).or(self.data.as_ref().map(|_| 1)) {
            Some(_) if !may && self.data.is_some() => self.set(node, BARRIER, NO_MIGRATION),
            Some(barrier) => self.set(node, BARRIER, &barrier.to_string()),
            None => Ok(()),
        }
    }

    /// Whether a node runs Valkey in this version or a later one.
    pub(super) fn is_valkey_since(&self, node: usize, major: u16, minor: u16) -> bool {
        self.servers[node].as_ref().is_some_and(|server| server.is_valkey_since(major, minor))
    }

    fn has_shard_ids(&self, node: usize) -> bool {
        self.servers[node].as_ref().is_some_and(Server::has_shard_ids)
    }

    /// Returns the master that a node follows in a state.
    pub(super) fn master_of(&self, state: &WorldState, node: usize) -> Option<usize> {
        let master = self.world.node_states(state)[node].0.myself().master?;
        self.ids.iter().position(|id| *id == master)
    }

    /// Returns the port that a node takes for the client port of another one.
    pub(super) fn client_port(&self, from: usize, to: usize) -> u16 {
        let line = self.data.as_ref().filter(|_| from != to);
        line.map_or(self.cluster.nodes[to].port, |data| data.port(from, to))
    }

    /// Makes the address at which a node looks for a peer lead to the node `there`.
    pub(super) fn lead(&self, node: usize, peer: usize, there: usize) {
        self.bus.lead(node, peer, there);
        self.data.iter().for_each(|data| data.lead(node, peer, there));
    }

    /// Returns the node at the address that a node has recorded for a peer, if it has one.
    fn found_at(&self, state: &WorldState, node: usize, peer: usize) -> Option<usize> {
        machine(&self.world.node_states(state)[node].0.peer(&self.ids[peer])?.address)
    }

    /// Makes the lines follow the addresses that a step has changed.
    pub(super) fn follow_addresses(&self, before: &WorldState, after: &WorldState) {
        if self.world.scenario().nodes.iter().flat_map(|it| &it.believes).all(|it| it.address_of.is_none()) {
            return;
        }
        for (node, peer) in
            (0..self.ids.len()).flat_map(|node| (0..self.ids.len()).map(move |peer| (node, peer)))
        {
            let there = self.found_at(after, node, peer);
            if there != self.found_at(before, node, peer) {
                self.lead(node, peer, there.unwrap_or(peer));
            }
        }
    }

    /// Returns the rules that the world gives a node.
    pub(super) fn rules_of(&self, node: usize) -> Rules {
        let scenario = self.world.scenario();
        // The world was built with them.
        scenario.rules_of(scenario.nodes[node].rules.as_deref()).unwrap_or(Rules::redis_7_0())
    }

    /// Waits until a node reports the cluster state ok. A master does not do so in its first two
    /// seconds.
    pub(super) fn is_ok(&self, node: usize) -> Result<(), Trouble> {
        time::wait(&format!("the cluster is ok for {}", self.world.scenario().nodes[node].name), || {
            Ok(info_field(&self.text(node, &["CLUSTER", "INFO"])?, "cluster_state") == Some("ok"))
        })
    }

    /// Gives a node a connection of each peer. Newer servers learn from it that the peer understands
    /// extensions and light headers. Without it, Valkey waits before it opens its own connection again.
    pub(super) fn greet(&self, state: &WorldState, node: usize) {
        if self.has_shard_ids(node) && self.world.is_up(state, node) {
            let known = &self.world.node_states(state)[node].0;
            let is_known = |other: &usize| *other != node && known.peer(&self.ids[*other]).is_some();
            self.bus.greet(node, &(0..self.ids.len()).filter(is_known).collect::<Vec<_>>());
        }
    }

    /// Returns a new PING of a node.
    pub(super) fn ping(&self, from: usize, to: usize) -> Result<Frame, Trouble> {
        if self.is_cron_held(from) {
            return Ok(self.ping_without_cron(from)?);
        }
        if self.has_shard_ids(from) {
            self.bus.greet(from, &[to]);
        }
        Ok(self.bus.ping(from, to)?)
    }

    /// Returns a new PONG of a node. An unknown node may get one without extensions. So the PONG for a
    /// peer is made of a PING, which differs only in its type.
    pub(super) fn pong(&self, state: &WorldState, from: usize, to: usize) -> Result<Frame, Trouble> {
        let sender = &self.world.node_states(state)[from].0;
        let is_connected = sender.peer(&self.ids[to]).is_some_and(|peer| !peer.no_address());
        if !self.has_shard_ids(from) || self.is_valkey_since(from, 9, 0) || !is_connected {
            return Ok(self.bus.pong(from)?);
        }
        Ok(self.ping(from, to)?.into_heartbeat(Heartbeat::Pong))
    }

    /// Waits until a node has opened its connections to all nodes that it knows.
    pub(super) fn connects(&self, state: &WorldState, node: usize) -> Result<(), Trouble> {
        let known = &self.world.node_states(state)[node].0;
        let is_known =
            |&other: &usize| other != node && known.peer(&self.ids[other]).is_some_and(|it| !it.no_address());
        (0..self.ids.len()).filter(is_known).try_for_each(|other| Ok(self.bus.is_connected(node, other)?))
    }

    /// Sends a request of a client. Repeats it while the node does not serve clients yet.
    pub(super) fn request(&self, node: usize, words: &[&str], asking: bool) -> io::Result<Value> {
        let mut client = self.cluster.nodes[node].connect()?;
        let mut pace = Pace::up_to(LONG_PATIENCE);
        loop {
            if asking {
                client.ask(&["ASKING"])?;
            }
            match client.call(words)? {
                Value::Error(e) if e.starts_with("CLUSTERDOWN") && pace.pause() => {}
                reply => return Ok(reply),
            }
        }
    }

    /// Sends requests that only read, in one round trip, on a connection that stays open.
    pub(super) fn query(&self, node: usize, requests: &[&[&str]]) -> io::Result<Vec<Value>> {
        let ask = |mut connection: Connection| {
            requests.iter().for_each(|words| connection.push(words));
            connection.flush()?;
            let replies = connection.read_all(requests.len())?;
            self.readers.borrow_mut()[node] = Some(connection);
            Ok(replies)
        };
        let known = self.readers.borrow_mut()[node].take();
        // The node may have started again since the connection was opened.
        known.and_then(|known| ask(known).ok()).map_or_else(|| ask(self.cluster.nodes[node].connect()?), Ok)
    }

    /// Returns the text that a node answers to a request which may be repeated.
    pub(super) fn text(&self, node: usize, words: &[&str]) -> io::Result<String> {
        Ok(self.query(node, &[words])?.remove(0).ok()?.text().unwrap_or_default())
    }

    /// Reads the state of a node, and the digest of each key there.
    pub(super) fn read(&self, node: usize) -> io::Result<(Saved, Vec<Option<String>>)> {
        let keys = self.keys.iter().map(String::as_str);
        let digests: Vec<&str> = ["DEBUG", "DIGEST-VALUE"].into_iter().chain(keys).collect();
        let mut replies = self.query(node, &[&["CLUSTER", "NODES"], &["CLUSTER", "INFO"], &digests])?;
        let digests = reading::digests(replies.remove(2))?;
        let [nodes, info] = [0, 1].map(|n| replies[n].text().unwrap_or_default());
        Ok((self.shown(node, reading::read(&nodes, &info, self.world.scenario().slots)?), digests))
    }

    /// Returns the part of a state that the server of a node shows.
    fn shown(&self, node: usize, saved: Saved) -> Saved {
        if self.is_valkey_since(node, 8, 0) { saved } else { reading::without_open_slots_of_replica(saved) }
    }

    pub(super) fn digest(&self, node: usize, key: usize) -> io::Result<Option<String>> {
        let reply = self.query(node, &[&["DEBUG", "DIGEST-VALUE", &self.keys[key]]])?.remove(0);
        Ok(reading::digests(reply)?.pop().flatten())
    }

    /// Waits until the nodes show one of these states of the world. The error describes the
    /// difference from the first one.
    pub(super) fn look(&self, states: &[&WorldState], patience: Duration) -> Result<(), Trouble> {
        let mut pace = Pace::up_to(patience);
        loop {
            let mut first = None;
            for state in states {
                let differences = self.differences(state)?;
                if differences.is_empty() {
                    return Ok(());
                }
                first.get_or_insert(differences);
            }
            if !pace.pause() {
                return Err(Trouble::Differs(first.unwrap_or_default().join("; ")));
            }
        }
    }

    /// Whether a node that runs in the model has to have ended, because it could not save its state.
    /// Only Slotproof runs on.
    pub(super) fn has_ended(&self, state: &WorldState, node: usize) -> bool {
        self.servers[node].is_some() && self.world.is_unsaved(state, node)
    }

    /// Whether a node answers requests in a state.
    pub(super) fn answers(&self, state: &WorldState, node: usize) -> bool {
        self.world.is_up(state, node) && !self.world.is_blocked(state, node) && !self.has_ended(state, node)
    }

    /// Describes how the real nodes differ from a state of the world.
    fn differences(&self, state: &WorldState) -> io::Result<Vec<String>> {
        let names = Names { scenario: self.world.scenario(), ids: &self.ids };
        let ended = (0..self.ids.len()).filter(|&node| self.has_ended(state, node));
        let alive = ended.filter(|&node| self.cluster.nodes[node].connect().is_ok());
        let mut all: Vec<String> = alive
            .map(|node| format!("{} runs on with its full disk", names.scenario.nodes[node].name))
            .collect();
        let states = self.world.node_states(state);
        for node in (0..self.ids.len()).filter(|&node| self.answers(state, node)) {
            let name = &names.scenario.nodes[node].name;
            let (found, digests) = match self.read(node) {
                Ok(read) => read,
                Err(e) => {
                    all.push(format!("{name} does not answer: {e}"));
                    continue;
                }
            };
            let expected = reading::comparable(states[node].0.saved(), names.scenario.slots);
            all.extend(names.differences(&self.shown(node, expected), &found));
            // CLUSTER SHARDS never returns at a node that knows a circle of replicas.
            if self.has_shard_ids(node) && all.is_empty() && !reading::has_circle(&states[node].0) {
                let shards = self.query(node, &[&["CLUSTER", "SHARDS"]])?.remove(0);
                all.extend(names.other_shards(&states[node].0, &shards));
            }
            if self.has_shard_ids(node) && all.is_empty() && states[node].0.myself().is_master() {
                let is_replica =
                    info_field(&self.text(node, &["INFO", "replication"])?, "role") != Some("master");
                if is_replica != self.world.replicates(state, node) {
                    all.push(format!(
                        "the master {name} replicates {}",
                        if is_replica { "a node" } else { "no node" }
                    ));
                }
            }
            // No real replica can be seen between the loss of its old data and the end of its load.
            let is_loading = self.world.stream_progress(state, node) == Some(StreamProgress::Loads);
            for (key, digest) in digests.iter().enumerate().filter(|_| !is_loading) {
                let copies = self.world.copies(state, key);
                let found = reading::worth(digest.as_ref(), &self.latest[key], copies[node]);
                let is_early = found.is_some()
                    && self.master_of(state, node).is_some()
                    && self.early_values.contains(&(node, key));
                let is_ahead = is_early || self.is_ahead(state, node, |master| found == copies[master]);
                if found != copies[node] && !is_ahead {
                    let key = &names.scenario.keys[key].name;
                    all.push(format!("{name} has {} of {key}, and not {}", copy(found), copy(copies[node])));
                }
            }
        }
        Ok(all)
    }

    /// Whether a node is a replica that already has the data of its master. Without data lines a
    /// replica copies data at once, and not only when the story says so.
    fn is_ahead(&self, state: &WorldState, node: usize, is_same: impl Fn(usize) -> bool) -> bool {
        let master = self.master_of(state, node).filter(|_| self.data.is_none());
        master.is_some_and(|master| self.world.is_up(state, master) && is_same(master))
    }

    /// Sets a directive of a running node.
    pub(super) fn set(&self, node: usize, directive: &str, value: &str) -> io::Result<()> {
        self.text(node, &["CONFIG", "SET", directive, value]).map(drop)
    }

    /// Returns the path of a node's nodes.conf.
    pub(super) fn file(&self, node: usize) -> PathBuf {
        Path::new(&self.cluster.nodes[node].dir).join("nodes.conf")
    }

    /// Replaces the nodes.conf of a node that does not run. The file gets the addresses of
    /// the real nodes.
    pub(super) fn replace_file(
        &self,
        node: usize,
        saved: &Saved,
        shard_of: &dyn Fn(&NodeId) -> String,
    ) -> io::Result<()> {
        let mut saved = saved.clone();
        for peer in &mut saved.nodes {
            let Some(other) = self.ids.iter().position(|id| *id == peer.id) else { continue };
            // An address may belong to another node.
            let there = machine(&peer.address).unwrap_or(other);
            let port = self.client_port(node, if self.data.is_some() { other } else { there });
            let cport =
                if other == node { self.cluster.nodes[there].bus_port() } else { self.bus.port(node, other) };
            peer.address = Address { ip: "127.0.0.1".into(), port, pport: 0, cport };
            // Each node starts with this flag. Valkey would save its file when it hears of that.
            peer.flags = peer.flags.with(Flags::NOFAILOVER);
            if there != other {
                self.lead(node, other, there);
            }
        }
        let mut text = nodes_conf::render(&saved, &NoStamps);
        for peer in saved.nodes.iter().filter(|_| self.has_shard_ids(node)) {
            let address = format!("{} 127.0.0.1:{}@{}", peer.id, peer.address.port, peer.address.cport);
            let shard = shard_of(&peer.id);
            text = text.replace(&format!("{address} "), &format!("{address},,shard-id={shard} "));
        }
        // A Slotproof node refuses a file that is older than its durable copy.
        let _ = std::fs::remove_file(self.file(node).with_extension("conf.durable"));
        std::fs::write(self.file(node), text)
    }
}

/// Returns the position of the node that lives at an address of the model.
fn machine(address: &Address) -> Option<usize> {
    address.ip.strip_prefix("10.0.0.")?.parse::<usize>().ok()?.checked_sub(1)
}

fn copy(copy: Option<Copy>) -> &'static str {
    match copy {
        None => "no copy",
        Some(Copy::Latest) => "the latest value",
        Some(Copy::Old) => "an old value",
        Some(Copy::Foreign) => "a value that was written where the slot was not owned",
    }
}
