//! The engine runs one command at a time.
//!
//! [`Engine`] owns the state of the server, in two parts: the [`Data`], and the [`Control`] around
//! it. Tasks share the engine and never keep it borrowed across an await. A command gets a
//! [`Call`].

mod access;
mod blocked;
mod call;
mod clients;
mod command;
mod commit;
mod databases;
mod decide;
mod dispatch;
mod evict;
mod gate;
mod held_parts;
mod imports;
mod limits;
mod long_values;
mod monitor;
mod moves;
mod names;
mod needs;
mod outbox;
mod postponed;
mod propagate;
mod pubsub;
mod reclaim;
mod repeat;
mod request;
mod scripts;
mod session;
mod shutdown;
mod slot_loads;
mod slowlog;
mod standstill;
mod sweep;
mod tracking;
mod transaction;
mod waiting;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};

use slotproof_model::migrate::SourceClaim;
use slotproof_model::migration::JobInput;
use slotproof_model::shard::confirmation::{self, ListedReplica, Subject, Verdict, Wait};
use slotproof_model::{NodeId, RouteTable, Slot};
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::config::{Config, Key, key};
use crate::data::{Candidates, EncodingLimits, Garbage, Keyspace, Lazy, Notices};
use crate::io_threads::IoThreads;
use crate::net::tls::Tls;
use crate::net::{Listener, SocketCache};
use crate::observe::{Latency, Level, Log, Rates, SlowLog, Stats, random_hex, unix_micros};
use crate::persistence::{Aof, Loaded, Loading, Saves};
use crate::replication::Replication;
use crate::resp::Args;
use crate::trace::Tracer;

pub(crate) use blocked::{Queues, Unblocked};
pub use call::Call;
pub use clients::{Clients, Place};
pub use command::{Command, Flag, Handler, Spec};
pub use databases::Data;
pub use dispatch::dispatch;
pub(crate) use imports::IMPORT_LACKS_MEMORY;
pub use limits::Pause;
pub(crate) use long_values::Offer;
pub(crate) use moves::{
    Outflow, is_write_of_job, message_words, notice_request, notice_text, parse_notice, probe_number,
};
pub use names::{Commands, Table};
pub(crate) use needs::Needs;
pub use outbox::Outbox;
pub use propagate::{PropagatedWrites, Propagation};
pub(crate) use pubsub::PubSub;
pub(crate) use pubsub::Topic;
pub(crate) use reclaim::reclaim;
pub(crate) use repeat::{MAX_REPEATED_STRING, Offline, selected_by};
pub(crate) use scripts::RestorePolicy;
pub use scripts::{Function, Libraries, Library, Script, Scripts};
pub(crate) use session::PongNumber;
pub use session::Session;
pub(crate) use session::{Close, ReplyMode, Transaction, Watch};
pub use session::{DumpContents, Handshake};
pub(crate) use session::{Inflow, is_localhost};
pub(crate) use shutdown::ShutdownRules;
pub(crate) use shutdown::{ClusterShutdown, finish_shutdown};
pub(crate) use sweep::sweep;
pub(crate) use tracking::{Tracker, TrackingMode};
pub(crate) use waiting::{Awaited, Blocked, Reason, Serve, Waiting};

use access::Access;
use commit::Commit;
use evict::Policy;
use limits::OutputLimit;
use moves::Moves;
use slot_loads::SlotLoads;
use standstill::Standstill;
use tracking::Tracking;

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

impl Control {
    /// Returns `tls-port`.
    pub(crate) fn tls_port(&self) -> u16 {
        u16::try_from(self.config.int(key::TLS_PORT)).unwrap_or(0)
    }
}

/// A socket on which clients are accepted.
#[derive(Debug)]
pub(crate) struct Listening {
    /// Its name in `bind` and its port. The Unix socket has none.
    pub(crate) address: Option<(String, u16)>,
    pub(crate) listener: Rc<Listener>,
    pub(crate) task: AbortHandle,
}

/// What the cluster node does for the engine. `Server::with_cluster` and `Call::with_cluster`
/// take it out of [`Control::cluster`] while they run.
pub trait ClusterHook {
    /// Runs a subcommand of CLUSTER and writes its reply. Its name and number of arguments have
    /// been checked. KEYSLOT, COUNTKEYSINSLOT, GETKEYSINSLOT and HELP are handled elsewhere.
    fn command(&mut self, call: &mut Call<'_>);

    /// Applies directives that CONFIG SET has changed in `Control::config`. An error undoes the
    /// change.
    fn config_changed(&mut self, server: &mut Server<'_>, names: &[&'static str]) -> Result<(), String>;

    /// Returns the address at which this node's master serves clients, or `None` if this node is a
    /// master. If the address is not known, the host is empty and the port is 0.
    fn master(&self) -> Option<(String, u16)> {
        None
    }

    /// Returns the name that a server must have before this replica copies its data, or `None` if
    /// any server will do.
    fn required_name_of_master(&self) -> Option<NodeId> {
        None
    }

    /// Returns the port of the bus of this replica's master, or 0 if it is not known.
    fn bus_port_of_master(&self) -> u16 {
        0
    }

    /// Returns the nodes that follow this one, as far as it knows.
    fn listed_replicas(&self) -> Vec<ListedReplica> {
        Vec::new()
    }

    /// Returns the replicas of this node that are not flagged FAIL, with the addresses at which they serve
    /// clients.
    fn live_replicas(&self) -> Vec<(NodeId, (String, u16))> {
        Vec::new()
    }

    /// Sends a message that a client has published to subscribers on other nodes.
    fn publish(&mut self, server: &mut Server<'_>, sharded: bool, channel: &[u8], message: &[u8]) {
        let _ = (server, sharded, channel, message);
    }

    /// How many connections of the bus there are.
    fn connections(&self) -> usize {
        0
    }

    /// The memory that the connections of the bus take, in bytes.
    fn link_memory(&self) -> usize {
        0
    }

    /// How many connections the bus should have: one in each direction with each known node.
    fn connections_due(&self) -> usize {
        0
    }

    /// Handles that the connection with this server's master has been established or has ended.
    /// [`Control::link`] tells which. A hook is not told of an end that it causes itself.
    fn link_changed(&mut self, server: &mut Server<'_>) {
        let _ = server;
    }

    /// Handles the slots that the master has reported in its replication stream.
    fn handle_master_slots(&mut self, server: &mut Server<'_>, slots: &[u8]) {
        let _ = (server, slots);
    }

    /// Handles what a stream, the master or a command has for the jobs of atomic migrations.
    fn job_input(&mut self, server: &mut Server<'_>, input: JobInput) {
        let _ = (server, input);
    }

    /// Returns the name of this node.
    fn name(&self) -> Option<NodeId> {
        None
    }

    /// Whether a full or a partial synchronisation may begin for a server that has given this name.
    fn may_feed(&self, asker: Option<NodeId>, is_full: bool) -> bool {
        let _ = (asker, is_full);
        true
    }

    /// Whether this replica may begin to load the dump of its master.
    fn may_load_dump(&self) -> bool {
        true
    }

    /// Returns what a replica of this master gives to [`Self::handle_master_slots`] with a full copy.
    fn slots_for_replicas(&self) -> Option<String> {
        None
    }

    /// Returns further fields for the section `cluster` of INFO.
    fn info(&self, control: &Control) -> Vec<(&'static str, String)> {
        let _ = control;
        Vec::new()
    }

    /// Returns what this node is in its linearizable shard.
    fn place_in_view(&self) -> Option<slotproof_model::views::Membership> {
        None
    }

    /// Whether the last attempt to write nodes.conf succeeded.
    fn is_saved(&self) -> bool {
        true
    }

    /// Notes that MIGRATE has deleted keys of a slot, because the target has them now.
    fn keys_migrated(&mut self, slot: Slot, keys: u64) {
        let _ = (slot, keys);
    }

    /// Returns what a MIGRATE of keys of this slot tells its target.
    fn source_claim(&self, slot: Slot) -> Option<SourceClaim> {
        let _ = slot;
        None
    }

    /// Returns the error for a migrated key of this slot, if its source was replaced.
    fn refusal_of_claim(&self, claim: SourceClaim, slot: Slot) -> Option<&'static str> {
        let _ = (claim, slot);
        None
    }

    /// Notes that RESTORE has added a key of a slot.
    fn key_restored(&mut self, slot: Slot) {
        let _ = slot;
    }

    /// Whether a client's request has to wait until other masters have told their epochs, or for a view. The first
    /// argument of the request is CLUSTER.
    fn awaits_epochs(&mut self, server: &mut Server<'_>, client: Place, args: Args<'_>) -> bool {
        let _ = (server, client, args);
        false
    }

    /// Whether MIGRATE, and a GETKEYSINSLOT that finds no key, wait for a replica in this slot.
    fn confirms_departures(&self, slot: Slot) -> bool {
        let _ = slot;
        false
    }

    /// Returns the error for a GETKEYSINSLOT that finds no key, if this node cannot know that.
    fn refusal_of_empty_list(&self, slot: Slot, has_stream: bool) -> Option<&'static str> {
        let _ = (slot, has_stream);
        None
    }

    /// Returns how a request waits of which the replicas have to hear first. Its first argument is CLUSTER.
    fn subject_of(&self, args: Args<'_>) -> Option<Subject> {
        let _ = args;
        Some(Subject::SetSlot)
    }

    /// If a request gives slots to this node or opens some, tells the replicas of that, and returns
    /// true. The first argument of the request is CLUSTER.
    fn tell_new_slots(&mut self, server: &mut Server<'_>, args: Args<'_>) -> bool {
        let _ = (server, args);
        false
    }

    /// Decides over a reply that relies on a replica. By default no reply waits.
    fn decide_reply(&self, wait: &Wait) -> Verdict {
        confirmation::decide(&slotproof_model::Config::default(), wait)
    }

    /// Notes that the saved data has been loaded, and that clients are served from now on. An error
    /// ends the start.
    fn loaded(&mut self, server: &mut Server<'_>) -> Result<(), String> {
        let _ = server;
        Ok(())
    }

    /// Whether [`Self::loaded`] has been called.
    fn has_joined(&self) -> bool {
        true
    }

    /// Whether another node has tried to connect, while this one has not joined the cluster.
    fn is_called(&mut self) -> bool {
        false
    }

    /// Serves the bus once, from inside a script. Returns false if a message waits for the end of the
    /// script, and will then delete data of this node.
    fn serve_bus(&mut self, server: &mut Server<'_>) -> bool {
        let _ = server;
        true
    }

    /// Goes on with what other nodes have to hear before the server ends. Returns whether that is done.
    fn may_end(&mut self, server: &mut Server<'_>) -> bool {
        let _ = server;
        true
    }

    /// Notes that the server is about to end.
    fn shutdown(&mut self, server: &mut Server<'_>);
}

/// Directives in parsed form, because they are read very often.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CachedLimits {
    pub(crate) max_bulk: i64,
    /// Whether writes are refused after a save has failed.
    pub(crate) stops_writes: bool,
    pub(crate) query_buffer: usize,
    /// Whether the user `default` does not accept just any password.
    pub(crate) password: bool,
    /// `maxmemory`, or `usize::MAX` without a limit.
    pub(crate) max_memory: usize,
    /// The least memory in use that eviction has reached since the limit was exceeded or changed.
    pub(crate) ceiling: usize,
    /// `maxmemory-clients`, or `usize::MAX` without a limit.
    pub(crate) clients_memory: usize,
    pub(crate) policy: Option<Policy>,
    pub(crate) samples: usize,
    /// The longest time for which keys are evicted before a command runs.
    pub(crate) eviction_time: Duration,
    /// How much time is spent on finding expired keys: `active-expire-effort`.
    pub(crate) expire_effort: u32,
    /// `min-replicas-to-write`.
    pub(crate) min_replicas: i64,
    /// The limits of normal clients, of clients with subscriptions, and of replicas.
    pub(crate) output: [OutputLimit; 3],
    /// A command that takes this number of microseconds is slow. `u64::MAX` means that none is.
    pub(crate) slow_micros: u64,
    /// A command that takes this number of milliseconds is a latency spike. 0 means that none is.
    pub(crate) spike_ms: u64,
    /// Whether spikes or the loads of slots are noted. A command tests both at once.
    pub(crate) measures: bool,
    pub(crate) track_times: bool,
    /// Which keyspace events are published, and in which form.
    pub(crate) notices: Notices,
    /// Whether DEL frees large values in another thread. The next two fields say it for FLUSHALL
    /// and FLUSHDB, and for eviction.
    pub(crate) lazy_del: bool,
    pub(crate) lazy_flush: bool,
    pub(crate) lazy_eviction: bool,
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
    /// Whether the server is a cluster node.
    pub(crate) fn cluster_enabled(&self) -> bool {
        self.config.yes(key::CLUSTER_ENABLED)
    }

    /// Returns the address of this server's master, or `None` if this server is a master.
    pub(crate) fn master(&self) -> Option<(String, u16)> {
        match &self.cluster {
            Some(cluster) => cluster.master(),
            None => self.replication.master().map(|master| (master.host.clone(), master.port)),
        }
    }

    /// Returns the memory in use, in bytes. Values that another thread has not freed yet are
    /// included.
    pub fn used_memory(&self) -> usize {
        self.garbage.take_freed();
        crate::memory::used()
    }
}

impl Call<'_> {
    /// Runs `f` with the cluster and this call. Returns `None` without cluster support.
    pub(crate) fn with_cluster<T>(
        &mut self,
        f: impl FnOnce(&mut dyn ClusterHook, &mut Self) -> T,
    ) -> Option<T> {
        let mut cluster = self.control.cluster.take()?;
        let result = f(&mut *cluster, self);
        self.control.cluster = Some(cluster);
        Some(result)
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

    /// Publishes which node serves which slot. Clients that wait for keys of another node are
    /// redirected, and shard subscriptions of its slots end.
    pub(crate) fn publish_routes(&mut self, routes: RouteTable) {
        self.control.slot_loads.reset(|slot| !routes.serves_shard(slot));
        self.control.routes = Some(Rc::new(routes));
        self.control.drop_foreign_shards();
        self.invalidate_foreign_slots();
        self.redirect_waiting();
    }

    /// Parses all directives again that are kept in parsed form.
    pub fn refresh(&mut self) {
        let size = |key: Key<i64>| usize::try_from(self.control.config.int(key)).unwrap_or(usize::MAX);
        let max_memory = match size(key::MAXMEMORY) {
            0 => usize::MAX,
            limit => limit,
        };
        let counts_slots = self.control.cluster_enabled() && self.control.config.counts_slot_loads();
        self.control.slot_loads.switch(counts_slots);
        self.control.limits = CachedLimits {
            max_bulk: self.control.config.int(key::PROTO_MAX_BULK_LEN),
            stops_writes: self.control.config.yes(key::STOP_WRITES_ON_BGSAVE_ERROR)
                && self.control.has_save_points(),
            query_buffer: size(key::CLIENT_QUERY_BUFFER_LIMIT),
            password: self.control.access.has_password(),
            max_memory,
            ceiling: usize::MAX,
            clients_memory: limits::clients_limit(
                self.control.config.bytes(key::MAXMEMORY_CLIENTS),
                max_memory,
            ),
            policy: Policy::named(self.control.config.bytes(key::MAXMEMORY_POLICY)),
            samples: size(key::MAXMEMORY_SAMPLES),
            eviction_time: evict::time_limit(self.control.config.int(key::MAXMEMORY_EVICTION_TENACITY)),
            expire_effort: u32::try_from(self.control.config.int(key::ACTIVE_EXPIRE_EFFORT)).unwrap_or(1),
            min_replicas: self.control.config.int(key::MIN_REPLICAS_TO_WRITE),
            output: OutputLimit::parse(self.control.config.bytes(key::CLIENT_OUTPUT_BUFFER_LIMIT)),
            slow_micros: u64::try_from(self.control.config.int(key::SLOWLOG_LOG_SLOWER_THAN))
                .unwrap_or(u64::MAX),
            spike_ms: u64::try_from(self.control.config.int(key::LATENCY_MONITOR_THRESHOLD)).unwrap_or(0),
            measures: counts_slots || self.control.config.int(key::LATENCY_MONITOR_THRESHOLD) > 0,
            track_times: self.control.config.yes(key::LATENCY_TRACKING),
            lazy_del: self.control.config.yes(key::LAZYFREE_LAZY_USER_DEL),
            lazy_flush: self.control.config.yes(key::LAZYFREE_LAZY_USER_FLUSH),
            lazy_eviction: self.control.config.yes(key::LAZYFREE_LAZY_EVICTION),
            notices: Notices::parse(self.control.config.bytes(key::NOTIFY_KEYSPACE_EVENTS))
                .unwrap_or_default(),
        };
        self.control.aof.configure(&self.control.config);
        self.data.encoding_limits = EncodingLimits {
            hash_entries: size(key::HASH_MAX_LISTPACK_ENTRIES),
            hash_value: size(key::HASH_MAX_LISTPACK_VALUE),
            set_ints: size(key::SET_MAX_INTSET_ENTRIES),
            zset_entries: size(key::ZSET_MAX_LISTPACK_ENTRIES),
            zset_value: size(key::ZSET_MAX_LISTPACK_VALUE),
            list_size: self.control.config.int(key::LIST_MAX_LISTPACK_SIZE),
            stream_bytes: size(key::STREAM_NODE_MAX_BYTES),
            stream_entries: size(key::STREAM_NODE_MAX_ENTRIES),
            hll_bytes: size(key::HLL_SPARSE_MAX_BYTES),
        };
        let usage = evict::usage(
            self.control.config.bytes(key::MAXMEMORY_POLICY),
            self.control.config.int(key::LFU_LOG_FACTOR),
            self.control.config.int(key::LFU_DECAY_TIME),
        );
        let notices = self.control.limits.notices;
        let lazy = Lazy {
            expired: self.control.config.yes(key::LAZYFREE_LAZY_EXPIRE),
            replaced: self.control.config.yes(key::LAZYFREE_LAZY_SERVER_DEL),
        };
        for db in &mut self.data.dbs {
            db.set_usage(usage);
            db.set_notices(notices);
            db.set_disposal(Arc::clone(&self.control.garbage), lazy);
        }
        // The candidates were chosen under the old policy.
        self.control.candidates = Candidates::default();
        self.control.overdue.notify_one();
        let most = size(key::SLOWLOG_MAX_LEN);
        self.control.slowlog.entries.truncate(most);
    }

    /// Runs `f` with the cluster and this server. Returns `None` without cluster support.
    pub(crate) fn with_cluster<T>(
        &mut self,
        f: impl FnOnce(&mut dyn ClusterHook, &mut Self) -> T,
    ) -> Option<T> {
        let mut cluster = self.control.cluster.take()?;
        let result = f(&mut *cluster, self);
        self.control.cluster = Some(cluster);
        Some(result)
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

    /// Does the periodic work, a few times a second. Among other things, it closes idle clients.
    pub(crate) fn cron(&mut self) {
        self.tick();
        if self.control.is_cron_paused {
            return;
        }
        self.check_saves();
        self.finish_invalidations();
        let now = self.data.now_ms;
        let stats = &self.control.stats;
        let counters = [
            stats.commands,
            stats.input_bytes,
            stats.output_bytes,
            stats.replication_input,
            stats.dump_bytes,
        ];
        self.control.rates.sample(counters, now);
        self.control.stats.peak_memory = self.control.stats.peak_memory.max(self.control.used_memory());
        let timeout = self.control.config.int(key::TIMEOUT);
        for client in self.control.clients.places() {
            let session = &mut self.control.clients[client];
            let is_linked = session.replica.is_some() || session.repeats;
            let idle = !is_linked && now - session.active_ms > timeout.saturating_mul(1000);
            // A client that waits or has subscriptions is not idle.
            let waits = session.blocked.is_some() || session.outbox.has_waits();
            if timeout > 0 && idle && !waits && session.subscriptions.is_empty() {
                self.control.log.line(Level::Verbose, "Closing idle client");
                session.kill();
            }
            session.outbox.release_spare();
            self.weigh(client);
            let session = &self.control.clients[client];
            if session.outbox.unsent() > 0 || session.replica.is_some() {
                self.check_output(client);
            }
        }
        self.control.sockets.drop_idle();
        self.aof_cron();
        crate::disk::report_unsynced(|text| self.control.log.warning(text));
        self.replication_cron();
    }
}
