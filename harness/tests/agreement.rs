//! The terminal, tables, JSON, HTML, the manual and the library say the same about a world, however
//! it is searched.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde_json::Value;
use slotproof::lab::tools::run;
use slotproof_model::Rules;
use slotproof_model::check::compare::Comparison;
use slotproof_model::check::meanings::{MEANINGS, property_in_words, violation_in_words};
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
    json["properties"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| (it["name"].as_str().unwrap().into(), it["outcome"].as_str().unwrap().into()))
        .collect()
}

/// Returns the code that follows the meaning of a property.
fn code_in(line: &str) -> String {
    line.rsplit_once('(').unwrap().1.split_once(')').unwrap().0.into()
}

/// Reads the lines below the summary, up to the first note or answer.
fn of_terminal(output: &str) -> Words {
    let lines = output.lines().skip_while(|line| !line.contains(" states, depth ")).skip(1);
    let is_property = |word: &str, title: &str| {
        let in_words = if word == "violated" { violation_in_words } else { property_in_words };
        MEANINGS.iter().any(|(code, _)| title.starts_with(&in_words(code)))
    };
    let results =
        lines.map_while(|line| line.trim().split_once(": ").filter(|(word, title)| is_property(word, title)));
    results.map(|(word, title)| (code_in(title), word.into())).collect()
}

fn of_page(page: &str) -> Words {
    let overview = page.split_once("id=\"checked\"").unwrap().1.split_once("</ul>").unwrap().0;
    let items = overview.split("<li><b>").skip(1).map(|item| item.split_once("</b>").unwrap());
    items.map(|(word, title)| (code_in(title), word.into())).collect()
}

fn of_column(table: &str, column: usize) -> Words {
    let rows =
        table.lines().map(|it| Vec::from_iter(it.split("  ").map(str::trim).filter(|c| !c.is_empty())));
    let word = |cell: &str| {
        let with_steps = cell.rsplit_once(" in ").filter(|(_, steps)| steps.contains(" step"));
        with_steps.map_or(cell.trim_end_matches(" *"), |(word, _)| word).into()
    };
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
        assert_eq!([&of_terminal(&terminal), &of_page(&page)], [&words; 2]);
        for (name, word) in &words {
            assert_eq!(
                [&cells[&property_in_words(name)], library.result(name).unwrap().word()],
                [word; 2],
                "{name}"
            );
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
#[ignore = "slow"]
fn all_outputs_agree() -> io::Result<()> {
    variants_agree("abort-during-ask", "", ["redis_7_0", "hardened"], &OPTIONS[..2])
}

#[test]
#[ignore = "long: 15 s"]
fn they_agree_if_only_one_column_has_a_property() -> io::Result<()> {
    variants_agree("hardened-circle-moved", "", ["redis_7_0", "redis_8"], &OPTIONS)
}

#[test]
#[ignore = "long: 20 s"]
fn they_agree_if_a_file_adds_a_fault_to_a_built_in_world() -> io::Result<()> {
    variants_agree("atomic-valkey-lost-connection", "expired_pauses = 1", ["valkey_9_1", "redis_8"], &OPTIONS)
}

#[test]
fn a_verdict_says_where_its_rules_are_not_those_of_the_server() -> io::Result<()> {
    let under = |world, rules| check(&[&[world, "--rules", rules, "--max-states", "50", "--json"]]);
    assert!(under("abort-during-ask", "valkey_99_0_0")?.contains("the rules of Valkey 9.1 stand in"));
    assert!(under("abort-during-ask", "valkey_9_1")?.contains(r#""about_rules":[]"#));
    for world in ["shard-restart-redis", "migration-full-disk", "failover-taken-address"] {
        assert!(under(world, "redis_7_0")?.contains("differs from real servers"), "{world}");
        assert!(under(world, "hardened")?.contains(r#""about_rules":[]"#), "{world}");
    }
    Ok(())
}

/// Returns the exit status and the output of the tool.
fn tool_says(words: &[&str]) -> io::Result<(Option<i32>, String)> {
    let output = run(&tool().to_string_lossy(), words, "", LIMIT)?;
    Ok((output.status.code(), output.stdout))
}

/// One question of each kind that has a run, and one that has none.
const QUESTIONS: &str = "like = 'abort-during-ask'\n\
    reach = [{ name = 'q1', state = 'B.importing(1) == A' }, { name = 'q2', state = 'B.claims(1)' }]\n\
    never = [{ name = 'q3', state = 'A.migrating(1) == B' }, { name = 'q4', state = '!A.claims(1)' }]\n";

/// The word of an answer in the library, in tables and in JSON, and a part of its sentence.
const ANSWERS: [[&str; 4]; 7] = [
    ["yes", "can happen", "yes", "can happen"],
    ["no", "can't happen", "no", "t happen: "],
    ["not in the sample", "not in the sample", "not in the sample", "does not happen in the sample"],
    ["violated", "happens", "violated", "must not happen and does"],
    ["holds", "never happens", "holds", "never happens"],
    ["holds in the sample", "not in the sample", "holds in the sample", "does not happen in the sample"],
    ["open", "not found yet", "open", "not all states were explored"],
];

/// Compares one way to search with the columns of a sweep and with the library, also in the questions.
fn method_agrees(method: &[&str], limits: &[usize]) -> io::Result<BTreeSet<&'static str>> {
    let (folder, mut used) = (tempfile::tempdir()?, BTreeSet::new());
    let (pages, file) = (folder.path().to_string_lossy(), folder.path().join("mine.toml"));
    for (most, column, is_sample) in limits.iter().flat_map(|&it| [(it, 1, false), (it, 2, true)]) {
        let (text, limit) = (format!("{QUESTIONS}[options]\none_at_a_time = {is_sample}"), most.to_string());
        eprintln!("{text}\nwith {method:?}, up to {most} states");
        std::fs::write(&file, &text)?;
        let world = [file.to_str().unwrap(), "--max-states", &limit];
        let cells = of_column(&check(&[&world, &["--sweep", "one_at_a_time=false,true"]])?, column);
        let json: Value = serde_json::from_str(&check(&[&world, method, &["--json"]])?)?;
        let terminal = check(&[&world, method])?;
        check(&[&world, &["--html", &pages]])?;
        let page = std::fs::read_to_string(folder.path().join("world-abort-during-ask.html"))?;
        let library = World::new(Scenario::parse(&text).unwrap()).unwrap().check(most);

        let summary = terminal.lines().find(|line| line.contains(" states, depth ")).unwrap();
        assert_eq!(json["evidence"], serde_json::to_value(library.evidence)?);
        assert!(summary.contains(&cells["evidence"]) && summary.contains(&library.evidence.to_string()));
        let mut words = Words::new();
        for result in library.results.iter().filter(|it| it.is_listed) {
            let (name, word) = (&result.name, result.word());
            if result.asks.is_none() {
                assert_eq!(cells[&property_in_words(name)], word, "{name}");
                words.insert(name.clone(), word.into());
                continue;
            }
            let [_, in_table, in_json, sentence] = ANSWERS.into_iter().find(|row| row[0] == word).unwrap();
            assert_eq!(cells[name], in_table, "{name}");
            let answer = json["questions"].as_array().unwrap().iter().find(|it| it["name"] == **name);
            assert_eq!(answer.unwrap()["answer"], in_json, "{name}");
            for output in [&terminal, &page] {
                let says = |line: &str| line.contains(sentence) && line.contains(&format!(": {name}"));
                assert!(output.split(['\n', '<']).any(says), "{name} is {word}: {output}");
            }
            used.insert(word);
        }
        assert_eq!([&of_json(&json), &of_terminal(&terminal)], [&words; 2]);
    }
    Ok(used)
}

#[test]
#[ignore = "slow"]
fn they_agree_on_questions_and_sweeps() -> io::Result<()> {
    assert_eq!(method_agrees(&[], &[8, 20_000])?, ANSWERS.map(|row| row[0]).into());
    Ok(())
}

#[test]
#[ignore = "long: 10 s"]
fn they_agree_with_the_partial_order_and_with_several_processes() -> io::Result<()> {
    for method in [&["--partial-order"][..], &["--processes", "2"]] {
        assert_eq!(method_agrees(method, &[20_000])?.len(), ANSWERS.len() - 1, "all but `open`");
        // Each method has other states at a limit, and none may claim anything then.
        let cut = check(&[&["migration-ring", "--max-states", "50"], method])?;
        assert!(cut.contains("cut off (--max-states)") && !cut.contains("holds"), "{cut}");
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_comparison_shows_the_rules_that_refuse_the_move() -> io::Result<()> {
    let table = check(&[&["atomic-valkey-onward", "--compare", "valkey_9_1,redis_7_0"]])?;
    assert_eq!([1, 2].map(|n| of_column(&table, n)["all was tried"].clone()), ["yes", "NO, see below"]);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_table_of_worlds_agrees_with_the_tool() -> io::Result<()> {
    let (page, mut used) = (include_str!("../../proofs/results/worlds.md"), BTreeSet::new());
    for world in
        ["abort-during-ask", "hardened-late-claim", "hardened-old-import", "handover-chain", "valkey-no-one"]
    {
        let row = page.lines().find(|line| line.starts_with(&format!("| `{world}` "))).unwrap();
        let row = Vec::from_iter(row.trim_matches('|').split('|').map(str::trim));
        for (rules, &cell) in Rules::SETS.iter().zip(&row[9..]) {
            let json: Value = serde_json::from_str(&check(&[&[world, "--rules", rules, "--json"]])?)?;
            let is_unwanted = |it: &&Value| it["expected"] == false || it["answer"] == "violated";
            let unwanted = json["questions"].as_array().unwrap().iter().filter(is_unwanted);
            let all = json["properties"].as_array().unwrap().iter().chain(unwanted);
            let found =
                all.filter_map(|it| Some(format!("{} {}", it["name"].as_str()?, it["steps"].as_u64()?)));
            let (found, is_sample) = (Vec::from_iter(found), json["evidence"] == "sampled");
            if cell == "own" {
                // A property has its steps and a link, and a question only its name.
                let listed = Vec::from_iter(row[8].split_terminator(", "));
                assert_eq!(listed.len(), found.len(), "{world}");
                for (listed, found) in listed.into_iter().zip(&found) {
                    match listed.strip_prefix('[') {
                        Some(link) => assert_eq!(link.split(']').next().unwrap(), found, "{world}"),
                        None => assert_eq!(
                            listed,
                            format!("happens: {}", found.rsplit_once(' ').unwrap().0),
                            "{world}"
                        ),
                    }
                }
                assert_eq!(row[5].replace(',', ""), json["states"].to_string(), "{world}");
                assert_eq!(row[7].starts_with("sampled"), is_sample, "{world}");
                continue;
            }
            let wanted = match (found.is_empty(), json["untried"][0].is_null()) {
                (true, true) if is_sample => "none found (sampled)".into(),
                (true, true) => "none in any order".into(),
                (true, false) => "none found (not all tried)".into(),
                (false, true) => found.join(", "),
                (false, false) => found.join(", ") + " (not all tried)",
            };
            assert_eq!(cell, wanted, "{world} under {rules}");
            used.insert(cell);
        }
    }
    assert!(used.contains("none found (sampled)") && used.contains("none found (not all tried)"), "{used:?}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn explain_names_the_conditions_of_the_verdict() -> io::Result<()> {
    let verdict = check(&[&["valkey-own-ping", "--max-states", "50"]])?;
    let (_, explained) = tool_says(&["explain", "valkey-own-ping"])?;
    for label in ["ASSUMED: ", "RULES: "] {
        let line = verdict.lines().map(str::trim).find(|line| line.starts_with(label)).unwrap();
        assert!(explained.contains(line), "{explained}");
    }
    assert!(tool_says(&["explain", "deviations"])?.1.contains("\nhow a node treats its own messages\n"));
    Ok(())
}

#[test]
fn a_search_that_has_all_its_answers_does_not_read_like_a_failure() -> io::Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    let world = Scenario::built_in_text("migration-resume").unwrap().split("[expect]").next().unwrap();
    std::fs::write(&file, format!("{world}[[reach]]\nstate = 'B.importing(1) == A'"))?;
    let (status, text) = tool_says(&["check", &file.path().to_string_lossy()])?;
    assert!(status == Some(0) && text.contains("all questions are answered") && !text.contains("cut off"));
    Ok(())
}

#[test]
fn a_saved_counterexample_is_replayed_under_its_rules() -> io::Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    let replay = |text: &str| {
        std::fs::write(&file, text)?;
        tool_says(&["replay", &file.path().to_string_lossy()])
    };
    let (_, saved) = tool_says(&["check", "hardened-import", "--rules", "redis_7_0"])?;
    let (status, text) = replay(&saved)?;
    let same = format!("The model does the same, and the property that {}", property_in_words("L2"));
    assert!(status == Some(0) && text.contains(&same), "{text}");
    let (status, text) = replay(&saved.replace("rules: redis_7_0\n", ""))?;
    assert!(status == Some(1) && text.contains("name them with --rules"), "{text}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_tool_and_the_library_say_the_same_about_a_changed_switch() -> io::Result<()> {
    let (world, switch) = ("hardened-import", "importing_ignores_claims");
    let ask = |words: String| {
        let words = Vec::from_iter(["check"].into_iter().chain(words.split(' ')));
        run(&tool().to_string_lossy(), &words, "", LIMIT)
    };
    let library =
        Comparison::of_switches(&Scenario::built_in_family(world).unwrap(), &[(switch, true)], 1_000_000)
            .unwrap();
    let broken = ask(format!("--family {world} --switch {switch}=true"))?;
    assert_eq!((broken.status.code(), broken.stdout), (Some(1), format!("{library}\n")));
    let fix = format!("{world} --rules redis_7_0 --switch {switch}=false");
    for (words, status, says) in [
        (format!("{fix} --json"), 0, r#""L2":"fixed""#),
        (format!("{fix} --max-states 5"), 3, "0 with a fix"),
        (format!("{world} --switch {switch}=false"), 2, "changes nothing"),
        (format!("{world} --switch {switch}"), 2, "NAME=true"),
        (format!("{world} --switch none=true"), 2, "no switch"),
        (
            "valkey-unknown-slots --switch slotless_claims_are_checked=true".into(),
            1,
            "a failed master is never replaced (L4) (unlisted)",
        ),
        ("--family none".into(), 2, "no family"),
        ("--family handover-any-long-fault --max-states 1".into(), 2, "only long worlds"),
        ("--family failure-detection --list".into(), 0, "fd-3-crash"),
    ] {
        let output = ask(words)?;
        assert!(output.status.code() == Some(status) && output.text().contains(says), "{}", output.text());
    }
    Ok(())
}
