//! Compares the learned relations with the real steps in every state.

use std::ops::ControlFlow;

use super::pulse::Pulse;
use super::search::Search;
use crate::check::scenario::Scenario;
use crate::check::world::World;
use crate::check::world::store::reads::Reading;

/// Returns whether the sets have exactly the states of the explorer, each with its real steps.
fn is_exact(name: &str, prepare: fn(&mut Search<'_>)) -> bool {
    let (world, mut states) = (World::new(Scenario::built_in(name).unwrap()).unwrap(), Vec::new());
    world.search().only([]).visitor(|state| states.push(state.clone())).run().unwrap();
    let mut go_on = |_: &_| ControlFlow::Continue(());
    let mut search = Search::new(&world, &[], Pulse::new(usize::MAX, &mut go_on));
    prepare(&mut search);
    search.reach_all().is_ok()
        && search.engine.pulse.states == states.len() as u64
        && states.iter().all(|state| {
            let (frame, locals) = search.split(state);
            search.engine.all.contains(search.frame(frame).reached, &locals) && search.has_same_steps(state)
        })
}

const WORLD: &str = "valkey-empty-shard";
const HAND_OVER: &str = "handover";

#[test]
fn a_step_that_reads_more_than_is_noted_is_caught() {
    assert!(is_exact(WORLD, |_| ()));
    assert!(!is_exact(WORLD, |search| search.is_overlooked = |it| it == Reading::Header));
    assert!(!is_exact(WORLD, |search| search.is_overlooked = |it| it == Reading::All));
}

#[test]
fn an_answer_that_is_not_noted_is_caught() {
    assert!(is_exact(HAND_OVER, |_| ()));
    assert!(!is_exact(HAND_OVER, |search| search.is_overlooked = |it| matches!(it, Reading::Answer(_))));
}

#[test]
fn each_state_has_its_real_steps() {
    let names = [
        "gossip-create",
        "hardened-restart",
        "hardened-lost-ping",
        "hardened-three-failovers",
        "migration-late-ask",
        "atomic-redis-stalled",
        "shard-restart-redis",
        "fd-3-cut-pair",
    ];
    assert_eq!(Vec::from_iter(names.into_iter().filter(|name| !is_exact(name, |_| ()))), [""; 0]);
}

#[test]
fn freeing_diagrams_changes_no_set() {
    assert!(is_exact(WORLD, |search| (search.garbage, search.next_collection) = (500, 0)));
}
