//! What the server knows of a client.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;

use slotproof_model::SlotSet;
use slotproof_model::migration::JobName;
use slotproof_model::shard::commit::Delay;

use super::{Blocked, Command, FileWait, Outbox, Tracker, TrackingMode};
use crate::acl::User;
use crate::io_threads::ClientStream;
use crate::resp::{OwnedArgs, Protocol};
use crate::shard::{DumpContents, Replica};

/// The memory that a client may take for names, in bytes: those of its subscriptions, and of the
/// keys that it watches or waits for.
const MAX_NAMES: usize = 1 << 30;

/// Whether a client at this address counts as local. Other loopback addresses do not, as in Redis 7.0,
/// because proxies pass on the connections of other hosts from them.
pub(crate) fn is_localhost(ip: IpAddr) -> bool {
    ip.to_canonical() == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST
}

/// Whether a connection stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// The connection stays open.
    Open,
    /// The connection ends once its replies are sent.
    AfterReply,
    /// The connection ends at once.
    Now,
}

/// What CLIENT REPLY has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyMode {
    /// Replies are sent.
    On,
    /// No replies are sent.
    Off,
    /// The reply to the next command is not sent.
    SkipNext,
    /// The reply to the running command is not sent.
    Skip,
}

/// The state of a key when a client began to watch it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watch {
    /// The version of the key.
    pub version: u64,
    /// Whether the key existed.
    pub(super) existed: bool,
}

/// Commands queued since MULTI.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    /// The commands with their arguments, in order.
    pub(crate) queue: Vec<(&'static Command, OwnedArgs)>,
    /// A command was refused while queuing: EXEC will abort.
    pub(crate) doomed: bool,
    /// One of its commands writes.
    pub writes: bool,
    /// One of its commands writes, or may send something else to replicas.
    pub(super) may_propagate: bool,
    /// One of its commands is refused where memory is short.
    pub(super) needs_memory: bool,
    /// The memory that the queue takes, in bytes.
    pub(crate) size: usize,
}

/// What a client has reported about itself with REPLCONF.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handshake {
    /// The port at which it serves clients. 0 if the client has not reported its port.
    pub port: u16,
    /// The address at which it serves clients. Empty if this is the address of its connection.
    pub ip: String,
    /// It can find the end of a dump whose size it does not know.
    pub(crate) eof: bool,
    /// It accepts that a master continues the stream under another id.
    pub(crate) psync2: bool,
    /// It wants a dump, and no stream of commands after it.
    pub(crate) rdb_only: bool,
    /// What it wants in its dump.
    pub(crate) wants: DumpContents,
}

/// What a client has subscribed to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Subscriptions {
    /// Channels.
    pub(crate) channels: BTreeSet<Box<[u8]>>,
    /// Patterns of channels.
    pub(crate) patterns: BTreeSet<Box<[u8]>>,
    /// Shard channels.
    pub shard: BTreeSet<Box<[u8]>>,
}

impl Subscriptions {
    /// Whether there are no subscriptions.
    pub(crate) fn is_empty(&self) -> bool {
        self.channels.is_empty() && self.patterns.is_empty() && self.shard.is_empty()
    }
}

/// What the server knows of a client that is the source of an import.
#[derive(Debug)]
pub(crate) struct Inflow {
    pub(super) job: JobName,
    pub(super) slots: SlotSet,
    /// Whether the stream is between its first message and its last write.
    pub(crate) takes_data: bool,
    /// Whether messages wait for the append-only file like replies. They do in Valkey's protocol. A
    /// hand-over has barriers, and must be able to say that the file can't be written.
    pub(crate) waits_for_file: bool,
    /// How many requests have run.
    pub(crate) requests: usize,
    /// The writes of an open group, and the memory that they take.
    pub(super) group: Option<(Vec<OwnedArgs>, usize)>,
    /// The number of a probe that has arrived and has no answer yet.
    pub(crate) probe: Option<u64>,
    /// Why a request of the stream was refused.
    pub(crate) refusal: Option<String>,
}

impl Inflow {
    pub(crate) fn new(job: JobName, slots: SlotSet) -> Self {
        Self {
            job,
            slots,
            takes_data: false,
            waits_for_file: false,
            requests: 0,
            group: None,
            probe: None,
            refusal: None,
        }
    }
}

/// The number of a connection of the bus, and that of a PONG on it.
pub(crate) type PongNumber = (u64, u64);

/// A connected client, as the server knows it.
#[derive(Debug)]
pub struct Session {
    /// Its id. No two clients ever have equal ids.
    pub(crate) id: u64,
    /// Its address.
    pub(crate) peer: String,
    /// The address that it connected to.
    pub(crate) local: String,
    /// Whether it is connected to the Unix socket.
    pub(crate) is_unix: bool,
    /// Whether its connection has TLS.
    pub(crate) is_tls: bool,
    /// The number of its socket; -1 without one.
    pub(crate) fd: i32,
    /// The name that it has set with CLIENT SETNAME.
    pub(crate) name: Vec<u8>,
    /// Its output.
    pub outbox: Outbox,
    /// Its connection, from which its task reads. Absent for an internal client of the server.
    pub(crate) stream: Option<Rc<RefCell<ClientStream>>>,
    /// The selected database.
    pub(crate) db: usize,
    /// Whether it may run commands.
    pub(crate) authenticated: bool,
    /// Its user. An internal client has none, and may do everything.
    pub(crate) user: Option<Rc<User>>,
    /// Whether it is an internal client that repeats writes from elsewhere. The usual checks do not
    /// apply to it.
    pub(crate) repeats: bool,
    /// Present between MULTI and EXEC.
    pub(crate) multi: Option<Transaction>,
    /// Whether its transaction or its script is running.
    pub(crate) in_exec: bool,
    /// Whether its script is running.
    pub(crate) in_script: bool,
    /// The keys that it watches, with their databases.
    pub(crate) watching: BTreeMap<(usize, Box<[u8]>), Watch>,
    /// What it has subscribed to.
    pub(crate) subscriptions: Subscriptions,
    /// Present if it has turned CLIENT TRACKING on.
    pub(crate) tracker: Option<Box<Tracker>>,
    /// The approximate memory of its names in bytes, which `MAX_NAMES` limits.
    pub(crate) names: usize,
    /// Whether it is in MONITOR mode.
    pub(crate) monitor: bool,
    /// What it has reported with REPLCONF.
    pub(crate) handshake: Handshake,
    /// The form in which it reads hashes with expiring fields in a dump.
    pub(crate) dialect: crate::rdb::Dialect,
    /// The cluster node as which it has named itself with REPLCONF.
    pub(crate) node: Option<slotproof_model::NodeId>,
    /// Whether it has said with REPLCONF that it reads blocks of keys.
    pub(crate) reads_blocks: bool,
    /// Whether it has said that it keeps the records of split slots, as a replica.
    pub(crate) reads_splits: bool,
    /// What its postponed request remembers of a split.
    pub(crate) split_wait: Option<Box<super::SplitWait>>,
    /// Present if it is a replica, or takes a dump.
    pub(crate) replica: Option<Box<Replica>>,
    /// Present if it is the source of an import.
    pub(crate) inflow: Option<Box<Inflow>>,
    /// The offset in the replication stream after its last write. `None` if it has to be looked up.
    pub(crate) last_write: Option<i64>,
    /// The group of the append-only file with the last write of its earlier turns.
    pub(crate) last_group: u64,
    /// Present if its last wait for replicas is that of WAITAOF.
    pub(super) file_wait: Option<FileWait>,
    /// Whether its last requests have imported keys from another node and are not answered yet.
    pub(super) has_imported: bool,
    /// Whether the answer to one of its last requests is ASK, and is not sent yet.
    pub(super) is_sent_on: bool,
    /// Whether the replicas were told of slots that its next request gives to this node.
    pub(crate) has_told_slots: bool,
    /// Whether its FLUSHALL waits for the memory too, when the empty data set is saved.
    pub(crate) awaits_freeing: bool,
    /// The masters that were asked for their epochs before its next request. Each has the PONG that
    /// will answer, until that has arrived or the master is silent.
    pub(crate) awaited_pongs: BTreeMap<slotproof_model::NodeId, Option<PongNumber>>,
    /// What it waits for. Absent if it does not wait.
    pub(crate) blocked: Option<Blocked>,
    /// For how long its next request may wait before it runs.
    pub(crate) delay: Delay,
    /// Whether an ASKING applies to its next command.
    pub(crate) asking: bool,
    /// Whether it may read from a replica (READONLY).
    pub readonly: bool,
    /// What CLIENT REPLY has asked for.
    pub(crate) reply_mode: ReplyMode,
    /// What CLIENT NO-EVICT has asked for.
    pub(crate) no_evict: bool,
    /// What CLIENT NO-TOUCH has asked for: of its commands, only TOUCH counts as a use of keys.
    pub(crate) no_touch: bool,
    /// The name and version of its library, from CLIENT SETINFO.
    pub(crate) library: [Vec<u8>; 2],
    /// Whether the connection stays.
    pub(crate) close: Close,
    /// When it connected, Unix time in milliseconds.
    pub(crate) created_ms: i64,
    /// When it last sent something, Unix time in milliseconds.
    pub(crate) active_ms: i64,
    /// The full name of its last command.
    pub(crate) last_command: &'static str,
    /// What has been read from it in a round, or while a script ran. This runs before anything else
    /// is read.
    pub(crate) ahead: Vec<u8>,
    /// How many bytes of its requests are not executed yet.
    pub(crate) queued_input: usize,
    /// The free space in its input buffer, in bytes.
    pub(crate) input_room: usize,
    /// Its memory in bytes, when this was last computed.
    pub(crate) weight: usize,
}

impl Session {
    /// A client that has just connected.
    pub(crate) fn new(id: u64, peer: String, local: String, now_ms: i64, authenticated: bool) -> Self {
        Self {
            id,
            peer,
            local,
            is_unix: false,
            is_tls: false,
            fd: -1,
            name: Vec::new(),
            outbox: Outbox::default(),
            stream: None,
            db: 0,
            authenticated,
            user: None,
            repeats: false,
            multi: None,
            in_exec: false,
            in_script: false,
            watching: BTreeMap::new(),
            subscriptions: Subscriptions::default(),
            tracker: None,
            names: 0,
            monitor: false,
            handshake: Handshake::default(),
            dialect: crate::rdb::Dialect::default(),
            node: None,
            reads_blocks: false,
            reads_splits: false,
            split_wait: None,
            replica: None,
            inflow: None,
            last_write: Some(0),
            last_group: 0,
            file_wait: None,
            has_imported: false,
            is_sent_on: false,
            has_told_slots: false,
            awaits_freeing: false,
            awaited_pongs: Default::default(),
            blocked: None,
            delay: Delay::default(),
            asking: false,
            readonly: false,
            reply_mode: ReplyMode::On,
            no_evict: false,
            no_touch: false,
            library: Default::default(),
            close: Close::Open,
            created_ms: now_ms,
            active_ms: now_ms,
            last_command: "",
            ahead: Vec::new(),
            queued_input: 0,
            input_room: 0,
            weight: 0,
        }
    }

    /// The memory that it takes, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let queue = self.multi.as_ref().map_or(0, |m| m.size);
        size_of::<Self>()
            + self.queued_input
            + self.input_room
            + self.outbox.capacity()
            + queue
            + self.names
            + self.blocked.as_ref().map_or(0, Blocked::memory)
            + self.name.capacity()
            + self.library.iter().map(Vec::capacity).sum::<usize>()
    }

    /// Counts a name that it has subscribed to, watches or waits for. Closes the connection if the
    /// names take too much memory.
    pub(super) fn add_name(&mut self, name: &[u8]) {
        self.names += Self::name_size(name);
        if self.names > MAX_NAMES {
            self.kill();
        }
    }

    /// Stops counting a name.
    pub(super) fn drop_name(&mut self, name: &[u8]) {
        self.names = self.names.saturating_sub(Self::name_size(name));
    }

    /// Returns the memory of a name. It is stored twice: with the client, and in a table for all
    /// clients.
    fn name_size(name: &[u8]) -> usize {
        const OVERHEAD: usize = 128;
        2 * name.len() + OVERHEAD
    }

    /// Ends the connection at once.
    pub fn kill(&mut self) {
        self.close = Close::Now;
        self.outbox.wake.notify_one();
    }

    /// Whether it is another server that replicates or sends an import. Its output shows no data to a client.
    pub(super) fn is_peer(&self) -> bool {
        self.repeats || self.replica.is_some() || self.inflow.is_some()
    }

    /// Whether it repeats the writes of a master or of a file, or is a replica.
    pub(super) fn replicates(&self) -> bool {
        self.repeats || self.replica.is_some()
    }

    /// Returns what CLIENT GETREDIR answers.
    pub(crate) fn redirect_id(&self) -> i64 {
        self.tracker.as_ref().map_or(-1, |tracker| tracker.redirect_id())
    }

    /// Whether it may only change its subscriptions.
    pub(super) fn in_subscriber_mode(&self) -> bool {
        self.outbox.protocol() == Protocol::Resp2 && !self.subscriptions.is_empty()
    }

    /// Resets it to the state after connecting (RESET). This does not include subscriptions and
    /// watched keys, which [`Server::forget`](super::Server::forget) ends.
    pub(crate) fn reset(&mut self, authenticated: bool) {
        self.name.clear();
        self.db = 0;
        self.authenticated = authenticated;
        self.multi = None;
        self.monitor = false;
        self.asking = false;
        self.readonly = false;
        self.reply_mode = ReplyMode::On;
        self.no_evict = false;
        self.handshake = Handshake::default();
        self.no_touch = false;
    }

    /// Whether the client has connected to the kind of port that the cluster uses. Otherwise it is told
    /// the other ports of nodes ([`slotproof_model::Address::client_port`]).
    pub(crate) fn is_at_main_port(&self, config: &crate::config::Config) -> bool {
        self.is_tls == config.yes(crate::config::key::TLS_CLUSTER)
    }

    /// Whether the client runs on the host of the server.
    pub(crate) fn is_local(&self) -> bool {
        self.is_unix || self.peer.parse().is_ok_and(|peer: SocketAddr| is_localhost(peer.ip()))
    }

    /// Its line in CLIENT LIST (networking.c `catClientInfoString`), without the line end.
    pub(crate) fn describe(&self, now_ms: i64) -> String {
        let marks = [
            ('O', self.monitor),
            ('S', self.replica.is_some()),
            ('M', self.repeats),
            ('i', self.inflow.is_some()),
            ('P', !self.subscriptions.is_empty()),
            ('x', self.multi.is_some()),
            ('b', self.blocked.is_some()),
            ('t', self.tracker.is_some()),
            ('R', self.tracker.as_ref().is_some_and(|it| it.is_redirect_broken)),
            ('B', self.tracker.as_ref().is_some_and(|it| it.mode == TrackingMode::Broadcast)),
            ('c', self.close == Close::AfterReply),
            ('U', self.is_unix),
            ('r', self.readonly),
            ('e', self.no_evict),
            ('T', self.no_touch),
        ];
        let mut flags: String = marks.iter().filter(|(_, on)| *on).map(|(mark, _)| mark).collect();
        if flags.is_empty() {
            flags.push('N');
        }
        // Redis keeps the first 16 KiB in a buffer of each client's own, and the rest in a list.
        let output = self.outbox.unsent();
        let first = output.min(16 * 1024);
        let (rest, listed) = (output - first, usize::from(output > first));
        let [library, version] = &self.library;
        // Redis 7.0 has no such fields. They are shown only if the client has set them.
        let library_fields = match (library.as_slice(), version.as_slice()) {
            (b"", b"") => String::new(),
            (name, version) => {
                format!(
                    " lib-name={} lib-ver={}",
                    String::from_utf8_lossy(name),
                    String::from_utf8_lossy(version)
                )
            }
        };
        format!(
            "id={} addr={} laddr={} fd={} name={} age={} idle={} flags={flags} db={} sub={} psub={} ssub={} multi={} \
             qbuf={} qbuf-free={} argv-mem=0 multi-mem={} rbs={} rbp={} obl={first} oll={listed} omem={rest} tot-mem={} events=r{} \
             cmd={} user={} redir={} resp={}{library_fields}",
            self.id,
            self.peer,
            self.local,
            self.fd,
            String::from_utf8_lossy(&self.name),
            (now_ms - self.created_ms) / 1000,
            (now_ms - self.active_ms) / 1000,
            self.db,
            self.subscriptions.channels.len(),
            self.subscriptions.patterns.len(),
            self.subscriptions.shard.len(),
            self.multi.as_ref().map_or(-1, |m| m.queue.len() as i64),
            self.queued_input,
            self.input_room,
            self.multi.as_ref().map_or(0, |m| m.size),
            self.outbox.capacity(),
            self.outbox.capacity(),
            self.memory(),
            if output > 0 { "w" } else { "" },
            if self.last_command.is_empty() { "NULL" } else { self.last_command },
            String::from_utf8_lossy(self.user_name()),
            self.redirect_id(),
            match self.outbox.protocol() {
                Protocol::Resp2 => 2,
                Protocol::Resp3 => 3,
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_keeps_too_many_names_is_let_go() {
        let mut client = Session::new(1, String::new(), String::new(), 0, true);
        let name = vec![b'x'; 1 << 20];
        for _ in 0..511 {
            client.add_name(&name);
        }
        let most = client.memory();
        assert_eq!(client.close, Close::Open);
        client.drop_name(&name);
        assert!(client.memory() < most);
        (0..2).for_each(|_| client.add_name(&name));
        assert_eq!(client.close, Close::Now);
    }
}
