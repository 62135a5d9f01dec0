use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use slotproof_model::check::meanings::property_in_words;
use slotproof_model::check::scenario::{Expect, Scenario, basic_properties};

use super::entries::{FINDINGS, is_number, property};
use super::rules::in_words;
use super::*;

/// Collects the files of the workspace with one of these extensions, without build output,
/// hidden files and symbolic links.
fn files(dir: &Path, extensions: &[&str], found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("a directory").map(|e| e.expect("an entry").path()) {
        let name = entry.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name.starts_with('.') || name == "target" || entry.is_symlink() {
            continue;
        }
        if entry.is_dir() {
            files(&entry, extensions, found);
        } else if entry.extension().is_some_and(|e| extensions.iter().any(|x| e == *x)) {
            found.push(entry);
        }
    }
}

#[test]
fn every_number_in_the_workspace_has_an_entry() {
    let mut found = Vec::new();
    files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &["md", "toml", "rs"], &mut found);
    let mut used = BTreeSet::new();
    for file in &found {
        let text = std::fs::read_to_string(file).expect("text");
        let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
        used.extend(words.filter(|w| is_number(w)).map(str::to_string));
    }
    assert!(found.len() > 200 && used.len() > 50, "{} files name {used:?}", found.len());
    let missing: Vec<&String> = used.iter().filter(|n| numbered(n).is_none()).collect();
    assert!(
        missing.is_empty(),
        "used, but not in docs/reference/properties.md or docs/reference/hazards.md: {missing:?}"
    );
}

fn is_judged_if_named(code: &str) -> bool {
    ["fd-3-crash", "views-gate"].into_iter().any(|like| {
        let scenario = Scenario::parse(&format!("like = '{like}'\n[expect]\n{code} = 'holds'"));
        let world = scenario.and_then(slotproof_model::check::world::World::new);
        world.is_ok_and(|world| world.all_properties().iter().any(|it| it.name() == code))
    })
}

#[test]
fn every_entry_has_each_part() {
    for e in entries(PROPERTIES) {
        for part in ["**Why it matters**", "**Example**", "**Asked**", "**Violated in**"] {
            assert!(e.text.contains(part), "{} has no {part}", e.id);
        }
        assert_ne!(property_in_words(e.id), e.id, "each property has a short meaning");
        // `[expect]` cannot name S20. `proofs/tests/handover.rs` shows that worlds judge it.
        // `proofs/tests/faults.rs` shows that for the properties of reads.
        let is_listed = basic_properties().any(|it| it == e.id) || ["S20", "S21", "S22"].contains(&e.id);
        assert!(is_listed || is_judged_if_named(e.id), "{} is judged", e.id);
    }
    for e in entries(HAZARDS) {
        for part in ["1. ", "**Breaks**", "**Affected**", "**Source**", "**Worlds**", "**Fixed by**"] {
            assert!(e.text.contains(part), "{} has no {part}", e.id);
        }
    }
    assert!(basic_properties().all(|name| property(name).is_some()));
}

#[test]
fn a_word_leads_to_the_texts_that_contain_it() {
    let found = mentions("reports").join("\n");
    assert!(found.contains("slotless_masters_report (switch)") && found.contains("H38"), "{found}");
    assert!(mentions("clusterHandleSlaveFailover").iter().any(|line| line.contains("(rule)")));
    // An entry does not mention itself.
    assert_eq!([mentions("h12"), mentions("abort-during-ask")], [[""; 0], [""; 0]]);
    assert!(explain("no_collision_resolution").is_some_and(|text| text.contains("resolve_collision")));
}

#[test]
fn several_words_can_be_one_subject() {
    let named = |text: &str| subjects(&text.split(' ').map(str::to_string).collect::<Vec<_>>());
    assert_eq!(named("manual failover"), ["manual failover"]);
    assert_eq!(named("cluster state"), ["cluster state"]);
    assert_eq!(named("failure report"), ["failure report"], "texts contain it");
    assert_eq!(named("S6 H12"), ["S6", "H12"]);
    assert_eq!(named("deaths crashes"), ["deaths", "crashes"]);
    let rule = explain("manual failover").expect("a rule");
    assert!(rule.contains("manual_failover, a rule in model/src/protocol/manual_failover.rs"), "{rule}");
    assert!(mentions("manual failover").iter().any(|line| line.contains("H36")));
    let file = explain("cluster state").expect("the rules of a file");
    assert!(file.contains("update_cluster_state, a rule in model/src/protocol/cluster_state.rs"), "{file}");
}

#[test]
fn a_set_of_rules_leads_to_its_switches() {
    for name in ["hardened", "redis_7_0", "hardened rules"] {
        let text = explain(name).expect("a set of rules");
        assert!(text.contains("meet_once (redis_7_0: on, hardened: off)"), "{text}");
        assert!(text.contains("setslot_fsyncs (redis_7_0: off, hardened: on)"), "{text}");
        assert!(!text.contains("size_starts_at_one") && text.contains("proofs/results/rules.md"), "{text}");
        assert_eq!(mentions(name), [""; 0], "its own text says enough");
    }
}

#[test]
#[ignore = "slow"]
fn every_rule_and_every_switch_is_explained() {
    for card in cards::cards() {
        let text = explain(&card.name).expect("a rule");
        assert!(text.contains(&card.text) && text.contains(&card.worlds.join(", ")), "{text}");
    }
    for item in cards::switches() {
        let text = explain(&item.name).expect("a switch");
        assert!(text.contains(&item.text) && text.contains("a rule in model/src/"), "{text}");
    }
    let text = explain("not_claiming").expect("a switch");
    assert!(text.contains("- redis_7_0: on") && text.contains("H10"), "{text}");
}

#[test]
fn a_rule_leads_to_its_counterexamples() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for card in cards::cards() {
        let text = in_words(&card);
        let files: Vec<&str> =
            text.lines().map(str::trim).filter(|line| line.starts_with("proofs/")).collect();
        assert!(files.iter().all(|file| root.join(file).is_file()), "{text}");
        assert_eq!(files.is_empty(), text.contains("proofs/results/rules.md says why"), "{text}");
    }
    let text = in_words(&cards::cards()[0]);
    assert!(text.contains("\n    proofs/counterexamples/gossip-moved/L2.txt\n"), "{text}");
}

#[test]
#[ignore = "slow"]
fn every_key_and_every_world_is_explained() {
    for key in language::keys() {
        assert!(explain(&key.name).is_some_and(|text| text.contains(&key.text)), "{key:?}");
    }
    for name in questions::NAMES {
        assert!(explain(name.name).is_some_and(|text| text.contains(name.text)), "{name:?}");
    }
    for (usage, meaning) in questions::all_names() {
        assert!(explain(&usage).is_some_and(|text| text.contains(meaning)), "{usage}");
    }
    assert_eq!(explain("a.copy"), explain("A.copy(KEY)"));
    assert!(explain("state").is_some_and(|text| text.contains("A.sees(B).epoch")));
    for (name, _) in BUILT_IN {
        let text = explain(&name.to_ascii_uppercase()).expect("a world");
        let scenario = Scenario::built_in(name).expect("it ships");
        assert!(text.contains(&scenario.about) && text.contains("    states: "), "{text}");
        let wrong = scenario.expect.values().any(|e| *e == Expect::Violated);
        assert!(!wrong || text.contains("What goes wrong"), "no finding and no hazard names {name}");
        assert!(!wrong || text.contains("The shortest counterexample has "), "{text}");
    }
}

#[test]
fn pages_name_only_worlds_that_exist() {
    let families = ["gossip-", "fd-", "migration-", "failover-", "hardened-", "mixed-", "liar-", "views-"];
    for word in [HAZARDS, FINDINGS, PROPERTIES].iter().flat_map(|page| page.split('`').skip(1).step_by(2)) {
        if families.iter().any(|f| word.starts_with(f)) && !word.contains(' ') {
            assert!(BUILT_IN.iter().any(|(name, _)| *name == word), "there is no world {word}");
        }
    }
}

#[test]
fn words_are_found_in_any_case_and_similar_ones_are_suggested() {
    assert_eq!(explain("s6"), explain("S6"));
    assert_eq!(explain("AckedKeyReachable"), explain("S6"));
    assert!(explain("h40").is_some_and(|text| text.contains("H40a") && text.contains("H40g")));
    assert!(explain("Script").is_some_and(|text| text.contains("MOVE 0 REPLACE")));
    for word in ["s66", "migration-h13", "deaht", "h99x"] {
        assert!(explain(word).is_none(), "{word}");
    }
    assert!(unknown("abort-during-aks").contains("abort-during-ask"));
    assert!(unknown("deaht").contains("deaths"));
    assert!(unknown("s66").contains("S6"));
    assert!(unknown("qqqqqqqqqqqq").contains("slotproof explain lists"));
}
