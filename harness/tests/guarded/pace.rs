//! Tests of the size of batches, of the rate, and of masters without free memory.

use std::io;
use std::ops::ControlFlow;

use slotproof::admin::client::Access;
use slotproof::admin::manager::Move;
use slotproof::admin::reshard::{MoveStep, Operator};
use slotproof::admin::resp::{Value, info_field};
use slotproof::lab::cluster::{Node, Program};
use slotproof::lab::tools::run;

use super::{KEYS, REPLICA, SOURCE, Stage, TARGET, on_each_server, words};
use crate::support::{LIMIT, done, redis_8, refused, says, tool, valkey};

/// Writes keys with this prefix and values of this length.
fn fill(node: &Node, prefix: &str, keys: usize, bytes: usize) -> io::Result<()> {
    let (mut client, value) = (node.connect()?, "x".repeat(bytes));
    (0..keys).try_for_each(|n| client.ask(&["SET", &format!("{prefix}{n}"), &value]).map(drop))
}

fn field(node: &Node, section: &str, name: &str) -> io::Result<String> {
    let text = node.ask(&format!("INFO {section}"))?.text().unwrap_or_default();
    Ok(info_field(&text, name).unwrap_or_default().into())
}

/// Moves slot 0, and returns the number of keys in each batch.
fn batches(stage: &Stage) -> io::Result<Vec<usize>> {
    let target = &stage.0.nodes[TARGET];
    let (mut operator, mut sizes) = (Operator::connect(&target.address(), &Access::default())?, Vec::new());
    operator.bring(&[0], None, target.id()?.parse().expect("an id"), &mut |_: &Move, step| {
        if let MoveStep::Keys(keys) = step {
            sizes.push(keys);
        }
        ControlFlow::Continue(())
    })?;
    Ok(sizes)
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn a_batch_grows_beside_a_replica_and_stays_within_its_bytes() -> io::Result<()> {
    for program in [Program::Redis, redis_8(), valkey()] {
        for (keys, bytes, greatest) in [(3000, 10, 11..=1000), (100, 150_000, 10..=14)] {
            let stage = Stage::new(&program, TARGET)?;
            stage.0.nodes[SOURCE].ask("FLUSHALL")?;
            fill(&stage.0.nodes[SOURCE], "{06S}", keys, bytes)?;
            let sizes = batches(&stage)?;
            assert_eq!((sizes[0], sizes.iter().sum()), (10, keys), "{program:?}: {sizes:?}");
            assert!(sizes.iter().max().is_some_and(|most| greatest.contains(most)), "{program:?}: {sizes:?}");
            assert_eq!(stage.0.nodes[REPLICA].ask("DBSIZE")?, Value::Int(keys as i64));
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_limit_on_the_rate_is_in_the_estimate_and_makes_batches_small() -> io::Result<()> {
    let stage = Stage::new(&valkey(), TARGET)?;
    refused(&words(&stage.reshard("--max-rate 50 --migration atomic")), "has no such limit");
    says(
        &done(&words(&stage.reshard("--max-rate 20 --pipeline 1000 --accept-crashes")))?,
        &["takes about 2 s"],
    );
    let calls = field(&stage.0.nodes[SOURCE], "commandstats", "cmdstat_migrate")?;
    // The plan has sent one of them, and each other one has the keys of a tenth of a second.
    assert!(calls.starts_with(&format!("calls={},", 1 + (KEYS + 1) / 2)), "{calls}");
    stage.has_all_keys(TARGET)
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn a_master_that_refuses_writes_for_lack_of_memory_gives_its_slot() -> io::Result<()> {
    on_each_server(|stage| {
        let source = &stage.0.nodes[SOURCE];
        source.ask("CONFIG SET maxmemory 1")?;
        assert!(source.ask("SET {06S}more v").is_err_and(|e| e.to_string().contains("OOM")));
        let out = done(&words(&stage.reshard("--accept-crashes")))?;
        assert!(!out.text().contains("has not waited"), "{}", out.text());
        assert_eq!(stage.0.nodes[REPLICA].ask("DBSIZE")?, Value::Int(KEYS));
        stage.has_all_keys(TARGET)
    })
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_full_cache_takes_a_slot_only_with_consent_and_keeps_the_other_checks() -> io::Result<()> {
    let stage = Stage::new(&valkey(), 2)?;
    let [source, target] = [SOURCE, TARGET].map(|n| &stage.0.nodes[n]);
    fill(source, "{06S}large", 100, 10_000)?;
    fill(target, "{c}", 1000, 10_000)?;
    target.ask(&format!("CONFIG SET maxmemory {}", field(target, "memory", "used_memory")?))?;
    let accepting = stage.reshard("--accept-crashes --accept-evictions");
    refused(&words(&accepting), "Raise maxmemory");
    target.ask("CONFIG SET maxmemory-policy allkeys-lru")?;
    refused(&words(&stage.reshard("--accept-crashes")), "accept that with --accept-evictions");
    target.ask("CONFIG SET min-replicas-to-write 1")?;
    refused(&words(&format!("{accepting} --stall-time 1s")), "min-replicas-to-write");
    target.ask("CONFIG SET min-replicas-to-write 0")?;
    says(&done(&words(&accepting))?, &["except those that a full node evicts", "targets have evicted"]);
    assert_eq!(source.ask("DBSIZE")?, Value::Int(0));
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn evictions_at_a_full_source_are_in_the_verdict_and_are_counted() -> io::Result<()> {
    let stage = Stage::new(&valkey(), TARGET)?;
    let source = &stage.0.nodes[SOURCE];
    fill(source, "{06S}more", 3000, 500)?;
    let (mut operator, used) = (source.connect()?, field(source, "memory", "used_memory")?);
    operator.ask(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", &used])?;
    let planned = ["plan", "--crashes", "0", &stage.reshard("")].join(" ");
    let mut out = run(&tool().to_string_lossy(), &words(&planned), "", LIMIT)?;
    out.stdout = out.stdout.replace("\n    ", " ");
    says(&out, &["is nearly full", "except those that a full node"]);
    // Each batch of this size needs more buffers than the plan has freed.
    let out = done(&words(&stage.reshard("--no-plan --pipeline 3000")))?;
    says(&out, &["The sources and targets have evicted"]);
    Ok(())
}
