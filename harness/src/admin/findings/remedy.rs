//! The remedy of each finding, as data.

use std::sync::Arc;

use serde::Serialize;

use super::{Finding, Kind};
use crate::admin::manager::{Member, Survey, moved, quote};

/// What removes a finding.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct Remedy {
    /// What has to be done.
    pub action: Action,
    /// The command for a shell, without the options for the login. `NEW` stands for the addresses of
    /// nodes that the cluster does not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

/// The kind of a [`Remedy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Action {
    /// `fix` repairs slots, views or jobs.
    Repair,
    /// `fix` tells nodes their addresses.
    CorrectAddress,
    /// `fix` needs the addresses of nodes that have moved, were recreated or have lost `nodes.conf`.
    Gather,
    /// `fix` with all addresses adds or moves replicas, or starts manual failovers.
    Arrange,
    /// `fix` does not do it. The operator must decide, change a setting, or provide a node.
    Manual,
}

impl Remedy {
    pub(super) fn new(action: Action, command: Option<String>) -> Arc<Self> {
        Arc::new(Self { action, command })
    }

    /// Returns the remedy of a finding. `is_stranded` means that the only node has keys.
    pub(crate) fn of(finding: &Finding, survey: &Survey, is_stranded: bool) -> Arc<Self> {
        let fix = || format!("slotproof cluster fix {}", quote(&survey.entry));
        let all = || fix_all(survey.members.iter().map(Member::address));
        let node = || finding.nodes.last().and_then(|address| survey.find(address));
        let (action, command) = match finding.kind.reported() {
            Kind::UnreachableNode => (Action::Gather, all() + " NEW"),
            Kind::SlotWithoutOwner | Kind::MisplacedKeys if is_stranded || survey.silent_owners() > 0 => {
                (Action::Gather, all() + " NEW")
            }
            Kind::SlotWithoutOwner | Kind::MisplacedKeys if survey.advice_without_slots().is_some() => {
                return Self::new(Action::Manual, None);
            }
            Kind::UnknownNode if node().is_none() => {
                let gone = quote(finding.nodes.last().map_or("ID", String::as_str));
                (Action::Manual, format!("slotproof cluster del-node {} {gone}", quote(&survey.entry)))
            }
            Kind::SlotWithoutOwner
            | Kind::MisplacedKeys
            | Kind::ShardWithoutMaster
            | Kind::OpenSlot
            | Kind::DifferentOwners
            | Kind::UnknownNode => (Action::Repair, fix()),
            Kind::SlotWithSeveralOwners => (Action::Repair, fix() + " --search-multiple-owners"),
            Kind::ReplicaWithoutMaster => (Action::Arrange, all()),
            Kind::DifferentEpochs if node().is_some_and(|it| survey.overrated().contains(&it.id)) => {
                (Action::Arrange, all())
            }
            Kind::StuckMigration => (Action::Repair, fix()),
            Kind::ForgottenReplica => (Action::Repair, fix_all(finding.nodes.iter().cloned())),
            Kind::UnreachableAddress => match node() {
                Some(node) if survey.disputes_address(&node.id) => (Action::CorrectAddress, all()),
                Some(node) if moved::other_address(survey, node).is_some() => (Action::CorrectAddress, fix()),
                _ => return Self::new(Action::Manual, None),
            },
            _ => return Self::new(Action::Manual, None),
        };
        Self::new(action, Some(command))
    }
}

/// Returns the command that runs `fix` with these addresses.
pub(super) fn fix_all(addresses: impl Iterator<Item = String>) -> String {
    addresses.fold("slotproof cluster fix".into(), |line, address| line + " " + &quote(&address))
}
