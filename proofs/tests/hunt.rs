//! Claim: a hunt reports only what a full search finds too, and it finds most known losses of keys among
//! three masters with a replica each.

use std::path::Path;

use slotproof_model::check::explore::Verdict;
use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::search::Hunt;
use slotproof_model::check::world::{Extension, Findings, World};
use slotproof_model::{Body, Input, OwnRule, Turn};
use slotproof_proofs::built_in;

use crate::parts::{Part, in_parts};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/six-nodes");

/// Returns the worlds of that folder in which a hunt is not known to find the loss.
fn missed() -> Vec<String> {
    let text = std::fs::read_to_string(Path::new(FOLDER).join("missed.txt")).expect("a file");
    text.lines().map(String::from).collect()
}

fn searched(scenario: &Scenario, max_states: usize) -> Findings {
    World::new(scenario.clone()).expect("a world").check(max_states)
}

/// Returns the findings of a search that has stopped at once, with those of a hunt.
fn hunted(scenario: &Scenario, without: &[String], max_states: usize) -> Findings {
    let mut hunt = Hunt::new(scenario, without).expect("a world");
    while !hunt.advance(max_states, &mut || true).is_empty() {}
    let mut findings = searched(scenario, 1);
    hunt.add_to(&mut findings);
    findings
}

/// These worlds violate properties at rest and of steps. Their other properties are violated only for a
/// while, which a hunt must not report.
#[test]
fn a_hunt_agrees_with_the_full_search() {
    for name in
        ["abort-during-ask", "migration-stolen", "atomic-redis-stalled", "setslot-node-without-importing"]
    {
        let scenario = Scenario { stale_headers: 0, ..built_in(name) };
        let sample = hunted(&scenario, &[], 4_000);
        assert_eq!((sample.verdict, sample.evidence), (Verdict::Violated, Evidence::CutOff), "{name}");
        for (found, exact) in sample.results.iter().zip(&searched(&scenario, usize::MAX).results) {
            let is_short = match (found.steps, exact.steps) {
                (Some(steps), Some(least)) => (least..=2 * least).contains(&steps),
                (steps, least) => steps == least,
            };
            assert!(is_short, "{name}, {}: {:?} steps for {:?}", exact.name, found.steps, exact.steps);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_hunt_finds_a_loop_that_never_ends() {
    // C answers each claim of B with an UPDATE, which B ignores.
    let text = "like = 'migration-bystander'\n\
                [[never]]\nname = 'dispute'\nstate = 'B.claims(1) && C.owner(1) == A'\nat_rest = true";
    let mut scenario = Scenario::parse(text).expect("a scenario");
    scenario.expect.clear();
    let found = hunted(&scenario, &[], 20_000);
    assert!(found.violation("dispute").is_some_and(|story| story.repeats_from.is_some()), "{found}");
}

#[test]
fn a_hunt_repeats_itself_and_can_be_stopped() {
    let scenario = built_in("abort-during-ask");
    let text = || hunted(&scenario, &[], 1_000).to_string();
    assert_eq!(text(), text());
    let mut hunt = Hunt::new(&scenario, &[]).expect("a world");
    assert!(hunt.advance(usize::MAX, &mut || false).is_empty());
    assert_eq!(hunt.visited(), 0);
}

/// A run that cannot go on because its next step is left out has not come to rest.
#[test]
fn a_hunt_that_finds_nothing_changes_nothing() {
    let scenario = built_in("abort-during-ask");
    let found = hunted(&scenario, &["at B: CLUSTER SETSLOT 1 STABLE".into()], 1_000);
    assert_eq!(found.to_string(), searched(&scenario, 1).to_string());
}

/// No node is suspected in these runs, so gossip about one changes nothing.
#[test]
#[ignore = "slow"]
fn a_hunted_run_has_no_needless_gossip() {
    for name in ["H02", "H15", "H16"] {
        let scenario = six_nodes().into_iter().find(|it| it.name == name).expect("a world");
        let mut hunt = Hunt::new(&scenario, &[]).expect("a world");
        let found = hunt.advance(1_000_000, &mut || true);
        let steps = found[0].story.as_ref().expect("a run").steps().to_string();
        assert!(steps.contains("broadcast") && !steps.contains("with gossip"), "{steps}");
    }
}

/// The cluster is too large for a search of all that can follow a step.
#[test]
#[ignore = "slow"]
fn a_hunted_run_marks_the_step_that_does_the_harm() {
    let text = include_str!("../ordinary/redis-setslot.toml").replace("\"A -> B: MOVE 1\", ", "");
    let found = hunted(&Scenario::parse(&text).expect("a scenario"), &[], 20_000);
    let events = &found.violation("S6m").expect("the key stays behind").events;
    let marked = Vec::from_iter(events.iter().filter(|it| it.is_deciding).map(|it| &it.text));
    assert_eq!(marked, ["operator at B: CLUSTER SETSLOT 1 NODE B"]);
    assert!(events.iter().rev().take(10).all(|it| !it.is_deciding), "{found}");
}

#[test]
fn a_hunt_takes_a_rule_and_properties_of_its_user() {
    struct NoVotes;

    impl OwnRule for NoVotes {
        type Memory = ();

        fn step(&self, node: &mut Turn<'_>, (): &mut (), input: Input) {
            if !matches!(&input, Input::Receive { message, .. } if message.body == Body::AuthRequest) {
                node.built_in(input);
            }
        }
    }

    let found = |extension: Extension| {
        let mut scenario = built_in("failover-force");
        scenario.expect.clear();
        let extension = extension.always("roles stay", |cluster| {
            let node = cluster.live().find(|it| it.name == "D" && it.state.myself().is_master())?;
            Some(format!("{} is a master", node.name))
        });
        let mut hunt = Hunt::extended(&scenario, &extension).expect("a world");
        hunt.advance(1_000, &mut || true);
        let mut findings = World::extended(scenario, &extension).expect("a world").check(1);
        hunt.add_to(&mut findings);
        Vec::from_iter(findings.violations.into_iter().map(|story| story.complaint))
    };
    assert_eq!(found(Extension::new()), ["D is a master"]);
    assert_eq!(found(Extension::new().rule(NoVotes)), [""; 0]);
}

fn six_nodes() -> Vec<Scenario> {
    let mut files = crate::files_below(Path::new(FOLDER), "toml");
    files.sort();
    let read = |file| Scenario::parse(&std::fs::read_to_string(file).expect("a file")).expect("a world");
    files.iter().map(read).collect()
}

#[test]
fn the_worlds_of_six_nodes_have_no_options_and_few_are_missed() {
    let all = six_nodes();
    assert!(all.iter().all(|it| it.nodes.len() >= 6 && it.options == Default::default()));
    assert!(missed().into_iter().all(|name| all.iter().any(|it| it.name == name)));
    assert!(5 * missed().len() <= all.len());
}

in_parts!(known_losses_are_found_among_six_nodes, "long: 100 s", [first, second, third]);

fn known_losses_are_found_among_six_nodes(part: Part) {
    let worlds = six_nodes().into_iter().filter(|it| !missed().contains(&it.name));
    for scenario in part.of(worlds, |_| 1) {
        let mut hunt = Hunt::new(&scenario, &[]).expect("a world");
        let found = hunt.advance(1_000_000, &mut || true).first().map(|it| it.name.clone());
        let questions = World::new(scenario.clone()).expect("a world").questions().to_vec();
        let is_asked =
            |name: &String| scenario.expect.contains_key(name) || questions.iter().any(|it| it.name == *name);
        assert!(found.as_ref().is_some_and(is_asked), "{}: {found:?}", scenario.name);
        eprintln!("{}: found after {} states", scenario.name, hunt.visited());
    }
}
