//! The text of a plan, its JSON, its exit status and `check` on its worlds say the same about generated
//! clusters and options.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use serde_json::{Value as Json, json};
use slotproof::admin::client::Access;
use slotproof::admin::manager::Survey;
use slotproof::lab::random::Random;
use slotproof::lab::tools::{Output, run};

use super::{OWN, REDIS, VALKEY, described_with, directive, id, plan_in_time};
use crate::seed::seed_or;
use crate::support::script::bulk;
use crate::support::{LIMIT, PLAN_LIMIT, says, tool};

/// The table of versions does not know the last one.
const SERVERS: [&str; 5] = [REDIS, VALKEY, OWN, "redis_version:8.8.0\r\n", "redis_version:99.0.0\r\n"];

/// Each kind of evidence in JSON, and in text.
const EVIDENCE: [(&str, &str); 3] =
    [("explored", "explored to the end"), ("sampled", "sampled"), ("cut-off", "cut off")];

/// Scripted nodes, and what their plan is asked.
#[derive(Clone, Debug)]
struct Case {
    masters: usize,
    /// The master that has a replica.
    followed: usize,
    /// The server of the last master, and that of all other nodes.
    servers: [&'static str; 2],
    /// What the nodes show as `cluster-require-full-coverage`.
    coverage: Option<&'static str>,
    /// The change and the options. `A` and `B` stand for the first masters, and `R` for the replica.
    words: String,
    has_time: bool,
}

impl Case {
    fn of(server: &'static str, words: &str) -> Self {
        Self {
            masters: 3,
            followed: 2,
            servers: [server; 2],
            coverage: Some("yes"),
            words: words.into(),
            has_time: true,
        }
    }

    fn generated(random: &mut Random) -> Self {
        fn one<T: Copy>(random: &mut Random, of: &[T]) -> T {
            of[random.below(of.len() as u64) as usize]
        }
        let words = match random.below(3) {
            0 => format!("del-node R --crashes {} --cuts {}", random.below(3), random.below(2)),
            1 => format!("failover {} --crashes 0", one(random, &["", "--force", "--takeover"])),
            _ => format!(
                "reshard --from A --to B --crashes 0 --migration {} --by {} {}",
                one(random, &["auto", "key-by-key"]),
                one(random, &["slotproof", "redis-cli", "valkey-cli"]),
                one(random, &["", "--cuts 1", "--power-failures 1"])
            ),
        };
        Self {
            masters: one(random, &[3, 4, 7]),
            followed: one(random, &[0, 1, 2]),
            servers: [one(random, &SERVERS), one(random, &SERVERS)],
            coverage: one(random, &[Some("yes"), Some("no"), None]),
            words,
            has_time: random.below(5) > 0,
        }
    }

    /// Starts the nodes, and returns the address of the replica.
    fn start(&self) -> io::Result<String> {
        let Self { masters, servers, coverage, .. } = *self;
        let differs = move |node: usize, request: &str| match request {
            "INFO" if node + 1 == masters => Some(bulk(servers[0])),
            "INFO replication" => Some(bulk("master_link_status:up\r\n")),
            "INFO commandstats" => Some(bulk("")),
            "CONFIG GET cluster-require-full-coverage" => {
                Some(coverage.map_or("-NOPERM no\r\n".into(), directive))
            }
            _ => None,
        };
        let (first, _) = described_with(masters, &[self.followed], servers[1], differs)?;
        let survey = Survey::take(&first, &Access::default())?;
        Ok(survey.members.iter().find(|it| !it.is_master()).expect("a replica").address())
    }

    fn plan(&self, entry: &str, further: &[&str]) -> io::Result<Output> {
        let words = self.words.replace('A', &id(0)).replace('B', &id(1)).replace('R', &id(self.masters));
        let limit = ["--max-time", if self.has_time { PLAN_LIMIT } else { "0s" }];
        plan_in_time(&[&[entry][..], &Vec::from_iter(words.split_whitespace()), &limit, further].concat())
    }

    /// Compares all outputs, and returns the JSON.
    fn agrees(&self) -> io::Result<Json> {
        eprintln!("{self:?}");
        let (entry, folder) = (self.start()?, tempfile::tempdir()?);
        let as_json = self.plan(&entry, &["--json", "--worlds", &folder.path().to_string_lossy()])?;
        let (plan, as_text) = (parsed(&as_json)?, self.plan(&entry, &[])?);
        let worlds = Vec::from_iter(list(&plan["trials"]).filter(|it| it.get("evidence").is_some()));
        let mut is_harmful = false;
        for (number, world) in (1..).zip(&worlds) {
            is_harmful |= check_agrees(folder.path(), number, world)? && world["cause"] == "change";
        }
        let [explored, sampled, cut_off] =
            EVIDENCE.map(|(kind, _)| worlds.iter().filter(|it| it["evidence"] == kind).count());
        assert_eq!(plan["worlds"], json!({ "explored": explored, "sampled": sampled, "cut_off": cut_off }));
        let (word, status) = match (is_harmful, cut_off) {
            (true, _) => ("NOT SAFE", 1),
            (false, 0) => ("SAFE", 0),
            _ => ("UNKNOWN", 3),
        };
        assert!(text(&plan["verdict"]).starts_with(word), "{plan}");
        assert!(plan["safe"] == !is_harmful && plan["complete"] == (cut_off == 0), "{plan}");
        assert_eq!([as_json.status.code(), as_text.status.code()], [Some(status); 2], "{}", as_text.text());
        assert_eq!(plan["evidence"] == "cut-off", cut_off > 0);
        assert_eq!(plan["evidence"] == "proved", worlds.is_empty());
        let totals =
            format!("\nWorlds: {explored} explored to the end, {sampled} sampled, {cut_off} cut off.\n");
        assert_eq!(as_text.stdout.contains(&totals), !worlds.is_empty(), "{}", as_text.stdout);
        text_agrees(&as_text, &plan, &worlds);
        Ok(plan)
    }
}

fn parsed(output: &Output) -> io::Result<Json> {
    serde_json::from_str(&output.stdout).map_err(|_| io::Error::other(output.text()))
}

fn list(json: &Json) -> impl Iterator<Item = &Json> {
    json.as_array().expect("a list").iter()
}

fn text(json: &Json) -> &str {
    json.as_str().expect("a text")
}

/// Returns the words of a list of sentences in all these objects. A plan may join similar sentences.
fn words_of<'a>(all: impl IntoIterator<Item = &'a Json>, field: &str) -> BTreeSet<&'a str> {
    all.into_iter()
        .flat_map(|it| list(&it[field]))
        .flat_map(|it| text(it).split([' ', ',']))
        .filter(|it| !it.is_empty())
        .collect()
}

fn states<'a>(all: impl IntoIterator<Item = &'a Json>) -> u64 {
    all.into_iter().map(|it| it["states"].as_u64().expect("a number")).sum()
}

/// Compares a world of a plan with `check` on its files. Returns whether `check` finds that clients lose or
/// miss a key.
fn check_agrees(folder: &Path, number: usize, world: &Json) -> io::Result<bool> {
    let names =
        [format!("plan-{number}.toml")].into_iter().chain((2..).map(|k| format!("plan-{number}-{k}.toml")));
    let limit = if world["evidence"] == "cut-off" { "0s" } else { PLAN_LIMIT };
    let (mut checks, mut excuses) = (Vec::new(), false);
    for file in names.map(|name| folder.join(name)).take_while(|file| file.exists()) {
        let words = ["check", &file.to_string_lossy(), "--json", "--threads", "1", "--max-time", limit];
        excuses |= std::fs::read_to_string(&file)?.contains("# `untried` lists");
        checks.push(parsed(&run(&tool().to_string_lossy(), &words, "", LIMIT)?)?);
    }
    assert_eq!(states(&checks), states([world]), "{world}");
    assert!(checks.iter().all(|it| it["evidence"] == world["evidence"]), "{world}");
    for field in ["sampled_by", "assumes", "about_rules"] {
        assert_eq!(words_of(&checks, field), words_of([world], field), "{world}");
    }
    // `check` has no such sentence only if a file excuses exactly what is untried.
    assert!(words_of(&checks, "untried").is_empty(), "{world}");
    assert_ne!(excuses, words_of([world], "untried").is_empty(), "{world}");
    let found = list(&world["findings"]).map(|it| (text(&it["property"]), list(&it["steps"]).count() as u64));
    assert_eq!(BTreeSet::from_iter(found), violations(&checks[0]), "{world}");
    Ok(checks.iter().flat_map(violations).any(|(name, _)| ["S6", "S6m", "L1", "L4"].contains(&name)))
}

/// Returns each violation with the number of its steps. The questions of a plan are cases of S6.
fn violations(check: &Json) -> BTreeSet<(&str, u64)> {
    let properties =
        list(&check["properties"]).filter(|it| it["outcome"] == "violated").map(|it| (text(&it["name"]), it));
    let questions = list(&check["questions"]).filter(|it| it["answer"] == "violated").map(|it| ("S6", it));
    properties.chain(questions).map(|(name, it)| (name, it["steps"].as_u64().expect("a number"))).collect()
}

fn text_agrees(output: &Output, plan: &Json, worlds: &[&Json]) {
    says(output, &[&format!("\n{}\n", text(&plan["verdict"]))]);
    for (field, label) in
        [("assumes", "Assumed in one or more worlds: "), ("about_rules", "About the rules: ")]
    {
        assert_eq!(words_of([plan], field), words_of(worlds.iter().copied(), field));
        let printed = output.stdout.lines().filter_map(|line| line.strip_prefix(label)?.strip_suffix('.'));
        assert_eq!(
            Vec::from_iter(printed).join("; "),
            Vec::from_iter(list(&plan[field]).map(text)).join("; ")
        );
    }
    let table = output.stdout.split_once("\nExplored:\n").unwrap_or_default().1;
    let rows =
        Vec::from_iter(table.lines().filter_map(|line| line.rsplit_once(": ")?.1.split_once(" states")));
    for (kind, word) in EVIDENCE {
        let printed = rows
            .iter()
            .filter(|(_, rest)| rest.contains(word))
            .map(|(n, _)| n.parse::<u64>().expect("a number"));
        assert_eq!(
            printed.sum::<u64>(),
            states(worlds.iter().copied().filter(|it| it["evidence"] == kind)),
            "{table}"
        );
    }
    for world in worlds {
        let Some(remedy) = world["remedy"].as_u64().map(|n| &plan["remedies"][n as usize]) else { continue };
        let (_, word) = EVIDENCE.into_iter().find(|it| world["remedy_evidence"] == it.0).expect("evidence");
        says(output, &[&format!("- {} ({} states, {word}).", text(&remedy["text"]), remedy["states"])]);
    }
}

#[test]
#[ignore = "long: 15 s"]
fn all_outputs_agree_on_each_kind_of_verdict() -> io::Result<()> {
    let safe = Case::of("valkey_version:8.0.2\r\n", "del-node R --crashes 2").agrees()?;
    assert!(safe["evidence"] == "explored" && safe["worlds"]["sampled"] != 0, "{safe}");
    assert!(safe["assumes"].to_string().contains("`pauses_below_timeout`"), "{safe}");
    assert!(safe["about_rules"].to_string().contains("valkey_8_0_2"), "{safe}");
    let lost = Case { coverage: None, ..Case::of(REDIS, "failover --takeover --crashes 0") }.agrees()?;
    assert!(lost["safe"] == false && lost["trials"][0]["remedy_evidence"] == "explored", "{lost}");
    let guessed = Case { coverage: None, ..Case::of(REDIS, "failover --crashes 0") }.agrees()?;
    assert_eq!(guessed["safe"], true);
    let moves = "reshard --from A --to B";
    // With a crash, a master without a replica would be a loss that needs no search.
    let hurried = Case { has_time: false, ..Case::of(VALKEY, &format!("{moves} --crashes 0")) };
    assert_eq!(hurried.agrees()?["evidence"], "cut-off");
    assert_eq!(Case::of(OWN, moves).agrees()?["evidence"], "proved");
    Ok(())
}

#[test]
#[ignore = "long: 80 s"]
fn all_outputs_agree_on_generated_clusters_and_options() -> io::Result<()> {
    let mut random = Random::new(seed_or(1));
    (0..12).try_for_each(|_| Case::generated(&mut random).agrees().map(drop))
}

#[test]
#[ignore = "long: 10 s"]
fn check_does_not_fail_for_the_untried_lines_of_a_plan() -> io::Result<()> {
    let plan = Case { followed: 0, ..Case::of(REDIS, "reshard --from A --to B --crashes 1") }.agrees()?;
    assert!(list(&plan["trials"]).any(|it| it["untried"][0].is_string()), "{plan}");
    Ok(())
}
