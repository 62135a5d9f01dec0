//! The addresses that the nodes of one run announce.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener};

use crate::lab::ports::ReservedPort;

/// Whether this system has other loopback addresses than 127.0.0.1. By default macOS has none.
pub(super) fn has_many_hosts() -> bool {
    TcpListener::bind((Ipv4Addr::new(127, 1, 1, 1), 0)).is_ok()
}

/// Gives out addresses that no other run gets while this value lives.
pub(super) struct Addresses {
    /// The first port also names the subnet of this run.
    reserved: Vec<ReservedPort>,
    hosts_in_use: u8,
}

impl Addresses {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { reserved: ReservedPort::for_node()?.into(), hosts_in_use: 0 })
    }

    /// Returns a host in the subnet of this run.
    pub(super) fn host(&self, number: u8) -> Ipv4Addr {
        let [high, low] = self.reserved[0].number.to_be_bytes();
        Ipv4Addr::new(127, high, low, number)
    }

    pub(super) fn with_new_port(&mut self, host: Ipv4Addr) -> io::Result<SocketAddrV4> {
        let ports = ReservedPort::for_node()?;
        let address = SocketAddrV4::new(host, ports[0].number);
        self.reserved.extend(ports);
        Ok(address)
    }

    /// Without a `port`, all hosts get the same free one.
    pub(super) fn with_new_host(&mut self, port: Option<u16>) -> SocketAddrV4 {
        self.hosts_in_use += 1;
        SocketAddrV4::new(self.host(self.hosts_in_use), port.unwrap_or(self.reserved[0].number))
    }
}
