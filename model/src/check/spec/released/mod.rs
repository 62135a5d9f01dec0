//! The parts `ballots` and `shards` of release 0.1.1. No proof uses them. They give a variant that a
//! program has written of these texts its relations and its small cluster.

use super::part::{Part, SOURCE, TARGET};
use super::small::Cluster;
use super::view::View;

const VOTERS: Cluster = Cluster {
    about: "two masters with a replica each, a witness, three ballots",
    sorts: &[&["S", "R", "T", "Q", "W"], &["0", "1", "2"], &["stay", "move"]],
    constants: &[],
    given: &[("leads", &[&[2, 0], &[1, 1], &[3, 2]])],
    unknown: None,
    relies_on: None,
};

const SHARDS: Cluster = Cluster {
    about: "two masters with a replica each, one more that joins, one node of each shard without files",
    sorts: &[&["S", "R", "T", "Q", "J"]],
    constants: &[("T", 2)],
    given: &[
        ("source", SOURCE),
        ("target", TARGET),
        ("named", &[&[0], &[1], &[2], &[3]]),
        ("files", &[&[0], &[3]]),
    ],
    unknown: Some((
        "stays",
        &[("owns", SOURCE), ("imports", TARGET), ("stored", TARGET), ("copy", TARGET), ("saved", TARGET)],
    )),
    relies_on: None,
};

/// Returns the released part with this name, if its relations have changed since.
pub(super) fn part(name: &'static str) -> Option<Part> {
    let whole = &View { keeps: |_| true, ends_before: None };
    match name {
        "ballots" => Some(Part::built_in(name, include_str!("ballots.spec"), whole, &VOTERS)),
        "shards" => Some(Part::built_in(name, include_str!("shards.spec"), whole, &SHARDS)),
        _ => None,
    }
}
