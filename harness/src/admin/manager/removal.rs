//! The checks that `del-node` shares with its plan.

use std::collections::BTreeMap;
use std::io;

use slotproof_model::NodeId;
use slotproof_model::recipe::{Holding, LastCopy};

use super::failed;
use super::info::Info;
use super::shell::quote;
use super::survey::{Member, Survey, is_address};

/// Returns the node with this name or address and any condition of [`may_leave`], if `del-node` would remove
/// it. It does not look for jobs.
pub(crate) fn removable(survey: &mut Survey, node: &str) -> io::Result<(NodeId, Option<String>)> {
    let (id, address) = without_slots(survey, node)?;
    Ok((id, may_leave(survey, id, &address)?))
}

/// Like [`named`], but fails if the node has slots in any view.
pub(crate) fn without_slots(survey: &Survey, node: &str) -> io::Result<(NodeId, String)> {
    let entry = &survey.entry;
    let (id, address) = named(survey, node)?;
    if survey.missed().any(|absent| absent.id == id) {
        return Err(failed(format!(
            "[ERR] Node {address} does not answer, and owns slots or was getting some. Start it, or let a \
             replica replace it: slotproof cluster info {0} says why none has. If it has no replica and has \
             failed permanently, slotproof cluster fix {0} --fix-with-unreachable-masters gives up its \
             keys. Then run this command again",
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
    Ok((id, address))
}

/// Fails if the removal of a node could delete the last copy of a key, or would not last. If the nodes cannot
/// tell, it returns the condition under which no key is lost.
pub(crate) fn may_leave(survey: &mut Survey, id: NodeId, address: &str) -> io::Result<Option<String>> {
    super::jobs::no_last_copy_at(survey, id)?;
    let (Shard { holdings, without_info }, entry) = (shard(survey, id)?, quote(&survey.entry));
    let without_info = without_info.map(|node| survey.called(&node));
    if holdings.get(&id).is_some_and(|it| it.master.is_none() && it.keys > Some(0)) {
        return Err(failed(format!(
            "[ERR] Node {address} has no slots, but keys. It cannot be reset. First: slotproof cluster fix {entry}"
        )));
    }
    let doubt = LastCopy::lost_with(id, &holdings);
    if let Some((replica, sign)) = doubt.filter(|(_, sign)| sign.forbids_removal()) {
        return Err(failed(match without_info {
            Some(node) => format!(
                "[ERR] This would empty the replica {}, which may have the only copy of its keys. {node} refuses INFO, \
                 which counts them. Run this command again as a user with +info",
                survey.called(&replica)
            ),
            None => last_copy(survey, id, replica, sign),
        }));
    }
    // A node that its peers still hear would tell them about the removed node again.
    match survey.absent.iter().find(|a| a.id != id && !survey.is_suspected(&a.id)) {
        Some(other) if !survey.is_saved() => Err(failed(format!(
            "a node that should forget {address} does not answer, and no other node suspects it: {}. If it \
             has crashed, run this command again after the node timeout",
            other.why.trim_end_matches('.')
        ))),
        _ if without_info.is_some() => Ok(without_info.map(|node| {
            format!(
                "the remaining masters have all keys ({node} refuses INFO, which shows links and hidden \
                 keys)"
            )
        })),
        _ => Ok(doubt.map(|(replica, _)| {
            format!(
                "the replica {}, which shows no link, has nothing that its master has lost",
                survey.called(&replica)
            )
        })),
    }
}

/// Says why a replica must keep its keys, and what to do.
fn last_copy(survey: &Survey, leaver: NodeId, replica: NodeId, sign: LastCopy) -> String {
    let node = quote(&survey.called(&replica));
    // After RESET the replica knows no other node.
    let entry = survey.members.iter().find(|m| m.id != replica).map_or(node.clone(), |m| quote(&m.address()));
    let why = match sign {
        LastCopy::NoMaster => "no master of its shard answers",
        _ => "it shows no link to its master, which has fewer keys or is loading them",
    };
    let discard = if replica == leaver { "RESET" } else { "REPLICATE with the ID of another master" };
    let advice = match survey.is_saved() {
        true => "Plan this on the live cluster".into(),
        false => format!(
            "Bring the master back with its data. Or promote the replica, which loses what only the master has: \
             slotproof cluster failover {node} --takeover, then slotproof cluster fix {entry}\n\
             To give the replica's keys up, send it CLUSTER {discard}. Then: slotproof cluster del-node {entry} {leaver}"
        ),
    };
    format!(
        "[ERR] This would empty the replica {node}, which may have the only copy of its keys: {why}.\n{advice}"
    )
}

/// What a node, its replicas and the chain of its masters say about their data.
#[derive(Default)]
struct Shard {
    holdings: BTreeMap<NodeId, Holding>,
    /// One of them that refuses INFO.
    without_info: Option<NodeId>,
}

fn shard(survey: &mut Survey, id: NodeId) -> io::Result<Shard> {
    let chain = std::iter::successors(Some(id), |it| survey.member(it)?.master);
    let (chain, is_saved) = (Vec::from_iter(chain.take(survey.members.len())), survey.is_saved());
    let has_master = chain.iter().any(|it| survey.member(it).is_some_and(Member::is_master));
    let mut shard = Shard::default();
    for member in survey.members.iter_mut().filter(|m| m.master == Some(id) || chain.contains(&m.id)) {
        let it = shard.holdings.entry(member.id).or_default();
        it.master = member.master.filter(|_| !member.is_master());
        if is_saved {
            // Saved views show neither keys nor links. Their plan says so, and is never SAFE.
            it.is_linked = true;
            continue;
        }
        let info = Info::ask(&mut member.peer, &["INFO"])?.unwrap_or_else(|_| {
            shard.without_info = Some(member.id);
            Info::default()
        });
        it.is_linked = info.field("master_link_status") == Some("up");
        it.position = info.field("master_replid").map(String::from).zip(info.number("master_repl_offset"));
        it.keys = match info.field("loading") {
            Some("1") => None,
            // INFO also counts the keys that Redis 8 hides.
            Some(_) => Some(info.keys_of_all_databases()),
            // DBSIZE leaves out the slots that a dead master was getting, and all databases but the first.
            None if !has_master => None,
            None => Some(info.keys_of_all_databases().max(member.peer.shown_keys()?)),
        };
    }
    Ok(shard)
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
