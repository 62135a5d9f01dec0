//! The risks that an operator accepts one by one, while all other checks remain.

use std::fmt;
use std::str::FromStr;

use crate::admin::Result;
use crate::admin::findings::{Finding, Findings, Kind, Weight};

/// A cause for which a change is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Risk {
    Users,
    Commands,
    LargeKeys,
    Room,
    Data,
    Replicas,
    /// A node is down, out of reach, or refuses writes.
    Unready,
    /// A check has no result.
    Unchecked,
    /// Clients send requests that a server is known to lose during a move.
    LostWrites,
    /// A world without a fault has a loss.
    Races,
    /// The search of a world without a fault is unfinished.
    Unexplored,
}

const NAMES: [(Risk, &str); 11] = [
    (Risk::Users, "users"),
    (Risk::Commands, "commands"),
    (Risk::LargeKeys, "large-keys"),
    (Risk::Room, "room"),
    (Risk::Data, "data"),
    (Risk::Replicas, "replicas"),
    (Risk::Unready, "unready"),
    (Risk::Unchecked, "unchecked"),
    (Risk::LostWrites, "lost-writes"),
    (Risk::Races, "races"),
    (Risk::Unexplored, "unexplored"),
];

/// The risks of `--accept-risk`. Parse it from their names, such as `users,large-keys`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AcceptedRisks(u16);

impl Risk {
    /// Returns the risk for which a check stops a change. Evictions have their own option.
    fn of(reason: &Finding) -> Option<Self> {
        Some(match reason.kind {
            _ if !reason.stops_change() => return None,
            _ if reason.lacks_answer() => Self::Unchecked,
            _ if reason.is_eviction() => return None,
            Kind::Users => Self::Users,
            Kind::Commands | Kind::Functions => Self::Commands,
            Kind::LargeKey => Self::LargeKeys,
            Kind::Room => Self::Room,
            Kind::Data => Self::Data,
            Kind::Silent
            | Kind::ReplicaWithoutLink
            | Kind::Copying
            | Kind::ReplicaLags
            | Kind::ReplicaLacksWrite => Self::Replicas,
            _ => Self::Unready,
        })
    }
}

impl AcceptedRisks {
    pub(super) fn with(self, risk: Risk) -> Self {
        Self(self.0 | 1 << risk as u16)
    }

    pub(crate) fn has_unchecked(self) -> bool {
        self.has(Risk::Unchecked)
    }

    pub(super) fn has(self, risk: Risk) -> bool {
        self.with(risk) == self
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether this reason no longer stops a change.
    pub(crate) fn covers(self, reason: &Finding) -> bool {
        Risk::of(reason).is_some_and(|risk| self.has(risk))
    }

    /// Turns the accepted obstacles into warnings. Returns the condition that a verdict has for them.
    pub(super) fn waive(self, readiness: &mut Findings) -> Option<String> {
        let mut waived = Self::default();
        for reason in readiness.all.iter_mut().filter(|it| it.weight == Weight::Obstacle) {
            if let Some(risk) = Risk::of(reason).filter(|risk| self.has(*risk)) {
                (reason.weight, waived) = (Weight::Warning, waived.with(risk));
            }
        }
        (!waived.is_empty()).then(|| format!("the accepted risks ({waived}) do no harm"))
    }

    /// Returns the risks with which slots move in spite of all reasons. It is `None` if a node may
    /// refuse a step for one of them, because such advice would only leave slots open.
    pub(super) fn to_pass(readiness: &Findings) -> Option<Self> {
        let is_passable =
            |risk: &Risk| matches!(risk, Risk::Users | Risk::Commands | Risk::LargeKeys | Risk::Unchecked);
        let mut reasons = readiness.all.iter().filter(|it| it.stops_change());
        reasons.try_fold(Self::default(), |all, it| Some(all.with(Risk::of(it).filter(is_passable)?)))
    }
}

impl FromIterator<Self> for AcceptedRisks {
    fn from_iter<I: IntoIterator<Item = Self>>(sets: I) -> Self {
        Self(sets.into_iter().fold(0, |all, set| all | set.0))
    }
}

impl FromStr for AcceptedRisks {
    type Err = String;

    fn from_str(names: &str) -> Result<Self, String> {
        let risk = |name| NAMES.iter().find(|it| it.1 == name).map(|it| it.0);
        let all = names.split(',').try_fold(Self::default(), |all, name| Some(all.with(risk(name)?)));
        all.ok_or_else(|| format!("use some of {}", NAMES.map(|it| it.1).join(", ")))
    }
}

impl fmt::Display for AcceptedRisks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(NAMES.iter().filter(|it| self.has(it.0)).map(|it| it.1)).join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_accepts_only_its_risk_and_is_in_the_manual() {
        for (risk, name) in NAMES {
            let accepted: AcceptedRisks = name.parse().expect("a name");
            assert!(accepted.has(risk) && accepted.to_string() == name);
            let page = include_str!("../../../manual/operate/reshard.md");
            assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
        }
        assert!(["", "all", "users,"].iter().all(|names| names.parse::<AcceptedRisks>().is_err()));
    }
}
