//! Repeats the stream of a master, and passes it on.
//!
//! It gets the bytes from its caller: [`super::link`] reads them from a connection.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::shard::Event;

use super::failover::asked_successor;
use crate::data::{KeysAhead, KnownKey};
use crate::engine::{Call, Command, Flag, MAX_REPEATED_STRING, Place, Server, is_write_of_job, selected_by};
use crate::net::Client;
use crate::resp::{Args, Limits, OwnedArgs, Parser, Protocol, Reply, keys_ahead};
use crate::shard::ADOPTED;

/// An ECHO that begins with this text tells replicas the slots of their master.
const SLOTS_OF_MASTER: &[u8] = b"slotproof-slots ";

/// Repeats the requests of a stream.
#[derive(Debug)]
pub struct Repeater {
    client: Place,
    parser: Parser,
    /// The database of the next request. It follows each SELECT, also one that fails or is aborted here.
    db: usize,
    /// How many bytes of the input have been repeated but are not used up, because they belong to
    /// an open transaction.
    parsed: usize,
    /// The second in which a failed request was last logged, and how many were.
    logged: (i64, u32),
}

impl Server<'_> {
    /// Sends the slots of this server to its replicas, after all writes until now. `slots` is
    /// called only if there may be replicas.
    pub(crate) fn propagate_slots(&mut self, slots: impl FnOnce() -> String) {
        if !self.control.propagation.is_read_by_replicas() {
            return;
        }
        self.propagate_dropped();
        self.control.held_requests.reports += 1;
        let text = [SLOTS_OF_MASTER, slots().as_bytes()].concat();
        self.control.propagation.add_for_replicas(OwnedArgs::new([&b"ECHO"[..], &text]).args());
    }

    /// Runs CLUSTER FAILOVER for the master, if this node has that name.
    fn take_over_if_named(&mut self, client: Place, name: NodeId) {
        let (request, mut reply) = (OwnedArgs::new(["CLUSTER", "FAILOVER"]), Reply::new(Protocol::Resp2));
        let is_named = self.control.cluster.as_ref().is_some_and(|cluster| cluster.name() == Some(name));
        let args = request.args();
        let Some(command) = self.control.commands.lookup(args).filter(|_| is_named) else { return };
        (command.spec.run)(&mut Call {
            args,
            command,
            data: self.data,
            reply: &mut reply,
            control: self.control,
            client,
        });
        let answer = reply.pending().trim_ascii_end().escape_ascii();
        self.control.log.notice(&format!("My master shuts down and asks for CLUSTER FAILOVER: {answer}"));
    }

    /// Notes that `unused` bytes of the master's stream have arrived and are not used up.
    pub(super) fn note_stream_read(&mut self, unused: usize) {
        let read = self.control.replication.position() + unused as u64;
        if let Some(master) = &mut self.control.replication.master {
            master.read = read;
        }
    }
}

impl Repeater {
    /// Begins to repeat the master's stream, in which `db` is selected. Returns `None` if the
    /// server has no master.
    pub fn begin(server: &mut Server<'_>, db: usize) -> Option<Self> {
        let client = server.link_up(db)?;
        Some(Self { client, parser: Parser::default(), db, parsed: 0, logged: (0, 0) })
    }

    /// The client that repeats the requests.
    pub(crate) fn client(&self) -> Place {
        self.client
    }

    /// Repeats requests for about a millisecond. `input` begins with the first byte that is not
    /// used up.
    ///
    /// Returns how many bytes are used up, and whether there is more to repeat. Bytes of a
    /// transaction are used up together, because the stream can only continue between two
    /// transactions. The error says why the rest is not a valid stream.
    pub fn go_on(&mut self, server: &mut Server<'_>, input: &[u8]) -> (usize, Result<bool, String>) {
        let mut whole = 0;
        let result = server.while_repeating(|server| self.repeat(server, input, &mut whole));
        self.pass_on(server, input[..whole].into());
        (whole, result)
    }

    /// Like [`Self::go_on`], but consumes the bytes. So the backlog can keep their buffer.
    pub(super) fn go_on_with(&mut self, server: &mut Server<'_>, input: &mut Client) -> Result<bool, String> {
        let mut whole = 0;
        let result = server.while_repeating(|server| self.repeat(server, input.rest(), &mut whole));
        self.pass_on(server, input.split_off(whole));
        result
    }

    /// Returns the size of the buffer for a long request that has begun. It also has room for short
    /// arguments at its end, and for the head of the next request.
    pub(super) fn long_buffer(&self) -> Option<usize> {
        const MARGIN: usize = 256;
        /// Shorter requests gain more if several share a read.
        const LONG: usize = 32 * 1024;
        let (argument, following) = self.parser.awaited()?;
        // A buffer for many long arguments has to double, or it would be copied for each of them.
        let is_alone = self.parsed == 0 && argument.start < argument.len() && following <= 2;
        (is_alone && (LONG..=*ADOPTED.end()).contains(&argument.len())).then_some(argument.end + MARGIN)
    }

    fn pass_on(&mut self, server: &mut Server<'_>, repeated: Cow<'_, [u8]>) {
        self.parsed -= repeated.len();
        server.extend_stream(repeated);
        server.note_blocks();
        // The append-only file reads the writes too.
        server.hand_over();
    }

    /// Repeats requests. `whole` becomes the number of bytes that are repeated and belong to no
    /// open transaction.
    fn repeat(&mut self, server: &mut Server<'_>, input: &[u8], whole: &mut usize) -> Result<bool, String> {
        /// The clock is read once for this number of requests.
        const BETWEEN_LOOKS: u32 = 16;
        /// It is also read after each request of this number of bytes.
        const LONG_REQUEST: usize = 4096;
        const TURN: Duration = Duration::from_millis(1);
        let limits = Limits { max_bulk: MAX_REPEATED_STRING, unauthenticated: false };
        let begun = Instant::now();
        let mut ahead = KeysAhead::new();
        for count in 1.. {
            let bytes = &input[self.parsed..];
            if ahead.is_empty()
                && self.parser.wanted() == 0
                && let Some(db) = server.data.dbs.get(self.db)
            {
                db.prefetch_hashed(ahead.fill(keys_ahead(bytes), &KnownKey::NONE));
            }
            let Some(len) = self.parser.parse(bytes, &limits).map_err(|e| e.to_string())? else { break };
            let args = self.parser.args(bytes);
            let lent = ahead.lend(args.get(1));
            let successor = asked_successor(args);
            if is_write(&args) && successor.is_none() {
                let end = server.control.replication.position() + (self.parsed + len) as u64;
                server.lineage_step(Event::Repeats(end));
            }
            if !args.is_empty() {
                if bytes.first() != Some(&b'*') {
                    return Err("Master using the inline protocol. Desync?".to_owned());
                }
                if let Some(slots) = reported_slots(&args) {
                    server.with_cluster(|cluster, server| cluster.handle_master_slots(server, slots));
                } else if let Some(name) = successor {
                    server.take_over_if_named(self.client, name);
                } else if let Err(why) = repeat_in(&mut self.db, server, self.client, args) {
                    log_failed_request(server, &mut self.logged, &why, &args[0]);
                    server.note_failed_request(args, why.as_bytes());
                }
            }
            drop(lent);
            self.parser.next();
            self.parsed += len;
            if server.control.clients[self.client].multi.is_none() {
                *whole = self.parsed;
                server.select_in_stream(self.client, self.db);
            }
            if (count % BETWEEN_LOOKS == 0 || len >= LONG_REQUEST) && begun.elapsed() >= TURN {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Repeats a request, unless it is for a database that this server lacks. A SELECT changes `db`.
fn repeat_in(
    db: &mut usize,
    server: &mut Server<'_>,
    client: Place,
    request: Args<'_>,
) -> Result<(), String> {
    let uses_db = |command: &Command| {
        command.takes_keys() && !command.has(Flag::IsShardPubSub) || command.full_name == "flushdb"
    };
    *db = selected_by(request).unwrap_or(*db);
    if *db >= server.data.dbs.len() && server.control.commands.lookup(request).is_some_and(uses_db) {
        return Err(format!("ERR this server has no database {db}"));
    }
    server.repeat(client, request)
}

/// Whether a request of the master may change data.
fn is_write(request: &Args<'_>) -> bool {
    const OTHERS: [&[u8]; 6] = [b"PING", b"ECHO", b"REPLCONF", b"SELECT", b"PUBLISH", b"SPUBLISH"];
    !request.is_empty() && !OTHERS.iter().any(|name| request[0].eq_ignore_ascii_case(name))
        || is_write_of_job(*request)
}

/// Returns the slots that a request of the master reports, or `None` for any other request.
///
/// Such a request is an ECHO. A replica may be a redis-server, for which an ECHO changes nothing.
fn reported_slots<'a>(request: &'a Args<'_>) -> Option<&'a [u8]> {
    let is_echo = request.len() == 2 && request[0].eq_ignore_ascii_case(b"ECHO");
    if is_echo { request[1].strip_prefix(SLOTS_OF_MASTER) } else { None }
}

/// Logs that a request of the master has failed here, unless there were many in this second.
/// `logged` is the last such second, and how many of its failures were logged.
fn log_failed_request(server: &mut Server<'_>, logged: &mut (i64, u32), why: &str, command: &[u8]) {
    const MOST: u32 = 10;
    server.control.stats.unexpected_errors += 1;
    let second = server.data.now_ms / 1000;
    if logged.0 != second {
        *logged = (second, 0);
    }
    if logged.1 < MOST {
        logged.1 += 1;
        let command = String::from_utf8_lossy(&command[..command.len().min(64)]).to_ascii_lowercase();
        server.control.log.warning(&format!(
            "== CRITICAL == This replica is sending an error to its master: '{why}' after processing the command \
             '{command}'"
        ));
    }
}
