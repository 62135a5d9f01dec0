//! Tests of `slotproof bench`: its report as JSON and as a chart.

use std::io;
use std::time::Duration;

use serde_json::Value;
use slotproof::lab::bench::{Contestant, Plan, Sweep, sweep};
use slotproof::lab::cluster::Program;
use slotproof::lab::tools::{Output, run};

use crate::support::certificates::Certificates;
use crate::support::{redis_8, tool, valkey};

fn bench(words: &[&str]) -> io::Result<Output> {
    let small = ["bench", "--rounds", "1", "--requests", "5000", "--keys", "5000", "--slots", "5"];
    run(&tool().to_string_lossy(), &[&small, words].concat(), "", Duration::from_secs(300))
}

/// Runs the benchmark with these servers, and checks that the report has a number for each in every
/// row.
fn reports(against: &[&str], names: &[&str]) -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    let svg = dir.path().join("chart.svg");
    let out = bench(&[against, &["--json", "--svg", &svg.to_string_lossy()]].concat())?.success()?;
    let report: Value = serde_json::from_str(&out.stdout)?;
    let told: Vec<_> = report["contestants"].as_array().into_iter().flatten().map(|c| &c["name"]).collect();
    assert_eq!(told, names);
    assert_eq!(report["contestants"][0]["version"], env!("CARGO_PKG_VERSION"));
    let rows = report["rows"].as_array().expect("rows");
    // The rows are: the memory of a key, and then SET and GET with three pipelines each, MIGRATE,
    // and reshard. Each of these has two more rows for processor times. HSET and ZADD follow with a fourth
    // row for memory, and then SET and GET with two lengths.
    assert_eq!(rows.len(), 1 + 3 * (3 + 3 + 1 + 1) + 4 * 2 + 3 * 4, "{}", out.stdout);
    for row in rows {
        let medians = row["medians"].as_array().expect("medians");
        assert_eq!(medians.len(), names.len(), "{row}");
        // The few keys of this test may fit into memory that the server already had.
        let least = if row["unit"] == "bytes" { 0.0 } else { f64::MIN_POSITIVE };
        assert!(medians.iter().all(|m| m.as_f64().is_some_and(|m| m >= least)), "{row}");
    }
    let chart = std::fs::read_to_string(svg)?;
    assert!(chart.starts_with("<svg") && chart.ends_with("</svg>\n"), "{chart}");
    assert_eq!(chart.matches("requests/s</text>").count(), 12 * names.len());
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_measures_this_server() -> io::Result<()> {
    reports(&[], &["slotproof"])
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "needs redis-server 7.0")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_compares_with_redis_server() -> io::Result<()> {
    reports(&["--against", "redis-server"], &["slotproof", "redis-server"])
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 35 s, needs Valkey 9.1")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_compares_a_reshard_with_the_program_of_a_server() -> io::Result<()> {
    let Program::Compatible(path) = valkey() else { unreachable!("a peer has a path") };
    let small = "bench --reshard --rounds 1 --keys 10000 --slots 5 --json --against".split(' ');
    let words = Vec::from_iter(small.chain(path.to_str()));
    let out = run(&tool().to_string_lossy(), &words, "", Duration::from_secs(300))?.success()?;
    let report: Value = serde_json::from_str(&out.stdout)?;
    let rows = report["rows"].as_array().expect("rows");
    assert!(rows.iter().map(|row| &row["keys_in_slot"]).eq(&[10_000, 10]), "{report}");
    for times in rows.iter().flat_map(|row| [&row["tool"], &row["program"]]) {
        assert!(["command", "moving"].iter().all(|name| times[name].as_f64().is_some()), "{report}");
    }
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 120 s, needs Redis 8.8")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_compares_a_rebalance_of_mixed_data() -> io::Result<()> {
    let Program::Compatible(path) = redis_8() else { unreachable!("a peer has a path") };
    let small = "bench --reshard --mixed --rounds 1 --keys 16384 --json --against".split(' ');
    let words = Vec::from_iter(small.chain(path.to_str()));
    let out = run(&tool().to_string_lossy(), &words, "", Duration::from_secs(1800))?.success()?;
    let report: Value = serde_json::from_str(&out.stdout)?;
    assert_eq!(["slots", "keys_in_slot"].map(|name| report["rows"][0][name].clone()), [4096, 1], "{report}");
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_measures_requests_over_tls() -> io::Result<()> {
    let certificates = Certificates::new();
    let (certificate, key) = (certificates.path("node.crt"), certificates.path("node.key"));
    let out = bench(&["--tls", &certificate, &key])?.success()?;
    assert_eq!(out.stdout.matches("processor time, server").count(), 6, "{}", out.text());
    let out = bench(&["--tls", &certificate, &certificate])?;
    assert!(out.stderr.contains("the file has no private key"), "{}", out.text());
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_sweeps_a_replica_and_the_resident_memory() -> io::Result<()> {
    let out = bench(&["--sweep", "replica"])?.success()?;
    assert_eq!(out.stdout.matches("µs").count(), 2 * 7, "{}", out.text());
    let out = bench(&["--sweep", "resident", "--only", "hashes"])?.success()?;
    assert_eq!(out.stdout.lines().skip(2).count(), 3, "{}", out.text());
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_sweeps_commands_and_chosen_shapes() -> io::Result<()> {
    let out = bench(&["--sweep", "commands"])?.success()?;
    assert_eq!(out.stdout.matches("µs").count(), 10 + 2 * 24, "{}", out.text());
    let out = bench(&["--sweep", "memory", "--only", "zset, 4 x 16"])?.success()?;
    assert_eq!(out.stdout.lines().skip(2).count(), 3, "{}", out.text());
    let out = bench(&["--sweep", "memory", "--only", "tree"])?;
    assert!(out.stderr.contains("no name of a shape or command contains \"tree\""), "{}", out.text());
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_times_commands_at_two_sizes() -> io::Result<()> {
    let out = bench(&["--sweep", "growth", "--only", "STREAM"])?.success()?;
    assert_eq!(
        [" 50 keys", " 5000 keys"].map(|size| out.stdout.matches(size).count()),
        [6; 2],
        "{}",
        out.text()
    );
    assert_eq!(out.stderr, "round 1 of 1: slotproof\n", "a log gets the progress");
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 40 s, needs Valkey 9.1 and Redis 8.8")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bench_takes_each_server_through_the_life_cycle() -> io::Result<()> {
    let peers = [redis_8(), valkey()].map(|peer| match peer {
        Program::Compatible(path) => path.to_string_lossy().into_owned(),
        _ => unreachable!("a peer has a path"),
    });
    let words = [
        "bench",
        "--life-cycle",
        "--rounds",
        "1",
        "--keys",
        "20000",
        "--json",
        "--against",
        &peers.join(","),
    ];
    let out = run(&tool().to_string_lossy(), &words, "", Duration::from_secs(1800))?.success()?;
    let report: Value = serde_json::from_str(&out.stdout)?;
    let rows = report["rows"].as_array().expect("rows");
    let stages =
        ["load", "snapshot", "rewrite", "full-sync", "restart", "move", "after-move", "expiry", "flush"];
    assert!(rows.iter().map(|row| &row["stage"]).eq(&stages), "{report}");
    for figures in rows.iter().flat_map(|row| [0, 1, 2].map(|at| &row["medians"][at])) {
        assert!(["seconds", "peak_bytes"].iter().all(|name| figures[name].as_f64() > Some(0.0)), "{figures}");
    }
    assert_eq!(out.stderr.lines().count(), 1 + 3 * stages.len(), "a log gets each stage: {}", out.stderr);
    Ok(())
}

#[test]
#[ignore = "long: 185 s, needs Valkey 9.1 and Redis 8.8"]
fn no_shape_takes_a_quarter_more_memory_than_in_the_larger_peer() -> io::Result<()> {
    let mut contestants = vec![Contestant::slotproof(tool())?];
    for peer in [redis_8(), valkey()] {
        let Program::Compatible(path) = peer else { unreachable!("a peer has a path") };
        contestants.push(Contestant::compatible(&path.to_string_lossy())?);
    }
    let plan = Plan { rounds: 1, requests: 0, keys: 100_000, slots: 0, keys_in_slot: 0 };
    let report = sweep(contestants, &plan, Sweep::Memory, "", |_| {})?;
    assert!(report.rows.is_sorted_by(|a, b| a.share() >= b.share()));
    let bad = report.rows.iter().filter(|row| row.share() > 1.25 || row.medians[0] < 16.0);
    let bad: Vec<_> = bad.map(|row| format!("{}: {:.0?}", row.name, row.medians)).collect();
    assert!(bad.is_empty(), "{bad:#?}");
    Ok(())
}

#[test]
fn bench_names_a_server_that_is_not_there() -> io::Result<()> {
    let out = bench(&["--against", "no-such-server"])?;
    assert_eq!(out.status.code(), Some(1), "{}", out.text());
    assert!(out.stderr.contains("running no-such-server: No such file"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "long: 20 s, needs Valkey 9.1"]
fn bench_measures_a_linearizable_shard_beside_wait() -> io::Result<()> {
    let Program::Compatible(peer) = valkey() else { unreachable!("a peer has a path") };
    let line = format!("bench --linearizable --rounds 1 --requests 5000 --json --against {}", peer.display());
    let out = run(&tool().to_string_lossy(), &Vec::from_iter(line.split(' ')), "", Duration::from_secs(600))?;
    let report: Value = serde_json::from_str(&out.success()?.stdout)?;
    let rows = report["rows"].as_array().expect("rows");
    let count = |command: &str| rows.iter().filter(|row| row["command"] == command).count();
    assert_eq!((count("SET"), count("GET")), (9, 5), "{report}");
    assert!(rows.iter().all(|row| row["p99_ms"].as_f64() > Some(0.0)), "{report}");
    Ok(())
}
