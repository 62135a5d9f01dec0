//! Claim: the effects of the core agree with its state (S16), also in corners that the built-in worlds
//! do not visit. A difference is reported in a world that does not ask for it.

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_model::mutation::Mutation;
use slotproof_proofs::{built_in, explore};

/// Explores a world with these nodes, in which `change` is to happen and S16 is to hold.
fn holds(world: &str, change: &str) {
    let head = "name = 'x'\nfamily = 'failover'\nabout = 'y'\nrules = 'hardened'\nstale_headers = 0";
    let text = format!("{head}\n{world}\nreach = [{{ name = 'change', state = '{change}' }}]");
    let e = explore(Scenario::parse(&text).expect("a scenario"));
    assert!(e.report.complete() && e.steps("change").is_some(), "{change} happens");
    assert_eq!(e.violated(), [""; 0], "{}", e.transcript("S16"));
}

#[test]
fn replicas_hear_of_a_slot_that_a_command_closes_on_the_side() {
    for command in ["FORGET B", "RESET"] {
        let world = format!(
            "slots = 2
            node = [
                {{ name = 'A', epoch = 1, slots = [0], migrating = [[0, 'B']] }},
                {{ name = 'B', epoch = 2, slots = [1] }},
                {{ name = 'R', replica_of = 'A', has_report = true }},
            ]
            operator = [{{ script = ['A: {command}'] }}]"
        );
        holds(&world, "R.migrating(0) == null");
    }
}

#[test]
fn replicas_hear_of_an_open_slot_that_follows_a_failover() {
    for (open, at, change) in
        [("migrating", 0, "A.migrating(0) == S"), ("importing", 1, "A.importing(1) == S")]
    {
        let world = format!(
            "slots = 2
            node = [
                {{ name = 'A', epoch = 1, slots = [0], {open} = [[{at}, 'B']] }},
                {{ name = 'B', epoch = 2, slots = [1], down = true }},
                {{ name = 'R', replica_of = 'A', has_report = true }},
                {{ name = 'S', replica_of = 'B' }},
            ]
            operator = [{{ script = ['S: FAILOVER TAKEOVER'] }}]
            options = {{ gossip = false, pauses_below_timeout = true }}"
        );
        holds(&world, change);
    }
}

/// The replica tries to ask for votes at the end of each step, and takes that back.
#[test]
fn a_candidate_with_a_full_disk_publishes_its_routes() {
    let world = "slots = 3
        node = [
            { name = 'A', epoch = 1, slots = [0], down = true },
            { name = 'B', epoch = 2, slots = [1], believes = [{ node = 'A', flag = 'fail' }] },
            { name = 'R', replica_of = 'A', believes = [{ node = 'A', flag = 'fail' }] },
        ]
        operator = [{ script = ['B: ADDSLOTS 2'] }]
        faults = { full_disks = { times = 1, nodes = ['R'] }, more_elections = 0 }
        options = { known_failures = true, gossip = false }";
    holds(world, "R.disk_full && R.owner(2) == B");
}

#[test]
fn a_forgotten_effect_is_reported_with_exchangeable_nodes() {
    let scenario = Scenario { mutation: Some(Mutation::ForgetsRoutes), ..built_in("fd-5-crash") };
    assert!(!scenario.symmetric.is_empty() && !scenario.expect.contains_key("S16"));
    let world = World::new(scenario).expect("a world");
    let search = world.search().stop_at_violation();
    let report = search.run().expect("a report");
    let story = world.story("S16", report.counterexample("S16").expect("S16 is violated"));
    assert!(story.complaint.contains("no effect has published"), "{}", story.complaint);
}

#[test]
fn a_master_has_to_answer_a_replica_that_joins() {
    let text =
        "name = 'x'\nfamily = 'failover'\nabout = 'y'\nrules = 'hardened'\nstale_headers = 0\nslots = 1
        node = [{ name = 'A', epoch = 1, slots = [0] }, { name = 'R', replica_of = 'A' }]
        mutation = 'forgets_to_tell_replicas'
        expect = { S11 = 'holds' }";
    let e = explore(Scenario::parse(text).expect("a scenario"));
    assert_eq!(e.steps("S16"), Some(1));
    assert!(e.transcript("S16").contains("a replica begins to read the stream of A"));
}
