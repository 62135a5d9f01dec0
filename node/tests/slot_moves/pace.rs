//! Slow links, slow saves and steady writes delay a hand-over before its announcement, and not after it.

use super::stage::{Node, Relay, fill, pair};
use crate::support::field;

fn assert_unannounced(source: &Node) {
    assert_eq!(field(&mut source.client(), "INFO cluster", "handover_records"), "0");
}

#[test]
fn the_source_announces_only_when_the_target_has_executed_its_writes() {
    let (source, target, relay) = Relay::between("", "", "SNAPSHOT-EOF");
    source.migrate(&target);
    relay.has_stopped();
    source.ok("SET {a}s underway");
    relay.go_on_until("underway");
    relay.has_stopped();
    source.shows("CLUSTER GETSLOTMIGRATIONS", "waiting-for-voters");
    assert_unannounced(&source);
    relay.go_on();
    source.succeeds("handover");
    assert_eq!(target.run("GET {a}s"), "\"underway\"");
}

#[test]
fn a_job_does_not_wait_for_a_running_save() {
    let (source, target) = pair(Node::start(""), Node::start("--save 3600 1"));
    let replica = Node::start("");
    target.ok("MSET {06S}1 v {06S}2 v");
    replica.follow(&target, &source);
    fill(&source);
    for node in [&target, &replica] {
        node.ok("CONFIG SET rdb-key-save-delay 600000000");
        node.run("BGSAVE");
    }
    source.migrate(&target);
    source.succeeds("handover");
    for node in [&target, &replica] {
        assert_eq!(field(&mut node.client(), "INFO persistence", "rdb_bgsave_in_progress"), "1");
    }
}

#[test]
fn a_target_that_gets_files_during_the_copy_saves_before_the_announcement_and_gives_way_to_an_operator() {
    let (source, target, relay) = Relay::between("", "", "SNAPSHOT-EOF");
    fill(&source);
    // The relay holds back only its last piece.
    source.run("SETRANGE {a}long 200000 v");
    source.migrate(&target);
    relay.has_stopped();
    target.shows("CLUSTER GETSLOTMIGRATIONS", "receiving-snapshot");
    target.ok("SAVE");
    target.ok("CONFIG SET rdb-key-save-delay 50000000");
    relay.go_on();
    target.shows("INFO persistence", "rdb_bgsave_in_progress:1");
    target.ok("CONFIG SET rdb-key-save-delay 0");
    target.shows("CLUSTER GETSLOTMIGRATIONS", "catching-up");
    assert_unannounced(&source);
    target.ok("SAVE");
    source.succeeds("handover");
}

#[test]
fn writes_to_slots_that_are_copied_later_take_no_buffer() {
    // The slot of {b} is copied first, and has more than the sockets take.
    let (source, target, relay) = Relay::between("", "", "APPEND");
    let mut client = source.client();
    assert_eq!(
        client.run_args(&[b"CONFIG", b"SET", b"client-output-buffer-limit", b"replica 2mb 0 0"]),
        "+OK"
    );
    client.run("SETRANGE {b}huge 40000000 end");
    source.ok(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE 2 16383 NODE {}", target.id));
    relay.has_stopped();
    for _ in 0..4 {
        assert_eq!(client.run_args(&[b"SET", b"{a}s", &vec![b'v'; 1 << 20]]), "+OK");
        assert_eq!(client.run("INCR {a}n"), client.run("INCR {b}n"));
    }
    relay.go_on();
    source.succeeds("handover");
    assert_eq!(["INCR {a}n", "INCR {b}n", "STRLEN {a}s"].map(|it| target.run(it)), [":5", ":5", ":1048576"]);
}
