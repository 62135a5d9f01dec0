//! Compares all keys of a master with those of its replica, while clients write.
//!
//! A key is read at the master, then at the replica when that has caught up, then at the master again. It
//! is equal if the replica had one of the two values. Other keys are tried again. Those that stay are read
//! while the master pauses its writes, and only then can a key count as different.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use slotproof_model::{SlotSet, key_slot};

use super::ReplaceOptions;
use super::digest::digests;
use super::follow::catch_up;
use crate::admin::client::Peer;
use crate::admin::manager::{Console, counted};
use crate::admin::readiness::key_name;
use crate::admin::{Error, Result, failed};

/// How often a key is tried again before writes are paused for it.
const RETRIES: usize = 4;
/// The number of undecided keys at which they are decided, before further keys are read.
const MAX_UNDECIDED: usize = 10_000;
/// The number of keys that are read during one pause.
const KEYS_OF_PAUSE: usize = 32;
/// How often the progress is printed.
const PROGRESS_PERIOD: Duration = Duration::from_secs(5);

/// The result of a comparison.
#[derive(Debug)]
pub(super) enum Compared {
    /// This number of keys was read, and all are equal.
    Equal(usize),
    /// The names of some keys that differ, as text.
    Different(String),
}

/// A master and its replica. The connections serve only the comparison, because it changes their state.
pub(super) struct Pair<'a> {
    pub(super) master: Peer,
    pub(super) replica: Peer,
    /// The slots of the master. Clients cannot read keys of other slots there.
    pub(super) slots: &'a SlotSet,
    pub(super) options: &'a ReplaceOptions,
}

impl Pair<'_> {
    /// Compares all databases.
    ///
    /// # Errors
    /// When a node does not answer or refuses a request, or a key cannot be read during one pause.
    pub(super) fn compare(&mut self, console: &mut dyn Console) -> Result<Compared> {
        self.replica.command(&["READONLY"])?;
        let mut databases = BTreeSet::new();
        for node in [&mut self.master, &mut self.replica] {
            // Without this, every key counts as used for eviction. Not every server has the command.
            node.call(&["CLIENT", "NO-TOUCH", "ON"])?;
            databases.extend(node.used_databases()?);
        }
        let mut count = 0;
        for database in databases {
            if database > 0 {
                self.master.command(&["SELECT", &database.to_string()])?;
                self.replica.command(&["SELECT", &database.to_string()])?;
            }
            let different = self.database(console, &mut count)?;
            if !different.is_empty() {
                let place = if database > 0 { format!(" in database {database}") } else { String::new() };
                return Ok(Compared::Different(names(&different) + &place));
            }
        }
        Ok(Compared::Equal(count))
    }

    /// Returns the first keys of the selected database that differ. Adds those that were read to `count`.
    fn database(&mut self, console: &mut dyn Console, count: &mut usize) -> Result<Vec<Vec<u8>>> {
        let (mut undecided, mut told) = (Vec::new(), Instant::now());
        for of_master in [true, false] {
            let mut cursor = None;
            while let Some(mut keys) =
                if of_master { &mut self.master } else { &mut self.replica }.scan(&mut cursor)?
            {
                keys.retain(|key| self.slots.contains(key_slot(key)));
                if of_master {
                    *count += keys.len();
                } else {
                    keys = self.missing_at_master(keys)?;
                }
                undecided.extend(self.not_equal(keys)?);
                if undecided.len() >= MAX_UNDECIDED {
                    let different = self.decide(console, std::mem::take(&mut undecided))?;
                    if !different.is_empty() {
                        return Ok(different);
                    }
                }
                if told.elapsed() >= PROGRESS_PERIOD {
                    console.status(format_args!("Compared {} so far.", counted(*count, "key")));
                    told = Instant::now();
                }
            }
        }
        self.decide(console, undecided)
    }

    fn missing_at_master(&mut self, keys: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>> {
        let types = self.master.types(&keys)?;
        let is_missing = |kind: &Option<String>| kind.as_deref().is_none_or(|kind| kind == "none");
        Ok(keys.into_iter().zip(types).filter(|(_, kind)| is_missing(kind)).map(|(key, _)| key).collect())
    }

    /// Returns the keys that are not shown to be equal.
    fn not_equal(&mut self, keys: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>> {
        if keys.is_empty() {
            return Ok(keys);
        }
        let before = digests(&mut self.master, &keys)?;
        catch_up(&mut self.master, &mut self.replica, self.options.plan.stall_time)?;
        let copies = digests(&mut self.replica, &keys)?;
        let differs = |copy: Option<u64>, original: Option<u64>| copy.is_none() || copy != original;
        let rest = keys.into_iter().zip(copies).zip(before).filter(|((_, copy), it)| differs(*copy, *it));
        let (keys, copies): (Vec<_>, Vec<_>) = rest.map(|(pair, _)| pair).unzip();
        let after = digests(&mut self.master, &keys)?;
        let rest = keys.into_iter().zip(copies).zip(after).filter(|((_, copy), it)| differs(*copy, *it));
        Ok(rest.map(|((key, _), _)| key).collect())
    }

    /// Returns the first of these keys that differ.
    fn decide(&mut self, console: &mut dyn Console, mut keys: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>> {
        for _ in 0..RETRIES {
            keys = self.not_equal(keys)?;
        }
        if !keys.is_empty() {
            console.say(format_args!(
                "{} pauses its writes for a moment, to compare {}.",
                self.master.address(),
                counted(keys.len(), "key")
            ));
        }
        for keys in keys.chunks(KEYS_OF_PAUSE) {
            let rest = self.while_paused(keys)?.unwrap_or_else(|| keys.to_vec());
            let mut different = Vec::new();
            // A key can also expire during a pause. So it has to differ in a second one.
            for key in rest {
                let again = self.while_paused(std::slice::from_ref(&key))?;
                different.extend(again.ok_or_else(|| self.too_slow(&key))?);
            }
            if !different.is_empty() {
                return Ok(different);
            }
        }
        Ok(Vec::new())
    }

    /// Like [`Self::not_equal`], while no client writes. Returns `None` if the pause was too short to tell.
    /// The master ends the pause by itself if this program is killed.
    fn while_paused(&mut self, keys: &[Vec<u8>]) -> Result<Option<Vec<Vec<u8>>>> {
        let (limit, begun) = (self.options.pause_time, Instant::now());
        self.master.command(&["CLIENT", "PAUSE", &limit.as_millis().to_string(), "WRITE"])?;
        let rest = self.not_equal(keys.to_vec());
        let in_time = begun.elapsed() < limit;
        // If the request is refused, the pause lasts its whole time.
        self.master.call(&["CLIENT", "UNPAUSE"])?;
        Ok(Some(rest?).filter(|rest| rest.is_empty() || in_time))
    }

    fn too_slow(&self, key: &[u8]) -> Error {
        failed(format!(
            "it is not known whether {} has the correct value of the key {}: it could not be read in a \
             pause of {:?}. --pause-time allows a longer pause, and --no-compare leaves the comparison out",
            self.replica.address(),
            names(&[key.to_vec()]),
            self.options.pause_time
        ))
    }
}

/// Returns the names of the first keys for a message.
fn names(keys: &[Vec<u8>]) -> String {
    keys.iter().take(KEYS_OF_PAUSE).map(|key| key_name(key)).collect::<Vec<_>>().join(", ")
}
