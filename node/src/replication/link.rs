//! The connection with the master: the handshake, and the stream that is repeated (replication.c
//! `syncWithMaster`).
//!
//! The task lives as long as this server follows the master. When the connection ends, it opens
//! another one. It continues the stream where it was, if the master allows that.

use std::convert::Infallible;
use std::ops::{Deref, DerefMut};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use slotproof_model::NodeId;
use slotproof_model::shard::durability::DurableOffset;
use slotproof_model::shard::{self, Event, NameCheck, NameReply, Outcome};
use slotproof_model::views::Confirmer;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Repeater;
use super::full_sync::receive_dump;
use crate::config::key;
use crate::engine::{BLOCKS_CAPABILITY, Close, SPLITS_CAPABILITY, Server, Shared, with_server};
use crate::net::{Client, Dialer, Login, is_timeout, line, probe};
use crate::observe::{Log, unix_micros};
use crate::resp::parse_i64;
use crate::shard::{Link, Master, NAME_CAPABILITY};
use crate::trace::ShardEvent;

/// How long the next attempt waits after a failure.
const PAUSE: Duration = Duration::from_secs(1);
/// The longest wait after dumps that could not be loaded. Each of them costs the master a snapshot.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// How often the task checks whether the data is loaded.
const LOOK: Duration = Duration::from_millis(20);
/// This number of attempts may follow each other without a pause.
const AT_ONCE: u32 = 5;
/// A line of the handshake has at most this number of bytes.
const MAX_LINE: usize = 1024;
/// At most this number of bytes is read while the stream may not be repeated.
const MOST_AHEAD: usize = 64 * 1024 * 1024;

/// Why a connection with the master has ended.
#[derive(Debug)]
pub(super) enum Ended {
    /// The next attempt waits a moment. The reason is in the log.
    Later,
    /// The next attempt follows at once. The reason is in the log.
    AtOnce,
    /// A dump has arrived that this server cannot load. The next attempt waits longer each time.
    Unloadable,
}

/// What the master answers to PSYNC.
pub(super) enum Answer {
    /// The stream continues where it was. The value is for [`Master::accepted_at`].
    Continue(Option<u64>),
    /// A dump follows. After it, the stream continues at this position, in the history with this
    /// id.
    Dump { id: String, position: u64 },
}

/// Connects to a master, and connects again whenever the connection has ended.
pub(super) async fn keep_link(shared: Shared, host: String, port: u16) {
    let (mut hasty, mut pause) = (0, PAUSE);
    loop {
        while shared.borrow().control.loading.is_some() || shared.borrow().control.is_ending() {
            // At the start the saved data is loaded first.
            sleep(LOOK).await;
        }
        let Err(ended) = connect(&shared, &host, port).await;
        with_server(&shared, |server| {
            let before = server.control.link();
            if before == Some(Link::Connected) {
                pause = PAUSE;
            }
            server.link_down();
            if before == Some(Link::Transfer) {
                server.control.end_loading();
            }
            if let Some(master) = &mut server.control.replication.master {
                master.link = Link::Connect;
            }
        });
        let text = match ended {
            Ended::AtOnce if hasty < AT_ONCE => {
                hasty += 1;
                "Reconnecting to MASTER"
            }
            Ended::Unloadable => {
                let seconds = pause.as_secs();
                log(&shared)
                    .warning(&format!("I can't load the dump of my master, and ask again in {seconds} s"));
                sleep(pause).await;
                pause = LONGEST_PAUSE.min(2 * pause);
                "Connecting to MASTER"
            }
            Ended::AtOnce | Ended::Later => {
                hasty = 0;
                sleep(PAUSE).await;
                "Connecting to MASTER"
            }
        };
        shared.borrow().control.log.notice(&format!("{text} {host}:{port}"));
    }
}

/// Runs `f` on the state of the master. Returns the default value if there is no master.
pub(super) fn with_master<T: Default>(shared: &Shared, f: impl FnOnce(&mut Master) -> T) -> T {
    shared.borrow_mut().control.replication.master.as_mut().map(f).unwrap_or_default()
}

fn log(shared: &Shared) -> Rc<Log> {
    Rc::clone(&shared.borrow().control.log)
}

/// How long a master may be silent.
fn repl_timeout(shared: &Shared) -> Duration {
    Duration::from_secs(shared.borrow().control.config.int(key::REPL_TIMEOUT).max(1).unsigned_abs())
}

/// Follows the master until the connection ends.
async fn connect(shared: &Shared, host: &str, port: u16) -> Result<Infallible, Ended> {
    let log = log(shared);
    let name = shared
        .borrow()
        .control
        .cluster
        .as_ref()
        .and_then(|it| Some((it.required_name_of_master()?, it.bus_port_of_master())));
    let (mut wire, answer) = begin_sync(shared, host, port, name).await?;
    let db = match answer {
        Answer::Continue(accepted_at) => {
            with_master(shared, |master| master.accepted_at = accepted_at);
            log.notice("MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.");
            with_master(shared, |master| master.db)
        }
        Answer::Dump { id, position } => {
            shared.borrow_mut().server().lineage_step(Event::DumpBegins(id.clone()));
            with_master(shared, |master| {
                master.accepted_at = Some(position);
                (master.link, master.dump_size, master.dump_read) = (Link::Transfer, 0, 0)
            });
            receive_dump(shared, &mut wire, &id, position).await?
        }
    };
    let repeater = with_server(shared, |server| Repeater::begin(server, db));
    repeat_stream(shared, &mut wire, repeater.ok_or(Ended::Later)?).await
}

/// Connects to a server, and asks for its stream. If a `name` is given, the server must be that node,
/// whose port of the bus follows the name.
pub(super) async fn begin_sync(
    shared: &Shared,
    host: &str,
    port: u16,
    name: Option<(NodeId, u16)>,
) -> Result<(Wire, Answer), Ended> {
    let log = log(shared);
    with_master(shared, |master| master.link = Link::Connecting);
    log.notice("MASTER <-> REPLICA sync started");
    let stream = dialer(shared).dial(host, port, repl_timeout(shared)).await.map_err(|e| {
        log.warning(&match is_timeout(&e) {
            true => "Timeout connecting to the MASTER...".to_owned(),
            false => format!("Error condition on socket for SYNC: {e}"),
        });
        Ended::Later
    })?;
    log.notice("Non blocking connect for SYNC fired the event.");
    with_master(shared, |master| master.link = Link::Handshake);
    let mut wire = Wire { shared: shared.clone(), client: Client::new(stream) };
    let answer = shake_hands(shared, &mut wire, host, name).await?;
    Ok((wire, answer))
}

pub(super) fn dialer(shared: &Shared) -> Dialer {
    let control = &shared.borrow().control;
    Dialer::for_replication(&control.config, &control.tls)
}

/// The client of a master. It counts the bytes that it reads, and keeps to `repl-timeout`.
pub(super) struct Wire {
    shared: Shared,
    client: Client,
}

impl Deref for Wire {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl DerefMut for Wire {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self.client
    }
}

impl Wire {
    /// Reads more. The error says why there is no more.
    pub(super) async fn read(&mut self) -> Result<usize, String> {
        self.read_up_to(None).await
    }

    /// Like [`Self::read`], with a buffer of `size` bytes while it is not full.
    async fn read_up_to(&mut self, size: Option<usize>) -> Result<usize, String> {
        let read = match size.filter(|size| *size > self.rest().len()) {
            Some(size) => self.client.fill_up_to(size).await,
            None => self.client.fill().await,
        };
        match read {
            Ok(0) => Err("connection lost".to_owned()),
            Ok(len) => {
                let mut engine = self.shared.borrow_mut();
                let control = &mut engine.control;
                control.stats.input_bytes += len as u64;
                control.stats.replication_input += len as u64;
                if let Some(master) = &mut control.replication.master {
                    master.heard_ms = unix_micros() / 1000;
                }
                Ok(len)
            }
            Err(e) => Err(e.to_string()),
        }
    }

    /// Returns the next line without its end, once it has come.
    pub(super) async fn line(&mut self) -> Result<String, String> {
        let limit = repl_timeout(&self.shared);
        loop {
            let too_long = |_| format!("the master sends a line of more than {MAX_LINE} bytes");
            if let Some(line) = self.client.take(|bytes| line(bytes, MAX_LINE + 2)).map_err(too_long)? {
                return Ok(String::from_utf8_lossy(&line).into_owned());
            }
            match timeout(limit, self.read()).await {
                Ok(read) => read?,
                Err(_) => {
                    self.shared.borrow().control.log.warning("Timeout connecting to the MASTER...");
                    return Err("timeout".to_owned());
                }
            };
        }
    }

    /// Sends a request.
    async fn send(&mut self, request: &[&[u8]]) -> Result<(), String> {
        match timeout(repl_timeout(&self.shared), self.client.send(request)).await {
            Ok(sent) => sent.map_err(|e| e.to_string()),
            Err(_) => Err("timeout".to_owned()),
        }
    }
}

/// Agrees with the master on where the stream begins.
async fn shake_hands(
    shared: &Shared,
    wire: &mut Wire,
    host: &str,
    name: Option<(NodeId, u16)>,
) -> Result<Answer, Ended> {
    let log = log(shared);
    let unsent = |why: String| {
        log.warning(&format!(
            "Sending command to master in replication handshake: -Writing to master: {why}"
        ));
        Ended::Later
    };
    let silent = |why: String| {
        log.warning(&format!("Failed to read response from the server: {why}"));
        log.warning("Master did not respond to command during SYNC handshake");
        Ended::Later
    };
    wire.send(&[b"PING"]).await.map_err(unsent)?;
    let reply = wire.line().await.map_err(silent)?;
    let needs_password = ["-NOAUTH", "-NOPERM", "-ERR operation not permitted"];
    if !reply.starts_with('+') && !needs_password.iter().any(|start| reply.starts_with(start)) {
        log.warning(&format!("Error reply to PING from master: '{reply}'"));
        return Err(Ended::Later);
    }
    log.notice("Master replied to PING, replication can continue...");

    let (login, port, ip) = {
        let control = &shared.borrow().control;
        let port = match control.config.int(key::REPLICA_ANNOUNCE_PORT) {
            0 if control.config.yes(key::TLS_REPLICATION) && control.tls_port() != 0 => {
                control.tls_port().into()
            }
            0 => control.port.into(),
            port => port,
        };
        (
            Login::new(&control.config),
            port.to_string(),
            control.config.bytes(key::REPLICA_ANNOUNCE_IP).to_vec(),
        )
    };
    if let Some(login) = login {
        wire.send(&login.request()).await.map_err(unsent)?;
        let reply = wire.line().await.map_err(silent)?;
        if reply.starts_with('-') {
            log.warning(&format!("Unable to AUTH to MASTER: {reply}"));
            return Err(Ended::Later);
        }
    }
    if let Some((name, bus_port)) = name {
        wire.send(&[b"CLUSTER", b"MYID"]).await.map_err(unsent)?;
        let mut reply = wire.line().await.map_err(silent)?;
        if reply.starts_with('$') {
            reply = wire.line().await.map_err(silent)?;
        }
        check_name(shared, name, &reply, (host, bus_port)).await?;
    }
    let port = [&b"REPLCONF"[..], b"listening-port", port.as_bytes()];
    let ip = [&b"REPLCONF"[..], b"ip-address", &ip];
    let me = shared.borrow().control.cluster.as_ref().and_then(|cluster| cluster.name());
    let me = me.map(|me| format!("{NAME_CAPABILITY}{me}"));
    let mut abilities = vec![&b"REPLCONF"[..], b"capa", b"eof", b"capa", b"psync2"];
    abilities.extend(me.iter().flat_map(|me| [&b"capa"[..], me.as_bytes()]));
    if shared.borrow().control.knows_blocks() {
        abilities.extend([b"capa", BLOCKS_CAPABILITY.as_bytes()]);
    }
    abilities.extend(me.iter().flat_map(|_| [b"capa", SPLITS_CAPABILITY.as_bytes()]));
    // Valkey sends hashes with expiring fields only to a replica of version 9 or later.
    let version = [&b"REPLCONF"[..], b"version", crate::VALKEY_VERSION.as_bytes()];
    for request in [&port[..], &ip, &abilities, &version] {
        if request[2].is_empty() {
            continue;
        }
        wire.send(request).await.map_err(unsent)?;
        let reply = wire.line().await.map_err(silent)?;
        // Without this right the master would never learn which writes this replica has.
        if reply.starts_with("-NOPERM") {
            log.warning(&format!("The master does not allow REPLCONF to masteruser: {reply}"));
            return Err(Ended::Later);
        }
        // Redis does not have the option for the version.
        if reply.starts_with('-') && request[1] != b"version" {
            let name = String::from_utf8_lossy(request[1]);
            log.notice(&format!("(Non critical) Master does not understand REPLCONF {name}: {reply}"));
        }
    }
    ask_for_stream(shared, wire).await
}

/// Judges the reply of a server to CLUSTER MYID. `bus` is the address of the cluster bus of the node `name`.
async fn check_name(shared: &Shared, name: NodeId, reply: &str, bus: (&str, u16)) -> Result<(), Ended> {
    let (log, told) = (log(shared), NameReply::parse(reply));
    let bus = match shard::check_name(name, told, None) {
        NameCheck::AskBus => {
            let dialer = {
                let control = &shared.borrow().control;
                Dialer::for_cluster(&control.config, &control.tls)
            };
            Some(probe::ask(&dialer, bus.0, bus.1).await)
        }
        _ => None,
    };
    let check = shard::check_name(name, told, bus);
    shared.borrow().control.trace.shard(|| ShardEvent::Name { wanted: name, reply: told, bus, check });
    if check != NameCheck::Accept {
        log.warning(&format!(
            "I keep my data, because the server at the address of {name} has not shown that it is that \
             node. It has answered CLUSTER MYID with: {reply}"
        ));
        return Err(Ended::Later);
    }
    if told == NameReply::Hidden {
        log.notice(&format!(
            "The server at the address of {name} does not tell its name, but its cluster bus does. It has \
             answered CLUSTER MYID with: {reply}"
        ));
    }
    Ok(())
}

/// Sends PSYNC, and reads the answer.
async fn ask_for_stream(shared: &Shared, wire: &mut Wire) -> Result<Answer, Ended> {
    let log = log(shared);
    let (id, offset, is_failover) = {
        let replication = &shared.borrow().control.replication;
        let is_failover = replication.failover.as_ref().is_some_and(|failover| failover.is_in_progress());
        let (id, offset) = replication.lineage().request(replication.position());
        let position = replication.position();
        shared.borrow().control.trace.shard(|| ShardEvent::Request {
            offset: position,
            id: id.to_owned(),
            from: offset,
        });
        (id.to_owned(), offset, is_failover)
    };
    if offset >= 0 {
        log.notice(&format!("Trying a partial resynchronization (request {id}:{offset})."));
    } else {
        log.notice("Partial resynchronization not possible (no cached master)");
    }
    let offset = offset.to_string();
    let request = [&b"PSYNC"[..], id.as_bytes(), offset.as_bytes(), b"FAILOVER"];
    let request = if is_failover { &request[..] } else { &request[..3] };
    if let Err(why) = wire.send(request).await {
        log.warning(&format!("Unable to send PSYNC to master: {why}"));
        shared.borrow_mut().server().abort_failover("Write error to failover target");
        return Err(Ended::Later);
    }
    let reply = loop {
        match wire.line().await {
            // An empty line says that the master is still there.
            Ok(line) if line.is_empty() => {}
            Ok(line) => break line,
            Err(why) => {
                log.warning(&format!("Failed to read response from the server: {why}"));
                log.warning("Master did not reply to PSYNC, will try later");
                return Err(Ended::Later);
            }
        }
    };
    let mut words = reply.split(' ');
    let answer = match (words.next(), words.next(), words.next()) {
        (Some("+FULLRESYNC"), Some(id), Some(offset)) if is_id(id) => {
            let position = parse_i64(offset.as_bytes()).and_then(|offset| u64::try_from(offset).ok());
            // No real stream gets this long. The limit keeps later sums from overflowing.
            position.filter(|&position| position < 1 << 62).map(|position| {
                log.notice(&format!("Full resync from master: {id}:{position}"));
                Answer::Dump { id: id.to_owned(), position }
            })
        }
        (Some("+CONTINUE"), id, end) if end.is_none_or(|end| end.parse::<u64>().is_ok()) => {
            let id = id.filter(|id| is_id(id));
            let outcome = shared.borrow_mut().server().lineage_step(Event::Continues(id.map(str::to_owned)));
            (outcome != Outcome::Refused).then(|| {
                log.notice("Successful partial resynchronization with master.");
                if let Some(id) = id.filter(|_| outcome == Outcome::DisconnectReplicas) {
                    log.warning(&format!("Master replication ID changed to {id}"));
                }
                // A master that starts names no id. Only Slotproof nodes name their offset.
                Answer::Continue(id.map(|_| end.and_then(|end| end.parse().ok()).unwrap_or(0)))
            })
        }
        _ => None,
    };
    let mut engine = shared.borrow_mut();
    match answer {
        Some(answer) => {
            engine.server().end_failover();
            Ok(answer)
        }
        None => {
            log.warning(&if reply.starts_with("-NOMASTERLINK") || reply.starts_with("-LOADING") {
                format!("Master is currently unable to PSYNC but should be in the future: {reply}")
            } else if reply.starts_with("-ERR") {
                format!("Master does not support PSYNC or is in error state (reply: {reply})")
            } else {
                format!("Unexpected reply to PSYNC from master: {reply}")
            });
            engine.server().abort_failover("Failover target rejected psync request");
            Err(Ended::Later)
        }
    }
}

/// Whether this can be a replication id.
fn is_id(text: &str) -> bool {
    text.len() == 40 && text.bytes().all(|b| b.is_ascii_alphanumeric())
}

/// Lets a replica of a linearizable shard confirm the stream up to an offset. Returns whether it confirms
/// more than before, and whether it will when its file has taken the rest.
fn confirm(server: &mut Server<'_>, confirmer: &mut Confirmer, offset: i64) -> (bool, bool) {
    server.control.views.is_unconfirmed = false;
    if !server.control.commit.gate.has_view() {
        *confirmer = Confirmer::default();
        return (false, false);
    }
    server.write_without_delay();
    let is_news = server.control.advance_confirmer(confirmer, offset);
    let views = &mut server.control.views;
    let confirmed = confirmer.confirmation().map(|it| it.offset);
    views.is_unconfirmed = confirmed < Some(offset);
    if views.is_urgent {
        views.wake.notify_one();
    }
    (is_news, views.is_unconfirmed && confirmed.is_some())
}

/// Repeats the master's stream until the connection ends.
async fn repeat_stream(
    shared: &Shared,
    wire: &mut Wire,
    mut repeater: Repeater,
) -> Result<Infallible, Ended> {
    let client = repeater.client();
    let (log, wake) = {
        let control = &shared.borrow().control;
        (Rc::clone(&control.log), Arc::clone(&control.clients[client].outbox.wake))
    };
    let (mut next_ack, mut durable) = (pin!(sleep_until(Instant::now())), DurableOffset::default());
    let mut confirmer = Confirmer::default();
    loop {
        while shared.borrow().control.loading.is_some() {
            // During DEBUG RELOAD the stream waits until all keys are there again.
            sleep(LOOK).await;
        }
        let (is_held, is_full, repeated, is_open, ack_requested, offset, is_silent) = {
            let mut engine = shared.borrow_mut();
            let mut server = engine.server();
            server.tick();
            // During CLIENT PAUSE the stream is only read, as in Redis. This also holds while too many
            // writes wait for the disk, and during a shutdown, whose last save would lack them.
            let is_held =
                server.paused().is_some() || server.control.aof.is_behind() || server.control.is_ending();
            let is_full = is_held && wire.rest().len() >= MOST_AHEAD;
            let repeated = if is_held { Ok(false) } else { repeater.go_on_with(&mut server, wire) };
            server.note_stream_read(wire.rest().len());
            let is_open = server.control.clients[client].close == Close::Open;
            let offset = server.control.replication_offset();
            let limit = server.control.config.int(key::REPL_TIMEOUT).saturating_mul(1000);
            let now = server.data.now_ms;
            let mut master = server.control.replication.master.as_mut();
            if let Some(master) = master.as_mut().filter(|_| is_full) {
                // Nothing is read, so the master is not silent.
                master.heard_ms = now;
            }
            let is_silent = master.as_ref().is_some_and(|master| now - master.heard_ms > limit);
            let ack_requested = master.is_some_and(|master| std::mem::take(&mut master.ack_requested));
            (is_held, is_full, repeated, is_open, ack_requested, offset, is_silent)
        };
        let is_cut = match repeated {
            Ok(is_cut) => is_cut,
            Err(why) => {
                log.warning(&format!("Protocol error ({why}) from the master, at offset {offset}"));
                log.warning("Closing the master connection and discarding the cached master.");
                shared.borrow_mut().server().lineage_step(Event::StreamBroken);
                return Err(Ended::AtOnce);
            }
        };
        if !is_open || is_silent {
            if is_silent {
                log.warning("MASTER timeout: no data nor PING received...");
            }
            log.notice("Connection with master lost.");
            log.notice("Caching the disconnected master state.");
            return Err(Ended::AtOnce);
        }
        let (is_confirmed, awaits_file) = confirm(&mut shared.borrow_mut().server(), &mut confirmer, offset);
        let is_news = {
            let aof = &shared.borrow().control.aof;
            durable.advance(&aof.facts(), aof.last_group(), offset)
        };
        // The confirmation that follows answers the request too.
        if ack_requested && !awaits_file || is_confirmed || is_news || next_ack.deadline() <= Instant::now() {
            next_ack.as_mut().reset(Instant::now() + Duration::from_secs(1));
            // An acknowledgement of any offset would count for `min-replicas-to-write`.
            if !shared.borrow().control.replication.lineage().lacks_write() {
                let lease_ms = shared.borrow_mut().control.views.lease.take_request();
                let control = &shared.borrow().control;
                let request = control.replication.report.acknowledgement(
                    offset,
                    durable.reached(),
                    control.has_plain_readers(),
                    confirmer.confirmation(),
                    lease_ms,
                );
                wire.offer(&request);
            }
        }
        if is_cut {
            yield_now().await;
            continue;
        }
        tokio::select! {
            read = wire.read_up_to(repeater.long_buffer()), if !is_full => if read.is_err() {
                log.notice("Connection with master lost.");
                log.notice("Caching the disconnected master state.");
                return Err(Ended::AtOnce);
            },
            () = wake.notified() => {}
            () = &mut next_ack => {}
            () = sleep(LOOK), if is_held => {}
        }
    }
}
