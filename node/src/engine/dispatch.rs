//! Checks a request, runs its command and counts it.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use slotproof_model::migration::JobInput;
use slotproof_model::shard::commit::{Delay, Impact, Reading};
use slotproof_model::{RequestKind, Route, RouteTable, SLOTS, Slot, key_slot};

use super::access::Origin;
use super::gate::STUCK;
use super::transaction::enqueue;
use super::waits::{
    DELAYED, delay, is_refused_late, migrated_slot, postpone, wait_briefly, waits_for_epochs, waits_for_job,
    waits_for_migrate, waits_for_stream, writes_now,
};
use super::{
    Blocked, Call, Command, Data, Flag, Place, ReplyMode, Server, Session, Waiting, monitor, slowlog,
};
use crate::replication::{Replication, RequestStep};
use crate::resp::{Args, Reply, parse_i64};

/// Runs a request of a client (server.c `processCommand`). Every check before the command itself is
/// here. Returns false if the request has to wait: the caller passes it again when the wait is
/// over.
pub fn dispatch(server: &mut Server<'_>, client: Place, reply: &mut Reply, args: Args<'_>) -> bool {
    if server.control.clients[client].inflow.is_some() {
        return server.import(client, reply, args);
    }
    let mut mark = reply.mark();
    let (mut keeps_asking, mut may_be_held) = (false, false);
    let is_late = server.control.clients[client].delay.is_over(server.data.now_ms);
    match accept(server, client, reply, args) {
        Some(command) if is_late && is_refused_late(server, client, command) => {
            turn_away(server, client, reply, command, DELAYED);
        }
        Some(command) if server.control.pause.is_some() && postpone(server, client, command) => {
            return false;
        }
        Some(command) if server.control.standstill.holds_writes && is_import(server, client, command) => {
            refuse(server, client, reply, Some(command), IMPORT_AFTER_STALL);
        }
        Some(command) if waits_for_job(server, client, command, args) => return false,
        Some(command)
            if server.control.replication.holds_requests()
                && waits_for_migrate(server, client, command, args) =>
        {
            return false;
        }
        Some(command) => 'run: {
            if server.control.commit.gate.holds_output() && command.uses_data() {
                if let Some(text) = server.control.routes.as_ref().and_then(|routes| routes.own_stop()) {
                    let text = format!("-CLUSTERDOWN {text}");
                    refuse(server, client, reply, Some(command), text);
                    break 'run;
                }
                if waits_for_stream(server, client, command, args) {
                    return false;
                }
                if server.control.is_gate_stuck() && writes_now(&server.control.clients[client], command) {
                    turn_away(server, client, reply, command, STUCK);
                    break 'run;
                }
            } else if server.control.reads_at_member(client, command) {
                match server.reading(true) {
                    Reading::Runs => {}
                    Reading::Waits => {
                        wait_briefly(server, client);
                        return false;
                    }
                    Reading::Refused => {
                        let text = server.control.refusal_of_hidden(client, command, args);
                        turn_away(server, client, reply, command, &text);
                        break 'run;
                    }
                }
            }
            if command.moves_slot() || command.has(Flag::IsExec) {
                match step_of_move(server, client, command, args) {
                    RequestStep::Runs => {}
                    RequestStep::Waits => return false,
                    RequestStep::Fails(text) => {
                        refuse(server, client, reply, Some(command), text);
                        break 'run;
                    }
                }
            }
            let session = &mut server.control.clients[client];
            if session.tracker.is_some() {
                // The keys that were evicted for this command are invalidated before its reply.
                session.outbox.follow(reply);
                mark = reply.mark();
            }
            let queues = session.multi.is_some() && !command.has(Flag::RunsInMulti);
            if queues {
                enqueue(session, reply, command, args);
            } else {
                let may_write =
                    command.has(Flag::Write) || command.has(Flag::MayPropagate) || command.has(Flag::IsExec);
                session.outbox.answers_write |= may_write;
                session.outbox.shows_data |= command.uses_data();
                may_be_held = command.uses_data() && !session.is_peer();
                may_be_held &= may_write || server.control.may_hold_reads();
                let first = server.control.propagation.mark();
                run(server, client, reply, command, args);
                // A command that only reads may delete expired keys, which need no transaction.
                if may_write {
                    server.control.propagation.group(first);
                }
                if server.control.moves.was_flushed && server.control.scripts.run.is_none() {
                    server.control.moves.was_flushed = false;
                    server.tell_jobs(JobInput::Flushed);
                    server.control.command_end = None;
                }
            }
            keeps_asking = command.has(Flag::IsAsking);
        }
        // Its slot is held.
        None if server.control.clients[client].blocked.is_some() => return false,
        None => {}
    }
    if server.control.replication.holds_requests() {
        server.forget_request(client);
    }
    let session = &mut server.control.clients[client];
    // ASKING holds for the next command, and for all of a transaction.
    session.asking &= keeps_asking || session.multi.is_some();
    session.has_told_slots = false;
    if !is_late {
        session.delay = Delay::default();
    }
    if !session.awaited_pongs.is_empty() {
        session.awaited_pongs.clear();
    }
    if let Some(tracker) = &mut session.tracker {
        // CLIENT CACHING holds like ASKING.
        tracker.is_excepted &= session.multi.is_some() || session.last_command.starts_with("client|");
    }
    if session.blocked.is_none() {
        finish_reply(session, reply, mark, may_be_held);
    }
    session.outbox.follow(reply);
    // While a script runs, its client and others that are served meanwhile must not take its keys.
    if !server.control.queues.is_empty() && server.control.scripts.run.is_none() {
        server.serve_waiting();
        server.control.command_end = None;
    }
    true
}

/// Removes a reply that the client does not want (CLIENT REPLY). If it `may_be_held`, the outbox notes where
/// it is.
pub(super) fn finish_reply(session: &mut Session, reply: &mut Reply, mark: usize, may_be_held: bool) {
    match session.reply_mode {
        ReplyMode::On => {}
        ReplyMode::SkipNext => session.reply_mode = ReplyMode::Skip,
        ReplyMode::Off => reply.truncate(mark),
        ReplyMode::Skip => {
            reply.truncate(mark);
            session.reply_mode = ReplyMode::On;
        }
    }
    session.outbox.note_reply(reply, if may_be_held { mark } else { reply.mark() });
}

/// The answer to MIGRATE while writes are held after a stall. Its source is silent on the bus while it
/// waits, so it would be replaced, and its successor would keep old copies of the keys.
const IMPORT_AFTER_STALL: &str =
    "-TRYAGAIN This node has stalled, and takes no keys until its peers have answered";

/// Whether a MIGRATE has sent this command.
fn is_import(server: &Server<'_>, client: Place, command: &Command) -> bool {
    let session = &server.control.clients[client];
    command.has(Flag::Asking) && !session.repeats && session.multi.is_none()
}

/// Returns what happens to a command with which a script moves a slot. It may wait for other nodes.
fn step_of_move(server: &mut Server<'_>, client: Place, command: &Command, args: Args<'_>) -> RequestStep {
    if command.has(Flag::IsSetSlot) {
        match waits_for_epochs(server, client, args) {
            true => RequestStep::Waits,
            false => server.set_slot_step(client, args),
        }
    } else if command.changes_role() {
        let waits = server.control.commit.gate.has_view() && waits_for_epochs(server, client, args);
        if waits { RequestStep::Waits } else { RequestStep::Runs }
    } else if command.has(Flag::IsMigrate) && server.postpones_migrate(client) {
        RequestStep::Waits
    } else if let Some(slot) = migrated_slot(&server.control.clients[client], command, args) {
        server.migrate_step(client, slot)
    } else if command.has(Flag::IsMigrate)
        || command.has(Flag::IsExec)
        || server.control.clients[client].multi.is_some()
    {
        RequestStep::Runs
    } else {
        let number = parse_i64(&args[2]).and_then(|number| u16::try_from(number).ok());
        let slot = number.filter(|&number| number < SLOTS && server.control.cluster_enabled()).map(Slot::new);
        match slot.filter(|&slot| server.data.dbs[0].slot_len(slot) == 0) {
            Some(slot) => server.empty_list_step(client, slot),
            None => RequestStep::Runs,
        }
    }
}

/// Runs a command that has passed all checks.
pub(crate) fn run(
    server: &mut Server<'_>,
    client: Place,
    reply: &mut Reply,
    command: &'static Command,
    args: Args<'_>,
) {
    let begun = server.control.command_start.take().unwrap_or_else(Instant::now);
    server.control.stats.commands += 1;
    let session = &server.control.clients[client];
    server.data.selected = session.db;
    // EXEC runs its commands through this function too, so each of them sets this flag itself.
    let ignores_use = session.no_touch && command.full_name != "touch";
    if ignores_use {
        server.data.db().ignores_use = true;
    }
    if server.control.commit.gate.deletes_expired() {
        server.expire_named_keys(command, args);
    }
    let before = server.control.propagation.is_read().then(|| server.data.changes());
    let (mark, requests) = (reply.mark(), server.control.propagation.requests());
    (command.spec.run)(&mut Call {
        args,
        command,
        data: server.data,
        reply,
        control: server.control,
        client,
    });
    if ignores_use {
        server.data.dbs.iter_mut().for_each(|db| db.ignores_use = false);
    }
    server.invalidate(Some(client));
    server.publish_events();
    if let Some(before) = before {
        server.propagate_command(command, args, before);
    }
    note_impact(server, client, command, requests);
    if !server.control.saves.journals.open.is_empty()
        && server.control.clients[client].repeats
        && !reply.since(mark).starts_with(b"-")
    {
        server.control.saves.journals.add(command, args);
    }
    if command.has(Flag::Write)
        && !command.has(Flag::IsScript)
        && server.control.replication.master().is_some()
        && !server.control.clients[client].repeats
    {
        server.note_own_write(command, args);
    }
    if server.control.monitors > 0 && !command.has(Flag::Admin) {
        monitor::feed(server, client, command, args);
    }
    let end = *server.control.command_end.insert(Instant::now());
    server.control.notice_standstill(end, server.data.now_ms);
    let took = end - begun;
    let stats = server.control.stats.of(command.id);
    stats.calls += 1;
    let waits = command.has(Flag::Blocks)
        && matches!(server.control.clients[client].blocked, Some(Blocked { why: Waiting::Keys(_), .. }));
    if !waits {
        note_end(server, client, reply, command, args, took);
    }
    if server.control.limits.measures {
        // A script counts as a whole, and a repeated write sends no reply.
        let session = &server.control.clients[client];
        if !waits && !session.in_script && server.control.routes.is_some() {
            let sent = if session.repeats { 0 } else { reply.mark().saturating_sub(mark) };
            server.control.slot_loads.add(command, args, took, sent);
        }
        let event = if command.has(Flag::Fast) { "fast-command" } else { "command" };
        server.spike(event, begun);
    }
}

/// Notes what a command has done. `requests` is how many requests had been propagated before it.
#[inline]
pub(super) fn note_impact(server: &mut Server<'_>, client: Place, command: &Command, requests: u64) {
    let control = &mut *server.control;
    // The commands of a script come here one by one. Only a linearizable master records each change.
    let may_have_changed = command.has(Flag::Write)
        && !command.has(Flag::IsScript)
        && (control.propagation.requests() != requests
            || !(control.commit.gate.holds_output() && control.aof.gathers()));
    if may_have_changed {
        control.clients[client].outbox.note_impact(Impact::Change);
    } else if command.acts_outside() {
        control.clients[client].outbox.note_impact(Impact::Outside);
    }
}

/// Counts a command that has written its reply.
#[inline(always)]
pub(super) fn note_end(
    server: &mut Server<'_>,
    client: Place,
    reply: &mut Reply,
    command: &'static Command,
    args: Args<'_>,
    took: Duration,
) {
    if server.control.tracking.is_on() {
        server.remember_reads(client, command, args);
    }
    let failure = reply.take_failure();
    let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
    let control = &mut *server.control;
    let stats = control.stats.of(command.id);
    stats.micros += micros;
    stats.failed += u64::from(failure.is_some());
    if control.limits.track_times {
        let ns = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        stats.times.get_or_insert_default().add(ns);
    }
    if let Some(code) = failure {
        control.stats.failed(code);
    }
    if micros >= control.limits.slow_micros && !command.has(Flag::SkipsSlowLog) {
        slowlog::note(control, client, command, args, micros);
    }
}

/// The error of commands that need memory while it is short.
pub(super) const OOM: &str = "-OOM command not allowed when used memory > 'maxmemory'.";

/// The error of writes after a save has failed.
pub(super) const MISCONF: &str = "-MISCONF Redis is configured to save RDB snapshots, but it's currently \
                                  unable to persist to disk. Commands that may modify the data set are \
                                  disabled, because this instance is configured to report errors during \
                                  writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please \
                                  check the Redis logs for details about the RDB error.";

/// Checks a request. Writes the error and returns nothing if the request may not run.
fn accept(
    server: &mut Server<'_>,
    client: Place,
    reply: &mut Reply,
    args: Args<'_>,
) -> Option<&'static Command> {
    let Some(base) = server.control.commands.find(&args[0]) else {
        if args.is(0, "post") || args.is(0, "host:") {
            server.refuse_http(client);
            return None;
        }
        return refuse(server, client, reply, None, unknown(args));
    };
    let command = match args.get(1) {
        Some(word) if !base.subs.is_empty() => match base.sub(word) {
            Some(sub) => sub,
            None => {
                let (word, name) = (&word[..word.len().min(128)], args[0].to_ascii_uppercase());
                let text = [b"unknown subcommand '", word, b"'. Try ", &name, b" HELP."].concat();
                return refuse(server, client, reply, None, text);
            }
        },
        _ => base,
    };
    server.control.clients[client].last_command = command.full_name;
    if !command.fits(args.len()) {
        return refuse(server, client, reply, Some(command), wrong_arity(command));
    }
    let command =
        if command.has(Flag::IsScript) { server.control.scripts.declaring(command, args) } else { command };
    let session = &server.control.clients[client];
    if session.repeats && !command.has(Flag::IsRepeated) {
        return refuse(server, client, reply, Some(command), "this command is not for replicas");
    }
    if !session.authenticated && !command.has(Flag::NoAuth) {
        return refuse(server, client, reply, Some(command), "-NOAUTH Authentication required.");
    }
    if let Some(text) = server.refusal_by_rights(client, command, args, Origin::Client) {
        return refuse(server, client, reply, Some(command), text);
    }
    let session = &mut server.control.clients[client];
    if let Some(routes) = &server.control.routes
        && !session.repeats
        && (command.takes_keys() || command.has(Flag::IsExec))
        && let route = route(routes, server.data, &server.control.replication, session, command, args)
        && route != Route::Serve
        && let Some(text) = routes.error_text(route, session.is_at_main_port(&server.control.config))
    {
        if route == Route::TryAgain && is_held(routes, session, command, args) {
            match session.delay.is_over(server.data.now_ms) {
                true => turn_away(server, client, reply, command, DELAYED),
                false => delay(server, client, None),
            }
            return None;
        }
        end_transaction(server, client, command);
        match route {
            Route::Ask(..) => server.answer_ask(client, reply, &format!("-{text}")),
            _ => reply.error(format!("-{text}")),
        }
        note_refusal(server, reply, Some(command));
        return None;
    }
    let only_subscribes = session.in_subscriber_mode() && !command.has(Flag::Subscribes);
    let not_in_multi = session.multi.is_some() && command.has(Flag::NoMulti);
    let repeats = session.repeats;
    // No key is evicted while a script runs.
    if server.control.scripts.run.is_none() {
        let is_short = server.control.limits.max_memory != usize::MAX && !repeats && !server.make_room();
        server.control.scripts.is_short_of_memory = is_short;
        let queued = || match &server.control.clients[client].multi {
            Some(multi) if command.has(Flag::IsExec) => multi.needs_memory,
            // Queued commands take memory.
            Some(_) => !command.has(Flag::RunsInMulti),
            None => false,
        };
        if is_short && (queued() || command.has(Flag::DenyOom)) {
            return refuse(server, client, reply, Some(command), OOM);
        }
    }
    if !repeats && let Some(text) = server.control.refused_by_aof(client, command) {
        return refuse(server, client, reply, Some(command), text);
    }
    if server.control.fails_to_save() && !repeats {
        let multi = server.control.clients[client].multi.as_ref().filter(|_| command.has(Flag::IsExec));
        let writes = |command: &Command| command.has(Flag::Write);
        if writes(command)
            || command.full_name == "ping"
            || multi.is_some_and(|multi| multi.queue.iter().any(|(command, _)| writes(command)))
        {
            return refuse(server, client, reply, Some(command), MISCONF);
        }
    }
    if !repeats
        && server.control.is_restricted(client)
        && let Some(text) = server.replication_refusal(client, command)
    {
        // A cluster node can't redirect before it has joined. Clients try again after LOADING.
        let has_no_routes = server.control.cluster.is_some() && server.control.routes.is_none();
        let loading = loading_error(server, client, command, args).filter(|_| has_no_routes);
        return refuse(server, client, reply, Some(command), loading.as_deref().unwrap_or(text));
    }
    if only_subscribes {
        let name = command.full_name;
        let text = format!(
            "Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
             context"
        );
        return refuse(server, client, reply, Some(command), text);
    }
    if server.control.loading.is_some()
        && !repeats
        && let Some(text) = loading_error(server, client, command, args)
    {
        return refuse(server, client, reply, Some(command), text.as_bytes());
    }
    if let Some(text) = server.control.scripts.busy_text()
        && !command.has(Flag::AllowBusy)
    {
        return refuse(server, client, reply, Some(command), text);
    }
    if not_in_multi {
        return refuse(server, client, reply, Some(command), "Command not allowed inside a transaction");
    }
    Some(command)
}

/// Returns the error for a command that may not run because the data set is being loaded. For EXEC
/// this depends on the queued commands.
fn loading_error(
    server: &Server<'_>,
    client: Place,
    command: &Command,
    args: Args<'_>,
) -> Option<Cow<'static, str>> {
    let is_async = server.control.loading?.is_async;
    let refused = |command: &Command| match is_async {
        true => command.has(Flag::NoAsyncLoading),
        false => !command.has(Flag::Loading),
    };
    let queue = server.control.clients[client].multi.as_ref().filter(|_| command.has(Flag::IsExec));
    let is_refused = refused(command)
        || queue.is_some_and(|multi| multi.queue.iter().any(|(command, _)| refused(command)));
    is_refused.then(|| server.control.error_while_loading(command, args))?
}

/// Refuses a request. If it belongs to a transaction, EXEC will refuse the whole transaction.
fn refuse(
    server: &mut Server<'_>,
    client: Place,
    reply: &mut Reply,
    command: Option<&'static Command>,
    text: impl AsRef<[u8]>,
) -> Option<&'static Command> {
    let text = text.as_ref();
    let session = &mut server.control.clients[client];
    if command.is_some_and(|command| command.has(Flag::IsExec)) {
        // EXEC that may not run ends the transaction.
        session.multi = None;
        server.unwatch(client);
        let why = text.strip_prefix(b"-").unwrap_or(text);
        reply.error([b"-EXECABORT Transaction discarded because of: ", why].concat());
    } else {
        if let Some(multi) = &mut session.multi {
            multi.doomed = true;
        }
        reply.error(text);
    }
    note_refusal(server, reply, command);
    None
}

/// Refuses a request that may succeed later or elsewhere. EXEC gets this error too, and not EXECABORT.
fn turn_away(
    server: &mut Server<'_>,
    client: Place,
    reply: &mut Reply,
    command: &'static Command,
    text: &str,
) {
    end_transaction(server, client, command);
    reply.error(text);
    note_refusal(server, reply, Some(command));
}

/// Ends the transaction of a refused EXEC, and dooms that of another refused command.
fn end_transaction(server: &mut Server<'_>, client: Place, command: &Command) {
    let session = &mut server.control.clients[client];
    if command.has(Flag::IsExec) {
        session.multi = None;
        server.unwatch(client);
    } else if let Some(multi) = &mut session.multi {
        multi.doomed = true;
    }
}

/// Counts a refusal.
pub(super) fn note_refusal(server: &mut Server<'_>, reply: &mut Reply, command: Option<&'static Command>) {
    if let Some(command) = command {
        server.control.stats.of(command.id).rejected += 1;
    }
    if let Some(code) = reply.take_failure() {
        server.control.stats.failed(code);
    }
}

/// Returns which node serves the request.
pub(super) fn route(
    routes: &RouteTable,
    data: &Data,
    replication: &Replication,
    session: &Session,
    command: &'static Command,
    args: Args<'_>,
) -> Route {
    let (now, db) = (data.now_ms, &data.dbs[0]);
    let mut kind = RequestKind {
        write: command.has(Flag::Write),
        migrate: command.has(Flag::IsMigrate),
        shard_pubsub: command.has(Flag::IsShardPubSub),
        asking: session.asking || command.has(Flag::Asking),
        readonly: session.readonly
            && first_slot(session, command, args)
                .is_none_or(|slot| routes.may_read_copy(slot, replication.copied(!db.is_empty()))),
    };
    let slot_of = |key: &&[u8]| crate::data::slot_of(key);
    let exists = |key: &&[u8]| db.exists(key, now);
    match &session.multi {
        Some(multi) if command.has(Flag::IsExec) => {
            // The other flags are those of EXEC and not of its commands, as in cluster.c.
            kind.write = multi.writes;
            let keys = multi.queue.iter().flat_map(|(command, args)| command.keys(args.args()));
            routes.route(kind, keys, slot_of, exists)
        }
        _ if command.has(Flag::IsExec) => Route::Serve,
        _ => match command.only_key(args) {
            Some(key) => routes.route(kind, Some(key), slot_of, exists),
            None => routes.route(kind, command.keys(args), slot_of, exists),
        },
    }
}

/// Whether the slot of a request waits for the outcome of a hand-over.
fn is_held(routes: &RouteTable, session: &Session, command: &Command, args: Args<'_>) -> bool {
    first_slot(session, command, args).is_some_and(|slot| routes.holds(slot))
}

/// Returns the slot of the first key of a request, or of its transaction.
fn first_slot(session: &Session, command: &Command, args: Args<'_>) -> Option<Slot> {
    let first = match &session.multi {
        Some(multi) if command.has(Flag::IsExec) => {
            multi.queue.iter().find_map(|(command, args)| command.keys(args.args()).next())
        }
        _ => command.keys(args).next(),
    };
    first.map(key_slot)
}

/// What Redis answers to an unknown command: its name and the first arguments, 128 bytes of each at
/// most.
fn unknown(args: Args<'_>) -> Vec<u8> {
    let mut first = Vec::new();
    for arg in args.from(1).iter() {
        if first.len() >= 128 {
            break;
        }
        let most = arg.len().min(128 - first.len());
        first.extend_from_slice(&[b"'", &arg[..most], b"' "].concat());
    }
    let name = &args[0][..args[0].len().min(128)];
    [b"unknown command '", name, b"', with args beginning with: ", &first].concat()
}

/// What Redis answers to a wrong number of arguments.
pub(crate) fn wrong_arity(command: &Command) -> String {
    format!("wrong number of arguments for '{}' command", command.full_name)
}
