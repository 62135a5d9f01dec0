//! The commands with which a tool moves one slot, as scripts for the operator of a small world.

use slotproof_model::NodeId;

use crate::admin::planner::cast::Cast;
use crate::admin::planner::draft::NOT_FINISHED;
use crate::admin::planner::{By, Way};

/// The move of one slot of a small world.
#[derive(Clone, Copy, Debug)]
pub(super) struct Commands<'a> {
    pub(super) cast: &'a Cast<'a>,
    pub(super) slot: usize,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

impl Commands<'_> {
    /// Returns all commands. With `again`, they follow an interrupted attempt, so a node may refuse
    /// steps that it has done already.
    pub(super) fn all(&self, way: &Way, again: bool) -> Vec<String> {
        let (cast, slot) = (self.cast, self.slot);
        let (a, b) = (cast.name(&self.from), cast.name(&self.to));
        let masters = |not: &[NodeId]| {
            let replicas = cast.nodes.iter().filter(|n| !n.is_master()).map(|n| n.id);
            cast.others(&replicas.chain(not.iter().copied()).collect::<Vec<_>>())
        };
        let mut script = Vec::new();
        if way.bump_first {
            script.push(format!("{b}: BUMPEPOCH"));
            let knows = |n: &String| format!("wait {n}.up && {b}.up && {n}.sees({b}).epoch >= {b}.epoch");
            script.extend(masters(&[self.to]).iter().map(knows));
        }
        let may = if again { "?" } else { "" };
        script.push(format!("{b}{may}: SETSLOT {slot} IMPORTING {a}"));
        script.push(format!("{a}{may}: SETSLOT {slot} MIGRATING {b}"));
        script.push(format!("{a} -> {b}: MOVE {slot}"));
        if way.by == By::Slotproof {
            script.push(wait_epochs(&a, &b));
        }
        script.push(format!("{b}: SETSLOT {slot} NODE {b}"));
        script.push(format!("{a}?: SETSLOT {slot} NODE {b}"));
        script
            .extend(masters(&[self.from, self.to]).iter().map(|n| format!("{n}?: SETSLOT {slot} NODE {b}")));
        script
    }

    /// Returns the commands with which `slotproof cluster` goes on when replicas have replaced masters
    /// that are `away`: it moves the slot again, between the masters that there are now
    /// (`reshard/replaced.rs`). There are scripts for each such pair of masters. With `opens_only`
    /// the scripts end when the slot is open.
    pub(super) fn recoveries(&self, away: &[NodeId], opens_only: bool) -> Vec<Vec<String>> {
        let successors = |master: NodeId| {
            let replicas =
                self.cast.nodes.iter().filter(|n| n.master == Some(master) && away.contains(&master));
            let mut replicas: Vec<NodeId> = replicas.map(|n| n.id).collect();
            // A replica that ends too is followed by one that does not.
            replicas.sort_by_key(|id| !away.contains(id));
            [vec![master], replicas].concat()
        };
        let targets = successors(self.to);
        let pairs = successors(self.from).into_iter().flat_map(|a| targets.iter().map(move |b| (a, *b)));
        pairs.skip(1).flat_map(|(from, to)| self.recovery(from, to, opens_only)).collect()
    }

    fn recovery(&self, from: NodeId, to: NodeId, opens_only: bool) -> Vec<Vec<String>> {
        let (a, b, slot) = (self.cast.name(&from), self.cast.name(&to), self.slot);
        let mut wait = format!("wait {a}.up && {b}.up");
        for (is_new, new, other) in [(from != self.from, &a, &b), (to != self.to, &b, &a)] {
            if is_new {
                wait += &format!(" && {new}.is_master && {other}.sees({new}).is_master");
            }
        }
        let mut scripts = Vec::new();
        if from != self.from {
            // An importing node of Redis takes the old source for the owner, until it is told otherwise.
            let is_wrong =
                format!("{b}.importing({slot}) != null && {a}.claims({slot}) && {b}.owner({slot}) != {a}");
            let corrects = format!("{b}?: SETSLOT {slot} NODE {a}");
            scripts.push(vec![format!("{wait} && {is_wrong}"), corrects, NOT_FINISHED.into()]);
            wait += &format!(" && !({is_wrong})");
        }
        let mut script = vec![
            wait,
            format!("{b}?: SETSLOT {slot} IMPORTING {a}"),
            format!("{a}?: SETSLOT {slot} MIGRATING {b}"),
        ];
        script.extend(match opens_only {
            true => vec![NOT_FINISHED.into()],
            false => vec![
                // The tool compares both copies of a key. Without clients they are equal.
                format!("{a} -> {b}: MOVE {slot} REPLACE"),
                wait_epochs(&a, &b),
                format!("{b}: SETSLOT {slot} NODE {b}"),
                format!("{a}?: SETSLOT {slot} NODE {b}"),
            ],
        });
        scripts.push(script);
        scripts
    }
}

/// Returns the line with which `slotproof cluster` waits until the claim of the target will win
/// against that of the source.
pub(super) fn wait_epochs(from: &str, to: &str) -> String {
    format!(
        "wait {from}.up && {to}.up && {to}.current_epoch >= {from}.epoch && ({to}.epoch != {from}.epoch || {to}.epoch == 0)"
    )
}
