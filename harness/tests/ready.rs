//! Tests of the check of readiness on real nodes: `audit`, `plan`, `reshard` and `replace` name the same
//! reasons, and a change asks again before each step.

use std::{fmt, io};

use slotproof::admin::client::Access;
use slotproof::admin::manager::{Console, Progress};
use slotproof::admin::operate::{self, ReplaceOptions};
use slotproof::admin::planner::{MoveOptions, PlanFirst, Strategy};
use slotproof::admin::resp::{Value, info_field};
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::{Output, run};

use crate::support::{LIMIT, done, key_of, redis_8, refused, says, slotproof, tool, valkey};

/// Starts three masters, of which the first has a key in slot 0. A fourth node is a replica of the second.
fn cluster(program: &Program, nodes: usize, more: &[&str]) -> io::Result<Cluster> {
    let cluster =
        Cluster::start(nodes, program, &[&["--repl-diskless-sync-delay", "0"], more].concat(), false)?;
    cluster.form(3)?;
    cluster.nodes[0].ask("SET {06S} value")?;
    if let Some(replica) = cluster.nodes.get(3) {
        replica.ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[1].id()?))?;
        cluster.wait("all know the replica, and it has a link", |c| {
            let is_known = c.all(|node| Ok(node.view()?.iter().any(|seen| seen.flags.contains("slave"))))?;
            Ok(is_known && field(replica, "master_link_status")? == "up")
        })?;
    }
    Ok(cluster)
}

fn field(node: &Node, name: &str) -> io::Result<String> {
    Ok(info_field(&node.ask("INFO")?.text().unwrap_or_default(), name).unwrap_or_default().into())
}

/// Runs the tool. `FROM` and `TO` stand for the first two masters.
fn tool_on(cluster: &Cluster, line: &str) -> io::Result<Output> {
    let line = line.replace("FROM", &cluster.nodes[0].address()).replace("TO", &cluster.nodes[1].address());
    run(&tool().to_string_lossy(), &line.split(' ').collect::<Vec<_>>(), "", LIMIT)
}

const PLAN: &str = "plan FROM reshard --to TO --ranges 0";
const RESHARD: &str = "cluster reshard FROM --to TO --ranges 0 --yes --accept-crashes";
const AUDIT: &str = "audit FROM --timeout 60s";

/// Checks that each command fails with this text, and that the key stays at its source.
#[track_caller]
fn all_name(cluster: &Cluster, lines: &[&str], text: &str) -> io::Result<()> {
    for line in lines {
        let out = tool_on(cluster, line)?;
        assert!(!out.status.success() && out.text().contains(text), "{line}: no {text:?} in {}", out.text());
    }
    cluster.nodes[0].ask("GET {06S}").map(drop)
}

fn refused_writes_are_named(program: &Program) -> io::Result<()> {
    let cluster = cluster(program, 3, &[])?;
    let target = &cluster.nodes[1];
    target.ask("CONFIG SET min-replicas-to-write 1 maxmemory 1")?;
    target.connect()?.ask(&["CONFIG", "SET", "save", "3600 1"])?;
    std::fs::create_dir(target.dir.join("dump.rdb"))?;
    target.ask("BGSAVE")?;
    cluster.wait("the snapshot has failed", |_| Ok(field(target, "rdb_last_bgsave_status")? == "err"))?;
    for line in [AUDIT, PLAN, &format!("{RESHARD} --migration key-by-key")] {
        let out = tool_on(&cluster, line)?;
        for code in ["NOREPLICAS", "OOM", "MISCONF"] {
            let text = format!("{} refuses writes ({code})", target.address());
            assert!(
                !out.status.success() && out.text().contains(&text),
                "{line}: no {code} in {}",
                out.text()
            );
        }
    }
    target.ask("CONFIG SET min-replicas-to-write 0 maxmemory 0 stop-writes-on-bgsave-error no")?;
    assert!(!tool_on(&cluster, AUDIT)?.stdout.contains("refused-writes"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn each_cause_of_refused_writes_is_named() -> io::Result<()> {
    refused_writes_are_named(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn each_cause_of_refused_writes_of_valkey_is_named() -> io::Result<()> {
    refused_writes_are_named(&valkey())
}

fn clients_need_their_users_and_functions(program: &Program) -> io::Result<()> {
    let cluster = cluster(program, 4, &[])?;
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    let load = |node: &Node, result: u8| {
        let code = format!("#!lua name=cart\nredis.register_function('one', function() return {result} end)");
        node.connect()?.ask(&["FUNCTION", "LOAD", "REPLACE", &code])
    };
    source.ask("ACL SETUSER shop on >secret ~* +@all")?;
    for (text, next) in [
        ("lacks these users", "on >other ~* +@read"),
        ("shop lacks a password", ">secret +@all -@write"),
        ("shop may not run", "+@all"),
    ] {
        all_name(&cluster, &[PLAN, RESHARD], text)?;
        target.ask(&format!("ACL SETUSER shop {next}"))?;
    }
    all_name(&cluster, &[AUDIT], "replica-not-ready")?;
    load(source, 1)?;
    for result in [2, 1] {
        all_name(&cluster, &[PLAN, RESHARD], "code for them: cart")?;
        load(target, result)?;
    }
    target.ask("ACL SETUSER default -acl|list")?;
    all_name(&cluster, &[PLAN, RESHARD], "+acl|list")?;
    source.ask("ACL SETUSER monitor on >secret +info")?;
    target.ask("ACL SETUSER default +@all")?;
    tool_on(&cluster, &format!("{RESHARD} --migration key-by-key"))?.success()?;
    assert_eq!(target.ask("FCALL one 1 {06S}")?, Value::Int(1));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_target_needs_the_users_and_functions_of_its_source() -> io::Result<()> {
    clients_need_their_users_and_functions(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_target_of_valkey_needs_the_users_and_functions_of_its_source() -> io::Result<()> {
    clients_need_their_users_and_functions(&valkey())
}

#[test]
#[ignore = "slow"]
fn a_comparison_that_is_denied_stops_a_move() -> io::Result<()> {
    let cluster = cluster(&slotproof(), 3, &[])?;
    let all = |request: &[&str]| cluster.live().try_for_each(|it| it.connect()?.ask(request).map(drop));
    all(&["FUNCTION", "LOAD", "#!lua name=cart\nredis.register_function('one', function() return 1 end)"])?;
    for command in ["acl|list", "command|info", "function|list"] {
        all(&["ACL", "SETUSER", "default", "+@all", &format!("-{command}")])?;
        all_name(&cluster, &[PLAN, RESHARD], &format!("+{command}"))?;
    }
    tool_on(&cluster, &format!("{RESHARD} --accept-risk unchecked"))?.success()?;
    cluster.nodes[1].ask("GET {06S}").map(drop)
}

#[test]
#[ignore = "slow"]
fn a_failed_replica_stops_a_move_only_if_the_target_has_no_other() -> io::Result<()> {
    let mut cluster = cluster(&slotproof(), 4, &["--cluster-node-timeout", "3000"])?;
    cluster.nodes[3].terminate()?;
    cluster.wait("the replica is marked as failed", |c| {
        c.all(|node| {
            Ok(node.view()?.iter().any(|seen| seen.flags.contains("fail") && !seen.flags.contains("fail?")))
        })
    })?;
    all_name(&cluster, &[PLAN, RESHARD], "remove it: slotproof cluster del-node")?;
    let away = "cluster reshard FROM --to FROM --ranges 6000 --yes --accept-crashes";
    all_name(&cluster, &[&format!("{away} --migration atomic")], "does not answer")?;
    says(&tool_on(&cluster, away)?.success()?, &["has failed, and takes no part"]);
    let other = cluster.add(&slotproof())?;
    let (other, master) = (cluster.nodes[other].address(), cluster.nodes[1].id()?);
    tool_on(&cluster, &format!("cluster add-node {other} FROM --master-id {master}"))?.success()?;
    tool_on(&cluster, RESHARD)?.success()?;
    cluster.nodes[1].ask("GET {06S}").map(drop)
}

#[test]
fn a_command_in_use_must_exist_at_the_new_node() -> io::Result<()> {
    let cluster = cluster(&slotproof(), 3, &[])?;
    let other = Cluster::start(1, &slotproof(), &["--rename-command", "GETRANGE", "hidden"], false)?;
    cluster.nodes[0].ask("GETRANGE {06S} 0 1")?;
    let words = ["replace", &cluster.nodes[0].address(), &other.nodes[0].address(), "--accept-crashes"];
    refused(&words, "have used: GETRANGE.");
    other.nodes[0].ask("CONFIG SET min-replicas-to-write 1")?;
    cluster.nodes[0].ask("CONFIG RESETSTAT")?;
    assert!(!refused(&words, "would refuse writes (NOREPLICAS)").text().contains("GETRANGE"));
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_replica_that_has_a_link_and_stands_still_stops_a_move() -> io::Result<()> {
    let cluster = cluster(&redis_8(), 4, &[])?;
    cluster.nodes[3].ask("CLIENT PAUSE 600000 WRITE")?;
    cluster.nodes[1].ask(&format!("SET {} value", key_of(6000, 0)))?;
    all_name(&cluster, &[AUDIT, PLAN], &format!("of {} lags", cluster.nodes[1].address()))
}

#[test]
#[ignore = "slow"]
fn a_paused_target_is_found_although_info_does_not_show_it() -> io::Result<()> {
    let cluster = cluster(&slotproof(), 3, &[])?;
    cluster.nodes[1].ask("CLIENT PAUSE 600000 WRITE")?;
    all_name(&cluster, &[PLAN], "has paused its writes")
}

#[test]
fn an_unfinished_plan_moves_no_slot() -> io::Result<()> {
    let cluster = cluster(&slotproof(), 3, &[])?;
    let line = format!("{RESHARD} --migration key-by-key --plan-time 0s");
    all_name(&cluster, &[&line, &line.replace(" --accept-crashes", "")], "the search was not finished")
}

#[test]
#[ignore = "slow"]
fn a_cluster_without_config_gets_the_hand_over() -> io::Result<()> {
    let cluster = cluster(&slotproof(), 4, &["--appendonly", "yes", "--rename-command", "CONFIG", "hidden"])?;
    cluster.nodes[1].ask("hidden SET min-replicas-to-write 2")?;
    all_name(&cluster, &[PLAN], "refuses writes (NOREPLICAS)")?;
    cluster.nodes[1].ask("hidden SET min-replicas-to-write 1")?;
    cluster.wait("the replica counts", |c| Ok(field(&c.nodes[1], "min_slaves_good_slaves")? == "1"))?;
    says(&tool_on(&cluster, &RESHARD.replace(" --accept-crashes", ""))?.success()?, &["SAFE"]);
    assert_eq!(field(&cluster.nodes[0], "handover_jobs_started")?, "1");
    Ok(())
}

/// A console that changes the cluster once, at a line, a question or a finished slot with this text.
struct At<'a>(&'a str, Option<&'a dyn Fn() -> io::Result<()>>);

impl Console for At<'_> {
    fn say(&mut self, text: fmt::Arguments<'_>) {
        if let Some(change) = self.1.take_if(|_| text.to_string().contains(self.0)) {
            change().expect("the cluster is changed");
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

/// Moves 100 slots to the second master, and returns the error.
fn stopped_move(cluster: &Cluster, strategy: Strategy, mut console: At<'_>) -> String {
    let mut options = MoveOptions::default();
    (options.plan_first, options.plan_time) = (PlanFirst::WithoutFaults, LIMIT);
    options.strategy = strategy;
    let [from, to] = [0, 1].map(|n| cluster.nodes[n].address());
    let moved = operate::move_slots(
        &mut console,
        &from,
        &Access::default(),
        (&Vec::from_iter(0..100), &to),
        &options,
    );
    assert!(console.1.is_none(), "{moved:?}");
    moved.expect_err("it stops").to_string()
}

#[test]
#[ignore = "slow"]
fn a_move_asks_again_after_its_plan_and_after_each_group() -> io::Result<()> {
    let cluster = cluster(&slotproof(), 3, &[])?;
    let add_user = || cluster.nodes[0].ask("ACL SETUSER late on >secret ~* +get").map(drop);
    for (strategy, at, moved) in [
        (Strategy::Atomic, "proceed", 0),
        (Strategy::KeyByKey, "proceed", 0),
        (Strategy::KeyByKey, "done: true", 1),
    ] {
        let error = stopped_move(&cluster, strategy, At(at, Some(&add_user)));
        assert!(error.contains("lacks these users"), "{error}");
        assert_eq!(cluster.nodes[1].ask("DBSIZE")?, Value::Int(moved));
        cluster.nodes[0].ask(&format!("GET {}", key_of(99, 0)))?;
        cluster.nodes[0].ask("ACL DELUSER late")?;
    }
    done(&["check", &cluster.nodes[0].address()]).map(drop)
}

#[test]
#[ignore = "slow"]
fn a_replica_whose_process_is_stopped_after_the_plan_stops_the_move() -> io::Result<()> {
    let cluster = cluster(&slotproof(), 4, &["--cluster-node-timeout", "5000"])?;
    let error =
        stopped_move(&cluster, Strategy::KeyByKey, At("done: true", Some(&|| cluster.nodes[3].pause())));
    assert!(error.contains(&format!("of {} does not answer", cluster.nodes[1].address())), "{error}");
    cluster.nodes[0].ask(&format!("GET {}", key_of(99, 0))).map(drop)
}

/// The source keeps its sets as arrays of integers, and the target as tables, which take many times as much.
fn with_keys_that_grow(program: &Program) -> io::Result<Cluster> {
    let cluster = cluster(program, 3, &[])?;
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    let script = "for n = 1, 400 do redis.call('SADD', '{06S}1', n) end \
                  for k = 2, 1000 do redis.call('COPY', '{06S}1', '{06S}' .. k) end";
    source.connect()?.ask(&["EVAL", script, "1", "{06S}"])?;
    let limit = field(target, "used_memory")?.parse::<u64>().map_err(io::Error::other)? + 3_000_000;
    target.ask(&format!(
        "CONFIG SET set-max-intset-entries 0 maxmemory-policy allkeys-lru maxmemory {limit}"
    ))?;
    Ok(cluster)
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_job_whose_target_evicts_does_not_end_as_a_success() -> io::Result<()> {
    let cluster = with_keys_that_grow(&redis_8())?;
    all_name(&cluster, &[&format!("{RESHARD} --migration atomic")], "set-max-intset-entries differs")?;
    // The sets of the source keep their encoding.
    cluster.nodes[0].ask("CONFIG SET set-max-intset-entries 0")?;
    let out = tool_on(&cluster, &format!("{RESHARD} --migration atomic"))?;
    assert!(!out.status.success() && out.stderr.contains("has reached maxmemory"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn keys_that_grow_at_the_target_stop_the_move_before_it_evicts() -> io::Result<()> {
    let cluster = with_keys_that_grow(&valkey())?;
    let target = &cluster.nodes[1];
    // Such batches stop the move while the other keys would still fit by their size at the source.
    let out = tool_on(&cluster, &format!("{RESHARD} --pipeline 60"))?;
    assert!(out.stderr.contains("further keys may not fit"), "{}", out.text());
    assert!(tool_on(&cluster, "plan FROM fix --yes")?.stderr.contains("would evict keys"));
    says(&tool_on(&cluster, "cluster fix FROM --yes")?.success()?, &["Taking the move back"]);
    let source = &cluster.nodes[0];
    assert_eq!(source.ask("DBSIZE")?, Value::Int(1001));
    // Now the target has no key that shows the size.
    target.ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", source.id()?))?;
    source.ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
    let out = tool_on(&cluster, "cluster fix FROM --yes")?;
    assert!(out.stderr.contains("further keys may not fit"), "{}", out.text());
    assert_eq!(field(target, "evicted_keys")?, "0");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_replacement_measures_the_new_node_before_the_failover() -> io::Result<()> {
    let cluster = cluster(&slotproof(), 4, &[])?;
    let (old, new) = (&cluster.nodes[1], &cluster.nodes[3]);
    let mut options = ReplaceOptions::default();
    (options.plan.plan_first, options.plan.plan_time) = (PlanFirst::WithoutFaults, LIMIT);
    let shrink = || new.ask("CONFIG SET maxmemory-policy allkeys-lru maxmemory 1").map(drop);
    let mut console = At("The data is equal", Some(&shrink));
    let replaced =
        operate::replace(&mut console, &old.address(), &new.address(), &Access::default(), &options);
    let error = replaced.expect_err("it stops").to_string();
    assert!(error.contains("It would evict keys") && error.contains("keeps its place"), "{error}");
    assert_eq!(field(old, "role")?, "master");
    Ok(())
}

/// A new node with the greatest name makes its master take a new epoch at each collision.
#[test]
#[ignore = "needs Redis 8.8"]
fn the_plan_of_a_replacement_ends_whatever_name_the_new_node_has() -> io::Result<()> {
    let mut cluster = cluster(&redis_8(), 3, &[])?;
    let new = cluster.add(&slotproof())?;
    let new = &mut cluster.nodes[new];
    let (id, file) = (new.id()?, new.dir.join("nodes.conf"));
    new.terminate()?;
    std::fs::write(&file, std::fs::read_to_string(&file)?.replace(&id, &"f".repeat(40)))?;
    new.restart()?;
    let line = format!("plan FROM replace {} --crashes 0 --max-time 9m", new.address());
    tool_on(&cluster, &line)?.success().map(drop)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_few_keys_move_to_a_nearly_full_cache() -> io::Result<()> {
    let cluster = cluster(&valkey(), 3, &["--latency-tracking", "no"])?;
    let target = &cluster.nodes[1];
    (0..30).try_for_each(|n| cluster.nodes[0].ask(&format!("SET {{06S}}{n} value")).map(drop))?;
    target.ask(&format!("SETRANGE {} 120000000 x", key_of(6000, 0)))?;
    let limit = field(target, "used_memory")?.parse::<u64>().map_err(io::Error::other)? + 1_000_000;
    target.ask(&format!("CONFIG SET maxmemory-policy allkeys-lru maxmemory {limit}"))?;
    tool_on(&cluster, &format!("{RESHARD} --pipeline 10"))?.success()?;
    assert_eq!(target.ask("DBSIZE")?, Value::Int(32));
    Ok(())
}

const CHECK: &str = "cluster check FROM";

/// Stops a node, changes its `nodes.conf`, and starts it again.
fn restart_with(node: &mut Node, change: impl Fn(&str) -> String) -> io::Result<()> {
    let file = node.dir.join("nodes.conf");
    node.kill();
    let lines = Vec::from_iter(std::fs::read_to_string(&file)?.lines().map(change));
    std::fs::write(&file, lines.join("\n") + "\n")?;
    node.restart()
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_slot_that_is_open_only_at_a_replica_is_found_and_closed() -> io::Result<()> {
    let mut cluster = cluster(&valkey(), 4, &[])?;
    let mark = format!(" [6000->-{}]", cluster.nodes[0].id()?);
    restart_with(&mut cluster.nodes[3], |line| {
        line.to_string() + if line.contains("myself") { &mark } else { "" }
    })?;
    cluster.wait("the replica has a link", |c| Ok(field(&c.nodes[3], "master_link_status")? == "up"))?;
    all_name(&cluster, &[CHECK, "plan FROM fix"], "slot 6000 is open at the replica")?;
    tool_on(&cluster, "cluster fix FROM --yes")?.success()?;
    tool_on(&cluster, CHECK)?.success().map(drop)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_replica_that_cannot_log_in_and_then_has_the_last_copy_is_named() -> io::Result<()> {
    let mut cluster = cluster(&valkey(), 4, &["--cluster-replica-no-failover", "yes"])?;
    let [_, master, _, replica] = &cluster.nodes[..] else { unreachable!("there are four nodes") };
    master.ask(&format!("SET {} value", key_of(6000, 0)))?;
    cluster.wait("the replica has the key", |_| Ok(replica.ask("DBSIZE")? == Value::Int(1)))?;
    replica.ask("CONFIG SET masterauth secret")?;
    says(&tool_on(&cluster, CHECK)?.success()?, &["cannot connect again", "has no password"]);
    replica.ask("CONFIG SET masteruser copier")?;
    replica.ask("CLIENT KILL TYPE master")?;
    all_name(&cluster, &[CHECK], "does not accept the masterauth")?;
    master.ask("ACL SETUSER copier on >secret +ping")?;
    all_name(&cluster, &[CHECK], "lacks +psync")?;
    let directory = cluster.dir().display().to_string();
    tool_on(&cluster, &format!("cluster backup FROM {directory}/whole"))?.success()?;
    cluster.nodes[1].kill();
    cluster.nodes[1].restart()?;
    cluster.wait_settled()?;
    let backup = format!("cluster backup FROM {directory}/partial");
    all_name(&cluster, &[CHECK, AUDIT, &backup], "may hold the last copy of its 1 key")
}

#[test]
#[ignore = "slow"]
fn a_forgotten_node_that_copies_a_master_is_named_and_stops_no_move() -> io::Result<()> {
    let mut cluster = cluster(&slotproof(), 4, &[])?;
    let id = cluster.nodes[3].id()?;
    cluster.nodes[3].terminate()?;
    cluster.live().try_for_each(|node| node.ask(&format!("CLUSTER FORGET {id}")).map(drop))?;
    cluster.nodes[3].restart()?;
    cluster.wait("the node has a link", |c| Ok(field(&c.nodes[3], "master_link_status")? == "up"))?;
    all_name(&cluster, &[AUDIT, &format!("{PLAN} --migration atomic")], &id)?;
    says(&tool_on(&cluster, RESHARD)?.success()?, &["key by key", &id]);
    cluster.nodes[1].ask("GET {06S}").map(drop)
}

#[test]
#[ignore = "slow"]
fn a_node_that_is_alone_is_not_advised_to_take_all_slots() -> io::Result<()> {
    let cluster = Cluster::start(2, &slotproof(), &[], false)?;
    for line in [AUDIT, CHECK] {
        let text = tool_on(&cluster, line)?.text();
        assert!(text.contains("cluster add-node") && !text.contains("cluster fix"), "{text}");
    }
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_user_without_dump_gets_a_job_only_by_choice() -> io::Result<()> {
    let cluster = cluster(&redis_8(), 4, &[])?;
    cluster.live().try_for_each(|node| node.ask("ACL SETUSER default -dump").map(drop))?;
    all_name(&cluster, &[RESHARD], "dump")?;
    tool_on(&cluster, &format!("{RESHARD} --migration atomic"))?.success()?;
    cluster.nodes[1].ask("GET {06S}").map(drop)
}
