//! The network between the nodes: a proxy before each port that they announce.
//!
//! A connection belongs to the node whose name it carries first. Clients use the real ports, so they reach
//! both sides of each partition.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use crate::lab::cluster::Node;
use crate::lab::proxy::{Pair, Proxy, Unit};

/// The connections that a partition stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Traffic {
    /// The cluster bus.
    Bus,
    /// Replication and hand-overs.
    Data,
}

#[derive(Debug, Default)]
struct State {
    names: Vec<String>,
    /// The senders and receivers between which bytes wait.
    blocked: BTreeSet<(Traffic, usize, usize)>,
    /// Whether the last partition has ended its connections.
    has_cut: bool,
    /// How many requests of a tool pass before the one at which it is killed, and whether that one arrives.
    fuse: Option<(u64, bool)>,
    has_blown: bool,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

/// The proxies of a cluster.
#[derive(Debug, Default)]
pub struct Network {
    shared: Arc<Shared>,
    /// For each node: before its port for clients, and before its bus.
    proxies: Vec<[Proxy; 2]>,
}

/// Counts the requests with which a tool moves or repairs a slot, and tells when to kill it.
#[derive(Debug)]
pub(super) struct Fuse(Arc<Shared>);

impl Fuse {
    /// Lets this number of requests pass. The next one gets no reply, and takes effect only if it `arrives`.
    pub(super) fn light(&self, requests: u64, arrives: bool) {
        self.0.lock().fuse = Some((requests, arrives));
    }

    pub(super) fn has_blown_within(&self, time: Duration) -> bool {
        let waited = self.0.changed.wait_timeout_while(self.0.lock(), time, |it| !it.has_blown);
        waited.unwrap_or_else(PoisonError::into_inner).0.has_blown
    }

    /// Returns whether it has blown.
    pub(super) fn put_out(&self) -> bool {
        let mut state = self.0.lock();
        state.fuse = None;
        std::mem::take(&mut state.has_blown)
    }
}

impl Shared {
    /// Counts a request of a tool. If the fuse blows at it, returns whether it arrives.
    fn burn(&self, bytes: &[u8]) -> Option<bool> {
        let head = bytes[..bytes.len().min(64)].to_ascii_uppercase();
        let counts = ["SETSLOT", "KEYSINSLOT", "\nMIGRATE\r", "DELSLOTS", "ADDSLOTS"];
        counts.iter().find(|word| memchr::memmem::find(&head, word.as_bytes()).is_some())?;
        let mut state = self.lock();
        let (left, arrives) = state.fuse.take()?;
        state.fuse = left.checked_sub(1).map(|left| (left, arrives));
        state.has_blown = left == 0;
        self.changed.notify_all();
        state.has_blown.then_some(arrives)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn first_name_in(&self, bytes: &[u8], except: usize) -> Option<usize> {
        let state = self.lock();
        let others = state.names.iter().enumerate().filter(|(at, _)| *at != except);
        let found = others.filter_map(|(at, name)| Some((memchr::memmem::find(bytes, name.as_bytes())?, at)));
        found.min().map(|(_, at)| at)
    }

    /// Returns when bytes may pass. An error ends their connection.
    fn hold(&self, way: (Traffic, usize, usize)) -> io::Result<()> {
        let state = self.lock();
        if !state.blocked.contains(&way) {
            return Ok(());
        }
        let state = self.changed.wait_while(state, |it| it.blocked.contains(&way));
        match state.unwrap_or_else(PoisonError::into_inner).has_cut {
            true => Err(io::ErrorKind::ConnectionReset.into()),
            false => Ok(()),
        }
    }
}

impl Network {
    /// Puts proxies before the next node, which must not know another one yet.
    pub(super) fn add(&mut self, node: &mut Node) -> io::Result<()> {
        let proxies = [self.before(Traffic::Data, node.port)?, self.before(Traffic::Bus, node.bus_port())?];
        node.set("cluster-announce-port", &proxies[0].port().to_string())?;
        node.set("cluster-announce-bus-port", &proxies[1].port().to_string())?;
        self.shared.lock().names.push(node.id()?);
        self.proxies.push(proxies);
        Ok(())
    }

    fn before(&self, traffic: Traffic, port: u16) -> io::Result<Proxy> {
        let (shared, server) = (Arc::clone(&self.shared), self.proxies.len());
        Ok(Proxy::listen()?.serve(move |near| {
            let Ok(pair) = Pair::new(near, port) else { return };
            let (shared, dialer) = (Arc::clone(&shared), OnceLock::new());
            pair.forward(Unit::Bytes, move |part| {
                if part.is_inward && dialer.get().is_none() {
                    shared.first_name_in(part.bytes, server).inspect(|at| _ = dialer.set(*at));
                }
                if let Some(&dialer) = dialer.get() {
                    let (from, to) = if part.is_inward { (dialer, server) } else { (server, dialer) };
                    shared.hold((traffic, from, to))?;
                }
                match (part.is_inward && traffic == Traffic::Data).then(|| shared.burn(part.bytes)).flatten()
                {
                    None => part.pass(),
                    Some(true) => part.pass().and(Err(io::ErrorKind::ConnectionReset.into())),
                    Some(false) => Err(io::ErrorKind::ConnectionReset.into()),
                }
            });
        }))
    }

    pub(super) fn fuse(&self) -> Fuse {
        Fuse(Arc::clone(&self.shared))
    }

    /// Notes that a node has a new name.
    pub(super) fn rename(&self, at: usize, name: String) {
        self.shared.lock().names[at] = name;
    }

    /// Returns the name of a node, which may be down.
    pub fn name(&self, at: usize) -> String {
        self.shared.lock().names[at].clone()
    }

    /// Returns the ports that a node announces: for clients, and for the bus.
    pub fn ports(&self, at: usize) -> [u16; 2] {
        self.proxies[at].each_ref().map(Proxy::port)
    }

    /// Stops one kind of traffic in one direction.
    pub fn block_only(&self, traffic: Traffic, from: &[usize], to: &[usize]) {
        let ways = from.iter().flat_map(|from| to.iter().map(move |to| (traffic, *from, *to)));
        self.shared.lock().blocked.extend(ways);
    }

    /// Stops all that some nodes send to some others.
    pub fn block(&self, from: &[usize], to: &[usize]) {
        [Traffic::Bus, Traffic::Data].into_iter().for_each(|traffic| self.block_only(traffic, from, to));
    }

    /// Returns all nodes but these.
    pub fn others(&self, some: &[usize]) -> Vec<usize> {
        (0..self.proxies.len()).filter(|at| !some.contains(at)).collect()
    }

    /// Separates some nodes from all others.
    pub fn isolate(&self, some: &[usize]) {
        self.block(some, &self.others(some));
        self.block(&self.others(some), some);
    }

    /// Ends all partitions. The bytes that have waited arrive late, or with `cuts` their connections end.
    pub fn heal(&self, cuts: bool) {
        let mut state = self.shared.lock();
        (state.blocked, state.has_cut) = (BTreeSet::new(), cuts);
        self.shared.changed.notify_all();
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.heal(true);
    }
}
