//! Claim: the properties of reads agree with Stateright's test of linearizability, add no state,
//! and fail no world that does not name them. A pause that holds reads fixes the stale read.

use std::collections::HashSet;

use slotproof_model::check::explore::{Explorable, Property, Verdict};
use slotproof_model::check::properties::Copy;
use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::world::{Deed, Findings, Standing, World, WorldState};
use slotproof_proofs::{built_in, explore};
use stateright::Model;
use stateright::semantics::register::{Register, RegisterOp, RegisterRet};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};

const HOLDS: Standing = Standing::NotFound(Evidence::Explored);

fn world(like: &str, changes: &str) -> World {
    let scenario = Scenario::parse(&format!("like = '{like}'\n{changes}"));
    scenario.and_then(World::new).unwrap_or_else(|why| panic!("{like}: {why}"))
}

fn check(like: &str, changes: &str) -> Findings {
    world(like, changes).check(usize::MAX)
}

fn standing(findings: &Findings, name: &str) -> Standing {
    findings.reads.iter().find(|result| result.name == name).expect("a result").standing
}

type Value = Option<&'static str>;
const FIRST: Value = Some("first");
const SECOND: Value = Some("second");

/// A run with at most one SET and one DEL of `k`. So the label of a copy tells its value.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Run {
    state: WorldState,
    initial: Value,
    /// All acknowledged changes, whichever node has served them.
    changes: Vec<Value>,
    latest: Value,
    /// Whether an earlier state has violated S21.
    was_reported: bool,
}

impl Run {
    fn is_linearizable_with(&self, read: Value) -> bool {
        let mut tester = LinearizabilityTester::new(Register(self.initial));
        for &value in &self.changes {
            tester.on_invret("writer", RegisterOp::Write(value), RegisterRet::WriteOk).expect("a history");
        }
        tester.on_invret("reader", RegisterOp::Read, RegisterRet::ReadOk(read)).expect("a history");
        tester.is_consistent()
    }
}

/// Gives the tester each such run, with a GET at each node after it. That GET is the one of
/// conditions, and not that of S21. Returns whether all these histories are linearizable.
fn compare_with_tester(like: &str, changes: &str) -> bool {
    let labels = ["nil", "old", "foreign", "latest"];
    let questions = labels.map(|label| {
        format!("\n[[reach]]\nname = '{label}'\nstate = \"nodes.exists(n, n.get(k) == '{label}')\"")
    });
    let world = world(like, &format!("{changes}{}", questions.concat()));
    let gets = labels.map(|label| world.questions().iter().find(|it| it.name == label).expect("a question"));
    let mut open = Vec::from_iter(world.init_states().into_iter().map(|state| {
        let initial = FIRST.filter(|_| world.is_written(&state, 0));
        Run { state, initial, changes: Vec::new(), latest: FIRST, was_reported: false }
    }));
    let mut seen = HashSet::new();
    let mut all_are_linearizable = true;
    while let Some(run) = open.pop() {
        let answers = gets.iter().zip([None, FIRST, SECOND, run.latest]);
        let mut reads = answers.filter(|(get, _)| world.meets(&run.state, &get.state));
        let is_linearizable = reads.all(|(_, value)| run.is_linearizable_with(value));
        all_are_linearizable &= is_linearizable;
        let complaint = world.complaint("S21", &run.state);
        let was_reported = run.was_reported || complaint.is_some();
        assert!(is_linearizable || was_reported, "{like} misses\n{}", world.format_state(&run.state));
        // The other complaints come ahead of the wrong read.
        let is_plain_read =
            complaint.is_some_and(|it| it.starts_with("k was") && !it.contains("earlier ASK"));
        assert!(
            !(is_plain_read && is_linearizable) || run.was_reported,
            "{like} blames\n{}",
            world.format_state(&run.state)
        );
        world.for_each_step(&run.state, &mut |step, taken| {
            let Some(to) = taken.to else { return };
            let mut next = Run { state: to.clone(), was_reported, ..run.clone() };
            if let Deed::Changes { at, key, writes, .. } = world.deed(&run.state, &step) {
                let value = SECOND.filter(|_| writes);
                if key != 0 || run.changes.contains(&value) {
                    return;
                }
                next.changes.push(value);
                if world.copies(to, 0)[at] == Some(Copy::Latest) {
                    next.latest = value;
                }
            }
            open.extend(seen.insert(next.clone()).then_some(next));
        });
    }
    assert!(seen.iter().any(|run| run.changes.len() == 2), "{like} has no SET and DEL");
    assert_eq!(standing(&world.check(usize::MAX), "S21") == HOLDS, all_are_linearizable, "{like}");
    all_are_linearizable
}

/// Returns the lines that give a world of two masters this script.
fn script(lines: &[&str]) -> String {
    format!("[[operator]]\nscript = {lines:?}\n[options]\nmigration_writes = 1")
}

#[test]
#[ignore = "slow"]
fn linearizability_is_that_of_staterights_tester() {
    for like in ["atomic-valkey-clients", "atomic-redis-clients", "abort-during-ask"] {
        assert!(!compare_with_tester(like, ""), "{like}");
    }
    assert!(compare_with_tester("handover-clients", ""));
    let key_by_key = [
        "B: SETSLOT 1 IMPORTING A",
        "A: SETSLOT 1 MIGRATING B",
        "A -> B: MOVE 1",
        "B: SETSLOT 1 NODE B",
        "A: SETSLOT 1 NODE B",
    ];
    assert!(compare_with_tester("atomic-redis-clients", &script(&key_by_key)));
    // Two masters accept writes here, and both begin with the last value.
    let takeover = "clients = 1\nkey = [{ name = 'k', slot = 0, at = 'A' }]\nslots = 1\n\
        node = [{ name = 'A', epoch = 1, slots = [0] }, { name = 'D', replica_of = 'A' }]";
    assert!(!compare_with_tester("failover-takeover", takeover));
}

#[test]
fn a_stale_read_fails_only_a_world_that_asks() {
    let unasked = check("atomic-valkey-clients", "");
    assert_eq!((unasked.verdict, standing(&unasked, "S21")), (Verdict::Verified, Standing::Found));
    assert!(unasked.to_string().contains("a GET at A returns an older value"), "{unasked}");
    let asked = check("atomic-valkey-clients", "[expect]\nS21 = 'holds'");
    assert!(asked.verdict == Verdict::Violated && asked.reads.is_empty());
    assert_eq!([unasked.states, asked.states], [explore(built_in("atomic-valkey-clients")).report.states; 2]);
}

#[test]
fn a_question_keeps_the_name_of_a_property_of_reads() {
    let question = "[[never]]\nname = 'S21'\nstate = 'B.claims(1)'";
    let findings = check("abort-during-ask", question);
    assert!(findings.reads.is_empty() && findings.violation("S21").is_none());
    assert!(
        Scenario::parse(&format!("like = 'abort-during-ask'\n{question}\n[expect]\nS21 = 'holds'")).is_err()
    );
}

#[test]
fn a_replica_may_be_old_and_is_not_judged_by_a_key_that_clients_delete() {
    let writing = check("failover-lag", "clients = 0\n[[client]]\ndoes = ['write']");
    assert_eq!(standing(&writing, "S22"), HOLDS);
    assert!(writing.to_string().contains("(S21) holds; writes lost to replication lag do not count"));
    assert_eq!(standing(&world("failover-lag", "").check(10), "S22"), Standing::NotJudged);
    let refusal = Scenario::parse("like = 'failover-lag'\n[expect]\nS22 = 'holds'").expect_err("a refusal");
    assert!(refusal.0.contains("that no client deletes"), "{refusal}");
}

/// The explorer judges one state for all that differ only in their messages, unless another
/// property may read these.
#[test]
#[ignore = "slow"]
fn skipped_states_change_no_counterexample() {
    let world = world("atomic-valkey", "");
    let [skipping, whole] = [None, Some(Property::always("any", |_: &World, _| true))].map(|other| {
        let report = world.search().only(world.read_properties()).properties(other).run().expect("a report");
        report.counterexample("S21").expect("a stale read").path.end().clone()
    });
    assert_eq!(skipping, whole);
}

/// This is the checked fix of `docs/findings/stale-read`.
#[test]
#[ignore = "slow"]
fn a_pause_that_holds_reads_fixes_the_stale_read_while_it_lasts() {
    for server in ["valkey", "redis"] {
        for (variant, after_fix) in [("", HOLDS), ("-clients", HOLDS), ("-pause-expires", Standing::Found)] {
            let like = format!("atomic-{server}{variant}");
            let before = check(&like, "");
            let after = check(&like, "[[directives]]\nnodes = ['A']\npauses_reads = true");
            assert_eq!(
                [standing(&before, "S21"), standing(&after, "S21")],
                [Standing::Found, after_fix],
                "{like}"
            );
            assert_eq!((before.states, &before.not_violated), (after.states, &after.not_violated), "{like}");
        }
    }
}
