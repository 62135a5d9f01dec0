//! Says by which rules a plan has judged a server.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use slotproof_model::rules::{Coverage, Rules};

use crate::admin::manager::server::Server;
use crate::admin::manager::settings::Settings;

/// The rules by which a plan has judged a server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct RulesUsed {
    /// The name and version of the server.
    pub server: String,
    /// The name of the rules in the worlds, such as `valkey_9_1` or `valkey_8_0_2`.
    pub name: String,
    /// The set of rules that is nearest to these, one of [`Rules::SETS`].
    pub rules: &'static str,
    /// The switches that differ from this set, with their values.
    pub switches: BTreeMap<&'static str, bool>,
    /// Whether these are the rules of the server's version. Otherwise they only stand in for them.
    pub exact: bool,
    /// Whether the server is newer than all versions that the table of switches was compared with.
    pub newer_than_known: bool,
    /// The directives of the protocol that differ from their defaults, as in a configuration file.
    pub settings: Vec<String>,
}

impl fmt::Display for RulesUsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Rules for {}: {}", self.server, self.name)?;
        if !self.settings.is_empty() {
            write!(f, ", with {}", self.settings.join(", "))?;
        }
        f.write_str(".")?;
        if self.newer_than_known {
            f.write_str(" This version is newer than the table of rules.")?;
        }
        if self.exact {
            return Ok(());
        }
        f.write_str(
            " These rules only stand in for those of this server, which may have other bugs or fewer.",
        )
    }
}

impl Server {
    /// Describes the rules that a world has for it.
    pub(super) fn judged_with(&self, settings: Settings) -> RulesUsed {
        let coverage = self.release().map(|(product, version)| Rules::of(product, version).coverage);
        RulesUsed {
            server: self.name.clone(),
            name: self.rules_name(),
            rules: self.rules,
            switches: self.switches.iter().copied().collect(),
            exact: self.is_slotproof() && !self.hides_rules() || coverage == Some(Coverage::Exact),
            newer_than_known: coverage == Some(Coverage::Newer),
            settings: settings.changed().map(|(it, value)| it.line(value)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_version_beyond_the_table_is_called_newer() {
        let used = |name: &str| name.parse::<Server>().expect("a server").judged_with(Settings::defaults());
        assert_eq!(used("redis-7.0.15").to_string(), "Rules for redis 7.0.15: redis_7_0.");
        assert!(!used("valkey-8.0.2").newer_than_known);
        assert!(used("redis-99.0.0").to_string().contains("newer than the table"));
    }
}
