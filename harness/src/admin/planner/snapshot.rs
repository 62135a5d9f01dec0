//! The state of a cluster from which a plan starts: how each node describes itself and the others.
//! It contains no connections, so recorded clusters can be planned too.

use std::collections::BTreeMap;

use slotproof_model::{Flags, NodeId, SlotSet};

use super::server::Server;
use super::settings::Settings;
use crate::admin::manager::parallel::side_by_side;
use crate::admin::manager::{Member, SavedViews, Seen, Survey, quote};
use crate::admin::observe::{Policy, Reading};
use crate::admin::{Result, failed};

/// A node, according to itself.
#[derive(Clone, Debug)]
pub struct Node {
    /// Its name.
    pub id: NodeId,
    /// Its address, `host:port`.
    pub address: String,
    /// Its master, if it is a replica.
    pub master: Option<NodeId>,
    /// Its config epoch.
    pub epoch: u64,
    /// The greatest epoch that it has heard of.
    pub current_epoch: u64,
    /// Its slots.
    pub slots: SlotSet,
    /// The slots that it has in state MIGRATING, with their targets.
    pub migrating: BTreeMap<u16, NodeId>,
    /// The slots that it has in state IMPORTING, with their sources.
    pub importing: BTreeMap<u16, NodeId>,
    /// All nodes that it knows, including itself.
    pub view: Vec<Seen>,
    /// The program that it runs.
    pub server: Server,
    /// Whether it never replaces its master by itself: it has `cluster-replica-no-failover yes`, or could
    /// not apply a write of its master.
    pub no_failover: bool,
    /// Whether it is not known to have an append-only file, so that a restart may lose its latest keys.
    pub is_volatile: bool,
    /// Whether it does not answer. Then all fields are known only from another node.
    pub is_down: bool,
}

/// A cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// Its nodes. Those that do not answer come last.
    pub nodes: Vec<Node>,
}

/// The readings and the settings of all nodes that answer.
#[derive(Debug, Default)]
pub(super) struct Facts {
    readings: BTreeMap<NodeId, Reading>,
    pub(super) settings: BTreeMap<NodeId, Settings>,
    /// Only for the nodes that have an append-only file.
    pub(super) policies: BTreeMap<NodeId, Policy>,
    /// The nodes that have not listed their jobs, with the reasons.
    pub(super) unlisted_jobs: BTreeMap<NodeId, String>,
    /// The options of a command for the login with which the nodes were asked, without its password.
    pub(super) login: String,
}

impl Facts {
    /// Adds the facts of further nodes.
    pub(super) fn extend(&mut self, Self { readings, settings, policies, unlisted_jobs, .. }: Self) {
        self.readings.extend(readings);
        self.settings.extend(settings);
        self.policies.extend(policies);
        self.unlisted_jobs.extend(unlisted_jobs);
    }

    pub(super) fn reading(&self, node: &NodeId) -> Option<&Reading> {
        self.readings.get(node)
    }

    /// Returns a field of a node, or `None` if the node has not reported it.
    pub(super) fn field(&self, node: &NodeId, name: &str) -> Option<&str> {
        self.reading(node)?.field(name)
    }
}

impl Node {
    /// Whether it is a master.
    pub(crate) fn is_master(&self) -> bool {
        self.master.is_none()
    }

    /// Asks a member for the facts that a survey does not contain.
    fn read(member: &mut Member) -> Result<(Self, Facts)> {
        let peer = &mut member.peer;
        let reading = Reading::take(peer)?.required(peer)?;
        reading.cluster.as_ref().map_err(|why| failed(format!("{}: {why}", peer.address())))?;
        let mut server = Server::new(|name| reading.field(name), reading.cluster_rules(peer)?.as_deref());
        if server.hands_over() && !peer.hands_over()? {
            server = server.without_jobs();
        }
        let mut node = Self::of(member, server, reading.number("cluster_current_epoch").unwrap_or(0));
        node.no_failover |= reading.unapplied_write().is_some() && member.flags.any(Flags::REPLICA);
        node.is_volatile = reading.has_aof() != Some(true);
        let mut facts = Facts::default();
        facts.settings.insert(node.id, Settings::read(&mut member.peer)?);
        facts
            .unlisted_jobs
            .extend(member.peer.jobs_given(node.id, &reading)?.err().map(|why| (node.id, why)));
        if !node.is_volatile || reading.says("handover_files", "aof") {
            facts.policies.insert(node.id, Policy::read(&mut member.peer)?);
        }
        facts.readings.insert(node.id, reading);
        Ok((node, facts))
    }

    /// Returns what the view of a member shows of it. `current` is its current epoch.
    fn of(member: &Member, server: Server, current: u64) -> Self {
        let is_replica = member.flags.any(Flags::REPLICA);
        Self {
            id: member.id,
            address: member.address(),
            master: member.master.filter(|_| is_replica),
            epoch: member.epoch,
            current_epoch: current.max(member.epoch),
            slots: member.slots.clone(),
            migrating: member.migrating.clone(),
            importing: member.importing.clone(),
            view: member.view.clone(),
            server,
            no_failover: is_replica && member.flags.any(Flags::NOFAILOVER),
            is_volatile: false,
            is_down: false,
        }
    }

    /// Returns a node that does not answer, according to another node. Its view has only itself and
    /// `others`: a whole view for each such node would need memory in the square of their number.
    fn described(seen: &Seen, by: &Self, others: impl Iterator<Item = Seen>) -> Self {
        Self {
            id: seen.id,
            address: format!("{}:{}", seen.address.ip, seen.address.port),
            master: seen.master,
            epoch: seen.epoch,
            current_epoch: by.current_epoch,
            slots: SlotSet::clone(&seen.slots),
            migrating: BTreeMap::new(),
            importing: BTreeMap::new(),
            view: others.chain([seen.clone()]).collect(),
            server: by.server.clone(),
            no_failover: seen.flags.any(Flags::NOFAILOVER),
            is_down: true,
            ..*by
        }
    }
}

impl Snapshot {
    /// Asks all members of a survey in parallel.
    ///
    /// # Errors
    /// When a member does not answer, or its answer is invalid.
    pub fn read(survey: &mut Survey) -> Result<Self> {
        Ok(Self::read_with_facts(survey)?.0)
    }

    /// Like [`Self::read`], and keeps what the nodes have reported.
    pub(super) fn read_with_facts(survey: &mut Survey) -> Result<(Self, Facts)> {
        let limit = survey.access.patience.saturating_mul(3);
        let members = std::mem::take(&mut survey.members);
        let count = members.len();
        let answers = side_by_side(members, limit, |mut member| {
            let node = Node::read(&mut member);
            (member, node)
        });
        let user = survey.access.user.as_ref().map(|user| format!("--user {} ", quote(user)));
        let login = user.unwrap_or_default() + survey.access.password.as_ref().map_or("", |_| "-a PASSWORD ");
        let (mut nodes, mut facts) = (Vec::with_capacity(count), Facts { login, ..Facts::default() });
        let read: Vec<_>;
        (survey.members, read) = answers.into_iter().flatten().unzip();
        for node in read {
            let (node, own) = node?;
            facts.extend(own);
            nodes.push(node);
        }
        if nodes.len() < count {
            return Err(failed("a node did not answer in time"));
        }
        Ok((Self::with_absent(nodes, survey), facts))
    }

    /// Returns the cluster of saved views, in which all nodes run this server.
    pub(super) fn saved(survey: &Survey, saved: &SavedViews, server: &Server) -> Self {
        let node = |member: &Member| {
            // Only nodes.conf has the current epoch, which is at least each config epoch in the view.
            let own = saved.views().iter().find(|view| view.me == member.id).map(|view| view.current_epoch.0);
            let current = member.view.iter().map(|seen| seen.epoch).chain(own).max();
            Node::of(member, server.clone(), current.unwrap_or(0))
        };
        Self::with_absent(survey.members.iter().map(node).collect(), survey)
    }

    /// Adds the nodes that do not answer to those that do.
    fn with_absent(mut nodes: Vec<Node>, survey: &Survey) -> Self {
        if survey.absent.is_empty() {
            return Self { nodes };
        }
        let views: Vec<BTreeMap<NodeId, &Seen>> =
            nodes.iter().map(|by| by.view.iter().map(|seen| (seen.id, seen)).collect()).collect();
        let described = |id: &NodeId| {
            let (by, view, seen) =
                nodes.iter().zip(&views).find_map(|(by, view)| Some((by, view, *view.get(id)?)))?;
            let master = seen.master.filter(|master| nodes.iter().all(|n| n.id != *master));
            let others = nodes.iter().map(|n| n.id).chain(master);
            Some(Node::described(seen, by, others.filter_map(|id| view.get(&id).copied().cloned())))
        };
        let absent: Vec<Node> = survey.absent.iter().filter_map(|absent| described(&absent.id)).collect();
        nodes.extend(absent);
        Self { nodes }
    }

    /// Returns the node with this name.
    pub(crate) fn node(&self, id: &NodeId) -> Option<&Node> {
        self.nodes.iter().find(|n| n.id == *id)
    }

    /// Returns the answering masters that own slots.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|n| n.is_master() && !n.slots.is_empty() && !n.is_down)
    }

    /// Returns a replica of this master that answers. If some may replace the master by themselves,
    /// it is one of these.
    pub(crate) fn replica_of(&self, master: &NodeId) -> Option<&Node> {
        self.replicas_of(master).first().copied()
    }

    /// Returns the replicas of this master that answer. Those that may replace it by themselves come
    /// first.
    pub(crate) fn replicas_of(&self, master: &NodeId) -> Vec<&Node> {
        let mut all: Vec<&Node> =
            self.nodes.iter().filter(|n| n.master == Some(*master) && !n.is_down).collect();
        all.sort_by_key(|n| n.no_failover);
        all
    }

    /// Returns the positions of the replicas that do not answer, but that their master has not marked as
    /// failed. If it does not answer either, the other nodes decide. Each has its master with it.
    pub(super) fn silent_replicas(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.nodes.iter().enumerate().filter(|(_, n)| n.is_down).filter_map(|(n, replica)| {
            let master = self.node(&replica.master?)?;
            let judges = self.nodes.iter().filter(|it| !it.is_down && (master.is_down || it.id == master.id));
            let mut views = judges.flat_map(|it| &it.view);
            let runs = views.any(|seen| seen.id == replica.id && !seen.flags.any(Flags::FAIL));
            runs.then_some((n, master))
        })
    }

    /// Returns the address of a node.
    pub(crate) fn address(&self, id: &NodeId) -> &str {
        self.node(id).map_or("?", |n| &n.address)
    }
}
