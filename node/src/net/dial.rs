//! Opens connections to other servers.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpSocket, lookup_host};

use super::{BlockingConnection, Connection};
use crate::config::{Config, key};

/// The settings of outgoing connections. It is a copy, so a task can keep it while it waits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Dialer {
    /// `bind-source-addr`.
    source: Option<IpAddr>,
}

impl Dialer {
    pub(crate) fn new(config: &Config) -> Self {
        Self { source: config.text(key::BIND_SOURCE_ADDR).parse().ok() }
    }

    /// Connects to the first address of `host` that accepts. `limit` holds for the lookup and all
    /// attempts together. After it the error has the kind `TimedOut`.
    pub(crate) async fn dial(self, host: &str, port: u16, limit: Duration) -> io::Result<Connection> {
        let attempts = async {
            let mut last = io::Error::from(ErrorKind::AddrNotAvailable);
            for address in lookup_host((host, port)).await? {
                match self.connect(address).await {
                    Ok(connection) => return Ok(connection),
                    Err(e) => last = e,
                }
            }
            Err(last)
        };
        tokio::time::timeout(limit, attempts).await?
    }

    /// Like [`Self::dial`], but the thread waits, and `limit` holds for each address.
    pub(crate) fn dial_blocking(
        self,
        host: &str,
        port: u16,
        limit: Duration,
    ) -> io::Result<BlockingConnection> {
        let mut last = io::Error::from(ErrorKind::AddrNotAvailable);
        for address in (host, port).to_socket_addrs()? {
            match self.socket(address).and_then(|it| it.connect_timeout(&address.into(), limit).map(|()| it))
            {
                Ok(socket) => return Ok(socket.into()),
                Err(e) => last = e,
            }
        }
        Err(last)
    }

    async fn connect(self, address: SocketAddr) -> io::Result<Connection> {
        let socket = self.socket(address)?;
        socket.set_nonblocking(true)?;
        TcpSocket::from_std_stream(socket.into()).connect(address).await
    }

    /// Returns a socket that is ready to connect to `address`.
    fn socket(self, address: SocketAddr) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        socket.set_tcp_nodelay(true)?;
        if let Some(source) = self.source {
            // As in Redis, the system chooses the address if this one cannot be used.
            let _ = socket.bind(&SocketAddr::new(source, 0).into());
        }
        Ok(socket)
    }
}
