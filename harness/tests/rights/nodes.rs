//! The rights of `masteruser`: for a replica, for a node that starts, and for the source of a job.

use std::io;

use slotproof::lab::cluster::Node;

use super::{PASSWORD, Stage, WRITES, denied, keys, listed, without};
use crate::support::{slotproof, valkey};

/// Returns the log of the last start of a node.
fn last_log(node: &Node) -> String {
    let read = |life| std::fs::read_to_string(node.dir.join(format!("log-{life}"))).ok();
    (1..).map_while(read).last().unwrap_or_default()
}

fn is_linked(replica: &Node) -> io::Result<bool> {
    Ok(replica.ask("INFO replication")?.text().is_some_and(|info| info.contains("master_link_status:up")))
}

#[test]
fn a_replica_needs_the_listed_rights() -> io::Result<()> {
    let stage = Stage::new(&slotproof(), "slotproof")?;
    let (rights, replica) = (listed("replica", &["all"]), &stage.cluster.nodes[3]);
    for right in &rights {
        stage.grant("node", &without(&rights, right))?;
        stage.cluster.nodes[0].ask("CLIENT KILL TYPE replica")?;
        let error = format!("no permissions to run the '{}' command", &right[1..]);
        stage.cluster.wait(&error, |_| Ok(last_log(replica).contains(&error)))?;
        assert!(!is_linked(replica)? && keys(replica)? == WRITES.len(), "without {right}");
    }
    assert!(last_log(replica).contains("does not tell its name, but its cluster bus does"));
    stage.grant("node", &rights)?;
    stage.cluster.nodes[0].ask("SET {06S}new v")?;
    stage.cluster.wait("the replica has the write", |_| Ok(keys(replica)? == WRITES.len() + 1))
}

/// The master has no data files, so it would empty its replica if it joined.
#[test]
fn a_master_that_starts_needs_the_listed_rights() -> io::Result<()> {
    let mut stage = Stage::new(&slotproof(), "slotproof")?;
    let rights = stage.rights(&["replica", "node that starts"], false);
    let mut held = stage.cluster.nodes[1..].iter().map(Node::connect).collect::<io::Result<Vec<_>>>()?;
    let mut change = |rules: &[&str]| {
        held.iter_mut().try_for_each(|peer| peer.ask(&[&["ACL", "SETUSER"], rules].concat()).map(drop))
    };
    let password = format!(">{PASSWORD}");
    for right in listed("node that starts", &["slotproof"]) {
        stage.cluster.nodes[0].kill();
        let _ = std::fs::remove_file(stage.cluster.nodes[0].dir.join("dump.rdb"));
        // `default` answers PING, so only a refused question makes the master log in.
        change(&["default", "-@all", "+acl", "+ping", "+dbsize"])?;
        change(&[&["node", "reset", "on", &password], &without(&rights, right)[..]].concat())?;
        stage.cluster.nodes[0].restart()?;
        let [master, peer, _, replica] = &stage.cluster.nodes[..] else {
            unreachable!("there are four nodes")
        };
        let stays_out = |info: String| info.contains("cluster_stays_out:replica-refuses");
        stage.cluster.wait(right, |_| Ok(master.ask("INFO persistence")?.text().is_some_and(stays_out)))?;
        let warning = format!("The peer {} refuses my questions (-NOPERM", peer.address());
        let names_it = |line: &str| line.contains(&warning) && line.contains(&format!("'{}'", &right[1..]));
        assert!(last_log(master).lines().any(names_it), "{}", last_log(master));
        assert_eq!(keys(replica)?, WRITES.len());
    }
    // Users that ACL SETUSER has made do not outlive a process.
    let rules = [&["node", "reset", "on", &password], &rights[..]].concat();
    stage.cluster.nodes[0].connect()?.ask(&[&["ACL", "SETUSER"], &rules[..]].concat())?;
    change(&rules)?;
    stage.cluster.wait("the master has copied its replica", |c| Ok(keys(&c.nodes[0])? == WRITES.len()))
}

/// Starts jobs as an administrator, because the tool would see that they must fail.
fn try_migration(stage: &Stage) -> io::Result<()> {
    let (rights, of_replica) = (stage.rights(&["migration"], false), stage.rights(&["replica"], true));
    let [source, target] = stage.ends()?;
    let start = format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE {}", target.id()?);
    let jobs = |state: &str| -> io::Result<usize> {
        let state = format!("{:?}", slotproof::admin::resp::Value::Bulk(state.into()));
        Ok(format!("{:?}", source.ask("CLUSTER GETSLOTMIGRATIONS")?).matches(&state).count())
    };
    for (before, right) in rights.iter().enumerate() {
        stage.grant("node", &[without(&rights, right), of_replica.clone()].concat())?;
        source.ask(&start)?;
        stage.cluster.wait(&format!("the job fails without {right}"), |_| Ok(jobs("failed")? > before))?;
        assert_ne!(denied(target)?, [""; 0], "without {right}");
        stage.has_all_keys()?;
    }
    stage.grant("node", &[rights, of_replica].concat())?;
    source.ask(&start)?;
    stage.cluster.wait("the job succeeds", |_| Ok(jobs("success")? == 1))?;
    stage.has_all_keys()?;
    assert_eq!((keys(target)?, denied(target)?), (WRITES.len(), Vec::new()));
    Ok(())
}

#[test]
fn the_source_of_a_hand_over_needs_the_listed_rights() -> io::Result<()> {
    try_migration(&Stage::new(&slotproof(), "slotproof")?)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn the_source_of_a_job_of_valkey_needs_the_listed_rights() -> io::Result<()> {
    try_migration(&Stage::new(&valkey(), "valkey")?)
}
