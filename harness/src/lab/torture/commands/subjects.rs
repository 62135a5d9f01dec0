//! The commands under test: their nodes, their arguments, and the state that they must reach.

use std::io;

use clap::ValueEnum;

use super::healing::is_healed;
use super::nodes::Nodes;
use super::nodes::Role::{
    self, New, NewReplica, Source, SourceReplica, Target, TargetReplica, Third, ThirdReplica,
};
use crate::lab::cluster::Seen;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Subject {
    /// Six empty nodes become three masters with a replica each.
    Create,
    /// The new node joins as a master.
    AddMaster,
    /// The new node joins as a replica of the source.
    AddReplica,
    /// The only replica of the source leaves.
    DelReplica,
    /// The new node leaves. It is an empty master with a replica.
    DelMaster,
    /// Slot 0 moves from the source to the target, key by key.
    Reshard,
    /// Slot 0 moves by an atomic migration.
    ReshardAtomic,
    /// Slot 0 moves because of weights.
    Rebalance,
    /// Slot 0 is open, with keys at both masters, and is closed.
    Fix,
    /// The same slot is closed by `plan fix --yes`.
    PlanFix,
    /// All nodes have restarted at other addresses, and are introduced again.
    FixAddresses,
    /// The source's replica has come back without its files, and takes the place of its old id.
    FixRecreated,
    /// The target has no replica, and gets the new node.
    FixReplica,
    /// One of three hosts has two masters, and one has a whole shard. The roles are spread.
    FixSpread,
    /// All nodes have restarted with their keys but without nodes.conf, and become a cluster again.
    FixConf,
    /// The source's replica replaces the source.
    Failover,
    /// The new node takes the place of the source.
    Replace,
    /// The keys are saved as RDB files in {dir}/backup.
    Backup,
    /// An empty cluster gets the keys of the backup in {dir}/backup.
    Restore,
    /// Any change by a program of your own. Only the keys and the exit status are judged.
    Other,
}

impl Subject {
    pub(super) fn line_of_tool(self) -> Option<&'static str> {
        Some(match self {
            Self::Create => {
                "create {source} {target} {third} {source-replica} {target-replica} {new} --replicas 1 --yes"
            }
            Self::AddMaster => "add-node {new} {third}",
            Self::AddReplica => "add-node {new} {third} --slave --master-id {source-id}",
            Self::DelReplica => "del-node {third} {source-replica-id}",
            Self::DelMaster => "del-node {third} {new-id}",
            Self::Reshard => {
                "reshard {third} --to {target-id} --ranges 0-0 --migration key-by-key --accept-crashes --yes"
            }
            Self::ReshardAtomic => {
                "reshard {third} --to {target-id} --ranges 0-0 --migration atomic --accept-crashes --yes"
            }
            Self::Rebalance => {
                "rebalance {third} --weight {source-id}=5460 {target-id}=5462 {third-id}=5462 \
                 --threshold 0.001 --accept-crashes --yes"
            }
            Self::Fix | Self::PlanFix => "fix {third} --yes",
            Self::FixAddresses | Self::FixRecreated | Self::FixSpread | Self::FixConf => {
                "fix {third} {target} {source} {source-replica} {target-replica} {third-replica} --yes"
            }
            Self::FixReplica => "fix {third} {target} {source} {source-replica} {new} {third-replica} --yes",
            Self::Backup => "backup {third} {dir}/backup",
            Self::Failover => "failover {source-replica}",
            Self::Replace => "replace {source} {new} --accept-crashes --yes",
            Self::Restore => "restore {third} {dir}/backup",
            Self::Other => return None,
        })
    }

    pub(super) fn line_of_cli(self) -> Option<&'static str> {
        Some(match self {
            Self::Create => {
                "create {source} {target} {third} {source-replica} {target-replica} {new} --cluster-replicas 1"
            }
            Self::AddMaster | Self::DelReplica | Self::DelMaster | Self::Backup => self.line_of_tool()?,
            Self::AddReplica => "add-node {new} {third} --cluster-slave --cluster-master-id {source-id}",
            Self::Reshard => {
                "reshard {third} --cluster-from {source-id} --cluster-to {target-id} --cluster-slots 1"
            }
            Self::Rebalance => {
                "rebalance {third} --cluster-weight {source-id}=5460 {target-id}=5462 {third-id}=5462 \
                 --cluster-threshold 0.001"
            }
            Self::Fix => "fix {third}",
            _ => return None,
        })
    }

    /// Whether `slotproof plan` has a verdict about crashes during this command.
    pub(super) fn has_plan(self) -> bool {
        !self.repairs()
            && !self.heals()
            && !matches!(self, Self::Create | Self::Backup | Self::Restore | Self::Other)
    }

    pub(super) fn moves_slot(self) -> bool {
        matches!(self, Self::Reshard | Self::ReshardAtomic | Self::Rebalance)
    }

    /// Whether the program may move or copy keys in batches.
    pub(super) fn handles_keys(self) -> bool {
        self.moves_slot()
            || self.repairs()
            || matches!(self, Self::Replace | Self::Backup | Self::Restore | Self::Other)
    }

    /// Whether it closes an open slot.
    pub(super) fn repairs(self) -> bool {
        matches!(self, Self::Fix | Self::PlanFix)
    }

    /// Whether it repairs members or addresses.
    pub(super) fn heals(self) -> bool {
        self.begins_down() || matches!(self, Self::FixRecreated | Self::FixReplica | Self::FixSpread)
    }

    /// Whether no client can read a key before the command.
    pub(super) fn begins_down(self) -> bool {
        matches!(self, Self::FixAddresses | Self::FixConf)
    }

    pub(super) fn roles(self) -> Vec<Role> {
        let further: &[Role] = match self {
            Self::Create | Self::Other => &[TargetReplica, New],
            Self::AddMaster | Self::AddReplica | Self::Replace => &[New],
            Self::DelMaster => &[New, NewReplica],
            Self::DelReplica | Self::Failover => &[],
            Self::FixReplica => &[ThirdReplica, New],
            _ if self.heals() => &[TargetReplica, ThirdReplica],
            _ => &[TargetReplica],
        };
        [&[Third, Target, Source, SourceReplica], further].concat()
    }

    /// Returns the node that the command is about, besides the source.
    pub(super) fn partner(self) -> Role {
        match self {
            Self::AddMaster | Self::AddReplica | Self::DelMaster | Self::Replace | Self::FixReplica => New,
            Self::DelReplica | Self::Failover | Self::FixRecreated | Self::FixSpread | Self::FixConf => {
                SourceReplica
            }
            _ => Target,
        }
    }

    /// Whether the change is made. No node may have failed.
    pub(super) fn is_done(self, nodes: &Nodes) -> io::Result<bool> {
        let view = nodes.node(Third).view()?;
        let line = |role| view.iter().find(|it| it.id == nodes.id(role));
        let has_first = |it: &Seen| it.slots.iter().any(|range| range == "0" || range.starts_with("0-"));
        let owns = |role| line(role).is_some_and(has_first);
        let follows = |role, master| line(role).is_some_and(|it| it.master == nodes.id(master));
        let mut is_closed = true;
        for role in [Source, Target, Third] {
            let view = nodes.node(role).view()?;
            is_closed &= view.iter().flat_map(|it| &it.slots).all(|range| !range.starts_with('['));
        }
        let is_covered = nodes.node(Third).info("cluster_slots_assigned")? == "16384";
        Ok(match self {
            Self::Create => is_covered && view.iter().filter(|it| it.master != "-").count() == 3,
            Self::AddMaster => line(New).is_some(),
            Self::AddReplica => follows(New, Source),
            Self::DelReplica => line(SourceReplica).is_none(),
            Self::DelMaster => line(New).is_none() && !follows(NewReplica, New),
            Self::Reshard | Self::ReshardAtomic | Self::Rebalance => owns(Target) && is_closed,
            Self::Fix | Self::PlanFix => is_covered && is_closed,
            Self::Failover => owns(SourceReplica),
            Self::Replace => line(New).is_some() && line(Source).is_none(),
            Self::FixAddresses | Self::FixRecreated | Self::FixReplica | Self::FixSpread | Self::FixConf => {
                is_healed(nodes)?
            }
            Self::Backup | Self::Restore | Self::Other => true,
        })
    }
}
