//! Tests the choices of a file that a verdict names, and the lines STOP, SHUTDOWN and START.

use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::world::{Findings, World};

const HEAD: &str =
    "name = 'w'\nfamily = 'failover'\nabout = 'y'\nstale_headers = 0\nexpect = { S6 = 'holds' }";

fn checked(scenario: Scenario) -> Findings {
    let findings = World::new(scenario).expect("a world").check(100_000);
    assert_eq!(findings.evidence, Evidence::Explored);
    findings
}

/// A move whose MIGRATE has this mark for a refusal.
fn move_with(mark: &str) -> String {
    format!(
        "{HEAD}\nslots = 3\nkey = [{{ name = 'k', slot = 1, at = 'A' }}]\n\
         node = [{{ name = 'A', epoch = 1, slots = [0, 1] }}, {{ name = 'B', epoch = 2, slots = [2] }}]\n\
         [[operator]]\nscript = ['B: SETSLOT 1 IMPORTING A', 'A: SETSLOT 1 MIGRATING B', 'A -> B{mark}: MOVE 1', \
         'B: SETSLOT 1 NODE B', 'A: SETSLOT 1 NODE B']"
    )
}

#[test]
fn only_a_script_that_ignores_a_refused_migrate_loses_the_key() {
    for (mark, times, is_lost) in [("?", "0", false), ("?", "1", true), ("", "1", false), ("~", "1", false)] {
        let found =
            checked(Scenario::parse_changed(&move_with(mark), "refused_migrates", times).expect("a key"));
        assert_eq!(found.violation("S6").is_some(), is_lost, "{mark} {times}: {found}");
        assert!(found.untried.is_empty(), "{found}");
    }
}

#[test]
fn a_verdict_names_each_choice_until_it_is_tried() {
    for key in ["clients", "refused_migrates"] {
        for (value, is_named) in [("0", true), ("1", false)] {
            let notes = checked(Scenario::parse_changed(&move_with(""), key, value).expect("a key"))
                .beyond_bounds
                .concat();
            assert_eq!(notes.contains(&format!("`--sweep {key}=0..1`")), is_named, "{notes}");
            assert!(notes.contains("`--sweep epoch_order=all`"), "{notes}");
        }
    }
}

#[test]
fn a_sweep_deals_the_epochs_out_in_each_order() {
    let text = "like = 'migration-stolen'";
    let epochs = |order: &str| {
        Scenario::parse_changed(text, "epoch_order", order).map(|it| [0, 1, 2].map(|n| it.nodes[n].epoch))
    };
    let orders = Scenario::parse(text).and_then(|it| it.swept_values("epoch_order", "all")).expect("orders");
    let all = Vec::from_iter(orders.iter().map(|order| epochs(order).expect("an order")));
    assert_eq!(all, [[1, 2, 3], [1, 3, 2], [2, 1, 3], [3, 1, 2], [2, 3, 1], [3, 2, 1]]);
    assert!(["A<B", "A<B<B", "A<B<C<D", ""].iter().all(|order| epochs(order).is_err()));
}

/// A master whose files lack its key, with a replica and a script.
fn shard_with(script: &str, more: &str) -> String {
    format!(
        "{HEAD}\nslots = 1\nkey = [{{ name = 'k', slot = 0, at = 'A', unsaved_at = ['A'] }}]\n\
         node = [{{ name = 'A', epoch = 1, slots = [0] }}, {{ name = 'R', replica_of = 'A' }}]\n\
         [[operator]]\nscript = [{script}]\n{more}"
    )
}

#[test]
fn a_rolling_update_needs_its_failover() {
    for more in ["", "[options]\nkeep_unread_disks = false\nkeep_unread_reports = false"] {
        for (failover, is_lost) in [("", true), ("'R: FAILOVER', 'wait A.replica_of == R',", false)] {
            let text = shard_with(&format!("{failover} 'A: STOP', 'A: START', 'wait A.up'"), more);
            let found = checked(Scenario::parse(&text).expect("a scenario"));
            assert_eq!(found.violation("S6").is_some(), is_lost, "{text}\n{found}");
            assert!(found.untried.is_empty(), "{found}");
        }
    }
}

#[test]
fn a_shutdown_saves_the_data() {
    let files = "[streams]\nwrites = 0\nfiles = 'snapshot'";
    for (end, is_lost) in [("STOP", true), ("SHUTDOWN", false)] {
        let text = shard_with(&format!("'R: STOP', 'A: {end}', 'A: START', 'wait A.up'"), files);
        let found = checked(Scenario::parse(&text).expect("a scenario"));
        assert_eq!(found.violation("S6").is_some(), is_lost, "{text}\n{found}");
        assert!(found.untried.is_empty(), "{found}");
    }
}

/// Returns whether a shard with this script can reach a state.
fn can_reach(script: &str, state: &str, more: &str) -> bool {
    let text = shard_with(script, &format!("[[reach]]\nname = 'it'\nstate = '{state}'\n{more}"));
    let text = format!("clients = 1\n{}", text.replace(", unsaved_at = ['A']", ""));
    let found = checked(Scenario::parse(&text).expect("a scenario"));
    found.result("it").expect("a result").story.is_some()
}

#[test]
fn a_shutdown_waits_for_a_replica_that_runs() {
    let is_behind = "A.down && A.copy(k) != R.copy(k)";
    assert!(can_reach("'A: STOP'", is_behind, ""));
    assert!(!can_reach("'A: SHUTDOWN'", is_behind, ""));
    assert!(can_reach("'A: SHUTDOWN'", "A.down", ""));
    assert!(can_reach("'R: STOP', 'A: SHUTDOWN'", is_behind, ""));
}

#[test]
fn peers_learn_a_new_address_unless_they_have_moved_too() {
    let is_lost = "operator(1).done && A.up && R.up && !R.sees(A).right_address";
    let [one, both] = [
        "'A: STOP', 'A: START NEW-ADDRESS'",
        "'A: STOP', 'R: STOP', 'A: START NEW-ADDRESS', 'R: start new-address'",
    ];
    assert!(!can_reach("'A: STOP', 'A: START'", is_lost, ""));
    assert!(can_reach(one, is_lost, ""));
    assert!(!can_reach(one, is_lost, "at_rest = true"));
    assert!(can_reach(both, is_lost, "at_rest = true"));
}

/// A replica of Redis 8.8 stays without its master in this update, and one of Valkey 9.1 does not.
#[test]
fn a_replica_of_redis_keeps_dialling_an_address_that_gossip_has_replaced() {
    let world = |rules: &str, more: &str| {
        Scenario::parse(&format!(
            "{}\nrules = '{rules}'\nslots = 2\nsettled = true\nkey = [{{ name = 'k', slot = 0, at = 'A' }}]\n\
             node = [{{ name = 'A', epoch = 1, slots = [0] }}, {{ name = 'B', epoch = 2, slots = [1] }}, \
             {{ name = 'R', replica_of = 'A' }}]\n[[operator]]\nscript = ['R: SHUTDOWN', 'A: SHUTDOWN', \
             'R: START NEW-ADDRESS', 'wait R.up', 'A: START NEW-ADDRESS']\n[streams]\nwrites = 0\n{more}",
            HEAD.replace("S6", "L8")
        ))
    };
    let smaller = "[options]\nkeep_unread_disks = false\nkeep_unread_reports = false\nsuspicion_of = ['A']";
    for (rules, is_left_behind) in [("redis_8", true), ("valkey_9_1", false), ("hardened", false)] {
        let found = checked(world(rules, smaller).expect("a scenario"));
        assert_eq!(found.violation("L8").is_some(), is_left_behind, "{found}");
    }
    assert!(world("hardened", "[options]\nschedules = 2").is_err_and(|it| it.0.contains("no `schedules`")));
}

#[test]
fn a_stopped_node_stays_down_and_is_suspected() {
    let script = "'A: STOP', 'wait R.sees(A).pfail', 'wait A.up', 'A: START'";
    let found = checked(Scenario::parse(&shard_with(script, "")).expect("a scenario"));
    assert_eq!(Vec::from_iter(found.untried_parts.keys()), ["operator 1", "wait A.up"]);
}

#[test]
fn a_script_that_hangs_before_its_start_leaves_a_slot_unserved() {
    for (script, is_violated) in [("'A: STOP'", false), ("'A: STOP', 'wait A.up', 'A: START'", true)] {
        let text = shard_with(script, "").replace("S6", "L1").replace(", unsaved_at = ['A']", "");
        let found = checked(Scenario::parse(&text).expect("a scenario"));
        assert_eq!(found.violation("L1").is_some(), is_violated, "{found}");
    }
}

#[test]
fn wrong_lines_about_processes_are_refused() {
    for (line, advice) in [
        ("A: START", "wants a line `A: STOP`"),
        ("A: RESTART", "write `A: STOP`"),
        ("A: STOP NOW", "without arguments"),
        ("A: START NEW-ADDRESS", "wants a line `A: STOP`"),
        ("R: START AT 10.0.0.9", "START or START NEW-ADDRESS"),
    ] {
        let text = shard_with(&format!("'R: STOP', 'R: START', '{line}'"), "");
        let mistake = Scenario::parse(&text).expect_err(line).0;
        assert!(mistake.contains(advice), "{mistake}");
    }
}
