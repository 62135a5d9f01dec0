//! Tests the worlds in which a replica keeps its master waiting beyond the time limit of a reply.

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;

use super::explored;

/// A key moves to B, whose replica R may be paused.
const MOVE: &str = r#"
name = "slow"
family = "failover"
about = "A key moves."
rules = "hardened"
slots = 4
stale_headers = 0
node = [
    { name = "A", epoch = 1, slots = [0, 1], migrating = [[1, "B"]] },
    { name = "B", epoch = 2, slots = [2], importing = [[1, "A"]] },
    { name = "R", replica_of = "B", importing = [[1, "A"]] },
    { name = "C", epoch = 3, slots = [3] },
]
key = [{ name = "k", slot = 1, at = "A", confirmed = true }]
operator = [{ script = ["A -> B: MOVE 1"] }]
faults = { pauses = { times = 1, nodes = ["R"] } }
options = { known_failures = true, pauses_below_timeout = true, clear_reports = true, gossip = false }
expect = { S6m = "holds" }
"#;

/// Returns [`MOVE`] with each first text replaced by the second.
fn changed(changes: &[(&str, &str)]) -> String {
    changes.iter().fold(MOVE.into(), |text: String, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    })
}

/// Returns whether a state with this condition can be reached.
fn reaches(world: &str, state: &str) -> bool {
    let text = format!("{world}[[never]]\nname = \"it\"\nstate = \"{state}\"");
    let world = World::new(Scenario::parse(&text).expect("a scenario")).expect("a world");
    let report = explored(&world);
    assert!(report.finished());
    report.counterexample("it").is_some()
}

#[test]
fn only_a_world_with_a_pause_reaches_the_time_limit() {
    assert!(reaches(MOVE, "operator(1).stopped"));
    let prompt = changed(&[("times = 1", "times = 0")]);
    assert!(!reaches(&prompt, "operator(1).stopped"));
    assert!(
        !reaches(&changed(&[("hardened", "redis_7_0")]), "operator(1).stopped"),
        "Redis waits for nothing"
    );
    let is_named = |text: &str| {
        let left_out = Scenario::parse(text).expect("a scenario").beyond_bounds(&[].into());
        left_out.iter().any(|line| line.starts_with("a slow replica"))
    };
    assert!(is_named(&prompt) && !is_named(MOVE));
}

#[test]
fn a_refused_key_is_only_at_the_source() {
    assert!(!reaches(MOVE, "operator(1).stopped && (B.has(k) || !A.has(k))"));
    assert!(reaches(MOVE, "operator(1).stopped && R.has(k)"), "only the acknowledgement was late");
}

#[test]
fn a_refused_key_stays_if_it_has_replaced_another() {
    let world = changed(&[("MOVE 1", "MOVE 1 REPLACE"), ("confirmed = true", "old_at = [\"B\"]")]);
    assert!(reaches(&world, "operator(1).stopped"));
    assert!(!reaches(&world, "operator(1).stopped && !B.has(k)"));
}

#[test]
fn a_refused_setslot_takes_no_slot() {
    let world = changed(&[("A -> B: MOVE 1", "B: SETSLOT 1 NODE B"), ("at = \"A\"", "at = \"B\"")]);
    assert!(reaches(&world, "operator(1).stopped"));
    assert!(!reaches(&world, "operator(1).stopped && B.claims(1)"));
}

/// This is an assumption of `docs/design/verification.md`: a stall of more than the node timeout and a crash are
/// two failures.
#[test]
#[ignore = "slow"]
fn a_key_can_die_with_a_target_that_has_marked_its_replica_fail() {
    let death = ("faults = {", "faults = { deaths = { times = 1, nodes = [\"B\"] },");
    let failed = ("slots = [2],", "slots = [2], believes = [{ node = \"R\", flag = \"fail\" }],");
    let is_lost = "B.down && R.is_master && !A.has(k) && !R.has(k)";
    assert!(!reaches(&changed(&[death]), is_lost));
    assert!(reaches(&changed(&[death, failed]), is_lost));
}

#[test]
fn known_failures_allow_only_short_pauses() {
    let error =
        Scenario::parse(&changed(&[("pauses_below_timeout = true,", "")])).expect_err("it is refused");
    assert!(error.0.contains("pauses_below_timeout"), "{error}");
}
