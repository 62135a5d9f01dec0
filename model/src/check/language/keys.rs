//! Explains the language of scenarios. The texts are the doc comments of the types that read a
//! scenario, so each key is documented in one place.

use super::VERSION;
use crate::check::scenario::FaultKind;

/// The source files that define these types.
const SOURCE: &str = concat!(
    include_str!("../scenario/mod.rs"),
    include_str!("../scenario/expect.rs"),
    include_str!("../scenario/key.rs"),
    include_str!("../scenario/options.rs"),
    include_str!("../scenario/clients.rs"),
    include_str!("../scenario/directives.rs"),
    include_str!("../scenario/faults.rs"),
    include_str!("../scenario/kinds.rs"),
    include_str!("../scenario/linearizable.rs"),
    include_str!("../scenario/node.rs"),
    include_str!("../scenario/script.rs"),
    include_str!("../scenario/streams.rs"),
    include_str!("../questions/mod.rs"),
    include_str!("../../mutation.rs")
);

/// The types, each with the table of a scenario file that it reads.
pub(super) const TABLES: [(&str, &str); 15] = [
    ("Scenario", "a scenario"),
    ("NodeSpec", "[[node]]"),
    ("DiskSpec", "`disk` of a [[node]]"),
    ("ElectionSpec", "`election` of a [[node]]"),
    ("Belief", "[[node.believes]]"),
    ("DirectiveSpec", "[[directives]]"),
    ("KeySpec", "[[key]]"),
    ("ClientSpec", "[[client]]"),
    ("OperatorSpec", "[[operator]]"),
    ("ReachSpec", "[[reach]]"),
    ("NeverSpec", "[[never]]"),
    ("Faults", "[faults]"),
    ("BudgetSpec", "a budget of [faults]"),
    ("StreamSpec", "[streams]"),
    ("Options", "[options]"),
];

/// One key of the language.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    /// The table that has this key, as a scenario file names it.
    pub table: &'static str,
    /// Its name.
    pub name: String,
    /// The type of its value, as Rust writes it.
    pub kind: String,
    /// What it means.
    pub text: String,
}

impl Key {
    /// Names the table of the key for a reader. [`Self::table`] is what `check --explain` prints.
    pub fn place(&self) -> &str {
        if self.table == "a scenario" { "a world file" } else { self.table }
    }

    /// Describes the value in plain words, with an example if its form is not obvious.
    pub fn value(&self) -> String {
        value(&self.kind)
    }
}

/// Names a type of the scenario language in plain words.
fn value(kind: &str) -> String {
    let inner = |prefix: &str| kind.strip_prefix(prefix).and_then(|rest| rest.strip_suffix('>'));
    match kind {
        "String" => "text".into(),
        "bool" => "true or false".into(),
        "u8" | "u16" | "u64" | "usize" => "a number".into(),
        "Budgets" => "a number, a table, or a list of tables".into(),
        "Initially" => "\"yes\", \"no\" or \"either\"".into(),
        "Mistake" => value("String"),
        "NeverExpect" => value("Expect"),
        "BTreeSet<String>" => value("Vec<String>"),
        _ => match (inner("Option<"), inner("Vec<")) {
            (Some(kind), _) => value(kind),
            (_, Some("String")) => "a list of texts, like [\"A\"]".into(),
            (_, Some("Vec<String>")) => "a list of lists of texts, like [[\"A\", \"B\"]]".into(),
            (_, Some("u8" | "u16" | "u64")) => "a list of numbers".into(),
            (_, Some("(u16, String)")) => "a list of slots with nodes, like [[0, \"B\"]]".into(),
            (_, Some(kind)) => match TABLES.iter().find(|(owner, _)| *owner == kind) {
                Some((_, header)) if !header.contains('.') => format!("a list of tables, like {header}"),
                Some(_) => "a list of tables".into(),
                None => words(kind).map_or("a list".into(), |words| format!("a list of {words}")),
            },
            _ => words(kind).unwrap_or_else(|| "a table".into()),
        },
    }
}

/// Returns the words that a type allows, or `None` if it is no choice between words.
fn words(kind: &str) -> Option<String> {
    let (before, rest) = SOURCE.split_once(&format!("pub enum {kind} {{\n"))?;
    let (_, rule) = before.rsplit_once("rename_all = \"")?;
    let (body, _) = rest.split_once("\n}")?;
    let between = match rule.split('"').next() {
        Some("kebab-case") => "-",
        Some("snake_case") => "_",
        _ => "",
    };
    let variants = body.lines().map(str::trim).filter(|line| !line.starts_with('/'));
    let word = |variant: &str| {
        let mut word = String::new();
        for c in variant.chars() {
            if c.is_ascii_uppercase() && !word.is_empty() {
                word.push_str(between);
            }
            word.push(c.to_ascii_lowercase());
        }
        format!("\"{word}\"")
    };
    let all: Vec<String> = variants.filter_map(|line| line.strip_suffix(',')).map(word).collect();
    let (last, others) = all.split_last()?;
    Some(if others.is_empty() { last.clone() } else { format!("{} or {last}", others.join(", ")) })
}

/// Returns all keys of the language, table by table.
pub fn keys() -> Vec<Key> {
    let mut keys = vec![Key {
        table: TABLES[0].1,
        name: "like".into(),
        kind: "String".into(),
        text:
            "A built-in world that this one is based on: tables are merged key by key, all else is replaced."
                .into(),
    }];
    keys.push(Key {
        table: TABLES[0].1,
        name: "version".into(),
        kind: "u8".into(),
        text: format!(
            "The version of the language in which the file is written. The current one is {VERSION}, and a \
             later one is refused. A file without this key may have the keys of all versions."
        ),
    });
    keys.push(Key {
        table: TABLES[0].1,
        name: "settled".into(),
        kind: "bool".into(),
        text: "The cluster has been running for a while: each node has heard its running peers, and each \
               replica has the report of its master. Without it, the nodes have only read their `nodes.conf`, \
               and the orders in which they learn the rest multiply the states of a world with replicas."
            .into(),
    });
    for (owner, table) in TABLES {
        let head = format!("pub struct {owner} {{\n");
        let body = SOURCE
            .split_once(&head)
            .and_then(|(_, rest)| rest.split_once("\n}"))
            .map_or("", |(body, _)| body);
        if owner == "Faults" {
            keys.extend(FaultKind::ALL.iter().map(|kind| Key {
                table,
                name: kind.key().into(),
                kind: "Budgets".into(),
                text: kind.row().text.concat().trim().into(),
            }));
        }
        keys.extend(fields(table, body));
    }
    keys
}

/// Returns the keys with this name. Several tables may have one.
pub fn explain(name: &str) -> Vec<Key> {
    keys().into_iter().filter(|key| key.name == name).collect()
}

/// Returns the table at a path, as [`TABLES`] names it. The text is empty if it has no keys of its
/// own, like `[expect]`.
pub(super) fn table_at(path: &[&str]) -> &'static str {
    match path {
        [] => "a scenario",
        ["node", "disk"] => "`disk` of a [[node]]",
        ["node", "election"] => "`election` of a [[node]]",
        ["node", .., "believes"] => "[[node.believes]]",
        ["faults", _] => "a budget of [faults]",
        [name, ..] => {
            let mut names = TABLES.iter().map(|(_, table)| *table);
            names.find(|table| table.trim_matches(['[', ']']) == *name).unwrap_or_default()
        }
    }
}

/// Returns the forms that a line of a script may have.
pub fn script_lines() -> String {
    let docs = SOURCE
        .split_once("/// One step of a script.")
        .and_then(|(_, rest)| rest.split_once("#[derive"))
        .map_or("", |(docs, _)| docs);
    docs.lines()
        .filter_map(|line| line.trim().strip_prefix("///"))
        .map(str::trim_end)
        .collect::<Vec<_>>()
        .join("\n")
        .trim()
        .to_string()
}

fn fields(table: &'static str, body: &str) -> Vec<Key> {
    let mut keys = Vec::new();
    let mut docs: Vec<&str> = Vec::new();
    let mut renamed = None;
    let mut is_skipped = false;
    for line in body.lines().map(str::trim) {
        if let Some(text) = line.strip_prefix("///") {
            docs.push(text.trim());
        } else if line.starts_with("#[") {
            is_skipped |= line.contains("serde(skip)");
            renamed = line
                .split_once("rename = \"")
                .and_then(|(_, rest)| rest.split_once('"'))
                .map(|(name, _)| name)
                .or(renamed);
        } else if let Some((name, kind)) = line.strip_prefix("pub ").and_then(|field| field.split_once(": "))
        {
            let name = renamed.take().unwrap_or(name).to_string();
            let (kind, mut text) = (kind.trim_end_matches(',').to_string(), docs.join(" "));
            docs.clear();
            if let Some(value) = default_option(&name).filter(|_| table == "[options]") {
                text.push_str(&format!(" The default is {value}."));
            }
            // Only tests set a skipped field. A scenario file cannot.
            if !std::mem::take(&mut is_skipped) {
                keys.push(Key { table, name, kind, text });
            }
        }
    }
    keys
}

/// Returns the default of an option, unless its text says it.
fn default_option(name: &str) -> Option<&'static str> {
    let (_, defaults) = SOURCE.split_once("impl Default for Options {")?;
    let value = defaults.split_once(&format!("\n            {name}: "))?.1.split_once(",\n")?.0;
    (value != "None" && !value.contains("::")).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_table_has_keys() {
        for table in TABLES {
            assert!(keys().iter().any(|k| k.table == table.1), "{table:?} has keys");
        }
    }

    #[test]
    fn a_key_names_the_words_that_it_allows() {
        let value = |table: &str, name: &str| {
            let key = keys().into_iter().find(|key| key.table == table && key.name == name);
            key.expect("a key").value()
        };
        let families =
            "\"gossip\", \"failure-detection\", \"slot-migration\", \"failover\" or \"linearizable\"";
        assert_eq!(value("a scenario", "family"), families);
        assert!(value("a scenario", "mutation").contains("\"no_collision_resolution\", "));
        assert_eq!(value("a scenario", "untried"), "a list of texts, like [\"A\"]");
        assert_eq!(value("[[client]]", "does"), "a list of \"write\", \"delete\" or \"read\"");
        assert_eq!(value("[[reach]]", "expect"), "\"yes\" or \"no\"");
        assert_eq!(value("[[never]]", "expect"), "\"holds\" or \"violated\"");
        assert_eq!(value("a scenario", "expect"), "a table");
        assert_eq!(value("a scenario", "node"), "a list of tables, like [[node]]");
        assert_eq!(value("[[node]]", "believes"), "a list of tables");
    }
}
