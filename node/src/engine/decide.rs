//! Decides whether a request may run now (server.c `processCommand`).
//!
//! [`decide`] makes every check that precedes a command. Clients see the order of the checks, because
//! the first one that fails chooses the reply. A request that waits is decided again from the start.
//!
//! The checks write no reply and postpone no client: `dispatch.rs` executes the decision. They do
//! what their answers depend on, such as evicting keys or asking replicas. The rules about data are
//! those of the model.

use std::borrow::Cow;
use std::ops::ControlFlow::{self, Break, Continue};

use slotproof_model::shard::commit::Reading;
use slotproof_model::split::Answer;
use slotproof_model::{Route, SLOTS, Slot, key_slot};

use super::access::Origin;
use super::refusals::{MISCONF, OOM};
use super::request::{
    all_keys, first_slot, migrated_slot, reads_now, route, runs_any, uses_any_slot, writes_now,
};
use super::{Command, Control, Flag, Place, Reason, Server};
use crate::resp::{Args, parse_i64};

/// What happens to a request.
pub(super) enum Decision {
    /// The command runs, or joins the client's transaction.
    Run(&'static Command),
    /// The request runs as a part of the stream of an import.
    Import,
    /// The request is postponed.
    Wait(Reason),
    /// The request does not run. The command is absent if the request names none.
    Refuse(Option<&'static Command>, Refusal),
}

/// The answer to a request that does not run. A transaction to which it belongs does not run either.
pub(super) enum Refusal {
    /// An error. EXEC gets it as the reason of EXECABORT.
    Error(Cow<'static, [u8]>),
    /// The error of a request that may succeed later or elsewhere. EXEC gets it unchanged.
    Retry(Cow<'static, str>),
    /// The redirection ASK, which may be held until a replica knows that the key has left.
    Ask(String),
    /// The client speaks HTTP, so its connection is closed without a reply.
    Http,
}

/// The result of a check: the next check follows, or the request is decided.
type Check<T = ()> = ControlFlow<Decision, T>;

/// The answer to MIGRATE while writes are held after a stall. Its source is silent on the bus while it
/// waits, so it would be replaced, and its successor would keep old copies of the keys.
const IMPORT_AFTER_STALL: &str =
    "-TRYAGAIN This node has stalled, and takes no keys until its peers have answered";

/// The error of a request whose [`Delay`](slotproof_model::shard::commit::Delay) is over.
const DELAYED: &str = "-TRYAGAIN This request has waited for too long, and has not run";

/// The error of a write while replies get errors. Some clients repeat a whole pipeline after CLUSTERDOWN.
const STUCK: &str = "-TRYAGAIN The members of this shard do not confirm writes, so this one has not run";

/// Decides over the next request of a client. It `is_late` if it has waited for as long as it may.
#[inline(always)]
pub(super) fn decide(server: &mut Server<'_>, client: Place, args: Args<'_>, is_late: bool) -> Decision {
    if server.control.clients[client].inflow.is_some() {
        return if import_waits(server, client) { Decision::Wait(Reason::Room) } else { Decision::Import };
    }
    match check_all(server, client, args, is_late) {
        Continue(command) => Decision::Run(command),
        Break(decision) => decision,
    }
}

// Each request passes all of these checks, so they are inlined into one function.
#[inline(always)]
fn check_all(
    server: &mut Server<'_>,
    client: Place,
    args: Args<'_>,
    is_late: bool,
) -> Check<&'static Command> {
    let command = find_command(server.control, client, args)?;
    check_rights(server, client, command, args)?;
    check_route(server, client, command, args, is_late)?;
    check_service(server, client, command, args)?;
    if is_late && is_refused_late(server, client, command) {
        check_stop(server, client, command, args, true)?;
        return retry(command, DELAYED);
    }
    check_pauses(server, client, command, args)?;
    check_shard(server, client, command, args)?;
    if command.moves_slot() || command.has(Flag::IsExec) {
        check_splits(server, client, command, args)?;
        match step_of_move(server, client, command, args) {
            Ok(None) => {}
            Ok(Some(reason)) => return wait(reason),
            Err(text) => return refuse(command, text.as_bytes()),
        }
    }
    Continue(command)
}

#[inline(always)]
fn wait<T>(reason: Reason) -> Check<T> {
    Break(Decision::Wait(reason))
}

#[inline(always)]
fn refuse<T>(command: &'static Command, text: impl Into<Cow<'static, [u8]>>) -> Check<T> {
    Break(Decision::Refuse(Some(command), Refusal::Error(text.into())))
}

#[inline(always)]
fn retry<T>(command: &'static Command, text: impl Into<Cow<'static, str>>) -> Check<T> {
    Break(Decision::Refuse(Some(command), Refusal::Retry(text.into())))
}

/// Finds the command of a request, and checks the number of its arguments.
#[inline(always)]
fn find_command(control: &mut Control, client: Place, args: Args<'_>) -> Check<&'static Command> {
    let Some(base) = control.commands.find(&args[0]) else {
        let is_http = args.is(0, "post") || args.is(0, "host:");
        let refusal = if is_http { Refusal::Http } else { Refusal::Error(unknown(args).into()) };
        return Break(Decision::Refuse(None, refusal));
    };
    let command = match args.get(1) {
        Some(word) if !base.subs.is_empty() => match base.sub(word) {
            Some(sub) => sub,
            None => {
                let (word, name) = (&word[..word.len().min(128)], args[0].to_ascii_uppercase());
                let text = [b"unknown subcommand '", word, b"'. Try ", &name, b" HELP."].concat();
                return Break(Decision::Refuse(None, Refusal::Error(text.into())));
            }
        },
        _ => base,
    };
    control.clients[client].last_command = command.full_name;
    if !command.fits(args.len()) {
        return refuse(command, wrong_arity(command).into_bytes());
    }
    Continue(match command.has_variants() {
        false => command,
        true if command.has(Flag::IsScript) => control.scripts.declaring(command, args),
        true => command.debugging(args),
    })
}

/// Checks that the client may send the command.
#[inline(always)]
fn check_rights(server: &mut Server<'_>, client: Place, command: &'static Command, args: Args<'_>) -> Check {
    let session = &server.control.clients[client];
    if session.repeats && !command.has(Flag::IsRepeated) {
        return refuse(command, b"this command is not for replicas");
    }
    if !session.authenticated && !command.has(Flag::NoAuth) {
        return refuse(command, b"-NOAUTH Authentication required.");
    }
    match server.refusal_by_rights(client, command, args, Origin::Client) {
        Some(text) => refuse(command, text.into_bytes()),
        None => Continue(()),
    }
}

/// Checks that this node serves the keys of the request.
#[inline(always)]
fn check_route(
    server: &mut Server<'_>,
    client: Place,
    command: &'static Command,
    args: Args<'_>,
    is_late: bool,
) -> Check {
    let session = &server.control.clients[client];
    if let Some(routes) = &server.control.routes
        && !session.repeats
        && (command.takes_keys() || command.has(Flag::IsExec))
        && let route = route(routes, server.data, server.control, session, command, args)
        && (route != Route::Serve || server.control.splits.table.has_pins())
    {
        return check_other_route(server, client, (command, args), route, is_late);
    }
    Continue(())
}

/// The rest of [`check_route`], for a request that the table of slots does not serve, or that may use a pinned slot.
#[inline(never)]
fn check_other_route(
    server: &mut Server<'_>,
    client: Place,
    (command, args): (&'static Command, Args<'_>),
    of_table: Route,
    is_late: bool,
) -> Check {
    let slot = first_slot(&server.control.clients[client], command, args);
    let is_routed = matches!(of_table, Route::Serve | Route::Moved(..) | Route::Ask(..) | Route::TryAgain);
    let is_linearizable = server.control.commit.gate.holds_output();
    let of_split = match slot.filter(|_| is_routed && is_linearizable && !command.has(Flag::IsShardPubSub)) {
        Some(slot) if server.control.is_pinned(slot) => route_split(server, client, (command, args), slot),
        // A new mark gets its pin in a moment.
        Some(_) if of_table != Route::Serve && server.control.splits.is_due => Some(Answer::Wait),
        _ => None,
    };
    let route = match of_split {
        Some(Answer::Wait) if is_late => return retry(command, DELAYED),
        Some(Answer::Wait) => return wait(Reason::Peer),
        Some(Answer::Route(route)) => route,
        None => of_table,
    };
    let (control, session) = (&*server.control, &server.control.clients[client]);
    let Some(routes) = &control.routes else { return Continue(()) };
    let Some(text) = routes.error_text(route, session.is_at_main_port(&control.config)) else {
        return Continue(());
    };
    let is_held = slot.is_some_and(|slot| routes.holds(slot));
    match route {
        Route::TryAgain if is_held && is_late => retry(command, DELAYED),
        Route::TryAgain if is_held => wait(Reason::HeldSlot),
        Route::Ask(..) if !is_linearizable => {
            Break(Decision::Refuse(Some(command), Refusal::Ask(format!("-{text}"))))
        }
        _ => retry(command, format!("-{text}")),
    }
}

fn route_split(
    server: &mut Server<'_>,
    client: Place,
    (command, args): (&Command, Args<'_>),
    slot: Slot,
) -> Option<Answer> {
    let session = &server.control.clients[client];
    // MIGRATE takes the keys that it finds here.
    if command.has(Flag::IsMigrate) {
        return Some(Answer::Route(Route::Serve));
    }
    let (keys, is_asking) = (all_keys(session, command, args), session.asking || command.has(Flag::Asking));
    server.with_cluster(|cluster, server| cluster.route_split(server, client, (slot, &keys), is_asking))?
}

/// Checks that the states of the server and of the client allow the command. It evicts keys first.
#[inline(always)]
fn check_service(server: &mut Server<'_>, client: Place, command: &'static Command, args: Args<'_>) -> Check {
    let session = &server.control.clients[client];
    let only_subscribes = session.in_subscriber_mode() && !command.has(Flag::Subscribes);
    let not_in_multi = session.multi.is_some() && command.has(Flag::NoMulti);
    let repeats = session.repeats;
    // No key is evicted while a script runs.
    if server.control.scripts.run.is_none() {
        let is_short = !repeats && server.is_out_of_memory();
        server.control.scripts.is_short_of_memory = is_short;
        let queued = || match &server.control.clients[client].multi {
            Some(multi) if command.has(Flag::IsExec) => multi.needs_memory,
            // Queued commands take memory.
            Some(_) => !command.has(Flag::RunsInMulti),
            None => false,
        };
        if is_short && (queued() || command.has(Flag::DenyOom)) {
            return refuse(command, OOM.as_bytes());
        }
    }
    if !repeats && let Some(text) = server.control.refused_by_aof(client, command) {
        return refuse(command, text.into_bytes());
    }
    if server.control.fails_to_save() && !repeats {
        let multi = server.control.clients[client].multi.as_ref().filter(|_| command.has(Flag::IsExec));
        let writes = |command: &Command| command.has(Flag::Write);
        if writes(command)
            || command.full_name == "ping"
            || multi.is_some_and(|multi| multi.queue.iter().any(|(command, _)| writes(command)))
        {
            return refuse(command, MISCONF.as_bytes());
        }
    }
    if !repeats
        && server.control.is_restricted(client)
        && let Some(text) = server.replication_refusal(client, command)
    {
        // A cluster node can't redirect before it has joined. Clients try again after LOADING.
        let has_no_routes = server.control.cluster.is_some() && server.control.routes.is_none();
        let loading = loading_error(server, client, command, args).filter(|_| has_no_routes);
        return refuse(command, loading.as_deref().unwrap_or(text).as_bytes().to_vec());
    }
    if only_subscribes {
        let name = command.full_name;
        let text = format!(
            "Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
             context"
        );
        return refuse(command, text.into_bytes());
    }
    if server.control.loading.is_some()
        && !repeats
        && let Some(text) = loading_error(server, client, command, args)
    {
        return refuse(command, text.into_owned().into_bytes());
    }
    if let Some(text) = server.control.scripts.busy_text()
        && !command.has(Flag::AllowBusy)
    {
        return refuse(command, text.as_bytes());
    }
    if not_in_multi {
        return refuse(command, b"Command not allowed inside a transaction");
    }
    Continue(())
}

/// Whether a late command is refused: it would use the data, or wait again.
fn is_refused_late(server: &Server<'_>, client: Place, command: &Command) -> bool {
    let session = &server.control.clients[client];
    writes_now(session, command)
        || command.uses_data() && (session.multi.is_none() || command.has(Flag::IsExec))
        || server.control.pause.is_some_and(|pause| pause.all)
}

/// Checks what stops clients for a while: a pause, a standstill, a job, or a MIGRATE that waits. A master
/// and a replica never wait for these.
#[inline(always)]
fn check_pauses(server: &mut Server<'_>, client: Place, command: &'static Command, args: Args<'_>) -> Check {
    if server.control.pause.is_some()
        && let Some(pause) = server.paused()
        && let session = &server.control.clients[client]
        && !session.replicates()
        && (pause.all
            || writes_now(session, command)
            || server.control.replication.holds_reads && reads_now(session, command))
    {
        return wait(Reason::Pause { until_ms: pause.until_ms });
    }
    let control = &*server.control;
    let has_stalled = control.standstill.holds_writes;
    if has_stalled
        && command.has(Flag::Asking)
        && let session = &control.clients[client]
        && !session.repeats
        && session.multi.is_none()
    {
        return refuse(command, IMPORT_AFTER_STALL.as_bytes());
    }
    let stops_writes = has_stalled || server.is_paused_for_job();
    let has_held_slots = server.data.dbs[0].has_held_slots();
    if (stops_writes || has_held_slots)
        && let session = &control.clients[client]
        && !session.replicates()
    {
        if has_held_slots && runs_any(session, command, args, uses_any_slot) {
            return wait(Reason::HeldSlot);
        }
        if stops_writes && writes_now(session, command) {
            return wait(Reason::StoppedWrites);
        }
    }
    if control.holds_requests()
        && let Some(until_ms) = end_of_migrate(server, client, command, args)
    {
        return wait(Reason::Migrate { until_ms });
    }
    Continue(())
}

/// Returns until when a write waits for a MIGRATE of its slot, which itself waits for a replica.
fn end_of_migrate(server: &Server<'_>, client: Place, command: &Command, args: Args<'_>) -> Option<i64> {
    let session = &server.control.clients[client];
    if session.replicates()
        || migrated_slot(session, command, args).is_some()
        || !writes_now(session, command)
    {
        return None;
    }
    server.end_of_held_migrate(|slot| {
        runs_any(session, command, args, |command, args| {
            uses_any_slot(command, args) || command.keys(args).next().map(key_slot) == Some(slot)
        })
    })
}

/// Checks that a member of a linearizable shard may serve the request, as its master or as a replica.
#[inline(always)]
fn check_shard(server: &mut Server<'_>, client: Place, command: &'static Command, args: Args<'_>) -> Check {
    if server.control.commit.gate.holds_output() && command.uses_data() {
        check_stop(server, client, command, args, false)?;
        if waits_for_stream(server, client, command, args) {
            return wait(Reason::Stream);
        }
        if server.control.is_gate_stuck() && writes_now(&server.control.clients[client], command) {
            return retry(command, STUCK);
        }
    } else if server.control.reads_at_member(client, command) {
        match server.reading(true) {
            Reading::Runs => {}
            Reading::Waits => return wait(Reason::Lease),
            Reading::Refused => {
                return retry(command, server.control.refusal_of_hidden(client, command, args));
            }
        }
    }
    Continue(())
}

/// Checks that a request does not use the data of a master whose shard has stopped. A flush waits first, because
/// scripts send it right after a start, when the stop lasts only a moment.
fn check_stop(
    server: &Server<'_>,
    client: Place,
    command: &'static Command,
    args: Args<'_>,
    is_late: bool,
) -> Check {
    let Some(text) = server.control.routes.as_ref().and_then(|routes| routes.own_stop()) else {
        return Continue(());
    };
    let runs = |test: fn(&Command) -> bool| {
        runs_any(&server.control.clients[client], command, args, |it, _| test(it))
    };
    match () {
        () if !command.uses_data() || command.has(Flag::IsExec) && !runs(Command::uses_data) => Continue(()),
        () if !is_late && runs(Command::is_flush) => wait(Reason::Stream),
        () => refuse(command, format!("-CLUSTERDOWN {text}").into_bytes()),
    }
}

/// Whether a request at a linearizable master waits for the end of a pause, because it needs a mark or a
/// deletion in the stream. A write also waits while the earlier ones are confirmed for a planned failover.
fn waits_for_stream(server: &Server<'_>, client: Place, command: &Command, args: Args<'_>) -> bool {
    let session = &server.control.clients[client];
    !session.is_peer()
        && server.control.scripts.run.is_none()
        && (server.data.now_ms < server.control.views.drains_until_ms && writes_now(session, command)
            || runs_any(session, command, args, |command, args| {
                server.control.replication.awaits_successor() || server.meets_undeleted_key(command, args)
            }))
}

/// Checks that the splits of a linearizable shard are ready for a command with which an operator moves a slot.
fn check_splits(server: &mut Server<'_>, client: Place, command: &'static Command, args: Args<'_>) -> Check {
    let session = &server.control.clients[client];
    if session.repeats || !runs_any(session, command, args, |command, _| command.moves_slot()) {
        return Continue(());
    }
    match server.with_cluster(|cluster, server| cluster.split_step(server, client, command, args)) {
        Some(Ok(Some(until_ms))) => wait(Reason::Split { until_ms }),
        Some(Err(text)) => refuse(command, text.into_bytes()),
        _ => Continue(()),
    }
}

/// Returns what a command waits for with which an operator moves a slot or changes a role, or its error.
fn step_of_move(
    server: &mut Server<'_>,
    client: Place,
    command: &Command,
    args: Args<'_>,
) -> Result<Option<Reason>, &'static str> {
    if command.has(Flag::IsSetSlot) {
        match waits_for_epochs(server, client, args) {
            true => Ok(Some(Reason::Epochs)),
            false => server.set_slot_step(client, args),
        }
    } else if command.changes_role() {
        let waits = !server.control.clients[client].repeats && waits_for_epochs(server, client, args);
        Ok(waits.then_some(Reason::Epochs))
    } else if command.has(Flag::IsMigrate) && !server.control.imports_are_confirmed() {
        Ok(Some(Reason::Imports))
    } else if let Some(slot) = migrated_slot(&server.control.clients[client], command, args) {
        server.migrate_step(client, slot)
    } else if command.has(Flag::IsMigrate)
        || command.has(Flag::IsExec)
        || server.control.clients[client].multi.is_some()
    {
        Ok(None)
    } else {
        let number = parse_i64(&args[2]).and_then(|number| u16::try_from(number).ok());
        let slot = number.filter(|&number| number < SLOTS && server.control.cluster_enabled()).map(Slot::new);
        match slot.filter(|&slot| server.data.dbs[0].slot_len(slot) == 0) {
            Some(slot) => server.empty_list_step(client, slot),
            None => Ok(None),
        }
    }
}

/// Whether a subcommand of CLUSTER waits for other nodes. In a transaction it waits before it is queued.
fn waits_for_epochs(server: &mut Server<'_>, client: Place, args: Args<'_>) -> bool {
    server.with_cluster(|cluster, server| cluster.awaits_epochs(server, client, args)) == Some(true)
}

/// Whether the stream of an import waits, because no write may run or its readers fall behind.
fn import_waits(server: &mut Server<'_>, client: Place) -> bool {
    let Some(job) = server.control.clients[client].inflow.as_ref().map(|inflow| inflow.job) else {
        return false;
    };
    server.writes_wait()
        || server.control.loading.is_some()
        || server.control.scripts.run.is_some()
        || server.control.replica_falls_behind(server.data.now_ms)
        || server.control.saves.journals.open.get(&job).is_some_and(|it| it.falls_behind())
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
fn wrong_arity(command: &Command) -> String {
    format!("wrong number of arguments for '{}' command", command.full_name)
}
