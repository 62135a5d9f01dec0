//! Finds the nodes of two shards that are not ready for a hand-over. A plan names them, and the tool
//! starts no job while there is one.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::{Flags, NodeId};

use super::called;
use crate::admin::manager::info::Info;
use crate::admin::manager::shell::quote;
use crate::admin::manager::{Member, Survey};

/// Why a node is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lack {
    /// It is a replica that does not answer.
    Silent,
    /// The nodes do not agree on its master.
    Disputed,
    /// Its last attempt to write its data files has failed.
    Unsaved,
    /// It is marked as failed, or is a replica without a link to its master.
    Unlinked,
    /// It is a replica that receives or loads a full copy.
    Copying,
}

/// A node that is not ready.
#[derive(Clone, Debug)]
pub(crate) struct Unready {
    pub(crate) lack: Lack,
    /// A part of a sentence, which names the node and the reason.
    pub(crate) text: String,
}

/// Returns the master that a node follows in this view, directly or through other replicas. For a master
/// it returns that master.
fn leader(viewer: &Member, id: NodeId) -> NodeId {
    let above = |id: &NodeId| viewer.seen(id).filter(|seen| seen.flags.any(Flags::REPLICA))?.master;
    std::iter::successors(Some(id), above).take(viewer.view.len()).last().unwrap_or(id)
}

/// Returns a master, and then the nodes that answer and follow it by their own word.
pub(crate) fn shard(survey: &Survey, master: NodeId) -> Vec<NodeId> {
    let replicas = survey.members.iter().filter(|m| m.id != master && leader(m, m.id) == master);
    std::iter::once(master).chain(replicas.map(|m| m.id)).collect()
}

/// Sends INFO to the nodes of these masters' shards. Returns the replies of those that give one.
pub(crate) fn infos(survey: &mut Survey, masters: &[NodeId]) -> BTreeMap<NodeId, Info> {
    let nodes: Vec<NodeId> = masters.iter().flat_map(|master| shard(survey, *master)).collect();
    nodes.into_iter().filter_map(|id| Some((id, survey.peer(&id).and_then(Info::read).ok()?))).collect()
}

/// Returns what keeps a hand-over between a source and a target from succeeding, in the order of [`Lack`].
/// `info` returns a node's reply to INFO. A field that is missing gives no entry.
pub(crate) fn unready<'a>(
    survey: &Survey,
    masters: [NodeId; 2],
    info: impl Fn(&NodeId) -> Option<&'a Info>,
) -> Vec<Unready> {
    let viewers: Vec<&Member> = masters.iter().filter_map(|id| survey.member(id)).collect();
    let mut all = Vec::new();
    for master in masters {
        let (own, of) = (shard(survey, master), survey.called(&master));
        let mut nodes: BTreeSet<NodeId> = own.iter().copied().collect();
        for viewer in &viewers {
            nodes.extend(viewer.view.iter().map(|seen| seen.id).filter(|id| leader(viewer, *id) == master));
        }
        let absent = survey.absent.iter().map(|absent| absent.id);
        nodes.extend(absent.filter(|id| survey.members.iter().any(|m| leader(m, *id) == master)));
        for id in nodes {
            let address = called(survey, &id);
            let name = if id == master { of.clone() } else { format!("the replica {address} of {of}") };
            let has_failed = |m: &&Member| m.seen(&id).is_some_and(|seen| seen.flags.any(Flags::FAIL));
            let found = if survey.member(&id).is_none() {
                let why = format!(
                    "does not answer, and a hand-over needs all replicas of both masters. Start it again, or \
                     remove it: slotproof cluster del-node {} {id}",
                    quote(&survey.entry)
                );
                Some((Lack::Silent, why))
            } else if !own.contains(&id) {
                Some((Lack::Disputed, "says that it does not follow this master".into()))
            } else if let Some(viewer) = viewers.iter().find(|viewer| leader(viewer, id) != master) {
                Some((Lack::Disputed, format!("is not known in this role to {}", viewer.address())))
            } else if viewers.iter().any(has_failed) {
                Some((Lack::Unlinked, "is marked as failed".into()))
            } else {
                info(&id).and_then(|info| reported(info, master == masters[1]))
            };
            all.extend(found.map(|(lack, why)| Unready { lack, text: format!("{name} {why}") }));
        }
    }
    all.sort_by_key(|it| it.lack);
    all
}

/// Returns what a node lacks by its own reply to INFO. `imports` is whether it is in the target's shard.
fn reported(info: &Info, imports: bool) -> Option<(Lack, String)> {
    let is = |name, value| info.field(name) == Some(value);
    if is("master_link_status", "down") {
        return Some(match is("master_sync_in_progress", "1") || is("loading", "1") {
            true => (Lack::Copying, "is still copying the data of its master".into()),
            false => (Lack::Unlinked, "is not in sync with its master (master_link_status:down)".into()),
        });
    }
    let status = match info.field("handover_files")? {
        "aof" => "aof_last_write_status",
        "snapshot" => "rdb_last_bgsave_status",
        _ => return None,
    };
    (imports && is(status, "err"))
        .then(|| (Lack::Unsaved, format!("cannot write its data files ({status}:err)")))
}
