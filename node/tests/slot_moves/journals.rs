//! A target with snapshots keeps the writes that reach it after its snapshot.

use std::path::PathBuf;

use super::crashes::{has_proposed, repeat_until_proposed};
use super::stage::{Node, Relay, content, fill, replicas_of};
use crate::support::wait_for;

/// Most of these give another result when they run twice.
const WRITES: [&str; 13] = [
    "INCR {a}n",
    "DEL {a}s",
    "APPEND {a}t +",
    "RPUSH {a}l 4",
    "LMOVE {a}l {a}l LEFT RIGHT",
    "SMOVE {a}set {a}new b",
    "HINCRBY {a}h count 2",
    "ZINCRBY {a}z 1 m",
    "XADD {a}x * f w",
    "PFADD {a}hll other",
    "XADD {a}read 3 f w",
    "SET {a}count 1",
    "INCR {a}count",
];

/// A source, and a target with snapshots. The stream stops at the first probe, which follows that snapshot.
fn masters() -> (Node, Node, Relay) {
    let (source, target, relay) = Relay::between("", "--enable-protected-configs yes", "ACK\r\n$1\r\n1\r\n");
    fill(&source);
    for request in [
        "XADD {a}read 1 f v",
        "XGROUP CREATE {a}read g 0",
        "XREADGROUP GROUP g c STREAMS {a}read >",
        "XDEL {a}read 1",
    ] {
        assert!(!source.run(request).starts_with('-'), "{request}");
    }
    target.ok("SAVE");
    (source, target, relay)
}

/// Runs a job with late writes up to its freeze. Returns the content of the slot.
fn freeze(source: &Node, target: &Node, relay: &Relay) -> Vec<String> {
    source.migrate(target);
    relay.has_stopped();
    for request in WRITES {
        assert!(!source.run(request).starts_with('-'), "{request}");
    }
    let written = content(source);
    relay.go_on_until("FROZEN");
    relay.has_stopped();
    written
}

fn journals(node: &Node) -> Vec<PathBuf> {
    let files = std::fs::read_dir(node.dir.path()).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|path| path.to_string_lossy().contains("dump.rdb.import-")).collect()
}

/// Crashes the target after its proposal and after `meanwhile`.
fn crash(meanwhile: fn(&Node, &Node), check: fn(&Node, Vec<String>)) {
    repeat_until_proposed(|| {
        let (source, mut target, relay) = masters();
        let written = freeze(&source, &target, &relay);
        if !has_proposed(&[&source], &target, &relay) {
            return false;
        }
        assert_eq!(journals(&target).len(), 1);
        meanwhile(&source, &target);
        target.restart();
        source.drop_calls(false);
        [&source, &target].into_iter().for_each(Node::has_settled);
        check(&target, written);
        wait_for("the journal is removed", || journals(&target).is_empty());
        true
    });
}

fn has_all(target: &Node, written: Vec<String>) {
    assert_eq!(content(target), written);
    assert_eq!(target.run("GET {a}count"), "\"2\"");
    assert!(target.run("XPENDING {a}read g").contains("1-0"), "a deleted entry stays pending");
    assert_eq!(target.run("SMEMBERS {a}new"), "[\"b\"]");
}

#[test]
fn late_writes_survive_a_crash_during_the_decision() {
    crash(|_, _| (), has_all);
}

#[test]
fn a_later_snapshot_gets_no_write_twice() {
    crash(|_, target| target.ok("SAVE"), has_all);
}

#[test]
fn late_writes_survive_a_crash_after_the_source_has_deleted_them() {
    let take_without_saving = |source: &Node, target: &Node| {
        target.ok("CONFIG SET rdb-key-save-delay 600000000");
        source.drop_calls(false);
        source.has_in_slot(0);
    };
    crash(take_without_saving, has_all);
}

#[test]
fn a_journal_undoes_no_write_after_the_move() {
    let write = |source: &Node, target: &Node| {
        let journal = journals(target).remove(0);
        let bytes = std::fs::read(&journal).unwrap();
        source.drop_calls(false);
        target.succeeds("handover");
        target.ok("SET {a}n later");
        target.ok("SAVE");
        wait_for("the journal is removed", || !journal.exists());
        std::fs::write(journal, bytes).unwrap();
    };
    crash(write, |target, _| assert_eq!(target.run("GET {a}n"), "\"later\""));
}

#[test]
fn a_damaged_journal_leaves_the_snapshot_as_it_is() {
    let cut = |_: &Node, target: &Node| {
        let file = std::fs::File::options().write(true).open(&journals(target)[0]).unwrap();
        file.set_len(file.metadata().unwrap().len() / 2).unwrap();
    };
    crash(cut, |target, _| {
        assert_eq!(target.run("MGET {a}n {a}s"), "[\"7\", \"text\"]");
        assert!(target.dir.path().join("dump.rdb.journal.kept-1").exists());
    });
}

#[test]
fn late_writes_reach_the_replica_after_a_crash_of_the_whole_shard() {
    repeat_until_proposed(|| {
        let (source, mut target, relay) = masters();
        let [other, mut replica] = replicas_of(&source, &target);
        let written = freeze(&source, &target, &relay);
        if !has_proposed(&[&source, &other], &target, &relay) {
            return false;
        }
        replica.kill();
        target.restart();
        replica.restart();
        [&source, &other].into_iter().for_each(|node| node.drop_calls(false));
        [&source, &target, &replica].into_iter().for_each(Node::has_settled);
        // A majority without the target may have let the slot stay.
        if !source.run("GET {a}s").starts_with("-MOVED") {
            return false;
        }
        wait_for("the replica has the writes", || content(&replica) == written);
        has_all(&target, written);
        true
    });
}

#[test]
fn a_job_fails_if_its_journal_cannot_be_finished() {
    repeat_until_proposed(|| {
        let (source, target, relay) = masters();
        let written = freeze(&source, &target, &relay);
        let Some(unfinished) = journals(&target).pop() else { return false };
        std::fs::create_dir(unfinished.with_extension("")).unwrap();
        relay.go_on();
        let [state, _, why] = target.outcome();
        assert_eq!((&*state, content(&source)), ("failed", written));
        why.contains("The journal of the import can't be written")
    });
}

#[test]
fn a_journal_has_the_current_name_of_the_snapshot() {
    repeat_until_proposed(|| {
        let (source, target, relay) = masters();
        target.ok("CONFIG SET dbfilename new-dump.rdb");
        target.ok("SAVE");
        let written = freeze(&source, &target, &relay);
        let Some(journal) = journals(&target).pop() else { return false };
        assert!(journal.to_string_lossy().contains("new-dump.rdb.import-"), "{journal:?}");
        target.ok("CONFIG SET dbfilename dump.rdb");
        relay.go_on();
        let [state, _, why] = target.outcome();
        assert_eq!((&*state, content(&source)), ("failed", written));
        why.contains("dir or dbfilename has changed")
    });
}
