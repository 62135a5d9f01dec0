//! Measures MIGRATE between two real nodes of Slotproof, Redis and Valkey. A call has 10, 100 or 1000 keys
//! with values of 64 bytes, or 100 keys with longer values.
//!
//! After each call, every key must be at the target. The model executes the commands that open and close the
//! slot, and Slotproof must agree with it about the owner. The line `model` has only the decisions of
//! MIGRATE, without values and sockets.
//!
//! The model also predicts the messages and the round trips of one MIGRATE, and the fsyncs of its whole move.
#![allow(missing_docs)]

mod common;
#[path = "common/counts.rs"]
mod counts;
#[path = "common/servers.rs"]
mod servers;

use std::hint::black_box;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use counts::{Costs, Log};
use criterion::{BenchmarkId, Criterion, criterion_group};
use servers::Load;
use slotproof::admin::resp::{Connection, Value};
use slotproof::lab::cluster::{Cluster, Program};
use slotproof_model::migrate::{AfterReply, Request, Transfer};
use slotproof_model::{Command, Config, Dice, Effects, Input, NoKeys, NodeState, Rules, Slot, nodes_conf};

/// Counts the memory of the nodes, which are processes of this program.
#[global_allocator]
static ALLOCATOR: slotproof_node::memory::Counting = slotproof_node::memory::Counting;

/// All keys have this hash tag, so they are in one slot.
const TAG: &str = "{bench}";

/// Two masters, between which the slot is open. Each array begins with the source.
struct Pair {
    cluster: Cluster,
    source: usize,
    at: [Connection; 2],
    ids: [String; 2],
    target_port: String,
    /// The states that the model predicts. Absent for another server than Slotproof.
    predicted: Option<[NodeState; 2]>,
    /// The fsyncs that it has predicted so far.
    costs: Costs,
}

fn slot() -> Slot {
    slotproof_model::key_slot(TAG.as_bytes())
}

fn config() -> Config {
    Config { rules: Rules::hardened(), ..Config::default() }
}

/// Returns the state of a node, as CLUSTER NODES shows it.
fn state(node: &mut Connection) -> NodeState {
    let text = node.ask(&["CLUSTER", "NODES"]).expect("nodes").text().unwrap_or_default();
    let loaded = nodes_conf::parse(format!("{text}vars currentEpoch 9 lastVoteEpoch 0\n").as_bytes());
    NodeState::from_saved(&loaded.expect("well formed").expect("not empty").saved, &config())
}

impl Pair {
    fn open(program: &Program) -> Self {
        let cluster = Cluster::start(2, program, &[], false).expect("two nodes");
        cluster.form(2).expect("a cluster");
        let source = usize::from(u16::from(slot()) >= 8192);
        let nodes = [&cluster.nodes[source], &cluster.nodes[1 - source]];
        let mut at = nodes.map(|node| node.connect().expect("a connection"));
        let (ids, target_port) = (nodes.map(|node| node.id().expect("an id")), nodes[1].port.to_string());
        let predicted = matches!(program, Program::Slotproof(..)).then(|| at.each_mut().map(state));
        let mut pair = Self { cluster, source, at, ids, target_port, predicted, costs: Costs::default() };
        pair.setslot(1, "IMPORTING", 0);
        pair.setslot(0, "MIGRATING", 1);
        pair
    }

    fn setslot(&mut self, at: usize, word: &str, node: usize) {
        let words = ["CLUSTER", "SETSLOT", &slot().to_string(), word, &self.ids[node]];
        let words = &words[..if word == "STABLE" { 4 } else { 5 }];
        self.at[at].ask(words).expect("OK");
        if let Some(predicted) = &mut self.predicted {
            let command = Command::parse(&Vec::from_iter(words[1..].iter().map(|it| it.as_bytes())))
                .expect("a command");
            let input = Input::Command { command, dice: Dice::Least };
            let mut out = Effects::new();
            predicted[at].step(&config(), input, &NoKeys, &mut out);
            self.costs.note_saves(at, &out);
        }
    }

    /// Gives the slot to the target, and compares the nodes with the model.
    fn close(&mut self) {
        self.setslot(1, "NODE", 1);
        self.setslot(0, "NODE", 1);
        for (predicted, node) in self.predicted.iter().flatten().zip(&mut self.at) {
            let owners =
                [predicted, &state(node)].map(|it| it.owner(slot()).expect("an owner").id.to_string());
            assert_eq!(owners, [&*self.ids[1]; 2], "the owner in the model and at the node");
        }
    }

    /// Moves new keys to the target, and returns the time that MIGRATE took.
    fn round(&mut self, load: Load) -> Duration {
        let (keys, value) = (Vec::from_iter((0..load.keys).map(|k| format!("{TAG}{k}"))), load.value());
        // A migrating slot takes no new key.
        let mset = Vec::from_iter(["MSET"].into_iter().chain(keys.iter().flat_map(|key| [&**key, &value])));
        self.setslot(0, "STABLE", 0);
        self.at[0].ask(&mset).expect("OK");
        self.setslot(0, "MIGRATING", 1);

        let mut migrate = vec!["MIGRATE", "127.0.0.1", &self.target_port, "", "0", "20000", "KEYS"];
        migrate.extend(keys.iter().map(String::as_str));
        let begun = Instant::now();
        let answer = self.at[0].ask(&migrate).expect("moved");
        let took = begun.elapsed();
        assert_eq!(answer, Value::Status("OK".into()));
        let counts = self.at.each_mut().map(|node| node.ask(&["DBSIZE"]).expect("a count"));
        assert_eq!(counts, [0, load.keys as i64].map(Value::Int), "the keys at the source and the target");
        assert_eq!(moved_in_model(load.keys), load.keys, "the keys that the model moves");
        self.at[1].ask(&["ASKING"]).expect("OK");
        self.at[1].ask(&[&["DEL"], &migrate[7..]].concat()).expect("deleted");
        took
    }
}

/// Takes the decisions of a MIGRATE whose target accepts each key. Returns how many keys leave.
fn moved_in_model(keys: usize) -> usize {
    let mut transfer = Transfer::new(keys, false, false);
    let decisions = transfer.requests(false).into_iter().map(|_| transfer.on_reply(black_box(Ok(()))));
    let moved = decisions.filter(|it| matches!(it, AfterReply::Delete(_))).count();
    transfer.finish().expect("no error");
    moved
}

/// Names the requests of MIGRATE and their replies.
fn message(bytes: &[u8]) -> Option<(usize, Option<String>)> {
    counts::resp(bytes).map(|(len, words)| (len, Some(String::from_utf8_lossy(words[0]).into_owned())))
}

/// Moves a slot with one MIGRATE through a relay, and compares the costs with those in the model.
fn count(program: &Program) {
    let (mut pair, load, log) = (Pair::open(program), Load::of_small_keys(100), Log::default());
    let fsyncs =
        |pair: &Pair| [pair.source, 1 - pair.source].map(|at| counts::fsyncs(&pair.cluster.nodes[at]));
    let port = pair.cluster.nodes[1 - pair.source].port;
    let requests = Transfer::new(load.keys, false, false).requests(false);
    // The first MIGRATE opens the connection, and asks what the target knows.
    let pipeline = Arc::new(AtomicUsize::new(0));
    pair.target_port = counts::relay(1, port, message, &log, &pipeline).to_string();
    pair.round(load);
    log.lock().expect("the log").clear();
    pipeline.store(requests.len(), Ordering::Relaxed);
    let before = fsyncs(&pair);
    pair.costs = Costs::default();
    pair.round(load);
    let messages = log.lock().expect("the log").clone();
    pair.close();
    let after = fsyncs(&pair);
    let name = |request: &Request| match request {
        Request::Auth => "AUTH",
        Request::Select => "SELECT",
        Request::Restore(_) => "RESTORE-ASKING",
    };
    let all = requests.iter().map(|it| (0, name(it))).chain(requests.iter().map(|_| (1, "+OK")));
    pair.costs.messages = all.map(|(sender, name)| (sender, name.to_owned())).collect();
    let counted = Costs { messages, fsyncs: [0, 1].map(|at| after[at] - before[at]) };
    counts::report("migrate", "a move with one MIGRATE of 100 keys", &pair.costs, &counted);
}

fn benches(c: &mut Criterion) {
    let installed = servers::installed();
    count(&installed[0].1);
    let mut pairs = Vec::from_iter(installed.iter().map(|(name, it)| (*name, Pair::open(it))));
    servers::groups(c, "migrate", [10, 100, 1000], |group, load, has_model| {
        for (name, pair) in &mut pairs {
            group.bench_function(BenchmarkId::new(*name, load.parameter), |b| {
                b.iter_custom(|rounds| (0..rounds).map(|_| pair.round(load)).sum());
            });
        }
        if has_model {
            let id = BenchmarkId::new("model", load.parameter);
            group.bench_function(id, |b| b.iter(|| moved_in_model(black_box(load.keys))));
        }
    });
    pairs.iter_mut().for_each(|(_, pair)| pair.close());
}

criterion_group!(name = migrate; config = common::settings(10, 1); targets = benches);
/// Runs the benchmark, or a server if the first argument is `node`. The benchmark starts its nodes
/// that way.
fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.first().is_some_and(|a| a == "node") {
        return slotproof_node::run(&args[1..]);
    }
    migrate();
    Criterion::default().configure_from_args().final_summary();
    ExitCode::SUCCESS
}
