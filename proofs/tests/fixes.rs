//! Claim: each fix in `docs/findings/fixes.toml` removes its fault, and does to other worlds what
//! `docs/findings/fixes.md` says.
#![allow(clippy::print_stdout)]

mod rules;
mod walks;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use slotproof_model::check::compare::{Compared, Comparison, Shift};
use slotproof_model::check::meanings::property_in_words;
use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::{BUILT_IN, Evidence, Expect, Scenario};
use slotproof_model::check::world::{Findings, Standing, World};
use slotproof_proofs::{built_in, pages, sets};
use toml::{Table, Value};

use crate::ledger::LEDGER;
use walks::{Sample, sample};

const COMMAND: &str = "SLOTPROOF_WRITE_TABLES=1 cargo test --test proofs fixes:: -- --ignored";
/// The limit of states in the world of a finding.
const MOST_STATES: usize = 2_000_000;
/// The search of another world ends at this multiple of the size up to which worlds are chosen, or of its own.
const GROWTH: usize = 3;
/// The size of the [`sample`] of each world that no search has explored to the end.
const CHOICES: usize = 30_000;
/// The size of the sample without a fix that looks for a violation which is not known.
const CHOICES_BEFORE: usize = 1_000_000;

#[test]
#[ignore = "long: 210 s"]
fn of_redis_7_0() {
    check("redis_7_0");
}

#[test]
#[ignore = "long: 235 s"]
fn of_redis_8() {
    check("redis_8");
}

#[test]
#[ignore = "long: 300 s"]
fn of_valkey_9_1() {
    check("valkey_9_1");
}

#[test]
#[ignore = "slow"]
fn the_page_has_each_finding_and_only_checked_fixes() {
    let page = pages::read("docs/findings/fixes.md");
    for readme in crate::files_below(&folder(), "md").iter().filter(|it| it.ends_with("README.md")) {
        let link = readme.strip_prefix(folder()).expect("a page of a finding").display();
        assert!(page.contains(&format!("]({link})")), "fixes.md has no link to {link}");
    }
    let fixes = Fix::all();
    assert_eq!(page.matches(".txt)").count(), fixes.len());
    for fix in fixes {
        assert!(page.contains(&format!("]({})", fix.text("report"))));
        fix.scenario().with_switches(&fix.switches()).expect("switches");
    }
}

#[test]
#[ignore = "slow"]
fn walks_find_what_a_change_breaks() {
    let fix = |text: &str| Fix(text.parse::<Table>().expect("TOML").into());
    let mut others = Other::all("redis_8");
    let other = others.iter_mut().find(|it| it.scenario.name == "atomic-redis-stalled").expect("a world");
    let unchanged = other.walked(&fix("only_jobs = true"));
    assert_eq!((unchanged.new, unchanged.found_again), (vec![], other.known.len()));
    assert_eq!(other.walked(&fix("only_jobs = true\nrule = 'failed_task_trims'")).new, ["S10"]);
}

/// Checks the fixes for one set of rules. Two variables select findings and other worlds by the first
/// letters of their names. With a selection of worlds the report is only printed.
fn check(set: &str) {
    let [findings, worlds] =
        ["SLOTPROOF_FINDINGS", "SLOTPROOF_WORLDS"].map(|it| std::env::var(it).unwrap_or_default());
    let selects = |list: &str, name: &str| list.split(',').any(|start| name.starts_with(start));
    let mut others = Other::all(set);
    others.retain(|it| selects(&worlds, &it.scenario.name));
    for fix in
        Fix::all().iter().filter(|fix| fix.text("rules") == set && selects(&findings, fix.text("report")))
    {
        let (mut found, mut walked) = (Comparison::default(), Vec::new());
        found.worlds.push(fix.in_its_world());
        found.worlds.extend(
            fix.faults()[1..]
                .iter()
                .map(|(world, gone)| fix.removes(&fix.under_its_rules(built_in(world)), gone)),
        );
        for other in &mut others {
            let name = other.scenario.name.as_str();
            if fix.faults().iter().any(|it| it.0 == name)
                || fix.has("only_jobs") && !other.scenario.has_jobs()
            {
                continue;
            }
            let is_small = other.states <= fix.size() || fix.list("also").contains(&name);
            let searched = is_small.then(|| other.searched(fix));
            if searched.as_ref().is_none_or(|it| it.after.evidence == Evidence::CutOff) {
                walked.push(other.walked(fix));
            }
            found.worlds.extend(searched);
        }
        let (report, row) = (fix.report(&found, &walked), fix.row(&found, &walked));
        if !worlds.is_empty() {
            println!("{report}\n{row}");
            for it in &found.worlds {
                let stories =
                    it.with(Shift::NewlyBroken).into_iter().filter_map(|name| it.after.violation(name));
                stories.for_each(|story| println!("{}: {}\n{}", it.world, story.complaint, story.steps()));
            }
            continue;
        }
        compare(fix.text("report"), &|_| report.clone());
        let link = format!("]({})", fix.text("report"));
        compare("fixes.md", &|page| {
            page.lines().flat_map(|line| [if line.contains(&link) { &row } else { line }, "\n"]).collect()
        });
    }
}

/// A world in which a fix may do harm. All fixes of a server share its results without a fix.
struct Other {
    scenario: Scenario,
    states: usize,
    /// What it violates without a fix, by its file or by `by-rules.tsv`. Other tests check both.
    known: Vec<String>,
    /// The results so far by the change, since some findings have one fix. The empty text is no change.
    searches: BTreeMap<(String, usize), Findings>,
    samples: BTreeMap<(String, usize), Sample>,
}

/// The walks through a world with a fix.
struct Walked {
    world: String,
    /// The violations that were not found without the fix.
    new: Vec<&'static str>,
    known: usize,
    found_again: usize,
    rested: usize,
}

impl Other {
    /// Returns the worlds of unchanged servers, under one set of rules. An atomic migration is only for
    /// the server that it was written for.
    fn all(set: &str) -> Vec<Self> {
        let (sizes, mut all) = (sets::read(), Vec::new());
        for (name, _) in BUILT_IN {
            let mut scenario = built_in(name);
            let is_plain = scenario.rules_in_words() == scenario.rules && scenario.mutation.is_none();
            if !is_plain || scenario.rules == "hardened" || scenario.has_jobs() && scenario.rules != set {
                continue;
            }
            let (states, known) = if scenario.rules == set {
                let row = LEDGER.iter().find(|row| row.0 == *name && row.1 == scenario.stale_headers);
                (row.map_or(usize::MAX, |row| row.2), expected_violations(&scenario))
            } else if let Some(found) = sizes.get(&(scenario.name.clone(), set.into())) {
                let names = found.violated.split(", ").filter_map(|it| Some(it.rsplit_once(' ')?.0.into()));
                (found.states, names.collect())
            } else {
                (usize::MAX, Vec::new())
            };
            scenario.rules = set.into();
            all.push(Self { scenario, states, known, searches: BTreeMap::new(), samples: BTreeMap::new() });
        }
        all
    }

    fn searched(&mut self, fix: &Fix) -> Compared {
        let mut search = |fix: &Fix, most| {
            self.searches
                .entry((fix.change(), most))
                .or_insert_with(|| fix.applied(&self.scenario).check(most))
                .clone()
        };
        let before = search(&Fix::none(), MOST_STATES);
        let after = search(fix, GROWTH * fix.size().max(before.states));
        Compared::new(&self.scenario.name, before, after)
    }

    fn walked(&mut self, fix: &Fix) -> Walked {
        let mut walk = |fix: &Fix, size| {
            self.samples
                .entry((fix.change(), size))
                .or_insert_with(|| sample(&fix.applied(&self.scenario), size))
                .clone()
        };
        let Sample { violated, rested } = walk(fix, fix.choices());
        let (again, mut new): (Vec<_>, Vec<_>) =
            violated.into_iter().partition(|name| self.known.iter().any(|it| it == name));
        // The search behind `known` may have been cut off.
        for size in [CHOICES, CHOICES_BEFORE] {
            new.retain(|name| !walk(&Fix::none(), size).violated.contains(name));
        }
        Walked {
            world: self.scenario.name.clone(),
            new,
            known: self.known.len(),
            found_again: again.len(),
            rested,
        }
    }
}

fn expected_violations(scenario: &Scenario) -> Vec<String> {
    let properties = scenario.expect.iter().filter(|it| *it.1 == Expect::Violated).map(|it| it.0.clone());
    let questions = scenario.questions().expect("questions").into_iter();
    let questions = questions.filter(|it| it.asks == Asks::Never && it.expected == Some(true));
    properties.chain(questions.map(|it| it.name)).collect()
}

/// An entry of `fixes.toml`, which explains its keys.
struct Fix(Value);

impl Fix {
    fn all() -> Vec<Self> {
        let file: Table = pages::read("docs/findings/fixes.toml").parse().expect("TOML");
        file["fix"].as_array().expect("a list").iter().cloned().map(Self).collect()
    }

    fn none() -> Self {
        Self(Table::new().into())
    }

    fn has(&self, key: &str) -> bool {
        self.0.get(key).is_some()
    }

    fn size(&self) -> usize {
        self.0["states"].as_integer().expect("a number") as usize
    }

    /// Returns the size of a sample. Few worlds have an atomic migration, and steps with a rule take longer.
    fn choices(&self) -> usize {
        match (self.has("only_jobs"), self.has("rule")) {
            (true, _) => 3 * CHOICES,
            (false, true) => CHOICES / 2,
            (false, false) => CHOICES,
        }
    }

    fn text(&self, key: &str) -> &str {
        self.0.get(key).map_or("", |it| it.as_str().expect("a text"))
    }

    fn list(&self, key: &str) -> Vec<&str> {
        self.0.get(key).map(texts).unwrap_or_default()
    }

    /// Returns the worlds that show the fault, each with what must be gone. The first is that of the finding.
    fn faults(&self) -> Vec<(&str, Vec<&str>)> {
        let more = self.0.get("also_gone").into_iter().flat_map(|it| it.as_table().expect("a table"));
        let more = more.map(|(world, gone)| (world.as_str(), texts(gone)));
        std::iter::once((self.text("world"), self.list("gone"))).chain(more).collect()
    }

    fn switches(&self) -> Vec<(&str, bool)> {
        let with = |key, value| self.list(key).into_iter().map(move |name| (name, value));
        with("on", true).chain(with("off", false)).collect()
    }

    fn scenario(&self) -> Scenario {
        let mut text = Scenario::built_in_text(self.text("world")).expect("a world").to_owned();
        if let [name, state] = self.list("never")[..] {
            let at_rest = self.has("at_rest");
            text += &format!("\n[[never]]\nname = {name:?}\nstate = {state:?}\nat_rest = {at_rest}\n");
        }
        self.under_its_rules(Scenario::parse(&text).expect("a scenario"))
    }

    fn under_its_rules(&self, mut scenario: Scenario) -> Scenario {
        scenario.rules = self.text("rules").into();
        scenario
    }

    fn applied(&self, scenario: &Scenario) -> World {
        build(scenario, &self.switches(), self.text("rule"), "")
    }

    /// Explores a world that shows the fault, with some parts of this fix.
    fn explore(&self, scenario: &Scenario, switches: &[(&str, bool)], rule: &str) -> Findings {
        build(scenario, switches, rule, self.text("property")).check(MOST_STATES)
    }

    /// Asserts that a world has the fault without this fix, and in no run with it.
    fn removes(&self, scenario: &Scenario, gone: &[&str]) -> Compared {
        let after = self.explore(scenario, &self.switches(), self.text("rule"));
        let found = Compared::new(&scenario.name, self.explore(scenario, &[], ""), after);
        let place = format!("{}, {}", self.text("report"), scenario.name);
        assert!(!gone.is_empty() && found.doubts.is_empty(), "{place}: {:?}", found.doubts);
        for name in gone {
            assert!(standing(&found.before, name) == Standing::Found, "{place}: {name} was not found");
            let holds = standing(&found.after, name) == Standing::NotFound(Evidence::Explored);
            assert!(holds, "{place}: {name} is not shown to be gone\n{}", found.after);
        }
        found
    }

    /// Asserts that the fault is gone, and that each of several parts is needed or is `for_others`.
    fn in_its_world(&self) -> Compared {
        let (scenario, switches, gone) = (self.scenario(), self.switches(), self.list("gone"));
        let rule = self.text("rule");
        let parts = Vec::from_iter(switches.iter().map(|it| it.0).chain(self.has("rule").then_some(rule)));
        for &part in parts.iter().filter(|it| parts.len() > 1 && !self.list("for_others").contains(it)) {
            let fewer = Vec::from_iter(switches.iter().copied().filter(|it| it.0 != part));
            let after = self.explore(&scenario, &fewer, if part == rule { "" } else { rule });
            let stays = gone.iter().any(|name| standing(&after, name) == Standing::Found);
            assert!(stays, "{} does not need {part}", self.text("report"));
        }
        self.removes(&scenario, &gone)
    }

    fn change(&self) -> String {
        let word = |(name, on)| format!("`{name}` {}", if on { "on" } else { "off" });
        let rule = self.0.get("rule").map(|_| format!("rule `{}`", self.text("rule")));
        Vec::from_iter(self.switches().into_iter().map(word).chain(rule)).join(", ")
    }

    fn report(&self, found: &Comparison, walked: &[Walked]) -> String {
        let (mut names, mut shorter) = (Vec::new(), Vec::new());
        for it in &found.worlds {
            names.push(it.world.clone());
            for name in it.with(Shift::StillViolated) {
                let [before, after] = [&it.before, &it.after].map(|it| it.result(name)?.steps);
                if after < before {
                    shorter.push(format!("{}: {}", it.world, property_in_words(name)));
                }
            }
        }
        let mut text = format!("{} with {}\n\n{found}\n", self.text("rules"), self.change());
        let sampled = Vec::from_iter(walked.iter().map(|it| format!("{} {}", it.world, it.rested)));
        let new = walked
            .iter()
            .flat_map(|it| it.new.iter().map(|name| format!("{}: {}", it.world, property_in_words(name))));
        for (heading, list) in [
            ("still violated, and in fewer steps", shorter),
            ("searched", names),
            ("too large or cut off, so sampled, each with its walks that came to rest", sampled),
            ("violated in a walk, and not found without the fix", new.collect()),
        ] {
            text += &format!("\n{heading}: {}\n", list.len());
            list.chunks(5).for_each(|line| text += &format!("  {}\n", line.join(", ")));
        }
        let (again, known) = walked.iter().fold((0, 0), |sum, it| (sum.0 + it.found_again, sum.1 + it.known));
        text + &format!("\nknown violations that the walks found again: {again} of {known}\n")
    }

    fn row(&self, found: &Comparison, walked: &[Walked]) -> String {
        let (report, faults) = (self.text("report"), self.faults());
        let (finding, _) = report.split_once('/').expect("a folder");
        let (own, others) = found.worlds.split_at(faults.len());
        let result = own.iter().zip(&faults).map(|(it, (world, gone))| {
            match &[it.with(Shift::StillViolated), it.still_violated_unlisted()].concat()[..] {
                [] => format!("`{world}`: {}", in_words(gone)),
                stays => format!("`{world}`: {} (stays: {})", in_words(gone), in_words(stays)),
            }
        });
        let result = Vec::from_iter(result).join("; ");
        let mut worse = Vec::new();
        for it in &found.worlds {
            let is_meant =
                |name: &str| faults.iter().any(|(world, gone)| it.world == *world && gone.contains(&name));
            let shifts = it.shifts.iter().filter(|(name, shift)| shift.may_be_worse() && !is_meant(name));
            let mut names = Vec::from_iter(shifts.map(|it| it.0.as_str()));
            names.extend(it.doubts.first().map(|_| "in doubt"));
            if !names.is_empty() {
                worse.push(format!("`{}`: {}", it.world, in_words(&names)));
            }
        }
        for it in walked.iter().filter(|it| !it.new.is_empty()) {
            worse.push(format!("`{}`, in a walk: {}", it.world, in_words(&it.new)));
        }
        let worse = if worse.is_empty() { "none found".into() } else { worse.join("; ") };
        let [whole, sampled, cut] = [Evidence::Explored, Evidence::Sampled, Evidence::CutOff]
            .map(|evidence| others.iter().filter(|it| it.after.evidence == evidence).count());
        let sampled = sampled + walked.len() - cut;
        let worlds = format!("[{whole} / {cut} / {sampled}]({report})");
        format!("| [{finding}]({finding}/README.md) | {} | {result} | {worse} | {worlds} |", self.change())
    }
}

fn in_words(properties: &[impl AsRef<str>]) -> String {
    Vec::from_iter(properties.iter().map(|name| property_in_words(name.as_ref()))).join(", ")
}

/// Builds a changed world. Without a rule and a property it keeps its reductions.
fn build(scenario: &Scenario, switches: &[(&str, bool)], rule: &str, property: &str) -> World {
    let world = scenario.with_switches(switches).and_then(|changed| match (rule, property) {
        ("", "") => World::new(changed),
        _ => World::extended(changed, &rules::with_property(rules::named(rule), property)),
    });
    world.unwrap_or_else(|why| panic!("{}: {why}", scenario.name))
}

fn standing(findings: &Findings, name: &str) -> Standing {
    findings.result(name).expect("a result").standing
}

fn texts(list: &Value) -> Vec<&str> {
    list.as_array().expect("a list").iter().map(|it| it.as_str().expect("a text")).collect()
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/findings")
}

/// Compares a file with the text that `right` makes of it, or writes that text.
fn compare(file: &str, right: &dyn Fn(&str) -> String) {
    static WRITING: Mutex<()> = Mutex::new(());
    let _only_one = WRITING.lock();
    let old = std::fs::read_to_string(folder().join(file)).unwrap_or_default();
    let new = right(&old);
    if new != old {
        assert!(pages::is_writing(), "{file} should read\n{new}\nWrite it with\n    {COMMAND}");
        // Another test may read the page meanwhile.
        let draft = folder().join(file).with_extension("new");
        std::fs::write(&draft, new).and_then(|()| std::fs::rename(&draft, folder().join(file))).expect(file);
    }
}
