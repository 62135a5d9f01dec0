//! TLS for the connections of the operator's tool.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use slotproof_node::net::BlockingConnection;
pub use slotproof_node::net::tls::ClientOptions as TlsOptions;
use slotproof_node::net::tls::Connector;

use crate::admin::resp::{CONNECT_LIMIT, Connection, dial};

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

    pub(super) fn connect(&self, address: &str, patience: Duration) -> io::Result<Connection> {
        let (socket, host) = dial(address, patience)?;
        match BlockingConnection::with_tls(socket, &self.connector, host, patience.min(CONNECT_LIMIT)) {
            Ok(connection) => Connection::new(connection, patience),
            // A server without TLS waits for the end of a line.
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => Err(io::Error::new(
                ErrorKind::TimedOut,
                "no answer to the TLS handshake in time: the server hangs, or this port has no TLS",
            )),
            Err(e) => Err(e),
        }
    }
}
