//! `create`: makes a cluster of empty nodes. The role of each node is planned before anything is
//! sent. With this plan, a later run recognises what an interrupted run has done, and finishes it.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::recipe::membership::{Consent, Step};
use slotproof_model::recipe::outcome::Goal;
use slotproof_model::{Epoch, NodeId, SLOTS, SavedNode, SlotSet};

use super::{Run, change, destroy};
use crate::admin::audit::check;
use crate::admin::client::{Access, Peer};
use crate::admin::manager::layout::{Roles, offending, roles, shares};
use crate::admin::manager::{
    Console, JOINING, Member, Newcomer, Survey, accepted, ranges_text, set_of, within,
};
use crate::admin::observe::Reading;
use crate::admin::{Error, Result, failed, readiness};

/// The cluster to create.
#[derive(Clone, Debug, Default)]
pub struct Create {
    /// The addresses of the nodes, `host:port`.
    pub nodes: Vec<String>,
    /// The number of replicas for each master.
    pub replicas: usize,
    /// Whether all questions are answered with yes.
    pub yes: bool,
}

/// The slots and the master that each node is to have.
struct Plan<'a> {
    roles: &'a Roles,
    slots: BTreeMap<NodeId, SlotSet>,
    masters: BTreeMap<NodeId, NodeId>,
}

impl<'a> Plan<'a> {
    fn new(nodes: &[Newcomer], roles: &'a Roles, shares: &[(u16, u16)]) -> Self {
        let set = |&(first, last): &(u16, u16)| set_of(first..=last);
        let slots = roles.masters.iter().zip(shares).map(|(&i, share)| (nodes[i].id, set(share))).collect();
        let masters = roles.replicas.iter().map(|&(i, master)| (nodes[i].id, nodes[master].id)).collect();
        Self { roles, slots, masters }
    }

    fn has_its_slots(&self, node: &SavedNode) -> bool {
        match self.slots.get(&node.id) {
            Some(slots) => node.slots == *slots,
            None => node.slots.is_empty(),
        }
    }

    fn has_its_master(&self, node: &SavedNode) -> bool {
        node.master == self.masters.get(&node.id).copied()
    }

    /// Returns a step for each replica that does not have its master yet.
    fn replications(&self, nodes: &[Newcomer]) -> Vec<Step> {
        let missing = self.roles.replicas.iter().filter(|(i, _)| !self.has_its_master(&nodes[*i].me));
        missing.map(|&(i, master)| Step::Replicate(nodes[i].id, nodes[master].id)).collect()
    }

    fn knows_all(&self, view: &[SavedNode]) -> bool {
        view.len() == self.slots.len() + self.masters.len()
    }

    /// Says why no interrupted run of this plan can have left a node like this. Returns `None` if
    /// one can.
    fn differs(&self, node: &Newcomer) -> Option<String> {
        if node.open {
            return Some("it has open slots".into());
        }
        node.view.iter().find_map(|seen| {
            let known = self.slots.contains_key(&seen.id) || self.masters.contains_key(&seen.id);
            match () {
                () if !known => Some(format!("it knows {}, which is not among the nodes", seen.id)),
                () if !seen.slots.is_empty() && !self.has_its_slots(seen) => {
                    Some(format!("{} has the slots {} there", seen.id, ranges_text(&seen.slots)))
                }
                () if seen.master.is_some() && !self.has_its_master(seen) => {
                    Some(format!("{} replicates another node there", seen.id))
                }
                () => None,
            }
        })
    }
}

/// Creates a cluster.
///
/// # Errors
/// When a node cannot be used, the plan is not accepted, or a node refuses.
pub fn create(console: &mut dyn Console, wanted: &Create, access: &Access) -> Result<()> {
    change(console, |console, run| {
        let ask = |address: &String| {
            Newcomer::ask(Peer::at(address, access)?).and_then(|_| Member::at(address, access))
        };
        let members = wanted.nodes.iter().map(ask).collect::<Result<_>>()?;
        let entry = wanted.nodes.first().cloned().unwrap_or_default();
        let mut survey = Survey::of_members(&entry, access, members);
        run.begin_with_all(console, &survey)?;
        form(console, run, &mut survey, wanted)?;
        check(console, &survey.entry, access, false)?;
        if !console.is_verbose() {
            // Scripts that were written for `redis-cli` look for this line.
            console.ok(format_args!("All {SLOTS} slots covered."));
        }
        Ok("The cluster is created.".into())
    })
}

fn form(console: &mut dyn Console, run: &mut Run, survey: &mut Survey, wanted: &Create) -> Result<()> {
    let mut nodes: Vec<Newcomer> = Vec::with_capacity(wanted.nodes.len());
    for address in &wanted.nodes {
        let node = Newcomer::ask(Peer::at(address, &survey.access)?)?;
        if nodes.iter().any(|n| n.id == node.id) {
            return Err(failed(format!("[ERR] Node {address} is named twice.")));
        }
        nodes.push(node);
    }
    let named: BTreeSet<NodeId> = nodes.iter().map(|n| n.id).collect();
    for node in &mut nodes {
        if !node.is_empty()? || node.view.iter().any(|seen| !named.contains(&seen.id)) {
            return Err(node.is_not_empty(""));
        }
    }
    let (count, replicas) = (nodes.len(), wanted.replicas);
    let masters = replicas.checked_add(1).map_or(0, |each| count / each);
    if masters < 3 {
        let needed = replicas.saturating_add(1).saturating_mul(3);
        return Err(failed(format!(
            "*** ERROR: Invalid configuration for cluster creation.\n*** Redis Cluster requires at least 3 master nodes.\n*** This \
             is not possible with {count} nodes and {replicas} replicas per node.\n*** At least {needed} nodes are required."
        )));
    }
    if masters > usize::from(SLOTS) {
        return Err(failed(format!("{masters} masters are more than there are slots")));
    }
    console.step_detail(format_args!("Performing hash slots allocation on {count} nodes..."));
    let hosts: Vec<&str> = nodes.iter().map(|n| n.ip.as_str()).collect();
    let roles = roles(&hosts, masters);
    let shares = shares(masters);
    for (i, (first, last)) in shares.iter().enumerate() {
        console.detail(format_args!("Master[{i}] -> Slots {first} - {last}"));
    }
    for (replica, master) in &roles.replicas {
        let (replica, master) = (nodes[*replica].peer.address(), nodes[*master].peer.address());
        console.detail(format_args!("Adding replica {replica} to {master}"));
    }
    if !console.is_verbose() {
        outline(console, &nodes, &roles, &shares);
    }
    if !roles.replicas.is_empty() {
        console.step_detail(format_args!("Trying to optimize slaves allocation for anti-affinity"));
        if offending(&hosts, &roles) == (0, 0) {
            console.ok_detail(format_args!("Perfect anti-affinity obtained!"));
        } else {
            console.warn(format_args!("Some slaves are in the same host as their master"));
        }
    }
    show(console, &nodes, &roles, &shares);
    let plan = Plan::new(&nodes, &roles, &shares);
    for node in nodes.iter().filter(|n| !n.is_fresh()) {
        if let Some(why) = plan.differs(node) {
            let why =
                format!("\nAn interrupted run of this command did not leave it like this either: {why}.");
            return Err(node.is_not_empty(&why));
        }
    }
    let begun = nodes.iter().filter(|n| !n.is_fresh()).count();
    if begun > 0 {
        console.step(format_args!(
            "An interrupted run has configured {begun} of these nodes already. Only the missing steps are done."
        ));
    }
    let mut needs = readiness::Needs::of_steps(&plan.replications(&nodes));
    plan.slots.keys().for_each(|id| needs.sends(*id, &["cluster|addslots"]));
    nodes.iter().for_each(|node| needs.sends(node.id, &["cluster|set-config-epoch"]));
    nodes.iter().skip(1).for_each(|node| needs.sends(node.id, &["cluster|meet"]));
    needs.require(survey)?;
    readiness::after_steps(survey, &plan.replications(&nodes))?.enforce(console)?;
    if !accepted(console, wanted.yes, "Can I set the above configuration? (type 'yes' to accept): ")? {
        return Err(failed("the configuration was not accepted: nothing was done"));
    }
    run.require(Goal::InOrder);
    plan.masters.iter().for_each(|(replica, master)| run.require(Goal::Follows(*replica, *master)));
    configure(console, survey, &mut nodes, &plan)
}

/// Prints a line for each of the first shards.
fn outline(console: &mut dyn Console, nodes: &[Newcomer], roles: &Roles, shares: &[(u16, u16)]) {
    const MAX_LISTED: usize = 6;
    let shards = Vec::from_iter(roles.masters.iter().zip(shares).map(|(&master, (first, last))| {
        let replicas = roles.replicas.iter().filter(|it| it.1 == master);
        let replicas =
            String::from_iter(replicas.map(|it| format!(", replica {}", nodes[it.0].peer.address())));
        format!("slots {first}-{last}: master {}{replicas}", nodes[master].peer.address())
    }));
    let lines = crate::text::list("Creating these shards takes a few seconds", &shards, MAX_LISTED);
    console.say(format_args!("{}", lines.join("\n")));
}

fn show(console: &mut dyn Console, nodes: &[Newcomer], roles: &Roles, shares: &[(u16, u16)]) {
    for (&i, &(first, last)) in roles.masters.iter().zip(shares) {
        let set = set_of(first..=last);
        console.detail(format_args!(
            "M: {} {}\n   slots:{} ({} slots) master",
            nodes[i].id,
            nodes[i].peer.address(),
            ranges_text(&set),
            set.len()
        ));
    }
    for &(i, master) in &roles.replicas {
        console.detail(format_args!(
            "S: {} {}\n   replicates {}",
            nodes[i].id,
            nodes[i].peer.address(),
            nodes[master].id
        ));
    }
}

/// Does the missing steps. Slots are assigned before epochs, and epochs before the first MEET, so
/// that a later run can recognise an interrupted one.
fn configure(
    console: &mut dyn Console,
    survey: &mut Survey,
    nodes: &mut [Newcomer],
    plan: &Plan<'_>,
) -> Result<()> {
    go_on(console)?;
    for node in nodes.iter_mut().filter(|n| n.me.slots.is_empty()) {
        let Some(slots) = plan.slots.get(&node.id) else { continue };
        let slots: Vec<String> = slots.iter().map(|s| u16::from(s).to_string()).collect();
        let words: Vec<&str> =
            ["CLUSTER", "ADDSLOTS"].into_iter().chain(slots.iter().map(String::as_str)).collect();
        node.peer.command(&words)?;
        go_on(console)?;
    }
    console.step(format_args!("Nodes configuration updated"));
    console.step(format_args!("Assign a different config epoch to each node"));
    for (i, node) in nodes.iter_mut().enumerate() {
        if node.view.len() == 1 && node.me.config_epoch == Epoch::ZERO {
            node.peer.command(&["CLUSTER", "SET-CONFIG-EPOCH", &(i + 1).to_string()])?;
            go_on(console)?;
        }
    }
    console.step(format_args!("Sending CLUSTER MEET messages to join the cluster"));
    let [first, others @ ..] = nodes else { return Ok(()) };
    let (port, cport) = (first.peer.port.to_string(), first.me.address.cport.to_string());
    for node in others {
        let knows = |view: &[SavedNode], id| view.iter().any(|seen| seen.id == id);
        if !knows(&node.view, first.id) || !knows(&first.view, node.id) {
            node.peer.command(&["CLUSTER", "MEET", &first.ip, &port, &cport])?;
            if survey.access.password.is_some() {
                node.be_admitted_by(&mut first.peer)?;
            }
            go_on(console)?;
        }
    }
    console.say(format_args!("Waiting for the cluster to join"));
    wait(console, nodes, "learn all nodes and their slots", |node| {
        let seen = node.peer.view()?.saved.nodes;
        Ok(plan.knows_all(&seen) && seen.iter().all(|n| plan.has_its_slots(n)))
    })?;
    for step in plan.replications(nodes) {
        destroy::send(survey, step, Consent::Spare)?;
        go_on(console)?;
    }
    wait(console, nodes, "learn the master of each replica", |node| {
        Ok(node.peer.view()?.saved.nodes.iter().all(|n| plan.has_its_master(n)))
    })?;
    wait(console, nodes, "report that the cluster is ok", |node| {
        Ok(Reading::take(&mut node.peer)?.is_cluster_up() == Some(true))
    })
}

/// Returns an error if the operator asked to stop.
fn go_on(console: &mut dyn Console) -> Result<()> {
    if console.stopped() {
        let text = "stopped: the nodes are not a cluster yet. To go on: run this command again, with the same nodes in the same order";
        return Err(Error::Interrupted(text.into()));
    }
    Ok(())
}

fn wait(
    console: &mut dyn Console,
    nodes: &mut [Newcomer],
    what: &str,
    so: impl Fn(&mut Newcomer) -> Result<bool>,
) -> Result<()> {
    for node in nodes {
        let in_time = within(JOINING, || {
            go_on(console)?;
            so(node)
        })?;
        if !in_time {
            return Err(failed(format!("{} did not {what} within {JOINING:?}", node.peer.address())));
        }
    }
    Ok(())
}
