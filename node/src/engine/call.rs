//! What a command works with.

use super::{Command, Control, Data, Place, Server, Session};
use crate::resp::{Args, Reply};

/// One run of a command for a client.
///
/// Its parts are fields, so that a value can be read from the data while it is written to the
/// reply.
pub struct Call<'c> {
    /// The request; the first argument is the command's name.
    pub args: Args<'c>,
    /// The command that the request names.
    pub command: &'static Command,
    /// The databases. The one that the client has selected is selected.
    pub data: &'c mut Data,
    /// Where the command writes exactly one reply.
    pub reply: &'c mut Reply,
    /// The server around the data: clients, configuration, counters, the cluster.
    pub control: &'c mut Control,
    /// The client that has sent the request.
    pub client: Place,
}

impl Call<'_> {
    /// What the server knows of the client.
    pub(crate) fn session(&self) -> &Session {
        &self.control.clients[self.client]
    }

    /// What the server knows of the client, for changes.
    pub(crate) fn session_mut(&mut self) -> &mut Session {
        &mut self.control.clients[self.client]
    }

    /// Forgets what the server keeps for the client: subscriptions, watched keys, a wait, MONITOR
    /// mode, and the role of a replica.
    pub(crate) fn forget(&mut self) {
        let client = self.client;
        self.server().forget(client);
    }

    /// The data and the control together.
    pub(crate) fn server(&mut self) -> Server<'_> {
        Server { data: self.data, control: self.control }
    }

    /// Propagates another request instead of the client's own. It has to make the same change at
    /// any time and on any server, because replicas and the append-only file read it. A
    /// deterministic command does not need this.
    pub(crate) fn propagate_instead<A: AsRef<[u8]>>(&mut self, request: impl IntoIterator<Item = A>) {
        self.control.propagation.instead(request);
    }
}
