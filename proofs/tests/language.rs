//! Claim: a world treats budgets and clients as the language of scenarios describes them.

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_proofs::{Explored, built_in, explore};

/// Explores a built-in scenario with these changes.
fn over(like: &str, tail: &str) -> Explored {
    let text = format!("like = \"{like}\"\nname = \"x\"\nabout = \"y\"\n{tail}");
    explore(Scenario::parse(&text).expect("a scenario"))
}

fn states(e: &Explored) -> (usize, usize) {
    (e.report.states, e.report.depth)
}

#[test]
fn a_budget_as_a_number_a_table_and_a_list_is_one() {
    let plain = over("fd-3-cut-out", "stale_headers = 0");
    let table = over(
        "fd-3-cut-out",
        "stale_headers = 0\n[faults]\ncuts_out = { times = 1, nodes = [\"A\"] }\nnodes = []",
    );
    let list = over(
        "fd-3-cut-out",
        "stale_headers = 0\n[faults]\ncuts_out = [{ times = 1, nodes = [\"A\"] }]\nnodes = [\"B\"]",
    );
    assert_eq!(states(&plain), states(&table));
    assert_eq!(states(&plain), states(&list));
}

#[test]
fn budgets_of_one_kind_are_counted_apart() {
    let resets = |tail: &str| {
        over("gossip-2-reset", &format!("stale_headers = 0\n[faults]\nresets = {tail}")).report.states
    };
    let there = resets("{ times = 1, links = [\"A -> B\"] }");
    let back = resets("{ times = 1, links = [\"B -> A\"] }");
    let either = resets("{ times = 1, links = [\"A -> B\", \"B -> A\"] }");
    let each = resets("[{ times = 1, links = [\"A -> B\"] }, { times = 1, links = [\"B -> A\"] }]");
    let both = resets("{ times = 2, links = [\"A -> B\", \"B -> A\"] }");
    assert!(there < either && back < either && either < each, "{there} {back} {either} {each}");
    assert!(each != both, "the same connection twice is in the one, not in the other: {each} {both}");
}

#[test]
fn a_connection_breaks_only_where_it_may() {
    let resets = |links: &str| {
        over("gossip-2-reset", &format!("[faults]\nresets = {{ times = 1, links = [{links}] }}"))
    };
    let (there, back) = (resets("\"A -> B\""), resets("\"B -> A\""));
    assert_eq!(there.violated(), ["L2"], "the MEET of A is lost with A's connection");
    assert_eq!(back.violated(), [""; 0], "what B opened to A is none that carries the MEET");
    assert_eq!(states(&resets("\"A -> B\", \"B -> A\"")), states(&over("gossip-2-reset", "")));
}

#[test]
fn only_named_nodes_suspect_early() {
    let early = |tail: &str| over("fd-3-early", &format!("[faults]\nearly_pfail = {tail}"));
    let one = early("{ times = 3, links = [\"A -> C\"] }");
    let two = early("{ times = 2, links = [\"A -> C\", \"B -> C\"] }");
    // One node that suspects others without cause is never a majority, however often it does so.
    assert!(one.report.states < two.report.states);
    let fails = |e: &Explored| e.world.content_counts().2 > 0;
    assert!(!fails(&one) && fails(&two), "a FAIL is sent where two of three may err, and else not");
}

#[test]
fn a_cut_of_one_direction_is_between_two_nodes() {
    let cut = |what: &str| {
        over("fd-3-crash", &format!("stale_headers = 0\n[faults]\ndeaths = 0\nnodes = []\n{what}"))
    };
    let link = cut("link_cuts = { times = 1, links = [\"A -> B\"] }");
    assert!(link.report.complete());
    assert_eq!(link.world.content_counts().2, 0, "nobody sends a FAIL: C hears both");
    assert_eq!(link.violated(), [""; 0]);
    // A cut of everything that A sends leads to more states than a cut between two nodes.
    let out = cut("cuts_out = { times = 1, nodes = [\"A\"] }");
    assert!(link.report.states < out.report.states, "{} {}", link.report.states, out.report.states);
    let anywhere = cut("link_cuts = 1");
    assert!(anywhere.report.states > link.report.states);
}

#[test]
fn a_client_without_limits_is_a_client() {
    let plain = over("abort-during-ask", "clients = 2");
    let table = over("abort-during-ask", "clients = 1\n[[client]]\n");
    let same = over(
        "abort-during-ask",
        "clients = 0\n[[client]]\ncount = 2\ndoes = [\"write\", \"delete\"]\nkeys = [\"k\"]\nat = [\"A\", \"B\"]\nfollows = [\"ask\", \"moved\"]",
    );
    assert_eq!(states(&plain), states(&table));
    assert_eq!(states(&plain), states(&same));
}

#[test]
fn a_client_does_what_its_table_says() {
    let client = |tail: &str| {
        over(
            "abort-during-ask",
            &format!("clients = 0\n[[client]]\n{tail}\n[expect]\nS6 = \"holds\"\nS7 = \"holds\""),
        )
    };
    // H12 needs a write that follows an ASK.
    assert_eq!(client("at = [\"A\"]").steps("S6"), Some(6));
    assert_eq!(client("follows = [\"moved\"]").violated(), [""; 0]);
    assert_eq!(client("does = [\"delete\"]").violated(), [""; 0]);
    assert_eq!(client("at = [\"B\"]\nfollows = [\"ask\"]").violated(), [""; 0]);
    // B redirects the client to A, and A redirects it to B.
    let sent_on = client("at = [\"B\"]");
    assert_eq!(sent_on.steps("S6"), Some(7));
    assert!(sent_on.transcript("S6").contains("is sent on -> ASK B"), "{}", sent_on.transcript("S6"));
}

#[test]
fn clients_that_differ_are_told_apart() {
    let both = over(
        "abort-during-ask",
        "clients = 0\n[[client]]\ndoes = [\"write\"]\nat = [\"A\"]\n[[client]]\ndoes = [\"delete\"]\nat = [\"A\"]",
    );
    let alike = over("abort-during-ask", "clients = 0\n[[client]]\ncount = 2\nat = [\"A\"]");
    assert!(both.report.complete() && alike.report.complete());
    assert_eq!(both.steps("S6"), alike.steps("S6"));
    assert!(both.transcript("S6").contains("client 1 follows its ASK to B: SET k"));
    // In both worlds clients can do the same things. The states also contain which of the two
    // clients is waiting.
    assert!(both.report.states > alike.report.states, "{} {}", both.report.states, alike.report.states);
}

/// Returns the parts of a scenario that happen in no run.
fn untried(like: &str, tail: &str) -> Vec<String> {
    over(like, tail).world.untried().into_keys().collect()
}

#[test]
fn what_no_run_tries_is_named() {
    assert_eq!(untried("abort-during-ask", ""), [""; 0]);
    let refused = over("abort-during-ask", "[[operator]]\nscript = [\"B: ADDSLOTS 0\", \"B: BUMPEPOCH\"]");
    let untried = refused.world.untried();
    assert_eq!(untried.keys().collect::<Vec<_>>(), ["B: ADDSLOTS 0", "operator 1"]);
    assert!(untried["B: ADDSLOTS 0"].contains("Slot 0 is already busy"), "{untried:?}");
    let waits = over("abort-during-ask", "[[operator]]\nscript = [\"wait B.down\", \"B: BUMPEPOCH\"]");
    assert_eq!(waits.world.untried().into_keys().collect::<Vec<_>>(), ["operator 1", "wait B.down"]);
}

#[test]
fn a_fault_that_cannot_strike_and_a_client_without_a_way_are_named() {
    assert_eq!(
        untried("gossip-collision", "stale_headers = 0\n[faults]\nresets = 1\nlost_replies = 1"),
        ["lost_replies", "resets"]
    );
    let deaf = "clients = 1\n[[client]]\nat = [\"B\"]\nfollows = []\nkeys = [\"k\"]\n[[operator]]\nscript = [\"A: BUMPEPOCH\"]";
    assert_eq!(untried("abort-during-ask", deaf), ["client 2"]);
    let no_key = "clients = 0\n[[operator]]\nscript = [\"A -> B: MOVE 1\"]";
    assert_eq!(untried("abort-during-ask", no_key), ["A -> B: MOVE 1"]);
}

/// The target has an old copy of the key, and the script does not replace it.
#[test]
fn a_move_that_is_always_refused_is_named_with_the_error() {
    let moves = "clients = 0\nkey = [{ name = 'k', slot = 1, at = 'A', old_at = ['B'] }]\n[[operator]]\n\
                 script = ['B: SETSLOT 1 IMPORTING A', 'A: SETSLOT 1 MIGRATING B', 'A -> B: MOVE 1']";
    let untried = over("abort-during-ask", moves).world.untried();
    assert_eq!(untried.keys().collect::<Vec<_>>(), ["A -> B: MOVE 1", "operator 1"]);
    assert!(untried["A -> B: MOVE 1"].contains("BUSYKEY Target key name already exists."), "{untried:?}");
}

/// With two masters, the one that is left is no majority: it votes, but the replica is not elected.
#[test]
fn a_property_that_nothing_puts_to_the_test_is_named() {
    let two = "slots = 2\nnode = [{ name = 'A', epoch = 1, slots = [0] }, { name = 'B', epoch = 2, slots = [1] }, { name = 'D', replica_of = 'A' }]";
    let tail = format!("{two}\n[faults]\nmore_elections = 0\n[expect]\nL5 = 'holds'");
    assert_eq!(untried("failover-lag", &tail), ["L4", "L5", "S3"]);
    assert_eq!(untried("failover-lag", ""), [""; 0]);
    assert_eq!(untried("failover-takeover", ""), ["S2", "S3"], "a takeover needs no vote");
    let healthy = "[faults]\ndeaths = 0\n[[operator]]\nscript = ['A: BUMPEPOCH']";
    assert_eq!(untried("fd-3-crash", healthy), ["S5"], "no node has a reason to suspect another");
}

/// A master that has just started refuses MIGRATE for two seconds.
#[test]
fn an_operator_repeats_a_refused_move() {
    let stopped = |refusal: &str| {
        let key = "stale_headers = 0\nkey = [{ name = 'k', slot = 1, at = 'A' }]";
        let script =
            format!("'B: SETSLOT 1 IMPORTING A', 'A: SETSLOT 1 MIGRATING B', 'A -> B{refusal}: MOVE 1'");
        let faults = "[faults]\ncrashes = { times = 1, nodes = ['A'] }";
        let asked = "[[reach]]\nname = 'stopped'\nstate = 'operator(1).stopped'";
        over("abort-during-ask", &format!("{key}\n[[operator]]\nscript = [{script}]\n{faults}\n{asked}"))
    };
    let stops = stopped("");
    assert_eq!(stops.steps("stopped"), Some(5));
    let steps = stops.transcript("stopped");
    assert!(steps.contains("MIGRATE, A sends k to B -> refused: CLUSTERDOWN The cluster is down"), "{steps}");
    assert_eq!([stopped("~").steps("stopped"), stopped("?").steps("stopped")], [None, None]);
}

#[test]
fn a_counterexample_of_another_cause_is_found_without_the_first() {
    let found = |without: &[&str]| {
        let world = World::new(built_in("abort-during-ask")).expect("a world");
        let world = world.without(without.iter().map(ToString::to_string).collect());
        let report = world.search().run().expect("a report");
        (report.counterexample("S6").map(|c| c.path.steps.len()), report.complete())
    };
    assert_eq!(found(&[]), (Some(6), true));
    assert_eq!(
        found(&["follows its ASK to B: SET k"]),
        (None, false),
        "the only cause is a write behind an ASK"
    );
}
