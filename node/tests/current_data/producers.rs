//! The idempotent producers of streams: a repeated XADD adds no second entry, wherever the stream has been.

use super::{REDIS, VALKEY, dump, start_peer};
use crate::aof::rewritten;
use crate::replication::{follow, start};
use crate::support::folder::Folder;
use crate::support::{TestClient, play, wait_for};

const MESSAGES: [&str; 4] = [
    "XADD x IDMP p 1 * f v",
    "XADD x IDMP q 1 * f v",
    "XADD x IDMPAUTO p * a 1 b 2",
    "XADD x MAXLEN 9 IDMP p 2 * f v",
];

/// Sends the messages, and returns their ids with the length of the stream.
fn send(client: &mut TestClient) -> Vec<String> {
    let replies = Vec::from_iter(MESSAGES.iter().chain(&["XLEN x"]).map(|request| client.run(request)));
    assert!(replies.iter().all(|reply| !reply.starts_with('-')), "{replies:?}");
    replies
}

/// Creates the stream, with a window that outlasts any test.
fn create(client: &mut TestClient) {
    client.run("XADD x 1-1 f v");
    assert_eq!(client.run("XCFGSET x IDMP-DURATION 86400"), "+OK");
}

/// Waits until the replica has all writes, and makes it a master.
fn promote(master: &mut TestClient, replica: &mut TestClient) {
    master.run("INCR marker");
    assert_eq!(master.run("WAIT 1 0"), ":1");
    assert_eq!(replica.run("REPLICAOF NO ONE"), "+OK");
}

const ERRORS: &str = "XCFGSET x IDMP-MAXSIZE 5 -> -ERR no such key
XADD x IDMP p 1 5-1 f v -> -ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs
XADD x IDMP p 1 5-* f v -> -ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs
XADD x IDMP p 1 IDMPAUTO p * f v -> -ERR syntax error, IDMP/IDMPAUTO specified multiple times
XADD x 1-1 f v -> \"1-1\"
XCFGSET x -> -ERR At least one parameter must be specified
XCFGSET x IDMP-MAXSIZE -> -ERR syntax error
XCFGSET x IDMP-MAXSIZE 1 IDMP-MAXSIZE 1 -> -ERR IDMP-MAXSIZE specified multiple times
XCFGSET x IDMP-MAXSIZE 10001 -> -ERR IDMP-MAXSIZE must be between 1 and 10000 entries
XCFGSET x IDMP-DURATION 0 -> -ERR IDMP-DURATION must be between 1 and 86400 seconds";

#[test]
fn a_stream_remembers_the_last_messages_of_each_producer() {
    let server = start(&["--stream-idmp-maxsize", "2"]);
    play(&server, ERRORS);
    let mut client = server.client();
    let mut add = |option: &str, fields: &str| client.run(&format!("XADD x {option} * {fields}"));
    let [first, second, third] = ["IDMP p 1", "IDMP p 2", "IDMP p 3"].map(|option| add(option, "f v"));
    assert_eq!([add("IDMP p 2", "other fields"), add("IDMP p 3", "f v")], [second, third]);
    assert_ne!(add("IDMP p 1", "f v"), first);
    let named = add("IDMPAUTO q", "a 1 b 2");
    assert_eq!(add("IDMPAUTO q", "b 2 a 1"), named);
    assert_ne!(add("IDMPAUTO q", "a 2 b 1"), named);
    assert_eq!(client.run("XCFGSET x IDMP-MAXSIZE 3"), "+OK");
    assert_ne!(client.run("XADD x IDMPAUTO q * a 1 b 2"), named);
}

#[test]
fn a_stream_whose_messages_have_expired_has_the_form_of_redis_7_again() {
    let server = start(&[]);
    let mut client = server.client();
    let version = |client: &mut TestClient| dump(client, "x").iter().rev().nth(9).copied();
    let first = client.run("XADD x IDMP p 1 * f v");
    assert_eq!(version(&mut client), Some(13));
    assert_eq!(client.run("XCFGSET x IDMP-DURATION 1"), "+OK");
    let second = client.run("XADD x IDMP p 1 * f v");
    assert_ne!(first, second);
    wait_for("the message has expired", || client.run("XADD x IDMP p 1 * f v") != second);
    assert_eq!(client.run("XCFGSET x IDMP-DURATION 100"), "+OK");
    wait_for("the stream is plain", || version(&mut client) == Some(10));
}

#[test]
fn producers_survive_each_kind_of_copy() {
    for options in ["", "--aof-use-rdb-preamble no", "--appendonly no"] {
        let (folder, early) = (Folder::empty(), start(&[]));
        let master = folder.start(&format!("--repl-diskless-sync-delay 0 {options}"));
        let (mut client, mut replica) = (master.client(), early.client());
        follow(&mut replica, &master);
        create(&mut client);
        let ids = send(&mut client);
        assert_eq!(ids[4], ":5");
        promote(&mut client, &mut replica);
        assert_eq!(send(&mut replica), ids, "from the replication stream");

        let late = start(&[]);
        let mut replica = late.client();
        follow(&mut replica, &master);
        promote(&mut client, &mut replica);
        assert_eq!(send(&mut replica), ids, "from a dump");
        assert_eq!(replica.run("COPY x y"), ":1");
        assert_eq!(replica.run("RENAME y x"), "+OK");
        assert_eq!(replica.run("DEBUG RELOAD"), "+OK");
        assert_eq!(send(&mut replica), ids, "after COPY and RENAME");

        if options != "--appendonly no" {
            client.run("BGREWRITEAOF");
            rewritten(&mut client);
        }
        assert_eq!(client.run("SAVE"), "+OK");
        drop(master);
        assert_eq!(send(&mut folder.start(options).client()), ids, "from the files, with {options:?}");
    }
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8"]
fn producers_go_from_redis_to_a_node_and_back() {
    let folder = Folder::empty();
    let servers = [start_peer(REDIS, &folder, ""), start(&[])];
    play(&servers[0], ERRORS);
    for (from, to) in [(0, 1), (1, 0)] {
        let (mut master, mut other) = (servers[from].client(), servers[to].client());
        // A node adds no message while Redis is its replica.
        for way in ["stream", "dump", "payload"].into_iter().skip(from) {
            for client in [&mut master, &mut other] {
                assert_eq!(client.run("FLUSHALL"), "+OK");
            }
            if way == "stream" {
                follow(&mut other, &servers[from]);
            }
            create(&mut master);
            let ids = send(&mut master);
            assert_eq!(send(&mut master), ids);
            if way == "dump" {
                follow(&mut other, &servers[from]);
            }
            match way {
                "payload" => {
                    assert_eq!(other.run_args(&[b"RESTORE", b"x", b"0", &dump(&mut master, "x")]), "+OK");
                }
                _ => promote(&mut master, &mut other),
            }
            assert_eq!(send(&mut other), ids, "by a {way}, from server {from}");
        }
    }
}

/// Valkey would discard the entry with its message, and confirm it.
#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn a_master_takes_no_message_that_its_replica_would_discard() {
    let folder = Folder::empty();
    let (master, valkey) = (start(&[]), start_peer(VALKEY, &folder, ""));
    let mut client = master.client();
    client.run("XADD x 1-1 f v");
    follow(&mut valkey.client(), &master);
    for request in [MESSAGES[0], "XCFGSET x IDMP-MAXSIZE 7"] {
        assert!(client.run(request).ends_with("need all replicas of this master to run Slotproof"));
    }
    assert_eq!(client.run("XLEN x"), ":1");

    let source = start(&[]);
    create(&mut source.client());
    let restored = client.run_args(&[b"RESTORE", b"y", b"0", &dump(&mut source.client(), "x")]);
    assert!(restored.ends_with("need all replicas of this master to run Slotproof"), "{restored}");
}

/// The backlog of a promoted replica has the requests of its former master.
#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8"]
fn another_server_takes_a_dump_in_place_of_messages_that_it_has_missed() {
    let folder = Folder::empty();
    let (master, successor, other) = (start(&[]), start(&[]), start_peer(REDIS, &folder, ""));
    let (mut client, mut second, mut third) = (master.client(), successor.client(), other.client());
    follow(&mut second, &master);
    follow(&mut third, &master);
    // Nothing listens at this port, and the replica keeps its place in the stream.
    assert_eq!(third.run("REPLICAOF 127.0.0.1 1"), "+OK");
    wait_for("it has left", || client.run("INFO replication").contains("connected_slaves:1"));
    create(&mut client);
    let ids = send(&mut client);
    promote(&mut client, &mut second);
    follow(&mut third, &successor);
    assert!(second.run("INFO stats").contains("sync_full:1"));
    promote(&mut second, &mut third);
    assert_eq!(send(&mut third), ids);
}
