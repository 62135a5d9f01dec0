//! Nodes that are gone, run at new addresses, or were restored from backups.

use std::io;
use std::net::TcpListener;
use std::path::Path;

use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};

use super::{formed, get, has, slotproof_says};
use crate::support::script::{Heard, bulk, scripted};
use crate::support::{checked, done, key_of, operate, redis_8, refused, slotproof, valkey};

fn two_dead_nodes(program: &Program) -> io::Result<()> {
    let mut cluster = formed(&vec![program.clone(); 5], &[])?;
    let (entry, address, name) =
        (cluster.nodes[0].address(), cluster.nodes[3].address(), cluster.nodes[4].id()?);
    cluster.nodes[3..].iter_mut().for_each(Node::kill);
    cluster.wait("both have failed", |c| {
        c.all(|n| Ok(n.view()?.iter().filter(|seen| seen.flags.ends_with(",fail")).count() == 2))
    })?;
    refused(&["check", &entry], "2 nodes of the cluster do not answer");
    has(&done(&["del-node", &entry, &address])?, "does not answer, so it cannot forget");
    done(&["del-node", &entry, &name[..12]])?;
    assert!(cluster.all(|n| Ok(n.view()?.len() == 3))?);
    checked(&cluster, 0)
}

#[test]
#[ignore = "slow"]
fn two_dead_nodes_are_removed() -> io::Result<()> {
    two_dead_nodes(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn two_dead_nodes_of_valkey_are_removed() -> io::Result<()> {
    two_dead_nodes(&valkey())
}

fn last_copy(program: &Program) -> io::Result<()> {
    let mut cluster = formed(&vec![program.clone(); 5], &["--cluster-replica-no-failover", "yes"])?;
    let (master, key) = (cluster.nodes[0].id()?, key_of(0, 0));
    let [dead, entry, first, second] = [0, 1, 3, 4].map(|n| cluster.nodes[n].address());
    cluster.nodes[0].ask(&format!("SET {key} kept"))?;
    for replica in &cluster.nodes[3..] {
        replica.ask(&format!("CLUSTER REPLICATE {master}"))?;
        cluster.wait("it has the key", |_| Ok(replica.ask("DBSIZE")? == Value::Int(1)))?;
    }
    cluster.wait_settled()?;
    cluster.nodes[0].kill();
    cluster.wait("the master has failed", |c| {
        c.all(|n| Ok(n.view()?.iter().any(|seen| seen.id == master && seen.flags.contains(",fail"))))
    })?;
    let why = format!("{first}, which may have the only copy");
    let out = refused(&["del-node", &first, &first], &why);
    assert!(
        !out.text().contains(&format!("del-node {first}")),
        "it knows no node after RESET: {}",
        out.text()
    );
    let plan = slotproof_says(&["plan", "del-node", &entry, &first])?;
    assert!(plan.status.code() == Some(2) && plan.stderr.contains(&why), "{}", plan.text());

    // These are the two ways out that the error names.
    cluster.nodes[4].ask("CLUSTER RESET")?;
    let plan = slotproof_says(&["plan", "del-node", &entry, &second, "--crashes", "0"])?;
    has(&plan, &format!("There is no answer from {dead}"));
    done(&["del-node", &entry, &second])?;
    done(&["failover", &first, "--takeover"])?;
    cluster.wait("the key is served", |c| Ok(get(&c.nodes[3], &key)?.as_deref() == Some("kept")))
}

#[test]
#[ignore = "slow"]
fn the_replica_of_a_dead_master_is_not_emptied() -> io::Result<()> {
    last_copy(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn the_replica_of_a_dead_master_of_valkey_is_not_emptied() -> io::Result<()> {
    last_copy(&valkey())
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => copy(&entry.path(), &to.join(entry.file_name()))?,
            false => drop(std::fs::copy(entry.path(), to.join(entry.file_name()))?),
        }
    }
    Ok(())
}

/// All nodes start again at other ports. Their files also have an IP address that is no longer theirs.
fn new_addresses(program: &Program) -> io::Result<()> {
    let mut cluster = formed(&vec![program.clone(); 3], &[])?;
    let key = key_of(0, 0);
    cluster.nodes[0].ask(&format!("SET {key} kept"))?;
    cluster.nodes[0].ask("SAVE")?;
    cluster.nodes.iter_mut().try_for_each(|node| node.terminate().map(drop))?;
    for old in 0..3 {
        let new = cluster.add(program)?;
        cluster.nodes[new].kill();
        let (from, to) = (&cluster.nodes[old].dir, &cluster.nodes[new].dir);
        std::fs::remove_dir_all(to)?;
        copy(from, to)?;
        let _ = std::fs::remove_file(to.join("nodes.conf.durable"));
        let text = std::fs::read_to_string(to.join("nodes.conf"))?;
        std::fs::write(to.join("nodes.conf"), text.replace("127.0.0.1:", "127.0.0.2:"))?;
    }
    cluster.nodes[3..].iter_mut().try_for_each(Node::restart)?;
    let stranger = cluster.add(program)?;
    let [entry, second, third, foreign] = [3, 4, 5, stranger].map(|n| cluster.nodes[n].address());
    cluster.wait("all answer", |c| c.all(|n| n.view().map(|_| true)))?;
    has(&slotproof_says(&["audit", &entry])?, "--node HOST:PORT");
    refused(&["fix", &entry, "--yes"], "--node HOST:PORT");
    refused(&["fix", &entry, "--node", &format!("{second},{foreign}")], "which this cluster does not know");
    assert_eq!(cluster.nodes[stranger].view()?.len(), 1);
    cluster.nodes[stranger].kill();

    has(&done(&["fix", &entry, "--node", &second, "--node", &third])?, "Send CLUSTER MEET");
    assert!(cluster.all(|n| Ok(n.view()?.iter().all(|seen| seen.address.starts_with("127.0.0.1:"))))?);
    assert_eq!(get(&cluster.nodes[3], &key)?.as_deref(), Some("kept"));
    checked(&cluster, 1)
}

#[test]
#[ignore = "slow"]
fn nodes_at_new_addresses_are_introduced() -> io::Result<()> {
    new_addresses(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn nodes_of_valkey_at_new_addresses_are_introduced() -> io::Result<()> {
    new_addresses(&valkey())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn nodes_of_redis_8_at_new_addresses_are_introduced() -> io::Result<()> {
    new_addresses(&redis_8())
}

/// The backups of two masters are older than that of the third, which knows of their later writes.
#[test]
#[ignore = "slow"]
fn a_restored_cluster_comes_up_after_one_question() -> io::Result<()> {
    let mut cluster = formed(&vec![slotproof(); 3], &["--appendonly", "yes"])?;
    let (backups, keys) = (tempfile::tempdir()?, [key_of(0, 0), key_of(8000, 0)]);
    for (n, key) in keys.iter().enumerate() {
        let node = &cluster.nodes[n];
        node.ask(&format!("SET {key} old"))?;
        copy(&node.dir.join("appendonlydir"), &backups.path().join(n.to_string()))?;
        node.ask(&format!("SET {key} new"))?;
        let question = format!("CLUSTER FILES {}", node.id()?);
        cluster
            .wait("the third has the report", |c| Ok(c.nodes[2].ask(&question)? == node.ask(&question)?))?;
    }
    for (n, node) in cluster.nodes[..2].iter_mut().enumerate() {
        node.kill();
        std::fs::remove_dir_all(node.dir.join("appendonlydir"))?;
        copy(&backups.path().join(n.to_string()), &node.dir.join("appendonlydir"))?;
    }
    cluster.nodes[..2].iter_mut().try_for_each(Node::restart)?;
    let stays_out =
        |n: &Node| Ok::<_, io::Error>(n.ask("INFO")?.text().is_some_and(|t| t.contains(":old-backup")));
    cluster.wait("both stay out", |c| Ok(stays_out(&c.nodes[0])? && stays_out(&c.nodes[1])?))?;

    let (outside, inside) = (cluster.nodes[0].address(), cluster.nodes[2].address());
    has(&slotproof_says(&["audit", &inside])?, "[PROBLEM] node-stays-out");
    for entry in [&outside, &inside] {
        has(&slotproof_says(&["audit", entry])?, "an old backup");
        has(&refused(&["check", entry], "an old backup"), "cluster-start-asks-peers");
    }
    has(&operate(&["fix", &inside], "no\n")?, "no node was let in");
    assert!(stays_out(&cluster.nodes[0])?);
    let out = operate(&["fix", &outside], "yes\n")?.success()?;
    assert_eq!(out.stdout.matches("(type 'yes' to accept)").count(), 1, "{}", out.text());
    for (node, key) in cluster.nodes.iter().zip(&keys) {
        assert_eq!(get(node, key)?.as_deref(), Some("old"));
        assert!(
            format!("{:?}", node.ask("CONFIG GET cluster-start-asks-peers")?)
                .contains(&format!("{:?}", b"yes"))
        );
    }
    Ok(())
}

#[test]
fn a_node_may_join_between_two_questions() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    let view = format!("{} {address}@1 myself,master - 0 0 1 connected 0-16383\n", "a".repeat(40));
    let is_first =
        |heard: &Heard| heard.lock().unwrap().iter().filter(|it| it.ends_with("NODES")).count() == 1;
    scripted(listener, 'N', &Heard::default(), move |line, heard| match line {
        "CLUSTER NODES" if is_first(heard) => "-LOADING My data files are an old backup\r\n".into(),
        "CLUSTER NODES" => bulk(&view),
        line if line.contains("INFO") => bulk(""),
        _ => ":0\r\n".into(),
    });
    has(&done(&["info", &address])?, "16384 slots");
    Ok(())
}

/// A master with an old `nodes.conf` is not let in while its replica answers.
#[test]
fn a_replica_comes_before_an_old_configuration() -> io::Result<()> {
    let mut cluster: Cluster = formed(&vec![slotproof(); 4], &["--cluster-replica-no-failover", "yes"])?;
    let (name, backup) = (cluster.nodes[0].id()?, tempfile::tempdir()?);
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {name}"))?;
    cluster
        .wait("all know the replica", |c| c.all(|n| Ok(n.view()?.iter().any(|seen| seen.master == name))))?;
    cluster.nodes[0].ask("CLUSTER SAVECONFIG")?;
    let file = std::fs::read(cluster.nodes[0].dir.join("nodes.conf"))?;
    std::fs::write(backup.path().join("nodes.conf"), file)?;
    // A second bump is needed if the first master has the greatest epoch already.
    cluster.nodes[1].ask("CLUSTER BUMPEPOCH")?;
    cluster.wait("it takes a new epoch", |c| {
        Ok(c.nodes[0].ask("CLUSTER BUMPEPOCH")?.text().is_some_and(|text| text.starts_with("BUMPED")))
    })?;
    cluster.wait("all know the epoch", |c| {
        let epoch = c.nodes[0].info("cluster_my_epoch")?;
        c.all(|n| Ok(n.view()?.iter().any(|seen| seen.id == name && seen.epoch.to_string() == epoch)))
    })?;
    cluster.nodes[0].kill();
    std::fs::remove_dir_all(&cluster.nodes[0].dir)?;
    copy(backup.path(), &cluster.nodes[0].dir)?;
    cluster.nodes[0].restart()?;
    cluster.wait("it stays out", |c| {
        Ok(c.nodes[0].ask("INFO")?.text().is_some_and(|t| t.contains(":old-config")))
    })?;
    let replica = cluster.nodes[3].address();
    refused(&["fix", &cluster.nodes[0].address(), "--yes"], "a node that does not stay out");
    refused(&["fix", &replica, "--yes"], &format!("slotproof cluster failover {replica} --takeover"));
    Ok(())
}

/// The state of a replica that has missed the end of a move, and has then replaced the source.
#[test]
fn a_source_that_has_lost_its_open_slot_and_kept_its_keys_is_repaired() -> io::Result<()> {
    let cluster = formed(&vec![slotproof(); 3], &[])?;
    let (source, target, key) = (&cluster.nodes[0], &cluster.nodes[1], key_of(42, 0));
    source.ask(&format!("SET {key} old"))?;
    source.ask(&format!("CLUSTER SETSLOT 42 MIGRATING {}", target.id()?))?;
    source.ask("CLUSTER DELSLOTS 42")?;
    target.ask(&format!("CLUSTER SETSLOT 42 IMPORTING {}", source.id()?))?;
    target.ask(&format!("CLUSTER SETSLOT 42 NODE {}", target.id()?))?;
    cluster.wait_settled()?;
    let out = done(&["fix", &source.address(), "--yes", "--accept-misplaced"])?;
    has(&out, "Closing slot 42 at");
    has(&out, "Clients will find these keys again");
    assert_eq!(get(target, &key)?.as_deref(), Some("old"));
    checked(&cluster, 1)
}
