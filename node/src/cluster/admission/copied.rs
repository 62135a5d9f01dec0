//! Refuses to start from a copy of nodes.conf that would harm the cluster. The rules are in [`conf`].

use std::net::IpAddr;
use std::time::Duration;

use slotproof_model::shard::{Bus, Limit, conf, info_field};
use slotproof_model::{Address, NodeId, Saved, nodes_conf};

use crate::net::{Client, Dialer, Login, probe};

/// How long a starting node may take to serve its first client. It asks its peers before that.
const START_LIMIT: Duration = Duration::from_secs(10);
/// The greatest length of a reply to INFO cluster, in bytes.
const MAX_INFO: usize = 64 << 10;

/// Returns an error if a node with the name in the file may run at `address`. It is called before this
/// node listens on its bus, so a node that starts at its usual address finds nothing there. For the
/// same reason, no node waits for one that is still in this check.
pub(crate) fn refuse_second_node(
    saved: &Saved,
    address: &Address,
    path: &str,
    asks_peers: bool,
    dialer: &Dialer,
    login: Option<&Login>,
) -> Result<(), String> {
    let Ok(ip) = address.ip.parse::<IpAddr>() else { return Ok(()) };
    let ask_bus = || probe::ask_blocking(dialer, &address.ip, address.cport);
    let (mut bus, port) = (ask_bus(), address.port);
    if matches!(bus, Bus::Silent) && asks_peers {
        // The bus of a node is silent until it joins. Without a name, it may have joined by now.
        let name = name_of_starting_node(address, dialer, login);
        bus = name.map_or_else(ask_bus, |name| Bus::Node { name, master: None });
    }
    match bus {
        _ if !conf::is_second_node(saved, bus, asks_peers) => Ok(()),
        Bus::Node { name, .. } => Err(format!(
            "The cluster config file {path} belongs to the node {name}, which runs at {ip}:{port}. Two nodes with one \
             name lose keys. Remove the file to start a new node, or stop the other node first."
        )),
        _ => Err(format!(
            "The cluster config file {path} belongs to a node at {ip}:{port}, where a program accepts connections and \
             does not answer. It may be that node. Stop it first, or start with cluster-start-asks-peers no."
        )),
    }
}

/// Returns the name that the server at this address shows to clients, if it has not joined yet.
fn name_of_starting_node(address: &Address, dialer: &Dialer, login: Option<&Login>) -> Option<NodeId> {
    let limit = Duration::from_millis(Limit::Connect.millis(0));
    let mut connection = dialer.dial_blocking(&address.ip, address.port, limit).ok()?;
    let mut client = Client::new(&mut connection);
    let mut ask = |words: &[&[u8]]| client.ask_within(words, MAX_INFO, START_LIMIT).ok();
    let mut info = ask(&[b"INFO", b"cluster"])?;
    // Another program may have this address, so the password is sent only on request.
    if info.starts_with(b"-NOAUTH") || info.starts_with(b"-NOPERM") {
        ask(&login?.request())?;
        info = ask(&[b"INFO", b"cluster"])?;
    }
    info_field(&String::from_utf8_lossy(&info), "cluster_starts_as")?.parse().ok()
}

/// Returns an error if the file has lower epochs than `durable`, the last durable state of the same node.
pub(crate) fn refuse_old_backup(saved: &Saved, durable: &[u8], path: &str) -> Result<(), String> {
    let Ok(Some(durable)) = nodes_conf::parse(durable) else { return Ok(()) };
    match conf::old_backup(saved, &durable.saved) {
        Some((name, old, new)) => Err(format!(
            "The cluster config file {path} is an old backup: its {name} epoch is {old}, and this node has \
             had {new}. To start with the latest state, empty the file and keep {path}.durable. To start \
             with the backup anyway, remove {path}.durable."
        )),
        None => Ok(()),
    }
}
