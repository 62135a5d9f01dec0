//! The nodes of one run. Each announces its proxy, and the sweep itself connects to it directly.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;

use super::options::Setting;
use super::starts::Start;
use super::tap::Tap;
use crate::admin::resp::info_field;
use crate::lab::client::Client;
use crate::lab::cluster::{Cluster, Node};
use crate::lab::ports::ReservedPort;
use crate::lab::proxy::Proxy;
use crate::lab::torture::role;

/// What a node is when the program begins. The name stays if the node's role changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Role {
    /// A master without keys. It comes first, so that clients ask it for the owners of slots.
    Third,
    Target,
    Source,
    SourceReplica,
    TargetReplica,
    New,
    NewReplica,
    /// The master that [`Start::RemovedMaster`] has removed.
    Former,
}

struct Member {
    position: usize,
    id: String,
    proxy: Proxy,
    _bus: ReservedPort,
}

pub(super) struct Nodes {
    pub(super) cluster: Cluster,
    pub(super) tap: Arc<Tap>,
    /// The nodes that are dead or stalled.
    pub(super) silent: BTreeSet<Role>,
    members: BTreeMap<Role, Member>,
    start: Start,
}

impl Nodes {
    pub(super) fn new(start: Start) -> io::Result<Self> {
        let cluster = Cluster::new(&[], false)?;
        Ok(Self { cluster, tap: Arc::default(), silent: BTreeSet::new(), members: BTreeMap::new(), start })
    }

    pub(super) fn add(&mut self, setting: &Setting<'_>, role: Role) -> io::Result<()> {
        // The bus belongs to the proxy's port, because CLUSTER MEET derives the one from the other.
        let [front, bus] = ReservedPort::for_node()?;
        let position = self.cluster.nodes.len();
        self.cluster.add_stopped(&setting.server)?;
        let node = &mut self.cluster.nodes[position];
        for (directive, number) in [
            ("cluster-announce-port", front.number.into()),
            ("replica-announce-port", front.number.into()),
            ("cluster-port", bus.number.into()),
            ("cluster-announce-bus-port", bus.number.into()),
            ("cluster-node-timeout", setting.options.node_timeout),
            // Otherwise the servers move a new replica to a master without one, and undo the change.
            ("cluster-migration-barrier", 9),
        ] {
            node.set_for_starts(directive, &number.to_string());
        }
        for (directive, value) in self.start.directives(role) {
            node.set_for_starts(directive, value);
        }
        node.restart()?;
        self.start.add_users(node, role)?;
        let proxy = self.tap.attach(Proxy::listen_at(front)?, role, node.port);
        self.members.insert(role, Member { position, id: node.id()?, proxy, _bus: bus });
        Ok(())
    }

    pub(super) fn roles(&self) -> impl Iterator<Item = Role> {
        self.members.keys().copied()
    }

    pub(super) fn answering(&self) -> impl Iterator<Item = Role> {
        self.roles().filter(|role| !self.silent.contains(role))
    }

    pub(super) fn node(&self, role: Role) -> &Node {
        &self.cluster.nodes[self.members[&role].position]
    }

    pub(super) fn node_mut(&mut self, role: Role) -> &mut Node {
        &mut self.cluster.nodes[self.members[&role].position]
    }

    pub(super) fn id(&self, role: Role) -> &str {
        &self.members[&role].id
    }

    /// Returns the port of the node's proxy.
    pub(super) fn port(&self, role: Role) -> u16 {
        self.members[&role].proxy.port()
    }

    pub(super) fn address(&self, role: Role) -> String {
        format!("127.0.0.1:{}", self.port(role))
    }

    pub(super) fn text(&self, role: Role, command: &str) -> io::Result<String> {
        Ok(self.node(role).ask(command)?.text().unwrap_or_default())
    }

    /// Returns a client that passes no proxy.
    pub(super) fn client(&self) -> io::Result<Client> {
        let (direct, announced): (Vec<_>, Vec<_>) =
            self.roles().map(|role| (self.node(role).address(), self.address(role))).unzip();
        Ok(Client::gentle(&direct, Duration::ZERO, &announced)?.impatient())
    }

    pub(super) fn kill(&mut self, role: Role) -> io::Result<()> {
        self.silent.insert(role);
        self.node_mut(role).kill();
        self.members[&role].proxy.set_refusing(true)
    }

    pub(super) fn revive(&mut self, role: Role) -> io::Result<()> {
        self.node_mut(role).restart()?;
        self.start.add_users(self.node(role), role)?;
        self.silent.remove(&role);
        self.members[&role].proxy.set_refusing(false)
    }

    /// Counts how often nodes have declared a peer failed.
    pub(super) fn count_failures(&self) -> io::Result<u64> {
        let count = |info: String| info_field(&info, "cluster_stats_messages_fail_sent")?.parse::<u64>().ok();
        let masters = [Role::Third, Role::Target, Role::Source].into_iter();
        masters.map(|role| Ok(count(self.text(role, "CLUSTER INFO")?).unwrap_or(0))).sum()
    }

    /// Whether no failover or synchronisation is due, and all masters with slots serve and agree.
    /// Nodes that the cluster has forgotten do not count.
    pub(super) fn is_at_rest(&self) -> io::Result<bool> {
        let Some(first) = self.answering().next() else { return Ok(true) };
        let view = self.node(first).view()?;
        let has_slots = |id: &str| view.iter().any(|it| it.id == id && !it.slots.is_empty());
        let mut masters = Vec::new();
        for member in self.answering() {
            let Some(line) = view.iter().find(|it| it.id == self.id(member)) else { continue };
            if has_slots(&line.id) {
                masters.push(self.node(member));
            } else if has_slots(&line.master) {
                let is_orphan = self.silent.iter().any(|it| self.id(*it) == line.master);
                if is_orphan
                    || self.start != Start::RestartedMaster && role(self.node(member))? == (false, false)
                {
                    return Ok(false);
                }
            }
        }
        for master in masters.iter().rev() {
            if master.info("cluster_state")? != "ok" {
                return Ok(false);
            }
        }
        let owners = masters.iter().map(|it| it.owners()).collect::<io::Result<Vec<_>>>()?;
        Ok(owners.iter().all(|it| *it == owners[0]))
    }
}
