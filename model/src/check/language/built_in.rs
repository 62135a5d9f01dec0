//! Finds and reads the scenarios that ship with the crate.

use super::current_name;
use crate::check::scenario::{BUILT_IN, Family, FaultKind, Scenario, ScenarioError, nearest};

/// The greatest distance at which two scenarios are called similar.
const MAX_DISTANCE: usize = 2;

/// The first word in the names of the built-in worlds with `cluster-linearizable`.
pub const VIEWS: &str = "views-";

impl Scenario {
    /// Reads the built-in scenario with this name.
    pub fn built_in(name: &str) -> Result<Self, ScenarioError> {
        Self::parse(Self::built_in_text(name)?)
    }

    /// Reads the built-in scenarios of a family, also the long ones. `name` is a value of the key `family`,
    /// such as `failover`, or else the first words of their names, such as `atomic-valkey`.
    ///
    /// # Errors
    /// If there is no such scenario.
    pub fn built_in_family(name: &str) -> Result<Vec<Self>, ScenarioError> {
        let family: Option<Family> = toml::Value::from(name).try_into().ok();
        let is_named =
            |own: &str| own.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'));
        let mut all = Vec::new();
        for (_, text) in BUILT_IN.iter().filter(|(own, _)| family.is_some() || is_named(own)) {
            all.push(Self::parse(text)?);
        }
        all.retain(|it| family.is_none_or(|family| it.family == family));
        if all.is_empty() {
            return Err(ScenarioError(format!(
                "no family {name:?}: there are gossip, failure-detection, slot-migration, failover and \
                 linearizable, and the first words of names, such as atomic-valkey"
            )));
        }
        Ok(all)
    }

    /// Returns the text of the built-in scenario with this name.
    pub fn built_in_text(name: &str) -> Result<&'static str, ScenarioError> {
        match BUILT_IN.iter().find(|(n, _)| *n == current_name(name)) {
            Some((_, text)) => Ok(text),
            None => {
                let stem = name.rsplit('/').next().unwrap_or_default().trim_end_matches(".toml");
                let near = nearest(stem, BUILT_IN.iter().map(|(n, _)| *n));
                Err(ScenarioError(format!("no world {name:?}{near}: `slotproof check --list` shows all")))
            }
        }
    }

    /// Returns the built-in scenario that is most similar to this one, if there is a similar one. It
    /// is none of those that take too long for everyday tests.
    pub fn similar_built_in(&self) -> Option<&'static str> {
        let counts = self.counts();
        let distance = |name: &str| {
            let other = Self::built_in(name).ok()?;
            let is_other = other.name != self.name && other.family == self.family && !other.long;
            let differences = other.counts().into_iter().zip(&counts).map(|(a, b)| a.abs_diff(*b));
            is_other.then(|| (differences.sum::<usize>(), other.rules != self.rules))
        };
        // A linearizable world takes its first steps while it is read.
        let all = BUILT_IN.iter().filter(|(name, _)| name.starts_with(VIEWS) == self.linearizable);
        let all = all.filter_map(|(name, _)| Some((distance(name)?, *name)));
        // Of equally similar worlds, one with the same rules comes first. Among these, the one with the
        // shortest name is usually the plainest.
        all.min_by_key(|(distance, name)| (*distance, name.len()))
            .filter(|((distance, _), _)| *distance <= MAX_DISTANCE)
            .map(|(_, name)| name)
    }

    /// Counts the parts of the world, and the faults of each kind. A node that is dead from the start
    /// counts like one that dies.
    fn counts(&self) -> Vec<usize> {
        let replicas = self.nodes.iter().filter(|n| n.replica_of.is_some()).count();
        let mut counts = vec![
            self.nodes.len() - replicas,
            replicas,
            self.keys.len(),
            self.clients + self.client_kinds.iter().map(|client| client.count).sum::<usize>(),
            self.operators.len(),
        ];
        for (kind, budgets) in self.faults.kinds() {
            counts.push(match kind {
                _ if kind.is_limit() => 0,
                FaultKind::Death => budgets.times() + self.nodes.iter().filter(|n| n.down).count(),
                _ => budgets.times(),
            });
        }
        counts
    }
}
