//! Tests of repairs that need more than the views of the nodes: hidden keys, moves that cannot be
//! finished, nodes at new addresses, and restored backups.

mod back;
mod explored;
mod hidden;
mod members;
mod printed;
mod replaceable;
mod sizes;

use std::io;

use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::{Output, run};

use crate::support::{LIMIT, tool};

/// Runs `slotproof WORDS...`.
fn slotproof_says(words: &[&str]) -> io::Result<Output> {
    run(&tool().to_string_lossy(), words, "", LIMIT)
}

/// Starts a cluster whose first three nodes are masters with slots.
fn formed(programs: &[Program], options: &[&str]) -> io::Result<Cluster> {
    let usual = ["--cluster-node-timeout", "3000", "--repl-diskless-sync-delay", "0"];
    let mut cluster = Cluster::new(&[&usual, options].concat(), false)?;
    for program in programs {
        cluster.add(program)?;
    }
    cluster.form(3)?;
    Ok(cluster)
}

/// Writes a key at a node that imports its slot.
fn set_asking(node: &Node, key: &str, value: &str) -> io::Result<()> {
    let mut connection = node.connect()?;
    connection.ask(&["ASKING"])?;
    connection.ask(&["SET", key, value]).map(drop)
}

fn get(node: &Node, key: &str) -> io::Result<Option<String>> {
    Ok(node.ask(&format!("GET {key}"))?.text())
}

#[track_caller]
fn has(out: &Output, text: &str) {
    assert!(out.text().contains(text), "no {text:?} in {}", out.text());
}
