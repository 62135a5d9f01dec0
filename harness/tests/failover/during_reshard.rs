//! Tests in which the source or the target is replaced while the tool moves many slots.

use std::io;
use std::ops::ControlFlow;

use super::{End, created, replicas_have_data};
use crate::support::{checked, operate, slotproof, with_rules_of_redis};
use slotproof::admin::client::Access;
use slotproof::admin::manager::Move;
use slotproof::admin::reshard::{MoveStep, Operator};
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Node, Program, wait_for};
use slotproof::lab::tools::Output;

/// The number of slots that move while their masters are replaced. One of `EACH` slots has `KEYS`
/// keys. If each key needs a MIGRATE of its own, all of this takes about a second.
const SLOTS: u16 = 5000;
const EACH: usize = 40;
const KEYS: usize = 30;

/// Returns the names of the keys in a slot.
fn keys_in(slot: u16) -> Vec<String> {
    let tag = crate::support::key_of(slot, 0);
    (0..KEYS).map(|n| format!("{{{tag}}}{n}")).collect()
}

/// Writes the keys. Each has the number of its slot as its value.
fn fill(source: &Node) -> io::Result<()> {
    for slot in (0..SLOTS).step_by(EACH) {
        let pairs: Vec<String> = keys_in(slot).iter().map(|key| format!("{key} {slot}")).collect();
        source.ask(&format!("MSET {}", pairs.join(" ")))?;
    }
    Ok(())
}

/// Moves the slots from one node to another, with one key in each MIGRATE.
fn reshard(entry: &str, from: &str, to: &str) -> io::Result<Output> {
    let slots = SLOTS.to_string();
    let words = ["reshard", entry, "--from", from, "--to", to, "--slots", &slots, "--pipeline", "1"];
    operate(&[&words[..], &["--yes", "--no-plan"]].concat(), "")
}

/// During a reshard, an operator replaces the target by its replica, and then the source. All slots
/// must arrive, and each shard must have one master.
#[test]
#[ignore = "long: 20 s"]
fn a_reshard_goes_on_while_roles_change() -> io::Result<()> {
    let cluster = created([&slotproof(), &slotproof()])?;
    cluster.wait("all replicas have their data", replicas_have_data)?;
    cluster.wait_settled()?;
    let (source, target) = (0, 1);
    fill(&cluster.nodes[source])?;
    let (entry, from, to) =
        (cluster.nodes[2].address(), cluster.nodes[source].id()?, cluster.nodes[target].id()?);
    let out = std::thread::scope(|scope| {
        let moving = scope.spawn(|| reshard(&entry, &from, &to));
        cluster.wait("some slots have moved", |c| {
            Ok(c.nodes[2].owners()?.iter().any(|(range, id)| *id != from && range.starts_with("0-")))
        })?;
        for master in [target, source] {
            cluster.nodes[master + 3].fail_over()?;
        }
        moving.join().expect("it does not panic")
    })?
    .success()?;
    cluster.wait_settled()?;
    let owners = cluster.nodes[2].owners()?;
    let mut masters: Vec<&String> = owners.iter().map(|(_, id)| id).collect();
    masters.sort();
    masters.dedup();
    let new = cluster.nodes[target + 3].id()?;
    assert!(owners.contains(&(format!("0-{}", SLOTS - 1), new)), "{owners:?}\n{}", out.text());
    assert_eq!(masters.len(), 3, "{owners:?}");
    checked(&cluster, usize::from(SLOTS) / EACH * KEYS)
}

/// H54: the source is replaced when the target has just got a slot, and then follows the target. The
/// operator must find the successor all the same, close the slot there, and go on with the next ones.
fn a_reshard_finds_the_successor(program: &Program, together: usize) -> io::Result<()> {
    let cluster = created([program, program])?;
    let [source, target, successor] = [0, 1, 3].map(|n| &cluster.nodes[n]);
    let name = |node: &Node| node.id()?.parse().map_err(io::Error::other);
    let (from, to) = (name(source)?, name(target)?);
    let replace = || {
        cluster.wait_settled()?;
        cluster.wait("all replicas have their data", replicas_have_data)?;
        // The tool refuses this failover on Redis.
        successor.fail_over()?;
        wait_for("the source follows the target", || {
            source.ask(&format!("CLUSTER REPLICATE {to}")).map(|_| true)
        })
    };
    // Otherwise the source would go back to the master without a replica.
    cluster.nodes.iter().try_for_each(|node| node.ask("CONFIG SET cluster-migration-barrier 9").map(drop))?;
    let mut replaced = None;
    let mut observer = |_: &Move, step: MoveStep| {
        if step == MoveStep::NodeAtTarget {
            replaced.get_or_insert_with(replace);
        }
        ControlFlow::Continue(())
    };
    let mut operator = Operator::connect(&target.address(), &Access::default())?;
    let moves: Vec<Move> = (0..4).map(|slot| Move { slot, from, to }).collect();
    for group in moves.chunks(together) {
        operator.move_slots(group, &mut observer)?;
    }
    replaced.expect("a slot has moved")?;
    cluster.wait("the source has loaded the data of the target", |_| source.id().map(|_| true))?;
    cluster.wait_settled()?;
    assert!(target.owners()?.contains(&("0-3".into(), to.to_string())));
    checked(&cluster, 0)
}

#[test]
#[ignore = "slow"]
fn a_reshard_finds_the_successor_of_a_source_that_follows_the_target() -> io::Result<()> {
    [1, 2].into_iter().try_for_each(|together| a_reshard_finds_the_successor(&slotproof(), together))
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_reshard_of_redis_finds_the_successor_of_a_source_that_follows_the_target() -> io::Result<()> {
    a_reshard_finds_the_successor(&Program::Redis, 2)
}

/// During a reshard these masters die for good, one after the other. The tool waits for their
/// replicas and goes on with them. All slots and keys must arrive.
fn a_reshard_outlives(ends: &[End], program: &Program) -> io::Result<()> {
    let mut cluster = created([program, program])?;
    cluster.wait_settled()?;
    let (source, target) = (0, 1);
    fill(&cluster.nodes[source])?;
    for master in [source, target] {
        let replica = &cluster.nodes[master + 3];
        wait_for("the replica has all keys", || {
            Ok(replica.ask("DBSIZE")? == cluster.nodes[master].ask("DBSIZE")?)
        })?;
    }
    let (entry, from, to) =
        (cluster.nodes[2].address(), cluster.nodes[source].id()?, cluster.nodes[target].id()?);
    let mut owner = to.clone();
    let out = std::thread::scope(|scope| {
        let moving = scope.spawn(|| reshard(&entry, &from, &to));
        for end in ends {
            // The first slots of the source have a new owner. So the tool is in the middle of its work.
            cluster.wait("the target has got slots", |c| {
                let owners = c.nodes[2].owners()?;
                Ok(owners.iter().any(|(range, id)| *id == owner && range.starts_with("0-")))
            })?;
            let master = match end {
                End::Source => source,
                End::Target => target,
            };
            cluster.nodes[master].kill();
            if master == target {
                owner = cluster.nodes[target + 3].id()?;
            }
        }
        moving.join().expect("it does not panic")
    })?;
    assert_eq!(out.status.code(), Some(3), "a replica may lack the last writes: {}", out.text());
    assert!(
        out.stdout.contains("does not answer. Waiting until its replica has replaced it"),
        "{}",
        out.text()
    );
    cluster.wait_settled()?;
    let owners = cluster.nodes[2].owners()?;
    assert!(owners.contains(&(format!("0-{}", SLOTS - 1), owner)), "{owners:?}\n{}", out.text());
    let mut client = Client::new(&[entry])?;
    for slot in (0..SLOTS).step_by(EACH) {
        for key in keys_in(slot) {
            let found = client.call(key.as_bytes(), &["GET", key.as_str()]).done()?;
            assert_eq!(found.text(), Some(slot.to_string()), "{key}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_reshard_outlives_both_its_masters() -> io::Result<()> {
    a_reshard_outlives(&[End::Target, End::Source], &slotproof())
}

/// A target with these rules does not hear that the source was replaced.
#[test]
#[ignore = "long: 15 s"]
fn a_reshard_with_the_rules_of_redis_outlives_its_source() -> io::Result<()> {
    a_reshard_outlives(&[End::Source], &with_rules_of_redis())
}

/// If the target dies, a key that has just moved may be lost (H47).
#[test]
#[ignore = "long: 60 s, needs redis-server 7.0"]
fn a_reshard_of_redis_outlives_its_source() -> io::Result<()> {
    a_reshard_outlives(&[End::Source], &Program::Redis)
}
