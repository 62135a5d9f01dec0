//! MIGRATE sends keys to another server (cluster.c `migrateCommand`).
//!
//! The whole server waits while this runs, as in Redis. The model also blocks the source until the
//! reply arrives. [`slotproof_model::migrate::Transfer`] decides what is sent, deleted, tried again
//! and answered. This module only reads and writes the bytes.
//!
//! Between linearizable shards the calls of a split have moved the keys before the command runs.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use slotproof_model::migrate::{AfterFailure, AfterReply, Failure, Request, Transfer};
use slotproof_model::{NodeId, key_slot};

use super::{Spec, text};
use crate::config::key;
use crate::data::{EventKind, Outline};
use crate::engine::{Call, Control};
use crate::net::tls::{is_tls_error, log_failure};
use crate::net::{BlockingConnection, CachedSocket, Client, Dialer, Found, is_timeout, line};
use crate::rdb::{Dialect, dump_in, has_expiring_fields};
use crate::resp::{Args, parse_i64, write_request};

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[Spec::new("migrate", -6, "write movablekeys", "keyspace write slow dangerous", migrate)
        .keys(3, 3, 1, "RW access delete")
        .tips("nondeterministic_output")
        .about("generic", "2.6.0", "Moves keys to another server.")];

/// The largest length of a reply line in bytes.
const MAX_LINE: usize = 64 * 1024;
/// The number of bytes of the target's error that the client gets.
const MAX_ERROR: usize = 512;
/// The requests leave in pieces of about this number of bytes, so the target works while the next are encoded.
const PIECE: usize = 16 * 1024;
/// A shorter string is not compressed. That would take longer than all other work for its key.
const LEAST_COMPRESSED: usize = 512;

/// Asks which form of hashes with expiring fields the target reads. A server that knows this command
/// reads that of Valkey. The request lacks its arguments, so it changes nothing and needs no rights.
const DIALECT_PROBE: &[u8] = b"*1\r\n$7\r\nDELIFEQ\r\n";

const NEEDS_SPLIT: &str = "A key is at only one linearizable shard, and waits for its move. So send this MIGRATE \
    without COPY, and not in a transaction or a script";

/// A new name of the connection is sent before this request, and so after the login.
const FIRST_KEY: Request = Request::Restore(0);

/// A valid request.
pub(crate) struct Order<'a> {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) db: i64,
    pub(crate) timeout: Duration,
    pub(crate) copy: bool,
    pub(crate) replace: bool,
    /// AUTH with a password, or with a user and a password.
    auth: Vec<&'a [u8]>,
    pub(crate) keys: Vec<&'a [u8]>,
    /// Whether a key is a hash with expiring fields.
    needs_dialect: bool,
}

fn migrate(call: &mut Call<'_>) {
    let args = call.args;
    let mut order = match parse(args) {
        Ok(order) => order,
        Err(e) => return call.reply.error(e),
    };
    order.keys.retain(|key| {
        call.data.read(key).inspect(|it| order.needs_dialect |= has_expiring_fields(*it)).is_some()
    });
    if order.keys.is_empty() {
        let has_moved = call.session().split_wait.as_ref().is_some_and(|wait| wait.transfer.has_moved);
        return call.reply.status(if has_moved { "OK" } else { "NOKEY" });
    }
    let (slot, control) = (key_slot(order.keys[0]), &*call.control);
    if order.db == 0
        && control.cluster.as_ref().is_some_and(|it| it.needs_split(control, slot, &order.host, order.port))
    {
        return call.reply.error(NEEDS_SPLIT);
    }
    // A transaction has waited at its EXEC.
    if call.session().in_script
        && let Some(text) = call.server().refusal_of_nested_departure(slot)
    {
        return call.reply.error(text);
    }
    let result = transfer(call, &order);
    call.server().tick();
    match result {
        Ok(()) => call.reply.ok(),
        Err(text) => call.reply.error(format!("-{text}")),
    }
}

pub(crate) fn parse(args: Args<'_>) -> Result<Order<'_>, &'static str> {
    let (mut copy, mut replace, mut auth, mut keys) = (false, false, Vec::new(), None);
    let mut i = 6;
    while i < args.len() {
        let more = args.len() - 1 - i;
        if args.is(i, "copy") {
            copy = true;
        } else if args.is(i, "replace") {
            replace = true;
        } else if args.is(i, "auth") && more >= 1 {
            auth = args.from(i + 1).iter().take(1).collect();
            i += 1;
        } else if args.is(i, "auth2") && more >= 2 {
            auth = args.from(i + 1).iter().take(2).collect();
            i += 2;
        } else if args.is(i, "keys") {
            if !args[3].is_empty() {
                return Err(
                    "When using MIGRATE KEYS option, the key argument must be set to the empty string",
                );
            }
            keys = Some(args.from(i + 1).iter().collect());
            break;
        } else {
            return Err(text::SYNTAX);
        }
        i += 1;
    }
    let (Some(timeout), Some(db)) = (parse_i64(&args[5]), parse_i64(&args[4])) else {
        return Err(text::NOT_INT);
    };
    let timeout = if timeout <= 0 { 1000 } else { timeout as u64 };
    Ok(Order {
        host: String::from_utf8_lossy(&args[1]).into_owned(),
        // Nothing listens on port 0, so an invalid port becomes a connection error.
        port: parse_i64(&args[2]).and_then(|p| u16::try_from(p).ok()).unwrap_or(0),
        db,
        timeout: Duration::from_millis(timeout),
        copy,
        replace,
        auth,
        keys: keys.unwrap_or_else(|| args.from(3).iter().take(1).collect()),
        needs_dialect: false,
    })
}

/// Asks the target for its name in a cluster. Returns `None` if it gives none, and an error if it is silent.
pub(crate) fn name_of_target(control: &mut Control, order: &Order<'_>) -> io::Result<Option<NodeId>> {
    let dialer = Dialer::for_cluster(&control.config, &control.tls);
    let mut ask = || {
        let mut socket =
            control.sockets.take(&dialer, &order.host, order.port, &order.auth, order.timeout)?;
        let (mut client, mut out) = (Client::new(&mut socket.stream), Vec::new());
        if !order.auth.is_empty() {
            write_request(&mut out, [&[&b"AUTH"[..]], &order.auth[..]].concat().iter());
        }
        write_request(&mut out, ["CLUSTER", "MYID"].iter());
        client.write_within(&out, order.timeout)?;
        let mut next = || client.read_within(order.timeout, |bytes| line(bytes, MAX_LINE));
        if !order.auth.is_empty() {
            next()?;
        }
        let head = next()?;
        let name = if head.starts_with(b"$40") { NodeId::parse(&next()?).ok() } else { None };
        // Any other reply may be longer than what was read.
        if name.is_some() || head.starts_with(b"-") {
            control.sockets.put(&order.host, order.port, socket);
        }
        Ok(name)
    };
    // The target may have closed a connection that was kept.
    match ask() {
        Err(e) if !is_timeout(&e) => ask().or_else(|e| if is_timeout(&e) { Err(e) } else { Ok(None) }),
        result => result,
    }
}

/// Sends the keys, again if the model says so, and returns the result.
fn transfer(call: &mut Call<'_>, order: &Order<'_>) -> Result<(), Box<str>> {
    let mut transfer = Transfer::new(order.keys.len(), order.copy, !order.auth.is_empty());
    let dialer = Dialer::for_cluster(&call.control.config, &call.control.tls);
    loop {
        let failure =
            match call.control.sockets.take(&dialer, &order.host, order.port, &order.auth, order.timeout) {
                Err(_) => Failure::Connect,
                Ok(mut socket) => match attempt(call, order, &mut transfer, &mut socket) {
                    Err(failure) => failure,
                    Ok(()) => {
                        let result = transfer.finish();
                        // After an error it is unknown which database the connection has selected.
                        socket.db = result.is_ok().then_some(order.db);
                        call.control.sockets.put(&order.host, order.port, socket);
                        return result;
                    }
                },
            };
        match transfer.on_failure(failure) {
            AfterFailure::Retry => {}
            AfterFailure::GiveUp(text) => return Err(text),
        }
    }
}

/// Writes all requests, then reads each reply and does what the model decides.
fn attempt(
    call: &mut Call<'_>,
    order: &Order<'_>,
    transfer: &mut Transfer,
    socket: &mut CachedSocket,
) -> Result<(), Failure> {
    let requests = transfer.requests(socket.db != Some(order.db));
    let log = Rc::clone(&call.control.log);
    let timed_out = |e: io::Error| {
        if is_tls_error(&e) {
            log_failure(&log, &format!("MIGRATE to {:?} port {}", order.host, order.port), &e);
        }
        is_timeout(&e)
    };
    let write = |e| Failure::Write { timed_out: timed_out(e) };
    let read = |e| Failure::Read { timed_out: timed_out(e) };
    let mut client = Client::new(&mut socket.stream);
    let mut dialect = Dialect::default();
    if order.needs_dialect {
        // Valkey answers nothing but NOAUTH before the login.
        let login = &[Request::Auth][..usize::from(!order.auth.is_empty())];
        send(call, order, login, None, dialect, &mut client).map_err(write)?;
        client.write_within(DIALECT_PROBE, order.timeout).map_err(write)?;
        for _ in 0..=login.len() {
            let line = client.read_within(order.timeout, |bytes| line(bytes, MAX_LINE)).map_err(read)?;
            let is_known = line.starts_with(b"-ERR wrong number of arguments");
            dialect = if is_known { Dialect::Valkey } else { Dialect::Redis };
        }
    }
    let claim = call.control.cluster.as_ref().and_then(|it| it.source_claim(key_slot(order.keys[0])));
    let name = claim.map(|it| it.to_string()).unwrap_or_default();
    let new_name = (name != socket.name).then_some(name.as_str());
    send(call, order, &requests, new_name, dialect, &mut client).map_err(write)?;
    for request in requests {
        // A target that refuses the name gets the keys anyway.
        if request == FIRST_KEY
            && new_name.is_some()
            && client.read_within(order.timeout, any_reply).map_err(read)?
        {
            socket.name.clone_from(&name);
        }
        let (reply, speaks_resp) = client.read_within(order.timeout, status).map_err(read)?;
        let after = transfer.on_reply(reply.as_ref().copied().map_err(String::as_str));
        if !speaks_resp {
            // The target is not a Redis server, so its next lines mean nothing either.
            return Err(Failure::Read { timed_out: false });
        }
        match after {
            AfterReply::Nothing => {}
            AfterReply::Delete(i) => {
                let now = call.data.now_ms;
                let db = call.data.db();
                if db.delete_replaced(order.keys[i], now) {
                    db.note(EventKind::Generic, "del", order.keys[i]);
                    call.propagate_instead([b"DEL", order.keys[i]]);
                }
                let slot = key_slot(order.keys[i]);
                call.with_cluster(|cluster, _| cluster.keys_migrated(slot, 1));
            }
        }
    }
    Ok(())
}

/// Reads a status or an error, and whether it has the form of RESP.
fn status(bytes: &[u8]) -> Found<(Result<(), String>, bool)> {
    const OK: &[u8] = b"+OK\r\n";
    if bytes.starts_with(OK) {
        return Ok(Some(((Ok(()), true), OK.len())));
    }
    Ok(line(bytes, MAX_LINE)?.map(|(line, len)| match &line[..] {
        [b'+', ..] => ((Ok(()), true), len),
        [b'-', text @ ..] => ((Err(error_text(text)), true), len),
        line => ((Err(error_text(line)), false), len),
    }))
}

/// Reads a whole reply of at most [`MAX_LINE`] bytes, and returns whether it is no error.
fn any_reply(bytes: &[u8]) -> Found<bool> {
    let (mut end, mut missing) = (0, 1);
    while missing > 0 {
        let Some((head, len)) = line(&bytes[end..], MAX_LINE.saturating_sub(end))? else { return Ok(None) };
        let size = head.get(1..).and_then(parse_i64).and_then(|size| usize::try_from(size).ok());
        (end, missing) = (end + len, missing - 1);
        match (head.first(), size) {
            (Some(b'*' | b'$'), Some(MAX_LINE..)) => return Err(io::ErrorKind::InvalidData.into()),
            (Some(b'*'), Some(size)) => missing += size,
            (Some(b'$'), Some(size)) => end += size + 2,
            _ => {}
        }
        if end > bytes.len() {
            return Ok(None);
        }
    }
    Ok(Some((!bytes.starts_with(b"-"), end)))
}

/// Returns the part of the target's error that the client gets.
fn error_text(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(MAX_ERROR)]).into_owned()
}

fn send(
    call: &mut Call<'_>,
    order: &Order<'_>,
    requests: &[Request],
    new_name: Option<&str>,
    dialect: Dialect,
    client: &mut Client<&mut BlockingConnection>,
) -> io::Result<()> {
    let (mut out, mut payload, mut digits) = (Vec::with_capacity(2 * PIECE), Vec::new(), itoa::Buffer::new());
    let restore: &[u8] = if call.control.cluster_enabled() { b"RESTORE-ASKING" } else { b"RESTORE" };
    let (compress, limits) = (call.control.config.yes(key::RDBCOMPRESSION), call.data.encoding_limits);
    call.server().tick();
    let now = call.data.now_ms;
    let db = call.data.db();
    for request in requests {
        if let Some(name) = new_name.filter(|_| *request == FIRST_KEY) {
            // Unlike CLIENT SETNAME, HELLO needs no permission.
            write_request(&mut out, ["HELLO", "2", "SETNAME", name].iter());
        }
        match request {
            Request::Auth => write_request(&mut out, [&[&b"AUTH"[..]], &order.auth[..]].concat().iter()),
            Request::Select => write_request(&mut out, ["SELECT", digits.format(order.db)].iter()),
            Request::Restore(i) => {
                let key = order.keys[*i];
                // The keys existed when the command began, and no other command has run since. A
                // key that has expired in between is sent with a remaining time of 1 ms.
                let Some((value, expiry)) = db.get_even_expired(key) else { continue };
                let ttl = digits.format(expiry.map_or(0, |when| (when - now).max(1)));
                let is_short = matches!(Outline::of(value), Outline::Str(len) if len < LEAST_COMPRESSED);
                payload = dump_in(dialect, value, compress && !is_short, &limits, payload);
                let words = [restore, key, ttl.as_bytes(), &payload, b"REPLACE"];
                write_request(&mut out, words[..4 + usize::from(order.replace)].iter());
            }
        }
        if out.len() >= PIECE {
            client.write_within(&out, order.timeout)?;
            out.clear();
        }
    }
    client.write_within(&out, order.timeout)
}
