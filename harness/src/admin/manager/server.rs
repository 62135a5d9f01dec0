//! Derives the rules of the protocol that a server follows from its fields of INFO.

use slotproof_model::recipe::Atomic;
use slotproof_model::rules::{Product, Rules, Version, parse_version};

use crate::admin::client::info::version;
use crate::admin::client::short;

/// The program that a node runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Server {
    /// Its name and version, like `redis 7.0.15`.
    pub name: String,
    /// The set of rules that is nearest to its own, one of [`Rules::SETS`].
    pub rules: &'static str,
    /// The switches of these rules that differ in its version.
    pub switches: Vec<(&'static str, bool)>,
}

/// The parts of [`Server::name`] that say what kind of server it is.
const SLOTPROOF: &str = "slotproof ";
const UNKNOWN_RULES: &str = ", cluster-rules unknown";
const UNKNOWN_SERVER: &str = "an unknown server";

impl std::str::FromStr for Server {
    type Err = String;

    /// Reads `slotproof`, or a product with its version, such as `valkey-9.1.0`.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.to_lowercase();
        let (field, version) = match text.split_once(['-', ' ']) {
            None if text == "slotproof" => ("slotproof_version", env!("CARGO_PKG_VERSION")),
            Some(("redis", version)) => ("redis_version", version),
            Some(("valkey", version)) => ("valkey_version", version),
            _ => ("", ""),
        };
        parse_version(version)
            .ok_or("use slotproof, or a name with a version such as redis-7.0.15 or valkey-9.1.0")?;
        Ok(Self::new(|name| (name == field).then_some(version), Some("hardened")))
    }
}

impl Server {
    /// Creates the server from its fields of INFO and the value of its directive `cluster-rules`,
    /// if that is known. Without it the weaker rules are assumed.
    pub(crate) fn new<'a>(field: impl Fn(&str) -> Option<&'a str>, rules: Option<&str>) -> Self {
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
        let set = match product {
            Product::Valkey => "valkey_9_1",
            _ if a >= 8 => "redis_8",
            _ => "redis_7_0",
        };
        let changed = rules.differences(Rules::named(set).unwrap_or_default());
        let switches = changed.map(|switch| (switch.name, switch.is_on(&rules))).collect();
        let name = format!("{product:?}").to_lowercase();
        Self { name: format!("{name} {a}.{b}.{c}"), rules: set, switches }
    }

    /// Returns this server as a hardened Slotproof node of a release that has no atomic migration.
    pub(crate) fn without_jobs(self) -> Self {
        Self { switches: vec![("exports_slots", false), ("hands_over", false)], ..self }
    }

    /// Whether it is a Slotproof node that has the hand-over.
    pub(crate) fn hands_over(&self) -> bool {
        self.is_slotproof() && self.rules == "hardened" && self.switches.is_empty()
    }

    /// Returns its product and version, if it is Redis or Valkey.
    pub(crate) fn release(&self) -> Option<(Product, Version)> {
        let (product, version) = match self.name.split_once(' ')? {
            ("redis", version) => (Product::Redis, version),
            ("valkey", version) => (Product::Valkey, version),
            _ => return None,
        };
        Some((product, parse_version(version)?))
    }

    /// Returns the name under which a world has its rules. A Slotproof node without the hand-over gets the
    /// hardened rules, because no world gives it a job.
    pub(crate) fn rules_name(&self) -> String {
        if self.switches.is_empty() || self.is_slotproof() {
            self.rules.into()
        } else {
            self.name.replace([' ', '.'], "_")
        }
    }

    /// Returns its rules, with the switches of its version.
    pub(crate) fn all_rules(&self) -> Rules {
        Rules::named(&self.rules_name()).unwrap_or_default()
    }

    /// Returns its atomic migration, if it has one.
    pub(crate) fn atomic(&self) -> Option<Atomic> {
        let of_release = || self.release().and_then(|(product, version)| Atomic::of(product, version));
        self.hands_over().then_some(Atomic::HandOver).or_else(of_release)
    }

    /// Whether it could follow the hardened rules, but does not.
    pub(crate) fn can_be_hardened(&self) -> bool {
        self.is_slotproof() && !self.hides_rules() && self.rules != "hardened"
    }

    pub(crate) fn is_slotproof(&self) -> bool {
        self.name.starts_with(SLOTPROOF)
    }

    /// Whether it is a Slotproof node that has not reported its rules.
    pub(crate) fn hides_rules(&self) -> bool {
        self.name.ends_with(UNKNOWN_RULES)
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
        assert_eq!(old.rules_name(), "redis_7_0_11");
        let valkey = of(&[("redis_version", "7.2.4"), ("valkey_version", "8.0.2")], None);
        assert_eq!(valkey.all_rules(), Rules::of(Product::Valkey, [8, 0, 2]).rules);
        let own = of(&[("redis_version", "7.0.15"), ("slotproof_version", "0.1.0")], Some("redis"));
        assert!(own.can_be_hardened());
        assert!(!redis.can_be_hardened());
    }
}
