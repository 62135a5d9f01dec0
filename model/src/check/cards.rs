//! Explains the rules of the protocol, their switches and the seeded faults. The texts are the
//! comments in the source files of the rules.
//!
//! A comment that has a line `- **Source**:` is the card of a rule. First it says what the rule
//! does. Then it has a line for each of these:
//! - the function of Redis 7.0.15, with its line in `src/cluster.c`;
//! - the switches that the rule reads;
//! - worlds that show the rule;
//! - the seeded faults that break the rule, each with a property that catches it.

use crate::rules::{Rules, Switch};

/// The source files that contain rules: the path of each in `model/src`, and its text.
const SOURCES: &[(&str, &str)] = &[
    ("protocol/receive", include_str!("../protocol/receive.rs")),
    ("protocol/gossip", include_str!("../protocol/gossip.rs")),
    ("protocol/invitation", include_str!("../protocol/invitation.rs")),
    ("protocol/failure", include_str!("../protocol/failure.rs")),
    ("protocol/ownership", include_str!("../protocol/ownership.rs")),
    ("protocol/extensions", include_str!("../protocol/extensions.rs")),
    ("protocol/shard_ids", include_str!("../protocol/shard_ids.rs")),
    ("protocol/shard_roles", include_str!("../protocol/shard_roles.rs")),
    ("protocol/open_slots", include_str!("../protocol/open_slots.rs")),
    ("protocol/empty_shard", include_str!("../protocol/empty_shard.rs")),
    ("protocol/own_slots", include_str!("../protocol/own_slots.rs")),
    ("protocol/epochs", include_str!("../protocol/epochs.rs")),
    ("protocol/election", include_str!("../protocol/election.rs")),
    ("protocol/election/count", include_str!("../protocol/election/count.rs")),
    ("protocol/election/fast_path", include_str!("../protocol/election/fast_path.rs")),
    ("protocol/election/reset", include_str!("../protocol/election/reset.rs")),
    ("protocol/election/slotless", include_str!("../protocol/election/slotless.rs")),
    ("protocol/foreign_keys", include_str!("../protocol/foreign_keys.rs")),
    ("protocol/manual_failover", include_str!("../protocol/manual_failover.rs")),
    ("protocol/replaced_source", include_str!("../protocol/replaced_source.rs")),
    ("protocol/replica_migration", include_str!("../protocol/replica_migration.rs")),
    ("protocol/replica_reads", include_str!("../protocol/replica_reads.rs")),
    ("protocol/cluster_state", include_str!("../protocol/cluster_state.rs")),
    ("vocabulary/command", include_str!("../vocabulary/command.rs")),
    ("protocol/operator", include_str!("../protocol/operator.rs")),
    ("protocol/publish", include_str!("../protocol/publish.rs")),
    ("migration/shared", include_str!("../migration/shared.rs")),
    ("migration/copy", include_str!("../migration/copy.rs")),
    ("migration/valkey/source", include_str!("../migration/valkey/source.rs")),
    ("migration/valkey/target", include_str!("../migration/valkey/target.rs")),
    ("migration/redis/source", include_str!("../migration/redis/source.rs")),
    ("migration/redis/target", include_str!("../migration/redis/target.rs")),
    ("migration/bus", include_str!("../migration/bus.rs")),
    ("migration/handover/source", include_str!("../migration/handover/source.rs")),
    ("migration/handover/target", include_str!("../migration/handover/target.rs")),
    ("migration/handover/replica", include_str!("../migration/handover/replica.rs")),
    ("migration/handover/second_copy", include_str!("../migration/handover/second_copy.rs")),
    ("migration/handover/ballots", include_str!("../migration/handover/ballots.rs")),
    ("migration/handover/release", include_str!("../migration/handover/release.rs")),
    ("migration/handover/guards", include_str!("../migration/handover/guards.rs")),
    ("migration/handover/forget", include_str!("../migration/handover/forget.rs")),
    ("migrate", include_str!("../migrate.rs")),
    ("shard/confirmation", include_str!("../shard/confirmation.rs")),
    ("shard/waking", include_str!("../shard/waking.rs")),
    ("shard/lineage", include_str!("../shard/lineage.rs")),
    ("shard/sync", include_str!("../shard/sync.rs")),
    ("shard/own_writes", include_str!("../shard/own_writes.rs")),
    ("shard/files", include_str!("../shard/files.rs")),
    ("route", include_str!("../route.rs")),
    ("shard/admission", include_str!("../shard/admission.rs")),
    ("protocol/saving", include_str!("../protocol/saving.rs")),
    ("protocol/step", include_str!("../protocol/step.rs")),
];

const FAULTS: &str = include_str!("../mutation.rs");

/// A rule, as its card describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Card {
    /// The source file that contains the rule: its path in `model/src`, without `.rs`.
    pub file: &'static str,
    /// The name of the function, or of the file if the whole file is one rule.
    pub name: String,
    /// What the rule does.
    pub text: String,
    /// The functions of Redis that have this rule, with their lines.
    pub source: String,
    /// The switches that the rule reads.
    pub switches: Vec<String>,
    /// Worlds that show the rule.
    pub worlds: Vec<String>,
    /// Seeded faults that break the rule, each with the property that it violates.
    pub faults: Vec<(String, String)>,
}

impl Card {
    /// Returns the part of the protocol to which the rule belongs. It has the name of the file.
    pub fn part(&self) -> &'static str {
        part(self.file)
    }
}

fn part(file: &'static str) -> &'static str {
    file.split_once('/').map_or(file, |(_, part)| part)
}

/// A switch of [`Rules`] or a [`crate::mutation::Mutation`], with its comment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// Its name in the code.
    pub name: String,
    /// What it means.
    pub text: String,
}

/// Returns the cards of all rules, file by file.
pub fn cards() -> Vec<Card> {
    SOURCES.iter().flat_map(|(file, text)| cards_in(file, text)).collect()
}

/// Returns the switches of the rules.
pub fn switches() -> Vec<Item> {
    let item = |switch: &Switch| Item { name: switch.name.into(), text: switch.text().into() };
    Rules::SWITCHES.iter().map(item).collect()
}

/// Returns the seeded faults.
pub fn faults() -> Vec<Item> {
    items(body(FAULTS, "pub enum Mutation {"), |line| line.strip_suffix(','))
}

fn body(text: &'static str, head: &str) -> &'static str {
    text.split_once(head).and_then(|(_, rest)| rest.split_once("\n}")).map_or("", |(body, _)| body)
}

fn items(body: &'static str, name: impl Fn(&'static str) -> Option<&'static str>) -> Vec<Item> {
    let mut all = Vec::new();
    let mut text: Vec<&str> = Vec::new();
    for line in body.lines().map(str::trim) {
        if let Some(doc) = line.strip_prefix("///") {
            text.push(doc.trim());
        } else if let Some(name) = name(line) {
            all.push(Item { name: name.to_string(), text: std::mem::take(&mut text).join(" ") });
        }
    }
    all
}

fn cards_in(file: &'static str, text: &'static str) -> Vec<Card> {
    let mut all = Vec::new();
    let mut doc: Vec<&str> = Vec::new();
    for line in text.lines().map(str::trim) {
        if let Some(comment) = line.strip_prefix("///").or(line.strip_prefix("//!")) {
            doc.push(comment.strip_prefix(' ').unwrap_or(comment));
        } else if !line.starts_with("#[") && !doc.is_empty() {
            let name = function(line).unwrap_or(part(file));
            all.extend(card(file, name, &std::mem::take(&mut doc)));
        }
    }
    all
}

/// Returns the name of the function whose definition begins in this line.
fn function(line: &str) -> Option<&str> {
    let (before, after) = line.split_once("fn ")?;
    let is_head = before.split_whitespace().all(|word| word.starts_with("pub") || word == "const");
    is_head.then(|| after.split(['(', '<']).next().unwrap_or(after))
}

fn card(file: &'static str, name: &str, doc: &[&str]) -> Option<Card> {
    let fields = |title: &str| -> Option<String> {
        let at = doc.iter().position(|line| line.starts_with(&format!("- **{title}**:")))?;
        let first = doc[at].split_once(":").map_or("", |(_, rest)| rest).trim();
        let more = doc[at + 1..].iter().take_while(|line| line.starts_with("  ")).map(|line| line.trim());
        Some(std::iter::once(first).chain(more).collect::<Vec<_>>().join(" "))
    };
    let names = |title: &str| fields(title).map_or(Vec::new(), |text| quoted(&text));
    let source = fields("Source")?;
    let text = doc.iter().take_while(|line| !line.starts_with("- **")).copied().collect::<Vec<_>>();
    let faults = fields("Seeded faults").unwrap_or_default();
    let properties = faults.split('(').skip(1).filter_map(|rest| rest.split_once(')'));
    Some(Card {
        file,
        name: name.to_string(),
        text: text.join("\n").trim().to_string(),
        source,
        switches: names("Switches"),
        worlds: names("Worlds"),
        faults: quoted(&faults).into_iter().zip(properties.map(|(p, _)| p.to_string())).collect(),
    })
}

/// Returns the texts between backticks.
fn quoted(text: &str) -> Vec<String> {
    text.split('`').skip(1).step_by(2).map(str::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_card_is_read_with_lines_that_go_on() {
        let file = "\
/// No card.
fn other() {}
/// Does something
/// good.
///
/// - **Source**: `f` (7.0:1),
///   `g` (7.0:2)
/// - **Switches**: `a`, `b`
/// - **Worlds**: `w`,
///   `x-2`
/// - **Seeded faults**: `One` (S1), `Two` (L2)
#[inline]
pub(crate) fn rule<'a>(&self) {}
";
        let card = Card {
            file: "m",
            name: "rule".into(),
            text: "Does something\ngood.".into(),
            source: "`f` (7.0:1), `g` (7.0:2)".into(),
            switches: vec!["a".into(), "b".into()],
            worlds: vec!["w".into(), "x-2".into()],
            faults: vec![("One".into(), "S1".into()), ("Two".into(), "L2".into())],
        };
        assert_eq!(cards_in("m", file), [card]);
    }
}
