//! `slotproof explain`: describes a word of the glossary, a property, a hazard, a world, a rule, a set
//! of rules, a switch or a key of world files.
//!
//! Every text has one source: the pages of `docs/`, the doc comments of the rules and of the
//! scenario language, the scenarios themselves, and the stored [`results`].

pub(super) mod evidence;
mod glossary;
mod results;

use clap::Args;
use slotproof_model::Rules;
use slotproof_model::check::cards::{self, Card};
use slotproof_model::check::language;
use slotproof_model::check::meanings::{property_as_subject, property_in_words, violation_in_words};
use slotproof_model::check::questions;
use slotproof_model::check::scenario::{Assumption, BUILT_IN, Deviation, Expect, Scenario};
use slotproof_model::check::world::Standing;
use slotproof_model::rules::Need;

use super::exit::Exit;
use super::out;
use evidence::troubles;
use results::Search;

const PROPERTIES: &str = include_str!("../../manual/reference/properties.md");
const HAZARDS: &str = include_str!("../../manual/reference/hazards.md");
const FINDINGS: &str = include_str!("../../manual/check/findings.md");

const REDIS: &str = "\
The rules of Redis 7.0.15, with their known bugs. Worlds have these rules, unless they name others.
A Slotproof node follows them if its directive `cluster-rules` is `redis_7_0`.";
const REDIS_8: &str = "\
The rules of Redis 8.8, with their known bugs and its atomic migration.
Another release has a name with three numbers, such as redis_7_2_4.";
const VALKEY: &str = "\
The rules of Valkey 9.1.0, with their known bugs and its atomic migration.
Another release has a name with three numbers, such as valkey_8_0_2.";
const HARDENED: &str = "\
The rules of Redis 7.0.15, with fixes for known bugs. docs/design/hardened.md says which bugs they prevent.
A Slotproof node follows them by default. It can share a cluster with nodes of Redis.";

const SWEEP: &str = "\
sweep, a word with three meanings
    slotproof torture commands
        repeats a change of a cluster with a fault at each request. The manual calls this \"the sweep\".
        See docs/operate/own-script.md.
    slotproof check WORLD --sweep KEY=VALUES
        explores a world with each of several values of one key, and prints one table.
        See docs/check/scenarios.md.
    slotproof bench --sweep memory|commands|replica|resident
        measures many shapes of data or many commands, and lists the worst first.
        See docs/server/performance.md.
";

/// The greatest number of similar words that are suggested for an unknown one.
const MAX_SUGGESTIONS: usize = 5;
/// The greatest number of entries that are listed because their text contains a word.
const MAX_MENTIONS: usize = 12;

/// Explain a word of the glossary, a property, a hazard, a world, a rule, a set of rules, a switch or
/// a key of world files.
#[derive(Args, Debug)]
pub(crate) struct Explain {
    /// The words to explain, for example shard, S6, H12, abort-during-ask, not_claiming or
    /// hardened. Words that stand together in a text are one subject, for example manual failover.
    /// Without any word, all subjects are listed.
    words: Vec<String>,
}

pub(crate) fn run(args: &Explain) -> Exit {
    if args.words.is_empty() {
        out::line(list());
        return Exit::Success;
    }
    let mut status = Exit::Success;
    for (i, word) in subjects(&args.words).iter().enumerate() {
        if i > 0 {
            out::line("");
        }
        let mentions = mentions(word);
        match explain(word) {
            Some(text) => out::line(text.trim_end()),
            None if mentions.is_empty() => {
                out::mistake(unknown(word));
                status = Exit::Mistake;
                continue;
            }
            None => out::line(format_args!("Nothing is called {word:?}.")),
        }
        if !mentions.is_empty() {
            let words = if word.contains(' ') { "words" } else { "word" };
            out::line(format_args!("\nTexts with the {words} {word:?}:\n{}", mentions.join("\n")));
        }
    }
    status
}

/// Returns the subjects that the arguments name. Several words are one subject if it has an
/// explanation, or if texts contain them together and not each of them can be explained alone.
fn subjects(words: &[String]) -> Vec<String> {
    let whole = words.join(" ");
    let is_in_texts = || !mentions(&whole).is_empty() && words.iter().any(|word| explain(word).is_none());
    let is_one = words.len() > 1 && (explain(&whole).is_some() || is_in_texts());
    if is_one { vec![whole] } else { glossary::join_terms(words) }
}

/// Returns a hint how to learn what a property means, or `None` without a property.
pub(crate) fn hint(property: Option<&str>) -> Option<String> {
    property.map(|name| format!("`slotproof explain {name}` describes {}", property_as_subject(name)))
}

/// An entry of a page: a heading that begins with a number such as `S6`, and the text below it.
#[derive(Clone, Copy)]
struct Entry {
    id: &'static str,
    title: &'static str,
    text: &'static str,
}

impl Entry {
    /// Returns the first paragraph, on one line.
    fn meaning(&self) -> String {
        on_one_line(&plain(self.first_paragraph()))
    }

    fn first_paragraph(&self) -> &'static str {
        self.text.trim().split("\n\n").next().unwrap_or_default()
    }

    /// Returns the meaning in a few words, and then the code.
    fn label(&self) -> String {
        if self.id.starts_with('H') {
            format!("{} ({})", self.title, self.id)
        } else {
            property_in_words(self.id)
        }
    }

    fn full(&self) -> String {
        format!("{} {}\n\n{}\n", self.id, self.title, plain(self.text.trim()))
    }
}

/// Returns the sections of a page below headings of one level (`## `, `### `), each with its
/// heading.
fn sections(page: &'static str, level: &str) -> Vec<(&'static str, &'static str)> {
    let start = format!("\n{level}");
    let whole = page.split(start.as_str()).skip(1).filter_map(|section| section.split_once('\n'));
    whole.map(|(heading, text)| (heading, text.split("\n## ").next().unwrap_or(text))).collect()
}

fn entries(page: &'static str) -> impl Iterator<Item = Entry> {
    sections(page, "## ").into_iter().filter_map(|(heading, text)| {
        let (id, title) = heading.split_once(' ')?;
        is_number(id).then_some(Entry { id, title, text })
    })
}

/// Whether a word looks like the number of a property or a hazard: `S6`, `S6m`, `L2`, `H09`,
/// `H40c`.
fn is_number(word: &str) -> bool {
    let Some(rest) = word.strip_prefix(['S', 'L', 'H']) else { return false };
    let digits = rest.trim_end_matches(|c: char| c.is_ascii_lowercase());
    let letters = rest.len() - digits.len();
    let form = match word.starts_with('H') {
        true => digits.len() == 2 && letters <= 1,
        false => letters == 0 || rest.ends_with('m') && letters == 1,
    };
    form && !digits.is_empty() && digits.len() <= 2 && digits.bytes().all(|b| b.is_ascii_digit())
}

/// Returns the text about a subject: its meaning in the glossary, and all else that has this name.
pub(super) fn explain(subject: &str) -> Option<String> {
    let texts = Vec::from_iter([glossary::explain(subject), by_name(subject)].into_iter().flatten());
    (!texts.is_empty()).then(|| texts.join("\n"))
}

/// Returns the text about the things with this name, which may have spaces in place of `_` and `-`.
fn by_name(subject: &str) -> Option<String> {
    let subject = language::current_name(subject);
    let name = subject.replace(' ', "_");
    let of_world = || world(&subject.replace(' ', "-"));
    let of_code = || {
        let of_conditions = questions::explain(subject).or_else(|| questions::explain(&name));
        let texts: Vec<String> =
            [key(&name), of_conditions, switch(&name), rule(&name)].into_iter().flatten().collect();
        if texts.is_empty() { rules_in_file(&name) } else { Some(texts.join("\n")) }
    };
    let of_audit = || super::audit::explain(&subject.replace(' ', "-"));
    let of_rules = || rule_set(&name).or_else(|| subject.eq_ignore_ascii_case("deviations").then(deviations));
    let of_environment = || subject.eq_ignore_ascii_case("assumptions").then(assumptions);
    let of_sweep =
        || ["sweep", "sweeps"].iter().any(|it| subject.eq_ignore_ascii_case(it)).then(|| SWEEP.into());
    numbered(subject)
        .or_else(of_sweep)
        .or_else(of_environment)
        .or_else(of_world)
        .or_else(of_rules)
        .or_else(of_code)
        .or_else(of_audit)
}

/// Describes what a line `ASSUMED` of a verdict can say about the environment.
fn assumptions() -> String {
    let entry = |it: &Assumption| {
        format!("\n{it}\n    {}.\n    a verdict names it if the world has {}\n", it.meaning, it.needs)
    };
    let entries: String = Assumption::ALL.iter().map(entry).collect();
    format!("assumptions: what a world takes for granted about its environment\n{entries}")
}

/// Describes what a line `RULES` of a verdict can name.
fn deviations() -> String {
    let entry = |Deviation { name, core, servers, needs, .. }: &Deviation| {
        format!(
            "\n{name}\n    the model: {core}.\n    real servers: {servers}.\n    a verdict names it if the world has {needs}\n"
        )
    };
    let entries: String = Deviation::ALL.iter().map(entry).collect();
    format!(
        "deviations: the details in which the model differs from Redis or Valkey, under all rules\n{entries}"
    )
}

/// Returns the entries whose text contains these words, each as a line with its name and its
/// subject. Numbers of properties and hazards, and names of worlds and of sets of rules, are not
/// searched: their own texts name what is related to them.
fn mentions(words: &str) -> Vec<String> {
    let word = words.replace(' ', "_");
    if words.len() < 3
        || numbered(words).is_some()
        || rule_set(&word).is_some()
        || BUILT_IN.iter().any(|(name, _)| name.eq_ignore_ascii_case(words))
    {
        return Vec::new();
    }
    let wanted = on_one_line(words).to_ascii_lowercase();
    let is_in = |text: &str| {
        let text = on_one_line(text).to_ascii_lowercase();
        let ends = |c: Option<char>| c.is_none_or(|c| !c.is_ascii_alphanumeric() && c != '_');
        let mut places = text.match_indices(&wanted);
        places.any(|(at, _)| {
            ends(text[..at].chars().next_back()) && ends(text[at + wanted.len()..].chars().next())
        })
    };
    let [mut rules, mut switches, mut keys] = [const { Vec::new() }; 3];
    for card in cards::cards() {
        if card.name != word && (is_in(&card.text) || is_in(&card.source)) {
            rules.push(format!("    {} (rule): {}", card.name, first_sentence(&card.text)));
        }
    }
    for item in cards::switches().into_iter().filter(|item| item.name != word && is_in(&item.text)) {
        switches.push(format!("    {} (switch): {}", item.name, first_sentence(&item.text)));
    }
    for key in language::keys().into_iter().filter(|key| key.name != word && is_in(&key.text)) {
        keys.push(format!("    {} (key in {}): {}", key.name, key.place(), first_sentence(&key.text)));
    }
    let [properties, hazards] = [PROPERTIES, HAZARDS].map(|page| {
        let found = entries(page).filter(|e| is_in(e.title) || is_in(e.text));
        Vec::from_iter(found.map(|e| format!("    {}", e.label())))
    });
    // The longest list gives way, so that no kind of entry hides the others.
    let mut lists = [rules, switches, keys, properties, hazards];
    let left = lists.iter().map(Vec::len).sum::<usize>().saturating_sub(MAX_MENTIONS);
    for _ in 0..left {
        lists.iter_mut().rev().max_by_key(|list| list.len()).map(Vec::pop);
    }
    let mut found = lists.concat();
    found.extend((left > 0).then(|| format!("    and {left} more")));
    found
}

fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the first sentence without its full stop, on one line.
fn first_sentence(text: &str) -> String {
    let text = on_one_line(text);
    text.split(". ").next().unwrap_or_default().trim_end_matches('.').to_string()
}

/// Describes a set of rules, and lists the switches in which the sets differ.
fn rule_set(word: &str) -> Option<String> {
    let wanted = word.strip_suffix("_rules").unwrap_or(word);
    let name = *Rules::SETS.iter().find(|set| set.eq_ignore_ascii_case(wanted))?;
    let (about, other) = match name {
        "redis_7_0" => (REDIS, "hardened"),
        "redis_8" => (REDIS_8, name),
        "valkey_9_1" => (VALKEY, name),
        _ => (HARDENED, name),
    };
    let compared = ["redis_7_0", other];
    let sets = compared.join(" and ");
    let mut text = format!(
        "{name}, a set of rules\n\n{about}\n\n\
         These switches differ between {sets}. The text says what happens if a switch is on.\n\n"
    );
    for item in cards::switches() {
        let values = compared.map(|set| (set, is_on(set, &item.name)));
        if values.iter().any(|(_, on)| *on != values[0].1) {
            let values = values.map(|(set, on)| format!("{set}: {}", if on { "on" } else { "off" }));
            let meaning = first_sentence(&item.text);
            text.push_str(&format!("{} ({})\n    {meaning}\n", item.name, values.join(", ")));
        }
    }
    text.push_str(
        "\nproofs/results/rules.md has all rules and switches. slotproof explain SWITCH describes one.\n",
    );
    Some(text)
}

/// Whether a switch is on in a set of rules.
fn is_on(set: &str, switch: &str) -> bool {
    Rules::named(set).zip(Rules::switch(switch)).is_some_and(|(rules, switch)| switch.is_on(&rules))
}

/// Returns the name that a scenario file has for a seeded fault: `no_bump` for `NoBump`.
fn as_key(fault: &str) -> String {
    let mut key = String::new();
    for c in fault.chars() {
        if c.is_ascii_uppercase() && !key.is_empty() {
            key.push('_');
        }
        key.push(c.to_ascii_lowercase());
    }
    key
}

/// Describes a switch: its meaning, its values, and the rules that read it.
fn switch(word: &str) -> Option<String> {
    let item = cards::switches().into_iter().find(|item| item.name.eq_ignore_ascii_case(word))?;
    let mut text = format!("{}, a switch of the rules\n\n{}\n\n", item.name, item.text);
    for set in Rules::SETS {
        text.push_str(&format!("- {set}: {}\n", if is_on(set, &item.name) { "on" } else { "off" }));
    }
    let row = Rules::switch(&item.name)?;
    text.extend(row.changed_in().iter().map(|versions| format!("- not as in redis_7_0: {versions}\n")));
    match row.need {
        Some(Need::World { world, violated, .. }) => {
            let violated = evidence::what_goes_wrong(violated);
            text.push_str(&format!("- with the value of redis_7_0, the world {world} fails: {violated}\n"));
        }
        Some(Need::Speed { .. }) => text.push_str("- the value of hardened only saves time\n"),
        _ => {}
    }
    for card in cards::cards().iter().filter(|card| card.switches.contains(&item.name)) {
        text.push_str(&format!("\n{}", in_words(card)));
    }
    let named = format!("`{}`", item.name);
    let hazards: Vec<String> =
        entries(HAZARDS).filter(|e| e.text.contains(&named)).map(|e| e.label()).collect();
    if !hazards.is_empty() {
        text.push_str(&format!("\nHazards that name it: {}\n", hazards.join("; ")));
    }
    Some(text)
}

/// Describes the rules with this name.
fn rule(word: &str) -> Option<String> {
    let all = cards::cards();
    let is_fault = |(fault, _): &(String, String)| {
        fault.eq_ignore_ascii_case(word) || as_key(fault).eq_ignore_ascii_case(word)
    };
    let named =
        all.iter().filter(|card| card.name.eq_ignore_ascii_case(word) || card.faults.iter().any(is_fault));
    let texts: Vec<String> = named.map(in_words).collect();
    (!texts.is_empty()).then(|| texts.join("\n"))
}

/// Describes all rules in a source file, such as `cluster_state`.
fn rules_in_file(part: &str) -> Option<String> {
    let all = cards::cards();
    let texts: Vec<String> =
        all.iter().filter(|card| card.part().eq_ignore_ascii_case(part)).map(in_words).collect();
    (!texts.is_empty()).then(|| texts.join("\n"))
}

fn in_words(card: &Card) -> String {
    let mut text = format!("{}, a rule in model/src/{}.rs\n\n{}\n\n", card.name, card.file, card.text);
    let source = card.source.replace("(7.0:", "(src/cluster.c of redis 7.0.15, line ");
    text.push_str(&format!("- source: {source}\n"));
    for (title, names) in [("switches", &card.switches), ("worlds", &card.worlds)] {
        if !names.is_empty() {
            text.push_str(&format!("- {title}: {}\n", names.join(", ")));
        }
    }
    let files: Vec<String> = card.worlds.iter().flat_map(|world| counterexamples(world)).collect();
    if !files.is_empty() {
        text.push_str(&format!("- counterexamples:\n    {}\n", files.join("\n    ")));
    }
    if !card.faults.is_empty() {
        text.push_str(
            "- seeded faults (the protocol does not do this, a test breaks the rule on purpose):\n",
        );
    }
    for (fault, property) in &card.faults {
        let key = as_key(fault);
        let meaning = cards::faults().into_iter().find(|item| item.name == *fault).map(|item| item.text);
        text.push_str(&format!("    mutation = \"{key}\": {}\n", meaning.unwrap_or_default()));
        text.push_str(&format!("        proofs/seeded-faults/{}/{property}.txt\n", key.replace('_', "-")));
    }
    if files.is_empty() && card.faults.is_empty() {
        text.push_str("- counterexamples: none, and proofs/results/rules.md says why\n");
    }
    text
}

/// Returns the files that show how a world violates its properties.
fn counterexamples(world: &str) -> Vec<String> {
    let violations = Search::of(world).into_iter().flat_map(Search::violations);
    violations.map(|(property, _)| format!("proofs/counterexamples/{world}/{property}.txt")).collect()
}

/// Returns the entry with this number or name. `H40` stands for `H40a`, `H40b` and so on.
fn numbered(word: &str) -> Option<String> {
    let all = || entries(PROPERTIES).chain(entries(HAZARDS));
    let exact = |e: &Entry| e.id.eq_ignore_ascii_case(word) || e.title.eq_ignore_ascii_case(word);
    let part = |e: &Entry| {
        let number = e.id.trim_end_matches(|c: char| c.is_ascii_lowercase());
        number.len() < e.id.len() && number.eq_ignore_ascii_case(word)
    };
    let texts: Vec<String> = match all().find(exact) {
        Some(entry) => vec![entry.full()],
        None => all().filter(part).map(|e| e.full()).collect(),
    };
    (!texts.is_empty()).then(|| texts.join("\n"))
}

/// Describes a key of the scenario language, for each table that has it.
fn key(word: &str) -> Option<String> {
    let name = word.to_ascii_lowercase();
    let keys = language::explain(&name);
    let mut text = String::new();
    for key in &keys {
        text.push_str(&format!("{} ({}), in {}\n    {}\n", key.name, key.value(), key.place(), key.text));
    }
    if ["script", "resume"].contains(&name.as_str()) {
        text.push_str(&format!("\nThe lines of a script:\n\n{}\n", language::script_lines()));
    }
    if name == "state" {
        text.push_str("\nWhat a condition can say:\n\n");
        for (usage, meaning) in questions::all_names() {
            text.push_str(&format!("{usage}\n    {meaning}\n"));
        }
    }
    (!keys.is_empty()).then_some(text)
}

/// Describes a built-in world: its subject, its size, what holds in it, and what goes wrong.
fn world(word: &str) -> Option<String> {
    let (name, _) = BUILT_IN.iter().find(|(name, _)| name.eq_ignore_ascii_case(word))?;
    let mut text = overview(name)?;
    let troubles = troubles(name);
    if !troubles.is_empty() {
        text.push_str("\nWhat goes wrong\n");
    }
    for trouble in troubles {
        text.push_str(&format!("\n{}\n\n{}\n", trouble.heading, plain(&trouble.text)));
    }
    text.push_str(&format!("\nslotproof check {name} explores it and prints the steps\n"));
    Some(text)
}

/// Describes a built-in world: its subject, its size, and its properties.
fn overview(name: &str) -> Option<String> {
    let scenario = Scenario::built_in(name).ok()?;
    let search = Search::of(name)?;
    let mut text = format!("{name}: {}\n\n", scenario.about);
    text.extend(search.size().map(|(what, value)| format!("    {what}: {value}\n")));
    text.extend(search.under_each_set().map(|(rules, found)| evidence::violations_under(rules, found)));
    let holds = Standing::NotFound(scenario.best_evidence()).word(None);
    for (expect, word) in [(Expect::Violated, "violated, as expected"), (Expect::Holds, holds)] {
        let steps = |name: &str| search.violations().find(|it| it.0 == name).map(|(_, steps)| steps);
        let names = scenario.expect.iter().filter(|(_, e)| **e == expect);
        text += &group(word, expect, names.map(|(name, _)| (name.as_str(), steps(name))));
    }
    text.extend(scenario.conditions().iter().map(|(label, condition)| format!("\n{label}: {condition}\n")));
    Some(text)
}

/// Lists properties below their result: what holds, or what goes wrong and in how many steps.
fn group<'a>(
    word: &str,
    result: Expect,
    properties: impl Iterator<Item = (&'a str, Option<usize>)>,
) -> String {
    let line = |(name, steps): (&str, Option<usize>)| {
        let mut title = match property(name) {
            Some(entry) if result == Expect::Holds => {
                format!("{} ({name})", entry.meaning().trim_end_matches('.'))
            }
            _ => violation_in_words(name),
        };
        title.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
        let steps = steps.map_or(String::new(), |n| format!(" The shortest counterexample has {n} steps."));
        format!("    {title}.{steps}\n")
    };
    let (lines, (first, rest)) = (properties.map(line).collect::<String>(), word.split_at(1));
    if lines.is_empty() { lines } else { format!("\n{}{rest}\n{lines}", first.to_uppercase()) }
}

fn property(name: &str) -> Option<Entry> {
    entries(PROPERTIES).find(|e| e.id == name)
}

/// Turns Markdown into plain text: removes `**`, and puts web addresses of links in parentheses.
fn plain(markdown: &str) -> String {
    let link = |name: &str, address: &str| {
        if address.starts_with("http") { format!("{name} ({address})") } else { name.to_string() }
    };
    with_links(markdown, str::to_string, link).replace("**", "")
}

/// Replaces the links in Markdown: `link` gets the name and the address of each, and `other` gets
/// the text between them.
pub(super) fn with_links(
    markdown: &str,
    other: impl Fn(&str) -> String,
    link: impl Fn(&str, &str) -> String,
) -> String {
    let mut text = String::new();
    let mut rest = markdown;
    while let Some((before, after)) = rest.split_once('[') {
        text.push_str(&other(before));
        let parts = after.split_once("](").and_then(|(name, tail)| Some((name, tail.split_once(')')?)));
        let Some((name, (address, tail))) = parts.filter(|(name, _)| !name.contains(['\n', '['])) else {
            text.push('[');
            rest = after;
            continue;
        };
        text.push_str(&link(name, address));
        rest = tail;
    }
    text + &other(rest)
}

/// Lists all words that can be explained.
fn list() -> String {
    let mut text = String::from("Properties: what must hold in a cluster\n");
    for e in entries(PROPERTIES) {
        text.push_str(&format!("    {} ({})\n", e.meaning().trim_end_matches('.'), e.id));
    }
    text.push_str("\nHazards: known ways in which the protocol fails\n");
    for e in entries(HAZARDS) {
        text.push_str(&format!("    {}\n", e.label()));
    }
    text.push_str("\nRules of the protocol, by file\n");
    for file in cards::cards().chunk_by(|a, b| a.file == b.file) {
        let names: Vec<&str> = file.iter().map(|card| card.name.as_str()).collect();
        text.push_str(&format!("    {}: {}\n", file[0].part(), names.join(", ")));
    }
    text.push_str("\nSwitches, where versions of the protocol differ\n");
    let names: Vec<String> = cards::switches().into_iter().map(|item| item.name).collect();
    text.push_str(&format!("    {}\n", names.join(", ")));
    text.push_str(&format!("\nSets of rules, which differ in switches\n    {}\n", Rules::SETS.join(", ")));
    text.push_str("\nKeys of world files\n");
    let keys = language::keys();
    for table in keys.chunk_by(|a, b| a.table == b.table) {
        let names: Vec<&str> = table.iter().map(|k| k.name.as_str()).collect();
        text.push_str(&format!("    {}: {}\n", table[0].place(), names.join(", ")));
    }
    let names: Vec<String> = questions::NAMES.iter().map(questions::Name::usage).collect();
    text.push_str(&format!("\nNames in conditions\n    {}\n", names.join(", ")));
    let names: Vec<&str> = slotproof::admin::audit::kinds().iter().map(|about| about.name).collect();
    text.push_str(&format!("\nProblems that slotproof audit reports\n    {}\n", names.join(", ")));
    text.push_str(&format!("\nWords of the glossary\n    {}\n", glossary::terms().join(", ")));
    let worlds = BUILT_IN.len();
    text.push_str(&format!("\nWorlds: slotproof check --list shows all {worlds}\n\n"));
    text.push_str("slotproof explain WORD prints the whole text");
    text
}

/// Returns the message for an unknown word, which suggests similar ones.
fn unknown(word: &str) -> String {
    let wanted = word.to_ascii_lowercase();
    let mut known: Vec<String> =
        entries(PROPERTIES).chain(entries(HAZARDS)).map(|e| e.id.to_string()).collect();
    known.extend(BUILT_IN.iter().map(|(name, _)| (*name).to_string()));
    known.extend(language::keys().into_iter().map(|k| k.name));
    known.extend(questions::NAMES.iter().map(|n| n.name.to_string()));
    known.extend(Rules::SETS.iter().map(ToString::to_string));
    known.extend(cards::switches().into_iter().map(|item| item.name));
    known.extend(cards::cards().into_iter().map(|card| card.name));
    let terms = Vec::from_iter(glossary::terms().into_iter().filter(|term| !known.contains(term)));
    known.extend(terms);
    known.sort_by_cached_key(|name| strsim::levenshtein(&wanted, &name.to_ascii_lowercase()));
    known.dedup();
    let near = |name: &String| {
        let name = name.to_ascii_lowercase();
        strsim::levenshtein(&wanted, &name) <= wanted.len().div_ceil(3)
            || (wanted.len() > 2 && name.contains(&wanted))
    };
    let near: Vec<String> = known.into_iter().filter(near).take(MAX_SUGGESTIONS).collect();
    match near.as_slice() {
        [] => format!("nothing is called {word:?}; slotproof explain lists what there is"),
        some => format!("nothing is called {word:?}; similar: {}", some.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::{Path, PathBuf};

    use slotproof_model::check::scenario::basic_properties;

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
        let scenario = Scenario::parse(&format!("like = 'fd-3-crash'\n[expect]\n{code} = 'holds'"));
        let world = scenario.and_then(slotproof_model::check::world::World::new);
        world.is_ok_and(|world| world.all_properties().iter().any(|it| it.name() == code))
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
        assert!(
            file.contains("update_cluster_state, a rule in model/src/protocol/cluster_state.rs"),
            "{file}"
        );
    }

    #[test]
    fn a_set_of_rules_leads_to_its_switches() {
        for name in ["hardened", "redis_7_0", "hardened rules"] {
            let text = explain(name).expect("a set of rules");
            assert!(text.contains("meet_once (redis_7_0: on, hardened: off)"), "{text}");
            assert!(text.contains("setslot_fsyncs (redis_7_0: off, hardened: on)"), "{text}");
            assert!(
                !text.contains("size_starts_at_one") && text.contains("proofs/results/rules.md"),
                "{text}"
            );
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
        let families = ["gossip-", "fd-", "migration-", "failover-", "hardened-", "mixed-", "liar-"];
        for word in [HAZARDS, FINDINGS, PROPERTIES].iter().flat_map(|page| page.split('`').skip(1).step_by(2))
        {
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

    #[test]
    fn markdown_becomes_plain_text() {
        let text = plain("**a** [b](c.md) [d](https://e) `[1<-A]` f [");
        assert_eq!(text, "a b d (https://e) `[1<-A]` f [");
    }
}
