//! What the jobs and the records of a node wait for at the node itself, above all for its data files.
//!
//! A real node also waits until replicas and target nearly have all writes. That only keeps the freeze
//! short, so nothing waits for it here.

use serde::{Deserialize, Serialize};

use super::stream::Streaming;
use crate::check::environment::host::{Host, Keys};
use crate::check::scenario::DataFiles;
use crate::config::Config;
use crate::migration::{Handover, Job, JobInput, JobName, Stage, Wait};
use crate::types::id::NodeId;

/// Stands for the data of the moment at which a job has entered a stage, or without one, at which its
/// record was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Barrier {
    pub(super) job: JobName,
    pub(super) stage: Option<Stage>,
    /// Whether that data is durable.
    is_reached: bool,
}

impl<K: Keys, H: Host<K>> Waiting<K> for H {}

pub(crate) trait Waiting<K: Keys>: Streaming<K> {
    /// Sets the barriers that a running node needs, and notes which ones its files have reached. The host
    /// calls this after each change of the core, the data or the files.
    fn watch_files(&self, s: &mut Self::State, node: usize) {
        let (core, Some(files)) = (self.core(s, node), &self.data(s, node).files) else { return };
        let of_jobs =
            core.jobs().iter().filter(|job| waits_for_files(job)).map(|job| (job.name, Some(job.stage)));
        let closed = core.handovers().iter().filter(|it| is_closed(it) && self.has_caught_up(s, node));
        let barrier = |(job, stage)| {
            let has_all = || match self.kind_of_files(s) {
                DataFiles::AppendOnly => {
                    !files.is_rewriting && files.buffered.is_none() && files.durable == files.written
                }
                _ => match files.journal_for(job, stage) {
                    // The fsyncs before the freeze only keep it short.
                    Some(journal) => journal.is_durable || stage == Some(Stage::CatchingUp),
                    None => files.durable == self.current_file(s, node, core.job_notices()),
                },
            };
            Barrier { job, stage, is_reached: self.is_in_files(s, node, job, stage) || has_all() }
        };
        let barriers: Vec<Barrier> =
            of_jobs.chain(closed.map(|it| (it.terms().job, None))).map(barrier).collect();
        let mut journals = files.journals.clone();
        journals.retain(|it| it.whole.is_none() || core.needs_journal(&it.job));
        if (&barriers, &journals) != (&files.barriers, &files.journals) {
            self.change_files(s, node, |files| (files.barriers, files.journals) = (barriers, journals));
        }
    }

    /// Returns whether a node is a master, or has all that its master had when it connected.
    fn has_caught_up(&self, s: &Self::State, node: usize) -> bool {
        self.data(s, node).master.is_none() || self.online(s, node).is_some_and(|feed| feed.missed == 0)
    }

    fn is_in_files(&self, s: &Self::State, node: usize, job: JobName, stage: Option<Stage>) -> bool {
        let reached = Barrier { job, stage, is_reached: true };
        self.data(s, node).files.as_ref().is_none_or(|files| files.barriers.contains(&reached))
    }

    /// Returns whether a node has begun a snapshot or a rewrite, which ends sooner or later.
    fn must_save(&self, s: &Self::State, node: usize) -> bool {
        let (data, has_snapshots) = (self.data(s, node), self.kind_of_files(s) == DataFiles::Snapshot);
        let Some(files) = data.files.as_ref().filter(|_| !data.is_loading()) else { return false };
        let waits = |it: &Barrier| !it.is_reached && files.journal_for(it.job, it.stage).is_none();
        files.is_rewriting || has_snapshots && files.barriers.iter().any(waits)
    }

    /// Returns the input that ends the wait of a job, if it can end now.
    fn end_of_wait(&self, s: &Self::State, node: usize, job: &Job) -> Option<JobInput> {
        if job.waits_for()? == Wait::Voters {
            let all = (0..self.node_count(s)).map(|it| (self.core(s, it).me(), self.config(s, it)));
            return Some(voters(job, all));
        }
        let is_over = !waits_for_files(job) || self.is_in_files(s, node, job.name, Some(job.stage));
        is_over.then_some(JobInput::Proceed(job.name))
    }

    /// Returns the inputs that ask whether records can go. They leave out those that a start would need.
    fn tidying(&self, s: &Self::State, node: usize) -> Vec<JobInput> {
        if !self.has_histories(s) {
            return vec![JobInput::Tidy];
        }
        let is_ready = |it: &&Handover| {
            !is_closed(it) || self.has_caught_up(s, node) && self.is_in_files(s, node, it.terms().job, None)
        };
        let records = self.core(s, node).handovers();
        match records.iter().all(|it| is_ready(&it)) {
            true => vec![JobInput::Tidy],
            false => records.iter().filter(is_ready).map(|it| JobInput::TidyUp(it.terms().job)).collect(),
        }
    }
}

/// Returns the input that tells a job which of these nodes can vote in a hand-over.
pub(crate) fn voters<'a>(job: &Job, nodes: impl Iterator<Item = (NodeId, &'a Config)>) -> JobInput {
    let able = nodes.filter(|(_, config)| config.rules.hands_over);
    JobInput::Voters { job: job.name, able: able.map(|(id, _)| id).collect() }
}

fn waits_for_files(job: &Job) -> bool {
    matches!(job.waits_for(), Some(Wait::Durable | Wait::CaughtUp))
}

fn is_closed(record: &Handover) -> bool {
    record.side().is_some() && !record.is_open()
}
