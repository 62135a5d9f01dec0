//! Describes the steps and the states of atomic migrations in words.

use super::Arrow;
use super::facts::{Change, Fact, Topic};
use super::job_deeds::{JobDeed, JobItem, ReplicaEntry};
use crate::check::properties::Copy;
use crate::check::scenario::node_id;
use crate::check::world::events::jobs::JobStep;
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::state::{Life, Rest};
use crate::check::world::{Move, World, WorldState};
use crate::migration::{End, JobEffect, JobName, Message, Notice, Outcome, Role, Task};
use crate::types::slot::SlotSet;

impl World {
    /// Describes a step. `s` is the state before it.
    pub(crate) fn tell_job_step(&self, s: &Rest, step: JobStep) -> String {
        let n = |node: usize| self.name(node as u8);
        let Some(deed) = self.deed_of_job_step(s, step) else { return "?".into() };
        match deed {
            JobDeed::Delivers { from, to, job, item, stalls } => {
                let stalls = if stalls { ", and stalls until its write pause times out" } else { "" };
                let which = self.which_job(s, to, job);
                format!("{} reads {} from {}{which}{stalls}", n(to), self.tell_job_item(&item), n(from))
            }
            JobDeed::HearsClose { node, peer, job } => {
                let which = self.which_job(s, node, job);
                format!("{} notices that the job's connection with {} is gone{which}", n(node), n(peer))
            }
            JobDeed::Breaks { source, target, job } => {
                let which = self.which_job(s, source, job);
                format!("the job's connection between {} and {} breaks{which}", n(source), n(target))
            }
            JobDeed::PauseEnds { node, job } => {
                format!("at {}, the write pause times out{}", n(node), self.which_job(s, node, job))
            }
            JobDeed::Retries { node, .. } => format!("{} starts its import again", n(node)),
            JobDeed::Repeats { replica, master, entry } => {
                format!(
                    "{} executes {} from its master {}",
                    n(replica),
                    self.tell_replica_entry(&entry),
                    n(master)
                )
            }
            JobDeed::Syncs { replica, master } => {
                format!("{} takes a full copy of {}", n(replica), n(master))
            }
            JobDeed::LinkLost { replica, master } => {
                format!("the replication connection of {} to {} breaks", n(replica), n(master))
            }
            JobDeed::Gets { node, input, is_late } => self.tell_given(s, node, &input, is_late),
            JobDeed::IsHeldUp { node, input } => self.tell_call_to(node, &input) + " is held up",
            JobDeed::IsLost { node, input } => self.tell_call_to(node, &input) + " is lost",
            JobDeed::Command { text, .. } => text,
        }
    }

    /// Adds to the changes of a step how jobs have ended in it, or which assertion has failed.
    pub(crate) fn add_job_ends(
        &self,
        (from, to): (&WorldState, &WorldState),
        what: Move,
        changes: &mut [(String, Vec<Change>)],
    ) {
        let Some(acted) = self.shape.jobs.then(|| self.acted(from, to, what)).flatten() else { return };
        let (outcome, name) = (self.outcome(acted), self.name(acted.actor.at as u8));
        let ends = outcome.jobs.iter().filter_map(|effect| match effect {
            JobEffect::Abort(assertion) => Some(format!("fails the assertion `{assertion}`")),
            JobEffect::Ended { job, end, message } if !outcome.aborts() => {
                let why = self.with_names_in(message.trim());
                let why = if why.is_empty() { why } else { format!(" (\"{why}\")") };
                Some(format!("the job ends as `{}`{why}", end.name(job.stage)))
            }
            _ => None,
        });
        if let Some((_, list)) = changes.iter_mut().find(|(subject, _)| subject == name) {
            let change = |text| Change {
                topic: Topic::Condition,
                name: String::new(),
                before: None,
                after: Some(text),
            };
            list.extend(ends.map(change));
        }
    }

    /// Returns the message that a step delivers: on the connection of a job, on a replication
    /// stream, or as a call.
    pub(crate) fn arrow_of_job(&self, s: &Rest, step: JobStep) -> Option<Arrow> {
        let JobStep::Delivers { connection, end, .. } = step else {
            return match self.deed_of_job_step(s, step)? {
                JobDeed::Repeats { replica, master, .. } => {
                    Some(Arrow { from: master, to: replica, opener: replica, is_migrate: true })
                }
                JobDeed::Gets { node, input, .. } => {
                    let from = (0..self.shape.nodes).find(|&n| Some(node_id(n)) == input.caller())?;
                    Some(Arrow { from, to: node, opener: from, is_migrate: false })
                }
                _ => None,
            };
        };
        let ends = &self.traffic(s).connections[usize::from(connection)].ends;
        let [to, from, opener] = [end, 1 - end, 0].map(|end| ends[usize::from(end)].node);
        Some(Arrow { from, to, opener, is_migrate: true })
    }

    /// Names the slots of a job, if the node has several jobs.
    pub(crate) fn which_job(&self, s: &Rest, node: usize, name: JobName) -> String {
        let jobs = self.jobs_at(s, node);
        let job = jobs.iter().find(|job| job.name == name).filter(|_| jobs.len() > 1);
        job.map_or(String::new(), |job| format!(" ({})", slots(&job.slots)))
    }

    fn tell_change(&self, key: usize, copy: Option<Copy>) -> String {
        format!("{} {}", if copy.is_some() { "SET" } else { "DEL" }, self.key(key as u8))
    }

    pub(crate) fn tell_job_item(&self, item: &JobItem) -> String {
        let message = match item {
            JobItem::Key { key, copy } => return self.tell_change(*key, *copy),
            JobItem::Message(message) => message,
        };
        let word = match message {
            Message::Establish { slots: of, .. } => return format!("ESTABLISH of {}", slots(of)),
            Message::Sync { slots: of, .. } => return format!("SYNC of {}", slots(of)),
            Message::Refused(why) => return format!("the error \"{}\"", self.with_names_in(why)),
            Message::Decided(outcome) => return format!("DECIDED ({})", tell_outcome(*outcome)),
            Message::Established => "+OK",
            Message::Offered => "+OK handover",
            Message::HandOver => "HANDOVER",
            Message::Frozen { .. } => "FROZEN",
            Message::Ack | Message::Applied => "ACK",
            Message::RequestPause => "REQUEST-PAUSE",
            Message::Paused => "PAUSED",
            Message::RequestFailover => "REQUEST-FAILOVER",
            Message::FailoverGranted => "FAILOVER-GRANTED",
            Message::SyncAccepted => "+RDBCHANNELSYNCSLOTS",
            Message::RdbChannel => "RDBCHANNEL",
            Message::SnapshotBegins => "+SLOTSSNAPSHOT",
            Message::StreamEof => "STREAM-EOF",
            Message::SnapshotEof => "SNAPSHOT-EOF",
            Message::Unknown => "an unknown sub-command",
        };
        word.into()
    }

    pub(crate) fn tell_replica_entry(&self, entry: &ReplicaEntry) -> String {
        match entry {
            ReplicaEntry::Key { key, copy } => self.tell_change(*key, *copy),
            ReplicaEntry::Trim(of) => format!("TRIMSLOTS of {}", slots(of)),
            ReplicaEntry::Notice(Notice::Importing { slots: of, .. }) => {
                format!("ESTABLISH of {}", slots(of))
            }
            ReplicaEntry::Notice(Notice::Finished { success: true, .. }) => "FINISH SUCCESS".into(),
            ReplicaEntry::Notice(Notice::Finished { .. }) => "FINISH FAILED".into(),
            ReplicaEntry::Notice(Notice::Handover(terms)) => format!("TERMS of {}", slots(&terms.slots)),
            ReplicaEntry::Notice(Notice::Settled { outcome, .. }) => {
                format!("SETTLED ({})", tell_outcome(*outcome))
            }
            ReplicaEntry::Notice(Notice::Copied(_)) => "COPIED".into(),
            ReplicaEntry::Notice(Notice::View { .. }) => "VIEW".into(),
            ReplicaEntry::Notice(Notice::Task(task)) => format!("ASM-TASK ({})", tell_task(task)),
        }
    }

    /// Returns the facts about the jobs of a node, and about its replication stream.
    pub(crate) fn job_facts(&self, s: &Rest, node: usize) -> Vec<Fact> {
        let facts = self.contents.facts(s.nodes[node].state);
        let mut all = Vec::new();
        let mut add = |name: String, value: String| all.push(Fact { topic: Topic::Condition, name, value });
        for job in facts.state.jobs() {
            let (of, peer) = (slots(&job.slots), job.peer.map(|id| self.named(&id)));
            let name = match (job.role, peer) {
                (Role::Source, Some(peer)) => format!("exporting {of} to {peer}"),
                (Role::Target, Some(peer)) => format!("importing {of} from {peer}"),
                _ => format!("tracking the import of {of}"),
            };
            add(name, format!("`{}`", job.stage.name()));
        }
        for notice in facts.state.job_notices().iter().filter(|_| facts.replica_of.is_some()) {
            if let Notice::Task(task) = notice {
                add("aware of its master's".into(), tell_task(task));
            }
        }
        if facts.writes_paused {
            add(String::new(), "pausing all writes".into());
        }
        let is_cut_off = facts.replica_of.is_some() && self.traffic(s).feeds[node].is_none();
        if self.shape.jobs && !self.shape.streams && is_cut_off && s.nodes[node].life == Life::Up {
            add(String::new(), "without a replication stream".into());
        }
        all.extend(self.record_facts(s, node));
        all
    }

    /// Returns a line for each item on the connection of a job, each call, and each unread entry of a replica.
    pub(crate) fn traffic_under_way(&self, s: &Rest) -> Vec<String> {
        let mut all = Vec::new();
        for connection in &self.traffic(s).connections {
            for (end, other) in [(1, 0), (0, 1)].map(|(a, b)| (&connection.ends[a], &connection.ends[b])) {
                let place = format!(
                    "on the job's connection from {} to {}",
                    self.name(other.node as u8),
                    self.name(end.node as u8)
                );
                all.extend(
                    end.inbox
                        .iter()
                        .map(|item| format!("{place}: {}", self.tell_job_item(&item.described()))),
                );
            }
        }
        for (_, call) in &self.traffic(s).calls {
            if let ForJobs::Input(input) = self.contents.job_inputs.get(call.input()) {
                all.push(format!("on the bus: {}", self.tell_call_to(call.node.into(), input)));
            }
        }
        for (from, to, ack) in self.acks_under_way(s) {
            all.push(format!(
                "on the replication connection from {} to {}: {ack}",
                self.name(from),
                self.name(to)
            ));
        }
        for (replica, feed) in (0..).zip(&self.traffic(s).feeds) {
            let Some(feed) = feed.as_ref().filter(|_| self.shape.jobs) else { continue };
            let place = format!(
                "on the replication stream from {} to {}",
                self.name(feed.source as u8),
                self.name(replica)
            );
            all.extend(feed.unread.iter().filter_map(|entry| {
                Some(format!("{place}: {}", self.tell_replica_entry(&self.described(s, entry)?)))
            }));
        }
        all
    }
}

pub(super) fn tell_outcome(outcome: Outcome) -> String {
    match outcome {
        Outcome::Stayed => "stay".into(),
        Outcome::Moved(epoch) => format!("move at epoch {epoch}"),
    }
}

fn tell_task(task: &Task) -> String {
    let what = if task.role == Role::Source { "export" } else { "import" };
    let state = match task.end {
        None => "running",
        Some(End::Success) => "completed",
        Some(End::Failed | End::Cancelled) => "failed",
    };
    format!("{state} {what} of {}", slots(&task.slots))
}

/// Returns `slot 1` or `slots 1-2`.
pub(super) fn slots(set: &SlotSet) -> String {
    format!("slot{} {}", if set.len() == 1 { "" } else { "s" }, format!("{set:?}").trim_matches(['{', '}']))
}
