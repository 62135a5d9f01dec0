//! `del-node`: removes a node without slots from its cluster.

use std::io;

use slotproof_model::NodeId;

use crate::admin::manager::removal::{may_leave, without_slots};
use crate::admin::manager::{Console, Survey, failed, jobs};
use crate::admin::reshard::Access;

/// `del-node`: makes all other nodes forget a node, and resets it. A node that does not answer is
/// only forgotten. Other nodes that do not answer are left out if the cluster has lost them too.
///
/// # Errors
/// When there is no such node, when it has slots or is getting some, when the last copy of a key may be
/// deleted, and when a node refuses.
pub fn del_node(console: &mut dyn Console, entry: &str, node: &str, access: &Access) -> io::Result<()> {
    console.say(format_args!(">>> Removing node {node} from cluster {entry}"));
    let mut survey = Survey::take(entry, access)?;
    let (id, address) = without_slots(&survey, node)?;
    jobs::none_at(console, &mut survey, id)?;
    if let Some(condition) = may_leave(&mut survey, id, &address)? {
        console.say(format_args!("[WARNING] This keeps all keys only if {condition}."));
    }
    if survey.members.len() + survey.absent.len() == 1 {
        console.say(format_args!(
            "[WARNING] {address} knows no other node. If a cluster still lists it, run this command with a node of that cluster."
        ));
    }
    for other in survey.absent.iter().filter(|a| a.id != id) {
        console.say(format_args!(
            "[WARNING] {0} does not answer, so it cannot forget {address}. If it starts again, run this \
             command again.",
            other.address
        ));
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
