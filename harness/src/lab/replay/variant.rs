//! Variants of the protocol in a live replay: rules with switches of their own, and seeded faults.
//!
//! A Slotproof node can run each of them. Another server has its own rules only, so it gets the
//! counterexample that the same world has under these rules.

use std::process::ExitCode;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use slotproof_model::Rules;
use slotproof_model::check::explore::{Explorable, Outcome, Path};
use slotproof_model::check::retrace::{Told, ToldStep};
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::World;
use slotproof_model::mutation::Mutation;
use slotproof_model::views::Mistake;

/// The search for a counterexample under the rules of a server ends at this number of states.
const MOST_STATES: usize = 5_000_000;

/// The protocol that one node follows. It reaches the process of the node as JSON.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Variant {
    pub(super) rules: Rules,
    pub(super) mutation: Option<Mutation>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) mistake: Option<Mistake>,
}

impl Variant {
    /// Returns the variant of the node at a position.
    pub(super) fn of(scenario: &Scenario, node: usize) -> Result<Self, ScenarioError> {
        let node = &scenario.nodes[node];
        Ok(Self {
            rules: scenario.rules_of(node.rules.as_deref())?,
            mutation: node.mutation.or(scenario.mutation),
            mistake: None,
        })
    }

    /// Returns the variant with a seeded fault of the linearizable shard.
    pub(crate) fn mistaken(mistake: Mistake) -> Self {
        Self { rules: Rules::hardened(), mutation: None, mistake: Some(mistake) }
    }

    /// Runs a node with this variant until it ends. `args` are those of redis-server.
    pub fn run(self, args: &[String]) -> ExitCode {
        if let Some(mistake) = self.mistake {
            return slotproof_node::run_prepared(args, move |core| core.seed_mistake(mistake));
        }
        slotproof_node::run_variant(args, move |config| {
            (config.rules, config.mutation) = (self.rules, self.mutation)
        })
    }
}

impl FromStr for Variant {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_str(text)
    }
}

/// Returns a scenario in which all nodes follow the rules with this name, without switches and
/// without the seeded fault of the world. A node that breaks a rule on purpose still does.
fn with_rules(scenario: &Scenario, rules: &str) -> Scenario {
    let mut scenario = Scenario { rules: rules.into(), mutation: None, ..scenario.clone() };
    scenario.switches.clear();
    scenario.nodes.iter_mut().for_each(|node| node.rules = None);
    scenario
}

/// Returns a scenario in which all nodes follow the rules with this name and nothing else: it has no
/// switches and no seeded faults.
pub(super) fn with_rules_alone(scenario: &Scenario, rules: &str) -> Scenario {
    let mut scenario = with_rules(scenario, rules);
    let named = Rules::named(rules).unwrap_or_default();
    for node in &mut scenario.nodes {
        node.mutation = None;
        // A node has these records only under the rules that read them.
        node.former_owners.retain(|_| named.former_owners_count);
        node.recent_imports.retain(|_| named.target_outbids_source);
    }
    scenario
}

/// Explores a scenario under the rules of a server. Returns that world with a counterexample of
/// one of the told properties that is violated there, or `None` if all of them hold.
pub(super) fn under_rules(
    scenario: &Scenario,
    told: &Told,
    rules: &str,
) -> Result<Option<(World, Told, Path<World>)>, ScenarioError> {
    let scenario = with_rules(scenario, rules);
    if scenario.nodes.iter().all(|node| node.mutation.is_some()) {
        return Err(ScenarioError("each node breaks a rule on purpose, which this server can't do".into()));
    }
    let world = World::new(scenario)?;
    let names = || told.properties.iter().map(|(name, _)| name).chain(&told.question);
    let properties = world.all_properties().into_iter().filter(|p| names().any(|name| name == p.name()));
    let search = world
        .search()
        .only(properties.map(|p| p.harmless(false)))
        .stop_at_violation()
        .max_states(MOST_STATES);
    let report = search.run().expect("a search in memory");
    let is_complete = report.complete();
    let violated = report.findings.into_iter().find_map(|finding| match finding.outcome {
        Outcome::Violated(found) => Some((finding.name, found)),
        _ => None,
    });
    let Some((name, found)) = violated else {
        let why = format!("under the rules {rules} the world was not explored to its end");
        return if is_complete { Ok(None) } else { Err(ScenarioError(why)) };
    };
    let path = &found.path;
    let before = std::iter::once(&path.start).chain(path.steps.iter().map(|step| &step.state));
    let texts = before.zip(&path.steps).map(|(from, step)| world.tell_step(from, &step.action));
    let question = told.question.clone().filter(|question| *question == name);
    let violated = question.is_none().then(|| (name.clone(), world.story(&name, &found).complaint));
    let told = Told {
        question,
        properties: violated.into_iter().collect(),
        steps: texts.map(|text| ToldStep { text, details: Vec::new() }).collect(),
        ..Told::default()
    };
    Ok(Some((world, told, found.path)))
}
