//! A gate in front of the bus port of a node. It forwards whole frames, and can delay or cut the
//! connections of single peers.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::thread;

use slotproof_model::NodeId;
use slotproof_model::wire::{decode, frame_length};

use crate::admin::resp::Value;
use crate::lab::cluster::{Cluster, Node};

/// A connection with a longer frame is closed.
const MAX_FRAME: usize = 64 << 20;

/// How a gate treats connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Passage {
    /// Frames pass at once.
    #[default]
    Open,
    /// Frames wait, in both directions, and pass in their order when the gate is open again.
    Held,
    /// Connections are closed. New ones are closed as soon as their first frame names the peer.
    Cut,
}

/// A gate in front of one node.
#[derive(Debug)]
pub struct Gate {
    /// The port at which peers reach the node through the gate.
    pub port: u16,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The passage for peers without a passage of their own.
    usual: Passage,
    of: BTreeMap<NodeId, Passage>,
    connections: Vec<Arc<Connection>>,
    is_closed: bool,
}

/// A connection from a peer, and its continuation to the node.
#[derive(Debug)]
struct Connection {
    near: TcpStream,
    far: TcpStream,
    /// The sender of the first frame.
    peer: OnceLock<NodeId>,
}

impl Connection {
    fn close(&self) {
        // Errors are ignored, because the connection may be closed already.
        let _ = self.near.shutdown(Shutdown::Both);
        let _ = self.far.shutdown(Shutdown::Both);
    }
}

impl State {
    fn passage(&self, connection: &Connection) -> Passage {
        match connection.peer.get().and_then(|peer| self.of.get(peer)) {
            _ if self.is_closed => Passage::Cut,
            Some(own) => *own,
            None => self.usual,
        }
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Changes how connections are treated, and closes those that are cut.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state();
        change(&mut state);
        state.connections.iter().filter(|c| state.passage(c) == Passage::Cut).for_each(|c| c.close());
        self.changed.notify_all();
    }
}

impl Gate {
    /// Opens a gate in front of a port of this machine.
    ///
    /// # Errors
    /// When no port is free.
    pub fn before(bus: u16) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        let shared = Arc::new(Shared::default());
        let of_thread = Arc::clone(&shared);
        thread::spawn(move || {
            for near in listener.incoming().filter_map(Result::ok) {
                if of_thread.state().is_closed {
                    break;
                }
                // The peer sees a closed connection if the node does not listen.
                if let Ok(far) = TcpStream::connect(("127.0.0.1", bus)) {
                    join(&of_thread, near, far);
                }
            }
        });
        Ok(Self { port, shared })
    }

    /// Sets the passage for all peers that have no passage of their own.
    pub fn set(&self, passage: Passage) {
        self.shared.change(|state| state.usual = passage);
    }

    /// Sets the passage for connections that this peer opens.
    pub fn set_for(&self, peer: NodeId, passage: Passage) {
        self.shared.change(|state| {
            state.of.insert(peer, passage);
        });
    }

    /// Removes the passage of this peer, so that its connections are treated like those of other
    /// peers.
    pub fn unset_for(&self, peer: &NodeId) {
        self.shared.change(|state| {
            state.of.remove(peer);
        });
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        self.shared.change(|state| state.is_closed = true);
        // Wakes the thread that accepts connections, so that it ends.
        let _ = TcpStream::connect(("127.0.0.1", self.port));
    }
}

/// Copies frames in both directions, with a thread for each direction.
fn join(shared: &Arc<Shared>, near: TcpStream, far: TcpStream) {
    let connection = Arc::new(Connection { near, far, peer: OnceLock::new() });
    shared.state().connections.push(Arc::clone(&connection));
    for inwards in [true, false] {
        let (shared, connection) = (Arc::clone(shared), Arc::clone(&connection));
        thread::spawn(move || {
            // An error ends the connection, as it would without a gate.
            let _ = copy(&shared, &connection, inwards);
            connection.close();
            shared.state().connections.retain(|c| !Arc::ptr_eq(c, &connection));
        });
    }
}

fn copy(shared: &Shared, connection: &Connection, inwards: bool) -> io::Result<()> {
    let Connection { near, far, .. } = connection;
    let (from, mut to) = if inwards { (near, far) } else { (far, near) };
    each_frame(from, |frame| {
        if inwards && connection.peer.get().is_none() {
            let _ = connection.peer.set(decode(frame).map_err(io::Error::other)?.header.sender);
        }
        // The lock is kept while the frame is written, so that no frame passes once the gate is
        // held.
        let is_held = |state: &mut State| state.passage(connection) == Passage::Held;
        let state = shared.changed.wait_while(shared.state(), is_held);
        let state = state.unwrap_or_else(std::sync::PoisonError::into_inner);
        if state.passage(connection) == Passage::Cut {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        to.write_all(frame)
    })
}

/// Reads frames from a bus connection until it ends or a frame is invalid.
pub(crate) fn each_frame(
    mut from: impl Read,
    mut came: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let (mut bytes, mut part) = (Vec::new(), [0; 16 << 10]);
    loop {
        let n = from.read(&mut part)?;
        if n == 0 {
            return Ok(());
        }
        bytes.extend_from_slice(&part[..n]);
        while let Some(length) = frame_length(&bytes, MAX_FRAME).map_err(io::Error::other)? {
            if bytes.len() < length {
                break;
            }
            came(&bytes[..length])?;
            bytes.drain(..length);
        }
    }
}

/// Puts a gate in front of each node of a running cluster, and waits until all peers use the gates.
/// Restarted nodes keep their gates.
///
/// # Errors
/// When a node refuses, or its peers do not learn the port of the gate.
pub fn gates_before(cluster: &mut Cluster) -> io::Result<Vec<Gate>> {
    let mut gates = Vec::new();
    for node in &mut cluster.nodes {
        let gate = Gate::before(node.bus_port())?;
        node.set("cluster-announce-bus-port", &gate.port.to_string())?;
        gates.push(gate);
    }
    let links = 2 * (gates.len() - 1);
    let uses_gates = |node: &Node| {
        let text = node.ask("CLUSTER NODES")?.text().unwrap_or_default();
        let is_linked = matches!(node.ask("CLUSTER LINKS")?, Value::Array(found) if found.len() == links);
        Ok(is_linked && gates.iter().all(|gate| text.contains(&format!("@{}", gate.port))))
    };
    cluster.wait("all nodes are reached through their gates", |c| c.all(uses_gates))?;
    Ok(gates)
}

#[cfg(test)]
mod tests {
    use super::*;
    use slotproof_model::wire::encode;
    use slotproof_model::{Address, Body, Epoch, Flags, Header, Message, SLOTS, SlotSet};

    /// Returns a message of this peer, as bytes.
    fn frame(sender: NodeId) -> Vec<u8> {
        let header = Header {
            sender,
            current_epoch: Epoch(1),
            config_epoch: Epoch(1),
            offset: 0,
            slots: SlotSet::new(SLOTS),
            master: None,
            address: Address::default(),
            flags: Flags::MASTER,
            state_ok: true,
            paused: false,
            force_ack: false,
        };
        encode(&Message { header, body: Body::Fail(sender) })
    }

    /// Opens a connection through the gate, and sends a first frame from this peer. Returns both
    /// ends.
    fn connected(gate: &Gate, node: &TcpListener, sender: NodeId) -> io::Result<[TcpStream; 2]> {
        let mut peer = TcpStream::connect(("127.0.0.1", gate.port))?;
        let (mut arrived, _) = node.accept()?;
        peer.write_all(&frame(sender))?;
        arrived.read_exact(&mut frame(sender))?;
        Ok([peer, arrived])
    }

    #[test]
    fn a_gate_holds_and_cuts_the_connections_of_one_peer() -> io::Result<()> {
        let node = TcpListener::bind("127.0.0.1:0")?;
        let gate = Gate::before(node.local_addr()?.port())?;
        let [a, b] = ["a", "b"].map(|letter| letter.repeat(40).parse::<NodeId>().expect("a name"));
        let [mut from_a, mut at_a] = connected(&gate, &node, a)?;
        let [mut from_b, mut at_b] = connected(&gate, &node, b)?;
        gate.set_for(a, Passage::Held);
        from_a.write_all(&frame(a))?;
        from_b.write_all(&frame(b))?;
        at_b.read_exact(&mut frame(b))?;
        at_a.set_nonblocking(true)?;
        assert_eq!(at_a.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        at_a.set_nonblocking(false)?;
        gate.set_for(a, Passage::Open);
        let mut received = frame(a);
        at_a.read_exact(&mut received)?;
        assert_eq!(received, frame(a));
        gate.set_for(a, Passage::Cut);
        assert_eq!(at_a.read(&mut [0])?, 0, "the connection is closed");
        from_b.write_all(&frame(b))?;
        at_b.read_exact(&mut frame(b))
    }

    #[test]
    fn what_is_no_frame_does_not_pass() -> io::Result<()> {
        let node = TcpListener::bind("127.0.0.1:0")?;
        let gate = Gate::before(node.local_addr()?.port())?;
        let mut peer = TcpStream::connect(("127.0.0.1", gate.port))?;
        let (mut arrived, _) = node.accept()?;
        peer.write_all(b"GET / HTTP/1.1\r\n")?;
        assert_eq!(arrived.read(&mut [0])?, 0, "the connection is closed");
        Ok(())
    }
}
