//! Measures moves of keys from one node to another: with MIGRATE alone, and as a reshard of whole
//! slots.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use slotproof_model::key_slot;

use super::{Clock, Figure, Plan, Unit};
use crate::admin::reshard::reshard;
use crate::admin::resp::{Connection, Value};
use crate::lab::cluster::Cluster;

/// Keys in one MIGRATE.
const BATCH: usize = 100;
/// Bytes of a value.
const LENGTH: usize = 64;

/// Fills slots of the first node, and moves them to the second node: one large slot with MIGRATE
/// alone, the others with `reshard`.
pub(super) fn measure(pair: &Cluster, plan: &Plan, figures: &mut Vec<Figure>) -> io::Result<()> {
    let [source, target] = &pair.nodes[..] else { return Err(io::Error::other("two nodes are needed")) };
    let mut connection = source.connect()?;
    // The first node owns the lower half of the slots.
    let slots: Vec<u16> = (0..plan.slots.clamp(1, 8000)).collect();
    let tags = tags(slots.len() as u16 + 1);
    let alone = slots.len() as u16;
    let keys = u64::from(plan.keys_in_slot) * slots.len() as u64;
    for slot in &slots {
        fill(&mut connection, &tags[slot], u64::from(plan.keys_in_slot))?;
    }
    fill(&mut connection, &tags[&alone], keys)?;

    let (from, to) = (source.id()?, target.id()?);
    let slot = alone.to_string();
    target.ask(&format!("CLUSTER SETSLOT {slot} IMPORTING {from}"))?;
    source.ask(&format!("CLUSTER SETSLOT {slot} MIGRATING {to}"))?;
    let clock = Clock::start(&pair.nodes)?;
    let port = target.port.to_string();
    loop {
        let batch = connection.ask(&["CLUSTER", "GETKEYSINSLOT", &slot, &BATCH.to_string()])?;
        let Value::Array(batch) = batch else { return Err(io::Error::other(format!("keys are {batch:?}"))) };
        if batch.is_empty() {
            break;
        }
        let mut request: Vec<Vec<u8>> =
            ["MIGRATE", "127.0.0.1", &port, "", "0", "60000", "KEYS"].map(|word| word.into()).into();
        request.extend(
            batch.into_iter().filter_map(|key| if let Value::Bulk(key) = key { Some(key) } else { None }),
        );
        connection.ask(&request)?;
    }
    clock.stop()?.tell(&format!("MIGRATE, {BATCH} keys a call"), Unit::Keys, keys, figures);
    for node in [target, source] {
        node.ask(&format!("CLUSTER SETSLOT {slot} NODE {to}"))?;
    }

    let clock = Clock::start(&pair.nodes)?;
    let moved = reshard(&source.address(), None, &to, &slots, |_, _| {})?;
    let spent = clock.stop()?;
    if moved.keys as u64 != keys {
        return Err(io::Error::other(format!("{} keys moved, and there were {keys}", moved.keys)));
    }
    spent.tell(&format!("reshard, {} keys a slot", plan.keys_in_slot), Unit::Keys, keys, figures);
    Ok(())
}

/// Returns a hash tag for each slot below `slots`.
pub(crate) fn tags(slots: u16) -> BTreeMap<u16, String> {
    let mut tags = BTreeMap::new();
    for n in 0u32.. {
        let tag = n.to_string();
        let slot = u16::from(key_slot(tag.as_bytes()));
        if slot < slots {
            tags.entry(slot).or_insert(tag);
        }
        if tags.len() == usize::from(slots) {
            break;
        }
    }
    tags
}

/// Writes this number of keys with one hash tag.
pub(super) fn fill(connection: &mut Connection, tag: &str, keys: u64) -> io::Result<()> {
    let value = "v".repeat(LENGTH);
    connection.set_patience(Duration::from_secs(60))?;
    let numbers: Vec<u64> = (0..keys).collect();
    for some in numbers.chunks(1000) {
        some.iter().for_each(|n| connection.push(&["SET", &format!("{{{tag}}}:{n}"), &value]));
        connection.flush()?;
        for _ in some {
            connection.read()?.ok()?;
        }
    }
    Ok(())
}
