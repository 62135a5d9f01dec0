//! Tests with small graphs that are written by hand. Each tests one kind of result.

use std::ops::ControlFlow;

use slotproof_model::check::explore::{Explorer, Outcome, Progress, Property, Report, StepKind, Verdict};
use stateright::{Checker, Model};

use super::{Drawn, Edge, drawn, fair, fault, neither};

/// Returns the nodes on the path of the counterexample.
fn nodes(report: &Report<Drawn>, property: &str) -> Vec<u32> {
    let found = report.counterexample(property).expect("a violation");
    let steps = found.path.steps.iter().map(|step| step.state);
    [found.path.start].into_iter().chain(steps).collect()
}

/// Returns whether Stateright's `eventually` reports that every path reaches the goal.
fn stateright_is_content(graph: &Drawn, goal: fn(&Drawn, &u32) -> bool) -> bool {
    let asked = Drawn { eventually: Some(goal), ..graph.clone() };
    asked.checker().spawn_bfs().join().discovery("goal").is_none()
}

#[test]
fn a_cycle_that_never_reaches_the_goal() {
    let graph = drawn(vec![vec![fair(1)], vec![fair(2)], vec![fair(1)]]);
    assert!(stateright_is_content(&graph, |_, node| *node == 3), "Stateright has learned of cycles");

    let report =
        Explorer::new(&graph).property(Property::eventually_always("goal", |_, node| *node == 3)).run();
    assert_eq!(report.verdict(), Verdict::Violated);
    assert_eq!(nodes(&report, "goal"), [0, 1]);
    let found = report.counterexample("goal").expect("a violation");
    let lasso: Vec<u32> = found.lasso.iter().flat_map(|lasso| &lasso.steps).map(|step| step.state).collect();
    assert_eq!(lasso, [2, 1]);
    assert_eq!(report.bottoms.larger.len(), 1);
    assert_eq!((report.bottoms.larger[0].size, report.bottoms.larger[0].path.end()), (2, &1));
    assert_eq!(
        found.display(&graph).to_string(),
        "   0  start\n      at node 0\n      of 3\n   1  0\n      at node 1\nthen for ever:\n   2  0\n      \
         at node 2\n   3  0\n      at node 1\nwhich is the state after step 1.\n"
    );
}

/// Only one of two paths meets the goal, and the last node does not. Stateright counts the success
/// of the first path for the second one too, because they join.
#[test]
fn a_diamond_whose_arms_differ() {
    let graph = drawn(vec![vec![fair(1), fair(2)], vec![fair(3)], vec![fair(3)], vec![]]);
    assert!(stateright_is_content(&graph, |_, node| *node == 1), "Stateright has learned of joins");

    let report =
        Explorer::new(&graph).property(Property::eventually_always("goal", |_, node| *node == 1)).run();
    assert_eq!(nodes(&report, "goal"), [0, 1, 3]);

    // Now the state says whether the goal was met: the end is node 3 after the first path, and node
    // 4 after the second. The second path is shown.
    let graph = drawn(vec![vec![fair(1), fair(2)], vec![fair(3)], vec![fair(4)], vec![], vec![]]);
    let report = Explorer::new(&graph)
        .property(Property::eventually_always("goal", |_, node| [1, 3].contains(node)))
        .run();
    assert_eq!(nodes(&report, "goal"), [0, 2, 4]);
    assert!(report.counterexample("goal").is_some_and(|found| found.lasso.is_none()));
}

#[test]
fn a_cycle_with_a_fair_way_out_is_left() {
    let graph = drawn(vec![vec![fair(1)], vec![fair(0), fair(2)], vec![fair(2)]]);
    let goal = || Property::eventually_always("goal", |_: &Drawn, node: &u32| *node == 2);
    let report = Explorer::new(&graph).property(goal()).run();
    assert_eq!(report.verdict(), Verdict::Verified);
    assert_eq!((report.bottoms.stuck, report.bottoms.larger.len()), (1, 0), "a self-loop is no cycle");

    // A way out that need not be taken does not help, whether it is a fault or an operation of a
    // client.
    for way_out in [fault(2), neither(2)] {
        let graph = drawn(vec![vec![fair(1)], vec![fair(0), way_out], vec![]]);
        let report = Explorer::new(&graph).property(goal()).run();
        assert_eq!(nodes(&report, "goal"), [0]);
        let lasso = report.counterexample("goal").and_then(|found| found.lasso.as_ref()).expect("a lasso");
        assert!(lasso.steps.iter().all(|step| step.kind == StepKind::Fair));
        assert_eq!((lasso.steps.len(), lasso.end()), (2, &0));
    }
}

/// The nearest state of the component is good, so the counterexample goes on to the bad one.
#[test]
fn the_lasso_goes_through_the_bad_state() {
    let graph = drawn(vec![vec![fair(1)], vec![fair(2)], vec![fair(3), fair(1)], vec![fair(1)]]);
    let report =
        Explorer::new(&graph).property(Property::eventually_always("goal", |_, node| *node != 3)).run();
    assert_eq!(nodes(&report, "goal"), [0, 1, 2, 3]);
    let lasso = report.counterexample("goal").and_then(|found| found.lasso.as_ref()).expect("a lasso");
    assert_eq!(lasso.start, 3);
    assert_eq!(lasso.steps.iter().map(|step| step.state).collect::<Vec<_>>(), [1, 2, 3]);
}

#[test]
fn a_quiescent_state_that_is_left_is_an_error() {
    let edges = vec![vec![fault(1)], vec![neither(0), fair(1), fair(2)], vec![]];
    let graph = Drawn { quiescent: vec![1, 2], ..drawn(edges) };
    let report = Explorer::new(&graph).run();
    assert_eq!(report.verdict(), Verdict::Violated);
    let path = report.quiescent_not_bottom.expect("an error");
    assert_eq!(path.actions(), [0, 2]);
    assert_eq!(*path.end(), 2);
    assert_eq!(
        path.display(&graph).to_string(),
        "   0  start\n      at node 0\n      of 3\n   1  0  (fault)\n      at node 1\n   2  2\n      at node 2\n"
    );

    let graph = Drawn { quiescent: vec![2], ..graph };
    let report = Explorer::new(&graph).run();
    assert!(report.quiescent_not_bottom.is_none());
    assert_eq!((report.bottoms.quiescent, report.bottoms.stuck), (1, 1));
    assert_eq!(report.bottoms.nearest_stuck.map(|path| path.steps.len()), Some(0));
}

#[test]
fn steps_are_judged_on_edges() {
    // Node 3 is first reached by a good step. The bad step comes from node 2.
    let edges = vec![vec![fair(1), fair(2)], vec![fair(3)], vec![neither(2), fair(3)], vec![fair(2)]];
    let graph = drawn(edges);
    let report = Explorer::new(&graph)
        .property(Property::each_step("not 2 to 3", |_, from, _, to| (*from, *to) != (2, 3)))
        .property(Property::each_step("no self-loop", |_, from, _, to| from != to))
        .property(Property::each_step("not 3 to 1", |_, from, _, to| (*from, *to) != (3, 1)))
        .property(Property::always("not 3", |_, node| *node != 3))
        .run();
    assert_eq!(nodes(&report, "not 2 to 3"), [0, 2, 3]);
    assert_eq!(nodes(&report, "no self-loop"), [0, 2, 2]);
    assert!(matches!(report.outcome("not 3 to 1"), Some(Outcome::Holds)));
    assert_eq!(nodes(&report, "not 3"), [0, 1, 3]);
    assert_eq!(
        (report.states, report.generated, report.depth),
        (4, 7, 3),
        "explored to the end all the same"
    );
}

#[test]
fn the_run_may_end_at_a_violation() {
    let chain = drawn((1..5_000).map(|next| vec![fair(next)]).chain([vec![]]).collect());
    let property = || Property::always("below 3", |_: &Drawn, node: &u32| *node < 3);
    let report = Explorer::new(&chain).property(property()).stop_at_violation().run();
    assert_eq!(nodes(&report, "below 3"), [0, 1, 2, 3]);
    assert!(report.states < 10);
    assert_eq!(Vec::from_iter(report.bounds), ["stopped"]);

    // Runs that take the first edge end at node 1, which is judged as soon as it is met.
    let ends_early = [vec![fair(1), fair(2)], vec![]].into_iter();
    let goes_on = (3..5_000).map(|next| vec![fair(next)]).chain([vec![]]);
    let report = Explorer::new(&drawn(ends_early.chain(goes_on).collect()))
        .property(Property::eventually_always("above 1", |_, node| *node > 1))
        .stop_at_violation()
        .run();
    assert_eq!(nodes(&report, "above 1"), [0, 1]);
    assert!(report.states < 10);

    let report = Explorer::new(&chain)
        .on_progress(|now| if now.states < 7 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        .run();
    assert_eq!((report.states, report.verdict()), (7, Verdict::CutOff));
    assert_eq!(report.bottoms.unjudged, 1);
}

/// A graph with three levels of 1, 600 and 600 states. Each state of the second level leads to a
/// state of its own.
fn fan() -> Drawn {
    let leaf = |n: u32| vec![fair(n + 600)];
    drawn(
        [(1..=600).map(fair).collect()]
            .into_iter()
            .chain((1..=600).map(leaf))
            .chain(vec![vec![]; 600])
            .collect(),
    )
}

#[test]
fn the_complete_depth_is_exact() {
    let stopped_at = |states: usize| {
        let stop = |now: &Progress| {
            if now.states < states { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        Explorer::new(&fan()).on_progress(stop).run()
    };
    // The first level has one state, so it is complete after one batch.
    let report = stopped_at(2);
    assert_eq!((report.states, report.depth, report.complete_depth), (601, 1, 1));
    // The second level has three batches, so it is complete only after the third.
    let report = stopped_at(601 + 512);
    assert_eq!((report.states, report.depth, report.complete_depth), (601 + 512, 2, 1));
    let report = stopped_at(1_201);
    assert_eq!((report.states, report.depth, report.complete_depth), (1_201, 2, 2));
    let report = stopped_at(1_202);
    assert_eq!((report.depth, report.complete_depth, report.complete()), (3, 3, true));

    // If a state could not be stored, the next level is not complete, although all stored states
    // are expanded.
    for (states, depth, complete) in [(1, 1, 1), (600, 2, 1), (601, 2, 2), (1_200, 3, 2), (1_201, 3, 3)] {
        let report = Explorer::new(&fan()).max_states(states).run();
        assert_eq!((report.states, report.depth, report.complete_depth), (states, depth, complete));
        assert_eq!(report.complete(), states == 1_201);
    }
}

#[test]
fn violations_are_told_when_they_are_met() {
    let graph = fan();
    let run = |threads: usize| {
        let mut told = Vec::new();
        let report = Explorer::new(&graph)
            .property(Property::always("below 700", |_, node| *node < 700))
            .property(Property::each_step("not 5 to 605", |_, from, _, _| *from != 5))
            .property(Property::eventually_always("at 1000", |_, node| *node == 1_000))
            .on_violation(|name, steps| told.push((name.to_string(), steps)))
            .threads(threads)
            .run();
        for (name, steps) in &told {
            assert_eq!(report.counterexample(name).map(|c| c.path.steps.len()), Some(*steps));
        }
        told
    };
    let told = ["not 5 to 605", "below 700", "at 1000"].map(|name| (name.to_string(), 2));
    assert_eq!((run(1), run(2)), (told.to_vec(), told.to_vec()));
}

#[test]
fn what_is_claimed_of_the_end_is_not_judged_before() {
    let graph = fan();
    let run = |states: usize, threads: usize| {
        Explorer::new(&graph)
            .property(Property::eventually_always("below 601", |_, node| *node < 601))
            .property(Property::always("not 300", |_, node| *node != 300))
            .max_states(states)
            .stop_at_violation()
            .threads(threads)
            .run()
    };
    for threads in [1, 2] {
        let report = run(usize::MAX, threads);
        assert!(matches!(report.outcome("below 601"), Some(Outcome::NotJudged)));
        assert_eq!(nodes(&report, "not 300"), [0, 300]);
        assert_eq!(
            (report.states, report.complete_depth),
            (601 + 512, 1),
            "{threads} threads stop at the same"
        );
    }
}

#[test]
fn a_run_that_hits_a_capacity_is_cut_off() {
    let goal = || Property::eventually_always("goal", |_: &Drawn, node: &u32| *node == 1);
    // Node 1 has a fair step that is cut off, so it is not judged as a bottom.
    let cut = Edge::Cut(StepKind::Fair, "queue");
    let graph = drawn(vec![vec![fair(1), neither(2)], vec![cut.clone()], vec![fair(1)]]);
    let report = Explorer::new(&graph).property(goal()).run();
    assert_eq!(report.verdict(), Verdict::CutOff);
    assert_eq!(Vec::from_iter(report.bounds), ["queue"]);
    assert_eq!((report.bottoms.unjudged, report.bottoms.stuck), (1, 0));

    // A violation elsewhere is still reported.
    let graph = drawn(vec![vec![fair(1), neither(2)], vec![cut], vec![]]);
    let report = Explorer::new(&graph).property(goal()).run();
    assert_eq!(report.verdict(), Verdict::Violated);
    assert_eq!(nodes(&report, "goal"), [0, 2]);

    // A fault is not part of the fair graph, so a fault that is cut off changes nothing there.
    let graph = drawn(vec![vec![Edge::Cut(StepKind::Fault, "epoch"), fair(1)], vec![]]);
    let report = Explorer::new(&graph).property(goal()).run();
    assert_eq!((report.verdict(), report.bottoms.unjudged), (Verdict::CutOff, 0));

    // The boundary of the model and the explorer's own limit are capacities too.
    let chain = drawn(vec![vec![fair(1)], vec![fair(2)], vec![]]);
    let report = Explorer::new(&Drawn { outside: vec![2], ..chain.clone() }).property(goal()).run();
    assert_eq!((report.states, report.generated, report.verdict()), (2, 2, Verdict::CutOff));
    assert_eq!(Vec::from_iter(report.bounds), ["within_boundary"]);
    let report = Explorer::new(&chain).max_states(2).run();
    assert_eq!((report.states, report.verdict(), report.bottoms.unjudged), (2, Verdict::CutOff, 1));
    assert_eq!(Vec::from_iter(report.bounds), ["states"]);
}

#[test]
fn a_report_shows_counts_verdicts_and_cycles() {
    let graph = drawn(vec![vec![fair(1)], vec![fair(2)], vec![fair(1)]]);
    let report = Explorer::new(&graph)
        .property(Property::always("below 3", |_, node| *node < 3))
        .property(Property::eventually_always("goal", |_, node| *node == 2))
        .run();
    let shown = report.display(&graph).to_string();
    assert!(
        shown.starts_with("Violated: 3 states, 4 generated, depth 3\nbottoms: 0 quiescent, 0 stuck, 1 of")
    );
    assert!(shown.contains("below 3: holds\ngoal: violated\n   0  start\n"));
    assert!(shown.contains("a bottom of 2 states:\n"));
}

#[test]
fn a_model_without_states_is_verified() {
    let report = Explorer::new(&Drawn::default()).property(Property::always("never", |_, _| false)).run();
    assert_eq!((report.states, report.depth, report.verdict()), (0, 0, Verdict::Verified));
}

/// Neither a long chain nor a large cycle needs a deep stack.
#[test]
#[ignore = "long: 10 s"]
fn depth_is_not_recursion() {
    let length = 300_000;
    let last = |to: Vec<Edge>| drawn((1..length).map(|next| vec![fair(next)]).chain([to]).collect());
    let property = || Property::eventually_always("goal", |_: &Drawn, node: &u32| *node != 7);
    let report = Explorer::new(&last(vec![])).property(property()).run();
    assert_eq!((report.verdict(), report.bottoms.stuck), (Verdict::Verified, 1));
    let report = Explorer::new(&last(vec![fair(0)])).property(property()).run();
    assert_eq!(report.bottoms.larger[0].size, 300_000);
    let found = report.counterexample("goal").expect("a violation");
    assert_eq!(found.path.steps.len(), 7);
    assert_eq!(found.lasso.as_ref().map(|lasso| lasso.steps.len()), Some(300_000));
}
