//! Writes a scenario as a file. The keys come from the types that read them.

use serde::de::DeserializeOwned;
use serde::ser::Error;
use serde::{Serialize, Serializer};
use toml::Table;

use super::file::from_table;
use super::{Scenario, ScenarioError};
use crate::check::language::VERSION;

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

pub(in crate::check) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Writes the keys of a table that differ from their defaults.
pub(super) fn changes<T, S>(value: &T, to: S) -> Result<S::Ok, S::Error>
where
    T: Default + PartialEq + Serialize + DeserializeOwned,
    S: Serializer,
{
    let table = |value: &T| Table::try_from(value).map_err(S::Error::custom);
    let (mut own, usual) = (table(value)?, table(&T::default())?);
    own.retain(|key, value| usual.get(key) != Some(value));
    if from_table::<T>(&own).as_ref() != Ok(value) {
        return Err(S::Error::custom("it has an option for which the language has no key"));
    }
    own.serialize(to)
}
