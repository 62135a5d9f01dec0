//! Claim: every built-in world can be explored under each of the four sets of rules, with the results
//! in `proofs/by-rules.tsv`.

use std::ops::RangeInclusive;
use std::sync::{LazyLock, Mutex};

use slotproof_model::check::scenario::BUILT_IN;
use slotproof_model::check::scenario::Evidence;
use slotproof_proofs::sets::{self, COMMAND, Found, Results};
use slotproof_proofs::{built_in, pages};

use crate::parts::{Part, in_parts};

/// Searches with more states are repeated by the long tests.
const SMALL: usize = 3_000;

fn all_pairs() -> Vec<(String, String)> {
    let of_world = |name: &str| -> Vec<(String, String)> {
        sets::others(&built_in(name)).map(|set| (name.into(), set.into())).collect()
    };
    let mut pairs: Vec<_> = BUILT_IN.iter().flat_map(|(name, _)| of_world(name)).collect();
    pairs.sort();
    pairs
}

fn explore(pairs: Vec<(String, String)>) -> Results {
    let (left, results) = (Mutex::new(pairs), Mutex::new(Results::new()));
    let next = || left.lock().expect("no panic").pop();
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some((world, set)) = next() {
                    let found = sets::explore(&world, &set);
                    results.lock().expect("no panic").insert((world, set), found);
                }
            });
        }
    });
    results.into_inner().expect("no panic")
}

#[test]
fn every_world_has_a_result_under_each_set() {
    assert!(sets::read().into_keys().eq(all_pairs()), "write the file again with\n    {COMMAND}");
}

/// The tests of this file write their results in turn.
static FILE: Mutex<()> = Mutex::new(());

/// The results before any test has written the file, so that all parts divide the same list.
static KNOWN: LazyLock<Results> = LazyLock::new(sets::read);

/// Also takes the searches that the file lacks.
#[test]
#[ignore = "slow"]
fn small_worlds_have_their_results_under_the_other_sets() {
    repeat(Part::WHOLE, 0..=SMALL);
}

in_parts!(larger_worlds_have_their_results_under_the_other_sets, "long: 300 s", [a, b, c, d, e]);
fn larger_worlds_have_their_results_under_the_other_sets(part: Part) {
    repeat(part, SMALL + 1..=usize::MAX);
}

fn repeat(part: Part, sizes: RangeInclusive<usize>) {
    let states = |pair: &(String, String)| KNOWN.get(pair).map_or(0, |found| found.states);
    let pairs = all_pairs();
    let mut found =
        explore(part.of(pairs.iter().filter(|pair| sizes.contains(&states(pair))).cloned(), states));
    if pages::is_writing() {
        let _turn = FILE.lock();
        let mut results = sets::read();
        results.retain(|pair, _| pairs.contains(pair));
        results.extend(found);
        return sets::write(&results);
    }
    found.retain(|pair, found| KNOWN.get(pair) != Some(found));
    assert!(found.is_empty(), "{found:#?}\ndiffer from the file; write it again with\n    {COMMAND}");
}

#[test]
fn a_never_that_is_expected_to_be_violated_does_not_hold() {
    let cell = sets::explore("gossip-handshake-expires", "redis_8").cell(Evidence::Explored);
    assert!(cell.starts_with("only one knows the other"), "{cell}");
}

#[test]
fn only_a_complete_search_says_that_all_hold() {
    let cell = |violated: &str, remarks: &str| {
        Found { states: 1, violated: violated.into(), remarks: remarks.into() }.cell(Evidence::Explored)
    };
    assert_eq!(cell("", ""), "none in any order");
    let ended = Found { states: 1, violated: String::new(), remarks: String::new() };
    assert_eq!(ended.cell(Evidence::Sampled), "none found (sampled)");
    assert_eq!(cell("", "cut off"), "none found (cut off)");
    assert_eq!(cell("S6 4", "not all tried"), "S6 4 (not all tried)");
}
