//! Repairs the cluster after a fault, so that the next round begins with three masters and a
//! replica of each.

use std::io;
use std::path::Path;

use super::{SHARDS, finished, role};
use crate::lab::cluster::{Cluster, Node, Seen};

/// Waits until three masters run, all replicas are connected to their masters, and all views are
/// equal.
pub(super) fn healed(cluster: &Cluster) -> io::Result<()> {
    cluster.wait("each master has its replica", |c| {
        let roles = c.nodes.iter().map(role).collect::<io::Result<Vec<_>>>()?;
        let masters = roles.iter().filter(|(is_master, _)| *is_master).count();
        Ok(masters == SHARDS && roles.iter().all(|(is_master, is_linked)| *is_master || *is_linked))
    })?;
    cluster.wait_settled()
}

/// Finishes interrupted moves of slots, and joins shards that have two masters. Returns the number
/// of joined shards.
pub(super) fn repair(tool: &Path, cluster: &Cluster) -> io::Result<usize> {
    let mut joined = 0;
    loop {
        cluster.wait("each node is a master with slots, or has one", |c| {
            let owners = owners(&c.nodes[0])?;
            let has_place = |node: &Node| {
                let (is_master, is_linked) = role(node)?;
                let id = node.id()?;
                Ok(if is_master { owners.iter().any(|seen| seen.id == id) } else { is_linked })
            };
            c.all(has_place)
        })?;
        cluster.wait_settled()?;
        let entry = cluster.nodes[0].address();
        let is_open =
            |node: &Node| Ok(node.view()?.iter().any(|n| n.slots.iter().any(|s| s.starts_with('['))));
        if !cluster.all(|node| is_open(node).map(|open| !open))? {
            fix(tool, &entry)?;
            continue;
        }
        let owners = owners(&cluster.nodes[0])?;
        if owners.len() <= SHARDS {
            spread(cluster)?;
            healed(cluster)?;
            return Ok(joined);
        }
        join(tool, &entry, &cluster.nodes[0].view()?, owners)?;
        joined += 1;
    }
}

/// Runs `slotproof cluster fix`. If a node fails while a key moves, both nodes can have the key
/// afterwards, and clients change one of the copies. The copy that clients get stays. The histories
/// show if the other one had the last value.
pub(super) fn fix(tool: &Path, entry: &str) -> io::Result<()> {
    let options = ["--yes", "--replace", "--accept-misplaced", "--accept-old-files", "--accept-empty-slots"];
    finished(tool, &Vec::from_iter(["cluster", "fix", entry].into_iter().chain(options).map(String::from)))
}

/// Returns the positions of the masters with slots, each with the positions of its running
/// replicas.
pub(super) fn masters_and_replicas(cluster: &Cluster) -> io::Result<Vec<(usize, Vec<usize>)>> {
    let mut own = Vec::new();
    for (at, node) in cluster.nodes.iter().enumerate() {
        // A node that does not answer is left out.
        let Ok(view) = node.view() else { continue };
        own.extend(view.into_iter().find(|seen| seen.flags.contains("myself")).map(|seen| (at, seen)));
    }
    let replicas =
        |id: &String| own.iter().filter(|(_, seen)| seen.master == *id).map(|(at, _)| *at).collect();
    let masters = own.iter().filter(|(_, seen)| !seen.slots.is_empty());
    Ok(masters.map(|(at, seen)| (*at, replicas(&seen.id))).collect())
}

/// Gives each master a replica. A master without one gets a replica of a master that has several.
pub(super) fn spread(cluster: &Cluster) -> io::Result<()> {
    cluster.wait("each master has a replica", |c| {
        let shards = masters_and_replicas(c)?;
        let Some((master, _)) = shards.iter().find(|(_, of)| of.is_empty()) else { return Ok(true) };
        if let Some(replica) = shards.iter().find(|(_, of)| of.len() > 1).and_then(|(_, of)| of.first()) {
            let master = c.nodes[*master].id()?;
            c.nodes[*replica].ask(&format!("CLUSTER REPLICATE {master}"))?;
        }
        Ok(false)
    })
}

/// Returns the nodes that own slots.
fn owners(node: &Node) -> io::Result<Vec<Seen>> {
    Ok(node.view()?.into_iter().filter(|seen| !seen.slots.is_empty()).collect())
}

/// Joins two masters without replicas: the smallest one gives all its slots to the largest one, and
/// becomes its replica.
fn join(tool: &Path, entry: &str, view: &[Seen], mut owners: Vec<Seen>) -> io::Result<()> {
    owners.retain(|owner| view.iter().all(|seen| seen.master != owner.id));
    let size = |seen: &Seen| seen.slots.iter().map(|range| width(range)).sum::<usize>();
    owners.sort_by_key(size);
    let [small, .., large] = owners.as_slice() else {
        return Err(io::Error::other("there are too many masters, and each has a replica"));
    };
    let words = ["cluster", "reshard", entry, "--from", &small.id, "--to", &large.id, "--slots"];
    let mut words: Vec<String> = words.map(Into::into).into();
    // The target may have old copies of the keys, from the time when it was a replica.
    words.extend([size(small).to_string(), "--replace".into(), "--yes".into(), "--no-plan".into()]);
    finished(tool, &words)
}

/// Returns the number of slots in a range such as `0-99`.
fn width(range: &str) -> usize {
    crate::admin::manager::ranges(range).map_or(0, |slots| slots.len())
}
