//! Claim: under the hardened rules, a slot that moves again and again without a pause keeps its keys.
//! Each chain of three moves among three masters is tried, for each order of their epochs.

use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::world::World;
use slotproof_proofs::explore;

use crate::parts::{Part, in_parts};

const ROUTES: [&str; 8] = ["ABAB", "ABAC", "ABCA", "ABCB", "ACAB", "ACAC", "ACBA", "ACBC"];
const EPOCHS: [[u8; 3]; 6] = [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]];
/// A chain with a hand-over is too large for a full search. With fewer schedules its control finds no loss.
const SCHEDULES: u8 = 32;
const ASKS: &str = "new_owners_ask_epochs";

/// Returns a world in which slot 1 moves along a route, such as `ABA`, between masters with these epochs.
/// The moves whose bits are set in `handovers` are hand-overs, and the others go key by key.
fn moves(route: &str, epochs: &[u8], handovers: u8) -> Scenario {
    // A master refuses SETSLOT until it has finished a hand-over of the slot.
    let repeat = if handovers == 0 { "" } else { "~" };
    let mut script = Vec::new();
    for (n, (from, to)) in route.chars().zip(route.chars().skip(1)).enumerate() {
        if handovers >> n & 1 == 1 {
            script.extend([format!("{from} -> {to}~: MOVE 1 ATOMIC"), format!("wait {to}.claims(1)")]);
            continue;
        }
        script.extend([
            format!("{to}{repeat}: SETSLOT 1 IMPORTING {from}"),
            format!("{from}{repeat}: SETSLOT 1 MIGRATING {to}"),
            format!("{from} -> {to}: MOVE 1"),
            format!("{to}: SETSLOT 1 NODE {to}"),
            format!("{from}: SETSLOT 1 NODE {to}"),
        ]);
    }
    let node = |((name, slots), epoch)| format!("{{ name = '{name}', epoch = {epoch}, slots = [{slots}] }},");
    let nodes: String = [("A", "0, 1"), ("B", "2"), ("C", "3")].into_iter().zip(epochs).map(node).collect();
    let text = format!(
        "like = 'hardened-round-trip'\nslots = {}\nnode = [{nodes}]\n[[operator]]\nscript = {script:?}",
        epochs.len() + 1
    );
    let mut scenario = Scenario::parse(&text).expect("a scenario");
    scenario.options.schedules = if handovers == 0 { 0 } else { SCHEDULES };
    scenario
}

fn without(switch: &str, mut scenario: Scenario) -> Scenario {
    scenario.switches.insert(switch.into(), false);
    scenario
}

fn assert_holds(scenario: Scenario, evidence: Evidence) {
    let epochs = Vec::from_iter(scenario.nodes.iter().map(|node| node.epoch));
    let what = format!("{epochs:?}, {:?}", scenario.operators[0].script);
    let e = explore(scenario);
    assert!(e.world.untried().is_empty(), "{what}: {:?}", e.world.untried());
    assert_eq!((e.violated(), e.world.findings(&e.report).evidence), (vec![], evidence), "{what}");
}

fn deletes_keys(scenario: Scenario) -> bool {
    let world = World::new(scenario).expect("a world");
    let s10 = world.all_properties().into_iter().filter(|property| property.name() == "S10");
    world.search().only(s10).stop_at_violation().run().expect("a report").counterexample("S10").is_some()
}

fn chains() -> impl Iterator<Item = (&'static str, [u8; 3])> {
    ROUTES.into_iter().flat_map(|route| EPOCHS.map(|epochs| (route, epochs)))
}

#[test]
#[ignore = "slow"]
fn each_chain_key_by_key_keeps_its_keys_in_all_orders() {
    chains().for_each(|(route, epochs)| assert_holds(moves(route, &epochs, 0), Evidence::Explored));
}

in_parts!(each_chain_with_a_handover_keeps_its_keys_in_a_sample, "long: 50 s", [a, b, c]);
fn each_chain_with_a_handover_keeps_its_keys_in_a_sample(part: Part) {
    let all = chains().flat_map(|chain| (1..8).map(move |handovers| (chain, handovers)));
    for ((route, epochs), handovers) in part.of(all, |_| 1) {
        assert_holds(moves(route, &epochs, handovers), Evidence::Sampled);
    }
}

#[test]
#[ignore = "slow"]
fn three_chains_lose_keys_unless_the_new_owner_asks_for_epochs() {
    for (route, epochs, handovers, evidence) in [
        ("ABCA", [3, 1, 2], 0, Evidence::Explored),
        ("ABAC", [1, 3, 2], 0, Evidence::Explored),
        ("ABAC", [3, 1, 2], 0b100, Evidence::Sampled),
    ] {
        let scenario = moves(route, &epochs, handovers);
        assert!(deletes_keys(without(ASKS, scenario.clone())), "{route}, {epochs:?}");
        assert_holds(scenario, evidence);
    }
}

#[test]
#[ignore = "long: 90 s"]
fn a_pause_within_the_node_timeout_does_not_end_the_wait() {
    let [short, long] = [true, false].map(|is_short| {
        let mut scenario = moves("ABAC", &[1, 3, 2], 0);
        scenario.faults = toml::from_str("pauses = { times = 1, nodes = ['A'] }").expect("faults");
        scenario.options.pauses_below_timeout = is_short;
        deletes_keys(scenario)
    });
    assert_eq!((short, long), (false, true));
}

/// A node goes on without the epoch of a master that is silent. Between two masters, its defence of
/// the slot is enough then.
#[test]
#[ignore = "slow"]
fn a_slot_that_is_opened_again_keeps_its_keys_without_asking() {
    for (route, epochs, stale_headers) in [
        ("ABAB", &[2, 1][..], 1),
        ("ABABA", &[1, 1], 0),
        ("ABABAB", &[2, 1], 0),
        ("ABABAB", &[1, 2], 0),
        ("ABAB", &[3, 1, 2], 0),
    ] {
        let scenario = Scenario { stale_headers, ..without(ASKS, moves(route, epochs, 0)) };
        assert_holds(scenario.clone(), Evidence::Explored);
        assert!(deletes_keys(without("reopened_imports_are_defended", scenario)), "{route}, {epochs:?}");
    }
}
