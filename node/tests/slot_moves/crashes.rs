//! Keys that were in the files before a hand-over survive crashes during it and after it, whole and once.

use super::stage::{A, KEYS, Node, Relay, content, fill, pair, replicas_of};
use crate::support::wait_for;

/// Lets the target propose the move, for which the nodes of the source's shard do not vote. Returns false
/// if the source has given up first, as it may on a busy machine.
fn propose(shard: &[&Node], target: &Node, relay: &Relay) -> bool {
    shard[0].migrate(target);
    relay.has_stopped();
    has_proposed(shard, target, relay)
}

/// Like [`propose`], for a stream that has stopped at the freeze.
pub(super) fn has_proposed(shard: &[&Node], target: &Node, relay: &Relay) -> bool {
    shard.iter().for_each(|node| node.drop_calls(true));
    relay.go_on();
    let shows = |state| target.run("CLUSTER GETSLOTMIGRATIONS").contains(state);
    wait_for("the target has proposed", || shows("deciding") || shows("failed"));
    shows("deciding")
}

pub(super) fn repeat_until_proposed(attempt: impl Fn() -> bool) {
    assert!((0..5).any(|_| attempt()), "each hand-over was undone");
}

/// Crashes a target without replicas after its proposal. Returns false if there was none.
fn crash_target(options: &str, prepare: fn(&Node, &Node), jobs: usize) -> bool {
    let (source, mut target, relay) = Relay::between(options, options, "FROZEN");
    fill(&source);
    let before = content(&source);
    prepare(&source, &target);
    if !propose(&[&source], &target, &relay) {
        return false;
    }
    target.restart();
    source.drop_calls(false);
    [&source, &target].into_iter().for_each(Node::has_settled);
    assert_eq!(content(&target), before);
    source.has_in_slot(if source.run("ROLE").contains("master") { 0 } else { KEYS.len() });
    source.shows("INFO cluster", &format!("handover_jobs_succeeded:{jobs}"));
    true
}

#[test]
fn a_target_with_a_snapshot_has_saved_the_import_before_it_proposes() {
    repeat_until_proposed(|| crash_target("", |_, target| target.ok("SAVE"), 1));
}

#[test]
fn a_target_without_files_gets_a_second_copy() {
    repeat_until_proposed(|| crash_target("", |_, _| (), 2));
}

#[test]
fn a_source_that_has_lost_its_last_slot_gives_the_second_copy() {
    let keep_one_slot = |source: &Node, target: &Node| {
        source.run("DEL {b}stays");
        for node in [source, target] {
            node.ok(&format!("CLUSTER DELSLOTSRANGE 1 {} {} 16383", A - 1, A + 1));
        }
    };
    let options = "--cluster-allow-replica-migration yes --cluster-require-full-coverage no";
    repeat_until_proposed(|| crash_target(options, keep_one_slot, 2));
}

/// Crashes nodes during the decision: 0 is the source, 1 the target, and their replicas follow. A master
/// that crashes alone has older files than its replica, so it has to copy that one.
fn crash_with_replicas(crashing: &[usize]) -> bool {
    let (source, target, relay) = Relay::between("", "", "FROZEN");
    let [first, second] = replicas_of(&source, &target);
    fill(&source);
    let before = content(&source);
    first.has_in_slot(KEYS.len());
    let mut nodes = [source, target, first, second];
    nodes.iter().for_each(|node| node.ok("SAVE"));
    if !propose(&[&nodes[0], &nodes[2]], &nodes[1], &relay) {
        return false;
    }
    // The empty key is in slot 0.
    let late: [&[u8]; 2] = [b"{b}late", b""];
    for (master, key) in nodes.iter().zip(late) {
        let mut client = master.client();
        assert_eq!([client.run_args(&[b"SET", key, b"v"]), client.run("WAIT 1 0")], ["+OK", ":1"]);
    }
    // A node that the terms do not name could be elected without the record.
    let mut stranger = nodes[0].client();
    assert_eq!(stranger.run(&format!("REPLCONF capa slotproof-node={:040}", 1)), "+OK");
    assert!(stranger.run("PSYNC id 1").contains("while a hand-over of slots is being decided"));
    crashing.iter().for_each(|&at| nodes[at].kill());
    crashing.iter().for_each(|&at| nodes[at].restart());
    if let [at] = *crashing {
        wait_for("the master has the write", || nodes[at].client().run_args(&[b"GET", late[at]]) == "\"v\"");
    }
    [0, 2].into_iter().filter(|at| !crashing.contains(at)).for_each(|at| nodes[at].drop_calls(false));
    nodes.iter().for_each(Node::has_settled);
    // A majority without the target does not know the proposal, and lets the slot stay.
    let owner = usize::from(nodes[0].run("GET {a}s").starts_with("-MOVED"));
    assert_eq!(content(&nodes[owner]), before);
    for (at, node) in nodes.iter().enumerate() {
        node.has_in_slot(if at % 2 == owner { KEYS.len() } else { 0 });
    }
    true
}

#[test]
#[ignore = "slow"]
fn a_source_starts_from_a_replica_with_an_open_record() {
    repeat_until_proposed(|| crash_with_replicas(&[0]));
}

#[test]
#[ignore = "slow"]
fn a_target_starts_from_a_replica_with_an_open_record() {
    repeat_until_proposed(|| crash_with_replicas(&[1]));
}

#[test]
fn saved_keys_survive_the_crash_of_all_nodes() {
    repeat_until_proposed(|| crash_with_replicas(&[3, 2, 1, 0]));
}

#[test]
fn a_record_stays_until_no_snapshot_has_the_moved_keys() {
    let (mut source, target) = pair(Node::start(""), Node::start(""));
    fill(&source);
    // This save begins before the move and usually ends after it.
    source.ok("CONFIG SET rdb-key-save-delay 50000");
    source.run("BGSAVE");
    source.migrate(&target);
    source.succeeds("handover");
    source.has_settled();
    source.restart();
    source.shows("CLUSTER NODES", "myself");
    assert_eq!(source.shows("DBSIZE", ":"), ":1");
}

#[test]
fn the_target_never_has_half_a_transaction_that_it_could_save() {
    let (source, target, relay) = Relay::between("", "", "SNAPSHOT-EOF");
    source.ok("SET {a}k old");
    source.migrate(&target);
    relay.has_stopped();
    let (mut client, long) = (source.client(), "v".repeat(200_000));
    for request in ["MULTI", "DEL {a}k", &format!("RPUSH {{a}}k {long} last"), "EXEC"] {
        assert!(!client.run(request).starts_with('-'));
    }
    relay.go_on_until("last");
    relay.has_stopped();
    // Only the long element takes so many bytes, and it follows the deletion.
    let has_most = |word: &str| word.strip_prefix("qbuf=").is_some_and(|bytes| bytes.len() >= 6);
    wait_for("the target has read the deletion", || target.run("CLIENT LIST").split(' ').any(has_most));
    assert_eq!(target.run(&format!("CLUSTER COUNTKEYSINSLOT {A}")), ":1");
    relay.go_on();
    source.succeeds("handover");
    assert_eq!(target.run("LLEN {a}k"), ":2");
}

#[test]
fn the_records_of_b8132e00_open_and_end() {
    let files = [
        include_str!("../released/b8132e00/frozen-source.conf"),
        include_str!("../released/b8132e00/deciding-target.conf"),
    ];
    let mut nodes = [Node::start(""), Node::start("")];
    let [source, target] = nodes.each_ref().map(|node| format!(":{}@{}", node.server.port, node.bus));
    nodes.iter_mut().for_each(Node::kill);
    for (node, text) in nodes.iter_mut().zip(files) {
        let text = text.replace(":14001@24001", &source).replace(":14002@24002", &target);
        std::fs::write(node.dir.path().join("nodes.conf"), text).expect("written");
        std::fs::remove_file(node.dir.path().join("nodes.conf.durable")).expect("removed");
        node.restart();
    }
    nodes.iter().for_each(Node::has_settled);
    assert_eq!([nodes[0].run("GET {a}"), nodes[1].run("GET {a}")], [nodes[1].moved(), "(nil)".into()]);
}
