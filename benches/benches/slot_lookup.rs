//! Measures how long it takes to find the slot of a key, and to find its slot and its route. The
//! keys are mixes as applications write them, or have one length of 8 to 256 bytes, with and without a
//! hash tag. The baseline is the computation of Redis,
//! which looks for a tag and divides a byte at a time. The line `model` reads the owner from the state
//! of the model, and `route` asks the routing table, as a node does.
//!
//! Times on a shared machine are noisy, so the comparison that counts is the table at the end of
//! the run: all functions are timed in turn, and the fastest rounds are compared, because other
//! work on the machine only adds time.
#![allow(missing_docs, clippy::print_stdout)]

mod common;
#[path = "common/mixes.rs"]
mod mixes;

use std::hint::black_box;
use std::time::{Duration, Instant};

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, Throughput, criterion_group};
use slotproof_model::{
    Address, Config, Effects, Epoch, Flags, Input, NoKeys, NodeId, NodeState, RequestKind, Route, RouteTable,
    SLOTS, Saved, SavedNode, Slot, SlotSet, Timer, key_slot,
};

const SIZES: [usize; 5] = [8, 16, 32, 64, 256];
/// The number of keys. It is small, so that the keys and the table of their pointers stay in the
/// fastest cache.
const KEYS: usize = 256;

/// The baseline: `keyHashSlot` and `crc16` of Redis.
struct Bytewise([u16; 256]);

impl Bytewise {
    fn new() -> Self {
        let mut table = [0; 256];
        for (b, entry) in table.iter_mut().enumerate() {
            *entry =
                (0..8).fold((b as u16) << 8, |c, _| if c & 0x8000 != 0 { (c << 1) ^ 0x1021 } else { c << 1 });
        }
        Self(table)
    }

    fn slot(&self, key: &[u8]) -> u16 {
        let crc = Self::tag(key)
            .iter()
            .fold(0u16, |crc, &b| (crc << 8) ^ self.0[usize::from((crc >> 8) as u8 ^ b)]);
        crc % SLOTS
    }

    fn tag(key: &[u8]) -> &[u8] {
        let Some(open) = key.iter().position(|&b| b == b'{') else { return key };
        let after = &key[open + 1..];
        match after.iter().position(|&b| b == b'}') {
            Some(length) if length > 0 => &after[..length],
            _ => key,
        }
    }
}

/// The keys of one row.
struct Row {
    /// `plain`, `tagged` or `mix`.
    kind: &'static str,
    /// The length of the keys, or the name of the mix.
    name: String,
    keys: Vec<Vec<u8>>,
}

fn rows() -> Vec<Row> {
    let sized =
        |kind| SIZES.map(|size| Row { kind, name: size.to_string(), keys: keys(size, kind == "tagged") });
    let mix = |(at, name): (usize, &str)| Row { kind: "mix", name: name.into(), keys: mixes::mix(at) };
    ["plain", "tagged"]
        .into_iter()
        .flat_map(sized)
        .chain(mixes::MIXES.into_iter().enumerate().map(mix))
        .collect()
}

/// Returns keys of `size` bytes. If `tagged` is true, they have a hash tag of half their length.
fn keys(size: usize, tagged: bool) -> Vec<Vec<u8>> {
    (0..KEYS)
        .map(|n| {
            let name = NodeId::from_seed(n as u128).to_string().repeat(7);
            let mut key = name.as_bytes()[..size].to_vec();
            if tagged {
                key[0] = b'{';
                key[size / 2] = b'}';
            }
            key
        })
        .collect()
}

/// The state of one of three masters, with one slot open. Clients know where their keys are, so this
/// master has nearly all slots.
fn state(config: &Config) -> NodeState {
    let id = |n: u16| NodeId::from_seed(u128::from(n));
    let nodes = (0..3u16).map(|n| {
        let mut slots = SlotSet::new(SLOTS);
        for s in (0..SLOTS).filter(|s| (s % 256).saturating_sub(253) == n) {
            slots.insert(Slot::new(s));
        }
        SavedNode {
            id: id(n),
            address: Address { ip: "127.0.0.1".into(), port: 7000 + n, pport: 0, cport: 17000 + n },
            hostname: None,
            flags: if n == 0 { Flags::MASTER.with(Flags::MYSELF) } else { Flags::MASTER },
            master: None,
            config_epoch: Epoch(u64::from(n) + 1),
            slots,
        }
    });
    let saved = Saved {
        me: id(0),
        current_epoch: Epoch(3),
        last_vote_epoch: Epoch(0),
        nodes: nodes.collect(),
        migrating: [(Slot::new(0), id(1))].into(),
        importing: [].into(),
    };
    let mut nodes = saved.nodes.clone();
    nodes.sort_by_key(|n| n.id);
    let mut state = NodeState::from_saved(&Saved { nodes, ..saved }, config);
    for input in [Input::Start, Input::Timer(Timer::StartupDelay)] {
        state.step(config, input, &NoKeys, &mut Effects::new());
    }
    state
}

#[inline(always)]
fn route(table: &RouteTable, key: &[u8]) -> Route {
    table.route(RequestKind::default(), [key], |k| key_slot(k), |_| true)
}

/// Finds the route in the state of the model, without a routing table.
fn route_in_model(state: &NodeState, key: &[u8]) -> Route {
    let slot = key_slot(key);
    let owner = state.owner(slot).expect("all slots are owned").id;
    if owner == state.me() { Route::Serve } else { Route::Moved(slot, owner) }
}

/// Reports the time for one key, so that the plots have the length of a key on their axis.
fn measure(group: &mut BenchmarkGroup<'_, WallTime>, name: &str, row: &Row, f: impl Fn(&[u8]) -> u32) {
    group.bench_function(BenchmarkId::new(name, &row.name), |b| {
        let keys = row.keys.len() as u64;
        b.iter_custom(|lookups| {
            run(&row.keys, lookups / keys, &f) + run(&row.keys[..(lookups % keys) as usize], 1, &f)
        });
    });
}

fn benches(c: &mut Criterion) {
    let config = Config::default();
    let state = state(&config);
    let table = state.route_table(&config);
    let baseline = Bytewise::new();
    for rows in rows().chunk_by(|a, b| a.kind == b.kind) {
        let mut group = c.benchmark_group(format!("slot_lookup/{}", rows[0].kind));
        for row in rows {
            check(&state, &table, &baseline, &row.keys);
            group.throughput(Throughput::Bytes((row.keys.concat().len() / row.keys.len()) as u64));
            measure(&mut group, "hash", row, |k| u16::from(key_slot(k)).into());
            measure(&mut group, "route", row, |k| (route(&table, k) == Route::Serve).into());
            measure(&mut group, "redis", row, |k| baseline.slot(k).into());
            measure(&mut group, "model", row, |k| (route_in_model(&state, k) == Route::Serve).into());
        }
        group.finish();
    }
}

/// Checks that the routing table agrees with the state that it was made from, and that all
/// functions find equal slots.
fn check(state: &NodeState, table: &RouteTable, baseline: &Bytewise, keys: &[Vec<u8>]) {
    for key in keys {
        assert_eq!(u16::from(key_slot(key)), baseline.slot(key));
        assert_eq!(route(table, key), route_in_model(state, key), "the table and the state disagree");
    }
}

/// Times the three functions in turn, 201 times, and prints the fastest round of each.
fn compare() {
    let config = Config::default();
    let table = state(&config).route_table(&config);
    let baseline = Bytewise::new();
    println!("          ns a key: Redis    slot  faster    slot and route  of it the route");
    for Row { kind, name, keys } in rows() {
        let (mut redis, mut slot, mut both) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..201 {
            redis.push(time(&keys, |k| baseline.slot(k).into()));
            slot.push(time(&keys, |k| u16::from(key_slot(k)).into()));
            both.push(time(&keys, |k| (route(&table, k) == Route::Serve).into()));
        }
        let [redis, slot, both] =
            [redis, slot, both].map(|times| times.into_iter().fold(f64::INFINITY, f64::min));
        let (faster, route) = (redis / slot, both - slot);
        println!("{kind:>6} {name:>10}: {redis:>7.2} {slot:>7.2} {faster:>6.1}x {both:>17.2} {route:>16.2}");
    }
}

/// Returns the nanoseconds that `f` takes for each key.
fn time(keys: &[Vec<u8>], f: impl Fn(&[u8]) -> u32) -> f64 {
    let rounds = (10 * KEYS).div_ceil(keys.len());
    run(keys, rounds as u64, f).as_nanos() as f64 / (rounds * keys.len()) as f64
}

/// Returns the time that `f` takes for some rounds over all keys.
fn run(keys: &[Vec<u8>], rounds: u64, f: impl Fn(&[u8]) -> u32) -> Duration {
    let start = Instant::now();
    for _ in 0..rounds {
        black_box(black_box(keys).iter().map(|k| f(k)).sum::<u32>());
    }
    start.elapsed()
}

criterion_group!(name = slot_lookup; config = common::settings(30, 1); targets = benches);

fn main() {
    // `cargo test --benches` runs this with `--test`. Then the answers are compared, and nothing is
    // timed.
    slot_lookup();
    Criterion::default().configure_from_args().final_summary();
    if !std::env::args().any(|a| a == "--test" || a == "--list") {
        compare();
    }
}
