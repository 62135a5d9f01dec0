//! What `reshard`, `rebalance` and `fix` do about jobs of an atomic migration that they find.

use std::time::Duration;

use super::atomic::Migration;
use crate::admin::manager::jobs::{self, Job, Jobs};
use crate::admin::manager::{Console, Survey, accepted, counted, within};
use crate::admin::{Result, failed};

/// How long jobs may take to end after a cancel. The pause of a source lasts 10 s by default.
const END_LIMIT: Duration = Duration::from_secs(30);

/// Waits for the jobs that are under way, before slots are moved. Returns whether there were any.
///
/// # Errors
/// When the operator does not want to wait, or a job fails.
pub(super) fn wait_for(
    console: &mut dyn Console,
    survey: &mut Survey,
    yes: bool,
    stall_time: Duration,
) -> Result<bool> {
    let jobs = Jobs::read_once(survey)?;
    jobs.report(console, survey);
    remove_left_overs(console, survey, &jobs);
    let count = jobs.under_way().count();
    if count == 0 {
        return Ok(false);
    }
    console.step(format_args!(
        "{} must end first. A job that does not advance is cancelled.",
        counted(count, "job")
    ));
    if !accepted(console, yes, "Do you want to wait for these jobs (yes/no)? ")? {
        return Err(failed("an atomic migration is under way: nothing was done"));
    }
    for job in jobs.under_way() {
        Migration::new(console, survey, stall_time).wait_for(job)?;
    }
    Ok(true)
}

/// Cancels the jobs that are stuck, or with `take_back` all that are under way. Returns the jobs after
/// that, and whether any was cancelled.
///
/// # Errors
/// When a master does not answer, or a question is not answered.
pub(super) fn cancel(
    console: &mut dyn Console,
    survey: &mut Survey,
    yes: bool,
    take_back: bool,
) -> Result<(Jobs, bool)> {
    let mut jobs = Jobs::read(survey)?;
    jobs.report(console, survey);
    let doomed: Vec<Job> = jobs.under_way().filter(|job| take_back || job.is_stuck()).cloned().collect();
    let question = || {
        format!(
            "Cancel {}? The slots stay with their owners. (type 'yes' to accept): ",
            counted(doomed.len(), "job")
        )
    };
    let cancels = !doomed.is_empty() && accepted(console, yes, &question())?;
    if cancels {
        let (ids, mut ending): (Vec<&str>, Vec<&str>) =
            (doomed.iter().map(|job| &*job.id).collect(), Vec::new());
        for (job, from) in doomed.iter().filter_map(|job| Some((job, job.from?))) {
            console.step(format_args!("Cancelling job {}", job.id));
            match jobs::cancel(survey, job.atomic, (from, job.to), &job.id, &ids) {
                Ok(_) => ending.push(&job.id),
                Err(e) => console.warn(format_args!("It cannot be cancelled without a risk: {e}.")),
            }
        }
        within(END_LIMIT, || {
            jobs = Jobs::read_once(survey)?;
            Ok(!jobs
                .all
                .iter()
                .any(|job| ending.contains(&&*job.id) && job.records.iter().any(|r| r.is_live())))
        })?;
    }
    remove_left_overs(console, survey, &jobs);
    Ok((jobs, cancels))
}

/// Removes the failed exports of Redis, because their sources refuse SETSLOT.
fn remove_left_overs(console: &mut dyn Console, survey: &mut Survey, jobs: &Jobs) {
    for (job, from) in
        jobs.all.iter().filter(|job| job.is_left_over()).filter_map(|job| Some((job, job.from?)))
    {
        console.step(format_args!("Removing the failed job {} from {}", job.id, survey.called(&from)));
        if let Err(e) = jobs::remove_left_over(survey, &from, &job.id) {
            console.warn(format_args!("It stays: {e}."));
        }
    }
}
