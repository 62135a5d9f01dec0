//! Keeps ports for the nodes of a local cluster, also while a node is down.
//!
//! The system gives the port of an ended process to the next one that asks. A node of another
//! cluster would then answer in the place of a killed node, and the killed node could not start again.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// The port of the cluster bus is greater than the port for clients by this number.
pub const BUS_OFFSET: u16 = 10_000;

/// A port that the system chooses for no other socket while this value
/// lives. Connections to it are refused until a server listens there. A server can do so because it
/// sets `SO_REUSEADDR`, as Redis, Valkey and Slotproof do.
#[derive(Debug)]
pub struct ReservedPort {
    /// The number of the port.
    pub number: u16,
    /// It never listens. It is bound on all addresses, as a server is by default: a socket that has the
    /// port on any of them, even a closed connection, would keep that server from starting.
    _socket: Socket,
}

impl ReservedPort {
    /// Reserves a port that the system chooses.
    pub fn any() -> io::Result<Self> {
        Self::at(0)
    }

    /// Reserves a port for clients, and the port of the cluster bus that belongs to it.
    pub fn for_node() -> io::Result<[Self; 2]> {
        for _ in 0..200 {
            let client = Self::any()?;
            if let Some(Ok(bus)) = client.number.checked_add(BUS_OFFSET).map(Self::at) {
                return Ok([client, bus]);
            }
        }
        Err(io::Error::other("no port is free together with its bus port"))
    }

    fn at(number: u16) -> io::Result<Self> {
        let both =
            Socket::new(Domain::IPV6, Type::STREAM, None).and_then(|it| it.set_only_v6(false).map(|()| it));
        let (socket, all) = match both {
            Ok(socket) => (socket, IpAddr::from(Ipv6Addr::UNSPECIFIED)),
            Err(_) => (Socket::new(Domain::IPV4, Type::STREAM, None)?, Ipv4Addr::UNSPECIFIED.into()),
        };
        // The option is set after the bind, so that the bind fails on a port that is reserved already.
        socket.bind(&SocketAddr::new(all, number).into())?;
        socket.set_reuse_address(true)?;
        let bound = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
        Ok(Self { number: bound.port(), _socket: socket })
    }
}
