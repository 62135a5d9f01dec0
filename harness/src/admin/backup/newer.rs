//! Notices append-only files that a server had stopped writing before it saved its dump.
//!
//! A directory does not say whether `appendonly` was on, and a copy often has new time stamps.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use slotproof_node::persistence::aof::AofReader;

use super::file::{PIECE, Source, visit_keys};
use super::kinds::created_unix;
use super::{load, memory};

/// The greatest number of a dump's keys that are looked for.
const MAX_KEYS: usize = 1_000_000;
/// Archives and file systems round a time stamp by up to this number of seconds.
const ROUNDING: i64 = 2;

/// Which of the two forms of a server's data counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Newer {
    /// The append-only files, which a server prefers.
    Log,
    /// The dump, which was saved after their last change.
    DumpByTime,
    /// The dump, which has all of their keys and further ones.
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
    if is_later || has_unlogged_key(dump, saved, parts) != Some(true) {
        Newer::Log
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

/// Whether the dump follows the base, and has a key that neither the base nor a later write names.
fn has_unlogged_key(dump: &Path, saved: i64, parts: &[PathBuf]) -> Option<bool> {
    let (base, later) = parts.split_first()?;
    let rewritten = created_unix(base).filter(|at| *at <= saved)?;
    let (mut keys, hasher) = (HashSet::new(), RandomState::new());
    visit_keys(&mut Source::open(dump).ok()?, &mut |key, _| {
        if keys.len() < MAX_KEYS {
            keys.insert(hasher.hash_one(key));
        }
    })?;
    let mut strike = |word: &[u8]| _ = keys.remove(&hasher.hash_one(word));
    let (mut file, mut has_keys) = (Source::open(base).ok()?, false);
    let rest = visit_keys(&mut file, &mut |key, _| {
        has_keys = true;
        strike(key);
    })?;
    // Within one second the base may be the later one, unless it is that of a new server.
    if rewritten == saved && (has_keys || !base.to_string_lossy().contains(".1.base.")) {
        return None;
    }
    visit_words(&mut rest.chain(file), &mut strike)?;
    later.iter().try_for_each(|part| visit_words(&mut Source::open(part).ok()?, &mut strike))?;
    Some(!keys.is_empty())
}

/// Visits the words of all requests. Returns `None` if they may have written other keys, as a script can.
fn visit_words(file: &mut dyn Read, visit: &mut dyn FnMut(&[u8])) -> Option<()> {
    let most = memory::max_value() as u64;
    let (mut reader, mut piece, mut fed) = (AofReader::new(0, most.try_into().ok()?), vec![0; PIECE], 0);
    while let len @ 1.. = file.read(&mut piece).ok()? {
        reader.feed(&piece[..len]);
        fed += len as u64;
        while reader.read().ok()? {
            let request = reader.request();
            if request.is(0, "eval") || request.is(0, "evalsha") {
                return None;
            }
            request.iter().for_each(&mut *visit);
        }
        if fed - reader.offset() > most {
            return None;
        }
    }
    Some(())
}
