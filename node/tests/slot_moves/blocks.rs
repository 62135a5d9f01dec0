//! Small keys travel in blocks, and whoever cannot read those gets the requests of Redis.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::stage::{A, JOB, KEYS, Node, content, fill, pair};
use crate::support::field;

/// The number of keys of [`fill_more`] in the slot.
const ALL: usize = KEYS.len() + 3003;

/// Adds keys for several blocks, and some that fit into none.
fn fill_more(node: &Node) {
    fill(node);
    node.ok(&(0..3000).fold("MSET".to_owned(), |request, n| request + &format!(" {{a}}{n} {n:-<50}")));
    node.run("SETRANGE {a}wide 70000 end");
    node.run(&format!("RPUSH {{a}}row {}", "x".repeat(70_000)));
    node.run("HSET {a}fields f v g w");
    node.run("HPEXPIREAT {a}fields 9999999999999 FIELDS 1 f");
}

fn has_all(node: &Node, before: &[String]) {
    node.has_in_slot(ALL);
    node.shows("CLUSTER INFO", "cluster_state:ok");
    node.shows("DBSIZE", &format!(":{ALL}"));
    assert_eq!(content(node), before);
    let mut client = node.client();
    client.run("READONLY");
    let reads = ["STRLEN {a}2999", "STRLEN {a}wide", "LLEN {a}row", "HPEXPIRETIME {a}fields FIELDS 2 f g"];
    assert_eq!(reads.map(|it| client.run(it)), [":50", ":70003", ":1", "[:9999999999999, :-1]"]);
}

/// Returns how often a node has run MSET, SET and RESTORE.
fn calls(node: &Node) -> [usize; 3] {
    let info = node.run("INFO commandstats");
    ["mset", "set", "restore"].map(|name| {
        let rest = info.split_once(&format!("cmdstat_{name}:calls=")).map_or("0", |(_, rest)| rest);
        rest.split(',').next().unwrap().parse().unwrap()
    })
}

/// Moves the keys of [`fill_more`] to a target with a replica, and checks that both have them.
fn hand_over(source: &Node, target: &Node, replica: &Node) -> Vec<String> {
    fill_more(source);
    let before = content(source);
    source.migrate(target);
    source.succeeds("handover");
    [target, replica].into_iter().for_each(|node| has_all(node, &before));
    before
}

/// Asks a node for its stream without any capability. Returns the connection, and the first line of the reply.
fn plain_reader(node: &Node, (id, offset): &(String, String)) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(("127.0.0.1", node.server.port)).unwrap();
    write!(stream, "PSYNC {id} {}\r\n", offset.parse::<u64>().unwrap() + 1).unwrap();
    // What follows the line stays in the socket.
    let bytes = std::io::BufReader::with_capacity(1, &stream).bytes().map(Result::unwrap);
    let line = bytes.take_while(|byte| *byte != b'\n').map(char::from).collect();
    (stream, line)
}

fn position(node: &Node) -> (String, String) {
    ["master_replid", "master_repl_offset"]
        .map(|name| field(&mut node.client(), "INFO replication", name))
        .into()
}

#[test]
fn the_replica_gets_the_blocks_and_the_append_only_files_do_not() {
    let (source, mut target) = pair(Node::start(""), Node::start("--appendonly yes"));
    let replica = Node::start("--appendonly yes");
    replica.follow(&target, &source);
    let earlier = position(&target);
    let before = hand_over(&source, &target, &replica);
    // Three blocks, and one request for each key that is too large.
    assert_eq!([calls(&target), calls(&replica)], [[1, 0, 4]; 2]);
    for node in [&target, &replica] {
        assert!(plain_reader(node, &earlier).1.starts_with("+FULLRESYNC"));
        assert!(plain_reader(node, &position(node)).1.starts_with("+CONTINUE"));
        for file in std::fs::read_dir(node.dir.path().join("appendonlydir")).unwrap() {
            let bytes = std::fs::read(file.unwrap().path()).unwrap_or_default();
            assert_eq!(memchr::memmem::find(&bytes, b"BLOCK"), None);
        }
    }
    [&source, &target].into_iter().for_each(Node::has_settled);
    drop(replica);
    target.restart();
    has_all(&target, &before);
}

#[test]
fn no_replica_gets_a_block_while_any_reader_of_the_stream_cannot_read_it() {
    for is_behind_replica in [false, true] {
        let (source, target) = pair(Node::start(""), Node::start(""));
        let replica = Node::start("");
        replica.follow(&target, &source);
        let node = if is_behind_replica { &replica } else { &target };
        let (mut reader, answer) = plain_reader(node, &position(node));
        assert!(answer.starts_with("+CONTINUE"), "{answer}");
        std::thread::spawn(move || std::io::copy(&mut reader, &mut std::io::sink()));
        // The replica tells its master of the reader with its next acknowledgement.
        let mut client = target.client();
        assert_eq!(
            [client.run("SET {06S} 1"), client.run("DEL {06S}"), client.run("WAIT 1 0")],
            ["+OK", ":1", ":1"]
        );
        hand_over(&source, &target, &replica);
        assert_eq!((calls(&target), calls(&replica)[1] > 3000), ([1, 1, 4], true));
        assert_eq!(field(&mut node.client(), "INFO stats", "sync_partial_ok"), "1");
        node.shows(
            "INFO replication",
            if is_behind_replica { "connected_slaves:1" } else { "connected_slaves:2" },
        );
    }
}

#[test]
fn a_large_stream_arrives_in_blocks_of_entries() {
    let (source, mut target) = pair(Node::start(""), Node::start(""));
    let mut replica = Node::start("--appendonly yes --appendfsync always");
    replica.follow(&target, &source);
    // The entry in the middle is too large for a block.
    let script =
        "for n = 1, 6000 do redis.call('XADD', KEYS[1], n, 'f', ('v'):rep(n == 3000 and 70000 or 200)) end";
    source.client().run_args(&[b"EVAL", script.as_bytes(), b"1", b"{a}x"]);
    for request in
        ["XGROUP CREATE {a}x g 0", "XREADGROUP GROUP g c COUNT 3 STREAMS {a}x >", "XDEL {a}x 1 2 500 6000"]
    {
        assert!(!source.run(request).starts_with('-'), "{request}");
    }
    let stream = |node: &Node| {
        let mut client = node.client();
        client.run("READONLY");
        let counters =
            client.run("XINFO STREAM {a}x").split_once("last-generated-id").map(|(_, rest)| rest.to_owned());
        (["XLEN {a}x", "XRANGE {a}x - +", "XPENDING {a}x g"].map(|it| client.run(it)), counters)
    };
    let before = stream(&source);
    source.migrate(&target);
    target.succeeds("handover");
    assert!(stream(&target) == before && calls(&target)[2] > 100);
    [&source, &target, &replica].into_iter().for_each(Node::has_settled);
    // Its append-only file has XADD for each entry.
    target.kill();
    replica.restart();
    replica.shows("CLUSTER FAILOVER TAKEOVER", "+OK");
    replica.shows("XLEN {a}x", ":5996");
    assert!(stream(&replica) == before);
}

#[test]
fn a_user_with_limited_rights_gets_no_offer() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    let replica = Node::start("");
    replica.follow(&target, &source);
    target.ok("ACL SETUSER mover on >secret +@all ~{a}*");
    source.ok("CONFIG SET masteruser mover masterauth secret");
    hand_over(&source, &target, &replica);
    assert!(calls(&target)[0] > 1);
}

#[test]
fn a_block_brings_no_key_of_another_slot_and_no_client_of_a_cluster_may_send_one() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    let request = |block: &'static [u8]| [&b"RESTORE"[..], b"{a}", b"0", block, b"BLOCK"];
    assert_eq!(source.client().run_args(&request(b"\0\x01a\x01v")), "-ERR syntax error");
    let mut stream = target.played_source(&source, JOB);
    stream.send(&request(b"\0\x01a\x01v\0\x01b\x01v"));
    target.fails("Bad data format");
    assert_eq!(target.run("CLUSTER COUNTKEYSINSLOT 3300"), ":0");
    assert_eq!(target.run(&format!("CLUSTER COUNTKEYSINSLOT {A}")), ":0");
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn valkey_reads_the_append_only_file_of_an_import() {
    let (source, mut target) = pair(Node::start(""), Node::start("--appendonly yes --appendfsync always"));
    fill_more(&source);
    let before = content(&source);
    source.migrate(&target);
    target.succeeds("handover");
    target.kill();
    let mut valkey = Node::valkey("--appendonly yes");
    valkey.ok("CLUSTER ADDSLOTSRANGE 0 16383");
    valkey.kill();
    let [from, to] = [&target, &valkey].map(|node| node.dir.path().join("appendonlydir"));
    std::fs::remove_dir_all(&to).and_then(|()| std::fs::rename(from, to)).unwrap();
    valkey.restart();
    has_all(&valkey, &before);
}

#[test]
#[ignore = "long: 20 s, needs the releases"]
fn a_node_of_84a72863_takes_part_in_each_role() {
    use std::os::unix::fs::PermissionsExt;

    let tool = std::env::var("SLOTPROOF_RELEASE_84A72863").expect("the variables of scripts/build-releases");
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("node");
    std::fs::write(&program, format!("#!/bin/sh\nexec '{tool}' node \"$@\"\n")).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    for old in 0..3 {
        let [source, target, replica] = [0, 1, 2].map(|role| match role == old {
            true => Node::start_as(program.clone().into(), "--save 3600 1"),
            false => Node::start("--save 3600 1"),
        });
        let (source, target) = pair(source, target);
        replica.follow(&target, &source);
        hand_over(&source, &target, &replica);
        assert_eq!(calls(&target)[2] == 4, old == 2, "only an old replica leaves the blocks to the others");
    }
}
