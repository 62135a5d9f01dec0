//! Compares each key of a backup with what clients can read of it in a cluster.

use super::contents::Contents;
use super::target::Target;
use crate::admin::manager::Console;
use crate::admin::operate::read_keys;
use crate::admin::readiness::key_name;
use crate::admin::{Result, failed};

/// The numbers of a backup's keys, by what a cluster has of them.
#[derive(Default)]
pub(super) struct Compared {
    pub(super) equal: usize,
    pub(super) expired: usize,
    pub(super) missing: usize,
    pub(super) different: usize,
}

/// Compares all keys. With an `advice`, the first one that has another value or expiry is an error that
/// ends with it.
pub(super) fn compare(
    console: &mut dyn Console,
    step: &str,
    contents: &Contents<'_>,
    target: &mut Target,
    advice: Option<&str>,
) -> Result<Compared> {
    let mut found = Compared::default();
    contents.visit(console, step, &mut |database, batch| {
        let expired = target.divide(database, batch, |master, entries| {
            let keys: Vec<&[u8]> = entries.iter().map(|entry| &entry.key[..]).collect();
            let readings = read_keys(&mut master.peer, &keys)?;
            let now_ms = master.now_ms()?;
            for (entry, reading) in entries.iter().zip(readings) {
                if entry.has_expired(now_ms) {
                    found.expired += 1;
                } else if reading.is_of(entry.value(), entry.expiry, now_ms) {
                    found.equal += 1;
                } else if reading.is_missing() {
                    found.missing += 1;
                } else if let Some(advice) = advice {
                    let (key, address) = (key_name(&entry.key), master.peer.address());
                    return Err(failed(format!(
                        "the key {key} at {address} differs from the backup. {advice}"
                    )));
                } else {
                    found.different += 1;
                }
            }
            Ok(())
        })?;
        found.expired += expired;
        Ok(())
    })?;
    Ok(found)
}
