//! The rules of the protocol as a page: each with its source, switches, worlds and seeded faults.

use slotproof_model::check::cards::{Card, cards};
use slotproof_model::check::meanings::{failure_in_words, property_as_subject};
use slotproof_model::check::scenario::BUILT_IN;
use slotproof_model::rules::{Need, Rules, Switch};

use crate::Row;
use crate::built_in;
use crate::counterexamples::links_in_words;
use crate::pages::{read, table};
use crate::seeded::{BY_PROOF, Caught, story_file};

/// Rules without a counterexample, each with the reason and with the test that compares it with
/// Redis.
pub const NOT_SHOWN: [(&str, &str); 10] = [
    (
        "refusal_of_claim",
        "only the hardened rules have a world for it. `slotproof check hardened-replaced-source --rules redis_7_0` \
         prints the steps",
    ),
    (
        "confirms_departures",
        "only the hardened rules have a world for it. `slotproof check hardened-replaced-empty-source --rules redis_7_0` \
         prints the steps",
    ),
    (
        "refusal_of_empty_list",
        "only the hardened rules have a world for it. `slotproof check hardened-demoted-source --rules redis_7_0` \
         prints the steps",
    ),
    (
        "election_epoch",
        "only the hardened rules have a world for it. `slotproof check hardened-equal-successor --rules redis_7_0` \
         prints the steps",
    ),
    (
        "awaited_claims",
        "the bug breaks no property. `slotproof check hardened-bystander --rules redis_7_0` prints the steps",
    ),
    (
        "after_standstill",
        "the properties excuse the writes of a replaced master. `slotproof check hardened-woken-master --rules redis_7_0` \
         prints the steps",
    ),
    ("is_best_candidate", "the bug breaks no property. `slotproof check valkey-late-fail` prints the steps"),
    (
        "doubts_slotless_claim",
        "the bug breaks no property. `slotproof check valkey-unknown-slots` prints the steps",
    ),
    (
        "parse",
        "a world has read all its commands before its first step. The test `cluster_replies_match_redis` in \
         [`node/tests/cluster_replies.rs`](../../node/tests/cluster_replies.rs) compares the answers with those of Redis",
    ),
    (
        "set_config_epoch",
        "the only known bug was fixed in Redis 3.0.0: the current epoch stayed behind ([H32](../../docs/reference/hazards.md#h32-set-config-epoch-leaves-the-current-epoch-behind)). \
         The same test compares the answers with those of Redis",
    ),
];

/// The value of a switch in a set of rules.
pub fn value(rules: &Rules, switch: &str) -> bool {
    Rules::switch(switch).unwrap_or_else(|| panic!("no switch {switch}")).is_on(rules)
}

/// The values that a switch has in a world: for the whole world, and for each node with rules of
/// its own.
pub fn values(world: &str, switch: &str) -> Vec<bool> {
    let scenario = built_in(world);
    let own = scenario.nodes.iter().filter_map(|n| n.rules.as_deref()).map(Some);
    let all = std::iter::once(None).chain(own);
    all.map(|name| value(&scenario.rules_of(name).expect("rules"), switch)).collect()
}

/// The worlds in which a switch has another value than in Redis 7.0. Only worlds on a card with
/// this switch are considered.
pub fn worlds_with_other_value(switch: &str) -> Vec<String> {
    let usual = value(&Rules::redis_7_0(), switch);
    let with_switch = cards().into_iter().filter(|card| card.switches.iter().any(|s| s == switch));
    let mut worlds: Vec<String> = with_switch.flat_map(|card| card.worlds).collect();
    worlds.sort();
    worlds.dedup();
    worlds.retain(|world| {
        BUILT_IN.iter().any(|(name, _)| name == world) && values(world, switch).contains(&!usual)
    });
    worlds
}

/// Returns the text about all rules, file by file. `caught` has a world for each seeded fault.
pub fn in_full(rows: &[Row], caught: &[Caught]) -> String {
    let all = cards();
    let mut text = String::new();
    for file in all.chunk_by(|a, b| a.file == b.file) {
        text.push_str(&format!("## {}\n\n", file[0].part().replace('_', " ")));
        for card in file {
            text.push_str(&entry(card, rows, caught));
        }
    }
    text
}

/// Returns the text about one rule.
pub fn entry(card: &Card, rows: &[Row], caught: &[Caught]) -> String {
    let path = format!("model/src/{}.rs", card.file);
    let mut text = String::new();
    if card.name != card.part() {
        text.push_str(&format!("### `{}`\n\n", card.name));
    }
    text.push_str(&format!("{}\n\n", card.text));
    text.push_str(&format!("- **Code**: [`{path}`](../../{path})\n"));
    text.push_str(&format!("- **Source**: {}\n", with_links(&card.source)));
    let switches: Vec<String> = card.switches.iter().map(|s| format!("[`{s}`](#{s})")).collect();
    let switches = if switches.is_empty() { "none".to_string() } else { switches.join(", ") };
    text.push_str(&format!("- **Switches**: {switches}\n"));
    let worlds: Vec<String> = card.worlds.iter().map(|world| with_counterexamples(world, rows)).collect();
    text.push_str(&format!("- **Worlds**: {}\n", worlds.join("; ")));
    if !card.faults.is_empty() {
        let faults = card.faults.iter().map(|named| {
            if named.1 == BY_PROOF {
                return format!(
                    "`{}`, caught by [the proof](../seeded-faults/{})",
                    named.0,
                    story_file(&named.0)
                );
            }
            let row = caught.iter().find(|row| row.is_on_card(named));
            let place = row.map_or(String::new(), |row| format!(" in {}", row.links()));
            format!("`{}`, caught by {}{place}", named.0, property_as_subject(&named.1))
        });
        text.push_str(&format!("- **Seeded faults**: {}\n", faults.collect::<Vec<_>>().join("; ")));
    }
    if let Some((_, reason)) = NOT_SHOWN.iter().find(|(rule, _)| *rule == card.name) {
        text.push_str(&format!("- **Counterexample**: none, because {reason}.\n"));
    }
    text + "\n"
}

/// Turns `7.0:1505` into a link to line 1505 of `src/cluster.c`.
fn with_links(source: &str) -> String {
    let mut parts = source.split("(7.0:");
    let mut text = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let (line, rest) = part.split_once(')').unwrap_or((part, ""));
        let address = format!("https://github.com/redis/redis/blob/7.0.15/src/cluster.c#L{line}");
        text.push_str(&format!("([cluster.c:{line}]({address})){rest}"));
    }
    text
}

fn with_counterexamples(world: &str, rows: &[Row]) -> String {
    let row = rows.iter().find(|row| row.0 == world && !row.4.is_empty());
    let links = row.map_or(String::new(), |row| {
        format!(" (violated: {})", links_in_words(row, "../counterexamples/").join(", "))
    });
    format!("{}{links}", link(world))
}

/// Returns the name of a world as a link to its row in `proofs/results/worlds.md`.
fn link(world: &str) -> String {
    format!("[`{world}`](worlds.md#{world})")
}

fn on_or_off(switch: &Switch, rules: &Rules) -> String {
    if switch.is_on(rules) { "on" } else { "off" }.to_string()
}

/// Returns a table with a heading for each subject of these switches.
fn by_subject<const N: usize>(
    switches: &[&Switch],
    columns: [&str; N],
    line: impl Fn(&Switch) -> [String; N],
) -> String {
    let subjects = switches.chunk_by(|a, b| a.subject == b.subject);
    let part = |rows: &[&Switch]| {
        format!("### {}\n\n{}\n", rows[0].subject, table(columns, rows.iter().map(|switch| line(switch))))
    };
    subjects.map(part).collect()
}

/// Returns tables of all switches, with their values and with the worlds that show the other value.
pub fn of_switches() -> String {
    let all = cards();
    let line = |switch: &Switch| {
        let rules = all.iter().filter(|card| card.switches.iter().any(|name| name == switch.name));
        let rules: Vec<String> = rules.map(|card| format!("`{}`", card.name)).collect();
        let worlds: Vec<String> = worlds_with_other_value(switch.name).iter().map(|w| link(w)).collect();
        let sets = [Rules::redis_7_0(), Rules::redis_8(), Rules::valkey_9_1(), Rules::hardened()];
        let [redis, redis_8, valkey, hardened] = sets.map(|set| on_or_off(switch, &set));
        // The anchor is the target of links to this switch.
        let name = format!("`{0}` <a id=\"{0}\"></a>", switch.name);
        let versions = switch.changed_in().join(", ");
        let (rules, worlds) = (rules.join(", "), worlds.join(", "));
        [name, switch.text().into(), redis, redis_8, valkey, hardened, versions, rules, worlds]
    };
    let columns = [
        "switch",
        "if it is on",
        "redis_7_0",
        "redis_8",
        "valkey_9_1",
        "hardened",
        "not as in redis_7_0",
        "used by",
        "worlds with the other value",
    ];
    by_subject(&Rules::SWITCHES.iter().collect::<Vec<_>>(), columns, line)
}

/// Returns tables of the switches in which the hardened rules differ from those of Redis 7.0.
///
/// # Panics
/// If one has no evidence, or names a hazard that `docs/reference/hazards.md` does not have.
pub fn of_hardened() -> String {
    let page = read("docs/reference/hazards.md");
    let hazard = |id: &&str| {
        let mut headings = page.lines().filter_map(|line| line.strip_prefix("## "));
        let heading =
            headings.find(|h| h.starts_with(&format!("{id} "))).unwrap_or_else(|| panic!("no {id}"));
        let kept = heading.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        let title = &heading[id.len() + 1..];
        format!("[{title} ({id})](hazards.md#{})", kept.collect::<String>().to_lowercase().replace(' ', "-"))
    };
    let line = |switch: &Switch| {
        let (hazards, witness) = match switch.need {
            Some(Need::World { hazards, world, violated, .. }) => (
                hazards.iter().map(hazard).collect(),
                format!(
                    "[`{world}`](../../proofs/results/worlds.md#{world}): {}",
                    failure_in_words(violated)
                ),
            ),
            Some(Need::Speed { test, .. }) => (Vec::new(), format!("only speed: test `{test}`")),
            _ => panic!("{} has no evidence", switch.name),
        };
        let name = format!("[`{0}`](../../proofs/results/rules.md#{0})", switch.name);
        [name, on_or_off(switch, &Rules::hardened()), switch.text().into(), hazards.join("<br>"), witness]
    };
    let differing: Vec<&Switch> = Rules::hardened().differences(Rules::redis_7_0()).collect();
    by_subject(&differing, ["switch", "hardened", "if it is on", "hazard", "witness"], line)
}
