//! Claim: with the partial-order reduction a search reaches the same states, apart from their messages, and
//! comes to rest in the same ones. So no property or question can tell the two searches apart.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};

use slotproof_model::check::explore::{Explorable, Property, Report};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::search::{Search, Strategy};
use slotproof_model::check::world::{World, WorldState};
use slotproof_proofs::{Row, built_in};

use crate::ledger::LEDGER;
use crate::parts::{Part, in_parts};

/// States without their messages.
type Seen = Arc<Mutex<HashSet<WorldState>>>;

fn search(world: &World) -> Search<'_> {
    world.search().only(world.all_properties())
}

/// Returns a search that collects all its states, and those at rest.
fn watched(world: &World) -> (Search<'_>, [Seen; 2]) {
    let seen = [Seen::default(), Seen::default()];
    let [all, at_rest] = seen.clone().map(|seen| {
        move |_: &World, state: &WorldState| {
            seen.lock().unwrap().insert(state.without_messages());
            true
        }
    });
    let watches = [Property::always("all", all), Property::eventually_always("at rest", at_rest)];
    (search(world).properties(watches), seen)
}

fn violated(report: &Report<World>) -> BTreeSet<&str> {
    let names = report.findings.iter().map(|finding| finding.name.as_str());
    names.filter(|name| report.counterexample(name).is_some()).collect()
}

/// Returns what differs between the two searches.
fn differences(scenario: Scenario, strategy: Strategy) -> Vec<&'static str> {
    let world = World::new(scenario).unwrap();
    let ((first, seen), (second, expected)) = (watched(&world), watched(&world));
    let reduced = first.strategy(strategy).run().unwrap();
    let how = reduced.reduction.as_ref().unwrap();
    let untried = world.untried();
    let whole = second.run().expect("a report");
    eprintln!("{}: {} states, and {:?} in the passes", world.scenario().name, whole.states, how.passes);
    let is_run = |name: &&str| {
        let path = &reduced.counterexample(name).unwrap().path;
        let before = std::iter::once(&path.start).chain(path.steps.iter().map(|step| &step.state));
        before
            .zip(&path.steps)
            .all(|(from, step)| world.take(from, &step.action).to.as_ref() == Some(&step.state))
    };
    let is_equal = |n: usize| *seen[n].lock().unwrap() == *expected[n].lock().unwrap();
    let checks = [
        ("verdicts", violated(&reduced) == violated(&whole) && reduced.bounds == whole.bounds),
        ("states", is_equal(0) && reduced.states <= whole.states),
        ("states at rest", is_equal(1)),
        ("what was tried", untried == world.untried()),
        ("counterexamples", how.not_applied.is_none() && violated(&reduced).iter().all(is_run)),
    ];
    checks.into_iter().filter(|(_, holds)| !holds).map(|(what, _)| what).collect()
}

fn scenario(&(name, stale_headers, ..): &Row) -> Scenario {
    Scenario { stale_headers, ..built_in(name) }
}

fn is_reducible(row: &Row) -> bool {
    let world = World::new(scenario(row)).unwrap();
    let report = search(&world).strategy(Strategy::PartialOrder).max_states(1).run().unwrap();
    !report.reduction.unwrap().passes.is_empty()
}

/// Compares a part of the reducible worlds that have this number of states. Returns how many all
/// parts have.
fn compare(part: Part, states: Range<usize>) -> usize {
    let rows: Vec<&Row> = LEDGER.iter().filter(|row| states.contains(&row.2) && is_reducible(row)).collect();
    let compared = part
        .of_rows(rows.iter().copied())
        .into_iter()
        .map(|row| (row.0, differences(scenario(row), Strategy::PartialOrder)));
    let wrong: Vec<_> = compared.filter(|(_, differences)| !differences.is_empty()).collect();
    assert!(wrong.is_empty(), "{wrong:?}");
    rows.len()
}

#[test]
fn tiny_worlds_are_equal_both_ways() {
    assert!(compare(Part::WHOLE, 0..500) > 50);
}

#[test]
#[ignore = "slow"]
fn small_worlds_are_equal_both_ways() {
    assert!(compare(Part::WHOLE, 0..10_000) > 200);
}

in_parts!(larger_worlds_are_equal_both_ways, "long: 400 s", [a, b, c, d, e, f]);
fn larger_worlds_are_equal_both_ways(part: Part) {
    assert!(compare(part, 10_000..usize::MAX) > 100);
}

#[test]
fn the_comparison_catches_a_reduction_that_ignores_the_future() {
    assert_eq!(differences(built_in("atomic-valkey-and-back"), Strategy::PartialOrder), [""; 0]);
    assert!(
        differences(built_in("atomic-valkey-and-back"), Strategy::PartialOrderWithoutFutures)
            .contains(&"verdicts")
    );
}

fn reduced(name: &str, threads: usize, max_states: usize) -> Report<World> {
    let world = World::new(built_in(name)).unwrap();
    search(&world).strategy(Strategy::PartialOrder).threads(threads).max_states(max_states).run().unwrap()
}

#[test]
#[ignore = "slow"]
fn the_passes_have_these_numbers_of_states() {
    for threads in [1, 2] {
        assert_eq!(
            reduced("two-operators-fight", threads, usize::MAX).reduction.unwrap().passes,
            [1_391, 57_580]
        );
    }
}

#[test]
fn a_search_that_ends_early_has_no_complete_depth() {
    let report = reduced("two-operators-fight", 1, 300);
    assert_eq!((report.complete(), report.complete_depth), (false, 0));
}
