//! Gives times to atomic migrations: to the connections of jobs, their timers, and the records of hand-overs.

use super::data::Followed;
use super::host::host;
use super::node::Life;
use super::run::{Cargo, Event, Run};
use super::settings::{Micros, SECOND};
use crate::check::environment::connections::{Connection, EndState, Item};
use crate::check::environment::methods::*;
use crate::effect::To;
use crate::input::Input;
use crate::migration::{JobEffect, JobInput, JobTimer, Message};
use crate::pace::{GRANTED_MS, Millis, PAUSE_MS};

/// The default of `repl-timeout`, after which a node gives up a silent connection.
const SILENCE: Micros = 60 * SECOND;
/// The time after which Redis starts a failed import again.
const RETRY_MS: Millis = 1_000;

/// The connections of jobs. None is removed, so each keeps its position.
#[derive(Default)]
pub(super) struct Pipes {
    pub(super) all: Vec<Connection<Followed>>,
    transits: Vec<[Transit; 2]>,
    /// The end whose next item is the input of the current step.
    reading: Option<(usize, usize)>,
}

/// What is on its way to one end of a connection.
#[derive(Clone, Copy, Default)]
struct Transit {
    /// How many items of its inbox have been sent, and how many have arrived.
    sent: usize,
    arrived: usize,
    /// When the last one arrives.
    arrival: Micros,
    /// Whether the close has arrived, if it was sent.
    close: Option<bool>,
}

impl Run<'_> {
    /// Executes the effects of a step for jobs, and lets a job go on that has nothing to wait for.
    pub(super) fn execute_for_jobs(&mut self, at: usize, mut effects: Vec<JobEffect>) {
        if let Some(abort) = effects.iter().find(|it| matches!(it, JobEffect::Abort(_))) {
            effects = vec![abort.clone()];
        }
        if let Some((pipe, side)) = self.pipes.reading.take() {
            let transit = &mut self.pipes.transits[pipe][side];
            (transit.sent, transit.arrived) = (transit.sent - 1, transit.arrived - 1);
            host().read_item(self, (pipe, side), &effects);
        }
        effects.iter().for_each(|effect| self.execute_for_job(at, effect.clone()));
        host().execute_job_effects(self, at, &effects);
        self.end_wait(at);
    }

    fn end_wait(&mut self, at: usize) {
        if self.nodes[at].runs() && self.nodes[at].core.waiting_job().is_some() {
            self.tend_files(at);
            if let Some(input) =
                self.nodes[at].core.jobs().iter().find_map(|job| host().end_of_wait(self, at, job))
            {
                self.input(at, Input::Job(input));
            }
        }
    }

    fn execute_for_job(&mut self, at: usize, effect: JobEffect) {
        let clock = self.clock();
        match effect {
            JobEffect::PauseWrites(pauses) => self.nodes[at].writes_paused = pauses,
            JobEffect::Arm { job, timer } => {
                let wait = if timer == JobTimer::Pause { PAUSE_MS } else { RETRY_MS };
                self.nodes[at].job_timers.insert((job, timer), clock + wait);
            }
            JobEffect::ExtendPause(job) => {
                let end = self.nodes[at].job_timers.entry((job, JobTimer::Pause)).or_default();
                *end = (*end).max(clock + GRANTED_MS);
            }
            JobEffect::DeleteKeys(slots) => self.tell_deletion(at, &|slot| slots.contains(slot)),
            JobEffect::Abort(why) => {
                self.violate(
                    "L5",
                    Some(format!("{} has crashed, because an assertion has failed: {why}", self.name(at))),
                );
                self.end_process(at, Life::Ended, false);
                self.later(SECOND, Event::Restarts(at));
            }
            // No node of a simulation has the setting.
            JobEffect::View(_) => {}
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
            // The environment executes these.
            JobEffect::Connect { .. } | JobEffect::Accept(_) | JobEffect::Refuse(_) | JobEffect::Close(_) => {
            }
            JobEffect::Send { .. } | JobEffect::SendSnapshot { .. } | JobEffect::TellReplicas(_) => {}
        }
    }

    /// Returns how many keys some slots have beside those that the run follows. A world has none.
    pub(super) fn unfollowed_keys(&self, slots: usize) -> u64 {
        let all = if self.plan.experiment == super::Experiment::Faults { 0 } else { self.settings.keys };
        all * slots as u64 / u64::from(self.setup.slots())
    }

    /// Sends the items that are new in the connections, and each close.
    pub(super) fn ship_items(&mut self) {
        self.pipes.transits.resize(self.pipes.all.len(), Default::default());
        for (pipe, side) in (0..self.pipes.all.len()).flat_map(|pipe| [(pipe, 0), (pipe, 1)]) {
            let (connection, mut transit) = (&self.pipes.all[pipe], self.pipes.transits[pipe][side]);
            let Connection { job, is_broken, ref ends } = *connection;
            let (from, to, is_closed) =
                (ends[1 - side].node, ends[side].node, ends[1 - side].state == EndState::Closed);
            if ends[side].state == EndState::Closed {
                continue;
            }
            while let Some(item) = self.pipes.all[pipe].ends[side].inbox.get(transit.sent) {
                if *item == Item::Message(Message::SnapshotEof) {
                    let slots = self.nodes[from].core.job(&job).map_or(0, |job| job.slots.len());
                    let time = self.settings.copy_time(self.unfollowed_keys(slots));
                    self.judge.note_work(self.now, time);
                    transit.arrival = transit.arrival.max(self.now) + time;
                }
                transit.arrival =
                    self.ship((from, to), transit.arrival, Cargo::Job { pipe, side, closes: false });
                transit.sent += 1;
            }
            if (is_broken || is_closed) && transit.close.is_none() {
                let not_before = match self.nodes[from].life {
                    Life::Silent => self.now + SILENCE,
                    _ if is_broken => self.now,
                    _ => transit.arrival,
                };
                self.ship((from, to), not_before, Cargo::Job { pipe, side, closes: true });
                transit.close = Some(false);
            }
            self.pipes.transits[pipe][side] = transit;
        }
    }

    /// Breaks the connections of jobs between two nodes.
    pub(super) fn break_pipes(&mut self, node: usize, peer: usize) {
        host().change_connections(self, |all| {
            let between =
                all.iter_mut().filter(|it| it.ends.iter().all(|end| [node, peer].contains(&end.node)));
            between.for_each(Connection::break_off);
        });
    }

    pub(super) fn item_arrives(&mut self, pipe: usize, side: usize, closes: bool) {
        let transit = &mut self.pipes.transits[pipe][side];
        if closes {
            transit.close = Some(true)
        } else {
            transit.arrived += 1
        }
        self.read_pipe(pipe, side);
    }

    fn read_pipe(&mut self, pipe: usize, side: usize) {
        let at = self.pipes.all[pipe].ends[side].node;
        while self.nodes[at].runs() {
            self.fire_job_timers(at);
            let (connection, transit) = (&self.pipes.all[pipe], self.pipes.transits[pipe][side]);
            let input = if transit.arrived > 0 && host().reads(self, connection, side) {
                self.pipes.reading = Some((pipe, side));
                connection.next_input(side)
            } else if transit.close == Some(true) && host().is_gone(self, connection, side) {
                let input = connection.last_input(side);
                host().change_connections(self, |all| all[pipe].ends[side].state = EndState::Closed);
                input
            } else {
                return;
            };
            match input {
                Some(input) => drop(self.input(at, Input::Job(input))),
                None => self.execute_for_jobs(at, Vec::new()),
            }
        }
    }

    fn fire_job_timers(&mut self, at: usize) {
        let clock = self.clock();
        while let Some((&(job, timer), _)) = self.nodes[at].job_timers.iter().find(|(_, end)| **end <= clock)
        {
            self.nodes[at].job_timers.remove(&(job, timer));
            if self.nodes[at].core.job(&job).is_some_and(|job| job.runs(timer)) {
                self.input(at, Input::Job(JobInput::Timer { job, timer }));
            }
        }
    }

    /// Runs in each cron: reads what was postponed, fires timers, and gives the records their time.
    pub(super) fn tend_jobs(&mut self, at: usize) {
        self.fire_job_timers(at);
        self.tend_files(at);
        self.end_wait(at);
        for (pipe, side) in (0..self.pipes.all.len()).flat_map(|pipe| [(pipe, 0), (pipe, 1)]) {
            let end = &self.pipes.all[pipe].ends[side];
            if end.node == at && end.state != EndState::Closed {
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
        // A time limit may close a record, and the files do not have that yet.
        for input in host().tidying(self, at).into_iter().chain(inputs).chain([JobInput::Repeat]) {
            self.input(at, Input::Job(input));
        }
    }
}
