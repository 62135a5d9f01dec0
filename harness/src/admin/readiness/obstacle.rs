//! Finds out whether logins, rights and replicas allow an atomic migration between servers that have it.
//! The answer chooses the way of a move. It does not say whether the target is ready for clients.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;

use crate::admin::Result;
use crate::admin::client::info::refusal;
use crate::admin::client::short;
use crate::admin::findings::Kind;
use crate::admin::findings::replicas::followers;
use crate::admin::manager::jobs::{silent_replica, supposed_shard};
use crate::admin::manager::{Move, Survey};
use crate::admin::observe::{Login, Reading};
use crate::admin::resp::Value;

/// Returns why jobs for these moves would be refused, as a part of a sentence. Returns `None` if no
/// reason is known, or if the masters have no common atomic migration. Nothing is changed.
/// `doubts` gets a sentence, without its full stop, for each check that the user may not make.
///
/// # Errors
/// When a master does not answer.
pub(crate) fn obstacle_to_jobs(
    survey: &mut Survey,
    moves: &[Move],
    doubts: &mut Vec<String>,
) -> Result<Option<String>> {
    let pairs: BTreeSet<(NodeId, NodeId)> = moves.iter().map(|it| (it.from, it.to)).collect();
    let mut masters = BTreeMap::new();
    for id in pairs.iter().flat_map(|(from, to)| [*from, *to]).collect::<BTreeSet<_>>() {
        let Some(atomic) = survey.peer(&id)?.atomic()? else { return Ok(None) };
        masters.insert(id, atomic);
    }
    if masters.values().any(|a| masters.values().any(|b| a.with(*b).is_none())) {
        return Ok(None);
    }
    for (id, atomic) in &masters {
        // Redis has one right for all requests about jobs.
        if let Err(why) = survey.peer(id)?.jobs_of(*id, *atomic)? {
            return Ok(Some(format!("{} does not list its jobs ({why})", survey.called(id))));
        }
    }
    for id in masters.iter().filter(|(_, atomic)| **atomic == Atomic::Valkey).map(|(id, _)| id) {
        if let Some(database) = survey.peer(id)?.further_database()? {
            return Ok(Some(format!(
                "{} has keys in database {database}, and a job of Valkey can write to the wrong database",
                survey.called(id)
            )));
        }
    }
    for (from, to) in pairs.iter().filter(|(from, _)| masters[from] != Atomic::Redis) {
        let is_handover = masters[from].with(masters[to]) == Some(Atomic::HandOver);
        for master in [*from, *to].into_iter().filter(|_| is_handover) {
            let shard = supposed_shard(survey, [*from, *to], master);
            if let Some(replica) = shard.into_iter().find(|id| survey.member(id).is_none()) {
                return Ok(Some(silent_replica(survey, replica, master)));
            }
            let reading = Reading::take_sections(survey.peer(&master)?, &[])?;
            if let Some(node) =
                followers(survey, master, &reading).into_iter().find(|it| it.kind == Kind::ForgottenReplica)
            {
                return Ok(Some(node.text));
            }
        }
        if let Some(why) = refused_login(survey, from, to, masters[from], doubts)? {
            return Ok(Some(why));
        }
    }
    Ok(None)
}

/// The source of a job logs in at the target like a replica, and sends the keys as commands. `atomic` is
/// the migration that the source has.
fn refused_login(
    survey: &mut Survey,
    from: &NodeId,
    to: &NodeId,
    atomic: Atomic,
    doubts: &mut Vec<String>,
) -> Result<Option<String>> {
    let [auth, user] = match atomic {
        Atomic::HandOver => ["masterauth", "masteruser"],
        _ => ["primaryauth", "primaryuser"],
    };
    let (name, other) = (survey.called(from), survey.called(to));
    let source = survey.peer(from)?;
    // The node checks the right first, and then finds that this request names no slots.
    if let Value::Error(e) = source.call(&["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "none"])?
        && e.starts_with("NOPERM")
    {
        return Ok(Some(format!("{name} refuses CLUSTER MIGRATESLOTS ({})", short(&e))));
    }
    let mut doubt = |why: String| {
        doubts
            .push(format!("It is not known whether {name} has the permissions for a job at {other} ({why})"));
        Ok(None)
    };
    let [source, target] = survey.peers([*from, *to])?;
    let user = match Login::attempt(source, target, [auth, user])? {
        Ok(Login::As(user)) => user,
        Ok(Login::Refused(why)) => return Ok(Some(why)),
        Err(why) => return doubt(why),
    };
    // A job also carries the writes of clients, whichever these are.
    let requests: [&[&str]; 4] = [
        &["CLUSTER", "SYNCSLOTS", "ACK"],
        &["SET", "key", "value"],
        &["RESTORE", "key", "0", "dump"],
        &["DEL", "key"],
    ];
    for request in requests.into_iter().filter(|words| words[0] != "RESTORE" || atomic == Atomic::HandOver) {
        let why = match target.call(&[&["ACL", "DRYRUN", &user], request].concat())? {
            Value::Bulk(why) => short(&String::from_utf8_lossy(&why)),
            Value::Error(e) if e.starts_with("ERR User ") => short(&e),
            reply if reply.is_denied() => return doubt(format!("ACL DRYRUN: {}", refusal(&reply))),
            _ => continue,
        };
        return Ok(Some(format!("{name} logs in at {other} without the permissions for a job ({why})")));
    }
    Ok(None)
}
