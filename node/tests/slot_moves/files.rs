//! Imports and deleted slots in RDB files, append-only files and full copies.

use super::stage::{JOB, KEYS, Node, content, fill, pair, say};
use crate::support::TestServer;

/// Restarts a target in the middle of an import. `save` is a request that writes its files, and
/// `done` is what INFO shows afterwards.
fn restart_in_import(options: &str, save: &str, done: &str) {
    let (source, mut target) = pair(Node::start(""), Node::start(options));
    // The empty key is in slot 0.
    assert_eq!(target.client().run_args(&[b"SET", b"", b"own"]), "+OK");
    let mut stream = target.played_source(&source, JOB);
    say(&mut stream, "MSET {a}1 v {a}2 v");
    target.has_in_slot(2);
    assert!(!target.run(save).starts_with('-'));
    target.shows("INFO persistence", done);
    // The reply comes when the file has all earlier writes.
    assert_eq!(target.client().run_args(&[b"SET", b"", b"own"]), "+OK");
    for is_first in [true, false] {
        target.restart();
        target.shows("CLUSTER INFO", "cluster_state:ok");
        if is_first {
            target.fails("Process restarted");
        }
        target.has_in_slot(0);
        assert_eq!([target.run("DBSIZE"), target.run("GET {a}1")], [":1".into(), source.moved()]);
        assert!(!target.run("CLUSTER NODES").contains("-<-"), "no slot is open");
    }
}

#[test]
fn a_start_from_an_rdb_file_deletes_a_broken_import() {
    restart_in_import("", "SAVE", "rdb_changes_since_last_save:0");
}

#[test]
#[ignore = "slow"]
fn a_start_from_an_append_only_file_deletes_a_broken_import() {
    restart_in_import("--appendonly yes", "PING", "aof_enabled:1");
}

#[test]
#[ignore = "slow"]
fn a_start_from_a_rewritten_file_deletes_a_broken_import() {
    restart_in_import(
        "--appendonly yes --aof-use-rdb-preamble no",
        "BGREWRITEAOF",
        "aof_rewrite_in_progress:0",
    );
}

#[test]
fn a_full_copy_has_the_import_and_a_promotion_deletes_it() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    let mut stream = target.played_source(&source, JOB);
    say(&mut stream, "SET {a}1 v");
    target.has_in_slot(1);
    let replica = Node::start("");
    replica.follow(&target, &source);
    say(&mut stream, "SET {a}2 v");
    replica.has_in_slot(2);
    assert_eq!(replica.run("DBSIZE"), ":0");
    assert!(replica.run("CLUSTER GETSLOTMIGRATIONS").contains("occurring-on-primary"));
    replica.ok("CLUSTER FAILOVER TAKEOVER");
    replica.fails("A failover occurred during slot import");
    replica.has_in_slot(0);
}

/// Moves a slot between two nodes with append-only files.
fn moved_with_files() -> (Node, Node, Vec<String>) {
    let (source, target) = pair(Node::start("--appendonly yes"), Node::start("--appendonly yes"));
    fill(&source);
    let before = content(&source);
    source.migrate(&target);
    source.succeeds("handover");
    target.succeeds("handover");
    (source, target, before)
}

#[test]
fn both_sides_have_the_move_after_a_crash() {
    let (mut source, mut target, before) = moved_with_files();
    source.ok("SET {b}stays 2");
    for node in [&mut source, &mut target] {
        node.restart();
        node.shows("CLUSTER INFO", "cluster_state:ok");
    }
    assert_eq!([source.run("DBSIZE"), source.run("GET {a}s")], [":1".into(), target.moved()]);
    assert_eq!(content(&target), before);
}

#[test]
#[ignore = "needs redis-server"]
fn redis_loads_the_files_of_both_sides() {
    let (mut source, mut target, before) = moved_with_files();
    let mut stream = source.played_source(&target, JOB);
    say(&mut stream, "SET {a}back v");
    source.has_in_slot(1);
    source.ok("SAVE");
    drop(stream);
    source.has_in_slot(0);
    for node in [&mut source, &mut target] {
        say(&mut node.client(), "SHUTDOWN");
        node.server.child.wait().expect("ended");
    }
    let load = |node: &Node, appends: &str| {
        TestServer::start_redis(&["--dir", &node.dir.path().to_string_lossy(), "--appendonly", appends])
    };
    assert_eq!(load(&source, "no").client().run("DBSIZE"), ":2");
    assert_eq!(load(&source, "yes").client().run("KEYS *"), "[\"{b}stays\"]");
    target.server = load(&target, "yes");
    assert_eq!((content(&target), target.run("DBSIZE")), (before, format!(":{}", KEYS.len())));
}
