//! Claim: the rules of Redis 7.0 have these hazards, with these shortest counterexamples.

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_proofs::{built_in, explore, found};

/// Returns a built-in world without the parts that its hazard does not need.
fn reduced(name: &str, change: impl FnOnce(&mut Scenario)) -> Scenario {
    let mut scenario = built_in(name);
    scenario.stale_headers = 0;
    change(&mut scenario);
    scenario
}

/// A world with one client, and with an operator that does not die. The answer of its MIGRATE may
/// be lost.
fn lost_answers() -> Scenario {
    reduced("migration-retry", |s| {
        s.clients = 1;
        s.operators[0].deaths = 0;
    })
}

/// H06: the operator sends SETSLOT NODE to the source first. It never sends it to the target, so no
/// node owns the slot.
#[test]
fn h06_the_source_lets_go_before_the_target_takes() {
    found(
        built_in("migration-source-first"),
        "L1",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
operator: no key is left to move
operator at A: CLUSTER SETSLOT 1 NODE B
B hears a PING from A
C hears a PING from A
A hears a PING from B
operator fails permanently
",
        "
A: current epoch 3, ok; self epoch 1 {0}; B epoch 2 {1-2}; C epoch 3 {3}; not claimed {1}
B: current epoch 3, ok; A epoch 1 {0-1}; self epoch 2 {2}; C epoch 3 {3}; [1<-A]; not claimed {1}
C: current epoch 3, ok; A epoch 1 {0-1}; B epoch 2 {2}; self epoch 3 {3}; not claimed {1}
k (slot 1, not there for clients):
operator: failed permanently
",
    );
}

/// H09: without IMPORTING the target does not raise its epoch. No node accepts its claim, in the
/// shortest run not even the target itself.
#[test]
fn h09_without_importing_the_observer_never_believes_the_new_owner() {
    found(
        built_in("setslot-node-without-importing"),
        "L2",
        "
operator at B: CLUSTER SETSLOT 1 NODE B
B hears a PING from A
operator at A: CLUSTER SETSLOT 1 NODE B
B hears a PING from A
C hears a PING from A
A hears a PING from B
",
        "
A: current epoch 3, ok; self epoch 3 {0}; B epoch 1 {1-2}; C epoch 2 {3}; not claimed {1}
B: current epoch 3, ok; A epoch 3 {0-1}; self epoch 1 {2}; C epoch 2 {3}; not claimed {1}
C: current epoch 3, ok; A epoch 3 {0-1}; B epoch 1 {2}; self epoch 2 {3}; not claimed {1}
operator: done
",
    );
}

/// H09 with the hardened rules, if source and target have the same epoch. The source then raises its
/// epoch once more before it hears of the new owner.
#[test]
fn h09_is_mended_for_equal_epochs_too() {
    for epochs in [[1, 1, 2], [2, 2, 2], [3, 3, 2]] {
        let e = explore(reduced("hardened-without-importing", |s| {
            s.nodes.iter_mut().zip(epochs).for_each(|(node, epoch)| node.epoch = epoch);
        }));
        assert!(e.report.complete());
        assert_eq!(e.violated(), [""; 0], "{epochs:?}");
    }
}

/// H12: a client follows an ASK while the operator aborts the migration.
#[test]
fn h12_an_asked_write_and_an_abort_lose_an_acknowledged_key() {
    found(
        built_in("abort-during-ask"),
        "S6",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
a client wants to change k at A -> ASK B
operator at A: CLUSTER SETSLOT 1 STABLE
a client follows its ASK to B: SET k
operator at B: CLUSTER SETSLOT 1 STABLE
",
        "
A: current epoch 2, ok; self epoch 1 {0-1}; B epoch 2 {2}
B: current epoch 2, ok; A epoch 1 {0-1}; self epoch 2 {2}
k (slot 1, written for clients): Latest at B
operator: done
",
    );
}

/// H13: the answer of a MIGRATE is lost, so the key is on both nodes. A client deletes it on one of
/// them. When the migration continues, the key is back.
#[test]
fn h13_a_lost_answer_of_migrate_brings_a_deleted_key_back() {
    found(
        lost_answers(),
        "S8",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
operator: MIGRATE, A sends k to B
B executes RESTORE-ASKING of k
MIGRATE of k at A hears no answer in time
a client: DEL k at A
operator: no key is left to move
operator at B: CLUSTER SETSLOT 1 NODE B
A hears the PONG that B broadcast
C hears the PONG that B broadcast
operator at A: CLUSTER SETSLOT 1 NODE B
operator at C: CLUSTER SETSLOT 1 NODE B
",
        "
A: current epoch 4, ok; self epoch 1 {0}; B epoch 4 {1-2}; C epoch 3 {3}
B: current epoch 4, ok; A epoch 1 {0}; self epoch 4 {1-2}; C epoch 3 {3}
C: current epoch 4, ok; A epoch 1 {0}; B epoch 4 {1-2}; self epoch 3 {3}
k (slot 1, not there for clients): Old at B
operator: done
",
    );
}

/// H13: the source gives up a MIGRATE, but the target executes its request when it already owns the
/// slot. With REPLACE this overwrites a newer value.
#[test]
fn h13_a_late_request_overwrites_a_newer_value() {
    found(
        lost_answers(),
        "S6",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
operator: MIGRATE, A sends k to B
MIGRATE of k at A hears no answer in time
a client: DEL k at A
operator: no key is left to move
operator at B: CLUSTER SETSLOT 1 NODE B
A hears the PONG that B broadcast
C hears the PONG that B broadcast
operator at A: CLUSTER SETSLOT 1 NODE B
operator at C: CLUSTER SETSLOT 1 NODE B
a client: SET k at B
B executes RESTORE-ASKING of k
",
        "
A: current epoch 4, ok; self epoch 1 {0}; B epoch 4 {1-2}; C epoch 3 {3}
B: current epoch 4, ok; A epoch 1 {0}; self epoch 4 {1-2}; C epoch 3 {3}
C: current epoch 4, ok; A epoch 1 {0}; B epoch 4 {1-2}; self epoch 3 {3}
k (slot 1, written for clients): Old at B
operator: done
",
    );
}

/// H15: a slot is taken from a master that holds its keys.
#[test]
fn h15_whoever_loses_a_slot_deletes_its_keys() {
    found(
        built_in("migration-stolen"),
        "S10",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at B: CLUSTER SETSLOT 1 NODE B
A hears the PONG that B broadcast
",
        "
A: current epoch 4, ok; self epoch 1 {0}; B epoch 4 {1-2}; C epoch 3 {3}
B: current epoch 4, ok; A epoch 1 {0}; self epoch 4 {1-2}; C epoch 3 {3}
C: current epoch 3, ok; A epoch 1 {0-1}; B epoch 2 {2}; self epoch 3 {3}
k (slot 1, written for clients):
on the link from B to C: broadcast PONG (epoch 4, slots {1-2})
operator: done
",
    );
}

/// H16: the deletion of the keys was not durable. The former owner starts with keys of a slot that
/// another node owns. It marks the slot as importing, and nothing removes this mark.
#[test]
fn h16_a_restart_with_keys_of_a_lost_slot_opens_it_for_ever() {
    found(
        built_in("migration-stolen-crash"),
        "L5",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at B: CLUSTER SETSLOT 1 NODE B
A hears the PONG that B broadcast
C hears the PONG that B broadcast
A crashes
A starts from its nodes.conf
at A, the startup delay expires
",
        "
A: current epoch 4, ok; self epoch 1 {0}; B epoch 4 {1-2}; C epoch 3 {3}; [1<-B]
B: current epoch 4, ok; A epoch 1 {0}; self epoch 4 {1-2}; C epoch 3 {3}
C: current epoch 4, ok; A epoch 1 {0}; B epoch 4 {1-2}; self epoch 3 {3}
k (slot 1, written for clients): Latest at A
operator: done
",
    );
}

/// H19, without replicas: a node imports a slot that has moved to another node. While the slot is
/// importing, no packet changes its owner there, so the node never learns the new owner.
#[test]
fn h19_a_slot_opened_at_a_third_node_stays_open() {
    found(
        reduced("migration-stuck", |_| ()),
        "L5",
        "
operator at C: CLUSTER SETSLOT 1 IMPORTING A
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
operator: no key is left to move
operator at B: CLUSTER SETSLOT 1 NODE B
A hears the PONG that B broadcast
C hears a PING from A
C hears the PONG that B broadcast
operator at A: CLUSTER SETSLOT 1 NODE B
",
        "
A: current epoch 4, ok; self epoch 1 {0}; B epoch 4 {1-2}; C epoch 3 {3}
B: current epoch 4, ok; A epoch 1 {0}; self epoch 4 {1-2}; C epoch 3 {3}
C: current epoch 4, ok; A epoch 1 {0-1}; B epoch 4 {2}; self epoch 3 {3}; [1<-A]; not claimed {1}
k (slot 1, not there for clients):
operator: done
",
    );
}

/// H21: the target already has the greatest epoch, so it does not use fsync when it takes the slot.
/// After a power failure it has forgotten the slot, and the source has not. So no node owns the
/// slot.
#[test]
fn h21_a_power_failure_takes_a_slot_from_its_new_owner() {
    found(
        built_in("power-loss-after-takeover"),
        "L1",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
operator: no key is left to move
operator at B: CLUSTER SETSLOT 1 NODE B
operator at A: CLUSTER SETSLOT 1 NODE B
C hears a PING from A
what A wrote becomes durable
B loses power
B starts from its nodes.conf
B hears a PING from A
A hears a PING from B
at B, the startup delay expires
",
        "
A: current epoch 3, ok; self epoch 1 {0}; B epoch 3 {1-2}; C epoch 2 {3}; not claimed {1}
B: current epoch 3, ok; A epoch 1 {0-1}; self epoch 3 {2}; C epoch 2 {3}; not claimed {1}
C: current epoch 3, ok; A epoch 1 {0-1}; B epoch 3 {2}; self epoch 2 {3}; not claimed {1}
k (slot 1, not there for clients):
operator: done
",
    );
    assert_eq!(
        explore(built_in("hardened-power-loss-after-takeover")).steps("L1"),
        None,
        "where SETSLOT is fsynced the slot keeps its owner"
    );
}

/// H21 at the source: it claims the slot again, at its old epoch, after it gave the slot away.
#[test]
fn h21_a_power_failure_gives_a_slot_back_to_its_old_owner() {
    found(
        built_in("migration-power"),
        "S9",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
operator: no key is left to move
operator at B: CLUSTER SETSLOT 1 NODE B
operator at A: CLUSTER SETSLOT 1 NODE B
A loses power
A starts from its nodes.conf
",
        "
A: current epoch 3, fail; self epoch 1 {0-1}; B epoch 2 {2}; C epoch 3 {3}
B: current epoch 4, ok; A epoch 1 {0}; self epoch 4 {1-2}; C epoch 3 {3}
C: current epoch 3, ok; A epoch 1 {0-1}; B epoch 2 {2}; self epoch 3 {3}
k (slot 1, not there for clients):
on the link from B to C: broadcast PONG (epoch 4, slots {1-2})
operator: at step 5
",
    );
}

/// H22: the operator dies, and begins again with another target. Two nodes have taken the slot, and
/// in the end no node owns it.
#[test]
fn h22_another_target_and_nobody_owns_the_slot() {
    found(
        reduced("migration-two-targets", |s| s.clients = 0),
        "L1",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
operator: no key is left to move
operator at B: CLUSTER SETSLOT 1 NODE B
operator crashes
operator comes back and begins at step 7
operator at C: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING C
A hears the PONG that B broadcast
operator: no key is left to move
operator at C: CLUSTER SETSLOT 1 NODE C
C hears the PONG that B broadcast
operator at A: CLUSTER SETSLOT 1 NODE C
A hears a PING from C
operator at B: CLUSTER SETSLOT 1 NODE C
C hears a PING from B
B hears a PING from C
",
        "
A: current epoch 4, ok; self epoch 1 {0}; B epoch 4 {2}; C epoch 3 {1,3}; not claimed {1}
B: current epoch 4, ok; A epoch 1 {0}; self epoch 4 {2}; C epoch 3 {1,3}; not claimed {1}
C: current epoch 4, ok; A epoch 1 {0}; B epoch 4 {1-2}; self epoch 3 {3}; not claimed {1}
k (slot 1, not there for clients):
operator: done
",
    );
}

/// H22: the key has moved to the first target, and the slot to the second.
#[test]
fn h22_another_target_and_the_key_stays_at_the_first() {
    found(
        reduced("migration-two-targets", |s| s.clients = 0),
        "S6",
        "
operator at B: CLUSTER SETSLOT 1 IMPORTING A
operator at A: CLUSTER SETSLOT 1 MIGRATING B
operator: MIGRATE, A sends k to B
operator crashes
operator comes back and begins at step 7
operator at C: CLUSTER SETSLOT 1 IMPORTING A
B executes RESTORE-ASKING of k
A hears the answer about k
operator at A: CLUSTER SETSLOT 1 MIGRATING C
operator: no key is left to move
operator at C: CLUSTER SETSLOT 1 NODE C
operator at A: CLUSTER SETSLOT 1 NODE C
operator at B: CLUSTER SETSLOT 1 NODE C
",
        "
A: current epoch 3, ok; self epoch 1 {0}; B epoch 2 {2}; C epoch 3 {1,3}
B: current epoch 3, ok; A epoch 1 {0}; self epoch 2 {2}; C epoch 3 {1,3}; [1<-A]
C: current epoch 3, ok; A epoch 1 {0}; B epoch 2 {2}; self epoch 3 {1,3}
k (slot 1, written for clients): Latest at B
operator: done
",
    );
}

/// H23: the rule before Redis 7.0.3 answers ASK as soon as one of several keys is missing. The
/// target then answers TRYAGAIN, so S14 holds.
#[test]
fn h23_the_old_rule_runs_no_command_with_keys_missing() {
    let old = explore(built_in("migration-2-keys-old"));
    assert!(old.report.complete());
    assert!(old.world.scenario().switches.get("migrating_tryagain") == Some(&false));
    assert_eq!(old.steps("S14"), None);
}

/// H34: replicas whose delays may end at the same moment can split the votes in each election.
#[test]
#[ignore = "slow"]
fn h34_delays_that_end_together_split_the_votes_again() {
    let together = reduced("hardened-two-masters", |s| {
        s.switches.insert("elections_wait".into(), true);
    });
    assert_eq!(explore(together).violated(), ["L4"], "the hardened rules with the delays of Redis");
}

/// H48: a replica that knows of the migration can still have an old copy of a key that has left the
/// source. Only the rule about ASK prevents that clients get this copy.
#[test]
fn h48_an_old_copy_comes_back_with_the_replica_of_the_source() {
    let at_once = reduced("hardened-old-copy", |s| {
        s.switches.insert("imports_reach_replicas".into(), false);
    });
    assert_eq!(explore(at_once).violated(), ["S6m"], "the hardened rules, with an ASK that does not wait");
}

/// H49: if its replica does not know of the slot, the old target is a master again when it returns.
#[test]
fn h49_an_owner_that_no_node_has_heard_of_comes_back() {
    let at_once = reduced("hardened-unheard-owner", |s| {
        s.switches.insert("new_slots_reach_replicas".into(), false);
    });
    assert_eq!(explore(at_once).violated(), ["S12"], "the hardened rules, with a SETSLOT that does not wait");
}

/// H40b: a heartbeat from before the removal arrives after the entry on the blacklist has expired.
#[test]
fn h40b_an_old_heartbeat_brings_a_forgotten_node_back() {
    found(
        built_in("gossip-forget-late"),
        "L7",
        "
operator at A: CLUSTER FORGET C
operator at B: CLUSTER FORGET C
at A, the blacklist entry of C expires
A hears a stale PING from B, with gossip about C
A hears a PING from C
operator at C: CLUSTER RESET SOFT
",
        "
A: current epoch 3, ok; self epoch 1 {0}; B epoch 2 {1}; C epoch 3 {}
B: current epoch 3, ok; A epoch 1 {0}; self epoch 2 {1}
C: current epoch 3, fail; self epoch 3 {}; InMinority
operator: done
",
    );
}

/// H40e: the two worlds in which a master stays out have more nodes than those with the rules of Redis.
/// So this shows that the rule makes the difference, and not the third master.
#[test]
fn h40e_a_master_that_asks_no_peer_destroys_the_data_of_its_replica() {
    for (name, state) in [
        ("hardened-without-data", "A.up && !A.has(k) && !R.has(k)"),
        ("liar-old-backup-hardened", "!A.is_master && !D.is_master && D.up"),
    ] {
        let reaches = |asks: bool| {
            let text = format!(
                "like = {name:?}\nname = \"x\"\nswitches = {{ start_asks_peers = {asks} }}\n[[reach]]\nname = \"loss\"\nstate = {state:?}"
            );
            let world = World::new(Scenario::parse(&text).expect("a scenario")).expect("a world");
            let loss = world.all_properties().into_iter().filter(|property| property.name() == "loss");
            let search = world.search().only(loss.map(|p| p.harmless(false))).stop_at_violation();
            search.max_states(2_000).run().expect("a report").counterexample("loss").is_some()
        };
        assert_eq!([false, true].map(reaches), [true, false], "{name}");
    }
}
