//! Which nodes.conf counts at a start, and which one must not be used.
//!
//! The shell replaces nodes.conf without waiting for the disk. A save that has to survive a power failure
//! also goes to a *durable copy*. In a burst of saves, only the copy is written.
//!
//! Peers believe a node that has a known name. If a second node starts with the file of a running master,
//! peers send clients to it, and the replicas copy its data. If a node starts from an old file, it may vote
//! twice in one epoch, and it forgets its slots.

use super::name::Bus;
use crate::state::Saved;
use crate::types::address::Address;
use crate::types::id::{Epoch, NODE_ID_LEN};

/// File systems keep files in blocks of this size, or of a multiple of it, in bytes.
const BLOCK: usize = 512;

/// nodes.conf or its durable copy, as a start finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version<'a> {
    content: &'a [u8],
    stamp: u64,
    checksum: Option<u64>,
}

impl<'a> Version<'a> {
    /// Describes nodes.conf by its content, the time of its last change, and the checksum of the content.
    pub const fn file(content: &'a [u8], stamp: u64, checksum: u64) -> Self {
        Self { content, stamp, checksum: Some(checksum) }
    }

    /// Describes the durable copy. If it was written ahead of nodes.conf, it `replaces` the file with that
    /// checksum, whatever the time stamps say.
    pub const fn copy(content: &'a [u8], stamp: u64, replaces: Option<u64>) -> Self {
        Self { content, stamp, checksum: replaces }
    }
}

/// Which of the two files is the state of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Choice {
    /// nodes.conf, unless it is an [old backup](old_backup).
    File,
    /// The durable copy.
    Copy,
    /// nodes.conf, which an operator has taken from another node. The copy must never count again.
    OtherNode,
}

/// Chooses the later of the two files, if it is complete.
pub fn choose(file: Version<'_>, copy: Version<'_>) -> Choice {
    if owner(file.content).is_some_and(|name| owner(copy.content) != Some(name)) {
        Choice::OtherNode
    } else if is_torn(file.content) || copy.stamp > file.stamp || copy.checksum == file.checksum {
        Choice::Copy
    } else {
        Choice::File
    }
}

/// Whether a file is incomplete after a power failure. Then it has zero bytes, or it ends within a
/// line or at the end of a block. A complete one ends with the line of the epochs. An editor may have
/// left out the end of that line.
fn is_torn(bytes: &[u8]) -> bool {
    let lines = bytes.strip_suffix(b"\n").unwrap_or(bytes);
    let has_epochs = lines.rsplit(|b| *b == b'\n').next().is_some_and(|line| line.starts_with(b"vars "));
    let is_whole = match (bytes.ends_with(b"\n"), has_epochs) {
        (true, true) => true,
        (false, false) => false,
        _ => !bytes.len().is_multiple_of(BLOCK),
    };
    !is_whole || bytes.contains(&0)
}

/// Returns the name of the node to which the content of a nodes.conf belongs. The content may be torn.
pub fn owner(content: &[u8]) -> Option<&[u8]> {
    const FLAG: &[u8] = b"myself,";
    let flag = content.windows(FLAG.len()).position(|window| window == FLAG)?;
    let line = content[..flag].iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    // A hole may have taken the name, or the end of the line before it.
    content[line..].get(..NODE_ID_LEN).filter(|_| !content[line..flag].contains(&0))
}

/// Finds an epoch that is lower in nodes.conf than in the durable copy, and returns its name and both values.
/// These epochs never go back while a node runs, so an operator has put an old file there. The node does not
/// start.
pub fn old_backup(file: &Saved, copy: &Saved) -> Option<(&'static str, Epoch, Epoch)> {
    let current = ("current", file.current_epoch, copy.current_epoch);
    let vote = ("last vote", file.last_vote_epoch, copy.last_vote_epoch);
    [current, vote].into_iter().find(|(_, old, new)| old < new)
}

/// Returns the address at which a starting node looks for a [second node](is_second_node) with its name.
///
/// `announced` is present if directives set the IP address or the port of the bus that this node announces.
/// If the file has that address, it leads to this node, for example through a proxy. A proxy would accept a
/// connection and not answer, so the node does not look there.
pub fn former_address<'s>(file: &'s Saved, announced: Option<&Address>) -> Option<&'s Address> {
    let old = &file.nodes.iter().find(|node| node.id == file.me)?.address;
    let is_own =
        announced.is_some_and(|new| old.cport == new.cport && (new.ip.is_empty() || old.ip == new.ip));
    (!is_own).then_some(old)
}

/// Whether a node with the name in the file may run at its [`former_address`], where the bus has given this
/// answer. The node does not start then. A silent program may be such a node that stands still, so it counts
/// if the node `asks_peers` (`cluster-start-asks-peers`).
pub fn is_second_node(file: &Saved, bus: Bus, asks_peers: bool) -> bool {
    match bus {
        Bus::Node { name, .. } => name == file.me,
        Bus::Silent => asks_peers,
        Bus::Closed | Bus::Unknown => false,
    }
}
