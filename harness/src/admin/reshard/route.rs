//! Sends MIGRATE to the port at which the source can reach the target, and tries this route without
//! moving a key.

use std::io;
use std::time::Duration;

use super::confirm::TARGET_REPLIED;
use super::info::directive;
use super::peer::short;
use super::{Access, Peer};
use crate::admin::resp::Value;

/// The host and the port that MIGRATE names.
pub(crate) type Route = (String, u16);

/// The result of [`Peer::try_route`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reached {
    /// The target has accepted the login, and has refused the key because of its slot.
    Yes,
    /// The source has got no answer from the target. Holds the error.
    NoAnswer(String),
    /// The target has answered something else. Holds the answer.
    Refused(String),
    /// The source has not tried it. Holds its answer.
    NotTried(String),
}

impl Peer {
    /// Returns the value of a directive, or `None` if it is unknown because the node does not report it.
    pub(crate) fn directive(&mut self, name: &str) -> io::Result<Option<String>> {
        Ok(directive(self, name)?.ok())
    }

    /// Whether the node is known to speak TLS in MIGRATE.
    pub(crate) fn migrates_with_tls(&mut self) -> io::Result<bool> {
        Ok(self.directive("tls-cluster")?.as_deref() == Some("yes"))
    }

    /// Returns the route to this node. A source that speaks TLS to a plain port would wait for the
    /// whole timeout of MIGRATE, and send no heartbeat meanwhile.
    ///
    /// # Errors
    /// When the source speaks TLS, and this node names no port for TLS.
    pub(crate) fn route(&mut self, with_tls: bool) -> io::Result<Route> {
        let (host, plain) = self.for_nodes()?;
        if !with_tls {
            return Ok((host, plain));
        }
        for name in ["cluster-announce-tls-port", "tls-port"] {
            if let Some(port @ 1..) = self.directive(name)?.and_then(|port| port.parse().ok()) {
                return Ok((host, port));
            }
        }
        Err(io::Error::other(format!(
            "the source speaks TLS in MIGRATE (tls-cluster yes), and CONFIG GET tls-port at {} names no port",
            self.address()
        )))
    }

    /// Sends MIGRATE for these keys, and returns the reply. `option` is COPY or REPLACE.
    pub(super) fn migrate(
        &mut self,
        (host, port): &Route,
        login: &Access,
        timeout_ms: u64,
        option: Option<&str>,
        keys: &[Vec<u8>],
    ) -> io::Result<Value> {
        let (port, timeout) = (port.to_string(), timeout_ms.to_string());
        let mut words: Vec<&[u8]> =
            vec![b"MIGRATE", host.as_bytes(), port.as_bytes(), b"", b"0", timeout.as_bytes()];
        words.extend(option.map(str::as_bytes));
        words.extend(login.for_migrate());
        words.push(b"KEYS");
        words.extend(keys.iter().map(Vec::as_slice));
        // MIGRATE applies its timeout to connecting, writing and reading. It does all of this twice
        // if it has used an old connection.
        self.call_slow(&words, Duration::from_millis(timeout_ms.saturating_mul(6)))
    }

    /// Offers a copy of a key to a node that neither owns nor imports its slot. That node answers
    /// with a redirection, so no data changes at either node.
    pub(crate) fn try_route(
        &mut self,
        route: &Route,
        login: &Access,
        timeout_ms: u64,
        key: &[u8],
    ) -> io::Result<Reached> {
        Ok(reached(&self.migrate(route, login, timeout_ms, Some("COPY"), &[key.to_vec()])?))
    }
}

fn reached(reply: &Value) -> Reached {
    match reply {
        Value::Error(e) => match e.strip_prefix(TARGET_REPLIED) {
            // A node that has just joined considers the cluster down for a while.
            Some(own) if matches!(own.split(' ').next(), Some("MOVED" | "CLUSTERDOWN")) => Reached::Yes,
            Some(own) => Reached::Refused(short(own)),
            None if e.starts_with("IOERR") => Reached::NoAnswer(short(e)),
            None => Reached::NotTried(short(e)),
        },
        Value::Status(s) if s == "OK" => {
            Reached::Refused("it has taken a key of a slot that is not open".into())
        }
        other => Reached::NotTried(short(&other.text().unwrap_or_else(|| format!("{other:?}")))),
    }
}
