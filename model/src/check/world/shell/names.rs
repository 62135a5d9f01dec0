//! Converts between the positions of nodes in a world, and their names and addresses in the protocol.

use crate::types::address::Address;
use crate::types::id::NodeId;

/// Returns the placeholder with this number: the name that the core gives to a node in handshake.
pub(super) fn placeholder(n: u8) -> NodeId {
    NodeId::parse(format!("{}{n:04}", "h".repeat(36)).as_bytes()).expect("letters and digits")
}

pub(crate) fn placeholder_number(id: &NodeId) -> Option<u8> {
    id.as_str().strip_prefix(&"h".repeat(36))?.parse().ok()
}

pub(crate) fn position_of(id: &NodeId) -> Option<u8> {
    id.as_str().parse().ok()
}

pub(crate) fn by_ip(address: &Address) -> Option<u8> {
    address.ip.strip_prefix("10.0.0.")?.parse::<u8>().ok().map(|n| n - 1)
}

/// Returns the bit of a node, or 0 if it has no position.
pub(super) fn bit(id: &NodeId) -> u8 {
    position_of(id).map_or(0, |i| 1 << i)
}
