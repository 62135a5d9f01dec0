//! Tests that a verdict about elections names the bound or the assumption that it depends on.

use slotproof::report::check::limits::Limits;
use slotproof::report::check::{Checked, check};
use slotproof_model::check::scenario::Scenario;

fn checked(text: &str) -> Checked {
    let scenario = Scenario::parse(text).expect("a scenario");
    check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs")
}

fn notes(checked: &Checked) -> String {
    checked.beyond_bounds.join("\n")
}

/// A dead master, its replica, and two voters. `more` has further tables.
fn dead_master(slots_of_c: &str, more: &str) -> String {
    format!(
        "name = 'x'\nfamily = 'failover'\nabout = 'y'\nslots = 3\nstale_headers = 0\n\
         node = [{{ name = 'A', epoch = 1, slots = [0], down = true }}, {{ name = 'B', epoch = 2, slots = [1] }}, \
         {{ name = 'C', epoch = 3, slots = [{slots_of_c}] }}, {{ name = 'R', replica_of = 'A' }}]\n\
         key = [{{ name = 'k', slot = 1, at = 'B' }}]\n\
         [options]\nknown_failures = true\ngossip = false\nlate_retries = true\noutdated_messages = false\n{more}"
    )
}

const NOT_PROMOTED: &str = "[[never]]\nname = 'stays'\nstate = 'R.is_replica'\nat_rest = true\n";

/// The replica asks before the voters know of the failure, and loses its only election.
#[test]
fn a_violation_that_only_a_spent_budget_causes_is_named() {
    let asked = |elections: u8| {
        let more = format!("[faults]\nmore_elections = {elections}\n[expect]\nS6m = 'holds'\n{NOT_PROMOTED}");
        checked(&dead_master("2", &more))
    };
    let spent = asked(0);
    let complaint = spent.properties[0].complaint.as_deref().expect("violated");
    assert!(complaint.ends_with("`more_elections` is spent)"), "{complaint}");
    for result in [
        "the property that only replication lag loses writes (S6m) is violated only because",
        "`stays` happens only because",
    ] {
        assert!(notes(&spent).contains(result), "{}", notes(&spent));
    }
    assert!(asked(1).as_expected());
}

#[test]
fn a_spent_budget_is_no_excuse_if_another_election_would_not_help() {
    let no_majority = checked(&dead_master("", &format!("[faults]\nmore_elections = 0\n{NOT_PROMOTED}")));
    assert_eq!(no_majority.questions[0].answer, "violated");
    assert!(!notes(&no_majority).contains("only because"), "{}", notes(&no_majority));
}

/// The shortest run ends with a lost election. In a longer one the replica wins at once, and an operator
/// deletes its slot.
#[test]
fn a_spent_budget_hides_no_other_violation() {
    let more = "[faults]\nmore_elections = 0\n[[operator]]\nscript = ['wait R.is_master && R.epoch == 4', 'R: DELSLOTS 0']\n\
                [[never]]\nstate = '!R.claims(0)'\nat_rest = true";
    let found = checked(&dead_master("2", more));
    let steps = found.questions[0].own_story().expect("violated").steps().to_string();
    assert!(steps.contains("DELSLOTS 0"), "{steps}");
    assert!(!notes(&found).contains("only because"), "{}", notes(&found));
}

#[test]
fn elections_without_end_are_cut_off_early_with_the_budget_to_lower() {
    let endless = checked(&dead_master("", NOT_PROMOTED));
    assert_eq!((endless.verdict.as_str(), &endless.bounds[..]), ("cut off", &["epoch".to_string()][..]));
    assert!(endless.depth < 100, "{}", endless.depth);
    assert!(notes(&endless).contains("elections of R"), "{}", notes(&endless));
    assert!(notes(&endless).contains("`more_elections = 1`"), "{}", notes(&endless));
    assert!(checked(&dead_master("", &format!("[faults]\nmore_elections = 12\n{NOT_PROMOTED}"))).complete);
    let low = checked("like = 'gossip-collision-2'\n[options]\nepoch_capacity = 0");
    assert!(notes(&low).contains("than `epoch_capacity` allows, which is 0"), "{}", notes(&low));
}

#[test]
fn a_replica_that_restarts_alone_is_a_candidate_only_without_a_validity_factor() {
    for rules in ["redis_7_0", "hardened"] {
        for (factor, outcome) in [(10, "violated"), (0, "holds")] {
            let found = checked(&format!(
                "like = 'failover-replica-restarts'\nrules = '{rules}'\n[options]\nreplica_validity_factor = {factor}"
            ));
            let l4 = found.properties.iter().find(|property| property.name == "L4").expect("asked");
            assert_eq!(l4.outcome, outcome, "{rules}, factor {factor}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_repeated_manual_failover_succeeds_while_all_messages_flow() {
    for rules in ["redis_7_0", "hardened"] {
        for (first, second) in [("", ""), ("", " FORCE"), (" FORCE", "")] {
            let found = checked(&format!(
                "like = 'failover-plain'\nrules = '{rules}'\n\
                 [[operator]]\nscript = ['D: FAILOVER{first}', 'D?: FAILOVER{second}']\n\
                 [[never]]\nstate = 'D.is_replica'\nat_rest = true"
            ));
            assert!(found.as_expected(), "{rules}, {first:?} and {second:?}: {:?}", found.questions);
        }
    }
}

#[test]
fn a_proof_about_a_manual_failover_names_what_it_assumes() {
    let slow = "a manual failover that times out";
    assert!(notes(&checked("like = 'failover-plain'")).contains(slow));
    assert!(!notes(&checked("like = 'failover-slow'")).contains(slow));
    let connected = "before the former master A has connected";
    assert!(!notes(&checked("like = 'failover-plain'")).contains(connected));
    let dies = checked(
        "like = 'failover-plain'\n[faults]\ndeaths = { times = 1, nodes = ['D'] }\nmore_elections = 0\n\
         [options]\nknown_failures = true\nlate_failures = true\nkeep_views_of_dead = false",
    );
    assert!(notes(&dies).contains(connected), "{}", notes(&dies));
}
