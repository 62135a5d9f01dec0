//! Makes the timers of jobs follow the story: the time limit of a pause, and Redis's retry.
//!
//! Redis reads the limit of a pause whenever it checks it, so the replay lowers it at the right step.
//! Valkey reads it when the pause begins, so the replay looks ahead and estimates how long the steps
//! until its end will take. Redis retries from its cron, which is held while an import has failed.

use std::io;
use std::time::{Duration, Instant};

use slotproof_model::check::world::{Deed, JobDeed, World, WorldState};
use slotproof_model::migration::{JobName, JobTimer};
use slotproof_model::{Body, Heartbeat};

use crate::admin::resp::Value;
use crate::lab::replay::frame::Frame;
use crate::lab::replay::player::Player;
use crate::lab::replay::stage::{CALM, Stage};
use crate::lab::replay::{Trouble, time};

/// The factors for the estimated time of steps. A replay in which a timer ran out too early is repeated
/// with the next one.
pub(in crate::lab::replay) const STRETCHES: [u32; 3] = [1, 3, 9];
/// Valkey pauses for twice this time.
const VALKEY_LIMIT: &str = "cluster-manual-failover-timeout";
const REDIS_LIMIT: &str = "cluster-slot-migration-write-pause-timeout";
/// The default of [`REDIS_LIMIT`], in milliseconds.
const USUAL_REDIS_LIMIT: &str = "10000";
/// Valkey pauses for at least this time after it has granted the failover.
const AFTER_GRANT: Duration = Duration::from_secs(2);
/// The estimated time of a usual step, and of one in which a node waits for a timer of its own.
const QUICK_STEP: Duration = Duration::from_millis(200);
const SLOW_STEP: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(in crate::lab::replay) struct Timers {
    /// One of [`STRETCHES`].
    pub(in crate::lab::replay) stretch: u32,
    /// The pauses of Valkey that are to run out, each with the earliest time at which it does.
    deadlines: Vec<(usize, JobName, Instant)>,
    /// The nodes of Redis whose limit is 0 during this step.
    lowered: Vec<usize>,
    /// Whether the cron of a failed import has had to run before the step of its retry.
    has_risked_retry: bool,
}

impl Timers {
    /// Whether a timer may have run out before its step.
    pub(in crate::lab::replay) fn may_be_early(&self) -> bool {
        self.has_risked_retry || self.deadlines.iter().any(|(.., end)| *end <= Instant::now())
    }
}

/// Whether a node has an import that starts again by itself.
fn retries(world: &World, state: &WorldState, node: usize) -> bool {
    world.has_jobs()
        && !world.is_down(state, node)
        && world.jobs(state, node).iter().any(|it| it.runs(JobTimer::Retry))
}

/// Returns the node whose cron must run in a step although it is held.
pub(in crate::lab::replay) fn needs_cron(world: &World, state: &WorldState, deed: &Deed) -> Option<usize> {
    let (Deed::Timer { node, .. }
    | Deed::Suspects { node, .. }
    | Deed::Connects { node, .. }
    | Deed::WrongName { node, .. }
    | Deed::Breaks { from: node, .. }) = *deed
    else {
        return None;
    };
    retries(world, state, node).then_some(node)
}

impl Stage<'_> {
    /// Sets the directives of a node in a world with jobs.
    pub(in crate::lab::replay) fn configure_jobs(&mut self, node: usize) -> io::Result<()> {
        if self.is_importing_redis(node) {
            self.cluster.nodes[node].set(REDIS_LIMIT, CALM)?;
            // The gate expects a full copy on the connection of the stream.
            self.cluster.nodes[node].set("repl-rdb-channel", "no")?;
            // See `sync_with_held_cron`.
            self.cluster.nodes[node].set("hz", "100")?;
        }
        Ok(())
    }

    /// Whether a node runs a Redis with atomic migration, in a world that uses it.
    fn is_importing_redis(&self, node: usize) -> bool {
        self.gate().is_some() && self.rules(node).is_some_and(|rules| rules.imports_slots)
    }

    /// Whether the cron of a node is held, so that it opens no connection.
    pub(in crate::lab::replay) fn is_cron_held(&self, node: usize) -> bool {
        self.held_crons.borrow().contains(&node)
    }

    /// Returns a PING of a node whose cron is held. It is made of a PONG, which differs only in its type.
    pub(in crate::lab::replay) fn ping_without_cron(&self, node: usize) -> io::Result<Frame> {
        let mut frame = self.bus.pong(node)?;
        if let Body::Heartbeat { kind, .. } = &mut frame.body {
            *kind = Heartbeat::Ping;
        }
        Ok(frame)
    }

    fn hold_cron(&self, node: usize, holds: bool) -> io::Result<()> {
        if holds != self.is_cron_held(node) {
            self.text(node, &["DEBUG", "PAUSE-CRON", if holds { "1" } else { "0" }])?;
            let mut held = self.held_crons.borrow_mut();
            held.retain(|it| *it != node);
            held.extend(holds.then_some(node));
        }
        Ok(())
    }
}

impl Player<'_> {
    /// Holds the cron of each node whose import fails in this step.
    pub(super) fn hold_retries(&mut self, n: usize) -> io::Result<()> {
        let (stage, world) = (&self.stage, self.stage.world);
        let fails =
            |&node: &usize| retries(world, self.states[n + 1], node) && stage.answers(self.states[n], node);
        (0..stage.ids.len()).filter(fails).try_for_each(|node| stage.hold_cron(node, true))?;
        if let Some(node) = needs_cron(world, self.states[n], &self.deeds[n]) {
            self.jobs.timers.has_risked_retry = true;
            stage.hold_cron(node, false)?;
        }
        Ok(())
    }

    /// Lets the cron of each node run whose import is no longer failed after this step.
    pub(super) fn release_retries(&self, n: usize) -> io::Result<()> {
        let (stage, state) = (&self.stage, self.states[n + 1]);
        stage.held_crons.borrow_mut().retain(|&node| !stage.world.is_down(state, node));
        let mut answering = (0..stage.ids.len()).filter(|&node| stage.answers(state, node));
        answering.try_for_each(|node| stage.hold_cron(node, retries(stage.world, state, node)))
    }

    /// Lets a replica take a full copy. Its master notices the end of the copy in its cron. A cron that is
    /// held gets single runs, of which only one in a hundred retries an import.
    pub(super) fn sync_with_held_cron(&mut self, replica: usize, master: usize) -> Result<(), Trouble> {
        let stage = &self.stage;
        if let Some(gate) = stage.gate().filter(|_| stage.is_cron_held(master)) {
            self.jobs.timers.has_risked_retry = true;
            let info = |node, section| stage.text(node, &["INFO", section]);
            gate.let_flow(replica, master, true);
            time::wait("the replica gets a full copy", || {
                Ok(info(replica, "replication")?.contains("master_link_status:up"))
            })?;
            time::wait("the master ends the full copy", || {
                let is_over = info(master, "persistence")?.contains("rdb_bgsave_in_progress:0");
                if !is_over {
                    stage.hold_cron(master, false)?;
                    std::thread::sleep(Duration::from_millis(10));
                    stage.hold_cron(master, true)?;
                }
                Ok(is_over)
            })?;
        }
        stage.sync(replica, master)
    }

    /// Delivers REQUEST-PAUSE to Valkey, with a limit that runs out where the story says so.
    pub(super) fn begin_pause(
        &mut self,
        n: usize,
        node: usize,
        job: JobName,
        deliver: impl FnOnce() -> Result<(), Trouble>,
    ) -> Result<(), Trouble> {
        let stage = &self.stage;
        let length = self.pause_length(n, node, job).map(|length| length * self.jobs.timers.stretch.max(1));
        let usual = match stage.cluster.nodes[node].ask(&format!("CONFIG GET {VALKEY_LIMIT}"))? {
            Value::Array(pair) => pair.last().and_then(Value::text),
            _ => None,
        };
        stage.set(node, VALKEY_LIMIT, &length.map_or(CALM.into(), |it| (it.as_millis() / 2).to_string()))?;
        self.jobs.timers.deadlines.extend(length.map(|length| (node, job, Instant::now() + length)));
        deliver()?;
        stage.await_turn(node)?;
        Ok(stage.set(node, VALKEY_LIMIT, usual.as_deref().unwrap_or(CALM))?)
    }

    /// Estimates the time from the step in which a pause begins until the step in which it runs out.
    /// Returns `None` if it ends in another way.
    fn pause_length(&self, begin: usize, node: usize, job: JobName) -> Option<Duration> {
        let end = (begin + 1..self.deeds.len()).find(|&at| !self.pauses(at + 1, node, job))?;
        let time_of = |at: usize| match (self.jobs.deed(at), &self.deeds[at]) {
            (Some(&JobDeed::PauseEnds { node, job }), _) => {
                let begin = (0..at).rfind(|&before| !self.pauses(before, node, job)).unwrap_or_default();
                self.pause_length(begin, node, job).unwrap_or_default() + AFTER_GRANT
            }
            (Some(JobDeed::Syncs { .. }), _)
            | (_, Deed::Timer { .. } | Deed::Suspects { .. } | Deed::Starts { .. }) => SLOW_STEP,
            _ => QUICK_STEP,
        };
        let runs_out = self.jobs.deed(end) == Some(&JobDeed::PauseEnds { node, job });
        runs_out.then(|| (begin..end).map(time_of).sum::<Duration>() + QUICK_STEP)
    }

    fn pauses(&self, at: usize, node: usize, job: JobName) -> bool {
        let (world, state) = (self.stage.world, self.states[at]);
        !world.is_down(state, node)
            && world.jobs(state, node).iter().any(|it| it.name == job && it.pauses_writes())
    }

    /// Lets the time of a pause run out.
    pub(super) fn end_pause(&mut self, node: usize, job: JobName) -> io::Result<()> {
        let timers = &mut self.jobs.timers;
        match timers.deadlines.iter().position(|&(at, of, _)| (at, of) == (node, job)) {
            Some(at) => {
                std::thread::sleep(timers.deadlines.remove(at).2.saturating_duration_since(Instant::now()))
            }
            None => {
                timers.lowered.push(node);
                self.stage.set(node, REDIS_LIMIT, "0")?;
            }
        }
        Ok(())
    }

    /// Delivers the ACK with which Redis begins its pause, with a limit that is over at once. For the
    /// server this is equal to a stall of its process.
    pub(super) fn stall(
        &mut self,
        node: usize,
        deliver: impl FnOnce() -> Result<(), Trouble>,
    ) -> Result<(), Trouble> {
        self.jobs.timers.lowered.push(node);
        self.stage.hold_cron(node, true)?;
        self.stage.set(node, REDIS_LIMIT, "0")?;
        deliver()?;
        Ok(self.stage.await_turn(node)?)
    }

    pub(super) fn restore_pause_limits(&mut self) -> io::Result<()> {
        self.jobs.timers.lowered.drain(..).try_for_each(|node| self.stage.set(node, REDIS_LIMIT, CALM))
    }

    /// Lets the timers of Redis run as usual after the story.
    pub(super) fn free_timers(&self) -> io::Result<()> {
        let (stage, end) = (&self.stage, self.states[self.states.len() - 1]);
        for node in (0..stage.ids.len()).filter(|&it| stage.answers(end, it) && stage.is_importing_redis(it))
        {
            stage.hold_cron(node, false)?;
            stage.set(node, REDIS_LIMIT, USUAL_REDIS_LIMIT)?;
        }
        Ok(())
    }
}
