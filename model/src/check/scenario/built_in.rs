//! The scenarios that ship with the crate.

use super::{Family, Scenario, ScenarioError, nearest};

/// The built-in scenarios, ordered by family and name: the name and the text of each. `build.rs`
/// makes the list from the files in `scenarios/`.
pub const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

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
                "no family {name:?}: there are gossip, failure-detection, slot-migration and failover, and the \
                 first words of names, such as atomic-valkey"
            )));
        }
        Ok(all)
    }

    /// Returns the text of the built-in scenario with this name.
    pub fn built_in_text(name: &str) -> Result<&'static str, ScenarioError> {
        match BUILT_IN.iter().find(|(n, _)| *n == crate::check::language::current_name(name)) {
            Some((_, text)) => Ok(text),
            None => {
                let stem = name.rsplit('/').next().unwrap_or_default().trim_end_matches(".toml");
                let near = nearest(stem, BUILT_IN.iter().map(|(n, _)| *n));
                Err(ScenarioError(format!("no world {name:?}{near}: `slotproof check --list` shows all")))
            }
        }
    }
}
