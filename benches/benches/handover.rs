//! Measures the hand-over of a slot between two real nodes, in keys per second. The slot has 100 to 10,000
//! keys with values of 64 bytes, or 100 keys with longer values. Redis and Valkey use their atomic migrations.
//!
//! The model runs the same job, from the states that the nodes show. After each run the nodes must agree
//! with it about the owner of the slot, its config epoch, and the node that has deleted its keys.
//! The line `model` has only the steps of both nodes. It copies no key, and writes no file.
//!
//! The model also predicts the messages, the round trips and the fsyncs of one job. Keys, heartbeats, probes of the
//! lag and calls that a timer repeats do not count as messages.
#![allow(missing_docs)]

mod common;
#[path = "common/counts.rs"]
mod counts;
#[path = "common/servers.rs"]
mod servers;

use std::collections::VecDeque;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use counts::{Costs, Log};
use criterion::{BatchSize, BenchmarkId, Criterion, criterion_group};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, PATIENCE, Program};
use slotproof_model::migration::{Call, JobCommand, JobEffect, JobInput, Message};
use slotproof_model::recipe::Atomic;
use slotproof_model::shard::info_field;
use slotproof_model::{
    Body, Config, Dice, Effect, Effects, Heartbeat, Input, Keyspace, Link, NodeState, Receipt, Rules, Slot,
    Timer, key_slot, nodes_conf, wire,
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

/// Returns the name of a call, if it is a part of the vote.
fn name_of_vote(call: &Call) -> Option<String> {
    let name = format!("{call:?}").split(' ').next()?.to_uppercase();
    ["PREPARE", "PROMISE", "ACCEPT", "ACCEPTED"].contains(&&*name).then_some(name)
}

/// The source (0) and the target (1) in the model.
struct Model<'a> {
    states: &'a mut [NodeState; 2],
    config: &'a Config,
    held: [Keys; 2],
    costs: Costs,
    /// DECIDED, and the calls that the target sends with it.
    outcome: Vec<JobInput>,
}

impl Model<'_> {
    /// Gives an input to a node, and delivers all messages that follow from it, except those with the outcome.
    fn deliver(&mut self, at: usize, input: JobInput) {
        let mut inputs = VecDeque::from([(at, input)]);
        while let Some((at, input)) = inputs.pop_front() {
            for effect in self.step(at, Input::Job(input)) {
                let (job, message) = match effect {
                    JobEffect::Send { job, message } => (job, message),
                    JobEffect::SendSnapshot { job, .. } => {
                        // The target has accepted the job, so the keys may arrive at once.
                        self.held[1].0 = self.held[0].0;
                        (job, Message::SnapshotEof)
                    }
                    JobEffect::Call { call, .. } if !self.outcome.is_empty() => {
                        self.outcome.push(JobInput::Called { from: self.states[at].me(), call });
                        continue;
                    }
                    JobEffect::Call { call, .. } => {
                        self.costs.messages.extend(name_of_vote(&call).map(|name| (at, name)));
                        inputs.push_back((1 - at, JobInput::Called { from: self.states[at].me(), call }));
                        continue;
                    }
                    _ => continue,
                };
                let name = message.words(job).map_or("+OK".into(), |mut words| words.swap_remove(0));
                self.costs.messages.push((at, name));
                match message {
                    Message::Decided(_) => self.outcome.push(JobInput::Received { job, message }),
                    _ if message.opens() => inputs.push_back((1 - at, JobInput::Opened(message))),
                    _ => inputs.push_back((1 - at, JobInput::Received { job, message })),
                }
            }
        }
    }

    /// Takes a step, and lets the jobs proceed in a second one. A node saves each by itself. Returns the
    /// effects for jobs.
    fn step(&mut self, at: usize, first: Input) -> Vec<JobEffect> {
        let mut of_jobs = Vec::new();
        for input in [first, Input::Job(JobInput::ProceedAll)] {
            let mut out = Effects::new();
            self.states[at].step(self.config, input, &self.held[at], &mut out);
            self.costs.note_saves(at, &out);
            if out.0.contains(&Effect::DropKeys(slot())) {
                self.held[at].0 = 0;
            }
            of_jobs.extend(out.of_jobs().cloned());
        }
        of_jobs
    }

    /// The source hears the claim of the target, without which it deletes no key.
    fn claim(&mut self) {
        let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
        let message = Box::new(slotproof_model::Message { header: self.states[1].header(self.config), body });
        let link = Link::Inbound(Some(self.states[1].me()));
        let claim = Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least };
        self.step(0, claim);
    }
}

/// Runs the job in the model. Returns the views of the source and of the target after it, and its costs.
///
/// On the bus the target sends its claim and two calls. `overtaking` says how many of them arrive before DECIDED.
fn predict(states: &mut [NodeState; 2], config: &Config, keys: u64, overtaking: usize) -> ([View; 2], Costs) {
    let words = move_to(states[1].me().as_str());
    let words: Vec<&[u8]> = words[1..].iter().map(|word| word.as_bytes()).collect();
    let command = JobCommand::parse(&words).expect("well formed").expect("a command");
    let mut model =
        Model { states, config, held: [Keys(keys), Keys(0)], costs: Costs::default(), outcome: Vec::new() };
    model.deliver(0, JobInput::Command { command, dice: Dice::Least });
    let mut arrivals = Vec::from_iter(std::mem::take(&mut model.outcome).into_iter().map(Some));
    let decided = arrivals[0].take();
    arrivals.insert(overtaking.min(arrivals.len()), decided);
    for arrival in arrivals {
        match arrival {
            Some(input) => model.deliver(0, input),
            None => model.claim(),
        }
    }
    // A node asks whether its record is needed, and then forgets it. The source does so first.
    [0, 0, 1, 1].into_iter().for_each(|at| model.deliver(at, JobInput::Tidy));
    ([0, 1].map(|at| view(&model.states[at], model.held[at].0)), model.costs)
}

fn count(node: &Node) -> u64 {
    match node.ask(&format!("CLUSTER COUNTKEYSINSLOT {}", slot())) {
        Ok(Value::Int(keys)) => keys.unsigned_abs(),
        other => panic!("no count: {other:?}"),
    }
}

/// Two masters of one server, between which the slot moves there and back.
struct Pair {
    name: &'static str,
    cluster: Cluster,
    atomic: Atomic,
    owner: usize,
}

impl Pair {
    /// Returns `None` if the server has no atomic migration.
    fn start((name, program): (&'static str, Program)) -> Option<Self> {
        let cluster = Cluster::start(2, &program, &[], false).expect("two nodes");
        let knows = |request| cluster.nodes[0].ask(request).is_ok();
        let atomic = match program {
            Program::Slotproof(..) => Atomic::HandOver,
            _ if knows("CLUSTER GETSLOTMIGRATIONS") => Atomic::Valkey,
            _ if knows("CLUSTER MIGRATION STATUS ALL") => Atomic::Redis,
            _ => {
                eprintln!("{name} is left out: this version has no atomic migration");
                return None;
            }
        };
        cluster.form(2).expect("a cluster");
        Some(Self { name, cluster, atomic, owner: usize::from(u16::from(slot()) >= 8192) })
    }

    /// Returns the owner of the slot, and the other node.
    fn nodes(&self) -> [&Node; 2] {
        [&self.cluster.nodes[self.owner], &self.cluster.nodes[1 - self.owner]]
    }

    fn fill(&self, load: servers::Load) {
        let (mut request, value) = (vec!["MSET".to_string()], load.value());
        request.extend((0..load.keys).flat_map(|n| [format!("{TAG}{n}"), value.clone()]));
        let mut owner = self.nodes()[0].connect().expect("a connection");
        owner.ask(&["FLUSHALL"]).and_then(|_| owner.ask(&request)).expect("the keys");
    }

    /// Moves the slot with this number of keys, and compares a hand-over with the model.
    fn round(&mut self, keys: u64) -> Duration {
        let (config, nodes) = (config(), self.nodes());
        let predicted = (self.atomic == Atomic::HandOver)
            .then(|| predict(&mut nodes.map(|node| started(node, &config)), &config, keys, 0).0);
        let took = self.move_slot();
        assert_eq!(count(nodes[1]), keys, "the keys at the target");
        if let Some(predicted) = predicted {
            assert_eq!(predicted[1].0, nodes[1].id().expect("a name"), "the owner in the model");
            assert_eq!(nodes.map(|node| view(&state(node, &config), count(node))), predicted);
        }
        self.owner = 1 - self.owner;
        took
    }

    /// Returns the time until the target serves the slot. Then it waits until both nodes are at rest.
    fn move_slot(&self) -> Duration {
        let nodes = self.nodes();
        let start = self.atomic.start(&format!("{0} {0}", slot()), &nodes[1].id().expect("a name"));
        let mut at = nodes.map(|node| node.connect().expect("a connection"));
        let words = Vec::from_iter(["CLUSTER"].into_iter().chain(start.split(' ')));
        let begun = Instant::now();
        at[usize::from(self.atomic == Atomic::Redis)].ask(&words).expect("a job");
        while matches!(at[1].call(&["EXISTS", TAG]).expect("a reply"), Value::Error(_)) {
            assert!(begun.elapsed() < PATIENCE, "the job of {} does not end", self.name);
            std::thread::sleep(Duration::from_micros(100));
        }
        let took = begun.elapsed();
        let is_at_rest = |node: &Node| {
            let text = |request| node.ask(request).map(|reply| reply.text().unwrap_or_default());
            let info = text("INFO cluster")? + &text("CLUSTER INFO")?;
            let counters = [
                "handover_records",
                "cluster_slot_migration_active_tasks",
                "cluster_slot_migration_active_trim_running",
            ];
            Ok(counters.iter().all(|name| info_field(&info, name).is_none_or(|count| count == "0")))
        };
        self.cluster.wait_settled().expect("one owner");
        self.cluster
            .wait("the job is over", |it| Ok(count(nodes[0]) == 0 && it.all(is_at_rest)?))
            .expect("an end");
        took
    }
}

/// Names the messages on the connection of a job.
fn message(bytes: &[u8]) -> Option<(usize, Option<String>)> {
    let (len, words) = counts::resp(bytes)?;
    let name = match words[..] {
        [b"+OK handover"] => Some(&b"+OK"[..]),
        [b"CLUSTER", b"SYNCSLOTS", name, ..] => Some(name).filter(|name| !matches!(*name, b"ACK" | b"CAPA")),
        _ => None,
    };
    Some((len, name.map(|name| String::from_utf8_lossy(name).into_owned())))
}

/// Names the calls of the vote on the bus.
fn call(bytes: &[u8]) -> Option<(usize, Option<String>)> {
    let frame = bytes.get(..u32::from_be_bytes(*bytes.get(4..)?.first_chunk()?) as usize)?;
    let call = wire::decode(frame).ok().and_then(|message| Call::from_body(&message.body)?.ok());
    Some((frame.len(), call.as_ref().and_then(name_of_vote)))
}

/// Runs one job between nodes that announce relays, and compares its costs with those in the model.
fn count_costs(program: &Program) {
    const KEYS: usize = 100;
    let (cluster, log, config) =
        (Cluster::start(2, program, &[], false).expect("two nodes"), Log::default(), config());
    let owner = usize::from(u16::from(slot()) >= 8192);
    for (side, node) in [owner, 1 - owner].map(|at| &cluster.nodes[at]).into_iter().enumerate() {
        let port = counts::relay(side, node.port, message, &log, &Arc::default());
        let bus = counts::relay(side, node.bus_port(), call, &log, &Arc::default());
        node.ask(&format!("CONFIG SET cluster-announce-port {port} cluster-announce-bus-port {bus}"))
            .expect("OK");
    }
    cluster.form(2).expect("a cluster");
    let pair = Pair { name: "ours", cluster, atomic: Atomic::HandOver, owner };
    pair.fill(servers::Load::of_small_keys(KEYS));
    let states = pair.nodes().map(|node| started(node, &config));
    let predicted = [0, 1, 2, 3].map(|it| predict(&mut states.clone(), &config, KEYS as u64, it).1);
    let before = pair.nodes().map(counts::fsyncs);
    pair.move_slot();
    let (after, mut messages) = (pair.nodes().map(counts::fsyncs), Vec::new());
    for message in log.lock().expect("the log").iter() {
        let is_repeated = message.1.starts_with("ACCEPT") && messages.contains(message);
        messages.extend((!is_repeated).then(|| message.clone()));
    }
    let counted = Costs { messages, fsyncs: [0, 1].map(|at| after[at] - before[at]) };
    assert!(predicted.iter().all(|it| *it == predicted[0]), "the order changes the costs: {predicted:?}");
    counts::report("handover", "a hand-over of 100 keys", &predicted[0], &counted);
}

fn benches(c: &mut Criterion) {
    let installed = servers::installed();
    count_costs(&installed[0].1);
    let mut pairs = Vec::from_iter(installed.into_iter().filter_map(Pair::start));
    servers::groups(c, "handover", [100, 1000, 10_000], |group, load, has_model| {
        let keys = load.keys as u64;
        for pair in &mut pairs {
            pair.fill(load);
            group.bench_function(BenchmarkId::new(pair.name, load.parameter), |b| {
                b.iter_custom(|rounds| (0..rounds).map(|_| pair.round(keys)).sum());
            });
        }
        if has_model {
            let config = config();
            let states = pairs[0].nodes().map(|node| started(node, &config));
            group.bench_function(BenchmarkId::new("model", keys), |b| {
                b.iter_batched_ref(
                    || states.clone(),
                    |it| predict(it, &config, keys, 0),
                    BatchSize::PerIteration,
                );
            });
        }
    });
}

criterion_group!(name = handover; config = common::settings(10, 2); targets = benches);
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
