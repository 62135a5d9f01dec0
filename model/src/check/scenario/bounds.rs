//! What a world leaves out because of its bounds. A verdict names it, because a property that holds
//! is proven only within these bounds.

use std::collections::BTreeMap;

use super::{FaultKind, NodeSpec, Scenario, ScenarioError, ScriptStep};
use crate::input::Input;
use crate::vocabulary::command::{Command, Failover, SetSlot};

/// The greatest time that a message takes in an election, in milliseconds. Only worlds with the
/// option `votes_split_again` rely on it.
pub(crate) const MESSAGE_MILLIS: u64 = 100;

impl Scenario {
    /// Refuses the option `votes_split_again` if an election can fail for another reason than a split
    /// vote. Then two replicas may have asked at quite different moments, and their delays do not
    /// say which of them asks next.
    pub(super) fn check_split_votes(&self) -> Result<(), ScenarioError> {
        let is_fail = |node: &NodeSpec, by: &NodeSpec| {
            by.belief_about(node).is_some_and(|belief| belief.flag.as_deref() == Some("fail"))
        };
        let knows_failures = |by: &NodeSpec| {
            by.down || self.nodes.iter().all(|node| !node.down || !by.does_know(node) || is_fail(node, by))
        };
        let is_sound = self.operators.is_empty()
            && self
                .given_faults()
                .all(|kind| matches!(kind, FaultKind::MoreElections | FaultKind::RefusedMigrate))
            && self.nodes.iter().all(|node| node.election.is_none() && knows_failures(node));
        if is_sound || !self.options.votes_split_again {
            return Ok(());
        }
        Err(ScenarioError(
            "the option `votes_split_again` wants no operators, no `election` and no fault but \
             `more_elections`. A node that is `down` has to be FAIL for all others (`believes`)"
                .into(),
        ))
    }

    /// Returns the steps of all scripts that act on a node. It reads no `wait`: a condition is checked
    /// against the fault budgets, and these are checked against the steps.
    pub(crate) fn all_steps(&self) -> impl Iterator<Item = ScriptStep> {
        let lines = self.all_lines().filter(|line| self.awaited(line).is_none());
        lines.filter_map(|line| self.script(std::slice::from_ref(line)).ok()).flatten()
    }

    /// Returns whether a master may hold a reply for a replica that is never slow.
    fn has_prompt_replica(&self) -> bool {
        let accounts = self.accounts().unwrap_or_default();
        let is_slow =
            |n: usize| accounts.iter().any(|(a, _)| a.kind == FaultKind::Pause && a.nodes >> n & 1 == 1);
        let has_held_replies = |master: &String| {
            let Some(node) = self.nodes.iter().find(|node| node.name == *master) else { return false };
            let is_it = |n: usize| self.nodes[n].name == *master;
            let is_held = |step: ScriptStep| match step {
                ScriptStep::Move { from, to, .. } => is_it(from) || is_it(to),
                ScriptStep::Command { at, input: Input::Command { command, .. }, .. } => {
                    is_it(at) && matches!(command, Command::SetSlot { action: SetSlot::Node(_), .. })
                }
                _ => false,
            };
            self.rules_of(node.rules.as_deref()).is_ok_and(|rules| rules.imports_reach_replicas)
                && (!node.migrating.is_empty() || self.all_steps().any(is_held))
        };
        let mut nodes = self.nodes.iter().enumerate();
        nodes.any(|(n, node)| !is_slow(n) && node.replica_of.as_ref().is_some_and(has_held_replies))
    }

    /// Returns whether a replica may wait for its master or for votes in a manual failover.
    pub(super) fn has_manual_failover(&self) -> bool {
        self.nodes.iter().any(|node| node.manual_failover.is_some())
            || self.commands().any(|it| matches!(it, Command::Failover(how) if how != Failover::Takeover))
    }

    /// Returns the CLUSTER commands in all scripts.
    pub(super) fn commands(&self) -> impl Iterator<Item = Command> {
        self.all_steps().filter_map(|step| match step {
            ScriptStep::Command { input: Input::Command { command, .. }, .. } => Some(command),
            _ => None,
        })
    }

    /// Returns the choices of the file that could decide a result without a violation, although they are
    /// no bounds. Each entry says how to try another choice.
    pub(crate) fn other_choices(&self) -> Vec<String> {
        let mut all = Vec::from_iter(self.untried_epoch_orders());
        if !self.keys.is_empty() && self.all_clients().is_ok_and(|clients| clients.is_empty()) {
            all.push("a client that writes or deletes a key; add `--sweep clients=0..1` to try it".into());
        }
        if !self.refuses_migrates() && self.all_steps().any(|step| matches!(step, ScriptStep::Move { .. })) {
            let what = "a target that refuses a MIGRATE because it is full";
            all.push(format!("{what}; add `--sweep refused_migrates=0..1` to try it"));
        }
        all
    }

    /// Returns what no run of this world tries because of a bound. Each entry also says how to try
    /// it. `untried` is what [`World::untried`](crate::check::world::World::untried) returned.
    pub fn beyond_bounds(&self, untried: &BTreeMap<String, String>) -> Vec<String> {
        let mut all = Vec::new();
        if self.stale_headers == 0 {
            let remedy = match self.faults.lost_pings.is_empty() {
                _ if self.has_any_long_pauses() => "a world with `long_pauses` can't try them",
                true => "add `--sweep stale_headers=0..1` to try them",
                false => "a world with `lost_pings` can't try them",
            };
            all.push(format!("stale heartbeats that arrive late, since `stale_headers` is 0; {remedy}"));
        }
        all.extend(self.option_rows().filter_map(|row| row.untried));
        for (kind, _) in self.faults.kinds().filter(|(_, budgets)| budgets.is_empty()) {
            if let Some((_, what)) = kind.row().not_tried.filter(|(matters, _)| matters(self)) {
                all.push(format!("{what}; add `--sweep {}=0..1` to try it", kind.key()));
            }
        }
        if self.has_prompt_replica() {
            all.push(
                "a slow replica, for which a reply times out; give the replica a budget of \
                 `pauses` to try it"
                    .into(),
            );
        }
        if self.has_jobs() && self.streams.is_none() {
            all.push(
                "data files that lag, and a fault while a job waits for its own node; add a table [streams] to try them"
                    .into(),
            );
        }
        if self.has_redis_jobs() && self.nodes.iter().any(|node| node.replica_of.is_some()) {
            all.push(
                "a replica that is still behind when a failed import starts again; no world can try it"
                    .into(),
            );
        }
        if self.linearizable && self.faults.late_calls.is_empty() && !self.has_handovers() {
            all.push(
                "a call about views that overtakes another; add `--sweep late_calls=0..1` to try it".into(),
            );
        }
        if self.most_ballots().is_some() {
            let most = self.faults.ballots.times();
            all.push(format!(
                "more than {most} ballots for a failure or a new member; remove `ballots` to try them"
            ));
        }
        // If no run repeats an election, a greater number of them changes nothing.
        let elections = self.faults.more_elections.0.as_slice();
        if let [first, others @ ..] = elections
            && !untried.contains_key("more_elections")
        {
            let most: u32 = elections.iter().map(|budget| u32::from(budget.times)).sum();
            let key = if others.is_empty() { "more_elections" } else { "faults.more_elections.1.times" };
            let (now, next) = (first.times, first.times.saturating_add(1));
            all.push(format!(
                "more elections than `more_elections` allows, which is {most} after one that no replica has \
                 won; add `--sweep {key}={now}..{next}` to try another one"
            ));
        }
        all
    }
}
