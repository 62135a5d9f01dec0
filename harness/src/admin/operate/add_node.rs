//! `add-node`: lets an empty node join a cluster.

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Consent, Step, join};
use slotproof_model::recipe::outcome::Goal;

use super::blacklist::{Answer, BLACKLISTED, wait_for_blacklists};
use super::{Run, change, destroy};
use crate::admin::audit::check::report;
use crate::admin::client::{Access, Peer};
use crate::admin::findings::{Findings, wait_for_agreement};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{
    AGREEMENT, Add, Console, JOINING, Member, Newcomer, Survey, bus_port, copies, within,
};
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Result, failed, readiness};

const BAN: &str = "A node is ignored for a minute after del-node or CLUSTER FORGET. If that is the cause, run \
                   this command again in a minute";

/// `add-node`: adds an empty node to a cluster. If the node has joined already, only missing steps
/// are done.
///
/// # Errors
/// When the cluster has faults, the node is not empty, or it does not join.
pub fn add_node(console: &mut dyn Console, wanted: &Add, access: &Access) -> Result<()> {
    let (node, entry) = (&wanted.node, &wanted.entry);
    console.step(format_args!("Adding node {node} to cluster {entry}"));
    change(console, |console, run| add(console, run, wanted, access))
}

fn add(console: &mut dyn Console, run: &mut Run, wanted: &Add, access: &Access) -> Result<String> {
    let (node, entry) = (&wanted.node, &wanted.entry);
    let first = Survey::take(entry, access)?;
    let new = Newcomer::ask(Peer::at(node, access)?)?;
    require_no_other_cluster(&first, &new, wanted)?;
    run.begin(console, &first, &[(new.id, node.clone())].into())?;
    let (mut survey, found) = wait_for_agreement(entry, access)?;
    report(console, &survey, &found, false);
    if !found.is_good() {
        return Err(failed(format!("the cluster is not in order: slotproof cluster fix {entry}")));
    }
    let new = Newcomer::ask(Peer::at(node, access)?)?;
    let replicates = survey.member(&new.id).map(|m| m.master);
    if let (Some(Some(old)), Some(name)) = (replicates, &wanted.master)
        && survey.find(name).map(|m| m.id) != Some(old)
    {
        let text = format!(
            "[ERR] Node {node} is part of this cluster already, as a replica of {}",
            survey.called(&old)
        );
        return Err(failed(text));
    }
    let master = match (&wanted.master, replicates.flatten()) {
        _ if !wanted.replica => None,
        (Some(name), _) => {
            let found = survey.find(name).filter(|m| m.is_master()).map(|m| m.id);
            Some(found.ok_or_else(|| failed(format!("[ERR] No such master ID {name}")))?)
        }
        (None, Some(_)) => None,
        (None, None) => {
            let master = survey.neediest_master(&new.id).map(|m| m.id);
            let master = master.ok_or_else(|| failed("the cluster has no master"))?;
            console.say(format_args!("Automatically selected master {}", survey.called(&master)));
            Some(master)
        }
    };
    let master = master.filter(|master| replicates.flatten() != Some(*master));
    let shard = survey.shards_of(master.as_slice());
    run.begin(console, &survey, &shard)?;
    copies::none_ahead(&survey, &run.before, |id| shard.contains_key(id))?;
    run.warn_of_last_copies(console, &survey);
    let host = survey.members.first().map(|it| it.id).filter(|_| replicates.is_none());
    let steps = join(new.id, host, master);
    if host.is_some() {
        survey.members.push(Member::at(node, access)?);
    } else {
        console.step(format_args!("{node} is part of this cluster already."));
        outlast_bans(&survey, new.id)?;
    }
    readiness::Needs::of_steps(&steps).require(&mut survey)?;
    run.unchecked.extend(readiness::after_steps(&mut survey, &steps)?.enforce(console)?);
    super::views::warn_of_setting(console, &mut survey, new.id)?;
    run.require(Goal::Joined(new.id));
    run.intent.goals.extend(master.map(|master| Goal::Follows(new.id, master)));
    send(console, &mut survey, &steps, false)?;
    Ok(if steps.is_empty() { "Nothing was left to do." } else { "New node added correctly." }.into())
}

/// Refuses a node of another cluster before the run watches it, which would take its slots for ours.
fn require_no_other_cluster(survey: &Survey, new: &Newcomer, Add { node, entry, .. }: &Add) -> Result<()> {
    let is_known = survey.member(&new.id).is_some() || survey.absent.iter().any(|it| it.id == new.id);
    let has_lone_entry =
        survey.absent.is_empty() && matches!(&survey.members[..], [one] if one.slots.is_empty());
    if is_known || new.is_fresh() {
        Ok(())
    } else if has_lone_entry {
        let (first, second) = (quote(entry), quote(node));
        Err(new.is_not_empty(&format!(
            "\nThe new node comes first: slotproof cluster add-node {first} {second}"
        )))
    } else if new.me.slots.is_empty() {
        Ok(())
    } else {
        Err(new.is_not_empty(""))
    }
}

/// Sends the steps with which a member of the survey joins. With `has_functions`, it gets the
/// functions of the cluster by replication.
pub(super) fn send(
    console: &mut dyn Console,
    survey: &mut Survey,
    steps: &[Step],
    has_functions: bool,
) -> Result<()> {
    for step in steps {
        let [new, other] = step.nodes();
        match step {
            Step::Meet(..) => meet(console, survey, new, other, has_functions)?,
            Step::AwaitEpoch(..) => await_epoch(survey, new, other)?,
            _ => {
                console.step_detail(format_args!("Configure node as replica of {}.", survey.called(&other)));
                destroy::send(survey, *step, Consent::Spare)?;
            }
        }
    }
    Ok(())
}

fn await_epoch(survey: &mut Survey, new: NodeId, master: NodeId) -> Result<()> {
    let knows_epoch = within(JOINING, || {
        let [epoch, _] = survey.peer(&master)?.epochs()?;
        let view = survey.peer(&new)?.view()?.saved.nodes;
        Ok(view.iter().any(|seen| seen.id == master && seen.config_epoch.0 == epoch))
    })?;
    let [new, master] = [new, master].map(|id| survey.called(&id));
    knows_epoch
        .then_some(())
        .ok_or_else(|| failed(format!("{new} does not hear of the config epoch of {master}")))
}

/// Fails if the cluster drops a node within a few heartbeats. A MEET gets past a ban, and the next
/// heartbeat that carries the ban removes the node again.
fn outlast_bans(survey: &Survey, id: NodeId) -> Result<()> {
    match within(AGREEMENT, || Ok(survey.again()?.members.iter().any(|it| it.seen(&id).is_none())))? {
        false => Ok(()),
        true => Err(failed(format!("the cluster has dropped {} again. {BAN}", survey.called(&id)))),
    }
}

/// Joins a node to a cluster, also if an earlier attempt was interrupted.
fn meet(
    console: &mut dyn Console,
    survey: &mut Survey,
    id: NodeId,
    host: NodeId,
    has_functions: bool,
) -> Result<()> {
    let node = survey.called(&id);
    let mut new = Newcomer::ask(Peer::at(&node, &survey.access)?)?;
    let stranger = |id| id != new.id && survey.member(&id).is_none();
    let begun =
        new.me.slots.is_empty() && new.me.master.is_none() && !new.view.iter().any(|n| stranger(n.id));
    if !new.is_empty()? || !begun {
        return Err(new.is_not_empty(""));
    }
    let ban = wait_for_blacklists(console, survey, id, &node)?;
    if ban == Answer::Listed {
        // Someone may have used the node meanwhile.
        return meet(console, survey, id, host, has_functions);
    }
    if !has_functions {
        functions(console, survey, &mut new.peer)?;
    }
    console.step_detail(format_args!("Send CLUSTER MEET to node {node} to make it join the cluster."));
    let (ip, port) = survey.peer(&host)?.for_meet()?;
    new.peer.command(&["CLUSTER", "MEET", &ip, &port.to_string(), &bus_port(survey, &host).to_string()])?;
    if survey.access.password.is_some() {
        new.be_admitted_by(survey.peer(&host)?)?;
    }
    // Older servers do not show their blacklist, and learn of the node when it ends.
    let joined = within(BLACKLISTED, || {
        let survey = survey.again()?;
        let known = survey.member(&id).is_some() && Findings::of_slots(&survey).agree();
        Ok(known && Reading::take(&mut new.peer)?.is_cluster_up() == Some(true))
    })?;
    if !joined {
        return Err(failed(format!(
            "{node} was told to join, but not all nodes know each other after {BLACKLISTED:?}. {BAN}"
        )));
    }
    if ban == Answer::Denied { outlast_bans(survey, id) } else { Ok(()) }
}

/// Copies the functions of the cluster to a new node, because every node must have them. Old
/// servers have no functions.
fn functions(console: &mut dyn Console, survey: &mut Survey, fresh: &mut Peer) -> Result<()> {
    let host = survey.members.first_mut().ok_or_else(|| failed("no node was asked"))?;
    let words = ["FUNCTION", "DUMP"];
    let dump = match host.peer.call(&words)? {
        Value::Bulk(dump) => dump,
        Value::Error(e) if e.starts_with("ERR unknown ") => return Ok(()),
        other => return Err(host.peer.unexpected(&words, &other)),
    };
    // A dump of at most 10 bytes contains only the version and the checksum. Or an earlier run has
    // copied the functions already.
    if dump.len() <= 10 || fresh.call(&words)? == Value::Bulk(dump.clone()) {
        return Ok(());
    }
    console.step(format_args!("Send FUNCTION RESTORE to {}", fresh.address()));
    let words: [&[u8]; 4] = [b"FUNCTION", b"RESTORE", &dump, b"REPLACE"];
    match fresh.call(&words)? {
        Value::Status(s) if s == "OK" => Ok(()),
        other => Err(fresh.unexpected(&["FUNCTION", "RESTORE"], &other)),
    }
}
