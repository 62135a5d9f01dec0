//! Claim: Stateright's own search counts the states of the ledger too.

use std::ops::Range;
use std::sync::Arc;

use slotproof_model::check::explore::spawn_bfs_counts;
use slotproof_model::check::world::World;
use slotproof_proofs::built_in;

use super::LEDGER;
use crate::parts::{Part, cost, in_parts};

/// Compares the number of states with that of Stateright's own search, for worlds whose [`cost`] is in
/// this range.
fn by_stateright(part: Part, costs: Range<usize>, threads: usize) {
    for (name, stale, states, ..) in part.of_rows(LEDGER.iter().filter(|row| costs.contains(&cost(row)))) {
        let mut scenario = built_in(name);
        scenario.stale_headers = *stale;
        let world = World::new(scenario).expect("a world");
        let counts = spawn_bfs_counts(Arc::new(world), threads);
        assert_eq!(counts.states, *states, "{name}");
    }
}

#[test]
fn stateright_counts_the_same() {
    by_stateright(Part::WHOLE, 0..1_000, 1);
}

#[test]
#[ignore = "slow"]
fn stateright_counts_the_same_of_small_worlds() {
    by_stateright(Part::WHOLE, 1_000..10_000, 1);
}

in_parts!(stateright_counts_the_same_of_large_worlds, "long: 400 s", [a, b, c, d, e, f, g, h, i, j]);
fn stateright_counts_the_same_of_large_worlds(part: Part) {
    by_stateright(part, 10_000..usize::MAX, 2);
}
