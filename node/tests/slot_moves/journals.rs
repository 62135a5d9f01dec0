//! The nodes of a target's shard that have snapshots keep an import in a journal.

use std::path::PathBuf;

use slotproof_model::migration::JobName;
use slotproof_node::offline::{Files, write_dump};

use super::crashes::{has_proposed, repeat_until_proposed};
use super::stage::{A, KEYS, Node, Relay, content, fill, pair, replicas_of};
use crate::support::folder::Folder;
use crate::support::{field, info, play, wait_for};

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

/// A source, and a target with snapshots. The stream stops at the first probe, which follows the copy.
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

/// Returns two masters with snapshots. Each has so many keys that a move of `{a}` begins no save.
fn large_shards(keys: usize) -> (Node, Node) {
    large_shards_with(keys, "--save 3600 1")
}

fn large_shards_with(keys: usize, options: &str) -> (Node, Node) {
    let (source, target) = pair(Node::start(options), Node::start(options));
    for (node, tag) in [(&source, "{b}"), (&target, "{06S}")] {
        node.ok(&(0..keys).fold("MSET".to_owned(), |request, n| request + &format!(" {tag}{n} v")));
    }
    fill(&source);
    (source, target)
}

fn hand_over(source: &Node, target: &Node) {
    source.migrate(target);
    [source, target].into_iter().for_each(|node| node.succeeds("handover"));
    source.has_in_slot(0);
}

fn restart(node: &mut Node) {
    node.restart();
    node.shows("CLUSTER INFO", "cluster_state:ok");
}

#[test]
fn the_bytes_of_a_move_do_not_grow_with_the_keys_that_stay() {
    let [few, many] = [300, 3000].map(|keys| {
        let (source, target) = large_shards(keys);
        let [other, replica] = replicas_of(&source, &target);
        let nodes = [&source, &target, &other, &replica];
        let saves = || nodes.map(|node| field(&mut node.client(), "INFO persistence", "rdb_saves"));
        for (node, master) in [(&other, &target), (&replica, &source)] {
            node.shows(&format!("CLUSTER REPLICAS {}", master.id), "slave");
        }
        let before = saves();
        hand_over(&source, &target);
        let bytes = [&target, &replica].map(|node| journals(node)[0].metadata().unwrap().len());
        assert_eq!(saves(), before);
        bytes
    });
    assert_eq!(few, many);
}

#[test]
fn journals_replace_the_slots_of_an_old_snapshot_in_the_order_of_the_moves() {
    let (mut first, mut second) = large_shards(1000);
    first.ok("SAVE");
    for round in 0..3 {
        hand_over(&first, &second);
        second.run(&format!("DEL {}", KEYS[round + 3]));
        hand_over(&second, &first);
    }
    assert_eq!(journals(&first).len(), 3);
    let before = content(&first);
    // A start must not use the journals up.
    for _ in 0..2 {
        restart(&mut first);
        assert_eq!((content(&first), first.run("DBSIZE")), (before.clone(), ":1007".into()));
    }
    // This node has journals and no snapshot.
    restart(&mut second);
    assert_eq!(second.run(&format!("CLUSTER COUNTKEYSINSLOT {A}")), ":0");
}

#[test]
fn a_journal_that_outlives_a_later_snapshot_is_not_loaded() {
    let (source, mut target) = large_shards(300);
    hand_over(&source, &target);
    let journal = journals(&target).remove(0);
    let bytes = std::fs::read(&journal).unwrap();
    target.ok("SET {a}n later");
    target.ok("SAVE");
    assert!(!journal.exists());
    std::fs::write(journal, bytes).unwrap();
    restart(&mut target);
    assert_eq!(field(&mut target.client(), "INFO cluster", "handover_records"), "1");
    assert_eq!(target.run("GET {a}n"), "\"later\"");
}

#[test]
fn a_journal_undoes_no_write_that_a_master_copies_from_its_replica() {
    let (source, mut target) = large_shards(300);
    let replica = Node::start("");
    replica.follow(&target, &source);
    hand_over(&source, &target);
    let mut client = target.client();
    assert_eq!([client.run("SET {a}n later"), client.run("WAIT 1 0")], ["+OK", ":1"]);
    restart(&mut target);
    assert_eq!(target.run("MGET {a}n {a}s"), "[\"later\", \"text\"]");
}

#[test]
fn the_journal_of_a_replica_has_the_slots_after_its_master_is_lost() {
    let (source, mut target) = large_shards(300);
    let (mut replica, before) = (Node::start(""), content(&source));
    replica.follow(&target, &source);
    source.run("SETRANGE {a}long 500000 end");
    source.run("EXPIRE {a}long 100000");
    hand_over(&source, &target);
    replica.shows("INFO cluster", "handover_open_records:0");
    target.kill();
    replica.restart();
    replica.shows("CLUSTER FAILOVER TAKEOVER", "+OK");
    replica.shows("DBSIZE", ":310");
    replica.shows("CLUSTER INFO", "cluster_state:ok");
    assert_eq!((content(&replica), replica.run("STRLEN {a}long")), (before, ":500003".into()));
}

#[test]
fn a_node_does_not_start_with_a_damaged_journal() {
    let (source, mut target) = large_shards(300);
    let before = content(&source);
    hand_over(&source, &target);
    target.kill();
    let journal = journals(&target).remove(0);
    let whole = std::fs::read(&journal).unwrap();
    let later = [b"#slotproof-format 4", &whole[19..]].concat();
    for (bytes, why) in [
        (&whole[..whole.len() / 2], "checksum is wrong"),
        (&[], "first line is damaged"),
        (&later, "version 4"),
    ] {
        std::fs::write(&journal, bytes).unwrap();
        let log = target.fails_to_start();
        assert!(log.contains("Fatal error loading the journal") && log.contains(why), "{log}");
        assert_eq!(std::fs::read(&journal).unwrap(), bytes);
    }
    std::fs::write(&journal, whole).unwrap();
    restart(&mut target);
    assert_eq!(content(&target), before);
}

/// Kills a node, and returns the place and the bytes of its journal, which is removed.
fn lose_journal(node: &mut Node) -> (PathBuf, Vec<u8>) {
    node.kill();
    let journal = journals(node).remove(0);
    let bytes = std::fs::read(&journal).unwrap();
    std::fs::remove_file(&journal).unwrap();
    (journal, bytes)
}

#[test]
fn a_master_without_its_journal_stays_out_until_it_has_the_file_or_is_overruled() {
    for (has_snapshot, is_overruled) in [(false, false), (true, false), (false, true), (true, true)] {
        let (source, mut target) = large_shards(300);
        let before = content(&source);
        if has_snapshot {
            target.ok("SAVE");
        }
        hand_over(&source, &target);
        let (journal, bytes) = lose_journal(&mut target);
        target.start_until("is missing");
        let info = target.shows("INFO persistence", "cluster_stays_out:missing-journal");
        assert!(info.contains(journal.file_name().unwrap().to_str().unwrap()), "{info}");
        assert!(target.run("GET {a}s").starts_with("-LOADING"));
        if is_overruled {
            target.ok("CONFIG SET cluster-start-asks-peers no");
            target.shows("DBSIZE", if has_snapshot { ":300" } else { ":0" });
        } else {
            std::fs::write(&journal, bytes).unwrap();
            restart(&mut target);
            assert_eq!(content(&target), before);
        }
    }
}

#[test]
fn a_snapshot_from_the_middle_of_an_import_needs_the_journal() {
    let (source, mut target, relay) = masters();
    source.migrate(&target);
    relay.has_stopped();
    target.ok("SAVE");
    // No further snapshot ends.
    target.ok("CONFIG SET rdb-key-save-delay 600000000");
    source.ok("SET {a}late 1");
    relay.go_on();
    target.succeeds("handover");
    lose_journal(&mut target);
    target.start_until("is missing");
    target.shows("INFO persistence", "cluster_stays_out:missing-journal");
}

#[test]
fn a_master_without_its_journal_copies_its_replica() {
    let (source, mut target) = large_shards(300);
    let (replica, before) = (Node::start(""), content(&source));
    replica.follow(&target, &source);
    target.ok("SAVE");
    hand_over(&source, &target);
    replica.shows("INFO cluster", "handover_open_records:0");
    lose_journal(&mut target);
    restart(&mut target);
    assert_eq!(content(&target), before);
}

#[test]
fn no_dump_is_made_from_files_that_lack_a_journal() {
    let (source, mut target) = large_shards(300);
    target.ok("SAVE");
    hand_over(&source, &target);
    let (journal, bytes) = lose_journal(&mut target);
    let conf = std::fs::read(target.dir.path().join("nodes.conf")).unwrap();
    let dump_with = |journals| {
        let files = Files::Snapshot { dump: Some(target.dir.path().join("dump.rdb")), journals };
        write_dump(&files, &conf, usize::MAX / 2, &mut Vec::new(), &mut |_| ())
    };
    let refusal = dump_with([].into()).unwrap_err();
    let job = journal.to_str().unwrap().rsplit('-').next().unwrap();
    assert!(refusal.contains(&format!("the journal of hand-over {job} is missing")), "{refusal}");
    std::fs::write(&journal, bytes).unwrap();
    assert_eq!(
        dump_with([(JobName::parse(job.as_bytes()).unwrap(), journal.clone())].into()),
        Ok(Vec::new())
    );
}

#[test]
fn a_journal_can_be_sent_to_a_single_server() {
    let (source, target) = large_shards(300);
    let before = content(&source);
    hand_over(&source, &target);
    let folder = Folder::empty();
    let server = folder.start("");
    let mut client = server.client();
    client.send_raw(&std::fs::read(journals(&target).remove(0)).unwrap());
    wait_for("the server has the keys", || server.client().run("DBSIZE") == format!(":{}", KEYS.len()));
    assert_eq!(server.client().run("MGET {a}s {a}n {a}t"), before[0]);
}

#[test]
fn a_start_without_nodes_conf_keeps_the_journal() {
    let (source, mut target) = large_shards(300);
    hand_over(&source, &target);
    target.kill();
    let journal = journals(&target).remove(0);
    let (name, bytes) = (journal.file_name().unwrap().to_str().unwrap(), std::fs::read(&journal).unwrap());
    for options in ["", "--cluster-enabled yes --cluster-linearizable no"] {
        let folder = Folder::empty();
        folder.write(name, &bytes);
        for _ in 0..2 {
            let server = folder.start(options);
            play(&server, "SAVE -> +OK");
            assert_eq!(info(&mut server.client(), "kept_files_bytes"), bytes.len());
            assert_eq!([&folder.read(name), &folder.read("dump.rdb.journal.kept-1")], [&bytes; 2]);
        }
    }
}

#[test]
fn a_start_with_a_nodes_conf_from_before_the_move_keeps_the_journal() {
    let (source, mut target) = large_shards_with(300, "--save 3600 1 --cluster-start-asks-peers no");
    let older = std::fs::read(target.dir.path().join("nodes.conf")).unwrap();
    hand_over(&source, &target);
    target.kill();
    let bytes = std::fs::read(journals(&target).remove(0)).unwrap();
    std::fs::remove_file(target.dir.path().join("nodes.conf.durable")).unwrap();
    std::fs::write(target.dir.path().join("nodes.conf"), older).unwrap();
    target.restart();
    wait_for("the journal is removed", || journals(&target).is_empty());
    assert_eq!(std::fs::read(target.dir.path().join("dump.rdb.journal.kept-1")).unwrap(), bytes);
}

#[test]
fn a_slot_that_returns_key_by_key_begins_the_snapshot() {
    for is_closed in [false, true] {
        let (mut source, target) = large_shards(300);
        source.ok("SAVE");
        hand_over(&source, &target);
        target.ok("FLUSHALL");
        source.ok(&format!("CLUSTER SETSLOT {A} IMPORTING {}", target.id));
        if is_closed {
            [&source, &target]
                .iter()
                .for_each(|node| node.ok(&format!("CLUSTER SETSLOT {A} NODE {}", source.id)));
        }
        source.shows("INFO cluster", "handover_records:0");
        restart(&mut source);
        assert_eq!(source.run(&format!("CLUSTER COUNTKEYSINSLOT {A}")), ":0");
    }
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
