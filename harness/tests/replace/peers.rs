//! Tests of `replace` with data that only Valkey or Redis 8 can hold.

use std::io;

use super::{MASTER, NEW, PAUSE, REPLICA, follow};
use crate::support::{done, redis_8, refused, says, slotproof, valkey};
use slotproof::lab::cluster::{Cluster, Program};

/// Starts three masters and a replica of the first. The new node is not started yet.
fn cluster(program: &Program, options: &[&str]) -> io::Result<Cluster> {
    let cluster =
        Cluster::start(4, program, &[&["--repl-diskless-sync-delay", "0"], options].concat(), false)?;
    cluster.form(3)?;
    follow(&cluster.nodes[REPLICA], &cluster.nodes[MASTER])?;
    Ok(cluster)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn further_databases_need_a_node_that_has_them_and_are_compared() -> io::Result<()> {
    let mut cluster = cluster(&valkey(), &["--cluster-databases", "4"])?;
    let mut master = cluster.nodes[MASTER].connect()?;
    for database in ["0", "2", "3"] {
        master.ask(&["SELECT", database])?;
        master.ask(&["SET", "b", database])?;
    }
    let (old, own) = (cluster.nodes[MASTER].address(), Cluster::start(1, &slotproof(), &[], false)?);
    refused(&["replace", &old, &own.nodes[0].address()], "has keys in database 3");
    cluster.add(&valkey())?;
    let new = cluster.nodes[NEW].address();
    let words = [&["replace", &old, &new, "--accept-crashes"], &PAUSE[..]].concat();
    says(&done(&words)?, &["The data is equal: 3 keys compared."]);
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn one_key_of_an_unknown_type_is_found_among_many() -> io::Result<()> {
    let mut cluster = cluster(&redis_8(), &[])?;
    cluster.add(&slotproof())?;
    let master = &cluster.nodes[MASTER];
    let script = "for n = 1, 20000 do redis.call('SET', '{b}' .. n, n) end";
    master.connect()?.ask(&["EVAL", script, "1", "b"])?;
    master.ask("ARSET {b}array 1 x")?;
    let words = ["replace", &master.address(), &cluster.nodes[NEW].address()];
    refused(&words, "the key \"{b}array\" has the type array");
    assert_eq!(cluster.nodes[NEW].view()?.len(), 1);
    Ok(())
}
