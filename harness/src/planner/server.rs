//! Derives the rules of the protocol that a server follows from its fields of INFO.

use slotproof_model::Rules;

use crate::audit::versions::{Product, Version, version};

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

/// Switches of the rules that a version of Redis or Valkey has changed, as `Rules` describes them.
/// A change holds for the named version and all later ones.
const CHANGES: [(Product, Version, &str, bool); 23] = {
    use Product::{Redis, Valkey};
    [
        (Redis, [7, 2, 0], "lost_keys_stay_deleted", true),
        (Redis, [7, 2, 0], "forget_tolerates_blacklisted", true),
        (Redis, [7, 2, 3], "reset_clears_blacklist", true),
        (Redis, [7, 2, 4], "del_slot_clears_not_claiming", true),
        (Redis, [7, 2, 5], "single_voter_fails_at_once", true),
        (Redis, [7, 2, 5], "size_starts_at_one", false),
        (Redis, [7, 4, 0], "gossip_excludes_receiver", true),
        (Redis, [7, 4, 0], "gossip_ignores_myself", true),
        (Redis, [7, 4, 0], "demotion_unbinds_slots", false),
        (Valkey, [7, 2, 5], "lost_keys_stay_deleted", true),
        (Valkey, [7, 2, 5], "forget_tolerates_blacklisted", true),
        (Valkey, [7, 2, 5], "reset_clears_blacklist", true),
        (Valkey, [7, 2, 5], "del_slot_clears_not_claiming", true),
        (Valkey, [7, 2, 5], "size_starts_at_one", false),
        (Valkey, [8, 0, 0], "single_voter_fails_at_once", true),
        (Valkey, [8, 0, 0], "demotion_unbinds_slots", false),
        (Valkey, [8, 0, 0], "importing_ignores_claims", false),
        (Valkey, [8, 0, 0], "replica_header_raises_epoch", false),
        (Valkey, [8, 0, 0], "update_answers_replicas", false),
        (Valkey, [8, 0, 0], "slotless_masters_report", false),
        (Valkey, [8, 0, 0], "meet_once", false),
        (Valkey, [8, 0, 0], "replicas_know_open_slots", true),
        (Valkey, [8, 0, 0], "new_shard_needs_data", true),
    ]
};

impl Server {
    /// Creates the server from its fields of INFO and the value of its directive `cluster-rules`,
    /// if it has one.
    pub(super) fn new<'a>(field: impl Fn(&str) -> Option<&'a str>, rules: Option<&str>) -> Self {
        if let Some(own) = field("slotproof_version") {
            let rules = rules.and_then(Rules::named);
            let rules = Rules::NAMES.into_iter().find(|name| Rules::named(name) == rules);
            let rules = rules.unwrap_or("hardened");
            return Self { name: format!("slotproof {own}, cluster-rules {rules}"), rules, switches: vec![] };
        }
        let Some((product, version)) = version(&field) else {
            return Self { name: "an unknown server".into(), rules: "redis_7_0", switches: vec![] };
        };
        let [a, b, c] = version;
        let changed = CHANGES.iter().filter(|(of, since, ..)| *of == product && *since <= version);
        let mut switches: Vec<(&str, bool)> = changed.map(|(.., switch, on)| (*switch, *on)).collect();
        if product == Product::Redis && version < [7, 0, 13] {
            switches.push(("not_claiming", false));
        }
        let name = format!("{product:?}").to_lowercase();
        Self { name: format!("{name} {a}.{b}.{c}"), rules: "redis_7_0", switches }
    }

    /// Whether it could follow the hardened rules, but does not.
    pub(super) fn can_be_hardened(&self) -> bool {
        self.name.starts_with("slotproof") && self.rules != "hardened"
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
        let rules = Rules::default();
        let table = serde_json::to_value(rules).expect("switches");
        for (.., switch, on) in CHANGES {
            assert_eq!(table[switch], !on, "{switch} is changed");
        }
    }
}
