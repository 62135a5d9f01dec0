//! Claim: the reductions that `check` chooses keep the verdicts of a world, and the runs that are found with
//! them can be repeated in the world as it was written.

use std::ops::Range;

use slotproof_model::check::explore::Report;
use slotproof_model::check::scenario::{Options, Scenario};
use slotproof_model::check::search::Hunt;
use slotproof_model::check::world::{Extension, Findings, Reads, World};
use slotproof_proofs::{Row, built_in};

use crate::ledger::LEDGER;
use crate::parts::{Part, in_parts};

/// Returns a built-in world without the reductions that it has chosen itself.
fn plain(&(name, stale_headers, ..): &Row) -> Scenario {
    let mut scenario = Scenario { stale_headers, ..built_in(name) };
    let Options { outdated_messages, fail_to_subject, clear_reports, .. } = Options::default();
    let options = &mut scenario.options;
    (options.outdated_messages, options.fail_to_subject, options.clear_reports) =
        (outdated_messages, fail_to_subject, clear_reports);
    (options.keep_unread_reports, options.keep_unread_disks, options.keep_views_of_dead) = (true, true, true);
    scenario
}

fn searched(scenario: Scenario, max_states: usize) -> (World, Report<World>) {
    let world = World::new(scenario).unwrap();
    let search = world.search().max_states(max_states);
    let report = search.run().expect("a report");
    (world, report)
}

fn verdicts(findings: &Findings) -> String {
    let results = Vec::from_iter(findings.results.iter().map(|it| (&it.name, it.word(), it.lacks_election)));
    format!("{results:?}, untried {:?}, excused {}", findings.untried_parts.keys(), findings.excused_writes)
}

/// Compares a part of the worlds that have this number of states. Returns how many the reductions made smaller.
fn compare(part: Part, states: Range<usize>) -> usize {
    let (mut wrong, mut smaller) = (Vec::new(), 0);
    for row in part.of_rows(LEDGER.iter().filter(|row| states.contains(&row.2))) {
        let (written, (reduced, lines)) = (plain(row), plain(row).reduced());
        // A sample has other runs with other messages.
        if lines.is_empty() || !written.sampled_by().is_empty() {
            continue;
        }
        let (world, report) = searched(written.clone(), 5 * states.end);
        if !report.complete() {
            continue;
        }
        let (expected, (world, report)) = (world.findings(&report), searched(reduced, usize::MAX));
        let mut findings = world.findings(&report);
        smaller += usize::from(findings.states < expected.states);
        if !Hunt::new(&written, &[]).unwrap().adopt((&world, &report), &mut findings, &[]) {
            wrong.push(format!("{}: a run is not repeated", row.0));
        } else if verdicts(&findings) != verdicts(&expected) {
            wrong.push(format!("{}: {}, and not {}", row.0, verdicts(&findings), verdicts(&expected)));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    smaller
}

#[test]
fn tiny_worlds_keep_their_verdicts() {
    assert!(compare(Part::WHOLE, 0..200) > 3);
}

#[test]
#[ignore = "slow"]
fn small_worlds_keep_their_verdicts() {
    assert!(compare(Part::WHOLE, 200..4_000) > 20);
}

in_parts!(larger_worlds_keep_their_verdicts, "long: 200 s", [a, b]);
fn larger_worlds_keep_their_verdicts(part: Part) {
    assert!(compare(part, 4_000..200_000) > 10);
}

fn failover(more: &str) -> Scenario {
    let text = format!(
        "name = 'x'\nfamily = 'failover'\nabout = 'y'\nslots = 3\nstale_headers = 0\nsettled = true\n\
         node = [{{ name = 'A', epoch = 1, slots = [0] }}, {{ name = 'B', epoch = 2, slots = [1] }}, \
         {{ name = 'C', epoch = 3, slots = [2] }}]\n{more}"
    );
    Scenario::parse(&text).unwrap()
}

#[test]
fn a_reduction_is_left_off_if_the_world_reads_what_it_leaves_out() {
    let has = |more: &str, option: &str| failover(more).reduced().1.iter().any(|it| it.starts_with(option));
    let death = "[faults]\ndeaths = 1\n[expect]\nS1 = 'holds'\n";
    for option in
        ["outdated_messages", "fail_to_subject", "keep_unread_reports", "clear_reports", "keep_views_of_dead"]
    {
        assert!(has(death, option), "{option}");
    }
    assert!(!has(&format!("{death}[[reach]]\nname = 'q'\nstate = 'A.sees(B).fail'"), "keep_views_of_dead"));
    assert!(!has(&format!("{death}[[operator]]\nscript = ['A: FORGET B']"), "outdated_messages"));
    assert!(!has("[faults]\npauses = 1\n[expect]\nS1 = 'holds'", "clear_reports"));
    assert_eq!(failover(&format!("{death}S23 = 'holds'")).reduced().1, [""; 0]);
}

#[test]
fn a_property_keeps_the_reductions_of_what_it_does_not_read() {
    let written = failover("[faults]\ndeaths = { times = 2, nodes = ['A', 'B'] }\n[expect]\nS1 = 'holds'");
    let reduced = written.reduced().0;
    let reports = Extension::new().always("no node has a report about a node that is FAIL", |cluster| {
        let mut peers = cluster.live().flat_map(|node| node.state.peers());
        peers.find(|peer| peer.is_fail() && !peer.reports.is_empty()).map(|_| "one has".into())
    });
    let check = |extension: &Extension| {
        let findings = World::extended(reduced.clone(), extension).unwrap().check(usize::MAX);
        (findings.states, findings.violations.len())
    };
    let [all, fewest] =
        [&written, &reduced].map(|it| World::new(it.clone()).unwrap().check(usize::MAX).states);
    assert_eq!(check(&reports), (all, 1));
    let (states, violations) = check(&reports.clone().reads(&[Reads::Reports]));
    assert!(fewest < states && states < all && violations == 1, "{fewest} {states} {all} {violations}");
    // A wrong declaration hides the violation.
    assert_eq!(check(&reports.reads(&[])), (fewest, 0));
}
