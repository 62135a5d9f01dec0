//! Where a node can be reached, and the flags a node carries.

use core::fmt;

/// Addresses of a node. `ip` is text as on the wire (at most 45 bytes, empty = not known yet);
/// ports are 0 when unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Address {
    /// Textual IP address.
    pub ip: Box<str>,
    /// Client port (the TLS port in a TLS cluster).
    pub port: u16,
    /// The other client port, or 0: the plain one in a TLS cluster, and otherwise that for TLS.
    pub pport: u16,
    /// Cluster bus port.
    pub cport: u16,
}

impl Address {
    /// Returns the port that a client is told. In a TLS cluster, a client without TLS (`tls` is
    /// false) gets the plain-text port, if it is known. In another cluster the ports have changed
    /// places, so `tls` has to be false for a client with TLS.
    pub fn client_port(&self, tls: bool) -> u16 {
        if !tls && self.pport != 0 { self.pport } else { self.port }
    }

    /// Returns the plain port and the port for TLS. Each is 0 if the node has none.
    pub(crate) fn ports(&self, tls_cluster: bool) -> (u16, u16) {
        if tls_cluster { (self.pport, self.port) } else { (self.port, self.pport) }
    }

    /// Sets the plain port and the port for TLS.
    #[must_use]
    pub fn with_ports(self, (plain, tls): (u16, u16), tls_cluster: bool) -> Self {
        let (port, pport) = if tls_cluster { (tls, plain) } else { (plain, tls) };
        Self { port, pport, ..self }
    }
}

/// The longest textual address that fits the 46 bytes of the wire with its terminator.
pub(crate) const MAX_IP_LEN: usize = 45;

/// The longest hostname that can be announced (server.h `NET_HOST_STR_LEN`, less its terminator).
pub(crate) const MAX_HOSTNAME_LEN: usize = 255;

/// Whether `text` can be an address or a hostname. It must be visible ASCII without quotes and
/// commas, so that it fits into nodes.conf and into an error line. An empty text is allowed: it
/// means "not known".
pub(crate) fn is_host_text(text: &[u8]) -> bool {
    text.iter().all(|b| b.is_ascii_graphic() && !matches!(b, b'"' | b'\'' | b','))
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}@{}", self.ip, self.port, self.cport)
    }
}

/// Node flags, with the bit values of the wire (cluster.h `CLUSTER_NODE_*`).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Flags(pub u16);

impl Flags {
    /// No flag.
    pub(crate) const NONE: Self = Self(0);
    /// A master.
    pub const MASTER: Self = Self(1);
    /// A replica.
    pub const REPLICA: Self = Self(2);
    /// Suspected by me.
    pub const PFAIL: Self = Self(4);
    /// Failing by agreement of the majority.
    pub const FAIL: Self = Self(8);
    /// The node itself.
    pub const MYSELF: Self = Self(16);
    /// Its name is not known yet: the name in the table is a placeholder.
    pub const HANDSHAKE: Self = Self(32);
    /// Its address is not known, or turned out to be that of another node.
    pub const NOADDR: Self = Self(64);
    /// A MEET is to be sent to it when the connection to it is established.
    pub const MEET: Self = Self(128);
    /// A master to which a replica may move by replica migration.
    pub const MIGRATE_TO: Self = Self(256);
    /// A replica that does not try to fail over.
    pub const NOFAILOVER: Self = Self(512);

    /// Whether any of `other`'s flags is set.
    #[inline]
    pub const fn any(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// Whether these flags name both roles. No node can have both, and nodes.conf refuses them.
    pub(crate) const fn has_two_roles(self) -> bool {
        self.any(Self::MASTER) && self.any(Self::REPLICA)
    }

    /// These flags, and `other` too.
    #[inline]
    pub const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// These flags without `other`.
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// These flags with `other` set or cleared.
    pub const fn set(self, other: Self, on: bool) -> Self {
        if on { self.with(other) } else { self.without(other) }
    }

    /// The flags that CLUSTER NODES and nodes.conf show, with their names, in the order in which
    /// they are shown.
    pub const NAMES: [(Self, &'static str); 8] = [
        (Self::MYSELF, "myself"),
        (Self::MASTER, "master"),
        (Self::REPLICA, "slave"),
        (Self::PFAIL, "fail?"),
        (Self::FAIL, "fail"),
        (Self::HANDSHAKE, "handshake"),
        (Self::NOADDR, "noaddr"),
        (Self::NOFAILOVER, "nofailover"),
    ];
}

/// Writes the flags as CLUSTER NODES does: a list with commas, or `noflags`.
impl fmt::Display for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut first = true;
        for (flag, name) in Self::NAMES {
            if self.any(flag) {
                write!(f, "{}{name}", if first { "" } else { "," })?;
                first = false;
            }
        }
        if first { f.write_str("noflags") } else { Ok(()) }
    }
}

impl fmt::Debug for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")?;
        if self.any(Self::MEET) { f.write_str("+meet") } else { Ok(()) }
    }
}
