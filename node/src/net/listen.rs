//! Listening sockets, for clients and for the cluster bus.

use std::fs::{self, Permissions};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};

use socket2::{Domain, Protocol, SockAddr, SockRef, Socket, Type};
use tokio::net::UnixListener;

use super::{NewSocket, PortListener};

/// Returns the addresses of a `bind` directive, and whether each may be missing (a `-` before it).
pub(crate) fn bind_names(bind: &str) -> Vec<(&str, bool)> {
    bind.split_ascii_whitespace()
        .map(|word| word.strip_prefix('-').map_or((word, false), |rest| (rest, true)))
        .collect()
}

/// Listens on a name of a `bind` directive: an address, a host, `*` (all of IPv4) or `::*` (all of
/// IPv6). Port 0 lets the system choose. Must be called inside a runtime.
pub(crate) fn bind_listener(name: &str, port: u16, backlog: i32) -> io::Result<PortListener> {
    let ip = match name {
        "*" => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        "::*" => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        name => match name.parse() {
            Ok(ip) => ip,
            Err(_) => (name, port)
                .to_socket_addrs()?
                .next()
                .ok_or_else(|| io::Error::new(io::ErrorKind::AddrNotAvailable, "no such host"))?
                .ip(),
        },
    };
    let address = SocketAddr::new(ip, port);
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(backlog.clamp(1, 65535))?;
    PortListener::from_std(socket.into())
}

/// The name of a Unix socket in the file system. It is removed when this value is dropped.
#[derive(Debug)]
pub(crate) struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        // If this fails, the next start removes it.
        #[allow(clippy::disallowed_methods, reason = "a socket has no data")]
        let _ = fs::remove_file(&self.0);
    }
}

/// Listens on a Unix socket. With the permissions 0, the umask decides who may connect.
pub(crate) fn bind_unix(
    path: &Path,
    permissions: u32,
    backlog: i32,
) -> io::Result<(UnixListener, SocketFile)> {
    // A server that was killed has left its socket behind. Other files are not removed.
    if fs::symlink_metadata(path).is_ok_and(|old| old.file_type().is_socket()) {
        #[allow(clippy::disallowed_methods, reason = "a socket has no data")]
        fs::remove_file(path)?;
    }
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SockAddr::unix(path)?)?;
    // CONFIG SET may change the working directory.
    let file = SocketFile(std::path::absolute(path)?);
    if permissions != 0 {
        fs::set_permissions(path, Permissions::from_mode(permissions))?;
    }
    socket.listen(backlog.clamp(1, 65535))?;
    Ok((UnixListener::from_std(socket.into())?, file))
}

/// A new connection, and the address of its client unless it came to the Unix socket. Both kinds
/// have the type `NewSocket`, because they are read and written with the same system calls.
type Accepted = (NewSocket, Option<SocketAddr>);

/// The kinds of sockets on which clients are accepted.
#[derive(Debug)]
pub(crate) enum Listener {
    Tcp(PortListener),
    Unix(UnixListener),
}

impl Listener {
    /// Waits for the next connection.
    pub(crate) async fn accept(&self) -> io::Result<Accepted> {
        match self {
            Self::Tcp(listener) => listener.accept().await.map(|(stream, peer)| (stream, Some(peer))),
            Self::Unix(listener) => {
                let socket = Socket::from(listener.accept().await?.0.into_std()?);
                Ok((NewSocket::from_std(socket.into())?, None))
            }
        }
    }

    /// Refuses all further connections, although the socket is not closed yet.
    pub(crate) fn stop(&self) {
        // Where this is not supported, connections are refused a moment later.
        let _ = self.socket().shutdown(std::net::Shutdown::Both);
    }

    fn socket(&self) -> SockRef<'_> {
        match self {
            Self::Tcp(listener) => listener.into(),
            Self::Unix(listener) => listener.into(),
        }
    }

    /// Calls [`accept_now`].
    pub(crate) fn accept_now(&self) -> io::Result<Accepted> {
        accept_now(self.socket())
    }
}

/// Accepts a connection without waiting, even if the runtime does not know of it yet.
pub(crate) fn accept_now<'a>(listener: impl Into<SockRef<'a>>) -> io::Result<Accepted> {
    let (socket, peer) = listener.into().accept()?;
    socket.set_nonblocking(true)?;
    Ok((NewSocket::from_std(socket.into())?, peer.as_socket()))
}
