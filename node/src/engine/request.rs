//! Says what a request would do if it ran now. EXEC stands for the commands of its transaction.

use slotproof_model::{RequestKind, Route, RouteTable, Slot, key_slot};

use super::{Command, Control, Data, Flag, Session};
use crate::resp::Args;

/// Returns which node serves the request.
#[inline]
pub(super) fn route(
    routes: &RouteTable,
    data: &Data,
    control: &Control,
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
            && first_slot(session, command, args).is_none_or(|slot| {
                routes.may_read_copy(slot, control.replication.copied(!db.is_empty()))
                    && !control.is_pinned(slot)
            }),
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

/// Returns the slot of the first key of a request, or of its transaction.
pub(super) fn first_slot(session: &Session, command: &Command, args: Args<'_>) -> Option<Slot> {
    let first = match &session.multi {
        Some(multi) if command.has(Flag::IsExec) => {
            multi.queue.iter().find_map(|(command, args)| command.keys(args.args()).next())
        }
        _ => command.keys(args).next(),
    };
    first.map(key_slot)
}

/// Returns the keys of a request, or of its transaction.
pub(super) fn all_keys(session: &Session, command: &Command, args: Args<'_>) -> Vec<Box<[u8]>> {
    match &session.multi {
        Some(multi) if command.has(Flag::IsExec) => {
            let queued = multi.queue.iter().filter(|(command, _)| !command.has(Flag::IsShardPubSub));
            queued.flat_map(|(command, args)| command.keys(args.args())).map(Into::into).collect()
        }
        _ => command.keys(args).map(Into::into).collect(),
    }
}

/// Whether a command may write or propagate something. One that is only queued changes nothing yet.
pub(super) fn writes_now(session: &Session, command: &Command) -> bool {
    let queued = session.multi.as_ref().is_some_and(|m| m.may_propagate && command.has(Flag::IsExec));
    let writes = command.has(Flag::Write) || command.has(Flag::MayPropagate) || queued;
    writes && (session.multi.is_none() || command.has(Flag::RunsInMulti))
}

/// Whether a command shows keys or their values. One that is only queued shows nothing yet.
pub(super) fn reads_now(session: &Session, command: &Command) -> bool {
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

/// Whether a command may use keys that it does not name.
pub(super) fn uses_any_slot(command: &Command, args: Args<'_>) -> bool {
    command.is_flush() || command.has(Flag::IsScript) && command.keys(args).next().is_none()
}

/// Whether a request runs a command that passes a test: its own, or one of its transaction.
pub(super) fn runs_any(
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
