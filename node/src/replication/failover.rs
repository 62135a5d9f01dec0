//! FAILOVER: a master changes roles with one of its replicas (replication.c `failoverCommand`).
//!
//! Writes wait until a replica has repeated all of the stream, so that none is lost. With FORCE,
//! they wait only until a time limit. Then the master asks the replica with `PSYNC ... FAILOVER` to
//! become the master, and follows it.

use slotproof_model::NodeId;

use crate::engine::{Place, Server};
use crate::resp::Args;
use crate::shard::Failover;

impl Server<'_> {
    /// Holds back all writes while a replica takes over by CLUSTER FAILOVER, or lets them go on.
    pub fn hold_writes(&mut self, hold: bool) {
        if hold {
            self.pause_for_failover();
            self.control.replication.awaits_successor = true;
        } else {
            self.control.replication.awaits_successor = false;
            self.control.aof.wake();
            self.end_pause_for_failover();
        }
    }

    /// The replica at an address.
    fn find_replica(&self, address: &(String, u16)) -> Option<Place> {
        let is_there = |&&place: &&Place| {
            let (host, port) = self.control.clients[place].replica_address();
            host.eq_ignore_ascii_case(&address.0) && port == address.1
        };
        self.control.replication.replicas.iter().find(is_there).copied()
    }

    /// Starts a failover. The error says why there can be none.
    pub(crate) fn start_failover(
        &mut self,
        target: Option<(String, u16)>,
        timeout_ms: Option<i64>,
        force: bool,
    ) -> Result<(), &'static str> {
        let replication = &self.control.replication;
        if replication.failover.is_some() {
            return Err("FAILOVER already in progress.");
        }
        if replication.master.is_some() {
            return Err("FAILOVER is not valid when server is a replica.");
        }
        if replication.replicas.is_empty() {
            return Err("FAILOVER requires connected replicas.");
        }
        if force && (timeout_ms.is_none() || target.is_none()) {
            return Err("FAILOVER with force option requires both a timeout and target HOST and IP.");
        }
        match &target {
            Some(address) => {
                let client =
                    self.find_replica(address).ok_or("FAILOVER target HOST and PORT is not a replica.")?;
                let replica = self.control.clients[client].replica.as_ref();
                if replica.is_none_or(|replica| !replica.is_online()) {
                    return Err("FAILOVER target replica is not online.");
                }
                let (host, port) = address;
                self.control.log.notice(&format!("FAILOVER requested to {host}:{port}."));
            }
            None => self.control.log.notice("FAILOVER requested to any replica."),
        }
        self.pause_for_failover();
        let until_ms = timeout_ms.map(|ms| self.data.now_ms.saturating_add(ms));
        self.control.replication.failover = Some(Failover { target, until_ms, force, in_progress: false });
        // The replicas are asked for their offsets.
        self.control.replication.asks = true;
        Ok(())
    }

    /// Lets the replica become the master, if it has all of the stream or the time is over.
    pub(super) fn go_on_with_failover(&mut self) {
        let (now, position) = (self.data.now_ms, self.control.replication_offset());
        let Some(failover) = self.control.replication.failover.as_ref().filter(|f| !f.in_progress) else {
            return;
        };
        let is_late = failover.until_ms.is_some_and(|until| until <= now);
        if is_late && !failover.force {
            return self.abort_failover("Replica never caught up before timeout");
        }
        let has_all = |&place: &Place| {
            let replica = self.control.clients[place].replica.as_ref();
            replica.is_some_and(|r| r.progress().in_memory() == Some(position))
        };
        let found = match &failover.target {
            Some(address) => self.find_replica(address).filter(has_all),
            None => self.control.replication.replicas.iter().copied().find(has_all),
        };
        let address = match (found, &failover.target) {
            (Some(client), _) => self.control.clients[client].replica_address(),
            (None, Some(address)) if is_late => address.clone(),
            _ => return,
        };
        let (host, port) = &address;
        self.control.log.notice(&match found {
            Some(_) => format!("Failover target {host}:{port} is synced, failing over."),
            None => format!("FAILOVER to {host}:{port} time out exceeded, failing over."),
        });
        if let Some(failover) = &mut self.control.replication.failover {
            (failover.in_progress, failover.target) = (true, Some(address.clone()));
        }
        self.follow(Some(address));
    }

    /// Gives a failover up.
    pub(crate) fn abort_failover(&mut self, why: &str) {
        let Some(failover) = &self.control.replication.failover else { return };
        let in_progress = failover.in_progress;
        self.control.log.notice(&match &failover.target {
            Some((host, port)) => format!("FAILOVER to {host}:{port} aborted: {why}"),
            None => format!("FAILOVER to any replica aborted: {why}"),
        });
        if in_progress {
            self.follow(None);
        }
        self.end_failover();
    }

    /// Lets clients write again after a failover.
    pub(super) fn end_failover(&mut self) {
        if self.control.replication.failover.take().is_some() {
            self.end_pause_for_failover();
        }
    }
}

/// The request in the stream with which a master asks a replica to take over. The name of the replica follows these words.
pub(crate) const REQUEST: [&str; 3] = ["CLUSTER", "FAILOVER", "REPLICAID"];

/// Returns the replica that a request of the stream asks to take over, or `None` for any other request.
pub(super) fn asked_successor(request: Args<'_>) -> Option<NodeId> {
    let is_it = request.len() == 4 && request.iter().take(3).eq(REQUEST.map(str::as_bytes));
    is_it.then(|| NodeId::parse(&request[3]).ok())?
}
