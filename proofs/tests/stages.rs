//! Claim: in a world with `[streams]`, moves of all kinds meet offsets, full copies and lagging files, and a
//! fault strikes in each stage of a job.

use std::collections::BTreeSet;

use slotproof_model::check::explore::Explorable;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{JobDeed, World, WorldState};
use slotproof_model::migration::{JobEffect, JobInput, Stage};
use slotproof_proofs::{built_in, explore};
use stateright::Model;

fn like(name: &str, lines: &str) -> Scenario {
    Scenario::parse(&format!("like = \"{name}\"\nname = \"test\"\n{lines}")).expect(lines)
}

fn for_each_state(scenario: Scenario, mut visit: impl FnMut(&World, &WorldState)) {
    let world = World::new(scenario).expect("a world");
    world.search().only([]).max_states(30_000).visitor(|state| visit(&world, state)).run().expect("a report");
}

/// Each line has a protocol, and the stages that are its own or that it shares.
const STAGES: [(&str, &str); 3] = [
    (
        "hardened",
        "Connecting Establishing WaitingToSnapshot Snapshotting Replicating Enlisting Announcing WaitingToFreeze \
         Frozen Withdrawing WaitingForAck ReceivingSnapshot CatchingUp WaitingForPaused Securing Confirming \
         Deciding Restoring OnPrimary Saving Saved",
    ),
    (
        "valkey_9_1",
        "Connecting Establishing WaitingToSnapshot Snapshotting Replicating WaitingToPause Paused Granted \
         WaitingForAck ReceivingSnapshot WaitingForPaused FailoverRequested TakingOver OnPrimary",
    ),
    (
        "redis_8",
        "Waiting Dialing Syncing AskingForSnapshot Accumulating ApplyingBuffer WaitingForEof WaitingForChannel \
         WaitingToSave SendingBulk SendingStream Handoff StreamEnded Failed",
    ),
];

#[test]
fn the_list_has_all_stages() {
    let error = serde_json::from_str::<Stage>("\"?\"").expect_err("no stage").to_string();
    let all: BTreeSet<&str> = error.split('`').skip(3).step_by(2).collect();
    assert_eq!(all, STAGES.iter().flat_map(|(_, stages)| stages.split(' ')).collect());
}

/// A node that is down keeps the jobs that it had when it crashed.
#[test]
#[ignore = "slow"]
fn a_crash_strikes_in_each_stage_of_a_job() {
    let script = |lines: &str| format!("[[operator]]\nscript = [{lines}]\n[options]\nschedules = 1");
    let worlds = [
        ("handover-append-only", String::new()),
        ("handover-replicas-snapshots", script("'A -> B?: MOVE 1 ATOMIC'")),
        ("handover-append-only", script("'A -> B?: MOVE 1 ATOMIC', 'A -> B?: CANCEL'")),
        (
            "handover-snapshots",
            "[streams]\nfiles = 'none'\n[faults]\ncrashes = { times = 2, nodes = ['B'] }".into(),
        ),
        (
            "handover-replicas-snapshots",
            script("'Q?: FAILOVER', 'A -> B?: MOVE 1 ATOMIC'")
                + "\n[faults]\ncrashes = { times = 1, nodes = ['B'] }",
        ),
    ];
    for (rules, stages) in STAGES {
        let (stages, mut struck) =
            (BTreeSet::from_iter(stages.split(' ').map(String::from)), BTreeSet::new());
        for (name, lines) in &worlds {
            if struck == stages {
                break;
            }
            for_each_state(like(name, &format!("rules = '{rules}'\n{lines}")), |world, state| {
                let down = (0..world.scenario().nodes.len()).filter(|&node| !world.is_up(state, node));
                struck.extend(
                    down.flat_map(|node| world.jobs(state, node)).map(|job| format!("{:?}", job.stage)),
                );
            });
        }
        assert_eq!(struck, stages, "{rules}");
    }
}

#[test]
#[ignore = "slow"]
fn each_kind_of_move_meets_both_kinds_of_synchronisation() {
    for rules in STAGES.map(|(rules, _)| rules) {
        let mut missing =
            vec!["continues its stream", "begins a dump", "drops its own data", "has loaded the dump"];
        for_each_state(like("atomic-valkey-streams", &format!("rules = '{rules}'")), |world, state| {
            if !missing.is_empty() && !world.jobs(state, 1).is_empty() {
                world.for_each_step(state, &mut |step, _| {
                    missing.retain(|it| !world.tell_step(state, &step).contains(it))
                });
            }
        });
        assert_eq!(missing, [""; 0], "{rules}");
    }
}

/// The hand-over survives this world.
#[test]
fn valkey_and_redis_lose_moved_keys_that_no_snapshot_has() {
    for rules in ["valkey_9_1", "redis_8"] {
        let violates = |files: &str| {
            let faults = "[faults]\ncrashes = { times = 1, nodes = ['B'] }";
            let lines = format!("rules = '{rules}'\n[streams]\nfiles = '{files}'\n{faults}");
            explore(like("handover-snapshots", &lines)).violated().contains(&"S6")
        };
        assert_eq!([violates("snapshot"), violates("append-only")], [true, false], "{rules}");
    }
}

#[test]
fn each_call_that_arrives_was_emitted() {
    let world = World::new(built_in("handover-append-only")).expect("a world");
    let (mut arrived, mut random) = (0, 1usize);
    for _ in 0..200 {
        let (mut state, mut under_way) = (world.init_states().remove(0), Vec::new());
        while let steps @ [_, ..] = &world.next_steps(&state)[..] {
            random = random * 48_271 % 0x7fff_ffff;
            let (step, next) = &steps[random % steps.len()];
            if let Some(JobDeed::Gets { node, input: JobInput::Called { call, .. }, .. }) =
                world.job_deed(&state, step)
            {
                let sent = (world.node_states(&state)[node].0.me(), call);
                under_way.remove(under_way.iter().position(|it| *it == sent).expect("it was emitted"));
                arrived += 1;
            }
            for (_, effect) in world.job_effects(&state, step, next) {
                if let JobEffect::Call { to, call } = effect {
                    under_way.push((to, call));
                }
            }
            state = next.clone();
        }
    }
    assert!(arrived > 100, "{arrived}");
}

/// With an append-only file and no power failure, a write is as durable as in a world without streams.
#[test]
#[ignore = "slow"]
fn worlds_with_and_without_streams_violate_the_same_properties() {
    let kinds = [
        "and-back",
        "pause-expires",
        "source-crash",
        "target-crash",
        "target-stalls",
        "stray-key",
        "clients",
    ];
    let of_servers =
        ["valkey", "redis"].into_iter().flat_map(|server| kinds.map(|it| format!("atomic-{server}-{it}")));
    for name in of_servers.chain(["handover-clients".into()]) {
        let (mut simple, mut whole) = (built_in(&name), built_in(&name));
        (simple.options.migration_writes, whole.options.migration_writes) = (1, 1);
        whole.streams = Some(Default::default());
        let (simple, whole) = (explore(simple), explore(whole));
        assert!(whole.report.complete() && whole.report.states > simple.report.states, "{name}");
        assert_eq!(whole.violated(), simple.violated(), "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn a_replica_that_confirms_before_its_journal_starts_without_the_moved_key() {
    let lines = "rules = 'hardened'\n[streams]\nfiles = 'snapshot'\n\
                 [faults]\nstream_losses = 0\nbacklog_overflows = 0\ncrashes = { times = 1, nodes = ['Q'] }\n\
                 [options]\nschedules = 12\npauses_below_timeout = true\nkeep_unread_disks = false";
    let lacks = |fault: &str| {
        let world = World::new(like("atomic-valkey-streams", &format!("{fault}\n{lines}"))).expect("a world");
        let (source, replica, mut lacks) = (0, 2, false);
        let has_key = |state: &WorldState, node: usize| world.copies(state, 0)[node].is_some();
        // A full synchronisation follows the start, and empties the replica while it loads.
        let report = world
            .search()
            .only([])
            .visitor(|state| {
                let is_lacking = |next: &WorldState| world.is_up(next, replica) && !has_key(next, replica);
                lacks |= world.is_down(state, replica)
                    && !has_key(state, source)
                    && world.next_states(state).iter().any(is_lacking);
            })
            .run()
            .expect("a report");
        assert!(report.complete());
        lacks
    };
    assert_eq!([lacks("mutation = 'confirms_before_files'"), lacks("")], [true, false]);
}

#[test]
fn an_import_of_redis_from_a_source_that_is_down_has_an_end() {
    let lines =
        "rules = 'redis_8'\n[faults]\ncrashes = { times = 1, nodes = ['A'] }\n[options]\nschedules = 1";
    assert!(explore(like("handover-replicas-snapshots", lines)).report.complete());
}

#[test]
#[ignore = "slow"]
fn a_manual_failover_times_out_if_a_record_withholds_the_full_copy() {
    let lines = "[[operator]]\nscript = ['A -> B~: MOVE 1 ATOMIC', 'Q?: FAILOVER']\n[options]\nschedules = 1\n\
                 [faults]\ncrashes = { times = 1, nodes = ['Q'] }";
    let explored = explore(like("handover-journal-shard", lines));
    assert!(explored.report.complete() && explored.violated().is_empty(), "{:?}", explored.violated());
}
