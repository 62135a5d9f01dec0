//! Says what is left of the promise of a hand-over in a given cluster. The promise is that a move adds no
//! risk, and ends without an operator. It needs enough voters, and a target that keeps its keys as well as
//! the source does.

use std::collections::BTreeSet;
use std::io;

use slotproof_model::NodeId;

use super::Faults;
use super::report::Notes;
use super::snapshot::{Node, Snapshot};
use crate::admin::manager::Survey;
use crate::admin::reshard::Move;

/// With fewer voters, a majority needs each of them.
const ENOUGH_VOTERS: usize = 3;

/// The values of `appendfsync`, from the least durable one.
const FSYNC_POLICIES: [&str; 3] = ["no", "everysec", "always"];

/// Adds a warning for each limit of the promise in these moves.
///
/// # Errors
/// When a master does not answer.
pub(super) fn check(
    survey: &mut Survey,
    snapshot: &Snapshot,
    moves: &[Move],
    faults: Faults,
    notes: &mut Notes,
) -> io::Result<()> {
    let mut warnings = Vec::new();
    for (from, to) in moves.iter().map(|it| (it.from, it.to)).collect::<BTreeSet<_>>() {
        let Some((source, target)) = snapshot.node(&from).zip(snapshot.node(&to)) else { continue };
        match (source.server.hands_over(), target.server.hands_over()) {
            (true, true) => {}
            (false, false) => continue,
            _ => {
                warnings.push(format!(
                    "{} and {} use the protocol of Valkey, in which no majority decides. The promise of the hand-over does \
                     not hold for them",
                    source.address, target.address
                ));
                continue;
            }
        }
        warnings.extend(few_voters(snapshot, source, target));
        warnings.extend(lone_masters(snapshot, source, target));
        warnings.extend(less_durable(survey, source, target)?);
        // The worlds have such a master as a witness. Against one crash that makes no difference.
        let has_no_vote = |n: &&Node| n.server.rules == "hardened" && !n.server.hands_over();
        if let Some(old) = snapshot.voters().find(has_no_vote).filter(|_| faults.crashes > 1) {
            let text =
                format!("whether enough voters survive several crashes, because {} has no vote", old.address);
            notes.unchecked.extend((!notes.unchecked.contains(&text)).then_some(text));
        }
    }
    let mut seen = BTreeSet::new();
    notes.warnings.extend(warnings.into_iter().filter(|text| seen.insert(text.clone())));
    Ok(())
}

/// Returns the number of nodes that vote on a hand-over between these masters.
fn voters(snapshot: &Snapshot, masters: [NodeId; 2]) -> usize {
    let takes_part = |n: &Node| masters.contains(&n.master.unwrap_or(n.id));
    let is_witness = |n: &Node| n.is_master() && !n.slots.is_empty() && !n.is_down && n.server.hands_over();
    snapshot.nodes.iter().filter(|n| takes_part(n) || is_witness(n)).count()
}

fn few_voters(snapshot: &Snapshot, source: &Node, target: &Node) -> Option<String> {
    (voters(snapshot, [source.id, target.id]) < ENOUGH_VOTERS).then(|| {
        format!(
            "Only {} and {} vote on their hand-over, so a decision needs both. If one of them ends meanwhile, no key is lost \
             by the move, but clients may wait for the moving slots until it runs again. If it is lost for good, send \
             CLUSTER CANCELSLOTMIGRATIONS FORCE to the other. A replica or a third Slotproof master avoids this",
            source.address, target.address
        )
    })
}

fn lone_masters(snapshot: &Snapshot, source: &Node, target: &Node) -> Vec<String> {
    let is_alone = |master: &Node| snapshot.replica_of(&master.id).is_none();
    let (from, to) = (&source.address, &target.address);
    let of_source = is_alone(source)
        .then(|| format!("{from} has no replica. If it ends for good, the keys that have not left it are lost, as without a move"));
    let of_target = is_alone(target).then(|| {
        let before = if is_alone(source) { "" } else { ", although their source has a replica" };
        format!("{to} has no replica. If it ends for good, the keys that have moved there are lost{before}")
    });
    of_source.into_iter().chain(of_target).collect()
}

fn less_durable(survey: &mut Survey, source: &Node, target: &Node) -> io::Result<Option<String>> {
    let (from, to) = (&source.address, &target.address);
    if source.is_volatile {
        return Ok(None);
    }
    if target.is_volatile {
        return Ok(Some(format!(
            "{from} has an append-only file, and {to} has none. The keys that have moved are only as durable as the other \
             keys of {to}: a restart of its whole shard loses them back to its last snapshot"
        )));
    }
    let mut policy = |node: &Node| -> io::Result<Option<usize>> {
        let value = survey.peer(&node.id)?.directive("appendfsync")?;
        Ok(FSYNC_POLICIES.iter().position(|name| value.as_deref() == Some(name)))
    };
    Ok(match (policy(source)?, policy(target)?) {
        (Some(old), Some(new)) if new >= old => None,
        (Some(old), Some(new)) => Some(format!(
            "{from} has appendfsync {}, and {to} has appendfsync {}. The keys that have moved are only as durable as the \
             other keys of {to}: a power failure of its whole shard can lose more of them than before",
            FSYNC_POLICIES[old], FSYNC_POLICIES[new]
        )),
        _ => Some(format!(
            "It is not known whether {to} keeps its keys as durably as {from}: CONFIG GET appendfsync is refused"
        )),
    })
}
