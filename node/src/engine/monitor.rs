//! MONITOR shows every command of every client, as it is run (replication.c
//! `replicationFeedMonitors`).

use super::slowlog::redacted;
use super::{Call, Command, Place, Server};
use crate::config::key;
use crate::observe::unix_micros;
use crate::resp::{Args, Reply, quote};

impl Call<'_> {
    /// Shows a command to all clients in MONITOR mode before it runs. Scripts do this, so that
    /// their own commands are shown after them.
    pub(crate) fn show_to_monitors(&mut self) {
        if self.control.monitors > 0 {
            let (client, command, args) = (self.client, self.command, self.args);
            feed(&mut self.server(), client, command, args);
        }
    }
}

/// Shows a command to all clients in MONITOR mode.
pub(super) fn feed(server: &mut Server<'_>, client: Place, command: &'static Command, args: Args<'_>) {
    let micros = unix_micros();
    let session = &server.control.clients[client];
    let unix = session.is_unix.then(|| format!("unix:{}", server.control.config.text(key::UNIXSOCKET)));
    let peer = if session.in_script { "lua" } else { unix.as_ref().unwrap_or(&session.peer) };
    let mut line =
        format!("{}.{:06} [{} {peer}]", micros / 1_000_000, micros % 1_000_000, session.db).into_bytes();
    for (i, arg) in args.iter().enumerate() {
        line.push(b' ');
        quote(&mut line, if redacted(command, args, i) { b"(redacted)" } else { arg });
    }
    let mut reply = Reply::default();
    reply.status_bytes(&line);
    for other in server.control.clients.places() {
        if server.control.clients[other].monitor {
            server.send(other, reply.pending());
        }
    }
}
