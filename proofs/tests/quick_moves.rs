//! Claim: under the hardened rules, a slot that moves to and fro between two masters keeps its keys. Among
//! three masters it does so only if the operator waits for the epochs.

use slotproof_model::check::explore::Explorer;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_proofs::explore;

/// Returns a world in which slot 1 moves along a route, such as `ABA`, between masters with these epochs.
fn moves(route: &str, epochs: &[u8], waits: bool) -> Scenario {
    let mut script = Vec::new();
    for (from, to) in route.chars().zip(route.chars().skip(1)) {
        script.extend(waits.then(|| format!("wait {to}.sees({from}).epoch == {from}.epoch")));
        script.extend([
            format!("{to}: SETSLOT 1 IMPORTING {from}"),
            format!("{from}: SETSLOT 1 MIGRATING {to}"),
            format!("{from} -> {to}: MOVE 1"),
            format!("{to}: SETSLOT 1 NODE {to}"),
            format!("{from}: SETSLOT 1 NODE {to}"),
        ]);
    }
    let node = |((name, slots), epoch)| format!("{{ name = '{name}', epoch = {epoch}, slots = [{slots}] }},");
    let nodes: String = [("A", "0, 1"), ("B", "2"), ("C", "3")].into_iter().zip(epochs).map(node).collect();
    let text = format!(
        "like = 'hardened-reopened'\nslots = {}\nnode = [{nodes}]\n[[operator]]\nscript = {script:?}\n\
         [options]\ngossip = false\nlink_capacity = 12",
        epochs.len() + 1
    );
    Scenario::parse(&text).expect("a scenario")
}

fn assert_holds(scenario: Scenario) {
    let e = explore(scenario);
    assert!(e.report.complete() && e.world.untried().is_empty(), "{:?}", e.report.bounds);
    assert_eq!(e.violated(), [""; 0]);
}

fn deletes_keys(scenario: Scenario) -> bool {
    let world = World::new(scenario).expect("a world");
    let s10 = world.all_properties().into_iter().filter(|property| property.name() == "S10");
    World::explored(Explorer::new(&world).properties(s10).stop_at_violation(), 1)
        .counterexample("S10")
        .is_some()
}

#[test]
#[ignore = "slow"]
fn a_slot_that_is_opened_again_keeps_its_keys() {
    for (route, epochs, stale_headers) in [
        ("ABAB", &[2, 1][..], 1),
        ("ABABA", &[1, 1], 0),
        ("ABABAB", &[2, 1], 0),
        ("ABABAB", &[1, 2], 0),
        ("ABAB", &[3, 1, 2], 0),
    ] {
        let mut scenario = Scenario { stale_headers, ..moves(route, epochs, false) };
        assert_holds(scenario.clone());
        scenario.switches.insert("reopened_imports_are_defended".into(), false);
        assert!(deletes_keys(scenario), "{route}, {epochs:?}");
    }
}

#[test]
#[ignore = "slow"]
fn among_three_masters_the_operator_has_to_wait() {
    for (route, epochs) in [("ABCA", [3, 1, 2]), ("ABAC", [1, 3, 2])] {
        assert!(deletes_keys(moves(route, &epochs, false)), "{route}");
        assert_holds(moves(route, &epochs, true));
    }
}

#[test]
#[ignore = "long: 15 s"]
fn it_has_to_wait_if_a_handover_follows() {
    let [hasty, patient] = [false, true].map(|waits| {
        let mut scenario = moves("ABA", &[3, 1, 2], waits);
        scenario.operators[0].script.push("A -> C~: MOVE 1 ATOMIC".into());
        scenario
    });
    assert!(deletes_keys(hasty));
    assert_holds(patient);
}
