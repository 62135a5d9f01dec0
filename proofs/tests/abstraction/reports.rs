//! Claim: the abstractions of suspicions and failure reports lose nothing.

use std::collections::HashSet;

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_model::{NodeState, Report};
use slotproof_proofs::built_in;

use super::{Nodes, combinations};

#[test]
fn reports_about_failed_nodes_may_be_cleared() {
    // The node states are equal, except for reports about masters with slots that are FAIL.
    for name in ["fd-3-crash", "fd-3-cut-out"] {
        let mut s = built_in(name);
        s.stale_headers = 0;
        let cleared = |options: bool| {
            let mut s = s.clone();
            s.options.clear_reports = options;
            let world = World::new(s).expect("a world");
            let bare = |nodes: Nodes| nodes.into_iter().map(|(n, _)| n.without_reports_of_failed()).collect();
            combinations(&world, Vec::new()).1.map(bare).collect::<HashSet<Vec<NodeState>>>()
        };
        assert!(cleared(true) == cleared(false), "{name}");
    }
}

/// Like [`same_sets`], for options that drop reports which no step reads. The node states are
/// equal, except for reports about nodes that the holder of the report does not suspect.
fn same_sets_but_for_unread_reports(name: &str, stale: u8, change: impl Fn(&mut Scenario, bool)) {
    let [with, without] = [true, false].map(|on| {
        let mut s = built_in(name);
        s.stale_headers = stale;
        s.symmetric.clear();
        change(&mut s, on);
        let world = World::new(s).expect("a world");
        let bare =
            |nodes: Nodes| nodes.into_iter().map(|(n, _)| n.without_reports_of_unsuspected()).collect();
        let (report, seen) = combinations(&world, world.all_properties());
        assert!(report.complete(), "explored to the end");
        (report.states, seen.map(bare).collect::<HashSet<Vec<NodeState>>>())
    });
    assert!(with.1 == without.1, "{name}, {stale}: {} and {} node states", with.1.len(), without.1.len());
    assert!(with.0 <= without.0, "{name}, {stale}: {} and {} states", with.0, without.0);
}

#[test]
#[ignore = "long: 60 s"]
fn reports_that_are_never_read_may_be_left_out() {
    let change = |s: &mut Scenario, left_out: bool| s.options.keep_unread_reports = !left_out;
    for name in ["fd-3-crash", "fd-3-cut-in", "fd-3-cut-out", "fd-3-early", "fd-3-2-deaths", "fd-3-cut-pair"]
    {
        same_sets_but_for_unread_reports(name, 1, change);
    }
    for name in ["fd-3-pause", "fd-3-lost-ping", "fd-3-death-cut", "fd-5-crash"] {
        same_sets_but_for_unread_reports(name, 0, change);
    }
}

/// What all nodes of a state know about one node: its flags at each of them, and the failure
/// reports about it.
type Thoughts = Vec<(bool, bool, Vec<Report>)>;

/// Returns what is known about each of these nodes, in all states.
fn thoughts(s: Scenario, about: &[usize]) -> Vec<HashSet<Thoughts>> {
    let world = World::new(s).expect("a world");
    let (report, seen) = combinations(&world, world.all_properties());
    assert!(report.complete(), "explored to the end");
    let mut all = vec![HashSet::new(); about.len()];
    for nodes in seen {
        for (of, all) in about.iter().zip(&mut all) {
            let of = nodes[*of].0.me();
            let peers = nodes.iter().filter_map(|(n, _)| n.peer(&of));
            all.insert(peers.map(|p| (p.is_pfail(), p.is_fail(), p.reports.clone())).collect());
        }
    }
    all
}

/// Compares two worlds: in one only a single node may be suspected, in the other all may. Checks
/// that the nodes know equal things about that single node in both.
fn node_by_node(name: &str, stale: u8) {
    let mut all = built_in(name);
    all.stale_headers = stale;
    all.symmetric.clear();
    all.options.suspicion_of = None;
    let nodes = Vec::from_iter(0..all.nodes.len());
    let of_all = thoughts(all.clone(), &nodes);
    for (of, all_thoughts) in nodes.into_iter().zip(of_all) {
        let mut one = all.clone();
        let node = all.nodes[of].name.clone();
        one.options.suspicion_of = Some(vec![node.clone()]);
        let one = thoughts(one, &[of]).remove(0);
        assert!(one == all_thoughts, "{name}, {stale}, of {node}: {} and {}", one.len(), all_thoughts.len());
        assert!(!one.is_empty());
    }
}

#[test]
#[ignore = "long: 15 s"]
fn failure_detection_may_be_explored_node_by_node() {
    for name in ["fd-3-crash", "fd-3-cut-in", "fd-3-cut-out", "fd-3-2-deaths", "fd-3-cut-pair"] {
        node_by_node(name, 1);
    }
    for name in ["fd-3-pause", "fd-3-crash-pause", "fd-3-death-cut", "fd-3-death-cut-in", "fd-5-crash"] {
        node_by_node(name, 0);
    }
}

#[test]
#[ignore = "long: 60 s"]
fn failure_detection_may_be_explored_node_by_node_in_larger_worlds() {
    node_by_node("fd-3-pause", 1);
    node_by_node("fd-3-cut-both", 0);
}

#[test]
#[ignore = "long: 300 s"]
fn failure_detection_may_be_explored_node_by_node_in_the_largest_worlds() {
    LARGER_OF_TWO.iter().for_each(|name| node_by_node(name, 0));
}

/// Turns on the abstractions for unread reports and for FAIL messages, or turns them off.
fn bare(s: &mut Scenario, bare: bool) {
    s.options.keep_unread_reports = !bare;
    s.options.fail_bits = bare;
}

#[test]
#[ignore = "slow"]
fn unread_reports_may_be_left_out_while_two_nodes_are_away() {
    same_sets_but_for_unread_reports("fd-3-crash-pause", 0, bare);
    same_sets_but_for_unread_reports("fd-3-death-cut-in", 0, bare);
}

/// Makes this comparison for larger worlds too, with up to millions of states.
#[test]
#[ignore = "long: 60 s"]
fn unread_reports_may_be_left_out_while_two_nodes_are_away_in_larger_worlds() {
    same_sets_but_for_unread_reports("fd-3-cut-both", 0, bare);
}

#[test]
#[ignore = "long: 900 s"]
fn unread_reports_may_be_left_out_in_the_largest_worlds() {
    for name in LARGER_OF_TWO {
        same_sets_but_for_unread_reports(name, 0, bare);
    }
}

#[test]
#[ignore = "long: 200 s"]
fn unread_reports_may_be_left_out_at_a_greater_bound() {
    same_sets_but_for_unread_reports("fd-3-crash-pause", 1, bare);
}

const LARGER_OF_TWO: [&str; 5] =
    ["fd-3-2-cuts-out", "fd-3-2-cuts-in", "fd-3-2-pauses", "fd-3-pause-cut-out", "fd-3-pause-cut-in"];
