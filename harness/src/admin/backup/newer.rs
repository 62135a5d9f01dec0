//! Notices append-only files that a server had stopped writing before it saved its dump.
//!
//! A directory does not say whether `appendonly` was on, and a copy often has new time stamps.

use std::cmp::Ordering;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use slotproof_model::recipe::rebuild::order_of_copies;
use slotproof_model::shard::is_earlier_history;
use slotproof_node::data::{Value, ValueRef};
use slotproof_node::rdb::Item;

use super::file::{Source, visit_items, visit_keys, visit_requests};
use super::kinds::{created_unix, place_of_dump, place_of_log};
use super::load;
use crate::admin::operate::Reading;
use crate::admin::operate::fingerprint::horizon_ms;

/// The greatest number of a dump's keys that are looked for.
const MAX_KEYS: usize = 1_000_000;
/// Archives and file systems round a time stamp by up to this number of seconds.
const ROUNDING: i64 = 2;

/// Which of the two forms of a server's data counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Newer {
    /// The append-only files, which a server prefers.
    Log,
    /// Probably these too, but the dump differs, and nothing shows that it is the earlier one.
    Unproven,
    /// The dump, which was saved after their last change.
    DumpByTime,
    /// The dump, which has all of their keys, and a value that they never got.
    DumpByKeys,
    /// Each seems to have writes that the other lacks.
    Undecided,
}

/// Compares a dump with the append-only files of its server.
pub(super) fn newer(dump: &Path, parts: &[PathBuf], has_base: bool) -> Newer {
    let changed = |path: &Path| Some(path.metadata().ok()?.mtime());
    let stamps = || parts.iter().filter_map(|part| changed(part));
    let (Some(saved), Some(stamp), Some(first), Some(last)) =
        (created_unix(dump), changed(dump), stamps().min(), stamps().max())
    else {
        return Newer::Log;
    };
    // A dump that seems older than its content shows that the copy has set the time stamps back.
    let has_true_times = stamp.saturating_add(ROUNDING) >= saved;
    if has_true_times && last.saturating_add(ROUNDING) < saved {
        return Newer::DumpByTime;
    }
    // A time stamp in the future shows nothing.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as i64;
    let seems_later = stamp.saturating_add(ROUNDING) < last && last <= now + ROUNDING;
    // A slow copy can look like that too, but it gives no part a time stamp before the save.
    let is_later = seems_later && has_true_times && first < saved;
    if is_later {
        Newer::Log
    } else if has_unlogged_value(dump, saved, parts) != Some(true) {
        let is_known = has_true_times && first < saved
            || parts.first().and_then(|base| created_unix(base)) > Some(saved)
            || place_of_dump(dump).zip(place_of_log(parts)).is_some_and(|(dump, log)| {
                order_of_copies((&dump.0, dump.1), (&log.0, log.1)).is_some_and(Ordering::is_le)
                    || is_earlier_history(&dump.0, &log.0)
            });
        if is_known || is_earlier_state(dump, parts, has_base) == Some(true) {
            Newer::Log
        } else {
            Newer::Unproven
        }
    } else if !seems_later && has_all_keys(dump, parts, has_base, saved) == Some(true) {
        Newer::DumpByKeys
    } else {
        Newer::Undecided
    }
}

/// Whether the dump has each key that a server loads from these files, unless that had expired by
/// then.
fn has_all_keys(dump: &Path, parts: &[PathBuf], has_base: bool, saved: i64) -> Option<bool> {
    let (mut keys, hasher) = (HashSet::new(), RandomState::new());
    visit_keys(&mut Source::of_file(load::dump_of_log(parts, has_base)?).ok()?, &mut |key, expiry| {
        if expiry.is_none_or(|at_ms| at_ms / 1000 > saved) {
            keys.insert(hasher.hash_one(key));
        }
    })?;
    visit_keys(&mut Source::open(dump).ok()?, &mut |key, _| _ = keys.remove(&hasher.hash_one(key)))?;
    Some(keys.is_empty())
}

/// Whether the dump has the data of the append-only files, or shows signs of a state that they have passed.
fn is_earlier_state(dump: &Path, parts: &[PathBuf], has_base: bool) -> Option<bool> {
    let (horizon_ms, hasher) = (horizon_ms(), RandomState::new());
    let read = |mut file: Source| {
        let mut values = HashMap::new();
        visit_items(&mut file, &mut |item| {
            if let Item::Key { key, value, expiry, .. } = item
                && expiry.is_none_or(|at| at > horizon_ms)
            {
                values.insert(hasher.hash_one(&key[..]), (hash(value.into()), *expiry));
            }
        })?;
        Some(values)
    };
    let saved = read(Source::open(dump).ok()?)?;
    let logged = read(Source::of_file(load::dump_of_log(parts, has_base)?).ok()?)?;
    let differing = saved.keys().chain(logged.keys()).filter(|key| saved.get(key) != logged.get(key));
    // Each such key with the position of the last word that names it.
    let mut changed = HashMap::<u64, u64>::from_iter(differing.map(|key| (*key, 0)));
    if changed.is_empty() {
        return Some(true);
    }
    // A sign is a key that the dump lacks, or a value of the dump that the files have had and replaced.
    let mut has_sign = changed.keys().any(|key| !saved.contains_key(key));
    let mut unnamed = HashSet::<u64>::from_iter(saved.keys().copied());
    let (mut position, mut earliest_save, mut flushed) = (0, 0, 0);
    let mut visit = |word: &[u8], written: Option<ValueRef<'_>>| {
        let key = hasher.hash_one(word);
        position += 1;
        if unnamed.remove(&key) {
            earliest_save = position;
        }
        if word.eq_ignore_ascii_case(b"flushall") || word.eq_ignore_ascii_case(b"flushdb") {
            flushed = position;
        }
        if let Some(named) = changed.get_mut(&key) {
            *named = position;
            has_sign |= saved.get(&key).zip(written).is_some_and(|(own, written)| own.0 == hash(written));
        }
    };
    for part in parts {
        let mut file = Source::open(part).ok()?;
        let preamble = visit_items(&mut file, &mut |item| {
            if let Item::Key { key, value, .. } = item {
                visit(key, Some(value.into()));
            }
        });
        match preamble {
            Some(rest) => visit_words(&mut rest.chain(file), &mut visit)?,
            None => visit_words(&mut Source::open(part).ok()?, &mut visit)?,
        }
    }
    // The save came after each of its keys was made. A later request must explain each difference.
    Some(has_sign && changed.values().all(|named| flushed.max(*named) > earliest_save))
}

/// Returns a number that stands for a value, without its expiry.
fn hash(value: ValueRef<'_>) -> u64 {
    Reading::lasting_facts(value, None, i64::MIN).fold(0, u64::wrapping_add)
}

/// Whether the dump follows the base, and has a value that neither the base nor a later write explains.
fn has_unlogged_value(dump: &Path, saved: i64, parts: &[PathBuf]) -> Option<bool> {
    let (base, later) = parts.split_first()?;
    let rewritten = created_unix(base).filter(|at| *at <= saved)?;
    let (mut values, hasher) = (HashMap::new(), RandomState::new());
    visit_items(&mut Source::open(dump).ok()?, &mut |item| {
        if let Item::Key { db, key, value, .. } = item
            && values.len() < MAX_KEYS
        {
            // The database of a request is not followed, so only values of the first one are compared.
            let value = (*db == 0).then(|| hash(value.into()));
            values.entry(hasher.hash_one(&key[..])).and_modify(|it| *it = None).or_insert(value);
        }
    })?;
    let mut strike = |key: &[u8], written: Option<ValueRef<'_>>| {
        if let Entry::Occupied(own) = values.entry(hasher.hash_one(key))
            && own.get().zip(written).is_none_or(|(own, written)| own == hash(written))
        {
            own.remove();
        }
    };
    let (mut file, mut has_keys) = (Source::open(base).ok()?, false);
    let rest = visit_items(&mut file, &mut |item| {
        if let Item::Key { key, value, .. } = item {
            has_keys = true;
            strike(key, Some(value.into()));
        }
    })?;
    // Within one second the base may be the later one, unless it is that of a new server.
    if rewritten == saved && (has_keys || !base.to_string_lossy().contains(".1.base.")) {
        return None;
    }
    visit_words(&mut rest.chain(file), &mut strike)?;
    later.iter().try_for_each(|part| visit_words(&mut Source::open(part).ok()?, &mut strike))?;
    Some(!values.is_empty())
}

/// Visits the key of each SET with its value, and each word of the other requests. Returns `None` if they may
/// have written other keys, as a script can.
fn visit_words(file: &mut dyn Read, visit: &mut dyn FnMut(&[u8], Option<ValueRef<'_>>)) -> Option<()> {
    visit_requests(file, &mut |request| {
        if ["eval", "evalsha", "swapdb"].iter().any(|name| request.is(0, name)) {
            return None;
        }
        match request.iter().nth(1).zip(request.iter().nth(2)).filter(|_| request.is(0, "set")) {
            Some((key, text)) => visit(key, Some((&Value::string(text)).into())),
            None => request.iter().for_each(|word| visit(word, None)),
        }
        Some(())
    })
}
