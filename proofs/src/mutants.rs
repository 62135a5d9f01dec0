//! The program with which `scripts/mutants/protocol.py` explores worlds in a copy of the model that has mutants.

use std::io::{self, BufRead, Write};
use std::time::Instant;

use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::{Expect, Scenario};
use slotproof_model::check::world::World;

use crate::{grid, situations};

/// Returns a world with the property S43, which probes each state of a node with other inputs.
pub fn probed(mut scenario: Scenario) -> Scenario {
    scenario.expect.insert("S43".into(), Expect::Holds);
    scenario
}

/// Returns a built-in world, a situation or a world of the grid, with the promises. A name that ends with `?` is [`probed`].
///
/// # Panics
/// If there is no such world.
pub fn world(name: &str) -> Scenario {
    if let Some(name) = name.strip_suffix('?') {
        return probed(world(name));
    }
    if let Some((rules, name)) = name.split_once('/') {
        return situations::scenario(rules, name);
    }
    match grid::cells().into_iter().find(|cell| cell.name() == name) {
        Some(cell) => cell.scenario(),
        None => Scenario::built_in(name).expect("a world").with_promises(),
    }
}

/// Answers each line `WORLD MOST_STATES KNOWN_VIOLATIONS...` with a line of the states, the milliseconds, the other
/// violated properties, and the result of `reached`. Tabs separate the fields.
///
/// # Errors
/// If a line cannot be read or written.
pub fn serve(stops_at_violation: bool, reached: fn() -> String) -> io::Result<()> {
    for line in io::stdin().lock().lines() {
        let (line, began) = (line?, Instant::now());
        let [name, most, ref known @ ..] = Vec::from_iter(line.split('\t'))[..] else { continue };
        let world = World::new(world(name)).map_err(io::Error::other)?;
        let is_example = |name: &str| {
            world
                .questions()
                .iter()
                .any(|it| it.name == name && it.asks == Asks::Reach && it.expected != Some(false))
        };
        let mut properties = world.all_properties();
        properties.retain(|it| !known.contains(&it.name()) && !is_example(it.name()));
        let mut violated = Vec::from_iter(properties.iter().map(|it| it.name().to_owned()));
        let search = world.search().only(properties).max_states(most.parse().map_err(io::Error::other)?);
        let search = if stops_at_violation { search.stop_at_violation() } else { search };
        let report = search.run().expect("a report");
        violated.retain(|name| report.counterexample(name).is_some());
        let millis = began.elapsed().as_millis();
        writeln!(io::stdout(), "{}\t{millis}\t{}\t{}", report.states, violated.join("|"), reached())?;
    }
    Ok(())
}
