//! Refuses to start from a copy of nodes.conf that would harm the cluster.
//!
//! Peers believe a node that has a known name. If a second node starts with the file of a running
//! master, peers send clients to it, and the replicas copy its data. If a node starts from an old
//! file, it may vote twice in one epoch, and it forgets its slots.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use slotproof_model::{NodeId, Saved, nodes_conf};

use crate::replication::probe;

/// How long the start waits for the address in the file: for the connection, and again for the
/// answer.
const PATIENCE: Duration = Duration::from_millis(500);

/// Returns an error if a node with the name in the file answers at the address in the file. It is
/// called before this node listens, so a node that starts at its usual address finds nothing there.
///
/// A program that accepts the connection and is silent may be such a node that stands still. With
/// `asks_peers` that is an error too.
pub(crate) fn refuse_second_node(saved: &Saved, path: &str, asks_peers: bool) -> Result<(), String> {
    let Some(me) = saved.nodes.iter().find(|node| node.id == saved.me) else { return Ok(()) };
    let Ok(ip) = me.address.ip.parse() else { return Ok(()) };
    let Ok(stream) = TcpStream::connect_timeout(&SocketAddr::new(ip, me.address.cport), PATIENCE) else {
        return Ok(());
    };
    match name_at(stream) {
        Err(e) if asks_peers && e.kind() == io::ErrorKind::WouldBlock => Err(format!(
            "The cluster config file {path} belongs to a node at {ip}:{}, where a program accepts connections and \
             does not answer. It may be that node. Stop it first, or start with cluster-start-asks-peers no.",
            me.address.port
        )),
        Ok(name) if name == saved.me => Err(format!(
            "The cluster config file {path} belongs to the node {name}, which runs at {ip}:{}. Two nodes with one \
             name lose keys. Remove the file to start a new node, or stop the other node first.",
            me.address.port
        )),
        _ => Ok(()),
    }
}

/// Returns the name of the node at the other end of a connection of the cluster bus.
fn name_at(mut stream: TcpStream) -> io::Result<NodeId> {
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(&probe::ping())?;
    let mut frame = vec![0; 8];
    stream.read_exact(&mut frame)?;
    frame.resize(probe::frame_length(&frame)?, 0);
    stream.read_exact(&mut frame[8..])?;
    Ok(probe::header_of(&frame)?.sender)
}

/// Returns an error if the file has lower epochs than `durable`, the last durable state of the same
/// node. These epochs never go back while a node runs, so an operator has put an old file there.
pub(crate) fn refuse_old_backup(saved: &Saved, durable: &[u8], path: &str) -> Result<(), String> {
    let Ok(Some(durable)) = nodes_conf::parse(durable) else { return Ok(()) };
    let epochs = |state: &Saved| [("current", state.current_epoch), ("last vote", state.last_vote_epoch)];
    match epochs(saved).into_iter().zip(epochs(&durable.saved)).find(|((_, old), (_, new))| old < new) {
        Some(((name, old), (_, new))) => Err(format!(
            "The cluster config file {path} is an old backup: its {name} epoch is {old}, and this node has had {new}. \
             To start with the latest state, empty the file and keep {path}.durable. To start with the backup all \
             the same, remove {path}.durable."
        )),
        None => Ok(()),
    }
}
