//! The numbers of the links between nodes.
//!
//! There are two links for each ordered pair of nodes. A link is one direction of a connection. The
//! *own* link from X to Y belongs to the connection that X opened. The *reply* link from X to Y
//! belongs to the connection that Y opened, and carries the PONGs of X. So the own link from X to Y
//! and the reply link from Y to X are one connection, and are closed together.
//!
//! A node that has its own address for a peer also has a link to itself, for its old PINGs.

use crate::check::scenario::MAX_NODES;

/// The placeholder of a MEET or PING whose sender has crashed since. The connection is closed, so
/// no answer arrives.
pub(crate) const FORMER_LIFE: u8 = u8::MAX;

/// Returns the number of a link.
#[inline]
pub(crate) fn link(from: usize, to: usize, reply: bool) -> u8 {
    ((from * MAX_NODES + to) * 2 + usize::from(reply)) as u8
}

#[inline]
pub(crate) fn source(link: u8) -> usize {
    usize::from(link) / 2 / MAX_NODES
}

#[inline]
pub(crate) fn target(link: u8) -> usize {
    usize::from(link) / 2 % MAX_NODES
}

#[inline]
pub(crate) fn is_reply(link: u8) -> bool {
    link & 1 == 1
}
