//! Notices append-only files that a server had stopped writing before it saved its dump.
//!
//! A directory does not say whether `appendonly` was on, and a copy often has new time stamps.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use slotproof_node::data::EncodingLimits;
use slotproof_node::persistence::aof::AofReader;
use slotproof_node::rdb::{Item, RdbReader};

use super::file::{PIECE, Source};
use super::kinds::created_unix;
use super::memory;

/// The greatest number of a dump's keys that are looked for.
const MAX_KEYS: usize = 1_000_000;
/// Archives and file systems round a time stamp by up to this number of seconds.
const ROUNDING: i64 = 2;

/// Whether a dump is known to have all writes of these append-only files.
pub(super) fn is_dump_newer(dump: &Path, parts: &[PathBuf]) -> bool {
    let Some(saved) = created_unix(dump) else { return false };
    let changed = |path: &Path| Some(path.metadata().ok()?.mtime());
    // A dump that seems older than its content shows that the copy has set the time stamps back.
    let has_true_times = changed(dump).is_some_and(|at| at.saturating_add(ROUNDING) >= saved);
    let is_earlier = |part: &PathBuf| changed(part).is_some_and(|at| at.saturating_add(ROUNDING) < saved);
    has_true_times && parts.iter().all(is_earlier) || has_unlogged_key(dump, saved, parts) == Some(true)
}

/// Whether the dump follows the base, and has a key that neither the base nor a later write names.
fn has_unlogged_key(dump: &Path, saved: i64, parts: &[PathBuf]) -> Option<bool> {
    let (base, later) = parts.split_first()?;
    let rewritten = created_unix(base).filter(|at| *at <= saved)?;
    let (mut keys, hasher) = (HashSet::new(), RandomState::new());
    visit_keys(&mut Source::open(dump).ok()?, &mut |key| {
        if keys.len() < MAX_KEYS {
            keys.insert(hasher.hash_one(key));
        }
    })?;
    let mut strike = |word: &[u8]| _ = keys.remove(&hasher.hash_one(word));
    let (mut file, mut has_keys) = (Source::open(base).ok()?, false);
    let rest = visit_keys(&mut file, &mut |key| {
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

/// Visits the keys of an RDB file, and returns the bytes that were read beyond its end.
fn visit_keys(file: &mut Source, visit: &mut dyn FnMut(&[u8])) -> Option<Vec<u8>> {
    let mut reader = RdbReader::new(EncodingLimits::default(), true).with_max_value(memory::max_value());
    let mut piece = vec![0; PIECE];
    loop {
        match reader.read_item().ok()? {
            Some(Item::Key { key, .. }) => visit(&key),
            Some(Item::End) => return Some(reader.rest().to_vec()),
            Some(_) => {}
            None => {
                let len = file.read(&mut piece).ok().filter(|len| *len > 0)?;
                reader.feed(&piece[..len]);
            }
        }
    }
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
