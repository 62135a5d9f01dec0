//! One entry of the node table.

use crate::config::Config;
use crate::types::address::{Address, Flags};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::SlotSet;

use super::digest::PeerDigest;

/// What a node knows about another node, or about itself.
#[derive(Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Peer {
    /// Its name; a placeholder while it is in handshake.
    pub id: NodeId,
    /// Its address.
    pub address: Address,
    /// Its announced hostname.
    pub hostname: Option<Box<str>>,
    /// Its flags as I see them.
    pub flags: Flags,
    /// The master it follows, if it is a replica and that is known.
    pub master: Option<NodeId>,
    /// Its config epoch as recorded here.
    pub config_epoch: Epoch,
    /// Its replication offset as last heard, in bytes.
    pub offset: u64,
    /// The slots that it owns, as recorded here. They always agree with the slot table.
    pub slots: SlotSet,
    /// The number of these slots.
    pub slot_count: u16,
    /// The failure reports about it, sorted by reporter.
    pub reports: Vec<Report>,
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(super) digest: PeerDigest,
}

clone_in_place!(Peer {
    id,
    address,
    hostname,
    flags,
    master,
    config_epoch,
    offset,
    slots,
    slot_count,
    reports,
    digest
});

/// A failure report that has not run out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// The node that has made the report.
    pub reporter: NodeId,
    /// Whether the report was not refreshed after the node became FAIL here. Such a report expires
    /// before FAIL can be cleared.
    pub before_fail: bool,
}

impl Peer {
    /// Creates the entry of a node about which nothing else is known.
    pub(crate) fn new(id: NodeId, address: Address, flags: Flags, slots: u16) -> Self {
        Self {
            id,
            address,
            hostname: None,
            flags,
            master: None,
            config_epoch: Epoch::ZERO,
            offset: 0,
            slots: SlotSet::new(slots),
            slot_count: 0,
            reports: Vec::new(),
            digest: PeerDigest::default(),
        }
    }

    /// Creates a new node's entry about itself.
    pub(super) fn myself(me: NodeId, config: &Config) -> Self {
        let myself = Self::new(me, config.announce.clone(), Flags::MYSELF.with(Flags::MASTER), config.slots);
        Self { hostname: config.hostname.clone(), ..myself }
    }

    /// Whether it is a master.
    #[inline]
    pub fn is_master(&self) -> bool {
        self.flags.any(Flags::MASTER)
    }

    /// Whether it is a replica.
    #[inline]
    pub fn is_replica(&self) -> bool {
        self.flags.any(Flags::REPLICA)
    }

    /// Whether I suspect it, and no majority has agreed yet.
    #[inline]
    pub fn is_pfail(&self) -> bool {
        self.flags.any(Flags::PFAIL)
    }

    /// Whether it counts as failed, because a majority has agreed.
    #[inline]
    pub fn is_fail(&self) -> bool {
        self.flags.any(Flags::FAIL)
    }

    /// Whether it is in handshake, so that its name is a placeholder.
    #[inline]
    pub fn in_handshake(&self) -> bool {
        self.flags.any(Flags::HANDSHAKE)
    }

    /// Whether its address is unknown.
    #[inline]
    pub fn no_address(&self) -> bool {
        self.flags.any(Flags::NOADDR)
    }

    /// Whether it may vote: it is a master with at least one slot.
    #[inline]
    pub fn is_voting(&self) -> bool {
        self.is_master() && self.slot_count > 0
    }
}
