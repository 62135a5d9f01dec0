//! Claim: every built-in world can be explored under each of the four sets of rules, with the results
//! in `proofs/by-rules.tsv`.

use std::sync::Mutex;

use slotproof_model::check::scenario::BUILT_IN;
use slotproof_proofs::sets::{self, COMMAND, Found, Results};
use slotproof_proofs::{built_in, long, pages};

/// Searches with more states are repeated only with `SLOTPROOF_LONG`, or written if the file lacks them.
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

#[test]
#[ignore = "takes long"]
fn worlds_have_their_results_under_the_other_sets() {
    let is_long = long();
    let mut known = sets::read();
    if pages::is_writing() {
        let mut pairs = all_pairs();
        known.retain(|pair, found| !is_long && found.states > SMALL && pairs.contains(pair));
        pairs.retain(|pair| !known.contains_key(pair));
        known.extend(explore(pairs));
        return sets::write(&known);
    }
    let wanted = known.iter().filter(|(_, found)| is_long || found.states <= SMALL);
    let mut found = explore(wanted.map(|(pair, _)| pair.clone()).collect());
    assert!(!found.is_empty(), "no search is small");
    found.retain(|pair, found| known[pair] != *found);
    assert!(found.is_empty(), "{found:#?}\ndiffer from the file; write it again with\n    {COMMAND}");
}

#[test]
fn only_a_complete_search_says_that_all_hold() {
    let cell = |violated: &str, remarks: &str| {
        Found { states: 1, violated: violated.into(), remarks: remarks.into() }.cell()
    };
    assert_eq!(cell("", ""), "all hold");
    assert_eq!(cell("", "cut off"), "none found (cut off)");
    assert_eq!(cell("S6 4", "not all tried"), "S6 4 (not all tried)");
}
