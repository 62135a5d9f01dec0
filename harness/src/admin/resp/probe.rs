//! Finds out whether a server that has closed a plain connection expects TLS.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use slotproof_node::net::BlockingConnection;
use slotproof_node::net::tls::{ClientOptions, Connector, is_alert};

/// Time limit for finding out whether a server speaks TLS.
const PROBE_LIMIT: Duration = Duration::from_secs(2);

/// Whether the server at this address answers a handshake of TLS. Nothing else is sent to it.
pub(super) fn expects_tls(address: SocketAddr) -> bool {
    let mut options = ClientOptions::default();
    options.insecure = true;
    let (Ok(connector), Ok(socket)) =
        (Connector::new(&options), TcpStream::connect_timeout(&address, PROBE_LIMIT))
    else {
        return false;
    };
    match BlockingConnection::with_tls(socket, &connector, &address.ip().to_string(), PROBE_LIMIT) {
        Ok(_) => true,
        // In TLS 1.2 a server asks for a client certificate within the handshake.
        Err(e) => is_alert(&e),
    }
}
