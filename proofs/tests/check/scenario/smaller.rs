//! Tests the advice for worlds that are too large.

use slotproof_model::check::scenario::Scenario;

/// A master with two replicas dies.
fn two_replicas(a: &str, rest: &str) -> Scenario {
    let text = format!(
        "name = 'mine'\nfamily = 'failover'\nabout = 'y'\nslots = 3\nstale_headers = 0\n\
         node = [{{ name = 'A', epoch = 1, slots = [0]{a} }}, {{ name = 'B', epoch = 2, slots = [1] }}, \
         {{ name = 'C', epoch = 3, slots = [2] }}, {{ name = 'R', replica_of = 'A' }}, \
         {{ name = 'S', replica_of = 'A' }}]\nexpect = {{ L4 = 'holds' }}\n{rest}"
    );
    Scenario::parse(&text).expect("a scenario")
}

#[test]
fn advice_names_only_what_the_file_does_not_do() {
    let options = "[options]\ngossip = false\nknown_failures = true\nclear_reports = true";
    let advice = |scenario: Scenario| scenario.smaller().join("\n");
    let much = advice(two_replicas("", "[faults]\ndeaths = 1"));
    for key in ["gossip = false", "known_failures = true", "`nodes`", "down = true", "more_elections = 1"] {
        assert!(much.contains(key), "{key}: {much}");
    }
    assert!(!much.contains("stale_headers") && !much.contains("[[client]]"), "{much}");
    let little = advice(two_replicas(
        "",
        &format!("{options}\n[faults]\ndeaths = 1\nnodes = ['A']\nmore_elections = 1"),
    ));
    assert!(little.starts_with("`down = true`") && little.contains("`more_elections = 0`"), "{little}");
    let mut done = two_replicas(", down = true", &format!("{options}\n[faults]\nmore_elections = 0"));
    done.symmetric = vec![vec!["R".into(), "S".into()]];
    assert_eq!(advice(done), "");
    // The world has a pause, for which this option is refused.
    let paused = advice(two_replicas("", "[faults]\ndeaths = 1\npauses = 1"));
    assert!(!paused.contains("known_failures"), "{paused}");
}

#[test]
#[ignore = "slow"]
fn a_similar_world_is_found() {
    let similar = |scenario: Scenario| scenario.similar_built_in();
    assert_eq!(similar(two_replicas("", "[faults]\ndeaths = 1")), Some("failover-two-replicas"));
    assert_eq!(similar(two_replicas(", down = true", "")), Some("failover-two-replicas"));
    assert_eq!(similar(two_replicas("", "[faults]\ncuts_in = 3\npauses = 3\nresets = 3")), None);
}
