//! Claim: the guarded move deletes the old copies at a promoted replica of the source, and no other copy.

use slotproof_model::check::scenario::Scenario;
use slotproof_model::recipe::{Attempt, Method, Stage};
use slotproof_proofs::explore;

use crate::guarded::{NOT_FINISHED, SERVERS, lines, never, recipe, world};

const REPLACED: &str = "wait R.is_master && B.sees(R).is_master";
const DROP: &str = "R -> B: DROP 1";
const FORCED: &str = "R -> B: DROP 1 FORCE";

/// Returns a world in which the source A dies while keys move. After the lines `first`, the operator moves them
/// from R, with `drop` in place of its own line. It stops at a key that both masters have.
fn source_dies(rules: &str, first: &[&str], drop: Option<&str>) -> Scenario {
    let keys = lines(1, &recipe('A', 'B', "", Method::Guarded).steps_of(&[Stage::Keys]), Attempt::First);
    let mut world =
        world("failover-source-open", rules, [keys, vec![NOT_FINISHED.into()]].concat(), &["S6m"]);
    let again = recipe('R', 'B', "", Method::Guarded);
    let steps = [vec![again.correction()], again.opening(), again.steps_of(&[Stage::Keys])].concat();
    let again = lines(1, &steps, Attempt::AfterReplacement);
    assert!(again.iter().any(|line| line == DROP));
    let again = again.iter().filter_map(|line| if line == DROP { drop } else { Some(line.as_str()) });
    let script = first.iter().copied().chain(again).map(|line| line.replace(" REPLACE", ""));
    world.operators[0].recover = vec![script.collect()];
    Scenario { clients: 1, ..world }
}

fn with_second_key(mut world: Scenario) -> Scenario {
    world.keys.push(world.keys[0].clone());
    world.keys[1].name = "j".into();
    world
}

fn happens(world: Scenario, state: &str) -> bool {
    let e = explore(Scenario { never: vec![never(state)], ..world });
    assert!(e.report.complete());
    e.report.counterexample(state).is_some()
}

const LOST: &str = r#"R.is_master && k.written && !nodes.exists(n, n.up && n.copy(k) == "latest")"#;

#[test]
#[ignore = "slow"]
fn an_old_copy_gives_way_to_a_later_write() {
    let is_hidden = format!(r#"{REPLACED} && R.copy(k) == "old" && B.copy(k) == "latest""#);
    for (rules, drop) in SERVERS.into_iter().flat_map(|rules| [(rules, Some(DROP)), (rules, None)]) {
        let mut world = source_dies(rules, &[&is_hidden], drop);
        (world.clients, world.client_kinds) =
            (0, vec![toml::from_str("does = ['write']").expect("a client")]);
        assert_eq!(happens(world, r#"operator(1).done && R.get(k) == "latest""#), drop.is_some(), "{rules}");
    }
}

/// With two keys, one can vouch for the other.
#[test]
#[ignore = "long: 20 s"]
fn a_copy_that_a_client_has_written_stays() {
    for rules in SERVERS {
        assert!(happens(source_dies(rules, &[REPLACED], Some(FORCED)), LOST), "{rules}");
        let mut world = with_second_key(source_dies(rules, &[REPLACED], Some(DROP)));
        (world.clients, world.client_kinds) = (0, vec![toml::from_str("keys = ['k']").expect("a client")]);
        assert!(!happens(world, LOST), "{rules}");
    }
}

/// The target takes the slot, loses it to R, and deletes its keys.
#[test]
#[ignore = "slow"]
fn the_last_copy_stays() {
    let is_last = "wait R.has(k) && R.claims(1) && !B.has(k)";
    let first = ["settle R.is_master && B.has(k)", "B: SETSLOT 1 NODE B", "R: BUMPEPOCH", is_last];
    for (rules, drop) in SERVERS.into_iter().flat_map(|rules| [(rules, DROP), (rules, FORCED)]) {
        let mut world = Scenario { clients: 0, ..source_dies(rules, &first, Some(drop)) };
        world.operators[0].recover[0].pop();
        assert_eq!(happens(world, &format!("operator(1).done && {LOST}")), drop == FORCED, "{rules}");
    }
}

#[test]
fn the_death_of_the_source_excuses_no_deletion_at_the_target() {
    let script = ["A -> B: MOVE 1", "wait B.has(k)", "wait A.up && !B.has(k)"].map(String::from).into();
    let client_kinds = vec![toml::from_str("does = ['delete']").expect("a client")];
    let world = Scenario { client_kinds, ..world("failover-source-open", "valkey_9_1", script, &["S6m"]) };
    assert!(happens(world.clone(), r#"operator(1).done && R.get(k) == "old""#));
    assert!(!happens(world, "operator(1).done && k.written"));
}
