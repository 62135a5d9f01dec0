//! The clusters of the rounds: their data files, their replicas, and the faults that can strike them.

use std::fmt;
use std::io;
use std::path::Path;

use super::{Fault, SHARDS, finished};
use crate::lab::cluster::{Cluster, Node, Program};

/// The default of the directive `save`, which the launcher has turned off.
const SAVE_POINTS: &str = "3600 1 300 100 60 10000";

/// The data files of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Files {
    /// An append-only file. A crash of the process loses nothing.
    AppendOnly,
    /// Snapshots with the default save points. A crash loses the changes since the last one.
    Snapshots,
}

/// A kind of cluster with three masters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Setup {
    /// The data files of each node.
    pub files: Files,
    /// The number of replicas of each master.
    pub replicas: usize,
}

impl Setup {
    /// The cluster of the rounds without hand-overs. Each fault can strike it.
    pub(super) const PLAIN: Self = Self { files: Files::AppendOnly, replicas: 1 };

    /// Returns a setup that one of these faults can strike. Consecutive seeds take them in turn.
    pub(super) fn of_seed(seed: u64, among: &[Fault]) -> Self {
        let both = |replicas| [Files::AppendOnly, Files::Snapshots].map(|files| Self { files, replicas });
        let all = [1, 0, 2].into_iter().flat_map(both);
        let fit: Vec<Self> = all.filter(|setup| among.iter().any(|fault| setup.admits(*fault))).collect();
        seed.checked_rem(fit.len() as u64).map_or(Self::PLAIN, |at| fit[at as usize])
    }

    /// Whether the cluster has the replicas that this fault needs.
    pub(super) fn admits(self, fault: Fault) -> bool {
        match fault {
            Fault::ReplicaLost => self.replicas == 1,
            Fault::ReplicaKilled
            | Fault::RolesChanged
            | Fault::ReplicaReplaced
            | Fault::ReplicaStalled
            | Fault::Crowd
            | Fault::AddressTaken => self.replicas > 0,
            _ => true,
        }
    }

    /// Starts such a cluster with nodes of `tool`.
    pub(super) fn start(self, tool: &Path, node_timeout_ms: u64) -> io::Result<Cluster> {
        let program = Program::Slotproof(tool.to_path_buf(), vec!["node".into()]);
        let (timeout, replicas) = (node_timeout_ms.to_string(), self.replicas.to_string());
        let options = [
            ["--cluster-node-timeout", &timeout],
            ["--repl-diskless-sync-delay", "0"],
            // A replica goes to another master only if its own has more than its share.
            ["--cluster-migration-barrier", &replicas],
            match self.files {
                Files::AppendOnly => ["--appendonly", "yes"],
                Files::Snapshots => ["--save", SAVE_POINTS],
            },
        ];
        let cluster = Cluster::start((1 + self.replicas) * SHARDS, &program, options.as_flattened(), true)?;
        let mut words: Vec<String> =
            ["cluster", "create", "--replicas", &replicas, "--yes"].map(Into::into).into();
        words.extend(cluster.nodes.iter().map(Node::address));
        finished(tool, &words)?;
        Ok(cluster)
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let files = match self.files {
            Files::AppendOnly => "append-only files",
            Files::Snapshots => "snapshots",
        };
        write!(f, "{files} and {} replica{}", self.replicas, if self.replicas == 1 { "" } else { "s" })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn consecutive_seeds_take_each_setup_that_a_fault_can_strike() {
        for (fault, setups) in [(Fault::Paused, 6), (Fault::ReplicaKilled, 4), (Fault::ReplicaLost, 2)] {
            let taken: BTreeSet<_> = (7..13).map(|seed| Setup::of_seed(seed, &[fault])).collect();
            assert_eq!(taken.len(), setups, "{fault:?}");
        }
    }
}
