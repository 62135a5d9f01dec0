//! What each command that changes a cluster promises: one run at a time, no last copy destroyed, and
//! success only with an unbroken history.

mod harmless;

use std::ops::ControlFlow;
use std::{fmt, io};

use slotproof::admin::Result;
use slotproof::admin::client::Access;
use slotproof::admin::manager::{Console, Move, Progress, Rebalance, Way, is_doubt};
use slotproof::admin::operate::{FixOptions, del_node, failover, fix, move_slots, rebalance};
use slotproof::admin::planner::{MoveOptions, PlanFirst};
use slotproof::admin::reshard::{MoveStep, Operator};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program, wait_for};
use slotproof::lab::tools::run;

use crate::support::{LIMIT, done, key_of, operate, redis_8, refused, says, slotproof, tool, valkey};

/// A console that does something when a line first has this text.
pub(crate) struct At<F>(pub(crate) &'static str, pub(crate) Option<F>);

impl<F: FnOnce() -> io::Result<()>> Console for At<F> {
    fn say(&mut self, text: fmt::Arguments<'_>) {
        if let Some(act) = self.1.take_if(|_| text.to_string().contains(self.0)) {
            act().expect("the event happens");
        }
    }

    fn ask(&mut self, question: &str) -> io::Result<String> {
        self.say(format_args!("{question}"));
        Ok("yes".into())
    }

    fn progress(&mut self, at: &Progress<'_>) {
        self.say(format_args!("done: {}", at.done));
    }

    fn stopped(&mut self) -> bool {
        false
    }
}

fn has_key(node: &Node) -> io::Result<bool> {
    Ok(node.ask("DBSIZE")? == Value::Int(1))
}

/// Returns three masters and a replica of the first one, which has one key, and their addresses.
fn with_replica(program: &Program) -> io::Result<(Cluster, [String; 4])> {
    let options = ["--repl-diskless-sync-delay", "0", "--cluster-replica-no-failover", "yes"];
    let cluster = Cluster::start(4, program, &options, false)?;
    cluster.form_up_to(&[1, 8000, 16384])?;
    cluster.nodes[0].ask(&format!("SET {} kept", key_of(0, 0)))?;
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    cluster.wait("all know the replica, and it has the key", |c| {
        Ok(has_key(&c.nodes[3])? && c.all(|n| Ok(n.view()?.iter().any(|it| it.flags.contains("slave"))))?)
    })?;
    let addresses = [0, 1, 2, 3].map(|n| cluster.nodes[n].address());
    Ok((cluster, addresses))
}

fn move_slot(console: &mut dyn Console, slot: u16, to: &str) -> Result<()> {
    let options = MoveOptions { plan_first: PlanFirst::Nothing, ..MoveOptions::default() };
    move_slots(console, to, &Access::default(), (&[slot], to), &options)
}

fn claims(node: &Node) -> io::Result<Value> {
    let Value::Array(mut pair) = node.ask("PUBSUB NUMSUB slotproof:claim")? else { panic!("no pair") };
    Ok(pair.remove(1))
}

#[test]
#[ignore = "slow"]
fn a_run_holds_its_shards_until_its_end() -> io::Result<()> {
    let (cluster, [_, _, third, replica]) = with_replica(&slotproof())?;
    let meanwhile = || {
        cluster.nodes[2].ask("CLIENT KILL TYPE pubsub")?;
        wait_for("the claim is back", || Ok(claims(&cluster.nodes[2])? == Value::Int(1)))?;
        refused(&["fix", &third], "another run of slotproof is changing the shard");
        // Another shard is free, and a failover without a loss is no break.
        done(&["failover", &replica]).map(drop)
    };
    let mut console = At("done: true", Some(meanwhile));
    move_slot(&mut console, 1, &third)?;
    assert!(console.1.is_none());
    cluster.wait("the claims have ended", |c| c.all(|node| Ok(claims(node)? == Value::Int(0))))
}

#[test]
fn a_second_run_waits_for_the_first() -> io::Result<()> {
    let (cluster, [.., replica]) = with_replica(&slotproof())?;
    let mut rival = cluster.nodes[0].connect()?;
    rival.ask(&["SUBSCRIBE", "slotproof:claim"])?;
    let mut console = At("Another run is changing", Some(|| rival.ask(&["UNSUBSCRIBE"]).map(drop)));
    failover(&mut console, &replica, Way::Agreed, &Access::default(), &Default::default())?;
    assert!(console.1.is_none());
    Ok(())
}

#[test]
fn a_replica_keeps_its_keys_if_its_master_fails_before_the_reset() -> io::Result<()> {
    let (mut cluster, [master, entry, _, replica]) = with_replica(&slotproof())?;
    let mut console = At("CLUSTER RESET", Some(|| cluster.nodes[0].terminate().map(drop)));
    let error = del_node(&mut console, &entry, &replica, &Access::default(), &Default::default())
        .unwrap_err()
        .to_string();
    assert!(error.contains(&format!("{master} has stopped answering")), "{error}");
    assert!(error.contains(&format!("{replica} has a copy with 1 key")), "{error}");
    assert!(has_key(&cluster.nodes[3])?);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_replica_that_is_promoted_meanwhile_is_not_forgotten() -> io::Result<()> {
    let (cluster, [_, entry, _, replica]) = with_replica(&slotproof())?;
    let mut console = At("CLUSTER FORGET", Some(|| cluster.nodes[3].fail_over()));
    let error =
        del_node(&mut console, &entry, &replica, &Access::default(), &Default::default()).unwrap_err();
    assert!(error.to_string().contains("has become a master"), "{error}");
    assert!(cluster.all(|node| Ok(node.view()?.len() == 4))?);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_command_audits_the_state_that_it_would_make() -> io::Result<()> {
    let (mut cluster, [master, entry, _, replica]) = with_replica(&slotproof())?;
    let plan = run(&tool().to_string_lossy(), &["plan", "del-node", &entry, &replica], "", LIMIT)?;
    says(&plan, &["NOT SAFE", &format!("{master} fails permanently")]);
    cluster.nodes[0].ask("ACL SETUSER app on >secret ~* +@all")?;
    refused(&["failover", &replica], "lacks these users");
    cluster.nodes[0].ask("CONFIG SET min-replicas-to-write 1 min-replicas-max-lag 600")?;
    refused(&["del-node", &entry, &replica], "would refuse writes");
    cluster.nodes[0].ask("CONFIG SET min-replicas-to-write 0")?;
    let new = cluster.add(&slotproof())?;
    cluster.nodes[new].ask("CONFIG SET masteruser app masterauth wrong")?;
    refused(
        &["add-node", &cluster.nodes[new].address(), &entry, "--master-id", &master],
        "would get no data",
    );
    // A killed del-node leaves a replica that only its master's link shows.
    let id = cluster.nodes[3].id()?;
    cluster.nodes[..3].iter().try_for_each(|node| node.ask(&format!("CLUSTER FORGET {id}")).map(drop))?;
    says(&done(&["del-node", &entry, &id])?, &[&format!("{master} has no replica")]);
    assert!(!has_key(&cluster.nodes[3])?);
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn the_replica_of_a_restarted_master_is_spared_and_can_take_over() -> io::Result<()> {
    let (mut cluster, [_, entry, _, replica]) = with_replica(&valkey())?;
    let restart = || {
        cluster.nodes[0].set("repl-diskless-sync-delay", "3600")?;
        cluster.nodes[0].kill();
        cluster.nodes[0].restart()?;
        cluster.wait_settled()
    };
    let wanted = Rebalance { weights: Vec::new(), use_empty_masters: false, threshold: 1e9, simulate: false };
    let mut console = At("No rebalancing needed", Some(restart));
    let error =
        rebalance(&mut console, &entry, &Access::default(), &wanted, &Default::default()).unwrap_err();
    assert!(
        is_doubt(&error) && error.to_string().contains("has restarted. The 1 slot [0] may lack"),
        "{error}"
    );
    refused(&["del-node", &entry, &replica], "may have the only copy");
    refused(&["failover", &replica], "may have the only copy");
    refused(&["reshard", &entry, "--ranges", "0", "--to", &entry, "--no-plan"], "may have the only copy");
    assert_eq!(operate(&["fix", &entry], "")?.status.code(), Some(3));
    let plan = run(&tool().to_string_lossy(), &["plan", "fix", &entry], "", LIMIT)?;
    says(&plan, &["may hold the last copy of its 1 key"]);
    assert_eq!(plan.status.code(), Some(1));
    done(&["failover", &replica, "--takeover"])?;
    wait_for("the master has the key again", || has_key(&cluster.nodes[0]))
}

fn write_to_database_1(node: &Node, key: &str) -> io::Result<()> {
    let mut client = node.connect()?;
    client.ask(&["SELECT", "1"])?;
    client.ask(&["SET", key, "kept"]).map(drop)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_move_takes_along_a_database_that_a_client_begins_to_use() -> io::Result<()> {
    // The write comes while another slot is open, or just before the source sends new keys to the target.
    for (slot, moment) in [(0, MoveStep::Migrating), (1, MoveStep::Importing)] {
        let cluster = Cluster::start(3, &valkey(), &["--cluster-databases", "2"], false)?;
        cluster.form(3)?;
        let (source, key) = (&cluster.nodes[0], key_of(1, 0));
        let mut observer = |it: &Move, step| {
            if (it.slot, &step) == (slot, &moment) {
                write_to_database_1(source, &key).expect("the source serves the key");
            }
            ControlFlow::Continue(())
        };
        let mut operator = Operator::connect(&source.address(), &Access::default())?;
        let to = cluster.nodes[1].id()?.parse().expect("a name");
        operator.bring(&[0], None, to, &mut observer)?;
        assert_eq!(operator.bring(&[1], None, to, &mut observer)?.keys, 1);
        let mut client = cluster.nodes[1].connect()?;
        client.ask(&["SELECT", "1"])?;
        assert_eq!(client.ask(&["GET", &key])?.text().as_deref(), Some("kept"));
        assert!(operator.open_slots()?.is_empty());
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_node_with_keys_in_another_database_is_not_added() -> io::Result<()> {
    let mut cluster = Cluster::start(3, &valkey(), &["--cluster-databases", "2"], false)?;
    cluster.form(3)?;
    let new = cluster.add(&valkey())?;
    let (entry, new) = (cluster.nodes[0].address(), &cluster.nodes[new]);
    new.ask("CLUSTER ADDSLOTSRANGE 0 16383")?;
    wait_for("it takes a key", || Ok(write_to_database_1(new, "k").is_ok()))?;
    new.ask("CLUSTER DELSLOTSRANGE 0 16383")?;
    refused(&["add-node", &new.address(), &entry], "is not empty");
    Ok(())
}

/// The servers keep the moved keys at a source that follows its target, until it has synchronised.
#[test]
#[ignore = "needs Redis 8.8 and Valkey 9.1"]
fn a_shard_leaves_directly_after_its_last_slot() -> io::Result<()> {
    for program in [valkey(), redis_8(), slotproof()] {
        let (cluster, [master, entry, _, replica]) = with_replica(&program)?;
        cluster.nodes[1].ask("CONFIG SET repl-diskless-sync-delay 5")?;
        cluster.wait("the target no longer looks as if it had just restarted", |c| {
            let info = c.nodes[1].ask("INFO server")?.text().unwrap_or_default();
            Ok(info.lines().find_map(|it| it.strip_prefix("uptime_in_seconds:")?.parse().ok()) > Some(3))
        })?;
        done(&[
            "reshard",
            &entry,
            "--ranges",
            "0",
            "--to",
            &entry,
            "--migration",
            "atomic",
            "--no-plan",
            "--yes",
        ])?;
        done(&["del-node", &entry, &replica])?;
        done(&["del-node", &entry, &master])?;
        assert!(has_key(&cluster.nodes[1])?);
    }
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0 and Valkey 9.1"]
fn the_slots_of_a_forgotten_master_that_runs_are_not_given_away() -> io::Result<()> {
    for program in [valkey(), Program::Redis, slotproof()] {
        let cluster = Cluster::start(3, &program, &[], false)?;
        cluster.form(3)?;
        cluster.nodes[0].ask(&format!("SET {} kept", key_of(0, 0)))?;
        let forget = format!("CLUSTER FORGET {}", cluster.nodes[0].id()?);
        cluster.nodes[1..].iter().try_for_each(|node| node.ask(&forget).map(drop))?;
        refused(&["fix", &cluster.nodes[1].address(), "--yes"], "It may be a forgotten master");
        assert!(has_key(&cluster.nodes[0])?);
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_slots_of_a_forgotten_master_that_is_down_need_consent() -> io::Result<()> {
    let mut cluster = Cluster::start(3, &slotproof(), &[], false)?;
    cluster.form(3)?;
    for slot in (6000..10900).step_by(50) {
        cluster.nodes[1].ask(&format!("SET {} 1", key_of(slot, 0)))?;
    }
    let forget = format!("CLUSTER FORGET {}", cluster.nodes[0].id()?);
    cluster.nodes[0].kill();
    cluster.nodes[1..].iter().try_for_each(|node| node.ask(&forget).map(drop))?;
    let fix = ["fix", &cluster.nodes[1].address(), "--yes", "--fix-with-unreachable-masters"];
    refused(&fix[..3], "a shard seems to be missing");
    done(&fix).map(drop)
}

/// The other masters have no keys, so no gap shows that a shard is missing.
#[test]
#[ignore = "slow"]
fn empty_slots_are_assigned_only_with_consent() -> io::Result<()> {
    for is_planned in [false, true] {
        let mut cluster = Cluster::start(3, &slotproof(), &[], false)?;
        cluster.form(3)?;
        let (forget, entry) =
            (format!("CLUSTER FORGET {}", cluster.nodes[0].id()?), cluster.nodes[1].address());
        cluster.nodes[0].kill();
        cluster.nodes[1..].iter().try_for_each(|node| node.ask(&forget).map(drop))?;
        let command = if is_planned { ["plan", &entry, "fix"] } else { ["cluster", "fix", &entry] };
        let fix = |options: &[&str]| run(&tool().to_string_lossy(), &[&command, options].concat(), "", LIMIT);
        let out = fix(&["--yes"])?;
        assert!(!out.status.success() && out.stderr.contains("add --accept-empty-slots"), "{}", out.text());
        fix(&["--yes", "--accept-empty-slots"])?.success()?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_check_that_is_refused_denies_success() -> io::Result<()> {
    let cluster = Cluster::start(2, &slotproof(), &[], false)?;
    let (master, [entry, new]) = (&cluster.nodes[0], [0, 1].map(|n| cluster.nodes[n].address()));
    master.ask("CLUSTER ADDSLOTSRANGE 0 16383")?;
    cluster.wait("the master serves", |_| Ok(master.ask("SET key 1").is_ok()))?;
    master.ask("ACL SETUSER default -dbsize")?;
    crate::support::in_doubt(&["fix", &entry, "--yes"], "refused-request")?;
    master.ask("ACL SETUSER default +dbsize -info")?;
    crate::support::in_doubt(&["add-node", &new, &entry], "grant +info").map(drop)
}

#[test]
#[ignore = "slow"]
fn users_that_cannot_be_compared_deny_success() -> io::Result<()> {
    let (cluster, [_, entry, _, replica]) = with_replica(&slotproof())?;
    cluster.live().try_for_each(|node| node.ask("ACL SETUSER default -acl|list").map(drop))?;
    crate::support::in_doubt(&["fix", &entry, "--yes"], "+acl|list")?;
    crate::support::in_doubt(&["failover", &replica], "+acl|list").map(drop)
}

#[test]
#[ignore = "slow"]
fn a_write_while_a_move_is_taken_back_denies_success() -> io::Result<()> {
    /// Deletes a key whenever keys have moved.
    struct Deleting<'a>(&'a Node);

    impl Console for Deleting<'_> {
        fn say(&mut self, _: fmt::Arguments<'_>) {}

        fn ask(&mut self, _: &str) -> io::Result<String> {
            Ok("yes".into())
        }

        fn progress(&mut self, _: &Progress<'_>) {
            self.0.connect().and_then(|mut it| it.call(&["DEL", &key_of(1, 1)])).expect("a reply");
        }

        fn stopped(&mut self) -> bool {
            false
        }
    }

    let (cluster, [entry, ..]) = with_replica(&slotproof())?;
    let (source, target) = (&cluster.nodes[1], &cluster.nodes[2]);
    source.ask(&format!("SET {} moved", key_of(1, 0)))?;
    target.ask(&format!("CLUSTER SETSLOT 1 IMPORTING {}", source.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT 1 MIGRATING {}", target.id()?))?;
    source.ask(&format!("MIGRATE 127.0.0.1 {} {} 0 60000", target.port, key_of(1, 0)))?;
    let mut options = FixOptions::default();
    options.take_back = true;
    let error =
        fix(&mut Deleting(source), &entry, &Access::default(), &options, &Default::default()).unwrap_err();
    assert!(is_doubt(&error) && error.to_string().contains("Slot 1 may lack deletions"), "{error}");
    assert!(has_key(source)?);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_node_of_another_cluster_is_refused_without_a_false_alarm_or_harmful_advice() -> io::Result<()> {
    let mut cluster = Cluster::start(3, &slotproof(), &[], false)?;
    cluster.form(3)?;
    let new = cluster.add(&slotproof())?;
    let (entry, node) = (cluster.nodes[0].address(), cluster.nodes[new].address());
    let swapped =
        refused(&["add-node", &entry, &node], &format!("slotproof cluster add-node {node} {entry}"));
    assert!(!swapped.text().contains("fix"), "{}", swapped.text());

    // The node shares the history of the master, and then claims its slots alone.
    done(&["add-node", &node, &entry, "--master-id", &entry])?;
    let is_linked = |it: &str| it.contains("master_link_status:up");
    wait_for("it is linked", || {
        Ok(cluster.nodes[new].ask("INFO replication")?.text().is_some_and(|it| is_linked(&it)))
    })?;
    done(&["del-node", &entry, &node])?;
    cluster.nodes[new].ask("CLUSTER ADDSLOTSRANGE 0 16383")?;
    let foreign = refused(&["add-node", &node, &entry], "is not empty");
    assert!(!foreign.text().contains("may lack"), "{}", foreign.text());
    Ok(())
}
