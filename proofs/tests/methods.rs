//! Claim: each method of moving a slot gives the guarantees that the table in `docs/operate/losses.md` shows.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::check::meanings::property_in_words;
use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::world::World;
use slotproof_model::recipe::{Attempt, Method};
use slotproof_proofs::pages;

use crate::guarded::{NOT_FINISHED, lines, recipe};

const PAGE: &str = "docs/operate/losses.md";
const MAX_STATES: usize = 1_000_000;
const SCHEDULES: u8 = 8;
const LOST: &str = "the last value survives";
const MOVED: &str = "the slot has moved";

/// The name of a method, the rules of its nodes, and its recipe unless it is atomic.
type Way = (&'static str, &'static str, Option<Method>);

const WAYS: [Way; 8] = [
    ("Redis 8.8, key by key", "redis_8", Some(Method::RedisCli)),
    ("Redis 8.8, guarded", "redis_8", Some(Method::Guarded)),
    ("Redis 8.8, atomic", "redis_8", None),
    ("Valkey 9.1, key by key", "valkey_9_1", Some(Method::RedisCli)),
    ("Valkey 9.1, guarded", "valkey_9_1", Some(Method::Guarded)),
    ("Valkey 9.1, atomic", "valkey_9_1", None),
    ("Slotproof, key by key", "hardened", Some(Method::RedisCli)),
    ("Slotproof, hand-over", "hardened", None),
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    None,
    Restart,
    TargetFails,
}

#[test]
#[ignore = "slow"]
fn the_rows_without_a_fault_are_current() {
    let page = pages::read(PAGE);
    for way in WAYS {
        let row = row(way, Fault::None).join(" | ");
        assert!(page.contains(&row), "{PAGE} lacks the row {row}");
    }
}

#[test]
#[ignore = "long: 30 s"]
fn tables_of_methods_are_current() {
    let faults = [Fault::None, Fault::Restart, Fault::TargetFails];
    let rows = faults.into_iter().flat_map(|fault| WAYS.map(|way| row(way, fault)));
    let [deleted, masters, replicas] = ["S8", "S21", "S22"].map(property_in_words);
    let columns = ["fault", "method", LOST, &deleted, &masters, &replicas];
    pages::compare(PAGE, &[("methods", pages::table(columns, rows))]);
}

/// What the worlds of a row show about a guarantee. Later values are worse.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cell {
    Holds,
    Sampled,
    Violated,
}

fn row(way: Way, fault: Fault) -> [String; 6] {
    let mut cells = BTreeMap::new();
    // A fault need not strike, so the small worlds without it come first.
    for fault in BTreeSet::from([Fault::None, fault]) {
        for epochs in [[2, 1], [1, 2]] {
            let world = |followed| scenario(way, fault, epochs, followed);
            let mut at_masters = world((fault == Fault::TargetFails).then_some("B"));
            let mut with_client = vec![LOST, "S8", "S21"];
            if fault == Fault::TargetFails {
                // Any failover can lose a new write, so only the value from before the move counts.
                with_client.retain(|name| *name != LOST);
                // All orders are too many in a hand-over, and with a client.
                at_masters.options.schedules =
                    if (way.1, way.2) == ("hardened", None) { SCHEDULES } else { 0 };
                search(at_masters.clone(), &[LOST], &mut cells);
                at_masters.options.schedules = SCHEDULES;
            }
            search(Scenario { clients: 1, ..at_masters }, &with_client, &mut cells);
            for master in ["A", "B"] {
                let mut at_replica = world(Some(master));
                if fault != Fault::None && (way.1, way.2) == ("hardened", None) {
                    at_replica.options.schedules = SCHEDULES;
                }
                search(at_replica, &["S22"], &mut cells);
            }
        }
    }
    let [lost, deleted, masters, replicas] = [LOST, "S8", "S21", "S22"].map(|name| match cells[name] {
        Cell::Holds => "yes",
        Cell::Sampled => "yes in a sample",
        Cell::Violated => "**no**",
    });
    let name = match fault {
        Fault::None => "none",
        Fault::Restart => "a master restarts",
        Fault::TargetFails => "the target fails",
    };
    [name, way.0, lost, deleted, masters, replicas].map(String::from)
}

/// Adds the results of a world to those of these cells that are not violated yet.
fn search(scenario: Scenario, names: &[&'static str], cells: &mut BTreeMap<&str, Cell>) {
    let open = Vec::from_iter(names.iter().copied().filter(|name| cells.get(name) != Some(&Cell::Violated)));
    if open.is_empty() {
        return;
    }
    let at_best = if scenario.best_evidence() == Evidence::Explored { Cell::Holds } else { Cell::Sampled };
    let world = World::new(scenario).expect("a world");
    let all = world.all_properties().into_iter().chain(world.read_properties());
    let judged = all.filter(|property| open.contains(&property.name()) || property.name() == MOVED);
    let judged = judged.map(|property| {
        let is_last = open == [property.name()];
        property.harmless(!is_last)
    });
    let search = world.search().only(judged).stop_at_violation().max_states(MAX_STATES);
    let report = search.run().expect("a report");
    for name in open {
        let found = if report.counterexample(name).is_some() { Cell::Violated } else { at_best };
        let is_shown =
            report.complete() && report.outcome(name).is_some() && report.counterexample(MOVED).is_some();
        assert!(
            found == Cell::Violated || is_shown,
            "{name} is open: {:?}, {:?}",
            report.bounds,
            world.scenario().to_toml()
        );
        cells.entry(name).and_modify(|cell| *cell = found.max(*cell)).or_insert(found);
    }
}

/// Returns the world in which a slot moves from A to B, which have these epochs. The replica R
/// follows the master `followed`.
fn scenario((_, rules, method): Way, fault: Fault, [a, b]: [u8; 2], followed: Option<&str>) -> Scenario {
    // The masters have heard the replica, which announces the epoch of its master.
    let heard = followed.map_or(String::new(), |master| {
        format!(", believes = [{{ node = 'R', epoch = {} }}]", if master == "A" { a } else { b })
    });
    let master =
        |name, epoch, slots| format!("{{ name = '{name}', epoch = {epoch}, slots = [{slots}]{heard} }}");
    let mut nodes = vec![master("A", a, "0, 1"), master("B", b, "2")];
    nodes.extend((fault == Fault::TargetFails).then(|| master("C", 3, "3")));
    let slots = nodes.len() + 1;
    nodes.extend(followed.map(|master| format!("{{ name = 'R', replica_of = '{master}' }}")));
    let nodes = nodes.join(", ");
    let replicas = if followed == Some("B") { "R" } else { "" };
    let mut script = match method {
        Some(method) => lines(1, &recipe('A', 'B', replicas, method).steps(), Attempt::First),
        None => vec!["A -> B: MOVE 1 ATOMIC".into()],
    };
    let mut recover = Vec::new();
    if (method, fault) == (Some(Method::Guarded), Fault::TargetFails) {
        let again = lines(1, &recipe('A', 'R', "", Method::Guarded).opening(), Attempt::AfterReplacement);
        recover.push([vec!["wait R.is_master && A.sees(R).is_master".into()], again].concat());
        script.push(NOT_FINISHED.into());
    }
    let faults = match fault {
        Fault::None => "",
        Fault::Restart => {
            "pauses_below_timeout = true\n[faults]\ncrashes = { times = 1, nodes = ['A', 'B'] }"
        }
        Fault::TargetFails => {
            "known_failures = true\nlate_failures = true\nlate_retries = true\nclear_reports = true\n\
             outdated_messages = false\nkeep_views_of_dead = false\n\
             [faults]\ndeaths = { times = 1, nodes = ['B'] }\nmore_elections = 1"
        }
    };
    // S6m excuses the writes that replication lag loses, for all properties of its world.
    let text = format!(
        "name = 'method'\nfamily = 'slot-migration'\nabout = 'A slot moves.'\nrules = '{rules}'\n\
         slots = {slots}\nstale_headers = 0\nnode = [{nodes}]\n\
         key = [{{ name = 'k', slot = 1, at = 'A', confirmed = true }}]\n\
         [[operator]]\nscript = {script:?}\nrecover = {recover:?}\n\
         [options]\ngossip = false\n{faults}\n\
         [expect]\nS6m = 'holds'\nS8 = 'holds'\n\
         [[reach]]\nname = '{MOVED}'\nstate = 'B.claims(1) && !A.claims(1)'\n\
         [[never]]\nname = '{LOST}'\nat_rest = true\n\
         state = \"k.written && !nodes.exists(n, n.up && n.copy(k) == 'latest')\""
    );
    Scenario::parse(&text).unwrap_or_else(|why| panic!("{why}\n{text}"))
}
