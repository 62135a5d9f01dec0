//! Tests of rules from another crate that change jobs and their timers.

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::spec::RoleSearch;
use slotproof_model::check::world::{Extension, Findings, World};
use slotproof_model::migration::{Call, JobEffect, JobInput, JobTimer, Message, Stage};
use slotproof_model::{
    Body, Command, Config, Dice, Effect, Effects, Epoch, Input, NoKeys, OwnRule, Slot, Turn,
};

/// A rule for jobs that is a function, with a flag as its memory.
#[derive(Clone, Copy)]
pub(super) struct Rule(pub(super) fn(&mut Turn<'_>, &mut bool, JobInput));

impl OwnRule for Rule {
    type Memory = bool;

    fn step(&self, node: &mut Turn<'_>, memory: &mut bool, input: Input) {
        match input {
            Input::Job(input) => self.0(node, memory, input),
            input => node.built_in(input),
        }
    }
}

pub(super) const PAUSE: &str = "atomic-valkey-pause-expires";
const UNCHANGED: Rule = Rule(|node, _, input| node.built_in(Input::Job(input)));
pub(super) const NO_TIMERS: Rule = Rule(|node, _, input| {
    if !matches!(input, JobInput::Timer { timer: JobTimer::Pause, .. }) {
        node.built_in(Input::Job(input));
    }
});

fn check(name: &str, extension: &Extension, most: usize) -> Findings {
    World::extended(Scenario::built_in(name).expect("it ships"), extension).expect("a world").check(most)
}

fn is_as_built_in(name: &str) {
    let [plain, own] =
        [Extension::new(), Extension::new().rule(UNCHANGED)].map(|it| check(name, &it, 200_000));
    let steps = |it: &Findings| Vec::from_iter(it.violations.iter().map(|story| story.events.len()));
    assert_eq!((own.verdict, steps(&own)), (plain.verdict, steps(&plain)), "{name}: {own}");
    assert!(
        own.states >= plain.states && own.to_string().contains("what the built-in rules do"),
        "{name}: {own}"
    );
}

#[test]
fn a_rule_that_passes_each_input_on_changes_no_verdict() {
    [PAUSE, "atomic-redis-cancel-source", "handover-chain"].into_iter().for_each(is_as_built_in);
}

#[test]
#[ignore = "long: 25 s"]
fn a_rule_that_passes_each_input_on_changes_no_verdict_after_faults() {
    let worlds = "atomic-valkey-crossing atomic-valkey-full-sync atomic-valkey-target-crash atomic-redis-stalled \
                  atomic-redis-crossing handover-snapshots handover-twin-full-disk handover-cut";
    worlds.split(' ').for_each(is_as_built_in);
    let source = RoleSearch::all()[0];
    assert_eq!(source.run_with_rule(UNCHANGED).map(|it| it.states), source.run(None).map(|it| it.states));
}

#[test]
fn a_timer_that_the_rule_keeps_starts_again() {
    let extension = Extension::new().rule(NO_TIMERS).always("armed", |cluster| {
        let mut source = cluster.nodes[0].state.clone();
        let (job, timer) = (source.jobs().iter().find(|job| job.pauses_writes())?.name, JobTimer::Pause);
        let mut out = Effects::new();
        source.step(&Config::default(), Input::Job(JobInput::Timer { job, timer }), &NoKeys, &mut out);
        out.of_jobs().eq([&JobEffect::Arm { job, timer }]).then(|| "yes".into())
    });
    let findings = check(PAUSE, &extension, 5_000);
    assert!(findings.violation("armed").is_some() && findings.violations.len() == 1, "{findings}");
}

#[test]
fn the_pause_follows_the_stage_that_a_rule_sets() {
    let resumes_at_grant = Rule(|node, _, input| {
        node.built_in(Input::Job(input));
        let Some(job) = node.state().jobs().first().cloned() else { return };
        assert!(!node.set_stage(job.name, Stage::Handoff));
        assert!(job.forwards_writes() || !node.set_stage(job.name, Stage::Replicating));
        assert!(job.stage != Stage::Granted || node.set_stage(job.name, Stage::Replicating));
    });
    let findings = check("atomic-valkey-clients", &Extension::new().rule(resumes_at_grant), 20_000);
    let found = ["S6", "S16", Extension::CONDITIONS].map(|name| findings.violation(name).is_some());
    assert_eq!(found, [true, false, false], "{findings}");
}

#[test]
fn each_breach_of_a_condition_about_jobs_is_a_violation() {
    macro_rules! keeps {
        ($input:pat) => {
            Rule(|node, _, input| {
                if !matches!(input, $input) {
                    node.built_in(Input::Job(input));
                }
            })
        };
    }
    macro_rules! after {
        ($input:pat, |$node:ident, $memory:tt| $then:expr) => {
            Rule(|$node, $memory, input| {
                $node.built_in(Input::Job(input.clone()));
                if let $input = input {
                    $then;
                }
            })
        };
    }
    use JobInput::{Called, Command, ConnectionLost, Opened, Proceed, Received};
    let handover = "handover-chain";
    for (world, says, rule) in [
        // The end of a wait follows in the same step of the world, and must not hide the breach.
        (PAUSE, "no reply", after!(Command { .. }, |node, _| node.effects().clear())),
        (PAUSE, "new stream", keeps!(Opened(_))),
        (PAUSE, "the wait", keeps!(Proceed(_))),
        (PAUSE, "the wait", after!(Proceed(job), |node, _| node.set_stage(job, Stage::TakingOver))),
        (PAUSE, "keeps a call, a lost connection", keeps!(ConnectionLost(_))),
        (PAUSE, "`Silence`", after!(ConnectionLost(_), |node, memory| *memory = true)),
        (
            PAUSE,
            "an effect for jobs",
            after!(Proceed(_), |node, _| node.effects().push(Effect::Job(JobEffect::PauseWrites(false)))),
        ),
        (handover, "keeps a call", keeps!(Called { .. })),
        (
            handover,
            "has not arrived",
            after!(Received { job, .. }, |node, _| node
                .built_in(Input::Job(Called { from: node.state().me(), call: Call::Confirmed(job) }))),
        ),
        (
            handover,
            "changes nothing",
            after!(Called { .. }, |node, _| node.effects().push(Effect::DropKeys(Slot::new(0)))),
        ),
    ] {
        let findings = check(world, &Extension::new().rule(rule), 300);
        let complaint = findings.violation(Extension::CONDITIONS).map(|story| &story.complaint);
        assert!(complaint.is_some_and(|text| text.contains(says)), "{says}: {findings}");
    }
}

fn command(words: &[&[u8]]) -> Input {
    Input::Command { command: Command::parse(words).expect("a command"), dice: Dice::Least }
}

#[test]
fn a_variant_that_loses_keys_outside_of_a_record_does_not_pass() {
    macro_rules! during {
        ($stage:ident, |$node:ident, $job:pat_param| $then:expr) => {
            Rule(|$node, _, input| {
                $node.built_in(Input::Job(input));
                if let Some($job) = $node.state().jobs().iter().find(|it| it.stage == Stage::$stage).cloned()
                {
                    $then;
                }
            })
        };
    }
    for (role, rule) in [
        (
            "source",
            during!(WaitingToSnapshot, |node, job| node
                .effects()
                .push(Effect::Job(JobEffect::DeleteKeys(job.slots)))),
        ),
        (
            "target",
            during!(CatchingUp, |node, job| node
                .effects()
                .push(Effect::Job(JobEffect::DeleteKeys(job.slots)))),
        ),
        ("source", during!(Frozen, |node, _| node.effects().push(Effect::DropKeys(Slot::new(0))))),
        ("source", during!(Replicating, |node, job| node.set_owner(Slot::new(1), job.peer))),
        ("source", during!(Replicating, |node, _| node.built_in(command(&[b"DELSLOTS", b"0"])))),
        ("source", during!(Replicating, |node, job| node.set_config_epoch(job.peer.unwrap(), Epoch(99)))),
    ] {
        let search = RoleSearch::all().into_iter().find(|it| it.role() == role).expect(role);
        let broken = search.with_disturbances(0).run_with_rule(rule).expect_err("keys are lost");
        // The specification itself forbids a target to go on without the keys.
        let why = if role == "target" { "with the events [delete]" } else { "only a world judges" };
        assert!(broken.why.contains(why), "{broken}");
    }
}

#[test]
fn the_search_of_a_role_finds_a_source_that_stops_forwarding_writes() {
    let rule = Rule(|node, _, input| {
        node.built_in(Input::Job(input));
        if let Some(job) = node.state().jobs().iter().find(|it| it.stage == Stage::Enlisting).cloned() {
            node.set_stage(job.name, Stage::Establishing);
        }
    });
    let broken = RoleSearch::all()[0].with_disturbances(0).run_with_rule(rule).expect_err("writes are lost");
    assert!(broken.why.contains("S makes `forwards(S)` false"), "{broken}");
}

#[test]
fn the_search_of_a_role_refuses_a_source_whose_snapshot_it_has_not_seen() {
    let rule = Rule(|node, _, input| {
        node.built_in(Input::Job(input));
        if let Some(job) = node.state().jobs().iter().find(|it| it.stage == Stage::WaitingToSnapshot).cloned()
        {
            node.built_in(Input::Job(JobInput::Proceed(job.name)));
        }
    });
    let broken = RoleSearch::all()[0].with_disturbances(0).run_with_rule(rule).expect_err("no step sends it");
    assert!(broken.why.contains("before it was asked for its snapshot"), "{broken}");
}

#[test]
fn the_search_of_a_role_refuses_a_rule_that_it_cannot_judge() {
    let talks = Rule(|node, _, input| {
        if matches!(input, JobInput::Received { message: Message::RequestPause, .. }) {
            node.send_own(node.state().peers()[0].id, b"soon");
        }
        node.built_in(Input::Job(input));
    });
    let gives_slots_away = Rule(|node, _, input| {
        node.built_in(Input::Job(input));
        if let Some(job) = node.state().jobs().first().cloned()
            && let Some(peer) = job.peer
        {
            node.send(peer, Body::Update { node: peer, config_epoch: Epoch(99), slots: job.slots });
        }
    });
    for (rule, says) in [
        (Rule(|_, _, _| ()), "does not begin"),
        (talks, "message of its own"),
        (gives_slots_away, "message of its own"),
    ] {
        let broken = RoleSearch::all()[0].with_disturbances(0).run_with_rule(rule).expect_err(says);
        assert!(broken.why.contains(says), "{broken}");
    }
}
