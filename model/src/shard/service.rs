//! Who is served while a node has not joined its cluster, and where a blocked client goes.

use crate::route::{RequestKind, Route, RouteTable};
use crate::types::key_slot::key_slot;
use crate::vocabulary::command::Command;

/// What a node does that has not joined, or a server that loads data.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Wait {
    /// It loads data, or stays out because of an objection.
    Loading,
    /// It waits for the start of another node ([`crate::Objection::awaits_start`]). To clients and peers it is a node
    /// whose cluster is down, so that nodes can be started one after the other.
    Alone,
    /// It wants to copy its replica ([`crate::Admission::Copy`]), which it recognizes by these arguments of
    /// PSYNC.
    ///
    /// A replica gives its data only while it is connected with its master. So the master lets it connect:
    /// it answers CONTINUE, and sends no write.
    ForReplica {
        /// The replication id of the replica.
        id: String,
        /// The first byte that the replica does not have.
        offset: u64,
    },
}

/// A command that may not run while data is loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Request<'a> {
    /// PING.
    Ping,
    /// DBSIZE.
    DbSize,
    /// CLUSTER MYID.
    MyId,
    /// CLUSTER SAVECONFIG.
    SaveConfig,
    /// Any other subcommand of CLUSTER.
    Cluster,
    /// PSYNC, with its id and its offset.
    Psync(&'a [u8], &'a [u8]),
    /// Any other command.
    Other,
}

/// What a [`Request`] gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Service {
    /// It runs. PSYNC gets CONTINUE and no stream.
    Run,
    /// The error LOADING.
    Loading,
    /// The error CLUSTERDOWN.
    ClusterDown,
    /// An error that a replica takes for a demand of a password, so that it goes on with its handshake.
    /// To a client it says that the server is not ready.
    NotReady,
}

impl Wait {
    /// Decides what a request gets. No key is read or written, and no replica gets data.
    pub fn serve(&self, request: Request<'_>) -> Service {
        match (self, request) {
            // A command for the core ends the wait, and SAVECONFIG is no reason for that.
            (Self::Alone, Request::Ping | Request::DbSize | Request::MyId | Request::Cluster) => Service::Run,
            // After any error but LOADING a replica would not try PSYNC again.
            (Self::Alone, Request::Psync(..)) => Service::Loading,
            (Self::Alone, _) => Service::ClusterDown,
            (Self::ForReplica { .. }, Request::Ping) => Service::NotReady,
            (Self::ForReplica { .. }, Request::MyId) => Service::Run,
            // A replica with less data must not connect: its data would then count as fresh in an election.
            (Self::ForReplica { id, offset }, Request::Psync(its_id, its_offset))
                if its_id.eq_ignore_ascii_case(id.as_bytes())
                    && its_offset == offset.to_string().as_bytes() =>
            {
                Service::Run
            }
            _ => Service::Loading,
        }
    }
}

/// Whether CLUSTER with these arguments makes a node join that waits [alone](Wait::Alone). Each command that
/// changes the cluster does: all addresses may be new, so that none of the known nodes will ever answer.
pub fn ends_wait(arguments: &[&[u8]]) -> bool {
    Command::parse(arguments).is_ok()
}

impl RouteTable {
    /// Decides whether a client may go on waiting for keys at this node. `write` says whether its command
    /// writes, and `readonly` whether it has sent READONLY (cluster.c `clusterRedirectBlockedClientIfNeeded`).
    pub fn route_blocked<'k>(
        &self,
        write: bool,
        readonly: bool,
        keys: impl Iterator<Item = &'k [u8]>,
    ) -> Route {
        // While the cluster is down, no write can end the wait.
        let kind = RequestKind {
            write: write || !self.state_ok(),
            asking: true,
            readonly,
            ..RequestKind::default()
        };
        // A migrating or importing slot is still served: its keys count as present.
        self.route(kind, keys, |key| key_slot(key), |_| true)
    }
}
