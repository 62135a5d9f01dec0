//! Describes the built-in worlds, the keys of world files, and what a verdict assumes.

use slotproof_model::check::meanings::violation_in_words;
use slotproof_model::check::scenario::{Assumption, BUILT_IN, Deviation, Expect, Scenario};
use slotproof_model::check::world::Standing;
use slotproof_model::check::{language, questions};

use super::entries::property;
use super::evidence::{self, troubles};
use super::results::Search;
use crate::cli::markdown::plain;

/// Describes what a line `ASSUMED` of a verdict can say about the environment.
pub(super) fn assumptions() -> String {
    let entry = |it: &Assumption| {
        format!("\n{it}\n    {}.\n    a verdict names it if the world has {}\n", it.meaning, it.needs)
    };
    let entries: String = Assumption::ALL.iter().map(entry).collect();
    format!("assumptions: what a world takes for granted about its environment\n{entries}")
}

/// Describes what a line `RULES` of a verdict can name.
pub(super) fn deviations() -> String {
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

/// Describes a key of the scenario language, for each table that has it.
pub(super) fn key(word: &str) -> Option<String> {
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
pub(super) fn world(word: &str) -> Option<String> {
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
pub(super) fn overview(name: &str) -> Option<String> {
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
