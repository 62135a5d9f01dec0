//! Tests that a verdict names the bounds of its world.

use slotproof_model::check::language;
use slotproof_model::check::scenario::Scenario;

#[test]
fn what_a_bound_leaves_out_is_named_with_its_remedy() {
    let left_out = |like: &str, more: &str| {
        let scenario = Scenario::parse(&format!("like = '{like}'\n{more}")).expect("a scenario");
        let untried = scenario.untried.iter().map(|name| (name.clone(), String::new())).collect();
        scenario.beyond_bounds(&untried).join("\n")
    };
    let late = left_out("failover", "");
    assert!(late.contains("`--sweep stale_headers=0..1`") && !late.contains("election"), "{late}");
    assert_eq!(left_out("failover", "stale_headers = 1"), "");
    let pings = left_out("fd-2-lost-ping", "");
    assert!(pings.contains("stale heartbeats") && !pings.contains("--sweep"), "{pings}");
    let elections = left_out("failover-old-epoch", "stale_headers = 1");
    assert!(elections.contains("which is 2 after one"), "{elections}");
    assert!(elections.contains("`--sweep more_elections=2..3`"), "{elections}");
    let two = "[faults]\nmore_elections = [{ times = 1 }, { times = 2 }]";
    let elections = left_out("failover", &format!("stale_headers = 1\n{two}"));
    assert!(elections.contains("which is 3 after one"), "{elections}");
    assert!(elections.contains("`--sweep faults.more_elections.1.times=1..2`"), "{elections}");
    assert_eq!(left_out("hardened-old-epoch", "stale_headers = 1"), "", "no run repeats an election");
    let split = left_out("hardened-two-masters", "stale_headers = 1");
    let limit = "100 ms";
    assert!(split.contains(limit), "{split}");
    assert!(language::explain("votes_split_again")[0].text.contains(limit), "the key says so too");
}

#[test]
fn votes_are_split_again_only_where_nothing_else_ends_an_election() {
    let refused = |more: &str| {
        let text = format!("like = 'failover-two-masters'\n{more}");
        Scenario::parse(&text).err().is_some_and(|e| e.0.contains("`votes_split_again` wants"))
    };
    assert!(!refused("") && !refused("[faults]\nmore_elections = 3"));
    assert!(refused("[faults]\nresets = 1"));
    assert!(refused("operator = [{ script = ['F: FAILOVER'] }]"));
    let late = "{ name = 'A', epoch = 0, slots = [0], down = true }, { name = 'D', epoch = 1, slots = [1] }, \
                { name = 'F', replica_of = 'A', believes = [{ node = 'A', flag = 'fail' }] }";
    assert!(refused(&format!("node = [{late}]")), "D does not know that A has failed");
}
