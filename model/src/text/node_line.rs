//! The line about a node in nodes.conf and in CLUSTER NODES, which have one format (cluster.c
//! `clusterGenNodeDescription`, 7.0:4675).

use core::fmt::Write;
use std::collections::BTreeMap;

use crate::compact::Gather;
use crate::types::address::Flags;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};

/// The parts of such a line that only the shell knows. They are asked for by the name that the node
/// has in the table.
pub trait Stamps {
    /// When the ping that is pending was sent, in ms; 0 = none is pending.
    fn ping_sent_ms(&self, node: &NodeId) -> u64;
    /// When the last PONG was received, in ms; 0 = never.
    fn pong_received_ms(&self, node: &NodeId) -> u64;
    /// Whether there is a connection of mine to this node, established or not.
    fn connected(&self, node: &NodeId) -> bool;
    /// The slots that are [shown as importing](crate::split::Splits::unmarked_imports) without a mark.
    fn unmarked_imports(&self) -> BTreeMap<Slot, NodeId> {
        BTreeMap::new()
    }
}

/// The answers for a node that has never sent a PING, and has no connections.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoStamps;

impl Stamps for NoStamps {
    fn ping_sent_ms(&self, _: &NodeId) -> u64 {
        0
    }

    fn pong_received_ms(&self, _: &NodeId) -> u64 {
        0
    }

    fn connected(&self, _: &NodeId) -> bool {
        false
    }
}

/// The migrating slots and the importing slots of a node.
pub(crate) type OpenSlots<'a> = (&'a BTreeMap<Slot, NodeId>, &'a BTreeMap<Slot, NodeId>);

/// The contents of a line.
pub(crate) struct NodeLine<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) ip: &'a str,
    pub(crate) port: u16,
    /// The auxiliary value `tls-port` of nodes.conf. It is left out if it is 0.
    pub(crate) tls_port: u16,
    pub(crate) cport: u16,
    pub(crate) hostname: Option<&'a str>,
    pub(crate) flags: Flags,
    pub(crate) master: Option<&'a NodeId>,
    /// The config epoch. For a replica with a known master it is that of the master.
    pub(crate) epoch: Epoch,
    pub(crate) slots: &'a SlotSet,
    /// The open slots. Only the line about the node itself has them.
    pub(crate) open: Option<OpenSlots<'a>>,
}

impl NodeLine<'_> {
    /// Appends the line, without its end.
    pub(crate) fn write(&self, stamps: &impl Stamps, out: &mut String) {
        self.try_write(stamps, out).expect("a string takes every write");
    }

    fn try_write(&self, stamps: &impl Stamps, out: &mut String) -> core::fmt::Result {
        write!(out, "{} {}:{}@{}", self.id, self.ip, self.port, self.cport)?;
        match (self.hostname.unwrap_or_default(), self.tls_port) {
            ("", 0) => {}
            (hostname, 0) => write!(out, ",{hostname}")?,
            (hostname, port) => write!(out, ",{hostname},tls-port={port}")?,
        }
        write!(out, " {} ", self.flags)?;
        match self.master {
            Some(master) => out.push_str(master.as_str()),
            None => out.push('-'),
        }
        let connected = self.flags.any(Flags::MYSELF) || stamps.connected(self.id);
        let link = if connected { "connected" } else { "disconnected" };
        let (ping, pong) = (stamps.ping_sent_ms(self.id), stamps.pong_received_ms(self.id));
        write!(out, " {ping} {pong} {} {link}", self.epoch)?;
        let Some((migrating, importing)) = self.open else { return write_slots(self.slots, None, out) };
        let mut shown = stamps.unmarked_imports();
        shown.extend(importing);
        write_slots(self.slots, Some((migrating, &shown)), out)
    }
}

/// Writes ranges of slots, and the open slots after them.
pub(crate) fn write_slots(
    slots: &SlotSet,
    open: Option<OpenSlots<'_>>,
    out: &mut impl Write,
) -> core::fmt::Result {
    for (first, last) in slots.ranges() {
        if first == last { write!(out, " {first}")? } else { write!(out, " {first}-{last}")? }
    }
    match open {
        Some(open) => write_open(open, out),
        None => Ok(()),
    }
}

/// Writes the open slots, ascending. A slot that is both migrating and importing is shown as
/// migrating.
fn write_open((migrating, importing): OpenSlots<'_>, out: &mut impl Write) -> core::fmt::Result {
    let mut all: BTreeMap<Slot, (&str, &NodeId)> =
        importing.iter().map(|(&slot, from)| (slot, ("-<-", from))).into_map();
    all.extend(migrating.iter().map(|(&slot, to)| (slot, ("->-", to))));
    for (slot, (arrow, node)) in all {
        write!(out, " [{slot}{arrow}{node}]")?;
    }
    Ok(())
}
