//! The commands that read a cluster without changing anything: `audit`, `check` and `info`. An audit reports
//! all faults, and the risks that would make a failure worse.
//!
//! A node that does not answer in time is a finding. There is no report only if the first node does
//! not answer.

pub(crate) mod check;
pub(crate) mod cure;
mod migrations;
mod report;
mod saved;
pub(crate) mod verdict;

use std::time::{Duration, Instant};

pub use check::{check, info};
pub use migrations::{Migration, MigrationStatus};
pub use report::{Group, Report};
pub use saved::audit_saved;

use crate::admin::client::Access;
pub use crate::admin::findings::{About, Action, Finding, Kind, Level, Remedy, Severity, kinds};
use crate::admin::findings::{
    Findings, addresses, jobs, linearizable, nodes, replicas, shards, versions, views,
};
use crate::admin::manager::jobs::Jobs;
use crate::admin::manager::{AGREEMENT, Survey};
use crate::admin::{Result, readiness};

/// The pause between two readings of a cluster that has faults.
const PAUSE: Duration = Duration::from_secs(1);

/// Audits the cluster of the node at `entry` (`host:port`).
///
/// Many faults are normal for a moment: changes reach one node after the other, and a replica is
/// always slightly behind its master. So a cluster with faults is read again for up to three
/// seconds, and the last reading counts.
///
/// # Errors
/// When that node cannot be asked.
pub fn audit(entry: &str, access: &Access) -> Result<Report> {
    let until = Instant::now() + AGREEMENT;
    loop {
        let (report, is_urgent) = look(entry, access)?;
        if is_urgent || report.findings.iter().all(|f| f.level != Level::Fault) || Instant::now() >= until {
            return Ok(report);
        }
        std::thread::park_timeout(PAUSE);
    }
}

/// Also returns whether a replica is about to lose a last copy. A later reading would find it empty
/// like its master, and report nothing.
fn look(entry: &str, access: &Access) -> Result<(Report, bool)> {
    let mut survey = Survey::take(entry, access)?;
    survey.read_all();
    let (mut found, jobs) = (examine(&survey), Jobs::of(&survey));
    jobs::examine(&survey, &jobs, &mut found);
    addresses::examine(&survey, &mut found);
    readiness::of_shards(&survey, &mut found);
    for member in &survey.members {
        found
            .all
            .extend(member.reading().into_iter().flat_map(|it| replicas::followers(&survey, member.id, it)));
    }
    found.all.extend(replicas::last_copies(&survey));
    let is_urgent = found.has(Kind::CopyAtStake);
    let migrations = jobs.all.iter().rev().take(report::MAX_DETAILS).map(|job| Migration::of(&survey, job));
    Ok((Report { migrations: migrations.collect(), ..Report::new(&survey, found) }, is_urgent))
}

/// Derives the findings for which no node has to be asked again.
fn examine(survey: &Survey) -> Findings {
    let mut found = Findings::of_slots(survey);
    found.all.extend(Findings::of_keys(survey).all);
    let all = [views::examine, nodes::examine, shards::examine, linearizable::examine, versions::examine];
    all.iter().for_each(|examine| examine(survey, &mut found));
    found
}
