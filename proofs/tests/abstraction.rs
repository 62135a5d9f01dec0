//! Claim: the abstractions of the world lose nothing. Each one is compared with a world without it.

mod reports;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use slotproof_model::check::explore::{Property, Report as Explored, Verdict};
use slotproof_model::check::scenario::{Belief, Expect, Initially, NodeSpec, OperatorSpec, Scenario};
use slotproof_model::check::world::World;
use slotproof_model::{NodeState, Todo};
use slotproof_proofs::{built_in, explore};

/// All nodes of a world, each with the keys that it has.
pub(crate) type Nodes = Vec<(Arc<NodeState>, u8)>;
/// The nodes of all states, without the messages.
pub(crate) type Seen = HashSet<Nodes>;

/// Explores a world, and returns the nodes of all states, each combination once. In one world equal
/// nodes are one object, so they are compared by their addresses: that is much faster than by their
/// contents.
fn combinations(
    world: &World,
    properties: Vec<Property<World>>,
) -> (Explored<World>, impl Iterator<Item = Nodes>) {
    let mut seen: HashMap<Vec<(*const NodeState, u8)>, Nodes> = HashMap::new();
    let report = world
        .search()
        .only(properties)
        .visitor(|s| {
            let nodes = world.node_states(s);
            let places = nodes.iter().map(|(node, keys)| (Arc::as_ptr(node), *keys)).collect();
            seen.entry(places).or_insert(nodes);
        })
        .run()
        .expect("a report");
    (report, seen.into_values())
}

pub(crate) fn node_states(scenario: Scenario) -> (Seen, usize) {
    let world = World::new(scenario).expect("a world");
    let (report, seen) = combinations(&world, Vec::new());
    assert!(report.complete(), "explored to the end");
    (seen.collect(), report.states)
}

/// Checks that parked headers and queues lead to one set of node states. For parked headers the
/// bound `stale_headers` is raised, and for queues the capacity, until the set stops growing.
fn one_set(scenario: &Scenario, capacities: &[u8], bounds: &[u8]) -> usize {
    let grow = |values: &[u8], set: &dyn Fn(&mut Scenario, u8)| -> Seen {
        let mut last = Seen::new();
        for &v in values {
            let mut s = scenario.clone();
            set(&mut s, v);
            let (seen, _) = node_states(s);
            assert!(seen.is_superset(&last), "more room never loses a state");
            last = seen;
        }
        last
    };
    let queued = grow(capacities, &|s, v| s.options.queues = Some(v));
    let parked = grow(bounds, &|s, v| s.stale_headers = v);
    assert_eq!(queued.len(), parked.len());
    assert!(queued == parked, "the same sets of node states");
    parked.len()
}

pub(crate) fn node(name: &str, epoch: u64, slots: &[u16]) -> NodeSpec {
    NodeSpec { name: name.into(), epoch, slots: slots.to_vec(), ..NodeSpec::default() }
}

fn script(lines: &[&str]) -> OperatorSpec {
    let script = lines.iter().map(ToString::to_string).collect();
    OperatorSpec { script, resume: Vec::new(), recover: Vec::new(), goes_on: true, deaths: 0 }
}

/// Returns a world with these nodes, and without faults.
fn world_of(nodes: Vec<NodeSpec>, slots: u16) -> Scenario {
    let mut s = built_in("gossip-collision");
    s.nodes = nodes;
    s.slots = slots;
    s.expect.clear();
    s
}

#[test]
fn queues_and_parked_headers_two_nodes_two_links() {
    let mut s = world_of(vec![node("A", 5, &[0]), node("R", 3, &[])], 1);
    s.operators = vec![
        script(&["A?: DELSLOTS 0"]),
        script(&["R?: DELSLOTS 0", "R?: DELSLOTS 0", "R?: DELSLOTS 0", "R: BUMPEPOCH"]),
    ];
    let n = one_set(&s, &[1, 2], &[0, 1, 2]);
    assert_eq!(n, QUEUES_TWO_NODES);
}

/// A prototype of these rules had 13. This core has more state: the cluster state, and refused
/// commands.
const QUEUES_TWO_NODES: usize = 27;

/// Like [`one_set`], for worlds in which old headers can cause any number of answers. For these
/// worlds the capacity of connections is raised too, and the sets are compared when they stop
/// growing.
fn one_set_within_capacities(scenario: &Scenario, queues: &[u8], parked: &[(u8, u8)]) -> usize {
    let explored = |s: Scenario| {
        let world = World::new(s).expect("a world");
        let (report, seen) = combinations(&world, Vec::new());
        assert!(report.bounds.iter().all(|b| *b == "link capacity"), "{:?}", report.bounds);
        seen.collect::<Seen>()
    };
    let mut last = [Seen::new(), Seen::new()];
    let mut grows = [true, true];
    let mut raise = |form: usize, s: Scenario| {
        let seen = explored(s);
        assert!(seen.is_superset(&last[form]), "more room never loses a state");
        grows[form] = seen.len() > last[form].len();
        last[form] = seen;
    };
    for &capacity in queues {
        let mut s = scenario.clone();
        s.options.queues = Some(capacity);
        s.options.link_capacity = capacity;
        raise(0, s);
    }
    for &(stale, capacity) in parked {
        let mut s = scenario.clone();
        s.stale_headers = stale;
        s.options.link_capacity = capacity;
        raise(1, s);
    }
    let saturated = |form: usize, raised: usize| raised == 1 || !grows[form];
    assert!(
        saturated(0, queues.len()) && saturated(1, parked.len()),
        "each form was raised until its set stopped growing"
    );
    let [queued, parked] = last;
    assert!(queued == parked, "the same sets of node states: {} and {}", queued.len(), parked.len());
    parked.len()
}

/// Returns a world in which R claims a slot. For A the slot belongs to a dead node with a greater
/// epoch, so A answers R's headers with an UPDATE.
fn update_world() -> Scenario {
    let mut r = node("R", 3, &[0, 1]);
    r.believes = vec![belief("Q", &[])];
    let mut a = node("A", 5, &[2]);
    a.believes = vec![belief("R", &[1])];
    a.importing = vec![(0, "Q".into())];
    let mut q = node("Q", 10, &[0]);
    q.down = true;
    let mut nodes = vec![r, a, q];
    nodes.iter_mut().for_each(|n| n.current_epoch = Some(10));
    let mut s = world_of(nodes, 3);
    s.options.pauses_below_timeout = true;
    s.options.gossip = false;
    s.operators = vec![script(&["R?: BUMPEPOCH", "R?: DELSLOTS 0"]), script(&["A?: SETSLOT 0 NODE A"])];
    s
}

fn belief(of: &str, slots: &[u16]) -> Belief {
    Belief { node: of.into(), slots: Some(slots.to_vec()), ..Belief::default() }
}

#[test]
#[ignore = "long: 15 s"]
fn queues_and_parked_headers_with_update_messages() {
    let n = one_set_within_capacities(&update_world(), &[1, 2], &[(0, 2), (1, 2), (1, 3), (2, 3)]);
    assert_eq!(n, QUEUES_UPDATE);
}

/// A prototype of these rules had 85. There are 45 if an UPDATE may overtake the PONG that A has
/// broadcast before it.
const QUEUES_UPDATE: usize = 39;

/// B takes a slot from A. B has not heard that A's epoch has risen, and outbids A after a
/// heartbeat.
#[test]
#[ignore = "long: 60 s"]
fn queues_and_parked_headers_where_a_target_outbids_its_source() {
    let mut b = node("B", 7, &[2]);
    b.importing = vec![(0, "A".into())];
    let mut s = world_of(vec![node("A", 5, &[0, 1]), b], 3);
    s.rules = "hardened".into();
    s.options.gossip = false;
    s.operators = vec![script(&["A?: BUMPEPOCH"]), script(&["B?: SETSLOT 0 NODE B"])];
    let n = one_set_within_capacities(&s, &[1, 2, 3], &[(0, 3), (1, 3), (1, 4)]);
    assert_eq!(n, QUEUES_OUTBID);
    s.switches.insert("target_outbids_source".into(), false);
    s.stale_headers = 1;
    assert!(node_states(s).0.len() < n, "what it does is among them");
}

const QUEUES_OUTBID: usize = 15;

/// B takes a slot from A and broadcasts a PONG. An UPDATE that corrects A's old claim follows on
/// the same connection. The PONG is kept in order although it is not a parked header, so it needs a
/// comparison of its own.
#[test]
#[ignore = "long: 15 s"]
fn queues_and_parked_headers_where_a_pong_is_broadcast() {
    let mut b = node("B", 1, &[2]);
    b.importing = vec![(0, "A".into())];
    let mut s = world_of(vec![node("A", 2, &[0, 1]), b], 3);
    s.options.gossip = false;
    s.operators = vec![script(&["B: SETSLOT 0 NODE B", "B: SETSLOT 2 MIGRATING A", "B: SETSLOT 2 NODE A"])];
    let n = one_set_within_capacities(&s, &[1, 2, 3], &[(0, 3), (1, 3), (1, 4), (2, 4)]);
    assert_eq!(n, QUEUES_BROADCAST);
}

const QUEUES_BROADCAST: usize = 15;

/// Returns a world in which two of three masters claim a slot without an owner, all at epoch 0.
/// There is one connection for each ordered pair of nodes.
fn contended_on_one_link() -> Scenario {
    let mut s = built_in("gossip-contend");
    s.expect.clear();
    s.options.two_links = false;
    s.options.gossip = false;
    s
}

#[test]
#[ignore = "slow"]
fn queues_and_parked_headers_three_masters_one_link() {
    let n = one_set_within_capacities(&contended_on_one_link(), &[1], &[(0, 2), (1, 2), (1, 3)]);
    assert_eq!(n, QUEUES_THREE_MASTERS);
}

/// A prototype of these rules had the same number. The capacity is one message for each connection,
/// because two would lead to too many states.
const QUEUES_THREE_MASTERS: usize = 234;

/// Returns the number of node states for each value of `stale_headers` from 0 on. Each set contains
/// the one before. If the last numbers are equal, the set has stopped growing.
fn growth(name: &str, change: impl Fn(&mut Scenario), bounds: u8) -> Vec<usize> {
    let mut last = Seen::new();
    let mut sizes = Vec::new();
    for stale in 0..bounds {
        let mut s = built_in(name);
        s.expect.clear();
        s.also_with.clear();
        s.stale_headers = stale;
        change(&mut s);
        let (seen, _) = node_states(s);
        assert!(seen.is_superset(&last), "{name}, {stale}: more room never loses a state");
        sizes.push(seen.len());
        last = seen;
    }
    sizes
}

/// The set of node states stops growing, for one world of each of three families.
#[test]
#[ignore = "slow"]
fn node_states_stop_growing() {
    assert_eq!(growth("gossip-collision", |_| (), 4), [70, 70, 70, 70]);
    assert_eq!(growth("fd-3-cut-out", |_| (), 2), [672, 672]);
    // With `stale_headers = 3` there are more than six messages on a connection.
    assert_eq!(
        growth("setslot-node-without-importing", |s| s.options.link_capacity = 12, 4),
        [13, 25, 26, 26]
    );
}

#[test]
#[ignore = "slow"]
fn two_links_are_needed_to_see_a_slot_without_owner() {
    let mut s = built_in("gossip-contend");
    s.stale_headers = 1;
    s.expect = [("L1".to_string(), Expect::Violated)].into();
    assert_eq!(explore(s.clone()).violated(), ["L1"]);
    s.options.two_links = false;
    assert_eq!(explore(s).violated(), [""; 0], "with one link the world is clean, and the violation is lost");
}

#[test]
fn a_header_that_may_stay_reaches_more() {
    let mut s = world_of(vec![node("A", 5, &[0]), node("R", 3, &[])], 1);
    // A refused command ends the script. So before each further deletion at R, an old header of A
    // must make A the owner in R's table again.
    s.operators = vec![script(&[
        "A: DELSLOTS 0",
        "R: DELSLOTS 0",
        "R: DELSLOTS 0",
        "R: DELSLOTS 0",
        "R: DELSLOTS 0",
        "R: BUMPEPOCH",
    ])];
    s.stale_headers = 1;
    let (with, _) = node_states(s.clone());
    s.options.redeliver_stale = false;
    let (without, _) = node_states(s);
    assert!(with.is_superset(&without));
    assert!(with.len() > without.len(), "{} and {}", with.len(), without.len());
}

#[test]
fn a_slot_that_nobody_touches_costs_nothing() {
    let mut s = built_in("migration-resume");
    s.stale_headers = 0;
    let one = explore(s.clone()).report.states;
    s.slots = 5;
    s.nodes[2].slots = vec![3, 4];
    assert_eq!(explore(s).report.states, one);
}

#[test]
fn remembered_steps_equal_computed_steps() {
    for name in ["gossip-2-reset", "abort-during-ask", "fd-3-crash"] {
        let looked_up = explore(built_in(name)).report;
        let mut s = built_in(name);
        s.options.memoize = false;
        let computed = explore(s).report;
        assert_eq!((looked_up.states, looked_up.generated), (computed.states, computed.generated), "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn one_thread_and_two_find_the_same() {
    for name in ["gossip-collision", "migration-crash", "fd-5-crash"] {
        let world = World::new(built_in(name)).expect("a world");
        let [one, two] = [1, 2].map(|threads| world.search().threads(threads).run().expect("a report"));
        let sizes = |r: &slotproof_model::check::explore::Report<World>| (r.states, r.generated, r.depth);
        assert_eq!(sizes(&one), sizes(&two), "{name}");
        for property in world.scenario().expect.keys() {
            let steps = |r: &slotproof_model::check::explore::Report<World>| {
                r.counterexample(property).map(|c| c.path.steps.len())
            };
            assert_eq!(steps(&one), steps(&two), "{name}, {property}");
        }
    }
}

/// Checks that a world has equal sets of node states with an option and without it.
fn same_sets(name: &str, stale: u8, change: impl Fn(&mut Scenario, bool)) {
    let [with, without] = [true, false].map(|on| {
        let mut s = built_in(name);
        s.stale_headers = stale;
        // Two worlds may choose different ones of several exchangeable nodes to stand for all.
        s.symmetric.clear();
        change(&mut s, on);
        node_states(s)
    });
    eprintln!(
        "{name} {stale}: {} {} states, {} {} node states",
        with.1,
        without.1,
        with.0.len(),
        without.0.len()
    );
    assert!(with.0 == without.0, "{name}, {stale}: {} and {} node states", with.0.len(), without.0.len());
}

#[test]
#[ignore = "long: 15 s"]
fn a_fail_need_not_reach_its_subject() {
    let change = |s: &mut Scenario, left_out: bool| s.options.fail_to_subject = !left_out;
    for name in ["fd-3-cut-in", "fd-3-cut-out", "fd-3-early"] {
        same_sets(name, 1, change);
    }
    for name in ["fd-3-pause", "fd-3-crash-pause"] {
        same_sets(name, 0, change);
    }
}

#[test]
#[ignore = "long: 15 s"]
fn the_sender_of_a_fail_does_not_matter() {
    let change = |s: &mut Scenario, bits: bool| s.options.fail_bits = bits;
    for name in ["fd-3-crash", "fd-3-cut-in", "fd-3-cut-out", "fd-3-early"] {
        same_sets(name, 1, change);
    }
    for name in ["fd-3-pause", "fd-3-crash-pause", "fd-3-2-deaths", "fd-5-crash"] {
        same_sets(name, 0, change);
    }
}

#[test]
#[ignore = "long: 60 s"]
fn options_that_leave_messages_out_keep_all_node_states_at_greater_bounds() {
    same_sets("fd-3-pause", 1, |s, left_out| s.options.fail_to_subject = !left_out);
}

#[test]
#[ignore = "long: 200 s"]
fn an_update_may_arrive_at_once_at_a_greater_bound() {
    same_sets("gossip-contend", 2, |s, at_once| s.options.update_at_once = at_once);
}

#[test]
#[ignore = "long: 100 s"]
fn outdated_messages_may_be_left_out_with_two_masters() {
    same_sets("hardened-two-masters", 0, leave_out_outdated);
}

#[test]
#[ignore = "slow"]
fn an_update_may_arrive_at_once_where_masters_contend() {
    same_sets("gossip-contend", 1, |s, at_once| s.options.update_at_once = at_once);
    // This is not so in general. If no old header causes the UPDATE again, its later effects are
    // lost.
    let [with, without] = [true, false].map(|at_once| {
        let mut s = built_in("gossip-contend");
        s.stale_headers = 0;
        s.options.update_at_once = at_once;
        node_states(s).0
    });
    assert_eq!((with.len(), without.len()), (210, 224));
    assert!(with.is_subset(&without));
}

/// Both forms reach equal sets of running nodes and of dead nodes' claims, with equal verdicts.
fn same_without_views_of_dead(name: &str) {
    let [with, without] = [true, false].map(|keeps| {
        let mut scenario = built_in(name);
        scenario.options.keep_views_of_dead = keeps;
        let world = World::new(scenario).expect("a world");
        let mut seen = HashMap::new();
        let report = world
            .search()
            .visitor(|s| {
                let nodes: Vec<_> = (0..)
                    .zip(world.node_states(s))
                    .map(|(n, (node, keys))| (node, keys, world.is_down(s, n)))
                    .collect();
                let places: Vec<_> =
                    nodes.iter().map(|(node, keys, down)| (Arc::as_ptr(node), *keys, *down)).collect();
                seen.entry(places).or_insert(nodes);
            })
            .run()
            .expect("a report");
        assert!(report.complete(), "{name}: explored to the end");
        let read = |(node, keys, is_down): (Arc<NodeState>, u8, bool)| {
            let me = node.myself();
            let claim = (me.master, me.slots.clone(), me.is_master().then_some(me.config_epoch));
            (claim, keys, (!is_down).then_some(node))
        };
        let seen: HashSet<Vec<_>> =
            seen.into_values().map(|nodes| nodes.into_iter().map(read).collect()).collect();
        let steps = |property: &String| report.counterexample(property).map(|found| found.path.steps.len());
        (report.states, world.scenario().expect.keys().map(steps).collect::<Vec<_>>(), seen)
    });
    eprintln!("{name}: {} and {} states", with.0, without.0);
    assert!(without.0 < with.0, "{name}: the world is smaller");
    assert_eq!(with.1, without.1, "{name}: the lengths of the counterexamples");
    assert!(with.2 == without.2, "{name}: {} and {} node states", with.2.len(), without.2.len());
}

#[test]
fn dead_nodes_may_forget_their_views() {
    ["failover-old-master-dies", "hardened-old-master-dies"].into_iter().for_each(same_without_views_of_dead);
}

#[test]
#[ignore = "long: 60 s"]
fn dead_nodes_may_forget_their_views_in_larger_worlds() {
    ["hardened-manual-deaths", "failover-manual", "failover-target-untold"]
        .into_iter()
        .for_each(same_without_views_of_dead);
}

/// Leaves out messages whose epoch is over, or keeps them.
fn leave_out_outdated(s: &mut Scenario, left_out: bool) {
    s.options.outdated_messages = !left_out;
    s.options.link_capacity = 16;
}

#[test]
#[ignore = "long: 60 s"]
fn messages_whose_epoch_is_over_may_be_left_out() {
    same_sets("failover-dead-master", 1, leave_out_outdated);
    same_sets("hardened-dead-master", 1, leave_out_outdated);
    for name in [
        "failover-late-slot",
        "hardened-late-slot",
        "failover-old-master-dies",
        "failover-replica-migration",
        "failover-late-votes",
        "hardened-late-votes",
        "hardened-there-and-back",
        "failover-old-epoch",
        "hardened-old-epoch",
        "hardened-target",
    ] {
        same_sets(name, 0, leave_out_outdated);
    }
}

/// The target of a migration takes the slot and may die. Its last messages then arrive before any
/// node notices the failure.
#[test]
#[ignore = "slow"]
fn late_failures_only_leave_out_states() {
    let [late, any] = [true, false].map(|late| {
        let mut s = built_in("failover-target-untold");
        s.operators = vec![script(&["B: SETSLOT 1 NODE B"])];
        s.options.late_failures = late;
        node_states(s)
    });
    assert!(late.0.is_subset(&any.0));
    assert!(late.1 < any.1, "{} {}", late.1, any.1);
}

/// A replica loses one election, and asks again.
#[test]
#[ignore = "slow"]
fn late_retries_only_leave_out_states() {
    let [late, any] = [true, false].map(|late| {
        let mut s = built_in("failover-late-votes");
        s.options.late_retries = late;
        node_states(s)
    });
    assert!(late.0.is_subset(&any.0));
    assert!(late.1 < any.1, "{} {}", late.1, any.1);
    let asks_again = |(node, _): &(Arc<NodeState>, u8)| node.election().epoch.0 > 4;
    assert!(late.0.iter().any(|nodes| nodes.iter().any(asks_again)));
}

#[test]
#[ignore = "long: 10 s"]
fn larger_sets_of_gossip_are_repeated_deliveries() {
    let change = |s: &mut Scenario, sets: bool| {
        s.options.gossip_sets = sets;
        s.faults.resets = 0.into();
    };
    same_sets("gossip-3-chain", 0, change);
    same_sets("fd-3-cut-out", 1, change);
    same_sets("fd-5-crash", 0, change);
}

#[test]
#[ignore = "slow"]
fn one_slot_may_stand_for_two_that_move_together() {
    // Both masters claim slots 3 and 4, which always move together.
    let mut one = built_in("gossip-contend");
    one.stale_headers = 1;
    let mut two = one.clone();
    two.slots = 5;
    two.nodes[0].slots.push(4);
    two.nodes[1].slots.push(4);
    let (one, two) = (explore(one), explore(two));
    assert_eq!((one.report.states, one.report.depth), (two.report.states, two.report.depth));
    assert_eq!(one.violated(), two.violated());
}

/// `slotproof cluster` moves slots in groups, and the worlds of `slotproof plan` have one of them.
#[test]
fn one_slot_may_stand_for_two_that_one_command_moves() {
    let one = built_in("migration-crash");
    let mut two = one.clone();
    two.slots = 5;
    two.nodes[0].slots.push(4);
    for line in two.operators.iter_mut().flat_map(|operator| &mut operator.script) {
        *line = line.replace("SETSLOT 1 ", "SETSLOTSRANGE 1 1 4 4 ");
    }
    let (one, two) = (explore(one), explore(two));
    assert!(!one.violated().is_empty());
    assert_eq!(one.violated(), two.violated());
    for property in one.violated() {
        assert_eq!(one.steps(property), two.steps(property), "{property}");
    }
}

#[test]
fn steps_that_include_the_work_before_sleep_hide_no_state() {
    for name in ["gossip-collision", "gossip-2", "abort-during-ask", "fd-3-crash"] {
        let whole = node_states(built_in(name)).0;
        let mut s = built_in(name);
        s.options.split_before_sleep = true;
        let (split, _) = node_states(s);
        let asleep: Seen =
            split.iter().filter(|t| t.iter().all(|(n, _)| n.todo() == Todo::default())).cloned().collect();
        assert!(asleep == whole, "{name}: no more and no less than what whole steps reach");
    }
}

#[test]
fn every_bound_that_can_be_hit_is_reported() {
    let cut = |s: Scenario, bound: &str| {
        let e = explore(s);
        assert_eq!(e.report.verdict(), Verdict::CutOff);
        assert!(!e.report.complete());
        assert!(e.report.bounds.iter().any(|b| *b == bound), "{bound}: {:?}", e.report.bounds);
    };
    let quiet = |name: &str| {
        let mut s = built_in(name);
        s.expect.clear();
        s
    };
    let mut s = quiet("gossip-collision");
    s.options.epoch_capacity = 1;
    cut(s, "epoch");
    let mut s = quiet("gossip-contend");
    s.stale_headers = 0;
    s.options.link_capacity = 0;
    cut(s, "link capacity");
    let mut s = quiet("migration-retry");
    s.stale_headers = 0;
    s.clients = 0;
    s.keys[0].exists = Initially::Yes;
    s.operators[0].deaths = 0;
    s.faults.lost_replies = 2.into();
    cut(s, "requests astray");
    let world = World::new(quiet("gossip-collision")).expect("a world");
    let report = world.search().only([]).max_states(100).run().expect("a report");
    assert_eq!(report.verdict(), Verdict::CutOff);
}
