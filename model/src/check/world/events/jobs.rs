//! The steps of atomic migrations: what arrives on the connection of a job, how a connection ends,
//! and when a timer of a job fires. [`crate::migration`] decides everything else.
//!
//! A connection is a queue in each direction. What was sent before an end was closed still arrives,
//! and the other end notices the close behind it. After a crash the rest of the queue may also be lost.
//! `repl-timeout` has no step of its own, because it ends a job as a lost connection does.

use crate::check::explore::StepKind;
use crate::check::scenario::FaultKind;
use crate::check::world::events::calls::Given;
use crate::check::world::events::feeds::FeedStep;
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::shell::{In, Outcome, position_of};
use crate::check::world::state::{Label, Rest};
use crate::check::world::store::edit::{Next, Only};
use crate::check::world::store::successors::Events;
use crate::check::world::store::traffic::{Connection, End, EndState, Entry, Item, Traffic};
use crate::check::world::{Move, World};
use crate::migration::{Job, JobEffect, JobInput, JobName, JobTimer, Message, Role};
use crate::types::slot::{Slot, SlotSet};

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
    /// A node gets a call of a hand-over, or another input about its records.
    Gets(Given),
    IsHeldUp(Given),
    ArrivesLate(Given),
}

impl World {
    /// Finds the steps of all connections and of the timers of jobs.
    pub(crate) fn job_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        self.call_moves(s, steps);
        for (n, connection) in (0..).zip(&self.traffic(s).connections) {
            for end in 0..2 {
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
        for node in (0..self.shape.nodes).filter(|&node| s.runs(node)) {
            for (n, job) in (0..).zip(self.jobs_at(s, node)) {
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
                if job.runs(JobTimer::Retry) && is_read() {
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

    /// Finds the faults that strike connections of jobs, pauses and replication streams.
    pub(crate) fn job_faults(&self, s: &Rest, steps: &mut Events<'_>) {
        for (n, connection) in self.traffic(s).connections.iter().enumerate() {
            let has_items = connection.ends.iter().any(|end| !end.inbox.is_empty());
            let (source, target) = self.source_and_target(connection);
            let paid = self.spend_on_link(s, FaultKind::JobLoss, source, target);
            for mut next in paid.filter(|_| connection.is_whole() || has_items && !connection.is_broken) {
                self.change_traffic(&mut next, |traffic| {
                    traffic.connections[n].is_broken = true;
                    traffic.connections[n].ends.iter_mut().for_each(|end| end.inbox.clear());
                });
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
        self.feed_faults(s, steps);
        self.call_faults(s, steps);
    }

    /// Returns whether a node can read from a connection of a job, or notice its end.
    pub(crate) fn jobs_are_busy(&self, s: &Rest) -> bool {
        let is_busy =
            |it: &Connection| (0..2).any(|end| self.can_read(s, it, end) || self.can_hear_close(s, it, end));
        self.shape.jobs && self.traffic(s).connections.iter().any(is_busy)
    }

    pub(crate) fn jobs_at(&self, s: &Rest, node: usize) -> &[Job] {
        self.contents.facts(s.nodes[node].state).state.jobs()
    }

    /// Returns the source and the target of the job that has opened a connection.
    pub(crate) fn source_and_target(&self, connection: &Connection) -> (usize, usize) {
        let [opener, other] = [0, 1].map(|end| usize::from(connection.ends[end].node));
        if self.contents.configs[opener].rules.imports_slots { (other, opener) } else { (opener, other) }
    }

    fn is_reachable(&self, s: &Rest, connection: &Connection, end: usize) -> bool {
        let [here, there] = [end, 1 - end].map(|end| usize::from(connection.ends[end].node));
        s.runs(here) && self.open_both(s, here, there)
    }

    /// A node that postpones the commands of a connection still reads its socket. So it notices the
    /// close before it has executed them, and they are lost.
    fn can_hear_close(&self, s: &Rest, connection: &Connection, end: usize) -> bool {
        let is_closed = connection.ends[1 - end].state == EndState::Closed;
        (connection.is_gone_for(end) || is_closed && self.postpones(s, connection, end))
            && self.is_reachable(s, connection, end)
    }

    fn can_read(&self, s: &Rest, connection: &Connection, end: usize) -> bool {
        !connection.ends[end].inbox.is_empty()
            && self.is_reachable(s, connection, end)
            && !self.postpones(s, connection, end)
    }

    /// Returns whether the next item for one end belongs to an import, and waits for the end of a pause.
    fn postpones(&self, s: &Rest, connection: &Connection, end: usize) -> bool {
        let here = &connection.ends[end];
        let state = &self.contents.facts(s.nodes[usize::from(here.node)].state).state;
        let is_import = |next: &Item| match here.state {
            EndState::Pending => matches!(next, Item::Message(Message::Establish { .. })),
            _ => state.job(&connection.job).is_some_and(|job| job.role == Role::Target),
        };
        !state.reads_imports() && here.inbox.first().is_some_and(is_import)
    }

    fn delivers(&self, s: &Rest, connection: u8, end: u8, steps: &mut Events<'_>) {
        let (n, at) = (usize::from(connection), usize::from(end));
        let here = &self.traffic(s).connections[n].ends[at];
        let (node, step) = (usize::from(here.node), |stalls| JobStep::Delivers { connection, end, stalls });
        let mut next = s.next();
        let read = |traffic: &mut Traffic| drop(traffic.connections[n].ends[at].inbox.remove(0));
        match here.inbox[0] {
            Item::Key { key, label } => {
                self.change_traffic(&mut next, read);
                self.set_copy(&mut next, node, key.into(), label);
                let entry = Entry::Key { key, label, is_last: false };
                self.change_traffic(&mut next, |traffic| traffic.propagate(node, &entry));
                steps.add(Move::Job(step(false)), StepKind::Fair, &mut next);
            }
            Item::Message(_) if here.state == EndState::Pending => {
                let Some((_, input)) = self.input_of_job_step(s, step(false)) else { return };
                let outcome = self.contents.step(s.actor(node), input);
                self.change_traffic(&mut next, |traffic| {
                    read(traffic);
                    answer_opening(traffic, n, &outcome.jobs);
                });
                self.apply(next, node, outcome, (Move::Job(step(false)), StepKind::Fair), steps);
            }
            Item::Message(ref message) => {
                self.change_traffic(&mut next, read);
                self.take_job_step(next, step(false), StepKind::Fair, steps);
                let paid = self.spend_on_node(s, FaultKind::StalledHandoff, node);
                for mut next in paid.filter(|_| *message == Message::Applied) {
                    self.change_traffic(&mut next, read);
                    self.take_job_step(next, step(true), StepKind::Fault, steps);
                }
            }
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
        if self.contents.facts(outcome.to).own & !self.contents.facts(next.nodes[node].state).own != 0 {
            self.tried.slots_handed_over();
        }
        self.apply(next, node, outcome, (Move::Job(step), kind), steps);
    }

    /// Returns the node that handles an input in a step, with that input.
    pub(crate) fn input_of_job_step(&self, s: &Rest, step: JobStep) -> Option<(usize, In)> {
        let end_of = |connection: u8, end: u8| {
            let connection = &self.traffic(s).connections[usize::from(connection)];
            (connection.job, &connection.ends[usize::from(end)])
        };
        let timer = |node: u8, job: u8, timer| {
            let job = self.jobs_at(s, node.into())[usize::from(job)].name;
            (node, ForJobs::Input(JobInput::Timer { job, timer }))
        };
        let (node, input) = match step {
            JobStep::Delivers { connection, end, stalls } => {
                let (job, here) = end_of(connection, end);
                let Item::Message(message) = here.inbox.first()?.clone() else { return None };
                let input = match here.state {
                    EndState::Pending => ForJobs::Input(JobInput::Opened(message)),
                    _ if stalls => ForJobs::Stall(job),
                    _ => ForJobs::Input(JobInput::Received { job, message }),
                };
                (here.node, input)
            }
            JobStep::HearsClose { connection, end } => {
                let (job, here) = end_of(connection, end);
                (here.state == EndState::Open)
                    .then_some((here.node, ForJobs::Input(JobInput::ConnectionLost(job))))?
            }
            JobStep::Breaks { .. } | JobStep::IsHeldUp(_) => return None,
            JobStep::Gets(given) | JobStep::ArrivesLate(given) => {
                return Some((given.node.into(), In::Job(given.input())));
            }
            JobStep::PauseEnds { node, job } => timer(node, job, JobTimer::Pause),
            JobStep::Retries { node, job } => timer(node, job, JobTimer::Retry),
            JobStep::Feed { replica, step } => {
                (replica, ForJobs::Input(self.input_of_feed(s, replica.into(), step)?))
            }
        };
        Some((node.into(), In::Job(self.contents.job_inputs.id(input))))
    }

    /// Executes what a step of a node means for connections and streams. The keys that its ordinary
    /// effects delete are still there.
    pub(crate) fn execute_for_jobs(&self, next: &mut Rest, node: usize, outcome: &Outcome) {
        let follows = |master: u8| outcome.replicates.is_none_or(|new| new == Some(master));
        if self.traffic(next).feeds[node].as_ref().is_some_and(|feed| !follows(feed.master)) {
            self.change_traffic(next, |traffic| traffic.feeds[node] = None);
        }
        if outcome.drops != 0 && self.contents.configs[node].rules.lost_keys_stay_deleted || outcome.flushes {
            self.delete_each(next, node, |slot| outcome.flushes || outcome.drops >> slot.index() & 1 == 1);
        }
        outcome.jobs.iter().for_each(|effect| self.execute_job_effect(next, node, effect));
    }

    fn execute_job_effect(&self, s: &mut Rest, node: usize, effect: &JobEffect) {
        match effect {
            JobEffect::Connect { job, to } => {
                let Some(to) = position_of(to) else { return };
                let is_down = s.nodes[usize::from(to)].life.has_ended();
                let end = |node, state| End { node, state, inbox: Vec::new() };
                let other = end(to, if is_down { EndState::Closed } else { EndState::Pending });
                let ends = [end(node as u8, EndState::Open), other];
                self.change_traffic(s, |traffic| {
                    traffic.close(node, *job);
                    traffic.connections.push(Connection { job: *job, ends, is_broken: false });
                });
            }
            JobEffect::Send { job, message } => {
                self.send_on_job(s, node, *job, Item::Message(message.clone()))
            }
            JobEffect::SendSnapshot { job, slots } => {
                for key in self.keys_in(s, node, |slot| slots.contains(slot)) {
                    let label = s.keys[key].memory[node];
                    self.send_on_job(s, node, *job, Item::Key { key: key as u8, label });
                }
                self.send_on_job(s, node, *job, Item::Message(Message::SnapshotEof));
            }
            JobEffect::Close(job) => self.change_traffic(s, |traffic| traffic.close(node, *job)),
            JobEffect::DeleteKeys(slots) if self.contents.configs[node].rules.imports_slots => {
                self.trim(s, node, slots)
            }
            JobEffect::DeleteKeys(slots) => self.delete_each(s, node, |slot| slots.contains(slot)),
            JobEffect::TellReplicas(notice) => {
                self.change_traffic(s, |traffic| traffic.propagate(node, &Entry::Notice(notice.clone())));
            }
            // The step that delivers the first message knows which connection these are about.
            JobEffect::Accept(_) | JobEffect::Refuse(_) => {}
            // The shell of the node has executed it, for S16.
            JobEffect::PauseWrites(_) => {}
            // A step with this effect is not executed: `World::apply` ends the process.
            JobEffect::Abort(_) => {}
            // A call is delivered from the state of its sender: see `calls.rs`.
            JobEffect::Call { .. } => {}
            // A world has no clock and no log.
            JobEffect::Arm { .. } | JobEffect::ExtendPause(_) | JobEffect::Ended { .. } => {}
        }
    }

    /// Sends an item on the connection of a job. A broken connection loses it.
    pub(crate) fn send_on_job(&self, s: &mut Rest, node: usize, job: JobName, item: Item) {
        let traffic = self.traffic(s);
        if traffic.end_of(node, job).is_some_and(|(n, _)| !traffic.connections[n].is_broken) {
            self.change_traffic(s, |traffic| traffic.send(node, job, item));
        }
    }

    /// Returns the keys that a node has in some slots.
    fn keys_in(&self, s: &Rest, node: usize, is_chosen: impl Fn(Slot) -> bool) -> Vec<usize> {
        let is_there = |key: usize| s.keys[key].memory[node] != Label::None;
        let all = 0..self.shape.keys;
        all.filter(|&key| is_there(key) && is_chosen(Slot::new(self.scenario.keys[key].slot))).collect()
    }

    /// Deletes the keys of some slots, with one deletion for each in the replication stream.
    fn delete_each(&self, s: &mut Rest, node: usize, is_chosen: impl Fn(Slot) -> bool) {
        for key in self.keys_in(s, node, is_chosen) {
            self.set_copy(s, node, key, Label::None);
            let entry = Entry::Key { key: key as u8, label: Label::None, is_last: false };
            self.change_traffic(s, |traffic| traffic.propagate(node, &entry));
        }
    }

    /// Deletes the keys of some slots, with one TRIMSLOTS in the replication stream.
    pub(crate) fn trim(&self, s: &mut Rest, node: usize, slots: &SlotSet) {
        for key in self.keys_in(s, node, |slot| slots.contains(slot)) {
            self.set_copy(s, node, key, Label::None);
        }
        self.change_traffic(s, |traffic| traffic.propagate(node, &Entry::Trim(slots.clone())));
    }

    /// Closes all connections and streams of a node whose process ends.
    pub(crate) fn lose_connections(&self, s: &mut Rest, node: usize) {
        self.change_traffic(s, |traffic| {
            for connection in &mut traffic.connections {
                for end in connection.ends.iter_mut().filter(|end| usize::from(end.node) == node) {
                    (end.state, connection.is_broken) = (EndState::Closed, true);
                }
            }
            traffic.feeds[node] = None;
            traffic.disconnect_replicas(node);
        });
    }
}

/// Executes the answer of a node to the first message of a connection.
fn answer_opening(traffic: &mut Traffic, n: usize, effects: &[JobEffect]) {
    let (job, node) = (traffic.connections[n].job, usize::from(traffic.connections[n].ends[1].node));
    let is_accepted = effects.contains(&JobEffect::Accept(job));
    if is_accepted {
        // A repeated job has the name of the earlier one, whose connection is no longer in use.
        traffic.close(node, job);
    }
    let [opener, other] = &mut traffic.connections[n].ends;
    other.state = if is_accepted { EndState::Open } else { EndState::Closed };
    // A process that fails an assertion has not written its answer yet.
    for effect in effects.iter().take_while(|effect| !matches!(effect, JobEffect::Abort(_))) {
        if let JobEffect::Refuse(why) = effect {
            opener.inbox.push(Item::Message(Message::Refused(why.clone())));
        }
    }
}
