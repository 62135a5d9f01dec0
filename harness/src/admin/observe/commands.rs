//! The commands that a node has, how often it has executed those that write, and how often it has
//! redirected one.

use std::collections::BTreeMap;

use super::Reading;
use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::client::info::{Told, refusal};
use crate::admin::resp::Value;

/// The position of the categories in a description of COMMAND INFO.
const CATEGORIES: usize = 6;

/// Commands by their names, each with its categories of ACL, such as `@write`.
pub(crate) type Commands = BTreeMap<String, Vec<String>>;

/// Returns those of these commands that a node has.
pub(crate) fn described(peer: &mut Peer, names: Vec<&str>) -> Result<Told<Commands>> {
    if names.is_empty() {
        return Ok(Ok(Commands::new()));
    }
    let command = |(name, description): (&&str, &Value)| {
        let Value::Array(fields) = description else { return None };
        let categories = if let Some(Value::Array(all)) = fields.get(CATEGORIES) { &all[..] } else { &[] };
        Some((name.to_string(), categories.iter().filter_map(Value::text).collect()))
    };
    Ok(match peer.call(&[&["COMMAND", "INFO"], &names[..]].concat())? {
        Value::Array(all) if all.len() == names.len() => {
            Ok(names.iter().zip(&all).filter_map(command).collect())
        }
        other => Err(format!("COMMAND INFO: {}", refusal(&other))),
    })
}

/// Counts the writes that a node has executed, also those without an effect. The commands that
/// move keys do not count.
pub(crate) fn count_writes(peer: &mut Peer) -> Result<Told<u64>> {
    let counters = match Reading::take_sections(peer, &["commandstats"])?.info {
        Ok(counters) => counters,
        Err(why) => return Ok(Err(why)),
    };
    let names =
        counters.executed_commands().filter(|name| !name.starts_with("restore") && *name != "migrate");
    Ok(described(peer, names.collect())?.map(|commands| {
        let writes = commands.iter().filter(|(_, categories)| categories.iter().any(|it| it == "@write"));
        writes.filter_map(|(name, _)| counters.calls(name)).fold(0, u64::wrapping_add)
    }))
}

/// Counts the requests that a node has not executed because it lacks their keys in a slot that it migrates.
pub(crate) fn count_redirections(peer: &mut Peer) -> Result<Told<u64>> {
    Ok(Reading::take_sections(peer, &["errorstats"])?.info.map(|counters| {
        let count = |name| counters.field(name)?.strip_prefix("count=")?.parse().ok();
        ["errorstat_ASK", "errorstat_TRYAGAIN"].into_iter().filter_map(count).fold(0, u64::wrapping_add)
    }))
}
