//! Builds the small worlds for nodes that join or leave.

use slotproof_model::NodeId;
use slotproof_model::check::scenario::Options;
use slotproof_model::recipe::membership::{Role, Step, join, leave, leave_view_first};

use super::cast::Cast;
use super::crashes::{Crash, End, combinations};
use super::draft::{Draft, Key};
use super::report::Report;
use super::snapshot::Snapshot;
use super::strategy::Tool;
use super::trial::Trial;
use super::{Faults, Limits, Part, Way, doubts, study};
use crate::admin::client::Peer;
use crate::admin::findings::Findings;
use crate::admin::manager::{Add, Survey};
use crate::admin::{Result, failed, readiness};

/// What these worlds leave out.
const ELECTIONS: &str = "elections before the last command, which comes long before the node timeout";

/// A node that joins.
#[derive(Clone, Debug)]
pub(super) struct Joiner {
    pub(super) id: NodeId,
    /// The node that it meets first.
    pub(super) host: NodeId,
    /// The master that it will replicate.
    pub(super) master: Option<NodeId>,
}

/// A node that leaves.
#[derive(Clone, Debug)]
pub(super) struct Leaver {
    pub(super) id: NodeId,
    /// Whether a new node takes its place, so that the shard keeps its number of copies.
    pub(super) is_replaced: bool,
    /// The nodes of its shard without a link to their master. They may lack all keys.
    pub(super) unlinked: Vec<NodeId>,
}

/// Plans `add-node`.
///
/// # Errors
/// When the node is not empty or knows other nodes, or there is no such master.
pub(super) fn add(survey: &mut Survey, wanted: &Add, limits: &Limits, way: Way) -> Result<Report> {
    let mut new = Survey::take(&wanted.node, &survey.access)?;
    let joiner = new.members.first_mut().ok_or_else(|| failed("no node answers"))?;
    let (id, node) = (joiner.id, joiner.address());
    if survey.member(&id).is_some() {
        return Err(failed(format!("{node} is part of this cluster already")));
    }
    if joiner.view.len() > 1 || !joiner.slots.is_empty() || has_keys(&mut joiner.peer)? {
        return Err(failed(format!("{node} has keys or slots, or knows other nodes: it would be refused")));
    }
    let host = survey.members.first().map(|m| m.id).ok_or_else(|| failed("no node answers"))?;
    let master = match &wanted.master {
        Some(name) => {
            let found = survey.find(name).filter(|m| m.is_master());
            Some(found.ok_or_else(|| failed(format!("there is no master {name}")))?.id)
        }
        None if wanted.replica => survey.neediest_master(&id).map(|m| m.id),
        None => None,
    };
    let mut snapshot = Snapshot::read(survey)?;
    snapshot.nodes.extend(Snapshot::read(&mut new)?.nodes);
    survey.members.append(&mut new.members);
    let mut notes = doubts::notes(&snapshot, survey, &Findings::of_setup(survey));
    notes.warnings.extend(readiness::after_steps(survey, &join(id, Some(host), master))?.into_warnings()?);
    study::answer(&snapshot, &survey.entry, &[Box::new(Joiner { id, host, master })], (limits, way), notes)
}

/// Whether a node has keys, also ones that it hides because it does not own their slots.
fn has_keys(node: &mut Peer) -> Result<bool> {
    Ok(node.shown_keys()? > 0 || node.hidden_keys()? > 0 || node.further_database()?.is_some())
}

/// Returns a world without faults, and one for each kind of fault. `copies` are the master of the
/// key and its replicas, if the change empties one of them.
fn trials(quiet: &Draft<'_>, faults: Faults, copies: &[NodeId]) -> Vec<Trial> {
    let mut trials = vec![Trial::new("", quiet)];
    let running: Vec<NodeId> = quiet.cast.nodes.iter().filter(|n| !n.is_down).map(|n| n.id).collect();
    let restart = Crash::new(("any", End::Restart), running.clone(), "a node crashes and restarts at once");
    let death = |id: NodeId| match quiet.cast.nodes.iter().find(|n| n.id == id && copies.first() == Some(&id))
    {
        Some(master) => Crash::new(
            ("master", End::Death),
            vec![id],
            format!("its master {} fails permanently", master.address),
        ),
        None => Crash::new(("any", End::Death), vec![id], "a node fails permanently"),
    };
    let all: Vec<Crash> =
        [Crash::of_operator(), restart].into_iter().chain(running.into_iter().map(death)).collect();
    for crashes in combinations(&all, faults.crashes) {
        // The commands take less time than the node timeout, so they end before any election.
        let mut draft = quiet.with_unnoticed(&crashes);
        let dead = crashes.victims(End::Death);
        if draft.keys.iter().any(|key| dead.iter().any(|id| quiet.cast.name(id) == key.at)) {
            // Clients miss the key until an election, so the question is only whether a copy is left.
            draft.outsider = None;
            // Without the change, the key would be lost too.
            if copies.iter().all(|id| dead.contains(id)) {
                draft.keys.clear();
            }
        }
        trials.extend(Trial::of_crashes(&crashes, &draft, &[]));
    }
    trials.extend(faults.power(quiet, ""));
    trials.extend(faults.cut(quiet));
    trials.push(Trial::late_heartbeat(quiet));
    trials
}

/// Returns the cast of these nodes. The first one joins or leaves.
fn cast<'a>(snapshot: &'a Snapshot, ids: &[NodeId], way: &Way) -> Cast<'a> {
    let by_role = way.by_role.then(|| Cast::of_members(snapshot, ids, ids, ids.first().copied()));
    by_role.flatten().unwrap_or_else(|| Cast::new(snapshot, ids, |_| 0))
}

/// Returns the lines of those steps whose nodes are in the cast.
fn script(cast: &Cast<'_>, steps: &[Step], way: &Way) -> Vec<String> {
    let is_cast = |step: &&Step| step.nodes().iter().all(|id| cast.nodes.iter().any(|n| n.id == *id));
    steps
        .iter()
        .filter(is_cast)
        .map(|step| step.line(&|id| cast.name(id), way.tool == Tool::Slotproof))
        .collect()
}

/// Returns a key of some master, so that a loss of keys is noticed.
fn a_key(cast: &Cast<'_>, is_wanted: impl Fn(&NodeId) -> bool) -> Vec<Key> {
    let owners = cast.nodes.iter().filter(|n| is_wanted(&n.id));
    let found = owners.filter_map(|n| Some((cast.owned_by(&n.id)?, cast.name(&n.id)))).next();
    found.map(|(slot, at)| Key { name: "key", slot, at, exists: true }).into_iter().collect()
}

impl Part for Joiner {
    fn sentence(&self, snapshot: &Snapshot) -> String {
        let role =
            self.master.map_or(String::new(), |m| format!(" as a replica of {}", snapshot.address(&m)));
        format!("{} joins{role}: it meets {}", snapshot.address(&self.id), snapshot.address(&self.host))
    }

    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial> {
        let mut ids = vec![self.id, self.host];
        ids.extend(self.master);
        ids.extend(snapshot.voters().map(|n| n.id).find(|id| !ids.contains(id)));
        let cast = cast(snapshot, &ids, way);
        let new = cast.name(&self.id);
        let script = script(&cast, &join(self.id, Some(self.host), self.master), way);
        let keys = a_key(&cast, |id| *id != self.id);
        let draft = Draft {
            script,
            keys,
            properties: vec!["L1", "L2"],
            outsider: Some(new),
            switched_off: repeated_meet(snapshot),
            rules: way.rules,
            ..Draft::new(&cast, "A node joins.")
        };
        trials(&draft.with_views().unwrap_or(draft), faults, &[])
    }

    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)> {
        super::part::hardened(snapshot, way).into_iter().collect()
    }

    fn delays_left_out(&self, snapshot: &Snapshot, _: &Way) -> Vec<&'static str> {
        delays_left_out(snapshot)
    }

    fn left_out(&self, snapshot: &Snapshot, _: u8, _: &Way) -> Vec<&'static str> {
        left_out(snapshot)
    }
}

/// Returns the switch with which Valkey repeats a MEET, if some node has it. That happens only after the
/// node timeout, and the commands take less time. A world with it is a hundred times as large.
fn repeated_meet(snapshot: &Snapshot) -> Vec<&'static str> {
    let is_on = snapshot.nodes.iter().any(|n| n.server.all_rules().one_sided_peers_get_meet);
    is_on.then_some("one_sided_peers_get_meet").into_iter().collect()
}

fn left_out(snapshot: &Snapshot) -> Vec<&'static str> {
    let has_lone_master = snapshot.voters().any(|n| snapshot.replica_of(&n.id).is_none());
    [ELECTIONS].into_iter().chain(has_lone_master.then_some(super::harmful::LONE_MASTER)).collect()
}

fn delays_left_out(snapshot: &Snapshot) -> Vec<&'static str> {
    let meet =
        "the MEET that Valkey repeats after the node timeout, if only one of two nodes knows the other";
    ["a slow replica"].into_iter().chain(repeated_meet(snapshot).first().map(|_| meet)).collect()
}

impl Part for Leaver {
    fn sentence(&self, snapshot: &Snapshot) -> String {
        match snapshot.node(&self.id).map_or(("?", false), |n| (&n.address, n.is_down)) {
            (node, false) => format!("{node} leaves: all other nodes forget it, and it is reset"),
            (node, true) => format!("{node}, which does not answer, leaves: all other nodes forget it"),
        }
    }

    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial> {
        let mut ids = vec![self.id];
        let running = || snapshot.nodes.iter().filter(|n| !n.is_down);
        let roles = running().map(|n| Role { id: n.id, master: n.master, has_slots: !n.slots.is_empty() });
        let mut steps = leave(self.id, &Vec::from_iter(roles)).unwrap_or_default();
        // One replica of a master that leaves stands for all of them.
        ids.extend(
            steps.first().filter(|it| matches!(it, Step::Replicate(..))).iter().flat_map(|it| it.nodes()),
        );
        let master = running().find(|n| n.id == self.id).and_then(|n| n.master);
        let master = snapshot.voters().map(|n| n.id).find(|id| Some(*id) == master);
        let sibling = running().find(|n| {
            master.is_some() && n.master == master && n.id != self.id && !self.unlinked.contains(&n.id)
        });
        ids.extend(master.into_iter().chain(sibling.map(|n| n.id)));
        let others = Vec::from_iter(snapshot.voters().map(|n| n.id).filter(|id| !ids.contains(id)));
        ids.extend(others.iter().take(if ids.len() == 1 { 2 } else { 1 }));
        if self.is_replaced {
            // The command takes its order from a later survey, so that of this one means nothing.
            let roles = cast(snapshot, &ids, &Way { by_role: true, ..Way::default() });
            for forgets in steps.chunk_by_mut(|a, b| matches!((a, b), (Step::Forget(..), Step::Forget(..)))) {
                forgets.sort_by_key(|step| roles.name(&step.nodes()[0]));
            }
        }
        let cast = cast(snapshot, &ids, way);
        let leaver = cast.name(&self.id);
        if let Some(master) = master.filter(|id| snapshot.node(id).is_some_and(|it| it.has_views())) {
            leave_view_first(&mut steps, master, self.id);
        }
        let script = script(&cast, &steps, way);
        let keys = a_key(&cast, |id| master.map_or(*id != self.id, |master| master == *id));
        let draft = Draft {
            script,
            keys,
            properties: vec!["L1", "L7"],
            outsider: Some(leaver.clone()),
            forgotten: vec![leaver],
            options: Options { blacklist_outlasts_messages: true, ..Options::default() },
            switched_off: repeated_meet(snapshot),
            rules: way.rules,
            ..Draft::new(&cast, "A node leaves.")
        };
        let draft = draft.with_views().unwrap_or(draft);
        let own = master.and((!self.is_replaced).then_some(self.id));
        trials(&draft, faults, &Vec::from_iter([master, sibling.map(|n| n.id), own].into_iter().flatten()))
    }

    fn other_ways(&self, _: &Snapshot, _: &Way) -> Vec<(String, Way)> {
        Vec::new()
    }

    fn delays_left_out(&self, snapshot: &Snapshot, _: &Way) -> Vec<&'static str> {
        delays_left_out(snapshot)
    }

    fn left_out(&self, snapshot: &Snapshot, _: u8, _: &Way) -> Vec<&'static str> {
        left_out(snapshot)
    }
}
