//! Lists the worlds of healthy clusters, and compares their stored verdicts with the search. With
//! `SLOTPROOF_WRITE_TABLES=1` the long tests write the tables.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use slotproof_model::NodeId;
use slotproof_model::views::Setting;

use super::*;
use crate::admin::manager::settings::Settings;
use crate::admin::manager::{Move, set_of};
use crate::admin::planner::crashes::End;
use crate::admin::planner::laboratory::Laboratory;
use crate::admin::planner::snapshot::Snapshot;
use crate::admin::planner::tests::{ONE_CRASH, UNLIMITED, cluster};
use crate::admin::planner::trial::Round;
use crate::admin::planner::{Faults, Part, Server, Way, replace, slots};
use crate::admin::readiness::replacement::Stage;

const VALKEY: &str = "valkey-9.1.0";
const REDIS: &str = "redis-8.8.0";
const SLOTPROOF: &str = "slotproof";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Change {
    Guarded,
    Atomic,
    Replace,
}

/// The clusters of a table.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Setup {
    Usual,
    /// A master with slots has the config epoch 0, as after ADDSLOTS and MEET.
    EpochZero,
    /// All nodes have `cluster-require-full-coverage no`.
    PartialCoverage,
    /// All nodes have `cluster-linearizable auto`, and are members.
    Linearizable,
}

/// A cluster whose nodes agree.
#[derive(Clone, Debug)]
struct Shape {
    /// The config epoch of each master. The first one is the source, and the second the target.
    epochs: Vec<u64>,
    /// Whether the current epoch is above all of these.
    is_ahead: bool,
    has_empty_target: bool,
    /// The master of each replica.
    replicas: Vec<usize>,
    has_reversed_names: bool,
    /// The value of `cluster-require-full-coverage`. All other settings are the defaults.
    requires_coverage: bool,
    is_linearizable: bool,
}

impl Shape {
    fn all(orders: &[[u64; 3]]) -> Vec<Self> {
        let shape = |epochs: &[u64; 3], is_ahead| Self {
            epochs: epochs.into(),
            is_ahead,
            has_empty_target: false,
            replicas: vec![0, 1],
            has_reversed_names: false,
            requires_coverage: true,
            is_linearizable: false,
        };
        orders.iter().flat_map(|epochs| [shape(epochs, false), shape(epochs, true)]).collect()
    }

    /// Each master but an empty one has two slots.
    fn cluster(&self, server: &str) -> Snapshot {
        let slots = |n: u16| if n == 1 && self.has_empty_target { 0..0 } else { 2 * n..2 * n + 2 };
        let masters = Vec::from_iter((0..).map(slots).zip(self.epochs.iter().copied()));
        let mut cluster = cluster(&masters, &self.replicas, "hardened");
        let ids = Vec::from_iter(cluster.nodes.iter().map(|n| n.id));
        let descending = |n: usize| format!("{:040x}", ids.len() - n).parse().expect("a name");
        let reversed: BTreeMap<&NodeId, NodeId> = ids.iter().zip((0..).map(descending)).collect();
        let name = |id: NodeId| if self.has_reversed_names { reversed[&id] } else { id };
        let server: Server = server.parse().expect("a server");
        for node in &mut cluster.nodes {
            (node.id, node.master, node.server) = (name(node.id), node.master.map(name), server.clone());
            node.views = if self.is_linearizable { Setting::Auto } else { Setting::No };
            node.current_epoch += u64::from(self.is_ahead);
            node.view.iter_mut().for_each(|it| (it.id, it.master) = (name(it.id), it.master.map(name)));
        }
        for node in cluster.nodes.iter_mut().filter(|_| !self.requires_coverage) {
            node.settings.set("cluster-require-full-coverage", "no");
        }
        cluster
    }

    /// Returns the worlds that decide whether a command moves this number of slots.
    fn moves(&self, change: Change, server: &str, count: u16) -> Vec<Trial> {
        let cluster = self.cluster(server);
        let (from, to) = (cluster.nodes[0].id, cluster.nodes[1].id);
        let pair = slots::pairs(&Vec::from_iter((0..count).map(|slot| Move { slot, from, to }))).remove(0);
        let atomic = cluster.nodes[0].server.atomic().filter(|_| change == Change::Atomic);
        let faults = if atomic.is_some() { ONE_CRASH } else { Faults::default() };
        let mut trials = pair.trials(&cluster, faults, &Way { atomic, ..Way::default() });
        // A restart can lose a key in an atomic migration, which makes the other crashes needless.
        trials.retain(|it| matches!(it.crashes[..], [] | [("master", End::Restart)]));
        // A job that empties its source is rare, and its delays would take most of the table's time.
        trials.retain(|it| atomic.is_none() || count == 1 || it.round != Round::Delays);
        trials
    }

    /// Returns the worlds in which a fresh node replaces the node at this position.
    fn replacement(&self, server: &str, old: usize, by_role: bool) -> Vec<Trial> {
        let mut cluster = self.cluster(server);
        let mut new = cluster.nodes[0].clone();
        // With reversed names, the new node has the least one.
        let name = if self.has_reversed_names { "0" } else { "f" };
        (new.id, new.slots) = (name.repeat(40).parse().expect("a name"), set_of([]));
        (new.epoch, new.current_epoch) = (0, 0);
        new.view.truncate(1);
        (new.view[0].id, new.view[0].epoch, new.view[0].slots) = (new.id, 0, Arc::new(set_of([])));
        let old = &cluster.nodes[old];
        let parts = replace::parts([old.id, new.id], old.master.or(Some(old.id)), Stage::Join);
        new.settings = Settings::defaults();
        cluster.nodes.push(new);
        let way = Way { by_role, ..Way::default() };
        let mut trials = Vec::from_iter(parts.iter().flat_map(|part| part.trials(&cluster, ONE_CRASH, &way)));
        // If the epoch of a fresh node collides, a fourth node makes worlds of many millions of states.
        trials.retain(|Trial { scenario: Scenario { about, nodes, .. }, .. }| {
            let collides = nodes.iter().any(|n| n.epoch == 0 && !n.slots.is_empty());
            !(about == "A node joins." && collides && nodes.len() > 3)
        });
        trials
    }
}

/// Returns the worlds of a table. A world has at most three masters, and only the order of their
/// epochs. So these shapes have the worlds of larger and older clusters too.
fn worlds(change: Change, server: &str, setup: Setup) -> Vec<Trial> {
    let orders = [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]];
    let mut shapes = Shape::all(&orders.map(|it| it.map(|n| n - u64::from(setup == Setup::EpochZero))));
    if change != Change::Replace {
        // A master that has just joined can have the epoch 0.
        let empty = [shapes.clone(), Shape::all(&[[1, 0, 2], [2, 0, 1]])].concat();
        shapes.extend(empty.into_iter().map(|it| Shape { has_empty_target: true, ..it }));
    }
    let requires_coverage = setup != Setup::PartialCoverage;
    let mut all = Vec::new();
    for shape in shapes {
        for has_reversed_names in [false, true] {
            let is_linearizable = setup == Setup::Linearizable;
            let shape = Shape { has_reversed_names, requires_coverage, is_linearizable, ..shape.clone() };
            all.extend(match change {
                Change::Replace => [0, 3].map(|old| shape.replacement(server, old, true)).concat(),
                _ => [1, 2].map(|count| shape.moves(change, server, count)).concat(),
            });
        }
    }
    all
}

fn searched(trial: &Trial) -> Tried {
    Laboratory::new(UNLIMITED).one(trial, UNLIMITED).expect("a valid world")
}

/// Returns a row without its digest. A world has none if it refuses a change, because that needs
/// the steps to the loss, or if it was not explored to the end.
fn row(tried: &Tried) -> Option<String> {
    let refuses = tried.is_without_fault() && tried.harm() >= Harm::Unreachable;
    let findings =
        String::from_iter(tried.findings.iter().map(|it| format!(" {}={:?}", it.property, it.harm)));
    (tried.complete && tried.evidence == tried.world.as_ref().map(evidence) && !refuses)
        .then(|| format!("{} {}{findings}", tried.states, tried.unreplicated_writes_lost))
}

const STALE: &str =
    "is out of date: SLOTPROOF_WRITE_TABLES=1 cargo test --lib stored::tests::table -- --ignored";

fn compare_table(change: Change, server: &str, setup: Setup) {
    let by_digest = |setup| {
        let worlds = worlds(change, server, setup).into_iter();
        BTreeMap::from_iter(worlds.map(|it| (digest(&it.scenario).expect("a file"), it)))
    };
    let (mut worlds, usual) = (by_digest(setup), by_digest(Setup::Usual));
    worlds.retain(|digest, _| setup == Setup::Usual || !usual.contains_key(digest));
    let line = |(digest, trial): (&String, &Trial)| {
        let tried = searched(trial);
        Some(format!("{digest} {}\n", row(&tried)?))
    };
    let table = String::from_iter(worlds.iter().filter_map(line));
    let ending = match setup {
        Setup::Usual => "",
        Setup::EpochZero => "-epoch-0",
        Setup::PartialCoverage => "-partial-coverage",
        Setup::Linearizable => "-linearizable",
    };
    let name =
        format!("{change:?}-{}{ending}.txt", server.split('-').next().unwrap_or(server)).to_lowercase();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/admin/planner/stored").join(&name);
    if std::env::var_os("SLOTPROOF_WRITE_TABLES").is_some() {
        std::fs::write(&path, &table).expect("a writable file");
    }
    assert!(std::fs::read_to_string(path).expect("a table") == table, "{name} {STALE}");
}

#[test]
#[ignore = "long: 300 s"]
fn table_of_guarded_moves_on_valkey_is_current() {
    compare_table(Change::Guarded, VALKEY, Setup::Usual);
}

#[test]
#[ignore = "long: 50 s"]
fn table_of_guarded_moves_on_redis_is_current() {
    compare_table(Change::Guarded, REDIS, Setup::Usual);
}

#[test]
#[ignore = "long: 25 s"]
fn table_of_atomic_migrations_on_valkey_is_current() {
    compare_table(Change::Atomic, VALKEY, Setup::Usual);
}

#[test]
#[ignore = "long: 25 s"]
fn table_of_atomic_migrations_on_redis_is_current() {
    compare_table(Change::Atomic, REDIS, Setup::Usual);
}

#[test]
#[ignore = "long: 70 s"]
fn table_of_replacements_on_valkey_is_current() {
    compare_table(Change::Replace, VALKEY, Setup::Usual);
}

#[test]
#[ignore = "long: 70 s"]
fn table_of_replacements_on_redis_is_current() {
    compare_table(Change::Replace, REDIS, Setup::Usual);
}

#[test]
#[ignore = "long: 70 s"]
fn table_of_replacements_on_slotproof_is_current() {
    compare_table(Change::Replace, SLOTPROOF, Setup::Usual);
}

#[test]
#[ignore = "long: 95 s"]
fn table_of_replacements_in_linearizable_shards_is_current() {
    compare_table(Change::Replace, SLOTPROOF, Setup::Linearizable);
}

#[test]
#[ignore = "long: 140 s"]
fn table_of_guarded_moves_on_valkey_with_epoch_0_is_current() {
    compare_table(Change::Guarded, VALKEY, Setup::EpochZero);
}

#[test]
#[ignore = "long: 50 s"]
fn table_of_guarded_moves_on_redis_with_epoch_0_is_current() {
    compare_table(Change::Guarded, REDIS, Setup::EpochZero);
}

#[test]
#[ignore = "long: 25 s"]
fn table_of_atomic_migrations_on_valkey_with_epoch_0_is_current() {
    compare_table(Change::Atomic, VALKEY, Setup::EpochZero);
}

#[test]
#[ignore = "long: 25 s"]
fn table_of_atomic_migrations_on_redis_with_epoch_0_is_current() {
    compare_table(Change::Atomic, REDIS, Setup::EpochZero);
}

#[test]
#[ignore = "long: 50 s"]
fn table_of_replacements_on_valkey_with_epoch_0_is_current() {
    compare_table(Change::Replace, VALKEY, Setup::EpochZero);
}

#[test]
#[ignore = "long: 50 s"]
fn table_of_replacements_on_redis_with_epoch_0_is_current() {
    compare_table(Change::Replace, REDIS, Setup::EpochZero);
}

#[test]
#[ignore = "long: 55 s"]
fn table_of_guarded_moves_on_redis_with_partial_coverage_is_current() {
    compare_table(Change::Guarded, REDIS, Setup::PartialCoverage);
}

#[test]
#[ignore = "long: 410 s"]
fn table_of_guarded_moves_on_valkey_with_partial_coverage_is_current() {
    compare_table(Change::Guarded, VALKEY, Setup::PartialCoverage);
}

/// Returns the worlds of each change in clusters that no table was made from.
fn worlds_of_larger_clusters() -> Vec<Trial> {
    let mut all = Vec::new();
    for (replicas, epochs) in [
        (0, vec![1, 0, 2, 3]),
        (1, vec![9, 14, 2, 30]),
        (2, vec![70, 8, 5, 31, 12]),
        (0, vec![0, 4, 1, 2]),
        (1, vec![3, 0, 7, 5]),
        (2, vec![6, 2, 0, 9, 4]),
    ] {
        let shape = Shape {
            is_ahead: replicas < 2,
            is_linearizable: false,
            has_empty_target: replicas == 0,
            replicas: Vec::from_iter(0..epochs.len()).repeat(replicas),
            has_reversed_names: replicas == 1,
            requires_coverage: true,
            epochs,
        };
        for (server, count) in [(VALKEY, 1), (VALKEY, 2), (REDIS, 1), (REDIS, 2)] {
            all.extend([Change::Guarded, Change::Atomic].map(|it| shape.moves(it, server, count)).concat());
            if !shape.epochs.contains(&0) {
                let partial = Shape { requires_coverage: false, ..shape.clone() };
                all.extend(partial.moves(Change::Guarded, server, count));
            }
        }
        // No table has the small worlds in which a master without a replica leaves.
        if replicas == 0 {
            continue;
        }
        // The position 6 is a replica.
        let old = if replicas == 1 { 2 } else { 6 };
        all.extend([VALKEY, REDIS].map(|server| shape.replacement(server, old, true)).concat());
        if !shape.epochs.contains(&0) {
            let both = [false, true].map(|is_linearizable| Shape { is_linearizable, ..shape.clone() });
            all.extend(both.map(|it| it.replacement(SLOTPROOF, old, true)).concat());
        }
    }
    all
}

#[test]
#[ignore = "slow"]
fn larger_clusters_are_covered_and_small_worlds_have_the_verdict_of_the_search() {
    let mut smallest = BTreeMap::new();
    for trial in worlds_of_larger_clusters() {
        let stored = verdict(&trial, &trial.scenario);
        let stored = stored.unwrap_or_else(|| panic!("a table {STALE}\n{:?}", trial.scenario.to_toml()));
        let Scenario { rules, linearizable, about, reach, .. } = &trial.scenario;
        let kind =
            format!("{rules} {linearizable} {about} {} {:?} {:?}", reach.len(), trial.round, trial.crashes);
        if stored.states < 10_000 {
            smallest.entry(kind).or_insert((trial, stored));
        }
    }
    assert!(smallest.len() > 20, "{}", smallest.len());
    for (kind, (trial, stored)) in smallest {
        assert_eq!(row(&stored), row(&searched(&trial)), "{kind}: its table {STALE}");
    }
}

#[test]
fn a_cluster_that_differs_has_no_stored_verdict() {
    let is_stored = |alter: fn(&mut Snapshot)| {
        let mut cluster =
            Shape { replicas: Vec::new(), ..Shape::all(&[[1, 2, 3]]).remove(0) }.cluster(VALKEY);
        alter(&mut cluster);
        let moves = [Move { slot: 0, from: cluster.nodes[0].id, to: cluster.nodes[1].id }];
        let trials = slots::pairs(&moves)[0].trials(&cluster, Faults::default(), &Way::default());
        trials.iter().any(|it| verdict(it, &it.scenario).is_some())
    };
    assert!(is_stored(|_| ()), "a table {STALE}");
    assert!(!is_stored(|it| it.nodes[1].current_epoch = 2));
    assert!(!is_stored(|it| it.nodes[1].view[0].epoch = 0));
    assert!(!is_stored(|it| it.nodes[2].view[0].slots = Arc::new(set_of([]))));
    assert!(!is_stored(|it| it.nodes[2].server = "valkey-8.0.2".parse().expect("a server")));
    assert!(!is_stored(|it| it
        .nodes
        .iter_mut()
        .for_each(|it| it.settings.set("cluster-allow-replica-migration", "no"))));
}

#[test]
#[ignore = "long: 90 s"]
fn names_do_not_change_the_verdicts_of_a_replacement() {
    for (server, has_reversed_names, epochs) in [
        (VALKEY, true, [4, 1, 9]),
        (REDIS, false, [4, 1, 9]),
        (SLOTPROOF, true, [4, 1, 9]),
        (VALKEY, false, [0, 1, 9]),
        (REDIS, true, [4, 0, 9]),
    ] {
        let shape = Shape { has_reversed_names, ..Shape::all(&[epochs]).remove(1) };
        let result = |it: Tried| (it.harm(), it.complete, it.unreplicated_writes_lost, it.fault);
        let stored = |it: &Trial| verdict(it, &it.scenario).expect("a stored verdict");
        let mut by_role = Vec::from_iter(shape.replacement(server, 0, true).iter().map(stored).map(result));
        let mut by_name =
            Vec::from_iter(shape.replacement(server, 0, false).iter().map(searched).map(result));
        by_role.sort();
        by_name.sort();
        assert_eq!(by_role, by_name, "{server}");
    }
}

#[test]
#[ignore = "long: 90 s"]
fn a_client_adds_no_harm_to_a_delay_at_the_last_slot() {
    for server in [VALKEY, REDIS] {
        let mut trials = Shape::all(&[[1, 2, 3]])[1].moves(Change::Guarded, server, 2);
        trials.retain(|it| it.scenario.clients == 0);
        assert!(!trials.is_empty());
        for mut trial in trials {
            let stored = verdict(&trial, &trial.scenario).expect("a stored verdict");
            trial.scenario.clients = 1;
            let tried = searched(&trial);
            assert!(
                tried.complete && tried.harm() <= stored.harm(),
                "{server}: {}: {:?}",
                trial.fault,
                tried.findings
            );
        }
    }
}
