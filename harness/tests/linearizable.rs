//! Real clusters with `cluster-linearizable yes`. At first the nodes 0 to 2 are masters, and 3 to 5 their replicas.

mod auto;
mod files;
mod gate;
mod members;
mod operate;
mod replies;
mod seeded;
mod split;
mod stops;
mod switch;

use std::io;
use std::time::Duration;

use slotproof::admin::resp::Value;
use slotproof::lab::cluster::wait_for;
use slotproof::lab::torture::linearizable::{Client, Rig, Shape, tag_of};

use crate::support::tool;

fn start() -> io::Result<Rig> {
    Rig::start(tool(), Shape::default())
}

/// Starts a cluster in which no node is suspected during a test.
fn start_patient() -> io::Result<Rig> {
    Rig::start(tool(), Shape { node_timeout_ms: 120_000, ..Shape::default() })
}

/// Returns a key of the first slot of the first shard.
fn key() -> String {
    tag_of(0)
}

fn bulk(text: &str) -> Value {
    Value::Bulk(text.into())
}

/// Sends a request until some node answers it.
fn insist(rig: &Rig, request: &[&str]) -> io::Result<Value> {
    Client::new(rig, 0, Duration::from_millis(500)).insist(request).map_err(|e| rig.explain(e))
}

/// Waits until a field of a node's CLUSTER INFO has a value.
fn shows(rig: &Rig, at: usize, field: &str, value: &str) -> io::Result<()> {
    let what = format!("node {at} shows {field}:{value}");
    wait_for(&what, || Ok(rig.node(at).info(&format!("cluster_{field}"))? == value))
        .map_err(|e| rig.explain(e))
}

/// Waits until the view of a master has exactly these members.
fn has_members(rig: &Rig, members: &[usize]) -> io::Result<()> {
    let names = Vec::from_iter(members.iter().map(|at| rig.network.name(*at)));
    shows(rig, members[0], "view_members", &names.join(","))
}

/// Returns the error with which a node answers.
fn error_of(rig: &Rig, at: usize, line: &str) -> String {
    rig.node(at).ask(line).expect_err(line).to_string()
}
