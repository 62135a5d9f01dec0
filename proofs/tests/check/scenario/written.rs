//! Tests of scenarios that a program builds and writes.

use slotproof_model::check::scenario::{BUILT_IN, Scenario};

fn built_in(name: &str) -> Scenario {
    Scenario::built_in(name).expect("it ships")
}

#[track_caller]
fn reads_back(scenario: &Scenario) -> String {
    let text = scenario.to_toml().expect("a text");
    assert_eq!(Scenario::parse(&text).as_ref(), Ok(scenario), "{text}");
    text
}

#[test]
#[ignore = "slow"]
fn each_built_in_world_reads_back() {
    for (name, _) in BUILT_IN {
        reads_back(&built_in(name));
    }
}

#[test]
fn odd_texts_and_empty_values_read_back() {
    let mut scenario = built_in("abort-during-ask");
    scenario.about = "\"a\" 'b' \\ \0 \u{7f} \u{200b}\n[faults]\ncrashes = 1".into();
    scenario.never.clear();
    // Both differ from a key that is missing.
    scenario.options.suspicion_of = Some(Vec::new());
    scenario.faults.more_elections = 0.into();
    let text = reads_back(&scenario);
    assert!(["link_capacity", "pauses", "just_started"].iter().all(|key| !text.contains(key)), "{text}");
}

#[test]
fn an_option_without_a_key_is_not_dropped() {
    let mut scenario = built_in("gossip-2");
    scenario.options.two_links = false;
    assert!(scenario.to_toml().is_err_and(|e| e.0.contains("the language has no key")));
}

#[test]
fn a_value_is_refused_like_its_file() {
    let mistakes: [fn(&mut Scenario); 5] = [
        |it| it.nodes[0].slots.push(63),
        |it| it.nodes = vec![it.nodes[0].clone(); 9],
        |it| it.keys.clear(),
        |it| it.options.late_failures = true,
        |it| it.operators[0].script.push("A: SETSLT 0 STABLE".into()),
    ];
    for mistake in mistakes {
        let mut scenario = built_in("abort-during-ask");
        mistake(&mut scenario);
        let of_value = scenario.validate().expect_err("a mistake");
        let of_file = Scenario::parse(&scenario.to_toml().expect("a text")).expect_err("a mistake");
        assert!(of_file.0.ends_with(&of_value.0), "{of_value}\n{of_file}");
    }
}
