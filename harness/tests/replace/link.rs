//! The connections of the tests of `replace`, which may need a login and TLS.

use std::io;

use slotproof::admin::client::{Access, Tls};
use slotproof::admin::resp::{Connection, Value, info_field};
use slotproof::lab::cluster::{PATIENCE, Seen, parse_view};

/// How a client connects. The default has no login and no TLS.
#[derive(Clone, Default)]
pub(super) struct Login {
    /// The user and the password.
    pub(super) user: Option<(String, String)>,
    pub(super) tls: Option<Tls>,
}

/// A connection to a node.
pub(super) struct Link {
    pub(super) address: String,
    connection: Connection,
}

impl Login {
    pub(super) fn open(&self, address: &str) -> io::Result<Link> {
        let access = Access { patience: PATIENCE, tls: self.tls.clone(), ..Access::default() };
        let mut connection = access.connect(address)?;
        if let Some((user, password)) = &self.user {
            connection.ask(&["AUTH", user, password])?;
        }
        Ok(Link { address: address.into(), connection })
    }
}

impl Link {
    /// Sends the words of a line. An error reply is returned as a value.
    pub(super) fn call(&mut self, line: &str) -> io::Result<Value> {
        let reply = self.connection.call(&line.split(' ').collect::<Vec<_>>());
        reply.map_err(|e| io::Error::other(format!("{}: {line:.80}: {e}", self.address)))
    }

    /// Like [`Self::call`], and an error reply is returned as an error.
    pub(super) fn ask(&mut self, line: &str) -> io::Result<Value> {
        self.call(line)?.ok().map_err(|e| io::Error::other(format!("{}: {line:.80}: {e}", self.address)))
    }

    /// Like [`Self::ask`] for each line, in pipelines.
    pub(super) fn ask_all(&mut self, lines: &[String]) -> io::Result<()> {
        for lines in lines.chunks(500) {
            lines.iter().for_each(|line| self.connection.push(&line.split(' ').collect::<Vec<_>>()));
            self.connection.flush()?;
            self.connection.read_all(lines.len())?.into_iter().try_for_each(|reply| reply.ok().map(drop))?;
        }
        Ok(())
    }

    /// Returns a field of the reply to INFO or CLUSTER INFO, or an empty text.
    pub(super) fn field(&mut self, line: &str, name: &str) -> io::Result<String> {
        Ok(info_field(&self.ask(line)?.text().unwrap_or_default(), name).unwrap_or_default().into())
    }

    pub(super) fn view(&mut self) -> io::Result<Vec<Seen>> {
        parse_view(&self.ask("CLUSTER NODES")?.text().unwrap_or_default())
    }
}
