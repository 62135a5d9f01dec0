//! The state of a cluster from which a plan starts: how each node describes itself and the others.
//! It contains no connections, so recorded clusters can be planned too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slotproof_model::views::Setting;
use slotproof_model::{Flags, NodeId, SlotSet};

use crate::admin::manager::server::Server;
use crate::admin::manager::settings::Settings;
use crate::admin::manager::{Member, SavedViews, Seen, Survey};
use crate::admin::observe::{Policy, Reading};
use crate::admin::{Result, failed};

/// The greatest number of lineups of one plan. Each can have as many worlds as a uniform cluster.
pub(super) const MAX_LINEUPS: usize = 8;

/// What the protocol of a node depends on, beside its state.
pub(super) type Build<'a> = (&'static str, &'a [(&'static str, bool)], Settings);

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
    /// The values of the directives that the protocol reads, as far as it has reported them.
    pub(super) settings: Settings,
    /// What it has reported to the survey. `None` for saved views, and for a node that is down.
    pub(super) reading: Option<Arc<Reading>>,
    /// When its append-only file gets a write, if it has one.
    pub(super) policy: Policy,
    /// Its `cluster-linearizable`, if its shard has views or it is alone. Otherwise it is `No`.
    pub(super) views: Setting,
}

/// A cluster at one moment: all that the worlds of a plan are built from.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// Its nodes. Those that do not answer come last.
    pub nodes: Vec<Node>,
    /// The nodes that a world takes first where it has a choice.
    pub(super) preferred: BTreeSet<NodeId>,
}

impl Node {
    /// Whether it is a master.
    pub(crate) fn is_master(&self) -> bool {
        self.master.is_none()
    }

    /// Whether it follows the rules of linearizable shards.
    pub(super) fn has_views(&self) -> bool {
        self.views != Setting::No
    }

    /// Returns its settings, without those that have no effect under its rules.
    pub(super) fn effective_settings(&self) -> Settings {
        self.settings.under(&self.server.all_rules())
    }

    /// Only nodes of one kind may stand for one another in a small world.
    pub(super) fn kind(&self) -> Build<'_> {
        (self.server.rules, &self.server.switches, self.effective_settings())
    }

    /// Returns a field of INFO or CLUSTER INFO, if it has reported that.
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.reading.as_ref()?.field(name)
    }

    /// Reads the state, the jobs and the settings of a member.
    fn read(member: &mut Member) -> Result<Self> {
        let (reading, server) = member.read_setup()?;
        let mut node = Self::of(member, server, reading.number("cluster_current_epoch").unwrap_or(0));
        node.no_failover |= reading.unapplied_write().is_some() && member.flags.any(Flags::REPLICA);
        node.is_volatile = reading.has_aof() != Some(true);
        (node.settings, node.policy) = (member.facts.settings, member.facts.policy.unwrap_or_default());
        if reading.says("cluster_view_is_wanted", "1") && (reading.is_linearizable() || node.view.len() == 1)
        {
            node.views = if reading.says("cluster_view_is_auto", "1") { Setting::Auto } else { Setting::Yes };
        }
        Ok(Self { reading: Some(reading), ..node })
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
            settings: Settings::default(),
            reading: None,
            policy: Policy::default(),
            views: Setting::No,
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
            is_volatile: by.is_volatile,
            is_down: true,
            settings: Settings::default(),
            reading: None,
            policy: Policy::default(),
            views: Setting::No,
        }
    }
}

impl Snapshot {
    /// Asks all members of a survey in parallel.
    ///
    /// # Errors
    /// When a member does not answer, or its answer is invalid.
    pub fn read(survey: &mut Survey) -> Result<Self> {
        let (count, limit) = (survey.members.len(), survey.access.patience.saturating_mul(3));
        let nodes: Vec<Node> =
            survey.ask_each(limit, Node::read).into_iter().map(|(_, node)| node).collect::<Result<_>>()?;
        if nodes.len() < count {
            return Err(failed("a node did not answer in time"));
        }
        Ok(Self::with_absent(nodes, survey))
    }

    pub(super) fn of(nodes: Vec<Node>) -> Self {
        Self { nodes, preferred: BTreeSet::new() }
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
            return Self::of(nodes);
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
        Self::of(nodes)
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

    /// Returns the address of a node.
    pub(crate) fn address(&self, id: &NodeId) -> &str {
        self.node(id).map_or("?", |n| &n.address)
    }

    /// Returns a copy of the cluster for each kind of master with each kind of replica that such a master
    /// has. In each copy these nodes come first, so the worlds of all copies have each kind in each role.
    /// The second value counts the copies beyond [`MAX_LINEUPS`], which are left out.
    pub(super) fn lineups(&self) -> (Vec<Self>, usize) {
        let mut shards: BTreeMap<(Build<'_>, Option<Build<'_>>), BTreeSet<NodeId>> = BTreeMap::new();
        for replica in self.nodes.iter().filter(|n| !n.is_down) {
            if let Some(master) = replica.master.and_then(|id| self.node(&id)) {
                let kinds = (master.kind(), Some(replica.kind()));
                shards.entry(kinds).or_default().extend([master.id, replica.id]);
            }
        }
        let followed: BTreeSet<NodeId> = shards.values().flatten().copied().collect();
        let is_uniform = self.nodes.iter().filter(|n| !n.is_down).map(|n| n.kind());
        if is_uniform.collect::<BTreeSet<_>>().len() <= 1 {
            return (vec![self.clone()], 0);
        }
        for master in self.voters().filter(|n| !followed.contains(&n.id)) {
            shards.entry((master.kind(), None)).or_default().insert(master.id);
        }
        if shards.is_empty() {
            return (vec![self.clone()], 0);
        }
        let left_out = shards.len().saturating_sub(MAX_LINEUPS);
        let lineup = |preferred: BTreeSet<NodeId>| {
            let mut nodes = self.nodes.clone();
            nodes.sort_by_key(|n| (n.is_down, !preferred.contains(&n.id)));
            Self { nodes, preferred }
        };
        (shards.into_values().take(MAX_LINEUPS).map(lineup).collect(), left_out)
    }
}
