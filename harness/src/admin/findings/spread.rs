//! Turns the risks of a [`Placement`] into findings.

use std::sync::Arc;

use slotproof_model::NodeId;

use super::finding::listed;
use super::remedy::fix_all;
use super::{Action, Finding, Kind, Remedy};
use crate::admin::manager::placement::{Placement, Risk};
use crate::admin::manager::{counted, quote};

/// Returns the findings with their remedies. The `idle` masters could become replicas.
pub(super) fn findings(placement: &Placement<'_>, idle: &[NodeId]) -> Vec<Finding> {
    let (risks, seats) = (placement.risks(), placement.seats);
    if risks.is_empty() {
        return Vec::new();
    }
    let mut best = placement.clone();
    best.improve(idle, &[]);
    let left = best.risks();
    let arrange = Remedy::new(Action::Arrange, Some(fix_all(seats.iter().map(|it| it.address.clone()))));
    let finding = |risk: Risk| {
        let involved = placement.nodes(risk);
        let first = &seats[involved[0]];
        let nodes = Vec::from_iter(involved.iter().map(|n| seats[*n].address.clone()));
        let (names, host) = (listed(&nodes), &first.host);
        let text = match risk {
            Risk::NoReplica(_) => {
                format!("{names} has {} and no replica that answers", counted(first.slots, "slot"))
            }
            Risk::OneHost(_) => format!("{names} are on host {host}"),
            Risk::Majority { left, all, .. } => format!(
                "without host {host}, {left} of {all} masters would be left to vote, and {} votes are needed: {names} {} there",
                all / 2 + 1,
                if nodes.len() == 1 { "is" } else { "are" }
            ),
        };
        let remedy = match risk {
            Risk::Majority { .. } if left.iter().any(|it| kind(*it) == kind(risk)) => {
                Remedy::new(Action::Manual, None)
            }
            _ if left.contains(&risk) => {
                let master = quote(&first.address);
                Remedy::new(
                    Action::Manual,
                    Some(format!("slotproof cluster add-node NEW {master} --master-id {}", first.role.id)),
                )
            }
            _ => Arc::clone(&arrange),
        };
        Finding { nodes, remedy: Some(remedy), ..Finding::new(kind(risk), &[], text) }
    };
    risks.into_iter().map(finding).collect()
}

/// Returns a line for each kind of risk that a change has made more frequent.
pub(crate) fn added(before: &Placement<'_>, after: &Placement<'_>) -> Vec<String> {
    let (old, new) = (before.risks(), findings(after, &[]));
    let line = |cases: &[Finding]| {
        let old = Vec::from_iter(old.iter().filter(|it| kind(**it) == cases[0].kind));
        let further = cases.len().checked_sub(old.len() + 1)?;
        let known =
            Vec::from_iter(old.iter().flat_map(|it| before.nodes(**it)).map(|n| &before.seats[n].address));
        Some(cases.iter().min_by_key(|it| known.contains(&&it.nodes[0]))?.line(further))
    };
    new.chunk_by(|a, b| a.kind == b.kind).filter_map(line).collect()
}

fn kind(risk: Risk) -> Kind {
    match risk {
        Risk::NoReplica(_) => Kind::MasterWithoutReplica,
        Risk::OneHost(_) => Kind::ShardOnOneHost,
        Risk::Majority { .. } => Kind::MajorityOnOneHost,
    }
}
