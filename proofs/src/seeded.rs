//! The worlds with a seeded fault in `proofs/seeded-faults`. In each of them a rule of the protocol is
//! broken on purpose, and a property is violated. `proofs/tests/faults.rs` explores them.

use std::collections::BTreeSet;

use slotproof_model::check::cards::{cards, faults};
use slotproof_model::check::meanings::violation_in_words;
use slotproof_model::check::scenario::{Expect, Scenario};

use crate::Explored;
use crate::counterexamples::{compare_file, compare_list, text};
use crate::pages::{read, table};

/// Writes the counterexamples again.
pub const COMMAND: &str =
    "SLOTPROOF_WRITE_TABLES=1 cargo test -p slotproof-proofs faults -- --include-ignored";

/// A world with a seeded fault, and a property that the fault violates there.
pub struct Caught {
    /// The name of the world, and of its folder. It begins with the name of the fault. The world to
    /// which `proofs/results/rules.md` leads has exactly that name.
    pub world: &'static str,
    /// The violated property.
    pub property: &'static str,
}

impl Caught {
    /// Whether this is the fault and the property that a card names.
    pub fn is_on_card(&self, (fault, property): &(String, String)) -> bool {
        self.world.replace('-', "").eq_ignore_ascii_case(fault) && self.property == property
    }

    fn file(&self) -> String {
        read(&format!("proofs/seeded-faults/{}/world.toml", self.world))
    }

    /// Reads the world, with its fault.
    ///
    /// # Panics
    /// If the file is wrong, or does not expect that the property is violated.
    pub fn scenario(&self) -> Scenario {
        let scenario = Scenario::parse(&self.file()).unwrap_or_else(|e| panic!("{}: {e}", self.world));
        let (fault, _) = broken_rule(&scenario);
        assert!(self.world.replace('-', "").starts_with(&fault.to_ascii_lowercase()), "{}", self.world);
        assert_eq!(scenario.name, self.world);
        assert_eq!(scenario.expect.get(self.property), Some(&Expect::Violated), "{}", self.world);
        scenario
    }

    /// Compares the counterexample of the explored world with its file.
    ///
    /// # Panics
    /// If they differ. With `SLOTPROOF_WRITE_TABLES` in the environment the file is written instead.
    pub fn compare(&self, e: &Explored) {
        let (fault, meaning) = broken_rule(e.world.scenario());
        // The tests stop early in a world that is too large.
        let limit = if e.report.finished() { "" } else { " --max-states 1000000" };
        let new = format!(
            "The protocol does not do this. One of its rules is broken on purpose, to test the checker.\n\
             Seeded fault {fault}: {meaning}\n\
             See it again: slotproof check proofs/seeded-faults/{}/world.toml{limit}\n\n{}",
            self.world,
            text(e, self.property)
        );
        compare_file(&format!("seeded-faults/{}/{}.txt", self.world, self.property), &new, COMMAND);
    }

    /// Returns links to the world and to its counterexample, for a page in `proofs/results`.
    pub(crate) fn links(&self) -> String {
        let file = self.file();
        let base = file.lines().find_map(|line| line.strip_prefix("like = \"")?.strip_suffix('"'));
        let base = base.unwrap_or_else(|| panic!("{} is like no other world", self.world));
        let folder = format!("../seeded-faults/{}", self.world);
        format!(
            "[a variant]({folder}/world.toml) of [`{base}`](worlds.md#{base}) ([counterexample]({folder}/{}.txt))",
            self.property
        )
    }
}

/// Returns the name of the seeded fault in a world, and what it means.
fn broken_rule(scenario: &Scenario) -> (String, String) {
    let name = format!("{:?}", scenario.mutation.expect("a seeded fault"));
    let item = faults().into_iter().find(|item| item.name == name).expect("it has a comment");
    (name, item.text)
}

/// Compares the list of files with the worlds that tests explore. With `SLOTPROOF_WRITE_TABLES` in
/// the environment, files that belong to none of them are deleted.
///
/// # Panics
/// If a file is missing, or belongs to no world.
pub fn compare_names(caught: &[Caught]) {
    let files =
        |row: &Caught| [format!("{}/world.toml", row.world), format!("{}/{}.txt", row.world, row.property)];
    let wanted: BTreeSet<String> =
        caught.iter().flat_map(files).chain(of_proof().iter().map(|fault| story_file(fault))).collect();
    compare_list("seeded-faults", &wanted, COMMAND);
}

/// Returns a table of all seeded faults, for the page in their folder.
pub fn index(caught: &[Caught]) -> String {
    let lines = caught.iter().map(|row| {
        let scenario = row.scenario();
        let (fault, meaning) = broken_rule(&scenario);
        let (world, property) = (row.world, row.property);
        let found = format!("[{}]({world}/{property}.txt)", violation_in_words(property));
        [format!("`{fault}`"), meaning, format!("[{}]({world}/world.toml)", scenario.about), found]
    });
    let proved = faults().into_iter().filter(|fault| of_proof().contains(&fault.name)).map(|fault| {
        let found = format!("[the proof]({})", story_file(&fault.name));
        [format!("`{}`", fault.name), fault.text, "none: one node alone".into(), found]
    });
    table(["seeded fault", "what is broken", "world", "what goes wrong"], lines.chain(proved))
}

/// What a card names in place of a property, if `slotproof prove` catches a fault that has no world.
pub const BY_PROOF: &str = "prove";

/// Returns the seeded faults that have no world.
pub fn of_proof() -> &'static [String] {
    static ALL: std::sync::LazyLock<Vec<String>> = std::sync::LazyLock::new(|| {
        cards()
            .into_iter()
            .flat_map(|card| card.faults)
            .filter(|(_, by)| by == BY_PROOF)
            .map(|(fault, _)| fault)
            .collect()
    });
    &ALL
}

/// Returns the name of a seeded fault in lower case, with `_` between its words.
pub fn key(fault: &str) -> String {
    let letters =
        fault.chars().flat_map(|it| it.is_uppercase().then_some('_').into_iter().chain(it.to_lowercase()));
    letters.skip(1).collect()
}

pub(crate) fn story_file(fault: &str) -> String {
    format!("{}/{BY_PROOF}.txt", key(fault).replace('_', "-"))
}

/// Compares the broken step of a fault without a world with its file.
///
/// # Panics
/// If they differ. With `SLOTPROOF_WRITE_TABLES` in the environment the file is written instead.
pub fn compare_story(fault: &str, disturbances: u8, story: &str) {
    let new = format!(
        "The protocol does not do this. One of its rules is broken on purpose, to test the proof.\n\
         See it again: slotproof prove --disturbances {disturbances} --fault {}\n\n{story}\n",
        key(fault)
    );
    compare_file(&format!("seeded-faults/{}", story_file(fault)), &new, COMMAND);
}
