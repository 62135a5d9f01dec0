//! Records the changes of a key by one client, and judges the value that is found at the end.

use std::io;

use crate::admin::resp::{Connection, Value};
use crate::lab::client::{Answer, Client};
use crate::lab::history::What;
use crate::lab::load::value_of;

pub(super) const VALUE_BYTES: usize = 100;
/// How long the client waits for a replica, in milliseconds.
const CONFIRM_LIMIT_MS: &str = "50";

/// Waits until a replica has all writes of this connection.
pub(super) fn confirm(master: &mut Connection) -> io::Result<()> {
    match master.ask(&["WAIT", "1", "9000"])? {
        Value::Int(1..) => Ok(()),
        _ => Err(io::Error::other("a replica does not confirm the first writes")),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reply {
    Missing,
    Acknowledged,
    /// A replica has confirmed the change.
    Confirmed,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    deletes: bool,
    pub(super) reply: Reply,
}

impl Change {
    /// Returns this change as one that a copy of the key may have or lack.
    pub(super) fn optional(self) -> Self {
        Self { reply: Reply::Missing, ..self }
    }
}

/// The write with which each key begins.
pub(super) const FIRST: Change = Change { deletes: false, reply: Reply::Confirmed };

/// What can be wrong with a key at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    /// It is missing, or older than its last confirmed write.
    Lost,
    /// It has a value from before its confirmed deletion.
    Back,
    /// It lacks a change that only a master had acknowledged.
    Unconfirmed,
    /// A client gets an error, or redirections without end.
    Unreadable,
    /// It has a value that no client has written.
    OtherValue,
    /// It has lost its expiry, or has got another one.
    OtherExpiry,
}

/// Overwrites or deletes the key with this number and name, and records the reply.
pub(super) fn change(
    changes: &mut Vec<Change>,
    client: &mut Client,
    key: u32,
    name: &[u8],
    may_delete: bool,
) {
    // A change without a reply may still be executed, so none follows it.
    let Some(last) = changes.last().filter(|last| last.reply != Reply::Missing) else { return };
    let deletes = may_delete && !last.deletes;
    let value = value_of(key, changes.len() as u32, VALUE_BYTES);
    let words: &[&[u8]] = if deletes { &[b"DEL", name] } else { &[b"SET", name, &value] };
    let reply = match client.call(name, words) {
        // If no node answers, the next change asks again.
        Answer::Refused(_) => return drop(client.refresh()),
        Answer::Unknown(_) => Reply::Missing,
        // A deletion that finds no key is not sent to replicas.
        Answer::Done(Value::Int(0)) => Reply::Acknowledged,
        Answer::Done(_) => match client.call_there(&["WAIT", "1", CONFIRM_LIMIT_MS]) {
            Ok(Value::Int(1..)) => Reply::Confirmed,
            _ => Reply::Acknowledged,
        },
    };
    changes.push(Change { deletes, reply });
}

pub(super) fn harm(changes: &[Change], found: What) -> Option<Harm> {
    // The latest change that explains what was found.
    let shown = match found {
        What::Read(Some(number)) => Some(number as usize).filter(|at| *at < changes.len()),
        What::Read(None) => changes.iter().rposition(|it| it.deletes),
        _ => None,
    };
    let missed = &changes[shown.map_or(0, |at| at + 1)..];
    match missed.iter().rfind(|it| it.reply == Reply::Confirmed) {
        Some(confirmed) => Some(if confirmed.deletes { Harm::Back } else { Harm::Lost }),
        None => missed.iter().any(|it| it.reply == Reply::Acknowledged).then_some(Harm::Unconfirmed),
    }
}

#[cfg(test)]
mod tests {
    use super::Reply::{Acknowledged, Confirmed, Missing};
    use super::*;

    #[test]
    fn a_key_is_judged_by_the_changes_that_it_lacks() {
        let (set, del) = (|reply| Change { deletes: false, reply }, |reply| Change { deletes: true, reply });
        for (later, found, expected) in [
            (vec![], Some(0), None),
            (vec![], None, Some(Harm::Lost)),
            (vec![], Some(1), Some(Harm::Lost)),
            (vec![set(Confirmed)], Some(0), Some(Harm::Lost)),
            (vec![set(Acknowledged)], Some(0), Some(Harm::Unconfirmed)),
            (vec![set(Acknowledged)], None, Some(Harm::Lost)),
            (vec![del(Confirmed)], None, None),
            (vec![del(Confirmed), set(Acknowledged)], Some(0), Some(Harm::Back)),
            (vec![del(Confirmed), set(Confirmed)], None, Some(Harm::Lost)),
            (vec![del(Acknowledged)], Some(0), Some(Harm::Unconfirmed)),
            (vec![del(Missing)], Some(0), None),
            (vec![del(Missing)], None, None),
        ] {
            let changes = [vec![set(Confirmed)], later].concat();
            assert_eq!(harm(&changes, What::Read(found)), expected, "{found:?} after {changes:?}");
        }
    }
}
