//! Finds the harm that the theorem of the hand-over does not exclude. After a move the keys are only as
//! safe as the target's shard makes them, and without a majority of the voters the slots stay frozen.
//! Both depend on the numbers of nodes and on their files, and not on the order of events.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;
use slotproof_model::migration::MAX_WITNESSES;

use super::job::{Job, named};
use crate::admin::Result;
use crate::admin::findings::Kind;
use crate::admin::manager::{Survey, counted};
use crate::admin::observe::Fsync;
use crate::admin::planner::Faults;
use crate::admin::planner::harmful;
use crate::admin::planner::notes::Notes;
use crate::admin::planner::snapshot::{Node, Snapshot};
use crate::admin::planner::tried::{Cause, Harm, Tried, Violation};
use crate::admin::planner::words::several;

/// With fewer nodes, a majority needs each of them.
const ENOUGH_VOTERS: usize = 3;

/// The data files of a node, from the least durable ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Files {
    None,
    Snapshots,
    /// Holds the policy, if the node shows it.
    AppendOnly(Option<Fsync>),
}

/// The risks of the jobs of one change.
struct Risks<'a> {
    /// The files of the nodes that take part, as far as they are known.
    files: BTreeMap<NodeId, Files>,
    /// The masters that have a replica which answers.
    followed: BTreeSet<NodeId>,
    faults: Faults,
    notes: &'a mut Notes,
}

/// Adds the losses that these faults can cause, and warns of those that need more faults.
///
/// # Errors
/// When a node does not answer.
pub(super) fn check(
    survey: &mut Survey,
    cluster: &Snapshot,
    jobs: &[Job<'_>],
    faults: Faults,
    notes: &mut Notes,
) -> Result<()> {
    let members: BTreeMap<NodeId, &Node> = jobs.iter().flat_map(Job::members).map(|n| (n.id, n)).collect();
    let mut files = BTreeMap::new();
    for node in members.values() {
        files.extend(Files::read(survey, node)?.map(|it| (node.id, it)));
    }
    let unknown = several(members.into_values().filter(|n| !files.contains_key(&n.id)));
    notes.unchecked.extend(unknown.map(|nodes| format!("how durable the data files of {nodes} are")));
    if let Some(nodes) = several(cluster.voters().filter(|n| !n.server.hands_over())) {
        notes.warnings.push(format!(
            "The hand-over has no vote of {nodes}. Such a master learns the new owner by its own rules, of which the theorem says nothing"
        ));
    }
    notes.may_fail_over = faults.crashes > 0 && jobs.iter().flat_map(Job::members).any(|n| !n.is_master());
    let followed = cluster.nodes.iter().filter(|n| !n.is_down).filter_map(|n| n.master).collect();
    let mut risks = Risks { files, followed, faults, notes };
    for job in jobs {
        risks.replicas(job);
        risks.ends_of_shards(job);
        risks.restarts(job);
        risks.voters(job);
        if !risks.notes.exposure.has(job.source[0].id, Kind::HasView) {
            risks.elections(job);
        }
    }
    Ok(())
}

impl Files {
    fn read(survey: &mut Survey, node: &Node) -> Result<Option<Self>> {
        if survey.is_saved() {
            return Ok(None);
        }
        let peer = survey.peer(&node.id)?;
        Ok(match node.field("handover_files") {
            Some("none") => Some(Self::None),
            Some("snapshot") => Some(Self::Snapshots),
            None if node.is_volatile => peer
                .directive("save")?
                .map(|times| if times.is_empty() { Self::None } else { Self::Snapshots }),
            None | Some("aof") => Some(Self::AppendOnly(node.policy.fsync)),
            Some(_) => None,
        })
    }

    /// Whether these files can be less durable than others. A policy that is not known can be any.
    fn may_be_weaker(self, other: Self) -> bool {
        let best = Self::AppendOnly(Some(Fsync::Always));
        self < if other == Self::AppendOnly(None) { best } else { other }
    }

    fn text(self) -> String {
        match self {
            Self::None => "none".into(),
            Self::Snapshots => "snapshots".into(),
            Self::AppendOnly(None) => "an append-only file whose appendfsync is not known".into(),
            Self::AppendOnly(Some(policy)) => {
                format!("an append-only file with appendfsync {}", policy.name())
            }
        }
    }
}

impl Risks<'_> {
    /// Warns of a target whose replicas do less than those of the source.
    fn replicas(&mut self, Job { source, target, .. }: &Job<'_>) {
        let (from, to, warnings) = (&source[0].address, &target[0].address, &mut self.notes.warnings);
        if target.len() > 1 && target.len() < source.len() {
            warnings.push(format!(
                "{to} has {}, and {from} has {}. The keys that have moved survive the permanent failure of \
                 fewer nodes than before",
                counted(target.len() - 1, "replica"),
                source.len() - 1
            ));
        }
        if target.len() > 1 && target[1..].iter().all(|n| n.no_failover) {
            warnings.push(format!(
                "No replica replaces {to} by itself. If it fails permanently, clients miss its keys until \
                 CLUSTER FAILOVER FORCE"
            ));
            self.notes
                .conditions
                .extend((self.faults.crashes > 0).then(|| format!("{to} does not fail permanently")));
        }
    }

    /// Adds the end of all nodes of a shard. The change causes that loss if the keys had more copies
    /// before, or if the shard had no keys to lose.
    fn ends_of_shards(&mut self, Job { source, target, .. }: &Job<'_>) {
        let crashes = usize::from(self.faults.crashes);
        let (is_smaller, is_new) = (target.len() < source.len(), target[0].slots.is_empty());
        for (shard, is_added) in [(source, false), (target, is_smaller || is_new)] {
            if shard.len() > crashes {
                continue;
            }
            // No plan of one crash counts the end of a master without a replica. If only this one did, a
            // move key by key would seem safer. So the verdict names that master as its condition.
            if shard.len() == 1 && !(is_added && is_smaller && crashes > 1) {
                self.notes
                    .conditions
                    .extend(is_added.then(|| format!("{} does not fail permanently", shard[0].address)));
                continue;
            }
            let fault = format!("the whole shard of {} fails permanently", shard[0].address);
            let moves = is_added.then(|| taken(source, target));
            let steps = moves.into_iter().chain(struck(shard, "fails permanently")).collect();
            self.add(fault, shard.len(), is_added, lost("no node of that shard is left", steps));
        }
    }

    /// Compares what the two shards keep if their nodes start again.
    fn restarts(&mut self, Job { source, target, .. }: &Job<'_>) {
        let (from, to) = (&source[0].address, &target[0].address);
        let asks = |n: &Node| n.effective_settings().start_asks_peers();
        if let Some(nodes) = several(target.iter().copied().filter(|n| target.len() > 1 && !asks(n))) {
            self.notes.warnings.push(format!(
                "cluster-start-asks-peers is off or not shown at {nodes}. If such a master restarts, its \
                 replicas do not give it what its files lack"
            ));
        }
        let [old, new] = [source, target].map(|shard| {
            shard.iter().map(|n| Some((*self.files.get(&n.id)?, &n.address))).collect::<Option<Vec<_>>>()
        });
        let Some((mut old, mut new)) = old.zip(new) else { return };
        let masters = (old[0], new[0]);
        [&mut old, &mut new].into_iter().for_each(|shard| shard.sort_by_key(|it| std::cmp::Reverse(it.0)));
        let mut pairs = std::iter::once(masters).chain(old.iter().copied().zip(new.iter().copied()));
        let restarts = usize::from(self.faults.crashes.max(self.faults.power_failures));
        if let Some(((better, one), (worse, other))) = pairs.find(|(old, new)| new.0.may_be_weaker(old.0)) {
            let condition = format!("the shard of {to} does not restart from its weaker files");
            self.notes.conditions.extend((target.len() <= restarts).then_some(condition));
            self.notes.warnings.push(format!(
                "As data files, {one} has {}, and {other} has {}. The keys that have moved are only as durable as the other \
                 keys of {to}: a restart or a power failure of its whole shard can lose more of them than before",
                better.text(),
                worse.text()
            ));
        }
        // A master that does not ask its replicas makes them copy its empty keyspace.
        let nodes = if asks(target[0]) || masters.1.0 > Files::None { &target[..] } else { &target[..1] };
        let (empty, others): (Vec<&Node>, Vec<&Node>) =
            nodes.iter().partition(|n| self.files[&n.id] == Files::None);
        // The same faults may leave the source's shard with only a node without files.
        let was_kept = old.iter().filter(|it| it.0 > Files::None).count() > others.len();
        // A replica must be promoted before it starts again, which takes the end of its master.
        let faults = if masters.1.0 == Files::None { restarts } else { self.faults.crashes.into() };
        if !empty.is_empty() && was_kept && nodes.len() <= faults {
            let steps = [taken(source, target)].into_iter().chain(struck(&others, "crashes"));
            let steps = steps.chain(struck(&empty, "crashes, and restarts empty"));
            let why = format!("the shard of {from} has data files, and {} has none", empty[0].address);
            let fault = format!("the shard of {to} restarts without data files");
            let crashes = nodes.len().min(self.faults.crashes.into());
            self.add(fault, crashes, true, lost(&why, steps.collect()));
        }
    }

    /// Adds the end of half of the voters. The change causes that harm if each shard keeps a node.
    fn voters(&mut self, job: &Job<'_>) {
        let (from, to) = (&job.source[0].address, &job.target[0].address);
        if job.voters() < ENOUGH_VOTERS {
            self.notes.warnings.push(format!(
                "Only {from} and {to} vote on their hand-over, so a decision needs both. If one of them \
                 crashes meanwhile, no key is lost by the move, but clients may wait for the moving slots \
                 until it runs again. If it has failed permanently, send CLUSTER CANCELSLOTMIGRATIONS FORCE \
                 to the other. A replica or a third Slotproof master avoids this"
            ));
        }
        let is_replaced = |n: &&&Node| job.masters[0] >= ENOUGH_VOTERS && self.followed.contains(&n.id);
        let witnesses = job.witnesses.iter().filter(is_replaced).take(MAX_WITNESSES);
        let spare: Vec<&Node> =
            job.source[1..].iter().chain(&job.target[1..]).chain(witnesses).copied().collect();
        let half = |joined: usize| (job.voters() + joined).div_ceil(2);
        let mut possible = (0..=job.joined).filter(|joined| half(*joined) <= self.faults.crashes.into());
        let Some(joined) = possible.find(|joined| half(*joined) <= spare.len() + joined) else {
            if half(0) <= self.faults.crashes.into() {
                self.notes.not_tried.push(harmful::HALF_OF_VOTERS.into());
            }
            return;
        };
        let (voters, deaths) = (job.voters() + joined, half(joined));
        let newcomers = std::iter::repeat(
            "a node that an earlier job has made a replica fails permanently (fault)".into(),
        );
        let ends = struck(&spare, "fails permanently").chain(newcomers).take(deaths);
        let finding = Violation {
            harm: Harm::Unreachable,
            property: "L1".into(),
            complaint: format!(
                "no majority is left, so the slots stay frozen until CLUSTER CANCELSLOTMIGRATIONS FORCE. The voters include {}",
                named(job.members().chain(job.witnesses.iter().copied()))
            ),
            steps: [format!("{from} freezes the slots, and {to} proposes the move")]
                .into_iter()
                .chain(ends)
                .collect(),
        };
        let fault =
            format!("{deaths} of the {voters} voters fail permanently while {from} hands slots over to {to}");
        self.add(fault, deaths, true, finding);
    }

    /// Says where too few masters are left to elect a replica.
    fn elections(&mut self, job: &Job<'_>) {
        let [before, after] = job.masters;
        if self.followed.is_empty() || before.min(after) >= ENOUGH_VOTERS {
            return;
        }
        if before >= ENOUGH_VOTERS {
            self.notes.warnings.push(format!(
                "{} gives its last slot away, and two masters with slots remain. If one of them crashes, \
                 no majority can elect its replica",
                job.source[0].address
            ));
        }
        if self.faults.crashes > 0 {
            self.notes
                .conditions
                .push("no master fails permanently while fewer than three have slots".into());
            self.notes.not_tried.push(harmful::ONE_OF_TWO_MASTERS.into());
        }
    }

    /// Adds a harm. `is_added` is false if the faults do as much harm without the change.
    fn add(&mut self, fault: String, crashes: usize, is_added: bool, finding: Violation) {
        let cause = if is_added { Cause::Change } else { Cause::Cluster };
        self.notes.losses.push(Tried {
            findings: vec![finding],
            crashes,
            cause,
            ..Tried::without_world(fault)
        });
    }
}

fn taken(source: &[&Node], target: &[&Node]) -> String {
    format!("{} takes the slots, and {} deletes their keys", target[0].address, source[0].address)
}

fn struck(nodes: &[&Node], event: &str) -> impl Iterator<Item = String> {
    nodes.iter().map(move |n| format!("{} {event} (fault)", n.address))
}

fn lost(why: &str, steps: Vec<String>) -> Violation {
    Violation { harm: Harm::KeyLost, property: "S6".into(), complaint: why.into(), steps }
}
