//! Executes the decision over a request: runs its command and counts it, or writes its error.

use std::time::{Duration, Instant};

use slotproof_model::migration::JobInput;
use slotproof_model::shard::commit::{Delay, Impact};

use super::decide::{Decision, Refusal, decide};
use super::transaction::enqueue;
use super::{
    Blocked, Call, Close, Command, Flag, Place, ReplyMode, Server, Session, Waiting, monitor, slowlog,
};
use crate::resp::{Args, OwnedArgs, Reply};

/// Runs, postpones or refuses a request of a client. Returns false if it is postponed: the caller passes
/// it again when the wait is over.
pub fn dispatch(server: &mut Server<'_>, client: Place, reply: &mut Reply, args: Args<'_>) -> bool {
    let mut mark = reply.mark();
    let (mut keeps_asking, mut may_be_held) = (false, false);
    let is_late = server.control.clients[client].delay.is_over(server.data.now_ms);
    match decide(server, client, args, is_late) {
        Decision::Run(command) => {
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
                may_be_held = command.may_be_held() && !session.is_peer();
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
        Decision::Import => {
            server.import(client, reply, args);
            return true;
        }
        Decision::Wait(reason) => {
            server.postpone(client, reason);
            return false;
        }
        Decision::Refuse(command, refusal) => refuse(server, client, reply, command, refusal),
    }
    if server.control.holds_requests() {
        server.forget_request(client);
    }
    let session = &mut server.control.clients[client];
    // ASKING holds for the next command, and for all of a transaction.
    session.asking &= keeps_asking || session.multi.is_some();
    session.has_told_slots = false;
    session.split_wait = None;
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
        server.add_to_journals(command, args);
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

impl Server<'_> {
    /// Makes writes that no client has sent, each as a request of this command. `write` takes the place of its handler.
    pub(crate) fn write_as<T>(
        &mut self,
        command: &'static Command,
        writes: impl IntoIterator<Item = (OwnedArgs, T)>,
        write: impl Fn(&mut Call<'_>, T),
    ) {
        let now = self.data.now_ms;
        let client = self.control.clients.add(|id| Session::new(id, String::new(), String::new(), now, true));
        let mut reply = self.control.clients[client].outbox.lend();
        for (request, item) in writes {
            let (args, before) = (request.args(), self.data.changes());
            write(
                &mut Call {
                    args,
                    command,
                    data: self.data,
                    reply: &mut reply,
                    control: self.control,
                    client,
                },
                item,
            );
            self.propagate_command(command, args, before);
        }
        self.control.clients.remove(client);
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

/// Answers a request that does not run, and counts it.
#[inline(never)]
fn refuse(
    server: &mut Server<'_>,
    client: Place,
    reply: &mut Reply,
    command: Option<&'static Command>,
    refusal: Refusal,
) {
    let is_exec = command.is_some_and(|command| command.has(Flag::IsExec));
    match refusal {
        Refusal::Http => return server.refuse_http(client),
        Refusal::Error(text) if is_exec => {
            let why = text.strip_prefix(b"-").unwrap_or(&text);
            reply.error([b"-EXECABORT Transaction discarded because of: ", why].concat());
        }
        Refusal::Error(text) => reply.error(text),
        Refusal::Retry(text) => reply.error(&*text),
        Refusal::Ask(text) => server.answer_ask(client, reply, &text),
    }
    // A refused EXEC ends its transaction. After another refused command, EXEC will refuse it.
    let session = &mut server.control.clients[client];
    if is_exec {
        session.multi = None;
        server.unwatch(client);
    } else if let Some(multi) = &mut session.multi {
        multi.doomed = true;
    }
    note_refusal(server, reply, command);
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

impl Server<'_> {
    /// Closes the connection of a client that speaks HTTP (networking.c `securityWarningCommand`).
    /// A web page may have made a browser send commands to this server in the body of a request.
    fn refuse_http(&mut self, client: Place) {
        let (now, control) = (self.data.now_ms, &mut *self.control);
        control.clients[client].close = Close::Now;
        let said = control.stats.http_warning_ms.is_some_and(|when| now - when < 60_000);
        if !said {
            control.stats.http_warning_ms = Some(now);
            control.log.warning(
                "Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to this \
                 server. This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise it. \
                 Connection aborted.",
            );
        }
    }
}
