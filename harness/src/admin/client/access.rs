//! How the tool reaches nodes: the login, the certificates and the time limit.

use std::fmt;
use std::io;
use std::time::Duration;

use super::{SharedLookout, Tls};
use crate::admin::resp::Connection;

/// How to log in at nodes, and how long to wait for them.
#[derive(Clone)]
pub struct Access {
    /// The user that the password belongs to. `None` stands for the default user.
    pub user: Option<String>,
    /// The password for all nodes. MIGRATE uses it to log in at its target, too.
    pub password: Option<String>,
    /// The time limit for connecting, and for one reply.
    pub patience: Duration,
    /// The certificates for all connections. `None` stands for connections without TLS.
    pub tls: Option<Tls>,
    /// What ends the wait for a node that has vanished. Each change sets it up by itself.
    pub lookout: SharedLookout,
}

impl Default for Access {
    fn default() -> Self {
        Self {
            user: None,
            password: None,
            patience: Duration::from_secs(60),
            tls: None,
            lookout: SharedLookout::default(),
        }
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let password = self.password.as_ref().map(|_| "...");
        let mut shown = f.debug_struct("Access");
        shown.field("user", &self.user).field("password", &password);
        shown.field("patience", &self.patience).finish_non_exhaustive()
    }
}

impl Access {
    /// Connects to `address` (`host:port`), with TLS if this access has it. It does not log in.
    pub fn connect(&self, address: &str) -> io::Result<Connection> {
        match &self.tls {
            Some(tls) => tls.connect(address, self.patience),
            None => Connection::open(address, self.patience),
        }
    }

    /// Returns this access without its user and its password.
    pub(crate) fn anonymous(&self) -> Self {
        Self { user: None, password: None, ..self.clone() }
    }

    /// Returns the AUTH command, if there is a password.
    pub(super) fn login(&self) -> Option<Vec<&str>> {
        let password = self.password.as_deref()?;
        Some(["AUTH"].into_iter().chain(self.user.as_deref()).chain([password]).collect())
    }

    /// Returns the arguments with which MIGRATE logs in at its target.
    pub(crate) fn for_migrate(&self) -> Vec<&[u8]> {
        match (&self.user, &self.password) {
            (Some(user), Some(password)) => vec![b"AUTH2", user.as_bytes(), password.as_bytes()],
            (None, Some(password)) => vec![b"AUTH", password.as_bytes()],
            _ => Vec::new(),
        }
    }
}
