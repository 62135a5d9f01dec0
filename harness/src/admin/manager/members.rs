//! The commands `add-node`, `del-node` and `call`.

use std::io;

use slotproof_model::NodeId;

use super::blacklist::{BLACKLISTED, wait_for_blacklists};
use super::create::Newcomer;
use super::health::{Health, report, wait_for_agreement};
use super::shell::quote;
use super::survey::{Absent, Survey, enter, is_address};
use super::{Console, JOINING, failed, within};
use crate::admin::reshard::{Access, Peer};
use crate::admin::resp::Value;

/// A node that is to join.
#[derive(Clone, Debug, Default)]
pub struct Add {
    /// Its address, `host:port`.
    pub node: String,
    /// A node of the cluster, `host:port`.
    pub entry: String,
    /// Whether it becomes a replica.
    pub replica: bool,
    /// The master of this replica. If none is named, [`Survey::neediest_master`] is taken.
    pub master: Option<String>,
}

/// Selects the nodes to which `call` sends a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeFilter {
    /// All of them.
    All,
    /// Masters only.
    Masters,
    /// Replicas only.
    Replicas,
}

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
pub(crate) fn replicate(new: &mut Peer, survey: &mut Survey, master: NodeId) -> io::Result<()> {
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
pub(crate) fn admit(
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

/// `call`: sends a command to each node, and prints all replies.
///
/// # Errors
/// When a node does not answer, or answers with an error. The other nodes are still asked.
pub fn call(
    console: &mut dyn Console,
    entry: &str,
    words: &[String],
    which: NodeFilter,
    access: &Access,
) -> io::Result<()> {
    let (shown, hidden) = words.split_at(crate::admin::reshard::before_passwords(words));
    console.say(format_args!(
        ">>> Calling {}{}",
        shown.join(" "),
        if hidden.is_empty() { "" } else { " ..." }
    ));
    let mut survey = Survey::take(entry, access)?;
    let mut failures: Vec<String> = survey.absent.iter().map(|a| a.why.clone()).collect();
    for member in &mut survey.members {
        if which != NodeFilter::All && member.is_master() != (which == NodeFilter::Masters) {
            continue;
        }
        let address = member.address();
        match member.peer.call(words) {
            Ok(reply) => {
                if let Value::Error(e) = &reply {
                    failures.push(format!("{address}: {e}"));
                }
                let mut text = String::new();
                plain(&reply, &mut text);
                console.say(format_args!("{address}: {}", text.trim_end_matches('\n')));
            }
            Err(e) => {
                console.say(format_args!("{e}"));
                failures.push(e.to_string());
            }
        }
    }
    match &failures[..] {
        [] => Ok(()),
        [first, ..] => {
            Err(failed(format!("the command failed at {} nodes, for example {first}", failures.len())))
        }
    }
}

/// Formats a reply as lines, as `redis-cli` does without a terminal. The depth of a reply was
/// limited when it was read.
fn plain(reply: &Value, out: &mut String) {
    match reply {
        Value::Status(s) | Value::Error(s) => out.push_str(s),
        Value::Int(n) => out.push_str(&n.to_string()),
        Value::Bulk(bytes) => out.push_str(&String::from_utf8_lossy(bytes)),
        Value::Nil => {}
        Value::Array(values) => return values.iter().for_each(|v| plain(v, out)),
    }
    out.push('\n');
}
