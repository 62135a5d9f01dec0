//! Live replays of atomic migrations: real servers must follow the jobs of the model step by step.

use std::io;

use slotproof::lab::cluster::Program;
use slotproof::lab::replay::{Servers, Setup, Trial, Trials, Verdict, replay_walks, replay_worlds};
use slotproof_model::check::scenario::Scenario;

use crate::support::{redis_8, tool, valkey};

const MAX_STATES: usize = 20_000;

fn trials(rules: &str, server: Option<Program>) -> Trials {
    let setup = Setup { tool: tool().into(), server, rules: None };
    let mut trials = Trials::new(rules, Some(Servers::from(&setup)));
    trials.jobs = 8;
    trials
}

fn worlds(names: &[&str]) -> Vec<Scenario> {
    names.iter().map(|name| Scenario::built_in(name).expect("a built-in world")).collect()
}

fn assert_all_happen(all: &[Trial]) {
    let others: Vec<&Trial> = all.iter().filter(|trial| !trial.is_same()).collect();
    assert!(!all.is_empty() && others.is_empty(), "{others:#?}");
}

/// Replays the counterexamples of `violated`, and a few walks in which replicas read single entries.
fn follows_the_model(trials: &Trials, violated: &[&str], with_replicas: &str) -> io::Result<()> {
    std::thread::scope(|scope| {
        let walks = scope.spawn(|| replay_walks(&worlds(&[with_replicas]), trials, (3, 25), 1, |_| ()));
        assert_all_happen(&replay_worlds(&worlds(violated), trials, MAX_STATES, None, |_| ())?.trials);
        let walked = walks.join().expect("no panic")?;
        assert_all_happen(&walked.trials);
        assert!(walked.kinds.concat().contains(&"a replica executes one entry"), "{:?}", walked.kinds);
        Ok(())
    })
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn valkey_follows_its_jobs() -> io::Result<()> {
    let trials = trials("valkey_9_1", Some(valkey()));
    follows_the_model(&trials, &["atomic-valkey-pause-expires"], "atomic-valkey-full-sync")
}

#[test]
#[ignore = "needs Redis 8.8"]
fn redis_follows_its_jobs() -> io::Result<()> {
    let trials = trials("redis_8", Some(redis_8()));
    follows_the_model(&trials, &["atomic-redis-stalled"], "atomic-redis-full-sync")
}

#[test]
fn slotproof_nodes_do_not_count_as_a_replay_of_jobs() -> io::Result<()> {
    let world = worlds(&["atomic-valkey-pause-expires"]);
    let all = replay_worlds(&world, &trials("valkey_9_1", None), MAX_STATES, None, |_| ())?.trials;
    assert!(!all.is_empty());
    for trial in all {
        assert!(matches!(trial.verdict, Some(Verdict::Impossible { step: 0, .. })), "{trial:?}");
    }
    Ok(())
}
