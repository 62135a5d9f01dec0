//! The network between the nodes: a proxy before each port that they announce.
//!
//! A connection belongs to the node whose name it carries first. Clients use the real ports, so they reach
//! both sides of each partition.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};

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

impl Shared {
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
                part.pass()
            });
        }))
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
    pub(crate) fn ports(&self, at: usize) -> [u16; 2] {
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
