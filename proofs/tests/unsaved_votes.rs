//! Claim: a voter of Redis or Valkey votes twice in one epoch if its vote leaves before it is saved, and
//! a world tries that only if it asks for it.

use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::world::World;
use slotproof_proofs::pages;

const EARLY: &str = "votes_leave_early = true";
const BEST_EFFORT: &str = "best_effort_saves = true";
const FULL_DISK: &str = "full_disks = { times = 1, nodes = ['B'] }";

fn votes_twice(rules: &str, directive: &str, fault: &str) -> bool {
    let text = pages::read("docs/findings/unsaved-vote/world.toml").replace("valkey_9_1", rules);
    let text = text.replace(EARLY, directive).replace("[faults]", &format!("[faults]\n{fault}"));
    let findings = World::new(Scenario::parse(&text).expect("a scenario").with_promises())
        .expect("a world")
        .check(1_000_000);
    assert_eq!(findings.evidence, Evidence::Explored);
    let votes_twice = findings.violation("S2").is_some();
    assert_eq!(findings.violation("S29").is_some(), votes_twice, "the promise to save first");
    votes_twice
}

#[test]
#[ignore = "slow"]
fn a_crash_loses_a_vote_that_has_left_early() {
    for rules in ["redis_8", "valkey_9_1"] {
        assert!(votes_twice(rules, EARLY, "") && !votes_twice(rules, "", ""), "{rules}");
    }
    assert!(!votes_twice("hardened", EARLY, ""));
}

#[test]
#[ignore = "slow"]
fn valkey_with_best_effort_votes_on_a_full_disk() {
    assert!(votes_twice("valkey_9_1", BEST_EFFORT, FULL_DISK));
    assert!(!votes_twice("valkey_9_1", BEST_EFFORT, "") && !votes_twice("valkey_9_1", "", FULL_DISK));
    assert!(!votes_twice("redis_8", BEST_EFFORT, FULL_DISK));
}
