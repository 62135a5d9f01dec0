//! How urgent each kind of finding is, for a monitor.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use super::kind::{About, Further, Kind, Level};
use crate::admin::Result;

/// How urgent a finding is. Later values are more urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Severity {
    /// A healthy cluster of these servers has it too.
    Notice,
    /// Nothing is wrong yet, but a failure would do more harm than necessary.
    Warning,
    /// Something is wrong, and needs a repair.
    Error,
    /// Clients are refused, or keys are at stake now.
    Critical,
}

impl Severity {
    /// Returns the severity of the kind with this name and this level.
    pub(super) fn of(name: &str, level: Level) -> Self {
        let critical: [About; 9] = [
            Further::ShardStopped.into(),
            Kind::ClusterDown.into(),
            Kind::ShardWithoutMaster.into(),
            Kind::SlotWithoutOwner.into(),
            Kind::SlotWithSeveralOwners.into(),
            Further::LastCopy.into(),
            Further::RefusedWrites.into(),
            Further::UnreachableAddress.into(),
            Further::UnconfirmedMigration.into(),
        ];
        match level {
            Level::Fault if critical.iter().any(|about| about.name == name) => Self::Critical,
            Level::Fault => Self::Error,
            Level::Risk if name == Kind::KnownBug.about().name => Self::Notice,
            Level::Risk => Self::Warning,
        }
    }
}

impl About {
    /// Returns how urgent a finding of this kind is.
    pub fn severity(&self) -> Severity {
        Severity::of(self.name, self.level)
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Notice => "notice",
            Self::Warning => "warning",
            Self::Error => "error",
            Self::Critical => "critical",
        })
    }
}

impl FromStr for Severity {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = [Self::Notice, Self::Warning, Self::Error, Self::Critical];
        all.into_iter()
            .find(|it| it.to_string() == name)
            .ok_or_else(|| "use notice, warning, error or critical".into())
    }
}

#[cfg(test)]
mod tests {
    use crate::admin::audit::kinds;

    #[test]
    fn the_manual_has_each_kind_in_the_row_of_its_severity() {
        let page = include_str!("../../../manual/operate/audit.md");
        for about in kinds() {
            let row = page.lines().find(|line| line.starts_with(&format!("| `{}` |", about.severity())));
            assert!(row.is_some_and(|row| row.contains(&format!("`{}`", about.name))), "{}", about.name);
        }
    }
}
