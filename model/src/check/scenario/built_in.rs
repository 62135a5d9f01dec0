//! The scenarios that ship with the crate.

use super::{Scenario, ScenarioError, nearest};

/// The built-in scenarios, ordered by family and name: the name and the text of each. `build.rs`
/// makes the list from the files in `scenarios/`.
pub const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

impl Scenario {
    /// Reads the built-in scenario with this name.
    pub fn built_in(name: &str) -> Result<Self, ScenarioError> {
        Self::parse(Self::built_in_text(name)?)
    }

    /// Returns the text of the built-in scenario with this name.
    pub fn built_in_text(name: &str) -> Result<&'static str, ScenarioError> {
        match BUILT_IN.iter().find(|(n, _)| *n == crate::check::language::current_name(name)) {
            Some((_, text)) => Ok(text),
            None => {
                let stem = name.rsplit('/').next().unwrap_or_default().trim_end_matches(".toml");
                let near = nearest(stem, BUILT_IN.iter().map(|(n, _)| *n));
                Err(ScenarioError(format!("no scenario {name:?}{near}: `slotproof check --list` shows all")))
            }
        }
    }
}
