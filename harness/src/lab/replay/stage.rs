//! Starts real nodes in the initial state of a world.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use slotproof_model::check::properties::Copy;
use slotproof_model::check::world::{World, WorldState};
use slotproof_model::mutation::Mutation;
use slotproof_model::{Address, Message, NoStamps, NodeId, Rules, Saved, nodes_conf};

use super::bus::Bus;
use super::reading::{self, Names, key_name};
use super::{Trouble, Variant};
use crate::admin::resp::Value;
use crate::lab::cluster::{Cluster, Program};

/// The usual `cluster-node-timeout`, in milliseconds. It is so long that no node suspects another
/// one by itself.
const CALM: &str = "3600000";
/// The same for Valkey. It waits for a part of this time before it opens a lost connection again.
const CALM_OF_VALKEY: &str = "40000";
/// The directive that says how old the data of a candidate may be. It is 0 for most nodes: a world
/// assumes that a replica has had a master which is down from the start, and the real replica has not.
pub(super) const VALIDITY_FACTOR: &str = "cluster-replica-validity-factor";
/// A validity factor with which only a replica is outdated that has never reached its master.
pub(super) const LONG_VALIDITY: &str = "1000";
/// How long a node may take to reach the state of the model.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);
/// Like [`PATIENCE`], for nodes that must wait for a timer, or for the data of their master.
pub(super) const LONG_PATIENCE: Duration = Duration::from_secs(15);

/// The server that the nodes run.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The tool `slotproof`, which runs nodes.
    pub tool: PathBuf,
    /// Another server for the nodes. `None` stands for Slotproof.
    pub server: Option<Program>,
    /// The rules of Slotproof nodes. `None` stands for those of the story.
    pub rules: Option<String>,
}

/// The nodes of a world.
pub(super) struct Stage<'a> {
    pub(super) world: &'a World,
    pub(super) cluster: Cluster,
    /// The usual `cluster-node-timeout`.
    pub(super) calm: &'static str,
    pub(super) bus: Bus,
    pub(super) ids: Vec<NodeId>,
    /// Whether nodes continue to run if their disks are full. Redis ends.
    survives_full_disks: bool,
    /// The real names of the keys.
    pub(super) keys: Vec<String>,
    /// The digest of the latest value of each key.
    pub(super) latest: Vec<Option<String>>,
}

impl Setup {
    /// Returns the usual node timeout for this server.
    fn calm(&self) -> &'static str {
        let Some(Program::Compatible(path)) = &self.server else { return CALM };
        let version = Command::new(path).arg("--version").output();
        let is_valkey = version.is_ok_and(|out| out.stdout.starts_with(b"Valkey"));
        if is_valkey { CALM_OF_VALKEY } else { CALM }
    }

    /// Returns the program of the node at a position. Another server runs only the nodes that
    /// follow the protocol of Redis.
    fn program(&self, world: &World, node: usize) -> Result<Program, Trouble> {
        let mut variant = Variant::of(world.scenario(), node)?;
        if let Some(server) = self.server.as_ref().filter(|_| variant.is_redis()) {
            let has_room = world.scenario().faults.full_disks.0.is_empty();
            return Ok(if has_room { server.clone() } else { without_file_signal(server) });
        }
        if matches!(variant.mutation, Some(Mutation::MigrateKeepsKey | Mutation::MigrateDeletesOnError)) {
            return Err(Trouble::Impossible("no fault can be seeded into the MIGRATE of a node".into()));
        }
        if let Some(name) = &self.rules {
            let unknown =
                || Trouble::Impossible(format!("no rules {name:?}; there are {}", Rules::NAMES.join(", ")));
            variant.rules = Rules::named(name).ok_or_else(unknown)?;
        }
        let variant = serde_json::to_string(&variant).map_err(io::Error::other)?;
        Ok(Program::Slotproof(self.tool.clone(), vec!["variant-node".into(), variant]))
    }
}

impl<'a> Stage<'a> {
    /// Starts the nodes in the initial state of the world.
    pub(super) fn start(world: &'a World, start: &WorldState, setup: &Setup) -> Result<Self, Trouble> {
        let scenario = world.scenario();
        let yes_no = |yes: bool| if yes { "yes" } else { "no" };
        let calm = setup.calm();
        let options = [
            ("--cluster-node-timeout", calm),
            ("--appendonly", "yes"),
            ("--appendfsync", "always"),
            // Only the slots of the world have owners.
            ("--cluster-require-full-coverage", "no"),
            ("--cluster-allow-replica-migration", yes_no(scenario.options.allow_replica_migration)),
            ("--cluster-replica-validity-factor", "0"),
            // The story decides when a replica asks for votes.
            ("--cluster-replica-no-failover", "yes"),
            ("--repl-diskless-sync-delay", "0"),
            ("--enable-debug-command", "yes"),
        ];
        let words: Vec<&str> = options.iter().flat_map(|(name, value)| [*name, *value]).collect();
        let programs: Vec<Program> =
            (0..scenario.nodes.len()).map(|n| setup.program(world, n)).collect::<Result<_, _>>()?;
        let mut cluster = Cluster::new(&words, false)?;
        for program in &programs {
            cluster.add(program)?;
        }
        let states = world.node_states(start);
        let ids: Vec<NodeId> = states.iter().map(|(state, _)| state.me()).collect();
        let bus =
            Bus::new(ids.clone(), cluster.nodes.iter().map(crate::lab::cluster::Node::bus_port).collect())?;
        cluster.nodes.iter_mut().for_each(crate::lab::cluster::Node::kill);
        for (i, (state, _)) in states.iter().enumerate() {
            let text = file_text(&cluster, &bus, &ids, i, state.saved());
            std::fs::write(cluster.nodes[i].dir.join("nodes.conf"), text)?;
        }
        let running: Vec<usize> = (0..ids.len()).filter(|&n| !world.is_down(start, n)).collect();
        for &node in &running {
            cluster.nodes[node].restart()?;
        }
        let keys: Vec<String> = scenario.keys.iter().map(|k| key_name(&k.name, k.slot)).collect();
        let latest = vec![None; keys.len()];
        let survives_full_disks = setup.server.is_none();
        let mut stage = Self { world, cluster, calm, bus, ids, survives_full_disks, keys, latest };
        running.iter().try_for_each(|&node| stage.connects(start, node))?;
        for &node in running.iter().filter(|&&node| scenario.nodes[node].outdated) {
            stage.set(node, VALIDITY_FACTOR, LONG_VALIDITY)?;
        }
        let states = world.node_states(start);
        let serves = |node: &usize| states[*node].0.state_ok();
        running.iter().copied().filter(serves).try_for_each(|node| stage.is_ok(node))?;
        stage.fill(start)?;
        stage.look(&[start], LONG_PATIENCE)?;
        Ok(stage)
    }

    /// Waits until a node reports the cluster state ok. A master does not do so in its first two
    /// seconds.
    pub(super) fn is_ok(&self, node: usize) -> Result<(), Trouble> {
        let until = Instant::now() + LONG_PATIENCE;
        while self.cluster.nodes[node].info("cluster_state")? != "ok" {
            if Instant::now() > until {
                let name = &self.world.scenario().nodes[node].name;
                return Err(Trouble::Differs(format!("the cluster is not ok for {name}")));
            }
            std::thread::park_timeout(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Returns a new PING of a node. Valkey may open a lost connection too late for that.
    pub(super) fn ping(&self, from: usize, to: usize) -> Result<Message, Trouble> {
        self.bus.ping(from, to).map_err(|e| match self.calm {
            CALM_OF_VALKEY => Trouble::Impossible("this server opens a lost connection only later".into()),
            _ => e.into(),
        })
    }

    /// Waits until a node has opened its connections to all nodes that it knows.
    pub(super) fn connects(&self, state: &WorldState, node: usize) -> Result<(), Trouble> {
        let known = &self.world.node_states(state)[node].0;
        let is_known = |other: &usize| *other != node && known.peer(&self.ids[*other]).is_some();
        (0..self.ids.len()).filter(is_known).try_for_each(|other| Ok(self.bus.is_connected(node, other)?))
    }

    /// Writes the keys to the nodes that hold them at the start.
    fn fill(&mut self, start: &WorldState) -> Result<(), Trouble> {
        for key in 0..self.keys.len() {
            let copies = self.world.copies(start, key);
            for (node, copy) in copies.iter().enumerate() {
                let me = self.world.node_states(start)[node].0.myself().clone();
                let master = self.ids.iter().position(|id| me.master == Some(*id));
                if copy.is_some() && master.is_some_and(|master| self.world.is_down(start, master)) {
                    let why = "a replica can't get its keys from a master that is down from the start";
                    return Err(Trouble::Impossible(why.into()));
                }
                let is_replica = me.is_replica();
                if copy.is_none() || is_replica || self.world.is_down(start, node) {
                    continue;
                }
                self.put(start, node, key)?;
                if *copy == Some(Copy::Latest) {
                    self.latest[key] = self.digest(node, key)?;
                }
            }
        }
        (0..self.ids.len()).try_for_each(|node| self.forget_data(start, node))
    }

    /// If the disk of a node lacks some of its keys, prevents the node from loading any at its next
    /// start.
    fn forget_data(&mut self, start: &WorldState, node: usize) -> Result<(), Trouble> {
        let scenario = self.world.scenario();
        let is_unsaved = |key: &usize| scenario.keys[*key].unsaved_at.contains(&scenario.nodes[node].name);
        let held: Vec<usize> =
            (0..self.keys.len()).filter(|&key| self.world.copies(start, key)[node].is_some()).collect();
        if !held.iter().any(is_unsaved) {
            return Ok(());
        }
        if !held.iter().all(is_unsaved) {
            let why = "a node that has saved only some of its keys is not brought about";
            return Err(Trouble::Impossible(why.into()));
        }
        Ok(self.cluster.nodes[node].set("appendonly", "no")?)
    }

    /// Writes a key to a node, also if the node does not own its slot.
    fn put(&self, start: &WorldState, node: usize, key: usize) -> Result<(), Trouble> {
        let slot = self.world.scenario().keys[key].slot;
        let state = &self.world.node_states(start)[node].0;
        let at = slotproof_model::Slot::new(slot);
        let owns = state.owner(at).is_some_and(|owner| owner.id == state.me());
        let is_open = owns || state.importing().contains_key(&at);
        let target = state.migrating().get(&at);
        let real = &self.cluster.nodes[node];
        let other =
            self.ids.iter().find(|id| **id != state.me()).map(ToString::to_string).unwrap_or_default();
        if !is_open {
            real.ask(&format!("CLUSTER SETSLOT {slot} IMPORTING {other}"))?;
        } else if target.is_some() {
            // Otherwise the node would redirect the client to the target.
            real.ask(&format!("CLUSTER SETSLOT {slot} STABLE"))?;
        }
        let reply = self.request(node, &["SET", &self.keys[key], "at the start"], !owns)?;
        if !is_open {
            real.ask(&format!("CLUSTER SETSLOT {slot} STABLE"))?;
        } else if let Some(target) = target {
            real.ask(&format!("CLUSTER SETSLOT {slot} MIGRATING {target}"))?;
        }
        reply.ok()?;
        Ok(())
    }

    /// Sends a request of a client. Repeats it while the node does not serve clients yet.
    pub(super) fn request(&self, node: usize, words: &[&str], asking: bool) -> io::Result<Value> {
        let mut client = self.cluster.nodes[node].connect()?;
        let until = Instant::now() + LONG_PATIENCE;
        loop {
            if asking {
                client.ask(&["ASKING"])?;
            }
            match client.call(words)? {
                Value::Error(e) if e.starts_with("CLUSTERDOWN") && Instant::now() < until => {
                    std::thread::park_timeout(Duration::from_millis(20));
                }
                reply => return Ok(reply),
            }
        }
    }

    pub(super) fn digest(&self, node: usize, key: usize) -> io::Result<Option<String>> {
        reading::digest(&self.cluster.nodes[node], &self.keys[key], self.world.scenario().keys[key].slot)
    }

    /// Waits until the nodes show one of these states of the world. The error describes the
    /// difference from the first one.
    pub(super) fn look(&self, states: &[&WorldState], patience: Duration) -> Result<(), Trouble> {
        let until = Instant::now() + patience;
        loop {
            let mut first = None;
            for state in states {
                let differences = self.differences(state)?;
                if differences.is_empty() {
                    return Ok(());
                }
                first.get_or_insert(differences);
            }
            if Instant::now() > until {
                return Err(Trouble::Differs(first.unwrap_or_default().join("; ")));
            }
            std::thread::park_timeout(Duration::from_millis(10));
        }
    }

    /// Whether a node that runs in the model has to have ended, because it could not save its state.
    pub(super) fn has_ended(&self, state: &WorldState, node: usize) -> bool {
        !self.survives_full_disks && self.world.is_unsaved(state, node)
    }

    /// Describes how the real nodes differ from a state of the world.
    fn differences(&self, state: &WorldState) -> io::Result<Vec<String>> {
        let names = Names { scenario: self.world.scenario(), ids: &self.ids };
        let answers = |&node: &usize| {
            self.world.is_up(state, node)
                && !self.world.is_blocked(state, node)
                && !self.has_ended(state, node)
        };
        let ended = (0..self.ids.len()).filter(|&node| self.has_ended(state, node));
        let alive = ended.filter(|&node| self.cluster.nodes[node].connect().is_ok());
        let mut all: Vec<String> = alive
            .map(|node| format!("{} runs on with its full disk", names.scenario.nodes[node].name))
            .collect();
        for (node, expected) in reading::expected(self.world, state).iter().enumerate() {
            if answers(&node) {
                match reading::read(&self.cluster.nodes[node], self.world.scenario().slots) {
                    Ok(found) => all.extend(names.differences(expected, &found)),
                    Err(e) => all.push(format!("{} does not answer: {e}", names.scenario.nodes[node].name)),
                }
            }
        }
        for key in 0..self.keys.len() {
            let copies = self.world.copies(state, key);
            for (node, expected) in copies.iter().copied().enumerate() {
                if !answers(&node) {
                    continue;
                }
                // A node that does not answer was reported above.
                let Ok(found) = self.digest(node, key) else { continue };
                let found = reading::worth(found.as_ref(), self.latest[key].as_ref(), expected);
                if found != expected && !self.is_ahead(state, node, |master| found == copies[master]) {
                    let (key, node) = (&names.scenario.keys[key].name, &names.scenario.nodes[node].name);
                    all.push(format!("{node} has {} of {key}, and not {}", copy(found), copy(expected)));
                }
            }
        }
        Ok(all)
    }

    /// Whether a node is a replica that already has the data of its master. A real replica copies
    /// data at once, and not only when the story says so.
    fn is_ahead(&self, state: &WorldState, node: usize, is_same: impl Fn(usize) -> bool) -> bool {
        let master = self.world.node_states(state)[node].0.myself().master;
        let master = master.and_then(|id| self.ids.iter().position(|known| *known == id));
        master.is_some_and(|master| self.world.is_up(state, master) && is_same(master))
    }

    /// Sets a directive of a running node.
    pub(super) fn set(&self, node: usize, directive: &str, value: &str) -> io::Result<()> {
        self.cluster.nodes[node].ask(&format!("CONFIG SET {directive} {value}")).map(drop)
    }

    /// Returns the path of a node's nodes.conf.
    pub(super) fn file(&self, node: usize) -> PathBuf {
        Path::new(&self.cluster.nodes[node].dir).join("nodes.conf")
    }

    /// Replaces the nodes.conf of a node that is down.
    pub(super) fn replace_file(&self, node: usize, saved: &Saved) -> io::Result<()> {
        let text = file_text(&self.cluster, &self.bus, &self.ids, node, saved.clone());
        // A Slotproof node refuses a file that is older than its durable copy.
        let _ = std::fs::remove_file(self.file(node).with_extension("conf.durable"));
        std::fs::write(self.file(node), text)
    }
}

/// Returns a program that runs a server, and ignores the signal SIGXFSZ. A limit on the size of files
/// stands for a full disk, and the server must get an error from it, not a signal.
fn without_file_signal(server: &Program) -> Program {
    let path = match server {
        Program::Redis => "redis-server".into(),
        Program::Compatible(path) => path.to_string_lossy().into_owned(),
        Program::Slotproof(..) => return server.clone(),
    };
    Program::Slotproof("sh".into(), vec!["-c".into(), r#"trap '' XFSZ; exec "$0" "$@""#.into(), path])
}

/// Returns the text of a nodes.conf for the node at position `i`, with the addresses of the real
/// nodes.
fn file_text(cluster: &Cluster, bus: &Bus, ids: &[NodeId], i: usize, mut saved: Saved) -> String {
    for node in &mut saved.nodes {
        let Some(other) = ids.iter().position(|id| *id == node.id) else { continue };
        // An address may belong to another node.
        let there = machine(&node.address).unwrap_or(other);
        let port = cluster.nodes[there].port;
        let cport = if other == i { cluster.nodes[there].bus_port() } else { bus.port(i, other) };
        node.address = Address { ip: "127.0.0.1".into(), port, pport: 0, cport };
        if there != other {
            bus.lead(i, other, there);
        }
    }
    nodes_conf::render(&saved, &NoStamps)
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
