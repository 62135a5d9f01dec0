//! `restore`: checks a backup and a cluster, writes the keys to their owners, and reads them back.
//!
//! A run stores nothing about itself. The next one goes on if all keys of the cluster are as in the backup.

use std::path::Path;
use std::time::Duration;

use slotproof_model::{NodeId, SLOTS, key_slot};

use super::compare::{Compared, compare};
use super::contents::Contents;
use super::layout::Layout;
use super::target::{Master, Target};
use super::write::{for_drafts, write};
use crate::admin::client::{Access, Peer};
use crate::admin::manager::choose::existing;
use crate::admin::manager::shell::quote;
use crate::admin::manager::{Console, Member, Survey, counted};
use crate::admin::observe::Reading;
use crate::admin::operate::{change, synchronise};
use crate::admin::readiness::Needs;
use crate::admin::{Result, failed};

/// How long a replica may make no progress.
const STALL_TIME: Duration = Duration::from_secs(300);

/// The options of [`restore`]. Begin with the default, and set fields.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Whether the keys that a file has of another master's slots are left out, even if no other file has them.
    pub skip_misplaced: bool,
    /// Whether such keys are restored if no other file has them. Clients may have deleted them.
    pub take_misplaced: bool,
    /// Whether streams are restored without the messages that they remember of idempotent producers.
    pub skip_producers: bool,
    /// The slots to restore, such as those of a lost shard. Other slots may have keys and clients.
    pub slots: Option<Vec<u16>>,
    /// Whether the restored slots may have keys and clients too. Their keys stay as they are, and a key
    /// that clients have deleted since the backup comes back.
    pub keep_existing: bool,
    /// Whether only the append-only files in a directory are restored, or only its dumps. By default a
    /// server's append-only files count, unless its dump is known to be newer.
    pub appendonly: Option<bool>,
}

/// Fills an empty cluster of any size from a directory of [`backup`](super::backup) or of
/// `redis-cli --cluster backup`, or from plain or gzipped copies of the servers' data files. It verifies
/// each key, and also finishes an interrupted run.
///
/// # Errors
/// Before any change: when a file is missing or damaged, or the cluster has other keys or cannot hold
/// these. Later: when a node fails, or does not have the keys in the end. Also with a
/// `doubt` if the files may have further data, or a check could not be made.
pub fn restore(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    directory: &Path,
    options: &RestoreOptions,
) -> Result<()> {
    let unchanged = |e| failed(format!("nothing was changed: {e}"));
    let only = options.slots.as_deref().map(existing).transpose()?;
    let contents = Contents::check(console, directory, only, options).map_err(unchanged)?;
    change(console, |console, run| {
        Survey::take(entry, access)
            .and_then(|first| run.begin_with_all(console, &first))
            .map_err(unchanged)?;
        let (mut survey, layout) = Layout::at_rest(entry, access).map_err(unchanged)?;
        let is_restored = |master: &&Member| master.slots.iter().any(|slot| contents.slots.contains(slot));
        let nodes = match options.slots {
            Some(_) => Vec::from_iter(survey.masters().filter(is_restored).map(|master| master.id)),
            None => survey.addresses().into_keys().collect(),
        };
        run.narrow_to(console, &survey, &nodes).map_err(unchanged)?;
        Needs::of_restore(&survey, &nodes).require(&mut survey).map_err(unchanged)?;
        run.receivers.extend(&nodes);
        let mut target = Target::open(&mut survey, &contents).map_err(unchanged)?;
        let may_have_drafts = options.keep_existing
            || has_no_other_keys(console, entry, &contents, &mut target).map_err(unchanged)?;

        let unfinished = |e| {
            failed(format!(
                "the restore is not complete: {e}\nRemove the cause, and run the same command again"
            ))
        };
        if may_have_drafts {
            target.sum(|master| for_drafts(master, "UNLINK")).map_err(unfinished)?;
        }
        let found =
            fill(console, &survey, &contents, &mut target, options.keep_existing).map_err(unfinished)?;
        layout.is_unchanged(&survey).map_err(unfinished)?;
        run.doubts.extend(contents.doubts.iter().cloned());
        for absent in &survey.absent {
            let mut masters = survey.members.iter().filter_map(|it| it.seen(&absent.id)?.master);
            if masters.any(|id| target.masters.iter().any(|master| master.id == id)) {
                run.doubts.push(format!("A replica has not got the keys: {}.", absent.why));
            }
        }
        if found.expired > 0 {
            console.say(format_args!("Expired since the backup: {}.", counted(found.expired, "key")));
        }
        for (keys, fate) in
            [(found.different, "have another value, which stays"), (found.missing, "were deleted meanwhile")]
        {
            if keys > 0 {
                console.warn(format_args!("Keys of the backup that {fate}: {keys}."));
            }
        }
        let (keys, masters) = (counted(found.equal, "key"), counted(target.masters.len(), "master"));
        if !run.doubts.is_empty() {
            console.say(format_args!("Restored {keys} at {masters}."));
        }
        Ok(format!("Restored and verified {keys} at {masters}."))
    })
}

/// Fails if the cluster has keys that the backup lacks. Returns whether it may have drafts.
fn has_no_other_keys(
    console: &mut dyn Console,
    entry: &str,
    contents: &Contents<'_>,
    target: &mut Target,
) -> Result<bool> {
    let is_whole = contents.slots.len() == usize::from(SLOTS);
    let size = |master: &mut Master| match is_whole {
        true => master.peer.count(&["DBSIZE"]),
        false => {
            Ok(master.peer.keys_in_database(&master.slots)?.into_values().fold(0, usize::saturating_add))
        }
    };
    let present = target.sum(size)?;
    if present == 0 {
        return Ok(false);
    }
    let advice = match is_whole {
        true => format!(
            "A restore needs an empty cluster. This deletes all its keys: slotproof cluster call --only-masters {} FLUSHALL",
            quote(entry)
        ),
        false => "Check that these are the lost slots. With --keep-existing their keys stay, and only the missing ones \
                  are restored, also those that clients have deleted"
            .into(),
    };
    let equal =
        compare(console, "Comparing the keys that the cluster has", contents, target, Some(&advice))?.equal;
    if present == equal {
        return Ok(false);
    }
    let known = equal + target.sum(|master| for_drafts(master, "EXISTS"))?;
    if target.sum(size)? <= known {
        return Ok(true);
    }
    // DBSIZE also counts keys that have expired, and SCAN may return a key twice.
    let living = target.sum(|master| {
        let (mut cursor, mut count) = (None, 0);
        while let Some(keys) = master.peer.scan(&mut cursor)? {
            count += keys.iter().filter(|key| contents.slots.contains(key_slot(key))).count();
        }
        Ok(size(master)?.min(count))
    })?;
    match living.saturating_sub(known) {
        0 => Ok(true),
        others => {
            Err(failed(format!("the cluster has {} that the backup lacks. {advice}", counted(others, "key"))))
        }
    }
}

fn fill(
    console: &mut dyn Console,
    survey: &Survey,
    contents: &Contents<'_>,
    target: &mut Target,
    keeps_existing: bool,
) -> Result<Compared> {
    let evicted = evictions(target)?;
    for master in &mut target.masters {
        for text in master.missing_libraries(contents)? {
            let reply = master.peer.call(&[&b"FUNCTION"[..], b"LOAD", text])?;
            reply.text().ok_or_else(|| master.peer.unexpected(&["FUNCTION", "LOAD"], &reply))?;
        }
    }
    contents.visit(console, "Writing the keys", &mut |database, batch| {
        target.divide(database, batch, write).map(drop)
    })?;
    let advice = "Stop all clients and delete that key, or let it stay with --keep-existing";
    let found = compare(console, "Verifying the keys", contents, target, (!keeps_existing).then_some(advice));
    // A key may be evicted during its comparison, or after it.
    if let Some(position) = evictions(target)?.iter().zip(evicted).position(|(now, before)| *now != before) {
        return Err(failed(format!(
            "{} has evicted keys. Raise its maxmemory",
            target.masters[position].peer.address()
        )));
    }
    let found = found?;
    // A restart or a failover is found by its history, so otherwise a client has deleted such a key.
    if found.missing > 0 && !keeps_existing {
        return Err(failed(format!(
            "the cluster lacks {} that it had accepted",
            counted(found.missing, "key")
        )));
    }
    for replica in &survey.members {
        let is_restored = |id: &NodeId| target.masters.iter().any(|master| master.id == *id);
        if let Some(master) = replica.master.filter(is_restored).and_then(|id| survey.member(&id)) {
            let [master, replica] =
                [master, replica].map(|it| Peer::open(&it.peer.host, it.peer.port, &survey.access));
            synchronise(console, &mut master?, &mut replica?, STALL_TIME)?;
        }
    }
    Ok(found)
}

/// Returns how many keys each master has evicted.
fn evictions(target: &mut Target) -> Result<Vec<Option<u64>>> {
    target.masters.iter_mut().map(|master| Ok(Reading::of_info(&mut master.peer)?.evicted_keys())).collect()
}
