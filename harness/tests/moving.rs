//! What a move needs before it begins and before it succeeds, on each server and with each method.

mod commands;
mod room;
mod snapshots;
mod vanished;

use std::io;

use slotproof::admin::resp::{Value, info_field};
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::Output;

use crate::support::{operate, redis_8, slotproof, valkey};

const METHODS: [&str; 2] = ["key-by-key", "atomic"];

fn servers() -> [Program; 3] {
    [valkey(), redis_8(), slotproof()]
}

/// Starts three masters, and then a replica for each of `followed`.
fn cluster(program: &Program, followed: &[usize], more: &[&str]) -> io::Result<Cluster> {
    let options = [&["--repl-diskless-sync-delay", "0"], more].concat();
    let cluster = Cluster::start(3 + followed.len(), program, &options, false)?;
    cluster.form(3)?;
    for (replica, master) in cluster.nodes[3..].iter().zip(followed) {
        replica.ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[*master].id()?))?;
    }
    await_replicas(&cluster).map(|()| cluster)
}

fn await_replicas(cluster: &Cluster) -> io::Result<()> {
    cluster.wait("the replicas are known and linked", |c| {
        c.all(|node| {
            let known = node.view()?.iter().filter(|it| it.flags.contains("slave")).count();
            Ok(3 + known == c.nodes.len() && field(node, "master_link_status")? != "down")
        })
    })
}

fn field(node: &Node, name: &str) -> io::Result<String> {
    Ok(info_field(&node.ask("INFO")?.text().unwrap_or_default(), name).unwrap_or_default().into())
}

fn write(node: &Node, lines: impl Iterator<Item = String>) -> io::Result<()> {
    let (mut client, lines) = (node.connect()?, Vec::from_iter(lines));
    lines.iter().for_each(|line| client.push(&Vec::from_iter(line.split(' '))));
    client.flush()?;
    client.read_all(lines.len())?.into_iter().try_for_each(|reply| reply.ok().map(drop))
}

/// Moves slots to the second master.
fn reshard(cluster: &Cluster, slots: &str, method: &str, option: &str) -> io::Result<Output> {
    let to = cluster.nodes[1].address();
    operate(&["reshard", &to, "--to", &to, "--ranges", slots, "--yes", "--migration", method, option], "")
}

/// Checks that a command has failed with this text, with no open slot and no key at the target.
fn has_moved_nothing(cluster: &Cluster, out: &Output, text: &str) -> io::Result<()> {
    assert!(out.status.code() == Some(1) && out.text().contains(text), "no {text:?} in {}", out.text());
    assert!(cluster.all(|it| Ok(it.view()?.iter().flat_map(|it| &it.slots).all(|it| !it.contains('['))))?);
    assert_eq!(cluster.nodes[1].ask("DBSIZE")?, Value::Int(0), "{}", out.text());
    Ok(())
}
