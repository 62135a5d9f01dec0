//! Atomic migrations between real nodes: what clients see, and what arrives.

mod bad_input;
mod blocks;
mod crashes;
mod files;
mod journals;
mod obstacles;
mod pace;
pub(crate) mod stage;
mod valkey;

use stage::{A, JOB, KEYS, Node, Relay, blocked, content, fill, pair, say};

#[test]
fn a_hand_over_moves_all_types_and_the_replicas_follow() {
    let (source, target) = pair(Node::start(""), Node::start("--appendonly yes"));
    let replicas = [Node::start(""), Node::start("")];
    replicas[0].follow(&source, &target);
    replicas[1].follow(&target, &source);
    fill(&source);
    let before = content(&source);
    // The target asks for a password that the source has.
    source.ok("CONFIG SET masterauth secret");
    let mut admin = target.client();
    assert_eq!(admin.run("CONFIG SET requirepass secret"), "+OK");
    source.migrate(&target);
    source.succeeds("handover");
    assert_eq!(admin.run_args(&[b"CONFIG", b"SET", b"requirepass", b""]), "+OK");
    target.succeeds("handover");
    assert_eq!(source.run("GET {a}s"), target.moved());
    assert_eq!(content(&target), before);
    replicas[1].shows("DBSIZE", &format!(":{}", KEYS.len()));
    replicas[1].shows("GET {a}s", &target.moved());
    assert_eq!(content(&replicas[1]), before);
    replicas[0].has_in_slot(0);
    assert_eq!([source.run("DBSIZE"), replicas[0].run("DBSIZE")], [":1", ":1"]);
    // The slot comes back, behind the deletions.
    source.shows("CLUSTER NODES", &format!("connected 0 {A}"));
    target.migrate(&source);
    target.succeeds("handover");
    replicas[0].has_in_slot(KEYS.len());
    replicas[1].has_in_slot(0);
    for (node, files) in [(&source, "none"), (&target, "aof")] {
        let info = node.shows("INFO cluster", "handover_records:0");
        let counts = ["version:2", "jobs_started:2", "jobs_succeeded:2", "jobs_failed:0", "freezes:1"];
        assert!(counts.iter().all(|it| info.contains(&format!("handover_{it}"))), "{info}");
        assert!(info.contains(&format!("handover_files:{files}")) && !info.contains("max_us:0"), "{info}");
    }
    replicas[0].shows("INFO cluster", "handover_files:snapshot");
}

#[test]
fn writes_during_the_copy_arrive_and_those_of_other_slots_do_not() {
    let (source, target, relay) = Relay::between("", "", "SNAPSHOT-EOF");
    fill(&source);
    source.ok("SET {a}brief v");
    source.ok("SET {a}evicted v EX 1000");
    source.migrate(&target);
    relay.has_stopped();
    let (mut client, mut waiting) = (source.client(), source.client());
    say(&mut waiting, "BLMOVE {a}queue {a}l LEFT RIGHT 0");
    blocked(&source, 1);
    let script =
        b"redis.set_repl(redis.REPL_NONE) redis.call('incr', '{a}n') return redis.call('incr', '{b}stays')";
    assert_eq!(client.run_args(&[b"EVAL", script, b"0"]), ":2");
    for request in [
        "RPUSH {a}queue e",
        "MULTI",
        "APPEND {a}s +",
        "SPOP {a}set",
        "EXEC",
        "SET {b}new 1",
        "PEXPIRE {a}brief 1",
    ] {
        assert!(!client.run(request).starts_with('-'), "{request}");
    }
    assert_eq!(waiting.reply(), "\"e\"");
    source.shows("EXISTS {a}brief", ":0");
    for request in ["PERSIST {a}t", "PERSIST {a}l", "CONFIG SET maxmemory-policy volatile-ttl maxmemory 1"] {
        client.run(request);
    }
    source.shows("EXISTS {a}evicted", ":0");
    source.ok("CONFIG SET maxmemory 0");
    let before = content(&source);
    relay.go_on();
    source.succeeds("handover");
    assert_eq!(content(&target), before);
    assert_eq!(target.run("DBSIZE"), format!(":{}", KEYS.len()));
    assert_eq!(source.run("MGET {b}stays {b}new"), "[\"2\", \"1\"]");
}

#[test]
fn clients_of_a_frozen_slot_wait_and_get_one_redirection() {
    // On a busy machine the source may give up waiting for the stream first.
    assert!((0..5).any(|_| redirects_frozen_clients()), "each hand-over was undone");
}

/// Returns false if the hand-over was undone.
fn redirects_frozen_clients() -> bool {
    let (source, target, relay) = Relay::between("", "", "FROZEN");
    target.drop_calls(true);
    fill(&source);
    let mut clients: [_; 6] = std::array::from_fn(|_| source.client());
    let [popper, queued, reader, writer, script, subscriber] = &mut clients;
    say(popper, "BLPOP {a}empty 0");
    assert_eq!([queued.run("MULTI"), queued.run("INCR {a}n")], ["+OK", "+QUEUED"]);
    subscriber.run("SSUBSCRIBE {a}news");
    blocked(&source, 1);
    source.migrate(&target);
    relay.has_stopped();
    say(queued, "EXEC");
    say(reader, "GET {a}s");
    say(writer, "MSET {a}s 1 {a}missing 2");
    script.send(&[b"EVAL", b"return redis.call('incr', '{a}n')", b"0"]);
    blocked(&source, 5);
    source.ok("SET {b}stays 2");
    let reaches_out =
        source.client().run_args(&[b"EVAL", b"return redis.call('incr', '{a}n')", b"1", b"{b}"]);
    assert!(reaches_out.contains("non local key"), "{reaches_out}");
    target.drop_calls(false);
    relay.go_on();
    if source.outcome()[0] != "success" {
        return false;
    }
    for client in [popper, queued, reader, writer] {
        let reply = client.reply();
        assert!(reply.starts_with(&format!("-MOVED {A} ")), "{reply}");
    }
    assert!(script.reply().contains("non local key"));
    assert_eq!(subscriber.reply(), "[\"sunsubscribe\", \"{a}news\", :0]");
    assert_eq!(target.run("MGET {a}s {a}n"), "[\"text\", \"7\"]");
    true
}

#[test]
fn a_cancelled_hand_over_serves_its_waiting_clients() {
    let (source, target, relay) = Relay::between("", "", "FROZEN");
    target.drop_calls(true);
    fill(&source);
    source.migrate(&target);
    relay.has_stopped();
    let mut writer = source.client();
    say(&mut writer, "INCR {a}n");
    blocked(&source, 1);
    source.ok("CLUSTER CANCELSLOTMIGRATIONS");
    target.drop_calls(false);
    assert_eq!(writer.reply(), ":8");
    assert_eq!(source.outcome()[0], "cancelled");
    relay.go_on();
    assert_eq!(target.outcome()[0], "failed");
    target.has_in_slot(0);
    assert_eq!(source.run("CLUSTER CANCELSLOTMIGRATIONS"), "-ERR No migrations ongoing");
}

#[test]
fn the_keys_of_an_import_are_hidden_and_flushall_ends_a_job() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    let mut stream = target.played_source(&source, JOB);
    say(&mut stream, "SET {a}s v");
    say(&mut stream, "SET {a}old v PXAT 1");
    target.has_in_slot(2);
    let replies = ["DBSIZE", "KEYS *", "SCAN 0", "RANDOMKEY", "GET {a}s"].map(|it| target.run(it));
    assert_eq!(replies, [":0", "[]", "[\"0\", []]", "(nil)", &source.moved()]);
    target.ok("CONFIG SET maxmemory-policy allkeys-random maxmemory 1");
    assert_eq!(target.run(&format!("CLUSTER COUNTKEYSINSLOT {A}")), ":2");
    target.ok("FLUSHALL");
    target.fails("Data was flushed");
    target.has_in_slot(0);
}

#[test]
fn fields_keep_their_expiry_in_a_hand_over() {
    let (source, target, relay) = Relay::between("", "", "SNAPSHOT-EOF");
    let script = "for i = 1, 1500 do redis.call('hsetex', '{a}large', 'PXAT', '999999999' .. 1000 + i, 'FIELDS', 1, i, 'v') end";
    assert_eq!(source.client().run_args(&[b"EVAL", script.as_bytes(), b"0"]), "(nil)");
    source.run("HSETEX {a}small PXAT 9999999999999 FIELDS 3 a 1 b 2 c 3");
    source.migrate(&target);
    relay.has_stopped();
    source.run("HPERSIST {a}small FIELDS 1 b");
    source.run("HPEXPIRE {a}small 1 FIELDS 1 c");
    source.shows("HLEN {a}small", ":2");
    relay.go_on();
    source.succeeds("handover");
    assert_eq!(target.run("HPEXPIRETIME {a}small FIELDS 3 a b c"), "[:9999999999999, :-1, :-2]");
    assert_eq!(target.run("HPEXPIRETIME {a}large FIELDS 2 1 1500"), "[:9999999991001, :9999999992500]");
}

#[test]
#[ignore = "slow"]
fn large_values_move_in_parts_while_clients_change_them() {
    // The buffers may hold much less than the string has.
    let (source, target, relay) = Relay::between("", "", "APPEND");
    let limit = [&b"CONFIG"[..], b"SET", b"client-output-buffer-limit", b"replica 8mb 0 0"];
    assert_eq!(source.client().run_args(&limit), "+OK");
    source.run("SETRANGE {a}huge 40000000 end");
    source.run("SETRANGE {a}long 2000000 end");
    let script = "for i = 1, 1500 do local v = string.rep('v', 800) .. i redis.call('hset', '{a}h', i, v) \
                  redis.call('rpush', '{a}l', v) redis.call('sadd', '{a}set', i .. 'm') \
                  redis.call('zadd', '{a}z', i / 7, i) redis.call('xadd', '{a}x', i .. '-0', 'f', v) end";
    assert_eq!(source.client().run_args(&[b"EVAL", script.as_bytes(), b"0"]), "(nil)");
    source.migrate(&target);
    relay.has_stopped();
    let writes =
        ["APPEND {a}long !", "HDEL {a}h 1", "LPOP {a}l", "SPOP {a}set", "ZPOPMIN {a}z", "XDEL {a}x 5-0"];
    for request in writes.into_iter().chain(["RENAME {a}long {a}renamed", "SET {a}new 1"]) {
        assert!(!source.run(request).starts_with('-'), "{request}");
    }
    let digests = |node: &Node| {
        let reads =
            ["DEBUG DIGEST-VALUE {a}h {a}l {a}set {a}z {a}x", "STRLEN {a}huge", "GETRANGE {a}huge -4 -1"];
        (reads.map(|it| node.run(it)), node.run("STRLEN {a}renamed"), node.run("DBSIZE"))
    };
    let before = digests(&source);
    relay.go_on();
    source.succeeds("handover");
    assert_eq!(digests(&target), before);
}

/// Writes a stream of more than 1 MiB, in which deleted entries are pending.
fn write_large_stream(source: &Node) {
    let mut client = source.client();
    (1..=30).for_each(|n| drop(client.run(&format!("XADD {{a}}x {n} f {}", "v".repeat(50_000)))));
    for request in [
        "XGROUP CREATE {a}x g 0",
        "XGROUP CREATECONSUMER {a}x g idle",
        "XREADGROUP GROUP g c COUNT 6 STREAMS {a}x >",
        "XCLAIM {a}x g d 0 2 5 TIME 7 RETRYCOUNT 9 JUSTID",
        "XTRIM {a}x MAXLEN 28",
        "XDEL {a}x 5",
    ] {
        assert!(!client.run(request).starts_with('-'), "{request}");
    }
}

#[test]
fn a_large_stream_keeps_its_groups_at_the_target_its_replica_and_in_its_files() {
    let (source, mut target) = pair(Node::start(""), Node::start("--appendonly yes"));
    let mut replica = Node::start("");
    replica.follow(&target, &source);
    write_large_stream(&source);
    let groups = |node: &Node| {
        let mut client = node.client();
        client.run("READONLY");
        client.run("XINFO STREAM {a}x FULL").split_once("groups").expect("a stream").1.to_owned()
    };
    let before = groups(&source);
    assert!(before.contains("[\"2-0\", \"d\", :7, :9]"), "{before}");
    source.migrate(&target);
    source.succeeds("handover");
    replica.has_settled();
    assert_eq!([groups(&target), groups(&replica)], [&*before; 2]);
    replica.kill();
    target.restart();
    target.has_settled();
    assert_eq!(groups(&target), before);
}

/// The requests of an idempotent producer for a small stream and for a large one.
const MESSAGES: [&str; 2] = ["XADD {a}small IDMP p 1 * f v", "XADD {a}x IDMP p 1 * f v"];

#[test]
fn idempotent_producers_move_with_their_streams() {
    let (source, target) = pair(Node::start("--stream-idmp-duration 86400"), Node::start(""));
    write_large_stream(&source);
    let ids = MESSAGES.map(|request| source.run(request));
    assert!(ids.iter().all(|id| id.ends_with("-0\"")), "{ids:?}");
    source.migrate(&target);
    source.succeeds("handover");
    assert_eq!(MESSAGES.map(|request| target.run(request)), ids);
}
