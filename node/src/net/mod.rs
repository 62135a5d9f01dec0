//! The sockets of a node: how it listens, how it dials, and its client for other servers.
//!
//! Every outgoing connection is opened by a `Dialer`, and every request to another server is sent
//! by a `Client`. A `Connection` may have TLS, which other modules do not have to know.

mod blocking;
mod cache;
mod client;
mod connection;
mod dial;
mod listen;
pub(crate) mod probe;
#[cfg_attr(not(target_os = "linux"), path = "no_ring.rs")]
mod ring;
pub mod tls;

use std::io::{self, ErrorKind};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};

pub use blocking::BlockingConnection;
pub(crate) use cache::CachedSocket;
pub(crate) use cache::SocketCache;
pub(crate) use client::{Client, Found, Login, line};
pub(crate) use connection::{Connection, handshake, polled};
pub(crate) use dial::Dialer;
pub(crate) use listen::{Listener, SocketFile, accept_now, bind_unix};
pub(crate) use listen::{bind_listener, bind_names};
pub(crate) use ring::Ring;

/// A socket that was accepted, and is not a [`Connection`] yet.
pub(crate) type NewSocket = tokio::net::TcpStream;
/// A socket that listens on a port.
pub(crate) type PortListener = tokio::net::TcpListener;

/// Lets the system probe a connection that has been idle for `idle`. It ends the connection after
/// about twice that time without an answer. An error is ignored: the connection works without probes.
pub(crate) fn keep_alive(connection: &NewSocket, idle: Duration) {
    let interval = (idle / 3).max(Duration::from_secs(1));
    let options = TcpKeepalive::new().with_time(idle).with_interval(interval).with_retries(3);
    let _ = SockRef::from(connection).set_tcp_keepalive(&options);
}

/// Whether a time limit has caused this error. A blocking socket reports that as `WouldBlock`.
pub(crate) fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}
