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
    ("shards", "all m: target(m) and named(m) -> confirmed(m)", "confirmed(n)", "records_first"),
    ("keys", "doubt(n) and (source(n) or stored(n))", "doubt(n)", "keys_in_files"),
    ("keys", " and (imports(n) or gone)", "", "last_copy"),
    ("keys", " and moves and feeds(m)", " and moves", "keys_in_files"),
    ("shards", "require owns(n) and (not doubt(n) or stays)", "require owns(n)", "frozen_shard"),
    ("claims", "assume held(t) and not ended(t)\n", "assume held(t)\n", "one_owner"),
    ("claims", ", complete(u) := complete(t)", "", "owner_has_all"),
    ("claims", " and all x: claim(t, x) -> x < e", "", "later_claim_wins"),
    ("claims", " and all u: all x: believes(n, u, x) -> x < e", "", "no_way_back"),
];

/// One move with a write, in the whole specification of the job.
const MOVE: &str = "begin_snapshot(S); end_snapshot; announce(S); write(S, k); read_terms(R); freeze(S, 1); \
    load(T); store(T); read_terms(T); confirm(T); load(Q); store(Q); read_terms(Q); confirm(Q); \
    offer(T, move, 2); vote(S, 0); vote(Q, 0); count(T, 0, move); choose_move(T); decide_move(T); \
    learn_move(T); take(T); serve(T)";

/// A text that is removed from the job, and further steps of [`MOVE`] that then break a theorem.
struct Detour {
    removed: &'static str,
    after: &'static str,
    steps: &'static str,
    theorem: &'static str,
}

const DETOURS: [Detour; 8] = [
    Detour {
        removed: " or forwards(n)",
        after: "read_terms(R)",
        steps: "write(S, k)",
        theorem: "writes_arrive",
    },
    Detour {
        removed: " and not imports(n) and (stays or not record(n) and not past(n))",
        after: "take(T)",
        steps: "discard(T)",
        theorem: "writes_stay",
    },
    Detour {
        removed: "require n = T or not master(n)",
        after: "announce(S)",
        steps: "promote(R); write(R, k)",
        theorem: "no_other_write",
    },
    Detour {
        removed: "require n = T or not master(n)",
        after: "announce(S)",
        steps: "promote(R); raise_epoch(R, 3)",
        theorem: "greater_epoch",
    },
    Detour {
        removed: "require all x: knows(n, x) -> not e < x",
        after: "end_snapshot",
        steps: "raise_epoch(S, 3)",
        theorem: "greater_epoch",
    },
    Detour {
        removed: "require owns(n) and (not doubt(n) or early(n) or stays)",
        after: "serve(T)",
        steps: "read(S)",
        theorem: "no_stale_read",
    },
    Detour {
        removed: "require target(n) and moves and acted",
        after: "load(T)",
        steps: "serve(T)",
        theorem: "one_writer",
    },
    Detour {
        removed: "require over",
        after: "take(T)",
        steps: "forget_votes(S); forget_votes(Q); promise(S, 1); promise(Q, 1); promise(R, 1); \
            propose(R, 1, stay); vote(S, 1); vote(Q, 1); count(R, 1, stay); choose_stay(R); decide_stay(R)",
        theorem: "one_outcome",
    },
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

/// Returns a part that has only this one of its theorems and invariants, and no goal. The invariant
/// `choice` stays, because `shards` would have two outcomes without any mistake.
fn with_only(part: &Part, theorem: &str) -> Part {
    let (actions, _) = part.text().split_once("\ntheorem").unwrap();
    let lines = part.text().lines().skip_while(|line| !line.starts_with(&format!("theorem {theorem} ")));
    let choice = part.text().lines().find(|line| line.starts_with("invariant choice:")).unwrap_or_default();
    part.with_text(&format!("{actions}\n{choice}\n{}", lines.take(2).collect::<String>())).unwrap()
}

/// Returns a part without the actions that are as in the built-in one. This saves the solver's time.
fn with_changed_actions(changed: &Part) -> Part {
    let original = part(changed.name());
    let is_action = |block: &str| {
        block.lines().any(|line| ["action ", "environment ", "fair "].iter().any(|it| line.starts_with(it)))
    };
    let is_old = |block: &str| original.text().split("\n\n").any(|it| it == block);
    let blocks = changed.text().split("\n\n").filter(|block| !(is_action(block) && is_old(block)));
    changed.with_text(&blocks.collect::<Vec<_>>().join("\n\n")).unwrap()
}

/// Replays [`MOVE`] with further steps, and returns the theorems that are false at its end.
fn replay(job: &Part, after: &str, steps: &str) -> Result<Vec<String>, String> {
    let mut all: Vec<&str> = MOVE.split("; ").collect();
    let next = all.iter().position(|step| *step == after).unwrap() + 1;
    all.splice(next..next, steps.split("; "));
    job.replay(&all)
}

#[test]
fn a_run_of_the_whole_job_breaks_a_theorem_only_after_a_mistake() {
    for Detour { removed, after, steps, theorem } in DETOURS {
        let broken = replay(&changed("shards", removed, "").unwrap(), after, steps).unwrap();
        assert!(broken.iter().any(|it| it == theorem), "{removed}: {broken:?}");
        match replay(&part("shards"), after, steps) {
            Ok(broken) => assert_eq!(broken, [""; 0]),
            Err(why) => assert!(why.ends_with("is not possible"), "{why}"),
        }
    }
}

#[test]
fn the_theorems_need_their_exceptions() {
    for (exception, rest, after, steps, theorem) in [
        (
            "-> overruled(n, k)",
            "-> false",
            "announce(S)",
            "promote(R); write(R, k); demote(R)",
            "no_other_write",
        ),
        (
            " or n != S and withdrawn(n, x)",
            "",
            "announce(S)",
            "promote(R); raise_epoch(R, 3); demote(R)",
            "greater_epoch",
        ),
        ("-> has(n, k) or target_restarted", "-> has(n, k)", "take(T)", "restart(Q)", "writes_stay"),
        (" and not target_wiped", "", "take(T)", "restart(T); load_copy(Q, T)", "keys_in_files"),
    ] {
        assert_eq!(replay(&part("shards"), after, steps), Ok(Vec::new()));
        assert_eq!(replay(&changed("shards", exception, rest).unwrap(), after, steps).unwrap(), [theorem]);
    }
}

#[test]
fn the_manual_has_each_theorem_and_assumption_of_the_job_in_its_words() {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/design/proof.md")).unwrap();
    let job = &Part::specifications()[0];
    for words in job.theorems().chain(job.assumptions()) {
        assert!(page.to_lowercase().contains(&words.to_lowercase()), "docs/design/proof.md lacks: {words}");
    }
}

#[test]
#[ignore = "slow"]
fn the_ballots_hold_in_all_orders() {
    assert_eq!(part("ballots").small_model().explore(), Ok(184_682));
}

#[test]
#[ignore = "slow"]
fn shards_and_claims_hold_in_all_orders() {
    assert_eq!(["shards", "claims"].map(|name| part(name).small_model().explore()), [Ok(23_469), Ok(16_360)]);
}

#[test]
#[ignore = "long: 20 s"]
fn the_keys_hold_in_all_orders() {
    assert_eq!(part("keys").small_model().explore(), Ok(371_641));
}

#[test]
#[ignore = "slow"]
fn each_theorem_is_false_after_some_mistake() {
    for (name, old, new, theorem) in MISTAKES {
        let broken = with_only(&changed(name, old, new).unwrap(), theorem).small_model().explore();
        assert_eq!(broken.map_err(|it| it.why), Err(format!("`{theorem}` does not hold")), "{old}");
    }
    let theorems: usize = Part::specifications().iter().map(|part| part.theorems().count()).sum();
    let refuted = MISTAKES.iter().map(|row| row.3).chain(DETOURS.map(|it| it.theorem));
    assert_eq!(BTreeSet::from_iter(refuted).len(), theorems);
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
    assert_eq!(
        Part::specifications().iter().map(|part| z3.prove(part)).collect::<Vec<_>>(),
        [Ok(90), Ok(14)]
    );
}

#[test]
#[ignore = "needs z3"]
fn the_induction_fails_after_each_mistake() {
    let z3 = Solver::new("z3").unwrap();
    let of_detours = DETOURS.map(|it| ("shards", it.removed, "", it.theorem));
    for (name, old, new, _) in MISTAKES.into_iter().chain(of_detours) {
        let why = z3.prove(&with_changed_actions(&changed(name, old, new).unwrap())).unwrap_err();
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
fn each_role_refines_the_specification_without_replicas() {
    assert_eq!(refine("no replicas", &ROLES, 1).0, [4_471, 1_147]);
}

#[test]
#[ignore = "slow"]
fn each_role_refines_the_specification() {
    let (states, taken) = refine("one replica", &ROLES, 1);
    assert_eq!(states, [12_723, 18_402, 4_220, 29_500, 428]);
    assert_eq!(taken, RoleSearch::all_actions(), "the code takes each action");
}

#[test]
#[ignore = "long: 60 s"]
fn each_role_refines_it_in_the_other_shapes() {
    assert_eq!(refine("an empty target", &ROLES, 1).0, [7_811, 2_447, 30_185]);
    assert_eq!(refine("two replicas", &ROLES, 1).0, [50_090, 10_205, 5_039, 25_410]);
}

#[test]
#[ignore = "slow"]
fn each_role_refines_it_beside_a_suspected_peer() {
    assert_eq!(refine("a suspected peer", &ROLES, 1).0, [1_215, 1_215, 414, 2_583]);
}

#[test]
#[ignore = "long: 210 s"]
fn masters_refine_it_with_two_disturbances() {
    assert_eq!(refine("one replica", &["source", "target", "witness"], 2).0, [482_334, 162_954, 14_696]);
}

#[test]
#[ignore = "long: 45 s"]
fn masters_without_replicas_refine_it_with_two_disturbances() {
    assert_eq!(refine("no replicas", &ROLES, 2).0, [90_701, 19_628]);
}

#[test]
#[ignore = "long: 210 s"]
fn the_replica_of_the_source_refines_it_with_two_disturbances() {
    assert_eq!(refine("one replica", &["source's replica"], 2).0, [603_941]);
}

#[test]
#[ignore = "long: 480 s"]
fn the_replica_of_the_target_refines_it_with_two_disturbances() {
    assert_eq!(refine("one replica", &["target's replica"], 2).0, [1_308_298]);
}

#[test]
fn the_roles_catch_the_seeded_faults_that_need_no_disturbance() {
    assert_eq!(catch_seeded_faults(0..=0), 18);
}

#[test]
#[ignore = "slow"]
fn the_roles_catch_all_other_seeded_faults() {
    assert_eq!(catch_seeded_faults(1..=2), 9);
}

/// Searches for each fault that needs such a number of disturbances, and returns how many these are.
fn catch_seeded_faults(needed: RangeInclusive<u8>) -> usize {
    let is_ours = |file: &str, by: &str| file.starts_with("migration/handover") || by == seeded::BY_PROOF;
    let cards = cards();
    let faults = cards.iter().flat_map(|card| card.faults.iter().filter(|(_, by)| is_ours(card.file, by)));
    assert_eq!(faults.clone().count(), 27);
    let mut caught = 0;
    for (name, by) in faults {
        let fault = serde_json::from_value(seeded::key(name).into()).unwrap();
        // The choice only saves time.
        let (roles, disturbances) = match fault {
            Mutation::ForgetsSuccessor => (&ROLES[..], 2),
            Mutation::TakesSlotsWhileFrozen
            | Mutation::PromiseIsNotSaved
            | Mutation::SkipsSuspectedReplicas => (&ROLES[..], 1),
            Mutation::StandsInDoubt | Mutation::SuccessorKeepsOldCopy | Mutation::MasterReadsTerms => {
                (&ROLES[1..], 1)
            }
            Mutation::TakesSlotsWithoutData => (&ROLES[2..], 1),
            Mutation::SuccessorTakesNoSlots => (&ROLES[3..], 1),
            _ => (&ROLES[..], 0),
        };
        if !needed.contains(&disturbances) {
            continue;
        }
        let shape =
            if fault == Mutation::SkipsSuspectedReplicas { "a suspected peer" } else { "one replica" };
        let story = searches(shape, roles, disturbances)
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
