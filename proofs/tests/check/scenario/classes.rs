//! Tests of the classes of options.

use slotproof_model::check::scenario::{Options, Scenario, StreamSpec};

#[test]
fn each_option_has_one_class() {
    let text = format!("{:#?}\n{:#?}", Options::default(), StreamSpec::default());
    let mut fields = Vec::from_iter(text.lines().filter_map(|line| Some(line.split_once(':')?.0.trim())));
    let classes = Scenario::built_in("gossip-2").expect("it ships").classes();
    let mut keys = Vec::from_iter(classes.iter().map(|(key, _)| *key));
    fields.sort_unstable();
    keys.sort_unstable();
    assert_eq!(keys, fields);
}
