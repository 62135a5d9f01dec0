//! Valkey's protocol, with a real Valkey as source, as target, and as the master of a replica.

use super::stage::{A, JOB, KEYS, Node, content, fill, pair, say};
use super::{MESSAGES, write_large_stream};

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn a_slot_goes_to_valkey_and_comes_back_while_replicas_follow() {
    let (ours, valkey) = pair(Node::start(""), Node::valkey(""));
    let replicas = [Node::start(""), Node::start("")];
    replicas[0].follow(&ours, &valkey);
    replicas[1].follow(&valkey, &ours);
    fill(&ours);
    ours.run("SETRANGE {a}long 2000000 end");
    ours.run("HPEXPIREAT {a}h 9999999999999 FIELDS 1 f");
    let (before, keys) = (content(&ours), KEYS.len() + 1);
    ours.migrate(&valkey);
    ours.succeeds("valkey");
    assert_eq!((content(&valkey), valkey.run("STRLEN {a}long")), (before.clone(), ":2000003".into()));
    replicas[1].succeeds("");
    assert_eq!(replicas[1].run("DBSIZE"), format!(":{keys}"));
    ours.has_in_slot(0);
    replicas[0].has_in_slot(0);

    valkey.migrate(&ours);
    valkey.succeeds("");
    ours.succeeds("valkey");
    assert_eq!((content(&ours), ours.run("STRLEN {a}long")), (before, ":2000003".into()));
    assert_eq!(ours.run("HPEXPIRETIME {a}h FIELDS 1 f"), "[:9999999999999]");
    replicas[0].shows("DBSIZE", &format!(":{}", keys + 1));
    replicas[1].has_in_slot(0);
    assert!(!replicas[1].run("INFO everything").contains("errorstat_ERR"));
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn no_increment_is_lost_on_the_way_to_valkey_and_back() {
    // The shard gives its views up for the first job.
    let (ours, valkey) = pair(Node::start("--cluster-linearizable auto"), Node::valkey(""));
    let mut count = 0;
    for (source, target) in [(&ours, &valkey), (&valkey, &ours)] {
        let mut client = source.client();
        source.migrate(target);
        let redirection = loop {
            match client.run("INCR {a}n") {
                reply if reply == format!(":{}", count + 1) => count += 1,
                other => break other,
            }
        };
        assert_eq!(redirection, target.moved());
        count += 1;
        assert_eq!(target.run("INCR {a}n"), format!(":{count}"));
    }
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn an_import_in_a_file_of_valkey_is_deleted() {
    let (ours, valkey) = pair(Node::start(""), Node::valkey(""));
    let mut stream = valkey.client();
    let request = format!("CLUSTER SYNCSLOTS ESTABLISH SOURCE {} NAME {JOB} SLOTSRANGE 7 9 {A} {A}", ours.id);
    assert_eq!(stream.run(&request), "+OK");
    say(&mut stream, "CLUSTER SYNCSLOTS ACK");
    say(&mut stream, "SET {a}s v");
    valkey.has_in_slot(1);
    valkey.ok("SAVE");
    let mut node = Node::start("");
    std::fs::copy(valkey.dir.path().join("dump.rdb"), node.dir.path().join("dump.rdb")).expect("copied");
    node.restart();
    node.fails("Process restarted");
    assert!(node.run("CLUSTER GETSLOTMIGRATIONS").contains(&format!("7-9 {A}-{A}")));
    node.has_in_slot(0);
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn valkey_cli_reshards_with_a_hand_over() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    fill(&source);
    let server = std::path::PathBuf::from(std::env::var_os("SLOTPROOF_VALKEY").expect("the path of Valkey"));
    let words = format!(
        "--cluster reshard 127.0.0.1:{} --cluster-from {} --cluster-to {} --cluster-slots 4000 --cluster-yes \
         --cluster-use-atomic-slot-migration",
        source.server.port, source.id, target.id
    );
    let output =
        std::process::Command::new(server.with_file_name("valkey-cli")).args(words.split(' ')).output();
    let said = String::from_utf8_lossy(&output.expect("valkey-cli runs").stdout).into_owned();
    assert!(!said.contains("failed"), "{said}");
    source.succeeds("handover");
    assert_eq!(target.run("GET {b}stays"), "\"1\"");
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn a_large_stream_keeps_its_groups_at_valkey() {
    let (ours, valkey) = pair(Node::start(""), Node::valkey(""));
    write_large_stream(&ours);
    // Valkey also shows when a consumer last got an entry.
    let shown = |node: &Node| {
        let text = node.run("XINFO STREAM {a}x FULL COUNT 0");
        let words = Vec::from_iter(text.split_once("last-generated-id").expect("a stream").1.split(", "));
        let is_extra = |at: usize| words[at.saturating_sub(1)..=at].contains(&"\"active-time\"");
        Vec::from_iter((0..words.len()).filter(|at| !is_extra(*at)).map(|at| words[at].to_owned())).join(", ")
    };
    let before = shown(&ours);
    assert!(before.contains("[\"5-0\", \"d\", :7, :9]"), "a deleted entry is pending");
    ours.migrate(&valkey);
    ours.succeeds("valkey");
    assert!(shown(&valkey) == before, "{:?}", shown(&valkey).split_once("groups").map(|it| it.1));
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn a_stream_with_idempotent_producers_does_not_leave_for_valkey() {
    for request in MESSAGES {
        let (ours, valkey) = pair(Node::start("--stream-idmp-duration 86400"), Node::valkey(""));
        write_large_stream(&ours);
        let id = ours.run(request);
        ours.migrate(&valkey);
        ours.fails("");
        assert_eq!(ours.run(request), id);
    }
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn a_target_with_a_replica_of_valkey_takes_no_idempotent_producers() {
    for request in MESSAGES {
        let (source, target) = pair(Node::start("--stream-idmp-duration 86400"), Node::start(""));
        let replica = Node::valkey("");
        replica.follow(&target, &source);
        write_large_stream(&source);
        let id = source.run(request);
        source.migrate(&target);
        target.fails("need all replicas of this master to run Slotproof");
        source.fails("");
        assert_eq!(source.run(request), id);
    }
}
