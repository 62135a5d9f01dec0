//! Claim: Stateright's own checker verifies gossip, failure detection and the SETSLOT migration in
//! small clusters, under the node's own rules and those of Redis 7.0. It finds a known bug in each.
//!
//!     cargo test --test proofs model_check -- --nocapture
//!
//! A [`World`] is a `stateright::Model`. Its nodes run `NodeState::step`, as a real node does.
//! `slotproof explain KEY` describes each key of a world, and `model/src/check/properties` has the
//! code of the properties.

mod failure_detection;
mod gossip;
mod setslot_migration;
mod split;

use slotproof_model::check::explore::Explorable;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{COMPLETE, World};
use stateright::{Checker, Expectation, Model};

/// A built-in property: what it means, and the name under which Stateright reports it.
type Property = (&'static str, &'static str);

/// Returns the world in which these events can happen to this cluster, with these properties.
fn world(rules: &str, cluster: &str, events: &str, properties: &[Property]) -> World {
    let expected: String = properties.iter().map(|(_, code)| format!("{code} = 'holds'\n")).collect();
    let scenario = Scenario::parse(&format!("rules = '{rules}'\n{cluster}\n{events}\n[expect]\n{expected}"));
    World::new(scenario.expect("the text of a world")).expect("a world")
}

/// Returns the steps to the first state that violates a property, in words. Stateright's path can go
/// on beyond that state.
fn counterexample(checker: &impl Checker<World>, property: &'static str) -> Vec<String> {
    let world = checker.model();
    let holds = world.property(property).condition;
    let path = checker.assert_any_discovery(property).into_vec();
    let before = path.iter().take_while(|(state, _)| holds(world, state));
    before.filter_map(|(state, step)| Some(world.tell_step(state, step.as_ref()?))).collect()
}

/// Prints the number of states, each verdict, and the longest of the counterexamples.
#[expect(clippy::print_stdout, reason = "the README's command shows this")]
fn print_verdicts(checker: &impl Checker<World>, properties: &[Property]) {
    // A search that a bound of the world has cut off would show nothing.
    checker.assert_no_discovery(COMPLETE);
    let world = checker.model();
    let mut text = format!(
        "\n{}\n  rules {}: {} states, explored to the end\n",
        world.scenario().about,
        world.scenario().rules,
        checker.unique_state_count()
    );
    let mut steps = Vec::new();
    for property in world.properties() {
        let is_found = checker.discovery(property.name).is_some();
        let is_example = property.expectation == Expectation::Sometimes;
        let (verdicts, meaning) = match properties.iter().find(|(_, code)| *code == property.name) {
            Some((words, code)) => (["holds", "VIOLATED"], format!("{words} ({code})")),
            None if is_example => (["NEVER HAPPENS", "can happen"], property.name.into()),
            None if world.questions().iter().any(|question| question.name == property.name) => {
                (["never happens", "HAPPENS"], property.name.into())
            }
            // Each world also checks the model itself.
            None => {
                checker.assert_no_discovery(property.name);
                continue;
            }
        };
        text += &format!("  {}: {meaning}\n", verdicts[usize::from(is_found)]);
        if is_found && !is_example {
            steps = std::cmp::max_by_key(steps, counterexample(checker, property.name), Vec::len);
        }
    }
    if !steps.is_empty() {
        text += "  The counterexample, which this test expects:\n";
    }
    text.extend((1..).zip(steps).map(|(number, step)| format!("  {number:>4}. {step}\n")));
    println!("{text}");
}
