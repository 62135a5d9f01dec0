//! Claim: each fix in `docs/findings/fixes.toml` removes its fault, and does to other worlds what
//! `docs/findings/fixes.md` says.

mod rules;

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use slotproof_model::check::compare::{Compared, Comparison, Shift};
use slotproof_model::check::scenario::{BUILT_IN, Evidence, Scenario};
use slotproof_model::check::world::{Findings, Standing, World};
use slotproof_proofs::{built_in, pages, sets};
use toml::{Table, Value};

use crate::ledger::LEDGER;

const COMMAND: &str = "SLOTPROOF_WRITE_TABLES=1 cargo test --test proofs fixes:: -- --ignored";
/// The limit of states in the world of a finding.
const MOST_STATES: usize = 2_000_000;
/// The search of another world ends at this multiple of the size up to which worlds are chosen, or of its own.
const GROWTH: usize = 3;

#[test]
#[ignore = "long: 120 s"]
fn of_redis_7_0() {
    check("redis_7_0");
}

#[test]
#[ignore = "long: 120 s"]
fn of_redis_8() {
    check("redis_8");
}

#[test]
#[ignore = "long: 120 s"]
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

/// Checks all fixes for one set of rules.
fn check(set: &str) {
    let mut others = Other::all(set);
    for fix in Fix::all().iter().filter(|fix| fix.text("rules") == set) {
        let mut found = Comparison::default();
        found.worlds.push(fix.in_its_world());
        let size = fix.0["states"].as_integer().expect("a number") as usize;
        let mut left_out = Vec::new();
        for Other { scenario, states, before } in &mut others {
            if scenario.name == fix.text("world") || fix.0.get("only_jobs").is_some() && !scenario.has_jobs()
            {
                continue;
            }
            if *states > size && !fix.list("also").contains(&scenario.name.as_str()) {
                left_out.push(scenario.name.clone());
                continue;
            }
            let before = before.get_or_insert_with(|| explore(scenario, &[], "", MOST_STATES));
            let after =
                explore(scenario, &fix.switches(), fix.text("rule"), GROWTH * size.max(before.states));
            found.worlds.push(Compared::new(&scenario.name, before.clone(), after));
        }
        compare(fix.text("report"), &|_| fix.report(&found, size, &left_out));
        let (link, row) = (format!("]({})", fix.text("report")), fix.row(&found, left_out.len()));
        compare("fixes.md", &|page| {
            page.lines().flat_map(|line| [if line.contains(&link) { &row } else { line }, "\n"]).collect()
        });
    }
}

/// A world in which a fix may do harm. It is explored once without any fix.
struct Other {
    scenario: Scenario,
    states: usize,
    before: Option<Findings>,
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
            let states = if scenario.rules == set {
                LEDGER.iter().find(|row| row.0 == *name && row.1 == scenario.stale_headers).map(|row| row.2)
            } else {
                sizes.get(&(scenario.name.clone(), set.into())).map(|it| it.states)
            };
            scenario.rules = set.into();
            all.push(Self { scenario, states: states.unwrap_or(usize::MAX), before: None });
        }
        all
    }
}

/// An entry of `fixes.toml`, which explains its keys.
struct Fix(Value);

impl Fix {
    fn all() -> Vec<Self> {
        let file: Table = pages::read("docs/findings/fixes.toml").parse().expect("TOML");
        file["fix"].as_array().expect("a list").iter().cloned().map(Self).collect()
    }

    fn text(&self, key: &str) -> &str {
        self.0.get(key).map_or("", |it| it.as_str().expect("a text"))
    }

    fn list(&self, key: &str) -> Vec<&str> {
        let list = self.0.get(key).map_or(&[][..], |it| it.as_array().expect("a list"));
        list.iter().map(|it| it.as_str().expect("a text")).collect()
    }

    fn switches(&self) -> Vec<(&str, bool)> {
        let with = |key, value| self.list(key).into_iter().map(move |name| (name, value));
        with("on", true).chain(with("off", false)).collect()
    }

    fn scenario(&self) -> Scenario {
        let mut text = Scenario::built_in_text(self.text("world")).expect("a world").to_owned();
        if let [name, state] = self.list("never")[..] {
            let at_rest = self.0.get("at_rest").is_some();
            text += &format!("\n[[never]]\nname = {name:?}\nstate = {state:?}\nat_rest = {at_rest}\n");
        }
        let mut scenario = Scenario::parse(&text).expect("a scenario");
        scenario.rules = self.text("rules").into();
        scenario
    }

    /// Asserts that the fault is gone, and that each of several switches is needed or is `for_others`.
    fn in_its_world(&self) -> Compared {
        let (scenario, switches, gone) = (self.scenario(), self.switches(), self.list("gone"));
        let with = |switches: &[_], rule| explore(&scenario, switches, rule, MOST_STATES);
        let found = Compared::new(&scenario.name, with(&[], ""), with(&switches, self.text("rule")));
        let has = |findings: &Findings, name| findings.result(name).expect("a result").standing;
        let report = self.text("report");
        assert!(!gone.is_empty() && found.doubts.is_empty(), "{report}: {:?}", found.doubts);
        for name in &gone {
            assert!(has(&found.before, name) == Standing::Found, "{report}: {name} was not found");
            let holds = Standing::NotFound(Evidence::Explored);
            assert!(has(&found.after, name) == holds, "{report}: {name} is not shown to be gone");
        }
        for skipped in (0..switches.len()).filter(|_| switches.len() > 1) {
            let mut fewer = switches.clone();
            let (switch, _) = fewer.remove(skipped);
            let after = with(&fewer, self.text("rule"));
            let stays = gone.iter().any(|name| has(&after, name) == Standing::Found);
            assert!(stays || self.list("for_others").contains(&switch), "{report} does not need {switch}");
        }
        found
    }

    fn change(&self) -> String {
        let word = |(name, on)| format!("`{name}` {}", if on { "on" } else { "off" });
        let rule = self.0.get("rule").map(|_| format!("rule `{}`", self.text("rule")));
        Vec::from_iter(self.switches().into_iter().map(word).chain(rule)).join(", ")
    }

    fn report(&self, found: &Comparison, size: usize, left_out: &[String]) -> String {
        let (mut names, mut shorter) = (Vec::new(), Vec::new());
        for it in &found.worlds {
            names.push(it.world.clone());
            for name in it.with(Shift::StillViolated) {
                let [before, after] = [&it.before, &it.after].map(|it| it.result(name)?.steps);
                if after < before {
                    shorter.push(format!("{} {name}", it.world));
                }
            }
        }
        let mut text = format!("{} with {}\n\n{found}\n", self.text("rules"), self.change());
        for (heading, list) in [
            ("still violated, and in fewer steps".into(), &shorter[..]),
            ("compared".into(), &names),
            (format!("left out, as long worlds or with more than {size} states before the fix"), left_out),
        ] {
            text += &format!("\n{heading}: {}\n", list.len());
            list.chunks(5).for_each(|line| text += &format!("  {}\n", line.join(", ")));
        }
        text
    }

    fn row(&self, found: &Comparison, left_out: usize) -> String {
        let (report, gone) = (self.text("report"), self.list("gone"));
        let (finding, _) = report.split_once('/').expect("a folder");
        let (own, others) = found.worlds.split_first().expect("the world of the finding");
        let mut result = format!("`{}`: {}", own.world, gone.join(", "));
        if let stays @ [_, ..] = &own.with(Shift::StillViolated)[..] {
            result += &format!("; not {}", stays.join(", "));
        }
        let mut worse = Vec::new();
        for it in &found.worlds {
            let is_meant = |name: &str| it.world == own.world && gone.contains(&name);
            let shifts = it.shifts.iter().filter(|(name, shift)| shift.may_be_worse() && !is_meant(name));
            let mut names = Vec::from_iter(shifts.map(|it| it.0.as_str()));
            names.extend(it.doubts.first().map(|_| "in doubt"));
            if !names.is_empty() {
                worse.push(format!("`{}`: {}", it.world, names.join(", ")));
            }
        }
        let worse = if worse.is_empty() { "none found".into() } else { worse.join("; ") };
        let [whole, sampled, cut] = [Evidence::Explored, Evidence::Sampled, Evidence::CutOff]
            .map(|evidence| others.iter().filter(|it| it.after.evidence == evidence).count());
        let worlds = format!("[{whole} / {sampled} / {cut} / {left_out}]({report})");
        format!("| [{finding}]({finding}/README.md) | {} | {result} | {worse} | {worlds} |", self.change())
    }
}

/// Explores a world with a fix. Without a rule it keeps its reductions.
fn explore(scenario: &Scenario, switches: &[(&str, bool)], rule: &str, most: usize) -> Findings {
    let world = scenario.with_switches(switches).and_then(|changed| match rule {
        "" => World::new(changed),
        _ => World::extended(changed, &rules::named(rule)),
    });
    world.unwrap_or_else(|why| panic!("{}: {why}", scenario.name)).check(most)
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
