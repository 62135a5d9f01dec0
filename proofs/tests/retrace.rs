//! Claim: each counterexample in `proofs/counterexamples` can be followed step by step through its
//! world, and violates its property.

use std::fs;
use std::path::Path;

use slotproof_model::check::meanings::property_as_subject;
use slotproof_model::check::old_phrases::OLD_PHRASES;
use slotproof_model::check::retrace::{Departure, Told, follow, read, version_line};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_proofs::built_in;

/// Follows the counterexamples of all worlds whose names are wanted.
fn retrace(is_wanted: impl Fn(&str) -> bool) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../proofs/counterexamples");
    let mut followed = 0;
    for world in fs::read_dir(directory).expect("proofs/counterexamples").map(|e| e.expect("an entry").path())
    {
        let name = world.file_name().expect("a name").to_string_lossy().into_owned();
        if !world.is_dir() || !is_wanted(&name) {
            continue;
        }
        let model = World::new(built_in(&name)).expect("a world");
        for file in fs::read_dir(&world).expect("its files").map(|e| e.expect("an entry").path()) {
            let text = fs::read_to_string(&file).expect("text");
            let stories = read(&text).unwrap_or_else(|e| panic!("{}: {e}", file.display()));
            assert_eq!(stories.len(), 1, "{}", file.display());
            let rules = model.scenario().rules_in_words();
            assert_eq!(stories[0].rules.as_ref(), Some(&rules), "{}", file.display());
            assert_is_current(&model, &stories[0], &text, &file);
            followed += 1;
        }
    }
    assert!(followed > 0, "there are files");
}

/// Asserts that a text fits its world, and has the heading that this version writes.
fn assert_is_current(world: &World, told: &Told, text: &str, file: &Path) {
    if let (_, Some(departure)) = follow(world, told) {
        panic!("{}: {departure}", file.display());
    }
    let scenario = world.scenario();
    let property = &told.properties[0].0;
    let heading = format!(
        "{}: {}\nrules: {}\n{}\n\n{} is violated: ",
        scenario.name,
        scenario.about,
        scenario.rules_in_words(),
        version_line(),
        property_as_subject(property)
    );
    assert!(text.starts_with(&heading), "{} should begin with\n{heading}", file.display());
}

/// `scripts/measure/run.py matrix` writes these files again.
#[test]
fn each_run_in_the_table_of_the_ordinary_cluster_fits_its_world() {
    let page = include_str!("../../docs/operate/losses.md");
    let names = page.split("](../../proofs/").filter_map(|link| Some(link.split_once(".txt)")?.0));
    let names = Vec::from_iter(names.filter(|name| !name.contains(' ')));
    assert_eq!(names.len(), page.matches("[**violated**]").count());
    assert!(!names.is_empty());
    for name in names {
        let text =
            |kind| fs::read_to_string(format!("{}/{name}.{kind}", env!("CARGO_MANIFEST_DIR"))).expect(name);
        let world = World::new(Scenario::parse(&text("toml")).expect("a world file")).expect("a world");
        let told = read(&text("txt")).expect("a text");
        assert_eq!(told[0].properties[0].0, "S6m", "{name}");
        assert_eq!(follow(&world, &told[0]).1, None, "{name}");
    }
}

/// The texts are those of release 3b75ccbe, each beside its world. Some are random walks, because
/// no counterexample of a built-in world has their steps.
#[test]
fn each_phrase_of_version_1_is_still_read() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../harness/tests/released/3b75ccbe/phrases");
    let files = fs::read_dir(directory).expect("a folder").map(|entry| entry.expect("an entry").path());
    let mut all = String::new();
    for file in files.filter(|file| file.extension().is_some_and(|it| it == "txt")) {
        let text = fs::read_to_string(&file).expect("a text");
        let world = fs::read_to_string(file.with_extension("toml")).expect("its world");
        let world = World::new(Scenario::parse(&world).expect("a world file")).expect("a world");
        let told = read(&text).expect("a text");
        assert_eq!(read(&text.replace("counterexample version 1\n", "")).as_ref(), Ok(&told));
        let end = told[0].properties.is_empty().then_some(Departure::NoProperty);
        assert_eq!(follow(&world, &told[0]).1, end, "{}", file.display());
        all += &text.replace("  (fault)", "");
    }
    for phrase in OLD_PHRASES.iter().map(|(old, _)| *old).chain(["then for ever:", " is violated: "]) {
        let has_phrase = |line: &str| phrase.split('*').all(|piece| line.contains(piece));
        assert!(all.split_inclusive('\n').any(has_phrase), "no stored text has {phrase:?}");
    }
}

#[test]
fn steps_are_left_out_by_their_old_and_their_current_words() {
    let states = |text: &str| {
        let mut scenario = built_in("abort-during-ask");
        scenario.operators[0].deaths = 1;
        let world = World::new(scenario).expect("a world");
        world.without(vec![text.into()]).check(1_000).states
    };
    let without_failures = states("operator fails permanently");
    assert!(without_failures < states("no such step"));
    assert_eq!(states("dies, and never comes back"), without_failures);
}

fn is_about_gossip(world: &str) -> bool {
    world.starts_with("gossip-") || world.starts_with("fd-")
}

fn is_about_migrations(world: &str) -> bool {
    world.starts_with("migration-")
}

#[test]
fn counterexamples_of_gossip_and_failure_detection() {
    retrace(is_about_gossip);
}

#[test]
fn counterexamples_of_migrations() {
    retrace(is_about_migrations);
}

#[test]
#[ignore = "slow"]
fn counterexamples_of_all_other_worlds() {
    retrace(|world| !is_about_gossip(world) && !is_about_migrations(world));
}

/// A finding with a page is in a folder with its counterexample, or with a script that repeats it.
#[test]
fn findings_have_the_counterexamples_of_their_worlds() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let page = fs::read_to_string(docs.join("check/findings.md")).expect("docs/check/findings.md");
    let mut compared = 0;
    for finding in
        fs::read_dir(docs.join("findings")).expect("docs/findings").map(|e| e.expect("an entry").path())
    {
        if !finding.is_dir() {
            continue;
        }
        let name = finding.file_name().expect("a name").to_string_lossy().into_owned();
        assert!(
            page.contains(&format!("(../findings/{name}/README.md)")),
            "findings.md does not name {name}"
        );
        let Ok(text) = fs::read_to_string(finding.join("counterexample.txt")) else {
            assert!(finding.join("repeat.sh").exists(), "{name} has no counterexample and no script");
            continue;
        };
        let told = &read(&text).expect("a text")[0];
        let (world, property) = (told.world.as_deref().expect("a world"), &told.properties[0].0);
        let stored = docs.join(format!("../proofs/counterexamples/{world}/{property}.txt"));
        let why = "copy it from proofs/counterexamples, and replay it again with --keep";
        assert_eq!(Some(text), fs::read_to_string(stored).ok(), "{}: {why}", finding.display());
        let scenario = fs::read_to_string(finding.join("world.toml")).ok();
        assert_eq!(scenario.as_deref(), Scenario::built_in_text(world).ok(), "{}: {why}", finding.display());
        compared += 1;
    }
    assert!(compared > 0, "there are findings");
}
