//! Tests of streams and their consumer groups. Waiting clients are in `blocking.rs`.

use crate::aof::rewritten;
use crate::current_data::{REDIS, start_peer};
use crate::replication::wait_until_linked;
use crate::support::folder::Folder;
use crate::support::{Dice, TestClient, TestServer, field, info, play, wait_for};

/// Requests with their replies, in this order on an empty server.
const SCRIPT: &str = r#"
XADD s 1-1 f v -> "1-1"
XADD s 1-* f w g 7 -> "1-2"
XADD s 1 f v -> -ERR The ID specified in XADD is equal or smaller than the target stream top item
XADD s 0-0 f v -> -ERR The ID specified in XADD must be greater than 0-0
XADD s 5 f x -> "5-0"
XADD s x f v -> -ERR Invalid stream ID specified as stream command argument
XADD s 6 f v g -> -ERR wrong number of arguments for 'xadd' command
XADD none NOMKSTREAM * f v -> (nil)
XLEN s -> :3
XLEN none -> :0
TYPE s -> +stream
OBJECT ENCODING s -> "stream"
XRANGE s - + -> [["1-1", ["f", "v"]], ["1-2", ["f", "w", "g", "7"]], ["5-0", ["f", "x"]]]
XRANGE s (1-1 5 COUNT 1 -> [["1-2", ["f", "w", "g", "7"]]]
XRANGE s - + COUNT 0 -> (nil)
XRANGE s - + COUNT x -> -ERR value is not an integer or out of range
XRANGE s - + LIMIT 1 -> -ERR syntax error
XRANGE s (18446744073709551615-18446744073709551615 + -> -ERR invalid start ID for the interval
XREVRANGE s + 1-2 -> [["5-0", ["f", "x"]], ["1-2", ["f", "w", "g", "7"]]]
XREVRANGE none + - -> []
XREAD COUNT 1 STREAMS none s 0 1-1 -> [["s", [["1-2", ["f", "w", "g", "7"]]]]]
XREAD STREAMS s $ -> (nil)
XREAD STREAMS s > -> -ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.
XREAD STREAMS s -> -ERR wrong number of arguments for 'xread' command
XREAD STREAMS s t 0 -> -ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.
XREAD COUNT 1 -> -ERR wrong number of arguments for 'xread' command
XREAD GROUP g c STREAMS s 0 -> -ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.
XREAD NOACK STREAMS s 0 -> -ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.
XGROUP CREATE s g 1-1 ENTRIESREAD 1 -> +OK
XGROUP CREATE s g 0 -> -BUSYGROUP Consumer Group name already exists
XGROUP CREATE none g 0 -> -ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.
XGROUP CREATE s h $ -> +OK
XGROUP CREATE s h x -> -ERR Invalid stream ID specified as stream command argument
XGROUP CREATE s i 0 ENTRIESREAD -2 -> -ERR value for ENTRIESREAD must be positive or -1
XGROUP CREATE s i 0 MKSTREAMS -> -ERR unknown subcommand or wrong number of arguments for 'CREATE'. Try XGROUP HELP.
XREADGROUP GROUP g a COUNT 1 STREAMS s > -> [["s", [["1-2", ["f", "w", "g", "7"]]]]]
XREADGROUP GROUP g b STREAMS s > -> [["s", [["5-0", ["f", "x"]]]]]
XREADGROUP GROUP g b STREAMS s > -> (nil)
XREADGROUP GROUP g b STREAMS s 0 -> [["s", [["5-0", ["f", "x"]]]]]
XREADGROUP GROUP g b STREAMS s $ -> -ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.
XREADGROUP GROUP none b STREAMS s > -> -NOGROUP No such key 's' or consumer group 'none' in XREADGROUP with GROUP option
XPENDING s g -> [:2, "1-2", "5-0", [["a", "1"], ["b", "1"]]]
XPENDING s h -> [:0, (nil), (nil), (nil)]
XPENDING s none -> -NOGROUP No such key 's' or consumer group 'none'
XPENDING s g - + -> -ERR syntax error
XPENDING s g - + 0 -> []
XPENDING s g - + 5 none -> []
XPENDING s g IDLE 1 - + -> -ERR syntax error
XCLAIM s g c 0 1-2 9 JUSTID -> ["1-2"]
XCLAIM s g c 999999 1-2 -> []
XCLAIM s g c x 1-2 -> -ERR Invalid min-idle-time argument for XCLAIM
XCLAIM s g c 0 1-2 LIMIT -> -ERR Unrecognized XCLAIM option 'LIMIT'
XCLAIM s none c 0 1-2 -> -NOGROUP No such key 's' or consumer group 'none'
XCLAIM s g c 0 1-1 FORCE -> [["1-1", ["f", "v"]]]
XAUTOCLAIM s g d 0 - COUNT 2 -> ["5-0", [["1-1", ["f", "v"]], ["1-2", ["f", "w", "g", "7"]]], []]
XAUTOCLAIM s g d 0 (1-2 JUSTID -> ["0-0", ["5-0"], []]
XAUTOCLAIM s g d 0 0 COUNT 0 -> -ERR COUNT must be > 0
XAUTOCLAIM s g d 0 0 LIMIT -> -ERR syntax error
XACK s g 1-1 1-1 5 -> :2
XACK s g x -> -ERR Invalid stream ID specified as stream command argument
XACK none g 1 -> :0
XINFO GROUPS s -> [["name", "g", "consumers", :4, "pending", :1, "last-delivered-id", "5-0", "entries-read", :3, "lag", :0], ["name", "h", "consumers", :0, "pending", :0, "last-delivered-id", "5-0", "entries-read", (nil), "lag", :0]]
XINFO STREAM s -> ["length", :3, "radix-tree-keys", :1, "radix-tree-nodes", :2, "last-generated-id", "5-0", "max-deleted-entry-id", "0-0", "entries-added", :3, "recorded-first-entry-id", "1-1", "groups", :2, "first-entry", ["1-1", ["f", "v"]], "last-entry", ["5-0", ["f", "x"]]]
XINFO STREAM none -> -ERR no such key
XINFO STREAM s FULL COUNT -> -ERR unknown subcommand or wrong number of arguments for 'STREAM'. Try XINFO HELP.
XINFO CONSUMERS s none -> -NOGROUP No such consumer group 'none' for key name 's'
XGROUP CREATECONSUMER s g d -> :0
XGROUP CREATECONSUMER s g e -> :1
XGROUP CREATECONSUMER s none e -> -NOGROUP No such consumer group 'none' for key name 's'
XGROUP DELCONSUMER s g d -> :1
XGROUP SETID s g - ENTRIESREAD 0 -> +OK
XGROUP DESTROY s g -> :1
XGROUP DESTROY s g -> :0
XDEL s 1-2 1-2 9 -> :1
XDEL s x -> -ERR Invalid stream ID specified as stream command argument
XADD s MAXLEN = 2 6 f v -> "6-0"
XADD s MAXLEN ~ 1 LIMIT 0 7 f v -> "7-0"
XADD s MAXLEN 1 MINID 1 8 f v -> -ERR syntax error, MAXLEN and MINID options at the same time are not compatible
XADD s LIMIT 5 8 f v -> -ERR syntax error, LIMIT cannot be used without specifying a trimming strategy
XADD s MAXLEN 1 LIMIT 5 8 f v -> -ERR syntax error, LIMIT cannot be used without the special ~ option
XADD s MAXLEN -1 8 f v -> -ERR The MAXLEN argument must be >= 0.
XTRIM s MINID 7 -> :2
XTRIM s MAXLEN ~ 0 LIMIT -1 -> -ERR The LIMIT argument must be >= 0.
XTRIM s -> -ERR wrong number of arguments for 'xtrim' command
XTRIM s MINID 7 X -> -ERR syntax error
XSETID s 9-9 ENTRIESADDED 7 MAXDELETEDID 3 -> +OK
XSETID s 4 -> -ERR The ID specified in XSETID is smaller than the target stream top item
XSETID s 9 ENTRIESADDED 0 -> -ERR The entries_added specified in XSETID is smaller than the target stream length
XSETID s 9 MAXDELETEDID 10 -> -ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id
XSETID none 9 -> -ERR no such key
XADD s 10 f v -> "10-0"
XTRIM s MAXLEN 0 -> :2
XADD s 18446744073709551615-18446744073709551615 f v -> "18446744073709551615-18446744073709551615"
XADD s * f v -> -ERR The stream has exhausted the last possible ID, unable to add more items
XADD s 18446744073709551615-* f v -> -ERR The stream has exhausted the last possible ID, unable to add more items
DEL s -> :1
SET text v -> +OK
XADD text * f v -> -WRONGTYPE Operation against a key holding the wrong kind of value
XREAD STREAMS text 0 -> -WRONGTYPE Operation against a key holding the wrong kind of value
XINFO STREAM text -> -WRONGTYPE Operation against a key holding the wrong kind of value
XGROUP CREATE text g $ -> -WRONGTYPE Operation against a key holding the wrong kind of value
XGROUP HELP x -> -ERR wrong number of arguments for 'xgroup|help' command
COMMAND GETKEYS XREAD BLOCK 0 COUNT 5 STREAMS a b 0 0 -> ["a", "b"]
COMMAND GETKEYS XREADGROUP GROUP streams c NOACK STREAMS a 0 -> ["a"]
COMMAND GETKEYS XGROUP CREATE a g $ -> ["a"]
COMMAND GETKEYSANDFLAGS XREADGROUP GROUP g c STREAMS a b 0 0 -> [["a", [+RO, +access]], ["b", [+RO, +access]]]
"#;

#[test]
fn requests_are_answered() {
    play(&TestServer::start(&[]), SCRIPT);
}

#[test]
#[ignore = "needs redis-server"]
fn requests_are_answered_as_by_redis() {
    play(&TestServer::start_redis(&[]), SCRIPT);
}

/// Returns an id that is near the newest ones, or something else that can stand in its place.
fn id(dice: &mut Dice, now: usize) -> String {
    let near = now.saturating_sub(dice.below(30));
    match dice.below(12) {
        0 => "-".to_owned(),
        1 => "+".to_owned(),
        2 => "x".to_owned(),
        3 => near.to_string(),
        4 => format!("({near}"),
        5 => format!("({near}-{}", dice.below(8)),
        _ => format!("{near}-{}", dice.below(8)),
    }
}

/// Returns a random request. The ids of new entries depend on the step and not on a clock.
pub(crate) fn request(dice: &mut Dice, step: usize) -> String {
    // The key `t` has no groups, so its payload has no times. In the key `m` nothing depends on the
    // blocks of the stream: redis-server keeps a block whose entries are all deleted.
    let key = dice.of(&["s", "s", "s", "t", "t", "m", "none", "text"]);
    let (group, who) = (dice.of(&["g", "g", "g", "h", "none"]), dice.of(&["a", "b", "c"]));
    let now = 1 + step / 8;
    let (first, second) = (id(dice, now), id(dice, now));
    let count = dice.of(&["1", "2", "5", "0", "-1", "x"]);
    let idle = dice.of(&["0", "0", "100000000", "x"]);
    let options = match key {
        "m" => dice.of(&["", "MAXLEN 30 ", "MINID = 1 "]),
        _ => {
            dice.of(&["", "", "NOMKSTREAM ", "MAXLEN ~ 20 ", "MAXLEN 40 ", "MAXLEN ~ 5 LIMIT 7 ", "LIMIT 3 "])
        }
    };
    let text = match dice.below(6) {
        0 => "x".repeat(dice.below(300)),
        1 => (step as i64 * 77_777 - 500_000).to_string(),
        _ => step.to_string(),
    };
    match dice.below(48) {
        0..10 => format!("XADD {key} {options}{now}-* f {text}"),
        10..13 => format!("XADD {key} {options}{now}-* f {text} {count} {text}"),
        13 => format!("XADD {key} {first} f v"),
        14..17 => format!("XDEL {key} {first} {second}"),
        17 => format!("XTRIM {key} MAXLEN {count}0"),
        18 if key != "m" => format!("XTRIM {key} MAXLEN ~ {count} LIMIT {count}0"),
        19 if key != "m" => format!("XTRIM {key} MINID ~ {first}"),
        20 => format!("XTRIM m MINID {first}"),
        21 => format!("XSETID {key} {now}-9 ENTRIESADDED {step}"),
        22..25 => format!("XRANGE {key} {first} {second} COUNT {count}"),
        25..28 => format!("XREVRANGE {key} {first} {second}"),
        28 => format!("XREAD COUNT {count} STREAMS {key} s {first} {second}"),
        29 => format!("XGROUP CREATE s {group} {first} ENTRIESREAD {count}"),
        30 => format!("XGROUP CREATE s {group} $ MKSTREAM"),
        31 => format!("XGROUP SETID s {group} {first}"),
        32 if step.is_multiple_of(5) => format!("XGROUP DESTROY s {group}"),
        33 => format!("XGROUP CREATECONSUMER s {group} {who}"),
        34 => format!("XGROUP DELCONSUMER s {group} {who}"),
        35 => format!("XREADGROUP GROUP {group} {who} COUNT {count} STREAMS s {first}"),
        36 => format!("XREADGROUP GROUP {group} {who} NOACK COUNT {count} STREAMS s s > >"),
        37..40 => format!("XREADGROUP GROUP {group} {who} COUNT {count} STREAMS s >"),
        40 => format!("XACK s {group} {first} {second}"),
        41 => format!("XPENDING s {group}"),
        42 => format!("XPENDING s {group} {first} {second} {count} {who}"),
        43 => format!("XCLAIM s {group} {who} {idle} {first} {second} FORCE"),
        44 => format!("XAUTOCLAIM s {group} {who} {idle} {first} COUNT {count}"),
        45 => format!("XINFO GROUPS {key}"),
        46 => format!("XINFO STREAM {key}"),
        _ => "DUMP t".to_owned(),
    }
}

/// Returns a reply without times, and without what depends on the memory of the server.
fn comparable(request: &str, reply: &str) -> String {
    if request.starts_with("XPENDING") {
        // The first number of an entry is its idle time.
        return reply.split(", :").step_by(2).collect::<Vec<_>>().join(" ");
    }
    match (reply.split_once("\"radix-tree-keys\""), reply.split_once("\"last-generated-id\"")) {
        (Some((before, _)), Some((_, behind))) => format!("{before}{behind}"),
        _ => reply.to_owned(),
    }
}

#[test]
#[ignore = "long: 60 s, needs redis-server and Redis 8.8 in SLOTPROOF_REDIS8"]
fn random_requests_are_answered_as_by_redis() {
    for (seed, protocol, options) in [
        (1, "2", &[][..]),
        (2, "3", &["--stream-node-max-entries", "7"]),
        (3, "2", &["--stream-node-max-bytes", "500", "--stream-node-max-entries", "0"]),
    ] {
        let options = [&["--rdbcompression", "no", "--enable-debug-command", "yes"], options].concat();
        let (ours, redis) = (TestServer::start(&options), TestServer::start_redis(&options));
        let folder = Folder::empty();
        let later = start_peer(REDIS, &folder, &options.join(" "));
        let (mut a, mut b, mut c) = (ours.client(), redis.client(), later.client());
        for client in [&mut a, &mut b, &mut c] {
            client.run(&format!("HELLO {protocol}"));
            assert_eq!(client.run("SET text v"), "+OK");
        }
        let (mut dice, mut history) = (Dice(seed), Vec::new());
        for step in 0..40_000 {
            let line = request(&mut dice, step);
            // Redis 7.0 lacks this id of XREAD. `current_data` compares it with later servers.
            let line = if line.starts_with("XREAD ") { line.replace(" +", " -") } else { line };
            let [mine, old, new] =
                [&mut a, &mut b, &mut c].map(|client| comparable(&line, &client.run(&line)));
            // Later servers have corrected which consumers exist, and the counts of a group.
            let is_corrected = line.starts_with("XINFO GROUPS") || line.starts_with("XGROUP CREATECONSUMER");
            let theirs = if is_corrected { new } else { old };
            history.push(line);
            let from = history.len().saturating_sub(30);
            assert_eq!(mine, theirs, "seed {seed}, step {step}, after\n{}", history[from..].join("\n"));
        }
        assert_eq!(a.run("DEBUG DIGEST"), b.run("DEBUG DIGEST"));
    }
}

/// Creates a stream with deleted entries, and with groups that know different things.
fn fill(client: &mut TestClient) {
    for i in 1..=250 {
        client.run(&format!("XADD s {i}-1 field {i} other text-{i}"));
    }
    for line in [
        "XDEL s 3-1 250-1",
        "XTRIM s MAXLEN 245",
        "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g a COUNT 140 STREAMS s >",
        "XREADGROUP GROUP g b COUNT 10 NOACK STREAMS s >",
        "XCLAIM s g c 0 5-1 6-1 RETRYCOUNT 7",
        "XACK s g 1-1 9-1",
        "XGROUP CREATE s h 200-0 ENTRIESREAD 198",
        "XGROUP CREATECONSUMER s h idle",
        "XGROUP CREATE empty g $ MKSTREAM",
    ] {
        assert!(!client.run(line).starts_with('-'), "{line}");
    }
}

/// Returns all that clients can see, except when consumers were last seen.
fn seen(client: &mut TestClient) -> Vec<String> {
    let lines =
        ["XINFO STREAM s", "XRANGE s - +", "XINFO GROUPS s", "XPENDING s g", "XINFO STREAM empty FULL"];
    let mut seen: Vec<String> = lines.iter().map(|line| client.run(line)).collect();
    seen.push(comparable("XPENDING", &client.run("XPENDING s g - + 1000")));
    seen
}

#[test]
fn streams_survive_files_and_payloads() {
    let options = ["--appendonly", "yes", "--aof-use-rdb-preamble", "no", "--enable-debug-command", "yes"];
    let server = TestServer::start(&options);
    let mut client = server.client();
    fill(&mut client);
    let (before, whole) = (seen(&mut client), client.run("XINFO STREAM s FULL COUNT 0"));
    assert_eq!(client.run("COPY s copy"), ":1");
    client.send(&[b"DUMP", b"s"]);
    let payload = client.bulk().expect("a payload");
    assert_eq!(client.run_args(&[b"RESTORE", b"restored", b"0", &payload]), "+OK");
    assert_eq!(client.run("DEBUG RELOAD"), "+OK");
    for key in ["s", "copy", "restored"] {
        assert_eq!(client.run(&format!("XINFO STREAM {key} FULL COUNT 0")), whole, "{key}");
    }
    assert_eq!(client.run("DEBUG LOADAOF"), "+OK");
    assert_eq!(seen(&mut client), before, "from the requests");
    assert_eq!(client.run("BGREWRITEAOF"), "+Background append only file rewriting started");
    rewritten(&mut client);
    assert_eq!(client.run("DEBUG LOADAOF"), "+OK");
    assert_eq!(seen(&mut client), before, "from a base file");
}

#[test]
#[ignore = "needs redis-server"]
fn payloads_with_groups_are_restored_by_redis_and_by_us() {
    let (ours, redis) = (TestServer::start(&[]), TestServer::start_redis(&[]));
    let (mut a, mut b) = (ours.client(), redis.client());
    fill(&mut a);
    fill(&mut b);
    for _ in 0..2 {
        a.send(&[b"DUMP", b"s"]);
        let payload = a.bulk().expect("a payload");
        assert_eq!(b.run_args(&[b"RESTORE", b"s", b"0", &payload, b"REPLACE"]), "+OK");
        let [first, second] =
            [&mut a, &mut b].map(|client| comparable("XINFO", &client.run("XINFO STREAM s FULL COUNT 0")));
        assert_eq!(first, second);
        std::mem::swap(&mut a, &mut b);
    }
}

#[test]
#[ignore = "slow"]
fn clients_of_a_replica_wait_for_entries() {
    let [(first, _), (second, bus)] = [(); 2].map(|()| TestServer::start_node(&[]));
    let (mut master, mut replica) = (first.client(), second.client());
    assert_eq!(master.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    assert_eq!(master.run(&format!("CLUSTER MEET 127.0.0.1 {} {bus}", second.port)), "+OK");
    let follow = format!("CLUSTER REPLICATE {}", master.run("CLUSTER MYID").trim_matches('"'));
    wait_for("the node knows its master", || replica.run(&follow) == "+OK");
    wait_until_linked(&mut replica);
    for client in [&mut master, &mut replica] {
        wait_for("the cluster is up", || field(client, "CLUSTER INFO", "cluster_state") == "ok");
    }
    let mut reader = second.client();
    assert_eq!(reader.run("READONLY"), "+OK");
    reader.send(&[b"XREAD", b"BLOCK", b"0", b"STREAMS", b"k", b"0"]);
    wait_for("the client waits", || info(&mut replica, "blocked_clients") == 1);
    assert_eq!(master.run("XADD k 1-1 foo bar"), "\"1-1\"");
    assert_eq!(reader.reply(), r#"[["k", [["1-1", ["foo", "bar"]]]]]"#);
}
