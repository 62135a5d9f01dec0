//! Claim: the pages of results and the stored counterexamples are those of the ledger.

use slotproof_model::check::world::LEGEND;
use slotproof_proofs::{Row, built_in, counterexamples, pages, rules, seeded, worlds};

use super::left::LEFT;
use super::{FURTHER, LEDGER};
use crate::faults::CAUGHT;

#[test]
fn each_violated_property_has_its_stored_counterexample() {
    counterexamples::compare_names(&at_own_bounds());
}

#[test]
fn links_to_counterexamples_lead_somewhere() {
    assert_eq!(
        counterexamples::broken_links("see [a](counterexamples/no-such-world) and [b](x.md)"),
        ["counterexamples/no-such-world"]
    );
    for page in [
        "docs/reference/hazards",
        "docs/check/findings",
        "docs/design/hardened",
        "proofs/results/worlds",
        "proofs/results/rules",
    ] {
        let text = pages::read(&format!("{page}.md"));
        assert_eq!(counterexamples::broken_links(&text), [""; 0], "{page}.md");
    }
}

#[test]
fn tables_of_worlds_are_current() {
    pages::compare("docs/design/verification.md", &[("worlds", worlds::by_family(&at_own_bounds()))]);
    pages::compare("docs/check/scenarios.md", &[("classes", worlds::options_by_class())]);
    let legend = format!("```\n{LEGEND}\n```");
    let parts = [("legend", legend), ("index", counterexamples::index(&at_own_bounds()))];
    pages::compare("proofs/counterexamples/README.md", &parts);
    pages::compare("proofs/seeded-faults/README.md", &[("index", seeded::index(CAUGHT))]);
    let parts = [("rules", rules::in_full(LEDGER, CAUGHT)), ("switches", rules::of_switches())];
    pages::compare("proofs/results/rules.md", &parts);
    pages::compare("proofs/results/worlds.md", &[("worlds", worlds::in_full(LEDGER, FURTHER, LEFT))]);
    pages::compare_whole("harness/src/cli/explain/searches.tsv", &worlds::for_explain(LEDGER, FURTHER, LEFT));
    pages::compare_whole("harness/src/cli/explain/replays.tsv", &slotproof_proofs::replays::for_reports());
}

/// Returns the row of each world at the bound that its file names.
fn at_own_bounds() -> Vec<Row> {
    LEDGER.iter().chain(FURTHER).copied().filter(|row| row.1 == built_in(row.0).stale_headers).collect()
}
