//! What each world assumes of its environment unless its file says otherwise. A verdict names the
//! assumptions that apply, and `docs/design/verification.md` shows this table. The assumptions that a file
//! adds by its options are in `classes.rs`.

use std::fmt;

use super::{DataFiles, End, FaultKind, ProcessCommand, Scenario, ScriptStep, link_bit};

/// An assumption about disks, the network or time. `Display` prints it as a verdict does.
#[derive(Clone, Copy, Debug)]
pub struct Assumption {
    /// What is assumed, in a few words.
    pub name: &'static str,
    /// The keys of a world that drop it, if there are any.
    pub dropped_by: Option<&'static str>,
    /// What it means for a real cluster.
    pub meaning: &'static str,
    /// What a world needs for a verdict to name it, in words.
    pub needs: &'static str,
    applies: fn(&Scenario) -> bool,
}

impl Assumption {
    /// All assumptions of the environment.
    pub const ALL: &[Self] = &[
        Self {
            name: "each write is durable at once",
            dropped_by: Some("`[streams]` with `files`"),
            meaning: "A server needs `appendonly yes` and `appendfsync always` for that. By default, a \
                crash loses all writes and moved keys since the last snapshot",
            needs: "a key and a restart",
            applies: |s| restarts_with_keys(s) && s.streams.is_none(),
        },
        Self {
            name: "nodes have an append-only file",
            dropped_by: Some("`files`"),
            meaning: "Redis and Valkey have only snapshots by default",
            needs: "`[streams]`, a key and a restart",
            applies: |s| {
                restarts_with_keys(s)
                    && s.streams.as_ref().is_some_and(|it| it.files == DataFiles::AppendOnly)
            },
        },
        Self {
            name: "a replica gets a full copy in one step",
            dropped_by: Some("`[streams]`"),
            meaning: "A real synchronisation can break off, or continue an earlier stream",
            needs: "a key and a replica",
            applies: |s| !s.keys.is_empty() && has_replica(s) && s.streams.is_none(),
        },
        Self {
            name: "a vote is saved before it leaves",
            dropped_by: Some("`votes_leave_early`"),
            meaning: "Redis and Valkey send it first if other output waits on the connection (H27)",
            needs: "a replica, and a restart of such a server",
            applies: |s| {
                let waits = |node| s.release_of(node).is_some() && !s.votes_leave_early(node);
                has_replica(s) && restarting(s).any(waits)
            },
        },
        Self {
            name: "a new epoch or slot is saved before it is announced",
            dropped_by: None,
            meaning: "Redis and Valkey can send these messages early too",
            needs: "a restart of such a server",
            applies: |s| restarting(s).any(|node| s.release_of(node).is_some()),
        },
        Self {
            name: "no node ignores a failed save",
            dropped_by: Some("`best_effort_saves` with `full_disks`"),
            meaning: "Valkey since 9.1 does with `cluster-config-save-behavior best-effort`",
            needs: "a restart of such a server",
            applies: |s| {
                let accounts = s.accounts().unwrap_or_default();
                let may_fill = |node: usize| {
                    accounts.iter().any(|(it, times)| {
                        it.kind == FaultKind::FullDisk && *times > 0 && it.nodes >> node & 1 == 1
                    })
                };
                let ignores = |node| s.has_best_effort_saves(node) && may_fill(node);
                restarting(s).any(|node| s.knows_best_effort_saves(node) && !ignores(node))
            },
        },
        Self {
            name: "nodes.conf survives a restart",
            dropped_by: Some("`disk`"),
            meaning: "The file is whole, and has all that fsync has confirmed. The key gives a node an older one",
            needs: "a restart",
            applies: |s| restarting(s).any(|node| s.nodes[node].disk.is_none()),
        },
        Self {
            name: "a MIGRATE ends within the node timeout",
            dropped_by: Some("`early_pfail` for a majority"),
            meaning: "Its source is silent on the bus meanwhile, so its peers can suspect it",
            needs: "a MOVE",
            applies: |s| {
                !majority_suspects_early(s) && s.all_steps().any(|it| matches!(it, ScriptStep::Move { .. }))
            },
        },
        Self {
            name: "the other side of a permanent partition counts as failed",
            dropped_by: None,
            meaning: "Properties at rest judge the side with the majority, or else each side alone. So they \
                can hold while both sides serve one slot. L9 says whether a minority stops",
            needs: "`permanent_partitions`",
            applies: |s| !s.faults.permanent_partitions.is_empty(),
        },
        Self {
            name: "the time limits of views end when no message, stream or file can go on",
            dropped_by: Some("`early_ballots`"),
            meaning: "A real master drops a member after 0.6 s without its confirmation, however slow that member is",
            needs: "`cluster-linearizable`",
            applies: |s| s.linearizable && s.faults.early_ballots.is_empty(),
        },
        Self {
            name: "the time limits of a hand-over end when no ballot, mark or file can go on",
            dropped_by: None,
            meaning: "A real job can be overdue while its shard is only slow",
            needs: "`cluster-linearizable` and a hand-over",
            applies: |s| s.linearizable && s.has_jobs(),
        },
        Self {
            name: "the lease of a replica ends before the next view is chosen",
            dropped_by: None,
            meaning: "A world has no clock. `proofs/tests/time_limits.rs` has a small model of the lease",
            needs: "`cluster-linearizable`, a key and a replica",
            applies: |s| s.linearizable && !s.keys.is_empty() && has_replica(s),
        },
        Self {
            name: "nodes do not lie",
            dropped_by: Some("`mutation`"),
            meaning: "Each node follows its rules, and no stranger writes to the bus",
            needs: "any nodes",
            applies: |s| {
                s.mutation.is_none()
                    && s.mistake.is_none()
                    && s.nodes.iter().all(|node| node.mutation.is_none())
            },
        },
        Self {
            name: "runs are fair, so faults stop and each due step happens",
            dropped_by: None,
            meaning: "In the end messages arrive, timers fire and operators go on. Each fault \
                ends unless it is permanent. Clients may stop. Only results about \
                the end of a run rely on this",
            needs: "any nodes",
            applies: |_| true,
        },
    ];

    /// Returns the assumptions that apply to a world.
    pub(in crate::check) fn of(scenario: &Scenario) -> impl Iterator<Item = &'static Self> {
        Self::ALL.iter().filter(|it| (it.applies)(scenario))
    }

    /// Whether a text of a verdict begins with one of these assumptions.
    pub(in crate::check) fn begins(text: &str) -> bool {
        Self::ALL.iter().any(|it| text.starts_with(it.name))
    }
}

impl fmt::Display for Assumption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} drops this)", self.name, self.dropped_by.unwrap_or("no key"))
    }
}

/// Returns the positions of the nodes that may restart.
fn restarting(s: &Scenario) -> impl Iterator<Item = usize> {
    let accounts = s.accounts().unwrap_or_default();
    let crashes = accounts.iter().filter(|(it, _)| it.kind.row().end == Some(End::Restarts));
    let nodes = crashes.fold(s.nodes_told_to(ProcessCommand::Start), |all, (it, _)| all | it.nodes);
    (0..s.nodes.len()).filter(move |node| nodes >> node & 1 == 1)
}

/// Whether enough masters can suspect any node that still runs, so that it may be replaced.
fn majority_suspects_early(s: &Scenario) -> bool {
    if s.options.suspicion_of.is_some() {
        return false;
    }
    let masters = Vec::from_iter((0..s.nodes.len()).filter(|node| s.nodes[*node].replica_of.is_none()));
    s.accounts().unwrap_or_default().iter().any(|(it, times)| {
        let covers =
            |from: &usize| masters.iter().all(|to| from == to || it.links & link_bit(*from, *to) != 0);
        it.kind == FaultKind::EarlyPfail
            && usize::from(*times) > masters.len() / 2
            && masters.iter().all(covers)
    })
}

fn restarts_with_keys(s: &Scenario) -> bool {
    s.restarts() && !s.keys.is_empty()
}

fn has_replica(s: &Scenario) -> bool {
    s.nodes.iter().any(|node| node.replica_of.is_some()) || s.all_steps().any(|step| step.replicates())
}
