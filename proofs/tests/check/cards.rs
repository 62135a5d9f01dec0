//! Tests that the explained items are those of the types.

use slotproof_model::Rules;
use slotproof_model::check::cards::{faults, switches};

#[test]
fn switches_and_faults_are_those_of_the_types() {
    // A switch without a value of its own is not written.
    let mut rules = Rules::redis_7_0();
    Rules::SWITCHES.iter().for_each(|switch| switch.set(&mut rules, true));
    let table = toml::Table::try_from(rules).expect("a table");
    let mut names: Vec<String> = switches().into_iter().map(|s| s.name).collect();
    names.sort();
    assert_eq!(names, table.keys().cloned().collect::<Vec<_>>());
    assert!(switches().iter().chain(&faults()).all(|item| !item.text.is_empty()));
    assert!(faults().iter().any(|fault| fault.name == "VotesTwice"));
}
