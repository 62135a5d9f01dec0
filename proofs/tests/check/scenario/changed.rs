//! Tests how one key of a scenario is changed.

use slotproof_model::check::scenario::Scenario;

fn changed(like: &str, key: &str, value: &str) -> Result<Scenario, String> {
    let text = format!("like = \"{like}\"\nname = \"x\"");
    Scenario::parse_changed(&text, key, value).map_err(|e| e.to_string())
}

#[test]
fn a_key_is_found_in_its_table() {
    assert_eq!(changed("abort-during-ask", "stale_headers", "3").map(|s| s.stale_headers), Ok(3));
    let crashes = |s: Scenario| s.faults.crashes.0.iter().map(|b| b.times).collect::<Vec<_>>();
    assert_eq!(changed("abort-during-ask", "crashes", "2").map(crashes), Ok(vec![2]));
    assert_eq!(changed("abort-during-ask", "gossip", "false").map(|s| s.options.gossip), Ok(false));
    let switched = |s: Scenario| s.rules_of(None).map(|r| r.slotless_masters_report);
    assert_eq!(changed("fd-3-early", "slotless_masters_report", "false").map(switched), Ok(Ok(false)));
    assert_eq!(changed("abort-during-ask", "node.B.epoch", "7").map(|s| s.nodes[1].epoch), Ok(7));
    assert_eq!(changed("abort-during-ask", "operator.1.deaths", "1").map(|s| s.operators[0].deaths), Ok(1));
}

#[test]
fn a_budget_stays_where_it_was() {
    let text = "like = 'fd-3-crash'\nname = 'x'\n[faults]\ncuts_out = { times = 1, nodes = ['A'] }";
    let scenario = Scenario::parse_changed(text, "cuts_out", "2").expect("a scenario");
    let budget = &scenario.faults.cuts_out.0[0];
    assert_eq!((budget.times, budget.nodes.as_deref()), (2, Some(&["A".to_string()][..])));
}

#[test]
fn what_can_not_be_changed_is_said() {
    for (key, value, answer) in [
        ("epoch", "1", "node.A.epoch"),
        ("crashs", "1", "did you mean \"crashes\"?"),
        ("importing_ignore_claims", "true", "did you mean \"importing_ignores_claims\"?"),
        ("node.X.epoch", "1", "there is no node \"X\""),
        ("node", "1", "is a list"),
        ("operator.deaths", "1", "which operator?"),
        ("stale_headers", "many", "stale_headers = many"),
        ("slots", "0", "1 to 64 slots"),
    ] {
        let error = changed("abort-during-ask", key, value).expect_err(key);
        assert!(error.contains(answer), "{key}: {error}");
    }
}
