//! The shell of atomic migrations: the connections of jobs, their timers, and the records of hand-overs.
//! [`crate::migration`] says what such a shell must do. A job never waits for its own node here.

use std::collections::VecDeque;

use super::data::{Entry, Value};
use super::node::Life;
use super::run::{Cargo, Event, Run, Step};
use super::settings::{Micros, SECOND};
use crate::effect::To;
use crate::migration::{JobEffect, JobInput, JobName, JobTimer, Message, Role};
use crate::pace::{GRANTED_MS, Millis, PAUSE_MS};

/// The default of `repl-timeout`, after which a node gives up a silent connection.
pub(super) const SILENCE: Micros = 60 * SECOND;
/// The time after which Redis starts a failed import again.
const RETRY_MS: Millis = 1_000;

pub(super) enum Item {
    Message(Message),
    Key(usize, Option<Value>),
    Closed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The node has not read the first message.
    Pending,
    Open,
    Closed,
}

struct PipeEnd {
    node: usize,
    state: State,
    inbox: VecDeque<Item>,
    /// When the last item for this end arrives.
    arrival: Micros,
}

/// The connection of a job. Its first end has opened it.
pub(super) struct Pipe {
    job: JobName,
    ends: [PipeEnd; 2],
}

impl Run<'_> {
    pub(super) fn execute_for_job(&mut self, at: usize, effect: JobEffect) {
        let clock = self.clock();
        if self.nodes[at].life.has_ended() {
            return;
        }
        match effect {
            JobEffect::Connect { job, to } => {
                self.close_pipes(at, Some(job));
                let Some(to) = self.position(&to) else { return };
                let end = |node, state| PipeEnd { node, state, inbox: VecDeque::new(), arrival: 0 };
                self.pipes.push(Pipe { job, ends: [end(at, State::Open), end(to, State::Pending)] });
            }
            JobEffect::Accept(job) => {
                self.close_pipes(at, Some(job));
                let is_new = |it: &&mut Pipe| {
                    it.job == job && it.ends[1].node == at && it.ends[1].state == State::Pending
                };
                self.pipes
                    .iter_mut()
                    .filter(is_new)
                    .take(1)
                    .for_each(|pipe| pipe.ends[1].state = State::Open);
            }
            JobEffect::Send { job, message } => self.send_on_job(at, job, Item::Message(message), 0),
            JobEffect::SendSnapshot { job, slots } => {
                let keys = self.nodes[at].data.keys.iter().filter(|(_, value)| slots.contains(value.slot));
                for (key, value) in keys.map(|(key, value)| (*key, *value)).collect::<Vec<_>>() {
                    self.send_on_job(at, job, Item::Key(key, Some(value)), 0);
                }
                let time = self.settings.copy_time(self.unfollowed_keys(slots.len()));
                self.send_on_job(at, job, Item::Message(Message::SnapshotEof), time);
            }
            JobEffect::Close(job) => self.close_pipes(at, Some(job)),
            JobEffect::PauseWrites(pauses) => self.nodes[at].writes_paused = pauses,
            JobEffect::Arm { job, timer } => {
                let wait = if timer == JobTimer::Pause { PAUSE_MS } else { RETRY_MS };
                self.nodes[at].job_timers.insert((job, timer), clock + wait);
            }
            JobEffect::ExtendPause(job) => {
                let end = self.nodes[at].job_timers.entry((job, JobTimer::Pause)).or_default();
                *end = (*end).max(clock + GRANTED_MS);
            }
            JobEffect::DeleteKeys(slots) => self.delete_keys(at, |slot| slots.contains(slot), true),
            JobEffect::TellReplicas(notice) => self.propagate(at, &Entry::Notice(notice)),
            JobEffect::Abort(why) => {
                self.violate(
                    "L5",
                    Some(format!("{} has crashed, because an assertion has failed: {why}", self.name(at))),
                );
                self.end_process(at, Life::Ended, false);
                self.later(SECOND, Event::Restarts(at));
            }
            JobEffect::Call { to, call } => {
                let header = self.nodes[at].core.header(&self.nodes[at].config);
                self.send(at, To::Outbound(to), Box::new(crate::Message { header, body: call.body() }), None);
            }
            JobEffect::Ended { job, end, message } => {
                self.judge.note_change(self.now);
                self.tell(|run| {
                    format!("the job of {} ends: {} {message}", run.name(at), end.name(job.stage))
                });
            }
            // The reader of the first message closes a connection that no job has accepted.
            JobEffect::Refuse(_) => {}
        }
    }

    /// Returns how many keys some slots have beside those that the run follows. A world has none.
    pub(super) fn unfollowed_keys(&self, slots: usize) -> u64 {
        let all = if self.plan.experiment == super::Experiment::Faults { 0 } else { self.settings.keys };
        all * slots as u64 / u64::from(self.setup.slots())
    }

    fn open_ends(&self, at: usize, job: Option<JobName>) -> Vec<(usize, usize)> {
        let ends = (0..self.pipes.len()).flat_map(|pipe| [(pipe, 0), (pipe, 1)]);
        let is_it = |&(pipe, side): &(usize, usize)| {
            let end = &self.pipes[pipe].ends[side];
            end.node == at && end.state == State::Open && job.is_none_or(|job| job == self.pipes[pipe].job)
        };
        ends.filter(is_it).collect()
    }

    fn send_on_job(&mut self, at: usize, job: JobName, item: Item, time: Micros) {
        if let Some(&(pipe, side)) = self.open_ends(at, Some(job)).first() {
            self.send_item(pipe, side, item, time);
        }
    }

    /// Sends an item from one end. It takes `time` to write it.
    fn send_item(&mut self, pipe: usize, side: usize, item: Item, time: Micros) {
        let ends = &self.pipes[pipe].ends;
        let (nodes, not_before) =
            ((ends[side].node, ends[1 - side].node), ends[1 - side].arrival.max(self.now) + time);
        self.pipes[pipe].ends[1 - side].arrival =
            self.ship(nodes, not_before, Cargo::Job(pipe, 1 - side, item));
    }

    /// Closes the connection of a job at one node, or those of all its jobs.
    pub(super) fn close_pipes(&mut self, at: usize, job: Option<JobName>) {
        self.open_ends(at, job).into_iter().for_each(|(pipe, side)| self.close_pipe(pipe, side));
    }

    fn close_pipe(&mut self, pipe: usize, side: usize) {
        let end = &mut self.pipes[pipe].ends[side];
        end.state = State::Closed;
        let time = if self.nodes[end.node].life == Life::Silent { SILENCE } else { 0 };
        self.send_item(pipe, side, Item::Closed, time);
    }

    /// Breaks the connections of jobs between two nodes.
    pub(super) fn break_pipes(&mut self, node: usize, peer: usize) {
        for (pipe, side) in self.open_ends(node, None) {
            if self.pipes[pipe].ends[1 - side].node == peer {
                self.pipes[pipe].ends[side].inbox.clear();
                self.item_arrives(pipe, side, Item::Closed);
            }
        }
    }

    /// Sends the change of a key to the target of the job that moves its slot.
    pub(super) fn forward(&mut self, at: usize, key: usize, value: Option<Value>) {
        let mut jobs = self.nodes[at].core.jobs().iter();
        if let Some(job) =
            jobs.find(|job| job.forwards_writes() && job.slots.contains(self.plan.keys[key].slot))
        {
            self.send_on_job(at, job.name, Item::Key(key, value), 0);
        }
    }

    pub(super) fn item_arrives(&mut self, pipe: usize, side: usize, item: Item) {
        let end = &mut self.pipes[pipe].ends[side];
        match (end.state, self.nodes[end.node].life.has_ended()) {
            (State::Closed, _) => {}
            (_, true) => self.close_pipe(pipe, side),
            (_, false) => {
                end.inbox.push_back(item);
                self.read_pipe(pipe, side);
            }
        }
    }

    fn read_pipe(&mut self, pipe: usize, side: usize) {
        let (job, at) = (self.pipes[pipe].job, self.pipes[pipe].ends[side].node);
        while self.nodes[at].runs() {
            self.fire_job_timers(at);
            let (end, core) = (&mut self.pipes[pipe].ends[side], &self.nodes[at].core);
            let is_import = match end.state {
                State::Closed => return,
                State::Pending => matches!(end.inbox.front(), Some(Item::Message(Message::Establish { .. }))),
                State::Open => core.job(&job).is_some_and(|job| job.role == Role::Target),
            };
            let (state, is_postponed) = (end.state, is_import && !core.reads_imports());
            let Some(item) = (!is_postponed).then(|| end.inbox.pop_front()).flatten() else { return };
            let input = match (item, state) {
                (Item::Key(key, value), _) => {
                    self.write(at, key, value);
                    continue;
                }
                (Item::Message(message), State::Pending) => JobInput::Opened(message),
                (Item::Message(message), _) => JobInput::Received { job, message },
                (Item::Closed, State::Pending) => return self.close_pipe(pipe, side),
                (Item::Closed, _) => {
                    self.close_pipe(pipe, side);
                    JobInput::ConnectionLost(job)
                }
            };
            self.step(at, Step::Job(input), None);
            if self.pipes[pipe].ends[side].state == State::Pending {
                self.close_pipe(pipe, side);
            }
        }
    }

    fn fire_job_timers(&mut self, at: usize) {
        let clock = self.clock();
        while let Some((&(job, timer), _)) = self.nodes[at].job_timers.iter().find(|(_, end)| **end <= clock)
        {
            self.nodes[at].job_timers.remove(&(job, timer));
            if self.nodes[at].core.job(&job).is_some_and(|job| job.runs(timer)) {
                self.step(at, Step::Job(JobInput::Timer { job, timer }), None);
            }
        }
    }

    /// Runs in each cron: reads what was postponed, fires timers, and gives the records their time.
    pub(super) fn tend_jobs(&mut self, at: usize) {
        self.fire_job_timers(at);
        for (pipe, side) in (0..self.pipes.len()).flat_map(|pipe| [(pipe, 0), (pipe, 1)]) {
            let end = &self.pipes[pipe].ends[side];
            if end.node == at && !end.inbox.is_empty() {
                self.read_pipe(pipe, side);
            }
        }
        let (clock, node) = (self.clock(), &mut self.nodes[at]);
        if node.core.handovers().is_empty() {
            return;
        }
        let (mut before, mut inputs) = (core::mem::take(&mut node.undecided), Vec::new());
        for record in node.core.handovers().iter().filter(|record| record.outcome().is_none()) {
            let (job, patience) = (record.terms().job, record.patience_ms(self.settings.node_timeout_ms));
            let earlier = before.remove(&job);
            inputs.extend(earlier.filter(|end| *end <= clock).map(|_| JobInput::Overdue(job)));
            let next = clock + patience + node.random.below(patience / 2 + 1);
            node.undecided.insert(job, earlier.filter(|end| *end > clock).unwrap_or(next));
        }
        for input in inputs.into_iter().chain([JobInput::Repeat, JobInput::Tidy]) {
            self.step(at, Step::Job(input), None);
        }
    }
}
