//! Tests of `slotproof check --partial-order`.

use std::io;

use serde_json::Value as Json;
use slotproof::lab::tools::{Output, run};

use crate::support::{LIMIT, tool};

fn check(words: &[&str]) -> io::Result<Output> {
    run(&tool().to_string_lossy(), &[&["check", "--partial-order"], words].concat(), "", LIMIT)
}

#[test]
fn a_counterexample_of_a_reduced_search_can_be_replayed() -> io::Result<()> {
    let json: Json = serde_json::from_str(&check(&["liar-old-slots", "--json"])?.success()?.stdout)?;
    assert_eq!(json["partial_order"]["passes"].as_array().and_then(|it| it.last()), Some(&json["states"]));
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, check(&["liar-old-slots"])?.success()?.stdout)?;
    let out =
        run(&tool().to_string_lossy(), &["replay", &file.path().to_string_lossy()], "", LIMIT)?.success()?;
    assert!(out.stdout.contains("The model does the same"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn what_the_reduction_cannot_do_is_said() -> io::Result<()> {
    let out = check(&["handover-replicas-same-slot", "--max-states", "50"])?;
    assert!(out.stdout.contains("reduction is not applied: `schedules`"), "{}", out.text());
    let out = check(&["abort-during-ask", "--without", "ASK", "--max-states", "50"])?;
    assert!(out.stdout.contains("reduction is not applied: steps are left out"), "{}", out.text());
    let out = check(&["gossip-2", "--sweep", "schedules=0,1"])?;
    for note in ["(schedules=0): the states are reduced", "(schedules=1): the reduction is not applied"] {
        assert!(out.stdout.contains(note), "{}", out.text());
    }
    Ok(())
}
