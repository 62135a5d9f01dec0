//! Claim: in the end, a node that is dead is FAIL if a majority is left, and a minority has the
//! cluster state fail. A node that was only paused, cut off or suspected ends as healthy. That is
//! L6, which the ledger checks.

use slotproof_model::NodeState;
use slotproof_model::check::explore::Property;
use slotproof_model::check::world::{World, WorldState};
use slotproof_proofs::built_in;

/// The nodes that run and those that are down, by position.
fn lives(w: &World, s: &WorldState) -> (Vec<usize>, Vec<usize>) {
    (0..w.scenario().nodes.len()).partition(|&n| w.is_up(s, n))
}

fn state(w: &World, s: &WorldState, node: usize) -> std::sync::Arc<NodeState> {
    std::sync::Arc::clone(&w.node_states(s)[node].0)
}

/// Explores a world, and returns whether a condition is true in every state in which it comes to
/// rest.
fn in_the_end(name: &str, what: &str, condition: fn(&World, &WorldState) -> bool) -> bool {
    let world = World::new(built_in(name)).expect("a world");
    let search = world.search().only([Property::eventually_always(what, condition)]);
    let report = search.run().expect("a report");
    assert!(report.complete(), "{name}: explored to the end");
    assert_eq!((report.bottoms.stuck, report.bottoms.unjudged), (0, 0), "{name}");
    report.counterexample(what).is_none()
}

/// Whether all running nodes see each dead node as FAIL, if they are a majority.
fn the_dead_are_fail(w: &World, s: &WorldState) -> bool {
    let (up, down) = lives(w, s);
    let majority = up.len() > w.scenario().nodes.len() / 2;
    !majority
        || up.iter().all(|&n| {
            let node = state(w, s, n);
            down.iter().all(|&d| {
                let id = state(w, s, d).me();
                node.peer(&id).is_some_and(slotproof_model::Peer::is_fail)
            })
        })
}

/// Whether all running nodes have the cluster state fail, if they are no majority.
fn a_minority_is_in_state_fail(w: &World, s: &WorldState) -> bool {
    let (up, _) = lives(w, s);
    let majority = up.len() > w.scenario().nodes.len() / 2;
    majority || up.iter().all(|&n| !state(w, s, n).state_ok())
}

fn nobody_is_fail(w: &World, s: &WorldState) -> bool {
    lives(w, s).0.iter().all(|&n| state(w, s, n).peers().iter().all(|p| !p.is_fail()))
}

#[test]
fn dead_nodes_become_fail() {
    for name in ["fd-3-crash", "fd-3-2-deaths", "fd-3-death-cut", "fd-3-death-cut-in", "fd-5-crash"] {
        assert!(in_the_end(name, "the dead are FAIL", the_dead_are_fail), "{name}");
    }
}

#[test]
#[ignore = "long: 15 s"]
fn dead_nodes_become_fail_in_larger_worlds() {
    assert!(in_the_end("fd-3-crash-pause", "the dead are FAIL", the_dead_are_fail));
}

#[test]
#[ignore = "long: 150 s"]
fn two_dead_nodes_of_five_become_fail() {
    assert!(in_the_end("fd-5-2-crashes", "the dead are FAIL", the_dead_are_fail));
}

#[test]
fn a_minority_ends_in_state_fail() {
    let majority = |w: &World, s: &WorldState| lives(w, s).0.len() > w.scenario().nodes.len() / 2;
    assert!(!in_the_end("fd-3-2-deaths", "a majority is left", majority), "a minority there is");
    for name in ["fd-3-2-deaths", "fd-5-minority"] {
        assert!(in_the_end(name, "state fail", a_minority_is_in_state_fail), "{name}");
    }
}

/// If two of three nodes are dead, the third can't mark both as FAIL. It may have marked the first
/// one with the help of the second, before that one died too.
#[test]
fn a_minority_marks_no_further_node_fail() {
    assert!(in_the_end("fd-5-minority", "nobody is FAIL", nobody_is_fail));
    let alone_with_two_fails = |w: &World, s: &WorldState| {
        let (up, _) = lives(w, s);
        up.iter().all(|&n| state(w, s, n).peers().iter().filter(|p| p.is_fail()).count() < 2)
    };
    assert!(in_the_end("fd-3-2-deaths", "at most one FAIL", alone_with_two_fails));
}

/// These conditions can be false.
#[test]
fn conditions_of_failure_detection_can_be_false() {
    assert!(!in_the_end("fd-3-crash", "nobody is FAIL", nobody_is_fail));
    let all_is_ok = |w: &World, s: &WorldState| lives(w, s).0.iter().all(|&n| state(w, s, n).state_ok());
    assert!(!in_the_end("fd-3-2-deaths", "all is ok", all_is_ok));
}
