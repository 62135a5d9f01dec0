//! Names the nodes whose restart can lose acknowledged writes, although the masters have append-only files.
//! In a world a restart keeps all keys, so `SAFE` has that as a condition.

use super::faults::Faults;
use super::snapshot::{Facts, Node, Snapshot};
use super::words::several;

/// The running nodes with each weakness, as a part of a sentence.
#[derive(Clone, Debug, Default)]
pub(super) struct WeakFiles {
    /// Replicas without an append-only file. The change or a fault can make them masters.
    missing: Option<String>,
    /// Replicas that do not answer, but may run.
    silent: Option<String>,
    unfinished: Option<String>,
    /// These two have a remark if a node does not show its policy.
    written_late: Option<(String, &'static str)>,
    synced_late: Option<(String, &'static str)>,
}

impl WeakFiles {
    pub(super) fn of(snapshot: &Snapshot, facts: &Facts) -> Self {
        let running = || snapshot.nodes.iter().filter(|n| !n.is_down);
        let with_file = || running().filter(|n| !n.is_volatile);
        let policy = |node: &Node| facts.policies.get(&node.id).copied().unwrap_or_default();
        let with_policy = |is_weak: &dyn Fn(&Node) -> bool| {
            let weak = || with_file().filter(|n| is_weak(n));
            let assumed = if weak().any(|n| policy(n).fsync.is_none()) { " (assumed)" } else { "" };
            several(weak()).map(|nodes| (nodes, assumed))
        };
        Self {
            missing: several(running().filter(|n| n.is_volatile && !n.is_master())),
            silent: several(snapshot.silent_replicas().map(|(n, _)| &snapshot.nodes[n])),
            unfinished: several(
                running().filter(|n| facts.reading(&n.id).is_some_and(|it| it.awaits_rewrite())),
            ),
            written_late: with_policy(&|n| !n.server.is_slotproof() && policy(n).may_be_everysec()),
            synced_late: with_policy(&|n| !policy(n).always_syncs),
        }
    }

    /// Returns a warning for each weakness that these faults can meet. Masters without files have a
    /// warning of their own, which makes that about replicas needless.
    pub(super) fn warnings(&self, faults: Faults, masters_have_files: bool) -> Vec<String> {
        let (crashes, loses_power) = (faults.crashes > 0, faults.power_failures > 0);
        let restarts = crashes || loses_power;
        let names_replicas = restarts && masters_have_files;
        let missing = self.missing.iter().filter(|_| names_replicas).map(|nodes| {
            format!("After a promotion, a restart does not keep the data of {nodes}: `appendonly` is off")
        });
        let silent = self.silent.iter().filter(|_| names_replicas).map(|nodes| {
            format!(
                "After a promotion, a restart may not keep the data of {nodes}: no answer shows the files"
            )
        });
        let unfinished = self.unfinished.iter().filter(|_| restarts).map(|nodes| {
            format!(
                "The append-only file of {nodes} awaits a rewrite. If it is the first since `appendonly yes` or a \
                 full synchronisation, a restart can lose all keys. Wait for it, or repeat a failed one by BGREWRITEAOF"
            )
        });
        let written_late = self.written_late.iter().filter(|_| crashes).map(|(nodes, assumed)| {
            format!(
                "With `appendfsync everysec`{assumed} and a slow disk, a restart of {nodes} can lose two seconds of \
                 writes and moved keys. `always` prevents that"
            )
        });
        let synced_late = self.synced_late.iter().filter(|_| loses_power).map(|(nodes, assumed)| {
            format!(
                "A power failure can lose the last writes of {nodes}{assumed}. `appendfsync always` with \
                 `no-appendfsync-on-rewrite no` prevents that"
            )
        });
        missing.chain(silent).chain(unfinished).chain(written_late).chain(synced_late).collect()
    }
}
