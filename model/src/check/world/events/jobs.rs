//! The steps of atomic migrations: what arrives on the connection of a job, how a connection ends,
//! and when a timer of a job fires. [`crate::migration`] decides everything else.
//!
//! `repl-timeout` has no step of its own, because it ends a job as a lost connection does.

use crate::check::environment::connections::{EndState, Item};
use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::FaultKind;
use crate::check::world::events::replication::FeedStep;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::In;
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::state::Rest;
use crate::check::world::store::edit::{Next, Only};
use crate::check::world::store::traffic::{Connection, Given};
use crate::check::world::{Move, World};
use crate::migration::{Job, JobInput, JobTimer, Message};

/// A step of a job. Connections and jobs are named by their positions in the state before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum JobStep {
    /// The next item for one end of a connection arrives. With `stalls`, see [`ForJobs::Stall`].
    Delivers {
        connection: u8,
        end: u8,
        stalls: bool,
    },
    /// The node at one end notices that the connection is gone.
    HearsClose {
        connection: u8,
        end: u8,
    },
    Breaks {
        connection: u8,
    },
    PauseEnds {
        node: u8,
        job: u8,
    },
    Retries {
        node: u8,
        job: u8,
    },
    Feed {
        replica: u8,
        step: FeedStep,
    },
    /// A node gets a call of a hand-over, or another input about its records or the end of a wait.
    Gets(Given),
    IsHeldUp(Given),
    ArrivesLate(Given),
    IsLost(Given),
}

impl World {
    /// Finds the steps of all connections and of the timers of jobs.
    pub(crate) fn job_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        let nodes = steps.nodes.clone();
        for (n, connection) in (0..).zip(&self.traffic(s).connections) {
            for end in (0..2).filter(|&end| nodes.contains(&connection.ends[end].node)) {
                if self.can_read(s, connection, end) {
                    self.delivers(s, n, end as u8, steps);
                }
                if self.can_hear_close(s, connection, end) {
                    let mut next = s.next();
                    self.change_traffic(&mut next, |it| {
                        it.connections[usize::from(n)].ends[end].state = EndState::Closed
                    });
                    self.take_job_step(
                        next,
                        JobStep::HearsClose { connection: n, end: end as u8 },
                        StepKind::Fair,
                        steps,
                    );
                }
            }
        }
        for node in nodes.filter(|&node| s.runs(node)) {
            for (n, job) in (0..).zip(self.jobs_at(s, node)) {
                if let Some(input) = self.shape.streams.then(|| self.end_of_wait(s, node, job)).flatten() {
                    self.take_job_step(
                        s.next(),
                        JobStep::Gets(self.given(node, input)),
                        StepKind::Fair,
                        steps,
                    );
                }
                // The limit is ten seconds, so without a fault all messages come first.
                if job.runs(JobTimer::Pause) && !self.jobs_are_busy(s) && !self.heartbeats_have_news(s) {
                    let mut next = s.next();
                    next.only(Only::Silence);
                    self.take_job_step(
                        next,
                        JobStep::PauseEnds { node: node as u8, job: n },
                        StepKind::Fair,
                        steps,
                    );
                }
                // Each attempt writes to the replicas, so their streams would grow without end.
                let is_read = || self.traffic(s).feeds.iter().flatten().all(|feed| feed.unread.is_empty());
                // So would their offsets, while the source is down.
                let owners = job
                    .slots
                    .iter()
                    .filter_map(|slot| self.node_named(s, &self.core(s, node).owner(slot)?.id));
                let is_in_vain =
                    || self.shape.streams && owners.into_iter().any(|it| s.nodes[it].life.has_ended());
                if job.runs(JobTimer::Retry) && is_read() && !is_in_vain() {
                    self.take_job_step(
                        s.next(),
                        JobStep::Retries { node: node as u8, job: n },
                        StepKind::Fair,
                        steps,
                    );
                }
            }
        }
    }

    /// Finds the faults that strike connections of jobs and pauses.
    pub(crate) fn job_faults(&self, s: &Rest, steps: &mut Events<'_>) {
        for (n, connection) in self.traffic(s).connections.iter().enumerate() {
            let has_items = connection.ends.iter().any(|end| !end.inbox.is_empty());
            let (source, target) = self.source_and_target(connection);
            let paid = self.spend_on_link(s, FaultKind::JobLoss, source, target);
            let is_whole = connection.ends.iter().all(|end| end.state != EndState::Closed);
            for mut next in paid.filter(|_| (is_whole || has_items) && !connection.is_broken) {
                self.change_connections(&mut next, |all| all[n].break_off());
                steps.add(Move::Job(JobStep::Breaks { connection: n as u8 }), StepKind::Fault, &mut next);
            }
        }
        for node in (0..self.shape.nodes).filter(|&node| s.runs(node)) {
            for (job, _) in (0..).zip(self.jobs_at(s, node)).filter(|(_, job)| job.runs(JobTimer::Pause)) {
                for next in self.spend_on_node(s, FaultKind::ExpiredPause, node) {
                    self.take_job_step(
                        next,
                        JobStep::PauseEnds { node: node as u8, job },
                        StepKind::Fault,
                        steps,
                    );
                }
            }
        }
    }

    /// Returns whether a node can read from a connection of a job, notice its end, or end a wait.
    pub(crate) fn jobs_are_busy(&self, s: &Rest) -> bool {
        let is_busy =
            |it: &Connection| (0..2).any(|end| self.can_read(s, it, end) || self.can_hear_close(s, it, end));
        let waits = |node: usize| s.runs(node) && self.core(s, node).waiting_job().is_some();
        self.shape.jobs
            && (self.traffic(s).connections.iter().any(is_busy)
                || self.shape.streams && (0..self.shape.nodes).any(waits)
                || self.views_are_busy(s))
    }

    pub(crate) fn jobs_at(&self, s: &Rest, node: usize) -> &[Job] {
        let (contents, id) = (&self.contents, s.nodes[node].state);
        if contents.outline(id).has_jobs { contents.facts(id).state.jobs() } else { &[] }
    }

    /// Returns the source and the target of the job that has opened a connection.
    pub(crate) fn source_and_target(&self, connection: &Connection) -> (usize, usize) {
        let [opener, other] = [0, 1].map(|end| connection.ends[end].node);
        if self.contents.configs[opener].rules.imports_slots { (other, opener) } else { (opener, other) }
    }

    fn is_reachable(&self, s: &Rest, connection: &Connection, end: usize) -> bool {
        let [here, there] = [end, 1 - end].map(|end| connection.ends[end].node);
        s.runs(here) && self.open_both(s, here, there)
    }

    fn can_hear_close(&self, s: &Rest, connection: &Connection, end: usize) -> bool {
        self.is_gone(s, connection, end) && self.is_reachable(s, connection, end)
    }

    fn can_read(&self, s: &Rest, connection: &Connection, end: usize) -> bool {
        self.reads(s, connection, end) && self.is_reachable(s, connection, end)
    }

    fn delivers(&self, s: &Rest, connection: u8, end: u8, steps: &mut Events<'_>) {
        let (n, at) = (usize::from(connection), usize::from(end));
        let here = &self.traffic(s).connections[n].ends[at];
        let step = |stalls| JobStep::Delivers { connection, end, stalls };
        let opening =
            (here.state == EndState::Pending).then(|| self.input_of_job_step(s, step(false))).flatten();
        let answer = opening.map(|(node, input)| &self.contents.step(s.actor(node), input).jobs[..]);
        let stalls = self.spend_on_node(s, FaultKind::StalledHandoff, here.node);
        let stalls = stalls.filter(|_| here.inbox[0] == Item::Message(Message::Applied));
        for (mut next, kind) in
            [(s.next(), StepKind::Fair)].into_iter().chain(stalls.map(|it| (it, StepKind::Fault)))
        {
            self.read_item(&mut next, (n, at), answer.unwrap_or_default());
            self.take_job_step(next, step(kind == StepKind::Fault), kind, steps);
        }
    }

    /// Adds a step, in which a node may handle an input. `next` has all other changes already.
    pub(crate) fn take_job_step(
        &self,
        mut next: Next,
        step: JobStep,
        kind: StepKind,
        steps: &mut Events<'_>,
    ) {
        if steps.is_outranked((Move::Job(step), kind)) {
            return;
        }
        let Some((node, input)) = self.input_of_job_step(steps.from, step) else {
            return steps.add(Move::Job(step), kind, &mut next);
        };
        let outcome = self.contents.step(next.actor(node), input);
        if self.contents.outline(outcome.to).own & !self.contents.outline(next.nodes[node].state).own != 0 {
            self.tried.slots_handed_over();
        }
        self.apply(next, node, outcome, (Move::Job(step), kind), steps);
    }

    /// Returns the node that handles an input in a step, with that input.
    pub(crate) fn input_of_job_step(&self, s: &Rest, step: JobStep) -> Option<(usize, In)> {
        let numbered = |connection: u8| &self.traffic(s).connections[usize::from(connection)];
        let timer = |node: u8, job: u8, timer| {
            let job = self.jobs_at(s, node.into())[usize::from(job)].name;
            (node.into(), ForJobs::Input(JobInput::Timer { job, timer }))
        };
        let (node, input) = match step {
            JobStep::Delivers { connection, end, stalls } => {
                let (it, end) = (numbered(connection), usize::from(end));
                (
                    it.ends[end].node,
                    if stalls { ForJobs::Stall(it.job) } else { ForJobs::Input(it.next_input(end)?) },
                )
            }
            JobStep::HearsClose { connection, end } => {
                let (it, end) = (numbered(connection), usize::from(end));
                (it.ends[end].node, ForJobs::Input(it.last_input(end)?))
            }
            JobStep::Breaks { .. } | JobStep::IsHeldUp(_) | JobStep::IsLost(_) => return None,
            JobStep::Gets(given) | JobStep::ArrivesLate(given) => {
                return Some((given.node.into(), In::Job(given.input())));
            }
            JobStep::PauseEnds { node, job } => timer(node, job, JobTimer::Pause),
            JobStep::Retries { node, job } => timer(node, job, JobTimer::Retry),
            JobStep::Feed { replica, .. } => {
                return Some((replica.into(), self.input_of_data_step(s, replica.into(), Move::Job(step))?));
            }
        };
        Some((node, In::Job(self.contents.job_inputs.id(input))))
    }
}
