//! Keeps ports for the nodes of a local cluster, also while a node is down.
//!
//! The system gives the port of an ended process to the next one that asks. A node of another
//! cluster would then answer in the place of a killed node, and the killed node could not start again.
//!
//! On Linux a bound socket keeps the port. On macOS and the BSDs such a socket would also keep out a
//! server that listens on all addresses. There a port is *claimed*: it has a number that the system
//! does not choose, and a UDP socket with that number shows other clusters that it is taken.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::ops::Range;

use socket2::{Domain, Socket, Type};

/// The port of the cluster bus is greater than the port for clients by this number.
pub const BUS_OFFSET: u16 = 10_000;

/// The ports for clients that can be claimed. They lie above the usual ports of Redis. Their bus ports
/// lie below those that Linux (from 32,768) and macOS (from 49,152) choose.
const CLAIMABLE: Range<u16> = 18_000..32_768 - BUS_OFFSET;
/// How many ports are tried before an error is returned.
const ATTEMPTS: usize = 200;

/// A port that the system chooses for no other socket while this value
/// lives. Connections to it are refused until a server listens there. A server can do so because it
/// sets `SO_REUSEADDR`, as Redis, Valkey and Slotproof do.
#[derive(Debug)]
pub struct ReservedPort {
    /// The number of the port.
    pub number: u16,
    /// It never listens.
    _socket: Socket,
}

impl ReservedPort {
    /// Reserves a port that the system chooses.
    pub fn any() -> io::Result<Self> {
        if cfg!(target_os = "linux") { Self::bound(0) } else { Self::any_claimed() }
    }

    /// Reserves a port for clients, and the port of the cluster bus that belongs to it.
    pub fn for_node() -> io::Result<[Self; 2]> {
        Self::pair(Self::any, if cfg!(target_os = "linux") { Self::bound } else { Self::claimed })
    }

    /// Reserves any port, and the one that fits it. A system may choose thousands of ports in a row that
    /// are too high to have a bus port, so such a port becomes the bus port.
    fn pair(
        mut any: impl FnMut() -> io::Result<Self>,
        at: impl Fn(u16) -> io::Result<Self>,
    ) -> io::Result<[Self; 2]> {
        for _ in 0..ATTEMPTS {
            let chosen = any()?;
            let pair = match chosen.number.checked_add(BUS_OFFSET) {
                Some(bus) => at(bus).map(|bus| [chosen, bus]),
                None => at(chosen.number - BUS_OFFSET).map(|client| [client, chosen]),
            };
            if pair.is_ok() {
                return pair;
            }
        }
        Err(io::Error::other("no port is free together with its bus port"))
    }

    /// Binds on all addresses, as a server does by default: a socket that has the port on any of them,
    /// even a closed connection, would keep that server from starting.
    fn bound(number: u16) -> io::Result<Self> {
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

    fn claimed(number: u16) -> io::Result<Self> {
        let claim = UdpSocket::bind((Ipv4Addr::LOCALHOST, number))?;
        // Another program may use the port.
        drop(Self::bound(number)?);
        Ok(Self { number, _socket: claim.into() })
    }

    /// Follows the choice of the system, so that a port is seldom used again soon.
    fn any_claimed() -> io::Result<Self> {
        for _ in 0..ATTEMPTS {
            let offset = Self::bound(0)?.number % (CLAIMABLE.end - CLAIMABLE.start);
            if let Ok(port) = Self::claimed(CLAIMABLE.start + offset) {
                return Ok(port);
            }
        }
        Err(io::Error::other("no port is free"))
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    /// Returns the ports of a node on a system that counts up from `first`, and begins again at 49,152.
    fn counting_up(first: u16, is_free: impl Fn(u16) -> bool) -> io::Result<[u16; 2]> {
        let at = |number| match is_free(number) {
            true => Ok(ReservedPort { number, _socket: Socket::new(Domain::IPV4, Type::STREAM, None)? }),
            false => Err(io::ErrorKind::AddrInUse.into()),
        };
        let mut free = (first..=u16::MAX).chain(49_152..first).filter(|number| is_free(*number));
        let ports = ReservedPort::pair(|| at(free.next().expect("a free port")), at)?;
        Ok(ports.map(|port| port.number))
    }

    #[test]
    fn a_node_gets_ports_wherever_the_system_has_counted_to() -> io::Result<()> {
        assert_eq!(counting_up(49_152, |_| true)?, [49_152, 59_152]);
        assert_eq!(counting_up(55_535, |_| true)?, [55_535, 65_535]);
        assert_eq!(counting_up(55_536, |_| true)?, [45_536, 55_536]);
        assert_eq!(counting_up(60_000, |port| port != 50_000)?, [50_001, 60_001]);
        assert_eq!(counting_up(65_535, |port| port != 55_535)?, [49_152, 59_152]);
        assert!(counting_up(60_000, |port| port >= 60_000).is_err());
        Ok(())
    }

    #[test]
    fn a_claimed_port_is_free_for_a_server_and_for_no_other_cluster() -> io::Result<()> {
        let [client, bus] = ReservedPort::pair(ReservedPort::any_claimed, ReservedPort::claimed)?;
        assert!(bus.number == client.number + BUS_OFFSET && bus.number < 32_768, "{bus:?}");
        let address = (Ipv4Addr::LOCALHOST, client.number);
        assert_eq!(TcpStream::connect(address).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        drop(TcpListener::bind(address)?);
        assert_eq!(ReservedPort::claimed(client.number).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        Ok(())
    }

    #[test]
    fn the_port_of_another_server_is_not_claimed() -> io::Result<()> {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let refusal = ReservedPort::claimed(server.local_addr()?.port()).unwrap_err();
        assert_eq!(refusal.kind(), io::ErrorKind::AddrInUse);
        Ok(())
    }
}
