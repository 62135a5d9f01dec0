//! A cluster client for one thread. It remembers the owner of each slot, and follows MOVED and ASK.
//! It tries again after TRYAGAIN, CLUSTERDOWN or a failed connection. For each request it reports
//! whether the request was executed, was not, or may have been.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use slotproof_model::{SLOTS, Slot, key_slot};

use crate::admin::resp::{Connection, IN_DOUBT, Value};

/// How long a request is redirected or repeated before it counts as refused.
const PATIENCE: Duration = Duration::from_secs(30);
/// Time limit for one reply.
const REPLY_LIMIT: Duration = Duration::from_secs(20);
/// The pause before a request is repeated.
const PAUSE: Duration = Duration::from_millis(2);
/// The number of redirections that an impatient client follows for one request.
const MAX_REDIRECTIONS: u32 = 4;
/// The greatest number of nodes that a client remembers.
const MAX_NODES: usize = 4096;
/// The greatest number of requests that [`Client::pipeline`] sends to a node before it reads the
/// replies.
const MAX_IN_FLIGHT: usize = 500;

/// A client of a cluster.
#[derive(Debug)]
pub struct Client {
    /// Addresses (`host:port`): first the seeds, then the nodes that the client heard of later.
    nodes: Vec<String>,
    /// The owner of each slot, as a position in `nodes`.
    owners: Vec<Option<usize>>,
    connections: BTreeMap<usize, Connection>,
    /// The node that executed the last request.
    last: usize,
    /// The addresses that the seeds announce, if these are others.
    aliases: Vec<String>,
    pause: Duration,
    is_impatient: bool,
    /// How often its requests were redirected, or had to wait.
    pub detours: RedirectCounts,
}

/// How often the requests of clients were redirected, or had to wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RedirectCounts {
    /// MOVED answers that were followed.
    pub moved: u64,
    /// ASK answers that were followed.
    pub asked: u64,
    /// TRYAGAIN, CLUSTERDOWN, LOADING, and nodes that could not be reached.
    pub waited: u64,
}

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The request was executed, with this reply.
    Done(Value),
    /// The request was not executed. Holds the error of the node that serves the key, or the last
    /// error before the time ran out.
    Refused(String),
    /// The request was sent, but no reply came, or INDOUBT. It may have been executed, or may still be.
    Unknown(String),
}

impl Answer {
    /// Returns the reply of a request that was executed.
    ///
    /// # Errors
    /// The error, if the request was refused or its outcome is unknown.
    pub fn done(self) -> io::Result<Value> {
        match self {
            Self::Done(value) => Ok(value),
            Self::Refused(e) | Self::Unknown(e) => Err(io::Error::other(e)),
        }
    }
}

/// A request: its key, and its words.
pub(crate) type Request = (Vec<u8>, Vec<Vec<u8>>);

/// Adds requests to the output of a connection, and returns their number.
type Push<'a> = &'a dyn Fn(&mut Connection) -> usize;

/// What to do with a request after an error reply.
enum Next {
    Elsewhere { node: usize, asking: bool },
    Later,
    Nowhere,
}

impl Client {
    /// Creates a client from the addresses of some nodes (`host:port`), and asks for the owners of
    /// all slots.
    ///
    /// # Errors
    /// When no node reports the owners of the slots.
    pub fn new(seeds: &[String]) -> io::Result<Self> {
        Self::gentle(seeds, Duration::ZERO, &[])
    }

    /// Like [`Self::new`], for a client that waits this much longer before it repeats a request. In the
    /// place of one of the `aliases` it dials the seed at that position.
    pub(crate) fn gentle(seeds: &[String], pause: Duration, aliases: &[String]) -> io::Result<Self> {
        let mut client = Self {
            aliases: aliases.to_vec(),
            pause: PAUSE + pause,
            is_impatient: false,
            nodes: Vec::new(),
            owners: vec![None; usize::from(SLOTS)],
            connections: BTreeMap::new(),
            last: 0,
            detours: RedirectCounts::default(),
        };
        for seed in seeds {
            client.number_of(seed)?;
        }
        client.refresh()?;
        Ok(client)
    }

    /// Lets a request count as refused if it would have to wait, or is redirected in a circle.
    pub(crate) fn impatient(self) -> Self {
        Self { is_impatient: true, ..self }
    }

    /// Asks the nodes for the owners of all slots, one after the other until one answers.
    ///
    /// # Errors
    /// The error of the last node, if no node answers.
    pub fn refresh(&mut self) -> io::Result<()> {
        let mut last = io::Error::other("a client without nodes");
        for node in 0..self.nodes.len() {
            match self.connection(node).and_then(|c| c.ask(&["CLUSTER", "SLOTS"])) {
                Ok(reply) => return self.take_slots(&reply),
                Err(e) => {
                    self.connections.remove(&node);
                    last = e;
                }
            }
        }
        Err(last)
    }

    /// Returns the address of a slot's owner, if the client knows it.
    pub fn home(&self, slot: Slot) -> Option<&str> {
        self.owners[slot.index()].map(|node| self.nodes[node].as_str())
    }

    /// Returns the owner of a key, if the client knows it, as a position in the list of seeds.
    /// Nodes that were not among the seeds follow in the order in which this client heard of them.
    pub(crate) fn owner(&self, key: &[u8]) -> Option<usize> {
        self.owners[key_slot(key).index()]
    }

    /// Returns the node that executed the last request, numbered as by [`Self::owner`].
    pub(crate) fn last_node(&self) -> usize {
        self.last
    }

    /// Executes a request about `key` at the node that serves this key.
    pub fn call<A: AsRef<[u8]>>(&mut self, key: &[u8], words: &[A]) -> Answer {
        self.route(key, &|connection| {
            connection.push(words);
            1
        })
    }

    /// Like [`Self::call`], for requests between MULTI and EXEC. The reply is that of EXEC.
    pub fn transaction(&mut self, key: &[u8], requests: &[&[&str]]) -> Answer {
        self.route(key, &|connection| {
            connection.push(&["MULTI"]);
            requests.iter().for_each(|words| connection.push(words));
            connection.push(&["EXEC"]);
            requests.len() + 2
        })
    }

    fn route(&mut self, key: &[u8], push: Push<'_>) -> Answer {
        let slot = key_slot(key).index();
        let until = Instant::now() + PATIENCE;
        let (mut node, mut asking) = (self.owners[slot].unwrap_or(0), false);
        let mut detours = 0;
        loop {
            let (error, next) = match self.connection(node) {
                Err(e) => (e.to_string(), Next::Later),
                Ok(connection) => match exchange(connection, push, asking) {
                    Err(e) => {
                        self.connections.remove(&node);
                        return Answer::Unknown(e.to_string());
                    }
                    Ok(Value::Error(error)) if error.starts_with(IN_DOUBT) => return Answer::Unknown(error),
                    Ok(Value::Error(error)) => {
                        let next = self.next(&error, slot);
                        (error, next)
                    }
                    Ok(value) => {
                        self.last = node;
                        return Answer::Done(value);
                    }
                },
            };
            detours += 1;
            let is_slow = matches!(next, Next::Later) || detours > MAX_REDIRECTIONS;
            if Instant::now() > until || self.is_impatient && is_slow {
                return Answer::Refused(error);
            }
            match next {
                Next::Nowhere => return Answer::Refused(error),
                Next::Elsewhere { node: there, asking: so } => (node, asking) = (there, so),
                Next::Later => {
                    self.detours.waited += 1;
                    std::thread::park_timeout(self.pause);
                    // An error can be ignored: if no node answers, the next attempt fails too.
                    let _ = self.refresh();
                    (node, asking) = (self.owners[slot].unwrap_or(0), false);
                }
            }
        }
    }

    /// Sends a request to the node that executed the last one, on the same connection. WAIT needs
    /// this.
    ///
    /// # Errors
    /// An error reply, or an error of the connection.
    pub(crate) fn call_there<A: AsRef<[u8]>>(&mut self, words: &[A]) -> io::Result<Value> {
        let node = self.last;
        let connection =
            self.connections.get_mut(&node).ok_or_else(|| io::Error::other("the connection is closed"))?;
        let reply = connection.ask(words);
        if reply.is_err() {
            self.connections.remove(&node);
        }
        reply
    }

    /// Sends many requests, in a pipeline for each node. Returns the replies in the order of the
    /// requests. The slots of the keys must not move meanwhile, because a redirection is an error
    /// here.
    ///
    /// # Errors
    /// The first error reply, or the first connection that broke.
    pub(crate) fn pipeline(&mut self, requests: &[Request]) -> io::Result<Vec<Value>> {
        let mut of_node: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (i, (key, _)) in requests.iter().enumerate() {
            of_node.entry(self.owners[key_slot(key).index()].unwrap_or(0)).or_default().push(i);
        }
        let mut replies = vec![Value::Nil; requests.len()];
        for (node, wanted) in of_node {
            let connection = self.connection(node)?;
            for batch in wanted.chunks(MAX_IN_FLIGHT) {
                batch.iter().for_each(|&i| connection.push(&requests[i].1));
                connection.flush()?;
                for &i in batch {
                    replies[i] = connection.read()?.ok()?;
                }
            }
        }
        Ok(replies)
    }

    fn next(&mut self, error: &str, slot: usize) -> Next {
        let mut words = error.split(' ');
        let kind = words.next().unwrap_or_default();
        let node = words.nth(1).and_then(|address| self.number_of(address).ok());
        match (kind, node) {
            ("MOVED", Some(node)) => {
                self.detours.moved += 1;
                self.owners[slot] = Some(node);
                Next::Elsewhere { node, asking: false }
            }
            ("ASK", Some(node)) => {
                self.detours.asked += 1;
                Next::Elsewhere { node, asking: true }
            }
            ("TRYAGAIN" | "CLUSTERDOWN" | "LOADING", _) => Next::Later,
            _ => Next::Nowhere,
        }
    }

    fn take_slots(&mut self, reply: &Value) -> io::Result<()> {
        let Value::Array(ranges) = reply else {
            return Err(io::Error::other(format!("CLUSTER SLOTS: {reply:?}")));
        };
        self.owners.fill(None);
        for (first, last, address) in ranges.iter().filter_map(range) {
            let node = self.number_of(&address)?;
            self.owners[first..=last].fill(Some(node));
        }
        Ok(())
    }

    fn number_of(&mut self, address: &str) -> io::Result<usize> {
        let among = |list: &[String]| list.iter().position(|n| n == address);
        if let Some(node) = among(&self.nodes).or_else(|| among(&self.aliases)) {
            return Ok(node);
        }
        if self.nodes.len() >= MAX_NODES || !address.contains(':') {
            return Err(io::Error::other(format!("{address:?}: not an address, or one too many")));
        }
        self.nodes.push(address.to_string());
        Ok(self.nodes.len() - 1)
    }

    fn connection(&mut self, node: usize) -> io::Result<&mut Connection> {
        let address = self.nodes.get(node).ok_or_else(|| io::Error::other("a client without nodes"))?;
        match self.connections.entry(node) {
            std::collections::btree_map::Entry::Occupied(open) => Ok(open.into_mut()),
            std::collections::btree_map::Entry::Vacant(place) => {
                Ok(place.insert(Connection::open(address, REPLY_LIMIT)?))
            }
        }
    }
}

/// Sends requests, after ASKING if `asking` is set. Returns the first error reply, or else the last reply.
fn exchange(connection: &mut Connection, push: Push<'_>, asking: bool) -> io::Result<Value> {
    if asking {
        connection.push(&["ASKING"]);
    }
    let count = push(connection);
    connection.flush()?;
    if asking {
        connection.read()?;
    }
    let mut reply = connection.read()?;
    for _ in 1..count {
        let next = connection.read()?;
        if !matches!(reply, Value::Error(_)) {
            reply = next;
        }
    }
    Ok(reply)
}

/// Reads one range of CLUSTER SLOTS: its first slot, its last slot, and the address of its owner.
fn range(value: &Value) -> Option<(usize, usize, String)> {
    let Value::Array(parts) = value else { return None };
    let [Value::Int(first), Value::Int(last), Value::Array(owner), ..] = parts.as_slice() else {
        return None;
    };
    let [host, Value::Int(port), ..] = owner.as_slice() else { return None };
    let (first, last) = (usize::try_from(*first).ok()?, usize::try_from(*last).ok()?);
    let sane = first <= last && last < usize::from(SLOTS);
    sane.then_some((first, last, format!("{}:{port}", host.text()?)))
}
