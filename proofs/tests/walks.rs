//! Claim: no new violation appears in a world that is too large to be explored completely. It has
//! five masters and eight slots, and seeded random walks lead through it. All properties that can
//! fail there are checked. A walk first takes any steps, and then only fair ones until no step is
//! left.
//!
//! There are many short walks, and some with thousands of steps. The short walks leave out one
//! property that the world can judge, which is L5. An operator may die for good there, or be
//! refused while a node is FAIL, and then a slot stays open. So in some long walks all faults
//! happen at a node that is no part of a migration. Those walks leave out no property. In long
//! walks, nodes that receive keys are not paused: a MIGRATE to a paused node may time out, which is
//! H13.
#![allow(clippy::print_stdout)]

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use quickcheck::{Arbitrary, Gen};
use slotproof_model::check::explore::{Explorable, StepKind, Taken};
use slotproof_model::check::scenario::{BudgetSpec, Budgets, Scenario, basic_properties};
use slotproof_model::check::world::{Step, World, WorldState};
use stateright::Model;

const WORLD: &str = r#"
name = "walk"
family = "slot-migration"
about = "five masters, two operators who move slots in the recommended order, clients, suspicion, pauses"
slots = 8
stale_headers = 3
clients = 2
[[node]]
name = "A"
epoch = 1
slots = [0, 1, 2]
[[node]]
name = "B"
epoch = 2
slots = [3]
[[node]]
name = "C"
epoch = 3
slots = [4]
[[node]]
name = "D"
epoch = 4
slots = [5, 6]
[[node]]
name = "E"
epoch = 5
slots = [7]
[[key]]
name = "k"
slot = 1
at = "A"
exists = "either"
[[key]]
name = "l"
slot = 1
at = "A"
exists = "either"
[[key]]
name = "m"
slot = 6
at = "D"
exists = "either"
[[operator]]
script = ["B: SETSLOT 1 IMPORTING A", "A: SETSLOT 1 MIGRATING B", "A -> B: MOVE 1", "B: SETSLOT 1 NODE B", "A: SETSLOT 1 NODE B", "C: SETSLOT 1 NODE B", "D: SETSLOT 1 NODE B", "E: SETSLOT 1 NODE B"]
deaths = 1
[[operator]]
script = ["C: SETSLOT 6 IMPORTING D", "D: SETSLOT 6 MIGRATING C", "D -> C: MOVE 6", "C: SETSLOT 6 NODE C", "D: SETSLOT 6 NODE C", "A: SETSLOT 6 NODE C", "B: SETSLOT 6 NODE C", "E: SETSLOT 6 NODE C"]
[faults]
pauses = 2
early_pfail = 4
resets = 2
[options]
link_capacity = 30
[expect]
S4 = "holds"
"#;

/// The properties that are checked for every step, for every state, and at the end of a walk.
const OF_STEPS: [&str; 5] = ["S4", "S5", "S9", "S10", "S15"];
const OF_STATES: [&str; 2] = ["S14", "S16"];
const IN_THE_END: [&str; 8] = ["S1", "S6", "S7", "S8", "L1", "L2", "L3", "L6"];
/// Properties that are also checked at the end if no operator dies.
const OF_OPERATORS: [&str; 1] = ["L5"];
/// Properties that can't fail in this world: it has one cluster, no replicas, no streams, no views, and no
/// node that is forgotten. Elections and views have walks of their own.
const ELSEWHERE: [&str; 16] = [
    "S13", "L7", "S2", "S3", "L4", "S6m", "S11", "S12", "S17", "S18", "S19", "L8", "S44", "S45", "S46", "L13",
];

/// The number of walks in a test, and in an ignored one.
const WALKS: u64 = 250;
const MORE_WALKS: u64 = 1_000;
/// The greatest number of steps in the first part of a walk. Each walk draws its own number.
const STEPS: usize = 300;
const LONG_WALKS: u64 = 3;
/// The number of steps in the first part of a long walk.
const LONG_STEPS: usize = 3_000;
/// After this number of fair steps, every walk has come to rest.
const TO_REST: usize = 5_000;

/// Returns the possible steps, and whether a capacity of the world forbids a fair one.
fn steps(world: &World, from: &WorldState) -> (Vec<(Step, StepKind, WorldState)>, bool) {
    let mut all = Vec::new();
    let mut cut = false;
    world.for_each_step(from, &mut |step, Taken { to, kind, cut_off }| {
        cut |= cut_off.is_some() && kind == StepKind::Fair;
        all.extend(to.map(|to| (step, kind, to.clone())));
    });
    (all, cut)
}

struct Walk<'a> {
    world: &'a World,
    /// The properties that are checked for every step.
    of_steps: &'a [&'a str],
    at: WorldState,
    told: Vec<String>,
    random: Gen,
}

impl Walk<'_> {
    fn pick(&mut self, n: usize) -> usize {
        u64::arbitrary(&mut self.random) as usize % n
    }

    fn go(&mut self, (step, _, to): (Step, StepKind, WorldState)) {
        self.told.push(self.world.tell_step(&self.at, &step));
        for name in self.of_steps {
            let wrong = self.world.step_complaint(name, &self.at, &step, &to);
            assert_eq!(wrong, None, "{name}\n{}", self.told.join("\n"));
        }
        self.at = to;
        self.holds(&OF_STATES);
    }

    fn holds(&self, names: &[&str]) {
        for name in names {
            let wrong = self.world.complaint(name, &self.at);
            assert_eq!(
                wrong,
                None,
                "{name}\n{}\n{}",
                self.told.join("\n"),
                self.world.format_state(&self.at)
            );
        }
    }
}

/// Takes one walk. Returns the number of its steps, and whether it came to rest.
fn walk(world: &World, seed: u64, steps_of: impl Fn(&mut Walk<'_>) -> usize, end: &[&str]) -> (usize, bool) {
    walk_asking(world, seed, steps_of, &OF_STEPS, end)
}

fn walk_asking(
    world: &World,
    seed: u64,
    steps_of: impl Fn(&mut Walk<'_>) -> usize,
    of_steps: &[&str],
    end: &[&str],
) -> (usize, bool) {
    let starts = world.init_states();
    let at = starts[seed as usize % starts.len()].clone();
    let told = vec![format!("seed {seed}")];
    let mut walk = Walk { world, of_steps, at, told, random: Gen::from_size_and_seed(64, seed) };
    for _ in 0..steps_of(&mut walk) {
        let (mut all, _) = steps(world, &walk.at);
        // Clients can do something in every state, so half of the steps are taken without them.
        if walk.pick(2) == 0 && all.iter().any(|(_, kind, _)| *kind != StepKind::Neither) {
            all.retain(|(_, kind, _)| *kind != StepKind::Neither);
        }
        if all.is_empty() {
            break;
        }
        let next = walk.pick(all.len());
        walk.go(all.swap_remove(next));
    }
    let mut rest = 0;
    let at_rest = loop {
        let (mut fair, cut) = steps(world, &walk.at);
        fair.retain(|(_, kind, _)| *kind == StepKind::Fair);
        if fair.is_empty() {
            break !cut;
        }
        rest += 1;
        assert!(rest < TO_REST, "seed {seed}: it comes to rest\n{}", walk.told.join("\n"));
        let next = walk.pick(fair.len());
        walk.go(fair.swap_remove(next));
    };
    // If a capacity forbids a step, the walk has not come to rest.
    if at_rest {
        walk.holds(end);
    }
    (walk.told.len() - 1, at_rest)
}

#[test]
#[ignore = "slow"]
fn random_walks_violate_nothing() {
    random_walks(1..=WALKS);
}

#[test]
#[ignore = "long: 60 s"]
fn more_random_walks_violate_nothing() {
    random_walks(WALKS + 1..=MORE_WALKS);
}

/// Returns the seeds of these walks, which `SLOTPROOF_SEED` moves.
fn fresh(walks: RangeInclusive<u64>) -> Vec<u64> {
    let offset = crate::seeded::seed_or(0).wrapping_mul(MORE_WALKS);
    walks.map(|walk| walk.wrapping_add(offset)).collect()
}

fn random_walks(seeds: RangeInclusive<u64>) {
    let world = World::new(Scenario::parse(WORLD).expect("a scenario")).expect("a world");
    let (mut taken, mut rested) = (0, 0);
    let (first, last) = (*seeds.start(), *seeds.end());
    let walks = last + 1 - first;
    for seed in fresh(seeds) {
        let (steps, at_rest) = walk(&world, seed, |w| w.pick(STEPS), &IN_THE_END);
        taken += steps;
        rested += u64::from(at_rest);
    }
    println!("walks {first} to {last}: {taken} steps, contents {:?}", world.content_counts());
    assert!(rested > walks * 9 / 10, "nearly all come to rest: {rested}");
    assert!(taken as u64 > walks * 100, "the walks are long: {taken}");
}

/// Takes walks of thousands of steps in which no operator dies. `strikes` sets the faults that
/// happen instead.
fn long_walks(strikes: impl FnOnce(&mut Scenario), end: &[&str]) {
    let mut scenario = Scenario::parse(WORLD).expect("a scenario");
    scenario.operators.iter_mut().for_each(|o| o.deaths = 0);
    scenario.faults.resets = 60.into();
    strikes(&mut scenario);
    let world = World::new(scenario).expect("a world");
    let (mut taken, mut rested) = (0, 0);
    for seed in fresh(1..=LONG_WALKS) {
        let (steps, at_rest) = walk(&world, seed, |_| LONG_STEPS, end);
        assert!(steps >= LONG_STEPS, "seed {seed}: {steps} steps");
        taken += steps;
        rested += u64::from(at_rest);
    }
    println!("{LONG_WALKS} walks: {taken} steps, contents {:?}", world.content_counts());
    assert!(rested > LONG_WALKS * 7 / 10, "most come to rest: {rested}");
}

fn budget(times: u8, nodes: Option<&[&str]>, links: Option<&[&str]>) -> Budgets {
    let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect();
    Budgets(vec![BudgetSpec { times, nodes: nodes.map(owned), links: links.map(owned) }])
}

#[test]
#[ignore = "long: 15 s"]
fn walks_of_thousands_of_steps_violate_nothing() {
    let strikes = |s: &mut Scenario| {
        s.faults.pauses = budget(250, Some(&["A", "D", "E"]), None);
        s.faults.early_pfail = 250.into();
    };
    long_walks(strikes, &IN_THE_END);
}

#[test]
#[ignore = "slow"]
fn walks_of_thousands_of_steps_with_every_property_on() {
    let all = [&OF_STEPS[..], &OF_STATES, &IN_THE_END, &OF_OPERATORS, &ELSEWHERE].concat();
    assert_eq!(BTreeSet::from_iter(all), BTreeSet::from_iter(basic_properties()), "every basic property");
    let strikes = |s: &mut Scenario| {
        s.faults.pauses = budget(250, Some(&["E"]), None);
        s.faults.early_pfail = budget(250, None, Some(&["E -> A", "E -> B", "E -> C", "E -> D"]));
        // While E is FAIL, its slots are not covered. With full coverage required, keys of other
        // nodes could not be moved then.
        s.options.require_full_coverage = false;
    };
    long_walks(strikes, &[&IN_THE_END[..], &OF_OPERATORS].concat());
}

/// The properties that are checked for every step, and at the end of a walk, in a world with
/// elections. It has four masters, of which one dies for good, and two of them have a replica.
const OF_ELECTIONS: [&str; 5] = ["S2", "S3", "S4", "S5", "S9"];
const AFTER_ELECTIONS: [&str; 5] = ["S1", "L1", "L2", "L3", "L4"];

/// Redis counts late votes for the next election (H28).
#[test]
#[should_panic(expected = "S3")]
#[ignore = "slow"]
fn walks_with_elections_find_that_late_votes_count() {
    walks_with_elections("redis_7_0", &Vec::from_iter(1..=MORE_WALKS));
}

#[test]
#[ignore = "slow"]
fn walks_with_elections_violate_nothing() {
    walks_with_elections("hardened", &fresh(1..=WALKS / 2));
}

fn walks_with_elections(rules: &str, seeds: &[u64]) {
    let node = |name: &str, more: &str| format!("[[node]]\nname = \"{name}\"\n{more}\n");
    let mut text = format!(
        "name = \"elections\"\nfamily = \"failover\"\nabout = \"elections\"\nrules = \"{rules}\"\nslots = 4\nstale_headers = 1\n"
    );
    for (slot, name) in ["A", "B", "C", "E"].into_iter().enumerate() {
        text += &node(name, &format!("epoch = {}\nslots = [{slot}]", slot + 1));
    }
    text += &(node("D", "replica_of = \"A\"") + &node("F", "replica_of = \"B\""));
    text += "[options]\nlink_capacity = 30\n[expect]\n";
    for property in OF_ELECTIONS.iter().chain(&AFTER_ELECTIONS) {
        text += &format!("{property} = \"holds\"\n");
    }
    let mut scenario = Scenario::parse(&text).expect("a scenario");
    scenario.faults.deaths = budget(1, Some(&["A"]), None);
    scenario.faults.election_timeouts = budget(3, Some(&["D", "F"]), None);
    scenario.faults.resets = 4.into();
    let world = World::new(scenario).expect("a world");
    let (mut taken, mut rested) = (0, 0);
    let walks = seeds.len() as u64;
    for &seed in seeds {
        let (steps, at_rest) = walk_asking(&world, seed, |w| w.pick(STEPS), &OF_ELECTIONS, &AFTER_ELECTIONS);
        taken += steps;
        rested += u64::from(at_rest);
    }
    println!("{walks} walks: {taken} steps, {rested} came to rest");
    assert!(rested > walks * 9 / 10, "nearly all come to rest: {rested}");
}
