//! Explains a mistake in a scenario file: where it is, what is wrong, and what belongs there.

use toml::de::Error;

use super::keys::{Key, TABLES, explain, keys, table_at};
use super::versions::MOVED_BUDGETS;
use crate::check::scenario::nearest;

/// What to do about some errors of syntax. Each line has the beginning of the message.
const HINTS: [(&str, &str); 5] = [
    ("invalid date", NO_RANGES),
    ("invalid time", NO_RANGES),
    ("invalid fraction", NO_RANGES),
    ("missing comma", "If no comma is missing here, the list above has no `]` at its end"),
    ("string values must be quoted", "Text stands in quotes, and a comment begins with `#`"),
];

/// Words that people write for a key that has another name.
const OTHER_WORDS: [(&str, &str); 3] =
    [("master", "replica_of"), ("role", "replica_of"), ("restarts", "crashes")];

/// How many quoted texts of a message are searched for in the file. Each search reads the whole file.
const MAX_QUOTES: usize = 32;

const NO_RANGES: &str = "There are no ranges: a list names each number, as in `[0, 1, 2]`";

/// Describes an error in a scenario file, and says what belongs at this place.
pub(super) fn mistake(file: &str, error: &Error) -> String {
    let (text, message, path) = (error.to_string(), error.message(), path_of(error));
    let mut path: Vec<&str> = path.split('.').filter(|key| !key.is_empty()).collect();
    // The message follows the line of the file, or the path follows the message.
    let (before, after) = text.trim_end().rsplit_once(message).unwrap_or_default();
    let text = format!("{before}{}{after}", plain(message));
    let quoted = |start: &str| message.strip_prefix(start).and_then(|rest| rest.split('`').next());
    let unknown = quoted("unknown field `");
    let near = unknown.map_or(String::new(), |unknown| {
        let (table, all) = (table_at(&path), keys());
        let of_table = || all.iter().filter(|key| key.table == table).map(|key| key.name.as_str());
        let meant = OTHER_WORDS.iter().find(|(word, _)| *word == unknown).map_or(unknown, |(_, key)| *key);
        nearest(if of_table().any(|key| key == meant) { meant } else { unknown }, of_table())
    });
    if let Some(key) =
        unknown.filter(|key| path == ["directives"] && MOVED_BUDGETS.iter().any(|it| it.key() == *key))
    {
        return format!(
            "{text}\nSince version 3 this budget stands in [faults]: {key} = {{ times = 1, nodes = [\"A\"] }}\n"
        );
    }
    let hint =
        HINTS.iter().find(|(start, _)| message.starts_with(start)).map(|(_, hint)| (*hint).to_string());
    if let Some(why) = below_a_header(&path, unknown).or(given_twice(file, error)).or(hint) {
        return format!("{text}{near}\n{why}\n");
    }
    if unknown.is_some() {
        return format!("{text}{near}\n");
    }
    let name = match quoted("missing field `") {
        Some(missing) => Some(missing),
        None if message.starts_with("invalid ") || message.starts_with("wanted ") => path.pop(),
        None => None,
    };
    let Some(name) = name else { return format!("{text}\n") };
    let table = table_at(&path);
    let (mut here, elsewhere): (Vec<Key>, _) = explain(name).into_iter().partition(|key| key.table == table);
    if let (["expect" | "switches"], Some(key)) = (&path[..], elsewhere.first()) {
        return format!("{text}\n`{name}` belongs to {}, and not to [{}]\n", key.place(), path[0]);
    }
    here.extend(elsewhere);
    // A key of [expect] or [switches] is a name that the user chooses from a list.
    let of_table = || Some((*path.last()?, explain(path.last()?).into_iter().next()?));
    match here.into_iter().next().map(|key| (name, key)).or_else(of_table) {
        Some((name, key)) => format!("{text}\n`{name}` is {}. {}\n", key.value(), key.text),
        None => format!("{text}\n"),
    }
}

/// Returns the message of a TOML error in plain words.
fn plain(message: &str) -> String {
    let of = |start: &str| message.strip_prefix(start)?.split_once(", expected ");
    if let Some((key, known)) = of("unknown field ") {
        return format!("there is no key {key} here; there are {}", known.trim_start_matches("one of "));
    }
    if let Some((found, wanted)) = of("unknown variant ").or(of("invalid type: ")).or(of("invalid value: ")) {
        return format!("here stands {}, where {} is expected", kind_found(found), kind_wanted(wanted));
    }
    match message.strip_prefix("missing field ") {
        Some(key) => format!("the key {key} is missing"),
        None if message.starts_with("wanted string") => "here text in quotes is expected".into(),
        None => message.into(),
    }
}

/// Names a value that was found. Serde writes it with the name of its type.
fn kind_found(found: &str) -> String {
    match found {
        "sequence" => "a list".into(),
        "map" => "a table".into(),
        _ => match found.strip_prefix("string ") {
            Some(text) => format!("the text {text}"),
            None => found.find('`').map_or(found, |at| &found[at..]).to_string(),
        },
    }
}

/// Names a type that was expected. Serde writes it as Rust does.
fn kind_wanted(wanted: &str) -> &str {
    match wanted {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u64" | "usize" => "a whole number that is not negative",
        "a boolean" => "`true` or `false`",
        "a string" => "text in quotes",
        "a sequence" => "a list",
        "a tuple of size 2" => "a list of two values",
        "a map" => "a table",
        _ if wanted.starts_with("struct ") => "a table",
        _ => wanted,
    }
}

/// Explains a key of the whole scenario that stands below the header of a table. TOML then reads it
/// as a key of this table. `path` leads to the error. `unknown` is the key, if the table has no
/// such key.
fn below_a_header(path: &[&str], unknown: Option<&str>) -> Option<String> {
    let (table, name) = match (path, unknown) {
        // A budget has no header, because it is written in braces.
        (["faults", _, ..], _) => return None,
        ([_, ..], Some(name)) => (path, name),
        // These tables accept any key, so only its value is wrong.
        (["expect" | "switches", name], None) => (&path[..1], *name),
        _ => return None,
    };
    let is_of_scenario = explain(name).iter().any(|key| key.table == TABLES[0].1);
    let table = match table_at(table) {
        "" => format!("[{}]", table[0]),
        table => table.to_string(),
    };
    is_of_scenario.then(|| {
        format!(
            "`{name}` is a key of the world, but here it belongs to {table}. Write it above the first line in brackets"
        )
    })
}

/// Explains a key or a header that occurs a second time.
fn given_twice(file: &str, error: &Error) -> Option<String> {
    let span = error.span().filter(|_| error.message().starts_with("duplicate key"))?;
    let name = file.get(span)?.trim_matches(['[', ']']);
    let header = format!("[[{name}]]");
    Some(match TABLES.iter().any(|(_, table)| *table == header) {
        true => format!("There can be several tables of this kind. Each begins with the line {header}"),
        false => format!("`{name}` can stand here only once. Keep one, with all that belongs to it"),
    })
}

/// Returns the keys that lead to the place of an error, like `node.epoch`. The path of a missing or
/// unknown key is that of its table, which is empty for the file itself.
fn path_of(error: &Error) -> String {
    // An error shows this path only if it does not know the file.
    let mut bare = error.clone();
    bare.set_input(None);
    path_in(&bare.to_string()).unwrap_or_default().to_string()
}

/// Returns the path that stands at the end of a message.
fn path_in(text: &str) -> Option<&str> {
    text.split_once("\nin `")?.1.split('`').next()
}

/// Finds the line of a file that a mistake is about, counted from 1. If the message ends with the
/// path of a key, it is a line that sets this key. Otherwise it is the first line that contains
/// something that the message quotes. A line that has the quoted text as a whole value comes first.
pub(super) fn line_of(file: &str, message: &str) -> Option<usize> {
    let key = path_in(message).and_then(|path| path.rsplit('.').next());
    let quoted: Vec<&str> = message.split(['"', '`']).skip(1).step_by(2).take(MAX_QUOTES).collect();
    let line_with = |is_it: &dyn Fn(&str) -> bool| file.lines().position(is_it).map(|at| at + 1);
    let sets_key = |line: &str| {
        let mut settings = line.split(['{', ',']).filter_map(|part| part.split_once('='));
        settings.any(|(name, _)| Some(name.trim()) == key)
    };
    let has_value = |line: &str| quoted.first().is_some_and(|value| has_word(line, value));
    let is_prose = |line: &str| ["#", "about"].iter().any(|start| line.trim_start().starts_with(start));
    let names = |text: &&str| {
        let whole = format!("\"{text}\"");
        line_with(&|line| line.contains(&whole))
            .or_else(|| line_with(&|line| !is_prose(line) && has_word(line, text)))
    };
    line_with(&|line| sets_key(line) && has_value(line))
        .or_else(|| line_with(&sets_key))
        .or_else(|| quoted.iter().find_map(names))
}

/// Whether a line contains a text that is not a part of a longer word.
fn has_word(line: &str, text: &str) -> bool {
    let is_of_word = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    !text.is_empty()
        && line.match_indices(text).any(|(at, _)| {
            !line[..at].ends_with(is_of_word) && !line[at + text.len()..].starts_with(is_of_word)
        })
}
