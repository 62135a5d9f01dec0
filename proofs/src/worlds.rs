//! The built-in worlds as tables, with the counts of the ledger.

use std::collections::BTreeSet;

use slotproof_model::Rules;
use slotproof_model::check::language;
use slotproof_model::check::meanings::{MEANINGS, property_in_words};
use slotproof_model::check::scenario::{Class, Evidence, Expect, Scenario};

use crate::counterexamples::links;
use crate::pages::{grouped, table, tsv};
use crate::{Row, built_in, sets};

/// The folders of `model/scenarios`, and what their worlds are about.
const FAMILIES: [(&str, &str); 8] = [
    ("gossip", "gossip: members, epochs, owners of slots"),
    ("failure", "failure detection by majority"),
    ("migration", "slot migration: SETSLOT, MIGRATE, redirections"),
    ("atomic", "atomic slot migration of Valkey and of Redis"),
    ("handover", "the hand-over of the hardened rules"),
    ("failover", "failover: elections of replicas"),
    ("shard", "shard: replication streams, data files, restarts"),
    ("views", "linearizable shards: views, gates, ballots"),
];

/// A world and its row.
struct World {
    row: Row,
    scenario: Scenario,
}

fn worlds(rows: &[Row]) -> Vec<World> {
    rows.iter().map(|&row| World { row, scenario: built_in(row.0) }).collect()
}

/// Returns a table with a row for each family, and the totals. It counts samples apart.
pub fn by_family(rows: &[Row]) -> String {
    let all = worlds(rows);
    let lines = FAMILIES.iter().map(|(family, about)| {
        let of: Vec<&World> = all.iter().filter(|w| folder_of(w.row.0) == *family).collect();
        let violated = of.iter().filter(|w| !w.row.4.is_empty()).count();
        let [explored, sampled] = [Evidence::Explored, Evidence::Sampled].map(|evidence| size(&of, evidence));
        [(*about).to_string(), explored, sampled, violated.to_string()]
    });
    let columns = ["family", "worlds explored to the end", "worlds sampled", "worlds with a known hazard"];
    let [explored, sampled] =
        [Evidence::Explored, Evidence::Sampled].map(|it| size(&Vec::from_iter(&all), it));
    format!(
        "{}\nOf {} worlds, {explored} are explored to the end, {sampled} are sampled, and none is cut off. \
         `cargo test` searches the small ones, and `SLOTPROOF_LONG=1 scripts/test-all` all of them.",
        table(columns, lines),
        all.len(),
    )
}

/// Counts the worlds with this evidence, and their states.
fn size(worlds: &[&World], evidence: Evidence) -> String {
    let states =
        Vec::from_iter(worlds.iter().filter(|w| w.scenario.best_evidence() == evidence).map(|w| w.row.2));
    match states.len() {
        0 => "0".into(),
        count => format!("{count} with {} states", grouped(states.iter().sum())),
    }
}

/// Returns the table of the options that a file can set, by their classes.
pub fn options_by_class() -> String {
    let mut all = built_in("gossip-2").classes();
    all.retain(|(key, _)| !language::explain(key).is_empty());
    let effects = [
        (Class::Reduction, "stays the same"),
        (Class::Assumption, "names it in a line `ASSUMED` or `NOT TRIED`"),
        (Class::Sample, "is *sampled*"),
        (Class::Capacity, "is *cut off* if the search reaches it"),
        (Class::Setting, "is about nodes with this setting"),
    ];
    let line = |(class, effect): (Class, &str)| {
        let keys = Vec::from_iter(all.iter().filter(|it| it.1 == class).map(|(key, _)| format!("`{key}`")));
        [class.to_string(), effect.into(), keys.join(", ")]
    };
    table(["class", "the verdict", "keys of `[options]` and `[streams]`"], effects.map(line))
}

/// Whether a world is also explored with the hardened rules. Worlds that set rules or switches
/// themselves are not.
pub fn is_hardened_too(row: &Row) -> bool {
    !has_own_rules(&built_in(row.0))
}

fn has_own_rules(scenario: &Scenario) -> bool {
    let is_plain = scenario.rules == "redis_7_0" && scenario.switches.is_empty();
    !is_plain || scenario.nodes.iter().any(|n| n.rules.is_some())
}

/// Returns tables of all worlds, family by family. Only `slotproof check --all` explores the worlds
/// in `further`. The worlds in `left` still violate something with the hardened rules.
pub fn in_full(rows: &[Row], further: &[Row], left: &[(&str, &str)]) -> String {
    let mut text = String::new();
    let all = worlds(rows);
    let more = worlds(further);
    let [redis_7_0, redis_8, valkey, hardened] = Rules::SETS.try_into().expect("four sets");
    let own = ["world", "about", "nodes", "events", "stale_headers", "states", "depth", "holds", "violated"];
    let columns: [&str; 13] = joined(own, [redis_7_0, redis_8, valkey, hardened]);
    let others = sets::read();
    let line = |world: &World| joined::<_, 13>(line(world), under_each_set(world, &others, left));
    let only_with_all = |world: &World| {
        let mut line = line(world);
        line[1].push_str(" (only with `--all`)");
        line
    };
    for (family, about) in FAMILIES {
        let lines = all.iter().filter(|w| folder_of(w.row.0) == family).flat_map(|w| {
            let at_further = more.iter().filter(|m| m.row.0 == w.row.0);
            std::iter::once(line(w)).chain(at_further.map(only_with_all))
        });
        let long = more.iter().filter(|w| w.scenario.long && folder_of(w.row.0) == family);
        let lines = lines.chain(long.map(only_with_all));
        let table = table(columns, lines);
        text.push_str(&format!("## {about}\n\n{}\n{table}\n", legend(&table)));
    }
    text
}

/// Returns the file from which `slotproof explain` describes each world at the bound that it ships
/// with. The arguments are those of [`in_full`].
pub fn for_explain(rows: &[Row], further: &[Row], left: &[(&str, &str)]) -> String {
    let [redis_7_0, redis_8, valkey, hardened] = Rules::SETS.try_into().expect("four sets");
    let others = sets::read();
    let record = |world: World| {
        let (name, stale, states, depth, violated) = world.row;
        let [a, b, c, d] = under_each_set(&world, &others, left);
        let (nodes, events) = (world.scenario.nodes.len().to_string(), moves(&world.scenario));
        [
            name.into(),
            nodes,
            events,
            stale.to_string(),
            grouped(states),
            depth.to_string(),
            violated.into(),
            a,
            b,
            c,
            d,
        ]
    };
    let all = worlds(&[rows, further].concat());
    tsv(
        [
            "world",
            "nodes",
            "events",
            "stale_headers",
            "states",
            "depth",
            "violated",
            redis_7_0,
            redis_8,
            valkey,
            hardened,
        ],
        all.into_iter().filter(has_files).map(record),
    )
}

/// Says what a world violates under each of [`Rules::SETS`].
fn under_each_set(world: &World, others: &sets::Results, left: &[(&str, &str)]) -> [String; 4] {
    let (name, evidence) = (world.row.0, world.scenario.best_evidence());
    let sets: [&str; 4] = Rules::SETS.try_into().expect("four sets");
    sets.map(|set| match others.get(&(name.into(), set.into())) {
        _ if set == world.scenario.rules => "own".into(),
        _ if set == "hardened" && !has_own_rules(&world.scenario) => {
            left.iter().find(|row| row.0 == name).map_or(sets::all_hold(evidence), |row| row.1).into()
        }
        Some(found) if has_files(world) => found.cell(evidence),
        _ => String::new(),
    })
}

/// Lists the meanings of the codes in a table that is too wide to have them in its cells.
fn legend(table: &str) -> String {
    let words = BTreeSet::from_iter(table.split(|c: char| !c.is_ascii_alphanumeric()));
    let used = MEANINGS.iter().filter(|(code, _)| words.contains(code));
    let items = Vec::from_iter(used.map(|(code, _)| format!("- {}\n", property_in_words(code))));
    format!(
        "The table names these [properties](../../docs/reference/properties.md) by their codes:\n\n{}",
        items.concat()
    )
}

fn joined<T, const N: usize>(first: [T; 9], second: [T; 4]) -> [T; N] {
    let all: Vec<T> = first.into_iter().chain(second).collect();
    all.try_into().unwrap_or_else(|_| panic!("a row has {N} cells"))
}

/// Whether the counterexamples of a row are in `proofs/counterexamples`. It has those of each world
/// at the world's own bound.
fn has_files(world: &World) -> bool {
    world.row.1 == world.scenario.stale_headers
}

/// Returns the folder of `model/scenarios` that holds the file of a world.
pub fn folder_of(name: &str) -> String {
    let scenarios = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../model/scenarios");
    let mut folders = scenarios.read_dir().expect("the folder of scenarios").flatten();
    let folder = folders.find(|folder| folder.path().join(format!("{name}.toml")).exists());
    folder.expect("a built-in world has a file").file_name().to_string_lossy().into_owned()
}

fn line(world: &World) -> [String; 9] {
    let (name, stale, states, depth, violated) = world.row;
    let violated =
        if has_files(world) { links(&world.row, "../counterexamples/") } else { violated.to_string() };
    let s = &world.scenario;
    let nevers = s.never.iter().filter(|it| it.expect.0 == Expect::Violated);
    let nevers = nevers.map(|it| format!("happens: {}", it.name.as_deref().unwrap_or("a forbidden state")));
    let violated =
        Vec::from_iter([violated].into_iter().chain(nevers).filter(|it| !it.is_empty())).join(", ");
    let holds: Vec<&str> =
        s.expect.iter().filter(|(_, e)| **e == Expect::Holds).map(|(name, _)| name.as_str()).collect();
    let about = match s.rules.as_str() {
        "redis_7_0" => s.about.clone(),
        rules => format!("{} (rules: `{rules}`)", s.about),
    };
    [
        // The anchor is the target of links in proofs/results/rules.md.
        format!(
            "`{name}` <a id=\"{name}\"></a> ([file](../../model/scenarios/{}/{name}.toml))",
            folder_of(name)
        ),
        about,
        s.nodes.len().to_string(),
        moves(s),
        stale.to_string(),
        grouped(states),
        depth.to_string(),
        match s.best_evidence() {
            Evidence::Explored => holds.join(" "),
            evidence => format!("{evidence} (`{}`): {}", s.sampled_by().join("`, `"), holds.join(" ")),
        },
        violated,
    ]
}

/// The events of a world beside messages: operators, clients and faults.
fn moves(s: &Scenario) -> String {
    let of_operators: usize = s.operators.iter().map(|o| usize::from(o.deaths)).sum();
    let counts = [
        (s.operators.len(), "operator", "operators"),
        (s.operators.iter().map(|o| o.script.len()).sum(), "line of a script", "lines of scripts"),
        (of_operators, "crash of an operator", "crashes of an operator"),
        (s.clients + s.client_kinds.iter().map(|c| c.count).sum::<usize>(), "client", "clients"),
        (s.keys.len(), "key", "keys"),
    ];
    let told = counts.iter().filter(|(n, ..)| *n > 0).map(|(n, one, many)| match n {
        1 => format!("1 {one}"),
        n => format!("{n} {many}"),
    });
    told.chain(s.faults.in_words()).collect::<Vec<String>>().join(", ")
}
