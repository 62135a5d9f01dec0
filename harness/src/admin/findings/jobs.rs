//! Turns the jobs of atomic migrations into findings. A job that runs or was cancelled is none.

use super::{Findings, Kind};
use crate::admin::manager::Survey;
use crate::admin::manager::jobs::{Jobs, Status};

/// Adds a finding for each of these jobs that is stuck or has failed, the newest first.
pub(crate) fn examine(survey: &Survey, jobs: &Jobs, found: &mut Findings) {
    for job in jobs.all.iter().rev() {
        let kind = match job.status {
            Status::Running | Status::Cancelled => continue,
            Status::Stuck(_) => Kind::StuckMigration,
            Status::Failed => Kind::FailedMigration,
            Status::Unconfirmed => Kind::UnconfirmedMigration,
        };
        found.add(kind, &Vec::from_iter(job.from.into_iter().chain([job.to])), job.sentence(survey));
    }
}
