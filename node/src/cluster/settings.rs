//! Reads the directives for the core and for the bus.

use slotproof_model::{Address, Config, EndpointType, Rules, Validity};

use crate::config::{Key, key};
use crate::engine::Control;

/// Changes the settings of the core: see [`crate::run_variant`].
pub(crate) type Adjust = Box<dyn Fn(&mut Config)>;

/// Returns the port of the cluster bus, or `None` if it is out of range.
pub(super) fn bus_port(server: &Control) -> Option<u16> {
    match server.config.int(key::CLUSTER_PORT) {
        0 if server.config.yes(key::TLS_CLUSTER) => server.tls_port().checked_add(10_000),
        0 => server.port.checked_add(10_000),
        port => u16::try_from(port).ok(),
    }
}

/// Whether directives set the IP address or the port of the bus that this node announces.
pub(super) fn announces_address(server: &Control, core: &Config) -> bool {
    !core.announce.ip.is_empty() || server.config.int(key::CLUSTER_ANNOUNCE_BUS_PORT) != 0
}

/// Returns how old the data of a replica may be in an election.
pub(super) fn validity(server: &Control) -> Validity {
    let number = |key| server.config.int(key).unsigned_abs();
    Validity {
        factor: number(key::CLUSTER_REPLICA_VALIDITY_FACTOR),
        node_timeout_ms: number(key::CLUSTER_NODE_TIMEOUT),
        ping_period_ms: number(key::REPL_PING_REPLICA_PERIOD) * 1000,
    }
}

/// Returns the part of the configuration that the core needs.
pub(super) fn core_config(server: &Control, adjust: &Adjust) -> Config {
    let config = &server.config;
    let port = |key: Key<i64>, default: u16| {
        u16::try_from(config.int(key)).ok().filter(|&p| p != 0).unwrap_or(default)
    };
    let hostname = config.text(key::CLUSTER_ANNOUNCE_HOSTNAME);
    let tls_cluster = config.yes(key::TLS_CLUSTER);
    let announced = |default| port(key::CLUSTER_ANNOUNCE_PORT, default);
    let ports = match port(key::CLUSTER_ANNOUNCE_TLS_PORT, 0) {
        // With TLS alone, `cluster-announce-port` can only mean the port for TLS.
        0 if tls_cluster && server.port == 0 => (0, announced(server.tls_port())),
        0 => (announced(server.port), server.tls_port()),
        tls => (announced(server.port), tls),
    };
    let mut core = Config {
        announce: Address {
            ip: config.text(key::CLUSTER_ANNOUNCE_IP).into(),
            cport: port(key::CLUSTER_ANNOUNCE_BUS_PORT, bus_port(server).unwrap_or(0)),
            ..Address::default()
        }
        .with_ports(ports, tls_cluster),
        hostname: (!hostname.is_empty()).then(|| hostname.into()),
        require_full_coverage: config.yes(key::CLUSTER_REQUIRE_FULL_COVERAGE),
        allow_replica_migration: config.yes(key::CLUSTER_ALLOW_REPLICA_MIGRATION),
        migration_barrier: config.int(key::CLUSTER_MIGRATION_BARRIER).unsigned_abs(),
        replica_no_failover: config.yes(key::CLUSTER_REPLICA_NO_FAILOVER),
        allow_reads_when_down: config.yes(key::CLUSTER_ALLOW_READS_WHEN_DOWN),
        allow_pubsubshard_when_down: config.yes(key::CLUSTER_ALLOW_PUBSUBSHARD_WHEN_DOWN),
        endpoint: match &*config.text(key::CLUSTER_PREFERRED_ENDPOINT_TYPE) {
            "hostname" => EndpointType::Hostname,
            "unknown-endpoint" => EndpointType::Unknown,
            _ => EndpointType::Ip,
        },
        rules: Rules::named(&config.text(key::CLUSTER_RULES)).unwrap_or_default(),
        ..Config::default()
    };
    adjust(&mut core);
    core
}
