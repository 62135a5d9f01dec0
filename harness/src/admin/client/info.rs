//! Sends INFO and CONFIG GET, and parses their replies. A refused request stays apart from an answer,
//! so that no caller takes "unknown" for "no".

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use slotproof_model::rules::{Product, Version, parse_version};

use super::limits::MAX_FIELDS;
use super::{Peer, short};
use crate::admin::Result;
use crate::admin::resp::{Value, info_fields};

/// The node timeout that limits a wait if the node does not report its own.
const USUAL_NODE_TIMEOUT: Duration = Duration::from_secs(15);

/// An answer, or the reason why a node that runs has not given it.
pub(crate) type Told<T> = Result<T, String>;

/// The `name:value` lines of a reply to INFO or CLUSTER INFO.
#[derive(Clone, Debug, Default)]
pub(crate) struct Info(BTreeMap<String, String>);

impl Info {
    pub(super) const COMMAND: &str = "INFO";

    /// Returns the request for these sections, or else for the default ones.
    pub(crate) fn request<'a>(sections: &[&'a str]) -> Vec<&'a str> {
        [&["INFO"], sections].concat()
    }

    /// Sends a request whose reply consists of fields.
    ///
    /// # Errors
    /// When the connection fails.
    pub(crate) fn ask(peer: &mut Peer, words: &[&str]) -> Result<Told<Self>> {
        let reply = peer.call(words)?;
        Ok(Self::of(&reply).map_err(|why| format!("{}: {why}", words.join(" "))))
    }

    /// Parses a reply.
    pub(crate) fn of(reply: &Value) -> Told<Self> {
        let text = match reply {
            Value::Bulk(text) => String::from_utf8_lossy(text),
            other => return Err(refusal(other)),
        };
        if text.lines().count() > MAX_FIELDS {
            return Err(format!("the reply has more than {MAX_FIELDS} lines, which is the limit"));
        }
        let fields = info_fields(&text);
        Ok(Self(fields.map(|(name, value)| (name.to_string(), value.to_string())).collect()))
    }

    /// Returns a field.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns a field as a number.
    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.field(name)?.parse().ok()
    }

    /// Returns the commands that have run without an error, by the section `commandstats`.
    pub(crate) fn executed_commands(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|(name, line)| {
            let count = |key| line.split(',').find_map(|it| it.strip_prefix(key)).unwrap_or("0");
            name.strip_prefix("cmdstat_").filter(|_| count("calls=") != count("failed_calls="))
        })
    }

    /// Returns how often a command has run, by the same section.
    pub(crate) fn calls(&self, command: &str) -> Option<u64> {
        self.field(&format!("cmdstat_{command}"))?
            .split(',')
            .find_map(|it| it.strip_prefix("calls="))?
            .parse()
            .ok()
    }

    /// Returns the number of all keys in database 0. A node without keys has no line for it.
    pub(crate) fn keys(&self) -> usize {
        self.field("db0").and_then(keys_in).unwrap_or(0)
    }

    /// Like [`Self::keys`], with the further databases that Valkey 9 can have.
    pub(crate) fn keys_of_all_databases(&self) -> usize {
        let lines = self.0.iter().filter(|(name, _)| name.starts_with("db"));
        lines.filter_map(|(_, line)| keys_in(line)).fold(0, usize::saturating_add)
    }

    /// Returns how many keys of all databases have a time to live.
    pub(crate) fn volatile_keys(&self) -> usize {
        let lines = self.0.iter().filter(|(name, _)| name.starts_with("db"));
        let counts = lines.flat_map(|(_, line)| line.split(',')).filter_map(|it| it.strip_prefix("expires="));
        counts.filter_map(|it| it.parse().ok()).fold(0, usize::saturating_add)
    }

    /// Returns the numbers of the databases that have keys, in ascending order.
    pub(crate) fn used_databases(&self) -> Vec<u32> {
        let numbers = self.0.keys().filter_map(|name| name.strip_prefix("db")?.parse().ok());
        Vec::from_iter(BTreeSet::from_iter(numbers))
    }

    /// Returns the first database other than 0 that has keys.
    pub(crate) fn further_database(&self) -> Option<u32> {
        self.further_databases().min()
    }

    pub(crate) fn further_databases(&self) -> impl Iterator<Item = u32> {
        let with_keys = self.0.iter().filter(|(_, value)| value.starts_with("keys="));
        with_keys.filter_map(|(name, _)| name.strip_prefix("db")?.parse().ok()).filter(|db| *db != 0)
    }

    /// Returns the product and the version of a server other than Slotproof.
    pub(crate) fn version(&self) -> Option<(Product, Version)> {
        version(|name| self.field(name))
    }

    /// Whether the server leaves the keys of foreign slots out of its answers. That is Redis since 8.4,
    /// whose release candidates have the number 8.3.
    pub(crate) fn hides_keys(&self) -> bool {
        self.version().is_some_and(|(product, version)| product == Product::Redis && version >= [8, 3, 0])
    }
}

impl Peer {
    /// Sends INFO for a caller that cannot go on without it, so a refusal is an error.
    pub(crate) fn required_info(&mut self, sections: &[&str]) -> Result<Info> {
        let words = Info::request(sections);
        match self.call(&words)? {
            reply @ Value::Error(_) => Err(self.unexpected(&words, &reply)),
            reply => Info::of(&reply).map_err(|why| self.wrong(&words.join(" "), &why)),
        }
    }

    /// Returns the value of a directive, or `None` if it is unknown because the node does not report it.
    pub(crate) fn directive(&mut self, name: &str) -> Result<Option<String>> {
        Ok(directive(self, name)?.ok())
    }

    /// Returns the node timeout, or the default if the node does not report it. The default is only
    /// good for a wait that ends in an error.
    pub(crate) fn node_timeout_or_usual(&mut self) -> Duration {
        let ms = self.directive("cluster-node-timeout").ok().flatten().and_then(|ms| ms.parse().ok());
        ms.map_or(USUAL_NODE_TIMEOUT, Duration::from_millis)
    }
}

/// Returns the number of keys in the line of a database.
fn keys_in(line: &str) -> Option<usize> {
    line.strip_prefix("keys=")?.split(',').next()?.parse().ok()
}

/// Returns the product and version of a server with these fields of INFO. Returns `None` for
/// Slotproof, which has its own rules.
pub(crate) fn version<'a>(field: impl Fn(&str) -> Option<&'a str>) -> Option<(Product, Version)> {
    if field("slotproof_version").is_some() {
        return None;
    }
    let valkey = field("valkey_version").map(|v| (Product::Valkey, v));
    let (product, text) = valkey.or_else(|| Some((Product::Redis, field("redis_version")?)))?;
    Some((product, parse_version(text)?))
}

/// Returns the value of a directive.
///
/// # Errors
/// When the connection fails.
pub(crate) fn directive(peer: &mut Peer, name: &str) -> Result<Told<String>> {
    let value = match peer.call(&["CONFIG", "GET", name])? {
        Value::Array(pair) => pair.get(1).and_then(Value::text).ok_or_else(|| "no such directive".into()),
        other => Err(refusal(&other)),
    };
    Ok(value.map_err(|why| format!("CONFIG GET {name}: {why}")))
}

/// Describes a reply that does not answer its request.
pub(crate) fn refusal(reply: &Value) -> String {
    match reply {
        Value::Error(e) => short(e),
        _ => "an answer that makes no sense".into(),
    }
}
