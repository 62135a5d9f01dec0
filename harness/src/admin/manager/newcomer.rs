//! Nodes that are not part of a finished cluster yet.

use slotproof_model::{Flags, NodeId, SavedNode};

use super::layout::shares;
use super::{Survey, masterless};
use crate::admin::client::Peer;
use crate::admin::observe::Reading;
use crate::admin::{Error, Result, failed};

/// The greatest number of masters of a cluster. Redis recommends no more nodes.
const MOST_MASTERS: usize = 1000;

/// A node that is to join a cluster, with the answers that it gave at the start.
pub(crate) struct Newcomer {
    pub(crate) id: NodeId,
    /// How it describes itself.
    pub(crate) me: SavedNode,
    /// All nodes that it knows, including itself.
    pub(crate) view: Vec<SavedNode>,
    /// Whether it has open slots.
    pub(crate) open: bool,
    pub(crate) ip: String,
    pub(crate) peer: Peer,
}

impl Newcomer {
    /// Sends a member CLUSTER MEET with the address of this node, if it [may refuse](Peer::may_refuse_meet)
    /// the MEET of this node.
    pub(crate) fn be_admitted_by(&mut self, member: &mut Peer) -> Result<()> {
        if !member.may_refuse_meet()? {
            return Ok(());
        }
        let (ip, port) = self.peer.for_meet()?;
        member.command(&["CLUSTER", "MEET", &ip, &port.to_string(), &self.me.address.cport.to_string()])
    }

    /// Reads the state of a node, which must be in cluster mode.
    pub(crate) fn ask(mut peer: Peer) -> Result<Self> {
        let address = peer.address();
        if !Reading::take_sections(&mut peer, &[])?.required(&peer)?.says("cluster_enabled", "1") {
            return Err(failed(format!("[ERR] Node {address} is not configured as a cluster node.")));
        }
        let saved = peer.view()?.saved;
        let me = saved.nodes.iter().find(|n| n.id == saved.me).cloned();
        let me = me.ok_or_else(|| failed(format!("{address}: does not list itself")))?;
        let open = !saved.migrating.is_empty() || !saved.importing.is_empty();
        Ok(Self { id: me.id, me, view: saved.nodes, open, ip: peer.ip()?, peer })
    }

    /// Whether it knows no other node, and has neither slots nor a master.
    pub(crate) fn is_fresh(&self) -> bool {
        self.view.len() == 1 && self.me.slots.is_empty() && self.me.flags.any(Flags::MASTER)
    }

    /// Whether it has no keys, in any database.
    pub(crate) fn is_empty(&mut self) -> Result<bool> {
        Ok(self.peer.shown_keys()? == 0 && self.peer.further_database()?.is_none())
    }

    /// Returns the error for a node that cannot join, because it is not empty.
    pub(crate) fn is_not_empty(&self, why: &str) -> Error {
        failed(format!(
            "[ERR] Node {} is not empty. Either the node already knows other nodes (check with CLUSTER NODES) or contains some key in \
             database 0 or another one.{why}",
            self.peer.address()
        ))
    }
}

/// Recognises the nodes of an interrupted `create`, and returns a sentence about it. Such nodes
/// have no keys. Each owns no slots or exactly the share of one master, and some shares are
/// missing. Only another run of `create` can finish it, because only that run knows the other
/// nodes.
pub(crate) fn left_unfinished(survey: &mut Survey) -> Result<Option<String>> {
    let mut owned = Vec::new();
    for member in survey.members.iter().filter(|m| !m.slots.is_empty()) {
        let mut ranges = member.slots.ranges();
        let (Some((first, last)), None) = (ranges.next(), ranges.next()) else { return Ok(None) };
        owned.push((u16::from(first), u16::from(last)));
    }
    let fits = |&n: &usize| {
        let shares = shares(n);
        owned.iter().all(|share| shares.contains(share))
    };
    let is_whole = owned.is_empty() || survey.uncovered().is_empty();
    if is_whole || !survey.absent.is_empty() || !masterless::find(survey).is_empty() {
        return Ok(None);
    }
    let Some(masters) = (3..=MOST_MASTERS).find(fits) else { return Ok(None) };
    for member in &mut survey.members {
        if member.peer.size()? > 0 {
            return Ok(None);
        }
    }
    Ok(Some(format!(
        "it looks like an interrupted create: there are no keys, and {} of {masters} masters have their slots. To finish it, run \
         the same slotproof cluster create again, with the same nodes in the same order",
        owned.len()
    )))
}
