//! One partition, for the demo: a client stays with a master that the others replace.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::time::Duration;

use super::clients::{Client, tag_of};
use super::rig::{Rig, SHARDS, Shape};
use crate::admin::resp::Value;
use crate::lab::client::Answer;
use crate::lab::cluster::wait_for;

/// The client waits this long for a reply, and then tries again.
const PATIENCE: Duration = Duration::from_millis(200);
const WRITES_AT_ONCE: usize = 10;

/// Returns how many writes were acknowledged, and how many of them were lost.
///
/// # Errors
/// When a node does not start, or the cluster does not recover.
pub fn lost_in_partition(tool: &Path, is_on: bool) -> io::Result<(usize, usize)> {
    let rig = Rig::start(tool, Shape { is_on, ..Shape::of_defaults() })?;
    let (key, mut acknowledged, mut sent) = (tag_of(0), Vec::new(), 0);
    let mut write = |client: &mut Client| {
        (0..WRITES_AT_ONCE).all(|_| {
            sent += 1;
            let is_done = matches!(client.call(&[&["RPUSH", &key, &sent.to_string()]]), Answer::Done(_));
            acknowledged.extend(is_done.then(|| sent.to_string()));
            is_done
        })
    };
    let (master, witness) = (rig.shard_of(0, 1)?[0], SHARDS - 1);
    let mut client = Client::new(&rig, master, PATIENCE);
    wait_for("the first writes", || Ok(write(&mut client)))?;
    rig.network.isolate(&[master]);
    wait_for("a replica takes over", || {
        write(&mut client);
        Ok(rig.shard_of(0, witness)?[0] != master)
    })?;
    client.turn_to(witness);
    wait_for("the new master takes writes", || Ok(write(&mut client)))?;
    rig.network.heal(true);
    let Value::Array(items) = client.insist(&["LRANGE", &key, "0", "-1"])? else {
        return Err(io::Error::other("the list is gone"));
    };
    let kept = BTreeSet::from_iter(items.iter().filter_map(Value::text));
    Ok((acknowledged.len(), acknowledged.iter().filter(|it| !kept.contains(*it)).count()))
}
