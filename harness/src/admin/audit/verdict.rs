//! Decides whether a cluster is in order. `fix` and `plan fix` say so only if the audit agrees.

use std::time::{Duration, Instant};

use super::Audit;
use super::kind::{About, Further, Kind, Level};
use super::remedy::Action;
use super::report::Finding;
use super::severity::Severity;
use crate::admin::Result;
use crate::admin::client::Access;
use crate::admin::manager::AGREEMENT;

/// The pause between two audits while a cluster settles.
const PAUSE: Duration = Duration::from_millis(500);

/// Which problems make a repair fail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Demand {
    /// Only a cluster that is down, and critical ones that `fix` should have removed. Scripts also
    /// repair slots beside a slow replica or a full node.
    #[default]
    Service,
    /// Each one that is known to last.
    Health,
}

impl Demand {
    pub(crate) fn is_missed_by(self, finding: &Finding) -> bool {
        // These have an exit status of their own.
        let excused = [&doubtful()[..], &[Further::LastCopy.into()]].concat();
        let is_demanded = match self {
            Self::Health => finding.level == Level::Fault,
            Self::Service => {
                let is_curable = finding.remedies().iter().any(|it| it.action != Action::Manual);
                finding.severity() == Severity::Critical && is_curable
                    || is_among(finding, &[Kind::ClusterDown.into()])
            }
        };
        is_demanded && !is_among(finding, &excused)
    }
}

/// Returns an audit with the problems and risks of a cluster. Problems that pass by themselves get a few seconds,
/// or `patience` if they miss the demand.
pub(crate) fn lasting(entry: &str, access: &Access, demand: Demand, patience: Duration) -> Result<Audit> {
    let steady = [
        Kind::UnreachableNode.into(),
        Kind::RefusedRequest.into(),
        Further::UnreachableAddress.into(),
        Further::UnconfirmedMigration.into(),
        Further::LastCopy.into(),
        Further::KeptWrites.into(),
    ];
    let started = Instant::now();
    loop {
        let (mut audit, is_urgent) = super::look(entry, access)?;
        let findings = &mut audit.report.findings;
        findings.retain(|it| it.severity() > Severity::Notice);
        let passing = findings.iter().filter(|it| it.level == Level::Fault && !is_among(it, &steady));
        let limit = passing.map(|it| if demand.is_missed_by(it) { patience } else { AGREEMENT }).max();
        if is_urgent || limit.is_none_or(|limit| started.elapsed() >= limit) {
            return Ok(audit);
        }
        std::thread::park_timeout(PAUSE);
    }
}

/// Returns the kinds of the problems among these findings as a list, or `None` if all is in order.
pub(crate) fn problems(findings: &[Finding]) -> Option<String> {
    let kinds = Vec::from_iter(findings.iter().filter(|it| it.level == Level::Fault).map(|it| it.kind));
    (!kinds.is_empty()).then(|| kinds.join(", "))
}

/// Returns a sentence for each finding after which a repair cannot say that no data is missing.
pub(crate) fn doubts(findings: &[Finding]) -> impl Iterator<Item = String> {
    findings
        .iter()
        .filter(|it| is_among(it, &doubtful()))
        .map(|it| format!("The audit reports {}", it.brief().text))
}

/// Returns the kinds that show a loss which no repair undoes, or a check that was not made.
fn doubtful() -> [About; 3] {
    [Further::KeptWrites.into(), Further::UnconfirmedMigration.into(), Kind::RefusedRequest.into()]
}

fn is_among(finding: &Finding, kinds: &[About]) -> bool {
    kinds.iter().any(|about| about.name == finding.kind)
}
