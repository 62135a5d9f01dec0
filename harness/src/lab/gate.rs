//! A gate in front of the bus port of a node. It forwards whole frames, and can delay or cut the
//! connections of single peers.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpStream;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, Weak};

use slotproof_model::NodeId;
use slotproof_model::wire::decode;

use crate::admin::resp::Value;
use crate::lab::cluster::{Cluster, Node};
use crate::lab::proxy::{Pair, Part, Proxy, Unit};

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
    pub(crate) proxy: Proxy,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    inspector: OnceLock<Arc<dyn Inspector>>,
}

/// Sees each frame at a gate.
pub(crate) trait Inspector: std::fmt::Debug + Send + Sync + std::panic::RefUnwindSafe {
    /// Holds a frame that has arrived by waiting, or cuts its connection by an error.
    fn hold(&self, frame: &[u8]) -> io::Result<()>;

    /// Returns the frames that leave the open gate in the place of this one.
    fn deliver(&self, route: Route, frame: &[u8]) -> Vec<u8>;
}

/// The two ends and the direction of a frame. A new connection has the route of the one that it replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    /// The bus port behind the gate.
    pub(crate) gate: u16,
    /// The node that has opened the connection.
    pub(crate) peer: Option<NodeId>,
    pub(crate) is_inward: bool,
}

#[derive(Debug, Default)]
struct State {
    /// The passage for peers without a passage of their own.
    usual: Passage,
    of: BTreeMap<NodeId, Passage>,
    connections: Vec<Weak<Connection>>,
    is_closed: bool,
}

/// A connection from a peer, and its continuation to the node.
#[derive(Debug)]
struct Connection {
    pair: Arc<Pair>,
    /// The sender of the first frame.
    peer: OnceLock<NodeId>,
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
        let open = state.connections.iter().filter_map(Weak::upgrade);
        open.filter(|c| state.passage(c) == Passage::Cut).for_each(|c| c.pair.cut());
        self.changed.notify_all();
    }
}

impl Gate {
    /// Opens a gate in front of a port of this machine.
    ///
    /// # Errors
    /// When no port is free.
    pub(crate) fn before(bus: u16) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let of_proxy = Arc::clone(&shared);
        let proxy = Proxy::listen()?.serve(move |near| join(&of_proxy, near, bus));
        Ok(Self { port: proxy.port(), shared, proxy })
    }

    /// Shows all further frames to an inspector. Only the first call has an effect.
    pub(crate) fn inspect(&self, inspector: Arc<dyn Inspector>) {
        let _ = self.shared.inspector.set(inspector);
    }

    /// Sets the passage for all peers that have no passage of their own.
    pub fn set(&self, passage: Passage) {
        self.shared.change(|state| state.usual = passage);
    }

    /// Sets the passage for connections that this peer opens.
    pub(crate) fn set_for(&self, peer: NodeId, passage: Passage) {
        self.shared.change(|state| {
            state.of.insert(peer, passage);
        });
    }

    /// Removes the passage of this peer, so that its connections are treated like those of other
    /// peers.
    pub(crate) fn unset_for(&self, peer: &NodeId) {
        self.shared.change(|state| {
            state.of.remove(peer);
        });
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        self.shared.change(|state| state.is_closed = true);
    }
}

/// Continues a connection to the node. The peer sees a closed connection if the node does not listen.
fn join(shared: &Arc<Shared>, near: TcpStream, bus: u16) {
    let Ok(pair) = Pair::new(near, bus) else { return };
    let connection = Arc::new(Connection { pair: Arc::clone(&pair), peer: OnceLock::new() });
    let mut state = shared.state();
    state.connections.retain(|c| c.strong_count() > 0);
    state.connections.push(Arc::downgrade(&connection));
    let shared = Arc::clone(shared);
    pair.forward(Unit::Frames, move |frame| pass(&shared, bus, &connection, frame));
}

fn pass(shared: &Shared, bus: u16, connection: &Connection, frame: Part<'_>) -> io::Result<()> {
    if frame.is_inward && connection.peer.get().is_none() {
        let _ = connection.peer.set(decode(frame.bytes).map_err(io::Error::other)?.header.sender);
    }
    shared.inspector.get().map_or(Ok(()), |inspector| inspector.hold(frame.bytes))?;
    // The lock is kept while the frame is written, so that no frame passes once the gate is held.
    let is_held = |state: &mut State| state.passage(connection) == Passage::Held;
    let state = shared.changed.wait_while(shared.state(), is_held);
    let state = state.unwrap_or_else(std::sync::PoisonError::into_inner);
    if state.passage(connection) == Passage::Cut {
        return Err(io::ErrorKind::ConnectionAborted.into());
    }
    let Some(inspector) = shared.inspector.get() else { return frame.pass() };
    let route = Route { gate: bus, peer: connection.peer.get().copied(), is_inward: frame.is_inward };
    let bytes = inspector.deliver(route, frame.bytes);
    frame.replace(&bytes)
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
    use std::io::{Read, Write};
    use std::net::TcpListener;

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
