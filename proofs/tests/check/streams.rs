//! Tests of worlds with the table `[streams]`: their bounds, their starts, and the steps that they have.

use std::collections::BTreeSet;

use slotproof_model::check::explore::{Explorable, Report, Verdict};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use stateright::Model;

use super::{built_in, explored};

/// Returns a file that is laid over a built-in world.
fn like(world: &str, changes: &str) -> String {
    format!("like = \"{world}\"\nname = \"mine\"\n{changes}")
}

fn explore(text: &str) -> (World, Report<World>) {
    let world = World::new(Scenario::parse(text).expect("a scenario")).expect("a world");
    let report = explored(&world);
    (world, report)
}

fn mistake(text: &str) -> String {
    Scenario::parse(text).map(|scenario| scenario.name).expect_err("it is refused").0
}

/// Returns the words of each step that some run of a world has.
fn all_steps(world: &World) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    world
        .search()
        .only([])
        .visitor(|state| {
            world.for_each_step(state, &mut |step, _| all.extend([world.tell_step(state, &step)]));
        })
        .run()
        .expect("a report");
    all
}

#[test]
fn a_replica_continues_takes_a_dump_and_is_interrupted() {
    let (world, _) =
        explore(&like("shard-interrupted-sync", "[streams]\nwrites = 1\n[faults]\nstream_losses = 1"));
    let steps = all_steps(&world);
    for step in [
        "R gets write 2 (SET k) from A",
        "R gets a report of slots from A",
        "the replication connection of R to A breaks",
        "R connects to A, and continues its stream",
        "the backlog of A overflows",
        "R connects to A, which begins a dump",
        "R has received the dump of A, and drops its own data",
        "R has loaded the dump",
        "A saves a snapshot",
        "A copies the data of its replica R before it joins",
    ] {
        assert!(steps.contains(step), "{step}: {steps:#?}");
    }
}

#[test]
fn the_time_limits_of_a_start_and_of_a_stream_can_pass() {
    let steps = all_steps(&built_in("shard-silent-replica"));
    for step in [
        "A has waited for its silent replica until its time limit",
        "R loses its connection to A after `repl-timeout`",
    ] {
        assert!(steps.contains(step), "{step}: {steps:#?}");
    }
}

#[test]
fn the_greatest_offset_cuts_a_search_off() {
    let (_, report) = explore(&like("shard-restart", "[streams]\noffset_capacity = 2"));
    assert!(!report.complete() && report.bounds.contains("offset capacity"), "{:?}", report.bounds);
    assert_ne!(report.verdict(), Verdict::Verified);
    assert!(mistake(&like("shard-restart", "[streams]\noffset_capacity = 0")).contains("offset_capacity"));
}

#[test]
fn too_many_writes_cut_a_search_off() {
    let changes = "client = [{ does = [\"write\"] }]\n[streams]\nwrites = 40\n[faults]\ncrashes = []";
    let (_, report) = explore(&like("shard-old-backup", changes));
    assert!(report.bounds.contains("offset capacity"), "{:?}", report.bounds);
}

#[test]
fn a_verdict_names_the_budget_of_writes() {
    let world = built_in("shard-restart");
    let left_out = world.scenario().beyond_bounds(&Default::default()).join("\n");
    assert!(left_out.contains("--sweep writes=2..3"), "{left_out}");
    let text = Scenario::built_in_text("shard-restart").expect("it ships");
    let more = Scenario::parse_changed(text, "writes", "3").expect("a scenario");
    assert_eq!(more.streams.map(|streams| streams.writes), Some(3));
}

#[test]
fn offsets_decide_an_election_only_with_the_assumption_about_delays() {
    let loses = |changes: &str| {
        explore(&like("shard-two-replicas-any-order", changes)).1.counterexample("S18").is_some()
    };
    assert!(loses(""));
    assert!(!loses("[streams]\nranks_decide = true"));
}

#[test]
fn a_replica_begins_behind_its_master() {
    let world = built_in("shard-election-during-sync");
    let start = &world.init_states()[0];
    let offsets: Vec<u64> = world.node_states(start).iter().map(|(node, _)| node.myself().offset).collect();
    assert_eq!(offsets, [2, 0, 0, 1]);
}

#[test]
fn what_streams_cannot_honour_is_refused() {
    let keys = "key = [{ name = \"k\", slot = 0, at = \"A\", old_at = [\"R\"] }, \
                { name = \"l\", slot = 0, at = \"A\", old_at = [\"S\"] }]";
    let circle = "node = [{ name = \"A\", slots = [0] }, { name = \"R\", replica_of = \"S\" }, \
                  { name = \"S\", replica_of = \"R\" }]";
    for (world, changes, why) in [
        ("shard-restart-two-replicas", keys, "a stream has one order of writes"),
        ("shard-chain", circle, "follows a circle"),
        ("shard-old-backup", "[streams]\nfiles = \"none\"", "files for an `old_backup`"),
        ("shard-restart", "[streams]\nfiles = \"tape\"", "append-only"),
        ("failover-lag", "[expect]\nS17 = \"holds\"", "add a table [streams]"),
        ("failover-lag", "[faults]\nstream_losses = 1", "wants a table [streams]"),
        (
            "shard-moved-key",
            "[expect]\nS18 = \"holds\"",
            "ask whether only replication lag loses writes (S6m)",
        ),
    ] {
        let found = mistake(&like(world, changes));
        assert!(found.contains(why), "{world}, {changes}: {found}");
    }
}

#[test]
fn a_live_replay_refuses_each_step() {
    let world = built_in("shard-restart-redis");
    let report = explored(&world);
    let path = &report.counterexample("S18").expect("violated").path;
    assert!(path.steps.iter().all(|step| world.cannot_replay(&step.action).is_some()));
}
