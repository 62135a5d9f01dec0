//! Claim: with `cluster-linearizable`, each reply is linearizable. A solver proves that of the specification, the
//! code follows the specification in small worlds, and each seeded fault is found.

use slotproof::lab::solver::Solver;
use slotproof_model::check::spec::Part;
use slotproof_model::check::views::ViewWorld;
use slotproof_model::views::Mistake;

const LOST: &str = "lack an answered write";
const NOT_ALLOWED: &str = "the specification does not allow";

/// Each world with its number of states, in the order of their cost.
const QUICK: [(&str, usize); 4] =
    [("gate", 35_172), ("ballot", 13_388), ("four-voters", 1_391), ("joining", 26_181)];
const SLOW: [(&str, usize); 14] = [
    ("weights", 28_807),
    ("two-nodes", 8_115),
    ("power-failover-power", 10_090),
    ("cut", 14_417),
    ("memory", 56_674),
    ("reads", 30_598),
    ("two-views", 33_467),
    ("restart", 23_646),
    ("power", 35_742),
    ("power-without-boot-id", 162_438),
    ("power-with-fsync", 14_437),
    ("recovery-from-power", 10_521),
    ("handover", 226_070),
    ("first-view", 254_910),
];
const LONG: [(&str, usize); 6] = [
    ("master-syncs", 295_641),
    ("all-orders", 657_004),
    ("rivals", 315_547),
    ("three-members", 476_752),
    ("recovery", 76_823),
    ("handover-recovery", 15_090),
];
const ORDINARY: [(&str, usize); 4] = [
    ("ordinary-no-fault", 5_754),
    ("ordinary-restart", 1_137_634),
    ("ordinary-failure", 1_052_950),
    ("ordinary-partition", 1_268_974),
];

fn world(name: &str) -> ViewWorld {
    ViewWorld::named(name).expect("a world")
}

fn hold(worlds: &[(&str, usize)]) {
    for (name, states) in worlds {
        let found = world(name).explore(None).unwrap_or_else(|story| panic!("{name}:\n{story}"));
        assert_eq!((name, found.states), (name, *states));
    }
}

#[test]
fn small_worlds_hold() {
    hold(&QUICK);
    assert_eq!(QUICK.len() + SLOW.len() + LONG.len() + ORDINARY.len(), ViewWorld::all().len());
}

#[test]
#[ignore = "slow"]
fn restarts_handovers_and_first_views_hold() {
    hold(&SLOW);
}

#[test]
#[ignore = "long: 70 s"]
fn all_orders_hold_and_each_state_recovers() {
    hold(&LONG);
}

#[test]
#[ignore = "long: 100 s"]
fn the_ordinary_cluster_holds() {
    hold(&ORDINARY);
}

#[test]
fn the_manual_has_each_world_and_theorem() {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/design/views.md")).unwrap();
    let page = page.to_lowercase();
    for (name, states) in [&QUICK[..], &SLOW, &LONG, &ORDINARY].concat() {
        let row = format!("| `{name}` | {} | {states} |", world(name).about());
        assert!(page.replace(',', "").contains(&row.replace(',', "")), "docs/design/views.md lacks: {row}");
    }
    for part in Part::of_views() {
        for words in part.theorems().chain(part.assumptions()) {
            assert!(page.contains(&words.to_lowercase()), "docs/design/views.md lacks: {words}");
        }
    }
}

fn walk(seeds: std::ops::Range<u64>) {
    for world in ViewWorld::for_walks() {
        world.walk(seeds.clone(), None).unwrap_or_else(|story| panic!("{}:\n{story}", world.name()));
    }
}

#[test]
fn random_runs_hold_and_take_each_action_of_the_specification() {
    let taken = world("walk-shard").walk(0..100, None).unwrap().actions;
    assert_eq!(1 + taken.len(), Part::of_views()[0].obligations().len() / 2, "{taken:?}");
}

#[test]
#[ignore = "slow"]
fn random_runs_with_handovers_hold() {
    walk(0..300);
}

#[test]
#[ignore = "long: 120 s"]
fn more_random_runs_hold() {
    walk(0..4000);
}

fn is_found(mistake: Mistake, name: &str, why: &str) {
    let story = world(name).explore(Some(mistake)).expect_err("the seeded fault is found");
    assert!(story.why.contains(why), "{mistake:?}:\n{story}");
}

#[test]
fn the_seeded_faults_of_the_gate_are_found() {
    is_found(Mistake::ReadsSkipGate, "reads", LOST);
    is_found(Mistake::DeposedMasterAnswers, "reads", LOST);
    is_found(Mistake::OutsiderShowsData, "reads", "shows data that lacks an answered write");
    is_found(Mistake::SkipsOwnFile, "gate", NOT_ALLOWED);
    is_found(Mistake::ConfirmsBeforeFile, "gate", NOT_ALLOWED);
    is_found(Mistake::CountsOtherView, "ballot", NOT_ALLOWED);
    is_found(Mistake::ConfirmsAfterPromise, "ballot", NOT_ALLOWED);
    is_found(Mistake::ConfirmsWithoutBootId, "power-without-boot-id", NOT_ALLOWED);
    is_found(Mistake::AddsLaggingCopy, "joining", NOT_ALLOWED);
    is_found(Mistake::OutsiderStands, "joining", NOT_ALLOWED);
    is_found(Mistake::NameSurvivesDump, "joining", NOT_ALLOWED);
    is_found(Mistake::NameSurvivesPowerLoss, "power", NOT_ALLOWED);
    is_found(Mistake::HalfIsQuorum, "four-voters", NOT_ALLOWED);
}

/// Tests of real nodes find the other three, in `harness/tests/linearizable`.
#[test]
#[ignore = "slow"]
fn the_other_seeded_faults_are_found() {
    is_found(Mistake::NameSurvivesCut, "cut", LOST);
    is_found(Mistake::TrustsBootId, "cut", LOST);
    is_found(Mistake::StandsWithBootId, "master-syncs", "has lost the name of its copy");
    is_found(Mistake::ConfirmsFromMemory, "memory", NOT_ALLOWED);
    is_found(Mistake::ReadHasNoMark, "reads", "a reply lacks a write");
    is_found(Mistake::IgnoresAccepted, "rivals", NOT_ALLOWED);
    is_found(Mistake::MemberLoadsDump, "recovery", "does not recover");
    is_found(Mistake::ElectedAfterConsent, "first-view", "by the ordinary rules");
    let story = world("walk-handovers").walk(0..2000, Some(Mistake::TakesSlotsOfTable)).unwrap_err();
    assert!(story.why.contains("does not recover"), "{story}");
}

#[test]
#[ignore = "needs z3"]
fn the_invariants_are_inductive() {
    let z3 = Solver::new("z3").unwrap();
    assert_eq!(Vec::from_iter(Part::of_views().iter().map(|part| z3.prove(part))), [Ok(28), Ok(14), Ok(22)]);
}

#[test]
#[ignore = "long: 30 s, needs z3"]
fn the_induction_fails_without_each_rule() {
    let (z3, parts) = (Solver::new("z3").unwrap(), Part::of_views());
    for (part, right, wrong) in [
        (0, "require all e: member(e, v) -> confirmed(e, v, w)", ""),
        (0, "require filed(n, w)", "require has(n, w)"),
        (0, "require not (member(c, v) and promised(n))", ""),
        (0, "set has(n, w) := filed(n, w),", "set promised(n) := false, has(n, w) := filed(n, w),"),
        (0, "set has(n, w) := filed(n, w),", "set done(n, b) := false, has(n, w) := filed(n, w),"),
        (0, "require member(c, v)", ""),
        (0, "owes(n, w) -> keeps(e, w)", "owes(n, w) -> owes(n, w)"),
        (0, "assume not used(c)", ""),
        (0, "assume all k: has(n, k) -> saw(w, k)", ""),
        (0, "all d: d < b -> skips(m, v, d)", "m = m"),
        (0, "proposal(v, b, u) and majority(q, v)", "proposal(v, b, u) and majority(q, u)"),
        (1, "require all m: consents(m, s)", "require consents(n, s)"),
        (1, "require m != n or all s: not bound(n, s)", ""),
        (2, "require restarted(m) or m = master or n = master", ""),
        (2, "has(n, w) or lacks(m, n, w)", "n != m"),
        (2, "require has(n, w) and not restarted(n)", "require has(n, w)"),
    ] {
        let part = &parts[part];
        assert_eq!(part.text().matches(right).count(), 1, "{right}");
        let why = z3.prove(&part.with_text(&part.text().replace(right, wrong)).unwrap()).unwrap_err();
        assert!(why.contains("` breaks `"), "{right}: {why}");
    }
}
