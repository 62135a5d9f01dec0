//! The nodes of one run. Each announces its proxy, and the sweep itself connects to it directly.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;

use super::addresses::Addresses;
use super::cases::Case;
use super::healing::badly_spread;
use super::options::Setting;
use super::starts::{Start, wait};
use super::subjects::Subject;
use super::tap::Tap;
use crate::admin::resp::info_field;
use crate::lab::client::Client;
use crate::lab::cluster::{Cluster, Node};
use crate::lab::ports::BUS_OFFSET;
use crate::lab::proxy::Proxy;
use crate::lab::torture::role;

/// What a node is when the program begins. The name stays if the node's role changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Role {
    /// A master that most commands leave alone. It comes first, so that clients ask it for the owners of slots.
    Third,
    Target,
    Source,
    SourceReplica,
    TargetReplica,
    ThirdReplica,
    New,
    NewReplica,
    /// The master that [`Start::RemovedMaster`] has removed, or the replica of [`Start::DeadReplica`].
    Former,
    /// The master without slots of [`Start::EmptyMaster`].
    Spare,
}

struct Member {
    position: usize,
    id: String,
    proxy: Proxy,
}

pub(super) struct Nodes {
    pub(super) cluster: Cluster,
    pub(super) tap: Arc<Tap>,
    /// The nodes that are dead or stalled.
    pub(super) silent: BTreeSet<Role>,
    members: BTreeMap<Role, Member>,
    addresses: Addresses,
    subject: Subject,
    start: Start,
}

impl Nodes {
    pub(super) fn new(case: &Case) -> io::Result<Self> {
        Ok(Self {
            cluster: Cluster::new(&[], false)?,
            tap: Arc::default(),
            silent: BTreeSet::new(),
            members: BTreeMap::new(),
            addresses: Addresses::new()?,
            subject: case.subject,
            start: case.start,
        })
    }

    pub(super) fn add(&mut self, setting: &Setting<'_>, role: Role) -> io::Result<()> {
        let position = self.cluster.nodes.len();
        self.cluster.add_stopped(&setting.server)?;
        let node = &mut self.cluster.nodes[position];
        node.set_for_starts("cluster-node-timeout", &setting.options.node_timeout.to_string());
        let setting_of_views = setting.options.linearizable.then_some(("cluster-linearizable", "auto"));
        for (directive, value) in self.start.directives(role).into_iter().chain(setting_of_views) {
            node.set_for_starts(directive, value);
        }
        self.start_at_new_address(setting, role, position)
    }

    /// Starts a dead node again, at another address.
    pub(super) fn relocate(&mut self, setting: &Setting<'_>, role: Role) -> io::Result<()> {
        self.start_at_new_address(setting, role, self.members[&role].position)
    }

    fn start_at_new_address(&mut self, setting: &Setting<'_>, role: Role, position: usize) -> io::Result<()> {
        let front = if self.subject == Subject::FixSpread {
            self.addresses.with_new_port(self.addresses.host(badly_spread(role)))?
        } else if setting.options.own_addresses || self.subject.heals() {
            self.addresses.with_new_host(setting.options.port)
        } else {
            self.addresses.with_new_port(Ipv4Addr::LOCALHOST)?
        };
        let node = &mut self.cluster.nodes[position];
        node.host = *front.ip();
        for (directives, value) in [
            (["cluster-announce-ip", "replica-announce-ip"], front.ip().to_string()),
            (["cluster-announce-port", "replica-announce-port"], front.port().to_string()),
            // The bus belongs to the proxy's port, because CLUSTER MEET derives the one from the other.
            (["cluster-port", "cluster-announce-bus-port"], (front.port() + BUS_OFFSET).to_string()),
        ] {
            directives.into_iter().for_each(|directive| node.set_for_starts(directive, &value));
        }
        let proxy = self.tap.attach(Proxy::listen_on(front)?, role, SocketAddrV4::new(node.host, node.port));
        self.members.insert(role, Member { position, id: String::new(), proxy });
        self.start_and_identify(role)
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

    pub(super) fn host(&self, role: Role) -> Ipv4Addr {
        self.node(role).host
    }

    pub(super) fn address(&self, role: Role) -> String {
        format!("{}:{}", self.host(role), self.port(role))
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

    /// Kills a node, and waits until all nodes that know it have marked it as failed.
    pub(super) fn kill_and_await_failure(&mut self, role: Role) -> io::Result<()> {
        self.kill(role)?;
        self.answering().try_for_each(|peer| {
            wait("a failure to be known", || {
                let line = self.node(peer).view()?.into_iter().find(|it| it.id == self.id(role));
                Ok(line.is_none_or(|it| it.flags.split(',').any(|flag| flag == "fail")))
            })
        })
    }

    /// Starts a node whose id may be new, and waits until it has loaded its keys.
    pub(super) fn start_and_identify(&mut self, role: Role) -> io::Result<()> {
        self.revive(role)?;
        wait("a node to load its keys", || self.node(role).ask("DBSIZE").map(|_| true))?;
        let id = self.node(role).id()?;
        self.members.entry(role).and_modify(|member| member.id = id);
        Ok(())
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
                    || !self.start.has_unlinked_replica() && role(self.node(member))? == (false, false)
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
