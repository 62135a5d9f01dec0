//! Counterexamples that an earlier release has saved.

use slotproof_model::check::retrace::{Departure, Told, follow, named_versions};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;

/// Returns the world as release 58f4022 had it, if a counterexample of that release fits only there.
///
/// In that release a restarted replica was a candidate at once, as it is with
/// `replica_validity_factor = 0`. Its texts name no version.
pub fn world_of_58f4022(text: &str, told: &Told, world: &World) -> Option<World> {
    let fits = |world: &World| follow(world, told).1.is_none();
    if named_versions(text).next().is_some() || fits(world) {
        return None;
    }
    let mut scenario = world.scenario().clone();
    scenario.options.replica_validity_factor = 0;
    World::new(scenario).ok().filter(fits)
}

/// Describes where a saved counterexample departs from its world, and what the cause may be.
pub fn departure_with_advice(departure: &Departure, scenario: &Scenario) -> String {
    let cause = match departure {
        Departure::NoProperty => return departure.to_string(),
        _ if scenario.has_handovers() => {
            "If release b8132e00 wrote this file: the hand-over has other steps since then"
        }
        _ => "If an earlier release wrote this file: the model may have changed since then",
    };
    let rules = &scenario.rules;
    format!(
        "{departure}\n\nThe replay has used the rules {rules}. If `slotproof check` had others, name them with --rules.\n\
         {cause} (docs/server/upgrading.md).\n\
         Replay the file with that release, or run `slotproof check` on its world for a current counterexample."
    )
}
