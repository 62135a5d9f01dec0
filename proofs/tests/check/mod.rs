//! Tests of the model checker. They are in this crate, because it is built with less optimisation
//! than `model`, and has the other uses of Stateright's generic search.

mod cards;
mod choices;
mod compare;
mod explore;
mod language;
mod own_jobs;
mod own_rule;
mod questions;
mod retrace;
mod scenario;
mod search;
mod slow_replica;
mod spawn_bfs;
mod streams;
mod world;

use slotproof_model::check::explore::Report;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;

/// Returns the world of a built-in scenario.
fn built_in(name: &str) -> World {
    World::new(Scenario::built_in(name).expect("it ships")).expect("a world")
}

/// Explores a world, and judges its properties and questions.
fn explored(world: &World) -> Report<World> {
    world.search().only(world.all_properties()).run().expect("a report")
}
