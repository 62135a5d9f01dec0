//! Examines what the files of each node keep if it restarts.

use super::{Findings, Kind};
use crate::admin::manager::Survey;

/// Judges the readings and the policies. A node gets at most one finding, and none if its files keep each write.
pub(super) fn examine(survey: &Survey, found: &mut Findings) {
    for (member, reading) in survey.members.iter().filter_map(|it| Some((it, it.reading()?))) {
        let policy = member.facts.policy.unwrap_or_default();
        let is_late = !reading.is_slotproof() && policy.may_be_everysec();
        let (kind, what) = match reading.has_aof() {
            None => (Kind::FilesUnshown, "does not show `appendonly`"),
            Some(false) => (Kind::SnapshotsOnly, "has no append-only file"),
            Some(true) if is_late && policy.fsync.is_some() => {
                (Kind::WrittenLate, "can reply before it writes")
            }
            Some(true) if reading.awaits_rewrite() => (Kind::AwaitsRewrite, "awaits a rewrite of its file"),
            Some(true) if is_late => (Kind::FilesUnshown, "does not show `appendfsync`"),
            Some(true) if policy.always_syncs => continue,
            Some(true) => (Kind::SyncedLate, "does not sync every write"),
        };
        found.note(kind, &[member.id], format!("{} {what}", member.address()));
    }
}
