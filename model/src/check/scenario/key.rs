//! The tables `[[key]]`: the keys whose copies a world follows.

use serde::de::{Deserializer, Error, Unexpected, Visitor};
use serde::{Deserialize, Serialize};

use super::is_default;

/// A key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeySpec {
    /// The name of the key.
    pub name: String,
    /// The slot of the key.
    pub slot: u16,
    /// The node that has the latest copy of the key at the start.
    pub at: String,
    /// The node `at` does not own the slot of the key. If this is not said, such a start is refused,
    /// unless the slot is open.
    #[serde(default, skip_serializing_if = "is_default")]
    pub misplaced: bool,
    /// Whether the key exists at the start: `yes`, `no`, or `either` (both are explored).
    #[serde(default, skip_serializing_if = "is_default")]
    pub exists: Initially,
    /// Whether a replica has confirmed the last write of the key (`WAIT`). Then the
    /// property that only replication lag loses writes (S6m) never excuses its loss. Replicas of
    /// the node `at` confirm the write in any case.
    #[serde(default, skip_serializing_if = "is_default")]
    pub confirmed: bool,
    /// Nodes that have an old copy of the key: an earlier value, or one that has been deleted
    /// since.
    #[serde(default, skip_serializing_if = "is_default")]
    pub old_at: Vec<String>,
    /// Nodes whose data on disk does not contain the key yet. A restart of such a node loses it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unsaved_at: Vec<String>,
}

/// Whether a key exists at the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Initially {
    /// The key exists.
    #[default]
    Yes,
    /// The key does not exist.
    No,
    /// Both cases are explored, as two initial states.
    Either,
}

impl<'de> Deserialize<'de> for Initially {
    /// Reads `"yes"`, `"no"` or `"either"`. True and false stand for the first two.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Words;
        impl Visitor<'_> for Words {
            type Value = Initially;

            fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str("\"yes\", \"no\" or \"either\"")
            }

            fn visit_bool<E: Error>(self, exists: bool) -> Result<Initially, E> {
                Ok(if exists { Initially::Yes } else { Initially::No })
            }

            fn visit_str<E: Error>(self, word: &str) -> Result<Initially, E> {
                match word {
                    "yes" => Ok(Initially::Yes),
                    "no" => Ok(Initially::No),
                    "either" => Ok(Initially::Either),
                    _ => Err(E::invalid_value(Unexpected::Str(word), &self)),
                }
            }
        }
        deserializer.deserialize_any(Words)
    }
}
