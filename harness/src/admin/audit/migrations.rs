//! Lists the jobs of atomic migrations in a report. A job that runs is no finding.

use serde::Serialize;

use crate::admin::manager::Survey;
use crate::admin::manager::jobs::{Job, Status, called};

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

impl Migration {
    pub(super) fn of(survey: &Survey, job: &Job) -> Self {
        Self {
            id: job.id.clone(),
            status: match job.status {
                Status::Running => MigrationStatus::Running,
                Status::Stuck(_) => MigrationStatus::Stuck,
                Status::Failed => MigrationStatus::Failed,
                Status::Cancelled => MigrationStatus::Cancelled,
                Status::Unconfirmed => MigrationStatus::Unconfirmed,
            },
            source: job.from.map(|from| called(survey, &from)),
            target: called(survey, &job.to),
            slots: job.slots.ranges().map(|(first, last)| [first.into(), last.into()]).collect(),
            text: job.sentence(survey),
        }
    }
}
