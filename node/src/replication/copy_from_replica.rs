//! A master that starts with old files copies the data of its replica, before it joins the cluster.
//!
//! It asks for a dump, as a replica does. But a replica gives its data only while it is connected with
//! its master. So the master first lets it connect: it answers CONTINUE, and sends no write. That
//! changes no data of the replica, and works with redis-server and Valkey too.

use std::time::Duration;

use slotproof_model::shard::{self, Event, Limit};
use slotproof_model::{Address, NodeId};
use tokio::time::{Instant, sleep};

use super::full_sync::receive_dump;
use super::link::{Answer, Wire, begin_sync};
use crate::config::key;
use crate::engine::{Control, Server, Shared, with_server};
use crate::shard::{Lender, seed};

/// How often a wait checks whether it is over.
const LOOK: Duration = Duration::from_millis(20);

impl Control {
    /// Returns why this node does not join its cluster: the kind of cause, and a line for an operator.
    pub(crate) fn stays_out(&self) -> Option<(&str, &str)> {
        // A command of an operator ends the wait before the inquiry notices that.
        let stays_out = self.replication.stays_out.as_ref().filter(|_| self.loading.is_some());
        stays_out.map(|it| (it.kind, &it.reason[..]))
    }
}

impl Server<'_> {
    /// Notes that the client with this id is a replica with the data that is wanted.
    pub(crate) fn welcome_lender(&mut self, client: u64) {
        if let Some(lender) = &mut self.control.replication.lender {
            lender.clients.push(client);
        }
    }

    /// Ends the connections of these replicas. They connect again, and get the real stream later.
    fn dismiss_lenders(&mut self) {
        for id in self.control.replication.lender.take().into_iter().flat_map(|lender| lender.clients) {
            if let Some(client) = self.control.clients.find(id) {
                self.control.clients[client].kill();
            }
        }
    }
}

/// Replaces the data of this master by that of the replica with a name and an address, which has
/// given this answer. Clients get an error meanwhile.
///
/// Returns whether it has succeeded; the log says why not. An error means that the old keys are gone
/// from memory and the new ones could not be loaded. The files are as they were then.
pub(crate) async fn copy_from_replica(
    shared: &Shared,
    name: NodeId,
    address: &Address,
    answer: &shard::Answer,
) -> Result<bool, String> {
    let had_keys = with_server(shared, |server| {
        server.control.begin_loading(0);
        server.control.replication.lender = Some(Lender { wait: answer.wait(), clients: Vec::new() });
        server.has_keys()
    });
    let asked = tokio::select! {
        asked = ask_for_dump(shared, name, address) => asked,
        () = overruled(shared) => None,
    };
    // The replica goes on with a dump that it has begun, also without its master.
    with_server(shared, |server| server.dismiss_lenders());
    let copied = match asked {
        Some((mut wire, Answer::Dump { id, position })) => {
            receive_dump(shared, &mut wire, &id, position).await.ok()
        }
        _ => None,
    };
    let is_copied = copied.is_some();
    let has_keys = with_server(shared, |server| {
        server.control.begin_loading(0);
        if let Some(db) = copied {
            server.resume_with(Event::CopiedReplica { origin: answer.origin(), seed: seed() }, db);
            server.refresh_overdue();
        }
        server.has_keys()
    });
    // A write that is accepted before the new files are whole would not survive a crash.
    while shared.borrow().control.aof.is_rewriting() {
        sleep(LOOK).await;
    }
    shared.borrow_mut().control.end_loading();
    match had_keys && !has_keys && !is_copied {
        true => {
            Err("The data of my replica could not be loaded. My files are unchanged: start me again.".into())
        }
        false => Ok(is_copied),
    }
}

/// Returns when an operator has told this node to join with the data that it has.
async fn overruled(shared: &Shared) {
    while shared.borrow().control.config.yes(key::CLUSTER_START_ASKS_PEERS) {
        sleep(LOOK).await;
    }
}

/// Asks the replica for a dump, whenever a replica has connected that may be this one.
async fn ask_for_dump(shared: &Shared, name: NodeId, address: &Address) -> Option<(Wire, Answer)> {
    let until = Instant::now() + Duration::from_millis(Limit::ReplicaConnects.millis(0));
    let (mut tried, port) = (0, super::link::dialer(shared).port_of(address));
    while Instant::now() < until {
        let connected = shared.borrow().control.replication.lender.as_ref()?.clients.len();
        if connected > std::mem::replace(&mut tried, connected)
            && let Ok(asked) = begin_sync(shared, &address.ip, port, Some((name, address.cport))).await
        {
            return Some(asked);
        }
        sleep(LOOK).await;
    }
    shared.borrow().control.log.warning("My replica has not given me its data. I try again");
    None
}
