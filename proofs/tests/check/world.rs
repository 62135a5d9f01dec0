//! Tests that the world finds and judges all steps, and that it tells a counterexample well.

use std::collections::HashSet;

use slotproof_model::check::explore::{Explorable, Parts, Successor, Taken};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{Arrow, Step, Story, World, WorldState};
use stateright::Model;

use super::{built_in, explored};

/// Properties of steps judge the nodes that `judged_nodes` returns. A node that changes without
/// being among them would never be judged.
#[test]
fn each_node_that_a_step_changes_is_judged() {
    let mut scenario = Scenario::built_in("gossip-contend").expect("it ships");
    scenario.stale_headers = 0;
    scenario.options.update_at_once = true;
    let world = World::new(scenario).expect("a world");
    let mut seen: HashSet<WorldState> = world.init_states().into_iter().collect();
    let mut open: Vec<WorldState> = seen.iter().cloned().collect();
    let mut updates_at_once = 0;
    while let Some(state) = open.pop() {
        let before = world.node_states(&state);
        let mut actions = Vec::new();
        world.actions(&state, &mut actions);
        for step in actions {
            let Some(to) = world.take(&state, &step).to else { continue };
            let judged = world.judged_nodes(&state, &step, &to);
            let wrong = judged.iter().fold(0, |all, (_, _, wrong)| all | *wrong);
            assert_eq!(step.wrong, wrong, "{}", world.tell_step(&state, &step));
            for (node, (after, _)) in world.node_states(&to).iter().enumerate() {
                if *after != before[node].0 {
                    let found = judged.iter().find(|judged| judged.0 == node).map(|judged| &judged.1);
                    assert_eq!(found, Some(after), "{}", world.tell_step(&state, &step));
                }
            }
            updates_at_once += usize::from(judged.len() > 1);
            if seen.insert(to.clone()) {
                open.push(to);
            }
        }
    }
    assert!(updates_at_once > 0, "an UPDATE arrived in the step that sent it");
}

/// Adds a step to those of a state. Equal steps are counted as one step with a number of times, so
/// the positions of steps have no meaning here.
fn add(steps: &mut Vec<(Successor<Step>, u32)>, mut step: Successor<Step>) {
    let more = u32::from(std::mem::take(&mut step.times));
    step.action.index = 0;
    match steps.iter_mut().find(|(known, _)| (known.suspect, known.taken) == (step.suspect, step.taken)) {
        Some((_, times)) => *times += more,
        None => steps.push((step, more)),
    }
}

/// Checks that steps which are remembered for all states that share a part are right for each of
/// these states.
fn remembers_steps(world: &World) {
    let (parts, mut memory) = (Parts::new(), Default::default());
    let mut open: Vec<_> = world.init_states().iter().map(|state| world.store(&parts, state)).collect();
    let mut seen: HashSet<_> = open.iter().copied().collect();
    while let Some(from) = open.pop() {
        let state = world.load(&parts, from);
        let (mut computed, mut remembered) = (Vec::new(), Vec::new());
        world.for_each_step(&state, &mut |action, Taken { to, kind, cut_off }| {
            let taken = Taken { to: to.map(|to| world.store(&parts, to)), kind, cut_off };
            add(&mut computed, Successor { action, taken, times: 1, suspect: action.wrong });
        });
        world.successors(&parts, &mut memory, from, &mut |step| add(&mut remembered, step));
        assert!(computed == remembered, "{}: {}", world.scenario().name, world.format_state(&state));
        open.extend(computed.iter().filter_map(|(step, _)| step.taken.to).filter(|to| seen.insert(*to)));
    }
}

#[test]
fn remembered_steps_equal_computed_steps() {
    for name in
        ["gossip-2-reset", "migration-two-moves", "migration-full-disk", "fd-2-lost-ping", "gossip-forget"]
    {
        remembers_steps(&built_in(name));
    }
}

/// Exchangeable nodes are put in order after each step, in two ways.
#[test]
#[ignore = "slow"]
fn remembered_steps_of_exchangeable_nodes_equal_computed_steps() {
    for name in ["fd-5-crash", "fd-5-pause"] {
        remembers_steps(&built_in(name));
    }
    // Here stale headers are under way too.
    let mut late = Scenario::built_in("fd-3-crash").expect("it ships");
    late.symmetric = vec![vec!["B".into(), "C".into()]];
    for fail_bits in [false, true] {
        late.options.fail_bits = fail_bits;
        late.options.keep_unread_reports = !fail_bits;
        remembers_steps(&World::new(late.clone()).expect("a world"));
    }
}

fn story(world: &str, property: &str) -> Story {
    let world = built_in(world);
    let report = explored(&world);
    world.story(property, report.counterexample(property).expect("violated"))
}

/// The nodes disagree after the first ADDSLOTS. They can still agree until the connection with the
/// MEET breaks.
#[test]
fn the_deciding_step_is_the_one_after_which_no_end_is_good() {
    let story = story("gossip-2-reset", "L2");
    let deciding: Vec<&str> =
        story.events.iter().filter(|e| e.is_deciding).map(|e| e.text.as_str()).collect();
    assert_eq!(deciding, ["A's connection to B breaks"]);
    assert!(!story.events.last().expect("steps").is_deciding);
}

/// An old `nodes.conf` decides what a restart does, so the start shows it.
#[test]
fn the_start_shows_what_a_disk_says_otherwise() {
    let old = "disk = { epoch = 1, slots = [0]";
    let starts = |disk: &str| {
        let text = format!(
            "name = 'x'\nfamily = 'gossip'\nabout = 'y'\nslots = 3\nstale_headers = 0\n\
             node = [{{ name = 'A', epoch = 4, slots = [0, 1]{disk} }}, {{ name = 'B', epoch = 2 }}, \
             {{ name = 'C', epoch = 3, slots = [2] }}]\n\
             key = [{{ name = 'k', slot = 1, at = 'A', unsaved_at = ['A'] }}]\n\
             faults = {{ crashes = 1 }}\nexpect = {{ L1 = 'holds' }}"
        );
        let world = World::new(Scenario::parse(&text).expect("a scenario")).expect("a world");
        let start = world.init_states().swap_remove(0);
        world.scene_at_start(&start).in_full(&["A", "B", "C"].map(String::from)).pop()
    };
    let shows = |disk: &str, line: &str| assert_eq!(starts(disk).as_deref(), Some(line));
    shows("", "A's disk: no copy of k");
    let unowned = "A's disk: epoch 1, slots 0, current epoch 3, slots without an owner 1, no copy of k";
    shows(&format!(", {old} }}"), unowned);
    let believes = ", believes = [{ node = 'B', epoch = 2, slots = [1] }]";
    let owned = "A's disk: epoch 1, slots 0, B's slots 1, current epoch 3, no copy of k";
    shows(&format!(", {old}{believes} }}"), owned);
}

#[test]
fn a_property_of_steps_is_decided_by_the_last_one() {
    let story = story("fd-slotless", "S5");
    assert!(story.events.last().expect("steps").is_deciding);
    assert_eq!(story.events.iter().filter(|e| e.is_deciding).count(), 1);
    assert_eq!(
        story.events[2].arrow,
        Some(Arrow { from: 1, to: 3, opener: 1, is_migrate: false }),
        "a PING of B to F"
    );
    let shown = story.steps().to_string();
    assert!(
        shown.contains("F: A's status PFAIL -> FAIL") && !shown.contains("B: A's status PFAIL ->"),
        "{shown}"
    );
}
