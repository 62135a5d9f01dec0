//! The guarded move when servers close its connections, with and without a restart.

use super::*;

/// Moves slot 0, and calls `strike` after each step.
fn move_with(
    stage: &mut Stage,
    mut strike: impl FnMut(&mut Cluster, MoveStep) -> io::Result<()>,
) -> io::Result<()> {
    let target = &stage.0.nodes[TARGET];
    let mut operator = Operator::connect(&target.address(), &Access::default())?;
    let to = target.id()?.parse().expect("an id");
    let mut observer = |_: &Move, step| {
        strike(&mut stage.0, step).expect("the fault");
        ControlFlow::Continue(())
    };
    Ok(operator.bring(&[0], None, to, &mut observer).map(drop)?)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn closed_connections_leave_no_node_out_of_a_barrier() -> io::Result<()> {
    let mut stage = Stage::new(&valkey(), TARGET)?;
    move_with(&mut stage, |cluster, step| match step {
        MoveStep::Waiting => Ok(()),
        _ => cluster.live().try_for_each(|node| {
            node.ask("CONFIG RESETSTAT")?;
            node.ask("CLIENT KILL TYPE normal").map(drop)
        }),
    })?;
    assert!(stage.0.all(|it| shows(it, "INFO commandstats", "cmdstat_publish:"))?);
    stage.has_all_keys(TARGET)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_barrier_stops_waiting_for_a_node_that_is_forgotten_meanwhile() -> io::Result<()> {
    const THIRD: usize = 2;
    let mut stage = Stage::new(&Program::Redis, THIRD)?;
    let forget = format!("CLUSTER FORGET {}", stage.0.nodes[REPLICA].id()?);
    stage.0.nodes[SOURCE].ask(&forget)?;
    let mut knowing = vec![TARGET, THIRD];
    move_with(&mut stage, |cluster, step| match step {
        MoveStep::Waiting => knowing.drain(..).try_for_each(|n| cluster.nodes[n].ask(&forget).map(drop)),
        _ if knowing.is_empty() => Ok(()),
        _ => Err(io::Error::other("the barrier has not waited")),
    })?;
    stage.has_all_keys(TARGET)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn no_slot_opens_until_a_silent_node_is_marked_as_failed() -> io::Result<()> {
    const THIRD: usize = 2;
    let mut stage = Stage::new(&Program::Redis, THIRD)?;
    let timeout = |c: &Cluster, ms: u32| {
        c.live().try_for_each(|it| it.ask(&format!("CONFIG SET cluster-node-timeout {ms}")).map(drop))
    };
    timeout(&stage.0, 600_000)?;
    stage.0.nodes[REPLICA].kill();
    let mut has_waited = false;
    move_with(&mut stage, |cluster, step| match step {
        MoveStep::Waiting if !std::mem::replace(&mut has_waited, true) => timeout(cluster, 1500),
        MoveStep::Importing if cluster.all(|it| Ok(!shows(it, "CLUSTER NODES", "slave,fail ")?))? => {
            Err(io::Error::other("the barrier has not waited"))
        }
        _ => Ok(()),
    })?;
    stage.has_all_keys(TARGET)
}

#[test]
#[ignore = "needs Redis 8.8"]
fn no_slot_opens_unless_a_full_node_is_known_to_have_the_messages_of_its_peers() -> io::Result<()> {
    let mut stage = Stage::new(&redis_8(), TARGET)?;
    // The source takes no subscriber, and does not show its counter either.
    stage.0.nodes[SOURCE].ask("CONFIG SET maxmemory 1")?;
    stage.0.nodes[SOURCE].ask("ACL SETUSER default -cluster|info")?;
    let mut has_waited = false;
    move_with(&mut stage, |cluster, step| match step {
        MoveStep::Waiting if shows(&cluster.nodes[SOURCE], "INFO commandstats", "cmdstat_publish:")? => {
            has_waited = true;
            cluster.nodes[SOURCE].ask("ACL SETUSER default +cluster|info").map(drop)
        }
        MoveStep::Importing if !has_waited => Err(io::Error::other("the barrier has not waited")),
        _ => Ok(()),
    })?;
    stage.has_all_keys(TARGET)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_batch_outlives_the_tool_and_the_target_if_the_tool_never_sees_its_reply() -> io::Result<()> {
    let mut stage = Stage::new(&Program::Redis, TARGET)?;
    let [source, target, replica] = [SOURCE, TARGET, REPLICA].map(|n| &stage.0.nodes[n]);
    target.ask("CONFIG SET min-replicas-to-write 2")?;
    let mover = stage.start(&stage.reshard("--no-plan --timeout 600000"))?;
    stage.0.wait("a refused MIGRATE", |_| shows(source, "INFO commandstats", "cmdstat_migrate:"))?;
    replica.ask("CLIENT PAUSE 600000 WRITE")?;
    target.ask("CLIENT PAUSE 600000 WRITE")?;
    target.ask("CONFIG SET min-replicas-to-write 0")?;
    stage.0.wait("MIGRATE waits", |_| shows(target, "CLIENT LIST", " flags=b"))?;
    drop(mover);
    target.ask("CLIENT UNPAUSE")?;
    assert_eq!((source.ask("DBSIZE")?, stage.journals()), (Value::Int(KEYS - 10), 0));
    stage.replace(TARGET)?;
    let line = format!("fix {} --yes --fix-with-unreachable-masters", stage.0.nodes[SOURCE].address());
    assert_eq!(stage.start(&line)?.0.wait()?.code(), Some(3));
    assert!(stage.start(&format!("{line} --restore-kept"))?.0.wait()?.success());
    // The successor has no key, so `fix` leaves the slot with the source.
    stage.has_all_keys(SOURCE)
}

/// Each value has 100 kB, and the source limits its replies.
fn with_reply_limit(limit: &str) -> io::Result<Stage> {
    let stage = Stage::new(&Program::Redis, TARGET)?;
    let source = &stage.0.nodes[SOURCE];
    source.ask("CONFIG SET rdbcompression no")?;
    (0..KEYS).try_for_each(|n| source.ask(&format!("SETRANGE {{06S}}{n} 100000 x")).map(drop))?;
    source.connect()?.ask(&["CONFIG", "SET", "client-output-buffer-limit", limit])?;
    Ok(stage)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_value_that_the_source_does_not_send_stays_there() -> io::Result<()> {
    let stage = with_reply_limit("normal 60kb 0 0")?;
    let [source, target, replica] = [SOURCE, TARGET, REPLICA].map(|n| &stage.0.nodes[n]);
    refused(&words(&stage.reshard("--no-plan")), "is too large for the journal");
    assert_eq!([source.ask("DBSIZE")?, target.ask("DBSIZE")?], [KEYS, 0].map(Value::Int));
    // This limit takes only a part of a batch.
    source.connect()?.ask(&["CONFIG", "SET", "client-output-buffer-limit", "normal 400kb 0 0"])?;
    done(&words(&stage.reshard("--no-plan")))?;
    assert_eq!(replica.ask("DBSIZE")?, Value::Int(KEYS));
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn no_slot_opens_if_a_value_is_too_large_for_the_journal() -> io::Result<()> {
    let stage = Stage::new(&redis_8(), TARGET)?;
    let [source, replica] = [SOURCE, REPLICA].map(|n| &stage.0.nodes[n]);
    source.ask("SETRANGE {06S}0 4000000 x")?;
    source.ask("CONFIG SET rdbcompression no")?;
    let line = stage.reshard(&format!("--accept-crashes --plan-time {PLAN_LIMIT}"));
    for (of_client, of_all) in [("normal 0 0 0", "1mb"), ("normal 1mb 0 0", "0")] {
        let words_of_limits = ["client-output-buffer-limit", of_client, "maxmemory-clients", of_all];
        source.connect()?.ask(&[&["CONFIG", "SET"][..], &words_of_limits].concat())?;
        refused(&words(&line), "the key \"{06S}0\" is too large for the journal");
        assert!(!shows(source, "CLUSTER NODES", "->-")?, "{of_client}, {of_all}");
        assert_eq!(source.ask("DBSIZE")?, Value::Int(KEYS));
    }
    // The dump counts, and not the memory of the value.
    source.ask("CONFIG SET rdbcompression yes")?;
    done(&words(&line))?;
    assert_eq!(replica.ask("DBSIZE")?, Value::Int(KEYS));
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_batch_whose_reply_is_lost_outlives_its_target() -> io::Result<()> {
    let mut stage = Stage::new(&Program::Redis, TARGET)?;
    let [source, target, replica] = [SOURCE, TARGET, REPLICA].map(|n| &stage.0.nodes[n]);
    source.ask("CONFIG SET rdbcompression no")?;
    (0..KEYS).try_for_each(|n| source.ask(&format!("SETRANGE {{06S}}{n} 100000 x")).map(drop))?;
    let mut mover = stage.stall()?;
    // The limit comes after the tool has read the second batch, so it loses the reply of that MIGRATE.
    // The replica catches up with the first batch while the source holds the second one back.
    let limit = |value| source.connect()?.ask(&["CONFIG", "SET", "client-output-buffer-limit", value]);
    source.ask("CLIENT PAUSE 600000 WRITE")?;
    replica.ask("CLIENT UNPAUSE")?;
    stage.0.wait("the second batch is read", |_| Ok(stage.journals() == 0 && stage.files("early") == 1))?;
    limit("normal 400kb 0 0")?;
    replica.ask("CLIENT PAUSE 600000 WRITE")?;
    source.ask("CLIENT UNPAUSE")?;
    stage.0.wait("the second batch is saved", |_| Ok(stage.journals() == 1))?;
    assert_eq!([target.ask("DBSIZE")?, replica.ask("DBSIZE")?], [20, 10].map(Value::Int));
    limit("normal 0 0 0")?;
    stage.0.nodes[TARGET].kill();
    let replica = &stage.0.nodes[REPLICA];
    for request in ["CLIENT KILL TYPE master", "CLIENT UNPAUSE", "CLUSTER FAILOVER FORCE"] {
        replica.ask(request)?;
    }
    mover.0.wait()?;
    assert_eq!(replica.ask("DBSIZE")?, Value::Int(KEYS));
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn no_key_moves_after_a_restart_unless_each_write_was_synced() -> io::Result<()> {
    for (restarted, fsync) in [(TARGET, "everysec"), (SOURCE, "everysec"), (TARGET, "always")] {
        let options = ["--appendonly", "yes", "--appendfsync", fsync];
        let mut stage = Stage(Cluster::start(2, &Program::Redis, &options, false)?);
        stage.0.form(2)?;
        (0..KEYS)
            .try_for_each(|n| stage.0.nodes[SOURCE].ask(&format!("SET {{06S}}{n} {n} EX 9000")).map(drop))?;
        let mut batches = 0;
        let ended = move_with(&mut stage, |cluster, step| {
            if let MoveStep::Keys(_) = step {
                batches += 1;
                if batches == 1 {
                    cluster.nodes[restarted].kill();
                    cluster.nodes[restarted].restart()?;
                }
            }
            Ok(())
        });
        if fsync == "always" {
            ended.and_then(|()| stage.has_all_keys(TARGET))?;
        } else {
            let error = ended.expect_err("a restart").to_string();
            assert!(
                batches == 1 && error.contains("has restarted") && error.contains("slots [0]"),
                "{error}"
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn fix_restores_the_batch_of_a_restarted_target_only_on_request() -> io::Result<()> {
    let mut stage = Stage::new(&valkey(), TARGET)?;
    stage.0.nodes[REPLICA].ask("CONFIG SET cluster-replica-no-failover yes")?;
    let mut mover = stage.stall()?;
    let Value::Array(moved) = stage.0.nodes[TARGET].ask("CLUSTER GETKEYSINSLOT 0 1")? else {
        panic!("no list")
    };
    let key = moved[0].text().expect("a key");
    stage.0.nodes[TARGET].kill();
    stage.0.nodes[TARGET].restart()?;
    assert_eq!(mover.0.wait()?.code(), Some(1));
    let [source, target, replica] = [SOURCE, TARGET, REPLICA].map(|n| &stage.0.nodes[n]);
    assert_eq!((source.ask("DBSIZE")?, stage.journals()), (Value::Int(KEYS - 10), 1));
    replica.ask("CLIENT KILL TYPE master")?;
    replica.ask("CLIENT UNPAUSE")?;
    stage.0.wait("the cluster is up", |c| c.all(|it| shows(it, "CLUSTER INFO", "state:ok")))?;
    let fix = |option: &str, status, keys| -> io::Result<()> {
        let ended = stage.start(&format!("fix {} --yes {option}", source.address()))?.0.wait()?;
        assert_eq!((ended.code(), target.ask("DBSIZE")?), (Some(status), Value::Int(keys)));
        Ok(())
    };
    fix("", 3, KEYS - 10)?;
    assert_eq!(stage.start(&stage.reshard("--no-plan"))?.0.wait()?.code(), Some(1));
    target.ask(&format!("SET {key} newer"))?;
    fix("", 3, KEYS - 9)?;
    fix("--restore-kept", 0, KEYS)?;
    assert_eq!(target.ask(&format!("GETDEL {key}"))?.text().as_deref(), Some("newer"));
    fix("--restore-kept", 0, KEYS - 1)
}
