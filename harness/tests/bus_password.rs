//! Tests that clusters with a password are formed and changed, although their bus ignores strangers.

use std::io;
use std::process::Command;

use slotproof::lab::cluster::{Cluster, Node, Program};

use crate::support::{done, slotproof, valkey};

/// Starts nodes with a password, which do not know each other. Returns their addresses too.
fn start(kinds: &[Program]) -> io::Result<(Cluster, Vec<String>)> {
    let options = "--cluster-node-timeout 5000 --repl-diskless-sync-delay 0 --masterauth secret";
    let mut cluster = Cluster::new(&Vec::from_iter(options.split(' ')), false)?;
    for kind in kinds {
        let added = cluster.add(kind)?;
        cluster.nodes[added].ask("CONFIG SET requirepass secret")?;
    }
    let addresses = cluster.nodes.iter().map(Node::address).collect();
    Ok((cluster, addresses))
}

fn ask(node: &Node, request: &str) -> io::Result<String> {
    let mut connection = node.connect()?;
    connection.ask(&["AUTH", "secret"])?;
    Ok(connection.ask(&Vec::from_iter(request.split(' ')))?.text().unwrap_or_default())
}

fn await_members(cluster: &Cluster, members: &[usize]) -> io::Result<()> {
    cluster.wait("all members know each other", |cluster| {
        let views = members.iter().map(|at| ask(&cluster.nodes[*at], "CLUSTER NODES"));
        let is_whole = |view: &String| {
            view.lines().count() == members.len() && !view.contains("handshake") && !view.contains("disconn")
        };
        Ok(views.collect::<io::Result<Vec<_>>>()?.iter().all(is_whole))
    })
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn the_tool_lets_valkey_join() -> io::Result<()> {
    let (cluster, at) = start(&[slotproof(), valkey(), slotproof(), valkey(), valkey(), slotproof()])?;
    done(&["create", &at[0], &at[1], &at[2], "--yes", "-a", "secret"])?;
    done(&["add-node", &at[3], &at[0], "--master-id", &at[0], "-a", "secret"])?;
    done(&["replace", &at[2], &at[4], "--yes", "--no-plan", "-a", "secret"])?;
    done(&["replace", &at[1], &at[5], "--yes", "--no-plan", "-a", "secret"])?;
    await_members(&cluster, &[0, 3, 4, 5])
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn redis_cli_forms_and_grows_a_cluster() -> io::Result<()> {
    let (cluster, at) = start(&[slotproof(), slotproof(), slotproof(), slotproof()])?;
    for words in [&["create", &at[0], &at[1], &at[2], "--cluster-yes"][..], &["add-node", &at[3], &at[0]]] {
        let mut command = Command::new("redis-cli");
        let out = command.env("REDISCLI_AUTH", "secret").arg("--cluster").args(words).output()?;
        assert!(out.status.success(), "{out:?}");
    }
    await_members(&cluster, &[0, 1, 2, 3])
}
