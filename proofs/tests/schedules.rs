//! Claim: a search under schedules visits only states of the whole world, and a few of them find the
//! seeded faults of the hand-over. The option `most_faults` limits the faults of all kinds together.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use slotproof_model::NodeState;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_proofs::{built_in, explore};
use stateright::Model;

fn under(mut scenario: Scenario, schedules: u8) -> Scenario {
    (scenario.options.schedules, scenario.options.one_order) = (schedules, false);
    scenario
}

/// Returns the states of the nodes and their keys in each state of a world.
fn moments(scenario: Scenario) -> HashSet<Vec<(Arc<NodeState>, u8)>> {
    let world = World::new(scenario).expect("a world");
    let mut open = world.init_states();
    let mut seen: HashSet<_> = open.iter().cloned().collect();
    while let Some(state) = open.pop() {
        open.extend(world.next_states(&state).into_iter().filter(|next| seen.insert(next.clone())));
    }
    seen.iter().map(|state| world.node_states(state)).collect()
}

#[test]
#[ignore = "slow"]
fn a_schedule_visits_only_states_of_the_whole_world() {
    for name in ["handover-time-limit", "handover-crossing", "migration-crash", "gossip-2-reset"] {
        let [all, one, many] = [0, 1, 16].map(|schedules| moments(under(built_in(name), schedules)));
        assert!(one.is_subset(&many) && many.is_subset(&all), "{name}");
        assert!(one.len() < many.len(), "{name}: schedules differ");
    }
}

#[test]
fn a_verdict_says_that_orders_were_left_out() {
    let says = |scenario: Scenario| {
        scenario.beyond_bounds(&Default::default()).iter().any(|line| line.contains("schedules"))
    };
    assert!(says(under(built_in("handover"), 4)) && !says(built_in("handover")));
}

fn of_redis_8(like: &str, faults: &str) -> Scenario {
    Scenario::parse(&format!("like = '{like}'\nname = 'x'\nrules = 'redis_8'\n[faults]\n{faults}"))
        .expect("a scenario")
}

#[test]
fn retries_of_an_import_let_a_waiting_message_arrive() {
    for schedules in [0, 8] {
        let found = explore(under(of_redis_8("handover-onward", "link_cuts = 0"), schedules));
        assert!(found.report.complete());
        assert_eq!(["L1", "L2", "S7"].map(|name| found.steps(name)), [None; 3], "{schedules} schedules");
    }
}

#[test]
fn retries_of_an_import_let_a_crashed_source_start() {
    let faults = "crashes = { times = 1, nodes = ['A'] }\npauses = 0\njob_losses = 0\nexpired_pauses = 0";
    let found = explore(of_redis_8("handover-replicas-one-master", faults));
    assert!(found.report.complete());
    assert_eq!(found.steps("L1"), None);
}

/// Returns the seeded faults of the hand-over that violate nothing under this number of schedules.
fn missed(schedules: u8) -> (Vec<String>, usize) {
    let files =
        crate::files_below(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../proofs/seeded-faults"), "toml");
    let texts = files.iter().map(|file| std::fs::read_to_string(file).expect("a world"));
    let scenarios: Vec<Scenario> = texts
        .filter(|text| text.contains("like = \"handover"))
        .map(|text| under(Scenario::parse(&text).expect("a scenario"), schedules))
        .collect();
    let is_missed = |scenario: &&Scenario| {
        let world = World::new((*scenario).clone()).expect("a world");
        let is_expected = |name: &str| scenario.expect.contains_key(name);
        let properties = world.all_properties().into_iter().filter(|it| is_expected(it.name()));
        let report = world.search().only(properties).stop_at_violation().run().expect("a report");
        scenario.expect.keys().all(|name| report.counterexample(name).is_none())
    };
    let mut names: Vec<String> = scenarios.iter().filter(is_missed).map(|it| it.name.clone()).collect();
    names.sort();
    (names, scenarios.len())
}

/// `docs/check/scenarios.md` has these figures.
#[test]
#[ignore = "long: 60 s"]
fn schedules_find_the_seeded_faults_of_the_hand_over() {
    assert_eq!(
        [2, 8, 64].map(missed).map(|(names, all)| (all - names.len(), all)),
        [(12, 18), (16, 18), (18, 18)]
    );
}

#[test]
#[ignore = "slow"]
fn most_faults_counts_all_kinds_together() {
    let world = |faults: &str, options: &str| {
        let text =
            format!("like = \"handover-clients\"\nname = \"x\"\n[faults]\n{faults}\n[options]\n{options}");
        Scenario::parse(&text).expect("a scenario")
    };
    let both = "job_losses = 1\nexpired_pauses = 1";
    let mut either = moments(world("job_losses = 1", ""));
    either.extend(moments(world("expired_pauses = 1", "")));
    assert!(moments(world(both, "most_faults = 1")) == either);
    let states = |faults, options| explore(world(faults, options)).report.states;
    assert_eq!(states(both, "most_faults = 0"), states("", ""));
    assert!(states(both, "most_faults = 1") < states(both, "most_faults = 2"));
    assert_eq!(states(both, "most_faults = 2"), states(both, ""));
}
