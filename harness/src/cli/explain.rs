//! `slotproof explain`: describes a word of the glossary, a property, a hazard, a world, a rule, a set
//! of rules, a switch or a key of world files.
//!
//! Every text has one source: the pages of `docs/`, the doc comments of the rules and of the
//! scenario language, the scenarios themselves, and the stored [`results`].

mod entries;
pub(super) mod evidence;
mod glossary;
mod results;
mod rules;
mod worlds;

use clap::Args;
use slotproof_model::Rules;
use slotproof_model::check::meanings::property_as_subject;
use slotproof_model::check::scenario::BUILT_IN;
use slotproof_model::check::{cards, language, questions};

use super::exit::Exit;
use super::out;
use entries::{HAZARDS, PROPERTIES, entries, first_sentence, numbered, on_one_line};
use rules::{rule, rule_set, rules_in_file, switch};
use worlds::{assumptions, deviations, key, world};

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
mod tests;
