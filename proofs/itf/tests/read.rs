//! Claim: a reader that others wrote reads the traces of `check --itf`, with the types that the manual
//! names. `scripts/test-all` runs this test, with the path of the tool in `SLOTPROOF`.
#![expect(dead_code, reason = "most fields only have to be read with their types")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct State {
    action: String,
    nodes: BTreeMap<String, Node>,
    keys: BTreeMap<String, Key>,
    messages: Vec<String>,
}

#[derive(Debug, Deserialize, PartialEq)]
#[serde(deny_unknown_fields)]
struct Node {
    up: bool,
    cluster_ok: bool,
    current_epoch: u64,
    last_vote_epoch: u64,
    sees: BTreeMap<String, Entry>,
    importing: BTreeMap<u64, String>,
    migrating: BTreeMap<u64, String>,
    jobs: Vec<Job>,
}

#[derive(Debug, Deserialize, PartialEq)]
#[serde(deny_unknown_fields)]
struct Entry {
    is_master: bool,
    replica_of: String,
    epoch: u64,
    slots: BTreeSet<u64>,
    shard: String,
    pfail: bool,
    fail: bool,
}

#[derive(Debug, Deserialize, PartialEq)]
#[serde(deny_unknown_fields)]
struct Job {
    role: String,
    stage: String,
    peer: String,
    slots: BTreeSet<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Key {
    slot: u64,
    written: bool,
    copies: BTreeMap<String, String>,
}

/// Checks a world that builds on a built-in one, and returns its traces by the names of their files.
fn traces(like: &str, more: &str) -> BTreeMap<String, itf::Trace<State>> {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("itf-{like}-{}", std::process::id()));
    let (world, out) = (dir.join("world.toml"), dir.join("out"));
    fs::create_dir_all(&out).unwrap();
    fs::write(&world, format!("like = '{like}'\n{more}")).unwrap();
    let mut tool = Command::new(std::env::var_os("SLOTPROOF").expect("SLOTPROOF is the path of the tool"));
    let output = tool.arg("check").arg(world).arg("--itf").arg(out.join("run.itf.json")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let read = |file: fs::DirEntry| {
        let trace = itf::trace_from_str(&fs::read_to_string(file.path()).unwrap()).unwrap();
        (file.file_name().into_string().unwrap(), trace)
    };
    let all = fs::read_dir(out).unwrap().map(|file| read(file.unwrap())).collect();
    fs::remove_dir_all(dir).unwrap();
    all
}

#[test]
fn a_trace_shows_the_lost_write() {
    let trace = &traces("atomic-valkey-cancel", "")["run-S6.itf.json"];
    assert_eq!(trace.vars, ["action", "nodes", "keys", "messages"]);
    assert!(trace.states.iter().map(|it| it.meta.index).eq((0..=17).map(Some)) && trace.loop_index.is_none());
    let states = Vec::from_iter(trace.states.iter().map(|it| &it.value));
    let first = &states[0].nodes["A"].sees;
    assert_eq!((first["A"].epoch, &first["A"].slots, &*first["R"].replica_of), (2, &[0, 1].into(), "B"));
    assert!(first["R"].shard == first["B"].shard && first["A"].shard != first["B"].shard);
    let cancel = states.iter().position(|it| it.action.contains("CANCELSLOTMIGRATIONS")).unwrap();
    let job = &states[cancel - 1].nodes["A"].jobs[0];
    assert_eq!([&job.role, &job.stage, &job.peer], ["source", "failover-granted", "B"]);
    assert!(states[17].keys["k"].written && states[17].keys["k"].copies.values().all(|copy| copy == "old"));
}

#[test]
fn a_question_has_a_trace_and_its_name_stays_text() {
    let question = "[[reach]]\nname = 'a \"b\" \\ ü'\nstate = 'B.importing(1) == A'";
    let trace = &traces("abort-during-ask", question)["run-question-1.itf.json"];
    assert_eq!(trace.meta.other["property"], "a \"b\" \\ ü");
    assert_eq!(trace.states[1].value.nodes["B"].importing, [(1, "A".into())].into());
}

#[test]
fn the_last_state_of_a_cycle_repeats_the_state_that_loop_names() {
    let trace =
        traces("migration-bystander", "").into_values().find(|it| it.meta.other["property"] == "L2").unwrap();
    let (last, earlier) = trace.states.split_last().unwrap();
    assert_eq!(earlier[trace.loop_index.unwrap() as usize].value.nodes, last.value.nodes);
}
