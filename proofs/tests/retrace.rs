//! Claim: each counterexample in `docs/counterexamples` can be followed step by step through its
//! world, and violates its property.

use std::fs;
use std::path::Path;

use slotproof_model::check::retrace::{follow, read};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_proofs::built_in;

/// Follows the counterexamples of all worlds whose names are wanted.
fn retrace(is_wanted: impl Fn(&str) -> bool) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/counterexamples");
    let mut followed = 0;
    for world in fs::read_dir(directory).expect("docs/counterexamples").map(|e| e.expect("an entry").path()) {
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
            if let (_, Some(departure)) = follow(&model, &stories[0]) {
                panic!("{}: {departure}", file.display());
            }
            followed += 1;
        }
    }
    assert!(followed > 0, "there are files");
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
    let page = fs::read_to_string(docs.join("findings.md")).expect("docs/findings.md");
    let mut compared = 0;
    for finding in
        fs::read_dir(docs.join("findings")).expect("docs/findings").map(|e| e.expect("an entry").path())
    {
        if !finding.is_dir() {
            continue;
        }
        let name = finding.file_name().expect("a name").to_string_lossy().into_owned();
        assert!(page.contains(&format!("(findings/{name}/README.md)")), "findings.md does not name {name}");
        let Ok(text) = fs::read_to_string(finding.join("counterexample.txt")) else {
            assert!(finding.join("repeat.sh").exists(), "{name} has no counterexample and no script");
            continue;
        };
        let told = &read(&text).expect("a text")[0];
        let (world, property) = (told.world.as_deref().expect("a world"), &told.properties[0].0);
        let stored = docs.join(format!("counterexamples/{world}/{property}.txt"));
        let why = "copy it from docs/counterexamples, and replay it again with --keep";
        assert_eq!(Some(text), fs::read_to_string(stored).ok(), "{}: {why}", finding.display());
        let scenario = fs::read_to_string(finding.join("world.toml")).ok();
        assert_eq!(scenario.as_deref(), Scenario::built_in_text(world).ok(), "{}: {why}", finding.display());
        compared += 1;
    }
    assert!(compared > 0, "there are findings");
}
