//! Derives the rules of the protocol that a server follows from its fields of INFO.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use slotproof_model::rules::{Coverage, Product, Rules, parse_version};

use crate::admin::reshard::info::version;
use crate::admin::reshard::short;

/// The program that a node runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Server {
    /// Its name and version, like `redis 7.0.15`.
    pub name: String,
    /// The name of its rules, one of [`Rules::NAMES`].
    pub rules: &'static str,
    /// The switches of these rules that differ in its version.
    pub switches: Vec<(&'static str, bool)>,
}

/// The rules by which a plan has judged a server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct RulesUsed {
    /// The name and version of the server.
    pub server: String,
    /// The name of the rules, one of [`Rules::NAMES`].
    pub rules: &'static str,
    /// The switches that were changed in these rules, with their values.
    pub switches: BTreeMap<&'static str, bool>,
    /// Whether these are the rules of the server's version. Otherwise they only stand in for them.
    pub exact: bool,
    /// Whether the server is newer than all versions that the table of switches was compared with.
    pub newer_than_known: bool,
}

impl fmt::Display for RulesUsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Rules for {}: {}", self.server, self.rules)?;
        match self.switches.len() {
            0 => f.write_str(".")?,
            1 => f.write_str(" with 1 switch changed.")?,
            n => write!(f, " with {n} switches changed.")?,
        }
        if self.newer_than_known {
            f.write_str(" This version is newer than the table of rules.")?;
        }
        if self.exact {
            return Ok(());
        }
        f.write_str(
            " These rules only stand in for those of this server, which may have other faults or fewer.",
        )
    }
}

/// The parts of [`Server::name`] that say what kind of server it is.
const SLOTPROOF: &str = "slotproof ";
const UNKNOWN_RULES: &str = ", cluster-rules unknown";
const UNKNOWN_SERVER: &str = "an unknown server";

impl Server {
    /// Creates the server from its fields of INFO and the value of its directive `cluster-rules`,
    /// if that is known. Without it the weaker rules are assumed.
    pub(super) fn new<'a>(field: impl Fn(&str) -> Option<&'a str>, rules: Option<&str>) -> Self {
        if let Some(own) = field("slotproof_version") {
            let rules = rules.and_then(Rules::named);
            let rules = Rules::NAMES.into_iter().find(|name| Rules::named(name) == rules);
            let suffix = rules.map_or(UNKNOWN_RULES.into(), |rules| format!(", cluster-rules {rules}"));
            let name = format!("{SLOTPROOF}{}{suffix}", short(own));
            return Self { name, rules: rules.unwrap_or("redis_7_0"), switches: vec![] };
        }
        let Some((product, version)) = version(&field) else {
            return Self { name: UNKNOWN_SERVER.into(), rules: "redis_7_0", switches: vec![] };
        };
        let [a, b, c] = version;
        let rules = Rules::of(product, version).rules;
        let changed = rules.differences(Rules::redis_7_0());
        let switches = changed.map(|switch| (switch.name, switch.is_on(&rules))).collect();
        let name = format!("{product:?}").to_lowercase();
        Self { name: format!("{name} {a}.{b}.{c}"), rules: "redis_7_0", switches }
    }

    /// Returns how well the switches describe it, if it is Redis or Valkey.
    fn coverage(&self) -> Option<Coverage> {
        let (product, version) = match self.name.split_once(' ')? {
            ("redis", version) => (Product::Redis, version),
            ("valkey", version) => (Product::Valkey, version),
            _ => return None,
        };
        Some(Rules::of(product, parse_version(version)?).coverage)
    }

    /// Whether it could follow the hardened rules, but does not.
    pub(super) fn can_be_hardened(&self) -> bool {
        self.is_slotproof() && !self.hides_rules() && self.rules != "hardened"
    }

    pub(super) fn is_slotproof(&self) -> bool {
        self.name.starts_with(SLOTPROOF)
    }

    /// Whether it is a Slotproof node that has not reported its rules.
    pub(super) fn hides_rules(&self) -> bool {
        self.name.ends_with(UNKNOWN_RULES)
    }

    /// Whether both servers are known to write and read the same dumps.
    pub(super) fn is_same_program(&self, other: &Self) -> bool {
        self.is_slotproof() && other.is_slotproof() || self.name == other.name && self.name != UNKNOWN_SERVER
    }

    /// Describes its rules in a world that has these switches. The model has the rules of Slotproof and
    /// of Redis 7.0. Of other versions it has only some changes.
    pub(super) fn judged_with(&self, switches: &[(&'static str, bool)]) -> RulesUsed {
        let is_modelled =
            self.is_slotproof() && !self.hides_rules() || self.coverage() == Some(Coverage::Exact);
        RulesUsed {
            server: self.name.clone(),
            rules: self.rules,
            switches: switches.iter().copied().collect(),
            exact: is_modelled && switches == self.switches,
            newer_than_known: self.coverage() == Some(Coverage::Newer),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(info: &'static [(&str, &str)], rules: Option<&str>) -> Server {
        Server::new(|name| info.iter().find(|(n, _)| *n == name).map(|(_, value)| *value), rules)
    }

    #[test]
    fn servers_have_the_rules_of_their_versions() {
        let redis = of(&[("redis_version", "7.0.15")], None);
        assert_eq!(
            (redis.name.as_str(), redis.rules, redis.switches.len()),
            ("redis 7.0.15", "redis_7_0", 0)
        );
        let old = of(&[("redis_version", "7.0.11")], None);
        assert_eq!(old.switches, [("not_claiming", false)]);
        let valkey = of(&[("redis_version", "7.2.4"), ("valkey_version", "9.1.2")], None);
        assert!(valkey.switches.contains(&("replicas_know_open_slots", true)), "{valkey:?}");
        let own = of(&[("redis_version", "7.0.15"), ("slotproof_version", "0.1.0")], Some("redis"));
        assert!(own.can_be_hardened());
        assert!(!redis.can_be_hardened());
        assert_eq!(redis.judged_with(&[]).to_string(), "Rules for redis 7.0.15: redis_7_0.");
        assert!(!valkey.judged_with(&valkey.switches).newer_than_known);
        let future = of(&[("redis_version", "99.0.0")], None);
        assert!(future.judged_with(&future.switches).to_string().contains("newer than the table"));
    }
}
