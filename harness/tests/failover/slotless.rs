//! A master dies while it gets its first slot (H52).

use std::io;

use super::role;
use crate::support::{key_of, slotproof};
use slotproof::admin::resp::Value;
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node};

const SOURCE: usize = 0;
const TARGET: usize = 3;
const REPLICA: usize = 4;

fn ok(node: &Node, line: &str) -> io::Result<()> {
    assert_eq!(node.ask(line)?.text().as_deref(), Some("OK"), "{line}");
    Ok(())
}

#[test]
fn a_replica_replaces_a_master_without_slots() -> io::Result<()> {
    let mut cluster =
        Cluster::new(&["--cluster-node-timeout", "2000", "--repl-diskless-sync-delay", "0"], false)?;
    for _ in 0..5 {
        cluster.add(&slotproof())?;
    }
    cluster.form_up_to(&[100, 8000, 16384])?;
    let [source, target, replica] = [SOURCE, TARGET, REPLICA].map(|n| &cluster.nodes[n]);
    let (key, successor) = (key_of(0, 0), replica.id()?);
    ok(replica, &format!("CLUSTER REPLICATE {}", target.id()?))?;
    // The target refuses a key that its replica does not confirm in time.
    cluster.wait("the replica follows", |_| {
        Ok(replica.ask("INFO replication")?.text().is_some_and(|it| it.contains("master_link_status:up")))
    })?;
    ok(source, &format!("SET {key} moved"))?;
    ok(target, &format!("CLUSTER SETSLOT 0 IMPORTING {}", source.id()?))?;
    ok(source, &format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
    super::migrate(source, target, &key, "")?;
    let has_key = |node: &Node| node.ask("DBSIZE").ok() == Some(Value::Int(1));
    cluster.wait("the replica has the key", |c| Ok(has_key(&c.nodes[REPLICA])))?;
    cluster.wait_settled()?;

    cluster.nodes[TARGET].kill();
    cluster.wait("the source migrates the slot to the replica", |c| {
        let nodes = c.nodes[SOURCE].ask("CLUSTER NODES")?.text().unwrap_or_default();
        Ok(nodes.contains(&format!("[0->-{successor}]")))
    })?;
    let mut client = Client::new(&[cluster.nodes[SOURCE].address()])?;
    let found = client.call(key.as_bytes(), &["GET", key.as_str()]).done()?;
    assert_eq!(found.text().as_deref(), Some("moved"));

    cluster.nodes[TARGET].restart()?;
    cluster.wait("the old master follows its replica", |c| {
        let old = &c.nodes[TARGET];
        Ok(role(old).ok().flatten().as_deref() == Some("slave") && has_key(old))
    })?;
    assert_eq!(role(&cluster.nodes[REPLICA])?.as_deref(), Some("master"));
    Ok(())
}
