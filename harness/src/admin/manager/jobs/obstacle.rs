//! Finds out whether logins and rights allow an atomic migration between servers that have it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;

use super::record::offered;
use crate::admin::manager::Survey;
use crate::admin::manager::info::Info;
use crate::admin::reshard::{Access, Move, Peer, short};
use crate::admin::resp::Value;

/// Returns why jobs for these moves would be refused, as a part of a sentence. Returns `None` if no
/// reason is known, or if the masters have no common atomic migration. Nothing is changed.
///
/// # Errors
/// When a master does not answer.
pub(crate) fn obstacle(survey: &mut Survey, moves: &[Move]) -> io::Result<Option<String>> {
    let pairs: BTreeSet<(NodeId, NodeId)> = moves.iter().map(|it| (it.from, it.to)).collect();
    let mut masters = BTreeMap::new();
    for id in pairs.iter().flat_map(|(from, to)| [*from, *to]).collect::<BTreeSet<_>>() {
        masters.insert(id, Info::ask(survey.peer(&id)?, &["INFO"])?.ok().as_ref().and_then(offered));
    }
    let first = masters.values().next().copied().flatten();
    let Some(atomic) = first.filter(|_| masters.values().all(|other| *other == first)) else {
        return Ok(None);
    };
    for id in masters.keys() {
        // Redis has one right for all requests about jobs.
        if let Err(why) = survey.peer(id)?.jobs_of(*id, atomic)? {
            return Ok(Some(format!("{} does not list its jobs ({why})", survey.called(id))));
        }
    }
    for (from, to) in pairs.iter().filter(|_| atomic == Atomic::Valkey) {
        if let Some(why) = refused_by_valkey(survey, from, to)? {
            return Ok(Some(why));
        }
    }
    Ok(None)
}

/// The source of a Valkey job logs in at the target like a replica, and sends the keys as commands.
fn refused_by_valkey(survey: &mut Survey, from: &NodeId, to: &NodeId) -> io::Result<Option<String>> {
    let (name, other, patience) = (survey.called(from), survey.called(to), survey.access.patience);
    let source = survey.peer(from)?;
    // The node checks the right first, and then finds that this request names no slots.
    if let Value::Error(e) = source.call(&["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "none"])?
        && e.starts_with("NOPERM")
    {
        return Ok(Some(format!("{name} refuses CLUSTER MIGRATESLOTS ({})", short(&e))));
    }
    let Some(password) = source.directive("primaryauth")? else { return Ok(None) };
    let user = source.directive("primaryuser")?.filter(|user| !user.is_empty() && !password.is_empty());
    let target = survey.peer(to)?;
    if password.is_empty() {
        let mut unnamed = Peer::open(&target.host, target.port, &Access { patience, ..Access::default() })?;
        if matches!(unnamed.call(&["PING"])?, Value::Error(e) if e.starts_with("NOAUTH")) {
            return Ok(Some(format!("{other} wants a login, and {name} has no primaryauth")));
        }
    }
    let user = user.as_deref().unwrap_or("default");
    for command in [["CLUSTER", "SYNCSLOTS", "ACK"], ["SET", "key", "value"]] {
        if let Value::Bulk(why) = target.call(&[&["ACL", "DRYRUN", user][..], &command].concat())? {
            let why = short(&String::from_utf8_lossy(&why));
            return Ok(Some(format!("{name} logs in at {other} without the rights for a job ({why})")));
        }
    }
    Ok(None)
}
