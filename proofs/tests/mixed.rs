//! Claim: a cluster of hardened nodes and nodes of Redis violates no property that a cluster of
//! Redis nodes does not violate too.

use slotproof_model::check::scenario::{Family, Scenario};
use slotproof_proofs::worlds::is_hardened_too;
use slotproof_proofs::{Row, built_in, explore};

use crate::ledger::LEDGER;
use crate::parts::{Part, in_parts};

/// `cargo test` explores the worlds with fewer states than this.
const TINY: usize = 500;
const SMALL: usize = 5_000;

/// Explores a world in which some nodes are hardened: `hardened` has a bit for each node. Returns
/// the violated properties that are not in `known`.
fn worse(row: &Row, hardened: usize, known: &[&str]) -> Vec<String> {
    let mut scenario: Scenario = built_in(row.0);
    scenario.stale_headers = row.1;
    // Nodes with different rules are not exchangeable.
    scenario.symmetric.clear();
    for (_, node) in scenario.nodes.iter_mut().enumerate().filter(|(n, _)| hardened >> n & 1 == 1) {
        node.rules = Some("hardened".into());
    }
    let e = explore(scenario);
    assert!(e.report.complete(), "{}: explored to the end, {:?}", row.0, e.report.bounds);
    let found = e.violated().into_iter().filter(|property| !known.contains(property));
    found.map(ToString::to_string).collect()
}

/// Returns the mixtures that violate more than a cluster of Redis nodes.
fn worse_mixtures(
    part: Part,
    family: Family,
    sizes: std::ops::Range<usize>,
    masks: impl Fn(usize) -> Vec<usize>,
) -> Vec<String> {
    let rows = LEDGER.iter().filter(|row| sizes.contains(&row.2) && is_hardened_too(row));
    let mut found = Vec::new();
    for row in part.of_rows(rows.filter(|row| built_in(row.0).family == family)) {
        // In the ledger, the length of its counterexample follows each violated property.
        let known: Vec<&str> = row.4.split(", ").filter_map(|text| text.split(' ').next()).collect();
        for mask in masks(built_in(row.0).nodes.len()) {
            let violated = worse(row, mask, &known);
            if !violated.is_empty() {
                found.push(format!("{} with hardened nodes {mask:#b}: {}", row.0, violated.join(", ")));
            }
        }
    }
    found
}

fn all_mixtures(nodes: usize) -> Vec<usize> {
    (1..(1 << nodes) - 1).collect()
}

fn one_hardened(nodes: usize) -> Vec<usize> {
    (0..nodes).map(|n| 1 << n).collect()
}

#[test]
#[ignore = "slow"]
fn no_mixture_is_worse_in_a_failover() {
    assert_eq!(worse_mixtures(Part::WHOLE, Family::Failover, 0..TINY, all_mixtures), [""; 0]);
}

#[test]
#[ignore = "long: 30 s"]
fn no_mixture_is_worse_in_small_worlds() {
    assert_eq!(worse_mixtures(Part::WHOLE, Family::Failover, TINY..SMALL, all_mixtures), [""; 0]);
}

#[test]
#[ignore = "long: 40 s"]
fn no_mixture_is_worse_in_medium_worlds() {
    assert_eq!(worse_mixtures(Part::WHOLE, Family::Failover, SMALL..2 * SMALL, all_mixtures), [""; 0]);
}

in_parts!(no_mixture_is_worse_in_larger_worlds, "long: 200 s", [a, b, c]);
fn no_mixture_is_worse_in_larger_worlds(part: Part) {
    assert_eq!(worse_mixtures(part, Family::Failover, 2 * SMALL..usize::MAX, one_hardened), [""; 0]);
}

#[test]
#[ignore = "long: 750 s"]
fn no_mixture_is_worse_in_the_other_families() {
    for family in [Family::Gossip, Family::FailureDetection, Family::SlotMigration] {
        assert_eq!(worse_mixtures(Part::WHOLE, family, 0..SMALL, one_hardened), [""; 0]);
    }
}
