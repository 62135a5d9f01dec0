//! TLS for the connections of the operator's tool.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use slotproof_node::net::BlockingConnection;
pub use slotproof_node::net::tls::ClientOptions as TlsOptions;
use slotproof_node::net::tls::{Connector, is_alert};

/// Time limit for finding out whether a server speaks TLS.
const PROBE_LIMIT: Duration = Duration::from_secs(2);

/// The certificates with which connections are opened.
#[derive(Clone, Debug)]
pub struct Tls {
    options: Arc<TlsOptions>,
    connector: Connector,
}

impl Tls {
    /// Reads the files that the options name.
    ///
    /// # Errors
    /// When a file cannot be used. The error names it.
    pub fn new(options: TlsOptions) -> io::Result<Self> {
        let connector = Connector::new(&options).map_err(io::Error::other)?;
        Ok(Self { options: Arc::new(options), connector })
    }

    /// Returns the arguments with which `redis-cli` connects in this way.
    pub(crate) fn arguments(&self) -> Vec<String> {
        let TlsOptions { cacert, cacertdir, cert, key, sni, insecure, .. } = &*self.options;
        let key = if key.is_some() { key } else { cert };
        let mut words = vec!["--tls".to_owned()];
        for (option, path) in
            [("--cacert", cacert), ("--cacertdir", cacertdir), ("--cert", cert), ("--key", key)]
        {
            words.extend(path.iter().flat_map(|path| [option.to_owned(), path.display().to_string()]));
        }
        words.extend(sni.iter().flat_map(|name| ["--sni".to_owned(), name.clone()]));
        words.extend(insecure.then(|| "--insecure".to_owned()));
        words
    }

    pub(super) fn start(
        &self,
        socket: TcpStream,
        host: &str,
        limit: Duration,
    ) -> io::Result<BlockingConnection> {
        BlockingConnection::with_tls(socket, &self.connector, host, limit).map_err(|e| match e.kind() {
            // A server without TLS waits for the end of a line.
            ErrorKind::WouldBlock | ErrorKind::TimedOut => io::Error::new(
                ErrorKind::TimedOut,
                "no answer to the TLS handshake in time: the server hangs, or this port has no TLS",
            ),
            _ => e,
        })
    }
}

/// Whether the server at this address answers a handshake of TLS. Nothing else is sent to it.
pub(super) fn is_expected_at(address: SocketAddr) -> bool {
    let mut options = TlsOptions::default();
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
