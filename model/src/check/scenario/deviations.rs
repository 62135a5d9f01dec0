//! What the core does under all rules, and real servers do not. `docs/server/compatibility.md` shows this table.
//!
//! The conditions read only the file of a world. So they may name a deviation that no run meets.

use super::{Scenario, ScriptStep, Suspicion, address_of};
use crate::input::Input;
use crate::rules::{Product, Version};
use crate::vocabulary::command::{Command, SetSlot};

/// A difference from Redis or Valkey for which there is no switch.
#[derive(Clone, Copy, Debug)]
pub struct Deviation {
    /// What a verdict calls it.
    pub name: &'static str,
    /// What the core does.
    pub core: &'static str,
    /// What real servers do.
    pub servers: &'static str,
    /// What a world needs to meet it, in words.
    pub needs: &'static str,
    pub(super) is_met: fn(&Scenario) -> bool,
}

impl Deviation {
    /// All deviations that a world can meet.
    pub const ALL: &[Self] = &[
        Self {
            name: "how a node treats its own messages",
            core: "A node reads nothing from a message with its own name, but its role under \
                `own_heartbeat_sets_role`",
            servers: "They read it like that of a peer",
            needs: "a wrong address, or a node that meets itself",
            is_met: may_reach_itself,
        },
        Self {
            name: "how two nodes with one name are treated",
            core: "Messages with a known name from another address are dropped while the owner of the \
                name answers",
            servers: "They take each new address",
            needs: "`second_nodes`",
            is_met: |s| !s.faults.second_nodes.is_empty(),
        },
        Self {
            name: "what a node does when its disk is full",
            core: "A node that cannot write `nodes.conf` goes on. It refuses changes, and takes no \
                new epoch",
            servers: "They exit, except Valkey with `best_effort_saves`, which a world can try",
            needs: "`full_disks`",
            is_met: |s| !s.faults.full_disks.is_empty(),
        },
        Self {
            name: "which peers a heartbeat gossips about",
            core: "Gossip names all suspected nodes, and may name a node without slots to which no \
                connection is open",
            servers: "They count suspected nodes only every 100 ms, and leave the other node out",
            needs: "three nodes, and a failure or a node without slots",
            is_met: |s| s.nodes.len() > 2 && (may_suspect(s) || s.options.gossip && may_lack_slots(s)),
        },
        Self {
            name: "when failure reports expire",
            core: "A timer removes an old failure report",
            servers: "They remove it when they count reports",
            needs: "three nodes, and a failure that needs reports",
            is_met: |s| s.nodes.len() > 2 && may_suspect(s) && !s.options.known_failures,
        },
        Self {
            name: "when a node saves its epoch after a collision",
            core: "The new epoch is saved at the end of the step",
            servers: "Redis saves it at once, without the nodes that the packet introduces",
            needs: "a restart",
            is_met: restarts,
        },
        Self {
            name: "how a new config epoch is chosen",
            core: "A new config epoch is always greater than the node's old one, and never wraps",
            servers: "It is the current epoch plus one, even if an UPDATE has raised the config epoch \
                above that",
            needs: "a restart, a reset, or a start with other views",
            is_met: |s| {
                restarts(s)
                    || has_other_views(s)
                    || s.commands().any(|it| matches!(it, Command::Reset { .. }))
            },
        },
        Self {
            name: "what happens if a node with slots is to become a replica",
            core: "A node that owns slots does not begin to follow a master",
            servers: "They crash",
            needs: "a replica",
            is_met: may_have_replica,
        },
        Self {
            name: "when a replica closes its open slots",
            core: "A replica closes its open slots when it changes its master, and the import of each \
                slot that it takes over",
            servers: "Redis keeps the former, and all keep the latter",
            needs: "a replica and an open slot",
            is_met: |s| may_have_replica(s) && opens_slots(s),
        },
        Self {
            name: "what a replica does if an UPDATE calls it a master",
            core: "A replica that an UPDATE calls a master goes on replicating",
            servers: "So does Redis. Valkey may end the replication, as it does for a heartbeat",
            needs: "a replica under the rules of Valkey",
            is_met: |s| may_have_replica(s) && s.rules_of_nodes().any(|it| it.demotion_ends_replication),
        },
        Self {
            name: "what FORGET does during a manual failover",
            core: "A master that forgets the replica for which it has stopped its writes accepts \
                writes at once",
            servers: "They wait for the time limit",
            needs: "FORGET and a manual failover",
            is_met: |s| may_stop_writes(s) && s.all_steps().any(|it| it.forgets()),
        },
        Self {
            name: "which orphaned master a replica moves to",
            core: "A replica moves to the orphaned master with the smallest name. Its delay begins \
                when it is the one to move",
            servers: "They take the first one in a hash table, and count from when it was orphaned",
            needs: "four nodes, a replica and `allow_replica_migration`",
            is_met: |s| s.nodes.len() > 3 && s.options.allow_replica_migration && may_have_replica(s),
        },
        Self {
            name: "which failed shard has its election first",
            core: "A failed shard ranks before others for as long as it is FAIL",
            servers: "Valkey counts it for ten node timeouts",
            needs: "four nodes, a replica and a failure under `best_replica_asks_at_once`",
            is_met: |s| {
                s.nodes.len() > 3
                    && may_have_replica(s)
                    && may_suspect(s)
                    && s.rules_of_nodes().any(|it| it.best_replica_asks_at_once)
            },
        },
        Self {
            name: "which offset a master announces for a manual failover",
            core: "A master that stops its writes announces an offset that only a replica with its data has",
            servers: "A master that has had no replica since its start announces 0, and an empty replica \
                has caught up with that (H92)",
            needs: "a manual failover and a replica that may be new or outdated, without `[streams]`",
            is_met: |s| s.streams.is_none() && may_stop_writes(s) && may_lack_all_data(s),
        },
        Self {
            name: "whether a master believes a replica's impossible offset",
            core: "A master records no offset for a replica that announces more data than it has \
                written. A hardened one tells its other replicas",
            servers: "They record any offset",
            needs: "`[streams]`",
            is_met: |s| s.streams.is_some(),
        },
        Self {
            name: "which offset a replica announces during a full synchronisation",
            core: "A replica announces the offset 0 while a dump of another history arrives",
            servers: "They may announce the old offset",
            needs: "`[streams]`",
            is_met: |s| s.streams.is_some(),
        },
        Self {
            name: "whether a replica saves its data before a full synchronisation",
            core: "A replica saves its data before it takes a dump that lacks its writes",
            servers: "They overwrite the data",
            needs: "`[streams]`",
            is_met: |s| s.streams.is_some(),
        },
        Self {
            name: "whether a replica loads a dump during a manual failover",
            core: "A replica loads no dump while its manual failover waits for votes",
            servers: "They load it first",
            needs: "`[streams]` and a manual failover",
            is_met: |s| s.streams.is_some() && s.has_manual_failover(),
        },
        Self {
            name: "whether a restarted master needs a full synchronisation",
            core: "A replaced master that has written nothing since its start continues the history \
                of its file",
            servers: "They may need a dump",
            needs: "`[streams]` and a restart",
            is_met: |s| s.streams.is_some() && restarts(s),
        },
        Self {
            name: "whether the command SETSLOTSRANGE exists",
            core: "It changes several slots in one step",
            servers: "They have no such command",
            needs: "that command",
            is_met: |s| {
                s.all_steps().any(|it| matches!(it, ScriptStep::Command { text, .. } if text.to_uppercase().contains("SETSLOTSRANGE")))
            },
        },
        Self {
            name: "which commands an atomic migration forwards and accepts",
            core: "A source forwards each write, and a target refuses the name of a job that is in \
                use",
            servers: "They lose some commands, and Valkey accepts such a name",
            needs: "an atomic migration",
            is_met: Scenario::has_jobs,
        },
        Self {
            name: "when a source of Redis pauses its writes and deletes moved keys",
            core: "A source pauses at the first acknowledgement, and deletes the moved keys in one \
                step",
            servers: "Redis waits for a small lag, and can delete key by key",
            needs: "the atomic migration of Redis",
            is_met: Scenario::has_redis_jobs,
        },
        Self {
            name: "whether a paused master crashes when it loses a slot",
            core: "A master that loses a slot while its writes are paused deletes the keys, and goes on",
            servers: "Redis from 7.2 and Valkey before 8.0.2 crash (finding `paused-master-crash`)",
            needs: "such a release, and either the atomic migration of Redis, or a manual failover and \
                a slot that may move",
            is_met: |s| {
                s.releases().any(crashes_in_a_pause)
                    && (s.has_redis_jobs() || may_stop_writes(s) && slots_may_move(s))
            },
        },
    ];
}

fn crashes_in_a_pause((product, version): (Product, Version)) -> bool {
    if product == Product::Valkey { version < [8, 0, 2] } else { version >= [7, 2, 0] }
}

fn may_stop_writes(s: &Scenario) -> bool {
    s.has_manual_failover() || s.nodes.iter().any(|it| it.writes_stopped_for.is_some())
}

fn may_lack_all_data(s: &Scenario) -> bool {
    s.nodes.iter().any(|node| node.outdated)
        || s.all_steps().any(|step| step.replicates())
        || s.options.allow_replica_migration
            && s.nodes.iter().filter(|it| it.replica_of.is_some()).count() > 1
        || restarts(s)
        || slots_may_move(s)
}

fn may_reach_itself(s: &Scenario) -> bool {
    let on_disk = s.nodes.iter().filter_map(|node| node.disk.as_ref()?.believes.as_ref());
    let mut beliefs = s.nodes.iter().map(|node| &node.believes).chain(on_disk).flatten();
    let meets_itself = |step| match step {
        ScriptStep::Command { at, input: Input::Command { command, .. }, .. } => {
            matches!(command, Command::Meet { ip, .. } if *ip == *address_of(at).0)
        }
        _ => false,
    };
    beliefs.any(|it| it.address_of.is_some()) || s.all_steps().any(meets_itself)
}

fn has_other_views(s: &Scenario) -> bool {
    s.nodes
        .iter()
        .any(|node| !node.believes.is_empty() || node.disk.is_some() || node.current_epoch.is_some())
}

fn restarts(s: &Scenario) -> bool {
    s.restarts() || s.nodes.iter().any(|node| node.disk.is_some())
}

fn may_suspect(s: &Scenario) -> bool {
    let mut beliefs = s.nodes.iter().flat_map(|node| &node.believes);
    s.ends_nodes()
        || s.given_faults().any(|kind| !matches!(kind.row().suspicion, Suspicion::None))
        || s.nodes.iter().any(|node| node.down)
        || beliefs.any(|it| it.flag.is_some() || it.address_of.is_some() || !it.reported_by.is_empty())
}

fn opens_slots(s: &Scenario) -> bool {
    s.nodes.iter().any(|node| !node.importing.is_empty() || !node.migrating.is_empty() || node.disk.is_some())
        || s.commands().any(|it| matches!(it, Command::SetSlot { .. }))
}

/// Whether a master may lose a slot without a failover. It may be its last one.
fn slots_may_move(s: &Scenario) -> bool {
    let moves = |command| match command {
        Command::SetSlot { action, .. } => matches!(action, SetSlot::Node(_)),
        Command::AddSlots(_) | Command::DelSlots(_) | Command::FlushSlots | Command::Reset { .. } => true,
        _ => false,
    };
    let is_disputed = |slot| s.nodes.iter().filter(|node| node.slots.contains(&slot)).count() > 1;
    s.has_jobs() || has_other_views(s) || s.commands().any(moves) || (0..s.slots).any(is_disputed)
}

fn may_lack_slots(s: &Scenario) -> bool {
    s.nodes.iter().any(|node| node.slots.is_empty()) || slots_may_move(s)
}

fn may_have_replica(s: &Scenario) -> bool {
    s.nodes.iter().any(|node| node.replica_of.is_some())
        || s.all_steps().any(|step| step.replicates())
        || slots_may_move(s)
}
