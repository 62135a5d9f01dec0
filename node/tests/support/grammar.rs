//! Creates random requests from the arguments that COMMAND DOCS describes.

use std::collections::BTreeMap;

use super::{Dice, TestClient, Value};

/// The keys that requests name.
pub const KEYS: [&str; 10] = ["k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7", "k8", "k9"];

/// The description of a command or an argument.
pub type Fields = BTreeMap<String, Value>;

/// Gets the type and the name of an argument, and may return a word in place of the usual ones.
pub type Choose<'a> = &'a dyn Fn(&mut Dice, &str, &str) -> Option<String>;

/// Returns the full name and the arguments of each command. The client speaks RESP3 afterwards.
pub fn commands(client: &mut TestClient) -> Vec<(String, Vec<Fields>)> {
    client.run("HELLO 3");
    client.send(&[b"COMMAND", b"DOCS"]);
    let mut all = Vec::new();
    add_commands(&client.value(), &mut all);
    all
}

fn add_commands(docs: &Value, all: &mut Vec<(String, Vec<Fields>)>) {
    let Value::Map(docs) = docs else { panic!("a map: {docs:?}") };
    for (name, command) in docs {
        let Value::Map(command) = command else { panic!("{name}: a map") };
        match command.get("subcommands") {
            Some(subs) => add_commands(subs, all),
            None => all.push((name.clone(), list(command, "arguments").into_iter().cloned().collect())),
        }
    }
}

fn text<'a>(fields: &'a Fields, name: &str) -> &'a str {
    match fields.get(name) {
        Some(Value::Text(text)) => text,
        _ => "",
    }
}

fn list<'a>(fields: &'a Fields, name: &str) -> Vec<&'a Fields> {
    let Some(Value::List(items)) = fields.get(name) else { return Vec::new() };
    items.iter().filter_map(|item| if let Value::Map(fields) = item { Some(fields) } else { None }).collect()
}

fn flagged(argument: &Fields, flag: &str) -> bool {
    matches!(argument.get("flags"), Some(Value::Set(flags)) if flags.contains(&Value::Text(flag.into())))
}

/// Appends an argument. Chance decides whether it is left out or repeated, and what it contains.
fn argument(dice: &mut Dice, argument_: &Fields, chosen: bool, choose: Choose<'_>, out: &mut Vec<String>) {
    if flagged(argument_, "optional") && !chosen && dice.percent(60) {
        return;
    }
    let times = if flagged(argument_, "multiple") { dice.of(&[1, 1, 2, 3]) } else { 1 };
    for time in 0..times {
        if argument_.contains_key("token") && (time == 0 || flagged(argument_, "multiple_token")) {
            out.push(text(argument_, "token").into());
        }
        value(dice, argument_, choose, out);
    }
}

fn value(dice: &mut Dice, argument_: &Fields, choose: Choose<'_>, out: &mut Vec<String>) {
    let name = text(argument_, "name");
    if let Some(word) = choose(dice, text(argument_, "type"), name) {
        return out.push(word);
    }
    let word = match text(argument_, "type") {
        "key" => dice.of(&KEYS),
        // No key may expire during a comparison.
        "integer" if ["seconds", "milliseconds"].contains(&name) => {
            dice.of(&["100000", "200000", "0", "-1", "x"])
        }
        "integer" if dice.percent(30) => dice.of(&[
            "5",
            "7",
            "10",
            "100",
            "-100",
            "2147483648",
            "9223372036854775807",
            "x",
            "",
            "1.5",
            "01",
        ]),
        "integer" => dice.of(&["0", "1", "2", "3", "4", "-1", "-2"]),
        "double" => dice.of(&[
            "0", "1", "1.5", "-2", "inf", "-inf", "(1", "nan", "x", "1e3", "3.14", "1e400", " 1", ".5", "5.",
            "+1",
        ]),
        "pattern" => dice.of(&["*", "k*", "[a-c]*", "?", "nosuch"]),
        "unix-time" => dice.of(&["33177117420", "33177117420000", "1", "0", "-5"]),
        "string" if ["min", "max"].contains(&name) => {
            dice.of(&["-", "+", "[a", "(b", "[c", "-inf", "+inf", "(1", "2", "0"])
        }
        "string" => dice.of(&[
            "a",
            "b",
            "c",
            "ab",
            "",
            "1",
            "2",
            "-3",
            "10",
            "3.5",
            "x y",
            "foo",
            "hello world",
            "inf",
            "9223372036854775807",
        ]),
        "oneof" => {
            let inner = list(argument_, "arguments");
            let one = inner[dice.below(inner.len())];
            return argument(dice, one, true, choose, out);
        }
        "block" => {
            return list(argument_, "arguments")
                .into_iter()
                .for_each(|inner| argument(dice, inner, false, choose, out));
        }
        _ => return,
    };
    out.push(word.into());
}

/// Returns a random request for a command.
pub fn request(dice: &mut Dice, name: &str, arguments: &[Fields], choose: Choose<'_>) -> Vec<String> {
    let mut words: Vec<String> = name.split('|').map(String::from).collect();
    let mut count_at = None;
    for a in arguments {
        if text(a, "name") == "numkeys" {
            count_at = Some(words.len());
        }
        argument(dice, a, false, choose, &mut words);
    }
    // The number of keys is correct in most requests.
    if let Some(at) = count_at.filter(|at| *at < words.len() && dice.percent(90)) {
        let keys = words[at + 1..].iter().take_while(|word| KEYS.contains(&word.as_str())).count();
        words[at] = keys.to_string();
    }
    match dice.below(100) {
        0..4 if words.len() > 1 => drop(words.pop()),
        4..7 => words.push(dice.of(&["a", "1", ""]).into()),
        _ => {}
    }
    words
}
