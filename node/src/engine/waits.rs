//! Decides whether a request waits before it runs. Its connection passes it again when the wait is over.

use slotproof_model::pace::CRON_MS;
use slotproof_model::shard::commit::Delay;
use slotproof_model::{Slot, key_slot};

use super::{Blocked, Command, Flag, Place, Server, Session, Waiting};
use crate::resp::Args;

/// The error of a request whose [`Delay`] is over.
pub(super) const DELAYED: &str = "-TRYAGAIN This request has waited for too long, and has not run";

impl Server<'_> {
    /// Notes that a client's next request cannot run now. Returns when to look at it again, if its wait has a
    /// limit. The time of CLIENT PAUSE does not count, because that is meant to hold requests.
    pub(crate) fn note_delay(&mut self, client: Place) -> Option<i64> {
        let (now, is_limited) = (self.data.now_ms, self.control.commit.gate.has_view());
        let (paused_until, session) =
            (self.control.views.operator_pauses_until_ms, &mut self.control.clients[client]);
        if now < paused_until {
            session.delay = Delay::default();
            return is_limited.then_some(paused_until);
        }
        session.delay.begin(now, is_limited)
    }
}

/// Lets a request wait until a time, or else until its client is woken.
pub(super) fn delay(server: &mut Server<'_>, client: Place, until_ms: Option<i64>) {
    let until_ms = until_ms.into_iter().chain(server.note_delay(client)).min();
    server.control.clients[client].blocked = Some(Blocked { why: Waiting::Pause, until_ms });
}

/// Whether a command is refused after a [`Delay`]: it would use the data, or wait again.
pub(super) fn is_refused_late(server: &Server<'_>, client: Place, command: &Command) -> bool {
    let session = &server.control.clients[client];
    writes_now(session, command)
        || command.uses_data() && (session.multi.is_none() || command.has(Flag::IsExec))
        || server.control.pause.is_some_and(|pause| pause.all)
}

/// Lets a request wait for an answer of other nodes, which has its own time limit. That answer wakes the client.
/// Nothing does if they fall silent, so it looks again by itself.
pub(super) fn wait_briefly(server: &mut Server<'_>, client: Place) {
    let until_ms = Some(server.data.now_ms.saturating_add_unsigned(CRON_MS));
    server.control.clients[client].blocked = Some(Blocked { why: Waiting::Pause, until_ms });
}

/// Whether a command waits for the end of a pause.
pub(super) fn postpone(server: &mut Server<'_>, client: Place, command: &'static Command) -> bool {
    let Some(pause) = server.paused() else { return false };
    let holds_reads = server.control.replication.holds_reads;
    let session = &server.control.clients[client];
    let waits = !session.repeats
        && session.replica.is_none()
        && (pause.all || writes_now(session, command) || holds_reads && reads_now(session, command));
    if waits {
        delay(server, client, Some(pause.until_ms));
    }
    waits
}

/// Whether a request at a linearizable master waits for the end of a pause, because it needs a mark or a
/// deletion in the stream. A write also waits while the earlier ones are confirmed for a planned failover.
pub(super) fn waits_for_stream(
    server: &mut Server<'_>,
    client: Place,
    command: &Command,
    args: Args<'_>,
) -> bool {
    let session = &server.control.clients[client];
    let waits = !session.is_peer()
        && server.control.scripts.run.is_none()
        && (server.data.now_ms < server.control.views.drains_until_ms && writes_now(session, command)
            || runs_any(session, command, args, |command, args| {
                server.control.replication.awaits_successor() || server.meets_undeleted_key(command, args)
            }));
    if waits {
        delay(server, client, Some(server.data.now_ms.saturating_add_unsigned(CRON_MS)));
    }
    waits
}

/// Whether a command may write or propagate something. One that is only queued changes nothing yet.
pub(super) fn writes_now(session: &Session, command: &Command) -> bool {
    let queued = session.multi.as_ref().is_some_and(|m| m.may_propagate && command.has(Flag::IsExec));
    let writes = command.has(Flag::Write) || command.has(Flag::MayPropagate) || queued;
    writes && (session.multi.is_none() || command.has(Flag::RunsInMulti))
}

/// Whether a command shows keys or their values. One that is only queued shows nothing yet.
fn reads_now(session: &Session, command: &Command) -> bool {
    match &session.multi {
        Some(multi) => {
            command.has(Flag::IsExec) && multi.queue.iter().any(|(command, _)| command.reads_keys())
        }
        None => command.reads_keys(),
    }
}

/// Returns the slot of a MIGRATE that this request runs: its own, or one of its transaction.
pub(super) fn migrated_slot(session: &Session, command: &Command, args: Args<'_>) -> Option<Slot> {
    let slot_of = |command: &Command, args: Args<'_>| match command.has(Flag::IsMigrate) {
        true => command.keys(args).next().map(key_slot),
        false => None,
    };
    match &session.multi {
        Some(multi) if command.has(Flag::IsExec) => {
            multi.queue.iter().find_map(|(command, args)| slot_of(command, args.args()))
        }
        Some(_) => None,
        None => slot_of(command, args),
    }
}

/// Whether a write waits for a MIGRATE of its slot, which itself waits for a replica.
pub(super) fn waits_for_migrate(
    server: &mut Server<'_>,
    client: Place,
    command: &Command,
    args: Args<'_>,
) -> bool {
    let session = &server.control.clients[client];
    let is_client = !session.repeats && session.replica.is_none();
    if !is_client || migrated_slot(session, command, args).is_some() || !writes_now(session, command) {
        return false;
    }
    let until_ms = server.hold_for_migrate(|server, slot| {
        runs_any(&server.control.clients[client], command, args, |command, args| {
            uses_any_slot(command, args) || command.keys(args).next().map(key_slot) == Some(slot)
        })
    });
    if until_ms.is_some() {
        delay(server, client, until_ms);
    }
    until_ms.is_some()
}

/// Whether a command may use keys that it does not name.
fn uses_any_slot(command: &Command, args: Args<'_>) -> bool {
    command.is_flush() || command.has(Flag::IsScript) && command.keys(args).next().is_none()
}

/// Whether a request runs a command that passes a test: its own, or one of its transaction.
fn runs_any(
    session: &Session,
    command: &Command,
    args: Args<'_>,
    test: impl Fn(&Command, Args<'_>) -> bool,
) -> bool {
    match &session.multi {
        Some(multi) if command.has(Flag::IsExec) => {
            multi.queue.iter().any(|(command, args)| test(command, args.args()))
        }
        Some(_) => false,
        None => test(command, args),
    }
}

/// Whether a subcommand of CLUSTER waits for other nodes. In a transaction it waits before it is queued.
pub(super) fn waits_for_epochs(server: &mut Server<'_>, client: Place, args: Args<'_>) -> bool {
    let waits =
        server.with_cluster(|cluster, server| cluster.awaits_epochs(server, client, args)) == Some(true);
    if waits {
        wait_briefly(server, client);
    }
    waits
}

/// Whether a command waits because a job or a standstill pauses all writes, or because it may use a
/// held slot that it does not name.
#[inline]
pub(super) fn waits_for_job(
    server: &mut Server<'_>,
    client: Place,
    command: &Command,
    args: Args<'_>,
) -> bool {
    let is_paused = server.is_paused_for_job() || server.control.standstill.holds_writes;
    let holds = server.data.dbs[0].has_held_slots();
    if !is_paused && !holds {
        return false;
    }
    let session = &server.control.clients[client];
    let may_use_held = runs_any(session, command, args, uses_any_slot);
    let is_client = !session.repeats && session.replica.is_none();
    let waits = is_client && (holds && may_use_held || is_paused && writes_now(session, command));
    if waits {
        delay(server, client, None);
    }
    waits
}
