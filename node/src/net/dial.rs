//! Opens connections to other servers.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

use slotproof_model::Address;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpSocket, TcpStream, lookup_host};

use super::tls::{Session, Tls};
use super::{BlockingConnection, Connection};
use crate::config::{Config, key};

/// The settings of outgoing connections. It is a copy, so a task can keep it while it waits.
///
/// The handshake of TLS is part of the first request. So a server that accepts a connection and stays
/// silent looks the same with and without TLS.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    /// `bind-source-addr`.
    source: Option<IpAddr>,
    /// Present if connections have TLS.
    tls: Option<Tls>,
    /// `tls-cluster`.
    tls_cluster: bool,
}

impl Dialer {
    /// Returns the dialer for the bus, for MIGRATE and for questions to peers.
    pub(crate) fn for_cluster(config: &Config, tls: &Tls) -> Self {
        Self::new(config, config.yes(key::TLS_CLUSTER).then_some(tls))
    }

    /// Returns the dialer of a replica.
    pub(crate) fn for_replication(config: &Config, tls: &Tls) -> Self {
        Self::new(config, config.yes(key::TLS_REPLICATION).then_some(tls))
    }

    /// Returns the dialer for the stream of an atomic migration. Its keys are encrypted if those of
    /// MIGRATE or those of replication are.
    pub(crate) fn for_migration(config: &Config, tls: &Tls) -> Self {
        Self::new(config, (config.yes(key::TLS_CLUSTER) || config.yes(key::TLS_REPLICATION)).then_some(tls))
    }

    fn new(config: &Config, tls: Option<&Tls>) -> Self {
        let source = config.text(key::BIND_SOURCE_ADDR).parse().ok();
        Self { source, tls: tls.cloned(), tls_cluster: config.yes(key::TLS_CLUSTER) }
    }

    /// Returns the port for clients at which this dialer reaches a node.
    pub(crate) fn port_of(&self, node: &Address) -> u16 {
        node.client_port(self.tls.is_some() == self.tls_cluster)
    }

    fn session(&self, host: &str) -> io::Result<Option<Box<Session>>> {
        self.tls.as_ref().map(|tls| tls.connect(host)).transpose()
    }

    /// Connects to the first address of `host` that accepts. `limit` holds for the lookup and all
    /// attempts together. After it the error has the kind `TimedOut`.
    pub(crate) async fn dial(&self, host: &str, port: u16, limit: Duration) -> io::Result<Connection> {
        let attempts = async {
            let mut last = io::Error::from(ErrorKind::AddrNotAvailable);
            for address in lookup_host((host, port)).await? {
                match self.connect(address).await {
                    Ok(socket) => return Ok(Connection { socket, tls: self.session(host)? }),
                    Err(e) => last = e,
                }
            }
            Err(last)
        };
        tokio::time::timeout(limit, attempts).await?
    }

    /// Like [`Self::dial`], but the thread waits, and `limit` holds for each address.
    pub(crate) fn dial_blocking(
        &self,
        host: &str,
        port: u16,
        limit: Duration,
    ) -> io::Result<BlockingConnection> {
        let mut last = io::Error::from(ErrorKind::AddrNotAvailable);
        for address in (host, port).to_socket_addrs()? {
            match self.socket(address).and_then(|it| it.connect_timeout(&address.into(), limit).map(|()| it))
            {
                Ok(socket) => {
                    return Ok(BlockingConnection { socket: socket.into(), tls: self.session(host)? });
                }
                Err(e) => last = e,
            }
        }
        Err(last)
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let socket = self.socket(address)?;
        socket.set_nonblocking(true)?;
        TcpSocket::from_std_stream(socket.into()).connect(address).await
    }

    /// Returns a socket that is ready to connect to `address`.
    fn socket(&self, address: SocketAddr) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        socket.set_tcp_nodelay(true)?;
        if let Some(source) = self.source {
            // As in Redis, the system chooses the address if this one cannot be used.
            let _ = socket.bind(&SocketAddr::new(source, 0).into());
        }
        Ok(socket)
    }
}
