//! Refuses to start from a copy of nodes.conf that would harm the cluster. The rules are in [`conf`].

use std::net::IpAddr;

use slotproof_model::shard::{Bus, conf};
use slotproof_model::{Address, Saved, nodes_conf};

use crate::net::{Dialer, probe};

/// Returns an error if a node with the name in the file may run at `address`. It is called before this
/// node listens, so a node that starts at its usual address finds nothing there.
pub(crate) fn refuse_second_node(
    saved: &Saved,
    address: &Address,
    path: &str,
    asks_peers: bool,
    dialer: &Dialer,
) -> Result<(), String> {
    let Ok(ip) = address.ip.parse::<IpAddr>() else { return Ok(()) };
    let (bus, port) = (probe::ask_blocking(dialer, &address.ip, address.cport), address.port);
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
