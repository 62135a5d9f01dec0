//! Measures SET, GET and a script that calls GET at a real node, on one connection, with 1, 16 and
//! 64 requests in a pipeline.
//!
//! `slotproof bench` compares servers, with many connections.
#![allow(missing_docs)]

mod common;

use std::process::ExitCode;

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group};
use slotproof::admin::resp::{Connection, Value};
use slotproof::lab::cluster::{Cluster, Program};
use slotproof::lab::random::Random;

const KEYS: u64 = 100_000;
const SCRIPT: &str = "return redis.call('GET', KEYS[1])";
/// The SHA-1 of [`SCRIPT`].
const SHA1: &str = "d3c21d0c2b9ca22f82737626a27bcaf5d288f99f";

/// Sends requests on random keys, and checks the answers.
fn send(connection: &mut Connection, command: &str, pipeline: usize, random: &mut Random) {
    for _ in 0..pipeline {
        let key = format!("key:{:012}", random.below(KEYS));
        match command {
            "SET" => connection.push(&["SET", &key, &key]),
            "EVALSHA" => connection.push(&["EVALSHA", SHA1, "1", &key]),
            _ => connection.push(&["GET", &key]),
        }
    }
    connection.flush().expect("sent");
    for _ in 0..pipeline {
        let answer = connection.read().expect("answered");
        assert!(matches!(answer, Value::Status(_) | Value::Bulk(_) | Value::Nil), "{answer:?}");
    }
}

fn benches(c: &mut Criterion) {
    let program =
        Program::Slotproof(std::env::current_exe().expect("a bench has a path"), vec!["node".into()]);
    let cluster = Cluster::start(1, &program, &[], false).expect("a node");
    cluster.form(1).expect("a cluster");
    let mut connection = cluster.nodes[0].connect().expect("a connection");
    connection.call(&["SCRIPT", "LOAD", SCRIPT]).expect("answered");
    let mut random = Random::new(1);
    let mut group = c.benchmark_group("requests");
    for command in ["SET", "GET", "EVALSHA"] {
        for pipeline in [1, 16, 64] {
            group.throughput(Throughput::Elements(pipeline as u64));
            group.bench_function(BenchmarkId::new(command, pipeline), |b| {
                b.iter(|| send(&mut connection, command, pipeline, &mut random));
            });
        }
    }
    group.finish();
}

criterion_group!(name = requests; config = common::settings(30, 2); targets = benches);

/// Runs the benchmark, or a server if the first argument is `node`. The benchmark starts its node
/// that way.
fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.first().is_some_and(|a| a == "node") {
        return slotproof_node::run(&args[1..]);
    }
    requests();
    Criterion::default().configure_from_args().final_summary();
    ExitCode::SUCCESS
}
