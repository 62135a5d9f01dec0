//! Names the nodes whose restart can lose acknowledged writes, although the masters have append-only files.
//! In a world a restart keeps all keys, so `SAFE` has that as a condition.

use super::answer::Answer;
use super::doubts::several;
use super::snapshot::{Facts, Node, Snapshot};

/// The running nodes with each weakness, as a part of a sentence.
#[derive(Clone, Debug, Default)]
pub(super) struct WeakFiles {
    /// Replicas without an append-only file. The change or a fault can make them masters.
    missing: Option<String>,
    /// With `everysec`, Redis and Valkey reply before they write to the file while an fsync is slow.
    written_late: Option<String>,
    /// Only `always` puts a write on the disk before its reply.
    synced_late: Option<String>,
}

impl WeakFiles {
    /// A policy that a node does not report counts as `everysec`, which is weak against both faults.
    pub(super) fn of(snapshot: &Snapshot, facts: &Facts) -> Self {
        let running = || snapshot.nodes.iter().filter(|n| !n.is_down);
        let with_file = || running().filter(|n| !n.is_volatile);
        let policy = |node: &Node| facts.fsync_policies.get(&node.id).map_or("everysec", String::as_str);
        Self {
            missing: several(running().filter(|n| n.is_volatile && !n.is_master())),
            written_late: several(
                with_file().filter(|n| !n.server.is_slotproof() && policy(n) == "everysec"),
            ),
            synced_late: several(with_file().filter(|n| policy(n) != "always")),
        }
    }

    /// Returns a warning for each weakness that the faults of a plan can meet.
    pub(super) fn warnings(&self, answer: &Answer) -> Vec<String> {
        // The plan of a hand-over has no worlds, and compares the files itself.
        let [crashes, loses_power] =
            [answer.faults.crashes, answer.faults.power_failures].map(|n| n > 0 && answer.has_worlds());
        // Masters without files have a warning already.
        let names_replicas = (crashes || loses_power) && answer.without_append_only_file.is_empty();
        let missing = self.missing.iter().filter(|_| names_replicas).map(|nodes| {
            format!("After a promotion, a restart does not keep the data of {nodes}: `appendonly` is off")
        });
        let written_late = self.written_late.iter().filter(|_| crashes).map(|nodes| {
            format!(
                "With `appendfsync everysec` and a slow disk, a restart of {nodes} can lose two seconds of writes, \
                 also keys that have just moved there. `always` prevents that"
            )
        });
        let synced_late = self.synced_late.iter().filter(|_| loses_power).map(|nodes| {
            format!("A power failure can lose the last writes of {nodes}, unless `appendfsync` is `always`")
        });
        missing.chain(written_late).chain(synced_late).collect()
    }
}
