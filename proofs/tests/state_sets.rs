//! Claim: a search of sets finds the states, bounds, ends and verdicts of the explorer, and its
//! counterexamples are runs of the world.

use std::ops::{ControlFlow, Range};

use slotproof_model::check::explore::{Explorable, Report};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::search::{Search, SearchError, Strategy, Unfinished};
use slotproof_model::check::world::World;
use slotproof_proofs::{Row, built_in};

use crate::ledger::LEDGER;
use crate::parts::{Part, in_parts};

const MEMORY: usize = 3 << 30;
/// Sets are slow in a world whose states differ mostly in their streams.
const MAX_WORK: u64 = 30_000_000;

fn search(world: &World) -> Search<'_> {
    world.search().properties(world.read_properties())
}

fn as_sets(search: Search<'_>, max_bytes: usize) -> Result<Report<World>, Unfinished> {
    search.strategy(Strategy::Sets { max_bytes }).run().map_err(|error| match error {
        SearchError::Sets(why) => why,
        other => panic!("{other}"),
    })
}

fn violated(report: &Report<World>) -> Vec<&str> {
    let names = report.findings.iter().map(|finding| finding.name.as_str());
    names.filter(|name| report.counterexample(name).is_some()).collect()
}

/// Returns all that both searches must agree in.
fn outcome(world: &World, report: &Report<World>) -> String {
    let ends = &report.bottoms;
    let ends = (ends.quiescent, ends.stuck, ends.larger.len() + ends.larger_left_out);
    let tried = report.complete().then(|| (world.untried(), world.excused_writes()));
    format!("{} states, {:?}, {:?}, ends {ends:?}, {tried:?}", report.states, report.bounds, violated(report))
}

/// Says how the searches differ. Each has a world of its own, because a world remembers what was tried.
fn difference(scenario: &Scenario, max_work: u64) -> Result<Option<String>, Unfinished> {
    let [world, other] = [(); 2].map(|()| World::new(scenario.clone()).unwrap());
    let report = as_sets(within(search(&world), max_work), MEMORY)?;
    for name in violated(&report) {
        let path = &report.counterexample(name).unwrap().path;
        let before = std::iter::once(&path.start).chain(path.steps.iter().map(|step| &step.state));
        for (from, step) in before.zip(&path.steps) {
            assert_eq!(world.take(from, &step.action).to.as_ref(), Some(&step.state));
        }
    }
    let (found, expected) =
        (outcome(&world, &report), outcome(&other, &search(&other).run().expect("a report")));
    Ok((found != expected).then(|| format!("{found}, and not {expected}")))
}

fn within(search: Search<'_>, max_work: u64) -> Search<'_> {
    search.on_progress(move |at| {
        if at.generated < max_work { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
}

fn scenario(&(name, stale_headers, ..): &Row) -> Scenario {
    Scenario { stale_headers, ..built_in(name) }
}

/// Compares a part of the worlds that have this number of states. Returns how many these are.
fn compare(part: Part, states: Range<usize>) -> usize {
    let fits = |row: &&Row| states.contains(&row.2) && World::new(scenario(row)).unwrap().fits_sets();
    let (mut compared, mut wrong) = (0, Vec::new());
    for row in part.of_rows(LEDGER.iter().filter(fits)) {
        match difference(&scenario(row), MAX_WORK) {
            Ok(None) => compared += 1,
            other => wrong.push((row.0, other)),
        }
    }
    eprintln!("{compared} worlds are equal");
    assert!(wrong.is_empty(), "{wrong:#?}");
    compared
}

#[test]
fn tiny_worlds_are_equal_both_ways() {
    assert!(compare(Part::WHOLE, 0..500) > 50);
}

#[test]
#[ignore = "slow"]
fn small_worlds_are_equal_both_ways() {
    assert!(compare(Part::WHOLE, 500..5_000) > 50);
}

in_parts!(medium_worlds_are_equal_both_ways, "long: 150 s", [a, b]);
fn medium_worlds_are_equal_both_ways(part: Part) {
    assert!(compare(part, 5_000..200_000) > 30);
}

in_parts!(larger_worlds_are_equal_both_ways, "long: 400 s", [a, b]);
fn larger_worlds_are_equal_both_ways(part: Part) {
    assert!(compare(part, 200_000..usize::MAX) > 15);
}

fn ordinary(name: &str) -> Scenario {
    let path = format!("{}/ordinary/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    Scenario::parse(&std::fs::read_to_string(path).unwrap()).unwrap()
}

/// Returns the number of states of a world in which everything holds, and everything is tried.
fn states_without_violation(scenario: Scenario) -> usize {
    let world = World::new(scenario).unwrap();
    let report = as_sets(world.search(), MEMORY).unwrap();
    assert!(report.complete());
    assert_eq!(violated(&report), [""; 0]);
    assert_eq!(world.findings(&report).untried, [""; 0]);
    report.states
}

#[test]
fn valkeys_atomic_move_among_six_nodes_is_explored_to_the_end() {
    assert_eq!(states_without_violation(ordinary("valkey-atomic")), 519_498);
}

#[test]
#[ignore = "long: 20 s"]
fn the_explorer_finds_the_same_among_six_nodes() {
    assert_eq!(difference(&ordinary("valkey-atomic"), MAX_WORK), Ok(None));
}

#[test]
#[ignore = "long: 120 s"]
fn the_ordinary_cluster_is_explored_to_the_end() {
    let names = ["redis-setslot", "hardened-setslot", "handover", "failover"];
    let states = names.map(|name| states_without_violation(ordinary(name).reduced().0));
    assert_eq!(states, [616_471_080, 344_153_681, 10_487_983_733, 1_194_397_838_790]);
}

#[test]
fn a_search_that_does_not_end_has_no_result() {
    let world = World::new(ordinary("redis-setslot")).unwrap();
    let stopped = within(search(&world), 2_000);
    assert_eq!(as_sets(stopped, MEMORY).err(), Some(Unfinished::Stopped));
    assert_eq!(as_sets(search(&world), 1 << 20).err(), Some(Unfinished::TooLarge));
    let sample = World::new(built_in("gossip-collision-2")).unwrap().without(vec!["PING".into()]);
    assert!(matches!(as_sets(search(&sample), MEMORY), Err(Unfinished::Unfit(_))));
}
