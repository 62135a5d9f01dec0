//! Claim: a verdict names each assumption of the environment that applies, until its key drops it.

use slotproof_model::check::scenario::{Assumption, Scenario};
use slotproof_proofs::pages;

/// Valkey moves a key, has a replica, and may crash. The arguments are further keys of the node A, and
/// further lines behind `[faults]`.
fn assumed(of_node: &str, tail: &str) -> String {
    let text = format!(
        "name = 'x'\nfamily = 'failover'\nabout = 'y'\nrules = 'valkey_9_1'\nslots = 2\nstale_headers = 0\n\
         node = [{{ name = 'A', epoch = 2, slots = [0]{of_node} }}, {{ name = 'B', epoch = 3, slots = [1] }}, \
         {{ name = 'R', replica_of = 'A' }}]\nkey = [{{ name = 'k', slot = 0, at = 'A' }}]\n\
         operator = [{{ script = ['A -> B: MOVE 0'] }}]\nexpect = {{ S1 = 'holds' }}\n[faults]\ncrashes = 1\n{tail}"
    );
    assumed_in(&text)
}

fn assumed_in(text: &str) -> String {
    let lines = Scenario::parse(text).expect("a scenario").conditions();
    lines.into_iter().filter(|(label, _)| *label == "ASSUMED").map(|(_, text)| text).collect()
}

#[test]
fn each_assumption_is_named_until_its_key_drops_it() {
    let split = "[[directives]]\nnodes = ['A']\npermanent_partitions = 1";
    let named = assumed("", "")
        + &assumed("", "[streams]")
        + &assumed("", split)
        + &assumed_in("like = 'views-switched-off'")
        + &assumed_in("like = 'views-handover'");
    let all_nodes = "[[directives]]\nnodes = ['A', 'B', 'R']";
    for assumption in Assumption::ALL {
        assert!(named.contains(&assumption.to_string()), "{assumption}");
        let Some(keys) = assumption.dropped_by else { continue };
        let without = match keys.split('`').nth(1).expect("a key") {
            "[streams]" | "files" => assumed("", "[streams]\nfiles = 'snapshot'"),
            "disk" => assumed(", disk = { epoch = 1 }", "nodes = ['A']"),
            "mutation" => assumed(", mutation = 'sends_vote_twice'", ""),
            "early_pfail" => assumed("", "early_pfail = 2"),
            "early_ballots" => assumed_in("like = 'views-switched-off'\nfaults.early_ballots = 1"),
            key => assumed("", &format!("full_disks = 1\n{all_nodes}\n{key} = true")),
        };
        assert!(!without.contains(assumption.name), "{assumption}");
    }
}

#[test]
fn a_key_that_drops_only_a_part_leaves_the_assumption_named() {
    let best_effort = "[[directives]]\nnodes = ['A', 'B', 'R']\nbest_effort_saves = true";
    for (of_node, tail, name) in [
        (", disk = { epoch = 1 }", "", "nodes.conf survives"),
        ("", "early_pfail = 1", "a MIGRATE ends"),
        ("", "early_pfail = 2\n[options]\nsuspicion_of = ['B']", "a MIGRATE ends"),
        ("", "early_pfail = { times = 2, links = ['A -> B'] }", "a MIGRATE ends"),
        ("", &format!("full_disks = {{ times = 1, nodes = ['R'] }}\n{best_effort}"), "ignores a failed save"),
    ] {
        assert!(assumed(of_node, tail).contains(name), "{of_node}{tail}");
    }
}

#[test]
fn tables_of_assumptions_are_current() {
    let row = |it: &Assumption| {
        [it.name, it.meaning, it.needs, it.dropped_by.unwrap_or("no key")].map(String::from)
    };
    let columns = ["assumption", "meaning", "named in a world with", "dropped by"];
    pages::compare(
        "docs/design/verification.md",
        &[("assumptions", pages::table(columns, Assumption::ALL.iter().map(row)))],
    );
}
