//! Finds out whether a node would execute a command, without letting it have an effect.

use super::described;
use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::resp::Value;

/// The commands that the journal of a guarded move sends to the source, and to the target.
pub(crate) const JOURNAL: [&[&str]; 2] = [&["dump", "pttl", "multi", "exec"], &["asking", "restore"]];

/// Returns a request that passes the check of its arity, and then fails or only reads. A node checks
/// the permission between the two.
fn probe(name: &str) -> Vec<&str> {
    const KEY: &str = "slotproof:rights";
    let arguments: &[&str] = match name {
        "asking" | "multi" | "exec" | "cluster|info" => &[],
        "dump" | "pttl" | "type" | "pexpiretime" => &[KEY],
        "restore" | "restore-asking" => &[KEY, "-1", "none"],
        "migrate" => &["none", "none", KEY, "none", "none"],
        "cluster|setslot" | "cluster|getkeysinslot" | "cluster|meet" | "wait" => &["none", "none"],
        _ => &["none"],
    };
    name.split('|').chain(arguments.iter().copied()).collect()
}

/// Returns those of these commands that a node lacks or denies, each with its reply. A name has the
/// form `cluster|meet`, and `exec` must follow `multi`.
pub(crate) fn refused<'a>(peer: &mut Peer, names: &[&'a str]) -> Result<Vec<(&'a str, Value)>> {
    let replies = peer.call_all(&Vec::from_iter(names.iter().map(|name| probe(name))))?;
    // The user may lack the key of a probe, and still have all keys that exist.
    let is_denied =
        |reply: &Value| matches!(reply, Value::Error(e) if e.contains("NOPERM") && !e.contains("to access"));
    Ok(names
        .iter()
        .copied()
        .zip(replies)
        .filter(|(_, reply)| reply.is_unknown() || is_denied(reply))
        .collect())
}

/// Whether the node says that it has these commands and allows them. Unlike [`refused`], this counts
/// no error at the node, and does not wait for the end of a pause.
pub(crate) fn are_granted(peer: &mut Peer, user: &str, names: &[&str]) -> Result<bool> {
    let requests =
        Vec::from_iter(names.iter().map(|name| [vec!["ACL", "DRYRUN", user], probe(name)].concat()));
    let is_allowed =
        !peer.call_all(&requests)?.iter().any(|it| matches!(it, Value::Error(_) | Value::Bulk(_)));
    Ok(is_allowed && absent(peer, names)?.is_empty())
}

/// Returns those of these commands that a node is known not to have, whoever sends them.
pub(crate) fn absent<'a>(peer: &mut Peer, names: &[&'a str]) -> Result<Vec<&'a str>> {
    let known = described(peer, names.to_vec())?;
    Ok(names.iter().copied().filter(|name| known.as_ref().is_ok_and(|it| !it.contains_key(*name))).collect())
}
