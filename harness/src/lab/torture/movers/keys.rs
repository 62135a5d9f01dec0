//! The keys of a round: a client changes them, and its record says what may be found at the end.

use std::io;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::admin::resp::{Connection, Value};
use crate::lab::bench::tags;
use crate::lab::client::{Client, Request};
use crate::lab::load::{seen, value_of};
use crate::lab::random::Random;
use crate::lab::torture::changes::{Change, FIRST, Harm, Reply, VALUE_BYTES, change, confirm, harm};

/// The slots from 0 to below this number have the keys, and move.
pub(super) const MOVED_SLOTS: u16 = 4;
/// The client changes one of this number of keys before the crash, and another one after it. So no
/// later write hides the loss of an earlier one. The number shares no factor with [`MOVED_SLOTS`].
const CHANGED_ONE_OF: u32 = 9;
/// The pause before each change, until the crash and after it.
const PAUSES: [Duration; 2] = [Duration::from_millis(4), Duration::from_millis(40)];

static TAGS: LazyLock<Vec<String>> = LazyLock::new(|| tags(MOVED_SLOTS).into_values().collect());

fn name(key: u32) -> Vec<u8> {
    format!("{{{}}}{key}", TAGS[key as usize % TAGS.len()]).into_bytes()
}

/// Returns how many of these keys the client leaves alone until the crash.
pub(super) fn unchanged(keys: u32) -> u32 {
    keys - keys / CHANGED_ONE_OF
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
        Ok(Self(vec![vec![FIRST]; keys as usize]))
    }

    /// Overwrites and deletes keys until the round is over.
    pub(super) fn change(&mut self, mut client: Client, mut random: Random, signals: &Signals) {
        while !signals.is_over.load(Ordering::Relaxed) {
            let has_crashed = signals.has_crashed.load(Ordering::Relaxed);
            let group = random.below(self.0.len() as u64 / u64::from(CHANGED_ONE_OF)) as u32;
            let key = group * CHANGED_ONE_OF + u32::from(has_crashed);
            change(&mut self.0[key as usize], &mut client, key, &name(key), random.below(3) == 0);
            std::thread::sleep(PAUSES[usize::from(has_crashed)]);
        }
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
