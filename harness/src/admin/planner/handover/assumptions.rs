//! Checks the assumptions of the hand-over's theorem on a live cluster. An assumption that fails or cannot
//! be read leaves the plan incomplete, so its verdict is never SAFE.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;
use slotproof_model::migration::MAX_VOTERS;

use super::job::{Job, named};
use crate::admin::client::short;
use crate::admin::findings::{Findings, Kind};
use crate::admin::manager::{Member, Survey};
use crate::admin::planner::notes::Notes;
use crate::admin::planner::snapshot::Node;
use crate::admin::planner::theorem::{Assumption, Theorem};
use crate::admin::planner::tried::Tried;

/// The `handover_version` of INFO that the theorem is about.
const VERSION: &str = "2";

const PROVED: [&str; 5] = [
    "each job has one outcome",
    "among the nodes that the job names, the two shards never both accept writes",
    "if the slots move, each write that the exporting master has acknowledged has reached each node of the target's shard that the job names",
    "no master of the source's shard that the job names answers a read once the target's shard has taken the slots",
    "the keys from before the job are always in the data files of one of the two shards, if all their nodes have files",
];

const NOT_CHECKABLE: [&str; 8] = [
    "each nodes.conf survives, and disks keep what they have confirmed",
    "no node that all others have forgotten comes back to one of the shards",
    "no operator sends CANCELSLOTMIGRATIONS FORCE or RESET, forgets a live node, or assigns these slots by SETSLOT or ADDSLOTS",
    "a replica that joins later knows the slots of its master before it is elected",
    "no heartbeat from before a move arrives so late that its epoch does not reveal it as stale",
    "no claim with a greater epoch is under way from a node that has owned these slots before",
    "the node does what was proved: its core is checked within bounds, and its files, streams and full copies are only tested",
    "what was checked still holds when each job begins",
];

/// Returns the theorem for a cluster whose nodes cannot be asked.
pub(super) fn unread() -> Theorem {
    Theorem {
        applies: false,
        statements: PROVED.into(),
        checked: Vec::new(),
        not_checkable: NOT_CHECKABLE.into(),
    }
}

/// Adds the theorem to `notes`. Before any plan of moves, the tool has refused a cluster with a master that
/// does not answer, an open slot, a job, or different views of the owners.
pub(super) fn check(survey: &Survey, readiness: &Findings, jobs: &[Job<'_>], notes: &mut Notes) {
    let [mut version, mut known, mut at_rest, mut ready] = [(); 4].map(|()| BTreeSet::new());
    for reason in readiness
        .all
        .iter()
        .filter(|it| it.is_transient() || matches!(it.kind, Kind::ReplicaWithoutLink | Kind::ReplicaLags))
    {
        let failures = match reason.kind {
            Kind::Disputed => &mut known,
            Kind::Unfinished => &mut at_rest,
            _ => &mut ready,
        };
        failures.insert(reason.to_string());
    }
    for job in jobs {
        version.extend(job.strangers.iter().map(|it| {
            format!(
                "{} runs {}, and may become a replica of {} when it has no slots",
                it.address, it.server.name, job.target[0].address
            )
        }));
        if job.voters() > MAX_VOTERS {
            ready.insert(format!(
                "a job of {} would have more than {MAX_VOTERS} voters",
                job.source[0].address
            ));
        }
    }
    // A master can end between that refusal and this plan, while the tool finishes earlier work.

    let away = survey.absent.iter().filter(|absent| absent.is_master);
    known.extend(away.map(|it| format!("{} does not answer, and may be a former master", it.address)));
    let members: BTreeMap<NodeId, &Node> = jobs.iter().flat_map(Job::members).map(|n| (n.id, n)).collect();
    let mut old = Vec::new();
    for node in members.into_values() {
        let (address, field) = (&node.address, |name| node.field(name));
        version.extend(match field("handover_version") {
            _ if !node.server.hands_over() => Some(format!("{address} runs {}", node.server.name)),
            Some(VERSION) => None,
            Some(other) => Some(format!(
                "{address} has handover_version {}, which this tool does not know",
                short(other)
            )),
            None => {
                old.push(node);
                Some(format!("{address} has the hand-over of release b8132e00"))
            }
        });
        at_rest.extend(
            match (survey.member(&node.id).and_then(Member::unlisted_jobs), field("handover_open_records")) {
                (Some(why), _) => Some(format!("{address} does not list its jobs ({why})")),
                (None, Some(_)) => None,
                (None, None) => Some(format!("{address} does not show handover_open_records")),
            },
        );
    }
    notes.warnings.extend((!old.is_empty()).then(|| {
        format!(
            "Upgrade {} first. With the hand-over of release b8132e00 a job works, and needs all replicas and a majority. \
             But after a crash or a late call it can be decided twice, which loses writes. Without append-only files, a \
             crash can also lose moved keys that the source had saved, or bring their old copy back",
            named(old)
        )
    }));
    let checked = [
        (
            "version",
            "all nodes of both shards run this version of the hand-over, with the hardened rules",
            version,
        ),
        (
            "replicas-known",
            "both masters know all replicas of both shards, and no former master is away",
            known,
        ),
        ("slots-at-rest", "all nodes agree on the owners, and no slot is open or in another job", at_rest),
        (
            "nodes-ready",
            "all nodes of both shards are up and in sync, and none of the target reports a failed save",
            ready,
        ),
    ]
    .map(|(name, text, failures)| Assumption { name, text, failures: failures.into_iter().collect() });
    let bounds: Vec<String> = checked.iter().flat_map(|it| it.failures.clone()).collect();
    let applies = bounds.is_empty();
    notes.losses.extend((!applies).then(|| Tried {
        complete: false,
        bounds,
        ..Tried::without_world(String::new())
    }));
    notes.theorem = Some(Theorem {
        applies,
        statements: PROVED.into(),
        checked: checked.into(),
        not_checkable: NOT_CHECKABLE.into(),
    });
}
