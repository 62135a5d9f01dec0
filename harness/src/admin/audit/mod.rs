//! Reads the state of every node of a cluster without changing anything. Reports faults, and risks
//! that would make a failure worse.
//!
//! A node that does not answer in time is a finding. There is no report only if the first node does
//! not answer.

mod addresses;
pub(crate) mod cure;
mod facts;
mod kind;
mod linearizable;
mod meanings;
mod migrations;
mod ready;
mod remedy;
mod report;
mod saved;
mod severity;
mod shards;
mod slots;
pub(crate) mod spread;
pub(crate) mod verdict;
pub(crate) mod versions;
mod views;

use std::time::{Duration, Instant};

use slotproof_model::recipe::LastCopy;

pub(crate) use addresses::has_outdated_address;
pub use kind::{About, Kind, Level, kinds};
pub use migrations::{Audit, Migration, MigrationStatus};
pub use remedy::{Action, Remedy};
pub use report::{Detail, Finding, Report};
pub use saved::audit_saved;
pub use severity::Severity;

use crate::admin::Result;
use crate::admin::client::Access;
use crate::admin::manager::{AGREEMENT, Survey, followers, replicas};
use facts::Facts;
use kind::Further;
use report::Findings;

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
    audit_with_migrations(entry, access).map(|audit| audit.report)
}

/// Like [`audit`]. Also returns the jobs of atomic migrations, of which those that run are no findings.
///
/// # Errors
/// As [`audit`].
pub fn audit_with_migrations(entry: &str, access: &Access) -> Result<Audit> {
    let until = Instant::now() + AGREEMENT;
    loop {
        let (audit, is_urgent) = look(entry, access)?;
        if is_urgent
            || audit.report.findings.iter().all(|f| f.level != Level::Fault)
            || Instant::now() >= until
        {
            return Ok(audit);
        }
        std::thread::park_timeout(PAUSE);
    }
}

/// Also returns whether a replica is about to lose a last copy. A later reading would find it empty
/// like its master, and report nothing.
fn look(entry: &str, access: &Access) -> Result<(Audit, bool)> {
    let mut survey = Survey::take(entry, access)?;
    let facts = Facts::read_all(&mut survey);
    let health = slots::health(&survey, &facts);
    let mut findings = Findings::default();
    views::examine(&survey, &health, &mut findings);
    slots::examine(&survey, &health, &facts, &mut findings);
    shards::examine(&survey, &health, &facts, &mut findings);
    linearizable::examine(&survey, &facts, &mut findings);
    addresses::examine(&survey, &facts, &mut findings);
    versions::examine(&survey, &facts, &mut findings);
    let migrations = migrations::examine(&survey, &facts, &mut findings);
    for absent in &survey.absent {
        if absent.why.outsider().is_some() {
            findings.add(Further::NodeStaysOut, Detail::at(&[&absent.address], absent.why.to_string()));
            continue;
        }
        let role = if absent.is_master { "master" } else { "replica" };
        let mut text = format!(
            "the {role} {} does not answer: {}",
            absent.id,
            absent.why.to_string().trim_end_matches('.')
        );
        if ["WRONGPASS", "NOAUTH"].iter().any(|code| absent.why.has_code(code)) {
            text += ". It runs, and refuses this login: give each node the same user and password";
        } else if !survey.is_suspected(&absent.id) {
            text += ". No node suspects it. Unless it has only just crashed, it runs and clients are sent \
                     to an address that does not answer: see its cluster-announce-ip and \
                     cluster-announce-port";
        }
        findings.add(Kind::UnreachableNode, Detail::at(&[&absent.address], text));
    }
    let mut not_checked: Vec<String> = facts.values().filter_map(|facts| facts.not_checked.clone()).collect();
    let unanswered = ready::examine(&survey, &mut findings);
    not_checked.extend_from_slice(&unanswered);
    for (id, told) in &facts {
        for follower in followers::find(&survey, *id, &told.reading) {
            match follower.is_node {
                true => {
                    findings.add(Further::ForgottenReplica, Detail::at(&[&follower.address], follower.text))
                }
                false => not_checked.push(follower.text),
            }
        }
    }
    let mut is_urgent = false;
    for survivor in replicas::survivors(&survey, |id| Some(&facts.get(id)?.reading)) {
        is_urgent |= survivor.sign == LastCopy::FewerKeys;
        findings.add(Further::LastCopy, Detail::at(&[&survey.called(&survivor.replica)], survivor.text));
    }
    let report = Report::new(&survey, &facts, findings);
    Ok((Audit { report, migrations, not_checked, unanswered, cannot_tell: Vec::new() }, is_urgent))
}
