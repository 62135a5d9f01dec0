//! Damaged calls and files are refused or harmless.

use std::collections::BTreeMap;

use stateright::Model;

use crate::check::environment::methods::*;
use crate::check::explore::Explorable;
use crate::check::random::Random;
use crate::check::scenario::{Scenario, node_id};
use crate::check::world::World;
use crate::config::{Config, NoKeys};
use crate::effect::Effects;
use crate::message::Body;
use crate::migration::JobInput;
use crate::text::nodes_conf;
use crate::views::{Call, Input, Plan};
use crate::{NodeId, NodeState};

/// Returns a text with each of its numbers and names replaced by each of some others.
fn damaged(text: &str) -> Vec<String> {
    let ends = Vec::from_iter(text.match_indices(|c: char| !c.is_ascii_alphanumeric()).map(|(at, _)| at));
    let starts = [0].into_iter().chain(ends.iter().map(|end| end + 1));
    let others = ["", "0", "1", "16383", "18446744073709551615", &"2".repeat(40)];
    let words = starts.zip(ends.iter().copied().chain([text.len()]));
    words.flat_map(|(from, to)| others.map(|it| format!("{}{it}{}", &text[..from], &text[to..]))).collect()
}

/// Returns one call of each kind that random runs send, with its sender and its receiver.
fn examples() -> BTreeMap<String, (NodeId, Call, NodeState, Config)> {
    let mut examples = BTreeMap::new();
    for name in ["views-rivals", "views-restart", "views-first-view"] {
        let mut scenario = Scenario::built_in(name).unwrap();
        scenario.options.instant.clear();
        let world = World::new(scenario).unwrap();
        for seed in 0..20 {
            let (mut state, mut random) = (world.init_states().remove(0), Random::new(seed, 0));
            for _ in 0..80 {
                let statuses = world.contents.statuses(state.nodes[0].state).iter().map(|it| (0, *it));
                for (from, given) in world.traffic(&state).calls.iter().copied().chain(statuses) {
                    let Some(call) = world.view_call(given) else { continue };
                    let (verb, to) =
                        (call.to_string().split(' ').next().unwrap().to_owned(), given.node.into());
                    let (core, config) = (world.core(&state, to).clone(), world.config(&state, to).clone());
                    examples.insert(verb, (node_id(from.into()), call.clone(), core, config));
                }
                let mut next = Vec::new();
                world.for_each_step(&state, &mut |_, step| next.extend(step.to.cloned()));
                if !next.is_empty() {
                    state = next.swap_remove(random.index(next.len()));
                }
            }
        }
    }
    examples
}

#[test]
#[ignore = "slow"]
fn no_damaged_call_or_saved_view_makes_a_node_panic() {
    let examples = examples();
    assert!(examples.len() >= 8, "{:?}", examples.keys());
    for (from, call, core, config) in examples.into_values() {
        let go_on = |core: &mut NodeState, first: Input| {
            for input in [first, Input::Stand(Plan::default(), 0), Input::Tend(1)] {
                core.step(&config, crate::Input::Job(JobInput::View(input)), &NoKeys, &mut Effects::new());
            }
            core.view_info(true);
        };
        let Body::Module { id, kind, .. } = call.body() else { panic!("{call:?}") };
        assert_eq!(Call::from_body(&call.body()).unwrap().unwrap().to_string(), call.to_string());
        for text in damaged(&call.to_string()) {
            if let Some(Ok(call)) =
                Call::from_body(&Body::Module { id, kind, payload: text.into_bytes().into() })
            {
                go_on(&mut core.clone(), Input::Called(from, call));
            }
        }
        for text in damaged(&nodes_conf::views(core.saved_views().unwrap().as_bytes()).unwrap()) {
            let mut loaded = core.clone();
            if loaded.load_views(&text).is_ok() {
                go_on(&mut loaded, Input::Called(from, call.clone()));
            }
        }
    }
}
