//! The command `del-node`.

use std::io;

use slotproof_model::NodeId;

use super::shell::quote;
use super::survey::{Absent, Survey, is_address};
use super::{Console, failed};
use crate::admin::reshard::Access;

/// `del-node`: makes all other nodes forget a node, and resets it. A node that does not answer is
/// only forgotten. Other nodes that do not answer are left out if the cluster has lost them too.
///
/// # Errors
/// When there is no such node, when it has slots or is getting some, and when a node refuses.
pub fn del_node(console: &mut dyn Console, entry: &str, node: &str, access: &Access) -> io::Result<()> {
    console.say(format_args!(">>> Removing node {node} from cluster {entry}"));
    let mut survey = Survey::take(entry, access)?;
    let (id, address) = named(&survey, node)?;
    if survey.missed().any(|absent| absent.id == id) {
        return Err(failed(format!(
            "[ERR] Node {address} does not answer, and owns slots or was getting some. Start it, or let a replica replace it: \
             slotproof cluster info {0} says why none has. If it has no replica and is gone for good, slotproof cluster fix {0} \
             --fix-with-unreachable-masters gives up its keys. Then run this command again",
            quote(entry)
        )));
    }
    let owns = |n: &super::Seen| n.id == id && !n.slots.is_empty();
    let member = survey.member(&id);
    if member.is_some_and(|m| !m.slots.is_empty()) {
        return Err(failed(format!("[ERR] Node {address} is not empty! Reshard data away and try again.")));
    }
    if let Some(viewer) = survey.members.iter().find(|m| m.view.iter().any(owns)) {
        return Err(failed(format!(
            "[ERR] {} still believes that {address} owns slots. First: slotproof cluster fix {}",
            viewer.address(),
            quote(entry)
        )));
    }
    super::jobs::none_at(console, &mut survey, id)?;
    super::jobs::no_last_copy_at(&mut survey, id)?;
    // A node that its peers still hear would tell them about the removed node again.
    let silent: Vec<&Absent> = survey.absent.iter().filter(|a| a.id != id).collect();
    if let Some(other) = silent.iter().find(|a| !survey.is_suspected(&a.id)) {
        return Err(failed(format!(
            "a node that should forget {address} does not answer, and no other node suspects it: {}. If it has ended, run this \
             command again after the node timeout",
            other.why
        )));
    }
    for other in silent {
        console.say(format_args!(
            "[WARNING] {0} does not answer, so it cannot forget {address}. Remove it too. If it starts again instead, \
             run this command again.",
            other.address
        ));
    }
    let keys = match survey.peer(&id) {
        Ok(peer) => peer.shown_keys()?,
        Err(_) => 0,
    };
    if keys > 0 && member_is_master(&survey, &id) {
        return Err(failed(format!(
            "[ERR] Node {address} has no slots, but {keys} keys. It cannot be reset. First: slotproof cluster fix {}",
            quote(entry)
        )));
    }
    console.detail(format_args!(">>> Sending CLUSTER FORGET messages to the cluster..."));
    let others: Vec<NodeId> = survey.members.iter().map(|m| m.id).filter(|other| *other != id).collect();
    for other in &others {
        if survey.member(other).is_some_and(|m| m.master == Some(id)) {
            let new = survey.neediest_master(&id);
            let new = new.map(|m| m.id).ok_or_else(|| failed("no other master is left"))?;
            console.say(format_args!(
                ">>> {} becomes a replica of {}",
                survey.called(other),
                survey.called(&new)
            ));
            survey.peer(other)?.command(&["CLUSTER", "REPLICATE", new.as_str()])?;
        }
    }
    for other in &others {
        let knows = survey.member(other).is_some_and(|m| m.view.iter().any(|n| n.id == id));
        if knows {
            survey.peer(other)?.command(&["CLUSTER", "FORGET", id.as_str()])?;
        }
    }
    if survey.member(&id).is_none() {
        console.say(format_args!(
            "[WARNING] {address} does not answer, so it was not reset. It comes back to the cluster if it is started with its nodes.conf."
        ));
        return Ok(());
    }
    console.detail(format_args!(">>> Sending CLUSTER RESET SOFT to the deleted node."));
    // A node refuses this while a hand-over is being decided. The others have forgotten it by now, so
    // the whole command could not be repeated.
    for _ in 0..100 {
        match survey.peer(&id)?.command(&["CLUSTER", "RESET", "SOFT"]) {
            Err(e) if e.to_string().contains("is being decided") => {
                std::thread::sleep(std::time::Duration::from_millis(100));
            }
            done => return done,
        }
    }
    survey.peer(&id)?.command(&["CLUSTER", "RESET", "SOFT"])
}

/// Returns the name and the address of the node with this name or address, or of the only node whose
/// name begins like this. The node need not answer.
fn named(survey: &Survey, text: &str) -> io::Result<(NodeId, String)> {
    let members = survey.members.iter().map(|m| (m.id, m.address()));
    let all: Vec<(NodeId, String)> =
        members.chain(survey.absent.iter().map(|a| (a.id, a.address.clone()))).collect();
    let lower = text.to_lowercase();
    let is_it = |(id, address): &&(NodeId, String)| {
        is_address(&lower, address) || !lower.is_empty() && id.as_str().starts_with(&lower)
    };
    match &all.iter().filter(is_it).collect::<Vec<_>>()[..] {
        [] => Err(failed(format!("[ERR] No such node ID {text}"))),
        [one] => Ok((*one).clone()),
        [first, second, ..] => {
            Err(failed(format!("[ERR] {text} stands for {} and for {}: use the whole ID", first.0, second.0)))
        }
    }
}

fn member_is_master(survey: &Survey, id: &NodeId) -> bool {
    survey.member(id).is_some_and(super::Member::is_master)
}
