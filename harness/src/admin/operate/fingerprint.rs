//! Compares all data of two nodes by their dumps. A node whose cluster is down lets no client read.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::thread;
use std::time::{Duration, SystemTime};

use slotproof_node::data::EncodingLimits;
use slotproof_node::rdb::{Item, RdbReader};

use super::replace::digest::Reading;
use crate::admin::manager::{enter, failed};
use crate::admin::reshard::Access;

/// Keys and fields that expire within this time are left out, because only one dump may have them.
const EXPIRING: Duration = Duration::from_secs(10);
/// The memory that one value may take, in bytes.
const MAX_VALUE: usize = 1 << 30;

/// Whether two nodes have the same keys, values, expiries and functions.
pub(super) fn are_equal(addresses: [&str; 2], access: &Access) -> io::Result<bool> {
    let horizon = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + EXPIRING;
    let (horizon_ms, hasher) = (i64::try_from(horizon.as_millis()).unwrap_or(i64::MAX), RandomState::new());
    let read = |address| fingerprint(address, access, horizon_ms, &hasher);
    thread::scope(|scope| {
        let first = thread::Builder::new().spawn_scoped(scope, || read(addresses[0]))?;
        let second = read(addresses[1]);
        Ok(first.join().map_err(|_| failed("a dump was not read"))?? == second?)
    })
}

/// Returns a sum of hashes, which does not depend on the order of keys or elements.
fn fingerprint(address: &str, access: &Access, horizon_ms: i64, hasher: &RandomState) -> io::Result<u64> {
    let mut reader = RdbReader::new(EncodingLimits::default(), true).with_max_value(MAX_VALUE);
    let (mut sum, mut is_whole) = (0u64, false);
    enter(address, access)?.dump(&mut |piece| {
        reader.feed(piece);
        while !is_whole && let Some(item) = reader.read_item().map_err(|bad| failed(bad.to_string()))? {
            match item {
                Item::Key { db, key, value, expiry, .. } if expiry.is_none_or(|at| at > horizon_ms) => {
                    let facts = Reading::lasting_facts((&value).into(), expiry, horizon_ms);
                    sum = facts.fold(sum, |sum, fact| sum.wrapping_add(hasher.hash_one((db, &key, fact))));
                }
                Item::Library { text } => sum = sum.wrapping_add(hasher.hash_one(text)),
                Item::End => is_whole = true,
                _ => {}
            }
        }
        Ok(())
    })?;
    is_whole.then_some(sum).ok_or_else(|| failed(format!("the dump of {address} ends too early")))
}
