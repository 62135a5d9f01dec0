//! What the effects of a node's steps have set in its shell, and how property S16 compares that with
//! the node's state.
//!
//! A real node acts on effects: a timer runs only if an effect has armed it, and clients are routed
//! by the table that was published last. So does a node in a world. While the core is right, all of
//! this equals what the state implies, and a world stores nothing for it. A difference is stored with
//! the state, so that its consequences are explored too.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::compact::Gather;
use crate::config::Config;
use crate::input::{Input, Timer};
use crate::state::NodeState;
use crate::state::value::Renaming;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

/// What the executed effects have set.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Executed {
    pub(crate) timers: BTreeSet<Timer>,
    pub(crate) writes_stopped: bool,
    /// Whether a job has paused all writes.
    pub(crate) writes_paused: bool,
    /// The table with which clients are routed.
    pub(crate) routes: Version,
    /// What the replicas were told of this master's slots.
    pub(crate) told: Version,
    /// The node whose data is replicated.
    pub(crate) master: Option<NodeId>,
    /// Whether the shell would report the data of this replica as outdated.
    pub(super) outdated: bool,
    /// The cluster state, as the log has it.
    pub(super) state_ok: bool,
    /// The names for which the shell keeps connections and time stamps.
    pub(super) peers: BTreeSet<NodeId>,
    /// The peers that are FAIL, and have a time stamp for that.
    pub(super) failed: BTreeSet<NodeId>,
    /// The recent imports that have a time stamp, each with its source.
    pub(super) imports: BTreeSet<(Slot, NodeId)>,
}

/// The state from which the shell has made a table or a report.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum Version {
    /// The current state, or one that leads to an equal result.
    Current,
    Of(#[serde(deserialize_with = "NodeState::deserialize_unchecked")] Arc<NodeState>),
    /// It has made none.
    Missing,
}

impl Version {
    /// Returns the earlier state, if the shell still uses one.
    pub(crate) fn earlier(&self) -> Option<&NodeState> {
        if let Self::Of(state) = self { Some(state) } else { None }
    }
}

impl Executed {
    /// Returns what the effects must have set when a node has this state.
    pub(super) fn implied_by(state: &NodeState) -> Self {
        let me = state.myself();
        Self {
            timers: state.armed_timers().collect(),
            writes_stopped: state.successor().is_some(),
            writes_paused: state.jobs_pause_writes(),
            routes: Version::Current,
            told: Version::Current,
            master: me.master.filter(|_| me.is_replica()),
            outdated: state.is_outdated(),
            state_ok: state.state_ok(),
            peers: peers(state).collect(),
            failed: state.peers().iter().filter(|p| p.is_fail()).map(|p| p.id).collect(),
            imports: state.recent_imports().iter().map(|(&slot, &source)| (slot, source)).into_set(),
        }
    }

    /// Returns the shell of a process that has just read this state from its `nodes.conf`.
    pub(super) fn at_start(loaded: &NodeState) -> Self {
        let (timers, failed) = (BTreeSet::new(), BTreeSet::new());
        Self { timers, failed, routes: Version::Missing, master: None, ..Self::implied_by(loaded) }
    }

    /// Does what the shell does when it gives an input to a node with the state `before`.
    pub(super) fn begin_step(&mut self, before: &Arc<NodeState>, input: &Input) {
        if self.routes == Version::Current {
            self.routes = Version::Of(Arc::clone(before));
        }
        // The replicas of a node that starts or is promoted connect again, and then get a report.
        if self.told == Version::Current && before.is_master() && *input != Input::Start {
            // A master that has stopped all writes reports nothing, so it owes a report afterwards.
            let is_stopped = before.successor().is_some();
            self.told = if is_stopped { Version::Missing } else { Version::Of(Arc::clone(before)) };
        }
        match *input {
            Input::Timer(timer) => drop(self.timers.remove(&timer)),
            Input::Replicated { outdated, .. } => self.outdated = outdated,
            Input::ReplicaJoined => self.told = Version::Missing,
            _ => {}
        }
    }

    /// Gives what the shell keeps for a node in handshake to its real name.
    pub(super) fn rename(&mut self, from: NodeId, to: NodeId) {
        let name = |id: NodeId| if id == from { to } else { id };
        self.master = self.master.map(name);
        self.peers = self.peers.iter().copied().map(name).collect();
        self.failed = self.failed.iter().copied().map(name).collect();
        self.imports = self.imports.iter().map(|&(slot, source)| (slot, name(source))).into_set();
    }

    /// Ends a step that has led to the state `after`. Returns the shell if it differs from what this
    /// state implies.
    pub(super) fn end_step(mut self, after: &NodeState, config: &Config) -> Option<Self> {
        let implied = Self::implied_by(after);
        // The shell finds new peers in the table. One that gossip introduces as FAIL needs no stamp.
        self.failed.extend(implied.failed.difference(&self.peers));
        self.peers.extend(&implied.peers);
        // No step reads other stamps.
        self.failed.retain(|id| implied.failed.contains(id));
        self.imports.retain(|import| implied.imports.contains(import));
        if self.routes.earlier().is_some_and(|old| old.route_table(config) == after.route_table(config)) {
            self.routes = Version::Current;
        }
        let is_told = |old: &NodeState| old.own_slots().equals_but_for_epoch(&after.own_slots());
        if !after.reports_slots(&config.rules) || self.told.earlier().is_some_and(is_told) {
            self.told = Version::Current;
        }
        (self != implied).then_some(self)
    }

    /// Says in which way the shell differs from what a state implies. The sentence lacks its subject,
    /// which is the node.
    pub(crate) fn difference(
        &self,
        state: &NodeState,
        name: impl Fn(&NodeId) -> String,
        timer: impl Fn(Timer) -> String,
    ) -> String {
        let implied = Self::implied_by(state);
        let master = |master: Option<NodeId>| master.map_or("no node".into(), |id| name(&id));
        if self.writes_stopped != implied.writes_stopped {
            match implied.writes_stopped {
                true => "takes its writes for stopped, but no effect has stopped them".into(),
                false => "takes its writes for allowed, but an effect has stopped them".into(),
            }
        } else if self.writes_paused != implied.writes_paused {
            "and its effects disagree on whether a job has paused its writes".into()
        } else if let Some(&missing) = implied.timers.difference(&self.timers).next() {
            format!("waits for a timer that no effect has armed: {}", timer(missing))
        } else if let Some(&left) = self.timers.difference(&implied.timers).next() {
            format!("no longer waits for a timer that no effect has cancelled: {}", timer(left))
        } else if self.routes != Version::Current {
            "has new routes, but no effect has published them".into()
        } else if self.told != Version::Current {
            "has slots or open slots that no effect has reported to its replicas".into()
        } else if self.master != implied.master {
            format!("follows {}, but its effects replicate {}", master(implied.master), master(self.master))
        } else if self.outdated != implied.outdated {
            "and its effects disagree on whether its data is of another shard".into()
        } else if let Some(peer) = implied.failed.difference(&self.failed).next() {
            format!("has marked {} FAIL, but no effect has noted the time", name(peer))
        } else if let Some((slot, source)) = implied.imports.difference(&self.imports).next() {
            format!("has imported slot {slot} from {}, but no effect has noted the time", name(source))
        } else if let Some(peer) = self.peers.difference(&implied.peers).next() {
            format!("no longer knows {}, but no effect has dropped its connections", name(peer))
        } else {
            "has a new cluster state, but no effect has logged it".into()
        }
    }

    /// Returns the shell after exchangeable nodes have changed places.
    pub(crate) fn renamed(&self, way: &dyn Renaming) -> Self {
        let (name, node) = (|id| way.name(id), |state: &NodeState| state.renamed(way));
        let timer = |timer: &Timer| match *timer {
            Timer::ReportExpires { subject, reporter } => {
                Timer::ReportExpires { subject: name(subject), reporter: name(reporter) }
            }
            Timer::BlacklistExpires(id) => Timer::BlacklistExpires(name(id)),
            Timer::VoteExpires(id) => Timer::VoteExpires(name(id)),
            other => other,
        };
        let version = |it: &Version| it.earlier().map_or(it.clone(), |old| Version::Of(Arc::new(node(old))));
        Self {
            timers: self.timers.iter().map(timer).collect(),
            routes: version(&self.routes),
            told: version(&self.told),
            master: self.master.map(name),
            peers: self.peers.iter().copied().map(name).collect(),
            failed: self.failed.iter().copied().map(name).collect(),
            imports: self.imports.iter().map(|&(at, source)| (way.slot(at), name(source))).into_set(),
            ..*self
        }
    }
}

/// Returns the names of the other nodes in a table.
fn peers(state: &NodeState) -> impl Iterator<Item = NodeId> {
    state.peers().iter().map(|peer| peer.id).filter(|id| *id != state.me())
}
