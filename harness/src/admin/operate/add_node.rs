//! `add-node`: lets an empty node join a cluster.

use std::io;

use slotproof_model::NodeId;

use super::blacklist::{BLACKLISTED, wait_for_blacklists};
use crate::admin::manager::health::report;
use crate::admin::manager::{
    Add, Console, Health, JOINING, Newcomer, Survey, enter, failed, wait_for_agreement, within,
};
use crate::admin::reshard::{Access, Peer};
use crate::admin::resp::Value;

/// `add-node`: adds an empty node to a cluster. If the node has joined already, only missing steps
/// are done.
///
/// # Errors
/// When the cluster has faults, the node is not empty, or it does not join.
pub fn add_node(console: &mut dyn Console, wanted: &Add, access: &Access) -> io::Result<()> {
    let (node, entry) = (&wanted.node, &wanted.entry);
    console.say(format_args!(">>> Adding node {node} to cluster {entry}"));
    let (mut survey, health) = wait_for_agreement(entry, access)?;
    report(console, &survey, &health, false);
    if !health.is_good() {
        return Err(failed(format!("the cluster is not in order: slotproof cluster fix {entry}")));
    }
    let mut new = Newcomer::ask(enter(node, access)?)?;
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
    if replicates.is_some() {
        console.say(format_args!(">>> {node} is part of this cluster already."));
        if master.is_none() {
            console.say(format_args!("[OK] Nothing was left to do."));
            return Ok(());
        }
    } else {
        join(console, &mut survey, &mut new, false)?;
    }
    if let Some(master) = master.filter(|m| replicates.flatten() != Some(*m)) {
        console.say(format_args!(">>> Configure node as replica of {}.", survey.called(&master)));
        replicate(&mut new.peer, &mut survey, master)?;
    }
    console.say(format_args!("[OK] New node added correctly."));
    Ok(())
}

/// Makes a node that has joined a replica, when it knows the config epoch of its master. It would announce
/// the epoch 0 before that, which a master of Redis 8 can take for its own after a late heartbeat.
pub(super) fn replicate(new: &mut Peer, survey: &mut Survey, master: NodeId) -> io::Result<()> {
    let knows_epoch = within(JOINING, || {
        let [epoch, _] = survey.peer(&master)?.epochs()?;
        Ok(new.view()?.saved.nodes.iter().any(|seen| seen.id == master && seen.config_epoch.0 == epoch))
    })?;
    if !knows_epoch {
        return Err(failed(format!(
            "{} does not hear of the config epoch of {}",
            new.address(),
            survey.called(&master)
        )));
    }
    new.command(&["CLUSTER", "REPLICATE", master.as_str()])
}

/// Joins the empty node at `node` to a cluster. A node that will replicate gets the functions that way.
pub(super) fn admit(
    console: &mut dyn Console,
    survey: &mut Survey,
    node: &str,
    replicates: bool,
) -> io::Result<()> {
    let mut new = Newcomer::ask(enter(node, &survey.access)?)?;
    join(console, survey, &mut new, replicates)
}

/// Joins a node to a cluster, also if an earlier attempt was interrupted.
fn join(
    console: &mut dyn Console,
    survey: &mut Survey,
    new: &mut Newcomer,
    has_functions: bool,
) -> io::Result<()> {
    let stranger = |id| id != new.id && survey.member(&id).is_none();
    let begun =
        new.me.slots.is_empty() && new.me.master.is_none() && !new.view.iter().any(|n| stranger(n.id));
    if !new.is_empty()? || !begun {
        return Err(new.is_not_empty(""));
    }
    let (id, node) = (new.id, new.peer.address());
    if wait_for_blacklists(console, survey, id, &node)? {
        // Someone may have used the node meanwhile.
        *new = Newcomer::ask(enter(&node, &survey.access)?)?;
        return join(console, survey, new, has_functions);
    }
    if !has_functions {
        functions(console, survey, &mut new.peer)?;
    }
    console.detail(format_args!(">>> Send CLUSTER MEET to node {node} to make it join the cluster."));
    let host = survey.members.first_mut().ok_or_else(|| failed("no node was asked"))?;
    let (ip, port) = host.peer.for_meet()?;
    let own = host.view.iter().find(|n| n.id == host.id).map_or(0, |n| n.address.cport);
    let mut words = vec!["CLUSTER".to_string(), "MEET".into(), ip, port.to_string()];
    words.extend((own != 0).then(|| own.to_string()));
    new.peer.command(&words)?;
    // Older servers do not show their blacklist, and learn of the node when it ends.
    let joined = within(BLACKLISTED, || {
        let mut survey = survey.again()?;
        let known = survey.member(&id).is_some() && Health::of(&mut survey)?.agree();
        Ok(known && new.peer.text(&["CLUSTER", "INFO"])?.lines().any(|l| l.trim() == "cluster_state:ok"))
    })?;
    if !joined {
        return Err(failed(format!(
            "{node} was told to join, but not all nodes know each other after {BLACKLISTED:?}. A node is ignored for a \
             minute after del-node or CLUSTER FORGET. If that is the cause, run this command again in a minute"
        )));
    }
    Ok(())
}

/// Copies the functions of the cluster to a new node, because every node must have them. Old
/// servers have no functions.
fn functions(console: &mut dyn Console, survey: &mut Survey, fresh: &mut Peer) -> io::Result<()> {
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
    console.say(format_args!(">>> Send FUNCTION RESTORE to {}", fresh.address()));
    let words: [&[u8]; 4] = [b"FUNCTION", b"RESTORE", &dump, b"REPLACE"];
    match fresh.call(&words)? {
        Value::Status(s) if s == "OK" => Ok(()),
        other => Err(fresh.unexpected(&["FUNCTION", "RESTORE"], &other)),
    }
}
