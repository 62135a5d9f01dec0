//! Examines the jobs of atomic migrations. A job that runs is no finding, so an [`Audit`] lists it
//! beside the findings.

use std::fmt;

use serde::Serialize;

use super::facts::AllFacts;
use super::kind::Further;
use super::report::{Detail, Findings, MAX_DETAILS, MAX_SHOWN, Report};
use crate::admin::manager::Survey;
use crate::admin::manager::jobs::{Job, Status, called, judge};

/// The result of an audit, with what it has seen beside the findings.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Audit {
    /// The findings.
    #[serde(flatten)]
    pub report: Report,
    /// The jobs that are under way, and those that have ended without success and still matter. The
    /// newest 1000 are kept.
    pub migrations: Vec<Migration>,
    /// What could not be checked because a job is under way or a node does not show it, one sentence each.
    pub not_checked: Vec<String>,
    /// Those of these sentences whose cause is a refused request.
    #[serde(skip)]
    pub(crate) unanswered: Vec<String>,
    /// What saved views cannot tell, such as the number of keys. It is empty for a live cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cannot_tell: Vec<String>,
}

/// One job of an atomic migration.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Migration {
    /// The name that the servers have given it.
    pub id: String,
    /// What has become of it.
    pub status: MigrationStatus,
    /// The address of the source. Replicas of the target do not know it.
    pub source: Option<String>,
    /// The address of the target.
    pub target: String,
    /// The first and the last slot of each range.
    pub slots: Vec<[u16; 2]>,
    /// Its description, with the state and the reason that each side gives.
    pub text: String,
}

/// What has become of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum MigrationStatus {
    /// It advances.
    Running,
    /// It has not ended, and does not advance.
    Stuck,
    /// It has failed, and its slots have not moved since.
    Failed,
    /// It was cancelled, and its slots have not moved since.
    Cancelled,
    /// The target has taken the slots after the source had given the job up.
    Unconfirmed,
}

/// Adds the findings about jobs, and returns the jobs.
pub(super) fn examine(survey: &Survey, facts: &AllFacts, findings: &mut Findings) -> Vec<Migration> {
    let read = facts.iter().filter(|(_, facts)| facts.jobs.is_some()).map(|(id, _)| *id).collect();
    let jobs = judge(survey, facts.values().flat_map(|facts| facts.jobs.iter().flatten()), &read);
    let mut all = Vec::new();
    for job in jobs.iter().rev() {
        let (status, kind) = match job.status {
            Status::Running => (MigrationStatus::Running, None),
            Status::Cancelled => (MigrationStatus::Cancelled, None),
            Status::Stuck(_) => (MigrationStatus::Stuck, Some(Further::StuckMigration)),
            Status::Failed => (MigrationStatus::Failed, Some(Further::FailedMigration)),
            Status::Unconfirmed => (MigrationStatus::Unconfirmed, Some(Further::UnconfirmedMigration)),
        };
        let it = Migration::of(survey, job, status);
        if let Some(kind) = kind {
            let nodes = it.source.iter().chain([&it.target]).cloned().collect();
            findings.add(kind, Detail { nodes, text: it.text.clone(), ..Detail::default() });
        }
        if all.len() < MAX_DETAILS {
            all.push(it);
        }
    }
    all
}

impl Migration {
    fn of(survey: &Survey, job: &Job, status: MigrationStatus) -> Self {
        Self {
            id: job.id.clone(),
            status,
            source: job.from.map(|from| called(survey, &from)),
            target: called(survey, &job.to),
            slots: job.slots.ranges().map(|(first, last)| [first.into(), last.into()]).collect(),
            text: job.sentence(survey),
        }
    }
}

impl fmt::Display for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_no_finding =
            |it: &&Migration| matches!(it.status, MigrationStatus::Running | MigrationStatus::Cancelled);
        let jobs: Vec<&Migration> = self.migrations.iter().filter(is_no_finding).collect();
        let mut notes: Vec<String> =
            jobs.iter().take(MAX_SHOWN).map(|it| format!("Atomic migration: {}.", it.text)).collect();
        if jobs.len() > MAX_SHOWN {
            notes.push(format!("Atomic migration: {} more; --json shows them.", jobs.len() - MAX_SHOWN));
        }
        notes.extend(self.not_checked.iter().map(|text| format!("Not checked: {text}.")));
        self.report.write(f, &notes, &self.cannot_tell)
    }
}
