//! Measures the hand-over of a slot between two real nodes, in keys per second. The slot has 100 to 10,000
//! keys with values of 64 bytes.
//!
//! The model runs the same job, from the states that the nodes show. After each run the nodes must agree
//! with it about the owner of the slot, its config epoch, and the node that has deleted its keys.
//! The line `model` has only the steps of both nodes. It copies no key, and writes no file.
#![allow(missing_docs)]

mod common;

use std::collections::VecDeque;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use criterion::{
    AxisScale, BatchSize, BenchmarkId, Criterion, PlotConfiguration, Throughput, criterion_group,
};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, PATIENCE, Program, wait_for};
use slotproof_model::migration::{JobCommand, JobEffect, JobInput, Message};
use slotproof_model::{
    Body, Config, Dice, Effect, Effects, Heartbeat, Input, Keyspace, Link, NodeState, Receipt, Rules, Slot,
    Timer, key_slot, nodes_conf,
};

/// Counts the memory of the nodes, which are processes of this program.
#[global_allocator]
static ALLOCATOR: slotproof_node::memory::Counting = slotproof_node::memory::Counting;

/// All keys have this hash tag, so they are in one slot.
const TAG: &str = "{bench}";

fn slot() -> Slot {
    key_slot(TAG.as_bytes())
}

/// The number of keys that a node of the model has in the slot.
struct Keys(u64);

impl Keyspace for Keys {
    fn keys_in_slot(&self, other: Slot) -> u64 {
        if other == slot() { self.0 } else { 0 }
    }

    fn total_keys(&self) -> u64 {
        self.0
    }
}

/// What a node has at the end: the owner of the slot, the config epoch of the owner, and its own keys.
type View = (String, String, u64);

fn view(state: &NodeState, keys: u64) -> View {
    let owner = state.owner(slot()).expect("an owner");
    (owner.id.to_string(), owner.config_epoch.to_string(), keys)
}

/// Returns the state of a node, as CLUSTER NODES and CLUSTER INFO show it.
fn state(node: &Node, config: &Config) -> NodeState {
    let text = node.ask("CLUSTER NODES").expect("nodes").text().unwrap_or_default();
    let epoch = node.info("cluster_current_epoch").expect("an epoch");
    let loaded = nodes_conf::parse(format!("{text}vars currentEpoch {epoch} lastVoteEpoch 0\n").as_bytes());
    NodeState::from_saved(&loaded.expect("well formed").expect("not empty").saved, config)
}

fn config() -> Config {
    Config { rules: Rules::hardened(), ..Config::default() }
}

/// Returns the request that moves the slot to the node with this name.
fn move_to(target: &str) -> [String; 7] {
    let number = slot().to_string();
    ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &number, &number, "NODE", target].map(String::from)
}

/// Returns the state of a node as one of the model that has started.
fn started(node: &Node, config: &Config) -> NodeState {
    let mut state = state(node, config);
    for input in [Input::Start, Input::Timer(Timer::StartupDelay)] {
        state.step(config, input, &Keys(0), &mut Effects::new());
    }
    state
}

/// Runs the job in the model, and returns the views of the source and of the target after it.
fn predict(states: &mut [NodeState; 2], config: &Config, keys: u64) -> [View; 2] {
    let (words, mut held) = (move_to(states[1].me().as_str()), [Keys(keys), Keys(0)]);
    let words: Vec<&[u8]> = words[1..].iter().map(|word| word.as_bytes()).collect();
    let command = JobCommand::parse(&words).expect("well formed").expect("a command");
    let mut inputs = VecDeque::from([(0, JobInput::Command { command, dice: Dice::Least })]);
    while let Some((at, input)) = inputs.pop_front() {
        states[at].job_step_promptly(config, input, &held[at], &mut Effects::new());
        for effect in states[at].take_job_effects() {
            let input = match effect {
                JobEffect::Send { message, .. } if message.opens() => JobInput::Opened(message),
                JobEffect::Send { job, message } => JobInput::Received { job, message },
                JobEffect::Call { call, .. } => JobInput::Called { from: states[at].me(), call },
                JobEffect::SendSnapshot { job, .. } => {
                    // The target has accepted the job, so the keys may arrive at once.
                    held[1].0 = keys;
                    JobInput::Received { job, message: Message::SnapshotEof }
                }
                _ => continue,
            };
            inputs.push_back((1 - at, input));
        }
    }
    // The source deletes its keys when it hears the claim of the target.
    let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
    let message = Box::new(slotproof_model::Message { header: states[1].header(config), body });
    let (link, mut out) = (Link::Inbound(Some(states[1].me())), Effects::new());
    let claim = Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least };
    states[0].step(config, claim, &held[0], &mut out);
    if out.0.contains(&Effect::DropKeys(slot())) {
        held[0].0 = 0;
    }
    [0, 1].map(|at| view(&states[at], held[at].0))
}

/// Moves the slot with this number of keys from the first node to the second. Returns the time until
/// the target serves it.
fn round(nodes: [&Node; 2], keys: u64) -> Duration {
    let (config, number, to) = (config(), slot().to_string(), nodes[1].id().expect("a name"));
    let words = move_to(&to);
    let predicted = predict(&mut nodes.map(|node| started(node, &config)), &config, keys);
    assert_eq!(
        predicted.each_ref().map(|(owner, _, keys)| (owner, *keys)),
        [(&to, 0), (&to, keys)],
        "the model"
    );

    let [mut source, mut target] = nodes.map(|node| node.connect().expect("a connection"));
    let begun = Instant::now();
    source.ask(&words).expect("a job");
    while matches!(target.call(&["EXISTS", TAG]).expect("a reply"), Value::Error(_)) {
        assert!(begun.elapsed() < PATIENCE, "{:?}", nodes[0].ask("CLUSTER GETSLOTMIGRATIONS"));
        std::thread::sleep(Duration::from_micros(100));
    }
    let took = begun.elapsed();

    let count = |node: &Node| match node.ask(&format!("CLUSTER COUNTKEYSINSLOT {number}")) {
        Ok(Value::Int(keys)) => keys.unsigned_abs(),
        other => panic!("no count: {other:?}"),
    };
    wait_for("the source has deleted its keys", || Ok(count(nodes[0]) == 0)).expect("a release");
    assert_eq!(nodes.map(|node| view(&state(node, &config), count(node))), predicted);
    // The slot can move back when both nodes have forgotten this job.
    let Ok(Value::Array(jobs)) = source.ask(&["CLUSTER", "GETSLOTMIGRATIONS"]) else { panic!("no jobs") };
    let Some(Value::Array(fields)) = jobs.first() else { panic!("no job") };
    let name = fields[1].text().expect("the name is the first field");
    let has_record = |node: &&Node| {
        std::fs::read_to_string(node.dir.join("nodes.conf")).is_ok_and(|text| text.contains(&name))
    };
    wait_for("the records are gone", || Ok(!nodes.iter().any(has_record))).expect("no records");
    took
}

fn benches(c: &mut Criterion) {
    let program =
        Program::Slotproof(std::env::current_exe().expect("a bench has a path"), vec!["node".into()]);
    let mut group = c.benchmark_group("handover");
    group.plot_config(PlotConfiguration::default().summary_scale(AxisScale::Logarithmic));
    // A round waits much longer for the nodes to forget it than it measures.
    group.sampling_mode(criterion::SamplingMode::Flat);
    for keys in [100, 1000, 10_000] {
        let cluster = Cluster::start(2, &program, &[], false).expect("two nodes");
        cluster.form(2).expect("a cluster");
        let mut nodes = [&cluster.nodes[0], &cluster.nodes[1]];
        if u16::from(slot()) >= 8192 {
            nodes.reverse();
        }
        let mut request = vec!["MSET".to_string()];
        request.extend((0..keys).flat_map(|n| [format!("{TAG}{n}"), "v".repeat(64)]));
        nodes[0].connect().and_then(|mut source| source.ask(&request)).expect("the keys");
        group.throughput(Throughput::Elements(keys));
        group.bench_function(BenchmarkId::new("keys_of_64_bytes", keys), |b| {
            b.iter_custom(|rounds| {
                let there_or_back = |_| {
                    let took = round(nodes, keys);
                    nodes.reverse();
                    took
                };
                (0..rounds).map(there_or_back).sum()
            });
        });
        let config = config();
        let states = nodes.map(|node| started(node, &config));
        group.bench_function(BenchmarkId::new("model", keys), |b| {
            b.iter_batched_ref(|| states.clone(), |it| predict(it, &config, keys), BatchSize::PerIteration);
        });
    }
    group.finish();
}

criterion_group!(name = handover; config = common::settings(10, 4); targets = benches);
/// Runs the benchmark, or a server if the first argument is `node`. The benchmark starts its nodes
/// that way.
fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.first().is_some_and(|a| a == "node") {
        return slotproof_node::run(&args[1..]);
    }
    handover();
    Criterion::default().configure_from_args().final_summary();
    ExitCode::SUCCESS
}
