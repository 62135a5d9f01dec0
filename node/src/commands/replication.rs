//! Replication commands (replication.c): those that replicas send, and those with which an operator
//! assigns roles.

use std::fmt::Write;

use slotproof_model::shard::NoSync;

use crate::commands::text;
use crate::config::key;
use crate::engine::{BLOCKS_CAPABILITY, Call, FileWait, NO_AOF, ReplyMode, SPLITS_CAPABILITY, Spec};
use crate::resp::parse_i64;
use crate::shard::{Backlog, DumpContents, Link, Replication, Report, backlog_size, named_node};

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("sync", 1, "admin noscript no_async_loading no_multi", "admin slow dangerous", sync).about(
        "server",
        "1.0.0",
        "Sends all keys as an RDB file, and all writes behind it.",
    ),
    Spec::new("psync", -3, "admin noscript no_async_loading no_multi", "admin slow dangerous", psync).about(
        "server",
        "2.8.0",
        "Lets a replica go on in the stream of writes, or begin with all keys.",
    ),
    Spec::new("replconf", -1, "admin noscript loading stale allow_busy", "admin slow dangerous", replconf)
        .about("server", "3.0.0", "Tells what a replica can do, and how far it is."),
    Spec::new("replicaof", 3, "admin noscript stale no_async_loading", "admin slow dangerous", replicaof)
        .about("server", "5.0.0", "Makes the server a replica of another one, or a master."),
    Spec::new("slaveof", 3, "admin noscript stale no_async_loading", "admin slow dangerous", replicaof)
        .about("server", "1.0.0", "Makes the server a replica of another one, or a master."),
    Spec::new("failover", -1, "admin noscript stale", "admin slow dangerous", failover).about(
        "server",
        "6.2.0",
        "Changes roles with a replica that has all writes.",
    ),
    Spec::new("role", 1, "noscript loading stale fast", "admin fast dangerous", role).about(
        "server",
        "2.8.12",
        "Answers the role in replication.",
    ),
    Spec::new("wait", 3, "blocking", "slow connection", wait)
        .tips("request_policy:all_shards response_policy:agg_min")
        .about("generic", "3.0.0", "Waits for replicas to acknowledge writes."),
    Spec::new("waitaof", 4, "blocking", "slow blocking connection", waitaof)
        .tips("request_policy:all_shards response_policy:agg_min")
        .about("generic", "7.2.0", "Waits until writes are durable in append-only files."),
];

fn sync(call: &mut Call<'_>) {
    synchronise(call, None);
}

fn psync(call: &mut Call<'_>) {
    let args = call.args;
    let Some(offset) = parse_i64(&args[2]) else {
        let name = call.session().replica_name();
        call.control.log.warning(&format!("Replica {name} asks for synchronization but with a wrong offset"));
        return call.reply.error(text::NOT_INT);
    };
    if call.control.loading.is_some() {
        // Only the replica whose data this server wants to copy gets here.
        let client = call.session().id;
        call.server().welcome_lender(client);
        return call.reply.status("CONTINUE");
    }
    if args.is(3, "failover") && !become_master(call) {
        return;
    }
    synchronise(call, Some((&args[1], offset)));
}

/// Handles the request of the master to exchange roles. This replica becomes the master if it has
/// the same history.
fn become_master(call: &mut Call<'_>) -> bool {
    let args = call.args;
    let id = String::from_utf8_lossy(&args[1]).into_owned();
    call.control.log.warning(&format!("Failover request received for replid {id}."));
    if call.control.replication.master().is_none() {
        call.reply.error("PSYNC FAILOVER can't be sent to a master.");
        return false;
    }
    if !call.control.replication.lineage().history().id().eq_ignore_ascii_case(&id) {
        call.reply.error("PSYNC FAILOVER replid must match my replid.");
        return false;
    }
    if let Some(text) = call.control.replication.incomplete_error() {
        call.reply.error(text);
        return false;
    }
    call.server().follow(None);
    let client = call.session().describe(call.data.now_ms);
    call.control.log.notice(&format!("MASTER MODE enabled (failover request from '{client}')"));
    true
}

/// Makes the client a replica. `from` is the history and the offset from which it wants to
/// continue, if it has some of the data.
fn synchronise(call: &mut Call<'_>, from: Option<(&[u8], i64)>) {
    if call.session().replica.is_some() {
        return;
    }
    if call.control.replication.fails_over() {
        return call.reply.error("-NOMASTERLINK Can't SYNC while failing over");
    }
    if let Some(why) = call.control.replication.lineage().sync_refusal() {
        let lack = call.control.replication.incomplete_error().filter(|_| why == NoSync::LacksWrite);
        let text = lack.as_deref().unwrap_or("Can't SYNC while not connected with my master");
        return call.reply.error(format!("-NOMASTERLINK {text}"));
    }
    if !call.reply.pending().is_empty() {
        return call.reply.error("SYNC and PSYNC are invalid with pending output");
    }
    let handshake = call.session().handshake.clone();
    if handshake.wants != DumpContents::All && !handshake.eof {
        return call.reply.error("Filtered replica requires EOF capability");
    }
    // A full copy waits until it may begin.
    if from.is_some_and(|(id, _)| id != b"?") && !call.control.may_feed(call.client, false) {
        return call.reply.error(
            "-NOMASTERLINK Can't SYNC while a hand-over of slots is being decided, or my shard has stopped",
        );
    }
    // From now on this client receives only the replication stream.
    call.forget();
    call.session_mut().reply_mode = ReplyMode::On;
    let (client, name) = (call.client, call.session().replica_name());
    call.control.log.notice(&format!("Replica {name} asks for synchronization"));
    if let Some((id, offset)) = from {
        if call.server().continue_replica(client, id, offset).is_some() {
            call.control.stats.continued += 1;
            let id = call.control.replication.lineage().history().id();
            let answer = match (handshake.psync2, call.session().node) {
                (true, Some(_)) => format!("CONTINUE {id} {}", call.control.replication_offset()),
                (true, None) => format!("CONTINUE {id}"),
                (false, _) => "CONTINUE".to_owned(),
            };
            return call.reply.status(&answer);
        }
        // A replica that sends `?` expects a full synchronization, so that is not counted.
        call.control.stats.not_continued += u64::from(id.first() != Some(&b'?'));
    }
    call.server().add_replica(client, from.is_none());
}

fn replconf(call: &mut Call<'_>) {
    let args = call.args;
    if args.len().is_multiple_of(2) {
        return call.reply.error(text::SYNTAX);
    }
    for i in (1..args.len()).step_by(2) {
        let value = &args[i + 1];
        match () {
            () if args.is(i, "ack") => {
                // There is no reply, because it would become part of the stream.
                let client = call.client;
                if let Some(offset) = parse_i64(value) {
                    let durable = args.is(i + 2, "fack").then(|| parse_i64(&args[i + 3])).flatten();
                    call.server().acknowledge(client, offset, durable, Report::parse(args.from(i + 2)));
                }
                return;
            }
            () if args.is(i, "getack") => return call.control.replication.note_ack_request(),
            () if args.is(i, "rdb-only") => match parse_i64(value) {
                Some(n @ 0..=1) => call.session_mut().handshake.rdb_only = n == 1,
                Some(_) => {
                    return call.reply.error("value is out of range, value must between 0 and 1");
                }
                None => return call.reply.error(text::NOT_INT),
            },
            () if args.is(i, "rdb-filter-only") => {
                let mut wants = DumpContents::Nothing;
                for word in value.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()) {
                    if !word.eq_ignore_ascii_case(b"functions") {
                        let word = String::from_utf8_lossy(word);
                        return call.reply.error(format!("Unsupported rdb-filter-only option: {word}"));
                    }
                    wants = DumpContents::Functions;
                }
                call.session_mut().handshake.wants = wants;
            }
            // Unknown capabilities are ignored.
            () if args.is(i, "capa") => {
                call.session_mut().node = named_node(value).or(call.session().node);
                call.session_mut().reads_blocks |= value == BLOCKS_CAPABILITY.as_bytes();
                call.session_mut().reads_splits |= value == SPLITS_CAPABILITY.as_bytes();
                let handshake = &mut call.session_mut().handshake;
                handshake.eof |= value.eq_ignore_ascii_case(b"eof");
                handshake.psync2 |= value.eq_ignore_ascii_case(b"psync2");
            }
            // Only Valkey and Slotproof send their version.
            () if args.is(i, "version") => call.session_mut().dialect = crate::rdb::Dialect::Valkey,
            () if args.is(i, "listening-port") => match parse_i64(value) {
                Some(port) => call.session_mut().handshake.port = u16::try_from(port).unwrap_or(0),
                None => return call.reply.error(text::NOT_INT),
            },
            () if args.is(i, "ip-address") => {
                /// The longest host name in bytes.
                const LONGEST: usize = 255;
                if value.len() > LONGEST {
                    return call.reply.error(format!(
                        "REPLCONF ip-address provided by replica instance is too long: {} bytes",
                        value.len()
                    ));
                }
                // The name appears in lines of the log and of INFO, so it must not break them.
                let name = String::from_utf8_lossy(value).replace(|c: char| c.is_control() || c == ',', "?");
                call.session_mut().handshake.ip = name;
            }
            () => {
                let option = String::from_utf8_lossy(&args[i]);
                return call.reply.error(format!("Unrecognized REPLCONF option: {option}"));
            }
        }
    }
    call.reply.ok();
}

fn replicaof(call: &mut Call<'_>) {
    let args = call.args;
    if call.control.cluster_enabled() {
        return call.reply.error("REPLICAOF not allowed in cluster mode.");
    }
    if call.control.replication.fails_over() {
        return call.reply.error("REPLICAOF not allowed while failing over.");
    }
    let client = call.session().describe(call.data.now_ms);
    if args.is(1, "no") && args.is(2, "one") {
        if let Some(text) = call.control.replication.incomplete_error() {
            return call.reply.error(text);
        }
        if call.control.replication.master().is_some() {
            call.server().follow(None);
            call.control.log.notice(&format!("MASTER MODE enabled (user request from '{client}')"));
        }
        return call.reply.ok();
    }
    if call.session().replica.is_some() {
        return call.reply.error("Command is not valid when client is a replica.");
    }
    let Some(port) = parse_i64(&args[2]).and_then(|port| u16::try_from(port).ok()) else {
        return call.reply.error("Invalid master port");
    };
    let host = String::from_utf8_lossy(&args[1]).into_owned();
    if host.is_empty() || host.contains(|c: char| c.is_whitespace() || c.is_control()) {
        return call.reply.error("Invalid master host");
    }
    let master = call.control.replication.master();
    if master.is_some_and(|master| master.host.eq_ignore_ascii_case(&host) && master.port == port) {
        call.control.log.notice(
            "REPLICAOF would result into synchronization with the master we are already connected with. No operation \
             performed.",
        );
        return call.reply.status("OK Already connected to specified master");
    }
    call.server().follow(Some((host.clone(), port)));
    call.control.log.notice(&format!("REPLICAOF {host}:{port} enabled (user request from '{client}')"));
    call.reply.ok();
}

fn failover(call: &mut Call<'_>) {
    let args = call.args;
    if call.control.cluster_enabled() {
        return call
            .reply
            .error("FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.");
    }
    if args.len() == 2 && args.is(1, "abort") {
        if !call.control.replication.fails_over() {
            return call.reply.error("No failover in progress.");
        }
        call.server().abort_failover("Failover manually aborted");
        return call.reply.ok();
    }
    let (mut target, mut timeout, mut force) = (None, None, false);
    let mut i = 1;
    while i < args.len() {
        i += match () {
            () if args.is(i, "timeout") && i + 1 < args.len() && timeout.is_none() => {
                match parse_i64(&args[i + 1]) {
                    None => return call.reply.error(text::NOT_INT),
                    Some(..=0) => return call.reply.error("FAILOVER timeout must be greater than 0"),
                    ms => timeout = ms,
                }
                2
            }
            () if args.is(i, "to") && i + 2 < args.len() && target.is_none() => {
                let Some(port) = parse_i64(&args[i + 2]) else { return call.reply.error(text::NOT_INT) };
                // An invalid port becomes 0, which no replica has.
                let port = u16::try_from(port).unwrap_or(0);
                target = Some((String::from_utf8_lossy(&args[i + 1]).into_owned(), port));
                3
            }
            () if args.is(i, "force") && !force => {
                force = true;
                1
            }
            () => return call.reply.error(text::SYNTAX),
        };
    }
    match call.server().start_failover(target, timeout, force) {
        Ok(()) => call.reply.ok(),
        Err(why) => call.reply.error(why),
    }
}

fn wait(call: &mut Call<'_>) {
    let args = call.args;
    if call.control.master().is_some() {
        return call.reply.error(
            "WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is \
             configured to be writable (which is not the default) writes to replicas are just local and are not \
             propagated.",
        );
    }
    let Some(wanted) = parse_i64(&args[1]) else {
        return call.reply.error(text::NOT_INT);
    };
    let until_ms = match end_of_wait(&args[2], call.data.now_ms) {
        Ok(until_ms) => until_ms,
        Err(why) => return call.reply.error(why),
    };
    let client = call.client;
    let in_transaction = call.session().multi.is_some() || call.session().in_exec;
    // A transaction does not wait, and its writes are not in the stream yet.
    let offset = match in_transaction {
        true if call.control.turn_has_written() => i64::MAX,
        true => call.control.replication_offset(),
        false => call.server().last_write(client),
    };
    if in_transaction || call.control.has_copies(offset, None, wanted) {
        return call.control.count_copies(offset, None, call.reply);
    }
    call.server().wait_for_replicas(client, wanted, offset, None, until_ms);
}

fn waitaof(call: &mut Call<'_>) {
    let (args, client) = (call.args, call.client);
    let local = match parse_i64(&args[1]) {
        Some(local @ 0..=1) => local == 1,
        Some(_) => return call.reply.error("value is out of range, value must between 0 and 1"),
        None => return call.reply.error(text::NOT_INT),
    };
    let Some(wanted @ 0..) = parse_i64(&args[2]) else {
        return call.reply.error("value is out of range, must be positive");
    };
    let until_ms = match end_of_wait(&args[3], call.data.now_ms) {
        Ok(until_ms) => until_ms,
        Err(why) => return call.reply.error(why),
    };
    if call.control.master().is_some() {
        return call.reply.error(
            "WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local \
             and are not propagated.",
        );
    }
    if local && !call.control.aof.is_on() {
        return call.reply.error(NO_AOF);
    }
    let may_wait = call.may_wait();
    let (offset, group) = match call.control.turn_has_written() {
        // No file has these writes yet, and a transaction is handed over only as a whole.
        true if !may_wait => (i64::MAX, u64::MAX),
        true => (call.server().last_write(client), call.control.aof.last_group()),
        false => (call.server().last_write(client), call.session().last_group),
    };
    let files = Some(FileWait { group, local });
    if !may_wait || call.control.has_copies(offset, files, wanted) {
        return call.control.count_copies(offset, files, call.reply);
    }
    call.server().wait_for_replicas(client, wanted, offset, files, until_ms);
}

/// Reads a timeout in milliseconds. Returns when it ends, or `None` for 0.
fn end_of_wait(timeout: &[u8], now_ms: i64) -> Result<Option<i64>, &'static str> {
    match parse_i64(timeout) {
        None => Err("timeout is not an integer or out of range"),
        Some(..0) => Err("timeout is negative"),
        Some(0) => Ok(None),
        Some(ms) => now_ms.checked_add(ms).map(Some).ok_or("timeout is out of range"),
    }
}

fn role(call: &mut Call<'_>) {
    let reply = &mut *call.reply;
    let offset = call.control.replication_offset();
    if let Some((host, port)) = call.control.master() {
        let link = call.control.link();
        reply.array(5);
        reply.bulk("slave");
        reply.bulk(host);
        reply.int(port.into());
        reply.bulk(link.unwrap_or(Link::Connect).name());
        return reply.int(if link == Some(Link::Connected) { offset } else { -1 });
    }
    let online: Vec<_> = call.control.replicas().filter(|(_, replica)| replica.is_online()).collect();
    reply.array(3);
    reply.bulk("master");
    reply.int(offset);
    reply.array(online.len());
    for (session, replica) in online {
        let (ip, port) = session.replica_address();
        reply.array(3);
        reply.bulk(ip);
        reply.bulk_int(port.into());
        reply.bulk_int(replica.acknowledged);
    }
}

/// Writes the section `replication` of INFO.
pub(super) fn section(call: &Call<'_>, out: &mut String) {
    let (now, control) = (call.data.now_ms, &*call.control);
    let replication = &control.replication;
    match control.master() {
        None => lines!(out, "role": "master"),
        Some((host, port)) => {
            lines!(out, "role": "slave", "master_host": host, "master_port": port);
            master(call, out);
        }
    }
    lines!(out, "connected_slaves": replication.replicas().len());
    if let Some(good) = control.good_replicas(now) {
        lines!(out, "min_slaves_good_slaves": good);
    }
    for (i, (session, replica)) in control.replicas().enumerate() {
        let (ip, port) = session.replica_address();
        let lag = if replica.is_online() { now / 1000 - replica.heard_ms / 1000 } else { 0 };
        let (state, offset) = (replica.stage.name(), replica.acknowledged);
        let _ = write!(out, "slave{i}:ip={ip},port={port},state={state},offset={offset},lag={lag}\r\n");
    }
    let (history, backlog) = (replication.lineage().history(), replication.backlog());
    lines!(out,
        "master_failover_state": replication.failover_state(),
        "master_replid": history.id(),
        "master_replid2": history.second_id(),
        "master_repl_offset": control.replication_offset(),
        "second_repl_offset": history.second_offset(),
        "repl_backlog_active": u8::from(backlog.is_some()),
        "repl_backlog_size": backlog_size(&control.config),
        "repl_backlog_first_byte_offset": backlog.map_or(0, |backlog| backlog.start() + 1),
        "repl_backlog_histlen": backlog.map_or(0, Backlog::len),
    );
}

/// Writes what a replica knows about the connection to its master.
fn master(call: &Call<'_>, out: &mut String) {
    let (now, control) = (call.data.now_ms, &*call.control);
    let (master, offset) = (control.replication.master(), control.replication_offset());
    let (link, seconds) = (control.link(), |since: i64| (now - since).max(0) / 1000);
    let is_up = link == Some(Link::Connected);
    lines!(out,
        "master_link_status": if is_up { "up" } else { "down" },
        "master_last_io_seconds_ago": master.filter(|_| is_up).map_or(-1, |m| seconds(m.heard_ms)),
        "master_sync_in_progress": u8::from(link == Some(Link::Transfer)),
        "slave_read_repl_offset": master.filter(|_| is_up).map_or(offset, |m| m.read_offset()),
        "slave_repl_offset": offset,
    );
    if control.cluster_enabled() {
        // Redis has no such fields. A master that starts reads them, to learn whether its files are old.
        let (id, last_write) =
            control.replication.lineage().place(control.replication.position()).unwrap_or(("none", 0));
        lines!(out, "slave_data_replid": id, "slave_last_write_offset": last_write);
    }
    if let Some(master) = master.filter(|_| link == Some(Link::Transfer)) {
        let (size, read) = (master.dump_size, master.dump_read);
        let percent = if size > 0 { read as f64 * 100.0 / size as f64 } else { 0.0 };
        lines!(out,
            "master_sync_total_bytes": size,
            "master_sync_read_bytes": read,
            "master_sync_left_bytes": size as i64 - read as i64,
            "master_sync_perc": format_args!("{percent:.2}"),
            "master_sync_last_io_seconds_ago": seconds(master.heard_ms),
        );
    }
    if !is_up {
        let since = master.and_then(|master| master.down_since_ms);
        lines!(out, "master_link_down_since_seconds": since.map_or(-1, seconds));
    }
    let unapplied = control.replication.unapplied_write();
    if let Some(write) = unapplied {
        lines!(out, "slave_unapplied_write": write);
    }
    lines!(out,
        // Sentinel promotes no replica with the priority 0.
        "slave_priority": if unapplied.is_some() { 0 } else { control.config.int(key::REPLICA_PRIORITY) },
        "slave_read_only": u8::from(control.config.yes(key::REPLICA_READ_ONLY)),
        "replica_announced": u8::from(control.config.yes(key::REPLICA_ANNOUNCED)),
    );
}

/// Returns two numbers in bytes for INFO: the memory of the backlog, and all memory that replicas
/// need of the stream.
pub(super) fn memory(call: &Call<'_>) -> (usize, usize) {
    let (replication, config): (&Replication, _) = (&call.control.replication, &call.control.config);
    let total = replication.backlog().map_or(0, Backlog::memory);
    (total.min(backlog_size(config)), total)
}
