//! Claim: the tool gives up no copy of a shard that has a write which the remaining copy lacks, and it does
//! not refuse the ordinary cases.
//!
//! The worlds of the checker have no sightings, so this file has a small model of its own: a master and two
//! replicas with their files. In each of its states, the real rules decide about each step of the tool.

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Consent, Manner, Step};
use slotproof_model::recipe::rebuild::order_of_copies;
use slotproof_model::recipe::sighting::{Sighting, Sightings, is_ahead_of_master, needs_comparison};
use slotproof_model::shard::{History, ReplicaData, Seed};
use stateright::{Checker, HasDiscoveries, Model, Property};

const NODES: usize = 3;
/// The first write creates a key before the start, the second changes it, and the third creates another one.
const WRITES: u8 = 3;
const CRASHES: u8 = 2;
const SAVES: u8 = 1;
const NO_LOSS: &str = "no only or newer copy is given up";
const NO_REFUSAL: &str = "no ordinary case is refused";

/// The server, and what its files keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Server {
    /// Redis with `appendfsync everysec`. Its files lag, and have no history.
    Everysec,
    /// Redis with `appendfsync always`. Its files have each write, and no history.
    Always,
    /// Redis with snapshots. They lag, and have their history.
    Snapshots,
    /// Slotproof with default settings. Only the files of replicas lag, and its ids have an order.
    Slotproof,
}

/// A seeded fault. It leaves a rule out, or gives it a false fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    SkipsComparison,
    TakesNoMasterForDurable,
    CountsOffsetZero,
    IgnoresIdsOfFiles,
    IgnoresIdsOfReplicas,
    IgnoresEndOfFormerId,
    IgnoresOffsetsOfSignedIds,
    TakesNewcomerForLinked,
}

/// The data in the memory or in the files of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Data {
    /// One bit for each write. No rule sees this.
    writes: u8,
    id: u8,
    offset: u8,
    /// The former id, and the first offset that does not belong to it.
    fork: Option<(u8, u8)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    /// It is `None` while the node is down.
    memory: Option<Data>,
    files: Data,
    is_linked: bool,
    was_never_linked: bool,
    was_elected: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Shard {
    nodes: [Node; NODES],
    master: usize,
    /// Whether the master has no backlog, so that its offset does not count its writes.
    lacks_backlog: bool,
    last_id: u8,
    writes: u8,
    crashes: u8,
    saves: u8,
    /// The writes that an election has lost. The tool need not save these.
    lost: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    Write,
    /// A replica gets all writes of its master. Until then it lags.
    Receive(usize),
    Connect(usize),
    Save(usize),
    Crash(usize),
    Start(usize),
    Elect(usize),
}

/// What the tool decides about one step, and what is true of that step.
struct Decision {
    goes_on: bool,
    is_loss: bool,
    is_ordinary: bool,
}

struct Copies {
    server: Server,
    fault: Option<Fault>,
    /// The replication ids, by their numbers.
    ids: Vec<String>,
}

impl Data {
    fn keys(self) -> usize {
        usize::from(self.writes & 0b011 != 0) + usize::from(self.writes & 0b100 != 0)
    }

    fn branch(self, id: u8) -> Self {
        Self { id, fork: Some((self.id, self.offset + 1)), ..self }
    }
}

impl Shard {
    fn new_id(&mut self) -> u8 {
        self.last_id += 1;
        self.last_id
    }

    /// Returns the replicas that run, with their data.
    fn replicas(&self) -> impl Iterator<Item = (usize, Data)> {
        (0..NODES).filter(|n| *n != self.master).filter_map(|n| Some((n, self.nodes[n].memory?)))
    }

    /// Whether `dropped` has a write that `kept` lacks, and that no election has lost.
    fn loses(&self, dropped: Data, kept: Data) -> bool {
        dropped.writes & !kept.writes & !self.lost != 0
    }

    /// PSYNC: the replica continues its stream if the master has all of it, and else takes a full copy.
    fn connect(&mut self, n: usize) -> Option<()> {
        let (own, mut master) = (self.nodes[n].memory?, self.nodes[self.master].memory?);
        if std::mem::take(&mut self.lacks_backlog) {
            master.id = self.new_id();
            self.nodes[self.master].memory = Some(master);
        }
        let node = &mut self.nodes[n];
        if master.fork.is_some_and(|(id, end)| id == own.id && own.offset < end) {
            node.memory = Some(own.branch(master.id));
        } else if own.id != master.id {
            node.files = Data { fork: None, ..master };
            node.memory = Some(node.files);
        }
        (node.is_linked, node.was_never_linked) = (true, false);
        Some(())
    }
}

impl Copies {
    fn new(server: Server, fault: Option<Fault>) -> Self {
        let id = |n: u8| {
            let seed = Seed::new(1 + u64::from(n), n.into());
            let mut history = History::new(seed);
            if server == Server::Slotproof {
                history.sign_as("abcde".into());
                history.renew(seed);
            }
            history.id().to_owned()
        };
        Self { server, fault, ids: (0..16).map(id).collect() }
    }

    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    fn has_history(&self) -> bool {
        matches!(self.server, Server::Snapshots | Server::Slotproof)
    }

    fn is_durable(&self, is_master: bool) -> bool {
        self.server == Server::Always || self.server == Server::Slotproof && is_master
    }

    fn id(&self, n: u8) -> &str {
        &self.ids[usize::from(n)]
    }

    /// Returns what the nodes that run tell the tool.
    fn sightings(&self, shard: &Shard) -> Sightings {
        let sight = |(n, node): (usize, &Node)| {
            let (data, mut it) = (node.memory?, Sighting::default());
            it.holding.master = (n != shard.master).then(|| name(shard.master));
            it.holding.keys = Some(data.keys());
            it.holding.is_linked = node.is_linked;
            it.holding.position = Some((self.id(data.id).into(), data.offset.into()));
            it.fork = data.fork.map(|(id, end)| (self.id(id).into(), end.into()));
            it.vote_requests = node.was_elected.into();
            it.was_never_linked = node.was_never_linked && !self.has(Fault::TakesNewcomerForLinked);
            it.is_from_snapshot = it.was_never_linked && self.server == Server::Snapshots && data.offset > 0;
            it.is_durable = self.is_durable(true) && !self.has(Fault::TakesNoMasterForDurable);
            Some((name(n), it))
        };
        shard.nodes.iter().enumerate().filter_map(sight).collect()
    }

    /// `fix` lets a replica without a link synchronise.
    fn reunions(&self, shard: &Shard, nodes: &Sightings) -> Vec<Decision> {
        let Some(master) = shard.nodes[shard.master].memory else { return Vec::new() };
        let decide = |(n, own): (usize, Data)| {
            let is_equal = own.writes == master.writes;
            let compares = needs_comparison(name(n), nodes) && !self.has(Fault::SkipsComparison);
            let has_restarted = self.server == Server::Everysec && shard.nodes[n].was_never_linked;
            Decision {
                goes_on: !is_ahead_of_master(name(n), nodes) && (is_equal || !compares),
                is_loss: shard.loses(own, master),
                // It only lags, or a restart has left the same data at both nodes.
                is_ordinary: shard.lost == 0
                    && (own.id == master.id || self.is_durable(true) || has_restarted && is_equal),
            }
        };
        shard.replicas().filter(|(n, _)| !shard.nodes[*n].is_linked).map(decide).collect()
    }

    /// `restore` leaves out one of two files. A dump of a running node may be taken at any moment.
    fn restores(&self, shard: &Shard) -> Vec<Decision> {
        let all = shard.nodes.iter().flat_map(|it| [it.memory, Some(it.files)]).flatten();
        let place = |it: Data| {
            let id = self.id(if self.has(Fault::IgnoresIdsOfFiles) { 0 } else { it.id });
            (id, u64::from(it.offset) + u64::from(self.has(Fault::CountsOffsetZero)))
        };
        let decide = |(dropped, kept): (Data, Data)| Decision {
            goes_on: order_of_copies(place(dropped), place(kept)).is_some_and(|it| it.is_le()),
            is_loss: dropped.writes & !kept.writes != 0,
            is_ordinary: shard.crashes == 0 && dropped.writes != 0 && dropped.writes & !kept.writes == 0,
        };
        all.clone().flat_map(|one| all.clone().map(move |other| (one, other))).map(decide).collect()
    }

    /// `fix` gives a shard without a master to one of its replicas, which the other one then copies.
    fn promotion(&self, shard: &Shard) -> Option<Decision> {
        let told = |it: Data| ReplicaData {
            id: self.id(if self.has(Fault::IgnoresIdsOfReplicas) { 0 } else { it.id }),
            offset: it.offset.into(),
            second: it.fork.map(|(id, end)| {
                (self.id(id), if self.has(Fault::IgnoresEndOfFormerId) { u64::MAX } else { end.into() })
            }),
            has_keys: it.keys() > 0,
        };
        let chosen = ReplicaData::newest(shard.replicas().map(|(n, it)| (n, it.keys(), Some(told(it)))))?;
        let (kept, (_, dropped)) = (shard.nodes[chosen].memory?, shard.replicas().find(|it| it.0 != chosen)?);
        let is_padded = self.has(Fault::IgnoresOffsetsOfSignedIds) && kept.id != dropped.id;
        let own = told(if is_padded { Data { offset: u8::MAX, ..kept } } else { kept });
        Some(Decision {
            goes_on: dropped.keys() == 0 || own.is_known_to_follow(&told(dropped)),
            is_loss: shard.loses(dropped, kept),
            // No node has taken a new id, or the chosen one had caught up before it took the next one.
            is_ordinary: shard.last_id == 1 || kept.fork == Some((dropped.id, dropped.offset + 1)),
        })
    }

    /// `failover --takeover` promotes a replica. That may lose the writes by which it lags, but not all keys.
    fn takeovers(shard: &Shard, nodes: &Sightings) -> Vec<Decision> {
        let decide = |(n, own): (usize, Data)| Decision {
            goes_on: Step::Failover(name(n), Manner::Takeover).danger(nodes, Consent::Spare).is_none(),
            is_loss: own.keys() == 0 && shard.nodes.iter().any(|it| it.memory.unwrap_or(it.files).keys() > 0),
            // It has keys, and has had its link or is the only node that runs.
            is_ordinary: own.keys() > 0 && (!shard.nodes[n].was_never_linked || nodes.len() == 1),
        };
        shard.replicas().map(decide).collect()
    }

    fn decisions(&self, shard: &Shard) -> impl Iterator<Item = Decision> {
        let nodes = self.sightings(shard);
        let lists = [self.reunions(shard, &nodes), self.restores(shard), Self::takeovers(shard, &nodes)];
        lists.into_iter().flatten().chain(self.promotion(shard))
    }
}

impl Model for Copies {
    type State = Shard;
    type Action = Event;

    /// The second replica follows like the first one, or has just been added.
    fn init_states(&self) -> Vec<Shard> {
        let data = Data { writes: 1, id: 1, offset: 1, fork: None };
        let master = Node { memory: Some(data), files: data, ..Node::default() };
        let replica = Node { is_linked: true, ..master };
        let new = Node { memory: Some(Data::default()), was_never_linked: true, ..Node::default() };
        let shard =
            |last| Shard { nodes: [master, replica, last], last_id: 1, writes: 1, ..Shard::default() };
        vec![shard(replica), shard(new)]
    }

    fn actions(&self, shard: &Shard, events: &mut Vec<Event>) {
        let has_master = shard.nodes[shard.master].memory.is_some();
        events.extend((shard.writes < WRITES).then_some(Event::Write));
        for (n, node) in shard.nodes.iter().enumerate() {
            let Some(data) = node.memory else {
                events.push(Event::Start(n));
                continue;
            };
            events
                .extend((data.writes != node.files.writes && shard.saves < SAVES).then_some(Event::Save(n)));
            events.extend((shard.crashes < CRASHES).then_some(Event::Crash(n)));
            if n != shard.master {
                events.push(if node.is_linked { Event::Receive(n) } else { Event::Connect(n) });
                events.extend((!has_master && !node.was_never_linked).then_some(Event::Elect(n)));
            }
        }
    }

    fn next_state(&self, shard: &Shard, event: Event) -> Option<Shard> {
        let (mut next, master) = (shard.clone(), shard.master);
        match event {
            Event::Write => {
                let data = next.nodes[master].memory.as_mut()?;
                data.writes |= 1 << shard.writes;
                data.offset += u8::from(!shard.lacks_backlog);
                next.writes += 1;
            }
            Event::Receive(n) => {
                let (all, own) = (shard.nodes[master].memory?, next.nodes[n].memory.as_mut()?);
                (own.writes, own.offset) = (all.writes, all.offset);
            }
            Event::Connect(n) => next.connect(n)?,
            Event::Save(n) => {
                next.nodes[n].files = Data { fork: None, ..shard.nodes[n].memory? };
                next.saves += 1;
            }
            Event::Crash(n) => {
                next.nodes[n] = Node { files: shard.nodes[n].files, ..Node::default() };
                next.nodes.iter_mut().for_each(|it| it.is_linked &= n != master);
                next.crashes += 1;
            }
            Event::Start(n) => {
                let files = shard.nodes[n].files;
                next.nodes[n].memory = Some(match self.has_history() {
                    false => Data { id: next.new_id(), offset: 0, ..files },
                    true if n == master => files.branch(next.new_id()),
                    true => files,
                });
                next.nodes[n].was_never_linked = n != master;
                next.lacks_backlog |= n == master && !self.has_history();
            }
            Event::Elect(n) => {
                let data = shard.nodes[n].memory?.branch(next.new_id());
                (next.nodes[n].memory, next.nodes[n].was_elected) = (Some(data), true);
                (next.master, next.lacks_backlog) = (n, false);
                next.lost |= ((1 << shard.writes) - 1) & !data.writes;
            }
        }
        for (n, node) in next.nodes.iter_mut().enumerate() {
            if let Some(data) = node.memory.filter(|_| self.is_durable(n == next.master)) {
                node.files = Data { fork: None, ..data };
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(NO_LOSS, |it, shard| {
                it.decisions(shard).all(|it| !it.goes_on || !it.is_loss)
            }),
            Property::<Self>::always(NO_REFUSAL, |it, shard| {
                it.decisions(shard).all(|it| it.goes_on || !it.is_ordinary)
            }),
        ]
    }
}

fn name(n: usize) -> NodeId {
    NodeId::from_seed(n as u128)
}

#[test]
#[ignore = "slow"]
fn the_rules_spare_each_newer_copy_and_pass_the_ordinary_cases() {
    let servers = [Server::Everysec, Server::Always, Server::Snapshots, Server::Slotproof];
    let states = servers.map(|server| {
        let checker = Copies::new(server, None).checker().spawn_bfs().join();
        checker.assert_properties();
        checker.unique_state_count()
    });
    assert_eq!(states, [68_249, 9_875, 68_874, 32_684]);
}

#[test]
fn each_seeded_fault_is_found() {
    for (fault, server, property) in [
        // `needs_comparison`
        (Fault::SkipsComparison, Server::Everysec, NO_LOSS),
        (Fault::TakesNoMasterForDurable, Server::Always, NO_REFUSAL),
        // `order_of_copies`
        (Fault::CountsOffsetZero, Server::Everysec, NO_LOSS),
        (Fault::IgnoresIdsOfFiles, Server::Snapshots, NO_LOSS),
        // `is_known_to_follow`
        (Fault::IgnoresIdsOfReplicas, Server::Always, NO_LOSS),
        (Fault::IgnoresEndOfFormerId, Server::Snapshots, NO_LOSS),
        (Fault::IgnoresOffsetsOfSignedIds, Server::Slotproof, NO_LOSS),
        // `Step::danger`
        (Fault::TakesNewcomerForLinked, Server::Slotproof, NO_LOSS),
    ] {
        let ends = HasDiscoveries::AnyOf([property].into());
        let checker = Copies::new(server, Some(fault)).checker().finish_when(ends).spawn_bfs().join();
        assert!(checker.discovery(property).is_some(), "{fault:?}");
    }
}

/// One server, which writes its dump and its log under changing histories.
mod files_of_one_server {
    use slotproof_model::shard::{History, Seed, is_earlier_history};
    use stateright::{Checker, Model, Property};

    const ORDER: &str = "a dump that counts as earlier was written before the last write to the log";
    /// The histories that two nodes have begun, in the order of time. The server is the first of these nodes.
    const SIGNERS: [&str; 4] = ["aaaaa", "bbbbb", "aaaaa", "bbbbb"];

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
    struct Server {
        history: usize,
        /// The latest history of each node that it has had. A node never goes back to an earlier one.
        latest: [usize; 2],
        dump: Option<usize>,
        log: Option<usize>,
        is_dump_later: bool,
    }

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum Event {
        Save,
        Append,
        /// It begins a history, or follows the other node.
        Take(usize),
    }

    /// The seeded fault orders the histories of different nodes too.
    struct Files {
        ignores_signers: bool,
    }

    impl Files {
        fn id(&self, history: usize) -> String {
            let seed = Seed::new(1 + history as u64, 0);
            let mut it = History::new(seed);
            it.sign_as(SIGNERS[if self.ignores_signers { 0 } else { history }].into());
            it.renew(seed);
            it.id().to_owned()
        }

        fn counts_dump_as_earlier(&self, server: &Server) -> bool {
            server
                .dump
                .zip(server.log)
                .is_some_and(|(dump, log)| is_earlier_history(&self.id(dump), &self.id(log)))
        }
    }

    impl Model for Files {
        type State = Server;
        type Action = Event;

        fn init_states(&self) -> Vec<Server> {
            vec![Server::default()]
        }

        fn actions(&self, server: &Server, events: &mut Vec<Event>) {
            events.extend([Event::Save, Event::Append]);
            events.extend((0..SIGNERS.len()).filter(|it| *it >= server.latest[it % 2]).map(Event::Take));
        }

        fn next_state(&self, server: &Server, event: Event) -> Option<Server> {
            let mut next = server.clone();
            match event {
                Event::Save => (next.dump, next.is_dump_later) = (Some(server.history), true),
                Event::Append => (next.log, next.is_dump_later) = (Some(server.history), false),
                Event::Take(history) => (next.history, next.latest[history % 2]) = (history, history),
            }
            Some(next)
        }

        fn properties(&self) -> Vec<Property<Self>> {
            vec![
                Property::<Self>::always(ORDER, |it, server| {
                    !(it.counts_dump_as_earlier(server) && server.is_dump_later)
                }),
                Property::<Self>::sometimes("a dump counts as earlier", |it, server| {
                    it.counts_dump_as_earlier(server)
                }),
            ]
        }
    }

    #[test]
    fn only_the_histories_of_one_node_order_them() {
        let explore = |ignores_signers| Files { ignores_signers }.checker().spawn_bfs().join();
        let checker = explore(false);
        checker.assert_properties();
        assert_eq!(checker.unique_state_count(), 208);
        assert!(explore(true).discovery(ORDER).is_some());
    }
}
