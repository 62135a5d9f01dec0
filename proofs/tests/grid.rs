//! Claim: the promises of the protocol hold in each world of the grid and in each situation, under the rules
//! of the node. Under those of Redis 8.8 and Valkey 9.1 only known hazards break them.
//!
//! `proofs/results/grid.md` has the exact number of states of each world, and marks the samples.

use slotproof_model::check::scenario::Scenario;
use slotproof_proofs::grid::{Cell, cells};
use slotproof_proofs::{built_in, explore, mutants, pages, situations};

/// Explores a world, and returns its entry in a table. Only the properties in `known` may be violated.
fn result(scenario: Scenario, known: &[&str]) -> String {
    let (name, is_sampled) = (scenario.name.clone(), scenario.options.schedules > 0);
    let e = explore(scenario);
    assert!(e.report.complete(), "{name} is cut off by {:?}", e.report.bounds);
    let violated = e.violated();
    if let Some(property) = violated.iter().find(|it| !known.contains(it)) {
        panic!("{name} violates {property}:\n{}", e.transcript(property));
    }
    let states = pages::grouped(e.report.states);
    let states = if is_sampled { format!("({states})") } else { states };
    violated.iter().fold(states, |text, property| format!("{text} **{property}**"))
}

fn known_hazards(cell: &Cell) -> &'static [&'static str] {
    match (cell.rules, cell.fault()) {
        // H55: Redis never suspects a master whose address another node has.
        ("redis_8", "taken_addresses") => &["L4", "L9", "L10", "S6m"],
        // Valkey marks that master FAIL on its own word.
        ("valkey_9_1", "taken_addresses") => &["S5"],
        // H41: a master that has just started has not counted the voters.
        ("redis_8" | "valkey_9_1", "host_crashes") => &["S5"],
        _ => &[],
    }
}

/// Compares the worlds with these numbers of masters and replicas with their table.
fn compare(table: &str, rules: &str, shapes: [&str; 4]) {
    let cells = Vec::from_iter(cells().into_iter().filter(|cell| cell.rules == rules));
    let rows = cells.chunk_by(|a, b| a.fault() == b.fault()).map(|row| {
        let [a, b, c, d] = shapes.map(|shape| {
            let cell = row.iter().find(|cell| cell.name().ends_with(shape));
            cell.map_or(String::new(), |cell| result(cell.scenario(), known_hazards(cell)))
        });
        [format!("`{}`", row[0].fault()), a, b, c, d]
    });
    let [a, b, c, d] = shapes;
    pages::compare("proofs/results/grid.md", &[(table, pages::table(["fault", a, b, c, d], rows))]);
}

macro_rules! grid {
    ($($test:ident: $rules:literal, $shapes:ident $(=> $reason:tt)?;)*) => {
        $(#[test]
        $(#[ignore = $reason])?
        fn $test() {
            compare(&stringify!($test)["tables_of_".len()..], $rules, $shapes);
        })*
    };
}

const SMALL: [&str; 4] = ["2+0", "2+1", "3+0", "3+1"];
const LARGE: [&str; 4] = ["4+0", "4+1", "5+0", "5+1"];

grid! {
    tables_of_slotproof_small: "hardened", SMALL;
    tables_of_slotproof_large: "hardened", LARGE;
    tables_of_redis_small: "redis_8", SMALL;
    tables_of_redis_large: "redis_8", LARGE => "slow";
    tables_of_valkey_small: "valkey_9_1", SMALL;
    tables_of_valkey_large: "valkey_9_1", LARGE => "slow";
}

#[test]
fn tables_of_situations() {
    let rows = situations::names().into_iter().map(|name| {
        let [a, b, c] =
            slotproof_proofs::grid::RULES.map(|rules| result(situations::scenario(rules, &name), &[]));
        [format!("[{name}](../situations/{name}.toml)"), a, b, c]
    });
    let table = pages::table(["situation", "Slotproof", "Redis 8.8", "Valkey 9.1"], rows);
    pages::compare("proofs/results/grid.md", &[("situations", table)]);
}

#[test]
fn nodes_keep_their_promises_for_other_inputs_during_a_move() {
    for name in ["handover-clients", "handover-setslot", "hardened-demoted-source"] {
        assert_eq!(explore(mutants::probed(built_in(name).with_promises())).violated(), [""; 0], "{name}");
    }
}

#[test]
fn promises_about_steps_need_whole_steps() {
    let text = pages::read("proofs/situations/manual-failover.toml");
    let text = text.replace("[options]", "[options]\nsplit_before_sleep = true");
    let refusal = Scenario::parse(&text).err().map(|it| it.to_string());
    assert!(refusal.as_ref().is_some_and(|it| it.contains("remove `split_before_sleep`")), "{refusal:?}");
}
