//! Claim: the faults and options that make worlds with restarts small do what they say. Each one either
//! loses nothing, or leaves out only the runs that it names.

use slotproof_model::check::scenario::Scenario;
use slotproof_proofs::{built_in, explore};

use crate::abstraction::node_states;

/// Returns a world with three masters, and with these replicas. `rest` has its faults,
/// operators and questions, and `options` its further options.
fn world(replicas: &str, rest: &str, options: &str) -> Scenario {
    let text = format!(
        "name = 'x'\nfamily = 'failover'\nabout = 'y'\nslots = 3\nstale_headers = 0\nrules = 'hardened'\n\
         node = [{{ name = 'A', epoch = 1, slots = [0] }}, {{ name = 'B', epoch = 2, slots = [1] }}, \
         {{ name = 'C', epoch = 3, slots = [2] }}, {replicas}]\n{rest}\n\
         [options]\nknown_failures = true\nlate_failures = true\nlate_retries = true\nclear_reports = true\n\
         gossip = false\noutdated_messages = false\n{options}\n[expect]\nL1 = 'holds'"
    );
    Scenario::parse(&text).unwrap_or_else(|why| panic!("{why}"))
}

const R: &str = "{ name = 'R', replica_of = 'A', has_report = true }";
const ABSENT: &str = "[faults]\nabsences = { times = 1, nodes = ['A'] }";
const CRASHES: &str = "[faults]\ncrashes = { times = 1, nodes = ['A'] }";
/// This option loses nothing.
const SMALL: &str = "keep_unread_disks = false\n";

/// Returns for each condition whether some state of a world meets it.
fn happens<const N: usize>(replicas: &str, rest: &str, options: &str, states: [&str; N]) -> [bool; N] {
    let question = |(n, state): (usize, &&str)| format!("\n[[reach]]\nname = 'q{n}'\nstate = '{state}'");
    let questions: String = states.iter().enumerate().map(question).collect();
    let found = explore(world(replicas, &format!("{rest}{questions}"), &format!("{SMALL}{options}")));
    assert!(found.report.complete(), "{:?}", found.report.bounds);
    std::array::from_fn(|n| found.report.counterexample(&format!("q{n}")).is_some())
}

#[test]
fn an_absent_master_returns_when_it_is_replaced() {
    let states = ["A.up && A.replica_of == R", "A.up && R.is_replica && R.sees(A).fail", "B.sees(A).fail"];
    assert_eq!(happens(R, ABSENT, "", states), [true, false, true]);
    assert_eq!(happens(R, CRASHES, "", states), [true, true, true]);
    assert_eq!(happens(R, CRASHES, "pauses_below_timeout = true", states), [false, false, false]);
}

#[test]
#[ignore = "slow"]
fn absences_are_a_part_of_what_crashes_do() {
    let [absent, crashes] = [ABSENT, CRASHES].map(|faults| node_states(world(R, faults, SMALL)));
    assert!(absent.0.is_subset(&crashes.0));
    assert!(absent.1 < crashes.1, "{} {}", absent.1, crashes.1);
}

#[test]
fn a_replaced_master_serves_clients_only_if_the_answers_are_late() {
    let serves = ["A.up && A.is_master && A.cluster_ok && R.is_master"];
    assert_eq!(happens(R, ABSENT, "", serves), [true]);
    assert_eq!(happens(R, ABSENT, "early_answers = true", serves), [false]);
}

fn unread_disks_change_nothing(name: &str) {
    let [with, without] = [true, false].map(|keeps| {
        let mut scenario = built_in(name);
        scenario.options.keep_unread_disks = keeps;
        (node_states(scenario.clone()), format!("{:?}", explore(scenario).violated()))
    });
    assert!(with.0.0 == without.0.0, "{name}: {} and {} node states", with.0.0.len(), without.0.0.len());
    assert_eq!(with.1, without.1, "{name}");
    assert!(without.0.1 < with.0.1, "{name}: {} and {} states", with.0.1, without.0.1);
}

#[test]
#[ignore = "slow"]
fn disks_from_which_no_node_starts_may_be_left_out() {
    ["migration-crash", "migration-power", "migration-stolen-crash"]
        .into_iter()
        .for_each(unread_disks_change_nothing);
}

#[test]
#[ignore = "long: 60 s"]
fn disks_from_which_no_node_starts_may_be_left_out_during_an_election() {
    unread_disks_change_nothing("hardened-without-data");
}

#[test]
fn a_second_master_dies_only_when_the_first_is_replaced() {
    let replicas = format!("{R}, {{ name = 'S', replica_of = 'B', has_report = true }}");
    let deaths = "[faults]\ndeaths = { times = 2, nodes = ['A', 'B'] }";
    let options = "keep_majority = true\none_at_a_time = true\nkeep_views_of_dead = false";
    let states = ["R.is_master && S.is_master", "A.down && B.down && R.is_replica && S.is_replica"];
    assert_eq!(happens(&replicas, deaths, options, states), [true, false]);
}

/// A takes a new epoch, and may die before the others have heard of it.
#[test]
#[ignore = "slow"]
fn one_thing_at_a_time_leaves_out_races_only() {
    let rest = "[[operator]]\nscript = ['A: BUMPEPOCH']\n[faults]\ndeaths = { times = 1, nodes = ['A'] }";
    let states = ["R.is_master && operator(1).done", "A.down && A.epoch != B.sees(A).epoch"];
    assert_eq!(happens(R, rest, "", states), [true, true]);
    assert_eq!(happens(R, rest, "one_at_a_time = true", states), [true, false]);
    let [orderly, racing] = ["one_at_a_time = true", ""].map(|option| node_states(world(R, rest, option)));
    assert!(orderly.0.is_subset(&racing.0));
}

#[test]
fn a_cluster_that_agrees_about_its_replica_has_one_state() {
    let knows = "believes = [{ node = 'R', epoch = 1 }]";
    let states = |knows: &str, report: &str| {
        let master =
            |name: &str, n: u8| format!("{{ name = '{name}', epoch = {}, slots = [{n}], {knows} }}", n + 1);
        let text = format!(
            "name = 'x'\nfamily = 'failover'\nabout = 'y'\nslots = 2\nstale_headers = 0\nrules = 'hardened'\n\
             node = [{}, {}, {{ name = 'R', replica_of = 'A', has_report = {report} }}]\n[expect]\nL1 = 'holds'",
            master("A", 0),
            master("B", 1)
        );
        node_states(Scenario::parse(&text).unwrap_or_else(|why| panic!("{why}"))).1
    };
    assert_eq!(states(knows, "true"), 1);
    assert_eq!(states(knows, "false"), 2, "the report arrives");
    assert_eq!(states("believes = []", "true"), 4, "each master hears the epoch of the replica");
}

#[test]
fn a_search_is_cut_off_if_more_requests_go_astray_than_it_has_room_for() {
    let is_complete = |capacity: u8| {
        let text = format!(
            "name = 'x'\nfamily = 'slot-migration'\nabout = 'y'\nslots = 2\nstale_headers = 0\n\
             node = [{{ name = 'A', epoch = 1, slots = [0], migrating = [[0, 'B']] }}, \
             {{ name = 'B', epoch = 2, slots = [1], importing = [[0, 'A']] }}]\n\
             key = [{{ name = 'k', slot = 0, at = 'A' }}]\noperator = [{{ script = ['A -> B~: MOVE 0 REPLACE'] }}]\n\
             [faults]\nlost_replies = 2\n[options]\nstray_capacity = {capacity}\n[expect]\nL1 = 'holds'"
        );
        explore(Scenario::parse(&text).unwrap_or_else(|why| panic!("{why}"))).report.complete()
    };
    assert_eq!([1, 2].map(is_complete), [false, true]);
}
