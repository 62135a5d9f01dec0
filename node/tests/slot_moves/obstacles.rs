//! A hand-over that can't succeed holds no client and evicts no key. Its source names the node and the reason.

use super::stage::{JOB, Node, Relay, fill, pair, replicas_of, say};
use crate::support::field;

fn fails_early(source: &Node, culprit: &str, why: &str) {
    source.fails(why);
    source.fails(culprit);
    assert_eq!(field(&mut source.client(), "INFO cluster", "handover_freezes"), "0");
}

#[test]
#[ignore = "slow"]
fn a_replica_that_is_not_ready_is_named() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    let [mut first, second] = replicas_of(&source, &target);
    target.ok("CONFIG SET repl-diskless-sync-delay 300");
    target.ok("DEBUG CHANGE-REPL-ID");
    target.run("CLIENT KILL TYPE replica");
    source.migrate(&target);
    fails_early(&source, &second.id, "has not finished its full synchronisation");

    target.ok("CONFIG SET repl-diskless-sync-delay 0");
    target.shows("INFO replication", "state=online");
    first.kill();
    source.migrate(&target);
    fails_early(&source, &first.id, "is not connected");
}

#[test]
fn a_node_that_copies_a_master_and_is_not_its_replica_is_named() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    let mut stranger = source.client();
    assert_eq!(stranger.run(&format!("REPLCONF capa slotproof-node={JOB}")), "+OK");
    say(&mut stranger, "PSYNC ? -1");
    source.shows("INFO replication", "connected_slaves:1");
    source.migrate(&target);
    fails_early(&source, JOB, "does not know it as its replica");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_node_that_cannot_save_is_named_and_goes_on_serving() {
    let (source, target) = pair(Node::start(""), Node::start("--save 3600 1"));
    let replica = Node::start("");
    replica.follow(&target, &source);
    fill(&source);
    source.run("SETRANGE {a}long 2000000 v");
    for node in [&target, &replica] {
        node.server.limit_files(Some(1_000_000));
        source.migrate(&target);
        fails_early(&source, &node.id, "The journal of the import can't be written: File too large");
        assert_eq!(target.client().run_args(&[b"SET", b"", b"own"]), "+OK");
        node.server.limit_files(None);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_target_whose_append_only_file_is_full_says_so() {
    let (source, target) = pair(Node::start(""), Node::start("--appendonly yes"));
    fill(&source);
    target.server.limit_files(Some(0));
    source.migrate(&target);
    fails_early(&source, &target.id, "File too large");
}

#[test]
fn an_import_evicts_no_key() {
    let (source, target, relay) = Relay::between("", "--maxmemory-policy allkeys-lru", "SNAPSHOT-EOF");
    let (mut client, mut writer) = (target.client(), source.client());
    assert_eq!(client.run_args(&[b"SET", b"", b"own"]), "+OK");
    let used: usize = field(&mut client, "INFO memory", "used_memory").parse().expect("a number");
    (0..800).for_each(|i| assert_eq!(writer.run(&format!("SETRANGE {{a}}{i} 9999 v")), ":10000"));
    source.migrate(&target);
    relay.has_stopped();
    target.shows("CLUSTER GETKEYSINSLOT 15495 800", "{a}700");
    // First the hidden keys leave no room for a client, and then the stream finds none.
    target.ok(&format!("CONFIG SET maxmemory {}", used + 4_000_000));
    assert_eq!(client.run_args(&[b"APPEND", b"", b"!"]), ":4");
    fails_early(&source, &target.id, "Ran out of memory");
    source.migrate(&target);
    target.shows("INFO cluster", "handover_jobs_failed:2");
    assert_eq!([field(&mut client, "INFO stats", "evicted_keys"), client.run("DBSIZE")], ["0", ":1"]);
}

#[test]
fn a_frozen_source_hears_the_reason_of_the_core() {
    let (source, target, relay) = Relay::between("", "", "FROZEN");
    let replica = Node::start("");
    replica.follow(&target, &source);
    source.migrate(&target);
    relay.has_stopped();
    target.drop_calls(true);
    replica.drop_calls(true);
    relay.go_on();
    source.shows("CLUSTER GETSLOTMIGRATIONS", &format!("Replica {} has not confirmed", replica.id));
}
