//! Compares COMMAND INFO and COMMAND DOCS with the installed redis-server. Both must agree on every
//! command of the node, except for descriptions in prose.

use crate::corrections::LaterServers;
use crate::support::{TestClient, TestServer, Value};

/// Fields with prose. Slotproof has its own summaries.
const SENTENCES: [&str; 5] = ["summary", "complexity", "history", "replaced_by", "notes"];

/// Commands that Redis 7.0 does not have.
const NEWER: [&str; 9] = [
    "client|setinfo",
    "client|no-touch",
    "cluster|cancelslotmigrations",
    "cluster|files",
    "cluster|getslotmigrations",
    "cluster|migrateslots",
    "cluster|setslotsrange",
    "cluster|syncslots",
    "waitaof",
];

/// The items of COMMAND INFO that come from later servers: arity, flags, tips and keys.
const CORRECTED: [(usize, &str); 4] = [
    (1, "zrank zrevrank command|getkeys command|getkeysandflags"),
    (2, "blmove blpop brpop brpoplpush bzpopmax bzpopmin wait"),
    (
        7,
        "acl|deluser acl|save acl|setuser client|setname config|resetstat config|rewrite latency|reset \
         msetnx randomkey scan",
    ),
    (8, "sinterstore"),
];

#[test]
#[ignore = "needs redis-server, Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn commands_are_described_as_redis_describes_them() {
    let options = ["--enable-debug-command", "yes"];
    let (ours, theirs) = (TestServer::start(&options), TestServer::start_redis(&options));
    let (mut ours, mut theirs) = (ours.client(), theirs.client());
    for client in [&mut ours, &mut theirs] {
        client.run("HELLO 3");
    }
    let Value::List(names) = ask(&mut ours, "COMMAND LIST") else { panic!("a list") };
    assert!(names.len() > 200);
    let mut later = LaterServers::start("");
    let mut wrong = Vec::new();
    for name in &names {
        let Value::Text(name) = name else { panic!("a name: {name:?}") };
        if NEWER.contains(&name.as_str()) || crate::current_data::is_new_command(name) {
            continue;
        }
        for what in ["INFO", "DOCS"] {
            let request = format!("COMMAND {what} {name}");
            let (mine, mut redis) = (facts(ask(&mut ours, &request)), facts(ask(&mut theirs, &request)));
            let corrected = CORRECTED.iter().find(|(_, names)| names.split(' ').any(|it| it == name));
            if let Some(&(at, _)) = corrected.filter(|_| what == "INFO") {
                let agreed = later.agreed(|client| item(&mut facts(ask(client, &request)), at).clone());
                *item(&mut redis, at) = agreed.unwrap_or_else(|| panic!("later servers differ in {name}"));
            }
            if mine != redis {
                wrong.push(format!("{request}\n  {mine:?}\n  {redis:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}

/// Returns an item of the reply to COMMAND INFO for one command.
fn item(reply: &mut Value, at: usize) -> &mut Value {
    let Value::List(all) = reply else { panic!("a list") };
    let Value::List(items) = &mut all[0] else { panic!("a command") };
    &mut items[at]
}

fn ask(client: &mut TestClient, request: &str) -> Value {
    let words: Vec<&[u8]> = request.split(' ').map(str::as_bytes).collect();
    client.send(&words);
    client.value()
}

/// Returns a description without prose, and without subcommands, which are compared separately.
fn facts(value: Value) -> Value {
    match value {
        Value::Map(entries) => {
            let kept = entries
                .into_iter()
                .filter(|(key, _)| !SENTENCES.contains(&key.as_str()) && key != "subcommands");
            Value::Map(kept.map(|(key, value)| (key, facts(value))).collect())
        }
        Value::List(mut items) => {
            // In COMMAND INFO, the tenth item has the subcommands.
            if items.len() == 10 && matches!(items[0], Value::Text(_)) {
                items.pop();
            }
            Value::List(items.into_iter().map(facts).collect())
        }
        Value::Set(items) => Value::Set(items.into_iter().map(facts).collect()),
        other => other,
    }
}
