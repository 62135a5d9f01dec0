//! Gossip: a new node joins two masters. The operator introduces it to only one of them, so the
//! other one has to learn of it from heartbeats.

use stateright::{Checker, Model};

use super::{Property, counterexample, print_verdicts, world};

const CLUSTER: &str = r#"
    name = "gossip"
    family = "gossip"
    slots = 3
    stale_headers = 1  # one heartbeat at a time can arrive after its sender has changed
    node = [
        { name = "A", epoch = 1, slots = [0], knows = ["A", "B"] },
        { name = "B", epoch = 2, slots = [1], knows = ["A", "B"] },
        { name = "C", epoch = 3, slots = [2], knows = ["C"] },
    ]
    operator = [{ script = ["A: MEET C"] }]
"#;

const PROPERTIES: &[Property] = &[
    ("every slot gets one owner", "L1"),
    ("all nodes come to agree on owners and epochs", "L2"),
    ("config epochs never decrease", "S4"),
];

#[test]
fn all_nodes_learn_of_a_new_node() {
    let events = r#"
        about = "Gossip: C joins A and B, and their messages arrive in any order."
        reach = [{ name = "B learns that C owns slot 2", state = "B.owner(2) == C" }]
    "#;
    for (rules, states) in [("redis_7_0", 873), ("hardened", 873)] {
        let checker = world(rules, CLUSTER, events, PROPERTIES).checker().spawn_bfs().join();
        print_verdicts(&checker, PROPERTIES);

        checker.assert_properties();
        assert_eq!(checker.unique_state_count(), states);
    }
}

/// Redis 7.0 sends MEET only once. `slotproof explain H40c` describes the bug.
#[test]
fn a_lost_meet_leaves_the_new_node_alone() {
    let events = r#"
        about = "Gossip: C joins A and B, and A's connection to C can break once."
        faults = { resets = { times = 1, links = ["A -> C"] } }
    "#;
    let checker = world("redis_7_0", CLUSTER, events, PROPERTIES).checker().spawn_bfs().join();
    print_verdicts(&checker, PROPERTIES);

    let nodes_disagree = counterexample(&checker, "L2");
    assert!(nodes_disagree.contains(&"A's connection to C breaks".into()));
    assert_eq!(checker.unique_state_count(), 1_887);
}
