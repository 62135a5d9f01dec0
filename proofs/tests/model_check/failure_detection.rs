//! Failure detection: a node that misses a peer's PONG suspects that peer (PFAIL). It may declare
//! the peer failed (FAIL) only if a majority of the masters with slots suspects it too.

use stateright::{Checker, Model};

use super::{Property, counterexample, print_verdicts, world};

const CLUSTER: &str = r#"
    name = "failure-detection"
    family = "failure-detection"
    slots = 3
"#;

const PROPERTIES: &[Property] =
    &[("only a majority marks a node FAIL", "S5"), ("no running node stays suspected", "L6")];

#[test]
fn a_majority_detects_a_failed_master() {
    let events = r#"
        about = "Failure detection: A, one of three masters, can fail permanently, and B can suspect it wrongly."
        stale_headers = 1  # one heartbeat at a time can arrive after its sender has changed
        node = [
            { name = "A", epoch = 1, slots = [0] },
            { name = "B", epoch = 2, slots = [1] },
            { name = "C", epoch = 3, slots = [2] },
        ]
        [faults]
        deaths = { times = 1, nodes = ["A"] }
        early_pfail = { times = 1, links = ["B -> A"] }  # B suspects A although A runs
        [[reach]]
        name = "B and C both mark A FAIL"
        state = "B.sees(A).fail && C.sees(A).fail"
        [[never]]
        name = "A is marked FAIL while it runs"
        state = "A.up && (B.sees(A).fail || C.sees(A).fail)"
        [[never]]
        name = "in the end, A is down and B or C has not marked it FAIL"
        state = "A.down && !(B.sees(A).fail && C.sees(A).fail)"
        at_rest = true
    "#;
    for (rules, states) in [("redis_7_0", 5_884), ("hardened", 5_884)] {
        let checker = world(rules, CLUSTER, events, PROPERTIES).checker().spawn_bfs().join();
        print_verdicts(&checker, PROPERTIES);

        checker.assert_properties();
        assert_eq!(checker.unique_state_count(), states);
    }
}

#[test]
fn a_master_that_is_cut_off_stops_serving() {
    let events = r#"
        about = "Failure detection: a partition cuts A off from two other masters, and may never heal."
        stale_headers = 0
        node = [
            { name = "A", epoch = 1, slots = [0] },
            { name = "B", epoch = 2, slots = [1] },
            { name = "C", epoch = 3, slots = [2] },
        ]
        faults.partitions = { times = 1, nodes = ["A"] }
        faults.permanent_partitions = { times = 1, nodes = ["A"] }
        options = { most_faults = 1, clear_reports = true, fail_to_subject = false }
        reach = [{ name = "A stops serving, and B marks it FAIL", state = "!A.cluster_ok && B.sees(A).fail" }]
    "#;
    let of_sides = [
        ("a minority stops serving", "L9"),
        ("every failure is detected", "L10"),
        ("a cluster with all its owners serves", "L11"),
    ];
    let properties = [PROPERTIES, &of_sides].concat();
    for (rules, states) in [("redis_7_0", 1_753), ("hardened", 1_753)] {
        let checker = world(rules, CLUSTER, events, &properties).checker().spawn_bfs().join();
        print_verdicts(&checker, &properties);

        checker.assert_properties();
        assert_eq!(checker.unique_state_count(), states);
    }
}

/// In Redis 7.0, a master without slots counts its own suspicion, although it has no vote.
/// `slotproof explain H38` describes the bug.
#[test]
fn a_master_without_slots_makes_a_false_majority() {
    let events = r#"
        about = "Failure detection: B and D, a fourth master without slots, can suspect A wrongly."
        stale_headers = 0
        node = [
            { name = "A", epoch = 1, slots = [0] },
            { name = "B", epoch = 2, slots = [1] },
            { name = "C", epoch = 3, slots = [2] },
            { name = "D" },
        ]
        [faults]
        early_pfail = { times = 2, links = ["B -> A", "D -> A"] }
        [options]  # two reductions that keep the search small
        clear_reports = true
        fail_to_subject = false
        [[never]]
        name = "A is marked FAIL while it runs"
        state = "A.up && D.sees(A).fail"
    "#;
    let checker = world("redis_7_0", CLUSTER, events, PROPERTIES).checker().spawn_bfs().join();
    print_verdicts(&checker, PROPERTIES);

    checker.assert_any_discovery("S5");
    assert_eq!(counterexample(&checker, "A is marked FAIL while it runs").len(), 3);
    assert_eq!(checker.unique_state_count(), 1_246);
}
