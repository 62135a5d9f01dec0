//! What an administrator sets.

use crate::rules::Rules;
use crate::types::address::Address;
use crate::types::slot::SLOTS;

/// A node's configuration, as far as the protocol reads it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// The version of the protocol that it runs.
    pub rules: Rules,
    /// The number of slots in the cluster. It is 16384, except in small worlds.
    pub slots: u16,
    /// The address that it announces. `ip` is empty unless `cluster-announce-ip` is set. The ports
    /// are those that peers are to use.
    pub announce: Address,
    /// `cluster-announce-hostname`.
    pub hostname: Option<Box<str>>,
    /// `cluster-require-full-coverage`.
    pub require_full_coverage: bool,
    /// `cluster-allow-replica-migration`.
    pub allow_replica_migration: bool,
    /// `cluster-migration-barrier`: the number of replicas that a master keeps when another one
    /// moves to a master without replicas.
    pub migration_barrier: u64,
    /// `cluster-replica-no-failover`.
    pub replica_no_failover: bool,
    /// `cluster-allow-reads-when-down`.
    pub allow_reads_when_down: bool,
    /// `cluster-allow-pubsubshard-when-down`.
    pub allow_pubsubshard_when_down: bool,
    /// `cluster-preferred-endpoint-type`.
    pub endpoint: EndpointType,
    /// Whether the work before sleeping is an input of its own ([`crate::Input::BeforeSleep`]).
    /// Only worlds use this.
    pub split_before_sleep: bool,
    /// A seeded fault: a rule of the protocol that is broken on purpose, so that a test can see the
    /// checker report it.
    #[cfg(feature = "check")]
    #[serde(skip)]
    pub mutation: Option<crate::mutation::Mutation>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            rules: Rules::redis_7_0(),
            slots: SLOTS,
            announce: Address::default(),
            hostname: None,
            require_full_coverage: true,
            allow_replica_migration: true,
            migration_barrier: 1,
            replica_no_failover: false,
            allow_reads_when_down: false,
            allow_pubsubshard_when_down: true,
            endpoint: EndpointType::Ip,
            split_before_sleep: false,
            #[cfg(feature = "check")]
            mutation: None,
        }
    }
}

/// `cluster-preferred-endpoint-type`: how clients are told where a node is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum EndpointType {
    /// Its address.
    #[default]
    Ip,
    /// Its hostname, or `?`.
    Hostname,
    /// Nothing: the client uses the host that it is connected to.
    Unknown,
}

impl EndpointType {
    /// Returns what clients are told about a node with this address and hostname. `None` means that
    /// they use the host that they are connected to.
    pub fn endpoint<'a>(self, ip: &'a str, hostname: Option<&'a str>) -> Option<&'a str> {
        match self {
            Self::Ip => Some(ip),
            Self::Hostname => Some(hostname.filter(|h| !h.is_empty()).unwrap_or("?")),
            Self::Unknown => None,
        }
    }
}

/// What a step may ask about the node's keys.
pub trait Keyspace {
    /// How many keys are in this slot.
    fn keys_in_slot(&self, slot: crate::types::slot::Slot) -> u64;
    /// How many keys there are.
    fn total_keys(&self) -> u64;
    /// What the [splits](crate::split::Splits) say about a slot. A shell without them answers `None`, and its
    /// linearizable shards refuse SETSLOT.
    fn pin(&self, slot: crate::types::slot::Slot) -> Option<Pin> {
        let _ = slot;
        None
    }
}

/// Whether the data of a linearizable shard has its role in a slot. Otherwise that role follows its claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Pin {
    /// It has none.
    Absent,
    /// It has one, which a failover could undo.
    Uncommitted,
    /// Each member has one.
    Firm,
}

/// No keys at all.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoKeys;

impl Keyspace for NoKeys {
    fn keys_in_slot(&self, _: crate::types::slot::Slot) -> u64 {
        0
    }

    fn total_keys(&self) -> u64 {
        0
    }
}
