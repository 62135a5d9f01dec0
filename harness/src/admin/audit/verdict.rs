//! Decides whether a cluster is in order. `fix` and `plan fix` say so only if the audit agrees.

use std::time::{Duration, Instant};

use super::Report;
use super::report::Group;
use crate::admin::Result;
use crate::admin::client::Access;
use crate::admin::findings::{Action, Kind, Level, Severity};
use crate::admin::manager::AGREEMENT;

/// The pause between two audits while a cluster settles.
const PAUSE: Duration = Duration::from_millis(500);

/// The kinds that show a loss which no repair undoes, or a check that was not made.
const DOUBTFUL: [Kind; 3] = [Kind::KeptWrites, Kind::UnconfirmedMigration, Kind::RefusedRequest];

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
    pub(crate) fn is_missed_by(self, finding: &Group) -> bool {
        // These have an exit status of their own.
        let is_excused = DOUBTFUL.contains(&finding.reported) || finding.reported == Kind::LastCopy;
        let is_demanded = match self {
            Self::Health => finding.level == Level::Fault,
            Self::Service => {
                let is_curable = finding.remedies.iter().any(|it| it.action != Action::Manual);
                finding.severity == Severity::Critical && is_curable || finding.reported == Kind::ClusterDown
            }
        };
        is_demanded && !is_excused
    }
}

/// Returns an audit with the problems and risks of a cluster. Problems that pass by themselves get a few seconds,
/// or `patience` if they miss the demand.
pub(crate) fn lasting(entry: &str, access: &Access, demand: Demand, patience: Duration) -> Result<Report> {
    let steady = [
        Kind::UnreachableNode,
        Kind::RefusedRequest,
        Kind::UnreachableAddress,
        Kind::UnconfirmedMigration,
        Kind::LastCopy,
        Kind::KeptWrites,
    ];
    let started = Instant::now();
    loop {
        let (mut audit, is_urgent) = super::look(entry, access)?;
        let findings = &mut audit.findings;
        findings.retain(|it| it.severity > Severity::Notice);
        let passing = findings.iter().filter(|it| it.level == Level::Fault && !steady.contains(&it.reported));
        let limit = passing.map(|it| if demand.is_missed_by(it) { patience } else { AGREEMENT }).max();
        if is_urgent || limit.is_none_or(|limit| started.elapsed() >= limit) {
            return Ok(audit);
        }
        std::thread::park_timeout(PAUSE);
    }
}

/// Returns the kinds of the problems among these findings as a list, or `None` if all is in order.
pub(crate) fn problems(findings: &[Group]) -> Option<String> {
    let kinds = Vec::from_iter(findings.iter().filter(|it| it.level == Level::Fault).map(|it| it.kind));
    (!kinds.is_empty()).then(|| kinds.join(", "))
}

/// Returns a sentence for each finding after which a repair cannot say that no data is missing.
pub(crate) fn doubts(findings: &[Group]) -> impl Iterator<Item = String> {
    findings
        .iter()
        .filter(|it| DOUBTFUL.contains(&it.reported))
        .map(|it| format!("The audit reports {}", it.brief().text))
}
