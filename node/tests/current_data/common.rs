//! What Redis 8.8 and Valkey 9.1 both have, a node has too, or the manual gives the reason.

use std::collections::BTreeSet;

use super::{REDIS, VALKEY, start_peer};
use crate::replication::{QUICK, follow};
use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, Value, field, free_port, info, wait_for};

/// Requests that all three servers answer alike. They show each option that a node's COMMAND DOCS lacks.
const REQUESTS: &str = "ZADD z 1.5 a 2 b; ZRANK z a WITHSCORE; ZREVRANK z a WITHSCORE; ZRANK z c WITHSCORE; ZRANK no a WITHSCORE
    HSET h a 1 b 2; HSCAN h 0 NOVALUES; HSCAN h 0 NOVALUES MATCH b; HSCAN h 0 MATCH NOVALUES; SET k a; SET k b IFEQ a
    BITOP AND k k k; BITOP OR k k k; BITOP XOR k k k; BITOP NOT k k; INCRBYFLOAT f 0x1.8p1
    XREAD STREAMS s +; XADD s 1-0 a 1; XADD s 2-0 a 2; XREAD COUNT 5 STREAMS s +; XDEL s 1-0 2-0; XREAD STREAMS s +
    CLIENT KILL MAXAGE 10000 SKIPME NO; CLIENT KILL MAXAGE 9223372036854775807 SKIPME YES; CLIENT KILL MAXAGE 0
    CLIENT KILL MAXAGE x; CLUSTER SLOT-STATS SLOTSRANGE 7628 7630; CLUSTER SLOT-STATS SLOTSRANGE 2 1
    CLUSTER SLOT-STATS SLOTSRANGE 0 16384; CLUSTER SLOT-STATS SLOTSRANGE 0; CLUSTER SLOT-STATS ORDERBY cpu-usec
    CLUSTER SLOT-STATS ORDERBY key-count LIMIT 7; CLUSTER SLOT-STATS ORDERBY key-count ASC LIMIT 2
    CLUSTER SLOT-STATS ORDERBY key-count LIMIT 0; CLUSTER SLOT-STATS ORDERBY key-count ASC DESC; FLUSHALL";

fn requests() -> impl Iterator<Item = &'static str> {
    REQUESTS.split([';', '\n']).map(str::trim)
}

/// The variables that name the peers. `None` stands for Slotproof.
const KINDS: [Option<&str>; 3] = [None, Some(REDIS), Some(VALKEY)];

fn start(kind: Option<&str>, options: &str) -> (TestServer, Folder) {
    let folder = Folder::empty();
    let server = match kind {
        Some(peer) => start_peer(peer, &folder, &format!("{options} --cluster-port {}", free_port())),
        None => folder.start(&format!("{options} {}", QUICK.join(" "))),
    };
    (server, folder)
}

/// Starts a cluster of one node for each kind.
fn clusters() -> [(TestServer, Folder); 3] {
    let nodes = KINDS.map(|kind| start(kind, "--cluster-enabled yes"));
    nodes.iter().for_each(|(node, _)| assert_eq!(node.client().run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK"));
    for mut client in nodes.iter().map(|(node, _)| node.client()) {
        wait_for("the node serves", || client.run("GET k") == "(nil)");
    }
    nodes
}

/// A command in upper case with one of its options, or a field of INFO. The option may be empty.
type Feature = (String, String);

/// Adds what a part of COMMAND DOCS describes.
fn add_documented(command: &str, docs: &Value, all: &mut BTreeSet<Feature>) {
    let Value::Map(docs) = docs else { panic!("a map: {docs:?}") };
    all.insert((command.to_owned(), String::new()));
    for (name, value) in docs {
        match (name.as_str(), value) {
            ("token", Value::Text(token)) => all.extend([(command.to_owned(), token.to_uppercase())]),
            ("arguments", Value::List(list)) => list.iter().for_each(|it| add_documented(command, it, all)),
            ("subcommands", commands) => add_commands(commands, all),
            _ => {}
        }
    }
}

fn add_commands(commands: &Value, all: &mut BTreeSet<Feature>) {
    let Value::Map(commands) = commands else { panic!("a map: {commands:?}") };
    for (name, docs) in commands {
        add_documented(&name.to_uppercase().replace('|', " "), docs, all);
    }
}

/// Returns the features of a master with an append-only file, of its replica, and of a cluster node.
fn features(kind: Option<&str>) -> BTreeSet<Feature> {
    let servers = ["--appendonly yes", "", "--cluster-enabled yes"].map(|options| start(kind, options));
    follow(&mut servers[1].0.client(), &servers[0].0);
    let mut all = BTreeSet::new();
    for mut client in servers.iter().map(|(server, _)| server.client()) {
        client.send(&[b"INFO", b"everything"]);
        let text = String::from_utf8(client.bulk().expect("INFO")).expect("text");
        // These lines depend on the requests so far.
        let is_fixed = |line: &&str| {
            !["cmdstat_", "errorstat_", "latency_percentiles_"].iter().any(|it| line.starts_with(it))
        };
        let fields = text.lines().filter(is_fixed).filter_map(|line| line.split_once(':'));
        all.extend(fields.map(|(name, _)| (name.to_owned(), String::new())));
        client.run("HELLO 3");
        client.send(&[b"COMMAND", b"DOCS"]);
        add_commands(&client.value(), &mut all);
    }
    all
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn the_manual_lists_exactly_what_is_missing() {
    let [ours, redis, valkey] = KINDS.map(features);
    let common = &redis & &valkey;
    assert!(common.len() > 900, "{}", common.len());
    let is_shown = |(command, option): &Feature| {
        let mut rests = requests().filter_map(|request| request.strip_prefix(&format!("{command} ")));
        rests.any(|rest| rest.split(' ').any(|word| word == option))
    };
    let mut missing: Vec<&Feature> = common.difference(&ours).filter(|it| !is_shown(it)).collect();
    let manual =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/server/compatibility.md"));
    let manual = manual.expect("the manual");
    let table = manual
        .lines()
        .skip_while(|line| *line != "| missing | reason |")
        .map_while(|line| line.split('|').nth(1));
    for listed in table.flat_map(|cell| cell.split('`').skip(1).step_by(2)) {
        let before = missing.len();
        missing.retain(|(name, _)| {
            listed.strip_suffix('*').map_or(name != listed, |start| !name.starts_with(start))
        });
        assert!(missing.len() < before, "docs/server/compatibility.md lists {listed}, which is not missing");
    }
    assert!(missing.is_empty(), "docs/server/compatibility.md gives no reason for {missing:?}");
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn replies_and_loads_of_slots_are_those_of_both_servers() {
    let nodes = clusters();
    let mut clients = nodes.each_ref().map(|(node, _)| node.client());
    for hello in ["HELLO 2", "HELLO 3"] {
        clients.iter_mut().for_each(|client| drop(client.run(hello)));
        for request in requests() {
            let [ours, redis, valkey] = clients.each_mut().map(|client| client.run(request));
            assert_eq!([&ours, &ours], [&redis, &valkey], "{request}");
        }
    }
    let [ours, redis, valkey] = clients.each_mut().map(|client| {
        let on = ["yes", "cpu net"]
            .map(|it| client.run_args(&[b"CONFIG", b"SET", b"cluster-slot-stats-enabled", it.as_bytes()]));
        assert!(on.contains(&"+OK".to_owned()), "{on:?}");
        ["SETRANGE k 100000 v", "GET k", "CONFIG RESETSTAT", "DEL k"].map(|request| {
            client.run(request);
            let stats = client.run("CLUSTER SLOT-STATS ORDERBY network-bytes-in LIMIT 1");
            stats.split_once("network-bytes-in").expect(&stats).1.to_owned()
        })
    });
    assert_eq!([&ours, &ours], [&redis, &valkey]);

    let client = &mut clients[0];
    // A script counts once. Both peers count no bytes for this one.
    client.run("EVAL redis.call('del','k') 1 k");
    let stats = client.run("CLUSTER SLOT-STATS ORDERBY cpu-usec LIMIT 1");
    assert!(stats.ends_with(r#"-in": :76, "network-bytes-out": :7}]]"#), "{stats}");
    assert_eq!(client.run("MODULE LIST"), "[]");
    let mut reader = nodes[0].0.client();
    reader.send_raw(b"XREAD BLOCK 0 STREAMS s +\r\n");
    wait_for("the reader waits", || info(client, "blocked_clients") == 1);
    client.run("XADD s 1-1 a b");
    assert_eq!(reader.reply(), r#"[["s", [["1-1", ["a", "b"]]]]]"#);
    wait_for("the reader is a second old", || client.run("CLIENT KILL MAXAGE 1") == ":1");
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn counters_of_info_are_those_of_both_servers() {
    for kind in KINDS {
        let (server, _folder) = start(kind, "");
        let mut client = server.client();
        client.run("XGROUP CREATE s g 0 MKSTREAM");
        client.run("ACL SETUSER u on nopass +get +publish");
        (0..503).for_each(|n| drop(client.run(&format!("EVAL return({n}) 0"))));
        let others = "SUBSCRIBE a b; WATCH a b; WATCH b c; BLPOP a b 0; BZPOPMIN a 0; XREADGROUP GROUP g c BLOCK 0 STREAMS s >; \
                      AUTH no x\nAUTH u x\nTIME\nTIME\nGET a\nGET a\nGET a\nPUBLISH a b";
        let open = |requests: &str| {
            let mut other = server.client();
            other.send_raw(format!("{requests}\n").as_bytes());
            other
        };
        let _others: Vec<TestClient> = others.split("; ").map(open).collect();
        let expected = "blocked_clients:3 pubsub_clients:1 watching_clients:2 total_watched_keys:3 total_blocking_keys:3 \
                        total_blocking_keys_on_nokey:1 evicted_scripts:3 acl_access_denied_channel:1 \
                        acl_access_denied_auth:1 acl_access_denied_cmd:2 acl_access_denied_key:3";
        for (name, value) in expected.split(' ').filter_map(|it| it.split_once(':')) {
            wait_for(&format!("{kind:?} has {name}:{value}"), || field(&mut client, "INFO", name) == value);
        }
        assert!(
            client.run("INFO").contains(&format!("listener0:name=tcp,bind=127.0.0.1,port={}", server.port))
        );
    }
}
