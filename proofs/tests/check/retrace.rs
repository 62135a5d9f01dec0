//! Tests texts that agree with their worlds, and texts that do not.

use slotproof_model::check::retrace::{Departure, follow, read};

use super::{built_in, explored};

/// Returns the text of the counterexample in which S6 is violated, as its file has it.
fn h12() -> String {
    let world = built_in("abort-during-ask");
    let report = explored(&world);
    let story = world.story("S6", report.counterexample("S6").expect("violated"));
    format!(
        "abort-during-ask: A key.\nrules: redis_7_0\n\nS6 is violated: {}\n\n{}",
        story.complaint,
        story.steps()
    )
}

fn departure(text: &str) -> Departure {
    let told = read(text).expect("a text");
    follow(&built_in("abort-during-ask"), &told[0]).1.expect("the text does not fit")
}

#[test]
fn a_text_is_followed_to_its_end() {
    let told = read(&h12()).expect("a text");
    assert_eq!(told.len(), 1);
    assert_eq!(
        (told[0].world.as_deref(), told[0].rules.as_deref()),
        (Some("abort-during-ask"), Some("redis_7_0"))
    );
    let (path, departure) = follow(&built_in("abort-during-ask"), &told[0]);
    assert_eq!(departure, None);
    assert_eq!(path.steps.len(), 6);
}

#[test]
fn what_does_not_fit_is_named_with_its_step() {
    let text = h12();
    let changed = |from: &str, to: &str| {
        assert!(text.contains(from));
        departure(&text.replace(from, to))
    };
    let wrong = changed("CLUSTER SETSLOT 1 MIGRATING B", "CLUSTER SETSLOT 1 MIGRATING A");
    let Departure::NotPossible { step: 2, possible, .. } = &wrong else { panic!("{wrong}") };
    assert!(possible.iter().any(|p| p == "operator at A: CLUSTER SETSLOT 1 MIGRATING B"), "{possible:?}");
    let wrong = changed("A: no longer migrates slot 1 to B", "A: no longer migrates slot 1 to A");
    assert!(matches!(wrong, Departure::Otherwise { step: 4, .. }), "{wrong}");
    let wrong = changed("A: master, epoch 1", "A: master, epoch 7");
    assert_eq!(wrong.step(), Some(0), "{wrong}");
    let wrong = changed("S6 is violated", "L1 is violated");
    assert!(matches!(wrong, Departure::NotViolated(_)), "{wrong}");
}

#[test]
fn a_text_that_ends_too_early_violates_nothing() {
    let text = h12();
    let short = text.split("=>").next().expect("the steps before the deciding one");
    assert!(matches!(departure(short), Departure::NotViolated(_)));
    let gap: String = text.lines().filter(|l| !l.contains("     2  ")).map(|l| format!("{l}\n")).collect();
    assert_eq!(read(&gap).unwrap_err().problem, "it is step 3, and step 2 should stand here");
}

/// `slotproof check` prints several properties above the steps of one run, and indents all lines.
#[test]
fn what_the_checker_prints_can_be_followed() {
    let world = built_in("abort-during-ask");
    let report = explored(&world);
    let mut text = String::from("abort-during-ask      23 states, depth  8, complete at d=1\n");
    for property in ["S6", "S7"] {
        let story = world.story(property, report.counterexample(property).expect("violated"));
        text += &format!("  (expected) {property} is violated: {}\n", story.complaint);
        text += &format!("  {}\n", story.steps().to_string().replace('\n', "\n  "));
    }
    let told = read(&text).expect("a text");
    assert_eq!(told.iter().map(|t| t.properties[0].0.as_str()).collect::<Vec<_>>(), ["S6", "S7"]);
    for told in told {
        assert_eq!(told.world.as_deref(), Some("abort-during-ask"));
        assert_eq!(follow(&world, &told).1, None);
    }
}
