//! Compares what Stateright's own checker finds in a world with what the explorer finds.

use std::collections::BTreeSet;

use slotproof_model::Input;
use slotproof_model::check::explore::Outcome;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{COMPLETE, Extension, World};
use stateright::{Checker, Model};

use super::explored;
use super::own_rule::Rule;

/// Asserts that both searches count the same states and find the same properties. Returns their names.
fn found_by_both(text: &str, extension: Option<&Extension>) -> String {
    let world = || {
        let scenario = Scenario::built_in(text).or_else(|_| Scenario::parse(text)).expect("a scenario");
        match extension {
            Some(extension) => World::extended(scenario, extension),
            None => World::new(scenario),
        }
    };
    let report = explored(&world().expect("a world"));
    let violated = report.findings.iter().filter(|finding| matches!(finding.outcome, Outcome::Violated(_)));
    let mut ours: BTreeSet<&str> = violated.map(|finding| finding.name.as_str()).collect();
    ours.extend((!report.complete()).then_some(COMPLETE));

    let checker = world().expect("a world").checker().spawn_bfs().join();
    assert_eq!(checker.model().properties().len(), report.findings.len() + 1, "{text}");
    let theirs: BTreeSet<&str> = checker.discoveries().into_keys().collect();
    assert_eq!(theirs, ours, "{text}");
    assert_eq!(checker.unique_state_count(), report.states, "{text}");
    Vec::from_iter(theirs).join(" ")
}

#[test]
#[ignore = "slow"]
fn stateright_finds_the_violations_of_built_in_worlds() {
    let worlds = [
        ("gossip-same-slot", "two nodes claim slot 2 at once"),
        ("failover-takeover", ""),
        ("fd-5-crash", ""),
        ("gossip-same-slot-keys", "S10 S6"),
        ("gossip-full-disk", "S4"),
        ("gossip-2-reset", "L2"),
        ("fd-one-voter", "S5"),
        ("fd-2-lost-ping", "L6"),
        ("migration-equal-epochs", "L1 L2 S9"),
    ];
    for (name, violated) in worlds {
        assert_eq!(found_by_both(name, None), violated, "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn stateright_finds_seeded_faults() {
    let seeded =
        |world: &str, fault: &str| found_by_both(&format!("like = '{world}'\nmutation = '{fault}'"), None);
    assert_eq!(seeded("gossip-collision-2", "no_collision_resolution"), "L3");
    assert!(seeded("gossip-collision-2", "epoch_goes_back").contains("S4"));
    assert!(seeded("failover-force", "one_vote_is_enough").contains("S3"));
}

#[test]
fn stateright_does_not_pass_a_search_that_is_cut_off() {
    let text = "like = 'gossip-collision'\nstale_headers = 0\n[options]\nepoch_capacity = 2";
    assert_eq!(found_by_both(text, None), COMPLETE);
}

#[test]
fn stateright_answers_questions() {
    let text = "like = 'gossip-collision-2'\n[[reach]]\nname = 'new'\nstate = 'A.epoch == 2'";
    assert_eq!(found_by_both(text, None), "new");
    let checker =
        |text: &str| World::new(Scenario::parse(text).expect("a scenario")).expect("a world").checker();
    checker(text).spawn_bfs().join().assert_properties();
    let never = format!("{text}\n[[never]]\nname = 'bad'\nstate = 'B.current_epoch == 2'");
    assert_eq!(found_by_both(&never, None), "bad new");
    checker(&never).spawn_bfs().join().assert_any_discovery("bad");
}

/// Each heartbeat flips a bit, so this world never rests: it ends in a component of several states.
#[test]
fn stateright_judges_own_properties_also_where_a_world_runs_in_circles() {
    let flips = Rule(|node, bit, input| {
        *bit ^= u64::from(matches!(input, Input::Receive { .. }));
        node.built_in(input);
    });
    let extension = Extension::new()
        .rule(flips)
        .at_rest("circle", |cluster| (cluster.nodes[0].state.memory_of::<Rule>() == 1).then(String::new))
        .at_rest("passing", |cluster| (cluster.nodes[1].state.current_epoch().0 == 1).then(String::new))
        .always("state", |cluster| (cluster.nodes[1].state.current_epoch().0 == 2).then(String::new))
        .each_step("step", |step| step.node.as_ref().filter(|node| node.name == "B").map(|_| String::new()));
    let text = "like = 'gossip-collision-2'\nstale_headers = 0";
    assert_eq!(found_by_both(text, Some(&extension)), "circle state step");
}

#[test]
fn no_property_is_dropped_if_there_are_very_many() {
    let many = (0..60)
        .fold(Extension::new(), |all, n| all.always(&format!("p{n}"), move |_| (n == 59).then(String::new)));
    let world = World::extended(Scenario::built_in("gossip-collision-2").expect("it ships"), &many);
    let found = world.expect("a world").checker().spawn_bfs().join().discoveries();
    assert_eq!(Vec::from_iter(found.into_keys()), ["further properties"]);
}
