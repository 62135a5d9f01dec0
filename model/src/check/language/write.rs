//! Writes a scenario as a file. The keys come from the types that read them.

use super::versions::{MOVED_BUDGETS, VERSION};
use crate::check::scenario::{Scenario, ScenarioError};

impl Scenario {
    /// Returns the text of a file from which [`Self::parse`] reads this scenario. It has version 2 unless
    /// it needs a later one, so that earlier releases read it, and its digest stays the same.
    ///
    /// # Errors
    /// If it has an option for which the language has no key, such as `two_links`.
    pub fn to_toml(&self) -> Result<String, ScenarioError> {
        let keys =
            toml::to_string(self).map_err(|e| ScenarioError(format!("no file can hold this world: {e}")))?;
        let fits_version_2 = MOVED_BUDGETS.iter().all(|&kind| self.faults.of(kind).0.is_empty());
        let version = if fits_version_2 { 2 } else { VERSION };
        Ok(format!("version = {version}\n{keys}"))
    }
}
