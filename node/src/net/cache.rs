//! The connections that MIGRATE keeps for later requests.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use super::{BlockingConnection, Dialer};

/// The largest number of connections that are kept.
const MAX_SOCKETS: usize = 64;
/// How long a connection is kept without use.
const MAX_IDLE: Duration = Duration::from_secs(10);

/// Connections to the targets of earlier MIGRATEs.
#[derive(Debug, Default)]
pub(crate) struct SocketCache {
    sockets: BTreeMap<(String, u16), CachedSocket>,
}

/// A connection, and what is known of it.
#[derive(Debug)]
pub(crate) struct CachedSocket {
    pub(crate) stream: BlockingConnection,
    /// The database that the connection is on, if that is known.
    pub(crate) db: Option<i64>,
    /// The name that the connection has at the target. It is empty at first.
    pub(crate) name: String,
    /// The arguments of AUTH that are sent on the connection. Empty if it does not log in.
    login: Vec<Vec<u8>>,
    used: Instant,
}

impl SocketCache {
    /// Returns the number of connections.
    pub(crate) fn len(&self) -> usize {
        self.sockets.len()
    }

    /// Closes the connections that have not been used for a long time.
    pub(crate) fn drop_idle(&mut self) {
        self.sockets.retain(|_, s| s.used.elapsed() <= MAX_IDLE);
    }

    /// Returns a kept connection, or opens a new one. A connection stays logged in, so only a
    /// request with the same `login` gets it.
    pub(crate) fn take(
        &mut self,
        dialer: &Dialer,
        host: &str,
        port: u16,
        login: &[&[u8]],
        timeout: Duration,
    ) -> io::Result<CachedSocket> {
        if let Some(socket) = self.sockets.remove(&(host.to_owned(), port)).filter(|it| it.login == login) {
            return Ok(socket);
        }
        let stream = dialer.dial_blocking(host, port, timeout)?;
        let login = login.iter().map(|word| word.to_vec()).collect();
        Ok(CachedSocket { stream, db: None, name: String::new(), login, used: Instant::now() })
    }

    pub(crate) fn put(&mut self, host: &str, port: u16, mut socket: CachedSocket) {
        if self.sockets.len() >= MAX_SOCKETS
            && let Some(oldest) = self.sockets.iter().min_by_key(|(_, s)| s.used).map(|(key, _)| key.clone())
        {
            self.sockets.remove(&oldest);
        }
        socket.used = Instant::now();
        self.sockets.insert((host.to_owned(), port), socket);
    }
}
