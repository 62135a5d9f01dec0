//! A failover or a removal meets a replica that loads a dump, for which it drops its old data.

use std::io;

use super::{created, logged, role};
use crate::support::{done, key_of, slotproof};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node};

const KEYS: i64 = 3_000;

/// Returns a cluster whose node 3 has the keys of node 0, and would load a dump for five minutes.
fn with_slow_replica() -> io::Result<Cluster> {
    let cluster = created([&slotproof(), &slotproof()])?;
    fill(&cluster, 0, 0)?;
    cluster.nodes[3].ask("CONFIG SET key-load-delay 100000")?;
    Ok(cluster)
}

fn fill(cluster: &Cluster, master: usize, slot: u16) -> io::Result<()> {
    let tag = key_of(slot, 0);
    let pairs: String = (0..KEYS).map(|n| format!(" {{{tag}}}{n} value")).collect();
    let request: Vec<&str> = ["MSET"].into_iter().chain(pairs.split_whitespace()).collect();
    cluster.wait("the replica has confirmed the keys", |c| {
        let mut client = c.nodes[master].connect()?;
        Ok(client.ask(&request)?.text().as_deref() == Some("OK")
            && client.ask(&["WAIT", "1", "1000"])? == Value::Int(1))
    })
}

#[test]
fn a_replica_is_elected_only_after_it_has_loaded_its_dump() -> io::Result<()> {
    let (mut cluster, master, replica) = (with_slow_replica()?, 0, 3);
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

#[test]
#[ignore = "slow"]
fn a_replica_keeps_its_data_while_a_forced_failover_waits_for_votes() -> io::Result<()> {
    let cluster = with_slow_replica()?;
    let (master, voters, replica) = (&cluster.nodes[0], &cluster.nodes[1..3], &cluster.nodes[3]);
    voters.iter().try_for_each(|voter| voter.pause())?;
    replica.ask("CLUSTER FAILOVER FORCE")?;
    master.ask("DEBUG CHANGE-REPL-ID")?;
    master.ask("CLIENT KILL TYPE replica")?;
    cluster.wait("the replica has the dump", |_| {
        Ok(logged(replica, "Keeping the old data")? > 0 || logged(replica, "Loading DB in memory")? > 1)
    })?;
    voters.iter().try_for_each(|voter| voter.resume())?;
    cluster.wait("the failover has ended", |_| {
        Ok(role(replica)?.as_deref() == Some("master")
            || logged(replica, "that an operator wanted is over")? > 0)
    })?;
    replica.ask("CONFIG SET key-load-delay 0")?;
    cluster.wait("the replica has all keys", |_| {
        Ok(replica.ask("DBSIZE").is_ok_and(|keys| keys == Value::Int(KEYS)))
    })
}

/// Returns a counter of INFO, such as `errorstat_LOADING:count`.
fn counter(node: &Node, name: &str) -> io::Result<u64> {
    let info = node.ask("INFO everything")?.text().unwrap_or_default();
    let rest = info.split_once(&format!("{name}=")).map(|(_, rest)| rest);
    Ok(rest.and_then(|it| it.split([',', '\r']).next()?.parse().ok()).unwrap_or(0))
}

/// Removes a node. Node 3 loads its dump after `begin`, and ends that once it has refused the tool again and again.
fn removes(cluster: &Cluster, leaver: usize, begin: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let (entry, leaver, loader) = (cluster.nodes[2].address(), &cluster.nodes[leaver], &cluster.nodes[3]);
    let address = leaver.address();
    std::thread::scope(|scope| {
        let removal = scope.spawn(|| done(&["del-node", &entry, &address, "--yes"]));
        let waited = begin().and_then(|()| {
            cluster.wait("the tool asks again", |_| {
                Ok(removal.is_finished() || counter(loader, "errorstat_LOADING:count")? > 3)
            })
        });
        loader.ask("CONFIG SET key-load-delay 0")?;
        waited.and(removal.join().expect("the thread"))
    })?;
    assert_eq!((leaver.view()?.len(), cluster.nodes[2].view()?.len()), (1, 5));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_removal_waits_for_a_replica_that_loads_its_dump() -> io::Result<()> {
    for leaver in [3, 4] {
        let cluster = with_slow_replica()?;
        cluster.nodes[0].ask("DEBUG CHANGE-REPL-ID")?;
        cluster.nodes[0].ask("CLIENT KILL TYPE replica")?;
        cluster.wait("the replica loads", |c| Ok(logged(&c.nodes[3], "Loading DB in memory")? > 1))?;
        removes(&cluster, leaver, || Ok(()))?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_removal_that_waits_for_a_first_copy_outlasts_its_loading() -> io::Result<()> {
    let cluster = with_slow_replica()?;
    let (master, replica) = (&cluster.nodes[1], &cluster.nodes[3]);
    fill(&cluster, 1, 6000)?;
    master.ask("CONFIG SET repl-diskless-sync-delay 600")?;
    replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    let views = || counter(replica, "cmdstat_cluster|nodes:calls");
    let before = views()?;
    removes(&cluster, 3, || {
        cluster.wait("the tool waits for the link", |_| Ok(views()? > before + 10))?;
        master.ask("CONFIG SET repl-diskless-sync-delay 0").map(drop)
    })
}
