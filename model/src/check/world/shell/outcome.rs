//! Executes the effects of a step, and keeps of them what the rest of the world needs.

use std::sync::Arc;

use super::executed::{Executed, Version};
use super::messages::Sent;
use super::names::{bit, position_of};
use super::{Taken, promises};
use crate::check::properties::{s4_epoch_monotone, s5_applies, s9_no_stale_owner_serve, s15_promise_kept};
use crate::check::world::ballots::{Ballot, ballot};
use crate::check::world::store::contents::Contents;
use crate::check::world::store::traffic::Given;
use crate::config::Config;
use crate::effect::{Effect, Reply, Stamp};
use crate::migration::JobEffect;
use crate::views::{self, Call};

/// Properties that can be judged by one node's step alone, as bits of [`Outcome::wrong`].
pub(crate) const WRONG: [(&str, u8); 3] = [("S4", 1), ("S9", 4), ("S15", 8)];
/// The bit of [`Outcome::wrong`] for steps that S5 has to judge, with the states of all nodes.
pub(crate) const S5_APPLIES: u8 = 2;
/// The bit that says that S10 has to judge this step, because it deletes the keys of a slot. A step
/// that violates S20 has it too.
pub(crate) const S10_APPLIES: u8 = 16;
/// Properties of elections, as bits. Whether a step violates them depends on all votes so far.
pub(crate) const OF_ELECTIONS: [(&str, u8); 2] = [("S2", 32), ("S3", 64)];

/// The bit that says that S16 has to judge the state after this step.
pub(crate) const S16_APPLIES: u8 = 128;
/// A step that breaks a promise has that bit too.
pub(crate) const BREAKS_PROMISE: u8 = S16_APPLIES;

/// The result of a node's step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) to: u32,
    /// Whether the new content has an epoch that is greater than the world allows.
    pub(crate) epoch_beyond: bool,
    pub(crate) persist: Option<bool>,
    /// The state had to be saved, but the disk is full.
    pub(crate) unsaved: bool,
    /// The messages that the step sent, in order. PINGs and PONGs that come and go at any time are
    /// steps of their own, and not listed. A broadcast PONG is listed, because later messages
    /// cannot overtake it.
    pub(crate) sent: Vec<Sent>,
    /// The slots whose keys are deleted, as bits.
    pub(crate) drops: u64,
    pub(crate) flushes: bool,
    /// The nodes that left the table, or whose connection is closed, as bits.
    pub(crate) closed: u8,
    /// The reason, if the node refused a command.
    pub(crate) refused: Option<Box<str>>,
    /// The violated properties of [`WRONG`], and the bits of properties that have to judge the step.
    pub(crate) wrong: u8,
    pub(crate) broken: promises::Broken,
    /// What the step did in an election.
    pub(crate) ballot: Option<Ballot>,
    /// The node was a master, and is a replica.
    pub(crate) demotes: bool,
    /// Present if the node is told which node it follows from now on, if any.
    pub(crate) replicates: Option<Option<u8>>,
    /// The data of the node belongs to another shard than its new master.
    pub(crate) joins_shard: bool,
    pub(crate) tells_replicas: bool,
    /// The step violates S20.
    pub(crate) is_unrefined: bool,
    /// What the shell has to do for jobs, after all other effects.
    pub(crate) jobs: Vec<JobEffect>,
    /// The statuses of views that the step sends. Like routine heartbeats, they are not queued.
    pub(crate) statuses: Box<[Given]>,
    /// The step has changed what nodes.conf has of the views, and has not asked for an fsync.
    pub(crate) leaves_views_unsaved: bool,
}

impl Outcome {
    /// Returns whether an assertion fails in the step. The process then ends, and nothing else happens.
    pub(crate) fn aborts(&self) -> bool {
        self.jobs.iter().any(|effect| matches!(effect, JobEffect::Abort(_)))
    }

    /// Returns whether the step changes the node, its keys or its connections, or sends a message.
    /// A step that breaks a promise by doing nothing counts too, or no search would take it.
    pub(crate) fn changes(&self, from: u32) -> bool {
        self.to != from
            || !self.sent.is_empty()
            || self.drops != 0
            || self.closed != 0
            || !self.jobs.is_empty()
            || !self.broken.is_empty()
    }
}

/// Whether a world has no step for an effect of the views.
fn is_routine(effect: &JobEffect) -> bool {
    matches!(
        effect,
        JobEffect::View(
            views::Effect::Log(_)
                | views::Effect::Warn(_)
                | views::Effect::Call(_, Call::Status { .. } | Call::Resets)
        )
    )
}

impl Contents {
    /// Executes the effects of a step. Also returns the shell, if it differs from what the new state implies.
    pub(super) fn execute_all(&self, taken: &Taken, config: &Config) -> (Outcome, Option<Arc<Executed>>) {
        let step = taken.as_step("", config);
        let violated = [s4_epoch_monotone(&step), s9_no_stale_owner_serve(&step), s15_promise_kept(&step)];
        let to_judge = if s5_applies(&step) { S5_APPLIES } else { 0 };
        let mut outcome = Outcome {
            to: 0,
            epoch_beyond: false,
            persist: None,
            unsaved: taken.unsaved,
            sent: Vec::new(),
            drops: 0,
            flushes: false,
            closed: 0,
            replicates: None,
            joins_shard: false,
            tells_replicas: false,
            is_unrefined: taken.unrefined.is_some(),
            jobs: taken.effects.of_jobs().filter(|effect| !is_routine(effect)).cloned().collect(),
            statuses: self.statuses_in(taken.after.me(), taken.effects.of_jobs()).collect(),
            leaves_views_unsaved: taken.input.is_some()
                && !taken.unsaved
                && taken.after.knows_views()
                && !taken.effects.0.contains(&Effect::Persist { fsync: true })
                && taken.before.saved_views() != taken.after.saved_views(),
            refused: None,
            wrong: WRONG
                .iter()
                .zip(&violated)
                .fold(to_judge, |w, ((_, bit), v)| if v.is_some() { w | bit } else { w }),
            broken: Vec::new(),
            ballot: ballot(taken),
            demotes: taken.before.is_master() && !taken.after.is_master(),
        };
        let mut shell = taken.shell.clone();
        for effect in &taken.effects.0 {
            self.execute(effect, taken, &mut shell, &mut outcome);
        }
        if outcome.is_unrefined {
            outcome.wrong |= S10_APPLIES;
        }
        let differing = shell.end_step(&taken.after, config).map(Arc::new);
        if differing.is_some() {
            outcome.wrong |= S16_APPLIES;
        }
        (outcome, differing)
    }

    /// Executes an effect. What it does to keys, disks and links goes into the outcome, which
    /// `World::land` applies.
    fn execute(&self, effect: &Effect, taken: &Taken, shell: &mut Executed, outcome: &mut Outcome) {
        match effect {
            Effect::Persist { fsync } => outcome.persist = outcome.persist.max(Some(*fsync)),
            Effect::Send { to, message } => {
                outcome.sent.extend(self.sent(&taken.after, *to, message, taken.asked_by));
            }
            // Both close a connection. A world opens it again at once.
            Effect::Disconnect(id) | Effect::TieInbound(id) => outcome.closed |= bit(id),
            // The refused connection is a new one, and no message of a world waits on it.
            Effect::Refuse => {}
            Effect::Rename { from, to } => shell.rename(*from, *to),
            Effect::Removed(id) => {
                outcome.closed |= bit(id);
                shell.peers.remove(id);
                shell.master.take_if(|master| master == id);
            }
            Effect::Arm { timer, .. } => drop(shell.timers.insert(*timer)),
            Effect::Cancel(timer) => drop(shell.timers.remove(timer)),
            Effect::Stamp { node, stamp: Stamp::Failed } => drop(shell.failed.insert(*node)),
            Effect::Stamp { node, stamp: Stamp::TookOver } => {
                let imports = taken.after.recent_imports().iter().filter(|(_, source)| *source == node);
                shell.imports.extend(imports.map(|(&slot, &source)| (slot, source)));
            }
            // These stamps say when a PING is due or overdue. A world lets both happen at any moment.
            Effect::Stamp { stamp: Stamp::PongReceived | Stamp::PongAdopted(_), .. } => {}
            Effect::DropKeys(slot) => {
                outcome.drops |= 1 << slot.index();
                outcome.wrong |= S10_APPLIES;
            }
            Effect::FlushAll => outcome.flushes = true,
            Effect::Replicate(master) => {
                shell.master = *master;
                outcome.replicates = Some(master.as_ref().and_then(position_of));
            }
            Effect::JoinedShard => (shell.outdated, outcome.joins_shard) = (true, true),
            Effect::RoutesChanged => shell.routes = Version::Current,
            Effect::TellReplicas => (shell.told, outcome.tells_replicas) = (Version::Current, true),
            Effect::StopWrites(stop) => shell.writes_stopped = *stop,
            Effect::StateChanged { ok } => shell.state_ok = *ok,
            Effect::Reply(Reply::Error(text)) => outcome.refused = Some(text.clone()),
            Effect::Job(JobEffect::PauseWrites(pauses)) => shell.writes_paused = *pauses,
            Effect::Job(JobEffect::DeleteKeys(_)) => outcome.wrong |= S10_APPLIES,
            // The environment executes these, from `Outcome::jobs`.
            Effect::Job(_) => {}
            // A world has no log and no subscribers, and its operators read only refusals.
            Effect::Log(_) | Effect::Deliver { .. } | Effect::Reply(Reply::Ok | Reply::Status(_)) => {}
        }
    }
}
