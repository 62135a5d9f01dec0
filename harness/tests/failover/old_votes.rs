//! Redis keeps the votes of its last election (`docs/findings/old-votes`).

use std::{fmt, io};

use slotproof::admin::client::Access;
use slotproof::admin::manager::{Console, Progress, Way};
use slotproof::admin::operate::failover;
use slotproof::lab::cluster::{Cluster, Node, Program, wait_for};
use slotproof::lab::tools::run;

use super::{an_operator_changes_roles, created, replicas_have_data, role};
use crate::support::{
    LIMIT, PLAN_LIMIT, operate, redis_8, refused, slotproof, tool, valkey, with_rules_of_redis,
};

const MASTER: usize = 0;
const REPLICA: usize = 3;
const CONDITION: &str = "if no election has begun at";

/// An operator who stops each wait.
pub(super) struct Impatient;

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

/// An operator who sends these requests to a node as soon as the tool waits.
pub(super) struct Meanwhile<'a>(pub(super) &'a Node, pub(super) &'a [&'a str]);

impl Console for Meanwhile<'_> {
    fn say(&mut self, text: fmt::Arguments<'_>) {
        // The nodes may not have noticed the end of the previous command yet.
        if text.to_string().contains("Another run") {
            return;
        }
        for request in std::mem::take(&mut self.1) {
            self.0.ask(request).expect("the node answers");
        }
    }

    fn ask(&mut self, question: &str) -> io::Result<String> {
        unreachable!("{question}")
    }

    fn progress(&mut self, _: &Progress<'_>) {}

    fn stopped(&mut self) -> bool {
        false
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
    let words = ["plan", &entry, "failover", "--crashes", "0", "--max-time", PLAN_LIMIT, "--json"];
    let out = run(&tool().to_string_lossy(), &words, "", LIMIT)?.success()?;
    let plan: serde_json::Value = serde_json::from_str(&out.stdout)?;
    Ok(plan["verdict"].as_str().expect("a verdict").into())
}

/// Returns a cluster in which the votes for the first replica will last longer than any test.
fn without_elections(program: &Program) -> io::Result<Cluster> {
    let mut cluster = created([program, program])?;
    cluster.wait("all replicas have their data", replicas_have_data)?;
    cluster.nodes[REPLICA].set("cluster-node-timeout", "3600000")?;
    cluster.wait_settled()?;
    assert!(!verdict(&cluster)?.contains(CONDITION));
    Ok(cluster)
}

/// Returns a cluster whose replica has won an election, and has been replaced again.
fn there_and_back(program: &Program) -> io::Result<Cluster> {
    let cluster = without_elections(program)?;
    promote(&cluster, REPLICA, MASTER)?;
    promote(&cluster, MASTER, REPLICA)?;
    Ok(cluster)
}

fn the_plan_and_the_command_expect_old_votes(cluster: &Cluster) -> io::Result<()> {
    let (replica, verdict) = (&cluster.nodes[REPLICA], verdict(cluster)?);
    assert!(verdict.contains(&format!("{CONDITION} {}", replica.address())), "{verdict}");
    let error =
        failover(&mut Impatient, &replica.address(), Way::Agreed, &Access::default(), &Default::default())
            .unwrap_err();
    assert_eq!(error.to_string(), "stopped: the failover has not begun");
    assert_eq!(role(replica)?.as_deref(), Some("slave"));
    Ok(())
}

fn old_votes_are_not_used(program: &Program) -> io::Result<()> {
    let cluster = there_and_back(program)?;
    let replica = &cluster.nodes[REPLICA];
    the_plan_and_the_command_expect_old_votes(&cluster)?;
    replica.ask("ACL SETUSER default -config")?;
    refused(&["failover", &replica.address()], "its node timeout is not known");
    refused(&["failover", &replica.address(), "--force"], "they may promote it only for a moment");
    Ok(())
}

fn nothing_waits(program: &Program) -> io::Result<()> {
    let cluster = there_and_back(program)?;
    assert!(!verdict(&cluster)?.contains(CONDITION));
    let entry = cluster.nodes[REPLICA].address();
    Ok(failover(&mut Impatient, &entry, Way::Agreed, &Access::default(), &Default::default())?)
}

#[test]
#[ignore = "slow"]
fn a_node_with_the_rules_of_redis_is_not_promoted_by_old_votes() -> io::Result<()> {
    old_votes_are_not_used(&with_rules_of_redis())
}

#[test]
#[ignore = "long: 15 s, needs redis-server 7.0 and Redis 8.8"]
fn redis_is_not_promoted_by_old_votes() -> io::Result<()> {
    [Program::Redis, redis_8()].iter().try_for_each(old_votes_are_not_used)
}

/// The votes of such an election could still come. Nothing but the counter of requests shows it.
#[test]
#[ignore = "needs Redis 8.8"]
fn an_election_that_was_not_won_counts_and_a_new_one_ends_the_wait() -> io::Result<()> {
    let cluster = without_elections(&redis_8())?;
    let replica = &cluster.nodes[REPLICA];
    // Messages of type 6 are votes.
    replica.ask("DEBUG DROP-CLUSTER-PACKET-FILTER 6")?;
    let out = refused(&["failover", &replica.address()], "did not become a master");
    assert!(!out.text().contains("once more"), "{}", out.text());
    the_plan_and_the_command_expect_old_votes(&cluster)?;
    let mut rival = Meanwhile(replica, &["CONFIG SET cluster-node-timeout 1000", "CLUSTER FAILOVER FORCE"]);
    let error =
        failover(&mut rival, &replica.address(), Way::Agreed, &Access::default(), &Default::default())
            .unwrap_err();
    assert!(error.to_string().contains("has begun an election meanwhile"), "{error}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_longer_node_timeout_ends_the_wait() -> io::Result<()> {
    let cluster = there_and_back(&with_rules_of_redis())?;
    let replica = &cluster.nodes[REPLICA];
    replica.ask("CONFIG SET cluster-node-timeout 2000")?;
    let mut console = Meanwhile(replica, &["CONFIG SET cluster-node-timeout 3600000"]);
    let error =
        failover(&mut console, &replica.address(), Way::Agreed, &Access::default(), &Default::default())
            .unwrap_err();
    assert!(error.to_string().contains("has got a longer node timeout"), "{error}");
    assert_eq!(role(replica)?.as_deref(), Some("slave"));
    Ok(())
}

#[test]
#[ignore = "long: 20 s, needs Valkey 9.1"]
fn servers_without_old_votes_do_not_wait() -> io::Result<()> {
    [slotproof(), valkey()].iter().try_for_each(nothing_waits)
}

#[test]
#[ignore = "needs Redis 8.8"]
fn the_wait_ends_with_a_new_election() -> io::Result<()> {
    an_operator_changes_roles([&redis_8(), &redis_8()], 3)
}
