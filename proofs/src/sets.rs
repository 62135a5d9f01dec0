//! What each built-in world violates under the sets of rules that it does not name. The results are
//! in `proofs/by-rules.tsv`, from which `proofs/results/worlds.md` gets a column for each set.

use std::collections::BTreeMap;
use std::path::Path;

use slotproof_model::Rules;
use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::{Evidence, Scenario};
use slotproof_model::check::world::World;

use crate::{built_in, pages};

/// A search under another set of rules ends at this number of states.
pub const MOST_STATES: usize = 300_000;
/// The same for a world with an atomic migration under the hardened rules, and for a world of the hand-over.
/// Their steps take ten times as long.
pub const MOST_STATES_OF_HANDOVERS: usize = 10_000;

/// The command that writes the file again.
pub const COMMAND: &str = "SLOTPROOF_WRITE_TABLES=1 cargo test -p slotproof-proofs sets:: -- --ignored";

const FILE: &str = "proofs/by-rules.tsv";
const HEAD: &str = "world\trules\tstates\tviolated\tremarks\n";

/// The result of one search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The number of states.
    pub states: usize,
    /// The violated properties and `[[never]]`s, each with the steps of its shortest counterexample.
    pub violated: String,
    /// What the search lacks: `cut off`, `not all tried` or nothing.
    pub remarks: String,
}

/// The results by the names of world and set.
pub type Results = BTreeMap<(String, String), Found>;

/// Returns the sets under which a world is explored here. The ledger has its own rules, and the
/// hardened rules for a world that has those of Redis 7.0 unchanged. Only the hardened rules have views.
pub fn others(scenario: &Scenario) -> impl Iterator<Item = &'static str> {
    let is_plain = scenario.rules_in_words() == "redis_7_0";
    let sets = if scenario.linearizable { &[] } else { Rules::SETS };
    sets.iter().copied().filter(move |set| *set != scenario.rules && !(is_plain && *set == "hardened"))
}

/// Explores a built-in world under a set of rules, as `slotproof check --compare` does.
///
/// # Panics
/// If the world cannot be built with these rules.
pub fn explore(name: &str, set: &str) -> Found {
    let mut scenario = built_in(name);
    scenario.rules = set.into();
    let is_handover = name.starts_with("handover") || set == "hardened" && scenario.has_jobs();
    let most = if is_handover { MOST_STATES_OF_HANDOVERS } else { MOST_STATES };
    let world = World::new(scenario).unwrap_or_else(|e| panic!("{name} under {set}: {e}"));
    let findings = world.check(most);
    let unwanted = findings.results.iter().filter(|it| it.asks != Some(Asks::Reach) || !it.is_expected);
    let violated = Vec::from_iter(unwanted.filter_map(|it| Some(format!("{} {}", it.name, it.steps?))));
    let remarks = match findings.evidence {
        Evidence::CutOff => findings.evidence.to_string(),
        _ if findings.has_untried_part => "not all tried".into(),
        _ => String::new(),
    };
    Found { states: findings.states, violated: violated.join(", "), remarks }
}

/// Returns the cell of a search that has ended without a violation.
pub(crate) fn all_hold(evidence: Evidence) -> &'static str {
    if evidence == Evidence::Explored { "none in any order" } else { "none found (sampled)" }
}

impl Found {
    /// Returns the result as a cell of a table. It says "none in any order" only of a complete search.
    pub fn cell(&self, at_best: Evidence) -> String {
        match (self.violated.as_str(), self.remarks.as_str()) {
            ("", "") => all_hold(at_best).into(),
            ("", remarks) => format!("none found ({remarks})"),
            (violated, "") => violated.into(),
            (violated, remarks) => format!("{violated} ({remarks})"),
        }
    }
}

/// Reads the file.
///
/// # Panics
/// If it is damaged.
pub fn read() -> Results {
    let text = pages::read(FILE);
    let row = |line: &str| {
        let [world, set, states, violated, remarks] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{FILE}: {line:?} has not five cells");
        };
        let states = states.parse().expect("a number of states");
        let [violated, remarks] = [violated, remarks].map(|cell| if cell == "-" { "" } else { cell }.into());
        ((world.into(), set.into()), Found { states, violated, remarks })
    };
    text.lines().skip(1).map(row).collect()
}

/// Writes the file.
///
/// # Panics
/// If it cannot be written.
pub fn write(results: &Results) {
    let lines = results.iter().map(|((world, set), found)| {
        let [violated, remarks] =
            [&found.violated, &found.remarks].map(|it| if it.is_empty() { "-" } else { it });
        format!("{world}\t{set}\t{}\t{violated}\t{remarks}\n", found.states)
    });
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(FILE);
    std::fs::write(path, std::iter::once(HEAD.to_string()).chain(lines).collect::<String>())
        .expect("the file");
}
