//! Plans the replacement of a node. It consists of changes that have worlds of their own: a node joins,
//! a replica replaces its master, and a node leaves. Each begins in the state that the one before leaves.

use std::sync::Arc;

use slotproof_model::{Flags, NodeId, SLOTS, SlotSet};

use super::accepted::AcceptedRisks;
use super::estimate::{Costs, Load, round_trip};
use super::failover::Successor;
use super::laboratory::BeforeSearch;
use super::members::{Joiner, Leaver};
use super::report::Report;
use super::snapshot::Snapshot;
use super::trial::Trial;
use super::{Faults, Limits, Part, Way, doubts, preflight, study};
use crate::admin::client::Access;
use crate::admin::findings::Findings;
use crate::admin::manager::{Seen, bytes, counted};
use crate::admin::readiness::replacement::{Replacement, Stage};
use crate::admin::{Result, failed, readiness};

/// Plans `slotproof cluster replace`: the node at `new` takes the place of the node at `old` (both
/// `host:port`). Of a replacement that was interrupted, only the remaining steps are planned.
///
/// # Errors
/// When the cluster is not in order, the new node cannot hold the data, or a node does not answer.
pub fn report_replacement(old: &str, new: &str, access: &Access, limits: &Limits) -> Result<Report> {
    let found = Replacement::find(old, new, access)?;
    let mut replacement =
        found.ok_or_else(|| failed(format!("{old} has left the cluster of {new} already")))?;
    plan(&mut replacement, limits, None)
}

/// Plans the remaining steps of a replacement. The command that makes them gives the risks that it
/// has accepted, and gets stored verdicts.
pub(super) fn plan(
    replacement: &mut Replacement,
    limits: &Limits,
    command: Option<(AcceptedRisks, BeforeSearch<'_>)>,
) -> Result<Report> {
    let (accepted, before_search) = command.unzip();
    let cluster = Snapshot::read(&mut replacement.survey)?;
    let mut notes = doubts::notes(&cluster, &replacement.survey, &Findings::of_setup(&replacement.survey));
    let mut ready = readiness::of_replacement(replacement)?;
    notes.conditions.extend(accepted.unwrap_or_default().waive(&mut ready));
    preflight::note(ready, false, &mut notes, &mut Default::default());
    let Replacement { old, new, source, stage, .. } = *replacement;
    let headline = format!("{} cannot take the place of {}:", cluster.address(&new), cluster.address(&old));
    readiness::refuse_because(&headline, &notes.obstacles)?;
    let parts = parts([old, new], source, stage);
    if replacement.needs_failover() {
        notes.losses.extend(notes.exposure.loss_of_promotion(old, new, limits.faults));
    }
    if parts.len() + usize::from(stage != Stage::Remove) > 2 {
        notes.not_tried.push("a step of the replacement after a fault in an earlier step".into());
    }
    if replacement.needs_failover() && cluster.replicas_of(&old).iter().any(|n| n.id != new) {
        notes.not_tried.push("the other replicas of the shard during the failover".into());
    }
    let way = Way { tool: limits.by, by_role: true, ..Way::default() };
    let mut report =
        study::answer_with(&cluster, &replacement.survey.entry, &parts, (limits, way), notes, before_search)?;
    report.outline = outline(replacement);
    Ok(report)
}

/// Returns the changes that are left at this stage. `source` is the master that has the data.
pub(super) fn parts([old, new]: [NodeId; 2], source: Option<NodeId>, stage: Stage) -> Vec<Box<dyn Part>> {
    let (mut parts, mut before): (Vec<Box<dyn Part>>, _) = (Vec::new(), Vec::new());
    if matches!(stage, Stage::Join | Stage::Replicate) {
        parts.push(Box::new(Joiner { id: new, host: old, master: source }));
        before.push(Made::Joined { new, host: old, master: source });
    }
    if source == Some(old) {
        parts.push(Box::new(Later { part: Successor::agreed(new, old), before: before.clone() }));
        before.push(Made::Promoted { new, old });
    }
    parts.push(Box::new(Later { part: Leaver { id: old, is_replaced: true, unlinked: Vec::new() }, before }));
    parts
}

/// Says what the remaining steps do, and how long they take.
fn outline(it: &mut Replacement) -> Vec<String> {
    let copy = it.source.filter(|_| it.stage != Stage::Remove).and_then(|source| {
        let reading = it.survey.reading(&source)?;
        let (keys, size) = (reading.keys()?, reading.number("used_memory")?);
        let round_trip = round_trip(it.survey.peer(&source).ok()?);
        let load = Load { pairs: 1, keys, bytes: size, round_trip, ..Load::default() };
        let time = load.estimate(Costs::REPLACEMENT).time();
        Some(format!("Copying and comparing {} ({}) takes about {time}.", counted(keys, "key"), bytes(size)))
    });
    let failover = if it.needs_failover() { "Writes wait during the failover. " } else { "" };
    copy.into_iter().chain([format!("{failover}The old node leaves, and its keys are deleted.")]).collect()
}

/// A step that was made without a fault, and that all nodes have learned of.
#[derive(Clone, Copy, Debug)]
enum Made {
    /// The new node knows what `host` knows, and replicates `master`.
    Joined { new: NodeId, host: NodeId, master: Option<NodeId> },
    /// The new node has the slots and the replicas of the old one.
    Promoted { new: NodeId, old: NodeId },
}

impl Made {
    fn apply(self, cluster: &mut Snapshot) {
        let (Self::Joined { new, .. } | Self::Promoted { new, .. }) = self;
        let own = cluster.node(&new).and_then(|n| n.view.iter().find(|seen| seen.id == new)).cloned();
        let greatest = cluster.nodes.iter().map(|n| n.current_epoch).max().unwrap_or(0);
        let mut changed = vec![new];
        match self {
            Self::Joined { host, master, .. } => {
                let view = cluster.node(&host).map(|n| n.view.clone()).unwrap_or_default();
                for node in cluster.nodes.iter_mut().filter(|n| n.id == new) {
                    (node.view, node.master, node.current_epoch) = (view.clone(), master, greatest);
                }
            }
            Self::Promoted { old, .. } => {
                let slots = cluster.node(&old).map_or_else(|| SlotSet::new(SLOTS), |n| n.slots.clone());
                for node in &mut cluster.nodes {
                    node.current_epoch = greatest + 1;
                    if node.id == new {
                        (node.master, node.slots, node.epoch) = (None, slots.clone(), greatest + 1);
                    } else if node.id == old || node.master == Some(old) {
                        (node.master, node.slots) = (Some(new), SlotSet::new(SLOTS));
                        changed.push(node.id);
                    }
                }
            }
        }
        for id in changed {
            announce(cluster, id, own.as_ref().filter(|_| id == new));
        }
    }
}

/// Makes all views show a node as it is. `unknown` describes it to the nodes that do not know it yet.
fn announce(cluster: &mut Snapshot, id: NodeId, unknown: Option<&Seen>) {
    let Some(node) = cluster.node(&id) else { return };
    let epoch = node.master.and_then(|master| cluster.node(&master)).map_or(node.epoch, |m| m.epoch);
    let flags = if node.is_master() { Flags::MASTER } else { Flags::REPLICA };
    let (master, slots) = (node.master, Arc::new(node.slots.clone()));
    for viewer in &mut cluster.nodes {
        if viewer.id == id {
            viewer.epoch = epoch;
        }
        if viewer.view.iter().all(|seen| seen.id != id) {
            viewer.view.extend(unknown.cloned());
        }
        for seen in viewer.view.iter_mut().filter(|seen| seen.id == id) {
            (seen.flags, seen.master, seen.epoch, seen.slots) = (flags, master, epoch, Arc::clone(&slots));
        }
    }
}

/// A part of the change that begins after other steps.
struct Later<P> {
    part: P,
    before: Vec<Made>,
}

impl<P> Later<P> {
    fn start(&self, snapshot: &Snapshot) -> Snapshot {
        let mut cluster = snapshot.clone();
        self.before.iter().for_each(|made| made.apply(&mut cluster));
        cluster
    }
}

impl<P: Part> Part for Later<P> {
    fn sentence(&self, snapshot: &Snapshot) -> String {
        self.part.sentence(&self.start(snapshot))
    }

    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial> {
        self.part.trials(&self.start(snapshot), faults, way)
    }

    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)> {
        self.part.other_ways(&self.start(snapshot), way)
    }

    fn delays_left_out(&self, snapshot: &Snapshot, way: &Way) -> Vec<&'static str> {
        self.part.delays_left_out(&self.start(snapshot), way)
    }

    fn left_out(&self, snapshot: &Snapshot, crashes: u8, way: &Way) -> Vec<&'static str> {
        self.part.left_out(&self.start(snapshot), crashes, way)
    }
}
