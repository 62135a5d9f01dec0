//! Describes the rules of the protocol, their switches, and the sets of rules.

use slotproof_model::Rules;
use slotproof_model::check::cards::{self, Card};
use slotproof_model::rules::Need;

use super::entries::{HAZARDS, entries, first_sentence};
use super::evidence;
use super::results::Search;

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

/// Describes a set of rules, and lists the switches in which the sets differ.
pub(super) fn rule_set(word: &str) -> Option<String> {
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
pub(super) fn switch(word: &str) -> Option<String> {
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
pub(super) fn rule(word: &str) -> Option<String> {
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
pub(super) fn rules_in_file(part: &str) -> Option<String> {
    let all = cards::cards();
    let texts: Vec<String> =
        all.iter().filter(|card| card.part().eq_ignore_ascii_case(part)).map(in_words).collect();
    (!texts.is_empty()).then(|| texts.join("\n"))
}

pub(super) fn in_words(card: &Card) -> String {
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
