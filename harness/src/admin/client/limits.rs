//! Limits on what nodes may say about a cluster. They are far above real use: a cluster is designed
//! for 1000 nodes. A reply that is too long is refused before it is read, and others before they are parsed.

use slotproof_model::SLOTS;

use super::info::Info;
use super::session::is_command;
use crate::admin::Result;
use crate::admin::resp::MAX_REPLY;

/// The greatest number of nodes in one reply to CLUSTER NODES, and in all replies together.
pub(crate) const MAX_NODES: usize = 4096;
/// The greatest length of a reply to CLUSTER NODES or INFO, in bytes.
pub(crate) const MAX_TEXT: usize = 8 << 20;
/// The greatest number of lines in a reply to INFO. A server has a few hundred.
pub(crate) const MAX_FIELDS: usize = 10_000;
/// How often a reply to CLUSTER NODES may list each slot on average. A node lists it once.
const MAX_LISTED: usize = 16;

/// The greatest size of another reply that describes a server, in bytes. CLUSTER SLOTS has about half of
/// it if each slot is a range of its own, with three nodes.
const MAX_DESCRIPTION: usize = 64 << 20;

/// The requests whose replies have at most [`MAX_TEXT`].
const TEXTS: [&str; 3] = [Info::COMMAND, "CLUSTER|NODES", "CLUSTER|INFO"];
/// The requests whose replies have no names of keys, values or code. CLUSTER GETKEYSINSLOT is an exception.
const DESCRIPTIONS: [&str; 24] = [
    "ACL", "ASKING", "AUTH", "BGSAVE", "CLUSTER", "COMMAND", "CONFIG", "DBSIZE", "HELLO", "LASTSAVE",
    "MEMORY", "MIGRATE", "MODULE", "MULTI", "PING", "PTTL", "PUBLISH", "READONLY", "RESTORE", "ROLE",
    "SELECT", "TIME", "TYPE", "WAIT",
];

/// Returns the greatest size of the reply to a request, in bytes.
pub(super) fn of_reply<A: AsRef<[u8]>>(words: &[A]) -> usize {
    let is = |name: &str| is_command(words, name);
    if TEXTS.into_iter().any(is) {
        MAX_TEXT
    } else if DESCRIPTIONS.into_iter().any(is) && !is("CLUSTER|GETKEYSINSLOT") {
        MAX_DESCRIPTION
    } else {
        MAX_REPLY
    }
}

/// Checks the size of a reply to CLUSTER NODES.
///
/// # Errors
/// The limit that the reply exceeds, as a part of a sentence.
pub(crate) fn check_view(text: &str) -> Result<(), String> {
    let nodes = text.lines().count();
    if nodes > MAX_NODES {
        return Err(format!("the reply lists {nodes} nodes, and the limit is {MAX_NODES}"));
    }
    let width = |word: &str| {
        let (first, last) = word.split_once('-')?;
        last.parse::<u16>().ok()?.checked_sub(first.parse().ok()?).map(usize::from)
    };
    let listed: usize = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').filter_map(width).sum();
    if listed > MAX_LISTED * usize::from(SLOTS) {
        return Err(format!("the reply lists each slot more than {MAX_LISTED} times, which is the limit"));
    }
    Ok(())
}
