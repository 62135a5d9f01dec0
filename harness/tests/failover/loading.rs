//! A master dies while its replica loads a dump, for which it has dropped its old data.

use std::io;

use super::{created, logged, role};
use crate::support::{key_of, slotproof};
use slotproof::admin::resp::Value;

const KEYS: i64 = 3_000;

#[test]
fn a_replica_is_elected_only_after_it_has_loaded_its_dump() -> io::Result<()> {
    let mut cluster = created([&slotproof(), &slotproof()])?;
    let (master, replica, tag) = (0, 3, key_of(0, 0));
    let pairs: String = (0..KEYS).map(|n| format!(" {{{tag}}}{n} value")).collect();
    let request: Vec<&str> = ["MSET"].into_iter().chain(pairs.split_whitespace()).collect();
    cluster.wait("the replica has confirmed the keys", |c| {
        let mut client = c.nodes[master].connect()?;
        Ok(client.ask(&request)?.text().as_deref() == Some("OK")
            && client.ask(&["WAIT", "1", "1000"])? == Value::Int(1))
    })?;
    // The replica needs a dump, and would load it for five minutes.
    cluster.nodes[replica].ask("CONFIG SET key-load-delay 100000")?;
    cluster.nodes[master].ask("DEBUG CHANGE-REPL-ID")?;
    cluster.nodes[master].ask("CLIENT KILL TYPE replica")?;
    cluster.wait("the replica loads", |c| Ok(logged(&c.nodes[replica], "Loading DB in memory")? > 1))?;
    cluster.nodes[master].kill();
    let is_master = |node| Ok::<_, io::Error>(role(node)?.as_deref() == Some("master"));
    let node = &cluster.nodes[replica];
    cluster.wait("the replica knows of the failure", |_| {
        Ok(logged(node, "I do not ask for votes")? > 0 || is_master(node)?)
    })?;
    node.ask("CONFIG SET key-load-delay 0")?;
    cluster.wait("the replica is elected", |_| is_master(node))?;
    assert_eq!(node.ask("DBSIZE")?, Value::Int(KEYS));
    Ok(())
}
