//! The keys of a round: a client changes them, and its record says what may be found at the end.

use std::io;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::admin::resp::{Connection, Value};
use crate::lab::bench::tags;
use crate::lab::client::{Answer, Client, Request};
use crate::lab::history::What;
use crate::lab::load::{seen, value_of};
use crate::lab::random::Random;

/// The slots from 0 to below this number have the keys, and move.
pub(super) const MOVED_SLOTS: u16 = 4;
/// The client changes one of this number of keys before the crash, and another one after it. So no
/// later write hides the loss of an earlier one. The number shares no factor with [`MOVED_SLOTS`].
const CHANGED_ONE_OF: u32 = 9;
const VALUE_BYTES: usize = 100;
/// The pause before each change, until the crash and after it.
const PAUSES: [Duration; 2] = [Duration::from_millis(4), Duration::from_millis(40)];
/// How long the client waits for a replica, in milliseconds.
const CONFIRM_LIMIT_MS: &str = "50";

static TAGS: LazyLock<Vec<String>> = LazyLock::new(|| tags(MOVED_SLOTS).into_values().collect());

fn name(key: u32) -> Vec<u8> {
    format!("{{{}}}{key}", TAGS[key as usize % TAGS.len()]).into_bytes()
}

/// Returns how many of these keys the client leaves alone until the crash.
pub(super) fn unchanged(keys: u32) -> u32 {
    keys - keys / CHANGED_ONE_OF
}

/// Waits until a replica has all writes of this connection.
pub(super) fn confirm(master: &mut Connection) -> io::Result<()> {
    match master.ask(&["WAIT", "1", "9000"])? {
        Value::Int(1..) => Ok(()),
        _ => Err(io::Error::other("a replica does not confirm the first writes")),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reply {
    Missing,
    Acknowledged,
    /// A replica has confirmed the change.
    Confirmed,
}

#[derive(Clone, Copy, Debug)]
struct Change {
    deletes: bool,
    reply: Reply,
}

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
}

/// What a round tells its client.
#[derive(Default)]
pub(super) struct Signals {
    pub(super) has_crashed: AtomicBool,
    pub(super) is_over: AtomicBool,
}

/// The changes of each key. A value names its position among them.
pub(super) struct Keys(Vec<Vec<Change>>);

impl Keys {
    /// Writes each key, and waits until the replica has them all.
    pub(super) fn fill(source: &mut Connection, keys: u32) -> io::Result<Self> {
        for key in 0..keys {
            source.push(&[&b"SET"[..], &name(key), &value_of(key, 0, VALUE_BYTES)]);
        }
        source.flush()?;
        (0..keys).try_for_each(|_| source.read()?.ok().map(drop))?;
        confirm(source)?;
        Ok(Self(vec![vec![Change { deletes: false, reply: Reply::Confirmed }]; keys as usize]))
    }

    /// Overwrites and deletes keys until the round is over.
    pub(super) fn change(&mut self, mut client: Client, mut random: Random, signals: &Signals) {
        while !signals.is_over.load(Ordering::Relaxed) {
            let has_crashed = signals.has_crashed.load(Ordering::Relaxed);
            let group = random.below(self.0.len() as u64 / u64::from(CHANGED_ONE_OF)) as u32;
            let key = group * CHANGED_ONE_OF + u32::from(has_crashed);
            self.change_one(&mut client, key, random.below(3) == 0);
            std::thread::sleep(PAUSES[usize::from(has_crashed)]);
        }
    }

    fn change_one(&mut self, client: &mut Client, key: u32, may_delete: bool) {
        let (changes, name) = (&mut self.0[key as usize], name(key));
        // A change without a reply may still be executed, so none follows it.
        let Some(last) = changes.last().filter(|last| last.reply != Reply::Missing) else { return };
        let deletes = may_delete && !last.deletes;
        let value = value_of(key, changes.len() as u32, VALUE_BYTES);
        let words: &[&[u8]] = if deletes { &[b"DEL", &name] } else { &[b"SET", &name, &value] };
        let reply = match client.call(&name, words) {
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

    /// Returns the number of the client's changes that were acknowledged, and of those confirmed.
    pub(super) fn changes(&self) -> [usize; 2] {
        let all = || self.0.iter().flat_map(|changes| &changes[1..]);
        [Reply::Acknowledged, Reply::Confirmed].map(|least| all().filter(|it| it.reply >= least).count())
    }

    /// Reads all keys. Returns each harm, with a line about its key.
    pub(super) fn check(&self, nodes: &[String]) -> io::Result<Vec<(Harm, String)>> {
        let get = |key| (name(key), vec![b"GET".to_vec(), name(key)]);
        let requests: Vec<Request> = (0..self.0.len() as u32).map(get).collect();
        let replies: Vec<io::Result<Value>> = match Client::new(nodes)?.pipeline(&requests) {
            Ok(values) => values.into_iter().map(Ok).collect(),
            // A pipeline follows no redirection.
            Err(_) => {
                let mut client = Client::new(nodes)?.impatient();
                requests.iter().map(|(name, words)| client.call(name, words).done()).collect()
            }
        };
        let harms = (0..).zip(&self.0).zip(replies).filter_map(|((key, changes), reply)| {
            let found = reply.map(|value| seen(key, &value));
            let harm = found.as_ref().map_or(Some(Harm::Unreadable), |found| harm(changes, *found))?;
            Some((harm, format!("{harm:?}: {} is {found:?} after {changes:?}", name(key).escape_ascii())))
        });
        Ok(harms.collect())
    }
}

fn harm(changes: &[Change], found: What) -> Option<Harm> {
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
