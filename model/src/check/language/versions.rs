//! The versions of the language, and the names that have changed between them.

use crate::check::scenario::FaultKind;

/// The version of the language. A file names its version with the key `version`.
pub const VERSION: u32 = 3;

/// The budgets of `[faults]` that version 2 had in tables `[[directives]]`, for the `nodes` of the table.
pub(super) const MOVED_BUDGETS: [FaultKind; 5] = [
    FaultKind::RefusedMigrate,
    FaultKind::Partition,
    FaultKind::PermanentPartition,
    FaultKind::HostCrash,
    FaultKind::HostFailure,
];

/// The keys of version 1 that have another name in version 2: the table, the old name and the new
/// one. The table is empty for a key of the whole file.
pub(super) const RENAMED_KEYS: [(&str, &str, &str); 6] = [
    ("", "d", "stale_headers"),
    ("", "further_d", "also_with"),
    ("", "alike", "symmetric"),
    ("", "fault", "mutation"),
    ("options", "patient", "pauses_below_timeout"),
    ("options", "idle_reports", "keep_unread_reports"),
];

/// The built-in worlds that have had another name: the old name and the new one.
const RENAMED_WORLDS: [(&str, &str); 11] = [
    ("gossip-3-hub", "meet-from-centre"),
    ("gossip-3-in", "meet-into-centre"),
    ("hardened-h09", "hardened-without-importing"),
    ("hardened-h21", "hardened-power-loss-after-takeover"),
    ("hardened-tug", "two-operators-fight"),
    ("migration-again", "restart-reshard"),
    ("migration-h09", "setslot-node-without-importing"),
    ("migration-h12", "abort-during-ask"),
    ("migration-h21", "power-loss-after-takeover"),
    ("mixed-h09-source", "mixed-without-importing-source"),
    ("mixed-h09-target", "mixed-without-importing-target"),
];

/// Returns the current name of a key or of a built-in world. Any other word is returned as it is.
pub fn current_name(name: &str) -> &str {
    let keys = RENAMED_KEYS.into_iter().map(|(_, old, new)| (old, new));
    keys.chain(RENAMED_WORLDS).find(|(old, _)| *old == name).map_or(name, |(_, new)| new)
}
