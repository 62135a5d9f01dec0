//! The engine runs one command at a time.
//!
//! [`Engine`] owns the state of the server, in two parts: the [`Data`], and the [`Control`] around
//! it. Tasks share the engine and never keep it borrowed across an await. A command gets a
//! [`Call`].

mod access;
mod blocked;
mod blocks;
mod call;
mod clients;
mod command;
mod commit;
mod copies;
mod databases;
mod decide;
mod dispatch;
mod evict;
mod gate;
mod held_parts;
mod held_replies;
mod held_requests;
mod hook;
mod imports;
mod limits;
mod lineage;
mod long_values;
mod monitor;
mod moves;
mod names;
mod needs;
mod outbox;
mod pause;
mod postponed;
mod propagate;
mod pubsub;
mod reclaim;
mod refusals;
mod repeat;
mod replicas;
mod request;
mod role;
mod scripts;
mod session;
mod settings;
mod shutdown;
mod slot_loads;
mod slowlog;
mod splits;
mod standstill;
mod stream;
mod sweep;
mod tracking;
mod transaction;
mod unapplied;
mod waiting;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Instant;

use slotproof_model::RouteTable;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::config::{Config, key};
use crate::data::{Candidates, Garbage, Keyspace};
use crate::io_threads::IoThreads;
use crate::net::tls::Tls;
use crate::net::{Listener, SocketCache};
use crate::observe::{Latency, Log, Rates, SlowLog, Stats, random_hex, unix_micros};
use crate::persistence::{Aof, Loaded, Loading, Saves};
use crate::shard::Replication;
use crate::trace::Tracer;
use access::Access;
use commit::Commit;
use moves::Moves;
use settings::CachedLimits;
use slot_loads::SlotLoads;
use standstill::Standstill;
use tracking::Tracking;

pub use crate::place::Place;
pub(crate) use blocked::{Queues, Unblocked};
pub(crate) use blocks::BLOCKS_CAPABILITY;
pub use call::Call;
pub use clients::Clients;
pub(crate) use command::Handler;
pub use command::{Command, Flag, Spec};
pub(crate) use copies::NO_AOF;
pub use databases::Data;
pub use dispatch::dispatch;
pub use hook::ClusterHook;
pub(crate) use imports::IMPORT_LACKS_MEMORY;
pub(crate) use long_values::Offer;
pub(crate) use moves::{
    Outflow, is_write_of_job, message_words, notice_request, notice_text, parse_notice, probe_number,
};
pub use names::Commands;
pub(crate) use names::Table;
pub(crate) use needs::Needs;
pub use outbox::Outbox;
pub(crate) use pause::Pause;
pub use propagate::{PropagatedWrites, Propagation};
pub(crate) use pubsub::{PubSub, Topic};
pub(crate) use reclaim::reclaim;
pub(crate) use refusals::LOADING;
pub(crate) use repeat::{MAX_REPEATED_STRING, Offline, selected_by};
pub use scripts::{Function, Libraries, Library, Scripts};
pub(crate) use scripts::{RestorePolicy, Script};
pub(crate) use session::{Close, Inflow, PongNumber, ReplyMode, Transaction, Watch, is_localhost};
pub use session::{Handshake, Session};
pub(crate) use shutdown::{ClusterShutdown, ShutdownRules};
pub(crate) use splits::{CoreKeys, SPLITS_CAPABILITY, parse_records, records_bytes, records_request};
pub(crate) use sweep::sweep;
pub(crate) use tracking::{Tracker, TrackingMode};
pub(crate) use waiting::{Awaited, Blocked, FileWait, Reason, Serve, SplitWait, Waiting};

/// The version of Redis whose behaviour this server has. Clients choose features by it.
pub(crate) const REDIS_VERSION: &str = "7.0.15";

/// The engine, which all tasks share. They run on one thread.
pub(crate) type Shared = Rc<RefCell<Engine>>;

/// The state of the server.
pub struct Engine {
    /// The databases.
    pub data: Data,
    /// Everything else.
    pub control: Control,
}

/// The data and the control, borrowed together for one step.
pub struct Server<'e> {
    /// The databases.
    pub data: &'e mut Data,
    /// Everything else.
    pub control: &'e mut Control,
}

/// The server around the data.
pub struct Control {
    /// The directives.
    pub config: Config,
    /// The connected clients.
    pub clients: Clients,
    /// Clients that wait for keys.
    pub(crate) queues: Queues,
    /// Clients whose next request is postponed.
    postponed: BTreeSet<Place>,
    /// Clients whose requests are not read until the append-only file has room for more writes.
    pub(crate) throttled: Vec<Place>,
    /// Requests and replies that wait for a replica while a slot moves.
    pub(crate) held_requests: held_requests::Requests,
    held_answers: held_replies::Answers,
    /// Writes on their way to the replicas and to the append-only file.
    pub propagation: Propagation,
    /// The append-only file.
    pub(crate) aof: Aof,
    /// Counters for INFO.
    pub stats: Stats,
    /// How many requests and logins were denied, for each reason of ACL LOG.
    pub(crate) denials: BTreeMap<&'static str, u64>,
    /// Counters for CLUSTER SLOT-STATS.
    pub(crate) slot_loads: SlotLoads,
    /// Subscriptions.
    pub(crate) pubsub: PubSub,
    /// The keys that clients have cached.
    pub(crate) tracking: Tracking,
    /// Commands that took long.
    pub(crate) slowlog: SlowLog,
    /// How fast counters grow.
    pub(crate) rates: Rates,
    /// Spikes that the latency monitor has noted.
    pub(crate) latency: Latency,
    /// CLIENT PAUSE, while it is in force.
    pub(crate) pause: Option<Pause>,
    /// The pause that a running failover has replaced.
    pause_before_failover: Option<Pause>,
    /// The number of clients in MONITOR mode.
    pub(crate) monitors: usize,
    /// The commands, by the names under which clients find them.
    pub(crate) commands: Commands,
    /// The users.
    pub(crate) access: Access,
    /// Which node serves which slot. The cluster publishes this table after each change. It is
    /// absent without cluster support.
    pub routes: Option<Rc<RouteTable>>,
    /// The cluster, absent without cluster support.
    pub cluster: Option<Box<dyn ClusterHook>>,
    /// What atomic migrations of slots need.
    pub(crate) moves: Moves,
    /// Present if the engine only reads data files for another program.
    pub(crate) offline: Option<Offline>,
    standstill: Standstill,
    pub(crate) commit: Commit,
    pub(crate) views: gate::ViewWork,
    pub(crate) splits: splits::SplitWork,
    /// 40 random hexadecimal digits, new at each start.
    pub(crate) run_id: String,
    /// The replicas of this server, and its master.
    pub replication: Replication,
    /// How many dumps have begun.
    pub(crate) dumps: u64,
    /// Present while the data set is loaded.
    pub(crate) loading: Option<Loading>,
    /// How many keys the last loaded file had.
    pub(crate) last_load: Loaded,
    /// The memory in use just before the first client could connect, in bytes.
    pub(crate) baseline: usize,
    /// When the server started.
    pub(crate) started: Instant,
    /// The port that clients connect to.
    pub(crate) port: u16,
    /// The log.
    pub(crate) log: Rc<Log>,
    /// Values that another thread frees.
    pub garbage: Arc<Garbage>,
    /// Threads that read from clients and write to them.
    pub(crate) io_threads: IoThreads,
    /// Whether ready clients are served together, with io_uring.
    pub(crate) has_ring: bool,
    /// Connections that MIGRATE keeps.
    pub(crate) sockets: SocketCache,
    /// How many connections of the cluster bus may be open on which no known node has sent
    /// anything.
    pub(crate) max_strangers: usize,
    /// The running save, and the results of earlier ones.
    pub(crate) saves: Saves,
    /// How the server is to end. Absent if it is not to end.
    pub(crate) shutdown: Option<ShutdownRules>,
    /// What a cluster node does before that end.
    pub(crate) cluster_shutdown: ClusterShutdown,
    /// Until when the end waits for the replicas at most, as Unix time in milliseconds.
    pub(crate) shutdown_waits_until: Option<i64>,
    /// Whether the server is about to end. No request runs then.
    pub(crate) stopping: bool,
    /// Notified when `shutdown` is set.
    pub(crate) stop: Rc<Notify>,
    /// Whether DEBUG PAUSE-CRON has stopped the periodic work.
    pub(crate) is_cron_paused: bool,
    /// Whether RESTORE ignores the checksum of a payload (DEBUG SET-SKIP-CHECKSUM-VALIDATION).
    pub(crate) skips_checksums: bool,
    /// The type of cluster bus messages that are ignored (DEBUG DROP-CLUSTER-PACKET-FILTER).
    pub(crate) dropped_packets: Option<u16>,
    pub(crate) limits: CachedLimits,
    /// The memory that all clients take, in bytes.
    pub(crate) clients_memory: usize,
    pub(crate) reclaiming: reclaim::Reclaiming,
    /// A reading of the clock that the next command takes as its start.
    pub(crate) command_start: Option<Instant>,
    /// When the last command ended, unless other work has followed it.
    pub(crate) command_end: Option<Instant>,
    /// The client whose connection runs requests now, and [`Propagation::requests`] when that began.
    pub(crate) turn: Option<(Place, u64)>,
    pub(crate) offer: Option<Offer>,
    /// Scripts and functions.
    pub scripts: Scripts,
    /// Keys that may be evicted next.
    candidates: Candidates,
    /// Notified when keys have to be evicted although no command waits for it.
    pub(crate) overdue: Rc<Notify>,
    /// The sockets on which clients are accepted.
    pub(crate) listening: Vec<Listening>,
    /// The certificates, as they were read at the start or by CONFIG SET.
    pub(crate) tls: Tls,
    /// The engine itself, for tasks that it starts.
    pub(crate) this: Weak<RefCell<Engine>>,
    /// The trace of this node.
    pub(crate) trace: Tracer,
}

/// A socket on which clients are accepted.
#[derive(Debug)]
pub(crate) struct Listening {
    /// Its name in `bind` and its port. The Unix socket has none.
    pub(crate) address: Option<(String, u16)>,
    pub(crate) listener: Rc<Listener>,
    pub(crate) task: AbortHandle,
}

impl Engine {
    /// An engine with empty databases.
    pub fn new(mut config: Config, log: Rc<Log>, commands: Commands) -> Self {
        let databases = usize::try_from(config.int(key::DATABASES)).unwrap_or(16).clamp(1, 1 << 16);
        let databases = if config.yes(key::CLUSTER_ENABLED) { 1 } else { databases };
        let data = Data { dbs: (0..databases).map(|_| Keyspace::new()).collect(), ..Data::default() };
        let control = Control {
            access: Access::new(&mut config, &commands),
            clients: Clients::default(),
            queues: Queues::default(),
            postponed: BTreeSet::new(),
            throttled: Vec::new(),
            held_requests: held_requests::Requests::default(),
            held_answers: held_replies::Answers::default(),
            propagation: Propagation::default(),
            aof: Aof::default(),
            stats: Stats::default(),
            denials: BTreeMap::new(),
            slot_loads: SlotLoads::default(),
            routes: None,
            cluster: None,
            moves: Moves::default(),
            offline: None,
            standstill: Standstill::default(),
            commit: Commit::default(),
            views: gate::ViewWork::default(),
            splits: splits::SplitWork::default(),
            run_id: random_hex(),
            replication: Replication::default(),
            dumps: 0,
            loading: None,
            last_load: Loaded::default(),
            baseline: 0,
            started: Instant::now(),
            port: u16::try_from(config.int(key::PORT)).unwrap_or(0),
            log,
            garbage: Arc::default(),
            io_threads: IoThreads::default(),
            has_ring: false,
            sockets: SocketCache::default(),
            tls: Tls::default(),
            pubsub: PubSub::default(),
            tracking: Tracking::default(),
            slowlog: SlowLog::default(),
            latency: Latency::default(),
            rates: Rates::default(),
            pause: None,
            pause_before_failover: None,
            monitors: 0,
            commands,
            listening: Vec::new(),
            this: Weak::new(),
            trace: Tracer::default(),
            max_strangers: usize::MAX,
            saves: Saves::default(),
            shutdown: None,
            cluster_shutdown: ClusterShutdown::default(),
            shutdown_waits_until: None,
            stopping: false,
            is_cron_paused: false,
            skips_checksums: false,
            dropped_packets: None,
            stop: Rc::new(Notify::new()),
            limits: CachedLimits::default(),
            clients_memory: 0,
            reclaiming: reclaim::Reclaiming::default(),
            command_start: None,
            command_end: None,
            turn: None,
            offer: None,
            scripts: Scripts::default(),
            candidates: Candidates::default(),
            overdue: Rc::new(Notify::new()),
            config,
        };
        let mut engine = Self { data, control };
        engine.server().refresh();
        engine.server().tick();
        engine
    }

    /// Borrows the data and the control together.
    pub fn server(&mut self) -> Server<'_> {
        Server { data: &mut self.data, control: &mut self.control }
    }
}

impl Control {
    /// Returns the memory in use, in bytes. Values that another thread has not freed yet are
    /// included.
    pub fn used_memory(&self) -> usize {
        self.garbage.take_freed();
        crate::memory::used()
    }
}

impl Server<'_> {
    /// Returns database 0, which is the only one of a cluster node.
    pub fn keyspace(&mut self) -> &mut Keyspace {
        &mut self.data.dbs[0]
    }

    /// Reads the clock, and returns Unix time in microseconds. This is called before each request,
    /// and after anything that blocks the thread.
    pub(crate) fn tick(&mut self) -> i64 {
        let now = unix_micros();
        self.data.now_ms = now / 1000;
        now
    }

    /// Notes a latency spike, if the time since `begun` is long enough.
    pub(crate) fn spike(&mut self, event: &'static str, begun: Instant) {
        if self.control.limits.spike_ms > 0 {
            let ms = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
            if ms >= self.control.limits.spike_ms {
                self.control.latency.add(event, self.data.now_ms / 1000, ms);
            }
        }
    }

    /// Adds a client and gives it an id.
    pub fn register(&mut self, peer: String, local: String) -> Place {
        let (now, control) = (self.data.now_ms, &mut *self.control);
        control.stats.connections += 1;
        let client = control.clients.add(|id| Session::new(id, peer, local, now, false));
        control.access.log_out(&mut control.clients[client]);
        client
    }

    /// Forgets a client: its subscriptions, the keys that it watches or waits for, and the dump
    /// that it takes.
    pub(crate) fn forget(&mut self, client: Place) {
        self.control.end_subscriptions(client);
        self.unwatch(client);
        self.stop_tracking(client);
        self.forget_wait(client);
        let session = &mut self.control.clients[client];
        if session.monitor {
            session.monitor = false;
            self.control.monitors -= 1;
        }
        if session.inflow.is_some() {
            self.control.moves.wake.notify_one();
        }
        self.forget_replica(client);
    }
}

/// Borrows the server for a task, and updates its clock.
pub(crate) fn with_server<T>(shared: &Shared, f: impl FnOnce(&mut Server<'_>) -> T) -> T {
    let mut engine = shared.borrow_mut();
    let mut server = engine.server();
    server.tick();
    f(&mut server)
}
