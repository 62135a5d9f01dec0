//! Tests with real processes of Slotproof and Redis, in which a master dies and its replica takes
//! over.

mod during_reshard;
mod handovers;
mod loading;
mod movers;
mod old_votes;
mod slotless;
mod strained;
mod taken_address;
mod unready;

use std::io;

use crate::seed::seed_or;
use crate::support::{checked, done, operate, refused, slotproof};
use slotproof::admin::resp::Value;
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node, Program, Seen, wait_for};
use slotproof::lab::torture::{Fault, Plan, run};

/// Starts three masters, followed by a replica of each in this order.
fn created(kinds: [&Program; 2]) -> io::Result<Cluster> {
    let options = [
        ["--cluster-node-timeout", "2000"],
        ["--repl-diskless-sync-delay", "0"],
        ["--enable-debug-command", "yes"],
    ]
    .concat();
    let mut cluster = Cluster::new(&options, false)?;
    for n in 0..6 {
        cluster.add(kinds[n / 3])?;
    }
    let nodes: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
    let words = ["create", "--replicas", "1", "--yes"].into_iter().chain(nodes.iter().map(String::as_str));
    done(&words.collect::<Vec<_>>())?;
    Ok(cluster)
}

/// Whether all nodes behind the three masters read the stream of a master.
fn replicas_have_data(cluster: &Cluster) -> io::Result<bool> {
    cluster.nodes[3..].iter().try_fold(true, |all, replica| {
        let info = replica.ask("INFO replication")?.text().unwrap_or_default();
        Ok(all && info.contains("master_link_status:up"))
    })
}

/// Sends MIGRATE for a key, with these options. With the node timeout of these tests, the target would wait
/// only half a second for its replica. So it has a longer one meanwhile.
fn migrate(source: &Node, target: &Node, key: &str, options: &str) -> io::Result<()> {
    target.ask("CONFIG SET cluster-node-timeout 8000")?;
    let reply = source.ask(&format!("MIGRATE 127.0.0.1 {} {key} 0 60000 {options}", target.port))?;
    assert_eq!(reply.text().as_deref(), Some("OK"));
    target.ask("CONFIG SET cluster-node-timeout 2000").map(drop)
}

fn role(node: &Node) -> io::Result<Option<String>> {
    match node.ask("ROLE")? {
        Value::Array(fields) => Ok(fields.first().and_then(Value::text)),
        _ => Ok(None),
    }
}

/// A write that WAIT has confirmed must exist after the failover. The old master must come back as
/// a replica.
fn a_replica_takes_over(kinds: [&Program; 2]) -> io::Result<()> {
    let mut cluster = created(kinds)?;
    let key = crate::support::key_of(0, 0);
    cluster.wait("the first master has its replica", |c| {
        let mut client = c.nodes[0].connect()?;
        client.ask(&["SET", &key, "kept"])?;
        Ok(client.ask(&["WAIT", "1", "1000"])? == Value::Int(1))
    })?;
    cluster.nodes[0].kill();
    let seeds = [cluster.nodes[1].address(), cluster.nodes[2].address()];
    let mut client = Client::new(&seeds)?;
    wait_for("the slots of the dead master are served", || {
        client.refresh()?;
        Ok(client.call(key.as_bytes(), &["APPEND", key.as_str(), "!"]).done().is_ok())
    })?;
    assert_eq!(role(&cluster.nodes[3])?.as_deref(), Some("master"));
    let found = client.call(key.as_bytes(), &["GET", key.as_str()]).done()?;
    assert!(found.text().is_some_and(|text| text.starts_with("kept!")), "{found:?}");
    cluster.nodes[0].restart()?;
    cluster.wait("the old master is a replica", |c| {
        let size = |node: &Node| node.ask("DBSIZE");
        Ok(role(&c.nodes[0])?.as_deref() == Some("slave") && size(&c.nodes[0])? == size(&c.nodes[3])?)
    })?;
    cluster.wait_settled()?;
    checked(&cluster, 1)
}

#[test]
fn a_replica_takes_over_the_slots_of_a_dead_master() -> io::Result<()> {
    a_replica_takes_over([&slotproof(), &slotproof()])
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn masters_of_redis_elect_a_replica() -> io::Result<()> {
    a_replica_takes_over([&Program::Redis, &slotproof()])
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_replica_of_redis_is_elected() -> io::Result<()> {
    a_replica_takes_over([&slotproof(), &Program::Redis])
}

/// A replica has fallen behind the backlog of its master, and waits for a dump. It still has its old
/// data, so clients may still be sent to it.
#[test]
fn a_replica_keeps_its_offset_while_it_waits_for_a_dump() -> io::Result<()> {
    let cluster = created([&slotproof(), &slotproof()])?;
    let (master, replica) = (&cluster.nodes[0], &cluster.nodes[3]);
    let (key, id) = (crate::support::key_of(0, 0), replica.id()?);
    let mut client = master.connect()?;
    wait_for("the replica has confirmed a write", || {
        client.ask(&["SET", &key, "old"])?;
        Ok(client.ask(&["WAIT", "1", "1000"])? == Value::Int(1))
    })?;
    master.ask("CONFIG SET repl-backlog-size 16384 rdb-key-save-delay 600000000")?;
    client.ask(&["MULTI"])?;
    client.ask(&["CLIENT", "KILL", "TYPE", "replica"])?;
    client.ask(&["SET", &key, &"new".repeat(100_000)])?;
    client.ask(&["EXEC"])?;
    cluster.wait("the dump has begun", |_| {
        Ok(replica
            .ask("INFO replication")?
            .text()
            .is_some_and(|info| info.contains("master_sync_in_progress:1")))
    })?;
    let Value::Array(ranges) = replica.ask("CLUSTER SLOTS")? else { panic!("an array") };
    let names = |node: &Value| matches!(node, Value::Array(fields) if fields[2].text().as_ref() == Some(&id));
    assert!(matches!(&ranges[0], Value::Array(range) if range.iter().any(names)), "{ranges:?}");
    Ok(())
}

/// H50: a replica comes from a shard with a greater offset, and can't get the data of its new master.
/// It must replace that master neither at the wish of an operator, nor when the master dies.
#[test]
#[ignore = "slow"]
fn a_replica_with_the_data_of_another_shard_is_not_elected() -> io::Result<()> {
    let mut cluster = created([&slotproof(), &slotproof()])?;
    let (old, new, moved, other) = (0, 1, 3, 4);
    let key = crate::support::key_of(6000, 0);
    let writes =
        [(old, crate::support::key_of(0, 0), "long".repeat(1000)), (new, key.clone(), "kept".into())];
    for (master, key, value) in &writes {
        cluster.wait("a replica has confirmed the write", |c| {
            let mut client = c.nodes[*master].connect()?;
            client.ask(&["SET", key, value])?;
            Ok(client.ask(&["WAIT", "1", "1000"])? == Value::Int(1))
        })?;
    }
    let replica = &cluster.nodes[moved];
    // The master has no password, so it refuses this one.
    replica.ask("CONFIG SET masterauth wrong")?;
    replica.ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[new].id()?))?;
    replica.ask("CLUSTER FAILOVER")?;
    cluster
        .wait("the failover has ended", |_| Ok(logged(replica, "that an operator wanted is over")? > 0))?;
    assert_eq!(logged(replica, "I have all data of my master")?, 0);
    cluster.nodes[new].kill();
    cluster
        .wait("the other replica is elected", |c| Ok(role(&c.nodes[other])?.as_deref() == Some("master")))?;
    cluster.wait("the log says why", |c| Ok(logged(&c.nodes[moved], "I have not got its data")? > 0))?;
    assert_eq!(logged(&cluster.nodes[moved], "I ask the masters for their votes")?, 0);
    cluster.wait("it serves the key", |c| {
        Ok(c.nodes[other].connect()?.ask(&["GET", &key])?.text().as_deref() == Some("kept"))
    })
}

/// The master answers the PING of each handshake, and refuses the replica then. Later its address
/// changes. Neither makes the data of the replica any newer.
#[test]
#[ignore = "slow"]
fn a_replica_that_its_master_has_long_refused_is_not_elected() -> io::Result<()> {
    let mut cluster = created([&slotproof(), &slotproof()])?;
    let info =
        |c: &Cluster| Ok::<_, io::Error>(c.nodes[3].ask("INFO replication")?.text().unwrap_or_default());
    cluster.wait("the replica has its data", |c| Ok(info(c)?.contains("master_link_status:up")))?;
    // With these values data is too old after five seconds.
    cluster.nodes[3].ask("CONFIG SET cluster-replica-validity-factor 1 repl-ping-replica-period 1")?;
    cluster.nodes[3].ask("CONFIG SET masterauth wrong")?;
    cluster.nodes[0].ask("CLIENT KILL TYPE replica")?;
    cluster.wait("the data is too old", |c| {
        let text = info(c)?;
        let down = text.lines().find_map(|line| line.strip_prefix("master_link_down_since_seconds:"));
        Ok(down.and_then(|seconds| seconds.parse::<i64>().ok()) > Some(5))
    })?;
    taken_address::restart_without_files(&mut cluster.nodes[0])?;
    let replica = &cluster.nodes[3];
    let asked = || logged(replica, "I ask the masters for their votes");
    wait_for("the replica has decided", || Ok(logged(replica, "or it is too old")? + asked()? > 0))?;
    assert_eq!(asked()?, 0);
    Ok(())
}

/// Returns the positions of the master and of the replica in a pair of nodes, or `None` if the
/// roles are not clear.
fn roles(cluster: &Cluster, pair: [usize; 2]) -> io::Result<Option<[usize; 2]>> {
    let is_master = |n: usize| Ok::<_, io::Error>(role(&cluster.nodes[n])?.as_deref() == Some("master"));
    Ok(match (is_master(pair[0])?, is_master(pair[1])?) {
        (true, false) => Some(pair),
        (false, true) => Some([pair[1], pair[0]]),
        _ => None,
    })
}

/// An operator exchanges the roles of a master and its replica again and again, while a client
/// writes. All acknowledged writes must exist in the end.
fn an_operator_changes_roles(kinds: [&Program; 2], rounds: usize) -> io::Result<()> {
    let cluster = created(kinds)?;
    let seeds: Vec<String> = cluster.nodes.iter().map(Node::address).collect();
    let key = crate::support::key_of(0, 0);
    let pair = [0, 3];
    let (stop, writes) = (std::sync::atomic::AtomicBool::new(false), std::sync::atomic::AtomicI64::new(0));
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| -> io::Result<()> {
            let mut client = Client::new(&seeds)?;
            while !stop.load(std::sync::atomic::Ordering::Relaxed) {
                client.call(key.as_bytes(), &["INCR", key.as_str()]).done()?;
                writes.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            }
            Ok(())
        });
        let work = || {
            for _ in 0..rounds {
                cluster.wait("one of the pair follows the other, and has its data", |c| {
                    let Some([_, replica]) = roles(c, pair)? else { return Ok(false) };
                    let info = c.nodes[replica].ask("INFO replication")?.text().unwrap_or_default();
                    Ok(info.contains("master_link_status:up"))
                })?;
                cluster.wait_settled()?;
                let [_, replica] = roles(&cluster, pair)?.ok_or_else(|| io::Error::other("two masters"))?;
                let failover = ["failover", &cluster.nodes[replica].address()];
                match kinds {
                    [Program::Slotproof(..), Program::Slotproof(..)] => drop(done(&failover)?),
                    // Masters of Redis that have not learned the new roles do not vote, and are not
                    // asked again.
                    _ => wait_for("the failover succeeds", || Ok(operate(&failover, "")?.status.success()))?,
                }
            }
            Ok::<_, io::Error>(())
        };
        let result = work();
        stop.store(true, std::sync::atomic::Ordering::Relaxed);
        writer.join().expect("the writer does not panic")?;
        result
    })?;
    cluster.wait_settled()?;
    let mut client = Client::new(&seeds)?;
    let found = client.call(key.as_bytes(), &["GET", key.as_str()]).done()?;
    let written = writes.into_inner();
    assert!(written > 0, "the client has written");
    assert_eq!(found.text(), Some(written.to_string()), "no acknowledged write is lost, and none is doubled");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn an_operator_lets_master_and_replica_change_places() -> io::Result<()> {
    an_operator_changes_roles([&slotproof(), &slotproof()], 6)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn an_operator_lets_redis_and_slotproof_change_places() -> io::Result<()> {
    an_operator_changes_roles([&Program::Redis, &slotproof()], 2)
}

/// The master misses all requests of its replica until the tool tries again. It misses the next one
/// too, because that is sent at once. So the replica has to repeat it.
#[test]
fn a_failover_that_the_master_has_not_heard_of_is_tried_again() -> io::Result<()> {
    let cluster = created([&slotproof(), &slotproof()])?;
    let (master, replica) = (&cluster.nodes[0], &cluster.nodes[3]);
    cluster.wait("the replica has its data", |_| {
        let info = replica.ask("INFO replication")?.text().unwrap_or_default();
        Ok(info.contains("master_link_status:up"))
    })?;
    // Messages of type 8 (MFSTART) ask a master to stop all writes.
    master.ask("DEBUG DROP-CLUSTER-PACKET-FILTER 8")?;
    let address = replica.address();
    std::thread::scope(|scope| {
        let tool = scope.spawn(|| done(&["failover", &address]));
        cluster.wait("the tool has tried twice", |_| Ok(logged(replica, "An operator wants me")? == 2))?;
        master.ask("DEBUG DROP-CLUSTER-PACKET-FILTER -1")?;
        tool.join().expect("it does not panic")
    })?;
    assert_eq!(role(replica)?.as_deref(), Some("master"));
    Ok(())
}

/// Replicas that may not replace their masters by themselves do so when an operator wants it: with
/// votes (FORCE), and without a majority that could vote (TAKEOVER). Until then the tool says why
/// nothing happens.
fn masters_that_are_gone_are_replaced_on_request(kinds: [&Program; 2]) -> io::Result<()> {
    let mut cluster = created(kinds)?;
    cluster.wait("all replicas have their data", replicas_have_data)?;
    for replica in &cluster.nodes[3..] {
        replica.ask("CONFIG SET cluster-replica-no-failover yes")?;
    }
    let [first, second, third] = [3, 4, 5].map(|n: usize| cluster.nodes[n].address());
    let id = cluster.nodes[0].id()?;
    cluster.nodes[0].kill();
    cluster.wait("all know that the first master is gone", |c| {
        let failed = |seen: &Seen| seen.id == id && seen.flags.split(',').any(|flag| flag == "fail");
        c.all(|node| Ok(node.view()?.iter().any(failed)))
    })?;
    let out = operate(&["info", &first], "")?;
    assert!(out.text().contains("its directive cluster-replica-no-failover is yes"), "{}", out.text());
    done(&["failover", &first, "--force"])?;
    cluster.wait("all follow the new master", |c| {
        let id = c.nodes[3].id()?;
        c.all(|node| Ok(node.owners()?.iter().any(|(_, owner)| *owner == id)))
    })?;

    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    refused(&["failover", &second, "--force"], "only 1 of 3 masters answer, and 2 have to vote for it");
    done(&["failover", &second, "--takeover"])?;
    done(&["failover", &third, "--takeover"])?;
    for master in &mut cluster.nodes[..3] {
        master.restart()?;
    }
    cluster.wait("the old masters are replicas", |c| {
        c.nodes[..3].iter().try_fold(true, |all, node| Ok(all && role(node)?.as_deref() == Some("slave")))
    })?;
    cluster.wait_settled()?;
    checked(&cluster, 0)
}

#[test]
#[ignore = "slow"]
fn masters_that_are_gone_are_replaced_when_an_operator_wants_it() -> io::Result<()> {
    masters_that_are_gone_are_replaced_on_request([&slotproof(), &slotproof()])
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn masters_of_redis_that_are_gone_are_replaced_by_slotproof_when_an_operator_wants_it() -> io::Result<()> {
    masters_that_are_gone_are_replaced_on_request([&Program::Redis, &slotproof()])
}

/// Returns how often a text occurs in the log of a node.
fn logged(node: &Node, text: &str) -> io::Result<usize> {
    Ok(std::fs::read_to_string(node.dir.join("log-1"))?.matches(text).count())
}

/// Returns the number of elections that a node of Redis has won.
fn won(node: &Node) -> io::Result<usize> {
    logged(node, "Failover election won")
}

/// Shows the finding of the world `failover-there-and-back`. The replica that was elected first is
/// promoted again with its old votes, at its old epoch. A moment later the other nodes take the
/// slots from it, and the writes that it has acknowledged are lost.
#[test]
#[ignore = "needs redis-server 7.0"]
fn a_replica_of_redis_is_promoted_by_old_votes() -> io::Result<()> {
    let options = ["--cluster-node-timeout", "20000", "--repl-diskless-sync-delay", "0"];
    let mut cluster = Cluster::new(&options, false)?;
    for _ in 0..4 {
        cluster.add(&Program::Redis)?;
    }
    cluster.form(3)?;
    let first = cluster.nodes[0].id()?;
    cluster.wait("the fourth node follows the first", |c| {
        c.nodes[3].ask(&format!("CLUSTER REPLICATE {first}")).map(|_| true)
    })?;
    for replica in [3, 0, 3] {
        let id = cluster.nodes[replica].id()?;
        let before = won(&cluster.nodes[replica])?;
        cluster.wait("all nodes know the replica, which has the data of its master", |c| {
            let follows =
                c.all(|node| Ok(node.view()?.iter().any(|n| n.id == id && n.flags.contains("slave"))))?;
            let info = c.nodes[replica].ask("INFO replication")?.text().unwrap_or_default();
            Ok(follows && info.contains("master_link_status:up"))
        })?;
        cluster.nodes[replica].ask("CLUSTER FAILOVER")?;
        wait_for("the replica is promoted", || Ok(won(&cluster.nodes[replica])? > before))?;
    }
    assert_eq!(won(&cluster.nodes[3])?, 2);
    assert_eq!(
        logged(&cluster.nodes[3], "Starting a failover election")?,
        1,
        "it has asked for votes only once"
    );
    cluster.wait("it has lost its slots again", |c| Ok(role(&c.nodes[3])?.as_deref() == Some("slave")))
}

/// A replay must judge a failure report by the masters of that time, even if a node restarts later.
#[test]
#[ignore = "slow"]
fn a_replay_tells_the_lives_of_a_node_apart() -> io::Result<()> {
    // On a busy machine the restarts below take so long that the data of the first node's replica
    // would become too old for an election.
    let options = [
        ["--cluster-node-timeout", "1500"],
        ["--cluster-replica-validity-factor", "0"],
        ["--repl-diskless-sync-delay", "0"],
    ]
    .concat();
    let mut cluster = Cluster::start(6, &slotproof(), &options, true)?;
    cluster.form(3)?;
    for (master, replica) in [(0, 3), (1, 4), (2, 5)] {
        let id = cluster.nodes[master].id()?;
        cluster.nodes[replica].ask(&format!("CLUSTER REPLICATE {id}"))?;
    }
    // A replica that has never had the data of its master is not elected (H50).
    cluster.wait("all replicas have their data", replicas_have_data)?;
    let first = cluster.nodes[0].id()?;
    cluster.nodes[0].kill();
    cluster.wait("the other masters mark the first node FAIL", |c| {
        let is_failed = |n: &Node| Ok(n.view()?.iter().any(|s| s.id == first && s.flags.ends_with("fail")));
        c.all(is_failed)
    })?;
    for replica in [4, 5] {
        cluster.nodes[replica].ask("CLUSTER FAILOVER TAKEOVER")?;
        cluster.wait("the replica has replaced its master", |c| {
            Ok(role(&c.nodes[replica])?.as_deref() == Some("master"))
        })?;
        cluster.nodes[replica].restart()?;
    }
    cluster.wait_settled()?;
    for node in cluster.nodes.iter_mut().skip(1) {
        node.terminate()?;
    }
    let replayed = slotproof::lab::conform::conform(&cluster.traces()?).map_err(io::Error::other)?;
    assert_eq!(replayed.violations, [""; 0]);
    assert!(replayed.coverage.0.contains_key("failure: FAIL by own count"), "{replayed}");
    Ok(())
}

/// Runs the first rounds of `slotproof torture`. The seed decides what happens in them.
#[test]
#[ignore = "long: 35 s"]
fn fault_rounds_lose_no_confirmed_write() -> io::Result<()> {
    let seed = seed_or(7);
    // `strained.rs` and `handovers.rs` have the later faults.
    let faults = <Fault as clap::ValueEnum>::value_variants()
        .iter()
        .copied()
        .filter(|it| *it <= Fault::ReplicaReplaced);
    let faults = faults.filter(|it| cfg!(target_os = "linux") || *it != Fault::DiskFull).collect();
    let plan = Plan { seed, time: std::time::Duration::MAX, rounds: 8, node_timeout_ms: 1000, faults };
    let (report, _cluster) = run(crate::support::tool(), &plan, |_| ())?;
    assert_eq!(report.violations, [""; 0], "seed {seed}");
    assert!(report.rounds.len() > 1 && report.confirmed > 0, "seed {seed}: {report:?}");
    let replayed = slotproof::lab::conform::conform(&report.traces).map_err(io::Error::other)?;
    assert_eq!(replayed.violations, [""; 0], "seed {seed}");
    Ok(())
}

/// The node of a migration that dies.
#[derive(Clone, Copy, Debug)]
enum End {
    Source,
    Target,
}

/// One of two keys of a slot has moved when a node of the migration dies. Clients must find both
/// keys at once, and the migration can be finished. With `joins_late` the replica copies all data
/// of its master after the slot was opened.
fn a_migration_outlives(end: End, joins_late: bool) -> io::Result<()> {
    let mut cluster = created([&slotproof(), &slotproof()])?;
    let (source, target) = (0, 1);
    let (stays, moves) = (crate::support::key_of(0, 0), crate::support::key_of(0, 1));
    cluster.wait("both masters have their replicas", |c| {
        let linked = |n: usize| {
            let info = c.nodes[n].ask("INFO replication")?.text().unwrap_or_default();
            Ok::<_, io::Error>(info.contains("state=online"))
        };
        Ok(linked(source)? && linked(target)?)
    })?;
    let ids = [cluster.nodes[source].id()?, cluster.nodes[target].id()?];
    for (node, line) in [
        (source, format!("SET {stays} 1")),
        (source, format!("SET {moves} 2")),
        (target, format!("CLUSTER SETSLOT 0 IMPORTING {}", ids[0])),
        (source, format!("CLUSTER SETSLOT 0 MIGRATING {}", ids[1])),
    ] {
        let answer = cluster.nodes[node].ask(&line)?;
        assert_eq!(answer.text().as_deref(), Some("OK"), "{line}");
    }
    migrate(&cluster.nodes[source], &cluster.nodes[target], &moves, "")?;
    cluster.wait("the replicas have the keys", |c| {
        let same = |n: usize| Ok::<_, io::Error>(c.nodes[n].ask("DBSIZE")? == c.nodes[n + 3].ask("DBSIZE")?);
        Ok(same(source)? && same(target)?)
    })?;
    let dies = match end {
        End::Source => source,
        End::Target => target,
    };
    if joins_late {
        let third = cluster.nodes[2].id()?;
        for master in [third, ids[dies].clone()] {
            cluster.nodes[dies + 3].ask(&format!("CLUSTER REPLICATE {master}"))?;
            cluster.wait("the replica has all data of its master", |c| {
                let info = c.nodes[dies + 3].ask("INFO replication")?.text().unwrap_or_default();
                Ok(info.contains("master_link_status:up"))
            })?;
        }
        cluster.wait("the replica has been told of the open slot", |c| {
            Ok(std::fs::read_to_string(c.nodes[dies + 3].dir.join("nodes.conf"))?.contains("[0-"))
        })?;
    }
    cluster.nodes[dies].kill();
    cluster.wait("its replica takes over", |c| Ok(role(&c.nodes[dies + 3])?.as_deref() == Some("master")))?;
    cluster.wait_settled()?;
    let seeds: Vec<String> = cluster.live().map(Node::address).collect();
    let mut client = Client::new(&seeds)?;
    for (key, value) in [(&stays, "1"), (&moves, "2")] {
        wait_for("the key is found", || {
            client.refresh()?;
            let found = client.call(key.as_bytes(), &["GET", key.as_str()]).done();
            Ok(found.is_ok_and(|found| found.text().as_deref() == Some(value)))
        })?;
    }
    cluster.nodes[dies].restart()?;
    cluster.wait("the dead node is back", |c| Ok(role(&c.nodes[dies])?.as_deref() == Some("slave")))?;
    done(&["fix", &seeds[0], "--yes"])?;
    cluster.wait_settled()?;
    for (key, value) in [(&stays, "1"), (&moves, "2")] {
        let found = client.call(key.as_bytes(), &["GET", key.as_str()]).done()?;
        assert_eq!(found.text().as_deref(), Some(value), "{key}");
    }
    Ok(())
}

/// The source of a migration dies when the target has received a key. The replica of the source
/// still has the key, and a client changes it there. The tool replaces no value without an option.
#[test]
#[ignore = "slow"]
fn a_key_that_was_about_to_move_keeps_the_value_that_clients_get() -> io::Result<()> {
    let mut cluster = created([&slotproof(), &slotproof()])?;
    // The target refuses a key that its replica does not confirm in time.
    cluster.wait("all replicas have their data", replicas_have_data)?;
    let [target, entry] = [1, 2].map(|n: usize| cluster.nodes[n].address());
    let ids = [cluster.nodes[0].id()?, cluster.nodes[1].id()?];
    let key = crate::support::key_of(0, 0);
    for (node, line) in [
        (0, format!("SET {key} old")),
        (1, format!("CLUSTER SETSLOT 0 IMPORTING {}", ids[0])),
        (0, format!("CLUSTER SETSLOT 0 MIGRATING {}", ids[1])),
    ] {
        assert_eq!(cluster.nodes[node].ask(&line)?.text().as_deref(), Some("OK"), "{line}");
    }
    // With COPY the source keeps the key, as if it had died before the answer.
    migrate(&cluster.nodes[0], &cluster.nodes[1], &key, "COPY")?;
    cluster.wait("the replica has the key", |c| Ok(c.nodes[3].ask("DBSIZE")? == Value::Int(1)))?;
    cluster.nodes[0].kill();
    let mut client = Client::new(&[target, entry.clone()])?;
    wait_for("the replica takes over, and a client changes the key", || {
        client.refresh()?;
        Ok(client.call(key.as_bytes(), &["SET", key.as_str(), "new"]).done().is_ok())
    })?;
    cluster.nodes[0].restart()?;
    cluster.wait("the dead node is back", |c| Ok(role(&c.nodes[0])?.as_deref() == Some("slave")))?;
    cluster.wait_settled()?;
    let out = refused(&["fix", &entry, "--yes"], "different values");
    assert!(out.text().contains("(\"old\")") && out.text().contains("(\"new\")"), "{}", out.text());
    done(&["fix", &entry, "--yes", "--replace"])?;
    cluster.wait_settled()?;
    client.refresh()?;
    let found = client.call(key.as_bytes(), &["GET", key.as_str()]).done()?;
    assert_eq!(found.text().as_deref(), Some("new"));
    checked(&cluster, 1)
}

#[test]
#[ignore = "slow"]
fn a_migration_outlives_its_source() -> io::Result<()> {
    a_migration_outlives(End::Source, false)
}

#[test]
#[ignore = "slow"]
fn a_migration_outlives_its_target() -> io::Result<()> {
    a_migration_outlives(End::Target, false)
}

#[test]
#[ignore = "slow"]
fn a_replica_that_joins_late_knows_of_a_migration() -> io::Result<()> {
    a_migration_outlives(End::Source, true)
}
