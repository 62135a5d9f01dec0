//! Slot migration: an operator moves slot 1 from A to B with SETSLOT and MIGRATE. Meanwhile a client
//! writes and deletes a key of that slot, and follows redirections.

use stateright::{Checker, Model};

use super::{Property, counterexample, print_verdicts, world};

pub(super) const CLUSTER: &str = r#"
    name = "setslot-migration"
    family = "slot-migration"
    slots = 4
    stale_headers = 0  # no heartbeat arrives after its sender has changed
    node = [
        { name = "A", epoch = 1, slots = [0, 1] },
        { name = "B", epoch = 2, slots = [2] },
        { name = "C", epoch = 3, slots = [3] },
    ]
    key = [{ name = "k", slot = 1, at = "A", exists = "either" }]  # runs begin with k and without it
    clients = 1
"#;

pub(super) const PROPERTIES: &[Property] = &[
    ("clients find every key", "S6"),
    ("deleted keys stay deleted", "S8"),
    ("every slot gets one owner", "L1"),
];

#[test]
fn a_finished_migration_keeps_every_write() {
    let events = r#"
        about = "SETSLOT migration: slot 1 moves from A to B while a client writes. The operator can crash and resume."
        reach = [{ name = "B owns the slot and has the key", state = "B.claims(1) && B.has(k)" }]
        [[operator]]
        deaths = 1  # the operator's program crashes once, and is started again
        script = [
            "B: SETSLOT 1 IMPORTING A",
            "A: SETSLOT 1 MIGRATING B",
            "A -> B: MOVE 1",  # MIGRATE, until no key is left
            "B: SETSLOT 1 NODE B",
            "A: SETSLOT 1 NODE B",
            "C: SETSLOT 1 NODE B",
        ]
    "#;
    for (rules, states) in [("redis_7_0", 2_254), ("hardened", 2_254)] {
        let checker = world(rules, CLUSTER, events, PROPERTIES).checker().spawn_bfs().join();
        print_verdicts(&checker, PROPERTIES);

        checker.assert_properties();
        assert_eq!(checker.unique_state_count(), states);
    }
}

/// No key has been migrated, so the abort looks harmless. `slotproof explain H12` describes the bug.
pub(super) const ABORT: &str = r#"
    about = "SETSLOT migration: the operator opens slot 1 and aborts before any MIGRATE, while a client writes."
    [[operator]]
    script = [
        "B: SETSLOT 1 IMPORTING A",
        "A: SETSLOT 1 MIGRATING B",
        "A: SETSLOT 1 STABLE",
        "B: SETSLOT 1 STABLE",
    ]
"#;

#[test]
fn an_aborted_migration_loses_a_write() {
    let checker = world("redis_7_0", CLUSTER, ABORT, PROPERTIES).checker().spawn_bfs().join();
    print_verdicts(&checker, PROPERTIES);

    let lost_write = counterexample(&checker, "S6");
    assert!(lost_write.contains(&"a client follows its ASK to B: SET k".into()));
    assert_eq!(checker.unique_state_count(), 23);
}
