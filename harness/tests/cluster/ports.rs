//! Tests of reserved ports.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

use slotproof::lab::ports::{BUS_OFFSET, ReservedPort};
use socket2::{Domain, Socket, Type};

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_port_stays_reserved_after_its_server_has_ended() -> io::Result<()> {
    let ports = ReservedPort::for_node()?;
    assert_eq!(ports[1].number, ports[0].number + BUS_OFFSET);
    for port in &ports {
        let address = (Ipv4Addr::LOCALHOST, port.number);
        assert_eq!(TcpStream::connect(address).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        drop(TcpListener::bind(address)?);
        for ip in [Ipv4Addr::LOCALHOST, Ipv4Addr::new(127, 0, 0, 7)] {
            let other = Socket::new(Domain::IPV4, Type::STREAM, None)?;
            let bound = other.bind(&SocketAddr::from((ip, port.number)).into());
            assert_eq!(bound.unwrap_err().kind(), io::ErrorKind::AddrInUse);
        }
    }
    Ok(())
}

/// The system chooses among fewer than 30,000 ports, so without a reservation it would choose some of
/// these.
#[test]
#[ignore = "slow"]
fn the_system_does_not_choose_a_reserved_port() -> io::Result<()> {
    let ports = (0..20).map(|_| ReservedPort::any()).collect::<io::Result<Vec<_>>>()?;
    for _ in 0..50_000 {
        let chosen = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        assert!(ports.iter().all(|port| port.number != chosen), "port {chosen}");
    }
    Ok(())
}
