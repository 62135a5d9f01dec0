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
fn slow_saves_come_before_the_announcement_and_give_way_to_an_operator() {
    let (source, target) = pair(Node::start(""), Node::start("--save 3600 1"));
    let replica = Node::start("");
    replica.follow(&target, &source);
    fill(&source);
    [&target, &replica].into_iter().for_each(|node| node.ok("CONFIG SET rdb-key-save-delay 50000000"));
    source.migrate(&target);
    for node in [&target, &replica] {
        node.shows("INFO persistence", "rdb_bgsave_in_progress:1");
        node.ok("CONFIG SET rdb-key-save-delay 0");
        target.shows("CLUSTER GETSLOTMIGRATIONS", "catching-up");
        assert_unannounced(&source);
        node.ok("SAVE");
    }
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
