//! Counterexamples that an earlier release has saved.

use slotproof_model::check::retrace::Departure;
use slotproof_model::check::scenario::Scenario;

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
