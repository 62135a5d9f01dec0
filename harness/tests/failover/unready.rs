//! Failovers that would lose keys, because the replica is not ready.

use std::io;

use slotproof::admin::client::Access;
use slotproof::admin::manager::Way;
use slotproof::admin::operate::failover;
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node, Program, wait_for};
use slotproof::lab::tools::run;

use super::old_votes::{Impatient, Meanwhile};
use super::{created, migrate, replicas_have_data, role};
use crate::support::{
    LIMIT, done, key_of, redis_8, refused, says, slotproof, tool, valkey, with_rules_of_redis,
};

fn value(node: &Node, key: &str) -> io::Result<Option<String>> {
    Ok(node.ask(&format!("GET {key}"))?.text())
}

fn plan_is_refused(replica: &Node, why: &str) -> io::Result<()> {
    let out = run(&tool().to_string_lossy(), &["plan", &replica.address(), "failover"], "", LIMIT)?;
    assert!(out.status.code() == Some(2) && out.stderr.contains(why), "{}", out.text());
    Ok(())
}

fn all_know_the_replica(cluster: &Cluster, replica: &Node) -> io::Result<()> {
    let id = replica.id()?;
    cluster.wait("all nodes know the replica", |c| {
        c.all(|node| Ok(node.view()?.iter().any(|it| it.id == id && it.flags.contains("slave"))))
    })
}

/// Returns a cluster whose first master has a key, and does not send it to its new replica.
fn with_empty_replica(program: &Program) -> io::Result<Cluster> {
    let cluster = Cluster::start(4, program, &["--repl-diskless-sync-delay", "3600"], false)?;
    cluster.form(3)?;
    let (master, replica) = (&cluster.nodes[0], &cluster.nodes[3]);
    master.ask(&format!("SET {} kept", key_of(0, 0)))?;
    replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    all_know_the_replica(&cluster, replica)?;
    Ok(cluster)
}

/// H92: the server would promote the replica at once.
fn a_first_replica_gets_the_data_first(program: &Program) -> io::Result<()> {
    let cluster = with_empty_replica(program)?;
    let (master, replica) = (&cluster.nodes[0], &cluster.nodes[3]);
    let (entry, access) = (replica.address(), Access::default());
    let error = failover(&mut Impatient, &entry, Way::Agreed, &access, &Default::default()).unwrap_err();
    assert_eq!(error.to_string(), "stopped: the failover has not begun");
    let mut console = Meanwhile(master, &["CONFIG SET repl-diskless-sync-delay 0"]);
    failover(&mut console, &entry, Way::Agreed, &access, &Default::default())?;
    assert_eq!(value(replica, &key_of(0, 0))?.as_deref(), Some("kept"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn an_empty_replica_with_the_rules_of_redis_is_not_promoted() -> io::Result<()> {
    a_first_replica_gets_the_data_first(&with_rules_of_redis())
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn an_empty_replica_of_redis_or_valkey_is_not_promoted() -> io::Result<()> {
    [Program::Redis, redis_8(), valkey()].iter().try_for_each(a_first_replica_gets_the_data_first)
}

#[test]
#[ignore = "slow"]
fn a_takeover_by_an_empty_replica_needs_consent() -> io::Result<()> {
    let mut cluster = with_empty_replica(&slotproof())?;
    plan_is_refused(&cluster.nodes[3], "it may lack all keys")?;
    refused(&["failover", &cluster.nodes[3].address(), "--takeover"], "may have the only copy");
    cluster.nodes[0].kill();
    let replica = &cluster.nodes[3];
    for way in ["--force", "--takeover"] {
        refused(&["failover", &replica.address(), way], "may have the only copy");
    }
    says(
        &done(&["failover", &replica.address(), "--takeover", "--discard-last-copy"])?,
        &["it may lack all keys"],
    );
    Ok(())
}

/// Returns a cluster in which a key of an open slot has moved from the first master to the second.
fn with_open_slot(program: &Program) -> io::Result<Cluster> {
    let cluster = created([program, program])?;
    cluster.wait("all replicas have their data", replicas_have_data)?;
    cluster.nodes[3..].iter().try_for_each(|replica| all_know_the_replica(&cluster, replica))?;
    cluster.wait_settled()?;
    let (source, target, key) = (&cluster.nodes[0], &cluster.nodes[1], key_of(0, 0));
    source.ask(&format!("SET {key} moved"))?;
    target.ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", source.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
    migrate(source, target, &key, "")?;
    Ok(cluster)
}

fn masters_are_replaced_only_after_their_move(program: &Program) -> io::Result<()> {
    let cluster = with_open_slot(program)?;
    for replica in &cluster.nodes[3..5] {
        refused(&["failover", &replica.address()], "slot 0 is open at the master");
        assert_eq!(role(replica)?.as_deref(), Some("slave"));
    }
    let entry = cluster.nodes[3].address();
    done(&["fix", &entry, "--yes"])?;
    done(&["failover", &entry])?;
    assert_eq!(value(&cluster.nodes[1], &key_of(0, 0))?.as_deref(), Some("moved"));
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0 and Redis 8.8"]
fn an_end_of_an_open_slot_of_redis_is_not_replaced() -> io::Result<()> {
    [Program::Redis, redis_8()].iter().try_for_each(masters_are_replaced_only_after_their_move)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_replica_of_valkey_continues_the_move_of_an_open_slot() -> io::Result<()> {
    let cluster = with_open_slot(&valkey())?;
    let (replica, key) = (&cluster.nodes[3], key_of(0, 0));
    done(&["failover", &replica.address()])?;
    let found = Client::new(&[replica.address()])?.call(key.as_bytes(), &["GET", &key]).done()?;
    assert_eq!(found.text().as_deref(), Some("moved"));
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn the_target_tells_of_the_open_slot_of_a_master_that_refuses_the_tool() -> io::Result<()> {
    let cluster = with_open_slot(&redis_8())?;
    for node in &cluster.nodes[1..] {
        node.ask("ACL SETUSER tool on >secret ~* +@all")?;
    }
    let words = ["failover", &cluster.nodes[3].address(), "--user", "tool", "-a", "secret"];
    says(&refused(&words, "slot 0 is open at the master"), &["Only other nodes can tell"]);
    Ok(())
}

/// A hardened replica takes over only open slots whose other node it knows.
#[test]
#[ignore = "slow"]
fn a_replica_that_did_not_know_the_target_is_not_promoted() -> io::Result<()> {
    let cluster = created([&slotproof(); 2])?;
    cluster.wait("all replicas have their data", replicas_have_data)?;
    let [source, target, replica] = [0, 1, 3].map(|n| &cluster.nodes[n]);
    let lacks = || Ok(replica.ask("INFO")?.text().is_some_and(|it| it.contains("replica_lacks_open_slot:0")));
    replica.ask(&format!("CLUSTER FORGET {}", target.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
    wait_for("the replica has the report", lacks)?;
    refused(&["failover", &replica.address()], "slot 0 is open at the master");
    source.ask("CLUSTER SETSLOT 0 STABLE")?;
    wait_for("the replica has the next report", || Ok(!lacks()?))
}

#[test]
#[ignore = "slow"]
fn a_failover_without_enough_voters_has_no_plan() -> io::Result<()> {
    let cluster = created([&with_rules_of_redis(); 2])?;
    cluster.wait("all replicas have their data", replicas_have_data)?;
    let replica = &cluster.nodes[3];
    all_know_the_replica(&cluster, replica)?;
    for voter in &cluster.nodes[1..3] {
        voter.ask(&format!("CLUSTER FORGET {}", replica.id()?))?;
    }
    plan_is_refused(replica, "only 1 of 3 masters answer and know it")
}
