//! Finds keys that a node does not show.
//!
//! Redis 8.4 and later leaves the keys of a slot out of COUNTKEYSINSLOT, GETKEYSINSLOT and SCAN,
//! unless it owns or imports the slot (`clusterCanAccessKeysInSlot`, cluster.c). `INFO keyspace`
//! still counts them. So their number can be read, but their slots are only found by opening each
//! slot for a moment.

use std::collections::BTreeMap;

use slotproof_model::{Flags, NodeId, SLOTS, Slot};

use super::counted;
use crate::admin::client::Peer;
use crate::admin::client::info::{Info, refusal};
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// The number of slots that are opened and closed in one pipeline.
const BATCH: usize = 256;
/// How often keys are counted without a transaction, until their number stays the same meanwhile.
const ATTEMPTS: usize = 5;
/// Counts the keys of all slots in one step. Its arguments are the request for the total. It returns
/// what [`difference`] takes, with the sum in place of the counts.
const COUNT_SCRIPT: &str = "local shown, total = 0, redis.call(unpack(ARGV)) \
    for slot = 0, 16383 do shown = shown + redis.call('CLUSTER', 'COUNTKEYSINSLOT', slot) end \
    return {redis.call('CLUSTER', 'INFO'), total, shown, total}";

impl Peer {
    /// Returns the number of keys that the node holds and does not show. Nothing is changed.
    ///
    /// # Errors
    /// When the node does not answer, or the number cannot be found out. A node that takes part in an
    /// atomic migration gives [`Error::DuringJob`].
    pub(crate) fn hidden_keys(&mut self) -> Result<usize> {
        let reading = Reading::take_sections(self, &[])?;
        self.hidden_keys_given(&reading)
    }

    /// Like [`Self::hidden_keys`], with the node's reading. If it has refused INFO, it may be any
    /// server, and DBSIZE counts all keys of a master.
    pub(crate) fn hidden_keys_given(&mut self, reading: &Reading) -> Result<usize> {
        let info = reading.info.as_ref().ok();
        if self.shows_no_keys {
            return Ok(info.map_or(0, Info::keys));
        }
        let (may_hide, total) = match info {
            Some(info) => (info.hides_keys() && info.keys() > 0, &Info::request(&["keyspace"])[..]),
            None => (self.count(&["DBSIZE"])? > 0, &["DBSIZE"][..]),
        };
        if !may_hide {
            return Ok(0);
        }
        let address = self.address();
        let unknown =
            |why: Error| why.reworded(|why| format!("it is not known whether {address} hides keys: {why}"));
        if let Value::Array(replies) = self.call(&[&["EVAL_RO", COUNT_SCRIPT, "0"], total].concat())?
            && let Some(hidden) = difference(&replies).map_err(unknown)?
        {
            return Ok(hidden);
        }
        // A transaction of all requests takes about 5 MB, for which a full node would evict keys.
        let never_evicts = reading.says("maxmemory", "0");
        let mut requests = vec![owned(&["CLUSTER", "INFO"]), owned(total)];
        requests.extend((0..SLOTS).map(|slot| owned(&["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()])));
        requests.push(owned(total));
        for _ in 0..ATTEMPTS {
            let replies = self.call_at_once(&requests, never_evicts)?;
            if let Some(hidden) = difference(&replies).map_err(unknown)? {
                return Ok(hidden);
            }
        }
        Err(unknown(failed("it refuses EVAL_RO, and clients change its keys while they are counted")))
    }

    /// Sends requests in a transaction, if the node has room for it and allows it. Otherwise they are
    /// sent in short pipelines.
    fn call_at_once(&mut self, requests: &[Vec<String>], has_room: bool) -> Result<Vec<Value>> {
        if has_room && matches!(self.call(&["MULTI"])?, Value::Status(_)) {
            self.call_all(requests)?;
            if let Value::Array(replies) = self.call(&["EXEC"])? {
                return Ok(replies);
            }
        }
        let mut replies = Vec::with_capacity(requests.len());
        for batch in requests.chunks(BATCH) {
            replies.extend(self.call_all(batch)?);
        }
        Ok(replies)
    }

    /// Returns the slots of the keys that a master hides, with the number of keys. Each slot that is
    /// not its own is opened, counted and closed in one pipeline. The owner sends no client there.
    pub(super) fn locate_hidden_keys(&mut self) -> Result<BTreeMap<u16, usize>> {
        let (hidden, mut found) = (self.hidden_keys()?, BTreeMap::new());
        if hidden == 0 {
            return Ok(found);
        }
        let seen = self.view()?.saved;
        let is_own = |slot| seen.nodes.iter().any(|n| n.id == seen.me && n.slots.contains(slot));
        let other = seen.nodes.iter().find(|n| n.id != seen.me && n.flags.any(Flags::MASTER));
        let source = other.map_or(seen.me, |n| n.id);
        let closed = (0..SLOTS).map(Slot::new).filter(|s| !is_own(*s) && !seen.importing.contains_key(s));
        // STABLE also removes the mark of a slot that the node has lost while it was migrating. So such
        // slots come last, and only if keys are still missing.
        let (marked, plain): (Vec<Slot>, Vec<Slot>) = closed.partition(|s| seen.migrating.contains_key(s));
        let sum = |found: &BTreeMap<u16, usize>| found.values().fold(0usize, |a, b| a.saturating_add(*b));
        for batch in plain.chunks(BATCH).chain(marked.chunks(1)) {
            found.extend(self.count_while_open(batch, &source)?);
            if sum(&found) >= hidden {
                return Ok(found);
            }
        }
        // Keys may have expired meanwhile.
        match self.hidden_keys()?.saturating_sub(sum(&found)) {
            0 => Ok(found),
            n => Err(failed(format!(
                "{} hides {} in slots that were not found",
                self.address(),
                counted(n, "key")
            ))),
        }
    }

    fn count_while_open(&mut self, slots: &[Slot], source: &NodeId) -> Result<Vec<(u16, usize)>> {
        let steps = |slot: &Slot| {
            let slot = slot.to_string();
            [
                owned(&["CLUSTER", "SETSLOT", &slot, "IMPORTING", source.as_str()]),
                owned(&["CLUSTER", "COUNTKEYSINSLOT", &slot]),
                owned(&["CLUSTER", "SETSLOT", &slot, "STABLE"]),
            ]
        };
        let requests: Vec<Vec<String>> = slots.iter().flat_map(steps).collect();
        let replies = self.call_all(&requests)?;
        let mut found = Vec::new();
        for (n, (words, reply)) in requests.iter().zip(&replies).enumerate() {
            match (n % 3, reply) {
                (0 | 2, Value::Status(_)) | (1, Value::Int(0)) => {}
                (1, Value::Int(keys @ 1..)) => {
                    found.push((slots[n / 3].into(), usize::try_from(*keys).unwrap_or(usize::MAX)));
                }
                _ => return Err(self.unexpected(words, reply)),
            }
        }
        Ok(found)
    }
}

fn owned(words: &[&str]) -> Vec<String> {
    words.iter().map(ToString::to_string).collect()
}

/// Returns by how many keys the total exceeds the counts of all slots. The replies are CLUSTER INFO,
/// the total, the counts, and the total again. Returns `None` if the total has changed in between.
fn difference(replies: &[Value]) -> Result<Option<usize>> {
    let [cluster, before, counts @ .., after] = replies else { return Err(failed("replies are missing")) };
    let number = |reply: &Value| match reply {
        Value::Int(n @ 0..) => Ok(usize::try_from(*n).unwrap_or(usize::MAX)),
        Value::Bulk(_) => Info::of(reply).map(|info| info.keys()).map_err(failed),
        other => Err(failed(refusal(other))),
    };
    let total = number(before)?;
    if total != number(after)? {
        return Ok(None);
    }
    let hidden =
        counts.iter().try_fold(total, |left, reply| number(reply).map(|n| left.saturating_sub(n)))?;
    let cluster = Info::of(cluster).map_err(failed)?;
    let is_on = |name| cluster.field(name).is_some_and(|value| value != "0");
    let signs = ["cluster_slot_migration_active_tasks", "cluster_slot_migration_active_trim_running"];
    if hidden > 0 && signs.into_iter().any(is_on) {
        let text = "CLUSTER MIGRATION is moving slots, and hides their keys until it ends";
        return Err(Error::DuringJob(text.into()));
    }
    Ok(Some(hidden))
}
