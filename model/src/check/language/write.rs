//! Writes a scenario as a file. The keys come from the types that read them.

use super::VERSION;
use crate::check::scenario::{Scenario, ScenarioError};

impl Scenario {
    /// Returns the text of a file from which [`Self::parse`] reads this scenario.
    ///
    /// # Errors
    /// If it has an option for which the language has no key, such as `two_links`.
    pub fn to_toml(&self) -> Result<String, ScenarioError> {
        let keys =
            toml::to_string(self).map_err(|e| ScenarioError(format!("no file can hold this world: {e}")))?;
        Ok(format!("version = {VERSION}\n{keys}"))
    }
}
