//! The terminal, tables, JSON, HTML and the library say the same about generated worlds.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde_json::Value;
use slotproof::lab::tools::run;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;

use crate::support::{LIMIT, tool};

/// The word of each property.
type Words = BTreeMap<String, String>;

/// Options, and whether they make a sample.
const OPTIONS: [(&str, bool); 4] = [
    ("", false),
    ("one_at_a_time = true", true),
    ("schedules = 2", true),
    ("keep_unread_disks = false", false),
];

fn check(words: &[&[&str]]) -> io::Result<String> {
    let words = [&["check", "--quiet", "--threads", "1"], &words.concat()[..]].concat();
    let output = run(&tool().to_string_lossy(), &words, "", LIMIT)?;
    assert!(matches!(output.status.code(), Some(0 | 1 | 3)), "{}", output.text());
    Ok(output.stdout)
}

fn of_json(json: &Value) -> Words {
    let word = |it: &Value| match it["outcome"].as_str().unwrap() {
        "holds" if json["evidence"] == "sampled" => "holds in the sample".into(),
        word => word.to_string(),
    };
    json["properties"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| (it["name"].as_str().unwrap().into(), word(it)))
        .collect()
}

fn of_summary(line: &str) -> Words {
    let groups = line.split("; ").skip(1).map(|group| group.split_once(": ").unwrap());
    groups
        .flat_map(|(word, names)| names.split(' ').map(move |it| (it.replace("(!)", ""), word.into())))
        .collect()
}

fn of_page(page: &str) -> Words {
    let overview = page.split_once("<pre>").unwrap().1.split_once("</pre>").unwrap().0;
    let groups = overview.split("\n\n").skip(1).map(|group| group.split_once('\n').unwrap());
    let name = |line: &str| line.split_whitespace().next().unwrap().to_string();
    groups.flat_map(|(word, lines)| lines.lines().map(move |it| (name(it), word.to_lowercase()))).collect()
}

fn of_column(table: &str, column: usize) -> Words {
    let rows =
        table.lines().map(|it| Vec::from_iter(it.split("  ").map(str::trim).filter(|c| !c.is_empty())));
    let word = |cell: &str| cell.trim_end_matches(|c: char| c.is_ascii_digit() || " *".contains(c)).into();
    rows.filter(|row| row.len() == 3).map(|row| (row[0].into(), word(row[column]))).collect()
}

/// Compares all outputs about a world under two sets of rules. Returns the words that they have used.
fn agree(text: &str, is_sample: bool, sets: [&str; 2], most: usize) -> io::Result<Vec<String>> {
    let (folder, limit, mut used) = (tempfile::tempdir()?, most.to_string(), Vec::new());
    let (pages, file) = (folder.path().to_string_lossy(), folder.path().join("mine.toml"));
    std::fs::write(&file, text)?;
    let world = [file.to_str().unwrap(), "--max-states", &limit];
    let table = check(&[&world, &["--compare", &sets.join(",")]])?;
    for (column, rules) in (1..).zip(sets) {
        eprintln!("{text}\nunder {rules}, up to {most} states");
        let json: Value = serde_json::from_str(&check(&[&world, &["--rules", rules, "--json"]])?)?;
        let terminal = check(&[&world, &["--rules", rules, "--html", &pages]])?;
        let summary = terminal.lines().find(|line| line.contains(" states, depth ")).unwrap();
        let scenario = Scenario { rules: rules.into(), ..Scenario::parse(text).unwrap() };
        let page = std::fs::read_to_string(folder.path().join(format!("world-{}.html", scenario.name)))?;
        let (library, cells) = (World::new(scenario).unwrap().check(most), of_column(&table, column));

        let words = of_json(&json);
        assert_eq!([&of_summary(summary), &of_page(&page)], [&words; 2]);
        for (name, word) in &words {
            assert_eq!([&cells[name], library.result(name).unwrap().word()], [word; 2], "{name}");
        }
        let (in_json, evidence) = match (json["complete"] == true, is_sample) {
            (false, _) => ("cut-off", "cut off"),
            (true, true) => ("sampled", "sampled"),
            (true, false) => ("explored", "explored to the end"),
        };
        assert_eq!(json["evidence"], in_json);
        for output in [summary, &page, &cells["evidence"], &library.to_string()] {
            assert!(output.contains(evidence), "{output}");
        }
        assert!(
            std::fs::read_to_string(folder.path().join("index.html"))?.contains(&format!("1 {evidence}"))
        );
        used.extend(words.into_values());
    }
    Ok(used)
}

fn variants_agree(like: &str, faults: &str, sets: [&str; 2], options: &[(&str, bool)]) -> io::Result<()> {
    let mut used = BTreeSet::new();
    for &(options, is_sample) in options {
        let text = format!("like = '{like}'\n[faults]\n{faults}\n[options]\n{options}");
        for most in [8, 20_000] {
            used.extend(agree(&text, is_sample, sets, most)?);
        }
    }
    for word in ["violated", "holds", "holds in the sample", "not judged"] {
        assert!(used.contains(word), "no output has {word:?}");
    }
    Ok(())
}

#[test]
fn all_outputs_agree() -> io::Result<()> {
    variants_agree("abort-during-ask", "", ["redis_7_0", "hardened"], &OPTIONS[..2])
}

#[test]
#[ignore = "slow"]
fn they_agree_if_only_one_column_has_a_property() -> io::Result<()> {
    variants_agree("hardened-circle-moved", "", ["redis_7_0", "redis_8"], &OPTIONS)
}

#[test]
#[ignore = "slow"]
fn they_agree_if_a_file_adds_a_fault_to_a_built_in_world() -> io::Result<()> {
    variants_agree("atomic-valkey-lost-connection", "expired_pauses = 1", ["valkey_9_1", "redis_8"], &OPTIONS)
}

#[test]
fn a_verdict_says_where_its_rules_are_not_those_of_the_server() -> io::Result<()> {
    let under = |world, rules| check(&[&[world, "--rules", rules, "--max-states", "50", "--json"]]);
    assert!(under("abort-during-ask", "valkey_99_0_0")?.contains("the rules of Valkey 9.1 stand in"));
    assert!(under("abort-during-ask", "valkey_9_1")?.contains(r#""about_rules":[]"#));
    for world in ["shard-restart-redis", "migration-full-disk", "failover-taken-address"] {
        assert!(under(world, "redis_7_0")?.contains("unlike real servers"), "{world}");
        assert!(under(world, "hardened")?.contains(r#""about_rules":[]"#), "{world}");
    }
    Ok(())
}
