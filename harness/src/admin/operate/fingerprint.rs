//! Compares all data of two nodes by their dumps. A node whose cluster is down lets no client read.
//!
//! A replica without a link sends no dump. It is allowed to answer reads for the time of the comparison.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::thread;
use std::time::{Duration, SystemTime};

use slotproof_node::data::EncodingLimits;
use slotproof_node::rdb::{Item, RdbReader};

use super::replace::digest::{Reading, read_keys};
use crate::admin::client::info::directive;
use crate::admin::client::{Access, Peer};
use crate::admin::observe::{self, Link};
use crate::admin::{Result, failed};

/// Keys and fields that expire within this time are left out, because only one dump may have them.
const EXPIRING: Duration = Duration::from_secs(10);
/// The memory that one value may take, in bytes.
const MAX_VALUE: usize = 1 << 30;
const READS_WHEN_DOWN: &str = "cluster-allow-reads-when-down";

/// Whether two nodes have the same keys, values and expiries. If both send a dump, functions count too.
pub(super) fn are_equal(addresses: [&str; 2], access: &Access) -> Result<bool> {
    for [one, other] in [addresses, [addresses[1], addresses[0]]] {
        let link = observe::Reading::of_info(&mut Peer::at(one, access)?)?.link();
        if link.is_some_and(|link| link != Link::Up) {
            return with_reads(one, access, |replica| has_equal_keys(replica, other, access));
        }
    }
    let (horizon_ms, hasher) = (horizon_ms(), RandomState::new());
    let read = |address| fingerprint(address, access, horizon_ms, &hasher);
    thread::scope(|scope| {
        let first = thread::Builder::new().spawn_scoped(scope, || read(addresses[0]))?;
        let second = read(addresses[1]);
        Ok(first.join().map_err(|_| failed("a dump was not read"))?? == second?)
    })
}

/// Returns the Unix time in milliseconds that a key has to outlive to be compared.
pub(crate) fn horizon_ms() -> i64 {
    let horizon = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + EXPIRING;
    i64::try_from(horizon.as_millis()).unwrap_or(i64::MAX)
}

/// Returns the hash of an item of a dump. The sum of all does not depend on the order of keys or elements.
pub(crate) fn hash_of(item: &Item, horizon_ms: i64, hasher: &RandomState) -> u64 {
    match item {
        Item::Key { db, key, value, expiry, .. } if expiry.is_none_or(|at| at > horizon_ms) => {
            let facts = Reading::lasting_facts(value.into(), *expiry, horizon_ms);
            facts.fold(0, |sum, fact| sum.wrapping_add(hasher.hash_one((db, key, fact))))
        }
        Item::Library { text } => hasher.hash_one(text),
        _ => 0,
    }
}

fn fingerprint(address: &str, access: &Access, horizon_ms: i64, hasher: &RandomState) -> Result<u64> {
    let mut sum = 0u64;
    visit_dump(address, access, &mut |items| {
        sum = items.iter().fold(sum, |sum, item| sum.wrapping_add(hash_of(item, horizon_ms, hasher)));
        Ok(())
    })?;
    Ok(sum)
}

/// Lets a replica answer the reads of `work`, also while its cluster is down.
fn with_reads(address: &str, access: &Access, work: impl FnOnce(&mut Peer) -> Result<bool>) -> Result<bool> {
    let set = |value| Peer::at(address, access)?.command(&["CONFIG", "SET", READS_WHEN_DOWN, value]);
    let mut replica = Peer::at(address, access)?;
    replica.command(&["READONLY"])?;
    // Without CONFIG, the reads still work while the replica does not know that the cluster is down.
    let is_set = directive(&mut replica, READS_WHEN_DOWN)?.is_ok_and(|it| it == "no") && set("yes").is_ok();
    let ended = work(&mut replica);
    if is_set { set("no").and(ended) } else { ended }
}

/// Whether a replica has the keys of another node's dump, and no others.
fn has_equal_keys(replica: &mut Peer, other: &str, access: &Access) -> Result<bool> {
    let (mut names, hasher, mut is_equal) = (HashSet::new(), RandomState::new(), true);
    visit_dump(other, access, &mut |items| {
        let entries = Vec::from_iter(items.iter().filter_map(|item| match item {
            Item::Key { db, key, value, expiry, .. } => Some((*db as u32, key, value, *expiry)),
            _ => None,
        }));
        for entries in entries.chunk_by(|a, b| a.0 == b.0).filter(|_| is_equal).collect::<Vec<_>>() {
            let (database, keys) = (entries[0].0, Vec::from_iter(entries.iter().map(|it| it.1)));
            names.extend(keys.iter().map(|key| hasher.hash_one((database, key))));
            let readings = replica.in_database(database, |peer| read_keys(peer, &keys))?;
            let horizon_ms = horizon_ms();
            is_equal &= entries.iter().zip(readings).all(|((.., value, expiry), reading)| {
                expiry.is_some_and(|at| at <= horizon_ms)
                    || reading.is_of((*value).into(), *expiry, horizon_ms)
            });
        }
        Ok(())
    })?;
    // SCAN leaves out the keys that have expired, which only a master deletes.
    for database in replica.used_databases()? {
        replica.in_database(database, |peer| {
            let mut cursor = None;
            while is_equal && let Some(keys) = peer.scan(&mut cursor)? {
                is_equal = keys.iter().all(|key| names.contains(&hasher.hash_one((database, key))));
            }
            Ok(())
        })?;
    }
    Ok(is_equal)
}

/// Visits the items of a node's dump, as many at a time as have arrived.
fn visit_dump(address: &str, access: &Access, visit: &mut dyn FnMut(&[Item]) -> Result<()>) -> Result<()> {
    let mut reader = RdbReader::new(EncodingLimits::default(), true).with_max_value(MAX_VALUE);
    let (mut peer, mut is_whole) = (Peer::at(address, access)?, false);
    announce_version(&mut peer)?;
    peer.dump(&mut |piece| {
        reader.feed(piece);
        let mut items = Vec::new();
        while !is_whole && let Some(item) = reader.read_item().map_err(|bad| failed(bad.to_string()))? {
            is_whole = matches!(item, Item::End);
            items.push(item);
        }
        Ok(visit(&items)?)
    })?;
    is_whole.then_some(()).ok_or_else(|| failed(format!("the dump of {address} ends too early")))
}

/// Prepares SYNC. To a replica of an unknown version Valkey sends a format that has no expiring fields.
pub(crate) fn announce_version(peer: &mut Peer) -> Result<()> {
    if let Some(version) = observe::Reading::of_info(peer)?.field("valkey_version") {
        peer.call(&["REPLCONF", "version", version])?;
    }
    Ok(())
}
