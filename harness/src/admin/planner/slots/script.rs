//! Turns the recipe of a move into scripts for the operator of a small world.

use slotproof_model::NodeId;
use slotproof_model::recipe::{Attempt, Method, Script, SlotMove, Step, Wait};

use crate::admin::planner::cast::Cast;
use crate::admin::planner::draft::NOT_FINISHED;
use crate::admin::planner::snapshot::Node;
use crate::admin::planner::{Tool, Way};

/// The move of one slot of a small world.
#[derive(Clone, Copy, Debug)]
pub(super) struct Commands<'a> {
    pub(super) cast: &'a Cast<'a>,
    pub(super) slot: usize,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

impl Commands<'_> {
    /// Returns the move key by key between two nodes of the world.
    pub(super) fn recipe(&self, way: &Way, from: NodeId, to: NodeId) -> SlotMove {
        let (nodes, mut recipe) = (|| self.cast.nodes.iter().copied(), SlotMove::new(from, to));
        if way.rules.is_none() && way.tool.guards(nodes().filter(|n| n.id == from || n.id == to)) {
            if let Some(former) = nodes().find(|n| n.id == self.to && n.id != to) {
                recipe = recipe.after_targets([former.id], &former.server.all_rules());
            }
            // The other replicas of a target follow its successor.
            let follows = |n: &&Node| n.master == Some(self.to) && n.id != to && !n.is_down;
            return recipe.guarded(nodes().filter(follows).map(|n| n.id));
        }
        if way.tool != Tool::Slotproof {
            recipe.method = Method::RedisCli;
        }
        recipe
    }

    /// Returns all commands. With `again`, they follow an interrupted attempt, so a node may refuse
    /// steps that it has done already.
    pub(super) fn all(&self, way: &Way, again: bool) -> Vec<String> {
        let masters = || self.cast.nodes.iter().filter(|n| n.is_master() && n.id != self.to).map(|n| n.id);
        let recipe =
            self.recipe(way, self.from, self.to).with_others(masters().filter(|id| *id != self.from));
        let mut script = Vec::new();
        if way.bump_first {
            let b = self.cast.name(&self.to);
            script.push(format!("{b}: BUMPEPOCH"));
            let knows = |n: String| format!("wait {n}.up && {b}.up && {n}.sees({b}).epoch >= {b}.epoch");
            script.extend(masters().map(|id| knows(self.cast.name(&id))));
        }
        let attempt = if again { Attempt::Again } else { Attempt::First };
        let Some(atomic) = way.atomic else {
            script.extend(self.lines(&recipe.steps(), attempt));
            return script;
        };
        if way.tool == Tool::Slotproof {
            script.extend(self.lines(&[Step::Wait(atomic.preparation(self.from, self.to))], attempt));
        }
        script.push(
            Script::new(self.slot, &|id| self.cast.name(id), attempt).start(atomic, self.from, self.to),
        );
        script
    }

    /// Returns the commands that end a job of Redis. The source stops writes until it is cancelled too,
    /// which is safe only if the target has not taken the slot.
    pub(super) fn cancellation(&self) -> Vec<String> {
        let (from, to) = (self.cast.name(&self.from), self.cast.name(&self.to));
        vec![
            format!("{to}: MIGRATION CANCEL ALL"),
            format!("wait !{to}.claims({})", self.slot),
            format!("{from}: MIGRATION CANCEL ALL"),
        ]
    }

    /// Returns the condition that the slot has moved.
    pub(super) fn has_moved(&self) -> String {
        let (from, to) = (self.cast.name(&self.from), self.cast.name(&self.to));
        format!("{to}.claims({0}) && !{from}.claims({0})", self.slot)
    }

    /// Returns the lines of these steps.
    pub(super) fn lines(&self, steps: &[Step], attempt: Attempt) -> Vec<String> {
        Script::new(self.slot, &|id| self.cast.name(id), attempt).lines(steps)
    }

    /// Returns the commands with which `slotproof cluster` goes on when replicas have replaced masters
    /// that are `away`: it moves the slot again, between the masters that there are now.
    /// There are scripts for each such pair of masters. With `opens_only` the scripts end when the slot
    /// is open.
    pub(super) fn recoveries(&self, way: &Way, away: &[NodeId], opens_only: bool) -> Vec<Vec<String>> {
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
        pairs.skip(1).flat_map(|(from, to)| self.recovery(&self.recipe(way, from, to), opens_only)).collect()
    }

    fn recovery(&self, recipe: &SlotMove, opens_only: bool) -> Vec<Vec<String>> {
        let (from, to, name) = (recipe.from, recipe.to, |id: &NodeId| self.cast.name(id));
        let script = Script::new(self.slot, &name, Attempt::AfterReplacement);
        // All nodes know from the start that a master which was not replaced is one.
        let is_needed = |wait: &Wait| !matches!(wait, Wait::KnowsMaster { master, .. } if [self.from, self.to].contains(master));
        let mut wait = format!("wait {}.up && {}.up", name(&from), name(&to));
        for condition in
            recipe.introductions().into_iter().filter(is_needed).filter_map(|it| script.condition(&it))
        {
            wait += &format!(" && {condition}");
        }
        let whole = |wait: String, steps: &[Step], is_finished: bool| -> Vec<String> {
            let end = (!is_finished).then(|| NOT_FINISHED.to_string());
            [wait].into_iter().chain(script.lines(steps)).chain(end).collect()
        };
        let mut scripts = Vec::new();
        if from != self.from {
            let is_wrong = script.needs_correction(recipe);
            scripts.push(whole(format!("{wait} && {is_wrong}"), &[recipe.correction()], false));
            wait += &format!(" && !({is_wrong})");
        }
        let mut steps = if opens_only { recipe.opening() } else { recipe.steps() };
        steps.retain(|step| from != self.from || !matches!(step, Step::DeleteOldCopies { .. }));
        scripts.push(whole(wait, &steps, !opens_only));
        scripts
    }
}
