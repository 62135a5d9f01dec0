//! What a master knows of its replicas during a hand-over, and what a replica reports.
//!
//! The core decides by the confirmations of the replicas. This file only finds out early that one of
//! them will not come, and names the node.

use slotproof_model::migration::{JobName, Stage};
use slotproof_model::{NodeId, Peer};

use crate::cluster::Cluster;
use crate::engine::{Close, Control, Server, Session};
use crate::shard::{Replica, Report};

/// A replica acknowledges each second. It counts as stopped after this time.
const SILENT_MS: i64 = 3000;

/// Why a hand-over can't go on.
pub(super) struct Obstacle {
    pub(super) reason: String,
    /// Whether it often ends within a moment.
    pub(super) may_pass: bool,
}

/// What a job needs of each replica.
#[derive(Clone, Copy)]
pub(super) struct Need {
    pub(super) offset: i64,
    /// The import whose snapshot has to be in its files.
    pub(super) saved: Option<JobName>,
}

/// The connection of a replica.
type Feed<'c> = (&'c Session, &'c Replica);

fn feeds(control: &Control) -> impl Iterator<Item = Feed<'_>> {
    control.replicas().filter(|(session, _)| session.close == Close::Open)
}

impl Cluster {
    /// Returns the name and the address of a node, for a message.
    pub(super) fn describe(&self, id: NodeId) -> String {
        match self.core.peer(&id).map(|peer| &peer.address) {
            Some(address) => format!("{id} ({}:{})", address.ip, address.port),
            None => id.to_string(),
        }
    }

    fn own_replicas(&self) -> impl Iterator<Item = &Peer> {
        self.core.peers().iter().filter(|peer| peer.is_replica() && peer.master == Some(self.core.me()))
    }

    /// Returns the newest connection of a replica. Of servers that give no name, the one with the most
    /// similar address counts, because a replica can announce any address.
    fn feed_of<'c>(&self, control: &'c Control, peer: &Peer) -> Option<Feed<'c>> {
        let may_be =
            |(session, _): &Feed<'_>| session.node.map_or(session.handshake.port != 0, |id| id == peer.id);
        feeds(control).filter(may_be).max_by_key(|(session, _)| {
            let (ip, port) = session.replica_address();
            (session.node.is_some(), port == self.replication_port(&peer.address), *ip == *peer.address.ip)
        })
    }

    /// Returns a replica that does not have what a job needs. One that gives no name can't report a save.
    pub(super) fn lagging_replica(&self, control: &Control, need: Need) -> Option<NodeId> {
        let has_all = |(session, replica): Feed<'_>| {
            let has_saved = |job| session.node.is_none() || replica.report.imports.get(&job) == Some(&true);
            replica.progress().has(need.offset) && need.saved.is_none_or(has_saved)
        };
        self.own_replicas().find(|peer| !self.feed_of(control, peer).is_some_and(has_all)).map(|peer| peer.id)
    }

    /// Returns why a hand-over can't rely on the replicas of this master.
    pub(super) fn obstacle(&self, server: &Server<'_>, need: Option<Need>) -> Option<Obstacle> {
        if self.core.is_choosing_view() {
            return Some(Obstacle {
                reason: "The members of this shard are changing".into(),
                may_pass: true,
            });
        }
        let mut readers = feeds(server.control).filter_map(|(session, _)| session.node);
        if let Some(id) = readers.find(|id| self.own_replicas().all(|peer| peer.id != *id)) {
            // It could be elected, and the terms would not name it.
            let reason = format!(
                "Node {} copies this master, which does not know it as its replica yet",
                self.describe(id)
            );
            return Some(Obstacle { reason, may_pass: true });
        }
        let now = server.data.now_ms;
        let stall_ms = i64::try_from(self.node_timeout).unwrap_or(i64::MAX).max(SILENT_MS);
        let ignores_import = |replica: &Replica, need: Need| {
            replica.progress().has(need.offset)
                && need.saved.is_some_and(|job| !replica.report.imports.contains_key(&job))
        };
        self.own_replicas().find_map(|peer| {
            let feed = self.feed_of(server.control, peer);
            let fault = feed.and_then(|(_, replica)| replica.report.fault.as_ref());
            let what = match (feed, fault) {
                (None, _) => "is not connected with its master",
                (_, Some(why)) => &format!("can't write its files. {why}"),
                (Some((_, it)), _) if !it.is_online() => "has not finished its full synchronisation",
                (Some((_, it)), _) if now - it.heard_ms > SILENT_MS => "does not answer",
                (Some((_, it)), _) if now - it.advanced_ms > stall_ms => {
                    "does not apply the writes of its master"
                }
                (Some((session, it)), _)
                    if session.node.and(need).is_some_and(|need| ignores_import(it, need)) =>
                {
                    "does not follow the import, because it has keys in these slots"
                }
                _ => return None,
            };
            let reason = format!("Replica {} {what}. A hand-over needs all replicas", self.describe(peer.id));
            Some(Obstacle { reason, may_pass: fault.is_none() })
        })
    }

    /// Returns why this node can't save a record.
    pub(in crate::cluster) fn config_fault(&self) -> Option<String> {
        self.unsaved.as_ref().map(|why| format!("The cluster config file can't be saved: {why}"))
    }

    /// Brings up to date what this node tells its master.
    pub(in crate::cluster) fn report_to_master(&self, server: &mut Server<'_>) {
        let copied = self.core.jobs().iter().filter(|job| matches!(job.stage, Stage::Saving | Stage::Saved));
        let is_journalled = |job| self.transfers.open.get(job).is_some_and(|it| it.waits.is_journalled);
        let imports =
            copied.map(|job| (job.name, job.stage == Stage::Saved || is_journalled(&job.name))).collect();
        let of_files = || self.transfers.open.values().find_map(|transfer| transfer.waits.fault.clone());
        server.control.set_report(Report {
            imports,
            fault: self.config_fault().or_else(of_files),
            ..Report::default()
        });
    }
}
