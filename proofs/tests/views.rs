//! Claim: with `cluster-linearizable`, each reply is linearizable. A solver proves that of the specification, the
//! code follows the specification in random runs, and each seeded fault is found. The ledger has the worlds.

use slotproof::lab::solver::Solver;
use slotproof_model::check::scenario::{BUILT_IN, Scenario};
use slotproof_model::check::search::Hunt;
use slotproof_model::check::spec::Part;
use slotproof_model::check::world::World;
use slotproof_model::views::Mistake;
use slotproof_proofs::{built_in, explore, pages};

/// Worlds that are too large for a search.
const WALKS: [&str; 4] = ["walk-shard", "walk-power", "walk-handovers", "walk-ordinary"];

fn own_world(name: &str) -> Scenario {
    Scenario::parse(&pages::read(&format!("proofs/tests/views/{name}.toml"))).unwrap()
}

fn like(world: &str, changes: &str) -> Scenario {
    Scenario::parse(&format!("like = 'views-{world}'\n{changes}")).unwrap()
}

#[test]
fn the_manual_has_each_world_and_theorem() {
    let page = pages::read("docs/design/views.md").to_lowercase();
    for name in BUILT_IN.iter().filter_map(|(name, _)| name.strip_prefix("views-")) {
        assert!(page.contains(&format!("`{name}`")), "docs/design/views.md lacks the world {name}");
    }
    for part in Part::of_views() {
        for words in part.theorems().chain(part.assumptions()) {
            assert!(page.contains(&words.to_lowercase()), "docs/design/views.md lacks: {words}");
        }
    }
}

/// Returns the first violation that random runs with fixed seeds find within this number of states.
fn hunted(scenario: &Scenario, states: usize) -> Option<String> {
    let mut hunt = Hunt::new(scenario, &[]).unwrap();
    let story = hunt.advance(states, &mut || true).first()?.story.as_ref().unwrap();
    Some(format!("{} {}\n{}", story.property, story.complaint, story.steps()))
}

fn walk(states: usize) {
    for name in WALKS {
        if let Some(story) = hunted(&own_world(name), states) {
            panic!("{name}: {story}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn random_runs_hold() {
    walk(500);
}

#[test]
#[ignore = "long: 400 s"]
fn more_random_runs_hold() {
    walk(15_000);
}

#[test]
#[ignore = "slow"]
fn the_worlds_take_each_action_of_the_specification() {
    let mut taken = std::collections::BTreeSet::new();
    for name in ["views-joining", "views-power", "views-rivals"] {
        let world = World::new(built_in(name)).unwrap();
        world.search().max_states(5_000).run().unwrap();
        taken.extend(world.taken_actions());
    }
    assert_eq!(1 + taken.len(), Part::of_views()[0].obligations().len() / 2, "{taken:?}");
}

fn is_found(mistake: Mistake, scenario: Scenario, property: &str) {
    let world = World::new(Scenario { mistake: Some(mistake), ..scenario }).unwrap();
    let wanted = world.all_properties().into_iter().filter(|it| it.name() == property);
    let report = world.search().only(wanted).stop_at_violation().run().unwrap();
    assert!(report.counterexample(property).is_some(), "{mistake:?} does not violate {property}");
}

#[test]
fn the_seeded_faults_of_the_gate_are_found() {
    for (mistake, world, property) in [
        (Mistake::SkipsOwnFile, "views-gate", "S44"),
        (Mistake::ConfirmsBeforeFile, "views-gate", "S46"),
        (Mistake::CountsOtherView, "views-ballot", "S46"),
        (Mistake::ConfirmsAfterPromise, "views-ballot", "S46"),
        (Mistake::ConfirmsWithoutBootId, "views-power-without-boot-id", "S46"),
        (Mistake::ConfirmsFromMemory, "views-memory", "S46"),
        (Mistake::AddsLaggingCopy, "views-joining", "S46"),
        (Mistake::OutsiderStands, "views-joining", "S46"),
        (Mistake::NameSurvivesPowerLoss, "views-power", "S46"),
        (Mistake::HalfIsQuorum, "views-four-voters", "S46"),
        (Mistake::IgnoresAccepted, "views-rivals", "S46"),
        (Mistake::ElectedAfterConsent, "views-first-view", "S45"),
        (Mistake::IgnoresPlainReplica, "views-auto-replica", "L13"),
    ] {
        is_found(mistake, built_in(world), property);
    }
}

/// Tests of real nodes find the other three, in `harness/tests/linearizable`.
#[test]
#[ignore = "slow"]
fn the_other_seeded_faults_are_found() {
    for (mistake, world, property) in [
        (Mistake::ReadsSkipGate, "views-reads", "S44"),
        (Mistake::ReadHasNoMark, "views-reads", "S21"),
        (Mistake::DeposedMasterAnswers, "views-reads", "S44"),
        (Mistake::OutsiderShowsData, "views-reads", "S44"),
        (Mistake::NameSurvivesDump, "views-joining", "S46"),
        (Mistake::NameSurvivesCut, "views-cut", "S44"),
        (Mistake::TrustsBootId, "views-cut", "S44"),
        (Mistake::StandsWithBootId, "views-master-syncs", "S45"),
        (Mistake::LossBesideDownMember, "views-auto-power", "S45"),
        (Mistake::LossTakesOldData, "views-auto-power", "S45"),
    ] {
        is_found(mistake, built_in(world), property);
    }
    is_found(Mistake::MemberLoadsDump, own_world("last-member"), "L13");
    is_found(Mistake::TakesSlotsOfTable, own_world("late-table"), "L13");
}

/// The operator gives the guarantee up here: the replica is no member, and takes over.
#[test]
fn a_takeover_by_an_outsider_loses_a_write() {
    let changes = "operator = [{ script = ['RA?: FAILOVER TAKEOVER'] }]\nstreams.writes = 2\nfaults.early_ballots = 0\n\
                   options = { first_views = 'alone', instant = ['marks', 'names', 'files', 'calls', 'heartbeats'] }";
    let e = explore(like("reads", changes));
    let story = e.transcript("S21");
    assert!(story.contains("FAILOVER TAKEOVER") && story.contains("answers"), "{story}");
}

#[test]
fn a_world_says_what_it_lacks_for_views() {
    for (like, changes, why) in [
        ("gossip-2", "options.instant = ['calls']", "`instant` wants `cluster-linearizable = true`"),
        ("gossip-2", "faults.early_ballots = 1", "`cluster-linearizable = true`"),
        ("gossip-2", "expect.S44 = 'holds'", "add `cluster-linearizable = true`"),
        ("views-gate", "rules = 'valkey_9_1'", "`rules = \"hardened\"` at all nodes"),
        ("views-gate", "operator = [{ script = ['A -> W: MOVE 0'] }]", "ATOMIC behind each MOVE"),
        ("views-gate", "expect.S19 = 'holds'", "use S21 and S44"),
        ("views-gate", "expect.S6m = 'holds'", "use S6"),
        ("views-switched-off", "expect.S46 = 'holds'", "the budget `ballots`"),
    ] {
        let world = Scenario::parse(&format!("like = '{like}'\n{changes}")).and_then(World::new);
        let error = world.err().unwrap_or_else(|| panic!("{changes} is accepted"));
        assert!(error.0.contains(why), "{changes}: {error}");
    }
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
