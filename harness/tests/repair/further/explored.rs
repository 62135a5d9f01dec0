//! `fix` explores its repairs, and says which steps it has not explored.

use std::fmt;
use std::io;
use std::time::Duration;

use slotproof::admin::client::Access;
use slotproof::admin::manager::{Console, Progress};
use slotproof::admin::operate::{FixOptions, fix};
use slotproof::admin::planner::{MoveOptions, PlanFirst};
use slotproof::lab::cluster::{Cluster, Node, Program};

use super::{formed, get, set_asking};
use crate::support::{checked, key_of, ours, theirs, valkey};

struct Lines(Vec<String>);

impl Console for Lines {
    fn say(&mut self, text: fmt::Arguments<'_>) {
        self.0.push(text.to_string());
    }

    fn ask(&mut self, question: &str) -> io::Result<String> {
        Err(io::Error::other(format!("a question in spite of yes: {question}")))
    }

    fn progress(&mut self, _: &Progress<'_>) {}

    fn stopped(&mut self) -> bool {
        false
    }
}

/// Runs `fix` with more time than any machine needs, and returns its lines about what was explored.
fn verdicts(cluster: &Cluster, plan_first: PlanFirst) -> io::Result<Vec<String>> {
    let how =
        MoveOptions { yes: true, plan_first, plan_time: Duration::from_secs(3600), ..MoveOptions::default() };
    let (mut lines, mut options) = (Lines(Vec::new()), FixOptions::default());
    options.accept_misplaced = true;
    fix(&mut lines, &cluster.nodes[2].address(), &Access::default(), &options, &how)?;
    Ok(lines.0.into_iter().filter(|line| line.contains(" explored")).collect())
}

#[track_caller]
fn begin_with(lines: &[String], beginnings: &[String]) {
    let agree = lines.iter().zip(beginnings).all(|(line, beginning)| line.starts_with(beginning));
    assert!(agree && lines.len() == beginnings.len(), "{lines:#?}");
}

fn explored(slot: u16) -> String {
    format!("[OK] The repair of slot {slot}, and of each slot in its state, was explored to the end (")
}

const LEFT_OUT: &str = "Not explored: faults during the repair";

fn mark(node: &Node, slots: impl Iterator<Item = u16>, verb: &str, other: &Node) -> io::Result<()> {
    let (mut connection, other) = (node.connect()?, other.id()?);
    slots.into_iter().try_for_each(|slot| {
        connection.ask(&["CLUSTER", "SETSLOT", &slot.to_string(), verb, &other]).map(drop)
    })
}

/// `count` slots from 100 on are imported only, and as many after them are in the middle of a move. A
/// further slot has keys at both masters, and another one has a misplaced key.
fn each_kind_is_explored_once(programs: &[Program], count: u16) -> io::Result<()> {
    let cluster = formed(programs, &[])?;
    let (source, target, third) = (&cluster.nodes[0], &cluster.nodes[1], &cluster.nodes[2]);
    let keys = [key_of(42, 0), key_of(42, 1), key_of(43, 0)];
    source.ask(&format!("SET {} v", keys[0]))?;
    mark(target, (42..43).chain(100..100 + 2 * count), "IMPORTING", source)?;
    mark(source, (42..43).chain(100 + count..100 + 2 * count), "MIGRATING", target)?;
    set_asking(target, &keys[1], "v")?;
    mark(third, 43..44, "IMPORTING", source)?;
    set_asking(third, &keys[2], "v")?;
    third.ask("CLUSTER SETSLOT 43 STABLE")?;
    let expected = [explored(42), LEFT_OUT.into(), explored(100), explored(100 + count), explored(43)];
    begin_with(&verdicts(&cluster, PlanFirst::default())?, &expected);
    for (owner, key) in [target, target, source].into_iter().zip(&keys) {
        assert_eq!(get(owner, key)?.as_deref(), Some("v"), "{key}");
    }
    checked(&cluster, 3)
}

#[test]
#[ignore = "slow"]
fn each_kind_of_trouble_is_explored_once() -> io::Result<()> {
    each_kind_is_explored_once(&ours(), 3)
}

#[test]
#[ignore = "long: 15 s, needs redis-server 7.0"]
fn thousands_of_open_slots_of_redis_are_explored_once() -> io::Result<()> {
    each_kind_is_explored_once(&theirs(), 1000)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn each_kind_of_trouble_of_valkey_is_explored_once() -> io::Result<()> {
    each_kind_is_explored_once(&vec![valkey(); 3], 3)
}

#[test]
#[ignore = "slow"]
fn a_repair_that_was_not_explored_is_made_and_says_so() -> io::Result<()> {
    let cluster = formed(&ours(), &[])?;
    mark(&cluster.nodes[1], 42..43, "IMPORTING", &cluster.nodes[0])?;
    cluster.nodes[0].ask(&format!("CLUSTER FORGET {}", cluster.nodes[2].id()?))?;
    let expected = [
        "Not explored: introducing nodes to each other.",
        "[WARNING] The repair of slot 42, and of each slot in its state, was not explored: ",
        LEFT_OUT,
    ];
    begin_with(&verdicts(&cluster, PlanFirst::Nothing)?, &expected.map(String::from));
    checked(&cluster, 0)
}
