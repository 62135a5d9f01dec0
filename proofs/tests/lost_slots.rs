//! Claim: a replaced master saves its data before it drops keys, also if a slot has moved on and it hears of
//! its slots in several steps ([`NodeState::saves_before_drop`]).

use slotproof_model::check::explore::Verdict;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{Extension, Findings, World};
use slotproof_model::{Effect, NodeState};

const SAVED: &str = "the former master saves before it drops a key";

/// The successor keeps the first of these slots, and gives the second one away.
const KEPT: u16 = 0;
const MOVED: u16 = 1;

const WORLD: &str = r#"
name = "replaced-master-and-a-move"
family = "failover"
about = "A replica replaces its master, and gives one of the slots away."
rules = "hardened"
slots = 3
stale_headers = 0
node = [
    { name = "A", epoch = 1, slots = [0, 1] },
    { name = "B", epoch = 2, slots = [2] },
    { name = "R", replica_of = "A" },
]
key = [{ name = "k", slot = KEY_SLOT, at = "A" }]
options = { gossip = false }
reach = [{ state = "A.replica_of == R" }]

[[operator]]
script = ["R: FAILOVER TAKEOVER", "wait B.owner(1) == R", "B: SETSLOT 1 IMPORTING R", "B: SETSLOT 1 NODE B"]
"#;

/// Explores the world with a key in this slot. `saves` is the decision of the former master after a step.
fn explore(slot: u16, saves: fn(&NodeState) -> bool) -> Findings {
    let extension = Extension::new().reads(&[]).each_step(SAVED, move |step| {
        let node = step.node.as_ref().filter(|node| node.name == "A")?;
        let drops = node.effects.0.iter().any(|effect| matches!(effect, Effect::DropKeys(_)));
        (drops && !saves(node.after)).then(|| "it drops the key".into())
    });
    let scenario = Scenario::parse(&WORLD.replace("KEY_SLOT", &slot.to_string())).expect("a scenario");
    let findings = World::extended(scenario, &extension).expect("a world").check(2_000_000);
    assert!(findings.verdict != Verdict::CutOff, "{findings}");
    findings
}

fn holds(findings: &Findings) -> bool {
    findings.not_violated.iter().any(|name| name == SAVED)
}

#[test]
#[ignore = "slow"]
fn a_master_without_a_link_to_its_replica_saves_in_each_order_of_the_news() {
    for slot in [KEPT, MOVED] {
        let findings = explore(slot, |node| node.saves_before_drop(false, false));
        assert!(holds(&findings), "{findings}");
    }
}

/// The seeded fault saves only before a dump.
#[test]
#[ignore = "slow"]
fn a_key_of_each_slot_needs_that_save() {
    for slot in [KEPT, MOVED] {
        assert!(explore(slot, |_| false).violation(SAVED).is_some(), "slot {slot}");
    }
}

/// A master that was frozen or cut off may still have the connection of its former replica. Then the loss of one
/// slot to another master looks like the end of a move.
#[test]
#[ignore = "slow"]
fn with_a_link_or_a_job_only_the_slots_of_the_successor_are_covered() {
    let saves = |node: &NodeState| node.saves_before_drop(true, true);
    assert!(holds(&explore(KEPT, saves)));
    assert!(explore(MOVED, saves).violation(SAVED).is_some());
}
