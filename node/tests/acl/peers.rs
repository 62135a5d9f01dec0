//! Lets a real server write an `aclfile`, and compares what it and a node allow with that file.

use std::ffi::OsString;
use std::process::Command;

use slotproof_node::commands;

use crate::seed::seed_or;
use crate::support::folder::Folder;
use crate::support::{Dice, TestClient, TestServer, Value};

const RANDOM_USERS: usize = 12;

#[test]
#[ignore = "needs redis-server"]
fn rights_are_those_of_redis_7() {
    compare("redis-server".into(), &[]);
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8"]
fn rights_are_those_of_redis_8() {
    compare(std::env::var_os("SLOTPROOF_REDIS8").expect("SLOTPROOF_REDIS8 names Redis 8.8"), &[]);
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn rights_are_those_of_valkey() {
    let with_databases = ["+@all ~* &* db=0", "+@all ~* &* db=1", "+@all ~* &* resetdbs"];
    compare(std::env::var_os("SLOTPROOF_VALKEY").expect("SLOTPROOF_VALKEY names Valkey"), &with_databases);
}

fn names(client: &mut TestClient, request: &[&[u8]]) -> Vec<String> {
    client.send(request);
    let Value::List(items) = client.value() else { panic!("a list") };
    items.into_iter().map(|item| if let Value::Text(name) = item { name } else { panic!("a name") }).collect()
}

fn compare(program: OsString, further_users: &[&str]) {
    let folder = Folder::empty();
    folder.write("users.acl", "");
    let (mut command, port) = folder.command(Command::new(program));
    command.args(["--aclfile", "users.acl"]);
    let peer = TestServer::spawn(command, port);
    let mut theirs = peer.client();
    let known = names(&mut theirs, &[b"COMMAND", b"LIST"]);
    let categories: Vec<String> =
        names(&mut theirs, &[b"ACL", b"CAT"]).iter().map(|it| format!("@{it}")).collect();

    let mut users: Vec<String> = further_users.iter().map(ToString::to_string).collect();
    users.extend(["+@all", "+@all %R~*", "+@all %W~*", "+@all ~1 &1"].map(String::from));
    // These two users name every command of the peer.
    users.push(known.iter().map(|name| format!("+{name} ")).collect::<String>() + "~* &*");
    users.push(known.iter().fold("+@all ~* &*".to_owned(), |rules, name| rules + " -" + name));
    users.extend(categories.iter().flat_map(|it| [format!("~* &* +{it}"), format!("~* &* +@all -{it}")]));
    let mut dice = Dice(seed_or(33));
    for _ in 0..RANDOM_USERS {
        let rules = (0..20).map(|_| {
            let names = if dice.percent(30) { &categories } else { &known };
            format!(" {}{}", dice.of(&['+', '-']), names[dice.below(names.len())])
        });
        users.push(format!("~* &*{}", rules.collect::<String>()));
    }
    for (number, rules) in users.iter().enumerate() {
        assert_eq!(theirs.run(&format!("ACL SETUSER u{number} {rules}")), "+OK", "{rules}");
    }
    assert_eq!(theirs.run("ACL SAVE"), "+OK");

    let node = folder.start("--aclfile users.acl");
    let mut ours = node.client();
    let all = commands::all().into_iter().flat_map(|it| std::iter::once(it).chain(it.subs.values()));
    let shared = all.filter(|it| it.subs.is_empty() && known.iter().any(|name| name == it.full_name));
    let mut wrong = Vec::new();
    for command in shared {
        let request = request_of(command);
        let dry_runs: String = (0..users.len()).map(|n| format!("ACL DRYRUN u{n} {request}\r\n")).collect();
        ours.send_raw(dry_runs.as_bytes());
        theirs.send_raw(dry_runs.as_bytes());
        for rules in &users {
            let (mine, peers) = (ours.reply(), theirs.reply());
            // docs/server/users.md lists these cases, in which a node allows less.
            let is_stricter = match command.full_name {
                "wait" => rules.contains("@blocking"),
                "hgetex" => rules.contains("%R~"),
                "copy" | "move" | "swapdb" => further_users.contains(&rules.as_str()),
                _ => false,
            };
            let may_differ = is_stricter && mine != "+OK";
            if (mine == "+OK") != (peers == "+OK") && !may_differ {
                wrong.push(format!("{request} with {rules:.80}: {mine}, but {peers}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}

/// Returns a request in which every key, channel, count and database is `1`.
fn request_of(command: &commands::Command) -> String {
    let mut words: Vec<&str> = command.full_name.split('|').collect();
    match command.full_name {
        "xread" => words.extend(["STREAMS", "1", "1"]),
        "xreadgroup" => words.extend(["GROUP", "1", "1", "STREAMS", "1", "1"]),
        "sort" => words.extend(["1", "STORE", "1"]),
        "pfmerge" | "command|getkeys" | "command|getkeysandflags" => words.extend(["1", "1"]),
        "msetex" => words.extend(["1", "1", "1"]),
        _ => words.resize(words.len().max(command.spec.arity.unsigned_abs() as usize), "1"),
    }
    words.join(" ")
}
