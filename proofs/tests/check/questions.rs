//! Tests which conditions are read, which are refused, and that the answers agree with the named
//! properties.

use slotproof_model::check::explore::Report;
use slotproof_model::check::questions::Condition;
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::World;

fn over(like: &str, rest: &str) -> Result<Scenario, ScenarioError> {
    Scenario::parse(&format!("like = \"{like}\"\nname = \"x\"\nabout = \"y\"\n{rest}"))
}

fn explored(scenario: Scenario) -> (World, Report<World>) {
    let world = World::new(scenario).expect("a world");
    let report = super::explored(&world);
    assert!(report.complete(), "{:?}", report.bounds);
    (world, report)
}

/// Returns the number of steps to the nearest state that meets a condition, in a world without
/// other questions.
fn steps(like: &str, more: &str, state: &str, at_rest: bool) -> Option<usize> {
    let question = format!("{more}\n[[reach]]\nname = 'it'\nstate = '''{state}'''\nat_rest = {at_rest}");
    let (_, report) = explored(over(like, &question).expect("a scenario"));
    report.counterexample("it").map(|c| c.path.steps.len())
}

#[test]
fn conditions_find_what_properties_find() {
    let (_, report) = explored(Scenario::built_in("abort-during-ask").expect("it ships"));
    let of = |name: &str| report.counterexample(name).map(|c| c.path.steps.len());
    assert_eq!((of("S6"), of("S7")), (Some(6), Some(7)));
    let here = |state: &str| steps("abort-during-ask", "", state, true);
    assert_eq!(here("k.written && nodes.exists(n, n.get(k) != 'latest')"), of("S6"));
    assert_eq!(here("keys.exists(k, nodes.filter(n, n.is_master && n.has(k)).size() > 1)"), of("S7"));
    assert_eq!(here("slots.exists(s, nodes.filter(n, n.claims(s)).size() != 1)"), of("L1"));
    assert_eq!(here("A.owner(1) != B.owner(1) || A.epoch != B.sees(A).epoch"), None);
}

#[test]
fn each_name_reads_what_it_says() {
    // The script opens slot 1 from A to B, and closes it again.
    let now = |state: &str| steps("abort-during-ask", "", state, false);
    for (state, steps) in [
        ("B.importing(1) == A", Some(1)),
        ("A.migrating(1) == B", Some(2)),
        ("A.migrating(1) == B && B.importing(1) == A", Some(2)),
        ("A.migrating(1) == null && k.slot == 1", Some(0)),
        ("A.migrating(2) != null", None),
        ("A.owner(2) == B && !A.claims(2) && A.claims(0)", Some(0)),
        ("A.up && !A.paused && !A.down && A.cluster_ok", Some(0)),
        ("A.is_master && !A.is_replica && A.replica_of == null", Some(0)),
        ("A.sees(B).known && A.sees(B).is_master && !A.sees(B).is_replica", Some(0)),
        ("A.sees(B).pfail || A.sees(B).fail || A.sees(B).replica_of != null", None),
        ("A.epoch + 1 == B.epoch && A.current_epoch > A.sees(A).epoch", Some(0)),
        ("A.last_vote_epoch != 0", None),
        ("A.serves(k)", Some(0)),
        ("B.serves(k)", None),
        ("A.copy(k) == 'latest' && A.has(k)", Some(1)),
        ("B.copy(k) == 'latest'", Some(4)),
        ("operator(1).done", Some(4)),
        ("operator(1).stopped || operator(1).gone", None),
        ("nodes.all(n, n.up ? n.epoch >= 1 : false)", Some(0)),
        ("node('A').claims(1) && key('k').written", Some(1)),
    ] {
        assert_eq!(now(state), steps, "{state}");
    }
}

#[test]
#[ignore = "slow"]
fn replicas_and_failures_are_seen() {
    let conditions = [
        "nodes.exists(n, n.is_replica && n.replica_of != null && n.replica_of.up)",
        "nodes.exists(n, n.down && nodes.exists(m, m.up && m.sees(n).fail))",
        "A.down && A.claims(0) && D.claims(0) && B.owner(0) == D",
    ];
    let questions = conditions.map(|state| format!("[[reach]]\nstate = '{state}'\n")).concat();
    let (_, report) = explored(over("failover", &questions).expect("a scenario"));
    let steps = conditions.map(|name| report.counterexample(name).map(|c| c.path.steps.len()));
    assert_eq!(steps[0], Some(0));
    assert!(steps[0] < steps[1] && steps[1] < steps[2], "{steps:?}");
}

#[test]
fn a_mistake_is_answered_with_the_names_that_there_are() {
    for (state, answer) in [
        ("A.epoch", "\"true or false\" is wanted"),
        ("A.epok > 1", "did you mean \"epoch\"?"),
        ("A.epoch = 1", "with ==, !="),
        ("A.owner[0] == B", "A.owner(0)"),
        ("X.up", "there are A, B, k, nodes"),
        ("A.owner(9) == B", "the slots are 0 to 2"),
        ("A.owner(-1) == B", "the slots are 0 to 2"),
        ("A.copy(k) == 'lastest'", "none, latest, old, foreign"),
        ("A.claims()", "claims(SLOT)"),
        ("A.up(1)", "it reads `up`"),
        ("A.sees(B)", "sees(NODE)"),
        ("A.epoch == null", "\"number\" is wanted"),
        ("A.epoch > 1.5", "a condition reads like"),
        ("A", "ask `.up` whether it runs"),
        ("A.owner(1) > B", "== and != only"),
        ("A.sees(B) == A.sees(A)", "must follow `sees(NODE)`"),
        ("operator(3).done", "the world has 1"),
        ("node('C').up", "there are A, B"),
        ("key('q').written", "there are k"),
        ("f(A)", "there is no function"),
        ("A in nodes", "is not there"),
        ("nodes.exists(A.up)", "nodes.exists(n, CONDITION)"),
        ("nodes.map(n, n.up)", "nothing is called \"map\""),
        ("nodes.up", "exists, all, filter and size"),
        ("1 == 1", "it says nothing of the world"),
        ("", "a condition reads like"),
        ("A.up &&", "at character 8"),
    ] {
        let error = over("abort-during-ask", &format!("[[never]]\nstate = \"{state}\""));
        let error = error.expect_err(state).to_string();
        assert!(error.contains(answer), "{state}: {error}");
        assert!(state.is_empty() || error.contains("line 5"), "{state}: {error}");
    }
    let other = over("abort-during-ask", "[[never]]\nstate = \"X.up\"").expect_err("no X").to_string();
    assert!(!other.contains("did you mean"), "{other}");
    let text = "node = [{ name = \"a-1\", slots = [0, 1] }]\nkey = []\noperator = []\nclients = 0\n[expect]\n[[reach]]\nstate = \"a-1.up\"";
    let error = over("gossip-2", text).expect_err("a subtraction").to_string();
    assert!(error.contains("there are node('a-1')"), "{error}");
    let deep = format!("[[never]]\nstate = \"{}A.up{}\"", "(".repeat(5_000), ")".repeat(5_000));
    assert!(over("abort-during-ask", &deep).is_err(), "deep nesting is refused, and ends no process");
}

#[test]
fn questions_have_names_of_their_own() {
    let twice = "[[reach]]\nname = \"q\"\nstate = \"A.up\"\n[[never]]\nname = \"q\"\nstate = \"B.up\"";
    assert!(over("abort-during-ask", twice).expect_err("twice").to_string().contains("are called \"q\""));
    let property = "[[reach]]\nname = \"S6\"\nstate = \"A.up\"";
    assert!(over("abort-during-ask", property).is_err());
}

/// Returns the number of states, and whether one of them meets the condition of the only question.
fn size_and_answer(scenario: Scenario) -> (usize, bool) {
    let (world, report) = explored(scenario);
    (report.states, report.counterexample(&world.questions()[0].name).is_some())
}

#[test]
fn symmetric_nodes_do_not_falsify_an_answer() {
    let ask = |state: &str| {
        let text = format!("symmetric = [['B', 'C']]\n[[reach]]\nstate = '{state}'");
        over("fd-3-crash", &text).expect("a scenario")
    };
    let apart = |state: &str| {
        let mut scenario = ask(state);
        scenario.symmetric.clear();
        size_and_answer(scenario)
    };
    // The condition names the nodes, so the explorer must not treat them as exchangeable.
    let orders = ["B.sees(A).fail && !C.sees(A).fail", "C.sees(A).fail && !B.sees(A).fail"];
    for state in &orders {
        assert_eq!(size_and_answer(ask(state)), apart(state), "{state}: explored with the nodes apart");
        assert!(apart(state).1);
    }
    // If the nodes were treated as exchangeable, half of the states that the two questions ask for
    // would be missing, and which half depends on the explorer.
    let any = "nodes.exists(n, n.sees(A).fail)";
    let count = |scenario: Scenario| {
        let world = World::new(scenario).expect("a world");
        let conditions = orders.map(|state| Condition::read(world.scenario(), state).expect("a condition"));
        let mut counts = [0; 2];
        let report = world
            .search()
            .only([])
            .visitor(|state| {
                for (count, condition) in counts.iter_mut().zip(&conditions) {
                    *count += usize::from(world.meets(state, condition));
                }
            })
            .run()
            .expect("a report");
        (report.states, counts)
    };
    let mut all = ask(any);
    all.symmetric.clear();
    let ((_, [first, second]), (exchanged, left)) = (count(all), count(ask(any)));
    assert_eq!((first, left.iter().sum::<usize>()), (second, first));
    // A condition that does not tell the nodes apart leaves them exchangeable.
    let (states, answer) = size_and_answer(ask(any));
    assert!(states == exchanged && states < apart(any).0 && answer == apart(any).1);
}

#[test]
fn what_an_option_leaves_out_is_not_asked_for() {
    let refused = |options: &str, state: &str| {
        let text = format!("[options]\n{options}\n[[reach]]\nstate = '{state}'");
        over("fd-3-crash", &text).err().map(|e| e.to_string())
    };
    let about_c = "suspicion_of = ['C']";
    assert_eq!(refused(about_c, "A.sees(C).fail"), None);
    assert!(refused(about_c, "A.sees(B).fail").is_some_and(|e| e.contains("suspicion_of")));
    assert!(refused(about_c, "nodes.exists(n, A.sees(n).pfail)").is_some());
    assert!(refused(about_c, "A.cluster_ok").is_some());
    assert!(refused("known_failures = true", "A.sees(C).pfail").is_some_and(|e| e.contains("`fail`")));
}

/// Only A can die in this world.
#[test]
fn views_can_be_read_at_nodes_that_never_die() {
    let asks = |state: &str| {
        over("failover", &format!("[options]\nkeep_views_of_dead = false\n[[reach]]\nstate = '{state}'"))
    };
    assert!(asks("B.sees(A).fail && D.epoch > 1 && !A.up").is_ok());
    assert!(asks("B.up && A.up && A.sees(B).fail").is_ok(), "a node that runs has its view");
    for state in [
        "A.sees(B).fail",
        "B.up && !(A.epoch > 1)",
        "A.up || A.epoch > 1",
        "!A.up && A.epoch > 1",
        "nodes.exists(n, n.epoch > 1)",
    ] {
        assert!(asks(state).is_err_and(|why| why.0.contains("nodes that may fail permanently")), "{state}");
    }
}

#[test]
fn an_operator_waits_for_a_condition() {
    let script =
        |line: &str| format!("[[operator]]\nscript = ['A: BUMPEPOCH', {line} 'B: SETSLOT 1 IMPORTING A']\n");
    let early = "B.importing(1) == A && B.sees(A).epoch < 3";
    assert!(steps("abort-during-ask", &script(""), early, false).is_some());
    let waits = script("'wait B.sees(A).epoch >= 3',");
    assert_eq!(steps("abort-during-ask", &waits, early, false), None);
    assert!(steps("abort-during-ask", &waits, "operator(1).done", false).is_some());
    let in_vain = script("'wait B.sees(A).epoch > 9',");
    assert_eq!(steps("abort-during-ask", &in_vain, "operator(1).done", false), None);
    let wrong = over("abort-during-ask", &script("'wait B.epoch',")).expect_err("a number").to_string();
    assert!(wrong.contains("line 5") && wrong.contains("is wanted"), "{wrong}");
}

#[test]
fn an_operator_changes_its_course() {
    let reaches = |script: &str, recover: &str, state: &str| {
        let operator = format!("[[operator]]\nscript = [{script}]\nrecover = [{recover}]\n");
        steps("abort-during-ask", &operator, state, false).is_some()
    };
    let recover = "['wait A.epoch >= 3', 'B: SETSLOT 1 IMPORTING A']";
    let recovered = "B.importing(1) == A";
    assert!(reaches("'A: BUMPEPOCH', 'wait A.epoch > 9'", recover, recovered));
    assert!(reaches("'A: BUMPEPOCH', 'A: FORGET A'", recover, recovered), "also after a refusal");
    assert!(!reaches("'A: BUMPEPOCH'", recover, recovered), "not when it has finished");
    assert!(!reaches("'wait A.epoch > 9'", recover, recovered), "only if the condition holds");
    let both = format!("{recover}, ['wait A.epoch >= 3', 'A: SETSLOT 1 MIGRATING B', 'wait A.epoch > 9']");
    let went_back = "A.migrating(1) == B && B.importing(1) == A";
    assert!(!reaches("'A: BUMPEPOCH', 'wait A.epoch > 9'", &both, went_back));
    let stops = both.replace("'wait A.epoch > 9'", "'A: FORGET A'");
    assert!(!reaches("'A: BUMPEPOCH', 'wait A.epoch > 9'", &stops, went_back), "nor after a refusal");
    let no_wait = "[[operator]]\nscript = ['A: BUMPEPOCH']\nrecover = [['B: BUMPEPOCH']]";
    assert!(over("abort-during-ask", no_wait).is_err_and(|why| why.0.contains("begins with `wait")));
}

#[test]
fn shard_ids_show_a_replica_that_follows_no_one() {
    let world = "valkey-no-one";
    for (state, at_rest, wanted) in [
        (
            "R.shard == A.shard && A.shard != B.shard && B.sees(R).shard == R.shard && R.has(k)",
            false,
            Some(0),
        ),
        ("R.is_master && !R.has(k) && R.shard != A.shard && B.sees(R).shard == A.shard", false, Some(1)),
        ("R.shard == B.shard || nodes.exists(n, n.sees(R).shard != R.shard)", true, None),
    ] {
        assert_eq!(steps(world, "", state, at_rest), wanted, "{state}");
    }
    let at_master = "[[operator]]\nscript = ['A: replicate no one']";
    assert_eq!(steps(world, at_master, "operator(1).done && A.has(k) && A.shard == R.shard", false), Some(1));
    assert_eq!(steps(world, "rules = 'redis_8'", "operator(1).stopped && R.is_replica", false), Some(1));
    let refused =
        over(world, "rules = 'hardened'\n[[never]]\nstate = 'B.sees(R).shard == 0'").expect_err("no ids");
    assert!(refused.0.contains("the rules of B have no shard ids"), "{refused}");
    for state in ["R.shard == 77", "R.shard < A.shard", "nodes.exists(n, B.sees(n).shard == n.epoch)"] {
        let refused = over(world, &format!("[[never]]\nstate = '{state}'")).expect_err(state);
        assert!(refused.0.contains("can only be compared"), "{refused}");
    }
}
