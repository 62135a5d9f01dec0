//! The faults that a plan explores. Each kind has worlds of its own.

use serde::Serialize;

use super::harmful::{NO_MAJORITY, NOT_ON_DISK, UNNOTICED};

/// How often each kind of fault may happen in one run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Faults {
    /// Crashes of a node, or of the program that sends the commands.
    pub crashes: u8,
    /// Power failures of a node. It starts again at once, from what was on its disk.
    pub power_failures: u8,
    /// Cuts between a node and all others. Each ends within the node timeout.
    pub cuts: u8,
}

/// What only the worlds of an atomic migration have.
pub(super) const REPLICATION_STREAM: &str =
    "the replication stream (a replica gets all keys of its master in one step)";

/// What the worlds of a plan leave out.
const NOT_IN_WORLDS: [&str; 8] = [
    "several stale heartbeats, or one together with another fault",
    "a claim of the source that arrives more than a node timeout after its slot has moved",
    REPLICATION_STREAM,
    "the choice between replicas by their offsets",
    "data on disk (each write is durable at once)",
    "keys that expire or are evicted",
    "more than one node, slot and key of each kind",
    UNNOTICED,
];

impl Faults {
    /// Returns these faults as a part of a sentence: `against one crash or 2 power failures`.
    pub(super) fn against(self) -> String {
        let kinds = [
            (self.crashes, "crash", "crashes"),
            (self.power_failures, "power failure", "power failures"),
            (self.cuts, "network partition", "network partitions"),
        ];
        let counted = |(times, one, many): (u8, &str, &str)| match times {
            0 => None,
            1 => Some(format!("one {one}")),
            _ => Some(format!("{times} {many}")),
        };
        let some: Vec<String> = kinds.into_iter().filter_map(counted).collect();
        match &some[..] {
            [] => "without a fault".into(),
            [one] => format!("against {one}"),
            [first @ .., last] => format!("against {} or {last}", first.join(", ")),
        }
    }

    /// Returns what a plan leaves out that has only hand-overs.
    pub(super) fn beyond_theorem(self) -> Vec<String> {
        let all = [
            (true, "further faults that destroy a whole shard, or half of the nodes that vote on a move"),
            (
                self.crashes > 0 && self.power_failures > 0,
                "such a loss by crashes and power failures together",
            ),
            (self.cuts > 0, "failovers because of a partition that lasts longer than the node timeout"),
            (self.crashes > 1, NO_MAJORITY),
            (self.power_failures > 0, NOT_ON_DISK),
            (true, "the time and the memory that the copy takes"),
            (true, UNNOTICED),
        ];
        all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.into()).collect()
    }

    /// Returns the events that are not explored with these faults, whatever is planned.
    pub(super) fn not_tried(self) -> Vec<String> {
        let kinds = [
            (self.crashes, "crashes", "--crashes"),
            (self.power_failures, "power failures", "--power-failures"),
            (self.cuts, "network partitions", "--cuts"),
        ];
        let left_out = kinds.iter().filter(|(times, ..)| *times == 0);
        let mut all: Vec<String> =
            left_out.map(|(_, what, option)| format!("{what} (plan {option} 1 tries them)")).collect();
        let mut add = |is_left_out: bool, what: &str| all.extend(is_left_out.then(|| what.to_string()));
        add(
            self.crashes > 0,
            "nodes that restart after the node timeout, but before the cluster has come to rest",
        );
        add(self.crashes > 1, NO_MAJORITY);
        add(self.power_failures > 0, "nodes without power for longer than the node timeout");
        add(self.power_failures > 0, NOT_ON_DISK);
        add(self.cuts > 0, "partitions that last longer than the node timeout");
        let different = kinds.iter().filter(|(times, ..)| *times > 0).count();
        add(different > 1, "faults of different kinds in one run");
        add(
            self.crashes > 0,
            &format!(
                "more than {} in one run",
                if self.crashes == 1 { "one crash".into() } else { format!("{} crashes", self.crashes) }
            ),
        );
        all.extend(NOT_IN_WORLDS.map(String::from));
        all
    }
}
