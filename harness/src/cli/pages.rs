//! `slotproof check --html DIR`: writes a page with a table of all checked worlds, a page with
//! pictures for each world, and a table of what real servers did. The pages load no other files.

use std::fmt::Write;
use std::path::Path;

use slotproof::report::check::{Property, Run, Status, violation_in_words};
use slotproof::report::picture::escaped;
use slotproof_model::Rules;
use slotproof_model::check::scenario::{Evidence, Scenario, ScenarioError};
use slotproof_model::check::world::Story;

use super::explain::evidence::{self, Replay};
use super::files::{FileNames, picture_of};
use super::markdown::{blocks, inline};
use super::{explain, out};

const STYLE: &str = "\
:root{color-scheme:light dark}body{font:15px/1.5 system-ui,sans-serif;margin:2rem auto;max-width:110rem;padding:0 1rem}
table{border-collapse:collapse}th,td{border-bottom:1px solid #8886;padding:.3rem .7rem;text-align:left;vertical-align:top}
th button{all:unset;cursor:pointer;font-weight:bold}th button:focus-visible{outline:2px solid}td.number{text-align:right}
pre{white-space:pre-wrap}p,ul,ol{max-width:60rem}figure{margin:1rem 0;overflow-x:auto}figure svg{max-width:max(100%,70rem);height:auto}
h1{margin:0}.verdict{font-size:1.15rem}.absent{font-style:italic;opacity:.7}.wrong{font-weight:bold}";

/// Sorts the table by the column whose heading is clicked. A second click reverses the order.
const SORT: &str = "\
document.querySelectorAll('th button').forEach((button, column) => button.addEventListener('click', () => {
  const body = document.querySelector('tbody'), down = button.dataset.down !== '1';
  button.dataset.down = down ? '1' : '';
  const key = row => row.cells[column].dataset.value ?? row.cells[column].textContent;
  const rows = [...body.rows].sort((a, b) => key(a).localeCompare(key(b), 'en', {numeric: true}));
  body.append(...(down ? rows : rows.reverse()));
}));";

/// The file with the table of what real servers did.
const REPLAYS: &str = "replays.html";

/// A search that gets a page.
pub(super) struct Shown {
    pub(super) run: Run,
    /// Its key and value of `--sweep`.
    pub(super) swept: Option<String>,
}

impl Shown {
    fn title(&self) -> String {
        let name = &self.run.scenario.name;
        self.swept.as_ref().map_or(name.clone(), |swept| format!("{name} with {swept}"))
    }
}

/// Writes the pages of all checked worlds, and prints their path.
pub(super) fn report(directory: &Path, all: &[Shown]) -> Result<(), ScenarioError> {
    write(directory, all).map_err(|e| ScenarioError(format!("{}: {e}", directory.display())))?;
    out::aside(format_args!("{} shows the results", directory.join("index.html").display()));
    Ok(())
}

fn write(directory: &Path, all: &[Shown]) -> std::io::Result<()> {
    std::fs::create_dir_all(directory)?;
    for (shown, file) in all.iter().zip(files(all)) {
        std::fs::write(directory.join(file), world(shown))?;
    }
    std::fs::write(directory.join(REPLAYS), replayed(all))?;
    std::fs::write(directory.join("index.html"), index(all))
}

/// Returns a file name of its own for each search.
fn files(all: &[Shown]) -> Vec<String> {
    let mut names = FileNames::default();
    let file =
        |shown: &Shown| names.take(format!("world-{}", in_file_name(&shown.run.scenario.name)), ".html");
    all.iter().map(file).map(|name| name.to_string_lossy().into()).collect()
}

/// Returns the name of a world as a part of a file name. It can't lead into another directory.
fn in_file_name(world: &str) -> String {
    world.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect()
}

fn page(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{0}</title>\n<style>{STYLE}</style>\n<h1>{0}</h1>\n{body}</html>\n",
        escaped(title)
    )
}

/// Returns a table that a reader can sort by each column. `rows` is HTML.
fn table(columns: impl Iterator<Item = String>, rows: &str) -> String {
    let heads: String = columns.map(|name| format!("<th><button>{}</button></th>", escaped(&name))).collect();
    format!(
        "<table>\n<thead><tr>{heads}</tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n\
         <script>{SORT}</script>\n"
    )
}

/// Returns the page with the table of worlds. A row holds the results of one world under all sets
/// of rules.
fn index(all: &[Shown]) -> String {
    let (files, rules_of) = (files(all), |i: usize| all[i].run.scenario.rules.as_str());
    let worlds: Vec<String> = all.iter().map(|it| without_rules(&it.run.scenario)).collect();
    let mut rules: Vec<&str> = Vec::new();
    let mut rows: Vec<Vec<usize>> = Vec::new();
    for i in 0..all.len() {
        if !rules.contains(&rules_of(i)) {
            rules.push(rules_of(i));
        }
        let fits = |&other: &usize| worlds[other] == worlds[i] && rules_of(other) != rules_of(i);
        match rows.iter_mut().find(|row| row.iter().all(fits)) {
            Some(row) => row.push(i),
            None => rows.push(vec![i]),
        }
    }
    let place = |name: &str| Rules::SETS.iter().position(|set| *set == name).unwrap_or(usize::MAX);
    rules.sort_by_key(|name| place(name));
    let violated = rules.iter().map(|rules| format!("violated under {rules}"));
    let others = ["stale heartbeats", "states", "evidence", "seconds", "MB", "verdict"].map(String::from);
    let columns = std::iter::once("world".to_string()).chain(violated).chain(others);
    let mut body = String::new();
    for row in &rows {
        let first = &all[row[0]];
        let cells = Vec::from_iter(rules.iter().map(|rules| row.iter().find(|&&i| rules_of(i) == *rules)));
        let _ = write!(body, "<tr><td><a href=\"{}\">{}</a></td>", files[row[0]], escaped(&first.title()));
        for cell in &cells {
            let cell = cell.map_or(absent("not checked"), |&i| {
                let run = &all[i].run;
                let changes =
                    run.checked.changed_rules.iter().map(|text| format!(" (with {})", escaped(text)));
                format!("<a href=\"{}\">{}</a>{}", files[i], violated_by(run), changes.collect::<String>())
            });
            let _ = write!(body, "<td>{cell}</td>");
        }
        let each = |value: &dyn Fn(&Run) -> String| {
            cells.iter().flatten().map(|&&i| escaped(&value(&all[i].run))).collect::<Vec<_>>().join(" / ")
        };
        // The expectations of a world are meant for its own rules, which come first.
        let class = if first.run.status == Status::AsExpected { "" } else { " class=\"wrong\"" };
        let _ = writeln!(
            body,
            "<td class=\"number\">{}</td><td class=\"number\">{}</td><td>{}</td><td class=\"number\">{}</td>\
             <td class=\"number\">{}</td><td{class}>{}</td></tr>",
            first.run.scenario.stale_headers,
            each(&|run| run.findings.states.to_string()),
            each(&Run::evidence_in_words),
            each(&|run| format!("{:.1}", run.checked.seconds)),
            each(&|run| (run.checked.rss_bytes >> 20).to_string()),
            if row.len() == 1 {
                first.run.status.to_string()
            } else {
                format!("{} under {}", first.run.status, escaped(rules_of(row[0])))
            },
        );
    }
    let totals = Evidence::totals(&Vec::from_iter(all.iter().map(|it| it.run.findings.evidence)));
    let head = format!(
        "<p>Searches: {totals}. Figures with slashes are in the order of the checked rules.</p>\n<p><a href=\"{REPLAYS}\">What real servers did</a></p>\n"
    );
    page("Worlds that were checked", &(head + &table(columns, &body)))
}

/// Returns the content of a cell that has no value. It says why, because an empty cell could also
/// mean that nothing was found.
fn absent(reason: &str) -> String {
    format!("<span class=\"absent\">{reason}</span>")
}

/// Returns a text that is equal for two worlds if they differ only in their set of rules.
fn without_rules(scenario: &Scenario) -> String {
    format!("{:?}", Scenario { rules: String::new(), ..scenario.clone() })
}

/// Returns the built-in world from which this one differs at most in its set of rules. A file can keep
/// the name of a built-in world and change it, and the manual says nothing about that one.
fn built_in(scenario: &Scenario) -> Option<Scenario> {
    Scenario::built_in(&scenario.name).ok().filter(|own| without_rules(own) == without_rules(scenario))
}

/// Returns the page with the table of replays. A row is about one violated property and one server.
fn replayed(all: &[Shown]) -> String {
    let mut rows = String::new();
    for (shown @ Shown { run, .. }, page) in all.iter().zip(files(all)) {
        for p in run.checked.properties.iter().filter(|p| p.steps.is_some()) {
            let (world, rules, property) = (escaped(&shown.title()), escaped(&run.scenario.rules), &p.name);
            let start = format!(
                "<tr><td><a href=\"{page}\">{world}</a></td><td>{rules}</td>\
                 <td><a href=\"{page}#{property}\">{}</a></td>",
                escaped(&violation_in_words(property))
            );
            let replays = replays(&run.scenario, p);
            if replays.is_empty() {
                let [server, meaning] = ["none", "Only the model shows this run."].map(absent);
                let _ = writeln!(
                    rows,
                    "{start}<td>{server}</td><td>not repeated yet</td><td>{meaning}</td></tr>"
                );
            }
            for Replay { server, result, meaning } in replays {
                let result = inline(result);
                let meaning =
                    if meaning.is_empty() { absent("no further explanation") } else { inline(&meaning) };
                let _ = writeln!(rows, "{start}<td>{server}</td><td>{result}</td><td>{meaning}</td></tr>");
            }
        }
    }
    let columns = ["world", "rules", "violation", "server", "result", "what it means"].map(String::from);
    let about = "<p><a href=\"index.html\">All worlds</a></p>\n\
                 <p>Counterexamples were repeated between real nodes, message by message. \
                 The result says whether the nodes did what the checker says.</p>\n";
    page("What real servers did", &format!("{about}{}", table(columns.into_iter(), &rows)))
}

/// Returns what real servers did in the counterexample of a violated property.
fn replays(scenario: &Scenario, p: &Property) -> Vec<Replay> {
    // Counterexamples of built-in worlds were repeated with the rules that the worlds name.
    let has_own_rules = built_in(scenario).is_some_and(|own| own.rules == scenario.rules);
    let steps = p.steps.filter(|_| has_own_rules);
    steps.map_or(Vec::new(), |steps| evidence::replays(&scenario.name, &p.name, steps))
}

/// Returns the violated properties and the forbidden states that happen, as HTML.
fn violations(run: &Run) -> Vec<String> {
    let in_words = |name: &str| match run.checked.questions.iter().any(|question| question.name == name) {
        true => format!("the forbidden state \"{name}\" happens"),
        false => violation_in_words(name),
    };
    run.checked.violated().map(|name| escaped(&in_words(name))).collect()
}

/// Returns what is violated, a line each, and how much of the world was searched for it.
fn violated_by(run: &Run) -> String {
    let names = violations(run);
    let names = if names.is_empty() { "nothing".into() } else { names.join(";<br>") };
    let limit = match run.findings.evidence {
        Evidence::Explored => "",
        Evidence::Sampled => " in the sample",
        _ => " so far",
    };
    names + limit + if run.findings.has_untried_part { " (no run reaches one part of the world)" } else { "" }
}

/// Returns what is violated and on which evidence, as the first paragraph of a world's page.
fn verdict(run: &Run) -> String {
    format!(
        "<p class=\"verdict\"><b>What goes wrong: {}.</b><br>{} states under the rules {}: {}. The result is {}. \
         <a href=\"#checked\">What was checked</a></p>\n",
        violated_by(run).replace("<br>", " "),
        run.findings.states,
        escaped(&run.scenario.rules_in_words()),
        escaped(&run.evidence_in_words()),
        run.status
    )
}

/// Returns each property with its result, and what the search has left out.
fn overview(run: &Run) -> String {
    let item = |label: &str, text: &str| format!("<li><b>{}</b>: {}</li>\n", escaped(label), escaped(text));
    let mut items = String::new();
    for (word, properties) in run.groups() {
        for property in properties {
            let surprise = if property.is_expected { "" } else { ", NOT EXPECTED" };
            items += &item(word, &(Run::title(property) + surprise));
        }
    }
    items += "</ul>\n<ul>\n";
    items.extend(run.checked.questions.iter().map(|question| item("question", &question.sentence())));
    items.extend(run.notes().iter().map(|(label, note)| item(label, note)));
    let depth = if run.adapted.as_sets {
        String::new()
    } else {
        format!("The search reached depth {}. ", run.checked.depth)
    };
    format!(
        "<h2 id=\"checked\">What was checked</h2>\n<p>{}</p>\n\
         <p>{depth}Stale heartbeats in flight at once: at most {}.</p>\n<ul>\n{items}</ul>\n",
        escaped(&run.scenario.about),
        run.scenario.stale_headers
    )
}

/// Returns the page of one search: its verdict, its pictures, and then the background.
fn world(shown @ Shown { run, .. }: &Shown) -> String {
    let (c, scenario) = (&run.checked, &run.scenario);
    let mut body = verdict(run);
    for property in c.properties.iter().filter(|p| p.steps.is_some()) {
        body.push_str(&violated(run, property));
    }
    let (found, not_found): (Vec<_>, Vec<_>) =
        c.questions.iter().partition(|question| question.steps.is_some());
    for question in found.into_iter().chain(not_found) {
        let surprise = if question.expected { "" } else { "NOT EXPECTED: " };
        let _ = writeln!(body, "<h2>{surprise}{}</h2>", escaped(&question.sentence()));
        body.extend(question.own_story().map(|story| figure(run, &question.name, story)));
        let _ = writeln!(body, "<p>The question was: <code>{}</code></p>", escaped(&question.state));
    }
    body.push_str(&overview(run));
    if built_in(scenario).is_some() {
        for trouble in evidence::troubles(&c.scenario) {
            let _ = writeln!(body, "<h2>{}</h2>", escaped(&trouble.heading));
            body.push_str(&blocks(&trouble.text));
            body.push_str(&blocks(&format!("**Source**: {}", trouble.source)));
            body.push_str(&blocks(&format!("**Fixed by**: {}", trouble.mended_by)));
        }
    }
    page(&shown.title(), &(body + "<p><a href=\"index.html\">All worlds</a></p>\n"))
}

/// Returns the picture of a run, and its steps as text.
fn figure(run: &Run, name: &str, story: &Story) -> String {
    format!(
        "<figure>\n{}</figure>\n<details><summary>All steps as text</summary><pre>{}</pre></details>\n",
        picture_of(run, name, story),
        escaped(&story.steps().to_string())
    )
}

fn violated(run: &Run, p: &Property) -> String {
    let complaint = escaped(p.complaint.as_deref().unwrap_or_default());
    let in_words = escaped(&violation_in_words(&p.name));
    let mut text = format!("<h2 id=\"{}\">Counterexample: {complaint}</h2>\n", escaped(&p.name));
    match (&p.story, &p.same_run_as) {
        (Some(story), _) => text.push_str(&figure(run, &p.name, story)),
        (None, Some(other)) => {
            let _ = writeln!(text, "<p><a href=\"#{other}\">A run above</a> also shows that {in_words}.</p>");
        }
        (None, None) => {}
    }
    if let Some(meaning) = explain::explain(&p.name) {
        let _ = writeln!(
            text,
            "<details><summary>What the property {} demands</summary><pre>{}</pre></details>",
            escaped(&p.name),
            escaped(&meaning)
        );
    }
    text.push_str("<h3>What real servers did</h3>\n");
    let replays = replays(&run.scenario, p);
    if replays.is_empty() {
        text.push_str("<p>These steps were not repeated between real nodes yet.</p>\n");
    }
    let item = |r: &Replay| format!("- **{}**: {}. {}", r.server, r.result, r.meaning);
    text + &blocks(&replays.iter().map(item).collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
pub(super) mod tests {
    use slotproof::report::check::Method;
    use slotproof::report::check::limits::Limits;
    use slotproof_model::check::scenario::Scenario;

    use super::*;

    pub(crate) fn shown(scenario: &Scenario) -> Shown {
        let run = Run::new(scenario, &[], Method::threads(1), &Limits::default(), |_| ());
        Shown { run: run.expect("it runs"), swept: None }
    }

    fn checked(world: &str) -> Shown {
        shown(&Scenario::built_in(world).expect("it ships"))
    }

    #[test]
    fn a_page_begins_with_the_verdict_and_the_picture() {
        let page = world(&checked("abort-during-ask"));
        let (_, body) = page.split_once("</h1>\n").expect("a heading");
        let lines: Vec<&str> = body.lines().collect();
        assert!(lines[0].contains(&format!("What goes wrong: {}", violation_in_words("S6"))), "{}", lines[0]);
        assert_eq!(
            lines[1..3],
            ["<h2 id=\"S6\">Counterexample: k was written; a GET at A finds nil</h2>", "<figure>"]
        );
    }

    #[test]
    fn an_unexpected_answer_is_marked() {
        let text = "like = 'abort-during-ask'\n[[reach]]\nstate = 'B.claims(1)'\nexpect = 'yes'";
        let page = world(&shown(&Scenario::parse(text).expect("a world")));
        assert!(page.contains("<h2>NOT EXPECTED: can't happen"), "{page}");
    }

    #[test]
    fn no_cell_is_empty() {
        let hardened = Scenario::parse("like = 'abort-during-ask'\nrules = 'hardened'").expect("a world");
        let all = [checked("gossip-reset-hard"), shown(&hardened)];
        let worlds = index(&all);
        assert_eq!((worlds.matches(">not checked<").count(), worlds.matches(">nothing<").count()), (2, 1));
        assert!(!(worlds + &replayed(&all)).contains("<td></td>"));
    }

    #[test]
    fn no_page_overwrites_another() {
        let all = ["x", "x", "x-2", "X"].map(|name| {
            shown(&Scenario {
                name: name.into(),
                ..Scenario::built_in("gossip-reset-hard").expect("it ships")
            })
        });
        assert_eq!(files(&all), ["world-x.html", "world-x-2.html", "world-x-2-2.html", "world-X-3.html"]);
    }

    #[test]
    fn a_changed_world_gets_no_replay_of_the_built_in_one() {
        let page = world(&shown(
            &Scenario::parse("like = 'abort-during-ask'\nswitches.meet_once = false").expect("a world"),
        ));
        assert!(page.contains("were not repeated") && !page.contains("(H12)</h2>"), "{page}");
    }

    #[test]
    fn every_link_of_the_report_leads_to_a_page() {
        let all =
            [checked("abort-during-ask"), checked("migration-stolen-crash"), checked("abort-during-ask")];
        let directory = tempfile::tempdir().expect("a directory");
        write(directory.path(), &all).expect("pages");
        let mut links = 0;
        for entry in std::fs::read_dir(directory.path()).expect("pages").map(|e| e.expect("an entry").path())
        {
            let text = std::fs::read_to_string(&entry).expect("text");
            for link in text.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next()) {
                if link.starts_with("https://") {
                    continue;
                }
                let (file, id) = link.split_once('#').unwrap_or((link, ""));
                let path = if file.is_empty() { entry.clone() } else { directory.path().join(file) };
                let has_id = |page: String| id.is_empty() || page.contains(&format!("id=\"{id}\""));
                let is_there = std::fs::read_to_string(path).is_ok_and(has_id);
                assert!(is_there, "{}: {link}", entry.display());
                links += 1;
            }
        }
        assert!(links >= 6, "{links} links");
        let index = std::fs::read_to_string(directory.path().join("index.html")).expect("text");
        assert!(index.contains("world-abort-during-ask-2.html"), "the second run has a page of its own");
    }

    #[test]
    fn a_violated_world_has_its_source_its_fix_and_its_replays() {
        let checked = checked("abort-during-ask");
        let page = world(&checked);
        for part in [
            "<h2>Aborted migration hides a new key (H12)</h2>\n<p>A client creates a key during a migration",
            "<strong>Source</strong>: <a href=\"https://github.com/redis/redis/issues/4937\">redis #4937</a>",
            "<strong>Fixed by</strong>: no rule. The source does not know",
            "<li><strong>redis-server</strong>: the same. Nodes of this server have the bug",
        ] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
        let table = replayed(&[checked]);
        assert_eq!(table.matches("<td>redis-server</td><td>the same</td>").count(), 2, "S6 and S7: {table}");
    }

    #[test]
    fn replays_with_other_rules_are_not_shown() {
        let mut scenario = Scenario::built_in("abort-during-ask").expect("it ships");
        scenario.rules = "hardened".into();
        let checked = shown(&scenario);
        let page = world(&checked);
        assert!(page.contains("were not repeated") && !page.contains("redis-server</strong>"), "{page}");
    }

    #[test]
    fn the_way_to_a_state_that_was_asked_for_is_drawn() {
        let text = "like = 'abort-during-ask'\n[[reach]]\nstate = 'B.importing(1) == A'";
        let scenario = Scenario::parse(text).expect("a scenario");
        let checked = shown(&scenario);
        let page = world(&checked);
        let answer = page.find("<h2>can happen, after 1 step").expect("the answer");
        assert!(
            page[answer..].contains("<svg") && page[answer..].contains("SETSLOT 1 IMPORTING A"),
            "{page}"
        );
    }

    #[test]
    fn rules_stand_side_by_side() {
        let mut scenario = Scenario::built_in("failover-import").expect("it ships");
        let all = ["redis_7_0", "hardened"].map(|rules| {
            scenario.rules = rules.into();
            shown(&scenario)
        });
        let page = index(&all);
        assert_eq!(page.matches("<tr><td>").count(), 1, "{page}");
        assert!(
            page.contains("violated under redis_7_0</button></th><th><button>violated under hardened"),
            "{page}"
        );
        assert!(
            page.contains(" (L2)</a></td><td><a href=\"world-failover-import-2.html\">nothing</a>"),
            "{page}"
        );
    }
}
