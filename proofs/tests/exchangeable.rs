//! Claim: if some nodes of a world are exchangeable, it is enough to explore one of the states that
//! differ only in the order of these nodes (the key `symmetric`).

use slotproof_model::check::retrace::{follow, read};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_proofs::{built_in, explore};

use crate::abstraction::node;

/// Explores a world with and without exchangeable nodes. Checks that the states of the smaller
/// search stand for exactly as many states as the larger one has.
fn stand_for_all(name: &str, stale: u8, groups: &[&[&str]]) {
    let mut all = built_in(name);
    all.stale_headers = stale;
    all_orders(all, groups);
}

fn all_orders(mut all: Scenario, groups: &[&[&str]]) {
    let name = all.name.clone();
    all.symmetric = Vec::new();
    // A may be suspected in these worlds. It is exchangeable with other such nodes only if FAIL
    // messages have no order.
    all.options.fail_bits |= groups.iter().any(|g| g.contains(&"A"));
    let mut few = all.clone();
    few.symmetric = groups.iter().map(|g| g.iter().map(ToString::to_string).collect()).collect();
    let all = explore(all);
    let world = World::new(few).expect("a world");
    let mut behind = 0;
    let search = world.search();
    let report = search.visitor(|state| behind += world.worlds_behind(state)).run().expect("a report");
    assert_eq!(behind, all.report.states, "{name}");
    assert!(
        report.states < all.report.states && report.complete() && report.depth == all.report.depth,
        "{name}"
    );
    for property in world.scenario().expect.keys() {
        let steps = report.counterexample(property).map(|c| c.path.steps.len());
        assert_eq!(steps, all.steps(property), "{name}, {property}");
    }
}

#[test]
#[ignore = "long: 60 s"]
fn symmetric_nodes_stand_for_all_their_orders() {
    stand_for_all("fd-5-crash", 0, &[&["B", "C", "D", "E"]]);
    stand_for_all("fd-5-crash", 0, &[&["B", "C"], &["D", "E"]]);
    stand_for_all("fd-3-crash", 1, &[&["B", "C"]]);
    stand_for_all("fd-3-cut-out", 1, &[&["B", "C"]]);
    stand_for_all("fd-3-cut-in", 1, &[&["B", "C"]]);
    stand_for_all("fd-3-lost-ping", 0, &[&["B", "C"]]);
    stand_for_all("fd-3-early", 1, &[&["A", "B", "C"]]);
    stand_for_all("fd-3-2-deaths", 1, &[&["A", "B"]]);
    // The votes for these nodes have to be exchanged too.
    stand_for_all("failover-late-votes", 0, &[&["B", "C"]]);
}

/// A world has at most six nodes, which have 720 orders.
#[test]
fn six_nodes_are_symmetric() {
    let mut s = built_in("fd-5-crash");
    s.nodes.push(node("F", 6, &[5]));
    s.slots = 6;
    s.faults.deaths = 0.into();
    s.faults.early_pfail = 1.into();
    s.faults.nodes.clear();
    s.nodes.iter_mut().for_each(|n| n.current_epoch = Some(6));
    all_orders(s, &[&["A", "B", "C", "D", "E", "F"]]);
}

#[test]
#[ignore = "long: 60 s"]
fn symmetric_nodes_stand_for_all_their_orders_in_large_worlds() {
    stand_for_all("fd-3-pause", 1, &[&["B", "C"]]);
    stand_for_all("fd-3-crash-pause", 0, &[&["A", "B"]]);
    stand_for_all("fd-3-cut-both", 0, &[&["A", "B"]]);
}

/// Without exchangeable nodes the world has 12 million states. If only one node may be suspected,
/// it has a hundredth of them.
#[test]
#[ignore = "long: 15 s"]
fn three_of_five_voters_are_symmetric() {
    let mut one = built_in("fd-5-2-crashes");
    one.options.suspicion_of = Some(vec!["A".into()]);
    all_orders(one, &[&["C", "D", "E"]]);
}

#[test]
#[ignore = "long: 1300 s"]
fn three_of_five_voters_are_symmetric_whichever_is_suspected() {
    stand_for_all("fd-5-2-crashes", 0, &[&["C", "D", "E"]]);
}

#[test]
fn nodes_that_differ_are_not_symmetric() {
    let refused = |name: &str, groups: &[&[&str]], why: &str| {
        let mut s = built_in(name);
        s.symmetric = groups.iter().map(|g| g.iter().map(ToString::to_string).collect()).collect();
        let error = World::new(s).err().expect("refused").to_string();
        assert!(error.contains(why), "{name}: {error}");
    };
    refused("fd-3-crash", &[&["A", "B"]], "may differ only");
    refused("fd-3-crash", &[&["B", "C"], &["B"]], "twice");
    refused("gossip-collision", &[&["A", "B"]], "different epochs");
    refused("fd-3-2-deaths", &[&["A", "B"]], "may become FAIL");
    refused("migration-resume", &[&["A", "B"]], "operators, clients and keys");
    refused("fd-3-crash", &[&["B", "Q"]], "no node");
    let mut s = built_in("fd-3-crash");
    s.symmetric = vec![vec!["B".into(), "C".into()]];
    s.nodes[2].rules = Some("hardened".into());
    let error = World::new(s).err().expect("refused").to_string();
    assert!(error.contains("the same rules"), "{error}");
    // Three nodes that are paused may all suspect D and E, and they are a majority.
    let mut s = built_in("fd-5-crash");
    s.symmetric = vec![vec!["D".into(), "E".into()]];
    s.faults.pauses = 3.into();
    s.faults.nodes = ["A", "B", "C"].map(String::from).into();
    let error = World::new(s).err().expect("refused").to_string();
    assert!(error.contains("may become FAIL"), "{error}");
}

#[test]
fn nodes_keep_their_names_in_a_counterexample() {
    let text = "like = 'gossip-collision'\nstale_headers = 0\nsymmetric = [['A', 'B', 'C']]\n\
        node = [{ name = 'A', epoch = 1, slots = [0] }, { name = 'B', epoch = 2, slots = [1] }, \
                { name = 'C', epoch = 3, slots = [2] }]\n\
        faults.cuts_out = 1\noptions.fail_bits = true\n\
        never = [{ name = 'q', state = 'nodes.filter(n, nodes.exists(m, n.sees(m).fail)).size() >= 2' }]";
    let scenario = Scenario::parse(text).expect("a world");
    let whole = World::new(Scenario { symmetric: Vec::new(), ..scenario.clone() }).expect("a world");
    let reduced = explore(scenario);
    let happens = |world: &World, steps: &str| {
        let told = read(&format!("must not happen and does, at last: q\n{steps}")).expect("steps");
        follow(world, &told[0]).1.is_none()
    };
    let fixed = reduced.transcript("q");
    assert!(happens(&whole, &fixed) && happens(&reduced.world, &fixed), "{fixed}");

    // Releases have stored the states of the search, in which nodes change places.
    let path = &reduced.report.counterexample("q").expect("it happens").path;
    let stored = reduced.world.story_so_far(path).steps().to_string();
    assert!(!happens(&whole, &stored) && happens(&reduced.world, &stored), "{stored}");
}
