//! Describes the steps of atomic migrations, and what is under way, with positions and names. This is
//! enough to make the same happen between real nodes, and to compare them with the world.

use crate::check::environment::connections::{EndState, Item};
use crate::check::properties::Copy;
use crate::check::scenario::ScriptStep;
use crate::check::world::cluster::copy;
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::replication::FeedStep;
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::store::data::{Entry, Labels};
use crate::check::world::{Deed, Move, Step, World};
use crate::input::Input;
use crate::migration::{Job, JobCommand, JobEffect, JobInput, JobName, Message, Notice};
use crate::types::slot::SlotSet;

/// What happens in a step of an atomic migration, or of a replication stream in a world with one.
/// Nodes and keys are positions in the scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields are named like what they are")]
pub enum JobDeed {
    /// An operator's command, also in the words of the script, and the reason if the node refuses it.
    Command { at: usize, command: JobCommand, text: String, refused: Option<String> },
    /// One item arrives on the connection of a job. With `stalls`, the receiver pauses its writes, and
    /// then stalls until the time of the pause is over.
    Delivers { from: usize, to: usize, job: JobName, item: JobItem, stalls: bool },
    /// A node notices that the connection of a job is gone. What was on its way to the node is lost.
    HearsClose { node: usize, peer: usize, job: JobName },
    /// The connection of a job breaks, and all that is under way is lost. No node notices it yet.
    Breaks { source: usize, target: usize, job: JobName },
    /// The time of a job's pause is over.
    PauseEnds { node: usize, job: JobName },
    /// A failed import starts again.
    Retries { node: usize, job: JobName },
    /// A replica executes one entry of its master's stream.
    Repeats { replica: usize, master: usize, entry: ReplicaEntry },
    /// A replica connects to its master, and takes a full copy.
    Syncs { replica: usize, master: usize },
    /// The connection of a replica to its master breaks, and the unread entries are lost.
    LinkLost { replica: usize, master: usize },
    /// A node gets a call of a hand-over, or a wait or a time limit ends. A late call was held up before.
    Gets { node: usize, input: JobInput, is_late: bool },
    /// A call of a hand-over is held up on its way to a node.
    IsHeldUp { node: usize, input: JobInput },
    /// A call of a hand-over is lost on its way to a node.
    IsLost { node: usize, input: JobInput },
}

/// What travels on the connection of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobItem {
    /// A key of the snapshot, or a later change of a key.
    Key {
        /// The position of the key in the scenario.
        key: usize,
        /// How current the value is. `None` is a deletion.
        copy: Option<Copy>,
    },
    /// A message that is not data.
    Message(Message),
}

/// An entry of a replication stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReplicaEntry {
    /// A change of a key.
    Key {
        /// The position of the key in the scenario.
        key: usize,
        /// How current the value is. `None` is a deletion.
        copy: Option<Copy>,
    },
    /// TRIMSLOTS.
    Trim(SlotSet),
    /// What the master tells of a job.
    Notice(Notice),
}

/// The connection of a job. At least one of its nodes has not closed it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobConnection {
    /// The name of the job.
    pub job: JobName,
    /// The node that has opened it: the source in Valkey, and the target in Redis.
    pub opener: usize,
    /// The other node.
    pub acceptor: usize,
    /// What is on its way to the opener, the oldest item first.
    pub to_opener: Vec<JobItem>,
    /// What is on its way to the other node.
    pub to_acceptor: Vec<JobItem>,
    /// Whether a fault has ended it, so that these items may be lost.
    pub is_broken: bool,
    /// Whether the opener, and whether the other node, has closed its end.
    pub is_closed: [bool; 2],
}

impl Item<Labels> {
    pub(crate) fn described(&self) -> JobItem {
        match self {
            Self::Key(key, value) => JobItem::Key { key: *key, copy: copy(value.label) },
            Self::Message(message) => JobItem::Message(message.clone()),
        }
    }
}

impl World {
    /// Describes an entry of a stream, unless it is a report of slots or a mark.
    pub(crate) fn described(&self, s: &Rest, entry: &Entry) -> Option<ReplicaEntry> {
        Some(match entry {
            Entry::Change(change) => {
                let write = self.write_of(s, *change);
                ReplicaEntry::Key { key: write.key.into(), copy: copy(write.label) }
            }
            Entry::Trim(slots) => ReplicaEntry::Trim(slots.clone()),
            Entry::Notice(notice) => ReplicaEntry::Notice(notice.clone()),
            Entry::Report(_) | Entry::Mark(_) => return None,
        })
    }

    /// Returns whether a script of this world starts or cancels an atomic migration.
    pub fn has_jobs(&self) -> bool {
        self.shape.jobs
    }

    /// Returns what a step means, if it belongs to an atomic migration or to a replication stream of a
    /// world with one. [`World::deed`] describes all other steps.
    pub fn job_deed(&self, s: &WorldState, step: &Step) -> Option<JobDeed> {
        let operator = match step.what {
            Move::Job(step) => return self.deed_of_job_step(s, step),
            Move::Command { operator } => usize::from(operator),
            _ => return None,
        };
        let line = &self.scripts[operator].lines[usize::from(s.operators[operator].at)];
        let Some(ScriptStep::Command { input: Input::Job(JobInput::Command { command, .. }), .. }) = line
        else {
            return None;
        };
        let Deed::Command { at, text, refused } = self.deed(s, step) else { return None };
        Some(JobDeed::Command { at, command: command.clone(), text, refused })
    }

    pub(crate) fn deed_of_job_step(&self, s: &Rest, step: JobStep) -> Option<JobDeed> {
        let (n, traffic) = (usize::from, self.traffic(s));
        let ends = |connection: u8, end: u8| {
            let connection = &traffic.connections[n(connection)];
            (connection.job, &connection.ends[n(end)], connection.ends[1 - n(end)].node)
        };
        let named = |node: u8, job: u8| self.jobs_at(s, n(node))[n(job)].name;
        Some(match step {
            JobStep::Delivers { connection, end, stalls } => {
                let (job, here, from) = ends(connection, end);
                JobDeed::Delivers { from, to: here.node, job, item: here.inbox.front()?.described(), stalls }
            }
            JobStep::HearsClose { connection, end } => {
                let (job, here, peer) = ends(connection, end);
                JobDeed::HearsClose { node: here.node, peer, job }
            }
            JobStep::Breaks { connection } => {
                let connection = &traffic.connections[n(connection)];
                let (source, target) = self.source_and_target(connection);
                JobDeed::Breaks { source, target, job: connection.job }
            }
            JobStep::Gets(given)
            | JobStep::ArrivesLate(given)
            | JobStep::IsHeldUp(given)
            | JobStep::IsLost(given) => {
                let input = self.contents.job_inputs.get(given.input()).input()?.clone();
                match step {
                    JobStep::IsHeldUp(_) => JobDeed::IsHeldUp { node: n(given.node), input },
                    JobStep::IsLost(_) => JobDeed::IsLost { node: n(given.node), input },
                    _ => JobDeed::Gets { node: n(given.node), input, is_late: step != JobStep::Gets(given) },
                }
            }
            JobStep::PauseEnds { node, job } => JobDeed::PauseEnds { node: n(node), job: named(node, job) },
            JobStep::Retries { node, job } => JobDeed::Retries { node: n(node), job: named(node, job) },
            JobStep::Feed { replica, step } => {
                let (replica, feed) = (n(replica), traffic.feeds[n(replica)].as_ref());
                match step {
                    FeedStep::Syncs(master) => JobDeed::Syncs { replica, master: n(master) },
                    FeedStep::Breaks => JobDeed::LinkLost { replica, master: feed?.source },
                    FeedStep::Repeats => JobDeed::Repeats {
                        replica,
                        master: feed?.source,
                        entry: self.described(s, feed?.unread.first()?)?,
                    },
                }
            }
        })
    }

    /// Returns the position in [`World::job_connections`] of the connection that a step is about. Two
    /// connections may have the same name and the same nodes.
    pub fn job_connection_of(&self, step: &Step) -> Option<usize> {
        match step.what {
            Move::Job(
                JobStep::Delivers { connection, .. }
                | JobStep::HearsClose { connection, .. }
                | JobStep::Breaks { connection },
            ) => Some(connection.into()),
            _ => None,
        }
    }

    /// Returns what jobs do in a step, each effect with its node.
    pub fn job_effects(&self, from: &WorldState, step: &Step, to: &WorldState) -> Vec<(usize, JobEffect)> {
        let effects = self.acted_in(from, to, step.what).into_iter().flat_map(|acted| {
            self.outcome(acted).jobs.iter().map(move |effect| (acted.actor.at, effect.clone()))
        });
        effects.collect()
    }

    /// Returns the jobs of a node that have not ended.
    pub fn jobs(&self, s: &WorldState, node: usize) -> &[Job] {
        self.jobs_at(s, node)
    }

    /// Returns whether a job keeps all writes of a node paused.
    pub fn pauses_writes(&self, s: &WorldState, node: usize) -> bool {
        self.contents.facts(s.nodes[node].state).writes_paused
    }

    /// Returns the connections of all jobs.
    pub fn job_connections(&self, s: &WorldState) -> Vec<JobConnection> {
        let all = self.traffic(s).connections.iter().map(|connection| {
            let [opener, acceptor] = &connection.ends;
            JobConnection {
                job: connection.job,
                opener: opener.node,
                acceptor: acceptor.node,
                to_opener: opener.inbox.iter().map(Item::described).collect(),
                to_acceptor: acceptor.inbox.iter().map(Item::described).collect(),
                is_broken: connection.is_broken,
                is_closed: [opener, acceptor].map(|end| end.state == EndState::Closed),
            }
        });
        all.collect()
    }

    /// Returns the master to which a replica is connected in a world with jobs, and the entries that
    /// the replica has not executed yet.
    pub fn unread_entries(&self, s: &WorldState, replica: usize) -> Option<(usize, Vec<ReplicaEntry>)> {
        let feed = self.traffic(s).feeds[replica].as_ref().filter(|_| self.shape.jobs)?;
        Some((feed.source, feed.unread.iter().filter_map(|entry| self.described(s, entry)).collect()))
    }
}
