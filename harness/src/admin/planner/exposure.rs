//! What the files and the replicas of a cluster leave open to one fault. No world shows this: in a
//! world a restart keeps all keys, and a master without a replica never fails permanently.
//!
//! **A verdict has a condition only for what the nodes do not show.** What they show is a risk.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;

use super::faults::Faults;
use super::snapshot::{Node, Snapshot};
use super::tried::{Harm, Tried, Violation};
use crate::admin::findings::{Findings, Kind};
use crate::admin::manager::{Survey, counted, quote};

/// The findings that say what a restart of a node keeps, from the worst case. A node has at most one.
const FILES: [Kind; 6] = [
    Kind::SnapshotsOnly,
    Kind::WrittenLate,
    Kind::AwaitsRewrite,
    Kind::FilesUnshown,
    Kind::ReplicaMayRun,
    Kind::SyncedLate,
];

/// A node that may run.
#[derive(Clone, Debug)]
struct Exposed {
    id: NodeId,
    address: String,
    master: Option<NodeId>,
    has_slots: bool,
    is_slotproof: bool,
    /// The kinds of the findings about it.
    kinds: BTreeSet<Kind>,
}

/// A risk that an operator can remove, and how.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Removable {
    /// What can happen, as a sentence without its full stop.
    pub risk: String,
    /// What to do about it, as a sentence without its full stop.
    pub remedy: String,
    /// The commands for that, without the options for TLS. Words in capitals such as `NEW_NODE` must be replaced.
    pub commands: Vec<String>,
    /// The risk, the remedy and its cost in one line.
    #[serde(skip)]
    pub(super) in_short: String,
    /// Whether the remedy makes a failover possible, which has risks of its own.
    #[serde(skip)]
    pub(super) adds_failover: bool,
}

/// The nodes of a cluster, and the shards that a change concerns.
#[derive(Clone, Debug, Default)]
pub(super) struct Exposure {
    nodes: Vec<Exposed>,
    /// The masters of these shards. Without any, the change concerns all.
    shards: BTreeSet<NodeId>,
    has_too_few_masters: bool,
    /// The options with which a command logs in, each with a space behind it.
    login: String,
}

/// Whether these faults are known to lose acknowledged writes at a node with this finding.
fn loses(files: Kind, faults: Faults) -> bool {
    match files {
        Kind::SnapshotsOnly | Kind::WrittenLate => faults.crashes > 0 || faults.power_failures > 0,
        Kind::SyncedLate => faults.power_failures > 0,
        _ => false,
    }
}

/// Returns the event that loses writes, what it loses, and the setting that causes this.
fn loss_in_words(files: Kind) -> [&'static str; 3] {
    match files {
        Kind::SnapshotsOnly => ["restart", "all since the last snapshot", "`appendonly` is off"],
        Kind::WrittenLate => ["restart", "two seconds of writes on a slow disk", "`appendfsync` is everysec"],
        _ => ["power failure", "the last writes", "not every write is synced"],
    }
}

/// Names the first of some nodes, and counts the others.
fn several<'a>(mut nodes: impl Iterator<Item = &'a Exposed>) -> Option<String> {
    let first = &nodes.next()?.address;
    Some(match nodes.count() {
        0 => first.clone(),
        others => format!("{first} and {}", counted(others, "other node")),
    })
}

impl Exposure {
    /// Sorts [these findings](Findings::of_setup) by the nodes of the cluster.
    pub(super) fn of(cluster: &Snapshot, survey: &Survey, found: &Findings) -> Self {
        let mut kinds = BTreeMap::<NodeId, BTreeSet<Kind>>::new();
        for (id, kind) in found.all.iter().filter_map(|it| Some((*it.ids.first()?, it.kind))) {
            kinds.entry(id).or_default().insert(kind);
        }
        let has = |id: &NodeId, kind| kinds.get(id).is_some_and(|all| all.contains(&kind));
        let exposed = |node: &Node| {
            let mut kinds = kinds.get(&node.id).cloned().unwrap_or_default();
            // A node that joins after a reset can have the name of a silent one.
            kinds.retain(|kind| node.is_down == (*kind == Kind::ReplicaMayRun));
            // The snapshot gives a silent node the program of the member that describes it.
            if node.is_down && survey.witness(&node.id).is_some_and(|(by, _)| has(&by.id, Kind::ImitatesBugs))
            {
                kinds.insert(Kind::ImitatesBugs);
            }
            Exposed {
                id: node.id,
                address: node.address.clone(),
                master: node.master,
                has_slots: !node.slots.is_empty(),
                is_slotproof: node.server.is_slotproof(),
                kinds,
            }
        };
        let may_run = |node: &&Node| !node.is_down || has(&node.id, Kind::ReplicaMayRun);
        let (nodes, access) = (cluster.nodes.iter().filter(may_run).map(exposed).collect(), &survey.access);
        let user = access.user.as_ref().map(|user| format!("--user {} ", quote(user)));
        let login = user.unwrap_or_default() + access.password.as_ref().map_or("", |_| "-a PASSWORD ");
        Self { nodes, shards: BTreeSet::new(), has_too_few_masters: found.has(Kind::TooFewMasters), login }
    }

    /// Leaves the shards of other masters out of what an operator should remove.
    pub(super) fn narrow_to(&mut self, masters: impl IntoIterator<Item = NodeId>) {
        self.shards = masters.into_iter().collect();
    }

    fn concerned(&self) -> impl Iterator<Item = &Exposed> + Clone {
        self.nodes
            .iter()
            .filter(|n| self.shards.is_empty() || self.shards.contains(&n.master.unwrap_or(n.id)))
    }

    /// Names the nodes of these shards that have such a finding.
    fn with(&self, kind: Kind) -> Option<String> {
        several(self.concerned().filter(|n| n.has(kind)))
    }

    fn masters(&self) -> impl Iterator<Item = &Exposed> + Clone {
        self.nodes.iter().filter(|n| n.master.is_none() && n.has_slots)
    }

    /// Whether the shards that the change concerns are linearizable, so that no failover loses a write there.
    pub(super) fn is_linearizable(&self) -> bool {
        self.has_views() && self.without_view().is_none()
    }

    /// Names the masters of these shards that are not linearizable.
    fn without_view(&self) -> Option<String> {
        let masters =
            self.concerned().filter(|n| n.master.is_none() && (n.has_slots || !self.shards.is_empty()));
        several(masters.filter(|n| !n.has(Kind::HasView)))
    }

    /// Whether a node has a finding of this kind.
    pub(super) fn has(&self, node: NodeId, kind: Kind) -> bool {
        self.nodes.iter().any(|it| it.id == node && it.has(kind))
    }

    /// Whether any of these shards is linearizable.
    pub(super) fn has_views(&self) -> bool {
        self.concerned().any(|n| n.has(Kind::HasView))
    }

    /// Returns what a move means for these shards if only some of them are linearizable: a warning, or else why the
    /// nodes refuse it.
    pub(super) fn of_unlike_shards(&self) -> Option<Result<String, String>> {
        let ordinary = self.without_view().filter(|_| self.has_views())?;
        let masters = |kind| several(self.concerned().filter(|n| n.master.is_none() && n.has(kind)));
        Some(match masters(Kind::InsistsOnView) {
            Some(strict) => Err(format!(
                "the shard of {ordinary} is not linearizable, and {strict} has cluster-linearizable yes. Give all nodes \
                 that setting, or the value auto"
            )),
            None => Ok(format!(
                "the shard of {ordinary} is not linearizable, so that of {} gives its guarantee up for this move. It \
                 gets it back when each node has cluster-linearizable",
                masters(Kind::HasView)?
            )),
        })
    }

    /// Returns a master of these shards whose failure stops its shard, although it has a replica.
    pub(super) fn sole_member(&self) -> Option<String> {
        self.with(Kind::SoleMember)
    }

    /// Whether one of these faults is known to lose writes at some node, with or without a change.
    pub(super) fn loses_writes(&self, faults: Faults) -> bool {
        self.nodes.iter().any(|n| n.loses(faults))
    }

    /// Whether these faults can meet files of which it is not known what they keep.
    pub(super) fn is_in_doubt(&self, faults: Faults) -> bool {
        let is_unknown = |n: &Exposed| {
            matches!(n.files(), Some(Kind::AwaitsRewrite | Kind::FilesUnshown | Kind::ReplicaMayRun))
        };
        (faults.crashes > 0 || faults.power_failures > 0) && self.nodes.iter().any(is_unknown)
    }

    /// Names the nodes that do not show what their files keep.
    pub(super) fn warnings(&self, faults: Faults) -> Vec<String> {
        let nodes = |kind| several(self.nodes.iter().filter(|n| n.has(kind)));
        let silent = nodes(Kind::ReplicaMayRun).map(|nodes| {
            format!(
                "After a promotion, a restart may not keep the data of {nodes}: no answer shows the files"
            )
        });
        // The first part of the answer names such nodes if the change concerns them.
        let unshown =
            nodes(Kind::FilesUnshown).filter(|_| self.with(Kind::FilesUnshown).is_none()).map(|nodes| {
                format!(
                    "A restart may not keep the data of {nodes}: `appendonly` or `appendfsync` is not shown"
                )
            });
        silent.into_iter().chain(unshown).filter(|_| self.is_in_doubt(faults)).collect()
    }

    /// Returns what an operator can remove. Only a risk of power failures depends on the faults.
    pub(super) fn removable(&self, entry: &str, faults: Faults) -> Vec<Removable> {
        let call = |words: &str| format!("slotproof cluster call {}{} {words}", self.login, quote(entry));
        let mut all = Vec::new();
        let removable = |risk: String, remedy: &str, in_short: &str, commands: Vec<String>| Removable {
            risk,
            remedy: remedy.into(),
            in_short: in_short.into(),
            commands,
            adds_failover: false,
        };
        let syncs = "an fsync before each reply";
        let (settings, cost) = match (faults.power_failures > 0, self.concerned().all(|n| n.is_slotproof)) {
            (true, _) => ("appendonly yes appendfsync always no-appendfsync-on-rewrite no", syncs),
            (false, true) => ("appendonly yes", "each write goes to a file"),
            (false, false) => ("appendonly yes appendfsync always", syncs),
        };
        for files in FILES.into_iter().filter(|files| loses(*files, Faults { crashes: 1, ..faults })) {
            let (Some(nodes), [event, loss, cause]) = (self.with(files), loss_in_words(files)) else {
                continue;
            };
            all.push(removable(
                format!("A {event} of {nodes} can lose {loss}: {cause}"),
                "Set this, also in the nodes' configuration",
                &format!("A {event} can lose writes. Set this, also in the configuration (cost: {cost})"),
                vec![call(&format!("CONFIG SET {settings}"))],
            ));
        }
        if let Some(nodes) = self.with(Kind::AwaitsRewrite) {
            all.push(removable(
                format!(
                    "The append-only file of {nodes} awaits a rewrite. If that is the first one, a restart can lose all keys"
                ),
                "Wait until this shows no rewrite, and repeat a failed one by BGREWRITEAOF",
                "A restart during the first rewrite can lose all keys. Wait until this shows no rewrite",
                vec![call("INFO persistence")],
            ));
        }
        if let Some(nodes) = self.with(Kind::FilesUnshown) {
            all.push(removable(
                format!(
                    "A restart may not keep the data of {nodes}: `appendonly` or `appendfsync` is not shown"
                ),
                "Read them as a user with +config|get",
                "A restart may lose writes. Read the settings as a user with +config|get",
                vec![call("CONFIG GET 'append*'")],
            ));
        }
        let is_alone =
            |n: &&Exposed| n.has(Kind::Unprotected) && (n.has_slots || self.shards.contains(&n.id));
        let alone = self.concerned().filter(is_alone);
        let join = |n: &Exposed| {
            format!(
                "slotproof cluster add-node {}NEW_NODE {1} --master-id {1}",
                self.login,
                quote(&n.address)
            )
        };
        if let Some(nodes) = several(alone.clone()) {
            let replica = removable(
                format!("A permanent failure of {nodes} loses keys"),
                if alone.clone().count() > 1 { "Add a replica to each" } else { "Add a replica" },
                &format!("No replica protects {nodes}. Add one (cost: a node for each master)"),
                alone.map(join).collect(),
            );
            all.push(Removable { adds_failover: true, ..replica });
        }
        if let Some(nodes) = self.with(Kind::ImitatesBugs) {
            all.push(removable(
                format!("The rules of {nodes} have the known bugs of another server"),
                HARDEN,
                "Some nodes imitate the bugs of another server. Change their rules (cost: a restart of each)",
                vec![HARDENED_NODE.into()],
            ));
        }
        all
    }

    /// Returns what the whole cluster risks in any case.
    pub(super) fn existing(&self, faults: Faults) -> Vec<String> {
        let all = self.masters().count();
        let count = |is_it: &dyn Fn(&Exposed) -> bool| {
            Some(self.masters().filter(|n| is_it(n)).count())
                .filter(|n| *n > 0)
                .map(|n| format!("{n} of {all} masters"))
        };
        let has_replicas = self.masters().any(|n| !n.has(Kind::Unprotected) && !n.has(Kind::HasView));
        let risks = [
            count(&|n| n.loses(Faults { crashes: 1, ..faults }) && !n.has(Kind::Refilled))
                .map(|some| format!("{some} can lose writes in a restart")),
            count(&|n| n.has(Kind::Unprotected))
                .map(|some| format!("{some} have no replica to replace them")),
            count(&|n| n.has(Kind::SoleMember)).map(|some| {
                format!("{some} have no member among their replicas, so their failure stops their shard")
            }),
            has_replicas.then(|| match self.has_too_few_masters {
                true => "With fewer than three masters, no replica is elected".into(),
                false => "A failover loses the writes that the replica has not received".into(),
            }),
        ];
        risks.into_iter().flatten().collect()
    }

    /// Returns the losses of a move between these masters that is no hand-over.
    ///
    /// Under other rules than the hardened ones, the failover of such a master can lose keys. So its
    /// permanent failure counts without a failover too, or a cluster would seem safer without replicas.
    pub(super) fn losses_of_move(&self, masters: &BTreeSet<NodeId>, faults: Faults) -> Vec<Tried> {
        let masters = self.nodes.iter().filter(|n| masters.contains(&n.id));
        let is_weak = |n: &&Exposed| !n.has(Kind::Refilled) && n.loses(faults);
        let mut losses =
            Vec::from_iter(masters.clone().find(is_weak).map(|n| n.restart("gives or takes keys")));
        let is_final = |n: &&Exposed| {
            n.has(Kind::NotHardened) && (n.has(Kind::Unprotected) || n.has_slots && self.has_too_few_masters)
        };
        let ending =
            masters.filter(is_final).min_by_key(|n| !n.has(Kind::Unprotected)).filter(|_| faults.crashes > 0);
        losses.extend(ending.map(|node| {
            let fault = format!("{} fails permanently", node.address);
            let steps = vec![format!("{} gives or takes keys", node.address), format!("{fault} (fault)")];
            match node.has(Kind::Unprotected) {
                false => loss(fault, Harm::Unreachable, "no majority is left to elect its replica", steps),
                true => loss(fault, Harm::KeyLost, "it has no replica", steps),
            }
        }));
        losses
    }

    /// Returns the loss that a promotion adds, if the new master has weaker files than the old one.
    pub(super) fn loss_of_promotion(&self, old: NodeId, new: NodeId, faults: Faults) -> Option<Tried> {
        let [old, new] = [old, new].map(|id| self.nodes.iter().find(|n| n.id == id));
        let (old, new) = (old?, new?);
        let rank = |node: &Exposed| FILES.iter().position(|it| node.has(*it)).unwrap_or(FILES.len());
        (rank(new) < rank(old) && new.loses(faults)).then(|| new.restart("becomes the master"))
    }
}

/// The remedy against the rules of another server at a Slotproof node, and its command.
pub(super) const HARDEN: &str = "Start the nodes with cluster-rules hardened, one after the other";
pub(super) const HARDENED_NODE: &str = "slotproof node CONFIG_FILE --cluster-rules hardened";

impl Exposed {
    fn has(&self, kind: Kind) -> bool {
        self.kinds.contains(&kind)
    }

    /// Returns `None` if its files keep each write, and for saved views.
    fn files(&self) -> Option<Kind> {
        FILES.into_iter().find(|it| self.has(*it))
    }

    fn loses(&self, faults: Faults) -> bool {
        self.files().is_some_and(|files| loses(files, faults))
    }

    fn restart(&self, before: &str) -> Tried {
        let (address, [event, lost, cause]) =
            (&self.address, loss_in_words(self.files().unwrap_or(Kind::SnapshotsOnly)));
        let fault = format!("{address} has a {event}");
        let steps = vec![format!("{address} {before}"), format!("{fault} (fault)")];
        loss(fault, Harm::KeyLost, &format!("it lacks {lost}, because {cause}"), steps)
    }
}

fn loss(fault: String, harm: Harm, complaint: &str, steps: Vec<String>) -> Tried {
    let finding = Violation { harm, property: "S6".into(), complaint: complaint.into(), steps };
    Tried { findings: vec![finding], crashes: 1, is_of_setup: true, ..Tried::without_world(fault) }
}
