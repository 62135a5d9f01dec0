//! Tests that replay counterexamples. The model must refuse steps that do not fit, and real nodes
//! must do what the model does.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use slotproof::lab::cluster::Program;
use slotproof::lab::replay::{Setup, Verdict, replay_all};
use slotproof::lab::tools::{Output, run};

use crate::support::{says, tool};

/// Counterexamples with steps of each kind: commands and clients, MIGRATE, old and queued messages,
/// power failures, suspicion, elections, a node that lies, and keys that come back with a restart.
const STORIES: [&str; 10] = [
    "abort-during-ask/S6",
    "migration-no-replace/S7",
    "migration-stale-header/S10",
    "migration-new-epoch/S10",
    "migration-power/S9",
    "gossip-2-reset/L2",
    "fd-slotless/S5",
    "failover-late-votes/S3",
    "liar-sends-its-vote-twice/S3",
    "migration-stolen-crash/L5",
];

fn file(story: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../proofs/counterexamples/{story}.txt"))
}

fn setup(server: Option<Program>, rules: Option<&str>) -> Setup {
    Setup { tool: tool().into(), server, rules: rules.map(str::to_string) }
}

/// Replays these counterexamples, and returns the verdicts.
fn verdicts(stories: &[&str], setup: Setup) -> io::Result<Vec<(String, Verdict)>> {
    let files: Vec<PathBuf> = stories.iter().map(|story| file(story)).collect();
    let rows = replay_all(&files, &[setup], 4, |_| ())?;
    Ok(rows
        .into_iter()
        .map(|row| (format!("{}/{}", row.world, row.property), row.verdicts[0].clone()))
        .collect())
}

fn all_the_same(server: Option<Program>) -> io::Result<()> {
    let expected: Vec<(String, Verdict)> = STORIES.iter().map(|s| (s.to_string(), Verdict::Same)).collect();
    assert_eq!(verdicts(&STORIES, setup(server, None))?, expected);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn real_nodes_do_what_the_model_does() -> io::Result<()> {
    all_the_same(None)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn redis_does_what_the_model_does() -> io::Result<()> {
    all_the_same(Some(Program::Redis))
}

#[test]
fn real_nodes_follow_the_switches_of_a_world() -> io::Result<()> {
    let story = ["failover-replica-with-slots/L2"];
    assert_eq!(verdicts(&story, setup(None, None))?[0].1, Verdict::Same);
    let without_switch = verdicts(&story, setup(None, Some("redis_7_0")))?;
    assert!(matches!(without_switch[0].1, Verdict::Differs { step: 1.., .. }), "{without_switch:?}");
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn redis_gets_the_counterexample_of_its_own_rules() -> io::Result<()> {
    let found =
        verdicts(&["hardened-old-data/S6", "failover-chain-behind/S11"], setup(Some(Program::Redis), None))?;
    assert_eq!((&found[0].1, &found[1].1), (&Verdict::SameUnderRedis, &Verdict::HoldsUnderRedis));
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "needs redis-server 7.0")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn redis_ends_with_a_full_disk_and_forgets_the_same() -> io::Result<()> {
    let found = verdicts(&["migration-full-disk-crash/S9"], setup(Some(Program::Redis), None))?;
    assert_eq!(found[0].1, Verdict::SameWithEarlierEnd(6));
    Ok(())
}

/// The hardened rules fix this problem. The target raises its epoch, which the counterexample does
/// not expect.
#[test]
fn hardened_nodes_leave_the_story_where_they_mend_it() -> io::Result<()> {
    let found = verdicts(&["setslot-node-without-importing/S9"], setup(None, Some("hardened")))?;
    let Verdict::Differs { step: 1, why } = &found[0].1 else { panic!("{found:?}") };
    assert!(why.contains("B: epoch is 4, and not 1"), "{why}");
    Ok(())
}

fn replay(words: &[&str]) -> io::Result<Output> {
    run(&tool().to_string_lossy(), &[&["replay"], words].concat(), "", Duration::from_secs(60))
}

#[test]
#[ignore = "slow"]
fn a_node_that_stays_out_is_started_and_not_taken_for_dead() -> io::Result<()> {
    let out = replay(&[&file("liar-old-slots-hardened/L1").to_string_lossy(), "--live"])?.success()?;
    says(
        &out,
        &[
            "A is started again, and refuses to join",
            "the property that every slot gets one owner (L1) stays violated: no node claims slot 0",
        ],
    );
    Ok(())
}

#[test]
fn a_wrong_step_is_refused() -> io::Result<()> {
    let text = std::fs::read_to_string(file("abort-during-ask/S6"))?;
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("wrong.txt");
    let shown = path.to_string_lossy();
    std::fs::write(&path, &text)?;
    let good = replay(&[&shown])?.success()?;
    assert!(
        good.stdout.contains(
            "The model does the same, and the property that clients find every key (S6) is violated"
        ),
        "{}",
        good.text()
    );
    std::fs::write(&path, text.replace("SETSLOT 1 MIGRATING B", "SETSLOT 1 MIGRATING A"))?;
    let wrong = replay(&[&shown])?;
    assert_eq!(wrong.status.code(), Some(1), "{}", wrong.text());
    for line in ["Step 2 is not possible", "operator at A: CLUSTER SETSLOT 1 MIGRATING B"] {
        assert!(wrong.stdout.contains(line), "{}", wrong.text());
    }
    std::fs::write(&path, "nothing")?;
    let empty = replay(&[&shown])?;
    assert_eq!(empty.status.code(), Some(2), "{}", empty.text());
    Ok(())
}

#[test]
fn the_answer_to_a_question_is_replayed() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let [world, story] =
        ["world.toml", "story.txt"].map(|name| directory.path().join(name).display().to_string());
    let ask = |state: &str| {
        let question = format!("[[reach]]\nname = 'D takes over'\nstate = '{state}'\nat_rest = true");
        std::fs::write(&world, format!("like = 'failover-takeover'\n{question}"))
    };
    ask("D.claims(0)")?;
    let checked =
        run(&tool().to_string_lossy(), &["check", &world], "", Duration::from_secs(60))?.success()?;
    std::fs::write(&story, checked.stdout)?;
    let same = replay(&[&story, "--world", &world, "--live"])?.success()?;
    for line in ["the nodes stay as they are", "this has happened: D takes over"] {
        assert!(same.stdout.contains(line), "{}", same.text());
    }
    ask("A.claims(0)")?;
    let other = replay(&[&story, "--world", &world])?;
    assert_eq!(other.status.code(), Some(1), "{}", other.text());
    assert!(other.stdout.contains("the last step does not reach this state"), "{}", other.text());
    Ok(())
}

#[test]
fn a_fault_that_real_nodes_cannot_be_given_is_refused() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let story = directory.path().join("story.txt").display().to_string();
    let words = ["check", "fd-address-taken-later"];
    std::fs::write(
        &story,
        run(&tool().to_string_lossy(), &words, "", Duration::from_secs(60))?.success()?.stdout,
    )?;
    replay(&[&story])?.success()?;
    let refused = replay(&[&story, "--live"])?;
    let why = "Step 2 can't be tried: a live replay cannot bring about the fault `taken_addresses`";
    assert!(!refused.status.success() && refused.stdout.contains(why), "{}", refused.text());
    Ok(())
}

#[test]
fn a_forgotten_effect_is_reported_although_the_world_does_not_ask() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let [world, story] =
        ["world.toml", "story.txt"].map(|name| directory.path().join(name).display().to_string());
    std::fs::write(&world, "like = 'failover-plain'\nmutation = 'forgets_to_cancel'")?;
    let checked = run(&tool().to_string_lossy(), &["check", &world], "", Duration::from_secs(60))?;
    assert_eq!(checked.status.code(), Some(1), "{}", checked.text());
    assert!(
        checked.stdout.contains("the property that a node's effects match its state (S16) is violated: "),
        "{}",
        checked.text()
    );
    std::fs::write(&story, checked.stdout)?;
    let again = replay(&[&story, "--world", &world])?.success()?;
    assert!(again.stdout.contains("The model does the same, and the property that a node's effects match its state (S16) is violated"), "{}", again.text());
    Ok(())
}

/// Checks a world, and replays the run that answers its question with this server.
fn replay_answer(world: &str, server: &str) -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let [file, story] =
        ["world.toml", "story.txt"].map(|name| directory.path().join(name).display().to_string());
    std::fs::write(&file, world)?;
    let checked =
        run(&tool().to_string_lossy(), &["check", &file], "", Duration::from_secs(120))?.success()?;
    std::fs::write(&story, checked.stdout)?;
    let same = replay(&[&story, "--world", &file, "--live", "--server", server])?.success()?;
    assert!(same.stdout.contains("this has happened"), "{}", same.text());
    Ok(())
}

/// The replica asks for votes without a delay, while its manual failover still waits for the master.
#[test]
fn a_pending_manual_failover_is_replayed() -> io::Result<()> {
    replay_answer(include_str!("../../model/scenarios/failover/failover-pending.toml"), "slotproof")
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_pending_manual_failover_is_replayed_with_redis() -> io::Result<()> {
    replay_answer(include_str!("../../model/scenarios/failover/failover-pending.toml"), "redis-server")
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn no_server_promotes_a_replica_that_restarts_alone() -> io::Result<()> {
    let setups = [setup(None, None), setup(Some(Program::Redis), None)];
    let rows = replay_all(&[file("failover-replica-restarts/L4")], &setups, 1, |_| ())?;
    assert_eq!(rows[0].verdicts, [Verdict::Same, Verdict::Same], "{:?}", rows[0].logs);
    Ok(())
}
