//! Drives atomic migrations in a live replay, for Valkey and for Redis.
//!
//! The [`gate`] holds what the nodes send to each other's client ports. The steps of the story let
//! it arrive, piece by piece. [`timers`] makes pauses and retries follow the story, and [`compare`]
//! checks after each step that the jobs and all that is under way are those of the world.

mod compare;
mod gate;
mod pipe;
mod status;
mod timers;
mod wire;

use slotproof_model::check::explore::Path;
use slotproof_model::check::properties::Copy;
use slotproof_model::check::world::{JobConnection, JobDeed, JobItem, ReplicaEntry, World, WorldState};
use slotproof_model::migration::{JobEffect, Message};

use super::player::Player;
use super::stage::Stage;
use super::{Trouble, time};
use crate::admin::resp::Value;
pub(super) use gate::Gate;
use gate::Stream;
use pipe::Side;
pub(super) use timers::{STRETCHES, needs_cron};
use wire::Said;

/// What a replay knows about the jobs of its story. It is empty in a world without jobs.
#[derive(Default)]
pub(super) struct Jobs {
    /// For each step: what it means for jobs, and the position of its connection in `streams`.
    deeds: Vec<Option<(JobDeed, Option<usize>)>>,
    /// For each step, what the jobs of each node do in it.
    effects: Vec<Vec<(usize, JobEffect)>>,
    /// The connections of the world in its current state, each with the real one.
    streams: Vec<(JobConnection, Stream)>,
    pub(super) timers: timers::Timers,
}

impl Jobs {
    /// Describes the steps of a story. `states` are the states before them.
    pub(super) fn of(world: &World, path: &Path<World>, states: &[&WorldState]) -> Self {
        let mut jobs = Self::default();
        for (step, from) in path.steps.iter().zip(states).filter(|_| world.has_jobs()) {
            let deed = world.job_deed(from, &step.action);
            jobs.deeds.push(deed.map(|deed| (deed, world.job_connection_of(&step.action))));
            let mut effects = world.job_effects(from, &step.action, &step.state);
            let is_abort = |(_, effect): &(usize, JobEffect)| matches!(effect, JobEffect::Abort(_));
            if effects.iter().any(is_abort) {
                effects.retain(is_abort);
            }
            jobs.effects.push(effects);
        }
        jobs
    }

    /// Returns the node that fails an assertion in a step, with the text of the assertion.
    pub(super) fn abort(&self, n: usize) -> Option<(usize, &str)> {
        match self.effects.get(n)?.first()? {
            (node, JobEffect::Abort(text)) => Some((*node, text)),
            _ => None,
        }
    }

    /// Returns what a step means, if it belongs to a job or to a replication stream.
    pub(super) fn deed(&self, n: usize) -> Option<&JobDeed> {
        Some(&self.deeds.get(n)?.as_ref()?.0)
    }
}

impl Stage<'_> {
    /// Returns the gate, if the world has jobs.
    fn gate(&self) -> Option<&Gate> {
        self.data.as_ref()?.gate.as_ref()
    }

    /// Returns what an item of the world is on a real connection.
    fn said_of_item(&self, item: &JobItem) -> Said {
        match item {
            JobItem::Key { key, copy } => self.said_of_key(*key, *copy),
            JobItem::Message(message) => message.into(),
            other => Said::Other(format!("{other:?}")),
        }
    }

    fn said_of_entry(&self, entry: &ReplicaEntry) -> Said {
        match entry {
            ReplicaEntry::Key { key, copy } => self.said_of_key(*key, *copy),
            ReplicaEntry::Trim(_) => Said::Trims,
            ReplicaEntry::Notice(notice) => notice.into(),
            other => Said::Other(format!("{other:?}")),
        }
    }

    fn said_of_key(&self, key: usize, copy: Option<Copy>) -> Said {
        let name = self.keys[key].clone();
        if copy.is_some() { Said::Writes(name) } else { Said::Deletes(name) }
    }
}

impl Player<'_> {
    /// Prepares the jobs for a step, and makes it happen if it is one of theirs. Returns whether it is.
    pub(super) fn act_for_jobs(&mut self, n: usize) -> Result<bool, Trouble> {
        let Some(gate) = self.stage.gate().cloned() else { return Ok(false) };
        if n == 0 {
            self.cut_lost_links(&gate, 0);
        }
        self.hold_retries(n)?;
        let Some((deed, connection)) = self.jobs.deeds[n].clone() else { return Ok(false) };
        let end = |node: usize| {
            let (known, stream) = connection.and_then(|at| self.jobs.streams.get(at)).ok_or_else(unknown)?;
            Ok::<_, Trouble>((*stream, if known.opener == node { Side::Opener } else { Side::Acceptor }))
        };
        match deed {
            JobDeed::Command { at, command, refused, .. } => {
                let words = [vec!["CLUSTER".to_string()], command.words()].concat();
                self.expect_reply(at, self.stage.cluster.nodes[at].connect()?.call(&words)?, refused)?;
            }
            JobDeed::Delivers { from, to, job, item, stalls } => {
                let ((stream, side), wanted) = (end(to)?, self.stage.said_of_item(&item));
                let not_sent = self.not_sent(from, to, &wanted);
                let deliver = || gate.deliver(stream, side, &wanted).map_err(not_sent);
                match item {
                    JobItem::Message(Message::RequestPause) => self.begin_pause(n, to, job, deliver)?,
                    _ if stalls => self.stall(to, deliver)?,
                    _ => deliver()?,
                }
            }
            JobDeed::HearsClose { node, .. } => {
                let (stream, side) = end(node)?;
                gate.close(stream, side);
            }
            JobDeed::PauseEnds { node, job } => self.end_pause(node, job)?,
            JobDeed::Repeats { replica, master, entry } => {
                let wanted = self.stage.said_of_entry(&entry);
                gate.repeat(replica, &wanted).map_err(self.not_sent(master, replica, &wanted))?;
            }
            JobDeed::Syncs { replica, master } => self.sync_with_held_cron(replica, master)?,
            JobDeed::Breaks { source, .. } => gate.break_stream(end(source)?.0),
            // These happen when the gate and the timers follow the state after the step.
            JobDeed::LinkLost { .. } | JobDeed::Retries { .. } => {}
            _ => return Err(unknown()),
        }
        Ok(true)
    }

    /// Lets the gate and the timers follow the state after a step, and waits until the jobs show it.
    pub(super) fn follow_jobs(&mut self, n: usize) -> Result<(), Trouble> {
        let Some(gate) = self.stage.gate().cloned() else { return Ok(()) };
        if let Some((node, assertion)) = self.jobs.abort(n) {
            let what = format!("{} fails the assertion `{assertion}`", self.name(node));
            time::wait(&what, || Ok(self.stage.cluster.nodes[node].log()?.contains(assertion)))?;
            self.stage.cluster.nodes[node].kill();
            self.stage.bus.ended(node, &self.stage.world.letters(self.states[n + 1]));
        }
        self.release_retries(n)?;
        self.cut_lost_links(&gate, n + 1);
        let gone = self.bind_streams(&gate, n)?;
        self.look_at_jobs(&gate, n)?;
        // Only now, so that no job ends because the gate has closed its connection.
        for (connection, stream) in &self.jobs.streams {
            let sides = [Side::Opener, Side::Acceptor].into_iter();
            sides
                .filter(|&side| connection.is_closed[side as usize])
                .for_each(|side| gate.close(*stream, side));
        }
        for stream in gone {
            gate.close(stream, Side::Opener);
            gate.close(stream, Side::Acceptor);
        }
        Ok(self.restore_pause_limits()?)
    }

    /// Lets all messages of jobs pass, and their timers run as usual.
    pub(super) fn free_jobs(&self) -> std::io::Result<()> {
        let Some(gate) = self.stage.gate() else { return Ok(()) };
        gate.open();
        self.free_timers()
    }

    fn cut_lost_links(&self, gate: &Gate, at: usize) {
        let is_lost = |node: &usize| self.stage.world.unread_entries(self.states[at], *node).is_none();
        (0..self.stage.ids.len()).filter(is_lost).for_each(|node| gate.cut_link(node));
    }

    /// Finds the real stream of each connection after a step. Returns the streams that the world no
    /// longer has. A job that is repeated keeps its name, and its newest connection comes last.
    fn bind_streams(&mut self, gate: &Gate, n: usize) -> Result<Vec<Stream>, Trouble> {
        let (world, state) = (self.stage.world, self.states[n + 1]);
        let mut old = std::mem::take(&mut self.jobs.streams);
        if let Some((JobDeed::HearsClose { node, .. }, Some(at))) = self.jobs.deeds[n] {
            let side = usize::from(old[at].0.opener != node);
            old[at].0.is_closed[side] = true;
        }
        let mut effects = self.jobs.effects[n].clone();
        for new in world.job_connections(state).into_iter().rev() {
            let connects = |(node, effect): &(usize, JobEffect)| {
                *node == new.opener && matches!(effect, JobEffect::Connect { job, .. } if *job == new.job)
            };
            let continues = |(it, _): &(JobConnection, Stream)| {
                (it.job, it.opener, it.acceptor) == (new.job, new.opener, new.acceptor)
                    && it.is_closed.iter().zip(new.is_closed).all(|(was, is)| is || !was)
            };
            let stream = match effects.iter().position(connects) {
                Some(at) => {
                    effects.remove(at);
                    let job = world.jobs(state, new.opener).iter().find(|job| job.name == new.job);
                    let slot = job.and_then(|job| job.slots.iter().next()).ok_or_else(unknown)?;
                    gate.new_stream(new.opener, new.acceptor, slot.into()).ok_or_else(|| {
                        let (from, to) = (self.name(new.opener), self.name(new.acceptor));
                        Trouble::Differs(format!(
                            "{from} was to open a job's connection to {to}, and did not"
                        ))
                    })?
                }
                None => old.remove(old.iter().rposition(continues).ok_or_else(unknown)?).1,
            };
            self.jobs.streams.insert(0, (new, stream));
        }
        Ok(old.into_iter().map(|(_, stream)| stream).collect())
    }

    fn expect_reply(&self, at: usize, reply: Value, refused: Option<String>) -> Result<(), Trouble> {
        let name = self.name(at);
        Err(Trouble::Differs(match (reply, refused) {
            (Value::Error(text), Some(why)) if text.contains(&why) => return Ok(()),
            (Value::Error(text), Some(why)) => format!("{name} refuses with `{text}`, and not with `{why}`"),
            (Value::Error(text), None) => format!("{name} refuses: {text}"),
            (_, Some(why)) => format!("{name} accepts the command, and was to refuse: {why}"),
            (_, None) => return Ok(()),
        }))
    }

    /// Returns a function that describes what a node has sent instead of a message.
    fn not_sent(&self, from: usize, to: usize, wanted: &Said) -> impl Fn(Option<Said>) -> Trouble + use<> {
        let text = format!("{} was to send {wanted:?} to {}", self.name(from), self.name(to));
        move |found| Trouble::Differs(format!("{text}, and has sent {}", compare::listed(found.as_slice())))
    }
}

fn unknown() -> Trouble {
    Trouble::Impossible("a live replay cannot bring about this step of a job".into())
}
