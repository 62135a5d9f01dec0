//! Compares the explorer with Stateright's own breadth-first search, on one thread and with one
//! world of 48,521 states.
//!
//! Stateright only counts states here. The explorer also checks the properties, and finds the
//! states in which the world comes to rest. A run before the first measurement computes the steps
//! of the nodes, so neither search has to do it.
#![allow(missing_docs)]

mod common;

use std::sync::Arc;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use slotproof_model::check::explore::spawn_bfs_counts;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;

fn benches(c: &mut Criterion) {
    let scenario = Scenario::built_in("fd-3-cut-out").expect("a built-in scenario");
    let world = Arc::new(World::new(scenario).expect("a world"));
    let states = world.search().only([]).run().expect("a report").states;
    assert_eq!(spawn_bfs_counts(Arc::clone(&world), 1).states, states);

    let mut group = c.benchmark_group("explore");
    group.sampling_mode(criterion::SamplingMode::Flat).throughput(Throughput::Elements(states as u64));
    group.bench_function("slotproof", |b| {
        b.iter(|| world.search().run().expect("a report").states);
    });
    group.bench_function("stateright", |b| b.iter(|| spawn_bfs_counts(Arc::clone(&world), 1).states));
    group.finish();
}

criterion_group!(name = explore; config = common::settings(10, 4); targets = benches);
criterion_main!(explore);
