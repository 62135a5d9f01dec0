//! Converts the fields of a scenario to TOML and back. A key with its default value is not written.

use serde::de::DeserializeOwned;
use serde::ser::Error;
use serde::{Serialize, Serializer};
use toml::Table;
use toml::de::{DeTable, Deserializer};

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

/// Reads a table into a type. It goes through text, so that each type of a world is compiled for one
/// deserializer and not for two.
pub(in crate::check) fn from_table<T: DeserializeOwned>(table: &Table) -> Result<T, toml::de::Error> {
    T::deserialize(Deserializer::from(DeTable::parse(&table.to_string())?))
}
