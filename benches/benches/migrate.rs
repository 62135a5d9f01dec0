//! Measures MIGRATE between two real nodes of Slotproof, Redis and Valkey. A call has 10, 100 or 1000 keys
//! with values of 64 bytes, or 100 keys with longer values.
//!
//! After each call, every key must be at the target. The model executes the commands that open and close the
//! slot, and Slotproof must agree with it about the owner. The line `model` has only the decisions of
//! MIGRATE, without values and sockets.
#![allow(missing_docs)]

mod common;
#[path = "common/servers.rs"]
mod servers;

use std::hint::black_box;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use criterion::{BenchmarkId, Criterion, criterion_group};
use servers::Load;
use slotproof::admin::resp::{Connection, Value};
use slotproof::lab::cluster::{Cluster, Program};
use slotproof_model::migrate::{AfterReply, Transfer};
use slotproof_model::{Command, Config, Dice, Effects, Input, NoKeys, NodeState, Slot, nodes_conf};

/// Counts the memory of the nodes, which are processes of this program.
#[global_allocator]
static ALLOCATOR: slotproof_node::memory::Counting = slotproof_node::memory::Counting;

/// All keys have this hash tag, so they are in one slot.
const TAG: &str = "{bench}";

/// Two masters, between which the slot is open. Each array begins with the source.
struct Pair {
    _cluster: Cluster,
    at: [Connection; 2],
    ids: [String; 2],
    target_port: String,
    /// The states that the model predicts. Absent for another server than Slotproof.
    predicted: Option<[NodeState; 2]>,
}

fn slot() -> Slot {
    slotproof_model::key_slot(TAG.as_bytes())
}

/// Returns the state of a node, as CLUSTER NODES shows it.
fn state(node: &mut Connection) -> NodeState {
    let text = node.ask(&["CLUSTER", "NODES"]).expect("nodes").text().unwrap_or_default();
    let loaded = nodes_conf::parse(format!("{text}vars currentEpoch 9 lastVoteEpoch 0\n").as_bytes());
    NodeState::from_saved(&loaded.expect("well formed").expect("not empty").saved, &Config::default())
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
        let mut pair = Self { _cluster: cluster, at, ids, target_port, predicted };
        pair.setslot(1, "IMPORTING", 0);
        pair.setslot(0, "MIGRATING", 1);
        pair
    }

    fn setslot(&mut self, at: usize, word: &str, node: usize) {
        let words = ["CLUSTER", "SETSLOT", &slot().to_string(), word, &self.ids[node]];
        self.at[at].ask(&words).expect("OK");
        if let Some(predicted) = &mut self.predicted {
            let command = Command::parse(&words.map(str::as_bytes)[1..]).expect("a command");
            let input = Input::Command { command, dice: Dice::Least };
            predicted[at].step(&Config::default(), input, &NoKeys, &mut Effects::new());
        }
    }

    /// Gives the slot to the target, and compares the nodes with the model.
    fn close(mut self) {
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
        self.at[0].ask(&["CLUSTER", "SETSLOT", &slot().to_string(), "STABLE"]).expect("OK");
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

fn benches(c: &mut Criterion) {
    let mut pairs = Vec::from_iter(servers::installed().iter().map(|(name, it)| (*name, Pair::open(it))));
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
    pairs.into_iter().for_each(|(_, pair)| pair.close());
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
