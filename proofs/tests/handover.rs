//! Claim: the specification of the hand-over has its theorems, and the code of each role refines it.
//! Each of these checks can fail.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use slotproof::lab::solver::Solver;
use slotproof_model::check::cards::cards;
use slotproof_model::check::spec::{Part, RoleSearch};
use slotproof_model::mutation::Mutation;
use slotproof_proofs::{built_in, explore, seeded};

/// Mistakes in the specification: the part, a text, its replacement, and a theorem that is false then.
const MISTAKES: [(&str, &str, &str, &str); 14] = [
    ("ballots", "and most m: voted(m, b)\n    tell", "tell", "one_choice"),
    ("ballots", "require v = stay and (most", "require (most", "only_the_target_moves"),
    ("shards", "require n = T or retired\n    tell settled(n), retired", "tell settled(n)", "one_outcome"),
    ("shards", "n != S and not record(n) and not past(n)", "n != S and not record(n)", "one_outcome"),
    ("shards", "all m: source(m) and named(m) -> confirmed(m)", "announced", "one_writer"),
    ("shards", "all m: target(m) and named(m) -> confirmed(m)", "confirmed(n)", "no_write_lost"),
    ("shards", "doubt(n) and (source(n) or stored(n))", "doubt(n)", "keys_in_files"),
    ("shards", " and (imports(n) or gone)", "", "last_copy"),
    ("shards", ", saved(n) := saved(n) and copy(n)", "", "no_key_back"),
    ("shards", "require owns(n) and (not doubt(n) or stays)", "require owns(n)", "no_later_claim"),
    ("claims", "assume held(t) and not ended(t)\n", "assume held(t)\n", "one_owner"),
    ("claims", ", complete(u) := complete(t)", "", "owner_has_all"),
    ("claims", " and all x: claim(t, x) -> x < e", "", "later_claim_wins"),
    ("claims", " and all u: all x: believes(n, u, x) -> x < e", "", "no_way_back"),
];

const ROLES: [&str; 5] = ["source", "source's replica", "target", "target's replica", "witness"];

fn part(name: &str) -> Part {
    Part::all().into_iter().find(|part| part.name() == name).unwrap()
}

fn changed(name: &str, old: &str, new: &str) -> Result<Part, String> {
    let part = part(name);
    assert_eq!(part.text().matches(old).count(), 1, "{old}");
    part.with_text(&part.text().replace(old, new))
}

/// Returns a part that has only this one of its theorems and invariants, and no goal.
fn with_only(part: &Part, theorem: &str) -> Part {
    let (actions, _) = part.text().split_once("\ntheorem").unwrap();
    let lines = part.text().lines().skip_while(|line| !line.starts_with(&format!("theorem {theorem} ")));
    part.with_text(&format!("{actions}\n{}", lines.take(2).collect::<String>())).unwrap()
}

#[test]
fn the_ballots_hold_in_all_orders() {
    assert_eq!(part("ballots").small_model().explore(), Ok(184_682));
}

#[test]
fn shards_and_claims_hold_in_all_orders() {
    assert_eq!(
        ["shards", "claims"].map(|name| part(name).small_model().explore()),
        [Ok(100_150), Ok(16_360)]
    );
}

#[test]
#[ignore = "slow"]
fn each_theorem_is_false_after_some_mistake() {
    for (name, old, new, theorem) in MISTAKES {
        let broken = with_only(&changed(name, old, new).unwrap(), theorem).small_model().explore();
        assert_eq!(broken.map_err(|it| it.why), Err(format!("`{theorem}` does not hold")), "{old}");
    }
    let theorems: usize = Part::all().iter().map(|part| part.theorems().count()).sum();
    assert_eq!(BTreeSet::from(MISTAKES.map(|row| row.3)).len(), theorems);
}

#[test]
fn a_run_without_an_end_and_an_impossible_action_are_found() {
    for (name, old, new, why) in [
        ("shards", "fair action finish", "action finish", "the goal is not reached"),
        ("claims", "environment freeze", "fair environment freeze", "undoes another one"),
        ("claims", "and t < u and", "and t < t and", "`move` never happens"),
    ] {
        let broken = changed(name, old, new).unwrap().small_model().explore().unwrap_err();
        assert!(broken.why.contains(why), "{broken}");
    }
}

#[test]
fn an_action_of_a_node_reads_only_what_that_node_knows() {
    for guard in ["not moves", "doubt(T)", "copy(n)", "all n: doubt(n)"] {
        let why = changed("shards", "require open(n) and acted", &format!("require {guard}")).unwrap_err();
        assert!(why.ends_with("a node cannot know alone whether it may take `close`"), "{why}");
    }
}

#[test]
#[ignore = "needs z3"]
fn the_invariants_are_inductive() {
    let z3 = Solver::new("z3").unwrap();
    assert_eq!(Part::all().iter().map(|part| z3.prove(part)).collect::<Vec<_>>(), [Ok(14), Ok(64), Ok(14)]);
}

#[test]
#[ignore = "needs z3"]
fn the_induction_fails_after_each_mistake() {
    let z3 = Solver::new("z3").unwrap();
    for (name, old, new, _) in MISTAKES {
        let why = z3.prove(&changed(name, old, new).unwrap()).unwrap_err();
        assert!(why.contains("` breaks `"), "{old}: {why}");
    }
    let never = changed("claims", "and t < u and", "and t < t and").unwrap();
    assert_eq!(z3.prove(&never), Err("`move` is never possible".into()));
}

/// Runs the searches of a shape. Returns their numbers of states, and the actions that the code has taken.
fn refine(shape: &str, roles: &[&str], disturbances: u8) -> (Vec<usize>, BTreeSet<String>) {
    let run = |it: RoleSearch| it.run(None).unwrap_or_else(|story| panic!("{it:?}\n{story}"));
    let reports: Vec<_> = std::thread::scope(|scope| {
        let threads =
            Vec::from_iter(searches(shape, roles, disturbances).map(|it| scope.spawn(move || run(it))));
        threads.into_iter().map(|thread| thread.join().expect("the role refines it")).collect()
    });
    (reports.iter().map(|it| it.states).collect(), reports.into_iter().flat_map(|it| it.actions).collect())
}

fn searches(shape: &str, roles: &[&str], disturbances: u8) -> impl Iterator<Item = RoleSearch> {
    let all = RoleSearch::all()
        .into_iter()
        .filter(move |it| it.shape().starts_with(shape) && roles.contains(&it.role()));
    all.map(move |search| search.with_disturbances(disturbances))
}

#[test]
fn each_role_refines_the_specification() {
    let (states, taken) = refine("one replica", &ROLES, 1);
    assert_eq!(states, [12_723, 18_402, 4_220, 29_500, 428]);
    assert_eq!(taken, RoleSearch::all_actions(), "the code takes each action");
    assert_eq!(refine("no replicas", &ROLES, 1).0, [4_471, 1_147]);
}

#[test]
#[ignore = "slow"]
fn each_role_refines_it_in_the_other_shapes() {
    assert_eq!(refine("an empty target", &ROLES, 1).0, [7_811, 2_447, 30_185]);
    assert_eq!(refine("two replicas", &ROLES, 1).0, [50_090, 10_205, 5_039, 25_410]);
}

#[test]
#[ignore = "long: 240 s"]
fn masters_refine_it_with_two_disturbances() {
    assert_eq!(refine("one replica", &["source", "target", "witness"], 2).0, [481_361, 163_047, 14_696]);
    assert_eq!(refine("no replicas", &ROLES, 2).0, [90_701, 19_628]);
}

#[test]
#[ignore = "long: 210 s"]
fn the_replica_of_the_source_refines_it_with_two_disturbances() {
    assert_eq!(refine("one replica", &["source's replica"], 2).0, [604_234]);
}

#[test]
#[ignore = "long: 480 s"]
fn the_replica_of_the_target_refines_it_with_two_disturbances() {
    assert_eq!(refine("one replica", &["target's replica"], 2).0, [1_308_211]);
}

#[test]
fn the_roles_catch_the_seeded_faults_that_need_no_disturbance() {
    assert_eq!(catch_seeded_faults(0..=0), 15);
}

#[test]
#[ignore = "slow"]
fn the_roles_catch_all_other_seeded_faults() {
    assert_eq!(catch_seeded_faults(1..=2), 7);
}

/// Searches for each fault that needs such a number of disturbances, and returns how many these are.
fn catch_seeded_faults(needed: RangeInclusive<u8>) -> usize {
    let is_ours = |file: &str, by: &str| file.starts_with("migration/handover") || by == seeded::BY_PROOF;
    let cards = cards();
    let faults = cards.iter().flat_map(|card| card.faults.iter().filter(|(_, by)| is_ours(card.file, by)));
    assert_eq!(faults.clone().count(), 22);
    let mut caught = 0;
    for (name, by) in faults {
        let fault = serde_json::from_value(seeded::key(name).into()).unwrap();
        // The choice only saves time.
        let (roles, disturbances) = match fault {
            Mutation::ForgetsSuccessor => (&ROLES[..], 2),
            Mutation::TakesSlotsWhileFrozen | Mutation::PromiseIsNotSaved => (&ROLES[..], 1),
            Mutation::StandsInDoubt | Mutation::SuccessorKeepsOldCopy => (&ROLES[1..], 1),
            Mutation::TakesSlotsWithoutData => (&ROLES[2..], 1),
            Mutation::SuccessorTakesNoSlots => (&ROLES[3..], 1),
            _ => (&ROLES[..], 0),
        };
        if !needed.contains(&disturbances) {
            continue;
        }
        let story = searches("one replica", roles, disturbances)
            .find_map(|it| it.run(Some(fault)).err())
            .unwrap_or_else(|| panic!("{name} is missed"));
        if by == seeded::BY_PROOF {
            seeded::compare_story(name, disturbances, &story.to_string());
        }
        caught += 1;
    }
    caught
}

/// Without a second leader this fault does no harm, so only the refinement shows it.
#[test]
fn a_world_checks_each_step_against_the_specification() {
    let mut scenario = built_in("handover-clients");
    scenario.mutation = Some(Mutation::TargetDecidesAlone);
    let explored = explore(scenario);
    assert_eq!(explored.violated(), ["S20"]);
}
