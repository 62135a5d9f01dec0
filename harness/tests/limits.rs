//! Tests of `slotproof check` when it ends before it has explored everything: its output and its
//! exit status.

use std::io::{self, BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use slotproof::lab::cluster::{Process, signal};
use slotproof::lab::tools::{Output, run};
use slotproof_model::check::meanings::{property_in_words, violation_in_words};

use crate::support::tool;

fn check(words: &str) -> io::Result<Output> {
    let words: Vec<&str> = ["check"].into_iter().chain(words.split(' ')).collect();
    run(&tool().to_string_lossy(), &words, "", Duration::from_secs(300))
}

fn json(output: &Output) -> Value {
    serde_json::from_str(&output.stdout).unwrap_or_else(|e| panic!("{e}: {}", output.text()))
}

/// Returns the outcome of a property.
fn outcome<'a>(checked: &'a Value, property: &str) -> &'a Value {
    let all = checked["properties"].as_array().expect("a list");
    &all.iter().find(|p| p["name"] == property).expect("it is checked")["outcome"]
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn exit_statuses_tell_how_a_check_ended() -> io::Result<()> {
    for (words, status) in [
        ("gossip-2", 0),
        ("gossip-2-reset", 0),
        ("gossip-2-reset --max-states 100", 3),
        ("gossip-2-reset --max-time 0s", 3),
        ("gossip-2-reset --max-memory 1K", 3),
        ("gossip-2 --first", 0),
        ("no-such-world", 2),
        ("gossip-2 --max-time 5", 2),
        ("gossip-2 --max-memory lots", 2),
        ("gossip-2 --max-states 0", 2),
    ] {
        let ended = check(words)?;
        assert_eq!(ended.status.code(), Some(status), "{words}: {}", ended.text());
    }
    assert!(check("--help")?.stdout.contains("3    a limit or Ctrl-C ended a search"));
    Ok(())
}

#[test]
fn a_mistake_in_one_scenario_does_not_stop_the_others() -> io::Result<()> {
    let ended = check("gossip-2 no-such-world gossip-collision-2 --quiet")?;
    assert_eq!(ended.status.code(), Some(2), "{}", ended.text());
    assert!(ended.stderr.contains("no world \"no-such-world\""), "{}", ended.text());
    for name in ["gossip-2 ", "gossip-collision-2 "] {
        assert!(ended.stdout.lines().any(|line| line.starts_with(name)), "{name}: {}", ended.text());
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_limit_on_states_gives_the_same_partial_result_for_any_number_of_threads() -> io::Result<()> {
    let text = check("gossip-3-chain --max-states 20000")?.stdout;
    assert!(text.contains("20000 states") && text.contains("cut off (--max-states)"), "{text}");
    assert!(text.contains("no violation up to depth 16, which is complete"), "{text}");
    let unjudged = ["L1", "L2", "S1"].map(|code| format!("  not judged: {}\n", property_in_words(code)));
    assert!(text.contains(&unjudged.concat()) && !text.contains("holds"), "{text}");

    let [one, two] = ["1", "2"].map(|threads| {
        let output = check(&format!("gossip-3-chain --max-states 20000 --json --threads {threads}"));
        let mut checked = json(&output.expect("it runs"));
        for volatile in ["seconds", "rss_bytes"] {
            checked[volatile] = Value::Null;
        }
        checked
    });
    assert_eq!(one, two);
    assert_eq!((&one["stopped_by"], &one["verdict"]), (&"--max-states".into(), &"not finished".into()));
    assert_eq!((&one["complete"], &one["complete_depth"]), (&false.into(), &16.into()));
    assert_eq!(
        (outcome(&one, "L2"), outcome(&one, "S4")),
        (&"not judged".into(), &"not violated yet".into())
    );
    Ok(())
}

#[test]
fn the_first_violation_is_told_and_ends_the_search() -> io::Result<()> {
    let ended = check("migration-two-operators --first")?;
    assert_eq!(ended.status.code(), Some(3), "{}", ended.text());
    // One run violates both properties. They are judged where runs end, and not in every state.
    let met = |name| {
        format!(
            "migration-two-operators: violated in 8 steps: {} (expected); the search ends\n",
            violation_in_words(name)
        )
    };
    assert_eq!(ended.stderr, met("L2") + &met("L5"));
    assert!(
        ended.stdout.contains(
            "(expected) the property that all nodes come to agree on owners and epochs (L2) is violated: "
        ),
        "{}",
        ended.text()
    );
    assert!(ended.stdout.contains("cut off (--first)"), "{}", ended.text());
    Ok(())
}

/// The search is interrupted when it reports its first violation. Most of the search is still to
/// come.
#[test]
fn an_interrupted_search_tells_how_far_it_came() -> io::Result<()> {
    let mut command = Command::new(tool());
    command.args(["check", "migration-two-operators", "migration-abort", "--json"]);
    let mut child = Process(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?);
    let mut stderr = BufReader::new(child.0.stderr.take().expect("piped"));
    let mut line = String::new();
    stderr.read_line(&mut line)?;
    assert!(line.contains("violated in 8 steps: nodes disagree forever on owners or epochs (L2) (expected); the search goes on"), "{line}");
    signal(child.0.id(), "INT")?;
    let mut stdout = String::new();
    child.0.stdout.take().expect("piped").read_to_string(&mut stdout)?;
    assert_eq!(child.0.wait()?.code(), Some(3));
    // The output is one object, because the second scenario did not run.
    let checked: Value = serde_json::from_str(&stdout)?;
    assert_eq!(checked["stopped_by"], "interrupted");
    assert_eq!(outcome(&checked, "L2"), "violated");
    // The violation is found while the states after eight or more steps are expanded. The complete
    // search has a depth of 30.
    let complete = checked["complete_depth"].as_u64().expect("a number");
    assert!((8..30).contains(&complete), "{stdout}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_hunt_answers_a_world_of_six_nodes_with_a_run_that_can_be_replayed() -> io::Result<()> {
    let world = concat!(env!("CARGO_MANIFEST_DIR"), "/../proofs/six-nodes/H02.toml");
    let slotproof = |words: &[&str]| run(&tool().to_string_lossy(), words, "", Duration::from_secs(300));
    let found = slotproof(&["check", world, "--first"])?;
    assert_eq!(found.status.code(), Some(1), "{}", found.text());
    assert!(
        found.stdout.contains("cut off (--first)") && found.stdout.contains("HUNTED"),
        "{}",
        found.text()
    );
    let story = tempfile::NamedTempFile::new()?;
    std::fs::write(&story, &found.stdout)?;
    slotproof(&["replay", &story.path().to_string_lossy(), "--world", world])?.success().map(drop)
}

/// Checks a world of `proofs/ordinary` with more lines in its file. Returns its JSON, after the runs in its text
/// have been replayed in the world of that file.
fn check_ordinary(name: &str, change: fn(String) -> String, flags: &[&str]) -> io::Result<Value> {
    let slotproof = |words: &[&str]| run(&tool().to_string_lossy(), words, "", Duration::from_secs(600));
    let text =
        std::fs::read_to_string(format!("{}/../proofs/ordinary/{name}.toml", env!("CARGO_MANIFEST_DIR")))?;
    let folder = tempfile::tempdir()?;
    let [world, story] =
        ["world.toml", "story"].map(|name| folder.path().join(name).to_string_lossy().into_owned());
    std::fs::write(&world, change(text))?;
    let checked = json(&slotproof(&[&["check", &world, "--json"], flags].concat())?);
    if checked["questions"].as_array().is_some_and(|all| !all.is_empty()) {
        std::fs::write(&story, slotproof(&[&["check", &world], flags].concat())?.stdout)?;
        slotproof(&["replay", &story, "--world", &world])?.success()?;
    }
    Ok(checked)
}

#[test]
#[ignore = "slow"]
fn six_nodes_are_explored_as_sets_without_a_flag() -> io::Result<()> {
    let ask = |text| {
        text + "[[reach]]\nname = 'done'\nstate = 'RC.owner(1) == B && !A.has(k)'\nat_rest = true\nexpect = 'yes'\n"
    };
    let checked = check_ordinary("valkey-atomic", ask, &[])?;
    assert_eq!((&checked["verdict"], &checked["evidence"]), (&"as expected".into(), &"explored".into()));
    assert_eq!((&checked["states"], &checked["as_sets"]), (&342_852.into(), &true.into()));
    assert_eq!(checked["reductions"], serde_json::json!(["outdated_messages = false"]));
    assert_eq!(outcome(&checked, "S6m"), "holds");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_limit_of_states_or_a_flag_keeps_the_search_state_by_state() -> io::Result<()> {
    for (flags, reductions) in
        [(&["--max-states", "120000"][..], 1), (&["--max-states", "120000", "--as-written"], 0)]
    {
        let checked = check_ordinary("valkey-atomic", |text| text, flags)?;
        assert_eq!((&checked["states"], &checked["as_sets"]), (&120_000.into(), &false.into()));
        assert_eq!(checked["reductions"].as_array().map(Vec::len), Some(reductions));
        assert_eq!(outcome(&checked, "S6m"), "not judged");
    }
    Ok(())
}
