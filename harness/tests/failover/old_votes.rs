//! Redis keeps the votes of an election that it has won (`docs/findings/old-votes`).

use std::{fmt, io};

use slotproof::admin::manager::{Console, Progress, Way, failover};
use slotproof::admin::reshard::Access;
use slotproof::lab::cluster::{Cluster, Program, wait_for};
use slotproof::lab::tools::run;

use super::{an_operator_changes_roles, created, replicas_have_data, role};
use crate::support::{
    LIMIT, PLAN_LIMIT, operate, redis_8, refused, slotproof, tool, valkey, with_rules_of_redis,
};

const MASTER: usize = 0;
const REPLICA: usize = 3;
const CONDITION: &str = "if no replica is promoted by the votes of its last election";

/// An operator who stops each wait.
struct Impatient;

impl Console for Impatient {
    fn say(&mut self, _: fmt::Arguments<'_>) {}

    fn ask(&mut self, question: &str) -> io::Result<String> {
        unreachable!("{question}")
    }

    fn progress(&mut self, _: &Progress<'_>) {}

    fn stopped(&mut self) -> bool {
        true
    }
}

fn promote(cluster: &Cluster, new: usize, old: usize) -> io::Result<()> {
    let words = ["failover", &cluster.nodes[new].address()];
    wait_for("the failover succeeds", || Ok(operate(&words, "")?.status.success()))?;
    let (new_id, old_id) = (cluster.nodes[new].id()?, cluster.nodes[old].id()?);
    cluster.wait("the former master follows the new one", |c| {
        let info = c.nodes[old].ask("INFO replication")?.text().unwrap_or_default();
        let knows = c.all(|node| {
            let is_replica = node.view()?.iter().any(|it| it.id == old_id && it.flags.contains("slave"));
            Ok(is_replica && node.owners()?.iter().any(|(_, owner)| *owner == new_id))
        })?;
        Ok(knows && info.contains("master_link_status:up"))
    })
}

fn verdict(cluster: &Cluster) -> io::Result<String> {
    let entry = cluster.nodes[REPLICA].address();
    let words = ["plan", &entry, "failover", "--crashes", "0", "--max-time", PLAN_LIMIT];
    let text = run(&tool().to_string_lossy(), &words, "", LIMIT)?.text();
    Ok(text.lines().find(|line| line.starts_with("SAFE")).expect(&text).into())
}

/// Returns a cluster whose replica has won an election, and has been replaced again. Its votes last
/// longer than any test.
fn there_and_back(program: &Program) -> io::Result<Cluster> {
    let mut cluster = created([program, program])?;
    cluster.wait("all replicas have their data", replicas_have_data)?;
    cluster.nodes[REPLICA].set("cluster-node-timeout", "3600000")?;
    cluster.wait_settled()?;
    assert!(!verdict(&cluster)?.contains(CONDITION), "there was no election yet");
    promote(&cluster, REPLICA, MASTER)?;
    promote(&cluster, MASTER, REPLICA)?;
    Ok(cluster)
}

fn old_votes_are_not_used(program: &Program) -> io::Result<()> {
    let cluster = there_and_back(program)?;
    let (replica, verdict) = (&cluster.nodes[REPLICA], verdict(&cluster)?);
    assert!(verdict.contains(CONDITION), "{verdict}");
    let error = failover(&mut Impatient, &replica.address(), Way::Agreed, &Access::default()).unwrap_err();
    assert_eq!(error.to_string(), "stopped: the failover has not begun");
    assert_eq!(role(replica)?.as_deref(), Some("slave"));
    // The tool may miss the short time in which the replica is a master. Both errors name the cause.
    refused(&["failover", &replica.address(), "--force"], "its last election");
    Ok(())
}

fn nothing_waits(program: &Program) -> io::Result<()> {
    let cluster = there_and_back(program)?;
    assert!(!verdict(&cluster)?.contains(CONDITION));
    let entry = cluster.nodes[REPLICA].address();
    failover(&mut Impatient, &entry, Way::Agreed, &Access::default())
}

#[test]
#[ignore = "slow"]
fn a_node_with_the_rules_of_redis_is_not_promoted_by_old_votes() -> io::Result<()> {
    old_votes_are_not_used(&with_rules_of_redis())
}

#[test]
#[ignore = "needs redis-server 7.0 and Redis 8.8"]
fn redis_is_not_promoted_by_old_votes() -> io::Result<()> {
    [Program::Redis, redis_8()].iter().try_for_each(old_votes_are_not_used)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn servers_without_old_votes_do_not_wait() -> io::Result<()> {
    [slotproof(), valkey()].iter().try_for_each(nothing_waits)
}

#[test]
#[ignore = "needs Redis 8.8"]
fn the_wait_ends_with_a_new_election() -> io::Result<()> {
    an_operator_changes_roles([&redis_8(), &redis_8()], 3)
}
