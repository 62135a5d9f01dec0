//! Tests that every key of the language is explained, and that mistakes are.

use slotproof_model::check::language::{explain, script_lines};
use slotproof_model::check::scenario::{BUILT_IN, Scenario};

fn names_in(table: &toml::Table, names: &mut Vec<String>) {
    for (name, value) in table {
        if !["expect", "switches"].contains(&name.as_str()) {
            names.push(name.clone());
            let inner = value.as_array().into_iter().flatten().chain([value]);
            inner.filter_map(toml::Value::as_table).for_each(|t| names_in(t, names));
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_key_of_the_built_in_scenarios_is_explained() {
    let mut names = Vec::new();
    for (_, text) in BUILT_IN {
        let table: toml::Table = text.parse().expect("TOML");
        names_in(&table, &mut names);
    }
    names.sort_unstable();
    names.dedup();
    for name in names.iter().filter(|n| *n != "options" && *n != "faults") {
        let keys = explain(name);
        assert!(!keys.is_empty() && keys.iter().all(|k| !k.text.is_empty()), "{name}: {keys:?}");
    }
    assert!(script_lines().contains("MOVE 0 REPLACE"));
}

#[test]
fn a_mistake_is_shown_with_its_line() {
    let file = |tail: &str| format!("like = \"abort-during-ask\"\nname = \"x\"\nabout = \"y\"\n{tail}");
    for (tail, line, valid) in [
        ("[expect]\nS99 = \"holds\"\n", "line 5", "S10"),
        ("[faults]\nnodes = [\"Q\"]\n", "line 5", "A, B"),
        ("rules = \"redis_9\"\n", "line 4", "hardened"),
        ("clints = 3\n", "line 4", "clients"),
        ("[[operator]]\nscript = [\"A SETSLOT 1 STABLE\"]\n", "line 5", "NODE: COMMAND"),
        ("[faults]\npauses = { times = 1, nodes = [\"Q\"] }\n", "line 5", "A, B"),
        ("[faults]\npauses = { times = 1, links = [\"A -> B\"] }\n", "line 5", "nodes = ["),
        ("[faults]\nresets = [{ times = 1, links = [\"A\"] }]\n", "line 5", "it reads"),
        ("[faults]\nresets = [{ times = 1, links = [\"A -> Q\"] }]\n", "line 5", "A, B"),
        ("[faults]\nlink_cuts = { tims = 1 }\n", "line 5", "times"),
        ("[faults]\ncrashes = 300\n", "line 5", "a number up to 255"),
        ("[faults]\ncrashes = \"A\"\n", "line 5", "a list of such tables"),
        ("[[client]]\nkeys = [\"q\"]\n", "line 5", "there are k"),
        ("[[client]]\ndoes = [\"increment\"]\n", "line 5", "delete"),
        ("[[client]]\nat = [\"Q\"]\n", "line 5", "A, B"),
        ("clients = 2\n[[client]]\ncount = 2\n", "line 4", "more than 3"),
    ] {
        let error = Scenario::parse(&file(tail)).expect_err("a mistake").to_string();
        assert!(error.contains(line) && error.contains(valid), "{tail}: {error}");
    }
    let error = Scenario::parse("name = \"x\"\nslots = \"many\"\n").expect_err("a mistake").to_string();
    assert!(error.contains("line 2"), "{error}");
}

/// The text is about the key with the mistake, and not about the key that contains it, or about a
/// key of another table that has this name.
#[test]
fn a_mistake_in_an_inline_table_is_explained() {
    let whole = "name = 'x'\nfamily = 'gossip'\nabout = 'y'\nslots = 1\nstale_headers = 0\n";
    for (node, answer) in [
        ("{ name = 'A', slot = [0] }", "(did you mean \"slots\"?)"),
        ("{ name = 'A', slots = 0 }", "`slots` is a list of numbers. The slots that the node owns."),
        ("{ name = 'A', slots = [0], epoch = '1' }", "`epoch` is a number. The config epoch"),
        ("{ name = 'A', believes = [{ node = 'A', epoch = '1' }] }", "The believed config epoch."),
        ("{ name = 'A', disk = { slot = [0] } }", "(did you mean \"slots\"?)"),
        ("{ name = 'A', manual_failover = 1 }", "`manual_failover` is \"asked\", "),
        ("{ epoch = 1 }", "`name` is text. The name of the node in this file."),
        ("{ name = 'A' }, 5", "`node` is a list of tables, like [[node]]. The nodes."),
    ] {
        for head in [whole, "like = 'abort-during-ask'\n"] {
            let error = Scenario::parse(&format!("{head}node = [{node}]\n")).expect_err(node).to_string();
            assert!(error.contains(answer), "{head}{node}: {error}");
        }
    }
}
