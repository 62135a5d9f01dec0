//! Writes and reads [`Rules`] as a map from names to values, in binary formats too. So a further
//! switch needs no new format of traces: a map that does not name it means the value of Redis 7.0.

use core::fmt;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Rules;

impl Serialize for Rules {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let values = Self::SWITCHES.iter().filter_map(|switch| Some((switch.name, (switch.read)(self)?)));
        // Some formats need the length first.
        serializer.collect_map(values.collect::<Vec<_>>())
    }
}

impl<'de> Deserialize<'de> for Rules {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ByName)
    }
}

struct ByName;

impl<'de> Visitor<'de> for ByName {
    type Value = Rules;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("names of switches, each with true or false")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Rules, A::Error> {
        let mut rules = Rules::redis_7_0();
        while let Some((name, on)) = map.next_entry::<String, bool>()? {
            let unknown = || A::Error::custom(format_args!("no switch {name:?}"));
            Rules::switch(&name).ok_or_else(unknown)?.set(&mut rules, on);
        }
        Ok(rules)
    }
}
