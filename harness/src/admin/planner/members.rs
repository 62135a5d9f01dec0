//! Builds the small worlds for nodes that join or leave.

use std::io;

use slotproof_model::NodeId;
use slotproof_model::check::scenario::Options;

use super::cast::Cast;
use super::cluster::Cluster;
use super::crashes::{Crash, End, combinations};
use super::draft::{Draft, Key};
use super::report::Report;
use super::strategy::Tool;
use super::trial::Trial;
use super::{Faults, Limits, Part, Way, doubts, study};
use crate::admin::manager::{Add, Survey};
use crate::admin::reshard::Peer;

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
}

/// Plans `add-node`.
///
/// # Errors
/// When the node is not empty or knows other nodes, or there is no such master.
pub(super) fn add(survey: &mut Survey, wanted: &Add, limits: &Limits, way: Way) -> io::Result<Report> {
    let mut new = Survey::take(&wanted.node, &survey.access)?;
    let joiner = new.members.first_mut().ok_or_else(|| io::Error::other("no node answers"))?;
    let (id, node) = (joiner.id, joiner.address());
    if survey.member(&id).is_some() {
        return Err(io::Error::other(format!("{node} is part of this cluster already")));
    }
    if joiner.view.len() > 1 || !joiner.slots.is_empty() || has_keys(&mut joiner.peer)? {
        return Err(io::Error::other(format!(
            "{node} has keys or slots, or knows other nodes: it would be refused"
        )));
    }
    let host = survey.members.first().map(|m| m.id).ok_or_else(|| io::Error::other("no node answers"))?;
    let master = match &wanted.master {
        Some(name) => {
            let found = survey.find(name).filter(|m| m.is_master());
            Some(found.ok_or_else(|| io::Error::other(format!("there is no master {name}")))?.id)
        }
        None if wanted.replica => survey.neediest_master(&id).map(|m| m.id),
        None => None,
    };
    let (mut snapshot, mut facts) = Cluster::read(survey)?;
    let (joining, of_joiner) = Cluster::read(&mut new)?;
    snapshot.nodes.extend(joining.snapshot.nodes);
    snapshot.settings.extend(joining.settings);
    facts.extend(of_joiner);
    let notes = doubts::notes(&snapshot, &facts);
    study::answer(&snapshot, &survey.entry, &[Box::new(Joiner { id, host, master })], (limits, way), notes)
}

/// Whether a node has keys, also ones that it hides because it does not own their slots.
fn has_keys(node: &mut Peer) -> io::Result<bool> {
    Ok(node.shown_keys()? > 0 || node.hidden_keys()? > 0)
}

/// Returns a world without faults, and one for each kind of fault.
fn trials(quiet: &Draft<'_>, faults: Faults) -> Vec<Trial> {
    let mut trials = vec![Trial::new("", quiet)];
    let running: Vec<NodeId> = quiet.cast.nodes.iter().filter(|n| !n.is_down).map(|n| n.id).collect();
    let restart = Crash::new(("any", End::Restart), running.clone(), "a node crashes and restarts at once");
    let death = |id: NodeId| Crash::new(("any", End::Death), vec![id], "a node fails permanently");
    let all: Vec<Crash> =
        [Crash::of_operator(), restart].into_iter().chain(running.into_iter().map(death)).collect();
    for crashes in combinations(&all, faults.crashes) {
        // The commands take less time than the node timeout, so they end before any election.
        let mut draft = quiet.with_unnoticed(&crashes);
        // The key shows what the change does to the data of the nodes that are left.
        let dead: Vec<String> = crashes.victims(End::Death).iter().map(|id| quiet.cast.name(id)).collect();
        draft.keys.retain(|key| !dead.contains(&key.at));
        trials.extend(Trial::of_crashes(&crashes, &draft, &[]));
    }
    trials.extend(faults.power(quiet, ""));
    trials.extend(faults.cut(quiet));
    trials.push(Trial::late_heartbeat(quiet));
    trials
}

/// Returns a key of some master, so that a loss of keys is noticed.
fn a_key(cast: &Cast<'_>, not: &NodeId) -> Vec<Key> {
    let owners = cast.nodes.iter().filter(|n| n.id != *not);
    let found = owners.filter_map(|n| Some((cast.owned_by(&n.id)?, cast.name(&n.id)))).next();
    found.map(|(slot, at)| Key { name: "key", slot, at, exists: true }).into_iter().collect()
}

impl Part for Joiner {
    fn sentence(&self, snapshot: &Cluster) -> String {
        let role =
            self.master.map_or(String::new(), |m| format!(" as a replica of {}", snapshot.address(&m)));
        format!("{} joins{role}: it meets {}", snapshot.address(&self.id), snapshot.address(&self.host))
    }

    fn trials(&self, snapshot: &Cluster, faults: Faults, way: &Way) -> Vec<Trial> {
        let mut ids = vec![self.id, self.host];
        ids.extend(self.master);
        ids.extend(snapshot.voters().map(|n| n.id).find(|id| !ids.contains(id)));
        let cast = Cast::new(snapshot, &ids, |_| 0);
        let (new, host) = (cast.name(&self.id), cast.name(&self.host));
        let mut script = vec![format!("{new}: MEET {host}")];
        if let Some(master) = &self.master {
            let master = cast.name(master);
            let epoch = match way.tool {
                Tool::Slotproof => format!(" && {new}.sees({master}).epoch == {master}.epoch"),
                _ => String::new(),
            };
            script.push(format!("wait {new}.up && {master}.up && {new}.sees({master}).known && {master}.sees({new}).known{epoch}"
            ));
            script.push(format!("{new}: REPLICATE {master}"));
        }
        let keys = a_key(&cast, &self.id);
        let draft = Draft {
            script,
            keys,
            properties: vec!["L1", "L2"],
            outsider: Some(new),
            switched_off: repeated_meet(snapshot),
            rules: way.rules,
            ..Draft::new(&cast, "A node joins.")
        };
        trials(&draft, faults)
    }

    fn other_ways(&self, snapshot: &Cluster, way: &Way) -> Vec<(String, Way)> {
        super::part::hardened(snapshot, way).into_iter().collect()
    }

    fn delays_left_out(&self, snapshot: &Cluster, _: &Way) -> Vec<&'static str> {
        delays_left_out(snapshot)
    }

    fn left_out(&self, _: &Cluster, _: u8, _: &Way) -> Vec<&'static str> {
        vec![ELECTIONS]
    }
}

/// Returns the switch with which Valkey repeats a MEET, if some node has it. That happens only after the
/// node timeout, and the commands take less time. A world with it is a hundred times as large.
fn repeated_meet(snapshot: &Cluster) -> Vec<&'static str> {
    let is_on = snapshot.nodes.iter().any(|n| n.server.all_rules().one_sided_peers_get_meet);
    is_on.then_some("one_sided_peers_get_meet").into_iter().collect()
}

fn delays_left_out(snapshot: &Cluster) -> Vec<&'static str> {
    let meet =
        "the MEET that Valkey repeats after the node timeout, if only one of two nodes knows the other";
    ["a slow replica"].into_iter().chain(repeated_meet(snapshot).first().map(|_| meet)).collect()
}

impl Part for Leaver {
    fn sentence(&self, snapshot: &Cluster) -> String {
        match snapshot.node(&self.id).map_or(("?", false), |n| (&n.address, n.is_down)) {
            (node, false) => format!("{node} leaves: all other nodes forget it, and it is reset"),
            (node, true) => format!("{node}, which does not answer, leaves: all other nodes forget it"),
        }
    }

    fn trials(&self, snapshot: &Cluster, faults: Faults, way: &Way) -> Vec<Trial> {
        let mut ids = vec![self.id];
        let follower = snapshot.replica_of(&self.id).map(|n| n.id);
        ids.extend(follower);
        ids.extend(snapshot.voters().map(|n| n.id).take(2));
        let cast = Cast::new(snapshot, &ids, |_| 0);
        let leaver = cast.name(&self.id);
        let others = cast.others(&[self.id]);
        let mut script = Vec::new();
        if let (Some(replica), Some(master)) = (follower, snapshot.voters().next()) {
            script.push(format!("{}: REPLICATE {}", cast.name(&replica), cast.name(&master.id)));
        }
        script.extend(others.iter().map(|node| format!("{node}?: FORGET {leaver}")));
        if snapshot.node(&self.id).is_some_and(|n| !n.is_down) {
            script.push(format!("{leaver}: RESET SOFT"));
        }
        let keys = a_key(&cast, &self.id);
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
        trials(&draft, faults)
    }

    fn other_ways(&self, _: &Cluster, _: &Way) -> Vec<(String, Way)> {
        Vec::new()
    }

    fn delays_left_out(&self, snapshot: &Cluster, _: &Way) -> Vec<&'static str> {
        delays_left_out(snapshot)
    }

    fn left_out(&self, _: &Cluster, _: u8, _: &Way) -> Vec<&'static str> {
        vec![ELECTIONS]
    }
}
