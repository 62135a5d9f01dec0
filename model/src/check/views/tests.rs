//! Damaged calls and files are refused or harmless.

use std::collections::BTreeMap;

use super::ViewWorld;
use super::cores::Given;
use super::search::Search;
use super::state::Content;
use crate::check::random::Random;
use crate::config::NoKeys;
use crate::effect::Effects;
use crate::message::Body;
use crate::migration::JobInput;
use crate::text::nodes_conf;
use crate::views::{Call, Input, Plan};

/// Returns a text with each of its numbers and names replaced by each of some others.
fn damaged(text: &str) -> Vec<String> {
    let ends = Vec::from_iter(text.match_indices(|c: char| !c.is_ascii_alphanumeric()).map(|(at, _)| at));
    let starts = [0].into_iter().chain(ends.iter().map(|end| end + 1));
    let others = ["", "0", "1", "16383", "18446744073709551615", &"2".repeat(40)];
    let words = starts.zip(ends.iter().copied().chain([text.len()]));
    words.flat_map(|(from, to)| others.map(|it| format!("{}{it}{}", &text[..from], &text[to..]))).collect()
}

#[test]
#[ignore = "slow"]
fn no_damaged_call_or_saved_view_makes_a_node_panic() {
    let mut examples = BTreeMap::new();
    for name in ["walk-shard", "first-view"] {
        let search = Search::new(&ViewWorld::named(name).unwrap(), None);
        for seed in 0..20 {
            let (mut run, mut random) = (search.first_run(), Random::new(seed, 0));
            for _ in 0..60 {
                let due = run.due_steps().into_iter().map(|it| it.1);
                let mut steps =
                    Vec::from_iter(due.chain(run.free_steps().into_iter().filter(|_| random.below(8) == 0)));
                if !steps.is_empty() {
                    run.take(steps.swap_remove(random.index(steps.len())));
                }
                for letter in &run.s.letters {
                    if let Content::Bus(given) = &letter.content
                        && let Given::Input(crate::Input::Job(JobInput::View(Input::Called(from, call)))) =
                            &**given
                    {
                        let verb = call.to_string().split(' ').next().unwrap().to_owned();
                        let config = search.setting.cores.config.clone();
                        examples
                            .insert(verb, (*from, call.clone(), run.s.nodes[letter.to].core.clone(), config));
                    }
                }
            }
        }
    }
    assert!(examples.len() >= 8, "{:?}", examples.keys());
    for (from, call, core, config) in examples.into_values() {
        let go_on = |core: &mut crate::NodeState, first: Input| {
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
                go_on(&mut (*core).clone(), Input::Called(from, call));
            }
        }
        for text in damaged(&nodes_conf::views(core.saved_views().unwrap().as_bytes()).unwrap()) {
            let mut loaded = (*core).clone();
            if loaded.load_views(&text).is_ok() {
                go_on(&mut loaded, Input::Called(from, call.clone()));
            }
        }
    }
}
