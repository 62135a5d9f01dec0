//! The connections between the client ports of the nodes. Each node reaches every other one through a
//! proxy, which holds the replication stream back until the story lets the replica have it.

use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::thread;

use super::jobs::Gate;
use super::lock;
use crate::lab::proxy::{Proxy, Unit, cut, dial};

/// The first request of a replica.
const HANDSHAKE: &[u8] = b"*1\r\n$4\r\nPING\r\n";

/// The proxies of all ordered pairs of nodes.
#[derive(Debug)]
pub(super) struct DataLines {
    nodes: usize,
    proxies: Vec<Proxy>,
    state: Arc<Mutex<State>>,
    /// In a world with jobs, it takes over all connections.
    pub(super) gate: Option<Gate>,
}

#[derive(Debug)]
struct State {
    /// The client port of each node.
    ports: Vec<u16>,
    /// The node at the end of each line.
    leads_to: Vec<usize>,
    /// For each ordered pair of nodes, whether the first gets the stream of the second.
    flows: Vec<bool>,
    /// For each node, whether the acknowledgements of its replicas are held back.
    holds_acks: Vec<bool>,
    connections: Vec<Connection>,
    next_number: u64,
}

#[derive(Debug)]
struct Connection {
    number: u64,
    from: usize,
    to: usize,
    /// Whether `from` is a replica that reads the stream of `to`. `None` before its first request.
    is_replication: Option<bool>,
    /// Whether `from` has closed it while its acknowledgements were held back. They still arrive.
    is_closed: bool,
    /// The sockets to `from` and to `to`, each with the bytes that wait for it.
    ends: [(TcpStream, Vec<u8>); 2],
}

impl DataLines {
    /// Creates the lines between nodes that listen at these ports. No stream flows yet.
    pub(super) fn new(ports: Vec<u16>, gate: Option<Gate>) -> io::Result<Self> {
        let nodes = ports.len();
        let state = Arc::new(Mutex::new(State {
            ports,
            leads_to: (0..nodes * nodes).map(|line| line % nodes).collect(),
            flows: vec![false; nodes * nodes],
            holds_acks: vec![false; nodes],
            connections: Vec::new(),
            next_number: 0,
        }));
        let proxy = |line: usize| {
            let (state, gate) = (Arc::clone(&state), gate.clone());
            // If the node at the end is down, the connection is closed.
            Ok(Proxy::listen()?.serve(move |near| drop(accepted(&state, gate.as_ref(), near, line))))
        };
        let proxies = (0..nodes * nodes).map(proxy).collect::<io::Result<_>>()?;
        Ok(Self { nodes, proxies, state, gate })
    }

    /// Returns the port at which a node reaches the client port of another one.
    pub(super) fn port(&self, from: usize, to: usize) -> u16 {
        self.proxies[from * self.nodes + to].port()
    }

    /// Makes a line lead to another node, because an address may belong to a different node.
    pub(super) fn lead(&self, from: usize, to: usize, there: usize) {
        let mut state = lock(&self.state);
        let before = std::mem::replace(&mut state.leads_to[from * self.nodes + to], there);
        state.connections.retain(|it| before == there || (it.from, it.to) != (from, before));
    }

    /// Returns the node at the end of a line.
    pub(super) fn leads_to(&self, from: usize, to: usize) -> usize {
        lock(&self.state).leads_to[from * self.nodes + to]
    }

    /// Lets a replica get the stream of its master, or holds the stream back.
    pub(super) fn let_flow(&self, replica: usize, master: usize, flows: bool) {
        self.gate.iter().for_each(|gate| gate.let_flow(replica, master, flows));
        let mut state = lock(&self.state);
        state.flows[replica * self.nodes + master] = flows;
        state.pass_on();
    }

    /// Holds back what replicas send to a master, or lets it arrive.
    pub(super) fn hold_acks(&self, master: usize, holds: bool) {
        let mut state = lock(&self.state);
        state.holds_acks[master] = holds;
        state.pass_on();
        state.connections.retain(|it| !it.is_closed || it.to != master || holds);
    }

    /// Lets everything pass from now on.
    pub(super) fn open(&self) {
        lock(&self.state).flows.fill(true);
        (0..self.nodes).for_each(|master| self.hold_acks(master, false));
    }
}

impl Drop for DataLines {
    fn drop(&mut self) {
        self.proxies.clear();
        lock(&self.state).connections.clear();
        self.gate.iter().for_each(Gate::close_all);
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.ends.iter().for_each(|(socket, _)| cut(socket));
    }
}

impl State {
    /// Writes all bytes that may pass.
    fn pass_on(&mut self) {
        for Connection { from, to, is_replication, ends, .. } in &mut self.connections {
            let may_pass = [self.flows[*from * self.ports.len() + *to], !self.holds_acks[*to]];
            for ((socket, held), may_pass) in ends.iter_mut().zip(may_pass) {
                if may_pass || *is_replication != Some(true) {
                    // After an error the reader of this socket ends the connection.
                    let _ = socket.write_all(&std::mem::take(held));
                }
            }
        }
    }
}

fn accepted(shared: &Arc<Mutex<State>>, gate: Option<&Gate>, near: TcpStream, line: usize) -> io::Result<()> {
    let mut state = lock(shared);
    let (from, to, number) = (line / state.ports.len(), state.leads_to[line], state.next_number);
    if let Some(gate) = gate {
        gate.accept(near, from, to, state.ports[to]);
        return Ok(());
    }
    let far = dial(state.ports[to])?;
    let ends = [(near.try_clone()?, Vec::new()), (far.try_clone()?, Vec::new())];
    state.next_number += 1;
    state.connections.push(Connection { number, from, to, is_replication: None, is_closed: false, ends });
    for (receiver, socket) in [far, near].into_iter().enumerate() {
        let shared = Arc::clone(shared);
        thread::spawn(move || {
            // Every error ends the connection, and the part of the stream that was held back is lost.
            let _ = Unit::Bytes.each(socket, |bytes| {
                let mut state = lock(&shared);
                let connection = state.connections.iter_mut().find(|it| it.number == number);
                let connection = connection.ok_or(io::ErrorKind::NotConnected)?;
                connection.is_replication.get_or_insert(bytes.starts_with(HANDSHAKE));
                connection.ends[receiver].1.extend(bytes);
                state.pass_on();
                Ok(())
            });
            let mut state = lock(&shared);
            let lingers = receiver == 1 && state.holds_acks[to];
            state.connections.retain_mut(|it| {
                it.is_closed |= it.number == number;
                it.number != number || lingers
            });
        });
    }
    Ok(())
}
