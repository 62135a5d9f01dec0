//! Joins the records of all nodes to jobs, and decides which jobs run, are stuck or have failed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use slotproof_model::recipe::Atomic;
use slotproof_model::{NodeId, SlotSet};

use super::record::{Phase, Record};
use crate::admin::manager::{Survey, counted, ranges_text};

/// A Redis import counts as stuck after this number of failed attempts.
pub(crate) const MAX_ATTEMPTS: u64 = 3;
/// How long a job may stay in a state in which it copies no keys, and in one that blocks writes.
pub(super) const WAIT_LIMIT: Duration = Duration::from_secs(30);
const PAUSE_LIMIT: Duration = Duration::from_secs(5);
/// How long a Valkey target may send no ACK. It sends one each second.
const ACK_LIMIT: Duration = Duration::from_secs(15);
/// How long a job that has ended is reported.
const RECENT: Duration = Duration::from_secs(24 * 60 * 60);

/// What has become of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Running,
    /// It has not ended and does not advance, for this reason.
    Stuck(String),
    /// It has failed, and its slots have not moved since.
    Failed,
    /// It was cancelled, and its slots have not moved since.
    Cancelled,
    /// The target has taken the slots, but the source has ended the job in another way. So it may have
    /// accepted writes that the target did not get (H03).
    Unconfirmed,
}

/// One atomic migration, as all nodes describe it.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) id: String,
    pub(crate) atomic: Atomic,
    pub(crate) slots: SlotSet,
    /// The source, unless only replicas of the target know the job.
    pub(crate) from: Option<NodeId>,
    pub(crate) to: NodeId,
    /// The records of the source, of the target and of its replicas, as far as they have one.
    pub(crate) records: Vec<Record>,
    pub(crate) status: Status,
}

impl Job {
    /// Returns the record of the source.
    pub(crate) fn export(&self) -> Option<&Record> {
        self.records.iter().find(|r| !r.is_import && Some(r.at) == self.from)
    }

    /// Returns the record of the target.
    pub(crate) fn import(&self) -> Option<&Record> {
        self.records.iter().find(|r| r.is_import && r.sides.is_some())
    }

    fn live_sides(&self) -> impl Iterator<Item = &Record> {
        self.export().into_iter().chain(self.import()).filter(|r| r.is_live())
    }

    /// Whether its source or its target still works on it.
    pub(crate) fn is_under_way(&self) -> bool {
        self.live_sides().next().is_some()
    }

    /// Whether this master is its source or its target.
    pub(crate) fn concerns(&self, master: NodeId) -> bool {
        self.to == master || self.from == Some(master)
    }

    pub(crate) fn is_stuck(&self) -> bool {
        matches!(self.status, Status::Stuck(_))
    }

    /// Whether only a failed export of Redis is left of it, which blocks SETSLOT.
    pub(crate) fn is_left_over(&self) -> bool {
        !self.is_under_way() && self.export().is_some_and(Record::is_left_over)
    }

    /// Whether it stays in the way of other changes until someone acts.
    pub(crate) fn needs_repair(&self) -> bool {
        self.is_stuck() || self.is_left_over()
    }

    /// Describes the job as a sentence without its full stop.
    pub(crate) fn sentence(&self, survey: &Survey) -> String {
        let from = self.from.map_or(String::new(), |from| format!(" from {}", called(survey, &from)));
        let status = match &self.status {
            Status::Running => {
                format!("is {}", self.live_sides().map(|r| r.phase).min().unwrap_or(Phase::Unknown).doing())
            }
            Status::Stuck(why) => format!("is stuck: {why}"),
            Status::Failed if self.is_left_over() => {
                "has failed, and its source refuses CLUSTER SETSLOT for them until it is cancelled there"
                    .into()
            }
            Status::Failed => "has failed".into(),
            Status::Cancelled => "was cancelled".into(),
            Status::Unconfirmed => "has moved them without the confirmation of its source".into(),
        };
        let is_shown = |r: &&Record| r.sides.is_some() || self.import().is_none() || self.is_stuck();
        format!(
            "job {} for {}{from} to {} {status} ({})",
            self.id,
            shown(&self.slots),
            called(survey, &self.to),
            said(survey, self.records.iter().filter(is_shown))
        )
    }

    /// Returns why a job that is under way does not advance. `read` are the nodes whose jobs are known.
    fn obstacle(&self, survey: &Survey, read: &BTreeSet<NodeId>) -> Option<String> {
        let phase = self.live_sides().map(|r| r.phase).min()?;
        if self.atomic == Atomic::HandOver {
            return self.undecided(phase);
        }
        let sides = [(self.from?, self.export()), (self.to, self.import())];
        if let Some((silent, _)) = sides.iter().find(|(id, _)| survey.member(id).is_none()) {
            return Some(format!("{} does not answer", called(survey, silent)));
        }
        if let Some(import) = self.import().filter(|r| r.is_live()) {
            let failures = import.retries.saturating_add(u64::from(import.phase == Phase::Failed));
            let is_copying = (Phase::Copying..Phase::Done).contains(&import.phase);
            if failures >= MAX_ATTEMPTS || failures > 0 && !is_copying {
                let attempts = counted(usize::try_from(failures).unwrap_or(usize::MAX), "failed attempt");
                return Some(format!("the target retries forever, after {attempts}"));
            }
        }
        let has_left = |(id, record): &&(NodeId, Option<&Record>)| {
            read.contains(id) && record.is_none_or(|r| !r.is_live() && r.phase != Phase::Done)
        };
        if let Some((id, _)) = sides.iter().find(has_left).filter(|_| phase != Phase::Starting) {
            return Some(format!("it has ended at {}", survey.called(id)));
        }
        let unheard = self.export().filter(|r| r.is_live()).and_then(|r| r.unheard);
        if let Some(time) = unheard.filter(|time| *time > ACK_LIMIT) {
            return Some(format!("the source has not heard of the target for {} s", time.as_secs()));
        }
        let limit = match phase {
            Phase::Starting | Phase::CatchingUp => WAIT_LIMIT,
            Phase::HandingOver => PAUSE_LIMIT,
            _ => return None,
        };
        let unchanged = self.live_sides().map(|r| r.unchanged).min().flatten()?;
        (unchanged > limit).then(|| format!("it has been {} for {} s", phase.doing(), unchanged.as_secs()))
    }

    /// Returns why a hand-over is stuck. Its nodes end it by themselves if one of them fails, so only
    /// the time shows that they cannot. The target's shard may take any time to save the keys.
    fn undecided(&self, phase: Phase) -> Option<String> {
        let unchanged = self.live_sides().map(|r| r.unchanged).min().flatten()?;
        let waits = format!("it has been {} for {} s", phase.doing(), unchanged.as_secs());
        match phase {
            _ if unchanged <= WAIT_LIMIT => None,
            Phase::CatchingUp if self.records.iter().any(|r| r.is_import && r.saves) => None,
            Phase::Starting | Phase::CatchingUp => Some(waits),
            Phase::HandingOver => Some(format!(
                "{waits}. A majority of its voters must decide, and the target's shard must run: start the \
                 nodes that are down. If they have failed permanently, send CLUSTER CANCELSLOTMIGRATIONS \
                 FORCE to its masters"
            )),
            _ => None,
        }
    }

    /// Returns what has become of the job, or `None` if there is nothing to report.
    fn judged(&self, survey: &Survey, read: &BTreeSet<NodeId>, all: &Grouped<'_>) -> Option<Status> {
        if self.awaits_second_copy(all) {
            return Some(Status::Running);
        }
        if self.is_under_way() {
            return Some(self.obstacle(survey, read).map_or(Status::Running, Status::Stuck));
        }
        if let Some(tracker) = self.records.iter().find(|r| r.is_live()) {
            let master = master_of(survey, tracker.at);
            let why = match survey.member(&master) {
                None => "does not answer",
                Some(_) if read.contains(&master) => "does not run it",
                Some(_) => return Some(Status::Running),
            };
            let replica = survey.called(&tracker.at);
            return Some(Status::Stuck(format!(
                "the replica {replica} waits for the end of the job, and its master {why}"
            )));
        }
        let is_recent = self.records.iter().any(|r| r.unchanged.is_none_or(|time| time < RECENT));
        let (export, import) = (self.export().map(|r| r.phase), self.import());
        if self.records.iter().any(|r| r.is_import && r.phase == Phase::Done) {
            // The source of a hand-over accepts no write before it knows the decision.
            let may_lose = is_recent && self.atomic != Atomic::HandOver;
            return export.filter(|phase| may_lose && *phase != Phase::Done).map(|_| Status::Unconfirmed);
        }
        if self.is_left_over() {
            return Some(Status::Failed);
        }
        if !is_recent || export == Some(Phase::Done) || self.is_made_good(survey, all) {
            return None;
        }
        // A cancel is the only end of a Redis import that fails again and again.
        let is_cancelled = match import {
            Some(import) if import.phase == Phase::Cancelled => import.retries == 0,
            _ => export == Some(Phase::Cancelled),
        };
        Some(if is_cancelled { Status::Cancelled } else { Status::Failed })
    }

    /// Whether it is a hand-over whose source waits while another job brings the keys to the target again.
    fn awaits_second_copy(&self, all: &Grouped<'_>) -> bool {
        self.atomic == Atomic::HandOver
            && self.export().is_some_and(|export| export.phase == Phase::HandingOver)
            && all.values().flatten().any(|r| r.id != self.id && r.imports(&self.slots))
    }

    /// Whether each slot of a failed job has left its source since, or a later job has taken it on.
    fn is_made_good(&self, survey: &Survey, all: &Grouped<'_>) -> bool {
        let slots_of = |id| survey.member(&master_of(survey, id)).map(|master| &master.slots);
        let (source, target) = (self.from.and_then(slots_of), slots_of(self.to));
        let mut left = self.slots.clone();
        for slot in self.slots.iter() {
            if source.is_some_and(|own| !own.contains(slot)) || target.is_some_and(|own| own.contains(slot)) {
                left.remove(slot);
            }
        }
        let created_ms = self.records.iter().map(|r| r.created_ms).min().unwrap_or(0);
        // Valkey gives times in seconds. Of two jobs in one second, the one back to the source is older.
        let is_later = |r: &&&Record| {
            r.id != self.id
                && (r.is_live() || r.phase == Phase::Done)
                && r.created_ms >= created_ms
                && r.sides.is_some_and(|(_, to)| Some(to) != self.from)
        };
        for later in all.values().flatten().filter(is_later) {
            if left.is_empty() {
                break;
            }
            later.slots().iter().for_each(|slot| _ = left.remove(slot));
        }
        left.is_empty()
    }
}

/// The records of all nodes, by the names of their jobs.
type Grouped<'a> = BTreeMap<&'a str, Vec<&'a Record>>;

/// Returns the jobs that are worth a report, the oldest first. `read` are the nodes that have listed
/// their jobs.
pub(crate) fn judge<'a>(
    survey: &Survey,
    records: impl Iterator<Item = &'a Record>,
    read: &BTreeSet<NodeId>,
) -> Vec<Job> {
    let mut all = Grouped::new();
    records.for_each(|record| all.entry(&record.id).or_default().push(record));
    let unfinished = all.values().filter(|records| records.iter().any(|r| r.phase != Phase::Done));
    let mut jobs: Vec<Job> = unfinished
        .filter_map(|records| {
            let mut records: Vec<Record> = records.iter().copied().cloned().collect();
            records.sort_by_key(|r| (r.is_import, r.sides.is_none()));
            // The target names the source of its last attempt.
            let named = records.iter().rev().find(|r| r.sides.is_some()).or(records.first())?;
            let mut job = Job {
                id: named.id.clone(),
                atomic: records.iter().map(|r| r.atomic).max().unwrap_or(named.atomic),
                slots: named.slots(),
                from: named.sides.map(|(from, _)| from),
                to: named.sides.map_or_else(|| master_of(survey, named.at), |(_, to)| to),
                records,
                status: Status::Running,
            };
            job.status = job.judged(survey, read, &all)?;
            Some(job)
        })
        .collect();
    jobs.sort_by_key(|job| job.records.iter().map(|r| r.created_ms).min());
    jobs
}

/// Returns the master of a node that is a replica, and otherwise the node.
fn master_of(survey: &Survey, id: NodeId) -> NodeId {
    survey.member(&id).and_then(|member| member.master).unwrap_or(id)
}

/// Returns the address of a node, also of one that does not answer.
pub(crate) fn called(survey: &Survey, id: &NodeId) -> String {
    survey.absent.iter().find(|a| a.id == *id).map_or_else(|| survey.called(id), |a| a.address.clone())
}

/// Returns the text of a node with an address behind each name of a node.
pub(crate) fn with_addresses(survey: &Survey, text: &str) -> String {
    let word = |word: &str| match word.parse::<NodeId>().map(|id| called(survey, &id)) {
        Ok(address) if address != word => format!("{word} ({address})"),
        _ => word.to_string(),
    };
    text.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// Returns what these nodes say about a job, as a part of a sentence.
fn said<'a>(survey: &Survey, records: impl Iterator<Item = &'a Record>) -> String {
    let one = |r: &Record| {
        let role = match (r.is_import, r.sides) {
            (false, _) => "source",
            (true, Some(_)) => "target",
            (true, None) => "replica",
        };
        format!("{role} {}: {}", called(survey, &r.at), with_addresses(survey, &r.said()))
    };
    records.map(one).collect::<Vec<_>>().join("; ")
}

/// Names slots in a sentence. Many ranges are left out.
pub(crate) fn shown(slots: &SlotSet) -> String {
    const MAX_RANGES: usize = 8;
    let text = ranges_text(slots);
    let first: Vec<&str> = text.split(',').take(MAX_RANGES).collect();
    let more = if slots.ranges().count() > MAX_RANGES { ",..." } else { "" };
    format!("{} {}{more}", counted(slots.len(), "slot"), first.join(","))
}
