//! Limits on what nodes may say about a cluster. They are far above real use: a cluster is designed
//! for 1000 nodes. A reply beyond them is refused before it is parsed.

use slotproof_model::SLOTS;

/// The greatest number of nodes in one reply to CLUSTER NODES, and in all replies together.
pub(crate) const MAX_NODES: usize = 4096;
/// The greatest length of a reply to CLUSTER NODES or INFO, in bytes.
pub(crate) const MAX_TEXT: usize = 8 << 20;
/// The greatest number of lines in a reply to INFO. A server has a few hundred.
pub(crate) const MAX_FIELDS: usize = 10_000;
/// How often a reply to CLUSTER NODES may list each slot on average. A node lists it once.
const MAX_LISTED: usize = 16;

/// Checks the size of a reply to CLUSTER NODES.
///
/// # Errors
/// The limit that the reply exceeds, as a part of a sentence.
pub(crate) fn check_view(text: &str) -> Result<(), String> {
    if text.len() > MAX_TEXT {
        return Err(format!("the reply has {} bytes, and the limit is {MAX_TEXT}", text.len()));
    }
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
