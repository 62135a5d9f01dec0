//! The connections of jobs, and the effects of jobs on them and on the data.
//!
//! A connection is a queue in each direction. What was sent before an end was closed still arrives, and
//! the other end notices the close behind it. After a crash the rest of the queue may also be lost.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::host::{Host, Keys, Process};
use super::replication::Entry;
use super::replication::waits::Waiting;
use crate::migration::{JobEffect, JobInput, JobName, Message, Role, Wait};

/// A connection that a job has opened.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct Connection<K: Keys> {
    pub(crate) job: JobName,
    /// The end that has opened the connection, and the other one.
    pub(crate) ends: [End<K>; 2],
    /// Whether it was closed by a fault. Items that were sent before may then be lost.
    pub(crate) is_broken: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct End<K: Keys> {
    pub(crate) node: usize,
    pub(crate) state: EndState,
    /// What is on its way to this end, the oldest item first.
    pub(crate) inbox: VecDeque<Item<K>>,
}

/// What a node knows of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum EndState {
    /// It has not read the first message yet.
    Pending,
    /// The connection belongs to one of its jobs.
    Open,
    Closed,
}

/// What travels on the connection of a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) enum Item<K: Keys> {
    /// A key of the snapshot, or a later write or deletion.
    Key(usize, K::Value),
    Message(Message),
}

impl<K: Keys> Connection<K> {
    /// Returns what the core at one end gets for the next item.
    pub(crate) fn next_input(&self, end: usize) -> Option<JobInput> {
        let Item::Message(message) = self.ends[end].inbox.front()?.clone() else { return None };
        Some(match self.ends[end].state {
            EndState::Pending => JobInput::Opened(message),
            _ => JobInput::Received { job: self.job, message },
        })
    }

    /// Returns what the core at one end gets when the connection is gone.
    pub(crate) fn last_input(&self, end: usize) -> Option<JobInput> {
        (self.ends[end].state == EndState::Open).then_some(JobInput::ConnectionLost(self.job))
    }

    /// Loses all that is under way. Each node notices it later.
    pub(crate) fn break_off(&mut self) {
        self.is_broken = true;
        self.ends.iter_mut().for_each(|end| end.inbox.clear());
    }
}

impl<K: Keys, H: Host<K>> Connecting<K> for H {}

pub(crate) trait Connecting<K: Keys>: Waiting<K> {
    /// Executes those effects of a step for jobs that are about a connection or the data.
    fn execute_job_effects(&self, s: &mut Self::State, node: usize, effects: &[JobEffect]) {
        effects.iter().for_each(|effect| self.execute_job_effect(s, node, effect));
    }

    fn execute_job_effect(&self, s: &mut Self::State, node: usize, effect: &JobEffect) {
        match effect {
            JobEffect::Connect { job, to } => {
                let Some(to) = self.node_named(s, to) else { return };
                let listens = matches!(self.process(s, to), Process::Runs | Process::Silent);
                let end = |node, state| End { node, state, inbox: VecDeque::new() };
                let other = end(to, if listens { EndState::Pending } else { EndState::Closed });
                self.change_connections(s, |all| {
                    close(all, node, *job);
                    all.push(Connection {
                        job: *job,
                        ends: [end(node, EndState::Open), other],
                        is_broken: false,
                    });
                });
            }
            JobEffect::Send { job, message } => {
                self.send_on_job(s, node, *job, Item::Message(message.clone()))
            }
            JobEffect::SendSnapshot { job, slots } => {
                for key in self.keys_in(s, node, &|slot| slots.contains(slot)) {
                    self.send_on_job(s, node, *job, Item::Key(key, self.value(s, node, key)));
                }
                self.send_on_job(s, node, *job, Item::Message(Message::SnapshotEof));
            }
            JobEffect::Close(job) => self.change_connections(s, |all| close(all, node, *job)),
            JobEffect::DeleteKeys(slots) if self.config(s, node).rules.imports_slots => {
                self.trim(s, node, slots)
            }
            JobEffect::DeleteKeys(slots) => self.delete_keys(s, node, &|slot| slots.contains(slot), true),
            JobEffect::TellReplicas(notice) => self.propagate(s, node, Entry::Notice(notice.clone())),
            // `read_item` knows which connection these are about.
            JobEffect::Accept(_) | JobEffect::Refuse(_) => {}
            // The host has the bus, the clock, the clients and the process.
            JobEffect::Call { .. } | JobEffect::Arm { .. } | JobEffect::ExtendPause(_) => {}
            JobEffect::PauseWrites(_)
            | JobEffect::Abort(_)
            | JobEffect::Ended { .. }
            | JobEffect::View(_) => {}
        }
    }

    /// Lets a master write or delete a key. Its replicas, its files and the jobs that export the slot get
    /// the change. `is_acknowledged` says that a client relies on it.
    fn write(&self, s: &mut Self::State, node: usize, key: usize, value: K::Value, is_acknowledged: bool) {
        if value == K::Value::default() && value == self.value(s, node, key) {
            return;
        }
        let change = self.new_change(s, key, value, is_acknowledged);
        self.change_key(s, node, change);
        let exports = self.core(s, node).jobs().iter().filter(|job| job.forwards_writes());
        let exports = exports.filter(|job| job.slots.contains(self.slot_of(s, key)));
        for job in exports.map(|job| job.name).collect::<Vec<_>>() {
            self.send_on_job(s, node, job, Item::Key(key, value));
        }
        self.tell_core(s, node);
    }

    /// Sends an item on the connection of a job. A broken connection loses it.
    fn send_on_job(&self, s: &mut Self::State, node: usize, job: JobName, item: Item<K>) {
        let all = self.connections(s);
        if let Some((n, end)) = end_of(all, node, job).filter(|(n, _)| !all[*n].is_broken) {
            self.change_connections(s, |all| all[n].ends[1 - end].inbox.push_back(item));
        }
    }

    /// Returns whether the node at one end would read the next item if it ran.
    fn reads(&self, s: &Self::State, connection: &Connection<K>, end: usize) -> bool {
        let here = &connection.ends[end];
        let Some(next) = here.inbox.front() else { return false };
        let core = self.core(s, here.node);
        let is_import = match here.state {
            EndState::Closed => return false,
            EndState::Pending => matches!(next, Item::Message(Message::Establish { .. })),
            EndState::Open => core.job(&connection.job).is_some_and(|job| job.role == Role::Target),
        };
        !is_import || core.reads_imports()
    }

    /// Returns whether the node at one end can notice that the connection is gone. A node that postpones the
    /// commands of a connection still reads its socket. So it notices the close before them, and they are lost.
    fn is_gone(&self, s: &Self::State, connection: &Connection<K>, end: usize) -> bool {
        let is_closed = |end: usize| connection.ends[end].state == EndState::Closed;
        // A node reads its socket again only in the next turn.
        let is_in_turn = || {
            self.core(s, connection.ends[end].node)
                .job(&connection.job)
                .is_some_and(|job| job.waits_for() == Some(Wait::EndOfTurn))
        };
        !is_closed(end)
            && (connection.is_broken || is_closed(1 - end) && !self.reads(s, connection, end))
            && !is_in_turn()
    }

    /// Takes the next item out of a connection, and stores a key. `effects` are the answer of the core to
    /// [`Connection::next_input`]. The host executes them afterwards.
    fn read_item(&self, s: &mut Self::State, (n, end): (usize, usize), effects: &[JobEffect]) {
        let here = &self.connections(s)[n].ends[end];
        let (node, item, is_first) = (here.node, here.inbox[0].clone(), here.state == EndState::Pending);
        self.change_connections(s, |all| {
            all[n].ends[end].inbox.pop_front();
            if is_first {
                answer_opening(all, n, effects);
            }
        });
        if let Item::Key(key, value) = item {
            let change = self.new_change(s, key, value, false);
            self.change_key(s, node, change);
            self.tell_core(s, node);
        }
    }

    /// Closes the connections of a node whose process ends.
    fn lose_connections(&self, s: &mut Self::State, node: usize) {
        if self.connections(s).is_empty() {
            return;
        }
        self.change_connections(s, |all| {
            for connection in all {
                for end in connection.ends.iter_mut().filter(|end| end.node == node) {
                    (end.state, connection.is_broken) = (EndState::Closed, true);
                }
            }
        });
    }
}

/// Returns the connection of a job at a node, with the position of the node's end.
fn end_of<K: Keys>(all: &[Connection<K>], node: usize, job: JobName) -> Option<(usize, usize)> {
    let is_it = |end: &End<K>| end.node == node && end.state == EndState::Open;
    let mut named = all.iter().enumerate().filter(|(_, it)| it.job == job);
    named.find_map(|(n, it)| Some((n, it.ends.iter().position(is_it)?)))
}

fn close<K: Keys>(all: &mut [Connection<K>], node: usize, job: JobName) {
    if let Some((n, end)) = end_of(all, node, job) {
        all[n].ends[end].state = EndState::Closed;
    }
}

/// Executes the answer of a node to the first message of a connection.
fn answer_opening<K: Keys>(all: &mut [Connection<K>], n: usize, effects: &[JobEffect]) {
    let (job, node) = (all[n].job, all[n].ends[1].node);
    let is_accepted = effects.contains(&JobEffect::Accept(job));
    if is_accepted {
        // A repeated job has the name of the earlier one, whose connection is no longer in use.
        close(all, node, job);
    }
    let [opener, other] = &mut all[n].ends;
    other.state = if is_accepted { EndState::Open } else { EndState::Closed };
    // A process that fails an assertion has not written its answer yet.
    for effect in effects.iter().take_while(|effect| !matches!(effect, JobEffect::Abort(_))) {
        if let JobEffect::Refuse(why) = effect {
            opener.inbox.push_back(Item::Message(Message::Refused(why.clone())));
        }
    }
}
